//! Runs random actions of three competing members, and checks one invariant after each:
//!
//! > No action by member A causes traffic to B's devices, changes what B's things report, or charges B's account,
//! > unless B granted it.
//!
//! [`Consent`] records what the owners have granted, and predicts nothing else. The effects are read from the chain.
//!
//! Gateways execute a thing's open requests and subscribe to its description, with the access and the budget of the
//! tenant that owns it. Traffic to B's devices, and charges to B's budget, therefore come down to the requests,
//! descriptions and gateways of the things that B owns.
mod actions;

use super::{
    Device, OWNER,
    mapped_responses::{PROGRAM, define, latest},
    requests::gateway,
};
use alloy_primitives::{Address, B256, Bytes, I256, Log, U256, hex};
use alloy_sol_types::{SolCall, SolEvent};
use pervade_chainspec::{
    MemberConfig, PervadeConfig, ValidatorConfig,
    params::{GOVERNANCE_ADDRESS, PERMISSION_SEND, THINGS_ADDRESS},
};
use pervade_contracts::{
    IGovernance, ISemantics,
    IThings::{self, TrustLevel},
};
use pervade_evm_ext::test_utils::{Harness, forwarder};
use proptest::{prelude::*, test_runner::TestRunner};
use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
};

const MEMBERS: usize = 3;
const BASE_FEE: u64 = 1_000;
/// The only validator, which also makes all queries.
const VALIDATOR: Address = OWNER;

/// A member's accounts and its device key.
struct Member {
    account: Address,
    contract: Address,
    gateway: Address,
    device: Device,
    is_expelled: bool,
}

/// What the owner of a thing or fleet has granted. Members are identified by their index.
#[derive(Debug, Clone, Default)]
struct Consent {
    owner: usize,
    offered_to: Option<usize>,
    gateways: Vec<usize>,
    /// The minimum [`TrustLevel`].
    minimum: u8,
    enrollment_quota: bool,
    /// The operations that each member's contract may use, by the thing or fleet on which they were granted.
    grants: BTreeMap<(B256, usize), u8>,
    /// The member that holds the key of each thing.
    keys: BTreeMap<B256, usize>,
    /// The open requests whose result may update the thing, and whether the device must sign it.
    readings: BTreeMap<U256, bool>,
}

impl Consent {
    /// Returns whether the word of this member's gateway is enough for an unsigned message.
    fn trusts(&self, member: usize) -> bool {
        let is_enough = self.minimum == TrustLevel::Gateway as u8
            || (self.minimum == TrustLevel::Quorum as u8 && self.gateways.len() == 1);
        is_enough && self.gateways.contains(&member)
    }
}

/// A single thing or an instance.
#[derive(Debug, Clone)]
struct Target {
    thing: B256,
    /// The thing itself, or its fleet.
    entry: B256,
    id: String,
}

/// The effects that other members have granted for one action.
#[derive(Debug, Default)]
struct Granted {
    /// A new request to this thing.
    request: Option<B256>,
    /// A reading of this thing.
    reading: Option<B256>,
    /// The enrollment of this instance.
    enrollment: Option<B256>,
    /// Charges to these accounts.
    payers: BTreeSet<Address>,
}

/// The state of a thing that matters to its owner.
#[derive(Debug, Clone, PartialEq)]
struct Seen {
    /// The owner, generation, key, description and gateways, or `None` if the thing is not registered.
    settings: Option<(Address, u64, Bytes, Bytes, Vec<Address>)>,
    requests: BTreeSet<U256>,
    latest: Option<(I256, u64)>,
}

struct World {
    harness: Harness,
    members: Vec<Member>,
    targets: Vec<Target>,
    consents: BTreeMap<B256, Consent>,
    model: B256,
    /// The mapping that every description lists, and one that none does.
    mappings: [B256; 2],
    /// The requester, target and aggregation of each request.
    requests: Vec<(usize, Target, IThings::Aggregation)>,
    /// The thing or fleet and the member of each trigger. Its owner has agreed to pay for what happens to that thing.
    triggers: Vec<(B256, usize)>,
    /// The owners and gateways with an allowance.
    allowances: BTreeSet<(usize, usize)>,
    /// The logs of the current action.
    logs: Vec<Log>,
}

