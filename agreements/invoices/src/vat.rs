//! How an invoice treats VAT. The offer says so, and nothing here decides which treatment is lawful.
use crate::{InvoiceError, identifiers::vat_prefix, text::given};
use pervade_rpc_types::{InvoiceParty, InvoiceSettings};
use pervade_terms::money::parse_percent;

/// The words that Article 226 of the EU's VAT Directive demands, and their meaning.
pub(crate) const REVERSE_CHARGE_NOTICE: &str = "Reverse charge: the buyer accounts for the VAT.";

/// The VAT of all lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Vat {
    /// The seller charges a rate, in hundredths of a percent.
    Rate(u16),
    /// The seller charges none, and the buyer pays it to its own tax office.
    ReverseCharge,
}

impl Vat {
    /// Returns the treatment that an offer states, if it can apply between two parties.
    pub(crate) fn between(
        settings: &InvoiceSettings,
        seller: &InvoiceParty,
        buyer: &InvoiceParty,
    ) -> Result<Self, InvoiceError> {
        const RATE: &str = "invoice.vatPercent";
        let rate = settings.vat_percent.as_deref().map(parse_percent).transpose();
        let rate = rate.map_err(|reason| InvoiceError::new(RATE, &reason))?;

        if settings.reverse_charge {
            let fix = "leave it out, because the seller charges no VAT under reverse charge";
            InvoiceError::unless(rate.is_none_or(|rate| rate == 0), RATE, fix)?;
            InvoiceError::unless(!settings.includes_vat, "invoice.includesVat", fix)?;
            let fix = "give the buyer's VAT identifier, which reverse charge requires";
            InvoiceError::unless(given(&buyer.vat_id).is_some(), "invoice.buyer.vatId", fix)?;
            return Ok(Self::ReverseCharge);
        }

        let rate =
            rate.ok_or_else(|| InvoiceError::new(RATE, "give the rate, such as 19, or choose reverse charge"))?;
        let has_sign = settings.vat_percent.as_deref().is_some_and(|text| text.contains('%'));
        let fix = "write 19 for 19%, not 0.19; for a rate below one percent, add the percent sign";
        InvoiceError::unless(has_sign || !(1..100).contains(&rate), RATE, fix)?;

        let issuers = [seller, buyer].map(|party| given(&party.vat_id).and_then(vat_prefix).unwrap_or(&party.country));
        let is_domestic = seller.country == buyer.country && issuers[0] == issuers[1];
        let fix = "a sale across a border is not zero rated; choose reverse charge, or give the rate that applies";
        InvoiceError::unless(rate > 0 || is_domestic, RATE, fix)?;
        Ok(Self::Rate(rate))
    }

    pub(crate) fn basis_points(self) -> u16 {
        match self {
            Self::Rate(rate) => rate,
            Self::ReverseCharge => 0,
        }
    }

    /// Returns the code in UNTDID 5305.
    pub(crate) fn category(self) -> &'static str {
        match self {
            Self::Rate(0) => "Z",
            Self::Rate(_) => "S",
            Self::ReverseCharge => "AE",
        }
    }
}
