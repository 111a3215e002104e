//! Validates the selectors in fault targets and partition groups.

use super::Check;
use crate::scenario::error::{ScenarioError, nearest};
use crate::scenario::fault::{Fault, Target};
use crate::scenario::target::Word;
use crate::scenario::tree::{Step, steps};

impl Check<'_> {
    /// Validates a target that must not select clients.
    pub(super) fn target(
        &self,
        at: &[Step],
        target: &Target,
        index: usize,
    ) -> Result<(), ScenarioError> {
        self.participants(at, target, index, false)
    }

    /// Validates a target that may select clients if `takes_clients` is true.
    pub(super) fn participants(
        &self,
        at: &[Step],
        target: &Target,
        index: usize,
        takes_clients: bool,
    ) -> Result<(), ScenarioError> {
        if target.words().is_empty() {
            return self.wrong(at, "name at least one node");
        }
        for (position, word) in target.words().iter().enumerate() {
            let at = match target {
                Target::One(_) => at.to_vec(),
                Target::Many(_) => [at, &steps![position]].concat(),
            };
            match self.word(&at, word, index)? {
                Word::Name(id) if id.is_client() && !takes_clients => {
                    self.wrong(&at, format!("`{word}` is a client, but this fault can only target nodes"))?;
                }
                Word::Others => self.wrong(&at, "`others` is only valid in a partition group")?,
                Word::Spare if !self.scenario.faults[index].behaviour().takes_spares() => {
                    self.wrong(&at, "`spare` is only valid in a fault that joins or adds a node")?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Parses and validates a selector of the fault at `index`.
    pub(super) fn word<'w>(
        &self,
        at: &[Step],
        word: &'w str,
        index: usize,
    ) -> Result<Word<'w>, ScenarioError> {
        let Some(meaning) = Word::parse(word, &self.roster, &self.facts.roles) else {
            return Err(self.unknown_word(at, word));
        };
        match meaning {
            Word::Random(0) => self.wrong(at, "the number after `random` must be at least 1")?,
            Word::Random(count) if count as usize > self.roster.servers().count() => {
                let nodes = self.roster.servers().count();
                self.wrong(at, format!("`random {count}` exceeds the number of nodes ({nodes})"))?;
            }
            Word::Bound(name) => {
                let faults = &self.scenario.faults[..index];
                let bound: Vec<&str> = faults.iter().filter_map(|f| f.bind.as_deref()).collect();
                if !bound.contains(&name) {
                    let message = format!("no fault before this one has `bind = \"{name}\"`");
                    self.unknown(at, message, name, &bound)?;
                }
            }
            _ => {}
        }
        Ok(meaning)
    }

    pub(super) fn unknown_word(&self, at: &[Step], word: &str) -> ScenarioError {
        let roster = &self.roster;
        let stem = word.trim_end_matches(|letter: char| letter.is_ascii_digit());
        let kinds: Vec<&str> =
            if self.facts.has_kinds() { roster.kinds().collect() } else { vec!["n"] };
        let nodes = roster.summary();
        if stem != word && kinds.contains(&stem) {
            let help = Some(format!("there are {nodes}"));
            let message = format!("no node is called `{word}`");
            return ScenarioError { help, ..self.document.error(at, message) };
        }
        if stem != word && stem == "c" {
            let clients = match roster.client_count() {
                0 => "there are none".to_string(),
                1 => "there is c1".to_string(),
                count => format!("there are c1..c{count}"),
            };
            let message = format!("no client is called `{word}`");
            return ScenarioError { help: Some(clients), ..self.document.error(at, message) };
        }
        let roles = &self.facts.roles;
        let fixed = ["all", "random 2"];
        let zones = roster.zones().iter().map(String::as_str);
        let known = roles.iter().chain(&self.facts.kinds).chain(&fixed).copied().chain(zones);
        let message = format!("no node, kind or role is called `{word}`");
        let help = match nearest(word, known) {
            Some(near) => format!("did you mean `{near}`?"),
            None if roles.is_empty() => format!("expected {nodes}, `all` or `random N`"),
            None => format!("expected {nodes}, {}, `all` or `random N`", roles.join(", ")),
        };
        ScenarioError { help: Some(help), ..self.document.error(at, message) }
    }

    /// Returns every valid selector that appears anywhere in the fault.
    pub(super) fn all_words<'f>(&self, fault: &'f Fault) -> Vec<Word<'f>> {
        let meaning = |word: &'f str| Word::parse(word, &self.roster, &self.facts.roles);
        fault.words().filter_map(meaning).collect()
    }
}
