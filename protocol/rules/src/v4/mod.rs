//! Protocol version 4, defined by its differences from version 3. It is open until release 0.5.0.
use crate::{AttestationLimits, Features, ProtocolVersion, Rules, v3};

mod functions;

pub(crate) use functions::{DATABASE, SEMANTICS, THINGS};

pub(crate) const RULES: Rules = Rules {
    version: ProtocolVersion::V4,
    released_digest: None,
    fingerprint: include_str!("fingerprint.txt").trim_ascii_end(),
    functions: &[v3::THINGS, v3::DATABASE, v3::SEMANTICS, v3::GOVERNANCE, THINGS, DATABASE, SEMANTICS],
    features: Features { owed_firings: true, uncut_numbers: true, content_excerpts: true, growing_tables: true },
    attestation: AttestationLimits { block_bytes_max: 2 << 20, ..v3::RULES.attestation },
    ..v3::RULES
};
