//! Shrinking passes for the operations that a scenario declares.

use super::Shrinker;
use super::operations::{flatten_operations, retain_operations, set_operations};
use squall_engine::sorted::VecSet;
use squall_engine::subject::declared_name;

impl Shrinker<'_, '_> {
    pub(super) fn has_declared_operations(&self) -> bool {
        self.subject.declared_operations().is_some_and(|it| !it.names(&self.best.config).is_empty())
    }

    /// Tries removing all operations with the same name at once.
    pub(super) fn remove_operations_by_name(&mut self) {
        self.current_pass = "operations";
        let all = flatten_operations(&self.best);
        let names: VecSet<&str> =
            all.iter().filter_map(|(_, it)| declared_name(&it.operation)).collect();
        for name in names {
            let mut candidate = self.best.clone();
            retain_operations(&mut candidate, |it| declared_name(&it.operation) != Some(name));
            self.try_without_reseeding(candidate);
        }
    }

    pub(super) fn simplify_arguments(&mut self) {
        let Some(declared) = self.subject.declared_operations() else { return };
        let (mut all, mut index) = (flatten_operations(&self.best), 0);
        while index < all.len() && !self.should_stop() {
            let original = all[index].1.operation.clone();
            let variants = declared.simplify(&self.best.config, &original);
            let is_simplified = variants.into_iter().any(|variant| {
                all[index].1.operation = variant;
                let mut candidate = self.best.clone();
                set_operations(&mut candidate, all.iter().cloned());
                self.try_without_reseeding(candidate)
            });
            if !is_simplified {
                all[index].1.operation = original;
                index += 1;
            }
        }
    }
}
