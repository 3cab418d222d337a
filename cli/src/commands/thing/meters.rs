//! `pervade thing consumption`, `bills` and `credential`.
use super::{
    NameArgs,
    history::{PAGE_TIMEOUT, print, resolve},
    node, print_field, watch,
};
use crate::{
    commands::{
        block_on,
        readings::{check_anchor, write_bundles, write_synced},
        time::parse_time,
    },
    remote::Remote,
};
use alloy_primitives::{B256, U64, U256, hex, keccak256};
use clap::Args;
use pervade_node::{NodeError, checkpoint::Checkpoint};
use pervade_rpc_types::{BillPage, BillProof, ConsumptionPage, ConsumptionSeries, MeterBill, PeriodConsumption};
use pervade_sinks::format_time;
use serde_json::{Value, json};
use std::{
    fs::File,
    io::Write,
    path::{Path, PathBuf},
};

/// Arguments of `pervade thing consumption`.
#[derive(Debug, Args)]
pub struct ConsumptionArgs {
    /// The meter or fleet, and the node.
    #[command(flatten)]
    pub name: NameArgs,
    /// Length of a period
    #[arg(long, value_parser = ["hour", "day", "month"], default_value = "day")]
    pub per: String,
    /// Time zone of the dates and periods, such as Europe/Berlin
    #[arg(long, default_value = "UTC")]
    pub zone: String,
    /// First day, such as 2026-10-01
    #[arg(long, value_name = "DATE")]
    pub from: String,
    /// End of the range, which is not included [default: the day after the latest block]
    #[arg(long, value_name = "DATE")]
    pub to: Option<String>,
    /// IRI of a property to read as a counter [default: all properties of the kind Counter]
    #[arg(long, value_name = "IRI")]
    pub property: Option<String>,
}

/// Arguments of `pervade thing bills`.
#[derive(Debug, Args)]
pub struct BillsArgs {
    /// The meter or fleet, and the node.
    #[command(flatten)]
    pub name: NameArgs,
    /// Write a bill with its terms and readings to this new file, which `pervade verify` checks offline
    #[arg(long, value_name = "FILE")]
    pub prove: Option<PathBuf>,
    /// Number of the bill to prove [default: the newest]
    #[arg(long, value_name = "NUMBER", requires = "prove")]
    pub bill: Option<u64>,
    /// Block that the verifier trusts, as printed by `pervade checkpoint`. A development node needs one after the bill
    #[arg(long, value_name = "NUMBER:HASH", requires = "prove")]
    pub checkpoint: Option<Checkpoint>,
}

/// Arguments of `pervade thing credential`.
#[derive(Debug, Args)]
pub struct CredentialArgs {
    /// The first device, and the node.
    #[command(flatten)]
    pub name: NameArgs,
    /// Further devices of the same customer, such as a meter that has been replaced
    #[arg(value_name = "MORE", num_args = 0..16)]
    pub more: Vec<String>,
    /// Time at which the customer moves in: a UTC date or an RFC 3339 time [default: the whole history]
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub from: Option<u64>,
    /// Time at which the customer moves out [default: never]
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub until: Option<u64>,
}

/// Returns the start of a query about a device or a fleet.
async fn query(node: &Remote, name: &NameArgs) -> Result<Value, NodeError> {
    let (thing, is_fleet) = resolve(node, name).await?;
    Ok(if is_fleet { json!({"fleet": thing}) } else { json!({"source": thing}) })
}

pub(super) async fn consumption(args: &ConsumptionArgs) -> Result<(), NodeError> {
    let node = node(&args.name);
    let mut query = query(&node, &args.name).await?;
    (query["interval"], query["timeZone"]) = (json!(args.per), json!(args.zone));
    (query["fromDate"], query["toDate"]) = (json!(args.from), json!(args.to));
    query["property"] = json!(args.property.as_ref().map(keccak256));
    let mut sum: ConsumptionPage = node.call_within("pervade_getConsumption", json!([query]), PAGE_TIMEOUT).await?;
    while sum.next.is_some() {
        query["cursor"] = json!(sum.next);
        let page: ConsumptionPage = node.call_within("pervade_getConsumption", json!([query]), PAGE_TIMEOUT).await?;
        page.series.into_iter().for_each(|series| sum.add(series));
        sum.gaps.extend(page.gaps);
        sum.next = page.next;
    }
    for series in &sum.series {
        let name = series.iri.clone().unwrap_or_else(|| series.property.to_string());
        let total = series.values.iter().fold(U256::ZERO, |total, value| total.saturating_add(value.quantity));
        let (meters, rejected) = (series.meters, series.rejected);
        let head = format!(
            "{name}  {} {}  (meters: {meters}, rejected readings: {rejected})",
            series.decimal(total),
            series.unit
        );
        print(
            [head]
                .into_iter()
                .chain(sum.periods.iter().zip(&series.values).map(|(start, value)| line(series, start, value))),
        );
    }
    if sum.series.is_empty() {
        eprintln!("no counter has readings; if the model lacks the kind Counter, name a property with --property");
    }
    sum.gaps.iter().for_each(|gap| eprintln!("{}", watch::gap_line(gap)));
    Ok(())
}

