//! Leases, which limit the time for which the node keeps the records of an offer. Records without one stay.
use crate::verify::names_in;
use alloy_primitives::B256;
use pervade_contracts::agreements::Phase;
use pervade_formats::checked_json;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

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

/// Lists a directory with one file per lease, which is named after the hash of its offer.
pub(crate) fn files(directory: &Path) -> io::Result<BTreeMap<B256, PathBuf>> {
    let with_offer = |name: String| Some((name.parse().ok()?, directory.join(name)));
    Ok(names_in(directory)?.into_iter().filter_map(with_offer).collect())
}

/// Reads the leases in a directory.
pub(crate) fn read_all(directory: &Path) -> io::Result<BTreeMap<B256, Lease>> {
    let mut leases = BTreeMap::new();
    for (offer, file) in files(directory)? {
        match checked_json::read::<Lease>(&file) {
            // A damaged lease only makes the node keep the records.
            Err(error) if error.kind() == ErrorKind::InvalidData => {}
            lease => leases.extend(lease?.map(|lease| (offer, lease))),
        }
    }
    Ok(leases)
}
