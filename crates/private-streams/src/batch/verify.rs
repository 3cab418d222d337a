//! Checks a batch against its commitment. Both the owner, who chose the root, and the peer may be hostile.
use super::{Contents, Header, Scope};
use crate::{Invalid, limits::*};
use pervade_contracts::private as hashes;
use std::collections::BTreeMap;

impl Contents {
    /// Checks the limits of a batch, and returns the number of messages that are not erased.
    pub(super) fn check_limits(&self) -> Result<usize, Invalid> {
        let (mut count, mut bytes) = (0, 0);
        for entry in &self.entries {
            if entry.messages.is_empty() {
                return Err(Invalid::Empty);
            }
            Invalid::check("the number of messages of a device", entry.messages.len(), DEVICE_MESSAGES_MAX)?;
            for message in &entry.messages {
                Invalid::check("the size of a payload", message.payload.len(), PAYLOAD_BYTES_MAX)?;
                Invalid::check("the size of a signature", message.signature.len(), SIGNATURE_BYTES_MAX)?;
                bytes += entry.device.id.len() + message.size();
            }
            count += entry.messages.len();
        }
        Invalid::check("the number of messages", count + self.evidence.erased.len(), BATCH_MESSAGES_MAX)?;
        Invalid::check("the size of the batch", bytes, BATCH_BYTES_MAX)?;
        Ok(count)
    }

    /// Checks that the contents are exactly what `header` commits to for `scope`.
    ///
    /// The caller checks that tombstones cover the erased devices.
    pub fn verify(&self, header: &Header, scope: &Scope) -> Result<(), Invalid> {
        let (live, erased, committed) = (self.check_limits()?, self.evidence.erased.len(), header.count as usize);
        // An erased device had at least one message, and at most the limit.
        let is_short = *scope == Scope::Whole && live + erased * DEVICE_MESSAGES_MAX < committed;
        if is_short || live + erased > committed {
            return Err(Invalid::Count);
        }
        let mut messages = self.entries.iter().flat_map(|entry| &entry.messages);
        if !messages.all(|message| (header.first_ms..=header.last_ms).contains(&message.time_ms)) {
            return Err(Invalid::TimeSpan);
        }
        let (values, proofs) = (self.values().collect::<BTreeMap<_, _>>(), &self.evidence.proofs);
        let is_in_scope = match scope {
            Scope::Whole => proofs.is_empty(),
            Scope::Devices(tags) => proofs.keys().eq(tags) && values.keys().all(|tag| tags.contains(tag)),
        };
        if !is_in_scope || values.len() != self.entries.len() + erased {
            return Err(Invalid::Scope);
        }
        let is_committed = match scope {
            Scope::Whole => {
                hashes::root(values.iter().map(|(tag, value)| (header.key_of(*tag), *value))) == header.root
            }
            Scope::Devices(_) => proofs.iter().all(|(tag, nodes)| {
                hashes::verify(header.root, header.key_of(*tag), nodes) == Ok(values.get(tag).copied())
            }),
        };
        if is_committed { Ok(()) } else { Err(Invalid::Root) }
    }
}
