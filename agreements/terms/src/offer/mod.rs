//! Turns an offer file into an offer and its annex. `docs/reference/offer-files.md` describes the file.
pub mod calendar;
mod chain;
mod consumption;
mod drafter;
pub(crate) mod gaps;
mod items;
mod offline;
pub(crate) mod rehearsal;
pub(crate) mod sharing;
mod sources;
mod subjects;
pub(crate) mod timeline;
mod tolerance;

pub use chain::{Chain, Device, MappingDocument, Report, bundled_models};
pub use drafter::{DraftedItem, Drafter};
pub use gaps::{bearer, gap_bearer};
pub use items::{ItemTerms, empty_item};
pub use offline::{OfflineItem, bill_csv};
pub use sharing::DeviceList;
pub(crate) use sharing::FIRST_STREAMS_MAX;
pub use sources::resolve_source;
pub(crate) use sources::{last_segment, properties_of};

use crate::{
    money::{Currency, parse_percent},
    parameters::{TemplateKind, is_check},
    say, templates,
    view::visible,
};
use alloy_primitives::{Address, B256, Bytes, FixedBytes};
use calendar::{DAY, HOUR, MINUTE, parse_duration, parse_time};
use items::Plan;
use jiff::tz::TimeZone;
use pervade_billing::Terms;
use pervade_contracts::agreements::{
    Annex, Bearer, ITEMS_MAX, Money, Offer, PAYEES_MAX, PERIODS_MAX, THINGS_MAX, Timing,
};
use pervade_rpc_types::{
    CustomTerms, InvoiceSettings, OfferFile, OfferItem, Part, Phrase, ProvedDevice, Sentence, TermsChoice, sentence,
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, error::Error};

/// The longest title or order reference.
pub const TITLE_CHARS_MAX: usize = 200;
/// The longest deadline or margin that the contract accepts, in seconds.
const DURATION_MAX: u64 = 366 * DAY;
/// The longest time for which the contract lets an offer stay open, in seconds.
const OFFER_DURATION_MAX: u64 = 60 * DAY;
/// The time that people need to sign, for which a proposal stays open by default if it takes effect at once.
pub const SIGNING_SECONDS: u64 = 15 * MINUTE;

/// The reason why an offer cannot be drafted or reviewed.
#[derive(Debug, thiserror::Error)]
pub enum OfferError {
    /// A field is wrong.
    #[error("{}", say::fault(.field, .reason))]
    Invalid {
        /// The path in the offer file.
        field: String,
        /// The problem and its fix.
        reason: Sentence,
    },
    /// The [`Chain`] has failed.
    #[error(transparent)]
    Chain(Box<dyn Error + Send + Sync>),
}

pub(crate) fn invalid(field: &str, reason: impl Phrase) -> OfferError {
    OfferError::Invalid { field: field.to_owned(), reason: Sentence::from(&reason) }
}

/// Attributes an error to a field.
pub(crate) trait At<T> {
    fn at(self, field: &str) -> Result<T, OfferError>;
}

impl<T, E: ToString> At<T> for Result<T, E> {
    fn at(self, field: &str) -> Result<T, OfferError> {
        self.map_err(|reason| invalid(field, reason.to_string()))
    }
}

impl OfferError {
    pub(crate) fn inside(self, prefix: &str) -> Self {
        match self {
            Self::Invalid { field, reason } => Self::Invalid { field: format!("{prefix}{field}"), reason },
            other => other,
        }
    }
}

/// Returns the example offer file of a template.
pub fn example(template: &str) -> Option<&'static str> {
    match template {
        "cold-chain" => Some(include_str!("../../../../contracts/terms/offers/cold-chain.json")),
        "metered" => Some(include_str!("../../../../contracts/terms/offers/metered.json")),
        "availability" => Some(include_str!("../../../../contracts/terms/offers/availability.json")),
        "index-insurance" => Some(include_str!("../../../../contracts/terms/offers/index-insurance.json")),
        _ => None,
    }
}

/// The details of an annex: what people and invoices need, but no bill depends on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Description {
    /// The name for lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// The customer's order number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order_reference: Option<String>,
    /// A valid IANA time zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// The length of a period as the offer file states it, such as `1 month`, by which further ones can be appended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub period: Option<String>,
    /// The ABI and the units of custom terms, as their author states them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub terms: Option<CustomTerms>,
    /// The details of invoices.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub invoice: Option<InvoiceSettings>,
    /// What proves the IDs of the private devices that the offer mentions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub devices: Vec<ProvedDevice>,
    /// Why the amendment that has brought these details was made, as its author says.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The lump sums of a confidential amendment per payee, as decimal numbers of the currency's smallest unit.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lump_sums: Vec<String>,
}

