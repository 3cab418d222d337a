//! Tests of the Governance precompile.
mod limits;

use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::SolValue;
use pervade_chainspec::{
    PermissionRule, PervadeConfig, ValidatorConfig,
    params::{self, GOVERNANCE_ADDRESS},
};
use pervade_contracts::{
    IGovernance::{self, Action, ProposalStatus},
    IPrecompile, Rules,
};
use pervade_evm_ext::test_utils::{CHAIN_ID, Failure, Harness, START};
use pervade_precompiles::governance::{enact_waiting, gateways_at, invitation_of, set_at, waiting_that_fits};
use proptest::prelude::*;

const DAY: u64 = 86_400;

fn account(number: u64) -> Address {
    Address::left_padding_from(&(0x1000 + number).to_be_bytes())
}

fn signer(number: u64) -> PrivateKeySigner {
    PrivateKeySigner::from_bytes(&B256::from(U256::from(number + 1))).unwrap()
}

fn key(number: u64) -> Bytes {
    signer(number).credential().verifying_key().to_encoded_point(true).as_bytes().to_vec().into()
}

/// Returns the address of a validator's consensus key.
fn key_account(number: u64) -> Address {
    signer(number).address()
}

/// Votes for a proposal with the new consensus key that it would add.
fn accept(harness: &mut Harness, number: u64, id: U256) -> Result<(), Failure> {
    let call = IGovernance::voteCall { proposalId: id, support: true };
    harness.send(key_account(number), GOVERNANCE_ADDRESS, U256::ZERO, &call).map(|_| ())
}

fn validator(number: u64, power: u64) -> ValidatorConfig {
    ValidatorConfig { account: account(number), public_key: key(number), power }
}

fn harness(powers: &[u64]) -> Harness {
    let set: Vec<_> = (0..).zip(powers).map(|(number, power)| validator(number, *power)).collect();
    let accounts: Vec<_> = (0..200).map(account).chain((0..10).map(key_account)).chain([key_account(99)]).collect();
    Harness::new(set, &accounts)
}

fn propose(harness: &mut Harness, from: u64, action: Action, arguments: Vec<u8>) -> Result<U256, Failure> {
    let expiry = harness.block().1 + DAY;
    let call = IGovernance::proposeCall { action, arguments: arguments.into(), expiry };
    harness.send(account(from), GOVERNANCE_ADDRESS, U256::ZERO, &call)
}

fn set_validator(number: u64, power: u64) -> Vec<u8> {
    (account(number), key(number), power).abi_encode_params()
}

fn vote(harness: &mut Harness, from: u64, id: U256, support: bool) -> Result<(), Failure> {
    let call = IGovernance::voteCall { proposalId: id, support };
    harness.send(account(from), GOVERNANCE_ADDRESS, U256::ZERO, &call).map(|_| ())
}

fn status(harness: &mut Harness, id: U256) -> ProposalStatus {
    let call = IGovernance::proposalOfCall { proposalId: id };
    harness.send(account(0), GOVERNANCE_ADDRESS, U256::ZERO, &call).unwrap().status
}

fn set(harness: &mut Harness, number: u64) -> Vec<ValidatorConfig> {
    harness.as_protocol(GOVERNANCE_ADDRESS, |frame| set_at(frame, number)).unwrap()
}

fn invalid(result: Result<U256, Failure>, harness: &Harness) -> String {
    let message = harness.explain(&result.unwrap_err());
    assert!(message.starts_with("InvalidProposal: "), "{message}");
    message
}

#[test]
fn change_applies_two_blocks_after_quorum() {
    let mut harness = harness(&[1, 1, 1]);
    let before = set(&mut harness, 1);
    let id = propose(&mut harness, 0, Action::SetValidator, set_validator(3, 1)).unwrap();
    vote(&mut harness, 1, id, true).unwrap();
    assert_eq!(status(&mut harness, id), ProposalStatus::Open, "exactly two thirds is not a quorum");
    vote(&mut harness, 2, id, true).unwrap();
    accept(&mut harness, 3, id).unwrap();
    assert_eq!(status(&mut harness, id), ProposalStatus::Enacted);
    let sets = [1, 2, 3, 1_000].map(|number| set(&mut harness, number));
    assert_eq!(sets, [before.clone(), before, sets[3].clone(), sets[3].clone()]);
    assert_eq!(sets[3], [0, 1, 2, 3].map(|number| validator(number, 1)));
}

