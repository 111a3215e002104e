//! Determines which shard of a sweep this process runs, from `--shard` and the job scheduler's
//! environment variables.

use crate::host::exit::CliError;
use squall_explore::sweep::Shard;

/// The environment variables through which a CI or batch scheduler numbers parallel tasks.
struct Scheduler {
    /// Name of the environment variable that holds this task's index.
    index_var: &'static str,
    first_index: u64,
    count_var: &'static str,
}

const fn define_scheduler(
    index_var: &'static str,
    first_index: u64,
    count_var: &'static str,
) -> Scheduler {
    Scheduler { index_var, first_index, count_var }
}

const SLURM: &str = "SLURM_ARRAY_TASK_ID";
const SLURM_COUNT: &str = "SLURM_ARRAY_TASK_COUNT";

const SCHEDULERS: [Scheduler; 6] = [
    define_scheduler("JOB_COMPLETION_INDEX", 0, "JOB_COMPLETIONS"),
    define_scheduler(SLURM, 0, SLURM_COUNT),
    define_scheduler("AWS_BATCH_JOB_ARRAY_INDEX", 0, "AWS_BATCH_JOB_ARRAY_SIZE"),
    define_scheduler("CI_NODE_INDEX", 1, "CI_NODE_TOTAL"),
    define_scheduler("BUILDKITE_PARALLEL_JOB", 0, "BUILDKITE_PARALLEL_JOB_COUNT"),
    define_scheduler("CIRCLE_NODE_INDEX", 0, "CIRCLE_NODE_TOTAL"),
];

/// Parses the value of `--shard`, resolving `auto` from the environment.
pub(super) fn resolve_shard(
    option: Option<&str>,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Result<Shard, CliError> {
    let Some(text) = option else { return Ok(Shard::WHOLE) };
    let invalid = |message: String| CliError::Usage(format!("--shard {text}: {message}"));
    let count = match text.strip_prefix("auto") {
        None => return text.parse().map_err(invalid),
        Some("") => None,
        Some(rest) => {
            let count = rest.strip_prefix('/').and_then(|count| count.parse::<u64>().ok());
            Some(count.ok_or_else(|| invalid("expected auto/COUNT, such as auto/8".to_string()))?)
        }
    };
    let is_detected = |scheduler: &&Scheduler| environment(scheduler.index_var).is_some();
    let Some(scheduler) = SCHEDULERS.iter().find(is_detected) else {
        let names = SCHEDULERS.map(|scheduler| scheduler.index_var).join(", ");
        return Err(invalid(format!("none of {names} is set")));
    };
    let variables = SchedulerEnv(environment);
    let found = match scheduler.index_var {
        SLURM => variables.slurm_shard(count),
        _ => variables.indexed_shard(scheduler, count),
    };
    found.map_err(invalid)
}

/// Reads numeric scheduler settings from environment variables.
struct SchedulerEnv<'a>(&'a dyn Fn(&str) -> Option<String>);

