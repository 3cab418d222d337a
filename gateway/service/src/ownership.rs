//! Determines the tenant of a thing or a request from the chain.
//!
//! The owner in the state decides. It has either registered the thing or accepted its transfer, and in both cases it
//! has supplied the description itself and started without any grants.
use super::chain::{Chain, RegisteredThing, ThingRequest, is_command};
use crate::{GatewayError, chain::operation_of};
use alloy_primitives::{Address, B256};
use pervade_bindings::{Failure, Operation, Principal, Tenant, Tenants};
use pervade_contracts::IThings;

const SUPERSEDED: &str = "the thing was transferred or registered again after the request was made; make a new request";

/// A registered thing and the party for whom the gateway serves it.
#[derive(Debug)]
pub(crate) struct OwnedThing {
    pub(crate) registered: RegisteredThing,
    /// The principal, or the reason why the gateway does not serve the thing.
    pub(crate) principal: Result<Principal, Failure>,
}

/// Returns a thing with its principal, or `None` if it is not registered.
///
/// # Errors
/// Returns an error if a call to the node fails.
pub(crate) async fn look_up_thing(
    chain: &Chain,
    tenants: &Tenants,
    id: B256,
) -> Result<Option<OwnedThing>, GatewayError> {
    let registered = chain.thing(id).await?;
    Ok(registered.map(|registered| OwnedThing { principal: tenants.principal(registered.owner), registered }))
}

/// Returns the principal of a request: that of its thing or, for content without a thing, of the requester.
///
/// # Errors
/// Returns an error if a call to the node fails. The inner error is the reason why the request is not served.
pub(crate) async fn look_up_request(
    chain: &Chain,
    tenants: &Tenants,
    request: &ThingRequest,
) -> Result<Result<ServedRequest, Failure>, GatewayError> {
    if request.thing.is_zero() {
        let principal = tenants.principal(request.requester);
        return Ok(principal.map(|principal| ServedRequest {
            principal,
            description: String::new(),
            gateways: Vec::new(),
        }));
    }
    let Some(OwnedThing { registered, principal }) = look_up_thing(chain, tenants, request.thing).await? else {
        return Ok(Err(Failure::malformed("thing is no longer registered")));
    };
    // The current owner has not granted an older request, so it must not even pay for the report of a failure.
    if registered.generation != request.generation {
        return Ok(Err(Failure::not_allowed(SUPERSEDED)));
    }
    Ok(principal.map(|principal| ServedRequest {
        principal,
        description: registered.description,
        gateways: registered.gateways,
    }))
}

/// Checks, just before an attempt, that a request that was admitted for `tenant` may still use its access.
///
/// The thing may have been transferred, or the grant withdrawn, since the request was created.
///
/// # Errors
/// Returns an error if a call to the node fails. The inner error is the failure to report.
pub(crate) async fn authorize(
    chain: &Chain,
    tenants: &Tenants,
    request: &ThingRequest,
    tenant: Tenant,
) -> Result<Result<ServedRequest, Failure>, GatewayError> {
    let served = match look_up_request(chain, tenants, request).await? {
        Ok(served) => served,
        Err(failure) => return Ok(Err(failure)),
    };
    let owner = served.principal.owner;
    let requester = request.requester;
    if served.principal.tenant != tenant {
        return Ok(Err(Failure::not_allowed(SUPERSEDED)));
    }
    // A gateway that the request does not name may already have sent a newer command.
    if is_command(request) && served.gateways.iter().any(|gateway| !request.gateways.contains(gateway)) {
        return Ok(Err(Failure::not_allowed(
            "the thing has a new gateway since the command was issued; issue it again",
        )));
    }
    if tenant != Tenant::Anyone && requester != owner && !has_grant(chain, request).await? {
        let reason = format!("requester {requester} no longer has a grant; owner {owner} must grant it again");
        return Ok(Err(Failure::not_allowed(reason)));
    }
    Ok(Ok(served))
}

/// A request that the gateway serves.
#[derive(Debug)]
pub(crate) struct ServedRequest {
    pub(crate) principal: Principal,
    /// The description of the request's thing, which is empty if it has no thing.
    pub(crate) description: String,
    /// The current gateways of the thing.
    pub(crate) gateways: Vec<Address>,
}

