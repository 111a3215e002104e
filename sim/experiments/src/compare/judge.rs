//! Compares the trial of an experiment with its references.
//!
//! References are added until one matches, so a pass is cheap and a failure has had all of them.
//! Their order is fixed, so the verdict depends only on the plan.

use super::differences::{Difference, compare};
use super::masks::{Masks, Relation};
use crate::data::{ACCEPTED, Class, Delays, Experiment, Order, Reply, Trial, Variation};
use crate::run::references::{Runner, run_control};
use squall_config::programs::Config;
use squall_engine::plan::Plan;
use squall_engine::scenario::Waiver;
use squall_engine::scenario::tables::Denial;
use squall_engine::subject::PlanError;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Where a reference has one of these statuses, a request may have any: it may have passed its
/// check before the other request removed the resource or the permission.
const GONE: [u16; 4] = [401, 403, 404, 410];

/// Which reads of its trials a judge compares.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Reading {
    /// The experiment has no late read.
    Only,
    Early,
    Late,
}

/// Which errors a request may get, although it does not in sequence.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Errors {
    None,
    /// A 5xx, or no response.
    OfServer,
    /// Also an error in a body: after a fault, its request may have taken effect.
    AlsoInBody,
}

pub(crate) struct Judge<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) config: Config,
    pub(crate) experiment: Experiment,
    pub(crate) masks: Masks,
    pub(crate) run: Runner<'a>,
    /// See [`Experiment::defers_confirmation`], which `experiment` lacks to share its references.
    pub(crate) defers_confirmation: bool,
    /// Whether the verdict lacks a wait for a recovery.
    pub(crate) has_deferred: Cell<bool>,
    pub(crate) reading: Reading,
    /// The reason code with which a repro has failed.
    pub(crate) recorded_reason: Option<String>,
}

/// The sequential runs that a trial may equal.
pub(crate) struct Allowed {
    /// The most likely order comes first.
    pub(crate) orders: Vec<Order>,
    pub(crate) errors: Errors,
    /// The variation that has the harmless side effects of the experiment.
    pub(crate) variation: Variation,
    /// What the experiment has added to the durations of its requests, and to the age of its data.
    pub(crate) delays: Option<Delays>,
}

impl Allowed {
    /// Allows those of `orders` that have each request which has succeeded in `trial`.
    pub(crate) fn new(mut orders: Vec<Order>, trial: &Trial) -> Allowed {
        orders.retain(|order| {
            trial
                .replies
                .iter()
                .all(|(client, reply)| order.contains(client) || !reply.is_success())
        });
        Allowed { orders, errors: Errors::OfServer, variation: Variation::Paused, delays: None }
    }

    /// Allows both orders of two requests, and the runs that leave out those that have failed.
    pub(crate) fn either_order(trial: &Trial) -> Allowed {
        Allowed::new(vec![vec![0, 1], vec![1, 0], vec![0], vec![1], Vec::new()], trial)
    }

    /// Returns the references in the order in which they are tried.
    pub(crate) fn list_references(&self) -> Vec<(Order, Variation)> {
        let mut references = Vec::new();
        for order in &self.orders {
            references.push((order.clone(), Variation::Plain));
            references.push((order.clone(), Variation::Later));
        }
        let delayed = self.delays.clone().map(Variation::Delayed);
        let others = [Variation::Twice, self.variation.clone(), Variation::Reseeded];
        for variation in others.into_iter().chain(delayed) {
            references.extend(self.orders.iter().map(|order| (order.clone(), variation.clone())));
        }
        references
    }
}

/// The reference that is closest to a trial.
pub(crate) struct Nearest {
    pub(crate) order: Order,
    pub(crate) reference: Arc<Trial>,
    pub(crate) differences: Vec<Difference>,
    /// A sentence that ends the message about the differences.
    pub(crate) remark: Option<String>,
    /// Whether the first difference is an old value from a cache.
    pub(crate) is_stale: bool,
}

