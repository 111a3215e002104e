//! Pins the API that the generated modules omit: items that were hidden after their release, and
//! the old names of methods that were renamed after version 0.1.0.

paths! { squall::guide => containers failures limits tokio vacuity }
paths! { squall_check::markup => escaped is_command }
paths! { squall_engine::network => ALL_SIDES EVERYWHERE }
paths! { squall_engine::scenario::fault => HANDLER_EVENTS assign_default_names }
paths! { squall_engine::units => FACTOR_ONE scale_span }

fn handle_ask<M: squall::Message, R: 'static>(
    this: &squall::Handle<M>,
    ask: impl FnOnce(&mut squall_engine::node::Context<'_, squall::TaskNode<M>>) -> R + 'static,
) {
    _ = squall::Handle::<M>::ask::<R>(this, ask);
}

fn handle_show<M: squall::Message>(
    this: &squall::Handle<M>,
    show: impl FnOnce(&mut squall_engine::view::View),
) {
    squall::Handle::<M>::show(this, show);
}

fn programs_by(this: squall::Programs, squall: impl Into<std::path::PathBuf>) {
    _ = squall::Programs::by(this, squall);
}

fn recipe_make<M: squall_check::Serve>(this: squall_check::Recipe) {
    _ = squall_check::Recipe::make::<M>(this);
}

fn watched_brings<C: PartialEq>(
    this: &mut squall_check::Watched,
    changes: &std::collections::BTreeMap<u64, C>,
    revision: u64,
    change: &C,
) {
    _ = squall_check::Watched::brings::<C>(this, changes, revision, change);
}

fn catalogue_folder(this: squall_cli::Catalogue, path: impl AsRef<std::path::Path>) {
    _ = squall_cli::Catalogue::folder(this, path);
}

fn breach_witnessed(
    this: squall_engine::monitor::Breach,
    witnesses: impl IntoIterator<Item = squall_engine::ids::EventId>,
) {
    _ = squall_engine::monitor::Breach::witnessed(this, witnesses);
}

fn moment_rested<P: squall_engine::protocol::Protocol>(
    this: squall_engine::monitor::Moment,
    world: &dyn squall_engine::monitor::World<P>,
) {
    _ = squall_engine::monitor::Moment::rested::<P>(this, world);
}

fn properties_hindered_by<P: squall_engine::protocol::Protocol>(
    this: squall_engine::monitor::Properties<P>,
    hindrance: impl Fn(&dyn squall_engine::monitor::World<P>) -> String + 'static,
) {
    _ = squall_engine::monitor::Properties::<P>::hindered_by(this, hindrance);
}

fn properties_judged<P: squall_engine::protocol::Protocol>(
    this: squall_engine::monitor::Properties<P>,
    name: &'static str,
    about: &'static str,
    judge: impl FnOnce(
        &squall_engine::monitor::Past<'_, P>,
        &mut squall_engine::monitor::Gauge,
    ) -> squall_engine::monitor::Opinion
    + 'static,
) {
    _ = squall_engine::monitor::Properties::<P>::judged(this, name, about, judge);
}

fn properties_looking_at<P: squall_engine::protocol::Protocol, G: PartialEq + 'static>(
    this: squall_engine::monitor::Properties<P>,
    glance: impl Fn(&P::Node) -> G + 'static,
) {
    _ = squall_engine::monitor::Properties::<P>::looking_at::<G>(this, glance);
}

fn properties_measured<P: squall_engine::protocol::Protocol>(
    this: squall_engine::monitor::Properties<P>,
    monitor: impl FnMut(
        &dyn squall_engine::monitor::World<P>,
        squall_engine::monitor::Moment,
        &mut squall_engine::monitor::Gauge,
    ) + 'static,
) {
    _ = squall_engine::monitor::Properties::<P>::measured(this, monitor);
}

fn properties_measured_at_end<P: squall_engine::protocol::Protocol>(
    this: squall_engine::monitor::Properties<P>,
    monitor: impl FnOnce(
        &dyn squall_engine::monitor::World<P>,
        &squall_engine::monitor::HistoryOf<P>,
        &mut squall_engine::monitor::Gauge,
    ) + 'static,
) {
    _ = squall_engine::monitor::Properties::<P>::measured_at_end(this, monitor);
}

fn network_course(
    this: &mut squall_engine::network::Network,
    passage: squall_engine::network::Passage,
    now: squall_engine::ids::Time,
    words: [u32; 4],
    size: impl FnOnce() -> u64,
) {
    _ = squall_engine::network::Network::course(this, passage, now, words, size);
}