impl Description {
    /// Parses the details of an annex. Malformed details say nothing, in the review as on an invoice.
    pub fn parse(details: &[u8]) -> Self {
        let stated: Self = serde_json::from_slice(details).unwrap_or_default();
        let short = |text: String| visible(&text.chars().take(TITLE_CHARS_MAX).collect::<String>());
        Self {
            title: stated.title.map(short),
            order_reference: stated.order_reference.map(short),
            reason: stated.reason.map(short),
            time_zone: stated.time_zone.filter(|name| calendar::time_zone(Some(name)).is_ok()),
            ..stated
        }
    }

    /// Returns the time zone, or UTC.
    pub fn zone(&self) -> TimeZone {
        calendar::time_zone(self.time_zone.as_deref()).unwrap_or(TimeZone::UTC)
    }

    /// Returns what each payee gets once by an amendment with these details. Malformed amounts are none.
    pub fn lump_sums_of(&self, offer: &Offer) -> Vec<i128> {
        if !(offer.isConfidential && offer.is_amendment()) {
            return offer.amendment.lumpSums.clone();
        }
        let parse = |text: &String| text.parse::<i128>().ok().filter(|amount| amount.unsigned_abs() >> 120 == 0);
        let amounts = self.lump_sums.iter().map(parse).collect::<Option<Vec<_>>>();
        amounts.filter(|all| all.len() == offer.payees.len()).unwrap_or_default()
    }

    fn of(file: &OfferFile) -> Result<Self, OfferError> {
        for (field, text) in [("title", &file.title), ("orderReference", &file.order_reference)] {
            if text.as_ref().is_some_and(|text| text.chars().count() > TITLE_CHARS_MAX) {
                return Err(invalid(field, format!("use at most {TITLE_CHARS_MAX} characters")));
            }
        }
        let rate = file.invoice.as_ref().and_then(|it| it.vat_percent.as_deref());
        rate.map(parse_percent).transpose().at("invoice.vatPercent")?;
        let terms = custom(&file.terms).map(|it| CustomTerms {
            abi: it.abi.iter().filter(|entry| is_check(entry)).cloned().collect(),
            units: it.units.clone(),
            ..CustomTerms::default()
        });
        let title = file.title.clone();
        let order_reference = file.order_reference.clone();
        let time_zone = file.time_zone.clone();
        let invoice = file.invoice.clone();
        let period = Some(file.period.clone());
        Ok(Self { title, order_reference, time_zone, period, terms, invoice, ..Self::default() })
    }
}

fn custom(choice: &TermsChoice) -> Option<&CustomTerms> {
    if let TermsChoice::Custom(custom) = choice { Some(custom) } else { None }
}

/// Returns the code that deploys the terms of an offer file.
///
/// # Errors
/// Returns an error for an unknown template, and for custom terms without `bytecode`.
pub fn creation_code(choice: &TermsChoice) -> Result<Bytes, OfferError> {
    match choice {
        TermsChoice::Template(name) => templates::by_name(name).map(|it| it.creation_code.clone()).ok_or_else(|| {
            let names: Vec<_> = templates::all().iter().map(|it| it.name).collect();
            invalid("terms", format!("{name:?} is none of the templates {}", names.join(", ")))
        }),
        TermsChoice::Custom(custom) => custom.bytecode.clone().ok_or("give the compiled code").at("terms.bytecode"),
    }
}

/// An offer that is not on chain yet.
#[derive(Debug, Clone)]
pub struct Draft {
    /// The offer. The caller still sets the address of the terms and the arbitration deposit.
    pub offer: Offer,
    /// The items.
    pub annex: Annex,
}

