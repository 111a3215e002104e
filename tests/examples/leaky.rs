//! Test binary for `--check-determinism`. Its protocol deliberately depends on host state. The
//! `leak` setting selects a nondeterminism source, or makes the protocol hang or crash.

#![allow(unconditional_recursion, reason = "it fills the stack on purpose")]
#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "it leaks on purpose")]

use squall::prelude::*;
use squall_cli::Catalogue;
use std::collections::HashSet;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

struct LeakyProtocol;

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct Config {
    /// The nondeterminism source, hang or crash to trigger.
    leak: Leak,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Leak {
    #[default]
    Nothing,
    HashOrder,
    HostClock,
    ThreadId,
    Address,
    StaticCounter,
    Environment,
    /// A node's view includes the host clock. Its messages stay deterministic.
    View,
    /// Hangs in the third call to the message handler.
    Endless,
    /// Hangs in the third call to the message handler, but only if `SQUALL_ELSEWHERE` is set.
    EndlessElsewhere,
    /// Hangs when a node is dropped.
    EndlessDrop,
    /// Hangs in a node's `view` method.
    EndlessView,
    /// Hangs when the third reply is formatted with `Debug`.
    EndlessDebug,
    /// Hangs while a property is being checked.
    EndlessProperty,
    /// Hangs in the protocol's `properties` function.
    EndlessProperties,
    /// Aborts the process in the third call to the message handler.
    Abort,
    /// Overflows the stack in the third call to the message handler.
    StackOverflow,
}

static RUNS: AtomicU64 = AtomicU64::new(0);

fn generate_nondeterministic_payload(leak: Leak) -> String {
    match leak {
        Leak::EndlessElsewhere if std::env::var("SQUALL_ELSEWHERE").is_ok() => hang_forever(),
        Leak::Endless => hang_forever(),
        Leak::Abort => std::process::abort(),
        Leak::StackOverflow => overflow_stack(0).to_string(),
        Leak::HashOrder => {
            let order: Vec<u32> = (0..20).collect::<HashSet<u32>>().into_iter().collect();
            format!("{order:?}")
        }
        Leak::HostClock => {
            let elapsed = Instant::now().elapsed();
            format!("{:?} {elapsed:?}", SystemTime::now())
        }
        Leak::ThreadId => format!("{:?}", std::thread::current().id()),
        Leak::Address => format!("{:p}", Box::new(1)),
        Leak::StaticCounter => RUNS.fetch_add(1, Ordering::Relaxed).to_string(),
        Leak::EndlessDebug => HANGING_PAYLOAD.to_string(),
        Leak::Environment => format!("{:?} {:?}", std::env::var("TZ"), std::env::current_dir()),
        _ => "nothing".to_string(),
    }
}

fn hang_forever() -> ! {
    loop {
        std::thread::sleep(Duration::from_secs(1));
    }
}

/// Blocks forever if `leak` equals `trigger`.
fn hang_if_configured(leak: Leak, trigger: Leak) {
    if leak == trigger {
        hang_forever()
    }
}

fn overflow_stack(depth: u64) -> u64 {
    std::hint::black_box(overflow_stack(depth + 1)) + std::hint::black_box(depth)
}

/// Message payload that makes the `Debug` implementation hang.
const HANGING_PAYLOAD: &str = "and so on";

#[derive(Clone, Hash)]
struct Word(String);

impl std::fmt::Debug for Word {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.0 == HANGING_PAYLOAD {
            hang_forever()
        }
        self.0.fmt(f)
    }
}

struct LeakyNode {
    leak: Leak,
    received: u32,
}

impl Node for LeakyNode {
    type Message = Word;
    type Timer = Never;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        if cx.id() == NodeId::node(0) {
            cx.broadcast(Word("begin".to_string()));
        }
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, _: Word) {
        self.received += 1;
        let payload = if self.received == 3 {
            generate_nondeterministic_payload(self.leak)
        } else {
            "fine".to_string()
        };
        cx.send(from, Word(payload));
    }

    fn view(&self, view: &mut View) {
        view.field("heard", self.received);
        if self.leak == Leak::View && self.received == 3 {
            view.field("at", generate_nondeterministic_payload(Leak::HostClock));
        }
        hang_if_configured(self.leak, Leak::EndlessView);
    }
}

impl Drop for LeakyNode {
    fn drop(&mut self) {
        hang_if_configured(self.leak, Leak::EndlessDrop);
    }
}

impl Protocol for LeakyProtocol {
    const NAME: &'static str = "leaky";
    type Config = Config;
    type Node = LeakyNode;
    type Model = Register;

    fn node(config: &Config, _: Boot) -> LeakyNode {
        LeakyNode { leak: config.leak, received: 0 }
    }

    /// Never returns. The scenario has no clients, so this is called only if a test adds some.
    fn ask(_: Request<Register>, _: &Cluster<'_>) -> (NodeId, Word) {
        hang_forever()
    }

    fn answer(_: Word) -> Option<Reply<Register>> {
        None
    }

    fn properties(config: &Config) -> Properties<Self> {
        let leak = config.leak;
        hang_if_configured(leak, Leak::EndlessProperties);
        Properties::none().always("decided", "The check of this property returns.", move |_, _| {
            hang_if_configured(leak, Leak::EndlessProperty);
            Ok(())
        })
    }
}

const TALK_SCENARIO: &str = "format = 1
[scenario]
protocol = \"leaky\"
duration = \"100ms\"
[cluster]
nodes = 3
";

fn main() -> ExitCode {
    squall_cli::main(
        &Catalogue::new().protocol::<LeakyProtocol>().scenario("leaky/talk", TALK_SCENARIO),
    )
}
