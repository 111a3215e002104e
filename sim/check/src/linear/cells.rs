//! Tracks the value that each step reads and writes, for register-like models that implement
//! `Model::access`.
//!
//! Pruning is sound: it only rules out orders that cannot succeed. A value with a single writer
//! cannot reappear, so it must not be overwritten until all of its readers have taken effect.

use super::part::{NEVER, Part};
use crate::fixed::{Interner, sort_by_number};
use crate::model::{Access, Content};

/// The sentinel value id for a step that does not read, or does not write, a value.
pub(super) const UNSAID: u32 = u32::MAX;

/// Read and write statistics for one value in a partition.
#[derive(Clone, Copy, Default)]
struct Value {
    /// The number of steps that write the value. The initial state counts as one writer.
    writers: u32,
    /// The number of returns before the last completed reader of the value was invoked.
    told_last: u32,
    /// The number of steps that read the value or may have read it.
    told: u32,
}

/// The values that the steps of a partition read and write.
pub(super) struct Cells<'s> {
    /// Maps each distinct value to its id.
    pub(super) names: Interner<Option<Content<'s>>>,
    /// The id of the value that each step read. For a pending compare-and-swap, this is the
    /// expected value.
    pub(super) found: Vec<u32>,
    /// The id of the value that each step writes if it takes effect.
    pub(super) left: Vec<u32>,
    /// Whether the model describes the access of every step.
    pub(super) known: bool,
    /// The id of the initial value, if some step read it.
    pub(super) initial: u32,
    /// Whether some completed step depends on the value without returning it.
    looks: bool,
    values: Vec<Value>,
}

impl<'s> Cells<'s> {
    pub(super) fn new(part: &Part<'s>) -> Self {
        let source = part.source;
        let mut cells = Cells {
            names: Interner::with_room(part.steps.len().min(64)),
            found: Vec::with_capacity(part.steps.len()),
            left: Vec::with_capacity(part.steps.len()),
            known: true,
            initial: UNSAID,
            looks: false,
            values: Vec::new(),
        };
        for step in &part.steps {
            let access = source.access(step);
            cells.known &= !matches!(access, Access::Opaque);
            cells.looks |= matches!(access, Access::Look) && step.returned != NEVER;
            let names = &mut cells.names;
            let (before, after) = match access {
                Access::Read(value) => (names.intern(value), UNSAID),
                Access::Write(value) => (UNSAID, names.intern(value)),
                Access::Swap { expected, new } => (names.intern(expected), names.intern(new)),
                Access::Look | Access::Opaque => (UNSAID, UNSAID),
            };
            cells.found.push(before);
            cells.left.push(after);
        }
        cells.values = vec![Value::default(); cells.names.len()];
        cells.count(part);
        cells
    }

    fn count(&mut self, part: &Part<'_>) {
        for (step, (&found, &left)) in part.steps.iter().zip(self.found.iter().zip(&self.left)) {
            if left != UNSAID {
                self.values[left as usize].writers += 1;
            }
            if found == UNSAID {
                continue;
            }
            let value = &mut self.values[found as usize];
            value.told += 1;
            if step.returned == NEVER {
                continue;
            }
            value.told_last = value.told_last.max(step.called);
            if self.initial == UNSAID && part.source.fits_first(step) {
                self.initial = found;
                value.writers += 1;
            }
        }
    }

    /// Returns true if `value` is written only once and a step invoked after return `due` reads it.
    /// The caller must check the steps that are currently open.
    pub(super) fn wanted_later(&self, value: u32, due: u32) -> bool {
        self.is_unique(value) && self.values[value as usize].told_last > due
    }

    /// Returns true if `value` has exactly one writer.
    pub(super) fn is_unique(&self, value: u32) -> bool {
        value != UNSAID && self.values[value as usize].writers == 1
    }

    /// Returns true if no step can observe `value`, so that an optional write of it can be skipped.
    pub(super) fn useless(&self, value: u32) -> bool {
        value != UNSAID && !self.looks && self.values[value as usize].told == 0
    }

    /// Finds steps that conflict in every possible order. This detects all violations in a
    /// partition that has only reads and writes of unique values.
    pub(super) fn clash(&self, part: &Part<'_>) -> Option<Clash> {
        if !self.known {
            return None;
        }
        let mut zones = self.zones(part);
        for (step, &found) in (0..).zip(&self.found).filter(|&(_, &found)| found != UNSAID) {
            let returned = part.steps[step as usize].returned;
            let writers = self.values[found as usize].writers;
            let early = writers == 1 && returned < zones[found as usize].written;
            if returned != NEVER && (writers == 0 || early) {
                return Some(Clash::Early { step });
            }
        }
        zones.retain(|zone| zone.first != NEVER);
        let start = |zone: &Zone| 2 * zone.from().min(zone.to()) + u64::from(!zone.is_forward());
        sort_by_number(&mut zones, &start);
        let mut widest: Option<Zone> = None;
        for other in zones {
            // Another value's zone conflicts with a forward zone if it lies inside that zone, or if
            // it is a forward zone that overlaps it.
            if let Some(held) = widest
                && other.from().min(other.to()) <= held.to()
                && (other.is_forward() || other.from() <= held.to())
            {
                return Some(Clash::Both { held, other });
            }
            if other.is_forward() && widest.is_none_or(|held| held.to() < other.to()) {
                widest = Some(other);
            }
        }
        None
    }

