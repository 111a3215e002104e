//! The `[clocks]` table.

use super::schema_of_file_type;
use crate::base::units::{Date, DriftRange, OffsetRange};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const SECOND: i64 = 1_000_000_000;

/// `[clocks]`: clock offset and drift, sampled once for each node and client.
///
/// The key `start` has no field. Its distance from 2025-01-01 is added to `offset`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "ClocksFile")]
pub struct Clocks {
    /// The offset of the wall clock from true time.
    pub offset: OffsetRange,
    /// How much faster than true time the wall clock and the monotonic clock run.
    pub drift: DriftRange,
}

/// `[clocks]`: clock offset and drift, sampled once for each node and client.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename = "Clocks", expecting = "struct Clocks", deny_unknown_fields, default)]
struct ClocksFile {
    /// The date on which a run begins, at midnight UTC.
    start: Date,
    /// The offset of the wall clock from true time.
    offset: OffsetRange,
    /// How much faster than true time the wall clock and the monotonic clock run.
    drift: DriftRange,
}

schema_of_file_type!(Clocks, ClocksFile);

impl TryFrom<ClocksFile> for Clocks {
    type Error = &'static str;

    fn try_from(ClocksFile { start, offset, drift }: ClocksFile) -> Result<Clocks, Self::Error> {
        let shift = (start.unix_seconds() - Date::default().unix_seconds()) * SECOND;
        let add = |nanos: i64| nanos.checked_add(shift).ok_or("`offset` is too long for `start`");
        Ok(Clocks { offset: OffsetRange { low: add(offset.low)?, high: add(offset.high)? }, drift })
    }
}

impl Clocks {
    /// Returns settings without skew or drift. Keeps the start date, which certificates need.
    #[doc(hidden)]
    #[must_use]
    pub fn synchronized(&self) -> Clocks {
        let OffsetRange { low, high } = self.offset;
        let has_date = low.max(high.saturating_neg()) > Date::SECONDS * SECOND / 2;
        let shift = if has_date { low.midpoint(high) } else { 0 };
        Clocks { offset: OffsetRange { low: shift, high: shift }, ..Clocks::default() }
    }
}
