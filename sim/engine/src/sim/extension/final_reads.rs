//! `checks.final_reads`: reads back all written data at the end of a run, so that lost writes
//! appear in the history.

use super::StepObserver;
use super::retries::{Batch, BatchTimeout};
use crate::api::decider::Decider;
use crate::api::host::Host;
use crate::api::monitor::PropertyFailure;
use crate::api::protocol::Protocol;
use crate::base::readable;
use crate::base::units::Span;
use crate::config::scenario::protocol_info::FINAL_READS;
use crate::sim::checks::progress::stable_hash;
use crate::sim::clients::OperationOf;
use crate::sim::core::Core;
use crate::sim::{Progress, Sim};
use squall_check::{Completion, Generate};
use std::collections::BTreeMap;

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    pub(super) fn run_final_reads(&mut self, limit: Span, observe: StepObserver<'_, Self>) {
        let reads = self.collect_final_reads();
        if reads.is_empty() || !self.can_continue() {
            return;
        }
        // Limit the repeated reads: a correct queue cannot return more values than the history has
        // operations.
        let mut repeats_left = self.operations.history.operations.len();
        let batch = Batch::<P> {
            label: "final read",
            tasks: reads.len(),
            operation: &|task, _, _| reads[task].clone(),
            should_repeat: &mut |response| {
                let repeats = repeats_left > 0 && P::Model::repeats_final_read(response);
                repeats_left -= usize::from(repeats);
                repeats
            },
            timeout: limit,
        };
        if let Some(timed_out) = self.run_batch(batch, observe) {
            let example =
                readable::with_names(self.names(), || reads[timed_out.tasks[0]].to_string());
            self.core.report_failed_final_reads(&timed_out, reads.len(), &example, limit);
        } else if self.can_continue() {
            self.core.extension.final_reads = Some(Progress::Held(reads.len() as u64));
        }
    }

    /// Returns the distinct reads that cover all operations that may have taken effect, in history
    /// order.
    fn collect_final_reads(&self) -> Vec<OperationOf<P>> {
        let mut reads: Vec<OperationOf<P>> = Vec::new();
        let mut by_hash: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
        for entry in &self.operations.history.operations {
            if matches!(entry.completion, Completion::Failed { .. }) {
                continue;
            }
            for read in P::Model::final_reads(&entry.operation) {
                let indices = by_hash.entry(stable_hash(&read)).or_default();
                if indices.iter().all(|index| reads[*index] != read) {
                    indices.push(reads.len());
                    reads.push(read);
                }
            }
        }
        reads.extend(self.host.extra_final_reads(&self.operations.history));
        reads
    }
}

impl Core {
    fn report_failed_final_reads(
        &mut self,
        failed: &BatchTimeout,
        total: usize,
        example: &str,
        limit: Span,
    ) {
        let message = format!(
            "{} of {total} final reads did not succeed within {limit} (for example `{example}`), \
             so lost writes would go unnoticed{}",
            failed.tasks.len(),
            self.format_lost_nodes()
        );
        if failed.is_excused {
            return self.warn("final-reads-unanswered", message);
        }
        self.extension.final_reads = Some(Progress::Failed);
        let message = format!("{message}; set `checks.final_reads` to a longer limit or to false");
        let failure = PropertyFailure::new("unanswered", message).with_witnesses(failed.witness);
        self.set_extension_failure(FINAL_READS.name, failure);
    }
}
