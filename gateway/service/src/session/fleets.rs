//! Checks new journal entries against the chain, and removes those of devices that cannot publish in their fleet.
//!
//! ```text
//!  entry ──► enrolled? ──yes──► with the topic's values? ──yes─────────────► checked
//!               └─no──► allowed by the enrollment rule? ──yes──────────────► checked; its batch enrolls the device
//!                                   └──no──► listed as waiting; the message becomes a dead letter
//! ```
use super::{SessionContext, instances::InstanceCache};
use crate::{
    GatewayError,
    chain::Chain,
    intake::ONLINE_PAYLOAD,
    limits::{ENTRIES_CHECKED_MAX, INSTANCES_MAX, URGENCY_RECHECK},
    publisher::SignedSource,
    rejections::Origin,
    rotation,
    status::{StatusBoard, WaitingDevice, count_messages},
    subscriptions::SubscriptionManager,
};
use alloy_primitives::B256;
use futures_util::future::try_join_all;
use pervade_bindings::Tenant;
use pervade_contracts::{IThings, OFFLINE_MAPPING, Rules, fleet};
use pervade_journal::{EntryKind, FleetDevice, JournaledMessage, Page};
use std::{
    collections::{BTreeMap, BTreeSet, btree_map},
    sync::Arc,
    time::Instant,
};

/// The gateway's state for the devices of all fleets.
pub(super) struct Fleets {
    checked_until: u64,
    instances: InstanceCache,
    /// The names of each fleet's placeholders in the order of an instance's values. A retired fleet has none.
    variables: BTreeMap<B256, Vec<String>>,
    unenrolled: Arc<BTreeSet<B256>>,
    pub(super) signed: BTreeMap<Tenant, BTreeMap<B256, SignedSource>>,
    /// The sources that have had entries since `active_since`.
    active: BTreeSet<B256>,
    active_since: Instant,
}

impl Default for Fleets {
    fn default() -> Self {
        Self {
            checked_until: 0,
            instances: InstanceCache::new(),
            variables: BTreeMap::new(),
            unenrolled: Arc::default(),
            signed: BTreeMap::new(),
            active: BTreeSet::new(),
            active_since: Instant::now(),
        }
    }
}

/// The result of checking an entry.
enum Admission {
    Admitted,
    /// The message reports the presence of an unknown device, which is no reason to enroll it.
    Ignored,
    /// The device is not enrolled, and only the owner can enroll it.
    Waiting,
    Rejected(&'static str),
}

impl Fleets {
    /// Returns the number up to which all entries have been checked. Only those may be published.
    pub(super) fn checked_until(&self) -> u64 {
        self.checked_until
    }

    /// Returns the devices whose checked entries must enroll them. Some may have been enrolled since.
    pub(super) fn unenrolled(&self) -> Arc<BTreeSet<B256>> {
        self.unenrolled.clone()
    }

    /// Invalidates the state of a thing or fleet that changed on chain.
    pub(super) fn changed(&mut self, thing: B256) {
        self.instances.remove(&thing);
        self.variables.remove(&thing);
    }

    /// Records that a device has been enrolled.
    pub(super) fn enrolled(&mut self, thing: B256) {
        if self.unenrolled.contains(&thing) {
            Arc::make_mut(&mut self.unenrolled).remove(&thing);
        }
    }

    /// Invalidates the state of all devices.
    pub(super) fn forget(&mut self) {
        self.instances = InstanceCache::new();
        self.variables.clear();
    }

    /// Checks an entry whose device and fleet have been looked up.
    fn admit(
        &mut self,
        entry: &JournaledMessage,
        device: &FleetDevice,
        rule: Option<&IThings::enrollmentQuotaOfReturn>,
    ) -> Admission {
        let variables = self.variables.get(&entry.source).map(Vec::as_slice).unwrap_or_default();
        let Some(instance) = self.instances.get(&entry.thing).filter(|instance| !instance.fleet.is_zero()) else {
            let is_presence = entry.mapping == OFFLINE_MAPPING || *entry.payload == ONLINE_PAYLOAD;
            let is_enrolling = self.unenrolled.contains(&entry.thing);
            if is_presence && !is_enrolling {
                return Admission::Ignored;
            }
            // A signed message can only come from a device that the owner has enrolled with a key.
            let is_admitted = entry.kind == EntryKind::Unsigned
                && device.values().len() == variables.len()
                && rule.is_some_and(|rule| rule.quota > 0 && device.id.starts_with(&rule.prefix))
                && (is_enrolling || self.unenrolled.len() < INSTANCES_MAX as usize);
            if !is_admitted {
                return Admission::Waiting;
            }
            Arc::make_mut(&mut self.unenrolled).insert(entry.thing);
            return Admission::Admitted;
        };
        let in_topic = |name: &String| device.variables.iter().find(|(known, _)| known == name);
        let differs = |(name, value)| in_topic(name).is_some_and(|(_, found)| found != value);
        if instance.values.is_empty() {
            Admission::Rejected("the device was removed from the fleet")
        } else if variables.iter().zip(&instance.values).any(differs) {
            Admission::Rejected(
                "the topic's values differ from those that the device was enrolled with; enroll it again",
            )
        } else {
            Admission::Admitted
        }
    }

