//! [`Row`]: what the tables know of one agreement.
use super::{footprints::Footprint, waits::Wait};
use crate::{
    Agreement, Agreements,
    details::{devices, if_known},
    documents::{DocumentId, title_of},
    error::Result,
    names::{currency_of, named},
    receivables::{Outstanding, Receivable},
};
use alloy_primitives::{Address, B256};
use pervade_billing::sources::{device_of, sources_of};
use pervade_contracts::agreements::{Annex, Offer, Phase};
use pervade_history::private::latest_state;
use pervade_rpc_types::{ActionKind, AgreementStatus, AgreementSummary, NamedAccount, PaymentStatus};
use pervade_terms::{money::Currency, offer::Description, templates};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// About the size of a row's names, texts and entries in the table's maps.
const ROW_OVERHEAD_BYTES: usize = 768;

/// How much an agreement matters when the table is full.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Rank {
    /// It never started, or it has ended and is paid.
    Closed,
    /// Anyone can make an offer, so offers must not displace agreements.
    Offered,
    Open,
}

/// One agreement. All but [`Self::private`] and [`Self::footprint`] is public.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) id: u64,
    pub(super) rank: Rank,
    /// The status when the row was read. An offer can have expired since.
    pub(super) last_status: AgreementStatus,
    /// The Unix second after which the first offer has expired.
    pub(super) expiry: u64,
    version: u16,
    template: Option<String>,
    pub(super) supplier: NamedAccount,
    pub(super) customer: NamedAccount,
    pub(super) payees: Vec<NamedAccount>,
    pub(super) arbiter: Address,
    /// All accounts that have or had a role, or that an amendment would give one.
    pub(super) accounts: Vec<Address>,
    /// The things, fleets and streams of all versions.
    pub(super) things: Vec<B256>,
    /// What it can bill. It is empty in a row outside the table.
    pub(super) footprint: Footprint,
    /// The escrow's token. Two tokens can have the same name.
    pub(super) token: Address,
    #[serde(with = "SavedCurrency")]
    pub(super) currency: Currency,
    is_on_account: bool,
    pub(super) is_confidential: bool,
    /// The start of the agreement, and the end of each period that can be billed, in Unix seconds.
    boundaries: Vec<u64>,
    /// Whether an offer or an amendment is pending, so that a policy can change for whom it waits.
    is_pending: bool,
    public: View,
    /// What the role `private` sees, if the annex is not published.
    private: Option<Box<View>>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Currency")]
struct SavedCurrency {
    code: String,
    decimals: u8,
}

/// What one kind of client sees of an agreement. Each is read with that client's role, so it cannot have more.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct View {
    pub(super) title: String,
    pub(super) order_reference: Option<String>,
    pub(super) time_zone: String,
    /// The title, the order reference and the parties' member and legal names in lowercase, each on a line.
    pub(super) text: String,
    /// The devices that the items read at any time, in ascending order.
    pub(super) devices: Vec<B256>,
    pub(super) price: Option<i128>,
    pub(crate) bills: Vec<Receivable>,
    /// The sums of the bills, unless the amount of one is unknown.
    pub(super) sums: Option<Sums>,
    /// Whether a period has a held amount. That is public even if the amount is not.
    pub(super) is_held: bool,
    pub(super) waits: Vec<Wait>,
}

/// Amounts in the smallest unit of one currency.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Sums {
    pub(crate) due: i128,
    pub(crate) held: i128,
    pub(crate) unpaid: i128,
}

impl Sums {
    /// Returns the sums of some bills, unless the amount of one is unknown.
    pub(crate) fn of<'a>(bills: impl IntoIterator<Item = &'a Receivable>) -> Option<Self> {
        let add =
            |sums: Self, it: &Receivable| Some(sums.plus(Self { due: it.amount?, held: it.held, unpaid: it.unpaid }));
        bills.into_iter().try_fold(Self::default(), add)
    }

    pub(super) const fn plus(self, other: Self) -> Self {
        Self {
            due: self.due.saturating_add(other.due),
            held: self.held.saturating_add(other.held),
            unpaid: self.unpaid.saturating_add(other.unpaid),
        }
    }
}

