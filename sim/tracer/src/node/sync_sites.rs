//! Stalls threads at a random subset of their program's synchronisation sites. Also advances
//! virtual time at the sites in polling loops.
//!
//! A breakpoint costs as much as a syscall, so a site loses its breakpoint after a few passes,
//! until the next round. That does not depend on which stalls a delay script keeps.
//!
//! A thread that spins until a stalled one continues would stop the clock. The sites of possible
//! spin loops therefore have their breakpoints during every stall, and can end it.

use super::Node;
use super::delay_script::Site;
use super::dispatch::Flow;
use super::preemption::Delay;
use super::process::Tid;
use super::run::Turn;
use super::scheduler::{Interruption, Wait};
use crate::arch::{BREAKPOINT, CodeUnit};
use crate::ipc::Boot;
use crate::ptrace::Failure;
use crate::random::Random;
use crate::stack::{Mapping, ProcessCode, SyncSite};
use std::ops::Range;

const STREAM: u64 = u64::from_be_bytes(*b"syncsite");
/// The possible stall intensities, as (percentage of sites that stall, divisor of the longest
/// stall). A boot in which stalls may overlap draws one. The more sites stall, the shorter the
/// stalls are, because many long stalls would add up and trigger the program's timeouts.
const INTENSITIES: [(u64, u64); 3] = [(10, 1), (30, 2), (100, 4)];
/// The possible sizes of a site's *window*. In each round, only the first `window` passes through
/// the site can stall.
const WINDOWS: [u64; 5] = [1, 2, 4, 8, 16];
const EXCLUSIVE_INTENSITY: (u64, u64) = (100, 8);
const EXCLUSIVE_WINDOW: u64 = 32;
/// In exclusive mode, each pass stalls with probability `1 / PASSES_PER_EXCLUSIVE_STALL`, unless a
/// stall is in progress.
const PASSES_PER_EXCLUSIVE_STALL: u64 = 6;
/// The length of a round, as a multiple of the longest stall.
const ROUND_STALLS: u64 = 100;
/// A thread ends the stalls of the others after this many [`SyncSite::iterations`].
const SPINS_MAX: u64 = 256;
/// That thread then sleeps for the longest stall divided by this, and no new stall begins.
const RELEASE_DIVISOR: u64 = 10;

#[derive(Clone, Copy, Debug)]
struct ArmedSite {
    address: u64,
    site: SyncSite,
    /// The code that the breakpoint has replaced.
    original: CodeUnit,
    /// The number of passes per round that can stall, or 0 if the site is armed only for polling.
    window: u64,
    /// How many more passes can stall in this round. Counts down from `window`.
    left: u64,
    /// The total number of passes that could have stalled, over all rounds.
    passes: u64,
}

/// The armed sites of one process.
#[derive(Clone, Debug, Default)]
pub(super) struct ArmedSites {
    /// Sorted by address.
    all: Vec<ArmedSite>,
    /// The monotonic time of the next round's start. `None` until a site uses up its window.
    next_round: Option<u64>,
    /// The monotonic time at which the latest exclusive stall ends.
    stalled_until: u64,
    /// The addresses of the sites in possible spin loops that have lost their breakpoints.
    idle_loops: Vec<u64>,
    /// Whether the process has loaded a JVM without symbols, whose spinning threads pass no site.
    is_exempt: bool,
}

/// Returns true if all programs and libraries are searched for sites, rather than only Go code.
pub(super) fn searches_all_files(boot: &Boot) -> bool {
    boot.preemption.sync_stall > 0 || boot.preemption.yields_at_all_sites
}

/// How threads stall during one boot.
struct Policy {
    /// The percentage of sites at which threads stall.
    density: u64,
    longest: u64,
    /// Whether only one thread of a process stalls at a time. The others then run at full speed,
    /// so a short stall lets them finish a long exchange, and stalls can be frequent.
    is_exclusive: bool,
}

impl Policy {
    fn of(boot: &Boot) -> Policy {
        let mut random = Random::keyed(&[boot.seed, STREAM]);
        let (overlapping, is_exclusive) = (random.choose(&INTENSITIES), random.below(2) == 0);
        let (density, divisor) = if is_exclusive { EXCLUSIVE_INTENSITY } else { overlapping };
        let longest = boot.preemption.sync_stall;
        let density = if longest > 0 { density } else { 0 };
        Policy { density, longest: longest.div_ceil(divisor), is_exclusive }
    }

