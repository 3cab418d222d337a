//! Applies tenancy to the service loop: only the requests of tenants are served, each within its tenant's budget.
use super::SessionContext;
use crate::{
    GatewayError,
    admission::{Jobs, ServedRequest},
    chain::ThingRequest,
    ownership::look_up_request,
    status::{AttemptFailure, StatusBoard, TenantStatus},
    subscriptions::SubscriptionManager,
    usage::Usage,
};
use alloy_primitives::U256;
use pervade_bindings::{FailureCode, Tenant};
use pervade_journal::Journal;
use std::collections::BTreeMap;

/// Returns the open requests that this gateway serves, and the tenant of each. Those in `jobs` need no lookup.
///
/// Other requests are only listed in the status. Reporting their failure would cost gas that no tenant answers for.
pub(super) async fn served_requests(
    context: &SessionContext,
    jobs: &Jobs,
    requests: Vec<ThingRequest>,
) -> Result<Vec<ServedRequest>, GatewayError> {
    let mut served = Vec::new();
    let mut known = BTreeMap::new();
    for request in requests {
        if !request.is_open() || !request.gateways.contains(&context.own) {
            continue;
        }
        let request_id = request.request_id;
        let key = (request.thing, request.generation, request.requester);
        let tenant = match (jobs.get(&request_id), known.get(&key)) {
            (Some(job), _) => Ok(job.tenant),
            (None, Some(tenant)) => Result::clone(tenant),
            (None, None) => {
                let found = look_up_request(&context.chain, context.bindings.tenants(), &request).await?;
                known.entry(key).or_insert(found.map(|served| served.principal.tenant)).clone()
            }
        };
        match tenant {
            Ok(tenant) => served.push(ServedRequest { request, tenant }),
            Err(failure) => {
                tracing::debug!(request = %request_id, %failure, "ignoring request");
                let code = failure.code as u16;
                let reason = failure.reason;
                context.status.failed(AttemptFailure { request_id, attempt: 1, code, reason });
            }
        }
    }
    Ok(served)
}

/// Lists an expired request in the status if its tenant has no budget.
pub(super) fn note_if_held_back(status: &StatusBoard, usage: &Usage, request_id: U256, tenant: Tenant) {
    if let Some(problem) = usage.problem(tenant) {
        let code = FailureCode::NotAllowed as u16;
        let reason = format!("the request expired: {problem}");
        status.failed(AttemptFailure { request_id, attempt: 1, code, reason });
    }
}

pub(super) fn tenant_statuses(
    usage: &Usage,
    subscriptions: &SubscriptionManager,
    journal: &Journal,
) -> Vec<TenantStatus> {
    let subscriptions = subscriptions.counts();
    let backlogs = journal.summary().backlogs;
    let complete = |(tenant, status): (Tenant, TenantStatus)| TenantStatus {
        subscriptions: subscriptions.get(&tenant).copied().unwrap_or_default(),
        messages: backlogs.get(&tenant).map_or(0, |backlog| backlog.entries as usize),
        journal_bytes: backlogs.get(&tenant).map_or(0, |backlog| backlog.bytes),
        journal_bytes_max: journal.share(),
        ..status
    };
    usage.statuses().map(complete).collect()
}
