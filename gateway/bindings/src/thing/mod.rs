//! Reads the parts of a Thing Description that a gateway needs: forms and their security schemes.
//!
//! See W3C WoT Thing Description 1.1, sections 5.3.1 to 5.3.4 and 5.4. The chain validates a description on
//! registration, but this module does not rely on that. It checks only the members that it uses.
mod input;

pub use input::Input;

use crate::{
    error::Failure,
    filter::TopicFilter,
    limits,
    profile::{MessageDelivery, Profile},
    scheme::Scheme,
    tenant::Principal,
};
use alloy_primitives::{Address, B256};
use serde_json::{Map, Value};

/// An operation on an affordance. Contracts request the first three, and the gateway uses the others to receive
/// messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// Reads a property.
    ReadProperty,
    /// Writes a property. This is a command.
    WriteProperty,
    /// Invokes an action. This is a command.
    InvokeAction,
    /// Subscribes to changes of a property.
    ObserveProperty,
    /// Subscribes to an event.
    SubscribeEvent,
}

impl Operation {
    /// Returns the operation's name as it appears in a form's `op` member.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ReadProperty => "readproperty",
            Self::WriteProperty => "writeproperty",
            Self::InvokeAction => "invokeaction",
            Self::ObserveProperty => "observeproperty",
            Self::SubscribeEvent => "subscribeevent",
        }
    }

    /// Returns the member of a description that has the operation's affordances, such as `properties`.
    pub const fn affordances(self) -> &'static str {
        match self {
            Self::ReadProperty | Self::WriteProperty | Self::ObserveProperty => "properties",
            Self::InvokeAction => "actions",
            Self::SubscribeEvent => "events",
        }
    }

    /// Returns whether a form without an `op` member supports this operation (section 5.3.4.2).
    fn is_default(self) -> bool {
        !matches!(self, Self::ObserveProperty)
    }

    /// Returns whether the operation subscribes to messages from the device.
    pub const fn is_subscription(self) -> bool {
        matches!(self, Self::ObserveProperty | Self::SubscribeEvent)
    }

    /// Returns whether the operation changes the device's state and therefore carries an idempotency key.
    pub const fn is_command(self) -> bool {
        matches!(self, Self::WriteProperty | Self::InvokeAction)
    }
}

/// A protocol, URL and set of security schemes with which an operation can be performed.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Form {
    pub(crate) href: String,
    pub(crate) content_type: String,
    /// The media type of the response.
    pub(crate) response_type: String,
    /// Whether the description specifies the response type explicitly.
    pub(crate) has_response_type: bool,
    pub(crate) security: Vec<Security>,
    pub(crate) subprotocol: Option<String>,
    /// The topic filter of a fleet. It is set when the form is selected.
    pub(crate) filter: Option<TopicFilter>,
    /// The protocol binding terms, keyed with their canonical prefixes, such as `htv:methodName` or `cov:method`.
    pub(crate) terms: Map<String, Value>,
    /// The members of the form's affordance other than `forms`, such as `type`, `unit` and `input`.
    pub(crate) schema: Map<String, Value>,
}

impl Form {
    /// Returns the request method that the form specifies, which may need a further permission. See
    /// [`crate::tenant::Scope::with_method`].
    pub(crate) fn method(&self, profile: &Profile) -> Option<&str> {
        profile.method_terms.iter().find_map(|term| self.term(term))
    }

    /// Returns the value of a binding term if it is a string.
    pub(crate) fn term(&self, name: &str) -> Option<&str> {
        self.terms.get(name).and_then(Value::as_str)
    }
}

/// A security scheme that a form requires.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Security {
    NoSec,
    Basic,
    Bearer,
    /// An API key. The operator's configuration determines its name and place, so those of the description are ignored.
    ApiKey,
    /// A scheme from the vocabulary of a protocol binding, such as `uav:channelsec`, with its prefixed members.
    Extension {
        scheme: String,
        terms: Map<String, Value>,
    },
    /// A scheme that the gateway does not support.
    Other(String),
}

/// The Thing Description term that lists an affordance's mappings, as one mapping ID or an array of them.
pub const MAPPING_TERM: &str = "pervade:mapping";

