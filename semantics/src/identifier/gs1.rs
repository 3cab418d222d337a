//! GS1 keys: EPC URNs (EPC Tag Data Standard 2.0, section 6), Digital Links (GS1 Digital Link URI syntax 1.4) and element strings with
//! parentheses (GS1 General Specifications, section 7.8), all as canonical Digital Links.
use super::{device::after, epc};

/// A key and what follows it, by application identifiers.
pub(crate) struct Key<'t> {
    /// Application identifier, value.
    pub(crate) primary: (&'t str, String),
    pub(crate) qualifiers: Vec<(&'t str, String)>,
}

/// How a primary key is built.
struct Form {
    identifier: &'static str,
    /// Digits up to and with the check digit; 0: there is none, and the value has any length.
    digits: usize,
    /// Whether more may follow the check digit.
    serial: bool,
    /// Qualifiers that tell one thing from another, the strongest first.
    qualifiers: &'static [&'static str],
}

const fn form(identifier: &'static str, digits: usize, serial: bool, qualifiers: &'static [&'static str]) -> Form {
    Form { identifier, digits, serial, qualifiers }
}

const FORMS: [Form; 15] = [
    form("00", 18, false, &[]),
    form("01", 14, false, &["21", "235", "10", "22"]),
    form("253", 13, true, &[]),
    form("255", 13, true, &[]),
    form("401", 0, false, &[]),
    form("402", 17, false, &[]),
    form("414", 13, false, &["254"]),
    form("417", 13, false, &[]),
    form("8003", 14, true, &[]),
    form("8004", 0, false, &[]),
    form("8006", 14, true, &["21"]),
    form("8010", 0, false, &["8011"]),
    form("8013", 0, false, &[]),
    form("8017", 18, false, &[]),
    form("8018", 18, false, &[]),
];

/// Names that the first edition of Digital Link had for application identifiers.
const NAMES: [(&str, &str); 8] = [
    ("gtin", "01"),
    ("ser", "21"),
    ("lot", "10"),
    ("cpv", "22"),
    ("sscc", "00"),
    ("gln", "414"),
    ("glnx", "254"),
    ("giai", "8004"),
];

const RESOLVER: &str = "https://id.gs1.org";

/// What scanners put before the data of a GS1 barcode (ISO/IEC 15424): GS1-128, DataBar, DataMatrix, QR and DotCode.
const SYMBOLOGIES: [&str; 5] = ["]C1", "]e0", "]d2", "]Q3", "]J1"];
/// The same of barcodes that hold a GTIN and nothing else: EAN-13, EAN-8, ITF-14.
const RETAIL: [&str; 3] = ["]E0", "]E4", "]I1"];
/// Ends a value whose length is not fixed (FNC1).
const SEPARATOR: char = '\u{1d}';

pub(super) fn canonical(text: &str) -> Option<String> {
    if let Some(rest) = after(text, "urn:epc:raw:") {
        let (_, digits) = rest.split_once(".x")?;
        return epc::name(&epc::bits(digits)?);
    }
    if let Some(rest) = after(text, "urn:epc:") {
        // Only links and labels may leave out zeros in front.
        return urn(rest).filter(|key| key.primary.0 != "01" || key.primary.1.len() == 14).as_ref().and_then(link);
    }
    if let Some(rest) = after(text, "https://").or_else(|| after(text, "http://")) {
        return digital_link(rest);
    }
    if let Some(rest) = SYMBOLOGIES.iter().find_map(|mark| text.strip_prefix(mark)) {
        return scanned(rest).as_ref().and_then(link);
    }
    if let Some(digits) = RETAIL.iter().find_map(|mark| text.strip_prefix(mark)) {
        return link(&Key { primary: ("01", digits.to_owned()), qualifiers: Vec::new() });
    }
    if text.starts_with('(') { element_string(text).as_ref().and_then(link) } else { None }
}

/// What a scanner reads, with or without the mark of its kind: element strings, Digital Links, and the digits of a GTIN.
pub(crate) fn barcode(text: &str) -> Option<String> {
    let text = text.trim_matches(char::is_whitespace);
    let gtin = || {
        matches!(text.len(), 8 | 12 | 13 | 14).then(|| Key { primary: ("01", text.to_owned()), qualifiers: Vec::new() })
    };
    canonical(text)
        .or_else(|| gtin().as_ref().and_then(link))
        .or_else(|| scanned(text.trim_start_matches(SEPARATOR)).as_ref().and_then(link))
}

/// The canonical Digital Link of a key; none if the key is not well-formed.
pub(crate) fn link(key: &Key<'_>) -> Option<String> {
    let (identifier, value) = &key.primary;
    let form = FORMS.iter().find(|form| form.identifier == *identifier)?;
    let value =
        if *identifier == "01" && matches!(value.len(), 8 | 12 | 13) { format!("{value:0>14}") } else { value.clone() };
    if form.digits > 0 {
        let (number, serial) = value.split_at_checked(form.digits)?;
        let (body, check) = number.split_at_checked(form.digits.saturating_sub(1))?;
        if check_digit(body)? != check || !(serial.is_empty() || form.serial) {
            return None;
        }
    }
    if value.is_empty() {
        return None;
    }
    let mut link = format!("{RESOLVER}/{identifier}/{}", encode(&value));
    let given = |wanted: &&&str| key.qualifiers.iter().find(|(name, _)| *name == **wanted);
    // A serial number tells items apart by itself; its lot and variant add nothing.
    if let Some((name, value)) = form.qualifiers.iter().find_map(|wanted| given(&wanted))
        && !(*name == "254" && value == "0")
    {
        link.push_str(&format!("/{name}/{}", encode(value)));
    }
    Some(link)
}

/// `id:sgtin:prefix.reference.serial` and its kin.
pub(super) fn urn(text: &str) -> Option<Key<'static>> {
    let (class, rest) = text.split_once(':')?;
    let (scheme, body) = rest.split_once(':')?;
    if class == "tag" {
        // `tag:sgtin-96:1.prefix.reference.serial`: how it is in the tag, and a filter, say nothing about the item.
        let (scheme, (_, body)) = (scheme.split('-').next()?, body.split_once('.')?);
        return urn(&format!("id:{scheme}:{body}"));
    }
    // A serial number may have points of its own.
    let count = match scheme {
        "sscc" | "pgln" | "giai" | "gsrn" | "gsrnp" | "ginc" | "gsin" => 2,
        "itip" => 5,
        _ => 3,
    };
    let parts: Vec<&str> = body.splitn(count, '.').collect();
    let key = |identifier, value, qualifiers| Some(Key { primary: (identifier, value), qualifiers });
    // The first digit of a reference goes before the company's prefix.
    let leading = |prefix: &str, reference: &str| {
        let (indicator, reference) = reference.split_at_checked(1)?;
        with_check(&format!("{indicator}{prefix}{reference}"))
    };
    match (class, scheme, parts.as_slice()) {
        ("id", "sgtin", [prefix, item, serial]) => key("01", leading(prefix, item)?, vec![("21", decode(serial)?)]),
        ("id", "upui", [prefix, item, serial]) => key("01", leading(prefix, item)?, vec![("235", decode(serial)?)]),
        ("class", "lgtin", [prefix, item, lot]) => key("01", leading(prefix, item)?, vec![("10", decode(lot)?)]),
        ("idpat", "sgtin", [prefix, item, "*"]) if *item != "*" => key("01", leading(prefix, item)?, Vec::new()),
        ("id", "itip", [prefix, item, piece, total, serial]) => {
            key("8006", leading(prefix, item)? + piece + total, vec![("21", decode(serial)?)])
        }
        ("id", "sscc", [prefix, reference]) => key("00", leading(prefix, reference)?, Vec::new()),
        ("id", "sgln", [prefix, place, extension]) => {
            key("414", with_check(&format!("{prefix}{place}"))?, vec![("254", decode(extension)?)])
        }
        ("id", "pgln", [prefix, party]) => key("417", with_check(&format!("{prefix}{party}"))?, Vec::new()),
        ("id", "grai", [prefix, kind, serial]) => {
            key("8003", with_check(&format!("0{prefix}{kind}"))? + &decode(serial)?, Vec::new())
        }
        ("id", "giai", [prefix, asset]) => key("8004", format!("{prefix}{}", decode(asset)?), Vec::new()),
        ("id", "gsrn", [prefix, service]) => key("8018", with_check(&format!("{prefix}{service}"))?, Vec::new()),
        ("id", "gsrnp", [prefix, service]) => key("8017", with_check(&format!("{prefix}{service}"))?, Vec::new()),
        ("id", "gdti", [prefix, kind, serial]) => {
            key("253", with_check(&format!("{prefix}{kind}"))? + &decode(serial)?, Vec::new())
        }
        ("id", "sgcn", [prefix, kind, serial]) => {
            key("255", with_check(&format!("{prefix}{kind}"))? + &decode(serial)?, Vec::new())
        }
        ("id", "ginc", [prefix, consignment]) => key("401", format!("{prefix}{}", decode(consignment)?), Vec::new()),
        ("id", "gsin", [prefix, shipment]) => key("402", with_check(&format!("{prefix}{shipment}"))?, Vec::new()),
        ("id", "cpi", [prefix, part, serial]) => {
            key("8010", format!("{prefix}{}", decode(part)?), vec![("8011", decode(serial)?)])
        }
        _ => None,
    }
}

