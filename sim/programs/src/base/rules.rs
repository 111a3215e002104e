//! The rules that releases have added, and that stored plans of earlier releases lack.
//!
//! To add a rule, add a field here and a `PlanKey`. In `subject/plan_config.rs`, set the key in
//! `add_defaults` and read it in `take_rules`.

/// The rules under which a plan runs. A rule is off unless the plan has its `PlanKey`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules {
    /// Recovery is judged by tries that are compared with the control. This rule also covers the
    /// other changes of release 0.1.5 to clients: they follow redirects, reconnect after an unknown
    /// outcome, reduce large results, relate a call's arguments, and take `false` for a result.
    pub(crate) compares_recovery: bool,
    /// A failed assertion does not end the run.
    pub(crate) continues_after_assertions: bool,
    /// A thread that loops in a virtual machine waits for the stalled threads.
    pub(crate) releases_stalls: bool,
    /// The name server shuffles the addresses of a name.
    pub(crate) shuffles_addresses: bool,
    /// Only a container's first process gets the stop signal, and the name server omits the
    /// containers that are down.
    pub(crate) stops_like_docker: bool,
}
