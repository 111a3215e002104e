//! Stalls threads at a random subset of their program's synchronisation sites. Also advances
//! virtual time at the sites in polling loops. Spin hints are such sites on every node.
//!
//! A breakpoint costs as much as a syscall, so a site loses its breakpoint after a few passes,
//! until the next round. That does not depend on which stalls a delay script keeps.
//!
//! A thread that spins until a stalled one continues would stop the clock. The sites of possible
//! spin loops therefore have their breakpoints during every stall; see [`SpinRole`].

use super::Node;
use super::delay_script::Site;
use super::dispatch::Flow;
use super::preemption::Delay;
use super::process::Tid;
use super::run::Turn;
use crate::arch::{BREAKPOINT, CodeUnit, is_spin_hint};
use crate::ipc::{Boot, JobId};
use crate::ptrace::{Failure, Ptr};
use crate::random::Random;
use crate::stack::{Mapping, ProcessCode, SpinRole, SyncSite};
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
/// How many passes through each site a fault can stall at. More would only repeat a loop.
const WATCHED_PASSES: u8 = 2;
/// A loop that makes progress in this many passes loses its breakpoint until the next turn.
const PROGRESS_PASSES_MAX: usize = 16;
/// A spinning thread may hold another lock, so its sleeps count as delays for this many passes.
/// Without a limit, two loops with unseen progress would keep each other's breakpoints for ever.
const DELAYED_POLLS_MAX: u64 = 2_048;
/// The words on each side of the stack pointer that can show progress. Unoptimised code keeps its
/// loop counters there.
const FRAME_WORDS: usize = 16;
/// The registers that can show progress. The flags after them also depend on the tracer's stops.
const GENERAL_REGISTERS: usize = if cfg!(target_arch = "x86_64") { 15 } else { 31 };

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
    /// A hash of the registers and the stack frame in the latest pass during a delay.
    loop_state: u64,
    /// How many more passes count for a fault of the class [`SyscallClass::Lock`].
    ///
    /// [`SyscallClass::Lock`]: crate::ipc::SyscallClass::Lock
    watched: u8,
    /// Whether the site is a spin hint at which no thread stalls.
    is_plain_hint: bool,
}

