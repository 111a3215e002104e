//! The bytes of a journal, and the difference between a torn write and corruption.
//!
//! A journal is `MAGIC` and a sequence of records. A record has its own offset (4 bytes), the
//! CRC-32 of its payload (4), the payload's length (8) and the payload. Numbers are little-endian.
//! The format is released: `tests/released` has a journal that must keep opening.

use serde::{Deserialize, Serialize};
use std::ops::Range;

pub(super) const MAGIC: &[u8] = b"squall journal 1\n";
const OFFSET_FIELD: Range<usize> = 0..4;
const CHECKSUM_FIELD: Range<usize> = 4..8;
const LENGTH_FIELD: Range<usize> = 8..16;
const HEADER_BYTES: usize = 16;
/// The smallest unit that a disk writes atomically.
const SECTOR_BYTES: usize = 512;

/// The state of the runtime, which begins each record.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Metadata {
    pub(crate) owner: String,
    pub(crate) boots: u32,
    pub(crate) disk_lost: bool,
    /// The monotonic clock, in nanoseconds.
    pub(crate) clock: u64,
}

#[derive(Default)]
pub(crate) struct Contents {
    /// The metadata of the last whole record.
    pub(crate) metadata: Metadata,
    pub(crate) changes: Vec<u8>,
    /// The offset of a last record that is incomplete, and may never have been synced.
    pub(super) torn_offset: Option<usize>,
}

#[derive(Debug, PartialEq, thiserror::Error)]
pub(crate) enum Corruption {
    #[error("the journal is corrupt at offset 0: the file does not begin as a journal does")]
    Magic,
    #[error("the journal is corrupt at offset {offset}: no crash explains that record's damage")]
    Record { offset: usize },
    #[error("the journal is corrupt at offset {offset}: it had been synced up to offset {synced}")]
    BelowWatermark { offset: usize, synced: usize },
}

/// A length up to which a journal has been synced. Only the watermark reveals a truncation between
/// two records. Its file is never synced, so it is a lower bound, and may be absent or invalid.
#[derive(Clone, Copy)]
pub(super) struct Watermark {
    pub(super) journal_id: u32,
    pub(super) length: usize,
}

