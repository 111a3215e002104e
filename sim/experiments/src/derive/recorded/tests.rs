//! Tests what the trial learns from recordings of small services in memory.

use super::{Account, Recording};
use crate::derive::mock::{Handler, Request, Setting, Tried};
use expect_test::expect;
use serde_json::{Value, json};
use squall_config::api::Exchange;
use squall_config::programs::Config;

/// Parses lines of the form `METHOD URL [HEADER:VALUE] | BODY | STATUS RESPONSE`.
pub(in crate::derive) fn parse(lines: &str) -> Vec<Exchange> {
    let to_exchange = |line: &str| {
        let [head, body, response] = Vec::from_iter(line.split('|').map(str::trim))[..] else {
            panic!("expected three parts in {line}")
        };
        let words = Vec::from_iter(head.splitn(3, ' '));
        let host = if words[1].starts_with('/') { "http://localhost" } else { "" };
        let mut exchange = Exchange::new(words[0], &format!("{host}{}", words[1])).unwrap();
        if let Some((name, value)) = words.get(2).and_then(|header| header.split_once(':')) {
            exchange.headers.add(name, &value.replace("\\n", "\n"));
        }
        let (status, content) = response.split_at(3);
        exchange.source = "it.har".to_string();
        exchange.body = body.replace("\\n", "\r\n");
        Exchange { status: status.parse().unwrap(), content: content.trim().into(), ..exchange }
    };
    lines.trim().lines().map(to_exchange).collect()
}

fn replay(lines: &str, handler: Handler) -> Tried {
    let config = json!({ "api": [] });
    Setting { recording: parse(lines), config, ..Setting::new("", handler) }.run()
}

impl Tried {
    /// Formats each operation with its arguments, its setup and its other bodies.
    fn summarize(&self) -> String {
        let mut text = String::new();
        for (name, operation) in &self.operations {
            let body = operation.body.as_deref().unwrap_or_default();
            text += format!("{name}: {} {body}", operation.line()).trim_end();
            text.extend(
                operation.args.iter().map(|(name, own)| format!("\n  {name} = {}", json!(own))),
            );
            text.extend(operation.setup.iter().map(|step| format!("\n  after {step}")));
            text.extend(operation.result.iter().map(|pointer| format!("\n  result {pointer}")));
            text.extend(operation.bodies.iter().map(|body| format!("\n  or {body}")));
            text += "\n";
        }
        text
    }
}

fn insert(state: &mut Value, kind: &str, mut resource: Value) -> Value {
    let id = state["last"].as_u64().unwrap_or(100) + 1;
    state["last"] = id.into();
    resource["id"] = id.into();
    state[kind][id.to_string()] = resource.clone();
    resource
}

fn list(state: &Value, kind: &str) -> Vec<Value> {
    state[kind].as_object().into_iter().flatten().map(|(_, resource)| resource.clone()).collect()
}

fn tracker(state: &mut Value, request: &Request<'_>) -> (u16, Value) {
    let Request { route, body, has_session, .. } = request;
    let is_taken = |kind| list(state, kind).iter().any(|own| own["name"] == body["name"]);
    match route {
        ["POST", "login"] => (200, json!({ "token": "live" })),
        _ if !has_session => (401, Value::Null),
        ["POST", "lists" | "tags"] if is_taken(route[1]) => (409, json!({ "error": "conflict" })),
        ["POST", "lists"] if body["kind"] != "plain" => (400, json!({ "error": "invalid" })),
        ["POST", "lists"] => (201, insert(state, "lists", body.clone())),
        ["POST", "tags"] => (204, insert(state, "tags", body.clone())["none"].take()),
        ["GET", "tags"] => (200, json!({ "items": list(state, "tags") })),
        ["POST", "lists", id, "tasks"] if !state["lists"][id].is_null() => {
            (201, insert(state, "tasks", body.clone()))
        }
        ["GET" | "PATCH" | "DELETE", kind, id] if !state[kind][id].is_null() => {
            (200, state[kind][id].clone())
        }
        ["PUT", "settings"] => (200, std::mem::replace(&mut state["settings"], body.clone())),
        ["POST", "export"] if state["settings"]["export"] == true => (200, Value::Null),
        _ => (404, Value::Null),
    }
}

