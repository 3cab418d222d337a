//! A node bills exactly the committed readings of public and private devices, or says what it lacks.
pub(super) mod archive;
mod corrected;
mod erasure;
mod invoices;
mod life_cycle;
mod lists;
mod market;
mod payable;
mod proofs;
mod scale;
mod steps;
mod tables;
mod tenants;
mod versions;

use super::*;
use market::{FUTURE, Market, PRIVATE, PUBLIC, confidential};
use pervade_agreements::{AgreementError, Evaluation, EvaluationOptions, SharedRecord};
use pervade_contracts::{IAgreements, IThings};
use pervade_rpc_types::{PeriodStage, SeriesGap};

/// Makes the reader's member the customer of agreements on all twins, which cover all times.
pub(super) async fn with_reader_as_party(fixture: Fixture) -> Fixture {
    let start = fixture.now_ms() / 1_000 + 10;
    let market = Market::on(fixture, start, hex::decode(market::TERMS.trim()).unwrap()).await;
    for path in [PUBLIC, PRIVATE] {
        market.agree(path, &DEVICES, |offer| offer.timing.boundaries = vec![1, ALWAYS.end / 1_000]).await;
    }
    market.fixture
}

#[tokio::test(flavor = "multi_thread")]
async fn bills_continue_with_a_mapping_that_only_adds_a_property() {
    let mut market = Market::new(OWNER, FUTURE).await;
    let ids = [market.agree(PUBLIC, &DEVICES, |_| ()).await, market.agree(PRIVATE, &DEVICES, |_| ()).await];
    market.wait_until(61);
    let base = market.fixture.model().await;
    let property = keccak256("urn:p");
    let kind = ISemantics::ValueKind::Number;
    let [minimum, maximum] = [alloy_primitives::I256::MIN, alloy_primitives::I256::MAX];
    let added = ISemantics::Property {
        property,
        iri: "urn:p".into(),
        kind,
        unit: String::new(),
        exponent: 0,
        minimum,
        maximum,
    };
    let extend = ISemantics::extendModelCall { base, added: vec![added] };
    let receipt =
        market.fixture.transact(&signer(), TxKind::Call(SEMANTICS_ADDRESS), U256::ZERO, extend.abi_encode()).await;
    let grown = receipt["logs"][0]["topics"][1].as_str().unwrap().parse().unwrap();

    let mut continued: Value = MAPPING.parse().unwrap();
    continued["observations"].as_array_mut().unwrap().push(json!({"property": "urn:p", "value": "$.h"}));
    // The control is on the same revision, but scales the billed property.
    let mut scaled = continued.clone();
    scaled["observations"][0]["scale"] = json!(10);
    let mut mappings = vec![market.fixture.mapping];
    for program in [continued, scaled] {
        mappings.push(market.fixture.define_mapping_of(grown, &program.to_string()).await);
    }
    for (mapping, values) in mappings.into_iter().zip([[0, 1], [2, 3], [4, 5]]) {
        market.fixture.mapping = mapping;
        for device in DEVICES {
            market.deliver(device, values).await;
        }
    }
    assert_eq!(ids.map(|id| market.amounts(id)), [(2 * (1 + 2 + 3), 0); 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn both_paths_bill_the_same_and_late_readings_change_no_decided_bill() {
    let mut market = Market::new(READER, FUTURE).await;
    let ids = [market.agree(PUBLIC, &[SIGNING, 1], |_| ()).await, market.agree(PRIVATE, &[SIGNING, 1], |_| ()).await];
    market.wait_until(45);
    market.deliver(SIGNING, [4, 0, 1, 2, 2]).await;
    market.deliver(1, [1, 2, 2]).await;
    market.fixture.deliver(&[Report { signature: Signature::Forged, ..market.report(SIGNING, 3) }]).await;
    for id in ids {
        let bill = market.bill(id, 0).await;
        assert_eq!((bill.stage, bill.as_of), (PeriodStage::Running, Some(market.fixture.now_ms() / 1_000)));
        assert_eq!([bill.amounts.due, bill.amounts.held], ["0.07", "1.00"]);
        assert_eq!(Vec::from_iter(bill.series[0].points.iter().map(|it| &it.value)), ["0", "1", "2", "4"]);
        assert_eq!(bill.series[0].gaps, [SeriesGap { from: FUTURE + 1_200, to: FUTURE + 2_400 }]);
    }
    let left_out = market.bill(ids[PRIVATE], 0).await.series.remove(0).left_out;
    assert!(left_out.iter().any(|it| it.reason.contains("signature") && it.times == [FUTURE + 1_800]), "{left_out:?}");

    market.wait_until(125);
    market.deliver(SIGNING, [3, 5, 6, 7]).await;
    assert_eq!(ids.map(|id| market.amounts(id)), [(21 + 3, 0); 2]);
    assert_eq!(market.bill(ids[PUBLIC], 1).await.amounts.due, "0.28", "the preview takes a provisional carry");
    let evaluations = ids.map(|id| market.evaluate(id, Default::default()).unwrap());
    // This reading is on chain before the statements are, so only their basis leads to the right carry.
    market.deliver(1, [5, 8]).await;
    for (id, evaluation) in ids.into_iter().zip(&evaluations) {
        assert!(!evaluation.has_all_neighbors);
        market.state(id, evaluation).await;
        let bill: Value =
            market.call("pervade_getAgreementBill", json!({"agreement": id, "period": 0, "item": 1})).await;
        assert_eq!(
            json!([bill["stage"], bill["amounts"]["due"], bill["series"][0]["count"]]),
            json!(["settled", "0.03", 2])
        );
        assert_eq!(market.amounts(id), (21 + 7 + 3 + 8, 0));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_readings_after_a_restart_are_billed_and_the_restart_counts_as_a_gap() {
    let released: fn(&mut NetworkParams) = |network| network.protocol_version = ProtocolVersion::V3;
    // Version 3 rejects a public device's repeated numbers as replays.
    for (change, public) in [(released, (1 + 2, 0)), (|_| (), (1 + 2 + 1, 100))] {
        let mut market = Market::on_network(FUTURE, change).await;
        let ids = [market.agree(PUBLIC, &[SIGNING], |_| ()).await, market.agree(PRIVATE, &[SIGNING], |_| ()).await];
        market.wait_until(61);
        // A message's number is its value.
        for (step, value) in (1..).zip([0, 1, 2, 0, 1]) {
            market.fixture.deliver(&[Report::valid(SIGNING, value, [(FUTURE + 600 * step) * 1_000; 2])]).await;
        }
        assert_eq!(ids.map(|id| market.amounts(id)), [public, (1 + 2 + 1, 100)]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn correction_changes_no_bill() {
    let mut market = Market::new(OWNER, FUTURE).await;
    let ids = [market.agree(PUBLIC, &[1], |_| ()).await, market.agree(PRIVATE, &[1], |_| ()).await];
    market.wait_until(125);
    market.deliver(1, [0, 1, 2, 3, 4, 5, 6, 7]).await;
    let before = ids.map(|id| market.amounts(id));
    assert!(before.iter().all(|(due, _)| *due > 0), "{before:?}");

    let fixture = &market.fixture;
    let doubled = fixture.define_mapping(r#"{"observations":[{"property":"urn:t","value":"$.t","scale":2}]}"#).await;
    fixture.decode_again(Some(1), doubled, &(0..fixture.now_ms())).await;
    for source in fixture.twins(1) {
        let entries = fixture.query(OBSERVATIONS, "observations", source, &(0..u64::MAX), json!({})).await;
        assert!(entries.iter().any(|entry| entry["decodedBy"].is_string()), "{entries:?}");
    }
    assert_eq!(ids.map(|id| market.amounts(id)), before);

    fixture.invalidate(Some(1), B256::ZERO, &(0..fixture.now_ms())).await;
    for source in fixture.twins(1) {
        assert!(fixture.query(OBSERVATIONS, "observations", source, &(0..u64::MAX), json!({})).await.is_empty());
    }
    assert_eq!(ids.map(|id| market.amounts(id)), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delivery_is_awaited_even_before_the_period_until_a_reading_may_show_it() {
    // These terms return two words of zero for any call, so `completingValue` names the value zero.
    let code = hex::decode("6360405ff35f526004601cf3").unwrap();
    let mut market = Market::with_terms(READER, FUTURE, code).await;
    let mut ids = Vec::new();
    for path in [PUBLIC, PRIVATE] {
        ids.push(market.agree(path, &[1], |offer| offer.timing.boundaries[0] += 1_800).await);
    }
    let engine = market.fixture.node.rpc.agreements.clone();
    let awaited = |id: &u64| engine.awaited_delivery(&engine.get(*id).unwrap(), None).unwrap();
    let delivery = Some(pervade_terms::Delivery::Value(0));

    market.wait_until(11);
    market.deliver(1, [1]).await;
    assert_eq!(Vec::from_iter(ids.iter().map(awaited)), [delivery; 2]);
    market.deliver(1, [0]).await;
    assert_eq!(Vec::from_iter(ids.iter().map(awaited)), [None; 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn closing_block_fixes_the_readings() {
    let mut market = Market::new(OWNER, FUTURE).await;
    let ids = [market.agree(PUBLIC, &[SIGNING], |_| ()).await, market.agree(PRIVATE, &[SIGNING], |_| ()).await];
    market.wait_until(101);
    market.deliver(SIGNING, (0..=10).filter(|value| *value != 3)).await;
    for id in ids {
        market.proceed(id, 2).await;
        assert!(market.evaluate(id, Default::default()).unwrap().has_all_neighbors);
    }
    market.deliver(SIGNING, [3]).await;
    assert_eq!(ids.map(|id| market.amounts(id)), [(18, 100); 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn readings_under_a_temporary_key_do_not_count() {
    let mut market = Market::new(OWNER, FUTURE).await;
    let id = market.agree(PUBLIC, &[SIGNING], |_| ()).await;
    let [thing, _] = market.fixture.twins(SIGNING);
    let rotate = |key: PrivateKeySigner| {
        let key = key.credential().verifying_key().to_encoded_point(true).as_bytes().to_vec().into();
        IThings::rotateKeyCall { thing, keyType: IThings::KeyType::Secp256k1, key }
    };
    market.wait_until(61);
    market.fixture.send(&rotate(reader_key())).await;
    market.fixture.deliver(&[Report { signature: Signature::Forged, ..market.report(SIGNING, 2) }]).await;
    market.fixture.send(&rotate(device_key())).await;
    market.deliver(SIGNING, [0, 1, 3]).await;
    assert_eq!(market.amounts(id), (4, 100));
    assert!(market.bill(id, 0).await.series[0].left_out[0].reason.contains("key"));
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_indexes_change_no_statement() {
    let mut market = Market::new(OWNER, FUTURE).await;
    let id = market.agree(PUBLIC, &[1], |_| ()).await;
    let storage = market.fixture.node.storage.clone();
    market.wait_until(121);
    market.deliver(1, [1, 2, 7]).await;
    market.settle(id).await;
    let unread = market.agree(PUBLIC, &[1], |_| ()).await;
    storage.clear_observations().unwrap();
    (1..=storage.head().number()).for_each(|number| storage.corrupt_log_index(number).unwrap());
    let preview = market.evaluate(unread, EvaluationOptions { is_preview: true, ..Default::default() }).unwrap();
    assert_eq!(preview.statement.amounts[0].due, 0, "the index has lost the readings");
    assert_eq!([id, unread].map(|id| market.amounts(id)), [(3 + 7, 0), (3, 0)]);
    assert_eq!(market.bill(id, 0).await.amounts.due, "0.03");
}

#[tokio::test(flavor = "multi_thread")]
async fn node_abstains_without_history_or_time() {
    let mut market = Market::new(OWNER, FUTURE).await;
    market.wait_until(61);
    market.deliver(1, [1, 2]).await;
    let id = market.agree(PUBLIC, &[1], |_| ()).await;
    let storage = market.fixture.node.storage.clone();
    let late = EvaluationOptions { deadline: Some(std::time::Instant::now()), ..Default::default() };
    assert!(matches!(market.evaluate(id, late), Err(AgreementError::Timeout)));
    let evaluation = market.evaluate(id, Default::default()).unwrap();
    market.fixture.node.rpc.agreements.store(&market.get(id), &evaluation).unwrap();
    market.state(id, &evaluation).await;

    // A node keeps at least the blocks that `BLOCKHASH` can reach.
    (0..256).for_each(|_| market.fixture.wait(1));
    let offered = market.get(id).state.offeredBlock;
    storage.prune_history(1).unwrap();
    storage.prune_blocks(storage.head().number() + 1 - offered).unwrap();
    let result = market.evaluate(id, Default::default());
    assert!(matches!(result, Err(AgreementError::NoHistory { first_block }) if first_block <= offered), "{result:?}");
    assert_eq!(market.bill(id, 0).await.series[0].count, 2, "the stored inputs outlast the blocks");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_arbiter_leaves_out_a_batch_and_others_reproduce_its_ruling() {
    let mut market = Market::new(READER, FUTURE).await;
    let id = market.agree(PRIVATE, &[1], |_| ()).await;
    market.wait_until(121);
    market.fixture.withheld.insert(2);
    for value in [1, 2, 4] {
        market.deliver(1, [value]).await;
    }
    let result = market.evaluate(id, Default::default());
    assert!(matches!(&result, Err(AgreementError::NoBatches { batches, .. }) if *batches == [2]), "{result:?}");
    assert!(market.bill(id, 0).await.notes[0].contains("lacks 1"));

    market.proceed(id, 3).await;
    let Evaluation { period, statement, basis, .. } =
        market.evaluate(id, EvaluationOptions { allows_missing: true, ..Default::default() }).unwrap();
    let offer = market.offer_of(id);
    let arbiter = arbiter_key().address();
    market.fixture.withheld.clear();
    market.send(&arbiter_key(), &IAgreements::ruleCall { offer, period, arbiter, statement, basis }).await;
    let bill = market.bill(id, 0).await;
    assert!(bill.amounts.due == "0.05" && bill.notes[0].contains("arbiter"), "{bill:?}");
    assert_eq!(market.amounts(id), (5, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn bills_from_a_peer_count_only_with_the_stated_root() {
    let mut market = Market::new(OWNER, FUTURE).await;
    let id = market.agree(PRIVATE, &[1], |_| ()).await;
    let node = market.fixture.node.rpc.agreements.clone();
    market.wait_until(121);
    let mut records = Vec::new();
    for value in [1, 2] {
        market.deliver(1, [value]).await;
        let agreement = market.get(id);
        let mut evaluation = market.evaluate(id, Default::default()).unwrap();
        node.store(&agreement, &evaluation).unwrap();
        let host = &market.fixture.records;
        let root = evaluation.statement.bills;
        assert_eq!(host.get(agreement.hash, AgreementRecord::Inputs(root)), Ok(None), "private readings stay erasable");
        evaluation.basis = Default::default();
        records.push((evaluation, host.0.lock().remove(&(agreement.hash, AgreementRecord::Bills(root))).unwrap()));
    }
    market.state(id, &records[0].0).await;
    let Err(AgreementError::NoBills { period: 0, root }) = market.evaluate(id, Default::default()) else {
        panic!("nothing tells which readings the first period had");
    };
    assert!(node.import(&market.get(id), SharedRecord::Bills(root), &records[1].1).is_err());
    node.import(&market.get(id), SharedRecord::Bills(root), &records[0].1).unwrap();
    assert_eq!(market.amounts(id), (1, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn offer_cannot_read_a_private_device_that_it_does_not_share() {
    let mut market = Market::new(OWNER, FUTURE).await;
    let [own, other] = DEVICES.map(|device| market.fixture.tag(device));
    let ids = [
        market.agree(PRIVATE, &[1], |offer| offer.streams[0].device = own).await,
        market.agree(PRIVATE, &[1], |offer| offer.streams[0].device = other).await,
        market.agree(PRIVATE, &[1], |offer| offer.streams.clear()).await,
    ];
    market.wait_until(61);
    market.deliver(1, [4]).await;
    assert_eq!(ids.map(|id| market.amounts(id).0), [4, 0, 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_items_that_exceed_one_pass_are_all_billed() {
    let mut market = Market::new(OWNER, FUTURE).await;
    // Each source keeps every numbered message, so there are 1.2 million values, and the first pass is too large.
    market.change_item = |item| {
        item.sources.resize(64, item.sources[0].clone());
        item.sources[1..].iter_mut().for_each(|source| source.subject = B256::new(rand::random()));
    };
    let id = market.agree(PRIVATE, &[SIGNING; 143], |_| ()).await;
    market.wait_until(61);
    let reports = (0..=40).map(|value| Report::valid(SIGNING, value, [(FUTURE + value as u64) * 1_000; 2]));
    market.fixture.deliver(&Vec::from_iter(reports)).await;
    market.wait_until(65);
    for first in [41, 86] {
        let after = (first..first + 45)
            .map(|value| Report::valid(SIGNING, value, [(FUTURE + 3_600 + value as u64) * 1_000; 2]));
        market.fixture.deliver(&Vec::from_iter(after)).await;
    }
    assert_eq!(market.amounts(id), (143 * 820, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn query_and_bill_agree_across_a_rollover_and_an_exchange() {
    use alloy_sol_types::SolValue;
    let code = pervade_terms::templates::by_name("metered").unwrap().creation_code.to_vec();
    let mut market = Market::with_terms(OWNER, FUTURE, code).await;
    // A count costs a cent. The counter makes at most 300 in an hour, and rolls over at 1,000.
    market.change_item = |item| {
        let counter = [3_600_i64, 300, 1, 1_000];
        let prices = vec![[0_i64, 1_000_000]];
        let restarts = Vec::<[i64; 2]>::new();
        let register = ("Energy".to_owned(), counter, prices, 0_i64, false, false, false, restarts, 0_i64);
        let parameters = (0_i64, "1".to_owned(), 1_i64, vec![register], 86_400_i64, [0_i64; 3]);
        item.parameters = parameters.abi_encode().into();
    };
    let ids = [market.agree(PUBLIC, &[1], |_| ()).await, market.agree(PRIVATE, &[1], |_| ()).await];
    market.wait_until(71);
    let values = [980, 995, 10, 30, 505, 515, 520, 530].into_iter().zip(0_u64..);
    let reports = values.map(|(value, step)| Report::valid(1, value, [(FUTURE + 600 * step) * 1_000; 2]));
    market.fixture.deliver(&Vec::from_iter(reports)).await;
    for (id, source) in ids.into_iter().zip(market.fixture.twins(1)) {
        let to = json!({"device": source, "mapping": market.fixture.mapping});
        let exchange = json!({"to": to, "lastValue": "37", "firstValue": "500"});
        market.amend(id, json!({"from": "2100-01-01T00:35:00Z", "replace": [exchange]})).await;
        let query =
            json!({"source": source, "property": keccak256("urn:t"), "interval": "hour", "fromDate": "2100-01-01"});
        let page: pervade_rpc_types::ConsumptionPage = market.call("pervade_getConsumption", query).await;
        let hour = &page.series[0].values[0];
        assert_eq!((hour.quantity, hour.doubtful, page.series[0].without_limits), (U256::from(57 + 20), 0, 0));
        assert_eq!(market.amounts(id), (57 + 20, 0));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn erasures_neither_count_as_missing_batches_nor_delay_a_statement() {
    let mut market = Market::new(READER, FUTURE).await;
    market.wait_until(61);
    market.deliver(1, [1]).await;
    market.fixture.withheld.insert(1);
    market.fixture.erase(Some(1), (FUTURE / 86_400) as u32).await;
    market.deliver(1, [2]).await;
    let id = market.agree(PRIVATE, &[1], |_| ()).await;
    let node = &market.fixture.node;
    let stream = market.fixture.stream;
    // The follower does not get to see this tombstone.
    let erase = TxEip1559 {
        chain_id: CHAIN_ID,
        nonce: node.storage.latest_view().account(&signer().address()).unwrap().unwrap().nonce,
        max_fee_per_gas: GAS_PRICE,
        gas_limit: 1_000_000,
        to: TxKind::Call(THINGS_ADDRESS),
        input: IPrivateStreams::eraseCall { stream, device: B256::ZERO, firstDay: DAY, lastDay: DAY }
            .abi_encode()
            .into(),
        ..Default::default()
    };
    node.send(node.sign(erase)).await;
    node.mine();
    assert_eq!((market.amounts(id), market.fixture.service.store.recorded_tombstones(stream)), ((2, 0), 2));
}
