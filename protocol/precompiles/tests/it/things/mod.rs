//! Tests of the Things precompile.
mod bundled_mappings;
mod database_fetch;
mod device_attestation;
mod event_time;
mod expelled_gateways;
mod fleet_commands;
mod fleets;
mod fresh_payloads;
mod gateway_attestation;
mod holds;
mod ingest;
mod latest_values;
mod mapped_responses;
mod members;
mod meter_records;
mod names;
mod permissions;
mod postponements;
mod prices;
mod publishing;
mod quotas;
mod registry;
mod removal;
mod reports;
mod request_lists;
mod request_state_machine;
mod requests;
mod response_binding;
mod responses;
mod restarts;
mod services;
mod transfers;
mod triggers;

use alloy_primitives::{Address, B256, Bytes, Signature, U256, keccak256};
use alloy_signer::SignerSync;
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::SolCall;
use pervade_chainspec::{PervadeConfig, ProtocolVersion, params::THINGS_ADDRESS};
use pervade_contracts::{
    DeviceMessage,
    IThings::{self, Comparison, TriggerKind},
    Register, digest, thing_name,
};
use pervade_evm_ext::test_utils::{DOMAIN, Failure, Harness, INITIAL_BALANCE, forwarder};

pub(super) const OWNER: Address = Address::repeat_byte(0xa1);
pub(super) const OTHER: Address = Address::repeat_byte(0xa2);
pub(super) const RELAYER: Address = Address::repeat_byte(0xa3);
/// A contract that forwards its calldata to the precompile.
pub(super) const CONTRACT: Address = Address::repeat_byte(0xc1);
/// A second forwarding contract.
pub(super) const OTHER_CONTRACT: Address = Address::repeat_byte(0xc2);

/// Returns a trigger of this kind that needs no deposit, with `Greater` as its comparison.
pub(super) fn trigger(kind: TriggerKind) -> IThings::Trigger {
    IThings::Trigger { comparison: Comparison::Greater, ..IThings::Trigger::new(kind, [1, 2, 3, 4], 100_000, 0) }
}

/// A device with its signing key.
pub(super) struct Device {
    pub(super) id: String,
    pub(super) signer: PrivateKeySigner,
}

impl Device {
    pub(super) fn new(number: u8) -> Self {
        let signer = PrivateKeySigner::from_bytes(&B256::repeat_byte(number)).unwrap();
        Self { id: format!("urn:example:device:{number}"), signer }
    }

    pub(super) fn thing(&self) -> B256 {
        thing_name(OWNER, &self.id)
    }

    pub(super) fn key(&self) -> Bytes {
        self.signer.credential().verifying_key().to_encoded_point(true).as_bytes().to_vec().into()
    }

    pub(super) fn sign(&self, digest: B256) -> Bytes {
        let signature: Signature = self.signer.sign_hash_sync(&digest).unwrap();
        signature.as_bytes().to_vec().into()
    }

    pub(super) fn description(&self) -> String {
        format!(
            r#"{{"@context": "https://www.w3.org/2022/wot/td/v1.1", "id": "{}", "title": "T",
            "securityDefinitions": {{"n": {{"scheme": "nosec"}}}}, "security": "n",
            "properties": {{"temp": {{"type": "number", "forms": [{{"href": "http://t.example/temp"}}]}}}},
            "actions": {{"open": {{"forms": [{{"href": "http://t.example/open"}}]}}}}}}"#,
            self.id
        )
    }

    pub(super) fn registration(&self, owner: Address) -> IThings::registerCall {
        IThings::registerCall {
            id: self.id.clone(),
            keyType: IThings::KeyType::Secp256k1,
            key: self.key(),
            description: self.description().into_bytes().into(),
            possession: self.sign(digest(&Register { id: self.id.clone(), owner }, DOMAIN)),
        }
    }

    pub(super) fn register(&self, harness: &mut Harness) {
        let thing = send(harness, OWNER, &self.registration(OWNER)).unwrap();
        assert_eq!(thing, self.thing());
    }

    pub(super) fn message(
        &self,
        generation: u64,
        sequence: u64,
        observed_at_ms: u64,
        payload: &[u8],
    ) -> IThings::Message {
        self.mapped_message(generation, sequence, observed_at_ms, B256::ZERO, payload)
    }

    pub(super) fn mapped_message(
        &self,
        generation: u64,
        sequence: u64,
        observed_at_ms: u64,
        mapping: B256,
        payload: &[u8],
    ) -> IThings::Message {
        let signed = DeviceMessage {
            thing: self.thing(),
            generation,
            sequence,
            observedAtMs: observed_at_ms,
            mappingId: mapping,
            payloadHash: keccak256(payload),
        };
        IThings::Message {
            thing: self.thing(),
            sequence,
            observedAtMs: observed_at_ms,
            mappingId: mapping,
            payload: Bytes::copy_from_slice(payload),
            signature: self.sign(digest(&signed, DOMAIN)),
        }
    }
}

