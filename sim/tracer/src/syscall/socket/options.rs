//! `getsockopt` and `setsockopt`.

use super::option_table::{self, Stored};
use super::{Emulated, Target};
use crate::net::{BUFFER_MAX, Device, MSS, Options, Protocol, SECOND, Status, round_accept_delay};
use crate::ptrace::{Address, Failure, Ptr};
use crate::syscall::{Action, Context, Fd, Handled, Timeval, fail, ok};
use libc::{SOL_IP, SOL_IPV6, SOL_NETLINK, SOL_SOCKET, SOL_TCP, SOL_UDP};
use rustix::io::Errno;

const MILLISECOND: u64 = SECOND / 1000;
/// The maximum number of bytes that `setsockopt` reads. No simulated option has a longer value.
const VALUE_MAX: usize = 64;
/// The size of a congestion control algorithm's name (`TCP_CA_NAME_MAX`).
const CONGESTION_NAME: usize = 16;
/// Netfilter's `SO_ORIGINAL_DST` option, with which proxies ask for a connection's destination
/// before NAT.
const ORIGINAL_DESTINATION: i32 = 80;

/// Returns the value of `SO_RCVTIMEO` or `SO_SNDTIMEO` in nanoseconds, or `None` if there is no
/// timeout.
pub(super) fn timeout(options: &Options, name: i32) -> Option<u64> {
    let value: Timeval = bytemuck::pod_read_unaligned(options.stored.get(&(SOL_SOCKET, name))?);
    // A negative timeout expires at once.
    value.to_nanos().map_or(Some(0), |nanos| (nanos > 0).then_some(nanos))
}

fn has_level(socket: Emulated, level: i32) -> bool {
    match level {
        SOL_SOCKET => true,
        SOL_IP => socket.inet.is_some(),
        SOL_IPV6 => socket.inet.is_some_and(|inet| inet.ipv6),
        SOL_TCP => socket.protocol() == Some(Protocol::Tcp),
        SOL_UDP => socket.protocol() == Some(Protocol::Udp),
        SOL_NETLINK => socket.inet.is_none(),
        _ => false,
    }
}

fn refuse(cx: &mut Context<'_>, level: i32, name: i32) -> Handled {
    // Fail without a warning, as Linux before 4.18 does: Netty and others probe this at startup.
    if (level, name) == (SOL_UDP, libc::UDP_SEGMENT) {
        return fail(Errno::NOPROTOOPT);
    }
    let unnamed = || format!("socket option {name} of level {level}");
    cx.refuse(
        option_table::refused(level, name).map_or_else(unnamed, Into::into),
        Errno::NOPROTOOPT,
    )
}

fn pass_to_unix_socket(cx: &mut Context<'_>, level: i32, name: i32) -> Handled {
    match option_table::exposes_host(level, name) {
        Some(_) => refuse(cx, level, name),
        None => Ok(Action::PassThrough),
    }
}

/// Handles `SO_SNDBUFFORCE` and `SO_RCVBUFFORCE` on a Unix socket. The kernel requires a capability
/// on the host for them, so root's call is executed with the unprivileged option `plain`.
fn force_unix_buffer(cx: &mut Context<'_>, plain: i32, value: Address) -> Handled {
    if !cx.is_root()? {
        return fail(Errno::PERM);
    }
    if !(0..=BUFFER_MAX as i32).contains(&cx.tracee.read(value.cast::<i32>())?) {
        return cx.refuse("a Unix socket's buffer beyond the system's maximum", Errno::PERM);
    }
    ok(cx.execute(cx.call.with(2, plain as u64))?)
}

