//! Finds the bodies with which an update changes one field. Two of those can lose an update, which
//! two whole bodies would hide.

use super::calls::TrialCaller;
use super::drafts::MINIMAL;
use super::fields::{LATER_DATE, Scalar, Slot, constant, list_slots};
use super::links::Sources;
use super::names::{id_stem, referred_noun, suggests_update};
use super::producers::is_timestamp;
use super::requests::{STYLES, Texts, Writer};
use super::trial::{ApiTrial, Stop};
use crate::data::is_read_value;
use crate::data::requests::change;
use serde_json::Value;
use squall_config::api::{Endpoint, FORM, Field, ScalarKind, Shape, to_mask_path};
use squall_config::programs::{Argument, Declaration, expand, percent_encode, plain_text};

/// How many fields of an update get a body, and how many are tried for that.
const BODIES_MAX: usize = 8;
const FIELDS_MAX: usize = 14;
/// How many bodies change one field of the whole request.
const WHOLE_BODIES_MAX: usize = 3;

/// What a body has besides the changed field and the resource's id.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    Alone,
    /// The required fields, and those that come from a read, such as a version.
    Required,
    Whole,
}

/// Keeps the fields that `is_kept` accepts, given their paths, and makes them required.
fn prune(shape: &mut Shape, parents: &[String], is_kept: &dyn Fn(&[String], &Field) -> bool) {
    let Shape::Object(fields) = shape else { return };
    fields.retain_mut(|field| {
        let path = [parents, std::slice::from_ref(&field.name)].concat();
        let mut remains = is_kept(&path, field);
        if matches!(field.shape, Shape::Object(_)) {
            prune(&mut field.shape, &path, is_kept);
            remains = !field.names().is_empty();
        }
        field.is_required = true;
        remains
    });
}

/// Returns a value of a field that is likely valid, and differs from the present one.
fn choose_value(
    scalar: Scalar<'_>,
    sent: Option<&Argument>,
    present: Option<&Value>,
) -> Option<Argument> {
    let own = sent.filter(|argument| argument.source().is_none());
    let listed = scalar.example.into_iter().chain(scalar.alternatives).cloned().map(constant);
    let is_new = |argument: &Argument| match (argument, present) {
        (Argument::Choice(values), Some(present)) => {
            !values.iter().any(|value| plain_text(value) == plain_text(present))
        }
        _ => true,
    };
    let mut candidates = own.into_iter().chain([scalar.generated]).cloned().chain(listed);
    candidates.find(is_new).or_else(|| match present? {
        date if is_timestamp(date) => Some(constant(LATER_DATE)),
        other => change(other).filter(|_| scalar.kind != ScalarKind::Enum).map(constant),
    })
}

/// Formats a value for a template, in which a text already has its quotes.
fn to_literal(value: &Value, is_form: bool) -> String {
    let json = value.to_string();
    match value {
        _ if is_form => percent_encode(&plain_text(value)),
        Value::String(_) => json[1..json.len() - 1].replace('{', "{brace}"),
        _ => json,
    }
}

struct Update<'a> {
    endpoint: &'a Endpoint,
    request: &'a Declaration,
    captured: Vec<String>,
    /// The arguments that identify resources.
    addresses: Vec<&'a String>,
}

impl Update<'_> {
    /// Returns the request in which the field of `slot` has `value`. Its body may have arguments
    /// that the update lacks.
    fn write(&self, slot: &Slot<'_>, value: &Argument, extent: Extent) -> Declaration {
        let mut fixed = self.request.args.clone();
        fixed.insert(slot.name.clone(), value.clone());
        for mask in list_slots(self.endpoint) {
            if mask.scalar().is_some_and(|scalar| scalar.kind == ScalarKind::FieldMask) {
                let field = slot.path.get(1).unwrap_or(&slot.path[0]);
                fixed.extend(to_mask_path(field).map(|path| (mask.name, constant(path))));
            }
        }
        if extent == Extent::Whole {
            return Declaration { args: fixed, ..self.request.clone() };
        }
        let is_kept = |path: &[String], field: &Field| {
            let has_name =
                |is_wanted: &dyn Fn(&String) -> bool| field.names().iter().any(is_wanted);
            let is_linked =
                |name: &String| fixed.get(name).is_some_and(|own| own.source().is_some());
            path.iter().eq(&slot.path)
                || matches!(field.shape, Shape::Scalar { kind: ScalarKind::FieldMask, .. })
                || has_name(&|name| self.addresses.contains(&name) || self.captured.contains(name))
                || extent == Extent::Required && (field.is_required || has_name(&is_linked))
        };
        let mut endpoint = self.endpoint.clone();
        endpoint.body.iter_mut().for_each(|(_, shape)| prune(shape, &[], &is_kept));

        Writer::new(STYLES[MINIMAL], Texts::MayRepeat, &fixed, &self.captured).write(&endpoint)
    }

    /// Returns the body of `written`, with a literal for each argument that the update lacks.
    fn to_body(&self, caller: &TrialCaller<'_>, written: &Declaration) -> Option<String> {
        let is_form = self.endpoint.body.as_ref().is_some_and(|(kind, _)| kind.starts_with(FORM));
        let template = written.body.as_ref()?.replace("{brace}", "{brace}brace}");
        Some(expand(&template, &mut |name| match written.args.get(name) {
            Some(own) if self.request.args.get(name) != Some(own) => {
                to_literal(&caller.system.draw(own, 0), is_form)
            }
            _ => format!("{{{name}}}"),
        }))
    }
}

