//! Providers, which hold the keys or the policy that off-chain data is verified against.
//!
//! ```text
//! Provider  +0 bits 0-159 owner, 160-167 kind, 168 exists
//!           +1 bytes32 thing
//!           +2 hash of the blob abi.encode(bytes[] keys, bytes policy)
//!           +3, +4 the payloads that it has delivered (freshness.rs)
//! ```
use super::{IContractDatabase, PROVIDERS, Result, emit, limit_exceeded, load, proofs::verification_revert, store};
use crate::{
    Frame, PrecompileError,
    meter::GasMeter,
    slots::{self, Field},
};
use IContractDatabase::{ProviderFault, ProviderKind};
use alloy_primitives::{B256, Bytes, U256};
use alloy_sol_types::SolValue;
use pervade_attestation::{Policy, PublicKey};
use pervade_contracts::IPrecompile::Limit;

const OWNER: Field = Field::new(0, 160);
const KIND: Field = Field::new(160, 8);
const PRESENT: Field = Field::new(168, 1);

/// Creates a provider that the caller owns, or replaces its keys and policy.
pub(super) fn set(frame: &mut Frame<'_>, call: IContractDatabase::setProviderCall) -> Result<B256> {
    check(frame, &call)?;
    let owner = frame.call().caller;
    let provider = frame.keccak(&(owner, U256::from(call.kind as u8), call.thing).abi_encode())?;
    let slot = frame.mapping(PROVIDERS, provider)?;
    let details = (call.keys, call.policy).abi_encode_params();
    frame.charge_words(details.len(), frame.rules().gas.abi_word)?;
    let hash = frame.keep_content(details)?;
    let head = KIND.set_u64(OWNER.set_address(U256::ZERO, owner), u64::from(call.kind as u8));
    store(frame, slot, PRESENT.set_u64(head, 1))?;
    store(frame, slots::offset(slot, 1), slots::word(call.thing))?;
    store(frame, slots::offset(slot, 2), slots::word(hash))?;
    emit(frame, &IContractDatabase::ProviderSet { provider, owner, kind: call.kind })?;
    Ok(provider)
}

/// Implements `providerOf`.
pub(super) fn provider_of(
    frame: &mut Frame<'_>,
    call: IContractDatabase::providerOfCall,
) -> Result<IContractDatabase::providerOfReturn> {
    load_provider(frame, call.provider)
}

/// Loads a provider.
pub(super) fn load_provider(frame: &mut Frame<'_>, provider: B256) -> Result<IContractDatabase::providerOfReturn> {
    let slot = frame.mapping(PROVIDERS, provider)?;
    let head = load(frame, slot)?;
    if head.is_zero() {
        return Err(PrecompileError::custom(&IContractDatabase::UnknownProvider { provider }));
    }
    let thing = load(frame, slots::offset(slot, 1))?;
    let hash = load(frame, slots::offset(slot, 2))?;
    let details = frame.content(B256::from(hash))?;
    frame.charge_words(details.len(), frame.rules().gas.abi_word)?;
    let (keys, policy) = <(Vec<Bytes>, Bytes)>::abi_decode_params(&details)
        .map_err(|_| PrecompileError::internal("the provider's stored keys and policy are corrupt"))?;
    let kind = ProviderKind::try_from(KIND.get(head).saturating_to::<u8>()).unwrap_or(ProviderKind::Content);
    Ok(IContractDatabase::providerOfReturn { owner: OWNER.get_address(head), kind, thing: thing.into(), keys, policy })
}

/// Validates that a provider has usable keys or a usable policy if its kind needs them, and has none otherwise.
fn check(frame: &mut Frame<'_>, call: &IContractDatabase::setProviderCall) -> Result<()> {
    let takes_keys = matches!(call.kind, ProviderKind::Signed | ProviderKind::Quorum);
    if call.keys.len() > frame.rules().limits.database_provider_keys_max {
        return Err(limit_exceeded(Limit::ProviderKeys, frame.rules().limits.database_provider_keys_max));
    }
    if takes_keys == call.keys.is_empty() {
        return Err(invalid_provider(ProviderFault::Keys));
    }
    if (call.kind == ProviderKind::Attested) == call.policy.is_empty() {
        return Err(invalid_provider(ProviderFault::Policy));
    }
    let invalid = IContractDatabase::InvalidAttestation {};
    let mut keys = Vec::with_capacity(call.keys.len());
    for key in &call.keys {
        frame.charge(frame.rules().gas.key)?;
        let key = PublicKey::from_cose(key).map_err(|error| verification_revert(error, &invalid))?;
        // A duplicate key would let one signer count twice toward a quorum.
        if keys.contains(&key) {
            return Err(invalid_provider(ProviderFault::DuplicateKey));
        }
        keys.push(key);
    }
    if call.kind == ProviderKind::Attested {
        let mut meter = GasMeter(frame);
        Policy::parse(&call.policy, &mut meter).map_err(|error| verification_revert(error, &invalid))?;
    }
    Ok(())
}

fn invalid_provider(fault: ProviderFault) -> PrecompileError {
    PrecompileError::custom(&IContractDatabase::InvalidProvider { fault })
}
