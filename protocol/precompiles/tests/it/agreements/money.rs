//! Balances, tokens and agreements on account.
use super::*;

#[test]
fn the_amount_nearest_to_zero_is_paid_before_a_ruling() {
    let accounts = [SUPPLIER, CUSTOMER, PAYEE];
    let cases = [((20, 30), [50, 50, 20], [50, 65, 35]), ((-40, 30), [10, 110, 0], [25, 125, 0])];
    for (amount, before, after) in cases.into_iter().chain([((-10, 30), [40, 80, 0], [50, 95, 5])]) {
        let deal = Deal::new(1).in_tokens();
        let mut deal = deal.with(|offer| (offer.payees, offer.money.maxCredit) = (vec![PAYEE], 50)).started();
        let held = deal.agree_at(0, Stage::Closed, &[amount]);
        assert_eq!(deal.credits(accounts), before);
        deal.share(REFEREE, 0, &held, &[5_000]).unwrap();
        assert_eq!(deal.credits(accounts), after);
    }
}

#[test]
fn a_reserve_stays_for_the_time_that_a_bill_leaves_to_the_next() {
    let mut deal = Deal::new(3).in_tokens().with(|offer| offer.money.maxCredit = 20).started();
    let reserving = |bill| Statement { supplierReserve: 5, customerReserve: 70, ..bill };
    deal.run_to(0, Stage::Open);
    deal.agree(0, &reserving(deal.bill(0, &[(10, 0)])));
    // The supplier gets 10 and 15 of its own 20. The customer gets what 10 and 70 leave of its 100.
    assert_eq!(deal.credits(PARTIES), [25, 20]);
    deal.agree_at(1, Stage::Open, &[(170, 0)]);
    assert_eq!(deal.credits(PARTIES), [25 + 170 + 5 + 20, 20]);
    deal.run_to(2, Stage::Closed);
    deal.agree(2, &reserving(deal.bill(2, &[(0, 10)])));
    // No bill follows the last one, so only its held 10 stay.
    assert_eq!(deal.credits(PARTIES), [240, 110]);
}

#[test]
fn a_later_period_takes_nothing_from_another_payees_held_amount() {
    let mut deal = Deal::new(2).in_tokens().with(|offer| offer.payees.push(PAYEE)).started();
    let held = deal.agree_at(0, Stage::Closed, &[(0, 0), (0, 100)]);
    deal.agree_at(1, Stage::Open, &[(100, 0), (0, 0)]);
    deal.share(REFEREE, 0, &held, &[0, FULL_SHARE]).unwrap();
    assert_eq!(deal.credits([SUPPLIER, CUSTOMER, PAYEE]), [100, 0, 100]);
}

#[test]
fn an_amount_beyond_the_funds_is_reported_and_spares_later_periods() {
    let mut deal = Deal::new(2).in_tokens().started();
    deal.agree_at(0, Stage::Open, &[(130, 0)]);
    assert_eq!(deal.events::<abi::Shortfall>(), [abi::Shortfall { id: 1, creditor: SUPPLIER, amount: U256::from(30) }]);
    let widest = deal.agree_at(1, Stage::Closed, &[(i128::MIN, u128::MAX)]);
    deal.share(REFEREE, 1, &widest, &[0]).unwrap();
    assert_eq!(deal.credits(PARTIES), [100, 100]);
}

#[test]
fn an_agreement_on_account_moves_no_money_and_its_payee_records_the_payment() {
    let mut deal = Deal::new(2).with(on_account).with(|offer| offer.payees.push(PAYEE));
    deal.propose(1).unwrap();
    deal.accept(CUSTOMER, 1).unwrap();
    let offer = deal.offer.clone();
    let record = |bytes| abi::recordPaymentCall {
        offer: offer.clone(),
        period: 1,
        version: 0,
        payee: 1,
        note: "x".repeat(bytes),
    };
    deal.agree_at(0, Stage::Open, &[(i128::MAX, 0), (1, 0)]);
    fails(deal.send(PAYEE, &record(1)), &abi::WrongPeriodStage { stage: Stage::Open });
    deal.agree_at(1, Stage::Open, &[(-8, 0), (50, 0)]);
    assert_eq!((deal.outcome(0), deal.outcome(1)), (Some(i128::MAX), Some(42)));
    assert_eq!(deal.credits([SUPPLIER, CUSTOMER, PAYEE]), [2 * DEPOSIT, 2 * DEPOSIT, 0]);
    fails(deal.send(REFEREE, &record(1)), &abi::WrongRole { account: REFEREE });
    fails(deal.send(PAYEE, &record(141)), &abi::InvalidPaymentRecord {});
    for (account, is_refund) in [(PAYEE, false), (SUPPLIER, false), (CUSTOMER, true)] {
        deal.send(account, &record(140)).unwrap();
        assert_eq!(deal.events::<abi::PaymentRecorded>()[0].isRefund, is_refund);
    }
}

#[test]
fn a_token_can_return_nothing_but_cannot_take_a_fee_or_reenter() {
    let mut deal = Deal::new(1).with(|offer| offer.money.token = ODD_TOKEN);
    let callback = Bytes::from(abi::withdrawCall { account: PAYEE, token: ODD_TOKEN, to: PAYEE }.abi_encode());
    let with_fee = |fee| OddToken::configureCall { fee, callback: callback.clone() };
    deal.propose(1).unwrap();
    deal.harness.send(CUSTOMER, ODD_TOKEN, U256::ZERO, &with_fee(U256::ONE)).unwrap();
    fails(deal.accept(CUSTOMER, 1), &abi::TokenNotReceived { amount: U256::from(100) });
    deal.harness.send(CUSTOMER, ODD_TOKEN, U256::ZERO, &with_fee(U256::ZERO)).unwrap();
    deal.accept(CUSTOMER, 1).unwrap();
    let answer = deal.harness.send(CUSTOMER, ODD_TOKEN, U256::ZERO, &OddToken::answerCall {}).unwrap();
    assert!(Failure::Revert(answer).is(&abi::ReentrantPayment {}));
    deal.agree_at(0, Stage::Open, &[(60, 0)]);
    deal.withdraw(SUPPLIER, ODD_TOKEN).unwrap();
    fails(deal.withdraw(SUPPLIER, ODD_TOKEN), &abi::NoCredit { account: SUPPLIER });
    assert_eq!(deal.balance(SUPPLIER, ODD_TOKEN), 60);
}

