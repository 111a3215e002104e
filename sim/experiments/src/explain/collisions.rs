//! Finds the step of one request that came between two steps of the other, and conflicts with both.
//!
//! Many correct runs have such steps too. So they only explain a failure, and never decide one.

use super::wording::letter;
use crate::compare::differences::Difference;
use crate::data::traffic::{Call, Status};
use crate::data::{Step, Tables, shorten, sql};
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// How many of the last steps that use data are searched.
const ACCESSES_MAX: usize = 200;
const SQL_VERBS: [&str; 5] = ["SELECT", "INSERT", "UPDATE", "DELETE", "REPLACE"];

/// The tables, paths, keys or files that a step reads and writes.
#[derive(Default)]
struct Usage {
    /// What the step is called, such as `UPDATE`.
    verb: String,
    reads: BTreeSet<String>,
    writes: BTreeSet<String>,
}

impl Usage {
    fn add(&mut self, verb: &str, reads: BTreeSet<String>, writes: BTreeSet<String>) {
        let is_first_write = self.writes.is_empty() && !writes.is_empty();
        if is_first_write || self.verb.is_empty() && !reads.is_empty() {
            self.verb = verb.to_string();
        }
        self.reads.extend(reads);
        self.writes.extend(writes);
    }

    /// A write to one object replaces it, so it also conflicts with other writes.
    fn add_object(&mut self, verb: &str, name: &str, writes: bool) {
        let names = BTreeSet::from([name.to_string()]);
        self.add(verb, names.clone(), if writes { names } else { BTreeSet::new() });
    }

    fn add_call(&mut self, call: &Call) {
        if call.is_upkeep() {
            return;
        }
        if call.is_sql() {
            let sql::Usage { reads, writes, .. } = sql::find_tables(&call.statement);
            let plain = if writes.is_empty() { "read" } else { "write" };
            let verb = SQL_VERBS.into_iter().find(|verb| *verb == call.verb).unwrap_or(plain);
            self.add(verb, reads, writes);
        } else if call.is_http() {
            let path = call.target.split('?').next().unwrap_or_default();
            self.add_object(&call.verb, path, !call.is_known_read());
        } else if let (true, Some(Some(key))) = (call.protocol == "redis", call.arguments.first()) {
            let writes = !call.is_known_read();
            self.add_object(&call.verb, &String::from_utf8_lossy(&key.bytes), writes);
        }
    }

    fn of(step: &Step) -> Usage {
        let mut usage = Usage::default();
        if let Some(file) = &step.file {
            usage.add_object(if file.writes { "write" } else { "read" }, &file.name, file.writes);
        }
        step.call.iter().flat_map(Call::with_preceding).for_each(|call| usage.add_call(call));
        usage
    }
}

pub(crate) fn uses_data(step: &Step) -> bool {
    !Usage::of(step).verb.is_empty()
}

struct Access<'a> {
    index: usize,
    step: &'a Step,
    client: u32,
    usage: Usage,
    /// The [`Step::order`] of the step.
    executed: u32,
    /// The same for its commit, if it writes in a transaction.
    visible: u32,
}

