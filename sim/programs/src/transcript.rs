//! All that programs say, kept beside their files: a line of JSON for each chunk. In `said` every
//! letter is a byte.

use crate::order::{Signal, Told};
use serde::Serialize;
use squall::engine::scenario::Roster;
use squall::prelude::*;
use std::cell::RefCell;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::Path;

/// The file in the folder that `keep` names.
const FILE: &str = "said.jsonl";
/// The folder beside it, with a log for each node.
pub(crate) const LOGS: &str = "printed";

/// What programs said so far.
pub(crate) struct Transcript(RefCell<BufWriter<File>>);

/// What a program said to somebody until it waited.
#[derive(Serialize)]
struct Chunk<'c> {
    /// How long after its node first started, by that node's clock.
    at_ns: u64,
    from: &'c str,
    to: &'c str,
    said: String,
}

impl Transcript {
    /// Starts a transcript in `folder`, after removing what an earlier run kept there.
    pub(crate) fn new(folder: &Path, roster: &Roster) -> io::Result<Transcript> {
        fs::create_dir_all(folder)?;
        remove_earlier_run(folder, roster)?;
        Ok(Transcript(BufWriter::new(File::create(folder.join(FILE))?).into()))
    }

    /// Writes down what a node said.
    pub(crate) fn add(&self, at_ns: u64, node: NodeId, roster: &Roster, told: &Told) {
        let from = roster.name(node);
        let add = |to: &str, said: &[u8]| {
            if said.is_empty() {
                return;
            }
            let said = said.iter().map(|byte| char::from(*byte)).collect();
            let chunk = Chunk { at_ns, from: &from, to, said };
            let line = serde_json::to_string(&chunk).expect("it is plain data");
            // A disk without room keeps less.
            let _ = writeln!(self.0.borrow_mut(), "{line}");
        };
        for (to, link, signal) in &told.said {
            if let Signal::Data(bytes) = signal {
                let to = roster.name((*to).into());
                add(&if link.opener.client { to } else { format!("{to}:{}", link.port) }, &bytes.0);
            }
        }
        for (to, packet) in &told.packets {
            add(&roster.name((*to).into()), packet.payload());
        }
        add("its standard output", told.lines.as_bytes());
        add("its log", told.printed.as_bytes());
        // The process may end at any time, after a hang or a signal.
        let _ = self.0.borrow_mut().flush();
    }
}

/// Removes the logs and node folders of an earlier run. If something else has a name that this run
/// needs, it fails and removes nothing.
fn remove_earlier_run(folder: &Path, roster: &Roster) -> io::Result<()> {
    let mut earlier: Vec<OsString> = Vec::new();
    if folder.join(FILE).is_file() && folder.join(LOGS).is_dir() {
        for log in fs::read_dir(folder.join(LOGS))? {
            earlier.push(log?.file_name());
        }
        earlier.push(LOGS.into());
    }
    for name in roster.node_names().into_iter().chain([LOGS.to_string()]) {
        if folder.join(&name).exists() && !earlier.contains(&OsString::from(&name)) {
            let message = format!("`{name}` in it is not from an earlier run; name another folder");
            return Err(io::Error::other(message));
        }
    }
    let folders = earlier.iter().map(|name| folder.join(name));
    folders.filter(|path| path.is_dir()).try_for_each(fs::remove_dir_all)
}
