//! Typed access to the `plan.config` of real programs, for the tools that search and shrink plans.
//!
//! A user's subject may start programs and yet have another configuration, so every key is
//! optional. A test of `squall-config` compares these accessors with the configuration's types.

use super::DelayScript;
use crate::base::units::{Span, SpanRange};
use crate::config::plan::Plan;
use serde::Deserialize;
use serde_json::{Value, json};

macro_rules! plan_keys {
    ($($(#[$doc:meta])+ $variant:ident = $name:expr,)+) => {
        /// A key that squall adds to `plan.config`, and that is not part of a scenario.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        #[doc(hidden)]
        pub enum PlanKey {
            $($(#[$doc])+ $variant,)+
        }

        #[doc(hidden)]
        impl PlanKey {
            pub const ALL: &[PlanKey] = &[$(PlanKey::$variant),+];

            pub const fn name(self) -> &'static str {
                match self {
                    $(PlanKey::$variant => $name,)+
                }
            }
        }
    };
}

plan_keys! {
    /// Identifies the build of the programs.
    Checksums = "checksums",
    /// Describes the host that made the plan. It has no effect on the run.
    Host = "host",
    /// The directory or archive that has the project's files.
    FilesFrom = "files_from",
    /// Set if the scenario has images, or `address` or `dns` faults. All of its plans then use the
    /// name server, even after pinning or shrinking.
    NameServer = "name_server",
    /// Set if the name server shuffles the addresses of a name.
    ShufflesAddresses = "shuffles_addresses",
    /// The commands of all test templates. Every Antithesis harness has this key.
    TestCommands = "test_commands",
    /// Set if generated faults must skip the services that are detected as load generators.
    SparesLoad = "spares_load",
    /// The file that receives the syscall log.
    Strace = "strace",
    /// Set if the writes of containers before time 0 are durable.
    DurableStart = "durable_start",
    /// Set if the first 16 seeds have three shared boots, so that a short sweep has several.
    SplitsFirstBoot = "splits_first_boot",
    /// Makes each change to a file a step at which a fault can begin.
    ChangeSteps = "change_steps",
    /// The run's duration before shrinking. Programs derive their deadlines from it.
    OriginalDuration = "original_duration",
    /// Set if a failed assertion does not end the run.
    ContinuesAfterAssertions = crate::sim::ObservedFailure::CONTINUE_KEY,
    /// Set if recovery is judged by tries that are compared with the control. Plans from before
    /// release 0.1.5 lack this key, and keep their rules.
    ComparesRecovery = "compares_recovery",
    /// Set if the scenario has derived operations, and the default `checks.recovers_within`.
    DefaultRecovery = "default_recovery",
    /// The requests that replace the workload, and are compared with sequential runs.
    Experiment = "experiment",
    /// Set if a thread that loops in a virtual machine waits for the stalled threads.
    ReleasesStalls = "releases_stalls",
    /// Set if only a container's first process gets the stop signal, and if the name server omits
    /// the containers that are down.
    StopsLikeDocker = "stops_like_docker",
    /// The revision of the rules by which a run is judged. Plans from before release 0.1.6 lack
    /// this key.
    Revision = "revision",
    /// A [`DelayScript`].
    DelayScript = DelayScript::KEY,
}

/// Where the threads of a real program stall.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[doc(hidden)]
pub enum Stalls {
    /// The value of `limits.stall_rare`.
    Rare(Span),
    /// The value of `limits.stall_even`.
    Even(Span),
}

/// Wraps a `&Plan` to read the settings of its programs, or a `&mut Plan` to edit them.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
pub struct ProgramPlan<P>(pub P);

#[doc(hidden)]
impl ProgramPlan<&Plan> {
    pub fn has(self, key: PlanKey) -> bool {
        !self.0.config[key.name()].is_null()
    }

    pub fn shares_boot(self) -> bool {
        self.0.config["start"] == "shared"
    }

    /// Returns the first seed that has the same boot as `seed`.
    pub fn boot_seed(self, seed: u64) -> u64 {
        let is_split = self.0.config[PlanKey::SplitsFirstBoot.name()] == true;
        let seeds_per_boot = match seed {
            _ if !self.shares_boot() => 1,
            0..8 if is_split => 4,
            8..16 if is_split => 8,
            _ => 16,
        };
        seed - seed % seeds_per_boot
    }

    pub fn starts_when_ready(self) -> bool {
        self.shares_boot() || self.0.config["start"] == "ready"
    }

    pub fn has_workload(self) -> bool {
        !self.0.config["workload"].is_null()
    }

    /// Returns true if there are drivers, final checks or test templates.
    pub fn has_commands(self) -> bool {
        let keys = ["drivers", "final_checks", PlanKey::TestCommands.name()];
        keys.iter().any(|key| self.0.config[key].as_array().is_some_and(|list| !list.is_empty()))
    }

    pub fn has_role(self, kind: &str, role: &str) -> bool {
        !self.0.config["programs"][kind]["roles"][role].is_null()
    }

    /// Returns false if the plan lists its programs, and none of them defines `role`.
    pub fn may_have_role(self, role: &str) -> bool {
        let programs = self.0.config["programs"].as_object();
        programs.is_none_or(|all| all.keys().any(|kind| self.has_role(kind, role)))
    }

    /// Returns true if a setting preempts or stalls threads, from the start or after a restart.
    pub fn delays_threads(self) -> bool {
        const KEYS: [&str; 5] = ["preempt", "stall", "stall_even", "stall_rare", "stall_sync"];
        fn enables_delays(key: &str, value: &Value) -> bool {
            match (key, value) {
                ("threads", _) if value == "shuffled" => true,
                ("limits", _) if KEYS.iter().any(|key| !value[key].is_null()) => true,
                (_, Value::Object(table)) => table.iter().any(|(key, it)| enables_delays(key, it)),
                _ => false,
            }
        }
        let restarts = self.0.faults.iter().filter_map(|fault| fault.restart.as_ref());
        enables_delays("config", &self.0.config)
            || restarts.flat_map(|it| &it.config).any(|(key, value)| enables_delays(key, value))
    }

    /// Returns the index and the period of each test command that may start during the storm.
    pub fn test_periods(self) -> Vec<(usize, SpanRange)> {
        let commands = self.0.config[PlanKey::TestCommands.name()].as_array();
        let period = |(index, command): (usize, &Value)| {
            Some((index, SpanRange::deserialize(&command["starts"]).ok()?))
        };
        commands.into_iter().flatten().enumerate().filter_map(period).collect()
    }
}

#[doc(hidden)]
impl ProgramPlan<&mut Plan> {
    fn set(self, key: PlanKey, value: Value) {
        if let Some(config) = self.0.config.as_object_mut() {
            config.insert(key.name().to_string(), value);
        }
    }

    pub fn remove(self, keys: &[PlanKey]) {
        if let Some(config) = self.0.config.as_object_mut() {
            keys.iter().for_each(|key| _ = config.remove(key.name()));
        }
    }

    /// Takes the value of `key` from `other`, if it has one.
    pub fn copy(self, key: PlanKey, other: &Plan) {
        if let Some(value) = other.config.get(key.name()) {
            self.set(key, value.clone());
        }
    }

    pub fn set_delay_script(self, script: &DelayScript) {
        self.set(PlanKey::DelayScript, json!(script));
    }

    pub fn set_original_duration(self, duration: Span) {
        self.set(PlanKey::OriginalDuration, json!(duration));
    }

    /// Sets when a test command may start. Without a period, it never starts in the storm.
    pub fn set_test_period(self, index: usize, period: Option<SpanRange>) {
        self.0.config[PlanKey::TestCommands.name()][index]["starts"] = json!(period);
    }

    pub fn enable_change_steps(self) {
        self.set(PlanKey::ChangeSteps, true.into());
    }

    /// See [`Subject::enable_stalls`](super::Subject::enable_stalls).
    pub fn enable_stalls(self, kind: &str, stalls: Stalls) -> bool {
        let plan = self.0;
        let (key, value) = match stalls {
            Stalls::Rare(interval) => ("stall_rare", interval.to_string()),
            Stalls::Even(length) => ("stall_even", length.to_string()),
        };
        let Some(program) = plan.config.pointer_mut(&format!("/programs/{kind}")) else {
            return false;
        };
        if program["limits"]["stall"] == "0%" {
            return false;
        }
        if program["limits"].get(key).is_none() {
            program["limits"][key] = value.as_str().into();
            plan.varied.push((format!("config.programs.{kind}.limits.{key}"), value));
        }
        true
    }
}
