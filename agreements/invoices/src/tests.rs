//! The expected values are calculated by hand. `tests/clients/invoices.py` applies the rules of CEN,
//! XRechnung and Peppol.
use super::*;
use jiff::civil::date;
use serde_json::{Value, json};
use std::{env, fs, path::Path};

fn charge(label: &str, thousandths: i128, unit: &str, amount: i128) -> Charge {
    let quantity = (thousandths * 10i128.pow(15)).into();
    Charge { label: label.into(), quantity, unit: unit.into(), amount: amount.into(), days: None, since: None }
}

fn october(first: i8, last: i8) -> Days {
    Days { first: date(2026, 10, first), last: date(2026, 10, last) }
}

/// Returns the lines of a month whose price rises from 0.30 to 0.40 after its tenth day.
fn cut_month() -> Vec<Charge> {
    let before = Charge { days: Some(october(1, 10)), ..charge("Energy", 50_000, "kW.h", 1_500) };
    let after = Charge { days: Some(october(11, 31)), ..charge("Energy", 200_000, "kW.h", 8_000) };
    vec![before.clone(), after, before]
}

/// Returns settings that are complete for every format, with changes by JSON pointer. A null removes a field.
fn settings(changes: &[(&str, Value)]) -> pervade_rpc_types::InvoiceSettings {
    let mut settings = json!({
        "vatPercent": "19",
        "buyerReference": "04011000-12345-03",
        "seller": {
            "name": "Utility", "street": "Kai 1", "postalCode": "20457", "city": "Hamburg", "country": "DE",
            "vatId": "DE123456789", "iban": "DE02 1203 0000 0000 2020 51", "contact": "Accounts",
            "phone": "+49 40 123456", "email": "invoices@utility.example", "peppolId": "9930:DE123456789"
        },
        "buyer": {
            "name": "Bakery", "street": "Markt 2", "postalCode": "10115", "city": "Berlin", "country": "DE",
            "vatId": "DE987654321", "email": "invoices@bakery.example", "peppolId": "9930:DE987654321"
        }
    });
    for (pointer, value) in changes {
        let (parent, field) = pointer.rsplit_once('/').unwrap();
        let parent = settings.pointer_mut(parent).unwrap().as_object_mut().unwrap();
        parent.insert(field.into(), value.clone());
        parent.retain(|_, value| !value.is_null());
    }
    serde_json::from_value(settings).unwrap()
}

fn details(changes: &[(&str, Value)]) -> Result<InvoiceDetails, InvoiceError> {
    InvoiceDetails::new(&settings(changes), Issuer::Supplier, Some("EUR"))
}

fn refused_field(changes: &[(&str, Value)]) -> Option<String> {
    details(changes).err().map(|error| error.field)
}

fn invoice(charges: Vec<Charge>) -> Invoice {
    Invoice {
        number: "1-1-1".into(),
        reference: None,
        title: "Electricity".into(),
        order_reference: None,
        agreement: "urn:example:1".into(),
        proof: "urn:example:1:0".into(),
        issued: date(2026, 11, 1),
        days: october(1, 31),
        details: details(&[]).unwrap(),
        decimals: 2,
        settled: charges.iter().map(|charge| &charge.amount).sum(),
        adjustment: "Adjustment to the settled amount",
        shortfall: 0.into(),
        charges,
    }
}

fn cancellation(invoice: Invoice) -> Invoice {
    invoice.cancellation("1-1-1-C".into(), date(2026, 11, 20))
}

fn correction(invoice: Invoice) -> Invoice {
    let reference = Reference { relation: Relation::Corrects, number: "1-1-1".into() };
    Invoice { number: "1-A1-1".into(), reference: Some(reference), ..invoice }
}

fn lines(invoice: &Invoice) -> Vec<String> {
    let lines = Amounts::of(invoice).lines;
    lines
        .iter()
        .map(|it| format!("{} {} {} x {} = {}", it.label, it.quantity, it.unit.code, it.price, it.net))
        .collect()
}

fn totals(invoice: &Invoice) -> [String; 4] {
    let amounts = Amounts::of(invoice);
    [amounts.net, amounts.vat, amounts.gross, amounts.payable]
}

