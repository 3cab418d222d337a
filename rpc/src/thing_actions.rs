//! The methods with which an owner prepares the changes of a thing.
use crate::{
    RpcError,
    api::{Api, Json, Module, heavy, json},
    gateway::contacts,
    params::Arguments,
};
use alloy_primitives::{Address, B256};
use jsonrpsee::server::RegisterMethodError;
use pervade_agreements::{AgreementError, Viewer, list_agreements};
use pervade_rpc_types::{AgreementFilter, AgreementStatus};
use pervade_things::{NodeAccess, draft_mapping, list_grants, prepare_action, settings_of};

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    heavy(module, "pervade_prepareThingAction", 1, |api, arguments| {
        with_node(api, arguments, |node| json(&prepare_action(node, &arguments.required(0)?)?))
    })?;
    heavy(module, "pervade_getGrants", 1, |api, arguments| {
        with_node(api, arguments, |node| json(&list_grants(node, &arguments.required(0)?)?))
    })?;
    heavy(module, "pervade_getThingSettings", 1, |api, arguments| {
        with_node(api, arguments, |node| json(&settings_of(node, arguments.required(0)?)?))
    })?;
    heavy(module, "pervade_draftMapping", 1, |api, arguments| {
        with_node(api, arguments, |node| json(&draft_mapping(node, &arguments.required(0)?)?))
    })
}

fn with_node(
    api: &Api,
    arguments: &Arguments<'_>,
    handle: impl FnOnce(NodeAccess<'_>) -> Result<Json, RpcError>,
) -> Result<Json, RpcError> {
    let has_private_role = arguments.has_private_role();
    let embedded_gateway = || api.context.gateway.as_ref()?.status()["account"].as_str()?.parse::<Address>().ok();
    // The agreements only add a note, so an action does not fail with their list. That note names any damage.
    let agreements_on = |thing: B256| -> Result<Vec<u64>, String> {
        let filter =
            AgreementFilter { device: Some(thing), status: Some(AgreementStatus::Active), ..Default::default() };
        match list_agreements(&api.agreements, &Viewer { has_private_role, customer: None }, &filter) {
            Ok(page) => Ok(page.agreements.iter().map(|agreement| agreement.id).collect()),
            Err(AgreementError::Damaged { problem, .. }) => Err(problem),
            Err(AgreementError::History(error)) if error.is_damage() => Err(error.to_string()),
            Err(_) => Ok(Vec::new()),
        }
    };
    handle(NodeAccess {
        stores: &api.history,
        has_private_role,
        // A devnet can have another chain ID, but only the nodes of a test network have unlocked accounts.
        is_development: api.spec().is_development() || !api.context.accounts.is_empty(),
        embedded_gateway: &embedded_gateway,
        contacts: &|| contacts(api),
        agreements_on: &agreements_on,
    })
}
