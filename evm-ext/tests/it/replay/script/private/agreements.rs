//! Agreements on a private device, with their holds and the clock of their deadlines.
use super::*;
use alloy_sol_types::{SolCall, SolValue};
use pervade_contracts::{IAgreements as abi, ISettlement, addresses::AGREEMENTS_ADDRESS};

const DEPOSIT: u128 = 1_000_000_000_000_000_000;

#[track_caller]
fn send(chain: &mut Recorder, from: Actor, call: impl SolCall) -> &mut crate::replay::recorder::Call {
    chain.transact(from, AGREEMENTS_ADDRESS.into(), call.abi_encode())
}

/// Returns an offer on account whose only period has just ended. The contract never runs the terms.
fn offer(chain: &mut Recorder, stream: B256, device: B256) -> abi::Offer {
    abi::Offer {
        proposer: OWNER.address(),
        supplier: OWNER.address(),
        customer: OTHER.address(),
        payees: vec![OWNER.address()],
        arbiter: ADMIN.address(),
        referee: Address::ZERO,
        terms: chain.deploy(OWNER, &[0]),
        termsHash: keccak256([0]),
        annexRoot: word(1),
        annexBytes: 0,
        itemCount: 1,
        maxReadings: 100,
        things: Vec::new(),
        streams: vec![abi::SharedStream { stream, device, from: 0, until: 0 }],
        isConfidential: false,
        timing: abi::Timing {
            expiry: chain.now + 60,
            boundaries: vec![chain.now - 600, chain.now - 1],
            marginSeconds: 60,
            waitingSeconds: 100,
            responseSeconds: 20,
            rulingSeconds: 86_400,
            correctionSeconds: 86_400,
            ..abi::Timing::default()
        },
        money: abi::Money {
            token: Address::ZERO,
            currency: (*b"EUR").into(),
            maxCharge: 1_000,
            maxCredit: 0,
            gapBearer: abi::Bearer::Supplier,
            arbitrationDeposit: DEPOSIT,
        },
        amendment: abi::Amendment::default(),
    }
}

/// Takes an agreement through a halt and a dispute to a held amount, runs `meanwhile`, and settles it.
fn dispute(chain: &mut Recorder, is_fleet: bool, meanwhile: fn(&mut Recorder)) {
    let stream = Stream::register(chain, 80, is_fleet).name;
    let device = word(is_fleet.into());
    let agreed = offer(chain, stream, device);
    let offer = || agreed.clone();
    send(
        chain,
        OWNER,
        abi::proposeCall { offer: offer(), periods: 1, annex: Bytes::new(), reviewed: Default::default() },
    )
    .value(U256::from(DEPOSIT));
    send(chain, ADMIN, abi::consentCall { offer: offer(), reviewed: Default::default() });
    send(chain, OTHER, abi::acceptCall { offer: offer(), periods: 1, reviewed: Default::default() })
        .value(U256::from(DEPOSIT))
        .gives("HoldSet");
    chain.send(OWNER, IThings::retireCall { thing: stream }).gives("UnderAgreement");
    chain.send(OWNER, eraseCall { stream, device: B256::ZERO, firstDay: 30_000, lastDay: u32::MAX }).gives("Erased");
    let erasure = chain.get(OWNER, eraseCall { stream, device, firstDay: 0, lastDay: u32::MAX }).erasure;

    let proceed = || abi::proceedCall { offer: offer(), period: 0 };
    send(chain, OUTSIDER, proceed());
    // Neither this halt nor the recovery after it counts.
    chain.wait(150);
    run(chain, 200);
    send(chain, OUTSIDER, proceed()).any();
    assert_ne!(chain.block()[0].outcome, "ok");
    for outcome in ["ok", "HoldSet"] {
        (0..30).for_each(|_| chain.wait(5));
        send(chain, OUTSIDER, proceed()).gives(outcome);
    }
    let statement = || abi::Statement {
        bills: word(2),
        billedUntil: agreed.timing.boundaries[1],
        isHeld: true,
        amounts: vec![abi::Amount { due: 700, held: 300, byDefault: 0, byEstimate: 200 }],
        ..abi::Statement::default()
    };
    let arbiter = ADMIN.address();
    let basis = Bytes::new();
    send(chain, ADMIN, abi::ruleCall { offer: offer(), period: 0, arbiter, statement: statement(), basis });
    meanwhile(chain);
    chain.send(OWNER, completeErasureCall { stream, erasure }).gives("UnderAgreement");
    for count in (1..=9).filter(|_| is_fleet) {
        let outcome = if count < 9 { "ok" } else { "Limit.PendingErasures" };
        chain.send(OWNER, eraseCall { stream, device: B256::ZERO, firstDay: 0, lastDay: u32::MAX }).gives(outcome);
    }
    // Nine of the 256 erasures are pending already.
    for count in (10..=257).filter(|_| is_fleet) {
        let outcome = if count <= 256 { "ok" } else { "Limit.PendingErasures" };
        chain.send(OWNER, eraseCall { stream, device, firstDay: 0, lastDay: u32::MAX }).gives(outcome);
    }
    for (party, outcome) in [(OWNER, "ok"), (OTHER, "HoldReleased")] {
        let share = abi::shareCall { offer: offer(), period: 0, statement: statement(), shares: vec![2_500] };
        send(chain, party, share).gives(outcome);
    }
    chain.send(OWNER, completeErasureCall { stream, erasure });
    chain.send(OUTSIDER, tombstoneOfCall { stream, index: 1, device });
    chain.send(OWNER, IThings::retireCall { thing: stream });
}

