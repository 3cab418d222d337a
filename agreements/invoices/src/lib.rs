//! Turns a settled bill into an EN 16931 invoice or credit note: UBL 2.1, a printable page and CSV lines.
//! The UBL document can also follow XRechnung 3.0 or Peppol BIS Billing 3.0.
//!
//! # Invariants
//!
//! - A document depends only on an [`Invoice`], and [`InvoiceDetails`] cannot be incomplete.
//! - The bytes of a document never change, because nodes write it again on each request. `recorded/` holds them. A new
//!   layout must be one that an offer asks for in its invoice settings.
//! - The net total equals the settled amount to the cent. If the terms include VAT, the gross total does.
//! - The lines add up to the net total, and each line is its quantity times its price, rounded.
//! - No price is negative (rule BR-27), so a deduction has a negative quantity.
//! - Every text can be hostile. None can add markup to XML or HTML, or a formula to a spreadsheet.
//!
//! # Non-goals
//!
//! This crate is no tax engine: it applies one VAT rate, or reverse charge, to all lines. It performs no I/O and
//! verifies no settlement.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]

mod amounts;
mod details;
mod html;
mod identifiers;
mod parties;
mod table;
#[cfg(test)]
mod tests;
mod text;
mod ubl;
mod vat;

use amounts::Amounts;
use jiff::civil::Date;
use num_bigint::BigInt;
use num_traits::Signed;
use pervade_rpc_types::{InvoiceFiles, InvoiceParty};
use std::fmt;

pub use amounts::added_vat;
pub use details::{InvoiceDetails, Issuer, PAYMENT_DAYS_DEFAULT};

/// The maximum number of different combinations of a label, a unit and a part of the period. Further charges share one line.
pub const GROUPS_MAX: usize = 1_000;

/// A detail with which an invoice would be invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {fix}")]
pub struct InvoiceError {
    /// The path of the detail in the offer file, such as `invoice.seller.vatId`.
    pub field: String,
    /// What the detail must be.
    pub fix: String,
}

impl InvoiceError {
    fn new(field: &str, fix: &str) -> Self {
        Self { field: field.to_owned(), fix: fix.to_owned() }
    }

    fn unless(is_met: bool, field: &str, fix: &str) -> Result<(), Self> {
        if is_met { Ok(()) } else { Err(Self::new(field, fix)) }
    }
}

/// The first and the last day of a supply.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Days {
    /// The first day.
    pub first: Date,
    /// The last day, which is not before the first.
    pub last: Date,
}

impl fmt::Display for Days {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} to {}", self.first, self.last)
    }
}

/// What a document does to an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Relation {
    /// It has the same lines, but the opposite type.
    Cancels,
    /// It adds its amount to that of the earlier one, which stays valid.
    Corrects,
    /// It takes the place of the earlier one, which is canceled.
    Replaces,
}

/// The earlier document to which one refers (BT-25).
#[derive(Debug, Clone)]
pub struct Reference {
    /// What the later document does to it.
    pub relation: Relation,
    /// Its number.
    pub number: String,
}

/// One line of a bill.
#[derive(Debug, Clone)]
pub struct Charge {
    /// The text.
    pub label: String,
    /// The quantity with 18 decimals.
    pub quantity: BigInt,
    /// The UCUM unit.
    pub unit: String,
    /// The amount, with [`Invoice::decimals`].
    pub amount: BigInt,
    /// The part of [`Invoice::days`] that it covers, if that is not the whole.
    pub days: Option<Days>,
    /// The Unix second at which that part starts. It keeps two parts of one day apart.
    pub since: Option<u64>,
}

/// Everything that an invoice says.
#[derive(Debug, Clone)]
pub struct Invoice {
    /// The unique number.
    pub number: String,
    /// The earlier document to which this one refers.
    pub reference: Option<Reference>,
    /// The agreement's title.
    pub title: String,
    /// The buyer's order number.
    pub order_reference: Option<String>,
    /// The URI of the agreement.
    pub agreement: String,
    /// The URI of the settled statement or of the amendment, from which the proof follows.
    pub proof: String,
    /// The date of issue.
    pub issued: Date,
    /// The days that are billed.
    pub days: Days,
    /// The parties, the VAT and the format.
    pub details: InvoiceDetails,
    /// The decimal places of `settled` and of the charges' amounts, which are those of the token for an escrow.
    pub decimals: u8,
    /// The lines of all bills. Those with the same label, unit and part become one.
    pub charges: Vec<Charge>,
    /// The final amount. A difference to the charges, as after a ruling, becomes a line.
    pub settled: BigInt,
    /// The text of that line.
    pub adjustment: &'static str,
    /// The part of `settled`, with the same sign, that an escrow could not pay.
    pub shortfall: BigInt,
}

impl Invoice {
    /// Returns the document that cancels this one: a credit note for an invoice, or an invoice for a credit note.
    pub fn cancellation(self, number: String, issued: Date) -> Self {
        let reference = Reference { relation: Relation::Cancels, number: self.number.clone() };
        Self { number, reference: Some(reference), issued, ..self }
    }

    /// Writes the invoice in all formats. A negative amount gives a credit note.
    ///
    /// # Errors
    /// Returns an error for a Dutch seller's credit note in Peppol's format that refers to no invoice.
    pub fn render(&self) -> Result<InvoiceFiles, InvoiceError> {
        let is_first_credit_note = self.is_credit_note() && self.reference.is_none();
        let fix = "Peppol's rule NL-R-001 allows no credit note without an invoice; correct the format to en16931";
        InvoiceError::unless(!is_first_credit_note || self.details.allows_first_credit_note(), "invoice.format", fix)?;

        let amounts = Amounts::of(self);
        Ok(InvoiceFiles {
            number: self.number.clone(),
            is_credit_note: self.is_credit_note(),
            currency: self.details.currency.code.clone(),
            ubl: ubl::write(self, &amounts),
            html: html::write(self, &amounts),
            csv: table::write(self, &amounts),
            net: amounts.net,
            vat: amounts.vat,
            gross: amounts.gross,
        })
    }

    fn due(&self) -> Date {
        self.details.due_date(self.issued)
    }

    fn is_credit_note(&self) -> bool {
        let cancels = self.reference.as_ref().is_some_and(|it| it.relation == Relation::Cancels);
        self.settled.is_negative() != cancels
    }

    /// Returns the party that is paid.
    fn recipient(&self) -> &InvoiceParty {
        if self.is_credit_note() { &self.details.buyer } else { &self.details.seller }
    }
}
