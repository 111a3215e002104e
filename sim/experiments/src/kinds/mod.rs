//! The kinds of experiment. Each plans its surveys and experiments, performs them, and has the
//! rules for their results.

pub(crate) mod burst;
pub(crate) mod caption;
pub(crate) mod crash;
pub(crate) mod deciding;
pub(crate) mod fault;
pub(crate) mod hangs;
pub(crate) mod idle;
pub(crate) mod new_work;
pub(crate) mod outage;
pub(crate) mod panics;
pub(crate) mod planning;
pub(crate) mod races;
pub(crate) mod recovery;
pub(crate) mod rejection;
pub(crate) mod replicas;
pub(crate) mod running;
pub(crate) mod survey;
pub(crate) mod variants;
pub(crate) mod work;

use crate::compare::judge::{Allowed, Judge, Nearest};
use crate::data::{
    CLIENTS, Call, Experiment, OUTAGE_CLIENTS, Order, Reason, Schedule, Survey, Trial, Variation,
    Verdict,
};
use crate::run::script::{Script, ScriptCaller};
use crate::run::watching::Performance;
use planning::Planning;
use squall_config::programs::Config;
use squall_engine::plan::Plan;
use squall_engine::subject::PlanError;
use squall_engine::units::Span;
use work::Work;

/// The shortest timeout of the clients under faults and load. It outlasts a delayed response.
const LONG_TIMEOUT: Span = Span::secs(30);
/// The shortest timeout during an outage, in which several rounds must fit.
const OUTAGE_TIMEOUT: Span = Span::secs(10);

/// A way to send requests, whose result must equal that of a sequential run. A value has the
/// settings of one experiment, such as the point of a hold, and plans store it.
pub(crate) trait Kind {
    /// Sends the requests. The script has created their data, and reads it afterwards.
    fn perform(&self, caller: &mut ScriptCaller<'_>, calls: &[Call]) -> Performance;

    /// Returns why a trial is not worth comparing.
    fn find_vacuity(&self, _: &Trial) -> Option<&'static str> {
        None
    }

    /// `clients` is the order in which the experiment has its requests.
    fn allowed(&self, clients: Order, trial: &Trial) -> Allowed;

    /// Like [`Judge::find_nearest`], with the further masks that this kind needs.
    fn find_nearest(
        &self,
        judge: &mut Judge<'_>,
        allowed: &Allowed,
        trial: &Trial,
    ) -> Result<Option<Nearest>, PlanError> {
        let nearest = judge.find_nearest(allowed, trial)?;
        match &nearest {
            Some(found) if judge.learn_gauges(trial, &found.differences)? => {
                judge.find_nearest(allowed, trial)
            }
            Some(_) | None => Ok(nearest),
        }
    }

    /// Describes the statuses that the rules have allowed in a trial that has passed.
    fn list_excused(
        &self,
        _: &Judge<'_>,
        _: &Trial,
        _nearest: &Trial,
    ) -> Result<Vec<String>, PlanError> {
        Ok(Vec::new())
    }

    /// Returns what it means that a trial equals no sequential run. Removes the differences that do
    /// not justify this result from `nearest`.
    fn classify(
        &self,
        judge: &Judge<'_>,
        trial: &Trial,
        nearest: &mut Nearest,
    ) -> Result<Reason, PlanError>;

    /// Applies further rules, after the data has been compared with `nearest`.
    fn review(
        &self,
        _: &Judge<'_>,
        _: &Trial,
        _nearest: &Nearest,
        _: &mut Verdict,
    ) -> Result<(), PlanError> {
        Ok(())
    }

    /// Returns a sentence for a failure's message that says how the requests were disturbed.
    fn describe(&self, experiment: &Experiment, trial: &Trial) -> Option<String>;

    /// Returns the schedule of the surveys for [`Kind::list_variants`].
    fn survey_schedule(&self, _: &Experiment) -> Schedule {
        Schedule::Survey
    }

    /// Lists the experiments that `verify` runs besides a failed one, because an edit can move the
    /// point at which it fails. `surveys` has one entry for each request.
    fn list_variants(&self, _: &Experiment, _surveys: &[Survey]) -> Vec<Experiment> {
        Vec::new()
    }
}

/// A kind that has its own script and references, such as a survey.
pub(crate) trait Standalone {
    /// Performs the experiment. An error makes it vacuous.
    fn run(&self, script: &mut Script<'_, '_>, trial: &mut Trial) -> Result<(), String>;

