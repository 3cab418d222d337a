//! What is voted on: as the chain has it, and in words.
use super::units::{Unit, span};
use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_sol_types::SolValue;
use pervade_contracts::IGovernance::Action;

/// What accounts may do where the chain has permissions, by bit.
pub(super) const PERMISSIONS: [(&str, &str); 4] = [
    ("send", "send transactions"),
    ("create", "create contracts"),
    ("register", "register things"),
    ("run", "have requests and triggers run"),
];

/// What a proposal would do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Change {
    /// Adds a validator, or gives one another power or key; power 0 removes it.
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
    /// Of a later version of the protocol.
    Unknown,
}

impl Change {
    /// The action and its arguments, as `propose` takes them.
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
            Self::Unknown => (Action::__Invalid, Vec::new()),
        };
        (action, arguments.into())
    }

    /// What `proposalOf` answers.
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
            Action::__Invalid => return Self::Unknown,
        };
        change.unwrap_or(Self::Unknown)
    }

    /// The consensus key that it gives to a validator.
    pub(super) fn key(&self) -> Option<&Bytes> {
        match self {
            Self::Validator { public_key, power: 1.., .. } => Some(public_key),
            _ => None,
        }
    }

    /// What it does, at a moment in Unix seconds.
    pub(super) fn words(&self, now_s: u64) -> String {
        match self {
            Self::Validator { account, power: 0, .. } => format!("{account} no longer validates"),
            Self::Validator { account, public_key, power } => {
                format!("{account} validates, with power {power} and the key {public_key}")
            }
            Self::Gateway { account, serves: true } => format!("{account} becomes a gateway of the chain"),
            Self::Gateway { account, serves: false } => format!("{account} is no longer a gateway of the chain"),
            Self::Parameter { name, value } => match (Unit::of(name), u64::try_from(*value)) {
                (Some(unit), Ok(value)) => format!("{name} becomes {}", unit.write(value)),
                _ => format!("{name} becomes {value}"),
            },
            Self::Permission { account, permissions } => {
                let may = PERMISSIONS.iter().enumerate().filter(|(bit, _)| permissions & (1 << bit) != 0);
                let may: Vec<_> = may.map(|(_, (_, words))| *words).collect();
                let may = if may.is_empty() { "do nothing".to_owned() } else { may.join(", ") };
                format!("{account} may {may}")
            }
            Self::Fork { name, time_s } if *time_s > now_s => format!("{name} begins in {}", span(time_s - now_s)),
            Self::Fork { name, time_s } => format!("{name} began {} ago", span(now_s - time_s)),
            Self::Unknown => "something that this version of pervade does not know".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_read_back_from_what_the_chain_has_and_said_in_words() {
        let one = Address::repeat_byte(1);
        let key = Bytes::from(vec![2; 33]);
        for (change, words) in [
            (
                Change::Validator { account: one, public_key: key.clone(), power: 3 },
                "validates, with power 3 and the key 0x0202",
            ),
            (Change::Validator { account: one, public_key: key, power: 0 }, "no longer validates"),
            (Change::Gateway { account: one, serves: true }, "becomes a gateway"),
            (
                Change::Parameter { name: "emptyBlockPeriodMs".into(), value: U256::from(5_000) },
                "emptyBlockPeriodMs becomes 5 s",
            ),
            (Change::Permission { account: one, permissions: 5 }, "may send transactions, register things"),
            (Change::Fork { name: "things".into(), time_s: 100_000 }, "things begins in 5 hours"),
            (Change::Fork { name: "things".into(), time_s: 70_000 }, "things began 3 hours ago"),
        ] {
            let (action, arguments) = change.encode();
            assert_eq!(Change::decode(action, &arguments), change);
            let found = change.words(81_000);
            assert!(found.contains(words), "{found}");
        }
        assert_eq!(Change::decode(Action::SetGateway, &[1]), Change::Unknown);
    }
}
