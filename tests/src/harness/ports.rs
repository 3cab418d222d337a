//! Allocates ports for processes that are about to start.
use eyre::bail;
use parking_lot::Mutex;
use std::{
    collections::BTreeSet,
    net::{TcpListener, UdpSocket},
};

/// The number of attempts to find a free port range.
const TRIES: usize = 100;
/// The ports that this process has allocated. They may still appear free while their process is starting.
static ALLOCATED: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());

/// Returns ports that are currently free. No port is returned twice.
///
/// # Errors
/// Returns an error if no free port is found.
pub fn free_ports<const N: usize>() -> eyre::Result<[u16; N]> {
    let mut ports = [0; N];
    for port in &mut ports {
        *port = free_port_range(1)?;
    }
    Ok(ports)
}

/// Returns the first of `count` consecutive ports that are free for both TCP and UDP.
///
/// # Errors
/// Returns an error if no such range is found.
pub fn free_port_range(count: usize) -> eyre::Result<u16> {
    let count = u16::try_from(count)?;
    let is_free =
        |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok() && UdpSocket::bind(("127.0.0.1", port)).is_ok();
    let mut allocated = ALLOCATED.lock();
    for _ in 0..TRIES {
        // Stay below the ephemeral port range, which the system uses for outgoing connections.
        let first = rand::random_range(10_000..32_000 - count);
        let range = first..first + count;
        if range.clone().all(|port| !allocated.contains(&port) && is_free(port)) {
            allocated.extend(range);
            return Ok(first);
        }
    }
    bail!("found no {count} consecutive free ports")
}
