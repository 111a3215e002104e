//! Converts the public types of `[[faults]]` and `[chaos]` to and from their decoded forms,
//! [`FaultSpec`] and [`ChaosSpec`].
//!
//! The released types cannot gain fields, so the keys that were added later are lowered into a
//! reserved entry of `chance.points`, as `\0KIND\0JSON`. A value without added keys has no such
//! entry. Users can edit the list, so the entry may be at any position.

use super::{
    AddedChaosKeys, AddedKeys, Chance, Chaos, ChaosChance, ChaosSpec, Fault, FaultSpec, KindSpec,
};
use crate::base::units::{Ratio, Span, SpanRange};
use serde::Serialize;
use serde::de::DeserializeOwned;

const SEPARATOR: char = '\0';
/// The reserved entry has this `KIND` if the `chance` table is a real fault, not just key storage.
const CHANCE: &str = "chance";

/// A `chance` table. Its `points` list also stores the keys that have no field in the public types.
pub(super) trait Carrier: Sized {
    /// Returns a table that enables no fault point.
    fn disabled() -> Self;
    fn points(&self) -> &[String];
    fn points_mut(&mut self) -> &mut Vec<String>;

    /// Returns the kind and the JSON of the reserved entry.
    fn reserved_entry(&self) -> Option<(&str, &str)> {
        self.points().iter().find_map(|name| name.strip_prefix(SEPARATOR)?.split_once(SEPARATOR))
    }

    fn added_keys<K: Default + DeserializeOwned>(&self) -> K {
        self.reserved_entry().map_or_else(K::default, |(_, json)| {
            serde_json::from_str(json).expect("only `lower` writes the reserved entry")
        })
    }
}

impl Carrier for Chance {
    fn disabled() -> Chance {
        Chance { points: Vec::new(), enabled: Ratio::ZERO, taken: Ratio::ZERO }
    }

    fn points(&self) -> &[String] {
        &self.points
    }

    fn points_mut(&mut self) -> &mut Vec<String> {
        &mut self.points
    }
}

impl Carrier for ChaosChance {
    fn disabled() -> ChaosChance {
        let Chance { points, enabled, taken } = Chance::disabled();
        let lasts = SpanRange::exactly(Span::ZERO);
        ChaosChance { every: Span::secs(1), lasts, points, enabled, taken }
    }

    fn points(&self) -> &[String] {
        &self.points
    }

    fn points_mut(&mut self) -> &mut Vec<String> {
        &mut self.points
    }
}

/// Stores `keys` in the `chance` table. If `keys` contains a fault kind, `kind` is its name.
/// Otherwise `kind` is empty.
pub(super) fn lower<C: Carrier, K: Default + PartialEq + Serialize>(
    chance: Option<C>,
    kind: &str,
    keys: &K,
) -> Option<C> {
    if *keys == K::default() {
        return chance;
    }
    let kind = if chance.is_some() { CHANCE } else { kind };
    let json = serde_json::to_string(keys).expect("the keys of a table are serializable");
    let mut carrier = chance.unwrap_or_else(C::disabled);
    debug_assert!(carrier.reserved_entry().is_none(), "a decoded table has no reserved entry");
    carrier.points_mut().push(format!("{SEPARATOR}{kind}{SEPARATOR}{json}"));
    Some(carrier)
}

/// Reverses [`lower`]: returns the real `chance` table and the added keys.
pub(super) fn raise<C: Carrier, K: Default + DeserializeOwned>(
    chance: Option<C>,
) -> (Option<C>, K) {
    let Some(mut carrier) = chance else { return (None, K::default()) };
    let keys = carrier.added_keys();
    let Some((kind, _)) = carrier.reserved_entry() else { return (Some(carrier), keys) };
    let is_real = kind == CHANCE;
    carrier.points_mut().retain(|name| !name.starts_with(SEPARATOR));
    (is_real.then_some(carrier), keys)
}

/// Returns an error if a `chance` table that was read from a file contains a reserved entry.
pub(super) fn reject_reserved_entry<C: Carrier>(chance: Option<&C>) -> Result<(), &'static str> {
    if chance.is_some_and(|table| table.points().iter().any(|name| name.starts_with(SEPARATOR))) {
        return Err("the name of a fault point must not begin with a NUL character");
    }
    Ok(())
}

