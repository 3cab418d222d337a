//! Paginated queries for the explorer, which work on a chain of any length.
//!
//! Both the size of a page and the work to find it are limited, so a page can be short even if more pages follow.
mod logs;
mod things;
mod transactions;

pub use logs::{LogPosition, matching, walk};
pub use things::{
    ThingQuery, only_thing, owners_of, page, private_page, private_streams, retired_with_id, things_of_gateway,
    things_with_id,
};
pub(crate) use things::{instances, title};
pub use transactions::{TransactionPage, block_of_cursor, transactions};

use alloy_primitives::U256;

/// The maximum number of blocks to scan for one page.
const BLOCKS_MAX: usize = 1_024;

/// The end of a page, as a block number and a log index. The next page starts with the preceding log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogPageCursor {
    block: u64,
    log: u64,
}

/// The number of cursor bits that hold the log index. A block cannot contain 2^32 logs.
const LOG_BITS: usize = 32;

impl LogPageCursor {
    /// A log index that is past the last log of any block.
    const END: u64 = u32::MAX as u64;

    fn from_cursor(cursor: U256) -> Option<Self> {
        let block = u64::try_from(cursor >> LOG_BITS).ok()?;
        let log = u64::try_from(cursor & U256::from(u32::MAX)).ok()?;
        Some(Self { block, log })
    }

    /// Returns the form in which a client passes it back.
    pub fn cursor(self) -> U256 {
        (U256::from(self.block) << LOG_BITS) | U256::from(self.log)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursor_round_trips() {
        for position in [LogPageCursor { block: 0, log: 0 }, LogPageCursor { block: u64::MAX, log: u32::MAX.into() }] {
            assert_eq!(LogPageCursor::from_cursor(position.cursor()), Some(position));
        }
        assert_eq!(LogPageCursor::from_cursor(U256::MAX), None);
    }
}
