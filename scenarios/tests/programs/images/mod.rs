//! Runs images that are built from the host's shell and coreutils.

pub(crate) mod builder;

use builder::{Layer, write_archive, write_layout};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;

const PROGRAMS: &str = "sh cat chown chroot id ln ls mkdir rm sleep stat sync";
const PASSWD: &str = "root:x:0:0::/root:/bin/sh\napp:x:999:999::/home/app:/bin/sh\n";

/// A test directory. It holds its own cache, an image named `image`, and the scenario `it.toml`.
struct Project(PathBuf);

/// What a run of squall printed, and what its node printed.
struct Output {
    squall: String,
    node: String,
}

impl Project {
    fn new(name: &str) -> Project {
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("images-{name}"));
        let _ = fs::remove_dir_all(&path);
        fs::create_dir_all(&path).expect("cannot create the scratch directory");
        Project(path)
    }

    fn build(&self, name: &str, settings: &Value, mut layer: Layer) -> String {
        layer.owner = 0;
        layer.file("etc/passwd", 0o644, PASSWD);
        layer.file("etc/group", 0o644, "root:x:0:\napp:x:999:\n");
        write_layout(&self.0.join(name), settings, vec![Layer::with_programs(PROGRAMS), layer])
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.0.join(name);
        fs::create_dir_all(path.parent().expect("it has a parent")).expect("cannot create it");
        fs::write(&path, text).expect("cannot write the file");
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("cannot set its mode");
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.join(name)).unwrap_or_default()
    }

    /// Writes the scenario. `keys` is the TOML body of the program's table. More tables may follow.
    fn configure(&self, keys: &str) {
        let header = "format = 1\n[scenario]\nprotocol = 'programs'\nduration = '10s'\n\
                      [cluster]\nnodes = 1\n[config.programs.node]";
        self.write("it.toml", &format!("{header}\n{keys}\n"));
    }

    /// Runs squall with only the project's `bin` on its `PATH`, and checks its exit code.
    fn squall(&self, arguments: &str, code: i32) -> String {
        let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
        command.args(arguments.split(' ')).current_dir(&self.0).env("PATH", self.0.join("bin"));
        let output = command.env("XDG_CACHE_HOME", self.0.join("cache")).output();
        let output = output.expect("squall starts");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(output.status.code(), Some(code), "{arguments}: {text}");
        text
    }

    fn run(&self, keys: &str, code: i32) -> Output {
        self.configure(keys);
        let _ = fs::remove_dir_all(self.0.join("kept"));
        let squall = self.squall("run it.toml --seed 1 --keep kept", code);
        let log = self.read("kept/printed/n1");
        let lines = log.lines().filter_map(|line| line.strip_prefix("> "));
        Output { squall, node: lines.collect::<Vec<_>>().join("\n") }
    }
}

/// Returns a layer with the program `/bin/main`, which runs `script` and then stays alive.
fn script(script: &str) -> Layer {
    let mut layer = Layer::new();
    let say = "say() { echo \"> $*\"; }";
    layer.file("bin/main", 0o755, format!("#!/bin/sh\nset -e\n{say}\n{script}\nsleep 99 & wait\n"));
    layer
}

pub(crate) fn settings_come_from_the_image_unless_overridden() {
    let project = Project::new("settings");
    let settings = json!({"Entrypoint": ["main", "first"], "Cmd": ["{name}"], "User": "app",
        "Env": ["A=image", "B=image"], "WorkingDir": "/work"});
    let text = "say $* $A $B $PWD $HOME $HOSTNAME $(id -u):$(id -g) $(cat /etc/hostname)";
    project.build("image", &settings, script(text));
    let printed = |keys: &str| project.run(&format!("image = 'image'\n{keys}"), 0).node;
    assert_eq!(printed(""), "first {name} image image /work /home/app n1 999:999 n1");
    assert_eq!(
        printed("command = ['{index}']\nenvironment.B = 'own'\nworking_dir = '/tmp'\nuser = '7:8'"),
        "first 1 image own /tmp / n1 7:8 n1"
    );
    assert!(printed("entrypoint = ['/bin/main', 'own']").starts_with("own image"));
}

