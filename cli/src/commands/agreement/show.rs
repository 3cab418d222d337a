//! `pervade agreement show` and `bill`, and `pervade explain --agreement`.
use super::{
    parse_index,
    report::{
        Align::{Left, Right},
        Report, is_zero, money, name, ordinal, plural, span, words,
    },
    request,
};
use crate::{
    CliError,
    commands::{names, time::parse_duration},
    remote::{Remote, RemoteArgs},
};
use alloy_primitives::Address;
use clap::Args;
use pervade_rpc_types::{
    AgreementAmendment, AgreementBill, AgreementDetails, AgreementPeriod, AgreementQuery, AgreementStatus,
    AgreementSummary, BillQuery, PeriodStage,
};
use pervade_terms::offer::calendar;
use pervade_things::format_time;
use std::{
    num::NonZeroU64,
    time::{Duration, Instant},
};

/// The interval at which `--wait` asks the node.
const POLL: Duration = Duration::from_millis(500);

/// Whether to wait for a period's outcome.
#[derive(Debug, Args)]
pub struct WaitArgs {
    /// First wait until the period is settled or has a held amount, for 5 minutes or as long as in --wait=2h
    #[arg(long = "wait", value_name = "TIME", value_parser = parse_duration)]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "5m")]
    pub limit_ms: Option<NonZeroU64>,
}

/// Arguments of `pervade agreement show`.
#[derive(Debug, Args)]
pub struct ShowArgs {
    /// Number of the agreement
    #[arg(value_name = "AGREEMENT")]
    pub agreement: u64,
    /// Whether to wait for the outcome of the current period.
    #[command(flatten)]
    pub wait: WaitArgs,
    /// The node.
    #[command(flatten)]
    pub remote: RemoteArgs,
}

/// One of an agreement's bills.
#[derive(Debug, Args)]
pub struct BillChoice {
    /// Number of the agreement's period [default: the latest one]
    #[arg(long, value_name = "NUMBER", value_parser = parse_index, requires = "agreement")]
    pub period: Option<u32>,
    /// Number of the agreement's item [default: 1]
    #[arg(long, value_name = "NUMBER", value_parser = parse_index, requires = "agreement")]
    pub item: Option<u32>,
    /// Choose the item that reads this device
    #[arg(long, value_name = "ID", conflicts_with = "item", requires = "agreement")]
    pub device: Option<String>,
}

impl BillChoice {
    pub(super) async fn query(&self, node: &Remote, agreement: u64) -> Result<BillQuery, CliError> {
        let mut query = BillQuery { agreement, period: self.period, item: self.item, ..Default::default() };
        if let Some(device) = &self.device {
            // An erasure removes a private device's ID together with its last message.
            let hint = "if the device's readings are erased, its bill has no proof, but `pervade agreement bill` shows it \
                        with --item";
            query.device = Some(names::find_readable_with_hint(node, device, Some(hint)).await?);
        }
        Ok(query)
    }
}

/// Arguments of `pervade agreement bill`.
#[derive(Debug, Args)]
pub struct BillArgs {
    /// The agreement and the node.
    #[command(flatten)]
    pub show: ShowArgs,
    /// The period and the item.
    #[command(flatten)]
    pub choice: BillChoice,
    /// Print one row for each item instead
    #[arg(long, conflicts_with_all = ["item", "device"])]
    pub all: bool,
}

pub(super) async fn details(
    node: &Remote,
    agreement: u64,
    account: Option<Address>,
) -> Result<AgreementDetails, CliError> {
    request(node, "pervade_getAgreement", &AgreementQuery { agreement, account, item: None }).await
}

/// Prints what follows a step. The step has succeeded, so a failure here must not suggest repeating it.
pub(super) async fn print_next_step(node: &Remote, agreement: u64) {
    let next = details(node, agreement, None).await.map_or_else(|error| format!("unknown: {error}"), |it| it.next_step);
    Report::default().field("next", &next).print();
}

/// Formats Unix seconds in an agreement's time zone.
pub(super) fn local_time(time: u64, zone: &str) -> String {
    calendar::time_zone(Some(zone)).map_or_else(|_| format_time(time), |zone| calendar::format_local_time(time, &zone))
}

