//! [`fill`]: the parts of `docs/json-rpc.md` that are tables of methods, types and errors.
use super::{
    Described, cost_name,
    failures::{FAILURES, Failure, GENERAL},
    notation::Fault,
    others::{NODES, reason},
    sections, types,
};
use crate::{api::Cost, methods};
use std::collections::{BTreeMap, BTreeSet};

/// Around what is written here.
const BEGIN: &str = "<!-- written by `make reference`: ";
const END: &str = "<!-- end -->\n";

/// The text with the parts between its marks as they must be.
///
/// # Errors
/// A mark names no part, or is not closed; what `methods.txt` and `types.txt` have wrong.
pub fn fill(text: &str) -> Result<String, Fault> {
    let mut filled = String::new();
    let mut pieces = text.split(BEGIN);
    filled += pieces.next().unwrap_or_default();
    for piece in pieces {
        let (part, rest) = piece.split_once(" -->\n").ok_or("a mark has no end")?;
        let (_, rest) = rest.split_once(END).ok_or_else(|| format!("`{part}` is not closed"))?;
        let written = match part {
            "costs" => {
                table(["cost", "a call"], COSTS.iter().map(|cost| [cost_name(*cost).into(), meaning(*cost).into()]))
            }
            "methods" => methods()?,
            "types" => table(["type", "is"], types()?.iter().map(|(name, told, _)| type_row(name, told))),
            "errors" => table(["name", "code", "for instance", "when"], GENERAL.iter().chain(&FAILURES).map(error_row)),
            "others" => others()?,
            _ => return Err(format!("there is no part `{part}`")),
        };
        filled += &format!("{BEGIN}{part} -->\n\n{written}\n{END}{rest}");
    }
    Ok(filled)
}

fn table<const N: usize>(head: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let row = |cells: &[String]| format!("| {} |\n", cells.join(" | "));
    let begin = [row(&head.map(str::to_owned)), format!("|{}\n", "---|".repeat(N))].concat();
    rows.fold(begin, |table, cells| table + &row(&cells))
}

const COSTS: [Cost; 5] = [Cost::Light, Cost::Past, Cost::Heavy, Cost::Waits, Cost::Subscription];

const fn meaning(cost: Cost) -> &'static str {
    match cost {
        Cost::Light => "reads the head, memory or single records, and needs no turn",
        Cost::Past => "is light at the newest block, and heavy at an older one",
        Cost::Heavy => {
            "waits for its client's turn, then computes within [limits](#limits) of time, gas and size: \
             a client has at most half of the turns"
        }
        Cost::Waits => "waits for a block, and is one of 1,024 calls of all clients that do",
        Cost::Subscription => "has messages until it is ended, and is one of 4,096 subscriptions of all clients",
    }
}

/// Inside a table a bar ends a cell, in code too.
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
        let table = table(["method", "answers", "cost", "errors", "also in"], rows);
        format!("### {}\n\n{introduction}{table}", section.title)
    };
    Ok(sections(&module)?.iter().map(section).collect::<Vec<_>>().join("\n"))
}

fn method_row(method: &Described<'_>) -> [String; 5] {
    let differs = method.differs.map(|differs| format!(" **Differs**: {differs}.")).unwrap_or_default();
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

fn type_row(name: &str, [definition, description]: &[&str; 2]) -> [String; 2] {
    [code(name), format!("{description} {}", code(definition))]
}

fn error_row(failure: &Failure) -> [String; 4] {
    [failure.name.into(), failure.code().to_string(), code(&failure.message()), failure.when.into()]
}

/// Whether a node's list, as in `others`, has a method.
fn has(methods: &str, name: &str) -> bool {
    names(methods).any(|method| method == name)
}

/// `eth: call chainId` is `eth_call`, `eth_chainId`.
fn names(methods: &str) -> impl Iterator<Item = String> {
    methods.lines().filter_map(|line| line.trim().split_once(": ")).flat_map(|(namespace, methods)| {
        methods.split(' ').map(move |method| format!("{namespace}_{method}")).collect::<Vec<_>>()
    })
}

/// What the others have and this node has not, by namespace.
fn others() -> Result<String, Fault> {
    let module = methods::module().map_err(|error| error.to_string())?;
    let mut missing = BTreeMap::<String, BTreeSet<String>>::new();
    for name in NODES.iter().flat_map(|(_, methods)| names(methods)) {
        let is_here = module.methods().iter().any(|method| method.name == name);
        if let Some((namespace, method)) = name.split_once('_').filter(|_| !is_here) {
            missing.entry(namespace.to_owned()).or_default().insert(method.to_owned());
        }
    }
    let row = |(namespace, methods): (&String, &BTreeSet<String>)| {
        let methods = methods.iter().map(|method| code(method)).collect::<Vec<_>>().join(", ");
        Ok([
            code(namespace),
            methods,
            reason(namespace).ok_or_else(|| format!("others.rs: why no {namespace}?"))?.into(),
        ])
    };
    let rows = missing.iter().map(row).collect::<Result<Vec<_>, Fault>>()?;
    Ok(table(["namespace", "methods", "here"], rows.into_iter()))
}
