//! The stores of a data directory, and the formats of those that no other crate defines.
//!
//! [`pervade_formats`] explains how to change a format.
use pervade_formats::Format;

/// The format of the files at the top of a data directory, and of `recoveries`.
pub const DATA_DIRECTORY: Format = Format::new("data directory", 1, &[]);
/// The format of the transaction pool's journal and quarantine.
pub const TXPOOL: Format = Format::new("transaction pool", 1, &[]);
/// The format of the sign state and the write-ahead log, in a node or a remote signer.
pub const SIGN_STATE: Format = Format::new("sign state", 1, &[]).with_lock_file(SIGNER_LOCK_FILE);
/// The format of the cursors of the sinks that run inside the node, and of the positions in the file of release 0.4.0.
pub const SINKS: Format = Format::new("store of sinks", 1, &[]);

/// The lock file that gives a remote signer exclusive use of the sign state.
pub(crate) const SIGNER_LOCK_FILE: &str = "lock";

/// A store within a data directory.
#[derive(Debug, Clone, Copy)]
pub struct StoreLocation {
    /// The subdirectory, which is empty for the data directory itself.
    pub directory: &'static str,
    /// The versions of the store.
    pub format: Format,
    /// Whether a node can run without the store. Damage is then left for the code that opens the store to report.
    pub is_optional: bool,
}

/// The stores of a data directory, in the order in which they are migrated.
pub const STORES: &[StoreLocation] = &[
    StoreLocation { directory: "", format: DATA_DIRECTORY, is_optional: false },
    StoreLocation { directory: "db", format: pervade_storage::FORMAT, is_optional: false },
    StoreLocation { directory: "txpool", format: TXPOOL, is_optional: false },
    StoreLocation { directory: "consensus", format: SIGN_STATE, is_optional: false },
    StoreLocation { directory: "private", format: pervade_private_store::FORMAT, is_optional: true },
    StoreLocation { directory: "agreements", format: pervade_agreement_agent::FORMAT, is_optional: false },
    StoreLocation { directory: "gateway", format: pervade_journal::FORMAT, is_optional: true },
    StoreLocation { directory: "sinks", format: SINKS, is_optional: false },
];
