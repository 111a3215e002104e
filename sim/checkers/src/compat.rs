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

/// Defines a hidden method that has an old name, and calls the method with the new one.
#[doc(hidden)]
#[macro_export]
macro_rules! alias {
    (fn $old:ident = $new:ident($($name:ident: $type:ty),*) $(-> $output:ty)?) => {
        #[doc(hidden)]
        pub fn $old($($name: $type),*) $(-> $output)? {
            Self::$new($($name),*)
        }
    };
}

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
    alias! { fn types = type_names(self: &Self) -> [&'static str; 2] }
}

impl Datum {
    alias! { fn held = to_register_value(self: &Self) -> Option<String> }
}

impl Evidence {
    alias! { fn sentence = message(self: &Self) -> &str }
    alias! {
        fn sentence_with = message_with(
            self: &Self, name: &dyn Fn(HistoryPoint
        ) -> String) -> String
    }
}

impl Format {
    alias! { fn named = from_name(name: &str) -> Option<Format> }
}

impl<O, A> History<O, A> {
    alias! { fn answered = completed_count(self: &Self) -> usize }
    alias! { fn pend = add_pending(self: &mut Self, client: u32, operation: O, invoked: u64) }
}

impl HistoryGenerator {
    #[doc(hidden)]
    #[must_use]
    pub fn make<M: Serve>(self) -> History<M::Operation, M::Answer> {
        self.generate::<M>()
    }
}

impl Level {
    alias! { fn has_sessions = requires_session_order(self: Self) -> bool }
    alias! { fn named = from_name(name: &str) -> Option<Level> }
}

impl<M: Model> Linearizability<M> {
    alias! { fn judge = check(self: &Self, history: &History<M::Operation, M::Answer>) -> Verdict }
}

impl Process {
    alias! { fn of_client = for_client(client: u32) -> Process }
}

impl Report {
    alias! { fn at = verdict_for(self: &Self, level: Level) -> LevelVerdict }
    alias! { fn kinds = counts_by_kind(self: &Self) -> BTreeMap<AnomalyKind, usize> }
    alias! { fn order = witness_order(self: &Self, level: Level) -> Option<&TxnOrder> }
    alias! { fn ruled_out = weakest_violated_levels(self: &Self) -> Vec<(Level, &Anomaly)> }
    alias! { fn strongest = strongest_levels(self: &Self) -> Vec<Level> }
}

impl SurvivalReport {
    alias! {
        fn of = with_outcome(
            self: &Self, outcome: ElementOutcome
        ) -> impl Iterator<Item = &ElementStatus>
    }
}

impl Transactions {
    alias! { fn committed = committed_count(self: &Self) -> usize }
    alias! { fn tolerate = tolerate_clock_error(self: &mut Self, clock_error: u64) }
}

impl TxnGenerator {
    alias! { fn make = generate(self: Self) -> Transactions }
}

impl TxnOp<Datum> {
    alias! { fn written = to_datum(self: &Self, answered: bool) -> Datum }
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
