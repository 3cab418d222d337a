//! Thing Descriptions, as far as a gateway needs them: forms of an affordance, and how to show who one is.
//!
//! W3C WoT Thing Description 1.1, sections 5.3.1 to 5.3.4 and 5.4. The chain has checked the description when it was
//! registered; here nothing is taken for granted, but only what is used is looked at.
mod input;

pub use input::Input;

use crate::{error::Failure, filter::TopicFilter, limits};
use alloy_primitives::B256;
use serde_json::{Map, Value};

/// What is done with an affordance: the operations that a contract may ask for, and those a gateway needs for messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// Reads a property.
    ReadProperty,
    /// Writes a property: a command.
    WriteProperty,
    /// Invokes an action: a command.
    InvokeAction,
    /// Follows a property.
    ObserveProperty,
    /// Follows an event.
    SubscribeEvent,
}

impl Operation {
    /// Its name in a form's `op`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ReadProperty => "readproperty",
            Self::WriteProperty => "writeproperty",
            Self::InvokeAction => "invokeaction",
            Self::ObserveProperty => "observeproperty",
            Self::SubscribeEvent => "subscribeevent",
        }
    }

    const fn affordances(self) -> &'static str {
        match self {
            Self::ReadProperty | Self::WriteProperty | Self::ObserveProperty => "properties",
            Self::InvokeAction => "actions",
            Self::SubscribeEvent => "events",
        }
    }

    /// Operations of a form that names none (section 5.3.4.2, defaults).
    fn is_default(self) -> bool {
        !matches!(self, Self::ObserveProperty)
    }

    /// Whether it follows what the thing says by itself.
    pub const fn is_subscription(self) -> bool {
        matches!(self, Self::ObserveProperty | Self::SubscribeEvent)
    }

    /// Whether it changes the thing: then it carries an idempotency key.
    pub const fn is_command(self) -> bool {
        matches!(self, Self::WriteProperty | Self::InvokeAction)
    }
}

/// One way to perform an operation.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Form {
    pub(crate) href: String,
    pub(crate) content_type: String,
    /// Media type of the answer.
    pub(crate) answer_type: String,
    /// Whether the description says so, and does not leave it to the default.
    pub(crate) names_answer_type: bool,
    pub(crate) security: Vec<Security>,
    pub(crate) subprotocol: Option<String>,
    /// The topics of a fleet, once the form is chosen.
    pub(crate) filter: Option<TopicFilter>,
    /// Terms of the protocol bindings, by their usual prefixes: `htv:methodName`, `cov:method`.
    pub(crate) terms: Map<String, Value>,
}

impl Form {
    /// A term that is text.
    pub(crate) fn term(&self, name: &str) -> Option<&str> {
        self.terms.get(name).and_then(Value::as_str)
    }
}

/// How a form wants to know who asks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Security {
    Nothing,
    Basic,
    Bearer,
    ApiKey {
        name: String,
        place: KeyPlace,
    },
    /// A scheme that this gateway does not know.
    Other(String),
}

/// Where an API key stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyPlace {
    Header,
    Query,
}

/// Names the mappings that an affordance speaks by: one identifier, or a list of them.
pub const MAPPING_TERM: &str = "pervade:mapping";

/// `false`: gateways leave what this affordance sends by itself alone. Some things do not stand being observed.
const FOLLOW_TERM: &str = "pervade:follow";

/// Where a description comes from. It decides which keys the thing may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// The chain, where the thing has this name.
    Chain(B256),
    /// The gateway's operator, who has the keys anyway.
    Operator,
}

