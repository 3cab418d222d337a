//! The change that a proposal makes: its ABI encoding and its description.
use super::{
    units::{Unit, format_duration},
    upgrade::describe_activation,
};
use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_sol_types::SolValue;
use pervade_chainspec::NodeId;
use pervade_contracts::IGovernance::{Action, Readiness};
use pervade_rpc_types::UpgradeReadiness;

/// The names and descriptions of the permissions, in bit order.
pub(super) const PERMISSIONS: [(&str, &str); 4] = [
    ("send", "send transactions"),
    ("create", "create contracts"),
    ("register", "register things"),
    ("run", "have requests and triggers run"),
];

/// The change that a proposal makes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum GovernanceChange {
    /// Adds a validator or changes its power or key. A power of 0 removes it.
    Validator {
        account: Address,
        public_key: Bytes,
        power: u64,
    },
    Gateway {
        account: Address,
        serves: bool,
    },
    Parameter {
        name: String,
        value: U256,
    },
    Permission {
        account: Address,
        permissions: u8,
    },
    Fork {
        name: String,
        time_s: u64,
    },
    Admission {
        name: String,
        admin: Address,
        permissions: u8,
        nodes: Vec<NodeId>,
    },
    Expulsion {
        name: String,
    },
    Upgrade {
        version: u16,
        time_s: u64,
        readiness: Readiness,
    },
    UpgradeCancellation,
    /// An action from a later protocol version.
    Unknown,
}

impl GovernanceChange {
    /// Encodes the change as the action and arguments of `propose`.
    pub(super) fn encode(&self) -> (Action, Bytes) {
        let (action, arguments) = match self {
            Self::Validator { account, public_key, power } => {
                (Action::SetValidator, (*account, public_key.clone(), *power).abi_encode_params())
            }
            Self::Gateway { account, serves } => (Action::SetGateway, (*account, *serves).abi_encode_params()),
            Self::Parameter { name, value } => {
                (Action::SetParameter, (B256::right_padding_from(name.as_bytes()), *value).abi_encode_params())
            }
            Self::Permission { account, permissions } => {
                (Action::SetPermission, (*account, u64::from(*permissions)).abi_encode_params())
            }
            Self::Fork { name, time_s } => (Action::ScheduleFork, (name.clone(), *time_s).abi_encode_params()),
            Self::Admission { name, admin, permissions, nodes } => {
                let nodes: Vec<_> = nodes.iter().map(|node| node.0).collect();
                (Action::AdmitMember, (name.clone(), *admin, u64::from(*permissions), nodes).abi_encode_params())
            }
            Self::Expulsion { name } => (Action::ExpelMember, (name.clone(),).abi_encode_params()),
            Self::Upgrade { version, time_s, readiness } => {
                (Action::ScheduleUpgrade, (*version, *time_s, *readiness).abi_encode_params())
            }
            Self::UpgradeCancellation => (Action::CancelUpgrade, Vec::new()),
            Self::Unknown => (Action::__Invalid, Vec::new()),
        };
        (action, arguments.into())
    }

    /// Decodes the action and arguments that `proposalOf` returns.
    pub(super) fn decode(action: Action, arguments: &[u8]) -> Self {
        let change = match action {
            Action::SetValidator => <(Address, Bytes, u64)>::abi_decode_params(arguments)
                .map(|(account, public_key, power)| Self::Validator { account, public_key, power }),
            Action::SetGateway => <(Address, bool)>::abi_decode_params(arguments)
                .map(|(account, serves)| Self::Gateway { account, serves }),
            Action::SetParameter => <(B256, U256)>::abi_decode_params(arguments).map(|(name, value)| {
                let name = String::from_utf8_lossy(name.as_slice()).trim_end_matches('\0').to_owned();
                Self::Parameter { name, value }
            }),
            Action::SetPermission => <(Address, u64)>::abi_decode_params(arguments).map(|(account, bits)| {
                Self::Permission { account, permissions: u8::try_from(bits).unwrap_or_default() }
            }),
            Action::ScheduleFork => {
                <(String, u64)>::abi_decode_params(arguments).map(|(name, time_s)| Self::Fork { name, time_s })
            }
            Action::AdmitMember => {
                <(String, Address, u64, Vec<B256>)>::abi_decode_params(arguments).map(|(name, admin, bits, nodes)| {
                    let permissions = u8::try_from(bits).unwrap_or_default();
                    let nodes = nodes.into_iter().map(NodeId).collect();
                    Self::Admission { name, admin, permissions, nodes }
                })
            }
            Action::ExpelMember => <(String,)>::abi_decode_params(arguments).map(|(name,)| Self::Expulsion { name }),
            Action::ScheduleUpgrade => <(u16, u64, Readiness)>::abi_decode_params(arguments)
                .map(|(version, time_s, readiness)| Self::Upgrade { version, time_s, readiness }),
            Action::CancelUpgrade => Ok(Self::UpgradeCancellation),
            Action::__Invalid => return Self::Unknown,
        };
        change.unwrap_or(Self::Unknown)
    }

