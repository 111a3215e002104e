//! Maelstrom's built-in services: `lin-kv`, `seq-kv`, `lww-kv` and `lin-tso`.
//!
//! Requests take effect in the order in which they reach the service, and before their response is
//! delivered. A request takes effect even if its sender crashes.

use serde_json::{Value, json};
use squall::engine::stream::{StreamKind, name_id};
use squall::prelude::*;
use squall::sorted::VecMap;
use std::collections::VecDeque;
use std::rc::Rc;

/// The number of past states that `seq-kv` keeps.
const MAX_STATES: u64 = 32;
/// How many replicas `lww-kv` has.
const REPLICAS: u64 = 2;

/// A response body, and the key and value to store, if any.
type Response = (Value, Option<(String, Value)>);
type Map = VecMap<String, Value>;

/// A built-in service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Service {
    LinKv,
    SeqKv,
    LwwKv,
    LinTso,
}

impl Service {
    pub(super) const ALL: [(&'static str, Service); 4] = [
        ("lin-kv", Service::LinKv),
        ("seq-kv", Service::SeqKv),
        ("lww-kv", Service::LwwKv),
        ("lin-tso", Service::LinTso),
    ];

    pub(super) fn named(name: &str) -> Option<Service> {
        Service::ALL.iter().find(|(known, _)| *known == name).map(|(_, service)| *service)
    }

    fn name(self) -> &'static str {
        Service::ALL.iter().find(|(_, service)| *service == self).map_or("", |(name, _)| name)
    }

    /// Returns an error message if this service does not support the request `body`.
    pub(super) fn find_request_error(self, body: &Value) -> Option<String> {
        let (known, expected): (&[&str], &[&str]) = match (self, body["type"].as_str()) {
            (Service::LinTso, Some("ts")) => (&["ts"], &[]),
            (Service::LinTso, _) => (&["ts"], &["type"]),
            (_, Some("read")) => (&["read"], &["key"]),
            (_, Some("write")) => (&["write"], &["key", "value"]),
            (_, Some("cas")) => (&["cas"], &["key", "from", "to"]),
            _ => (&["read", "write", "cas"], &["type"]),
        };
        let kind = body["type"].as_str().unwrap_or_default();
        if !known.contains(&kind) {
            return Some(format!("it knows {}, not `{kind}`", known.join(", ")));
        }
        let missing = expected.iter().find(|key| body.get(**key).is_none());
        missing.map(|key| format!("`{key}` is missing"))
    }
}

struct Request {
    number: u64,
    service: Service,
    from: String,
    body: Value,
}

/// All services of a run.
pub(crate) struct Services {
    random: Stream,
    last_request: u64,
    /// Keyed by arrival time and request number.
    in_flight: VecMap<(u64, u64), Request>,
    answers: VecMap<u64, String>,
    linearizable: Map,
    sequential: Sequential,
    replicas: Vec<Replica>,
    timestamp: u64,
}

impl Services {
    pub(crate) fn new(seed: u64) -> Services {
        Services {
            random: Stream::new(seed, StreamKind::Node, name_id("services")),
            last_request: 0,
            in_flight: VecMap::new(),
            answers: VecMap::new(),
            linearizable: Map::new(),
            sequential: Sequential::default(),
            replicas: vec![Replica::default(); REPLICAS as usize],
            timestamp: 0,
        }
    }

    /// Queues a request to a service, and returns the number to pass to
    /// [`Services::take_response`].
    pub(super) fn submit(
        &mut self,
        service: Service,
        from: &str,
        body: Value,
        arrival: u64,
    ) -> u64 {
        self.last_request += 1;
        let (number, from) = (self.last_request, from.to_string());
        self.in_flight.insert((arrival, number), Request { number, service, from, body });
        number
    }

    /// Returns the response to request `number`, or `None` if that request has not reached its
    /// service by `now`.
    pub(super) fn take_response(&mut self, number: u64, now: u64) -> Option<String> {
        while self.in_flight.first_key_value().is_some_and(|((due, _), _)| *due <= now)
            && let Some((_, Request { number, service, from, body })) = self.in_flight.pop_first()
        {
            let mut answer = self.serve(service, &from, &body);
            if let Some(id) = body.get("msg_id") {
                answer["in_reply_to"] = id.clone();
            }
            let message = json!({ "src": service.name(), "dest": from, "body": answer });
            self.answers.insert(number, message.to_string());
        }
        self.answers.remove(&number)
    }

