//! Declares the event times of a message, and holds its readings to them.
use crate::{Message, Span};
use pervade_attestation::CountingMeter;
use pervade_contracts::{OFFLINE_MAPPING, Rules};
use pervade_readings::{MessageFault, Readings, SignedId, Signer};
use pervade_semantics::{DecodedPayload, EventTime};

impl Message {
    /// Returns the identity that the message's envelope claims, without checking the signature.
    pub fn claimed_id(&self) -> Option<SignedId> {
        SignedId::claimed_by(self.into())
    }

    /// Returns the span to declare. `decode` applies the message's mapping, given the message's time.
    pub fn date(&self, decode: impl FnOnce(EventTime) -> Option<DecodedPayload>) -> Span {
        let [first_ms, last_ms] = pervade_readings::event_times(self.into(), Rules::LATEST, decode);
        Span { first_ms, last_ms }
    }

    /// Checks the signature, decodes the payload as [`Self::date`] does, and checks the times against the declared span.
    /// The caller drops replays.
    ///
    /// # Errors
    /// Returns the reason why the message yields no readings.
    pub fn read(
        &self,
        declared: Span,
        signer: Option<Signer<'_>>,
        decode: impl FnOnce(EventTime) -> Option<DecodedPayload>,
    ) -> Result<Readings, MessageFault> {
        let is_raw = self.mapping.is_zero() || self.mapping == OFFLINE_MAPPING;
        if is_raw && self.signature.is_empty() {
            return Ok(Readings::default());
        }
        let decode = |time| if is_raw { Some(DecodedPayload::default()) } else { decode(time) };
        let meter = &mut CountingMeter::default();
        let readings = pervade_readings::read(self.into(), signer, Rules::LATEST, meter, |_, time| decode(time))?;
        let is_declared = readings.observations.iter().all(|it| declared.contains(Span::at(it.time_ms)));
        if is_declared { Ok(readings) } else { Err(MessageFault::Misdated) }
    }
}
