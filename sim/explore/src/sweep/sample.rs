//! Shrinks a run of a failure group and looks it up in the baseline using the fingerprint format of
//! version 0.1.0.

use super::Sample;
use crate::fingerprint::Fingerprint;
use crate::fingerprint::legacy::Variants;
use crate::past::PastReader;
use crate::shrink::{Effort, Run, Shrunk, shrink};
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::subject::{PlanError, Subject};
use squall_engine::trace::Reader;
use std::collections::BTreeSet;

/// A run of a failure group after shrinking.
pub(super) struct ShrunkSample {
    pub(super) shrunk: Shrunk,
    /// Whether the baseline contains this run under a version 0.1.0 fingerprint.
    pub(super) has_legacy_entry: bool,
}

/// Shrinks a run, or returns `None` if it no longer reproduces its failure. `known` holds the
/// baseline's fingerprints for the run's symptom.
pub(super) fn shrink_sample(
    subject: &dyn Subject,
    Sample { finding, repro }: &Sample,
    known: &BTreeSet<Fingerprint>,
    effort: Effort<'_>,
    run: &mut Run<'_>,
) -> Option<ShrunkSample> {
    let (mut variants, mut is_first) = (Variants::default(), true);
    let mut observed_run = |plan: &Plan, reader: Option<&mut dyn Reader>| {
        let ran = run(plan, reader)?;
        let fails_alike = finding.is_shown_by(&ran);
        if std::mem::take(&mut is_first) && !fails_alike {
            return Err(PlanError("the run has changed".to_string()));
        }
        if fails_alike && !known.is_empty() {
            let mut past = PastReader::default();
            let ran = run(plan, Some(&mut past))?;
            variants.add(plan, &ran.report.outcome, &past);
        }
        Ok(ran)
    };
    let shrunk = shrink(subject, &repro.plan, effort, &mut observed_run, &mut |_, _, _| {}).ok()?;
    let mut has_legacy_entry = false;
    if !known.is_empty() {
        let mut past = PastReader::default();
        let ran = run(&shrunk.plan, Some(&mut past)).ok()?;
        if let Ending::Violated(violation) = &ran.report.outcome.ending {
            let possible = variants.fingerprints(&shrunk.plan, violation, &past);
            has_legacy_entry = !possible.is_disjoint(known);
        }
    }
    Some(ShrunkSample { shrunk, has_legacy_entry })
}
