//! Generates random scenario files from the rules in `grammar.txt`.

use squall_check::SplitMix64;
use squall_engine::scenario::fault::{Fault, Shape};
use squall_engine::scenario::tables::Chaos;
use std::collections::BTreeMap;

/// A grammar rule can have a variant `name!` that lists extreme values. That variant is used with a
/// probability of 1 in `EXTREME_ODDS`.
const EXTREME_ODDS: u32 = 16;

/// Handlers that make the nodes change roles, write, sync, send messages, and respond to clients
/// and the operator.
const HANDLERS: &str = r#"
[config.on]
"* start" = "role follower 1; set t 20ms"
"* restart" = "role follower 1; try read f; try log; set t 5ms"
"n1 timer t" = "set t 30ms; role leader 2; try append f x; try sync; all a; mark m1; work 1ms"
"* timer t" = "set t 40ms; chance early; try log 1; begin; send n1 a; note wall"
"* a" = "work 100us"
"* ask" = "try append f y; try sync; work 2ms; reply"
"* change" = "done"
"#;

/// Returns the keys of `[chaos]` that name a fault kind.
pub fn chaos_kinds() -> Vec<String> {
    let schema = schemars::schema_for!(Chaos);
    let keys = schema
        .get("properties")
        .and_then(|keys| keys.as_object())
        .expect("the schema has properties");
    keys.keys().filter(|key| Fault::KINDS.contains(&key.as_str())).cloned().collect()
}

/// Formats a partition shape as a quoted TOML string.
pub fn shape_name(shape: Shape) -> String {
    serde_json::to_string(&shape).expect("a shape serializes to a string")
}

/// The rules from `grammar.txt`, plus generated rules that list the engine's fault kinds and
/// partition shapes.
pub struct Grammar(BTreeMap<String, Vec<String>>);

impl Grammar {
    pub fn new() -> Grammar {
        let mut rules: BTreeMap<String, Vec<String>> = BTreeMap::new();
        let mut lines = Vec::new();
        let text = include_str!("grammar.txt").lines();
        for line in text.filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let (name, body) = line.split_once(" = ").expect("a rule is `name = alternatives`");
            let name = if name == "line" { format!("line{}", lines.len()) } else { name.into() };
            if name.starts_with("line") {
                lines.push(format!("<?{name}>"));
            }
            rules.entry(name).or_default().extend(body.split('|').map(|it| it.trim().to_string()));
        }
        // Partitions have more variants than any other fault kind, so they are generated more
        // often.
        let extra_weight = ["partition"; 4];
        let faults =
            Fault::KINDS.iter().chain(&extra_weight).map(|kind| format!("<faults.{kind}>"));
        let chaos = chaos_kinds().into_iter().chain(extra_weight.map(String::from));
        let chaos = chaos.map(|kind| format!("chaos.{kind} = {{ <chaos.{kind}> }}"));
        rules.insert("lines".into(), vec![lines.join("\n")]);
        rules.insert("fault".into(), faults.collect());
        rules.insert("chaos".into(), chaos.collect());
        rules.insert("shape".into(), Shape::ALL.map(shape_name).to_vec());
        Grammar(rules)
    }

    /// Generates a scenario with one setting or fault per line. If `two_kinds` is true, the cluster
    /// has nodes of the kinds `n` and `m`.
    pub fn generate_scenario(&self, seed: u64, two_kinds: bool) -> String {
        let mut generator = ScenarioGenerator {
            grammar: self,
            rng: SplitMix64::new(seed),
            local_rules: BTreeMap::new(),
        };
        let calm = generator.pick(&["0s", "0s", "100ms", "100ms", "1ns"]);
        let mut text = format!(
            "format = 1\n\
             scenario = {{ protocol = \"script\", duration = \"300ms\", calm = \"{calm}\" }}\n\
             limits = {{ events = 2000, check = 10000 }}\n\
             checks.always = []\nchecks.eventually = []\n"
        );
        text += &generator.generate_cluster(two_kinds);
        text += &generator.expand("<lines>\n");
        let chaos: BTreeMap<String, String> = (0..generator.rng.below(4))
            .map(|_| generator.expand("<chaos>\n"))
            .map(|line| (line.split(' ').take(1).collect(), line))
            .collect();
        text.extend(chaos.into_values());
        text += &generator.generate_faults();
        let lines = text.lines().filter(|line| !line.is_empty()).map(remove_stray_commas);
        lines.collect::<Vec<String>>().join("\n") + HANDLERS
    }
}

struct ScenarioGenerator<'g> {
    grammar: &'g Grammar,
    rng: SplitMix64,
    /// Rules that depend on the generated cluster and on earlier faults.
    local_rules: BTreeMap<&'static str, Vec<String>>,
}

