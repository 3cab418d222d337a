//! What drafting and reviewing read from a node.
use super::{OfferError, subjects::Subjects};
use alloy_primitives::{Address, B256, Bytes};
use pervade_contracts::{
    IThings::{KeyType, TrustLevel},
    agreements::{Offer, SharedStream, Source},
};
use pervade_readings::series::{Series, Window};
use pervade_semantics::{
    Property, SemanticModel,
    json::{self, DocumentValue},
    limits::DOCUMENT_DEPTH_MAX,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    sync::LazyLock,
};

/// The latest state, as far as the client may read it. Each method returns [`OfferError::Chain`] if a read fails.
pub trait Chain {
    /// Returns the time in Unix seconds.
    fn now(&self) -> u64;
    /// Fails if the work has taken too long.
    fn check_time(&self) -> Result<(), OfferError>;
    /// Returns the account for an address or a member's name.
    fn account(&self, name: &str) -> Result<Option<Address>, OfferError>;
    /// Returns the unique name of an account's member.
    fn member(&self, account: Address) -> Result<Option<String>, OfferError>;
    /// Returns whether an account has said that it trusts a token, the code of terms or a mapping.
    fn trusts(&self, account: Address, subject: B256) -> Result<bool, OfferError>;
    /// Returns the device with an ID or a 32-byte identifier.
    fn find(&self, id: &str, fleet: Option<&str>) -> Result<Option<Device>, OfferError>;
    /// Returns the device of a source.
    fn device(&self, source: &Source) -> Result<Option<Device>, OfferError>;
    /// Returns how many devices besides `billed` an offer would reveal to a party by sharing their whole private fleet.
    /// Only those count of which the node has messages.
    fn revealed_devices(&self, offer: &Offer, fleet: &SharedStream, billed: &BTreeSet<B256>)
    -> Result<u64, OfferError>;
    /// Returns a mapping.
    fn mapping(&self, id: B256) -> Result<Option<Rc<MappingDocument>>, OfferError>;
    /// Returns whether a mapping only adds the rules of new properties to an earlier one.
    fn continues(&self, later: B256, earlier: B256) -> Result<bool, OfferError>;
    /// Returns the latest values of a device, newest first.
    fn reports(&self, device: &Device) -> Result<Vec<Report>, OfferError>;
    /// Returns the series of some of an offer's sources, which are empty where the client may not read them.
    fn history(&self, offer: &Offer, sources: &[Source], window: Window) -> Result<Vec<Series>, OfferError>;
}

/// A thing, or a device of a fleet.
#[derive(Debug, Clone)]
pub struct Device {
    /// The public thing or the private stream.
    pub thing: B256,
    /// The tag in a private fleet, or zero.
    pub tag: B256,
    /// The public fleet.
    pub fleet: Option<B256>,
    /// The ID. It is `None` for a private device that the client may not read, whose key is then unknown too.
    pub id: Option<String>,
    /// The ID that the offer under review proves for a private device.
    pub proved_id: Option<String>,
    /// Whether the readings are off chain.
    pub is_private: bool,
    /// The owner.
    pub owner: Address,
    /// The gateways that attest to unsigned messages.
    pub gateways: Vec<Address>,
    /// The least trust that the thing accepts.
    pub trust: TrustLevel,
    /// The type of the key.
    pub key_type: KeyType,
    /// The key, or nothing.
    pub key: Bytes,
    /// The mappings that the description names.
    pub mappings: Vec<B256>,
}

impl Device {
    /// Returns the subject that stands for the device itself.
    pub(crate) fn subject(&self) -> B256 {
        if self.tag.is_zero() { self.thing } else { self.tag }
    }
}

/// The origin of a value that a device has reported.
#[derive(Debug, Clone, Copy)]
pub struct Report {
    /// The mapping's ID.
    pub mapping: B256,
    /// The subject's ID.
    pub subject: B256,
    /// The property's ID.
    pub property: B256,
    /// The seconds from the value's own time to its block.
    pub delay_seconds: u64,
}

/// A mapping with the properties of its model.
#[derive(Debug, Clone)]
pub struct MappingDocument {
    /// The text as it is on chain.
    pub(crate) text: String,
    pub(crate) properties: Vec<Property>,
    /// The name, if both the mapping and its model are bundled.
    pub(crate) name: Option<&'static str>,
    /// The rules by the IRI of their property.
    rules: BTreeMap<String, Vec<DocumentValue>>,
    /// The subjects by the IRI of their property.
    subjects: BTreeMap<String, Subjects>,
}

