//! A [`World`] whose contracts log the calls that they accept, and fail on request.
use super::*;
use alloy_primitives::hex;
use alloy_sol_types::SolValue;
use pervade_chainspec::PervadeConfig;
use pervade_contracts::ISemantics::DecodedMessage;

/// Forwards the calls of accounts to the precompile. It logs the calldata of an action, but reverts for a firing whose
/// thing equals the block's PREVRANDAO.
const RECORDER: [u8; 65] = hex!(
    "33 617101 14 6025 57"
    "365f5f37 5f5f365f34 617101 5af1 3d5f5f3e 6021 57 3d5ffd 00 5b 3d5ff3"
    "5b 6084 35 44 14 6044 35 1515 16 603d 57 365f5f37 365fa0 0000 5b 5f5ffd"
);

/// A call that a contract has accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Call {
    pub(super) contract: Address,
    pub(super) trigger: U256,
    pub(super) firing: Firing,
    pub(super) message: Option<DecodedMessage>,
}

impl Call {
    fn of(log: &Log) -> Self {
        let arguments = &log.data.data[4..];
        let (trigger, firing) = <(U256, Firing)>::abi_decode_params(arguments).unwrap();
        let message = <(U256, Firing, DecodedMessage)>::abi_decode_params(arguments).ok().map(|all| all.2);
        Self { contract: log.address, trigger, firing, message }
    }
}

pub(super) fn calls_in(logs: &[Log]) -> Vec<Call> {
    logs.iter().filter(|log| log.address != THINGS_ADDRESS).map(Call::of).collect()
}

pub(super) fn firings_of(calls: &[Call]) -> Vec<Firing> {
    calls.iter().map(|call| call.firing.clone()).collect()
}

impl World {
    pub(super) fn recording(version: ProtocolVersion) -> Self {
        let mut config = PervadeConfig::new(Vec::new(), 200_000_000);
        config.protocol_version = version;
        let contracts = [(CONTRACT, &RECORDER[..]), (OTHER_CONTRACT, &RECORDER[..])];
        Self::on(Harness::with_code(config, &[OWNER, OTHER, RELAYER], &contracts))
    }

    /// Makes the actions revert for the firings of one thing, or of none.
    pub(super) fn fail_for(&mut self, thing: Option<B256>) {
        self.harness.evm.ctx.block.prevrandao = Some(thing.unwrap_or(B256::repeat_byte(0xff)));
    }

    /// Runs blocks without advancing the time until nothing is due, and returns the calls that were accepted.
    pub(super) fn settle(&mut self) -> Vec<Call> {
        calls_in(&self.run_until_idle())
    }

    /// Like [`Self::settle`], but returns the logs.
    pub(super) fn run_until_idle(&mut self) -> Vec<Log> {
        let mut logs = Vec::new();
        for _ in 0..10_000 {
            logs.extend(self.harness.run_scheduled_calls());
            self.harness.start_block(0);
            if !self.harness.as_protocol(THINGS_ADDRESS, pervade_precompiles::things::is_due).unwrap() {
                return logs;
            }
        }
        panic!("the queue of scheduled calls never empties");
    }

    pub(super) fn watch_messages(&mut self, thing: B256) -> U256 {
        let trigger = Trigger { thing, ..self.on_thing(TriggerKind::Published) };
        self.send(CONTRACT, &IThings::createMessageTriggerCall { trigger })
    }

    pub(super) fn delivery(&mut self, id: U256) -> IThings::DeliveryState {
        self.send(OTHER, &IThings::deliveryOfCall { triggerId: id })
    }
}
