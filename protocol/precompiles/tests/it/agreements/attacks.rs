//! The attacks that have worked on earlier escrows, one at a time. The terms owe 80 of 100.
use super::*;
use pervade_contracts::ISettlement;

const OWED: &[(i128, u128)] = &[(80, 0)];

fn shipment() -> Deal {
    Deal::new(1).private(SUPPLIER).started()
}

#[test]
fn no_member_can_revoke_the_contract() {
    let mut deal = shipment();
    let account = AGREEMENTS_ADDRESS;
    for admin in PARTIES {
        let revoked = members::send(&mut deal.harness, admin, &IGovernance::revokeAccountCall { account });
        fails(revoked.map(drop), &IGovernance::NotMemberAccount { account });
    }
    deal.agree_at(0, Stage::Disputed, OWED);
    // The supplier gets the 80 that are owed, and the customer the rest of its escrow of 100.
    assert_eq!(deal.credits(PARTIES), [80, 20]);
}

#[test]
fn an_owner_cannot_block_a_dispute_by_retiring_its_stream_or_being_expelled() {
    let mut deal = shipment();
    let stream = deal.offer.streams[0].stream;
    fails(deal.things(SUPPLIER, &IThings::retireCall { thing: stream }), &ISettlement::UnderAgreement { stream });
    deal.govern(Action::ExpelMember, members::expulsion("carrier"), None);
    deal.run_to(0, Stage::Disputed);
    deal.rule(ARBITER, ARBITER, 0, &deal.bill(0, OWED)).unwrap();
    assert_eq!(deal.credits(PARTIES), [80, 20]);

    // The expelled member can send no transaction, but anyone can have its credit paid to it.
    let before = deal.balance(SUPPLIER, Address::ZERO);
    deal.send(GATEWAY, &abi::withdrawCall { account: SUPPLIER, token: Address::ZERO, to: SUPPLIER }).unwrap();
    assert_eq!(deal.balance(SUPPLIER, Address::ZERO), before + 80);
}

#[test]
fn neither_a_halt_nor_one_proposer_can_close_a_period_before_the_backlog() {
    let disturbances: [fn(&mut Deal); 2] = [
        |deal| [70, 5, 5, 5, 5, 5, 5].into_iter().for_each(|seconds| deal.block(seconds)),
        |deal| (0..=100).for_each(|block| deal.block_of(block / 100, 5)),
    ];
    for disturb in disturbances {
        let mut deal = shipment();
        deal.run_to(0, Stage::Open);
        deal.proceed(0).unwrap();
        disturb(&mut deal);
        fails(deal.proceed(0), &abi::TooEarly {});
        deal.run_to(0, Stage::Closed);
    }
}

#[test]
fn a_deadline_passes_only_after_the_transactions_of_the_honest_block() {
    let mut deal = shipment();
    let held = deal.agree_at(0, Stage::Closed, &[(10, 40)]);
    // The ruling time of 15 seconds ends with the block of the censoring validator 0.
    [1, 2, 0].into_iter().for_each(|validator| deal.block_of(validator, 5));
    deal.start_block(1, 5);
    fails(deal.settle_by_default(0, &held), &abi::TooEarly {});
    deal.end_block();
    deal.settle_by_default(0, &held).unwrap();
}

#[test]
fn a_denied_breach_and_a_silent_party_go_to_the_arbiter() {
    for (honest, hostile, lie) in
        [(CUSTOMER, SUPPLIER, Some(100)), (CUSTOMER, SUPPLIER, None), (SUPPLIER, CUSTOMER, None)]
    {
        let mut deal = shipment();
        let truth = deal.bill(0, OWED);
        deal.run_to(0, Stage::Closed);
        deal.state(honest, 0, &truth).unwrap();
        fails(deal.rule(ARBITER, ARBITER, 0, &truth), &abi::WrongPeriodStage { stage: Stage::Closed });
        if let Some(due) = lie {
            deal.state(hostile, 0, &deal.bill(0, &[(due, 0)])).unwrap();
        }
        deal.run_to(0, Stage::Disputed);
        (0..20).for_each(|_| deal.block(5));
        fails(deal.proceed(0), &abi::WrongPeriodStage { stage: Stage::Disputed });
        assert_eq!(deal.credits(PARTIES), [0, 0], "an absent arbiter rewards no one");
        deal.rule(ARBITER, ARBITER, 0, &truth).unwrap();
        assert_eq!(deal.credits(PARTIES), [80, 20]);
    }
}

