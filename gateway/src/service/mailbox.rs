//! [`Mailbox`]: messages of things on their way to the chain. Each is held, and not acknowledged to whoever delivered it,
//! until a block has it, or has refused it for good.
use super::{
    limits::{
        BATCH_BYTES_MAX, MAILBOX_MAX, QUORUM_MESSAGES_MAX, REFUSED_AGAIN, REFUSED_TRIES, RIVALS_MAX, TAKEOVER,
        TOO_EARLY_AGAIN,
    },
    link::Since,
    rotation,
};
use crate::Receipt;
use alloy_primitives::{Address, B256, U256, keccak256};
use pervade_chainspec::params::BATCH_MESSAGES_MAX;
use pervade_contracts::IThings;
use std::{
    collections::{BTreeMap, VecDeque},
    time::{Duration, Instant},
};

/// Names a message.
pub(crate) type Key = (B256, u64);

/// Why the chain skipped a message: `publishBatch`'s codes. These two are about the thing and the number, whatever the message is.
const UNKNOWN_THING: u16 = 1;
const REPLAYED: u16 = 2;
const FUTURE: u16 = 3;

struct Held {
    message: IThings::Message,
    /// More than one if it was delivered again.
    receipts: Vec<Receipt>,
    /// Other messages under the same number, with their receipts. Only one can be the thing's: the chain finds out which, one after the
    /// other.
    rivals: VecDeque<(IThings::Message, Vec<Receipt>)>,
    /// When it is this gateway's turn to send it.
    due: Instant,
    /// Why a block may have it already.
    doubt: Option<Doubt>,
    /// keccak256 of the payload, if this gateway vouches for the message.
    vouched: Option<B256>,
    /// The thing, or its fleet if that has a gateway vouch for it.
    source: B256,
    /// More gateways must bring it.
    needs_quorum: bool,
    sent: bool,
    /// A transaction that had it failed.
    failed: bool,
    /// How often the node has refused it by itself.
    refused: u32,
    /// How often it was too early.
    early: u32,
}

impl Held {
    /// Lets the next message under the number go first; `false` if there is none.
    fn rotate(&mut self) -> bool {
        let Some((message, receipts)) = self.rivals.pop_front() else { return false };
        let message = std::mem::replace(&mut self.message, message);
        let receipts = std::mem::replace(&mut self.receipts, receipts);
        self.rivals.push_back((message, receipts));
        true
    }
}

/// Why a block may have a message already.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Doubt {
    /// This message, by its number: another process or gateway may have sent it.
    Sent,
    /// One with its payload, which was delivered before and not acknowledged, perhaps because the link was lost.
    Again(Option<Since>),
    /// One with its payload, which the broker has kept since then.
    Retained,
    /// One with its payload, which another gateway brought while this one, or its link, was away.
    Away(Since),
}

/// Messages for one transaction.
#[derive(Debug)]
pub(crate) struct Batch {
    pub(crate) messages: Vec<IThings::Message>,
    /// A transaction with one of them has failed.
    pub(crate) is_retried: bool,
    /// How many of them more gateways must bring.
    pub(crate) of_quorum: usize,
}

/// What became of a message that the chain skipped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Skipped {
    /// Not held, or not sent by this gateway.
    Unknown,
    /// It is sent again later.
    TooEarly,
    /// It will never be taken, or is there already.
    ForGood,
}

/// Messages on their way to the chain.
#[derive(Default)]
pub(crate) struct Mailbox {
    held: BTreeMap<Key, Held>,
}

impl Mailbox {
    pub(crate) fn len(&self) -> usize {
        self.held.len()
    }

    /// How many more there is room for; what does not fit waits where it comes from.
    pub(crate) fn room(&self) -> usize {
        MAILBOX_MAX.saturating_sub(self.held.len())
    }

    /// Holds a message that its thing signed, and that these gateways serve.
    pub(crate) fn put(
        &mut self,
        message: IThings::Message,
        receipt: Receipt,
        (gateways, own): (&[Address], Address),
        (now, doubtful): (Instant, bool),
    ) {
        let key = (message.thing, message.sequence);
        let place = place(key, gateways, own);
        let due = later(now, TAKEOVER.saturating_mul(place));
        let held = self.held.entry(key).or_insert_with(|| Held {
            message: message.clone(),
            receipts: Vec::new(),
            rivals: VecDeque::new(),
            due,
            doubt: (doubtful || place > 0).then_some(Doubt::Sent),
            vouched: None,
            source: key.0,
            needs_quorum: false,
            sent: false,
            failed: false,
            refused: 0,
            early: 0,
        });
        if held.message == message {
            held.receipts.push(receipt);
        } else if let Some((_, receipts)) = held.rivals.iter_mut().find(|(rival, _)| *rival == message) {
            receipts.push(receipt);
        } else if held.rivals.len() < RIVALS_MAX {
            let is_put_off = !held.sent && held.due > due && held.vouched.is_none();
            held.rivals.push_back((message, vec![receipt]));
            // The last one goes first if the others were tried, and are put off: who forges could else have it wait with them.
            if is_put_off {
                held.rivals.rotate_right(1);
                held.rotate();
                (held.due, held.refused, held.early) = (due, 0, 0);
            }
        }
    }

