//! The `partition` fault: blocks links between groups of nodes and clients.

mod cuts;
mod generator;
mod overlap;
mod phases;

pub use generator::ChaosPartition;

use super::{ActiveFault, FaultBehaviour, FaultContext, TargetSpec};
use crate::base::ids::NodeId;
use crate::base::units::{Ratio, Span, SpanRange, not_zero};
use crate::config::scenario::ScenarioError;
use crate::config::scenario::budget::BudgetCategory;
use crate::config::scenario::fault::{FaultSpec, Target};
use crate::config::scenario::forms::{exactly_one, require_one_of_keys};
use crate::config::scenario::target::Selector;
use crate::config::scenario::tree::{PathSegment, steps};
use crate::config::scenario::validate::TableValidator;
use crate::env::network::{Cut, GROUPS_MAX};
use crate::faults::storm::{ResolvedTargets, TargetResolver};
use cuts::{assign_client_sides, assign_group_sides, isolate_participants};
use phases::{ActivePartition, PhasePattern, PhaseSchedule};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::{MapAccessDeserializer, StrDeserializer};
use serde::de::{Deserializer, Error, MapAccess, Visitor};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::fmt;

/// A network partition, defined by exactly one of `isolate`, `groups`, `one_way` and `shape`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Partition {
    /// Separates these nodes from all others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub isolate: Option<Target>,
    /// Separates these groups from each other. A member of several groups reaches all of them, but
    /// a scenario allows that only for a kind or zone that every group lists.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<Vec<String>>,
    /// Two groups. Messages from the first to the second are lost, but the reverse direction works.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub one_way: Vec<Vec<String>>,
    /// A predefined shape whose members are chosen at random when the partition begins.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shape: Option<Shape>,
    /// The nodes that a shape may isolate. Default: all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub among: Option<Target>,
    /// With the shape `random-graph`: the fraction of links to block. Default: 50%.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub share: Option<Ratio>,
    /// With the shape `random-graph`: whether all nodes still reach each other through other nodes.
    /// Default: true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connected: Option<bool>,
    /// The duration of each phase of a changing shape. Any other partition is toggled on and off
    /// with this period.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub period: Option<SpanRange>,
    /// Which nodes a client can still reach, unless the client is listed in a group.
    pub clients: ClientSide,
}

impl Partition {
    /// The default duration of each phase.
    pub const PERIOD: SpanRange = SpanRange::new(Span::millis(100), Span::secs(1));
    /// The default fraction of links that `random-graph` blocks.
    pub const SHARE: Ratio = Ratio::ppm(500_000);

    /// Creates a partition with the given shape and default settings.
    #[must_use]
    pub fn from_shape(shape: Shape) -> Partition {
        Partition { shape: Some(shape), ..Partition::default() }
    }

    /// Returns the duration of each phase, or `None` if the partition does not change over time.
    #[must_use]
    pub fn phase_duration(&self) -> Option<SpanRange> {
        let is_dynamic = self.shape.is_some_and(Shape::is_dynamic);
        self.period.or(is_dynamic.then_some(Partition::PERIOD))
    }

    /// Returns the selectors in `isolate`, `among`, `groups` and `one_way`.
    pub fn selectors(&self) -> impl Iterator<Item = &String> {
        let targets = self.isolate.iter().chain(&self.among).flat_map(Target::selectors);
        targets.chain(self.groups.iter().chain(&self.one_way).flatten())
    }
}

/// A predefined partition shape whose members are chosen at random when the partition begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Shape {
    /// Two sides of equal or nearly equal size.
    Halves,
    /// One node is isolated from the others.
    IsolateOne,
    /// One node that cannot send to the others, or cannot receive from them.
    OneWay,
    /// Two sides of random size.
    RandomSplit,
    /// A random minority of the nodes is separated from the others.
    Minority,
    /// Two halves and one bridge node that can reach both.
    Bridge,
    /// The nodes form a ring in which each reaches only its nearest neighbours, so every node sees
    /// a different majority.
    MajoritiesRing,
    /// One node whose messages to the others are lost.
    OneWaySend,
    /// One node that receives nothing from the others.
    OneWayReceive,
    /// A random fraction of all links is blocked.
    RandomGraph,
    /// One zone is isolated from the others.
    Zone,
    /// One node is repeatedly isolated and reconnected.
    Flapping,
    /// The nodes are isolated in turn, one at a time.
    Rolling,
    /// Several nodes are cut off one by one, then reconnected one by one in a different order.
    Swizzle,
}

