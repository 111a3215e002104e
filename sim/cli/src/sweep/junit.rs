//! Formats a sweep as a JUnit XML report, which GitLab, Jenkins and other CI systems read.
//!
//! Each failure gets its own test case, because most CI systems show only one failure per case. The
//! element's body repeats the message, because some systems ignore the `message` attribute.

use super::files::lacks;
use squall_check::markup::escaped;
use squall_explore::sweep::{Finding, LaneSummary, Summary};
use squall_explore::{Failures, Gap, Judgement};
use std::fmt::Write;

/// The result of a JUnit test case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Passed,
    Skipped,
    Failure,
    /// The run was undecided or reached a step limit.
    Error,
}

/// A `<testcase>` element of the JUnit report.
struct Case {
    name: String,
    seconds: f64,
    kind: Kind,
    /// The failure's type, its message and additional details, in that order.
    told: [String; 3],
}

pub(super) fn junit(summary: &Summary) -> String {
    let cases: Vec<Case> = summary.lanes.iter().flat_map(|lane| cases(summary, lane)).collect();
    let count = |kind: Kind| cases.iter().filter(|case| case.kind == kind).count();
    let (failures, errors) = (count(Kind::Failure), count(Kind::Error));
    let seconds: f64 = cases.iter().map(|case| case.seconds).sum();
    let mut text = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
         <testsuite name=\"squall\" tests=\"{}\" failures=\"{failures}\" errors=\"{errors}\" \
         skipped=\"{}\" time=\"{seconds:.3}\">\n",
        cases.len(),
        count(Kind::Skipped),
    );
    for case in &cases {
        let Case { name, seconds, kind, told } = case;
        let [word, sentence, more] = told.each_ref().map(|text| xml_text(text));
        let inside = match kind {
            Kind::Passed => String::new(),
            Kind::Skipped => "    <skipped/>\n".to_string(),
            Kind::Failure | Kind::Error => {
                let element = if *kind == Kind::Error { "error" } else { "failure" };
                let open = format!("<{element} type=\"{word}\" message=\"{sentence}\">");
                format!("    {open}{sentence}\n{more}</{element}>\n")
            }
        };
        let name = xml_text(name);
        write!(
            text,
            "  <testcase classname=\"squall\" name=\"{name}\" time=\"{seconds:.3}\">\n\
             {inside}  </testcase>\n"
        )
        .expect("writing to a String cannot fail");
    }
    text + "</testsuite>\n"
}

/// Escapes a string as XML 1.0 character data and removes terminal escape sequences.
fn xml_text(text: &str) -> String {
    // `escaped` replaces control characters. U+FFFE and U+FFFF are the only other characters that
    // XML forbids.
    let plain = anstream::adapter::strip_str(text).to_string();
    escaped(&plain).replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}")
}

/// Returns the test cases of a scenario variant: one for each failure, or a single passing or
/// skipped case if there are no failures.
fn cases(summary: &Summary, lane: &LaneSummary) -> Vec<Case> {
    let cell = lane.cell.iter().map(|(key, value)| format!(" {key}={value}"));
    let name = format!("{}{}", lane.scenario, cell.collect::<String>());
    let failures = lane.tally.failures.iter();
    let mut cases: Vec<Case> = failures
        .filter(|(_, failures)| failures.judgement != Judgement::AsExpected)
        .filter_map(|(symptom, failures)| failed(summary, lane, &name, (symptom, failures)))
        .collect();
    if lacks(lane) {
        let missing: Vec<String> = match lane.tally.not_come() {
            true => vec!["the expected violation did not occur".to_string()],
            false => lane.tally.gaps().iter().map(Gap::sentence).collect(),
        };
        let told = ["vacuous".to_string(), missing.join("; "), runs(lane.tally.runs)];
        cases.push(Case { name: name.clone(), seconds: 0.0, kind: Kind::Failure, told });
    }
    if cases.is_empty() {
        let kind = if lane.tally.runs == 0 { Kind::Skipped } else { Kind::Passed };
        cases.push(Case { name, seconds: 0.0, kind, told: Default::default() });
    }
    cases[0].seconds = lane.tally.wall_ns as f64 / 1e9;
    cases
}

/// Returns the test case for a failure, or `None` if the failure is in the baseline.
fn failed(
    summary: &Summary,
    lane: &LaneSummary,
    name: &str,
    (symptom, failures): (&String, &Failures),
) -> Option<Case> {
    let signature = failures.signature(symptom);
    let is_it = |group: &&Finding| {
        group.scenario == lane.scenario
            && group.signature == signature
            && group.cause == failures.cause
    };
    let mut groups = summary.groups.iter().filter(is_it).peekable();
    let sentence = groups.peek().map_or(symptom.clone(), |group| group.sentence.clone());
    // If several groups match, report the failure unless all of them are in the baseline.
    if groups.peek().is_some() && groups.all(|group| group.known) {
        return None;
    }
    let kind = match failures.judgement {
        Judgement::Undecided | Judgement::OutOfSteps => Kind::Error,
        _ => Kind::Failure,
    };
    let more = format!("{}, such as seed {}", runs(failures.runs), failures.example);
    let told = [signature.to_string(), sentence, more];
    Some(Case { name: format!("{name}: {symptom}"), seconds: 0.0, kind, told })
}

fn runs(runs: u64) -> String {
    crate::words::count(runs, "run")
}

#[cfg(test)]
mod tests {
    use super::xml_text;

    #[test]
    fn escape_sequences_are_removed_whole() {
        let text = "\x1b[1;31mERROR\x1b[0m \x1b]0;title\x07<b>]]> & \"é\"";
        assert_eq!(xml_text(text), "ERROR &lt;b&gt;]]&gt; &amp; &quot;é&quot;");
    }

    #[test]
    fn every_character_becomes_one_that_xml_allows() {
        // The `Char` production of XML 1.0, excluding markup characters.
        let is_allowed = |letter: char| match letter {
            '<' | '>' | '"' => false,
            '\t' | '\n' | '\r' | ' '..='\u{d7ff}' | '\u{e000}'..='\u{fffd}' => true,
            _ => letter >= '\u{10000}',
        };
        for letter in '\0'..='\u{10100}' {
            let text = xml_text(&format!("a{letter}b"));
            assert!(text.chars().all(is_allowed), "{letter:?} becomes {text:?}");
        }
    }
}
