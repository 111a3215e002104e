//! Interprets the responses of web applications: pages, redirects and GraphQL. Runs and the API
//! trial share this.

use super::call::Args;
use super::codec::Codec;
use crate::client::http::Response;
use crate::config::{Declaration, find_item, path_of_url, plain_text};
use serde_json::Value;
use squall_config::api::Page;

const UNAUTHORIZED: u16 = 401;

impl Response {
    fn redirect(&self) -> Option<&str> {
        self.headers("location").next().filter(|_| (300..400).contains(&self.status))
    }

    pub(super) fn to_page(&self) -> Option<Page> {
        Page::of_response(&self.headers("content-type").next()?.to_ascii_lowercase(), &self.body)
    }

    /// Returns the target of a redirect, or the fields of a page.
    pub(crate) fn to_web_result(&self) -> Option<Value> {
        self.redirect().map(Value::from).or_else(|| Some(self.to_page()?.to_fields()))
    }

    /// If the `result` of an operation selects a row, returns that row, or null.
    pub(crate) fn look_up(&self, declaration: &Declaration, args: &Args) -> Option<Value> {
        let (list, name) = declaration.lookup()?;
        let key = plain_text(args.get(name)?);
        let row = match self.to_page() {
            Some(page) => page.find_row(&key),
            None => {
                let body: Value = serde_json::from_slice(&self.body).unwrap_or_default();
                body.pointer(list).and_then(|list| find_item(list, &key)).cloned()
            }
        };
        Some(row.unwrap_or_default())
    }
}

fn is_graphql(declaration: &Declaration) -> bool {
    let body = declaration.body.as_deref().unwrap_or_default();
    let mut documents = body.split("\"query\"").skip(1);
    let is_document = |text: &str| {
        let text = text.trim_start_matches([':', ' ', '"']).trim_start_matches("\\n").trim_start();
        ["query ", "query{", "query(", "mutation", "fragment ", "{ "].iter().any(|start| {
            text.starts_with(start) && !text[start.len()..].trim_start().starts_with('"')
        })
    };
    path_of_url(declaration.line()).contains("graphql")
        || body.contains("\"operationName\"")
        || documents.any(is_document)
}

impl Codec {
    /// Turns a redirect to `session.login_page` into a 401. A sign-up may lead there on success.
    pub(crate) fn apply_login_page(
        &self,
        name: &str,
        declaration: &Declaration,
        response: &mut Response,
    ) {
        let Some(session) = &self.session else { return };
        let is_login_page = |url: &str| {
            let path = path_of_url(url).trim_end_matches('/');
            session.login_page.as_ref().is_some_and(|page| page.trim_end_matches('/') == path)
        };
        let is_exempt = session.setup.iter().any(|step| step == name)
            || declaration.line().strip_prefix("GET ").is_some_and(is_login_page);
        if !is_exempt && response.redirect().is_some_and(is_login_page) {
            response.status = UNAUTHORIZED;
        }
    }

    /// Returns true if a response is a success that has a result. One of GraphQL has no `errors`.
    pub(crate) fn accepts(&self, declaration: &Declaration, response: &Response) -> bool {
        let has_errors = || {
            let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
            let results = body.as_array().map_or(std::slice::from_ref(&body), Vec::as_slice);
            results.iter().any(|result| !result["errors"][0].is_null())
        };
        declaration.accepts(response.status)
            && !(self.reads_pages && is_graphql(declaration) && has_errors())
            && self.find_error_in_body(response).is_none()
    }

    /// Returns the field by which a 2xx reports an error, with its value.
    pub(crate) fn find_error_in_body(&self, response: &Response) -> Option<String> {
        let mark = self.success.as_ref()?;
        if !(200..300).contains(&response.status) {
            return None;
        }
        let error = mark.find_error(&serde_json::from_slice(&response.body).ok()?)?;
        Some(crate::preview::shorten(&error))
    }

    /// Returns true for a 2xx that the operation lists as a rejection, as a form's 200 may be.
    pub(crate) fn is_rejected_form(&self, declaration: &Declaration, status: u16) -> bool {
        self.reads_pages && (200..300).contains(&status) && declaration.fails.contains(&status)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::http;
    use crate::config::{Config, Session};

    fn judge(name: &str, line: &str, body: &str, response: &str) -> (u16, bool) {
        let login_page = Some("/login/".to_string());
        let session = Session { setup: vec!["signup".into()], login_page, ..Session::default() };
        let config = Config { session: Some(session), ..Config::default() };
        let codec = Codec::new(&config, "".as_ref()).unwrap();
        let (http, body) = (Some(line.to_string()), Some(body.to_string()));
        let declaration = Declaration { http, body, succeeds: vec![302], ..Declaration::default() };
        let Ok(mut response) = http::parse(format!("HTTP/1.1 {response}").as_bytes(), true) else {
            panic!("the response is valid");
        };
        codec.apply_login_page(name, &declaration, &mut response);
        (response.status, codec.accepts(&declaration, &response))
    }

    #[test]
    fn redirect_to_the_login_page_is_a_401() {
        let redirect = |location| format!("302 Found\r\nLocation: {location}\r\n\r\n");
        for (name, location, expected) in [
            ("add", "http://localhost:81/login?next=/a", (401, false)),
            ("add", "/login/history", (302, true)),
            ("signup", "/login/", (302, true)),
        ] {
            assert_eq!(judge(name, "POST /a", "", &redirect(location)), expected, "{location}");
        }
    }

    #[test]
    fn errors_are_no_success_only_for_graphql() {
        let response = |errors| format!("200 OK\r\n\r\n{{\"errors\": {errors}}}");
        for (body, errors, expected) in [
            (r#"{"query": "mutation { a }"}"#, "[{}]", false),
            (r#"{"query": "{ a }"}"#, "[]", true),
            (r#"{"query": { "match": 1 }}"#, "[{}]", true),
            (r#"{"query": "shoes"}"#, "[{}]", true),
        ] {
            assert_eq!(judge("a", "POST /a", body, &response(errors)), (200, expected), "{body}");
        }
    }
}
