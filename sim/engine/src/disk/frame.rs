//! A record on disk: its length and number, a checksum of them, one of the whole, and the bytes.
//!
//! The invariant: bytes that were not written as one whole record do not read as one, and what is
//! spoilt does not look torn, but for a chance of 2^-32.

use super::{Bytes, SECTOR};
use crate::misuse::blame_protocol;
use crc32fast::Hasher;
use postcard::ser_flavors::Flavor;
use serde::Serialize;

/// Bytes before the payload: length, number and two checksums, 32 bits each.
pub(super) const HEADER: usize = 16;
/// Room that most records fit into.
const ROOM: usize = 80;

/// What is before the payload.
struct Header {
    length: u32,
    number: u32,
    whole: u32,
    /// Has seen length and number, and goes on with the payload.
    checksum: Hasher,
}

/// Where a value is serialised to.
struct Payload<'a>(&'a mut Vec<u8>);

impl Payload<'_> {
    /// Most numbers take a few bytes, which are copied faster than `memcpy` is called.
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

/// The record of a value, with room for its header.
///
/// # Panics
/// If the value cannot be serialised: a bug in its type.
pub(super) fn unsealed(value: &impl Serialize) -> Bytes {
    let mut bytes = blank();
    let written = postcard::serialize_with_flavor(value, Payload(&mut bytes));
    blame_protocol(|| written.expect("what is kept on disk serialises"));
    bytes
}

fn blank() -> Bytes {
    let mut bytes = Bytes::default();
    bytes.reserve(ROOM);
    bytes.extend([0; HEADER]);
    bytes
}

/// Fills in the header of a record.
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

/// The number and payload of the record at the start of `bytes`, if it is whole.
pub(super) fn take(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (header, rest) = bytes.split_at_checked(HEADER)?;
    let Header { length, number, whole, mut checksum } = Header::read(header)?;
    let payload = rest.get(..length as usize)?;
    checksum.update(payload);
    (checksum.finalize() == whole).then_some((u64::from(number), payload))
}

/// Whether a crash may have left these bytes in the place of record `number`, which is not whole:
/// there is nothing, or the first part of it. Else they were spoilt.
pub(super) fn is_torn(bytes: &[u8], number: usize) -> bool {
    let Some((header, rest)) = bytes.split_at_checked(HEADER) else { return true };
    Header::read(header).is_some_and(|header| {
        header.number as usize == number && rest.len() < header.length as usize
    })
}

/// Whether these bytes, the contents of a file that holds one record, were spoilt where no crash
/// tears: a sector is written whole.
pub(super) fn is_spoilt(bytes: &[u8]) -> bool {
    let header = bytes.split_at_checked(HEADER).and_then(|(header, _)| Header::read(header));
    let short = |header: &Header| HEADER + header.length as usize <= SECTOR as usize;
    header.is_none_or(|header| short(&header) && take(bytes).is_none())
}

impl Header {
    /// Reads a header, unless it is spoilt.
    fn read(bytes: &[u8]) -> Option<Header> {
        let word =
            |at: usize| u32::from_le_bytes(bytes[at..at + 4].try_into().expect("it is long"));
        let (length, number) = (word(0), word(4));
        let checksum = checksum(length, number);
        let whole = word(12);
        let read = checksum.clone().finalize() == word(8);
        read.then_some(Header { length, number, whole, checksum })
    }
}

/// The checksum of a header, which that of the whole record goes on from.
#[inline]
fn checksum(length: u32, number: u32) -> Hasher {
    let mut hasher = Hasher::new();
    hasher.update(&(u64::from(length) | u64::from(number) << 32).to_le_bytes());
    hasher
}
