//! Normalizes identifiers, so that one item has one subject however partners, scanners and servers write it. The
//! subject is the Keccak-256 hash of the canonical form.
//!
//! ```text
//!  urn:epc:id:sgtin:9506000.013435.123                       ┐
//!  https://shop.example/01/09506000134352/10/L7/21/123?x=1   ├► https://id.gs1.org/01/09506000134352/21/123
//!  (01)09506000134352(21)123                                 │
//!  ]d2010950600013435221123 (scanner output)                 ┘
//!  urn:dev:mac:00-24-BE-80-4F-F1, 00:24:be:80:4f:f1          ──► urn:dev:mac:0024befffe804ff1
//!  urn:uuid:F81D4FAE-..., F81D4FAE-...                       ──► urn:uuid:f81d4fae-...
//! ```
//!
//! Only self-describing identifiers are normalized. A bare number or EUI is treated as an opaque string unless the
//! mapping specifies its type.
mod device;
mod epc;
mod gs1;

pub(crate) use device::parse_server_eui;
pub(crate) use gs1::{Gs1Key, barcode, link};

use crate::base64;
use alloy_primitives::{B256, keccak256};
use std::borrow::Cow;

/// Returns the canonical form of an identifier. Unrecognized strings are returned unchanged.
pub fn canonical(text: &str) -> Cow<'_, str> {
    match gs1::canonical(text).or_else(|| device::canonical(text)) {
        Some(canonical) => Cow::Owned(canonical),
        None => Cow::Borrowed(text),
    }
}

/// Returns the canonical form of an EPC from an RFID reader, given as a URN or as the tag's bits in hexadecimal or
/// base64.
pub(crate) fn parse_reader_epc(text: &str) -> Option<String> {
    if text.contains(':') {
        return gs1::canonical(text);
    }
    let digits: String = text.strip_prefix("0x").unwrap_or(text).split([' ', '-']).collect();
    epc::name(&epc::bits(&digits).or_else(|| base64::decode(text))?)
}

