//! Determines the tenant of a thing or a request from the chain.
//!
//! The owner alone proves nothing. `transferThing` needs no consent, and the previous owner's description and grants
//! stay on the thing. A thing therefore gets its owner's access only if its last `ThingRegistered` or
//! `ThingTransferred` log is a registration by that owner, or if the operator has listed it. Registering a thing again
//! is an act of the owner, and it invalidates all earlier grants.
use super::{
    chain::{Chain, RegisteredThing, ThingRequest},
    limits::{LOG_BLOCKS_MAX, OWNERSHIP_PAGE_BLOCKS},
};
use crate::{Failure, GatewayError, Operation, Principal, Tenant, Tenants};
use alloy_primitives::{Address, B256, keccak256};
use alloy_sol_types::{SolEvent, SolValue};
use pervade_contracts::IThings;
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::Mutex;

/// A registered thing and the party for whom the gateway serves it.
#[derive(Debug)]
pub(crate) struct OwnedThing {
    pub(crate) registered: RegisteredThing,
    /// The principal, or the reason why the gateway does not serve the thing.
    pub(crate) principal: Result<Principal, Failure>,
}

/// The way in which a tenant came to own a thing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Acquisition {
    Registered(Address),
    Transferred,
}

/// The last acquisition of each thing by a named tenant, according to the logs before block `next`.
#[derive(Debug, Default)]
struct History {
    next: u64,
    acquisitions: BTreeMap<B256, Acquisition>,
}

/// A resolver from things to tenants. Clones share their state.
#[derive(Debug, Clone)]
pub(crate) struct Ownership {
    tenants: Arc<Tenants>,
    /// The accounts of the named tenants, as log topics.
    accounts: Arc<[B256]>,
    history: Arc<Mutex<History>>,
}

impl Ownership {
    pub(crate) fn new(tenants: Arc<Tenants>) -> Self {
        let topic = |tenant: &Tenant| match tenant {
            Tenant::Account(account) => Some(account.into_word()),
            Tenant::Anyone => None,
        };
        Self { accounts: tenants.limits().keys().filter_map(topic).collect(), tenants, history: Arc::default() }
    }

    /// Returns a thing with its principal, or `None` if it is not registered.
    ///
    /// # Errors
    /// Returns an error if a call to the node fails.
    pub(crate) async fn thing(&self, chain: &Chain, id: B256) -> Result<Option<OwnedThing>, GatewayError> {
        let Some(registered) = chain.thing(id).await? else { return Ok(None) };
        // An instance follows its fleet. Its own registration log may be the work of a previous owner's gateway.
        let (owner, entry) = (registered.owner, registered.fleet.unwrap_or(id));
        let principal = match self.tenants.is_named(owner) && !self.is_registered_by(chain, entry, owner).await? {
            true => self.tenants.principal_of_transferred(owner, entry),
            false => self.tenants.principal(owner),
        };
        Ok(Some(OwnedThing { registered, principal }))
    }

    /// Returns the principal of a request: that of its thing or, for content without a thing, of the requester.
    ///
    /// # Errors
    /// Returns an error if a call to the node fails. The inner error is the reason why the request is not served.
    pub(crate) async fn request(
        &self,
        chain: &Chain,
        request: &ThingRequest,
    ) -> Result<Result<ServedRequest, Failure>, GatewayError> {
        if request.thing.is_zero() {
            let principal = self.tenants.principal(request.requester);
            return Ok(principal.map(|principal| ServedRequest { principal, description: String::new() }));
        }
        let Some(OwnedThing { registered, principal }) = self.thing(chain, request.thing).await? else {
            return Ok(Err(Failure::malformed("thing is no longer registered")));
        };
        Ok(principal.map(|principal| ServedRequest { principal, description: registered.description }))
    }

    /// Checks, just before an attempt, that a request that was admitted for `tenant` may still use its access.
    ///
    /// Open requests survive a transfer and a new registration, so the requester's grant is checked again.
    ///
    /// # Errors
    /// Returns an error if a call to the node fails. The inner error is the failure to report.
    pub(crate) async fn authorize(
        &self,
        chain: &Chain,
        request: &ThingRequest,
        tenant: Tenant,
    ) -> Result<Result<ServedRequest, Failure>, GatewayError> {
        let served = match self.request(chain, request).await? {
            Ok(served) => served,
            Err(failure) => return Ok(Err(failure)),
        };
        let (owner, requester) = (served.principal.owner, request.requester);
        if served.principal.tenant != tenant {
            let reason = format!("the thing passed to owner {owner} after the request was made; make a new request");
            return Ok(Err(Failure::not_allowed(reason)));
        }
        if tenant != Tenant::Anyone && requester != owner && !has_grant(chain, request).await? {
            let reason = format!("requester {requester} no longer has a grant; owner {owner} must grant it again");
            return Ok(Err(Failure::not_allowed(reason)));
        }
        Ok(Ok(served))
    }

