//! Lets a node explain itself without affecting the run: what it waits for, and remarks on its
//! handlers.

use super::{Context, Node};
use crate::api::effect::OUTPUT_TAG;
use crate::api::side_channel::Remark;
use crate::base::ids::LocalTime;
use crate::base::warning_codes::Waiver;
use std::fmt::Display;

/// What a node is waiting for at the end of a run. See [`Node::describe_waits`].
///
/// ```
/// use squall_engine::ids::NodeId;
/// use squall_engine::node::Waits;
///
/// fn describe_waits(missing_votes: &[NodeId], waits: &mut Waits) {
///     for peer in missing_votes {
///         waits.add(format_args!("waits for the vote of {peer}"));
///     }
/// }
/// # let _ = describe_waits;
/// ```
#[derive(Debug)]
#[non_exhaustive]
pub struct Waits {
    now: LocalTime,
    pub(crate) lines: Vec<String>,
    /// The number of lines that did not fit.
    pub(crate) omitted: usize,
    pub(crate) stopped_serving: Option<String>,
    pub(crate) ended_task: Option<EndedTask>,
}

/// A task whose end may be the reason why clients are no longer served.
#[derive(Debug)]
pub(crate) struct EndedTask {
    pub(crate) description: String,
    pub(crate) is_error: bool,
}

impl Waits {
    /// The maximum number of lines for one node.
    const LINES_MAX: usize = 8;
    /// The maximum length of a line, in characters.
    const LINE_CHARS_MAX: usize = 400;

    pub(crate) fn new(now: LocalTime) -> Waits {
        Waits { now, lines: Vec::new(), omitted: 0, stopped_serving: None, ended_task: None }
    }

    /// Returns the time on the node's monotonic clock.
    #[must_use]
    pub fn now(&self) -> LocalTime {
        self.now
    }

    /// Adds a line, without a full stop. Add the most telling lines first: after the eighth, lines
    /// are only counted.
    pub fn add(&mut self, line: impl Display) {
        if self.lines.len() < Waits::LINES_MAX {
            self.lines.push(to_bounded_line(&line));
        } else {
            self.omitted += 1;
        }
    }

    /// Adds a line about a task that has ended. If the clients are no longer served either, the run
    /// gets the warning `stopped-serving`, with the first such line.
    #[doc(hidden)]
    pub fn add_ended_task(&mut self, line: impl Display, is_error: bool) {
        self.ended_task.get_or_insert(EndedTask { description: to_bounded_line(&line), is_error });
        self.add(line);
    }

    /// Reports that the node no longer serves requests, and why. The node is then listed first, and
    /// the run gets the warning `stopped-serving`, which fails no test.
    pub fn report_stopped_serving(&mut self, reason: impl Display) {
        self.stopped_serving = Some(to_bounded_line(&reason));
    }
}

fn to_bounded_line(text: &dyn Display) -> String {
    let mut line = text.to_string().replace(char::is_control, " ");
    if let Some((end, _)) = line.char_indices().nth(Waits::LINE_CHARS_MAX) {
        line.replace_range(end.., "…");
    }
    line
}

impl<N: Node> Context<'_, N> {
    /// Adds text to the event of the running handler. Unlike [`Context::note`], this is not an
    /// effect and never changes the digest.
    #[doc(hidden)]
    pub fn remark(&mut self, text: impl Display) {
        if self.env.text_enabled {
            self.push_remark(&text, None);
        }
    }

    /// Like [`Context::note`], for a preview of what a real program has printed.
    #[doc(hidden)]
    pub fn note_output(&mut self, text: &dyn Display) {
        self.note(format_args!("{OUTPUT_TAG}{text}"));
    }

    /// Like [`Waits::report_stopped_serving`], for a node that already knows it in a handler.
    #[doc(hidden)]
    pub fn report_stopped_serving(&mut self, reason: impl Display) {
        self.push_remark(
            &format_args!("stopped serving: {reason}"),
            Some(Waiver::StoppedServing.name()),
        );
    }

    /// Adds a warning whose message is the node's name, followed by `text`.
    #[doc(hidden)]
    pub fn warn(&mut self, code: Waiver, text: &dyn Display) {
        self.push_remark(text, Some(code.name()));
    }

    fn push_remark(&mut self, text: &dyn Display, warning: Option<&'static str>) {
        if let Some(side_channel) = self.out.side_channel() {
            side_channel.remarks.push(Remark { text: to_bounded_line(text), warning });
        }
    }
}
