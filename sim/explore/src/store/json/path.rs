//! Paths to values in a JSON document, used to report line numbers for errors found after parsing.

use serde::de::{self, DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor};
use std::fmt;

/// The keys and array indices that lead to a value, formatted like `groups[0].stem`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct JsonPath(Vec<String>);

impl JsonPath {
    /// Parses a formatted path. Keys must not contain dots or brackets.
    pub(crate) fn parse(text: &str) -> JsonPath {
        let segments = text.split(['.', '[', ']']).filter(|segment| !segment.is_empty());
        JsonPath(segments.map(str::to_string).collect())
    }

    pub(crate) fn join(&self, segment: impl fmt::Display) -> JsonPath {
        JsonPath(self.0.iter().cloned().chain([segment.to_string()]).collect())
    }

    pub(crate) fn segments(&self) -> &[String] {
        &self.0
    }

    /// Returns the line and column of the value in `text`. If the value is absent, returns the
    /// position of the nearest enclosing value.
    pub(crate) fn locate(&self, text: &str) -> (usize, usize) {
        for length in (1..=self.0.len()).rev() {
            let mut reader = serde_json::Deserializer::from_str(text);
            // serde_json reports positions only in errors, so the search deliberately fails when it
            // reaches its target.
            if let Err(error) = PathSearch(&self.0[..length]).deserialize(&mut reader)
                && error.is_data()
            {
                return (error.line(), error.column());
            }
        }
        (1, 1)
    }
}

impl fmt::Display for JsonPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (depth, segment) in self.0.iter().enumerate() {
            if segment.parse::<u64>().is_ok() {
                write!(f, "[{segment}]")?;
            } else {
                write!(f, "{}{segment}", if depth == 0 { "" } else { "." })?;
            }
        }
        Ok(())
    }
}

/// A validation error for a JSON value that has the correct type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InvalidValue {
    pub(crate) path: JsonPath,
    pub(crate) message: String,
}

impl InvalidValue {
    pub(crate) fn new(
        path: JsonPath,
        expected: impl fmt::Display,
        found: impl fmt::Display,
    ) -> InvalidValue {
        InvalidValue { message: format!("{path}: expected {expected}, found {found}"), path }
    }
}

/// A deserializer visitor that follows the remaining path segments and returns an error at the
/// target value.
struct PathSearch<'a>(&'a [String]);

impl<'de> DeserializeSeed<'de> for PathSearch<'_> {
    type Value = ();

    fn deserialize<D: de::Deserializer<'de>>(self, reader: D) -> Result<(), D::Error> {
        if self.0.is_empty() {
            return Err(de::Error::custom("found"));
        }
        reader.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for PathSearch<'_> {
    type Value = ();

    // The search also fails if it reaches a scalar before the end of the path. The error then gives
    // the position of that scalar, which is the nearest enclosing value.
    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or a list")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(key) = map.next_key::<String>()? {
            if key == self.0[0] {
                map.next_value_seed(PathSearch(&self.0[1..]))?;
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        let wanted = self.0[0].parse::<usize>().ok();
        for index in 0.. {
            let has_more = if wanted == Some(index) {
                list.next_element_seed(PathSearch(&self.0[1..]))?.is_some()
            } else {
                list.next_element::<IgnoredAny>()?.is_some()
            };
            if !has_more {
                break;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::JsonPath;

    #[test]
    fn locate_finds_value_or_nearest_ancestor() {
        let text = "{\n\"a\": [\n1,\n{\n\"b\": 2,\n\"c\": {\n}\n}\n],\n\"d\": 3\n}";
        let line = |path: &str| JsonPath::parse(path).locate(text).0;
        let paths = ["a", "a[0]", "a[1]", "a[1].b", "a[1].c", "d", "a[1].x", "a[7]", "d.e", "x"];
        assert_eq!(paths.map(line), [2, 3, 4, 5, 6, 10, 4, 2, 10, 1]);
        assert_eq!(JsonPath::parse("a[1].b").to_string(), "a[1].b");
    }
}
