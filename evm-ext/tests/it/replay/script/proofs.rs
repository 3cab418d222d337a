//! Data providers, attestation tokens, content proofs, and the requests that fetch such data.
use super::{
    devices::*,
    mappings::protobuf_field as field,
    requests::{Open, read, respond},
    *,
};
use crate::replay::sweep;
use alloy_sol_types::SolValue;
use pervade_attestation::{Codec, ContentId, CountingMeter, HashFunction};
use pervade_contracts::{
    Fetch,
    IContractDatabase::*,
    IThings::{self, Aggregation, Operation, Request},
    digest,
};

pub(super) fn record(chain: &mut Recorder) {
    let thing = sensor(chain, "urn:provider");
    chain.send(OWNER, grant(thing, FETCHER));
    chain.send(OWNER, IThings::fundCall { account: FETCHER.address() }).value(ETHER);
    let keys = KEY_TYPES.map(|kind| Key { kind, seed: 55 });
    providers(chain, thing, keys);
    tokens(chain, keys);
    token_forms(chain, keys);
    content(chain);
    fetched_content(chain, thing);
}

/// Returns a policy with these issuers and further CBOR map entries.
fn policy(issuers: &[Key], entries: &[&[u8]]) -> Bytes {
    let keys = issuers.iter().flat_map(|key| key.cose_key());
    [0xa1 + entries.len() as u8, 1, 0x80 + issuers.len() as u8]
        .into_iter()
        .chain(keys)
        .chain(entries.concat())
        .collect()
}

fn providers(chain: &mut Recorder, thing: B256, keys: [Key; 3]) {
    let set = |kind, keys: &[Key], policy| setProviderCall {
        kind,
        thing,
        keys: keys.iter().map(|key| key.cose_key()).collect(),
        policy,
    };
    let none = Bytes::new;
    let signed = chain.get(OWNER, set(ProviderKind::Signed, &keys[2..], none()));
    let many: Vec<_> = (60..77).map(|seed| Key { seed, ..keys[2] }).collect();
    chain.limit(OWNER, "Limit.ProviderKeys", 16, |count| set(ProviderKind::Quorum, &many[..count], none()));
    chain.limit(OWNER, "Limit.Attestation", 16, |count| set(ProviderKind::Attested, &[], policy(&many[..count], &[])));
    chain.send(OWNER, set(ProviderKind::Signed, &[], none())).gives("ProviderFault.Keys");
    chain.send(OWNER, set(ProviderKind::Attested, &[], none())).gives("ProviderFault.Policy");
    chain.send(OWNER, set(ProviderKind::Quorum, &[keys[0]; 2], none())).gives("ProviderFault.DuplicateKey");
    chain.send(OWNER, set(ProviderKind::Attested, &[], bytes([0xa0]))).gives("InvalidAttestation");
    for key in keys {
        for corrupted in chain.random.corrupted(&key.cose_key(), 9) {
            chain
                .send(OTHER, setProviderCall { keys: vec![corrupted], ..set(ProviderKind::Signed, &[], none()) })
                .any();
        }
    }
    let quorum = chain.get(OWNER, set(ProviderKind::Quorum, &keys, none()));
    let attested = chain.get(OWNER, set(ProviderKind::Attested, &[], policy(&keys, &[])));
    let content = chain.get(OWNER, set(ProviderKind::Content, &[], none()));
    chain.send(OTHER, providerOfCall { provider: quorum });
    chain.send(OTHER, providerOfCall { provider: word(1) }).gives("UnknownProvider");

    let request = read(chain, thing, Aggregation::Gateway);
    let fetch = |provider, request| fetchCall { provider, request };
    chain.send(FETCHER, fetch(content, request.clone())).gives("FetchFault.ContentProvider");
    chain.send(FETCHER, fetch(signed, Request { thing: word(1), ..request.clone() })).gives("FetchFault.OtherThing");
    chain.send(FETCHER, fetch(signed, read(chain, thing, Aggregation::Median))).gives("RequestFault.FetchAggregation");
    chain.send(FETCHER, fetch(signed, request.clone())).value(ETHER);
    let mapping = Telemetry::define(chain).mapping;
    let payload = br#"{"t":5,"ts":9}"#;
    let all = |signers: &[Key]| -> Bytes {
        [0x80 + signers.len() as u8].into_iter().chain(signers.iter().flat_map(|key| key.cose_sign(payload))).collect()
    };
    let settle = |chain: &mut Recorder, id, invalid: Vec<Bytes>, valid: Bytes| {
        for (result, outcome) in invalid.into_iter().map(|result| (result, "InvalidAttestation")).chain([(valid, "ok")])
        {
            let report = respond(chain, id, &GATEWAYS[..1], &result);
            chain.send(OTHER, report).gives(outcome);
        }
    };
    let id = chain.get(FETCHER, fetch(signed, Request { mappingId: mapping, ..request.clone() }));
    settle(chain, id, vec![keys[0].cose_sign(payload)], keys[2].cose_sign(payload));
    let split = [&[0x83], &all(&keys[..2])[1..], &cbor_bytes(&keys[2].cose_sign(b"other"))].concat().into();
    let id = chain.get(FETCHER, fetch(quorum, request.clone()));
    settle(chain, id, vec![all(&keys[..2]), all(&[keys[0], keys[1], keys[0]]), split], all(&keys));
    let id = chain.get(FETCHER, fetch(attested, request));
    let nonce = digest(&Fetch { requestHash: Open::of(chain, id).hash }, chain.domain());
    settle(chain, id, vec![keys[1].token(word(1), 6, chain.now)], keys[1].token(nonce, 6, chain.now));
}

