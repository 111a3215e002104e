//! Stalls a thread briefly at each site that its process has not reached recently, so that other
//! threads or a fault can intervene there.
//!
//! A site is a syscall with its call stack, or the template of a line of output.
//!
//! These stalls depend only on `limits.stall_rare`. A fault with `at_site` merely waits for one, so
//! pinning it keeps the digest, and a plan contains no code address.

use super::Node;
use super::descriptors::File;
use super::preemption::Delay;
use super::process::Tid;
use crate::arch::Call;
use crate::ptrace::Ptr;
use crate::random::Random;
use crate::stack::KnownStacks;
use crate::syscall::table::nr;
use crate::syscall::{Fd, table};

/// The template of an output line is built from the line's start, up to these limits.
const TEMPLATE_BYTES: u64 = 200;
const TEMPLATE_WORDS: usize = 12;
const TEMPLATES_MAX: usize = 1024;

/// The syscalls with which runtimes schedule threads, manage memory and read clocks.
const RUNTIME_SYSCALLS: [i64; 19] = [
    nr::futex,
    nr::epoll_pwait,
    nr::epoll_pwait2,
    nr::epoll_wait,
    nr::epoll_ctl,
    nr::nanosleep,
    nr::clock_nanosleep,
    nr::sched_yield,
    nr::sched_getaffinity,
    nr::clock_gettime,
    nr::gettimeofday,
    nr::time,
    nr::tgkill,
    nr::rt_sigaction,
    nr::rt_sigprocmask,
    nr::mprotect,
    nr::madvise,
    nr::sysinfo,
    nr::getrusage,
];

/// The sites that one process has reached, each with the monotonic time of the latest visit.
#[derive(Clone, Debug, Default)]
pub(super) struct Sites {
    syscalls: Vec<SyscallSites>,
    /// The templates of output lines, sorted, each with the time at which it was last written.
    templates: Vec<(Vec<u8>, Option<u64>)>,
}

#[derive(Clone, Debug, Default)]
struct SyscallSites {
    number: i64,
    stacks: KnownStacks,
    /// The monotonic time at which each entry of `stacks` was last seen.
    passed_at: Vec<Option<u64>>,
}

/// Returns the first words of a line, without those that contain a digit.
fn template_of(line: &[u8]) -> Vec<u8> {
    let end = line.iter().rposition(|byte| !byte.is_ascii_alphanumeric());
    let is_cut = line.len() as u64 == TEMPLATE_BYTES;
    let line = if is_cut { &line[..end.unwrap_or(0)] } else { line };
    let words = line.split(|byte| !byte.is_ascii_alphanumeric());
    let words = words.filter(|word| !word.is_empty() && word.iter().all(u8::is_ascii_alphabetic));
    words.take(TEMPLATE_WORDS).collect::<Vec<_>>().join(&b' ')
}

impl Node {
    /// Records that a thread has reached a site. Returns a stall if the site is rare, or if
    /// `even_stalls` selects this syscall.
    pub(super) fn pass_site(&mut self, tid: Tid, call: Call, random: &mut Random) -> Option<Delay> {
        let (settings, now) = (self.rare_sites?, self.clock.monotonic);
        let pid = self.threads[&tid].pid;
        if self.processes[&pid].job != settings.job || RUNTIME_SYSCALLS.contains(&call.number) {
            return None;
        }
        if let Some(longest) = settings.even_stall
            && let Some(nanos) = self.even_stalls.draw(call.number, now, longest, random)
        {
            return Some(Delay::Stall(nanos));
        }
        let interval = settings.interval?;
        let last = self.last_pass(tid, call)?.replace(now);
        if last.is_some_and(|last| now - last < interval) {
            return None;
        }
        self.response.rare_site = Some(table::name(call.number));
        self.thread_at_site = Some(tid);
        Some(Delay::draw_stall(settings.max_stall, random))
    }

    fn last_pass(&mut self, tid: Tid, call: Call) -> Option<&mut Option<u64>> {
        let (pid, [fd, buffer, length, ..]) = (self.threads[&tid].pid, call.arguments);
        let is_output = call.number == nr::write
            && matches!(self.file(pid, Fd(fd as i32)), Ok(File::Output(..)));
        let tracee = &self.threads[&tid].tracee;
        let Sites { syscalls, templates } = &mut self.processes.get_mut(&pid)?.sites;
        if is_output {
            let line = tracee.read_array(Ptr::new(buffer), length.min(TEMPLATE_BYTES) as usize);
            let template = template_of(&line.ok()?);
            let index = templates.partition_point(|(known, _)| *known < template);
            if templates.get(index).is_none_or(|(known, _)| *known != template) {
                if templates.len() == TEMPLATES_MAX {
                    return None;
                }
                templates.insert(index, (template, None));
            }
            return Some(&mut templates[index].1);
        }
        if syscalls.iter().all(|sites| sites.number != call.number) {
            syscalls.push(SyscallSites { number: call.number, ..SyscallSites::default() });
        }
        let sites = syscalls.iter_mut().find(|sites| sites.number == call.number)?;
        let index = sites.stacks.identify(tracee)?;
        if index == sites.passed_at.len() {
            sites.passed_at.push(None);
        }
        Some(&mut sites.passed_at[index])
    }

    /// If `tid` is paused at a rare site and a `stall` fault has begun meanwhile, applies that
    /// fault to it. Returns true if the thread is now blocked.
    pub(super) fn extend_site_stall(&mut self, tid: Tid) -> bool {
        self.thread_at_site.take_if(|waiting| *waiting == tid).is_some()
            && self.threads[&tid].call.is_some_and(|call| self.begin_stall(tid, call))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn template_omits_times_numbers_and_ids() {
        let template = template_of(b"2025-01-01T10:00:03Z [INFO] node 8e9e05c5 won term=12\n");
        assert_eq!(template, b"INFO node won term");
    }
}
