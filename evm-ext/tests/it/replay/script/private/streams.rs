//! Registration, commitments, readers, challenges and erasure.
use super::*;

pub(in crate::replay::script) fn record(chain: &mut Recorder) {
    chain.send(OWNER, fund(consumer(0))).value(ETHER);
    registry(chain);
    commitments(chain);
    readers(chain);
    challenges(chain);
    erasures(chain);
    retention(chain);
}

/// Takes a stream away from a gateway, returns it, and replaces that gateway's key.
pub(in crate::replay::script) fn record_joins(chain: &mut Recorder) {
    let mut batches = Stream::register(chain, 1_300, true);
    let stream = batches.name;
    let assign = |gateway: Actor| IThings::assignGatewaysCall { thing: stream, gateways: vec![gateway.address()] };
    let join = || joinOfCall { stream, accounts: addresses(&[GATEWAY, GATEWAYS[2]]) };
    assert_eq!(chain.get(OTHER, join()).blockNumber, 0);
    chain.send(OWNER, assign(GATEWAYS[1]));
    chain.get(OWNER, assign(GATEWAY));
    let returned = chain.get(OTHER, join()).blockNumber;
    assert_ne!(returned, 0);
    for gateway in [GATEWAYS[2], GATEWAY] {
        chain.get(OWNER, assign(gateway));
        assert_eq!(chain.get(OTHER, join()).blockNumber, returned);
    }
    batches.commit(chain);
    chain.block();
    assert_eq!(chain.get(OTHER, join()).blockNumber, 0);
    chain.limit(OTHER, "Limit.Gateways", 64, |count| joinOfCall {
        stream,
        accounts: (0..count).map(unused_address).collect(),
    });
}

fn registry(chain: &mut Recorder) {
    let stream = Stream::register(chain, 10, false).name;
    let with = |gateways| registerPrivateCall { gateways, ..stream_registration(11, true) };
    chain.send(OUTSIDER, with(addresses(&GATEWAYS))).gives("MemberRequired");
    chain.send(OWNER, with(Vec::new())).gives("GatewayRequired");
    chain.send(OWNER, with(addresses(&[GATEWAY; 2]))).gives("DuplicateGateway");
    chain.limit(OWNER, "Limit.Gateways", 64, |count| with((0..count).map(unused_address).collect()));
    let update =
        |previous, next| updateDefinitionCall { stream, previousHash: word(previous), definitionHash: word(next) };
    chain.send(OWNER, update(0xdef, 2));
    chain.send(OWNER, update(0xdef, 3)).gives("DefinitionChanged");
    chain.send(OTHER, update(2, 3)).gives("NotAuthorized");
    chain.send(OTHER, privateStreamOfCall { stream });
    chain.send(OTHER, privateStreamOfCall { stream: word(1) }).gives("UnknownThing");

    let thing = stream;
    let minimum = IThings::TrustLevel::Gateway;
    chain.send(OTHER, IThings::thingOfCall { thing });
    chain.send(OWNER, grant(thing, consumer(0)));
    chain.send(OWNER, IThings::assignGatewaysCall { thing, gateways: Vec::new() }).gives("GatewayRequired");
    chain.send(OWNER, IThings::updateCall { thing, description: Bytes::new() }).gives("IsPrivate");
    chain.send(OWNER, IThings::setMinTrustLevelCall { thing, minimum }).gives("IsPrivate");
    chain.send(OWNER, IThings::offerTransferCall { thing, to: OTHER.address() }).gives("IsPrivate");
    let rotation = IThings::rotateKeyCall { thing, keyType: IThings::KeyType::None, key: Bytes::new() };
    chain.send(OWNER, rotation).gives("IsPrivate");
    let request = requests::read(chain, thing, IThings::Aggregation::Gateway);
    chain.send(consumer(0), IThings::requestCall { request_: request }).gives("IsPrivate");
    let messages = vec![message(chain, thing, B256::ZERO, "on")];
    chain.send(GATEWAY, IThings::publishBatchCall { messages }).gives("IsPrivate");

    chain.send(OWNER, IThings::retireCall { thing });
    chain.send(OWNER, stream_registration(10, false)).gives("IdInUse");
    chain.send(OWNER, registration(&hashes::on_chain_id(word(10)))).gives("IdInUse");
    chain.send(OWNER, update(2, 4)).gives("UnknownThing");
    chain.send(OTHER, privateStreamOfCall { stream });
}

