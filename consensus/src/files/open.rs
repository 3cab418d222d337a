//! Recovers the WAL and the sign state at startup, and writes to them.
use super::FileStore;
use crate::{
    error::ConsensusError,
    persist::Persist,
    sign_state::{SignState, SignStateFile},
    signing::{ChainIdentity, PublicKey},
    wal::{RecoveredWal, WalFile},
};
use bytes::Bytes;

/// The policy for a validator whose sign state file does not exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MissingSignState {
    /// Return an error, because the key may have signed unknown messages.
    Fail,
    /// Create a new sign state. This is safe only if the key has not signed above the watermark: for example, the
    /// operator confirmed that it is unused, or the chain is at its first block and there is no WAL.
    Create {
        /// The last height at which signing is disabled, or 0 on a new chain.
        low_watermark: u64,
    },
}

/// The contents of the consensus files at startup.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RecoveredState {
    /// The WAL records of the height that was in progress.
    pub wal: RecoveredWal,
    /// The sign state, or `None` if the node has no key.
    pub signing: Option<SignState>,
}

/// A node's WAL and sign state file, open for writing.
pub struct ConsensusFiles {
    store: Box<dyn FileStore>,
    wal: WalFile,
    sign_state: Option<SignStateFile>,
    /// Whether a write has failed, which leaves the state on disk unknown.
    is_poisoned: bool,
}

impl ConsensusFiles {
    /// Opens the files, creating them where permitted. A node without a key has a WAL but no sign state.
    ///
    /// A corrupt WAL is not an error. It is reported in [`RecoveredWal::is_corrupt`].
    ///
    /// # Errors
    /// Returns [`ConsensusError::SignStateMissing`], [`ConsensusError::SignStateCorrupt`] or
    /// [`ConsensusError::SignStateMismatch`] if the key must not sign until an operator intervenes, and
    /// [`ConsensusError::File`] if I/O fails.
    pub fn open(
        mut store: Box<dyn FileStore>,
        chain: &ChainIdentity,
        key: Option<&PublicKey>,
        missing: MissingSignState,
    ) -> Result<(Self, RecoveredState), ConsensusError> {
        let mut sign_state = None;
        let mut signing = None;
        if let Some(key) = key {
            let (file, state) = SignStateFile::open_or_create(store.as_mut(), chain, key, missing)?;
            sign_state = Some(file);
            signing = Some(state);
        }
        let (wal, mut recovered) = WalFile::open(store.as_mut())?;
        if let Some(signing) = &signing {
            recovered.require(signing.height, signing.wal_records);
        }
        Ok((Self { store, wal, sign_state, is_poisoned: false }, RecoveredState { wal: recovered, signing }))
    }

    /// Executes [`crate::Action::Persist`].
    ///
    /// # Errors
    /// Returns [`ConsensusError::File`] if I/O fails. The process must then exit, because the state on disk is unknown.
    pub fn persist(&mut self, persist: &Persist) -> Result<(), ConsensusError> {
        self.unless_poisoned(|files| files.write(persist))
    }

    /// Appends records to the WAL and syncs it, on behalf of [`crate::ValidatorSigner::save`].
    ///
    /// # Errors
    /// Returns the same errors as [`Self::persist`]. After a failure, all later writes fail too.
    pub fn save(&mut self, height: u64, records: &[Bytes]) -> Result<(), ConsensusError> {
        self.unless_poisoned(|files| {
            files.wal.append(files.store.as_mut(), height, records)?;
            files.wal.sync(files.store.as_mut())
        })
    }

    /// Reopens and reads the WAL as a restarted node would, for [`crate::Event::SignerReconnected`].
    ///
    /// # Errors
    /// Returns [`ConsensusError::File`] if I/O fails.
    pub fn read_wal(&mut self) -> Result<RecoveredWal, ConsensusError> {
        let (wal, recovered) = WalFile::open(self.store.as_mut())?;
        self.wal = wal;
        Ok(recovered)
    }

    fn unless_poisoned(
        &mut self,
        write: impl FnOnce(&mut Self) -> Result<(), ConsensusError>,
    ) -> Result<(), ConsensusError> {
        if self.is_poisoned {
            return Err(ConsensusError::WriteFailed);
        }
        let written = write(self);
        self.is_poisoned = written.is_err();
        written
    }

    fn write(&mut self, persist: &Persist) -> Result<(), ConsensusError> {
        let store = self.store.as_mut();
        self.wal.append(store, persist.height, &persist.records)?;
        if let Some(state) = &persist.signed {
            // Sync the WAL first, because the sign state records how many WAL records must exist.
            self.wal.sync(store)?;
            if let Some(sign_state) = &mut self.sign_state {
                sign_state.write(store, state)?;
            }
        }
        Ok(())
    }

    /// Returns the underlying store, so that a test can inspect it or simulate a power loss.
    pub fn into_store(self) -> Box<dyn FileStore> {
        self.store
    }
}
