//! `squall describe`: prints reference pages for scenarios, protocols and the scenario format,
//! generated from their types.

use crate::catalogue::Catalogue;
use crate::host::console::{Console, OutputStyle};
use crate::host::exit::{CliError, Exit};
use crate::ops::api;
use crate::ops::inputs::{
    LoadedScenario, find_subject, is_file_path, load_scenarios, parse_catalogue_scenario,
    suggest_names,
};
use crate::output::formatting::{format_duration, wrap_words};
use crate::output::verdict::format_participants;
use squall_check::{BUILTIN_MODELS, BuiltinModel, Example, Kind};
use squall_engine::scenario::protocol_info::{MeasureInfo, PropertyInfo, ProtocolInfo};
use squall_engine::scenario::schema::{
    FAULTS_EXAMPLE, KeyDoc, TableDoc, common_fault_key_docs, fault_kind_docs, table_docs,
};
use squall_engine::scenario::tables::Consistency;
use squall_engine::scenario::{Severity, Waiver};
use squall_engine::subject::Subject;
use std::collections::BTreeMap;

/// Arguments of `squall describe`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct DescribeArgs {
    /// A scenario, protocol or model, or a topic: faults, checks, warnings, models, format.
    #[arg(value_name = "NAME")]
    name: String,
    /// Print only the scenario's TOML file, to use as a template.
    #[arg(long)]
    toml: bool,
    /// Include the operations that are derived from OpenAPI, .proto, HAR, a curl script or a test.
    #[arg(long, value_name = "FILE|URL", requires = "toml")]
    api: Vec<String>,
    /// Override a derived operation, or another key of `config`.
    #[arg(long = "set", value_name = "KEY=VALUE", requires = "toml")]
    sets: Vec<String>,
}

/// The topics that `describe` accepts in addition to scenario, protocol and model names.
const TOPICS: [&str; 5] = ["faults", "checks", "warnings", "models", "format"];

/// The codes of warnings by what they concern. The last topic has all others.
const WARNING_TOPICS: [(&str, &str); 4] = [
    (
        "any scenario",
        "unused-faults failing-operations idle-clients ambiguous-role overlapping-groups \
         unconfirmed-writes",
    ),
    ("Rust protocols", "stopped-serving stream-overflow slot-as-file send-before-write"),
    (
        "APIs",
        "volatile-writes partial-effect rejected-effect remaining-experiments failing-writes \
         nothing-read-back sequential-error rows-differ concurrent-error missing-calls \
         slow-recovery stale-read unreplicated-write empty-dependency",
    ),
    ("real programs", ""),
];

/// The keys of `limits` that tune the scheduling of threads. `stall_sync` is enough for most users.
const ADVANCED_LIMITS: &str =
    "max_stall preempt preempt_at stall stall_even stall_rare step_time yield_at";

fn is_advanced(key: &KeyDoc) -> bool {
    let name = key.name.strip_prefix("programs.KIND.limits.");
    ADVANCED_LIMITS.split(' ').any(|own| name == Some(own))
}

pub(crate) fn describe(
    catalogue: &Catalogue,
    options: &DescribeArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let name = options.name.as_str();
    if options.toml {
        return print_scenario_toml(catalogue, name, options, console);
    }
    let mut page = ManualPage { lines: Vec::new(), paint: console.paint };
    match name {
        "faults" => page.add_faults_topic(),
        "checks" => page.add_checks_topic(),
        "warnings" => page.add_warnings_topic(),
        "models" => page.add_models_topic(catalogue),
        "format" => table_docs().iter().for_each(|table| page.add_table(table)),
        _ => page.add_by_name(catalogue, name, console)?,
    }
    for line in page.lines {
        console.print_line(&line)?;
    }
    Ok(Exit::Fine)
}

/// Prints the TOML source of a scenario.
fn print_scenario_toml(
    catalogue: &Catalogue,
    name: &str,
    options: &DescribeArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let mut documents = load_scenarios(catalogue, name, &[], console)?;
    if documents.len() > 1 {
        return Err(CliError::Usage(format!("{name} matches several scenarios; name one")));
    }
    let loaded =
        with_operations(catalogue, documents.remove(0), &options.api, &options.sets, console)?;
    console.print(&api::format_for_editing(&loaded.document)?)?;
    Ok(Exit::Fine)
}

