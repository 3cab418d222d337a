//! The discovery methods `rpc_modules`, `rpc_discover` and `hardhat_getAutomine`, which are always enabled.
use crate::{
    RpcError,
    api::{Cost, Json, Module, asynchronous, json, light},
    http::Transport,
    params::Arguments,
};
use jsonrpsee::server::RegisterMethodError;
use std::{collections::BTreeMap, sync::OnceLock};

/// The version that is reported for every namespace, as in geth.
const VERSION: &str = "1.0";
/// The cached OpenRPC document, which describes all methods for client generators.
static DOCUMENT: OnceLock<Result<Json, String>> = OnceLock::new();

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    asynchronous(module, "rpc_modules", 0, Cost::Light, |params, api, extensions| async move {
        Arguments::new(&params, 0)?;
        let over_ws = extensions.get::<Transport>().is_some_and(|transport| *transport == Transport::Ws);
        let served = if over_ws { &api.namespaces.ws } else { &api.namespaces.http };
        json(&served.iter().map(|name| (name.as_str(), VERSION)).chain([("rpc", VERSION)]).collect::<BTreeMap<_, _>>())
    })?;
    light(module, "rpc_discover", 0, |api, _| {
        let document = DOCUMENT.get_or_init(|| json(&(api.describe)()?).map_err(|error| error.to_string()));
        document.clone().map_err(|reason| RpcError::Internal { reason })
    })?;
    // Hardhat Ignition waits for five confirmations unless automine is on. Pervade includes transactions promptly, and
    // its blocks are final.
    light(module, "hardhat_getAutomine", 0, |api, _| json(&api.spec().pervade().is_some()))
}
