//! Benchmark cases for private streams. The caller is the owner, the gateway and the reporter of every trigger.
use super::{
    GasCase,
    bench_chain::{GasBench, StorageLoop},
    fleets::encoded,
};
use alloy_primitives::{Address, B256, Bytes, I256, U256, keccak256};
use alloy_sol_types::SolCall;
use eyre::OptionExt;
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{
    IPrivateStreams::{self as abi, Reporting},
    ISemantics,
    IThings::{self, Comparison, Firing, FiringKind, Trigger, TriggerKind},
    Rules, private,
};
use pervade_storage::StateReader;

const DEVICE: B256 = B256::repeat_byte(0xd1);
const MEMBER: u32 = 1;
const PROPERTY: &str = "urn:example:private";
/// The time at which the triggers start. The batches and the chain's clock are later.
const START: u64 = 1;
/// The number of the stream whose settings change.
const SECOND_STREAM: usize = 100;
/// The number of the stream whose gateways change.
const MOVING_STREAM: usize = 200;

fn word(number: usize) -> B256 {
    U256::from(number).into()
}

fn registration(bench: &GasBench, number: usize) -> abi::registerPrivateCall {
    let gateways = vec![bench.caller];
    abi::registerPrivateCall { blindedId: word(number), isFleet: true, definitionHash: word(1), gateways }
}

fn commitment(stream: B256, sequence: u64, root: B256) -> Bytes {
    encoded(&abi::commitCall { stream, sequence, root, count: 1, firstMs: START * 1_000, lastMs: START * 1_000 })
}

fn creation(trigger: Trigger) -> Bytes {
    let reporting = Reporting { device: DEVICE, otherDevice: B256::ZERO, reporter: MEMBER };
    encoded(&abi::createPrivateTriggerCall { trigger, reporting })
}

pub(super) fn next_trigger(bench: &GasBench) -> eyre::Result<U256> {
    Ok(bench.chain.storage.latest_view().storage(&THINGS_ADDRESS, &U256::ONE)? + U256::ONE)
}

/// Creates a trigger, and returns its ID.
fn open(bench: &mut GasBench, trigger: Trigger) -> eyre::Result<U256> {
    let grant = IThings::grantCall { thing: trigger.thing, consumer: bench.caller, operations: 8, expiry: u64::MAX };
    let id = next_trigger(bench)?;
    bench.call(THINGS_ADDRESS, &[encoded(&grant), creation(trigger)], 1)?;
    Ok(id)
}

