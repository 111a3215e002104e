//! A service registry, which tracks the available backends through their heartbeats.
//!
//! Invariant: the registry serves the newest plan that has been activated since it started.

use super::config::{Bug, Config, Discovery};
use super::message::{Message, News, Plan, Timer};
use super::{BACKEND, ENACTOR};
use squall::prelude::*;
use std::collections::BTreeMap;

/// Number of plans older than the active plan that are retained.
const KEPT: u64 = 2;

/// A service registry that tracks backends and serves the backend list to balancers.
#[derive(Debug)]
pub struct Registry {
    settings: Discovery,
    bug: Bug,
    founded: bool,
    /// The expiry time of each backend's registration.
    there: BTreeMap<NodeId, LocalTime>,
    /// Sequence number of the last status report from each backend.
    heard: BTreeMap<NodeId, u64>,
    plans: BTreeMap<Plan, Vec<NodeId>>,
    newest: Plan,
    /// The plan that the registry currently serves.
    in_force: Plan,
    /// Balancers waiting for the next plan, with the sequence numbers of their requests.
    waiting: BTreeMap<NodeId, u64>,
}

/// The registry state that is persisted on disk.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Saved {
    newest: Plan,
    backends: Vec<NodeId>,
}

impl Registry {
    pub(super) fn new(config: &Config, boot: &Boot) -> Registry {
        Registry {
            settings: config.discovery.unwrap_or_default(),
            bug: config.bug,
            founded: boot.restarts == 0,
            there: BTreeMap::new(),
            heard: BTreeMap::new(),
            plans: BTreeMap::new(),
            newest: Plan::default(),
            in_force: Plan::default(),
            waiting: BTreeMap::new(),
        }
    }

    pub(super) fn in_force(&self) -> Plan {
        self.in_force
    }

    fn list(&self) -> Vec<NodeId> {
        self.plans.get(&self.in_force).cloned().unwrap_or_default()
    }

    fn save(&mut self, cx: &mut Context<'_, Registry>) {
        let backends: Vec<NodeId> = self.there.keys().copied().collect();
        cx.disk().slot("plan").write(&Saved { newest: self.newest, backends: backends.clone() });
        cx.disk().sync();
        self.plans.insert(self.newest, backends);
    }

    /// Creates a plan after the backends changed and sends it to the enactors. Without enactors,
    /// the registry activates the plan itself.
    fn plan(&mut self, cx: &mut Context<'_, Registry>) {
        self.newest.0 += 1;
        self.save(cx);
        let enactors = cx.members(ENACTOR).to_vec();
        if enactors.is_empty() {
            let lag = cx.random_span(self.settings.lag);
            cx.set_timer(Timer::Enact(cx.id(), self.newest), lag);
        }
        for enactor in enactors {
            cx.send(enactor, Message::Registry(News::Enact(self.newest)));
        }
    }

    /// Activates a plan, deletes outdated plans and responds to the waiting balancers.
    fn enact(&mut self, cx: &mut Context<'_, Registry>, plan: Plan) {
        if plan <= self.in_force && self.bug != Bug::OlderPlanOverwrites {
            return;
        }
        self.in_force = plan;
        self.plans.retain(|old, _| old.0 + KEPT >= plan.0);
        cx.mark("list-changed");
        for (balancer, number) in std::mem::take(&mut self.waiting) {
            self.tell(cx, balancer, number);
        }
    }

    fn tell(&self, cx: &mut Context<'_, Registry>, balancer: NodeId, number: u64) {
        let list = News::List { number, plan: self.in_force, backends: self.list() };
        cx.send(balancer, Message::Registry(list));
    }

    fn hear(&mut self, cx: &mut Context<'_, Registry>, from: NodeId, news: &News) {
        match *news {
            News::Serves { number, serves } => {
                let last = self.heard.entry(from).or_default();
                if number < *last {
                    return;
                }
                *last = number;
                let until = cx.now() + self.settings.expiry;
                let before =
                    if serves { self.there.insert(from, until) } else { self.there.remove(&from) };
                if before.is_some() != serves {
                    self.plan(cx);
                }
            }
            News::Fetch { number, known } if known == Some(self.in_force) => {
                self.waiting.insert(from, number);
            }
            News::Fetch { number, .. } => self.tell(cx, from, number),
            News::Enacted(plan) => self.enact(cx, plan),
            News::List { .. } | News::Enact(_) => {}
        }
    }

    fn expire(&mut self, cx: &mut Context<'_, Registry>) {
        cx.set_timer(Timer::Expire, self.settings.heartbeat);
        let (now, before) = (cx.now(), self.there.len());
        self.there.retain(|_, until| *until > now);
        if self.there.len() < before {
            cx.mark("backend-expired");
            self.plan(cx);
        }
    }
}

impl Node for Registry {
    type Message = Message;
    type Timer = Timer;

    /// Registers all backends on the first boot, and the backends saved on disk after a restart.
    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        let saved: Option<Saved> = cx.disk().slot("plan").read();
        let backends = match saved {
            Some(saved) => {
                self.newest = saved.newest;
                saved.backends
            }
            None if self.founded => cx.members(BACKEND).to_vec(),
            None => Vec::new(),
        };
        let until = cx.now() + self.settings.expiry;
        self.there = backends.into_iter().map(|backend| (backend, until)).collect();
        self.in_force = self.newest;
        self.save(cx);
        cx.set_timer(Timer::Expire, self.settings.heartbeat);
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        if let Message::Registry(news) = message {
            self.hear(cx, from, &news);
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        match timer {
            Timer::Enact(_, plan) => self.enact(cx, plan),
            Timer::Expire => self.expire(cx),
            _ => {}
        }
    }

    fn view(&self, view: &mut View) {
        view.field("plan", self.in_force.0);
        let list: Vec<String> = self.list().iter().map(NodeId::to_string).collect();
        view.field("backends", list.join(" "));
    }
}
