//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{Entry, Leadership, LogPosition, Metadata, Partition};
use squall::check_histories::alias;

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::{
        EntryPayload as Content, FetchRequest as Fetch, FetchResponse as Fetched,
        FetchResult as Found, GroupMessage as Group, LogPosition as Place,
        ProduceRequest as Produce, ProduceResult as Produced,
    };
}

impl LogPosition {
    alias! { fn after = advance_past(self: Self, entry: &Entry) -> LogPosition }
}

impl Metadata {
    alias! { fn of = partition_state(self: &Self, partition: Partition) -> Option<&Leadership> }
    alias! { fn offsets = offsets_partition(self: &Self) -> Partition }
}
