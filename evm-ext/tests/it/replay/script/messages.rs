//! Signed and attested messages, presence, the batches of streams, and refunds.
use super::{devices::*, *};
use pervade_contracts::{
    BatchConfirmation, ISemantics,
    IThings::*,
    OFFLINE_MAPPING,
    batch::{Batch, Device, Entry, Stream},
    digest, thing_name,
};

/// The default age at which a timestamp is taken for a clock that was reset, in seconds.
const PAST_TOLERANCE: u64 = 730 * 86_400;

pub(super) fn record(chain: &mut Recorder) {
    let telemetry = Telemetry::define(chain);
    signed_messages(chain, telemetry);
    attested_messages(chain, telemetry);
    batches(chain, telemetry.mapping);
}

fn signed_messages(chain: &mut Recorder, Telemetry { model, mapping }: Telemetry) {
    for (index, kind) in KEY_TYPES.into_iter().enumerate() {
        let id = format!("urn:signing:{index}");
        let key = Key { kind, seed: 52 };
        let thing = thing_name(OWNER.address(), &id);
        chain.send(OWNER, keyed_registration(chain, &id, key));
        let unsigned = message(chain, thing, mapping, r#"{"t":4.5}"#);
        let numbered = |chain: &Recorder, sequence| signed(chain, key, Message { sequence, ..unsigned.clone() });
        for sequence in [255, 256, 0, 128, u64::MAX] {
            chain.send(OTHER, publishCall { message: numbered(chain, sequence) });
        }
        chain.send(OTHER, publishCall { message: numbered(chain, 256) }).gives("Replayed");
        let earlier = Message { sequence: 256, observedAtMs: unsigned.observedAtMs - 1, ..unsigned.clone() };
        let reused = signed(chain, key, earlier);
        chain.send(OTHER, publishCall { message: reused }).gives("Observed");
        chain.send(OTHER, publishCall { message: unsigned.clone() }).gives("InvalidProof");
        let wrapped = Message { sequence: 1, ..unsigned.clone() };
        let cose = key.cose_sign(message_digest(chain, &wrapped).as_slice());
        for signature in chain.random.corrupted(&cose, 9) {
            chain.send(OTHER, publishCall { message: Message { signature, ..wrapped.clone() } }).any();
        }
        let other = Message { sequence: 4, signature: cose.clone(), ..wrapped.clone() };
        chain.send(OTHER, publishCall { message: other }).gives("InvalidProof");
        chain.send(OTHER, publishCall { message: Message { signature: cose, ..wrapped } }).any();
        for (sequence, variant) in (10..).zip(0..SIGNATURE_VARIANTS) {
            let message = numbered(chain, sequence);
            let signature = signature_variant(&message.signature, variant);
            chain.send(OTHER, publishCall { message: Message { signature, ..message } }).any();
        }
        let sized = |length| Message { signature: bytes(filler(length)), sequence: 2, ..unsigned.clone() };
        let messages = vec![numbered(chain, 3), numbered(chain, 3), sized(1_024), sized(1_025)];
        chain.send(OTHER, publishBatchCall { messages }).gives("Limit.SignatureBytes");
        let opaque = signed(chain, key, Message { sequence: 6, mappingId: B256::ZERO, ..unsigned.clone() });
        let messages = [numbered(chain, 5), numbered(chain, 3), opaque, sized(0), sized(1_025)];
        let batch = Batch::of_signed(messages.map(|message| Entry::of_signed(Device::Thing(thing), message)).to_vec());
        chain.send(OTHER, ingest(chain, &batch, &GATEWAYS)).gives("BatchFault.MalformedConfirmations");
        let next = Batch::of_signed(vec![Entry::of_signed(Device::Thing(thing), numbered(chain, 7))]);
        let next = next.following(Address::ZERO, keccak256(batch.encode()));
        chain.send(OTHER, ingest(chain, &next, &[])).gives("BatchStale");
        chain.send(OTHER, ingest(chain, &batch, &[])).gives("MessagesSigned");
        chain.send(OTHER, ingest(chain, &next, &[])).gives("MessagesSigned");
        chain.send(OTHER, isPublishedCall { thing, sequence: 255 });
        chain.send(OTHER, fingerprintsOfCall { things: vec![thing, thing, word(1)], sequences: vec![128, 129, 0] });
        let property = keccak256("urn:t");
        chain.send(OTHER, ISemantics::trustLevelOfCall { source: thing, subject: thing, model, property });
        chain.block();
    }
    chain.send(OTHER, fingerprintsOfCall { things: vec![word(1)], sequences: vec![] }).gives("LengthMismatch");
    chain.limit(OTHER, "Limit.BatchItems", 256, |count| fingerprintsOfCall {
        things: vec![word(1); count],
        sequences: vec![0; count],
    });
}

pub(super) const SIGNATURE_VARIANTS: usize = 6;

/// Returns another form of a secp256k1 signature, which a verifier may or may not accept.
pub(super) fn signature_variant(signature: &[u8], variant: usize) -> Bytes {
    let order = U256::from_be_bytes(hex!("fffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141"));
    let compact = &signature[..64];
    let parity = signature.get(64).map_or(0, |v| v - 27);
    let high_s = order.wrapping_sub(U256::from_be_slice(&compact[32..])).to_be_bytes::<32>();
    bytes(match variant {
        0 => compact.to_vec(),
        1 => [compact, &[parity]].concat(),
        2 => [compact, &[28 - parity]].concat(),
        3 => [compact, &[37 + parity]].concat(),
        4 => [&compact[..32], &high_s].concat(),
        _ => [&compact[..32], &high_s, &[28 - parity]].concat(),
    })
}

fn attested_messages(chain: &mut Recorder, Telemetry { model, mapping }: Telemetry) {
    let thing = sensor(chain, "urn:attested");
    let gateway = GATEWAYS[0];
    let now = chain.now;
    let valid = message(chain, thing, mapping, r#"{"t":1}"#);
    let raw = Message { mappingId: B256::ZERO, ..valid.clone() };
    let publish = |message| publishCall { message };
    chain.send(gateway, publish(raw.clone())).gives("MessageAttested");
    chain.send(gateway, publish(Message { signature: bytes([1; 65]), ..raw.clone() })).gives("InvalidProof");
    chain.send(GATEWAYS[1], publish(raw.clone())).gives("InvalidProof");
    chain.send(gateway, publish(Message { payload: bytes("]"), ..valid.clone() })).gives("PayloadRejected");
    chain.limit(gateway, "Limit.PayloadBytes", 24 << 10, |length| {
        publish(Message { payload: bytes(filler(length)), ..raw.clone() })
    });
    chain.limit(gateway, "Limit.ClockSkewMs", 30_000, |ahead| {
        publish(Message { observedAtMs: now * 1_000 + ahead as u64, ..valid.clone() })
    });
    chain.limit(gateway, "Limit.BatchItems", 256, |count| publishBatchCall { messages: vec![raw.clone(); count] });
    let oldest_ms = (now - PAST_TOLERANCE) * 1_000;
    for time_ms in [oldest_ms, oldest_ms - 1] {
        chain.send(gateway, publish(Message { observedAtMs: time_ms, ..valid.clone() }));
    }
    let strict = r#"{"time":{"path":"$.ts","format":"unix-s","fallback":false},"observations":[{"property":"urn:t","value":"$.t"}]}"#;
    let strict = define_mapping(chain, model, ISemantics::Format::Json, strict);
    for mapping in [mapping, strict] {
        let at = |time: u64| message(chain, thing, mapping, &format!(r#"{{"ts":{time},"t":2}}"#));
        let mut messages = [now + 30, now + 31, now - PAST_TOLERANCE, now - PAST_TOLERANCE - 1].map(at).to_vec();
        messages.push(Message { mappingId: mapping, ..valid.clone() });
        chain.send(gateway, publishBatchCall { messages });
    }
    let messages = vec![
        Message { thing: word(1), ..valid.clone() },
        Message { mappingId: word(9), ..valid.clone() },
        Message { observedAtMs: u64::MAX, ..valid.clone() },
        message(chain, thing, mapping, "{}"),
    ];
    chain.send(gateway, publishBatchCall { messages });
    // A late message does not change the presence.
    for (mapping, age_ms) in
        [(OFFLINE_MAPPING, 5), (B256::ZERO, 6), (B256::ZERO, 5), (OFFLINE_MAPPING, 6), (OFFLINE_MAPPING, 0)]
    {
        chain.send(gateway, publish(Message { mappingId: mapping, observedAtMs: now * 1_000 - age_ms, ..raw.clone() }));
        chain.send(OTHER, isOfflineCall { thing });
    }
    // The first allowance covers a refund, and the second does not.
    for allowance in [1 << 60, 1_000] {
        chain.send(OWNER, setAllowanceCall { gateway: gateway.address(), value: allowance }).value(ETHER);
        let messages = vec![valid.clone(), Message { thing: word(1), ..valid.clone() }, raw.clone()];
        chain.send(gateway, publishBatchCall { messages }).gives("GatewayRefunded");
        chain.send(OTHER, allowanceOfCall { owner: OWNER.address(), gateway: gateway.address() });
    }
    chain.block();
}

/// Returns the call that submits a batch with the confirmations of these gateways.
fn ingest(chain: &Recorder, batch: &Batch, confirming: &[Actor]) -> ingestCall {
    let encoded = batch.encode();
    let digest = digest(&BatchConfirmation { batchHash: keccak256(&encoded) }, chain.domain());
    ingestCall {
        batch: encoded.into(),
        confirmations: confirming.iter().flat_map(|gateway| gateway.sign(digest)).collect(),
    }
}

fn batches(chain: &mut Recorder, mapping: B256) {
    let gateway = GATEWAYS[0];
    let outsider = sensor(chain, "urn:outside");
    let thing = sensor(chain, "urn:streamed");
    let fleet = fleet(chain, "urn:streamed:{{N}}");
    let stream = Stream { owner: OWNER.address(), gateways: addresses(&GATEWAYS), is_quorum: true };
    for thing in [thing, fleet] {
        chain.send(OWNER, assignGatewaysCall { thing, gateways: stream.gateways.clone() });
        chain.send(OWNER, setMinTrustLevelCall { thing, minimum: TrustLevel::Quorum });
    }
    chain.send(OWNER, setEnrollmentQuotaCall { fleet, quota: 1, prefix: String::new() });
    chain.send(OWNER, setAllowanceCall { gateway: gateway.address(), value: 1 << 60 });
    chain.send(gateway, publishCall { message: message(chain, thing, mapping, "{}") }).gives("QuorumRequired");
    let time_ms = chain.now * 1_000;
    let entry = |device| Entry {
        device,
        mapping,
        time_ms,
        delay_seconds: 0,
        possible_duplicate: false,
        signed: None,
        payload: bytes(r#"{"t":3}"#),
    };
    let instance = |name: &str, values: &[&str]| {
        let enroll = values.iter().map(|value| (*value).to_owned()).collect();
        entry(Device::Instance { fleet, id: format!("urn:streamed:{name}"), enroll })
    };
    let entries = vec![
        entry(Device::Thing(thing)),
        Entry { possible_duplicate: true, delay_seconds: 9, time_ms: time_ms - 200, ..instance("1", &["1"]) },
        instance("1", &[]),
        instance("2", &["2"]),
        instance("3", &["4"]),
        entry(Device::Thing(outsider)),
    ];
    let first = Batch { stream: stream.clone(), parent: B256::ZERO, entries };
    let valid = ingest(chain, &first, &GATEWAYS[1..3]);
    chain.send(OTHER, valid.clone()).gives("NotAuthorized");
    chain.send(consumer(0), valid.clone()).gives("CallerIsNotAccount");
    chain.send(gateway, ingest(chain, &first, &GATEWAYS[..2])).gives("BatchFault.NoQuorum");
    chain.send(gateway, ingest(chain, &first, &[OTHER])).gives("BatchFault.ForeignConfirmation");
    chain.send(gateway, ingest(chain, &first, &[gateway; 5])).gives("BatchFault.MalformedConfirmations");
    chain
        .send(gateway, ingestCall { confirmations: bytes([0; 64]), ..valid.clone() })
        .gives("BatchFault.MalformedConfirmations");
    for variant in 0..SIGNATURE_VARIANTS {
        let confirmations = signature_variant(&valid.confirmations[..65], variant);
        chain.send(gateway, ingestCall { confirmations, ..valid.clone() }).gives("InvalidBatch");
    }
    chain.send(gateway, valid.clone()).gives("BatchIngested");
    chain.send(GATEWAYS[1], valid.clone()).gives("BatchStale");
    let second = Batch { parent: keccak256(&valid.batch), entries: vec![instance("1", &[])], ..first.clone() };
    chain.send(GATEWAYS[3], ingest(chain, &second, &GATEWAYS)).gives("BatchIngested");
    chain.send(OTHER, streamHeadCall { stream: stream.id() });
    // One gateway suffices for the other thing.
    let lone = Stream { gateways: addresses(&[gateway]), is_quorum: false, ..stream.clone() };
    let lone = Batch { stream: lone, parent: B256::ZERO, entries: vec![entry(Device::Thing(outsider))] };
    chain.send(gateway, ingest(chain, &lone, &[])).gives("Observed");
    chain.block();

    // These batches are stale if they can be decoded.
    let encoded = |batch: Vec<u8>| ingestCall { batch: batch.into(), confirmations: Bytes::new() };
    let with = |entries| encoded(Batch { entries, ..first.clone() }.encode());
    chain.limit(gateway, "BatchFault.EntryCount", 256, |count| with(vec![instance("1", &[]); count]));
    chain.limit(gateway, "BatchFault.IdTooLong", 256, |length| with(vec![instance(&filler(length - 13), &[])]));
    chain.limit(gateway, "BatchFault.ValueCount", 8, |count| with(vec![instance("1", &vec!["1"; count])]));
    chain.limit(gateway, "BatchFault.GatewayCount", 64, |count| {
        let gateways = (1..count).map(unused_address).chain([gateway.address()]).collect();
        encoded(Batch { stream: Stream { gateways, ..stream.clone() }, parent: word(1), ..first.clone() }.encode())
    });
    chain.send(gateway, with(Vec::new())).gives("BatchFault.EntryCount");
    chain.send(gateway, encoded(vec![1; (112 << 10) + 1])).gives("BatchFault.TooLarge");
    chain.send(gateway, encoded(vec![2; 112 << 10])).gives("BatchFault.UnknownVersion");
    chain.send(gateway, encoded(valid.batch[..100].to_vec())).gives("BatchFault.Malformed");
    // The number of gateways follows the first 54 bytes.
    chain
        .send(gateway, encoded([&valid.batch[..54], &[0x84, 0], &valid.batch[55..]].concat()))
        .gives("BatchFault.NotCanonical");
    for batch in chain.random.corrupted(&valid.batch, 12) {
        chain.send(gateway, encoded(batch.to_vec())).any();
    }
    let small = Batch { entries: vec![instance("1", &["1"])], parent: word(1), ..lone }.encode();
    let structure = (0..small.len()).filter(|at| small[*at] < 16 && !(1..33).contains(at));
    for (at, bit) in structure.flat_map(|at| [(at, 2), (at, 8)]) {
        let mut batch = small.clone();
        batch[at] ^= bit;
        chain.send(gateway, encoded(batch)).any();
    }
}
