//! Searches a device's messages for the reading of any counter, for an owner that does not know which one is billed.
use crate::Mappings;
use alloy_primitives::B256;
use pervade_contracts::SigningDomain;
use pervade_evm_ext::private::PrivateState;
use pervade_private_store::{DeviceQuery, Error, Order, Store, StoredMessage};
use pervade_readings::series::Sample;
use pervade_semantics::TimeSource;
use pervade_storage::{StateView, StorageError};
use std::ops::RangeInclusive;

/// The number of a device's oldest and of its newest messages that show whether it has a counter.
pub const SAMPLED_MESSAGES: usize = 1_024;
/// The most messages that are read at a time. A search starts with one, which is enough for most meters.
const STEP_MESSAGES_MAX: usize = 256;

/// A search in one stream. Its methods take the tag of a device, and end if `check` fails.
pub struct CounterSearch<'a> {
    /// The node's store.
    pub store: &'a Store,
    /// The stream.
    pub stream: B256,
    /// The chain's signing domain.
    pub domain: SigningDomain,
    /// The state that has the mappings.
    pub state: PrivateState<'a, StateView>,
    /// The mappings that the search has loaded.
    pub mappings: Mappings,
}

impl CounterSearch<'_> {
    /// Returns whether a device has messages, but no counter's reading in the [`SAMPLED_MESSAGES`] at either end.
    ///
    /// # Errors
    /// Returns the error of `check`, or an error if the state or the store cannot be read.
    pub fn lacks_counters<E: From<StorageError> + From<Error>>(
        &mut self,
        tag: B256,
        check: &dyn Fn() -> Result<(), E>,
    ) -> Result<bool, E> {
        for order in [Order::NewestFirst, Order::OldestFirst] {
            if self.search(DeviceQuery { order, ..DeviceQuery::new(tag) }, SAMPLED_MESSAGES, check)? {
                return Ok(false);
            }
        }
        Ok(self.store.device(self.stream, tag)?.is_some())
    }

    /// Returns whether a device has a counter's reading in some Unix seconds. It can read all messages of that time.
    ///
    /// # Errors
    /// Returns the error of `check`, or an error if the state or the store cannot be read.
    pub fn has_reading<E: From<StorageError> + From<Error>>(
        &mut self,
        tag: B256,
        seconds: &RangeInclusive<u64>,
        check: &dyn Fn() -> Result<(), E>,
    ) -> Result<bool, E> {
        let times_ms = seconds.start().saturating_mul(1_000)..=seconds.end().saturating_mul(1_000).saturating_add(999);
        self.search(DeviceQuery { times_ms, order: Order::NewestFirst, ..DeviceQuery::new(tag) }, usize::MAX, check)
    }

    /// Returns whether any of the first `messages_max` results of a query has a counter's reading in the query's time.
    fn search<E: From<StorageError> + From<Error>>(
        &mut self,
        mut query: DeviceQuery,
        messages_max: usize,
        check: &dyn Fn() -> Result<(), E>,
    ) -> Result<bool, E> {
        let mut count = 0_usize;
        while count < messages_max {
            check()?;
            query.limit = count.clamp(1, STEP_MESSAGES_MAX).min(messages_max - count);
            let page = self.store.device_messages(self.stream, &query)?;
            for stored in &page.messages {
                if self.has_counter(stored, &query.times_ms)? {
                    return Ok(true);
                }
            }

            let Some(last) = page.messages.last().filter(|_| page.has_more) else { break };
            query.after = Some(last.cursor());
            count += page.messages.len();
        }
        Ok(false)
    }

    /// Returns whether a message has a counter's value that a bill can use, at one of some Unix milliseconds.
    fn has_counter(&mut self, stored: &StoredMessage, times_ms: &RangeInclusive<u64>) -> Result<bool, StorageError> {
        let decoder = self.mappings.load(&mut self.state, stored.message.mapping)?;
        let counters = Vec::from_iter(decoder.into_iter().flat_map(|it| it.counters()));
        if counters.is_empty() {
            return Ok(false);
        }

        let Ok(readings) = self.mappings.read(&mut self.state, self.domain, stored)? else { return Ok(false) };
        let mut samples = readings.observations.iter().filter(|it| counters.contains(&it.property)).map(Sample::from);
        Ok(samples
            .any(|it| it.time_source != TimeSource::Fallback && it.value.is_some() && times_ms.contains(&it.time_ms)))
    }
}