/// The term that, when `false`, stops gateways from subscribing to an affordance. Some devices fail when they are
/// observed.
const FOLLOW_TERM: &str = "pervade:follow";

/// The origin of a description, which determines the allow rules, credentials and meter keys that it may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DescriptionOrigin {
    /// The description belongs to this owner.
    Owner(Principal),
    /// The description was supplied by the gateway's operator, who may use the sections of every tenant.
    Operator,
}

/// The on-chain identities of a thing and of the gateway that serves it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Assignment {
    /// The identifier of the thing or fleet.
    pub thing: B256,
    /// The account of the gateway.
    pub gateway: Address,
}

/// A parsed Thing Description.
#[derive(Debug, Clone)]
pub struct Thing {
    base: Option<String>,
    /// The prefixes that the description defines for protocol binding vocabularies, each with its canonical prefix.
    prefixes: Vec<(String, &'static str)>,
    document: Map<String, Value>,
    pub(crate) origin: Option<DescriptionOrigin>,
    pub(crate) assignment: Option<Assignment>,
    pub(crate) client_id_prefix: Option<String>,
}

impl Thing {
    /// Parses a Thing Description.
    ///
    /// # Errors
    /// Returns a `Malformed` failure if the description is not a JSON object or exceeds
    /// [`limits::DESCRIPTION_BYTES_MAX`].
    pub fn parse(description: &[u8]) -> Result<Self, Failure> {
        if description.len() > limits::DESCRIPTION_BYTES_MAX {
            return Err(Failure::malformed("description exceeds 16 KiB"));
        }
        let document: Value = serde_json::from_slice(description)
            .map_err(|error| Failure::malformed(format!("description is not valid JSON: {error}")))?;
        let Value::Object(document) = document else {
            return Err(Failure::malformed("description is not a JSON object"));
        };
        let base = document.get("base").and_then(Value::as_str).map(str::to_owned);
        let prefixes = prefixes(document.get("@context"));
        Ok(Self { base, prefixes, document, origin: None, assignment: None, client_id_prefix: None })
    }

    /// Sets the origin of the description. A thing without an origin can use only the rules that serve anyone.
    #[must_use]
    pub fn with_origin(self, origin: DescriptionOrigin) -> Self {
        Self { origin: Some(origin), ..self }
    }

    /// Sets the on-chain identities, by which a webhook finds its path and its secret.
    #[must_use]
    pub fn with_assignment(self, assignment: Assignment) -> Self {
        Self { assignment: Some(assignment), ..self }
    }

    /// Replaces the operator's prefix for client IDs, to reach a session that was started with an earlier one.
    #[must_use]
    pub fn with_client_id_prefix(self, prefix: String) -> Self {
        Self { client_id_prefix: Some(prefix), ..self }
    }

    /// Returns the member `name` of an affordance.
    pub(crate) fn term(&self, operation: Operation, affordance: &str, name: &str) -> Option<&Value> {
        self.document.get(operation.affordances())?.get(affordance)?.get(name)
    }

    /// Returns the description's `id`, or an empty string if it has none.
    pub fn id(&self) -> &str {
        self.document.get("id").and_then(Value::as_str).unwrap_or_default()
    }

    /// Returns whether the description is the Thing Model of a fleet.
    pub fn is_model(&self) -> bool {
        strings(self.document.get("@type")).contains(&"tm:ThingModel")
    }

    /// Returns whether a property is read and observed through the same broker form. In that case, a read waits for the
    /// same messages that the subscription receives.
    pub fn is_read_via_subscription(&self, property: &str) -> bool {
        let first = |operation| self.forms(operation, property).ok()?.into_iter().next();
        first(Operation::ReadProperty).is_some_and(|form| {
            let is_broker = self.profile(&form).is_some_and(|profile| profile.messages == MessageDelivery::Queued);
            is_broker && first(Operation::ObserveProperty) == Some(form)
        })
    }

