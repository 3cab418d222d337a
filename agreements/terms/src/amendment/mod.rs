//! Turns an amendment file and the version in force into the next version. `docs/reference/amendment-files.md`
//! describes the file.
//!
//! Whatever the file does not name stays as it is, byte for byte. The contract lets the referee sign some amendments
//! for a party only if nothing else has changed, and nodes publish only the items that differ.
mod items;
mod merge;
mod schedule;
mod sharing;
#[cfg(test)]
mod tests;

use crate::{
    money::{Currency, parse_percent},
    offer::{
        self, At, Chain, Description, Device, OfferError, TITLE_CHARS_MAX, account,
        calendar::{DAY, parse_time},
        invalid,
    },
    say,
};
use alloy_primitives::{Address, B256};
use jiff::tz::TimeZone;
use pervade_billing::Terms;
use pervade_contracts::agreements::{
    AMENDMENTS_MAX, AgreementState, Amendment, Annex, Item, Offer, PAYEES_MAX, Phase, Source,
};
use pervade_rpc_types::{
    AmendmentFile, InvoiceParty, InvoiceSettings, ProvedDevice, ScheduledParameters, Sentence, sentence,
};
use pervade_rules::Rules;
use serde_json::{Map, Value, json};

/// The default time for which an amendment can be signed. A referee or a household may take that long.
const OPEN_SECONDS: u64 = 14 * DAY;
/// The longest reason.
pub const REASON_CHARS_MAX: usize = TITLE_CHARS_MAX;
/// The smallest lump sum that the contract refuses.
const LUMP_SUM_LIMIT: u128 = 1 << 120;

/// The version in force of an agreement that has started.
#[derive(Clone, Copy)]
pub struct InForce<'a> {
    /// The agreement's number.
    pub id: u64,
    /// The offer.
    pub offer: &'a Offer,
    /// The items.
    pub annex: &'a Annex,
    /// What the contract stores.
    pub state: &'a AgreementState,
    /// The code with the offer's hash.
    pub terms: &'a Terms,
    /// The currency.
    pub currency: &'a Currency,
    /// The rules of the next block, which say what the contract accepts. Bills keep those of `terms`.
    pub rules: &'a Rules,
}

/// An amendment that is not on chain yet.
pub struct AmendmentDraft<'a> {
    /// The next offer. The caller still checks the arbitration deposit.
    pub offer: Offer,
    /// The next items.
    pub annex: Annex,
    chain: &'a dyn Chain,
    file: &'a AmendmentFile,
    current: InForce<'a>,
    description: Description,
    zone: TimeZone,
    /// The members of the annex's details that change.
    details: Map<String, Value>,
    /// The devices of the sources that the amendment brings in.
    devices: Vec<Device>,
}

impl<'a> AmendmentDraft<'a> {
    /// Drafts the amendment of a party. The caller has checked that any period to correct is settled.
    ///
    /// # Errors
    /// Returns an error that names the wrong field.
    pub fn new(
        chain: &'a dyn Chain,
        current: InForce<'a>,
        file: &'a AmendmentFile,
        proposer: Address,
    ) -> Result<Self, OfferError> {
        if usize::from(current.state.version) >= AMENDMENTS_MAX {
            return Err(invalid("agreement", format!("it already has {AMENDMENTS_MAX} amendments; make a new offer")));
        }
        if current.state.maxPeriods == 0 && file.amount.is_none() {
            return Err(invalid("amount", "the agreement is canceled, so give the difference to its fee"));
        }
        if current.state.phase != Phase::Active && current.state.maxPeriods > 0 && file.corrects.is_none() {
            let reason = "it has ended, so only the bill of a period can be corrected; to change a fee, correct the \
                          last period by the difference";
            return Err(invalid("agreement", reason));
        }

        let description = Description::parse(current.annex.details.as_bytes());
        let zone = description.zone();
        let now = chain.now();
        let mut offer = current.offer.clone();
        offer.proposer = proposer;
        offer.amendment =
            Amendment { agreement: current.id, replaces: current.offer.offer_hash(), ..Amendment::default() };
        offer.timing.expiry = offer::expiry(file.expiry.as_deref(), &zone, now, now + OPEN_SECONDS)?;
        let annex = current.annex.clone();
        let mut draft =
            Self { offer, annex, chain, file, current, description, zone, details: Map::new(), devices: Vec::new() };

        draft.reschedule()?;
        draft.change_items()?;
        draft.share_sources()?;
        draft.change_bearer()?;
        draft.change_neutrals()?;
        draft.change_details()?;
        draft.add_lump_sum()?;
        Ok(draft)
    }

