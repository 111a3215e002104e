//! Repros as files: read, compared with what they do now, and written.
//!
//! The invariant: a repro that is read is checked as a scenario is, before anything is run; one
//! that is written is there whole or not at all.

use crate::catalogue::Catalogue;
use crate::console::Console;
use crate::exit::Stop;
use crate::inputs::{self, Chosen, ELSEWHERE};
use squall_engine::plan::Plan;
use squall_engine::run::{Ending, Outcome};
use squall_engine::scenario::Document;
use squall_engine::subject::{PlanError, Planner, Report, Subject};
use squall_engine::trace::Reader;
use squall_explore::repro::{Origin, Parting, Repro, ReproError, TrailReader};
use squall_explore::{Ran, files};
use std::path::Path;

/// How a repro's file ends.
pub(crate) const END: &str = ".json";

/// The repro in a file, and its protocol.
pub(crate) fn read<'a>(
    catalogue: &'a Catalogue,
    path: &str,
) -> Result<(&'a dyn Subject, Repro), Stop> {
    let text = inputs::text_of(path)?;
    let wrong = |error: ReproError| Stop::Words(error.in_file(path));
    let repro = Repro::parse(&text).map_err(wrong)?;
    let protocol = &repro.plan.scenario.protocol;
    let Some(subject) = catalogue.subject(protocol) else {
        let message = format!("this program has no protocol `{protocol}`; {ELSEWHERE}");
        return Err(wrong(ReproError::at("plan.scenario.protocol", &text, message)));
    };
    repro.check(subject, path, &text)?;
    Ok((subject, repro))
}

/// That a repro may be written to a path.
pub(crate) fn check_path(option: &str, path: &str) -> Result<(), Stop> {
    match path.ends_with(END) {
        true => Ok(()),
        false => Err(Stop::Words(format!("{option} {path}: a repro must be a {END} file"))),
    }
}

/// Where the plans of a chosen scenario come from.
pub(crate) fn origin(chosen: &Chosen<'_>, seed: u64, sets: &[String]) -> Origin {
    Origin {
        scenario: chosen.called.clone(),
        seed: seed.to_string(),
        sets: sets.to_vec(),
        text: chosen.planner.document().text().to_string(),
    }
}

/// The scenario that a plan came from, if it can still be read: plans can be drawn from it anew.
pub(crate) fn planner<'a>(subject: &'a dyn Subject, origin: &Origin) -> Option<Planner<'a>> {
    let Origin { scenario, sets, text, .. } = origin;
    if text.is_empty() {
        return None;
    }
    let ready = |mut document: Document| {
        sets.iter().try_for_each(|set| document.set(set)).ok()?;
        Planner::new(subject, document).ok()
    };
    // In a test, a scenario need not say everything that a file has to.
    let in_test = || Document::parse_in_test(scenario, text, subject.facts().protocol).ok();
    let planner = Document::parse(scenario, text).ok().and_then(ready);
    planner.or_else(|| in_test().and_then(ready))
}

/// The plan that the scenario and seed of an origin give.
pub(crate) fn drawn(subject: &dyn Subject, origin: &Origin) -> Option<Plan> {
    planner(subject, origin)?.plan(origin.seed.parse().ok()?).ok()
}

/// Whether the run of a repro says nothing about its bug: it passes, but it is not the run that
/// failed. A change of the code has led it elsewhere.
pub(crate) fn has_strayed(repro: &Repro, outcome: &Outcome) -> bool {
    let is_recorded = repro.digest.as_ref() == Some(&outcome.digest.to_string());
    repro.signature.is_some() && matches!(outcome.ending, Ending::Passed) && !is_recorded
}

/// The plan of the run that a repro was made from, if that can still be drawn.
pub(crate) fn original(subject: &dyn Subject, repro: &Repro) -> Option<Plan> {
    let plan = drawn(subject, &repro.origin)?;
    // A sweep may have added faults, which the scenario alone does not draw.
    let mut faults = repro.plan.faults.iter();
    let is_drawn = |name: &str| plan.faults.iter().any(|fault| fault.name == name);
    faults.all(|fault| is_drawn(&fault.name)).then_some(plan)
}

/// The plan to look at in the place of a repro's own, whose run ended like this.
pub(crate) fn instead(subject: &dyn Subject, repro: &Repro, outcome: &Outcome) -> Option<Plan> {
    has_strayed(repro, outcome).then(|| original(subject, repro)).flatten()
}

/// Says that the run that a repro was made from is taken instead.
pub(crate) fn tell_instead(path: &str, origin: &Origin, console: &mut Console<'_>) {
    let Origin { scenario, seed, .. } = origin;
    console.remark(&format!(
        "squall: {path}: this run has changed and passes; taking the original one, seed {seed} of \
         {scenario}"
    ));
}

/// Writes a repro, whole or not at all.
pub(crate) fn write(path: &str, repro: &Repro) -> Result<(), Stop> {
    files::write(Path::new(path), repro.text()).map_err(Stop::Words)
}

/// How a run of a repro differs from the one that was written, one line each; nothing if it is the
/// same. `reread` shows the run to a reader.
pub(crate) fn changes(
    repro: &Repro,
    ran: &Ran,
    reread: impl FnOnce(&mut dyn Reader) -> Result<Report, PlanError>,
) -> Result<Vec<String>, Stop> {
    let now = ran.report.outcome.digest.to_string();
    let Some(digest) = repro.digest.as_ref().filter(|digest| **digest != now) else {
        return Ok(Vec::new());
    };
    let mut reader = TrailReader::default();
    reread(&mut reader)?;
    let trail = repro.trail.clone().unwrap_or_default();
    let place = match reader.parting(&trail) {
        Some(Parting::At(event)) => format!("the first difference is at #{event}"),
        Some(Parting::Within(after, until)) => {
            format!("the first difference is between #{after} and #{until}")
        }
        None => "no event differs as far as it was recorded".to_string(),
    };
    let mut lines = vec![format!("no longer the recorded run ({digest}): {place}")];
    let unapplied = ran.report.unapplied.iter();
    lines.extend(unapplied.map(|words| format!("no longer applies: {words}")));
    Ok(lines)
}