/// A Thing Description.
#[derive(Debug, Clone)]
pub struct Thing {
    base: Option<String>,
    /// Prefixes that the description gives to vocabularies of protocol bindings, and the usual ones.
    prefixes: Vec<(String, &'static str)>,
    document: Map<String, Value>,
    pub(crate) origin: Option<Origin>,
}

impl Thing {
    /// Reads a description.
    ///
    /// # Errors
    /// Malformed if it is not a JSON object of at most [`limits::DESCRIPTION_BYTES_MAX`].
    pub fn parse(description: &[u8]) -> Result<Self, Failure> {
        if description.len() > limits::DESCRIPTION_BYTES_MAX {
            return Err(Failure::malformed("the description has more than 16 KiB"));
        }
        let document: Value = serde_json::from_slice(description)
            .map_err(|error| Failure::malformed(format!("the description is not JSON: {error}")))?;
        let Value::Object(document) = document else {
            return Err(Failure::malformed("the description is not a JSON object"));
        };
        let base = document.get("base").and_then(Value::as_str).map(str::to_owned);
        Ok(Self { base, prefixes: prefixes(document.get("@context")), document, origin: None })
    }

    /// Says where the description comes from. Without that the thing gets no keys of meters.
    #[must_use]
    pub fn with_origin(self, origin: Origin) -> Self {
        Self { origin: Some(origin), ..self }
    }

    /// A member of an affordance.
    pub(crate) fn term(&self, operation: Operation, affordance: &str, name: &str) -> Option<&Value> {
        self.document.get(operation.affordances())?.get(affordance)?.get(name)
    }

    /// Its `id`; empty if the description has none.
    pub fn id(&self) -> &str {
        self.document.get("id").and_then(Value::as_str).unwrap_or_default()
    }

    /// Whether it is the Thing Model of a fleet.
    pub fn is_model(&self) -> bool {
        strings(self.document.get("@type")).contains(&"tm:ThingModel")
    }

    /// Whether a property is read by waiting at a broker for what a subscription brings, too.
    pub(crate) fn is_read_by_listening(&self, property: &str) -> bool {
        let first = |operation| self.forms(operation, property).ok()?.into_iter().next();
        first(Operation::ReadProperty).is_some_and(|form| {
            let is_broker = self.has_scheme(&form, "mqtt") || self.has_scheme(&form, "amqp");
            is_broker && first(Operation::ObserveProperty) == Some(form)
        })
    }

    /// With or without TLS.
    fn has_scheme(&self, form: &Form, scheme: &str) -> bool {
        self.base().filter(|_| !form.href.contains("://")).unwrap_or(&form.href).starts_with(scheme)
    }

    /// What can be followed: properties and events with a form for it, in the order of their names.
    pub fn followed(&self) -> Vec<(Operation, String)> {
        let mut followed = Vec::new();
        for operation in [Operation::ObserveProperty, Operation::SubscribeEvent] {
            let affordances = self.document.get(operation.affordances()).and_then(Value::as_object);
            for (name, affordance) in affordances.into_iter().flatten() {
                let is_followed = affordance.get(FOLLOW_TERM) != Some(&Value::Bool(false));
                if is_followed && self.forms(operation, name).is_ok() {
                    followed.push((operation, name.clone()));
                }
            }
        }
        followed
    }

    /// The mapping that an affordance's own messages are read through: the first that the description names there.
    pub fn mapping(&self, operation: Operation, affordance: &str) -> Option<B256> {
        let of_kind = self.document.get(operation.affordances()).and_then(Value::as_object);
        let named = strings(of_kind?.get(affordance)?.get(MAPPING_TERM));
        named.first().and_then(|id| id.parse().ok())
    }

    pub(crate) fn base(&self) -> Option<&str> {
        self.base.as_deref()
    }