    /// Reads the logs up to block `head` if they are long overdue, before the node can prune them.
    ///
    /// # Errors
    /// Returns an error if a call to the node fails.
    pub(crate) async fn keep_up(&self, chain: &Chain, head: u64) -> Result<(), GatewayError> {
        match self.history.try_lock() {
            Ok(mut history) if !self.accounts.is_empty() && head.saturating_sub(history.next) >= LOG_BLOCKS_MAX => {
                history.read(chain, &self.accounts).await
            }
            _ => Ok(()),
        }
    }

    async fn is_registered_by(&self, chain: &Chain, entry: B256, owner: Address) -> Result<bool, GatewayError> {
        let acquisition = {
            let mut history = self.history.lock().await;
            // The owner was read first, so the logs cover at least the block in which it acquired the thing.
            history.read(chain, &self.accounts).await?;
            history.acquisitions.get(&entry).copied()
        };
        if let Some(acquisition) = acquisition {
            return Ok(acquisition == Acquisition::Registered(owner));
        }
        // The node has pruned the log. The ID of a fleet or of a thing without a key still proves who registered it.
        let registered = chain.thing(entry).await?;
        Ok(registered.is_some_and(|registered| keccak256((owner, registered.id).abi_encode_params()) == entry))
    }
}

/// A request that the gateway serves.
#[derive(Debug)]
pub(crate) struct ServedRequest {
    pub(crate) principal: Principal,
    /// The description of the request's thing, which is empty if it has no thing.
    pub(crate) description: String,
}

impl History {
    /// Reads the logs up to the latest block.
    async fn read(&mut self, chain: &Chain, accounts: &[B256]) -> Result<(), GatewayError> {
        let head = chain.head_number().await?.to::<u64>();
        if self.next > head {
            return Ok(());
        }
        let oldest = chain.oldest_log_block().await?;
        // The genesis block has no logs.
        if oldest > self.next.max(1) {
            tracing::warn!(oldest, "node has pruned logs; list older things with keys in [[tenant]] accepts");
            self.acquisitions.retain(|_, acquisition| *acquisition == Acquisition::Transferred);
        }
        self.next = self.next.max(oldest);
        let mut blocks = OWNERSHIP_PAGE_BLOCKS;
        while self.next <= head {
            let to = self.next.saturating_add(blocks).saturating_sub(1).min(head);
            let logs = match chain.acquisition_logs(self.next, to, accounts).await {
                Ok(logs) => logs,
                // The range has too many blocks or logs for the node.
                Err(GatewayError::Rpc { .. }) if to > self.next => {
                    blocks = to.saturating_sub(self.next).div_ceil(2);
                    continue;
                }
                Err(error) => return Err(error),
            };
            for log in logs {
                let [kind, thing, owner] = log.topics[..] else { continue };
                let acquisition = match kind {
                    IThings::ThingRegistered::SIGNATURE_HASH => Acquisition::Registered(Address::from_word(owner)),
                    _ => Acquisition::Transferred,
                };
                self.acquisitions.insert(thing, acquisition);
            }
            self.next = to.saturating_add(1);
            blocks = blocks.saturating_mul(2).min(OWNERSHIP_PAGE_BLOCKS);
        }
        Ok(())
    }
}