/// Returns whether the requester's current grant would have allowed the request when it was created.
async fn has_grant(chain: &Chain, request: &ThingRequest) -> Result<bool, GatewayError> {
    let operation = match operation_of(request) {
        Operation::WriteProperty => IThings::Operation::WriteProperty,
        Operation::InvokeAction => IThings::Operation::InvokeAction,
        _ => IThings::Operation::ReadProperty,
    };
    let grant = chain.grant(request.thing, request.requester).await?;
    Ok(grant.operations & (1 << operation as u8) != 0 && grant.expiry >= request.created.to::<u64>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeRpc;
    use alloy_primitives::{Address, Bytes, U64};
    use alloy_sol_types::SolCall;
    use pervade_bindings::BindingsConfig;
    use pervade_rpc_types::TypedDataDomain;
    use serde_json::{
        Value, json,
        value::{RawValue, to_raw_value},
    };
    use std::sync::Arc;

    const TENANT: Address = Address::repeat_byte(1);
    const GATEWAY: Address = Address::repeat_byte(2);
    const GENERATION: u64 = 2;
    const EXPIRY: u64 = 10;

    /// A node on which the tenant owns every thing, and has granted these operations to everyone.
    struct MockNode(u8);

    #[async_trait::async_trait]
    impl NodeRpc for MockNode {
        async fn call(&self, method: &'static str, _: Value) -> Result<Box<RawValue>, GatewayError> {
            let response = match method {
                "pervade_signingDomain" => json!(TypedDataDomain::default()),
                "pervade_getThing" => {
                    let generation = U64::from(GENERATION);
                    let gateways = vec![GATEWAY];
                    json!(RegisteredThing { owner: TENANT, generation, gateways, ..Default::default() })
                }
                _ => {
                    let grant = IThings::grantOfReturn { operations: self.0, expiry: EXPIRY };
                    json!(Bytes::from(IThings::grantOfCall::abi_encode_returns(&grant)))
                }
            };
            Ok(to_raw_value(&response).unwrap())
        }

        async fn wait_for_activity(&self) {}
    }

    #[tokio::test]
    async fn command_is_not_sent_once_the_thing_has_a_gateway_that_it_does_not_name() {
        let mut config = BindingsConfig::default();
        config.allow_url("mqtt://localhost", &[Tenant::Anyone]).unwrap();
        let tenants = Tenants::new(&config);
        let chain = Chain::open(Arc::new(MockNode(0))).await.unwrap();
        for gateway in [GATEWAY, Address::ZERO] {
            let request = ThingRequest {
                thing: B256::repeat_byte(7),
                generation: U64::from(GENERATION),
                operation: pervade_rpc_types::RequestOperation::InvokeAction,
                gateways: vec![gateway],
                ..ThingRequest::default()
            };
            let served = authorize(&chain, &tenants, &request, Tenant::Anyone).await.unwrap();
            assert_eq!(served.is_ok(), gateway == GATEWAY);
        }
    }

    #[tokio::test]
    async fn open_request_needs_the_same_generation_and_tenant_and_a_current_grant() {
        let named = Tenant::Account(TENANT);
        let mut config = BindingsConfig::default();
        config.allow_url("mqtt://localhost", &[named]).unwrap();
        let tenants = Tenants::new(&config);
        for (granted, created, generation, tenant, is_allowed) in [
            (1, EXPIRY, GENERATION, named, true),
            (0b1110, EXPIRY, GENERATION, named, false),
            (1, EXPIRY + 1, GENERATION, named, false),
            (1, EXPIRY, GENERATION - 1, named, false),
            (1, EXPIRY, GENERATION, Tenant::Anyone, false),
        ] {
            let chain = Chain::open(Arc::new(MockNode(granted))).await.unwrap();
            let thing = B256::repeat_byte(7);
            let created = U64::from(created);
            let generation = U64::from(generation);
            let request = ThingRequest { thing, created, generation, ..ThingRequest::default() };
            let served = authorize(&chain, &tenants, &request, tenant).await.unwrap();
            assert_eq!(served.is_ok(), is_allowed, "{granted} {created} {generation} {tenant}");
        }
    }
}