pub(in crate::syscall) fn setsockopt(
    cx: &mut Context<'_>,
    fd: Fd,
    level: i32,
    name: i32,
    value: Address,
    size: i32,
) -> Handled {
    let Target::Emulated(socket) = Target::of(cx, fd)? else {
        return match (level, name) {
            (SOL_SOCKET, libc::SO_SNDBUFFORCE) => force_unix_buffer(cx, libc::SO_SNDBUF, value),
            (SOL_SOCKET, libc::SO_RCVBUFFORCE) => force_unix_buffer(cx, libc::SO_RCVBUF, value),
            _ => pass_to_unix_socket(cx, level, name),
        };
    };
    let size = usize::try_from(size).map_err(|_| Errno::INVAL)?;
    if !has_level(socket, level) {
        return fail(Errno::NOPROTOOPT);
    }
    let value = cx.tracee.read_array(value, size.min(VALUE_MAX))?;
    if let (SOL_IPV6, libc::IPV6_V6ONLY, Some(inet)) = (level, name, socket.inet)
        && cx.node.network.status(inet.id).local.port() != 0
    {
        return fail(Errno::INVAL);
    }
    if let Some(number) = value.first_chunk().copied().map(i32::from_ne_bytes)
        && let Some(errno) = option_table::privileged(level, name, number)
        && !cx.is_root()?
    {
        return fail(errno);
    }
    let mut options = socket.options(cx)?.clone();
    if (level, name) == (SOL_SOCKET, libc::SO_BINDTODEVICE)
        && options.device.is_some()
        && !cx.is_root()?
    {
        return fail(Errno::PERM);
    }
    if !set(&mut options, level, name, &value)? {
        let fixed = option_table::fixed_value(level, name);
        let turns_off = value.starts_with(&fixed.to_ne_bytes()) && fixed != 0
            || value.iter().all(|byte| *byte == 0) && fixed >= 0;
        let is_known = option_table::refused(level, name).is_some();
        return if is_known && turns_off { ok(0) } else { refuse(cx, level, name) };
    }
    match socket.inet {
        Some(inet) => {
            cx.node.network.set_options(inet.id, options);
            match (level, name, value.iter().any(|byte| *byte != 0)) {
                (SOL_TCP, libc::TCP_NODELAY, true) | (SOL_TCP, libc::TCP_CORK, false) => {
                    cx.node.network.push(inet.id);
                }
                (SOL_TCP, libc::TCP_QUICKACK, on) => cx.node.network.set_quick_ack(inet.id, on),
                _ => {}
            }
        }
        None => socket.netlink(cx)?.options = options,
    }
    ok(0)
}

