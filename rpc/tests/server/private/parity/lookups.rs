//! Finding a thing by its ID, or its triggers, costs the same however many others there are or have been.
use super::*;
use pervade_contracts::{
    IThings::{self, Trigger, TriggerKind},
    fleet::instance_name,
    thing_name,
};
use pervade_history::{
    HistoryStores,
    browse::{owners_of, retired_with_id},
    triggers::{TriggerCensus, TriggerCounts, triggers_on, triggers_within},
};
use pervade_storage::ReadCounts;
use std::time::Duration;

const FLEET_ID: &str = "urn:public:truck-{{N}}";
/// Deploys a contract that accepts a call with the selector 1, and forwards any other to the Things precompile.
const FORWARDER: &[u8] = &hex!("60218060095f395ff35f3560e01c600114601f57365f5f375f5f365f346171015af1601f575f5ffd5b00");

fn description(id: &str) -> Value {
    json!({
        "@context": "https://www.w3.org/2022/wot/td/v1.1", "id": id, "title": "Truck",
        "securityDefinitions": {"open": {"scheme": "nosec"}}, "security": "open",
    })
}

async fn register(fixture: &Fixture, key: &PrivateKeySigner, id: &str) -> B256 {
    let description = description(id).to_string().into_bytes().into();
    let (no_key, possession) = Default::default();
    let call =
        IThings::registerCall { id: id.into(), keyType: IThings::KeyType::None, key: no_key, description, possession };
    fixture.send_as(key, THINGS_ADDRESS, &call).await;
    thing_name(key.address(), id)
}

/// Registers a fleet with the trucks 1 and 2, and returns the names of all three.
async fn register_fleet(fixture: &Fixture) -> [B256; 3] {
    let mut model = description(FLEET_ID);
    model["@type"] = json!("tm:ThingModel");
    let fleet = thing_name(signer().address(), FLEET_ID);
    fixture
        .send(&IThings::registerFleetCall { id: FLEET_ID.into(), model: model.to_string().into_bytes().into() })
        .await;
    fixture.send(&IThings::enrollCall { fleet, instances: vec![vec!["1".into()], vec!["2".into()]] }).await;
    [fleet, instance_name(fleet, "urn:public:truck-1"), instance_name(fleet, "urn:public:truck-2")]
}

/// Returns the stores as a node has them after a start.
fn restarted(fixture: &Fixture) -> HistoryStores {
    HistoryStores::new(fixture.node.spec.clone(), fixture.node.storage.clone(), None, Duration::from_secs(120))
}

fn names(stores: &HistoryStores, id: &str) -> BTreeSet<B256> {
    owners_of(stores, id).unwrap().into_iter().map(|(name, _)| name).collect()
}

/// Returns the reads of a query once the node has caught up in the background.
fn cost<T>(stores: &HistoryStores, query: impl FnOnce() -> T) -> ReadCounts {
    while !stores.update_lookups().unwrap() {}
    ReadCounts::of(query).1
}

#[tokio::test(flavor = "multi_thread")]
async fn an_id_is_found_without_reading_other_registrations() {
    let fixture = Fixture::start(OWNER).await;
    let stores = restarted(&fixture);
    let press = register(&fixture, &signer(), "urn:x:press").await;
    let [fleet, truck, retired] = register_fleet(&fixture).await;
    fixture.send(&IThings::retireCall { thing: retired }).await;
    let search = || ["urn:x:press", "urn:public:truck-1", FLEET_ID, "urn:public:truck-2"].map(|id| names(&stores, id));
    let expected = [BTreeSet::from([press]), BTreeSet::from([truck]), BTreeSet::from([fleet]), BTreeSet::new()];
    assert_eq!(search(), expected);
    let among_few = cost(&stores, search);

    // More blocks than one step of the index reads.
    for number in 0..70 {
        register(&fixture, &signer(), &format!("urn:x:press-{number}")).await;
    }
    assert_eq!(cost(&stores, search), among_few);
    assert_eq!(among_few.receipts, 0);
    assert_eq!(names(&restarted(&fixture), "urn:x:press-69").len(), 1);

    let search_retired = || retired_with_id(&stores, "urn:public:truck-2", None, false).unwrap();
    assert_eq!(search_retired(), [(retired, signer().address())]);
    assert_eq!(cost(&stores, search_retired).receipts, 1);

    // Another account can take the same ID, and the next search shows that at once.
    let twin = register(&fixture, &reader_key(), "urn:public:truck-1").await;
    assert_eq!(names(&stores, "urn:public:truck-1"), BTreeSet::from([truck, twin]));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_id_is_found_after_its_registration_is_pruned() {
    let fixture = Fixture::start(OWNER).await;
    let overtaken = restarted(&fixture);
    assert!(names(&overtaken, "urn:x:press").is_empty());
    let press = register(&fixture, &signer(), "urn:x:press").await;
    let [_, truck, _] = register_fleet(&fixture).await;
    let registered = fixture.node.storage.head().number();

    // A node keeps at least the blocks that `BLOCKHASH` can reach.
    (0..257).for_each(|_| fixture.wait(1));
    fixture.node.storage.prune_history(1).unwrap();
    assert!(fixture.node.storage.prune_blocks(1).unwrap() > registered);
    for stores in [overtaken, restarted(&fixture)] {
        assert_eq!(names(&stores, "urn:x:press"), BTreeSet::from([press]));
        assert_eq!(names(&stores, "urn:public:truck-1"), BTreeSet::from([truck]));
    }
}

/// A contract that may watch some things.
struct Consumer<'a> {
    fixture: &'a Fixture,
    address: Address,
}

