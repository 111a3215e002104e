//! The `revision` key, which keeps the runs of stored plans when a kind of fault is corrected.
//!
//! In a scenario and in memory, a fault without the key has the current revision. In the file of a
//! plan it has revision 0, because the first releases wrote no such key.

use super::{Fault, FaultSpec};
use serde::{Deserialize, Deserializer, Serializer};

/// The revision of new faults.
pub(crate) const CURRENT: u32 = 1;

impl FaultSpec {
    /// Returns 0 if the fault behaves as it did in the first releases.
    pub(crate) fn revision(&self) -> u32 {
        self.revision.unwrap_or(CURRENT)
    }
}

impl Fault {
    /// Returns 0 if the fault behaves as it did in the first releases.
    #[must_use]
    #[doc(hidden)]
    pub fn revision(&self) -> u32 {
        self.revision_key().unwrap_or(CURRENT)
    }

    /// Returns true if the fault's kind behaves differently in some revision.
    pub(crate) fn has_revisions(&self) -> bool {
        self.crash.is_some()
            || self.restart.is_some()
            || self.wipe.is_some()
            || self.membership.is_some()
    }

    /// Rewrites the key `revision` so that it means the same under the default `new` as `old`.
    fn change_default_revision(mut self, old: u32, new: u32) -> Fault {
        if self.has_revisions() {
            let revision = self.revision_key().unwrap_or(old);
            self.set_revision_key((revision != new).then_some(revision));
        }
        self
    }
}

/// Serializes the faults of a plan.
pub(crate) fn serialize<S: Serializer>(faults: &[Fault], serializer: S) -> Result<S::Ok, S::Error> {
    let stored = faults.iter().map(|fault| fault.clone().change_default_revision(CURRENT, 0));
    serializer.collect_seq(stored)
}

/// Deserializes the faults of a plan.
pub(crate) fn deserialize<'de, D: Deserializer<'de>>(reader: D) -> Result<Vec<Fault>, D::Error> {
    let stored = Vec::<Fault>::deserialize(reader)?;
    Ok(stored.into_iter().map(|fault| fault.change_default_revision(0, CURRENT)).collect())
}
