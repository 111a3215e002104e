//! `squall describe`: prints reference pages for scenarios, protocols and the scenario format,
//! generated from their types.

use crate::catalogue::Catalogue;
use crate::console::{Console, Paint};
use crate::exit::{Exit, Stop};
use crate::inputs::{catalogued, documents, is_file, near, subject_of};
use crate::verdict::participants;
use crate::words::{span, wrapped};
use squall_check::{Example, Kind, READY, Ready};
use squall_engine::scenario::Document;
use squall_engine::scenario::facts::{Facts, MeasureFact, PropertyFact};
use squall_engine::scenario::schema::{
    FAULTS_EXAMPLE, KeyDoc, TableDoc, fault_keys, fault_kinds, tables,
};
use squall_engine::scenario::tables::Consistency;
use squall_engine::subject::Subject;
use std::collections::BTreeMap;

/// The topics that `describe` accepts in addition to scenario, protocol and model names.
const TOPICS: [&str; 4] = ["faults", "checks", "models", "format"];

pub(crate) fn describe(
    catalogue: &Catalogue,
    name: &str,
    console: &mut Console<'_>,
) -> Result<Exit, Stop> {
    let mut page = ManualPage { lines: Vec::new(), paint: console.paint };
    match name {
        "faults" => page.faults(),
        "checks" => page.checks(catalogue),
        "models" => page.models(catalogue),
        "format" => tables().iter().for_each(|table| page.table(table)),
        _ => page.named(catalogue, name)?,
    }
    for line in page.lines {
        console.line(&line)?;
    }
    Ok(Exit::Fine)
}

/// Prints the TOML source of a scenario.
pub(crate) fn file(
    catalogue: &Catalogue,
    name: &str,
    console: &mut Console<'_>,
) -> Result<Exit, Stop> {
    let mut documents = documents(catalogue, name)?;
    if documents.len() > 1 {
        return Err(Stop::Words(format!("{name} matches several scenarios; name one")));
    }
    console.say(documents.remove(0).1.text())?;
    Ok(Exit::Fine)
}

struct ManualPage {
    lines: Vec<String>,
    paint: Paint,
}

impl ManualPage {
    fn named(&mut self, catalogue: &Catalogue, name: &str) -> Result<(), Stop> {
        if let Some(subject) = catalogue.subject(name) {
            self.protocol(catalogue, subject);
            return Ok(());
        }
        let document = match (is_file(name), catalogue.text(name)) {
            (true, _) => documents(catalogue, name)?.remove(0).1,
            (false, Some((name, text))) => catalogued(name, text)?,
            (false, None) => {
                let called = |ready: &&Ready| ready.name.eq_ignore_ascii_case(name);
                let ready = READY.iter().find(called);
                let ready = ready.ok_or_else(|| Stop::Words(unknown(catalogue, name)))?;
                self.ready(catalogue, ready);
                return Ok(());
            }
        };
        self.scenario(catalogue, name, &document)
    }

    fn scenario(
        &mut self,
        catalogue: &Catalogue,
        name: &str,
        document: &Document,
    ) -> Result<(), Stop> {
        let subject = subject_of(catalogue, document)?;
        let (scenario, _) = subject.typed(document)?;
        let heading = &scenario.scenario;
        self.title(name, &heading.about);
        let facts = subject.facts();
        self.term("protocol", &format!("{}: {}", facts.protocol, subject.about()));
        self.term("cluster", &participants(&scenario.cluster));
        let (duration, calm) = (heading.duration.as_nanos(), heading.calm.as_nanos());
        let length = match calm {
            0 => format!("{} simulated", span(duration)),
            _ => format!("{} simulated, the last {} calm", span(duration), span(calm)),
        };
        self.term("length", &length);
        if let Some(expect) = &heading.expect {
            let names: Vec<&str> = expect.properties().collect();
            self.term("expected", &format!("{} is violated", names.join(" or ")));
        }
        self.section("file");
        let lines = document.text().lines();
        self.lines.extend(lines.map(|line| format!("    {line}").trim_end().to_string()));
        Ok(())
    }

