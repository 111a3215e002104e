//! Takes a dependency, a link or a member of a cluster away for minutes, under light traffic. New
//! work must settle afterwards.

mod faults;
mod impact;
mod links;
pub(crate) mod listing;
mod tracking;

use super::Standalone;
use super::new_work::rounds::COPIES;
use super::new_work::rules::{self, Context};
use crate::compare::judge::Judge;
use crate::data::{
    Discovery, Disturbance, Experiment, Harm, Impact, LinkState, Outage, RoundResult, Schedule,
    Symptoms, Trial, Verdict, WorkProfile, WorkReport,
};
use crate::run::caller::{PAUSE, SESSION};
use crate::run::script::Script;
use squall_engine::ids::Time;
use squall_engine::scenario::Waiver;
use squall_engine::subject::PlanError;
use squall_engine::units::Span;
use tracking::{Moment, Tracker};

/// The longest pause between two rounds of light traffic.
const INTERVAL: Span = Span::secs(30);
pub(crate) const NO_PROFILE: &str = "no operation kept working in concurrent rounds without faults";

/// Sends rounds of single requests until `end`.
fn write_lightly(
    script: &mut Script<'_, '_>,
    profile: &WorkProfile,
    end: Time,
    mut pause: Span,
) -> Vec<RoundResult> {
    let (mut results, mut duration) = (Vec::new(), Span::ZERO);
    // A round whose requests hang must not outlast an outage, or its recovery would seem slower.
    while script.caller.system.now() + pause + duration < end && script.caller.system.can_continue()
    {
        script.caller.wait(pause);
        let start = script.caller.system.now();
        let symptoms = profile.run_round(script, 1);
        let result = RoundResult::new(script.caller.system.now(), &symptoms);
        duration = result.end.since(start);
        if result.violations.is_empty() {
            pause = INTERVAL;
        } else {
            pause = INTERVAL.min(pause + pause);
            script.caller.system.log_out(SESSION);
        }
        results.push(result);
    }
    script.caller.wait_until(end);
    results
}

impl Outage {
    pub(crate) fn to_control(&self) -> Schedule {
        Schedule::Outage(Outage { disturbance: Disturbance::None, ..self.clone() })
    }

    /// Begins the outage, and sends each probe on data from before it. Returns when it began.
    fn begin_with_probes(
        &self,
        script: &mut Script<'_, '_>,
        profile: &WorkProfile,
        impact: &mut Impact,
    ) -> Result<Time, String> {
        let writes =
            profile.probes.iter().flat_map(|probe| script.prepare_copies(probe, 1)).collect();
        script.caller.wait(script.wait);
        let start = script.caller.system.now();
        self.begin(script.caller)?;
        script.caller.wait(PAUSE);
        let attempts = script.send_writes(writes);
        impact.add(&profile.await_settling(script, &attempts));
        Ok(start)
    }

    /// Begins the outage among writes through every member. Returns when it began.
    fn begin_with_writes(
        &self,
        script: &mut Script<'_, '_>,
        tracker: &mut Tracker<'_>,
        spreading: Span,
    ) -> Result<Time, String> {
        let [early, just_before, just_after, later, contested] =
            [Moment::Early, Moment::JustBefore, Moment::During, Moment::During, Moment::Contested]
                .map(|moment| tracker.prepare(script, moment));
        script.caller.wait(spreading);
        tracker.send(script, Moment::Early, early);
        script.caller.wait(spreading);
        tracker.send(script, Moment::JustBefore, just_before);
        let start = script.caller.system.now();
        self.begin(script.caller)?;
        tracker.send(script, Moment::During, just_after);
        if !self.is_brief() {
            // By then, the other members have elected a leader.
            script.caller.wait_until(start + self.length / 3);
        }
        tracker.send(script, Moment::During, later);
        tracker.send(script, Moment::Contested, contested);
        script.caller.wait(spreading);
        Ok(start)
    }

