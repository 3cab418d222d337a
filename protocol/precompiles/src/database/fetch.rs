//! Requests off-chain data through the Things precompile, and verifies it before the callback runs.
//!
//! ```text
//! fetch ─────────► request with a provider ──report──► proved_data ──┐
//!                                                                    ├─► callback of the Things precompile
//! fetchContent ──► request for content ──────report──► content_data ─┘
//!
//! kind       reported result                                      verified data
//! Signed     a COSE_Sign1 by one of the keys                      its payload
//! Quorum     a CBOR array of COSE_Sign1 with the same payload     that payload
//! Attested   an attestation token, eat_nonce = Fetch(requestHash) its claims
//! content    abi.encode(bytes[] blocks)                           the requested bytes
//! ```
use super::{
    IContractDatabase, Result,
    proofs::{read_range, verification_revert},
    providers,
};
use crate::{
    Frame, PrecompileError,
    meter::GasMeter,
    things::{self, ContentRange, RequestSource},
};
use IContractDatabase::{FetchFault, ProviderKind};
use alloy_primitives::{B256, Bytes, U256};
use alloy_sol_types::{SolType, abi::AbiDecoderConfig, sol_data};
use pervade_attestation::{ContentId, Policy, PublicKey, SignedPayload, verify_quorum, verify_signed};
use pervade_chainspec::params::{CONTRACT_DATABASE_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{IPrecompile::Limit, IThings};

/// Creates a request whose response must carry the provider's proof.
pub(super) fn fetch(frame: &mut Frame<'_>, call: IContractDatabase::fetchCall) -> Result<U256> {
    let provider = providers::load_provider(frame, call.provider)?;
    if provider.kind == ProviderKind::Content {
        return Err(invalid_fetch(FetchFault::ContentProvider));
    }
    if provider.thing != call.request.thing {
        return Err(invalid_fetch(FetchFault::OtherThing));
    }
    request(frame, call.request, &RequestSource::Provider(call.provider))
}

/// Creates a request for a byte range of a file, given its content identifier.
pub(super) fn fetch_content(frame: &mut Frame<'_>, call: IContractDatabase::fetchContentCall) -> Result<U256> {
    frame.charge_words(call.cid.len(), frame.rules().gas.abi_word)?;
    let id = ContentId::parse(&call.cid)
        .map_err(|error| verification_revert(error, &IContractDatabase::InvalidContent {}))?;
    if call.request.maxResultBytes < call.length {
        return Err(invalid_fetch(FetchFault::ResultTooSmall));
    }
    let range = ContentRange { cid: id.to_bytes().into(), offset: call.offset, length: call.length };
    request(frame, call.request, &RequestSource::Content(range))
}

/// Creates the request on behalf of the caller, and forwards the call's value to the Things precompile.
fn request(frame: &mut Frame<'_>, arguments: IThings::Request, source: &RequestSource) -> Result<U256> {
    let requester = frame.call().caller;
    let value = frame.call().value;
    if !value.is_zero() {
        frame.transfer(CONTRACT_DATABASE_ADDRESS, THINGS_ADDRESS, value)?;
    }
    things::fetch(frame, requester, value, arguments, source)
}

/// The data in a response that a provider has verified.
#[derive(Debug)]
pub(crate) enum ProvedData {
    /// A payload, which may have been signed long before the request.
    Payload(SignedPayload),
    /// The claims of a token, whose nonce binds them to the request.
    Claims(Vec<u8>),
}

/// Verifies a response against a provider and returns the data in it.
///
/// # Errors
/// Reverts with `InvalidAttestation` or `LimitExceeded` if the response does not verify.
pub(crate) fn proved_data(frame: &mut Frame<'_>, provider: B256, nonce: B256, response: &[u8]) -> Result<ProvedData> {
    let provider = providers::load_provider(frame, provider)?;
    let now_s = frame.call().block_timestamp;
    let key_count = u64::try_from(provider.keys.len()).unwrap_or(u64::MAX);
    frame.charge(key_count.saturating_mul(frame.rules().gas.key))?;
    let keys = provider.keys.iter().map(|key| PublicKey::from_cose(key)).collect::<std::result::Result<Vec<_>, _>>();
    let invalid = IContractDatabase::InvalidAttestation {};
    let keys = keys.map_err(|error| verification_revert(error, &invalid))?;
    let mut meter = GasMeter(frame);
    let data = match provider.kind {
        ProviderKind::Signed => verify_signed(&keys, response, &mut meter).map(ProvedData::Payload),
        ProviderKind::Quorum => verify_quorum(&keys, response, &mut meter).map(ProvedData::Payload),
        ProviderKind::Attested => Policy::parse(&provider.policy, &mut meter)
            .and_then(|policy| policy.verify(response, nonce.as_slice(), now_s, &mut meter))
            .map(|claims| ProvedData::Claims(claims.encoded)),
        _ => return Err(PrecompileError::custom(&invalid)),
    };
    data.map_err(|error| verification_revert(error, &invalid))
}

/// Verifies blocks against a content identifier and returns the requested bytes.
///
/// # Errors
/// Reverts with `InvalidContent` or `LimitExceeded` if the blocks do not verify.
pub(crate) fn content_data(frame: &mut Frame<'_>, range: &ContentRange, blocks: &[u8]) -> Result<Bytes> {
    frame.charge_words(blocks.len(), frame.rules().gas.abi_word)?;
    let invalid = IContractDatabase::InvalidContent {};
    let config = AbiDecoderConfig::new().strict(true);
    let decoded = <(sol_data::Array<sol_data::Bytes>,)>::abi_decode_params_with_config(blocks, config);
    let Ok((blocks,)) = decoded else { return Err(PrecompileError::custom(&invalid)) };
    if blocks.len() > frame.rules().attestation.blocks_max {
        return Err(super::limit_exceeded(Limit::ContentBlocks, frame.rules().attestation.blocks_max));
    }
    read_range(frame, &range.cid, range.offset, range.length, &blocks)
}

fn invalid_fetch(fault: FetchFault) -> PrecompileError {
    PrecompileError::custom(&IContractDatabase::InvalidFetch { fault })
}
