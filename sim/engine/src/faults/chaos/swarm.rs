//! Swarm testing (Groce et al., ISSTA 2012): each seed enables a random subset of the `[chaos]`
//! fault kinds, each with its own intensity.
//!
//! Durations and severities never exceed the values in the scenario. Only the fault rate may
//! increase.

use crate::base::stream::{Stream, StreamKind};
use crate::base::units::{
    DriftRange, FACTOR_ONE, FactorRange, OffsetRange, Ratio, Span, SpanRange,
};
use crate::faults::kinds::FaultGenerator;

/// Multipliers for the fault rate, in percent: the powers of 2^(1/2) from 1/4 to 4.
const RATE_PERCENTS: [u64; 9] = [25, 35, 50, 71, 100, 141, 200, 283, 400];

/// Multipliers for the duration and severity of a fault, in percent.
const SCALE_PERCENTS: [u32; 4] = [10, 25, 50, 100];

/// Returns `table` scaled to the intensity for `seed`, or `None` if the seed disables this kind of
/// fault. Each kind has its own random stream.
pub(crate) fn sample_swarm_table<T: FaultGenerator>(
    table: &Option<T>,
    name: &str,
    seed: u64,
) -> Option<T> {
    let mut stream = Stream::named(seed, StreamKind::Chaos, &format!("swarm {name}"));
    let enabled = stream.below(2) == 1;
    let rate_percent = RATE_PERCENTS[stream.below(RATE_PERCENTS.len() as u64) as usize];
    let mut sample_percentage =
        || Percentage(SCALE_PERCENTS[stream.below(SCALE_PERCENTS.len() as u64) as usize]);
    let intensity =
        Intensity { rate_percent, lasts: sample_percentage(), severity: sample_percentage() };
    if enabled { table.clone().map(|table| table.with_intensity(intensity)) } else { None }
}

/// Multipliers for the rate, duration and severity of one kind of fault.
#[derive(Clone, Copy)]
pub(crate) struct Intensity {
    rate_percent: u64,
    pub(crate) lasts: Percentage,
    pub(crate) severity: Percentage,
}

impl Intensity {
    /// Returns an intensity with full severity, or `None` if the rate is 0.
    pub(crate) fn new(rate_percent: u64, duration_percent: u32) -> Option<Intensity> {
        let (lasts, severity) = (Percentage(duration_percent), Percentage(100));
        (rate_percent > 0).then_some(Intensity { rate_percent, lasts, severity })
    }

    pub(crate) fn scale_interval(self, every: Span) -> Span {
        every * 100 / self.rate_percent
    }
}

/// A percentage that scales a scenario value. Scaling rounds away from zero, so a non-zero value
/// stays non-zero.
#[derive(Clone, Copy)]
pub(crate) struct Percentage(u32);

impl Percentage {
    pub(crate) fn scale(self, number: u32) -> u32 {
        (u64::from(number) * u64::from(self.0)).div_ceil(100) as u32
    }

    fn scale_signed(self, number: i64) -> i64 {
        let size = (u128::from(number.unsigned_abs()) * u128::from(self.0)).div_ceil(100) as i64;
        size * number.signum()
    }

    pub(crate) fn scale_ratio(self, share: Ratio) -> Ratio {
        Ratio::ppm(self.scale(share.as_ppm()))
    }

    pub(crate) fn scale_spans(self, range: SpanRange) -> SpanRange {
        if self.0 == u32::MAX {
            let width = range.high.saturating_sub(range.low);
            return SpanRange::new(range.high.saturating_sub(width / 4), range.high);
        }
        let scale_nanos =
            |nanos: u64| (u128::from(nanos) * u128::from(self.0)).div_ceil(100) as u64;
        let span = |span: Span| Span::nanos(scale_nanos(span.as_nanos()));
        SpanRange::new(span(range.low), span(range.high))
    }

    pub(crate) fn scale_offsets(self, range: OffsetRange) -> OffsetRange {
        OffsetRange { low: self.scale_signed(range.low), high: self.scale_signed(range.high) }
    }

    pub(crate) fn scale_drifts(self, range: DriftRange) -> DriftRange {
        DriftRange { low: self.scale_signed(range.low), high: self.scale_signed(range.high) }
    }

    /// Scales only the excess over 1, because a factor of 1 means no slowdown.
    pub(crate) fn scale_factors(self, range: FactorRange) -> FactorRange {
        let factor = |factor: u32| FACTOR_ONE + self.scale(factor - FACTOR_ONE);
        FactorRange { low: factor(range.low), high: factor(range.high) }
    }
}
