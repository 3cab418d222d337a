//! Amendments that change or end an agreement, and who must sign them.
use super::*;
use abi::AmendmentFault::{Decided, Fixed, NotPending, Order, Outdated};
use pervade_contracts::{
    ISettlement::defineDeviceListCall,
    private::{ListedDevice, device_list_id, device_page_hash},
};

#[test]
fn an_amendment_replaces_the_offer_once_both_parties_have_signed() {
    let mut deal = Deal::new(2).started();
    let first = deal.offer.clone();
    deal.agree_at(0, Stage::Open, &[(80, 0)]);
    let offer = deal.suggest(SUPPLIER, |offer| {
        new_items(offer, START + PERIOD);
        offer.money.maxCharge = 150;
    });
    assert_eq!(deal.awaited(&offer), [CUSTOMER]);
    fails(deal.enact(&offer), &abi::ConsentMissing { account: CUSTOMER });
    for account in [SUPPLIER, GATEWAY] {
        fails(deal.sign_as(account, &offer, ALL), &abi::WrongRole { account });
    }
    // The customer adds 50 for the one undecided period.
    let unpaid = abi::acceptCall { offer: offer.clone(), periods: 2, reviewed: Default::default() };
    fails(deal.send(CUSTOMER, &unpaid), &abi::WrongValue { expected: U256::from(50) });
    deal.advance(CUSTOMER, U256::from(53), &offer, &unpaid).unwrap();
    assert_eq!(deal.view(&abi::versionOfCall { id: 1, version: 1 }).offerHash, offer.offer_hash());
    fails(deal.send(SUPPLIER, &abi::giveNoticeCall { offer: first }), &abi::Superseded { version: 1 });

    deal.agree_at(1, Stage::Open, &[(140, 0)]);
    assert_eq!(deal.events::<abi::Decided>()[0].version, 1);
    assert_eq!([0, 1].map(|period| deal.period(period).version), [0, 1]);
    assert_eq!(deal.credits(PARTIES), [80 + 140 + 2 * DEPOSIT, 20 + 3 + 10 + 2 * DEPOSIT]);
}

#[test]
fn a_cancellation_costs_only_its_fee_at_any_undecided_stage() {
    for (stage, deposit) in [(Stage::Open, DEPOSIT), (Stage::Closed, DEPOSIT), (Stage::Disputed, 0)] {
        for fee in [0, 30] {
            let mut deal = Deal::new(1).private(SUPPLIER).started();
            deal.run_to(0, stage);
            deal.change(|offer| (offer.timing.earlyEnd, offer.amendment.lumpSums) = (START, vec![fee]));
            assert_eq!(deal.credits(PARTIES), [fee, 100 - fee].map(|part| part.unsigned_abs() + deposit));
            assert_eq!((deal.agreement().phase, deal.readers()), (Phase::Ended, Vec::new()));
        }
    }
}

#[test]
fn an_early_end_cuts_its_period_and_frees_the_later_ones() {
    let mut deal = Deal::new(3).private(SUPPLIER).started();
    let end = START + PERIOD + 5;
    deal.change(|offer| offer.timing.earlyEnd = end);
    assert_eq!((deal.credits(PARTIES), deal.readers()), ([0, 100], vec![(2, START, end + 1)]));
    deal.agree_at(0, Stage::Open, &[(100, 0)]);
    let too_long = Statement { billedUntil: end + 1, ..deal.bill(1, &[(25, 0)]) };
    fails(deal.state(SUPPLIER, 1, &too_long), &abi::InvalidStatement { fault: abi::StatementFault::BilledUntil });
    deal.agree_at(1, Stage::Open, &[(25, 0)]);
    assert_eq!((deal.now(), deal.credits(PARTIES)), (end, [125 + 3 * DEPOSIT, 175 + 3 * DEPOSIT]));
}

