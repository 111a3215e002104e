//! A service registry, which tracks the available backends through their heartbeats.
//!
//! Invariant: the registry serves the newest plan that has been activated since it started.

use super::config::{Bug, Config, Discovery};
use super::message::{Message, Plan, RegistryMessage, Timer};
use super::{BACKEND, ENACTOR};
use squall::prelude::*;
use squall::sorted::VecMap;

/// Number of plans older than the active plan that are retained.
const RETAINED_PLANS: u64 = 2;

/// A service registry that tracks backends and serves the backend list to balancers.
#[derive(Debug)]
pub struct Registry {
    settings: Discovery,
    bug: Bug,
    is_first_boot: bool,
    /// The expiry time of each backend's registration.
    registrations: VecMap<NodeId, LocalTime>,
    /// Sequence number of the last status report from each backend.
    last_sequence: VecMap<NodeId, u64>,
    plans: VecMap<Plan, Vec<NodeId>>,
    newest: Plan,
    /// The plan that the registry currently serves.
    active_plan: Plan,
    /// Balancers waiting for the next plan, with the sequence numbers of their requests.
    waiting: VecMap<NodeId, u64>,
}

/// The registry state that is persisted on disk.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct PersistentState {
    newest: Plan,
    backends: Vec<NodeId>,
}

impl Registry {
    pub(super) fn new(config: &Config, boot: &Boot) -> Registry {
        Registry {
            settings: config.discovery.unwrap_or_default(),
            bug: config.bug,
            is_first_boot: boot.restarts == 0,
            registrations: VecMap::new(),
            last_sequence: VecMap::new(),
            plans: VecMap::new(),
            newest: Plan::default(),
            active_plan: Plan::default(),
            waiting: VecMap::new(),
        }
    }

    pub(super) fn active_plan(&self) -> Plan {
        self.active_plan
    }

    pub(super) fn newest_plan(&self) -> Plan {
        self.newest
    }

    pub(super) fn active_backends(&self) -> Vec<NodeId> {
        self.plans.get(&self.active_plan).cloned().unwrap_or_default()
    }

    fn save(&mut self, cx: &mut Context<'_, Registry>) {
        let backends: Vec<NodeId> = self.registrations.keys().copied().collect();
        cx.disk()
            .slot("plan")
            .write(&PersistentState { newest: self.newest, backends: backends.clone() });
        cx.disk().sync();
        self.plans.insert(self.newest, backends);
    }

    /// Creates a plan after the backends changed and sends it to the enactors. Without enactors,
    /// the registry activates the plan itself.
    fn publish_plan(&mut self, cx: &mut Context<'_, Registry>) {
        self.newest.0 += 1;
        self.save(cx);
        let enactors = cx.members(ENACTOR).to_vec();
        if enactors.is_empty() {
            let lag = cx.random_span(self.settings.lag);
            cx.set_timer(Timer::Enact(cx.id(), self.newest), lag);
        }
        for enactor in enactors {
            cx.send(enactor, Message::Registry(RegistryMessage::Enact(self.newest)));
        }
    }

    /// Activates a plan, deletes outdated plans and responds to the waiting balancers.
    fn activate_plan(&mut self, cx: &mut Context<'_, Registry>, plan: Plan) {
        if plan <= self.active_plan && self.bug != Bug::OlderPlanOverwrites {
            return;
        }
        self.active_plan = plan;
        self.plans.retain(|old, _| old.0 + RETAINED_PLANS >= plan.0);
        cx.mark("list-changed");
        for (balancer, number) in std::mem::take(&mut self.waiting) {
            self.send_backend_list(cx, balancer, number);
        }
    }

    fn send_backend_list(&self, cx: &mut Context<'_, Registry>, balancer: NodeId, number: u64) {
        let list = RegistryMessage::List {
            number,
            plan: self.active_plan,
            backends: self.active_backends(),
        };
        cx.send(balancer, Message::Registry(list));
    }

    fn on_registry_message(
        &mut self,
        cx: &mut Context<'_, Registry>,
        from: NodeId,
        message: &RegistryMessage,
    ) {
        match *message {
            RegistryMessage::Serves { number, serves } => {
                let last = self.last_sequence.entry(from).or_default();
                if number < *last {
                    return;
                }
                *last = number;
                let until = cx.now() + self.settings.expiry;
                let before = if serves {
                    self.registrations.insert(from, until)
                } else {
                    self.registrations.remove(&from)
                };
                if before.is_some() != serves {
                    self.publish_plan(cx);
                }
            }
            RegistryMessage::Fetch { number, known } if known == Some(self.active_plan) => {
                self.waiting.insert(from, number);
            }
            RegistryMessage::Fetch { number, .. } => self.send_backend_list(cx, from, number),
            RegistryMessage::Enacted(plan) => self.activate_plan(cx, plan),
            RegistryMessage::List { .. } | RegistryMessage::Enact(_) => {}
        }
    }

    fn expire_registrations(&mut self, cx: &mut Context<'_, Registry>) {
        cx.set_timer(Timer::Expire, self.settings.heartbeat);
        let (now, before) = (cx.now(), self.registrations.len());
        self.registrations.retain(|_, until| *until > now);
        if self.registrations.len() < before {
            cx.mark("backend-expired");
            self.publish_plan(cx);
        }
    }
}

impl Node for Registry {
    type Message = Message;
    type Timer = Timer;

    /// Registers all backends on the first boot, and the backends saved on disk after a restart.
    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        let saved: Option<PersistentState> = cx.disk().slot("plan").read();
        let backends = match saved {
            Some(saved) => {
                self.newest = saved.newest;
                saved.backends
            }
            None if self.is_first_boot => cx.members(BACKEND).to_vec(),
            None => Vec::new(),
        };
        let until = cx.now() + self.settings.expiry;
        self.registrations = backends.into_iter().map(|backend| (backend, until)).collect();
        self.active_plan = self.newest;
        self.save(cx);
        cx.set_timer(Timer::Expire, self.settings.heartbeat);
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        if let Message::Registry(news) = message {
            self.on_registry_message(cx, from, &news);
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        match timer {
            Timer::Enact(_, plan) => self.activate_plan(cx, plan),
            Timer::Expire => self.expire_registrations(cx),
            _ => {}
        }
    }

    fn view(&self, view: &mut View) {
        view.field("plan", self.active_plan.0);
        let list: Vec<String> = self.active_backends().iter().map(NodeId::to_string).collect();
        view.field("backends", list.join(" "));
    }
}
