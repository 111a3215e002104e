//! An interactive replay session, which holds the original run and the what-if runs derived from
//! it.

use crate::findings::Findings;
use crate::recording::Recording;
use crate::tui::background::{LoadedRepro, Task, Worker};
use crate::tui::experiment_pane::ExperimentPane;
use crate::tui::frame::{RenderContext, Theme, render_scene, render_text_page};
use crate::tui::inspector::Inspector;
use crate::tui::keys::{Deferred, Key, KeyOutcome, apply_key, select_pending_panel};
use crate::tui::log_pane::{LogAction, LogFilter, LogPane, LogRow};
use crate::tui::navigation;
use crate::tui::rows::RowFilter;
use crate::tui::terminal::App;
use crate::tui::view::{Panes, Prompt, View};
use crate::what_if::{
    Runner, SavedPlan, WhatIfChange, WhatIfRun, crash_target, format_no_runner_message,
};
use ratatui::buffer::Buffer;
use squall_engine::event::Event;
use squall_engine::ids::EventId;
use squall_explore::job::Job;
use squall_explore::repro::Origin;
use std::mem::discriminant;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

const ZOOM_MAX: u32 = 16;

/// An interactive replay of a run and its what-if runs.
pub struct Session<'a> {
    runs: Vec<OpenRun>,
    current: usize,
    runner: Option<&'a mut dyn Runner>,
    /// The command that reopens the original run with a runner available.
    command: Option<String>,
    inspector: Option<Inspector>,
    /// Runs slow actions in the background. If `None`, all actions are synchronous.
    worker: Option<Worker>,
    /// The plan's scenario and seed. `None` if the worker cannot run the plan.
    origin: Option<Origin>,
    /// The running tasks, at most one per activity. Each has the index of its run in `runs`.
    tasks: Vec<(Activity, usize, Task<Done>)>,
    /// Text that has yet to be copied to the clipboard.
    pub(crate) clip: Option<String>,
}

/// An open run and its view state.
struct OpenRun {
    recording: Arc<Recording>,
    view: View,
    panes: Panes,
    /// The filter that produced `view.rows`.
    shown: RowFilter,
    /// The most recently requested filter. Its rows may not be ready yet.
    wanted: RowFilter,
    /// Index of the run that this what-if run was derived from.
    parent: usize,
    saved: Option<SavedPlan>,
}

impl OpenRun {
    fn new(recording: Arc<Recording>, view: View, parent: usize) -> OpenRun {
        let panes = Panes::default();
        let shown = RowFilter::new(&recording, &view, &panes);
        OpenRun { recording, view, panes, wanted: shown.clone(), shown, parent, saved: None }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Activity {
    Rows,
    Search,
    Logs,
    Story,
    /// A what-if, an inspection or the saving of a repro.
    Rerun,
}

type TaskResult = Result<Done, String>;
type Scan = Box<dyn FnOnce(&Recording, &Job) -> Done + Send>;

/// The result of a task.
enum Done {
    Rows(RowFilter, Vec<EventId>),
    Match { found: Option<EventId>, forward: bool },
    Logs(LogFilter, Vec<LogRow>),
    Findings(Findings),
    WhatIf { run: Box<WhatIfRun>, rows: Vec<EventId>, cursor: EventId },
    Inspection(Vec<String>),
    Saved { plan: SavedPlan, copies: bool },
}

impl std::fmt::Debug for Session<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Session").field("here", &self.current).finish_non_exhaustive()
    }
}