#[test]
fn a_longer_last_period_is_open_again_at_any_undecided_stage() {
    for stage in [Stage::Open, Stage::Closed, Stage::Disputed] {
        let mut deal = Deal::new(1).private(SUPPLIER).started();
        deal.run_to(0, stage);
        let old_end = deal.end(0);
        deal.change(longer_last_period);
        let end = old_end + 10 * PERIOD;
        assert_eq!((deal.period(0).stage, deal.readers()), (Stage::Open, vec![(2, START, end + 1)]));

        // The old end starts no waiting time, and takes no statement.
        assert!(deal.proceed(0).is_err());
        let early = deal.bill(0, &[(0, 0)]);
        fails(deal.state(CUSTOMER, 0, &early), &abi::InvalidStatement { fault: abi::StatementFault::Early });
        deal.agree_at(0, Stage::Open, &[(100, 0)]);
        assert_eq!((deal.agreement().phase, deal.credits(PARTIES)), (Phase::Ended, [100 + DEPOSIT, DEPOSIT]));
    }
}

#[test]
fn the_last_period_gets_longer_only_in_version_4_and_only_until_it_is_decided() {
    for rules in [pervade_contracts::Rules::V3, pervade_contracts::Rules::LATEST] {
        let mut deal = Deal::under(rules, 2).started();
        let offer = deal.draft(SUPPLIER, longer_last_period);
        if !rules.features.longer_last_period {
            fails(deal.amend(&offer), &invalid(Order));
            continue;
        }
        deal.amend(&offer).unwrap();
        deal.agree_at(0, Stage::Open, &[(80, 0)]);
        deal.agree_at(1, Stage::Closed, &[(0, 100)]);
        fails(deal.sign(&offer), &invalid(Decided));
    }

    // Nor can a party undo a notice with an older proposal.
    let mut deal = Deal::new(2).started();
    let offer = deal.suggest(SUPPLIER, longer_last_period);
    deal.give_notice(SUPPLIER).unwrap();
    fails(deal.sign(&offer), &invalid(Outdated));
}

#[test]
fn an_amendment_never_applies_to_a_decided_period() {
    let boundary = START + PERIOD;
    let changes: [(fn(&mut Offer, u64), u64); 2] =
        [(new_items, boundary), (|offer, time| offer.timing.earlyEnd = time, boundary + 1)];
    for (change, earliest) in changes {
        let mut deal = Deal::new(2).started();
        let late = deal.suggest(SUPPLIER, |offer| change(offer, earliest - 1));
        deal.agree_at(0, Stage::Open, &[(80, 0)]);
        fails(deal.sign(&late), &invalid(Decided));
        let again = deal.draft(SUPPLIER, |offer| change(offer, earliest - 1));
        fails(deal.amend(&again), &invalid(Decided));
        deal.change(|offer| change(offer, earliest));
    }
}

#[test]
fn a_replaced_proposal_cannot_be_revived() {
    let mut deal = Deal::new(2).started();
    let wrong = deal.suggest(CUSTOMER, |offer| new_items(offer, START + 1));
    let rival = deal.suggest(SUPPLIER, |offer| new_items(offer, START + 1));
    let corrected = deal.suggest(CUSTOMER, |offer| new_items(offer, START + 2));
    fails(deal.sign(&wrong), &invalid(NotPending));
    deal.sign(&corrected).unwrap();
    for offer in [&wrong, &rival, &corrected] {
        fails(deal.sign(offer), &invalid(NotPending));
        fails(deal.approve(REFEREE, offer), &invalid(NotPending));
        fails(deal.amend(offer), &invalid(Outdated));
    }
    assert_eq!(deal.offer, corrected);
}

