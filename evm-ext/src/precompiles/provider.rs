//! The precompile provider for revm, which combines the fork's Ethereum precompiles with Pervade's.
use super::{journal_host::JournalHost, state_error};
use crate::{
    call::Exceeded,
    context::PervadeContext,
    delegation,
    queries::governance::fork_time_in,
    state::{BlockState, StateError},
    version::active_rules,
};
use alloy_primitives::{Address, Bytes};
use pervade_chainspec::{BlockForks, ChainSpec, PervadeConfig, Rules};
use pervade_contracts::SigningDomain;
use pervade_precompiles::{Frame, IMPLEMENTED, Precompile, PrecompileCall, PrecompileError};
use pervade_storage::StateReader;
use revm::{
    context_interface::{Block, ContextTr, LocalContextTr},
    handler::{EthPrecompiles, PrecompileProvider},
    interpreter::{CallInput, CallInputs, InstructionResult, InterpreterResult},
    primitives::{AddressSet, hardfork::SpecId},
};
use std::{fmt, sync::Arc};

/// The Pervade precompiles that are active in a block.
#[derive(Clone, Default)]
pub struct PrecompileSet {
    /// The chain's configuration, or `None` if this is not a Pervade chain and the set is empty.
    chain: Option<Arc<PervadeConfig>>,
    rules: &'static Rules,
    by_address: Vec<(Address, &'static dyn Precompile)>,
}

impl PrecompileSet {
    /// Creates a set of the given precompiles for a chain with this configuration.
    pub fn new(
        chain: Arc<PervadeConfig>,
        precompiles: impl IntoIterator<Item = (Address, &'static dyn Precompile)>,
    ) -> Self {
        Self { rules: chain.initial_rules(), chain: Some(chain), by_address: precompiles.into_iter().collect() }
    }

    /// Returns the precompiles that the genesis file or a governance vote has activated by this block. `state` is the
    /// block's state.
    pub(crate) fn active<R: StateReader>(
        spec: &ChainSpec,
        forks: &BlockForks<'_>,
        state: &mut BlockState<R>,
    ) -> Result<Self, StateError> {
        let Some(chain) = spec.pervade_shared() else { return Ok(Self::default()) };
        let mut by_address = Vec::new();
        for (address, precompile) in IMPLEMENTED.iter().copied() {
            let mut active = chain.precompile_active(address, forks.number, forks.timestamp);
            if !active {
                let voted = fork_time_in(spec, state, address, forks.number)?;
                active = voted.is_some_and(|time| forks.timestamp >= time);
            }
            if active {
                by_address.push((address, precompile));
            }
        }
        Ok(Self { chain: Some(chain), rules: active_rules(spec, state, forks.number)?, by_address })
    }

    fn get(&self, address: Address) -> Option<(&PervadeConfig, &'static dyn Precompile)> {
        let (_, precompile) = self.by_address.iter().find(|(own, _)| *own == address)?;
        Some((self.chain.as_ref()?, *precompile))
    }

    fn addresses(&self) -> impl Iterator<Item = Address> {
        self.by_address.iter().map(|(address, _)| *address)
    }
}

impl fmt::Debug for PrecompileSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut addresses: Vec<_> = self.addresses().collect();
        addresses.sort_unstable();
        f.debug_tuple("PrecompileSet").field(&addresses).finish()
    }
}

/// Dispatches calls to the Ethereum and Pervade precompiles.
#[derive(Debug, Clone)]
pub struct Precompiles {
    ethereum: EthPrecompiles,
    own: PrecompileSet,
    /// The precompiles that state overrides have moved to another address, or disabled (`None`).
    moved: Vec<(Address, Option<Address>)>,
    /// The addresses of all precompiles, or `None` if there are only Ethereum's.
    warm: Option<AddressSet>,
}

