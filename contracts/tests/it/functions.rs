//! Checks that the Solidity interfaces and the protocol's rules list the same functions.
use pervade_contracts::{
    IContractDatabase, IFleetCommands, IGovernance, IPrivateStreams, ISemantics, ISettlement, IThings, Rules,
    addresses::PRECOMPILE_ADDRESSES,
};
use std::collections::BTreeSet;

#[test]
fn the_interfaces_declare_the_functions_of_the_latest_rules() {
    let things = [
        IThings::IThingsCalls::SIGNATURES,
        IPrivateStreams::IPrivateStreamsCalls::SIGNATURES,
        ISettlement::ISettlementCalls::SIGNATURES,
        IFleetCommands::IFleetCommandsCalls::SIGNATURES,
    ]
    .concat();
    let interfaces = [
        &things[..],
        IContractDatabase::IContractDatabaseCalls::SIGNATURES,
        ISemantics::ISemanticsCalls::SIGNATURES,
        IGovernance::IGovernanceCalls::SIGNATURES,
    ];
    for (address, declared) in PRECOMPILE_ADDRESSES.into_iter().zip(interfaces) {
        let declared: BTreeSet<_> = declared.iter().copied().collect();
        let changes = Rules::LATEST.functions.iter().filter(|changes| changes.precompile == address);
        let listed: BTreeSet<_> = changes.flat_map(|changes| changes.added).map(|(_, signature)| *signature).collect();
        let differing: Vec<_> = declared.symmetric_difference(&listed).collect();
        assert!(differing.is_empty(), "only the interface or only protocol/rules/src has {differing:?}");
    }
}
