//! Tests of the clock of deadlines. An empty block is due every 10 seconds, and is late after 10 more.
use crate::{
    PrecompileCall,
    memory_host::{MemoryHost, NOW},
    things::uptime::{Clock, advance_uptime, after_pause, pass_deadlines},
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

/// Runs an empty block some seconds after [`NOW`].
fn block(host: &mut MemoryHost, beneficiary: Address, second: u64) -> Clock {
    let block_timestamp = NOW + second;
    for step in [advance_uptime, pass_deadlines] {
        host.run_in(THINGS_ADDRESS, |call| PrecompileCall { block_timestamp, beneficiary, ..call }, step).unwrap();
    }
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
    // The next block is due after a second, and comes 20 seconds late.
    let passed = [26, 36, 45, 46].map(|second| block(&mut host, VALIDATOR, second).has_passed(deadline));
    assert_eq!(passed, [false, false, false, true]);
}

/// Returns a chain without empty blocks, and its deadlines of these lengths.
fn idle<const N: usize>(powers: &[u64], ignores_halts: bool, seconds: [u32; N]) -> (MemoryHost, [u64; N]) {
    let validators = powers.iter().zip(0xe0..).map(|(power, byte)| ValidatorConfig {
        account: Address::repeat_byte(byte),
        public_key: Bytes::new(),
        power: *power,
    });
    let chain = PervadeConfig::new(validators.collect(), 200_000_000);
    let mut host = MemoryHost::new(PervadeConfig { empty_block_period_ms: 0, ignores_halts, ..chain });
    block(&mut host, VALIDATOR, 0);
    let start = |seconds| host.run(THINGS_ADDRESS, |frame| Clock::load(frame)?.set_deadline(frame, seconds)).unwrap();
    let deadlines = seconds.map(start);
    (host, deadlines)
}

fn next_due(host: &mut MemoryHost) -> Option<u64> {
    host.run(THINGS_ADDRESS, |frame| Clock::load(frame)?.next_due(frame)).unwrap().map(|time| time - NOW)
}

#[test]
fn idle_deadlines_pass_on_time_with_few_blocks_and_then_need_none() {
    let (mut host, deadlines) = idle(&[1], false, [345_600, 0, 60, 60]);
    let mut passed_at = [None; 4];
    let mut blocks = 0;
    while let Some(second) = next_due(&mut host) {
        let clock = block(&mut host, VALIDATOR, second);
        for (at, deadline) in passed_at.iter_mut().zip(deadlines) {
            *at = at.or(clock.has_passed(deadline).then_some(second));
        }
        blocks += 1;
        assert!(blocks < 170);
    }
    assert_eq!(passed_at, [345_600, 1, 60, 60].map(Some));
}

#[test]
fn a_halt_takes_at_most_a_sixteenth_of_the_remaining_time_unless_the_chain_ignores_halts() {
    for (ignores_halts, second, uptime) in [(false, 1_009, 1_009), (false, 1_010, 0), (true, 20_000, 20_000)] {
        let (mut host, [deadline]) = idle(&[1], ignores_halts, [16_000]);
        let clock = block(&mut host, VALIDATOR, second);
        assert_eq!((NOW + second - clock.lag(), clock.has_passed(deadline)), (uptime, ignores_halts));
    }
}

#[test]
fn a_third_of_the_power_cannot_let_a_deadline_pass() {
    let (mut host, [deadline]) = idle(&[1, 1, 1], false, [2]);
    let honest = Address::repeat_byte(0xe1);
    block(&mut host, honest, 1);
    assert!((2..40).all(|second| !block(&mut host, VALIDATOR, second).has_passed(deadline)));
    assert!(block(&mut host, honest, 40).has_passed(deadline));
}
