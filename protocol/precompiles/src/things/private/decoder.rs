//! [`Decoder`]: decodes private messages in the same way on chain and off chain.
use crate::{Frame, semantics::PayloadDecoder, things::Result};
use alloy_primitives::B256;
use pervade_contracts::Rules;
use pervade_semantics::{DecodedPayload, Error, EventTime, Meter};
use std::fmt;

/// A compiled mapping. It needs no state once it is loaded, and is cheap to clone.
#[derive(Clone)]
pub struct Decoder {
    mapping: PayloadDecoder,
    rules: &'static Rules,
}

impl fmt::Debug for Decoder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Decoder").field("model", &self.model()).finish_non_exhaustive()
    }
}

/// A meter that charges nothing. The limits of the mapping still bound the work.
struct Unmetered(&'static Rules);

impl Meter for Unmetered {
    fn spend(&mut self, _work: u64) -> std::result::Result<(), Error> {
        Ok(())
    }

    fn rules(&self) -> &'static Rules {
        self.0
    }
}

/// Returns the time of a private message. Its commitment takes the place of the block that publishes a public message.
const fn event_time(time_ms: u64, block_time: u64) -> EventTime {
    EventTime::of_message(time_ms, block_time.saturating_mul(1_000))
}

impl Decoder {
    /// Loads a mapping.
    ///
    /// # Errors
    /// Returns an error if it is not defined or the state cannot be read.
    pub fn load(frame: &mut Frame<'_>, mapping: B256) -> Result<Self> {
        Ok(Self { mapping: PayloadDecoder::load(frame, mapping)?, rules: frame.rules() })
    }

    /// Returns the ID of the mapping's model.
    pub fn model(&self) -> B256 {
        self.mapping.model()
    }

    /// Decodes the payload of a device's message, whose batch was committed at `block_time` in Unix seconds.
    ///
    /// # Errors
    /// Returns the reason if the mapping rejects the payload. It can quote the payload.
    pub fn decode(
        &self,
        tag: B256,
        time_ms: u64,
        payload: &[u8],
        block_time: u64,
    ) -> std::result::Result<DecodedPayload, Error> {
        self.mapping.compiled().read_message(tag, payload, event_time(time_ms, block_time), &mut Unmetered(self.rules))
    }

    /// Like [`Self::decode`], but charges gas and reverts if the mapping rejects the payload.
    pub(in crate::things) fn read(
        &self,
        frame: &mut Frame<'_>,
        tag: B256,
        time_ms: u64,
        payload: &[u8],
        block_time: u64,
    ) -> Result<DecodedPayload> {
        self.mapping.read(frame, tag, payload, event_time(time_ms, block_time))
    }
}