#[test]
fn equal_charges_share_a_line_and_deductions_have_negative_quantities() {
    let energy = charge("Energy", 150_000, "kW.h", 4_675);
    let deductions = [charge("Export", 10_500, "kW.h", -84), charge("Heat", 9_000, "Cel", -100)];
    let invoice = invoice([[energy.clone(), energy], deductions].concat());
    let expected =
        ["Energy 300 KWH x 0.31167 = 93.50", "Export -10.5 KWH x 0.08 = -0.84", "Heat -1 C62 x 1.00 = -1.00"];
    assert_eq!(lines(&invoice), expected);
    assert_eq!(totals(&invoice), ["91.66", "17.42", "109.08", "109.08"]);
    let details = details(&[("/includesVat", json!(true))]).unwrap();
    assert_eq!(totals(&Invoice { details, ..invoice }), ["77.03", "14.63", "91.66", "91.66"]);
}

#[test]
fn a_negative_amount_is_a_credit_note() {
    let invoice = invoice(vec![charge("Fee", 1_000, "1", 100), charge("Energy", 100_000, "kW.h", -350)]);
    assert_eq!(lines(&invoice), ["Fee -1 C62 x 1.00 = -1.00", "Energy 100 KWH x 0.035 = 3.50"]);
    assert_eq!(totals(&invoice), ["2.50", "0.48", "2.98", "2.98"]);
    assert!(invoice.render().unwrap().ubl.contains("<cbc:CreditNoteTypeCode>381<"));
}

#[test]
fn a_ruling_and_an_inexact_price_get_their_own_lines() {
    let charges = vec![charge("Energy", 3_000_000_000, "kW.h", 100_000_000)];
    let expected = [
        "Energy 3000000 KWH x 0.333333 = 999999.00",
        "Energy: rounding of the price 1 C62 x 1.00 = 1.00",
        "Adjustment to the settled amount -1 C62 x 10.00 = -10.00",
    ];
    assert_eq!(lines(&Invoice { settled: 99_999_000.into(), ..invoice(charges) }), expected);
}

#[test]
fn amounts_are_rounded_once_to_the_currency() {
    let thirds = invoice(["a", "b", "c"].map(|label| charge(label, 1_000, "1", 333_333)).into());
    let details = InvoiceDetails::new(&settings(&[("/currency", json!("EUR"))]), Issuer::Supplier, None).unwrap();
    let escrow = Invoice { decimals: 6, details, ..thirds.clone() };
    assert_eq!(lines(&escrow), ["a 1 C62 x 0.33 = 0.33", "b 1 C62 x 0.34 = 0.34", "c 1 C62 x 0.33 = 0.33"]);
    assert_eq!(totals(&escrow), ["1.00", "0.19", "1.19", "0.19"]);
    let details = InvoiceDetails::new(&settings(&[]), Issuer::Supplier, Some("JPY")).unwrap();
    let yen = Invoice { decimals: 0, details, ..thirds };
    assert_eq!(totals(&yen), ["999999", "190000", "1189999", "1189999"]);
    assert_eq!(lines(&invoice(Vec::new())), ["No charge 1 C62 x 0.00 = 0.00"]);
}

#[test]
fn charges_beyond_the_limit_share_a_line() {
    let last = |count| lines(&invoice((0..count).map(|i| charge(&format!("c{i}"), 1_000, "1", 1)).collect())).pop();
    assert_eq!(last(GROUPS_MAX).unwrap(), "c999 1 C62 x 0.01 = 0.01");
    assert_eq!(last(GROUPS_MAX + 1).unwrap(), "Further charges 1 C62 x 0.01 = 0.01");
}

