//! Tests that a repro runs from another directory, and that an archive runs after the original
//! programs are gone.

use crate::harness::{TRIAL, TmpDir, compiled};
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

tests![
    repro_runs_the_project_of_the_current_directory,
    absolute_paths_fall_back_to_the_current_directory,
    programs_on_the_path_are_looked_up_again,
    regression_test_fails_if_its_repro_cannot_run,
    nodes_see_a_fixed_machine,
    repro_of_another_architecture_is_refused,
    archive_has_only_used_files_and_works_in_every_command,
    archive_has_inherited_variables_only_if_the_run_needs_them,
    damaged_archive_is_one_error,
    released_archive_and_exec_repro_still_fail,
];

/// A directory with the project `old`, whose server fails after a second.
struct Checkouts(TmpDir);

impl Checkouts {
    fn new(name: &str, keys: &str) -> Checkouts {
        let checkouts = Checkouts(TmpDir::new(&format!("moving-{name}")));
        let header = "format = 1\nscenario = { protocol = 'programs', duration = '3s' }\n\
                      cluster = { nodes = 1, clients = 0 }\n[config.programs.node]";
        let keys = keys.replace("TOP", &checkouts.0.path().to_string_lossy());
        checkouts.write("old/it.toml", &format!("{header}\n{keys}\n"));
        checkouts.write("old/server.sh", "echo running $0; sleep 1; exit 3");
        checkouts
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), text).unwrap();
    }

    fn edit_config(&self, edit: impl FnOnce(&mut Value)) {
        let text = fs::read_to_string(self.path("r.json")).unwrap();
        let mut repro: Value = serde_json::from_str(&text).unwrap();
        edit(&mut repro["plan"]["config"]);
        self.write("r.json", &repro.to_string());
    }

    /// Runs squall in `directory`, and checks its exit code and a part of its output.
    fn check(&self, directory: &str, arguments: &str, code: i32, expected: &str) -> String {
        let mut command = Command::new(TRIAL);
        command.args(arguments.split(' ')).current_dir(self.path(directory));
        command.env("CHECKOUT", directory);
        command.env("PATH", format!("{}/tools:/usr/bin:/bin", self.path(directory).display()));
        let output = command.env("XDG_CACHE_HOME", self.path("cache")).output().unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(
            output.status.code() == Some(code) && text.contains(expected),
            "{arguments}: {text}"
        );
        text
    }
}

const PIN: &str = "run it.toml --seed 0 --pin ../r.json";
const COMMAND: &str = "command = ['sh', 'server.sh']";

fn repro_runs_the_project_of_the_current_directory() {
    let top = Checkouts::new("relative", &format!("{COMMAND}\ninit = [['sh', '../init.sh']]"));
    top.write("init.sh", "true");
    top.check("old", PIN, 1, "running /squall-project/server.sh");
    assert!(!fs::read_to_string(top.path("r.json")).unwrap().contains("/tmp/"));
    top.edit_config(|config| config["host"]["facts"]["kernel"] = "2.6.0".into());

    top.write("new/server.sh", "sleep 2; exit 4");
    let text = top.check("new", "run ../r.json", 1, "new/server.sh has changed");
    assert_eq!(text.matches("this host differs").count(), 1, "{text}");
    assert!(text.contains("recorded with 2.6.0"), "{text}");

    fs::rename(top.path("old"), top.path("renamed")).unwrap();
    let text = top.check("renamed", "run ../r.json", 1, "running /squall-project/server.sh");
    assert!(!text.contains("squall: "), "{text}");
    top.write("renamed/below/file", "");
    let text = top.check("renamed/below", "run ../../r.json", 1, "using the project in");
    assert!(!text.contains("no longer"), "{text}");
}

