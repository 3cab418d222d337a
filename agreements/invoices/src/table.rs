//! The lines of an invoice as CSV (RFC 4180).
use crate::{Invoice, amounts::Amounts, text::plain};
use pervade_csv::CsvWriter;

const HEADER: &str = "number,type,issued,order,seller,buyer,description,quantity,unit,price,net,vat_percent,currency,\
                      vat_category,refers_to,first_day,last_day";

pub(crate) fn write(invoice: &Invoice, amounts: &Amounts) -> String {
    let mut file = Vec::new();
    let mut writer = CsvWriter::new(&mut file);
    // Writing rows of one length to memory cannot fail.
    let _ = writer.write_row(HEADER.split(','));
    for line in &amounts.lines {
        let days = line.days.unwrap_or(invoice.days);
        let _ = writer.write_row([
            plain(&invoice.number),
            if invoice.is_credit_note() { "credit note" } else { "invoice" }.into(),
            invoice.issued.to_string(),
            plain(invoice.order_reference.as_deref().unwrap_or_default()),
            plain(&invoice.details.seller.name),
            plain(&invoice.details.buyer.name),
            plain(&line.label),
            line.quantity.clone(),
            line.unit.code.into(),
            line.price.clone(),
            line.net.clone(),
            amounts.vat_percent.clone(),
            invoice.details.currency.code.clone(),
            invoice.details.vat.category().into(),
            plain(invoice.reference.as_ref().map_or("", |it| it.number.as_str())),
            days.first.to_string(),
            days.last.to_string(),
        ]);
    }
    drop(writer);
    String::from_utf8_lossy(&file).into_owned()
}
