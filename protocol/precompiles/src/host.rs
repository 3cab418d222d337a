//! [`PrecompileHost`]: the interface between a precompile and the EVM.
use super::PrecompileError;
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use pervade_attestation::SignatureCache;

/// The gas, storage, balances, logs and blobs that a precompile can access. Every method charges its gas before it does
/// any work, at the prices of the protocol version.
pub trait PrecompileHost {
    /// Charges gas. Call this before doing the work that it pays for.
    fn charge(&mut self, gas: u64) -> Result<(), PrecompileError>;
    /// Returns the remaining gas.
    fn gas_left(&self) -> u64;
    /// Returns the gas that the call has used so far, minus the storage refunds that it has earned.
    fn gas_spent(&self) -> u64;
    /// Returns whether the transaction itself makes the call, rather than a contract.
    fn is_top_level(&self) -> bool;
    /// Moves the rest of the call to a separate meter without a limit. The sender neither pays for its gas nor receives
    /// its refunds, so the precompile must bound the remaining work. A block does not count the work of a call that
    /// fails, so the precompile may fail only while that work is in proportion to the gas that the sender then loses.
    ///
    /// Returns `false` and does nothing if a contract made the call, because it could revert the unpaid work.
    fn detach_gas(&mut self) -> bool;
    /// Undoes [`Self::detach_gas`], and charges the caller for the gas that was used since.
    fn attach_gas(&mut self) -> Result<(), PrecompileError>;
    /// Charges the caller, even after [`Self::detach_gas`].
    fn charge_caller(&mut self, gas: u64) -> Result<(), PrecompileError> {
        self.charge(gas)
    }
    /// Notes that the call could need `gas` more in another second. Only a gas estimate includes it, and the call itself
    /// cannot observe it.
    fn add_headroom(&mut self, _gas: u64) {}
    /// Returns the cache of devices' keys and signatures, if the host has one. The call cannot observe it.
    fn signature_cache(&self) -> Option<&dyn SignatureCache> {
        None
    }
    /// Returns the Keccak-256 hash of a key that later calls are likely to hash again. It charges nothing.
    fn hash_key(&mut self, preimage: &[u8]) -> B256 {
        keccak256(preimage)
    }
    /// Announces that the call may access `slots` more slots of an account. The call cannot observe the effect.
    fn reserve_slots(&mut self, _account: Address, _slots: usize) {}
    /// Reads a storage slot of a precompile's account.
    fn load(&mut self, account: Address, slot: U256) -> Result<U256, PrecompileError>;
    /// Writes a storage slot of a precompile's account.
    fn store(&mut self, account: Address, slot: U256, value: U256) -> Result<(), PrecompileError>;
    /// Emits a log from a precompile's account.
    fn log(&mut self, account: Address, topics: Vec<B256>, data: Bytes) -> Result<(), PrecompileError>;
    /// Returns an account's balance in wei.
    fn balance(&mut self, account: Address) -> Result<U256, PrecompileError>;
    /// Returns an account's code hash, or zero if it has no code.
    fn code_hash(&mut self, account: Address) -> Result<B256, PrecompileError>;
    /// Transfers wei from a precompile's account. The recipient's code does not run.
    fn transfer(&mut self, from: Address, to: Address, wei: U256) -> Result<(), PrecompileError>;
    /// Reads a blob that [`Self::keep_content`] stored. `hash` must come from a storage slot, which guarantees that
    /// every node has the blob.
    fn content(&mut self, hash: B256) -> Result<Bytes, PrecompileError>;
    /// Stores a blob and returns its keccak256 hash. The blob is discarded unless a storage slot of a precompile holds
    /// the hash when the transaction ends.
    fn keep_content(&mut self, content: Bytes) -> Result<B256, PrecompileError>;
}
