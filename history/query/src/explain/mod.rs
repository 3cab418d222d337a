//! Follows the path from a device to a contract, and names the first stage that fails.
//!
//! It combines the state, the recent history and the reports of the node's gateways. It reads private data only through
//! the checks of the queries that serve it.
mod gateways;
mod matching;
mod message;
mod request;
mod silence;
mod thing;
mod trigger;

pub use thing::mappings;

use crate::{HistoryError, HistoryStores, browse::walk};
use alloy_primitives::{B256, hex};
use alloy_sol_types::{Revert, SolError, SolEvent, sol};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::explain_revert;
use pervade_private_access::decode_log;
use pervade_rpc_types::{
    ExplainTarget, GatewayContact, Part, PathExplanation, PathStage, Sentence, StageProblem, sentence,
};
use pervade_storage::LogFilter;

/// Explains a thing, a trigger or a request. `contacts` returns the gateways that have connected to this node.
pub fn explain(
    stores: &HistoryStores,
    contacts: &dyn Fn() -> Vec<GatewayContact>,
    target: ExplainTarget,
    has_private_role: bool,
) -> Result<PathExplanation, HistoryError> {
    let mut path = PathBuilder { stores, contacts, has_private_role, found: PathExplanation::default() };
    match target {
        ExplainTarget::Thing(name) => thing::explain(&mut path, name)?,
        ExplainTarget::Trigger(id) => trigger::explain(&mut path, id)?,
        ExplainTarget::Request(id) => request::explain(&mut path, id)?,
    }
    Ok(path.found)
}

struct PathBuilder<'a> {
    stores: &'a HistoryStores,
    contacts: &'a dyn Fn() -> Vec<GatewayContact>,
    has_private_role: bool,
    found: PathExplanation,
}

impl PathBuilder<'_> {
    /// Adds a stage. Its problem becomes a note if an earlier stage has failed.
    fn stage(&mut self, name: &str, count: Option<u64>, counted: impl Into<String>, mut problem: Option<StageProblem>) {
        if let Some(problem) = problem.take_if(|_| self.has_failed()) {
            self.note_problem(&problem);
        }
        self.found.stages.push(PathStage { name: name.into(), count, counted: counted.into(), problem });
    }

    fn note(&mut self, note: impl Into<Sentence>) {
        let note = note.into();
        self.found.notes.push(note.to_string());
        self.found.notes_parts.push(note);
    }

    fn note_problem(&mut self, problem: &StageProblem) {
        self.note(sentence!("{}; {}", problem.reason_parts, problem.fix_parts));
    }

    fn warn(&mut self, warning: Sentence) {
        self.found.warnings.push(warning.to_string());
        self.found.warnings_parts.push(warning);
    }

    fn has_failed(&self) -> bool {
        self.found.stages.iter().any(|stage| stage.problem.is_some())
    }
}

#[allow(clippy::unnecessary_wraps, reason = "it is the result of the checks that find a problem")]
fn problem(reason: impl Into<Sentence>, fix: impl Into<Sentence>) -> Option<StageProblem> {
    Some(StageProblem::new(reason.into(), fix.into()))
}

/// Returns a count, which unlike an ID gets separators of thousands.
fn count(count: impl ToString) -> Part {
    Part::number(count, "")
}

/// Returns the newest events of the Things precompile with these indexed arguments, each with its block number.
fn newest<E: SolEvent>(
    stores: &HistoryStores,
    indexed: &[&[B256]],
    limit: usize,
) -> Result<Vec<(u64, E)>, HistoryError> {
    let topics = [vec![E::SIGNATURE_HASH]].into_iter().chain(indexed.iter().map(|values| values.to_vec())).collect();
    let filter = LogFilter { addresses: vec![THINGS_ADDRESS], topics };
    let mut events = Vec::new();
    walk(stores, &filter, None, |block, receipts, (transaction, position, _)| {
        let log = receipts.get(transaction).and_then(|receipt| receipt.logs.get(position));
        events.extend(log.and_then(decode_log).map(|event| (block.number(), event)));
        Ok(events.len() < limit)
    })?;
    Ok(events)
}

sol! {
    /// The error of `MessageClient.sol`.
    error MissingValue(bytes32 property);
}

/// Describes the end of an action or a callback, given its revert data.
fn failed_call(output: &[u8]) -> Sentence {
    if output.is_empty() {
        return "ran out of gas, or reverted without a reason".into();
    }
    if let Ok(MissingValue { property }) = MissingValue::abi_decode(output) {
        return sentence!("reverted, because the message has no value for the property {}", property);
    }
    let reason = explain_revert(output).or_else(|| Revert::abi_decode(output).ok().map(|revert| revert.reason));
    sentence!("reverted with {}", reason.map_or_else(|| Part::hex(hex::encode_prefixed(output)), Part::text))
}