#[test]
fn text_adds_no_markup_and_no_formula() {
    let render = |text: &str| {
        let detail = Some(text.to_owned());
        let party = InvoiceParty {
            name: text.into(),
            street: detail.clone(),
            postal_code: detail.clone(),
            city: detail.clone(),
            country: "DE".into(),
            vat_id: Some(format!("DE{text}")),
            iban: detail.clone(),
            contact: detail.clone(),
            phone: detail.clone(),
            email: detail.clone(),
            peppol_id: None,
        };
        let base = invoice(vec![charge(text, 1_000, text, 100)]);
        let title = text.into();
        let seller = party.clone();
        let details = InvoiceDetails { seller, buyer: party, buyer_reference: detail.clone(), ..base.details.clone() };
        Invoice { title, order_reference: detail, details, ..base }.render().unwrap()
    };
    let nodes = |xml: &str| roxmltree::Document::parse(xml).unwrap().descendants().count();
    let control = render("plain");
    for text in ["<script>x</script>]]>&x;\0\u{ffff}\u{202e}", "=1+1", "\t @A1", "a;=1", "a\",=1\r\n=2", "+1", "-1+1"] {
        let files = render(text);
        assert_eq!(nodes(&files.ubl), nodes(&control.ubl), "{text}");
        assert_eq!(files.html.matches(['<', '\u{202e}']).count(), control.html.matches('<').count(), "{text}");
        for delimiter in *b",;" {
            let mut reader =
                csv::ReaderBuilder::new().delimiter(delimiter).flexible(true).from_reader(files.csv.as_bytes());
            let records: Vec<_> = reader.records().map(Result::unwrap).collect();
            assert_eq!(records.len(), 1, "{text}");
            assert!(!records[0].iter().any(|cell| cell.trim().starts_with(['=', '+', '-', '@'])), "{text}");
        }
    }
}

#[test]
fn each_format_names_the_fields_that_it_lacks() {
    let required = |format: &str, buyer_country: &str| {
        let party = ["name", "street", "postalCode", "city", "vatId", "iban", "contact", "phone", "email", "peppolId"];
        let fields = ["seller", "buyer"].into_iter().flat_map(|role| party.map(|field| format!("{role}.{field}")));
        let is_required = |field: &String| {
            let pointer = format!("/{}", field.replace('.', "/"));
            let changes =
                [("/format", json!(format)), ("/buyer/country", json!(buyer_country)), (&pointer, Value::Null)];
            refused_field(&changes).inspect(|refused| assert_eq!(*refused, format!("invoice.{field}"))).is_some()
        };
        let all = fields.chain(["vatPercent", "buyerReference"].map(String::from));
        // Every format needs the names and the addresses.
        let (addresses, further): (Vec<_>, Vec<_>) =
            all.filter(is_required).partition(|field| party[..4].iter().any(|name| field.ends_with(name)));
        assert_eq!(addresses.len(), 8);
        further.join(" ")
    };
    assert_eq!(required("en16931", "DE"), "seller.vatId vatPercent");
    let german = "seller.vatId seller.iban seller.contact seller.phone seller.email";
    let peppol = "seller.peppolId buyer.peppolId vatPercent buyerReference";
    assert_eq!(required("xrechnung", "BE"), format!("{german} vatPercent buyerReference"));
    assert_eq!(required("peppol", "DE"), format!("{german} {peppol}"));
    assert_eq!(required("peppol", "BE"), format!("seller.vatId seller.iban {peppol}"));

    let unreachable =
        [("/format", json!("xrechnung")), ("/buyer/email", Value::Null), ("/buyer/peppolId", Value::Null)];
    assert_eq!(refused_field(&unreachable).unwrap(), "invoice.buyer.email");
}

#[test]
fn an_invalid_detail_is_named() {
    for (pointer, value) in [
        ("/seller/name", "\0"),
        ("/seller/iban", "DE02120300000000202015"),
        ("/seller/vatId", "DE"),
        ("/seller/phone", "12"),
        ("/buyer/iban", "DE02"),
        ("/buyer/vatId", "123"),
        ("/buyer/country", "UK"),
        ("/buyer/email", "bakery@example"),
        ("/buyer/peppolId", "0208:0123456748"),
        ("/vatPercent", "101"),
        ("/currency", "CHF"),
    ] {
        assert_eq!(refused_field(&[(pointer, json!(value))]), Some(format!("invoice{}", pointer.replace('/', "."))));
    }
    assert_eq!(InvoiceDetails::new(&settings(&[]), Issuer::Supplier, None).unwrap_err().field, "invoice.currency");
}

