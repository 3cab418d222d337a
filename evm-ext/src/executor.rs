//! [`BlockExecutor`]: executes the phases of a block in order on one [`BlockState`].
//!
//! ```text
//! start:              DAO fork, beacon root (EIP-4788), parent hash (EIP-2935), protocol upgrades
//! user transactions:  validation, execution, receipt
//! end-of-block phase: system transactions (Pervade chains only)
//! finish:             requests (EIP-6110, 7002, 7251), block and ommer rewards, withdrawals
//! ```
use crate::{
    BlockError, creation,
    environment::{environment, waive_fees},
    evm::{PervadeEvm, build},
    precompiles::{PrecompileSet, Precompiles, StepBlock, protocol_step},
    queries::governance::{chain_settings_in, missing_permission, permissions_in},
    requests, rewards,
    state::{BlockState, StateError},
    system::SystemWork,
    system_handler::SystemHandler,
    version::start_version,
};
use alloy_consensus::{Eip658Value, Header, Transaction as _};
use alloy_eips::{
    eip2935::HISTORY_STORAGE_ADDRESS, eip4788::BEACON_ROOTS_ADDRESS, eip4895::Withdrawals,
    eip6110::MAINNET_DEPOSIT_CONTRACT_ADDRESS, eip7002::WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS,
    eip7251::CONSOLIDATION_REQUEST_PREDEPLOY_ADDRESS, eip7685::Requests,
};
use alloy_evm::FromRecoveredTx;
use alloy_hardforks::{EthereumHardfork, EthereumHardforks};
use alloy_primitives::{Address, B256, Bytes, Log};
use pervade_chainspec::{
    BlockForks, ChainSpec, HeaderVersions, Rules,
    params::{GOVERNANCE_ADDRESS, SYSTEM_ACCOUNT, THINGS_ADDRESS},
};
use pervade_precompiles::{Frame, PrecompileError, governance, things};
use pervade_storage::{Receipt, StateChanges, StateReader, Transaction};
use revm::{
    DatabaseCommit, ExecuteEvm, SystemCallEvm,
    context::{TxEnv, result::EVMError, result::ExecutionResult},
    context_interface::result::InvalidTransaction,
    handler::Handler,
    primitives::hardfork::SpecId,
    state::EvmState,
};

/// The results of executing a block, apart from the state changes.
#[derive(Debug, Clone)]
pub struct BlockOutcome {
    /// The receipts, one per transaction.
    pub receipts: Vec<Receipt>,
    /// The total gas used, including the gas of evaluating triggers, which no receipt contains.
    pub gas_used: u64,
    /// The total blob gas used.
    pub blob_gas_used: u64,
    /// The EIP-7685 requests to the consensus layer, or `None` before Prague.
    pub requests: Option<Requests>,
}

/// The reason why a transaction was not executed. The state is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum TransactionError {
    /// The transaction violates a rule, so a block that contains it is invalid.
    #[error("{0}")]
    Invalid(#[from] InvalidTransaction),
    /// The gas limit exceeds the gas left in the block. The transaction may fit into the next block.
    #[error("gas limit {gas_limit} exceeds the {available} that the block has left")]
    BlockGas {
        /// The gas limit of the transaction.
        gas_limit: u64,
        /// The gas left in the block.
        available: u64,
    },
    /// The blobs exceed the blob gas left in the block.
    #[error("blob gas {blob_gas} exceeds the {available} that the block has left")]
    BlobGas {
        /// The blob gas of the transaction.
        blob_gas: u64,
        /// The blob gas left in the block.
        available: u64,
    },
    /// A user transaction is sent from the system account or delegates it.
    #[error("sender is the system account, which only the protocol itself uses")]
    SystemAccount,
    /// The sender lacks a required permission.
    #[error("{sender} may not {missing}; it lacks the permission, is revoked, or its member is expelled")]
    NotPermitted {
        /// The sender of the transaction.
        sender: Address,
        /// The action that the sender has no permission for.
        missing: &'static str,
    },
    /// The EVM failed for a reason unrelated to the transaction.
    #[error("execution failed: {0}")]
    Evm(String),
    /// The state could not be read.
    #[error(transparent)]
    State(#[from] StateError),
}

impl BlockOutcome {
    /// Returns the EIP-7685 hash of the requests, or `None` before Prague.
    pub fn requests_hash(&self) -> Option<B256> {
        self.requests.as_ref().map(Requests::requests_hash)
    }
}

/// Executes one block, transaction by transaction.
pub struct BlockExecutor<'a, R: StateReader, I = ()> {
    evm: PervadeEvm<R, I>,
    spec: &'a ChainSpec,
    forks: BlockForks<'a>,
    spec_id: SpecId,
    blob_gas_max: u64,
    gas_used: u64,
    blob_gas_used: u64,
    receipts: Vec<Receipt>,
    is_pervade: bool,
    system_gas: u64,
    /// Whether user transactions may use all of the block's gas even if scheduled calls are waiting.
    is_open: bool,
    /// The gas that user transactions may not use: the share of scheduled calls, and the gas of evaluating triggers.
    reserved_gas: u64,
    evaluation_gas: u64,
    last_output: Bytes,
}