impl Chance {
    /// Returns true if this table only stores added keys, and another table gives the fault's kind.
    pub(super) fn has_no_kind(&self) -> bool {
        self.reserved_entry().is_some_and(|(kind, _)| kind.is_empty())
    }

    /// Returns the scenario key of the fault kind stored in this table: `chance` or an added kind.
    pub(super) fn kind_name(&self) -> &'static str {
        let Some((kind, _)) = self.reserved_entry() else { return CHANCE };
        Fault::ALL_KINDS.iter().find(|name| **name == kind).unwrap_or(&CHANCE)
    }

    /// Decodes the fault kind stored in this table: `chance` or an added kind.
    pub(super) fn decode_kind(&self) -> KindSpec {
        match raise::<Chance, AddedKeys>(Some(self.clone())) {
            (Some(real), _) => KindSpec::Chance(real),
            (None, keys) => keys.into_kind().expect("`Fault::kinds` omits a table without a kind"),
        }
    }
}

impl AddedKeys {
    /// Stores the keys in `chance`.
    pub(super) fn lower(&self, chance: Option<Chance>) -> Option<Chance> {
        lower(chance, self.kind_names().first().unwrap_or(&""), self)
    }
}

impl Chaos {
    /// Returns the keys that have no field in this type. New code should call `spec` instead.
    #[must_use]
    #[doc(hidden)]
    pub fn added_keys(&self) -> AddedChaosKeys {
        self.chance.as_ref().map(Carrier::added_keys).unwrap_or_default()
    }

    /// Decodes the table.
    #[must_use]
    #[doc(hidden)]
    pub fn spec(&self) -> ChaosSpec {
        ChaosSpec::from(self.clone())
    }
}

impl Fault {
    /// Returns the keys that have no field in this type. New code should call `spec` instead.
    #[must_use]
    #[doc(hidden)]
    pub fn added_keys(&self) -> AddedKeys {
        self.chance.as_ref().map(Carrier::added_keys).unwrap_or_default()
    }

    /// Changes the keys that have no field in this type. New code should call `edit` instead.
    #[doc(hidden)]
    pub fn edit_added_keys(&mut self, edit: &mut dyn FnMut(&mut AddedKeys)) {
        let (chance, mut keys) = raise(self.chance.take());
        edit(&mut keys);
        self.chance = keys.lower(chance);
    }

    /// Returns a fault that has only `keys`.
    #[must_use]
    #[doc(hidden)]
    pub fn from_added_keys(keys: &AddedKeys) -> Fault {
        Fault { chance: keys.lower(None), ..Fault::default() }
    }

    /// Decodes the fault.
    ///
    /// # Panics
    /// Panics if the fault has no kind. Validation rejects such faults.
    #[must_use]
    #[doc(hidden)]
    pub fn spec(&self) -> FaultSpec {
        FaultSpec::from_parts(self, self.added_keys())
    }

    /// Decodes a valid fault, applies `edit`, and encodes the result.
    #[doc(hidden)]
    pub fn edit(&mut self, edit: &mut dyn FnMut(&mut FaultSpec)) {
        debug_assert_eq!(self.kind_names().len(), 1, "decoding keeps only one kind");
        let mut spec = self.spec();
        edit(&mut spec);
        *self = spec.into();
    }

    /// Returns the key `revision`. Unlike `spec`, this also works on an invalid fault.
    pub(super) fn revision_key(&self) -> Option<u32> {
        self.added_keys().revision
    }

    /// Sets the key `revision`. Unlike `edit`, this also works on an invalid fault.
    pub(super) fn set_revision_key(&mut self, revision: Option<u32>) {
        self.edit_added_keys(&mut |keys| keys.revision = revision);
    }

    /// Returns the scenario key of every kind that is set. A valid fault has exactly one.
    #[must_use]
    #[doc(hidden)]
    pub fn kind_names(&self) -> Vec<&'static str> {
        let released = self.kinds().into_iter().map(|kind| kind.name());
        let released = released.filter(|name| Fault::KINDS.contains(name));
        released.chain(self.added_keys().kind_names()).collect()
    }
}
