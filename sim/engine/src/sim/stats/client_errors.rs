//! The errors that real programs returned to clients. [`Stats`] cannot gain fields, so they are
//! stored as the parts of a measure.

use super::{MeasureStats, Stats, Tally};
use crate::base::measure::Distribution;
use serde::{Deserialize, Serialize};

/// The name of the measure. No protocol's measure has a space in its name.
pub(super) const NAME: &str = "client errors";
/// Maximum number of error kinds that are counted separately.
const MAX_KINDS: usize = 128;

/// Counts errors by their text. Digits are ignored, except in the first word (the status code).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ErrorCounts {
    /// The number of all errors.
    pub total: u64,
    /// At most `MAX_KINDS` kinds. The smallest keys are kept, so that run order does not matter.
    kinds: Vec<ErrorKind>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct ErrorKind {
    key: String,
    example: String,
    count: u64,
}

impl ErrorCounts {
    /// Counts one error.
    pub fn record(&mut self, text: &str) {
        self.total += 1;
        self.add(text, 1);
    }

    /// Adds the errors of other runs.
    pub fn merge(&mut self, other: &ErrorCounts) {
        self.total += other.total;
        other.iter().for_each(|(text, count)| self.add(text, count));
    }

    /// Returns an example text and the error count for each kind of error.
    pub fn iter(&self) -> impl Iterator<Item = (&str, u64)> {
        self.kinds.iter().map(|kind| (kind.example.as_str(), kind.count))
    }

    /// Returns true if there was no error.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.total == 0
    }

    fn add(&mut self, text: &str, count: u64) {
        // Status codes differ only in their digits.
        let code = text.split(' ').next().unwrap_or_default();
        let key = format!("{code} {}", text.replace(|it: char| it.is_ascii_digit(), ""));
        match self.kinds.binary_search_by(|kind| kind.key.cmp(&key)) {
            Ok(index) => {
                let kind = &mut self.kinds[index];
                kind.count += count;
                if text < kind.example.as_str() {
                    text.clone_into(&mut kind.example);
                }
            }
            Err(index) => {
                self.kinds.insert(index, ErrorKind { key, example: text.to_string(), count });
                self.kinds.truncate(MAX_KINDS);
            }
        }
    }
}

impl Stats {
    /// Returns the errors that real programs returned to clients.
    #[must_use]
    pub fn client_errors(&self) -> ErrorCounts {
        let mut errors = ErrorCounts::default();
        if let Some(measure) = self.measures.iter().find(|measure| measure.name == NAME) {
            errors.total = measure.count;
            measure.by.iter().for_each(|(text, tally)| errors.add(text, tally.count));
        }
        errors
    }

    /// Stores the result of [`Stats::client_errors`] in the statistics of a finished run.
    #[doc(hidden)]
    pub fn set_client_errors(&mut self, errors: &ErrorCounts) {
        if errors.is_empty() {
            return;
        }
        let part =
            |(text, count): (&str, u64)| (text.to_string(), Tally { count, ..Tally::default() });
        let measure = MeasureStats {
            name: NAME.to_string(),
            time: false,
            count: errors.total,
            samples: Distribution::default(),
            by: errors.iter().map(part).collect(),
        };
        self.measures.insert(self.declared_measures().len(), measure);
    }
}