/// Adds the operations of `--api` and of `config.api` to a scenario.
fn with_operations(
    catalogue: &Catalogue,
    mut loaded: LoadedScenario,
    descriptions: &[String],
    own_sets: &[String],
    console: &mut Console<'_>,
) -> Result<LoadedScenario, CliError> {
    let mut sets = own_sets.to_vec();
    sets.extend(descriptions.iter().map(|entry| api::to_override(entry)));
    sets.iter().try_for_each(|set| loaded.document.set(set))?;
    // Only the `config` of a scenario with derived operations is formatted again.
    let has_api = loaded.document.has_key(&["config", "api"]);
    if let Some(set) = own_sets.iter().find(|set| !has_api || !set.starts_with("config.")) {
        let message = format!("--set {set}: expected a key of `config`, and an API description");
        return Err(CliError::Usage(message));
    }
    if has_api {
        let subject = find_subject(catalogue, &loaded.document)?;
        let complete = api::add_operations(subject, loaded.document.clone(), &sets, None, console);
        let checked = complete.and_then(|document| subject.typed(&document).map(|_| document));
        loaded.document = checked.map_err(|error| loaded.locate(error))?;
    }
    Ok(loaded)
}

struct ManualPage {
    lines: Vec<String>,
    paint: OutputStyle,
}

impl ManualPage {
    fn add_by_name(
        &mut self,
        catalogue: &Catalogue,
        name: &str,
        console: &mut Console<'_>,
    ) -> Result<(), CliError> {
        if let Some(subject) = catalogue.subject(name) {
            self.add_protocol(catalogue, subject);
            return Ok(());
        }
        let loaded = match (is_file_path(name), catalogue.scenario_text(name)) {
            (true, _) => with_operations(
                catalogue,
                load_scenarios(catalogue, name, &[], console)?.remove(0),
                &[],
                &[],
                console,
            )?,
            (false, Some((name, text))) => {
                LoadedScenario::new(name, parse_catalogue_scenario(name, text)?)
            }
            (false, None) => {
                let has_name = |model: &&BuiltinModel| model.name.eq_ignore_ascii_case(name);
                let model = BUILTIN_MODELS.iter().find(has_name);
                let model =
                    model.ok_or_else(|| CliError::Usage(unknown_name_error(catalogue, name)))?;
                self.add_builtin_model(catalogue, model);
                return Ok(());
            }
        };
        self.add_scenario(catalogue, name, &loaded)
    }

    fn add_scenario(
        &mut self,
        catalogue: &Catalogue,
        name: &str,
        loaded: &LoadedScenario,
    ) -> Result<(), CliError> {
        let (document, locate) = (&loaded.document, |error| loaded.locate(error));
        let subject = find_subject(catalogue, document).map_err(locate)?;
        let (scenario, _) = subject.typed(document).map_err(locate)?;
        let heading = &scenario.scenario;
        self.add_title(name, &heading.about);
        let info = subject.facts();
        self.add_field("protocol", &format!("{}: {}", info.protocol, subject.about()));
        self.add_field("cluster", &format_participants(&scenario.cluster));
        let (duration, calm) = (heading.duration.as_nanos(), heading.calm.as_nanos());
        let length = match calm {
            0 => format!("{} simulated", format_duration(duration)),
            _ => format!(
                "{} simulated, the last {} calm",
                format_duration(duration),
                format_duration(calm)
            ),
        };
        self.add_field("length", &length);
        if let Some(expect) = &heading.expect {
            let names: Vec<&str> = expect.properties().collect();
            self.add_field("expected", &format!("{} is violated", names.join(" or ")));
        }
        self.add_section("file");
        let lines = document.text().lines();
        self.lines.extend(lines.map(|line| format!("    {line}").trim_end().to_string()));
        Ok(())
    }