fn watchdog_of_worker(
    patience: std::time::Duration,
    stuck: impl Fn(squall_explore::watch::Stuck) + Send + 'static,
) {
    _ = squall_explore::watch::Watchdog::of_worker(patience, stuck);
}

fn caller_close<O: Clone, A: Clone>(
    this: &mut squall_shared::caller::Caller<O>,
    reply: &squall_engine::protocol::ReplyOf<A>,
) {
    _ = squall_shared::caller::Caller::<O>::close::<A>(this, reply);
}

fn caller_has_made<O: Clone, A>(
    this: &squall_shared::caller::Caller<O>,
    reply: &squall_engine::protocol::ReplyOf<A>,
) {
    _ = squall_shared::caller::Caller::<O>::has_made::<A>(this, reply);
}

fn lasting_look_at_owner<K: Copy + std::fmt::Display, P: squall_engine::protocol::Protocol>(
    this: &mut squall_shared::lasting::Lasting<K>,
    world: &dyn squall_engine::monitor::World<P>,
    owner: squall_engine::ids::NodeId,
    held: squall_shared::lasting::Held<K>,
) {
    squall_shared::lasting::Lasting::<K>::look_at_owner::<P>(this, world, owner, held);
}

fn lasting_look_at_server<K: Copy + std::fmt::Display, P: squall_engine::protocol::Protocol>(
    this: &mut squall_shared::lasting::Lasting<K>,
    world: &dyn squall_engine::monitor::World<P>,
    arg2: (u64, squall_engine::units::Span),
    is_there: impl Fn(K) -> bool,
) {
    _ = squall_shared::lasting::Lasting::<K>::look_at_server::<P>(this, world, arg2, is_there);
}

fn outcomes_look<T: Copy + Ord + std::fmt::Display, P: squall_engine::protocol::Protocol>(
    this: &mut squall_shared::outcomes::Outcomes<T>,
    world: &dyn squall_engine::monitor::World<P>,
    id: squall_engine::ids::NodeId,
    known: impl ExactSizeIterator<Item = (T, bool)>,
) {
    _ = squall_shared::outcomes::Outcomes::<T>::look::<P>(this, world, id, known);
}

fn requests_failed<A: Clone, O>(
    this: &squall_shared::requests::Requests<A>,
    request: &squall_engine::protocol::RequestOf<O>,
) {
    _ = squall_shared::requests::Requests::<A>::failed::<O>(this, request);
}

fn unseen_of<I: ExactSizeIterator>(
    this: &mut squall_shared::unseen::Unseen,
    node: squall_engine::ids::NodeId,
    list: I,
) {
    _ = squall_shared::unseen::Unseen::of::<I>(this, node, list);
}

fn watches_bring<W, C: Clone>(
    this: &mut squall_shared::watches::Watches<W>,
    changes: &squall_shared::watches::Changes<C>,
    arg2: (squall_shared::watches::Revision, squall_shared::watches::Revision),
    wants: impl Fn(&W, squall_shared::watches::Revision, &C) -> bool,
) {
    _ = squall_shared::watches::Watches::<W>::bring::<C>(this, changes, arg2, wants);
}

fn squall_methods<T>() {
    let _ = squall::channel::WatchReceiver::<T>::updated;
}

fn cassandra_methods() {
    let _ = squall_protocols::cassandra::Cell::seen;
    let _ = squall_protocols::cassandra::Ring::forget;
    let _ = squall_protocols::cassandra::Ring::place;
    let _ = squall_protocols::cassandra::Stamp::at;
}

fn check_methods() {
    let _ = squall_check::Evidence::sentence;
    let _ = squall_check::Evidence::sentence_with;
    let _ = squall_check::Process::of_client;
    let _ = squall_check::Ready::types;
    let _ = squall_check::Survival::of;
    let _ = squall_check::Watched::from;
    let _ = squall_check::command::Promise::named;
    let _ = squall_check::format::Datum::held;
    let _ = squall_check::format::Format::named;
    let _ = squall_check::txn::Level::has_sessions;
    let _ = squall_check::txn::Level::named;
    let _ = squall_check::txn::Report::at;
    let _ = squall_check::txn::Report::kinds;
    let _ = squall_check::txn::Report::order;
    let _ = squall_check::txn::Report::ruled_out;
    let _ = squall_check::txn::Report::strongest;
    let _ = squall_check::txn::Transactions::committed;
    let _ = squall_check::txn::Transactions::tolerate;
    let _ = squall_check::txn::TxnOp::<squall_check::format::Datum>::written;
    let _ = squall_check::txn::TxnRecipe::make;
}

