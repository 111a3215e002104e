//! Repeats rounds of probes until new work settles, or until its symptoms count as lasting.

use super::sending::Attempt;
use super::symptoms;
use crate::data::{Delay, Harm, LinkState, Symptom, Symptoms, WorkProfile, WorkReport};
use crate::run::caller::{PAUSE, SESSION};
use crate::run::script::Script;
use crate::run::system::Watch;
use crate::run::watching::follow_time;
use squall_engine::units::Span;
use std::collections::{BTreeMap, BTreeSet};

/// How many requests of a probe are sent at once. One healthy connection hides the rest of a pool.
pub(crate) const COPIES: usize = 4;
/// How long a violation must last.
pub const CONFIRMATION: Span = Span::secs(20 * 60);
/// A symptom counts once this many rounds in a row have it, and is over once as many lack it.
const STREAK: usize = 3;
/// Ends a check whose symptoms keep changing.
const ROUNDS_MAX: usize = 12;
/// The ages in seconds at which the writes of a round are read.
const AGES: [u64; 4] = [1, 3, 10, 30];

/// Sends one round, and returns its symptoms.
pub(crate) type Round<'a> = &'a dyn Fn(&mut Script<'_, '_>) -> Symptoms;

pub(super) fn list_ages(limit: Span) -> impl Iterator<Item = Span> {
    AGES.into_iter().map(Span::secs).filter(move |age| *age < limit).chain([limit])
}

impl LinkState {
    /// Returns the open connections, and takes the calls of the rounds since the last such state.
    pub(crate) fn take(script: &mut Script<'_, '_>, profile: &WorkProfile) -> LinkState {
        let connections = profile.topology.list_open_links(script.caller);
        LinkState { connections, calls: std::mem::take(&mut script.round_calls) }
    }
}

impl WorkProfile {
    /// Returns how long a round waits for its writes to settle.
    pub(crate) fn limit(&self, script: &Script<'_, '_>) -> Span {
        follow_time(script.caller.config).max(self.settling_time)
    }

    pub(crate) fn run_round(&self, script: &mut Script<'_, '_>, copies: usize) -> Symptoms {
        script.caller.system.watch(Watch { follows: true, ..Watch::default() });
        let mut attempts = Vec::new();
        for probe in &self.probes {
            let writes = script.prepare_copies(probe, copies);
            attempts.extend(script.send_writes(writes));
        }
        self.await_settling(script, &attempts)
    }

    /// Reads the writes of a round until they have settled, or until their time is up.
    pub(crate) fn await_settling(
        &self,
        script: &mut Script<'_, '_>,
        attempts: &[Attempt<'_>],
    ) -> Symptoms {
        let (start, mut failures) = (script.caller.system.now(), Symptoms::new());
        self.probes
            .iter()
            .for_each(|probe| symptoms::compare_replies(probe, attempts, &mut failures));
        let acknowledged = Vec::from_iter(attempts.iter().filter(|write| write.reply.is_success()));
        let (mut calls, mut unsettled) = (BTreeSet::new(), Symptoms::new());
        for age in list_ages(self.limit(script)) {
            script.caller.wait_until(start + age);
            unsettled.clear();
            for (write, views) in acknowledged.iter().zip(script.read_writes(&acknowledged)) {
                write.compare_reads(&views, &mut unsettled);
            }
            calls.extend(self.topology.list_calls(&script.caller.system.take_steps()));
            script.caller.system.watch(Watch { follows: true, ..Watch::default() });
            if failures.is_empty() && !acknowledged.is_empty() {
                symptoms::compare_calls(self, &calls, &mut unsettled);
            }
            if unsettled.is_empty() {
                break;
            }
        }
        script.caller.system.take_steps();
        script.round_calls.extend(calls);
        // A new value alone may name a restarted process. With a missing call, work has failed.
        let lacks_call = unsettled.keys().any(|symptom| symptom.harm == Harm::MissingCall);
        for (Symptom { harm, field }, evidence) in unsettled {
            if harm == Harm::OtherValue && lacks_call {
                failures
                    .insert(Symptom { harm: Harm::Stuck, field: field.clone() }, evidence.clone());
            }
            failures.entry(Symptom { harm, field }).or_insert(evidence);
        }
        failures
    }

    /// Sends rounds until one has no symptom, or until the worst has outlasted `timeout`.
    pub(crate) fn check(
        &self,
        script: &mut Script<'_, '_>,
        timeout: Span,
        round: Round<'_>,
    ) -> WorkReport {
        let (deadline, mut pause) = (script.caller.system.now() + timeout, PAUSE);
        let (mut streaks, mut report) = (BTreeMap::<Symptom, usize>::new(), WorkReport::default());
        script.caller.retries = 0;
        script.caller.system.log_out(SESSION);
        for _ in 0..ROUNDS_MAX {
            let is_late = script.caller.system.now() >= deadline;
            script.caller.system.forget_exchanges();
            script.round_calls.clear();
            report.symptoms = round(script);
            streaks.retain(|symptom, _| report.symptoms.contains_key(symptom));
            for symptom in report.symptoms.keys() {
                *streaks.entry(symptom.clone()).or_default() += 1;
            }
            if streaks.values().next().is_none_or(|worst| is_late && *worst >= STREAK) {
                break;
            }
            let now = script.caller.system.now();
            script.caller.wait_until((now + pause).min(deadline).max(now + PAUSE));
            pause += pause;
        }
        report.is_clean = report.symptoms.is_empty();
        report.symptoms.retain(|symptom, _| streaks[symptom] >= STREAK);
        report.links[2] = LinkState::take(script, self);
        if script.confirms_work {
            report.delays = confirm(script, &report.symptoms, round);
        }
        report
    }
}

/// Returns how long each of the violations among `symptoms` lasts.
fn confirm(
    script: &mut Script<'_, '_>,
    symptoms: &Symptoms,
    round: Round<'_>,
) -> BTreeMap<Symptom, Delay> {
    let mut lasting =
        BTreeSet::from_iter(symptoms.keys().filter(|symptom| symptom.harm.is_violation()));
    let mut delays = BTreeMap::new();
    let end = script.wait_for_recovery(CONFIRMATION, &mut |script, time| {
        let mut ended = lasting.clone();
        for _ in 0..STREAK {
            let current = round(script);
            // A write that now fails has not recovered from being stuck, nor the other way round.
            let has_changed = current.keys().any(|symptom| {
                matches!(symptom.harm, Harm::Fails | Harm::Stuck) && !symptoms.contains_key(symptom)
            });
            ended.retain(|symptom| !has_changed && !current.contains_key(symptom));
            if ended.is_empty() {
                break;
            }
        }
        lasting.retain(|symptom| !ended.contains(symptom));
        delays.extend(ended.into_iter().map(|symptom| (symptom.clone(), Delay::Recovered(time))));
        lasting.is_empty()
    });
    delays.extend(lasting.into_iter().map(|symptom| (symptom.clone(), end)));
    delays
}
