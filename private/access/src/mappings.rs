//! Applies the chain's mappings to private messages: to date them for a batch, and to read them for a query.
use crate::replays::{Backlogs, Predecessors, Replay, look_up};
use alloy_primitives::{B256, Bytes};
use pervade_contracts::SigningDomain;
use pervade_evm_ext::private::{Decoder, PrivateState};
use pervade_private_store::{DeviceMessage, Message, MessageFault, Page, Readings, Span, Store, StoredMessage};
use pervade_semantics::MappingCache;
use pervade_storage::{StateView, StorageError};
use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

/// The size of the cache of one call.
const MAPPINGS_BYTES_MAX: usize = 16 << 20;

/// The most possible originals that are verified and decoded, because they claim the same identity.
const CHECKED_MAX: usize = 16;

/// The event times of a gateway's messages.
#[derive(Debug)]
pub struct MessageDates(BTreeMap<(u64, B256, Bytes, Bytes), Span>);

impl MessageDates {
    /// Dates the messages with their mappings.
    ///
    /// # Errors
    /// Returns an error if the state cannot be read.
    pub fn of(state: &mut PrivateState<'_, StateView>, messages: &[DeviceMessage]) -> Result<Self, StorageError> {
        let mut mappings = Mappings::default();
        let mut dates = BTreeMap::new();
        for DeviceMessage { message, .. } in messages {
            mappings.load(state, message.mapping)?;
            dates.insert(Self::key(message), mappings.date(message));
        }
        Ok(Self(dates))
    }

    /// Returns the event times to declare for one of these messages.
    pub fn date(&self, message: &Message) -> Span {
        self.0.get(&Self::key(message)).copied().unwrap_or(Span::at(message.time_ms))
    }

    fn key(message: &Message) -> (u64, B256, Bytes, Bytes) {
        (message.time_ms, message.mapping, message.payload.clone(), message.signature.clone())
    }
}

/// The mappings and backlogs that one call has loaded most recently.
#[derive(Debug, Default)]
pub struct Mappings {
    decoders: MappingCache<Option<Decoder>, MAPPINGS_BYTES_MAX>,
    backlogs: Backlogs,
}

impl Mappings {
    /// Returns the event times of a message whose mapping has just been loaded.
    fn date(&self, message: &Message) -> Span {
        let decoder = self.get(message).filter(|decoder| decoder.reads_timestamps());
        message.date(|time| decoder?.decode(B256::ZERO, time, &message.payload).ok())
    }

    /// Returns the readings of a message on the chain `domain`, or the reason why it has none. It may be a replay.
    ///
    /// # Errors
    /// Returns an error if the state cannot be read.
    pub fn read(
        &mut self,
        state: &mut PrivateState<'_, StateView>,
        domain: SigningDomain,
        stored: &StoredMessage,
    ) -> Result<Result<Readings, MessageFault>, StorageError> {
        let message = &stored.message;
        let tag = stored.position.device;
        self.load(state, message.mapping)?;
        let decode = |time| self.get(message)?.decode(tag, time, &message.payload).ok();
        Ok(stored.read(domain, decode))
    }

    /// Returns the decoder of a mapping, if it is defined.
    ///
    /// # Errors
    /// Returns an error if the state cannot be read.
    pub fn load(
        &mut self,
        state: &mut PrivateState<'_, StateView>,
        mapping: B256,
    ) -> Result<Option<&Decoder>, StorageError> {
        if self.decoders.get(&mapping).is_none() {
            let decoder = state.decoder(mapping)?;
            let bytes = decoder.as_ref().map_or(0, Decoder::memory_bytes);
            self.decoders.insert(mapping, decoder, bytes);
        }
        Ok(self.decoders.get(&mapping).and_then(Option::as_ref))
    }

    fn get(&self, message: &Message) -> Option<&Decoder> {
        self.decoders.get(&message.mapping)?.as_ref()
    }

    /// Returns the unsigned messages of the same device that precede `stored` and overlap its times, newest first.
    ///
    /// # Errors
    /// Returns an error if the store cannot be read.
    pub fn predecessors(
        &mut self,
        store: &Store,
        stream: B256,
        stored: &StoredMessage,
    ) -> Result<Predecessors, pervade_private_store::Error> {
        let page = self.around(store, stream, stored)?;
        let times_ms = stored.span.times_ms();
        let precedes = |it: &StoredMessage| {
            it.position < stored.position && it.span.overlaps(&times_ms) && it.message.signature.is_empty()
        };
        let mut places = Vec::from_iter((0..page.messages.len()).filter(|place| precedes(&page.messages[*place])));
        places.sort_by_key(|place| Reverse(page.messages[*place].position));
        Ok(Predecessors { page, places })
    }

    /// Returns a page with the messages that can be the original of `stored`, among others.
    fn around(
        &mut self,
        store: &Store,
        stream: B256,
        stored: &StoredMessage,
    ) -> Result<Arc<Page>, pervade_private_store::Error> {
        let at = stored.position;
        let backlog = if at.index > 0 { self.backlogs.around(store, stream, at)? } else { None };
        backlog.map_or_else(|| look_up(store, stream, at, stored.span), Ok)
    }

    /// Searches for an earlier valid message with the same identity as `stored`, which has these readings. A copy has the
    /// same event times.
    ///
    /// # Errors
    /// Returns an error if the state or the store cannot be read.
    pub fn replay<E: From<StorageError> + From<pervade_private_store::Error>>(
        &mut self,
        state: &mut PrivateState<'_, StateView>,
        domain: SigningDomain,
        store: &Store,
        stream: B256,
        stored: &StoredMessage,
        readings: &Readings,
    ) -> Result<Replay, E> {
        if readings.signed.is_none() {
            return Ok(Replay::No);
        }

        let at = stored.position;
        let claim = stored.message.claimed_id();
        let times_ms = stored.span.times_ms();
        let last = readings.observations.iter().map(|it| it.time_ms).max().map(Span::at);
        let mut page = self.around(store, stream, stored)?;
        // A device that repeats old values has long spans, but only an original reaches the latest reading.
        if let Some(last) = last.filter(|last| page.has_more && *last != stored.span) {
            page = look_up(store, stream, at, last)?;
        }

        // A meter's own record claims nothing, but its latest time is part of its identity.
        let has_time = |span: Span| claim.is_some() || last.is_none_or(|last| span.contains(last));
        let before = page.messages.iter().filter(|it| it.position < at && it.span.overlaps(&times_ms));
        let mut candidates = before.filter(|it| it.message.claimed_id() == claim && has_time(it.span));
        for earlier in candidates.by_ref().take(CHECKED_MAX) {
            if self.read(state, domain, earlier)?.is_ok_and(|it| it.signed == readings.signed) {
                return Ok(Replay::Certain);
            }
        }
        // A search that was cut off cannot rule out a replay.
        Ok(if page.has_more || candidates.next().is_some() { Replay::Possible } else { Replay::No })
    }
}
