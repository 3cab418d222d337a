//! The terms of private triggers, and the three ways in which their facts are established.
use super::*;
use IThings::{Comparison, Trigger, TriggerKind};

const DEVICE: B256 = B256::repeat_byte(0xd1);

pub(in crate::replay::script) fn record(chain: &mut Recorder) {
    chain.send(OWNER, fund(consumer(0))).value(ETHER);
    let telemetry = Telemetry::define(chain);
    let mut stream = Stream::register(chain, 70, true, telemetry.mapping);
    chain.send(OWNER, reader(stream.name, RETAILER, DEVICE));
    let threshold = Trigger {
        thing: stream.name,
        mappingId: telemetry.mapping,
        model: telemetry.model,
        property: keccak256("urn:n4"),
        comparison: Comparison::Greater,
        threshold: int(8),
        hysteresis: uint(2),
        ..triggers::trigger(TriggerKind::Threshold)
    };
    // No trigger below counts this batch.
    stream.commit(chain, &[(DEVICE, r#"{"n":9}"#)]);
    chain.wait(10);
    terms(chain, &threshold);
    marks(chain, &threshold);
    disclosures(chain, &mut stream, &threshold);
    claims(chain, &mut stream);
    chain.wait(86_400);
    chain.blocks(2);
}

fn terms(chain: &mut Recorder, threshold: &Trigger) {
    let valid = private_trigger(chain, threshold.clone(), DEVICE);
    let with = |change: &dyn Fn(&mut Trigger, &mut Terms)| {
        let mut call = valid.clone();
        change(&mut call.trigger, &mut call.terms);
        call
    };
    let (id, now) = (chain.get(consumer(0), valid.clone()), chain.now);
    chain.send(OWNER, valid.clone()).gives("CallerIsNotContract");
    let faults: [(&str, &dyn Fn(&mut Trigger, &mut Terms)); 11] = [
        ("TermsFault.UnsupportedKind", &|trigger, _| trigger.kind = TriggerKind::AtTime),
        ("TermsFault.InvalidMapping", &|trigger, _| trigger.mappingId = B256::ZERO),
        ("TermsFault.InvalidMapping", &|trigger, _| trigger.model = word(1)),
        ("TermsFault.SilenceFilter", &|trigger, _| (trigger.kind, trigger.duration) = (TriggerKind::Silence, 1)),
        ("TermsFault.TrustLevelTooHigh", &|trigger, _| trigger.minTrustLevel = IThings::TrustLevel::Quorum),
        ("TermsFault.InvalidExpiry", &|_, terms| terms.expiry = now),
        ("TermsFault.InvalidExpiry", &|trigger, terms| trigger.endTime = terms.expiry + 1),
        ("TermsFault.MissingResponseTime", &|_, terms| terms.responseSeconds = 0),
        ("InvalidDevice", &|_, terms| terms.device = B256::ZERO),
        ("UnknownMember", &|_, terms| terms.counterparty = 4),
        ("UnknownThing", &|trigger, _| trigger.thing = word(1)),
    ];
    for (fault, change) in faults {
        chain.send(consumer(0), with(change)).gives(fault);
    }
    chain.limit(consumer(0), "Limit.ResponseSeconds", 2_592_000, |seconds| {
        with(&|_, terms| terms.responseSeconds = seconds as u32)
    });
    chain.limit(consumer(0), "TermsFault.InvalidExpiry", (1 << 37) - 1, |time| {
        with(&|_, terms| terms.expiry = time as u64)
    });

    let (approval, deletion) = (approveTriggerCall { triggerId: id }, IThings::deleteTriggerCall { triggerId: id });
    chain.send(OWNER, endorsement(id, &[])).gives("NotApproved");
    chain.send(OTHER, approval.clone()).gives("NotAuthorized");
    chain.send(OWNER, approval.clone());
    chain.send(OWNER, approval).gives("AlreadyApproved");
    chain.send(OTHER, privateTriggerOfCall { triggerId: id });
    chain.send(OWNER, deletion.clone()).gives("Held");
    chain.send(consumer(0), deletion);
    chain.send(OWNER, endorsement(id, &[])).gives("TriggerEnded");
    // The owner rejects a trigger by deleting it.
    let rejected = chain.get(consumer(0), valid);
    chain.send(OWNER, IThings::deleteTriggerCall { triggerId: rejected });
    chain.send(OWNER, approveTriggerCall { triggerId: rejected }).gives("TriggerEnded");
    let public = triggers::create(chain, consumer(0), triggers::trigger(TriggerKind::AtTime));
    chain.send(OWNER, approveTriggerCall { triggerId: public }).gives("NotPrivateTrigger");
}

fn endorsement(id: U256, marks: &[(u64, bool)]) -> endorseCall {
    let marks = marks.iter().map(|&(time_ms, beyond)| Mark { timeMs: time_ms, beyond }).collect();
    endorseCall { triggerId: id, marks }
}

/// Endorses marks in a pseudorandom order, at distances that reach four levels of their tree.
fn marks(chain: &mut Recorder, threshold: &Trigger) {
    let (id, start_ms) = (open(chain, threshold.clone(), DEVICE), chain.now * 1_000);
    for _ in 0..6 {
        let mut mark = || {
            let distance = chain.random.pick(&[4, 1_000, 86_400_000]);
            (start_ms + chain.random.below(distance) as u64, chain.random.below(2) == 1)
        };
        let marks: Vec<_> = (0..8).map(|_| mark()).collect();
        chain.send(OWNER, endorsement(id, &marks[1..]));
        chain.send(OTHER, endorsement(id, &marks[..7]));
        chain.get(OTHER, privateTriggerOfCall { triggerId: id });
    }
    chain.send(ADMIN, endorsement(id, &[])).gives("NotAuthorized");
    chain.send(consumer(0), endorsement(id, &[])).gives("MemberRequired");
    chain.send(OWNER, endorsement(id, &[(start_ms - 1, true)])).gives("FactFault.OutsidePeriod");
    chain.limit(OWNER, "FactFault.OutsidePeriod", 86_399_999, |ms| endorsement(id, &[(start_ms + ms as u64, true)]));
    chain.limit(OWNER, "Limit.BatchItems", 64, |count| endorsement(id, &vec![(start_ms, true); count]));
    chain.send(OTHER, claimSilenceCall { triggerId: id, time: start_ms / 1_000 }).gives("FactFault.WrongKind");
}

fn disclosures(chain: &mut Recorder, stream: &mut Stream, threshold: &Trigger) {
    let id = open(chain, threshold.clone(), DEVICE);
    let area = vec![triggers::position(600_000_000, 100_000_000)];
    let fence =
        Trigger { kind: TriggerKind::Geofence, property: B256::ZERO, area, radiusMeters: 500, ..threshold.clone() };
    let fence = open(chain, fence, DEVICE);
    let disclose = |id, disclosure| discloseCall { triggerId: id, disclosures: vec![disclosure] };
    // Batches of 1, 2, 5, 7 and 9 devices: beyond, within the hysteresis, back, beyond and back.
    for (devices, value, latitude) in [(1, 9, 60), (2, 7, 60), (5, 6, 61), (7, 20, 60), (9, 0, 61)] {
        chain.wait(10);
        let payload = format!(r#"{{"n":{value},"lat":{latitude},"lon":10}}"#);
        let others = (1..devices).map(|number| (word(number), r#"{"n":99}"#));
        let batch = stream.commit(chain, &[(DEVICE, &payload[..])].into_iter().chain(others).collect::<Vec<_>>());
        for id in [id, fence] {
            chain.send(OUTSIDER, disclose(id, stream.disclosure(batch, 0)));
        }
    }
    let strict = open(chain, Trigger { minTrustLevel: IThings::TrustLevel::Device, ..threshold.clone() }, DEVICE);
    let exposure =
        Trigger { startTime: chain.now, endTime: chain.now + 600, interval: 60, duration: 60, ..threshold.clone() };
    let others = [TriggerKind::Published, TriggerKind::Exposure]
        .map(|kind| open(chain, Trigger { kind, ..exposure.clone() }, DEVICE));
    chain.wait(10);
    let batch = stream.commit(chain, &[(DEVICE, r#"{"n":9}"#), (word(1), r#"{"n":9}"#), (DEVICE, "{")]);
    let valid = stream.disclosure(batch, 0);
    chain.send(OUTSIDER, disclose(strict, valid.clone())).gives("FactFault.NotSigned");
    for id in others {
        chain.send(OUTSIDER, disclose(id, valid.clone()));
    }
    let with = |change: &dyn Fn(&mut Disclosure)| {
        let mut disclosure = valid.clone();
        change(&mut disclosure);
        disclose(id, disclosure)
    };
    let faults: [(&str, &dyn Fn(&mut Disclosure)); 12] = [
        ("FactFault.WrongKey", &|disclosure| disclosure.signer.key = bytes("key")),
        ("FactFault.WrongMapping", &|disclosure| disclosure.message.mappingId = word(1)),
        ("FactFault.NotCommitted", &|disclosure| disclosure.message.payload = bytes(r#"{"n":10}"#)),
        ("FactFault.NotCommitted", &|disclosure| disclosure.leaves.truncate(1)),
        ("FactFault.NotCommitted", &|disclosure| disclosure.leaves.resize(256, B256::ZERO)),
        ("Limit.ProofItems", &|disclosure| disclosure.leaves.resize(257, B256::ZERO)),
        ("FactFault.NotCommitted", &|disclosure| disclosure.proof.resize(65, Bytes::new())),
        ("Limit.ProofItems", &|disclosure| disclosure.proof.resize(66, Bytes::new())),
        ("FactFault.NotCommitted", &|disclosure| *disclosure = stream.disclosure(batch, 1)),
        ("FactFault.OutsidePeriod", &|disclosure| *disclosure = stream.disclosure(1, 0)),
        ("UnknownBatch", &|disclosure| disclosure.batch += 1),
        ("Disclosed", &|disclosure| disclosure.readingTimeMs = 1),
    ];
    for (fault, change) in faults {
        chain.send(OUTSIDER, with(change)).gives(fault);
    }
    chain.send(OUTSIDER, disclose(id, stream.disclosure(batch, 2))).any();
    chain.limit(OUTSIDER, "Limit.BatchItems", 64, |count| discloseCall {
        triggerId: id,
        disclosures: vec![valid.clone(); count],
    });
    let changes = [id, fence].map(|id| chain.get(OTHER, privateTriggerOfCall { triggerId: id }).changes);
    assert_eq!(changes, [5, 4]);
}

fn claims(chain: &mut Recorder, stream: &mut Stream) {
    // The recovery from earlier halts ends.
    run(chain, 600);
    let (id, start) = (open(chain, silence(stream.name), DEVICE), chain.now);
    let claim = |after| claimSilenceCall { triggerId: id, time: start + after };
    let conclusion = concludeSilenceCall { triggerId: id, member: RETAILER };
    run(chain, 50);
    let present = stream.commit(chain, &[(DEVICE, "{}"), (word(1), "{}")]);
    let absent = stream.commit(chain, &[(word(1), "{}")]);
    let refutation = |batch| refuteSilenceCall { triggerId: id, batch, proof: stream.proof(batch, DEVICE) };
    run(chain, 150);
    chain.send(ADMIN, claim(100)).gives("NotReader");
    chain.send(OTHER, claim(86_400)).gives("FactFault.OutsidePeriod");
    for after in [99, 200] {
        chain.send(OTHER, claim(after)).gives("FactFault.SilenceNotOver");
    }
    chain.send(OTHER, claim(149));
    chain.send(OTHER, claim(150)).gives("AlreadyRaised");
    chain.send(OWNER, refutation(absent)).gives("FactFault.NotCommitted");
    chain.send(OWNER, refutation(present)).gives("SilenceRefuted");
    chain.send(OUTSIDER, conclusion.clone()).gives("NotOpen");
    // The message is just outside the duration of this claim.
    chain.send(OTHER, claim(150));
    chain.send(OWNER, refutation(present));
    run(chain, 60);
    chain.send(OUTSIDER, conclusion.clone()).gives("ResponsePending");
    chain.wait(1);
    chain.send(OUTSIDER, conclusion).gives("SilenceConcluded");
    let back = stream.commit(chain, &[(DEVICE, "{}")]);
    chain.send(OWNER, refuteSilenceCall { triggerId: id, batch: back, proof: stream.proof(back, DEVICE) });
    chain.send(OWNER, discloseCall { triggerId: id, disclosures: Vec::new() }).gives("FactFault.WrongKind");
    assert_eq!(chain.get(OTHER, privateTriggerOfCall { triggerId: id }).changes, 2);
    chain.wait(start + 86_400 - 62 - chain.now);
    // That was a halt, in which no silence can be claimed.
    chain.send(OTHER, claim(1_000)).gives("FactFault.SilenceNotOver");
    chain.send(OTHER, claim(200));
    chain.wait(1);
    chain.send(OWNER, claim(200)).gives("FactFault.ClaimTooLate");
}
