//! Resolves the `Location` of an HTTP redirect (RFC 9110, section 15.4).

use super::Head;
use crate::config::split_url;

/// The longest chain of redirects that squall follows.
pub(crate) const MAX_HOPS: u32 = 10;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Redirect {
    /// The host and the port, if the location has a host.
    pub(crate) server: Option<(String, u16)>,
    pub(crate) target: String,
    /// Whether the method and the body are sent again. Otherwise the next request is a `GET`.
    pub(crate) keeps_method: bool,
}

impl Redirect {
    /// Returns where the response to a request for the target `base` points, if that is plain HTTP.
    pub(crate) fn of(head: &Head, base: &str) -> Option<Redirect> {
        let location = head.location.as_deref()?.split('#').next()?;
        if !matches!(head.status, 301..=303 | 307 | 308) || location.contains(char::is_whitespace) {
            return None;
        }
        let path = base.split('?').next()?;
        let (server, target) =
            if let Some(url) = location.strip_prefix("http://").or(location.strip_prefix("//")) {
                let (host, port, target) = split_url(url)?;
                (Some((host.to_string(), port)), target)
            } else if location.split(['/', '?']).next()?.contains(':') {
                return None;
            } else if location.starts_with('/') {
                (None, location.to_string())
            } else if location.is_empty() || location.starts_with('?') {
                (None, format!("{path}{location}"))
            } else {
                (None, join(path, location))
            };
        Some(Redirect { server, target, keeps_method: head.status >= 307 })
    }
}

/// Resolves a relative path, which may begin with dot segments, against the path `base`.
fn join(base: &str, mut relative: &str) -> String {
    fn parent(path: &str) -> &str {
        path.rsplit_once('/').unwrap_or_default().0
    }
    let mut directory = parent(base);
    while let (dots @ ("." | ".."), rest) = relative.split_once('/').unwrap_or((relative, "")) {
        if dots == ".." {
            directory = parent(directory);
        }
        relative = rest;
    }
    format!("{directory}/{relative}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locations_resolve_against_the_request() {
        for (location, expected) in [
            ("/new?a=b#top", Some((None, "/new?a=b"))),
            ("next", Some((None, "/shop/orders/next"))),
            ("../../../cart", Some((None, "/cart"))),
            ("./", Some((None, "/shop/orders/"))),
            ("?page=2", Some((None, "/shop/orders/7?page=2"))),
            ("http://web:81", Some((Some(("web".to_string(), 81)), "/"))),
            ("//web/a", Some((Some(("web".to_string(), 80)), "/a"))),
            ("https://web/a", None),
        ] {
            let head = Head { status: 302, location: Some(location.into()), ..Head::default() };
            let found = Redirect::of(&head, "/shop/orders/7?x=/y");
            assert_eq!(
                found.as_ref().map(|found| (found.server.clone(), &*found.target)),
                expected
            );
        }
    }
}