    fn protocol(&mut self, catalogue: &Catalogue, subject: &dyn Subject) {
        let facts = subject.facts();
        self.title(facts.protocol, subject.about());
        for paragraph in subject.page().split("\n\n").filter(|paragraph| !paragraph.is_empty()) {
            let lines = wrapped(paragraph, self.paint.width() - 4);
            self.lines.extend(lines.iter().map(|line| format!("    {line}")));
            self.lines.push(String::new());
        }
        self.names("node kinds", &facts.kinds);
        self.names("roles", &facts.roles);
        let config = subject.config_keys();
        if !config.keys.is_empty() {
            self.section("[config]");
            config.keys.iter().for_each(|key| self.key(key));
        }
        self.properties(&facts);
        self.names("marks (for checks.sometimes)", &facts.marks);
        self.names("fault points (for chance)", &facts.chances);
        self.measures(&facts.all_measures());
        self.model(&facts);
        let own = |(name, text): (&'static str, &'static str)| {
            let document = catalogued(name, text).ok()?;
            (document.protocol().ok()? == facts.protocol).then_some(name)
        };
        let scenarios: Vec<&str> = catalogue.scenarios().filter_map(own).collect();
        self.names("scenarios", &scenarios);
    }

    fn properties(&mut self, facts: &Facts) {
        self.section("properties");
        // List only the protocol's default consistency model. `describe checks` lists all of them.
        let own = facts.consistencies.first().copied();
        let mut built_in = facts.built_in();
        built_in.retain(|property| {
            let consistency = Consistency::named(property.name);
            consistency.is_none() || consistency == own
        });
        for PropertyFact { name, form, about } in facts.properties.iter().chain(&built_in) {
            self.entry(&format!("{name} ({})", form.name()), about);
        }
    }

    fn measures(&mut self, measures: &[MeasureFact]) {
        self.section("measures (for [measures])");
        for measure in measures {
            let unit = measure.unit.map(|unit| format!(" (bounds: {unit})")).unwrap_or_default();
            self.entry(&format!("{}{unit}", measure.name), measure.about);
        }
    }

    fn model(&mut self, facts: &Facts) {
        if facts.operations.is_empty() {
            return;
        }
        self.section("model");
        let judged: Vec<&str> =
            facts.consistencies.iter().map(|consistency| consistency.name()).collect();
        let isolation = facts.isolation.map_or_else(String::new, |isolation| {
            format!(" Operations are transactions, checked for {}.", isolation.name())
        });
        let told = format!(
            "Operations and their weights: {}. Histories are checked to be {}, unless \
             checks.consistency names another of {}.{isolation}",
            mix(&facts.operations),
            judged.first().copied().unwrap_or("none"),
            judged.join(", ")
        );
        self.entry(facts.model, &told);
    }

    fn faults(&mut self) {
        let about = "Each fault has one kind, and keys that say when it begins, how long it lasts \
                     and which nodes it affects.";
        self.title("[[faults]]", about);
        self.lines.extend(
            FAULTS_EXAMPLE.lines().map(|line| format!("    {line}").trim_end().to_string()),
        );
        self.section("keys of every fault");
        fault_keys().keys.iter().for_each(|key| self.key(key));
        for kind in fault_kinds() {
            self.table(&TableDoc { name: format!("[[faults]] {}", kind.name), ..kind });
        }
        let chaos = tables().into_iter().filter(|table| table.name.starts_with("chaos"));
        for table in chaos {
            self.table(&TableDoc { name: format!("[{}]", table.name), ..table });
        }
    }

    fn checks(&mut self, catalogue: &Catalogue) {
        for table in tables().iter().filter(|table| ["checks", "measures"].contains(&&*table.name))
        {
            self.table(&TableDoc { name: format!("[{}]", table.name), ..table.clone() });
        }
        self.title("checks.consistency", "What the clients' history can be checked for.");
        for PropertyFact { name, about, .. } in
            Consistency::ALL.into_iter().filter_map(Consistency::property)
        {
            self.entry(name, about);
        }
        for (name, subject) in catalogue.subjects() {
            let facts = subject.facts();
            self.title(name, subject.about());
            self.properties(&facts);
            self.measures(&facts.all_measures());
        }
    }

    /// Adds the built-in models, followed by the custom models that protocols define.
    fn models(&mut self, catalogue: &Catalogue) {
        READY.iter().for_each(|ready| self.ready(catalogue, ready));
        let mut own: BTreeMap<&str, (Facts, Vec<&str>)> = BTreeMap::new();
        for (name, subject) in catalogue.subjects() {
            let facts = subject.facts();
            if !facts.operations.is_empty() && !READY.iter().any(|ready| is_of(ready, &facts)) {
                own.entry(facts.model).or_insert((facts, Vec::new())).1.push(name);
            }
        }
        for (facts, users) in own.values() {
            self.title(facts.model, &format!("the model of {}", users.join(", ")));
            self.term("weights", &mix(&facts.operations));
        }
    }

