//! The `join` fault: boots spare nodes and adds them to the cluster permanently.

use super::{InForce, Kind, Scene};
use crate::scenario::ScenarioError;
use crate::scenario::target::Word;
use crate::scenario::validate::TableCheck;
use crate::storm::Aim;
use crate::units::SpanRange;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Boots spare nodes and adds them to the cluster permanently.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Join {}

/// An injected `join` fault. Ending the fault does not remove the nodes.
struct Joined;

impl Kind for Join {
    fn check(&self, table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        for word in table.fault().words() {
            let is_spare = match table.meaning(word) {
                Some(Word::Spare) => true,
                // `spare` may have resolved to a removed node, which a pinned plan lists by name.
                Some(Word::Name(id)) => table.roster().is_spare(id) || table.is_planned(),
                _ => false,
            };
            if !is_spare {
                let message = format!("`{word}` is not a spare, and only spares can join");
                return table.wrong_beside("nodes", message);
            }
        }
        if table.fault().lasts.is_some() {
            let message = "`join` is permanent, so it does not accept `for`";
            return table.wrong_key_beside("for", message);
        }
        Ok(())
    }

    fn takes_spares(&self) -> bool {
        true
    }

    fn length(&self, _: Option<SpanRange>) -> Option<SpanRange> {
        Some(SpanRange::default())
    }

    fn set_length(&mut self, _: Option<SpanRange>) -> bool {
        true
    }

    fn strike(&self, aim: Aim, scene: &mut Scene<'_>) -> Option<Box<dyn InForce>> {
        for node in aim.chosen() {
            scene.system.join(*node, scene.cause);
        }
        Some(Box::new(Joined))
    }
}

impl InForce for Joined {
    fn end(&mut self, _: &mut Scene<'_>) {}
}

#[cfg(test)]
mod tests {
    use crate::storm::storm_on_paper;
    use expect_test::expect;

    #[test]
    fn a_spare_joins_and_stays() {
        let played = storm_on_paper(
            "[[faults]]
            at = '1s'
            nodes = 'spare'
            join = {}",
        );
        expect![[r#"
            1s: join-1 join n4
            1s: n4 joins
            1s: join-1 ends
        "#]]
        .assert_eq(&played);
    }
}
