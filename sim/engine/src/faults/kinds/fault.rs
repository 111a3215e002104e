//! The methods that faults of all kinds share.

use super::{Fault, FaultBehaviour, FaultKind, FaultSpec, LinkEndpoints, TargetSpec};
use crate::base::units::SpanRange;
use crate::config::scenario::budget::BudgetCategory;
use crate::config::scenario::fault::Target;
use crate::config::scenario::tables::Scenario;

impl FaultKind<'_> {
    /// Returns true if this kind of fault targets links, which its table may specify instead of
    /// `nodes`.
    #[must_use]
    pub fn targets_links(&self) -> bool {
        matches!(self.target_table().target_spec(), TargetSpec::Links(_))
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
        let own = self.kinds().into_iter().flat_map(|kind| own_selectors(kind.target_table()));
        self.nodes.iter().flat_map(Target::selectors).chain(own).map(String::as_str)
    }

    /// Returns the kind of the fault.
    ///
    /// # Panics
    /// Panics if the fault has no kind. Validation rejects such faults.
    #[must_use]
    pub fn kind(&self) -> FaultKind<'_> {
        self.kinds().into_iter().next().expect("a valid fault has exactly one kind")
    }

    /// Returns the link endpoints in the kind-specific table. They are empty unless the fault
    /// targets links.
    #[must_use]
    pub fn link_ends(&self) -> LinkEndpoints<'_> {
        let kind = self.kinds().into_iter().next();
        match kind.map(|kind| kind.target_table().target_spec()) {
            Some(TargetSpec::Links(ends)) => ends,
            Some(TargetSpec::Nodes | TargetSpec::OwnKeys(_)) | None => LinkEndpoints::default(),
        }
    }

    /// Returns the duration of the fault, or `None` if it lasts until the fault phase ends.
    #[must_use]
    pub fn length(&self) -> Option<SpanRange> {
        self.kind().spec().behaviour().duration(self.lasts)
    }

    /// Sets the duration of the fault, in `for` or in the key that its kind uses instead.
    pub fn set_length(&mut self, length: Option<SpanRange>) {
        if self.kind_names().len() == 1 {
            self.edit(&mut |spec| spec.set_length(length));
        } else {
            self.lasts = length;
        }
    }

    /// Returns the node whose steps are counted if the fault is triggered by a step.
    #[must_use]
    pub fn step_node(&self) -> Option<&str> {
        step_node(self.of.as_ref(), self.nodes.as_ref())
    }

    /// Returns true if the fault has a duration or an `until`, or ends on its own. Other faults
    /// last until the fault phase ends.
    #[must_use]
    pub fn has_end(&self) -> bool {
        self.spec().has_end()
    }
}

impl FaultSpec {
    /// Returns the name under which results list the fault's `until`.
    #[must_use]
    pub fn until_name(&self) -> String {
        format!("{}.until", self.name)
    }

    pub(crate) fn behaviour(&self) -> &dyn FaultBehaviour {
        self.kind.behaviour()
    }

    pub(crate) fn selectors(&self) -> impl Iterator<Item = &str> {
        let nodes = self.nodes.iter().flat_map(Target::selectors);
        nodes.chain(own_selectors(self.behaviour())).map(String::as_str)
    }

    /// A rollout counts against no limit, because its batches decide how many nodes are down.
    pub(crate) fn budget_claims(&self) -> &'static [BudgetCategory] {
        if self.rollout.is_some() { &[] } else { self.behaviour().budget_claims() }
    }

    pub(crate) fn targets_links(&self) -> bool {
        matches!(self.behaviour().target_spec(), TargetSpec::Links(_))
    }

    pub(crate) fn length(&self) -> Option<SpanRange> {
        self.behaviour().duration(self.lasts)
    }

    pub(crate) fn set_length(&mut self, length: Option<SpanRange>) {
        if !self.kind.behaviour_mut().set_duration(length) {
            self.lasts = length;
        }
    }

    pub(crate) fn step_node(&self) -> Option<&str> {
        step_node(self.of.as_ref(), self.nodes.as_ref())
    }

    pub(crate) fn has_end(&self) -> bool {
        self.behaviour().ends_on_completion() || self.length().is_some() || self.until.is_some()
    }
}

/// Returns the selectors in the kind-specific table of a fault, including link endpoints.
fn own_selectors(kind: &dyn FaultBehaviour) -> Vec<&String> {
    let mut selectors = kind.selectors();
    if let TargetSpec::Links(ends) = kind.target_spec() {
        selectors.extend(ends.selectors());
    }
    selectors
}

fn step_node<'a>(of: Option<&'a String>, nodes: Option<&'a Target>) -> Option<&'a str> {
    of.or_else(|| nodes?.selectors().first()).map(String::as_str)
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
