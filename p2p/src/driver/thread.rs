//! Runs the network on a thread of its own.
//!
//! Each message passes between the task of its connection and the driver. On a runtime with several workers, that often
//! wakes another thread, which costs more than a small message does. Nothing on this thread may block.
use super::spawn;
use crate::{ChainIdentity, NetworkConfig, NetworkError, NetworkEvents, NetworkHandle, PeerHead};
use std::{fmt::Display, sync::mpsc, thread};
use tokio::runtime::Builder;

/// Starts the network like [`start`](crate::start), but on a new thread with its own runtime. The thread ends with the
/// network task.
///
/// # Errors
/// Returns the errors of [`start`](crate::start), or [`NetworkError::Transport`] if the thread cannot be started.
pub fn start_on_thread(
    config: NetworkConfig,
    chain: ChainIdentity,
    head: PeerHead,
) -> Result<(NetworkHandle, NetworkEvents), NetworkError> {
    let (reply, started) = mpsc::channel();
    // The caller waits for the reply, so sending it cannot fail.
    let run = move || {
        let runtime = match Builder::new_current_thread().thread_name("network-io").enable_all().build() {
            Ok(runtime) => runtime,
            Err(error) => return drop(reply.send(Err(thread_error(error)))),
        };
        runtime.block_on(async {
            match spawn(config, chain, head) {
                Ok((task, handle, events)) => {
                    let _ = reply.send(Ok((handle, events)));
                    // If the task panics, its consumer sees the event queues close.
                    let _ = task.await;
                }
                Err(error) => drop(reply.send(Err(error))),
            }
        });
    };
    thread::Builder::new().name("network".into()).spawn(run).map_err(thread_error)?;
    started.recv().map_err(thread_error)?
}

fn thread_error(error: impl Display) -> NetworkError {
    NetworkError::Transport { what: "cannot start the network thread", problem: error.to_string() }
}
