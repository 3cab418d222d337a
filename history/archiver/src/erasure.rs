//! Applies the tombstones of private streams to the files of readings and bills.
use crate::{
    Archive, Manifest, bills,
    error::{Result, malformed},
    manifest::{ArchivedFile, Contents},
    table::{self, Row},
};
use alloy_primitives::B256;
use pervade_sinks::{Body, Event, RecordKind, format_day};
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// An erasure as the feed reports it. Its days have the form `YYYY-MM-DD`, which sorts by time.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Tombstone {
    stream: B256,
    device: Option<B256>,
    first_day: String,
    last_day: String,
    through_batch: u64,
    spared: Vec<SparedDays>,
    #[serde(skip)]
    block: u64,
}

/// An exception of a [`Tombstone`].
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SparedDays {
    device: Option<B256>,
    first_day: String,
    last_day: String,
}

/// The tombstones for each stream and device, where `None` stands for all devices.
struct Erased(BTreeMap<(B256, Option<B256>), Vec<Extent>>);

/// What a tombstone erases from a file.
struct Extent {
    through_batch: u64,
    /// The devices that it spares on the file's days, where `None` stands for all.
    spared: BTreeSet<Option<B256>>,
}

impl Erased {
    /// Selects the tombstones that can apply to a file.
    fn in_file(tombstones: &[Tombstone], contents: &Contents) -> Option<Self> {
        let (streams, days, block) = match contents {
            Contents::Readings { day, streams, .. } if !streams.is_empty() => (streams, [*day; 2], 0),
            Contents::Bills { streams: Some(streams), days, block, .. } => (streams, *days, *block),
            _ => return None,
        };
        let [first, last] = days.map(format_day);
        let mut erased = BTreeMap::<_, Vec<_>>::new();
        for it in tombstones {
            if streams.contains(&it.stream) && it.first_day <= last && first <= it.last_day && block <= it.block {
                let spared = it.spared.iter().filter(|spared| spared.first_day <= last && first <= spared.last_day);
                let spared = spared.map(|spared| spared.device).collect();
                let extent = Extent { through_batch: it.through_batch, spared };
                erased.entry((it.stream, it.device)).or_default().push(extent);
            }
        }
        (!erased.is_empty()).then_some(Self(erased))
    }

    fn covers(&self, stream: B256, device: B256, batch: u64) -> bool {
        let selections = [None, Some(device)];
        let mut extents = selections.iter().filter_map(|device| self.0.get(&(stream, *device))).flatten();
        extents.any(|it| batch <= it.through_batch && !selections.iter().any(|device| it.spared.contains(device)))
    }
}

/// Replaces or removes the files that the erasures among `events` cover, in earlier segments and in the next one.
pub(crate) async fn apply(archive: &Archive, next: &mut Manifest, events: &[Event]) -> Result<()> {
    let mut tombstones = Vec::new();
    for event in events {
        if let Body::Record(RecordKind::Erasure, members) = &event.body {
            let tombstone = serde_json::from_value(Value::Object(members.clone())).map_err(malformed)?;
            tombstones.push(Tombstone { block: event.id.block, ..tombstone });
        }
    }
    if tombstones.is_empty() {
        return Ok(());
    }
    for file in std::mem::take(&mut next.files) {
        next.files.extend(remainder(archive, &file, &tombstones).await?);
    }
    for file in archive.files() {
        let rest = remainder(archive, file, &tombstones).await?;
        if rest.as_ref() != Some(file) {
            next.removed.push(file.clone());
            next.files.extend(rest);
        }
    }
    Ok(())
}

/// Returns the file itself if nothing in it is erased, or a staged file with the rest, or `None` if nothing is left.
async fn remainder(archive: &Archive, file: &ArchivedFile, tombstones: &[Tombstone]) -> Result<Option<ArchivedFile>> {
    let Some(erased) = Erased::in_file(tombstones, &file.contents) else { return Ok(Some(file.clone())) };
    let bytes = archive.read(file).await?;
    let (before, after, rest) = if matches!(file.contents, Contents::Readings { .. }) {
        let events = table::decode(bytes).map_err(malformed)?;
        let is_kept = |row: &Row<'_>| {
            let private = row.stream().zip(row.reading.batch);
            !private.is_some_and(|(stream, batch)| erased.covers(stream, row.source.thing, batch.number))
        };
        let rows: Vec<_> = events.iter().filter_map(Row::of).filter(is_kept).collect();
        (events.len(), rows.len(), table::encode(rows).map_err(malformed)?)
    } else {
        let mut page = bills::decode(&bytes)?;
        let before = page.items.len();
        page.items.retain(|item| !item.sources.iter().any(|[stream, device]| erased.covers(*stream, *device, 0)));
        (before, page.items.len(), bills::encode(&page)?)
    };
    match after {
        0 => Ok(None),
        _ if after == before => Ok(Some(file.clone())),
        _ => archive.stage(file.segment, file.contents.clone(), rest).await.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tombstone_covers_exactly_its_days_batches_and_device() {
        let [stream, device, other, held] = [1, 2, 3, 4].map(B256::repeat_byte);
        let covers = |named, day, device, batch| {
            let [first_day, last_day] = [10, 11].map(format_day);
            let spared = vec![SparedDays { device: Some(held), first_day: format_day(11), last_day: format_day(20) }];
            let tombstone =
                Tombstone { stream, device: named, first_day, last_day, through_batch: 5, spared, block: 1 };
            let erased = Erased::in_file(
                &[tombstone],
                &Contents::Readings { day, streams: [stream, other].into(), decoded_by: None },
            );
            erased.is_some_and(|erased| erased.covers(stream, device, batch) && !erased.covers(other, device, batch))
        };
        assert_eq!([9, 10, 11, 12].map(|day| covers(Some(device), day, device, 5)), [false, true, true, false]);
        assert!(!covers(None, 10, device, 6) && !covers(Some(device), 10, other, 5) && covers(None, 10, other, 5));
        assert_eq!([10, 11].map(|day| covers(None, day, held, 5)), [true, false]);
    }
}
