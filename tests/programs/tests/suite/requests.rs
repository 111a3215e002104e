//! Tests of requests between programs that hang, fail or stop coming, and of correct long polls.

use crate::health::{Case, LISTENS, PAIR, Run, SERVER, WITHOUT_POLLS};

tests![
    long_poll_is_not_an_outage,
    single_request_that_hangs_is_reported,
    other_routes_do_not_hide_one_that_hangs,
    client_that_gives_up_does_not_hide_a_hang,
    other_ids_do_not_hide_one_that_hangs,
    crash_after_the_last_request_does_not_hide_a_hang,
    long_polls_can_be_declared,
    undeclared_long_poll_is_neither_blamed_nor_hidden,
    stream_that_stalls_is_reported,
    many_timeouts_do_not_hide_a_hang,
    successes_on_the_same_route_do_not_hide_timeouts,
    declared_long_poll_may_time_out,
    delivery_of_events_is_noted_until_it_is_waived,
    frequent_successes_do_not_hide_rare_failures,
    grpc_method_that_hangs_is_reported,
    undeclared_long_poll_that_times_out_is_ambiguous,
    queue_that_nobody_consumes_is_reported,
    client_that_stops_is_noted,
];

fn long_poll_is_not_an_outage() {
    let run = |change: &str, methods: &str| {
        let script = format!(
            "test {{index}} = 2 || exec $S listen then {change} serve 200
            for i in $(seq 16); do sleep 0.5; for m in {methods}; do $S $m {{ip.n1}} & done; done
            exec $S"
        );
        WITHOUT_POLLS.run("long-poll", &script)
    };
    for method in ["get", "post"] {
        run("long-poll", method).assert_passes(&[]);
        run("mute", method).assert_passes(&["idle-nodes: n1 served nothing on port 80"]);
    }
    for change in ["mute-posts", "poll-and-mute-posts"] {
        run(change, "get post").assert_passes(&["idle-nodes: n1 answered no `POST /`"]);
    }
}

fn single_request_that_hangs_is_reported() {
    let run = |change: &str, request: &str| {
        let script = format!(
            "test {{index}} = 2 || exec $S listen then {change} serve 200
            while sleep 1; do {request} {{ip.n1}} exit 0; done"
        );
        WITHOUT_POLLS.run("single-hang", &script)
    };
    for request in ["$S post", "timeout 30 $S post"] {
        run("mute", request).assert_passes(&["idle-nodes: n1 answered no `POST /`"]);
    }
    run("mute", "$S get").assert_passes(&["idle-nodes: n1 answered no `GET /`"]);
    run("long-poll", "$S post").assert_passes(&[]);
}

fn other_routes_do_not_hide_one_that_hangs() {
    let run = |client: &str, method: &str, other: &str| {
        let script = format!(
            "test {{index}} = 2 || exec $S listen then mute-orders serve 200
            for i in $(seq 30); do sleep 1; $S path {other} {method} {{ip.n1}} exit 0; done &
            for i in $(seq 30); do sleep 0.5; {client} path /orders/$i {method} {{ip.n1}} exit 0
            done; exec $S"
        );
        WITHOUT_POLLS.run("route-hang", &script)
    };
    for (client, other) in [("$S", "/poll"), ("$S", "/users"), ("timeout 0.3 $S", "/users")] {
        run(client, "post", other).assert_passes(&["idle-nodes: n1 answered no `POST /orders/*`"]);
    }
    run("$S", "get", "/health").assert_passes(&["idle-nodes: n1 answered no `GET /orders/*`"]);
    run("$S omit-body", "post", "/users").assert_passes(&[]);
}

