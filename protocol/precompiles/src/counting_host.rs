//! [`CountingHost`]: a host for unit tests of costs. Each access to a slot costs gas, so their number is a consensus
//! rule.
use crate::{Frame, PrecompileCall, PrecompileError, PrecompileHost, memory_host::MemoryHost};
use alloy_primitives::{Address, B256, Bytes, U256};
use pervade_chainspec::PervadeConfig;

type Result<T> = std::result::Result<T, PrecompileError>;

#[derive(Clone, Copy, Default)]
pub(crate) struct Usage {
    /// The gas that the precompile has charged itself. It excludes slots, blobs and logs.
    pub(crate) gas: u64,
    pub(crate) loads: usize,
    pub(crate) stores: usize,
}

pub(crate) struct CountingHost {
    pub(crate) chain: PervadeConfig,
    /// The usage of the last run.
    pub(crate) usage: Usage,
    state: MemoryHost,
}

impl CountingHost {
    pub(crate) fn new() -> Self {
        let chain = PervadeConfig::new(Vec::new(), 30_000_000);
        Self { state: MemoryHost::new(chain.clone()), chain, usage: Usage::default() }
    }

    /// Runs `body` in block 0. It must succeed.
    #[track_caller]
    pub(crate) fn run<T>(&mut self, body: impl FnOnce(&mut Frame<'_>) -> Result<T>) -> T {
        let chain = self.chain.clone();
        self.usage = Usage::default();
        body(&mut Frame::new(PrecompileCall::new(&chain, Address::ZERO, &[]), self)).unwrap()
    }

    /// Like [`Self::run`], but returns the usage.
    #[track_caller]
    pub(crate) fn measure<T>(&mut self, body: impl FnOnce(&mut Frame<'_>) -> Result<T>) -> Usage {
        self.run(body);
        self.usage
    }
}

impl PrecompileHost for CountingHost {
    fn charge(&mut self, gas: u64) -> Result<()> {
        self.usage.gas += gas;
        Ok(())
    }

    fn load(&mut self, account: Address, slot: U256) -> Result<U256> {
        self.usage.loads += 1;
        self.state.load(account, slot)
    }

    fn store(&mut self, account: Address, slot: U256, value: U256) -> Result<()> {
        self.usage.stores += 1;
        self.state.store(account, slot, value)
    }

    fn gas_left(&self) -> u64 {
        self.state.gas_left()
    }

    fn gas_spent(&self) -> u64 {
        self.usage.gas
    }

    fn is_top_level(&self) -> bool {
        self.state.is_top_level()
    }

    fn detach_gas(&mut self) -> bool {
        self.state.detach_gas()
    }

    fn attach_gas(&mut self) -> Result<()> {
        self.state.attach_gas()
    }

    fn log(&mut self, account: Address, topics: Vec<B256>, data: Bytes) -> Result<()> {
        self.state.log(account, topics, data)
    }

    fn balance(&mut self, account: Address) -> Result<U256> {
        self.state.balance(account)
    }

    fn code_hash(&mut self, account: Address) -> Result<B256> {
        self.state.code_hash(account)
    }

    fn transfer(&mut self, from: Address, to: Address, wei: U256) -> Result<()> {
        self.state.transfer(from, to, wei)
    }

    fn content(&mut self, hash: B256) -> Result<Bytes> {
        self.state.content(hash)
    }

    fn keep_content(&mut self, content: Bytes) -> Result<B256> {
        self.state.keep_content(content)
    }
}