impl<'a> Access<'a> {
    fn new(steps: &'a [Step], index: usize) -> Option<Access<'a>> {
        let step = &steps[index];
        let (client, executed, mut usage) = (step.client?, step.order?, Usage::of(step));
        let is_open = |other: &Step| {
            other.response.as_ref().is_some_and(|response| response.is_in_transaction)
        };
        let is_later_call = |other: &&Step| {
            other.client == step.client && other.node == step.node && other.response.is_some()
        };
        let end = steps[index..].iter().filter(is_later_call).find(|other| !is_open(other));
        let end = if is_open(step) { end } else { Some(step) };
        let is_rolled_back = |end: &Step| {
            end.call.as_ref().is_some_and(|call| call.verb == "ROLLBACK")
                || end.response.as_ref().is_some_and(|response| response.code == "ROLLBACK")
        };
        let has_failed =
            step.response.as_ref().is_some_and(|response| response.status != Status::Succeeded);
        let has_no_effect = has_failed || step.changes_no_row();
        if has_no_effect || end.is_none_or(is_rolled_back) {
            usage.reads.append(&mut usage.writes);
        }
        let commit = end.and_then(|end| end.order).filter(|_| !usage.writes.is_empty());
        let visible = commit.unwrap_or(executed);
        (!usage.verb.is_empty()).then_some(Access { index, step, client, usage, executed, visible })
    }

    fn writes(&self) -> bool {
        !self.usage.writes.is_empty()
    }

    /// Lists what one of the two steps writes, and the other reads.
    fn list_conflicts<'s>(&'s self, other: &'s Access<'_>) -> impl Iterator<Item = &'s String> {
        let (usage, other) = (&self.usage, &other.usage);
        usage.writes.intersection(&other.reads).chain(usage.reads.intersection(&other.writes))
    }

    /// Lists a statement's parameters, its quoted texts, and the literals after an equals sign.
    fn list_values(&self) -> Vec<&[u8]> {
        let Some(call) = &self.step.call else { return Vec::new() };
        let is_end = |character: char| character.is_whitespace() || ",)".contains(character);
        let literals =
            call.statement.split("= ").skip(1).filter_map(|text| text.split(is_end).next());
        let literals = literals.filter(|text| !text.starts_with(['$', '?']));
        let parameters = call.arguments.iter().flatten().map(|value| &value.bytes[..]);
        let quoted = call.statement.split('\'').skip(1).step_by(2);
        parameters.chain(literals.chain(quoted).map(str::as_bytes)).collect()
    }

    /// Returns true if both steps have an equal value, which suggests that they use one row.
    fn shares_value(&self, other: &Access<'_>) -> bool {
        let theirs = other.list_values();
        self.list_values()
            .iter()
            .any(|value| !matches!(*value, b"true" | b"false") && theirs.contains(value))
    }

    fn describe_line(&self) -> String {
        self.step.lines.first().map(|line| format!(" ({line})")).unwrap_or_default()
    }
}

/// What is known of the rows after the requests.
pub(crate) struct Rows<'a> {
    pub(crate) tables: &'a Tables,
    /// How they differ from those of the nearest sequential run.
    pub(crate) differences: &'a [Difference],
    /// Whether the failure is in the data, and not in the statuses of the requests.
    pub(crate) is_data_wrong: bool,
}

/// Returns true if `table`, which may have a schema, is what a statement calls `name`.
fn is_named(table: &str, name: &str) -> bool {
    table.rsplit('.').next().is_some_and(|last| last.eq_ignore_ascii_case(name))
}

impl Rows<'_> {
    fn list_differences<'s>(&'s self, name: &'s str) -> impl Iterator<Item = &'s Difference> {
        self.differences.iter().filter(move |difference| {
            difference.table.as_ref().is_some_and(|table| is_named(table, name))
        })
    }

    fn differs(&self, name: &str) -> bool {
        self.list_differences(name).next().is_some()
    }

    fn is_equal(&self, name: &str) -> bool {
        self.tables.by_name.keys().any(|table| is_named(table, name)) && !self.differs(name)
    }

    /// Returns a column of the table `name` that differs, and that the step sets.
    fn find_column<'s>(&'s self, name: &'s str, step: &Step) -> Option<&'s str> {
        let calls = || step.call.iter().flat_map(Call::with_preceding);
        let mut columns = self
            .list_differences(name)
            .filter_map(|difference| difference.pointer().split('/').nth(2));
        columns.find(|column| calls().any(|call| sql::assigns(&call.statement, column)))
    }
}