/// Returns whether the requester's current grant would have allowed the request when it was created.
async fn has_grant(chain: &Chain, request: &ThingRequest) -> Result<bool, GatewayError> {
    let operation = match request.operation.into() {
        Operation::WriteProperty => IThings::Operation::WriteProperty,
        Operation::InvokeAction => IThings::Operation::InvokeAction,
        _ => IThings::Operation::ReadProperty,
    };
    let grant = chain.view(&IThings::grantOfCall { thing: request.thing, consumer: request.requester }).await?;
    Ok(grant.operations & (1 << operation as u8) != 0 && grant.expiry >= request.created.to::<u64>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{GatewayConfig, service::NodeRpc};
    use alloy_primitives::{Bytes, U64};
    use alloy_sol_types::SolCall;
    use serde_json::{
        Value, json,
        value::{RawValue, to_raw_value},
    };

    const TENANT: Address = Address::repeat_byte(1);
    const REGISTERED: B256 = IThings::ThingRegistered::SIGNATURE_HASH;
    const TRANSFERRED: B256 = IThings::ThingTransferred::SIGNATURE_HASH;
    const KEYED: B256 = B256::repeat_byte(7);
    const INSTANCE: B256 = B256::repeat_byte(8);

    /// A node on which the tenant owns every thing. It serves the logs of at most two blocks at once.
    #[derive(Default)]
    struct MockNode {
        /// The kind and thing of the only log in each block.
        logs: Vec<(B256, B256)>,
        oldest: u64,
        granted: u8,
    }

    #[async_trait::async_trait]
    impl NodeRpc for MockNode {
        async fn call(&self, method: &'static str, params: Value) -> Result<Box<RawValue>, GatewayError> {
            let block = |name: &str| serde_json::from_value::<U64>(params[0][name].clone()).unwrap().to::<usize>();
            let response = match method {
                "eth_chainId" => json!("0x1"),
                "eth_blockNumber" => json!(U64::from(self.logs.len() - 1)),
                "eth_capabilities" => json!({ "logs": { "oldestBlock": U64::from(self.oldest) } }),
                "eth_getLogs" if block("toBlock") - block("fromBlock") < 2 => {
                    let log = |(kind, thing): &(B256, B256)| {
                        let topics = [*kind, *thing, TENANT.into_word()];
                        json!({ "topics": topics, "data": "0x", "blockNumber": "0x0", "transactionHash": B256::ZERO })
                    };
                    self.logs[block("fromBlock")..=block("toBlock")].iter().map(log).collect()
                }
                "pervade_getThing" => {
                    let fleet = (params[0] == json!(INSTANCE)).then(keyless);
                    json!(RegisteredThing { id: "urn:t".to_owned(), owner: TENANT, fleet, ..Default::default() })
                }
                "eth_call" => {
                    let grant = IThings::grantOfReturn { operations: self.granted, expiry: 10 };
                    json!(Bytes::from(IThings::grantOfCall::abi_encode_returns(&grant)))
                }
                _ => return Err(GatewayError::Rpc { method, code: -32_000, message: "no".to_owned() }),
            };
            Ok(to_raw_value(&response).unwrap())
        }

        async fn wait_for_activity(&self) {}
    }

    fn keyless() -> B256 {
        keccak256((TENANT, "urn:t".to_owned()).abi_encode_params())
    }

    async fn open(node: MockNode) -> (Ownership, Chain) {
        let mut config = GatewayConfig::default();
        config.allow_url("mqtt://localhost", &[Tenant::Account(TENANT)]).unwrap();
        (Ownership::new(Arc::new(Tenants::new(&config).unwrap())), Chain::open(Arc::new(node)).await.unwrap())
    }

    async fn is_served(thing: B256, logs: &[(B256, B256)], oldest: u64) -> bool {
        let logs = [logs, &[(REGISTERED, B256::ZERO); 5]].concat();
        let (ownership, chain) = open(MockNode { logs, oldest, ..MockNode::default() }).await;
        ownership.thing(&chain, thing).await.unwrap().unwrap().principal.is_ok()
    }

    #[tokio::test]
    async fn serves_thing_only_if_its_owner_registered_it_last() {
        for thing in [KEYED, keyless()] {
            assert!(is_served(thing, &[(REGISTERED, thing)], 0).await);
            assert!(!is_served(thing, &[(TRANSFERRED, thing)], 0).await);
            assert!(!is_served(thing, &[(REGISTERED, thing), (TRANSFERRED, thing)], 0).await, "sold and pushed back");
            assert!(is_served(thing, &[(TRANSFERRED, thing), (REGISTERED, thing)], 0).await);
        }
    }

    #[tokio::test]
    async fn instance_follows_its_fleet() {
        assert!(is_served(INSTANCE, &[(REGISTERED, keyless()), (REGISTERED, INSTANCE)], 0).await);
        assert!(!is_served(INSTANCE, &[(TRANSFERRED, keyless()), (REGISTERED, INSTANCE)], 0).await);
    }

    #[tokio::test]
    async fn only_the_id_proves_a_pruned_registration() {
        assert!(is_served(keyless(), &[(REGISTERED, keyless())], 2).await);
        assert!(!is_served(KEYED, &[(REGISTERED, KEYED)], 2).await);
    }

    #[tokio::test]
    async fn open_request_needs_the_same_tenant_and_a_current_grant() {
        let named = Tenant::Account(TENANT);
        for (granted, created, tenant, is_allowed) in
            [(1, 10, named, true), (0b1110, 10, named, false), (1, 11, named, false), (1, 10, Tenant::Anyone, false)]
        {
            let (ownership, chain) = open(MockNode { logs: vec![(REGISTERED, KEYED)], oldest: 0, granted }).await;
            let request = ThingRequest { thing: KEYED, created: U64::from(created), ..ThingRequest::default() };
            let served = ownership.authorize(&chain, &request, tenant).await.unwrap();
            assert_eq!(served.is_ok(), is_allowed, "{granted} {created} {tenant}");
        }
    }
}
