//! Resolves the names of nodes and kinds.

use crate::current;
use crate::machine::address_of;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};

/// An address or a name with a port, as for tokio's trait of the same name.
pub trait ToSocketAddrs {
    #[doc(hidden)]
    fn resolve(&self) -> io::Result<Vec<SocketAddr>>;
}

/// Returns the addresses of a name and a port.
///
/// # Errors
/// Returns an error if the cluster has no such node or kind.
pub async fn lookup_host<T: ToSocketAddrs>(
    host: T,
) -> io::Result<impl Iterator<Item = SocketAddr>> {
    Ok(host.resolve()?.into_iter())
}

macro_rules! resolve_to_itself {
    ($($type:ty),*) => {$(
        impl ToSocketAddrs for $type {
            fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
                Ok(vec![SocketAddr::from(*self)])
            }
        }
    )*};
}

resolve_to_itself!(SocketAddr, SocketAddrV4, SocketAddrV6);
resolve_to_itself!((IpAddr, u16), (Ipv4Addr, u16), (Ipv6Addr, u16));

impl<T: ToSocketAddrs + ?Sized> ToSocketAddrs for &T {
    fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        T::resolve(self)
    }
}

impl ToSocketAddrs for [SocketAddr] {
    fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        Ok(self.to_vec())
    }
}

impl ToSocketAddrs for str {
    fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        if let Ok(address) = self.parse() {
            return Ok(vec![address]);
        }
        let parts = self.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
        let invalid = || io::Error::new(io::ErrorKind::InvalidInput, "invalid socket address");
        let parts: (&str, u16) = parts.ok_or_else(invalid)?;
        parts.resolve()
    }
}

impl ToSocketAddrs for String {
    fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        self.as_str().resolve()
    }
}

impl ToSocketAddrs for (String, u16) {
    fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        (self.0.as_str(), self.1).resolve()
    }
}

impl ToSocketAddrs for (&str, u16) {
    fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        let (host, port) = *self;
        let host = if host == "localhost" { "127.0.0.1" } else { host };
        if let Ok(address) = host.parse::<IpAddr>() {
            return (address, port).resolve();
        }
        let roster = current::process().machine.borrow().roster.clone();
        let nodes = match roster.find(host).filter(|id| !id.is_client()) {
            Some(node) => vec![node],
            None => roster.members_of(host).into_iter().flatten().collect(),
        };
        if nodes.is_empty() {
            let names = roster.node_names().join(", ");
            return Err(io::Error::other(format!("no node is called `{host}`; there are {names}")));
        }
        Ok(nodes.into_iter().map(|node| (address_of(node), port).into()).collect())
    }
}

/// Returns the addresses that `target` stands for, of which there is at least one.
pub(super) fn resolve_all(target: impl ToSocketAddrs) -> io::Result<Vec<SocketAddrV4>> {
    let addresses = target.resolve()?;
    if addresses.is_empty() {
        return Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            "could not resolve to any address",
        ));
    }
    addresses.into_iter().map(to_ipv4).collect()
}

/// Returns the first success of `attempt` for an address of `target`, or else the last error.
pub(super) fn try_each<T>(
    target: impl ToSocketAddrs,
    mut attempt: impl FnMut(SocketAddrV4) -> io::Result<T>,
) -> io::Result<T> {
    let addresses = resolve_all(target)?;
    let others = addresses[1..].iter();
    others.fold(attempt(addresses[0]), |result, address| result.or_else(|_| attempt(*address)))
}

fn to_ipv4(address: SocketAddr) -> io::Result<SocketAddrV4> {
    let host = match address.ip().to_canonical() {
        IpAddr::V4(host) => host,
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv4Addr::UNSPECIFIED,
        IpAddr::V6(Ipv6Addr::LOCALHOST) => Ipv4Addr::LOCALHOST,
        IpAddr::V6(_) => {
            return Err(io::Error::new(io::ErrorKind::Unsupported, "the simulation has no IPv6"));
        }
    };
    Ok(SocketAddrV4::new(host, address.port()))
}
