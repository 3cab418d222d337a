//! `--webhook`: describes a thing or fleet whose messages arrive by HTTP POST, and creates its secrets.
use crate::{
    CliError,
    account::Account,
    commands::{mapping::definitions::NamedMapping, names, text::print_field},
};
use alloy_primitives::{Address, B256};
use clap::{Args, ValueEnum};
use pervade_bindings::{SECRETS_TERM, SENDER_TERM, SecretHash, WEBHOOK_BASE, WebhookSender};
use pervade_contracts::fleet;
use pervade_rpc_types::GatewayStatus;
use pervade_semantics::Format;
use pervade_things::mapping::model_text;
use serde_json::{Value, json};

/// The arguments that describe a webhook.
#[derive(Debug, Args)]
pub struct WebhookArgs {
    /// Receive the messages by HTTP POST, and print the URL and the secret
    ///
    /// SENDER selects the format of a LoRaWAN network server.
    #[arg(
        long,
        value_name = "SENDER",
        value_enum,
        num_args = 0..=1,
        default_missing_value = "any",
        conflicts_with_all = ["mqtt", "amqp", "description", "login"]
    )]
    pub webhook: Option<Sender>,
    /// Replace the webhook's secrets. Without this, a repeated command keeps them
    #[arg(long, requires = "webhook")]
    pub new_secret: bool,
    /// Also accept GET requests, whose query becomes a JSON object, as in ?secret=SECRET&temperature=5
    #[arg(long, requires = "webhook")]
    pub webhook_get: bool,
}

/// The sender of a webhook's requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Sender {
    /// A device or platform whose request body is the message
    Any,
    /// The HTTP integration of ChirpStack 4
    Chirpstack,
    /// A webhook of The Things Stack 3
    TheThingsStack,
}

impl WebhookArgs {
    /// Returns the LoRaWAN network server that sends the requests, if any.
    pub(super) fn server(&self) -> Option<WebhookSender> {
        match self.webhook? {
            Sender::Any => None,
            Sender::Chirpstack => Some(WebhookSender::ChirpStack),
            Sender::TheThingsStack => Some(WebhookSender::TheThingsStack),
        }
    }
}

/// Returns the URL of a webhook's form. Its path has the placeholders of `id`, unless the body names the device.
pub(super) fn url(id: &str, has_device_field: bool) -> String {
    let names = fleet::variables(id, "").into_iter().filter(|_| !has_device_field);
    names.fold(format!("{WEBHOOK_BASE}/up"), |url, name| format!("{url}/{{{{{name}}}}}"))
}

/// Adds the terms of a webhook to the form of a generated description. It has no secrets yet.
pub(super) fn describe(document: &mut Value, property: &str, args: &WebhookArgs) {
    document["securityDefinitions"] = json!({ "secret": { "scheme": "bearer" } });
    document["security"] = "secret".into();
    let form = &mut document["properties"][property]["forms"][0];
    form[SECRETS_TERM] = json!([]);
    if args.webhook_get {
        form["htv:methodName"] = "GET".into();
    }
    if let Some(server) = args.server() {
        form[SENDER_TERM] = server.name().into();
    }
}

/// Returns the mapping for the uplinks of a network server. A mapping for a device's own payload is wrapped in the
/// server's envelope, whereas a JSON mapping reads the uplink itself.
pub(super) fn in_envelope(
    own: NamedMapping,
    id: &str,
    server: WebhookSender,
    is_one_sensor: bool,
) -> Result<NamedMapping, CliError> {
    let mapping = &own.definition.mapping;
    if mapping.format() == Format::Json {
        // A network server posts the uplinks of all devices of an application to the same webhook.
        if !names::is_fleet(id) && !mapping.reads_subjects() && !is_one_sensor {
            let reason = "all devices of the application would count as one device. Use `pervade fleet add` with \
                          {{EUI}} in the ID, or give the mapping a `subject`. If it has only one, pass --one-sensor";
            return Err(CliError::Setting { setting: "webhook", reason: reason.into() });
        }
        return Ok(own);
    }
    let invalid =
        |error: serde_json::Error| CliError::Mapping { file: own.name.as_str().into(), reason: error.to_string() };
    let wrapped = wrap(server, &own.definition.program, names::is_fleet(id)).map_err(invalid)?;
    let name = format!("{}, in the envelope of {}", own.name, server.name());
    NamedMapping::compile(name, model_text(mapping.model()), wrapped)
}