impl Precompiles {
    pub(crate) fn new(spec: SpecId, own: PrecompileSet) -> Self {
        let mut precompiles = Self { ethereum: EthPrecompiles::new(spec), own, moved: Vec::new(), warm: None };
        precompiles.refresh();
        precompiles
    }

    /// Moves the precompile at `from` to `to`. Returns `false` if `from` is not a precompile.
    pub(crate) fn relocate(&mut self, from: Address, to: Address) -> bool {
        let known = self.ethereum.contains(&from) || self.own.get(from).is_some();
        if known {
            self.moved.push((from, Some(to)));
        }
        known
    }

    /// Disables a precompile whose account is overridden. As in geth, any override disables an Ethereum precompile. A
    /// Pervade precompile has storage that callers may want to override, so only a code override disables it.
    pub(crate) fn disable_if_overridden(&mut self, address: Address, has_code: bool) {
        if self.ethereum.contains(&address) || (has_code && self.own.get(address).is_some()) {
            self.moved.push((address, None));
        }
    }

    /// Returns the chain's configuration, or `None` if this is not a Pervade chain.
    pub(crate) fn chain(&self) -> Option<Arc<PervadeConfig>> {
        self.own.chain.clone()
    }

    /// Returns the rules of the block's protocol version.
    pub(crate) fn rules(&self) -> &'static Rules {
        self.own.rules
    }

    /// Returns whether a Pervade precompile is active at this address.
    pub(crate) fn is_active(&self, address: Address) -> bool {
        self.own.get(address).is_some()
    }

    fn refresh(&mut self) {
        if self.own.by_address.is_empty() {
            self.warm = None;
            return;
        }
        // As in geth, a moved precompile stays warm at its old address and is cold at its new one.
        let mut warm = self.ethereum.warm_addresses().clone();
        warm.extend(self.own.addresses());
        self.warm = Some(warm);
    }
}

impl<R: StateReader> PrecompileProvider<PervadeContext<R>> for Precompiles {
    type Output = InterpreterResult;

    fn set_spec(&mut self, spec: SpecId) -> bool {
        let changed = <EthPrecompiles as PrecompileProvider<PervadeContext<R>>>::set_spec(&mut self.ethereum, spec);
        if changed {
            self.refresh();
        }
        changed
    }

    fn run(
        &mut self,
        context: &mut PervadeContext<R>,
        inputs: &CallInputs,
    ) -> Result<Option<InterpreterResult>, String> {
        // Ethereum's precompiles cannot be interrupted, so every call counts with all of its gas before it starts.
        context.journaled_state.database.limits.tick(inputs.gas_limit).map_err(Exceeded::message)?;
        if self.moved.is_empty() && self.own.by_address.is_empty() {
            return self.ethereum.run(context, inputs);
        }
        if let Some(refusal) = delegation::refusal(context, inputs).map_err(|error| context.chain.fail(error))? {
            return Ok(Some(refusal));
        }
        let mut address = inputs.bytecode_address;
        // If several precompiles were moved to the same address, the last one wins.
        if let Some((from, _)) = self.moved.iter().rev().find(|(_, to)| *to == Some(address)) {
            address = *from;
        } else if self.moved.iter().any(|(from, _)| *from == address) {
            return Ok(None);
        }
        match self.own.get(address) {
            Some((chain, precompile)) => run_pervade_precompile(chain, address, precompile, context, inputs).map(Some),
            None if address == inputs.bytecode_address => self.ethereum.run(context, inputs),
            None => {
                let inputs = CallInputs { bytecode_address: address, ..inputs.clone() };
                self.ethereum.run(context, &inputs)
            }
        }
    }

    fn warm_addresses(&self) -> &AddressSet {
        self.warm.as_ref().unwrap_or_else(|| self.ethereum.warm_addresses())
    }
}