pub(crate) fn only_volumes_outlast_a_boot_and_meet_disk_faults() {
    let project = Project::new("volumes");
    let mut layer = script(
        "cd /data; say $(cat seed synced unsynced /own/synced /root-file /etc/edited 2>/dev/null)
        echo synced >synced; echo own >/own/synced; echo root >/root-file; echo new >/etc/edited
        : >/run/state; if ln synced /own/link; then say linked across volumes; fi
        sync synced /own/synced /root-file /run/state; echo unsynced >unsynced",
    );
    layer.file("var/data/seed", 0o644, "seed\n");
    layer.symlink("data", "/var/data");
    layer.file("etc/edited", 0o644, "old\n");
    project.build("image", &json!({"Cmd": ["main"], "Volumes": {"/data": {}}}), layer);
    let output = project.run(
        "image = 'image'\nvolumes = ['/own']
        [[faults]]\nat = '1s'\nnodes = 'n1'\ncrash = { down = '1s', unsynced = 'keep' }
        [[faults]]\nat = '3s'\nnodes = 'n1'\ncrash = { down = '1s', unsynced = 'drop' }
        [[faults]]\nat = '5s'\nnodes = 'n1'
        damage = { files = 'se*', action = 'delete', down = '1s' }
        [[faults]]\nat = '7s'\nnodes = 'n1'\nwipe = { down = '1s' }",
        0,
    );
    let boots = [
        "seed old",
        "seed synced unsynced own old",
        "seed synced own old",
        "synced unsynced own old",
        "seed old",
    ];
    assert_eq!(output.node, boots.join("\n"));
    assert_eq!(output.squall.matches("syncs files in").count(), 1, "{}", output.squall);
    assert!(output.squall.contains("n1 syncs files in /, which"), "{}", output.squall);
    assert_eq!(project.read("kept/n1/var/data/synced"), "synced\n");
}

pub(crate) fn files_and_copies_go_anywhere_in_the_image() {
    let project = Project::new("files");
    let mut layer = script("say $(ls /etc/conf.d) $(cat /etc/conf.d/* beside /data/state)");
    layer.file("etc/conf.d/default", 0o644, "default\n");
    project.build("image", &json!({"Cmd": ["main"], "WorkingDir": "/app"}), layer);
    project.write("conf/own", "copied\n");
    let keys = "image = 'image'\nvolumes = ['/data']\ncopy.'/etc/conf.d' = 'conf'
        files = { beside = '{name} ', '/data/state' = 'stored' }";
    assert_eq!(project.run(keys, 0).node, "own copied n1 stored");
}

pub(crate) fn restart_sends_the_stop_signal_and_can_change_the_image() {
    let project = Project::new("restart");
    for version in ["old", "new"] {
        let traps = "for it in HUP QUIT TERM; do trap \"say $it; exit\" $it; done";
        let layer = script(&format!("{traps}; echo {version} >>/data/log; say $(cat /data/log)"));
        let settings = json!({"Cmd": ["main"], "StopSignal": "SIGHUP", "Volumes": {"/data": {}}});
        project.build(version, &settings, layer);
    }
    let fault = "[[faults]]\nat = '1s'\nnodes = 'n1'
        restart = { down = '1s', config.programs.node.image = 'new' }";
    assert_eq!(project.run(&format!("image = 'old'\n{fault}"), 0).node, "old\nHUP\nold new");
    let keys = format!("image = 'old'\nstop_signal = 'TERM'\n{fault}");
    assert_eq!(project.run(&keys, 0).node, "old\nTERM\nold new");
}

