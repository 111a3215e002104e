//! Fault points: named branches at which a protocol lets the simulator trigger unlikely behaviour.
//!
//! A fault point that is not enabled is never taken and consumes no randomness. Each fault point
//! has its own random stream.

use crate::api::decider::Decider;
use crate::base::misuse::blame_protocol;
use crate::base::stream::{Stream, StreamKind, name_id};
use crate::base::units::Ratio;
use serde::{Deserialize, Serialize};
use std::cell::{Cell, RefCell};

#[doc(hidden)]
pub use crate::compat::fault_points::*;

/// How often a fault point was reached and taken in a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultPointStats {
    /// The name of the fault point.
    pub name: String,
    /// The number of times that a handler reached the fault point.
    pub reached: u64,
    /// The number of times that the fault point was taken.
    pub taken: u64,
}

#[derive(Debug, Default)]
pub(crate) struct FaultPoints(Vec<FaultPoint>);

#[derive(Debug)]
struct FaultPoint {
    name: &'static str,
    reached: Cell<u64>,
    taken: Cell<u64>,
    stream: RefCell<Stream>,
}

/// A fault point that a fault has enabled on one node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EnabledPoint {
    pub(crate) fault: u32,
    pub(crate) point: u32,
    pub(crate) taken: Ratio,
}

impl FaultPoints {
    pub(crate) fn new(names: &[&'static str], decider: &mut dyn Decider) -> FaultPoints {
        let point = |name: &&'static str| FaultPoint {
            name,
            reached: Cell::new(0),
            taken: Cell::new(0),
            stream: RefCell::new(decider.stream(StreamKind::Chance, name_id(name))),
        };
        FaultPoints(names.iter().map(point).collect())
    }

    /// Restarts the random stream of every fault point.
    pub(crate) fn reseed(&self, decider: &mut dyn Decider) {
        for point in &self.0 {
            *point.stream.borrow_mut() = decider.stream(StreamKind::Chance, name_id(point.name));
        }
    }

    /// Returns true if the fault point `name` is taken this time, and updates its counters.
    /// `enabled` lists the fault points that are enabled on the calling node.
    pub(crate) fn should_take(&self, name: &str, enabled: &[EnabledPoint]) -> bool {
        let index = self.0.iter().position(|point| point.name == name);
        let index = index.unwrap_or_else(|| {
            blame_protocol(|| panic!("the protocol does not declare `{name}` in CHANCES"))
        });
        let point = &self.0[index];
        point.reached.set(point.reached.get() + 1);
        let mut taken = false;
        for enabled in enabled.iter().filter(|enabled| enabled.point as usize == index) {
            taken |= point.stream.borrow_mut().chance(enabled.taken);
        }
        point.taken.set(point.taken.get() + u64::from(taken));
        taken
    }

    pub(crate) fn stats(&self) -> Vec<FaultPointStats> {
        let count = |point: &FaultPoint| FaultPointStats {
            name: point.name.to_string(),
            reached: point.reached.get(),
            taken: point.taken.get(),
        };
        self.0.iter().map(count).collect()
    }
}