    /// Returns the profile of the binding that a form's URL scheme selects.
    fn profile(&self, form: &Form) -> Option<&'static Profile> {
        let (scheme, _) = self.base().filter(|_| !form.href.contains("://")).unwrap_or(&form.href).split_once("://")?;
        Scheme::named(scheme).map(Scheme::profile)
    }

    /// Returns the first property that can be read, or else the first action.
    pub fn first_requestable(&self) -> Option<(Operation, String)> {
        [Operation::ReadProperty, Operation::InvokeAction].into_iter().find_map(|operation| {
            let mut names = self.document.get(operation.affordances())?.as_object()?.keys();
            names.find(|name| self.forms(operation, name).is_ok()).map(|name| (operation, name.clone()))
        })
    }

    /// Returns the writable properties and the actions.
    pub fn commandable(&self) -> Vec<(Operation, String)> {
        let of = |operation: Operation| {
            let affordances = self.document.get(operation.affordances()).and_then(Value::as_object);
            affordances.into_iter().flatten().map(move |(name, _)| (operation, name.clone()))
        };
        let all = of(Operation::WriteProperty).chain(of(Operation::InvokeAction));
        all.filter(|(operation, name)| self.forms(*operation, name).is_ok()).collect()
    }

    /// Returns the properties and events that the gateway should subscribe to, each group ordered by name.
    pub fn subscribable(&self) -> Vec<(Operation, String)> {
        let mut subscribable = Vec::new();
        for operation in [Operation::ObserveProperty, Operation::SubscribeEvent] {
            let affordances = self.document.get(operation.affordances()).and_then(Value::as_object);
            for (name, affordance) in affordances.into_iter().flatten() {
                let is_enabled = affordance.get(FOLLOW_TERM) != Some(&Value::Bool(false));
                if is_enabled && self.forms(operation, name).is_ok() {
                    subscribable.push((operation, name.clone()));
                }
            }
        }
        subscribable
    }

    /// Returns the mapping that decodes an affordance's messages, which is the first one that the affordance lists.
    pub fn mapping(&self, operation: Operation, affordance: &str) -> Option<B256> {
        let affordances = self.document.get(operation.affordances()).and_then(Value::as_object);
        let named = strings(affordances?.get(affordance)?.get(MAPPING_TERM));
        named.first().and_then(|id| id.parse().ok())
    }

    /// Returns the topic, queue or URL that the first form of an affordance names.
    pub fn topic(&self, operation: Operation, affordance: &str) -> Option<String> {
        let form = self.forms(operation, affordance).ok()?.into_iter().next()?;
        let named =
            ["mqv:topic", "mqv:filter", "amqv:routingKey", "amqv:queue"].iter().find_map(|term| form.term(term));
        Some(named.unwrap_or(&form.href).to_owned())
    }

    /// Returns a top-level member of the description.
    pub fn member(&self, name: &str) -> Option<&Value> {
        self.document.get(name)
    }

    pub(crate) fn base(&self) -> Option<&str> {
        self.base.as_deref()
    }

    /// Returns the forms of an affordance that support an operation, in the order of the description.
    ///
    /// # Errors
    /// Returns a `Malformed` failure if the affordance does not exist, or `UnsupportedForm` if none of its forms
    /// supports the operation.
    pub(crate) fn forms(&self, operation: Operation, affordance: &str) -> Result<Vec<Form>, Failure> {
        let affordances = self.document.get(operation.affordances()).and_then(Value::as_object);
        let found = affordances.and_then(|all| all.get(affordance)).and_then(Value::as_object);
        let found = found.ok_or_else(|| {
            Failure::malformed(format!("{affordance} not found in the description's {}", operation.affordances()))
        })?;
        let is_set = |member: &str| found.get(member) == Some(&Value::Bool(true));
        let forms = found.get("forms").and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default();
        let forms = forms.iter().take(limits::FORMS_MAX).filter_map(Value::as_object);
        let mut forms: Vec<_> = forms
            .filter(|form| performs(form, operation, is_set("readOnly"), is_set("writeOnly")))
            .flat_map(|form| self.alternatives(form))
            .take(limits::FORMS_MAX)
            .collect();
        // Long polling can miss messages, so try HTTP forms last.
        let is_http = |form: &Form| self.profile(form).is_some_and(Profile::is_http);
        forms.sort_by_key(|form| operation.is_subscription() && is_http(form));
        let members = found.iter().filter(|(name, _)| *name != "forms");
        let schema: Map<_, _> = members.map(|(name, value)| (name.clone(), value.clone())).collect();
        forms.iter_mut().for_each(|form| form.schema.clone_from(&schema));
        if forms.is_empty() {
            return Err(Failure::unsupported(format!("no form of {affordance} supports {}", operation.name())));
        }
        Ok(forms)
    }

