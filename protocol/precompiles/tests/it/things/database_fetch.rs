//! Tests that the Contract Database verifies fetched data before it reaches the callback.
use super::{
    Device, OTHER, OWNER, RELAYER,
    mapped_responses::{PROGRAM, define_listed, encoded, latest, observation},
    requests::{gateway, invalid_proof, read, report, response, run_scheduled, status},
    revert_of, send,
};
use IContractDatabase::ProviderKind;
use alloy_primitives::{Address, B256, Bytes, U256, hex};
use alloy_sol_types::SolValue;
use ed25519_dalek::Signer as _;
use pervade_attestation::{Codec, ContentId, CountingMeter, HashFunction};
use pervade_chainspec::{
    PervadeConfig, ValidatorConfig,
    params::{CONTRACT_DATABASE_ADDRESS, GOVERNANCE_ADDRESS, THINGS_ADDRESS},
};
use pervade_contracts::{
    Fetch, IContractDatabase, IGovernance,
    IThings::{self, Aggregation, Status},
    Rules, digest,
};
use pervade_evm_ext::test_utils::{DOMAIN, Failure, Harness, START, forwarder};

/// A contract that forwards its calldata to the Contract Database.
const FETCHER: Address = Address::repeat_byte(0xc2);

/// An off-chain data provider with a signing key.
pub(super) struct Provider(pub(super) ed25519_dalek::SigningKey);

impl Provider {
    pub(super) fn new(seed: u8) -> Self {
        Self(ed25519_dalek::SigningKey::from_bytes(&[seed; 32]))
    }

    pub(super) fn cose_key(&self) -> Bytes {
        [&hex!("a4010103272006215820")[..], self.0.verifying_key().as_bytes()].concat().into()
    }

    /// Signs a payload as a COSE_Sign1 message with EdDSA.
    pub(super) fn sign(&self, payload: &[u8]) -> Vec<u8> {
        self.sign_with(&hex!("a10127"), payload)
    }

    /// Like [`Self::sign`], with this protected header.
    pub(super) fn sign_with(&self, header: &[u8], payload: &[u8]) -> Vec<u8> {
        let protected = byte_string(header);
        let to_sign = [&hex!("846a")[..], b"Signature1", &protected, &hex!("40"), &byte_string(payload)].concat();
        let signature = self.0.sign(&to_sign).to_bytes();
        [&hex!("d284")[..], &protected, &hex!("a0"), &byte_string(payload), &hex!("5840"), &signature].concat()
    }
}

/// Encodes a CBOR byte string of up to 65,535 bytes.
pub(super) fn byte_string(bytes: &[u8]) -> Vec<u8> {
    let length = bytes.len();
    let head = match length {
        0..24 => vec![0x40 + length as u8],
        24..256 => vec![0x58, length as u8],
        _ => vec![0x59, (length >> 8) as u8, length as u8],
    };
    [head, bytes.to_vec()].concat()
}

/// Creates a device that [`FETCHER`] may read. Its gateway is also a gateway of the chain.
pub(super) fn prepared() -> (Harness, Device) {
    let public_key = hex!("0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798").into();
    let chain = PervadeConfig::new(vec![ValidatorConfig { account: OWNER, public_key, power: 1 }], 200_000_000);
    let code = forwarder(CONTRACT_DATABASE_ADDRESS, 0xf1);
    let mut harness = Harness::with_code(chain, &[OWNER, OTHER, RELAYER], &[(FETCHER, &code)]);
    let device = Device::new(7);
    device.register(&mut harness);
    let thing = device.thing();
    let grant = IThings::grantCall { thing, consumer: FETCHER, operations: 1, expiry: u64::MAX };
    send(&mut harness, OWNER, &grant).unwrap();
    let gateways = vec![gateway(0).address()];
    send(&mut harness, OWNER, &IThings::assignGatewaysCall { thing, gateways }).unwrap();
    let propose = IGovernance::proposeCall {
        action: IGovernance::Action::SetGateway,
        arguments: (gateway(0).address(), true).abi_encode_params().into(),
        expiry: START + 60,
    };
    harness.send(OWNER, GOVERNANCE_ADDRESS, U256::ZERO, &propose).unwrap();
    harness.next_block(0);
    harness.next_block(0);
    (harness, device)
}

