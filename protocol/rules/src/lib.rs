//! The prices, limits, precompile functions and payload formats of each protocol version.
//!
//! Consensus code reads them from the [`Rules`] of the block that it executes, so a later version can change any of
//! them while the blocks of earlier versions still replay. Code that reads stored data uses the rules under which that
//! data was written. Only code that prepares new input uses [`Rules::LATEST`].
//!
//! # Invariants
//! - A [released](Rules::is_released) version never changes, and neither does its [digest](Rules::digest), which nodes
//!   compare with their peers and their data.
//! - The newest version is open until its release. It changes only deliberately, and each change gives it a new digest.
//! - `snapshots/` holds the text of each version, and a test compares it.
//!
//! The Governance precompile decides which version is active. This crate only holds data.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]
#![no_std]
#![deny(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::arithmetic_side_effects)]

extern crate alloc;

/// Defines a struct of numeric parameters that can list them, so that a snapshot cannot omit one.
macro_rules! parameters {
    ($(#[$meta:meta])* $name:ident { $($(#[doc = $doc:literal])+ $field:ident: $kind:ty,)+ }) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub struct $name {
            $($(#[doc = $doc])+ pub $field: $kind,)+
        }

        impl $name {
            pub(crate) fn parameters(&self) -> alloc::vec::Vec<crate::Parameter> {
                alloc::vec![$(crate::Parameter {
                    name: stringify!($field),
                    description: concat!($($doc),+).trim(),
                    value: self.$field as u64,
                }),+]
            }
        }
    };
}

mod features;
mod limits;
mod prices;
mod test_version;
mod v3;
mod v4;

pub use features::Features;
pub use limits::{AttestationLimits, Limits, MappingLimits, TermsLimits};
pub use prices::{GasPrices, WorkPrices};

use alloc::{string::ToString, vec::Vec};
use alloy_primitives::{Address, B256, keccak256};
use core::fmt;

/// The number of a protocol version. It can also name a version that this build does not know.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProtocolVersion(u16);

impl ProtocolVersion {
    /// The oldest version that this build executes.
    pub const V3: Self = Self(3);
    /// The successor of [`Self::V3`].
    pub const V4: Self = Self(4);
    /// The newest version that chains can use.
    pub const LATEST: Self = Rules::LATEST.version;
    /// The version after the newest one. It only exists to test upgrades, and changes with each release.
    pub const TEST: Self = Self::LATEST.next();

    /// Creates a version from its number.
    pub const fn new(number: u16) -> Self {
        Self(number)
    }

    /// Returns the number.
    pub const fn get(self) -> u16 {
        self.0
    }

    /// Returns the following version.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl fmt::Display for ProtocolVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Everything that one protocol version fixes and another may change.
///
/// A version that adds a field gives the earlier versions the value that describes what they have always done.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Rules {
    /// The version that these rules belong to.
    pub version: ProtocolVersion,
    /// The digest with which the version was released, or `None` while the version is open.
    pub released_digest: Option<B256>,
    /// A hash in hexadecimal that identifies the behavior of the consensus code. It changes whenever a recorded block,
    /// decoded payload or bill does, and so tells apart builds whose prices and limits are equal.
    pub fingerprint: &'static str,
    /// The changes to the precompiles' functions, oldest first.
    pub functions: &'static [Functions],
    /// The payload formats for which a mapping can be defined, by their names in `ISemantics.Format`.
    pub formats: &'static [&'static str],
    /// The behaviors that later versions have added.
    pub features: Features,
    /// The limits of the precompiles and of block execution.
    pub limits: Limits,
    /// The gas prices of the precompiles.
    pub gas: GasPrices,
    /// The prices of decoding. They also apply to mappings that earlier versions defined.
    pub work: WorkPrices,
    /// The limits of the mappings that this version defines.
    pub mapping: MappingLimits,
    /// The limits on attestation tokens, policies and content proofs.
    pub attestation: AttestationLimits,
    /// The limits of one call of an agreement's terms.
    pub terms: TermsLimits,
}

/// The functions that a version adds to a precompile and removes from it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Functions {
    /// The address of the precompile.
    pub precompile: Address,
    /// The selectors and signatures of the added functions, in ascending order of the selectors.
    pub added: &'static [(u32, &'static str)],
    /// The selectors of the removed functions.
    pub removed: &'static [u32],
}

