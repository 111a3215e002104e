//! Builds OCI layouts from the host's programs and their libraries.

use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;
use tar::EntryType;

/// A layer of an image. Paths have no leading slash.
pub(crate) struct Layer {
    archive: tar::Builder<Vec<u8>>,
    /// The uid and gid of the entries that are added next.
    pub(crate) owner: u64,
}

impl Layer {
    pub(crate) fn new() -> Layer {
        Layer { archive: tar::Builder::new(Vec::new()), owner: 0 }
    }

    /// Returns a layer with `/tmp`, and with these programs of the host in `/bin`.
    pub(crate) fn with_programs(names: &str) -> Layer {
        let (mut layer, mut libraries) = (Layer::new(), BTreeSet::new());
        for name in names.split(' ') {
            let paths = ["/usr/bin", "/bin", "/usr/sbin"].map(|it| Path::new(it).join(name));
            let path = paths.iter().find(|path| path.exists()).expect("the program is installed");
            layer.file(&format!("bin/{name}"), 0o755, fs::read(path).expect("it is readable"));
            let listing = Command::new("ldd").arg(path).output().expect("ldd starts").stdout;
            let listing = String::from_utf8_lossy(&listing);
            let paths = listing.split_whitespace().filter_map(|word| word.strip_prefix('/'));
            libraries.extend(paths.map(str::to_owned));
        }
        for path in libraries {
            layer.file(&path, 0o755, fs::read(format!("/{path}")).expect("it is readable"));
        }
        layer.directory("tmp", 0o1777);
        layer
    }

    fn header(&self, kind: EntryType, mode: u32, size: usize) -> tar::Header {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(kind);
        header.set_mode(mode);
        header.set_size(size as u64);
        header.set_uid(self.owner);
        header.set_gid(self.owner);
        header.set_mtime(1_700_000_000);
        header
    }

    pub(crate) fn file(&mut self, path: &str, mode: u32, contents: impl AsRef<[u8]>) {
        let mut header = self.header(EntryType::Regular, mode, contents.as_ref().len());
        self.archive.append_data(&mut header, path, contents.as_ref()).expect("the path is valid");
    }

    pub(crate) fn directory(&mut self, path: &str, mode: u32) {
        let mut header = self.header(EntryType::Directory, mode, 0);
        self.archive.append_data(&mut header, path, &[][..]).expect("the path is valid");
    }

    pub(crate) fn symlink(&mut self, path: &str, target: &str) {
        let mut header = self.header(EntryType::Symlink, 0o777, 0);
        self.archive.append_link(&mut header, path, target).expect("the path is valid");
    }
}

/// Writes an OCI layout, and returns the image's digest. `settings` has keys such as `Entrypoint`.
pub(crate) fn write_layout(directory: &Path, settings: &Value, layers: Vec<Layer>) -> String {
    let blobs = directory.join("blobs/sha256");
    fs::create_dir_all(&blobs).expect("cannot create the layout");
    let write = |kind: &str, bytes: &[u8]| {
        let hash = format!("{:x}", Sha256::digest(bytes));
        fs::write(blobs.join(&hash), bytes).expect("cannot write a blob");
        let kind = format!("application/vnd.oci.image.{kind}");
        json!({"mediaType": kind, "digest": format!("sha256:{hash}"), "size": bytes.len()})
    };
    let finish = |layer: Layer| layer.archive.into_inner().expect("the layer is in memory");
    let layers: Vec<Value> =
        layers.into_iter().map(|it| write("layer.v1.tar", &finish(it))).collect();
    let ids: Vec<&Value> = layers.iter().map(|layer| &layer["digest"]).collect();
    let rootfs = json!({"type": "layers", "diff_ids": ids});
    let native = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
    let config =
        json!({"os": "linux", "architecture": native, "config": settings, "rootfs": rootfs});
    let config = write("config.v1+json", config.to_string().as_bytes());
    let manifest = json!({"schemaVersion": 2, "config": config, "layers": layers});
    let manifest = write("manifest.v1+json", manifest.to_string().as_bytes());
    let index = json!({"schemaVersion": 2, "manifests": [manifest]}).to_string();
    fs::write(directory.join("index.json"), index).expect("cannot write the index");
    let version = r#"{"imageLayoutVersion":"1.0.0"}"#;
    fs::write(directory.join("oci-layout"), version).expect("cannot write the version");
    config["digest"].as_str().expect("a digest is a string").to_owned()
}

/// Packs an OCI layout into an archive.
pub(crate) fn write_archive(layout: &Path, path: &Path) {
    let mut archive = tar::Builder::new(fs::File::create(path).expect("cannot create the archive"));
    archive.append_dir_all(".", layout).and_then(|()| archive.finish()).expect("cannot write it");
}