/// Returns an amendment that the supplier proposes.
fn amendment(chain: &Recorder, id: u64, current: &abi::Offer) -> abi::Offer {
    let amendment = abi::Amendment { agreement: id, replaces: keccak256(current.abi_encode()), ..Default::default() };
    let timing = abi::Timing { expiry: chain.now + 600, ..current.timing.clone() };
    abi::Offer { timing, amendment, ..current.clone() }
}

/// Takes an agreement through a notice, a move to another device, a held amount and a correction.
fn amend(chain: &mut Recorder) {
    let stream = Stream::register(chain, 81, true).name;
    let mut first = offer(chain, stream, word(1));
    let start = chain.now;
    first.timing.boundaries = vec![start, start + 100, start + 200];
    let id = 2;
    let deposit = U256::from(2 * DEPOSIT);
    send(chain, ADMIN, abi::setPolicyCall { parties: addresses(&[OWNER, OTHER]), roles: 1 });
    send(chain, ADMIN, abi::setAgentCall { agent: ADMIN.address() });
    send(chain, OTHER, abi::setTrustCall { subject: first.termsHash, isTrusted: true });
    send(chain, OTHER, abi::setMandateCall { colleague: OUTSIDER.address(), mandate: abi::Mandate::default() });
    send(
        chain,
        OWNER,
        abi::proposeCall { offer: first.clone(), periods: 2, annex: Bytes::new(), reviewed: Default::default() },
    )
    .value(deposit);
    let claims = vec![abi::Claim { topic: [0; 16].into(), group: 1 }, abi::Claim { topic: [1; 16].into(), group: 0 }];
    let unseen = abi::Reviewed { blockNumber: 0, claims };
    send(chain, OTHER, abi::acceptCall { offer: first.clone(), periods: 2, reviewed: unseen.clone() })
        .value(deposit)
        .gives("HoldSet");
    send(chain, OTHER, abi::giveNoticeCall { offer: first.clone() }).gives("HoldSet");

    let proposal = |current: &abi::Offer, offer: &abi::Offer| abi::amendCall {
        current: current.clone(),
        offer: offer.clone(),
        periods: 1,
        annex: Bytes::new(),
        reviewed: Default::default(),
    };
    let declined = amendment(chain, id, &first);
    send(chain, OWNER, proposal(&first, &declined));
    send(chain, OTHER, abi::declineCall { offer: declined });
    let mut moved = amendment(chain, id, &first);
    moved.streams[0].until = start + 50;
    moved.streams.push(abi::SharedStream { stream, device: word(2), from: start + 50, until: 0 });
    send(chain, OWNER, proposal(&first, &moved));
    // The review of the first attempt has not seen the customer's acceptance of the first offer.
    send(chain, OTHER, abi::acceptCall { offer: moved.clone(), periods: 1, reviewed: unseen.clone() }).any();
    let reviewed = abi::Reviewed { blockNumber: u64::MAX, ..unseen };
    send(chain, OTHER, abi::acceptCall { offer: moved.clone(), periods: 1, reviewed }).gives("HoldSet");

    for _ in 0..2 {
        (0..30).for_each(|_| chain.wait(5));
        send(chain, OUTSIDER, abi::proceedCall { offer: moved.clone(), period: 0 });
    }
    let amounts = vec![abi::Amount { due: 700, held: 300, byDefault: 0, byEstimate: 200 }];
    let statement = abi::Statement { billedUntil: start + 100, isHeld: true, amounts, ..Default::default() };
    for party in [OWNER, OTHER] {
        let offer = moved.clone();
        let statement = statement.clone();
        let stage = abi::Stage::Closed;
        let call = abi::stateCall { offer, period: 0, party: party.address(), stage, statement, basis: Bytes::new() };
        send(chain, party, call);
    }
    send(chain, OTHER, abi::acceptEstimateCall { offer: moved.clone(), period: 0, statement }).gives("HoldReleased");

    let mut corrected = amendment(chain, id, &moved);
    corrected.amendment.isCorrection = true;
    corrected.amendment.lumpSums = vec![-50];
    send(chain, OWNER, proposal(&moved, &corrected));
    send(chain, OTHER, abi::acceptCall { offer: corrected.clone(), periods: 1, reviewed: Default::default() });
    let record = abi::recordPaymentCall { offer: corrected, period: 0, version: 2, payee: 0, note: filler(1) };
    send(chain, OWNER, record.clone());
    send(chain, OTHER, record.clone());
    let steps = [1_000, 500_000].map(|gas| abi::Step { gasLimit: gas, input: record.abi_encode().into() });
    send(chain, OWNER, abi::multicallCall { steps: steps.into() });
    send(chain, OUTSIDER, abi::withdrawCall { account: OTHER.address(), token: Address::ZERO, to: OTHER.address() });
}

