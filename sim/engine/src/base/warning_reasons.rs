//! The reason codes of advisory warnings, which are reported but fail no test.

/// A node no longer reads its messages.
pub(crate) const STOPPED_SERVING: &str = "stopped-serving";
/// A session broke because its sender exceeded `network.stream.buffer`.
pub(crate) const STREAM_OVERFLOW: &str = "stream-overflow";
/// A node passed the name of a slot to an operation on single files.
pub(crate) const SLOT_AS_FILE: &str = "slot-as-file";
/// Several nodes had the role that a fault selects, and none had the highest term.
pub(crate) const AMBIGUOUS_ROLE: &str = "ambiguous-role";
/// The selectors of a partition's groups resolved to the same node.
pub(crate) const OVERLAPPING_GROUPS: &str = "overlapping-groups";
/// `convergent` held, although a write was lost or never read back.
pub(crate) const UNCONFIRMED_WRITES: &str = "unconfirmed-writes";
/// A real program made a syscall that squall refuses.
const REFUSED_SYSCALL: &str = "refused-syscall";
/// A real program reported assertions that it had not declared.
const NO_CATALOG: &str = "no-assertion-catalog";
/// A real program violated a property that `checks.always` leaves out.
const UNCHECKED: &str = "unchecked-violation";

pub(crate) const ADVISORY: &[&str] = &[
    STOPPED_SERVING,
    STREAM_OVERFLOW,
    SLOT_AS_FILE,
    AMBIGUOUS_ROLE,
    OVERLAPPING_GROUPS,
    UNCONFIRMED_WRITES,
    REFUSED_SYSCALL,
    NO_CATALOG,
    UNCHECKED,
    // Signs that a real program is not healthy.
    "idle-nodes",
    "loopback-only",
    "no-packets",
    "outdated-sdk",
    "repeated-lines",
    "thread-panic",
    "unexpected-exit",
    // What a real program did is right or wrong, depending on a key that the scenario lacks.
    "ambiguous-exit",
    "ambiguous-request",
];

/// The reason codes of notes, which say what a run has not checked.
pub(crate) const NOTES: &[&str] = &[
    "ended-processes",
    "failed-requests",
    "long-polls",
    "open-requests",
    "periodic-lines",
    "stopped-clients",
    "stopped-loop",
    "unmatched-requests",
];
