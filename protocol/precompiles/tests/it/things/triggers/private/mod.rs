//! Tests of private streams and their triggers.
mod disputes;
mod erasure;
mod facts;
mod judge;
mod model;
mod parity;
mod signatures;
mod silence;
mod streams;
mod terms;

use super::*;
use pervade_chainspec::{MemberConfig, PervadeConfig};
use pervade_contracts::{
    IPrecompile::{Limit, LimitExceeded, NotAuthorized},
    IPrivateStreams::{self as abi, FactFault},
    Rules,
    private::{self, BatchHeader, Disclosure, Mark, PrivateMessage, Terms},
};
use pervade_evm_ext::test_utils::forwarder;
use pervade_precompiles::{
    Frame, PrecompileError,
    things::private::{self as queries, Decoder, Judge},
};
use pervade_readings::DeviceKey;
use std::collections::BTreeMap;

/// The member of [`OWNER`].
const CARRIER: u32 = 1;
/// The member of [`OTHER`], which reads the whole stream.
const RETAILER: u32 = 2;
/// The member of [`RIVAL_ACCOUNT`], which reads nothing.
const RIVAL: u32 = 3;
const RIVAL_ACCOUNT: Address = Address::repeat_byte(0xa4);
const TRUCK: B256 = B256::repeat_byte(0x71);
const VAN: B256 = B256::repeat_byte(0x72);
const EXPIRY: u64 = START + 10_000;
const RESPONSE: u64 = 60;
const TERMS: Terms = Terms { device: TRUCK, counterparty: RETAILER, expiry: EXPIRY, responseSeconds: RESPONSE as u32 };

pub(super) fn harness_with_members() -> Harness {
    let mut chain = PervadeConfig::new(Vec::new(), 200_000_000);
    let members = [("carrier", OWNER), ("retailer", OTHER), ("rival", RIVAL_ACCOUNT)];
    chain.members = members.map(|(name, admin)| MemberConfig::new(name, admin)).to_vec().into();
    let code = forwarder(THINGS_ADDRESS, 0xf1);
    Harness::with_code(chain, &[OWNER, OTHER, RELAYER, RIVAL_ACCOUNT], &[(CONTRACT, &code), (OTHER_CONTRACT, &code)])
}

fn registration(number: u8, is_fleet: bool) -> abi::registerPrivateCall {
    abi::registerPrivateCall {
        blindedId: B256::repeat_byte(number),
        isFleet: is_fleet,
        definitionHash: B256::repeat_byte(0xde),
        gateways: vec![RELAYER],
    }
}

fn exceeded(limit: Limit, maximum: usize) -> LimitExceeded {
    LimitExceeded { limit, maximum: U256::from(maximum) }
}

fn invalid(fault: FactFault) -> abi::InvalidFact {
    abi::InvalidFact { fault }
}

fn mark(second: u64, beyond: bool) -> Mark {
    Mark { timeMs: ms(second), beyond }
}

/// A committed batch, as its holders know it.
#[derive(Clone)]
struct Batch {
    header: BatchHeader,
    messages: BTreeMap<B256, Vec<PrivateMessage>>,
}

impl Batch {
    fn salt(index: usize) -> B256 {
        keccak256(index.to_be_bytes())
    }

    fn leaves(&self, tag: B256) -> Vec<B256> {
        let leaf = |(index, message): (usize, &PrivateMessage)| private::leaf(Self::salt(index), message.into());
        self.messages[&tag].iter().enumerate().map(leaf).collect()
    }

    fn entries(&self) -> Vec<(B256, B256)> {
        self.messages.keys().map(|tag| (self.header.key_of(*tag), private::device_value(&self.leaves(*tag)))).collect()
    }

    fn proof(&self, tag: B256) -> Vec<Bytes> {
        private::proofs(self.entries(), &[self.header.key_of(tag)]).1.remove(0)
    }

    fn disclosure(&self, tag: B256, index: usize) -> Disclosure {
        Disclosure {
            batch: self.header.number,
            message: self.messages[&tag][index].clone(),
            salt: Self::salt(index),
            leaves: self.leaves(tag),
            proof: self.proof(tag),
            ..Disclosure::default()
        }
    }
}

/// A [`World`] with members and a private fleet that [`RELAYER`] serves.
struct Fleet {
    world: World,
    stream: B256,
}

impl std::ops::Deref for Fleet {
    type Target = World;

    fn deref(&self) -> &World {
        &self.world
    }
}

impl std::ops::DerefMut for Fleet {
    fn deref_mut(&mut self) -> &mut World {
        &mut self.world
    }
}

impl Fleet {
    fn new() -> Self {
        let mut world = World::on(harness_with_members());
        let stream = world.send(OWNER, &registration(1, true));
        let mut fleet = Self { world, stream };
        fleet.set_reader(RETAILER, B256::ZERO, 0, u64::MAX).unwrap();
        fleet
    }

    fn now(&self) -> u64 {
        self.harness.block().1
    }