#[test]
fn another_payee_needs_its_own_details() {
    let settings = settings(&[("/payees", json!({ "solar": settings(&[]).buyer }))]);
    let details = |account| InvoiceDetails::new(&settings, Issuer::Payee(account), Some("EUR"));
    assert_eq!(details("solar").unwrap().seller.name, "Bakery");
    assert_eq!(details("wind").unwrap_err().field, "invoice.payees.wind");
}

#[test]
fn a_sale_across_a_border_is_never_zero_rated() {
    let zero = ("/vatPercent", json!("0"));
    assert_eq!(details(std::slice::from_ref(&zero)).unwrap().vat.category(), "Z");
    for abroad in [("/buyer/country", json!("PL")), ("/buyer/vatId", json!("PL5260250274"))] {
        assert_eq!(refused_field(&[abroad.clone(), zero.clone()]).unwrap(), "invoice.vatPercent");
        assert_eq!(details(&[abroad]).unwrap().vat.category(), "S");
    }
}

#[test]
fn reverse_charge_adds_no_vat_and_says_so() {
    let reverse = [("/reverseCharge", json!(true)), ("/vatPercent", Value::Null)];
    let invoice =
        Invoice { details: details(&reverse).unwrap(), ..invoice(vec![charge("Freight", 1_000, "1", 200_000)]) };
    assert_eq!(totals(&invoice), ["2000.00", "0.00", "2000.00", "2000.00"]);
    let files = invoice.render().unwrap();
    assert!(files.ubl.contains(">VATEX-EU-AE<") && files.html.contains("Reverse charge") && files.csv.contains(",AE,"));

    for (pointer, value) in [("/vatPercent", json!("19")), ("/includesVat", json!(true)), ("/buyer/vatId", Value::Null)]
    {
        let changes = [&reverse[..], &[(pointer, value)]].concat();
        assert_eq!(refused_field(&changes), Some(format!("invoice{}", pointer.replace('/', "."))));
    }
}

#[test]
fn national_rules_of_peppol_that_a_document_would_break_are_refused() {
    let peppol = ("/format", json!("peppol"));
    for foreign in [("/seller/country", json!("DK")), ("/seller/vatId", json!("EL094259216"))] {
        assert_eq!(refused_field(&[peppol.clone(), foreign.clone()]).unwrap(), "invoice.format");
        assert_eq!(refused_field(&[foreign]), None);
    }
    let dutch = details(&[peppol, ("/seller/country", json!("NL"))]).unwrap();
    let of = |amount| Invoice { details: dutch.clone(), ..invoice(vec![charge("Energy", 1_000, "kW.h", amount)]) };
    assert!(of(100).render().is_ok() && cancellation(of(100)).render().is_ok());
    assert!(correction(of(-100)).render().is_ok());
    assert_eq!(of(-100).render().unwrap_err().field, "invoice.format");
}

#[test]
fn a_cancellation_has_the_same_amounts_and_the_opposite_type() {
    for (amount, is_credit_note) in [(100, true), (-100, false)] {
        let original = invoice(vec![charge("Fee", 1_000, "1", amount)]);
        let cancellation = cancellation(original.clone());
        assert_eq!(lines(&cancellation), lines(&original));
        let files = cancellation.render().unwrap();
        assert_eq!(
            (files.number.as_str(), files.is_credit_note, files.gross.as_str()),
            ("1-1-1-C", is_credit_note, "1.19")
        );
        let document = roxmltree::Document::parse(&files.ubl).unwrap();
        let reference = document.descendants().find(|node| node.has_tag_name("InvoiceDocumentReference")).unwrap();
        assert_eq!(reference.first_element_child().unwrap().text(), Some("1-1-1"));
        // A refund must not go to the seller's account.
        assert_eq!(files.ubl.contains("DE02120300000000202051"), !is_credit_note);
    }
}