impl<'a> Consumer<'a> {
    async fn deploy(fixture: &'a Fixture, things: &[B256]) -> Self {
        let receipt = fixture.transact(&signer(), TxKind::Create, U256::ZERO, FORWARDER.to_vec()).await;
        let address = receipt["contractAddress"].as_str().unwrap().parse().unwrap();
        for thing in things {
            fixture
                .send(&IThings::grantCall { thing: *thing, consumer: address, operations: 8, expiry: u64::MAX })
                .await;
        }
        Self { fixture, address }
    }

    async fn call(&self, value: U256, call: &impl SolCall) {
        self.fixture.transact(&signer(), TxKind::Call(self.address), value, call.abi_encode()).await;
    }

    async fn create(&self, trigger: Trigger) {
        self.call(U256::ONE << 60, &IThings::createTriggerCall { trigger }).await;
    }

    async fn withdraw_all(&self) {
        let balance = IThings::balanceOfCall { account: self.address }.abi_encode();
        let call = json!([{"to": THINGS_ADDRESS, "data": hex::encode_prefixed(balance)}, "latest"]);
        let returned = hex::decode(self.fixture.node.call("eth_call", call).await.as_str().unwrap()).unwrap();
        let free = IThings::balanceOfCall::abi_decode_returns(&returned).unwrap().free;
        self.call(U256::ZERO, &IThings::withdrawCall { to: signer().address(), value: free }).await;
    }

    async fn delete(&self, id: u64) {
        self.call(U256::ZERO, &IThings::deleteTriggerCall { triggerId: U256::from(id) }).await;
    }
}

