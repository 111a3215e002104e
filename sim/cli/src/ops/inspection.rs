//! Defaults for inspections, shared by `squall inspect`, `squall replay` and `squall run`.

use crate::output::formatting::format_duration;
use squall_engine::inspection::Inspection;
use squall_engine::units::{Bytes, Span};

/// The default directory for the cores and files that an inspection dumps.
pub(crate) const INSPECT_DIRECTORY: &str = "squall-inspect";
/// The directory that receives the core of a failure that `squall run` reports.
pub(crate) const CORES_DIRECTORY: &str = "squall-cores";
pub(crate) const DEFAULT_DUMP_LIMIT: Bytes = Bytes::new(2_000_000_000);
pub(crate) const DEFAULT_COMMAND_TIMEOUT: Span = Span::secs(60);

/// Describes the moment at which a run was stopped.
pub(crate) fn format_moment(inspection: &Inspection) -> String {
    let Inspection { event, at, digest, .. } = inspection;
    format!("after {event}, {} simulated, digest {digest}", format_duration(at.as_nanos()))
}
