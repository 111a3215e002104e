//! An interactive replay session, which holds the original run and the what-if runs derived from
//! it.

use crate::recording::Recording;
use crate::tui::frame::{Theme, render_frame};
use crate::tui::inspector::Inspector;
use crate::tui::keys::{INSPECT_KEY, Key, KeyOutcome, handle_key, select_pending_panel};
use crate::tui::view::View;
use crate::what_if::{
    Runner, SavedPlan, WhatIfChange, WhatIfRun, crash_target, format_no_runner_message,
};
use ratatui::buffer::Buffer;
use squall_engine::event::Event;
use squall_engine::ids::EventId;
use std::mem::discriminant;
use std::rc::Rc;

/// An interactive replay of a run and its what-if runs.
pub struct Session<'a> {
    runs: Vec<OpenRun>,
    current: usize,
    runner: Option<&'a mut dyn Runner>,
    /// The command that reopens the original run with a runner available.
    command: Option<String>,
    inspector: Option<Inspector>,
}

/// An open run and its view state.
struct OpenRun {
    recording: Rc<Recording>,
    view: View,
    /// Index of the run that this what-if run was derived from.
    parent: usize,
    saved: Option<SavedPlan>,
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
        let recording = Rc::new(recording);
        Session {
            runs: vec![OpenRun { recording, view, parent: 0, saved: None }],
            current: 0,
            runner,
            command: None,
            inspector: None,
        }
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

    pub(crate) fn recording_and_view_mut(&mut self) -> (&Recording, &mut View) {
        let OpenRun { recording, view, .. } = &mut self.runs[self.current];
        (recording, view)
    }

    /// Applies a key press to the current view, and returns the action that the caller must still
    /// perform.
    pub fn handle_key(&mut self, key: Key, page: u16) -> KeyOutcome {
        if !matches!(key, Key::Ctrl('c' | 'l' | 'z'))
            && let Some(inspector) = self.inspector.take()
        {
            self.inspector = inspector.handle_key(key);
            return KeyOutcome::Show;
        }
        let OpenRun { recording, view, .. } = &mut self.runs[self.current];
        if key == INSPECT_KEY && view.input.is_none() && view.help.is_none() {
            (self.inspector, view.playing) = (Some(Inspector::Prompt(String::new())), 0);
        }
        handle_key(recording, view, key, page)
    }

    /// Renders the current screen: that of [`render_frame`], or the result of an inspection.
    #[must_use]
    pub fn render(&self, size: (u16, u16), theme: Theme) -> Buffer {
        let (recording, view) = (self.recording(), self.view());
        match &self.inspector {
            Some(Inspector::Result(page)) => page.render(size, theme),
            Some(Inspector::Prompt(text)) => {
                let node = crash_target(recording, view.cursor);
                let name = node.map_or("all nodes", |node| recording.name(node));
                let remark = Some(format!("inspect {name} (Enter, or a command): {text}"));
                render_frame(recording, &View { remark, ..view.clone() }, size, theme)
            }
            _ => render_frame(recording, view, size, theme),
        }
    }

    pub(crate) fn is_inspection_requested(&self) -> bool {
        matches!(self.inspector, Some(Inspector::Requested(_)))
    }

    fn run_requested_inspection(&mut self) {
        let is_requested = |it: &mut Inspector| matches!(it, Inspector::Requested(_));
        let Some(Inspector::Requested(command)) = self.inspector.take_if(is_requested) else {
            return;
        };
        let OpenRun { recording, view, .. } = &self.runs[self.current];
        let (at, node) = (view.cursor, crash_target(recording, view.cursor));
        let result = match &mut self.runner {
            Some(runner) => runner.inspect(recording, at, node, &command),
            None => Err(format_no_runner_message(recording, self.command.as_deref(), at)),
        };
        match result {
            Ok(lines) => self.inspector = Some(Inspector::for_result(&lines)),
            Err(why) => self.show_message(why),
        }
    }

    /// Treats a pending digit as a panel number, after no further key has arrived in time. Returns
    /// true if the view changed.
    pub fn select_pending_panel(&mut self) -> bool {
        select_pending_panel(self.recording_and_view_mut().1)
    }

