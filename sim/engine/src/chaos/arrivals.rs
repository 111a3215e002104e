//! Samples the start times and durations of chaos faults.

use crate::stream::Stream;
use crate::units::{Span, SpanRange};

/// A Poisson process that generates the start times for one kind of fault.
pub(crate) struct Arrivals {
    pub(crate) stream: Stream,
    pub(super) mean: Span,
    pub(super) at: Span,
    pub(super) end: Span,
    pub(super) left: usize,
}

impl Arrivals {
    pub(crate) fn next(&mut self) -> Option<Span> {
        self.left = self.left.checked_sub(1)?;
        self.at += self.stream.exponential(self.mean);
        (self.at < self.end).then(|| legible(self.at))
    }

    pub(crate) fn length(&mut self, range: SpanRange) -> Span {
        legible(self.stream.span(range))
    }
}

/// Rounds spans of 1 ms or more down to whole microseconds, to keep plans readable.
fn legible(span: Span) -> Span {
    let nanos = span.as_nanos();
    if nanos < 1_000_000 { span } else { Span::nanos(nanos - nanos % 1_000) }
}