/// Sets a socket option in `options`. Returns false if the option is not simulated.
fn set(options: &mut Options, level: i32, name: i32, value: &[u8]) -> Result<bool, Errno> {
    let number = match (value.first_chunk(), value) {
        (Some(bytes), _) => Ok(i32::from_ne_bytes(*bytes)),
        (None, [byte, ..]) if level == SOL_IP => Ok(i32::from(*byte)),
        _ => Err(Errno::INVAL),
    };
    let within = |low, high| match number? {
        number if (low..=high).contains(&number) => Ok(number as u32),
        _ => Err(Errno::INVAL),
    };
    let seconds = || within(1, 32767).map(|seconds| u64::from(seconds) * SECOND);
    match (level, name) {
        (SOL_SOCKET, libc::SO_REUSEADDR) => options.reuse_address = number? != 0,
        (SOL_SOCKET, libc::SO_REUSEPORT) => options.reuse_port = number? != 0,
        (SOL_SOCKET, libc::SO_KEEPALIVE) => options.keepalive = number? != 0,
        (SOL_SOCKET, libc::SO_SNDBUF) => options.request_send_buffer(number? as usize),
        (SOL_SOCKET, libc::SO_RCVBUF) => options.request_receive_buffer(number? as usize),
        (SOL_SOCKET, libc::SO_SNDBUFFORCE) => options.force_send_buffer(number?.max(0) as usize),
        (SOL_SOCKET, libc::SO_RCVBUFFORCE) => options.force_receive_buffer(number?.max(0) as usize),
        (SOL_SOCKET, libc::SO_BINDTODEVICE) => options.device = parse_device(value)?,
        (SOL_SOCKET, libc::SO_SNDLOWAT | libc::SO_TYPE | libc::SO_ERROR) => {
            return Err(Errno::NOPROTOOPT);
        }
        (SOL_SOCKET, libc::SO_RCVLOWAT) => {
            options.receive_low_water = u32::try_from(number?).unwrap_or(1 << 30).max(1) as usize;
        }
        (SOL_IP, libc::IP_FREEBIND) | (SOL_IPV6, libc::IPV6_FREEBIND) => {
            options.free_bind = number? != 0;
        }
        (SOL_IP, libc::IP_RECVERR) => options.receive_errors = number? != 0,
        (SOL_IP, libc::IP_BIND_ADDRESS_NO_PORT) => options.defers_port = number? != 0,
        (SOL_IPV6, libc::IPV6_RECVERR) => options.receive_v6_errors = number? != 0,
        (SOL_IPV6, libc::IPV6_V6ONLY) => options.v6_only = number? != 0,
        (SOL_TCP, libc::TCP_NODELAY) => options.no_delay = number? != 0,
        (SOL_TCP, libc::TCP_QUICKACK) => _ = number?,
        (SOL_TCP, libc::TCP_NOTSENT_LOWAT) => options.unsent_low_water = number? as u32 as usize,
        (SOL_TCP, libc::TCP_CORK) => options.cork = number? != 0,
        (SOL_TCP, libc::TCP_DEFER_ACCEPT) => options.accept_delay = round_accept_delay(number?),
        (SOL_TCP, libc::TCP_KEEPIDLE) => options.keepalive_idle = seconds()?,
        (SOL_TCP, libc::TCP_KEEPINTVL) => options.keepalive_interval = seconds()?,
        (SOL_TCP, libc::TCP_KEEPCNT) => options.keepalive_count = within(1, 127)?,
        (SOL_TCP, libc::TCP_SYNCNT) => options.syn_retries = within(1, 127)?,
        (SOL_TCP, libc::TCP_USER_TIMEOUT) => {
            let nanos = u64::from(within(0, i32::MAX)?) * MILLISECOND;
            options.user_timeout = (nanos > 0).then_some(nanos);
        }
        _ => {
            let Some(stored) = stored_value(options, level, name, value, number)? else {
                return Ok(false);
            };
            if (level, name) == (SOL_SOCKET, libc::SO_LINGER) {
                let [enabled, seconds]: [u32; 2] = bytemuck::pod_read_unaligned(&stored);
                options.reset_on_close = enabled != 0 && seconds == 0;
                options.linger = (enabled != 0 && seconds > 0).then(|| u64::from(seconds) * SECOND);
            }
            options.stored.insert((level, name), stored);
        }
    }
    Ok(true)
}

fn parse_device(name: &[u8]) -> Result<Option<Device>, Errno> {
    match name.split(|byte| *byte == 0).next().unwrap_or_default() {
        b"" => Ok(None),
        b"lo" => Ok(Some(Device::Loopback)),
        b"eth0" => Ok(Some(Device::Ethernet)),
        _ => Err(Errno::NODEV),
    }
}

/// Validates the value of an option that is stored as bytes, and returns the bytes that
/// `getsockopt` will report.
fn stored_value(
    options: &Options,
    level: i32,
    name: i32,
    value: &[u8],
    number: Result<i32, Errno>,
) -> Result<Option<Vec<u8>>, Errno> {
    Ok(Some(match (level, name) {
        (SOL_SOCKET, libc::SO_LINGER) => {
            let time = value.get(4..8).ok_or(Errno::INVAL)?;
            let old = options.stored.get(&(level, name)).map_or(&[0; 4][..], |old| &old[4..]);
            let enabled = number? != 0;
            [&i32::from(enabled).to_ne_bytes()[..], if enabled { time } else { old }].concat()
        }
        (SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO) => {
            let value = value.get(..size_of::<Timeval>()).ok_or(Errno::INVAL)?;
            let Timeval { microseconds, .. } = bytemuck::pod_read_unaligned(value);
            if !(0..1_000_000).contains(&microseconds) {
                return Err(Errno::DOM);
            }
            value.to_vec()
        }
        (SOL_TCP, libc::TCP_CONGESTION) => {
            congestion_name(value.split(|byte| *byte == 0).next().unwrap_or_default())
        }
        _ => match option_table::stored(level, name) {
            Some(Stored::Flag { .. }) => i32::from(number? != 0).to_ne_bytes().to_vec(),
            Some(Stored::Number { .. }) => number?.to_ne_bytes().to_vec(),
            None => return Ok(None),
        },
    }))
}

