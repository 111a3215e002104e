//! Generates the files of `/proc/net`. The node's real network namespace contains only Unix
//! sockets.

use super::{Contents, virtual_inode};
use crate::node::Node;
use std::cell::RefCell;
use std::os::unix::net::UnixDatagram;

const DEV_TITLES: &str = "\
Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|\
bytes    packets errs drop fifo colls carrier compressed
";

/// The contents of `/proc/net/route`: a single route to 10.0.0.0/8 through `eth0`.
const ROUTE: &str = "\
Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT
eth0\t0000000A\t00000000\t0001\t0\t0\t0\t000000FF\t0\t0\t0
";

/// The flags column of a listening socket in `/proc/net/unix` (`__SO_ACCEPTCON`).
const LISTENING: &str = "00010000";

/// Returns the contents of the file `name` in `/proc/net`.
pub(super) fn contents(node: &mut Node, name: &str) -> Contents {
    Contents::Generated(match name {
        "tcp" | "tcp6" | "udp" | "udp6" => {
            socket_table(node, name.starts_with("tcp"), name.ends_with('6'))
        }
        "dev" => {
            let counters = "       0".repeat(16);
            format!("{DEV_TITLES}    lo:{counters}\n  eth0:{counters}\n")
        }
        "route" => ROUTE.into(),
        "if_inet6" => "00000000000000000000000000000001 01 80 10 80       lo\n".into(),
        "ipv6_route" => String::new(),
        "unix" => return Contents::Rewritten(unix_table),
        // The kernel's ARP, packet and raw socket tables are empty, because a node has no real
        // interface and cannot create such sockets.
        "" | "arp" | "packet" | "raw" | "raw6" => return Contents::Real,
        // The kernel's protocol counters are all 0, because no packet passes through the kernel.
        "snmp" | "netstat" => return Contents::Real,
        _ => return Contents::Hidden,
    })
}

fn socket_table(node: &mut Node, tcp: bool, v6: bool) -> String {
    let (descriptions, storage) = (&node.descriptions, RefCell::new(&mut node.storage));
    node.network.proc_table(tcp, v6, &|socket| {
        let Some(description) = descriptions.of_socket(socket) else { return 0 };
        let (device, inode) = description.identity;
        storage.borrow_mut().virtual_inode(device, inode)
    })
}

/// Rewrites `/proc/net/unix` to list only sockets that have an address. The rows are sorted,
/// because the kernel's order depends on host inode numbers. An inode number is shown only for
/// listening sockets, since other sockets can share a path.
fn unix_table(node: &mut Node, real: &str) -> Option<String> {
    let device = rustix::fs::fstat(UnixDatagram::unbound().ok()?).ok()?.st_dev;
    let handles = node.shared.host.scratch().to_str()?;
    let mut rows = Vec::new();
    for line in real.lines().skip(1) {
        let fields: Vec<&str> = line.split_whitespace().collect();
        if let [_, _, _, flags, kind, state, inode, path @ ..] = &fields[..]
            && path.first().is_some_and(|path| !path.starts_with(handles))
        {
            rows.push((path.join(" "), *flags, *kind, *state, inode.parse().ok()?));
        }
    }
    rows.sort();
    let mut table = String::from("Num       RefCount Protocol Flags    Type St Inode Path\n");
    for (path, flags, kind, state, inode) in rows {
        let inode = if flags == LISTENING { virtual_inode(node, device, inode) } else { 0 };
        table += &format!(
            "0000000000000000: 00000002 00000000 {flags} {kind} {state} {inode:5} {path}\n"
        );
    }
    Some(table)
}
