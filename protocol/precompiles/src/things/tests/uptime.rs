//! Tests of the clock of deadlines. An empty block is due every 10 seconds, and is late after 10 more.
use crate::{
    PrecompileCall,
    memory_host::{MemoryHost, NOW},
    things::uptime::{Clock, advance_uptime, after_pause},
};
use alloy_primitives::{Address, Bytes};
use pervade_chainspec::{PervadeConfig, Rules, ValidatorConfig, params::THINGS_ADDRESS};

const VALIDATOR: Address = Address::repeat_byte(0xe0);

fn host() -> MemoryHost {
    let validator = ValidatorConfig { account: VALIDATOR, public_key: Bytes::new(), power: 1 };
    let mut chain = PervadeConfig::new(vec![validator], 200_000_000);
    chain.empty_block_period_ms = 10_000;
    MemoryHost::new(chain)
}

/// Starts a block some seconds after [`NOW`].
fn block(host: &mut MemoryHost, beneficiary: Address, second: u64) -> Clock {
    let block_timestamp = NOW + second;
    host.run_in(THINGS_ADDRESS, |call| PrecompileCall { block_timestamp, beneficiary, ..call }, advance_uptime)
        .unwrap();
    host.run(THINGS_ADDRESS, Clock::load).unwrap()
}

#[test]
fn a_pause_lasts_from_the_block_before_a_halt_to_the_end_of_the_last_adjoining_recovery() {
    let mut host = host();
    // Each gap of 30 seconds has a recovery of 20. The second halt starts just as the first recovery ends.
    for second in [10, 40, 50, 60, 90, 100, 110, 120, 150, 160, 170, 180, 210] {
        block(&mut host, VALIDATOR, second);
    }
    for (start, end) in [(10, 110), (120, 170), (180, 230)] {
        let after = |second: u64| host.run(THINGS_ADDRESS, |frame| after_pause(frame, NOW + second)).unwrap() - NOW;
        assert_eq!([start - 1, start, end - 1, end + 1].map(after), [start - 1, end, end, end + 1]);
    }
}

#[test]
fn a_late_block_without_a_recovery_counts_as_one_heartbeat() {
    let recoveries = Rules::LATEST.limits.recoveries_per_minute_max;
    for (gap, uptime) in [(19, 9), (20, Rules::LATEST.limits.heartbeat_seconds)] {
        let mut host = host();
        for halt in 0..=recoveries {
            block(&mut host, VALIDATOR, halt * 20);
        }
        let second = recoveries * 20 + gap;
        assert_eq!(NOW + second - block(&mut host, VALIDATOR, second).lag(), uptime);
    }
}

#[test]
fn only_the_block_of_a_validator_after_the_recovery_lets_a_deadline_pass() {
    let mut host = host();
    let clock = block(&mut host, VALIDATOR, 0);
    let deadline = host.run(THINGS_ADDRESS, |frame| clock.set_deadline(frame, 5)).unwrap();
    assert!(!block(&mut host, Address::ZERO, 5).has_passed(deadline));
    // The next heartbeat comes 20 seconds late.
    let passed = [30, 40, 49, 50].map(|second| block(&mut host, VALIDATOR, second).has_passed(deadline));
    assert_eq!(passed, [false, false, false, true]);
}