fn congestion_name(name: &[u8]) -> Vec<u8> {
    let mut name = name[..name.len().min(CONGESTION_NAME - 1)].to_vec();
    name.resize(CONGESTION_NAME, 0);
    name
}

pub(in crate::syscall) fn getsockopt(
    cx: &mut Context<'_>,
    fd: Fd,
    level: i32,
    name: i32,
    to: Address,
    size: Ptr<i32>,
) -> Handled {
    let Target::Emulated(socket) = Target::of(cx, fd)? else {
        return pass_to_unix_socket(cx, level, name);
    };
    if !has_level(socket, level) {
        return fail(Errno::OPNOTSUPP);
    }
    let room = usize::try_from(cx.tracee.read(size)?).map_err(|_| Errno::INVAL)?;
    let value = match get_state(cx, socket, level, name)? {
        Some(value) => Some(value),
        None => get(socket.options(cx)?, level, name),
    };
    let Some(mut value) = value else { return refuse(cx, level, name) };
    value.truncate(room);
    cx.tracee.write_array(to, &value)?;
    cx.tracee.write(size, &(value.len() as i32))?;
    ok(0)
}

/// Returns the value of a read-only socket option, or `None` for any other option.
fn get_state(
    cx: &mut Context<'_>,
    socket: Emulated,
    level: i32,
    name: i32,
) -> Result<Option<Vec<u8>>, Failure> {
    let Some(inet) = socket.inet else {
        let number = match (level, name) {
            (SOL_SOCKET, libc::SO_DOMAIN) => libc::AF_NETLINK,
            (SOL_SOCKET, libc::SO_TYPE) => socket.netlink(cx)?.kind,
            (SOL_SOCKET, libc::SO_PROTOCOL | libc::SO_ERROR | libc::SO_ACCEPTCONN) => 0,
            _ => return Ok(None),
        };
        return Ok(Some(number.to_ne_bytes().to_vec()));
    };
    let (network, is_tcp) = (&mut cx.node.network, inet.protocol == Protocol::Tcp);
    let status = network.status(inet.id);
    let number = match (level, name) {
        (SOL_SOCKET, libc::SO_DOMAIN) if inet.ipv6 => libc::AF_INET6,
        (SOL_SOCKET, libc::SO_DOMAIN) => libc::AF_INET,
        (SOL_SOCKET, libc::SO_TYPE) if is_tcp => libc::SOCK_STREAM,
        (SOL_SOCKET, libc::SO_TYPE) => libc::SOCK_DGRAM,
        (SOL_SOCKET, libc::SO_PROTOCOL) if is_tcp => libc::IPPROTO_TCP,
        (SOL_SOCKET, libc::SO_PROTOCOL) => libc::IPPROTO_UDP,
        (SOL_SOCKET, libc::SO_ACCEPTCONN) => status.listening.into(),
        (SOL_SOCKET, libc::SO_ERROR) => network.take_error(inet.id).map_or(0, |error| error as i32),
        (SOL_SOCKET, libc::SO_PEERSEC) | (SOL_IP | SOL_IPV6, ORIGINAL_DESTINATION) => {
            return fail(Errno::NOPROTOOPT);
        }
        (SOL_IP, libc::IP_MTU) => status.peer.map(|_| 1500).ok_or(Errno::NOTCONN)?,
        (SOL_TCP, libc::TCP_QUICKACK) => status.quick_ack.into(),
        (SOL_TCP, libc::TCP_INFO) => return Ok(Some(tcp_info(&status))),
        _ => return Ok(None),
    };
    Ok(Some(number.to_ne_bytes().to_vec()))
}

