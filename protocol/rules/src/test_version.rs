//! The version that exists only to test upgrades. A node supports it only if the genesis file sets `testVersion`.
//!
//! It differs from the newest version in one price, one function, one format, the limits of mappings, and
//! the code of the Agreements contract.
use crate::{Functions, GasPrices, MappingLimits, ProtocolVersion, Rules, v3, v4};

/// The selector of `IContractDatabase.exists`.
const EXISTS: u32 = 0x676d_653d;

const LATEST: Rules = *Rules::LATEST;

pub(crate) const RULES: Rules = Rules {
    version: ProtocolVersion::TEST,
    released_digest: None,
    functions: &[
        v3::THINGS,
        v3::DATABASE,
        v3::SEMANTICS,
        v3::GOVERNANCE,
        v4::THINGS,
        v4::DATABASE,
        v4::SEMANTICS,
        Functions { added: &[], removed: &[EXISTS], ..v3::DATABASE },
    ],
    // All formats except M-Bus, which is the last.
    formats: LATEST.formats.split_at(13).0,
    gas: GasPrices { call: 400, ..LATEST.gas },
    mapping: MappingLimits { rules_max: 100, private_work_base: 0, private_work_per_byte: 0, ..LATEST.mapping },
    ..LATEST
};
