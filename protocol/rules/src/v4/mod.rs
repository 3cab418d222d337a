//! Protocol version 4, defined by its differences from version 3. It is open until release 0.5.0.
use crate::{Features, ProtocolVersion, Rules, v3};

mod functions;

pub(crate) use functions::{DATABASE, SEMANTICS, THINGS};

pub(crate) const RULES: Rules = Rules {
    version: ProtocolVersion::V4,
    released_digest: None,
    fingerprint: include_str!("fingerprint.txt").trim_ascii_end(),
    functions: &[v3::THINGS, v3::DATABASE, v3::SEMANTICS, v3::GOVERNANCE, THINGS, DATABASE, SEMANTICS],
    features: Features {
        owed_firings: true,
        restarted_numbers: true,
        expelled_gateways: true,
        fresh_payloads: true,
        psa_claims: true,
    },
    ..v3::RULES
};
