//! Recognises the reports of UndefinedBehaviorSanitizer, and the options that hide a detector's
//! reports from squall.

use crate::config::Config;
use squall::engine::sim::ProtocolWarning;
use squall::prelude::{EventId, Time};

/// The variables whose option `log_path` redirects reports.
const OPTION_VARIABLES: [&str; 3] = ["GORACE", "TSAN_OPTIONS", "UBSAN_OPTIONS"];

/// Returns the source file if `line` is a report of undefined behaviour, which begins with
/// `FILE:LINE:COLUMN: runtime error: `.
pub(crate) fn undefined_behaviour_file(line: &str) -> Option<&str> {
    let (location, _) = line.split_once(": runtime error: ")?;
    let mut parts = location.rsplitn(3, ':');
    let has_position = parts.by_ref().take(2).all(|number| number.parse::<u32>().is_ok());
    let file = parts.next()?;
    // A log line that begins with a time has two colons too.
    let is_path = !file.contains(' ') && !file.ends_with(|last: char| last.is_ascii_digit());
    (has_position && is_path).then_some(file)
}

/// Warns about each kind of node whose environment sends a detector's reports to a file.
pub(crate) fn hidden_report_warnings(config: &Config) -> Vec<ProtocolWarning> {
    let is_redirection = |option: &str| {
        option.strip_prefix("log_path=").is_some_and(|path| !["stdout", "stderr"].contains(&path))
    };
    let mut warnings = Vec::new();
    for (kind, program) in &config.programs {
        for variable in OPTION_VARIABLES {
            let options = program.environment.get(variable);
            if options.is_some_and(|it| it.split([' ', ':', ',']).any(is_redirection)) {
                let sentence = format!(
                    "`log_path` in {variable} of `{kind}` sends reports to a file, where they fail \
                     no run"
                );
                let (reason, event) = ("hidden-reports".to_string(), EventId::BEGINNING);
                warnings.push(ProtocolWarning {
                    reason,
                    sentence,
                    event,
                    at: Time::ZERO,
                    times: 1,
                });
            }
        }
    }
    warnings
}
