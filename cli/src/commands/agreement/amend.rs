//! `pervade agreement amend`, and `replace`, `correct` and `end`, which write the same amendment file from flags.
use super::{
    offer::{ReviewOptions, approved, print_amendment},
    offer_file::read_with_companies,
    parse_index, request,
    steps::{self, StepArgs},
};
use crate::{CliError, account::Account};
use alloy_primitives::B256;
use clap::{ArgGroup, Args};
use pervade_rpc_types::{
    ActionKind, AmendmentFile, AmendmentRequest, ItemChoice, OfferSource, SourceReplacement, parse_as_written,
};
use serde_json::{Map, Value};
use std::path::PathBuf;

/// What every proposal of an amendment takes.
#[derive(Debug, Args)]
pub struct ProposalArgs {
    /// The agreement and the party.
    #[command(flatten)]
    pub step: StepArgs,
    /// Reason, for the other party. It is as visible as the prices
    #[arg(long, value_name = "TEXT")]
    pub reason: Option<String>,
    /// Last time to sign, such as +3d [default: in 14 days, at an earlier end, or in 15 minutes if that is over]
    #[arg(long, value_name = "TIME")]
    pub expiry: Option<String>,
    /// The review.
    #[command(flatten)]
    pub review: ReviewOptions,
}

/// Arguments of `pervade agreement amend`.
#[derive(Debug, Args)]
pub struct AmendArgs {
    /// The agreement and the party.
    #[command(flatten)]
    pub proposal: ProposalArgs,
    /// Amendment file (JSON). The flags add to it
    #[arg(value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Time at which parameters and items change, in the agreement's time zone [default: now]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub from: Option<String>,
    /// New value of a parameter, such as registers.0.prices.0.value=0.36. Repeat it for several
    #[arg(long = "set", value_name = "PATH=VALUE", value_parser = parse_setting)]
    pub settings: Vec<Setting>,
    /// Name or number of an item to which --set applies [default: all]
    #[arg(long = "item", value_name = "ITEM", value_parser = parse_item)]
    pub items: Vec<ItemChoice>,
    /// Name or number of an item that is no longer billed
    #[arg(long, value_name = "ITEM", value_parser = parse_item)]
    pub remove: Vec<ItemChoice>,
    /// New total number of periods
    #[arg(long, value_name = "COUNT")]
    pub periods: Option<u32>,
    /// New arbiter: a member, an account, or `validators`
    #[arg(long, value_name = "ACCOUNT")]
    pub arbiter: Option<String>,
    /// New referee: a member, an account, or `none`
    #[arg(long, value_name = "ACCOUNT")]
    pub referee: Option<String>,
}

/// Arguments of `pervade agreement replace`.
#[derive(Debug, Args)]
pub struct ReplaceArgs {
    /// The agreement and the party.
    #[command(flatten)]
    pub proposal: ProposalArgs,
    /// ID of the new device, or of the same one if it has a new key or mapping
    #[arg(value_name = "DEVICE")]
    pub device: String,
    /// Time of the change, such as 2026-10-01T12:00
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub from: String,
    /// Name or number of the item [default: the only one]
    #[arg(long, value_name = "ITEM", value_parser = parse_item)]
    pub item: Option<ItemChoice>,
    /// Number of the item's source. Repeat it for several [default: 1, and the next one for each further --last]
    #[arg(long = "source", value_name = "NUMBER", value_parser = parse_index)]
    pub sources: Vec<u32>,
    /// Property of the new device [default: that of the source]
    #[arg(long, value_name = "NAME")]
    pub property: Option<String>,
    /// Subject of the readings, such as a channel of the new device [default: that of the source]
    #[arg(long, value_name = "NAME")]
    pub subject: Option<String>,
    /// ID of the mapping [default: the one that the device uses]
    #[arg(long, value_name = "ID")]
    pub mapping: Option<B256>,
    /// Last value of the old counter, in the unit of its readings. Repeat it for each register
    #[arg(long, value_name = "VALUE", requires = "first")]
    pub last: Vec<String>,
    /// First value of the new counter
    #[arg(long, value_name = "VALUE", requires = "last")]
    pub first: Vec<String>,
}

