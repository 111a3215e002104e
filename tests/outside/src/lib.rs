//! A unique ID generator, modelled as a ticket office. Each server node is called a desk. No number
//! may be issued twice.
//!
//! With `n` nodes, node `k` issues the numbers `k`, `n + k`, `2n + k` and so on. Each node syncs
//! its counter to disk before it replies.

use squall::check_histories::{Id, UniqueIds};
use squall::prelude::*;

/// The unique ID protocol.
pub struct Office;

/// The protocol's configuration.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(crate = "squall::serde", deny_unknown_fields, default)]
#[schemars(crate = "squall::schemars")]
pub struct Config {
    /// Enables a planted bug: nodes issue a number before it is synced to disk.
    pub careless: bool,
}

/// Messages between clients and server nodes.
#[derive(Clone, Debug, Hash)]
pub enum Message {
    /// A client requests a number.
    Ask(Request<UniqueIds>),
    /// A server node replies with a number.
    Tell(Reply<UniqueIds>),
}

/// A server node that issues unique numbers.
pub struct Desk {
    careless: bool,
    offset: u64,
    desks: u64,
    issued: u64,
}

impl Node for Desk {
    type Message = Message;
    type Timer = Never;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        self.issued = cx.disk().slot("issued").read().unwrap_or(0);
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        let Message::Ask(request) = message else { return };
        let id = Id(self.issued * self.desks + self.offset);
        self.issued += 1;
        cx.disk().slot("issued").write(&self.issued);
        if !self.careless {
            cx.disk().sync();
        }
        cx.send(from, Message::Tell(request.reply(id)));
    }

    fn view(&self, view: &mut View) {
        view.field("issued", self.issued);
    }
}

impl Protocol for Office {
    const NAME: &'static str = "office";
    type Config = Config;
    type Node = Desk;
    type Model = UniqueIds;

    fn node(config: &Config, boot: Boot) -> Desk {
        let desks = boot.peers().len() as u64 + 1;
        Desk { careless: config.careless, offset: boot.id.index() as u64, desks, issued: 0 }
    }

    fn ask(request: Request<UniqueIds>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (cluster.any(), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<UniqueIds>> {
        match message {
            Message::Tell(reply) => Some(reply),
            Message::Ask(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Office;

    #[test]
    fn issued_numbers_are_unique() {
        squall::check::<Office>().scenario("crashes.toml").seeds(0..50).holds();
    }

    #[test]
    fn unsynced_counter_issues_duplicate_number() {
        let careless =
            squall::check::<Office>().scenario("crashes.toml").set("config.careless=true");
        careless.seeds(0..50).finds("linearizable");
    }
}
