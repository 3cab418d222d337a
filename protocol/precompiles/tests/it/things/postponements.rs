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
        harness.next_block(time - harness.block().1);
        // The callback for an expiry is planned after it.
        Some(run_scheduled(harness, true).len() + run_scheduled(harness, true).len())
    };
    (0..blocks).map_while(next).collect()
}

/// Returns a settled request whose callback is postponed for the last time.
fn at_last_postponement(cap: u64) -> (Harness, U256) {
    let ((mut harness, id), most) = (underpriced(cap), Rules::LATEST.limits.callback_postponements_max);
    report(&mut harness, id, 0, b"7", vec![response(&gateway(0), id, 0, b"7")]).unwrap();
    assert!(run_scheduled(&mut harness, true).is_empty());
    // One of these blocks is for the request's deadline, which must not count as a postponement.
    assert_eq!(follow_timers(&mut harness, most), vec![0; most as usize]);
    assert_eq!(status(&mut harness, id).0, Status::Settled);
    (harness, id)
}

fn free_wei(harness: &mut Harness) -> u64 {
    send(harness, OTHER, &IThings::balanceOfCall { account: CONTRACT }).unwrap().free.to()
}

#[test]
fn callback_runs_if_the_base_fee_has_fallen_by_its_last_check() {
    let (mut harness, id) = at_last_postponement(5);
    harness.evm.ctx.block.basefee = 5;
    assert_eq!(follow_timers(&mut harness, 9), [1]);
    assert_eq!(status(&mut harness, id).0, Status::Fulfilled);
}

#[test]
fn result_that_cannot_pay_is_refunded_and_can_be_retried() {
    let (mut harness, id) = at_last_postponement(5);
    assert_eq!(follow_timers(&mut harness, 1), [0]);
    assert_eq!((status(&mut harness, id).0, free_wei(&mut harness)), (Status::Parked, 624_000 * 5));
    send(&mut harness, CONTRACT, &IThings::retryCallbackCall { requestId: id }).unwrap();
    assert!(run_scheduled(&mut harness, true).is_empty());
    harness.evm.ctx.block.basefee = 5;
    harness.next_block(Rules::LATEST.limits.postponed_seconds);
    assert_eq!(run_scheduled(&mut harness, true).len(), 1);
}

#[test]
fn expired_request_that_cannot_pay_is_refunded_and_leaves_the_chain_idle() {
    for cap in [0, 5] {
        let (mut harness, _) = underpriced(cap);
        let (blocks, start) = (1 + Rules::LATEST.limits.callback_postponements_max as usize, harness.block().1);
        assert_eq!(follow_timers(&mut harness, 99), vec![0; blocks]);
        assert_eq!(((harness.block().1 - start) / 86_400, free_wei(&mut harness)), (30, 624_000 * cap));
    }
}
