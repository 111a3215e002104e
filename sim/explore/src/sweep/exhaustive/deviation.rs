//! The ways in which a run can differ from a base run, as changes to its plan.

use squall_engine::plan::{Override, Plan};
use squall_engine::scenario::fault::{Crash, Fault, Partition, Target};

/// One difference from a base run.
#[derive(Clone, Debug)]
pub(in crate::sweep) enum Deviation {
    /// A message is dropped, duplicated or delayed.
    Message(Override),
    /// Just before a step of `node`, the nodes in `side` are cut off from the others until the
    /// calm.
    Partition { node: String, step: u64, side: Vec<String> },
    /// `node` crashes just before one of its steps.
    Crash { node: String, step: u64, crash: Crash },
}

impl Deviation {
    /// Adds the deviation to `plan`. If it is a fault, it gets `name` and is the plan's last fault.
    pub(in crate::sweep) fn apply(self, plan: &mut Plan, name: &str) {
        let at_step = |step| Fault { name: name.to_string(), step: Some(step), ..Fault::default() };
        match self {
            Deviation::Message(entry) => plan.overrides.push(entry),
            Deviation::Partition { node, step, side } => {
                let groups = vec![side, vec!["others".to_string()]];
                let partition = Some(Partition { groups, ..Partition::default() });
                plan.faults.push(Fault { of: Some(node), partition, ..at_step(step) });
            }
            Deviation::Crash { node, step, crash } => {
                let nodes = Some(Target::One(node));
                plan.faults.push(Fault { nodes, crash: Some(crash), ..at_step(step) });
            }
        }
    }
}
