//! The state that all method handlers share.
use crate::{
    RpcConfig, RpcContext, RpcError, RpcLimits,
    block_id::{BlockId, BlockNumber},
    clients::Clients,
    filters::Filters,
    heavy::Heavy,
    limits::FILTER_IDLE_MAX,
    link::Contacts,
};
use alloy_consensus::Header;
use alloy_primitives::{Address, U256, hex};
use parking_lot::Mutex;
use pervade_agreements::Agreements;
use pervade_chainspec::{BlockForks, ChainSpec};
use pervade_evm_ext::BlockOverrides;
use pervade_governance::ClosedProposals;
use pervade_history::{HistoryStores, catalog::CatalogHandle};
use pervade_host::clock::unix_seconds;
use pervade_storage::{RecoveredBlock, StateReader, StateView, Storage};
use pervade_txpool::TxPool;
use serde::Serialize;
use serde_json::{Value, value::RawValue};
use std::{collections::BTreeMap, fmt::Write, sync::Arc, time::Instant};
use tokio::sync::watch;

/// A serialized JSON result.
pub(crate) type Json = Box<RawValue>;

/// Serializes a result.
pub(crate) fn json<T: Serialize + ?Sized>(value: &T) -> Result<Json, RpcError> {
    Ok(serde_json::value::to_raw_value(value)?)
}

/// Serializes bytes as a hex string. This skips the scan for characters to escape, which matters for megabytes of data.
pub(crate) fn json_bytes(bytes: &[u8]) -> Result<Json, RpcError> {
    let mut text = String::with_capacity(2 * bytes.len() + 4);
    // Writing to a `String` cannot fail.
    let _ = write!(text, "\"0x{}\"", hex::display(bytes));
    Ok(RawValue::from_string(text)?)
}

/// The chain and the limits, as seen by method handlers.
pub(crate) struct Api {
    pub(crate) context: RpcContext,
    pub(crate) limits: RpcLimits,
    pub(crate) clients: Clients,
    pub(crate) heavy: Heavy,
    pub(crate) filters: Arc<Filters>,
    pub(crate) tips: RecentTips,
    pub(crate) closed_proposals: ClosedProposals,
    pub(crate) history: Arc<HistoryStores>,
    pub(crate) agreements: Agreements,
    pub(crate) gateways: Contacts,
    /// The catalog of things, if the explorer is enabled.
    pub(crate) catalog: Option<CatalogHandle>,
    pub(crate) namespaces: Namespaces,
    pub(crate) describe: Describe,
    /// Whether the servers are stopping, which ends the calls that wait for a block.
    pub(crate) is_stopping: watch::Sender<bool>,
}

/// A cache of the lowest tips in recent blocks, by block number. Wallets request fee suggestions constantly and a block
/// can have 100,000 transactions, so each block is scanned only once.
#[derive(Debug, Default)]
pub(crate) struct RecentTips(pub(crate) Mutex<BTreeMap<u64, Vec<u128>>>);

/// A function that builds the OpenRPC document.
type Describe = fn() -> Result<Value, String>;

/// The enabled namespaces of each transport.
pub(crate) struct Namespaces {
    pub(crate) http: Vec<String>,
    pub(crate) ws: Vec<String>,
}

impl Api {
    /// Creates the shared state. The current Tokio runtime runs the heavy calls on its blocking threads and removes
    /// idle filters.
    pub(crate) fn new(context: RpcContext, config: &RpcConfig, describe: Describe) -> Self {
        let limits = config.limits.clone();
        let clients = Clients::new(&limits);
        let heavy = Heavy::new(clients.heavy_queue().clone());
        let namespaces = Namespaces { http: config.http_api.clone(), ws: config.ws_api.clone() };
        let filters = Filters::start(FILTER_IDLE_MAX);
        let tips = RecentTips::default();
        let history = Arc::new(HistoryStores::new(
            context.spec.clone(),
            context.storage.clone(),
            context.private.clone(),
            limits.call_time_max,
        ));
        let agreements = Agreements::new(history.clone(), context.agreements.clone());
        let gateways = Contacts::default();
        Self {
            context,
            limits,
            clients,
            heavy,
            filters,
            tips,
            closed_proposals: ClosedProposals::default(),
            history,
            agreements,
            gateways,
            catalog: None,
            namespaces,
            describe,
            is_stopping: watch::Sender::new(false),
        }
    }

    pub(crate) fn storage(&self) -> &Storage {
        &self.context.storage
    }

    pub(crate) fn spec(&self) -> &ChainSpec {
        &self.context.spec
    }

    pub(crate) fn pool(&self) -> &TxPool {
        &self.context.pool
    }

    /// Returns an account's next nonce, counting its transactions in the pool.
    pub(crate) fn next_nonce(&self, sender: Address) -> Result<u64, RpcError> {
        // A transaction leaves the pool only after it is in the state, so the pool is read first.
        let pooled = self.pool().next_nonce(&sender).unwrap_or_default();
        let stored = self.storage().latest_view().account(&sender)?.map_or(0, |account| account.nonce);
        Ok(stored.max(pooled))
    }

