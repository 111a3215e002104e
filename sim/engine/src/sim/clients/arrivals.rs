//! Schedules client operations: closed-loop, at a given rate, in phases, or at the times listed in
//! the plan.
//!
//! Invariant: an arrival falls within the phase whose rate generated it, and before the end of the
//! run.

use super::Clients;
use super::listed::StartCondition;
use crate::base::ids::Time;
use crate::base::units::{Rate, Span};
use crate::config::scenario::tables::{Arrivals, Phase};
use crate::sim::Scheduled;
use crate::sim::core::Core;

/// The start condition of a client's next listed operation.
pub(super) enum NextListedStart {
    /// The plan does not list operations for the client.
    None,
    /// Starts at the given time, regardless of earlier operations.
    At(Time),
    /// Starts when the previous operation has ended, but not before the given time.
    Following(Time),
    /// The client has no listed operations left.
    End,
}

impl NextListedStart {
    /// Returns the earliest time at which the operation can start.
    pub(super) fn earliest_start(&self) -> Time {
        match self {
            NextListedStart::At(at) | NextListedStart::Following(at) => *at,
            NextListedStart::None | NextListedStart::End => Time::ZERO,
        }
    }
}

impl Clients {
    pub(super) fn next_listed_start(&self, client: u32) -> NextListedStart {
        let Some(list) = &self.clients[client as usize].listed else {
            return NextListedStart::None;
        };
        match list.front() {
            Some(StartCondition::At(at)) => NextListedStart::At(*at),
            Some(StartCondition::Following(at)) => NextListedStart::Following(*at),
            None => NextListedStart::End,
        }
    }
}

/// Returns the start and end time of a phase.
fn phase_bounds(phase: &Phase) -> [Time; 2] {
    let begin = Time::ZERO + phase.at;
    [begin, begin + phase.lasts]
}

impl Core {
    /// Returns the arrival process that applies at the current time.
    pub(super) fn current_arrival_mode(&self) -> Arrivals {
        let workload = &self.plan.workload;
        let phase = workload.phases.iter().rev().find(|phase| {
            let [begin, end] = phase_bounds(phase);
            (begin..end).contains(&self.now)
        });
        phase.and_then(|phase| phase.arrivals).unwrap_or(workload.arrivals)
    }

    /// Returns the next time at which a phase begins or ends.
    fn next_phase_boundary(&self) -> Option<Time> {
        let bounds = self.plan.workload.phases.iter().flat_map(phase_bounds);
        bounds.filter(|bound| *bound > self.now).min()
    }

    /// Schedules the first operation of each client.
    pub(in crate::sim) fn schedule_clients(&mut self) {
        for client in 0..self.clients.count() as u32 {
            match self.clients.next_listed_start(client) {
                NextListedStart::None => self.begin_phase(client),
                NextListedStart::At(at) => self.schedule_arrival(client, at),
                NextListedStart::Following(at) => self.schedule_operation(client, 0, at),
                NextListedStart::End => {}
            }
        }
    }

    pub(super) fn schedule_arrival(&mut self, client: u32, at: Time) {
        self.schedule(at, Scheduled::Arrival { client });
    }

    /// Restarts a client's arrivals at a phase boundary or at the start of the run. Poisson
    /// arrivals are memoryless, so the gap is resampled at the new rate. Evenly spaced arrivals
    /// start immediately, staggered by client.
    pub(in crate::sim) fn begin_phase(&mut self, client: u32) {
        self.clients.clients[client as usize].deferred = false;
        match self.current_arrival_mode() {
            Arrivals::Closed => {
                let lane = self.clients.lane(client, 0);
                if lane.pending.is_none() && lane.start_entry == 0 {
                    self.schedule_operation(client, 0, self.now);
                }
            }
            Arrivals::Even(rate) => {
                self.schedule_arrival_after(client, rate.mean_interval() * u64::from(client))
            }
            Arrivals::Poisson(rate) => {
                let gap = self.sample_poisson_gap(client, rate);
                self.schedule_arrival_after(client, gap);
            }
        }
        if let Some(bound) = self.next_phase_boundary() {
            self.schedule(bound, Scheduled::Phase { client });
        }
    }

    fn sample_poisson_gap(&mut self, client: u32, rate: Rate) -> Span {
        let mean = rate.mean_interval() * self.clients.count() as u64;
        self.clients.clients[client as usize].stream.exponential(mean)
    }

    /// Schedules an arrival after `gap`, unless the phase or the run ends first.
    fn schedule_arrival_after(&mut self, client: u32, gap: Span) {
        let at = self.now + gap;
        let end = Time::ZERO + self.plan.scenario.duration;
        let bound = self.next_phase_boundary().map_or(end, |bound| bound.min(end));
        if at < bound {
            self.schedule_arrival(client, at);
        }
    }

    /// Returns the client concurrency slot (lane) in which to invoke an arriving operation, which
    /// is either open-loop or listed in the plan. Returns `None` if the operation is deferred, or
    /// reserved for the fault-free final phase.
    pub(in crate::sim) fn admit_arrival(&mut self, client: u32) -> Option<u32> {
        if self.must_wait_for_final_phase(client) {
            self.schedule_arrival(client, self.storm_end());
            return None;
        }
        let state = &mut self.clients.clients[client as usize];
        if self.plan.workload.one_at_a_time && state.lanes.iter().any(|lane| lane.pending.is_some())
        {
            state.deferred = true;
            return None;
        }
        Some(state.first_free_lane())
    }

    /// Marks the operation at `index` in the history as an open-loop arrival, and schedules the
    /// client's next arrival.
    pub(in crate::sim) fn record_arrival(&mut self, client: u32, index: usize) {
        self.clients.calls[index].is_open_loop = true;
        if self.clients.clients[client as usize].listed.is_some() {
            return;
        }
        match self.current_arrival_mode() {
            Arrivals::Closed => {}
            Arrivals::Even(rate) => {
                self.schedule_arrival_after(
                    client,
                    rate.mean_interval() * self.clients.count() as u64,
                );
            }
            Arrivals::Poisson(rate) => {
                let gap = self.sample_poisson_gap(client, rate);
                self.schedule_arrival_after(client, gap);
            }
        }
    }
}
