//! Tests the asset history of a container across three companies' contracts and a sensor. It must be complete, and
//! identical on every node and after every reindex.
use super::parties::party;
use alloy_primitives::{Address, B256, Bytes, FixedBytes, TxKind, U256, keccak256};
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::{SolCall, SolEvent, SolValue, sol};
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_storage::{
    ExecutedBlock, HistoryMode, IndexedObservation, ObservationFilter, ObservationOrigin, ObservationQuery, Storage,
};
use pervade_tests::journey::{
    InProcessChain, SigningDevice,
    abi::ISemantics::{self, Format},
    carrier_contract, customs_contract, retailer_contract,
};
use std::sync::Arc;

sol! {
    event Loaded(bytes32 indexed container, int256 tenthsFahrenheit);
    event Cleared(bytes32 container, bool released);
    function load(bytes32 container, int256 tenthsFahrenheit);
    function clear(bytes32 container, bool released);
    struct Goods { bytes32 container; uint32 centiKelvin; }
    function receiveGoods(uint256 order, Goods goods);
}

pub const MODEL: &str = r#"{"iri":"urn:example:journey","properties":[
    {"iri":"urn:example:step","kind":"Text"},
    {"iri":"urn:example:temperature","unit":"Cel","exponent":-2,"minimum":-90,"maximum":200}]}"#;
pub const CARRIER: &str = r#"{"event":"event Loaded(bytes32 indexed container, int256 tenthsFahrenheit)","subject":"container","observations":[
    {"property":"urn:example:step","constant":"loaded"},
    {"property":"urn:example:temperature","value":"tenthsFahrenheit","scale":"1/10","unit":"[degF]"}]}"#;
pub const CUSTOMS: &str = r#"{"event":"event Cleared(bytes32 container, bool released)","subject":"container","observations":[
    {"property":"urn:example:step","constant":"released","when":{"path":"released","equals":true}},
    {"property":"urn:example:step","constant":"held","when":{"path":"released","equals":false}}]}"#;
pub const RETAILER: &str = r#"{"call":"receiveGoods(uint256 order, (bytes32 container, uint32 centiKelvin) goods)","subject":"goods.container","observations":[
    {"property":"urn:example:step","constant":"received"},
    {"property":"urn:example:temperature","value":"goods.centiKelvin","scale":"1/100","unit":"K"}]}"#;
pub const SENSOR: &str = r#"{"subject":"$.container","observations":[
    {"property":"urn:example:temperature","value":"$.f","unit":"[degF]"}]}"#;

pub const CONTAINER: B256 = B256::repeat_byte(0xc0);
pub const OTHER: B256 = B256::repeat_byte(0xc1);

/// The companies' accounts and contracts.
struct Companies {
    chain: InProcessChain,
    carrier: (PrivateKeySigner, Address),
    customs: (PrivateKeySigner, Address),
    retailer: (PrivateKeySigner, Address),
    /// A copy of the carrier's contract that has no binding.
    copy: Address,
    sensor: SigningDevice,
    sensor_mapping: B256,
}

