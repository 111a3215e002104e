//! Provides a run's tracer. With a [`PrefixCache`], an earlier run's tracer may be reused.

use super::cancellation::CancellationWatch;
use squall::engine::handler_tracker::HandlerTracker;
use squall::engine::subject::PlanError;
use squall::prefix_cache::{PrefixCache, RepeatedBoot};
use squall_tracer::ipc::{Request, Response, Settings};
use squall_tracer::{Error, Reuse, Tracer};
use std::rc::Rc;
use std::time::Instant;

const MEMORY_VARIABLE: &str = "SQUALL_SNAPSHOT_MEMORY";
/// One tracer for plans with power losses and one for plans without, since their settings differ.
const TRACERS_MAX: usize = 2;

/// The state of a [`PrefixCache`].
#[derive(Default)]
struct IdleTracers {
    /// The least recently used tracer comes first.
    tracers: Vec<Tracer>,
    is_disabled: bool,
}

fn with_idle<T>(cache: &PrefixCache, action: impl FnOnce(&mut IdleTracers) -> T) -> T {
    let mut state = cache.state();
    let state = state.get_or_insert_with(|| Box::new(IdleTracers::default()));
    action(state.downcast_mut().expect("only real programs use the cache"))
}

/// A tracer that returns to its cache when the run ends.
pub(super) struct LeasedTracer {
    tracer: Option<Tracer>,
    cache: Option<PrefixCache>,
    /// If a shared mount rules out the cache: that cache, and when the boot began.
    unshared_boot: Option<(PrefixCache, Instant)>,
    pub(super) tracker: Option<Rc<dyn HandlerTracker>>,
    pub(super) watch: Option<CancellationWatch>,
}

/// Returns the user's limit on the memory of a thread's snapshots.
pub(super) fn snapshot_memory() -> Result<Option<u64>, PlanError> {
    crate::base::size_from_environment(MEMORY_VARIABLE)
}

impl LeasedTracer {
    /// Starts a tracer, or takes one from the cache. `memory` is the result of [`snapshot_memory`].
    #[expect(clippy::disallowed_methods, reason = "the boot is timed only for a note")]
    pub(super) fn start(
        settings: &Settings,
        cache: Option<PrefixCache>,
        memory: Option<u64>,
    ) -> Result<LeasedTracer, Error> {
        let saves_output = settings.keep.is_some() || settings.syscall_log.is_some();
        let mut cache = cache.filter(|cache| {
            !saves_output
                && !cache.is_bypassed()
                && memory != Some(0)
                && !with_idle(cache, |idle| idle.is_disabled)
        });
        let unshared_boot =
            cache.take_if(|_| settings.has_shared_mounts).map(|it| (it, Instant::now()));
        let tracer = match &cache {
            None => Tracer::start(settings)?,
            Some(cache) => with_idle(cache, |IdleTracers { tracers, .. }| {
                if let Some(index) = tracers.iter_mut().position(|it| it.begin_run(settings)) {
                    return Ok(tracers.remove(index));
                }
                if tracers.len() >= TRACERS_MAX {
                    tracers.remove(0);
                }
                let memory = memory.unwrap_or_else(Tracer::default_memory);
                Tracer::start_with_cache(settings, memory / TRACERS_MAX as u64)
            })?,
        };
        Ok(LeasedTracer { tracer: Some(tracer), cache, unshared_boot, tracker: None, watch: None })
    }

    pub(super) fn get(&mut self) -> &mut Tracer {
        self.tracer.as_mut().expect("only `drop` takes the tracer")
    }

    pub(super) fn request(&mut self, request: &Request) -> Result<Response, Error> {
        let tracker = self.tracker.clone();
        let progress = || tracker.iter().for_each(|it| it.makes_progress());
        let mut response = self.get().request_with(request, &progress)?;
        crate::files::usage::record(&mut response.used_files);
        Ok(response)
    }

    pub(super) fn expect_branches(&mut self) {
        if let Some((cache, started)) = self.unshared_boot.take() {
            let (obstacle, host_time) = ("nodes share a writable mount".into(), started.elapsed());
            cache.repeated_boots().push(RepeatedBoot { node: None, obstacle, host_time });
        }
        let tracker = self.tracker.clone();
        self.get().expect_branches(&|| tracker.iter().for_each(|it| it.makes_progress()));
    }
}

impl Drop for LeasedTracer {
    fn drop(&mut self) {
        // The watch must not end a tracer that has returned to its cache.
        self.watch = None;
        let (Some(mut tracer), Some(cache)) = (self.tracer.take(), &self.cache) else { return };
        if tracer.has_used_cache() {
            cache.record_reuse();
        }
        tracer.visit_repeated_boots(&mut |node, obstacle, host_time| {
            let (node, obstacle) = (Some(node.to_string()), obstacle.to_string());
            cache.repeated_boots().push(RepeatedBoot { node, obstacle, host_time });
        });
        with_idle(cache, |idle| match tracer.end_run() {
            Reuse::Possible => idle.tracers.push(tracer),
            Reuse::Never => *idle = IdleTracers { tracers: Vec::new(), is_disabled: true },
            _ => {}
        });
    }
}
