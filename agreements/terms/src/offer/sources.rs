//! Pins the device, mapping, property and key of a source that a person has named.
use super::{At, Chain, Device, MappingDocument, OfferError, invalid};
use alloy_primitives::B256;
use pervade_contracts::{
    IThings::{KeyType, TrustLevel},
    agreements::Source,
};
use pervade_rpc_types::OfferSource;
use pervade_semantics::Property;

/// Resolves a source on its own, as for a replacement.
///
/// # Errors
/// Returns an error that names the field that is wrong or ambiguous.
pub fn resolve_source(chain: &dyn Chain, given: &OfferSource) -> Result<Source, OfferError> {
    resolve(chain, given, &|_| true).map(|(source, _)| source)
}

/// Resolves a source. If it names no property, `suits` chooses one.
pub(super) fn resolve(
    chain: &dyn Chain,
    given: &OfferSource,
    suits: &dyn Fn(&Property) -> bool,
) -> Result<(Source, Device), OfferError> {
    let id = given.device.as_deref().ok_or("name the device").at("device")?;
    let Some(device) = chain.find(id, given.fleet.as_deref())?.filter(|it| it.id.is_some()) else {
        return Err(invalid(
            "device",
            format!(
                "this node knows no device {id}; check the ID. A private device needs its owner's node, a key with the \
                 role private, and a first reading"
            ),
        ));
    };

    // The mapping is the given one, or else those that the device names, or else one that it has reported with.
    let mut mappings = given.mapping.map_or_else(|| device.mappings.clone(), |it| vec![it]);
    if mappings.is_empty() {
        mappings.extend(chain.reports(&device)?.first().map(|it| it.mapping));
    }
    if mappings.is_empty() {
        return Err(invalid("mapping", format!("{id} names no mapping and has no readings; give the mapping's ID")));
    }

    // Exactly one pair of a mapping and a property must fit.
    let is_wanted = |it: &Property| match given.property.as_deref() {
        Some(name) => it.iri == name || last_segment(it).eq_ignore_ascii_case(name) || name.parse() == Ok(it.id),
        None => suits(it),
    };
    let mut found = Vec::new();
    let mut names = Vec::new();
    for id in mappings {
        let mapping = chain.mapping(id)?.ok_or_else(|| invalid("mapping", format!("{id} is not defined")))?;
        for property in mapping.properties.iter().filter(|it| mapping.reads(it)) {
            found.extend(is_wanted(property).then(|| (id, mapping.clone(), property.clone())));
            names.push(last_segment(property).to_owned());
        }
    }
    let [(mapping_id, mapping, property)] = &found[..] else {
        let names = names.join(", ");
        return Err(invalid("property", format!("name one of {names}, and the mapping if several of them read it")));
    };

    let least = if device.key.is_empty() { device.trust } else { TrustLevel::Device };
    let trust = given.trust.map_or(Ok(least), |it| TrustLevel::try_from(it as u8)).at("trust")?;
    let is_signed = trust == TrustLevel::Device;
    let own = device.subject();
    let source = Source {
        thing: device.thing,
        device: device.tag,
        mappingId: *mapping_id,
        subject: choose_subject(mapping, property, given.subject.as_deref(), id, own)?,
        property: property.id,
        minTrustLevel: trust,
        keyType: if is_signed { device.key_type } else { KeyType::None },
        key: if is_signed { device.key.clone() } else { Default::default() },
    };
    Ok((source, device))
}

/// Returns the subject that a person has named, or zero for any. The device has the ID `id` and the subject `own`.
fn choose_subject(
    mapping: &MappingDocument,
    property: &Property,
    name: Option<&str>,
    id: &str,
    own: B256,
) -> Result<B256, OfferError> {
    let subjects = mapping.subjects(property);
    // Most plugs have one channel. The housing of a logger is no such default, because its probe is in the load.
    let has_first_channel = mapping.name.is_some() && property.is_counter && subjects.includes_device();
    let chosen = match name {
        Some(name) => subjects.find(name, id, own),
        None if subjects.has_parts() => has_first_channel.then_some(own),
        None => Some(B256::ZERO),
    };
    chosen.ok_or_else(|| {
        let property = last_segment(property);
        let choices = subjects.choices(id);
        invalid("subject", format!("{id} can report {property} from several sensors; name one of {choices}"))
    })
}

/// Returns the end of a property's IRI, such as `Temperature`.
pub(crate) fn last_segment(property: &Property) -> &str {
    property.iri.rsplit(['/', '#', ':']).next().unwrap_or_default()
}

/// Returns the property of each source, or `None` if one is not in the model of its mapping.
pub(crate) fn properties_of(chain: &dyn Chain, sources: &[Source]) -> Result<Option<Vec<Property>>, OfferError> {
    let property = |source: &Source| {
        let mapping = chain.mapping(source.mappingId);
        mapping.map(|found| found?.properties.iter().find(|it| it.id == source.property).cloned())
    };
    sources.iter().map(property).collect()
}
