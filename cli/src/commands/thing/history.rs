//! `pervade thing latest` and `pervade thing history`, which query the node's observation index.
use super::{
    target::{NameArgs, node},
    watch,
};
use crate::{
    CliError,
    commands::{
        corrections, names,
        time::{check_range, parse_duration, parse_time},
    },
    remote::{Remote, describe_error},
};
use alloy_primitives::{B256, U64, keccak256};
use clap::Args;
use pervade_client::{
    ClientError,
    rpc::{HistoryOrder, PossibleDuplicates},
};
use pervade_rpc_types::{Aggregate, HistoryFilter, HistoryStart, ObservationPage};
use pervade_semantics::write_rfc3339;
use pervade_sinks::retired_thing_warning;
use serde_json::json;
use std::{
    collections::BTreeSet,
    io::{self, Write as _},
    num::NonZeroU64,
    time::Duration,
};

/// The timeout for one page.
pub(super) const PAGE_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of readings that are searched for the rejected messages that a summary lacks.
const SAMPLED_READINGS_MAX: u64 = 256;

/// Arguments of `pervade thing latest`.
#[derive(Debug, Args)]
pub struct LatestArgs {
    /// The thing and the node.
    #[command(flatten)]
    pub name: NameArgs,
    /// IRI of a property to show; repeat it for several [default: all]
    #[arg(long, value_name = "IRI", value_parser = property_iri)]
    pub property: Vec<String>,
    /// Use whatever history the node retains, instead of failing if it has pruned some
    #[arg(long)]
    pub retained: bool,
    /// Include repeats, and name the corrections instead of applying them
    #[arg(long)]
    pub original: bool,
}

/// Arguments of `pervade thing history`.
#[derive(Debug, Args)]
pub struct HistoryArgs {
    /// The thing or fleet, its properties and the node.
    #[command(flatten)]
    pub selection: LatestArgs,
    /// Start of the range of event times: a UTC date, an RFC 3339 time, Unix milliseconds, or a duration before now such as 24h
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub from: Option<u64>,
    /// End of the range, which is not included
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub to: Option<u64>,
    /// Print the count, minimum, mean and maximum per interval of this length, such as 15m, 1h or 1d
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub interval: Option<NonZeroU64>,
    /// Leave out the readings that are marked as possible duplicates
    #[arg(long)]
    pub exclude_possible_duplicates: bool,
    /// Sum up all subjects together, such as the sensors of a fleet's devices, instead of each by itself
    #[arg(long, requires = "interval")]
    pub merge_subjects: bool,
}

/// Refuses a short name such as `temperature`, which would match no reading.
pub(crate) fn property_iri(text: &str) -> Result<String, &'static str> {
    let iri = text.contains(':').then(|| text.to_owned());
    iri.ok_or("use the full IRI, such as http://qudt.org/vocab/quantitykind/Temperature")
}

pub(super) async fn latest(args: &LatestArgs) -> Result<(), CliError> {
    let node = node(&args.name);
    let filter = filter(&node, args).await?;
    if !filter.fleet.is_empty() {
        return Err(node.error(format!("{} is a fleet; name one of its devices", args.name.thing)));
    }
    let (mut latest, gaps) =
        node.client(PAGE_TIMEOUT)?.latest_values(&filter).await.map_err(|error| failed(&node, &error))?;
    latest.sort_by_cached_key(|entry| (entry.observation.subject, entry.observation.iri.clone()));
    print(latest.iter().map(|entry| watch::line(entry, 0)));
    warn_if_empty(latest.len());
    gaps.iter().for_each(|gap| eprintln!("{}", watch::gap_line(gap)));
    Ok(())
}

pub(super) async fn history(args: &HistoryArgs) -> Result<(), CliError> {
    check_range(args.from, args.to)?;
    let node = node(&args.selection.name);
    let from_time_ms = args.from.map(U64::from);
    let to_time_ms = args.to.map(U64::from);
    let filter = HistoryFilter { from_time_ms, to_time_ms, ..filter(&node, &args.selection).await? };
    let client = node.client(PAGE_TIMEOUT)?;
    if let Some(interval_ms) = args.interval {
        let duplicates =
            if args.exclude_possible_duplicates { PossibleDuplicates::Exclude } else { PossibleDuplicates::Include };
        let summed = HistoryFilter { merge_subjects: args.merge_subjects, ..filter.clone() };
        let aggregates =
            client.aggregates(&summed, interval_ms, duplicates).await.map_err(|error| failed(&node, &error))?;
        print(aggregates.iter().map(aggregate_line));
        warn_if_empty(aggregates.len());
        corrections::warn_of_pending(&node, &filter).await;
        return warn_of_gaps(&node, &filter).await;
    }
    let is_fleet = !filter.fleet.is_empty();
    let order = if is_fleet { HistoryOrder::Chain } else { HistoryOrder::Time };
    let mut cursor = None;
    let mut count = 0;
    let mut gaps = BTreeSet::new();
    loop {
        let page = client.observations(&filter, order, cursor.as_ref()).await.map_err(|error| failed(&node, &error))?;
        let entries =
            page.observations.iter().filter(|entry| !(entry.possible_duplicate && args.exclude_possible_duplicates));
        let is_open = print(entries.map(|entry| match is_fleet {
            true => format!("{}  {}", entry.source, watch::line(entry, 0)),
            false => watch::line(entry, 0),
        }));
        count += page.observations.len();
        gaps.extend(page.gaps.into_iter().flatten());
        cursor = page.next;
        if cursor.is_none() || !is_open {
            warn_if_empty(count);
            gaps.iter().for_each(|gap| eprintln!("{}", watch::gap_line(gap)));
            return Ok(());
        }
    }
}