/// Three steps in the order of their effects. The first and the last are of one request.
struct Race<'a> {
    first: &'a Access<'a>,
    between: &'a Access<'a>,
    last: &'a Access<'a>,
    /// What `first` and `between` conflict in.
    resource: &'a str,
}

impl Race<'_> {
    fn list_written(&self) -> impl Iterator<Item = &String> {
        [self.first, self.between, self.last].into_iter().flat_map(|access| &access.usage.writes)
    }

    /// Returns a key that is greatest for a stale read of differing rows, with the closest steps.
    fn rank(&self, rows: &Rows<'_>) -> impl Ord {
        let Race { first, between, last, resource } = self;
        (
            self.list_written().any(|name| rows.differs(name)),
            between.writes() && last.writes(),
            !first.writes(),
            rows.differs(resource),
            last.usage.writes.contains(*resource),
            first.shares_value(between),
            first.usage.verb == "SELECT",
            // The later writes of a request usually follow from its first.
            Reverse(last.executed),
            Reverse(last.visible - first.visible),
            between.visible,
        )
    }

    fn describe(&self, rows: &Rows<'_>) -> String {
        let Race { first, between, last, resource } = *self;
        let column = rows.find_column(resource, between.step).map(|column| format!(".{column}"));
        let name = shorten(resource);
        let is_sql = between.step.call.as_ref().is_some_and(Call::is_sql);
        let mut action = match between.usage.verb.as_str() {
            _ if !between.usage.writes.contains(resource) => format!("read `{name}`"),
            "INSERT" if column.is_none() => format!("inserted into `{name}`"),
            "DELETE" if is_sql => format!("deleted from `{name}`"),
            "DELETE" | "DEL" => format!("deleted `{name}`"),
            _ => format!("wrote `{name}{}`", column.unwrap_or_default()),
        };
        if !is_sql && between.step.file.is_none() {
            action += &format!(" on {}", between.step.node);
        }
        let commit = if last.executed < between.visible { "the commit of " } else { "" };
        let targets = if last.writes() { &last.usage.writes } else { &last.usage.reads };
        let target = match targets.first().filter(|_| !targets.contains(resource)) {
            Some(other) => format!(" on `{}`", shorten(other)),
            None => String::new(),
        };
        format!(
            "{} {action}{} between {}'s {}{} and {commit}its {}{target}{}.",
            letter(between.client),
            between.describe_line(),
            letter(first.client),
            first.usage.verb,
            first.describe_line(),
            last.usage.verb,
            last.describe_line(),
        )
    }
}

pub(crate) struct Collision {
    pub(crate) sentence: String,
    /// The indices of its steps.
    pub(crate) steps: [usize; 3],
}

