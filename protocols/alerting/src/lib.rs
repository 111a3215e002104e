//! Redundant pairs of Prometheus and Alertmanager servers that notify a pager.
#![doc = include_str!("../page.md")]

mod alertmanager;
mod alerts;
mod config;
mod evidence;
mod message;
mod monitors;
mod pager;
mod prometheus;
mod target;

pub use alertmanager::Alertmanager;
pub use config::{Bug, Config, Rule};
pub use message::{Alert, Entry, Message, Summary};
pub use pager::Pager;
pub use prometheus::Prometheus;
pub use target::Target;

use squall::prelude::*;
use squall::{ProtocolSubject, Subject};

const TARGET: &str = "target";
const PROMETHEUS: &str = "prometheus";
const ALERTMANAGER: &str = "alertmanager";
const PAGER: &str = "pager";

/// The alerting protocol: targets, Prometheus, Alertmanager and a pager.
#[derive(Debug)]
pub struct Alerting;

/// Returns the protocol as a type-erased `Subject`, so that its simulation code is compiled in this
/// crate rather than in the caller's.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<Alerting>::new() }
}

/// A node in an alerting scenario.
#[derive(Debug)]
pub enum Participant {
    /// A monitored service that alternates between healthy and broken.
    Target(Target),
    /// A Prometheus server, which scrapes targets and evaluates the alerting rule.
    Prometheus(Box<Prometheus>),
    /// An Alertmanager, which groups and deduplicates notifications.
    Alertmanager(Box<Alertmanager>),
    /// The pager, which receives notifications.
    Pager(Box<Pager>),
}

/// The timers of all node kinds. Targets are identified by their index in the member list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// A target switches between healthy and broken.
    Change,
    /// Prometheus scrapes a target.
    Scrape(usize),
    /// The scrape of a target times out.
    ScrapeOver(usize),
    /// Prometheus evaluates the rule.
    Evaluate,
    /// Alertmanager flushes its alert group and prepares a notification.
    Flush,
    /// Alertmanager sends or retries the pending notification.
    Turn,
    /// Alertmanager sends its notification log to its peers.
    PushPull,
    /// Alertmanager writes its notification log to disk.
    Maintenance,
}

impl Node for Participant {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        match self {
            Participant::Target(target) => target.on_start(cx),
            Participant::Prometheus(prometheus) => prometheus.on_start(cx),
            Participant::Alertmanager(alertmanager) => alertmanager.on_start(cx),
            Participant::Pager(_) => {}
        }
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match self {
            Participant::Target(target) => target.on_message(cx, from, &message),
            Participant::Prometheus(prometheus) => prometheus.on_message(cx, from, &message),
            Participant::Alertmanager(alertmanager) => alertmanager.on_message(cx, from, &message),
            Participant::Pager(pager) => pager.on_message(cx, from, &message),
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        match self {
            Participant::Target(target) => target.toggle_health(cx),
            Participant::Prometheus(prometheus) => prometheus.on_timer(cx, timer),
            Participant::Alertmanager(alertmanager) => alertmanager.on_timer(cx, timer),
            Participant::Pager(_) => {}
        }
    }

    fn view(&self, view: &mut View) {
        match self {
            Participant::Target(target) => target.view(view),
            Participant::Prometheus(prometheus) => prometheus.view(view),
            Participant::Alertmanager(alertmanager) => alertmanager.view(view),
            Participant::Pager(pager) => pager.view(view),
        }
    }
}

impl Protocol for Alerting {
    const NAME: &'static str = "alerting";
    const ABOUT: &'static str =
        "Prometheus and Alertmanager in pairs: rules with `for`, and deduplicated paging";
    const PAGE: &'static str = include_str!("../page.md");
    const KINDS: &'static [&'static str] = &[TARGET, PROMETHEUS, ALERTMANAGER, PAGER];
    const ROLES: &'static [&'static str] = &["healthy", "broken"];
    const MARKS: &'static [&'static str] = &["fired", "for-restored", "paged", "all-clear"];
    const MEASURES: &'static [Measure] = &[
        Measure {
            name: "pages",
            about: "Notifications that the pager received.",
            unit: Unit::Number,
        },
        Measure {
            name: "paged-after",
            about: "How long a target had been failing when the pager was notified.",
            unit: Unit::Span,
        },
    ];

    type Config = Config;
    type Node = Participant;
    type Model = NoClients;

    fn node(config: &Config, boot: Boot) -> Participant {
        match boot.kind() {
            TARGET => Participant::Target(Target::new(config)),
            PROMETHEUS => Participant::Prometheus(Box::new(Prometheus::new(config))),
            ALERTMANAGER => Participant::Alertmanager(Box::new(Alertmanager::new(config, &boot))),
            _ => Participant::Pager(Box::default()),
        }
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        config.validate()
    }

    fn ask(request: Request<NoClients>, _: &Cluster<'_>) -> (NodeId, Message) {
        match *request.operation() {}
    }

    fn answer(_: Message) -> Option<Reply<NoClients>> {
        None
    }

    fn properties(_: &Config) -> Properties<Alerting> {
        monitors::properties()
    }
}