impl Companies {
    fn new(history: HistoryMode) -> Self {
        let [carrier, customs, retailer, outsider] = ["carrier", "customs", "retailer", "outsider"].map(party);
        let mut chain = InProcessChain::new(&[&carrier, &customs, &retailer, &outsider], history);
        let model = chain.define_model(&retailer, MODEL);
        let carrier_nonce = chain.nonce(carrier.address());
        let of_carrier = chain.create(&carrier, &carrier_contract(Loaded::SIGNATURE_HASH));
        let of_customs = chain.create(&customs, &customs_contract(Cleared::SIGNATURE_HASH));
        let of_retailer = chain.create(&retailer, &retailer_contract());
        let copy = chain.create(&outsider, &carrier_contract(Loaded::SIGNATURE_HASH));

        let mapping = chain.define_mapping(&carrier, model, Format::AbiEvent, CARRIER);
        bind_event(&mut chain, &carrier, of_carrier, Loaded::SIGNATURE_HASH, mapping, carrier_nonce);
        let mapping = chain.define_mapping(&customs, model, Format::AbiEvent, CUSTOMS);
        bind_event(&mut chain, &customs, of_customs, Cleared::SIGNATURE_HASH, mapping, 0);
        let mapping = chain.define_mapping(&retailer, model, Format::AbiCall, RETAILER);
        let nonce = (0..9).find(|nonce| retailer.address().create(*nonce) == of_retailer).unwrap();
        let selector = FixedBytes(receiveGoodsCall::SELECTOR);
        let deployment: Bytes = U256::from(nonce).abi_encode().into();
        let bind = ISemantics::bindCallCall { target: of_retailer, selector, mappingId: mapping, deployment };
        chain.send(&retailer, SEMANTICS_ADDRESS, &bind);

        let sensor_mapping = chain.define_mapping(&carrier, model, Format::Json, SENSOR);
        let sensor = SigningDevice::new(chain.domain(), carrier.address(), "urn:example:sensor");
        chain.send(&carrier, THINGS_ADDRESS, &sensor.register());
        Self {
            chain,
            carrier: (carrier, of_carrier),
            customs: (customs, of_customs),
            retailer: (retailer, of_retailer),
            copy,
            sensor,
            sensor_mapping,
        }
    }

    fn load(&mut self, container: B256, tenths: i64) {
        let call = loadCall { container, tenthsFahrenheit: tenths.try_into().unwrap() };
        self.chain.send(&self.carrier.0, self.carrier.1, &call);
    }

    fn measure(&mut self, sequence: u64, container: B256, fahrenheit: &str) {
        let payload = format!("{{\"container\":\"{container}\",\"f\":{fahrenheit}}}");
        let message = self.sensor.message(sequence, self.chain.now_ms(), self.sensor_mapping, payload.as_bytes());
        self.chain.send(&self.customs.0, THINGS_ADDRESS, &message);
    }

    fn clear(&mut self, container: B256, released: bool) {
        self.chain.send(&self.customs.0, self.customs.1, &clearCall { container, released });
    }

    fn receive(&mut self, container: B256, centi_kelvin: u32) {
        let goods = Goods { container, centiKelvin: centi_kelvin };
        self.chain.send(&self.retailer.0, self.retailer.1, &receiveGoodsCall { order: U256::from(7), goods });
    }

