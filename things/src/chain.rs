//! Reads the latest state for one request, and simulates transactions on it.
use crate::mapping::MappingDefinition;
use alloy_consensus::Header;
use alloy_primitives::{Address, B256};
use alloy_sol_types::SolCall;
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::ISemantics;
use pervade_evm_ext::{
    BlockError, BlockOverrides, BlockRequest, CallEnvironment, CallOutcome, CallRequest, ExecutionError,
    SimulationEnvironment, SimulationError, StateOverrides,
    things::{self, GrantRecord},
};
use pervade_history::{HistoryError, HistoryStores, private::own_definition, things::find_thing};
use pervade_private_store::Definition;
use pervade_rpc_types::{GatewayContact, PreparedTransaction, RegisteredThing};
use pervade_storage::StateView;
use std::time::UNIX_EPOCH;

/// The gas of a view or a simulation, which does not depend on the operator's limits for clients.
const GAS_MAX: u64 = 50_000_000;
/// The output of all calls of a simulation, in bytes.
const OUTPUT_BYTES_MAX: usize = 1 << 20;

pub(crate) type Result<T> = std::result::Result<T, HistoryError>;

/// What a node knows, and what its caller may see of it.
#[derive(Clone, Copy)]
pub struct NodeAccess<'a> {
    /// The chain and the private store.
    pub stores: &'a HistoryStores,
    /// Whether the caller has the role `private`.
    pub has_private_role: bool,
    /// Whether the chain is for development, so that things are public without a choice.
    pub is_development: bool,
    /// Returns the account of the node's embedded gateway.
    pub embedded_gateway: &'a dyn Fn() -> Option<Address>,
    /// Returns the gateways that have connected to the node.
    pub contacts: &'a dyn Fn() -> Vec<GatewayContact>,
    /// Returns the numbers of the active agreements on a thing or fleet that the caller may see, or the damage that
    /// hides them.
    pub agreements_on: &'a dyn Fn(B256) -> std::result::Result<Vec<u64>, String>,
}

/// The latest block and its state.
pub(crate) struct Chain<'a> {
    pub(crate) node: NodeAccess<'a>,
    pub(crate) view: StateView,
    header: Header,
    /// The time of the next block, in Unix seconds.
    pub(crate) now: u64,
}

