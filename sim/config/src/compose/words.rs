//! Splits a command into words as Compose does, which differs from a shell: `#` starts no comment,
//! and an operator such as `&&` ends the command.

use super::ComposeError;
use crate::yaml::{Node, Remarks, Value};

/// Reads `command` or `entrypoint`.
pub(super) fn read(node: Node, remarks: &mut Remarks) -> Result<Vec<String>, ComposeError> {
    let Value::Text(text) = &node.value else {
        let word = |item: Node| match item.value {
            Value::Text(word) => Ok(word),
            _ => Err(item.expected("a string in quotes")),
        };
        return node.into_list()?.into_iter().map(word).collect();
    };
    let (words, rest) = split(text).map_err(|problem| node.at.error(problem))?;
    if !rest.is_empty() {
        remarks.note(&node.at, format!("Compose runs no shell, and ignores `{}`", rest.trim()));
    }
    Ok(words)
}

/// Returns the words, and the text from the first operator on.
fn split(text: &str) -> Result<(Vec<String>, &str), &'static str> {
    let (mut words, mut word) = (Vec::new(), None::<String>);
    // The character that closes the open quote or substitution.
    let mut closer = None;
    let mut chars = text.char_indices();
    while let Some((index, c)) = chars.next() {
        let literal = match (closer, c) {
            (Some(quote @ ('\'' | '"')), _) if c == quote => closer.take().and(None),
            (Some('\''), _) => Some(c),
            (_, '\\') => match chars.next().ok_or("the command ends with a backslash")?.1 {
                'n' => Some('\n'),
                't' => Some('\t'),
                escaped => Some(escaped),
            },
            (Some(_), _) => {
                closer = closer.filter(|closer| *closer != c);
                Some(c)
            }
            (None, ' ' | '\t' | '\r' | '\n') => {
                words.extend(word.take());
                continue;
            }
            (None, '\'' | '"' | '`') => {
                closer = Some(c);
                (c == '`').then_some(c)
            }
            (None, '(') if text[..index].ends_with('$') => {
                closer = Some(')');
                Some(c)
            }
            (None, '(' | ')') => return Err("the command has a parenthesis outside quotes"),
            (None, ';' | '&' | '|' | '<' | '>') => {
                let is_descriptor = |word: &String| word.starts_with(|c: char| c.is_ascii_digit());
                words.extend(word.filter(|word| c != '>' || !is_descriptor(word)));
                return Ok((words, &text[index..]));
            }
            (None, _) => Some(c),
        };
        word.get_or_insert_default().extend(literal);
    }
    if closer.is_some() {
        return Err("the command has an open quote");
    }
    words.extend(word);
    Ok((words, ""))
}