    /// Proves the IDs of new private devices to the other party. As in a first offer, this covers only the IDs that
    /// the annex has anyway: in the name of an item, or in the reason.
    pub fn disclose(&mut self, mut devices: Vec<ProvedDevice>) {
        let texts = || self.file.reason.iter().chain(self.annex.items.iter().map(|item| &item.name));
        let is_mentioned = |id: &str| texts().flat_map(|text| text.split([' ', ',', '(', ')'])).any(|word| word == id);
        let is_new = |id: &str| self.devices.iter().any(|device| device.id.as_deref() == Some(id));
        devices.retain(|it| is_new(&it.id) && is_mentioned(&it.id) && !self.description.devices.contains(it));
        if !devices.is_empty() {
            self.details.insert("devices".into(), json!([self.description.devices.clone(), devices].concat()));
        }
    }

    /// Commits the offer to the annex. It returns what to publish or to store, which is nothing if the annex stays.
    ///
    /// # Errors
    /// Returns an error if the amendment changes nothing, or if the annex exceeds a limit.
    pub fn seal(&mut self) -> Result<Vec<u8>, OfferError> {
        let current = self.current;
        let changes_annex = self.annex.items != current.annex.items || !self.details.is_empty();
        let mut unchanged = Offer { proposer: self.offer.proposer, ..current.offer.clone() };
        unchanged.timing.expiry = self.offer.timing.expiry;
        unchanged.amendment = Amendment { isCorrection: false, lumpSums: Vec::new(), ..self.offer.amendment.clone() };
        if !changes_annex && self.offer == unchanged {
            return Err(invalid("amendment", "it changes nothing; name a value that differs from the one in force"));
        }

        let is_appeal = self.offer.arbiter.is_zero() && !current.offer.arbiter.is_zero() && !changes_annex;
        if is_appeal && self.file.reason.is_some() {
            return Err(invalid("reason", "leave it out, so that the change can take effect without the other party"));
        }
        if !changes_annex && self.file.reason.is_none() {
            self.offer.annexBytes = 0;
            return Ok(Vec::new());
        }

        self.annex.details = self.next_details();
        let offer = &mut self.offer;
        let annex = &self.annex;
        // Nodes store the whole annex, so it must fit even if less is published.
        let whole = annex.encode().at("add")?;
        let encoded = if offer.is_public() { annex.encode_changes(current.annex).at("add")? } else { whole };
        offer.itemCount = annex.items.len() as u32;
        offer.annexRoot = annex.root();
        offer.annexBytes = if offer.is_public() { encoded.len() as u32 } else { 0 };
        if !offer.isConfidential {
            offer.money.maxCharge = annex.max_charge();
            offer.money.maxCredit = annex.max_credit();
        }
        annex.check(offer).at("items").map(|()| encoded)
    }

    /// Returns the details with the changed members, and without those that belong to the previous amendment.
    fn next_details(&self) -> String {
        let mut details: Map<String, Value> = serde_json::from_str(&self.current.annex.details).unwrap_or_default();
        details.remove("reason");
        details.remove("lumpSums");
        details.extend(self.details.clone());
        details.extend(self.file.reason.clone().map(|reason| ("reason".to_owned(), reason.into())));
        // A reason and lump sums count only in a new annex, so two equal corrections in a row must differ.
        details.insert("version".into(), (self.current.state.version + 1).into());
        Value::Object(details).to_string()
    }

    fn change_bearer(&mut self) -> Result<(), OfferError> {
        let Some(bearer) = self.file.gaps_borne_by.map(offer::bearer) else { return Ok(()) };
        if bearer != self.offer.money.gapBearer {
            self.offer.money.gapBearer = bearer;
            let time = self.undecided_start("gapsBorneBy")?;
            self.changes_bills_after(time);
        }
        Ok(())
    }

