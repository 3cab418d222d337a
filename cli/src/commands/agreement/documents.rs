//! `pervade agreement invoice` and `prove`.
use super::{
    parse_index,
    report::{Report, ordinal},
    request,
    show::{BillChoice, details},
};
use crate::{
    CliError,
    commands::{block_on, readings::write_synced},
    remote::{Remote, RemoteArgs},
};
use clap::Args;
use pervade_node::checkpoint::Checkpoint;
use pervade_rpc_types::{AgreementBill, AgreementFilter, BillPage, InvoiceFiles, InvoiceRequest, PeriodStage};
use serde_json::Value;
use std::{
    fs,
    io::Write,
    path::{Path, PathBuf},
};

/// Arguments of `pervade agreement invoice`.
#[derive(Debug, Args)]
pub struct InvoiceArgs {
    /// Number of the agreement
    #[arg(value_name = "AGREEMENT")]
    pub agreement: u64,
    /// Number of the period [default: the latest one that is settled]
    #[arg(long, value_name = "NUMBER", value_parser = parse_index)]
    pub period: Option<u32>,
    /// Number of the payee that issues the invoice
    #[arg(long, value_name = "NUMBER", value_parser = parse_index, default_value = "1")]
    pub payee: u32,
    /// Write the document for the correction or the fee of this amendment instead
    #[arg(long, value_name = "NUMBER", conflicts_with = "period")]
    pub amendment: Option<u32>,
    /// Write the document with this number, even if it has been canceled
    #[arg(long, value_name = "INVOICE", conflicts_with_all = ["period", "amendment", "payee"])]
    pub number: Option<String>,
    /// Directory for the files, which are named after each document's number
    #[arg(long, value_name = "DIR", default_value = ".")]
    pub dir: PathBuf,
    /// The node.
    #[command(flatten)]
    pub remote: RemoteArgs,
}

/// Arguments of `pervade agreement prove`.
#[derive(Debug, Args)]
pub struct ProveArgs {
    /// Number of the agreement
    #[arg(value_name = "AGREEMENT")]
    pub agreement: u64,
    /// File to create. It reveals the readings and the prices of this bill
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// The period and the item.
    #[command(flatten)]
    pub choice: BillChoice,
    /// Block that the verifier trusts, as printed by `pervade checkpoint`. A development node needs one after the bill
    #[arg(long, value_name = "NUMBER:HASH")]
    pub checkpoint: Option<Checkpoint>,
    /// The node.
    #[command(flatten)]
    pub remote: RemoteArgs,
}

pub(super) async fn invoice(args: &InvoiceArgs) -> Result<(), CliError> {
    let node = Remote::new(&args.remote.rpc);
    let mut report = Report::default();
    let queries = requests(&node, args).await?;
    if args.number.is_none() {
        let count = details(&node, args.agreement, None).await?.payees.len();
        if count > 1 {
            report
                .field("payee", &format!("{} of {count}; --payee writes the invoice of another", ordinal(args.payee)));
        }
    }
    for query in queries {
        let files: InvoiceFiles = request(&node, "pervade_getInvoice", &query).await?;
        let kind = if files.is_credit_note { "credit note" } else { "invoice" };
        let purpose = match (&query.number, query.version) {
            (Some(_), _) => String::new(),
            (None, Some(version)) => format!(" for amendment {version}"),
            (None, None) => format!(" for period {}", ordinal(query.period)),
        };
        report.field(kind, &format!("{}{purpose}", files.number));
        for (label, amount) in [("net", &files.net), ("VAT", &files.vat), ("total", &files.gross)] {
            report.field(label, &format!("{amount} {}", files.currency));
        }
        fs::create_dir_all(&args.dir).map_err(CliError::file("create", &args.dir))?;
        let stem = files.number.replace(|character: char| !character.is_ascii_alphanumeric(), "-");
        for (extension, text) in [("xml", &files.ubl), ("html", &files.html), ("csv", &files.csv)] {
            let path = args.dir.join(format!("{stem}.{extension}"));
            write(&path, text)?;
            report.field("wrote", &path.display().to_string());
        }
    }
    report.print();
    Ok(())
}

/// Returns the documents to write. A replacement must not be sent without the cancellation, which comes first.
async fn requests(node: &Remote, args: &InvoiceArgs) -> Result<Vec<InvoiceRequest>, CliError> {
    let agreement = args.agreement;
    let numbered = |number: &String| InvoiceRequest { agreement, number: Some(number.clone()), ..Default::default() };
    if let Some(number) = &args.number {
        return Ok(vec![numbered(number)]);
    }
    let mut valid = InvoiceRequest { agreement, payee: args.payee, version: args.amendment, ..Default::default() };
    if args.amendment.is_none() {
        let details = details(node, agreement, None).await?;
        let latest = details.periods.iter().rfind(|period| period.stage == PeriodStage::Settled);
        let unsettled = || CliError::Call { reason: format!("no period is settled yet. {}", details.next_step) };
        valid.period = args.period.or(latest.map(|period| period.index)).ok_or_else(unsettled)?;
    }

    let files: InvoiceFiles = request(node, "pervade_getInvoice", &valid).await?;
    let filter =
        AgreementFilter { agreement: Some(agreement), search: Some(files.number.clone()), ..Default::default() };
    let page: BillPage = request(node, "pervade_getBills", &filter).await?;
    let bill = page.bills.iter().find(|bill| bill.invoice_number.as_ref() == Some(&files.number));
    let cancellation = bill.and_then(|bill| bill.earlier_numbers.last()).map(numbered);
    Ok(cancellation.into_iter().chain([valid]).collect())
}

pub(super) fn prove(args: &ProveArgs) -> Result<(), CliError> {
    let mut report = Report::default();
    let proof: Value = block_on(async {
        let node = Remote::new(&args.remote.rpc);
        let mut query = args.choice.query(&node, args.agreement).await?;
        query.checkpoint = args.checkpoint.map(|checkpoint| checkpoint.number);
        let proof: Value = request(&node, "pervade_getAgreementProof", &query).await?;
        // After a move, two items have the same device.
        if query.item.is_none() {
            let index = proof["bill"]["index"].as_u64().unwrap_or_default() as u32;
            // A customer's key may get its bill, but not the agreement.
            let bill: AgreementBill = request(&node, "pervade_getAgreementBill", &query).await?;
            report.item(index, bill.items, "--item proves another");
        }
        Ok::<_, CliError>(proof)
    })??;
    write(&args.file, &format!("{proof}\n"))?;
    let anchor = args.checkpoint.map(|checkpoint| format!(" --checkpoint {checkpoint}")).unwrap_or_default();
    let command = format!("pervade verify {} --from-genesis genesis.json{anchor}", args.file.display());
    report.field("wrote", &args.file.display().to_string()).field("verify", &command).print();
    Ok(())
}

/// Creates a file. Repeating a command is harmless, but a document with other contents is never replaced.
fn write(path: &Path, text: &str) -> Result<(), CliError> {
    if fs::read(path).is_ok_and(|existing| existing == text.as_bytes()) {
        return Ok(());
    }
    write_synced(path, |mut file| file.write_all(text.as_bytes()).map_err(CliError::file("write", path)))
}
