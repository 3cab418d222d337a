//! Exact decimal text for amounts and quantities. Nothing here rounds.
use alloy_primitives::I256;
use pervade_files::check_amount;
use pervade_rpc_types::{Part, Sentence};
use pervade_semantics::{
    number::{Decimal, Rounding},
    to_i256,
};

/// The currencies of ISO 4217 by their decimal places, as of January 2026.
const CURRENCIES: [(u8, &str); 4] = [
    (0, "BIF CLP DJF GNF ISK JPY KMF KRW PYG RWF UGX UYI VND VUV XAF XOF XPF"),
    (2, WITH_CENTS),
    (3, "BHD IQD JOD KWD LYD OMR TND"),
    (4, "CLF UYW"),
];
const WITH_CENTS: &str = "\
    AED AFN ALL AMD AOA ARS AUD AWG AZN BAM BBD BDT BMD BND BOB BOV BRL BSD BTN BWP BYN BZD CAD CDF CHE CHF CHW CNY \
    COP COU CRC CUP CVE CZK DKK DOP DZD EGP ERN ETB EUR FJD FKP GBP GEL GHS GIP GMD GTQ GYD HKD HNL HTG HUF IDR ILS \
    INR IRR JMD KES KGS KHR KPW KYD KZT LAK LBP LKR LRD LSL MAD MDL MGA MKD MMK MNT MOP MRU MUR MVR MWK MXN MXV MYR \
    MZN NAD NGN NIO NOK NPR NZD PAB PEN PGK PHP PKR PLN QAR RON RSD RUB SAR SBD SCR SDG SEK SGD SHP SLE SOS SRD SSP \
    STN SVC SYP SZL THB TJS TMT TOP TRY TTD TWD TZS UAH USD USN UYU UZS VED VES WST XCD XCG YER ZAR ZMW ZWG";

/// The currency of an agreement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Currency {
    /// The ISO 4217 code, `ether`, or a name for a token.
    pub code: String,
    /// The decimal places of the smallest unit.
    pub decimals: u8,
}

impl Currency {
    /// Returns the currency with an ISO 4217 code.
    pub fn iso(code: &str) -> Option<Self> {
        let (decimals, _) = CURRENCIES.into_iter().find(|(_, codes)| codes.split(' ').any(|known| known == code))?;
        Some(Self { code: code.to_owned(), decimals })
    }

    /// Returns the chain's own currency.
    pub fn ether() -> Self {
        Self { code: "ether".to_owned(), decimals: 18 }
    }

    /// Returns the decimal places that people write even if they are zero.
    const fn usual_places(&self) -> u8 {
        if self.decimals > 4 { 2 } else { self.decimals }
    }

    /// Formats an amount of the smallest unit, such as `2.90`. Zeros beyond the cents of a token are dropped.
    pub fn format(&self, amount: i128) -> String {
        let text = format_decimal(I256::unchecked_from(amount), self.decimals.into());
        let places = usize::from(self.usual_places());
        let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
        if places == 0 { whole.to_owned() } else { format!("{whole}.{fraction:0<places$}") }
    }

    /// Formats an amount with the code, such as `2.90 EUR`.
    pub fn show(&self, amount: i128) -> String {
        self.say(amount).to_string()
    }

    /// Returns an amount with the code for a sentence.
    pub fn say(&self, amount: i128) -> Sentence {
        Part::amount(self.format(amount), &self.code).into()
    }

    /// Returns an upper bound for a sentence. That of a token is rounded up to four digits, because it can have 18 decimals.
    pub fn say_bound(&self, amount: i128) -> Sentence {
        if self.usual_places() == self.decimals || amount <= 0 {
            return self.say(amount);
        }
        let dropped = amount.ilog10().saturating_sub(3).min(u32::from(self.decimals - self.usual_places()));
        let step = 10_i128.pow(dropped);
        self.say(amount.saturating_add(step - 1) / step * step)
    }

    /// Parses an amount into the smallest unit.
    ///
    /// # Errors
    /// Returns a message if the text is no number or an ambiguous one, has too many decimal places, or exceeds 128 bits.
    pub fn parse(&self, text: &str) -> Result<i128, String> {
        let amount = parse_decimal(text, self.decimals.into())?;
        check_amount(text.trim(), self.usual_places().into(), self.decimals.into())?;
        i128::try_from(amount).map_err(|_| format!("{text} is too large"))
    }
}

