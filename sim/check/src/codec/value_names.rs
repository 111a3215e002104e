//! Interns non-numeric values as large integers for models that only support numbers, and restores
//! the original values in output.

use crate::format::{Call, Datum, Outcome};
use crate::internal::Interner;

/// The first integer reserved for interned values.
const FIRST_ID: u64 = 1 << 62;

/// The interned values, numbered from [`FIRST_ID`].
#[derive(Default)]
pub(crate) struct ValueNames(Interner<Datum>);

/// Which parts of a value are interned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InternMode {
    /// Intern nothing, because the model supports strings or never receives any.
    Nothing,
    /// Intern each non-numeric element of the value.
    Elements,
    /// Intern the value as a whole, unless it is a number.
    Whole,
}

impl ValueNames {
    /// Replaces the non-numeric values in `call` with integer ids.
    pub(crate) fn intern_call(&mut self, call: &mut Call, mode: InternMode) {
        if mode == InternMode::Nothing {
            return;
        }
        self.intern_datum(&mut call.value, mode);
        if let Outcome::Ok { value, .. } | Outcome::Fail { value, .. } = &mut call.outcome {
            self.intern_datum(value, mode);
        }
    }

    fn intern_datum(&mut self, datum: &mut Datum, mode: InternMode) {
        match datum {
            Datum::Nil | Datum::Bool(_) => return,
            Datum::Number(0..) if datum.number().is_some_and(|number| number < FIRST_ID) => return,
            Datum::List(items) if mode == InternMode::Elements => {
                items.iter_mut().for_each(|item| self.intern_datum(item, mode));
                return;
            }
            _ => {}
        }
        let value = std::mem::replace(datum, Datum::Nil);
        *datum = Datum::Number(FIRST_ID as i64 + i64::from(self.0.intern(value)));
    }

    /// Returns true if no value has been interned.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.len() == 0
    }

    /// Replaces the integer ids in `text` with the original values.
    pub(crate) fn restore(&self, text: &str) -> String {
        let mut restored = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(start) = rest.find(|c: char| c.is_ascii_digit()) {
            let (before, from) = rest.split_at(start);
            let end = from.find(|c: char| !c.is_ascii_digit()).unwrap_or(from.len());
            let (digits, after) = from.split_at(end);
            restored += before;
            match digits.parse().ok().and_then(|number: u64| self.lookup_name(number)) {
                Some(name) => restored += &name,
                None => restored += digits,
            }
            rest = after;
        }
        restored + rest
    }

    fn lookup_name(&self, number: u64) -> Option<String> {
        let id = u32::try_from(number.checked_sub(FIRST_ID)?).ok()?;
        ((id as usize) < self.0.len()).then(|| self.0.get(id).to_register_value())?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restore_recovers_interned_values() {
        let mut names = ValueNames::default();
        let mut value = Datum::List(vec![Datum::Text("job 7".into()), Datum::Number(-3)]);
        let plain = Datum::Number(7);
        names.intern_datum(&mut value, InternMode::Elements);
        let numbers: Vec<u64> =
            value.list().unwrap_or_default().iter().map(expect_number).collect();
        assert!(numbers[0] >= FIRST_ID && numbers[0] != numbers[1]);
        let message = format!("Put {} and {} and {plain}", numbers[0], numbers[1]);
        assert_eq!(names.restore(&message), "Put job 7 and -3 and 7");
    }

    fn expect_number(datum: &Datum) -> u64 {
        datum.number().expect("the datum is a number")
    }
}
