//! Runs the SWIM implementation of the `foca` crate as a simulated node.
#![doc = include_str!("../page.md")]

mod compat;
mod monitors;

use ::foca::{Error, Identity, Notification, PeriodicParams, PostcardCodec, Runtime, State};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use squall::prelude::*;
use squall::sorted::VecMap;
use squall::{ProtocolSubject, Subject};
use std::borrow::Cow;
use std::fmt;
use std::num::{NonZeroU32, NonZeroUsize};
use std::rc::Rc;
use std::time::Duration;

#[doc(hidden)]
pub use crate::compat::root::*;

type Cx<'a> = Context<'a, Host>;
type Library = ::foca::Foca<MemberId, PostcardCodec, ChaCha8Rng, ::foca::NoCustomBroadcast>;
type LibraryTimer = ::foca::Timer<MemberId>;

/// The SWIM protocol as implemented by the `foca` crate.
#[derive(Debug)]
pub struct Foca;

/// Returns the type-erased protocol, so that the simulator's generic code is compiled in this crate
/// instead of the caller's.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<Foca>::new() }
}

/// The `[config]` table of a foca scenario. Its keys override the library's LAN defaults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How often a node probes another.
    pub probe_period: Span,
    /// How long a node waits for an ack to its ping before it asks other members to probe
    /// indirectly.
    pub probe_rtt: Span,
    /// How long a suspected member has to refute the suspicion. By default, the library derives it
    /// from the size of the cluster.
    pub suspect_to_down_after: Option<Span>,
    /// How often a node contacts members that it considers down.
    pub ask_the_down_every: Span,
    /// How often a node sends a join request to the first three nodes, until one of them responds.
    pub retry_join: Span,
    /// The planted bug to enable in the code that integrates the library.
    pub bug: Bug,
}

/// A planted bug in the code that integrates the library.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// No planted bug.
    #[default]
    None,
    /// A node reuses its identity after a restart, although other nodes may have declared that
    /// identity down. The library's documentation warns against this.
    SameName,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            probe_period: Span::secs(1),
            probe_rtt: Span::millis(500),
            suspect_to_down_after: None,
            ask_the_down_every: Span::secs(5),
            retry_join: Span::secs(1),
            bug: Bug::None,
        }
    }
}

impl Config {
    fn foca_config(&self, size: u32) -> ::foca::Config {
        let size = NonZeroU32::new(size).expect("a cluster has a node");
        let mut settings = ::foca::Config::new_lan(size);
        settings.probe_period = to_duration(self.probe_period);
        settings.probe_rtt = to_duration(self.probe_rtt);
        if let Some(after) = self.suspect_to_down_after {
            settings.suspect_to_down_after = to_duration(after);
        }
        settings.periodic_announce_to_down_members = Some(PeriodicParams {
            frequency: to_duration(self.ask_the_down_every),
            num_members: NonZeroUsize::new(2).expect("two is not zero"),
        });
        settings
    }
}

fn to_duration(span: Span) -> Duration {
    Duration::from_nanos(span.as_nanos())
}

impl Protocol for Foca {
    const NAME: &'static str = "foca";
    const ABOUT: &'static str = "SWIM by the crate `foca` 2.0: cluster membership";
    const PAGE: &'static str = include_str!("../page.md");
    const LOG_FILTER: &'static str = "off";
    const MARKS: &'static [&'static str] = &["joined", "member-down", "rejoined"];
    const MEASURES: &'static [Measure] = &[Measure {
        name: "renewals",
        about: "Number of times a running node was declared down and had to renew its identity.",
        unit: Unit::Number,
    }];

    type Config = Config;
    type Node = Host;
    type Model = NoClients;

    fn node(config: &Config, boot: Boot) -> Host {
        Host::new(config, &boot)
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        if config.probe_rtt == Span::ZERO || config.probe_rtt >= config.probe_period {
            let message = "must be longer than 0s and shorter than `probe_period`";
            return Err(ConfigError::new("probe_rtt", message));
        }
        let intervals =
            [("ask_the_down_every", config.ask_the_down_every), ("retry_join", config.retry_join)];
        match intervals.iter().find(|(_, every)| *every == Span::ZERO) {
            Some((key, _)) => Err(ConfigError::new(key, "must be longer than 0s")),
            None => Ok(()),
        }
    }

    fn ask(request: Request<NoClients>, _: &Cluster<'_>) -> (NodeId, Packet) {
        match *request.operation() {}
    }

    fn answer(_: Packet) -> Option<Reply<NoClients>> {
        None
    }

    fn properties(_: &Config) -> Properties<Foca> {
        monitors::properties()
    }
}