fn absolute_paths_fall_back_to_the_current_directory() {
    let top = Checkouts::new("absolute", "command = ['sh', 'TOP/old/server.sh']");
    top.check("old", PIN, 1, "/old/server.sh");
    top.write("new/server.sh", "echo second checkout; exit 3");
    top.check("new", "run ../r.json", 1, "second checkout");
    // The repros of earlier releases do not say where their project was.
    top.edit_config(|config| drop(config.as_object_mut().unwrap().remove("host")));
    top.check("new", "run ../r.json", 1, "old/server.sh by its absolute path");
    fs::remove_dir_all(top.path("old")).unwrap();
    let text = top.check("new", "run ../r.json", 1, "using the current directory in place of");
    assert!(text.contains("second checkout"), "{text}");
}

fn programs_on_the_path_are_looked_up_again() {
    let top = Checkouts::new("path", "command = ['my-server']");
    for checkout in ["old", "new"] {
        let program = format!("{checkout}/tools/my-server");
        top.write(&program, &format!("#!/bin/sh\necho {checkout} build; exit 3"));
        fs::set_permissions(top.path(&program), fs::Permissions::from_mode(0o755)).unwrap();
    }
    top.check("old", PIN, 1, "old build");
    assert!(!top.check("old", "run ../r.json", 1, "old build").contains("squall: "));
    let text = top.check("new", "run ../r.json", 1, "new build");
    assert!(text.contains("new/tools/my-server from your PATH in place of"), "{text}");
    assert!(text.contains("new/tools/my-server has changed"), "{text}");
    top.write("other/file", "");
    top.check("other", "run ../r.json", 1, "my-server is not on your PATH");
}

fn regression_test_fails_if_its_repro_cannot_run() {
    let top = Checkouts::new("regression", "command = ['false']");
    let test = squall::programs(top.path("old/it.toml")).with_executable(TRIAL);
    let test = test.strategy("uniform").seeds(0..1);
    let failure =
        || *std::panic::catch_unwind(|| test.holds()).unwrap_err().downcast::<String>().unwrap();
    assert!(failure().contains("saved"));
    for entry in fs::read_dir(top.path("old/regressions")).unwrap() {
        let path = entry.unwrap().path();
        let text = fs::read_to_string(&path).unwrap();
        fs::write(path, text.replace("\"false\"", "\"/squall-project/unbuilt\"")).unwrap();
    }
    assert!(failure().starts_with("cannot run"));
}

fn repro_of_another_architecture_is_refused() {
    let top = Checkouts::new("architecture", COMMAND);
    top.check("old", PIN, 1, "running");
    top.edit_config(|config| config["host"]["architecture"] = "s390x".into());
    for command in ["run", "pack", "shrink", "verify"] {
        top.check("old", &format!("{command} ../r.json"), 2, "recorded on s390x, and this host");
    }
}

fn nodes_see_a_fixed_machine() {
    let top =
        Checkouts::new("machine", &format!("command = ['{}']", compiled("programs/identity.c")));
    if cfg!(target_arch = "aarch64") {
        top.check("old", PIN, 1, "25000000 1 0 16 6.1.0 5120 UTC UTC . .. c b z");
        return;
    }
    top.check("old", PIN, 1, "GenuineIntel 13 6.1.0 3632 UTC UTC . .. c b z");
    let has_faulting = fs::read_to_string("/proc/cpuinfo").unwrap().contains(" cpuid_fault");
    top.check("old", "doctor it.toml", 0, if has_faulting { "ok" } else { "no CPUID faulting" });
}