#[test]
fn new_validator_is_not_added_until_its_key_votes() {
    let mut harness = harness(&[1]);
    let before = set(&mut harness, 1);
    let id = propose(&mut harness, 0, Action::SetValidator, set_validator(3, 1)).unwrap();
    assert_eq!(status(&mut harness, id), ProposalStatus::Open);
    assert_eq!(set(&mut harness, 1_000), before, "adding an offline validator would halt the chain");
    let unauthorized = accept(&mut harness, 4, id).unwrap_err();
    assert!(unauthorized.is(&IPrecompile::NotAuthorized { caller: key_account(4) }));
    let invited = |harness: &mut Harness, number| {
        harness.as_protocol(GOVERNANCE_ADDRESS, |frame| invitation_of(frame, key_account(number))).unwrap()
    };
    assert_eq!((invited(&mut harness, 3), invited(&mut harness, 4)), (Some((id, START + DAY)), None));

    // The new key casts the final vote, and can vote only once.
    accept(&mut harness, 3, id).unwrap();
    assert_eq!((status(&mut harness, id), invited(&mut harness, 3)), (ProposalStatus::Enacted, None));
    assert_eq!(set(&mut harness, 1_000).len(), 2);
    assert!(accept(&mut harness, 3, id).unwrap_err().is(&IPrecompile::NotAuthorized { caller: key_account(3) }));
}

#[test]
fn new_key_can_reject_and_cannot_accept_after_expiry() {
    let mut harness = harness(&[1]);
    let id = propose(&mut harness, 0, Action::SetValidator, set_validator(3, 1)).unwrap();
    let failure = IGovernance::voteCall { proposalId: id, support: false };
    harness.send(key_account(3), GOVERNANCE_ADDRESS, U256::ZERO, &failure).unwrap();
    assert_eq!(status(&mut harness, id), ProposalStatus::Rejected);
    let id = propose(&mut harness, 0, Action::SetValidator, set_validator(3, 1)).unwrap();
    harness.next_block(DAY + 1);
    let late = accept(&mut harness, 3, id).unwrap_err();
    assert!(late.is(&IGovernance::ProposalNotOpen { status: ProposalStatus::Expired }));
    assert_eq!(set(&mut harness, 1_000).len(), 1);
}

#[test]
fn removed_key_can_rejoin_and_join_is_not_a_vote() {
    let mut harness = harness(&[1, 1, 1]);
    let join = |harness: &mut Harness, from: Address, id: U256| {
        harness.send(from, GOVERNANCE_ADDRESS, U256::ZERO, &IGovernance::joinCall { proposalId: id }).map(|_| ())
    };
    let id = propose(&mut harness, 0, Action::SetValidator, set_validator(2, 0)).unwrap();
    vote(&mut harness, 1, id, true).unwrap();
    vote(&mut harness, 2, id, true).unwrap();
    harness.next_block(1);
    harness.next_block(1);
    assert_eq!(set(&mut harness, 3), [0, 1].map(|number| validator(number, 1)));

    let id = propose(&mut harness, 0, Action::SetValidator, set_validator(2, 1)).unwrap();
    let early = join(&mut harness, key_account(2), id).unwrap_err();
    assert!(early.is(&IPrecompile::NotAuthorized { caller: key_account(2) }), "the proposal has no quorum yet");
    assert!(join(&mut harness, account(1), id).unwrap_err().is(&IPrecompile::NotAuthorized { caller: account(1) }));
    vote(&mut harness, 1, id, true).unwrap();
    join(&mut harness, key_account(2), id).unwrap();
    assert_eq!(status(&mut harness, id), ProposalStatus::Enacted);
    assert_eq!(set(&mut harness, 1_000), [0, 1, 2].map(|number| validator(number, 1)));
}

