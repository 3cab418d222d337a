//! The stages of a period, and who can decide it.
use super::*;
use abi::StatementFault;

#[test]
fn a_statement_from_before_the_closing_cannot_discard_late_readings() {
    let mut deal = Deal::new(1).started();
    let early = deal.bill(0, &[(30, 0)]);
    deal.run_to(0, Stage::Open);
    let incomplete = deal.bill(0, &[(30, 70)]);
    fails(deal.state(SUPPLIER, 0, &incomplete), &abi::InvalidStatement { fault: StatementFault::Early });
    deal.state(SUPPLIER, 0, &early).unwrap();
    deal.run_to(0, Stage::Closed);
    assert_eq!(deal.period(0).closedBlock, deal.harness.block().0);
    deal.state(CUSTOMER, 0, &early).unwrap();
    fails(deal.state_as(SUPPLIER, SUPPLIER, 0, Stage::Open, &early), &abi::WrongPeriodStage { stage: Stage::Closed });
    deal.state(SUPPLIER, 0, &deal.bill(0, &[(90, 0)])).unwrap();
    deal.rule(ARBITER, ARBITER, 0, &deal.bill(0, &[(90, 0)])).unwrap();
    // The supplier gets the 90 of the ruling, and the customer the rest of its escrow of 100.
    assert_eq!(deal.credits(PARTIES), [90, 10]);
}

#[test]
fn only_a_complete_statement_settles_early_and_it_ends_the_agreement() {
    let mut deal = Deal::new(3).started();
    fails(deal.proceed(0), &abi::TooEarly {});
    for statement in [deal.bill(0, &[(80, 0)]), Statement { isComplete: true, ..deal.bill(0, &[(80, 1)]) }] {
        fails(deal.state(SUPPLIER, 0, &statement), &abi::InvalidStatement { fault: StatementFault::Early });
    }
    deal.agree(0, &Statement { isComplete: true, ..deal.bill(0, &[(80, 0)]) });
    assert_eq!((deal.agreement().phase, deal.credits(PARTIES)), (Phase::Ended, [80 + 3 * DEPOSIT, 220 + 3 * DEPOSIT]));
}

#[test]
fn a_period_waits_for_the_previous_ones_arbiter_but_not_for_its_referee() {
    let mut deal = Deal::new(2).started();
    let first = deal.bill(0, &[(10, 40)]);
    let second = deal.bill(1, &[(60, 0)]);
    deal.run_to(1, Stage::Open);
    deal.proceed(1).unwrap();
    deal.run_to(0, Stage::Disputed);
    fails(deal.proceed(1), &abi::EarlierPeriodUndecided { period: 0 });
    fails(deal.state(SUPPLIER, 1, &second), &abi::EarlierPeriodUndecided { period: 0 });
    deal.rule(ARBITER, ARBITER, 0, &first).unwrap();
    deal.proceed(1).unwrap();
    deal.agree(1, &second);
    assert_eq!((deal.outcome(0), deal.outcome(1), deal.credits(PARTIES)), (None, Some(60), [70, 90]));
    deal.share(REFEREE, 0, &first, &[2_500]).unwrap();
    assert_eq!(deal.credits(PARTIES), [80 + DEPOSIT, 120 + DEPOSIT]);
}

#[test]
fn both_parties_can_divide_a_held_amount_but_their_agents_cannot() {
    let mut deal = Deal::new(1).started();
    deal.set_agent(SUPPLIER, AGENT);
    let held = deal.agree_at(0, Stage::Closed, &[(10, 40)]);
    fails(deal.share(AGENT, 0, &held, &[0]), &abi::WrongRole { account: AGENT });
    let other = deal.bill(0, &[(10, 90)]);
    fails(deal.share(REFEREE, 0, &other, &[0]), &abi::InvalidStatement { fault: StatementFault::NotDecided });
    for shares in [&[][..], &[FULL_SHARE + 1], &[0, 0]] {
        fails(deal.share(REFEREE, 0, &held, shares), &abi::InvalidShares {});
    }
    for (party, shares) in [(SUPPLIER, &[7_500][..]), (SUPPLIER, &[]), (CUSTOMER, &[]), (CUSTOMER, &[7_500])] {
        deal.share(party, 0, &held, shares).unwrap();
        assert_eq!(deal.outcome(0), None);
    }
    deal.share(SUPPLIER, 0, &held, &[7_500]).unwrap();
    assert_eq!(deal.outcome(0), Some(40));
}

