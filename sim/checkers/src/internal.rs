//! Items that only `squall-check` uses. They can change in any release.

pub use crate::checkers::final_read::check_final_read;
pub use crate::format::clients::ClientNames;
pub use crate::format::entries::decode_to_utf8;
pub use crate::format::pair::{PairingMode, SourceLocation, Transcript};
pub use crate::hashing::{FixedMap, Interner};