impl World {
    fn new() -> Self {
        let member = |index: u8| Member {
            account: Address::repeat_byte(0x10 + index),
            contract: Address::repeat_byte(0x20 + index),
            gateway: gateway(index).address(),
            device: Device::new(index + 1),
            is_expelled: false,
        };
        let members: Vec<_> = (0..MEMBERS as u8).map(member).collect();
        let public_key = hex!("0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798").into();
        let mut chain =
            PervadeConfig::new(vec![ValidatorConfig { account: VALIDATOR, public_key, power: 1 }], 200_000_000);
        let config = |(index, member): (usize, &Member)| MemberConfig {
            accounts: vec![member.contract, member.gateway],
            ..MemberConfig::new(format!("m{index}"), member.account)
        };
        chain.members = members.iter().enumerate().map(config).collect::<Vec<_>>().into();
        let code = forwarder(THINGS_ADDRESS, 0xf1);
        let accounts: Vec<_> =
            members.iter().flat_map(|member| [member.account, member.gateway]).chain([VALIDATOR]).collect();
        let contracts: Vec<_> = members.iter().map(|member| (member.contract, &code[..])).collect();
        let mut harness = Harness::with_code(chain, &accounts, &contracts);
        harness.evm.ctx.block.basefee = BASE_FEE;
        let (model, listed) = define(&mut harness, PROGRAM);
        let unlisted = define(&mut harness, &PROGRAM.replace("[degF]", "Cel")).1;
        let mut world = Self {
            harness,
            members,
            targets: Vec::new(),
            consents: BTreeMap::new(),
            model,
            mappings: [listed, unlisted],
            requests: Vec::new(),
            triggers: Vec::new(),
            allowances: BTreeSet::new(),
            logs: Vec::new(),
        };
        (0..MEMBERS).for_each(|member| world.set_up(member));
        world
    }

    fn view<C: SolCall>(&mut self, call: &C) -> Option<C::Return> {
        self.harness.send(VALIDATOR, THINGS_ADDRESS, U256::ZERO, call).ok()
    }

    /// Sends a transaction, unless the chain would not admit its sender. Returns `None` if it has no effect.
    fn transact<C: SolCall>(&mut self, from: Address, to: Address, call: &C) -> Option<C::Return> {
        let query = IGovernance::permissionsOfCall { account: from };
        if self.harness.send(VALIDATOR, GOVERNANCE_ADDRESS, U256::ZERO, &query).unwrap() & PERMISSION_SEND == 0 {
            return None;
        }
        let output = self.harness.send(from, to, U256::ZERO, call).ok();
        self.logs.append(&mut self.harness.logs);
        output
    }

    fn see(&mut self, thing: B256) -> Seen {
        let gateways = self.view(&IThings::gatewaysOfCall { thing }).unwrap_or_default();
        let found = self.view(&IThings::thingOfCall { thing });
        let pending = self.view(&IThings::pendingCall { thing, cursor: U256::ZERO, limit: U256::MAX }).unwrap();
        Seen {
            settings: found.map(|found| (found.owner, found.generation, found.key, found.description, gateways)),
            requests: pending.requestIds.into_iter().collect(),
            latest: latest(&mut self.harness, thing, self.model),
        }
    }

    /// Returns the ether of each account of each member, including its balance in the precompile.
    fn funds(&mut self) -> Vec<(usize, Address, U256)> {
        let accounts = self.members.iter().map(|member| [member.account, member.contract, member.gateway]);
        let mut funds = Vec::new();
        for (member, accounts) in accounts.collect::<Vec<_>>().into_iter().enumerate() {
            for account in accounts {
                let held = self.view(&IThings::balanceOfCall { account }).unwrap();
                funds.push((member, account, self.harness.balance(account) + held.free + held.reserved));
            }
        }
        funds
    }

