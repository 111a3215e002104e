//! Records the operations of a client in the JSON Lines format of `squall check`.

use crate::{Error, invalid, wall_clock};
use serde_json::{Value, json};
use squall_check::format::{Call, Datum, Outcome, Recording, write_json_lines};
use squall_check::{Completion, History, Model, Operation, Process, encode_json, model_name};
use squall_engine::protocol::Service;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// Appends whole lines to a file, which other clients may share.
pub(crate) struct Recorder {
    path: PathBuf,
    file: File,
    /// The time of the last entry. `squall check` rejects a process whose time goes backwards.
    last_time: u64,
}

impl Recorder {
    pub(crate) fn open<M: Model>(path: &Path) -> Result<Recorder, Error> {
        let file = open_with_settings(path, settings(model_name::<M>()))
            .map_err(|error| invalid(path.display(), error))?;
        Ok(Recorder { path: path.to_path_buf(), file, last_time: 0 })
    }

    /// Performs `call` between the entries of its invocation and its completion.
    pub(crate) fn record<M: Service>(
        &mut self,
        process: Process,
        operation: &M::Operation,
        call: impl FnOnce() -> Result<M::Answer, Error>,
    ) -> Result<M::Answer, Error> {
        let Some(invocation) = entry::<M>(process, operation, None) else {
            let problem = format!("`squall check` has no model for `{operation}`");
            return Err(invalid(format!("the model {}", model_name::<M>()), problem));
        };
        self.append("invoke", invocation.clone())
            .map_err(|error| invalid(self.path.display(), error))?;
        let result = call();
        let written = match &result {
            Ok(answer) => match entry::<M>(process, operation, Some(answer)) {
                Some(completion) => self.append("ok", completion),
                None => {
                    let problem = format!("`squall check` has no model for the answer `{answer}`");
                    self.append("info", invocation).and(Err(io::Error::other(problem)))
                }
            },
            Err(error) if error.had_no_effect() => self.append("fail", invocation),
            Err(_) => self.append("info", invocation),
        };
        if let Err(error) = written {
            let problem = format!("{}: {error}", self.path.display());
            return Err(io::Error::new(error.kind(), problem).into());
        }
        result
    }

    fn append(&mut self, kind: &str, mut entry: Value) -> io::Result<()> {
        self.last_time = wall_clock().as_nanos().max(self.last_time + 1);
        entry["at"] = json!(self.last_time);
        entry["type"] = json!(kind);
        self.file.write_all(format!("{entry}\n").as_bytes())
    }
}

/// Returns the options that `squall check` needs for a model, such as a register's initial value.
fn settings(model: &str) -> Value {
    let mut settings = json!({});
    if let Some(encoded) = encode_json(model, &History::default())
        && encoded.is_equivalent
    {
        settings["model"] = json!(encoded.settings.model);
        if let Some(initial) = encoded.settings.initial {
            settings["initial"] = json!(initial);
        }
    }
    settings
}

/// Opens a history, and begins an empty one with the settings. A history may have them only once.
fn open_with_settings(path: &Path, settings: Value) -> io::Result<File> {
    let mut file = OpenOptions::new().append(true).create(true).open(path)?;
    file.lock()?;
    if file.metadata()?.len() == 0 {
        let entry =
            json!({"process": null, "type": "info", "f": "start", "squall/check": settings});
        file.write_all(format!("{entry}\n").as_bytes())?;
    }
    file.unlock()?;
    Ok(file)
}

/// Returns the entry of an invocation, or with `answer` that of a completion. Returns `None` unless
/// `squall check` has an equivalent model, because a similar one could give a wrong verdict.
fn entry<M: Service>(
    process: Process,
    operation: &M::Operation,
    answer: Option<&M::Answer>,
) -> Option<Value> {
    let completion = match answer {
        Some(answer) => Completion::Ok { at: 1, answer: serde_json::to_value(answer).ok()? },
        None => Completion::Unknown,
    };
    let json = serde_json::to_value(operation).ok()?;
    let operations = vec![Operation { process, invoked: 0, operation: json, completion }];
    if let Some(encoded) = encode_json(model_name::<M>(), &History { operations })
        && encoded.is_equivalent
    {
        return last_entry(&encoded.recording);
    }
    let steps = M::transaction(operation, answer);
    if steps.is_empty() {
        return None;
    }
    let call = Call {
        line: 0,
        process,
        invoked: 0,
        function: "txn".to_string(),
        key: None,
        value: Datum::List(steps.iter().map(|step| step.to_datum(answer.is_some())).collect()),
        outcome: Outcome::Unknown,
    };
    last_entry(&Recording { calls: vec![call] })
}

