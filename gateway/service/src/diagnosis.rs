//! Explains the messages that the chain rejects. Its logs carry only error codes, so the gateway decodes such a message
//! again, and looks up the device and the topic.
use super::{chain::Chain, rejections::Origin, status::StatusBoard};
use alloy_primitives::{B256, Bytes, U256, keccak256};
use alloy_sol_types::{SolCall, SolValue};
use pervade_bindings::Thing;
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::{ISemantics, ProtocolVersion, Rules};
use pervade_semantics::{Error, EventTime, Format, Mapping, MappingCache, Property, SemanticModel, WorkCounter};
use serde_json::json;
use std::time::UNIX_EPOCH;
use tokio::sync::mpsc;

/// The maximum number of messages that wait for an explanation. Further ones are counted without it.
const QUEUED_MAX: usize = 512;
/// The size of the cache of compiled mappings.
const MAPPINGS_BYTES_MAX: usize = 16 << 20;

/// A message that the chain rejected, or some of whose values it rejected.
#[derive(Debug, Clone)]
pub(crate) struct RejectedMessage {
    pub(crate) thing: B256,
    pub(crate) mapping: B256,
    pub(crate) payload: Bytes,
    pub(crate) observed_at_ms: u64,
    /// The chain's reason, which is shown unless decoding finds a better one. It is empty if only values were rejected.
    pub(crate) reason: String,
    /// Whether the mapping caused the rejection.
    pub(crate) is_decoding: bool,
}

/// A handle to the task that explains rejections. The task ends with its last handle.
#[derive(Clone)]
pub(crate) struct Diagnoser {
    queue: mpsc::Sender<RejectedMessage>,
    status: StatusBoard,
}

impl Diagnoser {
    pub(crate) fn start(chain: Chain, status: StatusBoard) -> Self {
        let (queue, mut queued) = mpsc::channel::<RejectedMessage>(QUEUED_MAX);
        let board = status.clone();
        tokio::spawn(async move {
            let mut mappings = MappingCache::<Mapping, MAPPINGS_BYTES_MAX>::new();
            while let Some(message) = queued.recv().await {
                let origin = origin(&chain, &message).await.unwrap_or_else(|| message.thing.into());
                if message.is_decoding
                    && mappings.get(&message.mapping).is_none()
                    && let Some(mapping) = fetch_mapping(&chain, message.mapping).await
                {
                    let bytes = mapping.memory_bytes();
                    mappings.insert(message.mapping, mapping, bytes);
                }
                let mapping = mappings.get(&message.mapping).filter(|_| message.is_decoding);
                let causes = mapping.map(|mapping| causes(mapping, &message)).unwrap_or_default();
                if causes.is_empty() && !message.reason.is_empty() {
                    board.reject(origin.clone(), &message.reason);
                }
                causes.iter().for_each(|cause| board.reject(origin.clone(), cause));
            }
        });
        Self { queue, status }
    }

    /// Adds a rejection to the status, as soon as its details are known.
    pub(crate) fn explain(&self, message: RejectedMessage) {
        if let Err(error) = self.queue.try_send(message) {
            let RejectedMessage { thing, reason, .. } = error.into_inner();
            if !reason.is_empty() {
                self.status.reject(thing, &reason);
            }
        }
    }
}

/// Looks up the device of a message, and the topic of the subscription that uses the message's mapping.
async fn origin(chain: &Chain, message: &RejectedMessage) -> Option<Origin> {
    let registered = chain.thing(message.thing).await.ok()??;
    let topic = topic_of(&registered.description, message.mapping).unwrap_or_default();
    Some(Origin { source: registered.fleet.unwrap_or(message.thing), device: registered.id, topic })
}

/// Returns the topic, queue or URL that a description names for the messages with a mapping.
pub(super) fn topic_of(description: &str, mapping: B256) -> Option<String> {
    let thing = Thing::parse(description.as_bytes()).ok()?;
    let mut feeds = thing.subscribable();
    feeds.sort_by_key(|(operation, name)| thing.mapping(*operation, name) != Some(mapping));
    let (operation, name) = feeds.first()?;
    thing.topic(*operation, name)
}

async fn fetch_mapping(chain: &Chain, id: B256) -> Option<Mapping> {
    compile_definition(&fetch_definition(chain, id).await?)
}

