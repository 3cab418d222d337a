//! Tests of `ingest`: streams, confirmations, enrollment and gas.
mod model;
mod refunds;
mod signed;

use super::{
    CONTRACT, Device as Key, OTHER, OWNER, fleets, mapped_responses::define, send, trigger, triggers::run_scheduled,
};
use alloy_primitives::{Address, B256, Bytes, I256, U256, keccak256};
use alloy_sol_types::{SolError, SolEvent};
use pervade_chainspec::{
    PervadeConfig,
    params::{SEMANTICS_ADDRESS, THINGS_ADDRESS},
};
use pervade_contracts::{
    BatchConfirmation, IPrecompile, ISemantics,
    IThings::{self, BatchFault, TrustLevel},
    OFFLINE_MAPPING, Rules,
    batch::{self, Batch, Device, Entry, Stream},
    digest,
};
use pervade_evm_ext::test_utils::{DOMAIN, Failure, Harness, START, forwarder};

const NOW_MS: u64 = START * 1_000;
const PROGRAM: &str = r#"{"observations": [{"property": "urn:temperature", "value": "$.t"}]}"#;

fn key(gateway: u8) -> Key {
    Key::new(0x40 + gateway)
}

fn gateway(index: u8) -> Address {
    key(index).signer.address()
}

/// A fleet of [`OWNER`] whose gateways can sign.
struct Site {
    harness: Harness,
    fleet: B256,
    stream: Stream,
    model: B256,
    mapping: B256,
}

impl Site {
    fn new(gateways: u8, minimum: TrustLevel, devices: usize) -> Self {
        let gateways: Vec<_> = (0..gateways).map(gateway).collect();
        let accounts = [&gateways[..], &[OWNER, OTHER]].concat();
        let chain = PervadeConfig::new(Vec::new(), 200_000_000);
        let code = forwarder(THINGS_ADDRESS, 0xf1);
        let mut harness = Harness::with_code(chain, &accounts, &[(CONTRACT, &code)]);
        let (model, mapping) = define(&mut harness, PROGRAM);
        let fleet = fleets::fleet(&mut harness, &gateways, minimum);
        let instances: Vec<_> = (0..devices).map(|device| vec![eui(device)]).collect();
        for instances in instances.chunks(Rules::LATEST.limits.enroll_instances_max) {
            send(&mut harness, OWNER, &IThings::enrollCall { fleet, instances: instances.to_vec() }).unwrap();
        }
        let stream = Stream { owner: OWNER, gateways, is_quorum: minimum == TrustLevel::Quorum };
        Self { harness, fleet, stream, model, mapping }
    }

    fn entry(&self, device: usize, time_ms: u64, payload: &str) -> Entry {
        let id = format!("urn:example:sensor:{}", eui(device));
        Entry {
            device: Device::Instance { fleet: self.fleet, id, enroll: Vec::new() },
            mapping: self.mapping,
            time_ms,
            delay_seconds: 0,
            possible_duplicate: false,
            signed: None,
            payload: Bytes::copy_from_slice(payload.as_bytes()),
        }
    }