#[test]
fn only_validators_propose_and_vote_once() {
    let mut harness = harness(&[1, 1, 1, 1]);
    let unauthorized = propose(&mut harness, 7, Action::SetValidator, set_validator(7, 1)).unwrap_err();
    assert!(unauthorized.is(&IPrecompile::NotAuthorized { caller: account(7) }));
    let id = propose(&mut harness, 0, Action::SetValidator, set_validator(7, 1)).unwrap();
    assert!(vote(&mut harness, 0, id, true).unwrap_err().is(&IGovernance::AlreadyVoted { account: account(0) }));
    assert!(vote(&mut harness, 8, id, true).unwrap_err().is(&IPrecompile::NotAuthorized { caller: account(8) }));
    let uninvited = vote(&mut harness, 8, U256::ZERO, true).unwrap_err();
    assert!(uninvited.is(&IPrecompile::NotAuthorized { caller: account(8) }), "no key is invited to proposal 0");
    let unknown = U256::from(2);
    let failure = vote(&mut harness, 1, unknown, true).unwrap_err();
    assert!(failure.is(&IGovernance::UnknownProposal { proposalId: unknown }));
    vote(&mut harness, 1, id, false).unwrap();
    vote(&mut harness, 2, id, false).unwrap();
    let failure = vote(&mut harness, 3, id, true).unwrap_err();
    assert!(failure.is(&IGovernance::ProposalNotOpen { status: ProposalStatus::Rejected }));
    assert_eq!(status(&mut harness, id), ProposalStatus::Rejected, "a proposal with a third against cannot pass");
}

#[test]
fn votes_are_weighted_by_current_power() {
    let mut harness = harness(&[3, 3, 1]);
    let id = propose(&mut harness, 2, Action::SetGateway, (account(50), true).abi_encode_params()).unwrap();
    let heavier = propose(&mut harness, 0, Action::SetValidator, set_validator(2, 30)).unwrap();
    vote(&mut harness, 1, heavier, true).unwrap();
    harness.next_block(1);
    harness.next_block(1);
    // Validator 2 now has 30 of 36. The next vote triggers a recount with its new power.
    vote(&mut harness, 1, id, true).unwrap();
    assert_eq!(status(&mut harness, id), ProposalStatus::Enacted);
    let gateways = |harness: &mut Harness, number| {
        harness.as_protocol(GOVERNANCE_ADDRESS, |frame| gateways_at(frame, number)).unwrap()
    };
    assert_eq!(gateways(&mut harness, 4), Vec::<Address>::new());
    assert_eq!(gateways(&mut harness, 5), [account(50)]);
}

#[test]
fn power_changes_above_a_third_per_block_are_deferred_in_order() {
    let mut harness = harness(&[4, 4, 4, 1]);
    let reason = invalid(propose(&mut harness, 0, Action::SetValidator, set_validator(9, 5)), &harness);
    assert!(reason.contains("more than a third"), "5 on top of 13: {reason}");
    let ids: Vec<_> = (4..7)
        .map(|number| propose(&mut harness, 0, Action::SetValidator, set_validator(number, 4)).unwrap())
        .collect();
    for id in &ids {
        vote(&mut harness, 1, *id, true).unwrap();
        vote(&mut harness, 2, *id, true).unwrap();
    }
    for (number, id) in (4..7).zip(&ids) {
        accept(&mut harness, number, *id).unwrap();
    }
    let statuses = |harness: &mut Harness| ids.iter().map(|id| status(harness, *id)).collect::<Vec<_>>();
    use ProposalStatus::{Enacted, Waiting};
    assert_eq!(statuses(&mut harness), [Enacted, Waiting, Waiting]);
    let next = |harness: &mut Harness| harness.as_protocol(GOVERNANCE_ADDRESS, waiting_that_fits).unwrap();
    assert_eq!(next(&mut harness), None, "not in the same block");
    for (block, id) in ids.iter().enumerate().skip(1) {
        harness.next_block(0);
        assert_eq!(next(&mut harness), Some(*id));
        enact_deferred(&mut harness, *id);
        assert_eq!(status(&mut harness, *id), Enacted);
        assert_eq!(set(&mut harness, 3 + block as u64).len(), 5 + block);
    }
    assert_eq!(next(&mut harness), None);
}

/// Enacts a deferred proposal as the end-of-block phase would, but discards its log.
fn enact_deferred(harness: &mut Harness, id: U256) {
    harness.as_protocol_with_logs(GOVERNANCE_ADDRESS, |frame| enact_waiting(frame, id)).unwrap();
}