impl Shape {
    /// All shapes, in declaration order.
    pub const ALL: [Shape; 14] = [
        Shape::Halves,
        Shape::IsolateOne,
        Shape::OneWay,
        Shape::RandomSplit,
        Shape::Minority,
        Shape::Bridge,
        Shape::MajoritiesRing,
        Shape::OneWaySend,
        Shape::OneWayReceive,
        Shape::RandomGraph,
        Shape::Zone,
        Shape::Flapping,
        Shape::Rolling,
        Shape::Swizzle,
    ];

    /// Returns true if the set of blocked links changes while the partition is active.
    #[must_use]
    pub fn is_dynamic(self) -> bool {
        matches!(self, Shape::Flapping | Shape::Rolling | Shape::Swizzle)
    }

    /// Returns true if the shape isolates individual nodes, which `among` can restrict.
    #[must_use]
    pub fn isolates_nodes(self) -> bool {
        match self {
            Shape::IsolateOne
            | Shape::OneWay
            | Shape::Minority
            | Shape::OneWaySend
            | Shape::OneWayReceive
            | Shape::Flapping
            | Shape::Rolling
            | Shape::Swizzle => true,
            Shape::Halves
            | Shape::RandomSplit
            | Shape::Bridge
            | Shape::MajoritiesRing
            | Shape::RandomGraph
            | Shape::Zone => false,
        }
    }
}

/// Which nodes a client can still reach during a partition, unless the client is listed in a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ClientSide {
    /// Clients can reach all nodes.
    #[default]
    Both,
    /// Clients stay with the side that has the most nodes, or the first such side on a tie.
    Stay,
    /// Each client follows the node that it last contacted before the partition began.
    Follow,
}

/// The table form of a partition.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct PartitionTable {
    /// Separates these nodes from all others.
    isolate: Option<Target>,
    /// Separates these groups from each other. `others` selects every node that is not listed in a
    /// group. Groups must not overlap, except for a kind or zone that all of them list.
    groups: Option<Vec<Vec<String>>>,
    /// Two groups. Messages from the first to the second are lost, but the reverse direction works.
    one_way: Option<Vec<Vec<String>>>,
    /// A predefined shape whose members are chosen at random when the partition begins.
    shape: Option<Shape>,
    /// The nodes that a shape may isolate. Default: all.
    among: Option<Target>,
    /// With the shape `random-graph`: the fraction of links to block. Default: 50%.
    share: Option<Ratio>,
    /// With the shape `random-graph`: whether all nodes still reach each other through other nodes.
    /// Default: true.
    connected: Option<bool>,
    /// The duration of each phase of `flapping`, `rolling` and `swizzle`. Default: 100 ms to 1 s.
    /// Any other partition is toggled on and off with this period.
    #[serde(default, deserialize_with = "not_zero")]
    period: Option<SpanRange>,
    /// Which nodes a client can still reach, unless the client is listed in a group.
    #[serde(default)]
    clients: ClientSide,
}

impl<'de> Deserialize<'de> for Partition {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Partition, D::Error> {
        struct PartitionVisitor;
        impl<'de> Visitor<'de> for PartitionVisitor {
            type Value = Partition;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a shape such as \"halves\", or a table such as { isolate = \"n1\" }")
            }
            fn visit_str<E: Error>(self, text: &str) -> Result<Partition, E> {
                let shape = Shape::deserialize(StrDeserializer::new(text))?;
                Ok(Partition::from_shape(shape))
            }
            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Partition, A::Error> {
                let table = PartitionTable::deserialize(MapAccessDeserializer::new(map))?;
                partition_from_table(&table)
            }
        }
        deserializer.deserialize_any(PartitionVisitor)
    }
}

