//! Lists and edits the fields of an endpoint.

use super::producers::is_timestamp;
use serde_json::Value;
use squall_config::api::{Endpoint, Field, JSON, Place, ScalarKind, Shape, to_name};
use squall_config::programs::Argument;

/// A time after the one that descriptions generate.
pub(super) const LATER_DATE: &str = "2031-02-03T04:05:06Z";

/// A parameter, or a field of a body at any depth.
#[derive(Clone)]
pub(super) struct Slot<'a> {
    pub(super) field: &'a Field,
    /// The name of the field's argument.
    pub(super) name: String,
    /// `None` in the body.
    pub(super) place: Option<Place>,
    /// The names of the fields that contain this one, and then its own.
    pub(super) path: Vec<&'a str>,
}

/// The values that a description gives for a scalar.
#[derive(Clone, Copy)]
pub(super) struct Scalar<'a> {
    pub(super) example: Option<&'a Value>,
    pub(super) generated: &'a Argument,
    pub(super) alternatives: &'a [Value],
    pub(super) kind: ScalarKind,
}

impl Scalar<'_> {
    pub(super) fn constant(&self) -> Option<&Value> {
        if let Argument::Choice(values) = self.generated { values.first() } else { None }
    }

    pub(super) fn is_number(&self) -> bool {
        self.constant().is_some_and(Value::is_number)
    }

    pub(super) fn is_flag(&self) -> bool {
        self.constant().is_some_and(Value::is_boolean)
    }

    /// Returns false for an enum, a date or a flag.
    pub(super) fn may_be_id(&self) -> bool {
        let is_other = |value: &Value| value.is_boolean() || is_timestamp(value);
        matches!(self.kind, ScalarKind::Plain | ScalarKind::Restricted)
            && !self.constant().is_some_and(is_other)
    }
}

impl<'a> Slot<'a> {
    pub(super) fn is_inside(&self, other: &Slot<'_>) -> bool {
        self.path.len() > other.path.len() && self.path.starts_with(&other.path)
    }

    /// Returns the field's scalar, or that of its list.
    pub(super) fn scalar(&self) -> Option<Scalar<'a>> {
        let mut shape = &self.field.shape;
        while let Shape::List(items) = shape {
            shape = items.first()?;
        }
        let Shape::Scalar { example, generated, alternatives, kind } = shape else { return None };
        Some(Scalar { example: example.as_ref(), generated, alternatives, kind: *kind })
    }
}

fn add_slots<'a>(shape: &'a Shape, parents: &[&'a str], slots: &mut Vec<Slot<'a>>) {
    match shape {
        Shape::Object(fields) => {
            let path_of = |field: &'a Field| [parents, &[field.name.as_str()]].concat();
            for field in fields {
                let name = to_name(&field.name);
                slots.push(Slot { field, name, place: None, path: path_of(field) });
            }
            fields.iter().for_each(|field| add_slots(&field.shape, &path_of(field), slots));
        }
        Shape::List(items) => items.iter().take(1).for_each(|own| add_slots(own, parents, slots)),
        _ => {}
    }
}

/// Returns the parameters, and then the fields of the body, each object's before those inside it.
pub(super) fn list_slots(endpoint: &Endpoint) -> Vec<Slot<'_>> {
    let mut slots = Vec::new();
    for (place, field) in &endpoint.parameters {
        let (name, path) = (to_name(&field.name), vec![field.name.as_str()]);
        slots.push(Slot { field, name, place: Some(*place), path });
    }
    endpoint.body.iter().for_each(|(_, shape)| add_slots(shape, &[], &mut slots));
    slots
}

/// Calls `change` with the lists of fields that have the last name of `path`. Makes the fields
/// above them required if `requires_parents` is true.
fn edit(
    shape: &mut Shape,
    path: &[&str],
    requires_parents: bool,
    change: &dyn Fn(&mut Vec<Field>),
) {
    match (shape, path) {
        (Shape::List(items), _) => {
            items.iter_mut().for_each(|item| edit(item, path, requires_parents, change));
        }
        (Shape::Object(fields), [_]) => change(fields),
        (Shape::Object(fields), [parent, rest @ ..]) => {
            for field in fields.iter_mut().filter(|field| field.name == *parent) {
                field.is_required |= requires_parents;
                edit(&mut field.shape, rest, requires_parents, change);
            }
        }
        _ => {}
    }
}

/// Removes a field, unless it is in the path.
pub(super) fn omit(endpoint: &mut Endpoint, slot: &Slot<'_>) {
    let is_other = |field: &Field| field.name != slot.field.name;
    match (slot.place, &mut endpoint.body) {
        (None, Some((_, shape))) => {
            edit(shape, &slot.path, false, &|fields| fields.retain(is_other))
        }
        (Some(Place::Path), _) => {}
        (own, _) => {
            endpoint.parameters.retain(|(place, field)| Some(*place) != own || is_other(field))
        }
    }
}

/// Makes a field required, with those that contain it, and edits its shape.
pub(super) fn require(endpoint: &mut Endpoint, slot: &Slot<'_>, change: &dyn Fn(&mut Shape)) {
    let require_own = |field: &mut Field| {
        if field.name == slot.field.name {
            field.is_required = true;
            change(&mut field.shape);
        }
    };
    if let (None, Some((_, shape))) = (slot.place, &mut endpoint.body) {
        edit(shape, &slot.path, true, &|fields| fields.iter_mut().for_each(require_own));
    }
    let parameters = endpoint.parameters.iter_mut();
    parameters
        .filter(|(place, _)| Some(*place) == slot.place)
        .for_each(|(_, field)| require_own(field));
}

/// Replaces a scalar, or the items of a list.
pub(super) fn set_scalar(shape: &mut Shape, argument: &Argument) {
    match shape {
        Shape::List(items) if !items.is_empty() => {
            items.truncate(1);
            set_scalar(&mut items[0], argument);
        }
        Shape::Scalar { example, generated, .. } => {
            *example = None;
            generated.clone_from(argument);
        }
        _ => *shape = Shape::generated(argument.clone()),
    }
}

/// Adds a required field that the description lacks: to the body of a write, or else to the query.
pub(super) fn add(endpoint: &mut Endpoint, name: &str, shape: Shape) {
    let field = new_field(name, shape);
    if matches!(&*endpoint.method, "GET" | "DELETE") && endpoint.body.is_none() {
        return endpoint.parameters.push((Place::Query, field));
    }
    let (_, body) = endpoint.body.get_or_insert_with(empty_body);
    match body {
        Shape::Object(fields) => fields.push(field),
        Shape::List(_) => {}
        _ => *body = Shape::Object(vec![field]),
    }
}

pub(super) fn empty_body() -> (String, Shape) {
    (JSON.to_string(), Shape::Object(Vec::new()))
}

pub(super) fn new_field(name: &str, shape: Shape) -> Field {
    Field { name: name.to_string(), is_required: true, shape }
}

pub(super) fn constant(value: impl Into<Value>) -> Argument {
    Argument::Choice(vec![value.into()])
}
