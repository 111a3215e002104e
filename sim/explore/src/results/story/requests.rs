//! Finds the requests behind a failed driver, final check or assertion.
//!
//! These have no operations in the history. Their output usually names the key or the id that was
//! wrong, though, and few messages contain that word.

use super::index::EventIndex;
use super::messages::payload;
use super::record::PROGRAM_OUTPUT;
use super::stack_trace::without_source;
use squall_engine::event::EventKind;
use squall_engine::ids::{EventId, NodeId};
use squall_engine::sorted::VecMap;

const ASSERTIONS: &str = "assertions";
/// The properties that are violated when a program's own check fails.
const PROPERTIES: [&str; 3] = ["drivers", "final-checks", ASSERTIONS];
/// How many of the failed node's last output lines are searched for words.
const LINES_MAX: usize = 12;
const WORDS_MAX: usize = 2;
/// Maximum number of messages to consider for each word, latest first.
const MESSAGES_MAX: usize = 40;
/// Maximum length of the chain of causes from a request to its response.
const CAUSES_MAX: usize = 64;

/// A message with a payload, delivered or lost.
struct Message<'a> {
    id: EventId,
    from: NodeId,
    to: NodeId,
    text: &'a str,
    is_lost: bool,
}

/// The messages between programs up to the violation.
pub(super) struct Requests<'a, 'b> {
    index: &'b EventIndex<'a>,
    /// The node whose check has failed.
    node: NodeId,
    messages: Vec<Message<'a>>,
}

impl<'a, 'b> Requests<'a, 'b> {
    /// Returns `None` for a violation of any other property.
    pub(super) fn new(index: &'b EventIndex<'a>) -> Option<Requests<'a, 'b>> {
        let violation = index.violation;
        if !index.has_programs || !PROPERTIES.contains(&violation.property.as_str()) {
            return None;
        }
        let node = index.events.get(&violation.event)?.place?;
        let mut messages = Vec::new();
        for (id, event) in index.events.range(..=violation.event) {
            let Some((from, text)) = payload(event) else { continue };
            let (to, is_lost) = match event.kind {
                EventKind::Lost { to, .. } => (to, true),
                _ => (event.place?, false),
            };
            messages.push(Message { id: *id, from, to, text, is_lost });
        }
        Some(Requests { index, node, messages })
    }

    /// Returns the failed node's last message, with its response or its request.
    pub(super) fn last_exchange(&self) -> Vec<EventId> {
        let last = self.messages.iter().rposition(|message| message.from == self.node);
        last.into_iter().flat_map(|at| self.exchange(at)).map(|message| message.id).collect()
    }

    /// For each rare word in the failure's text, returns the exchanges that contain the word. The
    /// most relevant word comes first.
    pub(super) fn quoted_exchanges(&self) -> Vec<Vec<EventId>> {
        let mut mentions: VecMap<&str, Vec<usize>> =
            self.quoted_words().into_iter().map(|word| (word, Vec::new())).collect();
        for (at, message) in self.messages.iter().enumerate().filter(|(_, it)| !it.is_lost) {
            for word in words(message.text) {
                if let Some(found) = mentions.get_mut(word).filter(|it| it.last() != Some(&at)) {
                    found.push(at);
                }
            }
        }
        // Ignore words that occur in many messages, since they are protocol keywords.
        let rare = 1..=(self.messages.len() / 4).max(4);
        let mut mentions: Vec<(&str, Vec<usize>)> =
            mentions.into_iter().filter(|(_, found)| rare.contains(&found.len())).collect();
        // Prefer words late in the violation's message, which ends with the latest output. Rank
        // short numbers low, since they are usually counts rather than ids.
        let quoted: Vec<&str> = words(&self.index.violation.sentence).collect();
        let score = |word: &str| {
            let position = quoted.iter().rposition(|other| *other == word);
            (position.is_some(), is_identifier(word), word.len().min(3), position)
        };
        let mut exchanges = Vec::new();
        while exchanges.len() < WORDS_MAX
            && let Some(best) = (0..mentions.len()).max_by_key(|at| score(mentions[*at].0))
        {
            exchanges.push(self.rank_exchanges(&mentions.remove(best).1));
        }
        exchanges
    }

