//! Builds the requests and triggers that the scenarios' contracts use.
use super::abi::IThings::{self, Aggregation, Comparison, Operation, TriggerKind};
use alloy_primitives::{B256, Bytes, FixedBytes, I256, U256, keccak256};

/// The selector of the function that triggers call.
pub const ACTION: [u8; 4] = [0xac, 0x71, 0x0e, 0x01];
/// The maximum fee for callbacks and actions, in wei per gas.
const FEE_MAX: u128 = 100_000_000_000;

/// Returns a request that one gateway serves before `deadline` (Unix seconds). A non-zero `mapping_id` decodes the
/// result.
pub fn request(
    thing: B256,
    operation: Operation,
    affordance: &str,
    mapping_id: B256,
    deadline: u64,
) -> IThings::requestCall {
    let request = IThings::Request {
        thing,
        operation,
        affordance: affordance.to_owned(),
        input: Bytes::new(),
        mappingId: mapping_id,
        aggregation: Aggregation::Gateway,
        minGateways: 1,
        deadline,
        maxAttempts: 8,
        maxResultBytes: 2_048,
        onResult: FixedBytes([1; 4]),
        onFailure: FixedBytes([2; 4]),
        callbackGas: 200_000,
        maxFeePerGas: FEE_MAX,
    };
    IThings::requestCall { request_: request }
}

/// Returns a trigger that fires when a property exceeds `degrees`, with a hysteresis of five degrees.
///
/// # Panics
/// Does not panic, because every `i64` fits into an `I256`.
pub fn above(thing: B256, model: B256, property: &str, degrees: i64) -> IThings::Trigger {
    IThings::Trigger {
        thing,
        model,
        property: keccak256(property),
        comparison: Comparison::Greater,
        threshold: I256::try_from(degrees).expect("degrees fit"),
        hysteresis: U256::from(5),
        ..IThings::Trigger::new(TriggerKind::Threshold, ACTION, 1_500_000, FEE_MAX)
    }
}
