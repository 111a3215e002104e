//! Finds the amounts that a request moves from one number to another, and checks their sums.

use super::masks::Masks;
use crate::data::{Key, Reply, State, child_field};
use serde_json::Value;
use squall_config::programs::plain_text;
use std::collections::BTreeMap;

/// Amounts are in millionths, so that the rounding errors of floats do not count.
const UNIT: i128 = 1_000_000;

/// A number in the response to a read, or all those of one field in a list.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Location {
    pub(crate) key: Key,
    pub(crate) field: String,
}

/// The numbers of a state, sorted within each location.
struct Numbers(BTreeMap<Location, Vec<i128>>);

/// Reads a number, or a text such as `"12.50"`. Protobuf's JSON writes large integers as texts.
fn parse_amount(value: &Value) -> Option<i128> {
    let text = plain_text(value);
    let (whole, fraction) = text.split_once('.').unwrap_or((&text, "0"));
    let fraction: f64 = format!("0.{fraction}").parse().ok().filter(|part| *part <= 1.0)?;
    let sign = if whole.starts_with('-') { -1 } else { 1 };
    let whole = i128::from(whole.parse::<i64>().ok()?);
    Some(whole * UNIT + sign * (fraction * UNIT as f64).round() as i128)
}

pub(crate) fn format_amount(amount: i128) -> String {
    let text = format!("{}.{:06}", amount.abs() / UNIT, amount.abs() % UNIT);
    text.trim_end_matches('0').trim_end_matches('.').to_string()
}

impl Numbers {
    fn new(masks: &Masks, state: &State) -> Numbers {
        let mut numbers = Numbers(BTreeMap::new());
        for (key, reply) in state.iter().filter(|(_, reply)| reply.is_success()) {
            numbers.add(masks, key, key.operation.clone(), reply.value());
        }
        numbers.0.values_mut().for_each(|values| values.sort_unstable());
        numbers
    }

    fn add(&mut self, masks: &Masks, key: &Key, field: String, value: &Value) {
        if let Some(items) = masks.items(&field, value) {
            items.into_iter().for_each(|item| self.add(masks, key, child_field(&field, "*"), item));
        } else if let Value::Object(members) = value {
            for (name, member) in members {
                self.add(masks, key, child_field(&field, name), member);
            }
        } else if let Some(amount) = parse_amount(value)
            && !masks.is_varying(&field)
            && !masks.is_skipped(&field)
        {
            self.0.entry(Location { key: key.clone(), field }).or_default().push(amount);
        }
    }

    fn values(&self, location: &Location) -> &[i128] {
        self.0.get(location).map_or(&[], Vec::as_slice)
    }

    /// A number that is absent counts as 0, since many encoders omit that value.
    fn sum(&self, location: &Location) -> i128 {
        self.values(location).iter().sum()
    }
}

/// A request moves `amount` from one location to another, or between two items of one list.
pub(crate) struct Transfer {
    pub(crate) locations: Vec<Location>,
    pub(crate) amount: i128,
}

/// A transfer whose numbers no longer have their sum.
pub(crate) struct WrongSum {
    pub(crate) transfer: Transfer,
    /// The amount that has been created, which is negative if one is lost.
    pub(crate) excess: i128,
}

/// The numbers without a request and with it, both without a fault.
pub(crate) struct Amounts<'a> {
    masks: &'a Masks,
    states: [&'a State; 2],
    before: Numbers,
    after: Numbers,
    /// The locations that a restart changes.
    volatile: Vec<Location>,
}

/// Returns the values of `values` that `others` lacks, with their repetitions.
fn subtract(values: &[i128], others: &[i128]) -> Vec<i128> {
    let mut rest = values.to_vec();
    for other in others {
        if let Some(index) = rest.iter().position(|value| value == other) {
            rest.remove(index);
        }
    }
    rest
}

