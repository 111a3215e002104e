//! The defaults of a Compose project that has `config.rollout`.

use super::service::Service;
use crate::programs::rollout::{UpdateOrder, list_entries, split_entry};
use crate::yaml::{Node, Value};

/// The time before a rollout, its pause before a rollback, and the calm, in seconds.
const FIXED_SECONDS: u64 = 16;
/// The time for a batch to stop and become ready, besides its grace period.
const BATCH_SECONDS: u64 = 5;
const DEFAULT_GRACE_SECONDS: u64 = 10;

fn items_of(node: Option<&Node>) -> &[Node] {
    if let Some(Value::List(items)) = node.map(|it| &it.value) { items } else { &[] }
}

/// Returns the entries of `config.rollout`, from `x-squall` and from the command line.
fn list_all(overrides: Option<&Node>, sets: &[String]) -> Vec<String> {
    let items = items_of(overrides.and_then(|it| it.get("config")?.get("rollout")));
    let texts = items.iter().filter_map(|it| it.text().ok()).map(String::from);
    texts.chain(list_entries(sets)).collect()
}

pub(super) fn is_planned(overrides: Option<&Node>, sets: &[String]) -> bool {
    let faults = items_of(overrides.and_then(|it| it.get("faults")));
    !list_all(overrides, sets).is_empty() || faults.iter().any(|it| it.get("rollout").is_some())
}

/// Removes the default faults, and makes the run long enough for a rollout and its rollback.
pub(super) fn adapt_defaults(
    scenario: &mut Node,
    services: &[Service],
    overrides: Option<&Node>,
    sets: &[String],
) {
    let entries = list_all(overrides, sets);
    if entries.is_empty() {
        return;
    }
    if overrides.is_none_or(|it| it.get("chaos").is_none()) {
        scenario.remove("chaos");
    }
    let mut seconds = FIXED_SECONDS;
    for Service { name, replicas, update, stop_timeout, .. } in services {
        if entries.iter().any(|it| split_entry(it).0 == name) {
            let batches = replicas.div_ceil(update.batch_size(*replicas as usize) as u32)
                + u32::from(update.order == UpdateOrder::StartFirst);
            let grace = stop_timeout.map_or(DEFAULT_GRACE_SECONDS, |it| it.as_secs());
            let delay = update.delay.as_nanos().div_ceil(1_000_000_000);
            seconds += 2 * u64::from(batches) * (BATCH_SECONDS + grace + delay);
        }
    }
    let duration = scenario.with_text(&format!("{seconds}s"));
    super::overlay(scenario, duration.under("duration").under("scenario"));
}
