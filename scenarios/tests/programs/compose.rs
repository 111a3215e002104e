//! Tests `squall new --compose`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A scratch directory with a Compose file.
struct Project(PathBuf);

impl Project {
    fn new(name: &str, compose: impl AsRef<[u8]>) -> Project {
        let project = Project(Path::new(env!("CARGO_TARGET_TMPDIR")).join("compose").join(name));
        let _ = fs::remove_dir_all(&project.0);
        fs::create_dir_all(project.0.join("conf")).expect("cannot create the scratch directory");
        project.with("compose.yaml", compose)
    }

    fn with(self, name: &str, contents: impl AsRef<[u8]>) -> Project {
        fs::write(self.0.join(name), contents).expect("cannot write the file");
        self
    }

    /// Returns the exit code and all output.
    fn squall(&self, arguments: &str) -> (Option<i32>, String) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
        command.args(arguments.split(' ')).current_dir(&self.0);
        let output =
            command.env_clear().env("FROM_SHELL", "shell").output().expect("squall starts");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        (output.status.code(), text)
    }

    /// Returns the command's output and the scenario.
    fn translate(&self) -> (String, String) {
        let (code, output) = self.squall("new --compose compose.yaml");
        assert_eq!(code, Some(0), "{output}");
        (output, fs::read_to_string(self.0.join("compose.toml")).expect("the scenario exists"))
    }
}

#[track_caller]
fn assert_has_lines(text: &str, expected: &str) {
    for line in expected.lines().map(str::trim) {
        assert!(text.lines().any(|other| other.trim() == line), "no `{line}` in\n{text}");
    }
}

pub(crate) fn services_are_translated_and_other_keys_are_listed() {
    let project = Project::new("shop", include_str!("compose.yaml"))
        .with(".env", "REPLICAS=2\n")
        .with("orders.env", "# Settings\nexport A=\"x\\ty $REPLICAS\"\nB='$y'\nOVERRIDDEN=file\n");
    let (output, scenario) = project.translate();
    assert_has_lines(
        &scenario,
        r#"nodes   = { proxy = 1, orders = 2, shop-cache = 1, migrate = 1 }
        start = "ready"
        ready = { port = 80 }
        copy."conf.d" = "conf"
        command = ["./bin/orders", "--config", "/srv/orders/main conf", "--level", "info"]
        ready = { port = 8080, http = "/health", within = "60s" }
        after = ["shop-cache", "migrate"]
        restart = "on-failure"
        fail_on = ["{panic}"]
        user = "1000"
        stop_timeout = "90s"
        environment.A = "x\ty 2"
        environment.B = "$y"
        environment.CACHE = "redis://shop-cache:6379/0"
        environment.OVERRIDDEN = "inline"
        environment.PRICE = "$5"
        command = ["redis-server", "--protected-mode", "no", "--appendonly", "yes"]
        ready = { command = ["redis-cli", "ping"] }
        restart = "always"
        init = [["python3", "-c", "pass"]]
        environment.CACHE_HOST = "shop-cache"
        environment.RETRIES = "010""#,
    );
    assert_has_lines(
        &output,
        "orders      ./bin/orders (build it from ./orders)
        proxy       nginx (on Debian: apt-get install nginx)
        compose.yaml:5: orders.cap_add
        compose.yaml:11: proxy.volumes (the option `ro`)
        compose.yaml:45: debug (its profiles are not in COMPOSE_PROFILES)",
    );
    let again = project.squall("new --compose compose.yaml");
    assert_eq!(again, (Some(2), "squall: compose.toml already exists\n".to_string()));
}

pub(crate) fn variables_are_interpolated() {
    let compose = "services:\n  a:\n    image: alpine\n    command: [echo, '${EMPTY-x}', \
                   '${EMPTY:-x}', '${UNSET:+x}', '${FROM_SHELL:+y}', $FROM_SHELL/z, $UNSET, $1]";
    let project = Project::new("variables", compose).with(".env", "EMPTY=\nFROM_SHELL=file\n");
    let (output, scenario) = project.translate();
    assert_has_lines(&scenario, r#"command = ["echo", "", "x", "", "y", "shell/z", "", "$1"]"#);
    assert_has_lines(&output, "compose.yaml:4: `UNSET` is not set, so it is empty");
}

pub(crate) fn services_are_renamed_only_if_their_names_are_ambiguous() {
    let names = ["db", "db1", "a.b", "a-b", "all", "3scale", "s3", "my_app"];
    let services = names.map(|name| format!("  {name}: {{ image: redis }}\n")).concat();
    let (_, scenario) = Project::new("names", format!("services:\n{services}")).translate();
    let nodes = "nodes   = { db = 1, db1-service = 1, a-b-service = 1, a-b = 1, all-service = 1, \
                 service-3scale = 1, s3 = 1, my_app = 1 }";
    assert_has_lines(&scenario, nodes);
}

pub(crate) fn files_saved_on_windows_give_the_same_scenario() {
    let text = "services:\n  a:\n    image: alpine\n    command: echo é\n";
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let expected = Project::new("unix", text).translate();
    assert_eq!(Project::new("crlf", windows).translate(), expected);
    assert_eq!(Project::new("utf16", utf16).translate(), expected);
}

pub(crate) fn bad_input_is_one_error_with_its_line_and_writes_nothing() {
    let cases = [
        ("command: a: b", "invalid YAML: "),
        ("command:\u{a0}a", "replace the no-break space"),
        ("image: again", "`image` is already defined on line 3"),
        ("command: echo 'a", "the command has an open quote"),
        ("command: ${A", "`${` has no matching `}`"),
        ("command: ${A:?set it}", "the variable `A` is required: set it"),
        ("command: &a [*a]", "an alias contains itself"),
        ("depends_on: [a]", "`depends_on` has a cycle: a -> a"),
        ("depends_on: [b]", "`a` depends on `b`, which is not started"),
        ("env_file: absent.env", "there is no file absent.env"),
        ("environment: A=1", "expected a mapping or a list"),
        ("extends: b", "`extends` is not supported"),
        ("healthcheck: { test: [curl] }", "expected NONE, or CMD"),
        ("ports: [http]", "expected a port"),
        ("restart: sometimes", "expected no, always"),
        ("scale: -1", "expected a whole number"),
        ("stop_grace_period: 5", "expected a duration"),
    ];
    for (line, message) in cases {
        let project = Project::new("bad", format!("services:\n  a:\n    image: x\n    {line}\n"));
        let (code, output) = project.squall("new --compose compose.yaml");
        assert!(output.starts_with(&format!("squall: compose.yaml:4: {message}")), "{output}");
        assert_eq!((code, output.lines().count()), (Some(2), 1), "{output}");
        assert!(!project.0.join("compose.toml").exists());
    }
}

pub(crate) fn translated_scenario_runs_with_faults() {
    let compose = "
services:
  migrate: { image: alpine, command: 'true' }
  app:
    image: alpine
    command: sh -c 'cp /etc/app/settings /state/up && exec sleep 1000'
    volumes: [./conf:/etc/app, state:/state]
    healthcheck: { test: grep -q on /state/up }
    depends_on: { migrate: { condition: service_completed_successfully } }
    scale: 3
";
    let project = Project::new("runs", compose).with("conf/settings", "on\n");
    project.translate();
    let (code, output) = project.squall("run compose.toml --seeds 4");
    assert_eq!(code, Some(0), "{output}");
    assert!(output.contains(" crashes") && output.contains(" partitions"), "{output}");
}