    fn query<T>(&mut self, read: impl FnOnce(&mut Frame<'_>, B256) -> Result<T, PrecompileError>) -> T {
        let stream = self.stream;
        self.harness.as_protocol(THINGS_ADDRESS, |frame| read(frame, stream)).unwrap()
    }

    fn set_reader(&mut self, member: u32, device: B256, from: u64, to: u64) -> Result<(), Failure> {
        let call = abi::setReaderCall { stream: self.stream, member, device, fromTime: from, toTime: to };
        self.try_send(OWNER, &call).map(drop)
    }

    /// Returns a message of the current time with temperatures, given as seconds after [`EPOCH`] and degrees.
    fn readings(&self, tag: B256, readings: &[(u64, i64)]) -> PrivateMessage {
        let public = self.temperatures(tag, tag, readings);
        PrivateMessage {
            timeMs: public.observedAtMs,
            mappingId: public.mappingId,
            payload: public.payload,
            ..PrivateMessage::default()
        }
    }

    fn commit(&mut self, messages: Vec<(B256, PrivateMessage)>) -> Batch {
        let (stream, count, time_ms) = (self.stream, messages.len() as u32, messages[0].1.timeMs);
        let sequence = self.send(OTHER, &abi::sequenceOfCall { stream, gateway: RELAYER }) + 1;
        let header = BatchHeader { gateway: RELAYER, sequence, ..BatchHeader::default() };
        let mut batch = Batch { header, messages: BTreeMap::new() };
        for (tag, message) in messages {
            batch.messages.entry(tag).or_default().push(message);
        }
        let root = private::root(batch.entries());
        let call = abi::commitCall { stream, sequence, root, count, firstMs: time_ms, lastMs: time_ms };
        let number = self.send(RELAYER, &call);
        batch.header = self.send(OTHER, &abi::batchOfCall { stream, batch: number });
        batch
    }

    /// Commits one message of [`TRUCK`] for each reading, and a warm one of [`VAN`].
    fn commit_readings(&mut self, readings: &[(u64, i64)]) -> Batch {
        let mut messages = vec![(VAN, self.readings(VAN, &[(1, 30)]))];
        messages.extend(readings.iter().map(|reading| (TRUCK, self.readings(TRUCK, &[*reading]))));
        self.commit(messages)
    }

    /// Returns a trigger from [`EPOCH`] with a limit of 8 degrees and a hysteresis of 1.
    fn threshold(&self) -> Trigger {
        let public = self.on_temperature(TriggerKind::Threshold);
        Trigger { thing: self.stream, mappingId: self.mapping, startTime: EPOCH, ..public }
    }

    /// Returns a trigger that fires after 100 seconds of silence from [`START`].
    fn silence(&self) -> Trigger {
        Trigger { thing: self.stream, startTime: START, duration: 100, ..self.on_thing(TriggerKind::Silence) }
    }

    fn propose(&mut self, trigger: Trigger, terms: Terms) -> U256 {
        self.send(CONTRACT, &abi::createPrivateTriggerCall { trigger, terms })
    }

    /// Creates and approves a trigger, and delivers its `Approved` notice.
    fn open_with(&mut self, trigger: Trigger, terms: Terms) -> U256 {
        let id = self.propose(trigger, terms);
        self.send(OWNER, &abi::approveTriggerCall { triggerId: id });
        assert_eq!(kinds(&self.deliver()), [FiringKind::Approved]);
        id
    }

    fn open(&mut self, config: fn(&Self) -> Trigger) -> U256 {
        self.open_with(config(self), TERMS)
    }

    fn endorse(&mut self, from: Address, id: U256, marks: &[Mark]) -> Vec<Firing> {
        self.send(from, &abi::endorseCall { triggerId: id, marks: marks.to_vec() });
        self.deliver()
    }

    fn disclose(&mut self, id: U256, disclosures: Vec<Disclosure>) -> Vec<Firing> {
        self.send(RIVAL_ACCOUNT, &abi::discloseCall { triggerId: id, disclosures });
        self.deliver()
    }

    fn state(&mut self, id: U256) -> abi::privateTriggerOfReturn {
        self.send(OTHER, &abi::privateTriggerOfCall { triggerId: id })
    }

    /// Returns a judge that has seen these batches.
    fn judge(&mut self, id: U256, batches: &[Batch]) -> Judge {
        self.judge_of(id, batches, TRUCK, None)
    }

    fn judge_of(&mut self, id: U256, batches: &[Batch], tag: B256, key: Option<&DeviceKey>) -> Judge {
        let mapping = self.mapping;
        let decoder = self.query(|frame, _| Decoder::load(frame, mapping));
        let mut judge = Judge::new(self.query(|frame, _| queries::trigger(frame, id)));
        for batch in batches {
            for (index, message) in batch.messages.get(&tag).into_iter().flatten().enumerate() {
                judge.add_batch(&batch.header);
                judge.add_message(&batch.header, index, message.into(), &decoder, key);
            }
        }
        judge
    }

    /// Endorses what a member's node would, and returns whether there was anything.
    fn run_agent(&mut self, judge: &Judge, member: u32) -> bool {
        let now = self.now();
        let next = self.query(|frame, _| queries::to_endorse(frame, &mut judge.clone(), member, now));
        let has_work = !next.is_empty();
        if has_work {
            let call = abi::endorseCall { triggerId: judge.trigger().id, marks: next };
            self.send(if member == CARRIER { OWNER } else { OTHER }, &call);
        }
        has_work
    }

    fn unproven(&mut self, judge: &Judge) -> Vec<queries::Unproven> {
        let now = self.now();
        self.query(|frame, _| queries::unproven(frame, judge, now))
    }
}
