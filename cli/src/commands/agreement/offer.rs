//! `pervade agreement offer`, `review` and `accept`.
use super::{
    offer_file,
    report::Report,
    request,
    show::{details, print_next_step},
    steps::{self, PartyArgs, StepArgs},
};
use crate::{
    CliError,
    account::{Account, AccountArgs},
};
use alloy_primitives::{B256, U256};
use alloy_sol_types::SolEvent;
use clap::Args;
use pervade_contracts::{IAgreements, addresses::AGREEMENTS_ADDRESS};
use pervade_rpc_types::{
    ActionKind, AgreementDetails, AgreementReview, AgreementStatus, DraftRequest, FindingSeverity, NamedAccount,
    ReviewRequest,
};
use serde_json::{Value, json};
use std::path::PathBuf;

/// How much of a review to print, and which of its findings the account accepts.
#[derive(Debug, Args)]
pub struct ReviewOptions {
    /// Risks to accept, by the codes that the review prints, such as unknown-mapping,unusual-timing
    #[arg(long = "override", value_name = "CODES", value_delimiter = ',')]
    pub overrides: Vec<String>,
    /// Also print all terms, sources and mappings, example bills, and whom you must trust
    #[arg(long)]
    pub details: bool,
}

/// Arguments of `pervade agreement offer`.
#[derive(Debug, Args)]
pub struct OfferArgs {
    /// Offer file (JSON), as `pervade agreement new` prints it
    #[arg(value_name = "OFFER")]
    pub offer: PathBuf,
    /// The review.
    #[command(flatten)]
    pub review: ReviewOptions,
    /// Do not ask for confirmation. This overrides no risk
    #[arg(long, short)]
    pub yes: bool,
    /// The supplier or the customer.
    #[command(flatten)]
    pub account: AccountArgs,
}

/// Arguments of `pervade agreement review`.
#[derive(Debug, Args)]
pub struct ReviewArgs {
    /// The agreement, and the account whose interests the review protects.
    #[command(flatten)]
    pub party: PartyArgs,
    /// Hash of an amendment [default: the offer, or the only amendment that waits for you]
    #[arg(long, value_name = "HASH")]
    pub hash: Option<B256>,
    /// The review.
    #[command(flatten)]
    pub review: ReviewOptions,
}

/// Arguments of `pervade agreement accept`.
#[derive(Debug, Args)]
pub struct AcceptArgs {
    /// The agreement and the account.
    #[command(flatten)]
    pub step: StepArgs,
    /// Hash of what you have reviewed. An amendment needs it with --yes, or if several wait for you
    #[arg(long, value_name = "HASH")]
    pub hash: Option<B256>,
    /// The review.
    #[command(flatten)]
    pub review: ReviewOptions,
}

pub(super) async fn offer(args: &OfferArgs) -> Result<(), CliError> {
    let offer = offer_file::read(&args.offer)?;
    let account = Account::open(&args.account).await?;
    let draft = DraftRequest { offer, account: account.address(), overrides: args.review.overrides.clone() };
    let review = approved(request(&account.node, "pervade_draftAgreement", &draft).await?, &args.review)?;
    let receipts = steps::sign(&account, &review.transactions, args.yes).await?;
    let id = receipts.iter().find_map(offered_id);
    let id = id.ok_or_else(|| account.node.error("the transactions have made no offer".into()))?;
    Report::default().field("agreement", &id.to_string()).awaited(&review.awaited).print();
    print_next_step(&account.node, id).await;
    Ok(())
}

fn offered_id(receipt: &Value) -> Option<u64> {
    let address = json!(AGREEMENTS_ADDRESS);
    let topic = json!(IAgreements::Offered::SIGNATURE_HASH);
    let log = receipt["logs"].as_array()?.iter().find(|log| log["address"] == address && log["topics"][0] == topic)?;
    log["topics"][1].as_str()?.parse::<U256>().ok()?.try_into().ok()
}

pub(super) async fn review(args: &ReviewArgs) -> Result<(), CliError> {
    let account = Account::open(&args.party.account).await?;
    approved(review_of(&account, args.party.agreement, args.hash, &args.review).await?, &args.review).map(drop)
}

