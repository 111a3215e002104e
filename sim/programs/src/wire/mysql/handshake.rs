//! The connection phase of MySQL's protocol: capabilities and logins.

use super::packets::{read_bytes, read_integer};
use crate::wire::Payload;
use crate::wire::sql::read_string;

/// A set of capability flags. MariaDB's extended capabilities are the upper 32 bits.
#[derive(Clone, Copy)]
pub(super) struct Capabilities(u64);

impl Capabilities {
    /// MariaDB's servers and clients clear this flag to announce extended capabilities.
    const MYSQL: u64 = 1;
    pub(super) const CONNECT_WITH_DB: u64 = 1 << 3;
    /// Either zlib or Zstandard.
    pub(super) const COMPRESSION: u64 = 1 << 5 | 1 << 26;
    pub(super) const PROTOCOL_41: u64 = 1 << 9;
    pub(super) const SSL: u64 = 1 << 11;
    pub(super) const SECURE_CONNECTION: u64 = 1 << 15;
    pub(super) const DEPRECATE_EOF: u64 = 1 << 24;
    pub(super) const OPTIONAL_RESULTSET_METADATA: u64 = 1 << 25;
    pub(super) const QUERY_ATTRIBUTES: u64 = 1 << 27;
    pub(super) const CACHE_METADATA: u64 = 1 << 36;

    fn new(flags: u64, extended: u64) -> Capabilities {
        Capabilities(if flags & Capabilities::MYSQL == 0 { flags | extended << 32 } else { flags })
    }

    /// Reads the capabilities of a server from the payload of its first packet.
    pub(super) fn from_greeting(payload: &[u8]) -> Option<Capabilities> {
        let [10, b'0'..=b'9', ..] = payload else { return None };
        let mut rest = payload;
        let _version = read_string(&mut rest);
        let _connection_id_and_salt = rest.split_off(..13)?;
        let low = read_integer(&mut rest, 2)?;
        let _collation_and_status = rest.split_off(..3)?;
        let high = read_integer(&mut rest, 2)?;
        let _salt_length_and_filler = rest.split_off(..7)?;
        Some(Capabilities::new(low | high << 16, read_integer(&mut rest, 4)?))
    }

    /// Removes the fixed part from a client's first packet, and returns what both sides support.
    pub(super) fn negotiate(self, payload: &mut &[u8]) -> Option<Capabilities> {
        let flags = read_integer(payload, 4)?;
        let _packet_size_collation_and_filler = payload.split_off(..24)?;
        let Capabilities(client) = Capabilities::new(flags, read_integer(payload, 4)?);
        let Capabilities(server) = self;
        Some(Capabilities(client & server))
    }

    /// Returns true if the set has any of `flags`.
    pub(super) fn has(self, flags: u64) -> bool {
        let Capabilities(own) = self;
        own & flags != 0
    }

    /// Returns the user and the database of a login, and skips the credentials between them.
    pub(super) fn read_login(self, mut rest: &[u8], has_database: bool) -> Vec<Option<Payload>> {
        let user = read_string(&mut rest);
        if self.has(Capabilities::SECURE_CONNECTION) {
            // Up to 250, a length of one byte equals a length-encoded integer.
            let _credentials = read_bytes(&mut rest);
        } else {
            let _credentials = read_string(&mut rest);
        }
        let database = if has_database { read_string(&mut rest) } else { String::new() };
        vec![Some(Payload::new(user.as_bytes())), Some(Payload::new(database.as_bytes()))]
    }
}
