//! Writes the requests of a finding as shell commands with `curl` or `grpcurl`, and `jq`.

use super::credentials::Credentials;
use super::python::{list_servers, name_server};
use crate::output::formatting::{shell_quote, to_single_line};
use serde_json::Value;
use squall_config::programs::{
    Capture, LOCATION_POINTER, expand, fill_text, percent_encode, plain_text,
};
use squall_experiments::recipe::{Recipe, RecipeRequest, Source};
use std::collections::BTreeMap;

/// Encloses the name of a shell variable in a filled template. Values have it replaced.
const MARK: char = '\0';
/// The number of the first fresh value.
const FIRST_NUMBER: u64 = 1_000_000_001;

/// The value of an argument.
enum Operand {
    Known(Value),
    Variable(String),
}

/// How a value is written in a part of a request.
#[derive(Clone, Copy)]
enum Encoding {
    Plain,
    Url,
    Json,
}

impl Encoding {
    fn of_body(content_type: &str) -> Encoding {
        match content_type.to_lowercase() {
            name if name.contains("urlencoded") => Encoding::Url,
            name if name.contains("json") => Encoding::Json,
            _ => Encoding::Plain,
        }
    }

    fn encode(self, text: &str) -> String {
        match self {
            Encoding::Plain => text.to_string(),
            Encoding::Url => percent_encode(text),
            Encoding::Json => {
                let quoted = Value::from(text).to_string();
                quoted[1..quoted.len() - 1].to_string()
            }
        }
    }

    /// Returns a variable with the encoded value of `variable`. Adds its assignment to `commands`.
    fn encode_variable(self, variable: &str, commands: &mut String) -> String {
        let (encoded, filter) = match self {
            Encoding::Plain => return variable.to_string(),
            Encoding::Url => (format!("{variable}_in_url"), "@uri"),
            Encoding::Json => (format!("{variable}_in_json"), "'tojson | .[1:-1]'"),
        };
        *commands += &format!("{encoded}=$(printf %s \"${variable}\" | jq -Rrs {filter})\n");
        encoded
    }
}

pub(super) struct Shell<'a> {
    recipe: &'a Recipe,
    credentials: &'a Credentials,
    servers: Vec<String>,
    /// The variable of each result that has been extracted, by its request and pointer.
    results: BTreeMap<(String, String), String>,
}

