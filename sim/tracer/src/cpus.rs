//! Sets of a node's simulated CPUs. Programs see several CPUs, although only one thread runs at a
//! time.

use crate::ipc::Limits;

/// A non-empty set of CPUs, stored as a bit mask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CpuSet(u64);

impl CpuSet {
    /// Returns all CPUs of a node.
    pub(crate) fn all(limits: &Limits) -> CpuSet {
        CpuSet(u64::MAX >> (u64::BITS - limits.cpus.clamp(1, Limits::MAX_CPUS)))
    }

    pub(crate) fn single(cpu: u32) -> CpuSet {
        CpuSet(1 << cpu)
    }

    /// Returns the intersection of this set and `mask`, or `None` if it is empty.
    pub(crate) fn intersect(self, mask: u64) -> Option<CpuSet> {
        (self.0 & mask != 0).then_some(CpuSet(self.0 & mask))
    }

    pub(crate) fn mask(self) -> u64 {
        self.0
    }

    pub(crate) fn count(self) -> u32 {
        self.0.count_ones()
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = u32> {
        (0..u64::BITS).filter(move |cpu| self.0 >> cpu & 1 == 1)
    }

    /// Returns the CPU on which the thread with this id runs. Consecutive ids get different CPUs.
    pub(crate) fn cpu_for_thread(self, tid: i32) -> u32 {
        let index = tid.unsigned_abs() % self.count();
        self.iter().nth(index as usize).expect("the index is less than the count")
    }

    /// Formats the set as ranges, such as `0-2,5`. See cpuset(7).
    pub(crate) fn format_list(self) -> String {
        let mut ranges: Vec<(u32, u32)> = Vec::new();
        for cpu in self.iter() {
            match ranges.last_mut() {
                Some((_, last)) if *last + 1 == cpu => *last = cpu,
                _ => ranges.push((cpu, cpu)),
            }
        }
        let format = |(first, last): (u32, u32)| {
            if first == last { first.to_string() } else { format!("{first}-{last}") }
        };
        ranges.into_iter().map(format).collect::<Vec<_>>().join(",")
    }

    /// Formats the set in the mask format of cpuset(7), with as many hexadecimal digits as the set
    /// `all` needs.
    pub(crate) fn format_mask(self, all: CpuSet) -> String {
        let digits = all.count().div_ceil(4) as usize;
        let mut text = format!("{:0digits$x}", self.0);
        if digits > 8 {
            text.insert(digits - 8, ',');
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first(cpus: u32) -> CpuSet {
        CpuSet::all(&Limits { cpus, ..Limits::default() })
    }

    #[test]
    fn sets_are_formatted_like_the_kernels() {
        let format = |set: CpuSet, cpus| [set.format_list(), set.format_mask(first(cpus))];
        assert_eq!(format(first(1), 1), ["0", "1"]);
        assert_eq!(format(CpuSet(0b10_0111), 12), ["0-2,5", "027"]);
        assert_eq!(format(CpuSet::single(33), 40), ["33", "02,00000000"]);
        assert_eq!(format(first(64), 64), ["0-63", "ffffffff,ffffffff"]);
    }

    #[test]
    fn threads_are_spread_over_their_allowed_cpus() {
        let allowed = first(4).intersect(0b1_1010).unwrap();
        assert_eq!([2, 3, 4].map(|tid| allowed.cpu_for_thread(tid)), [1, 3, 1]);
        assert_eq!(first(4).intersect(0b1_0000), None);
    }
}
