//! Each limit at its edge, and the costs of the smallest and the largest agreement.
use super::*;
use abi::{AmendmentFault, OfferFault, StatementFault};

const YEAR: usize = 366 * 86_400;

fn payees(count: usize) -> Vec<Address> {
    (0..count).map(|index| Address::from_word(keccak256(index.to_be_bytes()))).collect()
}

fn slots(deal: &Deal) -> usize {
    let changes = deal.harness.changes();
    changes.accounts.values().flat_map(|account| account.storage.values()).filter(|slot| !slot.is_zero()).count()
}

#[test]
fn a_shipment_takes_little_gas_and_leaves_seven_slots_or_eight() {
    for mut deal in [Deal::new(1), Deal::new(1).private(SUPPLIER)] {
        // The first shipment also creates counters that all of them share.
        let mut before = 0;
        for _ in 0..2 {
            (before, deal.gas, deal.offer.timing) = (slots(&deal), 0, offer(deal.now(), 1).timing);
            deal = deal.started();
            deal.agree_at(0, Stage::Open, &[(90, 0)]);
            PARTIES.into_iter().for_each(|party| deal.withdraw(party, Address::ZERO).unwrap());
        }
        println!("{} gas with {} private streams", deal.gas, deal.offer.streams.len());
        assert!(deal.gas < 1_300_000);
        // The agreement has four, the period two, and the customer's signature one. Narrow holds add a flag.
        assert_eq!(slots(&deal) - before, 7 + deal.offer.streams.len());
    }
}

#[test]
fn an_offer_can_reach_each_limit_but_not_exceed_it() {
    type Set = fn(&mut Offer, usize);
    let cases: [(OfferFault, usize, Set); 16] = [
        (OfferFault::Payees, PAYEES_MAX, |it, n| it.payees = payees(n)),
        (OfferFault::Annex, ITEMS_MAX, |it, n| it.itemCount = n.try_into().unwrap()),
        (OfferFault::Annex, ANNEX_BYTES_MAX, |it, n| it.annexBytes = n.try_into().unwrap()),
        (OfferFault::Streams, THINGS_MAX, |it, n| it.things = vec![B256::ZERO; n]),
        (OfferFault::Boundaries, PERIODS_MAX, |it, n| it.timing = offer(START, n as u64).timing),
        (OfferFault::Boundaries, (1 << 36) - 1, |it, n| it.timing.boundaries[1] = n as u64),
        (OfferFault::Boundaries, 19, |it, n| it.timing.boundaries[0] += n as u64),
        (OfferFault::Durations, YEAR, |it, n| it.timing.marginSeconds = n.try_into().unwrap()),
        (OfferFault::Durations, YEAR, |it, n| it.timing.waitingSeconds = n.try_into().unwrap()),
        (OfferFault::Durations, YEAR, |it, n| it.timing.responseSeconds = n.try_into().unwrap()),
        (OfferFault::Durations, YEAR, |it, n| it.timing.rulingSeconds = n.try_into().unwrap()),
        (OfferFault::Durations, YEAR, |it, n| it.timing.noticeSeconds = n.try_into().unwrap()),
        (OfferFault::Durations, YEAR, |it, n| it.timing.correctionSeconds = n.try_into().unwrap()),
        (OfferFault::Durations, 60 * 86_400, |it, n| it.timing.expiry = START + n as u64),
        (OfferFault::Amounts, 0, |it, n| it.money.maxCharge = (1 << 120) - 1 + n as u128),
        (OfferFault::Amounts, 0, |it, n| it.money.maxCredit = (1 << 120) - 1 + n as u128),
    ];
    for (fault, limit, set) in cases {
        let propose = |value| Deal::new(1).with(on_account).with(|offer| set(offer, value)).propose(1);
        assert_eq!(propose(limit), Ok(()), "{fault:?}");
        fails(propose(limit + 1), &abi::InvalidOffer { fault });
    }
}

#[test]
fn an_offer_that_could_not_settle_is_refused() {
    type Change = fn(&mut Offer);
    let cases: [(OfferFault, Change); 17] = [
        (OfferFault::Parties, |it| it.customer = SUPPLIER),
        (OfferFault::Parties, |it| it.customer = Address::ZERO),
        (OfferFault::Parties, |it| it.proposer = GATEWAY),
        (OfferFault::Payees, |it| it.payees.clear()),
        (OfferFault::Payees, |it| it.payees.push(Address::ZERO)),
        (OfferFault::Arbiter, |it| it.arbiter = Address::ZERO),
        (OfferFault::Arbiter, |it| it.arbiter = PAYEE),
        (OfferFault::Terms, |it| it.terms = ODD_TOKEN),
        (OfferFault::Terms, |it| (it.terms, it.termsHash) = (PAYEE, B256::ZERO)),
        (OfferFault::Annex, |it| it.annexBytes = 1),
        (OfferFault::Streams, |it| it.streams.extend_from_within(..)),
        (OfferFault::Boundaries, |it| it.timing.boundaries.truncate(1)),
        (OfferFault::Durations, |it| it.timing.waitingSeconds = 0),
        (OfferFault::Currency, |it| it.money.token = PAYEE),
        (OfferFault::Confidential, |it| it.isConfidential = true),
        (OfferFault::Amendment, |it| it.timing.earlyEnd = START + 1),
        (OfferFault::Amendment, |it| it.amendment.lumpSums = vec![1]),
    ];
    for (fault, change) in cases {
        fails(Deal::new(1).private(SUPPLIER).with(change).propose(1), &abi::InvalidOffer { fault });
    }
}