/// The identity of one incarnation of a node. A later identity supersedes all earlier ones for the
/// same node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MemberId {
    node: NodeId,
    boot: u32,
    /// Number of times the identity has been renewed since boot, or `None` if renewal is disabled.
    renewed: Option<u32>,
}

impl MemberId {
    /// Formats the identity without its node, as `BOOT.RENEWALS`.
    fn label(&self) -> String {
        format!("{}.{}", self.boot, self.renewed.unwrap_or(0))
    }
}

impl Identity for MemberId {
    type Addr = NodeId;

    fn renew(&self) -> Option<MemberId> {
        Some(MemberId { renewed: Some(self.renewed? + 1), ..*self })
    }

    fn addr(&self) -> NodeId {
        self.node
    }

    fn win_addr_conflict(&self, other: &MemberId) -> bool {
        self > other
    }
}

/// A datagram encoded by the `foca` library.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Packet(Rc<[u8]>);

impl Packet {
    fn header(&self) -> Option<::foca::Header<MemberId>> {
        ::foca::Codec::decode_header(&mut PostcardCodec, &*self.0).ok()
    }

    fn kind(&self) -> &'static str {
        match self.header().map(|header| header.message) {
            Some(::foca::Message::Ping(_)) => "Ping",
            Some(::foca::Message::Ack(_)) => "Ack",
            Some(::foca::Message::PingReq { .. }) => "PingReq",
            Some(::foca::Message::IndirectPing { .. }) => "IndirectPing",
            Some(::foca::Message::IndirectAck { .. }) => "IndirectAck",
            Some(::foca::Message::ForwardedAck { .. }) => "ForwardedAck",
            Some(::foca::Message::Announce) => "Announce",
            Some(::foca::Message::Feed) => "Feed",
            Some(::foca::Message::Gossip) => "Gossip",
            Some(::foca::Message::Broadcast) => "Broadcast",
            Some(::foca::Message::TurnUndead) => "TurnUndead",
            None => "Garbage",
        }
    }
}

impl fmt::Debug for Packet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} bytes", self.kind(), self.0.len())
    }
}

/// The timers of a foca node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// Retries the join because no member has responded yet.
    Join,
    /// A timer requested by the library, identified by its id.
    Library(u64),
}

/// A cluster member that wraps an instance of the `foca` library.
pub struct Host {
    name: MemberId,
    config: Config,
    size: u32,
    joined: bool,
    member: Option<Library>,
    /// The library's pending timer events, by timer id.
    timers: VecMap<u64, LibraryTimer>,
    last_timer_id: u64,
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Host").field("name", &self.name).finish_non_exhaustive()
    }
}

/// Adapts the library's `Runtime` interface to the node's `Context`.
struct RuntimeAdapter<'a, 'cx> {
    cx: &'a mut Cx<'cx>,
    timers: &'a mut VecMap<u64, LibraryTimer>,
    last_timer_id: &'a mut u64,
    joined: &'a mut bool,
}

impl Runtime<MemberId> for RuntimeAdapter<'_, '_> {
    fn notify(&mut self, notification: Notification<'_, MemberId>) {
        match notification {
            Notification::Active => {
                *self.joined = true;
                self.cx.mark("joined");
            }
            Notification::MemberDown(name) => {
                self.cx.mark("member-down");
                self.cx.note(format_args!("considers {} down", name.node));
            }
            Notification::Rejoin(_) => {
                // After renewing its identity, foca is disconnected, but sends no `Idle` and sets
                // no timer. Clear `joined` to retry the join. `Active` follows if a live peer is
                // known.
                *self.joined = false;
                self.cx.count("renewals", 1);
                self.cx.mark("rejoined");
            }
            Notification::Idle => *self.joined = false,
            Notification::MemberUp(_) | Notification::Rename(..) | Notification::Defunct => {}
        }
    }

