//! The JSON schema of scenario files, and the table documentation that `describe` prints.
//!
//! Both are generated from the Rust types and their doc comments, so they cannot diverge.

use super::fault::Fault;
use super::tables::Scenario;
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

#[doc(hidden)]
pub use crate::compat::scenario_schema::*;

/// The documentation of a scenario table, as printed by `describe`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableDoc {
    /// The name of the table.
    pub name: String,
    /// The description, taken from the type's doc comment.
    pub about: String,
    /// The table's keys, in alphabetical order.
    pub keys: Vec<KeyDoc>,
}

/// The documentation of a scenario key, as printed by `describe`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyDoc {
    /// The name of the key.
    pub name: String,
    /// The description of the key.
    pub about: String,
    /// The accepted values, as in `a duration such as "150ms"`.
    pub form: String,
    /// The default value, if there is one.
    pub default: Option<String>,
    /// Whether the key is required.
    pub required: bool,
}

/// Returns the JSON schema of scenario files for a protocol with the configuration type `C`.
#[must_use]
pub fn schema<C: JsonSchema>() -> Schema {
    let mut generator = SchemaSettings::draft2020_12().into_generator();
    let config = generator.subschema_for::<C>();
    build_scenario_schema(generator, config)
}

fn build_scenario_schema(generator: SchemaGenerator, config: Schema) -> Schema {
    let mut schema = generator.into_root_schema_for::<Scenario>();
    schema.insert("title".to_string(), "A squall scenario".into());
    let properties = schema.get_mut("properties").and_then(Value::as_object_mut);
    let properties = properties.expect("a scenario is an object");
    properties.insert("format".to_string(), json!({ "const": 1, "description": "Always 1." }));
    properties.insert("config".to_string(), config.to_value());
    let vary = json!({
        "description": "Keys whose value is chosen for each seed from a list or a range.",
        "type": "object",
        "additionalProperties": { "anyOf": [
            { "type": "array", "minItems": 1 },
            { "type": "string", "pattern": r"^.+\.\..+$" },
            { "type": "object" }
        ] }
    });
    properties.insert("vary".to_string(), vary);
    schema
}

/// Returns the documentation of each fault kind and its keys.
#[must_use]
pub fn fault_kind_docs() -> Vec<TableDoc> {
    let root = schemars::schema_for!(Fault).to_value();
    let is_kind = |(_, property): &(&String, &Value)| property.get(KIND).is_some();
    let kinds = properties(&root).into_iter().flatten().filter(is_kind);
    kinds.map(|(name, property)| table_doc(&root, name, property)).collect()
}

