//! `pervade thing add`: performs all the steps needed before a contract can watch a thing.
//!
//! The node checks the description and prepares the transactions. What must stay on this machine happens here: reading
//! files, trying the connection, and generating the secrets of webhooks and private streams.
use super::{
    action::{self, Consent},
    add_args::{AddArgs, WillArgs},
    audience, check, grant, handover, meter_keys, omissions, plant, presets,
    private::Registration,
    show::{describe_trust_level, print_options},
    webhook,
};
use crate::{
    CliError,
    account::Account,
    commands::{gateway::allowance, mapping::definitions::NamedMapping, names, prepared::sign, text::print_field},
};
use alloy_primitives::{Address, B256};
use pervade_contracts::thing_name;
use pervade_files::{FileKind, read_text};
use pervade_rpc_types::{PreparedThingAction, ThingAction, ThingConnection, ThingDescribing};
use pervade_things::{
    description::{self, BrokerEndpoint, LastWill, merge},
    plant::poll,
};
use serde_json::Value;

/// A thing or fleet whose description is registered.
pub(super) struct Described {
    /// The owner.
    pub(super) account: Account,
    pub(super) thing: B256,
    /// The gateways that it should have.
    gateways: Vec<Address>,
    /// Whether its current gateways have had messages of it.
    is_served: bool,
}

/// Registers the thing or updates what has changed, and prints each step.
pub(super) async fn run(args: &AddArgs) -> Result<(), CliError> {
    if names::is_fleet(&args.id) || args.mqtt.as_ref().is_some_and(|url| url.contains("{{")) {
        let reason = "a thing has a single ID; use `pervade fleet add` for placeholders".into();
        return Err(CliError::Argument { name: "ID", reason });
    }
    if args.name_levels.is_some() {
        return Err(CliError::Setting { setting: "name-levels", reason: "is only for `pervade fleet add`".into() });
    }
    if args.device_field.is_some() {
        return Err(CliError::Setting { setting: "device-field", reason: "is only for `pervade fleet add`".into() });
    }
    let described = match plant::propose(args).await? {
        Some(controller) if args.plant.dry_run => {
            plant::print(&controller);
            return Ok(());
        }
        Some(controller) => {
            let (description, mappings) = plant::complete(controller, args)?;
            Box::pin(register(args, description.to_string(), &mappings)).await?
        }
        None => describe_and_register(args).await?,
    };
    Box::pin(connect(&described, args)).await?;
    println!("\nWatch its data: pervade thing watch {0}\nIf none comes:  pervade explain {0}", args.id);
    Ok(())
}

/// Defines the mapping, and registers a thing or fleet that is no controller.
pub(super) async fn describe_and_register(args: &AddArgs) -> Result<Described, CliError> {
    if args.is_controller() {
        let reason = "a fleet cannot use Modbus or OPC UA; add each controller with `pervade thing add`".into();
        return Err(CliError::Argument { name: "ID", reason });
    }
    let mut mapping =
        args.mapping.as_deref().map(|file| NamedMapping::load(file, args.model.as_deref())).transpose()?;
    if let Some(own) = &mapping {
        meter_keys::check(args, &own.definition.mapping)?;
    }
    if let Some(server) = args.webhook.server() {
        mapping = mapping.map(|own| webhook::in_envelope(own, &args.id, server, args.one_sensor)).transpose()?;
    }
    let id = mapping.as_ref().map(|mapping| mapping.definition.id());

    let described = Box::pin(register(args, describe(args, id)?, mapping.as_slice())).await?;
    if let (false, Some(id)) = (args.private.private, id) {
        meter_keys::register(&described.account, args, described.thing, id).await?;
    }
    Ok(described)
}