fn commitments(chain: &mut Recorder) {
    let stream = Stream::register(chain, 20, true).name;
    chain.send(OWNER, grant(stream, consumer(0)));
    chain.send(OWNER, fund(OWNER)).value(ETHER);
    chain.send(OWNER, IThings::setAllowanceCall { gateway: GATEWAY.address(), value: ETHER.to() });
    triggers::create(chain, consumer(0), IThings::Trigger { otherThing: stream, ..silence(stream) });
    // The last batch below spans two hours.
    chain.wait(3_600 - chain.now % 3_600);
    let now_ms = chain.now * 1_000;
    let batch = |sequence| commitCall { stream, sequence, root: word(7), count: 1, firstMs: now_ms, lastMs: now_ms };
    let heartbeat = commitCall { root: B256::ZERO, count: 0, firstMs: 0, lastMs: 0, ..batch(9) };
    chain.send(GATEWAY, batch(1));
    chain.send(GATEWAYS[1], batch(1));
    chain.send(GATEWAY, heartbeat.clone());
    chain.send(GATEWAYS[2], batch(1)).gives("NotAuthorized");
    for sequence in [1, 3] {
        chain.send(GATEWAY, batch(sequence)).gives("WrongSequence");
    }
    for (fault, call) in [
        ("CommitmentFault.Malformed", commitCall { root: B256::ZERO, ..batch(2) }),
        ("CommitmentFault.Malformed", commitCall { root: word(7), ..heartbeat.clone() }),
        ("CommitmentFault.Malformed", commitCall { lastMs: 1, ..heartbeat.clone() }),
        ("CommitmentFault.InvalidSpan", commitCall { firstMs: now_ms + 1, ..batch(2) }),
    ] {
        chain.send(GATEWAY, call).gives(fault);
    }
    chain.limit(GATEWAY, "Limit.PrivateMessages", 1 << 20, |count| commitCall { count: count as u32, ..batch(2) });
    chain.limit(GATEWAY, "Limit.ClockSkewMs", 87_030_000, |ahead| commitCall {
        lastMs: now_ms + ahead as u64,
        ..batch(3)
    });
    chain.send(GATEWAY, commitCall { firstMs: now_ms - 3_600_000, ..batch(4) });
    chain.limit(OTHER, "UnknownBatch", 5, |number| batchOfCall { stream, batch: number as u64 });
    chain.send(OTHER, batchOfCall { stream, batch: 0 }).gives("UnknownBatch");
    chain.send(OTHER, sequenceOfCall { stream, gateway: GATEWAY.address() });
    // A commitment is overdue, and then arrives.
    chain.wait(101);
    chain.blocks(2);
    chain.send(GATEWAY, heartbeat);
    chain.send(OTHER, privateStreamOfCall { stream });
}

fn readers(chain: &mut Recorder) {
    let single = Stream::register(chain, 30, false).name;
    chain.send(OWNER, reader(single, RETAILER, single));
    chain.send(OWNER, reader(single, RETAILER, word(1))).gives("InvalidDevice");
    chain.send(OTHER, readerOfCall { stream: single, member: RETAILER, device: B256::ZERO });

    let stream = Stream::register(chain, 31, true).name;
    let device = word(1);
    chain.send(OTHER, reader(stream, RETAILER, device)).gives("NotAuthorized");
    chain.send(OWNER, reader(stream, 4, device)).gives("UnknownMember");
    chain.send(OWNER, reader(stream, RETAILER, stream)).gives("InvalidDevice");
    for member in [RETAILER, AUDITOR] {
        chain.send(OWNER, reader(stream, member, device));
    }
    chain.send(OWNER, setReaderCall { toTime: 0, ..reader(stream, RETAILER, device) });
    for member in [RETAILER, AUDITOR] {
        chain.send(OTHER, readerOfCall { stream, member, device });
    }
}