fn check_methods_2<O, A>() {
    let _ = squall_check::History::<O, A>::answered;
    let _ = squall_check::History::<O, A>::pend;
}

fn check_methods_3<M: squall_check::Model>() {
    let _ = squall_check::Linearizability::<M>::judge;
}

fn cli_methods() {
    let _ = squall_cli::Catalogue::text;
    let _ = squall_cli::Exit::worse;
}

fn consul_methods() {
    let _ = squall_protocols::consul::Catalogue::index_of;
    let _ = squall_protocols::consul::Operation::blocks_until;
}

fn engine_methods() {
    let _ = squall_engine::clock::Clock::steady;
    let _ = squall_engine::clock::Clock::strobe;
    let _ = squall_engine::decider::Seeded::of;
    let _ = squall_engine::disk::Disk::is_spoilt;
    let _ = squall_engine::network::Cut::letters;
    let _ = squall_engine::network::Network::blocked;
    let _ = squall_engine::network::Network::cut;
    let _ = squall_engine::network::Network::level;
    let _ = squall_engine::network::Network::place;
    let _ = squall_engine::network::Network::worsen;
    let _ = squall_engine::network::Partial::of_fault;
    let _ = squall_engine::protocol::Cluster::<'_>::answered;
    let _ = squall_engine::scenario::Document::cells;
    let _ = squall_engine::scenario::Facts::built_in;
    let _ = squall_engine::scenario::Position::of;
    let _ = squall_engine::scenario::Roster::everybody;
    let _ = squall_engine::scenario::Roster::founder_count;
    let _ = squall_engine::scenario::Roster::in_zone;
    let _ = squall_engine::scenario::Roster::place;
    let _ = squall_engine::scenario::budget::Budget::excess;
    let _ = squall_engine::scenario::budget::Budget::most;
    let _ = squall_engine::scenario::fault::Disk::loses;
    let _ = squall_engine::scenario::fault::Ends::<'_>::any;
    let _ = squall_engine::scenario::fault::Ends::<'_>::words;
    let _ = squall_engine::scenario::fault::Fault::counted;
    let _ = squall_engine::scenario::fault::Fault::ends;
    let _ = squall_engine::scenario::fault::Fault::words;
    let _ = squall_engine::scenario::fault::FaultKind::<'_>::is_of_links;
    let _ = squall_engine::scenario::fault::Partition::phases;
    let _ = squall_engine::scenario::fault::Partition::shaped;
    let _ = squall_engine::scenario::fault::Partition::words;
    let _ = squall_engine::scenario::fault::Shape::changes;
    let _ = squall_engine::scenario::fault::Shape::singles_out;
    let _ = squall_engine::scenario::target::Target::words;
    let _ = squall_engine::scenario::tables::ChaosClock::ways;
    let _ = squall_engine::scenario::tables::ChaosDegrade::worst;
    let _ = squall_engine::scenario::tables::Consistency::named;
    let _ = squall_engine::scenario::tables::RoleBounds::hold;
    let _ = squall_engine::storm::Storm::at_step;
    let _ = squall_engine::storm::Storm::begin;
    let _ = squall_engine::storm::Storm::begin_late;
    let _ = squall_engine::storm::Storm::calm;
    let _ = squall_engine::storm::Storm::draw_anew;
    let _ = squall_engine::storm::Storm::handler_returned;
    let _ = squall_engine::storm::Storm::is_late;
    let _ = squall_engine::storm::Storm::operator_answered;
    let _ = squall_engine::storm::Storm::pinned;
    let _ = squall_engine::storm::Storm::strikes;
    let _ = squall_engine::storm::Storm::untriggered;
    let _ = squall_engine::storm::Storm::wake;
    let _ = squall_engine::stream::Stream::long;
    let _ = squall_engine::stream::Stream::word;
    let _ = squall_engine::subject::Finding::good;
    let _ = squall_engine::subject::Finding::lacks;
    let _ = squall_engine::trace::Recorder::sides;
    let _ = squall_engine::units::Rate::gap;
    let _ = squall_engine::units::Ratio::takes;
}

