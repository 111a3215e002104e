//! Tests of law 6 in `ARCHITECTURE.md`: all resources are bounded, and every run reports how it
//! ended.

use crate::script::{new_sim, plan, run, run_over_streams};
use squall_engine::run::Ending;

fn run_until_limit(script: &str) -> (String, u64) {
    let result = run(script);
    match result.outcome.ending {
        Ending::OutOfSteps(reason) => (reason, result.outcome.events),
        other => panic!("expected the run to hit a limit, found {other:?}"),
    }
}

#[test]
fn endless_send_loop_hits_effect_limit() {
    let (reason, events) = run_until_limit("set limits.effects=500\nn2 start: forever");
    assert_eq!(reason, "one handler of n2 produced more than 500 effects");
    assert_eq!(events, 2);
}

#[test]
fn endless_work_loop_hits_effect_limit() {
    let (reason, _) = run_until_limit("set limits.effects=500\nn2 start: toil");
    assert_eq!(reason, "one handler of n2 produced more than 500 effects");
}

#[test]
fn message_amplification_hits_in_flight_limit() {
    let script = "set limits.in_flight=300
                  n1 start: send n2 a
                  * a: send n1 a; send n2 a; send n3 a";
    let (reason, _) = run_until_limit(script);
    assert_eq!(reason, "more than 300 messages were in flight");
    // The queue stays bounded even if the caller keeps stepping past the limit.
    let (mut stepped, _) = new_sim(crate::script::plan(script, 1));
    (0..2000).for_each(|_| drop(stepped.step().to_vec()));
    assert!(stepped.pending().len() < 700, "{}", stepped.pending().len());
}

#[test]
fn zero_latency_message_loop_hits_event_limit() {
    let (reason, events) = run_until_limit(
        "set limits.events=5000
         set network.latency=0s
         n1 start: send n2 a
         n1 a: send n2 a
         n2 a: send n1 a",
    );
    assert_eq!((reason.as_str(), events), ("the limit of 5000 events was reached", 5000));
}

#[test]
fn lost_messages_count_towards_event_limit() {
    let (_, events) = run_until_limit("set limits.events=100\nn1 start: times 5000 send n9 a");
    assert_eq!(events, 100);
}

#[test]
fn zero_delay_timer_loop_hits_event_limit() {
    let (_, events) =
        run_until_limit("set limits.events=700\nn1 start: set t 0s\nn1 timer t: set t 0s");
    assert_eq!(events, 700);
}

#[test]
fn full_inbox_drops_messages_without_ending_run() {
    let result = run("set limits.inbox=10
                   n1 start: work 500ms
                   n2 start: times 100 send n1 a");
    assert_eq!(result.outcome.ending, Ending::Passed);
    assert_eq!((result.outcome.stats.delivered, result.outcome.stats.lost), (10, 90));
}

/// Pauses n1 while n2 crashes `crashes` times and sends a message after each restart. Returns the
/// number of session notifications that n1 receives.
fn count_session_notifications(crashes: u64) -> usize {
    let crash = |number: u64| {
        let at = 20 + 20 * number;
        format!("fault {{ at = \"{at}ms\", nodes = \"n2\", crash = {{ down = \"5ms\" }} }}\n")
    };
    let result = run_over_streams(plan(
        &format!(
            "set limits.inbox=1
             n2 start: send n1 a
             n2 restart: send n1 a
             fault {{ at = \"5ms\", for = \"900ms\", nodes = \"n1\", pause = {{}} }}
             {}",
            (0..crashes).map(crash).collect::<String>()
        ),
        1,
    ));
    result.transcript.matches("n1 session with n2").count()
}

#[test]
fn session_notifications_do_not_accumulate_at_paused_node() {
    let few = count_session_notifications(3);
    assert!(few > 1, "the node is notified of the latest session");
    assert_eq!(count_session_notifications(30), few);
}

#[test]
fn resetting_timer_does_not_grow_event_queue() {
    let (mut sim, _) = new_sim(crate::script::plan(
        "n1 start: set t 50ms; times 200 set t 60ms
         n1 a: set t 70ms
         n2 start: times 200 send n1 a",
        1,
    ));
    sim.run_until(squall_engine::ids::Time::from_nanos(10_000_000));
    assert_eq!(sim.pending().len(), 1);
}

#[test]
fn no_events_occur_after_run_ends() {
    // Resetting the timer leaves a stale queue entry that is due just before the run ends. That
    // entry must not produce an event.
    let result = run("n1 start: set t 999ms; work 1ms; set t 999500us; set u 1001ms");
    assert_eq!(result.transcript, "1 n1 sets timer \"t\"\n1 n1 sets timer \"u\"\n");
    let (mut sim, _) = new_sim(crate::script::plan("n1 start: set t 5ms; set t 9ms", 1));
    sim.run_until(squall_engine::ids::Time::from_nanos(7_000_000));
    assert_eq!(sim.last_event().0, 3);
}

#[test]
fn timeouts_of_completed_operations_do_not_accumulate() {
    let script = "set cluster.clients=1\nset scenario.duration=10s\n* ask: reply";
    let (mut sim, _) = new_sim(crate::script::plan(script, 1));
    sim.run_until(squall_engine::ids::Time::from_nanos(3_000_000_000));
    assert!(sim.stats().ok > 1000);
    assert!(sim.pending().len() < 5, "{:?}", sim.pending());
}