/// Returns the subject of an identifier, which is the Keccak-256 hash of its canonical form.
pub fn subject(text: &str) -> B256 {
    keccak256(canonical(text).as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn normalizes_all_notations() {
        for (canonical_form, others) in [
            (
                "https://id.gs1.org/01/09506000134352/21/123",
                &[
                    "urn:epc:id:sgtin:9506000.013435.123",
                    "URN:EPC:id:sgtin:9506000.013435.123",
                    "urn:epc:tag:sgtin-96:1.9506000.013435.123",
                    "urn:epc:raw:96.x30364433400D1EC00000007B",
                    "https://id.gs1.org/01/9506000134352/21/123",
                    "http://shop.example/a/01/09506000134352/10/L7/21/123?17=261231#x",
                    "https://id.gs1.org/gtin/9506000134352/ser/123",
                    "(01)09506000134352(21)123",
                    "(01)09506000134352(10)L7(21)123",
                    "(21)123(01)09506000134352",
                    "]d20109506000134352172612311021\u{1d}21123",
                    "]C1010950600013435221123",
                    // A 208-bit tag with an alphanumeric serial number and padding from the reader.
                    "urn:epc:raw:208.x36164433400D1ED8B26600000000000000000000000000000000",
                ][..],
            ),
            (
                "https://id.gs1.org/01/09506000134352/21/a%2Fb",
                &["urn:epc:id:sgtin:9506000.013435.a%2fb", "(01)09506000134352(21)a/b"],
            ),
            ("https://id.gs1.org/01/09506000134352/21/a.b", &["urn:epc:id:sgtin:9506000.013435.a.b"]),
            ("https://id.gs1.org/01/09506000134352/21/0", &["urn:epc:id:sgtin:9506000.013435.0"]),
            (
                "https://id.gs1.org/01/09506000134352/10/L7",
                &["urn:epc:class:lgtin:9506000.013435.L7", "(01)09506000134352(10)L7"],
            ),
            (
                "https://id.gs1.org/01/09506000134352",
                &["urn:epc:idpat:sgtin:9506000.013435.*", "(01)09506000134352", "]E09506000134352"],
            ),
            (
                "https://id.gs1.org/00/195060001234567890",
                &["urn:epc:id:sscc:9506000.1123456789", "(00)195060001234567890", "]C100195060001234567890"],
            ),
            (
                "https://id.gs1.org/414/9521321000018",
                &["urn:epc:id:sgln:9521321.00001.0", "https://x.example/414/9521321000018/254/0"],
            ),
            (
                "https://id.gs1.org/414/9521321000018/254/A7",
                &["urn:epc:id:sgln:9521321.00001.A7", "(414)9521321000018(254)A7"],
            ),
            ("https://id.gs1.org/417/9521321000018", &["urn:epc:id:pgln:9521321.00001"]),
            (
                "https://id.gs1.org/8006/040123451234560102/21/987",
                &["urn:epc:id:itip:4012345.012345.01.02.987", "(8006)040123451234560102(21)987"],
            ),
            ("https://id.gs1.org/8003/0952132165432790", &["urn:epc:id:grai:9521321.65432.90"]),
            (
                "https://id.gs1.org/8004/95213216543219",
                &["urn:epc:id:giai:9521321.6543219", "http://id.gs1.org/giai/95213216543219"],
            ),
            (
                "urn:dev:mac:0024befffe804ff1",
                &[
                    "urn:dev:mac:0024BEFFFE804FF1",
                    "URN:DEV:MAC:00-24-be-80-4f-f1",
                    "00:24:BE:80:4F:F1",
                    "0024.be80.4ff1",
                    "00-24-be-ff-fe-80-4f-f1",
                ],
            ),
            ("urn:dev:ow:10e2073a01080063_temp", &["urn:dev:ow:10E2073A01080063_temp"]),
            (
                "urn:uuid:f81d4fae-7dec-11d0-a765-00a0c91e6bf6",
                &["urn:uuid:F81D4FAE-7DEC-11D0-A765-00A0C91E6BF6", "F81D4FAE-7DEC-11D0-A765-00A0C91E6BF6"],
            ),
        ] {
            assert_eq!(canonical(canonical_form), canonical_form);
            for other in others {
                assert_eq!(canonical(other), canonical_form, "{other}");
            }
        }
    }

    #[test]
    fn barcodes_need_no_symbology_identifier() {
        let item = "https://id.gs1.org/01/09506000134352/21/123";
        for text in [
            "010950600013435221123",
            "\u{1d}0109506000134352172612311021\u{1d}21123\r",
            "(01)09506000134352(21)123",
            item,
        ] {
            assert_eq!(barcode(text).as_deref(), Some(item), "{text}");
        }
        for (text, expected) in [
            ("9506000134352", "https://id.gs1.org/01/09506000134352"),
            ("00195060001234567890", "https://id.gs1.org/00/195060001234567890"),
            ("96385074", "https://id.gs1.org/01/00000096385074"),
        ] {
            assert_eq!(barcode(text).as_deref(), Some(expected), "{text}");
        }
        for text in ["", "9506000134353", "hello", "123"] {
            assert_eq!(barcode(text), None, "{text}");
        }
    }

    #[test]
    fn parses_rfid_reader_output() {
        let item = "https://id.gs1.org/01/09506000134352/21/123";
        for text in [
            "30364433400D1EC00000007B",
            "0x30364433400d1ec00000007b",
            "3036-4433-400D-1EC0-0000-007B",
            "MDZEM0ANHsAAAAB7",
            "urn:epc:id:sgtin:9506000.013435.123",
        ] {
            assert_eq!(parse_reader_epc(text).as_deref(), Some(item), "{text}");
        }
        // A 198-bit tag written with an odd number of hexadecimal digits.
        assert!(parse_reader_epc("36164433400D1ED9B2C2BF10000000000000000000000000000").is_some());
        assert_eq!(parse_reader_epc("E28011606000020000000000"), None);
    }

    #[test]
    fn leaves_unrecognized_identifiers_unchanged() {
        for text in [
            "",
            "A84041FFFF123456",
            "012345678905",
            // Invalid check digits.
            "https://shop.example/01/09506000134353/21/123",
            "(01)09506000134353",
            "https://shop.example/8004/95213216543219",
            "https://shop.example/products/21/123",
            "urn:epc:id:sgtin:9506000.013435",
            "urn:epc:id:sgtin:95060.013435.1",
            "urn:epc:id:gid:1.2.3",
            "urn:dev:os:32473-123",
            "urn:dev:mac:12",
            "12:30",
            "container-7",
            "é:é:é:é:é:é",
            // No symbology identifier, a truncated value, and no digits.
            "010950600013435221123",
            "]C101095060001343",
            "]d2é",
            // GTINs of 11 and 15 digits.
            "(01)00096385074",
            "(01)095060001343521",
            // Groups that no address or UUID has.
            "0024be:804ff1",
            "00:2:4be:80:4f:f1",
            "G81D4FAE-7DEC-11D0-A765-00A0C91E6BF6",
        ] {
            assert_eq!(canonical(text), text);
        }
    }

    #[test]
    fn an_eui_in_base64_has_eight_bytes_and_padding() {
        assert_eq!(parse_server_eui("AAECAwQFBgc=").as_deref(), Some("urn:dev:mac:0001020304050607"));
        assert_eq!((parse_server_eui("AAECAwQFBgc"), parse_server_eui("AAECAwQF=")), (None, None));
    }
}