fn published(thing: B256) -> Trigger {
    Trigger { thing, ..Trigger::new(TriggerKind::Published, [0, 0, 0, 1], 100_000, GAS_PRICE) }
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_triggers_cost_a_search_nothing() {
    let fixture = Fixture::start(OWNER).await;
    let stores = restarted(&fixture);
    let [fleet, truck, _] = register_fleet(&fixture).await;
    let depot = register(&fixture, &signer(), "urn:x:depot").await;
    let consumer = Consumer::deploy(&fixture, &[fleet, depot, fixture.stream]).await;
    consumer.create(published(fleet)).await;
    consumer.create(published(truck)).await;
    consumer
        .create(Trigger { kind: TriggerKind::Encountered, otherThing: truck, duration: 60, ..published(depot) })
        .await;
    consumer.create(published(fixture.stream)).await;

    let ids = |found: BTreeMap<U256, _>| Vec::from_iter(found.into_keys().map(|id| id.to::<u64>()));
    let search = || [fleet, truck, depot, fixture.stream].map(|thing| ids(triggers_within(&stores, thing).unwrap()));
    assert_eq!(search(), [vec![1, 2, 3], vec![2, 3], vec![3], vec![4]]);
    assert_eq!(ids(triggers_on(&stores, fleet).unwrap()), [1]);
    let among_few = cost(&stores, search);

    for id in 5..25 {
        consumer.create(published([fleet, truck][id as usize % 2])).await;
        assert!(search()[0].contains(&id));
        consumer.delete(id).await;
    }
    assert_eq!(search(), [vec![1, 2, 3], vec![2, 3], vec![3], vec![4]]);
    assert_eq!(cost(&stores, search), among_few);
}

#[tokio::test(flavor = "multi_thread")]
async fn explain_warns_of_silence_failed_firings_and_low_funds() {
    // The chain is ahead of the host's clock, so only its own time counts.
    const YEAR_2100: u64 = 4_102_444_800;
    let mut fixture = Fixture::with_twins(OWNER).await;
    fixture.wait(YEAR_2100 - fixture.now_ms() / 1_000);
    let [thing, _] = fixture.twins(1);
    let consumer = Consumer::deploy(&fixture, &[thing]).await;
    consumer.create(published(thing)).await;
    // The precompile has no function with this selector, so each call fails.
    consumer.create(Trigger { action: [9; 4].into(), ..published(thing) }).await;
    let address = consumer.address;
    for value in 1..=2 {
        fixture.deliver(&[Report::valid(1, value, [fixture.now_ms(); 2])]).await;
    }
    let warnings =
        async |target: Value| fixture.node.call("pervade_explain", json!([target])).await["warnings"].to_string();
    assert_eq!(warnings(json!({"trigger": "0x1"})).await, "[]");
    let failed = warnings(json!({"thing": thing})).await;
    assert!(failed.contains("trigger 2: its action has failed for 1 of the earlier firings"), "{failed}");

    let path = fixture.node.call("pervade_explain", json!([{"thing": thing}])).await;
    let [failing, working] = [0, 1].map(|index: usize| &path["triggers"][index]);
    assert_eq!(*working, json!({"id": "0x1", "problems": [], "warnings": []}), "{path}");
    assert_eq!(failing["id"], "0x2");
    assert!(failing["problems"][0]["fix"].as_str().unwrap().contains("check the selector"), "{path}");
    assert!(failing["warnings"][0].as_str().unwrap().starts_with("its action has failed"), "{path}");

    Consumer { fixture: &fixture, address }.withdraw_all().await;
    let poor = warnings(json!({"trigger": "0x1"})).await;
    assert!(poor.contains("low on funds") && poor.contains("pervade thing resume 1 --value"), "{poor}");
    assert!(!poor.contains("silent"), "{poor}");

    fixture.wait(7 * 60);
    for thing in fixture.twins(1) {
        let silent = warnings(json!({"thing": thing})).await;
        assert!(silent.contains("no reading has reached the chain for 7m"), "{silent}");
        let parts = fixture.node.call("pervade_explain", json!([{"thing": thing}])).await["warningsParts"].clone();
        assert_eq!(parts[0][1], json!({"type": "duration", "text": "7m", "seconds": 420}), "{parts}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn explain_and_the_census_follow_whole_messages_through_a_failure_and_empty_funds() {
    let mut fixture = Fixture::with_twins(OWNER).await;
    let stores = restarted(&fixture);
    let mut census = TriggerCensus::default();
    let mut counts = || {
        let TriggerCounts { stopped, low_on_funds } = census.step(&stores).unwrap().unwrap();
        (stopped, low_on_funds)
    };
    let explain = async |fixture: &Fixture| {
        fixture.node.call("pervade_explain", json!([{"trigger": "0x1"}])).await["triggers"][0].to_string()
    };
    let [thing, _] = fixture.twins(1);
    let consumer = Consumer::deploy(&fixture, &[thing]).await;
    let address = consumer.address;
    // The precompile has no function with this selector, so each call fails.
    let trigger = Trigger { action: [9; 4].into(), ..published(thing) };
    consumer.call(U256::ONE << 60, &IThings::createMessageTriggerCall { trigger }).await;
    assert_eq!(counts(), (0, 0));

    for value in 1..=2 {
        fixture.deliver(&[Report::valid(1, value, [fixture.now_ms(); 2])]).await;
    }
    let blocked = explain(&fixture).await;
    for advice in
        ["2 messages wait for it", "wait or run `pervade thing retry 1 1`", "for good, run `pervade thing skip 1 1`"]
    {
        assert!(blocked.contains(advice), "{blocked}");
    }
    assert_eq!(counts(), (1, 0));

    let consumer = Consumer { fixture: &fixture, address };
    for number in 1..=2 {
        consumer.call(U256::ZERO, &IThings::skipFiringCall { triggerId: U256::ONE, number }).await;
        fixture.wait(1);
    }
    let skipped = explain(&fixture).await;
    assert!(skipped.contains("needs the device to send those messages again"), "{skipped}");
    assert_eq!(counts(), (0, 0));

    consumer.withdraw_all().await;
    assert_eq!(counts(), (0, 1));
    fixture.deliver(&[Report::valid(1, 3, [fixture.now_ms(); 2])]).await;
    let paused = explain(&fixture).await;
    assert!(paused.contains("1 calls wait") && paused.contains("pervade thing resume 1 --value"), "{paused}");
    assert_eq!(counts(), (1, 0));
    Consumer { fixture: &fixture, address }.delete(1).await;
    assert_eq!(counts(), (0, 0));
}
