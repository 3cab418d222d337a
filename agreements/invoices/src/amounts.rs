//! The arithmetic of an invoice.
use crate::{Charge, Days, GROUPS_MAX, Invoice, InvoiceDetails, text::plain};
use num_bigint::BigInt;
use num_traits::{Signed, ToPrimitive, Zero};
use std::collections::BTreeMap;

/// The decimal places of a bill's quantities.
const BILL_DECIMALS: u32 = 18;
/// The decimal places of an invoice's quantities, as France limits them.
const QUANTITY_DECIMALS: u32 = 4;
/// The decimal places of prices, as France limits them.
const PRICE_DECIMALS_MAX: u32 = 6;
/// 100% in basis points.
const WHOLE: u32 = 10_000;

/// A unit in which something is sold.
#[derive(Clone, Copy)]
pub(crate) struct SalesUnit {
    ucum: &'static str,
    /// The code in UN/ECE Recommendation 20.
    pub code: &'static str,
    pub label: &'static str,
}

const fn unit(ucum: &'static str, code: &'static str, label: &'static str) -> SalesUnit {
    SalesUnit { ucum, code, label }
}

const PIECE: SalesUnit = unit("1", "C62", "");
/// A charge in any other unit, such as a temperature, is a lump sum.
const UNITS: [SalesUnit; 15] = [
    PIECE,
    unit("W.h", "WHR", "Wh"),
    unit("kW.h", "KWH", "kWh"),
    unit("MW.h", "MWH", "MWh"),
    unit("kW", "KWT", "kW"),
    unit("GJ", "GV", "GJ"),
    unit("m3", "MTQ", "m³"),
    unit("L", "LTR", "L"),
    unit("kg", "KGM", "kg"),
    unit("t", "TNE", "t"),
    unit("km", "KMT", "km"),
    unit("s", "SEC", "s"),
    unit("min", "MIN", "min"),
    unit("h", "HUR", "h"),
    unit("d", "DAY", "d"),
];

/// A line with its numbers as decimal text.
pub(crate) struct InvoiceLine {
    pub label: String,
    pub days: Option<Days>,
    pub quantity: String,
    pub unit: SalesUnit,
    pub price: String,
    pub net: String,
}

/// The lines and totals as decimal text. If the bill is negative, they have the opposite sign.
pub(crate) struct Amounts {
    pub lines: Vec<InvoiceLine>,
    pub vat_percent: String,
    pub net: String,
    pub vat: String,
    pub gross: String,
    pub prepaid: String,
    pub payable: String,
}

impl Amounts {
    pub(crate) fn of(invoice: &Invoice) -> Self {
        let digits = u32::from(invoice.details.currency.decimals.min(2));
        let is_negative = invoice.settled.is_negative();
        let rate = u32::from(invoice.details.vat.basis_points());
        let cents = |amount: &BigInt| {
            let cents = divide(amount * ten(digits), &ten(invoice.decimals.into()));
            if is_negative { -cents } else { cents }
        };
        let included = BigInt::from(if invoice.details.includes_vat { WHOLE + rate } else { WHOLE });

        // Rounding the running sum makes the lines add up.
        let mut sum = BigInt::zero();
        let mut net = BigInt::zero();
        let mut lines = Vec::new();
        for charge in grouped(invoice) {
            sum += &charge.amount;
            let amount = divide(cents(&sum) * WHOLE, &included) - &net;
            net += &amount;
            if !amount.is_zero() {
                push_lines(&mut lines, &charge, &amount, digits);
            }
        }
        if lines.is_empty() {
            lines.push(lump_sum("No charge".into(), None, &net, digits));
        }

        let settled = cents(&invoice.settled);
        let vat = if invoice.details.includes_vat { &settled - &net } else { divide(&net * rate, &WHOLE.into()) };
        let gross = &net + &vat;
        let prepaid =
            if invoice.details.is_prepaid { cents(&(&invoice.settled - &invoice.shortfall)) } else { BigInt::zero() };
        Self {
            lines,
            vat_percent: shortest(&rate.into(), 2),
            net: fixed(&net, digits),
            vat: fixed(&vat, digits),
            gross: fixed(&gross, digits),
            prepaid: fixed(&prepaid, digits),
            payable: fixed(&(gross - prepaid), digits),
        }
    }
}

