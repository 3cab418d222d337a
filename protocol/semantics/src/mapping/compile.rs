//! Validates a mapping document and compiles it.
use super::{
    Format, Mapping,
    checksum::Checksum,
    content::Content,
    document::Members,
    inherit::Inheritance,
    operand::Operand,
    rule::Rule,
    selector::CompileContext,
    setting::{SETTING, SettingsCache},
    signed::{self, SignatureRule},
};
use crate::{
    abi::Signature,
    binary::{Layout, LayoutItem, compile_layout},
    error::Error,
    json::{self, DocumentValue},
    limits::{CONSTANT_BITS_MAX, DOCUMENT_DEPTH_MAX},
    model::SemanticModel,
    protobuf::Schema,
    text::{LinePatterns, Pattern},
};
use pervade_rules::Rules;

/// The members that any mapping document may have.
const DOCUMENT: [&str; 5] = ["description", "model", "format", "observations", "content"];
/// The members that verify or complete a payload before the rules see it.
const FRAMING: [&str; 4] = ["checksum", "signature", "sequence", "inherit"];
/// The additional members of a document for binary payloads.
const BINARY: [&str; 4] = ["layout", "endian", "bitOrder", "port"];
/// The most memory that one byte of a document compiles to, as in `1+1+1`, in bytes.
const EXPANSION_MAX: usize = 256;
/// The most memory that an implicit variable takes in addition, in bytes.
const VARIABLE_BYTES: usize = 1_024;

pub(crate) fn compile(
    model: &SemanticModel,
    format: Format,
    program: &[u8],
    protocol: &'static Rules,
) -> Result<Mapping, Error> {
    if program.len() > protocol.mapping.program_bytes_max {
        return Err(Error::limit("bytes of a mapping", protocol.mapping.program_bytes_max));
    }
    let parsed = json::parse(program, DOCUMENT_DEPTH_MAX).map_err(|error| match error {
        Error::MalformedPayload { offset, reason } => Error::mapping(format!("byte {offset}"), reason),
        other => other,
    })?;
    if let Some(at) = find_oversized_number(&parsed) {
        return Err(Error::mapping(at, "number has too many digits or too large an exponent"));
    }
    let mut mapping = document(model, format, &parsed, "", 0, protocol)?;
    mapping.memory_bytes = mapping.memory_bytes.saturating_add(program.len().saturating_mul(EXPANSION_MAX));
    mapping.is_plain = mapping.has_only_plain_rules();
    signed::check(&mapping).map(|()| mapping)
}

/// Returns the JSON pointer of the first oversized number. A short literal such as `1e-4000` expands to thousands of
/// digits.
fn find_oversized_number(value: &DocumentValue) -> Option<String> {
    match value {
        DocumentValue::Number(number) => (number.bits() > CONSTANT_BITS_MAX).then(String::new),
        DocumentValue::Array(list) => {
            let mut each = list.iter().enumerate();
            each.find_map(|(position, inner)| find_oversized_number(inner).map(|at| format!("/{position}{at}")))
        }
        DocumentValue::Object(members) => {
            members.iter().find_map(|(name, inner)| find_oversized_number(inner).map(|at| format!("/{name}{at}")))
        }
        _ => None,
    }
}