/// Explains an empty result on the standard error, because a mistyped name gives one too.
fn warn_if_empty(count: usize) {
    if count == 0 {
        eprintln!("no readings match; check the thing's ID, the range, and that each --property is a full IRI");
    }
}

/// Prints the periods for which the node cannot serve a private stream's readings, which a summary would hide.
async fn warn_of_gaps(node: &Remote, filter: &HistoryFilter) -> Result<(), CliError> {
    let mut query = json!(filter);
    query["limit"] = json!(U64::from(SAMPLED_READINGS_MAX));
    let page: ObservationPage = node.call_within("pervade_getObservations", json!([query]), PAGE_TIMEOUT).await?;
    page.gaps.iter().flatten().for_each(|gap| eprintln!("{}", watch::gap_line(gap)));
    Ok(())
}

/// Prints lines, and returns whether the output is still open. A reader such as `head` closes it early.
pub(super) fn print(mut lines: impl Iterator<Item = String>) -> bool {
    let mut output = io::stdout().lock();
    lines.all(|line| writeln!(output, "{line}").is_ok())
}

/// Returns the identifier of a thing or fleet, even a retired one, and whether it is a fleet.
pub(super) async fn resolve(node: &Remote, name: &NameArgs) -> Result<(B256, bool), CliError> {
    if let Some(device) = names::customer_device(node, &name.thing).await {
        return Ok((device, false));
    }
    let thing = match names::parse_identifier(&name.thing) {
        Some(thing) => thing,
        None => node.call("pervade_resolveThing", json!([name.thing, name.owner, true])).await?,
    };
    let registered = names::get(node, thing).await?;
    if let Some(registered) = &registered
        && let Some(warning) = retired_thing_warning(&node.client(PAGE_TIMEOUT)?, &name.thing, registered).await
    {
        eprintln!("warning: {warning}");
    }
    let is_fleet = names::is_fleet(&name.thing) || registered.is_some_and(|it| names::has_devices(&it));
    Ok((thing, is_fleet))
}

async fn filter(node: &Remote, args: &LatestArgs) -> Result<HistoryFilter, CliError> {
    let (thing, is_fleet) = resolve(node, &args.name).await?;
    let (source, fleet): (Vec<B256>, _) = if is_fleet { (Vec::new(), vec![thing]) } else { (vec![thing], Vec::new()) };
    let property = args.property.iter().map(keccak256).collect();
    let from_block = if args.retained { HistoryStart::Earliest } else { HistoryStart::default() };
    Ok(HistoryFilter { source, fleet, property, from_block, original: args.original, ..HistoryFilter::default() })
}

fn failed(node: &Remote, error: &ClientError) -> CliError {
    let hint = if error.is_pruned() { ". Hint: --retained shows what this node still has" } else { "" };
    node.error(format!("{}{hint}", describe_error(error, false)))
}

fn aggregate_line(aggregate: &Aggregate) -> String {
    let Aggregate { start_time_ms, unit, count, possible_duplicates, .. } = aggregate;
    let start = write_rfc3339(*start_time_ms).replace('T', " ");
    let start = start.split('.').next().unwrap_or_default();
    let property = aggregate.iri.clone().unwrap_or_else(|| aggregate.property.to_string());
    let min = aggregate.decimal(aggregate.min);
    let mean = aggregate.mean();
    let max = aggregate.decimal(aggregate.max);
    let remark = match possible_duplicates {
        0 => String::new(),
        marked => format!("  [possible duplicates: {marked}]"),
    };
    let subject = aggregate.subject.map(|subject| format!("  subject {subject}")).unwrap_or_default();
    format!("{start} UTC  {property}  count {count}  min {min}  mean {mean}  max {max} {unit}{subject}{remark}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_property_needs_its_full_iri() {
        assert_eq!(property_iri("urn:t").unwrap(), "urn:t");
        assert!(property_iri("temperature").unwrap_err().contains("full IRI"));
    }

    #[test]
    fn aggregate_line_shows_possible_duplicates() {
        let aggregate = json!({
            "startTimeMs": "0x36ee80", "property": B256::ZERO, "iri": "urn:t", "unit": "Cel", "exponent": -1, "count": 2,
            "possibleDuplicates": 1, "min": "-0.5", "max": "2.0", "sum": "1.5", "mean": "0.7500000",
        });
        assert_eq!(
            aggregate_line(&serde_json::from_value(aggregate).unwrap()),
            "1970-01-01 01:00:00 UTC  urn:t  count 2  min -0.5  mean 0.7500000  max 2.0 Cel  [possible duplicates: 1]"
        );
    }
}
