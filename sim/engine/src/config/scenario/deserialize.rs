//! A serde deserializer for the parsed TOML tree. Its errors record their source location and
//! enclosing table.
//!
//! Invariant: an error points to the innermost key or value that serde rejected. Its `steps` are
//! the path from the root value to the enclosing table.

use super::error::{format_alternatives, suggest_fix};
use super::schema::common_fault_key_docs;
use super::tree::{Entry, PathSegment, SourceLocation, Value, ValueKind, steps};
use serde::de::{
    self, DeserializeSeed, EnumAccess, Expected, IntoDeserializer, MapAccess, SeqAccess,
    Unexpected, VariantAccess, Visitor,
};
use std::fmt;

/// An error from deserializing a TOML value into the expected type.
///
/// The details are boxed because every derived `Deserialize` moves and drops this type many times.
#[derive(Debug)]
pub(crate) struct DeserializeError(Box<ErrorDetails>);

#[derive(Debug)]
struct ErrorDetails {
    /// The source location, or `None` until an enclosing value fills it in.
    location: Option<SourceLocation>,
    /// The path between the root value and the invalid value, innermost step first.
    steps: Vec<PathSegment>,
    kind: ErrorKind,
}

#[derive(Debug)]
enum ErrorKind {
    UnknownKey { key: String, known: Vec<&'static str> },
    UnknownVariant { name: String, known: Vec<&'static str> },
    MissingKey(&'static str),
    Message(String),
}

impl DeserializeError {
    fn new(kind: ErrorKind) -> DeserializeError {
        DeserializeError(Box::new(ErrorDetails { location: None, steps: Vec::new(), kind }))
    }

    pub(crate) fn location(&self) -> Option<SourceLocation> {
        self.0.location
    }

    fn with_context(
        mut self,
        location: SourceLocation,
        step: Option<PathSegment>,
    ) -> DeserializeError {
        self.0.location.get_or_insert(location);
        self.0.steps.extend(step);
        self
    }

    fn at(self, location: SourceLocation) -> DeserializeError {
        self.with_context(location, None)
    }

    fn in_item(self, item: &Value, index: usize) -> DeserializeError {
        self.with_context(item.location, Some(PathSegment::Index(index)))
    }

    fn in_key(self, key: &str, value: &Value) -> DeserializeError {
        self.with_context(value.location, Some(PathSegment::from(key)))
    }

    /// Returns the message and suggestion for an error in the value at `base`. `extra_keys` lists
    /// additional valid top-level keys that are not fields of the deserialized type.
    pub(crate) fn message_and_help(
        &self,
        base: &[PathSegment],
        extra_keys: &[&str],
    ) -> (String, Option<String>) {
        let mut path = base.to_vec();
        path.extend(self.0.steps.iter().rev().cloned());
        match &self.0.kind {
            ErrorKind::UnknownKey { key, known } => {
                let mut known: Vec<&str> = known.clone();
                if path.is_empty() {
                    known.extend(extra_keys);
                }
                let help = suggest_fault_key_fix(key, &path).or_else(|| suggest_fix(key, &known));
                (format!("unknown key `{key}` {}", describe_table(&path)), help)
            }
            ErrorKind::UnknownVariant { name, known } => {
                let message = match path_keys(&path).last() {
                    Some(key) => format!("`{name}` is not a valid value for `{key}`"),
                    None => format!("unknown value `{name}`"),
                };
                (message, suggest_fix(name, known))
            }
            ErrorKind::MissingKey(key) => {
                let help = (path.is_empty() && *key == "format").then_some("add `format = 1`");
                let message = format!("missing key `{key}` {}", describe_table(&path));
                (message, help.map(str::to_string))
            }
            ErrorKind::Message(message) => {
                let help = self
                    .suggest_double_brackets(&path)
                    .or_else(|| suggest_nodes_key(message, &path));
                match path_keys(&path).last() {
                    // The type that enforces the limit does not know its key, so prepend the key
                    // here.
                    Some(key) if message.starts_with("must ") => {
                        (format!("`{key}` {message}"), help)
                    }
                    _ => (message.clone(), help),
                }
            }
        }
    }

    /// Suggests `[[table]]` syntax if an array of tables was written with single brackets.
    fn suggest_double_brackets(&self, path: &[PathSegment]) -> Option<String> {
        let is_table_array = *path == steps!["faults"] || *path == steps!["workload", "phases"];
        let has_single_brackets =
            matches!(&self.0.kind, ErrorKind::Message(text) if text == LIST_NOT_TABLE);
        (is_table_array && has_single_brackets)
            .then(|| format!("write [[{}]] above each entry", path_keys(path).join(".")))
    }
}

const LIST_NOT_TABLE: &str = "expected a list, found a table";

/// Returns the fault kind if `path` points to the kind-specific table of a fault.
fn fault_kind_at_path(path: &[PathSegment]) -> Option<&str> {
    match path {
        [PathSegment::Key(faults), PathSegment::Index(_), PathSegment::Key(kind)]
            if faults == "faults" =>
        {
            Some(kind)
        }
        _ => None,
    }
}

/// Returns a suggestion for an unknown key that belongs elsewhere in a fault.
fn suggest_fault_key_fix(key: &str, path: &[PathSegment]) -> Option<String> {
    match (path, fault_kind_at_path(path)) {
        ([PathSegment::Key(faults), PathSegment::Index(_)], _)
            if faults == "faults" && key == "kind" =>
        {
            Some("a fault's kind is a key: `crash = {}`".to_string())
        }
        (_, Some("address")) if key == "delay" => Some("did you mean `dns_delay`?".to_string()),
        _ if key == "mark" && path_keys(path) == ["faults", "when"] => {
            Some("did you mean `event`? It also accepts a mark".to_string())
        }
        (_, Some(kind)) if common_fault_key_docs().keys.iter().any(|common| common.name == key) => {
            Some(format!("`{key}` belongs next to `{kind}`, not inside it"))
        }
        _ => None,
    }
}

/// Suggests the `nodes` key if node names were given instead of a fault's table.
fn suggest_nodes_key(message: &str, path: &[PathSegment]) -> Option<String> {
    let kind = fault_kind_at_path(path)?;
    let found = message.strip_prefix("expected a table, found the text `")?;
    let nodes = found.strip_suffix('`').filter(|text| text.starts_with(char::is_alphabetic))?;
    Some(format!("write `{kind} = {{}}` with a separate `nodes = \"{nodes}\"`"))
}

fn path_keys(path: &[PathSegment]) -> Vec<&str> {
    let mut keys = Vec::new();
    for step in path {
        match step {
            PathSegment::Key(key) => keys.push(key.as_str()),
            PathSegment::Index(_) => {}
        }
    }
    keys
}

/// Describes a table for error messages, as in `in [network]`, `in [[faults]]` or
/// `at the top level`.
pub(crate) fn describe_table(path: &[PathSegment]) -> String {
    let keys = path_keys(path).join(".");
    match path.last() {
        None => "at the top level".to_string(),
        Some(PathSegment::Key(_)) => format!("in [{keys}]"),
        Some(PathSegment::Index(_)) => format!("in [[{keys}]]"),
    }
}

impl fmt::Display for DeserializeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message_and_help(&[], &[]).0)
    }
}

