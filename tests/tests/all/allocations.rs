//! Checks that the simulation kernel delivers messages without allocating, and that each run reuses
//! the buffers of the previous run.
//!
//! Only allocations on the test's own thread are counted.

use squall::engine::plan::Plan;
use squall::engine::scenario::Document;
use squall::engine::sim::Sim;
use squall::engine::subject::{Planner, ProtocolSubject};
use squall::prelude::*;
use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

/// Wraps the system allocator and counts allocations.
struct CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

thread_local! {
    static ALLOCATIONS: Cell<u64> = const { Cell::new(0) };
}

fn count_allocation() {
    // The thread-local counter may already be destroyed if the thread is exiting.
    let _ = ALLOCATIONS.try_with(|allocations| allocations.set(allocations.get() + 1));
}

#[expect(unsafe_code, reason = "`GlobalAlloc` is an unsafe trait; this impl delegates to `System`")]
// SAFETY: every call is forwarded unchanged to `System`, which upholds the contract.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count_allocation();
        // SAFETY: the caller upholds the contract of `alloc`.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        // SAFETY: the caller upholds the contract of `dealloc`.
        unsafe { System.dealloc(pointer, layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count_allocation();
        // SAFETY: the caller upholds the contract of `realloc`.
        unsafe { System.realloc(pointer, layout, size) }
    }
}

/// A protocol whose nodes forward each message to a random node and set a timer.
struct FloodProtocol;

struct ForwardingNode {
    nodes: u64,
}

impl Node for ForwardingNode {
    type Message = u64;
    type Timer = ();

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        for message in 0..10 {
            self.on_message(cx, NodeId::node(0), message);
        }
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, _: NodeId, message: u64) {
        let to = NodeId::node(cx.random().below(self.nodes) as u32);
        cx.send(to, message + 1);
        cx.set_timer((), Span::millis(200));
    }
}

impl Protocol for FloodProtocol {
    type Config = ();
    type Node = ForwardingNode;
    type Model = NoClients;
    const NAME: &'static str = "flood";

    fn node((): &(), boot: Boot) -> ForwardingNode {
        ForwardingNode { nodes: boot.peers().len() as u64 + 1 }
    }

    fn ask(_: Request<NoClients>, cluster: &Cluster<'_>) -> (NodeId, u64) {
        (cluster.any(), 0)
    }

    fn answer(_: u64) -> Option<Reply<NoClients>> {
        None
    }
}

fn flood_plan(nodes: u32) -> Plan {
    let text = format!(
        "[scenario]
        duration = '1000s'
        [cluster]
        nodes = {nodes}
        [limits]
        events = 1_000_000_000"
    );
    let document = Document::parse_in_test("flood", &text, "flood").expect("valid TOML");
    let subject = ProtocolSubject::<FloodProtocol>::new();
    let planner = Planner::new(&subject, document).expect("a valid scenario");
    planner.plan(1).expect("a valid plan")
}

#[test]
fn message_delivery_does_not_allocate() {
    let mut sim = Sim::<FloodProtocol>::new(flood_plan(100), ());
    // Warm up until the queue and the buffers reach their steady-state size.
    sim.run_until(Time::ZERO + Span::secs(15));
    let (delivered, before) = (sim.stats().delivered, ALLOCATIONS.get());
    sim.run_until(Time::ZERO + Span::secs(16));
    let (deliveries, allocations) = (sim.stats().delivered - delivered, ALLOCATIONS.get() - before);
    assert!(deliveries > 100_000, "{deliveries} deliveries");
    assert_eq!(allocations, 0, "in {deliveries} deliveries");
}

#[test]
fn run_reuses_buffers_of_previous_run() {
    let allocations = || {
        let mut sim = Sim::<FloodProtocol>::new(flood_plan(100), ());
        let before = ALLOCATIONS.get();
        sim.run_until(Time::ZERO + Span::millis(100));
        ALLOCATIONS.get() - before
    };
    let (first, second) = (allocations(), allocations());
    assert!(second < first, "{first} allocations, and then {second}");
}
