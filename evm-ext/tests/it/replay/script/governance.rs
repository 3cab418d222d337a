//! Votes on validators, gateways, parameters, members and upgrades, and the functions of a member's admin.
use super::*;
use crate::replay::sweep;
use alloy_primitives::TxKind;
use alloy_sol_types::SolValue;
use pervade_chainspec::{ProtocolVersion, params::SYSTEM_ACCOUNT};
use pervade_contracts::{IGovernance::*, JoinMember, addresses::GOVERNANCE_ADDRESS, digest};

const PROPOSER: Actor = VALIDATORS[0];

/// The action and the arguments of a proposal.
#[derive(Clone)]
pub(super) struct Change {
    action: Action,
    arguments: Vec<u8>,
}

impl Change {
    pub(super) fn proposal(self, chain: &Recorder) -> proposeCall {
        proposeCall { action: self.action, arguments: self.arguments.into(), expiry: chain.now + 600 }
    }
}

pub(super) fn set_validator(validator: ValidatorConfig) -> Change {
    let arguments = (validator.account, validator.public_key, validator.power).abi_encode_params();
    Change { action: Action::SetValidator, arguments }
}

pub(super) fn set_gateway(account: Address, enabled: bool) -> Change {
    Change { action: Action::SetGateway, arguments: (account, enabled).abi_encode_params() }
}

pub(super) fn set_parameter(name: &str, value: U256) -> Change {
    let arguments = (B256::right_padding_from(name.as_bytes()), value).abi_encode_params();
    Change { action: Action::SetParameter, arguments }
}

pub(super) fn set_permission(account: Address, permissions: u16) -> Change {
    Change { action: Action::SetPermission, arguments: (account, permissions).abi_encode_params() }
}

pub(super) fn schedule_fork(name: &str, time: u64) -> Change {
    Change { action: Action::ScheduleFork, arguments: (name, time).abi_encode_params() }
}

pub(super) fn admit(name: &str, admin: Address, permissions: u16, nodes: Vec<B256>) -> Change {
    Change { action: Action::AdmitMember, arguments: (name, admin, permissions, nodes).abi_encode_params() }
}

pub(super) fn expel(name: &str) -> Change {
    Change { action: Action::ExpelMember, arguments: (name,).abi_encode_params() }
}

pub(super) fn schedule_upgrade(version: u16, time: u64, readiness: Readiness) -> Change {
    Change { action: Action::ScheduleUpgrade, arguments: (version, time, readiness as u16).abi_encode_params() }
}

fn propose(chain: &mut Recorder, change: Change) -> U256 {
    chain.get(PROPOSER, change.proposal(chain))
}

/// Adds the votes with which a proposal passes.
fn support(chain: &mut Recorder, id: U256) {
    chain.send(VALIDATORS[1], voteCall { proposalId: id, support: true });
    chain.send(VALIDATORS[2], voteCall { proposalId: id, support: true });
}

/// Passes a proposal on the open network, and waits until it applies.
pub(super) fn enact(chain: &mut Recorder, change: Change) {
    let id = propose(chain, change);
    support(chain, id);
    chain.blocks(2);
}

#[track_caller]
pub(super) fn reject(chain: &mut Recorder, change: Change, fault: &'static str) {
    chain.send(PROPOSER, change.proposal(chain)).gives(fault);
}

pub(super) fn consent(chain: &Recorder, actor: Actor, member: &str) -> addAccountCall {
    let consent = actor.sign(digest(&JoinMember { member: member.into() }, chain.domain()));
    addAccountCall { account: actor.address(), consent }
}

pub(super) fn record(chain: &mut Recorder) {
    gateways(chain);
    votes(chain);
    validators(chain);
    parameters(chain);
    members(chain);
    upgrades(chain);
    dispatch(chain);
}

fn gateways(chain: &mut Recorder) {
    for gateway in GATEWAYS {
        enact(chain, set_gateway(gateway.address(), true));
    }
    let id = propose(chain, set_gateway(GATEWAYS[3].address(), false));
    support(chain, id);
    for _ in 0..3 {
        chain.get(OTHER, gatewaysCall {});
    }
    reject(chain, set_gateway(GATEWAYS[0].address(), true), "ProposalFault.AlreadyGateway");
    reject(chain, set_gateway(OTHER.address(), false), "ProposalFault.NotGateway");
    for reserved in [Address::ZERO, SYSTEM_ACCOUNT, THINGS_ADDRESS] {
        reject(chain, set_gateway(reserved, true), "ProposalFault.ReservedAccount");
    }
}