    fn find_stopped_service(&self) -> Option<&str> {
        match &self.disturbance {
            Disturbance::Down(service) | Disturbance::Empty(service) => Some(&service.name),
            _ => None,
        }
    }
}

impl Standalone for Outage {
    fn run(&self, script: &mut Script<'_, '_>, trial: &mut Trial) -> Result<(), String> {
        let profile = trial.profile.clone().ok_or(NO_PROFILE)?;
        // This round fills the pools of connections.
        profile.run_round(script, COPIES);
        let before = LinkState::take(script, &profile);
        let (mut tracker, mut impact) =
            (Tracker::new(&profile, &self.disturbance), Impact::default());
        let start = if self.tracks_writes {
            self.begin_with_writes(script, &mut tracker, profile.limit(script))?
        } else {
            self.begin_with_probes(script, &profile, &mut impact)?
        };
        let (mut stale, mut end) = (Symptoms::new(), start);
        if !self.is_brief() {
            stale = tracker.find_stale_reads(script);
            end = start + self.length;
            write_lightly(script, &profile, end, INTERVAL);
        }
        let during = LinkState::take(script, &profile);
        self.end(script.caller)?;
        script.caller.recover();
        script.caller.retries = 0;
        // Harm can begin late, and TCP's back-off can last as long as the outage has.
        let deadline = script.caller.system.now() + self.length.max(script.recovers_within);
        let mut rounds = write_lightly(script, &profile, deadline, PAUSE);
        let mut report = profile.check(script, Span::ZERO, &|script| {
            let mut symptoms = profile.run_round(script, COPIES);
            tracker.compare(script, &mut symptoms);
            symptoms
        });
        rounds.push(RoundResult::new(script.caller.system.now(), &report.symptoms));
        report.symptoms.extend(stale);
        [report.links[0], report.links[1]] = [before, during];
        trial.work = Some(WorkReport { impact, returned_at: end, rounds, ..report });
        Ok(())
    }

    fn decide(
        &self,
        judge: &mut Judge<'_>,
        trial: &Trial,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError> {
        let Some((profile, report)) = trial.profile.as_ref().zip(trial.work.as_ref()) else {
            return Ok(());
        };
        let mut remarks = Vec::new();
        if report.symptoms.keys().all(|symptom| symptom.harm != Harm::MissingCall) {
            remarks.extend(links::describe_silent(profile, report));
        }
        let dependency = self.find_stopped_service();
        if let Some(server) = dependency {
            remarks.extend(links::describe_connections(server, profile, report));
        }
        let context = Context {
            experiment: judge.experiment.clone(),
            control: judge.experiment.with_schedule(self.to_control()),
            fault: self.describe(),
            remarks,
            dependency: dependency.map(str::to_string),
            waiver: judge.experiment.waiver(),
        };
        let decision = rules::judge_experiment(judge, trial, context, verdict)?;
        if verdict.failure.is_some() {
            verdict.comparison.calls = links::list_rows(profile, report);
        }
        let symptom = verdict.failure.as_ref().map(|failure| failure.cause.clone());
        verdict.result.discovery =
            Some(Discovery::Outage { impact: report.to_impact(&decision), symptom });
        Ok(())
    }
}

impl Experiment {
    /// Returns the warning that stands for every failure of this experiment, a crash included.
    pub fn waiver(&self) -> Option<Waiver> {
        self.erases_disk().then_some(Waiver::EmptyDependency)
    }

    pub fn erases_disk(&self) -> bool {
        matches!(self.schedule, Schedule::Outage(Outage { disturbance: Disturbance::Empty(_), .. }))
    }

    pub fn changes_address(&self) -> bool {
        matches!(self.schedule, Schedule::Outage(Outage { disturbance: Disturbance::Move(_), .. }))
    }

    pub(crate) fn cuts_all_links(&self) -> bool {
        matches!(
            self.schedule,
            Schedule::Outage(Outage { disturbance: Disturbance::CutAll(_), .. })
        )
    }

    pub fn is_outage(&self) -> bool {
        matches!(self.schedule, Schedule::Outage(_))
    }
}
