//! Finds triggers whose comparison can never be evaluated. A protocol does not declare the fields
//! of its views, so only a run can show that a field is missing or is not a number.

use super::trigger::watches_fixed_nodes;
use super::{FaultState, Storm, System};
use crate::base::ids::NodeId;
use crate::base::view::View;
use crate::config::scenario::fault::Trigger;

/// A trigger whose comparison could not be evaluated yet. Evaluation is attempted throughout the
/// run, even while the trigger is not armed.
pub(super) struct UntestedComparison {
    fault: String,
    trigger: Trigger,
    /// The latest view of a watched node, preferring views that have the compared field.
    example: Option<View>,
}

pub(super) fn list_comparisons(faults: &[FaultState]) -> Vec<UntestedComparison> {
    let mut comparisons = Vec::new();
    for FaultState { fault, .. } in faults {
        for trigger in fault.when.iter().chain(&fault.until) {
            if trigger.field_test().is_some_and(|test| test.is_comparison()) {
                let (fault, trigger) = (fault.name.clone(), trigger.clone());
                comparisons.push(UntestedComparison { fault, trigger, example: None });
            }
        }
    }
    comparisons
}

impl Storm {
    /// Removes from `untested` the comparisons that can be evaluated on the view of `node`.
    pub(super) fn test_comparisons(&mut self, system: &dyn System, node: NodeId) {
        if self.untested.is_empty() {
            return;
        }
        let view = system.view(node);
        let mut untested = std::mem::take(&mut self.untested);
        untested.retain_mut(|UntestedComparison { trigger, example, .. }| {
            let test = trigger.field_test().expect("only triggers with a field are listed");
            if self.trigger_applies_to(system, trigger, node, &view) {
                if test.value(&view).is_some()
                    || example.as_ref().is_none_or(|it| test.value(it).is_none())
                {
                    *example = Some(view.clone());
                }
            } else if watches_fixed_nodes(trigger, system) {
                return true;
            }
            test.evaluate(&view).is_none()
        });
        self.untested = untested;
    }

    /// Describes the first comparison whose field was always missing or not a number.
    pub(crate) fn comparison_error(&self, scenario: &str) -> Option<String> {
        self.untested.iter().find_map(|UntestedComparison { fault, trigger, example }| {
            let (view, test, text) =
                (example.as_ref()?, trigger.field_test()?, trigger.field.as_ref()?);
            let name = test.name;
            let fields: Vec<&str> = view.fields().map(|(name, _)| name).collect();
            let reason = match test.value(view) {
                Some(value) => format!("`{name}` was never a number; its last value was `{value}`"),
                None if fields.is_empty() => format!("no watched node showed `{name}`"),
                None => format!("no watched node showed `{name}`, only {}", fields.join(", ")),
            };
            Some(format!("{scenario}: `{fault}` cannot test `{text}`: {reason}"))
        })
    }
}
