//! Serializes logs.
use super::{BlockLocation, Quantity};
use alloy_primitives::{B256, Log};
use serde::{Serialize, Serializer, ser::SerializeMap};

/// The JSON form of a log.
pub(crate) struct LogJson<'a> {
    pub(crate) log: &'a Log,
    /// The location of the log's transaction.
    pub(crate) location: BlockLocation,
    pub(crate) transaction_hash: B256,
    /// The log's index in the block.
    pub(crate) index: u64,
}

impl Serialize for LogJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(10))?;
        map.serialize_entry("address", &self.log.address)?;
        map.serialize_entry("topics", self.log.topics())?;
        map.serialize_entry("data", &self.log.data.data)?;
        map.serialize_entry("blockNumber", &Quantity(self.location.block_number))?;
        map.serialize_entry("transactionHash", &self.transaction_hash)?;
        map.serialize_entry("transactionIndex", &Quantity(self.location.index))?;
        map.serialize_entry("blockHash", &self.location.block_hash)?;
        map.serialize_entry("blockTimestamp", &Quantity(self.location.timestamp))?;
        map.serialize_entry("logIndex", &Quantity(self.index))?;
        map.serialize_entry("removed", &false)?;
        map.end()
    }
}
