//! Writes each node's log, and a transcript of all bytes that it sends, to the `config.keep`
//! directory.

use super::Run;
use crate::base::address::{connection_owner, is_probe};
use crate::process::StdoutUse;
use serde::Serialize;
use squall::engine::scenario::Roster;
use squall::prelude::NodeId;
use squall::sorted::VecSet;
use squall_tracer::ipc::{ClientEvent, Packet, Response, Stream};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Write};
use std::net::SocketAddrV4;
use std::path::Path;

const TRANSCRIPT_FILE: &str = "said.jsonl";
/// The directory with a log file for each node.
const LOG_DIRECTORY: &str = "printed";

/// The open transcript and log files of a run.
///
/// The files are unbuffered, because a hang or a signal can end the process at any time. Write
/// errors are ignored, so that a full host disk does not change the run.
pub(crate) struct Transcript {
    file: File,
    /// The log of each node, by index.
    logs: Vec<File>,
    stdout: StdoutUse,
    /// The ports on which nodes have listened, which identify the server's end of a connection.
    listening: VecSet<(NodeId, u16)>,
}

/// A line of the transcript: consecutive bytes that a node sent to one receiver.
#[derive(Serialize)]
struct Chunk<'c> {
    /// The time since the run began, by the sender's clock.
    at_ns: u64,
    from: &'c str,
    to: String,
    /// The sent bytes, decoded as Latin-1 so that each byte is one character.
    said: String,
}

impl Transcript {
    /// Creates the transcript and log files in `directory`, after removing those of an earlier run.
    pub(crate) fn create(
        directory: &Path,
        roster: &Roster,
        stdout: StdoutUse,
    ) -> io::Result<Transcript> {
        fs::create_dir_all(directory)?;
        remove_earlier_run(directory, roster)?;
        let file = File::create(directory.join(TRANSCRIPT_FILE))?;
        let log_directory = directory.join(LOG_DIRECTORY);
        fs::create_dir(&log_directory)?;
        let logs = roster.nodes().map(|id| File::create(log_directory.join(roster.name(id))));
        let logs = logs.collect::<io::Result<_>>()?;
        Ok(Transcript { file, logs, stdout, listening: VecSet::new() })
    }

    pub(crate) fn record(&mut self, node: NodeId, at_ns: u64, sent: &Response, run: &Run) {
        let roster = &run.roster;
        self.listening.extend(sent.listening.iter().map(|port| (node, *port)));
        let from = roster.name(node);
        let mut chunks: Vec<Chunk<'_>> = Vec::new();
        let mut add = |to: String, bytes: &[u8]| {
            let said = bytes.iter().copied().map(char::from);
            match chunks.last_mut() {
                Some(last) if last.to == to => last.said.extend(said),
                _ => chunks.push(Chunk { at_ns, from: &from, to, said: said.collect() }),
            }
        };
        for (connection, event) in sent.clients.iter().filter(|(id, _)| !is_probe(*id)) {
            if let ClientEvent::Data(bytes) = event {
                add(roster.name(connection_owner(*connection)), bytes);
            }
        }
        for packet in sent.packets.iter().flatten().filter(|it| !it.payload().is_empty()) {
            add(self.describe_receiver(node, packet, run), packet.payload());
        }
        for output in &sent.output {
            if self.stdout == StdoutUse::Messages && output.stream == Stream::Stdout {
                add("its standard output".to_string(), &output.bytes);
            } else {
                add("its log".to_string(), &output.bytes);
                let _ = self.logs[node.index()].write_all(&output.bytes);
            }
        }
        for chunk in chunks {
            let line = serde_json::to_string(&chunk).expect("a chunk is plain data") + "\n";
            let _ = self.file.write_all(line.as_bytes());
        }
    }

    /// Returns the name of the packet's receiver. For TCP, the name is followed by the connection's
    /// server port.
    fn describe_receiver(&self, sender: NodeId, packet: &Packet, run: &Run) -> String {
        let roster = &run.roster;
        let name = |address: SocketAddrV4| match run.participant_at(*address.ip()) {
            Some(id) => roster.name(id),
            None => address.ip().to_string(),
        };
        let (source, destination) = (packet.source(), packet.destination());
        if !matches!(packet, Packet::Tcp(_)) {
            return name(destination);
        }
        let is_server = self.listening.contains(&(sender, source.port()));
        let port = if is_server { source.port() } else { destination.port() };
        format!("{}:{port}", name(destination))
    }
}

/// Removes the logs and node directories of an earlier run. Fails without removing anything if an
/// unrelated file has a name that this run needs.
fn remove_earlier_run(directory: &Path, roster: &Roster) -> io::Result<()> {
    let mut earlier: Vec<OsString> = Vec::new();
    if directory.join(TRANSCRIPT_FILE).is_file() && directory.join(LOG_DIRECTORY).is_dir() {
        for log in fs::read_dir(directory.join(LOG_DIRECTORY))? {
            earlier.push(log?.file_name());
        }
        earlier.push(LOG_DIRECTORY.into());
    }
    for name in roster.node_names().into_iter().chain([LOG_DIRECTORY.to_string()]) {
        if directory.join(&name).exists() && !earlier.contains(&OsString::from(&name)) {
            return Err(io::Error::other(format!(
                "`{name}` in it is not from an earlier run; name another directory"
            )));
        }
    }
    let paths = earlier.iter().map(|name| directory.join(name));
    paths.filter(|path| path.is_dir()).try_for_each(fs::remove_dir_all)
}
