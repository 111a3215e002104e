//! The errors of socket operations.

/// The error of a socket operation. Each discriminant is the corresponding Linux `errno` value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NetError {
    WouldBlock = 11,
    Invalid = 22,
    BrokenPipe = 32,
    DestinationRequired = 89,
    MessageSize = 90,
    NotSupported = 95,
    AddressInUse = 98,
    AddressNotAvailable = 99,
    NetworkUnreachable = 101,
    Aborted = 103,
    Reset = 104,
    IsConnected = 106,
    NotConnected = 107,
    TimedOut = 110,
    Refused = 111,
    HostUnreachable = 113,
    Already = 114,
    InProgress = 115,
}
