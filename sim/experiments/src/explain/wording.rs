//! Puts differences into words.

use super::introduction::Origin;
use crate::compare::differences::{Change, Difference};
use crate::data::{Failure, Reason, RecordedFailure, Reply, Trial, Verdict, shorten};
use std::collections::BTreeMap;

pub(crate) const DIFFERENCES_MAX: usize = 12;
impl Verdict {
    /// Records a failure that is in no data. `other_side` names the runs that lack it.
    pub(crate) fn fail_without_field(
        &mut self,
        reason: Reason,
        sentence: String,
        difference: Difference,
        other_side: &str,
    ) {
        self.result.failure = Some(RecordedFailure::new(reason, Vec::new()));
        self.comparison.title = None;
        self.comparison.sides = ["this run".to_string(), other_side.to_string()];
        self.fail(reason, sentence, &[difference]);
    }

    /// Records that the first of `differences` is a failure, and returns that failure.
    pub(crate) fn fail(
        &mut self,
        reason: Reason,
        sentence: String,
        differences: &[Difference],
    ) -> &mut Failure {
        let to_row = |Difference { field, actual, expected, .. }| [field, actual, expected];
        let shown = differences.iter().take(DIFFERENCES_MAX).cloned();
        self.comparison.differences = shown.map(to_row).collect();
        (self.is_effective, self.comparison.vacuous) = (true, None);
        let Difference { field, event, .. } = &differences[0];
        self.result.fields = vec![field.clone()];
        let witnesses = Vec::from_iter(*event);
        self.failure.insert(Failure { reason, cause: field.clone(), sentence, witnesses })
    }
}

impl Difference {
    pub(crate) fn describe(&self) -> String {
        let is_row = self.table.is_some();
        match self.pointer() {
            "" if is_row => format!("{} has {}", self.read, self.actual),
            "" => format!("`{}` gets {}", self.read, self.actual),
            pointer if is_row => {
                format!(
                    "{} has {} in `{}`",
                    self.read,
                    self.actual,
                    pointer.trim_start_matches("/*/")
                )
            }
            pointer => format!("`{}` has {} in `{pointer}`", self.read, self.actual),
        }
    }
}

/// Returns the letter by which messages refer to a client's request.
pub(crate) fn letter(client: u32) -> &'static str {
    if client == 0 { "A" } else { "B" }
}

pub(crate) fn describe_order(order: &[u32]) -> String {
    match order {
        [] => "no request".to_string(),
        [only] => format!("{} alone", letter(*only)),
        [first, .., second] => format!("{} then {}", letter(*first), letter(*second)),
    }
}

pub(crate) fn describe_replies(trial: &Trial) -> String {
    let replies = trial
        .replies
        .iter()
        .map(|(client, reply)| format!("{} got {}", letter(*client), reply.describe_status()));
    Vec::from_iter(replies).join(" and ")
}

/// Quotes a field that a successful response has only with a fault. Only the user knows whether
/// it marks an error.
pub(crate) fn describe_new_field(
    replies: &BTreeMap<u32, Reply>,
    usual: &BTreeMap<u32, Reply>,
) -> Option<String> {
    replies.iter().filter(|(_, reply)| reply.is_success()).find_map(|(client, reply)| {
        let usual = &usual.get(client).filter(|reply| reply.is_success())?.body;
        let mut fields = reply.body.as_object()?.iter();
        let (name, value) =
            fields.find(|(name, value)| !value.is_null() && usual[name].is_null())?;
        Some(format!(
            "Only with the fault, {}'s response has `{}`. If that field marks an error, declare it \
             in `config.success`.",
            letter(*client),
            shorten(&format!("{name}: {value}"))
        ))
    })
}

/// Returns the title of a race, if its first difference tells the kind of harm.
pub(super) fn name_harm(
    trial: &Trial,
    difference: &Difference,
    [actual, expected]: [Option<Origin>; 2],
) -> Option<&'static str> {
    let is_deletion = |reply: &Reply| reply.is_success() && reply.method == "DELETE";
    let have_succeeded = trial.replies.values().filter(|reply| reply.is_success()).count() == 2;
    if difference.is_status() {
        return have_succeeded.then_some("Both requests succeed, but only one should");
    }
    let is_number = |text: &str| text.parse::<f64>().is_ok();
    let is_counter = is_number(&difference.actual) && is_number(&difference.expected);
    match difference.change {
        Change::Missing => Some("Data is missing after a race"),
        Change::Error => Some("A read fails after a race"),
        Change::Value if difference.is_extra => {
            trial.replies.values().any(is_deletion).then_some("Data outlives its deletion")
        }
        Change::Value => {
            let is_lost = is_counter || actual == Some(Origin::Old) || expected.is_some();
            (have_succeeded && is_lost).then_some("Lost update")
        }
    }
}

pub(crate) fn capitalize(text: &str) -> String {
    let mut characters = text.chars();
    characters.next().into_iter().flat_map(char::to_uppercase).chain(characters).collect()
}

/// Describes the replies of a trial, and its first difference from the sequential run `order`.
pub(super) fn describe_harm(
    trial: &Trial,
    order: &[u32],
    first: &Difference,
    origins: [Option<Origin>; 2],
) -> String {
    let [actual, expected] = origins
        .map(|origin| origin.map_or(String::new(), |origin| format!(" ({})", origin.describe())));
    let reference = match order {
        [] => "Without the request".to_string(),
        [only] if trial.replies.len() == 1 => format!("If nothing disturbs {}", letter(*only)),
        [only] => format!("If only {} is sent", letter(*only)),
        [first, .., second] => {
            format!("If {} is sent after {} has ended", letter(*second), letter(*first))
        }
    };
    let (replies, value) = (describe_replies(trial), &first.expected);
    if first.is_status() {
        return format!("{replies}. {reference}, the result is {value}.");
    }
    format!(
        "{replies}. Then {}{actual}. {reference}, the result is {value}{expected}.",
        first.describe()
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::Class;
    use serde_json::json;

    #[test]
    fn field_that_only_a_fault_adds_to_a_success_is_quoted() {
        let to_replies = |class, body| [(0, Reply { class, body, ..Reply::default() })].into();
        let usual = to_replies(Class::Succeeded, json!({ "id": 1, "error": null }));
        let describe = |class, body| describe_new_field(&to_replies(class, body), &usual);
        let remark = describe(Class::Succeeded, json!({ "error": "refused" })).unwrap();
        assert!(remark.contains(r#"A's response has `error: "refused"`"#), "{remark}");
        assert_eq!(describe(Class::Succeeded, json!({ "id": 2, "error": null })), None);
        assert_eq!(describe(Class::Unknown, json!({ "error": "refused" })), None);
    }
}
