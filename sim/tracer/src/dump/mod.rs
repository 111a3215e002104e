//! Writes the cores and the files of nodes to a host directory. Dumping never changes a node.

mod core_file;
mod directory;
mod files;
mod process;

pub(crate) use directory::{Directory, Writer};
pub(crate) use files::{copy_tree, write_image};
pub(crate) use process::dump_process;

use crate::error::{During, Error};
use crate::ipc::{CoreSettings, DumpRequest, NodeDump};
use crate::node::Node;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::OnceLock;

/// The settings for [`write_hang_core`], which takes neither a node nor settings as arguments.
static HANG_SETTINGS: OnceLock<CoreSettings> = OnceLock::new();

pub(crate) fn enable_hang_core(settings: &CoreSettings) {
    HANG_SETTINGS.get_or_init(|| settings.clone());
}

/// Dumps the requested nodes. A node that has never booted has an empty report.
pub(crate) fn dump_nodes(
    settings: Option<&CoreSettings>,
    nodes: &BTreeMap<u32, Node>,
    request: &DumpRequest,
) -> Result<Vec<NodeDump>, Error> {
    let settings = settings.ok_or("the settings have no directory").during("write a dump")?;
    let write = || {
        let mut directory = Directory::create(settings)?;
        let mut dumps = Vec::new();
        for (index, clock) in &request.nodes {
            let Some(node) = nodes.get(index) else {
                dumps.push(NodeDump::default());
                continue;
            };
            let mut dump = node.dump(&mut directory.writer, *clock, request.only_exits)?;
            let cores = dump.processes.iter_mut().filter_map(|process| process.core.as_mut());
            cores.for_each(|core| core.move_to(&settings.directory));
            for path in dump.files.iter_mut().chain(&mut dump.durable_files) {
                *path = settings.directory.join(&path);
            }
            dumps.push(dump);
        }
        directory.publish().map(|()| dumps)
    };
    write().during(format_args!("cannot write {}", settings.directory.display()))
}

/// Writes a core of a hung thread's process, if cores are enabled. The thread must be in a
/// ptrace-stop. Returns lines to add to the hang report.
pub(crate) fn write_hang_core(host_tid: i32) -> Vec<String> {
    let Some(settings) = HANG_SETTINGS.get() else { return Vec::new() };
    let write = || {
        let mut directory = Directory::create(settings)?;
        let mut process = dump_process(&mut directory.writer, Path::new("hang"), host_tid, 0)?;
        process.core.iter_mut().for_each(|core| core.move_to(&settings.directory));
        let mut lines = process.debugger_commands();
        lines.extend(directory.writer.take_omissions().iter().map(|it| format!("no {it}")));
        directory.publish().map(|()| lines)
    };
    let lines = write().unwrap_or_else(|error| {
        vec![format!("cannot write {}: {error}", settings.directory.display())]
    });
    lines.iter().map(|line| format!("core: {line}")).collect()
}
