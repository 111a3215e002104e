//! Code shared by link faults, which degrade a set of links and restore them when the fault ends.

use super::{ActiveFault, FaultContext};
use crate::base::ids::NodeId;
use crate::config::scenario::fault::{FaultSpec, Target};
use crate::env::network::{Degradation, LinkSet};
use crate::faults::storm::{ResolvedTargets, TargetResolver};

/// Defines the config struct of a link fault, adding the keys `between`, `from` and `to`.
macro_rules! on_links {
    ($(#[$about:meta])* $Kind:ident { $($(#[$said:meta])* $key:ident: $Type:ty,)* }) => {
        $(#[$about])*
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields, default)]
        pub struct $Kind {
            /// The two endpoints of the links, affecting both directions. An alternative to
            /// `nodes`.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub between: Option<Vec<Target>>,
            /// The senders, affecting one direction only. An alternative to `nodes`.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub from: Option<Target>,
            /// The receivers, affecting one direction only. An alternative to `nodes`.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub to: Option<Target>,
            $($(#[$said])* pub $key: $Type,)*
        }

        impl $Kind {
            /// Returns the link endpoints given by `between`, `from` and `to`.
            #[must_use]
            pub fn ends(&self) -> LinkEndpoints<'_> {
                let between = self.between.as_deref();
                LinkEndpoints { between, from: self.from.as_ref(), to: self.to.as_ref() }
            }
        }
    };
}
pub(super) use on_links;

/// The link endpoints specified in a fault's table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkEndpoints<'a> {
    /// The two endpoints of a bidirectional link set.
    pub between: Option<&'a [Target]>,
    /// The senders of a one-way link set.
    pub from: Option<&'a Target>,
    /// The receivers of a one-way link set.
    pub to: Option<&'a Target>,
}

impl<'a> LinkEndpoints<'a> {
    /// Returns true if any of `between`, `from` and `to` is set.
    #[must_use]
    pub fn is_specified(&self) -> bool {
        self.between.is_some() || self.from.is_some() || self.to.is_some()
    }

    /// Returns the selectors of all endpoints.
    pub fn selectors(self) -> impl Iterator<Item = &'a String> {
        let targets = self.between.into_iter().flatten().chain(self.from).chain(self.to);
        targets.flat_map(Target::selectors)
    }

    /// Resolves the endpoints to a set of links. Without endpoints, selects all links of the
    /// fault's `nodes`. Returns `None` if a selector currently matches no participant.
    pub(super) fn resolve_links(
        self,
        fault: &FaultSpec,
        search: &mut TargetResolver<'_>,
    ) -> Option<ResolvedTargets> {
        let system = search.system;
        let roster = system.roster();
        let participants: Vec<NodeId> = roster.participants().collect();
        let mut resolve = |target: Option<&Target>| match target {
            Some(target) => search.resolve_participants(target.selectors()),
            None => Some(participants.clone()),
        };
        let (first, second, bidirectional) = if let Some([first, second]) = self.between {
            (resolve(Some(first))?, resolve(Some(second))?, true)
        } else if self.from.is_none() && self.to.is_none() {
            (resolve(fault.nodes.as_ref())?, resolve(None)?, true)
        } else {
            (resolve(self.from)?, resolve(self.to)?, false)
        };
        let names = |ids: &[NodeId]| {
            if ids.len() == participants.len() {
                return "all".to_string();
            }
            ids.iter().map(|id| roster.name(*id)).collect::<Vec<_>>().join(", ")
        };
        let arrow = if bidirectional { "<->" } else { "->" };
        let description = format!("{} {arrow} {}", names(&first), names(&second));
        let indices =
            |ids: &[NodeId]| ids.iter().map(|id| roster.participant_index(*id)).collect::<Vec<_>>();
        let links =
            LinkSet::new(participants.len(), &indices(&first), &indices(&second), bidirectional);
        Some(ResolvedTargets::Links { links, description, chosen: first })
    }
}

/// An active link fault, which restores its links when it ends.
struct ActiveLinkFault;

/// Applies `degradation` to the targeted links until the fault ends.
pub(super) fn degrade_links(
    targets: ResolvedTargets,
    cx: &mut FaultContext<'_>,
    degradation: Degradation,
) -> Option<Box<dyn ActiveFault>> {
    let ResolvedTargets::Links { links, .. } = targets else {
        unreachable!("a link fault always targets links")
    };
    let kind = cx.fault.message.clone();
    cx.system.network_mut().degrade_kind(cx.fault_index, links, kind, degradation);
    Some(Box::new(ActiveLinkFault))
}

impl ActiveFault for ActiveLinkFault {
    fn end(&mut self, cx: &mut FaultContext<'_>) {
        self.check_effect(cx);
        cx.system.network_mut().heal(cx.fault_index);
    }

    fn check_effect(&self, cx: &mut FaultContext<'_>) {
        if let Some(kind) = cx.system.network().unmatched_kind(cx.fault_index) {
            cx.no_effect.get_or_insert_with(|| format!("no `{kind}` was sent on its links"));
        }
    }
}
