//! Normalizes Core Business Vocabulary (CBV) terms.

/// A CBV vocabulary, identified by its names in web URIs and in URNs.
#[derive(Debug, Clone, Copy)]
pub(super) struct CbvVocabulary {
    web: &'static str,
    urn: &'static str,
}

pub(super) const BIZ_STEP: CbvVocabulary = CbvVocabulary { web: "BizStep", urn: "bizstep" };
pub(super) const DISPOSITION: CbvVocabulary = CbvVocabulary { web: "Disp", urn: "disp" };
pub(super) const TRANSACTION: CbvVocabulary = CbvVocabulary { web: "BTT", urn: "btt" };
pub(super) const SOURCE_OR_DESTINATION: CbvVocabulary = CbvVocabulary { web: "SDT", urn: "sdt" };
pub(super) const ERROR_REASON: CbvVocabulary = CbvVocabulary { web: "ER", urn: "er" };

const WEB: &str = "https://ref.gs1.org/cbv/";
const URN: &str = "urn:epcglobal:cbv:";

/// Returns a term as a web URI. Terms with another URI scheme or namespace are returned unchanged.
pub(super) fn term(text: &str, family: CbvVocabulary) -> String {
    let bare = if let Some(rest) = text.strip_prefix(URN) {
        rest.strip_prefix(family.urn).and_then(|rest| rest.strip_prefix(':'))
    } else if let Some(rest) = text.strip_prefix("cbv:") {
        rest.strip_prefix(family.web).and_then(|rest| rest.strip_prefix('-'))
    } else {
        (!text.contains(':')).then_some(text)
    };
    match bare {
        Some(bare) => format!("{WEB}{}-{bare}", family.web),
        None => text.to_owned(),
    }
}

/// Returns a sensor report type as a URI in the GS1 Web Vocabulary.
pub(super) fn measurement(text: &str) -> String {
    let bare = text.strip_prefix("gs1:").unwrap_or(text);
    if bare.contains(':') { text.to_owned() } else { format!("https://gs1.org/voc/{bare}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn normalizes_all_term_notations() {
        let uri = "https://ref.gs1.org/cbv/BizStep-shipping";
        for text in ["shipping", "urn:epcglobal:cbv:bizstep:shipping", "cbv:BizStep-shipping", uri] {
            assert_eq!(term(text, BIZ_STEP), uri, "{text}");
        }
        assert_eq!(term("https://example.org/step", BIZ_STEP), "https://example.org/step");
        assert_eq!(measurement("Temperature"), "https://gs1.org/voc/Temperature");
        assert_eq!(measurement("example:Abc"), "example:Abc");
    }
}
