//! Protocol version 2, which adds private streams, measurements and fleet commands. It never changes.
use crate::{
    GasPrices, Limits, ProtocolVersion, Rules,
    v1::{self, DATABASE, GOVERNANCE, SEMANTICS, THINGS},
};

mod functions;

pub(crate) use functions::ADDED_TO_THINGS;

pub(crate) const RULES: Rules = Rules {
    version: ProtocolVersion::V2,
    functions: &[THINGS, DATABASE, SEMANTICS, GOVERNANCE, ADDED_TO_THINGS],
    limits: Limits {
        command_devices_max: Some(1_024),
        private_lead_ms_max: Some(87_000_000),
        private_messages_max: Some(1_048_576),
        private_gateways_max: Some(65_536),
        private_readers_max: Some(4_096),
        private_triggers_max: Some(1_024),
        private_items_max: Some(64),
        private_challenges_max: Some(16),
        private_erasures_max: Some(256),
        challenge_seconds: Some(600),
        response_seconds_max: Some(2_592_000),
        thing_measurements_max: Some(8),
        measured_slots_max: Some(2_048),
        measured_messages_max: Some(524_288),
        tariff_registers_max: Some(4),
        tariff_weights_max: Some(1_536),
        total_meters_max: Some(250),
        total_exchanges_max: Some(32),
        heartbeat_seconds: Some(5),
        halt_seconds_min: Some(10),
        recovery_seconds_max: Some(600),
        recoveries_per_minute_max: Some(8),
        ..v1::RULES.limits
    },
    gas: GasPrices {
        command_device: Some(60),
        definition_word: Some(200),
        trie_node: Some(3_000),
        measurement_timers: Some(400_000),
        ruling: Some(1_000_000),
        ruling_meter: Some(20_000),
        ..v1::RULES.gas
    },
    ..v1::RULES
};
