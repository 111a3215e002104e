//! The kinds of fault. Each file holds all about one: its keys, their check, what it claims of the
//! budget, how `[chaos]` draws it, and what it does when it strikes and when it ends.
//!
//! A new kind is a file here and a line in the two lists below.

mod chance;
mod clock;
mod clog;
mod crash;
mod degrade;
mod disk;
mod fault;
mod hold;
mod join;
mod lag;
mod links;
mod membership;
mod partition;
mod pause;
mod restart;
mod slow;
mod wipe;

pub use chance::{Chance, ChaosChance};
pub use clock::{ChaosClock, Clock, Strobe};
pub use clog::{ChaosClog, Clog};
pub use crash::{ChaosCrash, Crash, Extent, Unsynced};
pub use degrade::{ChaosDegrade, Degrade};
pub use disk::{ChaosDisk, Disk, Stall};
pub use fault::name_faults;
pub use hold::{ChaosHold, Hold};
pub use join::Join;
pub use lag::{ChaosLag, Lag};
pub use links::Ends;
pub use membership::{ChaosMembership, Membership};
pub use partition::{ChaosPartition, ClientSide, Partition, Shape};
pub use pause::{ChaosPause, Pause};
pub use restart::{ChaosRestart, Restart};
pub use slow::{ChaosSlow, Slow, Slowness};
pub(crate) use slow::{Speeds, slowed};
pub use wipe::{ChaosWipe, Wipe};

use crate::chaos::{Intensity, Stage, switched_on};
use crate::event::EventKind;
use crate::ids::{EventId, NodeId, Time};
use crate::scenario::ScenarioError;
use crate::scenario::budget::Claim;
use crate::scenario::fault::{Target, Trigger};
use crate::scenario::validate::TableCheck;
use crate::storm::{Aim, Alarm, Operator, Search, System};
use crate::stream::Stream;
use crate::units::{Span, SpanRange, not_zero};
use fault::{chaos_kinds, fault_kinds};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

fault_kinds! {
    /// Cuts links between groups of nodes and clients.
    partition: Partition,
    /// Stops nodes. They lose their memory and some of their unsynced writes.
    crash: Crash,
    /// Pauses nodes. They keep their memory, and their clocks keep running.
    pause: Pause,
    /// Makes links worse for a while.
    degrade: Degrade,
    /// Delays messages: a latency spike.
    lag: Lag,
    /// Keeps messages from being sent until the fault ends.
    clog: Clog,
    /// Holds messages at the end of their link, and delivers them in one burst when the fault ends.
    hold: Hold,
    /// Crashes nodes and erases their disks.
    wipe: Wipe,
    /// Shuts nodes down cleanly, and starts them with other settings. Ends when all are running.
    restart: Restart,
    /// Slows down the processor or the disk of nodes.
    slow: Slow,
    /// Makes disks return errors, lose or misplace writes, fill up or slow down.
    disk: Disk,
    /// Makes clocks drift or jump.
    clock: Clock,
    /// Triggers fault points in the protocol's code.
    chance: Chance,
    /// Adds spare nodes to the cluster. They boot, and stay members.
    join: Join,
    /// Lets an operator add or remove members. Ends when the change is done.
    membership: Membership,
}

// In the order in which their faults stand in a plan.
chaos_kinds! {
    /// Crashes, followed by restarts.
    crash: ChaosCrash,
    /// Partitions.
    partition: ChaosPartition,
    /// Pauses.
    pause: ChaosPause,
    /// Clocks that drift or jump.
    clock: ChaosClock,
    /// Links that get worse for a while.
    degrade: ChaosDegrade,
    /// Latency spikes.
    lag: ChaosLag,
    /// Links that accept no messages for a while.
    clog: ChaosClog,
    /// Links that hold messages, and deliver them in one burst.
    hold: ChaosHold,
    /// Crashes that also erase the disk.
    wipe: ChaosWipe,
    /// Clean restarts with other settings.
    restart: ChaosRestart,
    /// Disks that return errors, lose or misplace writes, fill up or slow down.
    disk: ChaosDisk,
    /// Fault points in the protocol's code.
    chance: ChaosChance,
    /// Slow nodes.
    slow: ChaosSlow,
    /// Nodes that an operator adds and removes.
    membership: ChaosMembership,
}

/// A kind of fault: what a scenario says of one, and what it does in a run.
pub(crate) trait Kind {
    /// Checks what the types of its keys leave open.
    fn check(&self, _table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        Ok(())
    }

