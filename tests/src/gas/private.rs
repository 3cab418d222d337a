//! Benchmark cases for private streams. The caller is the owner, the gateway and both parties of every trigger.
use super::{
    GasCase,
    bench_chain::{GasBench, StorageLoop},
    fleets::encoded,
};
use alloy_primitives::{B256, Bytes, I256, U256, keccak256};
use alloy_sol_types::SolCall;
use eyre::OptionExt;
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{
    IPrivateStreams::{self as abi, Disclosure, Mark, PrivateMessage, Terms},
    ISemantics,
    IThings::{Comparison, Trigger, TriggerKind},
    Rules, private,
};
use pervade_storage::StateReader;

const DEVICE: B256 = B256::repeat_byte(0xd1);
const MEMBER: u32 = 1;
const PROPERTY: &str = "urn:example:private";
/// The time at which the triggers start. The batches and the chain's clock are later.
const START: u64 = 1;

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
    let expiry = Rules::LATEST.limits.trigger_seconds_max;
    let terms = Terms { device: DEVICE, counterparty: MEMBER, expiry, responseSeconds: 1 };
    encoded(&abi::createPrivateTriggerCall { trigger, terms })
}

/// Creates and approves triggers, and returns the ID of the first.
fn open(bench: &mut GasBench, triggers: &[Trigger]) -> eyre::Result<U256> {
    let first = bench.chain.storage.latest_view().storage(&THINGS_ADDRESS, &U256::ONE)? + U256::ONE;
    let approvals = (0..triggers.len()).map(|index| abi::approveTriggerCall { triggerId: first + U256::from(index) });
    let calls: Vec<_> = triggers.iter().cloned().map(creation).chain(approvals.map(|call| encoded(&call))).collect();
    for calls in calls.chunks(128) {
        bench.call(THINGS_ADDRESS, calls, 16)?;
    }
    Ok(first)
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
    let (model_id, mapping) = (mapping.model, mapping.abi_encode());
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

/// Returns a disclosure with the most leaves and the longest proof, and the root for it. Each branch of the proof has
/// `children` children. Few make the price per node matter, and many the price per byte.
fn disclosure(bench: &GasBench, mapping: B256, batch: u64, children: u8) -> eyre::Result<(B256, Disclosure)> {
    let (payload, signature) = (Bytes::from_static(b"1"), Bytes::new());
    let message =
        PrivateMessage { timeMs: START * 1_000, mappingId: mapping, possibleDuplicate: false, payload, signature };
    let mut leaves: Vec<_> = (1..private::DEVICE_MESSAGES_MAX).map(word).collect();
    leaves.push(private::leaf(B256::ZERO, (&message).into()));
    let key = private::trie_key(DEVICE, bench.caller, batch);
    let siblings = (0..64).flat_map(|nibble| (1..children).map(move |child| U256::from(child) << (4 * nibble)));
    let entries = siblings.map(|change: U256| (key ^ B256::from(change), key));
    let (root, mut proofs) = private::proofs(entries.chain([(key, private::device_value(&leaves))]), &[key]);
    let proof = proofs.pop().filter(|proof| proof.len() == private::PROOF_NODES_MAX).ok_or_eyre("a short proof")?;
    Ok((root, Disclosure { batch, message, salt: B256::ZERO, leaves, proof, ..Disclosure::default() }))
}

fn case(function: &'static str, input: &str, against: StorageLoop) -> GasCase {
    GasCase::new(function, input, against, THINGS_ADDRESS)
}

pub(super) fn cases(bench: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    bench.fund_caller()?;
    let stream = private::stream_name(bench.caller, word(0));
    bench.call(THINGS_ADDRESS, &[encoded(&registration(bench, 0))], 1)?;
    let threshold = threshold(bench, stream)?;
    let mut cases = facts(bench, &threshold)?;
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
    cases.extend(super::measurements::cases(bench, &threshold)?);
    cases.extend(holds(bench, &threshold)?);
    Ok(cases)
}

fn reader(stream: B256, device: B256, to_time: u64) -> Bytes {
    encoded(&abi::setReaderCall { stream, member: MEMBER, device, fromTime: 0, toTime: to_time })
}

/// Returns the cases that establish facts. A fact that is established already touches only warm slots.
fn facts(bench: &mut GasBench, threshold: &Trigger) -> eyre::Result<Vec<GasCase>> {
    let limits = &Rules::LATEST.limits;
    let items = limits.private_items_max.ok_or_eyre("no private streams")? as u64;
    let silence = Trigger::new(TriggerKind::Silence, [1; 4], 1, 1);
    let silence = Trigger { thing: threshold.thing, startTime: START, duration: 1, ..silence };
    let first = open(bench, &[threshold.clone(), silence])?;
    let [threshold_id, silence_id] = [0, 1].map(|index| first + U256::from(index));
    let marks = |call: u64| {
        let mark = |index: u64| Mark { timeMs: START * 1_000 + ((call * items + index) << 32), beyond: false };
        encoded(&abi::endorseCall { triggerId: threshold_id, marks: (0..items).map(mark).collect() })
    };
    let mut cases = vec![
        case("private.endorse", "64 distant marks", StorageLoop::Fill).calls(1, (0..4).map(marks)),
        case("private.endorse", "64 known marks", StorageLoop::Load).calls(32, vec![marks(0); 64]),
    ];
    for (batch, children, input) in [(1, 2, "65 small nodes"), (2, 16, "65 full nodes")] {
        let (root, disclosure) = disclosure(bench, threshold.mappingId, batch, children)?;
        bench.call(THINGS_ADDRESS, &[commitment(threshold.thing, batch, root)], 1)?;
        let refutation = abi::refuteSilenceCall { triggerId: silence_id, batch, proof: disclosure.proof.clone() };
        let call = abi::discloseCall { triggerId: threshold_id, disclosures: vec![disclosure; 2] };
        cases.push(case("private.disclose", input, StorageLoop::Load).calls(1, vec![encoded(&call); 16]));
        cases.push(case("private.refuteSilence", input, StorageLoop::Load).calls(2, vec![encoded(&refutation); 32]));
    }
    Ok(cases)
}

/// Returns the cases that read all open triggers of a stream. Only the first call of a transaction finds them cold.
fn holds(bench: &mut GasBench, threshold: &Trigger) -> eyre::Result<Vec<GasCase>> {
    let count = Rules::LATEST.limits.private_triggers_max.ok_or_eyre("no private streams")?;
    let stream = private::stream_name(bench.caller, word(100));
    bench.call(THINGS_ADDRESS, &[encoded(&registration(bench, 100)), commitment(stream, 1, word(1))], 1)?;
    open(bench, &vec![Trigger { thing: stream, ..threshold.clone() }; count])?;
    let challenge = encoded(&abi::challengeCall { stream, batch: 1, device: DEVICE });
    let withdrawal = encoded(&abi::withdrawChallengeCall { stream, batch: 1 });
    let erasure = encoded(&abi::eraseCall { stream, device: word(1), firstDay: 0, lastDay: 0 });
    let narrowings = (1..=64).map(|step| reader(stream, DEVICE, u64::MAX - step));
    let input = format!("{count} open triggers");
    Ok(vec![
        case("private.challenge", &input, StorageLoop::Load)
            .calls(32, [challenge, withdrawal].into_iter().cycle().take(128)),
        case("private.erase", &input, StorageLoop::Load).calls(16, vec![erasure; 64]),
        case("private.setReader", &input, StorageLoop::Load).calls(16, narrowings),
    ])
}
