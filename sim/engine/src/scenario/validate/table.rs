//! One table being checked: that of a fault's kind, or of a kind in `[chaos]`.

use super::Check;
use crate::scenario::error::ScenarioError;
use crate::scenario::facts::Facts;
use crate::scenario::fault::{Fault, Target};
use crate::scenario::roster::Roster;
use crate::scenario::target::Word;
use crate::scenario::tree::{Step, steps};

/// A table being checked. Places are given from the table on: none is the table itself.
pub(crate) struct TableCheck<'a> {
    check: &'a Check<'a>,
    /// Where the table stands.
    at: Vec<Step>,
    /// The place in the list of the fault that it belongs to.
    fault: Option<usize>,
}

impl<'a> TableCheck<'a> {
    /// A table of the fault with this place in the list.
    pub(super) fn of_fault(check: &'a Check<'a>, index: usize, key: &str) -> TableCheck<'a> {
        TableCheck { check, at: steps!["faults", index, key].to_vec(), fault: Some(index) }
    }

    /// A table of `[chaos]`.
    pub(super) fn of_chaos(check: &'a Check<'a>, key: &str) -> TableCheck<'a> {
        TableCheck { check, at: steps!["chaos", key].to_vec(), fault: None }
    }

    /// What the protocol tells.
    pub(crate) fn facts(&self) -> &'a Facts {
        self.check.facts
    }

    /// The nodes and the clients.
    pub(crate) fn roster(&self) -> &'a Roster {
        &self.check.roster
    }

    /// Whether the fault belongs to a plan, where `[chaos]` or pinning may have written it.
    pub(crate) fn is_planned(&self) -> bool {
        self.check.drawn_too
    }

    fn index(&self) -> usize {
        self.fault.expect("only the table of a fault says whom it strikes")
    }

    /// The fault that the table belongs to.
    pub(crate) fn fault(&self) -> &'a Fault {
        &self.check.scenario.faults[self.index()]
    }

    fn place(&self, steps: &[Step]) -> Vec<Step> {
        [&self.at, steps].concat()
    }

    /// The place of a key beside the table, in the fault itself.
    fn beside(&self, key: &str) -> Vec<Step> {
        steps!["faults", self.index(), key].to_vec()
    }

    /// An error about a value in the table.
    pub(crate) fn wrong(
        &self,
        steps: &[Step],
        message: impl Into<String>,
    ) -> Result<(), ScenarioError> {
        self.check.wrong(&self.place(steps), message)
    }

    /// An error about a key in the table.
    pub(crate) fn wrong_key(
        &self,
        steps: &[Step],
        message: impl Into<String>,
    ) -> Result<(), ScenarioError> {
        self.check.wrong_key(&self.place(steps), message)
    }

    /// An error about the value of a key of the fault itself.
    pub(crate) fn wrong_beside(
        &self,
        key: &str,
        message: impl Into<String>,
    ) -> Result<(), ScenarioError> {
        self.check.wrong(&self.beside(key), message)
    }

    /// An error about a key of the fault itself.
    pub(crate) fn wrong_key_beside(
        &self,
        key: &str,
        message: impl Into<String>,
    ) -> Result<(), ScenarioError> {
        self.check.wrong_key(&self.beside(key), message)
    }

    /// An error about a name in the table that is none of `known`.
    pub(crate) fn unknown(
        &self,
        steps: &[Step],
        message: String,
        name: &str,
        known: &[&str],
    ) -> Result<(), ScenarioError> {
        self.check.unknown(&self.place(steps), message, name, known)
    }

    /// Checks that the fault has no `for`, since its kind has `down`.
    pub(crate) fn has_no_for(&self) -> Result<(), ScenarioError> {
        let Some(range) = self.fault().lasts else { return Ok(()) };
        let kind = self.fault().kind().name();
        let message = format!("`{kind}` has no `for`; write `{kind} = {{ down = \"{range}\" }}`");
        self.wrong_key_beside("for", message)
    }

    /// Checks that the cluster has zones, which a value in the table needs.
    pub(crate) fn needs_zones(&self, steps: &[Step]) -> Result<(), ScenarioError> {
        if self.roster().zones().is_empty() {
            return self.wrong(steps, "the cluster has no zones; name them in `cluster.zones`");
        }
        Ok(())
    }

    /// Checks the words of a target in the table, none of which may be a client.
    pub(crate) fn check_target(
        &self,
        steps: &[Step],
        target: &Target,
    ) -> Result<(), ScenarioError> {
        self.check.target(&self.place(steps), target, self.index())
    }

    /// Checks a word in the table; returns what it means.
    pub(crate) fn check_word<'w>(
        &self,
        steps: &[Step],
        word: &'w str,
    ) -> Result<Word<'w>, ScenarioError> {
        self.check.word(&self.place(steps), word, self.index())
    }

    /// What a word means, if it means anything.
    pub(crate) fn meaning<'w>(&self, word: &'w str) -> Option<Word<'w>> {
        Word::parse(word, self.roster(), &self.facts().roles)
    }
}
