//! Decodes the TCP connections between nodes, and gives an experiment's steps their calls and
//! responses.

use crate::wire::{Call, ConnectionDecoder, Detail, Event, Output, Response, Side};
use squall::sorted::VecMap;
use squall_experiments::{Point, Step};
use squall_tracer::ipc::{Packet, SegmentKind};
use std::collections::VecDeque;
use std::net::SocketAddrV4;

/// One direction of a connection.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Flow {
    pub(super) source: SocketAddrV4,
    pub(super) destination: SocketAddrV4,
}

impl Flow {
    pub(super) fn of(packet: &Packet) -> Flow {
        Flow { source: packet.source(), destination: packet.destination() }
    }

    pub(super) fn reversed(self) -> Flow {
        Flow { source: self.destination, destination: self.source }
    }
}

#[derive(Default)]
pub(super) struct Recorder {
    /// The connections that can be decoded, by the flow from their client.
    connections: VecMap<Flow, Connection>,
}

impl Recorder {
    /// Decodes a message. The caller must pass every message that a node sends, in order. `point`
    /// names the step that gets the calls that the message completes.
    pub(super) fn observe(
        &mut self,
        packets: &[Packet],
        point: Option<&Point>,
        steps: &mut [Step],
    ) {
        for packet in packets {
            let Packet::Tcp(segment) = packet else { continue };
            let flow = Flow::of(packet);
            if segment.kind() == SegmentKind::Syn {
                self.connections.insert(flow, Connection::default());
            }
            let (key, side) = if self.connections.contains_key(&flow) {
                (flow, Side::Client)
            } else {
                (flow.reversed(), Side::Server)
            };
            let Some(connection) = self.connections.get_mut(&key) else { continue };
            let bytes = connection.take_new_bytes(side, segment.sequence(), packet.payload());
            let carries_calls = bytes.is_empty() || connection.decode(side, bytes, point, steps);
            connection.has_closed[side as usize] |= segment.kind() == SegmentKind::Fin;
            let has_ended =
                segment.kind() == SegmentKind::Reset || connection.has_closed == [true; 2];
            if has_ended || !carries_calls {
                self.connections.remove(&key);
            }
        }
    }
}

#[derive(Default)]
struct Connection {
    decoder: ConnectionDecoder,
    /// For each [`Side`], the sequence number of the first byte that it has not sent.
    next: [u64; 2],
    /// For each [`Side`], whether it has sent a FIN.
    has_closed: [bool; 2],
    /// The calls whose responses have not ended, oldest first.
    pending: VecDeque<PendingCall>,
}

struct PendingCall {
    stream: u32,
    /// The point of the step that has the call, if there is such a step.
    point: Option<Point>,
    /// How many calls of that step precede this one.
    position: usize,
}

impl Connection {
    /// Returns the part of a payload that is no retransmission.
    fn take_new_bytes<'a>(&mut self, side: Side, sequence: u64, payload: &'a [u8]) -> &'a [u8] {
        let next = &mut self.next[side as usize];
        let repeated = next.checked_sub(sequence);
        let bytes = repeated.and_then(|count| payload.get(count as usize..)).unwrap_or_default();
        *next += bytes.len() as u64;
        bytes
    }

    /// Returns false if the connection carries no further calls that can be decoded.
    fn decode(
        &mut self,
        side: Side,
        bytes: &[u8],
        point: Option<&Point>,
        steps: &mut [Step],
    ) -> bool {
        let mut out = Output::new(Detail::Contents);
        let result = self.decoder.feed(side, bytes, &mut out);
        for event in out.events {
            match event {
                Event::Call { stream, call, .. } => self.begin(stream, *call, point, steps),
                Event::Body(stream, bytes) if side == Side::Client => {
                    let latest = self.pending.iter().rfind(|pending| pending.stream == stream);
                    if let Some(call) = latest.and_then(|pending| pending.call(steps)) {
                        call.body.append(&bytes);
                    }
                }
                Event::Body(stream, bytes) => {
                    self.respond(stream, steps, |response| response.body.append(&bytes));
                }
                Event::Status(stream, status) => {
                    self.respond(stream, steps, |response| response.status = status);
                }
                Event::Code(stream, code) => {
                    self.respond(stream, steps, |response| response.code = code);
                }
                Event::End(stream) => {
                    self.respond(stream, steps, |response| response.is_complete = true);
                    self.end(stream);
                }
                Event::Cancel(stream) => self.end(stream),
                Event::Upgrade => return false,
                Event::Upload(_) | Event::Data(_) | Event::Description(_) => {}
            }
        }
        result.is_ok()
    }

    fn begin(&mut self, stream: u32, mut call: Call, point: Option<&Point>, steps: &mut [Step]) {
        let mut position = 0;
        if let Some(step) = find_step(steps, point) {
            if let Some(earlier) = step.call.take() {
                call.pipeline_after(earlier);
            }
            position = call.preceding.len();
            step.call = Some(call);
        }
        self.pending.push_back(PendingCall { stream, point: point.cloned(), position });
    }

    /// Updates the response to the oldest call on `stream`, if a step has that response.
    fn respond(&self, stream: u32, steps: &mut [Step], update: impl FnOnce(&mut Response)) {
        if let Some(pending) = self.pending.iter().find(|pending| pending.stream == stream)
            && let Some(step) = find_step(steps, pending.point.as_ref())
            && step.call.as_ref().is_some_and(|last| last.preceding.len() == pending.position)
        {
            update(step.response.get_or_insert_default());
        }
    }

    fn end(&mut self, stream: u32) {
        if let Some(index) = self.pending.iter().position(|pending| pending.stream == stream) {
            self.pending.remove(index);
        }
    }
}

impl PendingCall {
    fn call<'a>(&self, steps: &'a mut [Step]) -> Option<&'a mut Call> {
        let last = find_step(steps, self.point.as_ref())?.call.as_mut()?;
        if self.position == last.preceding.len() {
            Some(last)
        } else {
            last.preceding.get_mut(self.position)
        }
    }
}

fn find_step<'a>(steps: &'a mut [Step], point: Option<&Point>) -> Option<&'a mut Step> {
    let point = point?;
    steps.iter_mut().rfind(|step| step.point.as_ref() == Some(point))
}
