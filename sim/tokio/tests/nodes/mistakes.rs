//! How panics, errors and uses of the real system are reported.

use crate::{assert_contains, failure_of};
use squall_tokio::Error;
use std::time::Duration;
use tokio::time::sleep;

/// Returns the failure of a cluster whose only node runs `main`.
fn failure_of_node(main: impl AsyncFn() -> Result<(), Error> + 'static) -> String {
    let cluster = squall_tokio::cluster().node("server", async move |_| {
        main().await?;
        std::future::pending().await
    });
    failure_of(cluster.check().scenario("cluster.nodes = 1").seed(0))
}

#[test]
fn panic_of_a_task_has_its_own_message_and_line() {
    let line = line!() + 5;
    let failure = failure_of_node(async || {
        let task = tokio::spawn(async {
            sleep(Duration::from_secs(1)).await;
            tracing::info!(balance = -5, "checking");
            panic!("the balance is negative");
        });
        task.await.unwrap()
    });
    let location = format!("mistakes.rs:{line}:");
    assert_contains(&failure, &["the balance is negative", &location, "checking balance=-5"]);
    assert!(!failure.contains("JoinError"), "{failure}");
}

#[test]
fn error_of_main_is_a_violation() {
    let failure = failure_of_node(async || Err("no configuration".into()));
    assert_contains(&failure, &["main", "server1 returned an error: no configuration"]);
}

#[test]
fn blocking_task_is_refused() {
    let failure = failure_of_node(async || Ok(tokio::task::spawn_blocking(|| ()).await?));
    assert_contains(&failure, &["server1: its code starts a thread", "as a program"]);
}

#[test]
fn real_socket_is_refused() {
    let bind = async || Ok(tokio::net::TcpListener::bind("127.0.0.1:0").await.map(drop)?);
    assert_contains(&failure_of_node(bind), &["opens a real socket", "as a program"]);
}

#[test]
fn real_file_fails_unless_it_is_allowed() {
    let cluster = squall_tokio::cluster().node("server", async |_| {
        std::fs::read(concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml"))?;
        std::future::pending().await
    });
    let check = cluster.check().scenario("cluster.nodes = 1").seed(0);
    assert_contains(&failure_of(check.clone()), &["real-file", "Cargo.toml", "as a program"]);
    check.allow("real-file").holds();
}

#[test]
fn client_must_return_ok_before_the_end() {
    let check = squall_tokio::cluster()
        .node("server", async |_| std::future::pending().await)
        .client(async |client| {
            sleep(Duration::from_secs(40)).await;
            if client.index() == 1 { Err("gave up".into()) } else { Ok(()) }
        })
        .check()
        .scenario("cluster.nodes = 1")
        .seed(0);
    assert_contains(&failure_of(check.clone()), &["client1 has not returned"]);
    let longer = check.set("scenario.duration=1m");
    longer.clone().holds();
    let failure = failure_of(longer.set("cluster.clients=2"));
    assert_contains(&failure, &["client2 returned an error: gave up"]);
}

#[test]
fn scenario_must_fit_the_cluster() {
    let idle = async |_| std::future::pending().await;
    let check = squall_tokio::cluster().node("api", idle).node("db", idle).check().seed(0);
    let kinds = "cluster.nodes = { api = 1, db = 1 }";
    for (scenario, expected) in [
        ("cluster.nodes = 2".to_string(), "expected a count for each kind: { api = 1, db = 1 }"),
        (format!("{kinds}\ncluster.clients = 1"), "has no operations for clients"),
        (format!("{kinds}\nworkload.retry.attempts = 2"), "does not retry for a tokio client"),
        (format!("{kinds}\nchaos.dns = {{ every = '1s', for = '1s' }}"), "needs real programs"),
        (format!("{kinds}\nconfig.mode = 1"), "mode"),
    ] {
        assert_contains(&failure_of(check.clone().scenario(&scenario)), &[expected]);
    }
}

#[test]
#[should_panic(expected = "a test can check only one cluster")]
fn second_cluster_in_a_test_is_refused() {
    for _ in 0..2 {
        let _ = squall_tokio::cluster().check();
    }
}
