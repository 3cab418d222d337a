//! Tests of the relay on a chain that expels the member of a gateway.
use super::*;
use alloy_consensus::{SignableTransaction, TxEip1559};
use alloy_primitives::U64;
use alloy_signer::SignerSync;
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::{SolCall, SolValue};
use pervade_chainspec::{
    MemberConfig, NetworkParams, PrecompileActivations, ProtocolVersion, ValidatorConfig,
    params::{GOVERNANCE_ADDRESS, THINGS_ADDRESS},
};
use pervade_contracts::{IGovernance, IThings, thing_name};
use pervade_evm_ext::{ProposalAttributes, ProposalTransaction, TransactionSource, propose_block};
use pervade_storage::{StateReader, StorageOptions, Transaction};
use std::{path::Path, time::Duration};

const ID: &str = "urn:door";
/// The keys of the two members, each of which is also a gateway of the founder's thing.
const FOUNDER: u8 = 1;
const ACME: u8 = 2;

fn key(number: u8) -> PrivateKeySigner {
    PrivateKeySigner::from_bytes(&B256::repeat_byte(number)).unwrap()
}

struct OneTransaction(Option<ProposalTransaction>);

impl TransactionSource for OneTransaction {
    fn next(&mut self) -> Option<ProposalTransaction> {
        self.0.take()
    }
    fn skip_sender(&mut self) {}
}

fn start(directory: &Path, protocol_version: ProtocolVersion) -> Relay {
    let [founder, acme] = [FOUNDER, ACME].map(|number| key(number).address());
    let public_key = key(FOUNDER).credential().verifying_key().to_encoded_point(true).as_bytes().to_vec().into();
    let params = NetworkParams {
        protocol_version,
        members: vec![MemberConfig::new("founder", founder), MemberConfig::new("acme", acme)],
        funded: [(founder, U256::ONE << 100)].into(),
        precompiles: PrecompileActivations::all_from_genesis(),
        ..NetworkParams::new(7, vec![ValidatorConfig { account: founder, public_key, power: 1 }])
    };
    let spec = Arc::new(ChainSpec::from_genesis(ChainSpec::new_network(params), None).unwrap());
    let relay = Relay::new(spec.clone(), Storage::open(directory, &spec, StorageOptions::default()).unwrap());

    let description = serde_json::json!({
        "@context": "https://www.w3.org/2022/wot/td/v1.1", "id": ID, "title": "Door",
        "securityDefinitions": {"open": {"scheme": "nosec"}}, "security": "open",
    });
    let register = IThings::registerCall {
        id: ID.into(),
        keyType: IThings::KeyType::None,
        key: Bytes::new(),
        description: description.to_string().into_bytes().into(),
        possession: Bytes::new(),
    };
    send(&relay, THINGS_ADDRESS, &register);
    let thing = thing_name(founder, ID);
    send(&relay, THINGS_ADDRESS, &IThings::assignGatewaysCall { thing, gateways: vec![founder, acme] });
    send(&relay, THINGS_ADDRESS, &IThings::setMinTrustLevelCall { thing, minimum: IThings::TrustLevel::Gateway });
    relay
}

/// Adds a block with a transaction of the founder, which must succeed.
fn send(relay: &Relay, to: Address, call: &impl SolCall) {
    let sender = key(FOUNDER).address();
    let unsigned = TxEip1559 {
        chain_id: 7,
        nonce: relay.storage.latest_view().account(&sender).unwrap().unwrap().nonce,
        gas_limit: 10_000_000,
        max_fee_per_gas: 100_000_000_000,
        to: to.into(),
        input: call.abi_encode().into(),
        ..Default::default()
    };
    let signature = key(FOUNDER).sign_hash_sync(&unsigned.signature_hash()).unwrap();
    let transaction = Transaction::from(unsigned.into_signed(signature));
    produce(
        relay,
        Some(ProposalTransaction { hash: *transaction.tx_hash(), transaction: Arc::new(transaction), sender }),
    );
}

fn produce(relay: &Relay, transaction: Option<ProposalTransaction>) {
    let head = relay.storage.head();
    let attributes = ProposalAttributes {
        timestamp: head.header().timestamp + 1,
        proposer: key(FOUNDER).address(),
        supported_version: ProtocolVersion::LATEST,
        time_max: Duration::MAX,
    };
    let view = relay.storage.latest_view();
    let source = &mut OneTransaction(transaction);
    let proposal = propose_block(&relay.spec, head.header(), head.hash, &view, &attributes, source).unwrap();
    assert!(proposal.rejected.is_empty() && proposal.executed.receipts.iter().all(|it| it.status.coerce_status()));
    relay.storage.commit(proposal.executed).unwrap();
}

/// Returns what the relay makes of a new message of a gateway.
fn receive(relay: &Relay, gateway: u8) -> Result<bool, RelayError> {
    let thing = thing_name(key(FOUNDER).address(), ID);
    let view = relay.storage.latest_view();
    let stream = things::stream(&relay.spec, &view, view.number(), thing).unwrap().unwrap().id();
    let sent_at_ms = unix_ms();
    let body = Bytes::copy_from_slice(&view.number().to_be_bytes());
    let statement = StreamMessage { stream, thing, sentAtMs: sent_at_ms, bodyHash: keccak256(&body) };
    let signature = key(gateway).sign_hash_sync(&digest(&statement, relay.spec.signing_domain())).unwrap();
    let signature = signature.as_bytes().into();
    let message = SignedStreamMessage { stream, thing, sent_at_ms: U64::from(sent_at_ms), body, signature };
    relay.receive(&RelayMessage::Stream(message)).map(|received| received.is_new)
}

#[test]
fn the_messages_of_an_expelled_members_gateway_are_dropped_where_the_chain_would_not_count_them() {
    for (version, expected) in [(ProtocolVersion::V3, Ok(true)), (ProtocolVersion::V4, Err(RelayError::Expelled))] {
        let directory = tempfile::tempdir().unwrap();
        let relay = start(directory.path(), version);
        assert_eq!(receive(&relay, ACME), Ok(true));

        let arguments = ("acme".to_owned(),).abi_encode_params().into();
        let expiry = relay.storage.head().header().timestamp + 60;
        let expel = IGovernance::proposeCall { action: IGovernance::Action::ExpelMember, arguments, expiry };
        send(&relay, GOVERNANCE_ADDRESS, &expel);
        // A proposal takes effect two blocks later.
        produce(&relay, None);
        produce(&relay, None);
        assert_eq!([receive(&relay, ACME), receive(&relay, FOUNDER)], [expected, Ok(true)], "{version}");
    }
}
