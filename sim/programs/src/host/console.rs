//! Gives the output and the exit code of a run's command to `squall exec`.

use squall::console_tap::{Chunk, ConsoleTap};
use squall_tracer::TracerHandle;
use squall_tracer::ipc::{Input, Request, Response, Stream, Warning};

/// Gives the tap a way to terminate `tracer`.
pub(super) fn connect(tap: &ConsoleTap, tracer: TracerHandle) {
    tap.state().terminate = Some(Box::new(move || tracer.terminate()));
}

pub(super) fn record_request(tap: &ConsoleTap, request: &Request) {
    tap.state().has_started |= request.inputs.iter().any(|it| matches!(it, Input::Spawn(..)));
}

pub(super) fn record(tap: &ConsoleTap, response: &Response) {
    let mut state = tap.state();
    for output in &response.output {
        let is_stderr = output.stream == Stream::Stderr;
        if is_stderr || output.stream == Stream::Stdout {
            state.output.push(Chunk { is_stderr, bytes: output.bytes.clone() });
        }
    }
    state.listening_ports.extend(&response.listening);
    for warning in &response.warnings {
        match warning {
            Warning::ClosedPort(port) => state.refused_ports.push(*port),
            Warning::DockerSocket => state.wants_docker = true,
            _ => {}
        }
    }
    if let Some((_, status)) = response.exits.first() {
        state.exit_code.get_or_insert(status.shell_code());
    }
}