    /// Holds a message that this gateway vouches for, the next one of its thing's under its number. It is sent when the gateways before
    /// this one, `place` of them, have had their time; without a place all send it at once.
    pub(crate) fn vouch(
        &mut self,
        message: IThings::Message,
        receipt: Receipt,
        (source, place): (B256, Option<u32>),
        (now, doubt): (Instant, Option<Doubt>),
    ) {
        let payload = keccak256(&message.payload);
        // Delivered again over another connection, while it is here.
        if matches!(doubt, Some(Doubt::Again(_) | Doubt::Retained))
            && let Some(held) = self.vouched_for(message.thing, payload).min_by_key(|held| held.receipts.len())
        {
            held.receipts.push(receipt);
            return;
        }
        let held = Held {
            receipts: vec![receipt],
            rivals: VecDeque::new(),
            due: later(now, TAKEOVER.saturating_mul(place.unwrap_or_default())),
            doubt,
            vouched: Some(payload),
            source,
            needs_quorum: place.is_none(),
            sent: false,
            failed: false,
            refused: 0,
            early: 0,
            message,
        };
        self.held.insert((held.message.thing, held.message.sequence), held);
    }

    fn vouched_for(&mut self, thing: B256, payload: B256) -> impl Iterator<Item = &mut Held> {
        let of_thing = self.held.range_mut((thing, 0)..=(thing, u64::MAX)).map(|(_, held)| held);
        of_thing.filter(move |held| held.vouched == Some(payload))
    }

    /// Another gateway's word made a message count that this one holds too.
    pub(crate) fn vouched_by_other(&mut self, thing: B256, payload: B256) -> bool {
        let found = self.vouched_for(thing, payload).find(|held| !held.sent).map(|held| held.message.sequence);
        found.is_some_and(|sequence| self.published((thing, sequence)))
    }

    /// A message that is held.
    pub(crate) fn message(&self, key: Key) -> Option<&IThings::Message> {
        self.held.get(&key).map(|held| &held.message)
    }

    /// Whose settings hold for a message: its thing's, or those of that one's fleet.
    pub(crate) fn source(&self, key: Key) -> B256 {
        self.held.get(&key).map_or(key.0, |held| held.source)
    }

    /// A block has the message: it is acknowledged, and so is whatever else came under its number.
    pub(crate) fn published(&mut self, key: Key) -> bool {
        let Some(held) = self.held.remove(&key) else { return false };
        let rivals = held.rivals.into_iter().flat_map(|(_, receipts)| receipts);
        held.receipts.into_iter().chain(rivals).for_each(Receipt::accept);
        true
    }

    /// The message will never be taken: it alone is acknowledged, and the next one under its number has its turn.
    fn give_up(&mut self, key: Key, now: Instant) {
        let Some(held) = self.held.get_mut(&key) else { return };
        let Some((message, receipts)) = held.rivals.pop_front() else {
            self.published(key);
            return;
        };
        std::mem::replace(&mut held.receipts, receipts).into_iter().for_each(Receipt::accept);
        (held.message, held.vouched) = (message, None);
        (held.due, held.sent, held.failed) = (now, false, false);
        (held.refused, held.early) = (0, 0);
    }

    /// A transaction of this gateway was told that the message is skipped.
    pub(crate) fn skipped(&mut self, key: Key, code: u16, now: Instant) -> Skipped {
        let Some(held) = self.held.get_mut(&key).filter(|held| held.sent) else { return Skipped::Unknown };
        match code {
            FUTURE => {
                held.sent = false;
                held.due = later(now, TOO_EARLY_AGAIN.saturating_mul(2u32.saturating_pow(held.early)));
                // The chain looks at the time before the signature: the thing's own message may stand behind this one.
                if held.vouched.is_some() || !held.rotate() {
                    held.early = held.early.saturating_add(1);
                }
                return Skipped::TooEarly;
            }
            UNKNOWN_THING | REPLAYED => {
                self.published(key);
            }
            _ => self.give_up(key, now),
        }
        Skipped::ForGood
    }

