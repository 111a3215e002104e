//! Formats a sweep as a JUnit XML report, which GitLab, Jenkins and other CI systems read.
//!
//! Each failure gets its own test case, because most CI systems show only one failure per case. The
//! element's body repeats the message, because some systems ignore the `message` attribute.

use super::exhaustive::describe_coverage;
use super::output::{has_denied_warning, has_unmet_expectations, lacks_expected_violation};
use squall_check::markup::escape_markup;
use squall_explore::sweep::{Summary, SweepStatus, VariantSummary};
use squall_explore::{Failures, Gap, RunVerdict};
use std::fmt::Write;

/// The result of a JUnit test case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CaseStatus {
    Passed,
    Skipped,
    Failure,
    /// The run was undecided or reached a step limit.
    Error,
}

/// A `<testcase>` element of the JUnit report.
pub(super) struct TestCase {
    pub(super) name: String,
    pub(super) seconds: f64,
    pub(super) status: CaseStatus,
    /// The failure's type, its message and additional details. A case that has passed prints the
    /// last two as its output.
    pub(super) failure_text: [String; 3],
}

pub(super) fn format_junit_report(cases: &[TestCase]) -> String {
    let count = |status: CaseStatus| cases.iter().filter(|case| case.status == status).count();
    let (failures, errors) = (count(CaseStatus::Failure), count(CaseStatus::Error));
    let seconds: f64 = cases.iter().map(|case| case.seconds).sum();
    let mut text = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
         <testsuite name=\"squall\" tests=\"{}\" failures=\"{failures}\" errors=\"{errors}\" \
         skipped=\"{}\" time=\"{seconds:.3}\">\n",
        cases.len(),
        count(CaseStatus::Skipped),
    );
    for case in cases {
        let TestCase { name, seconds, status, failure_text } = case;
        let [failure_type, message, details] = failure_text.each_ref().map(|text| escape_xml(text));
        let body = match status {
            CaseStatus::Passed if message.is_empty() => String::new(),
            CaseStatus::Passed => format!("    <system-out>{message}\n{details}</system-out>\n"),
            CaseStatus::Skipped => "    <skipped/>\n".to_string(),
            CaseStatus::Failure | CaseStatus::Error => {
                let element = if *status == CaseStatus::Error { "error" } else { "failure" };
                let open = format!("<{element} type=\"{failure_type}\" message=\"{message}\">");
                format!("    {open}{message}\n{details}</{element}>\n")
            }
        };
        let name = escape_xml(name);
        write!(
            text,
            "  <testcase classname=\"squall\" name=\"{name}\" time=\"{seconds:.3}\">\n\
             {body}  </testcase>\n"
        )
        .expect("writing to a String cannot fail");
    }
    text + "</testsuite>\n"
}

/// Escapes a string as XML 1.0 character data and removes terminal escape sequences.
fn escape_xml(text: &str) -> String {
    // `escaped` replaces control characters. U+FFFE and U+FFFF are the only other characters that
    // XML forbids.
    let stripped = anstream::adapter::strip_str(text).to_string();
    escape_markup(&stripped).replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}")
}