/// `host/.../01/09506000134352/21/123?...`: on any host where a check digit shows that it is one.
fn digital_link(text: &str) -> Option<String> {
    let path = text.split(['?', '#']).next()?.trim_end_matches('/');
    let mut segments = path.split('/');
    let at_resolver = segments.next()?.eq_ignore_ascii_case("id.gs1.org");
    let segments: Vec<&str> = segments.collect();
    let identifier = |segment: &str| {
        let named = NAMES.iter().find(|(name, _)| *name == segment).map(|(_, identifier)| *identifier);
        named.or_else(|| FORMS.iter().map(|form| form.identifier).find(|known| *known == segment))
    };
    let (position, primary) =
        segments.iter().enumerate().find_map(|(position, segment)| Some((position, identifier(segment)?)))?;
    let form = FORMS.iter().find(|form| form.identifier == primary)?;
    if form.digits == 0 && !at_resolver {
        return None;
    }
    let mut pairs = segments.get(position.saturating_add(1)..)?.iter();
    let value = decode(pairs.next()?)?;
    let mut qualifiers = Vec::new();
    while let Some(name) = pairs.next() {
        let name = NAMES.iter().find(|(known, _)| known == name).map_or(*name, |(_, identifier)| *identifier);
        qualifiers.push((name, decode(pairs.next()?)?));
    }
    link(&Key { primary: (primary, value), qualifiers })
}

