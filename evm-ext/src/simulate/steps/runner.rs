//! [`StepRunner`]: executes one step on the base block and an overlay.
use super::{ISteps, StepEnvironment, invalid, overlay::Overlay};
use crate::{
    BlockError, ExecutionError,
    call::RequestLimits,
    executor::BlockExecutor,
    precompiles::{run_as_protocol, state_error},
    state::BlockState,
    system::SystemWork,
};
use alloy_consensus::{Header, Transaction as _};
use alloy_primitives::{Address, Bytes, KECCAK256_EMPTY, TxKind, U256, keccak256};
use pervade_chainspec::{
    PermissionRule,
    params::{GOVERNANCE_ADDRESS, PRECOMPILE_ADDRESSES, SYSTEM_ACCOUNT, THINGS_ADDRESS},
};
use pervade_precompiles::{
    Frame, PrecompileError, governance,
    things::{self, ScheduledCall},
};
use pervade_storage::{StateChanges, StateReader, StateView};
use revm::{
    DatabaseCommit, ExecuteEvm,
    bytecode::Bytecode,
    context_interface::JournalTr,
    handler::PrecompileProvider,
    interpreter::{CallInput, CallInputs, CallScheme, CallValue},
};

/// The code of a caller that is a contract. The precompiles only ask whether an account has code.
const CONTRACT_CODE: &[u8] = &[0];
/// The balance in wei with which each precompile starts a step. The client has the real one, and pays from that.
const PRECOMPILE_BALANCE: U256 = U256::from_limbs([0, 0, 1, 0]);

/// A block that has been started on the client's state.
pub(super) struct StepRunner<'a> {
    executor: BlockExecutor<'a, &'a StateView>,
    environment: StepEnvironment<'a>,
    number: u64,
    timestamp: u64,
}

/// A system transaction that is waiting for its callback.
pub(super) struct StartedCall {
    pub(super) callback: things::Callback,
    item: ScheduledCall,
    gas_used: u64,
}

impl<'a> StepRunner<'a> {
    /// Restores the client's state, and starts the `current` block unless an earlier step has.
    pub(super) fn new(
        environment: StepEnvironment<'a>,
        limits: &RequestLimits,
        current: &ISteps::Block,
        overlay: &[u8],
    ) -> Result<Self, ExecutionError> {
        let StepEnvironment { spec, view, base, .. } = environment;
        let overlay = Overlay::decode(overlay, base)?;
        let is_started = overlay.number == current.number && overlay.timestamp == current.timestamp;
        let following = overlay.number.saturating_add(1);

        let mut state = BlockState::new(view);
        state.limits = limits.clone();
        for precompile in PRECOMPILE_ADDRESSES {
            let mut account = state.account(precompile)?.cloned().unwrap_or_default();
            account.balance = PRECOMPILE_BALANCE;
            state.set_account(precompile, account)?;
        }
        overlay.apply(&mut state)?;

        let header = Header {
            number: current.number,
            timestamp: current.timestamp,
            base_fee_per_gas: Some(current.baseFee),
            beneficiary: current.beneficiary,
            parent_hash: current.parentHash,
            ..base.clone()
        };
        // A test can skip blocks. The first of them must still start, because it stores the challenge of new requests.
        if following < current.number {
            let skipped = Header { number: following, ..header.clone() };
            let mut executor = BlockExecutor::new(spec, &skipped, true, state)?;
            executor.start(&skipped).map_err(start_error)?;
            executor.pass_deadlines()?;
            state = executor.into_state();
        }
        let mut executor = BlockExecutor::new(spec, &header, true, state)?;
        if !is_started {
            executor.start(&header).map_err(start_error)?;
            // No step ends a block, and no one censors a test.
            executor.pass_deadlines()?;
        }
        // The beneficiary is warm in every transaction (EIP-3651), and a step bypasses the handler that ensures this.
        executor.evm_mut().ctx.journaled_state.warm_coinbase_account(current.beneficiary);
        Ok(Self { executor, environment, number: current.number, timestamp: current.timestamp })
    }

