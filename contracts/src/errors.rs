//! Turns the revert data of a precompile into an English message.
//!
//! Revert data is part of consensus, so it contains only a selector and fixed-size arguments. The messages are the
//! NatSpec notices of the errors in the interfaces, which `build.rs` extracts. They can be reworded at any time.
use alloc::{
    format,
    string::{String, ToString},
};
use alloy_primitives::{Address, U256, hex};
use alloy_sol_types::SolError;

/// The errors of all interfaces.
static DECLARED_ERRORS: &[DeclaredError] = include!(concat!(env!("OUT_DIR"), "/errors.rs"));

/// An error that one of the interfaces declares.
struct DeclaredError {
    selector: [u8; 4],
    name: &'static str,
    /// The message, with parameter names in braces as placeholders.
    message: &'static str,
    parameters: &'static [(&'static str, ParameterType)],
}

/// A type that an error parameter may have. Each type is encoded as one word, so no error can carry text.
enum ParameterType {
    Address,
    /// An unsigned integer with this many bits.
    Uint(usize),
    /// A byte array with this many bytes.
    FixedBytes(usize),
    /// An enum, with the message of each member.
    Enum(&'static [&'static str]),
}

impl ParameterType {
    /// Formats an argument, or returns `None` if the word is not a valid encoding of this type.
    fn format(&self, word: &[u8; 32]) -> Option<String> {
        let number = U256::from_be_bytes(*word);
        match *self {
            Self::Address => (number.bit_len() <= 160).then(|| Address::from_word((*word).into()).to_string()),
            Self::Uint(bits) => (number.bit_len() <= bits).then(|| number.to_string()),
            Self::FixedBytes(length) => {
                let (bytes, padding) = word.split_at_checked(length)?;
                padding.iter().all(|byte| *byte == 0).then(|| hex::encode_prefixed(bytes))
            }
            Self::Enum(members) => members.get(usize::try_from(number).ok()?).copied().map(String::from),
        }
    }
}

/// Returns the name and message of the precompile error in `data`.
///
/// `data` can be the revert data of a call or the `reason` of a `ValueRejected` event. Returns `None` unless it is
/// exactly the ABI encoding of an error that the interfaces declare.
///
/// ```
/// use alloy_sol_types::SolError;
/// use pervade_contracts::{IThings, explain_revert};
///
/// let data = IThings::Replayed { sequence: 7 }.abi_encode();
/// assert_eq!(explain_revert(&data).unwrap(), "Replayed: A message with sequence number 7 has already been published.");
/// ```
pub fn explain_revert(data: &[u8]) -> Option<String> {
    let (selector, mut arguments) = data.split_first_chunk::<4>()?;
    let error = DECLARED_ERRORS.iter().find(|error| error.selector == *selector)?;
    let mut message = format!("{}: {}", error.name, error.message);
    for (name, kind) in error.parameters {
        let (word, rest) = arguments.split_first_chunk::<32>()?;
        message = message.replace(&format!("{{{name}}}"), &kind.format(word)?);
        arguments = rest;
    }
    arguments.is_empty().then_some(message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        IAgreements, IContractDatabase, IFleetCommands, IGovernance, IPrecompile, IPrivateStreams, ISemantics,
        ISettlement, IThings,
    };
    use alloc::{collections::BTreeSet, vec};
    use alloy_sol_types::Revert;

    #[test]
    fn no_error_can_carry_text() {
        let signatures = [
            IPrecompile::IPrecompileErrors::SIGNATURES,
            IThings::IThingsErrors::SIGNATURES,
            IPrivateStreams::IPrivateStreamsErrors::SIGNATURES,
            ISettlement::ISettlementErrors::SIGNATURES,
            IFleetCommands::IFleetCommandsErrors::SIGNATURES,
            IContractDatabase::IContractDatabaseErrors::SIGNATURES,
            ISemantics::ISemanticsErrors::SIGNATURES,
            IGovernance::IGovernanceErrors::SIGNATURES,
            IAgreements::IAgreementsErrors::SIGNATURES,
        ]
        .concat();
        assert_eq!(signatures.len(), DECLARED_ERRORS.len(), "build.rs missed an error");
        for signature in signatures {
            let types = signature.split_once('(').unwrap().1.trim_end_matches(')');
            let is_dynamic = |kind: &str| matches!(kind, "string" | "bytes") || kind.contains(['[', '(']);
            assert!(!types.split(',').any(is_dynamic), "{signature}");
        }
    }

    #[test]
    fn only_events_that_echo_their_callers_input_have_strings() {
        let signatures = [
            IThings::IThingsEvents::SIGNATURES,
            IContractDatabase::IContractDatabaseEvents::SIGNATURES,
            ISemantics::ISemanticsEvents::SIGNATURES,
            IGovernance::IGovernanceEvents::SIGNATURES,
        ]
        .concat();
        let with_strings = signatures.iter().filter(|signature| signature.contains("string"));
        let names: BTreeSet<_> = with_strings.map(|signature| signature.split_once('(').unwrap().0).collect();
        let expected = ["Declared", "EnrollmentQuotaSet", "ModelDefined", "Requested", "ThingRegistered"];
        assert_eq!(names, BTreeSet::from(expected));
    }

    #[test]
    fn every_error_has_a_unique_name_and_a_message_that_shows_all_arguments() {
        let mut names = BTreeSet::new();
        for error in DECLARED_ERRORS {
            assert!(names.insert(error.name), "{} is declared twice", error.name);
            for (name, _) in error.parameters {
                assert!(error.message.contains(&format!("{{{name}}}")), "{} does not show {name}", error.name);
            }
            let data = [error.selector.to_vec(), vec![0; 32 * error.parameters.len()]].concat();
            let message = explain_revert(&data).unwrap();
            assert!(!message.contains('{') && message.ends_with('.'), "{message}");
        }
    }

    #[test]
    fn enum_arguments_are_shown_by_their_comment_or_name() {
        let error = IPrecompile::LimitExceeded { limit: IPrecompile::Limit::PayloadBytes, maximum: U256::from(9) };
        let expected = "LimitExceeded: A limit was exceeded. The size in bytes of the payload: at most 9.";
        assert_eq!(explain_revert(&error.abi_encode()).unwrap(), expected);
        let error = IThings::WrongStatus { status: IThings::Status::Parked };
        assert!(explain_revert(&error.abi_encode()).unwrap().ends_with("status is Parked."));
    }

    #[test]
    fn rejects_data_that_is_not_exactly_a_declared_error() {
        let valid = IThings::Replayed { sequence: 7 }.abi_encode();
        let mut overflowing = valid.clone();
        overflowing[4] = 1;
        let unknown_member = [&IThings::WrongStatus::SELECTOR[..], &U256::from(99).to_be_bytes::<32>()].concat();
        let trailing = [&valid[..], b"text"].concat();
        let text = Revert::from("text").abi_encode();
        for data in [vec![], valid[..35].to_vec(), overflowing, unknown_member, trailing, text] {
            assert_eq!(explain_revert(&data), None, "{data:?}");
        }
    }
}
