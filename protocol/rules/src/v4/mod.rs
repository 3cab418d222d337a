//! Protocol version 4, defined by its differences from version 3. It is open until release 0.5.0.
use crate::{AttestationLimits, Features, Limits, ProtocolVersion, Rules, v3};

mod functions;

pub(crate) use functions::{DATABASE, SEMANTICS, THINGS};

pub(crate) const RULES: Rules = Rules {
    version: ProtocolVersion::V4,
    released_digest: None,
    fingerprint: include_str!("fingerprint.txt").trim_ascii_end(),
    functions: &[v3::THINGS, v3::DATABASE, v3::SEMANTICS, v3::GOVERNANCE, THINGS, DATABASE, SEMANTICS],
    features: Features {
        owed_firings: true,
        checked_readings: true,
        longer_last_period: true,
        narrow_holds: true,
        restarted_numbers: true,
        expelled_gateways: true,
        fresh_payloads: true,
        psa_claims: true,
        uncut_numbers: true,
        content_excerpts: true,
        growing_tables: true,
        continued_mappings: true,
        gateway_tenures: true,
    },
    limits: Limits {
        pending_firings_default: u32::MAX,
        evaluation_gas_factor: 4,
        credit_seconds: 30 * 86_400,
        credit_gas_base: 1_000_000,
        credit_gas_factor: 32,
        mailbox_page_bytes_max: 4_096,
        whole_message_bytes_max: 28_672,
        reposted_messages_max: 32,
        ..v3::RULES.limits
    },
    attestation: AttestationLimits { block_bytes_max: 2 << 20, ..v3::RULES.attestation },
    ..v3::RULES
};
