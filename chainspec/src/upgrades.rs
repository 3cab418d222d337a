//! Protocol versions in block headers, and the Ethereum fork of each version.
//!
//! A header's `nonce` has no other use without proof of work, so it carries the versions:
//!
//! ```text
//! offset  bytes  integers big-endian
//!      0      2  the block's protocol version, minus 1
//!      2      2  zero
//!      4      2  the proposer's position in the block's validator set sorted by account, from 1; 0 without an announcement
//!      6      2  the highest version that the proposer supports; 0 without an announcement
//! ```
//!
//! This layout is the same in all versions, so that an outdated node or client can read it.
use crate::ProtocolVersion;
use alloy_consensus::Header;
use alloy_hardforks::EthereumHardfork;
use alloy_primitives::B64;
use std::num::NonZeroU16;

const _: () = assert!(pervade_light::PROTOCOL_VERSION == ProtocolVersion::LATEST.get());

/// The Ethereum fork that each version activates. A version without an entry keeps the forks of its predecessor, and
/// the oldest version has those of the genesis file.
const ETHEREUM_FORKS: &[(ProtocolVersion, EthereumHardfork)] = &[(ProtocolVersion::TEST, EthereumHardfork::Osaka)];

/// Returns whether a protocol version or one of its predecessors activates an Ethereum fork.
pub(crate) fn activates(version: ProtocolVersion, fork: EthereumHardfork) -> bool {
    // Older forks are active from genesis, or never apply to a Pervade network.
    fork >= EthereumHardfork::Osaka && ETHEREUM_FORKS.iter().any(|(since, newest)| *since <= version && fork <= *newest)
}

/// A proposer's statement of the highest protocol version that it supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Announcement {
    /// The proposer's position in the block's validator set sorted by account, from 1.
    pub position: NonZeroU16,
    /// The highest version that the proposer supports.
    pub version: ProtocolVersion,
}

impl Announcement {
    /// Returns the proposer's index in the sorted validator set.
    pub fn index(&self) -> usize {
        usize::from(self.position.get().saturating_sub(1))
    }
}

/// The content of a header's `nonce` on a Pervade network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeaderVersions {
    /// The version whose rules apply to the block.
    pub version: ProtocolVersion,
    /// The proposer's announcement. Proposers omit it if the state already has the same value.
    pub announcement: Option<Announcement>,
}

impl HeaderVersions {
    /// Decodes a header's `nonce`, or returns `None` if it is malformed.
    pub fn decode(nonce: B64) -> Option<Self> {
        let [a, b, 0, 0, c, d, e, f] = nonce.0 else { return None };
        let version = ProtocolVersion::new(u16::from_be_bytes([a, b]).checked_add(1)?);
        let announcement = match (NonZeroU16::new(u16::from_be_bytes([c, d])), u16::from_be_bytes([e, f])) {
            (None, 0) => None,
            (Some(position), announced @ 1..) => {
                Some(Announcement { position, version: ProtocolVersion::new(announced) })
            }
            _ => return None,
        };
        Some(Self { version, announcement })
    }

    /// Encodes the versions as a header's `nonce`.
    pub fn encode(&self) -> B64 {
        let [a, b] = self.version.get().saturating_sub(1).to_be_bytes();
        let [c, d] = self.announcement.map_or(0, |announcement| announcement.position.get()).to_be_bytes();
        let [e, f] = self.announcement.map_or(0, |announcement| announcement.version.get()).to_be_bytes();
        B64::new([a, b, 0, 0, c, d, e, f])
    }

    /// Returns the announcement in the header of a Pervade block, if it has one.
    pub fn announcement_in(header: &Header) -> Option<Announcement> {
        Self::decode(header.nonce)?.announcement
    }
}

/// The error for a block whose protocol version this build does not support.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "upgrade required: block {number} uses protocol version {version}, but this build supports only up to version \
     {supported}; install a newer release"
)]
pub struct UpgradeRequired {
    /// The number of the block.
    pub number: u64,
    /// The block's version.
    pub version: ProtocolVersion,
    /// The highest version that this build supports.
    pub supported: ProtocolVersion,
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn nonce_matches_golden_bytes() {
        let plain = HeaderVersions { version: ProtocolVersion::V3, announcement: None };
        assert_eq!(plain.encode(), B64::from(0x0002_0000_0000_0000_u64));
        let announcement =
            Announcement { position: NonZeroU16::new(0x0304).unwrap(), version: ProtocolVersion::new(0x0506) };
        let full = HeaderVersions { version: ProtocolVersion::new(0x0103), announcement: Some(announcement) };
        assert_eq!(full.encode(), B64::from(0x0102_0000_0304_0506_u64));
        assert_eq!(announcement.index(), 0x0303);
    }

    #[test]
    fn rejects_malformed_nonces() {
        for nonce in [0xffff_0000_0000_0000_u64, 0x0000_0100_0000_0000, 0x0000_0001_0000_0000, 0x0001_0000, 0x0001] {
            assert_eq!(HeaderVersions::decode(nonce.into()), None, "{nonce:#018x}");
        }
    }

    proptest! {
        #[test]
        fn nonces_round_trip_and_agree_with_the_light_client(upgrades in 0..u16::MAX, position in 1..=u16::MAX, announced in 1..=u16::MAX) {
            let nonce = B64::from(u64::from(upgrades) << 48 | u64::from(position) << 16 | u64::from(announced));
            let versions = HeaderVersions::decode(nonce).unwrap();
            prop_assert_eq!(versions.encode(), nonce);
            prop_assert_eq!(versions.version.get(), pervade_light::protocol_version(nonce.0));
        }
    }
}
