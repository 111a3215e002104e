//! `checks.allow`: the rules that a scenario may waive. Each rule detects vacuous runs, which pass
//! without testing what the scenario describes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A rule that reports an error or a warning when a set of runs tests less than its scenario
/// suggests.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Waiver {
    /// The scenario has faults, but none of them takes effect.
    NoFaults,
    /// Some of the scenario's faults never take effect.
    UnusedFaults,
    /// The client history is the only thing checked, but `cluster.clients` is omitted.
    NoClients,
    /// No operation succeeds.
    NoOperations,
    /// No read succeeds.
    NoReads,
    /// No write succeeds.
    NoWrites,
    /// One kind of operation never succeeds.
    FailingOperations,
    /// All operations end before the first fault, or no operation succeeds until the last fault has
    /// ended.
    IdleClients,
    /// A property is never checked.
    UncheckedProperties,
    /// A measure has a bound, but no samples.
    NoSamples,
    /// Several nodes run real programs, but none sends a packet and nothing else is checked.
    NoPackets,
    /// A real program serves none of its requests, although others of its kind serve theirs.
    IdleNodes,
    /// A real program keeps printing the same line after the faults have ended.
    RepeatedLines,
    /// A real program is restarted without a fault, or loses a process that may be its server.
    UnexpectedExit,
    /// A real program survives a panic or an uncaught exception.
    ThreadPanic,
    /// A real program has assertions that squall does not receive.
    UnreadAssertions,
    /// A real program uses a version of an Antithesis SDK that can drop assertions.
    OutdatedSdk,
    /// A fault selects a role that several nodes have, and any of them will do.
    AmbiguousRole,
    /// A real program has long polls or event streams, whose events squall cannot check.
    LongPolls,
}

impl Waiver {
    /// Every rule that can be waived.
    pub const ALL: &[Waiver] = &[
        Waiver::NoFaults,
        Waiver::UnusedFaults,
        Waiver::NoClients,
        Waiver::NoOperations,
        Waiver::NoReads,
        Waiver::NoWrites,
        Waiver::FailingOperations,
        Waiver::IdleClients,
        Waiver::UncheckedProperties,
        Waiver::NoSamples,
        Waiver::NoPackets,
        Waiver::IdleNodes,
        Waiver::RepeatedLines,
        Waiver::UnexpectedExit,
        Waiver::ThreadPanic,
        Waiver::UnreadAssertions,
        Waiver::OutdatedSdk,
        Waiver::AmbiguousRole,
        Waiver::LongPolls,
    ];

    /// Returns the rule's name as written in `checks.allow`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Waiver::NoFaults => "no-faults",
            Waiver::UnusedFaults => "unused-faults",
            Waiver::NoClients => "no-clients",
            Waiver::NoOperations => "no-operations",
            Waiver::NoReads => "no-reads",
            Waiver::NoWrites => "no-writes",
            Waiver::FailingOperations => "failing-operations",
            Waiver::IdleClients => "idle-clients",
            Waiver::UncheckedProperties => "unchecked-properties",
            Waiver::NoSamples => "no-samples",
            Waiver::NoPackets => "no-packets",
            Waiver::IdleNodes => "idle-nodes",
            Waiver::RepeatedLines => "repeated-lines",
            Waiver::UnexpectedExit => "unexpected-exit",
            Waiver::ThreadPanic => "thread-panic",
            Waiver::UnreadAssertions => "unread-assertions",
            Waiver::OutdatedSdk => "outdated-sdk",
            Waiver::AmbiguousRole => "ambiguous-role",
            Waiver::LongPolls => "long-polls",
        }
    }

    /// Returns the rule with the given name, if there is one.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Waiver> {
        Waiver::ALL.iter().copied().find(|rule| rule.name() == name)
    }
}