pub(super) fn set_provider(
    harness: &mut Harness,
    kind: ProviderKind,
    thing: B256,
    keys: Vec<Bytes>,
    policy: Bytes,
) -> B256 {
    let call = IContractDatabase::setProviderCall { kind, thing, keys, policy };
    harness.send(OWNER, CONTRACT_DATABASE_ADDRESS, U256::ZERO, &call).unwrap()
}

pub(super) fn fetch(harness: &mut Harness, provider: B256, params: IThings::Request) -> Result<U256, Failure> {
    let call = IContractDatabase::fetchCall { provider, request: params };
    harness.send(OWNER, FETCHER, U256::from(5), &call)
}

/// Reports a result with the signature of the device's gateway.
pub(super) fn deliver(harness: &mut Harness, id: U256, result: &[u8]) -> Result<(), Failure> {
    report(harness, id, 0, result, vec![response(&gateway(0), id, 0, result)])
}

fn invalid_evidence() -> Failure {
    use alloy_sol_types::SolError;
    Failure::Revert(IContractDatabase::InvalidAttestation {}.abi_encode().into())
}

fn callback(id: U256, data: &[u8]) -> Bytes {
    [&[1; 4][..], &(id, Bytes::copy_from_slice(data)).abi_encode_params()].concat().into()
}

#[test]
fn callback_receives_payload_of_signed_message() {
    let (mut harness, device) = prepared();
    let good = Provider::new(1);
    let impostor = Provider::new(9);
    let keys = vec![Provider::new(2).cose_key(), good.cose_key()];
    let provider = set_provider(&mut harness, ProviderKind::Signed, device.thing(), keys, Bytes::new());
    let id = fetch(&mut harness, provider, read(&device, Aggregation::Gateway)).unwrap();
    let balance = send(&mut harness, OTHER, &IThings::balanceOfCall { account: FETCHER }).unwrap();
    assert_eq!(
        (balance.free, harness.balance(THINGS_ADDRESS)),
        (U256::from(5), U256::from(5)),
        "the value is forwarded"
    );
    let data = b"{\"price\": 42}";
    assert_eq!(deliver(&mut harness, id, data), Err(invalid_evidence()), "no signature");
    assert_eq!(deliver(&mut harness, id, &impostor.sign(data)), Err(invalid_evidence()));
    let message = good.sign(data);
    for index in 0..message.len() {
        let mut flipped = message.clone();
        flipped[index] ^= 1;
        assert_eq!(deliver(&mut harness, id, &flipped), Err(invalid_evidence()), "byte {index}");
    }
    let unassigned = vec![response(&gateway(1), id, 0, &message)];
    assert_eq!(
        report(&mut harness, id, 0, &message, unassigned),
        Err(invalid_proof()),
        "the gateway's signature is also verified"
    );
    deliver(&mut harness, id, &message).unwrap();
    assert_eq!(run_scheduled(&mut harness, true), [callback(id, data)]);
    assert_eq!(status(&mut harness, id), (Status::Fulfilled, 0));
    let requested = send(&mut harness, OTHER, &IThings::requestOfCall { requestId: id }).unwrap();
    assert_eq!(requested.requester, FETCHER);
}

