//! Generates everything that a network of validators needs before its first start.
//!
//! ```text
//! DIR/genesis.json       the chain, with a member per validator; a local network also funds ten well-known accounts
//! DIR/compose.yaml       runs the whole network on one machine with Docker
//! DIR/node0/             everything that validator 0 needs; copy it to its host unchanged
//!     node.toml          settings, with paths relative to this directory
//!     genesis.json       a copy of the genesis file
//!     validator.json     keystore of the consensus key
//!     password.txt       password of the keystore
//!     nodekey            peer-to-peer identity
//!     pervade.service    systemd unit
//!     data/              data directory, created by the node
//! DIR/node1/ ...
//! ```
mod files;
mod settings;

pub(crate) use files::write_new;
pub use files::{FUNDED_ACCOUNTS, Testnet, ValidatorDir, member_keystore, validator_dir};
pub use settings::{NodeEndpoints, TestnetPlan};
pub(crate) use settings::{check_host, multiaddress};

/// The name of the genesis file, in the network's directory and in each node's.
pub const GENESIS_FILE: &str = "genesis.json";
/// The name of a node's configuration file.
pub const CONFIG_FILE: &str = "node.toml";
/// The name of a validator's keystore.
pub const KEYSTORE_FILE: &str = "validator.json";
/// The name of the keystore's password file.
pub const PASSWORD_FILE: &str = "password.txt";
/// The name of a node's peer-to-peer key file.
pub const NODE_KEY_FILE: &str = "nodekey";
/// The name of a node's data directory.
pub const DATA_DIR: &str = "data";