fn run_pervade_precompile<R: StateReader>(
    chain: &PervadeConfig,
    address: Address,
    precompile: &dyn Precompile,
    context: &mut PervadeContext<R>,
    inputs: &CallInputs,
) -> Result<InterpreterResult, String> {
    // Borrow the input, because no gas is charged for copying the caller's memory.
    let memory = context.local().shared_memory_buffer().clone();
    let memory = memory.borrow();
    let input = match &inputs.input {
        CallInput::Bytes(bytes) => bytes,
        CallInput::SharedBuffer(range) => memory.get(range.clone()).unwrap_or_default(),
    };

    let call = PrecompileCall {
        caller: inputs.caller,
        value: inputs.call_value(),
        is_static: inputs.is_static,
        is_direct: inputs.target_address == inputs.bytecode_address,
        ..precompile_call(chain, address, context, input)
    };

    // The caller is the sender in nested calls too if the sender has delegated its code (EIP-7702). A system
    // transaction is addressed to the precompile too, but the calls within it come from contracts.
    let is_top_level = context.tx.kind.to() == Some(&inputs.bytecode_address) && context.tx.caller == inputs.caller;
    let mut host = JournalHost::new(context, inputs.gas_limit, is_top_level);
    let outcome = precompile.call(&mut Frame::new(call, &mut host));
    let outcome = outcome.and_then(|output| host.charge_headroom().map(|()| output));
    let mut gas = host.into_gas();

    let (result, output) = match outcome {
        Ok(output) => (InstructionResult::Return, output),
        Err(PrecompileError::Revert(revert)) => {
            let output = revert.data.clone();
            context.chain.record_revert(revert);
            (InstructionResult::Revert, output)
        }
        Err(PrecompileError::OutOfGas) => {
            gas.spend_all();
            (InstructionResult::PrecompileOOG, Bytes::new())
        }
        Err(PrecompileError::State(error)) => return Err(context.chain.fail(state_error(error))),
    };
    Ok(InterpreterResult { result, output, gas })
}

