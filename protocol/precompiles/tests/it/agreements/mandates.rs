//! Colleagues that act for a party. The offers are worth 100 per period.
use super::*;
use pervade_evm_ext::test_utils::forwarder;

fn signing(limit: u128) -> Mandate {
    Mandate { canSign: true, limit, ..Mandate::default() }
}

impl Deal {
    fn set_mandate(&mut self, party: Address, colleague: Address, mandate: Mandate) -> Sent {
        self.send(party, &abi::setMandateCall { colleague, mandate })
    }

    /// Accepts the first offer for the customer, with all periods funded.
    fn accept_as(&mut self, from: Address) -> Sent {
        let periods = self.offer.period_count();
        let value = self.offer.funding(CUSTOMER, 0, periods).value;
        self.pay(from, value, &abi::acceptCall { offer: self.offer.clone(), periods, reviewed: Default::default() })
            .map(drop)
    }
}

#[test]
fn a_colleague_signs_up_to_its_limit_and_all_refunds_go_to_the_party() {
    let mut deal = Deal::new(2);
    deal.propose(2).unwrap();
    fails(deal.accept_as(BUYER), &abi::WrongRole { account: BUYER });
    deal.set_mandate(CUSTOMER, BUYER, signing(199)).unwrap();
    fails(deal.accept_as(BUYER), &abi::BeyondMandate { limit: 199 });
    deal.set_mandate(CUSTOMER, BUYER, signing(200)).unwrap();
    deal.accept_as(BUYER).unwrap();
    assert_eq!(deal.events::<abi::ActedFor>(), [abi::ActedFor { id: 1, party: CUSTOMER, colleague: BUYER }]);
    deal.give_notice(BUYER).unwrap();
    assert_eq!(deal.events::<abi::NoticeGiven>()[0].party, CUSTOMER);
    let held = deal.agree_at(0, Stage::Closed, &[(0, 100)]);
    deal.accept_estimate(BUYER, 0, &held).unwrap();
    assert_eq!(deal.credits([CUSTOMER, BUYER]), [100 + 75 + 2 * DEPOSIT, 0]);
}

#[test]
fn a_limit_holds_for_one_currency_and_no_confidential_agreement() {
    let euros = Mandate { currency: (*b"EUR").into(), ..signing(100) };
    let cases: [(fn(&mut Offer), Mandate, bool); 6] = [
        (on_account, euros.clone(), true),
        (on_account, signing(100), false),
        (|_| {}, euros.clone(), false),
        (|offer| offer.money.token = ODD_TOKEN, signing(100), false),
        (confidential, euros, false),
        (confidential, signing(u128::MAX), true),
    ];
    for (change, mandate, is_allowed) in cases {
        let mut deal = Deal::new(1).with(change);
        deal.propose(1).unwrap();
        deal.set_mandate(CUSTOMER, BUYER, mandate).unwrap();
        match is_allowed {
            true => deal.accept_as(BUYER).unwrap(),
            false => fails(deal.accept_as(BUYER), &abi::BeyondMandate { limit: 100 }),
        }
    }
}

#[test]
fn a_colleague_pays_tokens_from_the_partys_allowance() {
    let mut deal = Deal::new(1).in_tokens();
    let token = deal.offer.money.token;
    deal.propose(1).unwrap();
    deal.set_mandate(CUSTOMER, BUYER, Mandate { token, ..signing(100) }).unwrap();
    deal.accept_as(BUYER).unwrap();
    assert_eq!(deal.balance(CUSTOMER, token), 1_000_000 - 100);
}

