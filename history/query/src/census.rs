//! [`TriggerCensus`]: counts the triggers that need an operator's attention, for the metrics.
//!
//! No log says that funds have become low, and a log of a stop does not say whether it lasts. The census therefore reads
//! the state of every trigger that is not finished, a few at a time, and then starts again.
use crate::{HistoryError, HistoryStores};
use alloy_primitives::U256;
use pervade_contracts::IThings::{DeliveryState, TriggerKind, TriggerStatus, triggerOfReturn};
use pervade_evm_ext::things;

/// The number of triggers that one step reads.
const STEP_TRIGGERS: usize = 256;
/// The number of calls for which a contract must have funds, or its operator is warned.
const FUNDED_CALLS_MIN: u64 = 5;

/// The numbers of triggers in trouble.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TriggerCounts {
    /// The triggers that are suspended, or whose calls wait for funds, for a lower fee or behind a failed message.
    pub stopped: u64,
    /// The other active triggers whose contract is in debt, or can pay for only a few more calls.
    pub low_on_funds: u64,
}

/// The progress of a round through all triggers.
#[derive(Debug, Default)]
pub struct TriggerCensus {
    /// The highest ID that has been read.
    newest: u64,
    /// The IDs that this round has yet to read, apart from those above `newest`.
    unread: Vec<u64>,
    /// The IDs for the next round.
    unfinished: Vec<u64>,
    counts: TriggerCounts,
}

impl TriggerCensus {
    /// Reads a bounded number of triggers. Returns the counts if that completes a round.
    ///
    /// # Errors
    /// Returns an error if the state cannot be read. The next step then starts a new census.
    pub fn step(&mut self, stores: &HistoryStores) -> Result<Option<TriggerCounts>, HistoryError> {
        self.read_some(stores).inspect_err(|_| *self = Self::default())
    }

    fn read_some(&mut self, stores: &HistoryStores) -> Result<Option<TriggerCounts>, HistoryError> {
        for _ in 0..STEP_TRIGGERS {
            let id = self.unread.pop().unwrap_or(self.newest + 1);
            if self.count(stores, id)? {
                self.newest = self.newest.max(id);
            } else if id <= self.newest {
                // A development node has replaced its blocks.
                *self = Self::default();
            } else {
                self.unread = std::mem::take(&mut self.unfinished);
                return Ok(Some(std::mem::take(&mut self.counts)));
            }
        }
        Ok(None)
    }

    /// Counts a trigger, and returns whether it exists.
    fn count(&mut self, stores: &HistoryStores, number: u64) -> Result<bool, HistoryError> {
        let id = U256::from(number);
        let view = stores.storage().latest_view();
        let Some(state) = things::trigger(stores.spec(), &view, view.number(), id)? else { return Ok(false) };
        let Some((delivery, _)) = things::delivery(stores.spec(), &view, view.number(), id, 0)? else {
            return Ok(false);
        };
        let DeliveryState { paused, queued, failed, blocked, debt, .. } = delivery;
        if state.status == TriggerStatus::Ended && [queued, failed, blocked] == [0; 3] {
            return Ok(true);
        }

        self.unfinished.push(number);
        if paused || blocked > 0 || state.status == TriggerStatus::Suspended || is_priced_out(stores, &state) {
            self.counts.stopped += 1;
        } else if state.status == TriggerStatus::Active
            && (!debt.is_zero() || few_funded_calls(stores, id, &state)?.is_some())
        {
            self.counts.low_on_funds += 1;
        }
        Ok(true)
    }
}

/// Returns the base fee of the latest block in wei per gas.
pub(crate) fn base_fee(stores: &HistoryStores) -> u64 {
    stores.storage().head().header().base_fee_per_gas.unwrap_or_default()
}

/// Returns whether a trigger has calls that wait for the base fee to fall.
pub(crate) fn is_priced_out(stores: &HistoryStores, state: &triggerOfReturn) -> bool {
    state.pending_ > 0 && state.trigger.maxFeePerGas < u128::from(base_fee(stores))
}

/// Returns the number of an active trigger's calls that its contract can pay for, if it is likely to need more soon.
pub(crate) fn few_funded_calls(
    stores: &HistoryStores,
    id: U256,
    state: &triggerOfReturn,
) -> Result<Option<u64>, HistoryError> {
    let needed = match state.trigger.maxFirings {
        _ if state.trigger.kind == TriggerKind::AtTime => 1,
        0 => FUNDED_CALLS_MIN,
        most => u64::from(most).saturating_sub(state.firings).min(FUNDED_CALLS_MIN),
    };
    let view = stores.storage().latest_view();
    let funded = things::funded_calls(stores.spec(), &view, view.number(), base_fee(stores), id)?;
    Ok(funded.filter(|calls| *calls < needed))
}
