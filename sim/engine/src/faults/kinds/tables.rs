//! The macros that generate the types of `[[faults]]` and `[chaos]` from the lists of keys.
//!
//! Each table has a released public type, and decoded types with all keys, which serde and the
//! engine use. `codec.rs` stores the keys that were added later in the released type.

/// Implements serde and schemars traits for a public type by way of its serialized form, `$File`.
macro_rules! through_file_type {
    ($Released:ident, $File:ident) => {
        impl Serialize for $Released {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                $File::from(self.clone()).serialize(serializer)
            }
        }

        impl<'de> Deserialize<'de> for $Released {
            fn deserialize<D: serde::Deserializer<'de>>(reader: D) -> Result<Self, D::Error> {
                let file = $File::deserialize(reader)?;
                codec::reject_reserved_entry(file.chance.as_ref())
                    .map_err(serde::de::Error::custom)?;
                Ok(file.into_released())
            }
        }

        impl JsonSchema for $Released {
            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($Released).into()
            }

            fn schema_id() -> std::borrow::Cow<'static, str> {
                $File::schema_id()
            }

            fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
                $File::json_schema(generator)
            }
        }
    };
}
pub(super) use through_file_type;

/// Generates [`Fault`](super::Fault), [`FaultKind`](super::FaultKind) and
/// [`FaultSpec`](super::FaultSpec). Doc comments are also the text of `squall describe`.
macro_rules! fault_kinds {
    (
        common {$(
            $(#[doc = $doc:literal])* $(#[serde $serde:tt])? $(#[schemars $schemars:tt])?
            pub $field:ident: $Field:ty,
        )+}
        kinds { $($(#[$about:meta])* $key:ident: $Kind:ident,)+ }
        added common { $($(#[$new_doc:meta])* $new_field:ident: $NewField:ty,)* }
        added kinds { $($(#[$new_about:meta])* $new_key:ident: $NewKind:ident,)* }
    ) => {
        /// One entry of `[[faults]]`: the common keys and exactly one kind of fault.
        ///
        /// Keys without a field, such as the kinds that only real programs have, are stored in
        /// `chance`. Serialize the fault to read them, and use [`Fault::kind`] to get its kind.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct Fault {
            $($(#[doc = $doc])* pub $field: $Field,)+
            $($(#[$about])* pub $key: Option<$Kind>,)+
        }

        /// One entry of `[[faults]]`: the common keys and exactly one kind of fault.
        #[derive(Default, Serialize, Deserialize, JsonSchema)]
        #[serde(rename = "Fault", expecting = "struct Fault", deny_unknown_fields, default)]
        struct FaultFile {
            $($(#[doc = $doc])* $(#[serde $serde])? $(#[schemars $schemars])? $field: $Field,)+
            $(
                $(#[$new_doc])*
                #[serde(skip_serializing_if = "Option::is_none")]
                $new_field: Option<$NewField>,
            )*
            $(
                $(#[$about])*
                #[serde(skip_serializing_if = "Option::is_none")]
                #[schemars(extend("x-squall-kind" = true))]
                $key: Option<$Kind>,
            )+
            $(
                $(#[$new_about])*
                #[serde(skip_serializing_if = "Option::is_none")]
                #[schemars(extend("x-squall-kind" = true))]
                $new_key: Option<$NewKind>,
            )*
        }

        /// The keys of a fault that have no field in [`Fault`].
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[non_exhaustive]
        #[doc(hidden)]
        pub struct AddedKeys {
            $(
                $(#[$new_doc])*
                #[serde(skip_serializing_if = "Option::is_none")]
                pub $new_field: Option<$NewField>,
            )*
            $(
                $(#[$new_about])*
                #[serde(skip_serializing_if = "Option::is_none")]
                pub $new_key: Option<$NewKind>,
            )*
        }

        impl From<Fault> for FaultFile {
            fn from(mut fault: Fault) -> FaultFile {
                let (chance, keys): (_, AddedKeys) = codec::raise(fault.chance.take());
                fault.chance = chance;
                FaultFile {
                    $($field: fault.$field,)+
                    $($key: fault.$key,)+
                    $($new_field: keys.$new_field,)*
                    $($new_key: keys.$new_key,)*
                }
            }
        }

        impl FaultFile {
            fn into_released(self) -> Fault {
                let keys =
                    AddedKeys { $($new_field: self.$new_field,)* $($new_key: self.$new_key,)* };
                let mut fault = Fault { $($field: self.$field,)+ $($key: self.$key,)+ };
                fault.chance = keys.lower(fault.chance.take());
                fault
            }
        }

        through_file_type!(Fault, FaultFile);

        impl AddedKeys {
            fn kind_names(&self) -> Vec<&'static str> {
                let names: Vec<Option<&str>> =
                    vec![$(self.$new_key.as_ref().map(|_| stringify!($new_key))),*];
                names.into_iter().flatten().collect()
            }

            fn into_kind(self) -> Option<KindSpec> {
                $(
                    if let Some(kind) = self.$new_key {
                        return Some(KindSpec::$NewKind(kind));
                    }
                )*
                None
            }
        }

        /// A decoded [`Fault`], in which every key has a field.
        #[derive(Clone, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        #[doc(hidden)]
        pub struct FaultSpec {
            $($(#[doc = $doc])* pub $field: $Field,)+
            $($(#[$new_doc])* pub $new_field: Option<$NewField>,)*
            /// The kind, with its own keys.
            pub kind: KindSpec,
        }

        /// The kind of a [`FaultSpec`].
        #[derive(Clone, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        #[doc(hidden)]
        pub enum KindSpec {
            $($(#[$about])* $Kind($Kind),)+
            $($(#[$new_about])* $NewKind($NewKind),)*
        }

        impl FaultSpec {
            fn from_parts(fault: &Fault, keys: AddedKeys) -> FaultSpec {
                FaultSpec {
                    $($field: Clone::clone(&fault.$field),)+
                    $($new_field: keys.$new_field,)*
                    kind: fault.kind().spec(),
                }
            }
        }

        #[doc(hidden)]
        impl From<FaultSpec> for Fault {
            fn from(spec: FaultSpec) -> Fault {
                let file = FaultFile {
                    $($field: spec.$field,)+
                    $($new_field: spec.$new_field,)*
                    ..spec.kind.into_file()
                };
                file.into_released()
            }
        }

        impl KindSpec {
            fn into_file(self) -> FaultFile {
                let mut file = FaultFile::default();
                match self {
                    $(KindSpec::$Kind(kind) => file.$key = Some(kind),)+
                    $(KindSpec::$NewKind(kind) => file.$new_key = Some(kind),)*
                }
                file
            }

            /// Returns a fault of this kind that has no other key.
            fn into_fault(self) -> Fault {
                self.into_file().into_released()
            }

            /// Returns the scenario key of the kind.
            pub(crate) fn name(&self) -> &'static str {
                match self {
                    $(KindSpec::$Kind(_) => stringify!($key),)+
                    $(KindSpec::$NewKind(_) => stringify!($new_key),)*
                }
            }

            pub(crate) fn behaviour(&self) -> &dyn FaultBehaviour {
                match self {
                    $(KindSpec::$Kind(kind) => kind,)+
                    $(KindSpec::$NewKind(kind) => kind,)*
                }
            }

            fn behaviour_mut(&mut self) -> &mut dyn FaultBehaviour {
                match self {
                    $(KindSpec::$Kind(kind) => kind,)+
                    $(KindSpec::$NewKind(kind) => kind,)*
                }
            }
        }

        /// A reference to the kind-specific table of a fault. A kind that has no variant here
        /// appears as `Chance`, but [`name`](FaultKind::name) returns its real name.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum FaultKind<'a> {
            $($(#[$about])* $Kind(&'a $Kind),)+
        }

        impl<'a> FaultKind<'a> {
            /// Returns the scenario key of this kind of fault.
            #[must_use]
            pub fn name(&self) -> &'static str {
                if let FaultKind::Chance(chance) = self {
                    return chance.kind_name();
                }
                match self {
                    $(FaultKind::$Kind(_) => stringify!($key),)+
                }
            }

            /// Decodes the kind.
            pub(crate) fn spec(self) -> KindSpec {
                if let FaultKind::Chance(chance) = self {
                    return chance.decode_kind();
                }
                match self {
                    $(FaultKind::$Kind(kind) => KindSpec::$Kind(Clone::clone(kind)),)+
                }
            }

            /// Returns the table without decoding it, so only its targets are reliable. An added
            /// kind appears as `chance`, which is safe because both select targets with `nodes`.
            fn target_table(self) -> &'a dyn FaultBehaviour {
                match self {
                    $(FaultKind::$Kind(kind) => kind,)+
                }
            }
        }

        impl Fault {
            /// The scenario keys of the fault kinds that have a field, in field order.
            pub const KINDS: &'static [&'static str] = &[$(stringify!($key)),+];

            /// The scenario keys of all fault kinds.
            pub const ALL_KINDS: &'static [&'static str] =
                &[$(stringify!($key),)+ $(stringify!($new_key),)*];

            /// Returns every kind that is set, in field order. A valid fault has exactly one.
            #[must_use]
            pub fn kinds(&self) -> Vec<FaultKind<'_>> {
                let kinds = [$(self.$key.as_ref().map(FaultKind::$Kind)),+].into_iter().flatten();
                kinds.filter(|it| !matches!(it, FaultKind::Chance(it) if it.has_no_kind()))
                    .collect()
            }
        }
    };
}
pub(super) use fault_kinds;

/// Generates [`Chaos`](super::Chaos) and [`ChaosSpec`](super::ChaosSpec). Doc comments
/// are also the text of `squall describe`.
macro_rules! chaos_kinds {
    (
        kinds { $($(#[$about:meta])* $key:ident: $Table:ident,)+ }
        added common { $($(#[$new_doc:meta])* $new_field:ident: $NewField:ty,)* }
        added kinds { $($(#[$new_about:meta])* $new_key:ident: $NewTable:ident,)* }
    ) => {
        /// `[chaos]`: random faults, which are generated from the seed before the run.
        ///
        /// Keys without a field are stored in `chance`. Serialize the table to read them.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct Chaos {
            /// Whether each seed enables a random subset of the fault kinds.
            pub swarm: bool,
            $($(#[$about])* pub $key: Option<$Table>,)+
        }

        /// The keys of `[chaos]` that have no field in [`Chaos`].
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[non_exhaustive]
        #[doc(hidden)]
        pub struct AddedChaosKeys {
            $($(#[$new_doc])* pub $new_field: Option<$NewField>,)*
            $($(#[$new_about])* pub $new_key: Option<$NewTable>,)*
        }

        impl From<Chaos> for ChaosSpec {
            fn from(mut chaos: Chaos) -> ChaosSpec {
                let (chance, keys) = codec::raise(chaos.chance.take());
                let AddedChaosKeys { $($new_field,)* $($new_key,)* } = keys;
                chaos.chance = chance;
                let swarm = chaos.swarm;
                ChaosSpec { swarm, $($key: chaos.$key,)+ $($new_field,)* $($new_key,)* }
            }
        }

        impl ChaosSpec {
            fn into_released(self) -> Chaos {
                let keys = AddedChaosKeys {
                    $($new_field: self.$new_field,)*
                    $($new_key: self.$new_key,)*
                };
                let mut chaos = Chaos { swarm: self.swarm, $($key: self.$key,)+ };
                chaos.chance = codec::lower(chaos.chance.take(), "", &keys);
                chaos
            }
        }

        through_file_type!(Chaos, ChaosSpec);

        chaos_kinds! {
            file { $($(#[$new_doc])* $new_field: $NewField,)* }
            $($(#[$about])* $key: $Table,)+
            $($(#[$new_about])* $new_key: $NewTable,)*
        }
    };
    (
        file { $($(#[$doc:meta])* $field:ident: $Field:ty,)* }
        $($(#[$about:meta])* $key:ident: $Table:ident,)+
    ) => {
        /// `[chaos]`: random faults, which are generated from the seed before the run.
        #[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
        #[serde(rename = "Chaos", expecting = "struct Chaos", deny_unknown_fields, default)]
        #[non_exhaustive]
        #[doc(hidden)]
        pub struct ChaosSpec {
            /// Whether each seed enables a random subset of the fault kinds, each at 1/4 to 4 times
            /// its rate and with 10% to 100% of its duration and severity.
            swarm: bool,
            $(
                $(#[$doc])*
                #[serde(skip_serializing_if = "Option::is_none")]
                pub $field: Option<$Field>,
            )*
            $(
                $(#[$about])*
                #[serde(skip_serializing_if = "Option::is_none")]
                pub $key: Option<$Table>,
            )+
        }

        impl Chaos {
            /// Returns the key of each enabled fault kind, with the mean time between its faults.
            #[must_use]
            pub fn rates(&self) -> Vec<(&'static str, Span)> {
                let file = self.spec();
                let rates = [$(file.$key.map(|table| (stringify!($key), table.mean_interval()))),+];
                rates.into_iter().flatten().collect()
            }

            /// Validates the table of each enabled fault kind. `table` returns the validation
            /// context for a key.
            pub(crate) fn check<'t>(
                &self,
                table: impl Fn(&'static str) -> TableValidator<'t>,
            ) -> Result<(), ScenarioError> {
                let file = self.spec();
                $(
                    if let Some(kind) = &file.$key {
                        FaultGenerator::validate(kind, &table(stringify!($key)))?;
                    }
                )+
                Ok(())
            }

            /// Returns the fault kinds that swarm testing enables for `seed`, each scaled to a
            /// random intensity.
            pub(crate) fn swarm(&self, seed: u64) -> Chaos {
                let mut file = self.spec();
                file.swarm = false;
                $(file.$key = sample_swarm_table(&file.$key, stringify!($key), seed);)+
                file.into_released()
            }

            /// Scales the rate and the duration of the fault kind `key` by percentages. A rate of 0
            /// disables the kind. A duration of `u32::MAX` selects the top quarter of its range.
            #[doc(hidden)]
            pub fn scale(&mut self, key: &str, rate_percent: u64, duration_percent: u32) {
                let mut file = ChaosSpec::from(std::mem::take(self));
                $(
                    if key == stringify!($key) {
                        let intensity = Intensity::new(rate_percent, duration_percent);
                        file.$key = file.$key.take().zip(intensity).map(|(table, intensity)| {
                            table.with_intensity(intensity)
                        });
                    }
                )+
                *self = file.into_released();
            }

            /// Generates the faults of all enabled kinds for one run.
            pub(crate) fn draw(&self, stage: &ChaosContext<'_>) -> Vec<Fault> {
                let file = self.spec();
                let mut faults = Vec::new();
                $(
                    if let Some(kind) = &file.$key {
                        faults.extend(kind.generate(stage));
                    }
                )+
                faults
            }
        }
    };
}
pub(super) use chaos_kinds;
