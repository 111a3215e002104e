//! Tests an API trial that takes minutes. The command runs in this process, with a false clock.

use super::Project;
use squall_cli::{Console, run_command};
use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

const BOOT: &str = "api: booting";
const POSTPONEMENT: &str = "leaves optional requests to the next test";
const GUESS: &str = "causes more work: order after hook";
const SCENARIO: &str = "format = 1
    scenario = { protocol = 'programs', duration = '2s' }
    cluster.nodes.shop = 1
    config.start = 'shared'
    config.session.headers.Authorization = 'Bearer signed-1'
    config.programs.shop = { command = ['python3', '-S', 'market.py'], ready.port = 8080 }";
const DESCRIPTION: &str = "openapi: 3.0.0
paths:
  /products: { post: { operationId: add } }
  /products/{id}/orders: { post: { operationId: order } }
  /products/{id}/hooks:
    post:
      operationId: hook
      requestBody:
        content: { application/json: { schema: { properties: { url: { type: string } } } } }";

struct Log<'a>(&'a Mutex<String>);

impl Write for Log<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().expect("no thread has panicked").push_str(&String::from_utf8_lossy(bytes));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Runs a test whose boot takes four minutes, up to its first experiment. Returns its stderr.
fn run_trial(project: &Project, out: &Path) -> String {
    let log = Mutex::new(String::new());
    let has_printed = |text| log.lock().expect("no thread has panicked").contains(text);
    let mut console = Console {
        input: &mut io::empty(),
        out: &mut io::sink(),
        err: &mut Log(&log),
        out_is_terminal: false,
        err_is_terminal: false,
        no_color: true,
        program: "squall".to_string(),
        clock: &|| Duration::from_secs(if has_printed(BOOT) { 240 } else { 0 }),
        interrupted: &|| has_printed("test · "),
        entropy: &|| 0,
        environment: &|_| None,
        paint: Default::default(),
    };
    let [scenario, api] = ["it.toml", "api.yaml"].map(|name| project.0.join(name));
    let arguments = [
        "squall".into(),
        "test".into(),
        scenario.into(),
        "--verbose".into(),
        "--api".into(),
        api.into(),
        "--out".into(),
        out.into(),
    ];
    run_command(&squall_scenarios::with_programs(), arguments, &mut console);
    let text = log.lock().expect("no thread has panicked").clone();
    assert!(text.contains("test · "), "{text}");
    text
}

pub(crate) fn guesses_wait_for_the_second_test_and_the_third_needs_no_trial() {
    let project = Project::new("long-trial", SCENARIO);
    for (file, text) in [("market.py", include_str!("market.py")), ("api.yaml", DESCRIPTION)] {
        fs::write(project.0.join(file), text).expect("cannot write the server");
    }
    // Python lists its script's directory, where a new entry would count as another build.
    let results = Project::new("long-trial-results", "");
    let logs = [(); 3].map(|()| run_trial(&project, &results.0.join("out")));
    let stages =
        logs.each_ref().map(|log| [BOOT, POSTPONEMENT, GUESS].map(|text| log.contains(text)));
    let expected = [[true, true, false], [true, false, true], [false, false, true]];
    assert_eq!(stages, expected, "{logs:#?}");
}
