//! Which invoices and credit notes an agreement has, and their numbers.
//!
//! A bill's first document has the details of the version under which the bill arose. A correction without a lump sum
//! reissues the bills of its period: it cancels each document whose details differ from its own, and replaces it.
//! A document depends only on versions that were in force at its issue, so nothing later can change it.
use crate::{
    Agreement, AgreementError, Agreements,
    error::{Result, invalid},
    invoicing::{Invoicing, is_sale},
    receivables::DueDate,
    signed_calendar::SignedCalendar,
};
use alloy_primitives::hex;
use jiff::civil::Date;
use pervade_contracts::agreements::{Annex, Offer};
use pervade_invoices::{InvoiceDetails, InvoiceError, PAYMENT_DAYS_DEFAULT, added_vat};
use pervade_rpc_types::InvoiceSettings;
use pervade_terms::offer::Description;
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, cell::RefCell, collections::BTreeMap, rc::Rc, sync::Arc};

/// What a bill is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Charged {
    /// The period with this index.
    Period(u16),
    /// The correction or the fee of the amendment that has made this version.
    LumpSum(u16),
}

/// One payee's bill within an agreement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct BillId {
    pub(crate) charged: Charged,
    pub(crate) payee: u16,
}

/// One document within an agreement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DocumentId {
    pub(crate) bill: BillId,
    /// The version of the correction that has issued it, or `None` for the bill's first document.
    pub(crate) reissue: Option<u16>,
    /// Whether it cancels the bill's previous document.
    pub(crate) is_cancellation: bool,
}

impl DocumentId {
    /// Returns the documents of a bill in the order of their issue.
    pub(crate) fn all_of(bill: BillId, issues: &[Issue]) -> Vec<Self> {
        let mut all = Vec::new();
        for issue in issues {
            let document = issue.document(bill);
            if !all.is_empty() {
                all.push(Self { is_cancellation: true, ..document });
            }
            all.push(document);
        }
        all
    }

    /// Returns the number, such as `P1A2B3C-7-2-1`, `P1A2B3C-7-A4-1` or `P1A2B3C-7-2-1-R5`.
    pub(crate) fn number(self, engine: &Agreements, agreement: u64) -> String {
        let charged = match self.bill.charged {
            Charged::Period(period) => (u32::from(period) + 1).to_string(),
            Charged::LumpSum(version) => format!("A{version}"),
        };
        let letter = if self.is_cancellation { 'C' } else { 'R' };
        let suffix = self.reissue.map(|version| format!("-{letter}{version}")).unwrap_or_default();
        format!("{}{agreement}-{charged}-{}{suffix}", number_prefix(engine), u32::from(self.bill.payee) + 1)
    }

    /// Reverses [`Self::number`].
    pub(crate) fn parse(engine: &Agreements, agreement: u64, number: &str) -> Option<Self> {
        let number = number.trim().to_ascii_uppercase();
        let index = |text: &str| text.parse::<u16>().ok()?.checked_sub(1);
        let mut parts = number.split('-').skip(2);
        let charged = parts.next()?;
        let charged = match charged.strip_prefix('A') {
            Some(version) => Charged::LumpSum(version.parse().ok()?),
            None => Charged::Period(index(charged)?),
        };
        let bill = BillId { charged, payee: index(parts.next()?)? };
        let suffix = parts.next();
        let reissue = suffix.and_then(|it| it.get(1..)?.parse().ok());
        let found = Self { bill, reissue, is_cancellation: suffix.is_some_and(|it| it.starts_with('C')) };
        (found.number(engine, agreement) == number).then_some(found)
    }
}

/// Returns the start of all numbers on this chain.
pub(crate) fn number_prefix(engine: &Agreements) -> String {
    format!("P{}-", hex::encode_upper(&engine.storage().genesis_hash()[..3]))
}

/// What a document says besides its amounts and dates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Heading {
    pub(crate) title: String,
    pub(crate) order_reference: Option<String>,
    pub(crate) details: InvoiceDetails,
    /// The decimal places of the agreement's amounts.
    pub(crate) decimals: u8,
}