/// Arguments of `pervade agreement correct`.
#[derive(Debug, Args)]
pub struct CorrectArgs {
    /// The agreement and the party.
    #[command(flatten)]
    pub proposal: ProposalArgs,
    /// Number of the settled period
    #[arg(long, value_name = "NUMBER", value_parser = parse_index, required_unless_present_any = ["fee", "readings"])]
    pub period: Option<u32>,
    /// Correct a fee. Once the last period is settled, correct that period instead
    #[arg(long, conflicts_with = "period")]
    pub fee: bool,
    /// Difference to the bill. A negative one, such as -12.50, gives a credit note
    #[arg(long, value_name = "AMOUNT", allow_negative_numbers = true, required_unless_present = "readings")]
    pub amount: Option<String>,
    /// Number of a correction of readings, from which the node works out the amount and the period
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["fee", "amount"])]
    pub readings: Option<u64>,
    /// Payee whose bill is wrong [default: the only one, or else the supplier]
    #[arg(long, value_name = "ACCOUNT")]
    pub payee: Option<String>,
}

/// Arguments of `pervade agreement end`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("consent").args(["at", "cancel"]))]
pub struct EndArgs {
    /// The agreement and the party.
    #[command(flatten)]
    pub proposal: ProposalArgs,
    /// Propose to end at this time, which can be within a period or extend the last one [default: give notice, which needs no consent]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub at: Option<String>,
    /// Propose to cancel the agreement, so that no period is billed
    #[arg(long)]
    pub cancel: bool,
    /// What the customer pays for that. It is negative if the supplier pays
    #[arg(long, value_name = "AMOUNT", requires = "consent", allow_negative_numbers = true)]
    pub fee: Option<String>,
}

/// The new value of one parameter.
#[derive(Debug, Clone)]
pub struct Setting {
    path: Vec<String>,
    value: Value,
}

/// Parses `PATH=VALUE`. A number stays a string, so that nothing rounds it.
fn parse_setting(text: &str) -> Result<Setting, &'static str> {
    let (path, value) = text.split_once('=').ok_or("write it as standingCharge=11.00")?;
    let path = Vec::from_iter(path.split('.').map(str::to_owned));
    if path.iter().any(String::is_empty) {
        return Err("write the path as registers.0.prices.0.value");
    }
    let json = parse_as_written(value).ok().filter(|json| !json.is_number());
    Ok(Setting { path, value: json.unwrap_or_else(|| value.into()) })
}

impl Setting {
    fn apply(&self, parameters: &mut Map<String, Value>) -> Result<(), CliError> {
        let mut all = Value::Object(std::mem::take(parameters));
        let mut target = &mut all;
        for name in &self.path {
            if target.is_null() {
                *target = Value::Object(Map::new());
            }
            let member = match target {
                Value::Object(members) => Some(members.entry(name).or_insert(Value::Null)),
                Value::Array(elements) => name.parse().ok().and_then(|index: usize| elements.get_mut(index)),
                _ => None,
            };
            let reason = || format!("{} conflicts with the file or another --set", self.path.join("."));
            target = member.ok_or_else(|| CliError::Setting { setting: "set", reason: reason() })?;
        }
        *target = self.value.clone();
        if let Value::Object(members) = all {
            *parameters = members;
        }
        Ok(())
    }
}

fn parse_item(text: &str) -> Result<ItemChoice, &'static str> {
    if text.parse::<u32>().is_ok() {
        parse_index(text).map(ItemChoice::Index)
    } else {
        Ok(ItemChoice::Name(text.into()))
    }
}

