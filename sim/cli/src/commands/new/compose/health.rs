//! Translates health checks into conditions of readiness.

use super::source::Remarks;
use super::yaml::{Fields, Node, Value};
use crate::host::exit::CliError;
use std::time::Duration;

/// Docker's default for `interval` and `timeout`.
const DEFAULT_PERIOD: Duration = Duration::from_secs(30);
const DEFAULT_RETRIES: u32 = 3;
/// Options of curl and wget that change neither the request nor what counts as success.
const NEUTRAL_OPTIONS: &str = "--fail --silent --show-error --quiet --spider --no-verbose -nv \
                               --tries=1 -O- -qO- -o -O - /dev/null >/dev/null > 2>&1";

/// How to tell that a program is ready.
#[derive(Debug)]
pub(super) enum Probe {
    Port(u16),
    Http { port: u16, path: String },
    Command(Vec<String>),
}

#[derive(Debug)]
pub(super) struct HealthCheck {
    pub(super) probe: Probe,
    /// When Docker would declare the container unhealthy, if the file sets any timing.
    pub(super) within: Option<Duration>,
}

/// Reads `healthcheck`. Returns `None` if it is absent or disabled, or has no test of its own.
pub(super) fn read(
    mut fields: Fields,
    remarks: &mut Remarks,
) -> Result<Option<HealthCheck>, CliError> {
    if fields.take("disable").map_or(Ok(false), |node| node.boolean())? {
        return Ok(None);
    }
    let Some(test) = fields.take("test") else {
        fields.finish(remarks);
        return Ok(None);
    };
    let Some(probe) = read_probe(test)? else { return Ok(None) };
    let count = fields.entries.len();
    let retries = fields.take("retries").map_or(Ok(DEFAULT_RETRIES), |node| node.count())?;
    let mut time = |key: &str, default| fields.take(key).map_or(Ok(default), |it| duration(&it));
    let attempt =
        time("interval", DEFAULT_PERIOD)?.saturating_add(time("timeout", DEFAULT_PERIOD)?);
    let limit =
        time("start_period", Duration::ZERO)?.saturating_add(attempt.saturating_mul(retries));
    // A program that is late violates `runs`, so the limit is never below squall's default.
    let within = (fields.entries.len() < count && limit > DEFAULT_PERIOD).then_some(limit);
    fields.finish(remarks);
    Ok(Some(HealthCheck { probe, within }))
}

fn read_probe(test: Node) -> Result<Option<Probe>, CliError> {
    let script = match &test.value {
        Value::Text(script) => script.clone(),
        Value::List(items) => {
            match items.iter().map(Node::text).collect::<Result<Vec<_>, _>>()?.as_slice() {
                ["NONE", ..] => return Ok(None),
                ["CMD-SHELL", words @ ..] if !words.is_empty() => words.join(" "),
                ["CMD", words @ ..] if !words.is_empty() => {
                    let words: Vec<String> = words.iter().map(ToString::to_string).collect();
                    return Ok(Some(as_http_probe(&words).unwrap_or(Probe::Command(words))));
                }
                _ => return Err(test.at.error("expected NONE, or CMD or CMD-SHELL and a command")),
            }
        }
        _ => return Err(test.expected("a command")),
    };
    let request = script.trim().trim_end_matches("|| exit 1");
    if !request.contains(['$', '`', ';', '|'])
        && let Some(probe) = shlex::split(request).and_then(|words| as_http_probe(&words))
    {
        return Ok(Some(probe));
    }
    Ok(Some(Probe::Command(vec!["sh".to_string(), "-c".to_string(), script])))
}

/// Recognizes a plain GET from the container itself, so that it needs neither curl nor wget.
fn as_http_probe(words: &[String]) -> Option<Probe> {
    let (program, arguments) = words.split_first()?;
    let is_neutral = |word: &str| {
        let flags = word.strip_prefix('-');
        NEUTRAL_OPTIONS.split_whitespace().any(|option| option == word)
            || flags.is_some_and(|flags| flags.chars().all(|flag| "fsSq".contains(flag)))
    };
    let others: Vec<&String> = arguments.iter().filter(|word| !is_neutral(word)).collect();
    let (Some("curl" | "wget"), [url]) = (program.rsplit('/').next(), others.as_slice()) else {
        return None;
    };
    let url = url.strip_prefix("http://").unwrap_or(url);
    let (authority, path) = url.split_once('/').unwrap_or((url, ""));
    let (host, port) = authority.split_once(':').unwrap_or((authority, "80"));
    let probe = Probe::Http { port: port.parse().ok()?, path: format!("/{path}") };
    ["localhost", "127.0.0.1", "0.0.0.0"].contains(&host).then_some(probe)
}

/// Reads a duration in Go's format.
pub(super) fn duration(node: &Node) -> Result<Duration, CliError> {
    parse_duration(node.text()?).ok_or_else(|| node.expected("a duration such as `1m30s`"))
}

fn parse_duration(mut text: &str) -> Option<Duration> {
    if text == "0" {
        return Some(Duration::ZERO);
    }
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    let mut seconds = 0.0;
    loop {
        let (number, rest) = text.split_at(text.find(|c| !is_numeric(c))?);
        let (unit, rest) = rest.split_at(rest.find(is_numeric).unwrap_or(rest.len()));
        let unit = match unit {
            "ns" => 1e-9,
            "us" | "µs" => 1e-6,
            "ms" => 1e-3,
            "s" => 1.0,
            "m" => 60.0,
            "h" => 3600.0,
            _ => return None,
        };
        seconds += number.parse::<f64>().ok()? * unit;
        if rest.is_empty() {
            return Duration::try_from_secs_f64(seconds).ok();
        }
        text = rest;
    }
}
