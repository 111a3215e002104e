//! A parsed but untyped scenario file. Keeping it untyped lets `--set` and `[vary]` change any key
//! while errors retain their line and column.
//!
//! Invariant: only [`Document::set`] and [`Document::vary`] change the contents of a document.

use super::deserialize::{DeserializeError, ValueDeserializer, describe_table};
use super::error::{Position, ScenarioError, suggest_fix as suggest};
use super::fault::Fault;
use super::path;
use super::tables::Scenario;
use super::tree::{self, Entry, PathSegment, SourceLocation, Table, Value, ValueKind, steps};
use super::vary::{self, LocatedError};
use crate::base::units::Span;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;

#[doc(hidden)]
pub use crate::compat::scenario_document::*;

/// Top-level tables that are not fields of [`Scenario`].
const EXTRA_TABLES: [&str; 2] = ["config", "vary"];

/// A parsed scenario file. It is cheap enough to clone for every seed.
///
/// ```
/// use squall_engine::scenario::Document;
///
/// let text = "format = 1
/// [scenario]
/// protocol = \"raft\"
/// duration = \"30s\"
/// [cluster]
/// nodes = 3
/// [network]
/// latancy = \"5ms\"
/// ";
/// let document = Document::parse("raft/cut.toml", text)?;
/// assert_eq!(document.protocol()?, "raft");
/// let error = document.scenario().unwrap_err().to_string();
/// assert_eq!(
///     error,
///     "raft/cut.toml:8:1: unknown key `latancy` in [network]; did you mean `latency`?"
/// );
/// # Ok::<(), squall_engine::scenario::ScenarioError>(())
/// ```
#[derive(Clone, Debug)]
pub struct Document {
    sources: Arc<Vec<ValueSource>>,
    root: Value,
}

/// One combination of `[vary]` values in a grid.
#[derive(Clone, Debug)]
pub struct GridCell {
    /// The varied keys and their values, in file order.
    pub keys: Vec<(String, String)>,
    /// The document with these values applied.
    pub document: Document,
}

/// The maximum number of combinations in a grid.
pub const CELLS_MAX: usize = 10_000;

/// The origin of a value: the scenario file or a command-line option. Only the file has a `text`.
#[derive(Clone, Debug)]
struct ValueSource {
    name: String,
    text: Option<String>,
}

