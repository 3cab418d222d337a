//! Connects the consensus state machine to a remote signer.
use super::{
    view::LocalView,
    work::{JobOutcome, OutcomeSender},
};
use crate::{
    NodeError, metrics,
    shutdown::Shutdown,
    signer::{SignerClient, SignerSettings},
};
use alloy_primitives::B256;
use bytes::Bytes;
use parking_lot::Mutex;
use pervade_consensus::{
    ChainIdentity, ConsensusError, ConsensusFiles, PublicKey, Signature, Statement, ValidatorSigner,
    sign_state::SIGN_STATE_FILE,
};
use std::{path::Path, sync::Arc};
use tokio::runtime::Handle;

/// Waits until the remote signer is reachable.
///
/// # Errors
/// Returns an error if the signer rejects this node, a sign state file is still in `directory`, or shutdown starts.
pub(super) async fn connect(
    settings: &SignerSettings,
    directory: &Path,
    chain: ChainIdentity,
    shutdown: &Shutdown,
) -> Result<SignerClient, NodeError> {
    let local_file = directory.join(SIGN_STATE_FILE);
    if local_file.exists() {
        let reason = format!(
            "{} holds this validator's sign state; move it to the signer's --sign-state directory, or remove it if it belongs \
             to another key",
            local_file.display()
        );
        return Err(NodeError::Setting { setting: "validator.signer", reason });
    }
    SignerClient::connect(settings, chain, shutdown).await
}

/// Spawns a task that publishes the signer's health and notifies the driver when the signer reconnects.
pub(super) fn watch(client: SignerClient, view: Arc<LocalView>, outcomes: OutcomeSender, shutdown: Shutdown) {
    let report_health = move |is_connected| {
        metrics::signer(is_connected);
        view.update(|consensus| consensus.signer_is_connected = Some(is_connected));
    };
    report_health(true);
    let on_reconnect = move || {
        // The driver may have exited.
        let _ = outcomes.send(JobOutcome::SignerReconnected);
    };
    tokio::spawn(client.watch(shutdown, report_health, on_reconnect));
}

/// A [`ValidatorSigner`] that forwards requests to a remote signer.
pub(super) struct RemoteValidatorSigner {
    pub(super) client: SignerClient,
    pub(super) files: Arc<Mutex<ConsensusFiles>>,
    pub(super) runtime: Handle,
}

impl ValidatorSigner for RemoteValidatorSigner {
    fn public_key(&self) -> PublicKey {
        self.client.public_key()
    }

    /// Blocks the driver thread, which cannot proceed without the signature.
    fn sign(&mut self, statement: &Statement, _: B256, last: B256) -> Result<Signature, ConsensusError> {
        self.runtime.block_on(self.client.sign(statement, last))
    }

    fn owns_sign_state(&self) -> bool {
        true
    }

    fn save(&mut self, height: u64, records: &[Bytes]) -> Result<(), ConsensusError> {
        self.files.lock().save(height, records)
    }
}
