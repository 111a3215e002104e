//! When operations are called: one after another, at a rate, in phases, or as a list says.
//!
//! The invariant: an arrival lies within the phase whose rate it was drawn from, and before the
//! end of the run.

use super::Clients;
use super::listed::Start;
use crate::ids::Time;
use crate::scenario::tables::{Arrivals, Phase};
use crate::sim::What;
use crate::sim::core::Core;
use crate::units::{Rate, Span};

/// When the next operation of a client's list is called.
pub(super) enum NextListed {
    /// The client has no list.
    None,
    /// At an instant, whatever the ones before it do.
    At(Time),
    /// When the one before it has ended, but not before this instant.
    Following(Time),
    /// Never: that was the last one.
    End,
}

impl NextListed {
    /// Before which instant it does not begin.
    pub(super) fn earliest(&self) -> Time {
        match self {
            NextListed::At(at) | NextListed::Following(at) => *at,
            NextListed::None | NextListed::End => Time::ZERO,
        }
    }
}

impl Clients {
    /// When the next listed operation of a client is called.
    pub(super) fn next_listed(&self, client: u32) -> NextListed {
        let Some(list) = &self.clients[client as usize].listed else { return NextListed::None };
        match list.front() {
            Some(Start::At(at)) => NextListed::At(*at),
            Some(Start::Following(at)) => NextListed::Following(*at),
            None => NextListed::End,
        }
    }
}

/// When a phase begins and when it ends.
fn bounds(phase: &Phase) -> [Time; 2] {
    let begin = Time::ZERO + phase.at;
    [begin, begin + phase.lasts]
}

impl Core {
    /// When operations are called at this instant.
    pub(super) fn arrivals(&self) -> Arrivals {
        let workload = &self.plan.workload;
        let phase = workload.phases.iter().rev().find(|phase| {
            let [begin, end] = bounds(phase);
            (begin..end).contains(&self.now)
        });
        phase.and_then(|phase| phase.arrivals).unwrap_or(workload.arrivals)
    }

    /// The next instant at which a phase begins or ends.
    fn next_bound(&self) -> Option<Time> {
        let bounds = self.plan.workload.phases.iter().flat_map(bounds);
        bounds.filter(|bound| *bound > self.now).min()
    }

    /// Schedules what the clients begin with.
    pub(in crate::sim) fn schedule_clients(&mut self) {
        for client in 0..self.clients.count() as u32 {
            match self.clients.next_listed(client) {
                NextListed::None => self.begin_phase(client),
                NextListed::At(at) => self.arrive_at(client, at),
                NextListed::Following(at) => self.begin_at(client, 0, at),
                NextListed::End => {}
            }
        }
    }

    /// Schedules an arrival.
    pub(super) fn arrive_at(&mut self, client: u32, at: Time) {
        self.schedule(at, What::Arrival { client });
    }

    /// A phase begins or ends, or the run begins. Gaps have no memory: the wait for the next
    /// arrival begins anew at the new rate; even arrivals begin at once, one client after another.
    pub(in crate::sim) fn begin_phase(&mut self, client: u32) {
        self.clients.clients[client as usize].deferred = false;
        match self.arrivals() {
            Arrivals::Closed => {
                let lane = self.clients.lane(client, 0);
                if lane.ongoing.is_none() && lane.begins == 0 {
                    self.begin_at(client, 0, self.now);
                }
            }
            Arrivals::Even(rate) => self.arrive_after(client, rate.gap() * u64::from(client)),
            Arrivals::Poisson(rate) => {
                let gap = self.poisson_gap(client, rate);
                self.arrive_after(client, gap);
            }
        }
        if let Some(bound) = self.next_bound() {
            self.schedule(bound, What::Phase { client });
        }
    }

    fn poisson_gap(&mut self, client: u32, rate: Rate) -> Span {
        let mean = rate.gap() * self.clients.count() as u64;
        self.clients.clients[client as usize].stream.exponential(mean)
    }

    /// Schedules an arrival after a gap, unless its phase ends before.
    fn arrive_after(&mut self, client: u32, gap: Span) {
        let at = self.now + gap;
        let end = Time::ZERO + self.plan.scenario.duration;
        let bound = self.next_bound().map_or(end, |bound| bound.min(end));
        if at < bound {
            self.arrive_at(client, at);
        }
    }

    /// An operation of an open-loop client, or one that is listed for this instant, arrives.
    /// Returns the lane on which it is called; `None` if it is kept for the calm or deferred.
    pub(in crate::sim) fn arrival(&mut self, client: u32) -> Option<u32> {
        if self.keeps_operation(client) {
            self.arrive_at(client, self.storm_end());
            return None;
        }
        let state = &mut self.clients.clients[client as usize];
        if self.plan.workload.one_at_a_time && state.lanes.iter().any(|lane| lane.ongoing.is_some())
        {
            state.deferred = true;
            return None;
        }
        let lanes = &state.lanes;
        let free = lanes.iter().position(|lane| lane.ongoing.is_none() && lane.begins == 0);
        Some(free.unwrap_or(lanes.len()) as u32)
    }

    /// The operation with this place in the history arrived: schedules the next one of its client.
    pub(in crate::sim) fn arrived(&mut self, client: u32, place: usize) {
        self.clients.calls[place].arrived = true;
        if self.clients.clients[client as usize].listed.is_some() {
            return;
        }
        match self.arrivals() {
            Arrivals::Closed => {}
            Arrivals::Even(rate) => {
                self.arrive_after(client, rate.gap() * self.clients.count() as u64);
            }
            Arrivals::Poisson(rate) => {
                let gap = self.poisson_gap(client, rate);
                self.arrive_after(client, gap);
            }
        }
    }
}
