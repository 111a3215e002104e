//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::format::{Datum, Format};
use crate::txn::{
    Anomaly, AnomalyKind, Level, LevelVerdict, Report, Transactions, TxnGenerator, TxnOp, TxnOrder,
};
use crate::{
    BuiltinModel, ElementOutcome, ElementStatus, Evidence, History, HistoryGenerator, HistoryPoint,
    Linearizability, Model, Process, Serve, SurvivalReport, Verdict, WatchChecker, WatchFlaw,
};
use std::collections::BTreeMap;

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::{
        BUILTIN_MODELS as READY, BuiltinModel as Ready, ElementOutcome as Outcome,
        ElementStatus as Fate, HistoryGenerator as Recipe, HistoryPoint as Moment,
        InjectedBug as Flaw, KafkaStepResult as KafkaTold, LockState as Held,
        OperationSource as Draws, OrderReason as Why, PartitionOrder as PartOrder,
        RemovalOrder as Shelf, SplitMix64 as Words, SurvivalReport as Survival,
        ValueDistribution as Values, WatchChecker as Watched, WeakConsistency as Weaker,
        check_causal as causal, check_convergence as converged,
        check_convergence_since as converged_since, check_kafka_history as kafka,
        check_pram as pram, check_session_guarantee as keeps, check_survival as survival,
        check_total_balance as same_total, linearizable_with_quantum as linearizable_in_turns,
        verify_convergence as verify_converged, verify_weak_consistency as verify_weaker,
    };
}

#[allow(clippy::unsafe_removed_from_name, reason = "the name is about text, not `unsafe` code")]
pub(crate) mod markup {
    #[doc(hidden)]
    pub use crate::markup::{escape_markup as escaped, is_unsafe_char as is_command};
}

pub(crate) mod txn {
    #[doc(hidden)]
    pub use crate::txn::{
        Assumptions as Assume, CycleScope as Reach, LevelReport as Judgement,
        TxnGenerator as TxnRecipe, check_level as judge, from_history as of_history,
    };
}

impl BuiltinModel {
    #[doc(hidden)]
    #[must_use]
    pub fn types(&self) -> [&'static str; 2] {
        self.type_names()
    }
}

impl Datum {
    #[doc(hidden)]
    #[must_use]
    pub fn held(&self) -> Option<String> {
        self.to_register_value()
    }
}

impl Evidence {
    #[doc(hidden)]
    #[must_use]
    pub fn sentence(&self) -> &str {
        self.message()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn sentence_with(&self, name: &dyn Fn(HistoryPoint) -> String) -> String {
        self.message_with(name)
    }
}

impl Format {
    #[doc(hidden)]
    #[must_use]
    pub fn named(name: &str) -> Option<Format> {
        Self::from_name(name)
    }
}

impl<O, A> History<O, A> {
    #[doc(hidden)]
    #[must_use]
    pub fn answered(&self) -> usize {
        self.completed_count()
    }

    #[doc(hidden)]
    pub fn pend(&mut self, client: u32, operation: O, invoked: u64) {
        self.add_pending(client, operation, invoked);
    }
}

impl HistoryGenerator {
    #[doc(hidden)]
    #[must_use]
    pub fn make<M: Serve>(self) -> History<M::Operation, M::Answer> {
        self.generate::<M>()
    }
}

impl Level {
    #[doc(hidden)]
    #[must_use]
    pub fn has_sessions(self) -> bool {
        self.requires_session_order()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn named(name: &str) -> Option<Level> {
        Self::from_name(name)
    }
}

impl<M: Model> Linearizability<M> {
    #[doc(hidden)]
    #[must_use]
    pub fn judge(&self, history: &History<M::Operation, M::Answer>) -> Verdict {
        self.check(history)
    }
}

impl Process {
    #[doc(hidden)]
    #[must_use]
    pub fn of_client(client: u32) -> Process {
        Self::for_client(client)
    }
}

impl Report {
    #[doc(hidden)]
    #[must_use]
    pub fn at(&self, level: Level) -> LevelVerdict {
        self.verdict_for(level)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn kinds(&self) -> BTreeMap<AnomalyKind, usize> {
        self.counts_by_kind()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn order(&self, level: Level) -> Option<&TxnOrder> {
        self.witness_order(level)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn ruled_out(&self) -> Vec<(Level, &Anomaly)> {
        self.weakest_violated_levels()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn strongest(&self) -> Vec<Level> {
        self.strongest_levels()
    }
}

impl SurvivalReport {
    #[doc(hidden)]
    pub fn of(&self, outcome: ElementOutcome) -> impl Iterator<Item = &ElementStatus> {
        self.with_outcome(outcome)
    }
}

impl Transactions {
    #[doc(hidden)]
    #[must_use]
    pub fn committed(&self) -> usize {
        self.committed_count()
    }

    #[doc(hidden)]
    pub fn tolerate(&mut self, clock_error: u64) {
        self.tolerate_clock_error(clock_error);
    }
}

impl TxnGenerator {
    #[doc(hidden)]
    #[must_use]
    pub fn make(self) -> Transactions {
        self.generate()
    }
}

impl TxnOp<Datum> {
    #[doc(hidden)]
    #[must_use]
    pub fn written(&self, answered: bool) -> Datum {
        self.to_datum(answered)
    }
}

impl WatchChecker {
    #[doc(hidden)]
    pub fn brings<C: PartialEq>(
        &mut self,
        changes: &BTreeMap<u64, C>,
        revision: u64,
        change: &C,
    ) -> Result<(), WatchFlaw> {
        self.check_event::<C>(changes, revision, change)
    }

    #[doc(hidden)]
    #[must_use]
    pub const fn from(revision: u64) -> WatchChecker {
        Self::starting_at(revision)
    }
}
