//! Amendments that correct a settled bill.
use super::*;
use abi::AmendmentFault::{Correction, Decided, LumpSums, NotPending};

/// Returns an agreement on account that has ended with a bill of 80. A period can cost from -10 to 100.
fn billed() -> Deal {
    let deal = Deal::new(1).with(on_account);
    let mut deal =
        deal.with(|offer| (offer.payees, offer.money.maxCredit) = (vec![SUPPLIER, PAYEE, OPERATOR], 10)).started();
    deal.agree_at(0, Stage::Open, &[(80, 0), (0, 0), (0, 0)]);
    deal
}

#[test]
fn the_debtor_pays_a_correction_with_its_signature_even_after_the_end() {
    for periods in [1, 2] {
        let mut deal = Deal::new(periods).in_tokens().started();
        deal.agree_at(0, Stage::Open, &[(80, 0)]);
        let balance = deal.agreement().customerBalance;
        deal.change(|offer| correction(offer, 0, &[-30]));
        assert_eq!((deal.outcome(0), deal.credits(PARTIES)), (Some(50), [80, 50]));
        deal.change(|offer| correction(offer, 0, &[5]));
        assert_eq!((deal.outcome(0), deal.credits(PARTIES)), (Some(55), [85, 50]));
        assert_eq!(deal.agreement().customerBalance, balance);
        let locked = deal.balance(AGREEMENTS_ADDRESS, deal.offer.money.token);
        assert_eq!(locked.unsigned_abs(), 85 + 50 + balance);
    }
}

#[test]
fn only_a_settled_period_is_corrected_and_an_ended_agreement_takes_nothing_else() {
    let mut deal = Deal::new(1).started();
    let held = deal.agree_at(0, Stage::Closed, &[(10, 40)]);
    let early = deal.draft(SUPPLIER, |offer| correction(offer, 0, &[5]));
    fails(deal.amend(&early), &invalid(Correction));
    let fee = deal.suggest(SUPPLIER, |offer| offer.amendment.lumpSums = vec![5]);
    deal.share(REFEREE, 0, &held, &[0]).unwrap();
    fails(deal.sign(&fee), &invalid(Correction));
    let revival = deal.draft(SUPPLIER, |offer| {
        correction(offer, 0, &[5]);
        one_more_period(offer);
    });
    fails(deal.amend(&revival), &invalid(Decided));
    deal.amend(&early).unwrap();
}

#[test]
fn both_parties_can_correct_the_fee_of_a_canceled_agreement_but_not_revive_it() {
    let mut deal = Deal::new(1).in_tokens().started();
    let stale = deal.suggest(CUSTOMER, |offer| offer.amendment.lumpSums = vec![70]);
    deal.change(|offer| (offer.timing.earlyEnd, offer.amendment.lumpSums) = (START, vec![30]));
    assert_eq!((deal.agreement().phase, deal.credits(PARTIES)), (Phase::Ended, [30, 140]));
    let accept = abi::acceptCall { offer: stale, periods: 0, reviewed: Default::default() };
    fails(deal.send(SUPPLIER, &accept), &invalid(NotPending));

    let refund = deal.suggest(CUSTOMER, |offer| offer.amendment.lumpSums = vec![-20]);
    deal.approve(REFEREE, &refund).unwrap();
    assert_eq!(deal.awaited(&refund), [SUPPLIER]);
    deal.sign(&refund).unwrap();
    assert_eq!((deal.agreement().phase, deal.credits(PARTIES)), (Phase::Ended, [30, 160]));
    assert_eq!(deal.balance(AGREEMENTS_ADDRESS, deal.offer.money.token), 190);

    let revival = deal.draft(SUPPLIER, |offer| offer.timing.earlyEnd = 0);
    fails(deal.amend(&revival), &invalid(Decided));
}