fn to_identifier(text: &str) -> String {
    let words =
        text.split(|own: char| !own.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let name = Vec::from_iter(words).join("_");
    if name.starts_with(|own: char| own.is_ascii_alphabetic()) { name } else { format!("v{name}") }
}

/// Returns the variable of a value of the session. Its prefix avoids names such as `PATH`.
fn to_session_variable(name: &str) -> String {
    format!("login_{}", to_identifier(name))
}

fn mark(variable: &str) -> String {
    format!("{MARK}{variable}{MARK}")
}

/// Turns a text with marked variables into one word of the shell.
fn to_word(text: &str) -> String {
    let is_special = |own: char| "\"$`\\!".contains(own) || own.is_control() && own != MARK;
    let pieces = text.split(MARK).enumerate();
    if text.contains(MARK) && !text.contains(is_special) {
        let pieces = pieces
            .map(|(index, own)| if index % 2 == 0 { own.into() } else { format!("${{{own}}}") });
        return format!("\"{}\"", String::from_iter(pieces));
    }
    let quote = |(index, own): (usize, &str)| match index % 2 {
        1 => format!("\"${own}\""),
        _ if own.is_empty() && !text.is_empty() => String::new(),
        _ if own.contains(char::is_control) => format!("$'{}'", own.as_bytes().escape_ascii()),
        _ => shell_quote(own),
    };
    pieces.map(quote).collect()
}

fn to_jq_filter(pointer: &str) -> String {
    let mut filter = String::new();
    for key in pointer.split('/').skip(1) {
        filter += &match key {
            "*" => "[]?".to_string(),
            "-" => "[-1]".to_string(),
            _ if key.parse::<u32>().is_ok() => format!("[{key}]"),
            _ if to_identifier(key) == key => format!(".{key}"),
            _ => format!("[{}]", Value::from(key.replace("~1", "/").replace("~0", "~"))),
        };
    }
    shell_quote(&if filter.starts_with('.') { filter } else { format!(".{filter}") })
}

fn is_in_page(pointer: &str) -> bool {
    pointer.starts_with("/input/") || pointer.starts_with("/text/")
}

/// Returns a command that prints the value of a header in a request's response.
fn print_header(request: &str, header: &str) -> String {
    let pattern = shell_quote(&format!("^{header}:"));
    format!(
        "grep -i {pattern} {}.head | tail -1 | cut -d' ' -f2- | tr -d '\\r'",
        to_identifier(request)
    )
}

fn ask_for(variable: &str, description: &str) -> String {
    format!("{variable}=FILL_IN  # {}\n", to_single_line(description))
}

impl<'a> Shell<'a> {
    pub(super) fn new(recipe: &'a Recipe, credentials: &'a Credentials) -> Shell<'a> {
        Shell { recipe, credentials, servers: list_servers(recipe), results: BTreeMap::new() }
    }

    /// Lists the variables that the commands need from the reader, each with its meaning.
    pub(super) fn list_inputs(&self) -> Vec<(String, String)> {
        let urls = self.servers.iter().enumerate().map(|(index, server)| {
            let name = if index == 0 { "URL".to_string() } else { format!("URL{}", index + 1) };
            (name, format!("the address of `{}`", server.split(':').next().unwrap_or_default()))
        });
        let secrets = self.credentials.values().map(|own| (own.clone(), "a credential".into()));
        urls.chain(secrets).collect()
    }

    fn find(&self, name: &str) -> &'a RecipeRequest {
        let found = self.recipe.list_all().find(|request| request.name == name);
        found.expect("a result is that of an earlier request")
    }

    /// Returns the value of an argument. Adds any command that extracts it to `commands`.
    fn evaluate(&mut self, source: &Source, commands: &mut String) -> Operand {
        let (request, pointer) = match source {
            Source::Constant(value) => return Operand::Known(value.clone()),
            Source::Fresh { pattern, index } => {
                let number = FIRST_NUMBER + *index as u64;
                let fill = |own: &String| fill_text(own, number).into();
                return Operand::Known(pattern.as_ref().map_or(number.into(), fill));
            }
            Source::Result { request, pointer } => (request, pointer),
        };
        let RecipeRequest { declaration, args, .. } = self.find(request);
        let name = pointer.strip_prefix("/{").and_then(|own| own.strip_suffix('}'));
        if let Some(source) = name.and_then(|name| args.get(name)) {
            return self.evaluate(source, commands);
        }
        let key = (request.clone(), pointer.clone());
        if let Some(variable) = self.results.get(&key) {
            return Operand::Variable(variable.clone());
        }
        let mut variable = to_identifier(&format!("{request}_{pointer}_"));
        if self.results.values().any(|own| *own == variable) || pointer.is_empty() {
            variable += &format!("_{}", self.results.len() + 1);
        }
        let (file, path) = (
            to_identifier(request),
            format!("{}{pointer}", declaration.result.as_deref().unwrap_or_default()),
        );
        *commands += &match (name, declaration.lookup()) {
            _ if pointer == LOCATION_POINTER => {
                format!("{variable}=$(basename \"$({})\")\n", print_header(request, "Location"))
            }
            (Some(header), _) => format!("{variable}=$({})\n", print_header(request, header)),
            (None, Some(_)) => {
                ask_for(&variable, &format!("{pointer} of the new item, in {file}.out"))
            }
            _ if is_in_page(pointer) => {
                ask_for(&variable, &format!("{pointer} of the page {file}.out"))
            }
            _ if !declaration.succeeds.is_empty() => ask_for(
                &variable,
                &format!("what follows {pointer} in the Location of {file}.head"),
            ),
            _ => format!("{variable}=$(jq -r {} {file}.out)\n", to_jq_filter(&path)),
        };
        self.results.insert(key, variable.clone());
        Operand::Variable(variable)
    }

    fn write_captures(request: &RecipeRequest) -> String {
        let (file, mut commands) = (to_identifier(&request.name), String::new());
        for (name, capture) in &request.declaration.capture {
            let variable = to_session_variable(name);
            commands += &match capture {
                Capture::Json(pointer) if is_in_page(pointer) => {
                    let input = pointer.split('/').nth(2).unwrap_or_default();
                    let tag = shell_quote(&format!("<[^>]*name=[\"']?{input}[^>]*>"));
                    format!(
                        "{variable}=$(grep -oE {tag} {file}.out | head -1 | sed -E 's/.*(value|content)=.?([^\"'\\'' >]*).*/\\2/')\n"
                    )
                }
                Capture::Json(pointer) => {
                    format!("{variable}=$(jq -r {} {file}.out)\n", to_jq_filter(pointer))
                }
                Capture::Header(header) => {
                    format!("{variable}=$({})\n", print_header(&request.name, header))
                }
                Capture::Cookie(cookie) => {
                    format!(
                        "{variable}=$(awk -v name={} '$6 == name {{ print $7 }}' cookies)\n",
                        shell_quote(cookie)
                    )
                }
                Capture::Regex(pattern) => {
                    ask_for(&variable, &format!("the group of {pattern} in {file}.out"))
                }
            };
        }
        commands
    }

    /// Returns the templates of a request's headers, with those that the session already has.
    fn list_headers(&self, request: &RecipeRequest) -> BTreeMap<String, String> {
        let declaration = &request.declaration;
        let mut headers = declaration.headers.clone();
        let has = |name: &str| declaration.headers.keys().any(|own| own.eq_ignore_ascii_case(name));
        let remaining = self.recipe.login.iter().skip_while(|step| step.name != request.name);
        let pending = Vec::from_iter(remaining.flat_map(|step| step.declaration.capture.keys()));
        for (name, value) in self.recipe.config.session.iter().flat_map(|session| &session.headers)
        {
            if !has(name) && !pending.iter().any(|own| value.contains(&format!("{{{own}}}"))) {
                headers.insert(name.clone(), value.clone());
            }
        }
        if declaration.body.is_some() && !has("content-type") {
            headers.insert("Content-Type".to_string(), "application/json".to_string());
        }
        headers
    }

    /// Returns the commands that extract a request's arguments, and the `curl` command. That
    /// prints the status, and saves the response in files named after the request.
    fn write_request(&mut self, request: &RecipeRequest) -> (String, String) {
        let (declaration, mut before) = (&request.declaration, String::new());
        let mut values = BTreeMap::new();
        for (name, source) in &request.args {
            values.insert(name.as_str(), self.evaluate(source, &mut before));
        }
        let server = name_server(self.recipe, request);
        let server = self.servers.iter().position(|own| *own == server).unwrap_or(0);
        let url = self.list_inputs().swap_remove(server).0;
        let mut fill = |template: &str, encoding: Encoding| {
            expand(&template.replace(MARK, " "), &mut |name| match (
                values.get(name),
                self.credentials.get(name),
            ) {
                (Some(Operand::Known(Value::String(text))), _) => {
                    encoding.encode(&text.replace(MARK, " "))
                }
                (Some(Operand::Known(value)), _) => plain_text(value),
                (Some(Operand::Variable(variable)), _) => mark(variable),
                (None, Some(variable)) => mark(&encoding.encode_variable(variable, &mut before)),
                _ if name == "origin" => mark(&url),
                _ if name == "account" => FIRST_NUMBER.to_string(),
                _ => mark(&encoding.encode_variable(&to_session_variable(name), &mut before)),
            })
        };
        if let Some(method) = &declaration.grpc {
            let command = write_call(request, method, &url, &self.list_headers(request), &mut fill);
            return (before, command);
        }
        let Some(line) = &declaration.http else {
            let body = fill(declaration.body.as_deref().unwrap_or_default(), Encoding::Plain);
            let text = format!("{} {} {body}", declaration.line(), declaration.command.join(" "));
            return (before, format!(": # send {}", to_single_line(&text.replace(MARK, "%"))));
        };
        let line = fill(line, Encoding::Url);
        let (method, target) = line.split_once(' ').unwrap_or_default();
        let mut words = vec![format!(
            "send {} {} {}",
            to_identifier(&request.name),
            to_word(method),
            to_word(&format!("{}{target}", mark(&url)))
        )];
        let headers = self.list_headers(request);
        let content_type = headers.iter().find(|(own, _)| own.eq_ignore_ascii_case("content-type"));
        let content_type = content_type.map_or("", |(_, value)| value);
        for (name, value) in &headers {
            words.push(format!(
                "-H {}",
                to_word(&format!("{name}: {}", fill(value, Encoding::Plain)))
            ));
        }
        let encoding = Encoding::of_body(content_type);
        words.extend(
            declaration
                .body
                .as_ref()
                .map(|body| format!("--data-raw {}", to_word(&fill(body, encoding)))),
        );
        (before, words.join(" \\\n  "))
    }

    pub(super) fn write_in_turn(&mut self, requests: &[RecipeRequest]) -> String {
        let mut commands = String::new();
        for request in requests {
            let (before, command) = self.write_request(request);
            commands += &format!("{before}{command}\n{}", Shell::write_captures(request));
        }
        commands
    }

    pub(super) fn write_at_once(&mut self, requests: &[RecipeRequest]) -> String {
        let (mut all_before, mut commands) = (String::new(), String::new());
        for request in requests {
            let (before, command) = self.write_request(request);
            all_before += &before;
            commands += &format!("{command} &\n");
        }
        format!("{all_before}{commands}wait\n")
    }
}

