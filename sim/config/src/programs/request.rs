//! Parses an entry of `checks.requests`, and resolves the addresses that people type.

use super::Config;

pub const LOCAL_HOSTS: [&str; 3] = ["localhost", "127.0.0.1", "0.0.0.0"];
const EXPECTED: &str = "expected `METHOD SERVICE:PORT/PATH BODY`, such as `GET web:8080/orders`";

/// Splits a URL, whose scheme and port are optional, into host, port and target.
pub fn split_url(url: &str) -> Option<(&str, u16, String)> {
    let url = url.strip_prefix("http://").unwrap_or(url);
    let (authority, target) = url.split_at(url.find(['/', '?']).unwrap_or(url.len()));
    let (host, port) = authority.split_once(':').unwrap_or((authority, "80"));
    let port = port.parse().ok().filter(|port| *port > 0)?;
    Some((host, port, format!("/{}", target.strip_prefix('/').unwrap_or(target))))
}

impl Config {
    /// Converts `localhost` or a port of the host to the kind and the port behind it, if only one
    /// fits.
    pub fn resolve_published<'a>(&'a self, host: &'a str, port: u16) -> (&'a str, u16) {
        let is_local = LOCAL_HOSTS.contains(&host);
        let mut found = Vec::new();
        for (kind, program) in self.programs.iter().filter(|(kind, _)| is_local || *kind == host) {
            let is_own = program.ports.iter().any(|it| it.get() == port)
                || program.ready.as_ref().is_some_and(|it| it.port == Some(port));
            match program.published.get(&port.to_string()) {
                Some(inner) if is_local || !is_own => return (kind, *inner),
                _ if is_own => {
                    found.push((program.published.values().any(|it| *it == port), kind.as_str()))
                }
                _ => {}
            }
        }
        // A port that is published under another number is the less likely meaning.
        found.sort_unstable();
        match found[..] {
            [(_, kind)] | [(false, kind), (true, _), ..] => (kind, port),
            _ => (host, port),
        }
    }
}

/// A request as `METHOD URL BODY`, or with the options `-X`, `-H` and `-d` of curl.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct TypedRequest {
    pub method: String,
    pub host: String,
    pub port: u16,
    pub target: String,
    pub headers: Vec<(String, String)>,
    pub body: String,
}

fn is_option(word: &str) -> bool {
    word.starts_with('-')
        && word.trim_start_matches('-').starts_with(|it: char| it.is_ascii_alphabetic())
}

fn first_word(text: &str) -> (&str, &str) {
    let (word, rest) =
        text.trim_start().split_once(char::is_whitespace).unwrap_or((text.trim(), ""));
    (word, rest.trim_start())
}

impl TypedRequest {
    pub fn parse(text: &str) -> Result<TypedRequest, String> {
        let (mut request, mut rest) =
            (TypedRequest::default(), text.trim_start().trim_start_matches("curl "));
        let (word, after) = first_word(rest);
        if word.bytes().all(|it| it.is_ascii_alphabetic()) {
            (request.method, rest) = (word.to_string(), after);
        }
        let (url, body) = first_word(rest);
        let is_json = !is_option(url) && body.parse::<serde_json::Value>().is_ok();
        let url = if !is_json && rest.split_whitespace().any(is_option) {
            request.read_options(rest)?
        } else {
            request.body = body.to_string();
            if url.starts_with(['\'', '"']) { url.trim_matches(['\'', '"']) } else { url }
                .to_string()
        };
        if url.starts_with("https://") {
            return Err("squall sends no TLS; use a driver that runs curl".to_string());
        }
        let parts =
            split_url(&url).filter(|it| !it.0.is_empty() && !url.contains(char::is_whitespace));
        let (host, port, target) = parts.ok_or(EXPECTED)?;
        let default = if request.body.is_empty() { "GET" } else { "POST" };
        let method =
            if request.method.is_empty() { default } else { &request.method }.to_uppercase();
        Ok(TypedRequest { method, host: host.to_string(), port, target, ..request })
    }

    /// Reads shell words, and returns the URL among them.
    fn read_options(&mut self, text: &str) -> Result<String, String> {
        let (mut words, mut url) =
            (shlex::split(text).ok_or("a quote is not closed")?.into_iter(), None);
        while let Some(word) = words.next() {
            if !is_option(&word) {
                if url.replace(word).is_some() {
                    return Err("with options, give the body as `-d BODY`".to_string());
                }
                continue;
            }
            let (option, attached) =
                word.split_at(if word.starts_with("--") { word.len() } else { 2 });
            let mut value = || {
                let own = Some(attached.to_string()).filter(|it| !it.is_empty());
                own.or_else(|| words.next()).ok_or_else(|| format!("`{option}` needs a value"))
            };
            match option {
                "-X" | "--request" => {
                    self.method = Some(value()?)
                        .filter(|it| it.bytes().all(|it| it.is_ascii_alphabetic()))
                        .ok_or(EXPECTED)?
                }
                "-H" | "--header" => self.add_header(&value()?)?,
                "-d" | "--data" | "--data-raw" => {
                    let data = value()?;
                    if data.starts_with('@') && option != "--data-raw" {
                        return Err("`-d @FILE` is not supported; give the body itself".to_string());
                    }
                    self.body += &format!("{}{data}", if self.body.is_empty() { "" } else { "&" });
                }
                _ => return Err(format!("unknown option `{option}`; expected -X, -H or -d")),
            }
        }
        Ok(url.ok_or(EXPECTED)?)
    }

    fn add_header(&mut self, line: &str) -> Result<(), String> {
        let parts = line
            .split_once(':')
            .filter(|it| super::is_name(it.0) && !line.contains(char::is_control));
        let (name, value) = parts.ok_or("expected `-H 'NAME: VALUE'`")?;
        if ["content-length", "transfer-encoding"].contains(&&*name.to_lowercase()) {
            return Err(format!("cannot set the header `{name}`"));
        }
        self.headers.push((name.to_string(), value.trim().to_string()));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_read_as_people_type_them() {
        for (text, expected) in [
            ("http://web:81/a", "GET web:81/a [] "),
            ("post web/a x=1 y", "POST web:80/a [] x=1 y"),
            (r#"PUT web/a {"run": "ls -l"}"#, r#"PUT web:80/a [] {"run": "ls -l"}"#),
            ("GET web/a -H 'Cookie: a=b'", r#"GET web:80/a [("Cookie", "a=b")] "#),
            ("curl -Xput 'web/a?b' -d x=1 --data y=2", "PUT web:80/a?b [] x=1&y=2"),
            ("web/a -d -1", "POST web:80/a [] -1"),
        ] {
            let TypedRequest { method, host, port, target, headers, body } =
                TypedRequest::parse(text).unwrap();
            assert_eq!(format!("{method} {host}:{port}{target} {headers:?} {body}"), expected);
        }
        for text in
            ["GET web/a -u ann:x", "POST web/a x=1 -H A:b", "web/a -d @file", "web/a -H", "GET"]
        {
            assert!(TypedRequest::parse(text).is_err(), "{text}");
        }
    }
}
