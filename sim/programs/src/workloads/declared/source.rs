//! Reads the operations that a client program declares in the comments of its source.
//!
//! Plans are made before any program runs, so a client cannot declare operations at run time.

use crate::config::Config;
use crate::files::project;
use squall::engine::scenario::error::Position;
use squall::engine::scenario::{Document, ScenarioError};
use std::path::Path;

const KEY: [&str; 2] = ["config", "operations_from"];
const MARKER: &str = "squall:operation ";

/// Adds the operations from the file `config.operations_from` to `document`, then calls `load`. An
/// error in such an operation is reported at the source comment that declares it.
pub(crate) fn with_source_operations<T>(
    document: &Document,
    load: impl Fn(&Document) -> Result<T, ScenarioError>,
) -> Result<T, ScenarioError> {
    let Some(file) = Config::of_document(document)?.operations_from else { return load(document) };
    let path = Path::new(document.name()).with_file_name(&file);
    let text = std::fs::read_to_string(project::host_path(&path))
        .map_err(|error| document.error_at(&KEY, format!("cannot read {file}: {error}")))?;
    let locate = |error, position| ScenarioError {
        name: path.display().to_string(),
        position: Some(position),
        ..error
    };
    let (mut merged, mut origins) = (document.clone(), Vec::new());
    for (offset, _) in text.match_indices(MARKER) {
        let position = Position::from_offset(&text, offset);
        let line = text[offset + MARKER.len()..].lines().next().unwrap_or_default().trim();
        Document::parse(&file, line).map_err(|error| locate(error, position))?;
        let key = line.split('=').next().unwrap_or_default().trim();
        let keys: Vec<&str> = ["config", "operations"].into_iter().chain(key.split('.')).collect();
        if merged.has_key(&keys) {
            let error = merged.error_at(&keys, format!("`{key}` is already declared"));
            return Err(locate(error, position));
        }
        merged.set(&format!("config.operations.{line}")).map_err(|it| locate(it, position))?;
        origins.push((merged.error_at(&keys, String::new()).name, position));
    }
    if origins.is_empty() {
        let message = format!("{file} has no comment such as `{MARKER}compact = {{}}`");
        return Err(document.error_at(&KEY, message));
    }
    load(&merged).map_err(|error| match origins.iter().find(|(name, _)| *name == error.name) {
        Some((_, position)) => locate(error, *position),
        None => error,
    })
}