/// Returns the command that calls a method of gRPC. `fill` expands a template.
fn write_call(
    request: &RecipeRequest,
    method: &str,
    url: &str,
    headers: &BTreeMap<String, String>,
    fill: &mut dyn FnMut(&str, Encoding) -> String,
) -> String {
    let (name, address) = (to_identifier(&request.name), to_word(&mark(url)));
    let mut words = vec![format!("call {name} {address} {}", to_word(method))];
    for (name, value) in headers.iter().filter(|(name, _)| *name != "Content-Type") {
        words.push(format!("-H {}", to_word(&format!("{name}: {}", fill(value, Encoding::Plain)))));
    }
    let body = fill(request.declaration.body.as_deref().unwrap_or("{}"), Encoding::Json);
    words.push(format!("-d {}", to_word(&body)));
    words.join(" \\\n  ")
}

/// Defines the function that the commands call.
pub(super) const SEND: &str = r#"# Arguments: NAME METHOD URL [OPTION...]. Writes NAME.out.
send() {
  local name=$1 method=$2; shift 2
  curl -sS -g --compressed -b cookies -c "$name.cookies" -o "$name.out" -D "$name.head" \
    -w "$name: %{http_code}\n" -X "$method" "$@"
  # A concurrent request must not read a partly written file.
  [ ! -f "$name.cookies" ] || mv "$name.cookies" cookies
}
"#;

