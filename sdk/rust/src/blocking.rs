//! A blocking client for programs without an async runtime.
//!
//! Each function waits for its async counterpart and returns the same errors. Calling one inside an async task makes
//! Tokio panic, so use [`crate::ChainClient`] there.
#[cfg(feature = "outbox")]
use crate::outbox::{Outbox, OutboxError, Progress};
use crate::{
    Account, Call, ChainIdentity, ClientError, Fees, HttpRpcClient, Key, LightClient, LogWatch, ProvedAccount,
    ProvedLog, ProvedReceipt, RpcClient, SignedTransaction,
};
use alloc::{format, vec::Vec};
use alloy_primitives::{Address, B256, Bytes};
use tokio::runtime::{Builder, Runtime};

/// A [`crate::ChainClient`] that runs on the calling thread.
pub struct ChainClient<N = HttpRpcClient> {
    inner: crate::ChainClient<N>,
    runtime: Runtime,
}

impl<N: RpcClient> ChainClient<N> {
    /// See [`crate::ChainClient::connect`].
    pub fn connect(node: N, identity: ChainIdentity, trusted: B256) -> Result<Self, ClientError> {
        let runtime = runtime()?;
        Ok(Self { inner: runtime.block_on(crate::ChainClient::connect(node, identity, trusted))?, runtime })
    }

    /// See [`crate::ChainClient::resume`].
    pub fn resume(node: N, light: LightClient) -> Result<Self, ClientError> {
        Ok(Self { inner: crate::ChainClient::resume(node, light), runtime: runtime()? })
    }

    /// See [`crate::ChainClient::light`].
    pub const fn light(&self) -> &LightClient {
        self.inner.light()
    }

    /// See [`crate::ChainClient::fees`].
    pub fn fees(&self, tip: u128) -> Fees {
        self.inner.fees(tip)
    }

    /// See [`crate::ChainClient::follow`].
    pub fn follow(&mut self) -> Result<usize, ClientError> {
        self.runtime.block_on(self.inner.follow())
    }

    /// See [`crate::ChainClient::account`].
    pub fn account(&self, address: Address, slots: &[B256]) -> Result<ProvedAccount, ClientError> {
        self.runtime.block_on(self.inner.account(address, slots))
    }

    /// See [`crate::ChainClient::row`].
    pub fn row(&self, database: B256, table: impl crate::TableName, key: B256) -> Result<Option<Bytes>, ClientError> {
        self.runtime.block_on(self.inner.row(database, table, key))
    }

    /// See [`crate::ChainClient::call`].
    pub fn call(&self, from: Address, to: Address, input: &[u8]) -> Result<Bytes, ClientError> {
        self.runtime.block_on(self.inner.call(from, to, input))
    }

    /// See [`crate::ChainClient::receipt`].
    pub fn receipt(&mut self, transaction: B256) -> Result<Option<ProvedReceipt>, ClientError> {
        self.runtime.block_on(self.inner.receipt(transaction))
    }

    /// See [`crate::ChainClient::logs`].
    pub fn logs(&mut self, watch: &mut LogWatch) -> Result<Vec<ProvedLog>, ClientError> {
        self.runtime.block_on(self.inner.logs(watch))
    }

    /// See [`crate::ChainClient::estimate`].
    pub fn estimate(&self, from: Address, call: &Call) -> Result<u64, ClientError> {
        self.runtime.block_on(self.inner.estimate(from, call))
    }

    /// See [`crate::ChainClient::submit`].
    pub fn submit(&self, raw: &Bytes) -> Result<(), ClientError> {
        self.runtime.block_on(self.inner.submit(raw))
    }

    /// See [`crate::ChainClient::send`].
    pub fn send(&self, account: &Account<impl Key>, call: &Call, tip: u128) -> Result<SignedTransaction, ClientError> {
        self.runtime.block_on(self.inner.send(account, call, tip))
    }

    /// See [`Outbox::deliver`].
    #[cfg(feature = "outbox")]
    pub fn deliver(&mut self, outbox: &mut Outbox, payer: &Account<impl Key>) -> Result<Progress, OutboxError> {
        self.runtime.block_on(outbox.deliver(&mut self.inner, payer))
    }
}

/// See [`Outbox::open_within`].
#[cfg(feature = "outbox")]
pub fn open_outbox(file: &std::path::Path, time_max: core::time::Duration) -> Result<Outbox, OutboxError> {
    runtime()?.block_on(Outbox::open_within(file, time_max))
}

fn runtime() -> Result<Runtime, ClientError> {
    let runtime = Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| ClientError::Transport {
        method: "connect",
        reason: format!("failed to start an async runtime: {error}"),
    })
}
