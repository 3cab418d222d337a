//! The UBL 2.1 syntax of EN 16931. The schema fixes the order of all elements.
use crate::{
    Days, Invoice,
    amounts::{Amounts, InvoiceLine},
    identifiers::PeppolId,
    text::{given, markup},
    vat::{REVERSE_CHARGE_NOTICE, Vat},
};
use pervade_rpc_types::{InvoiceFormat, InvoiceParty};

const NAMESPACE: &str = "urn:oasis:names:specification:ubl:schema:xsd";

pub(crate) fn write(invoice: &Invoice, amounts: &Amounts) -> String {
    let details = &invoice.details;
    // The codes are those of UNTDID 1001.
    let (root, code, quantity) = if invoice.is_credit_note() {
        ("CreditNote", "381", "CreditedQuantity")
    } else {
        ("Invoice", "380", "InvoicedQuantity")
    };
    let currency = &details.currency.code;

    let money = |name: &str, value: &str| format!("<cbc:{name} currencyID=\"{currency}\">{value}</cbc:{name}>\n");
    let rate = [leaf("ID", details.vat.category()), leaf("Percent", &amounts.vat_percent)].concat();
    let exemption = match details.vat {
        Vat::Rate(_) => String::new(),
        Vat::ReverseCharge => {
            leaf("TaxExemptionReasonCode", "VATEX-EU-AE") + &leaf("TaxExemptionReason", REVERSE_CHARGE_NOTICE)
        }
    };
    let line = |(index, line): (usize, &InvoiceLine)| {
        let parts = [
            leaf("ID", &(index + 1).to_string()),
            format!("<cbc:{quantity} unitCode=\"{}\">{}</cbc:{quantity}>\n", line.unit.code, line.quantity),
            money("LineExtensionAmount", &line.net),
            line.days.map(period).unwrap_or_default(),
            group("Item", &[leaf("Name", &line.label), group("ClassifiedTaxCategory", &[rate.clone(), vat_scheme()])]),
            group("Price", &[money("PriceAmount", &line.price)]),
        ];
        group(&format!("{root}Line"), &parts)
    };

    let earlier = invoice.reference.as_ref().map_or("", |it| it.number.as_str());
    let proof = [leaf("ID", &invoice.proof), leaf("DocumentDescription", "Proof of the settled amount")];
    let category = group("TaxCategory", &[rate.clone(), exemption, vat_scheme()]);
    let subtotal = [money("TaxableAmount", &amounts.net), money("TaxAmount", &amounts.vat), category];
    let totals = [
        money("LineExtensionAmount", &amounts.net),
        money("TaxExclusiveAmount", &amounts.net),
        money("TaxInclusiveAmount", &amounts.gross),
        money("PrepaidAmount", &amounts.prepaid),
        money("PayableAmount", &amounts.payable),
    ];

    let body = [
        specification(details.format),
        leaf("ID", &invoice.number),
        leaf("IssueDate", &invoice.issued.to_string()),
        if invoice.is_credit_note() { String::new() } else { leaf("DueDate", &invoice.due().to_string()) },
        leaf(&format!("{root}TypeCode"), code),
        // Text between two number signs would be a subject code (rule BR-CL-08).
        leaf("Note", &invoice.title.replace('#', "№")),
        leaf("DocumentCurrencyCode", currency),
        optional("BuyerReference", &details.buyer_reference),
        period(invoice.days),
        group("OrderReference", &[optional("ID", &invoice.order_reference)]),
        group("BillingReference", &[group("InvoiceDocumentReference", &[leaf("ID", earlier)])]),
        group("ContractDocumentReference", &[leaf("ID", &invoice.agreement)]),
        group("AdditionalDocumentReference", &proof),
        group("AccountingSupplierParty", &[party(&details.seller)]),
        group("AccountingCustomerParty", &[party(&details.buyer)]),
        payment_means(invoice),
        group("PaymentTerms", &[leaf("Note", &format!("Due by {}", invoice.due()))]),
        group("TaxTotal", &[money("TaxAmount", &amounts.vat), group("TaxSubtotal", &subtotal)]),
        group("LegalMonetaryTotal", &totals),
        amounts.lines.iter().enumerate().map(line).collect(),
    ];

    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<{root} xmlns=\"{NAMESPACE}:{root}-2\" \
         xmlns:cac=\"{NAMESPACE}:CommonAggregateComponents-2\" xmlns:cbc=\"{NAMESPACE}:CommonBasicComponents-2\">\n\
         {}</{root}>\n",
        indented(&body)
    )
}

