//! Copies the nodes' files and logs to the `keep` folder, however the run ends: when squall stops
//! giving orders, or sends SIGTERM, or dies.

use super::BASE;
use crate::transcript::LOGS;
use nix::sys::signal::{SigSet, Signal};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, Once, PoisonError};
use std::time::Duration;

/// How long a copy on SIGTERM waits for the current order, which may never end.
const ORDER_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Keeper {
    folder: PathBuf,
    state: Mutex<State>,
    changed: Condvar,
    saved: Once,
}

#[derive(Default)]
struct State {
    /// An order is in progress, so programs may be changing their files.
    busy: bool,
    terminating: bool,
}

impl Keeper {
    /// Must be called after the warden has entered its namespaces, as it starts a thread.
    pub(super) fn start(folder: &Path) -> io::Result<Arc<Keeper>> {
        let keeper = Arc::new(Keeper {
            folder: folder.to_path_buf(),
            state: Mutex::default(),
            changed: Condvar::new(),
            saved: Once::new(),
        });
        let signals = SigSet::from(Signal::SIGTERM);
        signals.thread_block()?;
        let shared = keeper.clone();
        std::thread::Builder::new().spawn(move || {
            if signals.wait().is_ok() {
                shared.terminate();
            }
        })?;
        rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::TERM))?;
        Ok(keeper)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Marks the start or the end of an order. After SIGTERM it does not return.
    pub(super) fn set_busy(&self, busy: bool) {
        let mut state = self.state();
        state.busy = busy && !state.terminating;
        self.changed.notify_all();
        drop(self.changed.wait_while(state, |state| state.terminating));
    }

    fn terminate(&self) {
        let mut state = self.state();
        state.terminating = true;
        drop(self.changed.wait_timeout_while(state, ORDER_TIMEOUT, |state| state.busy));
        self.save();
        // The kernel kills the programs with their tracer.
        std::process::exit(0);
    }

    /// Copies once. Logs come first: the next run learns from them which folders to remove.
    pub(super) fn save(&self) {
        self.saved.call_once(|| {
            let copied = copy_tree(&Path::new(BASE).join("printed"), &self.folder.join(LOGS))
                .and_then(|()| copy_tree(&Path::new(BASE).join("nodes"), &self.folder));
            if let Err(error) = copied {
                eprintln!("squall: cannot keep the nodes' files: {error}");
            }
        });
    }
}

/// Copies folders and regular files. A program that hangs may still be removing some.
fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (kind, to) = (entry.file_type()?, to.join(entry.file_name()));
        let copied = if kind.is_dir() {
            copy_tree(&entry.path(), &to)
        } else if kind.is_file() {
            fs::copy(entry.path(), to).map(drop)
        } else {
            Ok(())
        };
        match copied {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            other => other?,
        }
    }
    Ok(())
}