impl Row {
    /// Reads a row. Without the role `private`, it has only the public view.
    pub(crate) fn read(engine: &Agreements, agreement: &Agreement, has_private_role: bool) -> Result<Self> {
        let offer = agreement.offer.as_ref();
        let supplier = named(engine, offer.supplier)?;
        let customer = named(engine, offer.customer)?;
        let payee = |account: &Address| match *account == offer.supplier {
            true => Ok(supplier.clone()),
            false => named(engine, *account),
        };
        let payees = offer.payees.iter().map(payee).collect::<Result<Vec<_>>>()?;
        let parties = [&supplier, &customer];
        let public = View::read(engine, agreement, parties, false)?;
        let is_private = has_private_role && !offer.is_public();
        let private = is_private.then(|| View::read(engine, agreement, parties, true).map(Box::new)).transpose()?;

        let is_paid = private.as_deref().unwrap_or(&public).bills.iter().all(|bill| bill.is_paid);
        let rank = match agreement.status() {
            AgreementStatus::Offered => Rank::Offered,
            AgreementStatus::Declined => Rank::Closed,
            AgreementStatus::Ended if is_paid => Rank::Closed,
            AgreementStatus::Active | AgreementStatus::Ended => Rank::Open,
        };
        let periods =
            if agreement.state.phase == Phase::Ended { agreement.state.decided } else { agreement.state.maxPeriods };
        let things = BTreeSet::from_iter(agreement.versions.iter().flat_map(|version| devices(&version.offer)));
        Ok(Self {
            id: agreement.id,
            rank,
            last_status: agreement.status(),
            expiry: offer.timing.expiry,
            version: agreement.state.version,
            template: templates::by_code_hash(offer.termsHash).map(|it| it.name.clone()),
            supplier,
            customer,
            payees,
            arbiter: offer.arbiter,
            accounts: accounts_of(engine, agreement)?,
            things: things.into_iter().collect(),
            footprint: Footprint::default(),
            token: offer.money.token,
            currency: currency_of(engine, offer)?,
            is_on_account: offer.is_on_account(),
            is_confidential: offer.isConfidential,
            boundaries: (0..=periods).map(|count| offer.boundary(count)).collect(),
            is_pending: agreement.state.phase == Phase::Offered || !agreement.pending.is_empty(),
            public,
            private,
        })
    }

    /// Returns what a client may see.
    pub(crate) fn view(&self, has_private_role: bool) -> &View {
        self.private.as_deref().filter(|_| has_private_role).unwrap_or(&self.public)
    }

    pub(super) fn status(&self, now: u64) -> AgreementStatus {
        match self.last_status {
            AgreementStatus::Offered if now > self.expiry => AgreementStatus::Declined,
            status => status,
        }
    }

    /// Returns the first Unix second after `now` at which the offer expires, or a bill that a client sees becomes overdue.
    pub(super) fn next_change(&self, has_private_role: bool, now: u64) -> Option<u64> {
        let expiry = (self.last_status == AgreementStatus::Offered).then(|| self.expiry.saturating_add(1));
        let unpaid = self.view(has_private_role).bills.iter().filter(|bill| !bill.is_paid);
        unpaid.filter_map(|bill| bill.due).map(|due| due.end).chain(expiry).filter(|time| *time > now).min()
    }

    /// Returns the Unix second at which a period starts, or else the agreement.
    pub(super) fn start(&self, period: Option<u16>) -> u64 {
        self.boundaries.get(usize::from(period.unwrap_or(0))).copied().unwrap_or_default()
    }

    /// Returns the Unix second at which a period ends, or else the agreement.
    pub(super) fn end(&self, period: Option<u16>) -> u64 {
        let end = period.and_then(|period| self.boundaries.get(usize::from(period) + 1));
        end.or(self.boundaries.last()).copied().unwrap_or_default()
    }

