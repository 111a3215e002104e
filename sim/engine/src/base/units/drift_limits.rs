//! The range of clock drift that a scenario may specify.

/// The minimum clock drift relative to true time, in parts per billion.
pub const MIN_DRIFT: i64 = -900_000_000;
/// The maximum clock drift relative to true time, in parts per billion.
pub const MAX_DRIFT: i64 = 9_000_000_000;
