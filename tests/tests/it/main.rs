//! Integration tests of whole nodes and networks.
mod architecture;
mod bad_input;
mod blobs;
mod cluster;
mod crash;
mod documentation;
mod gateway;
mod journey;
mod monitoring;
mod operators;
mod panics;
mod private;
mod scheduled;
mod signer;
mod sim;
mod style;
mod upgrade;
