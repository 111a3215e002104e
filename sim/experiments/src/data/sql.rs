//! Splits SQL into tokens, to find a statement's tables and its text without values.
//!
//! The results only order experiments and name their points, so they may be incomplete.

use std::collections::BTreeSet;

#[derive(Clone, Debug, PartialEq)]
enum Token {
    /// A keyword or an unquoted name, in lower case.
    Word(String),
    /// A quoted name, in lower case.
    Quoted(String),
    /// A literal or a parameter.
    Value,
    Symbol(char),
}

/// Returns the text after the first `end`, or nothing if there is none.
fn skip_past<'a>(text: &'a str, end: &str) -> &'a str {
    text.split_once(end).map_or("", |(_, rest)| rest)
}

/// Returns the text after a string literal, whose opening quote precedes `text`.
fn skip_string(text: &str) -> &str {
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => drop(characters.next()),
            '\'' if characters.as_str().starts_with('\'') => drop(characters.next()),
            '\'' => break,
            _ => {}
        }
    }
    characters.as_str()
}

fn split_word(text: &str) -> (&str, &str) {
    let end = text.find(|character: char| !character.is_alphanumeric() && character != '_');
    text.split_at(end.unwrap_or(text.len()))
}

/// Returns the token at the start of `text`, or `None` for a comment, and the text after it.
fn split_token(text: &str, first: char) -> (Option<Token>, &str) {
    let rest = &text[first.len_utf8()..];
    match first {
        '-' if rest.starts_with('-') => (None, skip_past(rest, "\n")),
        '/' if rest.starts_with('*') => (None, skip_past(rest, "*/")),
        '\'' => (Some(Token::Value), skip_string(rest)),
        '"' | '`' => {
            let (name, rest) = rest.split_once(first).unwrap_or((rest, ""));
            (Some(Token::Quoted(name.to_lowercase())), rest)
        }
        '$' => match split_word(rest) {
            (tag, after) if after.starts_with('$') => {
                (Some(Token::Value), skip_past(&after[1..], &format!("${tag}$")))
            }
            (_, after) => (Some(Token::Value), after),
        },
        '?' | '0'..='9' => (Some(Token::Value), split_word(rest).1),
        _ => match split_word(text) {
            ("", _) => (Some(Token::Symbol(first)), rest),
            (word, rest) => (Some(Token::Word(word.to_lowercase())), rest),
        },
    }
}

fn tokenize(statement: &str) -> Vec<Token> {
    let (mut tokens, mut text) = (Vec::new(), statement.trim_start());
    while let Some(first) = text.chars().next() {
        let (token, rest) = split_token(text, first);
        tokens.extend(token);
        text = rest.trim_start();
    }
    tokens
}

/// Returns a statement without its comments, and with one `?` for each list of values.
pub(crate) fn remove_values(statement: &str) -> String {
    let mut parts: Vec<String> = Vec::new();
    for token in tokenize(statement) {
        let part = match token {
            Token::Word(word) if ["true", "false", "null"].contains(&word.as_str()) => "?".into(),
            Token::Value => "?".into(),
            // Generated names, such as those of savepoints, differ in their digits.
            Token::Word(word) | Token::Quoted(word) => word.replace(char::is_numeric, ""),
            Token::Symbol(symbol) => symbol.to_string(),
        };
        if part == "?" && parts.ends_with(&["?".into(), ",".into()]) {
            parts.pop();
        } else {
            parts.push(part);
        }
    }
    parts.join(" ")
}

/// The tables of a statement, without their schemas.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Usage {
    pub(crate) reads: BTreeSet<String>,
    pub(crate) writes: BTreeSet<String>,
    /// Whether the statement has no table, but calls a function or a procedure.
    pub(crate) is_opaque: bool,
}

/// Returns the last part of the name at the start of `tokens`, and the tokens after the name.
fn split_name(tokens: &[Token]) -> Option<(&str, &[Token])> {
    match tokens {
        [Token::Word(word), rest @ ..] if ["only", "ignore", "table"].contains(&word.as_str()) => {
            split_name(rest)
        }
        [Token::Word(_) | Token::Quoted(_), Token::Symbol('.'), rest @ ..] => split_name(rest),
        [Token::Word(name) | Token::Quoted(name), rest @ ..] => Some((name, rest)),
        _ => None,
    }
}