fn tokens(chain: &mut Recorder, keys: [Key; 3]) {
    let nonce = word(7);
    let now = chain.now;
    let verify = |policy, evidence| verifyAttestationCall { policy, nonce, evidence };
    for key in keys {
        let token = key.token(nonce, 6, now);
        chain.send(OTHER, verify(policy(&[key], &[]), token.clone()));
        for evidence in chain.random.corrupted(&token, 12).into_iter().chain([token.slice(1..)]) {
            chain.send(OTHER, verify(policy(&keys, &[]), evidence)).any();
        }
    }
    let key = keys[2];
    for (claim, time) in [(4, now), (5, now), (5, now + 30), (6, now + 30), (6, now - 21)] {
        for (time, entries) in [(time, &[][..]), (time + 1, &[]), (time, &[&[2, 20][..]]), (time + 1, &[&[2, 20][..]])]
        {
            chain.send(OTHER, verify(policy(&[key], entries), key.token(nonce, claim, time))).any();
        }
    }
    // The claims are the nonce, a debug status, and a PSA software component with its measurement.
    let measurement = |byte| cbor_bytes(&[byte; 32]);
    for (status, measured) in [(1, 3), (2, 3), (3, 3), (5, 3), (2, 4)] {
        let nonce = cbor_bytes(nonce.as_slice());
        let claims =
            [&[0xa3, 10][..], &nonce, &hex!("190107"), &[status], &hex!("19095f 81 a102"), &measurement(measured)];
        for debug in [&[3, 2][..], &[3, 0x82, 1, 2]] {
            let policy = policy(&[key], &[debug, &[&[4, 0x81][..], &measurement(3)].concat()]);
            chain.send(OTHER, verify(policy, key.cose_sign(&claims.concat()))).any();
        }
    }
    chain.block();
}

