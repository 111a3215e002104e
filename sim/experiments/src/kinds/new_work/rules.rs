//! Decides what the symptoms of new work mean, with a control and a confirmation.

use super::rounds::CONFIRMATION;
use crate::compare::differences::Difference;
use crate::compare::judge::Judge;
use crate::data::{
    Delay, Evidence, Experiment, Extension, Harm, Reason, Symptom, Symptoms, Trial, Verdict,
};
use crate::kinds::fault::rules::{STUCK, WRITE_LOST};
use crate::kinds::recovery::STILL_FAILS;
use crate::kinds::replicas::REPLICAS_DIFFER;
use squall_engine::plan::Plan;
use squall_engine::scenario::Waiver;
use squall_engine::subject::PlanError;
use std::sync::Arc;

/// Performs a further run that ends with the check.
pub(crate) type Rerun<'a> = &'a dyn Fn() -> Result<Option<Arc<Trial>>, PlanError>;

impl Harm {
    fn to_reason(self) -> Reason {
        match self {
            Harm::Fails | Harm::Rejected => STILL_FAILS,
            Harm::Diverges | Harm::Conflicts => REPLICAS_DIFFER,
            Harm::Lost => WRITE_LOST,
            Harm::Stuck => STUCK,
            Harm::Unreplicated => Reason::Warning(Waiver::UnreplicatedWrite),
            Harm::StaleRead => Reason::Warning(Waiver::StaleRead),
            Harm::OtherValue => Reason::Warning(Waiver::PartialEffect),
            Harm::MissingCall => Reason::Warning(Waiver::MissingCalls),
        }
    }

    fn title(self) -> &'static str {
        match self {
            Harm::Fails | Harm::Rejected => "Requests keep failing afterwards",
            Harm::Diverges => "The replicas disagree afterwards",
            Harm::Conflicts => "The replicas disagree after each has got a write to one resource",
            Harm::Lost => "An acknowledged write is lost",
            Harm::Stuck => "New work is stuck afterwards",
            Harm::Unreplicated => "A write is lost, as asynchronous replication allows",
            Harm::StaleRead => "Meanwhile, a read got old data",
            Harm::OtherValue => "New writes end differently afterwards",
            Harm::MissingCall => "New writes cause less work afterwards",
        }
    }
}

/// The symptoms of a run, and what is needed to judge them.
pub(crate) struct Case<'a> {
    pub(crate) symptoms: Symptoms,
    /// A sentence about the fault, and any about what it has left behind.
    pub(crate) fault: String,
    pub(crate) remarks: Vec<String>,
    /// The service that was down. A missing call to it is closer to the cause than other calls.
    pub(crate) dependency: Option<String>,
    pub(crate) control: Rerun<'a>,
    pub(crate) confirmation: Confirmation<'a>,
    /// Orders the warnings: those that fail the run come first, and allowed ones last.
    pub(crate) rank: &'a dyn Fn(Waiver) -> u8,
}

pub(crate) enum Confirmation<'a> {
    Run(Rerun<'a>),
    Deferred,
    /// Every symptom is this warning.
    Waived(Waiver),
}

/// What the control and the confirmation have shown about the symptoms of a run.
#[derive(Default)]
pub(crate) struct Decision {
    /// The symptoms that the run without faults has too.
    pub(crate) explained: Symptoms,
    /// How long each other violation has lasted.
    pub(crate) delays: Vec<Delay>,
}

struct Finding<'a> {
    reason: Reason,
    symptom: &'a Symptom,
    evidence: &'a Evidence,
    delay: Option<Delay>,
}

