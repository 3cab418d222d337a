//! Registration, commitments and readers.
use super::*;
use pervade_contracts::{
    IGovernance::UnknownMember,
    IPrecompile::UnknownFunction,
    IPrivateStreams::CommitmentFault,
    private::layout::{self, Counters, StoredBatch},
};
use queries::Scope;

fn commitment(stream: B256, sequence: u64) -> abi::commitCall {
    let root = B256::repeat_byte(9);
    abi::commitCall { stream, sequence, root, count: 3, firstMs: (START - 7) * 1_000, lastMs: START * 1_000 }
}

fn heartbeat(stream: B256) -> abi::commitCall {
    abi::commitCall { stream, sequence: 0, root: B256::ZERO, count: 0, firstMs: 0, lastMs: 0 }
}

#[test]
fn every_function_of_the_interface_is_dispatched() {
    let mut harness = harness_with_members();
    for selector in abi::IPrivateStreamsCalls::SELECTORS {
        let failure = harness.transact(OWNER, THINGS_ADDRESS, U256::ZERO, selector.into()).unwrap_err();
        assert!(!failure.is(&UnknownFunction { selector: selector.into() }), "{selector:x?}");
    }
}

#[test]
fn registers_a_stream_of_a_member_once() {
    let mut fleet = Fleet::new();
    let stream = fleet.stream;
    let blinded = B256::repeat_byte(1);
    assert_eq!(stream, private::stream_name(OWNER, blinded));
    let record = fleet.query(pervade_precompiles::things::thing);
    assert_eq!((record.id, record.gateways), (private::on_chain_id(blinded), vec![RELAYER]));
    assert!(record.is_private && record.description.is_empty());
    fleet.assert_reverts(OWNER, &registration(1, false), &IThings::IdInUse { thing: stream });
    fleet.assert_reverts(RELAYER, &registration(2, false), &abi::MemberRequired { account: RELAYER });
    let served_by = |gateways| abi::registerPrivateCall { gateways, ..registration(2, false) };
    fleet.assert_reverts(OWNER, &served_by(vec![]), &abi::GatewayRequired {});
    fleet.assert_reverts(OWNER, &served_by(vec![RELAYER; 2]), &IThings::DuplicateGateway {});
    let unassign = IThings::assignGatewaysCall { thing: stream, gateways: vec![] };
    fleet.assert_reverts(OWNER, &unassign, &abi::GatewayRequired {});
    let second = fleet.send(OTHER, &registration(1, false));
    assert_eq!(fleet.query(|frame, _| queries::streams(frame, 0)), [stream, second]);
    assert_eq!(fleet.query(|frame, _| queries::streams(frame, 1)), [second]);

    let before = fleet.query(queries::stream);
    let update =
        abi::updateDefinitionCall { stream, previousHash: before.definitionHash, definitionHash: B256::repeat_byte(5) };
    fleet.assert_reverts(OTHER, &update, &NotAuthorized { caller: OTHER });
    fleet.send(OWNER, &update);
    let concurrent = abi::updateDefinitionCall { definitionHash: B256::repeat_byte(6), ..update.clone() };
    fleet.assert_reverts(OWNER, &concurrent, &abi::DefinitionChanged {});
    let after = fleet.send(OTHER, &abi::privateStreamOfCall { stream });
    assert_eq!((after.owner, after.member, after.isFleet), (OWNER, CARRIER, true));
    assert!(after.definitionHash == update.definitionHash && after.revision > before.revision);
    let public = fleet.thing;
    fleet.assert_reverts(OTHER, &abi::privateStreamOfCall { stream: public }, &abi::NotPrivate { thing: public });
}

