//! Collects the logs of simulated calls. Optionally, ether transfers are reported as ERC-20 `Transfer` logs.
use crate::context::PervadeContext;
use alloy_primitives::{Address, B256, Log, U256, address, b256};
use pervade_storage::StateReader;
use revm::{
    Inspector,
    context_interface::{ContextTr, JournalTr},
    interpreter::{CallInputs, CallOutcome, CallScheme, CreateInputs, CreateOutcome, interpreter::EthInterpreter},
};

/// The address of the logs that represent ether transfers (`eth_simulateV1` in the Execution APIs; ERC-7528).
pub const TRANSFER_LOG_ADDRESS: Address = address!("eeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeee");
/// The topic of `Transfer(address,address,uint256)`.
const TRANSFER_TOPIC: B256 = b256!("ddf252ad1be2c89b69c2b068fc378daa952ba7f163c4a11628f55a4df523b3ef");

/// A log with its index in the block. As in geth, the index continues across calls and also counts reverted logs.
pub type IndexedLog = (u64, Log);

/// An inspector that collects logs per call frame and discards those of failed frames.
#[derive(Debug, Default)]
pub(super) struct CallLogs {
    transfers: bool,
    count: u64,
    /// The logs of each open frame.
    frames: Vec<Vec<IndexedLog>>,
    finished: Vec<IndexedLog>,
}

impl CallLogs {
    /// Creates an inspector that also reports ether transfers if `transfers` is set.
    pub(super) fn new(transfers: bool) -> Self {
        Self { transfers, ..Self::default() }
    }

    /// Takes the logs of the most recent call.
    pub(super) fn take(&mut self) -> Vec<IndexedLog> {
        self.frames.clear();
        std::mem::take(&mut self.finished)
    }

    fn record(&mut self, log: Log) {
        if let Some(frame) = self.frames.last_mut() {
            frame.push((self.count, log));
        }
        self.count = self.count.saturating_add(1);
    }

    fn transfer(&mut self, from: Address, to: Address, value: U256) {
        if self.transfers && !value.is_zero() {
            let topics = vec![TRANSFER_TOPIC, from.into_word(), to.into_word()];
            self.record(Log::new_unchecked(TRANSFER_LOG_ADDRESS, topics, B256::from(value).0.into()));
        }
    }

    fn end(&mut self, succeeded: bool) {
        let logs = self.frames.pop().filter(|_| succeeded).unwrap_or_default();
        self.frames.last_mut().unwrap_or(&mut self.finished).extend(logs);
    }
}

impl<R: StateReader> Inspector<PervadeContext<R>, EthInterpreter> for CallLogs {
    fn log(&mut self, _: &mut PervadeContext<R>, log: Log) {
        self.record(log);
    }

    fn call(&mut self, _: &mut PervadeContext<R>, inputs: &mut CallInputs) -> Option<CallOutcome> {
        self.frames.push(Vec::new());
        if matches!(inputs.scheme, CallScheme::Call | CallScheme::StaticCall) {
            self.transfer(inputs.caller, inputs.target_address, inputs.transfer_value().unwrap_or_default());
        }
        None
    }

    fn call_end(&mut self, _: &mut PervadeContext<R>, _: &CallInputs, outcome: &mut CallOutcome) {
        self.end(outcome.result.result.is_ok());
    }

    fn create(&mut self, context: &mut PervadeContext<R>, inputs: &mut CreateInputs) -> Option<CreateOutcome> {
        self.frames.push(Vec::new());
        let from = inputs.caller();
        let nonce = context.journal_mut().load_account(from).map_or(0, |account| account.data.info.nonce);
        self.transfer(from, inputs.created_address(nonce), inputs.value());
        None
    }

    fn create_end(&mut self, _: &mut PervadeContext<R>, _: &CreateInputs, outcome: &mut CreateOutcome) {
        self.end(outcome.result.result.is_ok());
    }

    fn selfdestruct(&mut self, contract: Address, target: Address, value: U256) {
        self.transfer(contract, target, value);
    }
}