#[test]
fn only_validator_changes_queue_and_one_that_has_become_too_large_is_rejected() {
    use ProposalStatus::{Enacted, Rejected, Waiting};
    let mut harness = harness(&[60, 15, 1, 1]);
    let ids = [(0, 40), (0, 25), (1, 0), (2, 2)]
        .map(|(number, power)| propose(&mut harness, 0, Action::SetValidator, set_validator(number, power)).unwrap());
    assert_eq!(ids.map(|id| status(&mut harness, id)), [Enacted, Waiting, Waiting, Waiting]);
    let gateway = propose(&mut harness, 0, Action::SetGateway, (account(9), true).abi_encode_params()).unwrap();
    assert_eq!(status(&mut harness, gateway), Enacted);
    harness.next_block(0);
    for id in &ids[1..] {
        assert_eq!(harness.as_protocol(GOVERNANCE_ADDRESS, waiting_that_fits).unwrap(), Some(*id));
        enact_deferred(&mut harness, *id);
    }
    assert_eq!(ids.map(|id| status(&mut harness, id)), [Enacted, Enacted, Rejected, Enacted], "15 of 42 is too much");
}

#[test]
fn small_sets_change_at_once_and_set_of_four_can_rotate_key() {
    let mut small = harness(&[1, 1, 1]);
    let id = propose(&mut small, 0, Action::SetValidator, set_validator(9, 100)).unwrap();
    vote(&mut small, 1, id, true).unwrap();
    vote(&mut small, 2, id, true).unwrap();
    accept(&mut small, 9, id).unwrap();
    assert_eq!(status(&mut small, id), ProposalStatus::Enacted);

    let mut four = harness(&[1, 1, 1, 1]);
    let rotation = (account(0), key(99), 1u64).abi_encode_params();
    let id = propose(&mut four, 0, Action::SetValidator, rotation).unwrap();
    vote(&mut four, 1, id, true).unwrap();
    vote(&mut four, 2, id, true).unwrap();
    accept(&mut four, 99, id).unwrap();
    assert_eq!(set(&mut four, 3)[0].public_key, key(99));
}

#[test]
fn a_new_account_with_a_validators_key_takes_its_seat() {
    let mut harness = harness(&[1, 1, 1, 1]);
    let id = propose(&mut harness, 0, Action::SetValidator, (account(9), key(1), 1u64).abi_encode_params()).unwrap();
    for voter in [2, 3] {
        vote(&mut harness, voter, id, true).unwrap();
    }
    assert_eq!(status(&mut harness, id), ProposalStatus::Enacted);
    let moved = ValidatorConfig { account: account(9), ..validator(1, 1) };
    assert_eq!(set(&mut harness, u64::MAX), [validator(0, 1), validator(2, 1), validator(3, 1), moved]);
}