impl Watermark {
    pub(super) fn encode(self) -> Vec<u8> {
        let mut payload = self.journal_id.to_le_bytes().to_vec();
        payload.extend((self.length as u64).to_le_bytes());
        record(0, &payload)
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Watermark> {
        let (journal_id, length) = payload_at(bytes, 0)?.split_first_chunk()?;
        let length = u64::from_le_bytes(length.try_into().ok()?) as usize;
        Some(Watermark { journal_id: u32::from_le_bytes(*journal_id), length })
    }
}

/// Tells a journal from those that it replaced: the first payload has the time of the rewrite.
pub(super) fn journal_id(first_payload: &[u8]) -> u32 {
    crc32fast::hash(first_payload)
}

/// A record contains its offset, so that a search for records rejects other positions cheaply.
pub(super) fn record(offset: usize, payload: &[u8]) -> Vec<u8> {
    let [offset, checksum] = [offset as u32, crc32fast::hash(payload)].map(u32::to_le_bytes);
    [&offset[..], &checksum, &(payload.len() as u64).to_le_bytes(), payload].concat()
}

fn payload_at(bytes: &[u8], offset: usize) -> Option<&[u8]> {
    let rest = bytes[offset..].strip_prefix(&(offset as u32).to_le_bytes())?;
    let (checksum, rest) = rest.split_first_chunk::<4>()?;
    let (length, rest) = rest.split_first_chunk()?;
    let payload = rest.get(..u64::from_le_bytes(*length) as usize)?;
    has_checksum(payload, checksum).then_some(payload)
}

fn has_checksum(payload: &[u8], checksum: &[u8]) -> bool {
    !payload.is_empty() && crc32fast::hash(payload).to_le_bytes() == checksum
}

pub(super) fn parse(bytes: &[u8], watermark: Option<Watermark>) -> Result<Contents, Corruption> {
    if !bytes.starts_with(MAGIC) {
        return Err(Corruption::Magic);
    }
    let mut offset = MAGIC.len();
    // The first record is synced before the file gets its name, so it is never torn.
    let first_payload = payload_at(bytes, offset).ok_or(Corruption::Record { offset })?;
    let mut contents = Contents::default();
    while let Some(payload) = payload_at(bytes, offset) {
        let (metadata, changes) =
            postcard::take_from_bytes(payload).map_err(|_| Corruption::Record { offset })?;
        contents.metadata = metadata;
        contents.changes.extend_from_slice(changes);
        offset += HEADER_BYTES + payload.len();
    }
    if let Some(watermark) = watermark
        && offset < watermark.length
        && watermark.journal_id == journal_id(first_payload)
    {
        return Err(Corruption::BelowWatermark { offset, synced: watermark.length });
    }
    if offset < bytes.len() {
        if !can_be_torn(bytes, offset) {
            return Err(Corruption::Record { offset });
        }
        contents.torn_offset = Some(offset);
    }
    Ok(contents)
}

/// Whether a crash during the append of one record can have left `bytes[offset..]`. Such a crash
/// leaves a prefix of the record, in which the sectors that were not written read as zeros.
fn can_be_torn(bytes: &[u8], offset: usize) -> bool {
    if (offset..bytes.len()).any(|later| payload_at(bytes, later).is_some()) {
        return false;
    }
    let tail = &bytes[offset..];
    let has_header = (0..HEADER_BYTES).all(|index| written_byte(bytes, offset, index).is_some());
    if has_header && has_checksum(&tail[HEADER_BYTES..], &tail[CHECKSUM_FIELD]) {
        // The whole record was written, so its offset or length has changed since.
        return false;
    }
    for (index, expected) in OFFSET_FIELD.zip((offset as u32).to_le_bytes()) {
        if written_byte(bytes, offset, index).is_some_and(|byte| byte != expected) {
            return false;
        }
    }
    let mut payload_bytes_max = 0_u64;
    for index in LENGTH_FIELD.rev() {
        let byte_max = written_byte(bytes, offset, index).unwrap_or(u8::MAX);
        payload_bytes_max = (payload_bytes_max << 8) | u64::from(byte_max);
    }
    let record_bytes_max = payload_bytes_max.saturating_add(HEADER_BYTES as u64);
    if tail.len() as u64 != record_bytes_max {
        return (tail.len() as u64) < record_bytes_max;
    }
    let mut sectors = offset / SECTOR_BYTES..bytes.len().div_ceil(SECTOR_BYTES);
    sectors.any(|sector| is_blank(bytes, offset, sector))
}

/// Returns a byte of the record at `offset`, unless that byte may never have been written.
fn written_byte(bytes: &[u8], offset: usize, index: usize) -> Option<u8> {
    let byte = *bytes.get(offset + index)?;
    (!is_blank(bytes, offset, (offset + index) / SECTOR_BYTES)).then_some(byte)
}

/// Whether a sector has only zeros from `offset` on.
fn is_blank(bytes: &[u8], offset: usize, sector: usize) -> bool {
    let start = offset.max(sector * SECTOR_BYTES);
    let end = bytes.len().min((sector + 1) * SECTOR_BYTES);
    bytes[start..end].iter().all(|byte| *byte == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Sample {
        bytes: Vec<u8>,
        /// The offset of each record.
        offsets: Vec<usize>,
        watermark: Watermark,
    }

    /// Returns a journal with one record for each length. Record `n` has `n` in `boots`.
    fn sample(change_lengths: &[usize]) -> Sample {
        let mut bytes = MAGIC.to_vec();
        let mut offsets = Vec::new();
        for (boots, length) in (0..).zip(change_lengths) {
            let mut payload = crate::encode(&Metadata { boots, ..Metadata::default() });
            payload.extend(vec![7; *length]);
            offsets.push(bytes.len());
            bytes.extend(record(bytes.len(), &payload));
        }
        let journal_id = journal_id(payload_at(&bytes, MAGIC.len()).unwrap());
        let watermark = Watermark { journal_id, length: bytes.len() };
        Sample { bytes, offsets, watermark }
    }

    /// The fourth record crosses a sector boundary.
    fn small_sample() -> Sample {
        sample(&[130, 0, 260, 30, 20])
    }

    impl Sample {
        fn record_index(&self, position: usize) -> Option<usize> {
            self.offsets.iter().rposition(|offset| *offset <= position)
        }
    }

    #[test]
    fn every_bit_flip_is_refused_at_its_record() {
        let sample = small_sample();
        for position in 0..sample.bytes.len() {
            let expected = match sample.record_index(position) {
                Some(index) => Corruption::Record { offset: sample.offsets[index] },
                None => Corruption::Magic,
            };
            for bit in 0..8 {
                let mut bytes = sample.bytes.clone();
                bytes[position] ^= 1 << bit;
                assert_eq!(parse(&bytes, None).err().as_ref(), Some(&expected), "{position}.{bit}");
                assert!(parse(&bytes, Some(sample.watermark)).is_err(), "{position}.{bit}");
            }
        }
    }

    #[test]
    fn every_truncation_below_watermark_is_refused() {
        let sample = small_sample();
        let synced = sample.bytes.len();
        for length in 0..synced {
            let expected = match sample.record_index(length) {
                None => Corruption::Magic,
                Some(0) => Corruption::Record { offset: MAGIC.len() },
                Some(index) => Corruption::BelowWatermark { offset: sample.offsets[index], synced },
            };
            let result = parse(&sample.bytes[..length], Some(sample.watermark));
            assert_eq!(result.err(), Some(expected), "{length}");
        }
        assert_eq!(parse(&sample.bytes, Some(sample.watermark)).unwrap().metadata.boots, 4);
    }

    #[test]
    fn every_truncation_above_watermark_keeps_whole_records_and_reports_the_rest() {
        let sample = small_sample();
        let earlier = Watermark { length: sample.offsets[1], ..sample.watermark };
        let of_other_journal = Watermark { journal_id: 1, ..sample.watermark };
        for length in sample.offsets[1]..sample.bytes.len() {
            let index = sample.record_index(length).unwrap();
            let offset = sample.offsets[index];
            for watermark in [None, Some(earlier), Some(of_other_journal)] {
                let contents = parse(&sample.bytes[..length], watermark).unwrap();
                assert_eq!(contents.metadata.boots as usize, index - 1, "{length}");
                assert_eq!(contents.torn_offset, (length > offset).then_some(offset), "{length}");
            }
        }
    }

    #[test]
    fn zeros_that_begin_within_a_written_sector_are_refused() {
        let sample = sample(&[10, 10, 10, 10]);
        for start in sample.offsets[1]..sample.bytes.len() {
            let offset = sample.offsets[sample.record_index(start).unwrap()];
            let mut bytes = sample.bytes.clone();
            bytes[start..].fill(0);
            let torn_offset = parse(&bytes, None).map(|contents| contents.torn_offset);
            // Zeros from the start of a record look like a sector that was never written.
            let expected =
                if start == offset { Ok(Some(offset)) } else { Err(Corruption::Record { offset }) };
            assert_eq!(torn_offset, expected, "{start}");
            assert!(parse(&bytes, Some(sample.watermark)).is_err(), "{start}");
        }
    }

    #[test]
    fn lost_sector_before_a_whole_record_is_refused() {
        let Sample { mut bytes, offsets, .. } = sample(&[10, 600, 10]);
        bytes[offsets[1]..SECTOR_BYTES].fill(0);
        assert_eq!(parse(&bytes, None).err(), Some(Corruption::Record { offset: offsets[1] }));
    }

    #[test]
    fn every_power_loss_during_an_append_is_accepted() {
        // These lengths put a sector boundary at each position of the second record's header.
        for first_length in 455..=476 {
            let Sample { bytes: whole, offsets, watermark } = sample(&[first_length, 700]);
            let offset = offsets[1];
            let watermark = Watermark { length: offset, ..watermark };
            for lost_sectors in 0..8 {
                for length in [SECTOR_BYTES.max(offset), 2 * SECTOR_BYTES, whole.len()] {
                    let mut bytes = whole[..length].to_vec();
                    for (position, byte) in bytes.iter_mut().enumerate().skip(offset) {
                        if lost_sectors & (1 << (position / SECTOR_BYTES)) != 0 {
                            *byte = 0;
                        }
                    }
                    let contents = parse(&bytes, Some(watermark)).unwrap();
                    let is_torn = length > offset && bytes != whole;
                    assert_eq!(contents.torn_offset, is_torn.then_some(offset));
                    assert_eq!(contents.metadata.boots, u32::from(bytes == whole));
                }
            }
        }
    }

    #[test]
    fn damaged_watermark_is_ignored() {
        let bytes = Watermark { journal_id: 5, length: 900 }.encode();
        assert_eq!(Watermark::decode(&bytes).unwrap().length, 900);
        for position in 0..bytes.len() {
            assert!(Watermark::decode(&bytes[..position]).is_none());
            let mut damaged = bytes.clone();
            damaged[position] ^= 1;
            assert!(Watermark::decode(&damaged).is_none());
        }
    }
}
