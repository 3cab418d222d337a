//! Stores mappings, and caches their compiled form in memory.
use super::{
    ISemantics, MAPPINGS, StoredDocument,
    errors::{revert, unknown_mapping},
    load_document,
    models::{self, LoadedModel, ModelLineage},
    store_document,
};
use crate::{Frame, PrecompileError, error::check_limit};
use alloy_primitives::{B256, Bytes};
use alloy_sol_types::{SolCall, SolValue};
use parking_lot::Mutex;
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::{IPrecompile::Limit, ProtocolVersion, Rules};
use pervade_semantics::{Format, Mapping, MappingCache, SemanticModel};
use std::sync::Arc;

/// The model, format and program of a mapping. The mapping's ID is the hash of their ABI encoding.
type Document = (B256, ISemantics::Format, Bytes);

/// The size of the cache of compiled mappings, which holds about 400 documents of 1 KiB.
const COMPILED_BYTES_MAX: usize = 128 << 20;

/// The process-wide cache of compiled mappings.
static COMPILED: Mutex<MappingCache<(MappingSource, Arc<Mapping>), COMPILED_BYTES_MAX>> =
    Mutex::new(MappingCache::new());

/// Empties the cache of compiled mappings. Any account can do the same by using many mappings, so a measurement of the
/// worst case starts with this.
pub fn clear_mapping_cache() {
    *COMPILED.lock() = MappingCache::new();
}

/// The input from which a cached mapping was compiled.
///
/// A cache hit must match it, because with state overrides an ID need not be the hash of the stored document.
#[derive(PartialEq)]
struct MappingSource {
    version: ProtocolVersion,
    model: SemanticModel,
    format: ISemantics::Format,
    program: Bytes,
}

pub(super) fn define(frame: &mut Frame<'_>, call: ISemantics::defineMappingCall) -> Result<B256, PrecompileError> {
    let document = call.abi_encode().split_off(4);
    let id = frame.keccak(&document)?;
    let slot = frame.mapping(MAPPINGS, id)?;
    if !frame.load(SEMANTICS_ADDRESS, slot)?.is_zero() {
        return Ok(id);
    }
    check_limit(Limit::MappingBytes, call.program.len(), frame.rules().mapping.program_bytes_max)?;
    charge_compiling(frame, call.program.len())?;
    let model = models::load(frame, call.model)?.definition;
    Mapping::compile_with(&model, format(call.format)?, &call.program, frame.rules()).map_err(revert)?;
    store_document(frame, slot, &document)?;
    let event = ISemantics::MappingDefined { mappingId: id, model: call.model, format: call.format };
    frame.emit(SEMANTICS_ADDRESS, &event)?;
    Ok(id)
}

pub(super) fn mapping_of(
    frame: &mut Frame<'_>,
    call: ISemantics::mappingOfCall,
) -> Result<ISemantics::mappingOfReturn, PrecompileError> {
    let (_, (model, format, program)) = document(frame, call.mappingId)?;
    Ok(ISemantics::mappingOfReturn { model, format, program })
}

/// Loads a mapping and compiles it under the version that defined it. The gas is the same whether or not it is cached.
///
/// # Errors
/// Reverts with `UnknownMapping` if it does not exist.
pub(super) fn load(frame: &mut Frame<'_>, id: B256) -> Result<LoadedMapping, PrecompileError> {
    let (version, (model_id, form, program)) = document(frame, id)?;
    let program_bytes = program.len();
    charge_compiling(frame, program_bytes)?;
    let LoadedModel { lineage, definition } = models::load(frame, model_id)?;
    let source = MappingSource { version, model: definition, format: form, program };
    let known = COMPILED.lock().get(&id).filter(|(known, _)| *known == source).map(|(_, mapping)| mapping.clone());
    let mapping = match known {
        Some(mapping) => mapping,
        None => {
            let rules = Rules::for_version(version).ok_or_else(|| unknown_mapping(id))?;
            let mapping = Mapping::compile_with(&source.model, format(form)?, &source.program, rules);
            let mapping = Arc::new(mapping.map_err(|_| unknown_mapping(id))?);
            let bytes =
                mapping.memory_bytes().saturating_add(source.model.memory_bytes()).saturating_add(program_bytes);
            COMPILED.lock().insert(id, (source, mapping.clone()), bytes);
            mapping
        }
    };
    Ok(LoadedMapping { id, model: lineage, mapping, program_bytes })
}

/// A compiled mapping.
#[derive(Clone)]
pub(super) struct LoadedMapping {
    pub(super) id: B256,
    pub(super) model: ModelLineage,
    pub(super) mapping: Arc<Mapping>,
    pub(super) program_bytes: usize,
}

fn document(frame: &mut Frame<'_>, id: B256) -> Result<(ProtocolVersion, Document), PrecompileError> {
    let StoredDocument { version, bytes } = load_document(frame, MAPPINGS, id)?.ok_or_else(|| unknown_mapping(id))?;
    frame.charge_words(bytes.len(), frame.rules().gas.abi_word)?;
    Ok((version, Document::abi_decode_params(&bytes).map_err(|_| unknown_mapping(id))?))
}

fn charge_compiling(frame: &mut Frame<'_>, bytes: usize) -> Result<(), PrecompileError> {
    frame.charge(frame.rules().work.compile_byte.saturating_mul(u64::try_from(bytes).unwrap_or(u64::MAX)))
}

pub(super) fn format(format: ISemantics::Format) -> Result<Format, PrecompileError> {
    let found = Format::ALL.get(usize::from(format as u8)).copied();
    found.ok_or_else(|| PrecompileError::with_diagnostic(&ISemantics::InvalidMapping {}, "unknown format"))
}