/// Returns the replies of a reference for which the trial's status is not allowed.
pub(crate) fn list_unexpected<'r>(
    errors: Errors,
    actual: &BTreeMap<u32, Reply>,
    reference: &'r BTreeMap<u32, Reply>,
) -> Vec<&'r Reply> {
    // A 202 that only concurrency causes says that the other request's work is in progress.
    let is_synchronous = reference.values().all(|reply| reply.status != ACCEPTED);
    let is_allowed = |actual: &Reply, expected: &Reply| {
        actual.class == expected.class
            || actual.class == Class::Unknown && errors != Errors::None
            || actual.error_in_body.is_some() && errors == Errors::AlsoInBody
            || actual.status == ACCEPTED && is_synchronous
            || GONE.contains(&expected.status)
            || expected.is_gone
            || !actual.is_success() && !expected.is_success()
    };
    let unexpected = reference.iter().filter(|(client, reply)| !is_allowed(&actual[client], reply));
    unexpected.map(|(_, expected)| expected).collect()
}

impl Nearest {
    pub(crate) fn new(order: Order, reference: Arc<Trial>) -> Nearest {
        Nearest { order, reference, differences: Vec::new(), remark: None, is_stale: false }
    }

    pub(crate) fn add_remark(&mut self, sentence: &str) {
        let remark = self.remark.get_or_insert_default();
        if !remark.is_empty() {
            remark.push(' ');
        }
        remark.push_str(sentence);
    }

    /// Returns true if the data is equal, and only the reference's own server errors differ.
    pub(crate) fn has_only_errors(&self, allowed: &Allowed, trial: &Trial) -> bool {
        let unexpected = list_unexpected(allowed.errors, &trial.replies, &self.reference.replies);
        self.differences.iter().all(Difference::is_status)
            && unexpected.iter().all(|reply| reply.status >= 500)
    }
}