#[test]
fn a_limit_covers_the_lump_sums_and_the_offer_that_an_amendment_replaces() {
    let mut deal = Deal::new(2).started();
    let beyond = abi::BeyondMandate { limit: 199 };
    deal.set_mandate(SUPPLIER, SELLER, signing(199)).unwrap();
    let gift = deal.draft(SUPPLIER, |offer| offer.money.maxCharge = 1);
    fails(deal.amend_as(SELLER, &gift, ALL), &beyond);
    let request = deal.suggest(CUSTOMER, |offer| offer.money.maxCharge = 1);
    fails(deal.sign_as(SELLER, &request, ALL), &beyond);

    deal.set_mandate(SUPPLIER, SELLER, signing(210)).unwrap();
    let refund = deal.draft(SUPPLIER, |offer| offer.amendment.lumpSums = vec![-11]);
    fails(deal.amend_as(SELLER, &refund, ALL), &abi::BeyondMandate { limit: 210 });
    let refund = deal.draft(SUPPLIER, |offer| offer.amendment.lumpSums = vec![-10]);
    deal.amend_as(SELLER, &refund, ALL).unwrap();
    deal.sign_as(SELLER, &request, ALL).unwrap();
    assert_eq!(deal.offer, request);
}

#[test]
fn amendments_in_a_row_cannot_exceed_a_limit() {
    let mut deal = Deal::new(2).with(on_account).started();
    deal.set_mandate(CUSTOMER, BUYER, Mandate { currency: (*b"EUR").into(), ..signing(210) }).unwrap();
    let beyond = abi::BeyondMandate { limit: 210 };
    for amount in [6, 4] {
        let fee = deal.suggest(SUPPLIER, |offer| offer.amendment.lumpSums = vec![amount]);
        deal.sign_as(BUYER, &fee, ALL).unwrap();
    }
    // A lower price for later periods makes no room, because earlier ones may have been billed at the higher price.
    let cheaper = deal.suggest(SUPPLIER, |offer| offer.money.maxCharge = 1);
    deal.sign_as(BUYER, &cheaper, ALL).unwrap();

    let fee = deal.suggest(SUPPLIER, |offer| offer.amendment.lumpSums = vec![1]);
    fails(deal.sign_as(BUYER, &fee, ALL), &beyond);
    let own = deal.draft(CUSTOMER, |offer| offer.amendment.lumpSums = vec![1]);
    fails(deal.amend_as(BUYER, &own, ALL), &beyond);
    deal.sign_as(CUSTOMER, &fee, ALL).unwrap();
}

#[test]
fn the_state_lists_each_colleague_with_a_right_once() {
    let mut deal = Deal::new(1);
    for (mandate, expected) in [(signing(1), &[BUYER][..]), (signing(2), &[BUYER]), (Mandate::default(), &[])] {
        deal.set_mandate(CUSTOMER, BUYER, mandate).unwrap();
        assert_eq!(deal.view(&abi::colleaguesOfCall { party: CUSTOMER }), expected);
    }
}

#[test]
fn a_revoked_mandate_or_account_signs_nothing_more() {
    let revocations: [fn(&mut Deal); 2] = [
        |deal| deal.set_mandate(CUSTOMER, BUYER, Mandate::default()).unwrap(),
        |deal| {
            members::send(&mut deal.harness, CUSTOMER, &IGovernance::revokeAccountCall { account: BUYER }).unwrap();
        },
    ];
    for revoke in revocations {
        let mut deal = Deal::new(2);
        deal.propose(2).unwrap();
        deal.set_mandate(CUSTOMER, BUYER, signing(200)).unwrap();
        deal.accept_as(BUYER).unwrap();
        revoke(&mut deal);
        fails(deal.give_notice(BUYER), &abi::WrongRole { account: BUYER });
        assert_eq!(deal.agreement().phase, Phase::Active);
        deal.set_mandate(CUSTOMER, BUYER, Mandate::default()).unwrap();
    }
}

