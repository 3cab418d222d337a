//! A registry in memory, with the members and devices of the example offers.
use crate::{
    money::Currency,
    offer::{self, Chain, Device, Draft, MappingDocument, OfferError, Report, creation_code},
    review::{Concurrent, Proposal, Replaced, review},
};
use alloy_primitives::{Address, B256, keccak256};
use pervade_billing::Terms;
use pervade_contracts::{
    IThings::{KeyType, TrustLevel},
    agreements::{Offer, SharedStream, Source},
};
use pervade_readings::series::{Reading, Series, Window};
use pervade_rpc_types::{AgreementReview, OfferFile, PartValue};
use pervade_rules::Rules;
use pervade_semantics::SemanticModel;
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    rc::Rc,
};

pub(crate) const NOW: u64 = 1_790_000_000;

/// Returns an account that spells its name. `seller.2` is another account of the member `seller`, and `.2` of none.
pub(crate) fn account(name: &str) -> Address {
    Address::right_padding_from(name.as_bytes())
}

pub(super) fn bundled(path: &str) -> String {
    fs::read_to_string(format!("{}/../../contracts/models/{path}.json", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

pub(crate) struct World {
    pub file: Value,
    /// What all devices share. Each has its own key, unless this has one.
    pub device: Device,
    pub mapping: Rc<MappingDocument>,
    pub readings: Vec<Reading>,
    /// The readings of those devices that do not have the common ones, by their IDs.
    pub own_readings: Vec<(&'static str, Vec<Reading>)>,
    pub reports: Vec<Report>,
    pub validators: Vec<(Address, u64)>,
    pub concurrent: Vec<Concurrent>,
    pub is_supplier_search_complete: bool,
    pub call_seconds: u64,
    pub is_development: bool,
    /// The accounts, each with a token, a code hash or a mapping that it trusts.
    pub trusted: Vec<(Address, B256)>,
}

impl World {
    /// Starts with a template's example between `seller` and `buyer`, on signing devices of the seller.
    pub fn new(template: &str) -> Self {
        let mut file: Value = serde_json::from_str(offer::example(template).unwrap()).unwrap();
        file["supplier"] = "seller".into();
        file["customer"] = "buyer".into();
        file["periods"] = 1.into();
        if template == "availability" {
            file["sources"][0]["subject"] = "Press".into();
        }
        let device = Device {
            thing: B256::ZERO,
            tag: B256::ZERO,
            fleet: None,
            id: None,
            proved_id: None,
            is_private: false,
            owner: account("seller"),
            gateways: Vec::new(),
            trust: TrustLevel::Gateway,
            key_type: KeyType::Ed25519,
            key: Default::default(),
            mappings: vec![B256::ZERO],
        };
        let of = |model, name| (bundled(&format!("{model}/{name}.mapping")), bundled(&format!("{model}/model")));
        let (program, model) = match template {
            "cold-chain" => of("cold-chain", "json-tracker"),
            "metered" => of("smart-meter", "dsmr"),
            "availability" => of("machine-state", "sparkplug-machine"),
            _ => of("weather", "json-rain-gauge"),
        };
        let validators = ["seller", "buyer", "auditor"].map(|it| (account(it), 1)).into();
        Self {
            file,
            device,
            mapping: document(&program, &model),
            readings: Vec::new(),
            own_readings: Vec::new(),
            reports: Vec::new(),
            validators,
            concurrent: Vec::new(),
            is_supplier_search_complete: true,
            call_seconds: 5,
            is_development: true,
            trusted: Vec::new(),
        }
    }

    /// Like [`Self::new`], with a period of about 50 readings per source, which is quick to review.
    pub fn brief(template: &str) -> Self {
        let period = match template {
            "cold-chain" => "4h",
            "availability" => "1h",
            "metered" => "24h",
            _ => "2d",
        };
        Self::new(template).with(serde_json::json!({"period": period}))
    }

    /// Starts with a day of a meter at spot prices, which a second device publishes per MWh.
    pub fn spot() -> Self {
        let program = r#"{"model": "urn:m", "format": "Json", "time": {"path": "$.ts", "format": "unix-s"},
            "observations": [{"property": "urn:m/Energy", "value": "$.wh"},
                {"property": "urn:m/Price", "value": "$.p"}]}"#;
        let model = r#"{"iri": "urn:m", "properties": [
            {"iri": "urn:m/Energy", "kind": "Counter", "unit": "W.h", "exponent": 0, "minimum": 0},
            {"iri": "urn:m/Price", "unit": "1/(MW.h)", "exponent": -2}]}"#;
        Self { mapping: document(program, model), ..Self::brief("metered") }.with(serde_json::json!({
            "sources": [{"device": "meter", "property": "Energy"}, {"device": "market", "property": "Price"}],
            "parameters.registers.0.spotFactor": "1",
        }))
    }

    /// Sets members of the offer file by paths such as `parameters.registers.0.label`.
    pub fn with(mut self, changes: Value) -> Self {
        for (path, value) in serde_json::from_value::<BTreeMap<String, Value>>(changes).unwrap() {
            *path.split('.').fold(&mut self.file, |it, name| match name.parse::<usize>() {
                Ok(index) => &mut it[index],
                Err(_) => &mut it[name],
            }) = value;
        }
        self
    }

    pub fn parsed(&self) -> (OfferFile, Terms, Currency) {
        let file: OfferFile = serde_json::from_value(self.file.clone()).unwrap();
        let terms = Terms::from_creation_code(creation_code(&file.terms).unwrap(), Rules::LATEST).unwrap();
        (file, terms, Currency::iso("EUR").unwrap())
    }

    pub fn draft(&self, proposer: &str) -> Result<Draft, OfferError> {
        let (file, terms, currency) = self.parsed();
        let mut draft = Draft::new(self, &file, &terms, &currency)?;
        draft.seal(self, &file, account(proposer), B256::repeat_byte(1)).map(|_| draft)
    }

    /// Reviews a draft for the party that has not written it.
    pub fn review(&self, draft: &Draft, overrides: &[String]) -> AgreementReview {
        self.review_as(draft, None, false, overrides)
    }

    /// Like [`Self::review`], also for an amendment, and for a referee that would sign in that party's place.
    pub fn review_as(
        &self,
        draft: &Draft,
        replaced: Option<Replaced<'_>>,
        is_stand_in: bool,
        overrides: &[String],
    ) -> AgreementReview {
        let offer = &draft.offer;
        let reviewer = if offer.proposer == offer.supplier { offer.customer } else { offer.supplier };
        self.review_for(draft, replaced, is_stand_in, reviewer, overrides)
    }

    /// Like [`Self::review_as`], for any account.
    pub fn review_for(
        &self,
        Draft { offer, annex }: &Draft,
        replaced: Option<Replaced<'_>>,
        is_stand_in: bool,
        reviewer: Address,
        overrides: &[String],
    ) -> AgreementReview {
        let (_, terms, currency) = &self.parsed();
        let proposal = Proposal {
            offer,
            annex,
            end: offer.end(),
            replaced,
            is_stand_in,
            terms,
            currency,
            offered_at: NOW,
            base_fee: 7,
            validators: &self.validators,
            concurrent: &self.concurrent,
            is_search_complete: true,
            is_supplier_search_complete: self.is_supplier_search_complete,
            call_seconds: self.call_seconds,
            is_development: self.is_development,
        };
        let review = review(self, proposal, reviewer, overrides).unwrap();
        assert_typed(&review);
        review
    }

    fn named(&self, thing: B256) -> Device {
        let key = if self.device.key.is_empty() { keccak256(thing).into() } else { self.device.key.clone() };
        Device { thing, id: Some(thing.to_string()), key, ..self.device.clone() }
    }
}

/// Checks that the node's own words hide no decimal number, which a client could not format, and no field's name.
fn assert_typed(review: &AgreementReview) {
    let findings = review.findings.iter().filter(|it| it.code != "invalid-terms").map(|it| &it.message_parts);
    let facts = review.sections.iter().flat_map(|it| &it.facts).map(|it| &it.value_parts);
    let changes = review.changes.iter().flat_map(|it| [&it.before_parts, &it.after_parts]);
    let cases = review.rehearsals.iter().map(|it| &it.description_parts);
    for sentence in findings.chain(facts).chain(changes).chain(cases).chain(&review.summary_parts) {
        for words in sentence.parts().iter().filter(|it| it.value == PartValue::Words) {
            let is_untyped = |it: &[u8]| match *it {
                [b'0'..=b'9', b'.', b'0'..=b'9'] => true,
                [first, second, third] => {
                    first.is_ascii_lowercase() && second.is_ascii_lowercase() && third.is_ascii_uppercase()
                }
                _ => false,
            };
            assert!(!words.text.as_bytes().windows(3).any(is_untyped), "{sentence}");
        }
    }
}

pub(super) fn document(program: &str, model: &str) -> Rc<MappingDocument> {
    let properties = SemanticModel::parse(model.as_bytes()).unwrap().properties().to_vec();
    Rc::new(MappingDocument::new(program.as_bytes(), properties))
}

impl Chain for World {
    fn continues(&self, _: B256, _: B256) -> Result<bool, OfferError> {
        Ok(false)
    }

    fn now(&self) -> u64 {
        NOW
    }

    fn check_time(&self) -> Result<(), OfferError> {
        Ok(())
    }

    fn account(&self, name: &str) -> Result<Option<Address>, OfferError> {
        Ok(Some(account(name)))
    }

    fn member(&self, account: Address) -> Result<Option<String>, OfferError> {
        let name = str::from_utf8(account.as_slice()).unwrap().split(['.', '\0']).next();
        Ok(name.filter(|it| !it.is_empty()).map(str::to_owned))
    }

    fn trusts(&self, account: Address, subject: B256) -> Result<bool, OfferError> {
        Ok(self.trusted.contains(&(account, subject)))
    }

    fn find(&self, id: &str, _: Option<&str>) -> Result<Option<Device>, OfferError> {
        Ok(Some(self.named(keccak256(id))))
    }

    fn device(&self, source: &Source) -> Result<Option<Device>, OfferError> {
        Ok(Some(self.named(source.thing)))
    }

    fn revealed_devices(&self, _: &Offer, _: &SharedStream, _: &BTreeSet<B256>) -> Result<u64, OfferError> {
        Ok(0)
    }

    fn mapping(&self, _: B256) -> Result<Option<Rc<MappingDocument>>, OfferError> {
        Ok(Some(self.mapping.clone()))
    }

    fn reports(&self, _: &Device) -> Result<Vec<Report>, OfferError> {
        Ok(self.reports.clone())
    }

    fn history(&self, _: &Offer, sources: &[Source], _: Window) -> Result<Vec<Series>, OfferError> {
        let series = |source: &Source| {
            let own = self.own_readings.iter().find(|(id, _)| keccak256(id) == source.thing);
            Series { readings: own.map_or(&self.readings, |(_, it)| it).clone(), ..Series::default() }
        };
        Ok(sources.iter().map(series).collect())
    }
}