fn period(days: Days) -> String {
    group("InvoicePeriod", &[leaf("StartDate", &days.first.to_string()), leaf("EndDate", &days.last.to_string())])
}

/// Names the rules that a document follows. A receiver chooses its validator by these elements.
fn specification(format: InvoiceFormat) -> String {
    const STANDARD: &str = "urn:cen.eu:en16931:2017";
    let rules = match format {
        InvoiceFormat::En16931 => return leaf("CustomizationID", STANDARD),
        InvoiceFormat::Xrechnung => "urn:xeinkauf.de:kosit:xrechnung_3.0",
        InvoiceFormat::Peppol => "urn:fdc:peppol.eu:2017:poacc:billing:3.0",
    };
    let process = leaf("ProfileID", "urn:fdc:peppol.eu:2017:poacc:billing:01:1.0");
    leaf("CustomizationID", &format!("{STANDARD}#compliant#{rules}")) + &process
}

/// Says how to pay, which XRechnung demands even of a credit note to a buyer whose account is unknown.
fn payment_means(invoice: &Invoice) -> String {
    let iban = &invoice.recipient().iban;
    // In UNTDID 4461, 30 is a credit transfer, and 57 is whatever the parties have agreed on.
    let code = if iban.is_some() { "30" } else { "57" };
    let account = group("PayeeFinancialAccount", &[optional("ID", iban)]);
    group("PaymentMeans", &[leaf("PaymentMeansCode", code), leaf("PaymentID", &invoice.number), account])
}

/// Returns the electronic address of a party, if it has one.
fn endpoint(party: &InvoiceParty) -> Option<String> {
    let peppol = given(&party.peppol_id).and_then(|id| PeppolId::parse(id).ok()).map(|id| (id.scheme, id.value));
    let (scheme, address) = peppol.or_else(|| Some(("EM", given(&party.email)?)))?;
    Some(format!("<cbc:EndpointID schemeID=\"{scheme}\">{}</cbc:EndpointID>\n", markup(address)))
}

fn party(party: &InvoiceParty) -> String {
    let address = [
        optional("StreetName", &party.street),
        optional("CityName", &party.city),
        optional("PostalZone", &party.postal_code),
        group("Country", &[leaf("IdentificationCode", &party.country)]),
    ];
    let tax = given(&party.vat_id).map(|id| group("PartyTaxScheme", &[leaf("CompanyID", id), vat_scheme()]));
    let contact = [
        optional("Name", &party.contact),
        optional("Telephone", &party.phone),
        optional("ElectronicMail", &party.email),
    ];
    let parts = [
        endpoint(party).unwrap_or_default(),
        group("PartyName", &[leaf("Name", &party.name)]),
        group("PostalAddress", &address),
        tax.unwrap_or_default(),
        group("PartyLegalEntity", &[leaf("RegistrationName", &party.name)]),
        group("Contact", &contact),
    ];
    group("Party", &parts)
}

fn vat_scheme() -> String {
    group("TaxScheme", &[leaf("ID", "VAT")])
}

/// Returns an element with text, or nothing if the text is blank.
fn leaf(name: &str, text: &str) -> String {
    let text = markup(text);
    if text.is_empty() { text } else { format!("<cbc:{name}>{text}</cbc:{name}>\n") }
}

fn optional(name: &str, text: &Option<String>) -> String {
    leaf(name, text.as_deref().unwrap_or_default())
}

/// Returns an element with children, or nothing if it has none.
fn group(name: &str, children: &[String]) -> String {
    let content = indented(children);
    if content.is_empty() { content } else { format!("<cac:{name}>\n{content}</cac:{name}>\n") }
}

fn indented(elements: &[String]) -> String {
    elements.iter().flat_map(|element| element.lines()).flat_map(|line| ["  ", line, "\n"]).collect()
}