    /// Performs the actions that need the runner or switch runs. Returns all other actions to the
    /// caller.
    pub fn perform_action(&mut self, outcome: KeyOutcome) -> KeyOutcome {
        self.run_requested_inspection();
        match outcome {
            KeyOutcome::Run(change) => self.run_what_if(&change),
            KeyOutcome::Other => self.switch_run(),
            KeyOutcome::Keep => self.save_current_run(),
            KeyOutcome::Story => self.toggle_story(),
            KeyOutcome::Copy => return self.copy_replay_command(),
            KeyOutcome::Show
            | KeyOutcome::Quit
            | KeyOutcome::Suspend
            | KeyOutcome::Redraw
            | KeyOutcome::Clip(_)
            | KeyOutcome::Export(_) => return outcome,
        }
        KeyOutcome::Show
    }

    fn show_message(&mut self, text: String) {
        self.runs[self.current].view.remark = Some(text);
    }

    fn run_what_if(&mut self, change: &WhatIfChange) {
        let OpenRun { recording, view, .. } = &self.runs[self.current];
        let at = view.cursor;
        let Some(runner) = &mut self.runner else {
            let message = format_no_runner_message(recording, self.command.as_deref(), at);
            return self.show_message(message);
        };
        match runner.what_if(recording, at, change) {
            Ok(what_if) => self.open_what_if(what_if),
            Err(why) => self.show_message(why),
        }
    }

    /// Opens a what-if run, with the cursor at the first event that differs from the parent run.
    fn open_what_if(&mut self, what_if: WhatIfRun) {
        let (old, view) = (&self.runs[self.current].recording, &self.runs[self.current].view);
        let new = what_if.recording;
        let mut new_view = View::new(&new, &view.command);
        let divergence = first_divergence(old, &new);
        new_view.cursor = divergence.unwrap_or(view.cursor).min(new.last_event_id());
        new_view.panel = view.panel;
        new_view.remark = Some(format!(
            "{} · b goes back · S saves it",
            format_what_if_verdict(old, &new, &what_if.share)
        ));
        new_view.what_if = Some(what_if.what);
        let opened =
            OpenRun { recording: Rc::new(new), view: new_view, parent: self.current, saved: None };
        self.runs.push(opened);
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

    fn save_current_run(&mut self) {
        let message = match self.ensure_saved() {
            Ok(saved) => format!("saved to {} · {}", saved.path, saved.command),
            Err(why) => why,
        };
        self.show_message(message);
    }

    /// Saves the plan of the current run unless it is already saved, and returns the saved file's
    /// details.
    fn ensure_saved(&mut self) -> Result<SavedPlan, String> {
        if let Some(saved) = &self.runs[self.current].saved {
            return Ok(saved.clone());
        }
        let OpenRun { recording, view, .. } = &self.runs[self.current];
        let Some(runner) = &mut self.runner else {
            return Err(format_no_runner_message(recording, self.command.as_deref(), view.cursor));
        };
        let saved = runner.save(recording, view.cursor)?;
        self.runs[self.current].view.command.clone_from(&saved.command);
        self.runs[self.current].saved = Some(saved.clone());
        Ok(saved)
    }

    /// Copies the command that opens the run at the cursor. A what-if run is saved first, so that
    /// the command can refer to its file.
    fn copy_replay_command(&mut self) -> KeyOutcome {
        if self.view().what_if.is_some()
            && let Err(why) = self.ensure_saved()
        {
            self.show_message(why);
            return KeyOutcome::Show;
        }
        let command = format!("{} --at {}", self.view().command, self.view().cursor.0);
        self.show_message(command.clone());
        KeyOutcome::Clip(command)
    }

    fn toggle_story(&mut self) {
        let OpenRun { recording, view, .. } = &mut self.runs[self.current];
        if recording.violation().is_none() {
            return self.show_message("no violation, so there is no story".to_string());
        }
        if !view.story && view.findings.is_none() {
            // If there is no runner or the analysis takes too long, fall back to the events that
            // led to the violation.
            let result = self.runner.as_mut().map(|runner| runner.findings(recording));
            match result {
                Some(Ok(findings)) => view.findings = Some(Rc::new(findings)),
                Some(Err(why)) => view.remark = Some(why),
                None => {
                    view.remark = Some(
                        "a trace shows the violation's causes, but not which of them were needed"
                            .into(),
                    )
                }
            }
        }
        view.story = !view.story;
        view.rebuild_rows(recording);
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