    /// The forms of an affordance that perform an operation, in the description's order.
    ///
    /// # Errors
    /// Malformed if there is no such affordance; unsupported if none of its forms performs the operation.
    pub(crate) fn forms(&self, operation: Operation, affordance: &str) -> Result<Vec<Form>, Failure> {
        let of_kind = self.document.get(operation.affordances()).and_then(Value::as_object);
        let found = of_kind.and_then(|all| all.get(affordance)).and_then(Value::as_object);
        let found = found.ok_or_else(|| {
            Failure::malformed(format!("the description has no {affordance} among its {}", operation.affordances()))
        })?;
        let refused = |member: &str| found.get(member) == Some(&Value::Bool(true));
        let forms = found.get("forms").and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default();
        let forms = forms.iter().take(limits::FORMS_MAX).filter_map(Value::as_object);
        let mut forms: Vec<_> = forms
            .filter(|form| performs(form, operation, refused("readOnly"), refused("writeOnly")))
            .flat_map(|form| self.alternatives(form))
            .take(limits::FORMS_MAX)
            .collect();
        // Polling misses messages: it comes last.
        forms.sort_by_key(|form| operation.is_subscription() && self.has_scheme(form, "http"));
        if forms.is_empty() {
            return Err(Failure::unsupported(format!("no form of {affordance} is for {}", operation.name())));
        }
        Ok(forms)
    }

    /// Variables of an address: those given, and defaults that the description has for others.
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

    /// A form, once for each way to show who one is.
    fn alternatives(&self, form: &Map<String, Value>) -> Vec<Form> {
        let names = form.get("security").or_else(|| self.document.get("security"));
        let names = strings(names).into_iter().take(limits::SECURITY_SCHEMES_MAX);
        let wanted = names.map(|name| self.security(name, limits::SECURITY_DEPTH_MAX));
        together(wanted).into_iter().filter_map(|security| self.form(form, security)).collect()
    }

    fn form(&self, form: &Map<String, Value>, security: Vec<Security>) -> Option<Form> {
        let text = |name: &str| form.get(name).and_then(Value::as_str);
        let content_type = text("contentType").unwrap_or("application/json");
        let answer_type = form.get("response").and_then(|response| response.get("contentType")).and_then(Value::as_str);
        Some(Form {
            // Placeholders of a model are no variables of a URI template.
            href: text("href")?.replace("{{", "%7B%7B").replace("}}", "%7D%7D"),
            subprotocol: text("subprotocol").map(str::to_owned),
            filter: None,
            content_type: content_type.to_owned(),
            answer_type: answer_type.unwrap_or(content_type).to_owned(),
            names_answer_type: answer_type.or(text("contentType")).is_some(),
            security,
            terms: self.terms(form, limits::TERM_DEPTH_MAX),
        })
    }

    /// Members of other vocabularies, by their usual prefixes.
    fn terms(&self, of: &Map<String, Value>, depth: usize) -> Map<String, Value> {
        let terms = of.iter().filter(|(name, _)| name.contains(':'));
        terms.map(|(name, value)| (usual(name, &self.prefixes), self.inside(value, depth))).collect()
    }

    /// A value whose objects have terms again: headers of HTTP.
    fn inside(&self, value: &Value, depth: usize) -> Value {
        let Some(depth) = depth.checked_sub(1) else { return value.clone() };
        match value {
            Value::Object(members) => Value::Object(self.terms(members, depth)),
            Value::Array(list) => Value::Array(list.iter().map(|value| self.inside(value, depth)).collect()),
            other => other.clone(),
        }
    }

