//! Runs protocols as processes. If `PROTOCOL_VARIABLE` is set, this binary is that protocol.

#![allow(clippy::disallowed_methods, reason = "these tests run outside the simulation")]

mod client;
mod network;
mod pair;
mod relay;
mod released;
mod socket;
mod storage;

use libtest_mimic::{Arguments, Trial};
use pair::{PROTOCOL_VARIABLE, Pair};
use squall::prelude::*;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, ExitCode, Stdio};
use std::{env, fs};

fn node_outlives_malformed_frames_but_not_a_failed_assertion(pair: &mut Pair) {
    pair.restart();
    let greeting = postcard::to_stdvec(&("relay (n1, n2)", NodeId::client(5))).unwrap();
    let greeting = [&[0, 0, 0, greeting.len() as u8], &greeting[..]].concat();
    for frame in [&[0, 0, 0, 1, 9][..], &[2, 0, 0, 0]] {
        let mut socket = TcpStream::connect(&pair.addresses[0]).unwrap();
        socket.write_all(&[&greeting, frame].concat()).unwrap();
        // An open connection would reach the limit with keepalives.
        assert!(socket.take(200).read_to_end(&mut Vec::new()).unwrap_or(0) < 200);
    }
    pair.expect("call read", 0, ":0}");
    pair.expect(r#"call {"write":13}"#, 4, "unknown");
    assert_eq!(pair.nodes[0].process.wait().unwrap().code(), Some(1));
}

fn journal_and_queues_stay_bounded(pair: &mut Pair) {
    pair.restart();
    pair.expect(r#"call {"write":5}"#, 0, ":5}");
    pair.expect(r#"call {"write":9070}"#, 4, "unknown");
    for _ in 0..9 {
        pair.expect(r#"call {"write":9002}"#, 0, ":0}");
    }
    assert!(fs::metadata(pair.data.join("n1/journal")).unwrap().len() < 8 << 20);
    pair.restart();
    pair.expect("call read", 0, ":5}");
}

fn cluster_ends_only_after_its_nodes(pair: &mut Pair) {
    let mut cluster = pair.command("cluster").stdout(Stdio::piped()).spawn().unwrap();
    BufReader::new(cluster.stdout.take().unwrap()).lines().nth(1).unwrap().unwrap();
    Command::new("sh").arg("-c").arg(format!("kill {}", cluster.id())).status().unwrap();
    assert!(cluster.wait().unwrap().success());
    pair.addresses.iter().for_each(|it| drop(TcpListener::bind(it).unwrap()));
}

fn bad_input_is_refused(pair: &mut Pair) {
    pair.restart();
    pair.expect("node n1 --listen 127.0.0.1:0", 2, "another process uses this directory");
    pair.expect("cluster", 2, "in use");
    pair.expect("node n3", 2, "n3: not a node of relay (n1, n2)");
    pair.expect("call erase", 2, "expected `read` or `write`");
    pair.expect("maelstrom", 2, "needs the model `Kv`");
    pair.kill();
    fs::copy(pair.data.join("n1/journal"), pair.data.join("n2/journal")).unwrap();
    pair.expect("node n2 --listen 127.0.0.1:0", 2, "belongs to n1 of relay");
}

fn trial(test: impl Fn(&mut Pair) + Send + 'static) -> Trial {
    let name = std::any::type_name_of_val(&test);
    Trial::test(name, move || {
        test(&mut Pair::new(name));
        Ok(())
    })
}

fn main() -> ExitCode {
    match env::var(PROTOCOL_VARIABLE).as_deref() {
        Ok("raft") => return squall_runtime::main::<squall_raft::Raft>(),
        Ok(_) => return squall_runtime::main::<relay::Relay>(),
        Err(_) => {}
    }
    let trials = vec![
        trial(node_outlives_malformed_frames_but_not_a_failed_assertion),
        trial(journal_and_queues_stay_bounded),
        trial(cluster_ends_only_after_its_nodes),
        trial(bad_input_is_refused),
        trial(client::idle_client_reconnects_before_it_sends),
        trial(client::exit_code_one_means_no_effect),
        trial(client::history_of_several_clients_reveals_a_lost_disk),
        trial(network::clients_and_silent_connections_cannot_lock_out_a_peer),
        trial(network::incomplete_frames_of_all_clients_share_a_limit),
        trial(network::queues_of_all_clients_share_a_limit),
        trial(network::different_numbers_of_peers_are_reported_on_both_sides),
        trial(network::different_orders_of_peers_are_reported_on_both_sides),
        trial(network::node_starts_although_a_peer_is_unresolvable),
        trial(storage::torn_record_is_dropped_with_warning_and_copy),
        trial(storage::damage_to_synced_records_is_refused_and_left_unchanged),
        trial(storage::missing_journal_is_refused_beside_its_other_files),
        trial(storage::directory_is_announced_and_can_be_required),
        trial(released::data_directory_opens_whole),
        trial(released::messages_keep_their_bytes),
    ];
    // In parallel, one test could take a port that another has just chosen.
    let arguments = Arguments { test_threads: Some(1), ..Arguments::from_args() };
    libtest_mimic::run(&arguments, trials).exit_code()
}