/// `(01)09506000134352(21)123`.
fn element_string(text: &str) -> Option<Key<'_>> {
    let mut pairs = Vec::new();
    for element in text.split('(').skip(1) {
        let (identifier, value) = element.split_once(')')?;
        if !identifier.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        pairs.push((identifier, value.to_owned()));
    }
    key_of(pairs)
}

/// `010950600013435221123`: identifiers without parentheses, whose digits say how long they and their values are (GS1 General
/// Specifications, sections 3.2 and 7.8.5).
fn scanned(mut rest: &str) -> Option<Key<'_>> {
    let mut pairs = Vec::new();
    while !rest.is_empty() {
        let first = rest.get(..2).filter(|first| first.bytes().all(|byte| byte.is_ascii_digit()))?;
        let (digits, length) = match first.parse::<u8>().ok()? {
            0 => (2, Some(18)),
            1..=3 => (2, Some(14)),
            4 => (2, Some(16)),
            11..=19 => (2, Some(6)),
            20 => (2, Some(2)),
            31..=36 => (4, Some(6)),
            41 => (3, Some(13)),
            23..=25 | 40 | 42 | 71 => (3, None),
            39 | 43 | 70 | 72 | 80..=82 => (4, None),
            _ => (2, None),
        };
        let (identifier, value) = rest.split_at_checked(digits)?;
        let length = length.or_else(|| value.find(SEPARATOR)).unwrap_or(value.len());
        let (value, behind) = value.split_at_checked(length)?;
        pairs.push((identifier, value.to_owned()));
        rest = behind.strip_prefix(SEPARATOR).unwrap_or(behind);
    }
    key_of(pairs)
}

/// The first of the elements that is a key, with the others.
fn key_of(mut pairs: Vec<(&str, String)>) -> Option<Key<'_>> {
    let primary = pairs.iter().position(|(name, _)| FORMS.iter().any(|form| form.identifier == *name))?;
    let primary = pairs.remove(primary);
    Some(Key { primary, qualifiers: pairs })
}

fn with_check(body: &str) -> Option<String> {
    check_digit(body).map(|check| format!("{body}{check}"))
}

/// GS1 General Specifications, section 7.9: weights 3 and 1 from the right.
fn check_digit(body: &str) -> Option<String> {
    let mut sum = 0u32;
    for (digit, weight) in body.bytes().rev().zip([3u32, 1].into_iter().cycle()) {
        let digit = char::from(digit).to_digit(10)?;
        sum = sum.saturating_add(digit.saturating_mul(weight));
    }
    Some((10u32.saturating_sub(sum % 10) % 10).to_string())
}

/// Percent-decoded text.
fn decode(text: &str) -> Option<String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        if byte != b'%' {
            bytes.push(byte);
            continue;
        }
        let digit = |byte: Option<u8>| char::from(byte?).to_digit(16).and_then(|digit| u8::try_from(digit).ok());
        bytes.push(digit(rest.next())? << 4 | digit(rest.next())?);
    }
    String::from_utf8(bytes).ok()
}

/// All but the unreserved characters of RFC 3986 percent-encoded.
pub(super) fn encode(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            out.push(char::from(byte));
        } else {
            out.push_str(&format!("%{byte:02X}"));
        }
    }
    out
}