#[test]
fn the_published_annex_cannot_be_swapped_before_an_acceptance() {
    let size = u32::try_from(ANNEX_PART_BYTES).unwrap() + 1;
    let mut deal = Deal::new(1).started();
    let offer = deal.suggest(SUPPLIER, |offer| (offer.annexRoot, offer.annexBytes) = (B256::repeat_byte(1), size));
    let mismatch = abi::AnnexMismatch { published: size - 1, size };
    fails(deal.sign(&offer), &mismatch);
    fails(deal.approve(REFEREE, &offer), &mismatch);
    let rest = abi::publishCall { offer: offer.clone(), offset: size - 1, part: vec![1].into() };
    fails(deal.send(CUSTOMER, &rest), &abi::WrongRole { account: CUSTOMER });
    deal.send(SUPPLIER, &rest).unwrap();
    fails(deal.amend(&offer), &abi::DuplicateOffer { id: 1 });
    deal.sign(&offer).unwrap();
    assert_eq!(deal.offer, offer);
}

#[test]
fn what_was_paid_for_an_amendment_returns_unless_it_comes_into_force() {
    let endings: [fn(&mut Deal, &Offer); 5] = [
        |deal, offer| deal.refuse(SUPPLIER, offer).unwrap(),
        |deal, offer| deal.refuse(CUSTOMER, offer).unwrap(),
        |deal, _| drop(deal.suggest(SUPPLIER, |_| {})),
        |deal, _| {
            let other = deal.suggest(CUSTOMER, |_| {});
            deal.sign(&other).unwrap();
        },
        |deal, offer| {
            deal.block(1_000);
            fails(deal.refuse(GATEWAY, offer), &abi::WrongRole { account: GATEWAY });
            deal.block(1);
            fails(deal.approve(OPERATOR, offer), &abi::OfferExpired { expiry: START + 1_000 });
            deal.refuse(GATEWAY, offer).unwrap();
        },
    ];
    for end in endings {
        let mut deal = Deal::new(1).in_tokens().started();
        let offer = deal.suggest(SUPPLIER, |offer| {
            one_more_period(offer);
            offer.money.maxCredit = 15;
            offer.arbiter = OPERATOR;
        });
        deal.sign(&offer).unwrap();
        end(&mut deal, &offer);
        fails(deal.approve(OPERATOR, &offer), &invalid(NotPending));
        // The supplier has paid 15 for each of two periods, and the customer 100 for the new one.
        assert_eq!(deal.credits(PARTIES), [30, 100]);
        let deposits = PARTIES.map(|account| deal.view(&abi::creditOfCall { account, token: Address::ZERO }));
        assert_eq!(deposits, [U256::from(DEPOSIT); 2]);
    }
}

#[test]
fn an_older_proposal_cannot_undo_a_notice() {
    let mut deal = Deal::new(3).started();
    let extension = deal.suggest(SUPPLIER, one_more_period);
    deal.give_notice(SUPPLIER).unwrap();
    fails(deal.sign(&extension), &invalid(Outdated));
    deal.change(|offer| offer.money.maxCharge = 90);
    assert_eq!(deal.agreement().periods, 1);
    deal.change(one_more_period);
    assert_eq!(deal.agreement().periods, 4);
}

#[test]
fn a_party_cannot_take_back_the_funds_of_a_fee_that_it_has_signed() {
    for (rate, has_notice) in [(0, true), (10, true), (0, false)] {
        let mut deal = Deal::new(3).in_tokens().started();
        let buyout =
            deal.suggest(CUSTOMER, |offer| (offer.money.maxCharge, offer.amendment.lumpSums) = (rate, vec![250]));
        if has_notice {
            deal.give_notice(CUSTOMER).unwrap();
            fails(deal.sign(&buyout), &abi::AmendmentUnfunded { party: CUSTOMER });
        } else {
            deal.sign(&buyout).unwrap();
            assert_eq!(deal.credits(PARTIES), [250, 50]);
        }
    }
}

