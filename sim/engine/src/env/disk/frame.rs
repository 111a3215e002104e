//! The on-disk record format: payload length, record number, header checksum, record checksum and
//! payload.
//!
//! Invariant: only a completely written record decodes successfully, and a corrupt record can be
//! distinguished from a torn one. The probability of a checksum collision that breaks this is
//! 2^-32.

use super::{Bytes, SECTOR};
use crate::base::misuse::blame_protocol;
use crc32fast::Hasher;
use postcard::ser_flavors::Flavor;
use serde::Serialize;

/// The header size in bytes: the length, the record number and two checksums, each 32 bits.
pub(super) const HEADER_LEN: usize = 16;
/// The initial buffer capacity in bytes, which is enough for most records.
const INITIAL_CAPACITY: usize = 80;

struct Header {
    length: u32,
    number: u32,
    record_checksum: u32,
    /// The CRC state after hashing the length and the record number, ready to hash the payload.
    checksum: Hasher,
}

/// A postcard output that appends to a record buffer.
struct PayloadWriter<'a>(&'a mut Vec<u8>);

impl PayloadWriter<'_> {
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

impl Flavor for PayloadWriter<'_> {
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
pub(super) fn encode_with_empty_header(value: &impl Serialize) -> Bytes {
    let mut bytes = new_record_buffer();
    let written = postcard::serialize_with_flavor(value, PayloadWriter(&mut bytes));
    blame_protocol(|| written.expect("what is kept on disk serialises"));
    bytes
}

fn new_record_buffer() -> Bytes {
    let mut bytes = Bytes::default();
    bytes.reserve(INITIAL_CAPACITY);
    bytes.extend([0; HEADER_LEN]);
    bytes
}

/// Writes the length, record number and checksums into the header of a record.
pub(super) fn seal(bytes: &mut [u8], number: u64) {
    let length = u32::try_from(bytes.len() - HEADER_LEN).expect("a record is under 4 GiB");
    let number = u32::try_from(number).expect("there are under 4 billion records");
    let mut checksum = header_hasher(length, number);
    let head = checksum.clone().finalize();
    checksum.update(&bytes[HEADER_LEN..]);
    let header = [length, number, head, checksum.finalize()];
    let (fields, _) = bytes.as_chunks_mut();
    fields.iter_mut().zip(header).for_each(|(field, value)| *field = value.to_le_bytes());
}

/// Returns the record number and payload of the first record in `bytes`, or `None` if that record
/// is incomplete or corrupt.
#[inline]
pub(super) fn decode_record(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (header, rest) = bytes.split_at_checked(HEADER_LEN)?;
    let Header { length, number, record_checksum, mut checksum } = Header::parse(header)?;
    let payload = rest.get(..length as usize)?;
    checksum.update(payload);
    (checksum.finalize() == record_checksum).then_some((u64::from(number), payload))
}

/// Returns true if `bytes` could be the result of a crash while record `number` was being written:
/// it is empty or a prefix of that record. Any other undecodable bytes indicate corruption.
pub(super) fn is_torn(bytes: &[u8], number: usize) -> bool {
    let Some((header, rest)) = bytes.split_at_checked(HEADER_LEN) else { return true };
    Header::parse(header).is_some_and(|header| {
        header.number as usize == number && rest.len() < header.length as usize
    })
}

/// Returns true if a single-record file has damage that a torn write cannot explain. Sectors are
/// written atomically, so a crash cannot damage the header or a record that fits in one sector.
pub(super) fn is_corrupt(bytes: &[u8]) -> bool {
    let header = bytes.split_at_checked(HEADER_LEN).and_then(|(header, _)| Header::parse(header));
    let fits_in_sector = |header: &Header| HEADER_LEN + header.length as usize <= SECTOR as usize;
    header.is_none_or(|header| fits_in_sector(&header) && decode_record(bytes).is_none())
}

impl Header {
    /// Parses a header. Returns `None` if the header checksum does not match.
    #[inline]
    fn parse(bytes: &[u8]) -> Option<Header> {
        let read_u32 = |at: usize| {
            u32::from_le_bytes(bytes[at..at + 4].try_into().expect("the slice has four bytes"))
        };
        let (length, number) = (read_u32(0), read_u32(4));
        let checksum = header_hasher(length, number);
        let record_checksum = read_u32(12);
        let is_valid = checksum.clone().finalize() == read_u32(8);
        is_valid.then_some(Header { length, number, record_checksum, checksum })
    }
}

/// Returns the CRC state after hashing the header fields. The record checksum continues from this
/// state.
#[inline]
fn header_hasher(length: u32, number: u32) -> Hasher {
    let mut hasher = Hasher::new();
    hasher.update(&(u64::from(length) | u64::from(number) << 32).to_le_bytes());
    hasher
}
