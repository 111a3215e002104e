//! The methods that faults of all kinds share.

use super::{Fault, FaultBehaviour, FaultKind, LinkEndpoints, TargetSpec};
use crate::base::units::SpanRange;
use crate::config::scenario::fault::Target;
use crate::config::scenario::tables::Scenario;

impl FaultKind<'_> {
    /// Returns true if this kind of fault targets links, which its table may specify instead of
    /// `nodes`.
    #[must_use]
    pub fn targets_links(&self) -> bool {
        matches!(self.behaviour().target_spec(), TargetSpec::Links(_))
    }
}

impl Fault {
    /// Returns the name of an unnamed fault: its kind and its 1-based position in the list.
    #[must_use]
    pub fn default_name(kind: &str, index: usize) -> String {
        format!("{kind}-{}", index + 1)
    }

    /// Returns all target selectors of the fault, from `nodes` and from its kind-specific table.
    pub fn selectors(&self) -> impl Iterator<Item = &str> {
        let kind_selectors = self.kinds().into_iter().flat_map(|kind| kind.behaviour().selectors());
        let selectors = self.nodes.iter().flat_map(Target::selectors).chain(kind_selectors);
        selectors.chain(self.link_ends().selectors()).map(String::as_str)
    }

    /// Returns the kind of the fault.
    ///
    /// # Panics
    /// Panics if the fault has no kind. Validation rejects such faults.
    #[must_use]
    pub fn kind(&self) -> FaultKind<'_> {
        self.kinds().into_iter().next().expect("a valid fault has exactly one kind")
    }

    /// Returns the implementation of the fault's kind.
    pub(crate) fn behaviour(&self) -> &dyn FaultBehaviour {
        self.kind().behaviour()
    }

    /// Returns the link endpoints in the kind-specific table. They are empty unless the fault
    /// targets links.
    #[must_use]
    pub fn link_ends(&self) -> LinkEndpoints<'_> {
        let kind = self.kinds().into_iter().next();
        match kind.map(|kind| kind.behaviour().target_spec()) {
            Some(TargetSpec::Links(ends)) => ends,
            Some(TargetSpec::Nodes | TargetSpec::OwnKeys(_)) | None => LinkEndpoints::default(),
        }
    }

    /// Returns the duration of the fault, or `None` if it lasts until the fault phase ends.
    #[must_use]
    pub fn length(&self) -> Option<SpanRange> {
        self.behaviour().duration(self.lasts)
    }

    /// Sets the duration of the fault, in `for` or in the key that its kind uses instead.
    pub fn set_length(&mut self, length: Option<SpanRange>) {
        let mut handled = self.behaviour_mut().is_some_and(|kind| kind.set_duration(length));
        if !handled && self.chance.is_some() {
            self.edit_added_keys(&mut |keys| {
                handled = keys.kind_mut().is_some_and(|kind| kind.set_duration(length));
            });
        }
        if !handled {
            self.lasts = length;
        }
    }

    /// Returns the node whose steps are counted if the fault is triggered by a step.
    #[must_use]
    pub fn step_node(&self) -> Option<&str> {
        let first_target = self.nodes.as_ref().and_then(|target| target.selectors().first());
        self.of.as_ref().or(first_target).map(String::as_str)
    }

    /// Returns true if the fault has a duration or ends on its own. Other faults last until the
    /// fault phase ends.
    #[must_use]
    pub fn has_end(&self) -> bool {
        self.behaviour().ends_on_completion() || self.length().is_some()
    }
}

/// Names each unnamed fault after its kind and position (`crash-1`). A fault without a kind gets a
/// name like `fault-1`, and is later rejected by validation.
#[doc(hidden)]
pub fn assign_default_names(scenario: &mut Scenario) {
    for (index, fault) in scenario.faults.iter_mut().enumerate() {
        if fault.name.is_empty() {
            let kind = fault.kinds().first().map_or("fault", FaultKind::name);
            fault.name = Fault::default_name(kind, index);
        }
    }
}