    /// Calls a precompile. The caller must discard the effects of a call that fails.
    pub(super) fn call(&mut self, call: ISteps::Call) -> Result<ISteps::Outcome, ExecutionError> {
        if call.callerHasCode && !PRECOMPILE_ADDRESSES.contains(&call.caller) {
            self.adopt(call.caller)?;
        }
        let evm = self.executor.evm_mut();
        let inactive = || invalid(format!("{} is not an active precompile in this block", call.precompile));
        if !evm.precompiles.is_active(call.precompile) {
            return Err(inactive());
        }

        let state = &mut evm.ctx.journaled_state.database;
        if !PRECOMPILE_ADDRESSES.contains(&call.caller) {
            let mut caller = state.account(call.caller)?.cloned().unwrap_or_default();
            let code = if call.callerHasCode { CONTRACT_CODE } else { &[] };
            caller.code_hash = keccak256(code);
            caller.code = Some(Bytecode::new_legacy(Bytes::from_static(code)));
            state.set_account(call.caller, caller)?;
        }
        // A caller's account is always warm.
        evm.ctx.journaled_state.load_account(call.caller)?;
        evm.ctx.tx.caller = call.origin;
        evm.ctx.tx.kind = TxKind::Call(call.precompile);

        let gas_limit = call.gasLimit.min(self.environment.gas_max);
        let scheme = match (call.isDirect, call.isStatic) {
            (false, _) => CallScheme::DelegateCall,
            (true, true) => CallScheme::StaticCall,
            (true, false) => CallScheme::Call,
        };
        let inputs = CallInputs {
            input: CallInput::Bytes(call.input.clone()),
            return_memory_offset: 0..0,
            gas_limit,
            reservoir: 0,
            bytecode_address: call.precompile,
            known_bytecode: (KECCAK256_EMPTY, Bytecode::default()),
            target_address: if call.isDirect { call.precompile } else { Address::ZERO },
            caller: call.caller,
            value: CallValue::Transfer(call.value),
            scheme,
            is_static: call.isStatic,
            charged_new_account_state_gas: false,
        };
        let result = match evm.precompiles.run(&mut evm.ctx, &inputs) {
            Ok(result) => result.ok_or_else(inactive)?,
            Err(message) => return Err(evm.ctx.chain.take_failure().map_or_else(|| invalid(message), Into::into)),
        };
        Ok(ISteps::Outcome {
            succeeded: result.result.is_ok(),
            gasUsed: gas_limit.saturating_sub(result.gas.remaining()),
            diagnostic: evm.ctx.chain.diagnostic(&result.output).unwrap_or_default(),
            output: result.output,
        })
    }

    /// Records the first validator as the creator of a contract that only the client has, if the chain has permissions.
    /// The node has not seen the creation, and a contract without a creator would get no callbacks.
    fn adopt(&mut self, contract: Address) -> Result<(), ExecutionError> {
        let StepEnvironment { spec, view, .. } = self.environment;
        if spec.pervade().is_none_or(|chain| chain.permissions == PermissionRule::Off)
            || view.account(&contract)?.is_some_and(|account| account.code_hash != KECCAK256_EMPTY)
        {
            return Ok(());
        }
        let number = self.number;
        self.bookkeeping(GOVERNANCE_ADDRESS, |frame| {
            if !governance::is_attributed(frame, contract)?
                && let Some(validator) = governance::set_at(frame, number)?.first()
            {
                governance::record_creation(frame, validator.account, contract)?;
            }
            Ok(())
        })?;
        Ok(())
    }

    /// Selects the block's system transactions.
    pub(super) fn plan(&mut self) -> Result<Vec<ISteps::Work>, ExecutionError> {
        let transactions = self.executor.system_transactions()?;
        let works = transactions.iter().map(|transaction| ISteps::Work {
            precompile: transaction.to().unwrap_or_default(),
            input: transaction.input().clone(),
        });
        Ok(works.collect())
    }

