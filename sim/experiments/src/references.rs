//! Runs the references of experiments, and shares them between the runs of a search.

use crate::Trial;
use squall_engine::digest::FixedHasher;
use squall_engine::plan::Plan;
use squall_engine::subject::{PlanError, PlanKey, ProgramPlan};
use std::collections::BTreeMap;
use std::hash::Hasher;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// A cache is cleared when the JSON of its responses exceeds this many bytes.
const SIZE_MAX: usize = 64 << 20;

/// Runs a plan. The result is `None` if the run has ended before its script did.
pub type Runner<'a> = &'a dyn Fn(&Plan) -> Result<Option<Trial>, PlanError>;

type Entries = BTreeMap<u64, Option<Arc<Trial>>>;

/// Trials by the hash of their plan, and their total size. No result depends on the cache.
#[derive(Default)]
pub(crate) struct Cache(Mutex<(Entries, usize)>);

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Cache {
    /// Returns the cache of the process. It lasts only while it is in use, because programs may
    /// be rebuilt between two searches.
    pub(crate) fn shared() -> Arc<Cache> {
        static SHARED: Mutex<Weak<Cache>> = Mutex::new(Weak::new());
        let mut shared = lock(&SHARED);
        let cache = shared.upgrade().unwrap_or_default();
        *shared = Arc::downgrade(&cache);
        cache
    }

    /// Returns the trial of a plan, unless the run or its setup has failed.
    pub(crate) fn run(
        &self,
        mut plan: Plan,
        run: Runner<'_>,
    ) -> Result<Option<Arc<Trial>>, PlanError> {
        ProgramPlan(&mut plan).remove(&[PlanKey::Strace]);
        if let Some(config) = plan.config.as_object_mut() {
            config.remove("keep");
        }
        let mut hasher = FixedHasher::new();
        hasher.write(serde_json::json!(plan).to_string().as_bytes());
        if let Some(trial) = lock(&self.0).0.get(&hasher.finish()) {
            return Ok(trial.clone());
        }
        let trial = run(&plan)?.filter(|it| it.setup_error.is_none()).map(Arc::new);
        let states = trial.iter().flat_map(|it| it.other_states.iter().chain([&it.state]));
        let size: usize = states.flatten().map(|it| it.1.body.to_string().len()).sum();
        let (entries, total) = &mut *lock(&self.0);
        *total += size;
        if *total > SIZE_MAX {
            (*entries, *total) = (Entries::new(), size);
        }
        entries.insert(hasher.finish(), trial.clone());
        Ok(trial)
    }
}
