//! What an offer says about one payee's invoices, checked against the rules of their format.
use crate::{InvoiceError, identifiers::vat_prefix, parties, text::given, vat::Vat};
use jiff::{ToSpan, civil::Date};
use pervade_rpc_types::{InvoiceFormat, InvoiceParty, InvoiceSettings};
use pervade_terms::money::Currency;

/// The days from the issue to the due date, unless an offer says otherwise.
pub const PAYMENT_DAYS_DEFAULT: u16 = 30;
/// The countries for whose sellers Peppol has national rules that these documents do not follow.
const PEPPOL_UNSUPPORTED_COUNTRIES: [&str; 5] = ["DK", "GR", "IS", "NO", "SE"];

/// The payee that issues an invoice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Issuer<'a> {
    /// The supplier.
    Supplier,
    /// Another payee, by its key in [`InvoiceSettings::payees`].
    Payee(&'a str),
}

/// Details that are complete and valid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvoiceDetails {
    pub(crate) format: InvoiceFormat,
    pub(crate) seller: InvoiceParty,
    pub(crate) buyer: InvoiceParty,
    pub(crate) buyer_reference: Option<String>,
    pub(crate) vat: Vat,
    pub(crate) includes_vat: bool,
    pub(crate) payment_days: u16,
    /// EN 16931 allows two decimal places at most, so further ones are rounded.
    pub(crate) currency: Currency,
    /// Whether an escrow pays the settled amount.
    pub(crate) is_prepaid: bool,
}

impl InvoiceDetails {
    /// Checks the details of one payee. `on_account` is the agreement's currency, or `None` for an escrow.
    ///
    /// # Errors
    /// Returns the first detail that is missing or invalid.
    pub fn new(settings: &InvoiceSettings, issuer: Issuer<'_>, on_account: Option<&str>) -> Result<Self, InvoiceError> {
        let (seller_path, seller) = match issuer {
            Issuer::Supplier => ("invoice.seller".to_owned(), settings.seller.as_ref()),
            Issuer::Payee(account) => (format!("invoice.payees.{account}"), settings.payees.get(account)),
        };
        let party = |path: &str, party: Option<&InvoiceParty>| {
            parties::checked(path, party.ok_or_else(|| InvoiceError::new(path, "give the name and the address"))?)
        };
        let seller = party(&seller_path, seller)?;
        let buyer = party("invoice.buyer", settings.buyer.as_ref())?;
        let fix = "give the VAT identifier, such as DE123456789";
        InvoiceError::unless(given(&seller.vat_id).is_some(), &format!("{seller_path}.vatId"), fix)?;

        let details = Self {
            format: settings.format,
            vat: Vat::between(settings, &seller, &buyer)?,
            seller,
            buyer,
            buyer_reference: settings.buyer_reference.clone(),
            includes_vat: settings.includes_vat,
            payment_days: settings.payment_days.unwrap_or(PAYMENT_DAYS_DEFAULT),
            currency: currency(settings.currency.as_deref(), on_account)?,
            is_prepaid: on_account.is_none(),
        };
        details.check_format(&seller_path)?;
        Ok(details)
    }

    /// Returns the day by which a document from the day `issued` must be paid.
    pub fn due_date(&self, issued: Date) -> Date {
        issued.saturating_add(i64::from(self.payment_days).days())
    }

    /// Returns the details for the correction of an invoice. It has today's addresses and accounts, but the VAT of the
    /// supply that it corrects.
    pub fn correcting(&self, original: &Self) -> Self {
        let is_same_taxpayer = |a: &InvoiceParty, b: &InvoiceParty| a.country == b.country && a.vat_id == b.vat_id;
        let has_same_taxpayers =
            is_same_taxpayer(&self.seller, &original.seller) && is_same_taxpayer(&self.buyer, &original.buyer);
        // The original treatment may be invalid between other countries or identifiers.
        if self.vat != original.vat && !has_same_taxpayers {
            return original.clone();
        }
        let currency = original.currency.clone();
        Self { vat: original.vat, includes_vat: original.includes_vat, currency, ..self.clone() }
    }

    /// Returns whether both details give a settled amount the same VAT and the same total.
    pub fn has_same_vat(&self, other: &Self) -> bool {
        self.vat == other.vat && self.includes_vat == other.includes_vat
    }

    /// Returns whether the format allows a credit note that refers to no invoice.
    pub(crate) fn allows_first_credit_note(&self) -> bool {
        self.format != InvoiceFormat::Peppol || !self.is_seller_in("NL")
    }

    /// Checks what XRechnung and Peppol require beyond EN 16931.
    fn check_format(&self, seller_path: &str) -> Result<(), InvoiceError> {
        let name = match self.format {
            InvoiceFormat::En16931 => return Ok(()),
            InvoiceFormat::Xrechnung => "XRechnung",
            InvoiceFormat::Peppol => "Peppol",
        };
        let require = |detail: &Option<String>, path: &str, field: &str, what: &str| {
            let fix = format!("give {what}, which {name} requires");
            InvoiceError::unless(given(detail).is_some(), &format!("{path}.{field}"), &fix)
        };
        let is_peppol = self.format == InvoiceFormat::Peppol;

        if let Some(country) = PEPPOL_UNSUPPORTED_COUNTRIES.into_iter().find(|it| is_peppol && self.is_seller_in(it)) {
            let fix = format!("use en16931, because Pervade lacks Peppol's national rules for sellers in {country}");
            return Err(InvoiceError::new("invoice.format", &fix));
        }
        require(&self.buyer_reference, "invoice", "buyerReference", "the buyer's reference or Leitweg-ID")?;
        require(&self.seller.iban, seller_path, "iban", "the account to pay")?;
        for (path, party) in [(seller_path, &self.seller), ("invoice.buyer", &self.buyer)] {
            if is_peppol {
                require(&party.peppol_id, path, "peppolId", "an address such as 9930:DE123456789")?;
            } else if given(&party.peppol_id).is_none() {
                require(&party.email, path, "email", "an email address or a Peppol ID")?;
            }
        }
        // Between two German companies, Peppol applies XRechnung's rules.
        if !is_peppol || (self.seller.country == "DE" && self.buyer.country == "DE") {
            require(&self.seller.contact, seller_path, "contact", "a person or a department")?;
            require(&self.seller.phone, seller_path, "phone", "a telephone number")?;
            require(&self.seller.email, seller_path, "email", "an email address")?;
        }
        Ok(())
    }

    /// Returns whether Peppol applies a country's rules to the seller, by its address or by its VAT identifier.
    fn is_seller_in(&self, country: &str) -> bool {
        self.seller.country == country || given(&self.seller.vat_id).and_then(vat_prefix) == Some(country)
    }
}

fn currency(stated: Option<&str>, on_account: Option<&str>) -> Result<Currency, InvoiceError> {
    const FIELD: &str = "invoice.currency";
    let fix = "leave it out, because an agreement on account is invoiced in its own currency";
    InvoiceError::unless(stated.zip(on_account).is_none_or(|(stated, own)| stated == own), FIELD, fix)?;
    let fix = "give the ISO 4217 code, such as EUR, of the currency in which the amounts count";
    on_account.or(stated).and_then(Currency::iso).ok_or_else(|| InvoiceError::new(FIELD, fix))
}
