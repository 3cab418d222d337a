//! [`Frame`]: the execution context of one precompile call.
use super::{
    PrecompileError, PrecompileHost,
    prices::words,
    slots::{INLINE_BYTES_MAX, STORED_BYTES_MAX, left_aligned, long_words, offset, stored_head, stored_length, word},
};
use alloy_primitives::{Address, B256, Bytes, LogData, U256, keccak256};
use alloy_sol_types::{SolCall, SolEvent, abi::AbiDecoderConfig};
use pervade_attestation::SignatureCache;
use pervade_chainspec::PervadeConfig;
use pervade_contracts::{IPrecompile, Rules, SigningDomain};

/// The arguments of a precompile call and the block in which it executes.
#[derive(Debug, Clone, Copy)]
pub struct PrecompileCall<'a> {
    /// The chain's configuration.
    pub chain: &'a PervadeConfig,
    /// The rules of the block's protocol version.
    pub rules: &'static Rules,
    /// The domain of the signatures that devices and gateways make for this chain.
    pub domain: SigningDomain,
    /// The address of the precompile.
    pub address: Address,
    /// `msg.sender`.
    pub caller: Address,
    /// `tx.origin`.
    pub origin: Address,
    /// `msg.value` in wei.
    pub value: U256,
    /// The calldata.
    pub input: &'a [u8],
    /// Whether the call is static and therefore must not write.
    pub is_static: bool,
    /// Whether the precompile is the callee. This is false for DELEGATECALL and CALLCODE.
    pub is_direct: bool,
    /// The block number.
    pub block_number: u64,
    /// The hash of the block whose final state a query or `eth_call` reads. It is `None` while a block is executed.
    pub head_hash: Option<B256>,
    /// The block timestamp in Unix seconds.
    pub block_timestamp: u64,
    /// The block's base fee in wei per gas.
    pub base_fee: u64,
    /// The account that receives the block's fees.
    pub beneficiary: Address,
}

impl<'a> PrecompileCall<'a> {
    /// Creates a direct call from the zero address in block 0, under the rules with which the chain starts.
    pub fn new(chain: &'a PervadeConfig, address: Address, input: &'a [u8]) -> Self {
        Self {
            chain,
            rules: chain.initial_rules(),
            domain: SigningDomain::default(),
            address,
            caller: Address::ZERO,
            origin: Address::ZERO,
            value: U256::ZERO,
            input,
            is_static: false,
            is_direct: true,
            block_number: 0,
            head_hash: None,
            block_timestamp: 0,
            base_fee: 0,
            beneficiary: Address::ZERO,
        }
    }
}

/// The state mutability of a precompile function.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// A `view` or `pure` function. It accepts any kind of call, but no value.
    View,
    /// A function that writes. It accepts only CALL, and no value.
    Write,
    /// A function that writes and accepts value. It accepts only CALL.
    Payable,
}

/// One precompile call, together with the host that provides its gas and state.
pub struct Frame<'a> {
    call: PrecompileCall<'a>,
    host: &'a mut dyn PrecompileHost,
}

impl<'a> Frame<'a> {
    /// Creates a frame that executes `call` on `host`.
    pub fn new(call: PrecompileCall<'a>, host: &'a mut dyn PrecompileHost) -> Self {
        Self { call, host }
    }

