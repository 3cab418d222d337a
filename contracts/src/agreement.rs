//! Bindings for `Agreement.sol` and `examples/ColdChain.sol`, and constructors for their terms.
use crate::{
    IMeasurements::{MeasurementTerms, Outcome},
    IThings::{Comparison, KeyType},
};
use alloc::vec::Vec;
use alloy_primitives::{Address, B256, Bytes, I256};
use core::ops::Range;

alloy_sol_types::sol! {
    /// The functions of every agreement.
    #[allow(missing_docs)]
    interface Agreement {
        #[derive(Debug, PartialEq, Eq)]
        enum Phase { Offered, Accepted, Funded, Settled }
        #[derive(Debug, Default)]
        struct Payment { address token; uint128 price; uint128 arbitrationFee; }

        function accept() external payable;
        function fund() external payable;
        function abandon() external;
        function proposeSettlement(uint128 amount) external;
        function retractProposal() external;
        function withdraw(address to) external;
        function measurement() external view returns (uint64);
        function payment() external view returns (Payment memory);
        function collateral() external view returns (uint128);
        function phase() external view returns (Phase);
        function amountFor((uint64, uint64, uint64) outcome) external view returns (uint256);
        function credit(address account) external view returns (uint256);
    }

    /// The terms that the cold-chain template adds.
    #[allow(missing_docs)]
    interface ColdChain {
        function allowedSeconds() external view returns (uint32);
        function penaltyPerSecond() external view returns (uint128);
    }
}

impl From<&Outcome> for Agreement::amountForCall {
    fn from(outcome: &Outcome) -> Self {
        Self { outcome: (outcome.exposedSeconds, outcome.gapSeconds, outcome.arrivalTime) }
    }
}

impl MeasurementTerms {
    /// Returns terms with an upper limit whose other members are all empty, as a base for struct update syntax.
    pub const fn at_most(property: B256, limit: I256) -> Self {
        Self {
            supplier: Address::ZERO,
            customer: Address::ZERO,
            arbiter: Address::ZERO,
            thing: B256::ZERO,
            device: B256::ZERO,
            keyType: KeyType::None,
            key: Bytes::new(),
            mappingId: B256::ZERO,
            subject: B256::ZERO,
            property,
            comparison: Comparison::Greater,
            threshold: limit,
            exponent: 0,
            destination: Vec::new(),
            radiusMeters: 0,
            startTime: 0,
            endTime: 0,
            interval: 0,
            graceSeconds: 0,
            responseSeconds: 0,
        }
    }

    /// Returns the identifier of the device: that of a public thing, or the tag of a private device.
    pub fn source(&self) -> B256 {
        if self.device.is_zero() { self.thing } else { self.device }
    }

    /// Returns whether these are the common terms of a total, whose other terms are in `ITotals`.
    pub fn is_total(&self) -> bool {
        self.property.is_zero()
    }

    /// Returns the number of slots in the period.
    pub fn slots(&self) -> u64 {
        self.endTime.saturating_sub(self.startTime).checked_div(self.interval.into()).unwrap_or_default()
    }

    /// Returns the time from which readings matter. One in the slot before the period shows that none is missing at its start.
    pub fn lead_time(&self) -> u64 {
        self.startTime.saturating_sub(self.interval.into())
    }

    /// Returns the Unix seconds whose readings matter: the period, and one slot on each side.
    pub fn evidence(&self) -> Range<u64> {
        self.lead_time()..self.endTime.saturating_add(self.interval.into())
    }
}
