//! One mailbox for each tenant.
//!
//! A batch thus has a single payer. A tenant that relays or forges another tenant's signed message also cannot hold
//! the genuine one back, or have it compete with forgeries at the other's expense.
use super::{Mailbox, MessageKey};
use crate::{
    Tenant,
    journal::{Journal, JournalError},
};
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
    /// The entries that have yet to be removed from the journal.
    pub(crate) finished: Vec<u64>,
}

impl Mailboxes {
    /// Returns a tenant's mailbox.
    pub(crate) fn of(&mut self, tenant: Tenant) -> &mut Mailbox {
        self.by_tenant.entry(tenant).or_default()
    }

    /// Returns the number of messages of all tenants.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.by_tenant.values().map(|mailbox| mailbox.messages.len()).sum()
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

    /// Applies [`Mailbox::requeue_all`] to every mailbox.
    pub(crate) fn requeue_all(&mut self, now: Instant) {
        self.by_tenant.values_mut().for_each(|mailbox| mailbox.requeue_all(now));
    }

    /// Removes the finished messages from the journal. After an error, the next call tries again.
    pub(crate) async fn remove_finished(&mut self, journal: &Journal) -> Result<(), JournalError> {
        self.by_tenant.values_mut().for_each(|mailbox| self.finished.append(&mut mailbox.finished));
        journal.remove(self.finished.clone()).await?;
        self.finished.clear();
        Ok(())
    }
}