impl std::error::Error for DeserializeError {}

impl de::Error for DeserializeError {
    fn custom<T: fmt::Display>(message: T) -> DeserializeError {
        DeserializeError::new(ErrorKind::Message(message.to_string()))
    }

    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> DeserializeError {
        DeserializeError::custom(format!(
            "expected {}, found {}",
            describe_expected(expected),
            describe_unexpected(found)
        ))
    }

    fn invalid_value(found: Unexpected<'_>, expected: &dyn Expected) -> DeserializeError {
        DeserializeError::invalid_type(found, expected)
    }

    fn invalid_length(length: usize, expected: &dyn Expected) -> DeserializeError {
        DeserializeError::custom(format!(
            "expected {}, found {length} of them",
            describe_expected(expected)
        ))
    }

    fn unknown_variant(name: &str, known: &'static [&'static str]) -> DeserializeError {
        DeserializeError::new(ErrorKind::UnknownVariant {
            name: name.to_string(),
            known: known.to_vec(),
        })
    }

    fn unknown_field(key: &str, known: &'static [&'static str]) -> DeserializeError {
        DeserializeError::new(ErrorKind::UnknownKey { key: key.to_string(), known: known.to_vec() })
    }

    fn missing_field(key: &'static str) -> DeserializeError {
        DeserializeError::new(ErrorKind::MissingKey(key))
    }

    fn duplicate_field(key: &'static str) -> DeserializeError {
        DeserializeError::custom(format!("duplicate key `{key}`"))
    }
}

