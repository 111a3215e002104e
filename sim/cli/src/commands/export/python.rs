//! Writes a Python script that races the requests of a finding against a real service.

use super::credentials::Credentials;
use crate::output::formatting::wrap_words;
use serde_json::Value;
use squall_config::programs::Capture;
use squall_experiments::recipe::{Recipe, RecipeRequest, Sending, Source, Symptom};
use std::fmt::Write;

/// A script without requests. `# begin: NAME` and `# end: NAME` enclose an optional part, and
/// `# only: NAME` ends a line of one.
const TEMPLATE: &str = include_str!("../../../template/race.py");

/// Returns why no script can show the failure.
pub(super) fn find_obstacle(recipe: &Recipe) -> Option<String> {
    let is_http = |request: &RecipeRequest| request.declaration.http.is_some();
    Some(match (recipe.sending, &recipe.symptom) {
        (Sending::Fault, _) => "it needs a fault, which a client cannot cause".to_string(),
        (Sending::AfterIdling, _) => "it needs hours in which the service is idle".to_string(),
        (Sending::InTurn, _) => "its requests are sent one at a time, and do not race".to_string(),
        (_, Symptom::Rows { table }) => {
            format!("only the table `{table}` differs, and no response")
        }
        _ if !recipe.list_all().all(is_http) => "its requests are not plain HTTP".to_string(),
        _ => return None,
    })
}

/// Returns a literal that has only printable ASCII, whatever the text has.
fn quote(text: &str) -> String {
    let mark = if text.contains('"') && !text.contains('\'') { '\'' } else { '"' };
    let mut literal = mark.to_string();
    for character in text.chars() {
        let _ = match character {
            '\\' => write!(literal, "\\\\"),
            '\n' => write!(literal, "\\n"),
            '\r' => write!(literal, "\\r"),
            _ if character == mark => write!(literal, "\\{mark}"),
            ' '..='~' => write!(literal, "{character}"),
            '\0'..='\u{ffff}' => write!(literal, "\\u{:04x}", u32::from(character)),
            _ => write!(literal, "\\U{:08x}", u32::from(character)),
        };
    }
    literal + &mark.to_string()
}

fn format_dict<'a>(entries: impl IntoIterator<Item = (&'a String, String)>) -> String {
    let entries = entries.into_iter().map(|(key, value)| format!("{}: {value}", quote(key)));
    format!("{{{}}}", Vec::from_iter(entries).join(", "))
}

fn format_texts(texts: &std::collections::BTreeMap<String, String>) -> String {
    format_dict(texts.iter().map(|(name, text)| (name, quote(text))))
}

fn format_value(value: &Value) -> String {
    match value {
        Value::Null => "None".to_string(),
        Value::Bool(true) => "True".to_string(),
        Value::Bool(false) => "False".to_string(),
        Value::Number(number) => number.to_string(),
        Value::String(text) => quote(text),
        Value::Array(items) => {
            format!("[{}]", Vec::from_iter(items.iter().map(format_value)).join(", "))
        }
        Value::Object(members) => {
            format_dict(members.iter().map(|(key, own)| (key, format_value(own))))
        }
    }
}

fn format_source(source: &Source) -> String {
    match source {
        Source::Constant(value) => format_value(value),
        Source::Fresh { pattern: None, index } => format!("Fresh({index})"),
        Source::Fresh { pattern: Some(pattern), index } => {
            format!("Fresh({index}, {})", quote(pattern))
        }
        Source::Result { request, pointer } => {
            format!("Result({}, {})", quote(request), quote(pointer))
        }
    }
}

fn format_capture(capture: &Capture) -> String {
    let (kind, place) = match capture {
        Capture::Json(pointer) => ("json", pointer),
        Capture::Header(name) => ("header", name),
        Capture::Cookie(name) => ("cookie", name),
        Capture::Regex(pattern) => ("regex", pattern),
    };
    format!("(\"{kind}\", {})", quote(place))
}

fn format_request(request: &RecipeRequest, server: usize) -> String {
    let RecipeRequest { name, declaration, args, is_optional, .. } = request;
    let to_tuple = |statuses: &[u16]| {
        format!("({})", String::from_iter(statuses.iter().map(|status| format!("{status},"))))
    };
    let captures = declaration.capture.iter().map(|(name, own)| (name, format_capture(own)));
    let mut sources = String::new();
    for (name, source) in args {
        let _ = write!(sources, "\n            {}: {},", quote(name), format_source(source));
    }
    let fields = [
        ("headers", (!declaration.headers.is_empty()).then(|| format_texts(&declaration.headers))),
        ("body", declaration.body.as_deref().map(quote)),
        ("args", (!args.is_empty()).then(|| format!("{{{sources}\n        }}"))),
        ("capture", (!declaration.capture.is_empty()).then(|| format_dict(captures))),
        ("result", declaration.result.as_deref().map(quote)),
        ("succeeds", declaration.succeeds.first().map(|_| to_tuple(&declaration.succeeds))),
        ("fails", declaration.fails.first().map(|_| to_tuple(&declaration.fails))),
        ("optional", is_optional.then(|| "True".to_string())),
        ("server", (server > 0).then(|| server.to_string())),
    ];
    let mut text =
        format!("    Request(\n        {},\n        {},\n", quote(name), quote(declaration.line()));
    for (key, value) in fields {
        text.extend(value.map(|value| format!("        {key}={value},\n")));
    }
    text + "    ),\n"
}

/// Lists the `KIND:PORT` of each server, beginning with that of the first request that races.
pub(super) fn list_servers(recipe: &Recipe) -> Vec<String> {
    let mut servers = Vec::new();
    for request in recipe.requests.iter().chain(recipe.list_all()) {
        let server = name_server(recipe, request);
        servers.extend((!servers.contains(&server)).then_some(server));
    }
    servers
}

