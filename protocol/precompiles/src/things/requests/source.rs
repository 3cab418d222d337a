//! The data source of a request, which determines the proof that is needed in addition to the aggregation.
//!
//! ```text
//! Request, from +13:
//!   Provider   +13 the provider's ID
//!   Content    +13 bits 0-63 offset, 64-95 length; +14 bytes binary content identifier
//! ```
use super::{Request, fleet::DEVICE_COUNT};
use crate::{
    Frame,
    database::{self, ProvedData, Question},
    slots::Field,
    things::{Result, signatures::digest_in},
};
use alloy_primitives::{B256, Bytes, U256};
use alloy_sol_types::SolValue;
use pervade_contracts::Fetch;

pub(super) const OFFSET: Field = Field::new(0, 64);
pub(super) const LENGTH: Field = Field::new(64, 32);
pub(super) const DEVICES_KIND: u64 = 3;

/// The data source of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RequestSource {
    /// A thing. Only the aggregation is verified.
    Thing,
    /// A thing whose response a Contract Database provider must also verify.
    Provider(B256),
    /// Content-addressed data, which any account that has the blocks can report.
    Content(ContentRange),
    /// The devices of a fleet command (`fleet.rs`).
    Devices(Vec<B256>),
}

/// A byte range of a content-addressed file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContentRange {
    /// The content identifier (CIDv0 or CIDv1) in binary form.
    pub cid: Bytes,
    /// The offset of the first byte.
    pub offset: u64,
    /// The number of bytes, or 0 to read to the end.
    pub length: u32,
}

impl RequestSource {
    /// Returns the discriminant that is stored in the request's head slot.
    pub(super) fn kind(&self) -> u64 {
        match self {
            Self::Thing => 0,
            Self::Provider(_) => 1,
            Self::Content(_) => 2,
            Self::Devices(_) => DEVICES_KIND,
        }
    }

    /// Returns the storage word with the provider's ID, the offset and length, or the number of devices.
    pub(super) fn word(&self) -> U256 {
        match self {
            Self::Thing => U256::ZERO,
            Self::Provider(provider) => U256::from_be_bytes(provider.0),
            Self::Content(range) => LENGTH.set_u64(OFFSET.set_u64(U256::ZERO, range.offset), u64::from(range.length)),
            Self::Devices(devices) => DEVICE_COUNT.set(U256::ZERO, U256::from(devices.len())),
        }
    }

    /// Verifies the source's proof in a result, and returns the data that it contains. Returns `None` if a provider's
    /// payload is genuine but stale.
    pub(super) fn data(&self, frame: &mut Frame<'_>, request: &Request, result: &Bytes) -> Result<Option<Bytes>> {
        match self {
            Self::Thing | Self::Devices(_) => Ok(Some(result.clone())),
            Self::Provider(provider) => provided_data(frame, *provider, request, result),
            Self::Content(range) => database::content_data(frame, range, result).map(Some),
        }
    }
}

fn provided_data(frame: &mut Frame<'_>, provider: B256, request: &Request, result: &[u8]) -> Result<Option<Bytes>> {
    let signed = Fetch { requestHash: request.binding(frame)?.requestHash };
    let nonce = digest_in(frame, &signed)?;
    let payload = match database::proved_data(frame, provider, nonce, result)? {
        ProvedData::Claims(claims) => return Ok(Some(claims.into())),
        ProvedData::Payload(payload) => payload,
    };

    if frame.rules().features.fresh_payloads {
        let subject = (request.requester(), request.affordance(frame)?, request.input(frame)?).abi_encode_params();
        let question =
            Question { request: request.id, created: request.created(frame)?, subject: frame.keccak(&subject)? };
        if !database::admit_payload(frame, provider, &payload, question)? {
            return Ok(None);
        }
    }
    Ok(Some(payload.bytes.into()))
}
