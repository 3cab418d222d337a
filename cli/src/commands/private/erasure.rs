//! `pervade private erase` and `pervade private retention`.
use super::{access::StreamAccess, confirm, node_status, now, print_field};
use crate::{
    CliError,
    account::{Account, AccountArgs},
    commands::{names, time::parse_time},
};
use alloy_primitives::{B256, Bytes, U256};
use alloy_sol_types::{SolCall, SolEvent};
use clap::Args;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrivateStreams, Rules,
    private::{DAY_SECONDS, day_of},
};
use pervade_rpc_types::{AgreementFilter, AgreementPage, AgreementStatus};
use pervade_things::format_time;
use serde_json::json;

/// What the records of agreements keep of an erased device, for a time and for good.
const KEPT_BY_AGREEMENTS: [&str; 2] = [
    "the names of an agreement's items, and each bill's last billed reading, until 30 days after that agreement's end, \
     or while its referee can still sign a correction",
    "what invoices show: an agreement's title, order reference, companies and reasons for corrections, even if they \
     name a device, and each bill's lines with their quantities",
];

/// The most agreements that an erasure names as holding it back.
const HOLDERS_MAX: u32 = 8;

/// Arguments of `pervade private erase`.
#[derive(Debug, Args)]
pub struct EraseArgs {
    /// ID of the private thing or fleet, or its 0x-prefixed on-chain identifier
    #[arg(value_name = "STREAM")]
    pub stream: String,
    /// Full ID or tag of one device of the fleet [default: the whole stream]
    #[arg(long, value_name = "DEVICE")]
    pub device: Option<String>,
    /// Erase a device of which this node has no message, for example because it has only dead letters. The command then
    /// cannot tell whether --device is mistyped
    #[arg(long, requires = "device")]
    pub unknown_device: bool,
    /// First UTC day to erase: a date, or a duration before now such as 30d [default: the stream's first day]
    #[arg(long, value_name = "DAY", value_parser = parse_day)]
    pub first_day: Option<u32>,
    /// Last UTC day to erase, which is included [default: today, or later if a reading may be dated ahead]
    #[arg(long, value_name = "DAY", value_parser = parse_day)]
    pub last_day: Option<u32>,
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub yes: bool,
    /// The stream's owner.
    #[command(flatten)]
    pub account: AccountArgs,
}

/// Arguments of `pervade private retention`.
#[derive(Debug, Args)]
pub struct RetentionArgs {
    /// ID of the private thing or fleet, or its 0x-prefixed on-chain identifier
    #[arg(value_name = "STREAM")]
    pub stream: String,
    /// Number of whole UTC days after its own day for which a reading is kept; 0 for no limit
    #[arg(value_name = "DAYS")]
    pub days: u32,
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub yes: bool,
    /// The stream's owner.
    #[command(flatten)]
    pub account: AccountArgs,
}

fn parse_day(text: &str) -> Result<u32, String> {
    parse_time(text).map(|time_ms| day_of(time_ms / 1_000))
}

pub(super) fn format_day(day: u32) -> String {
    format_time(u64::from(day) * DAY_SECONDS).split(' ').next().unwrap_or_default().to_owned()
}

/// Describes the UTC days from `first` through `last`.
pub(super) fn describe_days(first: u32, last: u32) -> String {
    let first = if first == 0 { "the start".to_owned() } else { format_day(first) };
    format!("from {first} through {} UTC", format_day(last))
}

