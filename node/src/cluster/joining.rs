//! Sends the `join` transaction with which a newly elected validator accepts its invitation once its node is synced.
//!
//! ```text
//!   proposal passes ──► key is invited ──► this node sends `join` ──► included in a block ──► validator is active
//! ```
use super::view::LocalView;
use crate::{
    NodeError,
    ledger::Ledger,
    pacing::{next_base_fee, unix_seconds},
    shutdown::Shutdown,
    signer::SignerClient,
};
use alloy_consensus::{SignableTransaction, TxEip1559, TxEnvelope};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{Address, B256, Bytes, Signature, TxKind, U256};
use alloy_signer::SignerSync;
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::SolCall;
use pervade_chainspec::params::{GOVERNANCE_ADDRESS, TRANSACTION_GAS_MAX};
use pervade_consensus::signing::consensus_address;
use pervade_contracts::IGovernance;
use pervade_evm_ext::governance::{invitation, validator_set};
use pervade_rpc::ClusterView;
use pervade_storage::StateReader;
use pervade_txpool::TxPool;
use std::{sync::Arc, time::Duration};
use tokio::time::interval;

/// The interval between checks for an invitation.
const POLL_PERIOD: Duration = Duration::from_secs(1);
/// The base gas limit of the `join` transaction, which enacts the proposal.
const JOIN_GAS: u64 = 500_000;
/// The additional gas per validator, because the whole set is validated and stored.
const JOIN_GAS_PER_VALIDATOR: u64 = 70_000;
/// The factor by which the base fee may rise before the transaction is included.
const BASE_FEE_FACTOR: u128 = 2;
/// The number of consecutive failures between two warnings.
const FAILURES_PER_WARNING: u32 = 60;

/// The key of the validator's account, which is also its consensus key.
pub(super) enum AccountKey {
    Local(PrivateKeySigner),
    Remote(SignerClient),
}

impl AccountKey {
    fn address(&self) -> Address {
        match self {
            Self::Local(key) => key.address(),
            // An invalid public key maps to the zero address, which is never invited.
            Self::Remote(signer) => consensus_address(&signer.public_key()).unwrap_or_default(),
        }
    }

    async fn sign(&self, transaction: &TxEip1559) -> Result<Signature, NodeError> {
        let signer_error = |reason: String| NodeError::Stopped { part: "the signer", reason };
        match self {
            Self::Local(key) => {
                key.sign_hash_sync(&transaction.signature_hash()).map_err(|error| signer_error(error.to_string()))
            }
            Self::Remote(signer) => {
                let signature = signer.sign_join(transaction).await?;
                Signature::from_raw_array(&signature).map_err(|error| signer_error(error.to_string()))
            }
        }
    }
}

/// A task that watches for an invitation for this node's key and accepts it.
pub(super) struct JoinTask {
    pub(super) key: AccountKey,
    pub(super) ledger: Ledger,
    pub(super) pool: TxPool,
    pub(super) view: Arc<LocalView>,
}

impl JoinTask {
    /// Runs until shutdown, because a validator can be removed and invited again.
    pub(super) async fn run(self, shutdown: Shutdown) {
        let mut poll = interval(POLL_PERIOD);
        let mut sent = None::<B256>;
        let mut failures = 0u32;
        loop {
            tokio::select! {
                () = shutdown.triggered() => return,
                _ = poll.tick() => {}
            }
            let is_pending = sent.is_some_and(|hash| self.pool.get(&hash).is_some());
            if is_pending || self.view.is_behind() || self.view.peer_count() == 0 {
                continue;
            }
            match self.accept().await {
                Ok(None) => (sent, failures) = (None, 0),
                Ok(Some(hash)) => sent = Some(hash),
                Err(error) => {
                    if failures.is_multiple_of(FAILURES_PER_WARNING) {
                        let account = self.key.address();
                        tracing::warn!(%account, %error, "failed to send the join transaction for this validator's invitation; check that the \
                             key's account has funds");
                    }
                    failures = failures.saturating_add(1);
                }
            }
        }
    }

    /// Submits the `join` transaction if the key is invited, and returns its hash.
    async fn accept(&self) -> Result<Option<B256>, NodeError> {
        let Some((proposal, transaction)) = join_transaction(&self.ledger, &self.pool, self.key.address())? else {
            return Ok(None);
        };
        let signature = self.key.sign(&transaction).await?;
        let transaction: Bytes = TxEnvelope::from(transaction.into_signed(signature)).encoded_2718().into();
        let hash = self.pool.submit(transaction.clone()).await?;
        self.view.publish(hash, transaction);
        tracing::info!(%proposal, transaction = %hash, "accepted the invitation to join the validator set");
        Ok(Some(hash))
    }
}

/// Returns the proposal ID and the unsigned `join` transaction if `account` has an unexpired invitation.
fn join_transaction(ledger: &Ledger, pool: &TxPool, account: Address) -> Result<Option<(U256, TxEip1559)>, NodeError> {
    let spec = ledger.spec();
    let view = ledger.storage().latest_view();
    let next = view.number().saturating_add(1);
    let Some((proposal, expiry_s)) = invitation(spec, &view, account, next)? else { return Ok(None) };
    let now_s = unix_seconds();
    if now_s > expiry_s {
        return Ok(None);
    }
    let validators = u64::try_from(validator_set(spec, &view, next)?.len()).unwrap_or(u64::MAX);
    let gas_limit = JOIN_GAS.saturating_add(JOIN_GAS_PER_VALIDATOR.saturating_mul(validators.saturating_add(1)));
    let nonce = match pool.next_nonce(&account) {
        Some(nonce) => nonce,
        None => view.account(&account)?.map_or(0, |account| account.nonce),
    };
    let base_fee = u128::from(next_base_fee(ledger, now_s).unwrap_or_default());
    let transaction = TxEip1559 {
        chain_id: spec.chain_id(),
        nonce,
        gas_limit: gas_limit.min(TRANSACTION_GAS_MAX),
        max_fee_per_gas: base_fee.saturating_mul(BASE_FEE_FACTOR),
        max_priority_fee_per_gas: 0,
        to: TxKind::Call(GOVERNANCE_ADDRESS),
        input: IGovernance::joinCall { proposalId: proposal }.abi_encode().into(),
        ..Default::default()
    };
    Ok(Some((proposal, transaction)))
}
