//! A simulated node: its disk, network stack and clocks, which survive kills and restarts, and the
//! processes that run on it.

mod call_sites;
mod code_points;
mod container;
mod copy;
mod counters;
mod delay_script;
mod descriptors;
mod dispatch;
mod dumps;
mod epoll;
mod even_stalls;
mod faults;
mod file_changes;
mod file_requests;
mod host_locks;
mod jobs;
mod lifecycle;
mod preemption;
mod process;
mod process_one;
mod rare_sites;
mod run;
mod scheduler;
pub(crate) mod sdk;
pub(crate) mod sdk_detection;
mod sdk_environment;
mod servers;
mod shared_mounts;
mod signals;
mod spin;
mod steps;
mod sync_sites;
mod timers;
mod tracebacks;
mod used_files;
mod watch;
mod yielding;

pub(crate) use descriptors::{
    Description, DescriptionId, File, Handle, HandleListener, Object, READABLE, RegularFile,
    WRITABLE,
};
pub(crate) use epoll::{Epoll, EpollEvent, Interest};
pub(crate) use faults::Access;
pub(crate) use host_locks::{HostLock, HostLocks, LockOwner, is_same_description};
pub(crate) use lifecycle::map_clock_file;
pub(crate) use process::{AddressSpace, Process, Suspension, Tid};
pub(crate) use process_one::PROCESS_ONE;
pub(crate) use scheduler::{Deadline, Interruption, Wait, WaitKey};
pub(crate) use timers::{Notification, Timer, TimerClock, TimerKey};
pub(crate) use watch::{WatchToken, poll_now, take_events};

use crate::arch::{ClockPage, Vdso};
use crate::coverage::Coverage;
use crate::cpus::CpuSet;
use crate::error::Error;
use crate::ipc::{Boot, Clock, Input, JobId, Preemption, Request, Response, Settings, Warning};
use crate::ipc::{RareSites, Survival};
use crate::net::{SECOND, Stack};
use crate::ptrace::interrupts;
use crate::random::Random;
use crate::sandbox::{Host, Purpose, Sandbox, Volumes};
use crate::storage::{FileKey, FileTable, Numbering, Storage};
use crate::syscall::ReportFiles;
use crate::syscall::log::SyscallLog;
use crate::syscall::seccomp;
use crate::syscall::{HeldFile, OpenMapping};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// The state that all nodes of a run share.
pub(crate) struct Shared {
    pub(crate) settings: Settings,
    pub(crate) host: Host,
    pub(crate) vdso: Vdso,
    pub(crate) handles: HandleListener,
    /// The number of pid namespaces that enclose a node's pid namespace.
    pub(crate) pid_namespace_depth: usize,
    pub(crate) log: Option<RefCell<SyscallLog>>,
    /// The code coverage, while it is being measured.
    pub(crate) coverage: RefCell<Option<Coverage>>,
    /// The file table of the shared mounts. A node takes it for the duration of each request.
    pub(crate) files: RefCell<FileTable>,
}

pub(crate) struct Node {
    pub(crate) shared: Rc<Shared>,
    /// The settings of the node's latest boot.
    pub(crate) boot: Boot,
    pub(crate) clock: Clock,
    run_time: u64,
    pub(crate) random: Random,
    pub(crate) network: Stack,
    pub(crate) volumes: Volumes,
    pub(crate) storage: Storage,
    pub(crate) disk_full: bool,
    /// The node's namespaces. They exist from a boot until a kill or a power loss.
    pub(crate) sandbox: Option<Sandbox>,
    pub(crate) clock_page: Option<ClockPage>,
    /// The value of `/proc/sys/kernel/random/boot_id`, which changes after every power loss.
    pub(crate) boot_id: [u64; 2],
    has_power: bool,
    /// Whether the disk has been wiped, so that the next boot must create a new one.
    is_wiped: bool,