#[test]
fn lower_limits_leave_the_funds_of_a_held_amount_and_a_reserve() {
    let mut deal = Deal::new(2).in_tokens().started();
    let held = Statement { customerReserve: 30, ..deal.bill(0, &[(0, 70)]) };
    deal.run_to(0, Stage::Closed);
    deal.agree(0, &held);
    deal.change(|offer| {
        offer.money.maxCharge = 10;
        offer.payees.push(PAYEE);
    });
    assert_eq!(deal.credits(PARTIES), [0, 90]);
    deal.agree_at(1, Stage::Open, &[(30, 0), (10, 0)]);
    deal.share(REFEREE, 0, &held, &[FULL_SHARE, 0]).unwrap();
    assert_eq!(deal.credits([SUPPLIER, CUSTOMER, PAYEE]), [100, 90, 10]);
}

#[test]
fn an_amendment_keeps_the_identity_and_the_indexes_of_an_agreement() {
    let cases: [(abi::AmendmentFault, fn(&mut Offer)); 14] = [
        (Outdated, |it| it.amendment.agreement = 2),
        (Outdated, |it| it.amendment.replaces = B256::ZERO),
        (Fixed, |it| it.customer = OPERATOR),
        (Fixed, |it| it.terms = ODD_TOKEN),
        (Fixed, |it| it.money.token = ODD_TOKEN),
        (Fixed, on_account),
        (Fixed, |it| it.streams.clear()),
        (Order, |it| it.payees = vec![PAYEE, SUPPLIER]),
        (Order, |it| it.itemCount = 1),
        (Order, |it| it.timing.boundaries[1] += 1),
        (Order, |it| it.timing.boundaries[2] -= 1),
        (Order, |it| it.timing.boundaries.truncate(2)),
        (Order, |it| it.streams[0].device = B256::ZERO),
        (abi::AmendmentFault::Correction, |it| it.amendment.period = 1),
    ];
    let mut deal = Deal::new(2).private(SUPPLIER).with(|offer| offer.itemCount = 2).started();
    for (fault, change) in cases {
        let offer = deal.draft(SUPPLIER, change);
        fails(deal.amend(&offer), &invalid(fault));
    }
    let forged = deal.draft(SUPPLIER, |_| {});
    fails(deal.amend_as(CUSTOMER, &forged, ALL), &abi::WrongRole { account: CUSTOMER });
    deal.amend(&forged).unwrap();
}

#[test]
fn an_amendment_voids_earlier_statements_and_gives_time_for_new_ones() {
    for stage in [Stage::Closed, Stage::Disputed] {
        let mut deal = Deal::new(2).started();
        let old = deal.bill(0, &[(80, 0)]);
        deal.run_to(0, stage);
        deal.state(CUSTOMER, 0, &old).unwrap();
        deal.wait_out(0);
        let before = deal.period(0);
        deal.change(|offer| new_items(offer, START));
        assert_eq!(deal.period(0), PeriodState { hasPassed: false, ..before });
        deal.state(SUPPLIER, 0, &old).unwrap();
        assert_eq!(deal.outcome(0), None);
        deal.state(CUSTOMER, 0, &old).unwrap();
        assert_eq!(deal.outcome(0), Some(80));
    }
}

#[test]
fn an_extension_reopens_the_period_that_was_the_last() {
    let mut deal = Deal::new(1).private(SUPPLIER).started();
    deal.run_to(0, Stage::Disputed);
    deal.change(one_more_period);
    assert_eq!((deal.period(0).stage, deal.period(0).closedBlock), (Stage::Open, 0));
    assert_eq!(deal.readers(), [(2, START, START + 2 * PERIOD + 1)]);
}

