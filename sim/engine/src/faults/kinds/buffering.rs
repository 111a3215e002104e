//! The faults that buffer messages until they end: `clog` at the sending end of a link, and `hold`
//! at the receiving end.

use super::links::{LinkEndpoints, degrade_links, on_links};
use super::{ActiveFault, FaultBehaviour, FaultContext, FaultGenerator, TargetSpec};
use crate::base::units::{NonZeroSpan, Span, SpanRange, not_zero};
use crate::config::scenario::fault::{Fault, Target};
use crate::env::network::Degradation;
use crate::faults::chaos::{ChaosContext, Intensity, LinkTargets};
use crate::faults::storm::ResolvedTargets;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Defines a fault's `[[faults]]` and `[chaos]` tables. `$Kind` must be a [`Degradation`] variant.
macro_rules! buffering_fault {
    ($(#[$about:meta])* $key:ident: $Kind:ident, $(#[$chaos_about:meta])* chaos: $Chaos:ident,) => {
        on_links! {
            $(#[$about])*
            $Kind {}
        }

        impl FaultBehaviour for $Kind {
            fn target_spec(&self) -> TargetSpec<'_> {
                TargetSpec::Links(self.ends())
            }

            fn fixed_end_reason(&self) -> Option<&'static str> {
                Some("a message's arrival is fixed when it is sent; use `for`")
            }

            fn inject(
                &self,
                targets: ResolvedTargets,
                state: &mut FaultContext<'_>,
            ) -> Option<Box<dyn ActiveFault>> {
                let until = state.until;
                degrade_links(targets, state, Degradation::$Kind { until })
            }
        }

        $(#[$chaos_about])*
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields)]
        pub struct $Chaos {
            /// The mean time between two such faults (exponentially distributed).
            #[serde(deserialize_with = "not_zero")]
            #[schemars(with = "NonZeroSpan")]
            pub every: Span,
            /// How long each fault lasts.
            #[serde(rename = "for")]
            pub lasts: SpanRange,
        }

        impl FaultGenerator for $Chaos {
            fn mean_interval(&self) -> Span {
                self.every
            }

            fn generate(&self, context: &ChaosContext<'_>) -> Vec<Fault> {
                context.generate_link_faults(
                    stringify!($key),
                    self.every,
                    self.lasts,
                    |_, LinkTargets { nodes, from, to }| {
                        let table = $Kind { from, to, between: None };
                        Fault { nodes, $key: Some(table), ..Fault::default() }
                    },
                )
            }

            fn with_intensity(mut self, intensity: Intensity) -> Self {
                self.every = intensity.scale_interval(self.every);
                self.lasts = intensity.lasts.scale_spans(self.lasts);
                self
            }
        }
    };
}

buffering_fault! {
    /// Clogs links: messages wait at the sender, and are transmitted when the fault ends.
    clog: Clog,
    /// `chaos.clog`: temporarily clogs one link, or all links of a node.
    chaos: ChaosClog,
}

buffering_fault! {
    /// Buffers messages at the receiving end of links. When the fault ends, they are delivered in
    /// one burst, in the order in which they were sent.
    hold: Hold,
    /// `chaos.hold`: buffers the messages on one link, or on all links of a node, and then delivers
    /// them in a burst.
    chaos: ChaosHold,
}