impl ScenarioGenerator<'_> {
    fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        items[self.rng.below(items.len() as u32) as usize].clone()
    }

    fn define_rule<T: ToString>(
        &mut self,
        rule: &'static str,
        alternatives: impl IntoIterator<Item = T>,
    ) {
        self.local_rules.insert(
            rule,
            alternatives.into_iter().map(|alternative| alternative.to_string()).collect(),
        );
    }

    fn expand(&mut self, template: &str) -> String {
        let Some((before, rest)) = template.split_once('<') else { return template.to_string() };
        let (name, after) = rest.split_once('>').expect("a rule's name ends with `>`");
        let expansion = match name.strip_prefix('?') {
            Some(_) if self.rng.below(3) > 0 => String::new(),
            optional => self.expand_rule(optional.unwrap_or(name)),
        };
        format!("{before}{expansion}{}", self.expand(after))
    }

    fn expand_rule(&mut self, name: &str) -> String {
        let rules = &self.grammar.0;
        let alternatives = match rules.get(&format!("{name}!")) {
            Some(extreme) if self.rng.below(EXTREME_ODDS) == 0 => Some(extreme),
            _ => rules.get(name).or(self.local_rules.get(name)),
        };
        let alternatives = alternatives.unwrap_or_else(|| panic!("grammar.txt has no `{name}`"));
        let template = alternatives[self.rng.below(alternatives.len() as u32) as usize].clone();
        self.expand(&template)
    }

    fn generate_cluster(&mut self, two_kinds: bool) -> String {
        let initial_nodes = self.pick(&[1, 1, 2, 2, 3, 3, 3, 4, 5, 5, 7, 12]);
        let clients = self.pick(&[0, 1, 2]);
        let extra = self.pick(&[0, 0, 1, 2]);
        let quoted =
            |stem: &'static str, count| (1..=count).map(move |it| format!("\"{stem}{it}\""));
        let mut nodes: Vec<String> = quoted("n", initial_nodes).collect();
        let mut sets = vec!["\"all\""];
        let mut text = format!("cluster.clients = {clients}\n");
        if two_kinds {
            text += &format!("cluster.nodes = {{ n = {initial_nodes}, m = {extra} }}\n");
            nodes.extend(quoted("m", extra));
            sets.extend(["\"n\"", "\"m\""]);
            self.define_rule(
                "budget",
                ["<limit>", "{ n = <limit>, m = <limit> }", "{ m = <limit> }"],
            );
        } else {
            text += &format!("cluster.nodes = {initial_nodes}\ncluster.spares = {extra}\n");
            nodes = quoted("n", initial_nodes + extra).collect();
            self.define_rule("budget", ["<limit>"]);
        }
        let zones =
            &["\"a\"", "\"b\"", "\"z\""][..self.pick(&[0, 0, 1, 2, 3, 3]).min(initial_nodes)];
        if zones.len() == 2 {
            let (first, rest) = (&nodes[0], nodes[1..].join(", "));
            text += &format!("cluster.zones = {{ a = [{first}], b = [{rest}] }}\n");
        } else {
            text += &format!("cluster.zones = [{}]\n", zones.join(", "));
        }
        sets.extend(zones);
        self.define_rule("set", sets);
        self.define_rule("size", [nodes.len()]);
        self.define_rule("last", nodes.last());
        self.define_rule("client", quoted("c", clients).chain(["<node>".to_string()]));
        self.define_rule("node", nodes);
        text
    }

    fn generate_faults(&mut self) -> String {
        let mut text = String::from("faults = [\n");
        let (mut bound, mut later) = (Vec::new(), vec!["at = <time>".to_string()]);
        for number in 0..self.rng.below(4) {
            let is_triggered = self.rng.below(4) == 0;
            let (start, own_target) =
                if is_triggered { ("<triggered>", "\"it\"") } else { ("<start>", "<node>") };
            self.define_rule("context", bound.iter().map(String::as_str).chain([own_target]));
            self.define_rule("later", &later);
            let mut fault = self.expand(&format!("name = \"f{number}\", {start}, <fault>"));
            if self.rng.below(4) == 0 {
                fault += &format!(", bind = \"b{number}\"");
                bound.push(format!("\"$b{number}\""));
            }
            later.push(format!("after = \"f{number}\", <?delay>"));
            text += &format!("{{ {fault} }},\n");
        }
        text + "]"
    }
}

/// Removes the commas that empty expansions leave in inline tables.
fn remove_stray_commas(line: &str) -> String {
    let mut line = line.to_string();
    while line.contains(", ,") {
        line = line.replace(", ,", ",");
    }
    line.replace("{ ,", "{").replace(",  }", " }")
}