impl Draft {
    /// Drafts everything but the accounts, which is enough to bill. A token's `currency` comes from its contract.
    ///
    /// # Errors
    /// Returns an error that names the wrong field.
    pub fn new(chain: &dyn Chain, file: &OfferFile, terms: &Terms, currency: &Currency) -> Result<Self, OfferError> {
        if file.items.len() > ITEMS_MAX {
            return Err(invalid("items", format!("an offer has at most {ITEMS_MAX} items; split the agreement")));
        }

        let drafter = Drafter::new(chain, file, terms, currency, boundaries(file, chain.now())?)?;
        let plan = &drafter.plan;

        let mut items = Vec::new();
        let mut things = BTreeSet::new();
        let mut streams = BTreeSet::new();
        let mut readings = 0u64;
        let mut margin = 0;
        let mut add = |given: &OfferItem| {
            let drafted = drafter.item(given)?;
            for device in &drafted.devices {
                if device.is_private {
                    streams.insert((device.thing, device.tag));
                } else {
                    things.insert((true, device.thing));
                    things.extend(device.fleet.map(|fleet| (false, fleet)));
                }
            }
            readings = readings.saturating_add(drafted.readings);
            margin = drafted.margin.max(margin);
            items.push(drafted.item);
            chain.check_time()
        };

        if file.items.is_empty() {
            add(&OfferItem::default())?;
        }
        for (index, given) in file.items.iter().enumerate() {
            add(given).map_err(|error| error.inside(&format!("items[{index}].")))?;
        }

        // Amounts give private readings away: a meter's daily bill shows the day on which nobody was home.
        let is_on_account = Currency::iso(&file.currency).is_some();
        let is_confidential = file.confidential.unwrap_or(is_on_account && !streams.is_empty());

        // `seal` fills in the accounts and the commitment to the annex.
        let details = serde_json::to_string(&Description::of(file)?).at("title")?;
        let annex = Annex { salt: B256::ZERO, details, items };
        let mut offer = Offer {
            payees: vec![Address::ZERO],
            termsHash: terms.code_hash(),
            itemCount: annex.items.len() as u32,
            maxReadings: readings,
            // Fleets come first, because they stand for the devices that do not fit.
            things: things.into_iter().map(|(_, thing)| thing).take(THINGS_MAX).collect(),
            streams: sharing::first_entries(streams, terms.rules())?,
            isConfidential: is_confidential,
            timing: timing(plan, chain.now(), margin)?,
            money: money(plan, &annex, is_confidential)?,
            ..Offer::default()
        };
        sharing::update_lists(&mut offer, &annex, "items")?;

        let mut draft = Self { offer, annex };
        if plan.schema.kind == Some(TemplateKind::Metered) {
            consumption::assume(chain, plan, &mut draft)?;
            if file.tolerance.is_none() {
                tolerance::fit(chain, plan, &mut draft)?;
            }
        }
        Ok(draft)
    }

    /// Proves the IDs of private devices to the other party, which may not read them before it accepts. An erasure
    /// reaches an annex only after the end, so this covers only the IDs that the title or the name of an item has anyway.
    ///
    /// # Errors
    /// Returns an error that names the wrong field.
    pub fn disclose(&mut self, file: &OfferFile, mut devices: Vec<ProvedDevice>) -> Result<(), OfferError> {
        let texts = || file.title.iter().chain(self.annex.items.iter().map(|it| &it.name));
        devices.retain(|it| texts().flat_map(|text| text.split([' ', ',', '(', ')'])).any(|word| word == it.id));
        self.annex.details = serde_json::to_string(&Description { devices, ..Description::of(file)? }).at("sources")?;
        Ok(())
    }

