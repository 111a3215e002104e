//! Tests of `squall::current` and of the details of failed assertions.

use super::fixture::{Config, SEEN, Script, Scripted, one_node, run};
use squall::Harness;
use squall::engine::subject::RunOptions;
use squall::prelude::*;

const CRASH: &str = "[[faults]]\nat = \"10ms\"\nnodes = \"n1\"\ncrash = { down = \"1s\" }\n";

fn violation_message(scenario: &str) -> String {
    let outcome = run::<Scripted>(scenario, RunOptions::default());
    let violation = outcome.violation().expect("an assertion fails");
    assert_eq!(violation.signature(), "fits/claim");
    violation.sentence.clone()
}

#[test]
fn current_follows_constructor_handler_and_destructor() {
    let outcome = run::<Scripted>(&(one_node("context") + CRASH), RunOptions::default());
    assert_eq!(outcome.violation(), None, "the monitor has no context");
    let seen = SEEN.take();
    assert_eq!(seen[..3], ["new: #1 0.000 n1", "work: #1 2.000 n1", "sync: #1 3.000 n1"]);
    assert!(seen[3].starts_with("drop: #") && seen[3].ends_with(" 10.000 n1"), "{seen:?}");
    assert_eq!(squall::current(), None);
}

#[test]
fn current_is_cleared_after_handler_panics() {
    run::<Scripted>(&one_node("panic"), RunOptions::default());
    assert_eq!(squall::current(), None);
}

#[test]
fn current_works_in_harness() {
    let config = Config { script: Script::Context };
    let _node: Harness<Scripted> = Harness::new(config, Nodes::Count(3), NodeId::node(1), 1);
    assert_eq!(SEEN.take()[..2], ["new: #0 0.000 n2", "work: #0 2.000 n2"]);
    assert_eq!(squall::current(), None);
}

#[test]
fn current_does_not_panic_in_thread_teardown() {
    struct AsksOnDrop;
    impl Drop for AsksOnDrop {
        fn drop(&mut self) {
            assert_eq!(squall::current(), None);
        }
    }
    thread_local! {
        static GUARD: AsksOnDrop = const { AsksOnDrop };
    }
    let thread = std::thread::spawn(|| {
        GUARD.with(|_| ());
        run::<Scripted>(&one_node("levels"), RunOptions::default());
    });
    thread.join().expect("the thread ends normally");
}

#[test]
fn failed_assertion_reports_location_and_values() {
    let message = violation_message(&one_node("assert"));
    assert!(message.contains(" at tests/tests/all/logs/fixture.rs:"), "{message}");
    assert!(message.ends_with(": len=7\\n"), "{message}");
    assert_eq!(SEEN.take(), [""; 0], "the values of a true assertion are not formatted");
}

#[test]
fn crash_discards_details_of_pending_assertion() {
    let message = violation_message(&(one_node("assert_after_crash") + CRASH));
    assert!(message.ends_with(": restarts=1"), "{message}");
}