fn engine_methods_2<P: squall_engine::protocol::Protocol>() {
    let _ = squall_engine::harness::Harness::<P>::marks;
    let _ = squall_engine::harness::Harness::<P>::sent;
    let _ = squall_engine::harness::Harness::<P>::session;
    let _ = squall_engine::monitor::Properties::<P>::facts;
}

fn engine_methods_3<
    P: squall_engine::protocol::Protocol,
    D: squall_engine::decider::Decider,
    H: squall_engine::host::Host<P>,
>() {
    let _ = squall_engine::sim::Sim::<P, D, H>::chances;
    let _ = squall_engine::sim::Sim::<P, D, H>::may_go_on;
    let _ = squall_engine::sim::Sim::<P, D, H>::oversights;
    let _ = squall_engine::sim::Sim::<P, D, H>::standings;
    let _ = squall_engine::sim::Sim::<P, D, H>::strikes;
    let _ = squall_engine::sim::Sim::<P, D, H>::take;
    let _ = squall_engine::sim::Sim::<P, D, H>::tell;
    let _ = squall_engine::sim::Sim::<P, D, H>::unapplied;
    let _ = squall_engine::sim::Sim::<P, D, H>::unfired;
    let _ = squall_engine::sim::Sim::<P, D, H>::watch;
    let _ = squall_engine::sim::Sim::<P, D, H>::with;
}

fn etcd_methods() {
    let _ = squall_protocols::etcd::Names::have;
    let _ = squall_protocols::etcd::Operation::of;
    let _ = squall_protocols::etcd::Txn::only_reads;
}

fn eureka_methods() {
    let _ = squall_protocols::eureka::Instance::runs;
}

fn explore_methods() {
    let _ = squall_explore::Coverage::add;
    let _ = squall_explore::Coverage::never;
    let _ = squall_explore::Coverage::vacuous;
    let _ = squall_explore::Judgement::is_bad;
    let _ = squall_explore::Judgement::of;
    let _ = squall_explore::Missing::sentence;
    let _ = squall_explore::Ran::broken_off;
    let _ = squall_explore::Ran::lost;
    let _ = squall_explore::Symptom::of;
    let _ = squall_explore::Tally::not_come;
    let _ = squall_explore::Tally::vacuous;
    let _ = squall_explore::panics::Panicked::is_of_squall;
    let _ = squall_explore::past::PastReader::arrival;
    let _ = squall_explore::past::PastReader::line;
    let _ = squall_explore::past::PastReader::past;
    let _ = squall_explore::past::PastReader::past_with;
    let _ = squall_explore::past::Step::sentence;
    let _ = squall_explore::past::Step::tells;
    let _ = squall_explore::past::Step::word;
    let _ = squall_explore::repro::Repro::noted;
    let _ = squall_explore::repro::Repro::text;
    let _ = squall_explore::repro::ReproError::in_file;
    let _ = squall_explore::repro::TrailReader::parting;
    let _ = squall_explore::repro::TrailReader::trail;
    let _ = squall_explore::shrink::Size::of;
    let _ = squall_explore::story::Teller::story;
    let _ = squall_explore::sweep::Finding::is_news;
    let _ = squall_explore::sweep::Finding::of;
    let _ = squall_explore::sweep::Findings::beside;
    let _ = squall_explore::sweep::Findings::news;
    let _ = squall_explore::sweep::Findings::ranked;
    let _ = squall_explore::sweep::Findings::sampled;
    let _ = squall_explore::sweep::Folder::failure;
    let _ = squall_explore::sweep::Folder::leftovers;
    let _ = squall_explore::sweep::Folder::note;
    let _ = squall_explore::sweep::Folder::place;
    let _ = squall_explore::sweep::Folder::seed_place;
    let _ = squall_explore::sweep::Kind::learns;
    let _ = squall_explore::sweep::Kind::strategy;
    let _ = squall_explore::sweep::Progress::before;
    let _ = squall_explore::sweep::Space::runs;
    let _ = squall_explore::trace_file::TraceFile::begin;
    let _ = squall_explore::watch::Watchdog::begin;
    let _ = squall_explore::watch::Watchdog::end;
    let _ = squall_explore::watch::Watchdog::keeping;
    let _ = squall_explore::watch::Watchdog::patience;
}

fn flood_methods() {
    let _ = squall_protocols::flood::Kernel::with;
    let _ = squall_protocols::flood::Workload::compare;
}