#[test]
fn a_false_dispute_holds_up_no_other_agreement_on_the_same_device() {
    let mut deal = shipment();
    deal.run_to(0, Stage::Disputed);
    let readers = deal.readers();
    deal.offer.timing.expiry = deal.now();
    let mut deal = deal.started();
    deal.agree_at(0, Stage::Open, OWED);
    assert_eq!((deal.credits(PARTIES), deal.readers()), ([80 + DEPOSIT, 20 + DEPOSIT], readers));
}

#[test]
fn no_one_speaks_for_another_account_not_even_with_a_key_of_its_member() {
    let neutrality = abi::InvalidOffer { fault: abi::OfferFault::Neutrality };
    fails(Deal::new(1).with(|offer| offer.arbiter = SUPPLIER).propose(1), &neutrality);
    fails(Deal::new(1).with(|offer| offer.referee = CUSTOMER).propose(1), &neutrality);
    let mut deal = shipment();
    let lie = deal.bill(0, &[(0, 0)]);
    deal.run_to(0, Stage::Disputed);
    for account in [GATEWAY, CUSTOMER, REFEREE, deal.validators[0]] {
        fails(deal.rule(account, ARBITER, 0, &lie), &abi::NotAgent { account: ARBITER });
        fails(deal.rule(account, account, 0, &lie), &abi::WrongRole { account });
        fails(deal.state_as(account, SUPPLIER, 0, Stage::Disputed, &lie), &abi::NotAgent { account: SUPPLIER });
    }
}

#[test]
fn changing_the_agent_allows_no_flood_of_statements() {
    let mut deal = shipment();
    let lie = deal.bill(0, &[(100, 0)]);
    for stage in [Stage::Open, Stage::Closed] {
        deal.run_to(0, stage);
        for agent in 1..=16 {
            deal.state(SUPPLIER, 0, &lie).unwrap();
            deal.set_agent(SUPPLIER, Address::repeat_byte(agent));
        }
        fails(deal.state(SUPPLIER, 0, &lie), &abi::TooManyStatements {});
        let remaining = PARTIES.map(|party| deal.view(&abi::statementOfCall { id: deal.id, party }).remaining > 0);
        assert_eq!(remaining, [false, true]);
    }
}

#[test]
fn evidence_cannot_be_erased_until_the_held_amount_is_divided() {
    let mut deal = shipment();
    let stream = deal.offer.streams[0].stream;
    let held = deal.agree_at(0, Stage::Closed, &[(0, 100)]);
    deal.block(365 * 86_400);
    let erase = IPrivateStreams::eraseCall { stream, device: B256::ZERO, firstDay: 0, lastDay: u32::MAX };
    deal.things(SUPPLIER, &erase).unwrap();
    let complete = IPrivateStreams::completeErasureCall { stream, erasure: 1 };
    fails(deal.things(SUPPLIER, &complete), &ISettlement::UnderAgreement { stream });
    deal.share(REFEREE, 0, &held, &[8_000]).unwrap();
    deal.things(SUPPLIER, &complete).unwrap();
}

/// The supplier shows a batch to the customer, and keeps it from the arbiter, which then rules a higher amount. That
/// works with a device that does not sign, or within a bill's inexactness, and it used to cost the customer a fee.
#[test]
fn an_honest_customer_that_the_ruling_contradicts_pays_only_half_of_the_costs() {
    for ruled in [100, 81] {
        let mut deal = Deal::new(2).private(SUPPLIER).started();
        deal.set_agent(ARBITER, AGENT);
        let ruling = Statement { isComplete: true, ..deal.bill(0, &[(ruled, 0)]) };
        deal.run_to(0, Stage::Closed);
        deal.state(CUSTOMER, 0, &deal.bill(0, OWED)).unwrap();
        deal.state(SUPPLIER, 0, &ruling).unwrap();
        deal.rule(AGENT, ARBITER, 0, &ruling).unwrap();
        assert_eq!(deal.credits(PARTIES), [ruled, 200 - ruled].map(|part| part.unsigned_abs() + DEPOSIT));
        // The arbiter earns twice the `DEPOSIT`.
        assert_eq!(deal.balance(AGENT, Address::ZERO), 14);
    }
}