/// Runs a protocol step inside a transaction on behalf of the precompile at `address`, with a separate gas limit.
/// Returns the result and the gas used.
pub(crate) fn run_as_protocol<R: StateReader, T>(
    context: &mut PervadeContext<R>,
    chain: &PervadeConfig,
    address: Address,
    gas_limit: u64,
    body: impl FnOnce(&mut Frame<'_>) -> Result<T, PrecompileError>,
) -> Result<(T, u64), PrecompileError> {
    let call = precompile_call(chain, address, context, &[]);
    let mut host = JournalHost::for_protocol(context, gas_limit);
    let value = body(&mut Frame::new(call, &mut host))?;
    Ok((value, host.into_gas().total_gas_spent()))
}

/// Builds a [`PrecompileCall`] for the current block and transaction.
fn precompile_call<'a, R: StateReader>(
    chain: &'a PervadeConfig,
    address: Address,
    context: &PervadeContext<R>,
    input: &'a [u8],
) -> PrecompileCall<'a> {
    PrecompileCall {
        domain: SigningDomain { chain_id: context.cfg.chain_id, genesis_hash: context.chain.genesis_hash },
        rules: context.chain.rules,
        head_hash: context.chain.head_hash,
        origin: context.tx.caller,
        block_number: context.block.number().saturating_to(),
        block_timestamp: context.block.timestamp().saturating_to(),
        base_fee: context.block.basefee(),
        beneficiary: context.block.beneficiary(),
        ..PrecompileCall::new(chain, address, input)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{environment::Environment, evm::build, state::BlockState, test_utils::MemoryState};
    use alloy_primitives::{TxKind, U256, hex};
    use pervade_precompiles::PrecompileRevert;
    use revm::{
        DatabaseCommit, ExecuteEvm,
        context::{BlockEnv, CfgEnv, TxEnv, result::ExecutionResult},
        interpreter::{CallScheme, CallValue},
    };

    const SENDER: Address = Address::repeat_byte(0xaa);
    const CALLER: Address = Address::repeat_byte(0xcc);
    const COUNTER: Address = Address::repeat_byte(0x71);
    const PROBE: Address = Address::repeat_byte(0x72);
    const IDENTITY: Address = Address::with_last_byte(4);

    alloy_sol_types::sol! {
        event Counted();
    }

    /// A precompile that increments slot 0 and emits a log. It rejects static and delegated calls, and reverts after
    /// the write if it has any input.
    struct Counter;

    impl Precompile for Counter {
        fn call(&self, frame: &mut Frame<'_>) -> Result<Bytes, PrecompileError> {
            if frame.call().is_static || !frame.call().is_direct {
                return Err(PrecompileError::Revert(PrecompileRevert { data: Bytes::new(), diagnostic: None }));
            }
            frame.charge(100)?;
            let next = frame.load(COUNTER, U256::ZERO)?.saturating_add(U256::ONE);
            frame.store(COUNTER, U256::ZERO, next)?;
            frame.emit(COUNTER, &Counted {})?;
            match frame.call().input {
                [] => Ok(next.to_be_bytes_vec().into()),
                input => Err(PrecompileError::Revert(PrecompileRevert {
                    data: Bytes::copy_from_slice(input),
                    diagnostic: None,
                })),
            }
        }
    }

    /// Sends a transaction to `to` with `code` deployed at [`CALLER`]. Returns the result and the counter's slot.
    fn run(to: Address, code: &[u8], data: &'static [u8], gas_limit: u64) -> (ExecutionResult, Option<U256>) {
        let state = MemoryState::default().with(SENDER, 0, 1000, &[]).with(COUNTER, 1, 0, &hex!("5f5ffd"));
        let state = BlockState::new(state.with(CALLER, 1, 0, code));
        let chain = Arc::new(PervadeConfig::new(Vec::new(), 30_000_000));
        let set = PrecompileSet::new(chain, [(COUNTER, &Counter as &'static dyn Precompile)]);
        let precompiles = Precompiles::new(SpecId::OSAKA, set);
        let cfg = CfgEnv::new_with_spec(SpecId::OSAKA);
        let mut evm = build(
            state,
            Environment { cfg, block: BlockEnv::default(), net_gas_metering: false, genesis_hash: Default::default() },
            precompiles,
            (),
        );
        let call = TxEnv { caller: SENDER, kind: TxKind::Call(to), data: data.into(), gas_limit, ..TxEnv::default() };
        let output = evm.transact(TxEnv { chain_id: Some(1), ..call }).unwrap();
        let state = &mut evm.ctx.journaled_state.database;
        state.commit(output.state);
        let changes = state.changes();
        let slot = changes.accounts.get(&COUNTER).and_then(|change| change.storage.get(&U256::ZERO).copied());
        (output.result, slot)
    }

    #[test]
    fn storage_and_logs_cost_the_same_as_instructions() {
        let (result, slot) = run(COUNTER, &[], &[], 100_000);
        assert_eq!(slot, Some(U256::ONE));
        assert_eq!(result.logs().len(), 1);
        // Intrinsic gas, the explicit charge, a cold SLOAD, an SSTORE to a warm empty slot, and a log with one topic.
        assert_eq!(result.tx_gas_used(), 21_000 + 100 + 2_100 + 20_000 + 750);
    }

    #[test]
    fn revert_undoes_slots_and_logs_and_returns_unused_gas() {
        let (result, slot) = run(COUNTER, &[], &[7], 100_000);
        assert!(matches!(&result, ExecutionResult::Revert { output, .. } if output[..] == [7]));
        assert_eq!((slot, result.logs().len()), (None, 0));
        assert!(result.tx_gas_used() < 50_000);
    }

    #[test]
    fn out_of_gas_consumes_all_gas_and_undoes_changes() {
        let (result, slot) = run(COUNTER, &[], &[], 40_000);
        assert!(result.is_halt(), "{result:?}");
        assert_eq!((slot, result.tx_gas_used()), (None, 40_000));
    }

    #[test]
    fn precompile_detects_static_and_delegated_calls() {
        // Builds a contract that calls the counter with the given instruction and returns the success flag.
        let code = |instruction: u8, value: &str| {
            let text = format!("5f5f5f5f{value}73{}620186a0{instruction:02x}5f5260205ff3", hex::encode(COUNTER));
            hex::decode(text).unwrap()
        };
        for (instruction, value, succeeds) in [(0xf1, "5f", true), (0xfa, "", false), (0xf4, "", false)] {
            let (result, slot) = run(CALLER, &code(instruction, value), &[], 200_000);
            let flag = result.output().map(|output| output[31] == 1);
            assert_eq!((flag, slot.is_some()), (Some(succeeds), succeeds), "{instruction:#x}");
        }
    }

    /// A precompile that returns whether the transaction itself calls it.
    struct Probe;

    impl Precompile for Probe {
        fn call(&self, frame: &mut Frame<'_>) -> Result<Bytes, PrecompileError> {
            Ok(vec![u8::from(frame.is_top_level())].into())
        }
    }

    fn with_probe() -> Precompiles {
        let chain = Arc::new(PervadeConfig::new(Vec::new(), 30_000_000));
        Precompiles::new(SpecId::OSAKA, PrecompileSet::new(chain, [(PROBE, &Probe as &'static dyn Precompile)]))
    }

    /// Calls `address` within a transaction from [`SENDER`] to `to`. Returns the output if a precompile answers.
    fn dispatch(precompiles: &mut Precompiles, to: Address, caller: Address, address: Address) -> Option<Vec<u8>> {
        let mut context = PervadeContext::<MemoryState>::new(BlockState::new(MemoryState::default()), SpecId::OSAKA);
        context.tx = TxEnv { caller: SENDER, kind: TxKind::Call(to), ..TxEnv::default() };
        let inputs = CallInputs {
            input: CallInput::Bytes(Bytes::new()),
            return_memory_offset: 0..0,
            gas_limit: 1_000,
            reservoir: 0,
            bytecode_address: address,
            known_bytecode: Default::default(),
            target_address: address,
            caller,
            value: CallValue::Transfer(U256::ZERO),
            scheme: CallScheme::Call,
            is_static: false,
            charged_new_account_state_gas: false,
        };
        let result: Option<InterpreterResult> = precompiles.run(&mut context, &inputs).unwrap();
        result.map(|result| result.output.to_vec())
    }

    #[test]
    fn only_the_call_of_the_transaction_itself_is_top_level() {
        for (case, to, caller, expected) in [
            ("transaction", PROBE, SENDER, 1),
            ("contract", CALLER, CALLER, 0),
            ("delegated code of the sender", SENDER, SENDER, 0),
            ("callback of a system transaction", PROBE, CALLER, 0),
        ] {
            assert_eq!(dispatch(&mut with_probe(), to, caller, PROBE), Some(vec![expected]), "{case}");
        }
    }

    #[test]
    fn moved_precompile_answers_only_at_its_new_address() {
        for (from, is_precompile) in [(IDENTITY, true), (PROBE, true), (SENDER, false)] {
            let mut precompiles = with_probe();
            assert_eq!(precompiles.relocate(from, CALLER), is_precompile);
            let answers = [from, CALLER].map(|to| dispatch(&mut precompiles, to, SENDER, to).is_some());
            assert_eq!(answers, [false, is_precompile], "{from}");
        }
    }

    #[test]
    fn any_override_disables_an_ethereum_precompile_but_only_code_disables_a_pervade_one() {
        for (to, has_code, answers) in [(IDENTITY, false, false), (PROBE, false, true), (PROBE, true, false)] {
            let mut precompiles = with_probe();
            precompiles.disable_if_overridden(to, has_code);
            assert_eq!(dispatch(&mut precompiles, to, SENDER, to).is_some(), answers, "{to} {has_code}");
        }
    }
}
