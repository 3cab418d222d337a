//! [`Decoder`]: decodes private messages as the chain decodes public ones.
use crate::{
    Frame,
    semantics::{ModelLineage, PayloadDecoder},
    things::Result,
};
use alloy_primitives::B256;
use pervade_semantics::{DecodedPayload, Error, EventTime};
use std::fmt;

/// A compiled mapping. It needs no state once it is loaded, and is cheap to clone.
#[derive(Clone)]
pub struct Decoder {
    mapping: PayloadDecoder,
}

impl fmt::Debug for Decoder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Decoder").field("model", &self.model()).finish_non_exhaustive()
    }
}

impl Decoder {
    /// Loads a mapping.
    ///
    /// # Errors
    /// Returns an error if it is not defined or the state cannot be read.
    pub fn load(frame: &mut Frame<'_>, mapping: B256) -> Result<Self> {
        Ok(Self { mapping: PayloadDecoder::load(frame, mapping)? })
    }

    /// Returns the IDs of the mapping's model and of its earlier revisions.
    pub fn model(&self) -> &ModelLineage {
        self.mapping.model()
    }

    /// Returns whether the mapping only adds the rules of new properties to `earlier`.
    pub fn continues(&self, earlier: &Self) -> bool {
        self.mapping.compiled().continues(earlier.mapping.compiled())
    }

    /// Returns an upper bound on the memory of the mapping, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.mapping.compiled().memory_bytes()
    }

    /// Returns whether a reading can have another time than its message.
    pub fn reads_timestamps(&self) -> bool {
        self.mapping.compiled().reads_timestamps()
    }

    /// Returns the IDs of the counters that the mapping reads.
    pub fn counters(&self) -> impl Iterator<Item = B256> {
        self.mapping.compiled().properties().filter(|property| property.is_counter).map(|property| property.id)
    }

    /// Returns the IDs of the properties that the mapping reads, but whose fields a payload lacks.
    pub fn absent_properties(&self, tag: B256, time: EventTime, payload: &[u8]) -> Vec<B256> {
        self.mapping.compiled().absent_properties(tag, payload, time)
    }

    /// Decodes the payload of a device's message.
    ///
    /// # Errors
    /// Returns the reason if the mapping rejects the payload. It can quote the payload.
    pub fn decode(&self, tag: B256, time: EventTime, payload: &[u8]) -> std::result::Result<DecodedPayload, Error> {
        self.mapping.compiled().read_private(tag, payload, time)
    }
}