    /// Returns the words in the node's last output, and the identifiers in the violation's message.
    /// That message includes the details of an assertion.
    fn quoted_words(&self) -> Vec<&'a str> {
        let EventIndex { events, violation, names, .. } = *self.index;
        let records = events.range(..=violation.event).flat_map(|(_, event)| &event.logs);
        let output = records.filter(|it| it.node == self.node && it.target == PROGRAM_OUTPUT);
        let lines = output.rev().take(LINES_MAX).map(|record| without_source(&record.message));
        // Skip Python stack frames and locations like `main.go:17`: their numbers are not ids.
        let lines = lines.filter(|line| !line.trim_start().starts_with("File \""));
        let parts = lines.flat_map(str::split_whitespace).filter(|part| !is_location(part));
        let mut found: Vec<&str> = parts.flat_map(words).collect();
        found.extend(words(&violation.sentence).filter(|word| is_identifier(word)));
        found.retain(|word| names.values().all(|name| name != word));
        found
    }

    /// Orders exchanges newest first. The newest exchange with a lost message moves to the front.
    fn rank_exchanges(&self, messages: &[usize]) -> Vec<EventId> {
        let (mut first, mut rest) = (Vec::new(), Vec::new());
        for at in messages.iter().rev().take(MESSAGES_MAX) {
            let exchange = self.exchange(*at);
            let is_first = first.is_empty() && exchange.iter().any(|message| message.is_lost);
            let list = if is_first { &mut first } else { &mut rest };
            for Message { id, .. } in exchange {
                if !list.contains(id) {
                    list.push(*id);
                }
            }
        }
        [first, rest].concat()
    }

    /// Returns a request with its response, or a response with its request.
    fn exchange(&self, at: usize) -> Vec<&Message<'a>> {
        let message = &self.messages[at];
        let mut later = self.messages[at + 1..].iter().take(MESSAGES_MAX);
        let other = if self.is_response(message) {
            self.request_of(message)
        } else {
            later.find(|other| self.request_of(other).is_some_and(|it| it.id == message.id))
        };
        std::iter::once(message).chain(other).collect()
    }

    /// Returns true if `message` goes to the client side of its exchange. If either side is the
    /// failed command, that side is the client. Otherwise the client is the side that sent first.
    fn is_response(&self, message: &Message<'_>) -> bool {
        let ends = [message.from, message.to];
        if self.index.violation.property != ASSERTIONS && ends.contains(&self.node) {
            return message.to == self.node;
        }
        let first =
            self.messages.iter().find(|it| ends.contains(&it.from) && ends.contains(&it.to));
        first.is_some_and(|first| first.from == message.to)
    }

    /// Returns the latest message in the opposite direction among the causes of `response`.
    fn request_of(&self, response: &Message<'_>) -> Option<&Message<'a>> {
        let cause = |id: &EventId| Some(self.index.events.get(id)?.cause);
        let causes = std::iter::successors(cause(&response.id), cause).take(CAUSES_MAX);
        let found =
            causes.filter_map(|id| self.messages.binary_search_by_key(&id, |it| it.id).ok());
        found
            .map(|at| &self.messages[at])
            .find(|it| (it.to, it.from) == (response.from, response.to))
    }
}

/// Splits text into words, and keeps ids such as `item-17` whole.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let parts = text.split(|c: char| !c.is_alphanumeric() && !matches!(c, '-' | '_' | '.'));
    parts.map(|word| word.trim_matches(['-', '.'])).filter(|word| !word.is_empty())
}

fn is_identifier(word: &str) -> bool {
    word.contains(char::is_numeric) && word.contains(char::is_alphabetic)
}

fn is_location(text: &str) -> bool {
    let parts = text.split_once(':');
    parts.is_some_and(|(file, line)| file.contains('.') && line.starts_with(char::is_numeric))
}
