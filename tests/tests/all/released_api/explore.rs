//! Every public path of `squall-explore`.

use squall_explore::Judgement::{
    AsExpected as _, NotCome as _, Otherwise as _, OutOfSteps as _, Passed as _, Undecided as _,
    Violated as _,
};
use squall_explore::Missing::{
    Chance as _, Fault as _, Look as _, Operation as _, Point as _, Sample as _, Strike as _,
    Taken as _, Trigger as _,
};
use squall_explore::campaign::{
    Hits as _, Measured as _, Search as _, measure as _, median as _, wilson as _,
};
use squall_explore::coverage::{Coverage as _, Missing as _, Seen as _};
use squall_explore::explain::IngredientKind::{
    Delivery as _, Fault as _, Operation as _, Override as _,
};
use squall_explore::explain::Scope::{Curve as _, Story as _, Whole as _};
use squall_explore::explain::Without::{
    Other as _, Passes as _, Same as _, SameAtOtherTimes as _, Undecided as _, Untried as _,
};
use squall_explore::explain::{
    EXPLANATION_VERSION as _, Explanation as _, Ingredient as _, IngredientKind as _, Jump as _,
    Line as _, Moment as _, Nearest as _, Progress as _, Scope as _, Without as _, explain as _,
};
use squall_explore::files::{
    BYTE_ORDER_MARK as _, cannot_read as _, cannot_write as _, read as _, write as _,
};
use squall_explore::fingerprint::{Fingerprint as _, fingerprint as _};
use squall_explore::isolated::{Answer as _, Asked as _, Isolated as _, answered as _};
use squall_explore::judgement::{Judgement as _, ending_word as _};
use squall_explore::panics::{Panicked as _, caught as _, quietly as _, words as _};
use squall_explore::past::StepKind::{
    Answer as _, Boot as _, Call as _, Crash as _, Delivery as _, Fault as _, FaultEnd as _,
    Loss as _, Other as _, Pause as _, Resume as _, Timer as _,
};
use squall_explore::past::{Change as _, PastReader as _, Step as _, StepKind as _};
use squall_explore::repro::Parting::{At as _, Within as _};
use squall_explore::repro::{
    Origin as _, Parting as _, REPRO_VERSION as _, Repro as _, ReproError as _, Trail as _,
    TrailReader as _,
};
use squall_explore::seeds::{range as _, seed as _};
use squall_explore::shrink::Ended::{Complete as _, Spent as _, Stopped as _};
use squall_explore::shrink::ShrinkError::{Nothing as _, Plan as _};
use squall_explore::shrink::{
    Effort as _, Ended as _, Progress as _, Run as _, RunMany as _, ShrinkError as _, Shrunk as _,
    Size as _, shrink as _,
};
use squall_explore::story::{Beginning as _, Story as _, Teller as _, WIDTH as _, place as _};
use squall_explore::sweep::Kind::{
    Guided as _, Pct as _, Portfolio as _, Swarm as _, Uniform as _,
};
use squall_explore::sweep::State::{Finished as _, Interrupted as _, Running as _};
use squall_explore::sweep::SweepError::{Scenario as _, Words as _};
use squall_explore::sweep::{
    CrashPoints as _, Divided as _, EARLIER as _, Finding as _, Findings as _, Folder as _,
    FolderError as _, Kept as _, Kind as _, Known as _, KnownGroup as _, Lane as _,
    LaneSummary as _, Leftovers as _, Lesson as _, Outside as _, Point as _, Progress as _,
    Remains as _, SUMMARY_VERSION as _, Sample as _, Shard as _, Shrinker as _, Smaller as _,
    Space as _, State as _, Strategy as _, Summary as _, Sweep as _, SweepError as _, Swept as _,
    Task as _, divide as _, read_folder as _, sweep as _,
};
use squall_explore::symptom::{Symptom as _, lasting as _};
use squall_explore::text::{
    cut as _, one_line as _, shortened as _, wrapped as _, wrapped_list as _,
};
use squall_explore::trace_file::{TraceError as _, TraceFile as _};
use squall_explore::watch::{PATIENCE as _, Stuck as _, Watchdog as _};
use squall_explore::what_if::{Changed as _, anew as _, crash as _, message as _};
use squall_explore::worker::Lost::{Ended as _, Stuck as _};
use squall_explore::worker::{Lost as _, answer as _, ask as _, asked as _, watchdog as _};
use squall_explore::{
    Coverage as _, Crew as _, Failures as _, Judgement as _, Missing as _, Ran as _, Symptom as _,
    Tally as _, campaign as _, coverage as _, execute as _, explain as _, files as _,
    fingerprint as _, isolated as _, judgement as _, panics as _, past as _, pretty as _,
    repro as _, seeds as _, shrink as _, story as _, sweep as _, symptom as _, text as _,
    trace_file as _, watch as _, what_if as _, worker as _,
};
