//! Remembers whether one mapping [continues](pervade_semantics::Mapping::continues) another.
//!
//! A comparison compiles the earlier mapping, which would cost a trigger far more than its evaluation. Both mappings are
//! immutable, so the first trigger that needs the result stores it for all.
use super::{CONTINUATIONS, PayloadDecoder, is_defined};
use crate::{Frame, PrecompileError};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::SEMANTICS_ADDRESS;

const CONTINUES: U256 = U256::ONE;
const DIFFERS: U256 = U256::from_limbs([2, 0, 0, 0]);

fn slot(frame: &mut Frame<'_>, later: B256, earlier: B256) -> Result<U256, PrecompileError> {
    let of_later = frame.mapping(CONTINUATIONS, later)?;
    frame.mapping(of_later, earlier)
}

/// Returns whether `later` continues `earlier`, or `None` if that needs a call of [`compare`].
pub(crate) fn known(frame: &mut Frame<'_>, later: B256, earlier: B256) -> Result<Option<bool>, PrecompileError> {
    let slot = slot(frame, later, earlier)?;
    let stored = frame.load(SEMANTICS_ADDRESS, slot)?;
    // A mapping that is not defined yet may be later, so nothing is stored about it.
    let is_unknown = stored.is_zero() && is_defined(frame, earlier)?;
    Ok((!is_unknown).then_some(stored == CONTINUES))
}

/// Compares the mapping `later`, which has the ID `id`, with a defined one, and stores the result.
pub(crate) fn compare(
    frame: &mut Frame<'_>,
    id: B256,
    later: &PayloadDecoder,
    earlier: B256,
) -> Result<(), PrecompileError> {
    let continues = later.compiled().continues(PayloadDecoder::load(frame, earlier)?.compiled());
    let slot = slot(frame, id, earlier)?;
    frame.store(SEMANTICS_ADDRESS, slot, if continues { CONTINUES } else { DIFFERS })
}