    fn draw_window(&self, mapping: &Mapping, random: &mut Random) -> u64 {
        if random.below(100) >= self.density {
            0
        } else if self.is_exclusive {
            // Skip glibc: `pthread_create` has so many sites that a short-lived thread would nearly
            // always finish while its creator is stalled. The calls into glibc remain sites.
            if mapping.path.ends_with("/libc.so.6") { 0 } else { EXCLUSIVE_WINDOW }
        } else {
            random.choose(&WINDOWS)
        }
    }
}

impl Node {
    /// Arms sites in the code that has just been mapped at `range`.
    pub(super) fn arm_sync_sites(&mut self, tid: Tid, range: &Range<u64>) -> Result<(), Failure> {
        if !self.has_step_limit() {
            return Ok(());
        }
        let (thread, boot) = (&self.threads[&tid], &self.boot);
        let process = self.processes.get_mut(&thread.pid).expect("a live thread has a process");
        let ArmedSites { all, is_exempt, .. } = &mut process.sync_sites;
        let releases = self.shared.settings.releases_stalls && boot.preemption.sync_stall > 0;
        all.retain(|armed| !range.contains(&armed.address));
        let code = ProcessCode::read(thread.tracee.host_tid).private_within(range);
        let policy = Policy::of(boot);
        for mapping in code.mappings() {
            let sites = code.sync_sites(mapping, !searches_all_files(boot));
            *is_exempt |= releases
                && mapping.path.ends_with("/libjvm.so")
                && sites.iter().all(|site| site.can_stall);
            for mut site in sites {
                let mut random = Random::keyed(&[boot.seed, STREAM, site.offset]);
                let window =
                    if site.can_stall { policy.draw_window(mapping, &mut random) } else { 0 };
                site.is_poll |= site.can_stall && boot.preemption.yields_at_all_sites;
                site.iterations *= u64::from(releases);
                if (window > 0 || site.is_poll || site.iterations > 0)
                    && let Some(address) = mapping.address_of(site.offset)
                    && let original = thread.tracee.replace_code(address, BREAKPOINT)?
                    && original != BREAKPOINT
                {
                    let armed =
                        ArmedSite { address, site, original, window, left: window, passes: 0 };
                    all.insert(all.partition_point(|other| other.address < address), armed);
                }
            }
        }
        Ok(())
    }

    /// If the thread's process is due for a new round, rearms the sites whose window is used up.
    /// If another thread is delayed, rearms those in possible spin loops.
    pub(super) fn rearm_sync_sites(&mut self, tid: Tid) -> Result<(), Failure> {
        let (thread, now) = (&self.threads[&tid], self.clock.monotonic);
        let process = self.processes.get_mut(&thread.pid).expect("a live thread has a process");
        let ArmedSites { all, next_round, idle_loops, .. } = &mut process.sync_sites;
        let is_due = next_round.take_if(|start| *start <= now).is_some();
        let may_spin = !idle_loops.is_empty() && self.threads.values().any(|it| it.is_delayed);
        if !is_due && !may_spin {
            return Ok(());
        }
        let loops = if may_spin { std::mem::take(idle_loops) } else { Vec::new() };
        // The tracer does not track `munmap`, so check that each site is still mapped.
        let code = ProcessCode::read(thread.tracee.host_tid);
        let rearm = |armed: &ArmedSite| {
            let mut files = code.mappings().iter().filter(|mapping| mapping.has_file());
            if !files.any(|file| file.address_of(armed.site.offset) == Some(armed.address)) {
                return Ok(false);
            }
            thread.tracee.replace_code(armed.address, BREAKPOINT).map(|_| true)
        };
        for address in loops {
            if let Ok(index) = all.binary_search_by_key(&address, |armed| armed.address) {
                rearm(&all[index])?;
            }
        }
        if is_due {
            for armed in all.iter_mut().filter(|armed| armed.left == 0 && armed.window > 0) {
                if rearm(armed)? {
                    armed.left = armed.window;
                }
            }
        }
        Ok(())
    }