fn archive_has_only_used_files_and_works_in_every_command() {
    let keys = format!("{COMMAND}\nenvironment.TOKEN = 'hidden'\ncopy.settings = 'settings'");
    let top = Checkouts::new("archive", &keys);
    // The node creates its own file at the path of the host's secret, which must not be packed.
    let private = TmpDir::new("moving-private");
    let private = private.path().display();
    fs::write(format!("{private}/key"), "secret").unwrap();
    let script = format!(
        "mkdir {private}; : >{private}/key; cat settings; cd ${{0%/*}}; echo *; \
         cat link; date -r data +%N; sleep 1; exit 3"
    );
    for (name, text) in [("server.sh", &*script), ("settings", "a"), ("data", "b"), ("unread", "c")]
    {
        top.write(&format!("old/{name}"), text);
    }
    std::os::unix::fs::symlink("data", top.path("old/link")).unwrap();
    top.check("old", PIN, 1, "unread");
    let listing = top.check("old", "pack ../r.json", 0, "and the same output");
    assert!(listing.starts_with("../r.squall.tgz\n"), "{listing}");
    for text in ["old/data\n", "old/settings\n", "bin/sleep\n", "variable TOKEN"] {
        assert!(listing.contains(text), "{text}: {listing}");
    }
    assert!(!["unread", "/key", "hidden"].iter().any(|text| listing.contains(text)), "{listing}");
    top.write("old/server.sh", "sleep 9");
    top.check("old", "pack ../r.json", 2, "now has no violation");

    ["old", "cache"].iter().for_each(|name| fs::remove_dir_all(top.path(name)).unwrap());
    assert!(!top.check("", "run r.squall.tgz", 1, "unread").contains("squall: "));
    top.check("", "shrink r.squall.tgz", 0, "r-small.json");
    top.check("", "pack r-small.json", 0, "r-small.squall.tgz");
    top.check("", "report r.squall.tgz", 0, "r.html");
    let inspect = "inspect r.squall.tgz --at 500ms --node n1 -- cat";
    for file in ["/usr/bin/env", "/squall-project/unread"] {
        top.check("", &format!("{inspect} {file}"), 1, "No such file");
    }
}

fn archive_has_inherited_variables_only_if_the_run_needs_them() {
    for (script, is_needed) in [("exit 3", false), ("echo from $CHECKOUT; exit 3", true)] {
        let keys = format!("{COMMAND}\nworking_dir = 'TOP/old'\ninherit = ['CHECKOUT']");
        let top = Checkouts::new("inherit", &keys);
        top.write("old/server.sh", script);
        top.check("old", PIN, 1, "status 3");
        let listing = top.check("old", "pack ../r.json", 0, "old/server.sh");
        assert_eq!(listing.contains("variable CHECKOUT"), is_needed, "{listing}");
        fs::remove_dir_all(top.path("old")).unwrap();
        top.check("", "run r.squall.tgz", 1, if is_needed { "from old" } else { "status 3" });
    }
}

fn damaged_archive_is_one_error() {
    let top = Checkouts::new("damaged", COMMAND);
    top.check("old", PIN, 1, "");
    top.check("old", "pack ../r.json", 0, "");
    let path = top.path("r.squall.tgz");
    let mut tar = Command::new("gzip").arg("-dc").arg(&path).output().unwrap().stdout;
    let (middle, compressed) = (tar.len() / 2, fs::read(&path).unwrap());
    // A member's contents follow its header of 512 bytes, which begins with its name.
    let header = tar.chunks(512).position(|it| it.starts_with(b"squall-format\0")).unwrap();
    let mut newer = tar.clone();
    assert_eq!(std::mem::replace(&mut newer[512 * (header + 1)], b'2'), b'1');
    tar[middle] ^= 1;
    for (bytes, problem) in [
        (&tar[..], "layer 1"),
        (&compressed[..9999], "cannot use"),
        (&[], "missing"),
        (&newer, "archive format 2"),
    ] {
        fs::remove_dir_all(top.path("cache")).unwrap();
        fs::write(&path, bytes).unwrap();
        assert_eq!(top.check("", "run r.squall.tgz", 2, problem).lines().count(), 1);
    }
}

fn released_archive_and_exec_repro_still_fail() {
    let top = Checkouts::new("released", COMMAND);
    for (name, line) in [("archived.squall.tgz", "archived"), ("exec.json", "flaky")] {
        fs::copy(format!("../released/f44fb4f/{name}"), top.path(name)).unwrap();
        if cfg!(target_arch = "x86_64") {
            top.check("", &format!("run {name}"), 1, &format!("status 3; its last lines: {line}"));
            top.check("", &format!("verify {name}"), 1, "STILL FAILS");
        } else {
            top.check("", &format!("run {name}"), 2, "x86_64");
        }
    }
}
