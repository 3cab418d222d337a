//! Turns a command into the request and the description for its one device, and checks that it is still allowed.
use crate::{
    chain::{Chain, ThingRequest},
    error::GatewayError,
    ownership::{ServedRequest, authorize, look_up_request},
    private::tag_of,
};
use alloy_primitives::{B256, keccak256};
use pervade_bindings::{Failure, Tenant, Tenants};
use pervade_contracts::{IPrivateStreams, fleet};
use pervade_private_store::Definition;
use pervade_rpc_types::PrivateDefinition;
use serde_json::json;
use std::sync::Arc;
use tokio::sync::Mutex;

/// The result of a lookup. The outer error is the node's, and the inner one ends the attempt.
type Found<T> = Result<Result<T, Failure>, GatewayError>;

/// The definition that was used last, with its hash. The devices of a command need the same one at the same time.
#[derive(Clone, Default)]
pub(super) struct DefinitionCache(Arc<Mutex<Option<(B256, Definition)>>>);

/// Authorizes an attempt. For a `device` of a fleet command, it also narrows `request` to that device.
pub(super) async fn resolve(
    chain: &Chain,
    tenants: &Tenants,
    definitions: &DefinitionCache,
    request: &mut ThingRequest,
    device: Option<B256>,
    tenant: Tenant,
) -> Found<ServedRequest> {
    let Some(device) = device else { return authorize(chain, tenants, request, tenant).await };
    // Devices can share a reply topic, so each needs its own idempotency key.
    request.challenge = keccak256([request.challenge.0, device.0].concat());
    request.max_result_bytes = u32::MAX;
    if request.private {
        return Ok(match authorize(chain, tenants, request, tenant).await? {
            Ok(served) => {
                let description = definitions.describe(chain, request.thing, device).await?;
                description.map(|description| ServedRequest { description, ..served })
            }
            Err(failure) => Err(failure),
        });
    }
    let generation = chain.thing(device).await?.map(|instance| instance.generation).unwrap_or_default();
    // The request has the generation of the fleet. If that is still current, the instance had the same owner above.
    if let Err(failure) = look_up_request(chain, tenants, request).await? {
        return Ok(Err(failure));
    }
    request.thing = device;
    request.generation = generation;
    authorize(chain, tenants, request, tenant).await
}

impl DefinitionCache {
    /// Returns the description of a private device. No failure reveals anything about the definition or the device.
    async fn describe(&self, chain: &Chain, stream: B256, tag: B256) -> Found<String> {
        let hash = chain.view(&IPrivateStreams::privateStreamOfCall { stream }).await?.definitionHash;
        let id = chain.thing(tag).await?.map(|device| device.id).unwrap_or_default();
        let mut cached = self.0.lock().await;
        if cached.as_ref().is_none_or(|(known, _)| *known != hash) {
            let found: Option<PrivateDefinition> = chain.rpc("pervade_getPrivateDefinition", json!([stream])).await?;
            let definition = found.and_then(|found| Definition::decode(&found.definition).ok());
            *cached = definition.filter(|definition| definition.hash() == hash).map(|definition| (hash, definition));
        }
        // Any owner can register the hash of another's definition.
        Ok(match cached.as_ref().map(|(_, definition)| definition).filter(|definition| definition.stream() == stream) {
            None => Err(Failure::unreachable("the node does not have the stream's definition")),
            Some(definition) if !definition.is_fleet && tag == stream => Ok(definition.description.clone()),
            Some(definition) if definition.is_fleet && tag_of(chain, definition, &id).await? == Some(tag) => {
                instantiate(&definition.id, &definition.description, &id)
                    .ok_or_else(|| Failure::malformed("the fleet's ID must have every placeholder"))
            }
            Some(_) => Err(Failure::unreachable("the node has no message of a device with this tag in the stream")),
        })
    }
}

/// Returns the description of the instance `id`, if that ID determines all values of the model.
fn instantiate(template: &str, model: &str, id: &str) -> Option<String> {
    let (prefix, mut name, mut rest) = fleet::split_placeholder(template)?;
    let mut remaining = id.strip_prefix(prefix)?;
    let mut values = Vec::new();
    // The intake accepts only devices whose values end at the first separator.
    while let Some((separator, next, after)) = fleet::split_placeholder(rest) {
        let (value, others) = remaining.split_once(separator)?;
        values.push((name, value));
        remaining = others;
        name = next;
        rest = after;
    }
    values.push((name, remaining.strip_suffix(rest)?));

    // The values are percent-encoded, including any character that has a meaning in a query.
    let decoded = values.iter().map(|(_, value)| Some(url::form_urlencoded::parse(value.as_bytes()).next()?.0));
    let decoded: Vec<_> = decoded.collect::<Option<_>>()?;
    let values: Vec<_> = values.iter().zip(&decoded).map(|((name, _), value)| (*name, &**value)).collect();
    fleet::instance_id(template, &values).ok().filter(|derived| derived == id)?;
    fleet::describe(model, template, id, &values).ok()
}

#[cfg(test)]
mod tests {
    use super::instantiate;

    #[test]
    fn id_must_determine_every_value() {
        for (template, id, topic) in [
            ("urn:{{A}}:{{B}}.x", "urn:a%2F1:b%26%20.x", Some(r#""a/1/b& ""#)),
            ("urn:{{A}}:{{B}}", "urn:a:b:c", Some(r#""a/b:c""#)),
            ("urn:{{A}}{{B}}", "urn:ab", None),
            ("urn:{{A}}:{{B}}", "urn:a:%23", None),
            ("urn:{{A}}", "urn:a", None),
        ] {
            assert_eq!(instantiate(template, r#""{{A}}/{{B}}""#, id).as_deref(), topic, "{id}");
        }
    }
}