    /// Returns the accounts by which a filter can select the row. Some of them repeat.
    pub(super) fn named_accounts(&self) -> impl Iterator<Item = Address> {
        let parties = self.payees.iter().chain([&self.supplier, &self.customer]).map(|party| party.address);
        parties.chain(self.accounts.iter().copied())
    }

    /// Returns what the offers list and what the items read. The chain does not check that they agree. Some of them repeat.
    pub(super) fn named_things(&self) -> impl Iterator<Item = B256> {
        let private = self.private.iter().flat_map(|view| &view.devices);
        self.things.iter().chain(&self.public.devices).chain(private).copied()
    }

    /// Returns whether the row can change if the policy or the membership of one of these accounts does.
    pub(super) fn depends_on(&self, accounts: &BTreeSet<Address>) -> bool {
        let mut named = self.payees.iter().chain([&self.supplier, &self.customer]);
        // The name of an account's member never changes once it has one.
        named.any(|it| it.member.is_none() && accounts.contains(&it.address))
            || (self.is_pending && self.accounts.iter().any(|account| accounts.contains(account)))
    }

    pub(crate) fn summary(&self, view: &View, waits_for: Vec<ActionKind>, now: u64) -> AgreementSummary {
        let format = |amount: i128| self.currency.format(amount);
        let outstanding = view.sums.and_then(|_| Outstanding::of(&view.bills, now));
        AgreementSummary {
            id: self.id,
            title: view.title.clone(),
            order_reference: view.order_reference.clone(),
            version: self.version.into(),
            template: self.template.clone(),
            status: self.status(now),
            supplier: self.supplier.clone(),
            customer: self.customer.clone(),
            currency: self.currency.code.clone(),
            is_on_account: self.is_on_account,
            is_confidential: self.is_confidential,
            start: self.start(None),
            end: self.end(None),
            time_zone: view.time_zone.clone(),
            price: view.price.map(format),
            due: view.sums.map(|sums| format(sums.due)),
            held: view.sums.map(|sums| format(sums.held)),
            unpaid: view.sums.map(|sums| format(sums.unpaid)),
            payable: outstanding.map(|it| format(it.payable)),
            overdue: outstanding.map(|it| format(it.overdue)),
            is_overdue: view.bills.iter().any(|bill| bill.payment(now) == PaymentStatus::Overdue),
            waits_for,
        }
    }

    /// Returns whether VAT can be due on its bills. An insurance payout is no sale.
    pub(super) fn is_sale(&self) -> bool {
        self.template.as_deref() != Some("index-insurance")
    }

    /// Returns whether open bills can cancel each other, which a saved row does not show.
    pub(super) fn may_set_off(&self) -> bool {
        let bills = &self.view(true).bills;
        bills.iter().any(|bill| bill.unpaid > 0) && bills.iter().any(|bill| bill.unpaid < 0)
    }

    /// Returns about the memory that the row takes.
    pub(super) fn bytes(&self) -> usize {
        let lists = size_of_val(&*self.accounts) + size_of_val(&*self.things) + size_of_val(&*self.boundaries);
        // A name has at most 31 bytes.
        let payees = self.payees.len() * (size_of::<NamedAccount>() + 32);
        let views = self.public.bytes() + self.private.as_deref().map_or(0, |view| size_of::<View>() + view.bytes());
        let index = self.named_things().count() * size_of::<(B256, u64)>();
        let footprint = self.footprint.keys.len() * (size_of::<u64>() + size_of::<(u64, u64)>());
        size_of::<Self>() + ROW_OVERHEAD_BYTES + lists + index + footprint + payees + views
    }

    #[cfg(test)]
    pub(super) fn reading_privately(self, device: B256) -> Self {
        Self { private: Some(Box::new(View { devices: vec![device], ..View::default() })), ..self }
    }

    #[cfg(test)]
    pub(super) fn with_bill(self, bill: Receivable) -> Self {
        Self { public: View { bills: vec![bill], ..View::default() }, ..self }
    }