fn get(options: &Options, level: i32, name: i32) -> Option<Vec<u8>> {
    if let Some(value) = options.stored.get(&(level, name)) {
        return Some(value.clone());
    }
    let number = match (level, name) {
        (SOL_SOCKET, libc::SO_REUSEADDR) => options.reuse_address.into(),
        (SOL_SOCKET, libc::SO_REUSEPORT) => options.reuse_port.into(),
        (SOL_SOCKET, libc::SO_KEEPALIVE) => options.keepalive.into(),
        (SOL_SOCKET, libc::SO_SNDBUF) => options.send_buffer as i32,
        (SOL_SOCKET, libc::SO_RCVBUF) => options.receive_buffer as i32,
        (SOL_SOCKET, libc::SO_RCVLOWAT) => options.receive_low_water as i32,
        (SOL_SOCKET, libc::SO_SNDLOWAT) => 1,
        (SOL_SOCKET, libc::SO_LINGER) => return Some(vec![0; 8]),
        (SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO) => return Some(vec![0; 16]),
        (SOL_SOCKET, libc::SO_PEERCRED) => return Some(bytemuck::bytes_of(&[0, -1, -1]).to_vec()),
        (SOL_SOCKET, libc::SO_BINDTODEVICE) => {
            return Some(match options.device {
                None => Vec::new(),
                Some(Device::Loopback) => b"lo\0".to_vec(),
                Some(Device::Ethernet) => b"eth0\0".to_vec(),
            });
        }
        (SOL_IP, libc::IP_OPTIONS) | (SOL_TCP, libc::TCP_ULP) => return Some(Vec::new()),
        (SOL_IP, libc::IP_FREEBIND) | (SOL_IPV6, libc::IPV6_FREEBIND) => options.free_bind.into(),
        (SOL_IP, libc::IP_RECVERR) => options.receive_errors.into(),
        (SOL_IP, libc::IP_BIND_ADDRESS_NO_PORT) => options.defers_port.into(),
        (SOL_IPV6, libc::IPV6_RECVERR) => options.receive_v6_errors.into(),
        (SOL_IPV6, libc::IPV6_V6ONLY) => options.v6_only.into(),
        (SOL_TCP, libc::TCP_NODELAY) => options.no_delay.into(),
        (SOL_TCP, libc::TCP_NOTSENT_LOWAT) => options.unsent_low_water as i32,
        (SOL_TCP, libc::TCP_CORK) => options.cork.into(),
        (SOL_TCP, libc::TCP_DEFER_ACCEPT) => (options.accept_delay / SECOND) as i32,
        (SOL_TCP, libc::TCP_KEEPIDLE) => (options.keepalive_idle / SECOND) as i32,
        (SOL_TCP, libc::TCP_KEEPINTVL) => (options.keepalive_interval / SECOND) as i32,
        (SOL_TCP, libc::TCP_KEEPCNT) => options.keepalive_count as i32,
        (SOL_TCP, libc::TCP_SYNCNT) => options.syn_retries as i32,
        (SOL_TCP, libc::TCP_USER_TIMEOUT) => {
            (options.user_timeout.unwrap_or(0) / MILLISECOND) as i32
        }
        (SOL_TCP, libc::TCP_CONGESTION) => return Some(congestion_name(b"cubic")),
        // `getsockopt` must fail for `UDP_SEGMENT`, because programs take its success as proof that
        // segmentation offload works.
        (SOL_UDP, libc::UDP_SEGMENT) => return None,
        _ => match option_table::stored(level, name) {
            Some(Stored::Flag { default }) => default.into(),
            Some(Stored::Number { default }) => default,
            None => option_table::refused(level, name)
                .map(|_| option_table::fixed_value(level, name))?,
        },
    };
    Some(number.to_ne_bytes().to_vec())
}

