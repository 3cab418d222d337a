//! Integration tests of the `pervade` binary and its commands. They share one binary to save link time.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod access;
mod agreements;
mod archive;
mod backups;
mod bills;
mod blobs;
mod bundled;
mod config;
mod damage;
mod dev_node;
mod files;
mod formats;
mod founding;
mod help;
mod import;
mod migrations;
#[path = "../../../node/tests/it/network/mod.rs"]
mod network;
mod observations;
mod operations;
mod other_rules;
mod process;
mod recovery;
mod reference;
mod second_node;
mod secrecy;
mod testnet;
mod validator_changes;
