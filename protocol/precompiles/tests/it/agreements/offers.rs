//! Offers, consents, funding and notices.
use super::*;

#[test]
fn an_agreement_starts_with_the_last_consent() {
    let mut deal = Deal::new(1).private(OPERATOR);
    // One policy lacks a party, and the other has the wrong role.
    deal.set_policy(ARBITER, &[CUSTOMER], 0);
    deal.set_policy(REFEREE, &PARTIES, ROLE_ARBITER);
    deal.propose(1).unwrap();
    assert_eq!(deal.view(&abi::awaitedCall { offer: deal.offer.clone() }), [CUSTOMER, ARBITER, REFEREE, OPERATOR]);
    fails(deal.consent(GATEWAY), &abi::WrongRole { account: GATEWAY });
    fails(deal.accept(SUPPLIER, 1), &abi::WrongRole { account: SUPPLIER });
    deal.consent(ARBITER).unwrap();
    deal.accept(CUSTOMER, 1).unwrap();
    deal.consent(REFEREE).unwrap();
    fails(deal.proceed(0), &abi::ConsentMissing { account: OPERATOR });
    assert!(deal.readers().is_empty());
    deal.set_policy(OPERATOR, &PARTIES, ROLE_OWNER);
    deal.proceed(0).unwrap();
    assert_eq!((deal.agreement().phase, deal.readers().len()), (Phase::Active, 2));
}

/// Returns the claims of a review, given as topics and groups.
fn claiming(block: u64, claims: &[(u8, u32)]) -> Reviewed {
    let claims = claims.iter().map(|&(topic, group)| Claim { topic: FixedBytes::repeat_byte(topic), group }).collect();
    Reviewed { blockNumber: block, claims }
}

/// Lets the customer sign an offer for one period from some seconds after the start.
fn purchase(deal: &mut Deal, proposer: Address, seconds: u64, reviewed: Reviewed) -> Sent {
    deal.drafts += 1;
    deal.offer.proposer = proposer;
    deal.offer.timing = Timing { expiry: START + 100 + deal.drafts, ..offer(START + seconds, 1).timing };
    deal.propose_reviewed(reviewed.clone(), 1)?;
    if proposer == CUSTOMER {
        return Ok(());
    }
    let value = deal.offer.funding(CUSTOMER, 0, 1).value;
    let call = abi::acceptCall { offer: deal.offer.clone(), periods: 1, reviewed };
    deal.pay(CUSTOMER, value, &call).map(drop)
}

#[test]
fn a_customer_signs_no_second_offer_for_the_same_time_that_its_review_has_not_seen() {
    for [first, second] in [[CUSTOMER, CUSTOMER], [SUPPLIER, SUPPLIER], [CUSTOMER, SUPPLIER], [SUPPLIER, CUSTOMER]] {
        let mut deal = Deal::new(1);
        let block = deal.harness.block().0;
        deal.block(1);

        // Offers that are prepared in advance pass if their times only touch, in any order.
        for seconds in [PERIOD, 2 * PERIOD, 0] {
            purchase(&mut deal, first, seconds, claiming(block, &[(1, 0), (2, 0)])).unwrap();
        }
        // The second offer shares only one of its devices.
        for (seconds, id) in [(PERIOD, 1), (3 * PERIOD - 1, 2), (0, 3)] {
            fails(
                purchase(&mut deal, second, seconds, claiming(block, &[(3, 0), (2, 0)])),
                &abi::OutdatedReview { id },
            );
        }
        purchase(&mut deal, second, PERIOD, claiming(block + 1, &[(2, 0)])).unwrap();
        purchase(&mut deal, second, PERIOD, claiming(block, &[(3, 0)])).unwrap();
    }
}

