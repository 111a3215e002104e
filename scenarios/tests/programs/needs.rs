//! Tests `[config.needs]`: missing software, a user's own installation, and skipped scenarios.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

fn empty_dir(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("needs-{name}"));
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).expect("cannot create the scratch directory");
    dir
}

/// Runs squall with `dir` as its cache, checks its exit code, and returns stdout and stderr.
#[track_caller]
fn squall(dir: &Path, variables: &[(&str, &str)], arguments: &str, code: i32) -> (String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
    command.args(arguments.split(' ')).current_dir(dir).env("XDG_CACHE_HOME", dir);
    let output = command.envs(variables.iter().copied()).output().expect("squall starts");
    assert_eq!(output.status.code(), Some(code), "{arguments}: {output:?}");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (text(&output.stdout), text(&output.stderr))
}

pub(crate) fn missing_software_is_exit_2_with_the_command_that_doctor_prints() {
    let dir = empty_dir("missing");
    let (script, _) = squall(&dir, &[], "doctor --script programs/consul-lock", 0);
    let install = script.lines().next().expect("Consul is missing");
    let prefix = dir.join("squall/needs/consul");
    let start = format!("micromamba create --yes --prefix '{}' ", prefix.display());
    assert!(install.starts_with(&start) && install.contains(" consul="), "{install}");
    let (report, _) = squall(&dir, &[], "doctor programs/consul-lock", 1);
    assert!(report.contains(install), "{report}");
    let (_, error) = squall(&dir, &[], "run programs/consul-lock --seed 1", 2);
    assert!(error.contains("consul is not installed") && error.contains(install), "{error}");
    fs::create_dir_all(&prefix).expect("cannot create the directory");
    let (report, _) = squall(&dir, &[], "doctor programs/consul-lock", 1);
    assert!(report.contains(&format!("{} has no bin/consul", prefix.display())), "{report}");
}

pub(crate) fn another_version_in_the_cache_is_not_used() {
    let dir = empty_dir("versions");
    let install = |file: &str, text: &str| {
        let path = dir.join("squall/needs").join(file);
        fs::create_dir_all(path.parent().expect("the path has a parent"))
            .and_then(|()| fs::write(path, text))
            .expect("cannot write the file");
    };
    let script = |need: &str| {
        let scenario = format!(
            "format = 1
            scenario = {{ protocol = 'programs', duration = '1s' }}
            cluster.nodes = 1
            config.programs.node.command = ['sh']
            config.needs.{need}"
        );
        fs::write(dir.join("it.toml"), scenario).expect("cannot write the file");
        squall(&dir, &[], "doctor --script it.toml", 0).0
    };
    install("db/bin/db", "");
    install("db/conda-meta/db-1.7.3-h0_0.json", "{}");
    for (package, is_installed) in [
        ("db", true),
        ("db=1.7", true),
        ("db==1.7.3", true),
        ("db=1.7.30", false),
        ("db=1.22", false),
    ] {
        let commands = script(&format!("db = {{ conda = '{package}', has = 'bin/db' }}"));
        assert_eq!(commands.is_empty(), is_installed, "{package}: {commands}");
    }
    let (_, error) = squall(&dir, &[], "run it.toml --seed 1", 2);
    assert!(error.contains("has another version"), "{error}");

    let maven = |version| script(&format!("mq = {{ maven = ['a:mq:{version}'], has = '*.jar' }}"));
    let commands = maven(1);
    let pom = commands.split('\'').find(|part| part.starts_with("<project>"));
    install("mq/pom.xml", &format!("{}\n", pom.expect("the command writes a POM")));
    install("mq/mq-1.jar", "");
    assert_eq!(maven(1), "");
    assert!(maven(2).contains("<version>2</version>"));
}

pub(crate) fn plain_doctor_lists_absent_servers_and_succeeds() {
    let dir = empty_dir("plain");
    let (report, _) = squall(&dir, &[("SQUALL_NEEDS_ETCD", "nowhere")], "doctor", 0);
    for expected in [
        "ok      programs: programs run here",
        "absent  programs/etcd: SQUALL_NEEDS_ETCD is nowhere",
        "absent  programs/kafka-acks-all: kafka is not installed",
    ] {
        assert!(report.contains(expected), "{report}");
    }
    squall(&dir, &[("SQUALL_NEEDS_ETCD", "nowhere")], "doctor programs/etcd", 1);
}

pub(crate) fn patterns_skip_missing_software_and_all_skips_slow_scenarios() {
    let dir = empty_dir("skipped");
    let (_, notes) = squall(&dir, &[], "run programs/kafka-* raft/partition --seed 1", 0);
    assert!(notes.contains("skipped programs/kafka-acks-all: software is missing"), "{notes}");
    let (_, notes) = squall(&dir, &[], "sweep programs/kafka-* --seeds 1", 2);
    assert!(notes.contains("every scenario was skipped"), "{notes}");
    // `--trace` takes one scenario, so the command ends after it has selected them.
    let (_, notes) = squall(&dir, &[], "run all --seed 1 --trace it.trace", 2);
    assert!(notes.contains("skipped programs/kafka-acks-all: it is slow"), "{notes}");
    assert!(notes.contains("skipped programs/consul-lock: software is missing"), "{notes}");
}

pub(crate) fn own_installation_is_used_and_repro_follows_it() {
    let dir = empty_dir("own");
    let scenario = "format = 1
        [scenario]
        protocol = 'programs'
        duration = '3s'
        [cluster]
        nodes = 1
        [config.needs]
        my-server = { conda = 'my-server=1', has = 'server.sh' }
        [config.programs.node]
        command = ['sh', '{needs.my-server}/server.sh']";
    fs::write(dir.join("it.toml"), scenario).expect("cannot write the file");
    fs::create_dir(dir.join("first")).expect("cannot create the directory");
    fs::write(dir.join("first/server.sh"), "echo my own; exit 3").expect("cannot write the file");
    let own = |path| [("SQUALL_NEEDS_MY_SERVER", path)];
    let (report, _) = squall(&dir, &own("first"), "run it.toml --seed 1", 1);
    assert!(report.contains("my own"), "{report}");
    squall(&dir, &own("first"), "run it.toml --seed 1 --check-determinism", 1);
    squall(&dir, &own("first"), "shrink it.toml --seed 1 --out repro.json", 0);
    fs::rename(dir.join("first"), dir.join("second")).expect("cannot rename the directory");
    let (report, _) = squall(&dir, &own("second"), "run repro.json", 1);
    assert!(report.contains("my own"), "{report}");
    let (_, error) = squall(&dir, &own("first"), "run it.toml --seed 1", 2);
    assert!(error.contains("SQUALL_NEEDS_MY_SERVER is first, which has no server.sh"), "{error}");
}
