//! Measures a counter for a query, with the same Solidity library that bills it.
use crate::{Failure, LIMITS, Terms, call::wide, sandbox::within, series::Reading};
use alloy_primitives::{Bytes, U256, hex};
use alloy_sol_types::SolCall;
use pervade_rpc_types::{ConsumptionSeries, PeriodConsumption};
use std::sync::LazyLock;

mod abi {
    alloy_sol_types::sol! {
        function measure(bytes parameters, uint256 register, uint256[] series, int256[] boundaries)
            returns (uint256[] periods, uint256 rejected);
    }
}

#[expect(clippy::expect_used, reason = "the code is part of the binary, and the tests run it")]
static CODE: LazyLock<Terms> = LazyLock::new(|| {
    let code = include_str!("../../../contracts/queries/Consumption.hex");
    Terms::new(hex::decode(code.trim()).expect("the code is hexadecimal").into())
});

/// Returns the code of `contracts/queries/Consumption.sol`, which [`measure`] runs.
pub fn code() -> &'static Terms {
    &CODE
}

/// Returns the consumption of one meter between ascending `boundaries` in Unix seconds, still without its property.
///
/// The counter has the limits of a register in encoded parameters of the template `metered`. Empty ones set no limits.
///
/// # Errors
/// Returns an error for more readings than a bill can have, and for parameters without that register.
pub fn measure(
    code: &Terms,
    parameters: &Bytes,
    register: usize,
    readings: &[Reading],
    boundaries: &[u64],
) -> Result<ConsumptionSeries, Failure> {
    within("readings of one meter", readings.len(), LIMITS.readings_max)?;
    let call = abi::measureCall {
        parameters: parameters.clone(),
        register: U256::from(register),
        series: readings.iter().map(|it| it.word()).collect(),
        boundaries: boundaries.iter().copied().map(wide).collect(),
    };
    let gas = LIMITS.gas_base + LIMITS.gas_per_reading * (readings.len() + boundaries.len()) as u64;
    let result = abi::measureCall::abi_decode_returns(&code.run(call.abi_encode().into(), gas)?)
        .map_err(|_| Failure::InvalidBill("the result is no consumption"))?;

    let period = |word: U256| PeriodConsumption {
        quantity: word >> 8,
        estimated: word.bit(0).into(),
        doubtful: word.bit(1).into(),
    };
    Ok(ConsumptionSeries {
        meters: 1,
        without_limits: parameters.is_empty().into(),
        rejected: result.rejected.saturating_to(),
        values: result.periods.into_iter().map(period).collect(),
        ..ConsumptionSeries::default()
    })
}
