//! Generates the API reference from the method registrations.
//!
//! ```text
//!  registration: names, arguments, costs ──┐
//!  methods.txt, types.txt: descriptions ───┼─> openrpc ──> rpc_discover, docs/reference/openrpc.json
//!  pervade-rpc-types: derived schemas ─────┤
//!  RpcError: codes and messages ───────────┤
//!  others: methods of geth, reth, Besu ────┴─> markdown ─> the marked sections of docs/reference/json-rpc.md
//! ```
//!
//! Every registered method must be described, and every described method must be registered. `make reference` writes
//! the files in `docs`, and a test checks that they are up to date.
mod derived;
mod failures;
mod markdown;
mod notation;
mod others;

use crate::{
    api::{Cost, Method, Module},
    methods,
};
use failures::DocumentedError;
pub use markdown::fill;
pub use notation::Fault;
use notation::{Field, NotationParser};
use serde_json::{Map, Value, json};

/// The descriptions of the methods, grouped into sections.
const METHODS: &str = include_str!("methods.txt");
/// The definitions of the types whose schemas are not derived, such as arguments with several accepted forms.
const TYPES: &str = include_str!("types.txt");

/// A group of related methods.
struct Section<'a> {
    title: &'a str,
    /// The lines of the section's introduction, in Markdown.
    introduction: Vec<&'a str>,
    methods: Vec<MethodDoc<'a>>,
}

/// A registered method with its documentation.
struct MethodDoc<'a> {
    name: &'static str,
    cost: Cost,
    parameters: Vec<Field>,
    result: Field,
    /// The parameters and the result, as written in `methods.txt`.
    signature: &'a str,
    summary: &'a str,
    failures: Vec<&'static DocumentedError>,
    /// The difference from geth, reth and Besu, if any.
    differs: Option<&'a str>,
}

/// Returns the OpenRPC document.
///
/// # Errors
/// Returns an error if `methods.txt` or `types.txt` is invalid.
pub fn openrpc() -> Result<Value, Fault> {
    let module = methods::module().map_err(|error| error.to_string())?;
    let methods = sections(&module)?.iter().flat_map(|section| &section.methods).map(method).collect::<Vec<_>>();
    let schemas = types()?;
    Ok(json!({
        "openrpc": "1.3.2",
        "info": {
            "title": "Pervade JSON-RPC",
            "description": "The objects of the standard Ethereum methods are specified in ethereum/execution-apis.",
            "version": env!("CARGO_PKG_VERSION"),
        },
        "methods": methods,
        "components": { "schemas": schemas },
    }))
}

fn method(method: &MethodDoc<'_>) -> Value {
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

/// Parses `methods.txt`, and checks that it describes exactly the registered methods.
fn sections(module: &Module) -> Result<Vec<Section<'static>>, Fault> {
    let mut sections: Vec<Section<'_>> = Vec::new();
    for line in METHODS.lines() {
        if let Some(title) = line.strip_prefix("# ") {
            sections.push(Section { title, introduction: Vec::new(), methods: Vec::new() });
            continue;
        }
        let section = sections.last_mut().ok_or("methods.txt must start with a title")?;
        match (line.strip_prefix("    "), section.methods.last_mut()) {
            (Some(detail), Some(method)) => method.add_detail(detail)?,
            (None, _) if is_signature(line) => section.methods.push(MethodDoc::new(line, module.methods())?),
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

impl<'a> MethodDoc<'a> {
    /// Parses a signature of the form `name(parameters) -> result`.
    fn new(line: &'a str, registered: &[Method]) -> Result<Self, Fault> {
        let in_line = |fault: Fault| format!("methods.txt: {line}: {fault}");
        let mut parser = NotationParser::new(line);
        let name = parser.name().map_err(in_line)?;
        let method = registered.iter().find(|method| method.name == name);
        let method = method.ok_or_else(|| in_line("no such method is registered".into()))?;
        let mut read = || {
            parser.expect("(")?;
            let (parameters, _) = parser.fields(")")?;
            parser.expect("->")?;
            let result = parser.field()?;
            parser.end()?;
            Ok::<_, Fault>((parameters, result))
        };
        let (parameters, result) = read().map_err(in_line)?;
        if parameters.len() != method.arguments_max {
            return Err(in_line(format!("the method is registered with {} parameters", method.arguments_max)));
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

    /// Parses an indented line below the signature.
    fn add_detail(&mut self, detail: &'a str) -> Result<(), Fault> {
        if let Some(names) = detail.strip_prefix("fails: ") {
            let find = |name| {
                failures::find(name).ok_or_else(|| format!("methods.txt: {}: unknown error name {name}", self.name))
            };
            self.failures = names.split(", ").map(find).collect::<Result<_, _>>()?;
        } else if let Some(differs) = detail.strip_prefix("differs: ") {
            self.differs = Some(differs);
        } else {
            self.summary = detail;
        }
        Ok(())
    }
}

/// Returns the derived schemas and those of `types.txt`, by name.
fn types() -> Result<Map<String, Value>, Fault> {
    let mut types = derived::schemas();
    let mut lines = TYPES.lines();
    while let Some(line) = lines.next() {
        let (name, definition) =
            line.split_once(" = ").ok_or_else(|| format!("types.txt: `{line}` is not a definition"))?;
        let in_type = |fault: &str| format!("types.txt: {name}: {fault}");
        let mut parser = NotationParser::new(definition);
        let schema = parser.schema().and_then(|schema| parser.end().map(|()| schema));
        let mut schema = schema.map_err(|fault| in_type(&fault))?;
        let description = lines.next().and_then(|line| line.strip_prefix("    "));
        schema["description"] = description.ok_or_else(|| in_type("the description is missing"))?.into();
        if types.insert(name.to_owned(), schema).is_some() {
            return Err(in_type("the type is already defined"));
        }
    }
    Ok(types)
}
