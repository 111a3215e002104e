//! Alerting properties: the pager is notified on time, without duplicates, and only of real
//! outages.

use super::config::{Config, Rule};
use super::{Alerting, Pager, Participant};
use squall::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

type Verdict = Result<(), Breach>;
type Cluster<'a> = &'a dyn World<Alerting>;

pub(super) fn properties() -> Properties<Alerting> {
    let [mut in_time, mut restarted, mut for_reason, mut measured] =
        [(); 4].map(|()| Troubles::default());
    let mut pages = Pages::default();
    Properties::none()
        .always(
            "paged-in-time",
            "The pager is notified within `page_within` when a target starts failing, and again when it recovers.",
            move |world, moment| {
                in_time.look(world, moment);
                in_time.told_in_time(world)
            },
        )
        .always(
            "for-survives-restarts",
            "If `for` is at least `for_grace_period`, a restart delays a page by at most that period.",
            move |world, moment| {
                restarted.look(world, moment);
                restarted.told_after_restarts(world)
            },
        )
        .always(
            "paged-for-a-reason",
            "The pager is notified only of targets that were failing for at least `for`, minus the gap between two scrapes.",
            move |world, moment| {
                for_reason.look(world, moment);
                for_reason.told_for_a_reason(world, moment)
            },
        )
        .always(
            "paged-once",
            "An unchanged notification is not repeated before `repeat_interval` has elapsed.",
            move |world, moment| pages.watch(world, moment),
        )
        .measured(move |world, moment, gauge| {
            measured.look(world, moment);
            for trouble in measured.newly_told(world, moment).filter_map(|(_, it)| it) {
                gauge.sample("paged-after", trouble.lasted(world.time()).as_nanos());
            }
        })
}

/// Tracks the outages of each target in true simulated time.
#[derive(Default)]
struct Troubles {
    /// The most recent outage of each target.
    last: BTreeMap<NodeId, Trouble>,
    /// The time and event at which each currently healthy target became healthy.
    well: BTreeMap<NodeId, (Time, EventId)>,
    /// The number of pages seen so far. `paged_targets` holds the firing targets of the last page.
    pages: u64,
    known: BTreeSet<NodeId>,
}

#[derive(Clone, Copy, Debug)]
struct Trouble {
    since: Time,
    event: EventId,
    until: Option<Time>,
    /// Number of crashes of non-target nodes since the outage began.
    restarts: u64,
}

impl Trouble {
    fn lasted(&self, now: Time) -> Span {
        self.until.unwrap_or(now).since(self.since)
    }
}

fn pager(world: Cluster<'_>) -> Option<&Pager> {
    at_rest(world).find_map(|(_, node)| match node {
        Participant::Pager(pager) => Some(&**pager),
        _ => None,
    })
}

impl Troubles {
    /// Opens or closes an outage when a target changes state or crashes, and counts crashes of
    /// other nodes.
    fn look(&mut self, world: Cluster<'_>, moment: Moment) {
        let with_errors = world.config().rule == Rule::Errors;
        let (id, in_trouble) = match moment {
            Moment::Rest(id) => match world.node(id) {
                Some(Participant::Target(target)) => (id, with_errors && target.is_broken()),
                _ => return,
            },
            Moment::Down(id) if self.well.contains_key(&id) || self.last.contains_key(&id) => {
                (id, !with_errors)
            }
            Moment::Down(_) => {
                return self.last.values_mut().for_each(|trouble| trouble.restarts += 1);
            }
            Moment::Mark(..) => return,
        };
        let now = world.time();
        let current = self.last.get_mut(&id).filter(|trouble| trouble.until.is_none());
        match current {
            None if in_trouble => {
                self.well.remove(&id);
                let trouble =
                    Trouble { since: now, event: world.event(), until: None, restarts: 0 };
                self.last.insert(id, trouble);
            }
            Some(trouble) if !in_trouble => {
                trouble.until = Some(now);
                self.well.insert(id, (now, world.event()));
            }
            None if !in_trouble => {
                self.well.entry(id).or_insert((now, world.event()));
            }
            _ => {}
        }
    }

