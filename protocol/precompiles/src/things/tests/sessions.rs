//! Runs random calls by owners, consumers, gateways and other accounts against a simple model of the access rules.
//!
//! This model predicts the outcome of every call. `tests/precompiles/things/permissions` checks what members can do to
//! each other.
use super::host;
use crate::{
    memory_host::{MemoryHost, NOW},
    things::{
        IThings::{self as abi, Firing, FiringKind, KeyType, TriggerStatus, TrustLevel},
        Things, is_due, plan, start_call,
    },
};
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use alloy_sol_types::{SolCall, SolStruct, SolValue};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{DeviceMessage, Register, SigningDomain, digest, thing_name};
use proptest::{prelude::*, test_runner::TestRunner};
use secp256k1::{Message, PublicKey, Secp256k1, SecretKey, SignOnly};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

const ACCOUNTS: u8 = 5;
const KEYS: u8 = 2;
const IDS: [&str; 2] = ["urn:example:door", "urn:example:lamp"];
/// The maximum number of triggers in a session. It is below one account's share of a thing's triggers.
const TRIGGERS_MAX: usize = 30;
const WATCH: u8 = 1 << 3;
const DESCRIPTION: &[u8] = br#"{"@context":"https://www.w3.org/2022/wot/td/v1.1","title":"A thing",
    "securityDefinitions":{"none":{"scheme":"nosec"}},"security":"none"}"#;

/// One random step: the operation, the calling account, the target and the operation's variant.
type Choice = (u8, u8, u8, u8);

fn account(number: u8) -> Address {
    Address::repeat_byte(number % ACCOUNTS + 1)
}

static CURVE: LazyLock<Secp256k1<SignOnly>> = LazyLock::new(Secp256k1::signing_only);

fn secret(key: u8) -> SecretKey {
    SecretKey::from_byte_array([key % KEYS + 1; 32]).unwrap()
}

fn public(key: u8) -> Bytes {
    PublicKey::from_secret_key(&CURVE, &secret(key)).serialize().into()
}

fn signed(key: u8, statement: &impl SolStruct) -> Bytes {
    let message = Message::from_digest(digest(statement, SigningDomain::default()).0);
    CURVE.sign_ecdsa(message, &secret(key)).serialize_compact().into()
}

/// The model of a thing. A retired thing keeps its last owner and key.
#[derive(Default)]
struct ModelThing {
    id: String,
    generation: u64,
    is_registered: bool,
    owner: Address,
    offered_to: Option<Address>,
    key: Option<u8>,
    /// The minimum [`TrustLevel`].
    minimum: u8,
    gateways: Vec<Address>,
    /// The operations and expiry of each grant.
    grants: BTreeMap<Address, (u8, u64)>,
    published: BTreeSet<(u64, u64, u8)>,
}

impl ModelThing {
    fn allows_watch(&self, account: Address, now: u64) -> bool {
        let granted = self.grants.get(&account).is_some_and(|(bits, expiry)| bits & WATCH != 0 && now <= *expiry);
        self.owner == account || granted
    }
}

struct ModelTrigger {
    owner: Address,
    thing: B256,
    generation: u64,
    minimum: u8,
    status: TriggerStatus,
    firings: u64,
    /// The number of firings that have been delivered or discarded.
    settled: u64,
}

struct Session {
    host: MemoryHost,
    now: u64,
    things: BTreeMap<B256, ModelThing>,
    triggers: Vec<ModelTrigger>,
    /// The thing with each ID that each account last received by transfer.
    received: BTreeMap<(Address, String), B256>,
}

impl Session {
    fn new() -> Self {
        Self { host: host(), now: NOW, things: BTreeMap::new(), triggers: Vec::new(), received: BTreeMap::new() }
    }

    fn call<C: SolCall>(&mut self, caller: Address, call: &C) -> Option<C::Return> {
        let output = self.host.call(THINGS_ADDRESS, &Things, caller, self.now, &call.abi_encode());
        output.ok().map(|output| C::abi_decode_returns(&output).unwrap())
    }

