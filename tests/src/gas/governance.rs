//! Benchmark cases for the Governance precompile (0x…7104).
use super::{
    GasCase,
    bench_chain::{GasBench, StorageLoop},
};
use alloy_primitives::{Address, Bytes, U256, b256, keccak256};
use alloy_sol_types::{SolCall, SolValue};
use pervade_chainspec::params::{GOVERNANCE_ADDRESS, PAGE_ENTRIES_MAX, PERMISSION_SEND};
use pervade_contracts::IGovernance::{self, Action};

const TO: Address = GOVERNANCE_ADDRESS;
/// The number of proposals to create and vote on.
const PROPOSALS: u64 = 320;

/// Returns the cases. The caller and the voter are the only validators, so the second vote enacts a proposal.
pub(super) fn cases(_machine: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    let propose = (0..PROPOSALS).map(|n| {
        let account = Address::from_word(keccak256(n.to_be_bytes()));
        let arguments: Bytes = (account, U256::from(PERMISSION_SEND)).abi_encode().into();
        IGovernance::proposeCall { action: Action::SetPermission, arguments, expiry: 1_000_000 }.abi_encode().into()
    });
    let vote = (1..=PROPOSALS)
        .map(|id| IGovernance::voteCall { proposalId: U256::from(id), support: true }.abi_encode().into());
    let proposal_of =
        (1..=PROPOSALS).map(|id| IGovernance::proposalOfCall { proposalId: U256::from(id) }.abi_encode().into());
    let permissions_of = (0..PROPOSALS).map(|n| {
        let account = Address::from_word(keccak256(n.to_be_bytes()));
        IGovernance::permissionsOfCall { account }.abi_encode().into()
    });
    let page = IGovernance::proposalsCall { cursor: U256::ZERO, limit: U256::from(PAGE_ENTRIES_MAX) }.abi_encode();
    let name = b256!("6761734c696d6974000000000000000000000000000000000000000000000000");
    let parameter = IGovernance::parameterCall { name }.abi_encode();
    let case = |function, against| GasCase::new(function, "", against, TO);
    // Identical calls each get their own transaction, because a second call would find the slots warm.
    let repeated = |call: Vec<u8>| vec![Bytes::from(call); 100];
    Ok(vec![
        case("governance.propose", StorageLoop::Fill).calls(40, propose),
        case("governance.vote", StorageLoop::Overwrite).calls(40, vote).by_voter(),
        case("governance.proposalOf", StorageLoop::Load).calls(80, proposal_of),
        case("governance.permissionsOf", StorageLoop::Load).calls(80, permissions_of),
        case("governance.proposals", StorageLoop::Load).calls(1, repeated(page)),
        case("governance.parameter", StorageLoop::Load).calls(1, repeated(parameter)),
        case("governance.validators", StorageLoop::Load)
            .calls(1, repeated(IGovernance::validatorsCall {}.abi_encode())),
        case("governance.validatorsAt", StorageLoop::Load)
            .calls(1, repeated(IGovernance::validatorsAtCall { blockNumber: U256::ONE }.abi_encode())),
        case("governance.gateways", StorageLoop::Load).calls(1, repeated(IGovernance::gatewaysCall {}.abi_encode())),
    ])
}