    /// Checks the next page of new entries. `admitted` is the last entry that belongs to the publisher, once that is known.
    pub(super) async fn check_entries(
        &mut self,
        context: &SessionContext,
        subscriptions: &mut SubscriptionManager,
        admitted: Option<u64>,
    ) -> Result<(), GatewayError> {
        let after = self.checked_until;
        let last_number = context.journal.last_number();
        if after >= last_number {
            if !self.unenrolled.is_empty() && context.journal.summary().backlogs.is_empty() {
                self.unenrolled = Arc::default();
            }
            return Ok(());
        }
        let Some(admitted) = admitted else { return Ok(()) };

        let page = Page { after, limit: ENTRIES_CHECKED_MAX };
        let entries = context.journal.transact(move |transaction| transaction.entries(page)).await?;
        let rules = self.look_up_devices(&context.chain, &entries).await?;
        self.active.extend(entries.iter().map(|entry| entry.source));
        if self.active_since.elapsed() >= URGENCY_RECHECK {
            self.active_since = Instant::now();
            let urgent = &std::mem::take(&mut self.active) & &subscriptions.urgent();
            subscriptions.refresh(context.chain.clone(), urgent);
        }

        let mut dropped = Vec::new();
        for entry in &entries {
            let is_served = context.settings.tenants.contains_key(&entry.tenant);
            let admit = |device| self.admit(entry, device, rules.get(&entry.source));
            match entry.device.as_deref().map_or(Admission::Admitted, admit) {
                Admission::Admitted if entry.kind == EntryKind::Signed && is_served => {
                    let known = self.signed.entry(entry.tenant).or_default().entry(entry.source).or_default();
                    known.last_number = entry.number;
                    known.count += 1;
                }
                Admission::Admitted => {}
                // An earlier process has passed the entry on to the publisher, which alone may remove it.
                _ if entry.kind == EntryKind::Unsigned && entry.number <= admitted => {}
                admission => dropped.push((entry, admission)),
            }
        }
        for (source, known) in self.signed.values_mut().flatten().filter(|(_, one)| one.last_number > after) {
            let gateways = subscriptions.gateways(*source);
            known.rank = rotation::rank((*source).into(), 0, gateways, context.own).unwrap_or_default();
        }

        // The dead letters are stored first, so that a crash cannot lose a dropped entry.
        let unpublished: Vec<_> = dropped.iter().map(|(entry, _)| JournaledMessage::clone(entry)).collect();
        subscriptions.keep(&unpublished).await;
        context.journal.remove(dropped.iter().map(|(entry, _)| entry.number).collect()).await?;
        for (entry, admission) in dropped {
            match admission {
                Admission::Admitted | Admission::Ignored => {}
                Admission::Waiting => mark_waiting(&context.status, entry),
                Admission::Rejected(reason) => {
                    count_messages("rejected", 1);
                    let source = entry.source;
                    let device = entry.device.as_deref().cloned().unwrap_or_default();
                    let topic = subscriptions.topic(source, entry.mapping, &device.variables).unwrap_or_default();
                    context.status.reject(Origin { source, device: device.id, topic }, reason);
                }
            }
        }

        self.checked_until = entries.last().map_or(last_number, |entry| entry.number);
        Ok(())
    }

    /// Looks up the devices and fleets that are not cached. Returns the enrollment rules of the fleets that have
    /// unenrolled devices.
    async fn look_up_devices(
        &mut self,
        chain: &Chain,
        entries: &[JournaledMessage],
    ) -> Result<BTreeMap<B256, IThings::enrollmentQuotaOfReturn>, GatewayError> {
        let of_fleets = || entries.iter().filter(|entry| entry.device.is_some());
        // Read the rules before the devices. Otherwise a device that takes the last place in between would look like
        // one for which no place is left.
        let mut rules = BTreeMap::new();
        let mut unknown = BTreeSet::new();
        for entry in of_fleets() {
            if let btree_map::Entry::Vacant(variables) = self.variables.entry(entry.source) {
                let registered = chain.thing(entry.source).await?.unwrap_or_default();
                let names = fleet::variables(&registered.id, &registered.description);
                variables.insert(names.into_iter().map(str::to_owned).collect());
            }
            if self.instances.get(&entry.thing).is_none_or(|instance| instance.fleet.is_zero()) {
                unknown.insert(entry.thing);
                if let btree_map::Entry::Vacant(rule) = rules.entry(entry.source) {
                    rule.insert(chain.admission(entry.source).await?);
                }
            }
        }
        let unknown = Vec::from_iter(unknown);
        let pages = unknown.chunks(Rules::LATEST.limits.batch_messages_max);
        let calls = Vec::from_iter(pages.map(|things| IThings::instancesOfCall { things: things.to_vec() }));
        let lookups = Vec::from_iter(calls.iter().map(|call| chain.view(call)));
        let found = try_join_all(lookups).await?;
        for (thing, instance) in unknown.into_iter().zip(found.into_iter().flatten()) {
            self.instances.insert(thing, instance);
        }
        Ok(rules)
    }
}

/// Lists the device of a dropped entry as waiting for the owner. Keeping such entries would let anyone who can
/// publish to the fleet's topics fill the journal.
pub(super) fn mark_waiting(status: &StatusBoard, entry: &JournaledMessage) {
    let Some(FleetDevice { id, variables }) = entry.device.as_deref().cloned() else { return };
    count_messages("unenrolled", 1);
    let device = WaitingDevice { fleet: entry.source, id, values: variables.into_iter().collect(), messages: 1 };
    status.add_waiting(entry.thing, device);
}