    fn send_to(&mut self, to: MemberId, data: &[u8]) {
        self.cx.send(to.node, Packet(data.into()));
    }

    fn submit_after(&mut self, event: LibraryTimer, after: Duration) {
        *self.last_timer_id += 1;
        self.timers.insert(*self.last_timer_id, event);
        let after = u64::try_from(after.as_nanos()).unwrap_or(u64::MAX);
        self.cx.set_timer(Timer::Library(*self.last_timer_id), Span::nanos(after));
    }
}

impl Host {
    fn new(config: &Config, boot: &Boot) -> Host {
        let (incarnation, renewed) = match config.bug {
            Bug::None => (boot.restarts, Some(0)),
            Bug::SameName => (0, None),
        };
        Host {
            name: MemberId { node: boot.id, boot: incarnation, renewed },
            config: config.clone(),
            size: boot.peers().len() as u32 + 1,
            joined: false,
            member: None,
            timers: VecMap::new(),
            last_timer_id: 0,
        }
    }

    /// Calls into the library. Errors that the library documents as bugs violate the
    /// `library-consistent` property. Other errors only mean that a datagram was not intended for
    /// this node.
    fn with_library(
        &mut self,
        cx: &mut Cx<'_>,
        action: impl FnOnce(&mut Library, RuntimeAdapter<'_, '_>) -> Result<(), Error>,
    ) {
        let Host { member: library, timers, last_timer_id, joined, .. } = self;
        let Some(library) = library else { return };
        let was_joined = *joined;
        let result =
            action(library, RuntimeAdapter { cx: &mut *cx, timers, last_timer_id, joined });
        if was_joined && !*joined {
            cx.set_timer(Timer::Join, self.config.retry_join);
        }
        let bug = matches!(result, Err(Error::NotConnected | Error::IncompleteProbeCycle));
        cx.always("library-consistent", !bug);
    }

    fn join(&mut self, cx: &mut Cx<'_>) {
        if self.joined {
            return;
        }
        cx.set_timer(Timer::Join, self.config.retry_join);
        let own = self.name.node;
        for node in (0..self.size.min(3)).map(NodeId::node).filter(|node| *node != own) {
            let first = MemberId { node, boot: 0, renewed: Some(0) };
            self.with_library(cx, |library, runtime| library.announce(first, runtime));
        }
    }

    /// Returns the nodes that this node considers members, including itself.
    fn members(&self) -> impl Iterator<Item = NodeId> {
        let others = self.member.iter().flat_map(|library| library.iter_members());
        others.map(|member| member.id().node).chain([self.name.node])
    }
}

impl Node for Host {
    type Message = Packet;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        let generator = ChaCha8Rng::seed_from_u64(cx.random().next_u64());
        let settings = self.config.foca_config(self.size);
        self.member = Some(Library::new(self.name, settings, generator, PostcardCodec));
        self.join(cx);
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, _: NodeId, Packet(bytes): Packet) {
        self.with_library(cx, |library, runtime| library.handle_data(&bytes, runtime));
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Join => self.join(cx),
            Timer::Library(number) => {
                if let Some(event) = self.timers.remove(&number) {
                    self.with_library(cx, |library, runtime| library.handle_timer(event, runtime));
                }
            }
        }
    }

    fn view(&self, view: &mut View) {
        view.field("members", self.members().count());
        if let Some(library) = &self.member {
            view.field("renewed", library.identity().renewed.unwrap_or(0));
            view.field("identity", library.identity().label());
            let down = library.iter_membership_state().filter(|it| it.state() == State::Down);
            let down: Vec<String> = down.map(|member| member.id().node.to_string()).collect();
            view.field("down", down.join(" "));
        }
    }

    fn kind(message: &Packet) -> Cow<'static, str> {
        Cow::Borrowed(message.kind())
    }

    fn size(message: &Packet) -> u64 {
        message.0.len() as u64
    }
}