const fn has_started(period: &AgreementPeriod) -> bool {
    !matches!(period.stage, PeriodStage::Upcoming | PeriodStage::Canceled)
}

/// Waits for the outcome of a period if `--wait` says so. By default, that is the latest period that has started.
/// Returns the period that it has waited for, or else `period`.
async fn wait(node: &Remote, args: &ShowArgs, mut period: Option<u32>) -> Result<Option<u32>, CliError> {
    let Some(limit_ms) = args.wait.limit_ms else { return Ok(period) };
    let started = Instant::now();
    loop {
        let AgreementDetails { summary, periods, next_step, .. } = details(node, args.agreement, None).await?;
        let index = *period.get_or_insert_with(|| periods.iter().rfind(|it| has_started(it)).map_or(0, |it| it.index));
        let problem = match periods.iter().find(|it| it.index == index).map(|it| it.stage) {
            Some(PeriodStage::Held | PeriodStage::Settled) => return Ok(period),
            _ if summary.status == AgreementStatus::Declined => "was declined",
            None | Some(PeriodStage::Canceled) => "is not part of the agreement",
            _ if started.elapsed() >= Duration::from_millis(limit_ms.get()) => "has no outcome yet",
            _ => {
                tokio::time::sleep(POLL).await;
                continue;
            }
        };
        return Err(CliError::Call { reason: format!("period {} {problem}. {next_step}", ordinal(index)) });
    }
}

pub(super) async fn show(args: &ShowArgs) -> Result<(), CliError> {
    let node = Remote::new(&args.remote.rpc);
    wait(&node, args, None).await?;
    let details = details(&node, args.agreement, None).await?;
    let summary = &details.summary;
    let money = |amount: &Option<String>| money(amount.as_ref(), &summary.currency);
    let mut report = Report::default();
    report.field("agreement", &format!("{}: {}", summary.id, summary.title)).sections(&details.sections);

    let steps = details.history.iter().map(|step| {
        let colleague = step.by.map(|colleague| format!(" By {colleague}.")).unwrap_or_default();
        [local_time(step.time, &summary.time_zone), format!("{}{colleague}", step.text)]
    });
    report.heading("History").table([Left, Left], steps);
    if !details.amendments.is_empty() {
        let rows = details.amendments.iter().map(|amendment| amendment_row(amendment, summary));
        report.heading("Amendments").table([Right, Left], rows);
    }
    if !details.periods.is_empty() {
        let shown = details.periods.iter().take_while(|period| has_started(period)).count() + 1;
        let rows = details.periods.iter().take(shown).map(|period| period_row(period, summary));
        let header = ["", "time", "due", "held", "stage"].map(String::from);
        report.heading("Periods").table([Right, Left, Right, Right, Left], [header].into_iter().chain(rows));
    }

    report.line("").field("status", &words(summary.status)).field("due", &money(&summary.due));
    for (label, amount) in [
        ("held", &summary.held),
        ("unpaid", &summary.unpaid),
        ("to pay", &summary.payable),
        ("overdue", &summary.overdue),
    ] {
        if amount.as_ref().is_some_and(|amount| !is_zero(amount)) {
            let vat = if ["to pay", "overdue"].contains(&label) { ", with the invoices' VAT" } else { "" };
            report.field(label, &format!("{}{vat}", money(amount)));
        }
    }
    report.field("next", &details.next_step).print();
    Ok(())
}

fn period_row(period: &AgreementPeriod, summary: &AgreementSummary) -> [String; 5] {
    let money = |amount: &Option<String>| money(amount.as_ref(), &summary.currency);
    let time = |time: u64| local_time(time, &summary.time_zone);
    let mut stage = vec![words(period.stage)];
    stage.extend(period.deadline.map(|deadline| format!("until {}", time(deadline))));
    stage.extend(period.is_paid.then(|| "paid".to_owned()));
    stage.extend(period.due_date.as_ref().filter(|_| !period.is_paid).map(|day| format!("to be paid by {day}")));
    for proposal in &period.proposed_shares {
        stage.push(format!("{} proposes {}", name(&proposal.account), proposal.shares.join(" ")));
    }
    stage.extend(period.estimate_accepted_by.iter().map(|party| format!("{} accepts the estimate", name(party))));
    let times = format!("{} to {}", time(period.start), time(period.end));
    [ordinal(period.index).to_string(), times, money(&period.due), money(&period.held), stage.join(", ")]
}

