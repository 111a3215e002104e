//! Models of the environment that nodes run in: the network, disks and clocks.

pub mod clock;
pub mod disk;
pub mod latency;
pub mod network;
pub(crate) mod send_buffers;
pub(crate) mod slowness;
