//! Code shared by link faults, which degrade a set of links and restore them when the fault ends.

use super::{InForce, Scene};
use crate::ids::NodeId;
use crate::network::{LinkSet, Worsening};
use crate::scenario::fault::{Fault, Target};
use crate::storm::{Aim, Search};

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
            pub fn ends(&self) -> Ends<'_> {
                let between = self.between.as_deref();
                Ends { between, from: self.from.as_ref(), to: self.to.as_ref() }
            }
        }
    };
}
pub(super) use on_links;

/// The link endpoints specified in a fault's table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ends<'a> {
    /// The two endpoints of a bidirectional link set.
    pub between: Option<&'a [Target]>,
    /// The senders of a one-way link set.
    pub from: Option<&'a Target>,
    /// The receivers of a one-way link set.
    pub to: Option<&'a Target>,
}

impl<'a> Ends<'a> {
    /// Returns true if any of `between`, `from` and `to` is set.
    #[must_use]
    pub fn any(&self) -> bool {
        self.between.is_some() || self.from.is_some() || self.to.is_some()
    }

    /// Returns the selectors of all endpoints.
    pub fn words(self) -> impl Iterator<Item = &'a String> {
        let targets = self.between.into_iter().flatten().chain(self.from).chain(self.to);
        targets.flat_map(Target::words)
    }

    /// Resolves the endpoints to a set of links. Without endpoints, selects all links of the
    /// fault's `nodes`. Returns `None` if a selector currently matches no participant.
    pub(super) fn aim(self, fault: &Fault, search: &mut Search<'_>) -> Option<Aim> {
        let system = search.system;
        let roster = system.roster();
        let everybody: Vec<NodeId> = roster.everybody().collect();
        let mut end = |target: Option<&Target>| match target {
            Some(target) => search.participants(target.words()),
            None => Some(everybody.clone()),
        };
        let (first, second, both) = if let Some([first, second]) = self.between {
            (end(Some(first))?, end(Some(second))?, true)
        } else if self.from.is_none() && self.to.is_none() {
            (end(fault.nodes.as_ref())?, end(None)?, true)
        } else {
            (end(self.from)?, end(self.to)?, false)
        };
        let names = |end: &[NodeId]| {
            if end.len() == everybody.len() {
                return "all".to_string();
            }
            end.iter().map(|id| roster.name(*id)).collect::<Vec<_>>().join(", ")
        };
        let arrow = if both { "<->" } else { "->" };
        let words = format!("{} {arrow} {}", names(&first), names(&second));
        let places = |end: &[NodeId]| end.iter().map(|id| roster.place(*id)).collect::<Vec<_>>();
        let links = LinkSet::new(everybody.len(), &places(&first), &places(&second), both);
        Some(Aim::Links { links, words, chosen: first })
    }
}

/// An active link fault, which restores its links when it ends.
struct Worsened;

/// Applies `degradation` to the targeted links until the fault ends.
pub(super) fn worsen(
    aim: Aim,
    scene: &mut Scene<'_>,
    worsening: Worsening,
) -> Option<Box<dyn InForce>> {
    let Aim::Links { links, .. } = aim else { unreachable!("a link fault always targets links") };
    scene.system.network_mut().worsen(scene.number, links, worsening);
    Some(Box::new(Worsened))
}

impl InForce for Worsened {
    fn end(&mut self, scene: &mut Scene<'_>) {
        scene.system.network_mut().heal(scene.number);
    }
}
