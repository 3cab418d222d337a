//! Generates the tables of methods, types and errors in `docs/reference/json-rpc.md`.
use super::{
    MethodDoc, cost_name,
    failures::{DocumentedError, FAILURES, GENERAL},
    notation::{Fault, format_schema},
    others::{NODES, reason},
    sections, types,
};
use crate::{api::Cost, methods};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The markers that enclose a generated section.
const BEGIN: &str = "<!-- written by `make reference`: ";
const END: &str = "<!-- end -->\n";

/// Returns the text with all generated sections regenerated.
///
/// # Errors
/// Returns an error if a marker is unknown or unclosed, or if `methods.txt` or `types.txt` is invalid.
pub fn fill(text: &str) -> Result<String, Fault> {
    let mut filled = String::new();
    let mut pieces = text.split(BEGIN);
    filled += pieces.next().unwrap_or_default();
    for piece in pieces {
        let (part, rest) = piece.split_once(" -->\n").ok_or("a marker is not terminated")?;
        let (_, rest) = rest.split_once(END).ok_or_else(|| format!("`{part}` is not closed"))?;
        let written = match part {
            "costs" => {
                table(["Cost", "Behavior"], COSTS.iter().map(|cost| [cost_name(*cost).into(), meaning(*cost).into()]))
            }
            "methods" => methods()?,
            "types" => table(["Type", "Description"], types()?.iter().map(|(name, schema)| type_row(name, schema))),
            "errors" => table(["Name", "Code", "Example", "Cause"], GENERAL.iter().chain(&FAILURES).map(error_row)),
            "others" => others()?,
            _ => return Err(format!("unknown section `{part}`")),
        };
        filled += &format!("{BEGIN}{part} -->\n\n{written}\n{END}{rest}");
    }
    Ok(filled)
}

fn table<const N: usize>(head: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let row = |cells: &[String]| format!("| {} |\n", cells.join(" | "));
    let header = [row(&head.map(str::to_owned)), format!("|{}\n", "---|".repeat(N))].concat();
    rows.fold(header, |table, cells| table + &row(&cells))
}

const COSTS: [Cost; 5] = [Cost::Light, Cost::Past, Cost::Heavy, Cost::Waits, Cost::Subscription];

const fn meaning(cost: Cost) -> &'static str {
    match cost {
        Cost::Light => "Reads the head, memory or single records, and runs immediately.",
        Cost::Past => "Is light at the latest block and heavy at older blocks.",
        Cost::Heavy => {
            "Waits in a fair queue, then runs within [limits](#limits) on time, gas and size. \
             A client gets at most half of the concurrent calls."
        }
        Cost::Waits => "Waits for a block. All clients together can have 1,024 such calls.",
        Cost::Subscription => {
            "Sends notifications until it is canceled. All clients together can have 4,096 subscriptions."
        }
    }
}

/// Formats inline code for a table cell, where a `|` must be escaped even inside code.
fn code(text: &str) -> String {
    format!("`{}`", text.replace('|', "\\|"))
}

fn methods() -> Result<String, Fault> {
    let module = methods::module().map_err(|error| error.to_string())?;
    let section = |section: &super::Section<'_>| {
        let introduction = match section.introduction.join("\n").trim() {
            "" => String::new(),
            text => format!("{text}\n\n"),
        };
        let rows = section.methods.iter().map(method_row);
        let table = table(["Method", "Description", "Cost", "Errors", "Also in"], rows);
        format!("### {}\n\n{introduction}{table}", section.title)
    };
    Ok(sections(&module)?.iter().map(section).collect::<Vec<_>>().join("\n"))
}

fn method_row(method: &MethodDoc<'_>) -> [String; 5] {
    let differs =
        method.differs.map(|differs| format!(" **Difference from other clients**: {differs}.")).unwrap_or_default();
    let failures = method.failures.iter().map(|failure| failure.name).collect::<Vec<_>>().join(", ");
    let also = NODES.iter().filter(|(_, methods)| has(methods, method.name)).map(|(node, _)| *node);
    [
        code(&format!("{}{}", method.name, method.signature)),
        format!("{}{differs}", method.summary),
        cost_name(method.cost).to_owned(),
        failures,
        also.collect::<Vec<_>>().join(", "),
    ]
}

fn type_row(name: &str, schema: &Value) -> [String; 2] {
    let description =
        schema["description"].as_str().unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ");
    [code(name), format!("{description} {}", code(&format_schema(schema)))]
}

fn error_row(failure: &DocumentedError) -> [String; 4] {
    [failure.name.into(), failure.code().to_string(), code(&failure.message()), failure.when.into()]
}

/// Returns whether a method list from `others.rs` contains a method.
fn has(methods: &str, name: &str) -> bool {
    names(methods).any(|method| method == name)
}

/// Expands a method list. For example, `eth: call chainId` yields `eth_call` and `eth_chainId`.
fn names(methods: &str) -> impl Iterator<Item = String> {
    methods.lines().filter_map(|line| line.trim().split_once(": ")).flat_map(|(namespace, methods)| {
        methods.split(' ').map(move |method| format!("{namespace}_{method}")).collect::<Vec<_>>()
    })
}

/// Returns the table of methods that other clients have and Pervade does not, by namespace.
fn others() -> Result<String, Fault> {
    let module = methods::module().map_err(|error| error.to_string())?;
    let mut missing = BTreeMap::<String, BTreeSet<String>>::new();
    for name in NODES.iter().flat_map(|(_, methods)| names(methods)) {
        let is_supported = module.methods().iter().any(|method| method.name == name);
        if let Some((namespace, method)) = name.split_once('_').filter(|_| !is_supported) {
            missing.entry(namespace.to_owned()).or_default().insert(method.to_owned());
        }
    }
    let row = |(namespace, methods): (&String, &BTreeSet<String>)| {
        let methods = methods.iter().map(|method| code(method)).collect::<Vec<_>>().join(", ");
        Ok([
            code(namespace),
            methods,
            reason(namespace).ok_or_else(|| format!("others.rs: no explanation for the namespace {namespace}"))?.into(),
        ])
    };
    let rows = missing.iter().map(row).collect::<Result<Vec<_>, Fault>>()?;
    Ok(table(["Namespace", "Methods", "In Pervade"], rows.into_iter()))
}