    /// What a security definition asks for: one of these lists, with everything in it.
    fn security(&self, name: &str, depth: usize) -> Vec<Vec<Security>> {
        let definitions = self.document.get("securityDefinitions").and_then(Value::as_object);
        let definition = definitions.and_then(|all| all.get(name)).and_then(Value::as_object);
        let text = |member: &str| definition.and_then(|one| one.get(member)).and_then(Value::as_str);
        let one = match text("scheme") {
            Some("nosec" | "auto") => Security::Nothing,
            Some("basic") if matches!(text("in"), None | Some("header")) => Security::Basic,
            Some("bearer") if matches!(text("in"), None | Some("header")) => Security::Bearer,
            Some("apikey") => match (text("in"), text("name")) {
                (None | Some("query"), Some(name)) => {
                    Security::ApiKey { name: name.to_owned(), place: KeyPlace::Query }
                }
                (Some("header"), Some(name)) => Security::ApiKey { name: name.to_owned(), place: KeyPlace::Header },
                _ => Security::Other("apikey".to_owned()),
            },
            Some("combo") if depth > 0 => {
                let parts = |member: &str| {
                    let names = strings(definition.and_then(|one| one.get(member)));
                    let names = names.into_iter().take(limits::SECURITY_SCHEMES_MAX);
                    names.map(|name| self.security(name, depth.saturating_sub(1))).collect::<Vec<_>>()
                };
                let all = parts("allOf");
                if !all.is_empty() {
                    return together(all.into_iter());
                }
                let one: Vec<_> = parts("oneOf").into_iter().flatten().take(limits::SECURITY_SCHEMES_MAX).collect();
                return if one.is_empty() { vec![vec![Security::Other("combo".into())]] } else { one };
            }
            scheme => Security::Other(scheme.unwrap_or(name).to_owned()),
        };
        vec![vec![one]]
    }
}

/// All of several wants, of which each has alternatives: alternatives again.
fn together(wants: impl Iterator<Item = Vec<Vec<Security>>>) -> Vec<Vec<Security>> {
    wants.fold(vec![Vec::new()], |known, alternatives| {
        let joined = known.iter().flat_map(|one| alternatives.iter().map(move |other| [&one[..], other].concat()));
        joined.take(limits::SECURITY_SCHEMES_MAX).collect()
    })
}

/// Vocabularies of protocol bindings, with the prefix that the W3C gives them.
const VOCABULARIES: [(&str, &str); 6] = [
    ("http://www.w3.org/2011/http#", "htv"),
    ("https://www.w3.org/2019/wot/mqtt#", "mqv"),
    ("http://www.example.org/mqtt-binding#", "mqv"),
    ("https://www.w3.org/2019/wot/cov#", "cov"),
    ("https://www.w3.org/2019/wot/coap#", "cov"),
    ("http://www.example.org/coap-binding#", "cov"),
];

/// Prefixes that a context gives to known vocabularies (JSON-LD 1.1, section 4.4).
fn prefixes(context: Option<&Value>) -> Vec<(String, &'static str)> {
    let contexts = match context {
        Some(Value::Array(list)) => list.as_slice(),
        Some(one) => std::slice::from_ref(one),
        None => &[],
    };
    let terms = contexts.iter().take(limits::CONTEXTS_MAX).filter_map(Value::as_object).flatten();
    let known = |(prefix, vocabulary): (&String, &Value)| {
        let vocabulary = vocabulary.as_str().or_else(|| vocabulary.get("@id")?.as_str());
        let found = VOCABULARIES.iter().find(|(iri, _)| vocabulary == Some(iri))?;
        Some((prefix.clone(), found.1))
    };
    terms.filter_map(known).collect()
}

/// A term by the usual prefix of its vocabulary.
fn usual(term: &str, prefixes: &[(String, &'static str)]) -> String {
    let whole = VOCABULARIES.iter().find_map(|(iri, usual)| Some((*usual, term.strip_prefix(iri)?)));
    let short = || {
        let (prefix, name) = term.split_once(':')?;
        prefixes.iter().find(|(known, _)| known == prefix).map(|(_, usual)| (*usual, name))
    };
    whole.or_else(short).map_or_else(|| term.to_owned(), |(prefix, name)| format!("{prefix}:{name}"))
}

fn performs(form: &Map<String, Value>, operation: Operation, read_only: bool, write_only: bool) -> bool {
    let forbidden = (operation == Operation::WriteProperty && read_only)
        || (matches!(operation, Operation::ReadProperty | Operation::ObserveProperty) && write_only);
    let named = strings(form.get("op"));
    !forbidden && if named.is_empty() { operation.is_default() } else { named.contains(&operation.name()) }
}

/// Text, or a list of texts.
fn strings(value: Option<&Value>) -> Vec<&str> {
    match value {
        Some(Value::String(one)) => vec![one],
        Some(Value::Array(many)) => many.iter().filter_map(Value::as_str).collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests;
