//! Every public path of the protocol crates.

use squall_protocols::alerting::Bug::{NoStalenessMarkers as _, None as _, RestartResetsFor as _};
use squall_protocols::alerting::Message::{
    Alerts as _, Log as _, Notified as _, Notify as _, Samples as _, Scrape as _,
};
use squall_protocols::alerting::Participant::{
    Alertmanager as _, Pager as _, Prometheus as _, Target as _,
};
use squall_protocols::alerting::Rule::{Down as _, DownOrAbsent as _, Errors as _};
use squall_protocols::alerting::Timer::{
    Change as _, Evaluate as _, Flush as _, Maintenance as _, PushPull as _, Scrape as _,
    ScrapeOver as _, Turn as _,
};
use squall_protocols::alerting::{
    Alert as _, Alerting as _, Alertmanager as _, Bug as _, Config as _, Entry as _, Message as _,
    Pager as _, Participant as _, Prometheus as _, Rule as _, Summary as _, Target as _,
    Timer as _, subject as _,
};
use squall_protocols::balancing::Budget::{None as _, Tokens as _};
use squall_protocols::balancing::Bug::{
    EjectsWithoutLimit as _, ErrorsLookHealthy as _, HalfOpenLetsAllThrough as _,
    IgnoresLoadBound as _, KeepsQueue as _, NoHysteresis as _, NoSlowStart as _, None as _,
    OlderPlanOverwrites as _, OneBreaker as _, ResendsPosts as _, RetriesWithoutBudget as _,
};
use squall_protocols::balancing::Ended::{
    Busy as _, Done as _, Error as _, Late as _, Refused as _, Unknown as _,
};
use squall_protocols::balancing::Failure::{Busy as _, Error as _};
use squall_protocols::balancing::Member::{
    Backend as _, Balancer as _, Enactor as _, Registry as _,
};
use squall_protocols::balancing::Message::{
    Alive as _, Ask as _, Cancel as _, Ended as _, Job as _, Probe as _, Registry as _, Tell as _,
};
use squall_protocols::balancing::News::{
    Enact as _, Enacted as _, Fetch as _, List as _, Serves as _,
};
use squall_protocols::balancing::PageOp::{Get as _, Post as _};
use squall_protocols::balancing::Policy::{
    ConsistentHash as _, IpHash as _, LeastConnections as _, PowerOfTwo as _, RoundRobin as _,
    Shard as _, StaticRoundRobin as _,
};
use squall_protocols::balancing::Source::{Dns as _, Push as _};
use squall_protocols::balancing::Timer::{
    Attempt as _, Check as _, CheckOver as _, Deadline as _, Enact as _, Expire as _, Fetch as _,
    Heartbeat as _, Hedge as _, Outliers as _, Queue as _, Retry as _, Stage as _, Worker as _,
};
use squall_protocols::balancing::{
    Attempt as _, Backend as _, Backends as _, Balancer as _, Balancing as _, Breaker as _,
    Budget as _, Bug as _, Checks as _, Config as _, Discovery as _, Enactor as _, Ended as _,
    Failure as _, Hedge as _, Job as _, Member as _, Message as _, News as _, Outliers as _,
    PageAnswer as _, PageOp as _, Pages as _, Plan as _, Policy as _, Registry as _, Retry as _,
    Source as _, Stick as _, Ticket as _, Timer as _, Update as _, subject as _,
};
use squall_protocols::cache::Bug::{EverybodyFills as _, None as _, SetsWithoutLease as _};
use squall_protocols::cache::Member::{Cache as _, Store as _, Web as _};
use squall_protocols::cache::Message::{
    Ask as _, Delete as _, Deleted as _, Get as _, Hit as _, Load as _, Loaded as _, Miss as _,
    Set as _, Tell as _, Write as _, Written as _,
};
use squall_protocols::cache::Timer::{Again as _, Deadline as _, Resend as _};
use squall_protocols::cache::{
    Bug as _, Cache as _, Config as _, Lease as _, Member as _, Message as _, Server as _,
    Store as _, Ticket as _, Timer as _, Web as _, subject as _,
};
use squall_protocols::cassandra::Bug::{
    None as _, PendingReplicasDoNotCount as _, SerialReadDoesNotPropose as _,
};
use squall_protocols::cassandra::CommitLogSync::{Batch as _, Periodic as _};
use squall_protocols::cassandra::Level::{All as _, Any as _, One as _, Quorum as _, Serial as _};
use squall_protocols::cassandra::Message::{
    Accepted as _, Ask as _, AskAt as _, Commit as _, Digest as _, Fetch as _, Gossip as _,
    HandOver as _, Hints as _, HintsTaken as _, Mutate as _, Mutated as _, Prepare as _,
    Promise as _, Propose as _, Read as _, Row as _, Stream as _, Tell as _, Tree as _,
};
use squall_protocols::cassandra::ReadRepair::{Blocking as _, None as _};
use squall_protocols::cassandra::TableOp::{Cas as _, Delete as _, Read as _, Write as _};
use squall_protocols::cassandra::Timer::{
    Again as _, Call as _, Gossip as _, Hints as _, Join as _, Repair as _, Sync as _,
};
use squall_protocols::cassandra::Timestamps::{Client as _, Coordinator as _};
use squall_protocols::cassandra::{
    Ballot as _, Bug as _, Call as _, Cassandra as _, Cell as _, CommitLogSync as _, Config as _,
    Heartbeat as _, Level as _, Levels as _, Message as _, Paxos as _, Promise as _, Proposal as _,
    ReadRepair as _, Ring as _, Rows as _, Server as _, Stamp as _, States as _, Table as _,
    TableOp as _, Timer as _, Timestamps as _, subject as _,
};
use squall_protocols::consul::Bug::{
    AntiEntropyReplacesWarmNode as _, None as _, SessionTimerNotResetOnNewLeader as _,
};
use squall_protocols::consul::Message::{
    Ask as _, Forward as _, Gossip as _, Raft as _, Tell as _,
};
use squall_protocols::consul::Operation::{
    Close as _, Deregister as _, Instances as _, Kv as _, Lock as _, Look as _, Open as _,
    Register as _, Renew as _, SerfHealth as _, Unlock as _, Write as _,
};
use squall_protocols::consul::Outcome::{
    Done as _, Instances as _, Kv as _, Lock as _, Refused as _,
};
use squall_protocols::consul::Participant::{Agent as _, Consumer as _, Server as _};
use squall_protocols::consul::ReadMode::{Consistent as _, Default as _, Stale as _};
use squall_protocols::consul::Timer::{
    Gossip as _, Learn as _, Patience as _, Query as _, Raft as _, Reconcile as _, Renew as _,
    Rest as _, Sessions as _, Sync as _,
};
use squall_protocols::consul::{
    Agent as _, Answer as _, Bug as _, Catalogue as _, Clients as _, Config as _, Consul as _,
    Consumer as _, Lock as _, Message as _, Operation as _, Outcome as _, Overwritten as _,
    Participant as _, ReadMode as _, Sequencer as _, Server as _, SessionId as _, Timer as _,
    subject as _,
};
use squall_protocols::etcd::Bug::{
    LockSkipsLeaseCheck as _, None as _, StaleLeaderRevokes as _, WatchLosesDeleteAtCompaction as _,
};
use squall_protocols::etcd::Compare::{Created as _, Value as _};
use squall_protocols::etcd::Message::{
    Ask as _, Forward as _, Ping as _, Raft as _, Seen as _, Tell as _, Unwatch as _, Watch as _,
};
use squall_protocols::etcd::Name::{Data as _, Guarded as _, Lock as _};
use squall_protocols::etcd::Names::{All as _, Data as _, Locks as _, One as _};
use squall_protocols::etcd::Operation::{
    Compact as _, Grant as _, KeepAlive as _, Revoke as _, Txn as _,
};
use squall_protocols::etcd::Outcome::{Done as _, NoLease as _, Txn as _};
use squall_protocols::etcd::Participant::{Member as _, Watcher as _, Worker as _};
use squall_protocols::etcd::Step::{Delete as _, Get as _, Put as _};
use squall_protocols::etcd::Timer::{
    Compact as _, Expired as _, KeepAlive as _, Leases as _, Patience as _, Raft as _, Rest as _,
    Watches as _,
};
use squall_protocols::etcd::{
    Answer as _, Bug as _, Change as _, Clients as _, Compare as _, Config as _, Entry as _,
    Etcd as _, Lease as _, Member as _, Message as _, Name as _, Names as _, Operation as _,
    Outcome as _, Participant as _, Step as _, Store as _, Timer as _, Txn as _, Watcher as _,
    Worker as _, subject as _,
};
use squall_protocols::eureka::Bug::{
    None as _, RenewalIntervalNotTold as _, ReplicationForwards as _,
};
use squall_protocols::eureka::Event::{Cancel as _, Register as _, Renew as _};
use squall_protocols::eureka::Message::{
    Answer as _, Call as _, Fetch as _, Instance as _, List as _, NotFound as _, Renewed as _,
    Replicate as _,
};
use squall_protocols::eureka::Participant::{Consumer as _, Instance as _, Registry as _};
use squall_protocols::eureka::Timer::{
    Call as _, Copy as _, Evict as _, Fetch as _, Minute as _, Recount as _, Refresh as _,
    Register as _, Renew as _, Start as _, Stop as _,
};
use squall_protocols::eureka::{
    Bug as _, Config as _, Consumer as _, Dirty as _, Eureka as _, Event as _, Instance as _,
    Message as _, Participant as _, Registry as _, Timer as _, subject as _,
};
use squall_protocols::flood::{
    Kernel as _, Side as _, WORKLOADS as _, Workload as _, median as _, rate as _,
};
use squall_protocols::foca::Bug::{None as _, SameName as _};
use squall_protocols::foca::Timer::{Join as _, Library as _};
use squall_protocols::foca::{
    Bug as _, Config as _, Foca as _, Host as _, Name as _, Packet as _, Timer as _, subject as _,
};
use squall_protocols::kafka::Acks::{All as _, Leader as _, None as _};
use squall_protocols::kafka::Bug::{
    CommitsBeforeWork as _, None as _, TruncateToHighWatermark as _,
};
use squall_protocols::kafka::Content::{Commit as _, Generation as _, Record as _};
use squall_protocols::kafka::Found::{Entries as _, NotLeader as _, Parting as _};
use squall_protocols::kafka::Group::{
    Commit as _, Fine as _, Heartbeat as _, Join as _, Joined as _, Leave as _,
    NotCoordinator as _, Rebalance as _, Unknown as _,
};
use squall_protocols::kafka::Member::{Broker as _, Consumer as _, Controller as _, Producer as _};
use squall_protocols::kafka::Message::{
    AlterIsr as _, Ask as _, AskEnd as _, AskMetadata as _, End as _, Fetch as _, Fetched as _,
    Group as _, Heartbeat as _, Metadata as _, Produce as _, Produced as _, Tell as _,
};
use squall_protocols::kafka::Produced::{
    At as _, NotEnoughReplicas as _, NotLeader as _, OutOfOrder as _,
};
use squall_protocols::kafka::Reset::{Earliest as _, Latest as _};
use squall_protocols::kafka::Timer::{
    Beat as _, Checkpoint as _, Fetch as _, Hold as _, Isr as _, Look as _, Rebalance as _,
    Retry as _, Sessions as _, Work as _, WriteBack as _,
};
use squall_protocols::kafka::{
    Acks as _, AlterIsr as _, Broker as _, Bug as _, Config as _, Consumer as _, Content as _,
    Controller as _, Entry as _, Epoch as _, Fetch as _, Fetched as _, Found as _, Group as _,
    Incarnation as _, Kafka as _, Leadership as _, Member as _, Message as _, Metadata as _,
    Partition as _, Place as _, Produce as _, Produced as _, Producer as _, Records as _,
    Reset as _, Sequence as _, Timer as _, subject as _,
};
use squall_protocols::locks::Algorithm::{Lease as _, Redlock as _};
use squall_protocols::locks::Expiry::{Monotonic as _, Wall as _};
use squall_protocols::locks::Member::{Resource as _, Store as _, Worker as _};
use squall_protocols::locks::Message::{
    Acquire as _, Contents as _, Granted as _, Read as _, Refused as _, Release as _, Write as _,
    Written as _,
};
use squall_protocols::locks::Persistence::{Always as _, None as _};
use squall_protocols::locks::Timer::{Patience as _, Try as _};
use squall_protocols::locks::{
    Algorithm as _, Config as _, Expiry as _, Locks as _, Member as _, Message as _,
    Persistence as _, Resource as _, Store as _, Timer as _, Token as _, Value as _, Version as _,
    Worker as _, subject as _,
};
use squall_protocols::openraft::Message::{Call as _, Reply as _, Request as _, Return as _};
use squall_protocols::openraft::{
    Command as _, Config as _, Message as _, OpenRaft as _, Tasks as _, Types as _, subject as _,
};
use squall_protocols::outbox::Bug::{DualWrite as _, KeyAfterEffect as _, None as _};
use squall_protocols::outbox::Message::{
    Ask as _, Look as _, Paid as _, Pay as _, Seen as _, Tell as _,
};
use squall_protocols::outbox::Timer::{Audit as _, Retry as _};
use squall_protocols::outbox::{
    Bank as _, Bug as _, Config as _, Message as _, Outbox as _, Payment as _, Timer as _,
    subject as _,
};
use squall_protocols::percolator::Bug::{
    AsyncCommitIgnoresReads as _, NoPrimaryCheck as _, None as _,
};
use squall_protocols::percolator::CommitMode::{Async as _, Primary as _};
use squall_protocols::percolator::Member::{Oracle as _, Store as _, Worker as _};
use squall_protocols::percolator::Message::{
    Ask as _, Blocked as _, Check as _, Checked as _, Commit as _, Committed as _, Get as _,
    Got as _, Prewrite as _, Prewritten as _, Rollback as _, Tell as _, Time as _, Timed as _,
};
use squall_protocols::percolator::Prewrite::{Committed as _, Conflict as _, Locked as _};
use squall_protocols::percolator::Status::{
    Alive as _, Committed as _, Held as _, RolledBack as _,
};
use squall_protocols::percolator::Timer::{LearnTime as _, Retry as _};
use squall_protocols::percolator::{
    Bug as _, Claim as _, CommitMode as _, Config as _, Member as _, Message as _, Oracle as _,
    Percolator as _, Prewrite as _, Status as _, Store as _, Timer as _, Timestamp as _,
    Worker as _, subject as _,
};
use squall_protocols::rabbitmq::Answer::{Done as _, Refused as _};
use squall_protocols::rabbitmq::Bug::{
    AcksAfterReconnect as _, DeliveriesNotSentAgain as _, None as _,
};
use squall_protocols::rabbitmq::Message::{
    Ask as _, Closed as _, Deliver as _, Forward as _, Heartbeat as _, Raft as _, Tell as _,
};
use squall_protocols::rabbitmq::Operation::{
    Ack as _, Close as _, Consume as _, Publish as _, Requeue as _,
};
use squall_protocols::rabbitmq::Participant::{Broker as _, Consumer as _};
use squall_protocols::rabbitmq::Timer::{
    Heartbeat as _, Look as _, Patience as _, Raft as _, Work as _,
};
use squall_protocols::rabbitmq::{
    Answer as _, Broker as _, Bug as _, Channel as _, Config as _, Consumer as _, Message as _,
    Operation as _, Participant as _, Publishers as _, Queue as _, Rabbitmq as _,
    Subscription as _, Tag as _, Timer as _, subject as _,
};
use squall_protocols::raft::Applied::{Durable as _, Memory as _};
use squall_protocols::raft::Bug::{
    AsyncHeartbeatBumpsTerm as _, CommitIndexRegress as _, CommitPriorTerm as _,
    ConsistentIndexNotAtomic as _, CountStaleAcks as _, CountStaleVotes as _,
    InstallSnapshotKeepsConflictingLog as _, LeadsWithStalledDisk as _, LeaseReadClockDrift as _,
    NoFsyncBeforeAck as _, NoPrevoteNoCheckquorum as _, NoSessionDedup as _, None as _,
    ReadIndexBeforeOwnCommit as _, ReadLocalLeader as _, RejoinsWithEmptyDisk as _,
    SnapshotBoundaryEmptyAppend as _, TruncateOnOldAppend as _, VoteNotPersisted as _,
};
use squall_protocols::raft::Command::{Change as _, Noop as _, Operate as _};
use squall_protocols::raft::LogWrites::{Async as _, Blocking as _};
use squall_protocols::raft::Message::{
    AppendEntries as _, AppendReply as _, InstallSnapshot as _, PreVote as _, PreVoteReply as _,
    Reconfigure as _, Reconfigured as _, Reply as _, Request as _, RequestVote as _,
    VoteReply as _,
};
use squall_protocols::raft::Outcome::{Accepted as _, Outdated as _, Rejected as _};
use squall_protocols::raft::Reads::{Lease as _, Log as _, ReadIndex as _};
use squall_protocols::raft::Timer::{Compact as _, Election as _, Heartbeat as _, Quorum as _};
use squall_protocols::raft::tikv::Message::{Packet as _, Reply as _, Request as _};
use squall_protocols::raft::tikv::{
    Host as _, Message as _, Tick as _, TikvRaft as _, subject as _,
};
use squall_protocols::raft::{
    Append as _, Appended as _, Applied as _, Ballot as _, Bug as _, Command as _, Config as _,
    Conflict as _, Entry as _, Host as _, Index as _, Install as _, Log as _, LogWrites as _,
    Message as _, Outcome as _, Position as _, Raft as _, Reads as _, Replica as _, Round as _,
    Server as _, Service as _, Snapshot as _, Store as _, Term as _, TikvRaft as _, Timer as _,
    Vote as _, joined as _, subject as _, tikv as _,
};
use squall_protocols::redis::Bug::{
    None as _, OldPrimaryLeftAlone as _, ResyncPastDivergence as _, StaleReplicaPromoted as _,
    VotesTwice as _,
};
use squall_protocols::redis::Command::{Delete as _, Ping as _, Set as _};
use squall_protocols::redis::Fsync::{Always as _, Everysec as _, No as _};
use squall_protocols::redis::Link::{
    Ack as _, AskAck as _, Continue as _, End as _, Full as _, Stream as _, Sync as _,
};
use squall_protocols::redis::Member::{Sentinel as _, Server as _};
use squall_protocols::redis::Message::{
    Ask as _, AskDown as _, AskInfo as _, Down as _, Hello as _, Info as _, Link as _,
    Misconf as _, Ping as _, Pong as _, ReplicaOf as _, Tell as _,
};
use squall_protocols::redis::Name::{Key as _, Session as _};
use squall_protocols::redis::StoreAnswer::{Done as _, Value as _};
use squall_protocols::redis::StoreOp::{Get as _, GetSession as _, Set as _, SetSession as _};
use squall_protocols::redis::Timer::{Cron as _, Tick as _, Wait as _};
use squall_protocols::redis::{
    Bug as _, Command as _, Config as _, Connection as _, Data as _, Epoch as _, Fsync as _,
    Held as _, Hello as _, Info as _, Inquiry as _, Link as _, Member as _, Message as _,
    Name as _, Offset as _, Opinion as _, Position as _, Redis as _, ReplicationId as _,
    SavePoint as _, Sentinel as _, Server as _, Store as _, StoreAnswer as _, StoreOp as _,
    Timer as _, Vote as _, subject as _,
};
use squall_protocols::redis_cluster::Bug::{
    MigrationNotReplicated as _, None as _, SetslotSameEpoch as _, VotesTwice as _,
};
use squall_protocols::redis_cluster::Change::{Delete as _, Set as _};
use squall_protocols::redis_cluster::Message::{
    Ask as _, AskVote as _, Asking as _, Fail as _, Feed as _, Full as _, Import as _,
    Importing as _, Migrate as _, Migrated as _, Own as _, Owned as _, Ping as _, Pong as _,
    SetSlot as _, SlotSet as _, Sync as _, Tell as _, Update as _, Vote as _,
};
use squall_protocols::redis_cluster::Move::{From as _, To as _};
use squall_protocols::redis_cluster::Timer::{Cron as _, Reshard as _};
use squall_protocols::redis_cluster::{
    Bug as _, Change as _, Config as _, Data as _, Epoch as _, Header as _, Message as _,
    Move as _, Moves as _, Offset as _, RedisCluster as _, Server as _, Shard as _, Slot as _,
    SlotSet as _, SlotTable as _, Timer as _, subject as _,
};
use squall_protocols::relay::Bug::{AnswersInOrder as _, AnswersTwice as _};
use squall_protocols::relay::Job::{Do as _, Done as _};
use squall_protocols::relay::Member::{Backend as _, Proxy as _};
use squall_protocols::relay::Message::{Ask as _, Job as _, Tell as _};
use squall_protocols::relay::{
    Backend as _, Bug as _, Config as _, Echo as _, Heard as _, Job as _, Member as _,
    Message as _, Proxy as _, Relay as _, Say as _, Slow as _, Ticket as _, subject as _,
};
use squall_protocols::saga::Bug::{
    CompensationBeforeAction as _, NoIdempotencyKey as _, None as _, SagaNotLogged as _,
};
use squall_protocols::saga::Member::{Orchestrator as _, Service as _};
use squall_protocols::saga::Message::{
    Ask as _, Do as _, Done as _, Look as _, Seen as _, Tell as _, Undo as _, Undone as _,
};
use squall_protocols::saga::Step::{Deposit as _, Withdraw as _};
use squall_protocols::saga::Timer::{Answer as _, Audit as _};
use squall_protocols::saga::{
    Bug as _, Config as _, Deed as _, Member as _, Message as _, Orchestrator as _, Saga as _,
    Service as _, Step as _, Timer as _, subject as _,
};
use squall_protocols::swim::Bug::{
    NoIncarnationBump as _, NoLifeguard as _, None as _, StaleAliveWins as _,
};
use squall_protocols::swim::Claim::{Alive as _, Dead as _, Suspect as _};
use squall_protocols::swim::Message::{
    Packet as _, Pull as _, Push as _, Reconfigure as _, Reconfigured as _,
};
use squall_protocols::swim::Say::{Ack as _, Gossip as _, IndirectPing as _, Nack as _, Ping as _};
use squall_protocols::swim::Status::{Alive as _, Dead as _, Left as _, Suspect as _};
use squall_protocols::swim::Timer::{
    Gossip as _, Indirect as _, Join as _, Leave as _, Period as _, PushPull as _, Reconnect as _,
    Relay as _, Suspicion as _,
};
use squall_protocols::swim::{
    Agent as _, Bug as _, Claim as _, Config as _, Incarnation as _, Message as _, Record as _,
    Say as _, Sequence as _, Status as _, Swim as _, Timer as _, Update as _, subject as _,
};
use squall_protocols::two_phase_commit::Bug::{
    DecisionNotLogged as _, NoCooperativeTermination as _, None as _, ReadLocksReleasedEarly as _,
    ThreePhaseDecidesAlone as _, UnilateralAbortAfterYes as _,
};
use squall_protocols::two_phase_commit::CommitMode::{ThreePhase as _, TwoPhase as _};
use squall_protocols::two_phase_commit::Member::{Coordinator as _, Manager as _};
use squall_protocols::two_phase_commit::Message::{
    Abort as _, Accepted as _, Acknowledge as _, Ask as _, Commit as _, Execute as _,
    Executed as _, Gather as _, Gathered as _, GaveWay as _, Inquire as _, Prepare as _,
    Propose as _, Repeated as _, Tell as _, Voted as _,
};
use squall_protocols::two_phase_commit::Mode::{Exclusive as _, Shared as _};
use squall_protocols::two_phase_commit::Timer::{
    Acknowledgements as _, Again as _, Answers as _, Decision as _, Work as _,
};
use squall_protocols::two_phase_commit::Vote::{No as _, ReadOnly as _, Yes as _};
use squall_protocols::two_phase_commit::{
    Accepted as _, Age as _, Ballot as _, Bug as _, CommitMode as _, Config as _, Coordinator as _,
    Manager as _, Member as _, Message as _, Mode as _, Stamp as _, Timer as _,
    TwoPhaseCommit as _, TxnId as _, Vote as _, subject as _,
};
use squall_protocols::{
    alerting as _, balancing as _, cache as _, cassandra as _, consul as _, etcd as _, eureka as _,
    flood as _, foca as _, kafka as _, locks as _, openraft as _, outbox as _, percolator as _,
    rabbitmq as _, raft as _, redis as _, redis_cluster as _, relay as _, saga as _, subjects as _,
    swim as _, two_phase_commit as _,
};
use squall_shared::accounts::{
    ACCOUNTS as _, Accounts as _, AuditId as _, Audits as _, Balances as _, EACH as _, Ledger as _,
    TOTAL as _, Transfer as _, imbalance as _, keeper as _,
};
use squall_shared::caller::Caller as _;
use squall_shared::deadlines::Deadlines as _;
use squall_shared::lasting::{Held as _, Lasting as _};
use squall_shared::outcomes::Outcomes as _;
use squall_shared::requests::Received::{Answered as _, Known as _, New as _};
use squall_shared::requests::{Received as _, Requests as _, check_retry as _, home as _};
use squall_shared::unseen::Unseen as _;
use squall_shared::watches::Seen::{Changes as _, Compacted as _};
use squall_shared::watches::{Changes as _, Revision as _, Seen as _, Watches as _};
use squall_shared::{
    accounts as _, caller as _, deadlines as _, lasting as _, outcomes as _, requests as _,
    unseen as _, watches as _,
};
