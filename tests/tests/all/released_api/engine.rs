//! Every public path of `squall-engine`.

use squall_engine::chance::Chances as _;
use squall_engine::chaos::{FAULTS_MAX as _, storm as _};
use squall_engine::clock::{Clock as _, FASTEST as _, SLOWEST as _, Strobe as _, WALL_EPOCH as _};
use squall_engine::decider::{Decider as _, Seeded as _};
use squall_engine::derived::Formula::{Each as _, PerNodeSecond as _, PerSecond as _, Ratio as _};
use squall_engine::derived::{
    COUNTS as _, Derived as _, Formula as _, OF_CLIENTS as _, OF_NODES as _, Quantity as _,
};
use squall_engine::digest::{Digest as _, FixedHasher as _};
use squall_engine::disk::DiskError::{Corrupt as _, Failed as _, Full as _};
use squall_engine::disk::SyncFate::{Durable as _, Failed as _, Lie as _};
use squall_engine::disk::{
    Disk as _, DiskAccess as _, DiskError as _, Log as _, SECTOR as _, Slot as _, SyncFate as _,
    Ticket as _,
};
use squall_engine::effect::Effect::{
    Broadcast as _, CancelTimer as _, Plain as _, Send as _, SetTimer as _,
};
use squall_engine::effect::PlainEffect::{
    Broken as _, Change as _, Count as _, Done as _, FileSynced as _, Halt as _, Mark as _,
    Note as _, Sample as _, SyncBegun as _, Synced as _, Unhandled as _,
};
use squall_engine::effect::{
    Effect as _, Outbox as _, PlainEffect as _, PlainOutbox as _, Staged as _, Timed as _,
};
use squall_engine::event::EventKind::{
    Begin as _, Calm as _, Crash as _, Deliver as _, Effect as _, End as _, Idle as _, Invoke as _,
    Lost as _, Operate as _, Pause as _, Resend as _, Resume as _, Retry as _, Session as _,
    Skip as _, Start as _, Synced as _, TimedOut as _, Timer as _, Turn as _,
};
use squall_engine::event::{Event as _, EventKind as _};
use squall_engine::harness::Harness as _;
use squall_engine::host::Input::{Disk as _, Message as _, Session as _, Start as _, Timer as _};
use squall_engine::host::{
    Host as _, HostError as _, Input as _, MessageOf as _, Native as _, Seat as _, TimerOf as _,
};
use squall_engine::ids::{EventId as _, LocalTime as _, NodeId as _, Time as _, WallTime as _};
use squall_engine::latency::{LatencyTable as _, exponential as _};
use squall_engine::measure::Distribution as _;
use squall_engine::monitor::Form::{Always as _, Eventually as _, Sometimes as _};
use squall_engine::monitor::Moment::{Down as _, Mark as _, Rest as _};
use squall_engine::monitor::Opinion::{Broken as _, Holds as _, Undecided as _};
use squall_engine::monitor::{
    Breach as _, Form as _, Gauge as _, HistoryOf as _, Moment as _, Opinion as _, Past as _,
    Properties as _, World as _, at_rest as _,
};
use squall_engine::network::Loss::{
    Congested as _, Corrupted as _, Cut as _, Down as _, Dropped as _, Full as _, Nobody as _,
    Overflow as _, Reset as _,
};
use squall_engine::network::Worsening::{Clog as _, Degrade as _, Hold as _, Lag as _};
use squall_engine::network::{
    ALL_SIDES as _, Course as _, Cut as _, EVERYWHERE as _, Envelope as _, Fate as _,
    GROUPS_MAX as _, Graph as _, LinkSet as _, Loss as _, Network as _, NetworkModel as _,
    Partial as _, Passage as _, Ring as _, Worsening as _,
};
use squall_engine::node::Session::{Down as _, Up as _};
use squall_engine::node::{
    Context as _, DiskError as _, Never as _, Node as _, Peers as _, Session as _, Ticket as _,
};
use squall_engine::plan::NamedFate::{After as _, Drop as _};
use squall_engine::plan::{
    NamedFate as _, Override as _, PLAN_VERSION as _, Plan as _, PlannedOperation as _,
    Planner as _, Reseed as _,
};
use squall_engine::protocol::Change::{Add as _, Remove as _};
use squall_engine::protocol::Links::{Datagram as _, Stream as _};
use squall_engine::protocol::Reconfigured::{Ask as _, Done as _, Refused as _};
use squall_engine::protocol::{
    Boot as _, Change as _, Cluster as _, ConfigError as _, Links as _, Measure as _,
    NoClients as _, NoOperation as _, Protocol as _, Reconfigured as _, Reply as _, ReplyOf as _,
    Request as _, RequestOf as _, Service as _,
};
use squall_engine::pulse::Outside::{
    Ask as _, Beginning as _, Drop as _, Node as _, Property as _, Text as _, View as _,
};
use squall_engine::pulse::{Outside as _, Pulse as _};
use squall_engine::run::Ending::{OutOfSteps as _, Passed as _, Undecided as _, Violated as _};
use squall_engine::run::{
    Ending as _, Observer as _, Outcome as _, Unwatched as _, run as _, run_plan as _,
};
use squall_engine::scenario::bound::Bound::{Number as _, Rate as _, Ratio as _, Span as _};
use squall_engine::scenario::bound::Unit::{Number as _, Rate as _, Ratio as _, Span as _};
use squall_engine::scenario::bound::{Bound as _, Number as _, Unit as _};
use squall_engine::scenario::budget::Claim::{Cut as _, Down as _, Wiped as _};
use squall_engine::scenario::budget::{
    Budget as _, Claim as _, DRAWN as _, Excess as _, claims as _,
};
use squall_engine::scenario::document::{CELLS_MAX as _, Cell as _, Document as _};
use squall_engine::scenario::error::{Position as _, ScenarioError as _, nearest as _};
use squall_engine::scenario::facts::{
    Facts as _, Form as _, ISOLATION as _, LATENCY as _, MeasureFact as _, PANIC as _,
    PROGRESS as _, PropertyFact as _, ROLES as _, SERVICE as _,
};
use squall_engine::scenario::fault::ClientSide::{Both as _, Follow as _, Stay as _};
use squall_engine::scenario::fault::FaultKind::{
    Chance as _, Clock as _, Clog as _, Crash as _, Degrade as _, Disk as _, Hold as _, Join as _,
    Lag as _, Membership as _, Partition as _, Pause as _, Restart as _, Slow as _, Wipe as _,
};
use squall_engine::scenario::fault::Point::{
    AfterSend as _, AfterSync as _, BeforeSend as _, BeforeSync as _,
};
use squall_engine::scenario::fault::Shape::{
    Bridge as _, Flapping as _, Halves as _, IsolateOne as _, MajoritiesRing as _, Minority as _,
    OneWay as _, OneWayReceive as _, OneWaySend as _, RandomGraph as _, RandomSplit as _,
    Rolling as _, Swizzle as _, Zone as _,
};
use squall_engine::scenario::fault::Target::{Many as _, One as _};
use squall_engine::scenario::fault::Unsynced::{
    Drop as _, Keep as _, Random as _, Reorder as _, Tear as _,
};
use squall_engine::scenario::fault::{
    Chance as _, ClientSide as _, Clock as _, Clog as _, Crash as _, Degrade as _, Disk as _,
    Ends as _, Fault as _, FaultKind as _, Hold as _, Join as _, Lag as _, Membership as _,
    Partition as _, Pause as _, Point as _, Restart as _, Shape as _, Slow as _, Stall as _,
    Strobe as _, TOLD as _, Target as _, Trigger as _, Unsynced as _, Wipe as _, name_faults as _,
};
use squall_engine::scenario::roster::Roster as _;
use squall_engine::scenario::schema::{
    FAULTS_EXAMPLE as _, KeyDoc as _, TableDoc as _, config_keys as _, fault_keys as _,
    fault_kinds as _, schema as _, tables as _,
};
use squall_engine::scenario::tables::Arrivals::{Closed as _, Even as _, Poisson as _};
use squall_engine::scenario::tables::By::{Kind as _, Node as _};
use squall_engine::scenario::tables::Consistency::{
    Causal as _, Convergent as _, Linearizable as _, MonotonicReads as _, MonotonicWrites as _,
    None as _, Pram as _, ReadYourWrites as _, Sequential as _, WritesFollowReads as _,
};
use squall_engine::scenario::tables::Extent::{Cluster as _, Node as _, Zone as _};
use squall_engine::scenario::tables::Isolation::{At as _, None as _};
use squall_engine::scenario::tables::Latency::{
    Constant as _, Exponential as _, LogNormal as _, Uniform as _,
};
use squall_engine::scenario::tables::Nodes::{Count as _, Kinds as _};
use squall_engine::scenario::tables::ZoneLatencies::{
    OneDatacentre as _, ThreeContinents as _, ThreeZones as _,
};
use squall_engine::scenario::tables::Zones::{Dealt as _, Named as _};
use squall_engine::scenario::tables::{
    Arrivals as _, Bandwidth as _, Bounds as _, By as _, Chaos as _, ChaosChance as _,
    ChaosClock as _, ChaosClog as _, ChaosCrash as _, ChaosDegrade as _, ChaosDisk as _,
    ChaosHold as _, ChaosLag as _, ChaosMembership as _, ChaosPartition as _, ChaosPause as _,
    ChaosRestart as _, ChaosSlow as _, ChaosWipe as _, Checks as _, Clocks as _, Cluster as _,
    Consistency as _, Disk as _, Expect as _, Extent as _, Heading as _, Isolation as _,
    Latency as _, Limits as _, Link as _, Network as _, Nodes as _, Phase as _, Priorities as _,
    Reordering as _, Retry as _, RoleBounds as _, Scenario as _, Streams as _, Workload as _,
    ZoneLatencies as _, Zones as _,
};
use squall_engine::scenario::target::Word::{
    All as _, Bound as _, It as _, Kind as _, Name as _, Others as _, Random as _, Role as _,
    Spare as _, Zone as _,
};
use squall_engine::scenario::target::{Target as _, Word as _};
use squall_engine::scenario::validate::{PARTICIPANTS_MAX as _, validate as _};
use squall_engine::scenario::{
    CELLS_MAX as _, Cell as _, Document as _, Facts as _, Position as _, Roster as _,
    Scenario as _, ScenarioError as _, bound as _, budget as _, document as _, error as _,
    facts as _, fault as _, roster as _, schema as _, tables as _, target as _, validate as _,
};
use squall_engine::sim::Overflow::{Effects as _, Events as _, InFlight as _};
use squall_engine::sim::Progress::{
    Failed as _, Held as _, NotDue as _, NotReached as _, Reached as _,
};
use squall_engine::sim::{
    Brief as _, InPhase as _, Made as _, OverTime as _, Overflow as _, Oversight as _,
    Pending as _, PhaseStats as _, Progress as _, Reported as _, Sent as _, Sim as _,
    Standing as _, Stats as _, Strike as _, Sums as _, Tally as _, Track as _, Violation as _,
};
use squall_engine::storm::Alarm::{
    Begin as _, BeginLast as _, End as _, GiveUp as _, GoOn as _, Operator as _,
};
use squall_engine::storm::Step::{Send as _, Sync as _, SyncBegun as _};
use squall_engine::storm::{
    Alarm as _, HandlerInput as _, Slowness as _, Step as _, Storm as _, Strike as _, System as _,
};
use squall_engine::stream::StreamKind::{
    Chance as _, Chaos as _, Client as _, Clock as _, Disk as _, Fault as _, Network as _,
    Node as _, Vary as _, Workload as _,
};
use squall_engine::stream::{
    Stream as _, StreamKind as _, hashed as _, keyed_words as _, name_id as _,
};
use squall_engine::subject::{
    Decisions as _, Finding as _, Of as _, PlanError as _, Planner as _, Report as _, Subject as _,
};
use squall_engine::trace::Line::{
    Event as _, Header as _, Operation as _, Outcome as _, Sides as _, View as _,
};
use squall_engine::trace::{
    Header as _, Line as _, Plain as _, Reader as _, Recorded as _, Recorder as _, Scene as _,
    Shown as _, Sides as _, TRACE_VERSION as _,
};
use squall_engine::units::{
    Bytes as _, DataRate as _, DriftRange as _, FactorRange as _, NonZeroSpan as _, ONCE as _,
    OffsetRange as _, Rate as _, Ratio as _, Span as _, SpanRange as _, stretched as _,
};
use squall_engine::view::View as _;
use squall_engine::{
    chance as _, chaos as _, clock as _, decider as _, derived as _, digest as _, disk as _,
    effect as _, event as _, harness as _, host as _, ids as _, latency as _, measure as _,
    monitor as _, network as _, node as _, plan as _, protocol as _, pulse as _, run as _,
    scenario as _, sim as _, storm as _, stream as _, subject as _, trace as _, units as _,
    view as _,
};
