//! The functions of `ISettlement`, which give the Agreements contract deadlines and holds.
use super::{Result, private, uptime::Clock};
use crate::{Access, Frame, error::not_authorized};
use alloy_primitives::Bytes;
use alloy_sol_types::SolCall;
use pervade_contracts::{ISettlement as abi, addresses::AGREEMENTS_ADDRESS};

/// Executes a function of `ISettlement`, or else of `IPrivateStreams`.
pub(super) fn call(frame: &mut Frame<'_>, selector: [u8; 4]) -> Result<Bytes> {
    use Access::{View, Write};
    match selector {
        abi::startDeadlineCall::SELECTOR => frame.dispatch(Write, |frame, call: abi::startDeadlineCall| {
            check_caller(frame)?;
            Clock::load(frame)?.set_deadline(frame, call.duration)
        }),
        abi::hasPassedCall::SELECTOR => {
            frame.dispatch(View, |frame, call: abi::hasPassedCall| Ok(Clock::load(frame)?.has_passed(call.deadline)))
        }
        abi::setHoldCall::SELECTOR => frame.dispatch(Write, |frame, call: abi::setHoldCall| {
            check_caller(frame)?;
            private::set_hold(frame, call).map(|()| abi::setHoldReturn {})
        }),
        abi::defineDeviceListCall::SELECTOR => frame.dispatch(Write, private::define_device_list),
        abi::coversDevicesCall::SELECTOR => frame.dispatch(View, private::covers_devices),
        _ => private::call(frame, selector),
    }
}

fn check_caller(frame: &Frame<'_>) -> Result<()> {
    let caller = frame.call().caller;
    if caller == AGREEMENTS_ADDRESS { Ok(()) } else { Err(not_authorized(caller)) }
}