    fn reading(&self, device: usize, degrees: u64) -> Entry {
        self.entry(device, NOW_MS, &format!(r#"{{"t": {degrees}}}"#))
    }

    fn head(&mut self) -> IThings::streamHeadReturn {
        send(&mut self.harness, OTHER, &IThings::streamHeadCall { stream: self.stream.id() }).unwrap()
    }

    /// Returns a call with a batch that extends the stream, and with the confirmations of these gateways.
    fn call(&mut self, entries: Vec<Entry>, confirmations: &[u8]) -> IThings::ingestCall {
        confirmed(&Batch { stream: self.stream.clone(), parent: self.head().head, entries }, confirmations)
    }

    /// Submits a batch as the first gateway.
    fn ingest(&mut self, entries: Vec<Entry>, confirmations: &[u8]) -> Result<U256, Failure> {
        let call = self.call(entries, confirmations);
        send(&mut self.harness, gateway(0), &call)
    }

    fn events<E: SolEvent>(&self) -> Vec<E> {
        self.harness.logs.iter().filter_map(|log| E::decode_log(log).ok()).map(|log| log.data).collect()
    }

    /// Returns the index, code and reason of each rejection in the last transaction.
    fn rejections(&self) -> Vec<(u16, u16, Vec<u8>)> {
        let events = self.events::<IThings::MessageRejected>().into_iter();
        events.map(|event| (event.index, event.code, event.reason.to_vec())).collect()
    }

    fn slots(&self) -> usize {
        let accounts = self.harness.changes().accounts;
        accounts.values().flat_map(|account| account.storage.values()).filter(|slot| !slot.is_zero()).count()
    }
}

/// Returns a 16-digit device number without a prefix in common with the others.
fn eui(device: usize) -> String {
    keccak256(device.to_string()).to_string()[2..18].to_owned()
}

pub(super) fn confirmed(batch: &Batch, confirmations: &[u8]) -> IThings::ingestCall {
    let encoded = batch.encode();
    let digest = digest(&BatchConfirmation { batchHash: batch::hash(&encoded) }, DOMAIN);
    let confirmations = confirmations.iter().flat_map(|gateway| key(*gateway).sign(digest).to_vec()).collect();
    IThings::ingestCall { batch: encoded.into(), confirmations }
}

fn bits(bitmap: u64) -> U256 {
    U256::from(bitmap)
}

fn invalid(fault: BatchFault) -> Result<U256, Failure> {
    Err(Failure::Revert(IThings::InvalidBatch { fault }.abi_encode().into()))
}

#[test]
fn batch_moves_the_head_once_and_emits_one_log_per_message() {
    let mut site = Site::new(2, TrustLevel::Gateway, 2);
    let stream = site.stream.id();
    let by_name = Entry { device: Device::Thing(site.reading(1, 0).device.thing()), ..site.reading(1, 21) };
    let opaque = Entry { mapping: B256::ZERO, possible_duplicate: true, ..site.entry(0, NOW_MS - 7, "open") };
    let entries = vec![Entry { possible_duplicate: true, ..site.reading(0, 20) }, by_name, opaque];
    let call = site.call(entries, &[]);
    let head = keccak256(&call.batch);
    assert_eq!(send(&mut site.harness, gateway(0), &call), Ok(bits(0b111)));
    let ingested = IThings::BatchIngested { stream, gateway: gateway(0), position: 1, head, accepted: bits(7) };
    assert_eq!((site.events(), site.harness.logs.len()), (vec![ingested], 4));
    let observed = site.events::<ISemantics::Observed>();
    assert_eq!(observed.iter().map(|log| log.possibleDuplicate).collect::<Vec<_>>(), [true, false]);
    let attested = IThings::MessageAttested {
        thing: observed[0].source,
        payloadHash: keccak256("open"),
        timeMs: NOW_MS - 7,
        trustLevel: TrustLevel::Gateway,
        possibleDuplicate: true,
    };
    assert_eq!(site.events::<IThings::MessageAttested>(), [attested]);

    assert_eq!(send(&mut site.harness, gateway(1), &call), Ok(bits(0)));
    let stale = IThings::BatchStale { stream, gateway: gateway(1), batchHash: head, parent: B256::ZERO };
    assert_eq!((site.events(), site.harness.logs.len()), (vec![stale], 1));
    let found = site.head();
    assert_eq!((found.head, found.position, found.blockNumber), (head, 1, 1));
}

#[test]
fn only_a_transaction_of_a_gateway_can_submit() {
    let mut site = Site::new(1, TrustLevel::Gateway, 1);
    let call = site.call(vec![site.reading(0, 20)], &[]);
    let failure = send(&mut site.harness, OWNER, &call).unwrap_err();
    assert!(failure.is(&IPrecompile::NotAuthorized { caller: OWNER }));
    let failure = site.harness.send(gateway(0), CONTRACT, U256::ZERO, &call).unwrap_err();
    assert!(failure.is(&IThings::CallerIsNotAccount {}));
    let padded = IThings::ingestCall { batch: [&call.batch[..], &[0]].concat().into(), ..call };
    assert_eq!(send(&mut site.harness, gateway(0), &padded), invalid(BatchFault::NotCanonical));
}

#[test]
fn batch_cannot_publish_for_a_thing_of_another_stream() {
    let mut site = Site::new(4, TrustLevel::Quorum, 1);
    let real = site.stream.clone();
    let entry = site.reading(0, 99);
    for stream in [
        Stream { is_quorum: false, ..real.clone() },
        Stream { gateways: vec![gateway(0)], ..real.clone() },
        Stream { owner: OTHER, is_quorum: false, ..real },
    ] {
        let call = confirmed(&Batch { stream, parent: B256::ZERO, entries: vec![entry.clone()] }, &[]);
        assert_eq!(send(&mut site.harness, gateway(0), &call), Ok(bits(0)));
        assert_eq!(site.rejections(), [(0, 7, IThings::WrongStream { thing: entry.device.thing() }.abi_encode())]);
    }
    assert_eq!(site.head().position, 0);
}

#[test]
fn bad_entries_are_rejected_with_their_cause_and_the_others_count() {
    let mut site = Site::new(1, TrustLevel::Gateway, 1);
    let opaque = |bytes| Entry { mapping: B256::ZERO, ..site.entry(0, NOW_MS, &"x".repeat(bytes)) };
    let missing = B256::repeat_byte(9);
    let entries = vec![
        site.reading(1, 20),
        site.entry(0, NOW_MS, r#"{"t": 2"#),
        Entry { mapping: missing, ..site.reading(0, 20) },
        Entry { time_ms: NOW_MS + 30_001, ..site.reading(0, 20) },
        opaque(Rules::LATEST.limits.payload_bytes_max + 1),
        opaque(Rules::LATEST.limits.payload_bytes_max),
        Entry { time_ms: NOW_MS + 30_000, ..site.reading(0, 20) },
    ];
    let unknown = IThings::UnknownThing { thing: entries[0].device.thing() };
    assert_eq!(site.ingest(entries, &[]), Ok(bits(0b110_0000)));
    let exceeded =
        |limit, maximum: usize| IPrecompile::LimitExceeded { limit, maximum: U256::from(maximum) }.abi_encode();
    let expected = [
        (0, 1, unknown.abi_encode()),
        (1, 5, ISemantics::MalformedPayload { offset: U256::from(7) }.abi_encode()),
        (2, 5, ISemantics::UnknownMapping { mappingId: missing }.abi_encode()),
        (3, 3, exceeded(IPrecompile::Limit::ClockSkewMs, 30_000)),
        (4, 6, exceeded(IPrecompile::Limit::PayloadBytes, Rules::LATEST.limits.payload_bytes_max)),
    ];
    assert_eq!(site.rejections(), expected);
}

#[test]
fn batch_that_runs_out_of_gas_has_no_effect() {
    let mut site = Site::new(1, TrustLevel::Gateway, 3);
    let call = site.call((0..3).map(|device| site.reading(device, 20)).collect(), &[]);
    let slots = site.slots();
    for gas_limit in (40_000..).step_by(1_000) {
        site.harness.gas_limit = gas_limit;
        match send(&mut site.harness, gateway(0), &call) {
            Ok(accepted) => return assert_eq!((accepted, gas_limit > 100_000), (bits(0b111), true)),
            Err(failure) => assert_eq!((failure, site.slots()), (Failure::Halt, slots)),
        }
    }
}

#[test]
fn invalid_batch_pays_for_its_prefixes_before_they_are_expanded() {
    let mut site = Site::new(1, TrustLevel::Gateway, 1);
    for (id_bytes, expected) in [(1, invalid(BatchFault::NotCanonical)), (256, Err(Failure::Halt))] {
        let device = Device::Instance { fleet: site.fleet, id: "x".repeat(id_bytes), enroll: Vec::new() };
        let entry = Entry { device, ..site.entry(0, NOW_MS, "") };
        let call = site.call(vec![entry; Rules::LATEST.limits.batch_messages_max], &[]);
        let padded = IThings::ingestCall { batch: [&call.batch[..], &[0]].concat().into(), ..call };
        site.harness.gas_limit = 110_000;
        assert_eq!(send(&mut site.harness, gateway(0), &padded), expected, "IDs of {id_bytes} bytes");
    }
}

#[test]
fn one_gateway_cannot_move_the_head_of_a_quorum() {
    let mut site = Site::new(4, TrustLevel::Quorum, 1);
    let entries = vec![site.reading(0, 99)];
    for (confirmations, fault) in [
        (vec![], BatchFault::NoQuorum),
        (vec![0, 0, 1, 1], BatchFault::NoQuorum),
        (vec![1, 4], BatchFault::ForeignConfirmation),
        (vec![1, 2, 3, 3, 3], BatchFault::MalformedConfirmations),
    ] {
        assert_eq!(site.ingest(entries.clone(), &confirmations), invalid(fault));
    }
    let genuine = site.call(vec![site.reading(0, 20)], &[1, 2]);
    let forged = IThings::ingestCall { confirmations: genuine.confirmations.clone(), ..site.call(entries, &[]) };
    assert_eq!(send(&mut site.harness, gateway(0), &forged), invalid(BatchFault::ForeignConfirmation));
    let padded = IThings::ingestCall { confirmations: [&genuine.confirmations[..], &[0]].concat().into(), ..genuine };
    assert_eq!(send(&mut site.harness, gateway(0), &padded), invalid(BatchFault::MalformedConfirmations));
    assert_eq!(site.head().position, 0);
}

#[test]
fn confirmed_entry_enrolls_its_device_and_unconfirmed_ones_leave_nothing() {
    let mut site = Site::new(4, TrustLevel::Quorum, 1);
    let fleet = site.fleet;
    send(&mut site.harness, OWNER, &IThings::setEnrollmentQuotaCall { fleet, quota: 2, prefix: String::new() })
        .unwrap();
    let enrolling = |site: &Site, device, value: usize| {
        let id = format!("urn:example:sensor:{}", eui(device));
        let enroll = vec![eui(value)];
        Entry { device: Device::Instance { fleet, id, enroll }, ..site.reading(device, 20) }
    };
    site.ingest(vec![site.reading(0, 20)], &[1, 2]).unwrap();
    let slots = site.slots();
    assert_eq!(site.ingest(vec![enrolling(&site, 1, 1)], &[1]), invalid(BatchFault::NoQuorum));
    assert_eq!(site.ingest(vec![enrolling(&site, 0, 0)], &[1, 2]), Ok(bits(1)), "the device is already enrolled");
    assert_eq!(site.slots(), slots);

    let entries = [(1, 2), (1, 1), (1, 1), (2, 2), (3, 3)].map(|(device, value)| enrolling(&site, device, value));
    assert_eq!(site.ingest(entries.to_vec(), &[1, 2]), Ok(bits(0b01110)));
    let mismatch = IThings::InvalidInstance {};
    let denied = IThings::EnrollmentDenied { fleet };
    assert_eq!(site.rejections(), [(0, 1, mismatch.abi_encode()), (4, 1, denied.abi_encode())]);
    assert_eq!(site.events::<IThings::Enrolled>().len(), 2);

    // A stream of one gateway cannot enroll for the quorum.
    send(&mut site.harness, OWNER, &IThings::setEnrollmentQuotaCall { fleet, quota: 2, prefix: String::new() })
        .unwrap();
    site.stream.is_quorum = false;
    assert_eq!(site.ingest(vec![enrolling(&site, 3, 3)], &[]), Ok(bits(0)));
    // Code 7 means that the entry is in the wrong stream.
    assert_eq!((site.rejections()[0].1, site.events::<IThings::Enrolled>().len()), (7, 0));
}

#[test]
fn late_messages_do_not_change_presence() {
    let mut site = Site::new(1, TrustLevel::Gateway, 1);
    let thing = site.reading(0, 0).device.thing();
    let steps =
        [(true, 5, true), (false, 4, true), (false, 5, false), (false, 8, false), (true, 7, false), (true, 8, true)];
    for (is_death, time_ms, is_offline) in steps {
        let mapping = if is_death { OFFLINE_MAPPING } else { site.mapping };
        let entry = Entry { mapping, time_ms: NOW_MS + time_ms, ..site.reading(0, 20) };
        assert_eq!(site.ingest(vec![entry], &[]), Ok(bits(1)));
        assert_eq!(send(&mut site.harness, OTHER, &IThings::isOfflineCall { thing }), Ok(is_offline), "at {time_ms}");
    }
}

#[test]
fn triggers_see_the_entries_at_no_cost_to_the_gateway() {
    let mut site = Site::new(1, TrustLevel::Gateway, 2);
    let publish = |site: &mut Site, degrees| {
        site.ingest(vec![site.reading(0, degrees), site.reading(1, degrees)], &[]).unwrap();
        site.harness.gas_used
    };
    publish(&mut site, 20);
    let thing = site.fleet;
    let without = publish(&mut site, 21);
    send(&mut site.harness, OWNER, &IThings::grantCall { thing, consumer: CONTRACT, operations: 8, expiry: u64::MAX })
        .unwrap();
    let trigger = IThings::Trigger { thing, ..trigger(IThings::TriggerKind::Published) };
    send(&mut site.harness, CONTRACT, &IThings::createTriggerCall { trigger }).unwrap();
    assert!(publish(&mut site, 22).abs_diff(without) < 100, "only the zero bytes of the parent may differ");
    assert_eq!(run_scheduled(&mut site.harness), [1, 1]);
}

#[test]
fn dry_run_costs_at_least_as_much_as_the_confirmed_batch() {
    let prepare = || {
        let mut site = Site::new(4, TrustLevel::Quorum, 1);
        refunds::allow(&mut site, 1 << 50, 1 << 50);
        let call = site.call(vec![site.reading(0, 20)], &[1, 2, 3]);
        (site, call)
    };
    let (mut real, call) = prepare();
    let (mut dry, _) = prepare();
    real.harness.evm.ctx.block.basefee = 7;
    assert_eq!(send(&mut real.harness, gateway(0), &call), Ok(bits(1)));
    let pipelined = Batch { parent: B256::repeat_byte(1), ..Batch::decode(&call.batch).unwrap() };
    assert_eq!(send(&mut dry.harness, Address::ZERO, &confirmed(&pipelined, &[])), Ok(bits(1)));
    assert!((real.harness.gas_used..real.harness.gas_used + 5_000).contains(&dry.harness.gas_used));
}

#[test]
fn fleet_message_meets_its_gas_target_and_leaves_no_slot() {
    for (gateways, minimum, gas_max) in [(1, TrustLevel::Gateway, 20_000), (4, TrustLevel::Quorum, 25_000)] {
        let mut site = Site::new(gateways, minimum, Rules::LATEST.limits.batch_messages_max);
        site.mapping = define_climate(&mut site.harness);
        let confirmations: Vec<_> = (1..gateways).collect();
        let slots = [0, 1, 2].map(|minute| {
            site.harness.next_block(60);
            let payload = format!(r#"{{"temperature":2{minute}.53,"humidity":48.25,"voltage":3.612}} "#);
            assert_eq!(payload.len(), 55);
            let entry = |device| site.entry(device, NOW_MS + minute * 60_000 + device as u64 * 200, &payload);
            assert_eq!(
                site.ingest((0..Rules::LATEST.limits.batch_messages_max).map(entry).collect(), &confirmations),
                Ok(U256::MAX)
            );
            assert!(site.events::<ISemantics::Observed>().iter().all(|log| log.values.len() == 3));
            assert_eq!(site.harness.logs.len(), Rules::LATEST.limits.batch_messages_max + 1);
            site.slots()
        });
        let gas = site.harness.gas_used / Rules::LATEST.limits.batch_messages_max as u64;
        println!("{gateways} gateways: {gas} gas per message");
        assert!(gas <= gas_max, "{gas} gas per message with {gateways} gateways");
        assert_eq!(slots, [slots[0]; 3]);
    }
}

/// Defines a JSON mapping for temperature, humidity and voltage.
fn define_climate(harness: &mut Harness) -> B256 {
    let names = [("temperature", "Cel", -2), ("humidity", "%", -2), ("voltage", "V", -3)];
    let property = |(name, unit, exponent): (&str, &str, i8)| ISemantics::Property {
        property: keccak256(format!("urn:{name}")),
        iri: format!("urn:{name}"),
        kind: ISemantics::ValueKind::Number,
        unit: unit.into(),
        exponent,
        minimum: I256::ZERO,
        maximum: I256::try_from(100_000).unwrap(),
    };
    let call = ISemantics::defineModelCall { iri: "urn:climate".into(), properties: names.map(property).to_vec() };
    let model = harness.send(OWNER, SEMANTICS_ADDRESS, U256::ZERO, &call).unwrap();
    let rules =
        names.map(|(name, unit, _)| format!(r#"{{"property":"urn:{name}","value":"$.{name}","unit":"{unit}"}}"#));
    let program = format!(r#"{{"observations":[{}]}}"#, rules.join(",")).into_bytes().into();
    let call = ISemantics::defineMappingCall { model, format: ISemantics::Format::Json, program };
    harness.send(OWNER, SEMANTICS_ADDRESS, U256::ZERO, &call).unwrap()
}