/// Describes the type that serde expected in the terms of the scenario format.
fn describe_expected(expected: &dyn Expected) -> String {
    let text = expected.to_string();
    let integer = |low: i128, high: u128| format!("an integer from {low} to {high}");
    match text.as_str() {
        "u8" => integer(0, u8::MAX.into()),
        "u16" => integer(0, u16::MAX.into()),
        "u32" => integer(0, u32::MAX.into()),
        "u64" | "usize" => "an integer that is 0 or more".to_string(),
        "i8" => integer(i8::MIN.into(), 127),
        "i16" => integer(i16::MIN.into(), 32_767),
        "i32" => integer(i32::MIN.into(), 2_147_483_647),
        "i64" | "isize" => "an integer".to_string(),
        "f32" | "f64" => "a number".to_string(),
        "a boolean" => "`true` or `false`".to_string(),
        "a string" | "string" => "a string in quotes".to_string(),
        "a sequence" => "a list".to_string(),
        "a map" => "a table".to_string(),
        "a nonzero u8" => integer(1, u8::MAX.into()),
        "a nonzero u16" => integer(1, u16::MAX.into()),
        "a nonzero u32" => integer(1, u32::MAX.into()),
        other if other.starts_with("a nonzero u") => "an integer that is 1 or more".to_string(),
        other if other.starts_with("struct ") => "a table".to_string(),
        other => other.to_string(),
    }
}

fn describe_unexpected(found: Unexpected<'_>) -> String {
    match found {
        Unexpected::Bool(flag) => format!("`{flag}`"),
        Unexpected::Unsigned(number) => format!("the integer {number}"),
        Unexpected::Signed(number) => format!("the integer {number}"),
        Unexpected::Float(number) => format!("the number {number:?}"),
        Unexpected::Str(text) => format!("the text `{text}`"),
        Unexpected::Seq => "a list".to_string(),
        Unexpected::Map | Unexpected::StructVariant | Unexpected::NewtypeVariant => {
            "a table".to_string()
        }
        Unexpected::Unit | Unexpected::Option => "nothing".to_string(),
        other => other.to_string(),
    }
}

/// A deserializer for one TOML value that ignores the keys in `skipped`.
pub(crate) struct ValueDeserializer<'a> {
    value: &'a Value,
    skipped: &'a [&'a str],
}

impl<'a> ValueDeserializer<'a> {
    pub(crate) fn new(value: &'a Value, skipped: &'a [&'a str]) -> ValueDeserializer<'a> {
        ValueDeserializer { value, skipped }
    }

    fn for_child(value: &'a Value) -> ValueDeserializer<'a> {
        ValueDeserializer { value, skipped: &[] }
    }

    fn visit_value<'de, V: Visitor<'de>>(&self, visitor: V) -> Result<V::Value, DeserializeError>
    where
        'a: 'de,
    {
        match &self.value.node {
            ValueKind::Text(text) => visitor.visit_borrowed_str(text),
            ValueKind::Datetime(text) => visitor.visit_borrowed_str(text),
            ValueKind::Bool(flag) => visitor.visit_bool(*flag),
            ValueKind::Float(number) => visitor.visit_f64(*number),
            ValueKind::Integer(number) => match (u64::try_from(*number), i64::try_from(*number)) {
                (Ok(number), _) => visitor.visit_u64(number),
                (_, Ok(number)) => visitor.visit_i64(number),
                _ => Err(out_of_range(*number)),
            },
            ValueKind::List(items) => {
                visitor.visit_seq(ListAccess { items: items.iter(), index: 0 })
            }
            ValueKind::Table(table) => {
                let entries = table.entries.iter();
                visitor.visit_map(TableAccess { entries, skipped: self.skipped, value: None })
            }
        }
    }
}

fn out_of_range(number: i128) -> DeserializeError {
    de::Error::custom(format!("the integer {number} is out of range"))
}

/// Returns the enum variant that `value` selects among `known`.
fn select_variant<'a>(
    value: &'a Value,
    known: &[&str],
) -> Result<EnumVariant<'a>, DeserializeError> {
    let message = match &value.node {
        ValueKind::Text(name) => {
            return Ok(EnumVariant { name, location: value.location, value: None });
        }
        ValueKind::Table(table) => match table.entries.as_slice() {
            [Entry { key, value, location }] => {
                return Ok(EnumVariant { name: key, location: *location, value: Some(value) });
            }
            _ => format!("expected exactly one of {}", format_alternatives(known)),
        },
        _ => format!("expected {}, found {}", format_alternatives(known), value.describe()),
    };
    Err(<DeserializeError as de::Error>::custom(message).at(value.location))
}

impl<'de> de::Deserializer<'de> for ValueDeserializer<'de> {
    type Error = DeserializeError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DeserializeError> {
        self.visit_value(visitor).map_err(|error| error.at(self.value.location))
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DeserializeError> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, DeserializeError> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        known: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DeserializeError> {
        let variant = select_variant(self.value, known)?;
        visitor.visit_enum(variant).map_err(|error| error.at(self.value.location))
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit
        unit_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

struct ListAccess<'a> {
    items: std::slice::Iter<'a, Value>,
    index: usize,
}

impl<'de> SeqAccess<'de> for ListAccess<'de> {
    type Error = DeserializeError;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, DeserializeError> {
        let Some(item) = self.items.next() else { return Ok(None) };
        self.index += 1;
        match seed.deserialize(ValueDeserializer::for_child(item)) {
            Ok(value) => Ok(Some(value)),
            Err(error) => Err(error.in_item(item, self.index - 1)),
        }
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.items.len())
    }
}