pub(super) fn harness() -> Harness {
    harness_of(ProtocolVersion::LATEST)
}

pub(super) fn harness_of(protocol_version: ProtocolVersion) -> Harness {
    let code = forwarder(THINGS_ADDRESS, 0xf1);
    Harness::with_code(
        PervadeConfig { protocol_version, ..PervadeConfig::new(Vec::new(), 200_000_000) },
        &[OWNER, OTHER, RELAYER],
        &[(CONTRACT, &code), (OTHER_CONTRACT, &code)],
    )
}

/// Continues a chain under the rules of another version, with the same state and block.
pub(super) fn switch_version(harness: &mut Harness, protocol_version: ProtocolVersion) {
    let mut next = Harness::with_code(PervadeConfig { protocol_version, ..(*harness.chain).clone() }, &[], &[]);
    std::mem::swap(&mut next.evm.ctx.journaled_state, &mut harness.evm.ctx.journaled_state);
    next.evm.ctx.block = harness.evm.ctx.block.clone();
    *harness = next;
}

pub(super) fn send<C: SolCall>(harness: &mut Harness, from: Address, call: &C) -> Result<C::Return, Failure> {
    pay(harness, from, U256::ZERO, call)
}

/// Like [`send`], but with value. A call from one of the contracts is sent through it by [`OWNER`].
pub(super) fn pay<C: SolCall>(harness: &mut Harness, from: Address, wei: U256, call: &C) -> Result<C::Return, Failure> {
    match from {
        CONTRACT | OTHER_CONTRACT => harness.send(OWNER, from, wei, call),
        _ => harness.send(from, THINGS_ADDRESS, wei, call),
    }
}

pub(super) fn revert_of<C: SolCall>(harness: &mut Harness, from: Address, call: &C) -> Failure {
    send(harness, from, call).map(|_| ()).unwrap_err()
}

/// Offers a thing or fleet, and accepts it with an unchanged description.
pub(super) fn transfer(harness: &mut Harness, thing: B256, from: Address, to: Address) {
    let offer = send(harness, from, &IThings::offerTransferCall { thing, to }).unwrap();
    let description = send(harness, to, &IThings::thingOfCall { thing }).unwrap().description;
    send(harness, to, &IThings::acceptTransferCall { thing, offer, description }).unwrap();
}

#[test]
fn funds_and_withdraws_exact_amounts() {
    let mut harness = harness();
    let fund = IThings::fundCall { account: OTHER };
    harness.send(OWNER, THINGS_ADDRESS, U256::from(70), &fund).unwrap();
    let withdraw = |value: u64| IThings::withdrawCall { to: CONTRACT, value: U256::from(value) };
    assert!(revert_of(&mut harness, OTHER, &withdraw(71)).is(&IThings::Underfunded { needed: U256::from(71) }));
    assert!(revert_of(&mut harness, OWNER, &withdraw(1)).is(&IThings::Underfunded { needed: U256::ONE }));
    send(&mut harness, OTHER, &withdraw(30)).unwrap();
    let balance = send(&mut harness, OWNER, &IThings::balanceOfCall { account: OTHER }).unwrap();
    assert_eq!((balance.free, balance.reserved), (U256::from(40), U256::ZERO));
    assert_eq!(harness.balance(THINGS_ADDRESS), U256::from(40));
    assert_eq!(harness.balance(CONTRACT), U256::from(INITIAL_BALANCE + 30));
}