    /// Adds a built-in model, with an example call and response for each operation.
    fn ready(&mut self, catalogue: &Catalogue, ready: &Ready) {
        self.title(ready.name, ready.about);
        let examples = ready.examples();
        for Example { kind, operation, answer } in &examples {
            self.term(kind.name, &format!("{operation} -> {answer}"));
        }
        let kinds: Vec<Kind> = examples.iter().map(|example| example.kind).collect();
        self.term("weights", &mix(&kinds));
        // Strip generic arguments, so that the names can be pasted into a `use` statement.
        let import = |name: &'static str| name.split('<').next().unwrap_or(name);
        let [operation, answer] = ready.types().map(import);
        self.term("types", &format!("squall::models::{{{}, {operation}, {answer}}}", ready.name));
        let users = catalogue.subjects().filter(|(_, subject)| is_of(ready, &subject.facts()));
        let users: Vec<&str> = users.map(|(name, _)| name).collect();
        if !users.is_empty() {
            self.term("used by", &users.join(", "));
        }
    }

    fn table(&mut self, table: &TableDoc) {
        self.title(&table.name, &table.about);
        table.keys.iter().for_each(|key| self.key(key));
    }

    fn key(&mut self, key: &KeyDoc) {
        let default = key.default.as_ref().map(|default| format!(" [{default}]"));
        let required = if key.required { ", required" } else { "" };
        let KeyDoc { name, about, form, .. } = key;
        let told = format!("{form}{required}{}", default.unwrap_or_default());
        let told = wrapped(&told, self.paint.width() - 6 - name.len());
        for (index, line) in told.iter().enumerate() {
            let padding = " ".repeat(name.len());
            let name = if index == 0 { self.paint.name(name) } else { padding };
            self.lines.push(format!("    {name}  {}", self.paint.faint(line)));
        }
        self.indented(about);
    }

    fn title(&mut self, name: &str, about: &str) {
        if !self.lines.is_empty() {
            self.lines.push(String::new());
        }
        self.lines.push(self.paint.name(name));
        self.lines.extend(
            wrapped(about, self.paint.width() - 4).iter().map(|line| format!("    {line}")),
        );
        self.lines.push(String::new());
    }

    fn section(&mut self, title: &str) {
        if self.lines.last().is_some_and(|line| !line.is_empty()) {
            self.lines.push(String::new());
        }
        self.lines.push(format!("  {}", self.paint.name(title)));
    }

    fn entry(&mut self, name: &str, about: &str) {
        self.lines.push(format!("    {}", self.paint.name(name)));
        self.indented(about);
    }

    fn indented(&mut self, text: &str) {
        let lines = wrapped(text, self.paint.width() - 8);
        self.lines.extend(lines.iter().map(|line| format!("        {line}")));
    }

    fn names(&mut self, title: &str, names: &[&str]) {
        if names.is_empty() {
            return;
        }
        self.section(title);
        self.lines.extend(
            wrapped(&names.join(", "), self.paint.width() - 4)
                .iter()
                .map(|line| format!("    {line}")),
        );
    }

    fn term(&mut self, name: &str, told: &str) {
        for (index, line) in wrapped(told, self.paint.width() - 15).iter().enumerate() {
            let name = self.paint.faint(&format!("{:<10}", if index == 0 { name } else { "" }));
            self.lines.push(format!("    {name} {line}"));
        }
    }
}

/// Returns true if the protocol uses the given built-in model, ignoring generic arguments.
fn is_of(ready: &Ready, facts: &Facts) -> bool {
    let name = facts.model.split('<').next().unwrap_or_default();
    let kinds = || ready.examples().into_iter().map(|example| example.kind);
    name == ready.name && kinds().eq(facts.operations.iter().copied())
}

/// Formats operation kinds with their default weights.
fn mix(kinds: &[Kind]) -> String {
    let told: Vec<String> =
        kinds.iter().map(|kind| format!("{} {}", kind.name, kind.weight)).collect();
    told.join(", ")
}

fn unknown(catalogue: &Catalogue, name: &str) -> String {
    let told = format!("nothing named `{name}`");
    let protocols = catalogue.subjects().map(|(name, _)| name);
    let scenarios = catalogue.scenarios().map(|(name, _)| name);
    let models = READY.iter().map(|ready| ready.name);
    let all = TOPICS.into_iter().chain(protocols).chain(scenarios).chain(models);
    let all: Vec<&str> = all.collect();
    let near = near(name, &all);
    match near.is_empty() {
        true => format!("{told}; see `squall list`"),
        false => format!("{told}; did you mean {}?", near.join(" or ")),
    }
}