#[test]
fn the_deposit_must_cover_every_arbiter() {
    for (arbiter, least) in [(ARBITER, 5_300_000), (Address::ZERO, 21_200_000)] {
        let mut deal = Deal::new(1).with(|offer| (offer.arbiter, offer.maxReadings) = (arbiter, 1_000));
        assert_eq!(deal.offer.least_deposit(10, 4), least);
        deal.harness.evm.ctx.block.basefee = 10;
        deal.offer.money.arbitrationDeposit = least - 1;
        fails(deal.propose(1), &abi::DepositTooLow { minimum: U256::from(least) });
        deal.offer.money.arbitrationDeposit = least;
        deal.propose(1).unwrap();
    }
}

#[test]
fn the_largest_annex_is_published_in_order_before_the_acceptance() {
    let size = u32::try_from(ANNEX_BYTES_MAX).unwrap();
    let first = u32::try_from(ANNEX_PART_BYTES).unwrap();
    let mut deal = Deal::new(1).with(|offer| offer.annexBytes = size);
    let offer = deal.offer.clone();
    let part = |offset, n: u32| abi::publishCall { offer: offer.clone(), offset, part: vec![1; n as usize].into() };
    deal.propose(1).unwrap();
    let mismatch = abi::AnnexMismatch { published: first, size };
    fails(deal.accept(CUSTOMER, 1), &mismatch);
    fails(deal.send(SUPPLIER, &part(0, first)), &mismatch);
    fails(deal.send(SUPPLIER, &part(first, 16_383)), &mismatch);
    fails(deal.send(CUSTOMER, &part(first, 16_384)), &abi::WrongRole { account: CUSTOMER });
    deal.send(SUPPLIER, &part(first, 16_384)).unwrap();
    for offset in (first + 16_384..size).step_by(ANNEX_PART_BYTES) {
        deal.send(SUPPLIER, &part(offset, first.min(size - offset))).unwrap();
    }
    fails(deal.send(SUPPLIER, &part(size, 1)), &abi::AnnexMismatch { published: size, size });
    deal.accept(CUSTOMER, 1).unwrap();
}

#[test]
fn statements_are_checked_and_counted() {
    let mut deal = Deal::new(1).started();
    let valid = deal.bill(0, &[(i128::MAX, 0)]);
    let held = deal.bill(0, &[(i128::MAX - 1, 1)]);
    let with_parts = |by_default, by_estimate| {
        let amount = Amount { byDefault: by_default, byEstimate: by_estimate, ..held.amounts[0].clone() };
        Statement { amounts: vec![amount], ..held.clone() }
    };
    let offer = deal.offer.clone();
    deal.run_to(0, Stage::Open);
    for (fault, statement) in [
        (StatementFault::Amounts, deal.bill(0, &[])),
        (StatementFault::Amounts, deal.bill(0, &[(i128::MAX, 1)])),
        (StatementFault::HeldFlag, Statement { isHeld: false, ..held.clone() }),
        (StatementFault::Amounts, with_parts(2, 1)),
        (StatementFault::Amounts, with_parts(1, 2)),
        (StatementFault::Early, with_parts(1, 1)),
        (StatementFault::BilledUntil, Statement { billedUntil: deal.end(0) + 1, ..valid.clone() }),
    ] {
        fails(deal.state(SUPPLIER, 0, &statement), &abi::InvalidStatement { fault });
    }
    for (stage, allowed) in [(Stage::Open, 3), (Stage::Closed, 1), (Stage::Disputed, 0)] {
        let call = |bytes| {
            let offer = offer.clone();
            let statement = valid.clone();
            abi::stateCall { offer, period: 0, party: SUPPLIER, stage, statement, basis: vec![1; bytes].into() }
        };
        deal.run_to(0, stage);
        fails(deal.send(SUPPLIER, &call(BASIS_BYTES_MAX + 1)), &abi::InvalidStatement { fault: StatementFault::Basis });
        (0..allowed).for_each(|_| deal.send(SUPPLIER, &call(BASIS_BYTES_MAX)).unwrap());
        fails(deal.send(SUPPLIER, &call(0)), &abi::TooManyStatements {});
    }
    deal.rule(ARBITER, ARBITER, 0, &with_parts(1, 1)).unwrap();
}