    /// Adds the accounts, commits the offer to the annex, and returns the encoded annex. `by` is the proposing party,
    /// and `salt` must be random.
    ///
    /// # Errors
    /// Returns an error that names the wrong field.
    pub fn seal(
        &mut self,
        chain: &dyn Chain,
        file: &OfferFile,
        by: Address,
        salt: B256,
    ) -> Result<Vec<u8>, OfferError> {
        let account = |field: &str, name: &str| account(chain, field, name);
        let Self { offer, annex } = self;
        offer.supplier = account("supplier", &file.supplier)?;
        offer.customer = account("customer", &file.customer)?;
        let parties = [offer.supplier, offer.customer];
        if !parties.contains(&by) || offer.supplier == offer.customer {
            return Err(invalid(
                "supplier",
                format!("the two parties must differ, and the signer {by} must be one, or have a mandate of one"),
            ));
        }
        let neutral = |field: &str, name: Option<&str>| match name.map(|name| account(field, name)).transpose()? {
            Some(found) if parties.contains(&found) => Err(invalid(field, "name an account that is no party")),
            found => Ok(found.unwrap_or_default()),
        };

        offer.arbiter = neutral("arbiter", file.arbiter.as_deref().filter(|name| *name != "validators"))?;
        offer.referee = neutral("referee", file.referee.as_deref())?;
        offer.proposer = by;
        check_arbiter(chain, offer)?;
        // Only an escrow gets here. A trial publishes nothing, and so needs no such choice.
        if !offer.streams.is_empty() && !offer.isConfidential && file.confidential.is_none() {
            let reason = "an escrow shows every member its amounts, which give the private readings away; use a \
                          currency such as EUR, or set \"confidential\": false to publish the amounts";
            return Err(invalid("confidential", reason));
        }

        // Items refer to their payees by position, so each account is listed once.
        offer.payees.clear();
        for (index, item) in annex.items.iter_mut().enumerate() {
            let field = format!("items[{index}].payee");
            let name = file.items.get(index).and_then(|it| it.payee.as_ref());
            let payee = name.map_or(Ok(offer.supplier), |name| account(&field, name))?;
            let position = offer.payees.iter().position(|it| *it == payee).unwrap_or(offer.payees.len());
            if position == PAYEES_MAX {
                return Err(invalid(&field, format!("an offer has at most {PAYEES_MAX} payees; split the agreement")));
            } else if position == offer.payees.len() {
                offer.payees.push(payee);
            }
            item.payee = position as u16;
        }

        if gaps::stated(file, offer.termsHash).is_none() {
            offer.money.gapBearer = bearer(gaps::by_custody(chain, offer, annex)?);
        }
        if file.gap_cap.is_some() && offer.money.gapBearer == Bearer::Neither {
            return Err(invalid(
                "gapCap",
                sentence!(
                    "it limits the loss of the party that bears gaps, so also set {}",
                    Part::field("gapsBorneBy")
                ),
            ));
        }

        annex.salt = if offer.is_public() { B256::ZERO } else { salt };
        let encoded = annex.encode().at("items")?;
        (offer.annexRoot, offer.annexBytes) = (annex.root(), if offer.is_public() { encoded.len() as u32 } else { 0 });
        annex.check(offer).at("items").map(|()| encoded)
    }
}

/// Refuses an offer that the contract would refuse, because only a member's node can read private evidence.
pub(crate) fn check_arbiter(chain: &dyn Chain, offer: &Offer) -> Result<(), OfferError> {
    if offer.is_public() || (!offer.arbiter.is_zero() && chain.member(offer.arbiter)?.is_some()) {
        return Ok(());
    }
    Err(invalid("arbiter", "a private or confidential agreement needs a member as its arbiter; name a third member"))
}

/// Returns the account that a field names by its address or by its member.
pub(crate) fn account(chain: &dyn Chain, field: &str, name: &str) -> Result<Address, OfferError> {
    let found = chain.account(name)?.filter(|it| !it.is_zero());
    found.ok_or_else(|| invalid(field, format!("{name:?} is neither an address nor the name of a member")))
}

/// Parses a deadline or a margin into seconds.
pub(crate) fn duration(field: &str, text: Option<&str>, default: u64) -> Result<u32, OfferError> {
    Some(duration_or_zero(field, text, default)?).filter(|seconds| *seconds > 0).ok_or("use 1s to 366d").at(field)
}

fn duration_or_zero(field: &str, text: Option<&str>, default: u64) -> Result<u32, OfferError> {
    let seconds = text.map(parse_duration).transpose().at(field)?.map_or(default.min(DURATION_MAX), i64::cast_unsigned);
    (seconds <= DURATION_MAX).then_some(seconds as u32).ok_or("use a time of at most 366d").at(field)
}

/// Returns the default expiry of a proposal that takes effect at a Unix second: that time, within 30 days.
///
/// Whoever signs later knows what has happened since, so a time that is over leaves only the time to sign.
pub(crate) fn default_expiry(time: u64, now: u64) -> u64 {
    if time > now { time.min(now + OFFER_DURATION_MAX / 2) } else { now + SIGNING_SECONDS }
}