/// Has the node check a description, tries its connection, and registers it with its mappings.
async fn register(args: &AddArgs, draft: String, mappings: &[NamedMapping]) -> Result<Described, CliError> {
    let account = Account::open(&args.account).await?;
    let owner = account.address();
    print_field("account", &owner.to_string());
    // Both checks come before the node learns the ID.
    let mut private = Registration::prepare(&account, args).await?;
    if private.is_none() {
        audience::check_public(&account.node, owner, Some(thing_name(owner, &args.id)), args.private.public).await?;
    }

    let mut request = ThingDescribing {
        id: args.id.clone(),
        description: draft.clone(),
        mappings: mappings.iter().map(|mapping| mapping.definition.texts()).collect(),
        replaces: args.replace || args.description.is_some(),
        is_own: args.description.is_some(),
        is_private: private.is_some(),
        stream: private.as_ref().and_then(Registration::stream),
        gateways: args.gateways.clone(),
        min_trust: args.min_trust.map(Into::into),
    };
    let consents = [
        audience::consent(args.private.public),
        Consent { code: "public-topic", flag: "keep-public", is_given: args.private.keep_public },
        Consent { code: "cuts-trigger", flag: "replace", is_given: args.replace },
        Consent { code: "shared-series", flag: "one-sensor", is_given: args.one_sensor },
        Consent { code: "loses-messages", flag: "no-handover", is_given: args.private.no_handover },
    ];
    let mut prepared = action::prepare(&account.node, owner, ThingAction::Describe(request.clone()), &consents).await?;
    omissions::check(args, &draft, prepared.earlier_description.as_deref())?;

    // Each gateway needs a secret, of which the description has only the hash.
    let mut secrets = Vec::new();
    if args.webhook.webhook.is_some() {
        let known = prepared.earlier_description.as_deref().filter(|_| !args.webhook.new_secret);
        secrets = webhook::secrets(&prepared.gateways, known, args.property()?);
        request.description = webhook::with_secrets(&draft, args.property()?, &secrets);
        prepared = action::prepare(&account.node, owner, ThingAction::Describe(request), &consents).await?;
    }
    // The line `public` says the same later.
    prepared.action.objections.retain(|objection| objection.blocks() || objection.code != "public");
    action::approve(&prepared, &consents)?;

    check::probe(&account, &draft, &prepared.gateways, &args.check).await?;
    if let (Some(private), [mapping]) = (&mut private, mappings) {
        private.add_meter_keys(args, mapping.definition.id())?;
    }
    if let Some(thing) = prepared.thing.filter(|_| !args.private.no_handover) {
        handover::await_connection(&account, thing, &prepared.awaited_gateways).await?;
    }

    sign(&account, &prepared.action).await?;
    mappings.iter().for_each(NamedMapping::print);
    print_changes(&draft, &prepared);
    let thing = match private {
        Some(private) => {
            let description = prepared.description.clone().unwrap_or(draft);
            private.register(&account, &args.id, description, &prepared.gateways).await?
        }
        None => print_registered(&args.id, &prepared),
    };
    if !secrets.is_empty() {
        webhook::print(&account, thing, &webhook::url(&args.id, args.device_field().is_some()), &secrets).await;
    }
    Ok(Described { account, thing, gateways: prepared.gateways, is_served: prepared.is_served })
}

/// Prints and returns the identifier of a public thing.
fn print_registered(id: &str, prepared: &PreparedThingAction) -> B256 {
    let thing = prepared.thing.unwrap_or_default();
    let remark = if prepared.earlier_description.is_some() { ", already registered" } else { "" };
    print_field(if names::is_fleet(id) { "fleet" } else { "thing" }, &format!("{thing}  {id}{remark}"));
    thing
}

/// Prints what becomes of the values of the registered description.
fn print_changes(draft: &str, prepared: &PreparedThingAction) {
    let parse = |text: Option<&str>| text.and_then(|text| text.parse::<Value>().ok());
    let Some(earlier) = parse(prepared.earlier_description.as_deref()) else { return };
    let new = parse(Some(draft)).unwrap_or_default();
    let result = parse(prepared.description.as_deref()).unwrap_or_default();

    let missing = |all, some| Vec::from_iter(&merge::names(all) - &merge::names(some));
    for (label, names, advice) in [
        ("kept", missing(&result, &new), "; to remove them, pass --replace"),
        ("replaced", merge::redirected(&new, &earlier), "; to add a source instead, name it with --property"),
        ("replaced", merge::readdressed(&new, &earlier), "; to read both addresses, use another name or thing"),
        ("removed", missing(&earlier, &result), ""),
    ] {
        if !names.is_empty() {
            print_field(label, &(names.join(", ") + advice));
        }
    }
}

