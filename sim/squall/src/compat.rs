//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::channel::{Closed, OneshotReceiver, OneshotSender, WatchReceiver, WatchSender};
use crate::{Handle, Message, Programs, TaskNode};
use squall_check::alias;
use squall_engine::node::Context;
use squall_engine::view::View;
use std::path::PathBuf;

pub(crate) mod channel {
    #[doc(hidden)]
    pub use crate::channel::{
        OneshotReceiver as Kept, OneshotSender as Promise, WatchReceiver as Watcher,
        WatchSender as Shower,
    };
}

pub(crate) mod models {
    #[doc(hidden)]
    pub use crate::models::{LockState as Held, OperationSource as Draws};
}

pub(crate) mod prelude {
    #[doc(hidden)]
    pub use crate::prelude::{
        DeliveryDecision as Fate, DerivedMeasure as Derived, OperationSource as Draws,
        PropertyFailure as Breach, philox_hash as hashed,
    };
}

#[cfg(feature = "proptest")]
pub(crate) mod strategies {
    #[doc(hidden)]
    pub use crate::strategies::PlanTree as Tree;
}

impl<M: Message> Handle<M> {
    alias! {
        fn tell = with_context(
            self: &Self, action: impl FnOnce(&mut Context<'_, TaskNode<M>>) + 'static
        )
    }

    #[doc(hidden)]
    pub async fn ask<R: 'static>(
        &self,
        ask: impl FnOnce(&mut Context<'_, TaskNode<M>>) -> R + 'static,
    ) -> R {
        self.query_context::<R>(ask).await
    }

    alias! { fn show = update_view(self: &Self, show: impl FnOnce(&mut View)) }
}

impl Programs {
    alias! { fn by = with_executable(self: Self, squall: impl Into<PathBuf>) -> Programs }
}

impl<T> WatchReceiver<T> {
    #[doc(hidden)]
    #[track_caller]
    pub fn updated(&mut self) -> impl Future<Output = Result<(), Closed>> {
        self.wait_for_update()
    }
}

impl crate::Check {
    alias! { fn overlook = allow(self: Self, warning: &str) -> Self }
    alias! { fn twice_every = check_determinism_every(self: Self, seeds: u32) -> Self }
}

impl<T> OneshotSender<T> {
    alias! { fn keep = send(self: Self, value: T) }
}

impl<T> OneshotReceiver<T> {
    #[doc(hidden)]
    #[track_caller]
    pub fn wait(self) -> impl Future<Output = Option<T>> {
        self.recv()
    }
}

impl<T> WatchSender<T> {
    alias! { fn show = send(self: &Self, value: T) }
}