/// Returns the VAT that a document adds to a settled amount, with that amount's sign and its `decimals`.
///
/// For a token with fewer decimals than the currency, it rounds away from zero, so that no VAT disappears.
pub fn added_vat(details: &InvoiceDetails, settled: i128, decimals: u8) -> i128 {
    if details.includes_vat {
        return 0;
    }
    let cents_per_whole = ten(details.currency.decimals.min(2).into());
    let units_per_whole = ten(decimals.into());
    let net_cents = divide(BigInt::from(settled.unsigned_abs()) * &cents_per_whole, &units_per_whole);
    let vat_cents = divide(net_cents * u32::from(details.vat.basis_points()), &BigInt::from(WHOLE));
    let units = (vat_cents * units_per_whole + &cents_per_whole - 1u8) / cents_per_whole;
    units.to_i128().unwrap_or(i128::MAX) * settled.signum()
}

/// Returns one charge per label, unit and part, in their first order, and one for the difference to the settled amount.
fn grouped(invoice: &Invoice) -> Vec<Charge> {
    let mut groups = Vec::<Charge>::new();
    let mut positions = BTreeMap::<(&str, &str, Option<Days>, Option<u64>), usize>::new();
    let mut further = BigInt::zero();
    let mut rest = invoice.settled.clone();
    for charge in &invoice.charges {
        rest -= &charge.amount;
        let key = (charge.label.as_str(), charge.unit.as_str(), charge.days, charge.since);
        if let Some(position) = positions.get(&key) {
            groups[*position].quantity += &charge.quantity;
            groups[*position].amount += &charge.amount;
        } else if groups.len() < GROUPS_MAX {
            positions.insert(key, groups.len());
            groups.push(charge.clone());
        } else {
            further += &charge.amount;
        }
    }
    for (label, amount) in [("Further charges", further), (invoice.adjustment, rest)] {
        let quantity = ten(BILL_DECIMALS);
        groups.push(Charge { label: label.into(), quantity, unit: PIECE.ucum.into(), amount, days: None, since: None });
    }
    groups
}

/// Appends a charge with the shortest price that gives its amount. If there is none, a second line has the remainder.
fn push_lines(lines: &mut Vec<InvoiceLine>, charge: &Charge, net: &BigInt, digits: u32) {
    let label = Some(plain(&charge.label)).filter(|label| !label.is_empty()).unwrap_or_else(|| "Charge".into());
    let days = charge.days;
    let size = divide(charge.quantity.abs(), &ten(BILL_DECIMALS - QUANTITY_DECIMALS));
    let Some(unit) = UNITS.into_iter().find(|unit| unit.ucum == charge.unit && !size.is_zero()) else {
        return lines.push(lump_sum(label, days, net, digits));
    };
    let quantity = size * net.signum();
    for decimals in digits..=PRICE_DECIMALS_MAX {
        let scale = ten(QUANTITY_DECIMALS + decimals - digits);
        let price = divide(net.abs() * &scale, &quantity.abs());
        let product = divide(&quantity * &price, &scale);
        if product == *net || decimals == PRICE_DECIMALS_MAX {
            let remainder = lump_sum(format!("{label}: rounding of the price"), days, &(net - &product), digits);
            let quantity = shortest(&quantity, QUANTITY_DECIMALS);
            let price = fixed(&price, decimals);
            lines.push(InvoiceLine { label, days, quantity, unit, price, net: fixed(&product, digits) });
            return lines.extend((product != *net).then_some(remainder));
        }
    }
}

fn lump_sum(label: String, days: Option<Days>, net: &BigInt, digits: u32) -> InvoiceLine {
    let quantity = if net.is_negative() { "-1" } else { "1" }.into();
    InvoiceLine { label, days, quantity, unit: PIECE, price: fixed(&net.abs(), digits), net: fixed(net, digits) }
}

fn ten(exponent: u32) -> BigInt {
    BigInt::from(10).pow(exponent)
}

/// Divides by a positive number, and rounds a half away from zero.
fn divide(dividend: BigInt, divisor: &BigInt) -> BigInt {
    (dividend.abs() * 2u8 + divisor) / (divisor * 2u8) * dividend.signum()
}

fn fixed(number: &BigInt, decimals: u32) -> String {
    let places = decimals as usize;
    let mut text = format!("{:0>1$}", number.abs().to_string(), places + 1);
    if places > 0 {
        text.insert(text.len() - places, '.');
    }
    if number.is_negative() { format!("-{text}") } else { text }
}

/// Formats a number with at least one decimal place, and drops trailing zeros.
fn shortest(number: &BigInt, decimals: u32) -> String {
    fixed(number, decimals).trim_end_matches('0').trim_end_matches('.').to_owned()
}
