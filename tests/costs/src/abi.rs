//! The functions of the precompiles and of the Agreements contract.
use alloy_dyn_abi::{DynSolType, DynSolValue, Specifier};
use alloy_json_abi::StateMutability;
use alloy_primitives::{Address, Bytes};
use pervade_contracts::{
    IAgreements, IContractDatabase, IFleetCommands, IGovernance, IPrivateStreams, ISemantics, ISettlement, IThings,
    addresses::{AGREEMENTS_ADDRESS, CONTRACT_DATABASE_ADDRESS, GOVERNANCE_ADDRESS, SEMANTICS_ADDRESS, THINGS_ADDRESS},
};
use std::sync::LazyLock;

pub(crate) struct Function {
    /// The name with a prefix for its interface, such as `things.register`.
    pub(crate) name: String,
    pub(crate) address: Address,
    pub(crate) parameters: DynSolType,
    pub(crate) changes_state: bool,
    selector: [u8; 4],
}

pub(crate) static FUNCTIONS: LazyLock<Vec<Function>> = LazyLock::new(|| {
    let mut all = Vec::new();
    for (prefix, address, abi) in [
        ("things", THINGS_ADDRESS, IThings::abi::contract()),
        ("private", THINGS_ADDRESS, IPrivateStreams::abi::contract()),
        ("settlement", THINGS_ADDRESS, ISettlement::abi::contract()),
        ("commands", THINGS_ADDRESS, IFleetCommands::abi::contract()),
        ("database", CONTRACT_DATABASE_ADDRESS, IContractDatabase::abi::contract()),
        ("semantics", SEMANTICS_ADDRESS, ISemantics::abi::contract()),
        ("governance", GOVERNANCE_ADDRESS, IGovernance::abi::contract()),
        ("agreements", AGREEMENTS_ADDRESS, IAgreements::abi::contract()),
    ] {
        all.extend(abi.functions().map(|function| Function {
            name: format!("{prefix}.{}", function.name),
            address,
            parameters: DynSolType::Tuple(function.inputs.iter().map(|it| it.resolve().expect("a type")).collect()),
            changes_state: !matches!(function.state_mutability, StateMutability::Pure | StateMutability::View),
            selector: function.selector().0,
        }));
    }
    all
});

impl Function {
    /// Returns the function that a call reaches, directly or through a contract that forwards its calldata.
    pub(crate) fn of(to: Address, data: &[u8]) -> Option<&'static Self> {
        FUNCTIONS.iter().filter(|it| data.starts_with(&it.selector)).min_by_key(|it| it.address != to)
    }

    /// Returns whether the function stores a selector, which usually means that it schedules a call.
    pub(crate) fn takes_callback(&self) -> bool {
        self.changes_state && self.parameters.sol_type_name().contains("bytes4")
    }

    pub(crate) fn decode(&self, data: &[u8]) -> Option<DynSolValue> {
        self.parameters.abi_decode_params(&data[4..]).ok()
    }

    pub(crate) fn encode(&self, arguments: &DynSolValue) -> Bytes {
        [&self.selector[..], &arguments.abi_encode_params()].concat().into()
    }
}