    #[cfg(test)]
    pub(super) fn blank(id: u64, rank: Rank) -> Self {
        Self {
            id,
            rank,
            last_status: AgreementStatus::Active,
            expiry: 0,
            version: 0,
            template: None,
            supplier: NamedAccount::default(),
            customer: NamedAccount::default(),
            payees: Vec::new(),
            arbiter: Address::ZERO,
            accounts: Vec::new(),
            things: Vec::new(),
            footprint: Footprint::default(),
            token: Address::ZERO,
            currency: Currency::ether(),
            is_on_account: false,
            is_confidential: false,
            boundaries: Vec::new(),
            is_pending: false,
            public: View::default(),
            private: None,
        }
    }
}

impl View {
    fn read(
        engine: &Agreements,
        agreement: &Agreement,
        parties: [&NamedAccount; 2],
        has_private_role: bool,
    ) -> Result<Self> {
        let offer = agreement.offer.as_ref();
        let annex = if_known(agreement.annex(engine, has_private_role))?;
        let description = annex.as_ref().map(|annex| Description::parse(annex.details.as_bytes())).unwrap_or_default();
        let title = title_of(&description, agreement.id);
        // A bank statement has a company's legal name.
        let companies = description.invoice.iter().flat_map(|it| it.seller.iter().chain(&it.buyer));
        let members = parties.into_iter().filter_map(|party| party.member.as_deref());
        let names = members.chain(companies.map(|company| company.name.as_str()));
        let texts = [title.as_str()].into_iter().chain(description.order_reference.as_deref()).chain(names);
        let text = Vec::from_iter(texts).join("\n").to_lowercase();

        let sources = annex.iter().flat_map(|annex| &annex.items).flat_map(sources_of);
        let bills = Receivable::all_of(engine, agreement, has_private_role)?;
        Ok(Self {
            title,
            order_reference: description.order_reference,
            time_zone: description.time_zone.unwrap_or_else(|| "UTC".into()),
            text,
            devices: BTreeSet::from_iter(sources.map(device_of)).into_iter().collect(),
            price: price_of(offer, annex.as_deref()),
            sums: Sums::of(&bills).filter(|_| annex.is_some() || !offer.isConfidential),
            is_held: bills.iter().any(|bill| bill.settled_at.is_none()),
            waits: Wait::all_of(engine, agreement, has_private_role)?,
            bills,
        })
    }

    fn bytes(&self) -> usize {
        let documents: usize = self.bills.iter().map(|bill| bill.documents.capacity() * size_of::<DocumentId>()).sum();
        let lists = size_of_val(&*self.devices) + size_of_val(&*self.waits);
        2 * self.text.len() + lists + self.bills.capacity() * size_of::<Receivable>() + documents
    }
}

/// Returns the most that the customer pays per period, or else the negated most that the supplier pays.
fn price_of(offer: &Offer, annex: Option<&Annex>) -> Option<i128> {
    let mut highest = 0_i128.saturating_add_unsigned(offer.money.maxCharge);
    let mut lowest = 0_i128.saturating_sub_unsigned(offer.money.maxCredit);
    if offer.isConfidential {
        highest = annex?.items.iter().map(|item| item.highest.max(0)).fold(0, i128::saturating_add);
        lowest = annex?.items.iter().map(|item| item.lowest.min(0)).fold(0, i128::saturating_add);
    }
    Some(if highest > 0 { highest } else { lowest })
}

fn accounts_of(engine: &Agreements, agreement: &Agreement) -> Result<Vec<Address>> {
    let mut accounts = BTreeSet::new();
    let mut streams = BTreeSet::new();
    let versions = agreement.versions.iter().map(|version| &version.offer);
    for offer in versions.chain(agreement.pending.iter().map(|pending| &pending.offer)) {
        // The arbiter zero stands for the validators.
        accounts.extend([offer.supplier, offer.customer, offer.arbiter]);
        accounts.extend(Some(offer.referee).filter(|referee| !referee.is_zero()));
        accounts.extend(offer.payees.iter().copied());
        streams.extend(offer.streams.iter().map(|shared| shared.stream));
    }
    for stream in streams {
        accounts.extend(latest_state(&engine.stores).stream(stream)?.map(|it| it.owner));
    }
    Ok(accounts.into_iter().collect())
}
