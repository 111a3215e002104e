//! Reads HTML pages, which can have one-time messages.

use super::script::ScriptCaller;
use crate::data::{Call, Reply};
use serde_json::{Map, Value};

/// Returns the texts of a reply, if that has the fields of a page.
pub(crate) fn texts_of(reply: &Reply) -> Option<&Map<String, Value>> {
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