    /// Performs one action and the scheduled calls that follow from it, and checks the invariant.
    fn step(&mut self, choice: actions::Choice, effects: &mut BTreeSet<&'static str>) {
        let (actor, target) = self.cast(choice);
        // Other things are checked in turn, because most actions can only reach their target.
        let other = self.targets[self.harness.block().0 as usize % self.targets.len()].clone();
        let watched =
            [target.clone(), other].map(|target| (self.consents[&target.entry].owner, self.see(target.thing), target));
        let funds = self.funds();
        let was_expelled = self.members[actor].is_expelled;
        self.logs.clear();
        let granted = self.act(actor, &target, choice);
        let granted = if was_expelled { Granted::default() } else { granted };
        for _ in 0..3 {
            self.harness.start_block(1);
            self.logs.extend(self.harness.run_scheduled_calls());
        }

        let mut check = |effect, has_happened: bool, is_granted: bool| {
            assert!(
                !has_happened || is_granted,
                "member {actor} caused {effect} without consent: {choice:?} on {target:?}"
            );
            effects.extend(has_happened.then_some(effect));
        };
        for (owner, before, Target { thing, entry, id }) in watched {
            let after = self.see(thing);
            let now = self.consents[&entry].owner;
            let account = self.members[now].account;
            if let Some((found, ..)) = after.settings {
                assert_eq!(found, account, "the owner of {id}");
                assert_eq!(self.view(&IThings::resolveCall { owner: account, id }), Some(thing));
            }
            if owner == actor && !was_expelled {
                continue;
            }
            let is_enrolled = before.settings.is_none() && granted.enrollment == Some(thing);
            check("a transfer", now != owner, now == actor && !was_expelled);
            check("new settings", now == owner && after.settings != before.settings, is_enrolled);
            check("a request", !after.requests.is_subset(&before.requests), granted.request == Some(thing));
            let mut observed = self.logs.iter().filter_map(ISemantics::Observed::from_log);
            // A transfer or a retirement clears the latest value, and is checked above.
            let is_cleared = after.latest.is_none() && after.settings != before.settings;
            let has_new_value = after.latest != before.latest && !is_cleared;
            let has_reported = has_new_value || observed.any(|observed| observed.source == thing);
            check("a reading", has_reported, granted.reading == Some(thing));
        }
        for ((member, account, before), (.., after)) in funds.into_iter().zip(self.funds()) {
            let effect =
                if account == self.members[member].contract { "a contract's charge" } else { "an owner's charge" };
            check(effect, member != actor && after < before, granted.payers.contains(&account));
        }
        for fired in self.logs.iter().filter_map(|log| IThings::Triggered::decode_log(log).ok()) {
            let (_, member) = self.triggers[fired.triggerId.to::<usize>() - 1];
            assert!(!self.members[member].is_expelled, "the trigger of expelled member {member} ran");
        }
        effects.extend(was_expelled.then_some("an action after an expulsion"));
    }
}

fn check_many(sessions: u32) {
    let mut runner =
        TestRunner::new(ProptestConfig { cases: sessions, max_shrink_iters: 200, ..ProptestConfig::default() });
    let effects = RefCell::new(BTreeSet::new());
    let checked = runner.run(&prop::collection::vec(actions::choice(), 1..400), |choices| {
        let mut world = World::new();
        choices.into_iter().for_each(|choice| world.step(choice, &mut effects.borrow_mut()));
        Ok(())
    });
    if let Err(error) = checked {
        panic!("{error}");
    }
    // The invariant would hold trivially if members never affected each other.
    assert_eq!(effects.borrow().len(), 7, "only these effects occurred: {:?}", effects.borrow());
}

#[test]
fn long_no_member_affects_another_without_consent() {
    check_many(30);
}

#[test]
fn slow_no_member_affects_another_without_consent_in_1_000_sessions() {
    check_many(1_000);
}