    fn told_in_time(&self, world: Cluster<'_>) -> Verdict {
        let within = world.config().page_within();
        self.told_within(world, |_| within)?;
        let Some(pager) = pager(world) else { return Ok(()) };
        let well = |id: &NodeId| self.well.get(id).map(|(since, event)| (*id, *since, *event));
        let mut well = pager.last().firing.iter().filter_map(well);
        let Some((id, _, event)) = well.find(|(_, since, _)| world.time().since(*since) > within)
        else {
            return Ok(());
        };
        let name = world.name(id);
        let sentence =
            format!("{name} has been healthy for {within}, but the pager still shows it as failing.");
        Err(Breach::new("not-told-of-the-end", sentence).witnessed([event]))
    }

    fn told_after_restarts(&self, world: Cluster<'_>) -> Verdict {
        let (within, grace) = (world.config().page_within(), world.config().for_grace_period);
        if world.config().r#for < grace {
            return Ok(());
        }
        self.told_within(world, |trouble| within + grace * trouble.restarts)
    }

    /// Checks that the pager was notified of every ongoing outage that has lasted longer than
    /// `within`.
    fn told_within(&self, world: Cluster<'_>, within: impl Fn(&Trouble) -> Span) -> Verdict {
        let Some(pager) = pager(world) else { return Ok(()) };
        let unknown = |(id, trouble): &(&NodeId, &Trouble)| {
            let lasts = trouble.until.is_none() && trouble.lasted(world.time()) > within(trouble);
            lasts && !pager.last().firing.contains(id)
        };
        let Some((id, trouble)) = self.last.iter().find(unknown) else { return Ok(()) };
        let (name, within) = (world.name(*id), within(trouble));
        let sentence =
            format!("{name} has been failing for {within}, but the pager was not notified.");
        Err(Breach::new("not-told", sentence).witnessed([trouble.event]))
    }

    /// Returns the targets that the latest page newly reported, each with its most recent outage.
    fn newly_told(
        &mut self,
        world: Cluster<'_>,
        moment: Moment,
    ) -> impl Iterator<Item = (NodeId, Option<Trouble>)> {
        let mut told = Vec::new();
        if let Some((_, Participant::Pager(pager))) = moment.rested(world)
            && pager.pages() > self.pages
        {
            let known = std::mem::replace(&mut self.known, pager.last().firing.clone());
            self.pages = pager.pages();
            told.extend(self.known.difference(&known).copied());
        }
        told.into_iter().map(|id| (id, self.last.get(&id).copied()))
    }

    fn told_for_a_reason(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        let (now, least) = (world.time(), least(world.config()));
        for (id, trouble) in self.newly_told(world, moment) {
            let lasted = trouble.map_or(Span::ZERO, |trouble| trouble.lasted(now));
            if lasted < least {
                let sentence = format!(
                    "the pager was notified of {}, which failed for only {} instead of {}.",
                    world.name(id),
                    rounded(lasted),
                    world.config().r#for,
                );
                let witness = trouble.map(|trouble| trouble.event);
                return Err(Breach::new("too-short", sentence).witnessed(witness));
            }
        }
        Ok(())
    }
}

/// Rounds a span down to whole seconds for use in messages.
fn rounded(span: Span) -> Span {
    Span::secs(span.as_nanos() / 1_000_000_000)
}

/// Returns the shortest outage that can make every scrape within `for` report a failure.
fn least(config: &Config) -> Span {
    config.r#for.saturating_sub(config.scrape_interval + config.scrape_timeout)
}

/// Detects duplicate pages by tracking the page count and the event of the last page.
#[derive(Default)]
struct Pages {
    count: u64,
    last: Option<EventId>,
}

impl Pages {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        let Some((_, Participant::Pager(pager))) = moment.rested(world) else { return Ok(()) };
        if std::mem::replace(&mut self.count, pager.pages()) == pager.pages() {
            return Ok(());
        }
        let before = self.last.replace(world.event());
        match pager.repeated() {
            Some(gap) if gap < world.config().repeat_interval => {
                let gap = rounded(gap);
                let sentence = format!("the pager received a duplicate notification after {gap}.");
                Err(Breach::new("repeated", sentence).witnessed(before))
            }
            Some(_) | None => Ok(()),
        }
    }
}