    /// Returns the name that an ID has for an account: that of the thing it received, or else one of its own.
    fn name(&self, owner: Address, id: &str) -> B256 {
        let received = self.received.get(&(owner, id.to_owned())).filter(|name| self.things[*name].owner == owner);
        received.copied().unwrap_or_else(|| thing_name(owner, id))
    }

    /// Picks one of the known names, or zero if there is none.
    fn any(&self, target: u8) -> B256 {
        self.things.keys().nth(usize::from(target) % self.things.len().max(1)).copied().unwrap_or_default()
    }

    fn step(&mut self, (operation, caller, target, variant): Choice) {
        let by = account(caller);
        match operation {
            0..=2 => self.register(by, target, variant),
            3..=5 => self.manage(by, self.any(target), operation, variant),
            6 => self.grant(by, self.any(target), variant),
            7 => self.set_min_trust_level(by, self.any(target), variant),
            8..=9 => self.create_trigger(by, self.any(target), variant),
            10 => self.delete_trigger(by, target),
            11 => self.resume_trigger(by, target),
            12..=14 => self.publish_signed(by, self.any(target), variant),
            15..=17 => self.publish_attested(by, self.any(target), variant),
            18 | 19 => self.accept(by, self.any(target)),
            20 => self.now += u64::from(variant),
            _ => self.run_actions(),
        }
    }

    fn register(&mut self, by: Address, target: u8, variant: u8) {
        let key = (variant & 1 == 0).then_some(variant >> 1 & 1);
        let id = IDS[usize::from(target) % IDS.len()].to_owned();
        let thing = self.name(by, &id);
        let known = self.things.entry(thing).or_default();
        let next = known.generation + 1;
        // The signature is sometimes made for another owner.
        let owner = if variant & 4 == 0 { by } else { account(variant >> 4) };
        let possession = key.map(|key| signed(key, &Register { id: id.clone(), owner }));
        let is_free = !known.is_registered && (known.generation == 0 || known.owner == by);
        let may = is_free && (key.is_none() || owner == by);
        let call = abi::registerCall {
            id,
            keyType: if key.is_some() { KeyType::Secp256k1 } else { KeyType::None },
            key: key.map(public).unwrap_or_default(),
            description: DESCRIPTION.into(),
            possession: possession.unwrap_or_default(),
        };
        if may {
            let id = call.id.clone();
            *known = ModelThing { id, generation: next, is_registered: true, owner: by, key, ..ModelThing::default() };
        }
        assert_eq!(self.call(by, &call), may.then_some(thing), "register");
    }

    fn owned(&mut self, by: Address, thing: B256) -> Option<&mut ModelThing> {
        self.things.get_mut(&thing).filter(|known| known.is_registered && known.owner == by)
    }

    fn manage(&mut self, by: Address, thing: B256, operation: u8, variant: u8) {
        let key = (variant & 1 == 0).then_some(variant >> 1 & 1);
        let owner = account(variant);
        let known = self.owned(by, thing);
        let may = known.is_some();
        if let Some(known) = known {
            match operation {
                3 => known.key = key,
                4 => known.offered_to = Some(owner),
                _ => known.is_registered = false,
            }
        }
        let done = match operation {
            3 => {
                let key_type = if key.is_some() { KeyType::Secp256k1 } else { KeyType::None };
                let key = key.map(public).unwrap_or_default();
                self.call(by, &abi::rotateKeyCall { thing, keyType: key_type, key }).is_some()
            }
            4 => self.call(by, &abi::offerTransferCall { thing, to: owner }).is_some(),
            _ => self.call(by, &abi::retireCall { thing }).is_some(),
        };
        assert_eq!(done, may, "rotateKey, offerTransfer, retire");
        if may && operation != 4 {
            self.review_triggers(thing, None);
        }
    }

