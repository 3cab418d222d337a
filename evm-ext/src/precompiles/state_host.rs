//! [`StateHost`]: the host for protocol steps between transactions and for queries outside of execution. It charges no
//! gas and writes directly to the block's state. Its work only counts toward the limits of an RPC request.
use super::{key_memo::KeyHasher, state_error};
use crate::{
    call::STEP_GAS,
    state::{BlockState, StateError},
    version::active_rules,
};
use alloy_primitives::{Address, B256, Bytes, U256};
use pervade_chainspec::ChainSpec;
use pervade_contracts::IPrecompile;
use pervade_precompiles::{Frame, PrecompileCall, PrecompileError, PrecompileHost};
use pervade_storage::{StateReader, StorageError};

/// The maximum number of slots that one protocol step may read, which is ten times what a full block needs.
const LOADS_MAX: u64 = 1 << 20;

pub(crate) struct StateHost<'a, R> {
    state: &'a mut BlockState<R>,
    loads_left: u64,
    keys: KeyHasher,
    /// Whether logs are discarded. Otherwise, emitting one is an error, because there is no receipt to store it in.
    pub(crate) drop_logs: bool,
}

impl<'a, R: StateReader> StateHost<'a, R> {
    pub(crate) fn new(state: &'a mut BlockState<R>) -> Self {
        Self { keys: KeyHasher::for_state(state), state, loads_left: LOADS_MAX, drop_logs: false }
    }
}

/// The block in which a protocol step or query runs.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct StepBlock {
    pub(crate) number: u64,
    /// The timestamp, in Unix seconds.
    pub(crate) timestamp: u64,
    /// The base fee, in wei per gas.
    pub(crate) base_fee: u64,
    /// The account that receives the block's fees.
    pub(crate) beneficiary: Address,
    /// The block's hash, if the block is complete and the query needs it.
    pub(crate) hash: Option<B256>,
}

impl StepBlock {
    /// Returns the block with this number, for queries that depend on neither time nor base fee.
    pub(crate) fn at(number: u64) -> Self {
        Self { number, ..Self::default() }
    }
}

/// Runs a protocol step or a query on behalf of a precompile, outside of any transaction.
///
/// # Errors
/// Returns an error if the state cannot be read, or if the step reverts, which indicates a bug or a corrupt state.
pub(crate) fn protocol_step<R: StateReader, T>(
    spec: &ChainSpec,
    state: &mut BlockState<R>,
    precompile: Address,
    block: StepBlock,
    body: impl FnOnce(&mut Frame<'_>) -> Result<T, PrecompileError>,
) -> Result<T, StateError> {
    let corrupt = |reason: String| StateError(StorageError::Corrupt { column: "slots", reason });
    let chain = spec.pervade().ok_or_else(|| corrupt("the chain has no precompiles".to_owned()))?;
    let call = PrecompileCall {
        rules: active_rules(spec, state, block.number)?,
        domain: spec.signing_domain(),
        block_number: block.number,
        head_hash: block.hash,
        block_timestamp: block.timestamp,
        base_fee: block.base_fee,
        beneficiary: block.beneficiary,
        ..PrecompileCall::new(chain, precompile, &[])
    };
    body(&mut Frame::new(call, &mut StateHost::new(state))).map_err(|error| match error {
        PrecompileError::State(error) => state_error(error),
        other => corrupt(format!("precompile {precompile}: {other}")),
    })
}

impl<R: StateReader> PrecompileHost for StateHost<'_, R> {
    fn charge(&mut self, gas: u64) -> Result<(), PrecompileError> {
        Ok(self.state.limits.use_system_gas(gas)?)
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

    fn hash_key(&mut self, preimage: &[u8]) -> B256 {
        self.keys.hash(preimage)
    }

    fn load(&mut self, account: Address, slot: U256) -> Result<U256, PrecompileError> {
        self.charge(STEP_GAS)?;
        let left = self.loads_left.checked_sub(1);
        self.loads_left =
            left.ok_or_else(|| PrecompileError::internal("a step of the protocol reads too much state"))?;
        Ok(self.state.slot(account, slot)?)
    }

    fn store(&mut self, account: Address, slot: U256, value: U256) -> Result<(), PrecompileError> {
        self.charge(STEP_GAS)?;
        Ok(self.state.set_slot(account, slot, value)?)
    }

    fn log(&mut self, _account: Address, _topics: Vec<B256>, _data: Bytes) -> Result<(), PrecompileError> {
        if self.drop_logs {
            return Ok(());
        }
        Err(PrecompileError::internal("no logs outside of transactions"))
    }

    fn balance(&mut self, account: Address) -> Result<U256, PrecompileError> {
        self.charge(STEP_GAS)?;
        Ok(self.state.account(account)?.map_or(U256::ZERO, |account| account.balance))
    }

    fn code_hash(&mut self, account: Address) -> Result<B256, PrecompileError> {
        self.charge(STEP_GAS)?;
        let account = self.state.account(account)?.filter(|account| !account.is_empty_code_hash());
        Ok(account.map_or(B256::ZERO, |account| account.code_hash))
    }

    fn transfer(&mut self, from: Address, to: Address, wei: U256) -> Result<(), PrecompileError> {
        let left = self.balance(from)?.checked_sub(wei);
        let left = left.ok_or_else(|| PrecompileError::custom(&IPrecompile::TransferFailed {}))?;
        self.state.drain_balance(from)?;
        self.state.add_balance(from, left, true)?;
        Ok(self.state.add_balance(to, wei, true)?)
    }

    fn content(&mut self, hash: B256) -> Result<Bytes, PrecompileError> {
        let content = self.state.content(hash)?;
        self.charge(STEP_GAS.saturating_add(content.len() as u64))?;
        Ok(content)
    }

    fn keep_content(&mut self, content: Bytes) -> Result<B256, PrecompileError> {
        Ok(self.state.keep_content(content))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_utils::MemoryState;

    #[test]
    fn step_reads_a_limited_number_of_slots() {
        let mut state = BlockState::new(MemoryState::default().with(Address::ZERO, 1, 0, &[]));
        let mut host = StateHost { loads_left: 2, ..StateHost::new(&mut state) };
        assert_eq!([U256::ZERO; 3].map(|slot| host.load(Address::ZERO, slot).is_ok()), [true, true, false]);
    }

    #[test]
    fn log_is_an_error_unless_logs_are_dropped() {
        let mut state = BlockState::new(MemoryState::default());
        let mut host = StateHost::new(&mut state);
        assert!(host.log(Address::ZERO, Vec::new(), Bytes::new()).is_err());
        host.drop_logs = true;
        assert!(host.log(Address::ZERO, Vec::new(), Bytes::new()).is_ok());
    }
}