    fn add_protocol(&mut self, catalogue: &Catalogue, subject: &dyn Subject) {
        let info = subject.facts();
        self.add_title(info.protocol, subject.about());
        for paragraph in subject.page().split("\n\n").filter(|paragraph| !paragraph.is_empty()) {
            let lines = wrap_words(paragraph, self.paint.wrap_width() - 4);
            self.lines.extend(lines.iter().map(|line| format!("    {line}")));
            self.lines.push(String::new());
        }
        self.add_name_list("node kinds", &info.kinds);
        self.add_name_list("roles", &info.roles);
        let (advanced, common): (Vec<_>, _) =
            subject.config_keys().keys.into_iter().partition(is_advanced);
        for (title, keys) in [("[config]", common), ("[config], advanced", advanced)] {
            if !keys.is_empty() {
                self.add_section(title);
                keys.iter().for_each(|key| self.add_key(key));
            }
        }
        self.add_properties(&info);
        self.add_name_list("marks (for checks.sometimes)", &info.marks);
        self.add_name_list("fault points (for chance)", &info.chances);
        self.add_measures(&info.all_measures());
        self.add_model(&info);
        let own_scenario = |(name, text): (&'static str, &'static str)| {
            let document = parse_catalogue_scenario(name, text).ok()?;
            (document.protocol().ok()? == info.protocol).then_some(name)
        };
        let scenarios: Vec<&str> = catalogue.scenarios().filter_map(own_scenario).collect();
        self.add_name_list("scenarios", &scenarios);
    }

    fn add_properties(&mut self, info: &ProtocolInfo) {
        self.add_section("properties");
        // List only the protocol's default consistency model. `describe checks` lists all of them.
        let default_model = info.consistencies.first().copied();
        let mut built_in = info.built_in_properties();
        built_in.retain(|property| {
            let consistency = Consistency::from_name(property.name);
            consistency.is_none() || consistency == default_model
        });
        for PropertyInfo { name, form, about } in info.properties.iter().chain(&built_in) {
            self.add_entry(&format!("{name} ({})", form.name()), about);
        }
    }

    fn add_measures(&mut self, add_measures: &[MeasureInfo]) {
        self.add_section("measures (for [measures])");
        for measure in add_measures {
            let unit = measure.unit.map(|unit| format!(" (bounds: {unit})")).unwrap_or_default();
            self.add_entry(&format!("{}{unit}", measure.name), measure.about);
        }
    }

    fn add_model(&mut self, info: &ProtocolInfo) {
        if info.operations.is_empty() {
            return;
        }
        self.add_section("model");
        let consistencies: Vec<&str> =
            info.consistencies.iter().map(|consistency| consistency.name()).collect();
        let isolation = info.isolation.map_or_else(String::new, |isolation| {
            format!(" Operations are transactions, checked for {}.", isolation.name())
        });
        let text = format!(
            "Operations and their weights: {}. Histories are checked to be {}, unless \
             checks.consistency names another of {}.{isolation}",
            format_weights(&info.operations),
            consistencies.first().copied().unwrap_or("none"),
            consistencies.join(", ")
        );
        self.add_entry(info.model, &text);
    }

    fn add_faults_topic(&mut self) {
        let about = "Each fault has one kind, and keys that say when it begins, how long it lasts \
                     and which nodes it affects.";
        self.add_title("[[faults]]", about);
        self.lines.extend(
            FAULTS_EXAMPLE.lines().map(|line| format!("    {line}").trim_end().to_string()),
        );
        self.add_section("keys of every fault");
        common_fault_key_docs().keys.iter().for_each(|key| self.add_key(key));
        for table in table_docs().into_iter().filter(|table| table.name == "faults.when") {
            self.add_table(&TableDoc { name: format!("[{}]", table.name), ..table });
        }
        for kind in fault_kind_docs() {
            self.add_table(&TableDoc { name: format!("[[faults]] {}", kind.name), ..kind });
        }
        let chaos = table_docs().into_iter().filter(|table| table.name.starts_with("chaos"));
        for table in chaos {
            self.add_table(&TableDoc { name: format!("[{}]", table.name), ..table });
        }
    }