#[test]
fn an_amendment_can_reach_each_limit_but_not_exceed_it() {
    let mut deal = Deal::new(2).with(on_account).started();
    let largest = (1 << 120) - 1;
    for (lump_sums, is_valid) in [(vec![largest], true), (vec![-largest], true), (vec![-largest - 1], false)]
        .into_iter()
        .chain([(vec![largest + 1], false), (vec![1, 1], false)])
    {
        let offer = deal.draft(SUPPLIER, |offer| offer.amendment.lumpSums = lump_sums);
        match is_valid {
            true => deal.amend(&offer).unwrap(),
            false => fails(deal.amend(&offer), &invalid(AmendmentFault::LumpSums)),
        }
    }
    for (valid, beyond) in [(START, START - 1), (deal.end(1), deal.end(1) + 1)] {
        deal.suggest(SUPPLIER, |offer| offer.timing.earlyEnd = valid);
        let offer = deal.draft(SUPPLIER, |offer| offer.timing.earlyEnd = beyond);
        fails(deal.amend(&offer), &abi::InvalidOffer { fault: OfferFault::Boundaries });
    }
}

#[test]
fn long_an_agreement_with_the_most_amendments_still_settles() {
    let mut deal = Deal::new(1).started();
    (0..AMENDMENTS_MAX).for_each(|_| deal.change(|_| {}));
    let offer = deal.draft(SUPPLIER, |_| {});
    fails(deal.amend(&offer), &invalid(AmendmentFault::TooMany));
    deal.agree_at(0, Stage::Open, &[(80, 0)]);
    assert_eq!((deal.period(0).version, deal.outcome(0)), (1_000, Some(80)));
}

/// Returns an agreement with the most periods and things, whose calls have the gas of `step_gas_limit`.
fn large(payee_count: usize, streams: usize) -> Deal {
    let mut deal = (0..streams).fold(Deal::new(PERIODS_MAX as u64), |deal, _| deal.private(OPERATOR));
    deal.offer.payees = payees(payee_count);
    deal.offer.things = vec![B256::repeat_byte(1); THINGS_MAX];
    deal.offer.money.maxCharge = 10_000;
    deal.set_policy(OPERATOR, &PARTIES, ROLE_OWNER | ROLE_ARBITER);
    let mut deal = deal.started();
    deal.harness.gas_limit = deal.offer.step_gas_limit(4);
    deal
}

/// Makes a tombstone for each stream, after which it takes the most gas to release or change the holds.
fn add_tombstones(deal: &mut Deal) {
    for stream in Vec::from_iter(deal.offer.streams.iter().map(|shared| shared.stream)) {
        let erase = IPrivateStreams::eraseCall { stream, device: B256::ZERO, firstDay: 0, lastDay: u32::MAX };
        deal.things(OPERATOR, &erase).unwrap();
    }
}

const SIZES: [(usize, usize); 4] = [(1, 0), (1, 1), (1, STREAMS_MAX), (PAYEES_MAX, STREAMS_MAX)];

#[test]
fn every_step_of_the_largest_agreement_fits_its_gas_limit() {
    for ((payee_count, streams), held) in SIZES.into_iter().flat_map(|size| [(size, 0), (size, 1)]) {
        let mut deal = large(payee_count, streams);
        deal.run_to(0, Stage::Disputed);
        add_tombstones(&mut deal);
        let last = Statement { isComplete: true, ..deal.bill(0, &vec![(10, held); payee_count]) };
        let offer = deal.offer.clone();
        let basis = vec![1; BASIS_BYTES_MAX].into();
        deal.send(ARBITER, &abi::ruleCall { offer, period: 0, arbiter: ARBITER, statement: last.clone(), basis })
            .unwrap();
        println!("{} gas to rule for {payee_count} payees and {streams} streams", deal.harness.gas_used);
        if last.isHeld {
            deal.share(REFEREE, 0, &last, &vec![FULL_SHARE; payee_count]).unwrap();
        }
        assert_eq!(deal.agreement().phase, Phase::Ended);
    }
    let mut deal = (0..=STREAMS_MAX).fold(Deal::new(1), |deal, _| deal.private(OPERATOR));
    fails(deal.propose(1), &abi::InvalidOffer { fault: OfferFault::Streams });
}

#[test]
fn the_largest_amendments_of_a_dispute_fit_into_a_transaction() {
    let changes: [fn(&mut Offer); 2] = [|offer| offer.arbiter = OPERATOR, |offer| offer.timing.earlyEnd = START];
    for ((payee_count, streams), change) in SIZES.into_iter().flat_map(|size| changes.map(|change| (size, change))) {
        let mut deal = large(payee_count, streams);
        deal.run_to(0, Stage::Disputed);
        add_tombstones(&mut deal);
        // EIP-7825 limits the gas of a transaction.
        deal.harness.gas_limit = 1 << 24;
        deal.change(|offer| {
            offer.amendment.lumpSums = vec![1; payee_count];
            change(offer);
        });
        println!("{} gas to amend for {payee_count} payees and {streams} streams", deal.harness.gas_used);
    }
}
