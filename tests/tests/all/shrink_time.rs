//! Tests how the groups of a sweep share the time for shrinking, on a clock that counts runs.

use squall_engine::plan::Plan;
use squall_engine::scenario::Document;
use squall_engine::subject::{PlanError, Planner, Subject};
use squall_engine::trace::Reader;
use squall_explore::repro::{Origin, Repro};
use squall_explore::sweep::{Finding, Findings, ShrinkOptions, SweepEnvironment, shrink_and_split};
use squall_explore::watchdog::{DEFAULT_TIMEOUT, Watchdog};
use squall_explore::{Executor, FinishedRun};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Too short to shrink one run completely.
const DEADLINE: Duration = Duration::from_secs(40);

struct CountingHost {
    runs: AtomicU64,
    deadline: Option<Duration>,
}

impl SweepEnvironment for CountingHost {
    fn clock(&self) -> Duration {
        Duration::from_secs(self.runs.load(Ordering::Relaxed))
    }

    fn enough(&self) -> bool {
        self.clock() >= DEADLINE
    }

    fn deadline(&self) -> Option<Duration> {
        self.deadline
    }

    fn watchdog(&self, _: usize) -> Watchdog {
        Watchdog::new(DEFAULT_TIMEOUT, |stuck| panic!("{stuck}"))
    }

    fn run(
        &self,
        subject: &dyn Subject,
        plan: Plan,
        reader: Option<&mut dyn Reader>,
        watchdog: &mut Watchdog,
    ) -> Result<FinishedRun, PlanError> {
        self.runs.fetch_add(1, Ordering::Relaxed);
        Executor::untimed(subject, watchdog).run(plan, reader)
    }

    fn found(&self, _: &Finding, _: &Repro) -> Result<(), String> {
        Ok(())
    }
}

#[test]
fn every_group_is_shrunk_if_the_deadline_is_known() {
    let catalogue = squall_scenarios::catalogue();
    let (name, text) = catalogue.scenario_text("raft/bugs/read-local-leader").expect("shipped");
    let subject = catalogue.subject("raft").expect("shipped");
    let plan =
        Planner::new(subject, Document::parse(name, text).unwrap()).unwrap().plan(1).unwrap();
    let count_shrunk = |deadline| {
        let host = CountingHost { runs: AtomicU64::new(0), deadline };
        let run = host.run(subject, plan.clone(), None, &mut host.watchdog(0)).unwrap();
        let mut findings = Findings::default();
        for scenario in ["one", "other"] {
            let repro = || Repro::from_violation(plan.clone(), Origin::default(), "", "");
            findings.add(Finding::from_run(scenario, &run).expect("the run fails"), repro);
        }
        let options = ShrinkOptions { jobs: 1, subject: &|_| Some(subject), outside: &host };
        let groups = shrink_and_split(&findings, &options, &mut |_, _| {}).groups;
        groups.iter().filter(|group| group.finding.events < run.report.outcome.events).count()
    };
    assert_eq!([None, Some(DEADLINE)].map(count_shrunk), [1, 2]);
}
