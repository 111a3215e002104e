//! What a node shows of its state: a role and named fields. A view is made only when somebody
//! looks.

use crate::misuse::blame_protocol;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::fmt::{self, Write};

/// A node's state as it wants to be seen.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Written", into = "Written")]
pub struct View {
    role: Cow<'static, str>,
    /// The fields, each with where in `text` its value ends; it begins where the one before ends.
    fields: Vec<(Cow<'static, str>, u32)>,
    text: String,
}

/// A view as traces have it.
#[derive(Serialize, Deserialize)]
struct Written {
    role: Cow<'static, str>,
    fields: Vec<(Cow<'static, str>, String)>,
}

/// Room for what most nodes show: a view is made at every event that is recorded.
const FIELDS: usize = 12;
const LETTERS: usize = 96;

impl View {
    /// Says which role the node plays, such as `leader`.
    pub fn role(&mut self, role: &'static str) {
        self.role = Cow::Borrowed(role);
    }

    /// Shows one field under a name.
    pub fn field(&mut self, name: &'static str, value: impl fmt::Display) {
        self.show(Cow::Borrowed(name), value);
    }

    /// Shows nothing any more, and keeps its room.
    pub(crate) fn clear(&mut self) {
        self.role = Cow::Borrowed("");
        self.fields.clear();
        self.text.clear();
    }

    fn show(&mut self, name: Cow<'static, str>, value: impl fmt::Display) {
        if self.fields.is_empty() {
            self.fields.reserve(FIELDS);
            self.text.reserve(LETTERS);
        }
        let written = write!(self.text, "{value}");
        blame_protocol(|| written.expect("writing to a string succeeds"));
        let end = u32::try_from(self.text.len()).expect("what a node shows is shorter than 4 GiB");
        self.fields.push((name, end));
    }

    /// The role, or nothing.
    #[must_use]
    pub fn shown_role(&self) -> &str {
        &self.role
    }

    /// What a program printed just now: the field `prints`, or nothing.
    #[must_use]
    pub fn prints(&self) -> &str {
        self.fields().find(|(name, _)| *name == "prints").map_or("", |(_, value)| value)
    }

    /// The fields in the order in which they were shown.
    pub fn fields(&self) -> impl Iterator<Item = (&str, &str)> {
        let mut start = 0;
        self.fields.iter().map(move |(name, end)| {
            let value = &self.text[start..*end as usize];
            start = *end as usize;
            (name.as_ref(), value)
        })
    }

    /// The term or epoch that the view shows, or 0: of several nodes in a role, the one with the
    /// highest is meant.
    #[must_use]
    pub fn term(&self) -> u64 {
        let term = self.fields().find(|(name, _)| matches!(*name, "term" | "epoch"));
        term.and_then(|(_, value)| value.parse().ok()).unwrap_or(0)
    }
}

impl From<Written> for View {
    fn from(written: Written) -> View {
        let mut view = View { role: written.role, ..View::default() };
        written.fields.into_iter().for_each(|(name, value)| view.show(name, value));
        view
    }
}

impl From<View> for Written {
    fn from(view: View) -> Written {
        let values: Vec<String> = view.fields().map(|(_, value)| value.to_string()).collect();
        let names = view.fields.into_iter().map(|(name, _)| name);
        Written { role: view.role, fields: names.zip(values).collect() }
    }
}