#[test]
fn an_account_that_refuses_ether_stalls_nothing() {
    let mut deal = Deal::new(1).with(|offer| offer.payees = vec![TERMS]).started();
    deal.set_agent(ARBITER, TERMS);
    deal.agree_at(0, Stage::Disputed, &[(60, 0)]);
    let withdrawal = |to| abi::withdrawCall { account: CUSTOMER, token: Address::ZERO, to };
    fails(deal.send(CUSTOMER, &withdrawal(TERMS)), &abi::WithdrawalFailed { to: TERMS });
    for (from, to) in [(CUSTOMER, Address::ZERO), (CUSTOMER, AGREEMENTS_ADDRESS), (GATEWAY, GATEWAY)] {
        fails(deal.send(from, &withdrawal(to)), &abi::WrongRecipient {});
    }
    assert_eq!(deal.credits([TERMS, CUSTOMER]), [60 + 2 * DEPOSIT, 40]);
    deal.send(CUSTOMER, &withdrawal(PAYEE)).unwrap();
    assert_eq!(deal.balance(PAYEE, Address::ZERO), 40);
}

#[test]
fn a_payee_on_a_tokens_blocklist_cannot_withdraw_elsewhere_and_blocks_no_one() {
    let mut deal = Deal::new(1).with(|offer| (offer.money.token, offer.payees) = (ODD_TOKEN, vec![SUPPLIER, PAYEE]));
    let block = |deal: &mut Deal, is_blocked| {
        let call = OddToken::setBlockedCall { account: SUPPLIER, isBlocked: is_blocked };
        deal.harness.send(OPERATOR, ODD_TOKEN, U256::ZERO, &call).unwrap();
    };
    let withdrawal = |account, to| abi::withdrawCall { account, token: ODD_TOKEN, to };
    block(&mut deal, true);
    let mut deal = deal.started();
    deal.agree_at(0, Stage::Open, &[(60, 0), (10, 0)]);
    fails(deal.withdraw(SUPPLIER, ODD_TOKEN), &OddToken::Blocked { account: SUPPLIER });
    fails(deal.send(SUPPLIER, &withdrawal(SUPPLIER, SELLER)), &abi::WrongRecipient {});
    deal.withdraw(SUPPLIER, Address::ZERO).unwrap();
    for account in [CUSTOMER, PAYEE] {
        deal.send(GATEWAY, &withdrawal(account, account)).unwrap();
    }
    block(&mut deal, false);
    deal.withdraw(SUPPLIER, ODD_TOKEN).unwrap();
    let accounts = [SUPPLIER, CUSTOMER, PAYEE, AGREEMENTS_ADDRESS];
    assert_eq!(accounts.map(|account| deal.balance(account, ODD_TOKEN)), [60, 30, 10, 0]);
}

#[test]
fn a_token_cannot_put_an_amendment_in_force_in_the_middle_of_a_payment() {
    let call_back = |deal: &mut Deal, callback: Vec<u8>| {
        let call = OddToken::configureCall { fee: U256::ZERO, callback: callback.into() };
        deal.harness.send(CUSTOMER, ODD_TOKEN, U256::ZERO, &call).unwrap();
    };
    let enactment = |offer: &Offer| abi::proceedCall { offer: offer.clone(), period: 0 }.abi_encode();
    let mut deal = Deal::new(3).with(|offer| offer.money.token = ODD_TOKEN);
    deal.propose(3).unwrap();
    deal.accept(CUSTOMER, 1).unwrap();
    let offer = deal.suggest(SUPPLIER, |offer| (offer.money.maxCharge, offer.arbiter) = (150, OPERATOR));
    deal.approve(OPERATOR, &offer).unwrap();
    call_back(&mut deal, enactment(&offer));
    fails(deal.sign_as(CUSTOMER, &offer, 1), &invalid(abi::AmendmentFault::NotPending));

    call_back(&mut deal, Vec::new());
    let offer = deal.suggest(SUPPLIER, |offer| (offer.money.maxCharge, offer.arbiter) = (150, OPERATOR));
    deal.sign_as(CUSTOMER, &offer, 1).unwrap();
    deal.set_policy(OPERATOR, &PARTIES, ROLE_ARBITER);
    call_back(&mut deal, enactment(&offer));
    fails(deal.fund(CUSTOMER, 2), &abi::Superseded { version: 1 });
    deal.enact(&offer).unwrap();
    assert_eq!((deal.agreement().customerBalance, deal.balance(AGREEMENTS_ADDRESS, ODD_TOKEN)), (150, 150));
}

#[test]
fn trust_is_recorded_for_the_caller_only() {
    let mut deal = Deal::new(1);
    let subject = ODD_TOKEN.into_word();
    for is_trusted in [true, false] {
        deal.send(SUPPLIER, &abi::setTrustCall { subject, isTrusted: is_trusted }).unwrap();
        assert_eq!(PARTIES.map(|account| deal.view(&abi::trustsCall { account, subject })), [is_trusted, false]);
    }
}
