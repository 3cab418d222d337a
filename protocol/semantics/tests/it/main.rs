//! Integration tests of units, payload formats and mappings.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
mod bundled_models;
mod determinism;
mod devices;
mod edge_cases;
mod encoding;
mod envelopes;
mod event_time;
mod flaws;
mod guesses;
mod jsonpath_grammar;
mod mapping_schema;
mod mappings;
mod memory;
mod messages;
mod meters;
mod no_floats;
mod numbers_in_text;
mod octofhir;
mod registers;
mod resource_limits;
mod sensors;
mod ucum_functional;
mod worst_inputs;
