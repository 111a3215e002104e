//! A seed repeats, whatever source of randomness or time the code uses.

#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "these are under test")]

use futures_util::FutureExt;
use squall_tokio::net::UdpSocket;
use std::collections::{BTreeSet, HashSet};
use std::future::ready;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};
use tokio::time::sleep;

/// Asserts that each seed repeats, and that the seeds differ if `varies` is set. A node sends the
/// text of `sample`, which makes it part of the digest.
fn assert_repeats(varies: bool, sample: impl AsyncFn() -> String + 'static) {
    let check = squall_tokio::cluster()
        .node("sender", async move |_| {
            let socket = UdpSocket::bind("0.0.0.0:1").await?;
            sleep(Duration::from_secs(1)).await;
            let text = sample().await;
            socket.send_to(text.as_bytes(), "sender2:1").await?;
            std::future::pending().await
        })
        .check()
        .scenario("cluster.nodes = 2\nnetwork.latency = '1ms'")
        .seeds(0..3);
    let digests = || Vec::from_iter(check.clone().outcomes().map(|(_, outcome)| outcome.digest));
    let first = digests();
    assert_eq!(first, digests());
    let distinct = BTreeSet::from_iter(first.iter().map(ToString::to_string)).len();
    assert_eq!(distinct, if varies { 3 } else { 1 });
}

#[test]
fn constant_gives_every_seed_one_digest() {
    assert_repeats(false, async || "constant".to_string());
}

#[test]
fn hash_set_repeats() {
    assert_repeats(true, async || format!("{:?}", HashSet::<u8>::from_iter(0..30)));
}

#[test]
fn captured_hash_set_repeats() {
    let captured = HashSet::<u8>::from_iter(0..30);
    assert_repeats(false, async move || format!("{captured:?}"));
}

#[test]
fn random_numbers_repeat() {
    assert_repeats(true, async || getrandom::u64().unwrap().to_string());
}

#[test]
fn clocks_and_statics_repeat() {
    static CALLS: AtomicU64 = AtomicU64::new(0);
    assert_repeats(true, async || {
        format!("{:?}", (Instant::now(), SystemTime::now(), CALLS.fetch_add(1, Ordering::Relaxed)))
    });
}

#[test]
fn both_select_macros_repeat() {
    assert_repeats(true, async || {
        let mut text = String::new();
        for _ in 0..40 {
            text.push(tokio::select! { a = ready('a') => a, b = ready('b') => b });
            text.push(
                futures_util::select! { c = ready('c').fuse() => c, d = ready('d').fuse() => d },
            );
        }
        text
    });
}

#[test]
fn an_idle_hour_takes_few_events() {
    let check = squall_tokio::cluster()
        .node("idle", async |_| std::future::pending().await)
        .client(async |_| {
            let (start, wall) = (Instant::now(), SystemTime::now());
            sleep(Duration::from_secs(3600)).await;
            assert_eq!((start.elapsed().as_secs(), wall.elapsed()?.as_secs()), (3600, 3600));
            Ok(())
        })
        .check()
        .scenario("cluster.nodes = 10\nscenario.duration = '2h'");
    let (_, outcome) = check.seed(0).outcomes().next().unwrap();
    assert_eq!(outcome.ending, squall::Ending::Passed);
    assert!(outcome.events < 20, "{} events", outcome.events);
}

#[test]
fn a_timer_ends_a_loop_that_only_yields() {
    squall_tokio::cluster()
        .node("idle", async |_| std::future::pending().await)
        .client(async |_| {
            let timer = tokio::spawn(sleep(Duration::from_millis(10)));
            let spinner = tokio::spawn(async move {
                while !timer.is_finished() {
                    tokio::task::yield_now().await;
                    sleep(Duration::ZERO).await;
                }
            });
            while !spinner.is_finished() {
                tokio::task::yield_now().await;
            }
            Ok(())
        })
        .check()
        .scenario("cluster.nodes = 1")
        .seed(0)
        .holds();
}
