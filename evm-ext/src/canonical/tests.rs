use super::{
    CanonicalBlock, CanonicalContext, bindings_of, interpret_block,
    mappings::{BlockMappings, LOADED_BYTES_MAX},
    value_json,
};
use alloy_consensus::{Header, Signed, TxLegacy, TxType};
use alloy_primitives::{Address, B256, Bytes, FixedBytes, I256, Log, Signature, TxKind, U256, keccak256};
use alloy_sol_types::{SolCall, SolEvent, sol};
use pervade_chainspec::params::{CANONICAL_GAS_PER_PROGRAM_BYTE, SEMANTICS_ADDRESS};
use pervade_contracts::ISemantics;
use pervade_precompiles::semantics::StoredMapping;
use pervade_semantics::{Error, Format, Mapping, SemanticModel};
use pervade_storage::{
    Block, ObservationOrigin, ObservationRecord, Receipt, RecoveredBlock, StorageError, Transaction,
};
use std::{collections::BTreeMap, sync::Arc};

sol! {
    event Sealed(bytes32 indexed item, int32 temperature);
    event Listed(int32[] values);
    function seal(bytes32 item, int32 temperature);
}

const CARRIER: Address = Address::repeat_byte(0xca);
const SHOP: Address = Address::repeat_byte(0x50);
const SENDER: Address = Address::repeat_byte(0x5e);
const BOX: B256 = B256::repeat_byte(0xb0);
const SEALED: B256 = B256::repeat_byte(1);
const CALLED: B256 = B256::repeat_byte(2);
const JSON: B256 = B256::repeat_byte(3);
const GREEDY: B256 = B256::repeat_byte(4);
/// The block timestamp, in Unix seconds.
const TIME: u64 = 1_700_000_000;

/// In-memory mappings and bindings.
#[derive(Default)]
struct TestContext {
    mappings: BTreeMap<B256, StoredMapping>,
    bindings: BTreeMap<(Address, B256), B256>,
    lookups: usize,
    loads: usize,
}

impl CanonicalContext for TestContext {
    fn binding(&mut self, contract: &Address, key: &B256) -> Result<Option<B256>, StorageError> {
        self.lookups += 1;
        Ok(self.bindings.get(&(*contract, *key)).copied())
    }

    fn mapping_bytes(&mut self, id: &B256) -> Result<usize, StorageError> {
        Ok(self.mappings[id].program_bytes)
    }

    fn mapping(&mut self, id: &B256) -> Result<Option<StoredMapping>, StorageError> {
        self.loads += 1;
        Ok(self.mappings.get(id).cloned())
    }
}

