//! [`Api`]: what all methods share.
use crate::{
    RpcConfig, RpcContext, RpcError, RpcLimits,
    block_id::{BlockId, BlockNumber},
    clients::Clients,
    filters::Filters,
    heavy::Heavy,
    limits::FILTER_IDLE_MAX,
};
use alloy_consensus::Header;
use alloy_primitives::{U256, hex};
use parking_lot::Mutex;
use pervade_chainspec::{BlockForks, ChainSpec};
use pervade_storage::{RecoveredBlock, StateView, Storage};
use pervade_txpool::TxPool;
use serde::Serialize;
use serde_json::{Value, value::RawValue};
use std::{collections::BTreeMap, fmt::Write, sync::Arc, time::Instant};

/// An answer, already written.
pub(crate) type Json = Box<RawValue>;

/// Writes an answer.
pub(crate) fn json<T: Serialize + ?Sized>(value: &T) -> Result<Json, RpcError> {
    Ok(serde_json::value::to_raw_value(value)?)
}

/// Writes bytes, which can be megabytes, without a look for what must be escaped.
pub(crate) fn json_bytes(bytes: &[u8]) -> Result<Json, RpcError> {
    let mut text = String::with_capacity(2 * bytes.len() + 4);
    // A string takes all that is written.
    let _ = write!(text, "\"0x{}\"", hex::display(bytes));
    Ok(RawValue::from_string(text)?)
}

/// The chain and the bounds, as handlers see them.
pub(crate) struct Api {
    pub(crate) context: RpcContext,
    pub(crate) limits: RpcLimits,
    pub(crate) clients: Clients,
    pub(crate) heavy: Heavy,
    pub(crate) filters: Arc<Filters>,
    pub(crate) tips: RecentTips,
    pub(crate) namespaces: Namespaces,
    pub(crate) describe: Describe,
}

/// The lowest tips of the latest blocks, by their numbers. Blocks do not change: each is looked through once, as it may have a hundred
/// thousand transactions, and wallets ask all the time.
#[derive(Debug, Default)]
pub(crate) struct RecentTips(pub(crate) Mutex<BTreeMap<u64, Vec<u128>>>);

/// Builds the OpenRPC document.
type Describe = fn() -> Result<Value, String>;

/// What is served, by transport.
pub(crate) struct Namespaces {
    pub(crate) http: Vec<String>,
    pub(crate) ws: Vec<String>,
}

impl Api {
    /// For the servers and for tests. Heavy work runs on the blocking threads of the present runtime, which also removes idle filters.
    pub(crate) fn new(context: RpcContext, config: &RpcConfig, describe: Describe) -> Self {
        let limits = config.limits.clone();
        let clients = Clients::new(&limits);
        let heavy = Heavy::new(clients.turns().clone());
        let namespaces = Namespaces { http: config.http_api.clone(), ws: config.ws_api.clone() };
        let (filters, tips) = (Filters::start(FILTER_IDLE_MAX), RecentTips::default());
        Self { context, limits, clients, heavy, filters, tips, namespaces, describe }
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

    /// Number of the block, if it exists.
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

    /// The block, if it exists.
    pub(crate) fn block(&self, id: BlockId) -> Result<Option<Arc<RecoveredBlock>>, RpcError> {
        if id.is_head() {
            return Ok(Some(self.storage().head()));
        }
        match self.number(id)? {
            None => Ok(None),
            Some(number) => Ok(self.storage().block(number)?),
        }
    }

    /// The state after a block.
    ///
    /// # Errors
    /// The block does not exist, or its state is pruned.
    pub(crate) fn view(&self, id: BlockId) -> Result<StateView, RpcError> {
        if id.is_head() {
            return Ok(self.storage().latest_view());
        }
        let number = self.number(id)?.ok_or_else(|| not_found(id))?;
        Ok(self.storage().view_at(number)?)
    }

    /// The header of a block and the state after it.
    ///
    /// # Errors
    /// As [`Self::view`].
    pub(crate) fn header_and_view(&self, id: BlockId) -> Result<(Header, StateView), RpcError> {
        let view = self.view(id)?;
        // By the view's number: another block may have become the head in between.
        let header = self.storage().header(view.number())?.ok_or_else(|| not_found(id))?;
        Ok((header, view))
    }

    /// Fork rules of an existing block.
    pub(crate) fn forks(&self, header: &Header) -> Result<BlockForks<'_>, RpcError> {
        let merged = header.difficulty.is_zero() && self.merged_after(header.number.saturating_sub(1))?;
        Ok(self.spec().forks_at(header.number, header.timestamp, merged))
    }

    /// Fork rules of the block after `header`, were it made at the same second.
    pub(crate) fn next_forks(&self, header: &Header) -> Result<BlockForks<'_>, RpcError> {
        let merged = self.merged_after(header.number)?;
        Ok(self.spec().forks_at(header.number.saturating_add(1), header.timestamp, merged))
    }

    /// Whether the blocks after `number` are proof-of-stake ones.
    fn merged_after(&self, number: u64) -> Result<bool, RpcError> {
        let Some(terminal) = self.spec().terminal_total_difficulty() else { return Ok(false) };
        if terminal.is_zero() {
            return Ok(true);
        }
        Ok(self.storage().total_difficulty(number)?.unwrap_or(U256::ZERO) >= terminal)
    }

    /// For a query that goes over the blocks from `first` on and comes to `number`: whether there is time for that block. The first
    /// one is always read.
    ///
    /// # Errors
    /// [`RpcError::LogBlocks`] with the blocks that are done.
    pub(crate) fn check_time(&self, begun: Instant, first: u64, number: u64) -> Result<(), RpcError> {
        if number > first && begun.elapsed() > self.limits.call_time_max {
            let (limit, last) = (number.saturating_sub(first), number.saturating_sub(1));
            return Err(RpcError::LogBlocks { limit, first, last });
        }
        Ok(())
    }

    /// Price of a block's blob gas.
    pub(crate) fn blob_gas_price(&self, header: &Header) -> Result<Option<u128>, RpcError> {
        let Some(excess) = header.excess_blob_gas else { return Ok(None) };
        Ok(self.forks(header)?.blob_params().map(|params| params.calc_blob_fee(excess)))
    }
}

/// How a method that needs a block says that there is none.
pub(crate) fn not_found(id: BlockId) -> RpcError {
    match id {
        BlockId::Number(_) => RpcError::HeaderNotFound,
        BlockId::Hash(_) => RpcError::HashNotFound,
    }
}
