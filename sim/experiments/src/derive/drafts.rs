//! A request that the trial may send, and the ways to edit it.

use super::fields::{self, Slot, list_slots};
use super::producers::Links;
use super::rejection::{Rejection, VAGUE};
use super::requests::{STYLES, Texts, Writer};
use crate::data::requests::find_swappable;
use squall_config::api::{Endpoint, Place, Shape};
use squall_config::programs::{Argument, Declaration};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The indices in [`STYLES`] of unique examples, of only the required fields, and of no examples.
pub(super) const UNIQUE: usize = 1;
pub(super) const MINIMAL: usize = 3;
pub(super) const GENERATED: usize = 5;
/// How many of the fields that a response mentions are varied.
const MENTIONS_MAX: usize = 3;
/// The argument of a header that replaces the session's.
pub(super) const CREDENTIAL: &str = "credential";

#[derive(Clone)]
pub(super) struct Draft {
    /// The endpoint, with the fields and the values that have been changed so far.
    pub(super) endpoint: Endpoint,
    pub(super) path_links: Links,
    pub(super) field_links: Links,
    pub(super) style: usize,
    pub(super) texts: Texts,
    /// Whether arguments with the same source get the same resource.
    pub(super) shares_resources: bool,
    /// The headers that replace those of the session, and the source of their credential.
    pub(super) credential: Option<(BTreeMap<String, String>, Argument)>,
    /// The field that the latest change was about.
    pub(super) changed: Option<String>,
    /// Whether the latest change has removed that field.
    pub(super) is_omission: bool,
}

impl Draft {
    /// Writes the request. `captured` are the names of the session's values.
    pub(super) fn write(&self, overridden: &Links, captured: &[String]) -> Declaration {
        let mut fixed = self.field_links.clone();
        fixed.extend(self.path_links.clone());
        fixed.retain(|name, _| !captured.contains(name));
        fixed.extend(overridden.clone());
        let writer = Writer::new(STYLES[self.style], self.texts, &fixed, captured);
        let mut declaration = writer.write(&self.endpoint);
        while self.shares_resources
            && let Some(names) = find_swappable(&declaration)
        {
            let [kept, merged] = names.map(String::clone);
            declaration.args.remove(&merged);
            let Declaration { http, body, headers, .. } = &mut declaration;
            for template in http.iter_mut().chain(body).chain(headers.values_mut()) {
                *template = template.replace(&format!("{{{merged}}}"), &format!("{{{kept}}}"));
            }
        }
        declaration
    }

    /// Adds the headers that replace those of the session.
    pub(super) fn add_credential(&self, declaration: &mut Declaration) {
        if let Some((headers, source)) = self.credential.clone() {
            declaration.headers.extend(headers);
            declaration.args.insert(CREDENTIAL.to_string(), source);
        }
    }

    pub(super) fn with(&self, change: impl FnOnce(&mut Draft)) -> Draft {
        let mut draft = Draft { changed: None, is_omission: false, ..self.clone() };
        change(&mut draft);
        draft
    }

    pub(super) fn with_style(&self, style: usize) -> Draft {
        self.with(|draft| draft.style = style)
    }

    /// Returns a draft with only the required fields.
    pub(super) fn to_minimal(&self) -> Draft {
        let mut required = list_slots(&self.endpoint);
        required.retain(|slot| slot.field.is_required || self.endpoint.is_grpc());
        self.with(|draft| {
            draft.style = MINIMAL;
            draft.field_links.retain(|name, _| required.iter().any(|slot| slot.name == *name));
        })
    }

    pub(super) fn is_minimal(&self) -> bool {
        self.style == MINIMAL
    }

    /// Returns a draft that sends a field with an edited shape, and without its link.
    pub(super) fn with_shape(&self, slot: &Slot<'_>, change: &dyn Fn(&mut Shape)) -> Draft {
        self.with(|draft| {
            draft.changed = Some(slot.name.clone());
            draft.field_links.remove(&slot.name);
            if slot.place == Some(Place::Path) {
                draft.path_links.remove(&slot.name);
            }
            fields::require(&mut draft.endpoint, slot, change);
        })
    }

    pub(super) fn with_value(&self, slot: &Slot<'_>, argument: &Argument) -> Draft {
        self.with_shape(slot, &|shape| fields::set_scalar(shape, argument))
    }

    pub(super) fn with_link(&self, slot: &Slot<'_>, source: String) -> Draft {
        let mut draft = self.with_shape(slot, &|_| {});
        draft.field_links.insert(slot.name.clone(), Argument::Result(source));
        draft
    }

    pub(super) fn without(&self, slot: &Slot<'_>) -> Draft {
        self.with(|draft| {
            draft.changed = Some(slot.name.clone());
            draft.is_omission = true;
            fields::omit(&mut draft.endpoint, slot);
        })
    }

    /// Returns 1 if the service now rejects another field than the changed one, and -1 if the
    /// change may be what it rejects.
    pub(super) fn rate_change(&self, rejected: Option<&String>) -> isize {
        match (&self.changed, rejected) {
            (None, _) => 0,
            (Some(changed), Some(rejected)) if changed != rejected => 1,
            (Some(_), _) => -1,
        }
    }

    /// Returns the argument that a response is most likely about.
    pub(super) fn find_rejected(&self, rejection: &Rejection<'_>) -> Option<String> {
        let first = self.list_mentioned(rejection).into_iter().next()?;
        first.scalar().is_some().then_some(first.name)
    }

    /// Returns the fields that a response mentions, the clearest first.
    pub(super) fn list_mentioned<'s>(&'s self, rejection: &Rejection<'_>) -> Vec<Slot<'s>> {
        let mut rated = Vec::new();
        for slot in list_slots(&self.endpoint) {
            let is_linked =
                slot.place == Some(Place::Path) && self.path_links.contains_key(&slot.name);
            if let Some(rating) = rejection.rate_mention(&slot).filter(|_| !is_linked) {
                rated.push((rating, slot));
            }
        }
        rated.sort_by_key(|(rating, slot)| {
            (*rating, !rejection.has_sent(slot), slot.scalar().is_none(), Reverse(slot.name.len()))
        });
        if rated.first().is_some_and(|(rating, _)| *rating < VAGUE) {
            rated.retain(|(rating, _)| *rating < VAGUE);
        }
        rated.into_iter().take(MENTIONS_MAX).map(|(_, slot)| slot).collect()
    }
}
