//! Collects the signature and the sequence number of a signed record while it is decoded.
use super::MappingRun;
use crate::{
    error::Error,
    mapping::{DecodedPayload, SignedPart, selector::Scope},
    meter::Work,
    number::Rounding,
};

/// The parts of a signed record that have been found so far.
#[derive(Default)]
pub(super) struct SignedRecord {
    /// The signed bytes and the signature.
    parts: Option<(Vec<u8>, Vec<u8>)>,
    sequence: Option<u64>,
    /// The number of rejections that the envelope had caused before the record.
    pub(super) envelope_rejections: usize,
}

impl SignedRecord {
    /// Returns whether the rejection of a value rejects the whole record. The sender chooses the message's time, and
    /// could use it to drop some readings of a record for good.
    pub(super) fn is_spoiled_by(&self, reason: &Error) -> bool {
        self.parts.is_some() && matches!(reason, Error::TimeAhead { .. } | Error::TimeTooOld { .. })
    }

    pub(super) fn finish(self, decoded: &DecodedPayload) -> Result<SignedPart, Error> {
        let mut reasons = decoded.rejected.iter().map(|rejected| &rejected.reason);
        if let Some(reason) = reasons.find(|reason| self.is_spoiled_by(reason)) {
            return Err(reason.clone());
        }
        let (bytes, signature) = self.parts.ok_or(Error::payload(0, "the message has no signed record"))?;
        let sequence = self.sequence.ok_or(Error::payload(0, "the signed record has no sequence number"))?;
        Ok(SignedPart { bytes, signature, sequence })
    }
}

impl MappingRun<'_> {
    /// Returns the part of a payload that the rules may read.
    pub(super) fn signed_part<'p>(&mut self, payload: &'p [u8], work: &mut Work<'_>) -> Result<&'p [u8], Error> {
        let Some(rule) = &self.mapping.signature_rule else { return Ok(payload) };
        if self.signed.parts.is_some() {
            return Err(Error::payload(0, "a message may contain only one signed record"));
        }
        let (signed, signature) = rule.split(payload, work)?;
        self.signed.parts = Some((signed.to_vec(), signature));
        self.signed.envelope_rejections = self.decoded.rejected.len();
        Ok(signed)
    }

    /// Reads the record's sequence number, if the mapping selects one and it has not been found yet.
    pub(super) fn read_sequence(&mut self, scope: Scope<'_>, work: &mut Work<'_>) -> Result<(), Error> {
        if let (Some(operand), None) = (&self.mapping.sequence, self.signed.sequence) {
            let number = operand.number(scope, work)?;
            self.signed.sequence = number.and_then(|number| number.to_scaled(0, Rounding::Exact).ok()?.try_into().ok());
        }
        Ok(())
    }
}
