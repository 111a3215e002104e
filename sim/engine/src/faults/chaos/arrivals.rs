//! Samples the start times and durations of chaos faults.

use crate::base::stream::Stream;
use crate::base::units::{Span, SpanRange};

/// A Poisson process that generates the start times for one kind of fault.
pub(crate) struct Arrivals {
    pub(crate) stream: Stream,
    pub(super) mean: Span,
    pub(super) at: Span,
    pub(super) end: Span,
    pub(super) remaining: usize,
}

impl Arrivals {
    pub(crate) fn next(&mut self) -> Option<Span> {
        self.remaining = self.remaining.checked_sub(1)?;
        self.at += self.stream.exponential(self.mean);
        (self.at < self.end).then(|| round_to_micros(self.at))
    }

    pub(crate) fn sample_duration(&mut self, range: SpanRange) -> Span {
        round_to_micros(self.stream.span(range))
    }
}

/// Rounds spans of 1 ms or more down to whole microseconds, to keep plans readable.
fn round_to_micros(span: Span) -> Span {
    let nanos = span.as_nanos();
    if nanos < 1_000_000 { span } else { Span::nanos(nanos - nanos % 1_000) }
}
