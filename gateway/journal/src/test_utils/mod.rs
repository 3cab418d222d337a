//! Test support: journals on a simulated disk, and shortcuts for writing and reading their messages.
//!
//! The module is public for the tests of `pervade-gateway`. Its functions panic on unexpected errors, so a running
//! gateway must not call them.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]
mod disk;

pub(crate) use disk::Disk;

use crate::{
    Append, FeedId, FeedState, FeedUpdate, Journal, JournaledMessage, Page, Transaction,
    writer::{self, Command, QueuedAppend},
};
use alloy_primitives::{Address, B256};
use pervade_bindings::Tenant;
use pervade_private_store::DeviceMessage;
use std::time::Instant;
use tokio::sync::oneshot;

pub(crate) const ACCOUNT: Address = Address::repeat_byte(1);
pub(crate) const ALL: Page = Page { after: 0, limit: usize::MAX };

#[doc(hidden)]
impl Journal {
    /// Returns an empty journal without files.
    pub fn in_memory() -> Self {
        let journal = open(&Disk::new(0), u64::MAX);
        journal.see_block(0);
        journal
    }

    /// Attempts a checkpoint.
    pub async fn checkpoint(&self) {
        let (sender, done) = oneshot::channel();
        self.writer.interrupt(Command::Run(Box::new(|writer| drop(sender.send(writer.checkpoint(None))))));
        let _ = done.await.unwrap();
    }

    /// Commits appends as one group, however the threads are scheduled.
    pub async fn commit(&self, appends: Vec<Append>) {
        let queued_at = Instant::now();
        let queue = |append| QueuedAppend { append, queued_at, tenant: Tenant::Anyone, bytes: 0, origin: None };
        let queued = Vec::from_iter(appends.into_iter().map(queue));
        let now_ms = self.now_ms();
        self.transact(move |transaction| writer::store(transaction, &queued, now_ms)).await.unwrap();
    }

    /// Appends an entry and returns its number once it is durable.
    pub async fn push(&self, entry: JournaledMessage) -> u64 {
        self.append(
            entry.tenant,
            Append { parts: Vec::new(), entry: Some(entry), feed: None, on_synced: Box::new(|| {}) },
        )
        .await;
        self.flush().await;
        self.last_number()
    }

    /// Appends messages of a private stream, and waits until they are durable.
    pub async fn push_private(&self, stream: B256, messages: impl IntoIterator<Item = DeviceMessage>) {
        for DeviceMessage { device_id, message } in messages {
            let entry = Some(JournaledMessage::private(Tenant::Anyone, stream, device_id, message));
            let feed = Some(FeedUpdate {
                id: FeedId([9; 16]),
                state: FeedState::default(),
                receipt: None,
                latest: None,
                counter: None,
            });
            self.append(Tenant::Anyone, Append { parts: Vec::new(), entry, feed, on_synced: Box::new(|| {}) }).await;
        }
        self.flush().await;
    }

    /// Returns all messages of a private stream, including those that are still being committed.
    pub async fn all_private(&self, stream: B256) -> Vec<DeviceMessage> {
        self.flush().await;
        let read = move |transaction: &mut Transaction<'_>| {
            let mut messages = Vec::new();
            transaction.read_private(stream, transaction.private_numbers(stream)?.start, |message| {
                messages.push(message);
                std::ops::ControlFlow::Continue(())
            })?;
            Ok(messages)
        };
        self.transact(read).await.unwrap()
    }

    /// Returns all entries, including those that are still being committed.
    pub async fn all(&self) -> Vec<JournaledMessage> {
        self.flush().await;
        self.transact(|transaction| transaction.entries(ALL)).await.unwrap()
    }
}

/// A simulated disk for the crash tests of the journal's users.
pub struct CrashingDisk(pub(crate) Disk);

impl CrashingDisk {
    /// Creates an empty disk whose losses follow from `seed`.
    pub fn new(seed: u64) -> Self {
        Self(Disk::new(seed))
    }

    /// Cuts the power under a running journal, if there is one, and opens it again.
    pub fn restart(&self, journal: Option<Journal>) -> Journal {
        self.0.0.lock().is_broken = true;
        drop(journal);
        self.0.0.lock().is_broken = false;
        self.fail_in(None);
        open(&self.0, u64::MAX)
    }

    /// Opens the journal with another key.
    pub fn replace_key(&self, journal: Journal) -> Journal {
        drop(journal);
        Journal::start(Box::new(self.0.clone()), u64::MAX, Address::repeat_byte(9)).unwrap()
    }

    /// Lets a write or sync fail after this many others.
    pub fn fail_in(&self, operations: Option<u32>) {
        self.0.0.lock().fails_in = operations;
    }

    /// Returns the number of syncs and of written bytes since the last call.
    pub fn take_writes(&self) -> (u64, usize) {
        let state = &mut *self.0.0.lock();
        (std::mem::take(&mut state.syncs), std::mem::take(&mut state.written))
    }

    /// Returns the keys that have not been destroyed.
    pub fn keys(&self) -> Vec<[u8; 32]> {
        self.0.0.lock().keys.iter().copied().filter(|key| *key != [0; 32]).collect()
    }
}

pub(crate) fn open(disk: &Disk, bytes_max: u64) -> Journal {
    Journal::start(Box::new(disk.clone()), bytes_max, ACCOUNT).unwrap()
}