/// Returns the names in a list such as `users u, teams AS t`.
fn list_names(mut tokens: &[Token]) -> Vec<String> {
    let mut names = Vec::new();
    while let Some((name, rest)) = split_name(tokens) {
        names.push(name.to_string());
        tokens = match rest {
            [Token::Symbol(','), rest @ ..]
            | [Token::Word(_) | Token::Quoted(_), Token::Symbol(','), rest @ ..] => rest,
            [Token::Word(word), _, Token::Symbol(','), rest @ ..] if word == "as" => rest,
            _ => break,
        };
    }
    names
}

pub(crate) fn find_tables(statement: &str) -> Usage {
    let (tokens, mut usage, mut previous) = (tokenize(statement), Usage::default(), "");
    for (index, token) in tokens.iter().enumerate() {
        let Token::Word(word) = token else { continue };
        let rest = &tokens[index + 1..];
        let name = || split_name(rest).map(|(name, _)| name.to_string());
        match (previous, word.as_str()) {
            // A row lock, or the second half of an upsert.
            ("for" | "do" | "key", "update") => {
                usage.reads.extend(usage.writes.iter().cloned());
            }
            (_, "update" | "truncate") | ("delete", "from") => {
                usage.reads.extend(name());
                usage.writes.extend(name());
            }
            (_, "into") => usage.writes.extend(name()),
            (_, "from" | "join" | "using") => usage.reads.extend(list_names(rest)),
            _ => {}
        }
        previous = word;
    }
    usage.is_opaque =
        usage.reads.is_empty() && usage.writes.is_empty() && tokens.contains(&Token::Symbol('('));
    usage
}

/// Returns true if a statement has the name `column` before its condition.
pub(crate) fn assigns(statement: &str, column: &str) -> bool {
    let is_condition = |token: &Token| matches!(token, Token::Word(word) if word == "where");
    let column = column.to_lowercase();
    let mut tokens = tokenize(statement).into_iter().take_while(|token| !is_condition(token));
    tokens.any(|token| matches!(token, Token::Word(name) | Token::Quoted(name) if name == column))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_are_found_in_the_dialects_of_orms() {
        for (statement, reads, writes) in [
            (
                r#"SELECT * FROM "public"."Users" u JOIN teams t ON a = b FOR UPDATE"#,
                "teams users",
                "",
            ),
            ("select 1 from a x, `b` AS y, c where note = 'it''s from d'", "a b c", ""),
            ("/* update a */ INSERT INTO notes (id) VALUES ($1) -- from b", "", "notes"),
            ("INSERT INTO a VALUES (?) ON DUPLICATE KEY UPDATE n = n + 1", "a", "a"),
            (
                "WITH old AS (DELETE FROM a RETURNING *) UPDATE ONLY b SET n = $$from c$$",
                "a b",
                "a b",
            ),
            ("BEGIN", "", ""),
        ] {
            let usage = find_tables(statement);
            let [own_reads, own_writes] =
                [usage.reads, usage.writes].map(|names| Vec::from_iter(names).join(" "));
            assert_eq!((&*own_reads, &*own_writes, usage.is_opaque), (reads, writes, false));
        }
        assert!(find_tables("select pg_advisory_lock(1)").is_opaque);
    }

    #[test]
    fn statements_that_differ_in_values_are_equal_without_them() {
        let one = "SELECT a FROM t WHERE due < '2025-01-01' AND id IN (1, 2) /* trace=1 */";
        let other = "select a from t where due < 'it\\'s' and id in ($1)";
        assert_eq!(remove_values(one), "select a from t where due < ? and id in ( ? )");
        assert_eq!(remove_values(one), remove_values(other));
    }

    #[test]
    fn truncated_statements_do_not_panic() {
        let statement = "é $a$ x $a$ 'b\\é' \"c\" `d` /* e */ -- f\n from g.h, $1 update é";
        for (end, _) in statement.char_indices() {
            find_tables(&statement[..end]);
            assert!(remove_values(&statement[..end]).len() <= 2 * end);
        }
    }
}