    /// What it claims of `[budget]`: nothing if its nodes lose nothing.
    fn claims(&self) -> &'static [Claim] {
        &[]
    }

    /// Where it says whom it strikes.
    fn whom(&self) -> Whom<'_> {
        Whom::Nodes
    }

    /// The words of its own keys that name participants, but for ends of links.
    fn words(&self) -> Vec<&String> {
        Vec::new()
    }

    /// Whether its nodes may be clients, by name.
    fn takes_clients(&self) -> bool {
        false
    }

    /// Whether it may strike nodes that are not in the cluster.
    fn takes_spares(&self) -> bool {
        false
    }

    /// How long it lasts, where `lasts` is what `for` says; `None`: until the calm.
    fn length(&self, lasts: Option<SpanRange>) -> Option<SpanRange> {
        lasts
    }

    /// Says in its own keys how long it lasts; false if `for` says that.
    fn set_length(&mut self, _length: Option<SpanRange>) -> bool {
        false
    }

    /// Whether it ends by itself, however long that takes.
    fn ends_by_itself(&self) -> bool {
        false
    }

    /// Settles whom it strikes; `None` if one of its words means nobody now.
    fn aim(&self, fault: &Fault, search: &mut Search<'_>) -> Option<Aim> {
        match self.whom() {
            Whom::Links(ends) => ends.aim(fault, search),
            Whom::Nodes | Whom::Own(_) => {
                let words = fault.nodes.as_ref().map_or(&[][..], Target::words);
                search.members(words, self.takes_clients()).map(Aim::Nodes)
            }
        }
    }

    /// Why it finds nobody.
    fn why_nobody(&self, fault: &Fault, _: &dyn System, _: &Operator) -> &'static str {
        nobody(fault)
    }

    /// Strikes. Returns what ends it; `None` if nothing ever does.
    fn strike(&self, aim: Aim, scene: &mut Scene<'_>) -> Option<Box<dyn InForce>>;
}

/// Where a kind of fault says whom it strikes.
pub(crate) enum Whom<'a> {
    /// In `nodes`.
    Nodes,
    /// In keys of its own table, called so in a sentence.
    Own(&'static str),
    /// In `nodes`, all links of which it strikes, or in its own table as these links.
    Links(Ends<'a>),
}

/// What `[chaos]` says of one kind of fault.
pub(crate) trait Drawn: Clone {
    /// The mean time between two faults.
    fn every(&self) -> Span;

    /// Checks what the types of its keys leave open.
    fn check(&self, _table: &TableCheck<'_>) -> Result<(), ScenarioError> {
        Ok(())
    }

    /// The faults of one storm. Every draw comes from the stream of the kind.
    fn draw(&self, stage: &Stage<'_>) -> Vec<Fault>;

    /// The table for one seed of a swarm. Nothing lasts longer or is worse than it says.
    fn with(self, intensity: Intensity) -> Self;
}

/// Why the words of a fault mean nobody.
fn nobody(fault: &Fault) -> &'static str {
    let spare = fault.words().any(|word| word == "spare");
    if spare { "no spare is left" } else { "no node is in that role" }
}

/// A fault that has struck and has not ended.
pub(crate) trait InForce {
    /// Goes on when an alarm comes that it has set; returns whether it is over.
    fn go_on(&mut self, _alarm: u32, _scene: &mut Scene<'_>) -> bool {
        false
    }

    /// Undoes what it did.
    fn end(&mut self, scene: &mut Scene<'_>);
}

/// What a fault has at hand when it strikes, goes on and ends.
pub(crate) struct Scene<'a> {
    pub(crate) system: &'a mut dyn System,
    pub(crate) operator: &'a mut Operator,
    pub(crate) speeds: &'a mut Speeds,
    /// Its place in the plan: under this number the system knows what it does.
    pub(crate) number: u32,
    pub(crate) name: &'a str,
    /// Its name, as the digest has it.
    pub(crate) id: u64,
    /// What brings about what it does now: its beginning, or its end.
    pub(crate) cause: EventId,
    /// When it ends at the latest.
    pub(crate) until: Time,
    /// Draws whom it strikes.
    pub(crate) whom: &'a mut Stream,
    /// Draws what it does to them.
    pub(crate) effect: &'a mut Stream,
}

impl Scene<'_> {
    /// Lets the fault go on after a while.
    pub(crate) fn set_alarm(&mut self, after: Span, alarm: u32) {
        let at = self.system.now() + after;
        self.system.schedule(at, Alarm::GoOn { fault: self.number, alarm });
    }

    /// Records that the fault goes on in another way.
    pub(crate) fn record_turn(&mut self, words: fmt::Arguments<'_>) {
        let (kind, name) = (EventKind::Turn { fault: self.number }, self.name);
        self.system.emit(kind, self.cause, self.id, format_args!("{name} turns: {words}"));
    }
}

/// Nodes that a fault keeps down, or paused, until it ends.
struct Held(Vec<NodeId>);

impl InForce for Held {
    fn end(&mut self, scene: &mut Scene<'_>) {
        for node in &self.0 {
            scene.system.release(*node, scene.number, scene.cause);
        }
    }
}