#[test]
fn the_bearer_of_gaps_loses_a_held_amount_after_the_ruling_time() {
    // 10 are due and 44 held, and the estimate is a quarter of those.
    for (bearer, paid) in [(Bearer::Supplier, 10), (Bearer::Customer, 54), (Bearer::Neither, 21)] {
        let mut deal = Deal::new(2).with(|offer| offer.money.gapBearer = bearer).started();
        let held = deal.agree_at(0, Stage::Closed, &[(10, 44)]);
        (0..14).for_each(|_| deal.block(1));
        fails(deal.settle_by_default(0, &held), &abi::TooEarly {});
        (0..3).for_each(|_| deal.block(1));
        deal.settle_by_default(0, &held).unwrap();
        fails(deal.settle_by_default(0, &held), &abi::WrongPeriodStage { stage: Stage::Settled });
        assert_eq!((deal.outcome(0), held.amounts[0].settled(Decider::Timeout, None)), (Some(paid), paid));
        assert_eq!(deal.credits(PARTIES), [paid, 100 - paid].map(i128::unsigned_abs));
    }
}

#[test]
fn the_estimate_needs_each_party_that_does_not_bear_the_gaps() {
    for (bearer, first) in [(Bearer::Supplier, SUPPLIER), (Bearer::Customer, CUSTOMER)]
        .into_iter()
        .chain(PARTIES.map(|party| (Bearer::Neither, party)))
    {
        let mut deal = Deal::new(2).with(|offer| offer.money.gapBearer = bearer).started();
        let held = deal.agree_at(0, Stage::Closed, &[(10, 44)]);
        fails(deal.accept_estimate(REFEREE, 0, &held), &abi::WrongRole { account: REFEREE });
        deal.accept_estimate(first, 0, &held).unwrap();
        deal.share(first, 0, &held, &[]).unwrap();
        assert_eq!(deal.outcome(0), None);
        deal.accept_estimate(other(first), 0, &held).unwrap();
        if bearer == Bearer::Neither {
            assert_eq!(deal.outcome(0), None, "the first party has retracted");
            deal.accept_estimate(first, 0, &held).unwrap();
        }
        assert_eq!(deal.events::<abi::Settled>()[0].decider, Decider::Estimate);
        assert_eq!(deal.credits(PARTIES), [21, 79]);
    }
}

#[test]
fn a_new_bearer_does_not_bear_the_gaps_of_a_decided_period() {
    let mut deal = Deal::new(2).started();
    let first = deal.agree_at(0, Stage::Closed, &[(0, 100)]);
    deal.change(|offer| offer.money.gapBearer = Bearer::Customer);
    let second = deal.agree_at(1, Stage::Closed, &[(0, 100)]);
    deal.accept_estimate(SUPPLIER, 0, &first).unwrap();
    deal.accept_estimate(SUPPLIER, 1, &second).unwrap();
    assert_eq!((deal.outcome(0), deal.outcome(1)), (None, Some(25)));
}

#[test]
fn replacing_an_agent_voids_its_statement() {
    let mut deal = Deal::new(1).started();
    let lie = deal.bill(0, &[(0, 0)]);
    deal.set_agent(SUPPLIER, AGENT);
    deal.run_to(0, Stage::Closed);
    deal.state_as(AGENT, SUPPLIER, 0, Stage::Closed, &lie).unwrap();
    deal.set_agent(SUPPLIER, AGENT);
    assert_eq!(deal.view(&abi::statementOfCall { id: 1, party: SUPPLIER }).statement, lie.statement_hash());
    deal.set_agent(SUPPLIER, Address::ZERO);
    fails(deal.state_as(AGENT, SUPPLIER, 0, Stage::Closed, &lie), &abi::NotAgent { account: SUPPLIER });
    deal.state(CUSTOMER, 0, &lie).unwrap();
    deal.state(SUPPLIER, 0, &deal.bill(0, &[(90, 0)])).unwrap();
    assert_eq!(deal.period(0).stage, Stage::Disputed);
}

