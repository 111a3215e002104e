//! Identifiers for participants and events, and timestamp types.
//!
//! True simulated time, a node's monotonic time and its wall-clock time are distinct types. Only a
//! clock converts between them.

use crate::base::readable::{Value, intercept};
use crate::base::units::Span;
use serde::{Deserialize, Serialize};
use std::fmt::{self, Write};
use std::ops::{Add, Sub};

/// The id of a node (`n1`, `n2`, …, numbered across all node kinds) or a client (`c1`, `c2`, …).
///
/// `{}` and `{:?}` give that text in protocol code. Events, views and violation messages show the
/// node's name instead, such as `broker2`; see [`Context::name`](crate::node::Context::name).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeId(u32);

const CLIENT_BIT: u32 = 1 << 31;

impl NodeId {
    /// Returns the id of the node with this zero-based index (`n1` has index 0).
    #[inline]
    #[must_use]
    pub const fn node(index: u32) -> NodeId {
        NodeId(index)
    }

    /// Like [`NodeId::node`], for an index of the type that [`NodeId::index`] returns.
    ///
    /// # Panics
    /// Panics if `index` does not fit in 31 bits.
    #[must_use]
    #[track_caller]
    pub const fn from_index(index: usize) -> NodeId {
        assert!(index < CLIENT_BIT as usize, "the index of a node is too large");
        NodeId(index as u32)
    }

    /// Returns the id of the client with this zero-based index (`c1` has index 0).
    #[inline]
    #[must_use]
    pub const fn client(index: u32) -> NodeId {
        NodeId(index | CLIENT_BIT)
    }

    /// Returns true if the id belongs to a client.
    #[inline]
    #[must_use]
    pub const fn is_client(self) -> bool {
        self.0 & CLIENT_BIT != 0
    }

    /// Returns the zero-based index. Nodes and clients are numbered separately.
    #[inline]
    #[must_use]
    pub const fn index(self) -> usize {
        (self.0 & !CLIENT_BIT) as usize
    }

    /// Returns the raw representation: the index, with the top bit set for clients.
    #[inline]
    #[must_use]
    pub const fn raw(self) -> u32 {
        self.0
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(result) = intercept(Value::Node(*self), f) {
            return result;
        }
        let prefix = if self.is_client() { 'c' } else { 'n' };
        let number = self.index() + 1;
        match f.width() {
            // Fast path: ids are formatted very often, usually unpadded and with one digit.
            None => {
                f.write_char(prefix)?;
                match number {
                    0..10 => f.write_char(char::from(b'0' + number as u8)),
                    _ => fmt::Display::fmt(&number, f),
                }
            }
            Some(_) => f.pad(&format!("{prefix}{number}")),
        }
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The sequence number of an event in its run, starting at 1 and printed as `#412`. Zero denotes
/// the start of the run.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct EventId(pub u64);

impl EventId {
    /// The start of the run, used as the cause of events that have no other cause.
    pub const BEGINNING: EventId = EventId(0);
}

impl fmt::Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("#{}", self.0))
    }
}

macro_rules! instant {
    ($(#[$doc:meta])* $name:ident, debug: $debug:path $(, display: $display:path)?) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(Serialize, Deserialize)]
        pub struct $name(u64);

        impl $name {
            /// The zero point of this clock.
            pub const ZERO: $name = $name(0);
            /// The latest representable instant.
            pub const MAX: $name = $name(u64::MAX);

            /// Returns the instant `nanos` nanoseconds after zero.
            #[inline]
            #[must_use]
            pub const fn from_nanos(nanos: u64) -> $name {
                $name(nanos)
            }

            /// Returns the number of nanoseconds since zero.
            #[inline]
            #[must_use]
            pub const fn as_nanos(self) -> u64 {
                self.0
            }

            /// Returns the time elapsed since `earlier`, saturating at zero.
            #[inline]
            #[must_use]
            pub const fn since(self, earlier: $name) -> Span {
                Span::nanos(self.0.saturating_sub(earlier.0))
            }
        }

        impl Add<Span> for $name {
            type Output = $name;
            #[inline]
            fn add(self, span: Span) -> $name {
                $name(self.0.saturating_add(span.as_nanos()))
            }
        }

        impl Sub<$name> for $name {
            type Output = Span;
            #[inline]
            fn sub(self, earlier: $name) -> Span {
                self.since(earlier)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                intercept($debug(*self), f)
                    .unwrap_or_else(|| f.debug_tuple(stringify!($name)).field(&self.0).finish())
            }
        }

        impl fmt::Display for $name {
            /// Formats the time in milliseconds with three decimals, such as `820.050`.
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                $(if let Some(result) = intercept($display(*self), f) {
                    return result;
                })?
                let micros = self.0 / 1_000;
                f.pad(&format!("{}.{:03}", micros / 1_000, micros % 1_000))
            }
        }
    };
}

instant! {
    /// True simulated time, in nanoseconds since the start of the run. Nodes cannot observe it.
    Time, debug: Value::TimeDebug
}

instant! {
    /// A reading of a node's monotonic clock, which drifts, never goes backwards and survives
    /// crashes.
    LocalTime, debug: Value::LocalTimeDebug
}

instant! {
    /// A reading of a node's wall clock, which has an offset, drifts and may jump.
    WallTime, debug: Value::WallTimeDebug, display: Value::WallTime
}
