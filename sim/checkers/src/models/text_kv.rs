//! A string key-value store with get, put, append and compare-and-set, as used in recorded
//! histories.
//!
//! Operations on different keys are independent, so each key is checked separately.

use crate::hashing::hash_value;
use crate::model::{
    Access, Content, Generate, Kind, Model, OperationSource, Serve, step_by_serving,
};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;

/// A map from string keys to string values, initially empty. To model a single register, use the
/// empty string as the only key.
#[derive(Clone, Copy, Debug)]
pub struct TextKv;

/// An operation on a [`TextKv`] store.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TextKvOp {
    /// Reads the value of a key.
    Get {
        /// The key to read.
        key: Arc<str>,
    },
    /// Sets or deletes the value of a key.
    Put {
        /// The key to write.
        key: Arc<str>,
        /// The value to store, or `None` to delete the key.
        value: Option<Arc<str>>,
    },
    /// Appends a string to the value of a key.
    Append {
        /// The key to append to.
        key: Arc<str>,
        /// The string to append.
        text: Arc<str>,
    },
    /// Sets the key to `new` if its current value equals `expected`.
    Cas {
        /// The key to update.
        key: Arc<str>,
        /// The value to compare against.
        expected: Option<Arc<str>>,
        /// The value to store on success.
        new: Option<Arc<str>>,
    },
}

/// The result of a [`TextKv`] operation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TextKvAnswer {
    /// The value read.
    Value(Option<Arc<str>>),
    /// The put or append succeeded.
    Written,
    /// Whether the compare-and-set succeeded.
    Swapped(bool),
}

impl TextKvOp {
    /// Returns the key that this operation accesses.
    #[must_use]
    pub fn key(&self) -> &Arc<str> {
        match self {
            TextKvOp::Get { key }
            | TextKvOp::Put { key, .. }
            | TextKvOp::Append { key, .. }
            | TextKvOp::Cas { key, .. } => key,
        }
    }
}

fn value_or_nil(value: &Option<Arc<str>>) -> &str {
    value.as_deref().unwrap_or("nil")
}

impl fmt::Display for TextKvOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (before, equals) = if self.key().is_empty() { ("", "") } else { (" ", "=") };
        let key = self.key();
        match self {
            TextKvOp::Get { .. } => write!(f, "Read{before}{key}"),
            TextKvOp::Put { value, .. } => write!(f, "Write {key}{equals}{}", value_or_nil(value)),
            TextKvOp::Append { text, .. } => write!(f, "Append {key}+={text}"),
            TextKvOp::Cas { expected, new, .. } => {
                write!(f, "Cas{before}{key} {}->{}", value_or_nil(expected), value_or_nil(new))
            }
        }
    }
}

impl fmt::Display for TextKvAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TextKvAnswer::Value(value) => f.write_str(value_or_nil(value)),
            TextKvAnswer::Written | TextKvAnswer::Swapped(true) => f.write_str("ok"),
            TextKvAnswer::Swapped(false) => f.write_str("mismatch"),
        }
    }
}

type SortedEntries = Vec<(Arc<str>, Arc<str>)>;

fn search_key(state: &SortedEntries, key: &str) -> Result<usize, usize> {
    state.binary_search_by(|entry| (*entry.0).cmp(key))
}

fn get_value<'s>(state: &'s SortedEntries, key: &str) -> Option<&'s Arc<str>> {
    search_key(state, key).ok().map(|index| &state[index].1)
}

fn set_value(state: &mut SortedEntries, key: &Arc<str>, value: Option<Arc<str>>) {
    match (search_key(state, key), value) {
        (Ok(index), Some(value)) => state[index].1 = value,
        (Ok(index), None) => {
            state.remove(index);
        }
        (Err(index), Some(value)) => state.insert(index, (key.clone(), value)),
        (Err(_), None) => {}
    }
}

impl Model for TextKv {
    type Operation = TextKvOp;
    type Answer = TextKvAnswer;
    type State = SortedEntries;
    const HOLDS_VALUES: bool = true;

    fn initial() -> SortedEntries {
        Vec::new()
    }

    fn step(
        state: &SortedEntries,
        operation: &TextKvOp,
        answer: Option<&TextKvAnswer>,
    ) -> Option<SortedEntries> {
        // Reject an impossible compare-and-set early, to avoid cloning the state.
        if let TextKvOp::Cas { key, expected, .. } = operation
            && answer == Some(&TextKvAnswer::Swapped(true))
            && get_value(state, key) != expected.as_ref()
        {
            return None;
        }
        step_by_serving::<Self>(state, operation, answer)
    }

    /// Counts only the longest string, because states share all strings except the one just
    /// appended to.
    fn weight(state: &SortedEntries) -> u64 {
        let longest = state.iter().map(|(_, text)| text.len()).max().unwrap_or(0);
        (state.len() / 16 + longest / 100) as u64
    }