impl<'a> Session<'a> {
    /// Creates a session for one run. Without a runner, actions that rerun the plan are
    /// unavailable.
    #[must_use]
    pub fn new(
        recording: Recording,
        view: View,
        runner: Option<&'a mut dyn Runner>,
    ) -> Session<'a> {
        Session { runner, ..Session::for_run(OpenRun::new(Arc::new(recording), view, 0)) }
    }

    fn for_run(run: OpenRun) -> Session<'a> {
        Session {
            runs: vec![run],
            current: 0,
            runner: None,
            command: None,
            inspector: None,
            worker: None,
            origin: None,
            tasks: Vec::new(),
            clip: None,
        }
    }

    pub(crate) fn for_repro(repro: &LoadedRepro, rows: Vec<EventId>, worker: Worker) -> Self {
        let view =
            View { rows: Rc::new(rows), ..View::without_rows(&repro.recording, &repro.command) };
        let session = Session::for_run(OpenRun::new(repro.recording.clone(), view, 0));
        session.in_background(worker, repro.origin.clone())
    }

    /// Moves slow actions to other threads; [`App::poll`] collects their results. For a failure of
    /// real programs, also switches the view to the story's outline, and opens any experiment.
    #[doc(hidden)]
    #[must_use]
    pub fn in_background(mut self, worker: Worker, origin: Option<Origin>) -> Self {
        (self.worker, self.origin) = (Some(worker), origin);
        let OpenRun { recording, view, panes, .. } = &mut self.runs[0];
        if recording.has_programs() && recording.focus() == Some(view.cursor) {
            (view.story, panes.is_outline) = (true, true);
            panes.experiment = ExperimentPane::open(recording);
            view.remark.take_if(|_| panes.experiment.is_some());
            self.refresh_rows();
        }
        self
    }

    /// Sets the command to suggest when an action needs the protocol's code but the session has no
    /// runner.
    pub fn suggest_command(&mut self, command: String) {
        self.command = Some(command);
    }

    /// Returns the recording of the current run.
    #[must_use]
    pub fn recording(&self) -> &Recording {
        &self.runs[self.current].recording
    }

    /// Returns the view state of the current run.
    #[must_use]
    pub fn view(&self) -> &View {
        &self.runs[self.current].view
    }

    pub(crate) fn parts_mut(&mut self) -> (&Recording, &mut View, &mut Panes) {
        let OpenRun { recording, view, panes, .. } = &mut self.runs[self.current];
        (recording, view, panes)
    }

    /// Applies a key press to the current view, and returns the action that the caller must still
    /// perform.
    pub fn handle_key(&mut self, key: Key, page: u16) -> KeyOutcome {
        if !matches!(key, Key::Ctrl('c' | 'l' | 'z')) && self.intercept_key(key, page) {
            return KeyOutcome::Show;
        }
        let ((recording, view, panes), mut deferred) = (self.parts_mut(), None);
        let outcome = apply_key(recording, view, key, page, &mut deferred);
        // The outline is only a default view, so leave it when the user searches or filters.
        let is_query = matches!(view.input, Some((Prompt::Search | Prompt::Filter, _)));
        if panes.is_outline && (is_query || view.keep.is_some()) {
            view.story = false;
        }
        let can_run = self.runner.is_some() || (self.worker.is_some() && self.origin.is_some());
        let OpenRun { view, recording, .. } = &mut self.runs[self.current];
        if !can_run && view.input.take_if(|it| matches!(it.0, Prompt::WhatIf)).is_some() {
            view.remark =
                Some(format_no_runner_message(recording, self.command.as_deref(), view.cursor));
        }
        if let Some(action) = deferred {
            self.perform_deferred(action);
        }
        self.refresh_rows();
        outcome
    }

    /// Returns true if the inspector, a task, the experiment or the log pane takes the key.
    fn intercept_key(&mut self, key: Key, page: u16) -> bool {
        if let Some(inspector) = self.inspector.take() {
            self.inspector = inspector.handle_key(key);
            return true;
        }
        let OpenRun { recording, view, panes, shown, wanted, .. } = &mut self.runs[self.current];
        if view.input.is_some() || view.help.is_some() {
            return false;
        }
        if key == Key::Escape && !self.tasks.is_empty() {
            self.tasks.clear();
            shown.restore(view, panes);
            panes.logs.take_if(|pane| pane.rows.is_none());
            (*wanted, view.remark) = (shown.clone(), Some("stopped".to_string()));
            return true;
        }
        if let Some(pane) = &mut panes.experiment {
            view.remark = None;
            if pane.handle_key(key, usize::from(page / 2)) {
                return true;
            } else if !matches!(key, Key::Char('?' | 'q' | 'e' | 'y')) {
                // The other keys are about events, so they also show those.
                panes.experiment = None;
            }
            return matches!(key, Key::Char('x') | Key::Escape);
        }
        let Some(pane) = &mut panes.logs else { return false };
        view.remark = None;
        match pane.handle_key(recording, view.cursor, key, page.into()) {
            LogAction::Pass => return false,
            LogAction::Show => {}
            LogAction::Close => panes.logs = None,
            LogAction::Jump(event) => (view.cursor, view.count) = (event, 0),
            LogAction::Remark(text) => view.remark = Some(text),
            LogAction::Open(text) => self.inspector = Some(Inspector::Line(text)),
            LogAction::Scan(filter) => self.scan_logs(filter),
        }
        true
    }

    fn perform_deferred(&mut self, action: Deferred) {
        let OpenRun { recording, view, panes, .. } = &mut self.runs[self.current];
        match action {
            Deferred::Experiment => {
                panes.experiment = ExperimentPane::open(recording);
                if panes.experiment.is_none() {
                    view.remark = Some("this run has no steps of an experiment".to_string());
                }
            }
            Deferred::Inspect => {
                (self.inspector, view.playing) = (Some(Inspector::Prompt(String::new())), 0)
            }
            Deferred::Zoom(by) => panes.zoom = panes.zoom.saturating_add_signed(by).min(ZOOM_MAX),
            Deferred::Unfold if recording.has_programs() => {
                (panes.is_unfolded, view.story) = (!panes.is_unfolded, false);
            }
            Deferred::Unfold => view.remark = Some("only real programs have packets".to_string()),
            Deferred::Logs => {
                panes.logs = Some(LogPane::default());
                self.scan_logs(LogFilter::default());
            }
            Deferred::Find(forward) => {
                let search = navigation::prepare_search(view, forward);
                self.scan(
                    Activity::Search,
                    Box::new(move |run, job| Done::Match { found: search(run, job), forward }),
                );
            }
        }
    }

    fn scan_logs(&mut self, filter: LogFilter) {
        self.scan(
            Activity::Logs,
            Box::new(move |run, job| Done::Logs(filter.clone(), filter.select(run, job))),
        );
    }

    /// Rebuilds the rows if a filter has changed.
    fn refresh_rows(&mut self) {
        let OpenRun { recording, view, panes, wanted, .. } = &mut self.runs[self.current];
        panes.is_outline &= view.story;
        let filter = RowFilter::new(recording, view, panes);
        if filter != *wanted {
            wanted.clone_from(&filter);
            self.scan(
                Activity::Rows,
                Box::new(move |run, job| Done::Rows(filter.clone(), filter.select(run, job))),
            );
        }
    }

    /// Starts work that reads the whole recording.
    fn scan(&mut self, activity: Activity, work: Scan) {
        let (run, recording) = (self.current, self.runs[self.current].recording.clone());
        if self.worker.is_none() {
            return self.finish(run, Ok(work(&recording, &Job::default())));
        }
        self.tasks.retain(|task| (task.0, task.1) != (activity, run));
        self.tasks.push((activity, run, Task::spawn(move |job| Ok(work(&recording, job)))));
    }

    /// Starts work that runs plans, and cancels earlier such work. `work` gets the selected event.
    fn rerun(
        &mut self,
        activity: Activity,
        work: impl Fn(&mut dyn Runner, &Recording, EventId) -> TaskResult + Send + 'static,
    ) {
        let (recording, at) = (self.runs[self.current].recording.clone(), self.view().cursor);
        let mut result = Err(format_no_runner_message(&recording, self.command.as_deref(), at));
        if let (Some(worker), Some(origin)) = (&self.worker, self.origin.clone()) {
            self.tasks.retain(|task| !matches!(task.0, Activity::Story | Activity::Rerun));
            let task = worker.submit(move |backend, _, handles| {
                backend.with_runner(&recording, &origin, handles, &mut |it| {
                    result = work(it, &recording, at)
                });
                result
            });
            return self.tasks.push((activity, self.current, task));
        }
        if let Some(runner) = &mut self.runner {
            result = work(&mut **runner, &recording, at);
        }
        self.finish(self.current, result);
    }

    fn finish(&mut self, index: usize, result: TaskResult) {
        let OpenRun { view, panes, shown, saved, .. } = &mut self.runs[index];
        match result {
            Err(why) => self.show_message(why),
            Ok(Done::Rows(filter, rows)) => (*shown, view.rows) = (filter, Rc::new(rows)),
            Ok(Done::Match { found, forward }) => navigation::jump_to_match(view, found, forward),
            Ok(Done::Logs(filter, rows)) => {
                if let Some(pane) = &mut panes.logs {
                    (pane.filter, pane.rows) = (filter, Some(rows));
                }
            }
            Ok(Done::Findings(findings)) => view.findings = Some(Rc::new(findings)),
            Ok(Done::WhatIf { run, rows, cursor }) => self.open_what_if(index, *run, rows, cursor),
            Ok(Done::Inspection(lines)) => self.inspector = Some(Inspector::for_result(&lines)),
            Ok(Done::Saved { plan, copies }) => {
                view.command.clone_from(&plan.command);
                view.remark = Some(format!("saved to {} · {}", plan.path, plan.command));
                *saved = Some(plan);
                if copies {
                    self.copy_command(index);
                }
            }
        }
        self.refresh_rows();
    }

    /// Renders the inspector's result if one is open. Otherwise renders the screen of
    /// [`render_frame`](crate::render_frame), plus the log pane.
    #[must_use]
    pub fn render(&self, size: (u16, u16), theme: Theme) -> Buffer {
        let OpenRun { recording, view, panes, .. } = &self.runs[self.current];
        let remark = match &self.inspector {
            Some(Inspector::Result(page)) => return page.render(size, theme),
            Some(Inspector::Line(text)) => {
                let characters: Vec<char> = text.chars().collect();
                let rows = characters.chunks(usize::from(size.0.max(3) - 2)).map(String::from_iter);
                return render_text_page(
                    "Log line  Esc closes",
                    &rows.collect::<Vec<_>>(),
                    size,
                    theme,
                );
            }
            Some(Inspector::Prompt(text)) => {
                let node = crash_target(recording, view.cursor);
                let name = node.map_or("all nodes", |node| recording.name(node));
                Some(format!("inspect {name} (Enter, or a command): {text}"))
            }
            _ => view.remark.clone().or_else(|| self.describe_task()),
        };
        let view = &View { remark, ..view.clone() };
        render_scene(&RenderContext { recording, view, panes }, size, theme)
    }

    fn describe_task(&self) -> Option<String> {
        let (activity, _, task) = self.tasks.last()?;
        Some(task.describe(match activity {
            Activity::Rows | Activity::Logs => "filtering",
            Activity::Search => "searching",
            Activity::Story => "finding the needed steps",
            Activity::Rerun => "running",
        }))
    }

    fn run_requested_inspection(&mut self) {
        let is_requested = |it: &mut Inspector| matches!(it, Inspector::Requested(_));
        if let Some(Inspector::Requested(command)) = self.inspector.take_if(is_requested) {
            self.rerun(Activity::Rerun, move |runner, run, at| {
                runner.inspect(run, at, crash_target(run, at), &command).map(Done::Inspection)
            });
        }
    }

    /// Treats a pending digit as a panel number, after no further key has arrived in time. Returns
    /// true if the view changed.
    pub fn select_pending_panel(&mut self) -> bool {
        select_pending_panel(self.parts_mut().1)
    }

    /// Performs the actions that need the runner or switch runs. Returns all other actions to the
    /// caller.
    pub fn perform_action(&mut self, outcome: KeyOutcome) -> KeyOutcome {
        self.run_requested_inspection();
        match outcome {
            KeyOutcome::Run(change) => self.run_what_if(change),
            KeyOutcome::Other => self.switch_run(),
            KeyOutcome::Keep => self.save(false),
            KeyOutcome::Story => self.toggle_story(),
            // Save a what-if run first, because the copied command must name a file.
            KeyOutcome::Copy if self.view().what_if.is_some() => self.save(true),
            KeyOutcome::Copy => self.copy_command(self.current),
            KeyOutcome::Show
            | KeyOutcome::Quit
            | KeyOutcome::Suspend
            | KeyOutcome::Redraw
            | KeyOutcome::Clip(_)
            | KeyOutcome::Export(_) => return outcome,
        }
        self.refresh_rows();
        self.clip.take().map_or(KeyOutcome::Show, KeyOutcome::Clip)
    }

    fn show_message(&mut self, text: String) {
        self.runs[self.current].view.remark = Some(text);
    }

    /// Opens a what-if run, with the cursor at the first event that differs from the parent run.
    fn run_what_if(&mut self, change: WhatIfChange) {
        self.rerun(Activity::Rerun, move |runner, old, at| {
            let run = Box::new(runner.what_if(old, at, &change)?);
            let new = &run.recording;
            let cursor = first_divergence(old, new).unwrap_or(at).min(new.last_event_id());
            Ok(Done::WhatIf { rows: View::new(new, "").rows.to_vec(), cursor, run })
        });
    }

    fn open_what_if(
        &mut self,
        parent: usize,
        what_if: WhatIfRun,
        rows: Vec<EventId>,
        cursor: EventId,
    ) {
        let (old, view) = (&self.runs[parent].recording, &self.runs[parent].view);
        let new = what_if.recording;
        let mut new_view = View::without_rows(&new, &view.command);
        (new_view.cursor, new_view.rows) = (cursor, Rc::new(rows));
        new_view.panel = view.panel;
        new_view.remark = Some(format!(
            "{} · b goes back · S saves it",
            format_what_if_verdict(old, &new, &what_if.share)
        ));
        new_view.what_if = Some(what_if.what);
        self.runs.push(OpenRun::new(Arc::new(new), new_view, parent));
        self.current = self.runs.len() - 1;
    }

    /// Switches from a what-if run to its parent, or from the original run to the latest what-if
    /// run.
    fn switch_run(&mut self) {
        let last = self.runs.len() - 1;
        if last == 0 {
            return self.show_message("no other run; B makes one".to_string());
        }
        self.current = if self.current == 0 { last } else { self.runs[self.current].parent };
        if self.current == 0 {
            self.show_message("the original run · b goes to the last what-if".to_string());
        }
    }

    /// Saves the plan of the current run unless it is already saved.
    fn save(&mut self, copies: bool) {
        if let Some(plan) = self.runs[self.current].saved.clone() {
            return self.finish(self.current, Ok(Done::Saved { plan, copies }));
        }
        self.rerun(Activity::Rerun, move |runner, run, at| {
            Ok(Done::Saved { plan: runner.save(run, at)?, copies })
        });
    }

    /// Copies to the clipboard a shell command that opens run `index` at its selected event.
    fn copy_command(&mut self, index: usize) {
        let view = &mut self.runs[index].view;
        view.remark = Some(format!("{} --at {}", view.command, view.cursor.0));
        self.clip.clone_from(&view.remark);
    }

    /// Toggles story mode. It shows all causes of the violation at first, and only the necessary
    /// ones once the analysis has finished.
    fn toggle_story(&mut self) {
        let OpenRun { recording, view, panes, .. } = &mut self.runs[self.current];
        if recording.violation().is_none() {
            return self.show_message("no violation, so there is no story".to_string());
        }
        view.story = std::mem::take(&mut panes.is_outline) || !view.story;
        if !view.story || view.findings.is_some() {
            self.tasks.retain(|task| task.0 != Activity::Story);
        } else if self.runner.is_some() || self.origin.is_some() {
            self.rerun(Activity::Story, |runner, run, _| runner.findings(run).map(Done::Findings));
        } else {
            let message = "a trace shows the violation's causes, but not which of them were needed";
            self.show_message(message.to_string());
        }
    }
}