/// Compiles the document at the JSON pointer `at`, which is nested inside `depth` other documents.
pub(super) fn document(
    model: &SemanticModel,
    format: Format,
    document: &DocumentValue,
    at: &str,
    depth: usize,
    protocol: &'static Rules,
) -> Result<Mapping, Error> {
    if !protocol.formats.contains(&format.name()) {
        let reason = format!("protocol version {} has no format {}", protocol.version, format.name());
        return Err(Error::mapping(format!("{at}/format"), reason));
    }

    let limits = &protocol.mapping;
    let format_members: &[&str] = match format {
        Format::Binary => &BINARY,
        Format::AbiEvent => &["event"],
        Format::AbiCall => &["call"],
        Format::Protobuf => &["schema", "message"],
        Format::Text => &["lines"],
        _ => &[],
    };
    let members = Members::new(document, at, &[&DOCUMENT[..], &SETTING[..], format_members, &FRAMING[..]].concat())?;
    let checksum = Checksum::compile(members, format)?;
    if members.text("format")?.is_some_and(|name| name != format.name()) {
        return Err(members.invalid("format", format!("must match the requested format, {}", format.name())));
    }
    if members.text("model")?.is_some_and(|iri| iri != model.iri()) {
        return Err(members.invalid("model", format!("must match the IRI of the model, {}", model.iri())));
    }

    // The structure of the payload comes first, because the rules refer to its names.
    let layout = if format == Format::Binary { Some(compile_layout(members)?) } else { None };
    let signature = match format {
        Format::AbiEvent => Some(signature(members, "event")?),
        Format::AbiCall => Some(signature(members, "call")?),
        _ => None,
    };
    let schema = if format == Format::Protobuf { Some(schema(members)?) } else { None };
    let lines = LinePatterns { patterns: patterns(members, protocol)?, inline: Vec::new() };
    let parameters =
        |signature: &Signature| signature.parameters.iter().map(|parameter| parameter.name.clone()).collect();
    let parameters = signature.as_ref().map(parameters).or_else(|| schema.as_ref().map(Schema::names));
    let mut context = CompileContext {
        protocol,
        format,
        layout: layout.as_ref(),
        parameters,
        fields: layout.as_ref().map(fields).unwrap_or_else(|| names(&lines)),
        inline: Vec::new(),
        lines,
        in_each: false,
        now_at: None,
        variables: 0,
        shared: SettingsCache::default(),
    };

    let signature_rule = SignatureRule::compile(members)?;
    let inheritance = Inheritance::compile(members, &context)?;
    let sequence =
        members.get("sequence").map(|value| Operand::standalone(value, &members.at("sequence"), &mut context));
    let sequence = sequence.transpose()?;

    let list = members.array("observations")?.unwrap_or_default();
    if list.is_empty() && !members.has("content") {
        return Err(members.invalid("observations", "must contain at least one rule"));
    }
    if list.len() > limits.rules_max {
        return Err(Error::limit("rules of a mapping", limits.rules_max));
    }
    let mut rules = Vec::with_capacity(list.len());
    for (position, value) in list.iter().enumerate() {
        rules.push(Rule::compile(value, &format!("{at}/observations/{position}"), members, model, &mut context)?);
    }
    let content = Content::compile(members, model, &mut context, depth)?.map(Box::new);

    // The rules have added their inline fields and patterns to the context.
    let CompileContext { inline, lines, now_at, variables, .. } = context;
    let nested_bytes = content.as_ref().map_or(0, |content| content.mapping.memory_bytes);
    Ok(Mapping {
        memory_bytes: variables
            .saturating_mul(VARIABLE_BYTES)
            .saturating_add(model.memory_bytes())
            .saturating_add(nested_bytes),
        is_plain: false,
        protocol,
        checksum,
        signature_rule,
        sequence,
        now_at,
        inheritance,
        format,
        model: model.clone(),
        rules,
        layout,
        inline,
        signature,
        schema,
        lines,
        content,
    })
}

/// Compiles the line patterns of a text mapping.
fn patterns(members: Members<'_>, protocol: &Rules) -> Result<Vec<Pattern>, Error> {
    let limits = &protocol.mapping;
    let list = members.array("lines")?.unwrap_or_default();
    if list.len() > limits.rules_max {
        return Err(Error::limit("patterns of a mapping", limits.rules_max));
    }
    let each = list.iter().enumerate().map(|(position, value)| {
        let invalid = |reason: String| members.invalid(&format!("lines/{position}"), reason);
        let text =
            value.as_text().ok_or_else(|| invalid("must be a pattern, such as \"{time};{temperature}\"".to_owned()))?;
        let pattern = Pattern::parse(text, protocol).map_err(invalid)?;
        if pattern.names().any(str::is_empty) {
            return Err(invalid("values in line patterns must be named; use {*} to skip one".to_owned()));
        }
        Ok(pattern)
    });
    each.collect()
}

fn names(lines: &LinePatterns) -> Vec<String> {
    let mut names: Vec<_> = lines.patterns.iter().flat_map(Pattern::names).map(str::to_owned).collect();
    names.sort();
    names.dedup();
    names
}

fn schema(members: Members<'_>) -> Result<Schema, Error> {
    let text = members
        .text("schema")?
        .ok_or_else(|| members.invalid("schema", "must contain message definitions in .proto syntax"))?;
    Schema::parse(text, members.text("message")?).map_err(|reason| members.invalid("schema", reason))
}

fn signature(members: Members<'_>, name: &str) -> Result<Signature, Error> {
    let text = members.text(name)?.ok_or_else(|| members.invalid(name, "must be a Solidity signature"))?;
    Signature::parse(text).map_err(|reason| members.invalid(name, reason))
}

/// Returns the names of all fields in a layout.
pub(super) fn fields(layout: &Layout) -> Vec<String> {
    fn collect(items: &[LayoutItem], found: &mut Vec<String>) {
        for item in items {
            match item {
                LayoutItem::Field(field) => found.extend(field.name.clone()),
                LayoutItem::Compute { name, .. } => found.push(name.clone()),
                LayoutItem::When { then, otherwise, .. } => {
                    collect(then, found);
                    collect(otherwise, found);
                }
                LayoutItem::Switch { cases, otherwise, .. } => {
                    cases.iter().for_each(|case| collect(case.items(), found));
                    if let crate::binary::Otherwise::Items(items) = otherwise {
                        collect(items, found);
                    }
                }
                LayoutItem::Repeat { items, .. } | LayoutItem::Window { items, .. } => collect(items, found),
            }
        }
    }
    let mut found = if layout.port { vec!["port".to_owned()] } else { Vec::new() };
    collect(&layout.items, &mut found);
    found.sort();
    found.dedup();
    found
}