pub(crate) fn find(steps: &[Step], rows: &Rows<'_>) -> Option<Collision> {
    let latest = (0..steps.len()).rev().filter_map(|index| Access::new(steps, index));
    let accesses = Vec::from_iter(latest.take(ACCESSES_MAX));
    let mut races = Vec::new();
    for last in &accesses {
        let is_before =
            |access: &&Access<'_>| access.client != last.client && access.visible < last.visible;
        let others = || accesses.iter().filter(is_before);
        // Unless the other request also comes before this one in something, that order is serial.
        if !others().any(|other| other.list_conflicts(last).next().is_some()) {
            continue;
        }
        for between in others() {
            let is_first = |access: &&Access<'_>| {
                access.client == last.client && access.visible < between.visible
            };
            for first in accesses.iter().filter(is_first) {
                let conflicts = first.list_conflicts(between);
                races.extend(conflicts.map(|resource| Race { first, between, last, resource }));
            }
        }
    }
    races
        .retain(|race| !rows.is_data_wrong || !race.list_written().all(|name| rows.is_equal(name)));
    let race = races.iter().max_by_key(|race| race.rank(rows))?;
    let steps = [race.first, race.between, race.last].map(|access| access.index);
    Some(Collision { sentence: race.describe(rows), steps })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::traffic::Response;

    /// Each line is a client's letter and a statement, in the order of the responses. A `+` after
    /// the letter marks an open transaction, and ` -> ` precedes the response.
    fn explain(lines: &[&str], differing: &[&str]) -> Option<String> {
        let to_step = |(order, line): (u32, &&str)| {
            let (client, line) = line.split_once(' ').unwrap();
            let (statement, code) = line.split_once(" -> ").unwrap_or((line, ""));
            let verb = statement.split(' ').next().unwrap().to_string();
            let call = Call::new("postgres", verb, String::new());
            let is_in_transaction = client.ends_with('+');
            Step {
                client: Some(client.starts_with('B').into()),
                order: Some(order),
                call: Some(Call { statement: statement.to_string(), ..call }),
                response: Some(Response {
                    code: code.into(),
                    is_in_transaction,
                    ..Response::default()
                }),
                ..Step::default()
            }
        };
        let steps = Vec::from_iter((0..).zip(lines).map(to_step));
        let by_name = ["item", "note", "session"].map(|name| (name.into(), Default::default()));
        let tables = &Tables { by_name: by_name.into(), problems: Vec::new() };
        let to_difference = |field: &&str| Difference {
            table: field.split('/').next().map(String::from),
            ..Difference::new(field, "1".into(), "2".into())
        };
        let differences = &Vec::from_iter(differing.iter().map(to_difference));
        Some(find(&steps, &Rows { tables, differences, is_data_wrong: true })?.sentence)
    }

    const LOST_UPDATE: [&str; 8] = [
        "A SELECT * FROM session",
        "A SELECT * FROM item",
        "B SELECT * FROM session",
        "B SELECT * FROM item",
        "B UPDATE item SET seen = 1, weight = 2 WHERE size = 3",
        "B UPDATE session SET seen = 1",
        "A UPDATE item SET seen = 1, weight = 2 WHERE size = 3",
        "A UPDATE session SET seen = 1",
    ];

    #[test]
    fn only_a_column_that_differs_and_is_set_is_named() {
        for (field, name) in [("item/*/weight", "item.weight"), ("item/*/size", "item")] {
            let expected = format!("B wrote `{name}` between A's SELECT and its UPDATE.");
            assert_eq!(explain(&LOST_UPDATE, &[field]), Some(expected));
        }
    }

    #[test]
    fn race_on_tables_that_are_right_explains_nothing() {
        assert_eq!(explain(&LOST_UPDATE, &[]), None);
    }

    #[test]
    fn write_counts_at_its_commit() {
        let mut lines = [
            "A SELECT * FROM item",
            "B SELECT * FROM item",
            "A+ INSERT INTO item VALUES (1)",
            "B INSERT INTO item VALUES (1)",
            "A COMMIT",
        ];
        let expected = "B inserted into `item` between A's SELECT and the commit of its INSERT.";
        assert_eq!(explain(&lines, &["item"]).as_deref(), Some(expected));
        lines[4] = "A ROLLBACK";
        let expected = "B inserted into `item` between A's SELECT";
        assert!(explain(&lines, &["item"]).is_none_or(|text| !text.starts_with(expected)));
    }

    #[test]
    fn statement_that_changes_no_row_is_no_write() {
        let lines = [
            "A SELECT * FROM item",
            "B DELETE FROM note",
            "B DELETE FROM item",
            "A UPDATE item SET size = 1 -> UPDATE 0",
            "A INSERT INTO note VALUES (1)",
        ];
        let expected = "B deleted from `item` between A's SELECT and its INSERT on `note`.";
        assert_eq!(explain(&lines, &["note"]).as_deref(), Some(expected));
    }

    #[test]
    fn requests_in_sequence_have_no_collision() {
        let mut lines = LOST_UPDATE;
        lines.sort_by_key(|line| line.starts_with('B'));
        assert_eq!(explain(&lines, &["item"]), None);
    }
}
