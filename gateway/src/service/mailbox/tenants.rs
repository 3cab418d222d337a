//! One mailbox for each tenant.
//!
//! A batch thus has a single payer. A tenant that relays or forges another tenant's signed message also cannot hold
//! the genuine one back, or have it compete with forgeries at the other's expense.
use super::{Mailbox, MessageKey};
use crate::{Tenant, service::limits::MAILBOX_MAX};
use alloy_primitives::B256;
use std::{
    collections::{BTreeMap, VecDeque},
    time::Instant,
};

/// The mailboxes of all tenants.
#[derive(Default)]
pub(crate) struct Mailboxes {
    by_tenant: BTreeMap<Tenant, Mailbox>,
    /// The tenant whose batch was sent last.
    pub(crate) last_served: Tenant,
}

impl Mailboxes {
    /// Returns a tenant's mailbox.
    pub(crate) fn of(&mut self, tenant: Tenant) -> &mut Mailbox {
        self.by_tenant.entry(tenant).or_default()
    }

    /// Returns a tenant's mailbox, if it has ever had a message.
    pub(crate) fn get(&self, tenant: Tenant) -> Option<&Mailbox> {
        self.by_tenant.get(&tenant)
    }

    /// Returns the number of messages of all tenants.
    pub(crate) fn len(&self) -> usize {
        self.by_tenant.values().map(Mailbox::len).sum()
    }

    /// Returns the remaining capacity. Messages that do not fit wait at their source.
    pub(crate) fn capacity(&self) -> usize {
        MAILBOX_MAX.saturating_sub(self.len())
    }

    /// Returns the tenants in the order in which they may send, starting after the one that sent last.
    pub(crate) fn turns(&self) -> VecDeque<Tenant> {
        let mut tenants: VecDeque<Tenant> = self.by_tenant.keys().copied().collect();
        tenants.rotate_left(tenants.partition_point(|tenant| *tenant <= self.last_served));
        tenants
    }

    /// Applies [`Mailbox::published`] to every mailbox. Returns whether any had the message.
    pub(crate) fn published(&mut self, key: MessageKey) -> bool {
        self.by_tenant.values_mut().fold(false, |found, mailbox| mailbox.published(key) | found)
    }

    /// Applies [`Mailbox::attested_by_other`] to the mailbox that has such a message. Returns whether there is one.
    pub(crate) fn attested_by_other(&mut self, thing: B256, payload: B256) -> bool {
        self.by_tenant.values_mut().any(|mailbox| mailbox.attested_by_other(thing, payload))
    }

    /// Applies [`Mailbox::recheck_all`] to every mailbox.
    pub(crate) fn recheck_all(&mut self, now: Instant) {
        self.by_tenant.values_mut().for_each(|mailbox| mailbox.recheck_all(now));
    }
}

impl Mailbox {
    /// Removes the messages of a thing or fleet that this gateway was going to attest, without acknowledging them.
    /// Returns their number.
    pub(crate) fn release_attestations(&mut self, source: B256) -> usize {
        self.queue.extract_if(.., |_, entry| entry.source == source && entry.attested_hash.is_some()).count()
    }
}