    jobs: BTreeMap<JobId, jobs::Job>,
    container: container::ContainerState,
    /// The zombies, which are tracked only if the program is process 1.
    zombies: Vec<process_one::Zombie>,
    failed: dumps::FailedProcesses,
    pub(crate) sdk_files: sdk::SdkFiles,
    pub(crate) report_files: ReportFiles,
    pub(crate) processes: BTreeMap<Tid, process::Process>,
    pub(crate) threads: BTreeMap<Tid, process::Thread>,
    pub(crate) scheduler: scheduler::Scheduler,
    even_stalls: even_stalls::EvenStalls,
    steps: steps::Steps,
    /// The value of [`Request::rare_sites`].
    rare_sites: Option<RareSites>,
    /// The thread that most recently stalled at a rare site, or `None` once it has continued.
    thread_at_site: Option<Tid>,
    points: Vec<code_points::Point>,
    script_state: delay_script::ScriptState,
    faults: Vec<faults::ActiveFault>,
    pub(crate) descriptions: descriptors::Descriptions,
    pub(crate) timers: timers::Timers,
    pub(crate) watch: watch::Watch,
    /// The number of times that each FIFO has been opened for writing, by host inode number.
    pub(crate) fifo_writers: BTreeMap<u64, u64>,
    pub(crate) host_locks: HostLocks,
    pub(crate) open_mappings: Vec<OpenMapping>,
    /// The files that were open just before a SIGKILL to several processes. Each entry is kept
    /// until the processes that held it have been reaped.
    pub(crate) held_files: Vec<HeldFile>,
    /// Maps the kernel's cookie of each inotify rename event to the cookie that programs see.
    pub(crate) inotify_cookies: BTreeMap<u32, u32>,
    address_spaces: u64,
    /// Whether any two processes share a descriptor table (`CLONE_FILES`).
    pub(crate) shares_descriptor_tables: bool,
    /// Whether a program has used `O_ASYNC` or `F_NOTIFY`, so that I/O can send signals.
    pub(crate) has_signal_driven_io: bool,
    /// Whether a program has changed a setting of the kernel that a snapshot would lose.
    pub(crate) has_rare_setting: bool,
    /// The argument of the latest `listen` on each Unix socket.
    pub(crate) unix_backlogs: BTreeMap<FileKey, u32>,
    /// The highest id that `shmget` has returned since the boot. It determines the next id.
    pub(crate) last_segment: Option<u64>,
    /// Whether this node must poll, because other nodes can wake it through a shared mount.
    pub(crate) polls_shared_mounts: bool,
    /// Whether a descriptor has been closed since the last [`Node::poll_kernel`]. If so,
    /// `poll_kernel` must run before the next syscall, to release closed emulated files.
    must_poll_kernel: bool,
    /// The number of recent trapped syscalls. A large transfer counts as several. The count is
    /// reset when the clock advances, or when it exceeds its limit and the running thread is put to
    /// sleep.
    pub(crate) work: u64,
    overload: dispatch::Overload,
    /// The value of [`Request::stops_before_changes`].
    stops_before_changes: bool,
    /// The value of [`Request::locates_calls`].
    locates_calls: bool,
    /// How many file changes have been paused by `stops_before_changes` and then resumed.
    announced_changes: u64,

    response: Response,
    warnings: BTreeSet<Warning>,
}

/// Returns true if a node has several CPUs, preemption or stalls. On such a node, a thread is
/// likely to spin while it waits for a thread that is not running.
fn interleaves_threads(boot: &Boot) -> bool {
    let Preemption { preempt_ppm, stall_ppm, has_even_stalls, sync_stall, .. } = boot.preemption;
    boot.limits.cpus > 1 || preempt_ppm > 0 || stall_ppm > 0 || has_even_stalls || sync_stall > 0
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node").field("name", &self.boot.name).finish_non_exhaustive()
    }
}