    /// The node refuses a transaction that has this message alone. It is put off, so that others have their turn, and given up after some
    /// tries: `true` then. A busy node says nothing about the message.
    pub(crate) fn refused(&mut self, key: Key, is_busy: bool, now: Instant) -> bool {
        let Some(held) = self.held.get_mut(&key) else { return false };
        if is_busy {
            held.due = later(now, TAKEOVER);
            return false;
        }
        held.due = later(now, REFUSED_AGAIN);
        held.refused = held.refused.saturating_add(1);
        let is_over = held.refused >= REFUSED_TRIES;
        if is_over {
            self.give_up(key, now);
        }
        is_over
    }

    /// A transaction with these is in a block; those that it neither published nor skipped are sent again.
    pub(crate) fn sent_in_vain(&mut self, keys: &[Key], now: Instant) {
        for key in keys {
            if let Some(held) = self.held.get_mut(key) {
                held.sent = false;
                (held.doubt, held.failed) = (Some(Doubt::Sent), true);
                held.due = later(now, TAKEOVER);
            }
        }
    }

    /// What may have been published already, among the messages of the next batch.
    pub(crate) fn doubtful(&self, now: Instant) -> Vec<(Key, Doubt)> {
        let mut due: Vec<_> = self.held.iter().filter(|(_, held)| !held.sent && held.due <= now).collect();
        due.sort_by_key(|(_, held)| held.due);
        due.into_iter().take(BATCH_MESSAGES_MAX).filter_map(|(key, held)| Some((*key, held.doubt?))).collect()
    }

    /// A message of the next batch was not published before.
    pub(crate) fn is_new(&mut self, key: Key) {
        if let Some(held) = self.held.get_mut(&key) {
            held.doubt = None;
        }
    }

    /// What was published meanwhile is not known: all is looked for before it is sent.
    pub(crate) fn doubt_all(&mut self, now: Instant) {
        for held in self.held.values_mut() {
            if held.sent {
                held.due = later(now, TAKEOVER);
            }
            (held.sent, held.doubt) = (false, Some(held.doubt.unwrap_or(Doubt::Sent)));
        }
    }

    /// Whether so many messages are due, or one has been for so long.
    pub(crate) fn has_batch(&self, now: Instant, messages: usize, linger: Duration) -> bool {
        let mut due = self.held.values().filter(|held| !held.sent && held.due <= now).zip(1..);
        due.any(|(held, count)| count >= messages || later(held.due, linger) <= now)
    }

    /// The next batch, of at most so many messages: those that have waited longest, whichever things they are of.
    pub(crate) fn batch(&self, now: Instant, messages_max: usize) -> Batch {
        let mut bytes = 0usize;
        let mut batch = Batch { messages: Vec::new(), is_retried: false, of_quorum: 0 };
        let is_due = |held: &&Held| !held.sent && held.doubt.is_none() && held.due <= now;
        let mut due: Vec<&Held> = self.held.values().filter(is_due).collect();
        due.sort_by_key(|held| held.due);
        for held in due.into_iter().take(messages_max.min(BATCH_MESSAGES_MAX)) {
            bytes = bytes.saturating_add(encoded_bytes(&held.message));
            if !batch.messages.is_empty() && bytes > BATCH_BYTES_MAX || batch.of_quorum >= QUORUM_MESSAGES_MAX {
                break;
            }
            batch.messages.push(held.message.clone());
            batch.of_quorum = batch.of_quorum.saturating_add(held.needs_quorum.into());
            batch.is_retried |= held.failed;
        }
        batch
    }

    /// These are on their way.
    pub(crate) fn set_sent(&mut self, keys: &[Key]) {
        for key in keys {
            if let Some(held) = self.held.get_mut(key) {
                held.sent = true;
            }
        }
    }
}

fn later(now: Instant, by: Duration) -> Instant {
    now.checked_add(by).unwrap_or(now)
}

/// The gateway's place among those that may vouch for a thing: one brings all that it says, and the others take over.
pub(crate) fn place_to_vouch(thing: B256, gateways: &[Address], own: Address) -> u32 {
    place((thing, 0), gateways, own)
}

/// The gateway's place in the rotation for a message.
fn place((thing, sequence): Key, gateways: &[Address], own: Address) -> u32 {
    let seed = U256::from_be_bytes(thing.0).wrapping_add(U256::from(sequence));
    rotation::place(seed, 0, gateways, own).unwrap_or_default()
}

/// Words of the ABI: six heads, two lengths, an offset, and the bytes.
fn encoded_bytes(message: &IThings::Message) -> usize {
    let padded = |bytes: usize| bytes.div_ceil(32).saturating_mul(32);
    padded(message.payload.len()).saturating_add(padded(message.signature.len())).saturating_add(9 * 32)
}

#[cfg(test)]
mod tests;