/// A document that bills, as opposed to one that cancels.
#[derive(Debug, Clone)]
pub(crate) struct Issue {
    pub(crate) reissue: Option<u16>,
    pub(crate) day: Date,
    pub(crate) heading: Heading,
}

impl Issue {
    pub(crate) const fn document(&self, bill: BillId) -> DocumentId {
        DocumentId { bill, reissue: self.reissue, is_cancellation: false }
    }

    /// Returns the VAT that it adds to the bill's amount, in the same unit. An escrow does not pay that VAT.
    pub(crate) fn added_vat(&self, amount: i128) -> i128 {
        added_vat(&self.heading.details, amount, self.heading.decimals)
    }
}

/// The documents of one agreement. Each method fails if it needs an annex that the client cannot read.
pub(crate) struct Documents<'a> {
    engine: &'a Agreements,
    agreement: &'a Agreement,
    has_private_role: bool,
    /// The details of the versions that have been read, because a fleet has many bills under each.
    descriptions: RefCell<BTreeMap<u16, Rc<Description>>>,
}

impl<'a> Documents<'a> {
    pub(crate) fn new(engine: &'a Agreements, agreement: &'a Agreement, has_private_role: bool) -> Self {
        Self { engine, agreement, has_private_role, descriptions: RefCell::default() }
    }

    /// Returns the issues of a bill whose amount is final, oldest first. There is none while its details are missing.
    pub(crate) fn issues(&self, bill: BillId) -> Result<Vec<Issue>> {
        let origin = self.origin(bill.charged)?;
        let calendar = self.calendar(origin)?;
        let period = self.period_of(bill.charged)?;
        let mut issues = Vec::new();
        if !is_sale(&self.agreement.offer) {
            return Ok(issues);
        }

        if let Ok(mut heading) = self.heading(origin, bill.payee)? {
            if let (Charged::LumpSum(version), Some(period)) = (bill.charged, period)
                && let Some(corrected) = self.valid_issue(period, bill.payee, version)?
            {
                heading.details = heading.details.correcting(&corrected.heading.details);
            }
            issues.push(Issue { reissue: None, day: calendar.day(self.final_at(bill.charged)?), heading });
        }

        let Some(period) = period else { return Ok(issues) };
        for version in origin + 1..=self.agreement.state.version {
            if self.reissues(version, period)?
                && let Ok(heading) = self.heading(version, bill.payee)?
                && issues.last().is_none_or(|last| last.heading != heading)
            {
                let day = self.calendar(version)?.day(self.amended_at(version)?);
                issues.push(Issue { reissue: Some(version), day, heading });
            }
        }
        Ok(issues)
    }

    /// Returns the issue of a settled period's bill that was valid once a version had come into force.
    pub(crate) fn valid_issue(&self, period: u16, payee: u16, version: u16) -> Result<Option<Issue>> {
        if usize::from(payee) >= self.agreement.offer_of(period).payees.len() {
            return Ok(None);
        }
        let issues = self.issues(BillId { charged: Charged::Period(period), payee })?;
        Ok(issues.into_iter().rfind(|it| it.reissue.is_none_or(|reissue| reissue <= version)))
    }

    /// Returns the last day for paying a bill, given its valid issue if it has one.
    pub(crate) fn due_date(&self, bill: BillId, issue: Option<&Issue>) -> Result<DueDate> {
        let calendar = self.calendar(self.origin(bill.charged)?)?;
        let day = match issue {
            Some(issue) => issue.heading.details.due_date(issue.day),
            None => {
                let description = self.description(self.origin(bill.charged)?)?;
                let days = description.invoice.as_ref().and_then(|it| it.payment_days).unwrap_or(PAYMENT_DAYS_DEFAULT);
                calendar.day(self.final_at(bill.charged)?).saturating_add(jiff::Span::new().days(i64::from(days)))
            }
        };
        Ok(DueDate { day, end: calendar.end_of(day) })
    }

