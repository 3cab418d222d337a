//! Which thing is meant by an id.
use crate::{NodeError, remote::Remote};
use alloy_primitives::{Address, B256, Bytes, U64, U256, keccak256};
use alloy_sol_types::{SolEvent, SolValue};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings;
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeMap;

/// Blocks of one question for logs.
const LOG_BLOCKS_MAX: u64 = 100_000;

/// A thing, as `pervade_getThing` shows it.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Thing {
    pub(super) thing: B256,
    pub(super) id: String,
    pub(super) owner: Address,
    pub(super) generation: U64,
    pub(super) key_type: String,
    pub(super) description: String,
    pub(super) gateways: Vec<Address>,
    pub(super) voucher: String,
    pub(super) fleet: Option<B256>,
    #[serde(default)]
    pub(super) offline: bool,
}

/// A thing, as `pervade_getThings` lists it.
#[derive(Deserialize)]
pub(super) struct Listed {
    pub(super) thing: B256,
    pub(super) id: String,
    pub(super) owner: Address,
    pub(super) fleet: Option<B256>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Log {
    pub(super) topics: Vec<B256>,
    pub(super) data: Bytes,
    pub(super) transaction_hash: B256,
}

/// Whether an id is that of a fleet.
pub(super) fn is_fleet(id: &str) -> bool {
    pervade_contracts::fleet::split_placeholder(id).is_some()
}

/// What names a thing without a key that an account registers.
pub(super) fn own_name(owner: Address, id: &str) -> B256 {
    keccak256((owner, id.to_owned()).abi_encode_params())
}

/// A registered thing.
pub(super) async fn get(node: &Remote, thing: B256) -> Result<Option<Thing>, NodeError> {
    node.call("pervade_getThing", json!([thing])).await
}

/// The registered thing that an id or a name on the chain means: the account's own one first.
pub(super) async fn find(node: &Remote, name: &str, own: Option<Address>) -> Result<B256, NodeError> {
    if let Some(thing) = name.strip_prefix("0x").filter(|digits| digits.len() == 64).and_then(|_| name.parse().ok()) {
        return Ok(thing);
    }
    for thing in own.map(|own| own_name(own, name)).into_iter().chain([keccak256(name)]) {
        if get(node, thing).await?.is_some() {
            return Ok(thing);
        }
    }
    let mut found = registered(node, name).await?;
    found.retain(|thing| thing.id == name);
    let refuse = |reason| Err(NodeError::Argument { name: "THING", reason });
    match found.as_slice() {
        [] => refuse(format!("no thing {name} is registered: `pervade thing list` shows those that are")),
        [one] => Ok(one.thing),
        many => {
            let all: Vec<_> = many.iter().map(|one| format!("{} of {}", one.thing, one.owner)).collect();
            refuse(format!("several are called {name}; name the one that is meant: {}", all.join(", ")))
        }
    }
}

/// All things that are registered now and have this text in their ids, sorted by these.
pub(super) async fn registered(node: &Remote, text: &str) -> Result<Vec<Listed>, NodeError> {
    #[derive(Deserialize)]
    struct Page {
        things: Vec<Listed>,
        next: Option<U256>,
    }
    let (mut things, mut cursor) = (Vec::<Listed>::new(), None);
    loop {
        let page: Page = node.call("pervade_getThings", json!([{ "text": text, "cursor": cursor }])).await?;
        things.extend(page.things);
        if page.next.is_none() {
            things.sort_by(|one, other| one.id.cmp(&other.id));
            return Ok(things);
        }
        cursor = page.next;
    }
}

/// Accounts that may use a thing, with the bits of what for, as far as the node's logs say.
pub(super) async fn grants(node: &Remote, thing: B256) -> Result<BTreeMap<Address, (u8, u64)>, NodeError> {
    let head: u64 = node.call::<U64>("eth_blockNumber", json!([])).await?.to();
    let mut grants = BTreeMap::new();
    for from in (node.first_logs().await?..=head).step_by(usize::try_from(LOG_BLOCKS_MAX).unwrap_or(usize::MAX)) {
        let to = from.saturating_add(LOG_BLOCKS_MAX - 1).min(head);
        let filter = json!({
            "fromBlock": U64::from(from), "toBlock": U64::from(to), "address": THINGS_ADDRESS,
            "topics": [[IThings::Granted::SIGNATURE_HASH, IThings::ThingRegistered::SIGNATURE_HASH], thing],
        });
        let logs: Vec<Log> = node.call("eth_getLogs", json!([filter])).await?;
        for log in logs {
            let (Some(kind), Some(consumer)) = (log.topics.first(), log.topics.get(2)) else { continue };
            // A new generation begins without any.
            if *kind == IThings::ThingRegistered::SIGNATURE_HASH {
                grants.clear();
            } else if let Ok(grant) = IThings::Granted::abi_decode_data(&log.data) {
                grants.insert(Address::from_word(*consumer), grant);
            }
        }
    }
    grants.retain(|_, (operations, _)| *operations != 0);
    Ok(grants)
}