impl ArmedSite {
    fn new(address: u64, site: SyncSite, original: CodeUnit, window: u64) -> ArmedSite {
        ArmedSite {
            address,
            site,
            original,
            window,
            left: window,
            passes: 0,
            loop_state: 0,
            watched: 0,
            is_plain_hint: false,
        }
    }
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
                && sites.iter().all(|site| site.spin_role != Some(SpinRole::JvmCounter));
            for mut site in sites {
                let mut random = Random::keyed(&[boot.seed, STREAM, site.offset]);
                let window = match site.spin_role {
                    Some(SpinRole::JvmCounter) if !releases => continue,
                    Some(SpinRole::JvmCounter | SpinRole::Awaited) if releases => 0,
                    _ => policy.draw_window(mapping, &mut random),
                };
                site.is_poll |= boot.preemption.yields_at_all_sites;
                if !releases {
                    site.spin_role = None;
                }
                if (window > 0 || site.is_poll || site.spin_role == Some(SpinRole::Retry))
                    && let Some(address) = mapping.address_of(site.offset)
                    && let original = thread.tracee.replace_code(address, BREAKPOINT)?
                    && original != BREAKPOINT
                {
                    let armed = ArmedSite::new(address, site, original, window);
                    all.insert(all.partition_point(|other| other.address < address), armed);
                }
            }
        }
        Ok(())
    }

    /// Arms the spin hints in the code that has just been mapped at `range`, unless they already
    /// have breakpoints.
    pub(super) fn arm_spin_hints(&mut self, tid: Tid, range: &Range<u64>) -> Result<(), Failure> {
        if !self.shared.settings.yields_at_spin_hints || searches_all_files(&self.boot) {
            return Ok(());
        }
        let thread = &self.threads[&tid];
        let process = self.processes.get_mut(&thread.pid).expect("a live thread has a process");
        let all = &mut process.sync_sites.all;
        all.retain(|armed| !(armed.is_plain_hint && range.contains(&armed.address)));
        let code = ProcessCode::read(thread.tracee.host_tid).private_within(range);
        for mapping in code.mappings() {
            for offset in code.spin_hints(mapping) {
                if let Some(address) = mapping.address_of(offset)
                    && is_spin_hint(&thread.tracee.read_code(address))
                {
                    let original = thread.tracee.replace_code(address, BREAKPOINT)?;
                    let site = SyncSite { offset, is_poll: true, spin_role: None, is_own: false };
                    let mut armed = ArmedSite::new(address, site, original, 0);
                    armed.is_plain_hint = true;
                    all.insert(all.partition_point(|other| other.address < address), armed);
                }
            }
        }
        Ok(())
    }

    pub(super) fn is_plain_hint(&self, tid: Tid, index: usize) -> bool {
        self.processes[&self.threads[&tid].pid].sync_sites.all[index].is_plain_hint
    }

    /// Arms the sites in the main modules of a command's Go programs, for a fault.
    pub(super) fn watch_own_sites(&mut self, job: JobId) -> Result<(), Failure> {
        for (pid, process) in self.processes.iter_mut().filter(|(_, process)| process.job == job) {
            let Some(thread) = self.threads.get(pid) else { continue };
            let (code, all) = (ProcessCode::read(process.host_pid), &mut process.sync_sites.all);
            for mapping in code.mappings().iter().filter(|mapping| mapping.is_executable) {
                for site in code.sync_sites(mapping, true).into_iter().filter(|site| site.is_own) {
                    let Some(address) = mapping.address_of(site.offset) else { continue };
                    let original = thread.tracee.replace_code(address, BREAKPOINT)?;
                    let index = all.partition_point(|other| other.address < address);
                    if all.get(index).is_none_or(|armed| armed.address != address) {
                        let site = SyncSite { spin_role: None, ..site };
                        all.insert(index, ArmedSite::new(address, site, original, 0));
                    }
                    all[index].watched = WATCHED_PASSES;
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
        let watched = &mut self.process_mut(pid).sync_sites.all[index].watched;
        let is_watched = *watched > 0 && !was_delayed;
        *watched -= u8::from(is_watched);
        let is_still_watched = *watched > 0;
        if flow == Flow::Continue && is_watched {
            let delay = self.pass_watched_site(tid);
            flow = if delay.is_some() {
                self.apply_delay(tid, Site::Sync(site.offset), delay)
            } else {
                flow
            };
        }
        if flow == Flow::Continue && site.is_poll && !was_delayed {
            flow = self.pass_poll_site(tid);
        }
        if flow == Flow::Continue && !was_delayed && site.spin_role == Some(SpinRole::JvmCounter) {
            flow = self.pass_jvm_counter(tid)?;
        }
        let is_retry = site.spin_role == Some(SpinRole::Retry) && !site.is_poll;
        let mut may_spin =
            is_retry && (was_delayed || self.threads.values().any(|it| it.is_delayed));
        if flow == Flow::Continue && may_spin && !was_delayed {
            flow = self.pass_retry_site(tid, index, turn)?;
            let progress = turn.loop_progress.iter().filter(|it| **it == address).count();
            may_spin = progress < PROGRESS_PASSES_MAX;
        }
        let thread = self.thread_mut(tid);
        if left == u64::from(is_counted) && !site.is_poll && !may_spin && !is_still_watched {
            thread.tracee.replace_code(address, original)?;
            if is_retry {
                self.process_mut(pid).sync_sites.idle_loops.push(address);
            }
        } else if flow == Flow::EndTurn {
            thread.delayed_at = Some(address);
        } else {
            turn.unhandled_stop = thread.tracee.step_over_breakpoint(address, original)?;
        }
        Ok(flow)
    }

    /// Lets time pass, so that stalls end, if the thread's state is that of the previous pass.
    fn pass_retry_site(
        &mut self,
        tid: Tid,
        index: usize,
        turn: &mut Turn,
    ) -> Result<Flow, Failure> {
        let thread = &self.threads[&tid];
        let registers = thread.tracee.registers()?;
        let start = Ptr::new(registers.stack_pointer().wrapping_sub(8 * FRAME_WORDS as u64));
        let mut words: Vec<u64> =
            thread.tracee.read_array(start, 2 * FRAME_WORDS).unwrap_or_default();
        words.extend(&registers.0[..GENERAL_REGISTERS]);
        let state = Random::keyed(&words).below(u64::MAX);
        let armed = &mut self.process_mut(thread.pid).sync_sites.all[index];
        if std::mem::replace(&mut armed.loop_state, state) != state {
            turn.loop_progress.push(armed.address);
            return Ok(Flow::Continue);
        }
        let flow = self.pass_poll_site(tid);
        let thread = self.thread_mut(tid);
        thread.is_delayed = flow == Flow::EndTurn && thread.site_polls < DELAYED_POLLS_MAX;
        Ok(flow)
    }

    /// Ends all stalls and yields, if a Java thread is in a loop. If the loop went on for a whole
    /// stall, the JVM would optimise it, and remove its counter.
    fn pass_jvm_counter(&mut self, tid: Tid) -> Result<Flow, Failure> {
        // The second argument is the loop's branch. It is null or -1 for a counter of calls.
        let branch = self.threads[&tid].tracee.registers()?.call().arguments[1];
        if matches!(branch as i32, 0 | -1) {
            return Ok(Flow::Continue);
        }
        self.scheduler.wake_in_order(self.delayed_threads());
        self.scheduler.enqueue(tid);
        Ok(Flow::EndTurn)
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
