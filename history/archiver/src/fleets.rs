//! Records the IDs of private fleets. Unlike that of a public fleet, such an ID does not yield the on-chain identifier.
use crate::{
    Archive, Manifest,
    error::{Result, invalid, malformed},
    manifest::Contents,
    table::Row,
};
use alloy_primitives::B256;
use pervade_contracts::private::ID_PREFIX;
use pervade_sinks::{Event, NodeClient, call};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of things in one `pervade_getThingIds` call.
const THING_IDS_MAX: usize = 1_024;

/// Stages the IDs of the private fleets among `events` that the archive lacks. Only their owner's node knows them.
pub(crate) async fn record(
    node: &dyn NodeClient,
    archive: &Archive,
    next: &mut Manifest,
    events: &[Event],
) -> Result<()> {
    let private = events.iter().filter_map(Row::of).filter(|row| row.stream().is_some());
    let mut unknown = BTreeSet::from_iter(private.filter_map(|row| row.reading.field.fleet));
    for file in archive.files() {
        if let Contents::Fleets { streams } = &file.contents {
            unknown.retain(|stream| !streams.contains(stream));
        }
    }

    let unknown = Vec::from_iter(unknown);
    let mut ids = BTreeMap::new();
    for streams in unknown.chunks(THING_IDS_MAX) {
        let found: Vec<Option<String>> = call(node, "pervade_getThingIds", json!([streams, true])).await?;
        // A reader's node returns the blinded ID that the chain has.
        let named = streams.iter().zip(found).filter_map(|(stream, id)| Some((*stream, id?)));
        ids.extend(named.filter(|(_, id)| !id.starts_with(ID_PREFIX)));
    }
    if !ids.is_empty() {
        let contents = Contents::Fleets { streams: ids.keys().copied().collect() };
        let bytes = serde_json::to_vec(&ids).map_err(malformed)?;
        next.files.push(archive.stage(next.segment, contents, bytes).await?);
    }
    Ok(())
}

/// Returns the private fleet with an ID, if the archive has one.
pub(crate) async fn find(archive: &Archive, id: &str) -> Result<Option<B256>> {
    let mut found = Vec::new();
    let mut files = archive.files();
    files.retain(|file| matches!(file.contents, Contents::Fleets { .. }));
    for file in files {
        let ids: BTreeMap<B256, String> = serde_json::from_slice(&archive.read(file).await?).map_err(malformed)?;
        found.extend(ids.into_iter().filter(|(_, known)| known == id).map(|(stream, _)| stream));
    }
    match found[..] {
        [one, other, ..] => Err(invalid(format!("--thing: {one} and {other} both have the ID {id}; pass one of them"))),
        _ => Ok(found.first().copied()),
    }
}
