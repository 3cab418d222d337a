//! Applies tenancy to the service loop: admits only the requests of tenants, charges budgets and handles transfers.
use super::{OwnedThing, ServiceState, Session, Usage};
use crate::{
    FailureCode, GatewayError, Tenant,
    service::{
        chain::ThingRequest,
        job::JobTime,
        status::{AttemptFailure, TenantStatus, count_messages},
    },
};
use alloy_primitives::{B256, U256};
use std::{collections::BTreeMap, time::Instant};

/// The rejection reason for a message that was still waiting when its thing left the tenant.
const TRANSFERRED: &str = "the thing changed its owner before the message was published";

impl Session {
    /// Returns the open requests that this gateway serves, and the tenant of each.
    ///
    /// Other requests are only listed in the status. Reporting their failure would cost gas that no tenant answers for.
    pub(super) async fn served_requests(
        &self,
        state: &ServiceState,
        requests: Vec<ThingRequest>,
    ) -> Result<(Vec<ThingRequest>, BTreeMap<U256, Tenant>), GatewayError> {
        let (mut served, mut tenants, mut known) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
        for request in requests {
            if !request.is_open() || !request.gateways.contains(&state.own) {
                continue;
            }
            let (request_id, key) = (request.request_id, (request.thing, request.requester));
            let tenant = match (state.jobs.get(&request_id), known.get(&key)) {
                (Some(job), _) => Ok(job.tenant),
                (None, Some(tenant)) => Result::clone(tenant),
                (None, None) => {
                    let found = state.ownership.request(&self.chain, &request).await?;
                    known.entry(key).or_insert(found.map(|served| served.principal.tenant)).clone()
                }
            };
            match tenant {
                Ok(tenant) => {
                    tenants.insert(request_id, tenant);
                    served.push(request);
                }
                Err(failure) => {
                    tracing::debug!(request = %request_id, %failure, "ignoring request");
                    let (code, reason) = (failure.code as u16, failure.reason);
                    self.status.failed(AttemptFailure { request_id, attempt: 1, code, reason });
                }
            }
        }
        Ok((served, tenants))
    }

    /// Admits those of `requests` that this gateway serves.
    pub(super) async fn admit_requests(
        &mut self,
        state: &mut ServiceState,
        requests: Vec<ThingRequest>,
    ) -> Result<(), GatewayError> {
        let (requests, tenants) = self.served_requests(state, requests).await?;
        let now = self.now();
        for request in requests {
            self.has_more |= !state.evicted.admit(&mut state.jobs, request, state.own, now);
        }
        state.assign_tenants(&tenants);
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
                state.usage.settle(hash, self.chain.gas_used(hash).await?);
            }
        }
        Ok(())
    }

    /// Ends a tenant's use of a thing or fleet at once. Its queued messages must not become the new owner's data.
    pub(super) fn on_transferred(&self, state: &mut ServiceState, thing: B256) {
        let Some(tenant @ Tenant::Account(_)) = state.subscriptions.tenant(thing) else { return };
        state.subscriptions.set(thing, None);
        self.release_messages(state, thing, tenant);
    }

    /// Drops the attestations that are queued for a thing that has left `tenant`.
    pub(super) fn release_messages(&self, state: &mut ServiceState, thing: B256, tenant: Tenant) {
        for _ in 0..state.mailbox.of(tenant).release_attestations(thing) {
            self.count_transferred(state, thing);
        }
    }

    /// Counts a message that is not published because its thing has left the tenant that received it.
    pub(super) fn count_transferred(&self, state: &mut ServiceState, thing: B256) {
        count_messages("rejected", 1);
        state.rejections.count(thing, TRANSFERRED, &self.status, Instant::now());
    }

    /// Applies the result of a thing's lookup to its subscriptions.
    pub(super) fn on_looked_up(&self, state: &mut ServiceState, id: B256, thing: Option<OwnedThing>) {
        let tenant = thing.as_ref().map(|thing| thing.principal.as_ref().ok().map(|principal| principal.tenant));
        // This also covers a transfer in blocks whose logs were skipped.
        if let (Some(before), Some(now)) = (state.subscriptions.tenant(id), tenant)
            && now != Some(before)
        {
            self.release_messages(state, id, before);
        }
        state.subscriptions.set(id, thing);
    }
}

impl ServiceState {
    /// Sets the tenants of newly admitted jobs.
    pub(super) fn assign_tenants(&mut self, tenants: &BTreeMap<U256, Tenant>) {
        for (id, tenant) in tenants {
            if let Some(job) = self.jobs.get_mut(id) {
                job.tenant = *tenant;
            }
        }
    }

    pub(crate) fn tenant_statuses(&self) -> Vec<TenantStatus> {
        let subscriptions = self.subscriptions.counts();
        let complete = |(tenant, status): (Tenant, TenantStatus)| TenantStatus {
            subscriptions: subscriptions.get(&tenant).copied().unwrap_or_default(),
            messages: status.messages_max.saturating_sub(self.subscriptions.free_message_slots(tenant)),
            ..status
        };
        self.usage.statuses().map(complete).collect()
    }
}
