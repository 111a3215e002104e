//! Seeded, structure-aware mutations of JSON documents.

use serde_json::{Value, json};
use squall_engine::stream::{Stream, StreamKind};

/// Strings to substitute for JSON values. Each is nearly valid for some field.
const EDGE_CASE_STRINGS: [&str; 16] = [
    "",
    "0",
    "18446744073709551615",
    "18446744073709551616",
    "n99",
    "c99",
    "c1.99999999999",
    "0s",
    "1ns",
    "2000000h",
    "5s..1s",
    "101%",
    "../x",
    "passed",
    "running",
    "é\u{1b}[31m\n\u{fffe}",
];

pub(super) struct Mutator(Stream);

impl Mutator {
    pub(super) fn new(seed: u64) -> Mutator {
        Mutator(Stream::named(seed, StreamKind::Fault, "mutation"))
    }

    pub(super) fn random_below(&mut self, bound: usize) -> usize {
        self.0.below(bound as u64) as usize
    }

    pub(super) fn pick_random<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.random_below(items.len())]
    }

    /// Mutates one random value in `document` and returns a description of the change.
    pub(super) fn mutate(&mut self, document: &mut Value) -> String {
        let mut pointers = Vec::new();
        collect_pointers(document, "", &mut pointers);
        // An id or name copied from elsewhere in the document is a plausible corruption.
        let other =
            document.pointer(self.pick_random(&pointers).as_str()).expect("pointer exists").clone();
        // Choose a key first, then an element with that key. Otherwise, nearly all mutations would
        // land in long arrays.
        let without_indices = |pointer: &String| pointer.replace(char::is_numeric, "");
        let mut keys: Vec<String> = pointers.iter().map(without_indices).collect();
        keys.sort();
        keys.dedup();
        let key = self.pick_random(&keys);
        pointers.retain(|pointer| without_indices(pointer) == *key);
        let pointer = self.pick_random(&pointers);
        let value = document.pointer_mut(pointer).expect("pointer exists");
        match value {
            _ if self.random_below(8) == 0 => {
                *value = self.pick_random(&[Value::Null, other]).clone()
            }
            Value::Null => *value = self.mutate_number(0),
            Value::Bool(flag) => *flag = !*flag,
            Value::Number(number) => *value = self.mutate_number(number.as_u64().unwrap_or(0)),
            Value::String(_) if other.is_string() && self.random_below(2) == 0 => *value = other,
            Value::String(text) => *text = (*self.pick_random(&EDGE_CASE_STRINGS)).to_string(),
            Value::Array(items) => _ = self.mutate_list(items),
            Value::Object(fields) => {
                let keys: Vec<String> = fields.keys().cloned().chain(["odd".into()]).collect();
                let key = self.pick_random(&keys);
                if fields.remove(key).is_none() {
                    fields.insert(key.clone(), json!(1));
                }
            }
        }
        format!("{pointer} = {:.200}", value.to_string())
    }

    /// Removes, duplicates, swaps or truncates items, and returns a description of the change.
    pub(super) fn mutate_list<T: Clone>(&mut self, items: &mut Vec<T>) -> String {
        if items.is_empty() {
            return "nothing".to_string();
        }
        let (first, second) = (self.random_below(items.len()), self.random_below(items.len()));
        let action = *self.pick_random(&["remove", "repeat", "swap", "truncate"]);
        match action {
            "remove" => _ = items.remove(first),
            "repeat" => items.insert(second, items[first].clone()),
            "swap" => items.swap(first, second),
            _ => items.truncate(first),
        }
        format!("{action} {first} ({second})")
    }

    fn mutate_number(&mut self, old: u64) -> Value {
        let near = [0, 1, old.wrapping_sub(1), old.wrapping_add(1), old.wrapping_add(7), old / 2];
        // Client ids start at 2^31.
        let far = [1 << 31, (1 << 31) + 99, u32::MAX.into(), 1 << 40, i64::MAX as u64, u64::MAX];
        let numbers = if self.random_below(2) == 0 { near } else { far };
        json!(self.pick_random(&numbers))
    }
}

fn collect_pointers(value: &Value, pointer: &str, all: &mut Vec<String>) {
    all.push(pointer.to_string());
    if let Value::Object(fields) = value {
        for (key, value) in fields {
            let key = key.replace('~', "~0").replace('/', "~1");
            collect_pointers(value, &format!("{pointer}/{key}"), all);
        }
    }
    for (index, value) in value.as_array().into_iter().flatten().enumerate() {
        collect_pointers(value, &format!("{pointer}/{index}"), all);
    }
}
