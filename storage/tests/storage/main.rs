//! Integration tests of the storage crate's public API.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod accounts;
mod chain;
mod content;
mod corruption;
mod cost;
mod disk_use;
mod logs;
mod lost_records;
mod maintenance;
mod memory;
mod model;
mod observation_cost;
mod observation_model;
mod observations;
mod old_blocks;
mod omissions;
mod opening;
mod reading;
mod recovery;
mod rollups;
mod seals;
mod snapshots;
mod speed;
mod staged;
mod state;

/// Returns the options with which a test reads a database's columns itself. RocksDB crashes if they track no logs.
fn reader_options() -> rocksdb::Options {
    let mut options = rocksdb::Options::default();
    options.set_track_and_verify_wals_in_manifest(true);
    options
}
