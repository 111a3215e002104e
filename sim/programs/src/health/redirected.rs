//! Splits redirected text into lines. This is the text that programs send to a redirected standard
//! error or to a sanitizer's log file.

use crate::preview;
use squall::prelude::NodeId;
use squall::sorted::VecMap;
use squall_tracer::ipc::{JobId, Output, Stream};

/// An unterminated line is split once it exceeds this length.
const MAX_LINE_BYTES: usize = 1 << 14;

#[derive(Default)]
pub(crate) struct Redirected {
    partial: VecMap<JobId, Vec<u8>>,
    lines: VecMap<NodeId, Vec<(JobId, String)>>,
}

impl Redirected {
    /// Removes the redirected text from `output`.
    pub(crate) fn extract(&mut self, node: NodeId, output: &mut Vec<Output>) {
        for chunk in output.extract_if(.., |chunk| chunk.stream == Stream::Redirected) {
            let mut line = self.partial.remove(&chunk.job).unwrap_or_default();
            for piece in chunk.bytes.split_inclusive(|byte| *byte == b'\n') {
                line.extend_from_slice(piece);
                if piece.ends_with(b"\n") || line.len() > MAX_LINE_BYTES {
                    let text = String::from_utf8_lossy(line.trim_ascii_end());
                    let text = preview::without_escapes(&text).into_owned();
                    self.lines.entry(node).or_default().push((chunk.job, text));
                    line.clear();
                }
            }
            if !line.is_empty() {
                self.partial.insert(chunk.job, line);
            }
        }
    }

    pub(crate) fn take_lines(&mut self, node: NodeId) -> Vec<(JobId, String)> {
        self.lines.remove(&node).unwrap_or_default()
    }
}
