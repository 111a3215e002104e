//! Suggests why no run reached an assertion of a real program.

use super::{Coverage, Gap, MissingCoverage};
use squall_engine::scenario::error::closest_match;

impl Coverage {
    /// Describes missing coverage. The ids of a program's assertions cannot be validated before a
    /// run, and a misconfigured program often runs without reaching any.
    pub(super) fn gap_for(&self, missing: &MissingCoverage) -> Gap {
        let gap = Gap::from_missing(missing);
        let MissingCoverage::Point(name) = missing else { return gap };
        let has_programs = self.looked.contains_key("runs") && self.reached.contains_key("restart");
        if !has_programs {
            return gap;
        }
        let reached = self.reached.iter().filter(|(_, seen)| seen.runs > 0 && !seen.asked);
        gap.with_fix(match closest_match(name, reached.map(|(name, _)| name.as_str())) {
            Some(similar) => format!("did you mean `{similar}`?"),
            None => "check with `--seed 0 --logs` or `--seed 0 --events` that the programs work \
                     together; if they do, run more seeds"
                .to_string(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreached_assertion_suggests_similar_id() {
        let mut coverage = Coverage { runs: 3, ..Coverage::default() };
        coverage.looked.insert("runs".to_string(), 3);
        for (name, runs, asked) in [("restart", 0, false), ("paid", 3, false), ("payd", 0, true)] {
            let count = crate::results::coverage::CoverageCount { runs, asked };
            coverage.reached.insert(name.to_string(), count);
        }
        assert_eq!(coverage.gaps(true)[0].fix.as_deref(), Some("did you mean `paid`?"));
    }
}