#[test]
fn invalid_proposals_report_reason() {
    let mut harness = harness(&[1, 1, 1, 1]);
    let long_key = (account(9), Bytes::from(vec![2; 34]), 1u64).abi_encode_params();
    let taken_key = (account(2), key(1), 1u64).abi_encode_params();
    let parameter =
        |name: &str, value: u64| (B256::right_padding_from(name.as_bytes()), U256::from(value)).abi_encode_params();
    for (action, arguments, expected) in [
        (Action::SetValidator, vec![], "arguments"),
        (Action::SetValidator, long_key, "publicKey"),
        (Action::SetValidator, taken_key, "already the key"),
        (Action::SetValidator, set_validator(9, 0), "is not a validator"),
        (Action::SetValidator, set_validator(9, 1 << 60), "power"),
        (Action::SetGateway, (account(9), false).abi_encode_params(), "is not a gateway"),
        (Action::SetGateway, (Address::ZERO, true).abi_encode_params(), "reserved for the protocol"),
        (Action::SetGateway, (GOVERNANCE_ADDRESS, true).abi_encode_params(), "reserved for the protocol"),
        (Action::SetParameter, parameter("gasLimits", 1), "unknown parameter"),
        (Action::SetParameter, parameter("gasLimit", Rules::LATEST.limits.gas_limit_min - 1), "gasLimit must be"),
        (Action::SetParameter, parameter("gasLimit", Rules::LATEST.limits.gas_limit_max + 1), "gasLimit must be"),
        (Action::SetParameter, parameter("blockPeriodMs", 10_001), "not below blockPeriodMs"),
        (
            Action::SetParameter,
            parameter("transactionGasLimit", params::TRANSACTION_GAS_MAX - 1),
            "must be 16777216 to",
        ),
        (
            Action::SetParameter,
            parameter("transactionGasLimit", params::GAS_LIMIT_DEFAULT + 1),
            "not be above gasLimit",
        ),
        (Action::SetPermission, (account(9), 16u64).abi_encode_params(), "0 to 15"),
        (Action::ScheduleFork, ("osaka".to_owned(), START + DAY).abi_encode_params(), "unknown fork"),
        (Action::ScheduleFork, ("things".to_owned(), START + 3_599).abi_encode_params(), "too soon"),
        (Action::SetGateway, vec![0; Rules::LATEST.limits.proposal_arguments_bytes_max + 1], "more than 1024 bytes"),
    ] {
        let reason = invalid(propose(&mut harness, 0, action, arguments), &harness);
        assert!(reason.contains(expected), "{action:?}: {reason}");
    }
    for (expiry, expected) in
        [(START, "before"), (START + Rules::LATEST.limits.proposal_seconds_max + 1, "expires in more")]
    {
        let arguments = set_validator(9, 1).into();
        let call = IGovernance::proposeCall { action: Action::SetValidator, arguments, expiry };
        let reason = invalid(harness.send(account(0), GOVERNANCE_ADDRESS, U256::ZERO, &call), &harness);
        assert!(reason.contains(expected), "{reason}");
    }
}

#[test]
fn exactly_a_third_against_rejects_a_proposal_which_then_never_expires() {
    let mut harness = harness(&[1, 1, 1]);
    let id = propose(&mut harness, 0, Action::SetValidator, set_validator(9, 1)).unwrap();
    vote(&mut harness, 1, id, false).unwrap();
    harness.next_block(DAY + 1);
    assert_eq!(status(&mut harness, id), ProposalStatus::Rejected);
}

#[test]
fn rejects_votes_after_expiry() {
    let mut harness = harness(&[1, 1, 1, 1]);
    let id = propose(&mut harness, 0, Action::SetValidator, set_validator(9, 1)).unwrap();
    vote(&mut harness, 1, id, true).unwrap();
    harness.next_block(DAY + 1);
    let failure = vote(&mut harness, 2, id, true).unwrap_err();
    assert!(failure.is(&IGovernance::ProposalNotOpen { status: ProposalStatus::Expired }));
}

#[test]
fn parameter_changes_apply_two_blocks_later() {
    let mut harness = harness(&[1]);
    let name = B256::right_padding_from(b"gasLimit");
    let value = U256::from(Rules::LATEST.limits.gas_limit_min);
    propose(&mut harness, 0, Action::SetParameter, (name, value).abi_encode_params()).unwrap();
    let read = |harness: &mut Harness| {
        let returned = harness.send(account(5), GOVERNANCE_ADDRESS, U256::ZERO, &IGovernance::parameterCall { name });
        returned.unwrap().value
    };
    let before = U256::from(params::GAS_LIMIT_DEFAULT);
    let mut seen = vec![read(&mut harness)];
    for _ in 0..2 {
        harness.next_block(1);
        seen.push(read(&mut harness));
    }
    assert_eq!(seen, [before, before, value]);
}

#[test]
fn validators_have_all_permissions_and_others_only_granted_ones() {
    let mut chain = PervadeConfig::new(vec![validator(0, 1)], params::GAS_LIMIT_DEFAULT);
    chain.permissions = PermissionRule::On;
    let mut harness = Harness::with_code(chain, &[account(0), account(1)], &[]);
    let of_account = |harness: &mut Harness, account| {
        let call = IGovernance::permissionsOfCall { account };
        harness.send(self::account(0), GOVERNANCE_ADDRESS, U256::ZERO, &call).unwrap()
    };
    let permissions = |harness: &mut Harness, number| of_account(harness, account(number));
    assert_eq!((permissions(&mut harness, 0), permissions(&mut harness, 1)), (params::PERMISSIONS_ALL, 0));
    assert_eq!(of_account(&mut harness, key_account(2)), 0);
    propose(&mut harness, 0, Action::SetValidator, set_validator(2, 1)).unwrap();
    assert_eq!(of_account(&mut harness, key_account(2)), params::PERMISSION_SEND, "a new key must be able to vote");
    propose(&mut harness, 0, Action::SetPermission, (account(1), 1u64).abi_encode_params()).unwrap();
    propose(&mut harness, 0, Action::SetPermission, (account(0), 0u64).abi_encode_params()).unwrap();
    harness.next_block(1);
    harness.next_block(1);
    assert_eq!((permissions(&mut harness, 0), permissions(&mut harness, 1)), (params::PERMISSIONS_ALL, 1));
}