    /// Runs a system transaction up to its callback, or to its end if it has none.
    pub(super) fn start(&mut self, work: &ISteps::Work) -> Result<Option<StartedCall>, ExecutionError> {
        let work = SystemWork::decode(Some(work.precompile), &work.input);
        match work.ok_or_else(|| invalid("unknown system transaction; pass one that `plan` has returned"))? {
            SystemWork::Proposal(id) => {
                self.bookkeeping(GOVERNANCE_ADDRESS, |frame| governance::enact_waiting(frame, id))?;
                Ok(None)
            }
            SystemWork::Things(item) => {
                let (callback, gas_used) = self.bookkeeping(THINGS_ADDRESS, |frame| things::start_call(frame, item))?;
                Ok(callback.map(|callback| StartedCall { callback, item, gas_used }))
            }
        }
    }

    /// Runs the rest of a system transaction after its callback.
    pub(super) fn finish(&mut self, started: &StartedCall, outcome: &ISteps::Outcome) -> Result<(), ExecutionError> {
        let gas_used = started.gas_used.saturating_add(outcome.gasUsed.min(started.callback.gas));
        self.bookkeeping(THINGS_ADDRESS, |frame| {
            if !outcome.succeeded {
                things::emit_failure(frame, started.item, &outcome.output)?;
            }
            things::finish_call(frame, &started.callback, outcome.succeeded, gas_used)
        })?;
        Ok(())
    }

    /// Runs a part of a system transaction, and returns its result and its gas.
    fn bookkeeping<T>(
        &mut self,
        precompile: Address,
        body: impl FnOnce(&mut Frame<'_>) -> Result<T, PrecompileError>,
    ) -> Result<(T, u64), ExecutionError> {
        let context = &mut self.executor.evm_mut().ctx;
        let chain = context.chain.config.clone().ok_or_else(|| invalid("this chain has no precompiles"))?;
        let gas_limit = SystemWork::bookkeeping_gas(precompile, context.chain.rules);
        context.tx.caller = SYSTEM_ACCOUNT;
        run_as_protocol(context, &chain, precompile, gas_limit, body).map_err(|error| match error {
            PrecompileError::State(error) => state_error(error).into(),
            other => invalid(format!("the system transaction failed: {other}")),
        })
    }

    /// Returns what the step has changed since the state `before`.
    pub(super) fn effects(mut self, before: &[u8]) -> Result<ISteps::Effects, ExecutionError> {
        let evm = self.executor.evm_mut();
        let logs = evm.ctx.journaled_state.take_logs().into_iter().map(|log| ISteps::Log {
            precompile: log.address,
            topics: log.topics().to_vec(),
            data: log.data.data,
        });
        let logs = logs.collect();
        let journaled = evm.finalize();
        evm.ctx.journaled_state.database.commit(journaled);

        let changes = self.executor.changes();
        let payments = self.payments(&changes)?;
        let state = alloy_rlp::encode(Overlay::new(self.number, self.timestamp, changes));
        Ok(ISteps::Effects { state: if state == before { Bytes::new() } else { state.into() }, logs, payments })
    }

    /// Returns a payment for each balance that has grown. Only one precompile pays in a step.
    fn payments(&self, changes: &StateChanges) -> Result<Vec<ISteps::Payment>, ExecutionError> {
        let mut payer = THINGS_ADDRESS;
        let mut credits = Vec::new();
        for (address, change) in &changes.accounts {
            let before = match PRECOMPILE_ADDRESSES.contains(address) {
                true => PRECOMPILE_BALANCE,
                false => self.environment.view.account(address)?.map_or(U256::ZERO, |account| account.balance),
            };
            let after = change.after.as_ref().map_or(U256::ZERO, |account| account.balance);
            if after < before {
                payer = *address;
            }
            if after > before {
                credits.push((*address, after.saturating_sub(before)));
            }
        }
        let payment = |(recipient, value)| ISteps::Payment { precompile: payer, recipient, value };
        Ok(credits.into_iter().map(payment).collect())
    }
}

fn start_error(error: BlockError) -> ExecutionError {
    match error {
        BlockError::Storage(error) => error.into(),
        other => invalid(format!("the block cannot start: {other}")),
    }
}
