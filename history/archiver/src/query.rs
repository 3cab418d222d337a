//! Selects readings from an archive, and exports them.
use crate::{
    Archive,
    corrections::Corrections,
    error::{Result, invalid, malformed},
    fleets,
    manifest::Contents,
    table::{self, Row},
};
use alloy_primitives::B256;
use pervade_contracts::{Rules, private::DAY_SECONDS, thing_name};
use pervade_rpc_types::CorrectionStatus;
use pervade_semantics::parse_rfc3339;
use pervade_sinks::{Body, Event, ExportFormat, ReadingFilter, ReadingWriter, clamped_rfc3339};
use std::{
    collections::{BTreeMap, BTreeSet},
    io::Write,
    ops::{ControlFlow, Range},
    sync::Arc,
};

/// The most by which a reading is normally dated ahead of its block, as a node assumes for blocks that it never had.
const LEAD_MS_MAX: u64 = 2 * Rules::LATEST.limits.observed_ahead_ms_max;

/// A selection of archived readings.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct ReadingQuery {
    /// The things, assets and properties.
    #[command(flatten)]
    pub filter: ReadingFilter,
    /// Start of the range of event times: a UTC date or an RFC 3339 time
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub from: Option<u64>,
    /// End of the range, which is not included
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub to: Option<u64>,
    /// Use whatever the archive has, instead of failing if it does not span the range
    #[arg(long)]
    pub retained: bool,
    /// Whether to include private readings.
    #[arg(skip)]
    pub private: bool,
    /// Whether an export applies no correction. A proof never does.
    #[arg(skip)]
    pub original: bool,
}

fn parse_time(text: &str) -> Result<u64, &'static str> {
    let time_ms = parse_rfc3339(text).or_else(|| parse_rfc3339(&format!("{text}T00:00:00Z")));
    time_ms.and_then(|it| it.try_into().ok()).ok_or("use a date such as 2026-03-01, or 2026-03-01T12:00:00Z")
}

/// A value of `--thing`. Without a node, a bare ID is resolved by the readings that carry it.
struct NamedThing<'a> {
    name: &'a str,
    identifier: Option<B256>,
    is_bare: bool,
    is_found: bool,
}

impl NamedThing<'_> {
    fn matches(&mut self, row: Row<'_>) -> Result<bool> {
        let name = self.name;
        let thing = row.source.thing;
        if self.is_bare && row.source.id.as_deref() == Some(name) {
            let known = *self.identifier.get_or_insert(thing);
            if known != thing {
                return Err(invalid(format!("--thing: {known} and {thing} both have the ID {name}; pass one of them")));
            }
        }
        let is_match = self.identifier.is_some_and(|it| it == thing || Some(it) == row.reading.field.fleet);
        self.is_found |= is_match;
        Ok(is_match)
    }
}

impl ReadingQuery {
    /// Returns the UTC days that the range touches, counted from 1970.
    fn days(&self) -> Range<u64> {
        let day_ms = 1_000 * DAY_SECONDS;
        self.from.unwrap_or(0) / day_ms..self.to.unwrap_or(u64::MAX).div_ceil(day_ms)
    }

    /// Fails if the archive is known to lack readings of the range.
    fn check_coverage(&self, archive: &Archive) -> Result<()> {
        let last = archive.last()?;
        let from = self.from.unwrap_or(0);
        let after = |seconds: u64| seconds.saturating_mul(1_000).saturating_add(LEAD_MS_MAX);
        let public = archive.manifests().iter().rfind(|it| self.private && !it.private && from <= after(it.last_time));
        let lack = if last.first_block > 1 && from <= after(last.first_time) {
            format!("is complete only after {}", clamped_rfc3339(after(last.first_time)))
        } else if self.to.unwrap_or(from) / 1_000 > last.last_time {
            format!("ends at {}", clamped_rfc3339(last.last_time * 1_000))
        } else if let Some(public) = public {
            format!("has all private readings only after {}", clamped_rfc3339(after(public.last_time)))
        } else {
            return Ok(());
        };
        if self.retained {
            Ok(())
        } else {
            Err(invalid(format!("the archive {lack}; narrow the range, or pass --retained")))
        }
    }

