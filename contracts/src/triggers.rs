//! A constructor for the configuration of a trigger.
use crate::IThings::{Comparison, Trigger, TriggerKind, TrustLevel};
use alloc::vec::Vec;
use alloy_primitives::{B256, FixedBytes, I256, U256};

impl Trigger {
    /// Returns a trigger whose other members are all zero, as a base for struct update syntax.
    pub const fn new(kind: TriggerKind, action: [u8; 4], action_gas: u32, max_fee_per_gas: u128) -> Self {
        Self {
            kind,
            thing: B256::ZERO,
            otherThing: B256::ZERO,
            subject: B256::ZERO,
            model: B256::ZERO,
            property: B256::ZERO,
            mappingId: B256::ZERO,
            minTrustLevel: TrustLevel::None,
            startTime: 0,
            endTime: 0,
            comparison: Comparison::Less,
            threshold: I256::ZERO,
            exponent: 0,
            hysteresis: U256::ZERO,
            minReadings: 0,
            duration: 0,
            interval: 0,
            radiusMeters: 0,
            area: Vec::new(),
            maxFirings: 0,
            maxPending: 0,
            action: FixedBytes(action),
            actionGas: action_gas,
            maxFeePerGas: max_fee_per_gas,
        }
    }
}
