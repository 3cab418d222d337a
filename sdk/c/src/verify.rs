//! Verifies the responses of untrusted nodes.
use crate::{Status, ffi::Array};
use alloc::{boxed::Box, vec::Vec};
use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_trie::TrieAccount;
use pervade_client::{
    AccountProof, CertifiedHeader, ChainIdentity, LightClient, SlotProof, ValidatorChange, ValidatorConfig,
    row_slots as slots_of_row, verify_row,
};

/// A summary of the latest verified block (`pervade_head`).
#[repr(C)]
pub struct VerifiedHead {
    number: u64,
    timestamp: u64,
    base_fee_per_gas: u64,
    hash: [u8; 32],
}

/// A member of a validator set (`pervade_validator`).
#[repr(C)]
pub struct Validator {
    account: [u8; 20],
    public_key: [u8; 33],
    power: u64,
}

/// An unverified account with its proof (`pervade_account`).
#[repr(C)]
pub struct AccountResponse {
    nonce: u64,
    balance: [u8; 32],
    storage_hash: [u8; 32],
    code_hash: [u8; 32],
    proof: Array<Array<u8>>,
    slots: Array<SlotResponse>,
}

/// An unverified storage slot with its proof (`pervade_slot`).
#[repr(C)]
pub struct SlotResponse {
    key: [u8; 32],
    value: [u8; 32],
    proof: Array<Array<u8>>,
}

impl VerifiedHead {
    pub(crate) fn new(light: &LightClient) -> Self {
        let header = light.header();
        Self {
            number: header.number,
            timestamp: header.timestamp,
            base_fee_per_gas: header.base_fee_per_gas.unwrap_or_default(),
            hash: light.hash().0,
        }
    }
}

fn identity(chain_id: u64, genesis_hash: &[u8; 32]) -> ChainIdentity {
    ChainIdentity { chain_id, genesis_hash: B256::from(*genesis_hash) }
}

fn members(validators: &[Validator]) -> Vec<ValidatorConfig> {
    let member = |validator: &Validator| ValidatorConfig {
        account: Address::from(validator.account),
        public_key: Bytes::copy_from_slice(&validator.public_key),
        power: validator.power,
    };
    validators.iter().map(member).collect()
}

pub(crate) fn new_client(
    chain_id: u64,
    genesis_hash: &[u8; 32],
    trusted: &[u8; 32],
    header: &[u8],
    validators: &[Validator],
) -> Option<Box<LightClient>> {
    let chain = identity(chain_id, genesis_hash);
    LightClient::new(chain, B256::from(*trusted), header, &members(validators)).ok().map(Box::new)
}

pub(crate) fn restore(chain_id: u64, genesis_hash: &[u8; 32], saved: &[u8]) -> Option<Box<LightClient>> {
    LightClient::restore(identity(chain_id, genesis_hash), saved).ok().map(Box::new)
}

pub(crate) fn advance(
    light: &mut LightClient,
    header: &[u8],
    certificate: &[u8],
    next: &[Validator],
) -> Result<Status, Status> {
    let [header, certificate] = [header, certificate].map(Bytes::copy_from_slice);
    let block = CertifiedHeader { header, certificate: Some(certificate) };
    if next.is_empty() {
        return Ok(if light.finish(&block)? { Status::Ok } else { Status::ValidatorsChanged });
    }
    light.follow(&ValidatorChange { block, next_validators: members(next) })?;
    Ok(Status::Ok)
}

fn nodes(proof: &Array<Array<u8>>) -> Vec<Bytes> {
    proof.get().iter().map(|node| Bytes::copy_from_slice(node.get())).collect()
}

pub(crate) fn account(light: &LightClient, address: &[u8; 20], response: &AccountResponse) -> Status {
    let account = TrieAccount {
        nonce: response.nonce,
        balance: U256::from_be_bytes(response.balance),
        storage_root: B256::from(response.storage_hash),
        code_hash: B256::from(response.code_hash),
    };
    let keys: Vec<_> = response.slots.get().iter().map(|slot| B256::from(slot.key)).collect();
    let slots = response.slots.get().iter();
    let slots = slots.map(|slot| SlotProof::new(U256::from_be_bytes(slot.value), nodes(&slot.proof))).collect();
    let proof = AccountProof::new(account, nodes(&response.proof), slots);
    let proved = proof.verify(light.header().state_root, Address::from(*address), &keys);
    proved.map_or_else(Status::from, |_| Status::Ok)
}

pub(crate) fn row_slots(database: &[u8; 32], table: &[u8; 32], key: &[u8; 32]) -> [[u8; 32]; 2] {
    let [database, table, key] = [database, table, key].map(|word| B256::from(*word));
    slots_of_row(database, table, key).map(|slot| slot.0)
}

pub(crate) fn row_value(slots: &[[u8; 32]; 2], claimed: &[u8]) -> Result<Bytes, Status> {
    verify_row(&slots.map(U256::from_be_bytes), claimed)?.ok_or(Status::RowNotFound)
}