    fn add_checks_topic(&mut self) {
        for table in
            table_docs().iter().filter(|table| ["checks", "measures"].contains(&&*table.name))
        {
            self.add_table(&TableDoc { name: format!("[{}]", table.name), ..table.clone() });
        }
        self.add_title("checks.consistency", "What the clients' history can be checked for.");
        for PropertyInfo { name, about, .. } in
            Consistency::ALL.into_iter().filter_map(Consistency::property)
        {
            self.add_entry(name, about);
        }
        self.add_section("see also");
        self.add_entry("squall describe PROTOCOL", "The properties and measures of one protocol.");
        self.add_entry("squall help guide checks", "How to write [checks], with examples.");
    }

    fn add_warnings_topic(&mut self) {
        self.add_title(
            "warnings",
            "In [checks], `allow = [\"CODE\"]` turns a code off, and `deny = [\"CODE\"]` makes it \
             a failure with exit code 1. `deny = [\"warnings\"]` and --deny-warnings deny every \
             code that is not allowed.",
        );
        let codes = |severity| Waiver::ALL.iter().filter(move |code| code.severity() == severity);
        for (severity, title) in [
            (Severity::Vacuous, "vacuous: a set of runs fails if this is true of all of them"),
            (Severity::Mistake, "mistakes: commands warn, and tests of a Rust protocol fail"),
        ] {
            self.add_section(title);
            codes(severity).for_each(|code| self.add_entry(code.name(), code.explanation()));
        }
        let is_among =
            |list: &str, code: &Waiver| list.split_whitespace().any(|own| own == code.name());
        let find_topic = |code| WARNING_TOPICS.iter().position(|(_, list)| is_among(list, code));
        for (index, (topic, _)) in WARNING_TOPICS.iter().enumerate() {
            self.add_section(&format!("warnings about {topic}: commands and tests pass"));
            let is_own = |code: &&'static Waiver| {
                find_topic(*code).unwrap_or(WARNING_TOPICS.len() - 1) == index
            };
            codes(Severity::Warning)
                .filter(is_own)
                .for_each(|code| self.add_entry(code.name(), code.explanation()));
        }
        let retired = codes(Severity::Retired).chain(codes(Severity::RetiredNote));
        let retired: Vec<&str> = retired.map(|code| code.name()).collect();
        self.add_name_list("retired: accepted, but never reported", &retired);
    }

    /// Adds the built-in models, followed by the custom models that protocols define.
    fn add_models_topic(&mut self, catalogue: &Catalogue) {
        BUILTIN_MODELS.iter().for_each(|model| self.add_builtin_model(catalogue, model));
        let mut custom: BTreeMap<&str, (ProtocolInfo, Vec<&str>)> = BTreeMap::new();
        for (name, subject) in catalogue.subjects() {
            let info = subject.facts();
            if !info.operations.is_empty()
                && !BUILTIN_MODELS.iter().any(|model| uses_model(model, &info))
            {
                custom.entry(info.model).or_insert((info, Vec::new())).1.push(name);
            }
        }
        for (info, users) in custom.values() {
            self.add_title(info.model, &format!("the model of {}", users.join(", ")));
            self.add_field("weights", &format_weights(&info.operations));
        }
    }

    /// Adds a built-in model, with an example call and response for each operation.
    fn add_builtin_model(&mut self, catalogue: &Catalogue, model: &BuiltinModel) {
        self.add_title(model.name, model.about);
        let examples = model.examples();
        for Example { kind, operation, answer } in &examples {
            self.add_field(kind.name, &format!("{operation} -> {answer}"));
        }
        let kinds: Vec<Kind> = examples.iter().map(|example| example.kind).collect();
        self.add_field("weights", &format_weights(&kinds));
        // Strip generic arguments, so that the names can be pasted into a `use` statement.
        let import = |name: &'static str| name.split('<').next().unwrap_or(name);
        let [operation, answer] = model.type_names().map(import);
        self.add_field(
            "types",
            &format!("squall::models::{{{}, {operation}, {answer}}}", model.name),
        );
        let users = catalogue.subjects().filter(|(_, subject)| uses_model(model, &subject.facts()));
        let users: Vec<&str> = users.map(|(name, _)| name).collect();
        if !users.is_empty() {
            self.add_field("used by", &users.join(", "));
        }
    }

    fn add_table(&mut self, add_table: &TableDoc) {
        self.add_title(&add_table.name, &add_table.about);
        add_table.keys.iter().for_each(|key| self.add_key(key));
    }

    fn add_key(&mut self, add_key: &KeyDoc) {
        let default = add_key.default.as_ref().map(|default| format!(" [{default}]"));
        let required = if add_key.required { ", required" } else { "" };
        let KeyDoc { name, about, form, .. } = add_key;
        let text = format!("{form}{required}{}", default.unwrap_or_default());
        let text = wrap_words(&text, self.paint.wrap_width() - 6 - name.len());
        for (index, line) in text.iter().enumerate() {
            let padding = " ".repeat(name.len());
            let name = if index == 0 { self.paint.bold(name) } else { padding };
            self.lines.push(format!("    {name}  {}", self.paint.dim(line)));
        }
        self.add_indented(about);
    }

    fn add_title(&mut self, name: &str, about: &str) {
        if !self.lines.is_empty() {
            self.lines.push(String::new());
        }
        self.lines.push(self.paint.bold(name));
        self.lines.extend(
            wrap_words(about, self.paint.wrap_width() - 4).iter().map(|line| format!("    {line}")),
        );
        self.lines.push(String::new());
    }

    fn add_section(&mut self, title: &str) {
        if self.lines.last().is_some_and(|line| !line.is_empty()) {
            self.lines.push(String::new());
        }
        self.lines.push(format!("  {}", self.paint.bold(title)));
    }

    fn add_entry(&mut self, name: &str, about: &str) {
        self.lines.push(format!("    {}", self.paint.bold(name)));
        self.add_indented(about);
    }

    fn add_indented(&mut self, text: &str) {
        let lines = wrap_words(text, self.paint.wrap_width() - 8);
        self.lines.extend(lines.iter().map(|line| format!("        {line}")));
    }

    fn add_name_list(&mut self, title: &str, names: &[&str]) {
        if names.is_empty() {
            return;
        }
        self.add_section(title);
        self.lines.extend(
            wrap_words(&names.join(", "), self.paint.wrap_width() - 4)
                .iter()
                .map(|line| format!("    {line}")),
        );
    }

    fn add_field(&mut self, name: &str, value: &str) {
        for (index, line) in wrap_words(value, self.paint.wrap_width() - 15).iter().enumerate() {
            let name = self.paint.dim(&format!("{:<10}", if index == 0 { name } else { "" }));
            self.lines.push(format!("    {name} {line}"));
        }
    }
}

