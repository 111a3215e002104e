//! Tracks the value that each step reads and writes, for register-like models that implement
//! `Model::access`.
//!
//! Pruning is sound: it only rules out orders that cannot succeed. A value with a single writer
//! cannot reappear, so it must not be overwritten until all of its readers have taken effect.

use super::partition::{NEVER, Partition};
use crate::hashing::{Interner, sort_by_u64_key};
use crate::model::{Access, Content};

/// The sentinel value id for a step that does not read, or does not write, a value.
pub(super) const NO_VALUE: u32 = u32::MAX;

/// Read and write statistics for one value in a partition.
#[derive(Clone, Copy, Default)]
struct ValueStats {
    /// The number of steps that write the value. The initial state counts as one writer.
    writers: u32,
    /// The number of returns before the last completed reader of the value was invoked.
    last_read_call: u32,
    /// The number of steps that read the value or may have read it.
    readers: u32,
}

/// The values that the steps of a partition read and write.
pub(super) struct ValueTable<'s> {
    /// Maps each distinct value to its id.
    pub(super) interner: Interner<Option<Content<'s>>>,
    /// The id of the value that each step read. For a pending compare-and-swap, this is the
    /// expected value.
    pub(super) read: Vec<u32>,
    /// The id of the value that each step writes if it takes effect.
    pub(super) written: Vec<u32>,
    /// Whether the model describes the access of every step.
    pub(super) all_accesses_known: bool,
    /// The id of the initial value, if some step read it.
    pub(super) initial: u32,
    /// Whether some completed step depends on the value without returning it.
    has_unknown_reads: bool,
    stats: Vec<ValueStats>,
}

impl<'s> ValueTable<'s> {
    pub(super) fn new(partition: &Partition<'s>) -> Self {
        let source = partition.source;
        let mut cells = ValueTable {
            interner: Interner::with_capacity(partition.steps.len().min(64)),
            read: Vec::with_capacity(partition.steps.len()),
            written: Vec::with_capacity(partition.steps.len()),
            all_accesses_known: true,
            initial: NO_VALUE,
            has_unknown_reads: false,
            stats: Vec::new(),
        };
        for step in &partition.steps {
            let access = source.access(step);
            cells.all_accesses_known &= !matches!(access, Access::Opaque);
            cells.has_unknown_reads |= matches!(access, Access::Look) && step.returned != NEVER;
            let interner = &mut cells.interner;
            let (before, after) = match access {
                Access::Read(value) => (interner.intern(value), NO_VALUE),
                Access::Write(value) => (NO_VALUE, interner.intern(value)),
                Access::Swap { expected, new } => (interner.intern(expected), interner.intern(new)),
                Access::Look | Access::Opaque => (NO_VALUE, NO_VALUE),
            };
            cells.read.push(before);
            cells.written.push(after);
        }
        cells.stats = vec![ValueStats::default(); cells.interner.len()];
        cells.count_accesses(partition);
        cells
    }

    fn count_accesses(&mut self, partition: &Partition<'_>) {
        for (step, (&read_value, &written_value)) in
            partition.steps.iter().zip(self.read.iter().zip(&self.written))
        {
            if written_value != NO_VALUE {
                self.stats[written_value as usize].writers += 1;
            }
            if read_value == NO_VALUE {
                continue;
            }
            let value = &mut self.stats[read_value as usize];
            value.readers += 1;
            if step.returned == NEVER {
                continue;
            }
            value.last_read_call = value.last_read_call.max(step.called);
            if self.initial == NO_VALUE && partition.source.is_valid_in_initial_state(step) {
                self.initial = read_value;
                value.writers += 1;
            }
        }
    }

    /// Returns true if `value` is written only once and a step invoked after return `due` reads it.
    /// The caller must check the steps that are currently open.
    pub(super) fn is_read_later(&self, value: u32, due: u32) -> bool {
        self.is_unique(value) && self.stats[value as usize].last_read_call > due
    }

    /// Returns true if `value` has exactly one writer.
    pub(super) fn is_unique(&self, value: u32) -> bool {
        value != NO_VALUE && self.stats[value as usize].writers == 1
    }

    /// Returns true if no step returns or expects `value`.
    pub(super) fn is_never_read(&self, value: u32) -> bool {
        value != NO_VALUE && self.stats[value as usize].readers == 0
    }

    /// Returns true if a step depends on the value without returning it, as a failed
    /// compare-and-swap does.
    pub(super) fn is_unknown_read(&self, step: u32) -> bool {
        self.read[step as usize] == NO_VALUE && self.written[step as usize] == NO_VALUE
    }

    /// Finds steps that conflict in every possible order. This detects all violations in a
    /// partition that has only reads and writes of unique values.
    pub(super) fn find_conflict(&self, partition: &Partition<'_>) -> Option<ValueConflict> {
        if !self.all_accesses_known {
            return None;
        }
        let mut zones = self.compute_zones(partition);
        for (step, &read_value) in
            (0..).zip(&self.read).filter(|&(_, &read_value)| read_value != NO_VALUE)
        {
            let returned = partition.steps[step as usize].returned;
            let writers = self.stats[read_value as usize].writers;
            let early = writers == 1 && returned < zones[read_value as usize].write_call;
            if returned != NEVER && (writers == 0 || early) {
                return Some(ValueConflict::ReadBeforeWrite { step });
            }
        }
        zones.retain(|zone| zone.first != NEVER);
        let start = |zone: &ValueZone| {
            2 * zone.first_return_time().min(zone.last_call_time()) + u64::from(!zone.is_forward())
        };
        sort_by_u64_key(&mut zones, &start);
        let mut widest: Option<ValueZone> = None;
        for other in zones {
            // Another value's zone conflicts with a forward zone if it lies inside that zone, or if
            // it is a forward zone that overlaps it.
            if let Some(held) = widest
                && other.first_return_time().min(other.last_call_time()) <= held.last_call_time()
                && (other.is_forward() || other.first_return_time() <= held.last_call_time())
            {
                return Some(ValueConflict::OverlappingZones { held, other });
            }
            if other.is_forward()
                && widest.is_none_or(|held| held.last_call_time() < other.last_call_time())
            {
                widest = Some(other);
            }
        }
        None
    }

