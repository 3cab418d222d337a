//! Applies tenancy to the service loop: admits only the requests of tenants and charges budgets.
use super::{ServiceState, Session, Usage};
use crate::{
    FailureCode, GatewayError, Tenant,
    service::{
        admission::ServedRequest,
        chain::{ThingRequest, is_command},
        job::JobTime,
        status::{AttemptFailure, TenantStatus},
    },
};
use alloy_primitives::U256;
use std::collections::BTreeMap;

impl Session {
    /// Returns the open requests that this gateway serves, and the tenant of each.
    ///
    /// Other requests are only listed in the status. Reporting their failure would cost gas that no tenant answers for.
    pub(super) async fn served_requests(
        &self,
        state: &ServiceState,
        requests: Vec<ThingRequest>,
    ) -> Result<Vec<ServedRequest>, GatewayError> {
        let (mut served, mut known) = (Vec::new(), BTreeMap::new());
        for request in requests {
            if !request.is_open() || !request.gateways.contains(&state.own) {
                continue;
            }
            let (request_id, key) = (request.request_id, (request.thing, request.generation, request.requester));
            let tenant = match (state.jobs.get(&request_id), known.get(&key)) {
                (Some(job), _) => Ok(job.tenant),
                (None, Some(tenant)) => Result::clone(tenant),
                (None, None) => {
                    let found = state.ownership.request(&self.chain, &request).await?;
                    known.entry(key).or_insert(found.map(|served| served.principal.tenant)).clone()
                }
            };
            match tenant {
                Ok(tenant) => served.push(ServedRequest { request, tenant }),
                Err(failure) => {
                    tracing::debug!(request = %request_id, %failure, "ignoring request");
                    let (code, reason) = (failure.code as u16, failure.reason);
                    self.status.failed(AttemptFailure { request_id, attempt: 1, code, reason });
                }
            }
        }
        Ok(served)
    }

    /// Admits those of `requests` that this gateway serves.
    pub(super) async fn admit_requests(
        &mut self,
        state: &mut ServiceState,
        requests: Vec<ThingRequest>,
    ) -> Result<(), GatewayError> {
        let requests = self.served_requests(state, requests).await?;
        let now = self.now();
        for request in requests {
            if !is_command(&request.request) {
                self.has_more |= !state.evicted.admit(&mut state.jobs, request, state.own, now);
            } else if let Some(commands) = &mut state.commands {
                commands.admit(request.request, request.tenant);
            }
        }
        Ok(())
    }

    /// Removes the jobs whose deadline has passed, and lists those that were held back by their tenant's budget.
    pub(super) fn expire_jobs(&self, state: &mut ServiceState, now: JobTime) {
        for (request_id, job) in state.jobs.extract_if(.., |_, job| job.is_over(now)) {
            self.note_if_held_back(&state.usage, request_id, job.tenant);
        }
    }

    /// Lists an expired request in the status if its tenant has no budget.
    pub(super) fn note_if_held_back(&self, usage: &Usage, request_id: U256, tenant: Tenant) {
        if let Some(problem) = usage.problem(tenant) {
            let (code, reason) = (FailureCode::NotAllowed as u16, format!("the request expired: {problem}"));
            self.status.failed(AttemptFailure { request_id, attempt: 1, code, reason });
        }
    }

    /// Charges the transactions that are no longer pending to their tenants.
    pub(super) async fn settle_gas(&self, state: &mut ServiceState) -> Result<(), GatewayError> {
        for hash in state.usage.pending() {
            if !self.transactions.is_own(hash) {
                state.usage.settle(hash, self.chain.receipt(hash).await?.map(|receipt| receipt.unrefunded_gas));
            }
        }
        Ok(())
    }
}

impl ServiceState {
    pub(crate) fn tenant_statuses(&self) -> Vec<TenantStatus> {
        let (subscriptions, backlogs) = (self.subscriptions.counts(), self.journal.summary().backlogs);
        let complete = |(tenant, status): (Tenant, TenantStatus)| TenantStatus {
            subscriptions: subscriptions.get(&tenant).copied().unwrap_or_default(),
            messages: backlogs.get(&tenant).map_or(0, |backlog| backlog.entries as usize),
            journal_bytes: backlogs.get(&tenant).map_or(0, |backlog| backlog.bytes),
            journal_bytes_max: self.journal.share(),
            ..status
        };
        self.usage.statuses().map(complete).collect()
    }
}
