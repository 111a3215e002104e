//! The code shared by all fault kinds, including the macros that generate the `[[faults]]` and
//! `[chaos]` types from the list of kinds.

use super::{Fault, FaultBehaviour, FaultKind, LinkEndpoints, TargetSpec};
use crate::base::units::SpanRange;
use crate::config::scenario::fault::Target;
use crate::config::scenario::tables::Scenario;

/// Generates [`Fault`] and [`FaultKind`]. Each entry consists of a doc comment for
/// `squall describe`, the scenario key and the type of its table.
macro_rules! fault_kinds {
    ($($(#[$about:meta])* $key:ident: $Kind:ident,)+) => {
        /// One entry of `[[faults]]`: the common keys and exactly one kind of fault.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields, default)]
        pub struct Fault {
            /// The name of the fault in `[vary]`, results and `squall replay`. Default: its kind
            /// and position (`crash-1`).
            pub name: String,
            /// The time at which the fault begins.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub at: Option<SpanRange>,
            /// With `at`: the fault begins after this event among those at that time. Used in
            /// repros.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub past: Option<u64>,
            /// The fault begins just before the node's n-th step (disk effect or send), counted
            /// from 1 at the start of the run.
            #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "not_zero")]
            #[schemars(range(min = 1))]
            pub step: Option<u64>,
            /// The fault begins just after the node's n-th step (disk effect or send). With `past`,
            /// it counts the simulator's steps after that event, which produce no event.
            #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "not_zero")]
            #[schemars(range(min = 1))]
            pub after_step: Option<u64>,
            /// With `step` or `after_step`: the node whose steps are counted. Default: the node in
            /// `nodes`.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub of: Option<String>,
            /// The fault begins after the handler of the event with this id returns, and before its
            /// effects are performed. Used in repros.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub handler: Option<u64>,
            /// The fault begins when a node fires this trigger.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub when: Option<Trigger>,
            /// The fault begins when the fault with this name ends.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub after: Option<String>,
            /// With `after` or `when`: the delay before the fault begins. Default: no delay.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub delay: Option<SpanRange>,
            /// How long the fault lasts. Default: until the calm.
            #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
            pub lasts: Option<SpanRange>,
            /// Whether the fault continues in the calm, until its own end or the end of the run.
            #[serde(skip_serializing_if = "std::ops::Not::not")]
            pub through_calm: bool,
            /// The nodes that the fault affects.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub nodes: Option<Target>,
            /// How long to wait for a node to have the role given in `nodes`. Default: do not wait.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub within: Option<Span>,
            /// Gives the chosen nodes a name. Later faults refer to them as `$name`.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub bind: Option<String>,
            $(
                $(#[$about])*
                #[serde(skip_serializing_if = "Option::is_none")]
                #[schemars(extend("x-squall-kind" = true))]
                pub $key: Option<$Kind>,
            )+
        }

        /// A reference to the kind-specific table of a fault.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum FaultKind<'a> {
            $($(#[$about])* $Kind(&'a $Kind),)+
        }

        impl<'a> FaultKind<'a> {
            /// Returns the scenario key of this kind of fault.
            #[must_use]
            pub fn name(&self) -> &'static str {
                match self {
                    $(FaultKind::$Kind(_) => stringify!($key),)+
                }
            }

            pub(crate) fn behaviour(self) -> &'a dyn FaultBehaviour {
                match self {
                    $(FaultKind::$Kind(kind) => kind,)+
                }
            }
        }

        impl Fault {
            /// The scenario keys of all fault kinds, in field order.
            pub const KINDS: &'static [&'static str] = &[$(stringify!($key)),+];

            /// Returns every kind that is set, in field order. A valid fault has exactly one.
            #[must_use]
            pub fn kinds(&self) -> Vec<FaultKind<'_>> {
                [$(self.$key.as_ref().map(FaultKind::$Kind)),+].into_iter().flatten().collect()
            }

            fn behaviour_mut(&mut self) -> Option<&mut dyn FaultBehaviour> {
                $(
                    if let Some(kind) = &mut self.$key {
                        return Some(kind);
                    }
                )+
                None
            }
        }
    };
}
pub(super) use fault_kinds;

/// Generates [`Chaos`](super::Chaos). Each entry consists of a doc comment for `squall describe`,
/// the scenario key and the type of its table.
macro_rules! chaos_kinds {
    ($($(#[$about:meta])* $key:ident: $Table:ident,)+) => {
        /// `[chaos]`: random faults, which are generated from the seed before the run.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields, default)]
        pub struct Chaos {
            /// Whether each seed enables a random subset of the fault kinds, each at 1/4 to 4 times
            /// its rate and with 10% to 100% of its duration and severity.
            pub swarm: bool,
            $(
                $(#[$about])*
                #[serde(skip_serializing_if = "Option::is_none")]
                pub $key: Option<$Table>,
            )+
        }

        impl Chaos {
            /// Returns the key of each enabled fault kind, with the mean time between its faults.
            #[must_use]
            pub fn rates(&self) -> Vec<(&'static str, Span)> {
                let rates = [
                    $(self.$key.as_ref().map(|table| (stringify!($key), table.mean_interval()))),+
                ];
                rates.into_iter().flatten().collect()
            }

            /// Validates the table of each enabled fault kind. `table` returns the validation
            /// context for a key.
            pub(crate) fn check<'t>(
                &self,
                table: impl Fn(&'static str) -> TableValidator<'t>,
            ) -> Result<(), ScenarioError> {
                $(
                    if let Some(kind) = &self.$key {
                        kind.validate(&table(stringify!($key)))?;
                    }
                )+
                Ok(())
            }

            /// Returns the fault kinds that swarm testing enables for `seed`, each scaled to a
            /// random intensity.
            pub(crate) fn swarm(&self, seed: u64) -> Chaos {
                Chaos {
                    swarm: false,
                    $($key: sample_swarm_table(&self.$key, stringify!($key), seed),)+
                }
            }

            /// Scales the fault kind `key`: its rate, and its duration, in percent. A rate of 0
            /// disables the kind.
            #[doc(hidden)]
            pub fn scale(&mut self, key: &str, rate_percent: u64, duration_percent: u32) {
                $(
                    if key == stringify!($key) {
                        let intensity = Intensity::new(rate_percent, duration_percent);
                        self.$key = self.$key.take().zip(intensity).map(|(table, intensity)| {
                            table.with_intensity(intensity)
                        });
                    }
                )+
            }

            /// Generates the faults of all enabled kinds for one run.
            pub(crate) fn draw(&self, stage: &ChaosContext<'_>) -> Vec<Fault> {
                let mut faults = Vec::new();
                $(
                    if let Some(kind) = &self.$key {
                        faults.extend(kind.generate(stage));
                    }
                )+
                faults
            }
        }
    };
}
pub(super) use chaos_kinds;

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
        let handled = self.behaviour_mut().is_some_and(|kind| kind.set_duration(length));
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
