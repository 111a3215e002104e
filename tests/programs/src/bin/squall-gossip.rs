//! A test node for every Maelstrom workload. It resends set elements to all peers until they
//! acknowledge them, and forwards all other requests to the first node. With the argument `wrong`,
//! it sends elements only once and handles every request locally.

#![allow(
    clippy::disallowed_methods,
    reason = "this program runs under the tracer, not in the simulator"
)]

use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, Write};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

#[derive(Default)]
struct Node {
    workload: String,
    wrong: bool,
    name: String,
    all: Vec<String>,
    elements: BTreeSet<u64>,
    /// The elements that each peer has not acknowledged.
    unacknowledged: BTreeMap<String, BTreeSet<u64>>,
    /// Values, lists and logs by key.
    values: BTreeMap<String, Value>,
    committed: BTreeMap<String, Value>,
    count: i64,
}

impl Node {
    fn send(&self, to: &str, body: &Value) {
        let line = json!({ "src": self.name, "dest": to, "body": body });
        // If stdout is closed, the run is over.
        let _ = writeln!(std::io::stdout().lock(), "{line}");
    }

    fn handle_message(&mut self, message: &Value) {
        let (from, body) = (message["src"].as_str().unwrap_or_default(), &message["body"]);
        let element = body["message"].as_u64().or(body["element"].as_u64());
        match body["type"].as_str().unwrap_or_default() {
            "init" => {
                self.name = body["node_id"].as_str().unwrap_or_default().to_string();
                let names = body["node_ids"].as_array().into_iter().flatten();
                self.all = names.filter_map(Value::as_str).map(str::to_string).collect();
            }
            "spread" => {
                self.elements.extend(element);
                return self.send(from, &json!({ "type": "spread_ok", "message": element }));
            }
            "spread_ok" => {
                if let Some(pending) = self.unacknowledged.get_mut(from) {
                    pending.retain(|one| Some(*one) != element);
                }
                return;
            }
            "forward" => {
                let response = self.execute(&body["request"]);
                let done =
                    json!({ "type": "done", "client": body["client"], "response": response });
                return self.send(from, &done);
            }
            "done" => {
                return self.send(body["client"].as_str().unwrap_or_default(), &body["response"]);
            }
            _ if self.wrong || self.uses_gossip() || self.all.first() == Some(&self.name) => {}
            _ => {
                let forward = json!({ "type": "forward", "client": from, "request": body });
                return self.send(&self.all[0], &forward);
            }
        }
        let response = self.execute(body);
        self.send(from, &response);
    }

    /// Whether the workload replicates set elements by gossip.
    fn uses_gossip(&self) -> bool {
        matches!(self.workload.as_str(), "broadcast" | "g-set")
    }

    fn execute(&mut self, body: &Value) -> Value {
        let kind = body["type"].as_str().unwrap_or_default();
        let key = body["key"].to_string();
        let mut response = match kind {
            "echo" if self.wrong => json!({ "echo": "what?" }),
            "echo" => json!({ "echo": body["echo"] }),
            "generate" => {
                self.count += 1;
                json!({ "id": self.count })
            }
            "broadcast" | "add" if self.uses_gossip() => {
                let element = body["message"].as_u64().or(body["element"].as_u64());
                self.elements.extend(element);
                for other in self.all.iter().filter(|name| **name != self.name) {
                    self.send(other, &json!({ "type": "spread", "message": element }));
                    self.unacknowledged.entry(other.clone()).or_default().extend(element);
                }
                json!({})
            }
            "read" if self.uses_gossip() => {
                json!({ "messages": self.elements, "value": self.elements })
            }
            "add" => {
                self.count += body["delta"].as_i64().unwrap_or_default();
                json!({})
            }
            "read" if body["key"].is_null() => json!({ "value": self.count }),
            "read" | "cas" if !self.values.contains_key(&key) => json!({ "code": 20 }),
            "read" => json!({ "value": self.values[&key] }),
            "cas" if self.values[&key] != body["from"] => json!({ "code": 22 }),
            "write" | "cas" => {
                let value = if kind == "cas" { &body["to"] } else { &body["value"] };
                self.values.insert(key, value.clone());
                json!({})
            }
            "send" => json!({ "offset": self.append(&key, &body["msg"]) - 1 }),
            "poll" => json!({ "msgs": self.poll(&body["offsets"]) }),
            "commit_offsets" => {
                let offsets = body["offsets"].as_object().into_iter().flatten();
                self.committed.extend(offsets.map(|(key, offset)| (key.clone(), offset.clone())));
                json!({})
            }
            "list_committed_offsets" => json!({ "offsets": self.committed }),
            "txn" => {
                let steps = body["txn"].as_array().into_iter().flatten();
                json!({ "txn": steps.map(|step| self.step(step)).collect::<Vec<Value>>() })
            }
            _ => json!({}),
        };
        let failed = response.get("code").is_some();
        response["type"] = if failed { "error".into() } else { format!("{kind}_ok").into() };
        response["in_reply_to"] = body["msg_id"].clone();
        response
    }

    /// Appends to the list of a key and returns its new length.
    fn append(&mut self, key: &str, value: &Value) -> usize {
        let list = self.values.entry(key.to_string()).or_insert_with(|| json!([]));
        let list = list.as_array_mut().expect("this workload stores only lists");
        list.push(value.clone());
        list.len()
    }

    /// Returns the log entries from the given offsets onwards.
    fn poll(&self, offsets: &Value) -> BTreeMap<String, Vec<Value>> {
        let offsets = offsets.as_object().into_iter().flatten();
        let entries = |(key, from): (&String, &Value)| {
            let log = self.values.get(&Value::from(key.as_str()).to_string());
            let log = log.and_then(Value::as_array).into_iter().flatten().enumerate();
            let from = from.as_u64().unwrap_or_default() as usize;
            (
                key.clone(),
                log.skip(from).map(|(offset, message)| json!([offset, message])).collect(),
            )
        };
        offsets.map(entries).collect()
    }

    /// Executes one operation of a transaction.
    fn step(&mut self, step: &Value) -> Value {
        let key = step[1].to_string();
        match step[0].as_str() {
            Some("r") => return json!(["r", step[1], self.values.get(&key)]),
            Some("w") => {
                self.values.insert(key, step[2].clone());
            }
            _ => {
                self.append(&key, &step[2]);
            }
        }
        step.clone()
    }

    fn resend(&self) {
        for (other, pending) in &self.unacknowledged {
            for element in pending {
                self.send(other, &json!({ "type": "spread", "message": element }));
            }
        }
    }
}

fn main() {
    let mut arguments = std::env::args().skip(1);
    let workload = arguments.next().unwrap_or_default();
    let wrong = arguments.next().as_deref() == Some("wrong");
    let node = Arc::new(Mutex::new(Node { workload, wrong, ..Node::default() }));
    if !wrong {
        let node = node.clone();
        thread::spawn(move || {
            loop {
                thread::sleep(Duration::from_secs(1));
                node.lock().unwrap().resend();
            }
        });
    }
    for line in std::io::stdin().lock().lines().map_while(Result::ok) {
        let message = serde_json::from_str(&line).expect("messages are JSON");
        node.lock().unwrap().handle_message(&message);
    }
}