    /// Calls `visit` with the matching readings of each segment, in chain order, until it breaks. `reads` selects the
    /// files by the correction that has decoded them again, if any.
    pub(crate) async fn scan(
        &self,
        archive: &Archive,
        reads: impl Fn(Option<u64>) -> bool,
        mut visit: impl FnMut(&[Event]) -> Result<ControlFlow<()>>,
    ) -> Result<()> {
        let times = self.from.unwrap_or(0)..self.to.unwrap_or(u64::MAX);
        if times.is_empty() {
            let [from, to] = [times.start, times.end].map(clamped_rfc3339);
            return Err(invalid(format!(
                "--to: the range from {from} to {to} is empty; its end is not included, so pass a later one"
            )));
        }
        self.check_coverage(archive)?;

        let filter = self.filter.without_things();
        let mut things = Vec::new();
        for name in &self.filter.thing {
            let identifier = name.parse().ok().or(self.filter.owner.map(|owner| thing_name(owner, name)));
            let is_bare = identifier.is_none();
            let fleet = if is_bare && self.private { fleets::find(archive, name).await? } else { None };
            things.push(NamedThing { name, identifier: identifier.or(fleet), is_bare, is_found: false });
        }

        // The manifests name the day of each file, so the files of other days are never read.
        let end = archive.last()?.next_block;
        let mut files = archive.files();
        let days = self.days();
        files.retain(|file| match &file.contents {
            Contents::Readings { day, streams, decoded_by } => {
                reads(*decoded_by) && days.contains(&u64::from(*day)) && (self.private || streams.is_empty())
            }
            _ => false,
        });

        let allows = |list: &[B256], name| list.is_empty() || list.contains(&name);
        for segment in files.chunk_by(|one, other| one.segment == other.segment) {
            let mut found = Vec::new();
            for file in segment {
                for mut event in table::decode(archive.read(file).await?).map_err(malformed)? {
                    if let (Contents::Readings { decoded_by: id @ Some(_), .. }, Body::Reading(reading)) =
                        (&file.contents, &mut event.body)
                    {
                        Arc::make_mut(&mut reading.field).decoded_by = *id;
                    }
                    let Some(row) = Row::of(&event) else { continue };
                    let mut is_match = things.is_empty();
                    for thing in &mut things {
                        is_match |= thing.matches(row)?;
                    }
                    is_match &= event.id.block < end && times.contains(&event.time_ms);
                    is_match &= allows(&filter.subject, row.reading.subject);
                    if is_match && allows(&filter.property, row.reading.field.property) {
                        found.push(event);
                    }
                }
            }
            // A segment can have several files, whose readings interleave.
            found.sort_unstable_by_key(|event| event.id);
            if visit(&found)?.is_break() {
                return Ok(());
            }
        }

        match things.iter().find(|thing| !thing.is_found) {
            None => Ok(()),
            Some(NamedThing { name, .. }) => Err(invalid(format!(
                "--thing: the archive has no reading of {name} on these days. The ID of a public fleet needs --owner, \
                 that of a device or a private fleet must be without, and private readings can only be exported, with --private"
            ))),
        }
    }

