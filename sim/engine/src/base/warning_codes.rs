//! The registry of warnings: the code, severity and explanation of each. `checks.allow`,
//! `checks.deny`, their schemas and `squall describe warnings` are generated from it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What a warning leads to, unless `checks.allow` or `checks.deny` names its code.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// The runs tested nothing, so they fail as a set even though each one passed.
    Vacuous,
    /// Commands print the warning, and a test of a Rust protocol fails.
    Mistake,
    /// Commands and tests print the warning.
    Warning,
    /// Only files of earlier releases contain the warning.
    Retired,
    /// Like `Retired`, for former notes about what a run did not check. Reports omit these notes.
    RetiredNote,
}

/// Defines [`Waiver`]. The doc comment of a code is its explanation for users.
macro_rules! warning_codes {
    ($($(#[doc = $doc:literal])+ $Code:ident = $name:literal, $severity:ident;)+) => {
        /// The code of a warning or of a vacuity rule, as written in `checks.allow`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[derive(Serialize, Deserialize, JsonSchema)]
        #[non_exhaustive]
        pub enum Waiver {
            $($(#[doc = $doc])+ #[serde(rename = $name)] $Code,)+
        }

        impl Waiver {
            /// Every code.
            pub const ALL: &[Waiver] = &[$(Waiver::$Code),+];

            /// The valid entries of `checks.deny`.
            pub(crate) const DENIABLE: &[&str] = &[ALL_WARNINGS, $($name),+];

            /// Returns the code as written in `checks.allow`.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Waiver::$Code => $name,)+
                }
            }

            #[doc(hidden)]
            #[must_use]
            pub const fn severity(self) -> Severity {
                match self {
                    $(Waiver::$Code => Severity::$severity,)+
                }
            }

            #[doc(hidden)]
            #[must_use]
            pub fn explanation(self) -> &'static str {
                let text = match self {
                    $(Waiver::$Code => concat!($($doc),+),)+
                };
                text.trim_start()
            }
        }
    };
}

/// In `checks.deny`, this entry denies every warning that `checks.allow` does not list.
pub(crate) const ALL_WARNINGS: &str = "warnings";

// Append new codes: the order of the released variants is public.
warning_codes! {
    /// The scenario has faults, but none of them took effect. Allowing this code also allows
    /// `unused-faults`.
    NoFaults = "no-faults", Vacuous;
    /// A fault in `[[faults]]` never took effect, or the scenario's settings prevent a kind of
    /// fault that `[chaos]` requests.
    UnusedFaults = "unused-faults", Warning;
    /// The protocol has clients, but `cluster.clients` is omitted. This is downgraded to a warning
    /// if the scenario has other checks, or does not check the clients' history.
    NoClients = "no-clients", Vacuous;
    /// No operation succeeded.
    NoOperations = "no-operations", Vacuous;
    /// No read succeeded. This is downgraded to a warning if clients invoked no reads.
    NoReads = "no-reads", Vacuous;
    /// No write succeeded. This is downgraded to a warning if clients invoked no writes.
    NoWrites = "no-writes", Vacuous;
    /// One kind of operation never succeeded. The runs are vacuous if the model declares no
    /// `READS`.
    FailingOperations = "failing-operations", Warning;
    /// All operations ended before the first fault, or none succeeded until the last fault had
    /// ended.
    IdleClients = "idle-clients", Warning;
    /// A property was never checked. For example, `checks.eventually` lists it, but the scenario
    /// has no calm. A scenario that has no checks at all gets this code as a warning.
    UncheckedProperties = "unchecked-properties", Vacuous;
    /// A measure has a bound, but no samples.
    NoSamples = "no-samples", Vacuous;
    /// Real programs had no traffic, and no client, command or assertion checked them. Add
    /// `--request` or a driver. This is downgraded to a warning if `checks.sometimes` lists
    /// anything besides `restart`.
    NoPackets = "no-packets", Vacuous;
    /// A server did not recover. One of its routes kept failing after the faults ended, or a port
    /// did not accept squall's connection after the run. `checks.responds_within` makes that a
    /// violation.
    IdleNodes = "idle-nodes", Warning;
    /// No longer reported: a real program kept printing the same line.
    RepeatedLines = "repeated-lines", Retired;
    /// A process died of a crash signal and was replaced, or a program with `restart` failed before
    /// any fault. Allowing this code also allows `ambiguous-exit`.
    UnexpectedExit = "unexpected-exit", Warning;
    /// A real program survived a panic or an uncaught exception. `fail_on = ["{panic}"]` makes that
    /// a violation. One that only concurrent requests cause violates `workload`, unless this code
    /// is allowed.
    ThreadPanic = "thread-panic", Warning;
    /// A real program has assertions that squall does not receive.
    UnreadAssertions = "unread-assertions", Warning;
    /// A real program uses a version of an Antithesis SDK that can drop assertions.
    OutdatedSdk = "outdated-sdk", Warning;
    /// Several nodes had the role that a fault selects. They tied on `term` or `epoch`, so the
    /// fault selected the first of them.
    AmbiguousRole = "ambiguous-role", Warning;
    /// No longer reported: a real program had long polls or event streams.
    LongPolls = "long-polls", RetiredNote;
    /// Requests never succeeded. This applies to the whole load, to an entry of `checks.requests`,
    /// or to a published port that returned only server errors. The row `requests` shows the
    /// responses.
    NoSuccessfulRequests = "no-successful-requests", Vacuous;
    /// No driver ever finished, so the drivers checked nothing.
    NoFinishedDrivers = "no-finished-drivers", Vacuous;
    /// An ordinary test fails even without faults. squall therefore cannot tell whether it recovers
    /// from them.
    FailsWithoutFaults = "fails-without-faults", Vacuous;
    /// A published port never responded, or only with a 4xx. `--request` names a better request.
    UnservedRoute = "unserved-route", Warning;
    /// A node sent a message to a node or client that does not exist.
    MessageToNobody = "message-to-nobody", Mistake;
    /// A timer fired in a node without `on_timer`.
    TimerUnhandled = "timer-unhandled", Mistake;
    /// Clients received messages, but `Protocol::answer` recognised none as a reply.
    AnswersUnheard = "answers-unheard", Mistake;
    /// A request that was sent once was answered `ok`, and then `failed`.
    AnswersConflict = "answers-conflict", Mistake;
    /// `[checks]` names a property that needs a kind of node which the cluster lacks.
    PropertyUnchecked = "property-unchecked", Mistake;
    /// Final reads failed while half or more of the nodes of a kind were permanently down, so lost
    /// writes would go unnoticed.
    FinalReadsUnanswered = "final-reads-unanswered", Mistake;
    /// A node no longer reads its messages, for example because a task has ended.
    StoppedServing = "stopped-serving", Warning;
    /// A session broke because its sender exceeded `network.stream.buffer`.
    StreamOverflow = "stream-overflow", Warning;
    /// A node passed the name of a slot to an operation on single files, which does nothing.
    SlotAsFile = "slot-as-file", Warning;
    /// The selectors of a partition's groups resolved to the same node.
    OverlappingGroups = "overlapping-groups", Warning;
    /// `convergent` held, although a write was lost or never read back.
    UnconfirmedWrites = "unconfirmed-writes", Warning;
    /// A real program never became ready while half or more of the nodes of a kind were permanently
    /// down.
    ReadinessUnchecked = "readiness-unchecked", Warning;
    /// A recovery check has no verdict. `checks.recovers_within` has none if operations did not
    /// succeed after the faults, but nodes were permanently down or `convergent` forbids further
    /// operations. `checks.responds_within` has none if a route had too few requests; a driver with
    /// `every` sends more.
    RecoveryUnchecked = "recovery-unchecked", Warning;
    /// A process ended and was not replaced, and the scenario does not say whether it was the
    /// server. Set `ready.port`, or start the server with `exec`.
    AmbiguousExit = "ambiguous-exit", Warning;
    /// Other nodes tried to reach a port that is bound only to 127.0.0.1. Bind it to 0.0.0.0.
    LoopbackOnly = "loopback-only", Warning;
    /// The probe of `ready` failed at the end of a run, while another node was down for good.
    Unhealthy = "unhealthy", Warning;
    /// A driver never finished, so its checks have no result.
    DriverInterrupted = "driver-interrupted", Warning;
    /// A file in a test template never runs, because its prefix is unknown.
    UnknownTestCommand = "unknown-test-command", Warning;
    /// Under `limits.stall`, a real program needed most of the run to start. Set
    /// `config.start = "ready"`.
    LateStart = "late-start", Warning;
    /// A real program reports assertions without declaring them, so one that is never reached goes
    /// unnoticed. List them in `checks.sometimes`.
    NoAssertionCatalog = "no-assertion-catalog", Warning;
    /// A real program violated a property that `checks.always` omits.
    UncheckedViolation = "unchecked-violation", Warning;
    /// A consistency violation may come from retries, which take effect twice unless the server
    /// deduplicates them. `workload.retry.attempts = 1` rules that out.
    RetriedOperations = "retried-operations", Warning;
    /// A real program made a syscall that squall does not emulate, and got an error.
    RefusedSyscall = "refused-syscall", Warning;
    /// A real program uses a feature that squall does not control, so runs of one seed can differ.
    NotRepeatable = "not-repeatable", Warning;
    /// A real program writes to large memory-mapped files. squall records only some versions of
    /// their unsynced pages, so a power loss cannot produce every possible state.
    SampledStores = "sampled-stores", Warning;
    /// A real program syncs files outside `volumes`. Either each boot resets those files, or disk
    /// faults do not affect them.
    SyncOutsideVolume = "sync-outside-volume", Warning;
    /// A yield point is in a very long loop. If the point is inside a spin lock, other threads
    /// starve.
    LongLoop = "long-loop", Warning;
    /// A point in `limits.preempt_at` or `limits.yield_at` is in no program or library that was
    /// loaded.
    UnmatchedPoint = "unmatched-point", Warning;
    /// A point in `limits.preempt_at` was never reached. The compiler may have inlined it.
    UnreachedPoint = "unreached-point", Warning;
    /// No longer reported: a request without a response may have been a long poll.
    AmbiguousRequest = "ambiguous-request", Retired;
    /// No longer reported: processes of a real program ended.
    EndedProcesses = "ended-processes", RetiredNote;
    /// No longer reported: the last requests of a route failed.
    FailedRequests = "failed-requests", RetiredNote;
    /// No longer reported: requests had no response at the end of the run.
    OpenRequests = "open-requests", RetiredNote;
    /// No longer reported: a real program printed a line at regular intervals.
    PeriodicLines = "periodic-lines", RetiredNote;
    /// No longer reported: a client stopped sending requests.
    StoppedClients = "stopped-clients", RetiredNote;
    /// No longer reported: a script stopped starting a command.
    StoppedLoop = "stopped-loop", RetiredNote;
    /// No longer reported: responses could not be matched with requests.
    UnmatchedRequests = "unmatched-requests", RetiredNote;
    /// A real program read a certificate that is not yet valid on the run's date. Set
    /// `clocks.start`.
    FutureCertificate = "future-certificate", Warning;
    /// A false `assume` discarded a run, which then has no verdict. This is downgraded to a warning
    /// if at most half of the runs were discarded.
    DiscardedRuns = "discarded-runs", Vacuous;
    /// A request stopped succeeding, also without faults. A quota or a rate limit may have run out.
    /// `fails-without-faults` in `checks.allow` or `checks.deny` covers this code too.
    StopsSucceeding = "stops-succeeding", Warning;
    /// After the faults, a service no longer uses another as it does without faults. A worker may
    /// have died or hung, but a failover or a lazy reconnect looks the same. If `checks.deny` names
    /// this code, a link that is still stuck after `checks.recovers_within` violates `serves`.
    StuckLinks = "stuck-links", Warning;
    /// No traffic reached a service after the boot, or squall only opened connections. Add
    /// `--request` or a driver.
    UnreachedServices = "unreached-services", Warning;
    /// Writes of a derived operation cannot be read back even without faults, so faults that lose
    /// them go unnoticed. If the data is meant to be volatile, set `read_back = ""`.
    VolatileWrites = "volatile-writes", Warning;
    /// After a fault, the data equals that of no sequential run, but no other rule applies. For
    /// example, a job has failed. If `checks.deny` names this code, that violates `workload`.
    PartialEffect = "partial-effect", Warning;
    /// In an experiment, a request had an effect although it was rejected. If `checks.deny` names
    /// this code, that violates `workload`.
    RejectedEffect = "rejected-effect", Warning;
    /// A container did not exit within its grace period, and was killed. Process 1 ignores a stop
    /// signal that it does not handle, and a shell does not pass it on.
    StopTimeout = "stop-timeout", Warning;
    /// The time ended before every experiment was tried. `squall test` continues with the remaining
    /// ones if it gets the same output directory.
    RemainingExperiments = "remaining-experiments", Warning;
    /// Some operations that write never succeeded, so no experiment could test them.
    FailingWrites = "failing-writes", Warning;
    /// Writes succeeded, but no read showed their effect, so a lost write would go unnoticed.
    NothingReadBack = "nothing-read-back", Warning;
    /// Concurrent requests left the same data as a sequential run, in which one of them gets a
    /// server error. If `checks.deny` names this code, that violates `workload`.
    SequentialError = "sequential-error", Warning;
    /// After an experiment, the rows of a database differ from those of every sequential run, but
    /// no read shows it. If `checks.deny` names this code, that violates `workload`.
    RowsDiffer = "rows-differ", Warning;
    /// A request got a 5xx or no response, or a read got a 404, only among concurrent requests. If
    /// `checks.deny` names this code, that violates `workload`.
    ConcurrentError = "concurrent-error", Warning;
    /// After a fault, another service accepted fewer HTTP calls on a route than without the fault,
    /// or new writes no longer cause a call. If `checks.deny` names this code, that violates
    /// `workload`.
    MissingCalls = "missing-calls", Warning;
    /// After a fault, a service recovered, but later than `checks.recovers_within`. If
    /// `checks.deny` names this code, that violates `workload`.
    SlowRecovery = "slow-recovery", Warning;
    /// While a member of a cluster was isolated, a read got data that an acknowledged write had
    /// replaced. If `checks.deny` names this code, that violates `workload`.
    StaleRead = "stale-read", Warning;
    /// A cluster lost an acknowledged write that had not reached its other members, or that was
    /// only in memory when all were killed. Asynchronous replication allows that. If `checks.deny`
    /// names this code, that violates `workload`.
    UnreplicatedWrite = "unreplicated-write", Warning;
    /// New work failed after a dependency had returned without its data. If `checks.deny` names
    /// this code, that violates `workload`.
    EmptyDependency = "empty-dependency", Warning;
    /// A handler sent a kind of `SEND_AFTER_SYNC`, and only then wrote and synced. If the message
    /// depends on that write, a crash between the two breaks its promise.
    SendBeforeWrite = "send-before-write", Warning;
    /// A node on tokio opened a file of the host, which no crash or disk fault affects.
    RealFile = "real-file", Mistake;
}

impl Waiver {
    /// Returns the code with the given name, if there is one.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Waiver> {
        Waiver::ALL.iter().copied().find(|code| code.name() == name)
    }

    /// Returns true if listing this code in `checks.allow` also allows the code `name`.
    #[doc(hidden)]
    #[must_use]
    pub fn includes(self, name: &str) -> bool {
        let weaker = match self {
            Waiver::NoFaults => Waiver::UnusedFaults,
            Waiver::UnexpectedExit => Waiver::AmbiguousExit,
            Waiver::FailsWithoutFaults => Waiver::StopsSucceeding,
            _ => self,
        };
        name == self.name() || name == weaker.name()
    }
}

impl Severity {
    /// Returns the severity of the code `name`. A user's own code counts as a mistake.
    #[must_use]
    pub fn of(name: &str) -> Severity {
        Waiver::from_name(name).map_or(Severity::Mistake, Waiver::severity)
    }
}
