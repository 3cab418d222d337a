//! Measures a wait in the chain's uptime, which skips each halt and the recovery after it.
//!
//! `docs/specification/deadlines-and-holds.md` specifies the pauses.
use crate::{
    Agreement, Agreements,
    error::{AgreementError, Result},
    logs::header,
    public::first_block_from,
};
use pervade_chainspec::{ChainSpec, Rules};
use pervade_evm_ext::{governance::chain_settings, private::PrivateState};
use pervade_storage::StateView;

/// Implements [`Agreements::start_of_wait`].
pub(crate) fn start_of_wait(engine: &Agreements, agreement: &Agreement, end: u64) -> Result<u64> {
    if agreement.time < end || engine.spec().pervade().is_none_or(|chain| chain.ignores_halts) {
        return Ok(end);
    }
    let number = match first_block_from(engine.storage(), end, agreement.block) {
        Err(AgreementError::NoHistory { .. }) => return Ok(end),
        found => found?,
    };
    let time = header(engine.storage(), number)?.timestamp;
    // No agent has asked for a block at an end that was over before the offer.
    let is_late = number > agreement.state.offeredBlock && time >= end + Rules::LATEST.limits.halt_seconds_min;
    Ok(if is_late { time } else { end })
}

/// The pauses up to one block. Times are Unix seconds.
pub(crate) struct Pauses<'a> {
    pub(crate) spec: &'a ChainSpec,
    pub(crate) state: &'a StateView,
    pub(crate) block_time: u64,
}

impl Pauses<'_> {
    /// Implements [`crate::Agreements::end_of_wait`].
    pub(crate) fn end_of_wait(&self, start: u64, seconds: u64, now: u64) -> Result<Option<u64>> {
        let mut state = PrivateState::new(self.spec, self.state, self.state.number(), self.block_time);
        let end = state.end_of_wait(start, seconds)?;
        let is_uncertain = self.block_time < end && end <= now && self.is_halted(now)?;
        Ok((!is_uncertain).then_some(end))
    }

    /// Returns whether the next empty block is so late that it will record a pause.
    fn is_halted(&self, now: u64) -> Result<bool> {
        let settings = chain_settings(self.spec, self.state, self.state.number() + 1)?;
        let period_ms = settings.filter(|it| !it.ignores_halts).map_or(0, |it| it.empty_block_period_ms);
        Ok(is_overdue(now.saturating_sub(self.block_time), period_ms))
    }
}

/// Returns whether a block of this age shows a halt. Without empty blocks, the chain may just be idle.
fn is_overdue(age_seconds: u64, empty_block_period_ms: u64) -> bool {
    let halt_seconds = Rules::LATEST.limits.halt_seconds_min;
    empty_block_period_ms > 0 && age_seconds >= empty_block_period_ms.div_ceil(1_000) + halt_seconds
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chain_is_halted_ten_seconds_after_an_empty_block_was_due() {
        assert!(!is_overdue(11, 2_000) && is_overdue(12, 2_000) && !is_overdue(u64::MAX, 0));
    }
}