    fn change_neutrals(&mut self) -> Result<(), OfferError> {
        let parties = [self.offer.supplier, self.offer.customer];
        let chain = self.chain;
        let neutral = |field: &str, name: &str, nobody: &str| {
            let found = if name == nobody { Address::ZERO } else { account(chain, field, name)? };
            if parties.contains(&found) { Err(invalid(field, "name an account that is no party")) } else { Ok(found) }
        };
        if let Some(name) = &self.file.arbiter {
            self.offer.arbiter = neutral("arbiter", name, "validators")?;
        }
        if let Some(name) = &self.file.referee {
            self.offer.referee = neutral("referee", name, "none")?;
        }
        offer::check_arbiter(chain, &self.offer)
    }

    fn change_details(&mut self) -> Result<(), OfferError> {
        let file = self.file;
        let known = &self.description;
        if file.reason.as_ref().is_some_and(|reason| reason.chars().count() > REASON_CHARS_MAX) {
            return Err(invalid("reason", format!("use at most {REASON_CHARS_MAX} characters")));
        }
        let texts =
            [("title", &file.title, &known.title), ("orderReference", &file.order_reference, &known.order_reference)];
        for (field, text, before) in texts {
            let Some(text) = text.as_ref().filter(|text| before.as_ref() != Some(*text)) else { continue };
            if text.chars().count() > TITLE_CHARS_MAX {
                return Err(invalid(field, format!("use at most {TITLE_CHARS_MAX} characters")));
            }
            self.details.insert(field.into(), json!(text));
        }
        if let Some(invoice) = file.invoice.as_ref().filter(|_| file.invoice != known.invoice) {
            invoice.vat_percent.as_deref().map(parse_percent).transpose().at("invoice.vatPercent")?;
            self.details.insert("invoice".into(), json!(invoice));
        }
        Ok(())
    }

    fn add_lump_sum(&mut self) -> Result<(), OfferError> {
        let file = self.file;
        if let Some(period) = file.corrects {
            let changes_invoice = file.invoice.is_some() || file.title.is_some() || file.order_reference.is_some();
            if file.amount.is_none() && !changes_invoice {
                return Err(invalid(
                    "amount",
                    "give the difference to the bill, or the corrected details of its invoice",
                ));
            }
            self.offer.amendment.isCorrection = true;
            self.offer.amendment.period = u16::try_from(period).at("corrects")?;
        }
        let Some(text) = &file.amount else {
            return file.payee.as_ref().map_or(Ok(()), |_| Err(invalid("payee", "it needs an amount")));
        };
        let amount = self.current.currency.parse(text).at("amount")?;
        if amount.unsigned_abs() >= LUMP_SUM_LIMIT {
            return Err(invalid("amount", format!("{text} is too large")));
        }
        if amount == 0 {
            return Ok(());
        }

        let payee = match (&file.payee, &self.offer.payees[..]) {
            (Some(name), _) => account(self.chain, "payee", name)?,
            (None, [only]) => *only,
            (None, _) => self.offer.supplier,
        };
        // A correction belongs to an invoice, which only a payee of that period has.
        if file.corrects.is_some() && !self.current.offer.payees.contains(&payee) {
            return Err(invalid("payee", "name the payee whose bill is wrong"));
        }
        let position = usize::from(self.payee_index("payee", payee)?);
        let mut sums = vec![0; self.offer.payees.len()];
        sums[position] = amount;
        if self.offer.isConfidential {
            self.details.insert("lumpSums".into(), sums.iter().map(i128::to_string).collect());
        } else {
            self.offer.amendment.lumpSums = sums;
        }
        Ok(())
    }

    /// Returns the position of a payee, which it appends if necessary.
    fn payee_index(&mut self, field: &str, payee: Address) -> Result<u16, OfferError> {
        let payees = &mut self.offer.payees;
        let position = payees.iter().position(|known| *known == payee).unwrap_or(payees.len());
        if position == PAYEES_MAX {
            return Err(invalid(field, format!("an agreement has at most {PAYEES_MAX} payees; make another offer")));
        }
        if position == payees.len() {
            payees.push(payee);
        }
        Ok(position as u16)
    }

    /// Returns the start of the first undecided period, or an error for a field that needs one.
    fn undecided_start(&self, field: &str) -> Result<u64, OfferError> {
        let state = self.current.state;
        if state.decided >= state.periods {
            return Err(invalid(field, "all periods are decided; correct the bill of a period instead"));
        }
        Ok(self.current.offer.boundary(state.decided))
    }

