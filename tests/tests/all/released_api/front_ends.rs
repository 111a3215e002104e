//! Every public path of `squall` and of the crates for the CLI, the replay, programs and scenarios.

use squall::Either::{Left as _, Right as _};
use squall::channel::{
    Closed as _, Kept as _, OneshotReceiver as _, OneshotSender as _, Promise as _, Receiver as _,
    Sender as _, Shower as _, WatchReceiver as _, WatchSender as _, Watcher as _, WeakSender as _,
    bounded as _, oneshot as _, unbounded as _, watch as _,
};
use squall::example::Message::{Ask as _, Copy as _, Tell as _};
use squall::example::{Copies as _, Message as _, Replica as _};
use squall::guide::{
    catalogue as _, checks as _, ci as _, coming_from as _, determinism as _, exit_codes as _,
    failures as _, faults as _, first_protocol as _, glossary as _, histories as _, hosting as _,
    limits as _, maelstrom as _, programs as _, protocols as _, replay as _, running as _,
    scenarios as _, shrinking as _, sweeping as _, tasks as _, time_and_disk as _,
};
use squall::models::{
    AuditedBank as _, AuditedBankAnswer as _, AuditedBankOp as _, Balance as _, Bank as _,
    BankAnswer as _, BankOp as _, CasRegister as _, CasRegisterAnswer as _, CasRegisterOp as _,
    Cell as _, Container as _, ContainerAnswer as _, ContainerOp as _, Counter as _,
    CounterAnswer as _, CounterOp as _, Datum as _, Discipline as _, Draws as _, Epoch as _,
    Fifo as _, Generate as _, Greatest as _, GrowingSet as _, GrowingSetAnswer as _,
    GrowingSetOp as _, Held as _, Id as _, Key as _, Kind as _, Kv as _, KvAnswer as _, KvOp as _,
    Lease as _, LeaseAnswer as _, LeaseOp as _, Level as _, Lifo as _, List as _, ListAppend as _,
    Lock as _, LockAnswer as _, LockOp as _, Log as _, LogAnswer as _, LogOp as _, Model as _,
    MultiRegister as _, MultiRegisterAnswer as _, MultiRegisterOp as _, NextId as _,
    PriorityQueue as _, Queue as _, Register as _, RegisterAnswer as _, RegisterOp as _,
    RegisterTxn as _, Semaphore as _, Set as _, SetAnswer as _, SetOp as _, Single as _,
    Stack as _, TextKv as _, TextKvAnswer as _, TextKvOp as _, Transact as _, TransactAnswer as _,
    TransactOp as _, TransactStep as _, TxnOp as _, UniqueIds as _, Whole as _,
};
use squall::prelude::{
    Bank as _, BankAnswer as _, BankOp as _, Boot as _, Breach as _, CasRegister as _,
    CasRegisterAnswer as _, CasRegisterOp as _, Change as _, Cluster as _, ConfigError as _,
    Consistency as _, ContainerAnswer as _, ContainerOp as _, Context as _, Counter as _,
    CounterAnswer as _, CounterOp as _, Derived as _, Deserialize as _, Disk as _, DiskAccess as _,
    DiskError as _, Draws as _, Envelope as _, EventId as _, Fate as _, Formula as _, Gauge as _,
    Generate as _, HistoryOf as _, Id as _, Isolation as _, JsonSchema as _, Key as _, Kind as _,
    Kv as _, KvAnswer as _, KvOp as _, Latency as _, LatencyTable as _, Level as _, Links as _,
    LocalTime as _, Loss as _, Measure as _, Model as _, Moment as _, MultiRegister as _,
    MultiRegisterAnswer as _, MultiRegisterOp as _, NetworkModel as _, Never as _, NextId as _,
    NoClients as _, Node as _, NodeId as _, Nodes as _, Process as _, Properties as _,
    Protocol as _, Queue as _, Ratio as _, Reconfigured as _, Register as _, RegisterAnswer as _,
    RegisterOp as _, Reply as _, ReplyOf as _, Request as _, RequestOf as _, Serialize as _,
    Session as _, Span as _, SpanRange as _, Stream as _, TextKv as _, TextKvAnswer as _,
    TextKvOp as _, Ticket as _, Time as _, UniqueIds as _, Unit as _, Unsynced as _, View as _,
    WallTime as _, World as _, at_rest as _, hashed as _, scenario as _,
};
use squall::runtime::{
    Sleep as _, Timeout as _, now as _, random as _, sleep as _, spawn as _, timeout as _,
};
use squall::strategies::{Case as _, Plans as _, Tree as _};
use squall::{
    Alarm as _, ByDebug as _, Catalogue as _, Check as _, Console as _, Either as _, Elapsed as _,
    Exit as _, Handle as _, Harness as _, Message as _, Programs as _, TaskNode as _, channel as _,
    check as _, check_histories as _, engine as _, example as _, guide as _, main as _,
    models as _, prelude as _, programs as _, proptest as _, run_command as _, runtime as _,
    scenario as _, schemars as _, serde as _, strategies as _, task_node as _,
};
use squall_cli::Exit::{
    Fine as _, Internal as _, Interrupted as _, Nondeterministic as _, Undecided as _, Usage as _,
    Violated as _,
};
use squall_cli::{
    Catalogue as _, Console as _, Exit as _, Measure as _, main as _, run_command as _,
};
use squall_programs::Answer::{Key as _, Lock as _, Set as _};
use squall_programs::Client::{Etcd as _, Http as _, Lines as _, Redis as _};
use squall_programs::Message::{Answer as _, Ask as _, Packet as _, Said as _};
use squall_programs::Operation::{Key as _, Lock as _, Set as _};
use squall_programs::Threads::{InOrder as _, Shuffled as _};
use squall_programs::Timer::{Ended as _, Patience as _, Service as _, Wake as _};
use squall_programs::maelstrom::Answer::{
    Done as _, Elements as _, Key as _, Lists as _, Log as _, Registers as _, Said as _, Sum as _,
};
use squall_programs::maelstrom::Message::{Answer as _, Ask as _, Line as _};
use squall_programs::maelstrom::Operation::{
    Add as _, Broadcast as _, Count as _, Echo as _, Generate as _, Key as _, Log as _, Read as _,
    Txn as _,
};
use squall_programs::maelstrom::Topology::{
    Grid as _, Line as _, Total as _, Tree as _, Tree2 as _, Tree3 as _, Tree4 as _,
};
use squall_programs::maelstrom::Workload::{
    Broadcast as _, Echo as _, GCounter as _, GSet as _, Kafka as _, LinKv as _, PnCounter as _,
    TxnListAppend as _, TxnRwRegister as _, UniqueIds as _,
};
use squall_programs::maelstrom::{
    Answer as _, Clients as _, Config as _, Maelstrom as _, Message as _, Node as _,
    Operation as _, Topology as _, Workload as _, subject as _,
};
use squall_programs::{
    Answer as _, Bytes as _, Client as _, Config as _, Message as _, Operation as _, Program as _,
    ProgramConfig as _, Programs as _, Ready as _, Role as _, Said as _, Service as _,
    Threads as _, Timer as _, maelstrom as _, subject as _, take_part as _,
};
use squall_replay::Asks::{
    Delay as _, Export as _, Filter as _, GoMark as _, Goto as _, Help as _, Search as _,
    SetMark as _, WhatIf as _,
};
use squall_replay::Base::{Lane as _, Mark as _, Previous as _, Start as _};
use squall_replay::Change::{Anew as _, Crash as _, Delay as _, Drop as _};
use squall_replay::Cone::{After as _, Before as _, Concurrent as _, Here as _};
use squall_replay::Depth::{None as _, Palette as _, Sixteen as _, True as _};
use squall_replay::Export::{Mermaid as _, Svg as _, Text as _};
use squall_replay::Format::{
    Dot as _, JepsenEdn as _, JsonLines as _, Mermaid as _, Perfetto as _, Shiviz as _,
};
use squall_replay::Group::{Each as _, Kind as _, Zone as _};
use squall_replay::Keep::{Both as _, Concurrent as _, Future as _, Past as _};
use squall_replay::Key::{
    BackTab as _, Backspace as _, Char as _, Ctrl as _, Down as _, End as _, Enter as _,
    Escape as _, Home as _, Left as _, PageDown as _, PageUp as _, Right as _, Tab as _, Up as _,
};
use squall_replay::Need::{Needed as _, Spare as _, Untried as _};
use squall_replay::Panel::{
    Event as _, Faults as _, History as _, Invariants as _, Net as _, State as _,
};
use squall_replay::ReadError::{Cut as _, Foreign as _, Line as _, Unreadable as _};
use squall_replay::Reply::{
    Clip as _, Copy as _, Export as _, Keep as _, Other as _, Quit as _, Redraw as _, Run as _,
    Show as _, Story as _, Suspend as _,
};
use squall_replay::Status::{Down as _, Paused as _, Up as _};
use squall_replay::{
    Asks as _, Base as _, Change as _, Cone as _, Cones as _, Depth as _, Export as _,
    Findings as _, Format as _, Group as _, Jump as _, Keep as _, Key as _, Lane as _, Look as _,
    Need as _, Options as _, Panel as _, Part as _, Query as _, QueryError as _, ReadError as _,
    Recording as _, Reply as _, Runner as _, SMALLEST as _, Saved as _, Session as _, Share as _,
    Status as _, Taker as _, Told as _, Tried as _, View as _, as_svg as _, as_text as _,
    columns as _, export as _, help as _, is_small as _, keys as _, page as _, picture as _,
    press as _, read as _, restore as _, short_name as _, show as _, story as _,
};
use squall_scenarios::{catalogue as _, with_programs as _};