    fn serve(&mut self, service: Service, from: &str, body: &Value) -> Value {
        match service {
            Service::LinTso => {
                self.timestamp += 1;
                json!({ "type": "ts_ok", "ts": self.timestamp - 1 })
            }
            Service::LinKv => {
                let (answer, change) =
                    evaluate_kv_request(|key| self.linearizable.get(key), body, true);
                self.linearizable.extend(change);
                answer
            }
            Service::SeqKv => self.sequential.serve(from, body, &mut self.random),
            Service::LwwKv => self.serve_lww(body),
        }
    }

    /// Merges one random replica into another, then serves the request from a random replica.
    fn serve_lww(&mut self, body: &Value) -> Value {
        let [source, target, serving] = [(); 3].map(|()| self.random.below(REPLICAS) as usize);
        let merged = self.replicas[source].merged(&self.replicas[target]);
        self.replicas[target] = merged;
        let Replica { clock, values } = &mut self.replicas[serving];
        let (answer, change) =
            evaluate_kv_request(|key| values.get(key).map(|(_, value)| value), body, false);
        if let Some((key, value)) = change {
            values.insert(key, (*clock, value));
            *clock += 1;
        }
        answer
    }
}

/// Evaluates a key-value request without applying its write.
fn evaluate_kv_request<'m>(
    get: impl Fn(&str) -> Option<&'m Value>,
    body: &Value,
    may_create: bool,
) -> Response {
    let key = body["key"].to_string();
    let error =
        |code: u32, text: String| (json!({ "type": "error", "code": code, "text": text }), None);
    match (body["type"].as_str(), get(&key)) {
        (Some("write"), _) => (json!({ "type": "write_ok" }), Some((key, body["value"].clone()))),
        (Some("read"), Some(value)) => (json!({ "type": "read_ok", "value": value }), None),
        (Some("cas"), Some(value)) if *value != body["from"] => {
            error(22, format!("current value {value} is not {}", body["from"]))
        }
        (Some("cas"), current) if current.is_some() || may_create && requests_creation(body) => {
            (json!({ "type": "cas_ok" }), Some((key, body["to"].clone())))
        }
        _ => error(20, "key does not exist".to_string()),
    }
}

fn requests_creation(body: &Value) -> bool {
    !matches!(body.get("create_if_not_exists"), None | Some(Value::Null | Value::Bool(false)))
}

/// The sequentially consistent store behind `seq-kv`. A read-only request may see a stale state.
/// Each client sees a state at least as new as the last one that it saw.
struct Sequential {
    /// Recent states, oldest first.
    states: VecDeque<Rc<Map>>,
    /// The version number of the newest state.
    last: u64,
    /// The version that each client saw last.
    seen: VecMap<String, u64>,
}

impl Default for Sequential {
    fn default() -> Sequential {
        Sequential { states: VecDeque::from([Rc::default()]), last: 0, seen: VecMap::new() }
    }
}

impl Sequential {
    fn serve(&mut self, client: &str, body: &Value, random: &mut Stream) -> Value {
        let seen = self.seen.get(client).copied().unwrap_or(0);
        // As in Maelstrom, the random version excludes the newest state unless this client wrote
        // that state. A read-only client may therefore never see the last write.
        let version = seen + random.below((self.last - seen).max(1));
        let age = (self.last - version) % MAX_STATES;
        let state = &self.states[self.states.len() - 1 - age as usize];
        let (answer, change) = evaluate_kv_request(|key| state.get(key), body, true);
        if change.is_none_or(|(key, value)| state.get(&key) == Some(&value)) {
            self.seen.insert(client.to_string(), version);
            return answer;
        }
        let newest = self.states.back().expect("the history is never empty");
        let (answer, change) = evaluate_kv_request(|key| newest.get(key), body, true);
        let mut next = Map::clone(newest);
        next.extend(change);
        self.states.push_back(Rc::new(next));
        if self.states.len() as u64 > MAX_STATES {
            self.states.pop_front();
        }
        self.last += 1;
        self.seen.insert(client.to_string(), self.last);
        answer
    }
}

