//! A dedicated Tokio runtime for the servers, with a lower priority than the rest of the process.
//!
//! Under any client load, the threads that build, validate and broadcast blocks get the CPU first, and their tasks
//! never queue behind RPC tasks.
use std::{io, num::NonZero, thread, time::Duration};
use tokio::{
    runtime::{Builder, Runtime},
    task::JoinHandle,
};

/// The niceness of the server threads. When one competes with a normal thread, it gets about a tenth of a core.
const NICENESS: i32 = 10;
/// The niceness of the threads that run heavy calls. It is higher, so that finished responses are sent first.
const NICENESS_HEAVY: i32 = 12;
/// The time for which in-flight requests can delay shutdown. It matches the call timeout.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// The servers' runtime. Dropping it shuts the runtime down.
#[derive(Debug)]
pub(crate) struct RpcRuntime(Option<Runtime>);

impl RpcRuntime {
    /// Starts the runtime.
    ///
    /// # Errors
    /// Returns an error if the threads cannot be created.
    pub(crate) fn start() -> io::Result<Self> {
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(threads()).thread_name("rpc").on_thread_start(|| lower_priority(NICENESS)).enable_all();
        Ok(Self(Some(builder.build()?)))
    }

    /// Spawns a task on the runtime.
    pub(crate) fn spawn<T: Send + 'static>(&self, task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        match &self.0 {
            Some(runtime) => runtime.spawn(task),
            None => tokio::spawn(task),
        }
    }
}

/// Returns the number of server threads. There are two per core, so that a single client, which gets half, can use
/// every core.
pub(crate) fn threads() -> usize {
    2 * thread::available_parallelism().map_or(1, NonZero::get)
}

/// Lowers the priority of a thread that only runs heavy calls. Repeated calls do nothing.
pub fn lower_priority_for_heavy_work() {
    thread_local!(static DONE: () = lower_priority(NICENESS_HEAVY));
    DONE.with(|()| ());
}

/// Lowers the calling thread's priority. Linux tracks niceness per thread (sched(7)). If the call fails, the priority is unchanged.
#[cfg(target_os = "linux")]
fn lower_priority(niceness: i32) {
    let _ = rustix::process::setpriority_process(Some(rustix::thread::gettid()), niceness);
}

/// Does nothing, because other systems apply niceness to the whole process, which includes consensus.
#[cfg(not(target_os = "linux"))]
fn lower_priority(_niceness: i32) {}

impl Drop for RpcRuntime {
    fn drop(&mut self) {
        // Requests hold references to the storage. If the process exited before they finished, RocksDB's threads would
        // abort on destroyed locks. A runtime cannot be shut down from inside another one, so use a plain thread.
        if let Some(runtime) = self.0.take() {
            let _ = thread::spawn(move || runtime.shutdown_timeout(SHUTDOWN_TIMEOUT)).join();
        }
    }
}