    /// Records that the bills after a time change, so that the amendment is void once one of them is decided.
    fn changes_bills_after(&mut self, time: u64) {
        let time = time.max(self.current.offer.boundary(self.current.state.decided));
        let earliest = &mut self.offer.amendment.time;
        *earliest = if *earliest == 0 { time } else { time.min(*earliest) };
    }

    fn parse_time(&self, field: &str, text: &str) -> Result<u64, OfferError> {
        parse_time(text, &self.zone, self.chain.now()).at(field)
    }

    fn show_time(&self, time: u64) -> Sentence {
        say::time(time, &self.zone)
    }

    /// Returns the error for a change at a time that is already billed.
    fn already_decided(&self, field: &str, earliest: u64) -> OfferError {
        let earliest = self.show_time(earliest);
        invalid(
            field,
            sentence!("the bills up to {} are decided; use a later time, and correct them instead", earliest),
        )
    }
}

/// Returns the parameters that an item has now, and those that are signed for later, in the notation of offer files.
///
/// # Errors
/// Returns an error if there is no such item, or if the offer does not describe its parameters.
pub fn parameters_in_force(
    chain: &dyn Chain,
    offer: &Offer,
    annex: &Annex,
    terms: &Terms,
    currency: &Currency,
    item: usize,
) -> Result<(Map<String, Value>, Vec<ScheduledParameters>), OfferError> {
    let item = annex.items.get(item).ok_or("the agreement has no such item").at("item")?;
    let file = items::offer_file(&Description::parse(annex.details.as_bytes()));
    let drafter = offer::Drafter::new(chain, &file, terms, currency, offer.timing.boundaries.clone())?;
    let mut scheduled = Vec::new();
    for change in item.parameterChanges.iter().filter(|it| it.time > chain.now()) {
        chain.check_time()?;
        let parameters = drafter.written(&change.parameters, &item.sources)?;
        scheduled.push(ScheduledParameters { from: change.time, parameters });
    }
    Ok((drafter.written(items::parameters_after(item, chain.now()), &item.sources)?, scheduled))
}

/// Returns whether an amendment's annex changes only what a referee may sign for a party: the sources, and the
/// details of the invoice that it corrects. The contract cannot see this.
pub fn changes_only_sources(before: &Annex, after: &Annex, is_correction: bool) -> bool {
    let bargain = |annex: &Annex| {
        // Compare what nodes read, because one malformed member makes them ignore all details.
        let details = Description::parse(annex.details.as_bytes());
        let mut details = Description { reason: None, lump_sums: Vec::new(), devices: Vec::new(), ..details };
        if is_correction {
            details.title = None;
            details.order_reference = None;
            // These settings change what the customer pays, when and to whom, in all later periods too.
            let account = |party: InvoiceParty| InvoiceParty { iban: party.iban, ..InvoiceParty::default() };
            details.invoice = details.invoice.map(|it| InvoiceSettings {
                vat_percent: it.vat_percent,
                reverse_charge: it.reverse_charge,
                seller: it.seller.map(account),
                payees: it.payees.into_iter().map(|(payee, party)| (payee, account(party))).collect(),
                includes_vat: it.includes_vat,
                payment_days: it.payment_days,
                currency: it.currency,
                token_decimals: it.token_decimals,
                ..InvoiceSettings::default()
            });
        }
        let mut items = annex.items.clone();
        items.iter_mut().for_each(|item| item.sourceChanges.clear());
        (details, items)
    };
    before.salt == after.salt && bargain(before) == bargain(after)
}

/// Returns the earliest Unix second from which an amendment adds, alters or drops a replacement of an item's sources.
pub fn earliest_replacement(before: &Item, after: &Item) -> Option<u64> {
    let added = after.sourceChanges.iter().filter(|it| !before.sourceChanges.contains(it));
    let dropped = before.sourceChanges.iter().filter(|it| !after.sourceChanges.contains(it));
    added.chain(dropped).map(|it| it.time).min()
}

/// Returns the name under which a source's device reports.
fn device_of(source: &Source) -> B256 {
    if source.device.is_zero() { source.thing } else { source.device }
}
