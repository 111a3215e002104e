//! Pins the public API of all releases: these modules stop compiling if a change would break a
//! program written against a release. `tests/released/README.md` says how to add a release.

#![allow(unused, reason = "compiling each pin is the test")]
#![allow(clippy::all, reason = "the pins repeat released signatures")]

/// Pins the public names of a module.
macro_rules! paths {
    ($($module:ident)::+ => $($name:ident)+) => {
        use $($module)::+::{$($name as _),+};
    };
}

/// Pins the fields of a struct with a pattern that has no `..`. Like a struct literal, that pattern
/// stops compiling if the struct gains a field or becomes `#[non_exhaustive]`.
macro_rules! fields {
    ($($path:ident)::+ $(<$($param:tt),+>)? $(where [$($bounds:tt)+])? => $fields:tt) => {
        const _: () = {
            use $($path)::+ as Pinned;
            fn pin$(<$($param),+>)?(value: &Pinned$(<$($param),+>)?) $(where $($bounds)+)? {
                let Pinned $fields = value;
            }
        };
    };
}

/// Pins the variants of an enum and their fields. `; _` marks a `#[non_exhaustive]` enum.
macro_rules! variants {
    (
        $($path:ident)::+ $(<$($param:tt),+>)? $(where [$($bounds:tt)+])? =>
        $($variant:ident $({ $($named:tt)* })? $(($($tuple:tt)*))?),* $(; $rest:tt)?
    ) => {
        const _: () = {
            use $($path)::+ as Pinned;
            fn pin$(<$($param),+>)?(value: Pinned$(<$($param),+>)?) $(where $($bounds)+)? {
                match value {
                    $(Pinned::$variant $({ $($named)* })? $(($($tuple)*))? => {})*
                    $($rest => {})?
                }
            }
        };
    };
}

/// Pins the names of a type's inherent methods and constants.
macro_rules! methods {
    (impl $(<$($param:tt),+>)? for $owner:ty $(where [$($bounds:tt)+])? => $($name:ident)+) => {
        const _: () = {
            fn pin$(<$($param),+>)?() $(where $($bounds)+)? {
                $(_ = <$owner>::$name;)+
            }
        };
    };
}

/// Implements each public trait with only its required items. Associated types come from `Inner`.
struct Implementor<Inner>(Inner);

#[cfg(feature = "cli")]
paths! { squall => Catalogue Console Exit main run_command }
#[cfg(feature = "cli")]
paths! { squall::deploy => Client Deployable Error main }

mod check;
mod engine;
mod explore;
mod front_ends;
mod methods;
mod programs;
mod protocols;
