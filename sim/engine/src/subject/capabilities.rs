//! The ways in which the runs of a [`Subject`](super::Subject) differ from those of Rust nodes.

/// What shrinking, explaining and the commands need to know about the runs of a protocol. By
/// default every field is false, which describes Rust nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Capabilities {
    /// A run takes seconds. squall then records events instead of repeating the run, shows
    /// progress, and searches with fewer runs.
    pub expensive_runs: bool,
    /// Nodes are processes that each run starts afresh from software on the host. They carry no
    /// state into the next run, and a debugger that is attached to squall cannot stop in them.
    pub external_processes: bool,
    /// The transport resends lost messages, so dropping a message may only delay it.
    pub retransmits: bool,
    /// Messages are bytes, without a kind that a trigger or a search could select.
    pub opaque_messages: bool,
    /// Nodes declare their marks and assertions during the run, so
    /// [`Subject::facts`](super::Subject::facts) does not list them.
    pub dynamic_properties: bool,
    /// A run can save its files and its syscall log; see [`OutputPaths`](super::OutputPaths).
    pub saves_files: bool,
    /// The subject predates `RunOptions::output_paths`, and expects the paths as keys of
    /// `plan.config`.
    #[doc(hidden)]
    pub output_paths_in_config: bool,
    /// The nodes' code may name any node of the cluster, so shrinking must remove none.
    #[doc(hidden)]
    pub fixed_nodes: bool,
}

impl Capabilities {
    /// The capabilities of real programs under the tracer.
    pub const PROGRAMS: Capabilities = Capabilities {
        expensive_runs: true,
        external_processes: true,
        retransmits: true,
        opaque_messages: true,
        dynamic_properties: true,
        saves_files: true,
        output_paths_in_config: false,
        fixed_nodes: false,
    };
}