    /// Returns the index of the armed site at `address` in a thread's process.
    pub(super) fn find_sync_site(&self, tid: Tid, address: u64) -> Option<usize> {
        let all = &self.processes[&self.threads[&tid].pid].sync_sites.all;
        all.binary_search_by_key(&address, |armed| armed.address).ok()
    }

    /// Handles a thread that is about to execute the instruction of an armed site.
    pub(super) fn pass_sync_site(
        &mut self,
        tid: Tid,
        index: usize,
        turn: &mut Turn,
    ) -> Result<Flow, Failure> {
        let pid = self.threads[&tid].pid;
        let ArmedSite { address, site, original, left, .. } =
            self.processes[&pid].sync_sites.all[index];
        // A delayed thread resumes at the breakpoint, and so reaches it a second time.
        let was_delayed = self.thread_mut(tid).delayed_at.take() == Some(address);
        let is_counted = left > 0 && !was_delayed;
        let mut flow = if is_counted { self.stall_in_window(tid, index) } else { Flow::Continue };
        if flow == Flow::Continue && site.is_poll && !was_delayed {
            flow = self.pass_poll_site(tid);
        }
        let may_spin = site.iterations > 0 && !self.delayed_threads().is_empty();
        if flow == Flow::Continue && may_spin && !was_delayed {
            flow = self.count_spins(tid, site.iterations);
        }
        let thread = self.thread_mut(tid);
        if left == u64::from(is_counted) && !site.is_poll && !may_spin {
            thread.tracee.replace_code(address, original)?;
            if site.iterations > 0 {
                self.process_mut(pid).sync_sites.idle_loops.push(address);
            }
        } else if flow == Flow::EndTurn {
            thread.delayed_at = Some(address);
        } else {
            turn.unhandled_stop = thread.tracee.step_over_breakpoint(address, original)?;
        }
        Ok(flow)
    }

    /// Counts iterations of a loop that may be waiting for a delayed thread. After enough of them,
    /// the delayed threads continue and this one sleeps.
    fn count_spins(&mut self, tid: Tid, iterations: u64) -> Flow {
        self.thread_mut(tid).spins += iterations;
        if self.threads[&tid].spins < SPINS_MAX {
            return Flow::Continue;
        }
        self.scheduler.wake_in_order(self.delayed_threads());
        let nanos = self.boot.preemption.sync_stall.div_ceil(RELEASE_DIVISOR);
        let end = self.clock.monotonic.saturating_add(nanos);
        self.process_mut(self.threads[&tid].pid).sync_sites.stalled_until = end;
        // This thread may hold a spin lock too, so its sleep counts as a delay.
        let thread = self.thread_mut(tid);
        (thread.spins, thread.is_delayed) = (0, true);
        self.sleep(tid, nanos, Wait::new(Interruption::Never));
        Flow::EndTurn
    }

    /// Counts a pass through a site, and decides at random whether it stalls. If stalls may
    /// overlap, one or two passes per window stall on average. The decision ignores the thread id,
    /// because goroutines move between threads.
    fn stall_in_window(&mut self, tid: Tid, index: usize) -> Flow {
        let round = self.boot.preemption.sync_stall.saturating_mul(ROUND_STALLS);
        let (now, seed, is_alone) = (self.clock.monotonic, self.boot.seed, self.threads.len() == 1);
        let Policy { longest, is_exclusive, .. } = Policy::of(&self.boot);
        let sites = &mut self.process_mut(self.threads[&tid].pid).sync_sites;
        let armed = &mut sites.all[index];
        (armed.left, armed.passes) = (armed.left - 1, armed.passes + 1);
        let ArmedSite { site, window, left, passes, .. } = *armed;
        if left == 0 {
            sites.next_round.get_or_insert(now.saturating_add(round));
        }
        let mut random = Random::keyed(&[seed, STREAM, site.offset, passes]);
        let drawn = if is_alone || sites.is_exempt || now < sites.stalled_until {
            None
        } else if !is_exclusive {
            (random.below(window + 1) < 2).then(|| Delay::draw_stall(longest, &mut random))
        } else if random.below(PASSES_PER_EXCLUSIVE_STALL) == 0 {
            let nanos = longest - random.below(longest - longest / 4);
            sites.stalled_until = now.saturating_add(nanos);
            Some(Delay::Stall(nanos))
        } else {
            None
        };
        self.apply_delay(tid, Site::Sync(site.offset), drawn)
    }
}