#[test]
fn the_referee_corrects_a_bill_only_within_the_periods_limits() {
    for (lump_sums, is_within) in [
        ([20, 0, 0], true),
        ([20, 1, 0], false),
        ([-90, 0, 0], true),
        ([-91, 0, 0], false),
        ([-110, 110, 0], true),
        ([-110, 110, 1], false),
    ] {
        let mut deal = billed();
        let offer = deal.suggest(CUSTOMER, |offer| correction(offer, 0, &lump_sums));
        assert_eq!(deal.view(&abi::pendingOfCall { id: 1 }).byCustomer.refereeCanSign, is_within);
        deal.approve(REFEREE, &offer).unwrap();
        assert_eq!(deal.offer == offer, is_within, "{lump_sums:?}");
    }

    let mut deal = billed();
    for outcome in [95, 95] {
        let offer = deal.suggest(SUPPLIER, |offer| correction(offer, 0, &[15, 0, 0]));
        deal.approve(REFEREE, &offer).unwrap();
        assert_eq!(deal.outcome(0), Some(outcome), "corrections add up");
    }
}

#[test]
fn after_the_time_for_corrections_both_parties_must_sign() {
    for (seconds, is_in_time) in [(CORRECTION, true), (CORRECTION + 1, false)] {
        let mut deal = billed();
        let offer = deal.suggest(CUSTOMER, |offer| correction(offer, 0, &[-30, 0, 0]));
        deal.block(seconds.into());
        assert_eq!(deal.view(&abi::pendingOfCall { id: 1 }).byCustomer.refereeCanSign, is_in_time);
        deal.approve(REFEREE, &offer).unwrap();
        if !is_in_time {
            assert_eq!(deal.outcome(0), Some(80));
            deal.sign(&offer).unwrap();
        }
        assert_eq!(deal.outcome(0), Some(50));
    }
}

#[test]
fn the_referees_correction_is_reported_as_unpaid_and_spares_later_periods() {
    let mut deal = Deal::new(2).in_tokens().started();
    deal.agree_at(0, Stage::Open, &[(80, 0)]);
    let offer = deal.suggest(SUPPLIER, |offer| correction(offer, 0, &[15]));
    deal.approve(REFEREE, &offer).unwrap();
    assert_eq!(deal.events::<abi::Shortfall>(), [abi::Shortfall { id: 1, creditor: SUPPLIER, amount: U256::from(15) }]);
    // Nodes assign a shortfall to the bill that is announced next, because a multicall can pay several bills.
    let signatures = Vec::from_iter(deal.harness.logs.iter().map(|log| log.topics()[0]));
    assert!(signatures.ends_with(&[abi::Shortfall::SIGNATURE_HASH, abi::Amended::SIGNATURE_HASH]));
    assert_eq!((deal.outcome(0), deal.agreement().customerBalance), (Some(95), 100));
    deal.send(SUPPLIER, &abi::recordPaymentCall { offer, period: 0, version: 1, payee: 0, note: String::new() })
        .unwrap();
}

#[test]
fn a_payee_records_the_payment_of_a_lump_sum() {
    let mut deal = billed();
    deal.change(|offer| correction(offer, 0, &[0, 5, 0]));
    let offer = deal.offer.clone();
    let record =
        |version| abi::recordPaymentCall { offer: offer.clone(), period: 0, version, payee: 1, note: String::new() };
    fails(deal.send(PAYEE, &record(2)), &abi::InvalidPaymentRecord {});
    deal.send(PAYEE, &record(1)).unwrap();
    let state = deal.agreement();
    assert_eq!((state.notes, state.notedBlock), (1, deal.harness.block().0));
}

#[test]
fn a_confidential_agreement_publishes_no_lump_sum() {
    let mut deal = Deal::new(1).with(confidential).started();
    deal.agree_at(0, Stage::Open, &[]);
    let open = deal.draft(SUPPLIER, |offer| correction(offer, 0, &[5]));
    fails(deal.amend(&open), &invalid(LumpSums));
    deal.change(|offer| {
        correction(offer, 0, &[]);
        new_items(offer, 0);
    });
}
