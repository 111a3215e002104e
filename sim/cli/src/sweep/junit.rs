//! A sweep as JUnit wrote its reports: what GitLab, Jenkins and others read.
//!
//! Each failure is a case of its own, since most readers show one a case; its text says all that
//! there is to say, since some do not show its message.

use super::files::lacks;
use squall_check::markup::escaped;
use squall_explore::sweep::{Finding, LaneSummary, Summary};
use squall_explore::{Failures, Gap, Judgement};
use std::fmt::Write;

/// What a reader counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Passed,
    Skipped,
    Failure,
    /// Nothing was judged.
    Error,
}

/// One case.
struct Case {
    name: String,
    seconds: f64,
    kind: Kind,
    /// What went wrong, in a word, in a sentence, and whatever else there is to say.
    told: [String; 3],
}

/// The text of the file.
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
        .expect("a string can be written to");
    }
    text + "</testsuite>\n"
}

/// Any text as XML 1.0 character data, without terminal escape sequences.
fn xml_text(text: &str) -> String {
    // `escaped` replaces control characters. These two are the only others that XML forbids.
    let plain = anstream::adapter::strip_str(text).to_string();
    escaped(&plain).replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}")
}

/// The cases of a scenario, or of a cell of its grid: one if all is well, else one a failure.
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

/// The case of a failure; none if it is known.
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
    // Of several shapes, one that is not known is enough.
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
        // The production `Char` of XML 1.0, without what would be markup.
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
