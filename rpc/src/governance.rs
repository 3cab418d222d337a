//! The methods for proposals, votes and the removal of nodes.
use crate::{
    RpcError,
    api::{Api, Cost, Json, Module, asynchronous, heavy, json, light},
    block_id::BlockId,
    clients::Caller,
    eth::{gas_price, wait_for_head},
    params::Arguments,
    validator_status::validator_set,
};
use alloy_signer_local::PrivateKeySigner;
use jsonrpsee::server::RegisterMethodError;
use pervade_evm_ext::{BlockOverrides, CallEnvironment, StateOverrides};
use pervade_governance::{
    Chain, GovernanceError, Participation, Preparation, SIGNATURE_WAIT_MAX, find_proposal, list_proposals,
    prepare_node_removal, prepare_proposal, prepare_vote,
};
use pervade_history::proof_bundle::validators;
use pervade_rpc_types::{NodeRemovalRequest, ProposalFilter, ProposalRequest, VoteRequest};
use std::sync::Arc;
use tokio::time::Instant;

/// A function that prepares the action of a request.
type Prepare<R> = fn(&Chain<'_>, &Participation, &R) -> Result<Preparation, GovernanceError>;

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    heavy(module, "pervade_getProposals", 1, |api, arguments| {
        let filter: ProposalFilter = arguments.optional(0)?.unwrap_or_default();
        json(&with_chain(api, |chain| list_proposals(chain, &api.closed_proposals, &filter))?)
    })?;
    heavy(module, "pervade_getProposal", 1, |api, arguments| {
        let id: u64 = arguments.required(0)?;
        json(&with_chain(api, |chain| find_proposal(chain, id))?)
    })?;
    asynchronous(module, "pervade_prepareProposal", 1, Cost::Waits, |params, api, extensions| async move {
        let request: ProposalRequest = Arguments::new(&params, 1)?.required(0)?;
        prepare(api, Caller::from_extensions(&extensions), request, prepare_proposal).await
    })?;
    asynchronous(module, "pervade_prepareVote", 1, Cost::Waits, |params, api, extensions| async move {
        let request: VoteRequest = Arguments::new(&params, 1)?.required(0)?;
        prepare(api, Caller::from_extensions(&extensions), request, prepare_vote).await
    })?;
    asynchronous(module, "pervade_prepareNodeRemoval", 1, Cost::Waits, |params, api, extensions| async move {
        let request: NodeRemovalRequest = Arguments::new(&params, 1)?.required(0)?;
        prepare(api, Caller::from_extensions(&extensions), request, prepare_node_removal).await
    })?;
    light(module, "pervade_getTestVoter", 0, |api, _| {
        json(&api.context.test_voter.as_ref().map(PrivateKeySigner::address))
    })
}

/// Prepares an action, and again after each block for as long as a missing signature may still remove its objection.
async fn prepare<R: Clone + Send + Sync + 'static>(
    api: Arc<Api>,
    caller: Option<Caller>,
    request: R,
    prepare: Prepare<R>,
) -> Result<Json, RpcError> {
    let mut heads = api.context.heads.subscribe();
    let since = api.storage().head().number();
    let deadline = Instant::now() + SIGNATURE_WAIT_MAX;
    loop {
        let shared = api.clone();
        let request = request.clone();
        let work = move || {
            let seen = participation(&shared, since)?;
            with_chain(&shared, |chain| prepare(chain, &seen, &request))
        };
        let preparation = api.heavy.run(caller.as_ref(), work).await?;

        // On a fast chain a block is always waiting, so the wait alone would never reach the deadline.
        let may_wait = preparation.is_provisional && Instant::now() < deadline;
        if !may_wait || !wait_for_head(&api, &mut heads, deadline).await {
            return json(&preparation.action);
        }
    }
}

fn participation(api: &Api, since: u64) -> Result<Participation, RpcError> {
    let head = api.storage().head().number();
    let cluster = api.context.cluster.as_ref().map(|cluster| cluster.status());
    let next = validators(&api.history, head.saturating_add(1))?;
    Ok(Participation { validators: validator_set(api, head, &next, cluster.as_ref())?, cluster, since })
}

fn with_chain<T>(api: &Api, work: impl FnOnce(&Chain<'_>) -> Result<T, GovernanceError>) -> Result<T, RpcError> {
    let (header, view) = api.header_and_view(BlockId::PENDING)?;
    let environment = CallEnvironment {
        spec: api.spec(),
        view: &view,
        header: &header,
        block_overrides: api.call_overrides(BlockId::PENDING, &header, BlockOverrides::default()),
        state_overrides: StateOverrides::default(),
        gas_max: api.limits.call_gas_max,
        time_max: api.limits.call_time_max,
    };
    let chain = Chain { environment, storage: api.storage(), gas_price: gas_price(api)? };
    Ok(work(&chain)?)
}