pub(crate) fn health_check_decides_readiness() {
    let project = Project::new("health");
    let check = json!({"Test": ["CMD-SHELL", "test -e /tmp/up"], "Interval": 1, "Timeout": 1});
    let settings = json!({"Cmd": ["main"], "Healthcheck": check});
    project.build("image", &settings, script("sleep $DELAY; : >/tmp/up"));
    let keys = |delay: u32| format!("image = 'image'\nenvironment.DELAY = {delay}");
    project.run(&keys(2), 0);
    let report = project.run(&keys(60), 1).squall;
    assert!(report.contains("main on n1 was not ready within 30s"), "{report}");
    project.run(&format!("{}\nhealthcheck = false", keys(60)), 0);
    project.run(&format!("{}\nready.command = ['ls']", keys(60)), 0);

    let relapse = "sleep 1; : >/tmp/up; sleep 2; rm /tmp/up; sleep $DELAY; : >/tmp/up";
    project.build("image", &settings, script(relapse));
    project.run(&keys(9), 0);
    let report = project.run(&keys(60), 1).squall;
    assert!(report.contains("main on n1 was unhealthy at the end of the run"), "{report}");
    let lost = "[[faults]]\nat = '4s'\nnodes = 'n2'\ncrash.for_good = true";
    project.configure(&format!("{}\n{lost}", keys(60)));
    let report = project.squall("run it.toml --seed 1 --set cluster.nodes=3", 0);
    assert!(report.contains("while a node was missing, n1 was unhealthy"), "{report}");
    let once = "healthcheck = false\nready.command = ['ls', '/tmp/up']";
    project.run(&format!("{}\n{once}", keys(60)), 0);
}

/// `newuidmap` is not on the `PATH`, so the entrypoint can switch users only if the test runs as
/// root. `.ci/long images` covers subordinate ids.
pub(crate) fn entrypoint_drops_privileges_or_gets_advice() {
    let project = Project::new("privileges");
    let mut layer = script(
        "[ $(id -u) != 0 ] || { chown app /new; exec chroot --userspec=app:app / main /new; }
        data=${1-/data}; say $(id -u) $(stat -c %u:%a $data /home/app /home/app/secret)
        : >$data/file",
    );
    layer.owner = 999;
    layer.directory("data", 0o755);
    layer.directory("home/app", 0o700);
    layer.file("home/app/secret", 0o600, "");
    let settings = json!({"Cmd": ["main"], "Volumes": {"/data": {}, "/new": {}}});
    project.build("image", &settings, layer);
    let expected = "999 999:755 999:700 999:600";
    if project.0.metadata().expect("the directory exists").uid() == 0 {
        assert_eq!(project.run("image = 'image'", 0).node, expected);
    } else {
        let report = project.run("image = 'image'", 2).squall;
        assert!(report.contains("--add-subuids") && report.contains("`user`"), "{report}");
        assert!(project.squall("doctor it.toml", 1).contains("root in node cannot switch users"));
    }
    assert_eq!(project.run("image = 'image'\nuser = 'app'", 0).node, expected);
}

