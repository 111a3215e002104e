//! The key-value store that Raft's own scenarios replicate.

use super::service::Service;
use super::sorted_map::SortedMap;
use squall::prelude::*;

/// A key-value store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Store {
    values: SortedMap<Key, u64>,
}

impl Service for Store {
    type Operation = KvOp;
    type Answer = KvAnswer;

    fn is_read(operation: &KvOp) -> bool {
        matches!(operation, KvOp::Read { .. })
    }

    fn read(&self, operation: &KvOp) -> KvAnswer {
        KvAnswer::Value(self.values.get(&operation.key()).copied())
    }

    fn apply(&mut self, operation: &KvOp) -> KvAnswer {
        match *operation {
            KvOp::Read { .. } => self.read(operation),
            KvOp::Write { key, value } => {
                self.values.insert(key, value);
                KvAnswer::Written
            }
            KvOp::Cas { key, expected, new } => {
                let swapped = self.values.get(&key) == Some(&expected);
                if swapped {
                    self.values.insert(key, new);
                }
                KvAnswer::Swapped(swapped)
            }
        }
    }
}