/// Tries unusual claims, headers, envelopes, keys and policies, each with a valid signature.
fn token_forms(chain: &mut Recorder, keys: [Key; 3]) {
    let key = keys[2];
    let nonce = word(7);
    let mut verify = |policy: &[u8], evidence: &[u8]| {
        chain.send(OTHER, verifyAttestationCall { policy: bytes(policy), nonce, evidence: bytes(evidence) }).any();
    };
    let all = |items: &str| items.split_whitespace().map(|item| hex::decode(item).unwrap()).collect::<Vec<_>>();
    let plain = policy(&keys, &[]);
    let nonce_claim = [&[10][..], &cbor_bytes(nonce.as_slice())].concat();
    let claims = [&[0xa1][..], &nonce_claim].concat();
    let more = "1901004701020304050607 19010046010203040506 190106f5 19010601 19010700 19010704 19010aa0 19010a80 \
        190111818200410a 1901118100 190110818200410a 616100 f500 0a4101 04fb41dd000000000000 0420";
    for claim in all(more) {
        verify(&plain, &key.cose_sign(&[&[0xa2][..], &nonce_claim, &claim].concat()));
    }
    for count in [1u8, 2, 8, 9] {
        let nonces = cbor_bytes(nonce.as_slice()).repeat(count.into());
        verify(&plain, &key.cose_sign(&[&[0xa1, 10, 0x80 + count][..], &nonces].concat()));
    }
    for protected in all("a0 a10126 a1013822 a20127028101 a2012702811863 a20127044161 a201270440 a201270127 80") {
        for unprotected in all("a0 a10127 a1044161") {
            verify(&plain, &key.cose_sign_with(&protected, &unprotected, &claims));
        }
    }
    let token = key.cose_sign(&claims);
    for tags in all("d83dd2 d83d d862 d1") {
        verify(&plain, &[&tags[..], &token[1..]].concat());
    }
    for signers in [&keys[..1], &keys[1..]] {
        let signatures = signers.iter().flat_map(|key| {
            let protected = cbor_bytes(key.algorithm());
            let payload = cbor_bytes(&claims);
            let signature = key.sign_message(&[&b"\x85\x69Signature\x40"[..], &protected, &[0x40], &payload].concat());
            [&[0x83][..], &protected, &[0xa0], &cbor_bytes(&signature)].concat()
        });
        let head = [&hex!("d862 84 40 a0")[..], &cbor_bytes(&claims), &[0x80 + signers.len() as u8]].concat();
        verify(&policy(&[key], &[]), &head.into_iter().chain(signatures).collect::<Vec<_>>());
    }
    let point = cbor_bytes(&key.public());
    for entries in
        all("a301012006 a301012007 a301032006 a4010120060326 a401012006048102 a401012006048101 a401012006024161")
    {
        let issuer = [&entries[..], &[0x21], &point].concat();
        verify(&[&hex!("a10181")[..], &issuer].concat(), &token);
        verify(&[&hex!("a10181")[..], &cbor_bytes(&issuer)].concat(), &token);
    }
    for entry in all("0500 0220 0480 0380") {
        verify(&policy(&[key], &[&entry]), &token);
    }
    chain.block();
}

fn content_id(codec: Codec, hash: HashFunction, block: &[u8]) -> ContentId {
    ContentId::for_block(codec, hash, block, &mut CountingMeter::default()).unwrap()
}

/// Encodes the dag-pb node of a UnixFS file that consists of these raw blocks. All sizes must be below 128.
fn file_node(hash: HashFunction, leaves: &[Bytes]) -> Bytes {
    let link = |leaf: &Bytes| {
        let id = content_id(Codec::Raw, hash, leaf).to_bytes();
        field(2, &[field(1, &id), field(2, b""), vec![3 << 3, leaf.len() as u8]].concat())
    };
    let mut file = vec![1 << 3, 2, 3 << 3, leaves.iter().map(|leaf| leaf.len() as u8).sum()];
    file.extend(leaves.iter().flat_map(|leaf| [4 << 3, leaf.len() as u8]));
    leaves.iter().flat_map(link).chain(field(1, &file)).collect()
}

