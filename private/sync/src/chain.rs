//! The view of the chain that the follower, the server and the agent work on.
use crate::{PrivateError, Result};
use alloy_primitives::{Address, B256};
use alloy_sol_types::SolCall;
use pervade_chainspec::{ChainSpec, NodeId, params::THINGS_ADDRESS};
use pervade_contracts::{
    IPrivateStreams::readerOfCall,
    private::{BatchHeader, Period, PrivateStream},
};
use pervade_evm_ext::{
    CallEnvironment, CallOutcome, CallRequest,
    governance::{nodes_by_member, permissions_and_member},
    private::{self, PrivateState, Reader},
};
use pervade_private_access::ReaderCache;
use pervade_private_store::{Access, Definition, Scope, Store};
use pervade_storage::{StateView, Storage, StorageError};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

/// The gas and the time for a view that reads a few slots.
const VIEW_GAS_MAX: u64 = 1_000_000;
const VIEW_TIME_MAX: Duration = Duration::from_secs(60);

/// Returns whether a batch and all earlier ones of its stream end before a time in Unix seconds.
pub(crate) const fn all_end_before(batch: &BatchHeader, max_lead_seconds: u64, time: u64) -> bool {
    Period { from_ms: time.saturating_mul(1_000), to_ms: u64::MAX }.is_after_block(batch.blockTime, max_lead_seconds)
}

/// Calls a view of a precompile. Returns `None` if it fails.
pub(crate) fn call_view<C: SolCall>(
    spec: &ChainSpec,
    storage: &Storage,
    view: &StateView,
    to: Address,
    call: &C,
) -> Result<Option<C::Return>> {
    let number = view.number();
    let header = storage.header(number)?.ok_or(StorageError::UnknownBlock { number })?;
    let environment = CallEnvironment {
        spec,
        view,
        header: &header,
        block_overrides: Default::default(),
        state_overrides: Default::default(),
        gas_max: VIEW_GAS_MAX,
        time_max: VIEW_TIME_MAX,
    };
    let request = CallRequest { to: Some(to), input: call.abi_encode().into(), ..CallRequest::default() };
    Ok(match pervade_evm_ext::call(&environment, &request).map(|result| result.outcome) {
        Ok(CallOutcome::Success { output }) => C::abi_decode_returns(&output).ok(),
        _ => None,
    })
}

/// The state after the latest block.
pub(crate) struct Head<'a> {
    pub(crate) number: u64,
    /// The block's timestamp, in Unix seconds.
    pub(crate) time: u64,
    pub(crate) state: PrivateState<'a, StateView>,
    pub(crate) spec: &'a ChainSpec,
    pub(crate) storage: &'a Storage,
    readers: &'a ReaderCache,
    view: StateView,
}

impl<'a> Head<'a> {
    pub(crate) fn latest(spec: &'a ChainSpec, storage: &'a Storage, readers: &'a ReaderCache) -> Result<Self> {
        let block = storage.head();
        let number = block.number();
        let time = block.header().timestamp;
        let view = storage.view_at(number)?;
        Ok(Self {
            number,
            time,
            state: PrivateState::new(spec, view.clone(), number, time),
            spec,
            storage,
            readers,
            view,
        })
    }

    /// Returns the state after the block that is the latest by now.
    pub(crate) fn refreshed(&self) -> Result<Self> {
        Self::latest(self.spec, self.storage, self.readers)
    }

    pub(crate) fn readers(&mut self, stream: B256) -> Result<Arc<[Reader]>> {
        Ok(self.readers.get(self.storage, &mut self.state, stream)?)
    }

    /// Returns `member` if it is among a stream's `readers` because of an agreement.
    ///
    /// Only an agreement that the member has signed sets such a hold, so the node needs no other consent. Since this
    /// follows from the state alone, no feed can pass a batch before the node knows that it must fetch it.
    pub(crate) fn party_to_hold(&self, stream: B256, readers: &[Reader], member: Option<u32>) -> Result<Option<u32>> {
        let mut granted = BTreeSet::new();
        for reader in readers.iter().filter(|reader| Some(reader.member) == member) {
            // An owner can give a member only one grant for each device.
            if !granted.insert(reader.device) || !self.has_grant(stream, reader)? {
                return Ok(member);
            }
        }
        Ok(None)
    }

    /// Returns whether a stream's owner has named a reader's member for its device.
    fn has_grant(&self, stream: B256, reader: &Reader) -> Result<bool> {
        let call = readerOfCall { stream, member: reader.member, device: reader.device };
        let grant = call_view(self.spec, self.storage, &self.view, THINGS_ADDRESS, &call)?;
        let unreadable = || PrivateError::Rejected(format!("failed to read the grants of stream {stream}"));
        grant.map(|grant| grant.fromTime < grant.toTime).ok_or_else(unreadable)
    }