    /// Moves two containers through the supply chain. Returns the expected history of the first: origin, source,
    /// property and value.
    fn travel(&mut self) -> Vec<(ObservationOrigin, B256, &'static str, &'static str)> {
        let carrier = self.carrier.1;
        let customs = self.customs.1;
        let retailer = self.retailer.1;
        let sensor = self.sensor.thing();
        self.load(OTHER, 500);
        self.load(CONTAINER, 410);
        let fake = loadCall { container: CONTAINER, tenthsFahrenheit: 9_999i64.try_into().unwrap() };
        self.chain.send(&self.retailer.0, self.copy, &fake);
        self.measure(1, CONTAINER, "42.8");
        self.measure(2, OTHER, "50");
        self.clear(CONTAINER, false);
        self.measure(3, CONTAINER, "51.8");
        self.clear(OTHER, true);
        self.clear(CONTAINER, true);
        // These two steps share a block.
        let load = loadCall { container: CONTAINER, tenthsFahrenheit: 392i64.try_into().unwrap() };
        let goods = Goods { container: CONTAINER, centiKelvin: 27_715 };
        let receive = receiveGoodsCall { order: U256::from(7), goods };
        let chain = &self.chain;
        let transactions = vec![
            (
                chain.sign(&self.carrier.0, 0, TxKind::Call(carrier), U256::ZERO, load.abi_encode()),
                self.carrier.0.address(),
            ),
            (
                chain.sign(&self.retailer.0, 0, TxKind::Call(retailer), U256::ZERO, receive.abi_encode()),
                self.retailer.0.address(),
            ),
        ];
        assert!(self.chain.produce(transactions).iter().all(|receipt| receipt.success()));
        self.receive(OTHER, 28_000);
        let carrier = carrier.into_word();
        let customs = customs.into_word();
        let retailer = retailer.into_word();
        vec![
            (ObservationOrigin::Event, carrier, "urn:example:step", r#""loaded""#),
            (ObservationOrigin::Event, carrier, "urn:example:temperature", "5"),
            (ObservationOrigin::Observed, sensor, "urn:example:temperature", "6"),
            (ObservationOrigin::Event, customs, "urn:example:step", r#""held""#),
            (ObservationOrigin::Observed, sensor, "urn:example:temperature", "11"),
            (ObservationOrigin::Event, customs, "urn:example:step", r#""released""#),
            (ObservationOrigin::Event, carrier, "urn:example:step", r#""loaded""#),
            (ObservationOrigin::Event, carrier, "urn:example:temperature", "4"),
            (ObservationOrigin::Call, retailer, "urn:example:step", r#""received""#),
            (ObservationOrigin::Call, retailer, "urn:example:temperature", "4"),
        ]
    }

    fn assert_journey(&self, expected: &[(ObservationOrigin, B256, &str, &str)]) {
        let asset_history = self.chain.asset_history(CONTAINER);
        assert!(asset_history.is_sorted_by_key(|entry| entry.block));
        let found: Vec<_> = asset_history
            .iter()
            .map(|entry| (entry.origin, entry.source, entry.property, entry.value.as_str()))
            .collect();
        let expected: Vec<_> =
            expected.iter().map(|(origin, source, iri, value)| (*origin, *source, keccak256(iri), *value)).collect();
        assert_eq!(found, expected);
        let temperature = keccak256("urn:example:temperature");
        assert!(asset_history.iter().all(|entry| entry.unit == if entry.property == temperature { "Cel" } else { "" }));
    }
}

fn bind_event(
    chain: &mut InProcessChain,
    deployer: &PrivateKeySigner,
    emitter: Address,
    topic0: B256,
    mapping_id: B256,
    nonce: u64,
) {
    assert_eq!(deployer.address().create(nonce), emitter);
    let deployment: Bytes = U256::from(nonce).abi_encode().into();
    let call = ISemantics::bindEventCall { emitter, topic0, mappingId: mapping_id, deployment };
    chain.send(deployer, SEMANTICS_ADDRESS, &call);
}

fn all_observations(chain: &InProcessChain) -> Vec<IndexedObservation> {
    let page = chain.storage().observations(&ObservationQuery::new(ObservationFilter::default(), 10_000)).unwrap();
    assert_eq!(page.next, None);
    page.found
}

/// Builds the index again, without any in-memory state.
fn reindex(chain: InProcessChain) -> InProcessChain {
    chain.storage().sync().unwrap();
    chain.storage().clear_observations().unwrap();
    let mut chain = chain.reopen();
    while chain.observer.advance().unwrap().is_some() {}
    chain
}

#[test]
fn asset_history_contains_the_whole_journey_in_order() {
    let mut companies = Companies::new(HistoryMode::Archive);
    let expected = companies.travel();
    companies.assert_journey(&expected);
    assert_eq!(companies.chain.asset_history(OTHER).len(), 6);
    assert_eq!(companies.chain.asset_history(companies.copy.into_word()), []);
}

#[test]
fn asset_history_is_unchanged_after_a_reindex() {
    let mut companies = Companies::new(HistoryMode::Archive);
    let expected = companies.travel();
    let before = all_observations(&companies.chain);
    companies.chain.storage().clear_observations().unwrap();
    assert_eq!(companies.chain.asset_history(CONTAINER), []);
    // Reopen the chain so that no in-memory state survives.
    companies.chain = companies.chain.reopen();
    while companies.chain.observer.advance().unwrap().is_some() {}
    companies.assert_journey(&expected);
    assert_eq!(all_observations(&companies.chain), before);
}

#[test]
fn reindex_uses_the_bindings_that_were_active_in_each_block() {
    let mut companies = Companies::new(HistoryMode::Archive);
    let expected = companies.travel();
    let nonce = U256::ZERO;
    let unbind = ISemantics::unbindEventCall {
        emitter: companies.customs.1,
        topic0: Cleared::SIGNATURE_HASH,
        deployment: nonce.abi_encode().into(),
    };
    companies.chain.send(&companies.customs.0, SEMANTICS_ADDRESS, &unbind);
    companies.clear(CONTAINER, true);
    companies.assert_journey(&expected);
    let before = all_observations(&companies.chain);
    companies.chain.storage().clear_observations().unwrap();
    companies.chain = companies.chain.reopen();
    while companies.chain.observer.advance().unwrap().is_some() {}
    assert_eq!(all_observations(&companies.chain), before);
}

#[test]
fn follower_builds_the_same_asset_history() {
    let mut companies = Companies::new(HistoryMode::Archive);
    let expected = companies.travel();
    let parties = ["carrier", "customs", "retailer", "outsider"].map(party);
    let mut follower = InProcessChain::new(&parties.each_ref(), HistoryMode::Archive);
    for number in 1..=companies.chain.ledger.head().number() {
        let block = companies.chain.storage().block(number).unwrap().unwrap();
        let executed = follower.ledger.validate(Arc::new((*block).clone())).unwrap();
        follower.ledger.commit(executed).unwrap();
    }
    while follower.observer.advance().unwrap().is_some() {}
    assert_eq!(all_observations(&follower), all_observations(&companies.chain));
    companies.chain = follower;
    companies.assert_journey(&expected);
}

#[test]
fn asset_history_is_kept_and_rebuilt_without_old_state() {
    let mut companies = Companies::new(HistoryMode::Window { blocks: 1 });
    let expected = companies.travel();
    companies.assert_journey(&expected);
    companies.chain = reindex(companies.chain);
    assert_eq!(companies.chain.storage().first_state(), companies.chain.ledger.head().number());
    companies.assert_journey(&expected);
}

#[test]
fn long_node_without_early_blocks_uses_their_bindings_and_indexes_them_after_a_backfill() {
    let mut companies = Companies::new(HistoryMode::Window { blocks: 1 });
    let setup = companies.chain.ledger.head().number();
    companies.load(OTHER, 300);
    let storage = companies.chain.storage();
    let early: Vec<_> = (1..=setup + 1).rev().map(|number| (stored_block(storage, number), Bytes::new())).collect();
    companies.travel();
    // This replaces a binding from the early blocks with one that decodes the event differently.
    let model = companies.chain.define_model(&companies.carrier.0, MODEL);
    let other =
        companies.chain.define_mapping(&companies.carrier.0, model, Format::AbiEvent, &CARRIER.replace("[degF]", "K"));
    bind_event(&mut companies.chain, &companies.carrier.0, companies.carrier.1, Loaded::SIGNATURE_HASH, other, 0);
    // The 256 ancestors of the oldest state are never pruned.
    while companies.chain.ledger.head().number() < setup + 2 + 256 {
        companies.chain.produce(Vec::new());
    }
    let whole = all_observations(&companies.chain);
    assert_eq!(companies.chain.storage().prune_blocks(1).unwrap(), setup + 2);
    let retained: Vec<_> = whole.iter().filter(|found| found.block >= setup + 2).cloned().collect();
    assert!(retained.len() < whole.len());
    assert_eq!(all_observations(&companies.chain), retained);

    // Only the log of the second binding still shows the carrier's first one.
    let mut chain = reindex(companies.chain);
    let carrier = companies.carrier.1.into_word();
    assert!(retained.iter().any(|found: &IndexedObservation| found.record.source == carrier));
    assert_eq!(all_observations(&chain), retained);

    chain.storage().backfill(&early).unwrap();
    while chain.observer.advance_backfill().unwrap() {}
    assert_eq!(chain.storage().retained_history(&Default::default()).unwrap(), None);
    assert_eq!(all_observations(&chain), whole);
    assert_eq!(all_observations(&reindex(chain)), whole);
}

/// Returns a stored block as a peer would serve it for a backfill.
fn stored_block(storage: &Storage, number: u64) -> ExecutedBlock {
    ExecutedBlock {
        block: storage.block(number).unwrap().unwrap(),
        receipts: storage.receipts(number).unwrap().unwrap(),
        state: Arc::new(storage.latest_view().update(&Default::default()).unwrap()),
        total_difficulty: storage.total_difficulty(number).unwrap().unwrap(),
        next_validators: None,
    }
}