fn content(chain: &mut Recorder) {
    let leaves = ["first leaf", "second one", "last block"].map(bytes);
    let verify =
        |cid: &[u8], offset, length, blocks: Vec<Bytes>| verifyContentCall { cid: bytes(cid), offset, length, blocks };
    for hash in [HashFunction::Sha2_256, HashFunction::Blake3, HashFunction::Keccak256] {
        let root = file_node(hash, &leaves);
        let id = content_id(Codec::DagPb, hash, &root);
        let cid = id.to_bytes();
        let blocks = [&[root.clone()][..], &leaves].concat();
        chain.send(OTHER, verify(&cid, 20, 10, vec![root.clone(), leaves[2].clone()]));
        chain.send(OTHER, verify(id.to_string().as_bytes(), 0, 0, blocks.clone()));
        chain.limit(OTHER, "InvalidContent", 21, |length| verify(&cid, 9, length as u32, blocks.clone()));
        chain.send(OTHER, verify(&cid, 0, 0, blocks[..3].to_vec())).gives("InvalidContent");
        chain.send(OTHER, verify(&cid, 0, 10, blocks.clone())).any();
        // Without its first two bytes, the identifier is a CIDv0 if it uses SHA-256.
        chain.send(OTHER, verify(&cid[2..], 0, 0, blocks.clone())).any();
        for cid in chain.random.corrupted(&cid, 6) {
            chain.send(OTHER, verify(&cid, 0, 0, blocks.clone())).any();
        }
        for root in chain.random.corrupted(&root, 15) {
            let cid = content_id(Codec::DagPb, hash, &root).to_bytes();
            chain.send(OTHER, verify(&cid, 0, 0, [&[root][..], &leaves].concat())).any();
        }
    }
    // These nodes hold their own data, or misstate their type or their sizes.
    let leaf = field(2, &field(1, &content_id(Codec::Raw, HashFunction::Sha2_256, &leaves[0]).to_bytes()));
    let files =
        ["0802120268691802", "0800120268691802", "080112026869", "0802120268691803", "0802120268691802380148a403"];
    let parents =
        ["0802180a200a", "0802180a22010a", "080218092009", "0802180a", "080212026869180c200a", "08020802180a200a"];
    for (links, file) in files.map(|file| (0, file)).into_iter().chain(parents.map(|file| (1, file))) {
        let node = bytes([leaf.repeat(links), field(1, &hex::decode(file).unwrap())].concat());
        let id = content_id(Codec::DagPb, HashFunction::Sha2_256, &node).to_bytes();
        let text = ContentId::parse(&id[2..]).unwrap().to_string();
        chain.send(OTHER, verify(text.as_bytes(), 0, 0, [&[node][..], &leaves[..links]].concat())).any();
    }
    let cid = content_id(Codec::Raw, HashFunction::Sha2_256, &leaves[0]).to_bytes();
    for offset in [10, 11] {
        chain.send(OTHER, verify(&cid, offset, 0, leaves[..1].to_vec())).any();
    }
    for cid in [
        [&hex!("0155000a")[..], &leaves[0]].concat(),
        [&hex!("0171")[..], &cid[2..]].concat(),
        [&hex!("01d500")[..], &cid[2..]].concat(),
    ] {
        chain.send(OTHER, verify(&cid, 0, 0, leaves[..1].to_vec())).any();
    }
    let largest = bytes(vec![0; 2 << 20]);
    let cid = content_id(Codec::Raw, HashFunction::Sha2_256, &largest).to_bytes();
    chain.limit(OTHER, "Limit.Attestation", 2 << 20, |length| verify(&cid, 0, 1, vec![bytes(vec![0; length])]));
    chain.block();
}

fn fetched_content(chain: &mut Recorder, thing: B256) {
    let block = bytes("some content");
    let cid = bytes(content_id(Codec::Raw, HashFunction::Sha2_256, &block).to_bytes());
    let valid = Request { thing: B256::ZERO, ..read(chain, thing, Aggregation::Gateway) };
    let fetch = |request| fetchContentCall { cid: cid.clone(), offset: 5, length: 4, request };
    let id = chain.get(FETCHER, fetch(valid.clone()));
    for (request, fault) in [
        (Request { maxResultBytes: 3, ..valid.clone() }, "FetchFault.ResultTooSmall"),
        (Request { maxResultBytes: 4, thing, ..valid.clone() }, "ok"),
        (Request { operation: Operation::WriteProperty, ..valid.clone() }, "RequestFault.ContentOperation"),
        (Request { aggregation: Aggregation::Device, ..valid.clone() }, "RequestFault.ContentAggregation"),
    ] {
        chain.send(FETCHER, fetch(request)).gives(fault);
    }
    chain.limit(FETCHER, "Limit.ResultBytes", 24 << 10, |length| {
        fetch(Request { maxResultBytes: length as u32, ..valid.clone() })
    });
    chain.send(OTHER, IThings::requestOfCall { requestId: id });
    let open = Open::of(chain, id);
    let report = |blocks: Vec<Bytes>| open.report(0, &(blocks,).abi_encode_params(), Vec::new());
    chain.send(OTHER, report(vec![Bytes::new(); 1_025])).gives("Limit.ContentBlocks");
    chain.send(OTHER, report(vec![Bytes::new(); 1_024])).gives("InvalidContent");
    chain.send(OTHER, open.report(0, &vec![0; (288 << 10) + 1], Vec::new())).gives("Limit.ResultBytes");
    chain.send(OTHER, open.report(0, &vec![0; 288 << 10], Vec::new())).gives("InvalidContent");
    chain.send(OTHER, report(vec![block.clone()]));
    for result in sweep::encodings(&(vec![block],).abi_encode_params()) {
        let open = Open { id: chain.get(FETCHER, fetch(valid.clone())), ..open };
        chain.send(OTHER, open.report(0, &result, Vec::new())).any();
    }
}