fn client_that_gives_up_does_not_hide_a_hang() {
    let run = |change: &str, delay: u32, count: u32| {
        let script = format!(
            "test {{index}} = 2 || exec $S listen then {change} serve 200
            sleep {delay}; for i in $(seq {count}); do
                timeout 0.5 $S path /orders post {{ip.n1}} exit 0; sleep 0.5
            done; exec $S post {{ip.n1}}"
        );
        WITHOUT_POLLS.run("abandoned-hang", &script)
    };
    let warning = "idle-nodes: n1 answered no `POST /orders`";
    run("block-orders", 5, 1).assert_passes(&[warning]);
    run("cancel-orders", 1, 12).assert_passes(&[warning]);
    for change in ["cancel-orders", "chunk-orders", "half-orders", "time-out-orders"] {
        run(change, 5, 6).assert_passes(&[warning]);
    }
    for change in ["poll-orders", "stream-orders", "large-orders"] {
        run(change, 5, 6).assert_passes(&[]);
    }
    for change in ["poll-orders", "slow-orders"] {
        run(change, 1, 12).assert_passes(&[]);
    }
}

fn other_ids_do_not_hide_one_that_hangs() {
    let script = "test {index} = 2 || exec $S listen then block-order-1 serve 200
        sleep 5; $S path /orders/1 get {ip.n1} & sleep 1; exec $S path /orders/2 get {ip.n1}";
    let run = WITHOUT_POLLS.run("id-hang", script);
    run.assert_passes(&["idle-nodes: n1 answered no `GET /orders/1`"]);
}

fn crash_after_the_last_request_does_not_hide_a_hang() {
    let run = |change: &str, method: &str| {
        let script = format!(
            "test {{index}} = 2 || exec $S listen then {change} serve 200
            sleep 5; exec $S path /orders {method} {{ip.n1}}"
        );
        let rest = "long_polls = []\n[[faults]]\nat = '8s'\nnodes = 'n1'\ncrash.down = '1s'";
        Case { cluster: "nodes = 2, clients = 0", rest }.run("killed-hang", &script)
    };
    run("block-orders", "get").assert_passes(&["idle-nodes: n1 answered no `GET /orders`"]);
    run("block-orders", "post").assert_passes(&["idle-nodes: n1 answered no `POST /orders`"]);
    run("poll-orders", "post").assert_passes(&[]);
}

fn long_polls_can_be_declared() {
    let run = |rest: &str| {
        let script = "test {index} = 2 || exec $S listen then block-orders serve 200
            sleep 5; $S path /orders/7/next get {ip.n1} & $S path /orders?watch get {ip.n1} &
            sleep 1; exec $S get {ip.n1}";
        Case { cluster: "nodes = 2, clients = 0", rest }.run("declared-poll", script)
    };
    run("").assert_passes(&["ambiguous-request: no response ended for `GET /orders/*/next`"]);
    run("long_polls = ['/orders/*/next']")
        .assert_passes(&["idle-nodes: n1 answered no `GET /orders`"]);
    run("long_polls = ['/orders']").assert_notes(&["long-polls: "]);
}

/// Returns a script in which n2 runs `requests` from 5 s on, after n1 has changed its behaviour.
fn after_change(change: &str, requests: &str) -> String {
    format!(
        "test {{index}} = 2 || exec $S listen then {change} serve 200\nsleep 5; {requests}\nexec $S"
    )
}

fn undeclared_long_poll_is_neither_blamed_nor_hidden() {
    let run = |case: Case<'_>, path: &str| {
        let polls = format!("for i in $(seq 9); do timeout 1 $S path {path} get {{ip.n1}}; done");
        case.run("only-polls", &after_change("cancel-orders", &polls))
    };
    run(PAIR, "/orders").assert_passes(&["ambiguous-request: no response ended for `GET /orders`"]);
    run(PAIR, "/orders?watch").assert_notes(&[
        "open-requests: whether a response was due for `GET /orders?watch`",
        "long-polls: ",
    ]);
    run(WITHOUT_POLLS, "/orders?watch").assert_passes(&["idle-nodes: n1 "]);
}

