//! Describes what a transaction did in one line of text.
//!
//! The header already commits to most of this. The line shows which transaction differs and how, and it also pins
//! return data and revert data, which contracts can read but no root covers.
use crate::replay::interfaces::INTERFACES;
use alloy_consensus::Transaction as _;
use alloy_primitives::{B256, Bytes, Log, hex, keccak256};
use alloy_sol_types::{SolCall, SolEvent};
use pervade_contracts::{IGovernance, IPrivateStreams, ISemantics, IThings, addresses::PRECOMPILE_ADDRESSES};
use pervade_storage::Transaction;
use std::{collections::BTreeMap, fmt};

/// The columns of a line. `output`, `logs` and `state` are the first bytes of hashes, or `-` if there is nothing to hash.
pub(crate) const COLUMNS: [&str; 8] =
    ["transaction", "function", "outcome", "gas", "output", "logs", "state", "events"];

/// The effects of one transaction.
pub(crate) struct Effects {
    /// The block number and the index in the block, such as `12.3`.
    pub(crate) position: String,
    pub(crate) function: String,
    /// `ok`, the name of the error, or `failed` if there is none.
    pub(crate) outcome: String,
    pub(crate) gas: u64,
    pub(crate) output: Bytes,
    pub(crate) logs: Vec<Log>,
    /// The state root after a successful transaction, if it has been computed.
    pub(crate) state_root: Option<B256>,
    pub(crate) events: Vec<String>,
}

impl fmt::Display for Effects {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let short = |hash: Option<B256>| hash.map_or("-".to_owned(), |hash| hex::encode(&hash[..4]));
        let output = short((!self.output.is_empty()).then(|| keccak256(&self.output)));
        let logs = short((!self.logs.is_empty()).then(|| keccak256(alloy_rlp::encode(&self.logs))));
        let Self { position, function, outcome, gas, .. } = self;
        write!(f, "{position} {function} {outcome} {gas} {output} {logs} {}", short(self.state_root))?;
        self.events.chunk_by(|first, second| first == second).try_for_each(|run| match run.len() {
            1 => write!(f, " {}", run[0]),
            count => write!(f, " {}*{count}", run[0]),
        })
    }
}

/// Returns the names in a line: its function, error, events and enum members.
pub(crate) fn names(line: &str) -> impl Iterator<Item = &str> {
    line.split([' ', ':', '*'])
}

/// Returns the columns in which two lines differ, with both values.
pub(crate) fn differences(recorded: &str, found: &str) -> Vec<(&'static str, String)> {
    let cell = |line: &'_ str, index| line.splitn(COLUMNS.len(), ' ').nth(index).unwrap_or("nothing").to_owned();
    let cells = COLUMNS.into_iter().enumerate().map(|(index, name)| (name, cell(recorded, index), cell(found, index)));
    cells.filter(|(_, was, is)| was != is).map(|(name, was, is)| (name, format!("{name} was {was}, is {is}"))).collect()
}

/// Names the function of a user transaction. The contracts of the chains forward their calldata unchanged.
pub(crate) fn function_name(transaction: &Transaction) -> String {
    let other = if transaction.is_create() { "(creation)" } else { "(other)" };
    INTERFACES.function(transaction.input()).map_or(other.to_owned(), |function| function.name.clone())
}

/// Names events, with the kind of the trigger, request, mapping or proposal that they belong to.
#[derive(Default)]
pub(crate) struct EventNames {
    /// The enum member of each object, by the name of the enum and the object's ID.
    kinds: BTreeMap<(&'static str, B256), u8>,
}

impl EventNames {
    /// Names a log of a transaction with this calldata. Returns `None` for the log of a contract.
    pub(crate) fn name(&mut self, input: &[u8], log: &Log) -> Option<String> {
        let topic = *log.topics().first().filter(|_| PRECOMPILE_ADDRESSES.contains(&log.address))?;
        let name = INTERFACES.events.get(&topic).map_or("(unknown)", String::as_str);
        let details = self.details(input, topic, log).unwrap_or_default();
        Some([name.to_owned()].into_iter().chain(details.into_iter().flatten()).collect::<Vec<_>>().join(":"))
    }

    fn details(&mut self, input: &[u8], topic: B256, log: &Log) -> Option<Vec<Option<String>>> {
        let id = *log.topics().get(1)?;
        let last_byte = |words: &[u8], index: usize| words.get(32 * index + 31).copied();
        let created = match topic {
            IThings::TriggerCreated::SIGNATURE_HASH
                if input.starts_with(&IPrivateStreams::createPrivateTriggerCall::SELECTOR) =>
            {
                Some(("TriggerKind", last_byte(input.get(4..)?, 4)?))
            }
            IThings::TriggerCreated::SIGNATURE_HASH => Some(("TriggerKind", last_byte(input.get(4..)?, 1)?)),
            IThings::Requested::SIGNATURE_HASH if input.starts_with(&IThings::requestCall::SELECTOR) => {
                Some(("Aggregation", last_byte(input.get(4..)?, 6)?))
            }
            ISemantics::MappingDefined::SIGNATURE_HASH => Some(("Format", last_byte(&log.data.data, 0)?)),
            IGovernance::Proposed::SIGNATURE_HASH => Some(("Action", last_byte(&log.data.data, 0)?)),
            _ => None,
        };
        self.kinds.extend(created.map(|(name, member)| ((name, id), member)));
        let kind = |name: &'static str, id: B256| INTERFACES.member(name, *self.kinds.get(&(name, id))?);
        let first_field = |name| INTERFACES.member(name, last_byte(&log.data.data, 0)?);
        Some(match topic {
            IThings::Triggered::SIGNATURE_HASH => {
                let is_firing = last_byte(&log.data.data, 0)? == IThings::FiringKind::Triggered as u8;
                vec![first_field("FiringKind"), kind("TriggerKind", id).filter(|_| is_firing)]
            }
            IThings::TriggerSuspended::SIGNATURE_HASH => vec![first_field("SuspensionReason")],
            IThings::StatusChanged::SIGNATURE_HASH => {
                let status = log.topics().get(2)?[31];
                let is_fulfilled = status == IThings::Status::Fulfilled as u8;
                vec![INTERFACES.member("Status", status), kind("Aggregation", id).filter(|_| is_fulfilled)]
            }
            IThings::MessageRejected::SIGNATURE_HASH => {
                vec![INTERFACES.error(&IThings::MessageRejected::decode_log_data(log).ok()?.reason)]
            }
            ISemantics::ValueRejected::SIGNATURE_HASH => {
                vec![INTERFACES.error(&ISemantics::ValueRejected::decode_log_data(log).ok()?.reason)]
            }
            ISemantics::Observed::SIGNATURE_HASH => vec![kind("Format", *log.topics().get(3)?)],
            IGovernance::Enacted::SIGNATURE_HASH => vec![kind("Action", id)],
            _ => Vec::new(),
        })
    }
}
