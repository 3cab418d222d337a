//! Decides whether a mapping reads the properties of an earlier one in the same way.
//!
//! Triggers and agreements name a mapping, because another one could scale the values. The comparison is therefore
//! strict: a *continuation* may only append what cannot reach the earlier properties.
use super::{Mapping, compile::fields, content::Content};
use crate::binary::{Layout, LayoutItem};

impl Mapping {
    /// Returns whether this mapping is `earlier` on a model that has grown, with further rules only for the new properties.
    /// A binary layout may also gain fields with new names at its end.
    pub fn continues(&self, earlier: &Self) -> bool {
        let known = earlier.model.properties();
        let properties = self.model.properties();
        self.model.revisions().count() > earlier.model.revisions().count()
            && properties.starts_with(known)
            && self.appends_to(earlier)
    }

    fn appends_to(&self, earlier: &Self) -> bool {
        // Listing every field makes the compiler ask about a new one.
        let Self {
            protocol: _,
            memory_bytes: _,
            is_plain: _,
            now_at: _,
            model,
            checksum,
            signature_rule,
            sequence,
            inheritance,
            format,
            rules,
            layout,
            inline,
            signature,
            schema,
            lines,
            content,
        } = earlier;
        let has_same_frame = (&self.format, &self.checksum, &self.signature_rule, &self.sequence, &self.inheritance)
            == (format, checksum, signature_rule, sequence, inheritance);
        let has_same_fields = (&self.signature, &self.schema, &self.lines.patterns)
            == (signature, schema, &lines.patterns)
            && self.inline.starts_with(inline)
            && self.lines.inline.starts_with(&lines.inline)
            && both_or_neither(self.layout.as_ref(), layout.as_ref(), appends_fields);
        let added = self.rules.strip_prefix(rules.as_slice());
        has_same_frame
            && has_same_fields
            && added.is_some_and(|added| added.iter().all(|rule| rule.property >= model.properties().len()))
            && both_or_neither(self.content.as_deref(), content.as_deref(), |later, earlier| {
                later.has_envelope_of(earlier) && later.mapping.appends_to(&earlier.mapping)
            })
    }
}

impl Content {
    fn has_envelope_of(&self, other: &Self) -> bool {
        let Self { value, encoding, each, port, setting, required, fields, mapping: _ } = other;
        (&self.value, &self.encoding, &self.each, &self.port, &self.setting, &self.required, &self.fields)
            == (value, encoding, each, port, setting, required, fields)
    }
}

fn both_or_neither<T>(later: Option<&T>, earlier: Option<&T>, fits: impl Fn(&T, &T) -> bool) -> bool {
    match (later, earlier) {
        (Some(later), Some(earlier)) => fits(later, earlier),
        (later, earlier) => later.is_none() && earlier.is_none(),
    }
}

/// Returns whether a layout only appends plain fields. One with a known name would feed the earlier rules.
fn appends_fields(later: &Layout, earlier: &Layout) -> bool {
    let Layout { order, endian, port, items, looks_ahead } = earlier;
    let known = fields(earlier);
    let is_new = |item: &LayoutItem| match item {
        LayoutItem::Field(field) => field.name.as_ref().is_none_or(|name| known.binary_search(name).is_err()),
        _ => false,
    };
    (&later.order, &later.endian, &later.port, &later.looks_ahead) == (order, endian, port, looks_ahead)
        && later.items.strip_prefix(items.as_slice()).is_some_and(|added| added.iter().all(is_new))
}

#[cfg(test)]
mod tests {
    use crate::{Format, Mapping, SemanticModel};

    const FIRST: &str = r#"{"iri":"urn:m","properties":[{"iri":"urn:t"}]}"#;
    const GROWN: &str = r#"{"iri":"urn:m","properties":[{"iri":"urn:t"},{"iri":"urn:h","revision":2}]}"#;
    const RESCALED: &str =
        r#"{"iri":"urn:m","properties":[{"iri":"urn:t","exponent":-1},{"iri":"urn:h","revision":2}]}"#;

    /// Compiles a document in which `T` and `H` stand for the usual rules.
    fn compile(model: &str, format: Format, document: &str) -> Mapping {
        let path = if format == Format::Json { "$." } else { "" };
        let rule = |name| format!(r#"{{"property":"urn:{name}","value":"{path}{name}"}}"#);
        let document = document.replace('T', &rule("t")).replace('H', &rule("h"));
        Mapping::compile(&SemanticModel::parse(model.as_bytes()).unwrap(), format, document.as_bytes()).unwrap()
    }

    #[test]
    fn continuation_only_appends_rules_for_new_properties() {
        let earlier = compile(FIRST, Format::Json, r#"{"observations":[T]}"#);
        for (model, document, continues) in [
            (GROWN, r#"{"description":"Firmware 2", "observations": [T, H]}"#, true),
            (GROWN, r#"{"observations":[T]}"#, true),
            (FIRST, r#"{"observations":[T]}"#, false),
            (RESCALED, r#"{"observations":[T,H]}"#, false),
            (GROWN, r#"{"observations":[H]}"#, false),
            (GROWN, r#"{"observations":[H,T]}"#, false),
            (GROWN, r#"{"observations":[T,H,{"property":"urn:t","value":"$.other"}]}"#, false),
            (GROWN, r#"{"observations":[{"property":"urn:t","value":"$.t","scale":2},H]}"#, false),
            (GROWN, r#"{"time":{"path":"$.at","format":"unix-s"},"observations":[T,H]}"#, false),
        ] {
            assert_eq!(compile(model, Format::Json, document).continues(&earlier), continues, "{document}");
        }
    }

    #[test]
    fn continuation_can_append_fields_to_a_layout_and_rules_to_a_nested_mapping() {
        let binary = |model, names: &[&str], rules| {
            let fields = Vec::from_iter(names.iter().map(|name| format!(r#"{{"name":"{name}","bits":8}}"#))).join(",");
            compile(model, Format::Binary, &format!(r#"{{"layout":[{fields}],"observations":[{rules}]}}"#))
        };
        let earlier = binary(FIRST, &["t"], "T");
        assert!(binary(GROWN, &["t", "h"], "T,H").continues(&earlier));
        assert!(!binary(GROWN, &["h", "t"], "T,H").continues(&earlier));

        let nested = |model, member: &str, rules: &str| {
            let inner = format!(r#"{{"format":"Json","observations":[{rules}]}}"#);
            let content = format!(r#"{{"value":"$.{member}","encoding":"base64","mapping":{inner}}}"#);
            compile(model, Format::Json, &format!(r#"{{"content":{content}}}"#))
        };
        let earlier = nested(FIRST, "data", "T");
        assert!(nested(GROWN, "data", "T,H").continues(&earlier));
        assert!(!nested(GROWN, "other", "T,H").continues(&earlier));
    }
}