fn stream_that_stalls_is_reported() {
    let run = |case: Case<'_>, change: &str| {
        case.run("stalled-stream", &after_change(change, "$S follow path /orders get {ip.n1} &"))
    };
    run(PAIR, "stream-orders").assert_notes(&[]);
    let open = "open-requests: whether a response was due for `GET /orders`";
    run(PAIR, "event-orders").assert_notes(&[open, "long-polls: "]);
    run(PAIR, "stall-orders").assert_notes(&[open]);
    for change in ["event-orders", "stall-orders"] {
        run(WITHOUT_POLLS, change).assert_passes(&["idle-nodes: n1 answered no `GET /orders`"]);
    }
}

fn many_timeouts_do_not_hide_a_hang() {
    let run = |first: u32| {
        let requests = format!(
            "for i in $(seq {first} 40); do timeout 0.2 $S path /orders/$i get {{ip.n1}}; done
            sleep 3; $S path /orders/99 get {{ip.n1}} exit 0"
        );
        WITHOUT_POLLS.run("backlog", &after_change("overload-orders", &requests))
    };
    run(1).assert_passes(&["idle-nodes: n1 answered no `GET /orders/1`"]);
    run(2).assert_notes(&["open-requests: whether a response was due for `GET /orders/*` (some"]);
}

fn successes_on_the_same_route_do_not_hide_timeouts() {
    let requests = "for i in $(seq 18); do sleep 0.3
        timeout 0.5 $S path /orders write post {ip.n1} exit 0; $S path /orders post {ip.n1} exit 0
        done &";
    let script = after_change("mute-writes", requests);
    WITHOUT_POLLS
        .run("some-hang", &script)
        .assert_passes(&["ambiguous-request: no response ended for `POST /orders` (some"]);
}

fn declared_long_poll_may_time_out() {
    let script = |steps: &str| {
        format!(
            "test {{index}} = 2 || exec $S listen {steps}
            while sleep 1; do $S path /next get {{ip.n1}} exit 0; done"
        )
    };
    let declared = Case { rest: "long_polls = ['/next', '/orders']", ..PAIR };
    for steps in ["delay 1 serve 504", "delay 2 serve 408"] {
        declared.run("poll-504", &script(steps)).assert_notes(&["long-polls: "]);
        WITHOUT_POLLS.run("poll-504", &script(steps)).assert_passes(&["idle-nodes: n1 "]);
    }
    declared
        .run("poll-504", &script("serve 504"))
        .assert_passes(&["idle-nodes: n1 served nothing"]);
    declared
        .run("poll-504", &after_change("read-only", "$S path /orders post {ip.n1} exit 0"))
        .assert_notes(&["failed-requests: ", "long-polls: "]);
}

fn delivery_of_events_is_noted_until_it_is_waived() {
    let run = |keys: &str, change: &str, requests: &str| {
        let rest =
            format!("{keys}\n[[config.final_checks]]\nname = 'a'\non = 'n1'\ncommand = ['true']");
        Case { rest: &rest, ..PAIR }.run("silent-poll", &after_change(change, requests))
    };
    let note = "long-polls: whether clients missed events of `GET /orders` on n1:80";
    let declared = "long_polls = ['/orders']";
    let polls = "while sleep 0.5; do $S path /orders get {ip.n1} exit 0; done";
    for change in ["block-orders", "time-out-orders", "none"] {
        run(declared, change, polls).assert_notes(&[note]);
    }
    run(&format!("{declared}\n[checks]\nallow = ['long-polls']"), "none", polls).assert_notes(&[]);
    run("", "none", polls).assert_notes(&[]);
    for (server, client) in [("serve 204", "get"), ("serve 200", "post"), ("grpc 00", "call")] {
        let polls = polls.replace("get", client);
        let script =
            |delay| format!("test {{index}} = 2 || exec $S listen {delay} {server}\n{polls}");
        PAIR.run("empty-poll", &script("delay 2")).assert_notes(&["long-polls: "]);
        PAIR.run("empty-poll", &script("")).assert_notes(&[]);
    }
    run_consumer("then event-orders serve 200", "sleep 5 follow path /orders get {ip.node1}", "")
        .assert_notes(&["long-polls: "]);
}

