//! Determines which shard of a sweep this process runs, from `--shard` and the job scheduler's
//! environment variables.

use crate::exit::Stop;
use squall_explore::sweep::Shard;

/// The environment variables through which a CI or batch scheduler numbers parallel tasks.
struct Scheduler {
    /// Name of the environment variable that holds this task's index.
    index: &'static str,
    first: u64,
    count: &'static str,
}

const fn scheduler(index: &'static str, first: u64, count: &'static str) -> Scheduler {
    Scheduler { index, first, count }
}

const SLURM: &str = "SLURM_ARRAY_TASK_ID";
const SLURM_COUNT: &str = "SLURM_ARRAY_TASK_COUNT";

const SCHEDULERS: [Scheduler; 6] = [
    scheduler("JOB_COMPLETION_INDEX", 0, "JOB_COMPLETIONS"),
    scheduler(SLURM, 0, SLURM_COUNT),
    scheduler("AWS_BATCH_JOB_ARRAY_INDEX", 0, "AWS_BATCH_JOB_ARRAY_SIZE"),
    scheduler("CI_NODE_INDEX", 1, "CI_NODE_TOTAL"),
    scheduler("BUILDKITE_PARALLEL_JOB", 0, "BUILDKITE_PARALLEL_JOB_COUNT"),
    scheduler("CIRCLE_NODE_INDEX", 0, "CIRCLE_NODE_TOTAL"),
];

/// Parses the value of `--shard`, resolving `auto` from the environment.
pub(super) fn shard(
    option: Option<&str>,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Result<Shard, Stop> {
    let Some(text) = option else { return Ok(Shard::WHOLE) };
    let wrong = |message: String| Stop::Words(format!("--shard {text}: {message}"));
    let count = match text.strip_prefix("auto") {
        None => return text.parse().map_err(wrong),
        Some("") => None,
        Some(rest) => {
            let count = rest.strip_prefix('/').and_then(|count| count.parse::<u64>().ok());
            Some(count.ok_or_else(|| wrong("expected auto/COUNT, such as auto/8".to_string()))?)
        }
    };
    let known = |scheduler: &&Scheduler| environment(scheduler.index).is_some();
    let Some(scheduler) = SCHEDULERS.iter().find(known) else {
        let names = SCHEDULERS.map(|scheduler| scheduler.index).join(", ");
        return Err(wrong(format!("none of {names} is set")));
    };
    let variables = Variables(environment);
    let found = match scheduler.index {
        SLURM => variables.slurm(count),
        _ => variables.part(scheduler, count),
    };
    found.map_err(wrong)
}

/// Reads numeric scheduler settings from environment variables.
struct Variables<'a>(&'a dyn Fn(&str) -> Option<String>);

