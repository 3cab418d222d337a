//! The open commands that are held in memory. Each tenant gets its oldest ones, so no queue ever has a gap.
use crate::{service::chain::ThingRequest, tenant::Tenant};
use alloy_primitives::U256;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
struct TenantBacklog {
    requests: BTreeMap<U256, ThingRequest>,
    /// The oldest command that was left on chain. Newer ones must not overtake it.
    first_omitted: Option<U256>,
}

/// The requests of the open commands.
#[derive(Debug)]
pub(crate) struct CommandBacklog {
    tenants: BTreeMap<Tenant, TenantBacklog>,
    /// The maximum number of commands of one tenant.
    share: usize,
}

impl CommandBacklog {
    pub(super) fn new(share: usize) -> Self {
        Self { tenants: BTreeMap::new(), share }
    }

    /// Adds a request, and omits the tenant's newest one if there are too many.
    pub(crate) fn insert(&mut self, request: ThingRequest, tenant: Tenant) {
        let backlog = self.tenants.entry(tenant).or_default();
        if backlog.first_omitted.is_none_or(|omitted| request.request_id < omitted) {
            backlog.requests.insert(request.request_id, request);
        }
        if backlog.requests.len() > self.share {
            backlog.first_omitted = backlog.requests.pop_last().map(|(id, _)| id);
        }
    }

    pub(super) fn remove(&mut self, id: U256) -> Option<Tenant> {
        self.tenants.iter_mut().find_map(|(tenant, backlog)| backlog.requests.remove(&id).map(|_| *tenant))
    }

    pub(crate) fn get(&self, id: U256) -> Option<(&ThingRequest, Tenant)> {
        self.tenants.iter().find_map(|(tenant, backlog)| Some((backlog.requests.get(&id)?, *tenant)))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&ThingRequest, Tenant)> {
        self.tenants
            .iter()
            .flat_map(|(tenant, backlog)| backlog.requests.values().map(move |request| (request, *tenant)))
    }

    /// Returns whether omitted commands would now fit.
    pub(super) fn needs_listing(&self) -> bool {
        self.tenants.values().any(|backlog| backlog.first_omitted.is_some() && backlog.requests.len() <= self.share / 2)
    }
}
