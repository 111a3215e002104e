//! Alerting properties: the pager is notified on time, without duplicates, and only of real
//! outages.

use super::config::{Config, Rule};
use super::evidence::Evidence;
use super::{Alerting, Pager, Participant};
use squall::prelude::*;
use squall::sorted::{VecMap, sort_small};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

type Verdict = Result<(), PropertyFailure>;
type Cluster<'a> = &'a dyn World<Alerting>;

pub(super) fn properties() -> Properties<Alerting> {
    let evidence = Rc::new(RefCell::new(Evidence::default()));
    let [mut in_time, mut restarted, mut for_reason, mut measured] =
        [(); 4].map(|()| OutageTracker { evidence: evidence.clone(), ..OutageTracker::default() });
    let mut pages = DuplicatePageMonitor::default();
    Properties::none()
        .observe(move |world, moment| evidence.borrow_mut().observe(world, moment))
        .always(
            "paged-in-time",
            "The pager is notified within `page_within` when a target starts failing, and again \
             when it recovers.",
            move |world, moment| {
                in_time.update(world, moment);
                in_time.check_paged_in_time(world, moment)
            },
        )
        .checks_deadline()
        .always(
            "for-survives-restarts",
            "If `for` is at least `for_grace_period`, a restart delays a page by at most that \
             period.",
            move |world, moment| {
                restarted.update(world, moment);
                restarted.check_paged_after_restarts(world, moment)
            },
        )
        .checks_deadline()
        .always(
            "paged-for-a-reason",
            "The pager is notified only of targets that were failing for at least `for`, minus \
             the gap between two scrapes.",
            move |world, moment| {
                for_reason.update(world, moment);
                for_reason.check_paged_for_real_outage(world, moment)
            },
        )
        .always(
            "paged-once",
            "An unchanged notification is not repeated before `repeat_interval` has elapsed.",
            move |world, moment| pages.check(world, moment),
        )
        .measure(move |world, moment, gauge| {
            measured.update(world, moment);
            for outage in measured.newly_paged_targets(world, moment).filter_map(|(_, it)| it) {
                gauge.sample("paged-after", outage.duration(world.time()).as_nanos());
            }
        })
}

/// Tracks the outages of each target in true simulated time.
#[derive(Default)]
struct OutageTracker {
    /// The most recent outage of each target.
    last_outage: VecMap<NodeId, Outage>,
    /// The time and event at which each currently healthy target became healthy.
    healthy_since: VecMap<NodeId, (Time, EventId)>,
    /// The number of pages seen so far. `paged_targets` holds the firing targets of the last page.
    pages: u64,
    paged_targets: BTreeSet<NodeId>,
    evidence: Rc<RefCell<Evidence>>,
}

#[derive(Clone, Copy, Debug)]
struct Outage {
    since: Time,
    event: EventId,
    until: Option<(Time, EventId)>,
    /// Number of crashes of non-target nodes since the outage began.
    restarts: u64,
}

impl Outage {
    fn duration(&self, now: Time) -> Span {
        self.until.map_or(now, |(until, _)| until).since(self.since)
    }
}

fn find_pager(world: Cluster<'_>) -> Option<&Pager> {
    at_rest(world).find_map(|(_, node)| match node {
        Participant::Pager(pager) => Some(&**pager),
        _ => None,
    })
}

impl OutageTracker {
    /// Opens or closes an outage when a target changes state or crashes, and counts crashes of
    /// other nodes.
    fn update(&mut self, world: Cluster<'_>, moment: Moment) {
        let with_errors = world.config().rule == Rule::Errors;
        let (id, is_failing) = match moment {
            Moment::Rest(id) => match world.node(id) {
                Some(Participant::Target(target)) => (id, with_errors && target.is_broken()),
                _ => return,
            },
            Moment::Down(id)
                if self.healthy_since.contains_key(&id) || self.last_outage.contains_key(&id) =>
            {
                (id, !with_errors)
            }
            Moment::Down(_) => {
                return self.last_outage.values_mut().for_each(|outage| outage.restarts += 1);
            }
            Moment::Mark(..) => return,
        };
        let now = world.time();
        let current = self.last_outage.get_mut(&id).filter(|outage| outage.until.is_none());
        match current {
            None if is_failing => {
                self.healthy_since.remove(&id);
                let outage = Outage { since: now, event: world.event(), until: None, restarts: 0 };
                self.last_outage.insert(id, outage);
            }
            Some(outage) if !is_failing => {
                outage.until = Some((now, world.event()));
                self.healthy_since.insert(id, (now, world.event()));
            }
            None if !is_failing => {
                self.healthy_since.entry(id).or_insert((now, world.event()));
            }
            _ => {}
        }
    }

    /// Describes what became of a target's alert since the event `since`, up to this moment.
    fn explain_delay(
        &self,
        world: Cluster<'_>,
        moment: Moment,
        (target, since): (NodeId, EventId),
    ) -> (String, Vec<EventId>) {
        let mut evidence = self.evidence.borrow_mut();
        // Observers run after the properties, and have not seen this moment yet.
        evidence.observe(world, moment);
        evidence.explain_delay(world, target, since)
    }

    fn check_paged_in_time(&self, world: Cluster<'_>, moment: Moment) -> Verdict {
        let within = world.config().page_within();
        self.check_paged_within(world, moment, |_| within)?;
        let Some(pager) = find_pager(world) else { return Ok(()) };
        let healthy =
            |id: &NodeId| self.healthy_since.get(id).map(|(since, event)| (*id, *since, *event));
        let mut healthy = pager.last().firing.iter().filter_map(healthy);
        let Some((id, _, event)) =
            healthy.find(|(_, since, _)| world.time().since(*since) > within)
        else {
            return Ok(());
        };
        let name = world.name(id);
        let (steps, witnesses) = self.explain_delay(world, moment, (id, event));
        let message = format!(
            "{name} recovered at {event}, but after {within} the pager still shows it as failing. \
             {steps}"
        );
        Err(PropertyFailure::new("not-told-of-the-end", message).with_witnesses(witnesses))
    }