pub(super) async fn amend(args: &AmendArgs) -> Result<(), CliError> {
    let mut file: AmendmentFile = args.file.as_deref().map(read_with_companies).transpose()?.unwrap_or_default();
    for setting in &args.settings {
        setting.apply(&mut file.parameters)?;
    }
    file.from = args.from.clone().or(file.from);
    file.items.extend(args.items.iter().cloned());
    file.remove.extend(args.remove.iter().cloned());
    file.periods = args.periods.or(file.periods);
    file.arbiter = args.arbiter.clone().or(file.arbiter);
    file.referee = args.referee.clone().or(file.referee);
    propose(&args.proposal, file).await
}

pub(super) async fn replace(args: &ReplaceArgs) -> Result<(), CliError> {
    let count = args.sources.len().max(args.last.len()).max(1);
    let lengths = [("source", args.sources.len()), ("last", args.last.len()), ("first", args.first.len())];
    if let Some((setting, _)) = lengths.into_iter().find(|(_, length)| ![0, count].contains(length)) {
        return Err(CliError::Setting { setting, reason: format!("give it once for each of the {count} sources") });
    }
    let to = OfferSource {
        device: Some(args.device.clone()),
        property: args.property.clone(),
        subject: args.subject.clone(),
        mapping: args.mapping,
        ..Default::default()
    };
    let replacement = |index: usize| SourceReplacement {
        item: args.item.clone(),
        source: args.sources.get(index).copied().unwrap_or(index as u32),
        to: to.clone(),
        last_value: args.last.get(index).cloned(),
        first_value: args.first.get(index).cloned(),
    };
    let replace = (0..count).map(replacement).collect();
    propose(&args.proposal, AmendmentFile { from: Some(args.from.clone()), replace, ..Default::default() }).await
}

pub(super) async fn correct(args: &CorrectArgs) -> Result<(), CliError> {
    let amount = args.amount.clone();
    let file = AmendmentFile {
        corrects: args.period,
        amount,
        readings: args.readings,
        payee: args.payee.clone(),
        ..Default::default()
    };
    propose(&args.proposal, file).await
}

pub(super) async fn end(args: &EndArgs) -> Result<(), CliError> {
    let proposal = &args.proposal;
    if args.at.is_some() || args.cancel {
        let file =
            AmendmentFile { end: args.at.clone(), cancel: args.cancel, amount: args.fee.clone(), ..Default::default() };
        return propose(proposal, file).await;
    }
    if proposal.reason.is_some() || proposal.expiry.is_some() {
        let reason = "a notice has no reason and no expiry; to propose an end, pass --at or --cancel".into();
        return Err(CliError::Call { reason });
    }
    let step = &proposal.step;
    steps::take(&Account::open(&step.party.account).await?, step.request(ActionKind::GiveNotice), step.yes).await
}

/// Has the node draft and review an amendment, and proposes exactly that one.
async fn propose(args: &ProposalArgs, mut amendment: AmendmentFile) -> Result<(), CliError> {
    amendment.reason = args.reason.clone().or(amendment.reason);
    amendment.expiry = args.expiry.clone().or(amendment.expiry);
    let agreement = args.step.party.agreement;
    let account = Account::open(&args.step.party.account).await?;
    let overrides = args.review.overrides.clone();
    let draft = AmendmentRequest { agreement, account: account.address(), amendment, overrides };
    let review = approved(request(&account.node, "pervade_draftAmendment", &draft).await?, &args.review)?;
    steps::sign(&account, &review.transactions, args.step.yes).await?;
    print_amendment(&account, agreement, review.offer_hash, &review.awaited).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn settings_build_nested_parameters_and_keep_numbers_exact() {
        let mut parameters = Map::new();
        for text in ["registers.0.prices.1.value=0.30000000000000001", "registers.0.isCredit=true", "handover=a=b"] {
            parse_setting(text).unwrap().apply(&mut parameters).unwrap();
        }
        let register = json!({"prices": {"1": {"value": "0.30000000000000001"}}, "isCredit": true});
        assert_eq!(json!(parameters), json!({"registers": {"0": register}, "handover": "a=b"}));
        assert!(parse_setting("handover.text=x").unwrap().apply(&mut parameters).is_err());
        assert!(parse_setting("price").is_err() && parse_setting("a..b=1").is_err());
    }
}