impl Case<'_> {
    fn classify(&self) -> Result<Vec<Finding<'_>>, PlanError> {
        let has_violation = self.symptoms.keys().any(|symptom| symptom.harm.is_violation());
        let longer = match self.confirmation {
            Confirmation::Run(run) if has_violation => run()?,
            _ => None,
        };
        let mut findings = Vec::new();
        for (symptom, evidence) in &self.symptoms {
            let reason = symptom.harm.to_reason();
            let (reason, delay) = match self.confirmation {
                Confirmation::Waived(code) => (Reason::Warning(code), None),
                _ if !symptom.harm.is_violation() => (reason, None),
                Confirmation::Deferred => (reason, Some(Delay::Deferred)),
                Confirmation::Run(_) => {
                    let report = longer.as_ref().and_then(|trial| trial.work.as_ref());
                    let delay = report.and_then(|report| report.delays.get(symptom)).copied();
                    let delay = delay.unwrap_or(Delay::Unknown);
                    (delay.to_reason(reason), Some(delay))
                }
            };
            findings.push(Finding { reason, symptom, evidence, delay });
        }
        findings.sort_by_key(|finding| match finding.reason {
            Reason::Violation(_) => None,
            Reason::Warning(code) => Some((self.rank)(code)),
        });
        Ok(findings)
    }

    /// Removes and returns the symptoms in the fields that have one without faults too.
    fn take_explained(&mut self, usual: &Symptoms, verdict: &mut Verdict) -> Symptoms {
        let mut explained = Symptoms::new();
        for (Symptom { harm, field }, Evidence { text, .. }) in usual {
            let count = explained.len();
            explained.extend(self.symptoms.extract_if(.., |symptom, _| {
                let is_explained = match harm {
                    Harm::Conflicts => false,
                    Harm::StaleRead => symptom.harm == Harm::StaleRead,
                    _ => true,
                };
                symptom.field == *field && is_explained
            }));
            if explained.len() > count {
                verdict.comparison.notes.push(format!(
                    "`{field}` changes over time, so its recovery is not checked: {text}"
                ));
            }
        }
        explained
    }

    /// Fails the verdict if the control lacks a symptom.
    pub(crate) fn decide(mut self, verdict: &mut Verdict) -> Result<Decision, PlanError> {
        if self.symptoms.is_empty() {
            return Ok(Decision::default());
        }
        let control = (self.control)()?;
        let Some(usual) = control.as_ref().and_then(|trial| trial.work.as_ref()) else {
            verdict.undecided =
                Some("new work differs, but a program failed in the run without faults".into());
            return Ok(Decision { delays: vec![Delay::Unknown], ..Decision::default() });
        };
        let explained = self.take_explained(&usual.symptoms, verdict);
        let findings = self.classify()?;
        let delays = findings.iter().filter_map(|finding| finding.delay).collect();
        let Some(Finding { reason, symptom, evidence, delay }) = findings.first() else {
            return Ok(Decision { explained, delays });
        };
        let mut sentences =
            vec![self.fault.clone(), format!("{}: {}.", symptom.harm.title(), evidence.text)];
        let missing = findings[1..]
            .iter()
            .filter(|other| other.symptom.harm == Harm::MissingCall)
            .min_by_key(|call| call.evidence.server != self.dependency);
        sentences.extend(missing.map(|call| format!("{}.", call.evidence.text)));
        sentences.extend_from_slice(&self.remarks);
        sentences.extend(delay.map(|delay| delay.describe_wait(CONFIRMATION)));
        let difference =
            Difference::new(&symptom.field, evidence.actual.clone(), evidence.expected.clone());
        let difference = Difference { event: evidence.event, ..difference };
        let other_side = if symptom.harm.to_reason() == REPLICAS_DIFFER {
            "another replica"
        } else {
            "without the fault"
        };
        verdict.fail_without_field(*reason, sentences.join(" "), difference, other_side);
        let violations =
            findings.iter().filter(|other| matches!(other.reason, Reason::Violation(_)));
        verdict.result.add_fields(violations.map(|other| &other.symptom.field));
        if verdict.comparison.operations.is_empty() {
            let operation =
                if evidence.operation.is_empty() { &symptom.field } else { &evidence.operation };
            verdict.comparison.operations.clone_from(operation);
        }
        if let Some(recorded) = &mut verdict.result.failure {
            recorded.probed = Some(symptom.field.clone());
        }
        Ok(Decision { explained, delays })
    }
}

fn rank_warning(fails: bool, is_allowed: bool) -> u8 {
    u8::from(!fails) + u8::from(is_allowed)
}