pub(in crate::replay::script) fn record(chain: &mut Recorder) {
    finish_recovery(chain);
    dispute(chain, true, |_| {});
    amend(chain);
    let stream = word(1);
    let device = word(1);
    let readers = Vec::new();
    let hold = ISettlement::setHoldCall { id: uint(1), stream, device, fromTime: 0, toTime: 1, readers };
    chain.send(OWNER, hold).gives("NotAuthorized");
    chain.send(OWNER, ISettlement::startDeadlineCall { duration: 1 }).gives("NotAuthorized");
    assert!(chain.get(OTHER, ISettlement::hasPassedCall { deadline: 1 }));
}

/// Records the same for a single thing, and a chain whose blocks are late while the amount is held.
pub(in crate::replay::script) fn record_deadlines(chain: &mut Recorder) {
    dispute(chain, false, |chain| {
        // A block is due after 10 seconds. Once the recoveries are used up, a halt must be twice as long.
        for (blocks, seconds) in [(30, 5), (2, 19), (10, 20), (2, 29), (10, 30), (1, 50), (20, 20)] {
            (0..blocks).for_each(|_| chain.wait(seconds));
        }
    });
}

/// Takes an agreement on a list of devices through erasures, and through an amendment that replaces the list.
pub(in crate::replay::script) fn record_lists(chain: &mut Recorder) {
    let stream = Stream::register(chain, 114, true).name;
    let define = |ends: &[u64]| {
        let device =
            |(until, number): (&u64, usize)| hashes::ListedDevice { tag: word(number), from: 0, until: *until };
        let page = Vec::from_iter(ends.iter().zip(1..).map(device));
        ISettlement::defineDeviceListCall { stream, pages: vec![hashes::device_page_hash(&page)], newPages: vec![page] }
    };
    chain.send(OTHER, define(&[])).gives("InvalidDeviceList");
    let start = chain.now;
    let outer = chain.get(OTHER, define(&[0, 0]));
    let inner = chain.get(OTHER, define(&[start + 50, 0]));
    assert!(chain.get(OTHER, ISettlement::coversDevicesCall { stream, outer, inner }));

    // The arbiter has consented by its policy in an earlier segment.
    let mut first = offer(chain, stream, outer);
    first.timing.boundaries = vec![start, start + 3 * 86_400];
    let reviewed = abi::Reviewed::default;
    let deposit = U256::from(DEPOSIT);
    send(
        chain,
        OWNER,
        abi::proposeCall { offer: first.clone(), periods: 1, annex: Bytes::new(), reviewed: reviewed() },
    )
    .value(deposit);
    send(chain, OTHER, abi::acceptCall { offer: first.clone(), periods: 1, reviewed: reviewed() })
        .value(deposit)
        .gives("HoldSet");
    let day = hashes::day_of(start) + 2;
    let erase = |number| eraseCall { stream, device: word(number), firstDay: day, lastDay: day };
    assert_eq!([1, 3].map(|number| chain.get(OWNER, erase(number)).isComplete), [false, true]);

    let mut shorter = amendment(chain, 3, &first);
    shorter.streams[0].device = inner;
    let offer = shorter.clone();
    send(chain, OWNER, abi::amendCall { current: first, offer, periods: 1, annex: Bytes::new(), reviewed: reviewed() });
    send(chain, OTHER, abi::acceptCall { offer: shorter, periods: 1, reviewed: reviewed() }).gives("AccessEnded");
    assert!(chain.get(OWNER, erase(1)).isComplete);
    assert_eq!(chain.get(OUTSIDER, tombstoneOfCall { stream, index: 0, device: word(1) }).spared.len(), 1);
}