/// Sets the thing's options, trust level, gateways, allowance and grants, and waits for the embedded gateway to subscribe.
pub(super) async fn connect(described: &Described, args: &AddArgs) -> Result<(), CliError> {
    let Described { account, gateways, .. } = described;
    let thing = described.thing;
    if let Some(value) = args.allowance {
        allowance::grant_each(account, gateways, value).await?;
    }
    Box::pin(handover::run(account, thing, described.is_served, args)).await?;

    let connection = ThingConnection {
        thing,
        gateways: gateways.clone(),
        min_trust: args.min_trust.map(Into::into),
        urgent: args.options.urgent,
        no_latest: args.options.no_latest,
    };
    let connected = action::take(account, ThingAction::Connect(connection), &[]).await?;
    print_options(&names::get(&account.node, thing).await?.unwrap_or_default());
    if let Some(level) = connected.min_trust {
        audience::print_public();
        let signed_only = "device: only signed messages count; to accept others, pass --min-trust";
        print_field(
            "min trust",
            if level.accepts_attestations() { describe_trust_level(level.as_str()) } else { signed_only },
        );
    }
    print_field("gateways", &listed(gateways));

    for consumer in &args.grants {
        grant::allow_reading(account, thing, *consumer).await?;
    }
    check::confirm(account, thing, gateways, &args.check).await
}

fn listed(gateways: &[Address]) -> String {
    Vec::from_iter(gateways.iter().map(Address::to_string)).join(", ")
}

fn describe(args: &AddArgs, mapping: Option<B256>) -> Result<String, CliError> {
    if let Some(file) = &args.description {
        let text = read_text(file, FileKind::DOCUMENT).map_err(CliError::file("read", file))?.into_bytes();
        let described = description::from_text(&text, mapping, &args.properties);
        return described.map_err(|error| match error.setting {
            "description" => CliError::Mapping { file: file.clone(), reason: error.reason.to_string() },
            _ => error.into(),
        });
    }
    let urls = [("mqtt", &args.mqtt), ("amqp", &args.amqp), ("http", &args.http), ("coap", &args.coap)];
    let url = match urls.into_iter().find_map(|(scheme, url)| Some((scheme, url.clone()?))) {
        Some((scheme, url)) => description::check_address(scheme, &url).map(|()| url)?,
        None => webhook::url(&args.id, args.device_field().is_some()),
    };
    let url = url.as_str();
    let property = args.property()?;
    let WillArgs { will_topic, will_payload, will_field } = &args.will;
    let will = LastWill { topic: will_topic.clone(), payload: will_payload.clone(), field: will_field.clone() };
    description::check_will(&args.id, &will)?;
    let cipher = args.cipher.as_deref();
    let will = Some(&will);
    let source = BrokerEndpoint { url, property, has_login: args.login, cipher, will, name_levels: args.name_levels };
    let mut document = description::document(&args.id, &source, mapping);
    if args.webhook.webhook.is_some() {
        webhook::describe(&mut document, property, &args.webhook);
    }
    if args.drop_repeats {
        document["properties"][property]["pervade:dropRepeats"] = true.into();
    }
    if args.http.is_some() || args.coap.is_some() && args.plant.interval.is_some() {
        poll(&mut document["properties"][property], &args.plant_options());
    }
    if let Some(path) = args.device_field() {
        description::set_device_field(&mut document, &source, &args.id, path)?;
    }
    if let Some(preset) = &args.commands {
        presets::apply(&mut document, preset, url)?;
    }
    Ok(document.to_string())
}

/// Registers a thing that represents a topic shared by devices that sign their own messages. Without `gateway`, the
/// node's embedded gateway serves it.
///
/// # Errors
/// Returns an error if the node objects, or no gateway is available.
pub(in crate::commands) async fn register_station(
    account: &Account,
    id: &str,
    topic: &str,
    gateway: Option<Address>,
) -> Result<(), CliError> {
    let source = BrokerEndpoint { url: topic, property: "messages", ..BrokerEndpoint::default() };
    let request = ThingDescribing {
        id: id.to_owned(),
        description: description::document(id, &source, None).to_string(),
        replaces: true,
        gateways: Vec::from_iter(gateway),
        ..ThingDescribing::default()
    };
    // The simulated devices are public, and none of their messages is real.
    let consents = [audience::consent(true), Consent { code: "loses-messages", flag: "force", is_given: true }];
    let mut described =
        action::prepare(&account.node, account.address(), ThingAction::Describe(request), &consents).await?;
    described.action.objections.retain(pervade_rpc_types::Objection::blocks);
    action::approve(&described, &consents)?;
    sign(account, &described.action).await?;
    let thing = print_registered(id, &described);

    print_field("gateway", &listed(&described.gateways));
    let gateways = described.gateways;
    // The devices sign their own messages, so the trust level stays as it is.
    let min_trust = names::get(&account.node, thing).await?.map(|known| known.trust_level);
    let connection = ThingConnection { thing, gateways, min_trust, ..ThingConnection::default() };
    action::take(account, ThingAction::Connect(connection), &[]).await.map(drop)
}
