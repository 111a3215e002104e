//! Interns non-numeric values as large integers for models that only support numbers, and restores
//! the original values in output.

use crate::fixed::Interner;
use crate::format::{Call, Datum, Outcome};

/// The first integer reserved for interned values.
const FIRST: u64 = 1 << 62;

/// The interned values, numbered from [`FIRST_ID`].
#[derive(Default)]
pub(crate) struct Names(Interner<Datum>);

/// Which parts of a value are interned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Named {
    /// Intern nothing, because the model supports strings or never receives any.
    Nothing,
    /// Intern each non-numeric element of the value.
    Parts,
    /// Intern the value as a whole, unless it is a number.
    Whole,
}

impl Names {
    /// Replaces the non-numeric values in `call` with integer ids.
    pub(crate) fn replace(&mut self, call: &mut Call, named: Named) {
        if named == Named::Nothing {
            return;
        }
        self.number(&mut call.value, named);
        if let Outcome::Ok { value, .. } | Outcome::Fail { value, .. } = &mut call.outcome {
            self.number(value, named);
        }
    }

    fn number(&mut self, datum: &mut Datum, named: Named) {
        match datum {
            Datum::Nil | Datum::Bool(_) => return,
            Datum::Number(0..) if datum.number().is_some_and(|number| number < FIRST) => return,
            Datum::List(items) if named == Named::Parts => {
                items.iter_mut().for_each(|item| self.number(item, named));
                return;
            }
            _ => {}
        }
        let value = std::mem::replace(datum, Datum::Nil);
        *datum = Datum::Number(FIRST as i64 + i64::from(self.0.intern(value)));
    }

    /// Returns true if no value has been interned.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.len() == 0
    }

    /// Replaces the integer ids in `text` with the original values.
    pub(crate) fn spell(&self, text: &str) -> String {
        let mut spelled = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(start) = rest.find(|letter: char| letter.is_ascii_digit()) {
            let (before, from) = rest.split_at(start);
            let end = from.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(from.len());
            let (digits, after) = from.split_at(end);
            spelled += before;
            match digits.parse().ok().and_then(|number: u64| self.name(number)) {
                Some(name) => spelled += &name,
                None => spelled += digits,
            }
            rest = after;
        }
        spelled + rest
    }

    fn name(&self, number: u64) -> Option<String> {
        let id = u32::try_from(number.checked_sub(FIRST)?).ok()?;
        ((id as usize) < self.0.len()).then(|| self.0.get(id).held())?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_come_back_as_they_were() {
        let mut names = Names::default();
        let mut value = Datum::List(vec![Datum::Text("job 7".into()), Datum::Number(-3)]);
        let plain = Datum::Number(7);
        names.number(&mut value, Named::Parts);
        let numbers: Vec<u64> = value.list().unwrap_or_default().iter().map(known).collect();
        assert!(numbers[0] >= FIRST && numbers[0] != numbers[1]);
        let said = format!("Put {} and {} and {plain}", numbers[0], numbers[1]);
        assert_eq!(names.spell(&said), "Put job 7 and -3 and 7");
    }

    fn known(datum: &Datum) -> u64 {
        datum.number().expect("the datum is a number")
    }
}
