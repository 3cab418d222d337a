//! Several steps in one transaction.
use super::*;

/// Returns a chain with two agreements whose first periods have ended, and their offers.
fn two_agreements() -> (Deal, [Offer; 2]) {
    let first = Deal::new(1).started();
    let earlier = first.offer.clone();
    let mut deal = first.with(|offer| offer.annexRoot = B256::repeat_byte(2)).started();
    deal.run_to(0, Stage::Open);
    let later = deal.offer.clone();
    (deal, [earlier, later])
}

fn step(gas: u32, call: &impl SolCall) -> abi::Step {
    abi::Step { gasLimit: gas, input: call.abi_encode().into() }
}

/// Returns a party's statement of 80 wei.
fn statement(deal: &Deal, offer: &Offer, party: Address) -> abi::Step {
    let offer = offer.clone();
    let statement = deal.bill(0, &[(80, 0)]);
    step(700_000, &abi::stateCall { offer, period: 0, party, stage: Stage::Open, statement, basis: Bytes::new() })
}

fn send(deal: &mut Deal, from: Address, steps: Vec<abi::Step>) -> Result<Vec<bool>, Failure> {
    deal.pay(from, U256::ZERO, &abi::multicallCall { steps })
}

#[test]
fn a_step_that_reverts_or_runs_out_of_gas_does_not_affect_the_others() {
    let (mut deal, offers) = two_agreements();
    let steps = offers.iter().map(|offer| statement(&deal, offer, SUPPLIER)).collect();
    assert_eq!(send(&mut deal, SUPPLIER, steps), Ok(vec![true, true]));

    let [first, second] = offers.each_ref().map(|offer| statement(&deal, offer, CUSTOMER));
    let starved = abi::Step { gasLimit: 30_000, ..first.clone() };
    // The second copy of a statement loses the race to the first.
    let steps = vec![starved, first.clone(), first, second];
    assert_eq!(send(&mut deal, CUSTOMER, steps), Ok(vec![false, true, false, true]));
    assert_eq!(Vec::from_iter(deal.events::<abi::Settled>().iter().map(|it| it.id)), [1, 2]);
    assert_eq!(deal.credits(PARTIES), [2 * (80 + DEPOSIT), 2 * (20 + DEPOSIT)]);
}

#[test]
fn a_step_has_only_the_rights_of_the_caller_and_no_value() {
    let (mut deal, [offer, _]) = two_agreements();
    deal.set_agent(SUPPLIER, GATEWAY);
    let own = statement(&deal, &offer, SUPPLIER);
    let foreign = statement(&deal, &offer, CUSTOMER);
    assert_eq!(send(&mut deal, GATEWAY, vec![foreign, own]), Ok(vec![false, true]));

    // Otherwise each step would see the same value, and one payment would fund many agreements.
    assert!(deal.pay(CUSTOMER, U256::ONE, &abi::multicallCall { steps: Vec::new() }).is_err());
}

#[test]
fn a_multicall_without_the_gas_for_a_step_reverts_instead_of_skipping_it() {
    let (mut deal, offers) = two_agreements();
    let steps = Vec::from_iter(offers.iter().map(|offer| statement(&deal, offer, SUPPLIER)));
    deal.harness.gas_limit = 700_000;
    fails(send(&mut deal, SUPPLIER, steps.clone()), &abi::StepGasMissing { index: U256::ZERO });
    deal.harness.gas_limit = 1_500_000;
    assert_eq!(send(&mut deal, SUPPLIER, steps), Ok(vec![true, true]));
}

#[test]
fn the_gas_that_an_agent_reserves_is_enough_if_every_step_uses_up_its_limit() {
    let (mut deal, [offer, _]) = two_agreements();
    let starved = abi::Step { gasLimit: 10_000, ..statement(&deal, &offer, SUPPLIER) };
    for count in [2, 8] {
        // `reserved_gas` in `private/sync/src/sender/group.rs` has these numbers.
        deal.harness.gas_limit = count as u64 * (10_000 + 10_000 / 63 + 20_000 + 40 * starved.input.len() as u64);
        assert_eq!(send(&mut deal, SUPPLIER, vec![starved.clone(); count]), Ok(vec![false; count]));
    }
}