/// Formats `number / 10^decimals` without an exponent or trailing zeros.
pub fn format_decimal(number: I256, decimals: i32) -> String {
    let sign = if number.is_negative() { "-" } else { "" };
    let digits = number.unsigned_abs().to_string();
    let places = decimals.unsigned_abs() as usize;
    if decimals <= 0 {
        return format!("{sign}{digits}{}", "0".repeat(if number.is_zero() { 0 } else { places }));
    }
    let digits = format!("{digits:0>width$}", width = places + 1);
    let (whole, fraction) = digits.split_at(digits.len() - places);
    format!("{sign}{whole}.{fraction}").trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Parses a decimal number, and multiplies it by `10^decimals`.
///
/// # Errors
/// Returns a message if the text is no number, may have a separator of thousands, or if the result is no 256-bit integer.
pub fn parse_decimal(text: &str, decimals: i32) -> Result<I256, String> {
    let number = Decimal::parse(text.trim()).map_err(|_| format!("{text:?} is not a number such as \"2.92\""))?;
    let scaled = number.to_rational().to_scaled(-decimals, Rounding::Exact);
    let scaled = scaled.map_err(|_| format!("{text} is not a multiple of {}", format_decimal(I256::ONE, decimals)))?;
    check_amount(text.trim(), decimals, decimals)?;
    to_i256(&scaled).ok_or_else(|| format!("{text} is too large"))
}

/// Parses a percentage such as `12.5%` into basis points. The percent sign is optional.
///
/// # Errors
/// Returns a message unless the text is a percentage from 0 to 100 with up to two decimal places.
pub fn parse_percent(text: &str) -> Result<u16, String> {
    let points = u16::try_from(parse_decimal(text.trim().trim_end_matches('%'), 2)?).ok();
    points.filter(|points| *points <= 10_000).ok_or_else(|| format!("{text} is not from 0% to 100%"))
}

/// Formats basis points as a percentage.
pub fn format_percent(points: u16) -> String {
    format!("{}%", format_decimal(I256::unchecked_from(points), 2))
}

/// The UCUM units that people write differently.
const UNIT_LABELS: [(&str, &str); 9] = [
    ("1/(MW.h)", "per MWh"),
    ("1", ""),
    ("Cel", "°C"),
    ("[degF]", "°F"),
    ("deg", "°"),
    ("W.h", "Wh"),
    ("kW.h", "kWh"),
    ("MW.h", "MWh"),
    ("m3", "m³"),
];

/// Returns a UCUM unit as people write it.
pub fn unit_label(ucum: &str) -> String {
    UNIT_LABELS.into_iter().find(|(unit, _)| *unit == ucum).map_or(ucum, |(_, label)| label).to_owned()
}

/// Reverses [`unit_label`].
pub(crate) fn ucum_of(text: &str) -> String {
    UNIT_LABELS.into_iter().find(|(_, label)| *label == text).map_or(text, |(unit, _)| unit).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bound_in_ether_is_rounded_up() {
        let ether = Currency::ether();
        for (exact, shown) in [("5.896666667", "5.897"), ("1234.5612", "1234.57"), ("0.00001234", "0.00001234")] {
            assert_eq!(ether.say_bound(ether.parse(exact).unwrap()).to_string(), format!("{shown} ether"));
        }
        assert_eq!(Currency::iso("EUR").unwrap().say_bound(54_967).to_string(), "549.67 EUR");
    }

    #[test]
    fn a_point_that_may_separate_thousands_is_refused() {
        let [euro, yen] = ["EUR", "JPY"].map(|code| Currency::iso(code).unwrap());
        assert_eq!(
            euro.parse("30.000").unwrap_err(),
            "30.000 is ambiguous; write 30000 without a separator of thousands, or 30"
        );
        assert!(euro.parse("-2.500").is_err() && yen.parse("3.000").is_err());
        assert!(Currency::ether().parse("25.000").is_err() && Currency::ether().parse("1.215").is_ok());
        assert_eq!(["0.500", "2500.000", "2.5000"].map(|text| euro.parse(text)), [Ok(50), Ok(250_000), Ok(250)]);
    }

    #[test]
    fn amounts_are_exact_in_both_directions() {
        let [euro, yen, dinar] = ["EUR", "JPY", "KWD"].map(|code| Currency::iso(code).unwrap());
        for (currency, amount, text) in [
            (&euro, 290, "2.90"),
            (&euro, -5, "-0.05"),
            (&euro, 0, "0.00"),
            (&euro, 10_000, "100.00"),
            (&yen, 1_200, "1200"),
            (&dinar, 1_200, "1.200"),
            (&Currency::ether(), 2_920_000_000_000_000_000, "2.92"),
            (&Currency::ether(), i128::MIN, "-170141183460469231731.687303715884105728"),
        ] {
            assert_eq!((currency.format(amount).as_str(), currency.parse(text)), (text, Ok(amount)));
        }
        assert_eq!(euro.parse("2.925"), Err("2.925 is not a multiple of 0.01".into()));
        assert!(euro.parse("2,92").is_err() && euro.parse("1e40").is_err() && Currency::iso("USDC").is_none());
        assert_eq!(format_decimal(I256::MINUS_ONE, -3), "-1000");
        assert_eq!([parse_percent("100%").ok(), parse_percent("100.01").ok()], [Some(10_000), None]);
    }
}
