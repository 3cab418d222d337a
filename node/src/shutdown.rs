//! Graceful shutdown and signal handling.
//!
//! The first SIGINT or SIGTERM triggers a graceful shutdown, and the second exits immediately. SIGHUP reopens the log
//! file and reloads the settings.
use crate::{NodeError, logging};
use std::{
    io::IsTerminal,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio::{
    signal::unix::{Signal, SignalKind, signal},
    sync::{Notify, watch},
};

/// A shutdown signal for all running tasks. Clones share it.
#[derive(Clone)]
pub struct Shutdown {
    triggered: watch::Sender<bool>,
    hung_up: Arc<Notify>,
    is_restart: Arc<AtomicBool>,
}

impl Default for Shutdown {
    fn default() -> Self {
        Self { triggered: watch::Sender::new(false), hung_up: Arc::default(), is_restart: Arc::default() }
    }
}

impl Shutdown {
    /// Triggers the shutdown. Repeated calls have no further effect.
    pub fn trigger(&self) {
        self.triggered.send_replace(true);
    }

    /// Triggers the shutdown, and asks the owner of the parent signal to start the process again.
    pub(crate) fn trigger_restart(&self) {
        self.is_restart.store(true, Ordering::Release);
        self.trigger();
    }

    /// Returns whether a child has stopped for a restart, and nothing has asked this signal to stop for good.
    pub fn wants_restart(&self) -> bool {
        self.is_restart.load(Ordering::Acquire) && !self.is_triggered()
    }

    /// Returns a signal that follows this one, but can also be triggered alone. It needs a Tokio runtime.
    pub fn child(&self) -> Self {
        let child = Self { triggered: watch::Sender::new(self.is_triggered()), ..self.clone() };
        let parent = self.clone();
        let follower = child.clone();
        tokio::spawn(async move {
            tokio::select! {
                () = parent.triggered() => follower.trigger(),
                () = follower.triggered() => {}
            }
        });
        child
    }

    /// Returns whether the shutdown has been triggered.
    pub fn is_triggered(&self) -> bool {
        *self.triggered.borrow()
    }

    /// Returns a channel whose value becomes true when the shutdown is triggered.
    pub(crate) fn subscribe(&self) -> watch::Receiver<bool> {
        self.triggered.subscribe()
    }

    /// Waits until the shutdown is triggered.
    pub async fn triggered(&self) {
        let mut triggered = self.triggered.subscribe();
        // Waiting cannot fail, because `self` holds the sender.
        let _ = triggered.wait_for(|triggered| *triggered).await;
    }

    /// Waits for a SIGHUP that does not shut the node down.
    pub async fn hung_up(&self) {
        self.hung_up.notified().await;
    }

    /// Triggers the shutdown when standard input is closed. This ties the process to a parent that holds the other end
    /// of the pipe, even if the parent is killed.
    ///
    /// # Errors
    /// Returns an error if the reader thread cannot be spawned.
    pub fn on_end_of_input(&self) -> Result<(), NodeError> {
        let shutdown = self.clone();
        let watch = move || {
            // No input is expected. A read error also counts as the end of input.
            let _ = std::io::copy(&mut std::io::stdin().lock(), &mut std::io::sink());
            tracing::info!("standard input closed, shutting down");
            shutdown.trigger();
        };
        let spawned = std::thread::Builder::new().name("stdin-monitor".into()).spawn(watch);
        spawned
            .map(|_| ())
            .map_err(|e| NodeError::Stopped { part: "the standard input monitor", reason: e.to_string() })
    }

    /// Installs the signal handlers. The first SIGINT or SIGTERM triggers the shutdown, and the second calls
    /// `force_exit`. SIGHUP reopens the log file and completes [`Self::hung_up`].
    ///
    /// `force_exit` must end the process without running C++ static destructors, because other threads may still be
    /// using RocksDB.
    ///
    /// # Errors
    /// Returns an error if a handler cannot be installed.
    pub fn on_signals(&self, force_exit: fn() -> !) -> Result<(), NodeError> {
        let failed = |e: std::io::Error| NodeError::Stopped { part: "signal handling", reason: e.to_string() };
        let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
        let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
        let mut hangup = signal(SignalKind::hangup()).map_err(failed)?;
        let shutdown = self.clone();
        tokio::spawn(async move {
            while hangup.recv().await.is_some() {
                shutdown.on_hangup();
            }
        });
        let shutdown = self.clone();
        tokio::spawn(async move {
            let name = next_signal(&mut interrupt, &mut terminate).await;
            tracing::info!(signal = name, "shutting down; send the signal again to exit immediately");
            shutdown.trigger();
            next_signal(&mut interrupt, &mut terminate).await;
            force_exit();
        });
        Ok(())
    }

    /// Handles SIGHUP, which is sent by log rotation tools and when the terminal closes.
    fn on_hangup(&self) {
        match logging::reopen() {
            Ok(true) => tracing::info!("reopened log file"),
            Ok(false) if std::io::stderr().is_terminal() => {
                tracing::info!("terminal closed, shutting down");
                return self.trigger();
            }
            Ok(false) => {}
            Err(error) => tracing::warn!(%error, "failed to reopen log file; still writing to the old one"),
        }
        self.hung_up.notify_one();
    }
}

async fn next_signal(interrupt: &mut Signal, terminate: &mut Signal) -> &'static str {
    tokio::select! {
        _ = interrupt.recv() => "SIGINT",
        _ = terminate.recv() => "SIGTERM",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn early_and_late_waiters_see_shutdown() {
        let shutdown = Shutdown::default();
        let early = tokio::spawn({
            let shutdown = shutdown.clone();
            async move { shutdown.triggered().await }
        });
        assert!(!shutdown.is_triggered());
        shutdown.trigger();
        early.await.unwrap();
        shutdown.triggered().await;
        assert!(shutdown.is_triggered());
    }
}