/// Returns the test cases of a scenario variant: one for each failure, or a single passing or
/// skipped case if there are no failures.
pub(super) fn variant_test_cases(summary: &Summary, variant: &VariantSummary) -> Vec<TestCase> {
    let cell = variant.cell.iter().map(|(key, value)| format!(" {key}={value}"));
    let name = format!("{}{}", variant.scenario, cell.collect::<String>());
    let failures = variant.tally.failures.iter();
    let mut cases: Vec<TestCase> = failures
        .filter(|(_, failures)| failures.judgement != RunVerdict::AsExpected)
        .filter_map(|(symptom, failures)| {
            failure_test_case(summary, variant, &name, (symptom, failures))
        })
        .collect();
    let is_unmet = has_unmet_expectations(summary, variant);
    if is_unmet || has_denied_warning(summary, variant) {
        let kind = if is_unmet { "vacuous" } else { "denied" };
        let missing: Vec<String> = match lacks_expected_violation(summary, variant) {
            true => vec!["the expected violation did not occur".to_string()],
            false => variant.tally.gaps().iter().map(Gap::message).collect(),
        };
        let failure_text = [kind.to_string(), missing.join("; "), run_count(variant.tally.runs)];
        cases.push(TestCase {
            name: name.clone(),
            seconds: 0.0,
            status: CaseStatus::Failure,
            failure_text,
        });
    }
    if variant.tally.is_cut_short() {
        let covered = describe_coverage(summary, variant).join("; ");
        let failure_text = ["undecided".to_string(), covered, run_count(variant.tally.runs)];
        let status = CaseStatus::Error;
        cases.push(TestCase { name: name.clone(), seconds: 0.0, status, failure_text });
    }
    if summary.state == SweepStatus::Interrupted
        && variant.tally.runs > 0
        && !variant.tally.is_cut_short()
    {
        let message = "the sweep was interrupted, or shards are missing".to_string();
        let failure_text = ["incomplete".to_string(), message, run_count(variant.tally.runs)];
        let status = CaseStatus::Error;
        cases.push(TestCase { name: name.clone(), seconds: 0.0, status, failure_text });
    }
    if cases.is_empty() {
        let status = if variant.tally.runs == 0 { CaseStatus::Skipped } else { CaseStatus::Passed };
        cases.push(TestCase { name, seconds: 0.0, status, failure_text: Default::default() });
    }
    cases[0].seconds = variant.tally.wall_ns as f64 / 1e9;
    cases
}

/// Returns the test case for a failure, or `None` if the failure is in the baseline.
fn failure_test_case(
    summary: &Summary,
    variant: &VariantSummary,
    name: &str,
    (symptom, failures): (&String, &Failures),
) -> Option<TestCase> {
    let signature = failures.signature(symptom);
    let property = signature.split('/').next();
    let related = summary.groups.iter().filter(|group| {
        group.scenario == variant.scenario
            && group.signature.split('/').next() == property
            && group.cause == failures.cause
    });
    // If no group has this signature, it was merged into a related group as a variant.
    let has_group = related.clone().any(|group| group.signature == signature);
    let mut groups = related.filter(|group| !has_group || group.signature == signature).peekable();
    let message = groups.peek().map_or(symptom.clone(), |group| group.sentence.clone());
    // The failure may belong to several groups. Omit it only if all of them are in the baseline.
    if groups.peek().is_some() && groups.all(|group| group.known) {
        return None;
    }
    let status = match failures.judgement {
        RunVerdict::Undecided | RunVerdict::OutOfSteps => CaseStatus::Error,
        _ => CaseStatus::Failure,
    };
    let details = format!("{}, such as seed {}", run_count(failures.runs), failures.example);
    let failure_text = [signature.to_string(), message, details];
    Some(TestCase { name: format!("{name}: {symptom}"), seconds: 0.0, status, failure_text })
}

pub(super) fn run_count(run_count: u64) -> String {
    crate::output::formatting::format_count(run_count, "run")
}

#[cfg(test)]
mod tests {
    use super::escape_xml;

    #[test]
    fn terminal_escape_sequences_are_stripped() {
        let text = "\x1b[1;31mERROR\x1b[0m \x1b]0;title\x07<b>]]> & \"é\"";
        assert_eq!(escape_xml(text), "ERROR &lt;b&gt;]]&gt; &amp; &quot;é&quot;");
    }

    #[test]
    fn escaped_text_contains_only_valid_xml_characters() {
        // The characters that XML 1.0 allows (its `Char` grammar rule), except markup characters.
        let is_allowed = |ch: char| match ch {
            '<' | '>' | '"' => false,
            '\t' | '\n' | '\r' | ' '..='\u{d7ff}' | '\u{e000}'..='\u{fffd}' => true,
            _ => ch >= '\u{10000}',
        };
        for ch in '\0'..='\u{10100}' {
            let text = escape_xml(&format!("a{ch}b"));
            assert!(text.chars().all(is_allowed), "{ch:?} becomes {text:?}");
        }
    }
}
