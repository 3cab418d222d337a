//! Stores byte strings whose length is recorded elsewhere: short ones inline, longer ones as blobs.
//!
//! ```text
//! 0 to 31 bytes      left-aligned in the slot, like a bytesN
//! 32 bytes and more  the keccak256 hash in the slot, and the value in the blob table
//! ```
//!
//! The blob table is content-addressed and immutable. A blob is retained as long as a slot in any retained state refers
//! to it. It is persisted only if a slot holds its hash at the end of the block, so the blobs of a reverted call are
//! discarded. Code that writes a hash to a slot must therefore store the blob in the same block. Copying a hash from
//! another slot is not enough.
use super::{Frame, PrecompileError, slots};
use alloy_primitives::{Address, B256, Bytes, U256};

impl Frame<'_> {
    /// Writes a value to a slot. The caller must store its length.
    pub fn store_value(&mut self, account: Address, slot: U256, value: &[u8]) -> Result<(), PrecompileError> {
        let head = match value.len() <= slots::INLINE_BYTES_MAX {
            true => slots::left_aligned(value),
            false => slots::word(self.keep_content(Bytes::copy_from_slice(value))?),
        };
        self.store(account, slot, head)
    }

    /// Reads a value of the given length that [`Self::store_value`] wrote.
    pub fn load_value(&mut self, account: Address, slot: U256, length: usize) -> Result<Bytes, PrecompileError> {
        if length == 0 {
            return Ok(Bytes::new());
        }
        let head = self.load(account, slot)?;
        if length <= slots::INLINE_BYTES_MAX {
            return Ok(head.to_be_bytes::<32>().into_iter().take(length).collect());
        }
        self.content(B256::from(head))
    }
}
