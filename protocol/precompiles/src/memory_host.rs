//! [`MemoryHost`]: an in-memory host for unit tests. It charges no gas and treats every account as a contract.
use crate::{Frame, Precompile, PrecompileCall, PrecompileError, PrecompileHost};
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use pervade_chainspec::PervadeConfig;
use std::collections::BTreeMap;

/// The block timestamp in Unix seconds.
pub(crate) const NOW: u64 = 1_700_000_000;

pub(crate) struct MemoryHost {
    chain: PervadeConfig,
    slots: BTreeMap<(Address, U256), U256>,
    content: BTreeMap<B256, Bytes>,
    /// The previous values of the slots that the current call wrote, in the order of the writes.
    before: Vec<((Address, U256), U256)>,
    /// The topics and data of the last call's logs.
    pub(crate) logs: Vec<(Vec<B256>, Bytes)>,
}

impl MemoryHost {
    pub(crate) fn new(chain: PervadeConfig) -> Self {
        Self { chain, slots: BTreeMap::new(), content: BTreeMap::new(), before: Vec::new(), logs: Vec::new() }
    }

    /// Runs `body` as the precompile at `account`.
    pub(crate) fn run<T>(
        &mut self,
        account: Address,
        body: impl FnOnce(&mut Frame<'_>) -> Result<T, PrecompileError>,
    ) -> Result<T, PrecompileError> {
        self.run_in(account, |call| call, body)
    }

    /// Runs `body` like [`Self::run`], after applying `change` to the call.
    pub(crate) fn run_in<T>(
        &mut self,
        account: Address,
        change: impl FnOnce(PrecompileCall<'_>) -> PrecompileCall<'_>,
        body: impl FnOnce(&mut Frame<'_>) -> Result<T, PrecompileError>,
    ) -> Result<T, PrecompileError> {
        let chain = self.chain.clone();
        let call =
            PrecompileCall { block_number: 1, block_timestamp: NOW, ..PrecompileCall::new(&chain, account, &[]) };
        body(&mut Frame::new(change(call), self))
    }

    /// Calls a precompile from an account at a Unix time. The writes of a failed call are rolled back.
    pub(crate) fn call(
        &mut self,
        address: Address,
        precompile: &dyn Precompile,
        caller: Address,
        now: u64,
        input: &[u8],
    ) -> Result<Bytes, PrecompileError> {
        self.before.clear();
        self.logs.clear();
        let chain = self.chain.clone();
        let call = PrecompileCall {
            caller,
            origin: caller,
            block_number: 1,
            head_hash: Some(B256::repeat_byte(0xb1)),
            block_timestamp: now,
            ..PrecompileCall::new(&chain, address, input)
        };
        let result = precompile.call(&mut Frame::new(call, self));
        if result.is_err() {
            self.logs.clear();
            while let Some((slot, value)) = self.before.pop() {
                self.slots.insert(slot, value);
            }
        }
        result
    }

    /// Returns whether no slot has ever been written.
    pub(crate) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }
}

impl PrecompileHost for MemoryHost {
    fn charge(&mut self, _: u64) -> Result<(), PrecompileError> {
        Ok(())
    }

    fn gas_left(&self) -> u64 {
        u64::MAX
    }

    fn gas_spent(&self) -> u64 {
        0
    }

    fn is_top_level(&self) -> bool {
        true
    }

    fn detach_gas(&mut self) -> bool {
        true
    }

    fn attach_gas(&mut self) -> Result<(), PrecompileError> {
        Ok(())
    }

    fn load(&mut self, account: Address, slot: U256) -> Result<U256, PrecompileError> {
        Ok(self.slots.get(&(account, slot)).copied().unwrap_or_default())
    }

    fn store(&mut self, account: Address, slot: U256, value: U256) -> Result<(), PrecompileError> {
        let before = self.slots.insert((account, slot), value).unwrap_or_default();
        self.before.push(((account, slot), before));
        Ok(())
    }

    fn log(&mut self, _: Address, topics: Vec<B256>, data: Bytes) -> Result<(), PrecompileError> {
        self.logs.push((topics, data));
        Ok(())
    }

    fn balance(&mut self, _: Address) -> Result<U256, PrecompileError> {
        Ok(U256::ZERO)
    }

    fn code_hash(&mut self, _: Address) -> Result<B256, PrecompileError> {
        Ok(B256::repeat_byte(1))
    }

    fn transfer(&mut self, _: Address, _: Address, _: U256) -> Result<(), PrecompileError> {
        Err(PrecompileError::internal("the test host has no balances"))
    }

    fn content(&mut self, hash: B256) -> Result<Bytes, PrecompileError> {
        self.content.get(&hash).cloned().ok_or_else(|| PrecompileError::internal(format!("blob {hash} is missing")))
    }

    fn keep_content(&mut self, content: Bytes) -> Result<B256, PrecompileError> {
        let hash = keccak256(&content);
        self.content.insert(hash, content);
        Ok(hash)
    }
}