    /// Returns the given URI variables, completed with the defaults from the description.
    pub(crate) fn variables(
        &self,
        operation: Operation,
        affordance: &str,
        given: &Map<String, Value>,
    ) -> Map<String, Value> {
        let affordance = self.document.get(operation.affordances()).and_then(|all| all.get(affordance));
        let own = affordance.and_then(|affordance| affordance.get("uriVariables"));
        let described = own.into_iter().chain(self.document.get("uriVariables")).filter_map(Value::as_object).flatten();
        let mut variables = given.clone();
        for (name, schema) in described {
            if let Some(default) = schema.get("default") {
                variables.entry(name).or_insert_with(|| default.clone());
            }
        }
        variables
    }

    /// Returns one [`Form`] for each alternative set of security schemes.
    fn alternatives(&self, form: &Map<String, Value>) -> Vec<Form> {
        let names = form.get("security").or_else(|| self.document.get("security"));
        let names = strings(names).into_iter().take(limits::SECURITY_SCHEMES_MAX);
        let wanted = names.map(|name| self.security(name, limits::SECURITY_DEPTH_MAX));
        cartesian_product(wanted).into_iter().filter_map(|security| self.form(form, security)).collect()
    }

    fn form(&self, form: &Map<String, Value>, security: Vec<Security>) -> Option<Form> {
        let text = |name: &str| form.get(name).and_then(Value::as_str);
        let content_type = text("contentType").unwrap_or("application/json");
        let response_type =
            form.get("response").and_then(|response| response.get("contentType")).and_then(Value::as_str);
        Some(Form {
            // Escape Thing Model placeholders, so that they are not parsed as URI template expressions.
            href: text("href")?.replace("{{", "%7B%7B").replace("}}", "%7D%7D"),
            subprotocol: text("subprotocol").map(str::to_owned),
            filter: None,
            schema: Map::new(),
            content_type: content_type.to_owned(),
            response_type: response_type.unwrap_or(content_type).to_owned(),
            has_response_type: response_type.or(text("contentType")).is_some(),
            security,
            terms: self.terms(form, limits::TERM_DEPTH_MAX),
        })
    }

    /// Returns the prefixed members of an object, with their prefixes normalized.
    fn terms(&self, object: &Map<String, Value>, depth: usize) -> Map<String, Value> {
        let terms = object.iter().filter(|(name, _)| name.contains(':'));
        terms.map(|(name, value)| (canonical(name, &self.prefixes), self.normalize_nested(value, depth))).collect()
    }

    /// Normalizes the terms nested in a value, such as those of HTTP headers.
    fn normalize_nested(&self, value: &Value, depth: usize) -> Value {
        let Some(depth) = depth.checked_sub(1) else { return value.clone() };
        match value {
            Value::Object(members) => Value::Object(self.terms(members, depth)),
            Value::Array(list) => Value::Array(list.iter().map(|value| self.normalize_nested(value, depth)).collect()),
            other => other.clone(),
        }
    }