    /// Returns the call's arguments and block context.
    pub const fn call(&self) -> &PrecompileCall<'a> {
        &self.call
    }

    /// Returns the rules of the block's protocol version.
    pub const fn rules(&self) -> &'static Rules {
        self.call.rules
    }

    /// Charges the base price of a call and returns the function selector.
    ///
    /// # Errors
    /// Returns an error if the gas does not cover the base price or the calldata is shorter than four bytes.
    pub fn selector(&mut self) -> Result<[u8; 4], PrecompileError> {
        self.charge(self.rules().gas.call)?;
        let selector = self.call.input.first_chunk::<4>().copied();
        selector.ok_or_else(|| PrecompileError::custom(&IPrecompile::MissingSelector {}))
    }

    /// Like [`Self::selector`], but only accepts the functions that `precompile` has in the block's protocol version.
    pub(crate) fn active_selector(&mut self, precompile: Address) -> Result<[u8; 4], PrecompileError> {
        let selector = self.selector()?;
        if self.rules().has_function(precompile, selector) { Ok(selector) } else { Err(self.unknown_function()) }
    }

    /// Returns the revert for a selector that the precompile does not have.
    pub fn unknown_function(&self) -> PrecompileError {
        let selector = self.call.input.first_chunk::<4>().copied().unwrap_or_default();
        PrecompileError::custom(&IPrecompile::UnknownFunction { selector: selector.into() })
    }

    /// Executes one ABI function: checks `access`, decodes the arguments, runs `body` and encodes its result.
    ///
    /// Decoding and encoding are charged per word.
    ///
    /// # Errors
    /// Returns an error if `access` forbids the call, the arguments are malformed, or `body` fails.
    pub fn dispatch<C: SolCall>(
        &mut self,
        access: Access,
        body: impl FnOnce(&mut Self, C) -> Result<C::Return, PrecompileError>,
    ) -> Result<Bytes, PrecompileError> {
        self.guard(access)?;
        let arguments = self.call.input.get(4..).unwrap_or_default();
        self.charge_words(arguments.len(), self.rules().gas.abi_word)?;
        let output = body(self, decode::<C>(arguments)?)?;
        let encoded = C::abi_encode_returns(&output);
        self.charge_words(encoded.len(), self.rules().gas.abi_word)?;
        Ok(encoded.into())
    }

    fn guard(&self, access: Access) -> Result<(), PrecompileError> {
        if access != Access::View && self.call.is_static {
            return Err(PrecompileError::custom(&IPrecompile::WriteInStaticCall {}));
        }
        if access != Access::View && !self.call.is_direct {
            return Err(PrecompileError::custom(&IPrecompile::WriteInDelegateCall {}));
        }
        if access != Access::Payable && self.call.is_direct && !self.call.value.is_zero() {
            return Err(PrecompileError::custom(&IPrecompile::NotPayable {}));
        }
        Ok(())
    }

    /// Charges gas. Call this before doing the work that it pays for.
    pub fn charge(&mut self, gas: u64) -> Result<(), PrecompileError> {
        self.host.charge(gas)
    }

    /// Returns the remaining gas.
    pub fn gas_left(&self) -> u64 {
        self.host.gas_left()
    }

    /// Returns the gas that the call has used so far, minus the storage refunds that it has earned.
    pub fn gas_spent(&self) -> u64 {
        self.host.gas_spent()
    }

    /// Returns whether the transaction itself makes the call, rather than a contract.
    pub fn is_top_level(&self) -> bool {
        self.host.is_top_level()
    }

    /// Moves the rest of the call to a separate meter if possible. See [`PrecompileHost::detach_gas`].
    pub fn detach_gas(&mut self) -> bool {
        self.host.detach_gas()
    }

    /// Returns to the caller's meter. See [`PrecompileHost::attach_gas`].
    pub fn attach_gas(&mut self) -> Result<(), PrecompileError> {
        self.host.attach_gas()
    }

    /// Charges the caller, even after [`Self::detach_gas`].
    pub(crate) fn charge_caller(&mut self, gas: u64) -> Result<(), PrecompileError> {
        self.host.charge_caller(gas)
    }

    /// Returns whether a time in Unix milliseconds is the block's, and so presumably depends on the block.
    pub(crate) const fn is_block_time(&self, time_ms: u64) -> bool {
        time_ms == self.call.block_timestamp.saturating_mul(1_000)
    }

    /// Makes a gas estimate allow for `slots` more new slots, which the call may write in another second.
    pub(crate) fn add_headroom(&mut self, slots: u64) {
        let gas = self.new_slots_gas(slots);
        self.host.add_headroom(gas);
    }

    /// Runs `write`, whose gas depends on the second, and makes a gas estimate allow for its worst case: `slots_max`
    /// new slots.
    pub(crate) fn with_headroom(
        &mut self,
        slots_max: u64,
        write: impl FnOnce(&mut Self) -> Result<(), PrecompileError>,
    ) -> Result<(), PrecompileError> {
        let gas_before = self.gas_left();
        write(self)?;
        let used = gas_before.saturating_sub(self.gas_left());
        let unused = self.new_slots_gas(slots_max).saturating_sub(used);
        self.host.add_headroom(unused);
        Ok(())
    }

    /// Returns the gas for reading and setting cold slots, each of which is located by two hashes of two words.
    fn new_slots_gas(&self, slots: u64) -> u64 {
        let gas = &self.rules().gas;
        let hashes = gas.keccak.saturating_add(gas.keccak_word.saturating_mul(2)).saturating_mul(2);
        gas.cold_slot.saturating_add(gas.slot_set).saturating_add(hashes).saturating_mul(slots)
    }

    /// Returns [`PrecompileHost::signature_cache`].
    pub(crate) fn signature_cache(&self) -> Option<&dyn SignatureCache> {
        self.host.signature_cache()
    }

    /// Calls [`PrecompileHost::reserve_slots`].
    pub(crate) fn reserve_slots(&mut self, account: Address, slots: usize) {
        self.host.reserve_slots(account, slots);
    }

    /// Reads a storage slot of a precompile's account.
    pub fn load(&mut self, account: Address, slot: U256) -> Result<U256, PrecompileError> {
        self.host.load(account, slot)
    }

    /// Writes a storage slot of a precompile's account.
    pub fn store(&mut self, account: Address, slot: U256, value: U256) -> Result<(), PrecompileError> {
        self.host.store(account, slot, value)
    }

    /// Emits an event from a precompile's account.
    pub fn emit<E: SolEvent>(&mut self, account: Address, event: &E) -> Result<(), PrecompileError> {
        self.log(account, event.encode_log_data())
    }

    /// Emits an encoded event from a precompile's account.
    pub(crate) fn log(&mut self, account: Address, log: LogData) -> Result<(), PrecompileError> {
        let (topics, data) = log.split();
        self.host.log(account, topics, data)
    }

    /// Returns an account's balance in wei.
    pub fn balance(&mut self, account: Address) -> Result<U256, PrecompileError> {
        self.host.balance(account)
    }

    /// Returns whether an account has code.
    pub fn has_code(&mut self, account: Address) -> Result<bool, PrecompileError> {
        Ok(!self.host.code_hash(account)?.is_zero())
    }

    /// Transfers wei from a precompile's account without running the recipient's code.
    pub fn transfer(&mut self, from: Address, to: Address, wei: U256) -> Result<(), PrecompileError> {
        self.host.transfer(from, to, wei)
    }

    /// Reads a blob that [`Self::keep_content`] stored. `hash` must have been read from a storage slot.
    pub fn content(&mut self, hash: B256) -> Result<Bytes, PrecompileError> {
        self.host.content(hash)
    }

    /// Stores a blob and returns its keccak256 hash.
    ///
    /// The blob is persisted only if a storage slot of a precompile holds the hash when the transaction ends.
    pub fn keep_content(&mut self, content: impl Into<Bytes>) -> Result<B256, PrecompileError> {
        self.host.keep_content(content.into())
    }

    /// Charges `gas_per_word` for each word that `bytes` bytes occupy.
    pub fn charge_words(&mut self, bytes: usize, gas_per_word: u64) -> Result<(), PrecompileError> {
        self.charge(words(bytes).saturating_mul(gas_per_word))
    }

    /// Computes a Keccak-256 hash and charges for it.
    pub fn keccak(&mut self, bytes: &[u8]) -> Result<B256, PrecompileError> {
        self.charge_keccak(bytes.len())?;
        Ok(keccak256(bytes))
    }

    /// Like [`Self::keccak`], for a hash that locates state and that the host may therefore remember.
    pub(crate) fn key(&mut self, preimage: &[u8]) -> Result<B256, PrecompileError> {
        self.charge_keccak(preimage.len())?;
        Ok(self.prepaid_key(preimage))
    }

    /// Like [`Self::key`], for a caller that has charged for the hash.
    pub(crate) fn prepaid_key(&mut self, preimage: &[u8]) -> B256 {
        self.host.hash_key(preimage)
    }

    fn charge_keccak(&mut self, bytes: usize) -> Result<(), PrecompileError> {
        self.charge(self.rules().gas.keccak)?;
        self.charge_words(bytes, self.rules().gas.keccak_word)
    }

    /// Returns the slot of a mapping's value.
    ///
    /// Shorter keys must be padded as in Solidity: numbers and addresses on the left, `bytesN` on the right.
    pub fn mapping(&mut self, slot: U256, key: B256) -> Result<U256, PrecompileError> {
        let mut preimage = [0; 64];
        let (left, right) = preimage.split_at_mut(32);
        left.copy_from_slice(key.as_slice());
        right.copy_from_slice(&slot.to_be_bytes::<32>());
        Ok(word(self.key(&preimage)?))
    }

    /// Returns the slot of a mapping's value for a numeric key.
    pub fn mapping_of(&mut self, slot: U256, key: U256) -> Result<U256, PrecompileError> {
        self.mapping(slot, B256::from(key))
    }

    /// Returns the slot of a mapping's value for an address key.
    pub fn mapping_of_account(&mut self, slot: U256, key: Address) -> Result<U256, PrecompileError> {
        self.mapping(slot, key.into_word())
    }

    /// Returns the slot of the first element of a dynamic array, or of the first word of a long `bytes` value.
    pub fn elements(&mut self, slot: U256) -> Result<U256, PrecompileError> {
        Ok(word(self.key(&slot.to_be_bytes::<32>())?))
    }

    /// Reads a `bytes` or `string` value. For blobs, see [`Self::load_value`].
    pub fn load_bytes(&mut self, account: Address, slot: U256) -> Result<Vec<u8>, PrecompileError> {
        let head = self.load(account, slot)?;
        let length = stored_length(head);
        if length <= INLINE_BYTES_MAX {
            return Ok(head.to_be_bytes::<32>().into_iter().take(length).collect());
        }
        let first = self.elements(slot)?;
        let mut bytes = Vec::with_capacity(length.min(STORED_BYTES_MAX));
        for index in 0..words(length) {
            bytes.extend(self.load(account, offset(first, index))?.to_be_bytes::<32>());
        }
        bytes.truncate(length);
        Ok(bytes)
    }

    /// Writes a `bytes` or `string` value, and clears the surplus words of a longer previous value.
    pub fn store_bytes(&mut self, account: Address, slot: U256, bytes: &[u8]) -> Result<(), PrecompileError> {
        let words_before = long_words(stored_length(self.load(account, slot)?));
        let words_after = long_words(bytes.len());
        self.store(account, slot, stored_head(bytes))?;
        if words_before.max(words_after) == 0 {
            return Ok(());
        }
        let first = self.elements(slot)?;
        if words_after > 0 {
            for (index, chunk) in (0u64..).zip(bytes.chunks(32)) {
                self.store(account, offset(first, index), left_aligned(chunk))?;
            }
        }
        for index in words_after..words_before {
            self.store(account, offset(first, index), U256::ZERO)?;
        }
        Ok(())
    }

    /// Writes a value to a slot. The caller must store its length.
    ///
    /// ```text
    /// 0 to 31 bytes      left-aligned in the slot, like a bytesN
    /// 32 bytes and more  the keccak256 hash in the slot, and the value in the blob table
    /// ```
    ///
    /// The blob table is content-addressed and immutable. A blob is retained as long as a slot in any retained state refers
    /// to it. It is persisted only if a slot holds its hash at the end of the block, so the blobs of a reverted call are
    /// discarded. Code that writes a hash to a slot must therefore store the blob in the same block. Copying a hash from
    /// another slot is not enough.
    pub fn store_value(&mut self, account: Address, slot: U256, value: &[u8]) -> Result<(), PrecompileError> {
        let head = match value.len() <= INLINE_BYTES_MAX {
            true => left_aligned(value),
            false => word(self.keep_content(Bytes::copy_from_slice(value))?),
        };
        self.store(account, slot, head)
    }

    /// Reads a value of the given length that [`Self::store_value`] wrote.
    pub fn load_value(&mut self, account: Address, slot: U256, length: usize) -> Result<Bytes, PrecompileError> {
        if length == 0 {
            return Ok(Bytes::new());
        }
        let head = self.load(account, slot)?;
        if length <= INLINE_BYTES_MAX {
            return Ok(head.to_be_bytes::<32>().into_iter().take(length).collect());
        }
        self.content(B256::from(head))
    }
}

/// Decodes arguments strictly. Overlapping offsets could expand a short input to gigabytes, and dirty padding has no
/// defined meaning.
pub(super) fn decode<C: SolCall>(arguments: &[u8]) -> Result<C, PrecompileError> {
    let config = AbiDecoderConfig::new().strict(true).validate_allow_trailing_bytes(true);
    C::abi_decode_raw_with_config(arguments, config).map_err(|error| {
        let malformed = IPrecompile::MalformedArguments { selector: C::SELECTOR.into() };
        PrecompileError::with_diagnostic(&malformed, format_args!("{}: {error}", C::SIGNATURE))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::counting_host::CountingHost;

    #[test]
    fn storing_bytes_writes_each_old_or_new_word_once() {
        let mut host = CountingHost::new();
        // The head slot, and one slot for each word of the longer of the old and the new value, unless it is inline.
        for (length, stores) in [(31, 1), (32, 2), (65, 4), (31, 4), (1, 1)] {
            let usage = host.measure(|frame| frame.store_bytes(Address::ZERO, U256::ZERO, &vec![1; length]));
            assert_eq!(usage.stores, stores, "{length}");
        }
    }
}
