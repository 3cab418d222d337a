//! What drafts and reviews read from the node.
use crate::{
    Agreements,
    consent::shared_time,
    device_lists::open_for_trial,
    error::{AgreementError, Deadline, Result, internal},
    evaluator::Evaluator,
    names::named,
    record::{Head, contract, rules_of_draft},
};
use alloy_primitives::{Address, B256, Bytes};
use pervade_billing::{Carry, Period, Terms, sources::device_of};
use pervade_contracts::{
    IGovernance, IPrivateStreams, ISemantics,
    IThings::{KeyType, TrustLevel},
    addresses::{GOVERNANCE_ADDRESS, SEMANTICS_ADDRESS, THINGS_ADDRESS},
    agreements::{Annex, IAgreements, Item, Offer, STREAMS_MAX, SharedStream, Source},
    fleet::instance_name,
};
use pervade_history::{
    HistoryError,
    browse::owners_of,
    explain::mappings,
    observations::recent,
    private::{PrivateView, latest_state},
    things::{find_thing, registered_thing},
};
use pervade_private_store::Definition;
use pervade_readings::series::{Series, Window};
use pervade_rpc_types::{ProvedDevice, RegisteredThing};
use pervade_storage::IndexedObservation;
use pervade_terms::offer::{Chain, Description, Device, MappingDocument, OfferError, Report, empty_item};
use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    time::SystemTime,
};

/// The number of a device's newest values that are examined.
const REPORTS_MAX: usize = 128;
/// The most entries of each cache. An offer can name any number of mappings and accounts.
const CACHED_MAX: usize = 128;

type Cache<K, V> = RefCell<BTreeMap<K, V>>;

fn cached<K: Ord, V: Clone>(cache: &Cache<K, V>, key: K, load: impl FnOnce() -> Result<V>) -> Result<V> {
    if let Some(known) = cache.borrow().get(&key) {
        return Ok(known.clone());
    }
    let value = load()?;
    let mut cache = cache.borrow_mut();
    if cache.len() == CACHED_MAX {
        cache.clear();
    }
    cache.insert(key, value.clone());
    Ok(value)
}

impl From<AgreementError> for OfferError {
    fn from(error: AgreementError) -> Self {
        Self::Chain(Box::new(error))
    }
}

impl From<OfferError> for AgreementError {
    fn from(error: OfferError) -> Self {
        match error {
            OfferError::Chain(error) => error.downcast().map_or_else(internal, |error| *error),
            OfferError::Invalid { field, reason } => crate::error::refused(&field, reason),
        }
    }
}

/// One call's view of members, things, mappings and readings.
pub(crate) struct Registry<'a> {
    pub(crate) engine: &'a Agreements,
    pub(crate) has_private_role: bool,
    pub(crate) deadline: Deadline,
    now: u64,
    names: Cache<String, Option<B256>>,
    members: Cache<Address, Option<String>>,
    things: Cache<B256, Option<Device>>,
    /// The devices by their IDs and fleets. The sources of an item usually name the same one.
    located: Cache<(String, Option<String>), Option<Device>>,
    definitions: Cache<B256, Option<Rc<Definition>>>,
    mappings: Cache<B256, Option<Rc<MappingDocument>>>,
    /// The private devices that the call has found by their IDs. The store knows a tag only after its first message.
    found: Cache<(B256, B256), pervade_private_store::Device>,
    /// The IDs that the offer under review proves, by stream and tag.
    proved: Cache<(B256, B256), String>,
}

/// Derives a tag from each claim in each stream. A false claim gives a tag that no source has.
fn proved_ids(streams: impl Iterator<Item = B256>, claims: &[ProvedDevice]) -> BTreeMap<(B256, B256), String> {
    let mut ids = BTreeMap::new();
    for stream in streams {
        for ProvedDevice { id, salt, owner, key } in claims.iter().take(STREAMS_MAX) {
            let device = pervade_private_store::Device::derive(stream, *owner, id.clone(), *salt, key.as_deref());
            ids.extend(device.ok().map(|it| ((stream, it.tag), it.id)));
        }
    }
    ids
}

impl<'a> Registry<'a> {
    pub(crate) fn new(engine: &'a Agreements, has_private_role: bool) -> Self {
        let (names, members, things, located, definitions, mappings, found, proved) = Default::default();
        let clock = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let now = clock.max(engine.storage().head().header().timestamp);
        let deadline = Deadline::of_call(engine);
        Self {
            engine,
            has_private_role,
            deadline,
            now,
            names,
            members,
            things,
            located,
            definitions,
            mappings,
            found,
            proved,
        }
    }

