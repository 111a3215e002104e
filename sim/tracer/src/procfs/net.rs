//! The files of `/proc/net`. The node's real network namespace has only Unix sockets.

use super::{Contents, virtual_inode};
use crate::node::Node;
use std::cell::RefCell;
use std::os::unix::net::UnixDatagram;

const DEV_TITLES: &str = "\
Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|\
bytes    packets errs drop fifo colls carrier compressed
";

/// One route: 10.0.0.0/8 is on the link.
const ROUTE: &str = "\
Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT
eth0\t0000000A\t00000000\t0001\t0\t0\t0\t000000FF\t0\t0\t0
";

/// `__SO_ACCEPTCON` in the flags of a Unix socket.
const LISTENING: &str = "00010000";

/// `name` is relative to `/proc/net`.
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
        "if_inet6" | "ipv6_route" => String::new(),
        "unix" => return Contents::Rewritten(unix_table),
        // These tables have no rows, because such sockets cannot be created.
        "" | "arp" | "packet" | "raw" | "raw6" => return Contents::Real,
        // All counters are 0, because the kernel sees no packet.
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

/// Lists the named sockets. The kernel's order depends on inode numbers, so the rows are sorted,
/// and only listeners, which their paths identify, get an inode number.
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
