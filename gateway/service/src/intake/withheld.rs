//! Withholds the acknowledgment of a message that the thing's other gateways do not receive, until it is on chain.
//!
//! A broker keeps a copy for each gateway, but a webhook's sender or a shared queue forgets a message once one gateway
//! has acknowledged it. A standby could not make up for the loss of that gateway's disk.
use super::repeats::REMEMBERED_MAX;
use crate::dead_letters::Acknowledge;
use alloy_primitives::B256;
use parking_lot::Mutex;
use pervade_bindings::limits::WEBHOOK_JOURNAL_TIMEOUT;
use pervade_journal::Journal;
use schnellru::{ByLength, LruMap};
use std::{collections::VecDeque, sync::Arc, time::Instant};
use tokio::sync::mpsc;

/// The withheld acknowledgments of one subscription. The windows of its connections limit their number.
pub(super) struct Withheld {
    queue: mpsc::UnboundedSender<Acknowledge>,
    /// The digests of the messages whose senders have had no answer in time.
    unanswered: Arc<Mutex<LruMap<u64, ()>>>,
}

impl Withheld {
    pub(super) fn start(journal: Journal, source: B256) -> Self {
        let (queue, synced) = mpsc::unbounded_channel();
        tokio::spawn(release(journal, source, synced));
        Self { queue, unanswered: Arc::new(Mutex::new(LruMap::new(ByLength::new(REMEMBERED_MAX)))) }
    }

    /// Returns whether a message may be the retry of one whose sender has given up waiting.
    pub(super) fn may_be_retry(&self, digest: u64) -> bool {
        self.unanswered.lock().peek(&digest).is_some()
    }

    /// Returns the function to call once a message is durable, which has it acknowledged when it has left the journal.
    pub(super) fn before(&self, acknowledge: Acknowledge, digest: u64, received_at: Instant) -> Acknowledge {
        self.unanswered.lock().insert(digest, ());
        let unanswered = self.unanswered.clone();
        let on_published: Acknowledge = Box::new(move || {
            // The request has started a little before the message arrived.
            if received_at.elapsed() < WEBHOOK_JOURNAL_TIMEOUT * 3 / 4 {
                unanswered.lock().remove(&digest);
            } else {
                unanswered.lock().insert(digest, ());
            }
            acknowledge();
        });
        let queue = self.queue.clone();
        // Sending fails only if the runtime has stopped.
        Box::new(move || drop(queue.send(on_published)))
    }
}

/// Acknowledges each message once the entries that its source had by then are gone. That includes the original of a
/// duplicate. When the subscription ends, the remaining messages are left to be delivered again.
async fn release(journal: Journal, source: B256, mut synced: mpsc::UnboundedReceiver<Acknowledge>) {
    let mut waiting = VecDeque::<(u64, Acknowledge)>::new();
    loop {
        let first = waiting.front().map(|(number, _)| *number);
        tokio::select! {
            biased;
            next = synced.recv() => match next {
                Some(acknowledge) => waiting.push_back((journal.last_number(), acknowledge)),
                None => return,
            },
            until = journal.wait_for_removal(source, first.unwrap_or_default()), if first.is_some() => {
                let released = waiting.partition_point(|(number, _)| *number <= until);
                waiting.drain(..released).for_each(|(_, acknowledge)| acknowledge());
            }
        }
    }
}