fn votes(chain: &mut Recorder) {
    let change = set_permission(OTHER.address(), 15);
    let now = chain.now;
    let valid = change.clone().proposal(chain);
    chain.send(OTHER, valid.clone()).gives("NotAuthorized");
    chain.send(PROPOSER, proposeCall { expiry: now, ..valid.clone() }).gives("ProposalFault.ExpiryPassed");
    chain.limit(PROPOSER, "ProposalFault.ExpiryTooLate", 30 * 86_400, |seconds| proposeCall {
        expiry: now + seconds as u64,
        ..valid.clone()
    });
    for (length, fault) in [(1_025, "ProposalFault.ArgumentsTooLong"), (1_024, "ProposalFault.MalformedArguments")] {
        reject(chain, Change { arguments: vec![0; length], ..change.clone() }, fault);
    }
    reject(chain, set_permission(OTHER.address(), 16), "ProposalFault.UnknownPermission");
    reject(chain, schedule_fork("teleport", now + 9_999), "ProposalFault.UnknownFork");
    reject(chain, schedule_fork("things", now + 9_999), "ProposalFault.ForkInGenesis");

    let vote = |id, support| voteCall { proposalId: id, support };
    let lost = propose(chain, change.clone());
    chain.send(PROPOSER, vote(lost, false)).gives("AlreadyVoted");
    chain.send(PROPOSER, vote(uint(999), true)).gives("UnknownProposal");
    chain.send(VALIDATORS[1], vote(lost, false));
    chain.send(VALIDATORS[2], vote(lost, false));
    chain.send(VALIDATORS[3], vote(lost, true)).gives("ProposalStatus.Rejected");
    let expiring = propose(chain, change.clone());
    chain.wait(600);
    chain.send(VALIDATORS[1], vote(expiring, true));
    chain.wait(1);
    chain.send(VALIDATORS[2], vote(expiring, true)).gives("ProposalStatus.Expired");
    // The second of two equal proposals is obsolete when it passes.
    let twins = [(); 2].map(|()| propose(chain, set_gateway(GATEWAYS[3].address(), true)));
    twins.into_iter().for_each(|id| support(chain, id));
    for id in [lost, expiring, twins[0], twins[1]] {
        chain.send(OTHER, proposalOfCall { proposalId: id });
    }
    for (cursor, limit) in [(2, 3), (0, 0), (0, 999), (999, 1)] {
        chain.send(OTHER, proposalsCall { cursor: uint(cursor), limit: uint(limit) });
    }
    let count = chain.get(OTHER, proposalsCall { cursor: U256::ZERO, limit: uint(256) }).proposalIds.len();
    for limit in [count - 1, count] {
        chain.send(OTHER, proposalsCall { cursor: U256::ZERO, limit: uint(limit) });
    }
    enact(chain, change);
    chain.send(OTHER, permissionsOfCall { account: OTHER.address() });
}

fn validators(chain: &mut Recorder) {
    let newcomer = account(5);
    reject(chain, set_validator(validator(newcomer, 0)), "ProposalFault.NotValidator");
    let keyless = ValidatorConfig { public_key: bytes([9; 33]), ..validator(newcomer, 1) };
    reject(chain, set_validator(keyless), "ProposalFault.InvalidValidatorSet");
    let compact = bytes([&[5][..], &newcomer.public_key()[1..]].concat());
    let compact = ValidatorConfig { public_key: compact, ..validator(newcomer, 1) };
    reject(chain, set_validator(compact), "ProposalFault.InvalidValidatorSet");
    reject(chain, set_validator(validator(newcomer, 14)), "ProposalFault.PowerChangeTooLarge");
    propose(chain, set_validator(validator(newcomer, 13)));
    // Together they change too much power, so a system transaction enacts the second one.
    let raises = [0, 1].map(|index| propose(chain, set_validator(validator(VALIDATORS[index], 20))));
    raises.into_iter().for_each(|id| support(chain, id));
    chain.send(OTHER, proposalOfCall { proposalId: raises[1] });
    chain.blocks(3);
    // Now the first two validators have exactly two thirds, and a third of the power is exactly 20.
    reject(chain, set_validator(validator(newcomer, 21)), "ProposalFault.PowerChangeTooLarge");
    let lost = propose(chain, set_validator(validator(newcomer, 20)));
    chain.send(VALIDATORS[1], voteCall { proposalId: lost, support: false });
    chain.send(OTHER, proposalOfCall { proposalId: lost });
    let key = account(6);
    let joining =
        propose(chain, set_validator(ValidatorConfig { public_key: key.public_key(), ..validator(newcomer, 10) }));
    chain.send(key, joinCall { proposalId: joining }).gives("NotAuthorized");
    support(chain, joining);
    chain.send(key, joinCall { proposalId: joining }).gives("Enacted");
    chain.blocks(2);
    enact(chain, set_validator(validator(newcomer, 0)));
    // An invited key can also decline, or confirm with an ordinary vote.
    for confirms in [false, true] {
        let id =
            propose(chain, set_validator(ValidatorConfig { public_key: key.public_key(), ..validator(newcomer, 1) }));
        support(chain, id);
        chain.send(key, voteCall { proposalId: id, support: confirms });
    }
    chain.blocks(2);
    // The third change would fit into the block, but must not overtake the second.
    let changes = [validator(VALIDATORS[2], 29), validator(VALIDATORS[3], 18), validator(newcomer, 0)];
    let changes = changes.map(|validator| propose(chain, set_validator(validator)));
    changes.into_iter().for_each(|id| support(chain, id));
    chain.blocks(4);
    chain.send(OTHER, validatorsCall {});
}