    /// Resolves a security definition into alternatives. All schemes within one alternative are required together.
    fn security(&self, name: &str, depth: usize) -> Vec<Vec<Security>> {
        let definitions = self.document.get("securityDefinitions").and_then(Value::as_object);
        let definition = definitions.and_then(|all| all.get(name)).and_then(Value::as_object);
        let text = |member: &str| definition.and_then(|definition| definition.get(member)).and_then(Value::as_str);
        let resolved = match text("scheme") {
            Some("nosec" | "auto") => Security::NoSec,
            Some("basic") if matches!(text("in"), None | Some("header")) => Security::Basic,
            Some("bearer") if matches!(text("in"), None | Some("header")) => Security::Bearer,
            Some("apikey") => Security::ApiKey,
            Some("combo") if depth > 0 => {
                let parts = |member: &str| {
                    let names = strings(definition.and_then(|definition| definition.get(member)));
                    let names = names.into_iter().take(limits::SECURITY_SCHEMES_MAX);
                    names.map(|name| self.security(name, depth.saturating_sub(1))).collect::<Vec<_>>()
                };
                let all = parts("allOf");
                if !all.is_empty() {
                    return cartesian_product(all.into_iter());
                }
                let one: Vec<_> = parts("oneOf").into_iter().flatten().take(limits::SECURITY_SCHEMES_MAX).collect();
                return if one.is_empty() { vec![vec![Security::Other("combo".into())]] } else { one };
            }
            Some(scheme) if scheme.contains(':') => Security::Extension {
                scheme: canonical(scheme, &self.prefixes),
                terms: definition.map(|definition| self.terms(definition, 1)).unwrap_or_default(),
            },
            scheme => Security::Other(scheme.unwrap_or(name).to_owned()),
        };
        vec![vec![resolved]]
    }
}

/// Combines requirements that must all be met, each with its own alternatives, into their Cartesian product.
fn cartesian_product(requirements: impl Iterator<Item = Vec<Vec<Security>>>) -> Vec<Vec<Security>> {
    requirements.fold(vec![Vec::new()], |known, alternatives| {
        let joined = known.iter().flat_map(|one| alternatives.iter().map(move |other| [&one[..], other].concat()));
        joined.take(limits::SECURITY_SCHEMES_MAX).collect()
    })
}

/// Returns the IRI of each protocol binding vocabulary with its canonical W3C prefix.
fn vocabularies() -> impl Iterator<Item = (&'static str, &'static str)> {
    Profile::all().flat_map(|profile| profile.vocabularies.iter().map(move |iri| (*iri, profile.prefix)))
}

/// Returns the prefixes that a context defines for known vocabularies (JSON-LD 1.1, section 4.4).
fn prefixes(context: Option<&Value>) -> Vec<(String, &'static str)> {
    let contexts = match context {
        Some(Value::Array(list)) => list.as_slice(),
        Some(one) => std::slice::from_ref(one),
        None => &[],
    };
    let terms = contexts.iter().take(limits::CONTEXTS_MAX).filter_map(Value::as_object).flatten();
    let known = |(prefix, vocabulary): (&String, &Value)| {
        let vocabulary = vocabulary.as_str().or_else(|| vocabulary.get("@id")?.as_str());
        let found = vocabularies().find(|(iri, _)| vocabulary == Some(*iri))?;
        Some((prefix.clone(), found.1))
    };
    terms.filter_map(known).collect()
}

/// Rewrites a term to use the canonical prefix of its vocabulary.
fn canonical(term: &str, prefixes: &[(String, &'static str)]) -> String {
    let whole = vocabularies().find_map(|(iri, canonical)| Some((canonical, term.strip_prefix(iri)?)));
    let short = || {
        let (prefix, name) = term.split_once(':')?;
        prefixes.iter().find(|(known, _)| known == prefix).map(|(_, canonical)| (*canonical, name))
    };
    whole.or_else(short).map_or_else(|| term.to_owned(), |(prefix, name)| format!("{prefix}:{name}"))
}

fn performs(form: &Map<String, Value>, operation: Operation, read_only: bool, write_only: bool) -> bool {
    let forbidden = (operation == Operation::WriteProperty && read_only)
        || (matches!(operation, Operation::ReadProperty | Operation::ObserveProperty) && write_only);
    let named = strings(form.get("op"));
    !forbidden && if named.is_empty() { operation.is_default() } else { named.contains(&operation.name()) }
}

/// Returns the strings in a value that is either a string or an array of strings.
fn strings(value: Option<&Value>) -> Vec<&str> {
    match value {
        Some(Value::String(one)) => vec![one],
        Some(Value::Array(many)) => many.iter().filter_map(Value::as_str).collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests;