impl ApiTrial<'_> {
    /// Returns the value that a field has before an update: in the first read of a new resource, or
    /// else in its creation.
    fn find_present(
        &self,
        endpoint: &Endpoint,
        request: &Declaration,
        field: &str,
    ) -> Option<&Value> {
        let progress = &self.progress;
        let (established, working) = (&progress.established, &progress.working);
        let sources =
            Sources { producers: progress.producers.iter().collect(), established, working };
        let creations = request.sources().filter_map(|source| progress.producer(source));
        let mut producers = sources.find_reader(endpoint).into_iter().chain(creations);
        producers.find_map(|producer| Some(&producer.find(field)?.value))
    }

    fn list_editable<'e>(&self, update: &Update<'e>) -> Vec<Slot<'e>> {
        let (mut slots, request) = (list_slots(update.endpoint), update.request);
        let is_own_account = request.sources().next().is_none();
        let is_in_list = |slot: &Slot<'_>| {
            list_slots(update.endpoint)
                .iter()
                .any(|outer| slot.is_inside(outer) && matches!(outer.field.shape, Shape::List(_)))
        };
        slots.retain(|slot| {
            let is_value =
                |own: Scalar<'_>| !matches!(own.kind, ScalarKind::File | ScalarKind::FieldMask);
            let is_address = update.addresses.contains(&&slot.name)
                || update.captured.contains(&slot.name)
                || id_stem(&slot.name).is_some()
                || request.line().contains(&format!("{{{}}}", slot.name));
            let is_login = is_own_account && self.is_credential(&slot.field.name);
            let is_plain = slot.place.is_none() && slot.scalar().is_some_and(is_value);
            is_plain && !is_address && !is_login && !is_in_list(slot)
        });
        // A field that the update already sends is likelier to be writable.
        slots.sort_by_key(|slot| !request.args.contains_key(&slot.name));
        slots.truncate(FIELDS_MAX);
        slots
    }

    /// Gives an update a body for each field: with as few other fields as the service accepts.
    pub(super) fn find_bodies(
        &mut self,
        caller: &mut TrialCaller<'_>,
        endpoint: &Endpoint,
    ) -> Result<(), Stop> {
        let name = &endpoint.name;
        let request = self.progress.working.get(name);
        if request.is_none_or(|own| own.read_back.is_some() || own.writes == Some(false))
            || !self.overrides[name]["bodies"].is_null()
        {
            return Ok(());
        }
        let bodies = if self.is_recorded(name) {
            Some(self.try_recorded_fields(caller, endpoint))
        } else {
            self.try_described_fields(caller, endpoint)
        };
        let Some(bodies) = bodies else { return Ok(()) };
        let has_bodies = !bodies.is_empty();
        if has_bodies && (caller.system.failure().is_some() || self.log_in(caller, false).is_err())
        {
            // One of the bodies has done harm, so the update keeps only its own.
            return Err(Stop::Reboot);
        }
        self.progress.working.entry(name.clone()).and_modify(|own| own.bodies = bodies);
        self.restore(caller)
    }

    /// Returns `None` unless the endpoint is an update.
    fn try_described_fields(
        &self,
        caller: &mut TrialCaller<'_>,
        endpoint: &Endpoint,
    ) -> Option<Vec<String>> {
        let is_text = endpoint.body.as_ref().is_some_and(|(kind, _)| {
            kind.is_empty() || kind.contains("json") || kind.starts_with(FORM)
        });
        let request = self.progress.working.get(&endpoint.name);
        let request = request.filter(|_| is_text && suggests_update(endpoint))?;
        let is_address = |name: &&String| {
            request.args[*name].source().is_some_and(|(source, pointer)| {
                let producer = self.progress.producer(source);
                let is_read = producer.is_some_and(|own| own.is_read);
                !is_read || id_stem(name).is_some() || !is_read_value(pointer)
            })
        };
        let addresses = request.args.keys().filter(is_address).collect();
        let update =
            Update { endpoint, request, captured: self.list_captured(endpoint), addresses };
        Some(self.try_fields(caller, &update))
    }

    fn try_fields(&self, caller: &mut TrialCaller<'_>, update: &Update<'_>) -> Vec<String> {
        let (request, mut data) = (update.request, caller.new_data_set());
        // A version or an `ETag` is valid for one write.
        let is_read = |source| self.progress.producer(source).is_some_and(|own| own.is_read);
        let needs_new_data = request.sources().any(is_read) || !request.setup.is_empty();
        let (mut bodies, mut whole_count) = (Vec::new(), 0);
        for slot in self.list_editable(update) {
            let present = self.find_present(update.endpoint, request, &slot.name);
            let sent = request.args.get(&slot.name);
            let value = slot.scalar().and_then(|scalar| choose_value(scalar, sent, present));
            let Some(value) = value.filter(|_| bodies.len() < BODIES_MAX) else { continue };
            let mut tried = Vec::new();
            for extent in [Extent::Alone, Extent::Required, Extent::Whole] {
                let body = update.to_body(caller, &update.write(&slot, &value, extent));
                if body == request.body
                    || extent == Extent::Whole && whole_count == WHOLE_BODIES_MAX
                {
                    break;
                } else if tried.contains(&body) {
                    continue;
                }
                tried.push(body.clone());
                let variant = Declaration { body: body.clone(), ..request.clone() };
                if self.call_on(caller, &variant, data).is_success() {
                    whole_count += usize::from(extent == Extent::Whole);
                    bodies.extend(body.filter(|body| !bodies.contains(body)));
                    // A new name may be the resource's new address.
                    if needs_new_data || referred_noun(&slot.name).is_empty() {
                        data = caller.new_data_set();
                    }
                    break;
                }
            }
        }
        bodies
    }
}