#[test]
fn offers_of_one_group_are_signed_at_once_for_constant_gas_and_exclude_all_other_groups() {
    let mut deal = Deal::new(1);
    let block = deal.harness.block().0;
    deal.block(1);
    let mut gas = Vec::new();
    for device in 1..=20 {
        let seconds = if device == 1 { 0 } else { PERIOD };
        purchase(&mut deal, CUSTOMER, seconds, claiming(block, &[(0, 1), (device, 0)])).unwrap();
        gas.push(deal.harness.gas_used);
    }
    // Reading even one more purchase would cost 2,100 gas.
    assert!(gas[19].abs_diff(gas[2]) < 2_100, "{gas:?}");
    for (seconds, group) in [(0, 0), (PERIOD, 0), (PERIOD, 2)] {
        fails(purchase(&mut deal, CUSTOMER, seconds, claiming(block, &[(0, group)])), &abi::OutdatedReview { id: 20 });
    }
    purchase(&mut deal, CUSTOMER, PERIOD, claiming(block + 1, &[(0, 0)])).unwrap();
    fails(purchase(&mut deal, CUSTOMER, PERIOD, claiming(block, &[(0, 1)])), &abi::OutdatedReview { id: 21 });
}

#[test]
fn a_customer_signs_no_amendment_and_offer_for_one_device_at_once() {
    for proposer in PARTIES {
        let mut deal = Deal::new(3).started();
        let block = deal.harness.block().0;
        deal.block(1);
        let current = deal.offer.clone();
        let amendment = deal.draft(proposer, |_| {});
        let cost = deal.cost(&amendment, CUSTOMER, ALL);
        if proposer == SUPPLIER {
            deal.amend(&amendment).unwrap();
        }
        let sign = |deal: &mut Deal, reviewed: Reviewed| {
            let offer = amendment.clone();
            let periods = cost.funded;
            if proposer == SUPPLIER {
                return deal.pay(CUSTOMER, cost.value, &abi::acceptCall { offer, periods, reviewed }).map(drop);
            }
            let call = abi::amendCall { current: current.clone(), offer, periods, annex: Bytes::new(), reviewed };
            deal.pay(CUSTOMER, cost.value, &call).map(drop)
        };

        purchase(&mut deal, CUSTOMER, PERIOD, claiming(block, &[(1, 0)])).unwrap();
        fails(sign(&mut deal, claiming(block, &[(1, 0)])), &abi::OutdatedReview { id: 2 });
        sign(&mut deal, claiming(block, &[(2, 0)])).unwrap();
        fails(purchase(&mut deal, CUSTOMER, PERIOD, claiming(block, &[(2, 0)])), &abi::OutdatedReview { id: 1 });
    }
}

#[test]
fn only_a_referee_that_signs_for_the_customer_claims_a_device_for_it() {
    let mut deal = Deal::new(3).started();
    let block = deal.harness.block().0;
    deal.block(1);
    let amendment = deal.suggest(SUPPLIER, |_| {});
    let consent = |topic: u8| abi::consentCall { offer: amendment.clone(), reviewed: claiming(block, &[(topic, 0)]) };

    deal.send(ARBITER, &consent(1)).unwrap();
    purchase(&mut deal, CUSTOMER, PERIOD, claiming(block, &[(1, 0)])).unwrap();
    fails(deal.send(REFEREE, &consent(1)), &abi::OutdatedReview { id: 2 });
    deal.send(REFEREE, &consent(2)).unwrap();
    fails(purchase(&mut deal, CUSTOMER, PERIOD, claiming(block, &[(2, 0)])), &abi::OutdatedReview { id: 1 });
}

#[test]
fn the_member_of_a_contract_reads_even_after_revoking_it() {
    let mut deal = Deal::new(3).private(SUPPLIER);
    // This wallet forwards every call and its value to the Agreements contract.
    let code = "75365f5f375f5f365f346171055af16014575f5ffd5b005f526016600af3";
    let wallet = deal.harness.deploy(CUSTOMER, code, &[]).unwrap();
    deal.offer.customer = wallet;
    deal.set_policy(ARBITER, &[wallet], ROLE_ARBITER);
    deal.set_policy(REFEREE, &[wallet], ROLE_REFEREE);
    deal.propose(1).unwrap();
    let accept = abi::acceptCall { offer: deal.offer.clone(), periods: 3, reviewed: Default::default() };
    deal.harness.send(CUSTOMER, wallet, deal.offer.funding(wallet, 0, 3).value, &accept).unwrap();
    let customer = |periods| (2, START, START + periods * PERIOD + 1);
    assert_eq!(deal.readers(), [customer(3)]);

    members::send(&mut deal.harness, CUSTOMER, &IGovernance::revokeAccountCall { account: wallet }).unwrap();
    deal.block(PERIOD);
    deal.give_notice(SUPPLIER).unwrap();
    assert_eq!(deal.readers(), [customer(2)]);
}