fn frequent_successes_do_not_hide_rare_failures() {
    let run = |change: &str, count: u32| {
        let requests = format!(
            "while sleep 0.2; do $S get {{ip.n1}} exit 0; done &
            for i in $(seq {count}); do $S path /orders post {{ip.n1}} exit 0; sleep 3.2; done"
        );
        PAIR.run("rare-failure", &after_change(change, &requests))
    };
    run("read-only", 5).assert_passes(&["idle-nodes: n1 kept failing some"]);
    for (change, error) in [("read-only", "500 X"), ("drop-orders", "connection closed")] {
        run(change, 1).assert_notes(&[&format!(
            "failed-requests: whether a request can succeed after the failures of `POST /orders` \
             ({error})"
        )]);
    }
    run("none", 1).assert_notes(&[]);
    Case { cluster: "nodes = 1, clients = 1", ..LISTENS }
        .run("rare-failure", "exec $S listen then flaky serve 200")
        .assert_passes(&["idle-nodes: n1 kept failing some"]);
}

fn grpc_method_that_hangs_is_reported() {
    let run = |rest: &str, calls: &str| {
        let script = format!(
            "test {{index}} = 2 || exec $S listen then mute-calls grpc 00
            while sleep 0.5; do $S path /v1.S/Ping call {{ip.n1}} exit 0; done &
            C='$S path /v1.S/Order call {{ip.n1}} exit 0'; eval \"{calls}\"; exec $S"
        );
        let rest = format!("fail_on = ['overdrawn']\n{rest}");
        Case { rest: &rest, ..PAIR }.run("grpc-hang", &script)
    };
    let warning = "ambiguous-request: no response ended for `gRPC /v1.S/Order` on n1:80";
    for calls in ["sleep 1; $C; sleep 4; $C", "sleep 5; for i in 1 2 3; do timeout 1 $C; done"] {
        run("", calls).assert_passes(&[warning]);
        run("long_polls = ['/v1.S/Order']", calls).assert_notes(&["long-polls: "]);
    }
    run("", "sleep 5; $C").assert_notes(&["open-requests: whether a response was due for `gRPC"]);
    run("long_polls = []", "sleep 5; $C").assert_passes(&[warning]);
    run("long_polls = []", "sleep 1; $C").assert_notes(&[]);
    let slow = "$S path /v1.S/Slow call {ip.n1} exit 0";
    run("long_polls = []", &format!("sleep 5; {slow}; for i in 1 2 3; do timeout 1 {slow}; done"))
        .assert_notes(&["open-requests: ", "long-polls: "]);
}

fn undeclared_long_poll_that_times_out_is_ambiguous() {
    for (server, client) in [("serve 504", "get"), ("serve 503", "post"), ("grpc 04", "call")] {
        for prefix in ["", "timeout 1"] {
            let script = format!(
                "test {{index}} = 2 || exec $S listen delay 2 {server}
                while sleep 0.1; do {prefix} $S path /next {client} {{ip.n1}} exit 0; done"
            );
            let run = |case: Case<'_>| case.run("late-timeout", &script);
            let allow = "[checks]\nallow = ['unexpected-exit']";
            run(Case { rest: allow, ..PAIR }).assert_passes(&["ambiguous-request: "]);
            if prefix.is_empty() {
                run(Case { rest: "long_polls = ['/next']", ..PAIR })
                    .assert_notes(&["long-polls: "]);
                run(WITHOUT_POLLS).assert_passes(&["idle-nodes: n1 served nothing"]);
            }
        }
    }
    let prompt = "test {index} = 2 || exec $S listen serve 504
        while sleep 1; do $S get {ip.n1} exit 0; done";
    PAIR.run("late-timeout", prompt).assert_passes(&["idle-nodes: n1 served nothing"]);
}

