//! The reference of all methods, made of what the code says of itself.
//!
//! ```text
//!  registration: names, arguments, costs ──┐
//!  methods.txt, types.txt: what they mean ─┼─> openrpc ─> rpc_discover, docs/openrpc.json
//!  RpcError: codes and words ──────────────┤
//!  others: what geth, reth and Besu have ──┴─> page ────> docs/json-rpc.md, between its marks
//! ```
//!
//! A method that is registered and not described, or the other way round, is an error. The files in `docs` are written by
//! `make reference`; a test holds them to this.
mod failures;
mod notation;
mod others;
mod page;

use crate::{
    api::{Cost, Method, Module},
    methods,
};
use failures::Failure;
pub use notation::Fault;
use notation::{Field, Reader};
pub use page::fill;
use serde_json::{Map, Value, json};

/// Sections of methods with what is said of them.
const METHODS: &str = include_str!("methods.txt");
/// Types that methods name.
const TYPES: &str = include_str!("types.txt");

/// Methods that belong together.
struct Section<'a> {
    title: &'a str,
    /// Markdown.
    introduction: Vec<&'a str>,
    methods: Vec<Described<'a>>,
}

/// A method with all that is known of it.
struct Described<'a> {
    name: &'static str,
    cost: Cost,
    parameters: Vec<Field>,
    result: Field,
    /// Parameters and result as they are written.
    signature: &'a str,
    summary: &'a str,
    failures: Vec<&'static Failure>,
    /// From what geth, reth and Besu do.
    differs: Option<&'a str>,
}

/// The OpenRPC document.
///
/// # Errors
/// What `methods.txt` or `types.txt` has wrong.
pub fn openrpc() -> Result<Value, Fault> {
    let module = methods::module().map_err(|error| error.to_string())?;
    let methods = sections(&module)?.iter().flat_map(|section| &section.methods).map(method).collect::<Vec<_>>();
    let schemas = types()?.into_iter().map(|(name, _, schema)| (name.to_owned(), schema)).collect::<Map<_, _>>();
    Ok(json!({
        "openrpc": "1.3.2",
        "info": {
            "title": "Pervade JSON-RPC",
            "description": "Objects of Ethereum's own methods are those of the execution API (ethereum/execution-apis).",
            "version": env!("CARGO_PKG_VERSION"),
        },
        "methods": methods,
        "components": { "schemas": schemas },
    }))
}

fn method(method: &Described<'_>) -> Value {
    let parameters = method.parameters.iter().map(
        |parameter| json!({ "name": parameter.name, "required": parameter.is_required, "schema": parameter.schema }),
    );
    let errors = method.failures.iter().map(|failure| json!({ "code": failure.code(), "message": failure.message() }));
    let mut object = json!({
        "name": method.name,
        "summary": method.summary,
        "paramStructure": "by-position",
        "params": parameters.collect::<Vec<_>>(),
        "result": { "name": method.result.name, "schema": method.result.schema },
        "tags": [{ "name": cost_name(method.cost) }],
    });
    if !method.failures.is_empty() {
        object["errors"] = errors.collect::<Vec<_>>().into();
    }
    object
}

const fn cost_name(cost: Cost) -> &'static str {
    match cost {
        Cost::Light => "light",
        Cost::Past => "past",
        Cost::Heavy => "heavy",
        Cost::Waits => "waits",
        Cost::Subscription => "subscription",
    }
}

/// What is described, which must be what is registered.
fn sections(module: &Module) -> Result<Vec<Section<'static>>, Fault> {
    let mut sections: Vec<Section<'_>> = Vec::new();
    for line in METHODS.lines() {
        if let Some(title) = line.strip_prefix("# ") {
            sections.push(Section { title, introduction: Vec::new(), methods: Vec::new() });
            continue;
        }
        let section = sections.last_mut().ok_or("methods.txt begins without a title")?;
        match (line.strip_prefix("    "), section.methods.last_mut()) {
            (Some(detail), Some(method)) => method.tell(detail)?,
            (None, _) if is_signature(line) => section.methods.push(Described::new(line, module.methods())?),
            _ => section.introduction.push(line),
        }
    }
    let described: Vec<_> = sections.iter().flat_map(|section| &section.methods).map(|method| method.name).collect();
    match module.methods().iter().find(|method| !described.contains(&method.name)) {
        Some(method) => Err(format!("methods.txt: {} is not described", method.name)),
        None => Ok(sections),
    }
}

fn is_signature(line: &str) -> bool {
    line.split_once('(').is_some_and(|(name, _)| name.contains('_') && !name.contains([' ', '[', '`']))
}

impl<'a> Described<'a> {
    /// `name(parameters) -> result`.
    fn new(line: &'a str, registered: &[Method]) -> Result<Self, Fault> {
        let in_line = |fault: Fault| format!("methods.txt: {line}: {fault}");
        let mut reader = Reader::new(line);
        let name = reader.name().map_err(in_line)?;
        let method = registered.iter().find(|method| method.name == name);
        let method = method.ok_or_else(|| in_line("no such method is registered".into()))?;
        let mut read = || {
            reader.expect("(")?;
            let (parameters, _) = reader.fields(")")?;
            reader.expect("->")?;
            let result = reader.field()?;
            reader.end()?;
            Ok::<_, Fault>((parameters, result))
        };
        let (parameters, result) = read().map_err(in_line)?;
        if parameters.len() != method.arguments_max {
            return Err(in_line(format!("it is registered with {} parameters", method.arguments_max)));
        }
        Ok(Self {
            name: method.name,
            cost: method.cost,
            parameters,
            result,
            signature: line.get(name.len()..).unwrap_or_default(),
            summary: "",
            failures: Vec::new(),
            differs: None,
        })
    }

    /// A line below it.
    fn tell(&mut self, detail: &'a str) -> Result<(), Fault> {
        if let Some(names) = detail.strip_prefix("fails: ") {
            let find =
                |name| failures::find(name).ok_or_else(|| format!("methods.txt: {}: no failure {name}", self.name));
            self.failures = names.split(", ").map(find).collect::<Result<_, _>>()?;
        } else if let Some(differs) = detail.strip_prefix("differs: ") {
            self.differs = Some(differs);
        } else {
            self.summary = detail;
        }
        Ok(())
    }
}

/// Names, definitions with what is said of them, and schemas.
fn types() -> Result<Vec<(&'static str, [&'static str; 2], Value)>, Fault> {
    let mut types: Vec<(&str, [&str; 2], Value)> = Vec::new();
    for line in TYPES.lines() {
        match (line.strip_prefix("    "), line.split_once(" = ")) {
            (Some(description), _) => {
                let (_, [_, told], schema) = types.last_mut().ok_or("types.txt begins with a description")?;
                *told = description;
                schema["description"] = description.into();
            }
            (None, Some((name, definition))) => {
                let mut reader = Reader::new(definition);
                let schema = reader.schema().and_then(|schema| reader.end().map(|()| schema));
                types.push((name, [definition, ""], schema.map_err(|fault| format!("types.txt: {name}: {fault}"))?));
            }
            (None, None) => return Err(format!("types.txt: `{line}` defines nothing")),
        }
    }
    Ok(types)
}