struct TableAccess<'a> {
    entries: std::slice::Iter<'a, Entry>,
    skipped: &'a [&'a str],
    value: Option<&'a Entry>,
}

impl<'a> TableAccess<'a> {
    fn next_entry(&mut self) -> Option<&'a Entry> {
        let skipped = self.skipped;
        self.value = self.entries.find(|entry| !skipped.contains(&entry.key.as_str()));
        self.value
    }

    fn take_entry(&mut self) -> &'a Entry {
        self.value.take().expect("serde requests a key before its value")
    }
}

impl<'de> MapAccess<'de> for TableAccess<'de> {
    type Error = DeserializeError;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, DeserializeError> {
        let Some(entry) = self.next_entry() else { return Ok(None) };
        match seed.deserialize(entry.key.as_str().into_deserializer()) {
            Ok(key) => Ok(Some(key)),
            Err(error) => Err(DeserializeError::at(error, entry.location)),
        }
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(
        &mut self,
        seed: V,
    ) -> Result<V::Value, DeserializeError> {
        let entry = self.take_entry();
        let result = seed.deserialize(ValueDeserializer::for_child(&entry.value));
        result.map_err(|error| error.in_key(&entry.key, &entry.value))
    }
}

/// An enum variant, written as a string or as a table with a single key.
struct EnumVariant<'a> {
    name: &'a str,
    location: SourceLocation,
    value: Option<&'a Value>,
}

impl<'de> EnumAccess<'de> for EnumVariant<'de> {
    type Error = DeserializeError;
    type Variant = EnumVariant<'de>;

    fn variant_seed<V: DeserializeSeed<'de>>(
        self,
        seed: V,
    ) -> Result<(V::Value, EnumVariant<'de>), DeserializeError> {
        let result = seed.deserialize(self.name.into_deserializer());
        match result.map_err(|error: DeserializeError| error.at(self.location)) {
            Ok(variant) => Ok((variant, self)),
            Err(error) => Err(error),
        }
    }
}

impl<'de> EnumVariant<'de> {
    fn required_value(&self) -> Result<&'de Value, DeserializeError> {
        let name = self.name;
        let missing_value =
            || de::Error::custom(format!("`{name}` needs a value: {{ {name} = … }}"));
        self.value.ok_or_else(missing_value)
    }

    fn deserialize_value<T>(
        &self,
        deserialize_value: impl FnOnce(ValueDeserializer<'de>) -> Result<T, DeserializeError>,
    ) -> Result<T, DeserializeError> {
        let value = self.required_value()?;
        deserialize_value(ValueDeserializer::for_child(value))
            .map_err(|error| error.in_key(self.name, value))
    }
}

impl<'de> VariantAccess<'de> for EnumVariant<'de> {
    type Error = DeserializeError;

    fn unit_variant(self) -> Result<(), DeserializeError> {
        match self.value {
            None => Ok(()),
            Some(value) => {
                let name = self.name;
                let error: DeserializeError = de::Error::custom(format!("`{name}` takes no value"));
                Err(error.at(value.location))
            }
        }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(
        self,
        seed: T,
    ) -> Result<T::Value, DeserializeError> {
        self.deserialize_value(|reader| seed.deserialize(reader))
    }

    fn tuple_variant<V: Visitor<'de>>(
        self,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, DeserializeError> {
        self.deserialize_value(|reader| de::Deserializer::deserialize_any(reader, visitor))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DeserializeError> {
        self.deserialize_value(|reader| de::Deserializer::deserialize_any(reader, visitor))
    }
}