fn wrap(server: WebhookSender, program: &[u8], is_fleet: bool) -> Result<String, serde_json::Error> {
    let mut envelope: Value = serde_json::from_str(match server {
        WebhookSender::ChirpStack => include_str!("../../../../contracts/envelopes/chirpstack.json"),
        WebhookSender::TheThingsStack => include_str!("../../../../contracts/envelopes/the-things-stack.json"),
    })?;
    envelope["content"]["mapping"] = serde_json::from_slice(program)?;
    // In a fleet, each device is a thing of its own and needs no separate subject.
    if let Some(members) = envelope.as_object_mut().filter(|_| is_fleet) {
        members.remove("subject");
    }
    Ok(envelope.to_string())
}

/// The secret of one gateway.
pub(super) struct Secret {
    hash: SecretHash,
    /// The text of the secret, if it was just generated.
    text: Option<String>,
}

/// Returns a secret for each gateway: the one in the `registered` description if there is one, or else a new one.
pub(super) fn secrets(gateways: &[Address], registered: Option<&str>, property: &str) -> Vec<Secret> {
    let document: Value = registered.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    let listed = document["properties"][property]["forms"][0][SECRETS_TERM].clone();
    let known: Vec<SecretHash> = serde_json::from_value(listed).unwrap_or_default();
    let secret = |gateway: &Address| match known.iter().find(|known| known.gateway == *gateway) {
        Some(hash) => Secret { hash: *hash, text: None },
        None => {
            let (text, hash) = SecretHash::generate(*gateway);
            Secret { hash, text: Some(text) }
        }
    };
    gateways.iter().map(secret).collect()
}

/// Returns a generated description with the hashes of its secrets.
pub(super) fn with_secrets(description: &str, property: &str, secrets: &[Secret]) -> String {
    let mut document: Value = serde_json::from_str(description).unwrap_or_default();
    let hashes: Vec<_> = secrets.iter().map(|secret| secret.hash).collect();
    document["properties"][property]["forms"][0][SECRETS_TERM] = json!(hashes);
    document.to_string()
}

/// Prints the URL and the secret for each gateway. `url` is that of the form.
pub(super) async fn print(account: &Account, thing: B256, url: &str, secrets: &[Secret]) {
    // The secrets cannot be recovered, so they are printed even if the node does not respond.
    let status: Option<GatewayStatus> = account.node.call("pervade_gatewayStatus", json!([])).await.unwrap_or_default();
    let path = url.strip_prefix(WEBHOOK_BASE).unwrap_or_default();
    for Secret { hash: SecretHash { gateway, .. }, text } in secrets {
        let known = status.as_ref().filter(|status| status.account == *gateway && !status.webhook_url.is_empty());
        match known {
            Some(status) => print_field("webhook", &format!("{}/{thing}{path}", status.webhook_url)),
            None => print_field("webhook", &format!("/{thing}{path}  at the gateway {gateway}")),
        }
        match text {
            Some(text) => print_field("secret", &format!("{text}  shown only once; send it as a bearer token")),
            None => print_field("secret", "unchanged; replace it with --new-secret"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_gateway_keeps_its_own_secret_and_the_description_has_none() {
        let [first, second] = [1, 2].map(Address::repeat_byte);
        let empty = r#"{"properties": {"state": {"forms": [{}]}}}"#;
        let before = secrets(&[first], None, "state");
        let description = with_secrets(empty, "state", &before);
        assert!(!description.contains(&before[0].text.as_ref().unwrap()[4..]));
        let after = secrets(&[second, first], Some(&description), "state");
        assert!(after[0].text.is_some() && after[0].text != before[0].text);
        assert_eq!((after[1].hash, &after[1].text), (before[0].hash, &None));
    }

    #[test]
    fn path_names_the_device_unless_the_body_does() {
        assert_eq!(url("urn:x:{{N}}:{{A}}", false), "webhook://gateway/up/{{A}}/{{N}}");
        assert_eq!([url("urn:x:{{N}}", true), url("urn:x:1", false)], ["webhook://gateway/up"; 2]);
    }
}