impl<'a> Judge<'a> {
    pub(crate) fn new(
        plan: &'a Plan,
        config: Config,
        experiment: &Experiment,
        run: Runner<'a>,
    ) -> Judge<'a> {
        Judge {
            plan,
            masks: Masks::new(&config.compare.ignore),
            config,
            experiment: Experiment {
                failure: None,
                defers_confirmation: false,
                ..experiment.clone()
            },
            run,
            defers_confirmation: experiment.defers_confirmation,
            has_deferred: Cell::new(false),
            reading: Reading::Only,
            recorded_reason: experiment.failure.as_ref().map(|failure| failure.reason.clone()),
        }
    }

    pub(crate) fn allows(&self, code: Waiver) -> bool {
        self.plan.checks.allows(code.name())
    }

    /// Returns true if `checks.deny` turns a warning into a violation.
    pub(crate) fn denies(&self, code: Waiver) -> bool {
        self.plan.checks.deny().contains(&Denial::Code(code))
    }

    /// Returns true if a warning fails this run, as a denied one or as the failure of its repro.
    pub(crate) fn fails_with(&self, code: Waiver) -> bool {
        self.denies(code) || self.recorded_reason.as_deref() == Some(code.name())
    }

    /// Returns the trial of a sequential run, unless the run or its setup has failed.
    pub(crate) fn reference(
        &self,
        order: &[u32],
        variation: &Variation,
    ) -> Result<Option<Arc<Trial>>, PlanError> {
        if self.reading == Reading::Early && *variation == Variation::Twice {
            let experiment = Experiment { settling_time: None, ..self.experiment.clone() };
            return self.run_plan(&Variation::TwiceSoon.to_plan(&experiment, order, self.plan));
        }
        self.run_plan(&variation.to_plan(&self.experiment, order, self.plan))
    }

    fn run_plan(&self, plan: &Plan) -> Result<Option<Arc<Trial>>, PlanError> {
        let trial = run_control(plan, self.run)?;
        if self.reading != Reading::Late {
            return Ok(trial);
        }
        Ok(trial.map(|trial| trial.at_late_read().map_or(trial, Arc::new)))
    }

    /// Returns the trial of another experiment, unless its run or its setup has failed.
    pub(crate) fn run_control(
        &self,
        experiment: &Experiment,
    ) -> Result<Option<Arc<Trial>>, PlanError> {
        self.run_plan(&experiment.to_plan(self.plan))
    }

    /// Returns the plain reference that `trial` repeats, if their differences are harmless.
    pub(crate) fn find_repeated(
        &self,
        order: &[u32],
        variation: &Variation,
        trial: &Trial,
    ) -> Result<Option<Arc<Trial>>, PlanError> {
        if matches!(variation, Variation::Plain | Variation::Paused) {
            return Ok(None);
        }
        Ok(self.reference(order, &Variation::Plain)?.filter(|plain| plain.has_same_classes(trial)))
    }

    /// Runs a reference, and adds what varies in it to the masks.
    pub(crate) fn learn(
        &mut self,
        order: &[u32],
        variation: &Variation,
    ) -> Result<Option<Arc<Trial>>, PlanError> {
        let Some(trial) = self.reference(order, variation)? else { return Ok(None) };
        if let Some(extended) = trial.other_states.first() {
            self.masks.learn(Relation::Extension(trial.arguments.clone()), &trial.state, extended);
        } else if let Some(plain) = self.find_repeated(order, variation, &trial)? {
            self.masks.learn(Relation::Repetition, &plain.state, &trial.state);
        }
        Ok(Some(trial))
    }

    /// Returns the operations whose observations differ from those without any request.
    pub(crate) fn list_changed(&self, trial: &Trial) -> Result<BTreeSet<String>, PlanError> {
        let baseline = self.reference(&[], &Variation::Plain)?.unwrap_or_default();
        let differences = compare(&self.masks, &trial.state, &baseline.state);
        Ok(differences.iter().map(|difference| difference.operation().to_string()).collect())
    }

    fn compare_statuses(
        &self,
        allowed: &Allowed,
        trial: &Trial,
        reference: &Trial,
    ) -> Option<Difference> {
        let is_allowed =
            list_unexpected(allowed.errors, &trial.replies, &reference.replies).is_empty();
        let [actual, expected] = [trial, reference].map(|side| {
            Vec::from_iter(side.replies.values().map(Reply::describe_status)).join(" and ")
        });
        (!is_allowed).then(|| Difference::new(&self.experiment.name(), actual, expected))
    }

    /// Returns `None` if no reference matches, and one of the orders could not be run.
    pub(crate) fn find_nearest(
        &mut self,
        allowed: &Allowed,
        trial: &Trial,
    ) -> Result<Option<Nearest>, PlanError> {
        let (mut candidates, mut is_complete) = (Vec::new(), true);
        for (order, variation) in allowed.list_references() {
            let Some(reference) = self.learn(&order, &variation)? else {
                is_complete &= variation != Variation::Plain;
                continue;
            };
            candidates.push(Nearest::new(order, reference));
            // New masks can make an earlier reference match.
            for Nearest { reference, differences, .. } in &mut candidates {
                *differences = Vec::from_iter(self.compare_statuses(allowed, trial, reference));
                differences.extend(compare(&self.masks, &trial.state, &reference.state));
            }
            if let Some(index) =
                candidates.iter().position(|nearest| nearest.differences.is_empty())
            {
                return Ok(Some(candidates.swap_remove(index)));
            }
        }
        let distance = |nearest @ Nearest { reference, differences, .. }: &Nearest| {
            (
                !nearest.has_only_errors(allowed, trial),
                differences[0].is_status(),
                !trial.has_same_classes(reference),
                differences.len(),
            )
        };
        Ok(if is_complete { candidates.into_iter().min_by_key(distance) } else { None })
    }
}