#[test]
fn an_offer_that_never_starts_returns_everything_once() {
    let mut deal = Deal::new(2).with(|offer| (offer.arbiter, offer.money.maxCredit) = (OPERATOR, 30));
    deal.propose(1).unwrap();
    deal.block(10);
    deal.accept(CUSTOMER, 2).unwrap();
    fails(deal.decline(GATEWAY), &abi::WrongRole { account: GATEWAY });
    deal.block(1);
    fails(deal.consent(OPERATOR), &abi::OfferExpired { expiry: START + 10 });
    deal.decline(GATEWAY).unwrap();
    fails(deal.decline(SUPPLIER), &abi::WrongPhase { phase: Phase::Canceled });
    assert_eq!(deal.credits(PARTIES), [30 + 2 * DEPOSIT, 200 + 2 * DEPOSIT]);
}

#[test]
fn an_offer_cannot_be_forged_changed_or_revived() {
    let mut deal = Deal::new(1);
    let forged =
        abi::proposeCall { offer: deal.offer.clone(), periods: 1, annex: Bytes::new(), reviewed: Default::default() };
    fails(deal.send(CUSTOMER, &forged), &abi::WrongRole { account: CUSTOMER });
    fails(deal.send(SUPPLIER, &forged), &abi::WrongValue { expected: U256::from(DEPOSIT) });
    deal.propose(1).unwrap();
    assert_eq!(deal.view(&abi::idOfCall { offerHash: deal.offer.offer_hash() }), 1);
    deal.offer.money.maxCharge -= 1;
    fails(deal.accept(CUSTOMER, 1), &abi::WrongPhase { phase: Phase::None });
    deal.offer.money.maxCharge += 1;
    deal.decline(CUSTOMER).unwrap();
    fails(deal.propose(1), &abi::DuplicateOffer { id: 1 });
    assert_eq!(deal.credits(PARTIES), [DEPOSIT, 0]);
}

#[test]
fn a_period_is_the_last_unless_the_next_is_funded_before_its_end() {
    let mut deal = Deal::new(3);
    deal.propose(1).unwrap();
    for periods in [0, 4] {
        fails(deal.accept(CUSTOMER, periods), &abi::InvalidPeriodCount { minimum: 1, maximum: 3 });
    }
    deal.accept(CUSTOMER, 1).unwrap();
    deal.block(PERIOD - 1);
    deal.fund(CUSTOMER, 2).unwrap();
    deal.block(PERIOD + 1);
    fails(deal.fund(CUSTOMER, 3), &abi::LastPeriodOver { end: deal.end(1) });
    fails(deal.proceed(2), &abi::UnknownPeriod { period: 2 });
    deal.agree_at(0, Stage::Open, &[(60, 0)]);
    deal.agree_at(1, Stage::Open, &[(70, 0)]);
    assert_eq!(deal.credits(PARTIES), [130 + 3 * DEPOSIT, 70 + 3 * DEPOSIT]);
}

#[test]
fn a_notice_keeps_the_running_period() {
    for (seconds, periods, refund) in [(PERIOD - 1, 1, 200), (PERIOD, 2, 100)] {
        let mut deal = Deal::new(3).started();
        deal.block(seconds);
        fails(deal.decline(SUPPLIER), &abi::WrongPhase { phase: Phase::Active });
        fails(deal.give_notice(GATEWAY), &abi::WrongRole { account: GATEWAY });
        deal.give_notice(SUPPLIER).unwrap();
        assert_eq!(deal.credits(PARTIES), [0, refund]);
        fails(deal.fund(CUSTOMER, periods + 1), &abi::InvalidPeriodCount { minimum: periods + 1, maximum: periods });
    }
}

