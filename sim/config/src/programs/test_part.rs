//! Classifies each setting as part of the system or of the test. A change to the system can fix a
//! failure, while a change to the test can only hide it.
//!
//! The patterns here have no `..`, so a new field does not compile until it is classified.

use super::{Config, Program};

impl Config {
    /// Returns the configuration with default values for all settings of the system under test.
    #[must_use]
    pub fn test_part(mut self) -> Config {
        let Config {
            programs,
            // The load and the checks.
            client: _,
            asks: _,
            port: _,
            workload: _,
            operations: _,
            operations_from: _,
            api: _,
            protos: _,
            session: _,
            success: _,
            compare: _,
            rollout: _,
            setup: _,
            drivers: _,
            final_checks: _,
            // The environment in which the system is tested.
            start: _,
            threads: _,
            filesystem: _,
            writeback: _,
            tcp_timeout: _,
            needs: _,
            // Neither: these do not affect a run.
            keep,
            slow,
            from_host,
        } = &mut self;
        (*keep, *slow, *from_host) = (None, false, Vec::new());
        for program in programs.values_mut() {
            // A test, and a node that only runs drivers or checks, belong to the test as a whole.
            let is_tester = program.test || !program.may_have_command();
            if !is_tester {
                *program = std::mem::take(program).test_part();
            }
        }
        self
    }
}

impl Program {
    fn test_part(self) -> Program {
        let Program {
            // The checks. `ready` is checked again after the faults.
            fail_on,
            ready,
            healthcheck,
            ports,
            routes,
            long_polls,
            test,
            test_templates,
            // What faults and delays the program gets.
            roles,
            recreate_on,
            limits,
            loopback_latency,
            // The system.
            command: _,
            environment: _,
            inherit: _,
            files: _,
            copy: _,
            init: _,
            after: _,
            after_start: _,
            restart: _,
            max_restarts: _,
            user: _,
            group_add: _,
            stop_timeout: _,
            stop_signal: _,
            init_process: _,
            stdin_open: _,
            health_schedule: _,
            update_config: _,
            surge_of: _,
            image: _,
            entrypoint: _,
            working_dir: _,
            volumes: _,
            mounts: _,
            tmpfs: _,
            read_only: _,
            hostname: _,
            aliases: _,
            extra_hosts: _,
            published: _,
            address: _,
            sidecar_of: _,
            host_network: _,
        } = self;
        Program {
            fail_on,
            ready,
            healthcheck,
            ports,
            routes,
            long_polls,
            test,
            test_templates,
            roles,
            recreate_on,
            limits,
            loopback_latency,
            // That the node runs some program is part of the test.
            command: vec![String::new()],
            ..Program::default()
        }
    }
}
