//! The on-disk record format: payload length, record number, header checksum, record checksum and
//! payload.
//!
//! Invariant: only a completely written record decodes successfully, and a corrupt record is not
//! mistaken for a torn one, except with probability 2^-32.

use super::{Bytes, SECTOR};
use crate::misuse::blame_protocol;
use crc32fast::Hasher;
use postcard::ser_flavors::Flavor;
use serde::Serialize;

/// The header size in bytes: the length, the record number and two checksums, each 32 bits.
pub(super) const HEADER: usize = 16;
/// The initial buffer capacity in bytes, which is enough for most records.
const ROOM: usize = 80;

struct Header {
    length: u32,
    number: u32,
    whole: u32,
    /// The CRC state after hashing the length and the record number, ready to hash the payload.
    checksum: Hasher,
}

/// A postcard output that appends to a record buffer.
struct Payload<'a>(&'a mut Vec<u8>);

impl Payload<'_> {
    /// Appends `bytes`. Most varints are only a few bytes long, and copying those inline is faster
    /// than calling `memcpy`.
    fn extend(&mut self, bytes: &[u8]) {
        match *bytes {
            [first, second] => self.0.extend([first, second]),
            [first, second, third] => self.0.extend([first, second, third]),
            _ => self.0.extend_from_slice(bytes),
        }
    }
}

impl Flavor for Payload<'_> {
    type Output = ();

    #[inline]
    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.0.push(byte);
        Ok(())
    }

    #[inline(always)]
    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        match *bytes {
            [byte] => self.0.push(byte),
            _ => self.extend(bytes),
        }
        Ok(())
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}

/// Serialises `value` into a record whose header is still zeroed.
///
/// # Panics
/// Panics if the value cannot be serialised, which is a bug in its type.
pub(super) fn unsealed(value: &impl Serialize) -> Bytes {
    let mut bytes = blank();
    let written = postcard::serialize_with_flavor(value, Payload(&mut bytes));
    blame_protocol(|| written.expect("values stored on disk must be serialisable"));
    bytes
}

fn blank() -> Bytes {
    let mut bytes = Bytes::default();
    bytes.reserve(ROOM);
    bytes.extend([0; HEADER]);
    bytes
}

/// Writes the length, record number and checksums into the header of a record.
pub(super) fn seal(bytes: &mut [u8], number: u64) {
    let length = u32::try_from(bytes.len() - HEADER).expect("a record is under 4 GiB");
    let number = u32::try_from(number).expect("there are under 4 billion records");
    let mut checksum = checksum(length, number);
    let head = checksum.clone().finalize();
    checksum.update(&bytes[HEADER..]);
    let header = [length, number, head, checksum.finalize()];
    let (places, _) = bytes.as_chunks_mut();
    places.iter_mut().zip(header).for_each(|(place, word)| *place = word.to_le_bytes());
}

/// Returns the record number and payload of the first record in `bytes`, or `None` if that record
/// is incomplete or corrupt.
pub(super) fn take(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (header, rest) = bytes.split_at_checked(HEADER)?;
    let Header { length, number, whole, mut checksum } = Header::read(header)?;
    let payload = rest.get(..length as usize)?;
    checksum.update(payload);
    (checksum.finalize() == whole).then_some((u64::from(number), payload))
}

/// Returns true if `bytes` is empty or a prefix of record `number`, as a crash can leave it. Any
/// other undecodable bytes indicate corruption.
pub(super) fn is_torn(bytes: &[u8], number: usize) -> bool {
    let Some((header, rest)) = bytes.split_at_checked(HEADER) else { return true };
    Header::read(header).is_some_and(|header| {
        header.number as usize == number && rest.len() < header.length as usize
    })
}

/// Returns true if a single-record file has damage that a torn write cannot explain. Sectors are
/// written atomically, so a crash cannot damage the header or a record that fits in one sector.
pub(super) fn is_spoilt(bytes: &[u8]) -> bool {
    let header = bytes.split_at_checked(HEADER).and_then(|(header, _)| Header::read(header));
    let short = |header: &Header| HEADER + header.length as usize <= SECTOR as usize;
    header.is_none_or(|header| short(&header) && take(bytes).is_none())
}

impl Header {
    /// Parses a header. Returns `None` if the header checksum does not match.
    fn read(bytes: &[u8]) -> Option<Header> {
        let word =
            |at: usize| u32::from_le_bytes(bytes[at..at + 4].try_into().expect("the slice has four bytes"));
        let (length, number) = (word(0), word(4));
        let checksum = checksum(length, number);
        let whole = word(12);
        let read = checksum.clone().finalize() == word(8);
        read.then_some(Header { length, number, whole, checksum })
    }
}

/// Returns the CRC state after hashing the header fields. The record checksum continues from this
/// state.
#[inline]
fn checksum(length: u32, number: u32) -> Hasher {
    let mut hasher = Hasher::new();
    hasher.update(&(u64::from(length) | u64::from(number) << 32).to_le_bytes());
    hasher
}
