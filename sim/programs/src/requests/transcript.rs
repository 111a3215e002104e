//! Records short previews of each request and its response, for the run's logs.

use super::connection::{Request, Route};
use super::{Peers, Source};
use crate::preview;
use crate::wire::{Side, Status};
use squall::RequestRecord;
use squall::engine::ids::EventId;
use squall::logs::{self, Level};
use squall::prelude::Time;

const MAX_CHARS: usize = 200;
/// The maximum number of engine events that are merged into one request's row in a trace. Any later
/// packets of the request get their own rows.
const MAX_EVENTS: usize = 16;

/// A preview of a request and its response. It stays empty unless requests are logged.
#[derive(Debug, Default)]
pub(super) struct Transcript {
    /// The previews, by [`Side`].
    texts: [String; 2],
    events: Vec<EventId>,
}

/// Returns true if logging of requests is enabled.
pub(super) fn is_transcribed() -> bool {
    logs::enabled(Level::Info, RequestRecord::TARGET)
}

pub(super) fn append(preview: &mut String, text: &str) {
    if preview.len() < MAX_CHARS {
        *preview = preview::truncate(format!("{preview} {text}").trim(), MAX_CHARS);
    }
}

impl Transcript {
    pub(super) fn add(&mut self, side: Side, text: &str) {
        append(&mut self.texts[side as usize], text);
        let event = squall::current().map(|current| current.event);
        if self.events.len() < MAX_EVENTS && self.events.last() != event.as_ref() {
            self.events.extend(event);
        }
    }
}

/// Logs a request that has ended. Skips built-in clients, whose requests appear as operations.
pub(super) fn log_request(peers: Peers, request: &Request, now: Time) {
    if peers.client.is_client() || !is_transcribed() {
        return;
    }
    let [sent, response] = request.transcript.texts.clone();
    let sent = match &request.route {
        Route::Undecoded => return,
        Route::Connect => format!("connects to port {}", peers.port),
        Route::Named(line) if sent.is_empty() => preview::shorten(line),
        Route::Named(_) => sent,
    };
    let response = match &request.status {
        Status::Succeeded if response.is_empty() => "ok".to_string(),
        Status::Rejected(error) | Status::Failed(error) if !response.contains(error) => {
            error.clone()
        }
        _ => response,
    };
    let record = RequestRecord {
        client: peers.client,
        server: peers.server.ok(),
        request: sent,
        response,
        has_succeeded: !matches!(request.status, Status::Failed(_)),
        is_load: peers.source != Source::Program,
        elapsed_ns: now.since(request.sent).as_nanos(),
        events: request.transcript.events.clone(),
    };
    let json = serde_json::to_string(&record).expect("a request is plain data");
    logs::record(Level::Info, RequestRecord::TARGET, &json);
}