    /// Fails if the selected things have no reading at all with one of the subjects and properties in `unseen`.
    ///
    /// Any text is a valid name, so only the readings outside the export can tell a mistake from a quiet period.
    async fn check_names(&self, archive: &Archive, mut unseen: BTreeSet<B256>) -> Result<()> {
        if unseen.is_empty() {
            return Ok(());
        }
        let filter = ReadingFilter { subject: Vec::new(), property: Vec::new(), ..self.filter.clone() };
        let all = Self { filter, from: None, to: None, retained: true, ..*self };
        let visit = |events: &[Event]| {
            remove_names(&mut unseen, events);
            Ok(if unseen.is_empty() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        };
        all.scan(archive, |_| true, visit).await?;

        let hashes = self.filter.without_things();
        let subjects = self.filter.subject.iter().zip(&hashes.subject).map(|named| ("--subject", named));
        let properties = self.filter.property.iter().zip(&hashes.property).map(|named| ("--property", named));
        match subjects.chain(properties).find(|(_, (_, hash))| unseen.contains(*hash)) {
            None => Ok(()),
            Some((flag, (name, _))) => Err(invalid(format!(
                "{flag}: the selected things have no reading with {name} in the whole archive; check the full name"
            ))),
        }
    }
}

/// What the readings that replace each other have in common: their thing, time and block.
type Moment = (B256, u64, u64);

fn moment_of(row: Row<'_>) -> Moment {
    (row.source.thing, row.event.time_ms, row.event.id.block)
}

/// Returns the newest of some corrections that has readings for each moment of a query.
async fn newest_decodings(
    archive: &Archive,
    query: &ReadingQuery,
    ids: &BTreeSet<u64>,
) -> Result<BTreeMap<Moment, u64>> {
    let mut newest = BTreeMap::new();
    // New values also replace those of other subjects and properties. A thing without any is no mistake here.
    let all = ReadingQuery { filter: ReadingFilter::default(), ..query.clone() };
    let visit = |events: &[Event]| {
        for row in events.iter().filter_map(Row::of) {
            let known = newest.entry(moment_of(row)).or_default();
            *known = row.event.decoded_by().unwrap_or_default().max(*known);
        }
        Ok(ControlFlow::Continue(()))
    };
    all.scan(archive, |id| id.is_some_and(|id| ids.contains(&id)), visit).await?;
    Ok(newest)
}

/// Removes the subjects and properties of readings from a set.
fn remove_names(names: &mut BTreeSet<B256>, events: &[Event]) {
    for Row { reading, .. } in events.iter().filter_map(Row::of) {
        names.remove(&reading.subject);
        names.remove(&reading.field.property);
    }
}

/// Writes readings as `pervade readings export` does, and returns their number.
///
/// # Errors
/// Returns an error if the archive does not span the range or has no reading with a selected name, or if a file that it
/// reads is missing or has been changed.
pub async fn export(
    archive: &Archive,
    query: &ReadingQuery,
    format: ExportFormat,
    output: &mut dyn Write,
) -> Result<usize> {
    query.filter.check_owner().map_err(|error| invalid(error.to_string()))?;
    let gaps: usize = archive.manifests().iter().map(|manifest| manifest.private_gaps).sum();
    let delayed_streams = archive.last()?.cursor()?.delayed.keys().filter(|it| it.correction.is_none()).count();
    if query.private && gaps + delayed_streams > 0 {
        tracing::warn!(
            gaps,
            delayed_streams,
            "the archive lacks private messages that are disputed, rejected, delayed or granted too late"
        );
    }
    let days = query.days();
    let mut removed = archive.manifests().iter().flat_map(|manifest| &manifest.removed).map(|file| &file.contents);
    if query.private
        && removed.any(|it| matches!(it, Contents::Readings { day, .. } if days.contains(&u64::from(*day))))
    {
        tracing::warn!("private readings of these days have been erased from the archive");
    }
    if archive.manifests().iter().any(|manifest| manifest.has_skipped_events) {
        tracing::warn!("the archive lacks the readings of contract events that used too little gas");
    }
    let start = if query.original { ReadingWriter::for_originals } else { ReadingWriter::new };
    let mut writer = start(output, format)?;
    let mut count = 0;
    writer.write(&[])?;
    let names = query.filter.without_things();
    let mut unseen = BTreeSet::from_iter(names.subject.into_iter().chain(names.property));

    let applied = if query.original { &[][..] } else { &[CorrectionStatus::Applied] };
    let applied = Corrections::with_status(archive, applied)?;
    let marked = [CorrectionStatus::Pending, CorrectionStatus::Applied];
    let marked = Corrections::with_status(archive, if query.original { &marked } else { &marked[..1] })?;
    let redecodings = applied.redecoding_ids();
    let newest = newest_decodings(archive, query, &redecodings).await?;
    let write = |events: &[Event]| {
        remove_names(&mut unseen, events);
        let mut shown = Vec::new();
        for row in events.iter().filter_map(Row::of) {
            if applied.invalidating(row).is_some() || newest.get(&moment_of(row)).copied() != row.event.decoded_by() {
                continue;
            }
            let mut event = row.event.clone();
            if let (id @ Some(_), Body::Reading(reading)) = (marked.covering(row), &mut event.body) {
                Arc::make_mut(&mut reading.field).correction = id;
            }
            shown.push(event);
        }
        count += shown.len();
        writer.write(&shown)?;
        Ok(ControlFlow::Continue(()))
    };
    query.scan(archive, |id| id.is_none_or(|id| redecodings.contains(&id)), write).await?;
    query.check_names(archive, unseen).await?;
    Ok(count)
}
