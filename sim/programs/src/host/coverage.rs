//! Passes the code coverage of a run from its tracer to the sweep.

use super::Run;
use squall::code_coverage::{Block, CodeCoverage};
use squall_tracer::ipc::Request;

/// Passes the run's coverage to the collector, if there is one. This ends the measurement, so the
/// epilogue's probes add no coverage.
pub(crate) fn collect(run: &Run) {
    let Some(collector) = &run.handles.coverage else { return };
    let mut request = Request::default();
    request.ends_coverage = true;
    let report = run.request_unobserved(&request).coverage;
    let mut coverage = CodeCoverage::default();
    coverage.problems.extend(report.problems);
    for file in report.files {
        let mut blocks = vec![Block::default(); file.blocks.len()];
        for (block, read) in blocks.iter_mut().zip(&file.blocks) {
            (block.start, block.end, block.statements) = (read.start, read.end, read.statements);
            block.function_lines = read.function_lines;
            (block.is_gap, block.is_skipped) = (read.is_gap, read.is_skipped);
            (block.runs, block.is_confirmed) = (read.is_reached.into(), read.is_confirmed);
        }
        coverage.files.entry(file.name).or_default().append(file.path, &blocks);
    }
    collector.add_run(coverage);
}
