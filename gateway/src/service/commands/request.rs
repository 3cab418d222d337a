//! Translates between the chain's requests and reports, and the queue's commands and verdicts.
use super::command::{Command, CommandVerdict};
use crate::{
    service::{
        aggregation::{Report, proof},
        chain::{RequestOperation, RequestStatus, ThingRequest},
        limits::COMMAND_REPORT_SECONDS,
        response::{GatewayResponse, ResponseBody},
        rotation::{self, AttemptWindow},
    },
    tenant::Tenant,
    thing::Input,
};
use alloy_primitives::{Address, B256, keccak256};
use alloy_signer_local::PrivateKeySigner;
use pervade_contracts::SigningDomain;
use serde_json::{Value, json};

pub(super) fn command(request: &ThingRequest, tenant: Tenant, own: Address) -> Command {
    let (id, created, deadline) = (request.request_id, request.created.to::<u64>(), request.deadline.to::<u64>());
    // At least a second remains, because Mosquitto takes an expiry of 0 for none.
    let margin = (deadline.saturating_sub(created) / 4).clamp(1, COMMAND_REPORT_SECONDS);
    let window = |time| AttemptWindow::at(id, created, request.max_attempts, time);
    let last_window = std::iter::successors(window(created), |previous| window(previous.ends_at)).last();
    Command {
        id,
        thing: request.thing,
        tenant,
        slot: slot(request),
        cutoff_ms: deadline.saturating_sub(margin).saturating_mul(1_000),
        give_up_ms: last_window.map_or(created, |window| window.starts_at).saturating_mul(1_000),
        sends_max: request.max_attempts,
        gateways: request.gateways.len() as u32,
        rank: rotation::rank(request.thing.into(), 0, &request.gateways, own).unwrap_or_default(),
        is_claimed: request.status == RequestStatus::Queued,
    }
}

/// Identifies what a write sets. URI variables can select a channel, and many devices merge the members of an object.
fn slot(request: &ThingRequest) -> Option<B256> {
    let input = Input::parse(&request.input).ok().filter(|_| request.operation == RequestOperation::WriteProperty)?;
    Some(keccak256(json!([request.affordance, input.variables, shape(&input.data?)]).to_string()))
}

/// Returns the names of an object's members at all depths, without their values.
fn shape(data: &Value) -> Value {
    let Value::Object(members) = data else { return Value::Null };
    Value::Object(members.iter().map(|(name, value)| (name.clone(), shape(value))).collect())
}

impl CommandVerdict {
    /// Builds the report at `now_ms`. Returns `None` if the chain requires the signatures of other gateways, which know
    /// nothing about the command. Such a request expires.
    pub(crate) fn into_report(
        self,
        request: &ThingRequest,
        key: &PrivateKeySigner,
        domain: SigningDomain,
        now_ms: u64,
    ) -> Option<Report> {
        let Self { code, result, observed_at_ms, signature } = self;
        let needs_others = request.aggregation.is_device_signed() && request.gateways.len() > 1;
        let (request, request_hash) = (request.request_id, request.request_hash);
        let response = if !signature.is_empty() {
            GatewayResponse { request, request_hash, attempt: 0, code, result, observed_at_ms, signature }
        } else if needs_others {
            return None;
        } else {
            let observed_at_ms = if observed_at_ms == 0 { now_ms } else { observed_at_ms.min(now_ms) };
            let body = ResponseBody { request, request_hash, attempt: 1, code, result, observed_at_ms };
            GatewayResponse::sign(key, domain, body)?
        };
        Some(Report { code, proof: proof([&response].into_iter(), false, key.address()), result: response.result })
    }
}