pub(super) async fn erase(args: &EraseArgs) -> Result<(), CliError> {
    let account = Account::open(&args.account).await?;
    let stream = StreamAccess::find(&account.node, &args.stream).await?;
    let ahead_seconds = stream.on_chain.maxLeadSeconds + Rules::LATEST.limits.observed_ahead_ms_max / 1_000;
    let last_time = now().max(stream.on_chain.lastCommitTime) + ahead_seconds;
    let call = IPrivateStreams::eraseCall {
        stream: stream.identifier,
        device: stream.device(&account.node, args.device.as_deref()).await?,
        firstDay: args.first_day.unwrap_or(0),
        lastDay: args.last_day.unwrap_or_else(|| day_of(last_time)),
    };
    account.view(THINGS_ADDRESS, &call).await?;
    let scope = args.device.as_deref().unwrap_or("the whole stream");
    if args.device.is_some() && !args.unknown_device && names::id_of(&account.node, call.device).await?.is_none() {
        let reason = format!(
            "the node has no message of {scope}, so it is mistyped or already erased; `pervade thing show` lists the \
             fleet's devices. A new message can wait a minute for its batch. If only gateways or other nodes have its messages, pass --unknown-device"
        );
        return Err(CliError::Setting { setting: "device", reason });
    }
    print_field("erases", &format!("the readings of {scope}, {}", describe_days(call.firstDay, call.lastDay)));
    print_field("keeps", "messages not committed yet, backups, exports, and copies that a reader has made");
    KEPT_BY_AGREEMENTS.iter().for_each(|kept| print_field("keeps", kept));
    let warning = "a broker may hold copies for an earlier topic or gateway of the stream, which are published if it \
                   returns there; delete those sessions or queues at the broker";
    print_field("warning", warning);
    for other in node_status(&account.node).await?.streams {
        if other.stream != stream.identifier && other.id.as_ref() == Some(&args.stream) {
            let advice = format!("to erase them too, repeat this command for {}", other.stream);
            print_field("keeps", &format!("the readings of a retired stream with the same ID; {advice}"));
        }
    }
    confirm("Erase them? This cannot be undone.", args.yes)?;
    let receipt = account.transact(THINGS_ADDRESS, U256::ZERO, call.abi_encode().into()).await?;
    let erased = json!(IPrivateStreams::Erased::SIGNATURE_HASH);
    let log = receipt["logs"].as_array().into_iter().flatten().find(|log| log["topics"][0] == erased);
    let data = log.and_then(|log| log["data"].as_str()?.parse::<Bytes>().ok());
    let event = data.and_then(|data| IPrivateStreams::Erased::abi_decode_data(&data).ok());
    print_field("erased", "each node removes them when it reaches this block; see `pervade private status`");
    if let Some((tombstone,)) = event.as_ref().filter(|_| stream.on_chain.isFleet) {
        let query =
            IPrivateStreams::tombstoneOfCall { stream: call.stream, index: tombstone.index, device: B256::ZERO };
        let found = account.view(THINGS_ADDRESS, &query).await?;
        if let Some(days) = super::status::days_spared_for_all(tombstone, &found.spared) {
            print_field("warning", &format!("no device is erased {days}, because an agreement covers the whole fleet"));
        }
    }
    if event.is_none_or(|(tombstone,)| tombstone.sparesHolds) {
        print_field("pending", "the readings that agreements cover stay until those end; see `pervade agreement list`");
        print_holders(&account, if call.device.is_zero() { call.stream } else { call.device }).await;
    }
    Ok(())
}

/// Names the active agreements on a device or a stream. The erasure has happened, so a node without the list is no error.
async fn print_holders(account: &Account, device: B256) {
    let status = Some(AgreementStatus::Active);
    let filter = AgreementFilter { device: Some(device), status, limit: Some(HOLDERS_MAX), ..Default::default() };
    let page = match account.node.call::<AgreementPage>("pervade_getAgreements", json!([filter])).await {
        Ok(page) => page,
        Err(error) => {
            print_field("warning", &format!("the erasure is recorded, but listing those agreements failed: {error}"));
            return;
        }
    };
    for it in &page.agreements {
        let [start, end] = [it.start, it.end].map(format_time);
        let holder = format!("agreement {} covers {start} to {end}, until its last period is settled", it.id);
        print_field("pending", &holder);
    }
    if page.next.is_some() {
        print_field("pending", &format!("{} agreements cover them in all", page.count));
    }
}

pub(super) async fn set_retention(args: &RetentionArgs) -> Result<(), CliError> {
    let account = Account::open(&args.account).await?;
    let stream = StreamAccess::find(&account.node, &args.stream).await?;
    let call = IPrivateStreams::setRetentionCall { stream: stream.identifier, retentionDays: args.days };
    account.view(THINGS_ADDRESS, &call).await?;
    let current = stream.on_chain.retentionDays;
    if args.days != 0 && (current == 0 || args.days < current) {
        let first_kept = format_day(day_of(now()).saturating_sub(args.days));
        print_field("erases", &format!("the readings before {first_kept} UTC, and one more day every day"));
        print_field("keeps", "the readings that open agreements cover");
        KEPT_BY_AGREEMENTS.iter().for_each(|kept| print_field("keeps", kept));
        confirm("Erase them? This cannot be undone.", args.yes)?;
    }
    account.send(THINGS_ADDRESS, &call).await?;
    print_field("retention", &if args.days == 0 { "no limit".to_owned() } else { format!("{} days", args.days) });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_are_utc_days() {
        let first = parse_day("2026-03-01").unwrap();
        let last = parse_day("2026-03-03T00:30:00+01:00").unwrap();
        assert_eq!(describe_days(first, last), "from 2026-03-01 through 2026-03-02 UTC");
        assert_eq!(describe_days(0, first), "from the start through 2026-03-01 UTC");
    }
}
