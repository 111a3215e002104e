//! squall's Raft as real processes. `raft lines PEERS` is a client for squall's line protocol.

use serde_json::{Value, json};
use squall::prelude::{KvAnswer, KvOp};
use squall_raft::Raft;
use squall_runtime::{Client, Error};
use std::{env, process::ExitCode, time::Duration};

fn main() -> Result<ExitCode, Box<dyn std::error::Error>> {
    if env::args().nth(1).is_none_or(|command| command != "lines") {
        return Ok(squall_runtime::main::<Raft>());
    }
    let peers = env::args().nth(2).unwrap_or_default();
    let mut client = Client::<Raft>::new(&peers, Default::default())?;
    for line in std::io::stdin().lines() {
        let mut call: Value = serde_json::from_str(&line?)?;
        call["key"] = crc32fast::hash(call["key"].to_string().as_bytes()).into();
        call["new"] = call["value"].clone();
        let operation: KvOp =
            serde_json::from_value(json!({call["op"].as_str().unwrap_or(""): call}))?;
        let (outcome, value) = match client.call(operation, Duration::from_millis(500)) {
            Ok(KvAnswer::Value(value)) => ("ok", json!(value)),
            Ok(KvAnswer::Swapped(swapped)) => ("ok", json!(swapped)),
            Ok(KvAnswer::Written) => ("ok", Value::Null),
            Err(error @ (Error::Failed | Error::Unreachable)) => ("fail", json!(error.to_string())),
            Err(error) => ("unknown", json!(error.to_string())),
        };
        println!("{}", json!({"id": call["id"], outcome: value}));
    }
    Ok(ExitCode::SUCCESS)
}
