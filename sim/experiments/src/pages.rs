//! What experiments do about HTML pages: their one-time messages, and their masks.

use crate::masks::{MASKED, child_field};
use crate::script::ScriptCaller;
use crate::trial::State;
use crate::{Call, Masks, Reply};
use serde_json::{Map, Value};

/// Returns the texts of a reply, if that has the fields of a page.
fn texts_of(reply: &Reply) -> Option<&Map<String, Value>> {
    let members = reply.body.as_object().filter(|members| members.len() == 2)?;
    members.get("text")?.as_object().filter(|_| reply.body["input"].is_object())
}

/// Sends the reads of one observation. A message such as "Saved" is shown once, and of two
/// concurrent requests only one may leave its message. So the first read of a page is discarded,
/// until one has taken the messages.
#[derive(Default)]
pub(crate) struct Reader {
    has_taken_messages: bool,
}

impl Reader {
    pub(crate) fn read(&mut self, caller: &mut ScriptCaller<'_>, call: &Call) -> Reply {
        let first = caller.send(call);
        let Some(before) = texts_of(&first).filter(|_| !self.has_taken_messages) else {
            return first;
        };
        let second = caller.send(call);
        self.has_taken_messages = texts_of(&second)
            .is_some_and(|after| before.keys().any(|key| !after.contains_key(key)));
        second
    }
}

/// Returns true if some reads have succeeded, and the masks leave nothing of any of them.
pub(crate) fn is_masked_whole(masks: &Masks, state: &State) -> bool {
    let mut reads = state.iter().filter(|(_, reply)| reply.is_success()).peekable();
    reads.peek().is_some()
        && reads.all(|(key, reply)| {
            let is_skipped = |part| masks.is_skipped(&child_field(&key.operation, part));
            masks.is_skipped(&key.operation)
                || masks.normalize(&key.operation, reply.value()) == MASKED
                || texts_of(reply).is_some() && is_skipped("text") && is_skipped("input")
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Class;
    use crate::masks::Relation;
    use crate::trial::Key;
    use serde_json::json;

    #[test]
    fn token_masks_a_text_whole_but_not_the_fields_of_a_page() {
        let as_text = |token: &str| json!(format!("milk {token}"));
        let as_fields =
            |token: &str| json!({ "text": { "p": ["milk"] }, "input": { "a": [token] } });
        for (bodies, expected) in
            [(["a", "b"].map(as_text), true), (["a", "b"].map(as_fields), false)]
        {
            let [one, other] = bodies.map(|body| {
                let key = Key { operation: "page".to_string(), ..Key::default() };
                State::from([(key, Reply { class: Class::Succeeded, body, ..Reply::default() })])
            });
            let mut masks = Masks::default();
            masks.learn(Relation::Repetition, &one, &other);
            assert_eq!(is_masked_whole(&masks, &one), expected);
        }
    }
}
