//! A connection on which a test plays a client or a node, without the runtime's code.

use crate::pair::TIMEOUT;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;

pub(crate) const KEEPALIVE: [u8; 4] = [0xff; 4];

pub(crate) struct Socket {
    pub(crate) stream: TcpStream,
}

impl Socket {
    pub(crate) fn new(stream: TcpStream) -> Socket {
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        Socket { stream }
    }

    pub(crate) fn connect(address: &str) -> Socket {
        Socket::new(TcpStream::connect(address).unwrap())
    }

    pub(crate) fn send(&mut self, payload: &[u8]) {
        self.stream.write_all(&[&(payload.len() as u32).to_be_bytes(), payload].concat()).unwrap();
    }

    /// Returns the first four bytes of the next frame, or `None` if the connection has closed.
    pub(crate) fn receive_header(&mut self) -> Option<[u8; 4]> {
        let mut header = [0; 4];
        match self.stream.read_exact(&mut header).map_err(|error| error.kind()) {
            Ok(()) => Some(header),
            Err(ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset) => None,
            Err(error) => panic!("{error}"),
        }
    }

    /// Returns the next payload, or `None` if the connection has closed. Skips keepalives.
    pub(crate) fn receive(&mut self) -> Option<Vec<u8>> {
        let mut header = KEEPALIVE;
        while header == KEEPALIVE {
            header = self.receive_header()?;
        }
        let mut payload = vec![0; u32::from_be_bytes(header) as usize];
        self.stream.read_exact(&mut payload).unwrap();
        Some(payload)
    }
}