const LOGIN: &str = r#"
    POST /login | {"user": "ann", "password": "wrong"} | 401
    POST /login | {"user": "ann", "password": "hunter2"} | 200 {"token": "recorded-token-1"}"#;

#[test]
fn ids_are_linked_and_only_names_that_must_be_new_are() {
    let requests = r#"
        POST /lists Authorization:Bearer recorded-token-1 | {"name": "home", "kind": "plain"} | 201 {"id": 1}
        POST /lists/1/tasks | {"title": "milk", "count": 1} | 201 {"id": 1, "list_id": 1}
        POST /lists/1/tasks | {"title": "eggs", "count": 6} | 201 {"id": 2, "list_id": 1}
        GET /tasks/2 | | 200 {"id": 2, "title": "eggs", "count": 6}
        PATCH /tasks/2 | {"id": 2, "title": "eggs", "count": 12} | 200 {}
        POST /tags | {"name": "urgent"} | 204
        GET /tags | | 200 {"items": [{"id": 3, "name": "old"}, {"id": 4, "name": "urgent"}]}
        DELETE /tags/4 | | 204
        PUT /settings | {"export": true} | 200
        POST /export | | 200
        POST /logout | | 204"#;
    let tried = replay(&format!("{LOGIN}{requests}"), tracker);
    expect![[r#"
        delete-tags-id: DELETE /tags/{tag}
          tag = {"result":"post-tags-row/id"}
        get-tags: GET /tags
        get-tasks-id: GET /tasks/{task}
          task = {"result":"post-lists-tasks/id"}
        login: POST /login {"password": "{password}", "user": "ann"}
        patch-tasks-id: PATCH /tasks/{task} {"count": {count}, "id": {task}, "title": "{title}"}
          count = {"choice":[12]}
          task = {"result":"post-lists-tasks/id"}
          title = {"choice":["eggs"]}
          or {"count": {count}, "id": {task}}
          or {"id": {task}, "title": "eggsx"}
        post-export: POST /export
          after put-settings
        post-lists: POST /lists {"kind": "{kind}", "name": "{name}"}
          kind = {"choice":["plain"]}
          name = {"text":"home{letters}"}
        post-lists-tasks: POST /lists/{list}/tasks {"count": {count}, "title": "{title}"}
          count = {"choice":[1]}
          list = {"result":"post-lists/id"}
          title = {"choice":["milk"]}
        post-tags: POST /tags {"name": "{name}"}
          name = {"text":"urgent{letters}"}
        post-tags-row: GET /tags
          key = {"result":"post-tags/{name}"}
          result /items/{key}
        put-settings: PUT /settings {"export": {export}}
          export = {"choice":[true]}
    "#]]
    .assert_eq(&tried.summarize());
    assert_eq!(tried.session["headers"]["Authorization"], "Bearer {login-authorization}");
    assert_eq!(tried.session["secrets"], json!({ "password": "hunter2" }));
}

#[test]
fn report_says_what_is_left_out_and_stores_nothing_of_it() {
    let requests = r#"
        POST https://stats.example/collect | {"visitor": "v-123"} | 200
        GET /events Accept:text/event-stream | | 200 data: {"client": "c7c7c7c7"}
        POST /subscribe | {"client": "c7c7c7c7"} | 204
        POST /lists X-Api-Key:key-12345678 | {"name": "home", "kind": "plain"} | 201 {"id": 1}
        POST /users | {} | 422
        PATCH /tasks/77 | {"title": "seeded"} | 200
        POST /files Content-Type:multipart/form-data; boundary=x | | 201 {"id": "f1f1f1f1"}
        DELETE /files/f1f1f1f1 | | 204"#;
    let tried = replay(requests, tracker);
    expect![[r#"
        1 of 4 operations succeed without faults
          writes that succeed: 1 of 4
          read back: nothing, so only experiments can notice lost writes
          not read back: post-lists
          failed creation: post-files
            problem:  Playwright omits a body with a file; record it without one
            blocks:   delete-files-id
          never succeeded: patch-tasks-77 (PATCH /tasks/77; args: title): 404 null
          left out: the requests to other hosts (1)
          left out: event streams, WebSockets and what depends on them: GET /events, POST /subscribe
          left out: writes that failed in the recording: POST /users
          not reused: the recorded X-Api-Key. Begin the recording before you sign in, or declare `config.session`
          may need data that a fresh project lacks: patch-tasks-77. Create it in the recording, or with an `init` command
          to show requests that work: put their curl commands into a script, and add --api flow.sh
          to override an argument: --set 'config.operations.NAME.args.ARG.choice=[VALUE]'
          to take it from a result: --set config.operations.NAME.args.ARG.result=OTHER/POINTER
          to exclude an operation: --set config.operations.NAME.skip=true"#]].assert_eq(&tried.report);
    let stored = format!("{:?} {} {}", tried.operations, tried.session, tried.report);
    assert!(["stats", "v-123", "key-12345678"].iter().all(|text| !stored.contains(text)));
}

#[test]
fn graphql_operations_are_named_after_their_queries() {
    fn serve(state: &mut Value, Request { body, .. }: &Request<'_>) -> (u16, Value) {
        let (query, id) = (body["query"].as_str().unwrap_or_default(), &body["variables"]["id"]);
        let note = &state["notes"][id.to_string()];
        match query {
            _ if query.contains("login") => (200, Value::Null),
            _ if query.contains("addNote") => {
                (200, json!({ "data": insert(state, "notes", json!({})) }))
            }
            _ if note.is_null() => (404, Value::Null),
            _ => (200, json!({ "data": note })),
        }
    }
    let requests = r#"
        POST /graphql | {"query": "mutation { login }", "variables": {"password": "pw"}} | 200
        POST /graphql | {"query": "mutation { addNote {id} }"} | 200 {"data": {"id": 5}}
        POST /graphql | {"query": "mutation Bad { bad }"} | 200 {"errors": [{}]}
        POST /graphql | {"query": "query Note($id: ID) { note(id: $id) { id } }", "variables": {"id": 5}} | 200 {}"#;
    let tried = replay(requests, serve);
    expect![[r#"
        Note: POST /graphql {"query": "query Note($id: ID) { note(id: $id) { id } }", "variables": {"id": {id}}}
          id = {"result":"addNote/data/id"}
        addNote: POST /graphql {"query": "mutation { addNote {brace}id} }"}
        login: POST /graphql {"query": "mutation { login }", "variables": {"password": "{password}"}}
    "#]].assert_eq(&tried.summarize());
    assert_eq!(tried.operations["Note"].writes, Some(false));
    assert!(tried.report.contains("failed in the recording: Bad"), "{}", tried.report);
}

#[test]
fn upload_without_contents_gets_a_file() {
    let part = concat!(
        r#"--x\nContent-Disposition: form-data; name="photo"; filename="me.png"\n"#,
        r"Content-Type: image/png\n\n\n--x--"
    );
    let requests =
        format!("POST /photos Content-Type:multipart/form-data; boundary=x | {part} | 201");
    let tried = replay(&requests, |_, _| (201, Value::Null));
    let file = json!(tried.operations["post-photos"].args["photo"]);
    assert!(file["choice"][0].as_str().unwrap().starts_with("data:image/png;base64,iVBOR"));
}

#[test]
fn description_names_recorded_routes_and_adds_the_others() {
    let paths = " /lists: { post: { operationId: addList } }\n \
                 /lists/{id}: { get: { operationId: getList } }";
    let requests = r#"
        POST /lists Authorization:recorded-token-1 | {"name": "home", "kind": "plain"} | 201 {"id": 1}"#;
    let recording = parse(&format!("{LOGIN}{requests}"));
    let tried = Setting { recording, is_interrupted: true, ..Setting::new(paths, tracker) }.run();
    expect![[r#"
        addList: POST /lists {"kind": "{kind}", "name": "{name}"}
          kind = {"choice":["plain"]}
          name = {"text":"home{letters}"}
        getList: GET /lists/{id}
          id = {"result":"addList/id"}
        login: POST /login {"password": "{password}", "user": "ann"}
    "#]]
    .assert_eq(&tried.summarize());
}

#[test]
fn tokens_are_captured_from_pages_scripts_and_cookies() {
    let capture_for = |response: &str, cookie: &str| {
        let mut exchanges =
            parse(&format!("GET /home | | 200 {response}\nPOST /a X-CSRF-Token:abc123def | | 204"));
        exchanges[0].response_headers.add("Content-Type", "text/html");
        exchanges[0].response_headers.add("Set-Cookie", cookie);
        let recording = Recording::new(vec![exchanges], &Config::default()).unwrap();
        let config = recording.configure(&Config::default(), &Value::Null, Account::Recorded);
        json!(config.operations["login-token"].capture["login-x-csrf-token"])
    };
    let meta = capture_for("<meta name=csrf content=abc123def>", "a=b");
    assert_eq!(meta, json!({ "json": "/input/csrf/0" }));
    let script = capture_for("<script>f({n: 17, app.csrf: 'abc123def'})</script>", "a=b");
    assert_eq!(script, json!({ "regex": r#"app\.csrf: '([^"'<&\s]+)"# }));
    assert_eq!(capture_for("<p>", "xsrf=abc123def; Path=/"), json!({ "cookie": "xsrf" }));
}

#[test]
fn new_account_repeats_the_sign_up_under_another_name() {
    let sign_up = r#"POST /register | {"user": "ann", "password": "hunter2"} | 201"#;
    let exchanges = parse(&format!("{sign_up}{LOGIN}\nGET /me | | 200"));
    let recording = Recording::new(vec![exchanges], &Config::default()).unwrap();
    assert!(recording.list_accounts() == [Account::Recorded, Account::New]);
    let config = recording.configure(&Config::default(), &Value::Null, Account::New);
    assert_eq!(Vec::from_iter(config.session.as_ref().unwrap().steps()), ["signup", "login"]);
    let body = r#"{"password": "{password}", "user": "ann{account}"}"#;
    assert!(config.operations.values().all(|step| step.body.as_deref() == Some(body)));
}

#[test]
fn new_account_varies_what_the_sign_up_and_the_sign_in_share() {
    let exchanges = parse(
        r#"POST /register | {"mobile": "1380", "city": "Oslo", "password": "hunter2"} | 201
           POST /login | {"mobile": "1380", "password": "hunter2"} | 200 {"token": "ann-token"}
           GET /me | | 200"#,
    );
    let recording = Recording::new(vec![exchanges], &Config::default()).unwrap();
    let config = recording.configure(&Config::default(), &Value::Null, Account::New);
    let body = r#"{"city": "Oslo", "mobile": "1380{account}", "password": "{password}"}"#;
    assert_eq!(config.operations["signup"].body.as_deref(), Some(body));
}

#[test]
fn log_that_grows_without_writes_is_left_out() {
    fn serve(state: &mut Value, Request { route, .. }: &Request<'_>) -> (u16, Value) {
        match route {
            ["POST", "login"] => (200, insert(state, "logs", json!({}))),
            ["GET", kind] => (200, list(state, kind).into()),
            _ => (404, Value::Null),
        }
    }
    let tried = replay(&format!("{LOGIN}\nGET /logs | | 200\nGET /stats | | 200"), serve);
    assert_eq!(Vec::from_iter(tried.operations.keys()), ["get-stats", "login"]);
    assert!(tried.report.contains("as a log does"), "{}", tried.report);
}

#[test]
fn argument_does_not_take_the_name_of_a_secret() {
    let request = r#"
        POST /lists Authorization:Bearer recorded-token-1 | {"name": "home", "kind": "plain", "password": "other", "password_strength": 3} | 201 {"id": 1}"#;
    let tried = replay(&format!("{LOGIN}{request}"), tracker);
    expect![[r#"
        login: POST /login {"password": "{password}", "user": "ann"}
        post-lists: POST /lists {"kind": "{kind}", "name": "{name}", "password": "{password-2}", "password_strength": {sent-password_strength}}
          kind = {"choice":["plain"]}
          name = {"text":"home{letters}"}
          sent-password_strength = {"choice":[3]}
    "#]].assert_eq(&tried.summarize());
}

#[test]
fn token_for_one_request_is_read_again_for_each() {
    fn forms(state: &mut Value, request: &Request<'_>) -> (u16, Value) {
        match request.route {
            ["POST", "login"] => (200, json!({ "token": "live" })),
            ["GET", "form"] => {
                let token = format!("a8f3k2m9x7q1z5w4-{}", insert(state, "forms", json!({}))["id"]);
                state["tokens"][&token] = true.into();
                (200, json!({ "csrf_token": token }))
            }
            ["POST", "notes"] => {
                let token = request.body["csrf_token"].as_str().unwrap_or_default();
                (if state["tokens"][token].take() == true { 204 } else { 400 }, Value::Null)
            }
            _ => (404, Value::Null),
        }
    }
    let requests = r#"
        GET /form Authorization:Bearer recorded-token-1 | | 200 {"csrf_token": "b7e2j1n8y6p0v4u3-1"}
        POST /notes | {"csrf_token": "b7e2j1n8y6p0v4u3-1"} | 204"#;
    expect![[r#"
        get-form: GET /form
        login: POST /login {"password": "{password}", "user": "ann"}
        login-token: GET /form
        post-notes: POST /notes {"csrf_token": "{csrf_token}"}
          csrf_token = {"result":"get-form/csrf_token"}
    "#]]
    .assert_eq(&replay(&format!("{LOGIN}{requests}"), forms).summarize());
}

#[test]
fn each_request_is_an_operation_or_has_a_reason() {
    let requests = "
        POST /devices/logout | | 200
        POST /visits | | 200
        POST /catalog-offers | | 200
        GET /missing | | 404
        POST /beacon | | 000
        POST /sign_out | | 204";
    let tried = replay(&format!("{LOGIN}{requests}"), |_, _| (200, Value::Null));
    let names = ["login", "post-catalog-offers", "post-devices-logout", "post-visits"];
    assert_eq!(Vec::from_iter(tried.operations.keys()), names);
    for text in ["recording: GET /missing", "response: POST /beacon", "logout: POST /sign_out"] {
        assert!(tried.report.contains(text), "{}", tried.report);
    }
}

const TAG: &str = r#"
    POST /tags Authorization:Bearer recorded-token-1 | {"name": "urgent"} | 204"#;

#[test]
fn login_without_a_status_works_and_a_missing_body_is_named() {
    let tried = replay(&(LOGIN.replace("| 200", "| 000") + TAG), tracker);
    assert_eq!(tried.session["headers"]["Authorization"], "Bearer {login-authorization}");
    let without_body = LOGIN.replace(r#"{"token": "recorded-token-1"}"#, "");
    let Tried { report, .. } = replay(&(without_body + TAG), tracker);
    assert!(report.contains("lacks the body of the response to `POST /login`"), "{report}");
}

#[test]
fn local_websocket_does_not_hide_the_host_of_the_application() {
    let requests = "GET http://web.test/tags | | 200 {}\nGET ws://localhost:5173/ | | 101";
    assert!(replay(requests, tracker).operations.contains_key("get-tags"));
}