impl Node {
    /// Creates a node that is powered off until its first boot.
    pub(crate) fn new(shared: Rc<Shared>, boot: &Boot, clock: Clock) -> Result<Node, Error> {
        let volumes = Volumes::create(&shared.host, boot)?;
        Ok(Node {
            boot: boot.clone(),
            clock,
            run_time: 0,
            random: Random::new(boot.seed),
            network: Stack::new(boot.address, shared.settings.tcp, boot.seed),
            storage: Storage::new(volumes.disk(), volumes.memory(), shared.settings.disk, clock)?,
            volumes,
            disk_full: false,
            sandbox: None,
            clock_page: None,
            boot_id: [0; 2],
            has_power: false,
            is_wiped: false,
            jobs: BTreeMap::new(),
            container: container::ContainerState::default(),
            zombies: Vec::new(),
            failed: dumps::FailedProcesses::default(),
            sdk_files: sdk::SdkFiles::default(),
            report_files: ReportFiles::default(),
            processes: BTreeMap::new(),
            threads: BTreeMap::new(),
            scheduler: scheduler::Scheduler::default(),
            even_stalls: even_stalls::EvenStalls::default(),
            steps: steps::Steps::default(),
            rare_sites: None,
            thread_at_site: None,
            points: Vec::new(),
            script_state: delay_script::ScriptState::default(),
            faults: Vec::new(),
            descriptions: descriptors::Descriptions::default(),
            timers: timers::Timers::default(),
            watch: watch::Watch::new()?,
            fifo_writers: BTreeMap::new(),
            host_locks: HostLocks::default(),
            open_mappings: Vec::new(),
            held_files: Vec::new(),
            inotify_cookies: BTreeMap::new(),
            address_spaces: 0,
            shares_descriptor_tables: false,
            has_signal_driven_io: false,
            has_rare_setting: false,
            unix_backlogs: BTreeMap::new(),
            last_segment: None,
            polls_shared_mounts: false,
            must_poll_kernel: false,
            work: 0,
            overload: dispatch::Overload::default(),
            stops_before_changes: false,
            locates_calls: false,
            announced_changes: 0,
            response: Response::default(),
            warnings: BTreeSet::new(),
            shared,
        })
    }

    pub(crate) fn handle(&mut self, request: Request) -> Result<Response, Error> {
        if let Some(limit) = request.survey {
            let (clock, changes) = (request.clock, self.announced_changes);
            let crash_states = self.storage.crash_states(clock, limit, changes)?;
            return Ok(Response { crash_states, ..Response::default() });
        }
        if request.wants_stacks {
            return Ok(Response { stacks: self.stacks(), ..Response::default() });
        }
        if let Some(files) = &request.files {
            return Ok(Response { files: self.answer_file_request(files), ..Response::default() });
        }
        self.stops_before_changes = request.stops_before_changes;
        self.locates_calls = request.locates_calls;
        self.rare_sites = request.rare_sites;
        let Request { clock, run_time, disk_full, paused, inputs, .. } = request;
        let clock = self.catch_up(clock);
        if clock.monotonic != self.clock.monotonic {
            self.work = 0;
        }
        let is_new_second = run_time / SECOND != self.run_time / SECOND;
        (self.clock, self.run_time) = (clock, run_time);
        interrupts::set_memory_limit(self.boot.limits.memory);
        self.storage.advance(clock);
        self.network.set_time(clock.monotonic);
        if !inputs.is_empty() {
            self.scheduler.wake(WaitKey::Activity);
        }
        for input in inputs {
            self.apply(input)?;
        }
        if let Some(page) = self.clock_page.as_ref().filter(|_| !paused) {
            page.set(clock, self.boot.preemption.step_time > 0);
            self.set_disk_full(disk_full)?;
            self.poll_shared_mounts();
            self.storage.swap_shared_files(&mut self.shared.files.borrow_mut());
            self.run_until_idle()?;
            self.storage.swap_shared_files(&mut self.shared.files.borrow_mut());
            // Memory is also checked at each periodic SIGALRM, but a short run may end before the
            // first SIGALRM.
            if is_new_second {
                self.check_memory_limit()?;
            }
        } else {
            self.notify_sockets();
        }
        Ok(self.take_response(paused))
    }

    fn apply(&mut self, input: Input) -> Result<(), Error> {
        match input {
            Input::Boot(boot) => self.start(*boot)?,
            Input::Spawn(job, command) => self.spawn(job, &command)?,
            Input::Stdin(job, bytes) => self.write_stdin(job, &bytes),
            Input::CloseStdin(job) => self.close_stdin(job),
            Input::Terminate(job) => {
                self.excuse_starting_sdks();
                self.terminate(job)?;
            }
            Input::Kill => self.kill(),
            Input::PowerLoss { survival, seed } => {
                self.power_off()?;
                self.response.losses = self.storage.lose_power(survival, seed)?;
                if self.storage.take_missed_versions() && survival != Survival::None {
                    self.warn(Warning::SampledStores);
                }
            }
            Input::PowerLossAs(choices) => {
                self.power_off()?;
                self.response.losses = self.storage.lose_power_as(&choices)?;
                if self.storage.take_missed_versions() {
                    self.warn(Warning::SampledStores);
                }
            }
            Input::Wipe { backup } => {
                self.power_off()?;
                match backup {
                    Some(age) => self.storage.restore_backup(age)?,
                    None => self.is_wiped = true,
                }
            }
            // A wiped disk keeps its old files until the next boot.
            Input::Damage(_) if self.is_wiped => {}
            Input::Damage(damage) => self.damage_file(&damage)?,
            Input::BeginFault(id, fault) => self.begin_fault(id, fault),
            Input::EndFault(id) => self.end_fault(id),
            Input::Packet(packet) => self.network.receive(packet),
            Input::SyncDone { id, ok } => {
                self.storage.complete_sync(id, ok);
                self.scheduler.wake(WaitKey::Sync(id));
                self.scheduler.wake(WaitKey::Aio);
            }
            Input::SyncDisk => self.storage.sync_everything(),
            Input::Client(id, action) => self.network.client(id, action),
            Input::BreakConnections(fault) => self.network.break_connections(&fault),
            Input::NetworkRules(rules) => self.network.set_rules(rules),
        }
        Ok(())
    }