    /// Returns what proves the IDs of the private devices that an offer shares one by one.
    pub(crate) fn prove_devices(&self, offer: &Offer) -> Result<Vec<ProvedDevice>> {
        let mut all = Vec::new();
        for shared in &offer.streams {
            let name = if shared.device.is_zero() { shared.stream } else { shared.device };
            if let Some(it) = self.private_device(shared.stream, name)? {
                let key = it.key.map(|key| key.to_text());
                all.push(ProvedDevice { id: it.id, salt: it.salt, owner: it.owner, key });
            }
        }
        Ok(all)
    }

    /// Learns the IDs of private devices from an offer.
    pub(crate) fn learn_devices(&self, offer: &Offer, annex: &Annex) {
        let claims = Description::parse(annex.details.as_bytes()).devices;
        self.proved.replace(proved_ids(offer.streams.iter().map(|it| it.stream), &claims));
    }

    /// Returns the texts among the newest values of a source's device.
    pub(crate) fn recent_texts(&self, source: &Source) -> Result<Vec<String>> {
        let engine = self.engine;
        let has_role = self.has_private_role;
        let thing = find_thing(&engine.stores, &engine.storage().latest_view(), device_of(source), has_role)?;
        let Some(thing) = thing else { return Ok(Vec::new()) };
        let found = self.recent_values(&thing)?;
        Ok(found.iter().filter_map(|it| std::str::from_utf8(&it.record.data).ok()).map(str::to_owned).collect())
    }

    /// Returns the newest values of a device, or none if the node cannot search them.
    fn recent_values(&self, thing: &RegisteredThing) -> Result<Vec<IndexedObservation>> {
        match recent(&self.engine.stores, self.has_private_role, thing, REPORTS_MAX) {
            Ok((found, _)) => Ok(found),
            Err(error) if error.is_damage() => Err(error.into()),
            // A node need not have an index of observations. The series, which come from receipts, are checked anyway.
            Err(_) => Ok(Vec::new()),
        }
    }

    /// Returns the owner of a private stream.
    pub(crate) fn owner_of(&self, stream: B256) -> Result<Option<Address>> {
        Ok(self.thing(stream)?.map(|it| it.owner))
    }