impl Document {
    /// Parses `text` as a scenario file. `name` identifies the file in errors.
    ///
    /// # Errors
    /// Returns an error if the text is not valid TOML.
    pub fn parse(name: &str, text: &str) -> Result<Document, ScenarioError> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text); // some editors add a BOM
        // Multi-line strings, such as scripts, must not depend on the editor's line endings.
        let text = &text.replace("\r\n", "\n");
        let mut root = tree::parse(text, 0).map_err(|(message, offset)| ScenarioError {
            name: name.to_string(),
            position: Some(Position::from_offset(text, offset)),
            message,
            help: None,
        })?;
        super::derived::merge(&mut root);
        let source = ValueSource { name: name.to_string(), text: Some(text.to_string()) };
        Ok(Document { sources: Arc::new(vec![source]), root })
    }

    /// Parses a scenario embedded in a test. It may omit `format`, `protocol`, `duration` (default:
    /// 30s) and `calm` (default: 10s or a third of the duration, whichever is shorter).
    ///
    /// # Errors
    /// Returns an error if the text is not valid TOML.
    pub fn parse_in_test(
        name: &str,
        text: &str,
        protocol: &str,
    ) -> Result<Document, ScenarioError> {
        let mut document = Document::parse(name, text)?;
        document.set_if_absent(&["format"], ValueKind::Integer(1));
        document.set_if_absent(&["scenario", "protocol"], ValueKind::Text(protocol.to_string()));
        document.set_if_absent(&["scenario", "duration"], ValueKind::Text("30s".to_string()));
        let duration = document.string_at(&steps!["scenario", "duration"]).map(str::parse::<Span>);
        let third = duration.and_then(Result::ok).map_or(Span::ZERO, |duration| duration / 3);
        let calm = Span::secs(10).min(third);
        document.set_if_absent(&["scenario", "calm"], ValueKind::Text(calm.to_string()));
        Ok(document)
    }

    /// Creates an empty document that is used only to report errors in a plan. Those errors have no
    /// line numbers.
    pub(crate) fn without_text(name: &str) -> Document {
        let root =
            tree::parse("", 0).unwrap_or_else(|_| unreachable!("an empty string is valid TOML"));
        Document {
            sources: Arc::new(vec![ValueSource { name: name.to_string(), text: None }]),
            root,
        }
    }

    /// Returns the file name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.sources[0].name
    }

    /// Returns the original text of the file, without changes from `--set` or `[vary]`.
    #[must_use]
    pub fn text(&self) -> &str {
        self.sources[0].text.as_deref().expect("the first source is the file")
    }

    /// Returns the name of the scenario's protocol.
    ///
    /// # Errors
    /// Returns an error if `scenario.protocol` is missing or is not a string.
    pub fn protocol(&self) -> Result<&str, ScenarioError> {
        let steps = steps!["scenario", "protocol"];
        let Some(value) = self.root.get_path(&steps) else {
            return Err(self.error(&steps[..1], "missing key `protocol` in [scenario]"));
        };
        let found = || format!("expected a string in quotes, found {}", value.describe());
        value.as_str().ok_or_else(|| self.error(&steps, found()))
    }

    /// Returns the error to report when the scenario's protocol is not in `known`.
    #[must_use]
    pub fn unknown_protocol(&self, known: &[&str]) -> ScenarioError {
        let name = match self.protocol() {
            Ok(name) => name,
            Err(error) => return error,
        };
        let message = format!("unknown protocol `{name}`");
        let steps = steps!["scenario", "protocol"];
        ScenarioError { help: suggest(name, known), ..self.error(&steps, message) }
    }

    /// Sets a key, as `--set network.loss=5%` does. The key is a dotted path in which faults and
    /// phases are addressed by name. The value is TOML, or an unquoted string or quantity. Any
    /// `[vary]` entry for the key is removed. `KEY+=VALUE` appends one item to a list.
    ///
    /// # Errors
    /// Returns an error, leaving the document unchanged, if the path cannot be resolved or the
    /// value is malformed TOML. Unknown keys are only detected later, when the document is
    /// deserialized.
    pub fn set(&mut self, assignment: &str) -> Result<(), ScenarioError> {
        let set_error = |key: &str, message: String, help: Option<String>| {
            let name = format!("--set {key}");
            ScenarioError { name, position: None, message, help }
        };
        let Some((key, text)) = assignment.split_once('=') else {
            let message = "expected KEY=VALUE, such as network.loss=5%".to_string();
            return Err(set_error(assignment, message, None));
        };
        let list_key = key.strip_suffix('+');
        let (key, text) = (list_key.unwrap_or(key).trim(), text.trim());
        let names = path::split_segments(key).map_err(|message| set_error(key, message, None))?;
        if names[0] == "vary" {
            let message = "[vary] cannot be set; set the key that it varies".to_string();
            return Err(set_error(key, message, None));
        }
        let source_index =
            u32::try_from(self.sources.len()).expect("the number of options fits in a u32");
        let mut value = parse_option_value(text, source_index)
            .map_err(|message| set_error(key, message, None))?;
        let steps = path::resolve_steps(&self.root, &names)
            .map_err(|(message, help)| set_error(key, message, help))?;
        if list_key.is_some() {
            let items = self.root.get_path(&steps).map_or(Some(&[][..]), Value::as_list);
            let items = items.ok_or_else(|| set_error(key, "`+=` needs a list".into(), None))?;
            value.node = ValueKind::List([items, std::slice::from_ref(&value)].concat());
        }
        path::set_value(&mut self.root, &steps, value.location, value)
            .map_err(|message| set_error(key, message, None))?;
        vary::remove_variations(&mut self.root, &names);
        let source = ValueSource { name: format!("--set {key}"), text: None };
        Arc::make_mut(&mut self.sources).push(source);
        Ok(())
    }

    /// Samples a value for every `[vary]` key, each from its own random stream of `seed`, and
    /// applies the values. Returns the keys and the chosen values, in file order.
    ///
    /// # Errors
    /// Returns an error if a path cannot be resolved or a variation is neither a list nor a range.
    pub fn vary(&mut self, seed: u64) -> Result<Vec<(String, String)>, ScenarioError> {
        self.vary_on_scale(seed, false)
    }

    pub(crate) fn vary_on_scale(
        &mut self,
        seed: u64,
        is_log_scale: bool,
    ) -> Result<Vec<(String, String)>, ScenarioError> {
        let mut chosen = Vec::new();
        for variation in
            vary::parse_variations(&self.root).map_err(|error| self.locate_error(error))?
        {
            let value =
                variation.sample(seed, is_log_scale).map_err(|error| self.locate_error(error))?;
            chosen.push((variation.key.clone(), value.to_cli_string()));
            self.apply_variation(&variation, value)?;
        }
        Ok(chosen)
    }

    /// Returns one copy of the document for each value that `[vary]` can choose. Each copy differs
    /// from the original in only one key. A range contributes its two ends. Used to validate all
    /// variations.
    ///
    /// # Errors
    /// Returns an error in the same cases as [`Document::vary`].
    pub fn variations(&self) -> Result<Vec<Document>, ScenarioError> {
        let mut documents = Vec::new();
        for variation in
            vary::parse_variations(&self.root).map_err(|error| self.locate_error(error))?
        {
            for value in variation.boundary_values().map_err(|error| self.locate_error(error))? {
                let mut document = self.clone();
                document.apply_variation(&variation, value)?;
                documents.push(document);
            }
        }
        Ok(documents)
    }

    /// Returns one copy of the document for each combination of `[vary]` values, with the last key
    /// changing fastest. The copies have no `[vary]` entries left.
    ///
    /// # Errors
    /// Returns an error in the same cases as [`Document::vary`], or if nothing is varied, a
    /// variation is a range, or there are more than [`CELLS_MAX`] combinations.
    pub fn grid_cells(&self) -> Result<Vec<GridCell>, ScenarioError> {
        let variations =
            vary::parse_variations(&self.root).map_err(|error| self.locate_error(error))?;
        if variations.is_empty() {
            return Err(self.error(&steps!["vary"], "a grid needs a [vary] with lists in it"));
        }
        let mut cells = vec![GridCell { keys: Vec::new(), document: self.clone() }];
        for variation in &variations {
            let items = variation.list_values().map_err(|error| self.locate_error(error))?;
            if cells.len().saturating_mul(items.len()) > CELLS_MAX {
                let message = format!("a grid has at most {CELLS_MAX} cells");
                return Err(self.locate_error(LocatedError::new(variation.location, message)));
            }
            let mut expanded = Vec::new();
            for GridCell { keys, document } in &cells {
                for item in items {
                    let mut cell = GridCell { keys: keys.clone(), document: document.clone() };
                    cell.keys.push((variation.key.clone(), item.to_cli_string()));
                    cell.document.apply_variation(variation, item.clone())?;
                    vary::remove_variations(&mut cell.document.root, &variation.segments);
                    expanded.push(cell);
                }
            }
            cells = expanded;
        }
        Ok(cells)
    }

    /// Deserializes the scenario, excluding `[config]` and `[vary]`, and names any unnamed faults.
    ///
    /// # Errors
    /// Returns an error if a key is unknown, missing or duplicated, or if a value is invalid.
    pub fn scenario(&self) -> Result<Scenario, ScenarioError> {
        self.check_format()?;
        let result = Scenario::deserialize(ValueDeserializer::new(&self.root, &EXTRA_TABLES));
        let mut scenario = result.map_err(|error| self.locate_deserialize_error(&error, &[]))?;
        super::fault::assign_default_names(&mut scenario);
        Ok(scenario)
    }

    /// Deserializes the protocol's `[config]` table, or returns the default if the file has none.
    ///
    /// # Errors
    /// Returns an error in the same cases as [`Document::scenario`].
    pub fn config<C: DeserializeOwned + Default>(&self) -> Result<C, ScenarioError> {
        let steps = steps!["config"];
        let Some(value) = self.root.get_path(&steps) else { return Ok(C::default()) };
        let result = C::deserialize(ValueDeserializer::new(value, &[]));
        result.map_err(|error| self.locate_deserialize_error(&error, &steps))
    }

    /// If `config.KEY` is a string, returns its value and a copy of the document without that key.
    #[doc(hidden)]
    #[must_use]
    pub fn split_config_key(&self, key: &str) -> Option<(&str, Document)> {
        let (text, mut rest) = (self.string_at(&steps!["config", key])?, self.clone());
        let ValueKind::Table(root) = &mut rest.root.node else { return None };
        let config = root.entries.iter_mut().find(|entry| entry.key == "config")?;
        let ValueKind::Table(config) = &mut config.value.node else { return None };
        config.entries.retain(|entry| entry.key != key);
        Some((text, rest))
    }

    /// Returns true if the document sets a key, given as the path of its tables and its name.
    #[must_use]
    pub fn has_key(&self, path: &[&str]) -> bool {
        let steps: Vec<PathSegment> = path.iter().map(|key| (*key).into()).collect();
        self.root.get_path(&steps).is_some()
    }

    /// Returns an error that points to a key, or to the nearest table above it that the document
    /// has.
    #[must_use]
    pub fn error_at(&self, path: &[&str], message: String) -> ScenarioError {
        let steps: Vec<PathSegment> = path.iter().map(|key| (*key).into()).collect();
        self.error(&steps, message)
    }

    /// Like [`Document::config`], but the keys of the table at `steps` override those of
    /// `[config]`.
    ///
    /// # Errors
    /// Returns an error in the same cases as [`Document::scenario`]. An error in an override points
    /// to the overriding key.
    pub(crate) fn config_with_overrides<C: DeserializeOwned + Default>(
        &self,
        steps: &[PathSegment],
    ) -> Result<C, ScenarioError> {
        let empty =
            Value { location: SourceLocation::default(), node: ValueKind::Table(Table::default()) };
        let mut config = self.root.get_path(&steps!["config"]).cloned().unwrap_or(empty);
        if let Some(overrides) = self.root.get_path(steps) {
            config.overlay(overrides);
        }
        let result = C::deserialize(ValueDeserializer::new(&config, &[]));
        result.map_err(|error| self.locate_deserialize_error(&error, &steps!["config"]))
    }

    fn check_format(&self) -> Result<(), ScenarioError> {
        match self.root.get_path(&steps!["format"]).map(|value| &value.node) {
            Some(ValueKind::Integer(format)) if *format != 1 => {
                let message =
                    format!("format {format} is not supported; this squall reads format 1");
                Err(self.error(&steps!["format"], message))
            }
            _ => Ok(()),
        }
    }

    fn apply_variation(
        &mut self,
        variation: &vary::Variation,
        value: Value,
    ) -> Result<(), ScenarioError> {
        let location = variation.location;
        let steps =
            path::resolve_steps(&self.root, &variation.segments).map_err(|(message, help)| {
                self.locate_error(LocatedError { location, message, help })
            })?;
        path::set_value(&mut self.root, &steps, location, value)
            .map_err(|message| self.locate_error(LocatedError::new(location, message)))
    }

    fn set_if_absent(&mut self, keys: &[&str], node: ValueKind) {
        let steps: Vec<PathSegment> = keys.iter().map(|key| PathSegment::from(*key)).collect();
        if self.root.get_path(&steps).is_none() {
            let location = SourceLocation::default();
            // If a parent is not a table, deserialization reports the error later.
            let _ = path::set_value(&mut self.root, &steps, location, Value { location, node });
        }
    }

    /// Returns true if the document has a value at `steps`.
    pub(crate) fn contains_path(&self, steps: &[PathSegment]) -> bool {
        self.root.get_path(steps).is_some()
    }

    /// Returns the string at `steps`, if there is one.
    pub(crate) fn string_at(&self, steps: &[PathSegment]) -> Option<&str> {
        self.root.get_path(steps).and_then(Value::as_str)
    }

    fn locate_deserialize_error(
        &self,
        error: &DeserializeError,
        base: &[PathSegment],
    ) -> ScenarioError {
        let (message, help) = error.message_and_help(base, &EXTRA_TABLES);
        self.locate_error(LocatedError {
            location: error.location().unwrap_or_default(),
            message,
            help,
        })
    }

    /// Creates an error located at the value at `steps`, or at its closest existing ancestor.
    pub(crate) fn error(&self, steps: &[PathSegment], message: impl Into<String>) -> ScenarioError {
        self.locate_error(LocatedError::new(
            self.value_location(steps),
            self.prefix_plan_key(steps, message.into()),
        ))
    }

    /// Prefixes the message with the key, as in `plan.faults[0].at: `. Applies only to plans, which
    /// have no line numbers to locate the error.
    fn prefix_plan_key(&self, steps: &[PathSegment], message: String) -> String {
        if self.sources[0].text.is_some() {
            return message;
        }
        let segment = |step: &PathSegment| match step {
            PathSegment::Key(key) => format!(".{key}"),
            PathSegment::Index(index) => format!("[{index}]"),
        };
        format!("plan{}: {message}", steps.iter().map(segment).collect::<String>())
    }

    /// Creates an error located at the key at `steps` rather than at its value.
    pub(crate) fn key_error(
        &self,
        steps: &[PathSegment],
        message: impl Into<String>,
    ) -> ScenarioError {
        let location = match steps.split_last() {
            Some((PathSegment::Key(key), parent)) => self
                .root
                .get_path(parent)
                .and_then(Value::as_table)
                .and_then(|table| table.entry(key))
                .map(|entry| entry.location),
            _ => None,
        };
        let location = location.unwrap_or_else(|| self.value_location(steps));
        self.locate_error(LocatedError::new(location, self.prefix_plan_key(steps, message.into())))
    }

    /// Creates an error for a key that is missing from the table at `steps`.
    pub(crate) fn missing_key_error(&self, steps: &[PathSegment], key: &str) -> ScenarioError {
        self.error(steps, format!("missing key `{key}` {}", describe_table(steps)))
    }

    fn value_location(&self, steps: &[PathSegment]) -> SourceLocation {
        let closest =
            (0..=steps.len()).rev().find_map(|length| self.root.get_path(&steps[..length]));
        closest.map(|value| value.location).unwrap_or_default()
    }

    /// Resolves the error's location to a line and column, or to the option that set the value.
    fn locate_error(
        &self,
        LocatedError { location, message, help }: LocatedError,
    ) -> ScenarioError {
        let source = &self.sources[(location.source as usize).min(self.sources.len() - 1)];
        let start = location.offset as usize;
        let position = source.text.as_ref().map(|text| Position::from_offset(text, start));
        ScenarioError { name: source.name.clone(), position, message, help }
    }
}

/// Parses `text` as a TOML value, falling back to an unquoted string.
fn parse_option_value(text: &str, source_index: u32) -> Result<Value, String> {
    match tree::parse_value(text, source_index) {
        Ok(value) => Ok(value),
        Err((message, _)) if text.starts_with(['[', '{', '"', '\'']) => Err(message),
        Err(_) => {
            let location = SourceLocation { source: source_index, offset: 0 };
            Ok(Value { location, node: ValueKind::Text(text.to_string()) })
        }
    }
}

/// Returns the name by which a path addresses an element of an array of tables: its `name` key or,
/// for an unnamed fault, its kind and position.
pub(crate) fn element_name(table: &Table, index: usize) -> Option<String> {
    if let Some(name) = table.get("name").and_then(Value::as_str) {
        return Some(name.to_string());
    }
    let kind = |entry: &&Entry| Fault::ALL_KINDS.contains(&entry.key.as_str());
    table.entries.iter().find(kind).map(|entry| Fault::default_name(&entry.key, index))
}
