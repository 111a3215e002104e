//! Maelstrom's protocol on standard input and output, for its workload `lin-kv`.
//!
//! The process of node `i` also hosts client `i`, which makes the requests of Maelstrom's clients.

use crate::server::{Event, Network, Server, Storage};
use crate::{Deployable, Error, client::new_process, decode, encode, invalid, peers::Peers};
use serde_json::{Value, from_value, json};
use squall_check::{Kv, KvAnswer};
use squall_engine::embedding::{EmbeddedClient, reply_status};
use squall_engine::protocol::{Links, ReplyStatus, Request, RequestOf};
use squall_engine::{ids::NodeId, scenario::tables::Nodes};
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::{any::TypeId, io, time::Duration};

const REQUESTS_MAX: u32 = 16;

struct Call<P: Deployable> {
    envelope: Value,
    request: Request<P::Model>,
    requests_left: u32,
}

struct Maelstrom<'a, P: Deployable> {
    config: &'a P::Config,
    stop: &'a AtomicBool,
    names: Vec<Value>,
    client: NodeId,
    chooser: EmbeddedClient,
    /// The latest call of each of Maelstrom's clients.
    calls: BTreeMap<String, Call<P>>,
    input: Receiver<Value>,
    events: VecDeque<Event>,
    output: Vec<Value>,
}

pub(crate) fn serve<P: Deployable>(
    config: &P::Config,
    storage: Option<Storage<'_>>,
) -> Result<(), Error> {
    let stop = &AtomicBool::new(false);
    let is_kv = TypeId::of::<P::Model>() == TypeId::of::<Kv>();
    if !is_kv || P::LINKS == Links::Stream || !P::KINDS.is_empty() {
        return Err(invalid("maelstrom", "needs the model `Kv`, datagrams and one kind of node"));
    }
    let (sender, input) = sync_channel(1024);
    std::thread::spawn(move || {
        let mut lines = io::stdin().lines().map_while(Result::ok);
        lines.try_for_each(|line| sender.send(serde_json::from_str(&line).unwrap_or_default()))
    });
    let init: Value = input.recv().unwrap_or_default();
    let names = init["body"]["node_ids"].as_array().cloned().unwrap_or_default();
    let index = names.iter().position(|name| *name == init["body"]["node_id"]);
    let index = index.ok_or_else(|| invalid("maelstrom", "expected an `init` message"))? as u32;
    let peers = Peers::new::<P>(Nodes::Count(names.len() as u32), config)?;
    let chooser = EmbeddedClient::new(&peers.roster, crate::random());
    let (client, calls, events) = (NodeId::client(index), BTreeMap::new(), VecDeque::new());
    let output = vec![response(&init, json!({"type": "init_ok"}))];
    let mut network =
        Maelstrom::<P> { config, stop, names, client, chooser, calls, input, events, output };
    let id = NodeId::node(index);
    let server = Server::<P>::boot((&peers, id), config, storage, false, &mut network)?;
    eprintln!("{id} {}", server.describe_storage());
    server.run(stop)
}

fn response(request: &Value, mut body: Value) -> Value {
    body["in_reply_to"] = request["body"]["msg_id"].clone();
    json!({"src": request["dest"], "dest": request["src"], "body": body})
}

fn error(code: u32, text: &str) -> Value {
    json!({"type": "error", "code": code, "text": text})
}

impl<P: Deployable> Maelstrom<'_, P> {
    fn receive(&mut self, envelope: Value) {
        let body = &envelope["body"];
        if let Ok((from, to, payload)) = from_value(body["squall"].clone()) {
            return self.route(from, to, payload);
        }
        let Some(kind) = body["type"].as_str() else { return };
        let mut fields = body.clone();
        (fields["expected"], fields["new"]) = (body["from"].clone(), body["to"].clone());
        let Ok(operation) = from_value(json!({kind: fields})) else {
            return self.output.push(response(&envelope, error(10, "not-supported")));
        };
        let caller = envelope["src"].to_string();
        let request = match self.calls.get(&caller) {
            Some(last) => RequestOf::new(last.request.process, last.request.number + 1, operation),
            None => RequestOf::new(new_process(self.client), 1, operation),
        };
        let call = Call { envelope, request: request.clone(), requests_left: REQUESTS_MAX };
        self.calls.insert(caller, call);
        self.ask(request, None);
    }

    fn ask(&mut self, request: Request<P::Model>, redirect: Option<NodeId>) {
        self.chooser.last = redirect.or(Some(NodeId::from_index(self.client.index())));
        let (to, message) = self.chooser.ask::<P>(self.config, request, crate::wall_clock());
        self.route(self.client, redirect.unwrap_or(to), encode(&message));
    }

    fn route(&mut self, from: NodeId, to: NodeId, payload: Vec<u8>) {
        if to == self.client {
            self.answer(&payload);
        } else if to.index() == self.client.index() {
            self.events.push_back(Event::Message(from, payload));
        } else if let Some(dest) = self.names.get(to.index()) {
            let body = json!({"type": "squall", "squall": (from, to, payload)});
            let src = &self.names[self.client.index()];
            self.output.push(json!({"src": src, "dest": dest, "body": body}));
        }
    }

    fn answer(&mut self, payload: &[u8]) {
        let Some(reply) = decode(payload).and_then(P::answer) else { return };
        let call = self.calls.values_mut().find(|it| it.request.process == reply.process);
        let Some(call) =
            call.filter(|it| it.request.number == reply.number && it.requests_left > 0)
        else {
            return;
        };
        let body = match reply_status(reply) {
            ReplyStatus::Redirect(to @ Some(_)) if call.requests_left > 1 => {
                call.requests_left -= 1;
                let request = call.request.clone();
                return self.ask(request, to);
            }
            ReplyStatus::Ok(answer) => {
                match from_value(json!(answer)).expect("the model is `Kv`") {
                    KvAnswer::Value(Some(value)) => json!({"type": "read_ok", "value": value}),
                    KvAnswer::Value(None) => error(20, "key-does-not-exist"),
                    KvAnswer::Written => json!({"type": "write_ok"}),
                    KvAnswer::Swapped(true) => json!({"type": "cas_ok"}),
                    KvAnswer::Swapped(false) => error(22, "precondition-failed"),
                }
            }
            ReplyStatus::Failed => error(11, "temporarily-unavailable"),
            _ => error(13, "the outcome is unknown"),
        };
        call.requests_left = 0;
        self.output.push(response(&call.envelope, body));
    }
}

impl<P: Deployable> Network for Maelstrom<'_, P> {
    fn wait(&mut self, timeout: Duration) -> io::Result<()> {
        let timeout = if self.events.is_empty() { timeout } else { Duration::ZERO };
        match self.input.recv_timeout(timeout) {
            Ok(envelope) => self.receive(envelope),
            Err(RecvTimeoutError::Disconnected) => self.stop.store(true, Ordering::Relaxed),
            Err(RecvTimeoutError::Timeout) => {}
        }
        Ok(())
    }

    fn next_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    fn send(&mut self, to: NodeId, payload: &[u8]) {
        self.route(NodeId::from_index(self.client.index()), to, payload.to_vec());
    }

    fn flush(&mut self) {
        self.output.drain(..).for_each(|envelope| println!("{envelope}"));
    }
}
