//! Compares the replies, the reads and the calls of a round with the profile.

use super::sending::{Attempt, View, Views};
use crate::compare::facts::{describe, list_literals};
use crate::data::{
    ACCEPTED, Acceptance, Class, Evidence, Harm, Probe, ReadKey, Reply, ServiceCall, Symptom,
    Symptoms, TOO_MANY_REQUESTS, WorkProfile, shorten,
};
use std::collections::BTreeSet;

/// A rate limit says nothing about a recovery.
fn has_failed(reply: &Reply) -> bool {
    !reply.is_success() && reply.status != TOO_MANY_REQUESTS
}

fn list_of_probe<'a, 'p>(probe: &Probe, attempts: &'a [Attempt<'p>]) -> Vec<&'a Attempt<'p>> {
    attempts.iter().filter(|attempt| attempt.probe.operation() == probe.operation()).collect()
}

pub(super) fn count_accepting(probe: &Probe, attempts: &[Attempt<'_>]) -> Acceptance {
    let (mut acceptance, attempts) = (Acceptance::default(), list_of_probe(probe, attempts));
    for member in 0..probe.members.len() {
        let mut sent = attempts.iter().filter(|attempt| attempt.member == member);
        acceptance.all += usize::from(sent.clone().all(|attempt| !has_failed(&attempt.reply)));
        acceptance.any += usize::from(sent.any(|attempt| !has_failed(&attempt.reply)));
    }
    acceptance
}

/// Returns ` on NODE` if a probe has several members.
fn locate(probe: &Probe, member: usize) -> String {
    if probe.members.len() > 1 {
        format!(" on {}", probe.members[member].node)
    } else {
        String::new()
    }
}

fn add_failure(operation: &str, reply: &Reply, mut text: String, symptoms: &mut Symptoms) {
    text += &reply.quote_response();
    let is_rejected = reply.class == Class::Rejected && reply.status != 0 || !reply.was_sent();
    let harm = if is_rejected { Harm::Rejected } else { Harm::Fails };
    let evidence = Evidence {
        operation: operation.to_string(),
        server: None,
        text,
        actual: reply.describe_status(),
        expected: "a success".to_string(),
        event: reply.event,
        is_unanswered: reply.has_timed_out,
    };
    symptoms.entry(Symptom { harm, field: operation.to_string() }).or_insert(evidence);
}

/// Adds a symptom if fewer members accept a probe's requests than in the profile. Which ones do
/// may change with the leader.
pub(super) fn compare_replies(probe: &Probe, attempts: &[Attempt<'_>], symptoms: &mut Symptoms) {
    let (actual, expected) = (count_accepting(probe, attempts), probe.acceptance);
    if actual.all >= expected.all && actual.any >= expected.any {
        return;
    }
    let sent = list_of_probe(probe, attempts);
    let failed = Vec::from_iter(sent.iter().filter(|attempt| has_failed(&attempt.reply)));
    let Some(worst) = failed.iter().min_by_key(|attempt| attempt.reply.class == Class::Rejected)
    else {
        return;
    };
    let mut text = worst.reply.describe_failure() + &locate(probe, worst.member);
    if probe.members.len() > 1 {
        let members = probe.members.len();
        text += &format!(
            ", and {} of {members} members accept it, against {} without the fault",
            actual.all, expected.all
        );
    } else if failed.len() < sent.len() {
        text += &format!(" in {} of {} concurrent tries", failed.len(), sent.len());
    }
    add_failure(probe.operation(), &worst.reply, text, symptoms);
}

/// Adds the profile's calls that a round lacks. Another service may have taken a call over.
pub(super) fn compare_calls(
    profile: &WorkProfile,
    seen: &BTreeSet<ServiceCall>,
    symptoms: &mut Symptoms,
) {
    for expected @ ServiceCall { caller, server, shape } in &profile.calls {
        let is_same = |other: &ServiceCall| match shape {
            Some(_) => other.server == *server && other.shape == *shape,
            None => other.server == *server && other.caller == *caller,
        };
        if !seen.iter().any(is_same) {
            let call = match shape {
                Some(shape) => format!("`{}`", shorten(shape)),
                None => "any data".to_string(),
            };
            let evidence = Evidence {
                server: Some(server.clone()),
                text: format!("`{caller}` no longer sends {call} to `{server}`"),
                actual: "no call".to_string(),
                expected: "a call".to_string(),
                ..Evidence::default()
            };
            let field = expected.field();
            symptoms.entry(Symptom { harm: Harm::MissingCall, field }).or_insert(evidence);
        }
    }
}

impl Attempt<'_> {
    /// Describes a field of a view, and the value that it should have.
    fn describe_view(&self, field: &str, member: usize, view: &View, expected: String) -> Evidence {
        let (actual, read) = (describe(view.facts.get(field)), &view.reply.request);
        let result = match field.find('/').map_or("", |start| &field[start..]) {
            "" | "/" => format!("gets {actual}"),
            pointer => format!("has {actual} in `{pointer}`"),
        };
        let text = format!(
            "`{}`{} got {}, and `{read}`{} {result}",
            self.reply.request,
            locate(self.probe, self.member),
            self.reply.describe_status(),
            locate(self.probe, member),
        );
        let operation = self.probe.operation().to_string();
        Evidence {
            operation,
            text,
            actual,
            expected,
            event: view.reply.event,
            ..Evidence::default()
        }
    }

    /// Returns how one member's view of this write differs from the settled one.
    pub(crate) fn compare_view(
        &self,
        key: &ReadKey,
        member: usize,
        view: &View,
    ) -> Option<(Symptom, Evidence)> {
        if view.has_failed() {
            return None;
        }
        let read = &self.probe.reads[key];
        let (harm, field) = read.find_harm(&key.operation, &view.facts, member == self.member)?;
        let mut evidence =
            self.describe_view(&field, member, view, describe(read.settled.get(&field)));
        evidence.text += &format!(", where the run without the fault has {}", evidence.expected);
        Some((Symptom { harm, field }, evidence))
    }

    /// Adds the reads of this write that fail, or on which two members disagree, which is `harm`.
    pub(crate) fn compare_members(&self, views: &Views, harm: Harm, symptoms: &mut Symptoms) {
        for (key, views) in views {
            let (failed, served): (Vec<_>, Vec<_>) =
                views.iter().partition(|(_, view)| view.has_failed());
            // Some servers respond with a 5xx for a resource that does not exist.
            if let Some((member, View { reply, .. })) = failed.first()
                && self.reply.is_success()
            {
                let text = reply.describe_failure() + &locate(self.probe, **member);
                add_failure(&key.operation, reply, text, symptoms);
            }
            for ((member, view), (other, other_view)) in served.iter().zip(served.iter().skip(1)) {
                let differs = |field: &&String| {
                    list_literals(view.facts.get(*field))
                        != list_literals(other_view.facts.get(*field))
                };
                let Some(field) = self.probe.reads[key].agreed.iter().find(differs) else {
                    continue;
                };
                let expected = describe(other_view.facts.get(field));
                let mut evidence = self.describe_view(field, **member, view, expected);
                evidence.text +=
                    &format!(", but {}{}", evidence.expected, locate(self.probe, **other));
                let symptom = Symptom { harm, field: key.operation.clone() };
                symptoms.entry(symptom).or_insert(evidence);
            }
        }
    }

    /// Adds all differences in the reads of a new, acknowledged write.
    pub(super) fn compare_reads(&self, views: &Views, symptoms: &mut Symptoms) {
        self.compare_members(views, Harm::Diverges, symptoms);
        for (key, views) in views {
            let found =
                views.get(&self.member).and_then(|view| self.compare_view(key, self.member, view));
            let Some((mut symptom, mut evidence)) = found else { continue };
            if symptom.harm == Harm::Lost && self.reply.status == ACCEPTED {
                symptom.harm = Harm::Stuck;
            } else if symptom.harm == Harm::Lost {
                evidence.text.insert_str(0, "after the fault, ");
            }
            symptoms.insert(symptom, evidence);
        }
    }
}