    /// Returns a version's heading for a payee, or the detail that is missing.
    pub(crate) fn heading(&self, version: u16, payee: u16) -> Result<Result<Heading, InvoiceError>> {
        let offer = self.offer(version)?;
        let unknown = || invalid(format!("payee: the agreement has {} payees", offer.payees.len()));
        let account = *offer.payees.get(usize::from(payee)).ok_or_else(unknown)?;
        let description = self.description(version)?;
        let none = InvoiceSettings::default();
        let invoicing = Invoicing { offer, settings: Cow::Borrowed(description.invoice.as_ref().unwrap_or(&none)) };
        Ok(invoicing.details(account).map(|details| Heading {
            title: title_of(&description, self.agreement.id),
            order_reference: description.order_reference.clone(),
            details,
            decimals: invoicing.decimals().unwrap_or(0),
        }))
    }

    /// Returns the version under which a bill has arisen.
    pub(crate) fn origin(&self, charged: Charged) -> Result<u16> {
        match charged {
            Charged::Period(period) => Ok(self.agreement.record(period)?.state.version),
            Charged::LumpSum(version) => Ok(version),
        }
    }

    /// Returns the period that a bill is for or corrects.
    pub(crate) fn period_of(&self, charged: Charged) -> Result<Option<u16>> {
        Ok(match charged {
            Charged::Period(period) => Some(period),
            Charged::LumpSum(version) => {
                let amendment = &self.offer(version)?.amendment;
                amendment.isCorrection.then_some(amendment.period)
            }
        })
    }

    /// Returns the calendar of the documents that arise under a version.
    pub(crate) fn calendar(&self, version: u16) -> Result<SignedCalendar> {
        self.annex(version).map(|annex| SignedCalendar::of(&annex))
    }

    /// Returns the Unix second at which an amendment has made a version.
    pub(crate) fn amended_at(&self, version: u16) -> Result<u64> {
        let amended = self.agreement.versions.get(usize::from(version)).and_then(|it| it.amended.as_ref());
        let amended = amended.ok_or_else(|| self.unknown_version())?;
        self.agreement.time_of(self.engine, amended.block)
    }

    /// Returns the explanation of an amendment. One that keeps the annex has none of its own.
    pub(crate) fn reason(&self, version: u16) -> Result<Option<String>> {
        let has_own_annex = self.offer(version)?.annexRoot != self.offer(version.saturating_sub(1))?.annexRoot;
        Ok(self.description(version)?.reason.clone().filter(|_| has_own_annex))
    }

    pub(crate) fn offer(&self, version: u16) -> Result<&'a Offer> {
        let found = self.agreement.versions.get(usize::from(version));
        found.map(|it| it.offer.as_ref()).ok_or_else(|| self.unknown_version())
    }

    /// Returns the Unix second at which the amount of a bill became final.
    fn final_at(&self, charged: Charged) -> Result<u64> {
        match charged {
            Charged::LumpSum(version) => self.amended_at(version),
            Charged::Period(period) => {
                let settled = self.agreement.record(period)?.settled.as_ref();
                let settled = settled.ok_or_else(|| invalid("period: only a settled period has an invoice"))?;
                self.agreement.time_of(self.engine, settled.block)
            }
        }
    }

    /// Returns whether a version's amendment corrects a period without changing any amount.
    fn reissues(&self, version: u16, period: u16) -> Result<bool> {
        if self.period_of(Charged::LumpSum(version))? != Some(period) {
            return Ok(false);
        }
        Ok(self.agreement.lump_sums(self.engine, version, self.has_private_role)?.iter().all(|amount| *amount == 0))
    }

    fn description(&self, version: u16) -> Result<Rc<Description>> {
        if let Some(known) = self.descriptions.borrow().get(&version) {
            return Ok(known.clone());
        }
        let description = Rc::new(Description::parse(self.annex(version)?.details.as_bytes()));
        self.descriptions.borrow_mut().insert(version, description.clone());
        Ok(description)
    }

    fn annex(&self, version: u16) -> Result<Arc<Annex>> {
        let hash = self.agreement.versions.get(usize::from(version)).ok_or_else(|| self.unknown_version())?.hash;
        self.agreement.annex_of(self.engine, hash, self.has_private_role)
    }

    fn unknown_version(&self) -> AgreementError {
        invalid(format!("version: the agreement has {} amendments, which count from 1", self.agreement.state.version))
    }
}

pub(crate) fn title_of(description: &Description, agreement: u64) -> String {
    description.title.clone().unwrap_or_else(|| format!("Agreement {agreement}"))
}
