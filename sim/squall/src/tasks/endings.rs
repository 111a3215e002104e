//! Notices the ends of tasks that nothing else would reveal: the return of the main task, and an
//! `Err` that no task receives.

use super::channel::{self, Closed, OneshotReceiver};
use super::waits::{Awaited, Site, format_site};
use super::{Elapsed, SpawnedTask, runtime};
use squall_engine::disk::DiskError;
use std::any::{Any, type_name};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::error::Error;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::mem::discriminant;
use std::panic::Location;
use std::rc::Rc;

/// The maximum number of errors that are kept while a task may still receive them.
const UNJOINED_MAX: usize = 64;

/// The error that a spawned task returned. The task's channel holds a reference until its receiver
/// is dropped.
#[derive(Debug)]
pub(super) struct TaskError {
    spawned_at: Site,
    description: String,
    pub(super) is_joined: Cell<bool>,
}

impl TaskError {
    fn describe(&self) -> String {
        let site = format_site(self.spawned_at);
        format!("the task spawned at {site} returned {}", self.description)
    }
}

/// The notable ends of a node's tasks.
#[derive(Default)]
pub(super) struct Endings {
    /// The site of the main task, once it has returned.
    pub(super) main: Option<Site>,
    /// Errors whose receiver existed after the last handler.
    unjoined: Vec<Rc<TaskError>>,
    /// For each site, the first error whose receiver was dropped, and the number of such errors.
    detached: BTreeMap<Site, (Rc<TaskError>, u64)>,
}

impl Endings {
    pub(super) fn add_error(&mut self, error: Rc<TaskError>) {
        if self.unjoined.len() < UNJOINED_MAX || !error_has_receiver(&error) {
            self.unjoined.push(error);
        }
    }

    /// Calls `note` for each error that no task can receive any more.
    pub(super) fn note_detached_errors(&mut self, mut note: impl FnMut(&str)) {
        self.unjoined.retain(|error| {
            if error.is_joined.get() {
                return false;
            }
            if error_has_receiver(error) {
                return true;
            }
            note(&format!("{}, which no task receives", error.describe()));
            self.detached.entry(error.spawned_at).or_insert_with(|| (error.clone(), 0)).1 += 1;
            false
        });
    }

    /// Describes the errors that no task has received, with one line for each site.
    pub(super) fn describe_errors(&self) -> Vec<String> {
        let mut by_site = self.detached.clone();
        for error in self.unjoined.iter().filter(|error| !error.is_joined.get()) {
            by_site.entry(error.spawned_at).or_insert_with(|| (error.clone(), 0)).1 += 1;
        }
        let describe = |(error, count): (Rc<TaskError>, u64)| match count {
            1 => error.describe(),
            _ => format!("{} (the first of {count} errors)", error.describe()),
        };
        by_site.into_values().map(describe).collect()
    }

    pub(super) fn describe_main(&self) -> Option<String> {
        self.main.map(|site| format!("the main task ({}) returned", format_site(site)))
    }

    /// Describes the first error and the return of the main task, as far as they have occurred.
    pub(super) fn summarise(&self) -> Vec<String> {
        self.describe_errors().into_iter().take(1).chain(self.describe_main()).collect()
    }
}

fn error_has_receiver(error: &Rc<TaskError>) -> bool {
    Rc::strong_count(error) > 1
}

/// Wraps a future as a task whose output goes to the returned receiver.
#[track_caller]
pub(super) fn joinable<T: 'static>(
    task: impl Future<Output = T> + 'static,
) -> (SpawnedTask, OneshotReceiver<T>) {
    let site = Location::caller();
    let (sender, receiver) = channel::oneshot_for(Awaited::Task(site));
    let future = Box::pin(async move {
        let output = task.await;
        if !is_err(&output) {
            return sender.send(output);
        }
        let description = describe_error(&output, type_name::<T>());
        let error =
            Rc::new(TaskError { spawned_at: site, description, is_joined: Cell::default() });
        sender.send_error(output, error.clone());
        runtime::current_node().add_task_error(error);
    });
    (SpawnedTask { future, site, is_main: false }, receiver)
}

/// Returns true if `output` is the `Err` of any `Result`.
///
/// `spawn` accepts every type, and stable Rust cannot specialise on `Result`. The type's name and
/// the variant's discriminant are available without a trait bound.
fn is_err<T>(output: &T) -> bool {
    fn hash(value: impl Hash) -> u64 {
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        hasher.finish()
    }
    type_name::<T>().starts_with(type_name::<Result<(), ()>>().trim_end_matches("(), ()>"))
        && hash(discriminant(output)) == hash(discriminant(&Err::<(), ()>(())))
}

/// Describes an `Err`. Without a trait bound, only errors of well-known types can be formatted.
fn describe_error(output: &dyn Any, type_name: &str) -> String {
    macro_rules! format_known {
        ($($error:ty),+) => {$(
            if let Some(Err(error)) = output.downcast_ref::<Result<(), $error>>() {
                return format!("the error \"{error}\"");
            }
        )+};
    }
    format_known!(&str, String, Box<dyn Error>, Box<dyn Error + Send + Sync>);
    format_known!(std::io::Error, Closed, Elapsed);
    if let Some(Err(error)) = output.downcast_ref::<Result<(), DiskError>>() {
        return format!("the error \"{}\"", error.describe());
    }
    format!("the `Err` of a `{}`", type_name.trim_start_matches("core::result::"))
}
