//! Reads the signal state of a tracee, and sends it signals.

use super::{Failure, Tracee, plain_struct};
use bytemuck::Zeroable;

/// A set of signals, in the kernel's layout.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SignalSet(pub(crate) u64);

impl SignalSet {
    pub(crate) const ALL: SignalSet = SignalSet(u64::MAX);

    pub(crate) const fn of(signals: &[i32]) -> SignalSet {
        match signals {
            [] => SignalSet(0),
            [first, rest @ ..] => SignalSet(1 << (*first - 1) | SignalSet::of(rest).0),
        }
    }

    pub(crate) fn contains(self, signal: i32) -> bool {
        self.intersects(SignalSet::of(&[signal]))
    }

    pub(crate) fn intersects(self, other: SignalSet) -> bool {
        self.0 & other.0 != 0
    }

    pub(crate) fn without(self, other: SignalSet) -> SignalSet {
        SignalSet(self.0 & !other.0)
    }

    pub(crate) fn is_empty(self) -> bool {
        self.0 == 0
    }
}

plain_struct! {
    /// `siginfo_t`. For a timer signal, `pid` holds the timer id and `uid` the overrun count. For
    /// SIGCHLD, the low half of `value` is `si_status`.
    pub(crate) struct SignalInfo {
        signal: i32,
        errno: i32,
        code: i32,
        padding: i32,
        pid: i32,
        uid: u32,
        value: u64,
        rest: [u64; 12],
    }
}

impl SignalInfo {
    /// Clears the CPU times that SIGCHLD reports, which depend on the host.
    pub(crate) fn without_cpu_times(mut self) -> SignalInfo {
        if self.signal == libc::SIGCHLD && self.code > 0 {
            self.rest[..2].fill(0);
        }
        self
    }
}

const _: () = assert!(size_of::<SignalInfo>() == size_of::<libc::siginfo_t>());

impl Tracee {
    pub(crate) fn signal_mask(&self) -> Result<SignalSet, Failure> {
        self.request_word(libc::PTRACE_GETSIGMASK, 8).map(SignalSet)
    }

    #[expect(unsafe_code, reason = "the kernel reads the eight bytes of `mask`")]
    pub(super) fn set_signal_mask(&self, mask: SignalSet) -> Result<(), Failure> {
        unsafe { self.request(libc::PTRACE_SETSIGMASK, 8, (&raw const mask.0) as u64) }.map(drop)
    }

    /// Returns the `siginfo_t` of the signal that is about to be delivered.
    #[expect(unsafe_code, reason = "`SignalInfo` has the size of `siginfo_t`")]
    pub(crate) fn signal_info(&self) -> Result<SignalInfo, Failure> {
        let mut info = SignalInfo::zeroed();
        unsafe { self.request(libc::PTRACE_GETSIGINFO, 0, (&raw mut info) as u64) }?;
        Ok(info)
    }

    #[expect(unsafe_code, reason = "`SignalInfo` has the size of `siginfo_t`")]
    pub(crate) fn set_signal_info(&self, info: &SignalInfo) -> Result<(), Failure> {
        unsafe { self.request(libc::PTRACE_SETSIGINFO, 0, std::ptr::from_ref(info) as u64) }
            .map(drop)
    }

    /// Returns the queued process-directed signals if `shared` is set, or else the signals directed
    /// at this thread.
    #[expect(unsafe_code, reason = "`query` asks for as many entries as `batch` has")]
    pub(crate) fn signal_queue(&self, shared: bool) -> Result<Vec<SignalInfo>, Failure> {
        let (mut queue, mut batch) = (Vec::new(), [SignalInfo::zeroed(); 8]);
        loop {
            let query = [queue.len() as u64, u64::from(shared) | (batch.len() as u64) << 32];
            let (query, into) = ((&raw const query) as u64, batch.as_mut_ptr() as u64);
            let count = unsafe { self.request(libc::PTRACE_PEEKSIGINFO, query, into) }? as usize;
            queue.extend_from_slice(&batch[..count]);
            if count < batch.len() {
                return Ok(queue);
            }
        }
    }

    pub(crate) fn queued_signals(&self, shared: bool) -> Result<SignalSet, Failure> {
        let queue = self.signal_queue(shared)?;
        Ok(SignalSet(queue.iter().fold(0, |set, info| set | 1 << (info.signal - 1))))
    }

    /// Returns all signals that are pending for this thread.
    pub(crate) fn pending_signals(&self) -> Result<SignalSet, Failure> {
        Ok(SignalSet(self.queued_signals(false)?.0 | self.queued_signals(true)?.0))
    }

    /// Sends a signal to the thread's process. Does nothing if the process has exited.
    #[expect(unsafe_code, reason = "the syscall takes no pointer")]
    pub(crate) fn raise(&self, signal: i32) {
        unsafe { libc::kill(self.host_tid, signal) };
    }

    /// Sends a thread-directed signal to this thread, with `tgkill`.
    #[expect(unsafe_code, reason = "the syscall takes no pointer")]
    pub(crate) fn raise_in_thread(&self, host_pid: i32, signal: i32) {
        unsafe { libc::syscall(libc::SYS_tgkill, host_pid, self.host_tid, signal) };
    }

    /// Queues a signal for the thread's process if `shared` is set, or else for this thread only.
    #[expect(unsafe_code, reason = "the kernel only reads `info`")]
    pub(crate) fn queue_signal(&self, host_pid: i32, info: &SignalInfo, shared: bool) {
        let (signal, info) = (info.signal, std::ptr::from_ref(info));
        if shared {
            unsafe { libc::syscall(libc::SYS_rt_sigqueueinfo, host_pid, signal, info) };
        } else {
            let call = libc::SYS_rt_tgsigqueueinfo;
            unsafe { libc::syscall(call, host_pid, self.host_tid, signal, info) };
        }
    }
}
