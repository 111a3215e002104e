//! Items that only squall's own crates use. They can change in any release.

pub use crate::checkers::final_read::check_final_read;
pub use crate::checkers::weaker::unconfirmed::{UnconfirmedWrites, find_unconfirmed_writes};
pub use crate::format::clients::ClientNames;
pub use crate::format::entries::decode_to_utf8;
pub use crate::format::pair::{CompletedCall, PairingMode, SourceLocation, Transcript};
pub use crate::hashing::{FixedMap, Interner};