#[test]
fn the_parties_cannot_read_another_private_device_without_its_owner() {
    let mut deal = Deal::new(1).private(OPERATOR);
    deal.propose(1).unwrap();
    deal.consent(OPERATOR).unwrap();
    deal.accept(CUSTOMER, 1).unwrap();
    let swap = START + 10;
    let offer = deal.suggest(SUPPLIER, |offer| {
        new_items(offer, swap);
        offer.streams.push(SharedStream { device: B256::repeat_byte(2), from: swap, ..offer.streams[0].clone() });
        offer.streams[0].until = swap;
    });
    deal.sign(&offer).unwrap();
    deal.approve(REFEREE, &offer).unwrap();
    assert_eq!((deal.awaited(&offer), deal.agreement().version, deal.readers().len()), (vec![OPERATOR], 0, 2));
    deal.approve(OPERATOR, &offer).unwrap();
    let spans = |member| [(member, START, swap + 1), (member, swap, START + PERIOD + 1)];
    assert_eq!(deal.readers(), [spans(1), spans(2)].concat());
    deal.agree_at(0, Stage::Open, &[(1, 0)]);
    assert!(deal.readers().is_empty());
}

/// Defines a list for the first stream, in which the devices are shared until these Unix seconds.
fn list_until(deal: &mut Deal, ends: &[u64]) -> B256 {
    let device = |(until, number): (&u64, u8)| ListedDevice { tag: B256::repeat_byte(number), from: 0, until: *until };
    let page = Vec::from_iter(ends.iter().zip(1..).map(device));
    let stream = deal.offer.streams[0].stream;
    let call = defineDeviceListCall { stream, pages: vec![device_page_hash(&page)], newPages: vec![page] };
    deal.harness.send(SUPPLIER, THINGS_ADDRESS, U256::ZERO, &call).unwrap()
}

#[test]
fn an_amendment_replaces_a_list_and_needs_the_owner_only_if_that_shares_more() {
    let mut deal = Deal::new(1).private(OPERATOR);
    let swap = START + 10;
    let [first, shorter, longer] = [&[0, 0][..], &[swap, 0], &[0, 0, 0]].map(|ends| list_until(&mut deal, ends));
    deal.offer.streams[0].device = first;
    deal.propose(1).unwrap();
    deal.consent(OPERATOR).unwrap();
    deal.accept(CUSTOMER, 1).unwrap();
    let end = START + PERIOD + 1;
    assert_eq!(deal.readers(), [(1, START, end), (1, START, end), (2, START, end), (2, START, end)]);

    let wider = deal.suggest(SUPPLIER, |offer| offer.streams[0].device = longer);
    assert_eq!(deal.awaited(&wider), [CUSTOMER, OPERATOR]);
    // With its margin, the list has no more time than before, but the device that leaves at `swap` would have.
    let longer_margin = deal.suggest(SUPPLIER, |offer| {
        offer.timing.marginSeconds += 5;
        offer.streams[0].from = START + 5;
        offer.streams[0].until = START + PERIOD - 5;
    });
    assert_eq!(deal.awaited(&longer_margin), [CUSTOMER, OPERATOR]);
    let narrower = deal.suggest(SUPPLIER, |offer| offer.streams[0].device = shorter);
    deal.sign(&narrower).unwrap();
    assert_eq!(deal.readers(), [(1, START, swap + 1), (1, START, end), (2, START, swap + 1), (2, START, end)]);

    let whole_fleet = deal.draft(SUPPLIER, |offer| offer.streams[0].device = B256::ZERO);
    fails(deal.amend(&whole_fleet), &invalid(Order));
    deal.agree_at(0, Stage::Open, &[(1, 0)]);
    assert!(deal.readers().is_empty());
}

#[test]
fn an_offer_can_share_only_one_defined_list_of_a_stream_and_needs_a_margin_for_it() {
    let propose = |change: fn(&mut Offer, B256)| {
        let mut deal = Deal::new(1).private(SUPPLIER);
        let [list, other] = [&[0][..], &[0, 0]].map(|ends| list_until(&mut deal, ends));
        deal.offer.streams[0].device = list;
        deal.with(|offer| change(offer, other)).propose(1)
    };
    assert_eq!(propose(|_, _| ()), Ok(()));
    let changes: [fn(&mut Offer, B256); 3] = [
        |it, _| it.streams[0].device = device_list_id(&[B256::ZERO]),
        |it, _| it.timing.marginSeconds = 0,
        |it, device| it.streams.push(SharedStream { device, ..it.streams[0].clone() }),
    ];
    for change in changes {
        fails(propose(change), &abi::InvalidOffer { fault: abi::OfferFault::DeviceList });
    }
}