#[test]
fn a_retired_stream_keeps_its_history_and_its_id() {
    let mut fleet = Fleet::new();
    let stream = fleet.stream;
    let header = fleet.commit();
    fleet.send(OWNER, &IThings::retireCall { thing: stream });
    assert!(fleet.query(queries::stream).isRetired && fleet.query(queries::gateways).is_empty());
    assert_eq!(fleet.send(OTHER, &abi::batchOfCall { stream, batch: 1 }), header);
    assert!(fleet.send(OWNER, &abi::eraseCall { stream, device: VAN, firstDay: 0, lastDay: u32::MAX }).isComplete);
    fleet.assert_reverts(RELAYER, &commitment(stream, 2), &IThings::UnknownThing { thing: stream });
    fleet.assert_reverts(OWNER, &registration(1, true), &IThings::IdInUse { thing: stream });
    let public = IThings::registerFleetCall { id: private::on_chain_id(B256::repeat_byte(1)), model: Bytes::new() };
    fleet.assert_reverts(OWNER, &public, &IThings::IdInUse { thing: stream });
}

#[test]
fn public_functions_reject_a_private_stream() {
    let mut fleet = Fleet::new();
    let thing = fleet.stream;
    let error = abi::IsPrivate { thing: fleet.stream };
    fleet.grant(thing, CONTRACT, 0b1111);
    fleet.assert_reverts(OWNER, &IThings::updateCall { thing, description: Bytes::new() }, &error);
    let rotate = IThings::rotateKeyCall { thing, keyType: IThings::KeyType::None, key: Bytes::new() };
    fleet.assert_reverts(OWNER, &rotate, &error);
    fleet.assert_reverts(OWNER, &IThings::setMinTrustLevelCall { thing, minimum: TrustLevel::Gateway }, &error);
    fleet.assert_reverts(OWNER, &IThings::offerTransferCall { thing, to: OTHER }, &error);
    fleet.assert_reverts(OWNER, &IThings::enrollCall { fleet: thing, instances: vec![] }, &IThings::NotFleet { thing });
    let message = fleet.temperatures(thing, thing, &[(1, 1)]);
    fleet.assert_reverts(RELAYER, &IThings::publishCall { message: message.clone() }, &error);
    assert_eq!(fleet.send(RELAYER, &IThings::publishBatchCall { messages: vec![message] }), [1]);
    let request = IThings::Request {
        thing,
        operation: IThings::Operation::ReadProperty,
        affordance: "temp".into(),
        input: Bytes::new(),
        mappingId: B256::ZERO,
        aggregation: IThings::Aggregation::Gateway,
        minGateways: 1,
        deadline: START + 60,
        maxAttempts: 1,
        maxResultBytes: 32,
        onResult: [1; 4].into(),
        onFailure: [2; 4].into(),
        callbackGas: 50_000,
        maxFeePerGas: BASE_FEE.into(),
    };
    fleet.assert_reverts(CONTRACT, &IThings::requestCall { request_: request }, &error);
}

#[test]
fn numbers_the_batches_of_all_gateways_and_accepts_each_sequence_number_once() {
    let mut fleet = Fleet::new();
    let stream = fleet.stream;
    fleet.assert_reverts(OTHER, &commitment(stream, 1), &NotAuthorized { caller: OTHER });
    fleet.assert_reverts(OTHER, &heartbeat(stream), &NotAuthorized { caller: OTHER });
    fleet.send(OWNER, &IThings::assignGatewaysCall { thing: stream, gateways: vec![RELAYER, OTHER] });
    let order = [(RELAYER, 1), (OTHER, 1), (RELAYER, 2), (OTHER, 2)];
    for (number, (gateway, sequence)) in (1..).zip(order) {
        fleet.wait(1);
        for wrong in [sequence - 1, sequence + 1] {
            fleet.assert_reverts(gateway, &commitment(stream, wrong), &abi::WrongSequence { expected: sequence });
        }
        let call = commitment(stream, sequence);
        assert_eq!(fleet.send(gateway, &call), number);
        assert_eq!(fleet.send(gateway, &heartbeat(stream)), 0);
        let expected = BatchHeader {
            number,
            root: call.root,
            gateway,
            sequence,
            count: 3,
            firstMs: call.firstMs,
            lastMs: call.lastMs,
            blockNumber: 1 + number,
            blockTime: START + number,
        };
        assert_eq!(fleet.send(OTHER, &abi::batchOfCall { stream, batch: number }), expected);
        let mut load = |slot| fleet.query(|frame, _| frame.load(THINGS_ADDRESS, slot));
        let [root, stored] = layout::batch_slots(stream, number).map(&mut load);
        let stored = StoredBatch::from_word(stored);
        let gateway = Address::from_word(load(layout::gateway_slot(stream, stored.gateway_index)).into());
        assert_eq!(stored.header(number, root.into(), gateway), expected);
        assert_eq!(Counters::from_word(load(layout::counters_slot(stream))).batches, number);
    }
    let record = fleet.query(queries::stream);
    assert_eq!((record.batches, record.lastCommitTime, record.maxDelaySeconds), (4, START + 4, 11));
    for batch in [0, 5] {
        fleet.assert_reverts(OTHER, &abi::batchOfCall { stream, batch }, &abi::UnknownBatch { batch });
    }
}

