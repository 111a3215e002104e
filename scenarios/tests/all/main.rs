//! The binary as users have it: its pages, its processes and its terminal.

mod config_limits;
mod consistency;
mod guide;
mod killed;
mod process;
mod program;
mod requirements;
mod terminal;
