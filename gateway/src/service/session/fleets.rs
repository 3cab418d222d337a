//! Attributes the messages of a fleet's subscription to instances and enrolls unknown devices.
//!
//! ```text
//!  topic ──► ID ──► enrolled? ──yes──────────────────────────────────────────────► message of that instance
//!                       └─no──► allowed by the enrollment rule? ──yes──► enroll ──┘
//!                                               └──no──► listed as waiting; the message is dropped
//! ```
use super::{ServiceState, Session, TransactionPurpose, sending::TransactionLabel};
use crate::{
    GatewayError, Tenant,
    service::{
        limits::{ENROLL_TIME, INSTANCES_MAX},
        status::{WaitingDevice, count_messages},
        subscriptions::{FleetTemplate, ReceivedMessage},
        transactions::Call,
        usage::Usage,
    },
};
use alloy_primitives::{B256, U256};
use alloy_sol_types::SolCall;
use pervade_chainspec::params::{BATCH_MESSAGES_MAX, ENROLL_INSTANCES_MAX};
use pervade_contracts::{IThings, fleet};
use schnellru::{ByLength, LruMap};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque, btree_map::Entry},
    time::Instant,
};

/// Upper bounds on the gas for `enroll` and for each instance. An estimate is unreliable because the cost depends on
/// which gateway is first.
const ENROLL_GAS: u64 = 500_000;
const INSTANCE_GAS: u64 = 150_000;

/// The gateway's state for the devices of all fleets.
pub(super) struct Fleets {
    /// The messages whose device has not been looked up yet, each with the device's ID.
    arrived: VecDeque<(ReceivedMessage, String)>,
    instances: LruMap<B256, IThings::Instance>,
    /// The devices whose enrollment is in progress.
    enrollments: BTreeMap<B256, PendingEnrollment>,
    /// The number of messages that are held for those devices.
    held: usize,
}

struct PendingEnrollment {
    device: WaitingDevice,
    tenant: Tenant,
    since: Instant,
    is_sent: bool,
    messages: Vec<ReceivedMessage>,
}

impl Default for Fleets {
    fn default() -> Self {
        let instances = LruMap::new(ByLength::new(INSTANCES_MAX));
        Self { arrived: VecDeque::new(), instances, enrollments: BTreeMap::new(), held: 0 }
    }
}

impl Fleets {
    /// Returns the number of messages that are waiting for a lookup or an enrollment.
    pub(super) fn len(&self) -> usize {
        self.arrived.len().saturating_add(self.held)
    }

    pub(super) fn has_work(&self) -> bool {
        !self.arrived.is_empty()
    }

    /// Invalidates the state of a thing that changed on chain and requeues its held messages.
    pub(super) fn changed(&mut self, thing: B256) {
        self.instances.remove(&thing);
        let Some(PendingEnrollment { device, messages, .. }) = self.enrollments.remove(&thing) else { return };
        self.held = self.held.saturating_sub(messages.len());
        messages.into_iter().rev().for_each(|message| self.arrived.push_front((message, device.id.clone())));
    }

    /// Returns the next `enroll` call, which covers devices of one fleet that have not been submitted yet, and
    /// the tenant that pays for it.
    fn next_enrollment(&self, usage: &Usage) -> Option<(Tenant, Vec<B256>, IThings::enrollCall)> {
        let is_due = |pending: &PendingEnrollment| !pending.is_sent && usage.has_budget(pending.tenant);
        let mut unsent = self.enrollments.iter().filter(|(_, pending)| is_due(pending)).peekable();
        let (fleet, tenant) = unsent.peek().map(|(_, pending)| (pending.device.fleet, pending.tenant))?;
        let same_fleet = unsent.filter(|(_, pending)| pending.device.fleet == fleet).take(ENROLL_INSTANCES_MAX);
        let (things, instances) = same_fleet
            .map(|(thing, pending)| (*thing, pending.device.values.values().cloned().collect::<Vec<_>>()))
            .unzip();
        Some((tenant, things, IThings::enrollCall { fleet, instances }))
    }

    /// Invalidates the state of all devices.
    pub(super) fn forget(&mut self) {
        self.instances.clear();
        while let Some(thing) = self.enrollments.keys().next().copied() {
            self.changed(thing);
        }
    }
}

impl Session {
    /// Queues a message from a fleet's subscription under the instance that its topic identifies.
    pub(super) fn receive_fleet_message(
        &self,
        state: &mut ServiceState,
        template: &FleetTemplate,
        mut arrived: ReceivedMessage,
    ) {
        match fleet::instance_id(&template.id, &arrived.variables) {
            Ok(id) => {
                arrived.thing = fleet::instance_name(arrived.feed.source, &id);
                state.fleets.arrived.push_back((arrived, id));
            }
            Err(reason) => {
                let reason = format!("the topic does not identify a device of the fleet: {reason}");
                self.reject(state, arrived.feed.source, &reason, arrived.ack_handle, Instant::now());
            }
        }
    }

