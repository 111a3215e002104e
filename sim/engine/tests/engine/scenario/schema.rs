//! Tests of the JSON schema and the `describe` output, both of which are generated from the
//! scenario types.

use super::Config;
use expect_test::{Expect, expect};
use squall_engine::scenario::fault::Fault;
use squall_engine::scenario::schema::{
    FAULTS_EXAMPLE, TableDoc, common_fault_key_docs, config_key_docs, fault_kind_docs, schema,
    table_docs,
};
use std::fmt::Write;

fn render_docs(docs: &[TableDoc]) -> String {
    let mut page = String::new();
    for doc in docs {
        let _ = writeln!(page, "{} — {}", doc.name, doc.about);
        for key in &doc.keys {
            let need = if key.required { " (required)" } else { "" };
            let default = key.default.as_ref().map(|d| format!(" [{d}]")).unwrap_or_default();
            let _ = writeln!(page, "  {}: {}{default}{need}", key.name, key.form);
        }
    }
    page
}

/// The expected `describe` output for the fault kinds.
const KINDS: Expect = expect![[r#"
    address — Restarts real programs with new IP addresses. Ends when their names have followed.
      dns_delay: a duration or a range such as "150ms..300ms" [0s]
      down: a duration or a range such as "150ms..300ms" [1s]
      unreachable: true or false
    chance — Triggers fault points in the protocol's code.
      enabled: a ratio such as "1%" or "5ppm" [25%]
      points: a list of strings
      taken: a ratio such as "1%" or "5ppm" [25%]
    clock — Makes clocks drift or jump.
      drift: a drift or a range such as "-100ppm..100ppm"
      jump: an offset or a range such as "-50ms..50ms"
      offset: an offset or a range such as "-50ms..50ms"
      strobe: a table
    clog — Prevents messages from being sent until the fault ends.
      between: a list, each item a string or a list of strings
      from: a string or a list of strings
      to: a string or a list of strings
    connection — Resets, drops or cuts single connections, while new ones work.
      action: "reset" or "drop" or "cut-response" (required)
      count: an integer, at least 1
      direction: "both" or "inbound" or "outbound"
      peers: a string or a list of strings
      port: an integer, at least 1
    crash — Stops nodes. They lose their memory and some of their unsynced writes.
      down: a duration or a range such as "150ms..300ms"
      for_good: true or false [false]
      unsynced: "random" or "drop" or "keep" or "reorder" or "tear" [random]
    damage — Kills real programs, and damages one of their files while they are down.
      action: "flip" or "truncate" or "zero" or "delete" (required)
      bits: an integer, at least 1
      down: a duration or a range such as "150ms..300ms"
      files: a string (required)
      offset: an integer
    degrade — Degrades links temporarily.
      bandwidth: a rate of data such as "10MB/s" or a table
      between: a list, each item a string or a list of strings
      corruption: a ratio such as "1%" or "5ppm"
      duplication: a ratio such as "1%" or "5ppm"
      from: a string or a list of strings
      latency: a duration or a range such as "150ms..300ms" or a table
      loss: a ratio such as "1%" or "5ppm"
      reordering: a ratio such as "1%" or "5ppm" or a table
      to: a string or a list of strings
    disk — Makes disks return errors, lose or misplace writes, fill up or slow down.
      full: true or false [false]
      latency: a duration or a range such as "150ms..300ms"
      lie: a ratio such as "1%" or "5ppm" [0%]
      misread: a ratio such as "1%" or "5ppm" [0%]
      miswrite: a ratio such as "1%" or "5ppm" [0%]
      phantom: a ratio such as "1%" or "5ppm" [0%]
      read_error: a ratio such as "1%" or "5ppm" [0%]
      rot: an integer [0]
      stall: a table
      sync_error: a ratio such as "1%" or "5ppm" [0%]
      write_error: a ratio such as "1%" or "5ppm" [0%]
    dns — Makes the name lookups of real programs fail, slow or stale.
      delay: a duration or a range such as "150ms..300ms" [0s]
      fail: a ratio such as "1%" or "5ppm" [0%]
      stale: true or false [false]
    exhaust — Leaves real programs without a free file descriptor.
    hold — Holds messages at the receiving end of their link, and delivers them in one burst when the fault ends.
      between: a list, each item a string or a list of strings
      from: a string or a list of strings
      to: a string or a list of strings
    join — Boots spare nodes and adds them to the cluster permanently.
    lag — Delays messages, causing a latency spike.
      between: a list, each item a string or a list of strings
      by: a duration or a range such as "150ms..300ms" [0s]
      from: a string or a list of strings
      to: a string or a list of strings
    membership — Has an operator add or remove members. Ends when the change is complete.
      add: a string or a list of strings
      least: an integer
      most: an integer
      remove: a string or a list of strings
      retry: a duration longer than 0s, such as "150ms" [500ms]
      stop: true or false [false]
    partition — Blocks links between groups of nodes and clients.
      among: a string or a list of strings
      clients: "both" or "stay" or "follow" [both]
      connected: true or false
      groups: a list, each item a list of strings
      isolate: a string or a list of strings
      one_way: a list, each item a list of strings
      period: a duration or a range such as "150ms..300ms"
      shape: "halves" or "isolate-one" or "one-way" or "random-split" or "minority" or "bridge" or "majorities-ring" or "one-way-send" or "one-way-receive" or "random-graph" or "zone" or "flapping" or "rolling" or "swizzle"
      share: a ratio such as "1%" or "5ppm"
    pause — Pauses nodes. They keep their memory, and their clocks keep running.
    restart — Shuts nodes down cleanly and restarts them with new settings. Ends when all are running.
      config: a table
      down: a duration or a range such as "150ms..300ms" [1s]
      gap: a duration such as "150ms"
    slow — Slows down the CPU or disk of nodes.
      cpu: a factor or a range such as "2x..20x"
      disk: a factor or a range such as "2x..20x"
    stall — Stops one thread of a real program at a syscall while the others run.
      skip: an integer [0]
      syscall: "any" or "disk" or "sync" or "network" [any]
    wipe — Crashes nodes and erases their disks.
      backup: a duration such as "150ms"
      down: a duration or a range such as "150ms..300ms"
"#]];

#[test]
fn every_fault_kind_is_documented() {
    let kinds = fault_kind_docs();
    let names: Vec<&str> = kinds.iter().map(|kind| kind.name.as_str()).collect();
    let mut known = Fault::ALL_KINDS.to_vec();
    known.sort();
    assert_eq!(names, known);
    KINDS.assert_eq(&render_docs(&kinds));
}

#[test]
fn every_common_fault_key_is_documented() {
    let doc = common_fault_key_docs();
    assert!(doc.keys.iter().all(|key| !key.about.is_empty()));
    expect![[r#"
        faults — One entry of `[[faults]]`: the common keys and exactly one kind of fault.
          after: a string
          after_step: an integer, at least 1
          at: a duration or a range such as "150ms..300ms"
          at_site: a table
          before_sync: a table
          bind: a string
          delay: a duration or a range such as "150ms..300ms"
          for: a duration or a range such as "150ms..300ms"
          handler: an integer
          message: a string
          name: a string
          nodes: a string or a list of strings
          of: a string
          outcome: a list of integers
          past: an integer
          revision: an integer
          rollout: { back = a ratio such as "1%" or "5ppm" }
          step: an integer, at least 1
          through_calm: true or false
          until: a table
          when: a table
          within: a duration such as "150ms"
    "#]]
    .assert_eq(&render_docs(&[doc]));
}

/// The expected list of tables and their keys.
const TABLES: Expect = expect![[r#"
    budget: at_least cut down spare wiped
    chaos: address chance clock clog connection crash damage degrade disk dns exhaust hold lag membership membership_retry partition pause restart revision slow stall swarm wipe
    chaos.address: dns_delay down every unreachable whom
    chaos.chance: enabled every for points taken
    chaos.clock: drift every for jump offset strobe
    chaos.clock.strobe: by period
    chaos.clog: every for
    chaos.connection: actions drop_all every port
    chaos.crash: down every for_good unsynced whom
    chaos.damage: actions down every files
    chaos.degrade: bandwidth corruption duplication every for latency loss reordering
    chaos.degrade.bandwidth: queue rate
    chaos.degrade.latency: constant exponential log_normal uniform
    chaos.degrade.latency.log_normal: median p99
    chaos.degrade.reordering: by share
    chaos.disk: every for ways
    chaos.disk.ways: full latency lie misread miswrite phantom read_error rot stall sync_error write_error
    chaos.disk.ways.stall: by share
    chaos.dns: delay every fail for stale
    chaos.exhaust: every for
    chaos.hold: every for
    chaos.lag: by every for
    chaos.membership: every for least most stop
    chaos.partition: clients every for period shapes
    chaos.pause: every for
    chaos.restart: config down every
    chaos.slow: cpu disk every for
    chaos.stall: every for syscalls
    chaos.wipe: down every
    checks: allow allow_assertions always consistency deny eventually final_reads isolation progress_within recovers_within requests responds_within roles rollout_failures served_within sometimes wait_for_ready
    checks.roles: for max min
    clocks: drift offset start
    cluster: client_kind clients first nodes spares zones
    disk: sync verified
    faults: address after after_step at at_site before_sync bind chance clock clog connection crash damage degrade delay disk dns exhaust for handler hold join lag membership message name nodes of outcome partition past pause restart revision rollout slow stall step through_calm until when wipe within
    faults.address: dns_delay down unreachable
    faults.at_site: nth within
    faults.before_sync: across_blocks nth within
    faults.chance: enabled points taken
    faults.clock: drift jump offset strobe
    faults.clock.strobe: by period
    faults.clog: between from to
    faults.connection: action count direction peers port
    faults.crash: down for_good unsynced
    faults.damage: action bits down files offset
    faults.degrade: bandwidth between corruption duplication from latency loss reordering to
    faults.degrade.bandwidth: queue rate
    faults.degrade.latency: constant exponential log_normal uniform
    faults.degrade.latency.log_normal: median p99
    faults.degrade.reordering: by share
    faults.disk: full latency lie misread miswrite phantom read_error rot stall sync_error write_error
    faults.disk.stall: by share
    faults.dns: delay fail stale
    faults.hold: between from to
    faults.lag: between by from to
    faults.membership: add least most remove retry stop
    faults.partition: among clients connected groups isolate one_way period shape share
    faults.restart: config down gap
    faults.slow: cpu disk
    faults.stall: skip syscall
    faults.until: assertion changed event field file message nodes nth point prints required role within
    faults.when: assertion changed event field file message nodes nth point prints required role within
    faults.wipe: backup down
    limits: check effects events in_flight inbox
    measures: after by max min p50 p90 p99 p99.9 report within
    network: bandwidth corruption duplication idle_timeout in_flight latency links loss priorities reordering stream zones
    network.bandwidth: queue rate
    network.latency: constant exponential log_normal uniform
    network.latency.log_normal: median p99
    network.links: bandwidth between corruption duplication from latency loss reordering to
    network.links.bandwidth: queue rate
    network.links.latency: constant exponential log_normal uniform
    network.links.latency.log_normal: median p99
    network.links.reordering: by share
    network.priorities: demote hold order
    network.reordering: by share
    network.stream: buffer retransmit session_timeout
    scenario: about calm duration expect protocol
    scenario.expect: or violated
    workload: arrivals keys mix one_at_a_time operations pace phases retry timeout
    workload.phases: arrivals at for mix name
    workload.retry: attempts backoff
"#]];

#[test]
fn every_table_and_key_is_documented() {
    let mut names = String::new();
    for table in table_docs() {
        assert!(!table.about.is_empty(), "{} has no description", table.name);
        for key in &table.keys {
            assert!(!key.about.is_empty(), "{}.{} has no description", table.name, key.name);
            assert_ne!(key.form, "anything", "{}.{} has no type", table.name, key.name);
        }
        let keys: Vec<&str> = table.keys.iter().map(|key| key.name.as_str()).collect();
        let _ = writeln!(names, "{}: {}", table.name, keys.join(" "));
    }
    TABLES.assert_eq(&names);
}

#[test]
fn protocol_config_keys_are_documented() {
    expect![[r#"
        config — An example protocol configuration.
          batch: an integer [0]
          bug: "vote_twice" or "skip_sync"
          election_timeout: a duration or a range such as "150ms..300ms" [0s]
          heartbeat: a duration such as "150ms" [0s]
          snapshot: { every = an integer } [{ every = 0 }]
    "#]]
    .assert_eq(&render_docs(&[config_key_docs::<Config>()]));
}

#[test]
fn schema_includes_protocol_config() {
    let schema = schema::<Config>().to_value();
    assert_eq!(schema.pointer("/properties/config/$ref"), Some(&"#/$defs/Config".into()));
    assert!(schema.pointer("/$defs/Config/properties/heartbeat").is_some());
    assert_eq!(schema.pointer("/properties/format/const"), Some(&1.into()));
    assert!(schema.pointer("/properties/vary").is_some());
    assert_eq!(schema.get("additionalProperties"), Some(&false.into()));
}

#[test]
fn documented_faults_example_is_valid() {
    super::assert_validation(FAULTS_EXAMPLE, "fine");
}

#[test]
fn misplaced_fault_keys_produce_hints() {
    let crash = |rest: &str, want: &str| {
        super::validation::assert_fault_validation(&format!("at = \"1s\"\n{rest}"), want)
    };
    crash(
        "kind = \"crash\"",
        "s.toml:11:1: unknown key `kind` in [[faults]]; a fault's kind is a key: `crash = {}`",
    );
    crash(
        "crash = { nodes = \"n3\" }",
        "s.toml:11:11: unknown key `nodes` in [faults.crash]; `nodes` belongs next to `crash`, \
         not inside it",
    );
    crash(
        "crash = \"n3\"",
        "s.toml:11:9: expected a table, found the text `n3`; write `crash = {}` with a separate \
         `nodes = \"n3\"`",
    );
    crash("crash = \"2s\"", "s.toml:11:9: expected a table, found the text `2s`");
    crash(
        "name = \"\"\nnodes = \"n3\"\ncrash = {}",
        "s.toml:11:8: `name` must not be empty; omit it instead",
    );
}
