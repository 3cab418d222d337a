//! Messages that come over a fleet's subscription: whose they are, and what becomes of devices that the chain does not know.
//!
//! ```text
//!  topic ──► id ──► enrolled? ──yes───────────────────────────────────────────────► a message of that instance
//!                       └─no──► does the owner's rule admit it? ──yes──► enroll ──┘
//!                                               └──no──► shown as waiting; the message is dropped
//! ```
use super::{Purpose, Session, Work};
use crate::{
    GatewayError,
    service::{
        followers::{Arrived, Fleet},
        limits::{ENROLL_TIME, INSTANCES_MAX},
        status::{WaitingDevice, count_messages},
    },
};
use alloy_primitives::{B256, U256};
use alloy_sol_types::SolCall;
use pervade_chainspec::params::{BATCH_MESSAGES_MAX, ENROLL_INSTANCES_MAX};
use pervade_contracts::{IThings, OFFLINE_MAPPING, fleet};
use schnellru::{ByLength, LruMap};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque, btree_map::Entry},
    time::Instant,
};

/// Gas of `enroll`, and of each instance, at most. No estimate would do: it depends on which gateway comes first.
const ENROLL_GAS: u64 = 500_000;
const INSTANCE_GAS: u64 = 150_000;

/// What a gateway knows of the devices of fleets.
pub(super) struct Fleets {
    /// Messages whose device is not looked up yet, with its id.
    arrived: VecDeque<(Arrived, String)>,
    instances: LruMap<B256, IThings::Instance>,
    /// Devices that are being enrolled.
    newcomers: BTreeMap<B256, Newcomer>,
    /// Messages of these.
    held: usize,
}

struct Newcomer {
    device: WaitingDevice,
    since: Instant,
    is_sent: bool,
    messages: Vec<Arrived>,
}

impl Default for Fleets {
    fn default() -> Self {
        let instances = LruMap::new(ByLength::new(INSTANCES_MAX));
        Self { arrived: VecDeque::new(), instances, newcomers: BTreeMap::new(), held: 0 }
    }
}

impl Fleets {
    /// Messages that are here.
    pub(super) fn len(&self) -> usize {
        self.arrived.len().saturating_add(self.held)
    }

    pub(super) fn has_work(&self) -> bool {
        !self.arrived.is_empty()
    }

    /// A block says something of a thing, which may be an instance.
    pub(super) fn changed(&mut self, thing: B256) {
        self.instances.remove(&thing);
        let Some(Newcomer { device, messages, .. }) = self.newcomers.remove(&thing) else { return };
        self.held = self.held.saturating_sub(messages.len());
        messages.into_iter().rev().for_each(|message| self.arrived.push_front((message, device.id.clone())));
    }

    /// New devices of one fleet that no transaction has yet.
    fn next_enrollment(&self) -> Option<(Vec<B256>, IThings::enrollCall)> {
        let mut unsent = self.newcomers.iter().filter(|(_, newcomer)| !newcomer.is_sent).peekable();
        let fleet = unsent.peek()?.1.device.fleet;
        let of_fleet = unsent.filter(|(_, newcomer)| newcomer.device.fleet == fleet).take(ENROLL_INSTANCES_MAX);
        let (things, instances) = of_fleet
            .map(|(thing, newcomer)| (*thing, newcomer.device.values.values().cloned().collect::<Vec<_>>()))
            .unzip();
        Some((things, IThings::enrollCall { fleet, instances }))
    }

    /// Anything may have changed.
    pub(super) fn forget(&mut self) {
        self.instances.clear();
        while let Some(thing) = self.newcomers.keys().next().copied() {
            self.changed(thing);
        }
    }
}

impl Session {
    /// Takes a message of one of a fleet's devices.
    pub(super) fn receive_of_fleet(&self, work: &mut Work, of: &Fleet, mut arrived: Arrived) {
        match fleet::instance_id(&of.id, &arrived.variables) {
            Ok(id) => {
                arrived.thing = fleet::instance_name(arrived.feed.source, &id);
                work.fleets.arrived.push_back((arrived, id));
            }
            Err(reason) => {
                let reason = format!("its topic names no device of the fleet: {reason}");
                self.refuse(work, arrived.feed.source, &reason, arrived.receipt, Instant::now());
            }
        }
    }

