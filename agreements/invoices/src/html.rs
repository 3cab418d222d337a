//! The printable page, which loads nothing and runs no script.
use crate::{
    Invoice, Reference, Relation,
    amounts::{Amounts, InvoiceLine},
    text::{given, markup},
    vat::{REVERSE_CHARGE_NOTICE, Vat},
};
use pervade_rpc_types::InvoiceParty;

const HEAD: &str = r#"<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<meta name="viewport" content="width=device-width, initial-scale=1">
<style>
body { font: 14px/1.5 system-ui, sans-serif; max-width: 48em; margin: 2em auto; padding: 0 1em; }
h1, p, dd, td:first-child { overflow-wrap: anywhere; }
h1 { font-size: 1.5em; }
section { display: grid; grid-template-columns: 1fr 1fr; gap: 2em; }
dl { display: grid; grid-template-columns: max-content 1fr; gap: 0 1.5em; }
dd { margin: 0; }
table { width: 100%; border-collapse: collapse; margin: 2em 0; }
td, th { padding: .3em .4em; text-align: right; border-bottom: 1px solid #ccc; }
td:first-child, th:first-child { text-align: left; }
tr:last-child { font-weight: bold; }
dt, small { color: #555; }
</style>"#;

pub(crate) fn write(invoice: &Invoice, amounts: &Amounts) -> String {
    let details = &invoice.details;
    let (kind, balance) =
        if invoice.is_credit_note() { ("Credit note", "To be refunded") } else { ("Invoice", "To be paid") };
    let heading = format!("{kind} {}", markup(&invoice.number));
    let currency = &details.currency.code;

    let fact = |name: &str, value: Option<&str>| {
        value.map(|value| format!("<dt>{name}</dt><dd>{}</dd>\n", markup(value))).unwrap_or_default()
    };
    let earlier = |Reference { relation, number }: &Reference| {
        let verb = match relation {
            Relation::Cancels => "Cancels",
            Relation::Corrects => "Corrects",
            Relation::Replaces => "Replaces",
        };
        fact(verb, Some(number))
    };
    let facts = [
        invoice.reference.as_ref().map(earlier).unwrap_or_default(),
        fact("Agreement", Some(&invoice.title)),
        fact("Order", given(&invoice.order_reference)),
        fact("Your reference", given(&details.buyer_reference)),
        fact("Period", Some(&invoice.days.to_string())),
        fact("Issued", Some(&invoice.issued.to_string())),
        fact("Due", Some(&invoice.due().to_string())),
        fact("IBAN", given(&invoice.recipient().iban)),
    ]
    .concat();

    let row = |InvoiceLine { label, days, quantity, unit, price, net }: &InvoiceLine| {
        let text = markup(label) + &days.map(|days| format!("<br><small>{days}</small>")).unwrap_or_default();
        format!("<tr><td>{text}</td><td>{quantity} {}</td><td>{price}</td><td>{net}</td></tr>\n", unit.label)
    };
    let total = |name: &str, value: &str| format!("<tr><td colspan=\"3\">{name}</td><td>{value}</td></tr>\n");
    let vat_label = match details.vat {
        Vat::Rate(_) => format!("VAT at {}%", amounts.vat_percent),
        Vat::ReverseCharge => REVERSE_CHARGE_NOTICE.to_owned(),
    };
    let rows = [
        amounts.lines.iter().map(row).collect(),
        total("Total without VAT", &amounts.net),
        total(&vat_label, &amounts.vat),
        total("Total with VAT", &amounts.gross),
        if details.is_prepaid { total("Paid from the escrow", &amounts.prepaid) } else { String::new() },
        total(balance, &format!("{} {currency}", amounts.payable)),
    ]
    .concat();

    format!(
        "{HEAD}\n<title>{heading}</title>\n<h1>{heading}</h1>\n<section>\n{}{}</section>\n<dl>\n{facts}</dl>\n<table>\n\
         <tr><th>Description</th><th>Quantity</th><th>Price ({currency})</th><th>Amount ({currency})</th></tr>\n\
         {rows}</table>\n<p><small>Proof of the settled amount: {}</small></p>\n</html>\n",
        party("Seller", &details.seller),
        party("Buyer", &details.buyer),
        markup(&invoice.proof)
    )
}

fn party(role: &str, party: &InvoiceParty) -> String {
    let town = [&party.postal_code, &party.city].map(|part| given(part).unwrap_or_default()).join(" ");
    let vat_id = given(&party.vat_id).map(|id| format!("VAT ID {id}")).unwrap_or_default();
    let address = [given(&party.street).unwrap_or_default(), &town, &party.country, &vat_id];
    let contact = [&party.contact, &party.phone, &party.email].map(|part| given(part).unwrap_or_default());
    let lines: Vec<_> = address.into_iter().chain(contact).map(markup).filter(|line| !line.is_empty()).collect();
    format!("<p><small>{role}</small><br><b>{}</b><br>{}</p>\n", markup(&party.name), lines.join("<br>"))
}
