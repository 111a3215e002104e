//! The [`Decoder`] of protocols that consist of length-prefixed frames.

use super::{Decoder, Event, Output, Side, Undecodable};

/// Decodes the frames of one direction of a connection.
pub(super) trait FrameDecoder: Sized + 'static {
    /// The state that both directions share.
    type Session: Default;

    /// Returns a decoder if `first` is how a client or a server of this protocol begins.
    fn detect(first: &[u8]) -> Option<Self>;

    /// Returns the size of the frame that starts with `bytes`, which is never 0, or `None` if its
    /// header is incomplete.
    fn frame_size(&self, bytes: &[u8]) -> Option<usize>;

    /// Decodes a frame, or the start of a long one.
    fn decode(&mut self, frame: &[u8], session: &mut Self::Session, out: &mut Output);

    /// Returns true if the stream cannot be decoded from `bytes` on, as when TLS begins.
    fn is_undecodable(&self, _bytes: &[u8]) -> bool {
        false
    }

    /// Returns true if `bytes`, which cannot be decoded, mean that TLS begins.
    fn accepts_tls(_bytes: &[u8]) -> bool {
        false
    }
}

/// Implements `Protocol::detect` for the protocol of `F`.
pub(super) fn detect<F: FrameDecoder>(_: Side, first: &[u8]) -> Option<Box<dyn Decoder>> {
    F::detect(first)?;
    Some(Box::new(Framed::<F> { directions: [None, None], session: F::Session::default() }))
}

struct Framed<F: FrameDecoder> {
    /// By [`Side`]. A direction is created when its side first sends.
    directions: [Option<Direction<F>>; 2],
    session: F::Session,
}

impl<F: FrameDecoder> Decoder for Framed<F> {
    fn feed(&mut self, side: Side, bytes: &[u8], out: &mut Output) -> Result<(), Undecodable> {
        let result = self.decode(side, bytes, out);
        if result.is_err() && side == Side::Server && F::accepts_tls(bytes) {
            out.push(Event::Tls);
        }
        result
    }

    fn awaits_handshake(&self) -> bool {
        matches!(self.directions, [Some(_), None])
    }
}

impl<F: FrameDecoder> Framed<F> {
    fn decode(&mut self, side: Side, bytes: &[u8], out: &mut Output) -> Result<(), Undecodable> {
        let direction = match &mut self.directions[side as usize] {
            Some(direction) => direction,
            empty => {
                let decoder = F::detect(bytes).ok_or(Undecodable)?;
                empty.insert(Direction { decoder, buffer: Vec::new(), skip: 0 })
            }
        };
        direction.feed(bytes, &mut self.session, out)
    }
}

struct Direction<F> {
    decoder: F,
    /// The start of a frame whose remaining bytes have not arrived yet.
    buffer: Vec<u8>,
    /// How many more bytes to discard, because only the start of the current frame is decoded.
    skip: usize,
}

impl<F: FrameDecoder> Direction<F> {
    fn feed(
        &mut self,
        bytes: &[u8],
        session: &mut F::Session,
        out: &mut Output,
    ) -> Result<(), Undecodable> {
        if self.buffer.is_empty() && self.decoder.is_undecodable(bytes) {
            return Err(Undecodable);
        }
        let max_prefix = out.detail.max_frame_bytes();
        let skipped = self.skip.min(bytes.len());
        self.skip -= skipped;
        self.buffer.extend_from_slice(&bytes[skipped..]);
        let mut rest = &self.buffer[..];
        while let Some(size) = self.decoder.frame_size(rest)
            && let Some(frame) = rest.get(..size.min(max_prefix))
        {
            self.decoder.decode(frame, session, out);
            self.skip = size.saturating_sub(rest.len());
            rest = &rest[size.min(rest.len())..];
        }
        if rest.len() < self.buffer.len() {
            self.buffer = rest.to_vec();
        }
        Ok(())
    }
}
