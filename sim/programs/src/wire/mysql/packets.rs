//! Reassembles the packets of MySQL's protocol, and reads their basic types.

/// The length of a payload that continues in the next packet.
pub(super) const MAX_LENGTH: usize = 0xff_ffff;

/// A packet, joined with those that continue it.
#[derive(Default)]
pub(super) struct Packet {
    pub(super) sequence: u8,
    /// The start of the payload.
    pub(super) payload: Vec<u8>,
    /// The length of the whole payload.
    pub(super) length: usize,
}

/// Reads the packets of one direction.
#[derive(Default)]
pub(super) struct PacketReader {
    /// The current packet's header, as far as it has arrived.
    header: Vec<u8>,
    /// How many bytes of the current packet's payload have arrived.
    received: usize,
    packet: Packet,
}

impl PacketReader {
    /// Removes the next packet from `input`, and keeps `max_kept` bytes of its payload. Returns
    /// `None` once all of `input` is consumed.
    pub(super) fn read(&mut self, input: &mut &[u8], max_kept: usize) -> Option<Packet> {
        loop {
            self.header.extend_from_slice(take_up_to(input, 4 - self.header.len()));
            let &[low, middle, high, sequence] = self.header.first_chunk()?;
            let length = u32::from_le_bytes([low, middle, high, 0]) as usize;
            if self.packet.length == 0 {
                self.packet.sequence = sequence;
            }
            let mut piece = take_up_to(input, length - self.received);
            self.received += piece.len();
            self.packet.length += piece.len();
            let room = max_kept.saturating_sub(self.packet.payload.len());
            self.packet.payload.extend_from_slice(take_up_to(&mut piece, room));
            if self.received < length {
                return None;
            }
            self.header.clear();
            self.received = 0;
            if length < MAX_LENGTH {
                return Some(std::mem::take(&mut self.packet));
            }
        }
    }
}

pub(super) fn take_up_to<'a>(bytes: &mut &'a [u8], count: usize) -> &'a [u8] {
    let (taken, rest) = bytes.split_at(count.min(bytes.len()));
    *bytes = rest;
    taken
}

/// Reads a little-endian integer of at most 8 bytes.
pub(super) fn read_integer(bytes: &mut &[u8], size: usize) -> Option<u64> {
    let mut padded = [0; 8];
    padded[..size].copy_from_slice(bytes.split_off(..size)?);
    Some(u64::from_le_bytes(padded))
}

/// Reads a length-encoded integer.
pub(super) fn read_length(bytes: &mut &[u8]) -> Option<u64> {
    match *bytes.split_off_first()? {
        small @ ..0xfb => Some(small.into()),
        0xfc => read_integer(bytes, 2),
        0xfd => read_integer(bytes, 3),
        0xfe => read_integer(bytes, 8),
        0xfb | 0xff => None,
    }
}

/// Reads a length-encoded string, or as much of it as was kept.
pub(super) fn read_bytes<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(read_length(bytes)?).ok()?;
    Some(take_up_to(bytes, length))
}