impl<'a, R: StateReader> BlockExecutor<'a, R> {
    /// Creates an executor for the block with this header on the parent's state. For `merged`, see
    /// [`crate::is_merged`].
    ///
    /// # Errors
    /// Returns an error if the state cannot be read.
    pub fn new(spec: &'a ChainSpec, header: &Header, merged: bool, state: BlockState<R>) -> Result<Self, StateError> {
        Self::with_inspector(spec, header, merged, state, ())
    }
}

impl<'a, R: StateReader, I> BlockExecutor<'a, R, I> {
    /// Like [`BlockExecutor::new`], but with an inspector.
    pub(crate) fn with_inspector(
        spec: &'a ChainSpec,
        header: &Header,
        merged: bool,
        mut state: BlockState<R>,
        inspector: I,
    ) -> Result<Self, StateError> {
        state.executes_block = true;
        let forks = spec.forks_of(header, merged);
        let mut environment = environment(spec, &forks, header);
        let spec_id = environment.cfg.spec;
        let precompiles = Precompiles::new(spec_id, PrecompileSet::active(spec, &forks, &mut state)?);

        let settings = chain_settings_in(spec, &mut state, header.number)?;
        // On other chains, `None` selects the cap of EIP-7825.
        environment.cfg.tx_gas_limit_cap = settings.as_ref().map(|settings| settings.transaction_gas_limit);
        let system_gas =
            settings.as_ref().map_or(0, |settings| settings.system_gas(precompiles.rules()).min(header.gas_limit));
        let is_open = settings.is_some_and(|settings| settings.is_open_block(header.number, precompiles.rules()));

        let evm = build(state, environment, precompiles, inspector);
        Ok(Self {
            evm,
            spec,
            forks,
            spec_id,
            blob_gas_max: forks.blob_params().map_or(0, |params| params.max_blob_gas_per_block()),
            gas_used: 0,
            blob_gas_used: 0,
            receipts: Vec::new(),
            is_pervade: spec.pervade().is_some(),
            system_gas,
            is_open,
            reserved_gas: 0,
            evaluation_gas: 0,
            last_output: Bytes::new(),
        })
    }

    /// Applies the state changes that precede the first transaction.
    pub fn start(&mut self, header: &Header) -> Result<(), BlockError> {
        let dao = self.forks.ethereum_fork_activation(EthereumHardfork::Dao);
        if dao.transitions_at_block(header.number) {
            rewards::apply_dao_fork(self.state_mut())?;
        }
        // These calls have no effect if the contract is missing or fails (EIP-4788, EIP-2935). Block 0 has no parent.
        if self.spec_id.is_enabled_in(SpecId::CANCUN) && header.number > 0 {
            let root = header.parent_beacon_block_root.unwrap_or_default();
            self.system_call(BEACON_ROOTS_ADDRESS, root.0.into())?;
        }
        if self.spec_id.is_enabled_in(SpecId::PRAGUE) && header.number > 0 {
            self.system_call(HISTORY_STORAGE_ADDRESS, header.parent_hash.0.into())?;
        }
        if let Some(chain) = self.spec.pervade() {
            start_version(chain, self.state_mut(), header.number)?;
            let announcement = HeaderVersions::announcement_in(header);
            let recovered = self.spec.recovered_validators(header.number);
            self.as_protocol(GOVERNANCE_ADDRESS, |frame| governance::start_block(frame, recovered, announcement))?;
        }
        if self.is_active(THINGS_ADDRESS) && header.number > 0 {
            self.as_protocol(THINGS_ADDRESS, |frame| things::keep_parent_hash(frame, header.parent_hash))?;
            self.as_protocol(THINGS_ADDRESS, things::advance_uptime)?;
            self.as_protocol(THINGS_ADDRESS, things::remove_finished)?;
            self.as_protocol(THINGS_ADDRESS, things::promote)?;
            if !self.is_open && self.as_protocol(THINGS_ADDRESS, things::is_due)? {
                self.reserved_gas = self.system_gas;
            }
        }
        Ok(())
    }