#[test]
fn the_parts_of_a_cut_period_keep_their_prices_and_days() {
    let invoice = invoice(cut_month());
    assert_eq!(lines(&invoice), ["Energy 100 KWH x 0.30 = 30.00", "Energy 200 KWH x 0.40 = 80.00"]);
    let ubl = invoice.render().unwrap().ubl;
    let document = roxmltree::Document::parse(&ubl).unwrap();
    let ends = document.descendants().filter(|node| node.has_tag_name("EndDate")).filter_map(|node| node.text());
    assert_eq!(Vec::from_iter(ends), ["2026-10-31", "2026-10-10", "2026-10-31"]);

    let hours = cut_month().into_iter().zip([0, 3_600, 0]);
    let charges = hours.map(|(charge, since)| Charge { days: Some(october(1, 1)), since: Some(since), ..charge });
    assert_eq!(lines(&Invoice { charges: charges.collect(), ..invoice.clone() }), lines(&invoice));
}

#[test]
fn what_an_escrow_could_not_pay_stays_payable() {
    let details = InvoiceDetails::new(&settings(&[("/currency", json!("EUR"))]), Issuer::Supplier, None).unwrap();
    for sign in [1, -1] {
        let paid = Invoice { details: details.clone(), ..invoice(vec![charge("Fee", 1_000, "1", sign * 10_000)]) };
        assert_eq!(totals(&paid), ["100.00", "19.00", "119.00", "19.00"]);
        assert_eq!(totals(&Invoice { shortfall: (sign * 2_500).into(), ..paid })[3], "44.00");
    }
}

#[test]
fn the_added_vat_is_that_of_the_document_in_the_units_of_the_agreement() {
    let net = details(&[]).unwrap();
    // 19% of 1.234567, which is invoiced as 1.23, is 0.23. A token without decimals cannot show 0.19.
    for (settled, decimals, vat) in [(10_000, 2, 1_900), (-1_234_567, 6, -230_000), (2, 2, 0), (1, 0, 1)] {
        assert_eq!(added_vat(&net, settled, decimals), vat, "{settled}");
    }
    for change in [("/includesVat", json!(true)), ("/vatPercent", json!("0"))] {
        assert_eq!(added_vat(&details(&[change]).unwrap(), 10_000, 2), 0);
    }
}

#[test]
fn a_correction_has_the_new_account_but_the_vat_of_its_invoice() {
    let original = details(&[]).unwrap();
    let changes = [("/vatPercent", json!("16")), ("/seller/iban", json!("DE89370400440532013000"))];
    let correcting = details(&changes).unwrap().correcting(&original);
    assert_eq!(correcting, details(&changes[1..]).unwrap());

    let reverse = details(&[("/reverseCharge", json!(true)), ("/vatPercent", Value::Null)]).unwrap();
    assert_eq!(details(&[("/buyer/vatId", Value::Null)]).unwrap().correcting(&reverse), reverse);
}

/// Nodes store no invoices, so a change to these files would also change the invoices that users have already sent.
#[test]
fn a_document_keeps_its_recorded_bytes() {
    let charges = [cut_month(), vec![charge("Export", 10_500, "kW.h", -84)]].concat();
    let german = Invoice { details: details(&[("/format", json!("xrechnung"))]).unwrap(), ..invoice(charges) };
    let reverse = [("/reverseCharge", json!(true)), ("/vatPercent", Value::Null)];
    let escrow = settings(&[&reverse[..], &[("/format", json!("peppol")), ("/currency", json!("EUR"))]].concat());
    let details = InvoiceDetails::new(&escrow, Issuer::Supplier, None).unwrap();
    let credit = correction(Invoice { details, ..invoice(vec![charge("Correction", 1_000, "1", -1_250)]) });
    for (name, document) in [("invoice", german), ("credit-note", credit)] {
        let files = document.render().unwrap();
        for (extension, text) in [("xml", files.ubl), ("html", files.html), ("csv", files.csv)] {
            let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("recorded/{name}.{extension}"));
            if env::var_os("REWRITE").is_some() {
                fs::write(&path, &text).unwrap();
            }
            assert_eq!(text, fs::read_to_string(&path).unwrap(), "record a new document with REWRITE=1");
        }
    }
}

#[test]
fn a_rate_that_looks_like_a_fraction_needs_a_percent_sign() {
    for (rate, is_refused) in [("0.19", true), ("0.99", true), ("1", false), ("0.5%", false)] {
        assert_eq!(refused_field(&[("/vatPercent", json!(rate))]).is_some(), is_refused, "{rate}");
    }
}
