//! The process whose code is running, which sockets, the disk and the functions of libc act on.

use crate::machine::Machine;
use crate::system::{AMBIENT, Ambient};
use squall::engine::misuse::blame_protocol;
use squall::prelude::{DiskError, Ticket};
use squall_tracer::embedded::Socket;
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Once;
use std::task::Waker;
use tokio::sync::oneshot;

thread_local! {
    static CURRENT: RefCell<Option<Rc<ProcessState>>> = const { RefCell::new(None) };
    static PROCESS_COUNT: Cell<u64> = const { Cell::new(0) };
}

/// The state of one boot of a node, which its tasks share with its handlers.
pub(crate) struct ProcessState {
    /// Distinguishes all boots of all nodes.
    pub(crate) id: u64,
    pub(crate) machine: Rc<RefCell<Machine>>,
    pub(crate) waiters: RefCell<BTreeMap<Socket, Waiters>>,
    pub(crate) syncs: RefCell<BTreeMap<Ticket, oneshot::Sender<Result<(), DiskError>>>>,
    /// The real files that the process has opened in the running handler.
    pub(crate) real_files: RefCell<Vec<String>>,
    /// The values of [`Node::state`](crate::Node::state).
    pub(crate) states: RefCell<Vec<Rc<dyn Any>>>,
    pub(crate) random: Cell<u64>,
    /// Set once the process must have no further effect. Its tasks may still be polled or dropped.
    is_stopped: Cell<bool>,
    stop: Cell<Option<Stop>>,
}

/// The tasks that wait for a socket.
#[derive(Default)]
pub(crate) struct Waiters {
    pub(crate) readers: Vec<Waker>,
    pub(crate) writers: Vec<Waker>,
}

/// Why a process stops in the middle of a handler.
pub(crate) enum Stop {
    /// A panic or a halt. tokio catches it in the task, so the handler must resume it.
    Unwind(Box<dyn Any + Send>),
    /// The process did something that cannot be simulated.
    Refused(&'static str),
    Crashed,
}

impl ProcessState {
    pub(crate) fn new(machine: Rc<RefCell<Machine>>, seed: u64) -> ProcessState {
        install_panic_hook();
        ProcessState {
            id: PROCESS_COUNT.replace(PROCESS_COUNT.get() + 1),
            machine,
            waiters: RefCell::default(),
            syncs: RefCell::default(),
            real_files: RefCell::default(),
            states: RefCell::default(),
            random: Cell::new(seed),
            is_stopped: Cell::new(false),
            stop: Cell::new(None),
        }
    }

    /// Stops the process. Returns false if it has already stopped, for an earlier reason.
    pub(crate) fn stop(&self, reason: Stop) -> bool {
        let is_first = !self.is_stopped.replace(true);
        if is_first {
            self.stop.set(Some(reason));
        }
        is_first
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.is_stopped.get()
    }

    pub(crate) fn take_stop(&self) -> Option<Stop> {
        self.stop.take()
    }

    /// Wakes the tasks whose sockets have become ready.
    pub(crate) fn wake_waiters(&self) {
        let events = self.machine.borrow_mut().stack.take_events();
        for event in events {
            let mut woken = Vec::new();
            if let Some(waiters) = self.waiters.borrow_mut().get_mut(&event.socket) {
                if event.is_readable {
                    woken = std::mem::take(&mut waiters.readers);
                }
                if event.is_writable {
                    woken.append(&mut waiters.writers);
                }
            }
            woken.into_iter().for_each(Waker::wake);
        }
    }

    /// Makes this the current process, with the given clocks, until the result is dropped.
    pub(crate) fn enter(self: &Rc<Self>, monotonic: u64, wall: u64) -> Entered {
        CURRENT.set(Some(self.clone()));
        AMBIENT.set(Some(Ambient { monotonic, wall, random: self.random.get() }));
        Entered(())
    }
}

pub(crate) struct Entered(());

impl Drop for Entered {
    fn drop(&mut self) {
        if let Some((process, ambient)) = CURRENT.take().zip(AMBIENT.take()) {
            process.random.set(ambient.random);
        }
    }
}

pub(crate) fn try_process() -> Option<Rc<ProcessState>> {
    CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
}

#[track_caller]
pub(crate) fn process() -> Rc<ProcessState> {
    try_process().unwrap_or_else(|| {
        blame_protocol(|| panic!("squall-tokio's sockets and disk work only in a node or a client"))
    })
}

/// Ends the run, because the current process does what `action` describes.
pub(crate) fn refuse(action: &'static str) {
    process().stop(Stop::Refused(action));
}

pub(crate) fn report_file(path: &str) {
    process().real_files.borrow_mut().push(path.to_string());
}

/// Stops a process at its first panic, and hides the later ones, such as that of an unwrapped
/// `JoinError`. The previous hook is squall's, which records the location of the violation.
fn install_panic_hook() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            let message = panic.payload_as_str().unwrap_or("no message").to_string();
            if try_process().is_none_or(|process| process.stop(Stop::Unwind(Box::new(message)))) {
                previous(panic);
            }
        }));
    });
}
