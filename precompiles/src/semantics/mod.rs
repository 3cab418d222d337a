//! The Semantics precompile: models, mappings, observations and bindings. The decoding is done by `pervade-semantics`.
//!
//! ```text
//! defineModel, defineMapping --> validated, stored by hash --> mapping(id) --> normalize, translate (view)
//!                                                                  |
//! record: the caller's payload --> observations --> latest values per source, subject and model; Observed
//! bindEvent, bindCall: the deployer's proof --> the mapping that decodes a contract's logs and calls
//! ```
//!
//! The account's storage follows Solidity's layout:
//!
//! ```text
//! slot  content
//! 0     mapping(bytes32 model => Document)         abi.encode(iri, properties)
//! 1     mapping(bytes32 mappingId => Document)     abi.encode(model, format, program)
//!         Document: +0 uint64 length, +1 the value (blobs.rs)
//! 2     mapping(bytes32 key => Latest)             key = keccak256(abi.encode(source, subject, model)); see `latest`
//! 3     mapping(address => mapping(bytes32 topic0 or selector => bytes32 mappingId))
//! ```
//!
//! Compiled mappings are cached in memory. The cache is not observable, because loading and compiling are charged on
//! every use.
mod bindings;
mod errors;
mod latest;
mod mappings;
mod models;
mod observations;
mod page;
mod queries;
mod responses;

pub(crate) use observations::Provenance;
pub use queries::{StoredMapping, binding, mapping};
pub(crate) use responses::{PayloadDecoder, encode, is_defined};

use crate::{Access, Frame, Precompile, PrecompileError};
use alloy_primitives::{B256, Bytes, U256};
use alloy_sol_types::SolCall;
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::ISemantics;

const MODELS: U256 = U256::ZERO;
const MAPPINGS: U256 = U256::from_limbs([1, 0, 0, 0]);
const LATEST: U256 = U256::from_limbs([2, 0, 0, 0]);
const BINDINGS: U256 = U256::from_limbs([3, 0, 0, 0]);

/// The gas per word for parsing, normalizing and hashing an identifier.
const SUBJECT_WORD_GAS: u64 = 32 * pervade_semantics::prices::PARSE_BYTE;

/// The Semantics precompile.
pub struct Semantics;

impl Precompile for Semantics {
    fn call(&self, frame: &mut Frame<'_>) -> Result<Bytes, PrecompileError> {
        use ISemantics as abi;
        match frame.selector()? {
            abi::defineModelCall::SELECTOR => frame.dispatch(Access::Write, models::define),
            abi::modelOfCall::SELECTOR => frame.dispatch(Access::View, models::model_of),
            abi::defineMappingCall::SELECTOR => frame.dispatch(Access::Write, mappings::define),
            abi::mappingOfCall::SELECTOR => frame.dispatch(Access::View, mappings::mapping_of),
            abi::normalizeCall::SELECTOR => frame.dispatch(Access::View, |frame, call: abi::normalizeCall| {
                let mapping = mappings::load(frame, call.mappingId)?;
                let found = observations::normalize(frame, &mapping, call.subject, &call.payload)?;
                Ok(found.into_iter().map(observations::to_abi).collect())
            }),
            abi::translateCall::SELECTOR => frame.dispatch(Access::View, observations::translate),
            abi::recordCall::SELECTOR => frame.dispatch(Access::Write, |frame, call: abi::recordCall| {
                let source = frame.call().caller.into_word();
                let now_ms = frame.call().block_timestamp.saturating_mul(1_000);
                let (subject, payload) = (call.subject, &call.payload);
                let (_, found) = observations::observe(frame, source, call.mappingId, subject, payload, now_ms)?;
                Ok(U256::from(found.len()))
            }),
            abi::latestCall::SELECTOR => frame.dispatch(Access::View, latest::value),
            abi::subjectOfCall::SELECTOR => frame.dispatch(Access::View, |frame, call: abi::subjectOfCall| {
                frame.charge_words(call.identifier.len(), SUBJECT_WORD_GAS)?;
                Ok(pervade_semantics::subject(&call.identifier))
            }),
            abi::trustLevelOfCall::SELECTOR => frame.dispatch(Access::View, latest::trust_level),
            abi::convertCall::SELECTOR => frame.dispatch(Access::View, observations::convert),
            abi::convertRoundedCall::SELECTOR => frame.dispatch(Access::View, observations::convert_rounded),
            abi::extractCall::SELECTOR => frame.dispatch(Access::View, observations::extract),
            abi::bindEventCall::SELECTOR => frame.dispatch(Access::Write, bindings::bind_event),
            abi::bindCallCall::SELECTOR => frame.dispatch(Access::Write, bindings::bind_call),
            abi::unbindEventCall::SELECTOR => frame.dispatch(Access::Write, bindings::unbind_event),
            abi::unbindCallCall::SELECTOR => frame.dispatch(Access::Write, bindings::unbind_call),
            abi::bindingOfCall::SELECTOR => frame.dispatch(Access::View, |frame, call: abi::bindingOfCall| {
                bindings::binding(frame, call.contract_, call.topicOrSelector)
            }),
            _ => Err(frame.unknown_function()),
        }
    }
}

/// Stores a document's length in `slot` and its value in the next slot.
fn store_document(frame: &mut Frame<'_>, slot: U256, document: &[u8]) -> Result<(), PrecompileError> {
    frame.store(SEMANTICS_ADDRESS, slot, U256::from(document.len()))?;
    frame.store_value(SEMANTICS_ADDRESS, crate::slots::offset(slot, 1), document)
}

/// Loads the document with this ID from the Solidity mapping at `table`, if it exists.
fn load_document(frame: &mut Frame<'_>, table: U256, id: B256) -> Result<Option<Bytes>, PrecompileError> {
    let slot = frame.mapping(table, id)?;
    let length: u64 = frame.load(SEMANTICS_ADDRESS, slot)?.saturating_to();
    if length == 0 {
        return Ok(None);
    }
    let length = usize::try_from(length).unwrap_or(usize::MAX);
    frame.load_value(SEMANTICS_ADDRESS, crate::slots::offset(slot, 1), length).map(Some)
}
