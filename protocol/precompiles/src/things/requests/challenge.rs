//! Binds signatures to a request's content, and to the block that created it.
//!
//! Responses, custody and attestation tokens all sign the request's hash, which covers a *challenge*. The challenge
//! derives from the hash of the block that contains the request. Knowing the ID and content of a future request is
//! therefore not enough to obtain a signature for it.
//!
//! A block cannot store its own hash, so the next block does that. `keccak256(number . 30)` holds the hash of each
//! block that created a request.
use super::{Request, invalid_report};
use crate::{
    Frame,
    slots::word,
    things::{
        BLOCK_HASHES,
        IThings::{self, ReportFault},
        REQUEST_COUNT, Result,
    },
};
use alloy_primitives::{B256, U256};
use alloy_sol_types::SolValue;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::RequestContent;

/// Stores the hash of the parent block if it created a request. This runs at the start of every block.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn keep_parent_hash(frame: &mut Frame<'_>, parent_hash: B256) -> Result<()> {
    let last = frame.load(THINGS_ADDRESS, REQUEST_COUNT)?;
    let Some(request) = Request::find(frame, last)? else { return Ok(()) };
    let block = request.block(frame)?;
    if block.checked_add(1) != Some(frame.call().block_number) {
        return Ok(());
    }
    let slot = frame.mapping_of(BLOCK_HASHES, U256::from(block))?;
    frame.store(THINGS_ADDRESS, slot, word(parent_hash))
}

impl Request {
    /// Returns the content that signatures are bound to. Reverts while the request's block is still being executed.
    fn content(&self, frame: &mut Frame<'_>) -> Result<RequestContent> {
        let block = self.block(frame)?;
        let slot = frame.mapping_of(BLOCK_HASHES, U256::from(block))?;
        let mut stored = frame.load(THINGS_ADDRESS, slot)?;
        if stored.is_zero() && !self.is_open() {
            // A request whose removal is deferred has its own copy.
            stored = self.links(frame)?;
        }
        let stored = Some(B256::from(stored)).filter(|hash| !hash.is_zero());
        let block_hash = stored.or(frame.call().head_hash).ok_or_else(|| invalid_report(ReportFault::SameBlock))?;
        Ok(RequestContent {
            thing: self.thing(frame)?,
            operation: self.operation() as u8,
            affordance: self.affordance(frame)?,
            input: self.input(frame)?,
            challenge: frame.keccak(&(self.id, block_hash).abi_encode_params())?,
        })
    }

    /// Returns the request's challenge and hash.
    pub(super) fn binding(&self, frame: &mut Frame<'_>) -> Result<IThings::challengeOfReturn> {
        let content = self.content(frame)?;
        frame.charge(frame.rules().gas.request_hash)?;
        frame.charge_words(
            content.affordance.len().saturating_add(content.input.len()),
            frame.rules().gas.keccak_word,
        )?;
        Ok(IThings::challengeOfReturn { challenge: content.challenge, requestHash: content.hash() })
    }
}

pub(in crate::things) fn challenge_of(
    frame: &mut Frame<'_>,
    call: IThings::challengeOfCall,
) -> Result<IThings::challengeOfReturn> {
    Request::load(frame, call.requestId)?.binding(frame)
}