#[test]
fn proposals_are_listed_in_pages() {
    let mut harness = harness(&[1, 1, 1, 1]);
    for _ in 0..5 {
        propose(&mut harness, 0, Action::SetValidator, set_validator(9, 1)).unwrap();
    }
    let mut page = |cursor: u64, limit: u64| {
        let call = IGovernance::proposalsCall { cursor: U256::from(cursor), limit: U256::from(limit) };
        let page = harness.send(account(0), GOVERNANCE_ADDRESS, U256::ZERO, &call).unwrap();
        let ids: Vec<u64> = page.proposalIds.iter().map(|id| id.to()).collect();
        (ids, page.next.to::<u64>())
    };
    assert_eq!(page(0, 2), (vec![1, 2], 3));
    assert_eq!(page(3, 3), (vec![3, 4, 5], 0));
    assert_eq!(page(3, 2), (vec![3, 4], 5));
    assert_eq!(page(6, 2), (vec![], 0));
    assert_eq!(page(1, u64::MAX), (vec![1, 2, 3, 4, 5], 0));
}

#[test]
fn function_signatures_are_stable() {
    use alloy_sol_types::SolCall;
    assert_eq!(CHAIN_ID, 77);
    assert_eq!(IGovernance::validatorsCall::SIGNATURE, "validators()");
    assert_eq!(IGovernance::proposeCall::SIGNATURE, "propose(uint8,bytes,uint64)");
    assert_eq!(IGovernance::proposalOfCall::SIGNATURE, "proposalOf(uint256)");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// Consecutive validator sets never differ by more than a third of the power, whichever proposals pass.
    #[test]
    fn consecutive_sets_share_two_thirds_of_power(
        powers in prop::collection::vec(1u64..20, 4..7),
        steps in prop::collection::vec((0u64..9, 0u64..20, any::<bool>()), 1..12),
    ) {
        let mut harness = harness(&powers);
        for (number, power, next) in steps {
            let number_now = harness.block().0;
            let voters = set(&mut harness, number_now);
            let from = voters[0].account;
            let expiry = harness.block().1 + DAY;
            let arguments = set_validator(number, power).into();
            let call = IGovernance::proposeCall { action: Action::SetValidator, arguments, expiry };
            if let Ok(id) = harness.send(from, GOVERNANCE_ADDRESS, U256::ZERO, &call) {
                for voter in voters.iter().skip(1) {
                    let call = IGovernance::voteCall { proposalId: id, support: true };
                    let _ = harness.send(voter.account, GOVERNANCE_ADDRESS, U256::ZERO, &call);
                }
                // This succeeds only if the proposal adds a new key.
                let _ = accept(&mut harness, number, id);
            }
            if next {
                harness.next_block(0);
                if let Some(id) = harness.as_protocol(GOVERNANCE_ADDRESS, waiting_that_fits).unwrap() {
                    enact_deferred(&mut harness, id);
                }
            }
        }
        let last = harness.block().0 + 2;
        for number in 1..last {
            let before = set(&mut harness, number);
            let after = set(&mut harness, number + 1);
            if before.len() < 4 {
                continue;
            }
            let total: u64 = before.iter().map(|v| v.power).sum();
            let lost: u64 = before.iter().map(|v| {
                let kept = after.iter().find(|a| a.account == v.account && a.public_key == v.public_key);
                v.power - kept.map_or(0, |a| a.power.min(v.power))
            }).sum();
            prop_assert!(lost * Rules::LATEST.limits.power_change_divisor <= total, "block {number}: {before:?} -> {after:?}");
        }
    }
}