/// A last-write-wins replica; each value carries its timestamp.
#[derive(Clone, Debug, Default)]
struct Replica {
    clock: u64,
    values: VecMap<String, (u64, Value)>,
}

impl Replica {
    fn merged(&self, other: &Replica) -> Replica {
        let mut values = self.values.clone();
        for (key, theirs) in &other.values {
            let ours = values.entry(key.clone()).or_insert_with(|| theirs.clone());
            if ours.0 < theirs.0 {
                *ours = theirs.clone();
            }
        }
        Replica { clock: self.clock.max(other.clock), values }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends the requests in order at time 0 and returns the response bodies.
    fn exchange(service: Service, requests: &[(&str, Value)]) -> Vec<Value> {
        let mut services = Services::new(1);
        let send = |(from, body): &(&str, Value)| {
            let number = services.submit(service, from, body.clone(), 0);
            let answer = services.take_response(number, 0).expect("the request has arrived");
            let answer: Value = serde_json::from_str(&answer).expect("it is JSON");
            answer["body"].clone()
        };
        requests.iter().map(send).collect()
    }

    fn read(key: &str) -> Value {
        json!({ "type": "read", "key": key })
    }

    fn write(key: &str, value: u64) -> Value {
        json!({ "type": "write", "key": key, "value": value })
    }

    #[test]
    fn lin_kv_matches_maelstrom() {
        let cas = |from, to| json!({ "type": "cas", "key": "x", "from": from, "to": to });
        let mut create = cas(0, 1);
        create["create_if_not_exists"] = true.into();
        let requests = [read("x"), cas(0, 1), create, cas(0, 2), cas(1, 2), read("x")];
        let responses = exchange(Service::LinKv, &requests.map(|body| ("n0", body)));
        let codes: Vec<&Value> = responses.iter().map(|body| &body["code"]).collect();
        assert_eq!(
            codes,
            [&json!(20), &json!(20), &Value::Null, &json!(22), &Value::Null, &Value::Null]
        );
        assert_eq!(responses[5], json!({ "type": "read_ok", "value": 2 }));
    }

    #[test]
    fn seq_kv_readers_may_never_see_the_last_write() {
        let mut requests = vec![("n0", write("x", 1)), ("n0", write("x", 2))];
        requests.extend((0..100).map(|_| ("n1", read("x"))));
        requests.extend([("n0", read("x")), ("n1", write("y", 1)), ("n1", read("x"))]);
        let responses = exchange(Service::SeqKv, &requests);
        assert!(responses[2..102].iter().all(|body| body["value"] != 2));
        assert!(responses[2..102].iter().any(|body| body["value"] == 1));
        assert_eq!((&responses[102]["value"], &responses[104]["value"]), (&json!(2), &json!(2)));
    }

    #[test]
    fn lww_kv_replicas_converge() {
        let mut requests = vec![("n0", write("x", 1)), ("n0", write("x", 2))];
        requests.extend((0..100).map(|_| ("n1", read("x"))));
        let responses = exchange(Service::LwwKv, &requests);
        let last = &responses[101]["value"];
        assert!(responses[50..].iter().all(|body| body["value"] == *last));
        assert!(
            responses[2..].iter().any(|body| body["value"] != *last),
            "replicas differ at first"
        );
    }

    #[test]
    fn lin_tso_counts_from_0_in_arrival_order() {
        let mut services = Services::new(1);
        let ask = json!({ "type": "ts", "msg_id": 7 });
        let late = services.submit(Service::LinTso, "n0", ask.clone(), 20);
        let early = services.submit(Service::LinTso, "n1", ask, 10);
        let expected =
            r#"{"body":{"in_reply_to":7,"ts":0,"type":"ts_ok"},"dest":"n1","src":"lin-tso"}"#;
        assert_eq!(services.take_response(early, 15).as_deref(), Some(expected));
        assert_eq!(services.take_response(late, 15), None);
        assert!(services.take_response(late, 25).is_some_and(|answer| answer.contains("\"ts\":1")));
    }
}