#[test]
fn only_the_current_validators_count() {
    let mut deal = Deal::new(1).with(|offer| offer.arbiter = Address::ZERO).started();
    let lie = deal.bill(0, &[(0, 0)]);
    let truth = deal.bill(0, &[(90, 0)]);
    let old = deal.validators.clone();
    deal.run_to(0, Stage::Disputed);
    let mut paid: Vec<_> = old.iter().map(|key| deal.balance(*key, Address::ZERO)).collect();
    paid.sort_unstable();
    assert_eq!(paid, [3, 3, 4, 4]);
    deal.rule(old[0], old[0], 0, &lie).unwrap();
    (0..4).for_each(|index| deal.replace_validator(index));
    fails(deal.rule(old[1], old[1], 0, &lie), &abi::WrongRole { account: old[1] });
    for (index, statement) in [(0, &lie), (0, &lie), (1, &truth), (2, &truth)] {
        assert_eq!(deal.outcome(0), None);
        deal.rule(deal.validators[index], deal.validators[index], 0, statement).unwrap();
    }
    assert_eq!(deal.outcome(0), Some(90));
}

#[test]
fn exactly_a_third_of_the_power_and_a_replaced_agent_decide_nothing() {
    let mut deal = Deal::new(1).with(|offer| offer.arbiter = Address::ZERO).started();
    let lie = deal.bill(0, &[(0, 0)]);
    let keys = deal.validators.clone();
    deal.run_to(0, Stage::Disputed);
    deal.govern(Action::SetValidator, (keys[3], Bytes::new(), 0u64).abi_encode_params(), None);
    deal.set_agent(keys[0], AGENT);
    deal.rule(AGENT, keys[0], 0, &lie).unwrap();
    deal.set_agent(keys[0], Address::ZERO);
    deal.rule(keys[1], keys[1], 0, &lie).unwrap();
    assert_eq!(deal.outcome(0), None);
}

#[test]
fn a_confidential_agreement_settles_without_any_amount() {
    let mut deal = Deal::new(1).with(confidential).started();
    deal.run_to(0, Stage::Disputed);
    let open = deal.bill(0, &[(1, 0)]);
    let held = Statement { isHeld: true, ..deal.bill(0, &[]) };
    fails(deal.state(SUPPLIER, 0, &open), &abi::InvalidStatement { fault: StatementFault::Amounts });
    deal.rule(ARBITER, ARBITER, 0, &held).unwrap();
    deal.share(REFEREE, 0, &held, &[1_234]).unwrap();
    let settled = deal.events::<abi::Settled>().remove(0);
    assert_eq!((settled.shares, settled.amounts.len()), (vec![1_234], 0));
    assert_eq!((deal.outcome(0), deal.period(0).statement), (Some(0), held.statement_hash()));
}

#[test]
fn another_contract_acts_on_the_outcome() {
    for (paid, bonus) in [(100, 5), (99, 0)] {
        let mut deal = Deal::new(1).started();
        let code = include_str!("../../../../../tests/contracts/DeliveryBonus.hex");
        deal.harness.transact(CUSTOMER, OPERATOR.create(0), U256::from(5), Bytes::new()).unwrap();
        let contract = deal.harness.deploy(OPERATOR, code, &(PAYEE, 1u64, 100i128).abi_encode_params()).unwrap();
        let release = Bytes::copy_from_slice(&keccak256("release()")[..4]);
        deal.harness.transact(PAYEE, contract, U256::ZERO, release.clone()).unwrap_err();
        deal.agree_at(0, Stage::Open, &[(paid, 0)]);
        deal.harness.transact(PAYEE, contract, U256::ZERO, release).unwrap();
        assert_eq!([PAYEE, OPERATOR].map(|account| deal.balance(account, Address::ZERO)), [bonus, 5 - bonus]);
    }
}
