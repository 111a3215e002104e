//! Repeats the requests of a failed experiment, to give their steps source lines and an order.

use super::collisions;
use crate::compare::judge::Judge;
use crate::compare::polls::remove_polls;
use crate::data::{Experiment, FileUse, Point, Step, Trial};
use squall_engine::subject::PlanError;
use std::collections::{BTreeMap, BTreeSet};

fn count_calls(steps: &[Step]) -> usize {
    steps.iter().filter(|step| matches!(step.point, Some(Point::Call(_)))).count()
}

impl Judge<'_> {
    /// Returns `trial` with located steps. It keeps its own if the repetition has failed.
    pub(crate) fn locate(&self, trial: &Trial) -> Result<Trial, PlanError> {
        let mut trial = trial.clone();
        if let Some(repeated) = self.run_located(&self.experiment)?
            && repeated.has_same_classes(&trial)
            && count_calls(&repeated.steps) == count_calls(&trial.steps)
        {
            (trial.steps, trial.later_steps) = (repeated.steps, repeated.later_steps);
        }
        trial.tidy_steps();
        Ok(trial)
    }

    /// Runs the requests of an experiment with source lines, and removes the polls from its steps.
    pub(super) fn run_located(&self, experiment: &Experiment) -> Result<Option<Trial>, PlanError> {
        let experiment = Experiment { locates: true, ..experiment.clone() };
        let Some(mut trial) = self.run_control(&experiment)?.as_deref().cloned() else {
            return Ok(None);
        };
        remove_polls(self, &mut trial.steps)?;
        remove_polls(self, &mut trial.later_steps)?;
        Ok(Some(trial))
    }
}

impl Trial {
    pub(crate) fn tidy_steps(&mut self) {
        for steps in [&mut self.steps, &mut self.later_steps] {
            remove_noise(steps);
            merge_file_steps(steps);
            skip_helpers(steps);
        }
    }
}

/// Removes the calls that only maintain a connection, and the file operations that explain nothing:
/// those of a database server, and those on a log or a template, which is only written or only
/// read.
fn remove_noise(steps: &mut Vec<Step>) {
    let (mut stores, mut accesses) = (BTreeSet::new(), BTreeSet::new());
    for step in steps.iter() {
        if step.call.as_ref().is_some_and(|call| call.is_to_database()) {
            stores.insert(step.node.clone());
        }
        accesses.extend(step.file.as_ref().map(|file| (file.name.clone(), file.writes)));
    }
    let is_data = |step: &Step| {
        let is_shared = |file: &FileUse| accesses.contains(&(file.name.clone(), !file.writes));
        step.file.as_ref().is_some_and(is_shared) && !stores.contains(&step.node)
    };
    let has_data_files = steps.iter().any(is_data);
    steps.retain(|step| {
        let is_replaced = has_data_files && step.syscall.is_some();
        let is_upkeep = step.call.as_ref().is_some_and(|call| call.is_upkeep());
        step.is_reached || is_data(step) || !(step.file.is_some() || is_replaced || is_upkeep)
    });
}

/// Joins the operations on a file that one line causes. Without lines, a write also takes the reads
/// that follow it, up to the next transaction.
fn merge_file_steps(steps: &mut Vec<Step>) {
    steps.dedup_by(|step, previous| {
        let Some((file, earlier)) = step.file.as_ref().zip(previous.file.as_ref()) else {
            return false;
        };
        let is_same = (step.client, &step.node, &file.name, &step.lines)
            == (previous.client, &previous.node, &earlier.name, &previous.lines);
        let begins_write = file.writes && !earlier.writes;
        if !is_same || earlier.writes && file.is_lock || begins_write && step.lines.is_empty() {
            return false;
        }
        if begins_write {
            std::mem::swap(step, previous);
        }
        true
    });
}

/// Removes the innermost lines that callers share for different statements, such as that of a
/// function which runs any query.
fn skip_helpers(steps: &mut [Step]) {
    let mut shapes = BTreeMap::<Vec<String>, BTreeSet<String>>::new();
    for step in steps.iter().filter(|step| collisions::uses_data(step)) {
        let of_lines = shapes.entry(step.lines.clone()).or_default();
        of_lines.extend(step.call.as_ref().map(|call| call.shape()));
    }
    for step in steps {
        let Some(of_lines) = shapes.get(&step.lines) else { continue };
        let unrelated = shapes
            .iter()
            .filter(|(lines, other)| **lines != step.lines && of_lines.is_disjoint(other));
        let count_shared = |lines: &Vec<String>| {
            lines.iter().zip(&step.lines).take_while(|(one, other)| one == other).count()
        };
        let shared = unrelated.map(|(lines, _)| count_shared(lines)).max().unwrap_or(0);
        step.lines.drain(..shared.min(step.lines.len().saturating_sub(1)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::traffic::Call;

    fn on_file(name: &str, access: char, line: &str) -> Step {
        let file = FileUse { name: name.into(), writes: access == 'w', is_lock: access == 'l' };
        let lines = line.split_whitespace().map(String::from).collect();
        Step { text: format!("{access} {name}"), file: Some(file), lines, ..Step::default() }
    }

    fn tidy(mut steps: Vec<Step>) -> Vec<String> {
        remove_noise(&mut steps);
        merge_file_steps(&mut steps);
        skip_helpers(&mut steps);
        let format = |step: Step| format!("{} {}", step.text, step.lines.join(" "));
        steps.into_iter().map(|step| format(step).trim().to_string()).collect()
    }

    #[test]
    fn file_operations_become_transactions() {
        let unnamed = "lrwrwlr".chars().map(|access| on_file("db", access, ""));
        let others = [on_file("log", 'w', ""), on_file("template", 'r', "")];
        assert_eq!(tidy(unnamed.chain(others).collect()), ["l db", "w db", "l db"]);
        let named = [('l', "a:1"), ('r', "a:1"), ('l', "a:2"), ('w', "a:2"), ('r', "a:2")];
        let steps = named.map(|(access, line)| on_file("db", access, line));
        assert_eq!(tidy(steps.to_vec()), ["l db a:1", "w db a:2"]);
    }

    #[test]
    fn line_of_a_generic_query_function_gives_way_to_its_caller() {
        let query = |(statement, lines): (&str, &str)| {
            let call = Call::new("postgres", String::new(), String::new());
            let call = Some(Call { statement: statement.into(), ..call });
            Step { call, file: None, text: String::new(), ..on_file("", 'r', lines) }
        };
        let steps = [
            ("SELECT a FROM t", "db:1 get:1 web:1"),
            ("SELECT a FROM t", "db:1 get:1 web:2"),
            ("UPDATE t SET a = 1", "db:1 put:1 web:3"),
        ];
        assert_eq!(tidy(steps.map(query).to_vec()), ["get:1 web:1", "get:1 web:2", "put:1 web:3"]);
    }
}
