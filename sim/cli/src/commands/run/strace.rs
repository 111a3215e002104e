//! `squall run --strace`: requests a syscall log for one run of real programs.

use crate::host::console::Console;
use crate::host::exit::CliError;
use serde_json::Value;
use squall_engine::plan::Plan;
use squall_engine::subject::Subject;
use std::fs::File;

/// The key in `plan.config`.
pub(super) const CONFIG_KEY: &str = "strace";

/// The absolute path of a syscall log.
pub(super) struct StraceLog(String);

impl StraceLog {
    /// Creates the file named by `--strace` or else by `config.strace`. The setting is removed from
    /// `plan`, which can then be stored in a trace.
    pub(super) fn create(
        subject: &dyn Subject,
        plan: &mut Plan,
        flag: Option<&str>,
    ) -> Result<Option<StraceLog>, CliError> {
        if !subject.starts_programs() {
            return match flag {
                Some(_) => {
                    Err(CliError::Usage("--strace is for real programs, not for Rust nodes".into()))
                }
                None => Ok(None),
            };
        }
        let configured = plan.config.as_object_mut().and_then(|config| config.remove(CONFIG_KEY));
        let Some(path) = flag.or(configured.as_ref().and_then(Value::as_str)) else {
            return Ok(None);
        };
        let error = |reason: String| CliError::Usage(format!("--strace {path}: {reason}"));
        let absolute = std::path::absolute(path).map_err(|cause| error(cause.to_string()))?;
        let absolute = absolute.to_str().ok_or_else(|| error("the path is not UTF-8".into()))?;
        File::create(absolute).map_err(|cause| error(cause.to_string()))?;
        Ok(Some(StraceLog(absolute.to_string())))
    }

    /// Adds the log to the plan. The path is printed before the run, which may hang.
    pub(super) fn enable(self, plan: &mut Plan, console: &mut Console<'_>) {
        console.eprint_line(&format!("writing the syscall log to {}", self.0));
        plan.config[CONFIG_KEY] = self.0.into();
    }
}
