//! The two network interfaces of a node.

use crate::net::Device;
use std::net::Ipv4Addr;

/// The prefix length of both of a node's networks, 127.0.0.0/8 and 10.0.0.0/8.
pub(super) const PREFIX_LENGTH: u8 = 8;
pub(super) const NETMASK: Ipv4Addr = Ipv4Addr::new(255, 0, 0, 0);
pub(super) const QUEUE_LENGTH: u32 = 1000;

#[derive(Clone, Copy, Debug)]
pub(super) struct Interface {
    pub(super) index: u32,
    pub(super) name: &'static str,
    pub(super) address: Ipv4Addr,
    pub(super) broadcast: Option<Ipv4Addr>,
    pub(super) flags: u32,
    pub(super) mtu: u32,
    pub(super) hardware_type: u16,
    pub(super) hardware_address: [u8; 6],
}

impl Interface {
    /// Returns the interfaces `lo` and `eth0` of the node that has this address.
    pub(super) fn all(address: Ipv4Addr) -> [Interface; 2] {
        let up = libc::IFF_UP | libc::IFF_RUNNING | libc::IFF_LOWER_UP;
        let [a, b, c, d] = address.octets();
        let loopback = Interface {
            index: 1,
            name: "lo",
            address: Ipv4Addr::LOCALHOST,
            broadcast: None,
            flags: (up | libc::IFF_LOOPBACK) as u32,
            mtu: 65536,
            hardware_type: libc::ARPHRD_LOOPBACK,
            hardware_address: [0; 6],
        };
        let ethernet = Interface {
            index: 2,
            name: "eth0",
            address,
            broadcast: Some(address | !NETMASK),
            flags: (up | libc::IFF_BROADCAST | libc::IFF_MULTICAST) as u32,
            mtu: 1500,
            hardware_type: libc::ARPHRD_ETHER,
            hardware_address: [0x02, 0, a, b, c, d],
        };
        [loopback, ethernet]
    }

    /// Returns the index of the interface to which one of the node's own addresses belongs.
    pub(super) fn index_for(address: Ipv4Addr) -> u32 {
        Device::of(address) as u32
    }

    /// Returns true if the interface is called `name`. A NUL in `name` and any bytes after it are
    /// ignored.
    pub(super) fn has_name(&self, name: &[u8]) -> bool {
        name.split(|byte| *byte == 0).next() == Some(self.name.as_bytes())
    }

    pub(super) fn name_with_nul(&self) -> Vec<u8> {
        [self.name.as_bytes(), &[0]].concat()
    }
}
