//! `eth_capabilities`, which reports the blocks for which this node has data, so that routers can choose a node.
use crate::api::{Module, json, light};
use alloy_primitives::U64;
use jsonrpsee::server::RegisterMethodError;
use pervade_rpc_types::{Capabilities, CapabilitiesHead, DeleteStrategy, Retention};
use pervade_storage::{HistoryMode, Storage};

pub(super) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    light(module, "eth_capabilities", 0, |api, _| json(&capabilities(api.storage())))
}

fn capabilities(storage: &Storage) -> Capabilities {
    let head = storage.head();
    let oldest_block = U64::from(storage.first_block());
    let permanent = Retention { disabled: false, oldest_block, delete_strategy: None };
    let delete_strategy = match storage.history() {
        HistoryMode::Window { blocks } => Some(DeleteStrategy::Window { retention_blocks: U64::from(blocks) }),
        HistoryMode::Archive => None,
    };
    let state = Retention { disabled: false, oldest_block: U64::from(storage.first_state()), delete_strategy };
    Capabilities {
        head: CapabilitiesHead { number: U64::from(head.number()), hash: head.hash },
        state,
        tx: permanent,
        logs: permanent,
        receipts: permanent,
        blocks: permanent,
        stateproofs: state,
    }
}
