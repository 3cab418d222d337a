//! Tables and models that grow, large blocks of IPFS files, and numbers with a decimal comma.
use super::{
    deliveries::watcher,
    devices::{Telemetry, define_mapping, message, property},
    triggers::{create, published},
    *,
};
use pervade_attestation::{Codec, ContentId, CountingMeter, HashFunction, shorten_proof};
use pervade_contracts::{
    IContractDatabase::*,
    ISemantics::{self, Format, ValueKind},
    IThings,
};

pub(super) fn record(chain: &mut Recorder) {
    tables(chain);
    large_blocks(chain);
    models(chain);
    continuations(chain);
}

fn tables(chain: &mut Recorder) {
    let database = chain.get(OWNER, openCall { salt: word(13) });
    let table = word(1);
    let grow = |columns: &str| growCall { database, table, columns: columns.into() };
    chain.send(OWNER, setEventsCall { database, events: Events::Values });
    chain.send(OWNER, declareCall { database, table, columns: "uint8 a, string b".into(), indexes: Vec::new() });
    for value in [&b"\x01\0\x02ab"[..], b"\x01\0\0", b"\x02\0\x01c"] {
        chain.send(OWNER, addCall { database, table, value: bytes(value) });
    }
    chain.send(OTHER, grow("uint8 a")).gives("NotAuthorized");
    chain.send(OWNER, grow("uint8")).gives("GrowthFault.Unreadable");
    chain.send(OWNER, grow("uint8 b")).gives("GrowthFault.ChangedColumn");
    chain.send(OWNER, grow("uint8 unique a, string b, uint16 sorted c"));

    let zero = U256::ZERO;
    let find = |index| findCall {
        database,
        table,
        index,
        from: zero,
        to: zero,
        cursor: zero,
        limit: zero,
        newestFirst: false,
    };
    let fill = |limit| fillIndexesCall { database, table, limit: uint(limit) };
    let set = |offset, length| setFieldCall {
        database,
        table,
        key: word(1),
        offset: uint(offset),
        length: uint(length),
        value: uint(9),
    };
    chain.send(OTHER, fieldCall { database, table, key: word(1), offset: uint(0x8003), length: uint(2) });
    chain.send(OTHER, find(1)).gives("IndexNotFilled");
    chain.send(OTHER, fill(2));
    chain.send(OTHER, fill(2)).gives("DuplicateRow");
    chain.send(OWNER, set(0, 1));
    chain.send(OTHER, fill(0));
    chain.send(OTHER, fill(0));
    chain.send(OWNER, set(0x8003, 2));
    chain.send(OTHER, find(1));

    chain.send(OTHER, growOnAcceptCall { database, table, columns: "uint8 a, string b, uint16 c, bool d".into() });
    chain.send(OWNER, offerCall { database, to: OTHER.address() });
    chain.block();
    chain.send(OTHER, acceptCall { database }).gives("Declared");
    chain.block();
}

fn large_blocks(chain: &mut Recorder) {
    let block = vec![7; (128 << 10) + 60];
    let mut meter = CountingMeter::default();
    let id = ContentId::for_block(Codec::Raw, HashFunction::Sha2_256, &block, &mut meter).unwrap();
    let proof = shorten_proof(&id, 65_000, 10, &[&block], &mut meter).unwrap();
    let blocks = proof.blocks.iter().map(bytes).collect();
    let verify = verifyContentCall { cid: bytes(id.to_bytes()), offset: 65_000, length: 10, blocks };
    chain.send(OTHER, verify.clone()).gives("InvalidContent");
    for segment in &proof.segments {
        let digest = segment.start.digest;
        chain.send(OTHER, proveSegmentCall { digest, segment: bytes(segment.to_bytes()) });
        chain.send(OTHER, provenFromCall { digest });
    }
    chain.send(OTHER, verify);
    chain.block();
}

fn models(chain: &mut Recorder) {
    let base = Telemetry::define(chain).model;
    let extend = |added| ISemantics::extendModelCall { base, added };
    chain.send(OTHER, extend(Vec::new())).gives("InvalidModel");
    let model = chain.get(OTHER, extend(vec![property("urn:added", ValueKind::Number)]));
    chain.send(OTHER, ISemantics::revisionsOfCall { model });

    let program = r#"{"observations":[{"property":"urn:t","value":"T={:number}{*}","point":","},
{"property":"urn:added","value":"{*}A={:number}"}]}"#;
    let mapping = define_mapping(chain, model, Format::Text, program);
    let subject = word(13);
    chain.send(OTHER, ISemantics::recordCall { mappingId: mapping, subject, payload: bytes("T=8,9 A=1e3") });
    for (model, iri) in [(base, "urn:t"), (model, "urn:t"), (model, "urn:added")] {
        let source = OTHER.address().into_word();
        chain.send(OTHER, ISemantics::latestCall { source, subject, model, property: keccak256(iri) });
    }
    chain.block();
}

/// A trigger names a mapping. Of the two on the grown model, only the first continues it.
fn continuations(chain: &mut Recorder) {
    let base = Telemetry::define(chain).model;
    let added = vec![property("urn:added", ValueKind::Number)];
    let grown = chain.get(OTHER, ISemantics::extendModelCall { base, added });
    let program =
        |first: &str, more: &str| format!(r#"{{"observations":[{{"property":"urn:t","value":"{first}"}}{more}]}}"#);
    let named = define_mapping(chain, base, Format::Json, &program("$.t", ""));
    let (owner, thing) = watcher(chain, "urn:continued");
    create(chain, owner, IThings::Trigger { mappingId: named, ..published(thing) });

    for first in ["$.t", "$.a"] {
        let program = program(first, r#",{"property":"urn:added","value":"$.a"}"#);
        let mapping = define_mapping(chain, grown, Format::Json, &program);
        let messages = [r#"{"t":1,"a":2}"#, r#"{"t":3,"a":4}"#].map(|payload| message(chain, thing, mapping, payload));
        chain.send(GATEWAYS[0], IThings::publishBatchCall { messages: messages.to_vec() });
        chain.blocks(2);
    }
}