#[test]
fn checks_the_size_and_the_times_of_a_batch() {
    let mut fleet = Fleet::new();
    let valid = commitment(fleet.stream, 1);
    let hour = START / 3_600 * 3_600_000;
    let spanning = |first, last| abi::commitCall { firstMs: first, lastMs: last, ..valid };
    for (call, fault) in [
        (abi::commitCall { root: B256::ZERO, ..valid }, CommitmentFault::Malformed),
        (abi::commitCall { count: 0, ..valid }, CommitmentFault::Malformed),
        (abi::commitCall { lastMs: 1, ..heartbeat(valid.stream) }, CommitmentFault::Malformed),
        (spanning(hour + 1, hour), CommitmentFault::InvalidSpan),
    ] {
        fleet.assert_reverts(RELAYER, &call, &abi::InvalidCommitment { fault });
    }
    let latest = START * 1_000 + 87_030_000;
    let most = Rules::LATEST.limits.private_messages_max;
    fleet.assert_reverts(RELAYER, &spanning(hour, latest + 1), &exceeded(Limit::ClockSkewMs, 87_030_000));
    let too_many = abi::commitCall { count: most + 1, ..valid };
    fleet.assert_reverts(RELAYER, &too_many, &exceeded(Limit::PrivateMessages, most as usize));
    fleet.send(RELAYER, &abi::commitCall { count: most, ..spanning(hour, latest) });
    fleet.send(RELAYER, &abi::commitCall { sequence: 2, ..spanning(hour - 100 * private::HOUR_MS, hour) });
    // The lead does not include the 30 seconds by which any message may be ahead.
    assert_eq!(fleet.query(queries::stream).maxLeadSeconds, 87_000);
}

#[test]
fn limits_the_gateways_that_ever_commit() {
    let mut fleet = Fleet::new();
    let stream = fleet.stream;
    let most = Rules::LATEST.limits.private_gateways_max;
    fleet.send(OWNER, &IThings::assignGatewaysCall { thing: stream, gateways: vec![RELAYER, OTHER] });
    let counters = Counters { gateways: most - 1, ..Counters::default() };
    fleet.query(|frame, _| frame.store(THINGS_ADDRESS, layout::counters_slot(stream), counters.word()));
    assert_eq!(fleet.commit().gateway, RELAYER);
    fleet.assert_reverts(OTHER, &commitment(stream, 1), &exceeded(Limit::Gateways, most as usize));
    fleet.commit();
}

#[test]
fn the_owner_refunds_a_commitment_whose_gas_does_not_depend_on_its_size() {
    let mut fleet = Fleet::new();
    let stream = fleet.stream;
    fleet.fund(OWNER, FUNDS);
    fleet.send(OWNER, &IThings::setAllowanceCall { gateway: RELAYER, value: FUNDS.into() });
    fleet.send(RELAYER, &commitment(stream, 1));
    for (sequence, count) in [(2, 1), (3, 1_000_000)] {
        let before = fleet.harness.balance(RELAYER);
        fleet.send(RELAYER, &abi::commitCall { count, ..commitment(stream, sequence) });
        assert!((100_000..115_000).contains(&fleet.harness.gas_used), "{}", fleet.harness.gas_used);
        let cost = before - fleet.harness.balance(RELAYER);
        assert!(cost < U256::from(1_000 * BASE_FEE), "{cost}");
    }
}

