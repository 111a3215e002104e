//! Lists the requests with which an operation is tried. A survey shows which ones succeed.

use super::{CHOICES_MAX, Request, count_choices};
use serde_json::{Map, Value};
use squall_config::programs::{Argument, Declaration, expand};

/// How many fields of an update without `bodies` are changed one at a time.
const FIELDS_MAX: usize = 3;
/// The numbers from here on stand for placeholders while a template is parsed as JSON.
const FIRST_MARKER: u64 = 7_770_001_000;

/// Returns the request with the first value of each argument, and then its variants.
pub(crate) fn list_valid(name: &str, operation: &Declaration) -> Vec<Request> {
    let plain = Request::plain(name);
    let mut all = vec![plain.clone()];
    for index in 1..count_choices(operation).min(CHOICES_MAX) {
        let args = operation.args.iter().filter_map(|(name, argument)| match argument {
            Argument::Choice(values) => Some((name.clone(), values.get(index)?.clone())),
            _ => None,
        });
        all.push(Request { args: args.collect(), ..plain.clone() });
    }
    if find_swappable(operation).is_some() {
        all.push(Request { swaps: true, ..plain.clone() });
    }
    for body in &operation.bodies {
        all.push(Request { body: Some(body.clone()), ..plain.clone() });
    }
    // An update that release 0.1.5 has derived lacks `bodies`, and a whole one hides a lost update.
    let (fields, is_patch) = (list_fields(operation), operation.line().starts_with("PATCH "));
    if operation.derived
        && operation.bodies.is_empty()
        && (is_patch || operation.line().starts_with("PUT "))
    {
        for field in fields.iter().take(FIELDS_MAX) {
            let other = constant(&operation.args[*field]).and_then(change);
            let args = Map::from_iter(other.map(|value| (field.to_string(), value)));
            let body =
                if is_patch && fields.len() > 1 { keep_field(operation, field) } else { None };
            all.extend(
                Some(Request { args, body, ..plain.clone() }).filter(|request| *request != plain),
            );
        }
    }
    all
}

/// Returns two arguments that get different resources of one kind.
pub(crate) fn find_swappable(operation: &Declaration) -> Option<[&String; 2]> {
    let mut results = operation.args.iter().filter(|(_, argument)| argument.source().is_some());
    let (second, kind) = results.find(|(name, _)| operation.instance_of(name) == 1)?;
    let (first, _) = operation.args.iter().find(|(_, other)| *other == kind)?;
    Some([first, second])
}

/// Returns a request that a server is likely to reject: it has a negative number or an empty text.
pub(crate) fn make_invalid(name: &str, operation: &Declaration) -> Option<Request> {
    let fields = if operation.derived { list_fields(operation) } else { Vec::new() };
    let is_number = |name: &str| constant(&operation.args[name]).is_some_and(Value::is_number);
    let is_text =
        |name: &str| operation.body.iter().any(|body| body.contains(&format!("\"{{{name}}}\"")));
    let number =
        fields.iter().find(|field| is_number(field)).map(|field| (field.to_string(), (-1).into()));
    let text =
        fields.iter().rfind(|field| is_text(field)).map(|field| (field.to_string(), "".into()));
    let args = Map::from_iter([number.or(text)?]);
    Some(Request { operation: name.to_string(), args, ..Request::default() })
}

/// Returns the arguments in the body that are no results, and do not address the resource.
fn list_fields(operation: &Declaration) -> Vec<&str> {
    let placeholders = operation.placeholders();
    let is_in_body =
        |name: &str| placeholders.iter().all(|(part, other)| *other != name || *part == "body");
    let fields =
        operation.args.iter().filter(|(name, kind)| kind.source().is_none() && is_in_body(name));
    fields.map(|(name, _)| name.as_str()).collect()
}

fn constant(argument: &Argument) -> Option<&Value> {
    if let Argument::Choice(values) = argument { values.first() } else { None }
}

pub(crate) fn change(value: &Value) -> Option<Value> {
    match value {
        Value::Bool(flag) => Some((!flag).into()),
        Value::String(text) => Some(format!("{text}x").into()),
        _ if value.is_f64() => Some((value.as_f64()? + 1.0).into()),
        _ => Some(value.as_i64()?.checked_add(1)?.into()),
    }
}

/// Returns the template of a JSON body without the members of its other fields.
fn keep_field(operation: &Declaration, field: &str) -> Option<String> {
    fn prune(value: &mut Value, markers: &[String]) -> bool {
        if let Value::Object(members) = value {
            members.retain(|_, member| prune(member, markers));
        }
        markers.iter().any(|marker| value.to_string().contains(marker))
    }
    let (fields, mut names, mut kept) = (list_fields(operation), Vec::new(), Vec::new());
    let text = expand(operation.body.as_ref()?, &mut |name| {
        let marker = (FIRST_MARKER + names.len() as u64).to_string();
        kept.extend((name == field || !fields.contains(&name)).then(|| marker.clone()));
        names.push((marker.clone(), format!("{{{name}}}")));
        marker
    });
    let mut body: Value = text.parse().ok()?;
    prune(&mut body, &kept);
    Some(names.iter().fold(body.to_string(), |text, (marker, name)| text.replace(marker, name)))
}
