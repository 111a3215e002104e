//! Replaces the credentials in a recipe by placeholders, whose values come from the environment.

use serde_json::Value;
use squall_config::programs::{Declaration, expand};
use squall_experiments::recipe::{Recipe, RecipeRequest, Source};
use std::collections::BTreeMap;

/// The beginnings of the names of headers that carry no credentials.
const PUBLIC_HEADERS: [&str; 8] =
    ["accept", "content-", "hx-", "if-", "origin", "referer", "user-agent", "x-requested-with"];
/// The fields of a login that only select how it works.
const PUBLIC_FIELDS: [&str; 6] =
    ["grant_type", "scope", "operationname", "action", "submit", "remember"];

/// The environment variable of each placeholder.
pub(super) type Credentials = BTreeMap<String, String>;

#[derive(Default)]
struct Extractor {
    variables: Credentials,
    /// The placeholder of each value that has been replaced.
    names: BTreeMap<String, String>,
}

fn has_placeholder(template: &str) -> bool {
    expand(template, &mut |_| "\0".to_string()).contains('\0')
}

fn to_variable(name: &str) -> String {
    let name = name.replace(|own: char| !own.is_ascii_alphanumeric(), "_");
    format!("TEST_{}", name.trim_matches('_').to_ascii_uppercase())
}

impl Extractor {
    /// Returns the placeholder for `value`, the value of a header or field `name`.
    fn replace(&mut self, name: &str, value: &str) -> String {
        if !self.names.contains_key(value) {
            let numbered = (2..).map(|number| to_variable(&format!("{name}_{number}")));
            let mut candidates = std::iter::once(to_variable(name)).chain(numbered);
            let is_free = |variable: &String| self.variables.values().all(|own| own != variable);
            let variable = candidates.find(is_free).expect("the numbers do not end");
            self.variables.insert(variable.clone(), variable.clone());
            self.names.insert(value.to_string(), variable);
        }
        format!("{{{}}}", self.names[value])
    }

    fn replace_headers(&mut self, headers: &mut BTreeMap<String, String>) {
        for (name, value) in headers {
            let is_public = PUBLIC_HEADERS.iter().any(|own| name.to_lowercase().starts_with(own));
            if !is_public && !has_placeholder(value) {
                *value = self.replace(name, value);
            }
        }
    }

    fn replace_field(&mut self, name: &str, value: &str) -> String {
        let is_public = PUBLIC_FIELDS.contains(&name.to_lowercase().as_str())
            || ["", "on", "true", "false", "0", "1"].contains(&value)
            || name == "next" && value.starts_with(['/', '%'])
            || has_placeholder(value);
        if is_public { value.to_string() } else { self.replace(name, value) }
    }

    fn replace_pairs(&mut self, text: &str) -> String {
        let replace = |pair: &str| match pair.split_once('=') {
            Some((name, value)) => format!("{name}={}", self.replace_field(name, value)),
            None => pair.to_string(),
        };
        Vec::from_iter(text.split('&').map(replace)).join("&")
    }

    /// Replaces the strings that are values of members in a template. It need not be valid JSON.
    fn replace_members(&mut self, template: &str) -> String {
        // JSON escapes these characters, so no template has them.
        let marked = template.replace("\\\\", "\u{1}").replace("\\\"", "\u{2}");
        let mut pieces = Vec::from_iter(marked.split('"').map(String::from));
        for index in (3..pieces.len()).step_by(2) {
            if pieces[index - 1].trim() == ":" {
                pieces[index] = self.replace_field(&pieces[index - 2], &pieces[index]);
            }
        }
        pieces.join("\"").replace('\u{1}', "\\\\").replace('\u{2}', "\\\"")
    }

    fn replace_in_login(&mut self, step: &mut RecipeRequest) {
        let Declaration { http, body, .. } = &mut step.declaration;
        if let Some((path, query)) = http.as_deref().and_then(|line| line.split_once('?')) {
            *http = Some(format!("{path}?{}", self.replace_pairs(query)));
        }
        *body = body.take().map(|body| match body.trim_start().chars().next() {
            Some('{' | '[') if body.contains('"') => self.replace_members(&body),
            _ if body.contains('=') && !body.contains('\n') => self.replace_pairs(&body),
            _ => self.replace_field("login", &body),
        });
        for (name, source) in step.args.clone() {
            let Source::Constant(Value::String(value)) = source else { continue };
            let replacement = self.replace_field(&name, &value);
            if replacement != value {
                for template in http.iter_mut().chain(body.iter_mut()) {
                    *template = template.replace(&format!("{{{name}}}"), &replacement);
                }
                step.args.remove(&name);
            }
        }
    }
}

/// Takes out `session.secrets`, the headers that a user has written, and the texts of the login.
/// Also makes the requests independent of the host to which they were first sent.
pub(super) fn extract(recipe: &mut Recipe) -> Credentials {
    let mut extractor = Extractor::default();
    if let Some(session) = &mut recipe.config.session {
        for name in std::mem::take(&mut session.secrets).into_keys() {
            extractor.variables.insert(name.clone(), to_variable(&name));
        }
        extractor.replace_headers(&mut session.headers);
    }
    let Recipe { login, setup, requests, reads, later, .. } = recipe;
    for step in login.iter_mut() {
        let mut headers = step.declaration.headers.keys();
        // With this header, the body of a login only names the token that it asks for.
        if !headers.any(|name| name.eq_ignore_ascii_case("authorization")) {
            extractor.replace_in_login(step);
        }
    }
    for request in [login, setup, requests, reads, later].into_iter().flatten() {
        let Declaration { headers, derived, .. } = &mut request.declaration;
        headers.retain(|name, _| !name.eq_ignore_ascii_case("host"));
        for (_, origin) in
            headers.iter_mut().filter(|(name, _)| name.eq_ignore_ascii_case("origin"))
        {
            *origin = "{origin}".to_string();
        }
        if !*derived {
            extractor.replace_headers(headers);
        }
    }
    extractor.variables
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_of_a_login_become_placeholders() {
        for (body, expected) in [
            (
                r#"{"u": "u{account}", "p": "a\"b", "n": {number}, "grant_type": "password"}"#,
                r#"{"u": "u{account}", "p": "{TEST_P}", "n": {number}, "grant_type": "password"}"#,
            ),
            (
                "csrf={csrf}&user=ann&next=%2F&pass=x%21",
                "csrf={csrf}&user={TEST_USER}&next=%2F&pass={TEST_PASS}",
            ),
            ("ann:secret", "{TEST_LOGIN}"),
        ] {
            let declaration = Declaration { body: Some(body.into()), ..Declaration::default() };
            let (name, operation, args) = Default::default();
            let mut step = RecipeRequest { name, operation, declaration, args, is_optional: false };
            Extractor::default().replace_in_login(&mut step);
            assert_eq!(step.declaration.body.as_deref(), Some(expected));
        }
    }
}
