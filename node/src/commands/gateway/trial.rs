//! `pervade gateway try`: one exchange with a thing, step by step.
use crate::{
    NodeError,
    commands::{
        mapping::load,
        thing::description::{compact, of_url},
    },
    gateway::bindings,
    keys::random_bytes,
};
use alloy_primitives::{B256, hex};
use clap::{Args, ValueEnum};
use pervade_gateway::{Bindings, Failure, FailureCode, Input, Operation, Thing};
use pervade_semantics::{Counter, json};
use std::{
    path::PathBuf,
    time::{Duration, SystemTime},
};

/// How long a message of the thing's own is waited for.
const MESSAGE_TIME_MAX: Duration = Duration::from_secs(60);
/// An answer that is shown, bytes.
const SHOWN_BYTES_MAX: usize = 1_024;

/// A thing, and what to ask it.
#[derive(Debug, Args)]
pub struct TryArgs {
    /// Thing Description (JSON), or the topic of a thing without one: mqtt://broker/plant/cellar
    #[arg(value_name = "DESCRIPTION")]
    pub description: PathBuf,
    /// Property, action or event of the thing
    #[arg(value_name = "AFFORDANCE", default_value = "state")]
    pub affordance: String,
    /// TOML file with what the gateway may reach, and its credentials
    #[arg(long, env = "PERVADE_GATEWAY", value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// What the gateway may reach besides: mqtt://localhost/plant, with all below it
    #[arg(long, env = "PERVADE_GATEWAY_ALLOW", value_name = "URLS", value_delimiter = ',')]
    pub allow: Vec<String>,
    /// What to do (without it: read; observe for a topic or a Thing Model)
    #[arg(long, value_name = "OPERATION", value_enum)]
    pub operation: Option<Trial>,
    /// Input as a request has it: {"uriVariables": {...}, "data": ...}
    #[arg(long, value_name = "JSON", default_value = "")]
    pub input: String,
    /// Mapping (JSON) to read what comes back through
    #[arg(long, value_name = "FILE")]
    pub mapping: Option<PathBuf>,
    /// Model of the mapping (JSON; without it: model.json beside the mapping)
    #[arg(long, value_name = "FILE", requires = "mapping")]
    pub model: Option<PathBuf>,
}

/// What to do with a thing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Trial {
    /// Read a property
    Read,
    /// Write a property
    Write,
    /// Invoke an action
    Invoke,
    /// Wait for the next change of a property
    Observe,
    /// Wait for an event
    Subscribe,
}

impl From<Trial> for Operation {
    fn from(trial: Trial) -> Self {
        match trial {
            Trial::Read => Self::ReadProperty,
            Trial::Write => Self::WriteProperty,
            Trial::Invoke => Self::InvokeAction,
            Trial::Observe => Self::ObserveProperty,
            Trial::Subscribe => Self::SubscribeEvent,
        }
    }
}

/// Tries it, and prints each step.
pub(super) async fn run(args: &TryArgs) -> Result<(), NodeError> {
    let url = args.description.to_str().filter(|text| text.contains("://"));
    // Who names an address and no rules means to reach it.
    let broker = url.map(|url| url.split('/').take(3).collect::<Vec<_>>().join("/"));
    let implied = broker.filter(|_| args.config.is_none() && args.allow.is_empty());
    let bindings = bindings(args.config.as_deref(), &[args.allow.as_slice(), implied.as_slice()].concat())?;
    let text = match url {
        Some(url) => of_url(url, &args.affordance).into_bytes(),
        None => std::fs::read(&args.description).map_err(NodeError::file("read", &args.description))?,
    };
    let failed = |failure: Failure| NodeError::Mapping {
        file: args.description.clone(),
        reason: format!("{}: {failure}", args.affordance),
    };
    let text = compact(&text)
        .map_err(|error| NodeError::Mapping { file: args.description.clone(), reason: error.to_string() })?;
    let thing = Thing::parse(text.as_bytes()).map_err(failed)?.with_origin(pervade_gateway::Origin::Operator);
    let input = Input::parse(args.input.as_bytes()).map_err(failed)?;
    let is_heard = thing.is_model() || url.is_some_and(|url| url.starts_with("mqtt"));
    let operation = Operation::from(args.operation.unwrap_or(if is_heard { Trial::Observe } else { Trial::Read }));
    let (target, address) =
        Box::pin(bindings.locate(&thing, operation, &args.affordance, &input)).await.map_err(failed)?;
    println!("form       {target}, allowed, at {address}");
    let (kind, body) = Box::pin(exchange(&bindings, &thing, operation, args, &input)).await.map_err(failed)?;
    println!("answer     {}, {} bytes", kind.as_deref().unwrap_or("no media type"), body.len());
    println!("           {}", readable(&body));
    let Some(file) = &args.mapping else { return Ok(()) };
    let (mapping, _) = load(file, args.model.as_deref())?;
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let now_ms = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
    let read = mapping.read(B256::ZERO, &body, now_ms, &mut Counter::default());
    let wrong = |error: pervade_semantics::Error| NodeError::Mapping { file: file.clone(), reason: error.to_string() };
    let said = read.map_err(wrong)?;
    said.left_out.iter().for_each(|left| println!("left out   {}: {}", left.rule, left.reason));
    if said.observations.is_empty() {
        let reason = "it finds no value in this: `pervade mapping run --explain` shows each rule".to_owned();
        return Err(NodeError::Mapping { file: file.clone(), reason });
    }
    for observation in said.observations {
        let known = mapping.model().properties().iter().find(|property| property.id == observation.property);
        println!("observed   {}", json::write(&observation.to_value(known.map_or("", |property| &property.iri))));
    }
    Ok(())
}

/// The media type and the bytes of an answer, or of the thing's next message.
async fn exchange(
    bindings: &Bindings,
    thing: &Thing,
    operation: Operation,
    args: &TryArgs,
    input: &Input,
) -> Result<(Option<String>, Vec<u8>), Failure> {
    // A key of its own: whoever tries twice wants it done twice.
    let key = B256::from(random_bytes());
    if !operation.is_subscription() {
        let answer = bindings.perform(thing, operation, &args.affordance, input, key.0).await?;
        return Ok((answer.content_type, answer.body.to_vec()));
    }
    let mut messages = bindings.subscribe(thing, operation, &args.affordance, &key.to_string()).await?;
    println!("waiting    for a message, {} s at most", MESSAGE_TIME_MAX.as_secs());
    let next = tokio::time::timeout(MESSAGE_TIME_MAX, messages.next()).await;
    let silent =
        || Failure { code: FailureCode::Timeout, reason: "the thing says nothing".to_owned(), transient: true };
    let message = next.ok().flatten().unwrap_or_else(|| Err(silent()))?;
    message.receipt.accept();
    Ok((message.content_type, message.body.to_vec()))
}

fn readable(body: &[u8]) -> String {
    let shown = body.get(..SHOWN_BYTES_MAX).unwrap_or(body);
    let more = if shown.len() < body.len() { " …" } else { "" };
    match std::str::from_utf8(shown) {
        Ok(text) if !text.contains(|one: char| one.is_control() && !one.is_whitespace()) => format!("{text}{more}"),
        _ => format!("0x{}{more}", hex::encode(shown)),
    }
}