fn context() -> TestContext {
    let model = br#"{"iri":"urn:m","properties":[{"iri":"urn:t","unit":"Cel","exponent":-2}]}"#;
    let model = SemanticModel::parse(model).unwrap();
    let mut context = TestContext::default();
    let rule = r#""subject":"item","observations":[{"property":"urn:t","value":"temperature","unit":"K"}]"#;
    let events = format!(r#"{{"event":"event Sealed(bytes32 indexed item, int32 temperature)",{rule}}}"#);
    let calls = format!(r#"{{"call":"seal(bytes32 item, int32 temperature)",{rule}}}"#);
    let json = r#"{"observations":[{"property":"urn:t","value":"$.f","unit":"[degF]"}]}"#;
    let greedy = r#"{"event":"event Listed(int32[] values)","observations":[{"property":"urn:t","each":"$.values","value":"@"}]}"#;
    for (id, format, program) in [
        (SEALED, Format::AbiEvent, events.as_str()),
        (CALLED, Format::AbiCall, calls.as_str()),
        (JSON, Format::Json, json),
        (GREEDY, Format::AbiEvent, greedy),
    ] {
        let mapping = Arc::new(Mapping::compile(&model, format, program.as_bytes()).unwrap());
        context.mappings.insert(id, StoredMapping { model: Default::default(), mapping, program_bytes: program.len() });
    }
    context.bindings.insert((CARRIER, Sealed::SIGNATURE_HASH), SEALED);
    context.bindings.insert((CARRIER, B256::right_padding_from(&sealCall::SELECTOR)), CALLED);
    context
}

fn sealed(emitter: Address, kelvin: i32) -> Log {
    log(emitter, &Sealed { item: BOX, temperature: kelvin })
}

fn log(address: Address, event: &impl SolEvent) -> Log {
    Log { address, data: event.encode_log_data() }
}

struct TestTransaction {
    to: Address,
    input: Bytes,
    logs: Vec<Log>,
    success: bool,
    gas_used: u64,
}

fn sent(to: Address, input: impl Into<Bytes>, logs: Vec<Log>) -> TestTransaction {
    TestTransaction { to, input: input.into(), logs, success: true, gas_used: 60_000 }
}

fn read(context: &mut TestContext, transactions: Vec<TestTransaction>) -> CanonicalBlock {
    let mut block = Block { header: Header { timestamp: TIME, ..Header::default() }, ..Block::default() };
    let mut receipts = Vec::new();
    let mut gas = 0;
    for sent in transactions {
        let unsigned = TxLegacy { to: TxKind::Call(sent.to), input: sent.input, ..TxLegacy::default() };
        let signature = Signature::new(U256::from(1), U256::from(2), false);
        block.body.transactions.push(Transaction::Legacy(Signed::new_unhashed(unsigned, signature)));
        gas += sent.gas_used;
        let tx_type = TxType::Legacy;
        let status = sent.success.into();
        receipts.push(Receipt { tx_type, status, cumulative_gas_used: gas, logs: sent.logs });
    }
    let senders = vec![SENDER; receipts.len()];
    let found = interpret_block(&RecoveredBlock { hash: B256::ZERO, block, senders }, &receipts, context).unwrap();
    assert_eq!(found.records.bindings, bindings_of(&receipts));
    found
}

/// Returns the origin, log index, source and value (in hundredths of a degree) of each observation.
fn summarize(block: &CanonicalBlock) -> Vec<(ObservationOrigin, Option<u32>, Address, i64)> {
    block
        .records
        .observations
        .iter()
        .map(|record| {
            let number = I256::from_raw(record.number).as_i64();
            (record.origin, record.log, Address::from_word(record.source), number)
        })
        .collect()
}

fn bound(contract: Address, mapping_id: B256) -> Log {
    let event = ISemantics::EventBound {
        emitter: contract,
        topic0: Sealed::SIGNATURE_HASH,
        mappingId: mapping_id,
        previous: B256::ZERO,
    };
    log(SEMANTICS_ADDRESS, &event)
}

#[test]
fn decodes_calls_logs_and_observations_in_order() {
    let mut context = context();
    let value = |number: i64| ISemantics::Value {
        property: keccak256("urn:t"),
        kind: ISemantics::ValueKind::Number,
        number: I256::try_from(number).unwrap(),
        exponent: -2,
        unit: B256::right_padding_from(b"Cel"),
    };
    let observed = ISemantics::Observed {
        source: SENDER.into_word(),
        subject: BOX,
        mappingId: JSON,
        timeMs: 5,
        timeSource: ISemantics::TimeSource::Fallback,
        trustLevel: ISemantics::TrustLevel::Quorum,
        possibleDuplicate: true,
        values: [7, 8].map(value).to_vec(),
        data: Vec::new(),
    };
    let input = sealCall { item: BOX, temperature: 300 }.abi_encode();
    let logs = vec![sealed(CARRIER, 280), log(SEMANTICS_ADDRESS, &observed), sealed(CARRIER, 290)];
    let block = read(&mut context, vec![sent(SHOP, [], vec![sealed(SHOP, 1)]), sent(CARRIER, input, logs)]);
    assert_eq!(
        summarize(&block),
        [
            (ObservationOrigin::Call, None, CARRIER, 2_685),
            (ObservationOrigin::Event, Some(1), CARRIER, 685),
            (ObservationOrigin::Observed, Some(2), SENDER, 7),
            (ObservationOrigin::Observed, Some(2), SENDER, 8),
            (ObservationOrigin::Event, Some(3), CARRIER, 1_685),
        ]
    );
    assert_eq!(block.failures, []);
    let first = &block.records.observations[0];
    assert_eq!((first.transaction, first.subject, first.property), (1, BOX, keccak256("urn:t")));
    assert_eq!((first.time_ms, first.unit.as_str(), first.mapping_id), (TIME * 1_000, "Cel", CALLED));
    let logged = &block.records.observations[3];
    assert_eq!(
        (logged.time_ms, logged.unit.as_str(), logged.trust_level, logged.possible_duplicate),
        (5, "Cel", 2, true)
    );
    assert_eq!((first.trust_level, first.possible_duplicate), (0, false));
    assert_eq!((first.time_source, block.records.observations[2].time_source), (1, 2));
}

#[test]
fn formats_values_as_json() {
    let mut context = context();
    let mut block = read(&mut context, vec![sent(SHOP, [], vec![sealed(CARRIER, 280)])]);
    let number = block.records.observations.remove(0);
    assert_eq!(value_json(&number), "6.85");
    let data = Bytes::from_static(b"a\"b");
    let latitude = 485_000_000i128;
    let position = (U256::from(latitude.unsigned_abs()) << 128) | U256::from(22_000_000);
    let json_of = |kind, word, data| value_json(&ObservationRecord { kind, number: word, data, ..number.clone() });
    assert_eq!(json_of(1, U256::ZERO, data.clone()), r#""a\"b""#);
    assert_eq!(json_of(2, U256::from(1), Bytes::new()), "true");
    assert_eq!(json_of(3, U256::ZERO, data), r#""0x612262""#);
    assert_eq!(json_of(4, position, Bytes::new()), r#"{"latitude":48.5,"longitude":2.2}"#);
}

#[test]
fn ignores_unbound_and_failed_transactions() {
    let mut context = context();
    let input = sealCall { item: BOX, temperature: 300 }.abi_encode();
    let failed = TestTransaction { success: false, ..sent(CARRIER, input.clone(), Vec::new()) };
    // An unbound contract with the same event and function.
    let block =
        read(&mut context, vec![failed, sent(SHOP, input, vec![sealed(SHOP, 280)]), sent(CARRIER, [1, 2], vec![])]);
    assert_eq!(block, CanonicalBlock::default());
    // Another contract emits an imitation of the precompile's event.
    let fake = Log { address: SHOP, ..bound(SHOP, SEALED) };
    assert_eq!(read(&mut context, vec![sent(SHOP, [], vec![fake, sealed(SHOP, 1)])]), CanonicalBlock::default());
}

#[test]
fn binding_applies_from_its_log_onward() {
    let mut context = context();
    let logs =
        vec![sealed(SHOP, 273), bound(SHOP, SEALED), sealed(SHOP, 274), bound(SHOP, B256::ZERO), sealed(SHOP, 275)];
    let block = read(&mut context, vec![sent(SHOP, [], logs), sent(CARRIER, [], vec![sealed(CARRIER, 276)])]);
    assert_eq!(summarize(&block).iter().map(|record| record.1).collect::<Vec<_>>(), [Some(2), Some(5)]);
    let changes: Vec<_> = block.records.bindings.iter().map(|change| (change.log, change.mapping_id)).collect();
    assert_eq!(changes, [(1, SEALED), (3, B256::ZERO)]);
    // A call uses the binding from before its transaction.
    let selector = FixedBytes(sealCall::SELECTOR);
    let call_bound = ISemantics::CallBound { target: SHOP, selector, mappingId: CALLED, previous: B256::ZERO };
    let input = sealCall { item: BOX, temperature: 273 }.abi_encode();
    let binding = sent(SHOP, input.clone(), vec![log(SEMANTICS_ADDRESS, &call_bound)]);
    let block = read(&mut context, vec![binding, sent(SHOP, input, Vec::new())]);
    assert_eq!(block.records.observations.iter().map(|record| record.transaction).collect::<Vec<_>>(), [1]);
}

#[test]
fn looks_up_each_binding_once_per_block() {
    let mut context = context();
    let logs = || (0..10).map(|_| sealed(SHOP, 1)).collect::<Vec<_>>();
    read(&mut context, vec![sent(SHOP, [], logs()), sent(SHOP, [], logs())]);
    assert_eq!(context.lookups, 1);
}

#[test]
fn attributes_translated_payload_to_sender() {
    let mut context = context();
    let payload = br#"{"f":50}"#.to_vec();
    let call = ISemantics::translateCall { from: JSON, to: JSON, subject: BOX, payload: payload.into() };
    let block = read(&mut context, vec![sent(SEMANTICS_ADDRESS, call.abi_encode(), Vec::new())]);
    assert_eq!(summarize(&block), [(ObservationOrigin::Translation, None, SENDER, 1_000)]);
    assert_eq!(block.records.observations[0].subject, BOX);
    let other = ISemantics::normalizeCall { mappingId: JSON, subject: BOX, payload: Bytes::new() };
    let block = read(&mut context, vec![sent(SEMANTICS_ADDRESS, other.abi_encode(), Vec::new())]);
    assert_eq!(block, CanonicalBlock::default());
}

#[test]
fn reports_malformed_log_and_decodes_the_others() {
    let mut context = context();
    let mut cut = sealed(CARRIER, 280);
    cut.data.data = Bytes::from_static(&[1, 2, 3]);
    let block = read(&mut context, vec![sent(SHOP, [], vec![cut, sealed(CARRIER, 290)])]);
    assert_eq!(summarize(&block).len(), 1);
    let [failure] = &block.failures[..] else { panic!("{:?}", block.failures) };
    assert_eq!((failure.transaction, failure.log, failure.mapping_id), (0, Some(0), SEALED));
    assert!(matches!(failure.reason, Error::MalformedPayload { .. }), "{}", failure.reason);
}

#[test]
fn expensive_mapping_does_not_starve_other_logs() {
    let mut context = context();
    context.bindings.insert((SHOP, Listed::SIGNATURE_HASH), GREEDY);
    let listed = |count: i32| log(SHOP, &Listed { values: (0..count).collect() });
    // All values are decoded while they fit the budget. With one more value, the whole log is skipped.
    let decode_list = |context: &mut TestContext, count| {
        let hook = TestTransaction { gas_used: 120_000, ..sent(SHOP, [], vec![listed(count), sealed(CARRIER, 290)]) };
        let block = read(context, vec![hook]);
        let carrier = summarize(&block).iter().filter(|record| record.2 == CARRIER).count();
        assert_eq!(carrier, 1, "with {count} values");
        (summarize(&block).len() - 1, block.failures.first().map(|failure| failure.reason.clone()))
    };
    let mut max_count = 1;
    while decode_list(&mut context, max_count + 1).1.is_none() {
        max_count += 1;
    }
    assert!((60..256).contains(&max_count), "{max_count} observations fit");
    assert_eq!(decode_list(&mut context, max_count), (usize::try_from(max_count).unwrap(), None));
    assert_eq!(decode_list(&mut context, max_count + 1), (0, Some(Error::OutOfWork)));
}

#[test]
fn budget_depends_only_on_the_gas_of_its_own_transaction() {
    let mut context = context();
    context.bindings.insert((SHOP, Listed::SIGNATURE_HASH), GREEDY);
    let listed =
        |gas_used| TestTransaction { gas_used, ..sent(SHOP, [], vec![log(SHOP, &Listed { values: vec![1; 60] })]) };
    let block = read(&mut context, vec![listed(120_000), listed(21_000)]);
    let failures: Vec<_> = block.failures.into_iter().map(|failure| (failure.transaction, failure.reason)).collect();
    assert_eq!(failures, [(1, Error::OutOfWork)]);
}

#[test]
fn each_transaction_loads_only_the_mappings_that_its_own_gas_pays_for() {
    let own = (60_000 / CANONICAL_GAS_PER_PROGRAM_BYTE) as usize;
    let largest = pervade_contracts::Rules::LATEST.limits.bound_mapping_bytes_max;
    for (shop_bytes, loads, skipped) in [(own, 2 + 2, vec![]), (own + 1, 2, vec![SHOP; 2])] {
        let mut context = context();
        context.bindings.insert((SHOP, Listed::SIGNATURE_HASH), GREEDY);
        context.mappings.get_mut(&GREEDY).unwrap().program_bytes = shop_bytes;
        context.mappings.get_mut(&SEALED).unwrap().program_bytes = largest;
        let greedy = || sent(SHOP, [], vec![log(SHOP, &Listed { values: vec![1] })]);
        let smallest = || TestTransaction { gas_used: 21_000, ..sent(CARRIER, [], vec![sealed(CARRIER, 280); 2]) };
        let block = read(&mut context, vec![greedy(), smallest(), greedy(), smallest()]);
        let reported = block.failures.iter().filter(|failure| failure.is_over_budget());
        assert_eq!(reported.map(|failure| Address::from_word(failure.source)).collect::<Vec<_>>(), skipped);
        assert_eq!((context.loads, summarize(&block).len()), (loads, 6 - skipped.len()));
    }
}

#[test]
fn plain_events_pay_for_their_own_decoding() {
    // 1,381 gas is the price of the log alone.
    let batch = TestTransaction { gas_used: 21_000 + 500 * 1_381, ..sent(SHOP, [], vec![sealed(CARRIER, 280); 500]) };
    assert_eq!(summarize(&read(&mut context(), vec![batch])).len(), 500);
}

#[test]
fn limits_the_memory_of_the_mappings_of_a_transaction() {
    let mut context = context();
    let mut mappings = BlockMappings::new();
    mappings.start_transaction(u64::MAX);
    let stored = context.mappings[&SEALED].clone();
    let count = LOADED_BYTES_MAX.div_ceil(stored.mapping.memory_bytes());
    for index in 0..=count {
        let id = B256::from(U256::from(index));
        context.mappings.insert(id, stored.clone());
        assert_eq!(mappings.load(id, &mut context).unwrap().is_some(), index < count);
    }
}