fn challenges(chain: &mut Recorder) {
    let mut batches = Stream::register(chain, 40, true);
    let device = word(1);
    let stream = batches.name;
    chain.send(OWNER, reader(stream, RETAILER, device));
    chain.send(OWNER, reader(stream, AUDITOR, B256::ZERO));
    for _ in 0..17 {
        batches.commit(chain);
    }
    let challenge = |batch| challengeCall { stream, batch, device };
    let dispute = |member| declareDisputeCall { stream, member, batch: 1 };
    chain.send(OUTSIDER, challenge(1)).gives("MemberRequired");
    chain.send(OTHER, challengeCall { device: word(2), ..challenge(1) }).gives("NotReader");
    chain.send(OTHER, challenge(18)).gives("UnknownBatch");
    chain.send(OUTSIDER, dispute(RETAILER)).gives("NotOpen");
    for batch in 1..=16 {
        chain.send(OTHER, challenge(batch));
    }
    chain.send(OTHER, challenge(17)).gives("Limit.Challenges");
    chain.send(OTHER, challenge(1)).gives("AlreadyRaised");
    chain.send(ADMIN, challenge(1));
    chain.send(OTHER, withdrawChallengeCall { stream, batch: 2 });
    chain.send(OTHER, withdrawChallengeCall { stream, batch: 2 }).gives("NotOpen");
    // Neither this halt nor the longest recovery counts.
    chain.wait(700);
    run(chain, 600 + 600);
    chain.send(OUTSIDER, dispute(AUDITOR)).gives("ResponsePending");
    chain.wait(1);
    chain.send(OUTSIDER, dispute(AUDITOR)).gives("DisputeDeclared");
}

fn erasures(chain: &mut Recorder) {
    let mut batches = Stream::register(chain, 50, true);
    let device = word(1);
    let stream = batches.name;
    let today = hashes::day_of(chain.now);
    batches.commit(chain);
    chain.send(OWNER, reader(stream, RETAILER, device));
    let erase = |device, first, last| eraseCall { stream, device, firstDay: first, lastDay: last };
    chain.send(OWNER, erase(word(2), today, today)).gives("Erased");
    chain.send(OWNER, erase(device, 0, today - 1)).gives("Erased");
    chain.send(OWNER, erase(device, today + 2, u32::MAX)).gives("Erased");
    chain.send(OWNER, erase(device, 1, 0)).gives("InvalidDays");
    chain.send(OTHER, erase(device, 0, 0)).gives("NotAuthorized");
    chain.send(OUTSIDER, completeErasureCall { stream, erasure: 1 }).gives("UnknownErasure");
    chain.limit(OUTSIDER, "NoValue", 2, |index| tombstoneOfCall { stream, index: index as u64, device });
    chain.send(OWNER, IThings::retireCall { thing: stream });
    chain.send(OWNER, erase(B256::ZERO, 0, u32::MAX)).gives("Erased");
}

fn retention(chain: &mut Recorder) {
    let mut batches = Stream::register(chain, 60, false);
    let stream = batches.name;
    chain.send(OWNER, setRetentionCall { stream, retentionDays: 1 });
    chain.send(OTHER, setRetentionCall { stream, retentionDays: 2 }).gives("NotAuthorized");
    batches.commit(chain);
    for _ in 0..2 {
        chain.send(OUTSIDER, expireCall { stream }).gives("NothingExpired");
        chain.wait(86_400);
        batches.commit(chain);
    }
    chain.send(OUTSIDER, expireCall { stream });
    chain.send(OUTSIDER, expireCall { stream }).gives("NothingExpired");
    chain.send(OUTSIDER, tombstoneOfCall { stream, index: 0, device: B256::ZERO });
    chain.blocks(3);
}