fn line(series: &ConsumptionSeries, start: &str, value: &PeriodConsumption) -> String {
    let marks = [("estimated", value.estimated), ("incomplete", value.doubtful)].map(|(mark, count)| match count {
        0 => String::new(),
        _ if series.meters == 1 => format!("  [{mark}]"),
        _ => format!("  [{mark}: {count} of {} meters]", series.meters),
    });
    format!("  {start}  {:>12} {}{}", series.decimal(value.quantity), series.unit, marks.concat())
}

async fn all_bills(node: &Remote, mut query: Value) -> Result<Vec<MeterBill>, NodeError> {
    let mut bills = Vec::new();
    loop {
        let page: BillPage = node.call_within("pervade_getBills", json!([query]), PAGE_TIMEOUT).await?;
        bills.extend(page.bills);
        let Some(next) = page.next else { return Ok(bills) };
        query["cursor"] = json!(next);
    }
}

pub(super) async fn bills(args: &BillsArgs) -> Result<(), NodeError> {
    let node = node(&args.name);
    let query = query(&node, &args.name).await?;
    let (is_fleet, bills) = (query.get("fleet").is_some(), all_bills(&node, query).await?);
    print(bills.iter().map(|bill| {
        let [from, to] = [bill.from_time_ms, bill.to_time_ms].map(|time| format_time(time.to()));
        let device = if is_fleet { format!("  {}", bill.device) } else { String::new() };
        format!(
            "bill {}{device}  {from} to {to}  {} {}  {}",
            bill.measurement, bill.amount, bill.currency, bill.quality
        )
    }));
    if bills.is_empty() {
        eprintln!("no agreement in the node's retained blocks has billed this yet");
    }
    Ok(())
}

pub(super) fn prove(args: &BillsArgs, path: &Path) -> Result<(), NodeError> {
    let number = write_synced(path, |file| block_on(Box::pin(write_proof(args, file, path)))?)?;
    print_field("proved", &format!("bill {number} in {}", path.display()));
    let anchor = args.checkpoint.map(|checkpoint| format!(" --checkpoint {checkpoint}")).unwrap_or_default();
    print_field("verify", &format!("pervade verify {} --from-genesis genesis.json{anchor}", path.display()));
    Ok(())
}

async fn write_proof(args: &BillsArgs, mut file: &File, path: &Path) -> Result<U64, NodeError> {
    let node = node(&args.name);
    let source = device(&node, &args.name).await?;
    let number = match args.bill {
        Some(number) => Some(U64::from(number)),
        None => all_bills(&node, json!({"source": source})).await?.first().map(|bill| bill.measurement),
    };
    let number = number.ok_or_else(|| node.error(format!("it has no bill of {}", args.name.thing)))?;
    let query =
        json!({"source": source, "measurement": number, "checkpoint": args.checkpoint.map(|it| U64::from(it.number))});
    let proof: BillProof = node.call_within("pervade_getBillProof", json!([query]), PAGE_TIMEOUT).await?;
    check_anchor(&proof.receipts, args.checkpoint)?;
    file.write_all(format!("{}\n", json!({"bill": proof})).as_bytes()).map_err(NodeError::file("write", path))?;
    for request in proof.readings {
        write_bundles(&node, request, None, args.checkpoint, file, path).await?;
    }
    Ok(number)
}

async fn device(node: &Remote, name: &NameArgs) -> Result<B256, NodeError> {
    match resolve(node, name).await? {
        (device, false) => Ok(device),
        (_, true) => Err(NodeError::Argument {
            name: "THING",
            reason: format!("{} is a fleet; name one of its devices", name.thing),
        }),
    }
}

pub(super) async fn credential(args: &CredentialArgs) -> Result<(), NodeError> {
    let (node, mut scopes) = (node(&args.name), Vec::new());
    for thing in [&args.name.thing].into_iter().chain(&args.more) {
        let name = NameArgs { thing: thing.clone(), owner: args.name.owner, rpc: args.name.rpc.clone() };
        scopes.push(format!("device:{}", device(&node, &name).await?));
    }
    let (from, until) = (args.from.unwrap_or_default() / 1_000, args.until.map(|ms| ms / 1_000));
    if until.is_some_and(|until| until <= from) {
        return Err(NodeError::Argument { name: "--until", reason: "it must be after --from".into() });
    }
    if from != 0 || until.is_some() {
        scopes.push(format!("period:{from}-{}", until.map(|until| until.to_string()).unwrap_or_default()));
    }
    if args.from.is_none() {
        eprintln!("this key also shows the readings and bills of earlier customers; --from hides them");
    }
    println!("{} {}", hex::encode(rand::random::<[u8; 16]>()), scopes.join(","));
    Ok(())
}
