//! Reports what a node's commands print and how they end, as log records, notes and violations.

use super::job::{OutputLine, describe_exit};
use super::supervisor::Event;
use super::{Process, State, Timer};
use crate::preview;
use squall::logs::{self, Level};
use squall::prelude::{Context, Node, PropertyFailure, Span};
use squall_tracer::ipc::ExitStatus;
use std::fmt::Display;

impl Process {
    /// Appends the program's output lines to its log, updates its role, and adds a trace note.
    pub(super) fn log_lines<N: Node>(&mut self, cx: &mut Context<'_, N>, lines: &[OutputLine]) {
        let position = self.log.position();
        for line in lines {
            self.log_line(line, cx.now().as_nanos());
        }
        self.note_printed_lines(cx, position);
    }

    pub(super) fn report_events<N: Node<Timer = Timer>>(&mut self, cx: &mut Context<'_, N>) {
        let mut position = self.log.position();
        for event in std::mem::take(&mut self.supervisor.events) {
            // Consecutive output lines are combined into one trace note.
            let is_line = matches!(event, Event::Printed(_) | Event::CommandPrinted { .. });
            if !is_line {
                self.note_printed_lines(cx, position);
            }
            self.report_event(cx, event);
            if !is_line {
                position = self.log.position();
            }
        }
        self.note_printed_lines(cx, position);
    }

    /// Records a violation of the property `runs`. `problem` is a verb phrase that follows the
    /// program's name in the message.
    pub(crate) fn fail<N: Node<Timer = Timer>>(
        &mut self,
        cx: &mut Context<'_, N>,
        reason: &'static str,
        problem: &str,
    ) {
        let lines = self.supervisor.job.flush(|_| true);
        self.log_lines(cx, &lines);
        let problem = format!("{problem}; {}", self.log.describe_tail());
        self.record_failure(cx, reason, &problem, self.kind.clone());
    }

    fn report_event<N: Node<Timer = Timer>>(&mut self, cx: &mut Context<'_, N>, event: Event) {
        match event {
            Event::Printed(line) => self.log_line(&line, cx.now().as_nanos()),
            Event::CommandPrinted { name, text } => {
                self.log.push_current(&text);
                self.record_output_line(format_args!("[{name}] "), &text);
            }
            Event::Note(text) => cx.note(text),
            Event::AllowedExit(text) => {
                self.log.role = "";
                cx.note(text);
            }
            Event::Exited { status, was_ready } => self.on_exit(cx, &status, was_ready),
            Event::Failed(failure) => self.fail(cx, failure.reason, &failure.problem),
            Event::CommandFailed { purpose, title, failure } => {
                let message = format!("{title} on {} {}", self.name, failure.problem);
                cx.note(format_args!("{title} failed"));
                self.run.failed_commands.borrow_mut().entry(purpose.property()).or_insert(title);
                self.failed_commands.push((purpose, PropertyFailure::new(failure.reason, message)));
            }
        }
    }

    fn log_line(&mut self, line: &OutputLine, now: u64) {
        let text = preview::without_escapes(&line.text);
        self.log.push(&text, now, &self.supervisor.config.roles);
        self.record_output_line("", &text);
    }

    /// Writes an output line to the run's logs, and checks it against `fail_on`. `line` must be
    /// free of escape sequences.
    fn record_output_line(&self, prefix: impl Display, line: &str) {
        logs::record(Level::Info, preview::OUTPUT_TARGET, &format_args!("{prefix}{line}"));
        self.run.log_patterns.check(&self.name, &self.supervisor.config.fail_on, line);
    }

    fn note_printed_lines<N: Node>(&self, cx: &mut Context<'_, N>, position: usize) {
        if let Some(excerpt) = self.log.excerpt_since(position) {
            cx.note(format_args!("prints {excerpt}"));
            self.run.set_last_log_line(self.id, self.log.last_line());
        }
    }

    fn on_exit<N: Node<Timer = Timer>>(
        &mut self,
        cx: &mut Context<'_, N>,
        status: &ExitStatus,
        was_ready: bool,
    ) {
        let exit = describe_exit(status);
        if self.has_ended() {
            return;
        }
        if matches!(self.state, State::Stopping) {
            self.state = State::Stopped;
            cx.note(exit);
            return cx.set_timer(Timer::Ended, Span::ZERO);
        }
        let now = cx.now().as_nanos();
        let when = if was_ready && self.handshake.is_none() { "" } else { " before it was ready" };
        let output = self.log.describe_output(now);
        let cause = match self.log.crash.normalized_message(now) {
            Some(message) => format!("{} {exit}: {message}", self.kind),
            None => format!("{} {exit}", self.kind),
        };
        self.record_failure(cx, "ended", &format!("{exit}{when}; {output}"), cause);
    }

    fn record_failure<N: Node<Timer = Timer>>(
        &mut self,
        cx: &mut Context<'_, N>,
        reason: &'static str,
        problem: &str,
        cause: String,
    ) {
        let program = self.supervisor.config.command.first().map_or("", String::as_str);
        let mut message = format!("{program} on {} {problem}", self.name);
        let refused = self.run.refused_syscalls(self.id);
        if !refused.is_empty() {
            message += &format!("; squall refused its use of {}", refused.join(", "));
        }
        self.state = State::Failed { reason, message };
        self.supervisor.halt(&self.run);
        self.run.failure_cause.replace(Some(cause));
        cx.set_timer(Timer::Ended, Span::ZERO);
    }
}
