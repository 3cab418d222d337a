//! [`JournalHost`]: the host for precompile calls inside a transaction. It charges gas, and a revert undoes its writes.
use super::key_memo::KeyHasher;
use crate::{context::PervadeContext, state::StateError};
use alloy_primitives::{Address, B256, Bytes, KECCAK256_EMPTY, Log, LogData, U256};
use pervade_attestation::SignatureCache;
use pervade_contracts::{GasPrices, IPrecompile};
use pervade_precompiles::{PrecompileError, PrecompileHost, prices};
use pervade_storage::StateReader;
use revm::{
    context_interface::{ContextTr, JournalTr, context::SStoreResult},
    interpreter::Gas,
};

pub(super) struct JournalHost<'a, R: StateReader> {
    context: &'a mut PervadeContext<R>,
    gas: Gas,
    /// The prices of the block's protocol version. The Ethereum fork has no effect on them.
    prices: &'static GasPrices,
    /// Whether the transaction itself makes the call, so that no contract can revert it afterward.
    is_top_level: bool,
    /// The caller's meter, after the rest of the call has moved to another one.
    detached_from: Option<Gas>,
    /// Whether this is the bookkeeping of a system transaction.
    is_protocol: bool,
    /// The additional gas that the caller could need in another second.
    headroom: u64,
    keys: KeyHasher,
}

impl<'a, R: StateReader> JournalHost<'a, R> {
    pub(super) fn new(context: &'a mut PervadeContext<R>, gas_limit: u64, is_top_level: bool) -> Self {
        Self {
            prices: &context.chain.rules.gas,
            keys: KeyHasher::for_state(&context.journaled_state.database),
            context,
            gas: Gas::new(gas_limit),
            is_top_level,
            detached_from: None,
            is_protocol: false,
            headroom: 0,
        }
    }

    /// Creates a host for the bookkeeping of a system transaction.
    pub(super) fn for_protocol(context: &'a mut PervadeContext<R>, gas_limit: u64) -> Self {
        Self { is_protocol: true, ..Self::new(context, gas_limit, false) }
    }

    /// Charges the caller for the headroom if this is a gas estimate. It comes after the call, because precompiles
    /// measure their own gas to bill it to others.
    pub(super) fn charge_headroom(&mut self) -> Result<(), PrecompileError> {
        if !self.context.chain.charges_headroom || self.headroom == 0 {
            return Ok(());
        }
        // A call that uses up the headroom must still pass the check before its last write.
        self.charge_caller(self.headroom.saturating_add(self.prices.slot_write_sentry))
    }

    /// Returns the meter that the caller pays for.
    pub(super) fn into_gas(self) -> Gas {
        self.detached_from.unwrap_or(self.gas)
    }

    fn sstore(&mut self, account: Address, slot: U256, value: U256) -> Result<(SStoreResult, bool), StateError> {
        let journal = self.context.journal_mut();
        journal.load_account(account)?;
        let stored = journal.sstore(account, slot, value)?;
        Ok((stored.data, stored.is_cold))
    }

    fn charge_account(&mut self, is_cold: bool) -> Result<(), PrecompileError> {
        self.charge(if is_cold { self.prices.cold_account } else { self.prices.warm_access })
    }
}