/// Defines the function for gRPC. `jq` filters use the field names of the `.proto` files, which
/// `grpcurl` prints in camel case.
pub(super) const CALL: &str = r#"# Arguments: NAME HOST:PORT METHOD [OPTION...]. Writes NAME.out.
# Unless the server has reflection, set PROTO_FLAGS to '-import-path DIR -proto FILE'.
call() {
  local name=$1 address=${2#*://} method=$3; shift 3
  grpcurl -plaintext -emit-defaults ${PROTO_FLAGS-} "$@" "$address" "$method" |
    jq 'def snake: gsub("(?<c>[A-Z])"; "_" + (.c | ascii_downcase));
        walk(if type == "object" then . + with_entries(.key |= snake) else . end)' >"$name.out"
  echo "$name: exit code ${PIPESTATUS[0]}"
}
"#;

/// Returns a command that prints a field of a read's response.
pub(super) fn print_field(read: &RecipeRequest, pointer: &str) -> String {
    let file = to_identifier(&read.name);
    if is_in_page(pointer) || pointer.is_empty() {
        return format!("cat {file}.out\n");
    }
    format!("jq {} {file}.out\n", to_jq_filter(pointer))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use squall_config::programs::Config;
    use squall_experiments::recipe::{Sending, Symptom};

    #[test]
    fn grpc_call_gets_its_headers_and_the_result_of_an_earlier_one() {
        let to_request = |name: &str, declaration: Value| RecipeRequest {
            name: name.to_string(),
            operation: name.to_string(),
            declaration: serde_json::from_value(declaration).unwrap(),
            args: BTreeMap::new(),
            is_optional: false,
        };
        let place = to_request("place", json!({ "grpc": "shop.Orders/PlaceOrder" }));
        let declaration = json!({
            "grpc": "shop.Catalog/GetProduct", "body": r#"{"id": "{id}"}"#, "headers": { "key": "a b" },
        });
        let mut get = to_request("get", declaration);
        let source = Source::Result { request: "place".into(), pointer: "/product_id".into() };
        get.args.insert("id".to_string(), source);
        let mut config = Config::default();
        let requests = vec![place, get];
        config.operations.extend(
            requests.iter().map(|request| (request.name.clone(), request.declaration.clone())),
        );
        let recipe = Recipe {
            config,
            sending: Sending::InTurn,
            symptom: Symptom::Statuses,
            login: Vec::new(),
            setup: Vec::new(),
            requests,
            reads: Vec::new(),
            later: Vec::new(),
            wait: Default::default(),
            uses_replicas: false,
        };
        let expected = r#"call place "${URL}" shop.Orders/PlaceOrder \
  -d '{}'
place_product_id=$(jq -r .product_id place.out)
call get "${URL}" shop.Catalog/GetProduct \
  -H 'key: a b' \
  -d '{"id": "'"$place_product_id"'"}'
"#;
        let credentials = Credentials::default();
        assert_eq!(Shell::new(&recipe, &credentials).write_in_turn(&recipe.requests), expected);
    }

    #[test]
    fn only_marked_variables_are_expanded() {
        assert_eq!(to_word(&format!("{}/a b", mark("URL"))), r#""${URL}/a b""#);
        assert_eq!(
            to_word(&format!("{{\"a\": \"$(x)'{}\"}}", mark("id"))),
            r#"'{"a": "$(x)'\'''"$id"'"}'"#
        );
        assert_eq!(to_word("a\r\n'`"), r"$'a\r\n\'`'");
    }
}
