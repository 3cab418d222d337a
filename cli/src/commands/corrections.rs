//! The subcommands of `pervade readings` that make, list, accept and withdraw corrections.
use super::{
    mapping::definitions::NamedMapping,
    names, print_field,
    text::printable,
    thing::property_iri,
    time::{check_range, parse_time},
};
use crate::{
    CliError,
    account::{Account, AccountArgs},
    remote::{Remote, RemoteArgs},
};
use alloy_primitives::{B256, U64, U256, keccak256};
use alloy_sol_types::SolCall;
use clap::Args;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings::{
    acceptCorrectionCall, decodeAgainCall, invalidateReadingsCall, withdrawCorrectionCall,
};
use pervade_rpc_types::{Correction, CorrectionFilter, CorrectionStatus, HistoryFilter, ObservationPage};
use pervade_sinks::clamped_rfc3339;
use serde_json::{Value, json};
use std::{collections::BTreeSet, ops::Range, path::PathBuf};

/// The arguments that every new correction has.
#[derive(Debug, Args)]
pub struct RangeArgs {
    /// URI of the thing, the fleet or one of its devices, or its 0x-prefixed on-chain ID
    #[arg(value_name = "THING")]
    pub thing: String,
    /// Start of the range of event times: a UTC date, an RFC 3339 time, or a duration before now such as 24h
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub from: u64,
    /// End of the range, which is not included [default: now]
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub to: Option<u64>,
    /// Why the readings are wrong, in up to 256 bytes. All members can read it
    #[arg(long, value_name = "TEXT")]
    pub reason: String,
    /// Accept that every member can read the range and the reason for a private thing
    #[arg(long)]
    pub reveal: bool,
}

/// Arguments of `pervade readings invalidate`.
#[derive(Debug, Args)]
pub struct InvalidateArgs {
    /// The readings, and the reason.
    #[command(flatten)]
    pub range: RangeArgs,
    /// IRI of the only property to mark [default: all]
    #[arg(long, value_name = "IRI", value_parser = property_iri)]
    pub property: Option<String>,
    /// The thing's owner.
    #[command(flatten)]
    pub account: AccountArgs,
}

/// Arguments of `pervade readings decode`.
#[derive(Debug, Args)]
pub struct DecodeArgs {
    /// The readings, and the reason.
    #[command(flatten)]
    pub range: RangeArgs,
    /// File of the corrected mapping, or the name of a bundled one
    #[arg(long, value_name = "FILE")]
    pub mapping: PathBuf,
    /// File of the mapping's model, unless the mapping contains it or names a bundled one
    #[arg(long, value_name = "FILE")]
    pub model: Option<PathBuf>,
    /// Accept that this takes the place of an earlier `readings decode` where their ranges overlap
    #[arg(long)]
    pub replace: bool,
    /// The thing's owner.
    #[command(flatten)]
    pub account: AccountArgs,
}

/// Arguments of `pervade readings corrections`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// URI or 0x-prefixed on-chain ID of a thing, a fleet or one of its devices [default: all]
    #[arg(value_name = "THING")]
    pub thing: Option<String>,
    /// The node to ask.
    #[command(flatten)]
    pub remote: RemoteArgs,
}

/// Arguments of `pervade readings accept` and `pervade readings withdraw`.
#[derive(Debug, Args)]
pub struct CorrectionArgs {
    /// Number of the correction, as `pervade readings corrections` lists it
    #[arg(value_name = "NUMBER")]
    pub correction: u64,
    /// The account that signs.
    #[command(flatten)]
    pub account: AccountArgs,
}

/// The readings of a new correction, as the chain and as a query name them.
struct Selected {
    call: invalidateReadingsCall,
    filter: Value,
}

impl Selected {
    async fn resolve(account: &Account, range: &RangeArgs, property: Option<B256>) -> Result<Self, CliError> {
        let node = &account.node;
        let name = match names::parse_identifier(&range.thing) {
            Some(name) => name,
            None => node.call("pervade_resolveThing", json!([range.thing, account.address(), true])).await?,
        };
        let thing = names::get(node, name).await?;
        if !range.reveal && thing.as_ref().is_some_and(|thing| thing.private) {
            let reason = "is required, because the thing is private but corrections are not: every member could read \
                          this one's range and reason, for good. Keep personal data out of the reason";
            return Err(CliError::Setting { setting: "reveal", reason: reason.into() });
        }
        let to_ms = match range.to {
            Some(to_ms) => to_ms,
            None => node.now().await?.saturating_add(1).saturating_mul(1_000),
        };
        let field = if thing.as_ref().is_some_and(names::has_devices) { "fleet" } else { "source" };
        let filter = json!({
            field: name, "property": property, "fromBlock": "earliest", "fromTimeMs": U64::from(range.from),
            "toTimeMs": U64::from(to_ms),
        });

        // The chain knows a private device only as a tag in its fleet.
        let stream = thing.filter(|thing| thing.private).and_then(|thing| thing.fleet);
        let call = invalidateReadingsCall {
            thing: stream.unwrap_or(name),
            device: if stream.is_some() { name } else { B256::ZERO },
            property: property.unwrap_or_default(),
            fromTimeMs: range.from,
            toTimeMs: to_ms,
            reason: range.reason.clone(),
        };
        Ok(Self { call, filter })
    }