/// What an experiment has done before its rounds.
pub(crate) struct Context {
    /// The experiment with the rounds, and the same without its fault.
    pub(crate) experiment: Experiment,
    pub(crate) control: Experiment,
    pub(crate) fault: String,
    pub(crate) remarks: Vec<String>,
    pub(crate) dependency: Option<String>,
    /// The warning that replaces any violation.
    pub(crate) waiver: Option<Waiver>,
}

pub(crate) fn judge_experiment(
    judge: &Judge<'_>,
    trial: &Trial,
    context: Context,
    verdict: &mut Verdict,
) -> Result<Decision, PlanError> {
    let Context { experiment, control, fault, remarks, dependency, waiver } = context;
    let extended = Experiment { extension: Some(Extension::Work), ..experiment };
    let confirm = || judge.run_control(&extended);
    let case = Case {
        symptoms: trial.work.as_ref().map(|report| report.symptoms.clone()).unwrap_or_default(),
        fault,
        remarks,
        dependency,
        control: &|| judge.run_control(&control),
        confirmation: match waiver {
            Some(code) => Confirmation::Waived(code),
            None if judge.defers_confirmation => Confirmation::Deferred,
            None => Confirmation::Run(&confirm),
        },
        rank: &|code| rank_warning(judge.fails_with(code), judge.allows(code)),
    };
    let decision = case.decide(verdict)?;
    if decision.delays.iter().any(|delay| matches!(delay, Delay::Deferred)) {
        judge.has_deferred.set(true);
    }
    Ok(decision)
}

/// Judges the rounds at the end of a seed. `control` runs the seed without its faults, and
/// `confirmation` runs it again with the wait for a recovery.
pub fn judge_seed(
    plan: &Plan,
    trial: &Trial,
    control: Rerun<'_>,
    confirmation: Rerun<'_>,
) -> Result<Verdict, PlanError> {
    let mut symptoms =
        trial.work.as_ref().map(|report| report.symptoms.clone()).unwrap_or_default();
    // The workloads of a seed and of its control leave different data, such as settings or stock.
    let changed =
        Vec::from_iter(symptoms.keys().filter(|symptom| symptom.harm == Harm::OtherValue).cloned());
    symptoms.retain(|symptom, _| {
        symptom.harm != Harm::Rejected && changed.iter().all(|other| other.field != symptom.field)
    });
    let case = Case {
        symptoms,
        fault: "The faults have ended.".to_string(),
        remarks: Vec::new(),
        dependency: None,
        control,
        confirmation: Confirmation::Run(confirmation),
        rank: &|code| {
            rank_warning(plan.checks.denies(code.name()), plan.checks.allows(code.name()))
        },
    };
    let mut verdict = Verdict::default();
    case.decide(&mut verdict)?;
    if let Some(failure) = &mut verdict.failure {
        failure.add_operations(&verdict.comparison.operations);
    }
    Ok(verdict)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::WorkReport;

    #[test]
    fn message_names_the_missing_call_to_the_dependency() {
        let mut symptoms = Symptoms::new();
        symptoms.insert(Symptom { harm: Harm::Stuck, field: "status".into() }, Evidence::default());
        for server in ["postgres", "rabbitmq"] {
            let text = format!("No call goes to {server}");
            let evidence = Evidence { server: Some(server.into()), text, ..Evidence::default() };
            symptoms.insert(Symptom { harm: Harm::MissingCall, field: server.into() }, evidence);
        }
        let control = Arc::new(Trial { work: Some(WorkReport::default()), ..Trial::default() });
        let case = Case {
            symptoms,
            fault: String::new(),
            remarks: Vec::new(),
            dependency: Some("rabbitmq".into()),
            control: &|| Ok(Some(control.clone())),
            confirmation: Confirmation::Deferred,
            rank: &|_| 0,
        };
        let mut verdict = Verdict::default();
        case.decide(&mut verdict).unwrap();
        let sentence = verdict.failure.unwrap().sentence;
        assert!(sentence.contains("No call goes to rabbitmq."), "{sentence}");
    }
}
