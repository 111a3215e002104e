//! Reads and writes the frames of HTTP/2 (RFC 9113, sections 4 and 6).

pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const HEADER_SIZE: usize = 9;

pub(crate) const DATA: u8 = 0;
pub(crate) const HEADERS: u8 = 1;
pub(crate) const RST_STREAM: u8 = 3;
pub(crate) const SETTINGS: u8 = 4;
pub(crate) const PUSH_PROMISE: u8 = 5;
pub(crate) const PING: u8 = 6;
pub(crate) const GOAWAY: u8 = 7;
pub(crate) const WINDOW_UPDATE: u8 = 8;
pub(crate) const CONTINUATION: u8 = 9;

pub(crate) const END_STREAM: u8 = 0x1;
pub(crate) const END_HEADERS: u8 = 0x4;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;

#[derive(Clone, Copy)]
pub(crate) struct Frame<'a> {
    pub(crate) kind: u8,
    pub(crate) flags: u8,
    pub(crate) stream: u32,
    pub(crate) payload: &'a [u8],
}

impl<'a> Frame<'a> {
    /// Returns the size of the frame at the start of `bytes`, including its header.
    pub(super) fn size(bytes: &[u8]) -> Option<usize> {
        let &[high, middle, low] = bytes.first_chunk()?;
        Some(HEADER_SIZE + u32::from_be_bytes([0, high, middle, low]) as usize)
    }

    /// Parses a header, and takes the rest of `bytes` for the payload.
    pub(super) fn parse(bytes: &'a [u8]) -> Option<Frame<'a>> {
        let (&[_, _, _, kind, flags, stream @ ..], payload) =
            bytes.split_first_chunk::<HEADER_SIZE>()?;
        Some(Frame { kind, flags, stream: u32::from_be_bytes(stream) & !(1 << 31), payload })
    }

    /// Removes the first frame from `input`, if that frame is complete.
    pub(crate) fn take(input: &mut &'a [u8]) -> Option<Frame<'a>> {
        let size = Frame::size(input)?;
        Frame::parse(input.split_off(..size)?)
    }

    pub(crate) fn has_flag(self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    /// Returns the data or the header block fragment in the payload, or `None` if it is malformed.
    pub(crate) fn content(self) -> Option<&'a [u8]> {
        let mut content = self.payload;
        if self.has_flag(PADDED) {
            let (padding, rest) = content.split_first()?;
            content = rest.get(..rest.len().checked_sub(usize::from(*padding))?)?;
        }
        match self.kind {
            HEADERS if self.has_flag(PRIORITY) => content.get(5..),
            PUSH_PROMISE => content.get(4..),
            _ => Some(content),
        }
    }
}

/// Appends a frame to `bytes`.
pub(crate) fn write(bytes: &mut Vec<u8>, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
    bytes.extend(&(payload.len() as u32).to_be_bytes()[1..]);
    bytes.extend([kind, flags]);
    bytes.extend(stream.to_be_bytes());
    bytes.extend(payload);
}