    fn accept(&mut self, by: Address, thing: B256) {
        let offered = self.things.get(&thing).filter(|known| known.is_registered && known.offered_to == Some(by));
        let next = offered.map(|known| (known.id.clone(), known.generation + 1)).filter(|(id, _)| {
            let own = self.name(by, id);
            own == thing || !self.things.get(&own).is_some_and(|known| known.is_registered && known.owner == by)
        });
        let offer = self.call(by, &abi::transferOfferOfCall { thing }).map_or(0, |offered| offered.offer);
        let done = self.call(by, &abi::acceptTransferCall { thing, offer, description: DESCRIPTION.into() });
        assert_eq!(done.is_some(), next.is_some(), "acceptTransfer");
        if let Some((id, generation)) = next {
            self.received.insert((by, id.clone()), thing);
            self.things
                .insert(thing, ModelThing { id, generation, is_registered: true, owner: by, ..ModelThing::default() });
            self.review_triggers(thing, None);
        }
    }

    fn grant(&mut self, by: Address, thing: B256, variant: u8) {
        let consumer = account(variant);
        let operations = if variant & 0x80 == 0 { WATCH } else { 0 };
        let expiry = self.now + u64::from(variant);
        let known = self.owned(by, thing);
        let may = known.is_some();
        if let Some(known) = known {
            known.grants.insert(consumer, (operations, expiry));
        }
        assert_eq!(self.call(by, &abi::grantCall { thing, consumer, operations, expiry }).is_some(), may, "grant");
        if may {
            self.review_triggers(thing, Some(consumer));
        }
    }

    /// Ends or suspends the triggers on a thing, or only those of `owner`, that may no longer watch it.
    fn review_triggers(&mut self, thing: B256, owner: Option<Address>) {
        let known = &self.things[&thing];
        let is_affected = |trigger: &&mut ModelTrigger| {
            trigger.thing == thing
                && trigger.status != TriggerStatus::Ended
                && owner.is_none_or(|owner| owner == trigger.owner)
        };
        for trigger in self.triggers.iter_mut().filter(is_affected) {
            if !known.is_registered || known.generation != trigger.generation {
                trigger.status = TriggerStatus::Ended;
            } else if !known.allows_watch(trigger.owner, self.now) {
                trigger.status = TriggerStatus::Suspended;
            }
        }
    }

    /// Sets the minimum trust level and the gateways.
    fn set_min_trust_level(&mut self, by: Address, thing: B256, variant: u8) {
        let gateways: Vec<_> = (0..variant >> 2 & 3).map(|index| account(index + (variant >> 4))).collect();
        let known = self.owned(by, thing);
        let may = known.is_some();
        if let Some(known) = known {
            known.minimum = variant & 3;
            known.gateways.clone_from(&gateways);
        }
        let minimum = TrustLevel::try_from(variant & 3).unwrap();
        assert_eq!(self.call(by, &abi::setMinTrustLevelCall { thing, minimum }).is_some(), may, "setMinTrustLevel");
        assert_eq!(self.call(by, &abi::assignGatewaysCall { thing, gateways }).is_some(), may, "assignGateways");
        if may {
            self.review_triggers(thing, None);
        }
    }

    fn create_trigger(&mut self, by: Address, thing: B256, variant: u8) {
        if self.triggers.len() == TRIGGERS_MAX {
            return;
        }
        let now = self.now;
        let known = self.things.get(&thing).filter(|known| known.is_registered && known.allows_watch(by, now));
        let generation = known.map(|known| known.generation);
        let minimum = variant & 3;
        let trigger = abi::Trigger {
            thing,
            minTrustLevel: TrustLevel::try_from(minimum).unwrap(),
            ..abi::Trigger::new(abi::TriggerKind::Published, [1; 4], 100_000, 0)
        };
        let id = self.call(by, &abi::createTriggerCall { trigger });
        if let Some(generation) = generation {
            let status = TriggerStatus::Active;
            self.triggers.push(ModelTrigger { owner: by, thing, generation, minimum, status, firings: 0, settled: 0 });
        }
        assert_eq!(id, generation.map(|_| U256::from(self.triggers.len())), "createTrigger");
    }

