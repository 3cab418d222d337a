//! The version that exists only to test upgrades. A node supports it only if the genesis file sets `testVersion`.
//!
//! It differs from the newest version in one price, one function, one format and one limit of mappings.
use crate::{
    Functions, GasPrices, MappingLimits, ProtocolVersion, Rules,
    v3::{self, DATABASE, GOVERNANCE, SEMANTICS, THINGS},
};

/// The selector of `IContractDatabase.exists`.
const EXISTS: u32 = 0x676d_653d;

pub(crate) const RULES: Rules = Rules {
    version: ProtocolVersion::TEST,
    functions: &[THINGS, DATABASE, SEMANTICS, GOVERNANCE, Functions { added: &[], removed: &[EXISTS], ..DATABASE }],
    // All formats except M-Bus, which is the last.
    formats: v3::RULES.formats.split_at(13).0,
    gas: GasPrices { call: 400, ..v3::RULES.gas },
    mapping: MappingLimits { rules_max: 100, ..v3::RULES.mapping },
    ..v3::RULES
};