    /// Executes a user transaction and stores its receipt.
    ///
    /// # Errors
    /// Returns a [`TransactionError`] and leaves the state unchanged if the transaction cannot be included.
    pub fn transact(&mut self, transaction: &Transaction, sender: Address) -> Result<(), TransactionError> {
        if self.is_pervade && (sender == SYSTEM_ACCOUNT || delegates_system_account(transaction)) {
            return Err(TransactionError::SystemAccount);
        }
        self.check_permissions(transaction, sender)?;
        self.run(transaction, sender)
    }

    fn check_permissions(&mut self, transaction: &Transaction, sender: Address) -> Result<(), TransactionError> {
        if !self.is_pervade {
            return Ok(());
        }
        let spec = self.spec;
        let number = self.forks.number;
        let permissions = permissions_in(spec, self.state_mut(), sender, number)?;
        match missing_permission(permissions, transaction) {
            Some(missing) => Err(TransactionError::NotPermitted { sender, missing }),
            None => Ok(()),
        }
    }

    pub(crate) const fn spec(&self) -> &'a ChainSpec {
        self.spec
    }

    /// Returns the rules of the block's protocol version.
    pub fn rules(&self) -> &'static Rules {
        self.evm.ctx.chain.rules
    }

    /// Returns the system transactions that follow the user transactions executed so far. Call it only once per block,
    /// because it removes the scheduled calls from their queue.
    pub fn system_transactions(&mut self) -> Result<Vec<Transaction>, StateError> {
        self.reserved_gas = 0;
        let mut planned = Vec::new();
        let mut gas = self.system_gas.min(self.gas_left());
        let proposal_gas = self.rules().limits.system_gas_min;
        if self.is_active(GOVERNANCE_ADDRESS)
            && gas >= proposal_gas
            && let Some(id) = self.as_protocol(GOVERNANCE_ADDRESS, governance::waiting_that_fits)?
        {
            planned.push((SystemWork::Proposal(id), proposal_gas));
            gas = gas.saturating_sub(proposal_gas);
        }
        if self.is_active(THINGS_ADDRESS) {
            let due = self.as_protocol(THINGS_ADDRESS, |frame| things::plan(frame, gas))?;
            planned.extend(due.into_iter().map(|(item, gas)| (SystemWork::Things(item), gas)));
        }
        let mut nonce = self.state_mut().account(SYSTEM_ACCOUNT)?.map_or(0, |account| account.nonce);
        let mut transactions = Vec::with_capacity(planned.len());
        for (work, gas_limit) in planned {
            transactions.extend(work.sign(self.spec.chain_id(), nonce, gas_limit));
            nonce = nonce.saturating_add(1);
        }
        Ok(transactions)
    }

    /// Executes one of the transactions returned by [`Self::system_transactions`].
    pub fn transact_system(&mut self, transaction: &Transaction) -> Result<(), TransactionError> {
        let work = SystemWork::decode(transaction.to(), transaction.input());
        let (Some(work), Some(chain)) = (work, self.spec.pervade_shared()) else {
            return Err(TransactionError::SystemAccount);
        };
        self.check_fits_in_block(transaction)?;
        self.evm.ctx.tx = TxEnv::from_recovered_tx(transaction, SYSTEM_ACCOUNT);
        let result = SystemHandler::new(chain, work).run(&mut self.evm);
        let state = self.evm.finalize();
        match result {
            Ok(result) => Ok(self.include_result(transaction, result, state)?),
            Err(error) => Err(self.transaction_error(error)),
        }
    }

    pub(crate) fn is_active(&self, precompile: Address) -> bool {
        self.evm.precompiles.is_active(precompile)
    }

    /// Runs an unmetered protocol step on behalf of a precompile.
    pub(crate) fn as_protocol<T>(
        &mut self,
        precompile: Address,
        body: impl FnOnce(&mut Frame<'_>) -> Result<T, PrecompileError>,
    ) -> Result<T, StateError> {
        let base_fee = self.evm.ctx.block.basefee;
        let beneficiary = self.evm.ctx.block.beneficiary;
        let block =
            StepBlock { number: self.forks.number, timestamp: self.forks.timestamp, base_fee, beneficiary, hash: None };
        let spec = self.spec;
        protocol_step(spec, self.state_mut(), precompile, block, body)
    }

    fn run(&mut self, transaction: &Transaction, sender: Address) -> Result<(), TransactionError> {
        self.check_fits_in_block(transaction)?;
        let mut environment = TxEnv::from_recovered_tx(transaction, sender);
        if self.spec.has_free_gas() {
            waive_fees(&mut environment);
        }
        let result = self.evm.transact(environment);
        let output = match result {
            Ok(output) => output,
            Err(error) => return Err(self.transaction_error(error)),
        };
        Ok(self.include_result(transaction, output.result, output.state)?)
    }

    fn check_fits_in_block(&self, transaction: &Transaction) -> Result<(), TransactionError> {
        let available = self.gas_left();
        let gas_limit = transaction.gas_limit();
        if gas_limit > available {
            return Err(TransactionError::BlockGas { gas_limit, available });
        }
        let blob_gas = transaction.blob_gas_used().unwrap_or_default();
        let blob_gas_left = self.blob_gas_max.saturating_sub(self.blob_gas_used);
        if blob_gas > blob_gas_left && self.spec_id.is_enabled_in(SpecId::CANCUN) {
            return Err(TransactionError::BlobGas { blob_gas, available: blob_gas_left });
        }
        Ok(())
    }

    /// Commits the state changes of an execution result and stores its receipt.
    pub(crate) fn include_result(
        &mut self,
        transaction: &Transaction,
        result: ExecutionResult,
        state: EvmState,
    ) -> Result<(), StateError> {
        let succeeded = result.is_success();
        let gas_used = result.tx_gas_used();
        self.last_output = result.output().cloned().unwrap_or_default();
        self.include(transaction, succeeded, gas_used, result.into_logs(), state)
    }

    /// Commits the state changes of an executed transaction and stores its receipt.
    pub(crate) fn include(
        &mut self,
        transaction: &Transaction,
        succeeded: bool,
        gas_used: u64,
        logs: Vec<Log>,
        state: EvmState,
    ) -> Result<(), StateError> {
        creation::commit(&mut self.evm.ctx, state)?;
        self.gas_used = self.gas_used.saturating_add(gas_used);
        if self.is_active(THINGS_ADDRESS) {
            let gas = things::evaluation_gas(&logs);
            self.reserved_gas = self.reserved_gas.saturating_add(gas);
            self.evaluation_gas = self.evaluation_gas.saturating_add(gas);
        }
        let blob_gas = transaction.blob_gas_used().unwrap_or_default();
        self.blob_gas_used = self.blob_gas_used.saturating_add(blob_gas);
        self.receipts.push(Receipt {
            tx_type: transaction.tx_type(),
            status: Eip658Value::Eip658(succeeded),
            cumulative_gas_used: self.gas_used,
            logs,
        });
        Ok(())
    }

    /// Returns whether receipts contain the post-transaction state root instead of a status (before EIP-658).
    pub fn receipts_hold_state_roots(&self) -> bool {
        !self.spec_id.is_enabled_in(SpecId::BYZANTIUM)
    }

    /// Sets the state root of the latest receipt.
    pub fn set_state_root(&mut self, root: B256) {
        if let Some(receipt) = self.receipts.last_mut() {
            receipt.status = Eip658Value::PostState(root);
        }
    }

    /// Returns the EVM, for callers that run transactions with their own handler.
    pub(crate) fn evm_mut(&mut self) -> &mut PervadeEvm<R, I> {
        &mut self.evm
    }

    /// Returns the state without finishing the block.
    pub(crate) fn into_state(self) -> BlockState<R> {
        self.evm.ctx.journaled_state.database
    }

    /// Returns the return data or revert data of the latest transaction, which its receipt does not contain.
    pub fn last_output(&self) -> &Bytes {
        &self.last_output
    }

    /// Returns the receipts so far.
    pub fn receipts(&self) -> &[Receipt] {
        &self.receipts
    }

    /// Returns the gas available to further transactions, excluding the reserved gas.
    pub fn gas_left(&self) -> u64 {
        self.evm.ctx.block.gas_limit.saturating_sub(self.gas_used).saturating_sub(self.reserved_gas)
    }

    /// Returns the changes to the parent state so far.
    pub fn changes(&self) -> StateChanges {
        self.evm.ctx.journaled_state.database.changes()
    }

    /// Counts the block toward the running deadlines, and lets those pass that it completes.
    pub(crate) fn pass_deadlines(&mut self) -> Result<(), StateError> {
        if self.is_active(THINGS_ADDRESS) && self.forks.number > 0 {
            self.as_protocol(THINGS_ADDRESS, things::pass_deadlines)?;
        }
        Ok(())
    }

    /// Applies the state changes that follow the last transaction.
    pub fn finish(
        self,
        header: &Header,
        ommers: &[Header],
        withdrawals: Option<&Withdrawals>,
    ) -> Result<(BlockOutcome, StateChanges), BlockError> {
        let (outcome, state) = self.finish_state(header, ommers, withdrawals)?;
        Ok((outcome, state.changes()))
    }

    /// Like [`Self::finish`], but returns the state instead of its changes.
    pub(crate) fn finish_state(
        mut self,
        header: &Header,
        ommers: &[Header],
        withdrawals: Option<&Withdrawals>,
    ) -> Result<(BlockOutcome, BlockState<R>), BlockError> {
        self.pass_deadlines()?;
        let requests = self.spec_id.is_enabled_in(SpecId::PRAGUE).then(|| self.requests()).transpose()?;
        rewards::pay_rewards(&mut self.evm.ctx.journaled_state.database, self.spec_id, header, ommers)?;
        if let Some(withdrawals) = withdrawals {
            rewards::pay_withdrawals(self.state_mut(), withdrawals)?;
        }
        let outcome = BlockOutcome {
            receipts: self.receipts,
            // The last evaluation may exceed the space that was left.
            gas_used: self
                .gas_used
                .saturating_add(self.evaluation_gas.min(header.gas_limit.saturating_sub(self.gas_used))),
            blob_gas_used: self.blob_gas_used,
            requests,
        };
        Ok((outcome, self.evm.ctx.journaled_state.database))
    }

    fn requests(&mut self) -> Result<Requests, BlockError> {
        let mut requests = Requests::default();
        // A Pervade network has no deposit contract. Code at mainnet's address must not be able to make blocks invalid.
        if !self.is_pervade {
            let contract = self.forks.deposit_contract().unwrap_or(MAINNET_DEPOSIT_CONTRACT_ADDRESS);
            requests::push(&mut requests, requests::DEPOSIT_TYPE, requests::deposits(contract, &self.receipts)?);
        }
        let withdrawals = self.request_call(WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS)?;
        requests::push(&mut requests, requests::WITHDRAWAL_TYPE, withdrawals);
        let consolidations = self.request_call(CONSOLIDATION_REQUEST_PREDEPLOY_ADDRESS)?;
        requests::push(&mut requests, requests::CONSOLIDATION_TYPE, consolidations);
        Ok(requests)
    }

    /// Calls a request contract. The block is invalid if the contract is missing or fails (EIP-7002, EIP-7251).
    fn request_call(&mut self, contract: Address) -> Result<Bytes, BlockError> {
        let invalid = |reason: String| BlockError::Invalid { field: "requestsHash", reason };
        let exists = self.state_mut().account(contract)?.is_some_and(|account| !account.is_empty_code_hash());
        if !exists {
            return Err(invalid(format!("no system contract at {contract}; add it to the genesis file")));
        }
        match self.system_call(contract, Bytes::new())? {
            ExecutionResult::Success { output, .. } => Ok(output.into_data()),
            _ => Err(invalid(format!("the system contract at {contract} failed"))),
        }
    }

    fn system_call(&mut self, contract: Address, input: Bytes) -> Result<ExecutionResult, BlockError> {
        match self.evm.system_call(contract, input) {
            Ok(output) => {
                self.state_mut().commit(output.state);
                self.state_mut().limits.note_system_gas(output.result.tx_gas_used());
                Ok(output.result)
            }
            Err(EVMError::Database(error)) => Err(error.into()),
            Err(error) => {
                let reason = format!("the system call to {contract} failed: {error}");
                Err(BlockError::Invalid { field: "stateRoot", reason })
            }
        }
    }

    /// Converts an EVM error into a [`TransactionError`].
    pub(crate) fn transaction_error(&mut self, error: EVMError<StateError>) -> TransactionError {
        if let Some(failure) = self.evm.ctx.chain.take_failure() {
            return TransactionError::State(failure);
        }
        match error {
            EVMError::Transaction(invalid) => TransactionError::Invalid(invalid),
            EVMError::Database(error) => TransactionError::State(error),
            other => TransactionError::Evm(other.to_string()),
        }
    }

    pub(crate) fn state_mut(&mut self) -> &mut BlockState<R> {
        &mut self.evm.ctx.journaled_state.database
    }
}

/// Returns whether a transaction delegates the system account (EIP-7702), whose key is public. The delegated code could
/// increase the account's nonce between system transactions that are already signed.
fn delegates_system_account(transaction: &Transaction) -> bool {
    let authorizations = transaction.authorization_list().unwrap_or_default();
    authorizations
        .iter()
        .any(|authorization| authorization.recover_authority().is_ok_and(|authority| authority == SYSTEM_ACCOUNT))
}
