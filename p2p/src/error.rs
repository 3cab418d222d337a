//! The error types of this crate.
use libp2p::PeerId;
use std::path::PathBuf;

/// An error from starting the network or sending it a command.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NetworkError {
    /// A file cannot be read or written.
    #[error("{}: {error}", file.display())]
    File {
        /// The path of the file.
        file: PathBuf,
        /// The underlying I/O error.
        error: std::io::Error,
    },
    /// The node key file is invalid.
    #[error("node key {}: {problem}; restore it from a backup, or remove it to get a new identity", file.display())]
    NodeKey {
        /// The path of the file.
        file: PathBuf,
        /// The check that failed.
        problem: &'static str,
    },
    /// A peer address is invalid.
    #[error("{setting}: {address}: {problem}")]
    Address {
        /// The setting or command that supplied the address.
        setting: &'static str,
        /// The address as given.
        address: String,
        /// The check that failed.
        problem: &'static str,
    },
    /// A setting is out of range.
    #[error("{setting} is {value}; it must be {rule}")]
    Setting {
        /// The name of the setting.
        setting: &'static str,
        /// The configured value.
        value: usize,
        /// The allowed range.
        rule: &'static str,
    },
    /// The node cannot listen, or a libp2p component rejected its configuration.
    #[error("{what}: {problem}")]
    Transport {
        /// The operation or component that failed.
        what: &'static str,
        /// The cause of the failure.
        problem: String,
    },
    /// A message or response exceeds the size limit of its topic or protocol.
    #[error("{kind} message of {bytes} bytes exceeds the limit of {bytes_max}")]
    TooLarge {
        /// The name of the topic or protocol.
        kind: &'static str,
        /// The size of the message, in bytes.
        bytes: usize,
        /// The size limit, in bytes.
        bytes_max: usize,
    },
    /// The command queue is full.
    #[error("the network is busy: its queue of {queue} commands is full")]
    Busy {
        /// The capacity of the queue.
        queue: usize,
    },
    /// The network has stopped.
    #[error("the network has stopped")]
    Stopped,
}

/// The reason why a request to a peer failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RequestError {
    /// The peer is not connected or has not completed the handshake.
    #[error("{peer} is not connected")]
    NotConnected {
        /// The peer.
        peer: PeerId,
    },
    /// Too many requests are in flight. The caller can retry later or use another peer.
    #[error("too many requests in flight ({in_progress}); retry later")]
    Busy {
        /// The number of requests in flight.
        in_progress: usize,
    },
    /// The request timed out.
    #[error("request to {peer} timed out")]
    Timeout {
        /// The peer.
        peer: PeerId,
    },
    /// The peer declined the request, does not support the protocol, or closed the connection.
    #[error("request to {peer} failed: {reason}")]
    Failed {
        /// The peer.
        peer: PeerId,
        /// The cause of the failure.
        reason: String,
    },
    /// The request exceeds the protocol's size limit.
    #[error("request of {bytes} bytes exceeds the limit of {bytes_max}")]
    TooLarge {
        /// The size of the request, in bytes.
        bytes: usize,
        /// The size limit, in bytes.
        bytes_max: usize,
    },
    /// The network has stopped.
    #[error("the network has stopped")]
    Stopped,
}
