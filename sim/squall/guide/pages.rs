//! The list of the guide's pages, by topic and in reading order. The crates `squall` and
//! `squall-cli` each define `pages!` and include this file. A test compares the README with it.
//!
//! An entry has the page's module, its file name, any Rust file to append, the modules of the pages
//! that were merged into it, and its summary.
//!
//! Pages link to each other as `[label][page]` or `[label][page#anchor]`, and define each target at
//! their end. A target with an anchor also needs a line in `anchors.txt`, for rustdoc.

pages! {
    "start here" {
        introduction "introduction": "install squall and choose a path"
        concepts "concepts" (formerly glossary): "how squall works, and what its terms mean"
    }
    "test a system" {
        test "test": "find, replay and fix a bug in a shop of eight services"
        setup "setup": "boot your own system, and give squall its requests"
        findings "findings": "read a finding, report it and fix it"
        ci "ci": "continue the test in every CI job"
    }
    "test a protocol in Rust" {
        first_protocol "first-protocol": "write a protocol, find a bug in it, fix it"
        protocols "protocols" (formerly determinism): "timers, clients, settings and determinism"
        tokio "tokio": "test existing tokio code in `cargo test`"
        debugging "debugging" (formerly failures): "print, use a debugger, keep a repro as a test"
    }
    "systems" {
        api "api" (formerly recordings): "recordings, logins, gRPC, and requests that fail"
        pairs "pairs": "the races and faults of `squall test`, and their verdicts"
        outages "outages": "take each dependency and each member of a cluster away"
        transactions "transactions": "half transactions, stale caches and lost messages"
        recovery "recovery": "check that a service recovers, without test code"
        operations "operations": "check the results of an HTTP API"
        services "services": "add assertions and your own load"
        rollouts "rollouts": "test a deployment and its rollback under traffic"
        compose "compose": "change the settings and faults of a Compose project"
        images "images": "container images, their users and their volumes"
        external_services "external-services": "mock an external API, with TLS"
    }
    "programs" {
        programs "programs": "drivers, final checks and clients"
        verdicts "verdicts": "what fails a run"
        workloads "workloads": "write a client for any other API"
        exec "exec": "find and replay races in the tests that you already have"
        threads "threads": "find races between threads, and run threads that spin"
        speed "speed": "the cost of a run of real programs, and how to lower it"
        linux "linux": "what a program experiences: crashes, disks and TCP"
    }
    "Rust nodes" {
        time_and_disk "time-and-disk": "use the disk, the clocks and the network"
        invariants "invariants": "check the state inside nodes"
        tasks "tasks" + "service.rs" (formerly hosting): "async tasks and existing libraries"
        deploying "deploying": "run the tested nodes as real processes"
    }
    "scenarios" {
        running "running": "run a scenario and read the result"
        scenarios "scenarios": "write a scenario file"
        faults "faults" (formerly network_faults program_faults):
            "inject random and scripted faults"
        checks "checks" (formerly vacuity): "check consistency, liveness and latency"
        sweeping "sweeping" (formerly strategies triage): "search for rare bugs, and triage them"
        exhaustive "exhaustive" (formerly crash_states): "try every fault, or every power loss"
        code_coverage "code-coverage": "find the error handling that no run reached"
        containers "containers": "run squall in a container, or on several machines"
    }
    "after a failure" {
        shrinking "shrinking": "shrink and explain a failure"
        replay "replay": "step through a run"
        inspecting "inspecting": "stacks, variables and files of real programs at any event"
        verifying "verifying": "decide whether a change has fixed a failure, and bisect"
        sharing "sharing": "reports, archives and exports"
    }
    "other systems" {
        bugs_found "bugs-found": "what squall has found, and how often"
        catalogue "catalogue" (formerly servers): "the protocols and real servers that squall ships"
        histories "histories": "check histories from Jepsen, Elle, Porcupine and others"
        coming_from "coming-from" (formerly maelstrom): "Maelstrom, Antithesis, turmoil and others"
    }
    "reference" {
        troubleshooting "troubleshooting": "what a message means, and what to do"
        commands "commands": "where to look up commands and flags"
        keys "keys": "where to look up scenario keys"
        warnings "warnings": "where to look up warning codes"
        exit_codes "exit-codes": "exit codes and JSON output"
        stability "stability" (formerly limits): "platforms, limits, and what later versions keep"
        upgrading "upgrading": "what you must do, or will notice, in each release"
    }
}
