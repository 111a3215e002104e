//! A blocking client that sends the operations of a protocol's model.

use crate::history::Recorder;
use crate::server::{Event, Network};
use crate::{Deployable, Error, decode, encode, peers::Peers, random, tcp::Tcp, wall_clock};
use squall_check::{Model, Process};
use squall_engine::embedding::{EmbeddedClient, reply_status};
use squall_engine::ids::NodeId;
use squall_engine::protocol::{ReplyStatus, RequestOf};
use std::path::Path;
use std::time::{Duration, Instant};

const BACKOFF: Duration = Duration::from_millis(10);

/// A client with one operation at a time. It connects to all nodes, since any of them may reply.
///
/// ```no_run
/// use squall::prelude::{Key, KvOp};
/// use squall_runtime::Client;
///
/// let mut client = Client::<squall_raft::Raft>::new("127.0.0.1:7001", Default::default())?;
/// client.record_history("history.jsonl")?;
/// let answer = client.call(KvOp::Read { key: Key(0) }, std::time::Duration::from_secs(5))?;
/// # Ok::<(), squall_runtime::Error>(())
/// ```
#[non_exhaustive]
pub struct Client<P: Deployable> {
    config: P::Config,
    network: Tcp,
    chooser: EmbeddedClient,
    process: Process,
    number: u64,
    recorder: Option<Recorder>,
}

/// Returns a process with a random lane, so that no stored session matches it.
pub(crate) fn new_process(client: NodeId) -> Process {
    Process { client: client.index() as u32 + 1, lane: (random() as u32).max(1) }
}

impl<P: Deployable> Client<P> {
    /// Creates a client. `peers` has the format of `--peers`.
    pub fn new(peers: &str, config: P::Config) -> Result<Self, Error> {
        let (peers, id) = (Peers::parse::<P>(peers, &config)?, NodeId::client(random() as u32));
        let network = Tcp::new(&peers, id, None)?;
        let chooser = EmbeddedClient::new(&peers.roster, random());
        Ok(Client { config, network, chooser, process: new_process(id), number: 0, recorder: None })
    }

    /// Appends all later calls to a history for `squall check`. Clients may share one file.
    ///
    /// If `squall check` has no model for an operation, or its invocation cannot be written, the
    /// call returns [`Error::Invalid`] without sending it.
    pub fn record_history(&mut self, path: impl AsRef<Path>) -> Result<(), Error> {
        self.recorder = Some(Recorder::open::<P::Model>(path.as_ref())?);
        Ok(())
    }

    /// Performs an operation. Follows redirects, but never repeats a request that got no reply.
    /// Only [`Error::Failed`] and [`Error::Unreachable`] mean that the operation has no effect.
    pub fn call(
        &mut self,
        operation: <P::Model as Model>::Operation,
        timeout: Duration,
    ) -> Result<<P::Model as Model>::Answer, Error> {
        let Some(mut recorder) = self.recorder.take() else {
            return self.perform(operation, timeout);
        };
        let process = self.process;
        let call = || self.perform(operation.clone(), timeout);
        let result = recorder.record::<P::Model>(process, &operation, call);
        self.recorder = Some(recorder);
        result
    }

    fn perform(
        &mut self,
        operation: <P::Model as Model>::Operation,
        timeout: Duration,
    ) -> Result<<P::Model as Model>::Answer, Error> {
        self.number += 1;
        let request = RequestOf::new(self.process, self.number, operation);
        let (started, mut error) = (Instant::now(), Error::Unreachable);
        let (mut asked, mut redirect, mut wake_at) = (None, None, Duration::ZERO);
        self.network.resume(timeout)?;
        while started.elapsed() < timeout {
            self.network.flush();
            self.network.wait(wake_at.saturating_sub(started.elapsed()))?;
            while let Some(event) = self.network.next_event() {
                let (from, reply) = match event {
                    Event::Closed(peer) if asked == Some(peer) => return Err(Error::Unknown),
                    Event::Closed(_) => continue,
                    Event::Message(from, payload) => (from, decode(&payload).and_then(P::answer)),
                };
                let reply =
                    reply.filter(|it| (it.process, it.number) == (self.process, self.number));
                match reply.map(reply_status) {
                    Some(ReplyStatus::Ok(answer)) => {
                        self.chooser.last = Some(from);
                        return Ok(answer);
                    }
                    Some(ReplyStatus::Redirect(to)) => {
                        let is_first = std::mem::replace(&mut redirect, to).is_none();
                        let delay = if is_first && to.is_some() { Duration::ZERO } else { BACKOFF };
                        (asked, self.chooser.last, wake_at) = (None, to, started.elapsed() + delay);
                    }
                    Some(ReplyStatus::Failed) => return Err(Error::Failed),
                    Some(_) => return Err(Error::Unknown),
                    None => {}
                }
            }
            if asked.is_none() && (wake_at..timeout).contains(&started.elapsed()) {
                let (to, message) =
                    self.chooser.ask::<P>(&self.config, request.clone(), wall_clock());
                let to = redirect.unwrap_or(to);
                self.chooser.last = None;
                if self.network.is_ready(to) {
                    self.network.send(to, &encode(&message));
                    (asked, wake_at, error) = (Some(to), timeout, Error::Unknown);
                } else {
                    (redirect, wake_at) = (None, started.elapsed() + BACKOFF);
                }
            }
        }
        Err(error)
    }
}