pub(super) async fn accept(args: &AcceptArgs) -> Result<(), CliError> {
    let id = args.step.party.agreement;
    let account = Account::open(&args.step.party.account).await?;
    let details = details(&account.node, id, Some(account.address())).await?;
    let is_amendment = details.summary.status != AgreementStatus::Offered;
    let signatures = details.actions.iter().filter(|it| matches!(it.kind, ActionKind::Accept | ActionKind::Consent));
    let signatures = Vec::from_iter(signatures.filter(|it| args.hash.is_none() || it.offer_hash == args.hash));
    let action = match signatures[..] {
        [only] => only,
        [] => return Err(nothing_to_accept(&account, &details, args.hash)),
        _ => {
            for it in &signatures {
                Report::default()
                    .field("hash", &format!("{}: {}", it.offer_hash.unwrap_or_default(), it.label))
                    .print();
            }
            let reason = "is required, because several amendments wait for you; choose one of those above".into();
            return Err(CliError::Setting { setting: "hash", reason });
        }
    };

    let hash = action.offer_hash.unwrap_or_default();
    let review = review_of(&account, id, Some(hash), &args.review).await?;
    let transactions = approved(review, &args.review)?.transactions;
    if is_amendment && args.step.yes && args.hash.is_none() {
        let reason = format!("is required with --yes, because a proposal can be replaced; the one above is {hash}");
        return Err(CliError::Setting { setting: "hash", reason });
    }

    steps::sign(&account, &transactions, args.step.yes).await?;
    if is_amendment {
        print_amendment(&account, id, hash, &action.waits_for).await;
    } else {
        Report::default().field("accepted", &format!("agreement {id}")).awaited(&action.waits_for).print();
        print_next_step(&account.node, id).await;
    }
    Ok(())
}

fn nothing_to_accept(account: &Account, details: &AgreementDetails, hash: Option<B256>) -> CliError {
    let address = account.address();
    let problem = match hash {
        Some(hash) => format!("{hash} does not wait for {address}, or has expired or is no longer pending"),
        None => format!("agreement {} needs no acceptance from {address}", details.summary.id),
    };
    let is_party = [&details.summary.supplier, &details.summary.customer].iter().any(|it| it.address == address);
    let hint = if is_party { "" } else { " A colleague needs a mandate that covers the whole agreement." };
    CliError::Call { reason: format!("{problem}. {}{hint}", details.next_step) }
}

/// Prints whether a signed amendment is in force, or else for whom it waits. Others may have signed in the meantime,
/// so `expected` counts only if the node does not respond.
pub(super) async fn print_amendment(account: &Account, agreement: u64, hash: B256, expected: &[NamedAccount]) {
    let known = details(&account.node, agreement, None).await.map(|it| it.amendments).unwrap_or_default();
    let found = known.iter().find(|it| it.offer_hash == hash);
    let mut report = Report::default();
    match found.and_then(|it| it.version) {
        Some(version) => report.field("done", &format!("amendment {version} of agreement {agreement} is in force")),
        None => report
            .field("signed", &format!("an amendment of agreement {agreement}, which is not in force yet"))
            .awaited(found.map_or(expected, |it| &it.awaited)),
    };
    report.print();
    print_next_step(&account.node, agreement).await;
}

async fn review_of(
    account: &Account,
    agreement: u64,
    offer_hash: Option<B256>,
    options: &ReviewOptions,
) -> Result<AgreementReview, CliError> {
    let query =
        ReviewRequest { agreement, offer_hash, account: account.address(), overrides: options.overrides.clone() };
    request(&account.node, "pervade_reviewAgreement", &query).await
}

/// Prints a review, and fails unless it approves.
pub(super) fn approved(review: AgreementReview, options: &ReviewOptions) -> Result<AgreementReview, CliError> {
    Report::default().review(&review, options.details).print();
    if review.is_approved {
        return Ok(review);
    }
    let codes = |severity| {
        let findings = review.findings.iter().filter(|finding| finding.severity == severity);
        let mut codes: Vec<_> = findings.map(|finding| finding.code.as_str()).collect();
        codes.sort_unstable();
        codes.dedup();
        codes.join(",")
    };
    let errors = codes(FindingSeverity::Error);
    let risks = codes(FindingSeverity::Override);
    let reason = if errors.is_empty() {
        format!("nothing was signed. If you accept each risk above, pass --override {risks}")
    } else {
        format!("nothing was signed, because of the errors above ({errors})")
    };
    Err(CliError::Call { reason })
}
