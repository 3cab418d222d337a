//! [`Decoder`]: decodes private messages in the same way on chain and off chain.
use crate::{Frame, PrecompileError, meter::GasMeter, semantics::PayloadDecoder, things::Result};
use alloy_primitives::B256;
use pervade_attestation::{AttestationLimits, Exhausted, Work};
use pervade_contracts::{Rules, SigningDomain, private::MessageRef};
use pervade_readings::{DeviceKey, MessageFault, Readings, Signer};
use pervade_semantics::{DecodedPayload, Error, EventTime, Meter};
use std::fmt;

/// A compiled mapping. It needs no state once it is loaded, and is cheap to clone.
#[derive(Clone)]
pub struct Decoder {
    mapping: PayloadDecoder,
    rules: &'static Rules,
    domain: SigningDomain,
}

impl fmt::Debug for Decoder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Decoder").field("model", &self.model()).finish_non_exhaustive()
    }
}

/// A meter that charges nothing. The limits of the mapping still bound the work.
struct Unmetered(&'static Rules);

impl pervade_attestation::Meter for Unmetered {
    fn spend(&mut self, _work: Work) -> std::result::Result<(), Exhausted> {
        Ok(())
    }

    fn limits(&self) -> &'static AttestationLimits {
        &self.0.attestation
    }
}

impl Meter for Unmetered {
    fn spend(&mut self, _work: u64) -> std::result::Result<(), Error> {
        Ok(())
    }

    fn rules(&self) -> &'static Rules {
        self.0
    }
}

/// A meter that charges a frame, and keeps the error that ends the call.
struct Charged<'f, 'a> {
    gas: GasMeter<'f, 'a>,
    failure: Option<PrecompileError>,
}

impl pervade_attestation::Meter for Charged<'_, '_> {
    fn spend(&mut self, work: Work) -> std::result::Result<(), Exhausted> {
        pervade_attestation::Meter::spend(&mut self.gas, work)
            .inspect_err(|_| self.failure = Some(PrecompileError::OutOfGas))
    }

    fn limits(&self) -> &'static AttestationLimits {
        &self.gas.0.rules().attestation
    }
}

impl Decoder {
    /// Loads a mapping.
    ///
    /// # Errors
    /// Returns an error if it is not defined or the state cannot be read.
    pub fn load(frame: &mut Frame<'_>, mapping: B256) -> Result<Self> {
        Ok(Self { mapping: PayloadDecoder::load(frame, mapping)?, rules: frame.rules(), domain: frame.call().domain })
    }

    /// Returns the ID of the mapping's model.
    pub fn model(&self) -> B256 {
        self.mapping.model()
    }

    /// Returns an upper bound on the memory of the mapping, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.mapping.compiled().memory_bytes()
    }

    /// Returns whether a reading can have another time than its message.
    pub fn reads_timestamps(&self) -> bool {
        self.mapping.compiled().reads_timestamps()
    }

    /// Decodes the payload of a device's message.
    ///
    /// # Errors
    /// Returns the reason if the mapping rejects the payload. It can quote the payload.
    pub fn decode(&self, tag: B256, time: EventTime, payload: &[u8]) -> std::result::Result<DecodedPayload, Error> {
        self.mapping.compiled().read_message(tag, payload, time, &mut Unmetered(self.rules))
    }

    /// Authenticates and decodes a message that has this mapping.
    ///
    /// # Errors
    /// Returns the reason why the message yields no readings.
    pub fn readings(
        &self,
        tag: B256,
        key: Option<&DeviceKey>,
        message: MessageRef<'_>,
    ) -> std::result::Result<Readings, MessageFault> {
        let signer = key.map(|key| Signer { tag, key, domain: self.domain });
        pervade_readings::read(message, signer, self.rules, &mut Unmetered(self.rules), |_, time| {
            self.decode(tag, time, message.payload).ok()
        })
    }

    /// Like [`Self::readings`], but charges gas and reverts if the mapping rejects the payload.
    pub(in crate::things) fn read(
        &self,
        frame: &mut Frame<'_>,
        tag: B256,
        key: Option<&DeviceKey>,
        message: MessageRef<'_>,
    ) -> Result<std::result::Result<Readings, MessageFault>> {
        let signer = key.map(|key| Signer { tag, key, domain: self.domain });
        let mut meter = Charged { gas: GasMeter(frame), failure: None };
        let readings = pervade_readings::read(message, signer, self.rules, &mut meter, |meter, time| {
            let decoded = self.mapping.read(meter.gas.0, tag, message.payload, time);
            decoded.map_err(|error| meter.failure = Some(error)).ok()
        });
        meter.failure.map_or(Ok(readings), Err)
    }
}