impl<'a> App<'a> for Session<'a> {
    fn session(&mut self) -> Option<&mut Session<'a>> {
        Some(self)
    }

    fn press(&mut self, key: Key, page: u16) -> KeyOutcome {
        let outcome = self.handle_key(key, page);
        self.perform_action(outcome)
    }

    fn poll(&mut self, timeout: Duration) -> bool {
        let (was_busy, mut at) = (!self.tasks.is_empty(), 0);
        while let Some((_, _, task)) = self.tasks.get(at) {
            let Some(result) = task.wait(timeout) else {
                at += 1;
                continue;
            };
            let (_, run, _) = self.tasks.remove(at);
            self.finish(run, result);
        }
        was_busy
    }

    fn draw(&self, size: (u16, u16), theme: Theme) -> Buffer {
        self.render(size, theme)
    }
}

/// Returns the first event at which two runs differ.
fn first_divergence(old: &Recording, new: &Recording) -> Option<EventId> {
    // Compare only the variant of the event kind, because a fault's index may differ between the
    // two plans.
    let same = |(one, other): &(Event, Event)| {
        (one.at, one.place, one.cause) == (other.at, other.place, other.cause)
            && discriminant(&one.kind) == discriminant(&other.kind)
            && old.text(one.id) == new.text(other.id)
    };
    let both = old.events().zip(new.events());
    let common = both.take_while(same).count() as u64;
    (common < new.last_event_id().0).then_some(EventId(common + 1))
}

/// Formats a message that says whether the violation still occurs in the what-if run.
fn format_what_if_verdict(
    old: &Recording,
    new: &Recording,
    failure_rate: &Option<(u32, u32)>,
) -> String {
    let failure_rate = failure_rate
        .map(|(failing, runs)| format!("{failing} of {runs} random continuations still fail; "));
    let message = match (old.violation(), new.violation()) {
        (None, None) => format!("still no violation; the run ends {}", new.describe_ending()),
        (None, Some(after)) => format!("a new violation: {} at {}", after.property, after.event),
        (Some(_), None) if !matches!(new.outcome.ending, squall_engine::run::Ending::Passed) => {
            format!("no verdict; the run ends {}", new.describe_ending())
        }
        (Some(_), None) => format!("the violation is gone; the run ends {}", new.describe_ending()),
        (Some(before), Some(after)) if before.signature() == after.signature() => {
            format!("the violation remains, at {}", after.event)
        }
        (Some(_), Some(after)) => {
            format!("another violation: {} at {}", after.property, after.event)
        }
    };
    format!("{}{message}", failure_rate.unwrap_or_default())
}
