//! The methods with which tests control the time and the snapshots of a development node, as in Hardhat and Anvil.
use crate::{
    CommandFuture, RpcError,
    api::{Api, Cost, Module, asynchronous, json, light},
    params::Arguments,
};
use alloy_primitives::U64;
use jsonrpsee::server::RegisterMethodError;
use std::{
    io,
    net::{SocketAddr, TcpListener},
};

/// The most blocks that one call of `hardhat_mine` produces. Each is executed and synced.
const MINE_BLOCKS_MAX: u64 = 10_000;

/// The controls of a development node. Times are in seconds, and errors are messages for the client.
pub trait DevControl: Send + Sync {
    /// Advances the node's clock, and returns its total lead over the host's.
    ///
    /// # Errors
    /// Returns an error if the time would be out of range.
    fn increase_time(&self, seconds: u64) -> Result<u64, String>;
    /// Sets the Unix time of the next block.
    ///
    /// # Errors
    /// Returns an error if the time is before the latest block or out of range.
    fn set_next_timestamp(&self, timestamp: u64) -> Result<(), String>;
    /// Returns the Unix time that a client has set for the next block, if any.
    fn next_timestamp(&self) -> Option<u64>;
    /// Returns whether blocks come at a fixed interval, and not as transactions arrive.
    fn has_block_interval(&self) -> bool;
    /// Produces blocks that are `interval` seconds apart. No other block comes between them.
    fn mine(&self, blocks: u64, interval: u64) -> CommandFuture<'_, ()>;
    /// Saves the node's data and clock, and returns the snapshot's ID.
    fn snapshot(&self) -> CommandFuture<'_, u64>;
    /// Returns to a snapshot, and deletes it and all later ones. Returns whether it existed.
    fn revert(&self, id: u64) -> CommandFuture<'_, bool>;
    /// Returns a nonblocking socket that stays bound while the node restarts for a snapshot.
    ///
    /// # Errors
    /// Returns an error if the address cannot be bound.
    fn listener(&self, address: SocketAddr) -> io::Result<TcpListener>;
}

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    light(module, "evm_increaseTime", 1, |api, arguments| {
        json(&control(api)?.increase_time(arguments.required::<U64>(0)?.to()).map_err(failed)?)
    })?;
    light(module, "evm_setNextBlockTimestamp", 1, |api, arguments| {
        control(api)?.set_next_timestamp(arguments.required::<U64>(0)?.to()).map_err(failed)?;
        json(&true)
    })?;
    asynchronous(module, "evm_mine", 1, Cost::Light, |params, api, _| async move {
        let timestamp: Option<U64> = Arguments::new(&params, 1)?.optional(0)?;
        if let Some(timestamp) = timestamp {
            control(&api)?.set_next_timestamp(timestamp.to()).map_err(failed)?;
        }
        control(&api)?.mine(1, 0).await.map_err(failed)?;
        json(&U64::ZERO)
    })?;
    asynchronous(module, "hardhat_mine", 2, Cost::Light, |params, api, _| async move {
        let argument = |index| -> Result<u64, RpcError> {
            Ok(Arguments::new(&params, 2)?.optional::<U64>(index)?.map_or(1, |number| number.to()))
        };
        let blocks = argument(0)?;
        let interval = argument(1)?;
        if blocks > MINE_BLOCKS_MAX {
            return Err(RpcError::argument(0, format!("one call can mine at most {MINE_BLOCKS_MAX} blocks")));
        }
        control(&api)?.mine(blocks, interval).await.map_err(failed)?;
        json(&true)
    })?;
    asynchronous(module, "evm_snapshot", 0, Cost::Light, |params, api, _| async move {
        Arguments::new(&params, 0)?;
        json(&U64::from(control(&api)?.snapshot().await.map_err(failed)?))
    })?;
    asynchronous(module, "evm_revert", 1, Cost::Light, |params, api, _| async move {
        let id: U64 = Arguments::new(&params, 1)?.required(0)?;
        json(&control(&api)?.revert(id.to()).await.map_err(failed)?)
    })
}

fn control(api: &Api) -> Result<&dyn DevControl, RpcError> {
    api.context.dev.as_deref().ok_or_else(|| failed("only `pervade node --dev` has this method".into()))
}

fn failed(reason: String) -> RpcError {
    RpcError::Execution { reason }
}
