//! A substitute for the tracer process on unsupported platforms, where starting it always fails.

use crate::error::Error;
use crate::ipc::Settings;

#[derive(Debug)]
pub(super) enum Process {}

impl Process {
    pub(super) fn start(_: &Settings) -> Result<Process, Error> {
        Err(Error::Platform)
    }

    pub(super) fn set_pinned(&mut self, _: bool) {
        match *self {}
    }

    pub(super) fn exchange(&mut self, _: &[u8]) -> Result<Vec<u8>, Error> {
        match *self {}
    }

    pub(super) fn handle(&self) -> Result<Handle, Error> {
        match *self {}
    }
}

#[derive(Clone, Debug)]
pub(super) enum Handle {}

impl Handle {
    pub(super) fn diagnose(&self) -> String {
        match *self {}
    }

    pub(super) fn terminate(&self) {
        match *self {}
    }
}
