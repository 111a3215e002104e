//! Fault triggers (`when`, `until`): conditions on a node's behaviour that start or end a fault.

use super::error::{ScenarioError, format_alternatives};
use super::fault::Target;
use super::field_test::FieldTest;
use super::tree::steps;
use super::validate::TableValidator;
use crate::base::units::{NonZeroSpan, Span, not_zero};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The condition that starts or ends a fault. All given keys must match when a handler returns.
/// They are evaluated against the node's new view and the handler's effects, before any effect is
/// performed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Trigger {
    /// The nodes to watch. Default: all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes: Option<Target>,
    /// The event that invoked the handler: `start`, `message`, `timer`, `synced`, or a session
    /// going `up` or `down`. Can also be a mark that the handler reached.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub event: Option<String>,
    /// The role that the node has after the handler returns.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// A field of the node's new view, or a comparison such as `term=5` or `commit>=200`. `=` and
    /// `!=` compare text; `<`, `<=`, `>` and `>=` compare numbers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    /// The kind of message that the node received or, if `point` is a send, is sending.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// A string that the node prints. Applies to real programs only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prints: Option<String>,
    /// The id of a `Sometimes` or `Reachable` assertion that the node satisfies. Applies to real
    /// programs only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub assertion: Option<String>,
    /// Whether the handler must have changed the role or field.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub changed: bool,
    /// The point among the handler's effects at which the fault begins. Default: before the first
    /// effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub point: Option<Point>,
    /// If `point` is a sync, matches only a sync that makes a change to this file durable.
    /// May name a slot, and `*` stands for any text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// How many times the condition must match before the trigger fires. Default: once.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "not_zero")]
    #[schemars(range(min = 1))]
    pub nth: Option<u64>,
    /// How long after the start of the run the trigger may fire. Default: until the calm.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "not_zero")]
    #[schemars(with = "Option<NonZeroSpan>")]
    pub within: Option<Span>,
    /// Whether the trigger must fire in at least one run of a set of runs.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub required: bool,
}

/// A position in a handler's sequence of effects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Point {
    /// Before a sync, when the written data is not yet durable.
    BeforeSync,
    /// Immediately after a sync, when the written data is durable but no later effect has been
    /// performed.
    AfterSync,
    /// Before the message is sent.
    BeforeSend,
    /// Immediately after the message is sent, before any later effect.
    AfterSend,
}

impl Point {
    /// Returns true if the point refers to a send rather than a sync.
    #[must_use]
    pub fn is_send(self) -> bool {
        matches!(self, Point::BeforeSend | Point::AfterSend)
    }

    /// Returns true if the point is after the send or sync rather than before it.
    #[must_use]
    pub fn is_after(self) -> bool {
        matches!(self, Point::AfterSync | Point::AfterSend)
    }
}

/// The names of the handler events that `event` accepts.
#[doc(hidden)]
pub const HANDLER_EVENTS: [&str; 6] = ["start", "message", "timer", "synced", "up", "down"];

impl Trigger {
    pub(crate) fn field_test(&self) -> Option<FieldTest<'_>> {
        self.field.as_deref().map(FieldTest::parse)
    }

    /// Validates an `until` trigger. It must not use a name from `bind`, because a pinned plan
    /// keeps `until` but drops `bind`.
    pub(super) fn validate_end(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        if self.point.is_some() || self.file.is_some() {
            let key = if self.point.is_some() { "point" } else { "file" };
            let message = format!("`until` has no `{key}`; it matches when a handler returns");
            return table.key_error(&steps![key], message);
        }
        let mut selectors = self.nodes.iter().flat_map(Target::selectors);
        if let Some(name) = selectors.find(|selector| selector.starts_with('$')) {
            let message = format!("`until` cannot watch `{name}`; name nodes, a kind or a role");
            return table.value_error(&steps!["nodes"], message);
        }
        self.validate(table)
    }

    /// Checks that the trigger's condition can occur.
    pub(super) fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        if let Some(target) = &self.nodes {
            table.check_target(&steps!["nodes"], target)?;
            let is_unwatchable =
                |selector: &&String| selector.starts_with("random ") || *selector == "it";
            if let Some(selector) = target.selectors().iter().find(is_unwatchable) {
                let message =
                    format!("`{selector}` cannot be watched; name nodes, a kind or a role");
                return table.value_error(&steps!["nodes"], message);
            }
        }
        self.check_key_combination(table)?;
        if let Some(message) = self.field_test().and_then(|test| test.syntax_error()) {
            return table.value_error(&steps!["field"], message);
        }
        let info = table.protocol_info();
        if self.assertion.is_some() && !info.has_program_assertions() {
            let message = "`assertion` applies to real programs only; `event` can name a mark";
            return table.key_error(&steps!["assertion"], message);
        }
        if let Some(event) = &self.event {
            let known: Vec<&str> = HANDLER_EVENTS.into_iter().chain(info.marks.clone()).collect();
            if !known.contains(&event.as_str()) {
                let message = format!("`{event}` is neither an event nor a mark");
                return table.unknown_name_error(&steps!["event"], message, event, &known);
            }
        }
        if let Some(role) = &self.role
            && !info.roles.contains(&role.as_str())
        {
            let message = format!("{} has no role `{role}`", info.protocol);
            return table.unknown_name_error(&steps!["role"], message, role, &info.roles);
        }
        Ok(())
    }

    fn check_key_combination(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        let Trigger { event, role, field, message, prints, point, .. } = self;
        let is_empty = event.is_none() && role.is_none() && field.is_none() && message.is_none();
        if is_empty && prints.is_none() && self.assertion.is_none() && point.is_none() {
            let known =
                format_alternatives(&["event", "role", "field", "message", "prints", "point"]);
            return table.key_error(&[], format!("this trigger can never fire; expected {known}"));
        }
        if self.changed && role.is_none() && field.is_none() {
            return table.key_error(&steps!["changed"], "`changed` needs a `role` or a `field`");
        }
        if self.file.is_some() && point.is_none() {
            return table.key_error(&steps!["file"], "`file` needs a `point`");
        }
        Ok(())
    }
}