fn partition_from_table<E: Error>(table: &PartitionTable) -> Result<Partition, E> {
    let base = || Partition {
        among: table.among.clone(),
        share: table.share,
        connected: table.connected,
        period: table.period,
        clients: table.clients,
        ..Partition::default()
    };
    let isolate =
        table.isolate.clone().map(|isolate| Partition { isolate: Some(isolate), ..base() });
    let groups = table.groups.clone().map(|groups| Partition { groups, ..base() });
    let one_way = table.one_way.clone().map(|one_way| Partition { one_way, ..base() });
    let shape = table.shape.map(|shape| Partition { shape: Some(shape), ..base() });
    let found = [isolate, groups, one_way, shape].into_iter().flatten().collect();
    exactly_one(found, "`isolate`, `groups`, `one_way` and `shape`")
}

impl JsonSchema for Partition {
    fn schema_name() -> Cow<'static, str> {
        "Partition".into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let shape_schema = generator.subschema_for::<Shape>();
        let mut table = PartitionTable::json_schema(generator);
        require_one_of_keys(&mut table, &["isolate", "groups", "one_way", "shape"]);
        json_schema!({
            "description": "A network partition: a shape, or a table with one of `isolate`, \
                            `groups`, `one_way` and `shape`.",
            "anyOf": [shape_schema, table]
        })
    }
}

impl FaultBehaviour for Partition {
    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        self.check_shape(table)?;
        if let Some(target) = &self.isolate {
            table.check_target(&steps!["isolate"], target)?;
            return match self.clients {
                ClientSide::Both if !table.is_in_plan() => check_not_all_isolated(table, target),
                ClientSide::Both | ClientSide::Stay | ClientSide::Follow => Ok(()),
            };
        }
        if !self.one_way.is_empty() {
            if self.one_way.len() != 2 {
                let found = self.one_way.len();
                let message = format!("`one_way` needs two groups (from and to), found {found}");
                return table.value_error(&steps!["one_way"], message);
            }
            return check_groups(table, "one_way", &self.one_way);
        }
        if self.shape.is_none() && self.groups.len() < 2 {
            let message = "`groups` needs at least two groups; `others` selects all unlisted nodes";
            return table.value_error(&steps!["groups"], message);
        }
        check_groups(table, "groups", &self.groups)
    }

    fn budget_claims(&self) -> &'static [BudgetCategory] {
        &[BudgetCategory::Cut]
    }

    fn target_spec(&self) -> TargetSpec<'_> {
        TargetSpec::OwnKeys("`isolate` or `groups`")
    }

    fn selectors(&self) -> Vec<&String> {
        Partition::selectors(self).collect()
    }

    fn resolve_targets(
        &self,
        _: &FaultSpec,
        search: &mut TargetResolver<'_>,
    ) -> Option<ResolvedTargets> {
        if let Some(target) = &self.isolate {
            let isolated_ids = search.resolve_participants(target.selectors())?;
            return Some(isolate_participants(search.system, &isolated_ids, self.clients));
        }
        if let Some(shape) = self.shape {
            let pool = match &self.among {
                Some(target) => search.resolve_nodes(target.selectors())?,
                None => search.system.roster().servers().collect(),
            };
            if pool.iter().all(|node| !search.system.is_member(*node)) {
                return None;
            }
            return Some(self.resolve_shape(shape, pool, search));
        }
        let one_way = !self.one_way.is_empty();
        let groups = if one_way { &self.one_way } else { &self.groups };
        let (sides, chosen) = assign_group_sides(search, groups)?;
        let sides = assign_client_sides(search.system, sides, self.clients);
        let cut = if one_way { Cut::one_way(sides) } else { Cut::between(sides) };
        Some(ResolvedTargets::Cut { cut, chosen, pool: Vec::new() })
    }

    fn inject(
        &self,
        targets: ResolvedTargets,
        cx: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        let ResolvedTargets::Cut { cut, pool, .. } = targets else {
            unreachable!("a partition always targets a cut")
        };
        let schedule = self.phase_duration().map(|period| {
            let pattern = match self.shape {
                Some(Shape::Rolling) => PhasePattern::Rolling { order: pool, next: 0 },
                Some(Shape::Swizzle) => {
                    PhasePattern::start_swizzle(pool, self.among.is_some(), cx.target_stream)
                }
                _ => PhasePattern::Flapping { cut: cut.clone(), healed: false },
            };
            PhaseSchedule { period, clients: self.clients, pattern }
        });
        if let Some(schedule) = &schedule {
            schedule.schedule_next_phase(cx);
        }
        cx.system.network_mut().partition(cx.fault_index, cut);
        Some(Box::new(ActivePartition(schedule)))
    }
}