    /// Returns a linearization if the partition has only reads and writes of unique values. The
    /// caller must first rule out conflicts with `find_conflict`.
    pub(super) fn order(&self, part: &Part<'_>) -> Option<Vec<u32>> {
        let plain = |step: usize| self.found[step] == UNSAID || self.left[step] == UNSAID;
        let all = 0..part.steps.len();
        if !self.known || self.looks || !all.clone().all(plain) {
            return None;
        }
        if self.values.iter().any(|value| value.writers > 1) {
            return None;
        }
        let mut zones = self.zones(part);
        zones.retain(|zone| zone.first != NEVER);
        let mut held: Vec<&Zone> = zones.iter().filter(|zone| zone.is_forward()).collect();
        sort_by_number(&mut held, &|zone| zone.from());
        // A value with a backward zone may be current at any point in that zone. Choose the
        // earliest point outside all forward zones.
        let mut places = vec![u64::MAX; self.values.len()];
        for zone in &zones {
            let before = held.partition_point(|held| held.from() <= zone.to());
            let within = held[..before].last().map_or(0, |held| held.to());
            places[zone.value as usize] =
                if zone.is_forward() { zone.from() } else { zone.to().max(within) };
        }
        let mut order = Vec::with_capacity(part.steps.len());
        for step in all {
            let (found, left) = (self.found[step], self.left[step]);
            let value = if left == UNSAID { found } else { left };
            if value != UNSAID {
                let reads = left == UNSAID;
                let called = part.steps[step].called;
                order.push((places[value as usize], value, reads, called, step as u32));
            }
        }
        order.sort_unstable();
        Some(order.into_iter().map(|place| place.4).collect())
    }

    /// Computes the zone of every value that has a single writer.
    fn zones(&self, part: &Part<'_>) -> Vec<Zone> {
        let zone = |value| Zone {
            value,
            first: NEVER,
            last: NEVER,
            ends: 0,
            begins: 0,
            written: 0,
            initial: value == self.initial,
        };
        let mut zones: Vec<Zone> = (0..self.values.len() as u32).map(zone).collect();
        for (id, step) in (0..).zip(&part.steps) {
            let (found, left) = (self.found[id as usize], self.left[id as usize]);
            if self.is_unique(left) {
                zones[left as usize].written = step.called;
                zones[left as usize].widen(id, step.called, step.returned);
            }
            if self.is_unique(found) && found != left && step.returned != NEVER {
                zones[found as usize].widen(id, step.called, step.returned);
            }
        }
        zones
    }

    /// Returns true if some value has a single writer, which lets the search use this table for
    /// pruning.
    pub(super) fn has_unique(&self) -> bool {
        self.known && self.values.iter().any(|value| value.writers == 1)
    }
}

/// The interval between the earliest return and the latest invocation among the steps that write or
/// read a unique value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Zone {
    pub(super) value: u32,
    /// The step that returned first.
    pub(super) first: u32,
    /// The step that was invoked last.
    pub(super) last: u32,
    ends: u32,
    begins: u32,
    /// The number of returns before the writer was invoked.
    written: u32,
    initial: bool,
}

/// A conflict between reads and writes that rules out any linearization.
pub(super) enum Clash {
    /// A step read a value that had not been written yet.
    Early {
        /// The step that read the value.
        step: u32,
    },
    /// The zones of two values overlap, so the register would have held both at once.
    Both {
        /// A forward zone, whose value was current throughout.
        held: Zone,
        /// The zone of another value that must have been current at some point during `held`.
        other: Zone,
    },
}

impl Zone {
    fn widen(&mut self, step: u32, called: u32, returned: u32) {
        if self.first == NEVER || returned < self.ends {
            (self.first, self.ends) = (step, returned);
        }
        if self.last == NEVER || called > self.begins {
            (self.last, self.begins) = (step, called);
        }
    }

    /// Returns the time of the earliest return, on a scale where return `n` is at time `2n + 1`.
    fn from(&self) -> u64 {
        if self.initial { 0 } else { 2 * u64::from(self.ends) + 1 }
    }

    /// Returns the time of the latest invocation, on the same scale as `first_return_time`.
    fn to(&self) -> u64 {
        2 * u64::from(self.begins)
    }

    /// Returns true if the value must have been current throughout the zone, rather than only at
    /// some point in it.
    pub(super) fn is_forward(&self) -> bool {
        self.from() < self.to()
    }
}