impl<R: StateReader> PrecompileHost for JournalHost<'_, R> {
    fn charge(&mut self, gas: u64) -> Result<(), PrecompileError> {
        if !self.gas.record_regular_cost(gas) {
            return Err(PrecompileError::OutOfGas);
        }
        let limits = &self.context.journaled_state.database.limits;
        if self.is_protocol || self.detached_from.is_some() {
            limits.note_system_gas(gas);
        }
        Ok(limits.tick(gas)?)
    }

    fn gas_left(&self) -> u64 {
        self.gas.remaining()
    }

    fn gas_spent(&self) -> u64 {
        self.gas.total_gas_spent().saturating_sub(self.gas.refunded().try_into().unwrap_or_default())
    }

    fn is_top_level(&self) -> bool {
        self.is_top_level
    }

    fn detach_gas(&mut self) -> bool {
        if self.is_top_level && self.detached_from.is_none() {
            self.detached_from = Some(std::mem::replace(&mut self.gas, Gas::new(u64::MAX)));
        }
        self.is_top_level
    }

    fn attach_gas(&mut self) -> Result<(), PrecompileError> {
        let Some(gas) = self.detached_from.take() else { return Ok(()) };
        let detached = std::mem::replace(&mut self.gas, gas);
        self.charge(detached.total_gas_spent())
    }

    fn charge_caller(&mut self, gas: u64) -> Result<(), PrecompileError> {
        let meter = self.detached_from.as_mut().unwrap_or(&mut self.gas);
        if meter.record_regular_cost(gas) { Ok(()) } else { Err(PrecompileError::OutOfGas) }
    }

    fn add_headroom(&mut self, gas: u64) {
        if self.detached_from.is_none() {
            self.headroom = self.headroom.saturating_add(gas);
        }
    }

    fn signature_cache(&self) -> Option<&dyn SignatureCache> {
        let cache: &dyn SignatureCache = self.context.journaled_state.database.signatures.as_deref()?;
        Some(cache)
    }

    fn hash_key(&mut self, preimage: &[u8]) -> B256 {
        self.keys.hash(preimage)
    }

    fn reserve_slots(&mut self, account: Address, slots: usize) {
        // Loading the account would make it warm.
        if let Some(loaded) = self.context.journaled_state.inner.state.get_mut(&account) {
            loaded.storage.reserve(slots);
        }
    }

    fn load(&mut self, account: Address, slot: U256) -> Result<U256, PrecompileError> {
        let journal = self.context.journal_mut();
        journal.load_account(account).map_err(PrecompileError::from)?;
        let loaded = journal.sload(account, slot).map_err(PrecompileError::from)?;
        self.charge(if loaded.is_cold { self.prices.cold_slot } else { self.prices.warm_access })?;
        Ok(loaded.data)
    }

    fn store(&mut self, account: Address, slot: U256, value: U256) -> Result<(), PrecompileError> {
        // EIP-2200: a write fails if no more than the call stipend is left.
        if self.gas.remaining() <= self.prices.slot_write_sentry {
            return Err(PrecompileError::OutOfGas);
        }
        let (stored, is_cold) = self.sstore(account, slot, value)?;
        self.charge(write_price(self.prices, &stored, is_cold))?;
        self.gas.record_refund(write_refund(self.prices, &stored));
        Ok(())
    }

    fn log(&mut self, account: Address, topics: Vec<B256>, data: Bytes) -> Result<(), PrecompileError> {
        let count = u64::try_from(topics.len()).map_err(|_| PrecompileError::OutOfGas)?;
        let size = u64::try_from(data.len()).map_err(|_| PrecompileError::OutOfGas)?;
        let price = self.prices.log.saturating_add(count.saturating_mul(self.prices.log_topic));
        let price = price.saturating_add(size.saturating_mul(self.prices.log_byte));
        self.charge(price)?;
        let data = LogData::new(topics, data).ok_or(PrecompileError::OutOfGas)?;
        self.context.journal_mut().log(Log { address: account, data });
        Ok(())
    }

    fn balance(&mut self, account: Address) -> Result<U256, PrecompileError> {
        let loaded = self.context.journal_mut().load_account(account).map_err(PrecompileError::from)?;
        let balance = loaded.info.balance;
        let is_cold = loaded.is_cold;
        self.charge_account(is_cold)?;
        Ok(balance)
    }

    fn code_hash(&mut self, account: Address) -> Result<B256, PrecompileError> {
        let loaded = self.context.journal_mut().load_account(account).map_err(PrecompileError::from)?;
        let hash = loaded.info.code_hash;
        let is_cold = loaded.is_cold;
        self.charge_account(is_cold)?;
        Ok(if hash == KECCAK256_EMPTY { B256::ZERO } else { hash })
    }

    fn transfer(&mut self, from: Address, to: Address, wei: U256) -> Result<(), PrecompileError> {
        let loaded = self.context.journal_mut().load_account(to).map_err(PrecompileError::from)?;
        let is_empty = loaded.is_empty();
        let is_cold = loaded.is_cold;
        self.charge_account(is_cold)?;
        if wei.is_zero() {
            return Ok(());
        }
        self.charge(self.prices.transfer)?;
        if is_empty {
            self.charge(self.prices.new_account)?;
        }
        match self.context.journal_mut().transfer(from, to, wei).map_err(PrecompileError::from)? {
            None => Ok(()),
            Some(error) => Err(PrecompileError::with_diagnostic(&IPrecompile::TransferFailed {}, format!("{error:?}"))),
        }
    }

    fn content(&mut self, hash: B256) -> Result<Bytes, PrecompileError> {
        self.charge(self.prices.content_read)?;
        let content = self.context.journal_mut().db_mut().content(hash)?;
        self.charge(prices::words(content.len()).saturating_mul(self.prices.content_read_word))?;
        Ok(content)
    }

    fn keep_content(&mut self, content: Bytes) -> Result<B256, PrecompileError> {
        let price = self.prices.content_write_word.saturating_add(self.prices.keccak_word);
        self.charge(self.prices.keccak.saturating_add(prices::words(content.len()).saturating_mul(price)))?;
        Ok(self.context.journal_mut().db_mut().keep_content(content))
    }
}

/// Returns the gas for writing a slot, by the net gas metering of EIP-2200 and EIP-2929.
fn write_price(prices: &GasPrices, slot: &SStoreResult, is_cold: bool) -> u64 {
    let is_first_change = slot.new_value != slot.present_value && slot.present_value == slot.original_value;
    let price = if is_first_change { first_change_price(prices, slot) } else { prices.warm_access };
    price.saturating_add(if is_cold { prices.cold_slot } else { 0 })
}

fn first_change_price(prices: &GasPrices, slot: &SStoreResult) -> u64 {
    if slot.original_value.is_zero() { prices.slot_set } else { prices.slot_reset }
}

