//! Finds the passwords and keys that a scenario's clients send.

use super::{Argument, Config, Declaration, expand, split_pairs};
use std::collections::{BTreeMap, BTreeSet};

/// The beginnings of the names of headers that carry no credentials.
const PUBLIC_HEADERS: [&str; 8] =
    ["accept", "content-", "hx-", "if-", "origin", "referer", "user-agent", "x-requested-with"];
/// A header or a field of the login has a credential if its name contains one of these.
const CREDENTIAL_NAMES: [&str; 8] =
    ["authorization", "cookie", "credential", "key", "pass", "pwd", "secret", "token"];
/// A shorter value of a header with another name is rather a tenant, a version or a flag.
const KEY_LENGTH_MIN: usize = 12;

pub fn has_placeholder(template: &str) -> bool {
    expand(template, &mut |_| "\0".to_string()).contains('\0')
}

pub fn is_public_header(name: &str) -> bool {
    PUBLIC_HEADERS.iter().any(|start| name.to_lowercase().starts_with(start))
}

fn is_credential(name: &str, value: &str) -> bool {
    CREDENTIAL_NAMES.iter().any(|part| name.to_lowercase().contains(part))
        && !["true", "false"].contains(&value)
}

/// Replaces the strings that are values of members in a template. It need not be valid JSON.
/// `replace` gets each name and value as they are written.
pub fn replace_members(template: &str, replace: &mut dyn FnMut(&str, &str) -> String) -> String {
    // JSON escapes these characters, so no template has them.
    let marked = template.replace("\\\\", "\u{1}").replace("\\\"", "\u{2}");
    let unmark = |piece: &str| piece.replace('\u{1}', "\\\\").replace('\u{2}', "\\\"");
    let mut pieces = Vec::from_iter(marked.split('"').map(unmark));
    for index in (3..pieces.len()).step_by(2) {
        if pieces[index - 1].trim() == ":" {
            pieces[index] = replace(&pieces[index - 2], &pieces[index]);
        }
    }
    pieces.join("\"")
}

/// Lists the names and texts in the query, the body and the constant arguments of a request.
fn list_fields(request: &Declaration) -> Vec<(String, String)> {
    let mut fields = split_pairs(request.line().split_once('?').unwrap_or_default().1);
    let body = request.body.as_deref().unwrap_or_default();
    if !body.contains('"') {
        fields.extend(split_pairs(body));
    }
    replace_members(body, &mut |name, value| {
        let text = serde_json::from_str(&format!("\"{value}\"")).unwrap_or_default();
        fields.push((name.to_string(), text));
        String::new()
    });
    for (name, argument) in &request.args {
        if let Argument::Choice(values) = argument {
            let texts = values.iter().filter_map(|value| value.as_str());
            fields.extend(texts.map(|text| (name.clone(), text.to_string())));
        }
    }
    fields
}

fn list_header_keys(headers: &BTreeMap<String, String>) -> Vec<&str> {
    let mut keys = Vec::new();
    for (name, value) in headers.iter().filter(|(name, _)| !is_public_header(name)) {
        match name.to_lowercase().as_str() {
            "host" => {}
            "cookie" => {
                keys.extend(value.split(';').filter_map(|pair| Some(pair.split_once('=')?.1)))
            }
            _ if is_credential(name, value) || value.len() >= KEY_LENGTH_MIN => {
                // A scheme such as `Bearer` may precede the key.
                keys.push(value.split_once(' ').map_or(value.as_str(), |(_, key)| key));
            }
            _ => {}
        }
    }
    keys
}

impl Config {
    /// Returns the fixed credentials in the headers that the user has written.
    pub fn list_keys(&self) -> BTreeSet<String> {
        let written = self.operations.values().filter(|operation| !operation.derived);
        let shared = self.session.iter().map(|session| &session.headers);
        let headers = shared.chain(written.map(|operation| &operation.headers));
        let keys = headers.flat_map(list_header_keys).filter(|key| !has_placeholder(key));
        keys.map(String::from).collect()
    }

    /// Returns `session.secrets`, and the fixed passwords in the steps of the login.
    pub fn list_passwords(&self) -> BTreeSet<String> {
        let Some(session) = &self.session else { return BTreeSet::new() };
        let mut passwords = BTreeSet::from_iter(session.secrets.values().cloned());
        let steps = session.steps().filter_map(|name| self.operations.get(name));
        for (name, value) in steps.flat_map(list_fields) {
            if is_credential(&name, &value) && !has_placeholder(&value) {
                passwords.insert(value);
            }
        }
        passwords
    }
}
