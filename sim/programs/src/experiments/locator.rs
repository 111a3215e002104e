//! Gives the steps of an experiment their source lines and the order of their effects.

use squall::prelude::NodeId;
use squall::sorted::VecMap;
use squall_experiments::{FileUse, Step};
use squall_tracer::ipc::{CallSite, CallTarget, Caller, FileAccess};

/// The endings of the files that SQLite keeps beside a database.
const SQLITE_SUFFIXES: [&str; 3] = ["-wal", "-shm", "-journal"];
/// File operations are no longer recorded once there are this many steps.
const STEPS_MAX: usize = 20_000;

#[derive(Default)]
pub(super) struct Locator {
    /// The callers of the first send on each local port that no step has taken.
    sends: VecMap<(NodeId, u16), Vec<Caller>>,
    /// The client for which each thread or goroutine has last worked.
    clients: VecMap<(NodeId, (i32, u64)), u32>,
    /// The callers of each node's previous step.
    earlier: VecMap<NodeId, Vec<Caller>>,
    effects: u32,
}

impl Locator {
    fn next_order(&mut self) -> u32 {
        self.effects += 1;
        self.effects
    }

    /// Sets the lines of a step, unless several of `callers` may have caused it and differ in them.
    fn assign(&mut self, node: NodeId, mut callers: Vec<Caller>, step: &mut Step) {
        let earlier = self.earlier.insert(node, callers.clone()).unwrap_or_default();
        let client_of = |caller: &Caller| self.clients.get(&(node, caller.task)).copied();
        if callers.len() > 1 && step.client.is_some() {
            callers.retain(|caller| client_of(caller).is_none_or(|own| Some(own) == step.client));
        }
        if callers.len() > 1 && callers.iter().any(|caller| !earlier.contains(caller)) {
            callers.retain(|caller| !earlier.contains(caller));
        }
        if let [only] = &callers[..] {
            step.client = step.client.or(client_of(only));
            if let Some(client) = step.client {
                self.clients.insert((node, only.task), client);
            }
        }
        if callers.windows(2).all(|pair| pair[0].lines == pair[1].lines) {
            step.lines = callers.pop().map(|caller| caller.lines).unwrap_or_default();
        }
    }

    /// Remembers a node's sends, and adds a copy of `blank` for each of its file operations.
    pub(super) fn add_sites(
        &mut self,
        node: NodeId,
        sites: Vec<CallSite>,
        blank: &Step,
        steps: &mut Vec<Step>,
    ) {
        for CallSite { target, callers } in sites {
            match target {
                CallTarget::Socket(port) => _ = self.sends.entry((node, port)).or_insert(callers),
                CallTarget::File { path, access } if steps.len() < STEPS_MAX => {
                    let name = path.rsplit('/').next().unwrap_or_default();
                    let database = SQLITE_SUFFIXES.iter().find_map(|end| name.strip_suffix(end));
                    let file = FileUse {
                        name: database.unwrap_or(name).replace(char::is_control, " "),
                        writes: access == FileAccess::Write,
                        is_lock: access == FileAccess::ReadLock,
                    };
                    let action = if file.writes { "write to" } else { "read of" };
                    let (text, order) =
                        (format!("{action} {}", file.name), Some(self.next_order()));
                    let mut step = Step { text, order, file: Some(file), ..blank.clone() };
                    self.assign(node, callers, &mut step);
                    steps.push(step);
                }
                CallTarget::File { .. } => {}
            }
        }
    }

    /// Handles data that a node has sent from `port`. `call` is the step that this has added.
    pub(super) fn on_send(&mut self, node: NodeId, port: u16, call: Option<&mut Step>) {
        if let Some((callers, step)) = self.sends.remove(&(node, port)).zip(call) {
            self.assign(node, callers, step);
        }
    }

    /// Orders the calls whose responses have just ended.
    pub(super) fn order_responses(&mut self, steps: &mut [Step]) {
        for step in steps.iter_mut().filter(|step| step.order.is_none()) {
            if step.response.as_ref().is_some_and(|response| response.is_complete) {
                step.order = Some(self.next_order());
            }
        }
    }
}