/// Defines a mapping whose payload is one number, and returns a trigger on it that never fires.
fn threshold(bench: &mut GasBench, stream: B256) -> eyre::Result<Trigger> {
    let property = ISemantics::Property {
        property: keccak256(PROPERTY),
        iri: PROPERTY.into(),
        kind: ISemantics::ValueKind::Number,
        unit: String::new(),
        exponent: 0,
        minimum: I256::MIN,
        maximum: I256::MAX,
    };
    let id_of = |call: &[u8]| call.get(4..).map(keccak256).ok_or_eyre("no selector");
    let model = ISemantics::defineModelCall { iri: PROPERTY.into(), properties: vec![property] }.abi_encode();
    let program = format!(r#"{{"observations":[{{"property":"{PROPERTY}","value":"$"}}]}}"#).into_bytes().into();
    let mapping = ISemantics::defineMappingCall { model: id_of(&model)?, format: ISemantics::Format::Json, program };
    let model_id = mapping.model;
    let mapping = mapping.abi_encode();
    let trigger = Trigger {
        thing: stream,
        mappingId: id_of(&mapping)?,
        model: model_id,
        property: keccak256(PROPERTY),
        comparison: Comparison::Less,
        startTime: START,
        ..Trigger::new(TriggerKind::Threshold, [1; 4], 1, 1)
    };
    bench.call(SEMANTICS_ADDRESS, &[model.into(), mapping.into()], 1)?;
    Ok(trigger)
}

fn case(function: &'static str, input: &str, against: StorageLoop) -> GasCase {
    GasCase::new(function, input, against, THINGS_ADDRESS)
}

pub(super) fn cases(bench: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    bench.fund_caller()?;
    let stream = private::stream_name(bench.caller, word(0));
    bench.call(THINGS_ADDRESS, &[encoded(&registration(bench, 0))], 1)?;
    let threshold = threshold(bench, stream)?;
    let mut cases = reports(bench, &threshold)?;
    let registrations = (1..=64).map(|number| encoded(&registration(bench, number)));
    let readers = (1..=256).map(|device| reader(stream, word(device), u64::MAX));
    cases.extend([
        case("private.registerPrivate", "", StorageLoop::Fill).calls(16, registrations),
        case("private.commit", "", StorageLoop::Fill).calls(64, (3..259).map(|n| commitment(stream, n, word(1)))),
        case("private.setReader", "", StorageLoop::Fill).calls(64, readers),
        case("private.createPrivateTrigger", "", StorageLoop::Fill).calls(16, vec![creation(threshold.clone()); 64]),
        case("private.batchOf", "", StorageLoop::Load)
            .calls(64, (1..=256).map(|n| encoded(&abi::batchOfCall { stream, batch: n % 2 + 1 }))),
    ]);
    cases.extend(settings(bench, &threshold)?);
    cases.extend(assignments(bench)?);
    cases.extend(super::readings::cases(bench, &threshold, PROPERTY)?);
    Ok(cases)
}

fn reader(stream: B256, device: B256, to_time: u64) -> Bytes {
    encoded(&abi::setReaderCall { stream, member: MEMBER, device, fromTime: 0, toTime: to_time })
}

/// Returns the cases that report firings. Those that a full queue drops touch only warm slots.
fn reports(bench: &mut GasBench, threshold: &Trigger) -> eyre::Result<Vec<GasCase>> {
    bench.call(THINGS_ADDRESS, &[1, 2].map(|batch| commitment(threshold.thing, batch, word(1))), 1)?;
    let roomy = open(bench, threshold.clone())?;
    let full = open(bench, Trigger { maxPending: 1, ..threshold.clone() })?;
    let kind = FiringKind::Triggered;
    let value = I256::ZERO;
    let firing = Firing {
        kind,
        number: 0,
        dropped: 0,
        thing: DEVICE,
        subject: DEVICE,
        value,
        exponent: 0,
        timeMs: 1,
        late: false,
    };
    let report = |id, from: u64| {
        let firings = vec![firing.clone(); Rules::LATEST.limits.private_items_max];
        encoded(&abi::reportFiringsCall { triggerId: id, from, to: from + 1, firings })
    };
    Ok(vec![
        case("private.reportFirings", "64 firings", StorageLoop::Fill).calls(1, (0..4).map(|it| report(roomy, it))),
        case("private.reportFirings", "a full queue", StorageLoop::Load).calls(4, (0..32).map(|it| report(full, it))),
    ])
}

/// Returns the cases that read and change the settings of a stream.
fn settings(bench: &mut GasBench, threshold: &Trigger) -> eyre::Result<Vec<GasCase>> {
    let stream = private::stream_name(bench.caller, word(SECOND_STREAM));
    bench.call(THINGS_ADDRESS, &[encoded(&registration(bench, SECOND_STREAM)), commitment(stream, 1, word(1))], 1)?;
    let trigger = open(bench, Trigger { thing: stream, ..threshold.clone() })?;
    let challenge = encoded(&abi::challengeCall { stream, batch: 1, device: DEVICE });
    let withdrawal = encoded(&abi::withdrawChallengeCall { stream, batch: 1 });
    let erasure = encoded(&abi::eraseCall { stream, device: word(1), firstDay: 0, lastDay: 0 });
    let narrowings = (1..=64).map(|step| reader(stream, DEVICE, u64::MAX - step));
    let retention = encoded(&abi::setRetentionCall { stream, retentionDays: 1 });
    bench.call(THINGS_ADDRESS, &[erasure.clone(), retention.clone()], 1)?;
    let completion = encoded(&abi::completeErasureCall { stream, erasure: 1 });
    let warm = |function, call: Bytes| case(function, "", StorageLoop::Load).calls(64, vec![call; 256]);
    Ok(vec![
        warm("private.privateStreamOf", encoded(&abi::privateStreamOfCall { stream })),
        warm("private.readerOf", encoded(&abi::readerOfCall { stream, member: MEMBER, device: DEVICE })),
        warm("private.sequenceOf", encoded(&abi::sequenceOfCall { stream, gateway: bench.caller })),
        warm("private.tombstoneOf", encoded(&abi::tombstoneOfCall { stream, index: 0, device: DEVICE })),
        warm("private.privateTriggerOf", encoded(&abi::privateTriggerOfCall { triggerId: trigger })),
        warm(
            "private.updateDefinition",
            encoded(&abi::updateDefinitionCall { stream, previousHash: word(1), definitionHash: word(1) }),
        ),
        warm("private.setRetention", retention),
        case("private.completeErasure", "", StorageLoop::Load).calls(1, vec![completion; 8]).reverts(),
        case("private.challenge+withdrawChallenge", "", StorageLoop::Load)
            .calls(32, [challenge, withdrawal].into_iter().cycle().take(128)),
        case("private.erase", "", StorageLoop::Load).calls(16, vec![erasure; 64]),
        case("private.setReader", "a shorter span", StorageLoop::Load).calls(16, narrowings),
    ])
}

/// Returns the cases that replace all gateways of a stream, and that read the tenures which this leaves.
fn assignments(bench: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    let stream = private::stream_name(bench.caller, word(MOVING_STREAM));
    let count = Rules::LATEST.limits.request_gateways_max;
    let accounts = |list: usize| Vec::from_iter((1..=count).map(|it| Address::from_word(word(list * count + it))));
    let assign = |turn: usize| encoded(&IThings::assignGatewaysCall { thing: stream, gateways: accounts(turn % 2) });
    bench.call(THINGS_ADDRESS, &[encoded(&registration(bench, MOVING_STREAM))], 1)?;
    bench.call(THINGS_ADDRESS, &Vec::from_iter((0..8).map(assign)), 1)?;
    let join = encoded(&abi::joinOfCall { stream, accounts: accounts(1) });
    Ok(vec![
        case("private.joinOf", "64 accounts with 4 tenures", StorageLoop::Load).calls(16, vec![join; 64]),
        case("things.assignGateways", "64 others for a stream", StorageLoop::Fill).calls(2, (0..8).map(assign)),
    ])
}

/// Returns the cases that need time to pass. They follow [`cases`], and all others that depend on the clock.
pub(super) fn overdue_cases(bench: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    let limits = &Rules::LATEST.limits;
    let count = limits.private_challenges_max;
    let seconds = limits.challenge_seconds;
    let stream = private::stream_name(bench.caller, word(SECOND_STREAM + 1));
    bench.call(THINGS_ADDRESS, &[encoded(&registration(bench, SECOND_STREAM + 1))], 1)?;
    let mut setup = Vec::new();
    for batch in 1..=count as u64 {
        setup.extend([
            commitment(stream, batch, word(1)),
            encoded(&abi::challengeCall { stream, batch, device: DEVICE }),
        ]);
    }
    bench.call(THINGS_ADDRESS, &setup, 16)?;
    for _ in 0..=seconds {
        bench.chain.storage.commit(bench.chain.propose(Vec::new())?)?;
    }
    let dispute = |batch| encoded(&abi::declareDisputeCall { stream, member: MEMBER, batch });
    Ok(vec![
        case("private.declareDispute", "", StorageLoop::Overwrite).calls(16, (1..=count as u64).map(dispute)),
        case("private.expire", "nothing to erase", StorageLoop::Load)
            .calls(1, vec![encoded(&abi::expireCall { stream }); 8])
            .reverts(),
    ])
}