/// Runs a checked scenario with a server, a node that runs `$S STEPS`, and a producer beside it.
fn run_consumer(server: &str, steps: &str, producer: &str) -> Run {
    run_consumer_with("", server, steps, producer)
}

fn run_consumer_with(faults: &str, server: &str, steps: &str, producer: &str) -> Run {
    let rest = format!(
        "fail_on = ['overdrawn']
        ready.port = 80
        long_polls = ['/next', '/orders']
        [config.programs.worker]
        after = ['node']
        environment.S = '{}'
        command = ['sh', '-c', '$S to {{ip.node1}} {producer} & exec $S to {{ip.node1}} {steps}']
        {faults}",
        *SERVER
    );
    Case { cluster: "nodes = { node = 1, worker = 1 }, clients = 0", rest: &rest }
        .run("consumer", &format!("exec $S listen {server}"))
}

fn queue_that_nobody_consumes_is_reported() {
    let run = |steps: &str| run_consumer("reply +OK", steps, "redis 99 RPUSH q");
    for steps in ["redis 1 LPOP q", "redis 6 LPOP q", "redis 6 LPOP q redis 99 SET alive"] {
        run(steps).assert_passes(&["idle-nodes: worker1 stopped taking from `q`"]);
    }
    run("redis 6 LPOP q redis 99 LLEN q").assert_notes(&["stopped-clients: "]);
    run("redis 99 LPOP q").assert_notes(&[]);
    run("redis 6 LPOP q sleep 300 redis 9 LPOP q").assert_notes(&[]);
    run_consumer("delay 999 reply +OK", "redis 1 LPOP q", "").assert_notes(&[]);
}

fn client_that_stops_is_noted() {
    let note = |text: &str| format!("stopped-clients: whether worker1 was meant to stop {text}");
    run_consumer("reply +OK", "redis 6 LPOP q", "redis 99 LPOP q")
        .assert_notes(&[&note("taking from `q` on an open connection")]);
    run_consumer("reply +OK", "redis 6 EVALSHA a1", "redis 99 EVALSHA a2")
        .assert_notes(&[&note("sending `EVALSHA a1`")]);
    for (step, text) in [("get", "sending `GET /`"), ("notify", "sending to port 80")] {
        let steps = |count| format!("{step} {{ip.node1}} sleep 1 ").repeat(count);
        run_consumer("serve 200", &steps(6), "").assert_notes(&[&note(text)]);
        run_consumer("serve 200", &steps(30), "").assert_notes(&[]);
    }
    run_consumer("serve 200", "path /next get {ip.node1}", "")
        .assert_notes(&[&note("sending `GET /next`"), "long-polls: "]);
    let crash = "[[faults]]\nat = '3s'\nnodes = 'node1'\ncrash.down = '1s'";
    run_consumer_with(crash, "reply +OK", "redis 1 SUBSCRIBE q", "")
        .assert_notes(&[&note("sending `SUBSCRIBE q` after losing its stream")]);
    run_consumer_with(crash, "reply +OK", "redis 1 SUBSCRIBE q", "sleep 6 redis 1 SUBSCRIBE q")
        .assert_notes(&[]);
    let pause = "[[faults]]\nat = '3s'\nfor = '9s'\nnodes = 'worker1'\npause = {}";
    run_consumer_with(pause, "reply +OK", "redis 6 GET a", "")
        .assert_notes(&[&note("sending `GET a`")]);
    run_consumer("publish", "redis 1 SUBSCRIBE q", "").assert_notes(&[&note("reading from node1")]);
    run_consumer("publish", "redis 1 SUBSCRIBE q sleep 6 redis 99 GET a", "").assert_notes(&[]);
}
