//! Finds the declared operations behind a route of the request table.

use super::DeclaredWorkload;
use crate::config::Declaration;

impl DeclaredWorkload {
    /// Returns `route` with a `*` for each placeholder, and the operations that send it. The table
    /// recognises only the ids that have a digit.
    pub(crate) fn match_route(&self, route: &str) -> (String, Vec<String>) {
        let declarations = self.declarations.iter();
        let matches = Vec::from_iter(
            declarations.filter_map(|(name, declared)| Some((name, generalise(route, declared)?))),
        );
        // `GET /orders/new` also matches `GET /orders/{id}`.
        let patterns = matches.iter().map(|(_, pattern)| pattern.as_str());
        let closest = patterns.min_by_key(|pattern| pattern.matches('*').count()).unwrap_or(route);
        let senders = matches.iter().filter(|(_, pattern)| pattern == closest);
        (closest.to_string(), senders.map(|(name, _)| name.to_string()).collect())
    }
}

/// Returns `route` with a `*` for each placeholder, or `None` if `declaration` cannot send it.
fn generalise(route: &str, declaration: &Declaration) -> Option<String> {
    if let Some(method) = &declaration.grpc {
        return (route.strip_prefix("gRPC /") == Some(method)).then(|| route.to_string());
    }
    let template = declaration.http.as_ref()?.split('?').next()?;
    if template.split('/').count() != route.split('/').count() {
        return None;
    }
    let mut segments = Vec::new();
    for (declared, sent) in template.split('/').zip(route.split('/')) {
        let has_digit = declared.contains(|character: char| character.is_ascii_digit());
        if declared.contains('{') || has_digit && sent == "*" {
            segments.push("*");
        } else if declared == sent {
            segments.push(sent);
        } else {
            return None;
        }
    }
    Some(segments.join("/"))
}
