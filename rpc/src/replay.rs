//! Re-executes blocks and serializes size-limited traces for the `debug`, `trace` and `ots` namespaces.
use crate::{
    RpcError,
    api::{Api, Json},
};
use alloy_primitives::B256;
use pervade_evm_ext::{TraceEnvironment, TraceError, is_merged};
use pervade_storage::RecoveredBlock;
use serde::Serialize;
use serde_json::value::RawValue;
use std::{
    io::{self, Write},
    sync::Arc,
};

/// Returns a transaction's block and its index in it.
pub(crate) fn locate(api: &Api, hash: &B256) -> Result<Option<(Arc<RecoveredBlock>, usize)>, RpcError> {
    let Some(at) = api.storage().transaction_location(hash)? else { return Ok(None) };
    Ok(api.storage().block(at.block_number)?.map(|block| (block, at.index as usize)))
}

/// Runs `work` in an environment for re-executing a block on its parent's state.
///
/// # Errors
/// Returns an error if the block is the genesis block, if the parent's state has been pruned, or if `work` fails.
pub(crate) fn replay<T>(
    api: &Api,
    block: &RecoveredBlock,
    work: impl FnOnce(&TraceEnvironment<'_>) -> Result<T, TraceError>,
) -> Result<T, RpcError> {
    let parent = block.number().checked_sub(1).ok_or(RpcError::GenesisNotTraceable)?;
    let environment = TraceEnvironment {
        spec: api.spec(),
        view: &api.storage().view_at(parent)?,
        merged: is_merged(api.spec(), block.header()),
        time_max: api.limits.call_time_max,
    };
    Ok(work(&environment)?)
}

/// A JSON writer that stops at the response size limit. A trace's JSON is several times larger than the memory that the
/// tracer counts.
pub(crate) struct TraceWriter {
    text: Vec<u8>,
    bytes_max: usize,
}

impl TraceWriter {
    pub(crate) fn new(api: &Api) -> Self {
        Self { text: Vec::new(), bytes_max: api.limits.response_bytes_max as usize }
    }

    /// Serializes a complete result.
    ///
    /// # Errors
    /// Returns an error if it exceeds the response size limit.
    pub(crate) fn serialize<T: Serialize + ?Sized>(api: &Api, result: &T) -> Result<Json, RpcError> {
        let mut text = Self::new(api);
        text.write_json(result)?;
        text.finish()
    }

    /// Appends an entry to a JSON array.
    pub(crate) fn push<T: Serialize + ?Sized>(&mut self, entry: &T) -> Result<(), TraceError> {
        self.text.push(if self.text.is_empty() { b'[' } else { b',' });
        self.write_json(entry)
    }

    /// Closes the array and returns it.
    pub(crate) fn finish_list(mut self) -> Result<Json, RpcError> {
        if self.text.is_empty() {
            self.text.push(b'[');
        }
        self.text.push(b']');
        self.finish()
    }

    fn write_json<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), TraceError> {
        let limit = self.bytes_max;
        serde_json::to_writer(&mut *self, value).map_err(|error| match error.is_io() {
            true => TraceError::Size { limit },
            false => TraceError::Tracer(error.to_string()),
        })
    }

    fn finish(self) -> Result<Json, RpcError> {
        let text = String::from_utf8(self.text).map_err(|error| RpcError::Internal { reason: error.to_string() })?;
        Ok(RawValue::from_string(text)?)
    }
}

impl Write for TraceWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if bytes.len() > self.bytes_max.saturating_sub(self.text.len()) {
            return Err(io::ErrorKind::OutOfMemory.into());
        }
        self.text.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn enforces_size_limit() {
        let text = |bytes_max| TraceWriter { text: Vec::new(), bytes_max };
        assert_eq!(text(10).finish_list().unwrap().get(), "[]");
        let mut list = text(8);
        assert!(list.push("a").is_ok() && list.push("b").is_ok());
        assert!(matches!(list.push("c"), Err(TraceError::Size { limit: 8 })));
        let mut list = text(8);
        assert!(list.push(&1).is_ok() && list.push(&2).is_ok());
        assert_eq!(list.finish_list().unwrap().get(), "[1,2]");
    }
}