    /// Returns the first page of the readings. It only serves for advice, and needs more rights than a correction.
    async fn first_page(&self, node: &Remote, original: bool) -> Option<ObservationPage> {
        let mut filter = self.filter.clone();
        filter["original"] = original.into();
        node.call("pervade_getObservations", json!([filter])).await.ok()
    }
}

pub(super) async fn invalidate(args: &InvalidateArgs) -> Result<(), CliError> {
    check_range(Some(args.range.from), args.range.to)?;
    let account = Account::open(&args.account).await?;
    let selected = Selected::resolve(&account, &args.range, args.property.as_ref().map(keccak256)).await?;
    // A mistyped range or property would mark nothing.
    let page = selected.first_page(&account.node, true).await;
    if page.is_some_and(|page| page.observations.is_empty() && page.next.is_none()) {
        let whole = Selected::resolve(&account, &args.range, None).await?.first_page(&account.node, true).await;
        let others =
            BTreeSet::from_iter(whole.into_iter().flat_map(|it| it.observations).filter_map(|it| it.observation.iri));
        if !others.is_empty() {
            let reason = format!("the range has only readings of {}", printable(&Vec::from_iter(others).join(", ")));
            return Err(CliError::Setting { setting: "property", reason });
        }
        eprintln!("warning: this node has no such reading yet; check the range");
    }
    make(&account, selected.call.abi_encode()).await
}

pub(super) async fn decode(args: &DecodeArgs) -> Result<(), CliError> {
    check_range(Some(args.range.from), args.range.to)?;
    let mapping = NamedMapping::load(&args.mapping, args.model.as_deref())?;
    let account = Account::open(&args.account).await?;
    let selected = Selected::resolve(&account, &args.range, None).await?;
    let invalidateReadingsCall { thing, device, fromTimeMs, toTimeMs, reason, .. } = selected.call.clone();
    let name = if device.is_zero() { thing } else { device };
    let is_displaced = |it: &&Correction| {
        it.mapping_id.is_some() && it.status != CorrectionStatus::Withdrawn && overlaps(it, fromTimeMs..toTimeMs)
    };
    if !args.replace
        && let Some(earlier) = all(&account.node, Some(name)).await?.iter().find(is_displaced)
    {
        let reason = format!(
            "is required, because correction {} has already decoded some of these messages again, and its values would \
             no longer count",
            earlier.id
        );
        return Err(CliError::Setting { setting: "replace", reason });
    }
    let call =
        decodeAgainCall { thing, device, mappingId: mapping.define(&account).await?, fromTimeMs, toTimeMs, reason };
    make(&account, call.abi_encode()).await?;

    let Some(page) = selected.first_page(&account.node, false).await else { return Ok(()) };
    if let Some(retained) = page.retained.filter(|retained| retained.from_time_ms.to::<u64>() > args.range.from) {
        let time = clamped_rfc3339(retained.from_time_ms.to());
        eprintln!(
            "warning: this node has pruned messages from before {time}, so its sinks keep their original readings"
        );
    }
    // The first page of a large fleet can end before it has reached the range.
    let has_reached_range = !page.observations.is_empty() || page.next.is_none();
    if has_reached_range && page.observations.iter().all(|entry| entry.decoded_by.is_none()) {
        eprintln!(
            "warning: the first readings of the range have no new values; check the range, and try a payload with \
             `pervade mapping run`"
        );
    }
    Ok(())
}

/// Sends the call that makes a correction, and shows the result.
async fn make(account: &Account, call: Vec<u8>) -> Result<(), CliError> {
    let node = &account.node;
    let receipt = account.transact(THINGS_ADDRESS, U256::ZERO, call.into()).await?;
    let id = serde_json::from_value::<U256>(receipt["logs"][0]["topics"][1].clone());
    let id = id.map_err(|_| node.error(format!("transaction {} made no correction", receipt["transactionHash"])))?;
    show(node, id.saturating_to()).await
}

pub(super) async fn accept(args: &CorrectionArgs) -> Result<(), CliError> {
    let account = Account::open(&args.account).await?;
    account.send(THINGS_ADDRESS, &acceptCorrectionCall { id: args.correction }).await?;
    show(&account.node, args.correction).await
}

