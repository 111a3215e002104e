//! Replaces the credentials in a recipe by placeholders, whose values come from the environment.

use serde_json::Value;
use squall_config::programs::credentials::{has_placeholder, is_public_header, replace_members};
use squall_config::programs::{Declaration, percent_encode};
use squall_experiments::recipe::{Recipe, RecipeRequest, Source};
use squall_explore::captured_values::CapturedValues;
use std::collections::{BTreeMap, BTreeSet};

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
            if !is_public_header(name) && !has_placeholder(value) {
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

    /// Replaces the `secrets` that a request repeats outside the login and the headers.
    fn replace_repeated(&mut self, request: &mut RecipeRequest, secrets: &BTreeSet<String>) {
        let Declaration { http, body, .. } = &mut request.declaration;
        for template in http.iter_mut().chain(body) {
            for (name, source) in &request.args {
                if let Source::Constant(Value::String(value)) = source
                    && secrets.contains(value)
                {
                    *template = template.replace(&format!("{{{name}}}"), value);
                }
            }
            for secret in secrets {
                for text in [secret.clone(), percent_encode(secret)] {
                    if template.contains(&text) {
                        *template = template.replace(&text, &self.replace("secret", secret));
                    }
                }
            }
        }
        request.args.retain(|_, source| {
            !matches!(source, Source::Constant(Value::String(value)) if secrets.contains(value))
        });
    }

    fn replace_in_login(&mut self, step: &mut RecipeRequest) {
        let Declaration { http, body, .. } = &mut step.declaration;
        if let Some((path, query)) = http.as_deref().and_then(|line| line.split_once('?')) {
            *http = Some(format!("{path}?{}", self.replace_pairs(query)));
        }
        *body = body.take().map(|body| match body.trim_start().chars().next() {
            Some('{' | '[') if body.contains('"') => {
                replace_members(&body, &mut |name, value| self.replace_field(name, value))
            }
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
pub(super) fn extract(recipe: &mut Recipe, hidden: &CapturedValues) -> Credentials {
    let mut secrets = &recipe.config.list_keys() | &recipe.config.list_passwords();
    secrets.retain(|secret| hidden.is_distinctive(secret));
    let mut extractor = Extractor::default();
    if let Some(session) = &mut recipe.config.session {
        for (name, value) in std::mem::take(&mut session.secrets) {
            if secrets.contains(&value) {
                extractor.names.insert(value, name.clone());
            }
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
        extractor.replace_repeated(request, &secrets);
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