fn last_entry(recording: &Recording) -> Option<Value> {
    let mut lines = Vec::new();
    write_json_lines(recording, &mut lines).ok()?;
    serde_json::from_str(str::from_utf8(&lines).ok()?.lines().last()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use squall_check::command::{CheckOptions, CheckResult, check_file};
    use squall_check::{Bank, Kv, ListAppend, Register, Stack};

    /// Records a sequence of operations, each by its own client, and checks the file.
    fn record_and_check<M: Service>(calls: Vec<(Value, Result<Value, Error>)>) -> CheckResult {
        let name = format!("squall-history-{:x}.jsonl", crate::random());
        let path = std::env::temp_dir().join(name);
        for (operation, outcome) in calls {
            let process = crate::client::new_process(squall_engine::ids::NodeId::client(u32::MAX));
            let operation = serde_json::from_value(operation).unwrap();
            let is_answered = outcome.is_ok();
            let call = || outcome.map(|answer| serde_json::from_value(answer).unwrap());
            let result = Recorder::open::<M>(&path).unwrap().record::<M>(process, &operation, call);
            assert_eq!(result.is_ok(), is_answered);
        }
        let result = check_file(File::open(&path).unwrap(), &CheckOptions::default());
        std::fs::remove_file(path).unwrap();
        result.unwrap()
    }

    #[test]
    fn register_starts_at_zero_and_only_unknown_write_may_be_read() {
        for (error, code) in [(Error::Unknown, 0), (Error::Failed, 1), (Error::Unreachable, 1)] {
            let result = record_and_check::<Register>(vec![
                (json!("read"), Ok(json!({"value": 0}))),
                (json!({"write": 7}), Err(error)),
                (json!("read"), Ok(json!({"value": 7}))),
            ]);
            assert_eq!(result.said.exit_code(), code, "{}", result.text);
        }
    }

    #[test]
    fn absent_value_after_write_is_a_violation() {
        for (value, code) in [(json!(7), 0), (json!(null), 1)] {
            let cas = json!({"cas": {"key": 1, "expected": 3, "new": 4}});
            let result = record_and_check::<Kv>(vec![
                (json!({"write": {"key": 1, "value": 7}}), Ok(json!("written"))),
                (cas, Ok(json!({"swapped": false}))),
                (json!({"read": {"key": 1}}), Ok(json!({"value": value}))),
            ]);
            assert_eq!(result.said.exit_code(), code, "{}", result.text);
        }
    }

    #[test]
    fn stack_is_not_checked_as_queue() {
        for (taken, code) in [(2, 0), (1, 1)] {
            let result = record_and_check::<Stack>(vec![
                (json!({"put": 1}), Ok(json!("put"))),
                (json!({"put": 2}), Ok(json!("put"))),
                (json!("take"), Ok(json!({"taken": taken}))),
            ]);
            assert_eq!(result.said.exit_code(), code, "{}", result.text);
        }
    }

    #[test]
    fn transaction_must_not_read_failed_write() {
        for (outcome, code) in [(Ok(json!({"found": []})), 0), (Err(Error::Failed), 1)] {
            let result = record_and_check::<ListAppend>(vec![
                (json!([{"write": {"key": 0, "value": 5}}]), outcome),
                (json!([{"read": {"key": 0}}]), Ok(json!({"found": [[5]]}))),
            ]);
            assert_eq!(result.said.exit_code(), code, "{}", result.text);
        }
    }

    #[test]
    fn model_without_equivalent_has_no_entry() {
        let operation = serde_json::from_value(json!("balances")).unwrap();
        assert!(entry::<Bank<8, 10>>(Process::for_client(1), &operation, None).is_some());
        assert!(entry::<Bank<4, 100>>(Process::for_client(1), &operation, None).is_none());
    }
}
