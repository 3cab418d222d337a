//! Leases, which limit the time for which the node keeps the records of an offer. Records without one stay.
use crate::{
    format::{LEASES, lease_name},
    note::{Note, read_note},
};
use alloy_primitives::B256;
use pervade_contracts::agreements::Phase;
use pervade_records::Records;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, io};

/// The time for which an arbiter keeps what it has ruled on, so that the parties can fetch the bills.
pub(crate) const RULING_SECONDS: u64 = 90 * 86_400;

/// The reason why the node has some records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Purpose {
    /// A client's draft, which takes this many bytes on disk.
    Draft(u64),
    /// The review of another member's offer or amendment.
    Review,
    Ruling,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lease {
    pub(crate) purpose: Purpose,
    /// The block time after which the phase of the offer decides about the records.
    pub(crate) expiry: u64,
    /// The ID of the agreement, if the offer is an amendment. Unless that has come into force, its phase is `None`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) amends: Option<u64>,
}

/// What happens to the records when their lease has expired.
pub(crate) enum Fate {
    Keep,
    Renew,
    Remove,
}

impl Lease {
    pub(crate) const fn fate(self, phase: Phase) -> Fate {
        match (self.purpose, phase) {
            (_, Phase::None) => Fate::Remove,
            (Purpose::Draft(_), _) | (Purpose::Review, Phase::Active | Phase::Ended) => Fate::Keep,
            (Purpose::Ruling, Phase::Active) => Fate::Renew,
            _ => Fate::Remove,
        }
    }

    pub(crate) const fn draft_bytes(&self) -> u64 {
        if let Purpose::Draft(bytes) = self.purpose { bytes } else { 0 }
    }
}

/// Reads all leases by the hash of their offer. A damaged one is `None`.
pub(crate) fn read_all(records: &Records) -> io::Result<BTreeMap<B256, Option<Lease>>> {
    let mut leases = BTreeMap::new();
    for offer in records.list(LEASES)?.iter().filter_map(|name| name.parse().ok()) {
        match read_note(records, &lease_name(offer))? {
            Note::Intact(lease) => _ = leases.insert(offer, Some(lease)),
            Note::Damaged => _ = leases.insert(offer, None),
            Note::Absent => {}
        }
    }
    Ok(leases)
}