    fn decide(
        &self,
        judge: &mut Judge<'_>,
        trial: &Trial,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError>;
}

/// What a run with a [`Schedule`] is for.
pub(crate) enum Role<'a> {
    Reference(&'a Variation),
    Compared(&'a dyn Kind),
    Standalone(&'a dyn Standalone),
}

/// How the summary of a search refers to a kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Name {
    /// The key of the kind's counts in JSON, such as `holds`.
    pub(crate) key: &'static str,
    /// What one experiment is called, such as `hold`.
    pub(crate) noun: &'static str,
}

impl Name {
    pub(crate) const SURVEY: Name = Name { key: "surveys", noun: "single request" };
    const PAIR: Name = Name { key: "pairs", noun: "pair" };
    const HOLD: Name = Name { key: "holds", noun: "hold" };
    const FAULT: Name = Name { key: "faults", noun: "fault" };
    const REJECTION: Name = Name { key: "rejections", noun: "rejection" };
    const STALL: Name = Name { key: "stalls", noun: "stall" };
    const BURST: Name = Name { key: "bursts", noun: "burst" };
    const IDLE: Name = Name { key: "idle_periods", noun: "idle period" };
    pub(crate) const SCREEN: Name = Name { key: "screens", noun: "screening run" };
    const OUTAGE: Name = Name { key: "outages", noun: "outage" };
    pub(crate) const ALL: [Name; 10] = [
        Name::SURVEY,
        Name::PAIR,
        Name::HOLD,
        Name::FAULT,
        Name::REJECTION,
        Name::STALL,
        Name::BURST,
        Name::IDLE,
        Name::SCREEN,
        Name::OUTAGE,
    ];
}

impl Schedule {
    fn kind(&self) -> (Name, Role<'_>) {
        match self {
            Schedule::Reference(variation) => (Name::SURVEY, Role::Reference(variation)),
            Schedule::Survey => (Name::SURVEY, Role::Standalone(&survey::RequestSurvey)),
            Schedule::Background => {
                (Name::SURVEY, Role::Standalone(&fault::background::BackgroundSurvey))
            }
            Schedule::Warming => (Name::SURVEY, Role::Standalone(&fault::caches::WarmSurvey)),
            Schedule::Crash => (Name::SURVEY, Role::Standalone(&crash::CrashRepetition)),
            Schedule::Locks => (Name::SURVEY, Role::Standalone(&races::stall::LockSurvey)),
            Schedule::Simultaneous => {
                (Name::PAIR, Role::Compared(&races::simultaneous::Simultaneous))
            }
            Schedule::Hold(hold) => (Name::HOLD, Role::Compared(hold)),
            Schedule::Fault(fault) => (Name::FAULT, Role::Compared(fault)),
            Schedule::Rejection => (Name::REJECTION, Role::Compared(&rejection::Rejection)),
            Schedule::Stall(stall) => (Name::STALL, Role::Compared(stall)),
            Schedule::Burst(burst) => (Name::BURST, Role::Standalone(burst)),
            Schedule::Idle(idle) => (Name::IDLE, Role::Standalone(idle)),
            Schedule::Screen(screen) => (Name::SCREEN, Role::Standalone(screen)),
            Schedule::Profile(profiling) => (Name::SURVEY, Role::Standalone(profiling)),
            Schedule::Dependencies(_) => {
                (Name::SURVEY, Role::Standalone(&outage::listing::DependencySurvey))
            }
            Schedule::Outage(outage) => (Name::OUTAGE, Role::Standalone(outage)),
        }
    }

    pub(crate) fn name(&self) -> Name {
        let (name, _) = self.kind();
        name
    }

    pub(crate) fn role(&self) -> Role<'_> {
        let (_, role) = self.kind();
        role
    }
}

/// Returns the work of all kinds.
pub(crate) fn plan_all(planning: &Planning) -> Vec<Work> {
    if planning.has_only_outages() {
        return outage::listing::plan(planning);
    }
    let kinds = [
        races::plan,
        fault::listing::plan,
        rejection::plan,
        races::stall::plan,
        burst::plan,
        idle::plan,
        outage::listing::plan,
    ];
    kinds.iter().flat_map(|plan| plan(planning)).collect()
}

impl Experiment {
    /// Like [`Experiment::to_plan`], for a plan that lacks the settings which this kind needs.
    pub(crate) fn to_new_plan(&self, base: &Plan, config: &Config) -> Plan {
        let mut plan = self.to_plan(base);
        let clients = self.list_groups().iter().map(|group| group.requests.len() as u32).max();
        plan.cluster.clients = clients.unwrap_or_default().max(CLIENTS);
        if self.has_fault || self.settles || plan.cluster.clients > CLIENTS {
            plan.workload.timeout = plan.workload.timeout.max(LONG_TIMEOUT);
        }
        if self.has_fault && self.requests.len() > 1 {
            // The first request must outlast its node's pause, or else it could be left out.
            plan.workload.timeout += fault::PAUSE;
        }
        if matches!(self.schedule, Schedule::Profile(_) | Schedule::Outage(_)) {
            plan.cluster.clients = OUTAGE_CLIENTS;
            plan.workload.timeout = plan.workload.timeout.max(OUTAGE_TIMEOUT);
        }
        if matches!(self.schedule, Schedule::Locks | Schedule::Stall(_)) {
            races::stall::add_cpus(config.server_kind(&self.requests[0].operation), &mut plan);
        }
        plan
    }
}