impl<'a> Amounts<'a> {
    pub(crate) fn new(masks: &'a Masks, before: &'a State, after: &'a State) -> Amounts<'a> {
        let states = [before, after];
        let [before, after] = states.map(|state| Numbers::new(masks, state));
        Amounts { masks, states, before, after, volatile: Vec::new() }
    }

    /// Ignores the numbers that differ in `restarted`, the state after the request and a restart.
    pub(crate) fn ignore_reset(&mut self, restarted: &State) {
        let restarted = Numbers::new(self.masks, restarted);
        let all = self.before.0.keys().chain(self.after.0.keys());
        let reset =
            all.filter(|location| restarted.values(location) != self.after.values(location));
        self.volatile = reset.cloned().collect();
    }

    /// Returns the amount that moves between two items of a list whose sum stays the same.
    fn find_moved_within(&self, location: &Location) -> Option<i128> {
        let [old, new] = [&self.before, &self.after].map(|numbers| numbers.values(location));
        let (removed, added) = (subtract(old, new), subtract(new, old));
        let ([low, high], [first, _]) = (&removed[..], &added[..]) else { return None };
        // The items have no identity, so either old value can have become the first new one.
        Some((first - low).abs().min((first - high).abs()))
    }

    /// Lists the transfers between numbers that exist with and without the request, and in `state`.
    fn list_transfers(&self, state: &State, actual: &Numbers) -> Vec<Transfer> {
        let mut changes = BTreeMap::new();
        for location in self.before.0.keys().chain(self.after.0.keys()) {
            let was_read = |state: &State| state.get(&location.key).is_some_and(Reply::is_success);
            let [old, new, found] =
                [&self.before, &self.after, actual].map(|numbers| numbers.values(location));
            let is_listed = location.field.split('/').any(|part| part == "*");
            if self.states.into_iter().chain([state]).all(was_read)
                && old != new
                && (!is_listed || old.len() == new.len() && old.len() == found.len())
                && !self.volatile.contains(location)
            {
                changes.insert(location, self.after.sum(location) - self.before.sum(location));
            }
        }
        let mut transfers = Vec::new();
        for (&source, &change) in &changes {
            if change == 0 {
                let amount = self.find_moved_within(source);
                transfers.extend(
                    amount.map(|amount| Transfer { locations: vec![source.clone()], amount }),
                );
            }
            for (&target, &amount) in &changes {
                if amount > 0 && amount == -change {
                    transfers
                        .push(Transfer { locations: vec![source.clone(), target.clone()], amount });
                }
            }
        }
        // A change of 1 may be a pair of counters.
        transfers.retain(|transfer| transfer.amount != UNIT);
        transfers
    }

    /// Returns a transfer whose sum is wrong in `state`, unless another number has the difference.
    pub(crate) fn find_wrong_sum(&self, state: &State) -> Option<WrongSum> {
        let actual = Numbers::new(self.masks, state);
        let measure = |transfer: Transfer| {
            let change = |location| actual.sum(location) - self.before.sum(location);
            WrongSum { excess: transfer.locations.iter().map(change).sum(), transfer }
        };
        let mut sums = Vec::from_iter(self.list_transfers(state, &actual).into_iter().map(measure));
        let is_held = |sum: &WrongSum| {
            let mut others =
                actual.0.keys().filter(|location| !sum.transfer.locations.contains(location));
            others.any(|location| {
                let value = actual.sum(location);
                value != self.before.sum(location)
                    && value - self.after.sum(location) == -sum.excess
            })
        };
        // Of several numbers that change by one amount, some may only be statistics.
        let kept = sums.iter().filter(|sum| sum.excess == 0 || is_held(sum));
        let kept = Vec::from_iter(kept.map(|sum| sum.transfer.amount));
        sums.retain(|sum| !kept.contains(&sum.transfer.amount));
        sums.into_iter().next()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::Class;
    use serde_json::json;

    /// Returns the excess in the last of three responses: without a request, with it, and judged.
    fn find_excess(bodies: [Value; 3]) -> Option<f64> {
        let [before, after, actual] = bodies.map(|body| {
            let key = Key { operation: "read".to_string(), ..Key::default() };
            State::from([(key, Reply { class: Class::Succeeded, body, ..Reply::default() })])
        });
        let masks = Masks::default();
        let sum = Amounts::new(&masks, &before, &after).find_wrong_sum(&actual)?;
        Some(sum.excess as f64 / UNIT as f64)
    }

    #[test]
    fn sum_of_two_numbers_is_kept() {
        let after_moving_ten = |left: i64, right: i64, frozen: i64| {
            let states = [(100, 100, 0), (90, 110, 0), (left, right, frozen)];
            find_excess(
                states.map(|(left, right, frozen)| json!({ "a": left, "b": right, "c": frozen })),
            )
        };
        assert_eq!(after_moving_ten(90, 100, 0), Some(-10.0));
        assert_eq!(after_moving_ten(90, 120, 0), Some(10.0));
        assert_eq!(after_moving_ten(90, 100, 3), Some(-10.0));
        assert_eq!(after_moving_ten(90, 100, 10), None);
        assert_eq!(after_moving_ten(80, 120, 0), None);
    }

    #[test]
    fn amounts_may_be_texts_fractions_omitted_or_in_one_list() {
        let texts = [json!({ "a": "0.3" }), json!({ "a": 0.1, "b": "0.20" }), json!({ "a": 0.1 })];
        assert_eq!(find_excess(texts), Some(-0.2));
        assert_eq!(parse_amount(&json!(-0.1 - 0.2)), parse_amount(&json!("-0.3")));
        assert_eq!(find_excess([json!([50, 70]), json!([80, 40]), json!([70, 40])]), Some(-10.0));
        assert_eq!(format_amount(-2_500_000) + " " + &format_amount(10 * UNIT), "2.5 10");
    }

    #[test]
    fn counters_statistics_and_new_items_are_no_transfers() {
        let pair = |[left, right]: [i64; 2]| json!({ "a": left, "b": right });
        assert_eq!(find_excess([[5, 0], [4, 1], [4, 0]].map(pair)), None);
        assert_eq!(find_excess([json!([5, 9]), json!([4, 10]), json!([4, 9])]), None);
        let with_total = [[100, 0, 0], [90, 10, 10], [90, 10, 0]];
        let to_body =
            |[left, right, total]: [i64; 3]| json!({ "a": left, "b": right, "sent": total });
        assert_eq!(find_excess(with_total.map(to_body)), None);
        let orders = |stock: i64, items: &[i64]| json!({ "stock": stock, "orders": items });
        assert_eq!(find_excess([orders(9, &[]), orders(6, &[3]), orders(6, &[])]), None);
    }

    #[test]
    fn ledger_holds_no_amount() {
        let bank =
            |left: i64, right: i64, ledger: &[i64]| json!({ "a": left, "b": right, "log": ledger });
        let states = [bank(50, 0, &[]), bank(40, 10, &[-10, 10]), bank(30, 10, &[-10, -10, 10])];
        assert_eq!(find_excess(states), Some(-10.0));
    }
}
