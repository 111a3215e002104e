//! Tests which panics of concurrent requests are failures.

use super::revised::verdict;
use super::search::run_first_pass;
use super::services::{Data, SELECT, SHOW_COUNT, Service, Statement, statement};
use super::transcript::twins;
use crate::{Panic, data::Schedule};
use expect_test::expect;
use squall_engine::scenario::Waiver;

fn panic(data: &mut Data, cause: String) {
    data.panics.push(Panic {
        sentence: format!("web1 panicked: {cause}"),
        cause,
        waiver: Waiver::ThreadPanic,
    });
}

/// Panics if the count has changed since [`SELECT`].
const CHECKED_UPDATE: Statement = Statement {
    text: "UPDATE count",
    run: |data, handler| {
        if *data.row("count") == handler.read {
            *data.row("count") += 1;
        } else {
            panic(data, "conflict".to_string());
            handler.status = Some(500);
        }
    },
};

#[test]
fn panic_that_only_a_race_causes_is_a_failure_of_the_first_pass() {
    let service = Service::new(&[SELECT, CHECKED_UPDATE], SHOW_COUNT);
    expect![[r#"
        panic: conflict
        because: Requests A and B are both `POST /item`. web1 panicked: conflict. No sequential run has that. A got status 200 and B got status 500. Both were sent at once.
    "#]].assert_eq(&verdict(&service, twins(), 2));
    let (search, tried) = run_first_pass(&service);
    assert!(tried.iter().any(|experiment| matches!(experiment.schedule, Schedule::Hold(_))));
    assert!(search.summary().failed["conflict"].contains("write+write"));
}

#[test]
fn panic_of_the_sequential_runs_is_no_failure_whatever_it_quotes() {
    let constant = statement("INSERT", |data, _| panic(data, "full".to_string()));
    let varying = statement("INSERT", |data, _| panic(data, format!("at {:?}", data.now)));
    for failing in [constant, varying] {
        let service = Service::new(&[super::services::INCREMENT, failing], SHOW_COUNT);
        assert_eq!(verdict(&service, twins(), 2), "passed: compared\n");
    }
    let with_race = Service::new(&[constant, SELECT, CHECKED_UPDATE], SHOW_COUNT);
    assert!(verdict(&with_race, twins(), 2).starts_with("panic: conflict\n"));
}
