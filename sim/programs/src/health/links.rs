//! Compares the traffic between services at the end of a run with that of its control.

use super::availability::format_seconds;
use crate::config::kind_of;
use crate::host::Run;
use crate::requests::{Peers, Route, Source, Table};
use squall::engine::sim::StuckLink;
use squall::prelude::*;
use squall::sorted::VecMap;

/// What one service does with another. Replicas count as one service.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Link {
    client: String,
    server: String,
    /// [`Route::Connect`] stands for the connections.
    route: Route,
}

#[derive(Clone, Default)]
struct Activity {
    /// The start and the end of each connection. For a request, both are the time it was sent.
    periods: Vec<(Time, Time)>,
    /// When each decoded request was sent that never got a response.
    unanswered: Vec<Time>,
}

impl Activity {
    fn count(&self, start: Time, end: Time) -> usize {
        self.periods.iter().filter(|(from, until)| *from <= end && start < *until).count()
    }

    fn last(&self) -> Option<Time> {
        self.periods.iter().map(|(_, until)| *until).max()
    }

    /// Returns when a request was sent that has had no response from `time` on.
    fn hung_before(&self, time: Time) -> Option<Time> {
        self.unanswered.iter().copied().filter(|sent| *sent <= time).min()
    }
}

/// The traffic between the services of one run.
#[derive(Clone, Default)]
pub(crate) struct Links {
    links: VecMap<Link, Activity>,
    /// The length of the final window, which has no faults. It is zero if the run has none.
    pub(crate) window: Span,
    end: Time,
}

impl Links {
    pub(super) fn new(run: &Run, table: &Table, window: Span, end: Time) -> Links {
        let (roster, mut links) = (&run.roster, VecMap::<Link, Activity>::new());
        let link_of = |peers: &Peers, route: &Route| {
            if peers.source != Source::Program
                || roster.is_client_program(peers.client)
                || run.health().exits.completed.contains(&peers.client)
            {
                return None;
            }
            let [client, server] =
                [peers.client, peers.server.ok()?].map(|it| kind_of(it, roster).to_string());
            (client != server).then(|| Link { client, server, route: route.clone() })
        };
        for (peers, opened, ended) in &table.connections {
            if let Some(link) = link_of(peers, &Route::Connect) {
                links.entry(link).or_default().periods.push((*opened, ended.unwrap_or(end)));
            }
        }
        for ((peers, route), row) in &table.rows {
            let Some(link) = link_of(peers, route) else { continue };
            let activity = links.entry(link).or_default();
            // The samples of `Connect` are failed attempts, which show only that there is a link.
            if *route == Route::Connect {
                continue;
            }
            for it in &row.samples {
                activity.periods.push((it.sent, it.sent));
                let expects_response = *route != Route::Undecoded && !it.is_long_poll;
                if expects_response && it.ended.is_none() && !it.is_served {
                    activity.unanswered.push(it.sent);
                }
            }
        }
        Links { links, window, end }
    }

    fn before_end(&self, span: Span) -> Time {
        Time::ZERO + self.end.since(Time::ZERO).saturating_sub(span)
    }

    /// Returns true if a link that this run has had is silent or hung in the final window. A link
    /// that was used only before time 0 counts if `includes_boot` is true.
    pub(crate) fn is_suspicious(&self, includes_boot: bool) -> bool {
        let start = self.before_end(self.window);
        let is_silent = |it: &Activity| {
            it.count(start, self.end) == 0 && (includes_boot || it.last() != Some(Time::ZERO))
        };
        self.window > Span::ZERO
            && self.links.values().any(|it| is_silent(it) || it.hung_before(start).is_some())
    }

    /// Returns one difference from `control` for each pair of services that has any.
    pub(crate) fn find_stuck(&self, control: &Links, seed: u64) -> Vec<StuckLink> {
        let (mut stuck, none) = (Vec::<StuckLink>::new(), Activity::default());
        let window = self.window.min(control.window);
        if window == Span::ZERO {
            return stuck;
        }
        let [start, middle] = [window, window / 2].map(|span| control.before_end(span));
        let own_start = self.before_end(self.window);
        let mut add = |Link { client, server, .. }: &Link, sentence| {
            if stuck.iter().all(|it| (&it.client, &it.server) != (client, server)) {
                let (client, server) = (client.clone(), server.clone());
                stuck.push(StuckLink { client, server, runs: 1, seed, sentence });
            }
        };
        for (link @ Link { client, server, route }, own) in &self.links {
            if let Some(sent) = own.hung_before(own_start).map(format_seconds)
                && control.links.get(link).is_none_or(|it| it.hung_before(start).is_none())
            {
                let request = route.name();
                let problem = format!("has waited for `{server}` to answer `{request}`");
                add(link, format!("`{client}` {problem} since {sent}; without faults it does not"));
            }
        }
        for (link, usual) in &control.links {
            let own = self.links.get(link).unwrap_or(&none);
            if usual.count(start, middle) > 0
                && usual.count(middle, control.end) > 0
                && own.count(own_start, self.end) == 0
            {
                let interval = window / usual.count(start, control.end) as u64;
                add(link, describe_silence(link, own.last(), interval));
            }
        }
        stuck
    }
}

fn describe_silence(link: &Link, last: Option<Time>, interval: Span) -> String {
    let Link { client, server, route } = link;
    let since = last.map(|it| format!(" since {}", format_seconds(it))).unwrap_or_default();
    let what = match route {
        Route::Connect => {
            return format!(
                "`{client}` has had no connection to `{server}`{since}; without faults it has one"
            );
        }
        Route::Named(name) => &format!("`{name}`"),
        Route::Undecoded => "data",
    };
    let interval = Span::millis(interval.as_nanos().div_ceil(1_000_000));
    format!(
        "`{client}` has not sent {what} to `{server}`{since}; without faults it does every {interval}"
    )
}
