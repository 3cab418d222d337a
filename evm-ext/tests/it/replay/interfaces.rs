//! The names of the precompiles' functions, events, errors and enum members.
use alloy_primitives::{Address, B256, Selector};
use pervade_contracts::{
    IContractDatabase, IFleetCommands, IGovernance, IPrecompile, IPrivateStreams, ISemantics, ISettlement, IThings,
    addresses::{CONTRACT_DATABASE_ADDRESS, GOVERNANCE_ADDRESS, SEMANTICS_ADDRESS, THINGS_ADDRESS},
};
use std::{collections::BTreeMap, sync::LazyLock};

/// The ABI does not name enums, so they are read from the sources.
const SOURCES: [&str; 8] = [
    include_str!("../../../../contracts/IPrecompile.sol"),
    include_str!("../../../../contracts/IThings.sol"),
    include_str!("../../../../contracts/IPrivateStreams.sol"),
    include_str!("../../../../contracts/ISettlement.sol"),
    include_str!("../../../../contracts/IFleetCommands.sol"),
    include_str!("../../../../contracts/IContractDatabase.sol"),
    include_str!("../../../../contracts/ISemantics.sol"),
    include_str!("../../../../contracts/IGovernance.sol"),
];

pub(crate) static INTERFACES: LazyLock<Interfaces> = LazyLock::new(Interfaces::load);

pub(crate) struct Function {
    pub(crate) name: String,
    pub(crate) precompile: Address,
}

pub(crate) struct Error {
    pub(crate) name: String,
    /// The Solidity type of the first parameter, or an empty string.
    first_type: String,
}

#[derive(Default)]
pub(crate) struct Interfaces {
    pub(crate) functions: BTreeMap<Selector, Function>,
    pub(crate) events: BTreeMap<B256, String>,
    pub(crate) errors: BTreeMap<Selector, Error>,
    pub(crate) enums: BTreeMap<String, Vec<String>>,
}

impl Interfaces {
    fn load() -> Self {
        let lines = SOURCES.iter().flat_map(|source| source.lines());
        let code = lines.map(|line| line.split("//").next().unwrap()).collect::<Vec<_>>().join(" ");
        let mut all = Self::default();
        for declaration in code.split(" enum ").skip(1) {
            let (name, members) = declaration.split_once('}').unwrap().0.split_once(" {").unwrap();
            all.enums.insert(name.to_owned(), members.split(',').map(|member| member.trim().to_owned()).collect());
        }
        for (precompile, abi) in [
            (Address::ZERO, IPrecompile::abi::contract()),
            (THINGS_ADDRESS, IThings::abi::contract()),
            (THINGS_ADDRESS, IPrivateStreams::abi::contract()),
            (THINGS_ADDRESS, ISettlement::abi::contract()),
            (THINGS_ADDRESS, IFleetCommands::abi::contract()),
            (CONTRACT_DATABASE_ADDRESS, IContractDatabase::abi::contract()),
            (SEMANTICS_ADDRESS, ISemantics::abi::contract()),
            (GOVERNANCE_ADDRESS, IGovernance::abi::contract()),
        ] {
            for function in abi.functions() {
                let known =
                    all.functions.insert(function.selector(), Function { name: function.name.clone(), precompile });
                assert!(known.is_none(), "two precompiles have the selector of {}", function.name);
            }
            all.events.extend(abi.events().map(|event| (event.selector(), event.name.clone())));
            for error in abi.errors() {
                let parameters = code.split_once(&format!(" error {}(", error.name)).unwrap().1;
                let first_type = parameters.split([' ', ')']).next().unwrap().to_owned();
                all.errors.insert(error.selector(), Error { name: error.name.clone(), first_type });
            }
        }
        all
    }

    pub(crate) fn function(&self, input: &[u8]) -> Option<&Function> {
        self.functions.get(&selector(input)?)
    }

    /// Names an error with its reason, such as `LimitExceeded:Limit.IdBytes`.
    pub(crate) fn error(&self, data: &[u8]) -> Option<String> {
        let Error { name, first_type } = self.errors.get(&selector(data)?)?;
        let member = data.get(4 + 31).and_then(|index| self.member(first_type, *index));
        Some(member.map_or_else(|| name.clone(), |member| format!("{name}:{member}")))
    }

    /// Names an enum member, such as `Limit.IdBytes`.
    pub(crate) fn member(&self, name: &str, index: u8) -> Option<String> {
        Some(format!("{name}.{}", self.enums.get(name)?.get(usize::from(index))?))
    }
}

pub(crate) fn selector(data: &[u8]) -> Option<Selector> {
    data.first_chunk::<4>().map(Selector::from)
}