pub(crate) fn run_is_independent_of_the_cache() {
    let observe = "rm -r /many/1*; echo >>/many/20; mkdir /new; sleep 1; : >/new/file
        say $(ls -fi /many /)
        say $(stat -c '%d %i %h %b %a %X %Y %Z' / /bin /many /many/2? /new/*)";
    let outputs = [("a", "022"), ("longer-name", "077")].map(|(name, umask)| {
        let project = Project::new(&format!("independent-{name}"));
        let mut layer = script(observe);
        // Listing this many files takes several calls of `getdents64`.
        (0..2000).for_each(|index| layer.file(&format!("many/{index}"), 0o644, "x"));
        project.build("image", &json!({"Cmd": ["main"]}), layer);
        project.configure("image = 'image'");
        let mut unpack = Command::new("sh");
        unpack.args(["-c", &format!("umask {umask}; \"$0\" run it.toml --seed 1")]);
        unpack.arg(env!("CARGO_BIN_EXE_squall")).current_dir(&project.0);
        let output = unpack.env("XDG_CACHE_HOME", project.0.join("cache")).output();
        assert!(output.expect("sh starts").status.success());
        project.run("image = 'image'", 0).node
    });
    assert_eq!(outputs[0], outputs[1]);
    let words: Vec<&str> = outputs[0].split_whitespace().collect();
    assert!(words.contains(&"999") && words.contains(&"1700000000"), "{}", outputs[0]);
    // The tracer fixes the order of directory entries, regardless of the cache's file system.
    let names = words.iter().skip_while(|word| **word != "/many:").skip(2).step_by(2);
    assert_eq!(names.take(5).copied().collect::<Vec<_>>(), [".", "..", "658", "659", "638"]);
}

pub(crate) fn repro_records_the_digest() {
    let project = Project::new("repro");
    let digest = project.build("image", &json!({"Cmd": ["main"]}), script("sleep 1; exit 3"));
    project.configure("image = 'image'");
    project.squall("run it.toml --seed 1 --pin it.json", 1);
    assert!(project.read("it.json").contains(&digest));
    assert!(!project.squall("run it.json", 1).contains("has changed"));
    project.build("image", &json!({"Cmd": ["main", "other"]}), script("sleep 1; exit 3"));
    assert!(project.squall("run it.json", 1).contains("/image has changed since"));
}

pub(crate) fn inspect_runs_commands_of_the_image() {
    let project = Project::new("inspect");
    project.build("image", &json!({"Cmd": ["main"]}), script("echo written >/tmp/file"));
    project.configure("image = 'image'");
    let inspect = "inspect it.toml --seed 1 --at 1s --node n1";
    let report = project.squall(&format!("{inspect} -- cat /tmp/file /etc/passwd"), 0);
    assert!(report.contains(&format!("written\n{PASSWD}")), "{report}");
    project.squall(&format!("{inspect} --out dump"), 0);
    assert_eq!(project.read("dump/n1/root/tmp/file"), "written\n");
}

pub(crate) fn name_is_exported_once_by_the_installed_tool() {
    let project = Project::new("export");
    let build = |text: &str| {
        project.build("image", &json!({"Cmd": ["main"]}), script(&format!("say {text}")));
        write_archive(&project.0.join("image"), &project.0.join("image.tar"));
        project.write("id", text);
    };
    let run = |code| project.run("image = 'shop/app'", code);
    assert!(run(2).squall.contains("none of docker, podman and skopeo is installed"));
    let tools = [
        (
            "skopeo",
            "'inspect --no-tags --format {{.Digest}} docker://shop/app'",
            "'copy docker://shop/app dir:'*",
            "${3#*:}",
        ),
        (
            "podman",
            "'image inspect --format {{.Id}} shop/app'",
            "'save shop/app:latest'",
            "/dev/stdout",
        ),
        (
            "docker",
            "'image inspect --format {{.Id}} shop/app'",
            "'save shop/app:latest'",
            "/dev/stdout",
        ),
    ];
    for (tool, inspect, export, file) in tools {
        let cases = format!(
            "{inspect}) /bin/cat id;; {export}) /bin/cp image.tar \"{file}\";;
            *) echo no such image >&2; exit 1;;"
        );
        project.write(&format!("bin/{tool}"), &format!("#!/bin/sh\ncase $* in {cases} esac\n"));
        build(tool);
        let (first, second, notice) = (run(0), run(0), format!("shop/app with `{tool} "));
        assert!(first.squall.contains(&notice) && !second.squall.contains(&notice));
        assert_eq!([first.node, second.node], [tool; 2]);
    }
    let report = project.run("image = 'absent'", 2).squall;
    assert!(report.contains("no such image; pull or build the image first"), "{report}");
    fs::remove_file(project.0.join("bin/podman")).expect("the stand-in exists");
    for (message, advice) in [
        ("Cannot connect to the Docker daemon at unix:///d.sock.", "start the daemon"),
        ("permission denied while trying to connect to the Docker daemon", "the group `docker`"),
    ] {
        project.write("bin/docker", &format!("#!/bin/sh\necho {message} >&2; exit 1\n"));
        let report = run(2).squall;
        assert!(report.contains(advice) && !report.contains("pull"), "{report}");
    }
}

pub(crate) fn shared_layers_merge_as_in_the_image_and_can_be_packed() {
    let project = Project::new("layers");
    let mut lower = Layer::new();
    for path in ["app/removed", "app/kept", "opaque/old"] {
        lower.file(path, 0o644, "old\n");
    }
    let mut upper = script("say $(ls /app /opaque) $(stat -c %h /app/kept) $(cat /app/*); exit 3");
    for path in ["app/.wh.removed", "app/added", "opaque/.wh..wh..opq", "opaque/new"] {
        upper.file(path, 0o644, "new\n");
    }
    let layers = vec![Layer::with_programs(PROGRAMS), lower, upper];
    write_layout(&project.0.join("image"), &json!({"Cmd": ["main"]}), layers);
    project.build("other", &json!({"Cmd": ["main"]}), script("say other"));
    assert_eq!(project.run("image = 'other'", 0).node, "other");
    let expected = "/app: added kept /opaque: new 1 new old";
    assert_eq!(project.run("image = 'image'", 1).node, expected);
    let count_layers =
        || project.0.join("cache/squall/images/layers").read_dir().map(Iterator::count);
    assert_eq!(count_layers().ok(), Some(4));

    project.squall("run it.toml --seed 1 --pin it.json", 1);
    project.squall("pack it.json", 0);
    let mut replay = Command::new(env!("CARGO_BIN_EXE_squall"));
    replay.args(["run", "it.squall.tgz"]).current_dir(&project.0).env("SQUALL_IMAGE_CACHE", "0");
    let output = replay.env("XDG_CACHE_HOME", project.0.join("cache")).output();
    let report = String::from_utf8_lossy(&output.expect("squall starts").stdout).into_owned();
    assert!(report.contains(expected), "{report}");
    assert_eq!(count_layers().ok(), Some(0));
}

pub(crate) fn bad_settings_are_one_error_with_their_line() {
    let project = Project::new("errors");
    project.build("image", &json!({}), Layer::new());
    project.write("text.tar", &"This is no archive. ".repeat(40));
    for (keys, line, message) in [
        ("image = './absent'", 8, "/absent: No such file"),
        ("image = 'text.tar'", 8, "it is not a tar archive"),
        ("image = '--help'", 8, "neither a file nor the name of an image"),
        ("image = 'image'", 8, "the image of `node` has no command"),
        ("command = ['sh']\nvolumes = ['/data']", 9, "`volumes` needs an `image`"),
        ("image = 'image'\nvolumes = ['db:/data']", 9, "must be one absolute path"),
        ("image = 'image'\ntmpfs = ['/a:size=1m']", 9, "must be a path, or look like"),
        ("image = 'image'\nvolumes = ['/proc/1']", 9, "cannot be a volume"),
        ("image = 'image'\nmounts.'/a' = './absent'", 9, "cannot mount ./absent: No such file"),
        ("image = 'image'\nmounts.'/a' = 'conf/a'", 9, "must be a name, or begin with"),
        ("image = 'image'\nmounts.'/etc' = 'a'", 9, "cannot be a mount"),
        ("image = 'image'\nrecreate_on = ['pause']", 9, "`pause`"),
        ("image = 'image'\nsidecar_of = 'node'", 9, "not a sidecar itself"),
        ("image = 'image'\nworking_dir = 'app'", 9, "must be an absolute path"),
        ("image = 'image'\nstop_signal = 'HALT'", 9, "`HALT` is not a signal"),
    ] {
        let report = project.run(keys, 2).squall;
        assert!(
            report.contains(&format!("it.toml:{line}:")) && report.contains(message),
            "{report}"
        );
    }
}

/// Symlinks in an image resolve inside the image, even when the tracer itself follows them.
pub(crate) fn links_of_the_image_never_lead_to_the_host() {
    let project = Project::new("links");
    project.write("outside/conf/file", "intact");
    let outside = project.0.join("outside");
    let mut layer = script("say $(ls /link/conf) $(cat /link/written); : >/link/volume/file");
    for name in ["link", "dev", "run", "etc/hosts"] {
        layer.symlink(name, &outside.to_string_lossy());
    }
    project.build("image", &json!({"Cmd": ["main"], "WorkingDir": "/link/work"}), layer);
    project.write("conf/own", "");
    let keys = "image = 'image'\nvolumes = ['/link/volume']\ncopy.'/link/conf' = 'conf'
        files.'/link/written' = 'text'";
    assert_eq!(project.run(keys, 0).node, "own text");
    let count = |path: &Path| fs::read_dir(path).expect("the directory exists").count();
    assert_eq!((count(&outside), count(&outside.join("conf"))), (1, 1));
    assert_eq!(project.read("outside/conf/file"), "intact");
}

pub(crate) fn repro_moves_and_packs_with_its_mounts() {
    let (project, moved) = (Project::new("packed"), Project::new("moved"));
    let mut layer = script("say $(cat /data/seed /app/used) /app/*; sleep 1; exit 3");
    layer.file("data/seed", 0o644, "volume\n");
    project.build("image", &json!({"Cmd": ["main"], "Volumes": {"/data": {}}}), layer);
    project.write("app/used", "mount\n");
    project.write("app/unread", "secret\n");
    project.configure("image = 'image'\nmounts = { '/app' = './app' }");
    project.squall("shrink it.toml --seed 1 --out it.json", 0);
    fs::rename(&project.0, &moved.0).expect("cannot move the project");
    let listing = moved.squall("pack it.json", 0);
    assert!(listing.contains("moved/app/used\n") && !listing.contains("unread"), "{listing}");
    for name in ["app", "image", "cache"] {
        fs::remove_dir_all(moved.0.join(name)).expect("cannot remove the directory");
    }
    let output = moved.squall("run it.squall.tgz", 1);
    assert!(output.contains("volume mount /app/") && !output.contains("squall: "), "{output}");
    assert!(!output.contains("checksums"), "the packed image counts as a change: {output}");
}

pub(crate) fn count_of_a_test_depends_only_on_the_mounted_files_that_were_read() {
    let project = Project::new("read-files");
    let layer = script("say $(cat /app/used /app/optional) /app/steps/*; sleep 1; exit 3");
    project.build("image", &json!({"Cmd": ["main"]}), layer);
    project.write("used", "first\n");
    project.write("steps/1.sql", "");
    project.configure("image = 'image'\nmounts = { '/app' = '.' }");
    // Each test only repeats this failure, whatever the speed of the host.
    let seeds = json!({ "failures": { "a": 1 } });
    let mut tried = json!({ "version": 1, "scenarios": { "it.toml": { "seeds": seeds } } });
    let mut keeps_count_after = |edited: &str| {
        project.write(edited, "edited\n");
        tried["scenarios"]["it.toml"]["seeds"]["count"] = 5.into();
        project.write("results/tried.json", &tried.to_string());
        project.squall("test it.toml --jobs 1 --for 1ns --out results", 1);
        let text = fs::read_to_string(project.0.join("results/tried.json")).expect("a history");
        tried = text.parse().expect("the history is JSON");
        tried["scenarios"]["it.toml"]["seeds"]["count"] == 5
    };
    keeps_count_after("test.log");
    for unread in [".git/index", "notes.md", "steps/squall-out/summary.json"] {
        assert!(keeps_count_after(unread), "{unread}");
    }
    for read in ["used", "optional", "steps/2.sql"] {
        assert!(!keeps_count_after(read), "{read}");
    }
    project.squall("run it.toml --seed 1 --pin results/it.json", 1);
    project.write(".git/index", "committed\n");
    let output = project.squall("run results/it.json", 1);
    assert!(!output.contains("changed"), "{output}");
}