    /// Returns a linearization if the partition has only reads and writes of unique values. The
    /// caller must first rule out conflicts with `find_conflict`.
    pub(super) fn linearize(&self, partition: &Partition<'_>) -> Option<Vec<u32>> {
        let is_read_or_write =
            |step: usize| self.read[step] == NO_VALUE || self.written[step] == NO_VALUE;
        let all = 0..partition.steps.len();
        if !self.all_accesses_known || self.has_unknown_reads || !all.clone().all(is_read_or_write)
        {
            return None;
        }
        if self.stats.iter().any(|value| value.writers > 1) {
            return None;
        }
        let mut zones = self.compute_zones(partition);
        zones.retain(|zone| zone.first != NEVER);
        let mut held: Vec<&ValueZone> = zones.iter().filter(|zone| zone.is_forward()).collect();
        sort_by_u64_key(&mut held, &|zone| zone.first_return_time());
        // A value with a backward zone may be current at any point in that zone. Choose the
        // earliest point outside all forward zones.
        let mut start_times = vec![u64::MAX; self.stats.len()];
        for zone in &zones {
            let before =
                held.partition_point(|held| held.first_return_time() <= zone.last_call_time());
            let within = held[..before].last().map_or(0, |held| held.last_call_time());
            start_times[zone.value as usize] = if zone.is_forward() {
                zone.first_return_time()
            } else {
                zone.last_call_time().max(within)
            };
        }
        let mut order = Vec::with_capacity(partition.steps.len());
        for step in all {
            let (read_value, written_value) = (self.read[step], self.written[step]);
            let value = if written_value == NO_VALUE { read_value } else { written_value };
            if value != NO_VALUE {
                let is_read = written_value == NO_VALUE;
                let called = partition.steps[step].called;
                order.push((start_times[value as usize], value, is_read, called, step as u32));
            }
        }
        order.sort_unstable();
        Some(order.into_iter().map(|entry| entry.4).collect())
    }

    /// Computes the zone of every value that has a single writer.
    fn compute_zones(&self, partition: &Partition<'_>) -> Vec<ValueZone> {
        let zone = |value| ValueZone {
            value,
            first: NEVER,
            last: NEVER,
            first_return: 0,
            last_call: 0,
            write_call: 0,
            is_initial: value == self.initial,
        };
        let mut zones: Vec<ValueZone> = (0..self.stats.len() as u32).map(zone).collect();
        for (id, step) in (0..).zip(&partition.steps) {
            let (read_value, written_value) = (self.read[id as usize], self.written[id as usize]);
            if self.is_unique(written_value) {
                zones[written_value as usize].write_call = step.called;
                zones[written_value as usize].include_step(id, step.called, step.returned);
            }
            if self.is_unique(read_value) && read_value != written_value && step.returned != NEVER {
                zones[read_value as usize].include_step(id, step.called, step.returned);
            }
        }
        zones
    }

    /// Returns true if some value has a single writer, which lets the search use this table for
    /// pruning.
    pub(super) fn has_unique_value(&self) -> bool {
        self.all_accesses_known && self.stats.iter().any(|value| value.writers == 1)
    }
}

/// The interval between the earliest return and the latest invocation among the steps that write or
/// read a unique value.
#[derive(Clone, Copy, Debug)]
pub(super) struct ValueZone {
    pub(super) value: u32,
    /// The step that returned first.
    pub(super) first: u32,
    /// The step that was invoked last.
    pub(super) last: u32,
    first_return: u32,
    last_call: u32,
    /// The number of returns before the writer was invoked.
    write_call: u32,
    is_initial: bool,
}

/// A conflict between reads and writes that rules out any linearization.
pub(super) enum ValueConflict {
    /// A step read a value that had not been written yet.
    ReadBeforeWrite {
        /// The step that read the value.
        step: u32,
    },
    /// The zones of two values overlap, so the register would have held both at once.
    OverlappingZones {
        /// A forward zone, whose value was current throughout.
        held: ValueZone,
        /// The zone of another value that must have been current at some point during `held`.
        other: ValueZone,
    },
}

impl ValueZone {
    fn include_step(&mut self, step: u32, called: u32, returned: u32) {
        if self.first == NEVER || returned < self.first_return {
            (self.first, self.first_return) = (step, returned);
        }
        if self.last == NEVER || called > self.last_call {
            (self.last, self.last_call) = (step, called);
        }
    }

    /// Returns the time of the earliest return, on a scale where return `n` is at time `2n + 1`.
    fn first_return_time(&self) -> u64 {
        if self.is_initial { 0 } else { 2 * u64::from(self.first_return) + 1 }
    }

    /// Returns the time of the latest invocation, on the same scale as `first_return_time`.
    fn last_call_time(&self) -> u64 {
        2 * u64::from(self.last_call)
    }

    /// Returns true if the value must have been current throughout the zone, rather than only at
    /// some point in it.
    pub(super) fn is_forward(&self) -> bool {
        self.first_return_time() < self.last_call_time()
    }
}