impl Partition {
    /// Validates the keys that apply only to certain shapes.
    fn check_shape(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        let is_graph = self.shape == Some(Shape::RandomGraph);
        let graph_keys = [("share", self.share.is_some()), ("connected", self.connected.is_some())];
        for (key, is_set) in graph_keys {
            if is_set && !is_graph {
                let message = format!("only the shape `random-graph` has `{key}`");
                return table.key_error(&steps![key], message);
            }
        }
        if self.shape == Some(Shape::Zone) {
            table.require_zones(&[])?;
        }
        let Some(among) = &self.among else { return Ok(()) };
        if !self.shape.is_some_and(Shape::isolates_nodes) {
            let message = "`among` requires a shape that isolates nodes, such as `isolate-one`";
            return table.key_error(&steps!["among"], message);
        }
        table.check_target(&steps!["among"], among)
    }
}

/// Rejects an `isolate` target that covers every node, if that can be determined before the run.
fn check_not_all_isolated(
    table: &TableValidator<'_>,
    target: &Target,
) -> Result<(), ScenarioError> {
    let mut named: Vec<NodeId> = Vec::new();
    for selector in target.selectors() {
        match table.parse_selector(selector) {
            Some(Selector::All) => named.extend(table.roster().nodes()),
            Some(Selector::Name(id)) if !id.is_client() => named.push(id),
            _ => return Ok(()),
        }
    }
    if table.roster().nodes().all(|node| named.contains(&node)) {
        return table
            .value_error(&steps!["isolate"], "cannot isolate all nodes; leave at least one out");
    }
    Ok(())
}

fn check_groups(
    table: &TableValidator<'_>,
    key: &str,
    groups: &[Vec<String>],
) -> Result<(), ScenarioError> {
    if groups.len() > GROUPS_MAX {
        let message = format!("expected at most {GROUPS_MAX} groups, found {}", groups.len());
        return table.value_error(&steps![key], message);
    }
    let mut has_others = false;
    for (index, group) in groups.iter().enumerate() {
        let at: [PathSegment; 2] = steps![key, index];
        if group.is_empty() {
            return table.value_error(&at, "a group needs at least 1 member");
        }
        if groups[..index].contains(group) {
            return table.value_error(&at, "this group is listed twice");
        }
        let mut seen = Vec::new();
        for (position, selector) in group.iter().enumerate() {
            let at = steps![key, index, position];
            let parsed = table.check_selector(&at, selector)?;
            if seen.contains(&parsed) && !matches!(parsed, Selector::Random(_)) {
                return table.value_error(&at, format!("`{selector}` is in the group twice"));
            }
            if has_others && parsed == Selector::Others {
                return table.value_error(&at, "`others` can be in one group only");
            }
            has_others |= parsed == Selector::Others;
            seen.push(parsed);
        }
    }
    if table.is_in_plan() { Ok(()) } else { overlap::check_disjoint(table, key, groups) }
}

#[cfg(test)]
mod tests {
    use crate::faults::storm::run_faults_on_mock;
    use expect_test::expect;

    #[test]
    fn partition_event_lists_nodes_on_each_side() {
        let transcript = run_faults_on_mock(
            "[[faults]]
            at = '1s'
            for = '1s'
            partition = { isolate = 'leader' }
            [[faults]]
            at = '3s'
            for = '1s'
            partition = { one_way = [['n1'], ['others']] }",
        );
        expect![[r#"
            1s: partition n1 | n2, n3, n4
            2s: partition ends: n1 | n2, n3, n4
            3s: partition n1 -x-> n2, n3, n4
            4s: partition ends: n1 -x-> n2, n3, n4
        "#]]
        .assert_eq(&transcript);
    }

    #[test]
    fn rolling_partition_isolates_each_node_in_turn() {
        let transcript = run_faults_on_mock(
            "[[faults]]
            at = '1s'
            for = '3500ms'
            partition = { shape = 'rolling', period = '1s' }",
        );
        expect![[r#"
            1s: partition n3 | n1, n2, n4
            2s: partition turns: n1 | n2, n3, n4
            3s: partition turns: n2 | n1, n3, n4
            4s: partition turns: n3 | n1, n2, n4
            4500ms: partition ends: n3 | n1, n2, n4
        "#]]
        .assert_eq(&transcript);
    }
}