/// One price or limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Parameter {
    /// The name of the field.
    pub name: &'static str,
    /// The doc comment of the field.
    pub description: &'static str,
    /// The value.
    pub value: u64,
}

impl Rules {
    /// The rules of version 3.
    pub const V3: &'static Self = &v3::RULES;
    /// The rules of version 4.
    pub const V4: &'static Self = &v4::RULES;
    /// The rules of the newest version. Consensus code must use the rules of its block instead.
    pub const LATEST: &'static Self = Self::V4;
    /// The rules of the versions that chains can use, oldest first.
    pub const SUPPORTED: &'static [&'static Self] = &[Self::V3, Self::V4];
    /// The rules of [`ProtocolVersion::TEST`].
    pub const TEST: &'static Self = &test_version::RULES;

    /// Returns the rules of a version, or `None` if this build does not know it.
    pub fn for_version(version: ProtocolVersion) -> Option<&'static Self> {
        Self::SUPPORTED.iter().copied().chain([Self::TEST]).find(|rules| rules.version == version)
    }

    /// Returns whether a precompile has the function with this selector.
    pub fn has_function(&self, precompile: Address, selector: [u8; 4]) -> bool {
        let selector = u32::from_be_bytes(selector);
        let mut changes = self.functions.iter().rev().filter(|changes| changes.precompile == precompile);
        let is_added = |changes: &Functions| changes.added.binary_search_by_key(&selector, |added| added.0).is_ok();
        changes.find(|changes| is_added(changes) || changes.removed.contains(&selector)).is_some_and(is_added)
    }

    /// Returns all features, prices and limits, grouped by the name of the field that holds them.
    pub fn parameters(&self) -> [(&'static str, Vec<Parameter>); 7] {
        let Self {
            version: _,
            released_digest: _,
            fingerprint: _,
            functions: _,
            formats: _,
            features,
            limits,
            gas,
            work,
            mapping,
            attestation,
            terms,
        } = self;
        [
            ("features", features.parameters()),
            ("limits", limits.parameters()),
            ("gas", gas.parameters()),
            ("work", work.parameters()),
            ("mapping", mapping.parameters()),
            ("attestation", attestation.parameters()),
            ("terms", terms.parameters()),
        ]
    }

    /// Returns whether a release has fixed these rules for good.
    pub const fn is_released(&self) -> bool {
        self.released_digest.is_some()
    }

    /// Returns the Keccak-256 hash of the snapshot text. Builds whose digests differ cannot share a chain.
    ///
    /// A released version has the hash of the text at its release, which lacks the fields that were added since.
    pub fn digest(&self) -> B256 {
        self.released_digest.unwrap_or_else(|| keccak256(self.to_string()))
    }
}

impl fmt::Debug for Rules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rules").field("version", &self.version).finish_non_exhaustive()
    }
}

/// Returns the rules of the oldest version.
impl Default for &'static Rules {
    fn default() -> Self {
        Rules::V3
    }
}

/// Writes the snapshot text, with one line for each price, limit, format and function.
impl fmt::Display for Rules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "version {}", self.version)?;
        writeln!(f, "fingerprint {}", self.fingerprint)?;
        for (group, mut parameters) in self.parameters() {
            parameters.sort_unstable_by_key(|parameter| parameter.name);
            for Parameter { name, value, .. } in parameters {
                writeln!(f, "{group}.{name} {value}")?;
            }
        }
        for format in self.formats {
            writeln!(f, "format {format}")?;
        }
        for Functions { precompile, added, .. } in self.functions {
            for (selector, signature) in *added {
                if self.has_function(*precompile, selector.to_be_bytes()) {
                    writeln!(f, "function {precompile:#x} {selector:#010x} {signature}")?;
                }
            }
        }
        Ok(())
    }
}