pub(super) async fn withdraw(args: &CorrectionArgs) -> Result<(), CliError> {
    let account = Account::open(&args.account).await?;
    let agreements = find(&account.node, args.correction).await.map(|it| it.agreements).unwrap_or_default();
    account.send(THINGS_ADDRESS, &withdrawCorrectionCall { id: args.correction }).await?;
    show(&account.node, args.correction).await?;
    for agreement in agreements {
        let command = format!("pervade agreement correct {agreement} --period N --amount AMOUNT");
        print_field(
            "agreement",
            &format!("{agreement} keeps any amendment for this correction; `{command}` reverses one"),
        );
    }
    Ok(())
}

pub(super) async fn list(args: &ListArgs) -> Result<(), CliError> {
    let node = Remote::new(&args.remote.rpc);
    let thing = match &args.thing {
        Some(name) => Some(names::find_readable(&node, name).await?),
        None => None,
    };
    let corrections = all(&node, thing).await?;
    for correction in &corrections {
        print(&node, correction).await;
        println!();
    }
    if corrections.is_empty() {
        eprintln!("there are no corrections");
    }
    Ok(())
}

/// Names the corrections that a query's result does not reflect yet, for a result that cannot mark single readings.
pub(super) async fn warn_of_pending(node: &Remote, filter: &HistoryFilter) {
    let times_ms = filter.from_time_ms.map_or(0, |it| it.to())..filter.to_time_ms.map_or(u64::MAX, |it| it.to());
    for thing in filter.source.iter().chain(&filter.fleet) {
        // A customer's key may not list corrections.
        for correction in all(node, Some(*thing)).await.unwrap_or_default() {
            if correction.status == CorrectionStatus::Pending && overlaps(&correction, times_ms.clone()) {
                let id = correction.id;
                eprintln!(
                    "warning: this includes readings that correction {id} disputes; see `pervade readings corrections`"
                );
            }
        }
    }
}

fn overlaps(correction: &Correction, times_ms: Range<u64>) -> bool {
    correction.from_time_ms.to::<u64>() < times_ms.end && times_ms.start < correction.to_time_ms.to()
}

/// Returns the corrections that can cover the readings of a thing, or else all.
async fn all(node: &Remote, thing: Option<B256>) -> Result<Vec<Correction>, CliError> {
    let mut found = Vec::<Correction>::new();
    loop {
        let filter = CorrectionFilter { thing, after: found.last().map(|last| last.id) };
        let page: Vec<Correction> = node.call("pervade_getCorrections", json!([filter])).await?;
        if page.is_empty() {
            return Ok(found);
        }
        found.extend(page);
    }
}

async fn find(node: &Remote, id: u64) -> Result<Correction, CliError> {
    let filter = CorrectionFilter { after: Some(U64::from(id.saturating_sub(1))), thing: None };
    let page: Vec<Correction> = node.call("pervade_getCorrections", json!([filter])).await?;
    page.into_iter().next().ok_or_else(|| node.error(format!("the node does not have correction {id} yet")))
}

async fn show(node: &Remote, id: u64) -> Result<(), CliError> {
    print(node, &find(node, id).await?).await;
    Ok(())
}

async fn print(node: &Remote, correction: &Correction) {
    let id = correction.id;
    let name = correction.device.unwrap_or(correction.thing);
    let registered = names::get(node, name).await.ok().flatten();
    let [from, to] = [correction.from_time_ms, correction.to_time_ms].map(|time_ms| clamped_rfc3339(time_ms.to()));
    let status = match correction.status {
        CorrectionStatus::Applied => "applied".to_owned(),
        CorrectionStatus::Pending => {
            format!("pending on this node, until its member runs `pervade readings accept {id}`")
        }
        CorrectionStatus::Withdrawn => "withdrawn".to_owned(),
    };

    print_field("correction", &id.to_string());
    print_field("thing", &registered.map_or_else(|| name.to_string(), |thing| thing.id));
    if let Some(property) = correction.property {
        print_field("property", &property.to_string());
    }
    match correction.mapping_id {
        Some(mapping) => print_field("decoded", &format!("from {from} to {to} with mapping {mapping}")),
        None => print_field("invalid", &format!("from {from} to {to}")),
    }
    print_field("author", &correction.author.to_string());
    print_field("reason", &printable(&correction.reason));
    print_field("status", &status);
    for agreement in &correction.agreements {
        let command = format!("pervade agreement correct {agreement} --readings {id}");
        print_field(
            "agreement",
            &format!("{agreement} bills the originals; unless it is amended already, run `{command}`"),
        );
    }
}
