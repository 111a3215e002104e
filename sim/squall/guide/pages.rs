//! The list of the guide's pages, by topic and in reading order. The crates `squall` and
//! `squall-cli` each define `pages!` and include this file. A test compares the README with it.
//!
//! An entry has the page's module, its file name, any Rust file to append, the name of any page
//! that was merged into it, and its summary.

pages! {
    "start here" {
        first_protocol "first-protocol": "a tutorial: write a protocol, find a bug in it, fix it"
        services "services": "a tutorial: test your own service, in Go or any other language"
        exec "exec": "a tutorial: find and replay races in the tests that you already have"
        running "running": "run a scenario and read the result"
    }
    "scenarios" {
        scenarios "scenarios": "the format of scenario files"
        faults "faults": "what can go wrong, when, and on which nodes"
        network_faults "network-faults": "broken connections, new addresses and failing lookups"
        catalogue "catalogue": "the protocols and systems that squall ships"
    }
    "failures" {
        debugging "debugging" (formerly failures):
            "read a failing test, print, use a debugger, keep a repro as a test"
        inspecting "inspecting": "stacks, variables and files of real programs at any event"
        shrinking "shrinking": "shrink and explain a failure"
        verifying "verifying": "decide whether a change has fixed a failure, and bisect"
        replay "replay": "step through a run; reports and exports"
        determinism "determinism": "keep runs reproducible"
        sharing "sharing":
            "run a failure of real programs in another checkout or on another machine"
    }
    "many seeds" {
        sweeping "sweeping": "run many seeds, group failures, accept known ones"
        triage "triage": "browse the failures of a sweep"
        strategies "strategies": "find rare bugs sooner"
        bugs_found "bugs-found": "what the search has found in etcd, NATS and other real systems"
        exhaustive "exhaustive": "try every run with a few lost messages, partitions or crashes"
        crash_states "crash-states": "test a store against torn writes and every power loss"
        code_coverage "code-coverage": "the error handling of real programs that no run reached"
        ci "ci": "tests, nightly sweeps and several machines"
        containers "containers": "run squall in Docker, podman or Kubernetes"
    }
    "your protocol" {
        protocols "protocols": "nodes, messages and clients"
        time_and_disk "time-and-disk": "disks, clocks and links"
        checks "checks" (formerly vacuity):
            "models, properties and runs that pass without testing anything"
        tasks "tasks" + "service.rs": "nodes as async tasks"
        hosting "hosting": "an existing Rust library as a node"
    }
    "real programs" {
        programs "programs": "the main scenario keys for real programs"
        verdicts "verdicts": "when a run of real programs fails, and its table of requests"
        recovery "recovery": "load without test code: published ports, requests and existing tests"
        images "images": "container images as nodes"
        compose "compose": "Compose projects and Antithesis test templates"
        external_services "external-services": "mocks of external APIs, certificates and the date"
        servers "servers": "shipped scenarios for real servers, and how the models compare"
        operations "operations": "your own operations: HTTP requests or functions of a client"
        workloads "workloads": "client programs and the operations that they get"
        linux "linux": "what a program experiences: crashes, disks, TCP and limits"
        program_faults "program-faults": "damaged files, exhausted resources and stalled threads"
        threads "threads": "find races between threads, and run threads that spin"
        speed "speed": "snapshots, shared boots and the cost of a run"
        maelstrom "maelstrom": "programs written for Maelstrom"
    }
    "recorded histories" {
        histories "histories": "check histories from Jepsen, Elle, Porcupine and others"
    }
    "reference" {
        exit_codes "exit-codes": "exit codes and JSON output"
        stability "stability" (formerly limits): "what stays the same, and what squall cannot find"
        upgrading "upgrading": "changed defaults and behaviour"
        coming_from "coming-from": "squall for users of turmoil, madsim, Jepsen and other tools"
        glossary "glossary": "what squall's terms mean"
    }
}