    /// Returns whether the members of both parties read a whole stream for its shared time even without the offer.
    fn is_granted_to_parties(&self, offer: &Offer, shared: &SharedStream) -> Result<bool> {
        let head = Head::new(self.engine)?;
        let stream = shared.stream;
        let owner = head.call(THINGS_ADDRESS, &IPrivateStreams::privateStreamOfCall { stream })?.member;
        let time = shared_time(offer, shared);
        for account in [offer.supplier, offer.customer] {
            let member = head.call(GOVERNANCE_ADDRESS, &IGovernance::memberOfCall { account })?.memberId;
            let grant =
                head.call(THINGS_ADDRESS, &IPrivateStreams::readerOfCall { stream, member, device: B256::ZERO })?;
            if member != owner && (grant.fromTime > *time.start() || grant.toTime <= *time.end()) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn private(&self) -> Option<PrivateView<'a>> {
        PrivateView::if_available(&self.engine.stores, self.has_private_role)
    }

    /// Returns the identifier of a thing or a fleet, or the tag of a private device.
    fn name(&self, id: &str) -> Result<Option<B256>> {
        if let Ok(name) = id.parse() {
            return Ok(Some(name));
        }
        cached(&self.names, id.to_owned(), || {
            let mut found = owners_of(&self.engine.stores, id)?;
            found.extend(self.private().map(|mut it| it.with_id(id, false)).transpose()?.unwrap_or_default());
            if found.len() > 1 {
                let all: Vec<_> = found.iter().map(|(thing, owner)| format!("{thing} of {owner}")).collect();
                let reason = format!("several things have the ID {id}; use one of {}", all.join(", "));
                return Err(AgreementError::Invalid(reason));
            }
            Ok(found.pop().map(|(name, _)| name))
        })
    }

    fn definition(&self, stream: B256) -> Result<Option<Rc<Definition>>> {
        cached(&self.definitions, stream, || {
            let (Some(view), Some(record)) = (self.private(), latest_state(&self.engine.stores).stream(stream)?) else {
                return Ok(None);
            };
            // Any owner can register the hash of another's definition.
            Ok(view.store().definition(record.definitionHash)?.filter(|it| it.stream() == stream).map(Rc::new))
        })
    }

    /// Returns a public thing, or what all devices of a private stream share.
    fn thing(&self, name: B256) -> Result<Option<Device>> {
        cached(&self.things, name, || {
            let Some(it) = registered_thing(&self.engine.stores, &self.engine.storage().latest_view(), name)? else {
                return Ok(None);
            };
            let definition = if it.private { self.definition(name)? } else { None };
            Ok(Some(Device {
                thing: name,
                tag: B256::ZERO,
                fleet: it.fleet,
                id: (!it.private).then_some(it.id),
                proved_id: None,
                is_private: it.private,
                owner: it.owner,
                gateways: it.gateways,
                // A private batch has the attestation of one gateway.
                trust: if it.private {
                    TrustLevel::Gateway
                } else {
                    (it.trust_level as u8).try_into().map_err(internal)?
                },
                key_type: KeyType::try_from(it.key_type as u8).map_err(internal)?,
                key: it.key,
                mappings: mappings(definition.as_ref().map_or(&it.description, |it| &it.description))
                    .into_iter()
                    .collect(),
            }))
        })
    }

    /// Returns a device by its thing and the name under which it reports.
    fn device_in(&self, thing: B256, name: B256) -> Result<Option<Device>> {
        let Some(mut device) = self.thing(thing)?.filter(|it| it.is_private || name == thing) else { return Ok(None) };
        device.tag = if name == thing { B256::ZERO } else { name };
        if !device.is_private {
            return Ok(Some(device));
        }
        device.proved_id = self.proved.borrow().get(&(thing, name)).cloned();
        let known = self.private_device(thing, name)?;
        if let Some(key) = known.as_ref().and_then(|it| it.key.as_ref()) {
            device.key_type = KeyType::try_from(key.key_type() as u8).map_err(internal)?;
            device.key = Bytes::copy_from_slice(key.as_bytes());
        }
        Ok(Some(Device { id: known.map(|it| it.id), ..device }))
    }

    /// Returns a private device, if the client may read it.
    fn private_device(&self, stream: B256, name: B256) -> Result<Option<pervade_private_store::Device>> {
        if let Some(known) = self.found.borrow().get(&(stream, name)) {
            return Ok(Some(known.clone()));
        }
        let Some(view) = self.private().filter(|it| !it.progress.erasing.contains(&stream)) else { return Ok(None) };
        Ok(match self.definition(stream)?.filter(|it| !it.is_fleet && name == stream) {
            Some(definition) => Some(view.store().defined_device(&definition, &definition.id)?),
            None => view.store().device(stream, name)?,
        })
    }

    fn locate(&self, id: &str, fleet: Option<&str>) -> Result<Option<Device>> {
        let Some(fleet) = fleet.filter(|_| id.parse::<B256>().is_err()) else {
            let Some(name) = self.name(id)? else { return Ok(None) };
            let stream = self.private().map(|it| it.device(name)).transpose()?.flatten();
            return self.device_in(stream.map_or(name, |(stream, _)| stream), name);
        };
        let Some(fleet) = self.name(fleet)? else { return Ok(None) };
        let is_private = self.thing(fleet)?.is_some_and(|it| it.is_private);
        let Some(view) = self.private().filter(|it| is_private && !it.progress.erasing.contains(&fleet)) else {
            return self.device_in(instance_name(fleet, id), instance_name(fleet, id));
        };
        let device = match self.definition(fleet)? {
            Some(definition) => Some(view.store().defined_device(&definition, id)?),
            None => view.store().device_by_id(fleet, id)?,
        };
        let Some(device) = device else { return Ok(None) };
        let tag = device.tag;
        self.found.borrow_mut().insert((fleet, tag), device);
        self.device_in(fleet, tag)
    }

    fn series(&self, offer: &Offer, sources: &[Source], window: Window) -> Result<Vec<Series>> {
        let mut offer = offer.clone();
        offer.timing.marginSeconds = window.margin as u32;
        if self.private().is_none() {
            offer.streams.clear();
        }
        open_for_trial(&mut offer);
        // The recent readings can be older than an item that an amendment adds.
        for shared in &mut offer.streams {
            shared.from = 0;
        }
        // The evaluator builds the series as for a bill. Empty terms spare it the bill itself.
        let annex = Annex { items: vec![Item { sources: sources.to_vec(), ..empty_item() }], ..Annex::default() };
        let terms = Terms::new(Bytes::new(), rules_of_draft(self.engine)?);
        let evaluator = Evaluator::new(self.engine, &offer, &annex, &terms, self.has_private_role)?;
        let period = Period { start: window.start, end: window.end, is_last: true, ..Period::default() };
        match (Evaluator { deadline: self.deadline, ..evaluator }).item(0, period, Carry::default()) {
            Err(AgreementError::NoHistory { .. } | AgreementError::History(HistoryError::NotReader)) => Ok(Vec::new()),
            // A device with more readings than a bill can have must not look silent, so this takes only the latest.
            Ok(billed) if billed.evidence.is_refused && window.end > window.start + 1 => {
                self.series(&offer, sources, Window { start: window.end - (window.end - window.start) / 16, ..window })
            }
            billed => Ok(billed?.series),
        }
    }
}

impl Chain for Registry<'_> {
    fn now(&self) -> u64 {
        self.now
    }