    fn take_response(&mut self, paused: bool) -> Response {
        self.announce_processes();
        let mut response = std::mem::take(&mut self.response);
        response.clients = self.network.take_client_events();
        response.packets = self.network.take_packets();
        response.network = self.network.take_fault_events();
        response.effective_faults = self.effective_faults();
        response.accepted = self.network.take_accepted_clients();
        response.taps = self.network.tap.take_events();
        response.has_sockets = self.network.has_program_sockets();
        response.listening = self.network.take_listening();
        response.connections = self.network.take_connections();
        response.has_unread_sdk = self.sdk_files.has_unread_sdk();
        response.syncs = self.storage.take_started_syncs();
        response.syncs_across_blocks =
            !response.syncs.is_empty() && self.storage.has_append_across_blocks();
        response.lost = response.losses.summary();
        response.has_written = self.storage.has_written();
        let timeouts = [
            self.scheduler.next_timeout(self.clock),
            self.timers.next_timeout(self.clock),
            self.next_shared_poll(),
        ];
        let deadlines = timeouts.into_iter().flatten().filter(|_| !paused);
        // Programs use very distant deadlines to mean "never". They would overflow the simulator's
        // clock.
        let deadlines = deadlines.filter(|nanos| *nanos < 1 << 60);
        let deadlines = deadlines.map(|nanos| self.clock.monotonic + nanos);
        response.wake = deadlines.chain(self.network.next_deadline()).min();
        if response.next_change.is_some() {
            response.wake = Some(self.clock.monotonic);
        }
        response
    }

    fn start(&mut self, boot: Boot) -> Result<(), Error> {
        self.kill();
        self.set_disk_full(false)?;
        let shared = self.shared.clone();
        self.random = Random::new(boot.seed);
        self.even_stalls = even_stalls::EvenStalls::default();
        self.thread_at_site = None;
        self.points = code_points::Point::list(&boot);
        self.script_state = delay_script::ScriptState::new(&boot);
        let is_new_machine =
            !std::mem::replace(&mut self.has_power, true) || boot.address != self.boot.address;
        if is_new_machine {
            self.boot_id = [self.random.next(), self.random.next()];
        }
        // Docker gives each start of a container a new network namespace, whose ports are free.
        if is_new_machine || self.may_restart() {
            self.network.reboot(boot.address, &shared.settings, self.random.next());
            self.network.set_time(self.clock.monotonic);
        }
        if let Some(container) = &boot.container {
            if !container.is_restarted {
                self.storage.forget_image();
            }
            // Each start of a container has a new `/dev/shm`.
            self.volumes.reset_memory(&shared.host, &boot)?;
        }
        if std::mem::take(&mut self.is_wiped) {
            self.volumes.reset_disk(&shared.host, &boot)?;
            let (disk, memory) = (self.volumes.disk(), self.volumes.memory());
            self.storage = Storage::new(disk, memory, shared.settings.disk, self.clock)?;
        } else {
            let changes = self.volumes.update(&shared.host, &boot)?;
            self.storage.adopt(&changes.files, Numbering::Sequential)?;
            self.storage.adopt(&changes.imports, Numbering::ByPath)?;
        }
        self.storage.image_device = self.volumes.image_device();
        let mounts = boot.container.as_ref().map_or(&[][..], |container| &container.mounts);
        self.storage.set_mounts(mounts, self.volumes.mount_devices());
        self.network.loopback_latency = boot.loopback_latency;
        self.reset_file_records();
        self.boot = boot;
        self.container = container::ContainerState::default();
        self.open_sandbox()?;
        if shared.records_files() {
            self.record_boot();
        }
        Ok(())
    }