    /// Forwards the messages of enrolled instances and enrolls new devices.
    pub(super) async fn process_fleet_messages(&mut self, state: &mut ServiceState) -> Result<(), GatewayError> {
        let rules = self.look_up_devices(&mut state.fleets).await?;
        let now = Instant::now();
        while let Some((arrived, id)) = state.fleets.arrived.pop_front() {
            let (feed, fleets) = (arrived.feed.clone(), &mut state.fleets);
            let (Some(template), Some(instance)) = (&feed.fleet, fleets.instances.get(&arrived.thing)) else {
                fleets.arrived.push_front((arrived, id));
                break;
            };
            let in_topic = |name: &String| arrived.variables.iter().find(|(known, _)| known == name);
            let differs = |(name, value)| in_topic(name).is_some_and(|(_, found)| found != value);
            if let Some(pending) = fleets.enrollments.get_mut(&arrived.thing) {
                pending.messages.push(arrived);
                fleets.held = fleets.held.saturating_add(1);
            } else if instance.fleet.is_zero() && arrived.presence.is_some() {
                arrived.ack_handle.accept();
            } else if instance.fleet.is_zero() {
                let values: BTreeMap<_, _> = arrived.variables.iter().cloned().collect();
                let admits = |rule: &IThings::enrollmentQuotaOfReturn| rule.quota > 0 && id.starts_with(&rule.prefix);
                let is_admitted =
                    values.len() == template.variables.len() && rules.get(&feed.source).is_some_and(admits);
                let device = WaitingDevice { fleet: feed.source, id, values, messages: 0 };
                if is_admitted {
                    fleets.held = fleets.held.saturating_add(1);
                    fleets.enrollments.insert(
                        arrived.thing,
                        PendingEnrollment {
                            device,
                            tenant: feed.tenant,
                            since: now,
                            is_sent: false,
                            messages: vec![arrived],
                        },
                    );
                } else {
                    self.mark_waiting(arrived.thing, device, vec![arrived]);
                }
            } else if instance.values.is_empty() {
                self.reject(state, feed.source, "the device was removed from the fleet", arrived.ack_handle, now);
            } else if template.variables.iter().zip(&instance.values).any(differs) {
                let reason = "the topic's values differ from those that the device was enrolled with; enroll it again";
                self.reject(state, feed.source, reason, arrived.ack_handle, now);
            } else {
                self.handle_message(state, arrived);
            }
        }
        self.enroll(state, now).await
    }

    /// Looks up the devices that are not cached. Returns the enrollment rules of the fleets that have unenrolled
    /// devices.
    async fn look_up_devices(
        &self,
        fleets: &mut Fleets,
    ) -> Result<BTreeMap<B256, IThings::enrollmentQuotaOfReturn>, GatewayError> {
        let things = fleets.arrived.iter().map(|(arrived, _)| arrived.thing);
        let unknown: BTreeSet<B256> = things.filter(|thing| fleets.instances.get(thing).is_none()).collect();
        for things in Vec::from_iter(unknown).chunks(BATCH_MESSAGES_MAX) {
            let found = self.chain.view(&IThings::instancesOfCall { things: things.to_vec() }).await?;
            for (thing, instance) in things.iter().zip(found) {
                fleets.instances.insert(*thing, instance);
            }
        }
        let mut rules = BTreeMap::new();
        for (arrived, _) in &fleets.arrived {
            if fleets.instances.peek(&arrived.thing).is_some_and(|instance| instance.fleet.is_zero())
                && let Entry::Vacant(entry) = rules.entry(arrived.feed.source)
            {
                entry.insert(self.chain.admission(arrived.feed.source).await?);
            }
        }
        Ok(rules)
    }

    async fn enroll(&mut self, state: &mut ServiceState, now: Instant) -> Result<(), GatewayError> {
        // An enrollment does not time out while it waits for its tenant's budget.
        for pending in state.fleets.enrollments.values_mut() {
            if !pending.is_sent && !state.usage.has_budget(pending.tenant) {
                pending.since = now;
            }
        }
        let is_expired =
            |_: &B256, pending: &mut PendingEnrollment| now.saturating_duration_since(pending.since) >= ENROLL_TIME;
        for (thing, PendingEnrollment { device, messages, .. }) in state.fleets.enrollments.extract_if(.., is_expired) {
            state.fleets.held = state.fleets.held.saturating_sub(messages.len());
            self.mark_waiting(thing, device, messages);
        }
        while self.transactions.has_capacity()
            && let Some((tenant, things, call)) = state.fleets.next_enrollment(&state.usage)
        {
            let gas = INSTANCE_GAS.saturating_mul(things.len() as u64).saturating_add(ENROLL_GAS);
            let call = Call::things(call.abi_encode().into(), Some(gas));
            let label = TransactionLabel { kind: "devices", id: U256::from(things.len()), tenant };
            if !self.transact(state, call, TransactionPurpose::Enroll, label).await? {
                break;
            }
            for thing in things {
                state.fleets.enrollments.entry(thing).and_modify(|pending| pending.is_sent = true);
            }
        }
        Ok(())
    }

    /// Lists a device as waiting for the owner and drops its messages. Holding them would eventually stall the
    /// subscription.
    fn mark_waiting(&self, thing: B256, device: WaitingDevice, messages: Vec<ReceivedMessage>) {
        count_messages("unenrolled", messages.len());
        self.status.add_waiting(thing, WaitingDevice { messages: messages.len() as u64, ..device });
        messages.into_iter().for_each(|message| message.ack_handle.accept());
    }
}