    /// Returns the consensus key that the change assigns to a validator.
    pub(super) fn key(&self) -> Option<&Bytes> {
        match self {
            Self::Validator { public_key, power: 1.., .. } => Some(public_key),
            _ => None,
        }
    }

    /// Describes the change. Activation times are relative to `now_s`, in Unix seconds.
    pub(super) fn describe(&self, now_s: u64) -> String {
        match self {
            Self::Validator { account, power: 0, .. } => format!("remove validator {account}"),
            Self::Validator { account, public_key, power } => {
                format!("set validator {account} to power {power} and key {public_key}")
            }
            Self::Gateway { account, serves: true } => format!("{account} becomes a gateway of the chain"),
            Self::Gateway { account, serves: false } => format!("{account} is no longer a gateway of the chain"),
            Self::Parameter { name, value } => match (Unit::for_parameter(name), u64::try_from(*value)) {
                (Some(unit), Ok(value)) => format!("{name} becomes {}", unit.write(value)),
                _ => format!("{name} becomes {value}"),
            },
            Self::Permission { account, permissions: 0 } => {
                format!(
                    "{account} loses the permissions that votes gave it, but keeps any that it has through a member"
                )
            }
            Self::Permission { account, permissions } => {
                let allowed = describe_permissions(*permissions);
                format!("{account} may {allowed}, and keeps any permissions that it has through a member")
            }
            Self::Admission { name, admin, permissions, nodes } => {
                let nodes: String = nodes.iter().map(|node| format!(", node {node}")).collect();
                format!("admit member {name} with admin {admin}{nodes}; it may {}", describe_permissions(*permissions))
            }
            Self::Expulsion { name } => format!("expel member {name}"),
            Self::Fork { name, time_s } if *time_s > now_s => {
                format!("{name} activates in {}", format_duration(time_s - now_s))
            }
            Self::Fork { name, time_s } => format!("{name} activated {} ago", format_duration(now_s - time_s)),
            Self::Upgrade { version, time_s, readiness: Readiness::TwoThirds } => {
                describe_activation(*version, *time_s, UpgradeReadiness::TwoThirds, now_s)
            }
            Self::Upgrade { version, time_s, .. } => {
                describe_activation(*version, *time_s, UpgradeReadiness::AllValidators, now_s)
            }
            Self::UpgradeCancellation => "cancel the scheduled upgrade".to_owned(),
            Self::Unknown => "an action that this version of pervade does not support".to_owned(),
        }
    }
}

/// Lists what a permission mask allows, to follow the word "may".
pub(crate) fn describe_permissions(permissions: u8) -> String {
    let allowed = PERMISSIONS.iter().enumerate().filter(|(bit, _)| permissions & (1 << bit) != 0);
    let allowed: Vec<_> = allowed.map(|(_, (_, description))| *description).collect();
    if allowed.is_empty() { "do nothing".to_owned() } else { allowed.join(", ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_round_trip_and_are_described() {
        let account = Address::repeat_byte(1);
        let key = Bytes::from(vec![2; 33]);
        for (change, description) in [
            (GovernanceChange::Validator { account, public_key: key.clone(), power: 3 }, "to power 3 and key 0x0202"),
            (GovernanceChange::Validator { account, public_key: key, power: 0 }, "remove validator"),
            (GovernanceChange::Gateway { account, serves: true }, "becomes a gateway"),
            (
                GovernanceChange::Parameter { name: "emptyBlockPeriodMs".into(), value: U256::from(5_000) },
                "emptyBlockPeriodMs becomes 5 s",
            ),
            (GovernanceChange::Permission { account, permissions: 5 }, "may send transactions, register things"),
            (GovernanceChange::Permission { account, permissions: 0 }, "keeps any that it has through a member"),
            (
                GovernanceChange::Admission {
                    name: "acme".into(),
                    admin: account,
                    permissions: 1,
                    nodes: vec![NodeId(B256::ZERO)],
                },
                "admit member acme with admin 0x0101010101010101010101010101010101010101, node 12D3KooW",
            ),
            (GovernanceChange::Expulsion { name: "acme".into() }, "expel member acme"),
            (GovernanceChange::Fork { name: "things".into(), time_s: 100_000 }, "things activates in 5 hours"),
            (GovernanceChange::Fork { name: "things".into(), time_s: 70_000 }, "things activated 3 hours ago"),
            (
                GovernanceChange::Upgrade { version: 2, time_s: 100_000, readiness: Readiness::TwoThirds },
                "activate protocol version 2 in 5 hours, once more than two thirds",
            ),
            (GovernanceChange::UpgradeCancellation, "cancel the scheduled upgrade"),
        ] {
            let (action, arguments) = change.encode();
            assert_eq!(GovernanceChange::decode(action, &arguments), change);
            let found = change.describe(81_000);
            assert!(found.contains(description), "{found}");
        }
        assert_eq!(GovernanceChange::decode(Action::SetGateway, &[1]), GovernanceChange::Unknown);
    }
}
