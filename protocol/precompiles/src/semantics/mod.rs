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
//! 0     mapping(bytes32 model => Document)         abi.encode(iri, properties), and `earlier` for an extension
//! 1     mapping(bytes32 mappingId => Document)     abi.encode(model, format, program)
//!         Document: +0 bits 0-63 length, 64-79 the protocol version that defined it; +1 the value (Frame::store_value)
//! 2     mapping(bytes32 key => Latest)             key = keccak256(abi.encode(source, subject, model)); see `latest`
//! 3     mapping(address => mapping(bytes32 topic0 or selector => bytes32 mappingId))
//! 4     mapping(bytes32 later => mapping(bytes32 earlier => 1 if `later` continues it, 2 if not)); see `continuations`
//! ```
//!
//! Compiled mappings are cached in memory. The cache is not observable, because loading and compiling are charged on
//! every use.
mod bindings;
pub(crate) mod continuations;
mod errors;
mod latest;
mod mappings;
mod models;
mod observations;
mod page;
mod queries;
mod responses;
#[cfg(test)]
mod tests;

pub(crate) use latest::{LatestKey, PreviousTimes, latest_time_ms};
pub use mappings::clear_mapping_cache;
pub use models::ModelLineage;
pub(crate) use models::is_without_numbers;
pub(crate) use observations::{Provenance, count_logs, to_abi};
pub use queries::{StoredMapping, binding, mapping, mapping_bytes, mapping_documents};
pub(crate) use responses::{PayloadDecoder, encode, is_defined};

use crate::{Access, Frame, Precompile, PrecompileError, slots::Field};
use alloy_primitives::{B256, Bytes, U256};
use alloy_sol_types::SolCall;
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::{ISemantics, ProtocolVersion};

const MODELS: U256 = U256::ZERO;
const MAPPINGS: U256 = U256::from_limbs([1, 0, 0, 0]);
const LATEST: U256 = U256::from_limbs([2, 0, 0, 0]);
const BINDINGS: U256 = U256::from_limbs([3, 0, 0, 0]);
const CONTINUATIONS: U256 = U256::from_limbs([4, 0, 0, 0]);

const DOCUMENT_LENGTH: Field = Field::new(0, 64);
const DOCUMENT_VERSION: Field = Field::new(64, 16);

/// The Semantics precompile.
pub struct Semantics;

impl Precompile for Semantics {
    fn call(&self, frame: &mut Frame<'_>) -> Result<Bytes, PrecompileError> {
        use ISemantics as abi;
        match frame.active_selector(SEMANTICS_ADDRESS)? {
            abi::defineModelCall::SELECTOR => frame.dispatch(Access::Write, models::define),
            abi::modelOfCall::SELECTOR => frame.dispatch(Access::View, models::model_of),
            abi::extendModelCall::SELECTOR => frame.dispatch(Access::Write, models::extend),
            abi::revisionsOfCall::SELECTOR => frame.dispatch(Access::View, models::revisions_of),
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
                let subject = call.subject;
                let payload = &call.payload;
                let (_, found) = observations::observe(frame, source, call.mappingId, subject, payload, now_ms)?;
                Ok(U256::from(found.len()))
            }),
            abi::latestCall::SELECTOR => frame.dispatch(Access::View, latest::value),
            abi::subjectOfCall::SELECTOR => frame.dispatch(Access::View, |frame, call: abi::subjectOfCall| {
                frame.charge_words(call.identifier.len(), frame.rules().gas.subject_word)?;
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
            _ => Err(frame.unknown_function()),
        }
    }
}

/// A model or a mapping as the state holds it.
struct StoredDocument {
    /// The protocol version that defined it.
    version: ProtocolVersion,
    bytes: Bytes,
}

/// Stores a document's length and the protocol version in `slot`, and its value in the next slot.
fn store_document(frame: &mut Frame<'_>, slot: U256, document: &[u8]) -> Result<(), PrecompileError> {
    let head = DOCUMENT_VERSION.set_u64(U256::from(document.len()), frame.rules().version.get().into());
    frame.store(SEMANTICS_ADDRESS, slot, head)?;
    frame.store_value(SEMANTICS_ADDRESS, crate::slots::offset(slot, 1), document)
}

/// Loads the document with this ID from the Solidity mapping at `table`, if it exists.
fn load_document(frame: &mut Frame<'_>, table: U256, id: B256) -> Result<Option<StoredDocument>, PrecompileError> {
    let slot = frame.mapping(table, id)?;
    let head = frame.load(SEMANTICS_ADDRESS, slot)?;
    let length = DOCUMENT_LENGTH.get(head).saturating_to();
    if length == 0 {
        return Ok(None);
    }
    let bytes = frame.load_value(SEMANTICS_ADDRESS, crate::slots::offset(slot, 1), length)?;
    Ok(Some(StoredDocument { version: ProtocolVersion::new(DOCUMENT_VERSION.get(head).saturating_to()), bytes }))
}