/// An example of two faults in scenario syntax.
pub const FAULTS_EXAMPLE: &str = "[[faults]]
at = \"5s..6s\"
nodes = \"n3\"
crash = { down = \"2s\" }

[[faults]]
name = \"cut\"
at = \"12s\"
for = \"3s\"
partition = { isolate = \"n1\" }
";

/// Returns the documentation of the keys that are common to all fault kinds.
#[must_use]
pub fn common_fault_key_docs() -> TableDoc {
    let root = schemars::schema_for!(Fault).to_value();
    let mut doc = table_doc(&root, "faults", &root);
    let kinds = fault_kind_docs();
    doc.keys.retain(|key| kinds.iter().all(|kind| kind.name != key.name));
    doc
}

/// Returns the documentation of all scenario tables, including nested ones such as `chaos.crash`,
/// but excluding `[config]` and `[vary]`.
#[must_use]
pub fn table_docs() -> Vec<TableDoc> {
    let root = schemars::schema_for!(Scenario).to_value();
    let mut docs = Vec::new();
    for (name, property) in properties(&root).into_iter().flatten() {
        collect_table_docs(&root, name, property, &mut docs);
    }
    docs
}

fn collect_table_docs(root: &Value, name: &str, property: &Value, docs: &mut Vec<TableDoc>) {
    let Some(table) = find_table_schema(root, property) else { return };
    docs.push(table_doc(root, name, property));
    for (key, inner) in properties(table).into_iter().flatten() {
        collect_table_docs(root, &format!("{name}.{key}"), inner, docs);
    }
}

/// Returns the documentation of a protocol's `[config]` keys. Integers in nested tables are
/// included as dotted keys if they have a maximum.
#[must_use]
pub fn config_key_docs<C: JsonSchema>() -> TableDoc {
    let root = schemars::schema_for!(C).to_value();
    let mut doc = table_doc(&root, "config", &root);
    for (name, property) in properties(&root).into_iter().flatten() {
        collect_bounded_keys(&root, name, property, NESTING_MAX, &mut doc.keys);
    }
    doc.keys.sort_by(|a, b| a.name.cmp(&b.name));
    doc
}

/// Maximum depth when searching nested tables, because a schema may be recursive.
const NESTING_MAX: u32 = 4;

fn collect_bounded_keys(
    root: &Value,
    path: &str,
    schema: &Value,
    depth: u32,
    keys: &mut Vec<KeyDoc>,
) {
    let Some(depth) = depth.checked_sub(1) else { return };
    for alternative in schema_alternatives(root, schema) {
        let table = alternative.get("items").map_or(alternative, |items| resolve_ref(root, items));
        let properties = properties(table).into_iter().flatten();
        for ((_, property), key) in properties.zip(key_docs(root, table)) {
            let name = format!("{path}.{}", key.name);
            collect_bounded_keys(root, &name, property, depth, keys);
            if explicit_maximum(property).is_some() {
                keys.push(KeyDoc { name, required: false, ..key });
            }
        }
    }
}

/// Returns the `minimum` or `maximum` of an integer schema.
pub(super) fn integer_bound(schema: &Value, keyword: &str) -> Option<i128> {
    schema.get(keyword)?.as_number()?.as_i128()
}

/// Returns the maximum of an integer schema, unless it is merely the largest value of the Rust
/// type.
fn explicit_maximum(schema: &Value) -> Option<i128> {
    let type_max = match schema.get("format").and_then(Value::as_str) {
        Some("uint8") => Some(u8::MAX.into()),
        Some("int8") => Some(i8::MAX.into()),
        Some("uint16") => Some(u16::MAX.into()),
        Some("int16") => Some(i16::MAX.into()),
        _ => None,
    };
    integer_bound(schema, "maximum").filter(|max| Some(*max) != type_max)
}

/// The schema keyword that marks a property of [`Fault`] as a fault kind.
pub(super) const KIND: &str = "x-squall-kind";

fn table_doc(root: &Value, name: &str, property: &Value) -> TableDoc {
    let keys =
        find_table_schema(root, property).map(|table| key_docs(root, table)).unwrap_or_default();
    TableDoc { name: name.to_string(), about: schema_description(root, property), keys }
}

/// Returns the schema that lists a table's keys. For a list or map of tables, returns the schema of
/// the elements.
fn find_table_schema<'a>(root: &'a Value, property: &'a Value) -> Option<&'a Value> {
    schema_alternatives(root, property).into_iter().find_map(|alternative| {
        let inner = alternative.get("items").or(alternative.get("additionalProperties"));
        match properties(alternative) {
            Some(keys) => {
                (keys.len() > 1 || alternative.get("title").is_some()).then_some(alternative)
            }
            None => {
                inner.filter(|inner| inner.is_object()).and_then(|i| find_table_schema(root, i))
            }
        }
    })
}

fn key_docs(root: &Value, table: &Value) -> Vec<KeyDoc> {
    let required = table.get("required").and_then(Value::as_array);
    let is_required = |key: &str| required.is_some_and(|names| names.iter().any(|n| n == key));
    let doc = |(name, property): (&String, &Value)| KeyDoc {
        name: name.clone(),
        about: schema_description(root, property),
        form: describe_accepted_values(root, property),
        default: property.get("default").map(format_value).filter(|text| !text.is_empty()),
        required: is_required(name),
    };
    properties(table).into_iter().flatten().map(doc).collect()
}

fn properties(schema: &Value) -> Option<&Map<String, Value>> {
    schema.get("properties").and_then(Value::as_object)
}

/// Returns a schema's description on one line, falling back to that of the type it references.
fn schema_description(root: &Value, schema: &Value) -> String {
    let description = [schema, resolve_ref(root, schema)]
        .into_iter()
        .find_map(|schema| schema.get("description").and_then(Value::as_str));
    description.unwrap_or_default().replace('\n', " ")
}

fn resolve_ref<'a>(root: &'a Value, schema: &'a Value) -> &'a Value {
    let path = schema.get("$ref").and_then(Value::as_str).and_then(|path| path.strip_prefix('#'));
    path.and_then(|path| root.pointer(path)).map_or(schema, |target| resolve_ref(root, target))
}

/// Returns the non-null alternatives of a schema, with references resolved.
pub(super) fn schema_alternatives<'a>(root: &'a Value, schema: &'a Value) -> Vec<&'a Value> {
    let schema = resolve_ref(root, schema);
    let inner = ["anyOf", "oneOf"].iter().find_map(|key| schema.get(key)?.as_array());
    let is_null = |schema: &Value| schema.get("type").is_some_and(|name| name == "null");
    match inner {
        Some(inner) if properties(schema).is_none() => inner
            .iter()
            .filter(|schema| !is_null(schema))
            .flat_map(|schema| schema_alternatives(root, schema))
            .collect(),
        _ => vec![schema],
    }
}

/// Describes the values that a schema accepts.
fn describe_accepted_values(root: &Value, schema: &Value) -> String {
    // Omit the warning codes, which would fill a screen. `squall describe warnings` lists them.
    if matches!(schema["$ref"].as_str(), Some("#/$defs/Waiver" | "#/$defs/Denial")) {
        return "a code".to_string();
    }
    let mut descriptions: Vec<String> = Vec::new();
    for schema in schema_alternatives(root, schema) {
        let description = describe_alternative(root, schema);
        if !descriptions.contains(&description) {
            descriptions.push(description);
        }
    }
    descriptions.join(" or ")
}

fn describe_alternative(root: &Value, schema: &Value) -> String {
    if let Some(value) = schema.get("const") {
        return value.to_string();
    }
    if let Some(values) = schema.get("enum").and_then(Value::as_array) {
        return values.iter().map(Value::to_string).collect::<Vec<_>>().join(" or ");
    }
    let has_type = |name: &str| match schema.get("type") {
        Some(Value::String(found)) => found == name,
        Some(Value::Array(found)) => found.iter().any(|found| found == name),
        _ => false,
    };
    if has_type("string") {
        let quantity = schema.get("pattern").and(schema.get("description"));
        return quantity.and_then(Value::as_str).unwrap_or("a string").to_string();
    }
    if has_type("array") {
        let Some(items) = schema.get("items") else { return "a list".to_string() };
        let items = describe_accepted_values(root, items);
        return match items.split_once(' ') {
            Some(("a" | "an", noun)) if !noun.contains(' ') => format!("a list of {noun}s"),
            _ => format!("a list, each item {items}"),
        };
    }
    if has_type("object") {
        let keys = properties(schema).filter(|keys| keys.len() == 1);
        let only = keys.and_then(|keys| keys.iter().next());
        let pair = |(name, property)| {
            format!("{{ {name} = {} }}", describe_accepted_values(root, property))
        };
        return only.map_or("a table".to_string(), pair);
    }
    if let (true, Some(max)) = (has_type("integer"), explicit_maximum(schema)) {
        return match integer_bound(schema, "minimum") {
            Some(min) => format!("an integer from {min} to {max}"),
            None => format!("an integer, at most {max}"),
        };
    }
    if has_type("integer") && schema.get("minimum").and_then(Value::as_u64) == Some(1) {
        return "an integer, at least 1".to_string();
    }
    let scalars = [("boolean", "true or false"), ("integer", "an integer"), ("number", "a number")];
    let scalar = scalars.into_iter().find(|(name, _)| has_type(name));
    scalar.map_or("anything", |(_, text)| text).to_string()
}

/// Formats a value in scenario syntax. Returns an empty string for null and for empty collections.
fn format_value(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(items) if items.is_empty() => String::new(),
        Value::Object(keys) => {
            let pair = |(name, value): (&String, &Value)| match value {
                Value::Object(_) => format!("{name} = {}", format_value(value)),
                _ => format!("{name} = {value}"),
            };
            let pairs: Vec<String> = keys.iter().map(pair).collect();
            if pairs.is_empty() { String::new() } else { format!("{{ {} }}", pairs.join(", ")) }
        }
        _ => value.to_string(),
    }
}