#[test]
fn an_ordinary_silence_trigger_reports_an_overdue_commitment() {
    let mut fleet = Fleet::new();
    let stream = fleet.stream;
    let trigger = fleet.silence();
    fleet.grant(stream, CONTRACT, WATCH);
    fleet.create(Trigger { otherThing: stream, ..trigger });
    assert_eq!(fleet.wait(90), []);
    fleet.send(RELAYER, &heartbeat(stream));
    assert_eq!(fleet.wait(99), []);
    assert_eq!(kinds(&fleet.wait(1)), [FiringKind::Triggered]);
    fleet.commit();
    assert_eq!(kinds(&fleet.deliver()), [FiringKind::Cleared]);
}

#[test]
fn readers_get_the_batches_that_overlap_their_spans() {
    let mut fleet = Fleet::new();
    let stream = fleet.stream;
    let header = fleet.commit();
    let scope = |fleet: &mut Fleet, member| {
        queries::scope(&fleet.query(queries::stream), &fleet.query(queries::readers), member, &header)
    };
    let scopes = [CARRIER, RETAILER, RIVAL].map(|member| scope(&mut fleet, member));
    assert_eq!(scopes, [Scope::All, Scope::All, Scope::None]);
    fleet.set_reader(RIVAL, VAN, START, START + 1).unwrap();
    fleet.set_reader(RIVAL, TRUCK, 0, START + 1).unwrap();
    fleet.set_reader(RIVAL, B256::ZERO, 0, START).unwrap();
    assert_eq!(scope(&mut fleet, RIVAL), Scope::Devices(vec![TRUCK, VAN]));
    fleet.set_reader(RETAILER, B256::ZERO, 0, 0).unwrap();
    fleet.set_reader(RIVAL, B256::ZERO, 0, 0).unwrap();
    fleet.set_reader(RIVAL, VAN, START + 1, u64::MAX).unwrap();
    assert_eq!([RETAILER, RIVAL].map(|member| scope(&mut fleet, member)), [Scope::None, Scope::Devices(vec![TRUCK])]);
    assert_eq!(fleet.query(queries::readers).len(), 2);
    let span = fleet.send(OTHER, &abi::readerOfCall { stream, member: RIVAL, device: VAN });
    assert_eq!((span.fromTime, span.toTime), (START + 1, u64::MAX));

    assert!(fleet.set_reader(4, VAN, 0, 1).unwrap_err().is(&UnknownMember { memberId: 4 }));
    let call = abi::setReaderCall { stream, member: RIVAL, device: B256::ZERO, fromTime: 0, toTime: 1 };
    fleet.assert_reverts(RIVAL_ACCOUNT, &call, &NotAuthorized { caller: RIVAL_ACCOUNT });
}

#[test]
fn the_device_of_a_single_thing_is_its_stream() {
    let mut fleet = Fleet::new();
    let stream = fleet.send(OWNER, &registration(2, false));
    fleet.stream = stream;
    assert!(fleet.set_reader(RETAILER, VAN, 0, 1).unwrap_err().is(&abi::InvalidDevice { device: VAN }));
    fleet.set_reader(RETAILER, stream, 0, u64::MAX).unwrap();
    assert_eq!(fleet.query(queries::readers)[0].device, B256::ZERO);
    let id = fleet.open(fleet.threshold(), Reporting::default());
    assert_eq!(fleet.send(OTHER, &abi::privateTriggerOfCall { triggerId: id }).reporting.device, stream);
}

#[test]
fn limits_the_readers() {
    let mut fleet = Fleet::new();
    let stream = fleet.stream;
    let most = Rules::LATEST.limits.private_readers_max;
    for device in (1..most).map(|number| B256::from(U256::from(number))) {
        let call = abi::setReaderCall { stream, member: RIVAL, device, fromTime: 0, toTime: 1 };
        fleet.harness.call_free(OWNER, THINGS_ADDRESS, &call);
    }
    assert!(fleet.set_reader(RIVAL, VAN, 0, 1).unwrap_err().is(&exceeded(Limit::Readers, most)));
    fleet.set_reader(RETAILER, B256::ZERO, 5, 6).unwrap();
}