/// Returns the time of this machine in Unix milliseconds.
pub(crate) fn clock_ms() -> u64 {
    u64::try_from(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
}

/// Returns the error for a request that names something that does not exist.
pub(crate) fn bad_request(reason: impl Into<String>) -> HistoryError {
    HistoryError::InvalidArgument { index: 0, reason: reason.into() }
}

impl<'a> Chain<'a> {
    pub(crate) fn new(node: NodeAccess<'a>) -> Result<Self> {
        let storage = node.stores.storage();
        let view = storage.latest_view();
        let header = storage.header(view.number())?.ok_or(HistoryError::HeaderNotFound)?;
        // The latest block of an idle chain is behind the clock, and that of a development node can be far ahead of it.
        let now = (clock_ms() / 1_000).max(header.timestamp.saturating_add(1));
        Ok(Self { node, view, header, now })
    }

    /// Calls a view, and returns `None` if it reverts.
    pub(crate) fn read<C: SolCall>(&self, to: Address, call: &C) -> Result<Option<C::Return>> {
        let environment = CallEnvironment {
            spec: self.node.stores.spec(),
            view: &self.view,
            header: &self.header,
            block_overrides: BlockOverrides::default(),
            state_overrides: StateOverrides::default(),
            gas_max: GAS_MAX,
            time_max: self.node.stores.call_time_max,
        };
        let request = CallRequest { to: Some(to), input: call.abi_encode().into(), ..CallRequest::default() };
        Ok(match pervade_evm_ext::call(&environment, &request)?.outcome {
            CallOutcome::Success { output } => C::abi_decode_returns(&output).ok(),
            _ => None,
        })
    }

    /// Runs transactions in a row. Returns no outcomes if they cannot be simulated, such as for lack of gas in one block.
    pub(crate) fn simulate(&self, from: Address, transactions: &[&PreparedTransaction]) -> Result<Vec<CallOutcome>> {
        let environment = SimulationEnvironment {
            spec: self.node.stores.spec(),
            view: &self.view,
            base: &self.header,
            base_hash: self.header.hash_slow(),
            gas_max: GAS_MAX,
            output_bytes_max: OUTPUT_BYTES_MAX,
            time_max: self.node.stores.call_time_max,
            trace_transfers: false,
            validation: false,
        };
        let request = |transaction: &&PreparedTransaction| CallRequest {
            from: Some(from),
            to: transaction.to,
            input: transaction.data.clone(),
            ..CallRequest::default()
        };
        let block = BlockRequest {
            block_overrides: BlockOverrides { time: Some(self.now), ..BlockOverrides::default() },
            state_overrides: StateOverrides::default(),
            calls: transactions.iter().map(request).collect(),
        };
        let blocks = match pervade_evm_ext::simulate(&environment, vec![block]) {
            Ok(blocks) => blocks,
            Err(
                SimulationError::Execution(ExecutionError::Storage(error))
                | SimulationError::Block(BlockError::Storage(error)),
            ) if error.is_fatal() => return Err(error.into()),
            Err(_) => Vec::new(),
        };
        Ok(blocks.into_iter().flat_map(|block| block.calls).map(|call| call.result.outcome).collect())
    }

    pub(crate) fn thing(&self, thing: B256) -> Result<Option<RegisteredThing>> {
        find_thing(self.node.stores, &self.view, thing, self.node.has_private_role)
    }

    /// Like [`Self::thing`], but fails if it is not registered.
    pub(crate) fn registered(&self, thing: B256) -> Result<RegisteredThing> {
        self.thing(thing)?.ok_or_else(|| bad_request(format!("no thing is registered as {thing}")))
    }

    pub(crate) fn fleet_of(&self, thing: B256) -> Result<Option<B256>> {
        Ok(things::fleet_of(self.node.stores.spec(), &self.view, self.view.number(), thing)?)
    }

    /// Returns a consumer's grant on this very thing or fleet.
    pub(crate) fn own_grant(&self, thing: B256, consumer: Address) -> Result<Option<GrantRecord>> {
        Ok(things::own_grant(self.node.stores.spec(), &self.view, self.view.number(), thing, consumer)?)
    }

    /// Returns a mapping, compiled under the rules that defined it.
    pub(crate) fn mapping(&self, id: B256) -> Result<Option<MappingDefinition>> {
        let Some(stored) = pervade_evm_ext::mapping(self.node.stores.spec(), &self.view, id)? else { return Ok(None) };
        let defined = self.read(SEMANTICS_ADDRESS, &ISemantics::mappingOfCall { mappingId: id })?;
        Ok(defined.map(|defined| MappingDefinition { mapping: stored.mapping, program: defined.program.to_vec() }))
    }

    /// Returns the registered definition of a private stream, if this is a node of its owner and the caller may see it.
    pub(crate) fn definition(&self, stream: B256) -> Result<Option<Definition>> {
        own_definition(self.node.stores, self.node.has_private_role, stream)
    }

    /// Returns the description of a public thing, or that in the definition of a private stream.
    pub(crate) fn description(&self, thing: &RegisteredThing) -> Result<Option<String>> {
        if !thing.private {
            return Ok(Some(thing.description.clone()));
        }
        Ok(self.definition(thing.fleet.unwrap_or(thing.thing))?.map(|definition| definition.description))
    }

    /// Returns the node's oldest block, if it lacks earlier ones.
    pub(crate) fn oldest_block(&self) -> Option<u64> {
        Some(self.node.stores.storage().first_block()).filter(|first| *first > 1)
    }
}