fn kafka_methods() {
    let _ = squall_protocols::kafka::Metadata::of;
    let _ = squall_protocols::kafka::Metadata::offsets;
    let _ = squall_protocols::kafka::Place::after;
}

fn rabbitmq_methods() {
    let _ = squall_protocols::rabbitmq::Consumer::at_work_on;
    let _ = squall_protocols::rabbitmq::Queue::dead;
    let _ = squall_protocols::rabbitmq::Queue::open;
}

fn raft_methods<O: std::fmt::Display>() {
    let _ = squall_protocols::raft::Log::<O>::after;
    let _ = squall_protocols::raft::Log::<O>::conflict;
    let _ = squall_protocols::raft::Log::<O>::cuts;
    let _ = squall_protocols::raft::Log::<O>::from;
    let _ = squall_protocols::raft::Log::<O>::of;
}

fn raft_methods_2<S: squall_protocols::raft::Service>() {
    let _ = squall_protocols::raft::Replica::<S>::among;
    let _ = squall_protocols::raft::Server::<S>::among;
}

fn raft_methods_3() {
    let _ = squall_protocols::raft::Term::of;
}

fn redis_cluster_methods() {
    let _ = squall_protocols::redis_cluster::Data::first_of;
    let _ = squall_protocols::redis_cluster::Slot::of;
    let _ = squall_protocols::redis_cluster::SlotSet::has;
    let _ = squall_protocols::redis_cluster::SlotTable::of;
}

fn replay_methods() {
    let _ = squall_replay::Cones::of;
    let _ = squall_replay::Cones::stands;
    let _ = squall_replay::Findings::spare;
    let _ = squall_replay::Findings::story;
    let _ = squall_replay::Findings::told;
    let _ = squall_replay::Panel::about;
    let _ = squall_replay::Panel::short;
    let _ = squall_replay::Query::wants;
    let _ = squall_replay::Recording::at_time;
    let _ = squall_replay::Recording::before;
    let _ = squall_replay::Recording::between;
    let _ = squall_replay::Recording::change;
    let _ = squall_replay::Recording::changed;
    let _ = squall_replay::Recording::end;
    let _ = squall_replay::Recording::ending;
    let _ = squall_replay::Recording::is_cut;
    let _ = squall_replay::Recording::lane;
    let _ = squall_replay::Recording::lane_after;
    let _ = squall_replay::Recording::lane_before;
    let _ = squall_replay::Recording::last;
    let _ = squall_replay::Recording::place;
    let _ = squall_replay::Recording::roles;
    let _ = squall_replay::Recording::side;
    let _ = squall_replay::Recording::strikes;
    let _ = squall_replay::Recording::values;
    let _ = squall_replay::Recording::whole;
    let _ = squall_replay::Recording::words;
    let _ = squall_replay::Session::<'_>::perform;
    let _ = squall_replay::Session::<'_>::press;
    let _ = squall_replay::Session::<'_>::settle;
    let _ = squall_replay::Status::after;
    let _ = squall_replay::View::choose;
    let _ = squall_replay::View::hides;
    let _ = squall_replay::View::node;
    let _ = squall_replay::View::open;
    let _ = squall_replay::View::row;
}

fn shared_methods() {
    let _ = squall_shared::accounts::Ledger::all;
    let _ = squall_shared::accounts::Ledger::shown;
    let _ = squall_shared::accounts::Transfer::of;
    let _ = squall_shared::unseen::Unseen::forget;
}

fn shared_methods_2<O: Clone>() {
    let _ = squall_shared::caller::Caller::<O>::ask;
    let _ = squall_shared::caller::Caller::<O>::beside;
    let _ = squall_shared::caller::Caller::<O>::open;
}

fn shared_methods_3<K: Copy + Ord>() {
    let _ = squall_shared::deadlines::Deadlines::<K>::due;
    let _ = squall_shared::deadlines::Deadlines::<K>::is_due;
}

fn shared_methods_4<K: Copy + std::fmt::Display>() {
    let _ = squall_shared::lasting::Lasting::<K>::of;
}

fn shared_methods_5<A: Clone>() {
    let _ = squall_shared::requests::Requests::<A>::remember;
}

fn shared_methods_6<W>() {
    let _ = squall_shared::watches::Watches::<W>::forget;
}

fn swim_methods() {
    let _ = squall_protocols::swim::Agent::belief;
}

// Former pages of the guide, which are now hidden aliases.
paths! {
    squall::guide => crash_states determinism glossary hosting maelstrom network_faults
    program_faults servers strategies
}
