//! The socket tables in `/proc/net`.

use super::socket::{Owner, State};
use super::{IPV6_LOOPBACK, Protocol, SocketId, Stack};
use std::net::SocketAddrV4;

const TIME_WAIT: u8 = 6;

struct Row {
    local: SocketAddrV4,
    remote: SocketAddrV4,
    state: u8,
    send_queue: usize,
    receive_queue: usize,
    inode: u64,
}

fn format_address(address: SocketAddrV4, v6: bool) -> String {
    if *address.ip() == IPV6_LOOPBACK {
        return format!("00000000000000000000000001000000:{:04X}", address.port());
    }
    let prefix = match (v6, address.ip().is_unspecified()) {
        (false, _) => "",
        (true, true) => "000000000000000000000000",
        (true, false) => "0000000000000000FFFF0000",
    };
    format!("{prefix}{:08X}:{:04X}", u32::from_le_bytes(address.ip().octets()), address.port())
}

impl Stack {
    /// Returns the contents of `/proc/net/tcp`, `tcp6`, `udp` or `udp6`.
    pub(crate) fn proc_table(
        &self,
        tcp: bool,
        v6: bool,
        inode: &dyn Fn(SocketId) -> u64,
    ) -> String {
        let addresses = if v6 {
            "local_address                         remote_address                       "
        } else {
            "local_address rem_address  "
        };
        let (extra_titles, extra_values) = if tcp {
            ("", "1 0000000000000000 100 0 0 10 0")
        } else {
            (" ref pointer drops", "2 0000000000000000 0")
        };
        let mut table = format!(
            "  sl  {addresses} st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout \
             inode{extra_titles}\n"
        );
        let protocol = if tcp { Protocol::Tcp } else { Protocol::Udp };
        for (index, row) in self.rows(protocol, v6, inode).into_iter().enumerate() {
            let Row { state, send_queue, receive_queue, inode, .. } = row;
            let (local, remote) = (format_address(row.local, v6), format_address(row.remote, v6));
            table += &format!(
                "{index:4}: {local} {remote} {state:02X} {send_queue:08X}:{receive_queue:08X} \
                 00:00000000 00000000     0        0 {inode} {extra_values}\n"
            );
        }
        table
    }

    fn rows(&self, protocol: Protocol, v6: bool, inode: &dyn Fn(SocketId) -> u64) -> Vec<Row> {
        let mut rows = Vec::new();
        for (id, socket) in self.sockets.iter() {
            let active = match protocol {
                Protocol::Tcp => socket.state != State::Closed,
                Protocol::Udp => self.has_port(id),
            };
            let of_client = !self.is_own(*socket.local.ip()) && socket.peer.is_some();
            if socket.protocol != protocol || socket.ipv6 != v6 || !active || of_client {
                continue;
            }
            rows.push(Row {
                local: socket.local,
                remote: socket.remote(),
                state: socket.linux_state(),
                send_queue: socket.sender.queued(),
                receive_queue: socket.receiver.available()
                    + socket.accept_queue.len()
                    + socket.datagram_bytes,
                inode: if socket.owner == Owner::Program { inode(id) } else { 0 },
            });
        }
        if protocol == Protocol::Tcp {
            let is_listed = |ip| self.is_own(ip) && v6 == (ip == IPV6_LOOPBACK);
            let tuples = self.time_waits.tuples().filter(|(local, _)| is_listed(*local.ip()));
            rows.extend(tuples.map(|(local, remote)| Row {
                local,
                remote,
                state: TIME_WAIT,
                send_queue: 0,
                receive_queue: 0,
                inode: 0,
            }));
        }
        rows
    }
}