    /// Resolves a block ID to a number, or returns `None` if the block does not exist.
    pub(crate) fn number(&self, id: BlockId) -> Result<Option<u64>, RpcError> {
        Ok(match id {
            BlockId::Number(BlockNumber::Latest | BlockNumber::Pending) => Some(self.storage().head().number()),
            BlockId::Number(BlockNumber::Earliest) => Some(0),
            BlockId::Number(BlockNumber::Number(number)) => {
                Some(number).filter(|n| *n <= self.storage().head().number())
            }
            BlockId::Hash(hash) => self.storage().block_number(&hash)?,
        })
    }

    /// Returns a block, or `None` if it does not exist.
    pub(crate) fn block(&self, id: BlockId) -> Result<Option<Arc<RecoveredBlock>>, RpcError> {
        if id.is_head() {
            return Ok(Some(self.storage().head()));
        }
        match self.number(id)? {
            None => Ok(None),
            Some(number) => Ok(self.storage().block(number)?),
        }
    }

    /// Returns the state after a block.
    ///
    /// # Errors
    /// Returns an error if the block does not exist or its state has been pruned.
    pub(crate) fn view(&self, id: BlockId) -> Result<StateView, RpcError> {
        if id.is_head() {
            return Ok(self.storage().latest_view());
        }
        let number = self.number(id)?.ok_or_else(|| not_found(id))?;
        Ok(self.storage().view_at(number)?)
    }

    /// Returns a block's header and the state after it.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::view`].
    pub(crate) fn header_and_view(&self, id: BlockId) -> Result<(Header, StateView), RpcError> {
        let view = self.view(id)?;
        // Use the view's block number, because the head may have advanced in the meantime.
        let header = self.storage().header(view.number())?.ok_or_else(|| not_found(id))?;
        Ok((header, view))
    }

    /// Completes the block overrides of a call at `id`, whose header is `header`. At `pending`, the defaults are the
    /// number, timestamp and base fee of the block that this node would propose now. An imported Ethereum chain has no
    /// such block.
    pub(crate) fn call_overrides(&self, id: BlockId, header: &Header, requested: BlockOverrides) -> BlockOverrides {
        if id != BlockId::PENDING || self.spec().pervade().is_none() {
            return requested;
        }

        let number = header.number.saturating_add(1);
        let chosen = self.context.dev.as_ref().and_then(|dev| dev.next_timestamp());
        let time = match chosen {
            Some(chosen) => Some(chosen.max(header.timestamp)),
            // Without an override, a call has the head's timestamp, and an estimate allows for the following second.
            None => Some(unix_seconds()).filter(|now| *now > header.timestamp),
        };
        let forks = self.spec().forks_at(number, time.unwrap_or(header.timestamp), true);
        BlockOverrides {
            number: requested.number.or(Some(U256::from(number))),
            time: requested.time.or(time),
            base_fee: requested.base_fee.or(self.spec().next_base_fee(header, forks)),
            ..requested
        }
    }

    /// Returns the fork rules of an existing block.
    pub(crate) fn forks(&self, header: &Header) -> Result<BlockForks<'_>, RpcError> {
        let merged = header.difficulty.is_zero() && self.merged_after(header.number.saturating_sub(1))?;
        Ok(self.spec().forks_of(header, merged))
    }

    /// Returns the fork rules of the block after `header`, assuming that it has the same timestamp and version.
    pub(crate) fn next_forks(&self, header: &Header) -> Result<BlockForks<'_>, RpcError> {
        let merged = self.merged_after(header.number)?;
        Ok(BlockForks { number: header.number.saturating_add(1), ..self.spec().forks_of(header, merged) })
    }

    /// Returns whether the blocks after `number` are post-merge blocks.
    fn merged_after(&self, number: u64) -> Result<bool, RpcError> {
        let Some(terminal) = self.spec().terminal_total_difficulty() else { return Ok(false) };
        if terminal.is_zero() {
            return Ok(true);
        }
        Ok(self.storage().total_difficulty(number)?.unwrap_or(U256::ZERO) >= terminal)
    }

    /// Checks whether a range query that started at block `first` has time left for block `number`. The first block is
    /// always allowed.
    ///
    /// # Errors
    /// Returns [`RpcError::LogBlocks`] with the range that was completed in time.
    pub(crate) fn check_time(&self, started: Instant, first: u64, number: u64) -> Result<(), RpcError> {
        if number > first && started.elapsed() > self.limits.call_time_max {
            let limit = number.saturating_sub(first);
            let last = number.saturating_sub(1);
            return Err(RpcError::LogBlocks { limit, first, last });
        }
        Ok(())
    }

    /// Returns a block's blob gas price, or `None` before Cancun.
    pub(crate) fn blob_gas_price(&self, header: &Header) -> Result<Option<u128>, RpcError> {
        let Some(excess) = header.excess_blob_gas else { return Ok(None) };
        Ok(self.forks(header)?.blob_params().map(|params| params.calc_blob_fee(excess)))
    }
}

/// Returns the error for a method whose required block does not exist.
pub(crate) fn not_found(id: BlockId) -> RpcError {
    match id {
        BlockId::Number(_) => RpcError::HeaderNotFound,
        BlockId::Hash(_) => RpcError::HashNotFound,
    }
}
