//! Tracks the `tracing` spans of one run: their fields, their parents, and which are entered.

use super::lock;
use squall_engine::ids::NodeId;
use squall_engine::logs::format_guarded;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use tracing_core::Metadata;
use tracing_core::field::{Field, Visit};
use tracing_core::span::Id;

/// The longest chain of spans. Tasks that spawn each other can nest spans without end.
const DEPTH_MAX: usize = 32;

/// Counts down, so that these ids differ from the ids of the user's subscriber.
static NEXT_ID: AtomicU64 = AtomicU64::new(u64::MAX);

pub(super) struct Span {
    pub(super) metadata: &'static Metadata<'static>,
    /// The span's id in the user's subscriber, if that has enabled it.
    pub(super) outer_id: Option<Id>,
    /// Whether the run's filter enables the span.
    pub(super) is_shown: bool,
    parent: Option<Arc<Span>>,
    depth: usize,
    fields: Mutex<Vec<(&'static str, String)>>,
}

impl Span {
    pub(super) fn new(
        metadata: &'static Metadata<'static>,
        parent: Option<Arc<Span>>,
        outer_id: Option<Id>,
        is_shown: bool,
    ) -> Span {
        let parent = parent.filter(|parent| parent.depth < DEPTH_MAX);
        let depth = parent.as_ref().map_or(1, |parent| parent.depth + 1);
        Span { metadata, outer_id, is_shown, parent, depth, fields: Mutex::default() }
    }

    /// Writes the enabled spans from the root to this one, such as `serve{peer=n2}:append:`.
    /// Returns false if there are none.
    pub(super) fn write_path(&self, f: &mut fmt::Formatter<'_>) -> Result<bool, fmt::Error> {
        let has_ancestors = match &self.parent {
            Some(parent) => parent.write_path(f)?,
            None => false,
        };
        if !self.is_shown {
            return Ok(has_ancestors);
        }
        f.write_str(self.metadata.name())?;
        let fields = lock(&self.fields);
        for (index, (name, value)) in fields.iter().enumerate() {
            write!(f, "{}{name}={value}", if index == 0 { '{' } else { ' ' })?;
        }
        f.write_str(if fields.is_empty() { ":" } else { "}:" })?;
        Ok(true)
    }
}

/// Sets the fields of a span.
pub(super) struct FieldSetter<'a>(pub(super) &'a Span);

impl Visit for FieldSetter<'_> {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let value = format_guarded(&format_args!("{value:?}"));
        let mut fields = lock(&self.0.fields);
        match fields.iter_mut().find(|(name, _)| *name == field.name()) {
            Some((_, old)) => *old = value,
            None => fields.push((field.name(), value)),
        }
    }
}

struct OpenSpan {
    span: Arc<Span>,
    handles: usize,
}

#[derive(Default)]
pub(super) struct SpanTable {
    open: BTreeMap<u64, OpenSpan>,
    /// The entered spans, innermost last, each with the node that entered it. Nodes share a thread,
    /// so a guard that one node holds between handlers must not apply to the others.
    entered: Vec<(Id, Option<NodeId>)>,
}

impl SpanTable {
    pub(super) fn insert(&mut self, span: Span) -> Id {
        let id = NEXT_ID.fetch_sub(1, Ordering::Relaxed);
        self.open.insert(id, OpenSpan { span: Arc::new(span), handles: 1 });
        Id::from_u64(id)
    }

    pub(super) fn get(&self, id: &Id) -> Option<Arc<Span>> {
        self.open.get(&id.into_u64()).map(|open| open.span.clone())
    }

    /// Counts a new handle to a span. Returns false if the span is not in this table.
    pub(super) fn add_handle(&mut self, id: &Id) -> bool {
        let Some(open) = self.open.get_mut(&id.into_u64()) else { return false };
        open.handles += 1;
        true
    }

    /// Counts a dropped handle. Returns true if it was the span's last.
    pub(super) fn remove_handle(&mut self, id: &Id) -> bool {
        let Some(open) = self.open.get_mut(&id.into_u64()) else { return false };
        open.handles -= 1;
        open.handles == 0 && self.open.remove(&id.into_u64()).is_some()
    }

    pub(super) fn enter(&mut self, id: &Id) {
        self.entered.push((id.clone(), running_node()));
    }

    pub(super) fn exit(&mut self, id: &Id) {
        if let Some(index) = self.entered.iter().rposition(|(other, _)| other == id) {
            self.entered.remove(index);
        }
    }

    /// Returns the innermost span that the running node has entered.
    pub(super) fn innermost(&self) -> Option<(Id, Arc<Span>)> {
        let node = running_node();
        let (id, _) = self.entered.iter().rfind(|(_, owner)| *owner == node)?;
        Some((id.clone(), self.get(id)?))
    }
}

fn running_node() -> Option<NodeId> {
    crate::current().map(|current| current.node)
}