    /// Passes on the messages of instances, and has new devices enrolled.
    pub(super) async fn sort_out_fleets(&mut self, work: &mut Work) -> Result<(), GatewayError> {
        let rules = self.look_up_devices(&mut work.fleets).await?;
        let now = Instant::now();
        while let Some((arrived, id)) = work.fleets.arrived.pop_front() {
            let (feed, fleets) = (arrived.feed.clone(), &mut work.fleets);
            let (Some(of), Some(instance)) = (&feed.fleet, fleets.instances.get(&arrived.thing)) else {
                fleets.arrived.push_front((arrived, id));
                break;
            };
            let in_topic = |name: &String| arrived.variables.iter().find(|(known, _)| known == name);
            let differs = |(name, value)| in_topic(name).is_some_and(|(_, found)| found != value);
            if let Some(newcomer) = fleets.newcomers.get_mut(&arrived.thing) {
                newcomer.messages.push(arrived);
                fleets.held = fleets.held.saturating_add(1);
            } else if instance.fleet.is_zero() && arrived.mapping == OFFLINE_MAPPING {
                arrived.receipt.accept();
            } else if instance.fleet.is_zero() {
                let values: BTreeMap<_, _> = arrived.variables.iter().cloned().collect();
                let admits = |rule: &IThings::admissionOfReturn| rule.places > 0 && id.starts_with(&rule.prefix);
                let is_admitted = values.len() == of.variables.len() && rules.get(&feed.source).is_some_and(admits);
                let device = WaitingDevice { fleet: feed.source, id, values, messages: 0 };
                if is_admitted {
                    fleets.held = fleets.held.saturating_add(1);
                    fleets.newcomers.insert(
                        arrived.thing,
                        Newcomer { device, since: now, is_sent: false, messages: vec![arrived] },
                    );
                } else {
                    self.let_wait(arrived.thing, device, vec![arrived]);
                }
            } else if instance.values.is_empty() {
                self.refuse(work, feed.source, "its device was removed from the fleet", arrived.receipt, now);
            } else if of.variables.iter().zip(&instance.values).any(differs) {
                let reason = "its topic has other values than its device was enrolled with: enroll it again";
                self.refuse(work, feed.source, reason, arrived.receipt, now);
            } else {
                self.read(work, arrived);
            }
        }
        self.enroll(work, now).await
    }

    /// Asks for the devices that are not known. Answers with the rules of the fleets that have new ones.
    async fn look_up_devices(
        &self,
        fleets: &mut Fleets,
    ) -> Result<BTreeMap<B256, IThings::admissionOfReturn>, GatewayError> {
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

    async fn enroll(&mut self, work: &mut Work, now: Instant) -> Result<(), GatewayError> {
        let is_over = |_: &B256, newcomer: &mut Newcomer| now.saturating_duration_since(newcomer.since) >= ENROLL_TIME;
        for (thing, Newcomer { device, messages, .. }) in work.fleets.newcomers.extract_if(.., is_over) {
            work.fleets.held = work.fleets.held.saturating_sub(messages.len());
            self.let_wait(thing, device, messages);
        }
        while self.transactions.has_room()
            && let Some((things, call)) = work.fleets.next_enrollment()
        {
            let gas = INSTANCE_GAS.saturating_mul(things.len() as u64).saturating_add(ENROLL_GAS);
            let call = (call.abi_encode().into(), Some(gas));
            if !self.transact(work, call, Purpose::Enroll, ("devices", U256::from(things.len()))).await? {
                break;
            }
            for thing in things {
                work.fleets.newcomers.entry(thing).and_modify(|newcomer| newcomer.is_sent = true);
            }
        }
        Ok(())
    }

    /// Shows a device to the fleet's owner. Its messages cannot wait: the broker would soon deliver no others.
    fn let_wait(&self, thing: B256, device: WaitingDevice, messages: Vec<Arrived>) {
        count_messages("unenrolled", messages.len());
        self.status.waits(thing, WaitingDevice { messages: messages.len() as u64, ..device });
        messages.into_iter().for_each(|message| message.receipt.accept());
    }
}
