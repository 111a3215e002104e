//! Swarm testing (Groce et al., ISSTA 2012): each seed enables a random subset of the `[chaos]`
//! fault kinds, each with its own intensity.
//!
//! Durations and severities never exceed the values in the scenario. Only the fault rate may
//! increase.

use crate::faults::Drawn;
use crate::stream::{Stream, StreamKind};
use crate::units::{DriftRange, FactorRange, ONCE, OffsetRange, Ratio, Span, SpanRange};

/// Multipliers for the fault rate, in percent: the powers of 2^(1/2) from 1/4 to 4.
const OFTEN: [u64; 9] = [25, 35, 50, 71, 100, 141, 200, 283, 400];

/// Multipliers for the duration and severity of a fault, in percent.
const PARTS: [u32; 4] = [10, 25, 50, 100];

/// Returns `table` scaled to the intensity for `seed`, or `None` if the seed disables this kind of
/// fault. Each kind has its own random stream.
pub(crate) fn switched_on<T: Drawn>(table: &Option<T>, name: &str, seed: u64) -> Option<T> {
    let mut stream = Stream::named(seed, StreamKind::Chaos, &format!("swarm {name}"));
    let on = stream.below(2) == 1;
    let often = OFTEN[stream.below(OFTEN.len() as u64) as usize];
    let mut part = || Part(PARTS[stream.below(PARTS.len() as u64) as usize]);
    let intensity = Intensity { often, lasts: part(), worse: part() };
    if on { table.clone().map(|table| table.with(intensity)) } else { None }
}

/// Multipliers for the rate, duration and severity of one kind of fault.
#[derive(Clone, Copy)]
pub(crate) struct Intensity {
    often: u64,
    pub(crate) lasts: Part,
    pub(crate) worse: Part,
}

impl Intensity {
    pub(crate) fn gap(self, every: Span) -> Span {
        every * 100 / self.often
    }
}

/// A percentage that scales a scenario value. Scaling rounds away from zero, so a non-zero value
/// stays non-zero.
#[derive(Clone, Copy)]
pub(crate) struct Part(u32);

impl Part {
    pub(crate) fn of(self, number: u32) -> u32 {
        (u64::from(number) * u64::from(self.0)).div_ceil(100) as u32
    }

    fn of_signed(self, number: i64) -> i64 {
        let size = (u128::from(number.unsigned_abs()) * u128::from(self.0)).div_ceil(100) as i64;
        size * number.signum()
    }

    pub(crate) fn of_ratio(self, share: Ratio) -> Ratio {
        Ratio::ppm(self.of(share.as_ppm()))
    }

    pub(crate) fn of_spans(self, range: SpanRange) -> SpanRange {
        let part = |nanos: u64| (u128::from(nanos) * u128::from(self.0)).div_ceil(100) as u64;
        let span = |span: Span| Span::nanos(part(span.as_nanos()));
        SpanRange::new(span(range.low), span(range.high))
    }

    pub(crate) fn of_offsets(self, range: OffsetRange) -> OffsetRange {
        OffsetRange { low: self.of_signed(range.low), high: self.of_signed(range.high) }
    }

    pub(crate) fn of_drifts(self, range: DriftRange) -> DriftRange {
        DriftRange { low: self.of_signed(range.low), high: self.of_signed(range.high) }
    }

    /// Scales only the excess over 1, because a factor of 1 means no slowdown.
    pub(crate) fn of_factors(self, range: FactorRange) -> FactorRange {
        let factor = |factor: u32| ONCE + self.of(factor - ONCE);
        FactorRange { low: factor(range.low), high: factor(range.high) }
    }
}
