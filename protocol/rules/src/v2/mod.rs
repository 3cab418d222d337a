//! Protocol version 2, which adds private streams. It is not released yet, so its rules may still change.
use crate::{
    GasPrices, Limits, ProtocolVersion, Rules,
    v1::{self, DATABASE, GOVERNANCE, SEMANTICS, THINGS},
};

mod functions;

pub(crate) use functions::PRIVATE_STREAMS;

pub(crate) const RULES: Rules = Rules {
    version: ProtocolVersion::V2,
    functions: &[THINGS, DATABASE, SEMANTICS, GOVERNANCE, PRIVATE_STREAMS],
    limits: Limits {
        private_messages_max: Some(1_048_576),
        private_gateways_max: Some(65_536),
        private_readers_max: Some(4_096),
        private_triggers_max: Some(1_024),
        private_items_max: Some(64),
        private_challenges_max: Some(16),
        private_erasures_max: Some(256),
        response_seconds_default: Some(600),
        response_seconds_max: Some(2_592_000),
        dispute_notices_max: Some(32),
        ..v1::RULES.limits
    },
    gas: GasPrices { trie_node: Some(3_000), ..v1::RULES.gas },
    ..v1::RULES
};
