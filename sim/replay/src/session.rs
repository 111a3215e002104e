//! An interactive replay session, which holds the original run and the what-if runs derived from
//! it.

use crate::keys::{Key, Reply, press, settle};
use crate::recording::Recording;
use crate::view::View;
use crate::what_if::{Change, Runner, Saved, Tried, needs_binary};
use squall_engine::event::Event;
use squall_engine::ids::EventId;
use std::mem::discriminant;
use std::rc::Rc;

/// An interactive replay of a run and its what-if runs.
pub struct Session<'a> {
    runs: Vec<Opened>,
    here: usize,
    runner: Option<&'a mut dyn Runner>,
    /// The command that reopens the original run with a runner available.
    command: Option<String>,
}

/// An open run and its view state.
struct Opened {
    recording: Rc<Recording>,
    view: View,
    /// Index of the run that this what-if run was derived from.
    parent: usize,
    saved: Option<Saved>,
}

impl std::fmt::Debug for Session<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Session").field("here", &self.here).finish_non_exhaustive()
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
            runs: vec![Opened { recording, view, parent: 0, saved: None }],
            here: 0,
            runner,
            command: None,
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
        &self.runs[self.here].recording
    }

    /// Returns the view state of the current run.
    #[must_use]
    pub fn view(&self) -> &View {
        &self.runs[self.here].view
    }

    pub(crate) fn parts(&mut self) -> (&Recording, &mut View) {
        let Opened { recording, view, .. } = &mut self.runs[self.here];
        (recording, view)
    }

    /// Applies a key press to the current view, and returns the action that the caller must still
    /// perform.
    pub fn press(&mut self, key: Key, page: u16) -> Reply {
        let (recording, view) = self.parts();
        press(recording, view, key, page)
    }

    /// Treats a pending digit as a panel number, after no further key has arrived in time. Returns
    /// true if the view changed.
    pub fn settle(&mut self) -> bool {
        settle(self.parts().1)
    }

    /// Performs the actions that need the runner or switch runs. Returns all other actions to the
    /// caller.
    pub fn perform(&mut self, reply: Reply) -> Reply {
        match reply {
            Reply::Run(change) => self.try_it(&change),
            Reply::Other => self.other(),
            Reply::Keep => self.keep(),
            Reply::Story => self.story(),
            Reply::Copy => return self.copy(),
            Reply::Show
            | Reply::Quit
            | Reply::Suspend
            | Reply::Redraw
            | Reply::Clip(_)
            | Reply::Export(_) => return reply,
        }
        Reply::Show
    }

    fn remark(&mut self, text: String) {
        self.runs[self.here].view.remark = Some(text);
    }

    fn try_it(&mut self, change: &Change) {
        let Opened { recording, view, .. } = &self.runs[self.here];
        let at = view.cursor;
        let Some(runner) = &mut self.runner else {
            let remark = needs_binary(recording, self.command.as_deref(), at);
            return self.remark(remark);
        };
        match runner.what_if(recording, at, change) {
            Ok(tried) => self.open(tried),
            Err(why) => self.remark(why),
        }
    }

    /// Opens a what-if run, with the cursor at the first event that differs from the parent run.
    fn open(&mut self, tried: Tried) {
        let (old, view) = (&self.runs[self.here].recording, &self.runs[self.here].view);
        let new = tried.recording;
        let mut fresh = View::open(&new, &view.command);
        let parting = parting(old, &new);
        fresh.cursor = parting.unwrap_or(view.cursor).min(new.last());
        fresh.panel = view.panel;
        fresh.remark =
            Some(format!("{} · b goes back · S saves it", verdict(old, &new, &tried.share)));
        fresh.what_if = Some(tried.what);
        let opened =
            Opened { recording: Rc::new(new), view: fresh, parent: self.here, saved: None };
        self.runs.push(opened);
        self.here = self.runs.len() - 1;
    }

    /// Switches from a what-if run to its parent, or from the original run to the latest what-if
    /// run.
    fn other(&mut self) {
        let last = self.runs.len() - 1;
        if last == 0 {
            return self.remark("no other run; B makes one".to_string());
        }
        self.here = if self.here == 0 { last } else { self.runs[self.here].parent };
        if self.here == 0 {
            self.remark("the original run · b goes to the last what-if".to_string());
        }
    }

    fn keep(&mut self) {
        let told = match self.kept() {
            Ok(saved) => format!("saved to {} · {}", saved.path, saved.command),
            Err(why) => why,
        };
        self.remark(told);
    }

    /// Saves the plan of the current run unless it is already saved, and returns the saved file's
    /// details.
    fn kept(&mut self) -> Result<Saved, String> {
        if let Some(saved) = &self.runs[self.here].saved {
            return Ok(saved.clone());
        }
        let Opened { recording, view, .. } = &self.runs[self.here];
        let Some(runner) = &mut self.runner else {
            return Err(needs_binary(recording, self.command.as_deref(), view.cursor));
        };
        let saved = runner.save(recording, view.cursor)?;
        self.runs[self.here].view.command.clone_from(&saved.command);
        self.runs[self.here].saved = Some(saved.clone());
        Ok(saved)
    }

    /// Copies the command that opens the run at the cursor. A what-if run is saved first, so that
    /// the command can refer to its file.
    fn copy(&mut self) -> Reply {
        if self.view().what_if.is_some()
            && let Err(why) = self.kept()
        {
            self.remark(why);
            return Reply::Show;
        }
        let command = format!("{} --at {}", self.view().command, self.view().cursor.0);
        self.remark(command.clone());
        Reply::Clip(command)
    }

    fn story(&mut self) {
        let Opened { recording, view, .. } = &mut self.runs[self.here];
        if recording.violation().is_none() {
            return self.remark("no violation, so there is no story".to_string());
        }
        if !view.story && view.findings.is_none() {
            // If there is no runner or the analysis takes too long, fall back to the events that
            // led to the violation.
            let found = self.runner.as_mut().map(|runner| runner.findings(recording));
            match found {
                Some(Ok(findings)) => view.findings = Some(Rc::new(findings)),
                Some(Err(why)) => view.remark = Some(why),
                None => {
                    view.remark = Some("a trace shows the violation's causes, but not which of them were needed".into())
                }
            }
        }
        view.story = !view.story;
        view.choose(recording);
    }
}

/// Returns the first event at which two runs differ.
fn parting(old: &Recording, new: &Recording) -> Option<EventId> {
    // Compare only the variant of the event kind, because a fault's index may differ between the
    // two plans.
    let same = |(one, other): &(Event, Event)| {
        (one.at, one.place, one.cause) == (other.at, other.place, other.cause)
            && discriminant(&one.kind) == discriminant(&other.kind)
            && old.text(one.id) == new.text(other.id)
    };
    let both = old.events().zip(new.events());
    let common = both.take_while(same).count() as u64;
    (common < new.last().0).then_some(EventId(common + 1))
}

/// Formats a message that says whether the violation still occurs in the what-if run.
fn verdict(old: &Recording, new: &Recording, share: &Option<(u32, u32)>) -> String {
    let share = share
        .map(|(failing, runs)| format!("{failing} of {runs} random continuations still fail; "));
    let told = match (old.violation(), new.violation()) {
        (_, None) => format!("the violation is gone; the run ends {}", new.ending()),
        (Some(before), Some(after)) if before.signature() == after.signature() => {
            format!("the violation remains, at {}", after.event)
        }
        (_, Some(after)) => format!("another violation: {} at {}", after.property, after.event),
    };
    format!("{}{told}", share.unwrap_or_default())
}
