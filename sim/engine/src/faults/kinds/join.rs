//! The `join` fault: boots spare nodes and adds them to the cluster permanently.

use super::{ActiveFault, FaultBehaviour, FaultContext};
use crate::base::units::SpanRange;
use crate::config::scenario::ScenarioError;
use crate::config::scenario::target::Selector;
use crate::config::scenario::validate::TableValidator;
use crate::faults::storm::ResolvedTargets;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Boots spare nodes and adds them to the cluster permanently.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Join {}

/// An injected `join` fault. Ending the fault does not remove the nodes.
struct ActiveJoin;

impl FaultBehaviour for Join {
    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        for selector in table.fault().selectors() {
            let is_spare = match table.parse_selector(selector) {
                Some(Selector::Spare) => true,
                // The `spare` selector can resolve to a node that was removed earlier. A pinned
                // plan lists that node by name, so plans may name any node.
                Some(Selector::Name(id)) => table.roster().is_spare(id) || table.is_in_plan(),
                _ => false,
            };
            if !is_spare {
                let message = format!("`{selector}` is not a spare, and only spares can join");
                return table.fault_value_error("nodes", message);
            }
        }
        if table.fault().lasts.is_some() {
            let message = "`join` is permanent, so it does not accept `for`";
            return table.fault_key_error("for", message);
        }
        Ok(())
    }

    fn accepts_spares(&self) -> bool {
        true
    }

    fn duration(&self, _: Option<SpanRange>) -> Option<SpanRange> {
        Some(SpanRange::default())
    }

    fn set_duration(&mut self, _: Option<SpanRange>) -> bool {
        true
    }

    fn fixed_end_reason(&self) -> Option<&'static str> {
        Some("its nodes stay")
    }

    fn inject(
        &self,
        targets: ResolvedTargets,
        cx: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        for node in targets.selected_nodes() {
            cx.system.join(*node, cx.cause);
        }
        Some(Box::new(ActiveJoin))
    }
}

impl ActiveFault for ActiveJoin {
    fn end(&mut self, _: &mut FaultContext<'_>) {}
}

#[cfg(test)]
mod tests {
    use crate::faults::storm::run_faults_on_mock;
    use expect_test::expect;

    #[test]
    fn spare_node_joins_permanently() {
        let transcript = run_faults_on_mock(
            "[[faults]]
            at = '1s'
            nodes = 'spare'
            join = {}",
        );
        expect![[r#"
            1s: join n4
            1s: n4 joins
            1s: join ends: n4
        "#]]
        .assert_eq(&transcript);
    }
}
