//! Generates random scenario files from the rules in `grammar.txt`.

use squall_check::Words;
use squall_engine::scenario::fault::{Fault, Shape};
use squall_engine::scenario::tables::Chaos;
use std::collections::BTreeMap;

/// If a rule has extreme alternatives, they are used with a probability of 1 in `EXTREME_ODDS`.
const EXTREME: u32 = 16;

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
    let keys = schema.get("properties").and_then(|keys| keys.as_object()).expect("the schema has properties");
    keys.keys().filter(|key| *key != "swarm").cloned().collect()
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
        // Partitions have the most variants, so they get extra weight.
        let more = ["partition"; 4];
        let faults = Fault::KINDS.iter().chain(&more).map(|kind| format!("<faults.{kind}>"));
        let chaos = chaos_kinds().into_iter().chain(more.map(String::from));
        let chaos = chaos.map(|kind| format!("chaos.{kind} = {{ <chaos.{kind}> }}"));
        rules.insert("lines".into(), vec![lines.join("\n")]);
        rules.insert("fault".into(), faults.collect());
        rules.insert("chaos".into(), chaos.collect());
        rules.insert("shape".into(), Shape::ALL.map(shape_name).to_vec());
        Grammar(rules)
    }

    /// Generates a scenario with one setting or fault per line. If `two_kinds` is true, the cluster
    /// has nodes of the kinds `n` and `m`.
    pub fn scenario(&self, seed: u64, kinds: bool) -> String {
        let mut draw = Draw { grammar: self, words: Words::new(seed), local: BTreeMap::new() };
        let calm = draw.pick(&["0s", "0s", "100ms", "100ms", "1ns"]);
        let mut text = format!(
            "format = 1\n\
             scenario = {{ protocol = \"script\", duration = \"300ms\", calm = \"{calm}\" }}\n\
             limits = {{ events = 2000, check = 10000 }}\n\
             checks.always = []\nchecks.eventually = []\n"
        );
        text += &draw.cluster(kinds);
        text += &draw.expand("<lines>\n");
        let chaos: BTreeMap<String, String> = (0..draw.words.below(4))
            .map(|_| draw.expand("<chaos>\n"))
            .map(|line| (line.split(' ').take(1).collect(), line))
            .collect();
        text.extend(chaos.into_values());
        text += &draw.faults();
        let lines = text.lines().filter(|line| !line.is_empty()).map(without_stray_commas);
        lines.collect::<Vec<String>>().join("\n") + HANDLERS
    }
}

struct Draw<'g> {
    grammar: &'g Grammar,
    words: Words,
    /// Rules that depend on the generated cluster and on earlier faults.
    local: BTreeMap<&'static str, Vec<String>>,
}

impl Draw<'_> {
    fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        items[self.words.below(items.len() as u32) as usize].clone()
    }

    fn define<T: ToString>(&mut self, rule: &'static str, all: impl IntoIterator<Item = T>) {
        self.local.insert(rule, all.into_iter().map(|one| one.to_string()).collect());
    }

    fn expand(&mut self, template: &str) -> String {
        let Some((before, rest)) = template.split_once('<') else { return template.to_string() };
        let (name, after) = rest.split_once('>').expect("a rule's name ends with `>`");
        let expansion = match name.strip_prefix('?') {
            Some(_) if self.words.below(3) > 0 => String::new(),
            optional => self.rule(optional.unwrap_or(name)),
        };
        format!("{before}{expansion}{}", self.expand(after))
    }

    fn rule(&mut self, name: &str) -> String {
        let rules = &self.grammar.0;
        let alternatives = match rules.get(&format!("{name}!")) {
            Some(extreme) if self.words.below(EXTREME) == 0 => Some(extreme),
            _ => rules.get(name).or(self.local.get(name)),
        };
        let alternatives = alternatives.unwrap_or_else(|| panic!("grammar.txt has no `{name}`"));
        let template = alternatives[self.words.below(alternatives.len() as u32) as usize].clone();
        self.expand(&template)
    }

    fn cluster(&mut self, kinds: bool) -> String {
        let founders = self.pick(&[1, 1, 2, 2, 3, 3, 3, 4, 5, 5, 7, 12]);
        let clients = self.pick(&[0, 1, 2]);
        let extra = self.pick(&[0, 0, 1, 2]);
        let quoted =
            |stem: &'static str, count| (1..=count).map(move |it| format!("\"{stem}{it}\""));
        let mut nodes: Vec<String> = quoted("n", founders).collect();
        let mut sets = vec!["\"all\""];
        let mut text = format!("cluster.clients = {clients}\n");
        if kinds {
            text += &format!("cluster.nodes = {{ n = {founders}, m = {extra} }}\n");
            nodes.extend(quoted("m", extra));
            sets.extend(["\"n\"", "\"m\""]);
            self.define("budget", ["<limit>", "{ n = <limit>, m = <limit> }", "{ m = <limit> }"]);
        } else {
            text += &format!("cluster.nodes = {founders}\ncluster.spares = {extra}\n");
            nodes = quoted("n", founders + extra).collect();
            self.define("budget", ["<limit>"]);
        }
        let zones = &["\"a\"", "\"b\"", "\"z\""][..self.pick(&[0, 0, 1, 2, 3, 3]).min(founders)];
        if zones.len() == 2 {
            let (first, rest) = (&nodes[0], nodes[1..].join(", "));
            text += &format!("cluster.zones = {{ a = [{first}], b = [{rest}] }}\n");
        } else {
            text += &format!("cluster.zones = [{}]\n", zones.join(", "));
        }
        sets.extend(zones);
        self.define("set", sets);
        self.define("size", [nodes.len()]);
        self.define("last", nodes.last());
        self.define("client", quoted("c", clients).chain(["<node>".to_string()]));
        self.define("node", nodes);
        text
    }

    fn faults(&mut self) -> String {
        let mut text = String::from("faults = [\n");
        let (mut bound, mut later) = (Vec::new(), vec!["at = <time>".to_string()]);
        for number in 0..self.words.below(4) {
            let is_triggered = self.words.below(4) == 0;
            let (start, own) =
                if is_triggered { ("<triggered>", "\"it\"") } else { ("<start>", "<node>") };
            self.define("context", bound.iter().map(String::as_str).chain([own]));
            self.define("later", &later);
            let mut fault = self.expand(&format!("name = \"f{number}\", {start}, <fault>"));
            if self.words.below(4) == 0 {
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
fn without_stray_commas(line: &str) -> String {
    let mut line = line.to_string();
    while line.contains(", ,") {
        line = line.replace(", ,", ",");
    }
    line.replace("{ ,", "{").replace(",  }", " }")
}