    fn delete_trigger(&mut self, by: Address, target: u8) {
        let index = usize::from(target) % TRIGGERS_MAX;
        let may = self.triggers.get(index).is_some_and(|trigger| {
            let owns = self.things.get(&trigger.thing).is_some_and(|known| known.is_registered && known.owner == by);
            trigger.owner == by || (owns && trigger.status != TriggerStatus::Ended)
        });
        if may {
            let trigger = &mut self.triggers[index];
            trigger.status = TriggerStatus::Ended;
            if trigger.owner == by {
                trigger.settled = trigger.firings;
            }
        }
        let call = abi::deleteTriggerCall { triggerId: U256::from(index + 1) };
        assert_eq!(self.call(by, &call).is_some(), may, "deleteTrigger");
    }

    fn is_permitted(&self, trigger: &ModelTrigger) -> bool {
        self.things.get(&trigger.thing).is_some_and(|known| {
            known.is_registered && known.generation == trigger.generation && known.allows_watch(trigger.owner, self.now)
        })
    }

    fn resume_trigger(&mut self, by: Address, target: u8) {
        let index = usize::from(target) % TRIGGERS_MAX;
        let is_resumable =
            |trigger: &&ModelTrigger| trigger.status == TriggerStatus::Suspended && self.is_permitted(trigger);
        let may = self.triggers.get(index).filter(is_resumable).is_some();
        if may {
            self.triggers[index].status = TriggerStatus::Active;
        }
        assert_eq!(
            self.call(by, &abi::resumeTriggerCall { triggerId: U256::from(index + 1) }).is_some(),
            may,
            "resumeTrigger"
        );
    }

    fn publish_signed(&mut self, by: Address, thing: B256, variant: u8) {
        let key = variant & 1;
        let sequence = u64::from(variant >> 2 & 7);
        let observed_at_ms = self.now * 1_000;
        let known = self.things.entry(thing).or_default();
        // Sometimes sign for the previous generation.
        let generation = known.generation.saturating_sub(u64::from(variant >> 7));
        let may = known.is_registered
            && known.key == Some(key)
            && generation == known.generation
            && known.published.insert((sequence, observed_at_ms, variant));
        let statement = DeviceMessage {
            thing,
            generation,
            sequence,
            observedAtMs: observed_at_ms,
            mappingId: B256::ZERO,
            payloadHash: keccak256([variant]),
        };
        let message = abi::Message {
            thing,
            sequence,
            observedAtMs: observed_at_ms,
            mappingId: B256::ZERO,
            payload: [variant].into(),
            signature: signed(key, &statement),
        };
        assert_eq!(self.call(by, &abi::publishCall { message }).is_some(), may, "publish, signed");
        if may {
            self.expect_firings(thing, TrustLevel::Device as u8);
        }
    }

    fn publish_attested(&mut self, by: Address, thing: B256, variant: u8) {
        let payload = variant & 1;
        let message = abi::Message {
            thing,
            observedAtMs: self.now * 1_000,
            payload: [payload].into(),
            ..abi::Message::default()
        };
        let accepted = self.call(by, &abi::publishCall { message }).is_some();
        let known = self.things.entry(thing).or_default();
        let minimum = known.minimum;
        let is_enough =
            minimum == TrustLevel::Gateway as u8 || (minimum == TrustLevel::Quorum as u8 && known.gateways.len() == 1);
        let may = known.is_registered && is_enough && known.gateways.contains(&by);
        assert_eq!(accepted, may, "publish, unsigned");
        if may {
            self.expect_firings(thing, minimum);
        }
    }

    /// Updates the model's triggers for a message that was accepted with this trust level.
    fn expect_firings(&mut self, thing: B256, trust_level: u8) {
        self.review_triggers(thing, None);
        for trigger in &mut self.triggers {
            let applies = trigger.status == TriggerStatus::Active && trigger.thing == thing;
            trigger.firings += u64::from(applies && trust_level >= trigger.minimum);
        }
    }