impl SchedulerEnv<'_> {
    fn parse_number(&self, name: &str) -> Result<Option<u64>, String> {
        let Some(text) = (self.0)(name) else { return Ok(None) };
        let number = text.trim().parse();
        number.map(Some).map_err(|_| format!("{name} is `{text}`, not a number"))
    }

    fn indexed_shard(&self, scheduler: &Scheduler, count: Option<u64>) -> Result<Shard, String> {
        let Scheduler { index_var: name, first_index: first, count_var: count_name } = scheduler;
        let index = self.parse_number(name)?.unwrap_or_default();
        let count = match count {
            Some(count) => count,
            None => self
                .parse_number(count_name)?
                .ok_or_else(|| format!("{name} is set, but {count_name} is not; use auto/COUNT"))?,
        };
        let shard_index = index.checked_sub(*first).and_then(|offset| offset.checked_add(1));
        let shard = Shard::new(shard_index.unwrap_or(0), count);
        shard.map_err(|error| format!("{name} is {index}: {error}"))
    }

    /// Returns the shard of a Slurm array task. Task ids can be arbitrary, so the shard is derived
    /// from the id modulo the shard count. This also keeps a task on the same shard if it is
    /// resubmitted without the rest of the array.
    fn slurm_shard(&self, count: Option<u64>) -> Result<Shard, String> {
        let index = self.parse_number(SLURM)?.unwrap_or_default();
        let tasks = self.parse_number(SLURM_COUNT)?;
        let bound = |name| self.parse_number(name).map(|bound| bound.unwrap_or(index));
        let min_id = bound("SLURM_ARRAY_TASK_MIN")?;
        let max_id = bound("SLURM_ARRAY_TASK_MAX")?;
        let step = self.parse_number("SLURM_ARRAY_TASK_STEP")?.unwrap_or(1).max(1);
        if let Some(count) = count {
            return Shard::new(index.checked_rem(count).map_or(0, |rest| rest + 1), count);
        }
        let complete_count =
            tasks.filter(|tasks| *tasks > 1 && max_id.saturating_sub(min_id) / step + 1 == *tasks);
        let count = complete_count.ok_or(
            "cannot infer the shard count from an array that has gaps or a single task; use \
             auto/COUNT with --array=0-LAST",
        )?;
        Shard::new(index / step % count + 1, count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_shard(option: &str, environment: &[(&str, &str)], expected: &str) {
        let value = |name: &str| {
            let found = environment.iter().find(|(other, _)| *other == name);
            found.map(|(_, value)| (*value).to_string())
        };
        let actual = match resolve_shard(Some(option), &value) {
            Ok(shard) => shard.to_string(),
            Err(CliError::Usage(message)) => message,
            Err(other) => format!("{other:?}"),
        };
        assert_eq!(actual, expected);
    }

    #[test]
    fn shard_is_read_from_scheduler_variables() {
        assert_shard("2/8", &[("JOB_COMPLETION_INDEX", "5")], "2/8");
        assert_shard("auto/8", &[("JOB_COMPLETION_INDEX", "0")], "1/8");
        assert_shard("auto", &[("JOB_COMPLETION_INDEX", "7"), ("JOB_COMPLETIONS", "8")], "8/8");
        let batch = [("AWS_BATCH_JOB_ARRAY_INDEX", "3"), ("AWS_BATCH_JOB_ARRAY_SIZE", "4")];
        assert_shard("auto", &batch, "4/4");
        assert_shard("auto", &[("CI_NODE_INDEX", "1"), ("CI_NODE_TOTAL", "4")], "1/4");
        let buildkite = [("BUILDKITE_PARALLEL_JOB", "0"), ("BUILDKITE_PARALLEL_JOB_COUNT", "4")];
        assert_shard("auto", &buildkite, "1/4");
        assert_shard("auto", &[("CIRCLE_NODE_INDEX", "3"), ("CIRCLE_NODE_TOTAL", "4")], "4/4");
    }

    /// Returns the sorted shards that the tasks of a Slurm array resolve to.
    fn resolve_slurm_shards(option: &str, tasks: &[u64], step: u64) -> Vec<String> {
        let shard_of_task = |task: &u64| {
            let numbers = [*task, tasks[0], tasks[tasks.len() - 1], step, tasks.len() as u64];
            let names =
                ["ID", "MIN", "MAX", "STEP", "COUNT"].map(|end| format!("SLURM_ARRAY_TASK_{end}"));
            let value = |name: &str| {
                let position = names.iter().position(|other| other == name)?;
                Some(numbers[position].to_string())
            };
            match resolve_shard(Some(option), &value) {
                Ok(shard) => shard.to_string(),
                Err(error) => format!("{error:?}"),
            }
        };
        let mut shards: Vec<String> = tasks.iter().map(shard_of_task).collect();
        shards.sort();
        shards
    }

    #[test]
    fn slurm_array_covers_every_shard_once() {
        let all = ["1/4", "2/4", "3/4", "4/4"];
        assert_eq!(resolve_slurm_shards("auto", &[0, 1, 2, 3], 1), all);
        assert_eq!(resolve_slurm_shards("auto", &[1, 2, 3, 4], 1), all);
        assert_eq!(resolve_slurm_shards("auto", &[10, 12, 14, 16], 2), all);
        assert_eq!(resolve_slurm_shards("auto/4", &[5, 6, 7, 8], 1), all);
    }

    #[test]
    fn resubmitted_slurm_task_keeps_its_shard() {
        assert_eq!(resolve_slurm_shards("auto/4", &[2], 1), ["3/4"]);
        assert_eq!(resolve_slurm_shards("auto/4", &[1, 3], 2), ["2/4", "4/4"]);
        for tasks in [&[2][..], &[1, 2, 7]] {
            let actual = resolve_slurm_shards("auto", tasks, 1);
            assert!(actual.iter().all(|message| message.contains("use auto/COUNT")), "{actual:?}");
        }
    }

    #[test]
    fn missing_or_invalid_shard_settings_are_reported() {
        assert_shard(
            "auto",
            &[],
            "--shard auto: none of JOB_COMPLETION_INDEX, SLURM_ARRAY_TASK_ID, \
             AWS_BATCH_JOB_ARRAY_INDEX, CI_NODE_INDEX, BUILDKITE_PARALLEL_JOB, \
             CIRCLE_NODE_INDEX is set",
        );
        assert_shard(
            "auto",
            &[("JOB_COMPLETION_INDEX", "1")],
            "--shard auto: JOB_COMPLETION_INDEX is set, but JOB_COMPLETIONS is not; use auto/COUNT",
        );
        assert_shard(
            "auto/8",
            &[("JOB_COMPLETION_INDEX", "x")],
            "--shard auto/8: JOB_COMPLETION_INDEX is `x`, not a number",
        );
        assert_shard(
            "auto/2",
            &[("JOB_COMPLETION_INDEX", "2")],
            "--shard auto/2: JOB_COMPLETION_INDEX is 2: there is no shard 3 of 2",
        );
        assert_shard("auto8", &[], "--shard auto8: expected auto/COUNT, such as auto/8");
        assert_shard("9/8", &[], "--shard 9/8: there is no shard 9 of 8");
    }
}