/// Returns the results of `mappingOf` and `modelOf` for a mapping and the version that defined it, ABI-encoded.
pub(super) async fn fetch_definition(chain: &Chain, id: B256) -> Option<Vec<u8>> {
    let call = ISemantics::mappingOfCall { mappingId: id };
    let mapping = chain.call_contract(SEMANTICS_ADDRESS, &call, json!({})).await.ok()?;
    let call = ISemantics::modelOfCall { model: mapping.model };
    let model = chain.call_contract(SEMANTICS_ADDRESS, &call, json!({})).await.ok()?;
    let mapping = Bytes::from(ISemantics::mappingOfCall::abi_encode_returns(&mapping));
    let model = Bytes::from(ISemantics::modelOfCall::abi_encode_returns(&model));
    let head = chain.rpc("eth_getStorageAt", json!([SEMANTICS_ADDRESS, mapping_slot(id), "latest"])).await.ok()?;
    Some((mapping, model, defining_version(head).get()).abi_encode_params())
}

/// Returns the first slot of a mapping in the Semantics precompile.
pub fn mapping_slot(id: B256) -> B256 {
    keccak256([id, B256::with_last_byte(1)].concat())
}

/// Returns the version that has defined a mapping, which is in bits 64 to 79 of its first slot.
pub fn defining_version(head: U256) -> ProtocolVersion {
    ProtocolVersion::new(head.wrapping_shr(64).wrapping_to())
}

/// Compiles the result of [`fetch_definition`].
pub(super) fn compile_definition(definition: &[u8]) -> Option<Mapping> {
    let (mapping, model) = <(Bytes, Bytes)>::abi_decode_params(definition).ok()?;
    // Release 0.4.0 has stored pairs, whose first value starts after two words. It knew only version 3.
    let version = match definition.starts_with(B256::with_last_byte(64).as_slice()) {
        true => ProtocolVersion::V3,
        false => ProtocolVersion::new(u16::abi_decode(definition.get(64..96)?).ok()?),
    };
    let mapping = ISemantics::mappingOfCall::abi_decode_returns(&mapping).ok()?;
    compile_mapping(&mapping, ISemantics::modelOfCall::abi_decode_returns(&model).ok()?, version)
}

/// Compiles a mapping that is defined on chain, under the version that defined it.
/// Returns `None` if this release cannot read the mapping.
pub fn compile_mapping(
    mapping: &ISemantics::mappingOfReturn,
    model: ISemantics::modelOfReturn,
    version: ProtocolVersion,
) -> Option<Mapping> {
    let property = |found: ISemantics::Property| {
        let ISemantics::Property { property: id, iri, kind, unit, exponent, minimum, maximum } = found;
        let (kind, is_counter) = Property::kind_from_abi(kind as u8)?;
        Some(Property { id, iri, kind, unit, exponent, minimum, maximum, is_counter })
    };
    let model =
        SemanticModel::new(model.iri, model.properties.into_iter().map(property).collect::<Option<_>>()?).ok()?;
    let format = *Format::ALL.get(mapping.format as usize)?;
    Mapping::compile_with(&model, format, &mapping.program, Rules::for_version(version)?).ok()
}

/// Decodes a message and describes why it, or each of its rejected values, was rejected.
fn causes(mapping: &Mapping, message: &RejectedMessage) -> Vec<String> {
    // The block is recent, so the host's clock is close enough to its time to recognize a clock that was reset.
    let now_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().saturating_mul(1_000);
    let time = EventTime::of_message(message.observed_at_ms, now_ms);
    let mut causes = match mapping.read_message(message.thing, &message.payload, time, &mut WorkCounter::default()) {
        Err(error) => vec![format!("the mapping cannot decode the payload: {}", with_advice(&error))],
        Ok(decoded) => {
            let describe = |rule, reason| format!("only a part of the payload counts: {rule}: {}", with_advice(reason));
            decoded.rejected.iter().map(|rejected| describe(&rejected.rule, &rejected.reason)).collect()
        }
    };
    causes.dedup();
    causes
}

/// Describes a decoding error, with the likely fix if the error does not name it.
pub fn with_advice(error: &Error) -> String {
    match error {
        Error::TimeAhead { .. } | Error::TimeTooOld { .. } => {
            format!("{error}; check the device's clock and the mapping's `zone`")
        }
        _ => error.to_string(),
    }
}
