//! Learns how the writes of the probes settle in a run without faults.

use super::rounds::{COPIES, list_ages};
use super::sending::{Attempt, Views};
use super::symptoms::count_accepting;
use super::{constants, selection, topology};
use crate::compare::facts::{intersect, list_literals};
use crate::compare::judge::Judge;
use crate::compare::masks::Masks;
use crate::data::{
    Acceptance, Content, Expectation, Facts, Probe, Profiling, ReadKey, Step, Trial, Verdict,
    WorkProfile,
};
use crate::kinds::Standalone;
use crate::run::caller::SESSION;
use crate::run::references::AGEING_STEPS_MAX;
use crate::run::script::Script;
use crate::run::system::Watch;
use crate::run::watching::follow_time;
use squall_engine::ids::Time;
use squall_engine::subject::PlanError;
use squall_engine::units::Span;

/// With the rounds around it, this wait outlasts a job that runs once a minute.
const LATE_WAIT: Span = Span::secs(50);

/// The writes of one round, each with its reads at growing ages.
struct Sample<'p> {
    attempts: Vec<Attempt<'p>>,
    reads: Vec<Vec<(Span, Views)>>,
    sent_at: Time,
    steps: Vec<Step>,
}

impl<'p> Sample<'p> {
    fn take(script: &mut Script<'_, '_>, probes: &'p [Probe]) -> Sample<'p> {
        let (mut attempts, mut reads) = (Vec::new(), Vec::new());
        script.caller.system.watch(Watch { follows: true, ..Watch::default() });
        for probe in probes {
            let writes = script.prepare_copies(probe, COPIES);
            let sent = script.send_writes(writes);
            let views = script.read_writes(&Vec::from_iter(&sent));
            reads.extend(views.into_iter().map(|views| vec![(Span::ZERO, views)]));
            attempts.extend(sent);
        }
        let mut sample =
            Sample { attempts, reads, sent_at: script.caller.system.now(), steps: Vec::new() };
        for age in list_ages(follow_time(script.caller.config)) {
            script.caller.wait_until(sample.sent_at + age);
            sample.read(script);
        }
        Sample { steps: script.caller.system.take_steps(), ..sample }
    }

    fn read(&mut self, script: &mut Script<'_, '_>) {
        let age = script.caller.system.now().since(self.sent_at);
        let all = script.read_writes(&Vec::from_iter(&self.attempts));
        self.reads.iter_mut().zip(all).for_each(|(reads, views)| reads.push((age, views)));
    }

    /// Returns the acknowledged writes of a probe with their reads.
    fn list_writes(&self, probe: &Probe) -> Vec<(&Attempt<'p>, &[(Span, Views)])> {
        let all = self.attempts.iter().zip(self.reads.iter().map(Vec::as_slice));
        all.filter(|(write, _)| {
            write.probe.operation() == probe.operation() && write.reply.is_success()
        })
        .collect()
    }
}

fn add_facts(all: &mut Facts, more: Facts) {
    for (field, contents) in more {
        all.entry(field).or_default().extend(contents);
    }
}

/// Returns what one read of a probe shows in all samples, and the age from which it does.
fn learn_read(
    probe: &Probe,
    key: &ReadKey,
    samples: &[Sample<'_>],
    masks: &Masks,
) -> (Expectation, Span) {
    let writes = Vec::from_iter(samples.iter().flat_map(|sample| sample.list_writes(probe)));
    let (mut last, mut at_members) = (Vec::new(), Vec::new());
    for (write, reads) in &writes {
        let Some(views) = reads.last().and_then(|(_, views)| views.get(key)) else { continue };
        last.extend(
            views
                .get(&write.member)
                .filter(|view| !view.has_failed())
                .map(|view| view.facts.clone()),
        );
        at_members.push(Vec::from_iter(views.values().map(|view| &view.facts)));
    }
    let mut read = Expectation { settled: intersect(&last, masks), ..probe.reads[key].clone() };
    read.earlier = read.list_unsettled(&read.earlier);
    let agree_on = |field: &String, members: &[&Facts]| {
        members
            .windows(2)
            .all(|pair| list_literals(pair[0].get(field)) == list_literals(pair[1].get(field)))
    };
    read.agreed = last.iter().flat_map(Facts::keys).cloned().collect();
    read.agreed.retain(|field| {
        !masks.is_skipped(field) && at_members.iter().all(|members| agree_on(field, members))
    });
    let (mut settling_time, mut transient) = (Span::ZERO, Facts::new());
    for (write, reads) in writes {
        for ((_, views), (next_age, _)) in reads.iter().zip(&reads[1..]) {
            for (member, view) in
                views.get(key).into_iter().flatten().filter(|(_, view)| !view.has_failed())
            {
                let unsettled = read.list_unsettled(&view.facts);
                if unsettled
                    .keys()
                    .any(|field| *member == write.member || read.agreed.contains(field))
                {
                    settling_time = settling_time.max(*next_age);
                }
                if *member == write.member {
                    add_facts(&mut transient, unsettled);
                }
            }
        }
        // A worker can change a value of the reply before any read sees it.
        for (field, settled) in &read.settled {
            let pointer = field[key.operation.len()..].rsplit("/*").next().unwrap_or_default();
            let replied =
                write.reply.body.pointer(pointer).map(|value| Content::Literal(value.to_string()));
            if matches!(settled.first(), Some(Content::Literal(_))) {
                transient.entry(field.clone()).or_default().extend(replied);
            }
        }
    }
    (Expectation { transient, ..read }, settling_time)
}

/// Adds a probe to the profile, if it has succeeded in every sample. The last one has no late read.
fn learn_probe(draft: &Probe, samples: &[Sample<'_>; 3], masks: &Masks, profile: &mut WorkProfile) {
    let counts = samples.iter().map(|sample| count_accepting(draft, &sample.attempts));
    let lowest = |one: Acceptance, other: Acceptance| Acceptance {
        all: one.all.min(other.all),
        any: one.any.min(other.any),
    };
    let mut probe =
        Probe { acceptance: counts.reduce(lowest).unwrap_or_default(), ..draft.clone() };
    if samples.iter().any(|sample| sample.list_writes(draft).is_empty()) {
        return;
    }
    for (key, read) in &mut probe.reads {
        let (learned, time) = learn_read(draft, key, &samples[..2], masks);
        *read = learned;
        profile.settling_time = profile.settling_time.max(time);
    }
    probe.reads.retain(|_, read| !read.settled.is_empty());
    profile.probes.push(probe);
}

/// Returns the steps that the programs take during `action`.
fn record_steps(script: &mut Script<'_, '_>, action: &dyn Fn(&mut Script<'_, '_>)) -> Vec<Step> {
    script.caller.system.watch(Watch { follows: true, ..Watch::default() });
    action(script);
    script.caller.system.take_steps()
}

impl Standalone for Profiling {
    fn run(&self, script: &mut Script<'_, '_>, trial: &mut Trial) -> Result<(), String> {
        let config = script.caller.config;
        let login = record_steps(script, &|script| _ = script.caller.log_in(SESSION));
        let idle = record_steps(script, &|script| script.caller.wait(follow_time(config)));
        let initial = constants::read_initial(script);
        let groups = selection::choose_groups(script, &self.operations, &idle);
        let mut drafts = selection::list_probes(script, groups);
        if !drafts.iter().any(Probe::is_shared)
            && let Some((read, members)) = constants::find_cluster(script, &initial)
        {
            drafts.iter_mut().for_each(|draft| draft.join_cluster(&read, &members));
        }

        // Other writes and some time separate the two late reads, so totals and clocks differ.
        let mut first = Sample::take(script, &drafts);
        let mut second = Sample::take(script, &drafts);
        let mut steps_left = AGEING_STEPS_MAX;
        script.caller.idle(LATE_WAIT, &mut steps_left);
        first.read(script);
        let third = Sample::take(script, &drafts);
        second.read(script);

        let (samples, masks) = ([first, second, third], Masks::new(&config.compare.ignore));
        let mut profile = WorkProfile::default();
        drafts.iter().for_each(|draft| learn_probe(draft, &samples, &masks, &mut profile));
        let mut topology = topology::learn(script.caller, &profile.probes);
        let calls = samples.iter().map(|sample| topology.list_calls(&sample.steps));
        let common = calls.reduce(|one, other| &one & &other).unwrap_or_default();
        profile.calls = &common - &topology.list_calls(&idle);
        let is_sql = |step: &&Step| step.call.as_ref().is_some_and(|call| call.is_sql());
        for step in samples[0].steps.iter().chain(&idle).filter(is_sql).chain(&login) {
            topology.setup_stores.insert(topology.name_service(&step.node).to_string());
        }
        trial.profile = Some(WorkProfile { topology, ..profile }.into());
        Ok(())
    }

    fn decide(&self, _: &mut Judge<'_>, _: &Trial, _: &mut Verdict) -> Result<(), PlanError> {
        unreachable!("a profile is learned only in a control")
    }
}
