//! Connects `tracing` to the runs whose logs are read.
//!
//! Such a run has its own subscriber, which is the default of its thread only. That subscriber
//! forwards everything to the previous default, so the user's subscriber keeps working.

use super::spans::{FieldSetter, Span, SpanTable};
use super::{Level, LogFilter, lock};
use squall_engine::logs;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, Mutex, OnceLock};
use tracing_core::dispatcher::{self, DefaultGuard};
use tracing_core::field::{Field, FieldSet, Visit};
use tracing_core::span::{Attributes, Current, Id, Record};
use tracing_core::{Dispatch, Event, Interest, Kind, LevelFilter, Metadata, Subscriber};

/// The source lines of all callsites of `tracing` that have been reached.
static CALLSITES: Mutex<BTreeSet<(&'static str, u32)>> = Mutex::new(BTreeSet::new());

#[cfg(feature = "log")]
pub(super) fn has_callsite_at(file: &str, line: u32) -> bool {
    let callsites = lock(&CALLSITES);
    let callsites: &BTreeSet<(&str, u32)> = &callsites;
    callsites.contains(&(file, line))
}

/// Registers two subscribers that enable nothing. While `tracing` knows of only one subscriber, it
/// asks the thread that first reaches a callsite whether that is enabled, and caches the answer for
/// all threads. A run without a reader could then disable a callsite for a run with one.
pub(super) fn prepare_interest_cache() {
    static IDLE: OnceLock<[Dispatch; 2]> = OnceLock::new();
    let idle = || Dispatch::new(RunSubscriber::new(LogFilter::OFF, Dispatch::none()));
    IDLE.get_or_init(|| [idle(), idle()]);
}

/// Keeps a run's subscriber as the default of this thread.
pub(super) struct Connection(Option<DefaultGuard>);

pub(super) fn connect(filter: &LogFilter) -> Connection {
    let subscriber = RunSubscriber::new(filter.clone(), Dispatch::default());
    Connection(Some(dispatcher::set_default(&Dispatch::new(subscriber))))
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.0 = None;
        // Lowers the global maximum level again, so that later runs skip their callsites.
        tracing_core::callsite::rebuild_interest_cache();
    }
}

struct RunSubscriber {
    filter: LogFilter,
    /// The user's subscriber. It may call this one, so `spans` is never locked during a call to it.
    outer: Dispatch,
    spans: Mutex<SpanTable>,
}

impl RunSubscriber {
    fn new(filter: LogFilter, outer: Dispatch) -> RunSubscriber {
        RunSubscriber { filter, outer, spans: Mutex::default() }
    }

    fn passes_filter(&self, metadata: &Metadata<'_>) -> bool {
        self.filter.enables(to_level(metadata.level()), metadata.target())
    }

    fn span(&self, id: &Id) -> Option<Arc<Span>> {
        lock(&self.spans).get(id)
    }

    /// Translates an id for the user's subscriber. An unknown id is already one of its own.
    fn outer_id(&self, id: &Id) -> Option<Id> {
        match self.span(id) {
            Some(span) => span.outer_id.clone(),
            None => Some(id.clone()),
        }
    }

    fn parent(&self, explicit: Option<&Id>, is_contextual: bool) -> Option<Arc<Span>> {
        if is_contextual {
            return lock(&self.spans).innermost().map(|(_, span)| span);
        }
        self.span(explicit?)
    }

    fn new_outer_span(&self, span: &Attributes<'_>) -> Option<Id> {
        let (metadata, values) = (span.metadata(), span.values());
        if !self.outer.enabled(metadata) {
            return None;
        }
        Some(match span.parent().map(|parent| self.outer_id(parent)) {
            None => self.outer.new_span(span),
            Some(None) => self.outer.new_span(&Attributes::new_root(metadata, values)),
            Some(Some(id)) => self.outer.new_span(&Attributes::child_of(id, metadata, values)),
        })
    }
}