/// Returns the refund for writing a slot (EIP-3529). It is negative if the write undoes an earlier clearing.
fn write_refund(prices: &GasPrices, slot: &SStoreResult) -> i64 {
    if slot.new_value == slot.present_value {
        return 0;
    }
    let signed = |applies: bool, gas: u64| if applies { i64::try_from(gas).unwrap_or(i64::MAX) } else { 0 };
    let clearing = |value: U256| signed(value.is_zero() && !slot.original_value.is_zero(), prices.slot_clear_refund);
    let overpaid = first_change_price(prices, slot).saturating_sub(prices.warm_access);
    let restoring = signed(slot.new_value == slot.original_value, overpaid);
    clearing(slot.new_value).saturating_sub(clearing(slot.present_value)).saturating_add(restoring)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{call::RequestLimits, state::BlockState, test_utils::MemoryState};
    use pervade_contracts::Rules;
    use revm::{context_interface::cfg::GasParams, primitives::hardfork::SpecId};

    const ACCOUNT: Address = Address::repeat_byte(0x71);

    /// Returns a context with the default rules in which slot 0 of [`ACCOUNT`] is set.
    fn context() -> PervadeContext<MemoryState> {
        let state = MemoryState::default().with(ACCOUNT, 1, 0, &[]).with_slot(ACCOUNT, 0, 1);
        PervadeContext::new(BlockState::new(state), SpecId::OSAKA)
    }

    #[test]
    fn charges_accounts_by_warmth_and_logs_and_content_by_size() {
        let mut context = context();
        let prices = &Rules::LATEST.gas;
        let mut host = JournalHost::new(&mut context, 100_000, true);
        let mut spent = 0;
        let mut assert_charged =
            |total: u64, price: u64| assert_eq!(total - std::mem::replace(&mut spent, total), price);
        for price in [prices.cold_account, prices.warm_access] {
            assert_eq!(host.balance(ACCOUNT).unwrap(), U256::ZERO);
            assert_charged(host.gas_spent(), price);
        }
        let data = Bytes::from_static(&[1; 65]);
        host.log(ACCOUNT, vec![B256::ZERO; 3], data.clone()).unwrap();
        assert_charged(host.gas_spent(), prices.log + 3 * prices.log_topic + 65 * prices.log_byte);
        let hash = host.keep_content(data.clone()).unwrap();
        assert_charged(host.gas_spent(), prices.keccak + 3 * (prices.keccak_word + prices.content_write_word));
        assert_eq!(host.content(hash).unwrap(), data);
        assert_charged(host.gas_spent(), prices.content_read + 3 * prices.content_read_word);
    }

    #[test]
    fn spent_gas_is_net_of_refunds() {
        let mut context = context();
        let prices = &Rules::LATEST.gas;
        let mut host = JournalHost::new(&mut context, 100_000, true);
        host.store(ACCOUNT, U256::ZERO, U256::ZERO).unwrap();
        assert_eq!(host.gas_spent(), prices.cold_slot + prices.slot_reset - prices.slot_clear_refund);
    }

    #[test]
    fn write_needs_more_gas_than_the_call_stipend() {
        let writes = |gas| JournalHost::new(&mut context(), gas, true).store(ACCOUNT, U256::ZERO, U256::ONE).is_ok();
        assert_eq!([2_300, 2_301].map(writes), [false, true]);
    }

    #[test]
    fn detaching_twice_keeps_the_meter_of_the_caller() {
        let mut context = context();
        let mut host = JournalHost::new(&mut context, 1_000, true);
        for gas in [100, 20] {
            assert!(host.detach_gas());
            host.charge(gas).unwrap();
        }
        host.attach_gas().unwrap();
        assert_eq!(host.gas_left(), 880);
    }

    #[test]
    fn deadline_interrupts_a_precompile_that_has_gas_left() {
        let mut context = context();
        context.journaled_state.database.limits = RequestLimits::start(std::time::Duration::ZERO, 0);
        let mut host = JournalHost::new(&mut context, u64::MAX, true);
        assert!((0..1_000u64).any(|slot| host.load(ACCOUNT, U256::from(slot)).is_err()));
    }

    #[test]
    fn prices_a_write_like_sstore_in_osaka() {
        let prices = &Rules::LATEST.gas;
        let osaka = GasParams::new_spec(SpecId::OSAKA);
        for case in 0..54_u32 {
            let [original_value, present_value, new_value] =
                [case, case / 3, case / 9].map(|digit| U256::from(digit % 3));
            let slot = SStoreResult { original_value, present_value, new_value };
            let is_cold = case >= 27;
            let expected = osaka.sstore_static_gas() + osaka.sstore_dynamic_gas(true, &slot, is_cold);
            assert_eq!(write_price(prices, &slot, is_cold), expected, "{slot:?}");
            assert_eq!(write_refund(prices, &slot), osaka.sstore_refund(true, &slot), "{slot:?}");
        }
    }
}