#[test]
fn an_amendment_waits_only_for_those_of_whom_it_asks_more() {
    let mut deal = Deal::new(2).private(OPERATOR).with(|offer| offer.streams[0].from = START + 5);
    deal.set_policy(OPERATOR, &PARTIES, ROLE_OWNER);
    let mut deal = deal.started();
    [ARBITER, REFEREE, OPERATOR].into_iter().for_each(|account| deal.set_policy(account, &PARTIES, 0));
    let cases: [(fn(&mut Offer), &[Address]); 9] = [
        (|it| new_items(it, START), &[]),
        (|it| it.timing.earlyEnd = START + 1, &[]),
        (one_more_period, &[ARBITER, REFEREE, OPERATOR]),
        (longer_last_period, &[ARBITER, REFEREE, OPERATOR]),
        (|it| it.timing.marginSeconds += 1, &[OPERATOR]),
        (|it| it.timing.marginSeconds -= 1, &[OPERATOR]),
        (|it| it.streams[0].from -= 1, &[OPERATOR]),
        (|it| it.arbiter = GATEWAY, &[GATEWAY, OPERATOR]),
        (|it| it.referee = GATEWAY, &[GATEWAY]),
    ];
    for (change, neutrals) in cases {
        let offer = deal.suggest(SUPPLIER, change);
        assert_eq!(deal.awaited(&offer), [&[CUSTOMER], neutrals].concat());
    }
}

#[test]
fn the_referee_signs_a_new_source_in_place_of_a_party_that_refuses() {
    for proposer in PARTIES {
        let mut deal = Deal::new(2).started();
        let offer = deal.suggest(proposer, |offer| new_items(offer, START + 1));
        deal.refuse(other(proposer), &offer).unwrap();
        deal.approve(ARBITER, &offer).unwrap();
        assert_eq!(deal.awaited(&offer), [other(proposer)]);
        deal.approve(REFEREE, &offer).unwrap();
        assert_eq!(deal.offer, offer);
    }
}

#[test]
fn the_referee_cannot_sign_a_new_bargain_or_share_a_partys_stream() {
    let mut deal = Deal::new(2).private(SUPPLIER).started();
    let changes: [fn(&mut Offer); 10] = [
        |it| it.money.maxCharge += 1,
        |it| it.money.gapBearer = Bearer::Customer,
        |it| it.timing.earlyEnd = START,
        |it| it.timing.minimumEnd = START + PERIOD,
        |it| it.timing.responseSeconds = 1,
        |it| it.payees.push(PAYEE),
        |it| it.itemCount += 1,
        |it| it.amendment.lumpSums = vec![1],
        one_more_period,
        longer_last_period,
    ];
    for change in changes {
        let offer = deal.suggest(SUPPLIER, change);
        deal.approve(REFEREE, &offer).unwrap();
        assert_eq!(deal.awaited(&offer), [CUSTOMER]);
    }
    let own_referee = deal.suggest(SUPPLIER, |offer| offer.referee = SELLER);
    deal.approve(SELLER, &own_referee).unwrap();
    assert_eq!(deal.awaited(&own_referee), [CUSTOMER]);

    let customers = deal.register(CUSTOMER);
    let offer = deal.suggest(SUPPLIER, |offer| offer.streams.push(customers));
    deal.approve(REFEREE, &offer).unwrap();
    assert_eq!((deal.awaited(&offer), deal.agreement().version), (vec![CUSTOMER], 0));
}