#[test]
fn consumers_provider_cannot_choose_what_the_thing_reports() {
    let (mut harness, device) = prepared();
    let (model, mapping) = define_listed(&mut harness, &device, PROGRAM);
    let own = Provider::new(1);
    let provider = set_provider(&mut harness, ProviderKind::Signed, device.thing(), vec![own.cose_key()], Bytes::new());
    let params = IThings::Request { mappingId: mapping, ..read(&device, Aggregation::Gateway) };
    let id = fetch(&mut harness, provider, params).unwrap();
    deliver(&mut harness, id, &own.sign(br#"{"t": 99}"#)).unwrap();
    assert_eq!(status(&mut harness, id), (Status::Settled, 0));
    assert_eq!(latest(&mut harness, device.thing(), model), None);
}

#[test]
fn quorum_provider_needs_more_than_two_thirds_of_its_keys() {
    let (mut harness, device) = prepared();
    let providers: Vec<_> = (1..=4).map(Provider::new).collect();
    let keys = providers.iter().map(Provider::cose_key).collect();
    let provider = set_provider(&mut harness, ProviderKind::Quorum, device.thing(), keys, Bytes::new());
    let params = IThings::Request { maxResultBytes: 4_096, ..read(&device, Aggregation::Gateway) };
    let id = fetch(&mut harness, provider, params).unwrap();
    let signed = |numbers: &[usize], data: &[u8]| -> Vec<u8> {
        let messages = numbers.iter().flat_map(|number| byte_string(&providers[*number].sign(data)));
        std::iter::once(0x80 + numbers.len() as u8).chain(messages).collect()
    };
    assert_eq!(deliver(&mut harness, id, &signed(&[0, 1], b"7")), Err(invalid_evidence()));
    assert_eq!(deliver(&mut harness, id, &signed(&[0, 1, 1], b"7")), Err(invalid_evidence()));
    deliver(&mut harness, id, &signed(&[3, 0, 1], b"7")).unwrap();
    assert_eq!(run_scheduled(&mut harness, true), [callback(id, b"7")]);
}

#[test]
fn attestation_is_bound_to_request_and_yields_its_claims() {
    let (mut harness, device) = prepared();
    let enclave = Provider::new(1);
    let policy: Bytes = [&hex!("a10181")[..], &enclave.cose_key()].concat().into();
    let provider = set_provider(&mut harness, ProviderKind::Attested, device.thing(), Vec::new(), policy);
    let first = fetch(&mut harness, provider, read(&device, Aggregation::Gateway)).unwrap();
    let second = fetch(&mut harness, provider, read(&device, Aggregation::Gateway)).unwrap();
    // {10: nonce, 100: 21}
    let nonce = digest(&Fetch { requestHash: harness.request_hash(first) }, DOMAIN);
    let claims = [&hex!("a20a5820")[..], nonce.as_slice(), &hex!("186415")].concat();
    let token = enclave.sign(&claims);
    assert_eq!(deliver(&mut harness, second, &token), Err(invalid_evidence()), "the token is for another request");
    deliver(&mut harness, first, &token).unwrap();
    assert_eq!(run_scheduled(&mut harness, true), [callback(first, &claims)]);
}

#[test]
fn key_rotation_applies_at_once_and_provider_is_bound_to_its_thing() {
    let (mut harness, device) = prepared();
    let old = Provider::new(1);
    let new = Provider::new(2);
    let other = Device::new(8);
    other.register(&mut harness);
    let provider = set_provider(&mut harness, ProviderKind::Signed, device.thing(), vec![old.cose_key()], Bytes::new());
    let id = fetch(&mut harness, provider, read(&device, Aggregation::Gateway)).unwrap();
    set_provider(&mut harness, ProviderKind::Signed, device.thing(), vec![new.cose_key()], Bytes::new());
    assert_eq!(deliver(&mut harness, id, &old.sign(b"1")), Err(invalid_evidence()));
    deliver(&mut harness, id, &new.sign(b"1")).unwrap();
    let wrong_thing = fetch(&mut harness, provider, read(&other, Aggregation::Gateway)).unwrap_err();
    assert!(wrong_thing.reason().contains("another thing"));
    let unknown = fetch(&mut harness, B256::ZERO, read(&device, Aggregation::Gateway)).unwrap_err();
    assert!(unknown.is(&IContractDatabase::UnknownProvider { provider: B256::ZERO }));
    let content = set_provider(&mut harness, ProviderKind::Content, device.thing(), Vec::new(), Bytes::new());
    assert!(fetch(&mut harness, content, read(&device, Aggregation::Gateway)).is_err());
    assert!(fetch(&mut harness, provider, read(&device, Aggregation::Median)).is_err());
}

#[test]
fn provider_data_is_decoded_by_mapping_on_chain() {
    let (mut harness, device) = prepared();
    let program = r#"{"observations": [{"property": "urn:temperature", "value": "$.t", "unit": "Cel"}]}"#;
    let (_, mapping) = super::mapped_responses::define(&mut harness, program);
    let keys = vec![Provider::new(1).cose_key()];
    let provider = set_provider(&mut harness, ProviderKind::Signed, device.thing(), keys, Bytes::new());
    for (payload, code) in [(&br#"{"t": 5}"#[..], 0), (b"no", 8)] {
        let params = IThings::Request { mappingId: mapping, ..read(&device, Aggregation::Gateway) };
        let id = fetch(&mut harness, provider, params).unwrap();
        deliver(&mut harness, id, &Provider::new(1).sign(payload)).unwrap();
        assert_eq!(status(&mut harness, id), (Status::Settled, code));
    }
}

/// Encodes a length-delimited Protocol Buffers field.
fn field(number: u8, bytes: &[u8]) -> Vec<u8> {
    [vec![number << 3 | 2], varint(bytes.len() as u64), bytes.to_vec()].concat()
}

fn varint(mut value: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while value >= 0x80 {
        bytes.push(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
    bytes
}

/// Builds a UnixFS file with raw leaves. Returns its CID and its blocks, root first.
fn file(leaves: &[Vec<u8>]) -> (ContentId, Vec<Bytes>) {
    let id = |codec, block: &[u8]| {
        ContentId::for_block(codec, HashFunction::Sha2_256, block, &mut CountingMeter::default()).unwrap()
    };
    let size: usize = leaves.iter().map(Vec::len).sum();
    let mut about = [vec![0x08, 2, 0x18], varint(size as u64)].concat();
    let mut root = Vec::new();
    for leaf in leaves {
        about.extend([vec![0x20], varint(leaf.len() as u64)].concat());
        let link = [field(1, &id(Codec::Raw, leaf).to_bytes()), field(2, b""), vec![0x18], varint(leaf.len() as u64)];
        root.extend(field(2, &link.concat()));
    }
    root.extend(field(1, &about));
    let blocks = std::iter::once(root.clone()).chain(leaves.iter().cloned()).map(Bytes::from).collect();
    (id(Codec::DagPb, &root), blocks)
}

fn content(params: &IThings::Request, id: &ContentId, offset: u64, length: u32) -> IContractDatabase::fetchContentCall {
    let params = IThings::Request { affordance: String::new(), thing: B256::ZERO, ..params.clone() };
    IContractDatabase::fetchContentCall { cid: id.to_bytes().into(), offset, length, request: params }
}

/// Reports content blocks without any gateway signature.
fn deliver_blocks(harness: &mut Harness, id: U256, blocks: &[Bytes]) -> Result<(), Failure> {
    let result: Bytes = (blocks.to_vec(),).abi_encode_params().into();
    report(harness, id, 0, &result, Vec::new())
}

fn invalid_content() -> Failure {
    use alloy_sol_types::SolError;
    Failure::Revert(IContractDatabase::InvalidContent {}.abi_encode().into())
}

#[test]
fn anyone_can_settle_content_request_with_valid_blocks() {
    let (mut harness, device) = prepared();
    let leaves: Vec<Vec<u8>> =
        (1..4u8).map(|seed| (0..200u8).map(|index| index.wrapping_mul(seed)).collect()).collect();
    let whole = leaves.concat();
    let (cid, blocks) = file(&leaves);
    let params = read(&device, Aggregation::Gateway);
    let request = |harness: &mut Harness, offset, length| {
        harness.send(OWNER, FETCHER, U256::ZERO, &content(&params, &cid, offset, length)).unwrap()
    };
    let all = request(&mut harness, 0, 0);
    let stored = send(&mut harness, OTHER, &IThings::requestOfCall { requestId: all }).unwrap().request_;
    let input = format!(r#"{{"uriVariables":{{"cid":"{cid}","offset":0,"length":0}}}}"#);
    assert_eq!(stored.input, input.as_bytes().to_vec());
    for block in 0..blocks.len() {
        for byte in [0, blocks[block].len() / 2, blocks[block].len() - 1] {
            let mut flipped = blocks.clone();
            let mut bytes = flipped[block].to_vec();
            bytes[byte] ^= 0x10;
            flipped[block] = bytes.into();
            assert_eq!(
                deliver_blocks(&mut harness, all, &flipped),
                Err(invalid_content()),
                "block {block} byte {byte}"
            );
        }
    }
    assert_eq!(deliver_blocks(&mut harness, all, &blocks[..3]), Err(invalid_content()), "one block is missing");
    deliver_blocks(&mut harness, all, &blocks).unwrap();
    let part = request(&mut harness, 190, 20);
    deliver_blocks(&mut harness, part, &blocks[..3]).unwrap();
    assert_eq!(run_scheduled(&mut harness, true), [callback(all, &whole), callback(part, &whole[190..210])]);
}

#[test]
fn range_that_crosses_default_chunks_is_joined_in_either_order_unless_a_part_fails() {
    alloy_sol_types::sol! {
        function askFile(bytes cid, uint64 offset, uint32 length) returns (uint256);
        function file(bytes cid, uint64 offset, uint32 length) returns (bytes);
        function failure() returns (uint16);
    }
    const CHUNK: usize = 256 * 1024;
    let whole = Vec::from_iter((1..=251_u8).cycle().take(2 * CHUNK));
    let (id, blocks) = file(&[whole[..CHUNK].to_vec(), whole[CHUNK..].to_vec()]);
    let (mut harness, _) = prepared();
    let reader =
        harness.deploy(OWNER, include_str!("../../../../../tests/contracts/TrustedData.hex"), &[0; 64]).unwrap();
    for (before, after, order, missing) in [
        (20_000, 4_576, &[0_usize, 1][..], None),
        (1, 1, &[1, 0], None),
        (2, 2, &[0, 1], Some(0)),
        (5, 0, &[0], None),
        (3, 3, &[0, 1], Some(1)),
    ] {
        let cid = Bytes::from(id.to_bytes());
        let offset = (CHUNK - before) as u64;
        let length = (before + after) as u32;
        let first = harness.send(OWNER, reader, U256::ZERO, &askFileCall { cid: cid.clone(), offset, length }).unwrap();
        for &part in order {
            let request = first + U256::from(part);
            if missing == Some(part) {
                report(&mut harness, request, 2, b"", vec![response(&gateway(0), request, 2, b"")]).unwrap();
            } else {
                deliver_blocks(&mut harness, request, &[blocks[0].clone(), blocks[1 + part].clone()]).unwrap();
            }
            harness.run_scheduled_calls();
        }
        let found = harness.send(OWNER, reader, U256::ZERO, &fileCall { cid, offset, length }).ok();
        assert!(found == missing.is_none().then(|| whole[CHUNK - before..CHUNK + after].to_vec().into()), "{before}");
        assert_eq!(harness.send(OWNER, reader, U256::ZERO, &failureCall {}), Ok(missing.map_or(0, |_| 2)));
    }
}

#[test]
fn reporting_missing_content_needs_gateway_signature() {
    let (mut harness, device) = prepared();
    let (cid, _) = file(&[vec![1; 10]]);
    let call = content(&read(&device, Aggregation::Gateway), &cid, 0, 0);
    let id = harness.send(OWNER, FETCHER, U256::ZERO, &call).unwrap();
    assert_eq!(report(&mut harness, id, 2, b"", Vec::new()), Err(invalid_proof()));
    report(&mut harness, id, 2, b"", vec![response(&gateway(0), id, 2, b"")]).unwrap();
    assert_eq!(status(&mut harness, id), (Status::Settled, 2));
    let none = IThings::Request { minGateways: 2, ..read(&device, Aggregation::Identical) };
    let none = harness.send(OWNER, FETCHER, U256::ZERO, &content(&none, &cid, 0, 0)).unwrap_err();
    assert!(none.is(&IThings::TooFewGateways { gateways: U256::ONE }));
}

#[test]
fn content_request_is_a_plain_read_that_only_its_host_can_sign() {
    use IThings::RequestFault::{ContentAggregation, ContentOperation};
    let (mut harness, device) = prepared();
    let hosted = read(&device, Aggregation::Device);
    let call = content(&hosted, &file(&[vec![1]]).0, 0, 0);
    let mut ask = |request| {
        harness.send(OWNER, FETCHER, U256::ZERO, &IContractDatabase::fetchContentCall { request, ..call.clone() })
    };
    for (fault, request) in [
        (ContentOperation, IThings::Request { operation: IThings::Operation::WriteProperty, ..hosted.clone() }),
        (ContentOperation, IThings::Request { input: b"{}".into(), ..hosted.clone() }),
        (ContentAggregation, IThings::Request { thing: B256::ZERO, ..hosted.clone() }),
    ] {
        assert!(ask(request).unwrap_err().is(&IThings::InvalidRequest { fault }), "{fault:?}");
    }
    ask(hosted).unwrap();
}

#[test]
fn content_without_a_timestamp_has_the_time_of_the_block() {
    let (mut harness, device) = prepared();
    let (_, mapping) = define_listed(&mut harness, &device, PROGRAM);
    let (cid, blocks) = file(&[br#"{"t": 212}"#.to_vec()]);
    let request = IThings::Request { mappingId: mapping, ..read(&device, Aggregation::Gateway) };
    let call = IContractDatabase::fetchContentCall { cid: cid.to_bytes().into(), offset: 0, length: 0, request };
    let id = harness.send(OWNER, FETCHER, U256::ZERO, &call).unwrap();
    deliver_blocks(&mut harness, id, &blocks).unwrap();
    let expected = encoded(&[observation(device.thing(), 1_000, START * 1_000)]);
    assert_eq!(run_scheduled(&mut harness, true), [callback(id, &expected)]);
}

#[test]
fn enforces_content_size_limits() {
    let (mut harness, device) = prepared();
    let max_bytes = Rules::LATEST.limits.content_result_bytes_max as u32;
    let params = IThings::Request { maxResultBytes: max_bytes, ..read(&device, Aggregation::Gateway) };
    for (bytes, code) in
        [(Rules::LATEST.limits.content_result_bytes_max, 0), (Rules::LATEST.limits.content_result_bytes_max + 1, 5)]
    {
        let (cid, blocks) = file(&[vec![3; bytes]]);
        let id = harness.send(OWNER, FETCHER, U256::ZERO, &content(&params, &cid, 0, 0)).unwrap();
        deliver_blocks(&mut harness, id, &blocks).unwrap();
        assert_eq!(status(&mut harness, id), (Status::Settled, code), "{bytes}");
    }
    let result = run_scheduled(&mut harness, true);
    assert!(result[0].len() > Rules::LATEST.limits.content_result_bytes_max);
    let (cid, _) = file(&[vec![3; 9]]);
    let too_long = content(&IThings::Request { maxResultBytes: max_bytes + 1, ..params.clone() }, &cid, 0, 0);
    assert!(harness.send(OWNER, FETCHER, U256::ZERO, &too_long).is_err());
    let exact = content(&IThings::Request { maxResultBytes: 9, ..params.clone() }, &cid, 0, 9);
    harness.send(OWNER, FETCHER, U256::ZERO, &exact).unwrap();
    let beyond = content(&IThings::Request { maxResultBytes: 8, ..params }, &cid, 0, 9);
    assert!(harness.send(OWNER, FETCHER, U256::ZERO, &beyond).is_err());
}

#[test]
fn only_contracts_can_fetch() {
    let (mut harness, device) = prepared();
    let keys = vec![Provider::new(1).cose_key()];
    let provider = set_provider(&mut harness, ProviderKind::Signed, device.thing(), keys, Bytes::new());
    let call = IContractDatabase::fetchCall { provider, request: read(&device, Aggregation::Gateway) };
    let failure = harness.send(OTHER, CONTRACT_DATABASE_ADDRESS, U256::ZERO, &call).unwrap_err();
    assert!(failure.is(&IThings::CallerIsNotContract {}));
    let unknown = revert_of(&mut harness, OTHER, &IThings::resultOfCall { requestId: U256::from(9) });
    assert!(unknown.is(&IThings::UnknownRequest { requestId: U256::from(9) }));
}
