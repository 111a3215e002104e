//! Tests of TCP between two nodes under faults, with `programs/network.c`.

use crate::harness::compiled;
use crate::probe::{PROBE, Probe};
use std::sync::LazyLock;

tests![
    killed_peer_closes_connection_and_refuses_new_ones,
    killed_peer_with_unread_data_resets_connection,
    peer_is_silent_after_power_loss_and_resets_after_reboot,
    keepalive_detects_unreachable_peer,
    keepalive_succeeds_while_peer_is_paused,
    user_timeout_ends_unacknowledged_write,
    connect_to_unreachable_peer_times_out,
    sender_blocks_if_peer_does_not_read_or_is_unreachable,
    large_message_arrives_intact_in_short_reads,
    ephemeral_ports_are_repeatable,
];

static PROGRAM: LazyLock<String> = LazyLock::new(|| compiled("programs/network.c"));

const KILL: &str = "{ at = '2s', nodes = 'n1', crash = { down = '20s', unsynced = 'keep' } }";
const PARTITION: &str = "{ at = '2s', for = '190s', partition = { isolate = 'n1' } }";

/// Returns the output of the client, n2, which connects to n1 after 1 s.
#[track_caller]
fn client_output(test: &str, faults: &str, case: &str) -> Vec<String> {
    let probe = Probe { duration: "200s", cluster: "nodes = 2", faults, ..PROBE };
    probe.run(&format!("network-{test}"), &[&PROGRAM, "{name}", "n1", case]).lines("n2")
}

fn killed_peer_closes_connection_and_refuses_new_ones() {
    let expected = ["read: 0 after 1 s", "connect: ECONNREFUSED after 0 s"];
    assert_eq!(client_output("kill", KILL, "reconnect"), expected);
}

fn killed_peer_with_unread_data_resets_connection() {
    assert_eq!(client_output("unread", KILL, "unread"), ["read: ECONNRESET after 1 s"]);
}

fn peer_is_silent_after_power_loss_and_resets_after_reboot() {
    let output = client_output("power", &KILL.replace("keep", "drop"), "silence");
    assert_eq!(output, ["read: EAGAIN after 30 s", "read: ECONNRESET after 0 s"]);
}

fn keepalive_detects_unreachable_peer() {
    // The connection is idle for 5 s, then three probes are sent 2 s apart.
    assert_eq!(client_output("keepalive", PARTITION, "keepalive"), ["read: ETIMEDOUT after 11 s"]);
}

fn keepalive_succeeds_while_peer_is_paused() {
    let pause = "{ at = '2s', for = '40s', nodes = 'n1', pause = {} }";
    assert_eq!(client_output("pause", pause, "keepalive"), ["read: EAGAIN after 60 s"]);
}

fn user_timeout_ends_unacknowledged_write() {
    let output = client_output("user-timeout", PARTITION, "user-timeout");
    assert_eq!(output, ["read: ETIMEDOUT after 7 s"]);
}

fn connect_to_unreachable_peer_times_out() {
    let output = client_output("connect", PARTITION, "late-connect");
    // Six retransmissions of the SYN take 127 s; the kernel's timers add a few seconds.
    let is_expected = |seconds| output == [format!("connect: ETIMEDOUT after {seconds} s")];
    assert!((127..=135).any(is_expected), "{output:?}");
}

fn sender_blocks_if_peer_does_not_read_or_is_unreachable() {
    assert_eq!(client_output("pressure", "", "flood"), ["blocked"]);
    assert_eq!(client_output("pressure", PARTITION, "flood-reader"), ["blocked"]);
    assert_eq!(client_output("pressure", "", "flood-reader"), ["sent everything"]);
}

fn large_message_arrives_intact_in_short_reads() {
    assert_eq!(client_output("short", "", "download"), ["1000000 bytes, intact, short reads"]);
}

fn ephemeral_ports_are_repeatable() {
    let first = client_output("ports", "", "ports");
    assert_eq!(first.len(), 2, "{first:?}");
    assert_eq!(client_output("ports", "", "ports"), first);
}