    pub(crate) fn members(&self) -> Result<Members> {
        Ok(Members(nodes_by_member(self.spec, &self.view)?))
    }

    /// Returns the number of the first batch that can have readings at or after a time in Unix seconds.
    pub(crate) fn first_batch_from(&mut self, id: B256, stream: &PrivateStream, time: u64) -> Result<u64> {
        let mut low = 1_u64;
        let mut high = stream.batches + 1;
        while low < high {
            let middle = low.midpoint(high);
            match all_end_before(&self.batch(id, middle)?, stream.maxLeadSeconds, time) {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        Ok(low)
    }

    /// Returns a batch that is known to exist.
    pub(crate) fn batch(&mut self, stream: B256, number: u64) -> Result<BatchHeader> {
        let unknown = || PrivateError::Rejected(format!("stream {stream} has no batch {number}"));
        self.state.batch(stream, number)?.ok_or_else(unknown)
    }
}

/// The members that are not expelled, with their nodes.
#[derive(Debug, Clone, Default)]
pub(crate) struct Members(Vec<(u32, Vec<NodeId>)>);

impl Members {
    pub(crate) fn nodes_of(&self, member: u32) -> impl Iterator<Item = NodeId> + '_ {
        self.0.iter().filter(move |(id, _)| *id == member).flat_map(|(_, nodes)| nodes.iter().copied())
    }

    /// Returns the members that list a node. A member does not need a node's consent to list it.
    pub(crate) fn listing(&self, node: NodeId) -> Vec<u32> {
        self.0.iter().filter(|(_, nodes)| nodes.contains(&node)).map(|(id, _)| *id).collect()
    }
}

/// The settings from which a node derives the member that it acts for.
#[derive(Debug, Clone, Copy, Default)]
pub struct Identity {
    /// The node key, or `None` if the node has no network.
    pub node: Option<NodeId>,
    /// The member that the operator has named.
    pub member: Option<u32>,
    /// The agent's account.
    pub account: Option<Address>,
}

impl Identity {
    /// Returns the member that the node acts for. The operator must have chosen it, because any member can list the node.
    pub(crate) fn member(&self, head: &Head<'_>, members: &Members) -> Result<Option<u32>> {
        let lists_node = |nodes: &Vec<NodeId>| self.node.is_none_or(|node| nodes.contains(&node));
        let chosen = self.chosen_member(head)?;
        Ok(chosen.filter(|chosen| members.0.iter().any(|(id, nodes)| id == chosen && lists_node(nodes))))
    }

    /// Returns the member that the operator has chosen, whether or not it lists the node.
    pub(crate) fn chosen_member(&self, head: &Head<'_>) -> Result<Option<u32>> {
        Ok(match (self.member, self.account) {
            // Revoking the agent's key must not make the node drop its streams, because its feeds would pass them.
            (None, Some(account)) => permissions_and_member(head.spec, &head.view, account, head.number)?.1,
            (member, _) => member,
        })
    }
}

/// Returns the part of a batch that a member may read.
pub(crate) fn scope(stream: &PrivateStream, readers: &[Reader], member: u32, batch: &BatchHeader) -> Option<Scope> {
    match private::scope(stream, readers, member, batch) {
        private::Scope::All => Some(Scope::Whole),
        private::Scope::Devices(devices) => Some(Scope::Devices(devices.into_iter().collect())),
        private::Scope::None => None,
    }
}

/// Returns the event times for which any of these members gets messages.
pub(crate) fn access(stream: &PrivateStream, readers: &[Reader], members: &[u32]) -> Access {
    if members.contains(&stream.member) {
        return Access::all();
    }
    let grants = readers.iter().filter(|reader| members.contains(&reader.member));
    grants.fold(Access::default(), |access, grant| access.with(grant.device, grant.from_time, grant.to_time))
}

/// Returns whether a definition is the one that the stream `id` has registered. The hash alone does not show that,
/// because any owner can register the hash of another stream's definition.
pub(crate) fn is_registered(definition: &Definition, id: B256, stream: &PrivateStream) -> bool {
    definition.hash() == stream.definitionHash && definition.stream() == id && definition.is_fleet == stream.isFleet
}

/// Returns the definition that the stream `id` has registered, if the store has it.
pub(crate) fn registered_definition(store: &Store, id: B256, stream: &PrivateStream) -> Result<Option<Definition>> {
    Ok(store.definition(stream.definitionHash)?.filter(|definition| is_registered(definition, id, stream)))
}

/// Converts a device on chain, where zero stands for the whole stream.
pub(crate) fn tag(device: B256) -> Option<B256> {
    (!device.is_zero()).then_some(device)
}
