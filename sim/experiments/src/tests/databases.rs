//! Tests what statements and rows add: the order of holds, screening, and the comparison of rows.

use super::revised::verdict;
use super::search::{kind_of, run, run_first_pass, start};
use super::services::{Service, Statement, statement};
use super::transcript::experiment;
use crate::data::Survey;
use crate::kinds::races::interleavings::Promise;
use crate::traffic::{Call, Response};
use crate::{Experiment, History, Point, Selection, Step};
use expect_test::expect;
use serde_json::{Value, json};
use std::collections::BTreeSet;

const CREATE: Statement = Statement {
    text: "INSERT INTO lists",
    run: |data, handler| {
        *data.row("list") += 1;
        let row = json!({ "id": *data.row("list"), "created": data.now.as_nanos() });
        data.table("lists").push(row.clone());
        handler.body = row;
    },
};
const FIND: Statement = Statement {
    text: "SELECT 1 FROM lists",
    run: |data, handler| {
        handler.end_if(data.table("lists").iter().all(|row| row["id"] != handler.args["id"]), 404);
    },
};
const ADD: Statement = Statement {
    text: "INSERT INTO notes",
    run: |data, handler| {
        *data.row("note") += 1;
        let row = json!({ "id": *data.row("note"), "list": handler.args["id"] });
        data.table("notes").push(row);
    },
};
const ADD_IF_FOUND: Statement = Statement {
    text: "INSERT INTO notes SELECT 1 FROM lists",
    run: |data, handler| {
        (FIND.run)(data, handler);
        if handler.status.is_none() {
            (ADD.run)(data, handler);
        }
    },
};
const REMOVE: Statement = Statement {
    text: "DELETE FROM notes; DELETE FROM lists",
    run: |data, handler| {
        data.table("notes").retain(|row| row["list"] != handler.args["id"]);
        data.table("lists").retain(|row| row["id"] != handler.args["id"]);
    },
};
const PING: Statement = Statement { text: "SELECT 1", run: |_, _| {} };

/// Lists of notes. No read shows a note.
fn notes(add: &[Statement]) -> Service {
    let show = statement("SELECT id FROM lists", |data, handler| {
        handler.body = data.table("lists").clone().into();
    });
    let on_list = |http| json!({ "http": http, "args": { "id": { "result": "write/id" } } });
    let mut service = Service::new(&[CREATE], show)
        .with("add", on_list("POST /lists/{id}"), add)
        .with("remove", on_list("DELETE /lists/{id}"), &[PING, PING, PING, REMOVE]);
    service.has_sql = true;
    service
}

fn hold(operations: &[&str], call: u32) -> Value {
    let mut experiment = experiment(operations, json!({ "hold": { "call": call } }));
    experiment["setup"] = json!(["write"]);
    experiment
}