    fn check_time(&self) -> Result<(), OfferError> {
        Ok(self.deadline.check()?)
    }

    fn account(&self, name: &str) -> Result<Option<Address>, OfferError> {
        if let Ok(address) = name.parse() {
            return Ok(Some(address));
        }
        let head = Head::new(self.engine)?;
        Ok(match head.call(GOVERNANCE_ADDRESS, &IGovernance::memberNamedCall { name: name.into() })? {
            0 => None,
            id => Some(head.member(id)?.admin),
        })
    }

    fn member(&self, account: Address) -> Result<Option<String>, OfferError> {
        Ok(cached(&self.members, account, || Ok(named(self.engine, account)?.member))?)
    }

    fn trusts(&self, account: Address, subject: B256) -> Result<bool, OfferError> {
        Ok(contract(self.engine, &IAgreements::trustsCall { account, subject })?)
    }

    fn find(&self, id: &str, fleet: Option<&str>) -> Result<Option<Device>, OfferError> {
        Ok(cached(&self.located, (id.to_owned(), fleet.map(str::to_owned)), || self.locate(id, fleet))?)
    }

    fn device(&self, source: &Source) -> Result<Option<Device>, OfferError> {
        Ok(self.device_in(source.thing, device_of(source))?)
    }

    fn revealed_devices(
        &self,
        offer: &Offer,
        fleet: &SharedStream,
        billed: &BTreeSet<B256>,
    ) -> Result<u64, OfferError> {
        let Some(view) = self.private() else { return Ok(0) };
        let stored = billed.iter().filter(|tag| view.store().place_of(fleet.stream, **tag).is_some()).count();
        let others = view.store().statistics(fleet.stream).devices.saturating_sub(stored as u64);
        let is_known = others == 0 || self.is_granted_to_parties(offer, fleet)?;
        Ok(if is_known { 0 } else { others })
    }

    fn mapping(&self, id: B256) -> Result<Option<Rc<MappingDocument>>, OfferError> {
        Ok(cached(&self.mappings, id, || {
            self.deadline.check()?;
            let stored = pervade_evm_ext::mapping(self.engine.spec(), self.engine.storage().latest_view(), id)?;
            let Some(stored) = stored else { return Ok(None) };
            let text = Head::new(self.engine)?.call(SEMANTICS_ADDRESS, &ISemantics::mappingOfCall { mappingId: id })?;
            Ok(Some(Rc::new(MappingDocument::new(&text.program, stored.mapping.model().properties().to_vec()))))
        })?)
    }

    fn continues(&self, later: B256, earlier: B256) -> Result<bool, OfferError> {
        Ok(crate::continuations::Continuations::new(self.engine).continues(later, earlier)?)
    }

    fn reports(&self, device: &Device) -> Result<Vec<Report>, OfferError> {
        let engine = self.engine;
        let name = if device.tag.is_zero() { device.thing } else { device.tag };
        let thing = find_thing(&engine.stores, &engine.storage().latest_view(), name, self.has_private_role);
        let Some(thing) = thing.map_err(AgreementError::from)?.filter(|_| device.id.is_some()) else {
            return Ok(Vec::new());
        };
        let mut reports = Vec::new();
        for found in self.recent_values(&thing)? {
            let it = found.record;
            let header = engine.storage().header(found.block).map_err(AgreementError::from)?;
            let delay_seconds = header.map_or(0, |header| header.timestamp).saturating_sub(it.time_ms / 1_000);
            reports.push(Report { mapping: it.mapping_id, subject: it.subject, property: it.property, delay_seconds });
        }
        Ok(reports)
    }

    fn history(&self, offer: &Offer, sources: &[Source], window: Window) -> Result<Vec<Series>, OfferError> {
        Ok(self.series(offer, sources, window)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pervade_contracts::private::instance_tag;

    #[test]
    fn an_offer_cannot_give_a_private_device_another_id() {
        let stream = B256::repeat_byte(1);
        let salt = B256::repeat_byte(2);
        let name = (stream, instance_tag(stream, salt, "urn:truck:7"));
        let claim = |id: &str| ProvedDevice { id: id.into(), salt, owner: None, key: None };
        for (lies, expected) in [(STREAMS_MAX - 1, Some("urn:truck:7")), (STREAMS_MAX, None)] {
            let claims = [vec![claim("urn:truck:8"); lies], vec![claim("urn:truck:7")]].concat();
            assert_eq!(proved_ids([stream].into_iter(), &claims).get(&name).map(String::as_str), expected);
        }
    }
}
