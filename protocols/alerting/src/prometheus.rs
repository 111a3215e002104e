//! Prometheus: scrapes targets, evaluates the rule and sends alerts to every Alertmanager. Replicas
//! do the same work independently.

use super::alerts::{Alerts, ForState};
use super::config::{Bug, Config, Rule};
use super::message::Message;
use super::{ALERTMANAGER, Participant, TARGET, Timer};
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};

type Cx<'a> = Context<'a, Participant>;

/// How long the latest sample stays valid if no newer sample arrives (`--query.lookback-delta`).
const LOOKBACK: Span = Span::secs(300);

/// A Prometheus server, which scrapes targets and evaluates the alerting rule.
#[derive(Debug)]
pub struct Prometheus {
    config: Config,
    scrapes: u64,
    series: VecMap<NodeId, Series>,
    pub(super) alerts: Alerts,
    pub(super) evaluations: u64,
    /// The time of the latest evaluation, for monitors and the view.
    evaluated_at: LocalTime,
    /// The alert state loaded from disk at startup.
    saved: Option<ForState>,
}

/// The scrape results for one target.
#[derive(Clone, Copy, Debug)]
struct Series {
    /// Sequence number of the scrape in progress.
    pending_scrape: Option<u64>,
    /// Whether the last scrape succeeded.
    up: bool,
    last_success: LocalTime,
    /// The target's latest error sample and its timestamp, or `None` if the sample is stale.
    errors: Option<(bool, LocalTime)>,
}

impl Prometheus {
    pub(super) fn new(config: &Config) -> Prometheus {
        Prometheus {
            config: config.clone(),
            scrapes: 0,
            series: VecMap::new(),
            alerts: Alerts::default(),
            evaluations: 0,
            evaluated_at: LocalTime::ZERO,
            saved: None,
        }
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.saved = cx.disk().slot("for-state").read();
        for (index, _) in cx.members(TARGET).to_vec().into_iter().enumerate() {
            let offset = cx.random_span(SpanRange::new(Span::ZERO, self.config.scrape_interval));
            cx.set_timer(Timer::Scrape(index), offset);
        }
        let offset = cx.random_span(SpanRange::new(Span::ZERO, self.config.evaluation_interval));
        cx.set_timer(Timer::Evaluate, offset);
    }

    fn scrape(&mut self, cx: &mut Cx<'_>, index: usize) {
        cx.set_timer(Timer::Scrape(index), self.config.scrape_interval);
        cx.set_timer(Timer::ScrapeOver(index), self.config.scrape_timeout);
        let target = cx.members(TARGET)[index];
        let initial =
            Series { pending_scrape: None, up: true, last_success: cx.now(), errors: None };
        self.scrapes += 1;
        self.series.entry(target).or_insert(initial).pending_scrape = Some(self.scrapes);
        cx.send(target, Message::Scrape(self.scrapes));
    }

    fn on_scrape_response(&mut self, now: LocalTime, target: NodeId, number: u64, errors: bool) {
        if let Some(series) =
            self.series.get_mut(&target).filter(|it| it.pending_scrape == Some(number))
        {
            *series = Series {
                pending_scrape: None,
                up: true,
                last_success: now,
                errors: Some((errors, now)),
            };
        }
    }

    /// Marks the target as down and its samples as stale if the scrape is still pending.
    fn on_scrape_timeout(&mut self, target: NodeId) {
        let Some(series) = self.series.get_mut(&target) else { return };
        if series.pending_scrape.take().is_some() {
            series.up = false;
            if self.config.bug != Bug::NoStalenessMarkers {
                series.errors = None;
            }
        }
    }

    /// Returns true if the rule's condition currently holds for the target.
    fn condition_holds(&self, series: &Series, now: LocalTime) -> bool {
        let forget = self.config.forget_after;
        let known = forget == Span::ZERO || now.since(series.last_success) < forget;
        match self.config.rule {
            Rule::Errors => {
                series.errors.is_some_and(|(errors, at)| errors && now.since(at) < LOOKBACK)
            }
            Rule::Down => !series.up && known,
            Rule::DownOrAbsent => !series.up,
        }
    }

    /// Returns true if service discovery had removed the target at the latest evaluation.
    fn is_forgotten(&self, series: &Series) -> bool {
        let forget = self.config.forget_after;
        let is_old = self.evaluated_at >= series.last_success + forget;
        self.config.rule == Rule::Down && forget > Span::ZERO && !series.up && is_old
    }

    /// Describes the data that the rule sees for a target, for violation messages.
    pub(super) fn describe_series(&self, target: NodeId) -> &'static str {
        let Some(series) = self.series.get(&target) else { return "before any scrape" };
        match (series.up, series.errors) {
            _ if self.is_forgotten(series) => "when service discovery had removed the target",
            (true, Some((true, _))) => "after a scrape that showed errors",
            (true, Some((false, _))) => "after a scrape without errors",
            (true, None) => "before any scrape",
            (false, Some(_)) if self.config.rule == Rule::Errors => {
                "on an old sample, as the latest scrape had failed"
            }
            (false, _) => "after a failed scrape",
        }
    }

    fn evaluate(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Evaluate, self.config.evaluation_interval);
        let now = cx.now();
        let matching = self.series.iter().filter(|(_, series)| self.condition_holds(series, now));
        let targets: VecSet<NodeId> = matching.map(|(target, _)| *target).collect();
        if self.alerts.evaluate(now, self.config.r#for, &targets) {
            cx.mark("fired");
        }
        self.evaluations += 1;
        self.evaluated_at = now;
        // Restore at the second evaluation, when every target has been scraped.
        if self.evaluations == 2
            && self.config.bug != Bug::RestartResetsFor
            && let Some(saved) = self.saved.take()
            && self.alerts.restore(now, &self.config, &saved)
        {
            cx.mark("for-restored");
        }
        if self.evaluations >= 2 {
            cx.disk().slot("for-state").write(&self.alerts.for_state(now));
            cx.disk().sync();
        }
        let alerts = self.alerts.take_due_alerts(now, &self.config);
        if !alerts.is_empty() {
            for alertmanager in cx.members(ALERTMANAGER).to_vec() {
                cx.send(alertmanager, Message::Alerts(alerts.clone()));
            }
        }
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: &Message) {
        if let Message::Samples(number, errors) = message {
            self.on_scrape_response(cx.now(), from, *number, *errors);
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Scrape(index) => self.scrape(cx, index),
            Timer::ScrapeOver(index) => self.on_scrape_timeout(cx.members(TARGET)[index]),
            Timer::Evaluate => self.evaluate(cx),
            _ => {}
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        let [pending, firing] = self.alerts.count_by_state();
        view.field("up", self.series.values().filter(|series| series.up).count());
        view.field("pending", pending);
        view.field("firing", firing);
        if self.config.rule == Rule::Errors {
            let has_errors = |series: &&Series| matches!(series.errors, Some((true, _)));
            view.field("with errors", self.series.values().filter(has_errors).count());
        } else if self.config.forget_after > Span::ZERO {
            let forgotten = self.series.values().filter(|series| self.is_forgotten(series));
            view.field("forgotten", forgotten.count());
        }
    }
}
