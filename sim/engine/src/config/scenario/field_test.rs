//! The `field` key of a trigger: the name of a view's field, with an optional comparison.

use crate::base::view::View;
use std::cmp::Ordering;

/// A parsed `field`, such as `term`, `leader=n3` or `commit>=200`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FieldTest<'a> {
    pub(crate) name: &'a str,
    operator: Operator,
    operand: &'a str,
}

#[derive(Clone, Copy, Debug)]
enum Operator {
    Exists,
    Equal,
    NotEqual,
    /// Compares numbers. The test passes if the function accepts the resulting `Ordering`.
    Order(fn(Ordering) -> bool),
}

impl<'a> FieldTest<'a> {
    pub(crate) fn parse(text: &'a str) -> FieldTest<'a> {
        // Split at the first `=`, so that `<` and `>` in `n1->n2=<idle>` are not operators.
        let (name, operator, operand) = if let Some((left, operand)) = text.split_once('=') {
            if let Some(name) = left.strip_suffix('>') {
                (name, Operator::Order(Ordering::is_ge), operand)
            } else if let Some(name) = left.strip_suffix('<') {
                (name, Operator::Order(Ordering::is_le), operand)
            } else if let Some(name) = left.strip_suffix('!') {
                (name, Operator::NotEqual, operand)
            } else {
                (left, Operator::Equal, operand)
            }
        } else if let Some((name, operand)) = text.split_once('<') {
            (name, Operator::Order(Ordering::is_lt), operand)
        } else if let Some((name, operand)) = text.split_once('>') {
            (name, Operator::Order(Ordering::is_gt), operand)
        } else {
            (text, Operator::Exists, "")
        };
        FieldTest { name: name.trim(), operator, operand: operand.trim() }
    }

    /// Returns an error message if the test is malformed.
    pub(super) fn syntax_error(&self) -> Option<String> {
        let FieldTest { name, operator, operand } = *self;
        // Detects mistyped operators, as in `term==5` and `term=>5`.
        let has_second_operator = operand.strip_prefix(['=', '<', '>']).is_some_and(is_number);
        if name.is_empty() {
            Some("`field` must begin with the name of a field".to_string())
        } else if has_second_operator {
            Some("unknown operator; expected `=`, `!=`, `<`, `<=`, `>` or `>=`".to_string())
        } else if matches!(operator, Operator::Order(_)) && !is_number(operand) {
            Some(format!("`{operand}` is not a number; only `=` and `!=` compare text"))
        } else {
            None
        }
    }

    /// Returns true for `!=`, `<`, `<=`, `>` and `>=`. It is an error if their field never appears
    /// in a view. `=` is excluded, because it may test a field that never appears.
    pub(crate) fn is_comparison(&self) -> bool {
        matches!(self.operator, Operator::NotEqual | Operator::Order(_))
    }

    pub(crate) fn value<'v>(&self, view: &'v View) -> Option<&'v str> {
        view.fields().find(|(name, _)| *name == self.name).map(|(_, value)| value)
    }

    /// Returns `None` if the view lacks the field, or has text where a number is needed.
    pub(crate) fn evaluate(&self, view: &View) -> Option<bool> {
        let value = self.value(view)?;
        match self.operator {
            Operator::Exists => Some(true),
            Operator::Equal => Some(value == self.operand),
            Operator::NotEqual => Some(value != self.operand),
            Operator::Order(accepts) => compare_numbers(value.trim(), self.operand).map(accepts),
        }
    }
}

fn is_number(text: &str) -> bool {
    text.trim().parse().is_ok_and(f64::is_finite)
}

fn compare_numbers(left: &str, right: &str) -> Option<Ordering> {
    // Try integers first, because an `f64` cannot tell large integers apart.
    if let (Ok(left), Ok(right)) = (left.parse::<i128>(), right.parse::<i128>()) {
        return Some(left.cmp(&right));
    }
    left.parse::<f64>().ok()?.partial_cmp(&right.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operators_compare_numbers_by_value_and_text_exactly() {
        let fields = [("n", "10"), ("big", "18446744073709551615"), ("a->b", "<idle>")];
        let view = View::from_fields("", fields);
        for (want, tests) in [
            (Some(true), "n,n=10,n!=9,n>9,n >= 10,n<=10,n<10.5,n>-1"),
            (Some(true), "big>18446744073709551614,a->b=<idle>"),
            (Some(false), "n=9,n!=10,n>10,n>=11,n<10,n<=9"),
            (None, "m,m!=1,m<1,a->b>=1"),
        ] {
            for text in tests.split(',') {
                let test = FieldTest::parse(text);
                assert_eq!((test.syntax_error(), test.evaluate(&view)), (None, want), "{text}");
            }
        }
    }
}