#[test]
fn a_mandate_is_only_for_the_own_member_and_one_side() {
    let mut deal = Deal::new(1);
    for account in [SELLER, PAYEE, CUSTOMER] {
        fails(deal.set_mandate(CUSTOMER, account, signing(100)), &abi::NotColleague { account });
    }
    // Both parties of this offer belong to one member.
    deal.offer = Offer { supplier: ARBITER, customer: REFEREE, arbiter: OPERATOR, ..deal.offer.clone() };
    deal.offer = Offer { proposer: ARBITER, referee: Address::ZERO, ..deal.offer.clone() };
    let proposal =
        abi::proposeCall { offer: deal.offer.clone(), periods: 1, annex: Bytes::new(), reviewed: Default::default() };
    for party in [ARBITER, REFEREE] {
        deal.set_mandate(party, GATEWAY, signing(100)).unwrap();
    }
    fails(deal.pay(GATEWAY, U256::from(DEPOSIT), &proposal), &abi::WrongRole { account: GATEWAY });
    deal.set_mandate(REFEREE, GATEWAY, Mandate::default()).unwrap();
    deal.pay(GATEWAY, U256::from(DEPOSIT), &proposal).unwrap();
}

#[test]
fn a_contract_of_the_member_can_be_a_colleague() {
    let mut deal = Deal::new(2).started();
    let code = forwarder(AGREEMENTS_ADDRESS, 0xf1);
    let length = code.len();
    // CODECOPY(0, 10, length); RETURN(0, length).
    let creation = format!("60{length:02x}600a5f3960{length:02x}5ff3{}", hex::encode(code));
    let [own, foreign] = [CUSTOMER, SUPPLIER].map(|admin| deal.harness.deploy(admin, &creation, &[]).unwrap());
    fails(deal.set_mandate(CUSTOMER, foreign, signing(200)), &abi::NotColleague { account: foreign });
    deal.set_mandate(CUSTOMER, own, signing(200)).unwrap();
    deal.harness.send(BUYER, own, U256::ZERO, &abi::giveNoticeCall { offer: deal.offer.clone() }).unwrap();
    assert_eq!(deal.events::<abi::ActedFor>(), [abi::ActedFor { id: 1, party: CUSTOMER, colleague: own }]);
    assert_eq!(deal.agreement().periods, 1);
}

#[test]
fn signing_invoicing_and_stating_are_separate_rights() {
    let mut deal = Deal::new(2).with(on_account).started();
    let offer = deal.offer.clone();
    let record = abi::recordPaymentCall { offer, period: 0, version: 0, payee: 0, note: String::new() };
    let bill = deal.bill(0, &[(80, 0)]);
    deal.set_mandate(SUPPLIER, SELLER, signing(u128::MAX)).unwrap();
    deal.run_to(0, Stage::Open);
    fails(deal.state_as(SELLER, SUPPLIER, 0, Stage::Open, &bill), &abi::NotAgent { account: SUPPLIER });
    deal.agree(0, &bill);
    fails(deal.send(SELLER, &record), &abi::WrongRole { account: SELLER });
    deal.set_mandate(SUPPLIER, SELLER, Mandate { canSign: false, canInvoice: true, ..signing(u128::MAX) }).unwrap();
    fails(deal.give_notice(SELLER), &abi::WrongRole { account: SELLER });
    deal.send(SELLER, &record).unwrap();
    assert_eq!(deal.events::<abi::ActedFor>(), [abi::ActedFor { id: 1, party: SUPPLIER, colleague: SELLER }]);
}

#[test]
fn only_its_admin_names_the_agent_of_another_account_even_after_a_revocation() {
    let mut deal = Deal::new(1);
    let name = |account| abi::setAgentOfCall { account, agent: GATEWAY };
    for (from, account) in [(SUPPLIER, BUYER), (BUYER, CUSTOMER), (CUSTOMER, Address::repeat_byte(0xee))] {
        fails(deal.send(from, &name(account)), &abi::NotAdminOf { account });
    }
    members::send(&mut deal.harness, CUSTOMER, &IGovernance::revokeAccountCall { account: BUYER }).unwrap();
    deal.send(CUSTOMER, &name(BUYER)).unwrap();
    assert_eq!(deal.events::<abi::AgentSet>(), [abi::AgentSet { account: BUYER, agent: GATEWAY }]);
    assert_eq!(deal.view(&abi::agentOfCall { account: BUYER }), GATEWAY);
    assert_eq!(deal.view(&abi::agentOfCall { account: CUSTOMER }), CUSTOMER);
}