#[test]
fn reading_rights_follow_the_funded_periods_and_the_dispute() {
    // Version 3 also shares the offer's margin of 3 seconds outside the agreement's time.
    check_reading_rights(pervade_contracts::Rules::V3, 3);
    check_reading_rights(pervade_contracts::Rules::LATEST, 0);
}

fn check_reading_rights(rules: &pervade_contracts::Rules, outside: u64) {
    let mut deal = Deal::under(rules, 4).private(SUPPLIER);
    let customer = |periods| (2, START - outside, START + periods * PERIOD + 1 + outside);
    deal.propose(1).unwrap();
    deal.accept(CUSTOMER, 3).unwrap();
    assert_eq!(deal.readers(), [customer(3)]);
    deal.fund(CUSTOMER, 4).unwrap();
    assert_eq!(deal.readers(), [customer(4)]);
    deal.block(2 * PERIOD);
    deal.give_notice(SUPPLIER).unwrap();
    deal.agree(0, &Statement { billedUntil: START + 15, ..deal.bill(0, &[(1, 0)]) });
    deal.run_to(1, Stage::Disputed);
    assert_eq!(deal.readers(), [customer(3), (3, START + 12, START + 2 * PERIOD + 4)]);
    deal.agree_at(1, Stage::Disputed, &[(1, 0)]);
    assert_eq!(deal.readers(), [customer(3)]);
    deal.agree_at(2, Stage::Open, &[(1, 0)]);
    assert!(deal.readers().is_empty());
}

#[test]
fn a_notice_respects_the_minimum_term_and_the_notice_period() {
    // The periods end after 20, 40, 60, 80 and 100 seconds.
    for (term, notice, seconds, periods) in
        [(60, 0, 0, 3), (61, 0, 0, 4), (60, 0, 60, 4), (0, 30, 10, 2), (0, 30, 11, 3), (60, 30, 31, 4), (0, 30, 99, 5)]
    {
        for party in PARTIES {
            let bound =
                |offer: &mut Offer| (offer.timing.minimumEnd, offer.timing.noticeSeconds) = (START + term, notice);
            let mut deal = Deal::new(5).with(bound).started();
            deal.block(seconds);
            deal.give_notice(party).unwrap();
            assert_eq!(deal.events::<abi::NoticeGiven>(), [abi::NoticeGiven { id: 1, party, periods }]);
            assert_eq!(deal.offer.bound_periods(deal.now() + 1, deal.now()), periods);
            assert_eq!(
                (deal.agreement().periods, deal.credits(PARTIES)),
                (periods, [0, 500 - 100 * u128::from(periods)])
            );
        }
    }
}

#[test]
fn a_party_cannot_evade_the_minimum_term_or_the_notice_by_not_funding() {
    let mut deal = Deal::new(5).with(|offer| offer.timing.minimumEnd = START + 3 * PERIOD);
    let too_few = abi::InvalidPeriodCount { minimum: 3, maximum: 5 };
    deal.propose(1).unwrap();
    fails(deal.accept(CUSTOMER, 2), &too_few);
    deal.accept(CUSTOMER, 3).unwrap();
    let offer = deal.suggest(SUPPLIER, |offer| offer.money.maxCharge = 90);
    fails(
        deal.send(CUSTOMER, &abi::acceptCall { offer: offer.clone(), periods: 2, reviewed: Default::default() }),
        &too_few,
    );
    deal.sign_as(CUSTOMER, &offer, 3).unwrap();
    assert_eq!((deal.agreement().periods, deal.credits(PARTIES)), (3, [0, 30]));

    let mut deal = Deal::new(5).with(|offer| offer.timing.noticeSeconds = 30);
    deal.propose(1).unwrap();
    fails(deal.accept(CUSTOMER, 1), &abi::InvalidPeriodCount { minimum: 2, maximum: 5 });
    deal.accept(CUSTOMER, 2).unwrap();
    deal.block(9);
    deal.fund(CUSTOMER, 3).unwrap();
    // From now on, the supplier can rely on the end after 60 seconds.
    deal.block(21);
    fails(deal.fund(CUSTOMER, 4), &abi::LastPeriodOver { end: START + 30 });
}
