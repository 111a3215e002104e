//! Records and overrides a node's random choices from small ranges, for an exhaustive search.

use crate::base::ids::Time;

/// The largest number of values among which a choice is varied.
const RANGE_MAX: u64 = 16;

#[derive(Clone, Debug, Default)]
pub(crate) struct Draws {
    /// When the node's current handler started.
    pub(crate) now: Time,
    /// The time of each choice, and the values that it could have had instead.
    pub(crate) log: Option<Vec<(Time, Vec<u64>)>>,
    pub(crate) overrides: Vec<DrawOverride>,
    pub(crate) overridden: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct DrawOverride {
    pub(crate) fault: u32,
    /// How many choices precede the one that gets `value`. Negative after that one.
    pub(crate) skip: i64,
    pub(crate) value: u64,
}

impl Draws {
    /// Returns the result of a choice below `bound`, for which the stream has yielded `drawn`.
    #[cold]
    pub(crate) fn choose(&mut self, bound: u64, drawn: u64) -> u64 {
        if bound > RANGE_MAX {
            return drawn;
        }
        let forced =
            self.overrides.iter().find(|it| it.skip == 0 && it.value < bound).map(|it| it.value);
        self.overrides.iter_mut().for_each(|it| it.skip -= 1);
        self.overridden += u64::from(forced.is_some());
        if let Some(log) = &mut self.log {
            log.push((
                self.now,
                (0..bound).filter(|it| *it != drawn && forced.is_none()).collect(),
            ));
        }
        forced.unwrap_or(drawn)
    }
}