#[test]
fn row_that_no_order_leaves_is_a_warning() {
    let (racy, orphan) = (notes(&[FIND, ADD]), hold(&["add", "remove"], 1));
    expect![[r#"
        rows-differ: table:notes, after add+remove
        because: Request A is `POST /lists/{id}`, and B is `DELETE /lists/{id}`. A got status 200 and B got status 200. Then the table `notes` has the row {"id":1,"list":1}. If B is sent after A has ended, the result is no such row. B deleted from `lists` between A's SELECT and its INSERT on `notes`. No read shows this.
    "#]].assert_eq(&verdict(&racy, orphan.clone(), 1));
    assert!(verdict(&racy, orphan.clone(), 0).starts_with("rows-differ"));
    assert!(verdict(&notes(&[FIND, ADD_IF_FOUND]), orphan, 1).starts_with("passed"));
}

#[test]
fn column_is_named_with_its_row_and_can_be_ignored_by_both() {
    let read = statement("SELECT size FROM notes", |data, handler| {
        handler.read = data.table("notes").first().map_or(0, |row| row["size"].as_i64().unwrap());
    });
    let write = statement("UPDATE notes SET size", |data, handler| {
        *data.table("notes") = vec![json!({ "id": "all", "size": handler.read + 1 })];
    });
    let mut service = notes(&[read, write]);
    expect![[r#"
        rows-differ: table:notes/*/size, after add+add
        because: Requests A and B are both `POST /lists/{id}`. A got status 200 and B got status 200. Then the row `all` of the table `notes` has 1 in `size`. If B is sent after A has ended, the result is 2. B wrote `notes.size` between A's SELECT and its UPDATE. No read shows this.
    "#]].assert_eq(&verdict(&service, hold(&["add", "add"], 1), 1));
    for (entry, is_ignored) in [
        ("table:notes", true),
        ("table:notes/*/size", true),
        ("table:*/*/size", true),
        ("table:notes/all", true),
        ("table:notes/all/size", true),
        ("table:notes/other", false),
        ("table:notes/all/id", false),
        ("table:lists", false),
    ] {
        service.config["compare"] = json!({ "ignore": [entry] });
        let verdict = verdict(&service, hold(&["add", "add"], 1), 1);
        assert_eq!(verdict.starts_with("rows-differ"), !is_ignored, "{entry}: {verdict}");
    }
}

/// Returns the races that get separate runs in the first pass.
fn list_confirmations(service: &Service) -> Vec<Experiment> {
    let (_, mut tried) = run_first_pass(service);
    tried.retain(|experiment| ["holds", "pairs"].contains(&kind_of(experiment)));
    tried
}

#[test]
fn only_a_suspect_gets_a_separate_run_in_the_first_pass() {
    let [only] = &list_confirmations(&notes(&[PING, FIND, PING, ADD, PING]))[..] else {
        panic!("expected one")
    };
    assert_eq!(
        (only.name(), json!(only.schedule)),
        ("add+remove".into(), json!({ "hold": { "call": 3 } }))
    );
    assert_eq!(list_confirmations(&notes(&[PING, FIND, PING, ADD_IF_FOUND, PING])), []);
}

#[test]
fn crash_of_a_screen_hides_no_suspect_before_or_after_it() {
    let crash = statement("UPDATE lists SET seen = 1", |data, handler| {
        data.has_crashed |= data.table("lists").iter().all(|row| row["id"] != handler.args["id"]);
    });
    let on_list = json!({ "http": "PUT /lists/{id}", "args": { "id": { "result": "write/id" } } });
    for name in ["aaa", "edit"] {
        let service = notes(&[FIND, ADD]).with(name, on_list.clone(), &[FIND, crash]);
        let names = BTreeSet::from_iter(list_confirmations(&service).iter().map(Experiment::name));
        assert_eq!(names, ["add+remove".to_string(), format!("{name}+remove")].into());
    }
}

#[test]
fn screen_suspects_a_serial_number_that_is_given_twice() {
    let read =
        statement("SELECT max(id) FROM notes", |data, handler| handler.read = *data.row("note"));
    let insert = statement("INSERT INTO notes", |data, handler| {
        *data.row("note") += 1;
        data.table("notes").push(json!({ "id": handler.read }));
    });
    assert_eq!(list_confirmations(&notes(&[read, insert]))[0].name(), "add+add");
}

#[test]
fn screened_experiment_counts_as_remaining() {
    let service = notes(&[FIND, ADD_IF_FOUND]);
    let mut search = start(&service, Selection::default(), History::default());
    assert_eq!(kind_of(&run(&mut search, &service, 1, 1)[0]), "screens");
    let covered = search.covered();
    assert_eq!((covered.first_pass.pairs.done, covered.first_pass.pairs.planned), (4, 4));
    assert!(covered.screened > 0 && covered.total().done == 0 && !covered.has_compared);
}

fn survey(statements: &[&str]) -> Survey {
    let mut is_in_transaction = false;
    let to_step = |(index, statement): (u32, &&str)| {
        let verb = statement.split(' ').next().unwrap().to_string();
        is_in_transaction = verb == "BEGIN" || is_in_transaction && verb != "COMMIT";
        let call = Call { statement: statement.to_string(), ..Call::new("mysql", verb, "".into()) };
        let response = Some(Response { is_in_transaction, ..Response::default() });
        Step { point: Some(Point::Call(index)), call: Some(call), response, ..Step::default() }
    };
    Survey::of_steps(&Vec::from_iter((0..).zip(statements).map(to_step)))
}

#[test]
fn holds_are_ordered_by_conflicts_and_none_is_discarded() {
    let statements = [
        "PING",
        "SELECT * FROM tokens",
        "SELECT * FROM users",
        "BEGIN",
        "SELECT * FROM teams",
        "PREPARE UPDATE users",
        "UPDATE users SET admin = 0",
        "COMMIT",
        "SELECT * FROM users",
        "INSERT INTO log",
    ];
    let (own, other) = (survey(&statements), survey(&["DELETE FROM users", "INSERT INTO log"]));
    let mut lines = String::new();
    for hold in own.rank_holds(&other) {
        let Point::Call(index) = hold.access.point else { unreachable!("there are only calls") };
        lines += &format!("{:?}: {}\n", hold.promise, statements[index as usize]);
    }
    expect![[r#"
        StaleRead: UPDATE users SET admin = 0
        BeforeWrite: COMMIT
        BeforeRead: SELECT * FROM users
        Unlikely: INSERT INTO log
        Unlikely: SELECT * FROM users
        Unlikely: SELECT * FROM tokens
        Redundant: PREPARE UPDATE users
        Redundant: SELECT * FROM teams
        Redundant: BEGIN
        Redundant: PING
    "#]]
    .assert_eq(&lines);
    let first_writes = own.rank_holds(&other).into_iter().filter(|hold| hold.is_first_write);
    assert!(first_writes.map(|hold| &hold.access.point).eq([&Point::Call(6)]));
    let (commits, others): (Vec<_>, Vec<_>) = own.places.iter().partition(|place| place.can_tear);
    assert!(commits.iter().map(|place| &place.point).eq(&[7, 9].map(Point::Call)));
    assert!(others.iter().map(|place| &place.point).eq(&[1, 2, 3, 4, 6, 8].map(Point::Call)));
}

#[test]
fn calls_without_statements_keep_their_order() {
    let to_step = |index| Step { point: Some(Point::Call(index)), ..Step::default() };
    let own = Survey::of_steps(&Vec::from_iter((0..3).map(to_step)));
    let holds =
        own.rank_holds(&own).into_iter().map(|hold| (hold.access.point.clone(), hold.promise));
    assert!(holds.eq([2, 1, 0].map(|index| (Point::Call(index), Promise::Unknown))));
}

#[test]
fn frame_between_decoded_calls_is_no_write_to_hold() {
    let call = |method: &str| Some(Call::new("grpc", "gRPC".into(), format!("/Catalog/{method}")));
    let to_step = |(index, call)| Step { point: Some(Point::Call(index)), call, ..Step::default() };
    let select = Call {
        statement: "SELECT * FROM items".into(),
        ..Call::new("mysql", "SELECT".into(), "".into())
    };
    let calls = [Some(select), None, call("Update")];
    let own = Survey::of_steps(&Vec::from_iter((0..).zip(calls).map(to_step)));
    let first = own.rank_holds(&own).into_iter().filter(|hold| hold.is_first_write);
    assert!(first.map(|hold| &hold.access.point).eq([&Point::Call(2)]));
}

#[test]
fn first_hold_of_a_transaction_passes_an_insertion_but_no_update() {
    let other = survey(&["DELETE FROM visits", "DELETE FROM lists"]);
    for (first_write, expected) in [("INSERT INTO visits", 4), ("UPDATE visits SET count = 1", 2)] {
        let held = survey(&[
            "BEGIN",
            "SELECT 1 FROM visits",
            first_write,
            "SELECT 1 FROM lists",
            "UPDATE lists SET size = 1",
            "COMMIT",
        ]);
        let first = held.rank_holds(&other).into_iter().filter(|hold| hold.is_first_write);
        assert!(first.map(|hold| &hold.access.point).eq([&Point::Call(expected)]));
    }
}