impl Subscriber for RunSubscriber {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        lock(&CALLSITES).extend(metadata.file().zip(metadata.line()));
        // The user's subscriber is asked separately, for this and for `max_level_hint`.
        if self.passes_filter(metadata) { Interest::sometimes() } else { Interest::never() }
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(match self.filter.max_level() {
            None => LevelFilter::OFF,
            Some(Level::Error) => LevelFilter::ERROR,
            Some(Level::Warn) => LevelFilter::WARN,
            Some(Level::Info) => LevelFilter::INFO,
            Some(Level::Debug) => LevelFilter::DEBUG,
            Some(_) => LevelFilter::TRACE,
        })
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        self.passes_filter(metadata) || self.outer.enabled(metadata)
    }

    fn new_span(&self, attributes: &Attributes<'_>) -> Id {
        let metadata = attributes.metadata();
        let parent = self.parent(attributes.parent(), attributes.is_contextual());
        let outer_id = logs::muted(|| self.new_outer_span(attributes));
        let span = Span::new(metadata, parent, outer_id, self.passes_filter(metadata));
        if span.is_shown {
            attributes.record(&mut FieldSetter(&span));
        }
        lock(&self.spans).insert(span)
    }

    fn record(&self, id: &Id, values: &Record<'_>) {
        if let Some(span) = self.span(id).filter(|span| span.is_shown) {
            values.record(&mut FieldSetter(&span));
        }
        if let Some(id) = self.outer_id(id) {
            logs::muted(|| self.outer.record(&id, values));
        }
    }

    fn record_follows_from(&self, id: &Id, follows: &Id) {
        if let (Some(id), Some(follows)) = (self.outer_id(id), self.outer_id(follows)) {
            self.outer.record_follows_from(&id, &follows);
        }
    }

    fn event(&self, event: &Event<'_>) {
        let metadata = event.metadata();
        let mut log_target = LogTarget(None);
        if metadata.target() == "log" {
            event.record(&mut log_target);
        }
        let target = log_target.0.as_deref().unwrap_or(metadata.target());
        let parent = self.parent(event.parent(), event.is_contextual());
        logs::record(to_level(metadata.level()), target, &EventText { event, parent });
        let is_forwarded = match &log_target.0 {
            Some(target) => self.outer.enabled(&with_target(metadata, target)),
            None => self.outer.enabled(metadata),
        };
        if is_forwarded {
            // The user's subscriber may forward the event to `log`, which would record it again.
            logs::muted(|| self.outer.event(event));
        }
    }

    fn enter(&self, id: &Id) {
        lock(&self.spans).enter(id);
        if let Some(id) = self.outer_id(id) {
            self.outer.enter(&id);
        }
    }

    fn exit(&self, id: &Id) {
        lock(&self.spans).exit(id);
        if let Some(id) = self.outer_id(id) {
            self.outer.exit(&id);
        }
    }

    fn clone_span(&self, id: &Id) -> Id {
        let is_own = lock(&self.spans).add_handle(id);
        if is_own { id.clone() } else { self.outer.clone_span(id) }
    }

    fn try_close(&self, id: Id) -> bool {
        let Some(span) = self.span(&id) else { return self.outer.try_close(id) };
        let is_closed = lock(&self.spans).remove_handle(&id);
        if is_closed && let Some(id) = span.outer_id.clone() {
            self.outer.try_close(id);
        }
        is_closed
    }

    fn current_span(&self) -> Current {
        let innermost = lock(&self.spans).innermost();
        innermost.map_or_else(Current::none, |(id, span)| Current::new(id, span.metadata))
    }
}

fn to_level(level: &tracing_core::Level) -> Level {
    match *level {
        tracing_core::Level::ERROR => Level::Error,
        tracing_core::Level::WARN => Level::Warn,
        tracing_core::Level::INFO => Level::Info,
        tracing_core::Level::DEBUG => Level::Debug,
        _ => Level::Trace,
    }
}

fn with_target<'a>(metadata: &Metadata<'_>, target: &'a str) -> Metadata<'a> {
    let fields = FieldSet::new(&[], metadata.callsite());
    Metadata::new(metadata.name(), target, *metadata.level(), None, None, None, fields, Kind::EVENT)
}

/// Finds the original target of a `log` record that the crate `tracing-log` has converted.
struct LogTarget(Option<String>);

impl Visit for LogTarget {
    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "log.target" {
            self.0 = Some(value.to_string());
        }
    }

    fn record_debug(&mut self, _: &Field, _: &dyn fmt::Debug) {}
}

/// Displays an event's spans, message and fields, such as `serve{peer=n2}: appended index=7`.
struct EventText<'a, 'e> {
    event: &'a Event<'e>,
    parent: Option<Arc<Span>>,
}

impl fmt::Display for EventText<'_, '_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let needs_space = match &self.parent {
            Some(parent) => parent.write_path(f)?,
            None => false,
        };
        let mut writer = FieldWriter { out: f, needs_space, result: Ok(()) };
        self.event.record(&mut writer);
        writer.result
    }
}

struct FieldWriter<'a, 'f> {
    out: &'a mut fmt::Formatter<'f>,
    needs_space: bool,
    result: fmt::Result,
}

impl Visit for FieldWriter<'_, '_> {
    fn record_str(&mut self, field: &Field, value: &str) {
        match field.name() {
            "message" => self.record_debug(field, &format_args!("{value}")),
            _ => self.record_debug(field, &value),
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let space = if self.needs_space { " " } else { "" };
        let written = match field.name() {
            "log.target" | "log.module_path" | "log.file" | "log.line" => return,
            "message" => write!(self.out, "{space}{value:?}"),
            name => write!(self.out, "{space}{name}={value:?}"),
        };
        self.needs_space = true;
        self.result = self.result.and(written);
    }
}
