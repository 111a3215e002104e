//! The `damage` fault: kills real programs, and damages one of their files while they are down.

use super::{ActiveFault, FaultBehaviour, FaultContext, FaultGenerator, HeldNodes};
use super::{KindSpec, Unsynced};
use crate::api::machine::FaultPhase;
use crate::base::units::{NonZeroSpan, Span, SpanRange, not_zero};
use crate::config::scenario::ScenarioError;
use crate::config::scenario::budget::BudgetCategory;
use crate::config::scenario::fault::Fault;
use crate::config::scenario::tree::steps;
use crate::config::scenario::validate::TableValidator;
use crate::faults::chaos::{ChaosContext, Intensity};
use crate::faults::storm::ResolvedTargets;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::num::NonZeroU32;

/// The maximum value of `bits`.
const BITS_MAX: u32 = 1_000;

/// Damage to one file of a real program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Damage {
    /// A pattern such as `data/**/*.wal`, relative to the node's directory. The seed chooses one of
    /// the files that match.
    pub files: String,
    /// What happens to the file.
    pub action: DamageAction,
    /// With `flip`: how many bits flip, at most 1,000. Default: 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bits: Option<NonZeroU32>,
    /// The position of the damage in bytes. Default: a random one where the file has data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset: Option<u64>,
    /// How long the node stays down. Default: until the calm.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub down: Option<SpanRange>,
}

/// What happens to a damaged file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum DamageAction {
    /// Bits flip.
    Flip,
    /// The file loses its end.
    Truncate,
    /// A block of 4,096 bytes becomes zeros.
    Zero,
    /// The file is removed.
    Delete,
}

fn validate_pattern(table: &TableValidator<'_>, pattern: &str) -> Result<(), ScenarioError> {
    table.require_programs("damage")?;
    let is_on_disk = ["/srv/", "/tmp/", "/var/"].iter().any(|root| pattern.starts_with(root));
    let mut names = pattern.strip_prefix('/').unwrap_or(pattern).split('/');
    let message = if pattern.starts_with('/') && !is_on_disk {
        "`files` must be a relative path, or begin with /srv/, /tmp/ or /var/"
    } else if names.any(|name| matches!(name, "" | "..")) {
        "`files` must be a pattern of files, such as \"data/*.wal\", without `..` or an empty name"
    } else if pattern.contains(['[', '{']) {
        "`files` supports only the wildcards `*`, `?` and `**`"
    } else {
        return Ok(());
    };
    table.value_error(&steps!["files"], message)
}

impl FaultBehaviour for Damage {
    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        validate_pattern(table, &self.files)?;
        if self.bits.is_some() && self.action != DamageAction::Flip {
            return table.key_error(&steps!["bits"], "`bits` needs `action = \"flip\"`");
        }
        if self.bits.is_some_and(|bits| bits.get() > BITS_MAX) {
            return table.value_error(&steps!["bits"], "`bits` must be at most 1,000");
        }
        if self.offset.is_some() && self.action == DamageAction::Delete {
            return table.key_error(&steps!["offset"], "`delete` has no `offset`");
        }
        table.reject_for_key()
    }

    fn budget_claims(&self) -> &'static [BudgetCategory] {
        &[BudgetCategory::Down, BudgetCategory::Wiped]
    }

    fn duration(&self, _: Option<SpanRange>) -> Option<SpanRange> {
        self.down
    }

    fn set_duration(&mut self, length: Option<SpanRange>) -> bool {
        self.down = length;
        true
    }

    fn is_instantaneous(&self) -> bool {
        true
    }

    fn magnitude(&self) -> Option<String> {
        super::magnitude::describe_table(serde_json::to_value(self))
    }

    fn inject(
        &self,
        targets: ResolvedTargets,
        cx: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        let mut nodes = targets.selected_nodes().to_vec();
        nodes.retain(|node| cx.system.is_member(*node));
        let mut reasons = Vec::new();
        for node in &nodes {
            cx.system.crash(*node, Unsynced::Keep, cx.effect_stream, cx.cause);
            cx.system.hold(*node, cx.fault_index);
            cx.notify_machines(&[*node], FaultPhase::Begin);
            match cx.no_effect.take() {
                Some(reason) => reasons.push(reason),
                None => cx.system.mark_damaged(*node),
            }
        }
        if !nodes.is_empty() && reasons.len() == nodes.len() {
            *cx.no_effect = reasons.pop();
        }
        Some(Box::new(HeldNodes(nodes)))
    }
}

/// `chaos.damage`: real programs are killed, and restart with a damaged file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ChaosDamage {
    /// The mean time between two such faults (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long a node stays down.
    pub down: SpanRange,
    /// A pattern such as `data/**/*.wal`, relative to the node's directory.
    pub files: String,
    /// The possible actions, one of which is chosen at random each time. Default: all.
    #[serde(default = "all_actions")]
    pub actions: Vec<DamageAction>,
}

fn all_actions() -> Vec<DamageAction> {
    vec![DamageAction::Flip, DamageAction::Truncate, DamageAction::Zero, DamageAction::Delete]
}

impl FaultGenerator for ChaosDamage {
    fn mean_interval(&self) -> Span {
        self.every
    }

    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        validate_pattern(table, &self.files)?;
        if self.actions.is_empty() {
            let message = "choose at least one of `flip`, `truncate`, `zero` and `delete`";
            return table.value_error(&steps!["actions"], message);
        }
        Ok(())
    }

    fn generate(&self, context: &ChaosContext<'_>) -> Vec<Fault> {
        let choices = std::cell::RefCell::new(context.arrivals("damage action", self.every).stream);
        let faults = context.generate_outages("damage", self.every, self.down, |down| {
            let index = choices.borrow_mut().below(self.actions.len() as u64) as usize;
            let (files, action) = (self.files.clone(), self.actions[index]);
            let damage = Damage { files, action, bits: None, offset: None, down: Some(down) };
            KindSpec::Damage(damage).into_fault()
        });
        context.limit_to_wipe_budget("damage", faults)
    }

    fn with_intensity(mut self, intensity: Intensity) -> Self {
        self.every = intensity.scale_interval(self.every);
        self.down = intensity.lasts.scale_spans(self.down);
        self
    }
}
