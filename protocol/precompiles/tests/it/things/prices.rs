//! Tests that scheduled calls with a higher fee cap run sooner, even if many other payers compete.
use super::{OWNER, trigger};
use alloy_primitives::{Address, U256};
use pervade_chainspec::{PervadeConfig, params::THINGS_ADDRESS};
use pervade_contracts::IThings::{self, TriggerKind};
use pervade_evm_ext::test_utils::{Harness, START, forwarder};
use pervade_precompiles::things::{ScheduledCall, finish_call, next_due_time, plan, promote, start_call};

const BASE_FEE: u64 = 1_000;
/// The number of contracts whose actions use all their gas, with a fee cap of twice the base fee.
const BURNERS: u8 = 100;
const ACTION_GAS: u32 = 2_000_000;
/// The system gas of a block, which is enough for four such actions.
const SYSTEM_GAS: u64 = 4 * (ACTION_GAS as u64 + 524_000);

/// Runs the scheduled calls of the next block and returns the IDs of the triggers that ran.
fn block(harness: &mut Harness) -> Vec<u64> {
    harness.next_block(1);
    harness.step_at_base_fee(THINGS_ADDRESS, BASE_FEE, |frame| {
        promote(frame)?;
        let mut ran = Vec::new();
        for (item, _) in plan(frame, SYSTEM_GAS)? {
            let ScheduledCall::Trigger(id) = item else { continue };
            if let Some(callback) = start_call(frame, item)? {
                finish_call(frame, &callback, false, ACTION_GAS.into())?;
                ran.push(id.to::<u64>());
            }
        }
        Ok(ran)
    })
}

#[test]
fn gas_burners_do_not_delay_higher_bidder() {
    let code = forwarder(THINGS_ADDRESS, 0xf1);
    let contracts: Vec<_> = (0..=BURNERS).map(|number| (Address::with_last_byte(number + 20), &code[..])).collect();
    let mut harness = Harness::with_code(PervadeConfig::new(Vec::new(), 200_000_000), &[OWNER], &contracts);
    let mut ids = Vec::new();
    for (number, (contract, _)) in contracts.iter().enumerate() {
        let is_honest = number == contracts.len() - 1;
        let every_second = IThings::Trigger {
            startTime: START + 1,
            interval: 1,
            actionGas: ACTION_GAS,
            maxFeePerGas: u128::from(BASE_FEE) * if is_honest { 100 } else { 2 },
            ..trigger(TriggerKind::Every)
        };
        harness.send(OWNER, THINGS_ADDRESS, U256::from(1u64 << 50), &IThings::fundCall { account: *contract }).unwrap();
        let call = IThings::createTriggerCall { trigger: every_second };
        ids.push(harness.send(OWNER, *contract, U256::ZERO, &call).unwrap().to::<u64>());
    }
    let honest = *ids.last().unwrap();
    let runs: Vec<bool> = (0..60).map(|_| block(&mut harness).contains(&honest)).collect();
    // With round-robin scheduling alone, it would wait for 25 blocks.
    let longest = runs[20..].split(|ran| *ran).map(<[bool]>::len).max().unwrap();
    assert!(longest <= 2, "the trigger waited {longest} blocks after the price had risen: {runs:?}");
}

/// Creates a trigger that fires every second for each contract. `max_fee` is in wei per gas, and `funds` is each
/// contract's balance in wei.
fn create_triggers(harness: &mut Harness, contracts: &[Address], max_fee: u64, funds: u64) -> Vec<u64> {
    let every_second = IThings::Trigger {
        startTime: START + 1,
        interval: 1,
        actionGas: ACTION_GAS,
        maxFeePerGas: max_fee.into(),
        ..trigger(TriggerKind::Every)
    };
    let mut ids = Vec::new();
    for contract in contracts {
        harness.send(OWNER, THINGS_ADDRESS, U256::from(funds), &IThings::fundCall { account: *contract }).unwrap();
        let call = IThings::createTriggerCall { trigger: every_second.clone() };
        ids.push(harness.send(OWNER, *contract, U256::ZERO, &call).unwrap().to::<u64>());
    }
    ids
}

fn with_contracts(count: u64) -> (Harness, Vec<Address>) {
    let code = forwarder(THINGS_ADDRESS, 0xf1);
    let addresses: Vec<_> =
        (0..count).map(|number| Address::left_padding_from(&(number + 1_000).to_be_bytes())).collect();
    let contracts: Vec<_> = addresses.iter().map(|address| (*address, &code[..])).collect();
    (Harness::with_code(PervadeConfig::new(Vec::new(), 200_000_000), &[OWNER], &contracts), addresses)
}

#[test]
fn eight_thousand_unfunded_triggers_cannot_be_created_or_delay_a_funded_one() {
    let (mut harness, contracts) = with_contracts(81);
    let [honest] = create_triggers(&mut harness, &contracts[80..], BASE_FEE, 1 << 50)[..] else { panic!() };
    harness.evm.ctx.block.basefee = BASE_FEE;
    for (attempt, contract) in contracts[..80].iter().cycle().take(8_000).enumerate() {
        let max_fee = [0, BASE_FEE - 1, BASE_FEE][attempt % 3];
        let trigger = IThings::Trigger { interval: 1, maxFeePerGas: max_fee.into(), ..trigger(TriggerKind::Every) };
        let failure = harness.send(OWNER, *contract, U256::ZERO, &IThings::createTriggerCall { trigger }).unwrap_err();
        assert!(match max_fee {
            BASE_FEE => failure.is(&IThings::Underfunded { needed: U256::from(2 * 624_000 * BASE_FEE) }),
            _ => failure.is(&IThings::InvalidTrigger { fault: IThings::TriggerFault::FeeCapTooLow }),
        });
    }
    assert!((0..10).all(|_| block(&mut harness) == [honest]));
}

#[test]
fn trigger_with_only_its_deposit_gets_one_call_and_causes_no_further_work() {
    // The second fee cap is below the base fee, which has risen since the triggers were created.
    for max_fee in [100 * BASE_FEE, BASE_FEE / 2] {
        let (mut harness, contracts) = with_contracts(40);
        let deposit = 2 * (u64::from(ACTION_GAS) + 524_000) * max_fee;
        let ids = create_triggers(&mut harness, &contracts, max_fee, deposit);
        let mut called: Vec<_> = (0..60).flat_map(|_| block(&mut harness)).collect();
        called.sort_unstable();
        assert_eq!(called, ids);
        assert_eq!(harness.as_protocol(THINGS_ADDRESS, next_due_time).unwrap(), None);
    }
}

#[test]
fn zero_fee_triggers_do_not_starve_others() {
    let (mut harness, contracts) = with_contracts(601);
    create_triggers(&mut harness, &contracts[..600], 0, 1 << 50);
    let [honest] = create_triggers(&mut harness, &contracts[600..], 2 * BASE_FEE, 1 << 50)[..] else { panic!() };
    let runs: Vec<bool> = (0..12).map(|_| block(&mut harness).contains(&honest)).collect();
    // Each block examines 256 of the zero-fee triggers and defers them for ten seconds.
    assert_eq!(runs[..2], [false; 2]);
    assert_eq!(runs[2..10], [true; 8]);
}
