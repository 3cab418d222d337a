//! Compares the files of a private store with the chain.
//!
//! A data directory records neither the node's member nor its progress in fetching, so no absence proves a loss.
use crate::chain::call_view;
use pervade_chainspec::{ChainSpec, params::GOVERNANCE_ADDRESS};
use pervade_contracts::IGovernance::memberCall;
use pervade_evm_ext::private::PrivateState;
use pervade_private_store::{Commitment, Inventory};
use pervade_storage::{Storage, StorageError};
use std::collections::BTreeMap;

/// The maximum number of streams or runs of batches that one warning names.
const NAMED_MAX: usize = 4;

/// Returns warnings about the streams, definitions, tombstones and batches that the chain lists and the store lacks.
pub fn describe_absences(
    inventory: &Inventory,
    spec: &ChainSpec,
    storage: &Storage,
) -> Result<Vec<String>, StorageError> {
    // After a crash, the state can be older than the head.
    let view = storage.latest_view();
    let number = view.number();
    let time = storage.header(number)?.map_or(0, |header| header.timestamp);
    let mut state = PrivateState::new(spec, view.clone(), number, time);

    let mut warnings = Vec::new();
    let mut unknown = Vec::new();
    let mut undefined = BTreeMap::<u32, Vec<String>>::new();
    for id in state.streams(0)? {
        let Some(stream) = state.stream(id)? else { continue };
        if !inventory.definitions.contains(&stream.definitionHash) {
            if !inventory.has_stream(id) {
                unknown.push(id.to_string());
                continue;
            }
            if !stream.isRetired {
                undefined.entry(stream.member).or_default().push(id.to_string());
            }
        }

        if let Some(recorded) = inventory.recorded_tombstones(id).filter(|recorded| *recorded < stream.tombstones) {
            warnings.push(format!(
                "private stream {id} has {recorded} of its {} tombstones; that is normal only if the node has yet to \
                 apply the others",
                stream.tombstones
            ));
        }

        // The staged batches at the end of a run are on disk, so they do not count as absent.
        let mut runs = Vec::new();
        for run in inventory.absent(id, stream.batches) {
            let (first, mut last) = run.into_inner();
            while first <= last
                && let Some(batch) = state.batch(id, last)?
                && inventory.is_staged(id, &Commitment::from(&batch).header)
            {
                last -= 1;
            }
            if first <= last && !state.batch(id, last)?.is_some_and(|batch| batch.is_removed()) {
                runs.push(format!("{first} to {last}"));
            }
        }
        if !runs.is_empty() {
            warnings.push(format!(
                "batches {} of private stream {id} are absent; that is normal only if the node has yet to fetch them \
                 or may not read them",
                list(&runs)
            ));
        }
    }

    for (id, streams) in undefined {
        let member = call_view(spec, storage, &view, GOVERNANCE_ADDRESS, &memberCall { memberId: id });
        let owner = member.ok().flatten().map_or_else(|| id.to_string(), |member| member.name);
        warnings.push(format!(
            "the definitions of private streams {} are absent; that is normal unless this is a node of member {owner}",
            list(&streams)
        ));
    }
    if !unknown.is_empty() {
        warnings.push(format!(
            "private streams {} are absent; that is normal unless the node's member owns or reads them",
            list(&unknown)
        ));
    }
    Ok(warnings)
}

fn list(items: &[String]) -> String {
    let (named, rest) = items.split_at(items.len().min(NAMED_MAX));
    if rest.is_empty() { named.join(", ") } else { format!("{} and {} more", named.join(", "), rest.len()) }
}