#[test]
fn a_party_and_the_referee_replace_an_absent_arbiter() {
    let mut deal = Deal::new(1).private(SUPPLIER).started();
    let truth = deal.bill(0, &[(80, 0)]);
    deal.run_to(0, Stage::Disputed);
    deal.govern(Action::ExpelMember, members::expulsion("carrier"), None);
    deal.wait_out(0);
    let to_validators = deal.draft(CUSTOMER, |offer| offer.arbiter = Address::ZERO);
    fails(deal.amend(&to_validators), &abi::InvalidOffer { fault: abi::OfferFault::Arbiter });
    let offer = deal.suggest(CUSTOMER, |offer| offer.arbiter = OPERATOR);
    deal.approve(OPERATOR, &offer).unwrap();
    assert_eq!((deal.awaited(&offer), deal.credits(PARTIES)), (vec![SUPPLIER], [0, 0]));
    deal.approve(REFEREE, &offer).unwrap();

    // The new arbiter reads in place of the old one, and gets the one deposit that the customer has renewed.
    let readers: Vec<_> = deal.readers().into_iter().map(|(member, ..)| member).collect();
    assert_eq!((readers, deal.balance(OPERATOR, Address::ZERO), deal.period(0).hasPassed), (vec![2, 4], 7, false));
    fails(deal.rule(ARBITER, ARBITER, 0, &truth), &abi::WrongRole { account: ARBITER });
    deal.rule(OPERATOR, OPERATOR, 0, &truth).unwrap();
    assert_eq!((deal.credits(PARTIES), deal.readers()), ([80, 20], Vec::new()));
}

#[test]
fn one_party_hands_an_overdue_public_dispute_to_the_validators_and_changes_nothing_else() {
    let mut deal = Deal::new(1).with(|offer| offer.referee = Address::ZERO).started();
    let truth = deal.bill(0, &[(80, 0)]);
    let appeal = deal.suggest(CUSTOMER, |offer| offer.arbiter = Address::ZERO);
    deal.refuse(SUPPLIER, &appeal).unwrap();
    deal.run_to(0, Stage::Closed);
    deal.wait_out(0);
    fails(deal.enact(&appeal), &abi::ConsentMissing { account: SUPPLIER });
    deal.run_to(0, Stage::Disputed);
    fails(deal.enact(&appeal), &abi::ConsentMissing { account: SUPPLIER });
    deal.wait_out(0);
    let riders: [fn(&mut Offer); 5] = [
        |it| new_items(it, 0),
        |it| it.amendment.lumpSums = vec![1],
        |it| it.money.maxCharge += 1,
        |it| it.referee = SELLER,
        |it| it.arbiter = SELLER,
    ];
    for rider in riders {
        let offer = deal.suggest(SUPPLIER, |offer| {
            offer.arbiter = Address::ZERO;
            rider(offer);
        });
        assert_eq!(deal.awaited(&offer)[0], CUSTOMER);
    }
    deal.enact(&appeal).unwrap();
    for validator in deal.validators.clone().into_iter().take(2) {
        assert_eq!(deal.outcome(0), None);
        deal.rule(validator, validator, 0, &truth).unwrap();
    }
    assert_eq!(deal.outcome(0), Some(80));
}

#[test]
fn a_validators_ruling_does_not_outlive_its_version() {
    let mut deal = Deal::new(2).with(|offer| offer.arbiter = Address::ZERO).started();
    let old = deal.bill(0, &[(80, 0)]);
    let keys = deal.validators.clone();
    deal.run_to(0, Stage::Disputed);
    deal.rule(keys[0], keys[0], 0, &old).unwrap();
    deal.change(|offer| new_items(offer, START));
    for key in &keys[1..3] {
        assert_eq!(deal.outcome(0), None);
        deal.rule(*key, *key, 0, &old).unwrap();
    }
    assert_eq!(deal.outcome(0), Some(80));
}
