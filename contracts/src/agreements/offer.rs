//! What follows from an offer alone. Each method computes the same as the contract.
use super::{Amendment, Bearer, Money, Offer, SharedStream, Source, Timing};
use crate::private::{ListedDevice, is_device_list};
use alloc::vec::Vec;
use alloy_primitives::{Address, B256, FixedBytes, U256, keccak256};
use alloy_sol_types::SolValue;

/// What a party pays with one call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Funding {
    /// The value of the transaction in wei.
    pub value: U256,
    /// The allowance that the contract needs in the offer's token.
    pub tokens: U256,
}

impl Offer {
    /// Returns the hash under which the contract stores the agreement.
    pub fn offer_hash(&self) -> B256 {
        keccak256(self.abi_encode())
    }

    /// Returns whether the agreement is paid outside the chain.
    pub fn is_on_account(&self) -> bool {
        !self.money.currency.is_zero()
    }

    /// Returns whether the annex is published in logs.
    pub fn is_public(&self) -> bool {
        self.streams.is_empty() && !self.isConfidential
    }

    /// Returns whether the offer replaces an earlier one.
    pub fn is_amendment(&self) -> bool {
        self.amendment.agreement != 0
    }

    /// Returns the number of periods that start before the offer's end. It is zero for a cancellation.
    pub fn period_count(&self) -> u16 {
        let early_end = self.timing.earlyEnd;
        let starts = self.timing.boundaries.iter().rev().skip(1);
        starts.filter(|start| early_end == 0 || **start < early_end).count().try_into().unwrap_or(u16::MAX)
    }

    /// Returns the time at which a number of periods are over: the start for zero, and never more than [`Self::end`].
    pub fn boundary(&self, periods: u16) -> u64 {
        let boundaries = &self.timing.boundaries;
        let time = boundaries.get(usize::from(periods)).or(boundaries.last()).copied().unwrap_or_default();
        if self.timing.earlyEnd == 0 { time } else { time.min(self.timing.earlyEnd) }
    }

    /// Returns the time at which the agreement ends if all periods are funded and no party gives notice.
    pub fn end(&self) -> u64 {
        self.boundary(u16::MAX)
    }

    /// Returns the fewest periods that reach `time`, the minimum term, and the end of a notice that starts `now`.
    ///
    /// A party must fund `bound_periods(0, now)` with its acceptance. `giveNotice` leaves `bound_periods(now + 1, now)`.
    pub fn bound_periods(&self, time: u64, now: u64) -> u16 {
        let notice_seconds = u64::from(self.timing.noticeSeconds);
        let notice_end = if notice_seconds == 0 { 0 } else { now.saturating_add(notice_seconds) };
        let end = time.max(self.timing.minimumEnd).max(notice_end);
        let count = self.period_count();
        (1..count).find(|periods| self.boundary(*periods) >= end).unwrap_or(count)
    }

    /// Returns what a party pays to go from `funded` periods to `periods`. For `propose` and `accept`, `funded` is 0.
    ///
    /// The cost of signing an amendment depends on the agreement's state, so the contract's `costOf` returns it.
    pub fn funding(&self, party: Address, funded: u16, periods: u16) -> Funding {
        let times = |amount: u128, count: u16| U256::from(amount).saturating_mul(U256::from(count));
        let deposit = times(self.money.arbitrationDeposit, if funded == 0 { self.period_count() } else { 0 });
        let rate = if party == self.customer { self.money.maxCharge } else { self.money.maxCredit };
        let funds = times(rate, if self.is_on_account() { 0 } else { periods.saturating_sub(funded) });
        if self.money.token.is_zero() {
            Funding { value: deposit.saturating_add(funds), tokens: U256::ZERO }
        } else {
            Funding { value: deposit, tokens: funds }
        }
    }

    /// Returns the least `arbitrationDeposit` that `propose` accepts at a base fee, in wei.
    pub fn least_deposit(&self, base_fee: u128, validators: usize) -> u128 {
        let gas = (self.payees.len() as u128).saturating_mul(25_000).saturating_add(500_000);
        let gas = gas.saturating_add(u128::from(self.maxReadings).saturating_mul(5));
        gas.saturating_mul(base_fee).saturating_mul(if self.arbiter.is_zero() { validators as u128 } else { 1 })
    }

    /// Returns a gas limit for the calls that advance or settle a period. An amendment can need more.
    ///
    /// An estimate is not enough, because another transaction can turn the call into the one that pays everyone.
    pub fn step_gas_limit(&self, validators: usize) -> u64 {
        let validators = if self.arbiter.is_zero() { validators } else { 0 };
        // A stream's share includes six new slots, which record its two holds if a tombstone has spared them.
        let lists = self.streams.iter().filter(|it| it.is_list()).count();
        let parts = [(self.payees.len(), 55_000), (self.streams.len(), 340_000), (lists, 60_000), (validators, 60_000)];
        let parts = parts.into_iter().map(|(count, gas)| (count as u64).saturating_mul(gas));
        // EIP-7825 limits the gas of a transaction.
        parts.fold(700_000, u64::saturating_add).min(1 << 24)
    }
}

impl SharedStream {
    /// Returns whether the entry stands for a list of devices.
    pub fn is_list(&self) -> bool {
        is_device_list(self.device)
    }

    /// Returns the entry that this one stands for with a device of its list.
    #[must_use]
    pub fn for_listed(&self, device: &ListedDevice) -> Self {
        let until = if self.until == 0 { device.until } else { self.until.min(device.last_time()) };
        Self { stream: self.stream, device: device.tag, from: self.from.max(device.from), until }
    }

    /// Returns whether the entry is for a source's device, for its whole stream, or for a list that can have it.
    pub fn may_share(&self, source: &Source) -> bool {
        self.stream == source.thing && (self.device.is_zero() || self.device == source.device || self.is_list())
    }
}

// `sol!` derives no default for a struct with an enum.
impl Default for Money {
    fn default() -> Self {
        Self {
            token: Address::ZERO,
            currency: FixedBytes::ZERO,
            maxCharge: 0,
            maxCredit: 0,
            gapBearer: Bearer::Neither,
            arbitrationDeposit: 0,
        }
    }
}

impl Default for Offer {
    fn default() -> Self {
        Self {
            proposer: Address::ZERO,
            supplier: Address::ZERO,
            customer: Address::ZERO,
            payees: Vec::new(),
            arbiter: Address::ZERO,
            referee: Address::ZERO,
            terms: Address::ZERO,
            termsHash: B256::ZERO,
            annexRoot: B256::ZERO,
            annexBytes: 0,
            itemCount: 0,
            maxReadings: 0,
            things: Vec::new(),
            streams: Vec::new(),
            isConfidential: false,
            timing: Timing::default(),
            money: Money::default(),
            amendment: Amendment::default(),
        }
    }
}
