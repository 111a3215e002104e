//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::channel::{Closed, OneshotReceiver, OneshotSender, WatchReceiver, WatchSender};
use crate::{Handle, Message, Programs, TaskNode};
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
    #[doc(hidden)]
    pub fn tell(&self, action: impl FnOnce(&mut Context<'_, TaskNode<M>>) + 'static) {
        self.with_context(action);
    }

    #[doc(hidden)]
    pub async fn ask<R: 'static>(
        &self,
        ask: impl FnOnce(&mut Context<'_, TaskNode<M>>) -> R + 'static,
    ) -> R {
        self.query_context::<R>(ask).await
    }

    #[doc(hidden)]
    pub fn show(&self, show: impl FnOnce(&mut View)) {
        self.update_view(show);
    }
}

impl Programs {
    #[doc(hidden)]
    pub fn by(self, squall: impl Into<PathBuf>) -> Programs {
        self.with_executable(squall)
    }
}

impl<T> WatchReceiver<T> {
    #[doc(hidden)]
    #[track_caller]
    pub fn updated(&mut self) -> impl Future<Output = Result<(), Closed>> {
        self.wait_for_update()
    }
}

impl crate::Check {
    #[doc(hidden)]
    pub fn overlook(self, warning: &str) -> Self {
        self.allow(warning)
    }

    #[doc(hidden)]
    pub fn twice_every(self, seeds: u32) -> Self {
        self.check_determinism_every(seeds)
    }
}

impl<T> OneshotSender<T> {
    #[doc(hidden)]
    pub fn keep(self, value: T) {
        self.send(value);
    }
}

impl<T> OneshotReceiver<T> {
    #[doc(hidden)]
    #[track_caller]
    pub fn wait(self) -> impl Future<Output = Option<T>> {
        self.recv()
    }
}

impl<T> WatchSender<T> {
    #[doc(hidden)]
    pub fn show(&self, value: T) {
        self.send(value);
    }
}