impl Variables<'_> {
    fn number(&self, name: &str) -> Result<Option<u64>, String> {
        let Some(text) = (self.0)(name) else { return Ok(None) };
        let number = text.trim().parse();
        number.map(Some).map_err(|_| format!("{name} is `{text}`, not a number"))
    }

    fn part(&self, scheduler: &Scheduler, count: Option<u64>) -> Result<Shard, String> {
        let Scheduler { index: name, first, count: count_name } = scheduler;
        let index = self.number(name)?.unwrap_or_default();
        let count = match count {
            Some(count) => count,
            None => self
                .number(count_name)?
                .ok_or_else(|| format!("{name} is set, but {count_name} is not; use auto/COUNT"))?,
        };
        let part = index.checked_sub(*first).and_then(|behind| behind.checked_add(1));
        let shard = Shard::new(part.unwrap_or(0), count);
        shard.map_err(|error| format!("{name} is {index}: {error}"))
    }

    /// Returns the shard of a Slurm array task. Task ids can be arbitrary, so the shard is derived
    /// from the id modulo the shard count. A task that is resubmitted on its own then runs the same
    /// shard.
    fn slurm(&self, count: Option<u64>) -> Result<Shard, String> {
        let index = self.number(SLURM)?.unwrap_or_default();
        let tasks = self.number(SLURM_COUNT)?;
        let bound = |name| self.number(name).map(|bound| bound.unwrap_or(index));
        let least = bound("SLURM_ARRAY_TASK_MIN")?;
        let most = bound("SLURM_ARRAY_TASK_MAX")?;
        let step = self.number("SLURM_ARRAY_TASK_STEP")?.unwrap_or(1).max(1);
        if let Some(count) = count {
            return Shard::new(index.checked_rem(count).map_or(0, |rest| rest + 1), count);
        }
        let whole =
            tasks.filter(|tasks| *tasks > 1 && most.saturating_sub(least) / step + 1 == *tasks);
        let count = whole.ok_or(
            "cannot infer the shard count from an array that has gaps or a single task; use auto/COUNT with --array=0-LAST",
        )?;
        Shard::new(index / step % count + 1, count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(option: &str, environment: &[(&str, &str)], want: &str) {
        let value = |name: &str| {
            let found = environment.iter().find(|(other, _)| *other == name);
            found.map(|(_, value)| (*value).to_string())
        };
        let told = match shard(Some(option), &value) {
            Ok(shard) => shard.to_string(),
            Err(Stop::Words(words)) => words,
            Err(other) => format!("{other:?}"),
        };
        assert_eq!(told, want);
    }

    #[test]
    fn schedulers_say_which_part_this_is() {
        check("2/8", &[("JOB_COMPLETION_INDEX", "5")], "2/8");
        check("auto/8", &[("JOB_COMPLETION_INDEX", "0")], "1/8");
        check("auto", &[("JOB_COMPLETION_INDEX", "7"), ("JOB_COMPLETIONS", "8")], "8/8");
        let batch = [("AWS_BATCH_JOB_ARRAY_INDEX", "3"), ("AWS_BATCH_JOB_ARRAY_SIZE", "4")];
        check("auto", &batch, "4/4");
        check("auto", &[("CI_NODE_INDEX", "1"), ("CI_NODE_TOTAL", "4")], "1/4");
        let buildkite = [("BUILDKITE_PARALLEL_JOB", "0"), ("BUILDKITE_PARALLEL_JOB_COUNT", "4")];
        check("auto", &buildkite, "1/4");
        check("auto", &[("CIRCLE_NODE_INDEX", "3"), ("CIRCLE_NODE_TOTAL", "4")], "4/4");
    }

    /// Returns the sorted shards that the tasks of a Slurm array resolve to.
    fn parts(option: &str, tasks: &[u64], step: u64) -> Vec<String> {
        let part = |task: &u64| {
            let numbers = [*task, tasks[0], tasks[tasks.len() - 1], step, tasks.len() as u64];
            let names =
                ["ID", "MIN", "MAX", "STEP", "COUNT"].map(|end| format!("SLURM_ARRAY_TASK_{end}"));
            let value = |name: &str| {
                let place = names.iter().position(|other| other == name)?;
                Some(numbers[place].to_string())
            };
            match shard(Some(option), &value) {
                Ok(shard) => shard.to_string(),
                Err(stop) => format!("{stop:?}"),
            }
        };
        let mut parts: Vec<String> = tasks.iter().map(part).collect();
        parts.sort();
        parts
    }

    #[test]
    fn the_tasks_of_an_array_do_every_part_once() {
        let all = ["1/4", "2/4", "3/4", "4/4"];
        assert_eq!(parts("auto", &[0, 1, 2, 3], 1), all);
        assert_eq!(parts("auto", &[1, 2, 3, 4], 1), all);
        assert_eq!(parts("auto", &[10, 12, 14, 16], 2), all);
        assert_eq!(parts("auto/4", &[5, 6, 7, 8], 1), all);
    }

    #[test]
    fn a_task_that_is_sent_again_does_the_same_part() {
        assert_eq!(parts("auto/4", &[2], 1), ["3/4"]);
        assert_eq!(parts("auto/4", &[1, 3], 2), ["2/4", "4/4"]);
        for tasks in [&[2][..], &[1, 2, 7]] {
            let told = parts("auto", tasks, 1);
            assert!(told.iter().all(|part| part.contains("use auto/COUNT")), "{told:?}");
        }
    }

    #[test]
    fn what_they_do_not_say_is_told() {
        check(
            "auto",
            &[],
            "--shard auto: none of JOB_COMPLETION_INDEX, SLURM_ARRAY_TASK_ID, \
             AWS_BATCH_JOB_ARRAY_INDEX, CI_NODE_INDEX, BUILDKITE_PARALLEL_JOB, \
             CIRCLE_NODE_INDEX is set",
        );
        check(
            "auto",
            &[("JOB_COMPLETION_INDEX", "1")],
            "--shard auto: JOB_COMPLETION_INDEX is set, but JOB_COMPLETIONS is not; use auto/COUNT",
        );
        check(
            "auto/8",
            &[("JOB_COMPLETION_INDEX", "x")],
            "--shard auto/8: JOB_COMPLETION_INDEX is `x`, not a number",
        );
        check(
            "auto/2",
            &[("JOB_COMPLETION_INDEX", "2")],
            "--shard auto/2: JOB_COMPLETION_INDEX is 2: there is no shard 3 of 2",
        );
        check("auto8", &[], "--shard auto8: expected auto/COUNT, such as auto/8");
        check("9/8", &[], "--shard 9/8: there is no shard 9 of 8");
    }
}