pub(super) fn name_server(recipe: &Recipe, request: &RecipeRequest) -> String {
    let (kind, port) =
        (recipe.config.server_kind(&request.operation), recipe.config.port.unwrap_or(80));
    request.declaration.server.clone().unwrap_or_else(|| format!("{kind}:{port}"))
}

/// Formats the constants that describe the finding.
fn format_finding(recipe: &Recipe, credentials: &Credentials, message: &str) -> String {
    let (servers, session) =
        (list_servers(recipe), recipe.config.session.clone().unwrap_or_default());
    let mut text = String::from("# What a simulation of the service has shown.\nFINDING = (\n");
    for line in wrap_words(message, 88) {
        let _ = writeln!(text, "    {}", quote(&format!("{line} ")));
    }
    let _ = writeln!(text, ")\n# The script takes one URL for each of these.");
    let _ = writeln!(text, "SERVERS = {}", format_value(&servers.clone().into()));
    let _ = writeln!(text, "# The environment variable that has each credential.");
    let _ = writeln!(text, "CREDENTIALS: dict[str, str] = {}", format_texts(credentials));
    let _ = writeln!(text, "SESSION_HEADERS: dict[str, str] = {}", format_texts(&session.headers));
    let login_page = session.login_page.unwrap_or_default();
    let _ = writeln!(text, "LOGIN_PAGE = {}", quote(login_page.trim_end_matches('/')));
    let success = serde_json::json!(recipe.config.success.clone().unwrap_or_default());
    let _ =
        writeln!(text, "# A response with another value in one of these fields is a rejection.");
    let _ = writeln!(text, "SUCCESS: dict[str, Any] = {}", format_value(&success));
    let mut add_list = |comment: &str, name: &str, requests: &[RecipeRequest]| {
        let _ = write!(text, "# {comment}\n{name}: list[Request] = [");
        text.extend(requests.first().map(|_| '\n'));
        for request in requests {
            let server = servers.iter().position(|own| *own == name_server(recipe, request));
            text += &format_request(request, server.unwrap_or(0));
        }
        text += "]\n";
    };
    add_list("These are sent once.", "LOGIN", &recipe.login);
    add_list("These create the data of each round.", "SETUP", &recipe.setup);
    add_list("These race.", "RACE", &recipe.requests);
    if recipe.symptom == Symptom::Errors {
        add_list("These must still work afterwards.", "LATER", &recipe.later);
        return text;
    }
    add_list("These follow. In the responses to READ, FIELD is compared.", "READS", &recipe.reads);
    let (read, pointer) = match &recipe.symptom {
        Symptom::Field { operation, pointer } => {
            (recipe.config.operations[operation].line(), &**pointer)
        }
        _ => ("", ""),
    };
    let _ = writeln!(text, "READ = {}\nFIELD = {}", quote(read), quote(pointer));
    let _ = writeln!(text, "# A difference counts only if it lasts for this many seconds.");
    let _ = writeln!(text, "WAIT = {:?}", recipe.wait.as_nanos() as f64 / 1e9);
    text
}

/// Returns true if some response may be a page whose fields are needed.
fn reads_pages(recipe: &Recipe) -> bool {
    let is_in_page = |pointer: &str| ["/text", "/input"].iter().any(|own| pointer.starts_with(own));
    let needs_page = |request: &RecipeRequest| {
        let mut captures = request.declaration.capture.values();
        request.declaration.lookup().is_some()
            || captures.any(|own| matches!(own, Capture::Json(pointer) if is_in_page(pointer)))
            || request
                .args
                .values()
                .any(|own| matches!(own, Source::Result { pointer, .. } if is_in_page(pointer)))
    };
    recipe.list_all().any(needs_page)
        || matches!(&recipe.symptom, Symptom::Field { pointer, .. } if is_in_page(pointer))
}

fn uploads_files(request: &RecipeRequest) -> bool {
    let is_file = |own: &Source| match own {
        Source::Constant(Value::String(text)) => text.starts_with("data:"),
        _ => false,
    };
    request.declaration.body.as_ref().is_some_and(|body| body.contains("data:"))
        || request.args.values().any(is_file)
}

pub(super) fn write_script(recipe: &Recipe, credentials: &Credentials, message: &str) -> String {
    let is_wanted = |part: &str| match part {
        "pair" => recipe.symptom != Symptom::Errors,
        "errors" => recipe.symptom == Symptom::Errors,
        "pages" => reads_pages(recipe),
        "uploads" => recipe.list_all().any(uploads_files),
        _ => false,
    };
    let (mut script, mut is_skipping) = (String::new(), false);
    for line in TEMPLATE.lines() {
        if let Some(part) = line.trim_start().strip_prefix("# begin: ") {
            is_skipping = !is_wanted(part);
            script
                .extend((part == "finding").then(|| format_finding(recipe, credentials, message)));
        } else if line.trim_start().starts_with("# end: ") {
            is_skipping = false;
        } else if !is_skipping {
            match line.split_once("  # only: ") {
                Some((code, part)) => script.extend(is_wanted(part).then(|| format!("{code}\n"))),
                None => script.extend([line, "\n"]),
            }
        }
    }
    script
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_cannot_leave_its_literal() {
        assert_eq!(quote(r#"{"a": 1}"#), r#"'{"a": 1}'"#);
        assert_eq!(quote("'\"\\\n\u{1b}é\u{202e}😀"), r#""'\"\\\n\u001b\u00e9\u202e\U0001f600""#);
    }
}
