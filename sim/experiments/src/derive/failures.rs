//! Tells the user which operations do not work, why, and what to change.

use super::links::list_addresses;
use super::names::{
    is_item, is_procedure, label_endpoint, last_key, noun_of, pattern_of, suggests_creation,
    suggests_read,
};
use super::progress::Omission;
use super::trial::ApiTrial;
use squall_config::api::Endpoint;
use squall_config::toml::format_key;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// How many failed creations are shown with their requests.
const CREATIONS_MAX: usize = 10;
/// Up to this many operations with the same reason get a line each.
const SEPARATE_MAX: usize = 3;
/// How many names one line lists, and how many characters of a request are shown.
const NAMES_MAX: usize = 12;
const REQUEST_MAX: usize = 400;

#[derive(Clone, Copy)]
struct Failure<'a> {
    endpoint: &'a Endpoint,
    omission: &'a Omission,
}

pub(super) fn join_names(names: &[impl AsRef<str>]) -> String {
    let shown = Vec::from_iter(names.iter().take(NAMES_MAX).map(AsRef::as_ref)).join(", ");
    match names.len().saturating_sub(NAMES_MAX) {
        0 => shown,
        others => format!("{shown} and {others} more"),
    }
}

fn names_of(failures: &[Failure<'_>]) -> String {
    join_names(&Vec::from_iter(failures.iter().map(|failure| label_endpoint(failure.endpoint))))
}

impl Failure<'_> {
    /// Returns the pattern of the path up to the first id that no operation has given.
    fn find_missing_id(&self) -> Option<String> {
        let Omission { declaration, status, .. } = self.omission;
        let is_blocked = self.omission.blocked_by.is_some();
        if self.endpoint.problem.is_some() || matches!(status, 401 | 403) || is_blocked {
            return None;
        }
        let is_missing = |name: &String| match declaration.args.get(name) {
            Some(argument) => argument.source().is_none() && *status == 404,
            None => !declaration.has_request(),
        };
        let mut addresses = list_addresses(self.endpoint);
        if !declaration.has_request() {
            addresses.reverse();
        }
        addresses.into_iter().find(|own| is_missing(&own.name)).map(|address| address.prefix)
    }

    /// Returns true if this operation needs the resources that `creation` would create.
    fn needs(&self, creation: &Endpoint) -> bool {
        if let Some(source) = &self.omission.blocked_by {
            return *source == creation.name;
        } else if is_procedure(creation) {
            return is_procedure(self.endpoint)
                && noun_of(self.endpoint).starts_with(&noun_of(creation));
        }
        let collection = pattern_of(&creation.path);
        let item = if is_item(creation) { collection } else { format!("{collection}/{{}}") };
        let noun = format!("/{}/{{}}", last_key(&pattern_of(&creation.path)));
        pattern_of(&self.endpoint.path).starts_with(&item)
            || self.find_missing_id().is_some_and(|prefix| prefix.ends_with(&noun))
    }

    /// Returns a `--set` for the argument that the response names. The user fills in its value.
    fn format_override(&self) -> Option<String> {
        let (name, field) = (format_key(&self.endpoint.name), self.omission.field.as_ref()?);
        Some(format!("--set 'config.operations.{name}.args.{field}.choice=[VALUE]'"))
    }

    fn describe_creation(&self, blocked: &[Failure<'_>]) -> Vec<String> {
        let Omission { request, reason, .. } = self.omission;
        let mut lines = vec![format!("  failed creation: {}", label_endpoint(self.endpoint))];
        let mut shown = String::from_iter(request.chars().take(REQUEST_MAX));
        shown.extend((shown.len() < request.len()).then_some('…'));
        let label = if self.omission.status == 0 { "problem: " } else { "response:" };
        lines.extend((!request.is_empty()).then(|| format!("    request:  {shown}")));
        lines.push(format!("    {label} {reason}"));
        lines.extend((!blocked.is_empty()).then(|| format!("    blocks:   {}", names_of(blocked))));
        lines.extend(self.format_override().map(|setting| format!("    edit:     {setting}")));
        lines
    }
}

/// Describes failures. Many with the same reason share a line.
fn describe_by_reason(label: &str, failures: &[Failure<'_>]) -> Vec<String> {
    let (mut by_reason, mut lines) = (BTreeMap::<_, Vec<Failure<'_>>>::new(), Vec::new());
    for failure @ Failure { omission, .. } in failures {
        let reason = if omission.status == 0 { &omission.reason } else { &omission.signature };
        by_reason.entry(reason).or_default().push(*failure);
    }
    for group in by_reason.into_values() {
        if group.len() > SEPARATE_MAX {
            lines.push(format!("  {label}: {}: {}", names_of(&group), group[0].omission.reason));
            continue;
        }
        for Failure { endpoint, omission: Omission { declaration, reason, .. } } in group {
            let args = join_names(&Vec::from_iter(declaration.args.keys().map(String::as_str)));
            let args = if args.is_empty() { args } else { format!("; args: {args}") };
            lines.push(format!(
                "  {label}: {} ({}{args}): {reason}",
                endpoint.name,
                endpoint.line()
            ));
        }
    }
    lines
}

/// Removes the failed creations and what they block from `failures`, and describes them. Those
/// that block the most come first.
fn take_creations(failures: &mut Vec<Failure<'_>>) -> Vec<String> {
    let mut creations = failures.clone();
    creations.retain(|Failure { endpoint, omission }| {
        let may_create = endpoint.method == "PUT" && is_item(endpoint) && omission.status != 404;
        suggests_creation(endpoint) || may_create
    });
    let count_blocked =
        |creation: &Endpoint| failures.iter().filter(|own| own.needs(creation)).count();
    creations.sort_by_cached_key(|own| {
        (Reverse(count_blocked(own.endpoint)), own.endpoint.method != "POST")
    });
    let (mut lines, mut count) = (Vec::new(), 0);
    for creation in creations {
        let is_own = |failure: &Failure<'_>| failure.endpoint.name == creation.endpoint.name;
        let is_blocked = creation.find_missing_id().is_some() || !failures.iter().any(is_own);
        if !is_blocked && count < CREATIONS_MAX {
            count += 1;
            failures.retain(|failure| !is_own(failure));
            let blocked =
                Vec::from_iter(failures.extract_if(.., |own| own.needs(creation.endpoint)));
            lines.extend(creation.describe_creation(&blocked));
        }
    }
    lines
}

impl ApiTrial<'_> {
    pub(super) fn describe_failures(&self) -> Vec<String> {
        let omitted = self.endpoints.iter().filter_map(|endpoint| {
            Some(Failure { endpoint, omission: self.progress.omitted.get(&endpoint.name)? })
        });
        let (left_out, mut failures): (Vec<_>, Vec<_>) =
            omitted.partition(|failure| failure.omission.has_succeeded);
        let is_denied = |failure: &Failure<'_>| matches!(failure.omission.status, 401 | 403);
        let denied = failures.iter().filter(|failure| is_denied(failure)).count();
        let mut lines = Vec::new();
        if denied > 0 && self.config.session.is_none() {
            lines.push(format!(
                "  {denied} got 401 or 403; to log in, see `squall help guide setup`"
            ));
        } else if 2 * denied > self.endpoints.len() {
            lines.push(format!("  {denied} got 401 or 403; check `config.session`"));
        }
        let is_harmful =
            |own: &mut Failure<'_>| self.progress.harmful.contains_key(&own.endpoint.name);
        let harmful = Vec::from_iter(failures.extract_if(.., is_harmful));
        lines.extend(take_creations(&mut failures));
        lines.extend(describe_by_reason("never succeeded", &harmful));
        lines.extend(describe_by_reason("left out", &left_out));
        let mut by_id = BTreeMap::<String, Vec<Failure<'_>>>::new();
        for failure in failures.extract_if(.., |failure| failure.find_missing_id().is_some()) {
            by_id.entry(failure.find_missing_id().unwrap_or_default()).or_default().push(failure);
        }
        let (reads, writes): (Vec<_>, Vec<_>) =
            failures.into_iter().partition(|failure| suggests_read(failure.endpoint));
        lines.extend(describe_by_reason("never succeeded", &writes));
        for (prefix, group) in by_id {
            lines.push(format!("  no operation gives an id for {prefix}: {}", names_of(&group)));
        }
        lines.extend(describe_by_reason("never succeeded", &reads));
        lines
    }
}
