//! The interface through which an outbox accesses a chain.
use crate::{Call, ChainClient, ClientError, Fees, ProvedReceipt, RpcClient};
use alloy_primitives::{Address, B256, Bytes};
use core::future::Future;
use std::time::{SystemTime, UNIX_EPOCH};

/// The latest block that a backend has seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ChainHead {
    /// The block number.
    pub number: u64,
    /// The block's timestamp, in Unix seconds.
    pub timestamp: u64,
}

/// The chain operations that an outbox needs. [`ChainClient`] implements this trait.
pub trait OutboxBackend {
    /// Returns an account's nonce at the latest block, without counting pending transactions.
    ///
    /// # Errors
    /// Returns an error if the node is unreachable or its response fails verification.
    fn nonce(&mut self, account: Address) -> impl Future<Output = Result<u64, ClientError>> + Send;

    /// Returns the block at which [`Self::nonce`] was last read.
    fn head(&self) -> ChainHead;

    /// Returns fees that are sufficient for the next few blocks.
    fn fees(&self) -> Fees;

    /// Returns a gas limit for a call.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::nonce`], and [`ClientError::Rpc`] if the call would fail.
    fn gas(&mut self, from: Address, call: &Call) -> impl Future<Output = Result<u64, ClientError>> + Send;

    /// Submits a transaction, which the node may already have.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::nonce`], and [`ClientError::Rpc`] if the node rejects the transaction.
    fn submit(&mut self, raw: &Bytes) -> impl Future<Output = Result<(), ClientError>> + Send;

    /// Returns a transaction's receipt, or `None` if it is not in any block that the node has.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::nonce`], and [`crate::ProofError::Ancestor`] if the block is too old to
    /// verify.
    fn outcome(&mut self, transaction: B256)
    -> impl Future<Output = Result<Option<ProvedReceipt>, ClientError>> + Send;

    /// Returns the oldest block from which the node has all receipts.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::nonce`].
    fn first_block(&mut self) -> impl Future<Output = Result<u64, ClientError>> + Send;

    /// Returns the current time in seconds, for scheduling retries. The clock may be wrong and may jump.
    fn now(&self) -> u64 {
        SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs())
    }
}

impl<N: RpcClient> OutboxBackend for ChainClient<N> {
    async fn nonce(&mut self, account: Address) -> Result<u64, ClientError> {
        self.follow().await?;
        Ok(self.account(account, &[]).await?.nonce)
    }

    fn head(&self) -> ChainHead {
        let header = self.light().header();
        ChainHead { number: header.number, timestamp: header.timestamp }
    }

    fn fees(&self) -> Fees {
        Self::fees(self, 0)
    }

    async fn gas(&mut self, from: Address, call: &Call) -> Result<u64, ClientError> {
        self.estimate(from, call).await
    }

    async fn submit(&mut self, raw: &Bytes) -> Result<(), ClientError> {
        Self::submit(self, raw).await
    }

    async fn outcome(&mut self, transaction: B256) -> Result<Option<ProvedReceipt>, ClientError> {
        self.receipt(transaction).await
    }

    async fn first_block(&mut self) -> Result<u64, ClientError> {
        Self::first_block(self).await
    }
}
