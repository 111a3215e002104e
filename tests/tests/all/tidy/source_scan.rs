//! Line-based scanning of Rust source code that has been formatted by `rustfmt`.
//!
//! A function ends at the first closing brace with the same indentation as its signature.

/// The name, first line number and length of a function in a source file.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct FunctionInfo {
    pub(super) name: String,
    pub(super) line: usize,
    pub(super) lines: usize,
}

/// Returns every function in `text` that has a body.
pub(super) fn find_functions(text: &str) -> Vec<FunctionInfo> {
    let lines: Vec<&str> = text.lines().collect();
    let named = lines
        .iter()
        .enumerate()
        .filter_map(|(index, line)| Some((index, parse_function_name(line)?)));
    let measured = named.filter_map(|(index, name)| {
        let lines = function_length(&lines[index..])?;
        Some(FunctionInfo { name: name.to_string(), line: index + 1, lines })
    });
    measured.collect()
}

/// Returns the name of the function declared on `line`, if any.
fn parse_function_name(line: &str) -> Option<&str> {
    let code = line.trim_start();
    let (before, after) = code.split_once("fn ")?;
    let qualifiers =
        ["pub", "pub(crate)", "pub(super)", "const", "async", "unsafe", "extern", "\"C\""];
    let end = after.find(|character: char| !character.is_alphanumeric() && character != '_')?;
    let declares = before.split_whitespace().all(|token| qualifiers.contains(&token));
    (declares && end > 0).then(|| &after[..end])
}

/// Returns the length in lines of the function that starts at `lines[0]`, or `None` if it has no
/// body.
fn function_length(lines: &[&str]) -> Option<usize> {
    let indent = lines[0].len() - lines[0].trim_start().len();
    let head = lines.iter().position(|line| line.ends_with(['{', ';', '}']))?;
    if lines[head].ends_with(';') {
        return None;
    }
    if lines[head].ends_with('}') {
        return Some(head + 1);
    }
    let close = format!("{}}}", " ".repeat(indent));
    let body = lines[head + 1..].iter().position(|line| **line == close)?;
    Some(head + body + 2)
}

/// Returns the lines of code with their line numbers. Skips the contents of multi-line raw strings,
/// and lines that contain only a string literal. Those hold test data or recorded output, which
/// cannot be wrapped.
pub(super) fn code_lines(text: &str) -> Vec<(usize, &str)> {
    let mut in_raw_string = false;
    let mut lines = Vec::new();
    for (index, line) in text.lines().enumerate() {
        let is_lone_literal =
            line.trim_start().starts_with('"') && line.trim_end().ends_with(['"', ',']);
        if !in_raw_string && !is_lone_literal {
            lines.push((index + 1, line));
        }
        in_raw_string = match line.rfind("r#\"") {
            Some(opened) => !line[opened..].contains("\"#"),
            None => in_raw_string && !line.contains("\"#"),
        };
    }
    lines
}

#[test]
fn code_lines_skips_raw_strings_and_lone_literals() {
    let text = "let a = r#\"\nlong\n\"#;\n    \"alone\",\nlet b = 1;\n";
    let numbers: Vec<usize> = code_lines(text).into_iter().map(|(number, _)| number).collect();
    assert_eq!(numbers, [1, 5]);
}

/// Returns a `path:line: pattern` entry for every line of `text` that contains one of `patterns`.
pub(super) fn find_occurrences(path: &str, text: &str, patterns: &[String]) -> Vec<String> {
    let mut locations = Vec::new();
    for (index, line) in text.lines().enumerate() {
        let found = patterns.iter().filter(|pattern| line.contains(pattern.as_str()));
        locations.extend(found.map(|pattern| format!("{path}:{}: {pattern}", index + 1)));
    }
    locations
}

#[test]
fn function_length_ends_at_matching_brace() {
    let text = "impl X {
    fn one(&self) -> u8 { 1 }

    fn declared();

    pub(crate) const fn long(
        first: u8,
    ) {
        if first > 0 {
        }
    }
}
";
    let to_tuple = |FunctionInfo { name, line, lines }: FunctionInfo| (name, line, lines);
    let found: Vec<_> = find_functions(text).into_iter().map(to_tuple).collect();
    assert_eq!(found, [("one".to_string(), 2, 1), ("long".to_string(), 6, 6)]);
}
