//! The event log of `--events` and `--logs`, which prints events and log records as a run proceeds.

use crate::host::console::{OutputStyle, sanitize};
use crate::host::node_names::shorten;
use crate::output::program_logs::OUTPUT_TARGET;
use serde_json::{Value, json};
use squall_engine::event::Event;
use squall_engine::ids::{EventId, Time};
use squall_engine::trace::{LogRecord, Reader, RunState};
use squall_engine::units::Span;
use squall_explore::story::{RequestRecord, describe_event, format_event_location};
use squall_explore::text::truncate_middle;
use std::collections::BTreeMap;
use std::io::{self, Write};

/// A trace reader that prints every event.
pub(crate) struct EventLog<'a> {
    pub(crate) out: &'a mut dyn Write,
    pub(crate) paint: OutputStyle,
    /// Whether to print each event as a JSON object.
    pub(crate) json: bool,
    /// Whether to leave out the events, and print only their log records.
    pub(crate) only_logs: bool,
    /// Whether to flush every line, so that none is lost if the run hangs.
    pub(crate) flush: bool,
    /// The first write error. Nothing more is written once it is set.
    pub(crate) error: Option<io::Error>,
    /// How many lines of each node were printed during the boot, and are still to come as records.
    pub(crate) boot_lines: BTreeMap<String, usize>,
}

impl Reader for EventLog<'_> {
    fn boot_step(&mut self, elapsed: Span, node: &str, lines: &[String]) {
        // JSON and filters need the records of the node's first event.
        if lines.is_empty() || self.json || squall_explore::log_filter::active().is_some() {
            return;
        }
        *self.boot_lines.entry(node.to_string()).or_default() += lines.len();
        let written = lines.iter().try_for_each(|text| {
            let line = format!(
                "{:>8} {:>12}  {:<12}  {text}",
                "boot",
                Time::ZERO + elapsed,
                shorten(node)
            );
            writeln!(self.out, "{}", sanitize(&line, OutputStyle::default()))
        });
        self.error = self.error.take().or(written.and_then(|()| self.out.flush()).err());
    }

    fn event(&mut self, event: &Event, state: &dyn RunState) {
        if self.error.is_some() {
            return;
        }
        let write = if self.only_logs { Self::write_logs } else { Self::write_event };
        self.error = write(self, event, state).err();
        if self.flush && self.error.is_none() {
            self.error = self.out.flush().err();
        }
    }
}

impl EventLog<'_> {
    fn write_event(&mut self, event: &Event, state: &dyn RunState) -> io::Result<()> {
        if self.json {
            let line = event_to_json(event, state).to_string();
            return writeln!(self.out, "{}", sanitize(&line, OutputStyle::default()));
        }
        let cause = match event.cause {
            EventId::BEGINNING => String::new(),
            cause => format!("  <- {cause}"),
        };
        let prefix = format!(
            "{:>8} {:>12}  {:<12}  ",
            event.id,
            event.at,
            format_event_location(event, state)
        );
        let used_width = prefix.chars().count() + cause.chars().count();
        let text = describe_event(event, state.class(event.id));
        let text = truncate_middle(&text, self.paint.max_width().saturating_sub(used_width));
        let cause = if cause.is_empty() { cause } else { self.paint.dim(&cause) };
        let line = format!("{prefix}{text}{cause}");
        writeln!(self.out, "{}", sanitize(&shorten(line.trim_end()), self.paint))?;
        self.write_logs(event, state)
    }

    fn write_logs(&mut self, event: &Event, state: &dyn RunState) -> io::Result<()> {
        for record in printed_logs(event, state) {
            if record.target == OUTPUT_TARGET
                && let Some(count @ 1..) = self.boot_lines.get_mut(&state.name(record.node))
            {
                *count -= 1;
                continue;
            }
            let line = if self.json {
                let mut object = record_to_json(&record, state);
                object["version"] = json!(1);
                object["kind"] = json!("log");
                object["event"] = json!(event.id);
                object.to_string()
            } else {
                let id = if self.only_logs { event.id.to_string() } else { String::new() };
                let (time, name) = (record.time, state.name(record.node));
                let is_output = record.target == OUTPUT_TARGET;
                let text = if is_output { record.message } else { record.to_string() };
                format!("{id:>8} {time:>12}  {:<12}  {text}", shorten(&name))
            };
            writeln!(self.out, "{}", sanitize(&line, OutputStyle::default()))?;
        }
        Ok(())
    }
}

fn printed_logs(event: &Event, state: &dyn RunState) -> Vec<LogRecord> {
    let mut records = state.logs(event.id);
    records.retain(|record| record.target != RequestRecord::TARGET);
    records
}

fn record_to_json(record: &LogRecord, state: &dyn RunState) -> Value {
    json!({
        "node": state.name(record.node),
        "at_ns": record.time.as_nanos(),
        "level": record.level,
        "target": record.target,
        "message": record.message,
    })
}

fn event_to_json(event: &Event, state: &dyn RunState) -> Value {
    let logs = printed_logs(event, state);
    json!({
        "version": 1,
        "kind": "event",
        "id": event.id,
        "at_ns": event.at.as_nanos(),
        "place": event.place.map(|participant| state.name(participant)),
        "cause": event.cause,
        "text": event.describe(),
        "logs": logs.iter().map(|record| record_to_json(record, state)).collect::<Vec<Value>>(),
    })
}