    fn reset_file_records(&mut self) {
        self.sdk_files.reset(&self.volumes);
        self.report_files = ReportFiles::default();
        (self.host_locks, self.inotify_cookies) = Default::default();
    }

    fn open_sandbox(&mut self) -> Result<(), Error> {
        let sandbox = self.start_sandbox(&self.volumes, Purpose::Boot)?;
        self.clock_page = Some(ClockPage::new(sandbox.clock_file())?);
        self.sandbox = Some(sandbox);
        self.container.record_new_sandbox();
        Ok(())
    }

    fn start_sandbox(&self, volumes: &Volumes, purpose: Purpose) -> Result<Sandbox, Error> {
        let Shared { host, settings, log, .. } = &*self.shared;
        let traps = |number| number == libc::SYS_shmget || self.intercepts_pass_through(number);
        let traps_all = log.is_some() || self.shared.records_files();
        let filter =
            seccomp::filter(traps_all, settings.can_exhaust, self.patches_libraries(), &traps);
        Sandbox::start(host, volumes, &self.boot, &filter, purpose)
    }

    fn power_off(&mut self) -> Result<(), Error> {
        self.kill();
        self.set_disk_full(false)?;
        self.has_power = false;
        self.network.reboot(self.boot.address, &self.shared.settings, 0);
        self.volumes.reset_memory(&self.shared.host, &self.boot)
    }

    fn set_disk_full(&mut self, full: bool) -> Result<(), Error> {
        if std::mem::replace(&mut self.disk_full, full) != full {
            self.volumes.set_full(full)?;
        }
        Ok(())
    }

    pub(crate) fn warn(&mut self, warning: Warning) {
        if self.warnings.insert(warning.clone()) {
            self.response.warnings.push(warning);
        }
    }

    pub(crate) fn record_sqlite_lock(&mut self) {
        self.response.has_sqlite_lock = true;
    }

    /// Returns true if the node's changes to its image may outlast this boot.
    pub(crate) fn may_restart(&self) -> bool {
        self.boot.container.as_ref().is_some_and(|container| container.may_restart)
    }

    /// Returns true if the syscall changes user or group ids, and the node is a container whose
    /// user namespace maps only one id.
    pub(crate) fn lacks_ids_for(&self, number: i64) -> bool {
        self.boot.container.is_some()
            && self.shared.host.has_single_id()
            && crate::syscall::changes_ids(number)
    }

    /// Returns true if this node intercepts a syscall that normally passes through. With stalls
    /// enabled, `munmap` is intercepted: it waits for other CPUs, so real threads often lag there.
    fn intercepts_pass_through(&self, number: i64) -> bool {
        let Preemption { stall_ppm, has_even_stalls, .. } = self.boot.preemption;
        self.lacks_ids_for(number)
            || crate::syscall::translates_limit(&self.boot, number)
            || number == libc::SYS_munmap && (stall_ppm > 0 || has_even_stalls)
    }

    pub(crate) fn cpus(&self) -> CpuSet {
        CpuSet::all(&self.boot.limits)
    }

    /// Returns a thread's CPU affinity. Init and zombies may run on all CPUs.
    pub(crate) fn affinity(&self, tid: Tid) -> CpuSet {
        self.threads.get(&tid).map_or_else(|| self.cpus(), |thread| thread.affinity)
    }

    pub(crate) fn cpu_of(&self, tid: Tid) -> u32 {
        self.affinity(tid).cpu_for_thread(tid.0)
    }

    /// Writes the running thread's CPU number to the shared page that the patched vDSO reads for
    /// `getcpu`.
    pub(crate) fn write_cpu_to_clock_page(&self, running: Tid) {
        if let Some(page) = &self.clock_page {
            page.set_cpu(self.cpu_of(running));
        }
    }

    pub(crate) fn process_mut(&mut self, pid: Tid) -> &mut process::Process {
        self.processes.get_mut(&pid).expect("a live thread has a process")
    }

    pub(crate) fn thread_mut(&mut self, tid: Tid) -> &mut process::Thread {
        self.threads.get_mut(&tid).expect("the thread is alive")
    }
}
