//! Every public path of `squall-check`.

use squall_check::Access::{Look as _, Opaque as _, Read as _, Swap as _, Write as _};
use squall_check::AuditedBankAnswer::{Balances as _, Moved as _, Refused as _};
use squall_check::AuditedBankOp::{Audit as _, Transfer as _};
use squall_check::BankAnswer::{Balances as _, Moved as _, Refused as _};
use squall_check::BankOp::{Balances as _, Transfer as _};
use squall_check::CasRegisterAnswer::{Mismatch as _, Ok as _, Swapped as _, Value as _};
use squall_check::CasRegisterOp::{Cas as _, Read as _, Write as _};
use squall_check::Completion::{Failed as _, Ok as _, Unknown as _};
use squall_check::ContainerAnswer::{Put as _, Taken as _};
use squall_check::ContainerOp::{Put as _, Take as _};
use squall_check::Content::{Number as _, Text as _};
use squall_check::CounterAnswer::{Added as _, Value as _};
use squall_check::CounterOp::{Add as _, Read as _};
use squall_check::FailMeans::{DidNotHappen as _, Mismatch as _};
use squall_check::Flaw::{Lost as _, None as _, Stale as _};
use squall_check::GrowingListAnswer::{Appended as _, Entries as _};
use squall_check::GrowingListOp::{Append as _, Read as _};
use squall_check::GrowingSetAnswer::{Added as _, Members as _};
use squall_check::GrowingSetOp::{Add as _, Read as _};
use squall_check::Growth::{
    Amount as _, Element as _, Elements as _, Entries as _, Entry as _, NewElement as _,
    Nothing as _, Sum as _,
};
use squall_check::Guarantee::{
    MonotonicReads as _, MonotonicWrites as _, ReadYourWrites as _, WritesFollowReads as _,
};
use squall_check::KafkaAnomaly::{
    Duplicate as _, G1a as _, InconsistentOffsets as _, IntNonmonotonicPoll as _,
    IntNonmonotonicSend as _, IntPollSkip as _, LostWrite as _, NonmonotonicPoll as _,
    NonmonotonicSend as _, PollSkip as _, PrecommittedRead as _, UnwrittenRead as _,
};
use squall_check::KafkaStep::{Assign as _, Poll as _, Send as _, Subscribe as _};
use squall_check::KafkaTold::{Assigned as _, Polled as _, Sent as _};
use squall_check::KvAnswer::{Swapped as _, Value as _, Written as _};
use squall_check::KvOp::{Cas as _, Read as _, Write as _};
use squall_check::LeaseAnswer::{Expired as _, Granted as _, Refused as _, Valid as _};
use squall_check::LeaseOp::{Acquire as _, Use as _};
use squall_check::LockAnswer::{Acquired as _, NotHeld as _, Refused as _, Released as _};
use squall_check::LockOp::{Acquire as _, Release as _};
use squall_check::LogAnswer::{At as _, Entries as _};
use squall_check::LogOp::{Append as _, Read as _};
use squall_check::MultiRegisterAnswer::{Values as _, Written as _};
use squall_check::MultiRegisterOp::{Read as _, Write as _};
use squall_check::Outcome::{Lost as _, NeverRead as _, Stable as _};
use squall_check::ProofFlaw::{
    Late as _, Misplaced as _, Missing as _, Orderable as _, Refused as _, Unknown as _,
};
use squall_check::RegisterAnswer::{Ok as _, Value as _};
use squall_check::RegisterOp::{Read as _, Write as _};
use squall_check::SetAnswer::{Done as _, Was as _};
use squall_check::SetOp::{Add as _, Contains as _, Remove as _};
use squall_check::Shelf::{Greatest as _, Other as _, Queue as _, Stack as _};
use squall_check::TextKvAnswer::{Swapped as _, Value as _, Written as _};
use squall_check::TextKvOp::{Append as _, Cas as _, Get as _, Put as _};
use squall_check::TransactStep::{Read as _, Write as _};
use squall_check::Transfer::{Put as _, Take as _, TakeAny as _};
use squall_check::Values::{Distinct as _, Few as _};
use squall_check::Verdict::{Ok as _, Undecided as _, Violated as _};
use squall_check::WatchFlaw::{Differs as _, Missed as _, Repeated as _};
use squall_check::Weaker::{Causal as _, Pram as _, Session as _};
use squall_check::Why::{
    Follows as _, Initial as _, Later as _, ReadsFrom as _, Seen as _, Session as _, Visible as _,
};
use squall_check::command::CheckError::{
    Format as _, Nothing as _, Option as _, Output as _, UnknownLevel as _, UnknownModel as _,
};
use squall_check::command::NilMeans::{Absent as _, Unknown as _};
use squall_check::command::Promise::{
    Causal as _, Converged as _, Linearizable as _, Pram as _, Sequential as _, Session as _,
};
use squall_check::command::Said::{Ok as _, Undecided as _, Violated as _};
use squall_check::command::{
    Batch as _, CheckError as _, CheckOptions as _, Judged as _, LEVELS as _, MODELS as _,
    NilMeans as _, ORDERS as _, Promise as _, Said as _, check as _, check_files as _,
    check_table as _, judge_file as _, read_table as _,
};
use squall_check::format::Datum::{
    Bool as _, List as _, Map as _, Nil as _, Number as _, Text as _, Word as _,
};
use squall_check::format::EntryKind::{Fail as _, Info as _, Invoke as _, Ok as _};
use squall_check::format::Format::{
    Awdit as _, Edn as _, Elle as _, JepsenLog as _, PorcupineKv as _, Squall as _,
};
use squall_check::format::FormatError::{Line as _, Unreadable as _, Unrecognised as _};
use squall_check::format::Outcome::{Fail as _, Ok as _, Unknown as _};
use squall_check::format::{
    Call as _, Datum as _, Entries as _, Entry as _, EntryKind as _, Format as _, FormatError as _,
    Outcome as _, Recording as _, pair as _, read as _, write_edn as _, write_json_lines as _,
};
use squall_check::markup::{escaped as _, is_command as _};
use squall_check::txn::AnomalyFlaw::{
    Bare as _, Edge as _, Shape as _, Undecided as _, Unfounded as _,
};
use squall_check::txn::AnomalyKind::{
    CausalViolation as _, CausalViolationProcess as _, CyclicVersions as _, DirtyUpdate as _,
    DuplicateElements as _, FracturedRead as _, FracturedReadProcess as _, FutureRead as _,
    G0 as _, G1a as _, G1b as _, G1c as _, G2Item as _, GNonadjacent as _, GSingle as _,
    IncompatibleOrder as _, Internal as _, LongFork as _, LostUpdate as _, NonMonotonicView as _,
    NonMonotonicViewProcess as _, NotAt as _, NotSerializable as _, PrefixViolation as _,
    PrefixViolationProcess as _, UnwrittenRead as _,
};
use squall_check::txn::EdgeKind::{
    Process as _, ReadWrite as _, Realtime as _, WriteRead as _, WriteWrite as _,
};
use squall_check::txn::Isolation::{ReadCommitted as _, Snapshot as _, StrictSerializable as _};
use squall_check::txn::Level::{
    Causal as _, CursorStability as _, ExternalSnapshot as _, MonotonicAtomicView as _,
    ParallelSnapshot as _, Prefix as _, ReadAtomic as _, ReadCommitted as _, ReadUncommitted as _,
    RepeatableRead as _, Serializable as _, Snapshot as _, StrictSerializable as _,
    StrongSessionMonotonicAtomicView as _, StrongSessionParallelSnapshot as _,
    StrongSessionPrefix as _, StrongSessionReadAtomic as _, StrongSessionSerializable as _,
    StrongSessionSnapshot as _,
};
use squall_check::txn::LevelVerdict::{Ok as _, Undecided as _, Violated as _};
use squall_check::txn::OrderFlaw::{
    Conflict as _, Late as _, Misplaced as _, Misread as _, Missing as _, Timeless as _,
    TooMany as _,
};
use squall_check::txn::Reach::{Data as _, Process as _, Realtime as _};
use squall_check::txn::TxnOp::{Append as _, List as _, Read as _, Write as _};
use squall_check::txn::TxnOutcome::{Aborted as _, Committed as _, Unknown as _};
use squall_check::txn::{
    Anomaly as _, AnomalyFlaw as _, AnomalyKind as _, Assume as _, Edge as _, EdgeKind as _,
    Isolation as _, Judgement as _, Level as _, LevelVerdict as _, OrderFlaw as _, Reach as _,
    Report as _, Transactions as _, Txn as _, TxnName as _, TxnOp as _, TxnOrder as _,
    TxnOutcome as _, TxnRecipe as _, Versions as _, analyze as _, analyze_with_versions as _,
    judge as _, of_history as _, pair_leniently as _, transactions as _, verify_anomaly as _,
    verify_level as _,
};
use squall_check::{
    Access as _, AnyOf as _, AuditedBank as _, AuditedBankAnswer as _, AuditedBankOp as _,
    Balance as _, Bank as _, BankAnswer as _, BankOp as _, Budget as _, CasRegister as _,
    CasRegisterAnswer as _, CasRegisterOp as _, Cell as _, Codec as _, CodecError as _,
    Completion as _, Container as _, ContainerAnswer as _, ContainerOp as _, Content as _,
    Counter as _, CounterAnswer as _, CounterOp as _, Decoded as _, Delivery as _, Discipline as _,
    Draws as _, Epoch as _, Evidence as _, Example as _, Explanation as _, FailMeans as _,
    Fate as _, Fifo as _, Flaw as _, Generate as _, Greatest as _, GrowingList as _,
    GrowingListAnswer as _, GrowingListOp as _, GrowingSet as _, GrowingSetAnswer as _,
    GrowingSetOp as _, Growth as _, Guarantee as _, Held as _, History as _, Id as _, Kafka as _,
    KafkaAnomaly as _, KafkaAnswer as _, KafkaFinding as _, KafkaOp as _, KafkaReport as _,
    KafkaStep as _, KafkaTold as _, Key as _, Kind as _, Kv as _, KvAnswer as _, KvOp as _,
    Lease as _, LeaseAnswer as _, LeaseOp as _, Lifo as _, Linearizability as _, Link as _,
    List as _, ListAppend as _, Lock as _, LockAnswer as _, LockOp as _, Log as _, LogAnswer as _,
    LogOp as _, Model as _, Moment as _, MultiRegister as _, MultiRegisterAnswer as _,
    MultiRegisterOp as _, NextId as _, NondeterministicModel as _, Operation as _,
    OperationIndex as _, Order as _, Outcome as _, PartOrder as _, Plain as _, PriorityQueue as _,
    Process as _, ProofFlaw as _, Queue as _, READY as _, Ready as _, Recipe as _, Register as _,
    RegisterAnswer as _, RegisterOp as _, RegisterTxn as _, Semaphore as _, Serve as _, Set as _,
    SetAnswer as _, SetOp as _, Shelf as _, Single as _, Stack as _, Survival as _, TextKv as _,
    TextKvAnswer as _, TextKvOp as _, Transact as _, TransactAnswer as _, TransactOp as _,
    TransactStep as _, Transfer as _, UniqueIds as _, Values as _, Verdict as _, WatchFlaw as _,
    Watched as _, Weaker as _, Whole as _, Why as _, Words as _, Written as _, causal as _,
    command as _, converged as _, converged_since as _, decode as _, encode as _, explain as _,
    format as _, is_linearizable as _, kafka as _, keeps as _, linearizable as _,
    linearizable_in_turns as _, markup as _, model_name as _, page as _, pram as _,
    same_total as _, sequential as _, survival as _, txn as _, verify_converged as _,
    verify_links as _, verify_order as _, verify_sequential as _, verify_sequential_window as _,
    verify_weaker as _, verify_window as _,
};