fn parameters(chain: &mut Recorder) {
    let query = |name: &str| parameterCall { name: B256::right_padding_from(name.as_bytes()) };
    let names = "gasLimit transactionGasLimit blockPeriodMs emptyBlockPeriodMs systemGasSharePercent fetchFee parkedSeconds quotaGas";
    for name in names.split(' ') {
        let range = chain.get(OTHER, query(name));
        for value in [range.minimum.wrapping_sub(U256::ONE), range.maximum + U256::ONE] {
            reject(chain, set_parameter(name, value), "ProposalFault.ParameterOutOfRange");
        }
        for value in [range.minimum, range.maximum] {
            chain.send(PROPOSER, set_parameter(name, value).proposal(chain)).any();
        }
    }
    chain.send(OTHER, query("color")).gives("UnknownParameter");
    reject(chain, set_parameter("color", uint(1)), "ProposalFault.UnknownParameter");
    for (name, valid, invalid, fault) in [
        ("blockPeriodMs", 10_000, 10_001, "ProposalFault.BlockPeriodConflict"),
        ("emptyBlockPeriodMs", 500, 499, "ProposalFault.BlockPeriodConflict"),
        ("gasLimit", 100_000_000, 99_999_999, "ProposalFault.GasLimitConflict"),
        ("transactionGasLimit", 600_000_000, 600_000_001, "ProposalFault.GasLimitConflict"),
    ] {
        chain.send(PROPOSER, set_parameter(name, uint(valid)).proposal(chain));
        reject(chain, set_parameter(name, uint(invalid)), fault);
    }
    for (name, value) in [("gasLimit", 610_000_099), ("fetchFee", 1_000_003), ("parkedSeconds", 3_600)] {
        enact(chain, set_parameter(name, uint(value)));
        chain.send(OTHER, query(name));
    }
}