/// The name, the text and the model of each bundled mapping.
const FILES: &[[&str; 3]] = include!(concat!(env!("OUT_DIR"), "/mappings.rs"));

/// Returns the text of each bundled model, once per mapping.
pub fn bundled_models() -> impl Iterator<Item = &'static str> {
    FILES.iter().map(|[_, _, model]| *model)
}

/// The names and models of the bundled mappings, by their text without formatting.
static BUNDLED: LazyLock<BTreeMap<String, [&str; 2]>> = LazyLock::new(|| {
    let compact = |text: &str| json::parse(text.as_bytes(), DOCUMENT_DEPTH_MAX).ok().map(|it| json::write(&it));
    // The plugs that release 0.4.0 has registered keep its mapping.
    let plug = FILES.iter().find(|[name, ..]| *name == "energy-meter/tasmota-energy");
    let undated = plug.map(|&[name, _, model]| [name, include_str!("undated-tasmota-energy.json"), model]);
    FILES.iter().chain(&undated).filter_map(|&[name, text, model]| Some((compact(text)?, [name, model]))).collect()
});

impl MappingDocument {
    /// Returns the name, the text and the model's text of each bundled mapping.
    pub fn bundled() -> &'static [[&'static str; 3]] {
        FILES
    }

    /// Analyzes a mapping with the chain's own parser, so that no text can mean something else here.
    pub fn new(program: &[u8], properties: Vec<Property>) -> Self {
        let document = json::parse(program, DOCUMENT_DEPTH_MAX).ok();
        let mut rules = BTreeMap::<_, Vec<_>>::new();
        // Anyone can define a model with a bundled IRI, but with another scale or a range that drops readings.
        let is_same =
            |model: &str| SemanticModel::parse(model.as_bytes()).is_ok_and(|it| it.properties() == properties);
        let bundled = document.as_ref().and_then(|it| BUNDLED.get(&json::write(it)));
        let name = bundled.filter(|[_, model]| is_same(model)).map(|[name, _]| *name);
        let mut pending = Vec::from_iter(&document);
        while let Some(value) = pending.pop() {
            if let Some(iri) = value.get("property").and_then(DocumentValue::as_text) {
                rules.entry(iri.to_owned()).or_default().push(value.clone());
            } else if let DocumentValue::Object(members) = value {
                pending.extend(members.values());
            } else {
                pending.extend(value.as_array().unwrap_or_default());
            }
        }
        let subjects_of = |it: &Property| Some((it.iri.clone(), Subjects::of(document.as_ref()?, &it.iri)));
        let subjects = properties.iter().filter_map(subjects_of).collect();
        Self { text: String::from_utf8_lossy(program).into_owned(), properties, name, rules, subjects }
    }

    /// Returns whether any rule yields a property.
    pub(crate) fn reads(&self, property: &Property) -> bool {
        self.rules.contains_key(&property.iri)
    }

    /// Returns whether this is a bundled mapping of charging stations, which may be silent between sessions.
    pub(crate) fn is_charger(&self) -> bool {
        matches!(self.name, Some("smart-meter/ocmf" | "smart-meter/ocpp" | "smart-meter/ocpp-j"))
    }

    /// Returns whether the readings of an unsigned message get the time of its arrival by default.
    pub(crate) fn lacks_timestamps(&self) -> bool {
        !["\"time\"", "Senml", "Sparkplug"].iter().any(|it| self.text.contains(it))
            // A plug's time counts only if its owner has switched the UTC offset on.
            || self.name.is_some_and(|name| name.ends_with("tasmota-energy"))
    }

    /// Returns the subjects that the readings of a property can have.
    pub(crate) fn subjects(&self, property: &Property) -> Subjects {
        self.subjects.get(&property.iri).cloned().unwrap_or_default()
    }

    /// Returns the texts into which the rules translate codes.
    pub(crate) fn texts(&self) -> impl Iterator<Item = &str> {
        let values = self.rules.values().flatten().filter_map(|rule| match rule.get("enum") {
            Some(DocumentValue::Object(codes)) => Some(codes.values().chain(rule.get("otherwise"))),
            _ => None,
        });
        values.flatten().filter_map(DocumentValue::as_text)
    }

    /// Returns whether a rule can yield a text. Only a rule that translates codes excludes any.
    pub(crate) fn can_yield(&self, property: &Property, text: &str) -> bool {
        self.rules.get(&property.iri).into_iter().flatten().any(|rule| match rule.get("enum") {
            Some(DocumentValue::Object(codes)) => {
                codes.values().chain(rule.get("otherwise")).any(|it| it.as_text() == Some(text))
            }
            _ => true,
        })
    }
}