    fn partition(operation: &TextKvOp) -> u64 {
        hash_value(&**operation.key())
    }

    fn partition_name(operation: &TextKvOp) -> Option<String> {
        let key = operation.key();
        (!key.is_empty()).then(|| key.to_string())
    }

    fn read_only(operation: &TextKvOp, answer: &TextKvAnswer) -> bool {
        matches!(operation, TextKvOp::Get { .. }) || *answer == TextKvAnswer::Swapped(false)
    }

    fn allows(state: &SortedEntries, operation: &TextKvOp, answer: &TextKvAnswer) -> bool {
        match (operation, answer) {
            (TextKvOp::Get { key }, TextKvAnswer::Value(value)) => {
                get_value(state, key) == value.as_ref()
            }
            (TextKvOp::Cas { key, expected, .. }, TextKvAnswer::Swapped(false)) => {
                get_value(state, key) != expected.as_ref()
            }
            _ => Self::step(state, operation, Some(answer)).is_some(),
        }
    }

    fn access<'o>(operation: &'o TextKvOp, answer: Option<&'o TextKvAnswer>) -> Access<'o> {
        let to_content = |value: &'o Option<Arc<str>>| value.as_deref().map(Content::Text);
        match (operation, answer) {
            (TextKvOp::Append { .. }, _) => Access::Opaque,
            (TextKvOp::Put { value, .. }, _) => Access::Write(to_content(value)),
            (TextKvOp::Get { .. }, Some(TextKvAnswer::Value(value))) => {
                Access::Read(to_content(value))
            }
            (TextKvOp::Cas { expected, new, .. }, Some(TextKvAnswer::Swapped(true)) | None) => {
                Access::Swap { expected: to_content(expected), new: to_content(new) }
            }
            (TextKvOp::Get { .. } | TextKvOp::Cas { .. }, _) => Access::Look,
        }
    }

    fn grows(operation: &TextKvOp) -> bool {
        matches!(operation, TextKvOp::Get { .. } | TextKvOp::Append { .. })
    }

    fn feasible(state: &SortedEntries, operation: &TextKvOp, answer: &TextKvAnswer) -> bool {
        match (operation, answer) {
            (TextKvOp::Get { key }, TextKvAnswer::Value(value)) => match get_value(state, key) {
                Some(current) => {
                    value.as_deref().is_some_and(|value| value.starts_with(&**current))
                }
                None => true,
            },
            _ => true,
        }
    }
}

impl Generate for TextKv {
    const KINDS: &'static [Kind] = &[
        Kind { name: "get", weight: 40 },
        Kind { name: "put", weight: 10 },
        Kind { name: "append", weight: 40 },
        Kind { name: "cas", weight: 10 },
    ];
    const READS: &'static [&'static str] = &["get"];
    const FINAL_READS: bool = true;

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> TextKvOp {
        let key = Arc::from(crate::Key(draws.key()).to_string());
        let fresh = Arc::from(draws.unique_value().to_string());
        match kind {
            0 => TextKvOp::Get { key },
            1 => TextKvOp::Put { key, value: Some(fresh) },
            2 => TextKvOp::Append { key, text: fresh },
            3 => {
                let expected = Some(Arc::from(draws.recent_value().to_string()));
                TextKvOp::Cas { key, expected, new: Some(fresh) }
            }
            _ => panic!("invalid operation kind {kind} for a string store: expected 0 to 3"),
        }
    }

    fn final_reads(operation: &TextKvOp) -> Vec<TextKvOp> {
        match operation {
            TextKvOp::Get { .. } => Vec::new(),
            TextKvOp::Put { key, .. }
            | TextKvOp::Append { key, .. }
            | TextKvOp::Cas { key, .. } => vec![TextKvOp::Get { key: key.clone() }],
        }
    }
}

impl Serve for TextKv {
    fn serve(state: &mut SortedEntries, operation: &TextKvOp) -> TextKvAnswer {
        match operation {
            TextKvOp::Get { key } => TextKvAnswer::Value(get_value(state, key).cloned()),
            TextKvOp::Put { key, value } => {
                set_value(state, key, value.clone());
                TextKvAnswer::Written
            }
            TextKvOp::Append { key, text } => {
                let value = match get_value(state, key) {
                    Some(before) => Arc::from([&**before, text].concat()),
                    None => text.clone(),
                };
                set_value(state, key, Some(value));
                TextKvAnswer::Written
            }
            TextKvOp::Cas { key, expected, new } => {
                if get_value(state, key) != expected.as_ref() {
                    return TextKvAnswer::Swapped(false);
                }
                set_value(state, key, new.clone());
                TextKvAnswer::Swapped(true)
            }
        }
    }
}