fn members(chain: &mut Recorder) {
    let admin = ADMIN.address();
    let worker = account(14);
    let nodes = |count| (1..=count).map(word).collect::<Vec<_>>();
    for name in ["", "Acme", "a_b", "a b", &filler(32)] {
        reject(chain, admit(name, admin, 15, nodes(0)), "ProposalFault.InvalidMemberName");
    }
    reject(chain, admit("acme", admin, 15, nodes(17)), "ProposalFault.InvalidMemberNodes");
    reject(chain, admit("acme", admin, 15, vec![word(1); 2]), "ProposalFault.InvalidMemberNodes");
    reject(chain, admit("acme", PROPOSER.address(), 15, nodes(0)), "ProposalFault.AdminOfOtherMember");
    reject(chain, expel("acme"), "ProposalFault.NotMember");
    reject(chain, expel("founder"), "ProposalFault.MemberHasValidator");
    propose(chain, admit(&filler(31), admin, 15, nodes(16)));
    let valid = admit("acme", admin, 15, nodes(1));
    for arguments in sweep::encodings(&valid.arguments) {
        chain.send(PROPOSER, Change { arguments, ..valid.clone() }.proposal(chain)).any();
    }
    reject(chain, admit("acme", Address::ZERO, 15, nodes(0)), "ProposalFault.ReservedAccount");
    let id = propose(chain, admit("acme-1.example", admin, 7, nodes(15)));
    support(chain, id);
    for _ in 0..2 {
        chain.get(OTHER, memberCountCall {});
    }
    // A contract follows its creator into a member.
    let early = chain.deploy(worker, &[0]);

    chain.send(ADMIN, consent(chain, worker, "founder")).gives("InvalidConsent");
    chain.send(ADMIN, consent(chain, worker, "acme-1.example"));
    chain.send(PROPOSER, consent(chain, worker, "founder")).gives("AccountOfOtherMember");
    chain.send(PROPOSER, consent(chain, account(15), "founder"));
    chain.send(ADMIN, addNodeCall { node: word(16) });
    chain.send(ADMIN, addNodeCall { node: word(17) }).gives("Limit.MemberNodes");
    chain.send(ADMIN, removeNodeCall { node: word(3) });
    chain.send(ADMIN, removeNodeCall { node: word(3) }).gives("UnknownNode");
    let contract = chain.deploy(worker, &consumer_code(GOVERNANCE_ADDRESS));
    // The factory of an account without a member creates contracts in that account's name, and so do their constructors.
    let factory = chain.deploy(OTHER, &hex!("365f5f37 365f5ff0 365f5ff0 00"));
    chain.transact(ADMIN, factory.into(), hex!("5f5f5ff000").to_vec());
    // A validator keeps its permissions when it is revoked.
    chain.send(PROPOSER, revokeAccountCall { account: VALIDATORS[1].address() });
    chain.send(ADMIN, revokeAccountCall { account: admin }).gives("AccountIsAdmin");
    chain.send(ADMIN, revokeAccountCall { account: OTHER.address() }).gives("NotMemberAccount");
    chain.send(ADMIN, revokeAccountCall { account: worker.address() });
    chain.send(ADMIN, setAdminCall { admin: contract });
    for _ in 0..3 {
        chain.send(ADMIN, addNodeCall { node: word(3) }).gives("NotAuthorized");
        chain.send(OTHER.through(contract), addNodeCall { node: word(3) }).any();
        chain.get(OTHER, memberCall { memberId: 2 });
    }
    enact(chain, expel("acme-1.example"));
    for account in
        [admin, worker.address(), contract, early, factory.create(1), VALIDATORS[1].address(), OTHER.address()]
    {
        chain.send(OTHER, memberOfCall { account });
        chain.send(OTHER, permissionsOfCall { account });
    }
    enact(chain, admit("acme-1.example", admin, 15, vec![word(99)]));
    chain.send(OTHER, memberCountCall {});
    chain.limit(OTHER, "UnknownMember", 2, |id| memberCall { memberId: id as u32 });
    for name in ["founder", "acme-1.example", "nobody"] {
        chain.send(OTHER, memberNamedCall { name: name.into() });
    }
}

/// Schedules the next version, which never activates because only one validator announces it.
fn upgrades(chain: &mut Recorder) {
    let cancel = Change { action: Action::CancelUpgrade, arguments: Vec::new() };
    let next = ProtocolVersion::LATEST.next().get();
    let time = chain.now + 3_600;
    reject(chain, cancel.clone(), "ProposalFault.NoUpgradeScheduled");
    reject(chain, schedule_upgrade(next, time - 1, Readiness::TwoThirds), "ProposalFault.ForkTooSoon");
    for version in [next - 1, next + 1] {
        reject(chain, schedule_upgrade(version, time, Readiness::TwoThirds), "ProposalFault.NotNextVersion");
    }
    chain.announced = ProtocolVersion::new(next);
    for readiness in [Readiness::AllValidators, Readiness::TwoThirds] {
        enact(chain, schedule_upgrade(next, chain.now + 3_600, readiness));
        chain.wait(3_600);
        chain.blocks(2);
        chain.send(OTHER, protocolVersionCall {});
        for validator in &VALIDATORS[..2] {
            chain.send(OTHER, supportedVersionCall { validator: validator.address() });
        }
        enact(chain, cancel.clone());
    }
    chain.announced = ProtocolVersion::LATEST;
}

/// Calls each precompile without a function, and Ethereum's precompiles, which a new version of the EVM could change.
fn dispatch(chain: &mut Recorder) {
    for precompile in PRECOMPILE_ADDRESSES {
        chain.transact(OTHER, precompile.into(), vec![1; 3]).gives("MissingSelector");
        chain.transact(OTHER, precompile.into(), vec![0xff; 4]).gives("UnknownFunction");
    }
    for number in (0x01..=0x12).chain([0x100]) {
        for input in [vec![0; 128], [word(1), word(1), word(1), B256::repeat_byte(3)].concat()] {
            chain.transact(OTHER, TxKind::Call(Address::from_word(word(number))), input).gas(200_000).any();
        }
    }
    chain.transact(OTHER, unused_address(0).into(), Vec::new()).value(ETHER);
}
