//! The address of a node, whose host name is resolved again while the node is unreachable.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, thiserror::Error)]
pub(crate) enum AddressError {
    #[error("expected HOST:PORT")]
    Syntax,
    #[error("each node needs a port of its own")]
    Port,
}

#[derive(Clone)]
pub(crate) struct Address {
    /// `HOST:PORT`, as in `--peers`.
    pub(crate) text: String,
    /// The last address that a lookup found, or else the last lookup's error.
    pub(crate) resolved: Result<SocketAddr, String>,
}

impl Address {
    /// Parses and resolves `HOST:PORT`. A failed lookup is not an error.
    pub(crate) fn parse(text: &str) -> Result<Address, AddressError> {
        let (host, port) = text.rsplit_once(':').ok_or(AddressError::Syntax)?;
        let port: u16 = port.parse().map_err(|_| AddressError::Syntax)?;
        if host.is_empty() || host.contains(char::is_whitespace) {
            return Err(AddressError::Syntax);
        }
        if port == 0 {
            return Err(AddressError::Port);
        }
        let resolved = look_up(text).map_err(|error| error.to_string());
        Ok(Address { text: text.to_string(), resolved })
    }

    pub(crate) fn is_same_as(&self, other: &Address) -> bool {
        self.text == other.text || (self.resolved.is_ok() && self.resolved == other.resolved)
    }
}

fn look_up(text: &str) -> io::Result<SocketAddr> {
    text.to_socket_addrs()?.next().ok_or_else(|| io::Error::other("the host has no address"))
}

/// Repeats the lookup of one address in a thread, because `getaddrinfo` can block for seconds.
pub(crate) struct Resolver {
    pub(crate) address: Address,
    lookup: Option<JoinHandle<io::Result<SocketAddr>>>,
    next_lookup: Instant,
}

impl Resolver {
    pub(crate) fn new(address: Address) -> Resolver {
        Resolver { address, lookup: None, next_lookup: Instant::now() + LOOKUP_INTERVAL }
    }

    /// Takes the result of a finished lookup, and starts another if that is due. Never blocks.
    pub(crate) fn refresh(&mut self) {
        if let Some(lookup) = self.lookup.take_if(|lookup| lookup.is_finished())
            && let Ok(result) = lookup.join()
            && (result.is_ok() || self.address.resolved.is_err())
        {
            self.address.resolved = result.map_err(|error| error.to_string());
        }
        let is_name = self.address.text.parse::<SocketAddr>().is_err();
        if is_name && self.lookup.is_none() && Instant::now() >= self.next_lookup {
            self.next_lookup = Instant::now() + LOOKUP_INTERVAL;
            let text = self.address.text.clone();
            self.lookup = thread::Builder::new().spawn(move || look_up(&text)).ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Performs one lookup of `text`, after an earlier one that gave `resolved`.
    fn resolve_again(text: &str, resolved: Result<SocketAddr, String>) -> Option<SocketAddr> {
        let mut resolver = Resolver::new(Address { text: text.to_string(), resolved });
        resolver.next_lookup = Instant::now();
        resolver.refresh();
        resolver.next_lookup += Duration::from_secs(3600);
        while resolver.lookup.is_some() {
            thread::yield_now();
            resolver.refresh();
        }
        resolver.address.resolved.ok()
    }

    #[test]
    fn lookup_replaces_failure_and_old_address_but_failure_keeps_address() {
        let old = SocketAddr::from(([127, 0, 0, 9], 9));
        // `getaddrinfo` expands `127.1` and rejects an empty label, both without a DNS query.
        let new = SocketAddr::from(([127, 0, 0, 1], 7001));
        assert_eq!(resolve_again("127.1:7001", Err("no such host".to_string())), Some(new));
        assert_eq!(resolve_again("127.1:7001", Ok(old)), Some(new));
        assert_eq!(resolve_again("empty..label:7001", Ok(old)), Some(old));
    }
}