    fn check_paged_after_restarts(&self, world: Cluster<'_>, moment: Moment) -> Verdict {
        let (within, grace) = (world.config().page_within(), world.config().for_grace_period);
        if world.config().r#for < grace {
            return Ok(());
        }
        self.check_paged_within(world, moment, |outage| within + grace * outage.restarts)
    }

    /// Checks that the pager was notified of every ongoing outage that has lasted longer than
    /// `within`.
    fn check_paged_within(
        &self,
        world: Cluster<'_>,
        moment: Moment,
        within: impl Fn(&Outage) -> Span,
    ) -> Verdict {
        let Some(pager) = find_pager(world) else { return Ok(()) };
        let is_unreported = |(id, outage): &(&NodeId, &Outage)| {
            let is_overdue =
                outage.until.is_none() && outage.duration(world.time()) > within(outage);
            is_overdue && !pager.last().firing.contains(id)
        };
        let Some((id, outage)) = self.last_outage.iter().find(is_unreported) else { return Ok(()) };
        let (name, within) = (world.name(*id), within(outage));
        let (steps, witnesses) = self.explain_delay(world, moment, (*id, outage.event));
        let message = format!(
            "{name} has been failing since {}, but after {within} the pager does not show it. \
             {steps}",
            outage.event
        );
        Err(PropertyFailure::new("not-told", message).with_witnesses(witnesses))
    }

    /// Returns the targets that the latest page newly reported, each with its most recent outage.
    fn newly_paged_targets(
        &mut self,
        world: Cluster<'_>,
        moment: Moment,
    ) -> impl Iterator<Item = (NodeId, Option<Outage>)> {
        let mut paged = Vec::new();
        if let Some((_, Participant::Pager(pager))) = moment.node_at_rest(world)
            && pager.pages() > self.pages
        {
            let previous = std::mem::replace(&mut self.paged_targets, pager.last().firing.clone());
            self.pages = pager.pages();
            paged.extend(self.paged_targets.difference(&previous).copied());
        }
        paged.into_iter().map(|id| (id, self.last_outage.get(&id).copied()))
    }

    fn check_paged_for_real_outage(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        let (now, min_duration) = (world.time(), min_outage_duration(world.config()));
        let is_too_short = |(_, outage): &(NodeId, Option<Outage>)| {
            outage.map_or(Span::ZERO, |outage| outage.duration(now)) < min_duration
        };
        let too_short = self.newly_paged_targets(world, moment).find(is_too_short);
        let Some((id, outage)) = too_short else { return Ok(()) };
        let mut witnesses = vec![world.event()];
        let mut message = format!(
            "the pager was notified of {} at {}, although it ",
            world.name(id),
            world.event()
        );
        match outage {
            Some(outage) => {
                let duration = truncate_to_seconds(outage.duration(now));
                message += &format!("failed for only {duration}, from {}", outage.event);
                witnesses.push(outage.event);
                if let Some((_, ended)) = outage.until {
                    message += &format!(" to {ended}");
                    witnesses.push(ended);
                }
            }
            None => message += "never failed",
        }
        message += &format!("; `for` is {}.", world.config().r#for);
        if let Some((firing, event)) = self.evidence.borrow().explain_firing(world, id) {
            message += &format!(" {firing}");
            witnesses.push(event);
        }
        sort_small(&mut witnesses);
        Err(PropertyFailure::new("too-short", message).with_witnesses(witnesses))
    }
}

/// Rounds a span down to whole seconds for use in messages.
fn truncate_to_seconds(span: Span) -> Span {
    Span::secs(span.as_nanos() / 1_000_000_000)
}

/// Returns the shortest outage that can make every scrape within `for` report a failure.
fn min_outage_duration(config: &Config) -> Span {
    config.r#for.saturating_sub(config.scrape_interval + config.scrape_timeout)
}

/// Detects duplicate pages by tracking the page count and the sender and event of the last page.
#[derive(Default)]
struct DuplicatePageMonitor {
    count: u64,
    last_page: Option<(NodeId, EventId)>,
}

impl DuplicatePageMonitor {
    fn check(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        let Some((_, Participant::Pager(pager))) = moment.node_at_rest(world) else {
            return Ok(());
        };
        if std::mem::replace(&mut self.count, pager.pages()) == pager.pages() {
            return Ok(());
        }
        let (Some(sender), second) = (pager.sender, world.event()) else { return Ok(()) };
        let before = self.last_page.replace((sender, second));
        let interval = world.config().repeat_interval;
        let gap = pager.duplicate_interval().filter(|gap| *gap < interval);
        let (Some(gap), Some((first_sender, first))) = (gap, before) else { return Ok(()) };
        let name = world.name(sender);
        let mut message = format!(
            "{} notified the pager at {first}, and {name} sent the same notification {} later, at \
             {second}; `repeat_interval` is {interval}.",
            world.name(first_sender),
            truncate_to_seconds(gap)
        );
        if let Some(Participant::Alertmanager(alertmanager)) = world.node(sender)
            && !alertmanager.has_logged(pager.last())
        {
            message += &format!(" The notification log of {name} does not have the first.");
        }
        Err(PropertyFailure::new("repeated", message).with_witnesses([first, second]))
    }
}