/// Parses the last time to sign. Without a text, that is the [`default_expiry`] for the time `default`.
pub(crate) fn expiry(text: Option<&str>, zone: &TimeZone, now: u64, default: u64) -> Result<u64, OfferError> {
    let stated = text.map(|it| parse_time(it, zone, now)).transpose().at("expiry")?;
    if stated.is_some_and(|time| time > now + OFFER_DURATION_MAX) {
        return Err(invalid("expiry", "use a time within 60 days"));
    }
    Ok(stated.unwrap_or(default_expiry(default, now)))
}

/// Returns the start of an offer file, and the end of each period.
fn boundaries(file: &OfferFile, now: u64) -> Result<Vec<u64>, OfferError> {
    let zone = calendar::time_zone(file.time_zone.as_deref()).at("timeZone")?;
    let start = parse_time(file.start.as_deref().unwrap_or("now"), &zone, now).at("start")?;
    let count = file.periods.unwrap_or(1);
    if !(1..=PERIODS_MAX).contains(&(count as usize)) {
        return Err(invalid("periods", format!("use 1 to {PERIODS_MAX}")));
    }
    calendar::boundaries(start, &file.period, count, &zone).at("period")
}

/// Refuses a time such as `3m` if a period has a month or more, because its author probably means months.
fn check_months(plan: &Plan<'_>) -> Result<(), OfferError> {
    if plan.boundaries[1] - plan.boundaries[0] < 27 * DAY {
        return Ok(());
    }
    let file = plan.file;
    let times =
        [("minimumTerm", &file.minimum_term), ("notice", &file.notice), ("correctionTime", &file.correction_time)];
    for (field, text) in times {
        let count = text.as_deref().and_then(|it| it.strip_suffix('m')?.trim().parse::<u64>().ok());
        if let Some(count) = count.filter(|count| *count > 0) {
            let reason = format!("{count}m means minutes; write months as days, such as 90d, or minutes as {count}min");
            return Err(invalid(field, reason));
        }
    }
    Ok(())
}

fn timing(plan: &Plan<'_>, now: u64, margin: u32) -> Result<Timing, OfferError> {
    check_months(plan)?;
    let file = plan.file;
    let span = plan.span();
    let term = file.minimum_term.as_deref().map(|it| calendar::boundaries(*span.start(), it, 1, &plan.zone));
    let minimum_end = term.transpose().at("minimumTerm")?.map_or(0, |times| times[1]);
    if minimum_end > *span.end() {
        return Err(invalid("minimumTerm", "it is longer than the agreement; shorten it, or raise periods"));
    }
    Ok(Timing {
        expiry: expiry(file.expiry.as_deref(), &plan.zone, now, *span.start())?,
        boundaries: plan.boundaries.clone(),
        earlyEnd: 0,
        minimumEnd: minimum_end,
        noticeSeconds: duration_or_zero("notice", file.notice.as_deref(), 0)?,
        marginSeconds: margin,
        waitingSeconds: duration("waitingTime", file.waiting_time.as_deref(), 4 * DAY)?,
        responseSeconds: duration("responseTime", file.response_time.as_deref(), HOUR)?,
        rulingSeconds: duration("rulingTime", file.ruling_time.as_deref(), 30 * DAY)?,
        correctionSeconds: duration_or_zero("correctionTime", file.correction_time.as_deref(), 365 * DAY)?,
    })
}

fn money(plan: &Plan<'_>, annex: &Annex, is_confidential: bool) -> Result<Money, OfferError> {
    let file = plan.file;
    let iso = Currency::iso(&file.currency).map(|it| FixedBytes::from_slice(it.code.as_bytes()));
    if is_confidential && iso.is_none() {
        return Err(invalid("currency", "a confidential agreement is on account, so use a code such as EUR"));
    }
    let public = |amount| if is_confidential { 0 } else { amount };
    Ok(Money {
        token: file.currency.parse().unwrap_or_default(),
        currency: iso.unwrap_or_default(),
        maxCharge: public(annex.max_charge()),
        maxCredit: public(annex.max_credit()),
        gapBearer: bearer(gaps::stated(file, plan.terms.code_hash()).unwrap_or_default()),
        arbitrationDeposit: 0,
    })
}

/// Returns the currency of an offer file that names no token.
///
/// # Errors
/// Returns an error unless the name is `ether` or an ISO 4217 code.
pub fn named_currency(name: &str) -> Result<Currency, OfferError> {
    let found = Currency::iso(name).or_else(|| (name == "ether").then(Currency::ether));
    found.ok_or("use an ISO 4217 code such as EUR, ether or, on a node, a token's address").at("currency")
}
