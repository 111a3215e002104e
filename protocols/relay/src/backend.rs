//! A backend, which processes jobs one at a time.
//!
//! The result of a job goes back to the proxy that sent the job, with the same ticket.

use super::{Config, Heard, Say, Ticket};
use squall::prelude::*;

/// A message between a proxy and a backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Job {
    /// Asks the backend to process a request.
    Do {
        /// The proxy's identifier for the request.
        ticket: Ticket,
        /// The client's operation.
        say: Say,
    },
    /// Returns the result of a request to the proxy.
    Done {
        /// The proxy's identifier for the request.
        ticket: Ticket,
        /// The result to forward to the client.
        heard: Heard,
    },
}

/// A node that processes the jobs sent by proxies.
#[derive(Debug)]
pub struct Backend {
    service_time: Span,
    completed_jobs: u64,
}

impl Backend {
    pub(super) fn new(config: &Config, boot: &Boot) -> Backend {
        let slow = config.slow.filter(|slow| {
            let index = slow.backend.get() as usize - 1;
            boot.members("backend").get(index) == Some(&boot.id)
        });
        let factor = slow.map_or(1, |slow| u64::from(slow.factor.get()));
        Backend { service_time: config.work * factor, completed_jobs: 0 }
    }
}

impl Node for Backend {
    type Message = Job;
    type Timer = Never;

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, job: Job) {
        let Job::Do { ticket, say: operation } = job else { return };
        cx.work(self.service_time);
        self.completed_jobs += 1;
        cx.send(from, Job::Done { ticket, heard: Heard(operation.0) });
    }

    fn view(&self, view: &mut View) {
        view.field("done", self.completed_jobs);
    }
}