/// Returns a `struct tcp_info`. The fields that are not simulated are zero.
fn tcp_info(status: &Status) -> Vec<u8> {
    let (mss, backoff) = (MSS as u64, status.backoff.min(255) as u8);
    // For a listening socket, Linux reports the accept queue's length in `tcpi_unacked` and the
    // backlog in `tcpi_sacked`.
    let in_flight = (status.unacknowledged - status.unsent).div_ceil(MSS);
    let unacked = if status.listening { status.accept_queue } else { in_flight };
    // Loopback segments take no time, but programs read an RTT of 0 as "not measured".
    let rtt = if status.peer.is_some() { (status.rtt / 1000).max(1) } else { 0 };
    let fields = [
        (8, status.rto / 1000),               // rto
        (16, mss),                            // snd_mss
        (20, mss),                            // rcv_mss
        (24, unacked as u64),                 // unacked
        (28, status.backlog as u64),          // sacked
        (60, 1500),                           // pmtu
        (68, rtt),                            // rtt
        (72, status.rtt_variance / 1000),     // rttvar
        (76, i32::MAX as u64),                // snd_ssthresh
        (80, status.congestion_window / mss), // snd_cwnd
        (84, mss),                            // advmss
        (88, 3),                              // reordering
        (96, 10 * mss),                       // rcv_space
        (144, status.unsent as u64),          // notsent_bytes
    ];
    let mut info = vec![0; 232];
    info[..5].copy_from_slice(&[status.state, 0, backoff, 0, backoff]);
    for (offset, value) in fields {
        info[offset..offset + 4].copy_from_slice(&(value as u32).to_ne_bytes());
    }
    info
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_trip(level: i32, name: i32, value: i32) -> Result<i32, Errno> {
        let mut options = Options::new(Protocol::Tcp);
        assert!(set(&mut options, level, name, &value.to_ne_bytes())?);
        Ok(bytemuck::pod_read_unaligned(&get(&options, level, name).unwrap()))
    }

    #[test]
    fn numbers_are_read_back_as_on_linux() {
        assert_eq!(round_trip(SOL_SOCKET, libc::SO_SNDBUF, 10_000), Ok(20_000));
        assert_eq!(round_trip(SOL_SOCKET, libc::SO_RCVBUF, -1), Ok(425_984));
        assert_eq!(round_trip(SOL_TCP, libc::TCP_NODELAY, 7), Ok(1));
        assert_eq!(round_trip(SOL_TCP, libc::TCP_USER_TIMEOUT, 1500), Ok(1500));
        assert_eq!(round_trip(SOL_TCP, libc::TCP_KEEPIDLE, 0), Err(Errno::INVAL));
    }

    #[test]
    fn only_a_zero_linger_time_resets() {
        for (linger, resets) in [([1, 0], true), ([1, 5], false), ([0, 0], false)] {
            let mut options = Options::new(Protocol::Tcp);
            set(&mut options, SOL_SOCKET, libc::SO_LINGER, bytemuck::bytes_of(&linger)).unwrap();
            assert_eq!(options.reset_on_close, resets);
        }
    }

    #[test]
    fn a_zero_timeout_means_none() {
        let apply = |time: [i64; 2]| {
            let mut options = Options::new(Protocol::Tcp);
            set(&mut options, SOL_SOCKET, libc::SO_RCVTIMEO, bytemuck::bytes_of(&time))?;
            Ok(timeout(&options, libc::SO_RCVTIMEO))
        };
        assert_eq!([apply([0, 0]), apply([1, 5])], [Ok(None), Ok(Some(1_000_005_000))]);
        assert_eq!([apply([-1, 0]), apply([0, -1])], [Ok(Some(0)), Err(Errno::DOM)]);
    }
}