    /// Simulates end-of-block phases, which must deliver every queued firing in order.
    ///
    /// A contract's calls can wait a block for the discarded firings of a deleted trigger that precede them.
    fn run_actions(&mut self) {
        for _ in 0..=TRIGGERS_MAX {
            if self.host.run(THINGS_ADDRESS, is_due).unwrap() {
                self.end_block();
            }
        }
        assert!(self.triggers.iter().all(|trigger| trigger.settled == trigger.firings));
    }

    fn end_block(&mut self) {
        let mut calls = Vec::new();
        let planned = self.host.run(THINGS_ADDRESS, |frame| {
            for (item, _) in plan(frame, 1 << 40)? {
                calls.extend(start_call(frame, item)?);
            }
            Ok(())
        });
        planned.unwrap();
        for call in calls {
            let (id, firing) = <(U256, Firing)>::abi_decode_params(&call.input[4..]).unwrap();
            let trigger = &mut self.triggers[id.to::<usize>() - 1];
            trigger.settled += u64::from(firing.kind == FiringKind::Triggered);
            assert!(call.to == trigger.owner && [0, trigger.settled].contains(&firing.number), "trigger {id}");
        }
    }

    /// Asserts that all getters agree with the model.
    fn compare(&mut self) {
        let anyone = Address::ZERO;
        for thing in self.things.keys().copied().collect::<Vec<_>>() {
            let output = self.call(anyone, &abi::thingOfCall { thing });
            let known = &self.things[&thing];
            assert_eq!(output.is_some(), known.is_registered);
            let Some(output) = output else { continue };
            let resolve = abi::resolveCall { owner: known.owner, id: known.id.clone() };
            let key = known.key.map(public).unwrap_or_default();
            assert_eq!((output.owner, output.generation, output.key), (known.owner, known.generation, key));
            let minimum = known.minimum;
            let gateways = known.gateways.clone();
            let grants: Vec<_> =
                (0..ACCOUNTS).map(|target| known.grants.get(&account(target)).copied().unwrap_or_default()).collect();
            assert_eq!(self.call(anyone, &resolve), Some(thing));
            assert_eq!(self.call(anyone, &abi::minTrustLevelOfCall { thing }).unwrap() as u8, minimum);
            assert_eq!(self.call(anyone, &abi::gatewaysOfCall { thing }).unwrap(), gateways);
            for (target, grant) in (0..ACCOUNTS).zip(grants) {
                let output = self.call(anyone, &abi::grantOfCall { thing, consumer: account(target) }).unwrap();
                assert_eq!((output.operations, output.expiry), grant);
            }
        }
        for index in 0..self.triggers.len() {
            let output = self.call(anyone, &abi::triggerOfCall { triggerId: U256::from(index + 1) }).unwrap();
            let trigger = &self.triggers[index];
            let expected = (trigger.owner, trigger.firings, trigger.status);
            assert_eq!((output.owner, output.firings, output.status), expected, "trigger {}", index + 1);
        }
    }
}

fn check_many(sessions: u32) {
    let choice = (0u8..22, 0..ACCOUNTS, any::<u8>(), any::<u8>());
    let mut runner = TestRunner::new(ProptestConfig { cases: sessions, ..ProptestConfig::default() });
    let checked = runner.run(&prop::collection::vec(choice, 1..200), |choices| {
        let mut session = Session::new();
        choices.into_iter().for_each(|choice| session.step(choice));
        session.run_actions();
        session.compare();
        Ok(())
    });
    if let Err(error) = checked {
        panic!("{error}");
    }
}

#[test]
fn access_rules_match_the_model() {
    check_many(200);
}

/// Runs about ten million steps.
#[test]
fn slow_access_rules_match_the_model_in_100_000_sessions() {
    check_many(100_000);
}
