//! End-to-end tests of the `squall` binary: documentation examples, process behaviour and terminal
//! handling.

mod config_limits;
mod consistency;
mod guide;
mod killed_sweep;
mod process;
mod requirements;
mod terminal;
mod without_faults;
