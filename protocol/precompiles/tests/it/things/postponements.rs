//! Tests of callbacks whose fee cap is below the base fee.
use super::{
    CONTRACT, OTHER, pay,
    requests::{gateway, prepared, read, report, response, run_scheduled, status},
    send,
};
use alloy_primitives::U256;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IThings::{self, Aggregation, Status},
    Rules,
};
use pervade_evm_ext::test_utils::Harness;
use pervade_precompiles::things::next_due_time;

/// Creates a request with this fee cap, after which the base fee rises above it.
fn underpriced(cap: u64) -> (Harness, U256) {
    let (mut harness, device) = prepared(1);
    let request = IThings::Request { maxFeePerGas: cap.into(), ..read(&device, Aggregation::Gateway) };
    let id = pay(&mut harness, CONTRACT, U256::from(624_000 * cap), &IThings::requestCall { request_: request });
    harness.evm.ctx.block.basefee = cap + 1;
    (harness, id.unwrap())
}

/// Runs up to `blocks` blocks, each when a timer needs it. Returns the number of callbacks in each.
fn follow_timers(harness: &mut Harness, blocks: u64) -> Vec<usize> {
    let next = |_| {
        let time = harness.as_protocol(THINGS_ADDRESS, next_due_time).unwrap()?;
        harness.next_block(time.saturating_sub(harness.block().1));
        // The callback for an expiry is planned after it.
        Some(run_scheduled(harness, true).len() + run_scheduled(harness, true).len())
    };
    (0..blocks).map_while(next).collect()
}

#[test]
fn callback_is_checked_ever_more_rarely_and_runs_once_the_base_fee_has_fallen() {
    let (mut harness, id) = underpriced(5);
    report(&mut harness, id, 0, b"7", vec![response(&gateway(0), id, 0, b"7")]).unwrap();
    let start = harness.block().1;
    assert!(run_scheduled(&mut harness, true).is_empty());
    // One of these blocks is for the request's deadline, which must not count as a postponement.
    assert_eq!(follow_timers(&mut harness, 26), [0; 26]);
    assert_eq!(harness.block().1 - start, Rules::LATEST.limits.postponed_seconds * ((1 << 25) - 1));
    harness.evm.ctx.block.basefee = 5;
    assert_eq!(follow_timers(&mut harness, 9), [1]);
    assert_eq!(status(&mut harness, id).0, Status::Fulfilled);
}

#[test]
fn anyone_can_pay_for_a_postponed_callback_which_then_runs_once() {
    for (cap, code, selector, end) in
        [(5, Some(0), 1, Status::Fulfilled), (5, Some(3), 2, Status::Failed), (0, None, 2, Status::Expired)]
    {
        let (mut harness, id) = underpriced(cap);
        if let Some(code) = code {
            report(&mut harness, id, code, b"", vec![response(&gateway(0), id, code, b"")]).unwrap();
        }
        assert_eq!(follow_timers(&mut harness, 20), [0; 20]);
        let retry = IThings::retryCallbackCall { requestId: id, callbackGas: 100_000 };
        let mut retry_with = |wei| pay(&mut harness, OTHER, wei, &retry).map(drop);
        let needed = U256::from(624_000 * (cap + 1));
        assert!(retry_with(needed - U256::ONE).unwrap_err().is(&IThings::Underfunded { needed }));
        retry_with(needed).unwrap();
        assert!(retry_with(needed).is_err(), "the callback is no longer postponed");
        let called: Vec<u8> = run_scheduled(&mut harness, true).iter().map(|input| input[0]).collect();
        assert_eq!((called, status(&mut harness, id).0), (vec![selector], end));
        assert_eq!(follow_timers(&mut harness, 9), [0]);
        let balance = send(&mut harness, OTHER, &IThings::balanceOfCall { account: CONTRACT }).unwrap();
        assert!(balance.reserved.is_zero() && balance.free > U256::from(624_000 * cap));
    }
}