/// Returns true if the protocol uses the given built-in model, ignoring generic arguments.
fn uses_model(model: &BuiltinModel, info: &ProtocolInfo) -> bool {
    let name = info.model.split('<').next().unwrap_or_default();
    let kinds = || model.examples().into_iter().map(|example| example.kind);
    name == model.name && kinds().eq(info.operations.iter().copied())
}

/// Formats operation kinds with their default weights.
fn format_weights(kinds: &[Kind]) -> String {
    let parts: Vec<String> =
        kinds.iter().map(|kind| format!("{} {}", kind.name, kind.weight)).collect();
    parts.join(", ")
}

fn unknown_name_error(catalogue: &Catalogue, name: &str) -> String {
    let message = format!("nothing named `{name}`");
    let protocols = catalogue.subjects().map(|(name, _)| name);
    let scenarios = catalogue.scenarios().map(|(name, _)| name);
    let models = BUILTIN_MODELS.iter().map(|model| model.name);
    let all = TOPICS.into_iter().chain(protocols).chain(scenarios).chain(models);
    let all: Vec<&str> = all.collect();
    let suggestions = suggest_names(name, &all);
    match suggestions.is_empty() {
        true => format!("{message}; see `squall list`"),
        false => format!("{message}; did you mean {}?", suggestions.join(" or ")),
    }
}
