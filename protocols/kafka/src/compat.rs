//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{Entry, Leadership, LogPosition, Metadata, Partition};

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::{
        EntryPayload as Content, FetchRequest as Fetch, FetchResponse as Fetched,
        FetchResult as Found, GroupMessage as Group, LogPosition as Place,
        ProduceRequest as Produce, ProduceResult as Produced,
    };
}

impl LogPosition {
    #[doc(hidden)]
    #[must_use]
    pub fn after(self, entry: &Entry) -> LogPosition {
        self.advance_past(entry)
    }
}

impl Metadata {
    #[doc(hidden)]
    #[must_use]
    pub fn of(&self, partition: Partition) -> Option<&Leadership> {
        self.partition_state(partition)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn offsets(&self) -> Partition {
        self.offsets_partition()
    }
}
