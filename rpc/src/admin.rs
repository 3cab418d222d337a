//! The `admin` namespace, with which an operator manages peers and settings.
//!
//! It exposes network addresses, so it is served only over the IPC socket ([`crate::ipc`]).
use crate::{
    NetworkControl, OperatorControl, PeerConnection, RpcError,
    api::{Api, Cost, Json, Module, asynchronous, json, light},
    params::Arguments,
};
use jsonrpsee::server::RegisterMethodError;
use serde_json::json as value;

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    light(module, "admin_nodeInfo", 0, node_info)?;
    asynchronous(module, "admin_peers", 0, Cost::Light, |params, api, _| async move {
        Arguments::new(&params, 0)?;
        let peers = network(&api)?.connections().await.map_err(failed)?;
        json(&peers.iter().map(peer).collect::<Vec<_>>())
    })?;
    asynchronous(module, "admin_addPeer", 1, Cost::Light, |params, api, _| async move {
        let address = Arguments::new(&params, 1)?.required(0)?;
        network(&api)?.add_peer(address).await.map_err(failed)?;
        json(&true)
    })?;
    asynchronous(module, "admin_removePeer", 1, Cost::Light, |params, api, _| async move {
        let peer_id = Arguments::new(&params, 1)?.required(0)?;
        network(&api)?.remove_peer(peer_id).await.map_err(failed)?;
        json(&true)
    })?;
    asynchronous(module, "admin_reload", 0, Cost::Light, |params, api, _| async move {
        Arguments::new(&params, 0)?;
        json(&operator(&api)?.reload().await.map_err(failed)?)
    })?;
    light(module, "admin_restart", 0, |api, _| {
        operator(api)?.restart().map_err(failed)?;
        json(&true)
    })?;
    light(module, "admin_setLogLevel", 1, |api, arguments| {
        let level: String = arguments.required(0)?;
        operator(api)?.set_log_level(&level).map_err(failed)?;
        json(&true)
    })?;
    Ok(())
}

fn operator(api: &Api) -> Result<&dyn OperatorControl, RpcError> {
    let unavailable = || failed("this node has no reloadable settings".into());
    api.context.operator.as_deref().ok_or_else(unavailable)
}

fn network(api: &Api) -> Result<&dyn NetworkControl, RpcError> {
    let unavailable = || failed("this node is not connected to a peer-to-peer network".into());
    api.context.control.as_deref().ok_or_else(unavailable)
}

fn failed(reason: String) -> RpcError {
    RpcError::Execution { reason }
}

/// Handles `admin_nodeInfo`. Fields that geth also has use geth's names.
fn node_info(api: &Api, _: &Arguments<'_>) -> Result<Json, RpcError> {
    let context = &api.context;
    let head = api.storage().head();
    json(&value!({
        "id": context.cluster.as_ref().map(|cluster| cluster.status().peer_id),
        "name": context.client_version,
        "listenAddresses": context.control.as_ref().map(|network| network.listen_addresses()).unwrap_or_default(),
        "protocols": { "eth": {
            "network": api.spec().chain_id(),
            "genesis": api.spec().genesis_hash(),
            "head": head.hash,
        } },
    }))
}

fn peer(peer: &PeerConnection) -> serde_json::Value {
    value!({
        "id": peer.peer_id,
        "name": peer.agent,
        "network": { "remoteAddress": peer.address, "inbound": peer.is_inbound, "trusted": peer.is_trusted },
        "protocols": { "eth": { "number": peer.head } },
    })
}