fn amendment_row(amendment: &AgreementAmendment, summary: &AgreementSummary) -> [String; 2] {
    let time = |time: u64| local_time(time, &summary.time_zone);
    let mut facts = vec![format!("by {}", name(&amendment.proposer))];
    facts.extend(amendment.time.map(|from| format!("from {}", time(from))));
    facts.extend(amendment.corrects.map(|period| format!("corrects period {}", ordinal(period))));
    facts.extend(amendment.amount.as_ref().map(|amount| money(Some(amount), &summary.currency)));
    if amendment.is_pending {
        facts.extend(amendment.has_objection.then(|| "declined by the other party".to_owned()));
        facts.extend(amendment.awaited.iter().map(|account| format!("waits for {}", name(account))));
        facts.push(format!("expires {}", time(amendment.expiry)));
        facts.push(format!("hash {}", amendment.offer_hash));
    }
    // The reason comes last, where it cannot pass for a fact.
    facts.extend(amendment.reason.as_ref().map(|reason| format!("reason: {reason}")));
    [amendment.version.map_or_else(|| "pending".to_owned(), |version| version.to_string()), facts.join(", ")]
}

pub(super) async fn bill(args: &BillArgs) -> Result<(), CliError> {
    let node = Remote::new(&args.show.remote.rpc);
    let id = args.show.agreement;
    let mut query = args.choice.query(&node, id).await?;
    query.period = wait(&node, &args.show, query.period).await?;
    let first: AgreementBill = request(&node, "pervade_getAgreementBill", &query).await?;
    let mut report = Report::default();
    if args.all {
        let mut rows = vec![["item", "due", "held", "first source"].map(String::from)];
        // The first item may be billed for only a part of the period.
        let mut whole = first.clone();
        for item in 0..first.items {
            query.period = Some(first.period);
            query.item = Some(item);
            let bill: AgreementBill = request(&node, "pervade_getAgreementBill", &query).await?;
            whole.start = whole.start.min(bill.start);
            whole.end = whole.end.max(bill.end);
            let [due, held] = [&bill.amounts.due, &bill.amounts.held].map(|amount| money(Some(amount), &bill.currency));
            let source = bill.series.into_iter().next().unwrap_or_default().label;
            rows.push([ordinal(item).to_string(), due, held, source]);
        }
        report.period(&whole).table([Right, Right, Right, Left], rows);
    } else {
        report.item(first.item, first.items, "--item shows another, and --all lists them").bill(&first);
    }
    report.field("stage", &words(first.stage)).print();
    Ok(())
}

/// Prints what an agreement waits for, and which readings of a bill are missing or did not count.
pub(in crate::commands) async fn explain(node: &Remote, id: u64, choice: &BillChoice) -> Result<(), CliError> {
    let AgreementDetails { summary, next_step, periods, .. } = details(node, id, None).await?;
    Report::default().field("status", &words(summary.status)).field("next", &next_step).print();
    if !periods.iter().any(has_started) {
        return Ok(());
    }
    let bill: AgreementBill = request(node, "pervade_getAgreementBill", &choice.query(node, id).await?).await?;
    let mut report = Report::default();
    report.period(&bill).field("stage", &words(bill.stage));
    report.item(bill.item, bill.items, &format!("`pervade agreement bill {id} --all` lists them"));
    for series in &bill.series {
        report.line("").field("source", &series.label).field("counted", &plural(series.count, "reading"));
        for gap in &series.gaps {
            report.field("gap", &span(gap.from, gap.to));
        }
        for readings in &series.left_out {
            report.field("left out", &format!("{}: {}", plural(readings.count, "reading"), readings.reason));
            for time in &readings.times {
                report.field("", &format!("at {}", format_time(*time)));
            }
        }
        if series.count == 0 && series.left_out.is_empty() {
            report.field("fix", &format!("`pervade explain {}` shows where its messages stop", series.device));
        }
    }
    report.line("").outcome(&bill).print();
    Ok(())
}
