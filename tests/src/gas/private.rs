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
/// The number of the stream that has the most open triggers.
const HELD_STREAM: usize = 100;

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

fn next_trigger(bench: &GasBench) -> eyre::Result<U256> {
    Ok(bench.chain.storage.latest_view().storage(&THINGS_ADDRESS, &U256::ONE)? + U256::ONE)
}

fn silence(stream: B256) -> Trigger {
    Trigger { thing: stream, startTime: START, duration: 1, ..Trigger::new(TriggerKind::Silence, [1; 4], 1, 1) }
}

/// Creates and approves triggers, and returns the ID of the first.
fn open(bench: &mut GasBench, triggers: &[Trigger]) -> eyre::Result<U256> {
    let first = next_trigger(bench)?;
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
    cases.extend(holds(bench, &threshold)?);
    cases.extend(super::readings::cases(bench, &threshold, PROPERTY)?);
    Ok(cases)
}

fn reader(stream: B256, device: B256, to_time: u64) -> Bytes {
    encoded(&abi::setReaderCall { stream, member: MEMBER, device, fromTime: 0, toTime: to_time })
}

/// Returns the cases that establish facts. A fact that is established already touches only warm slots.
fn facts(bench: &mut GasBench, threshold: &Trigger) -> eyre::Result<Vec<GasCase>> {
    let limits = &Rules::LATEST.limits;
    let items = limits.private_items_max as u64;
    let first = open(bench, &[threshold.clone(), silence(threshold.thing)])?;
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

/// Returns the cases that read all open triggers of a stream. Only the first call of a transaction finds them cold,
/// unless it reverts.
fn holds(bench: &mut GasBench, threshold: &Trigger) -> eyre::Result<Vec<GasCase>> {
    let count = Rules::LATEST.limits.private_triggers_max;
    let stream = private::stream_name(bench.caller, word(HELD_STREAM));
    bench.call(THINGS_ADDRESS, &[encoded(&registration(bench, HELD_STREAM)), commitment(stream, 1, word(1))], 1)?;
    let trigger = open(bench, &vec![Trigger { thing: stream, ..threshold.clone() }; count])?;
    let challenge = encoded(&abi::challengeCall { stream, batch: 1, device: DEVICE });
    let withdrawal = encoded(&abi::withdrawChallengeCall { stream, batch: 1 });
    let erasure = encoded(&abi::eraseCall { stream, device: word(1), firstDay: 0, lastDay: 0 });
    let narrowings = (1..=64).map(|step| reader(stream, DEVICE, u64::MAX - step));
    let input = format!("{count} open triggers");
    let held = encoded(&abi::eraseCall { stream, device: DEVICE, firstDay: 0, lastDay: 0 });
    let retention = encoded(&abi::setRetentionCall { stream, retentionDays: 1 });
    bench.call(THINGS_ADDRESS, &[held, erasure.clone(), retention.clone()], 1)?;
    let completion = encoded(&abi::completeErasureCall { stream, erasure: 1 });
    let warm = |function, call: Bytes| case(function, "", StorageLoop::Load).calls(64, vec![call; 256]);
    Ok(vec![
        warm("private.privateStreamOf", encoded(&abi::privateStreamOfCall { stream })),
        warm("private.readerOf", encoded(&abi::readerOfCall { stream, member: MEMBER, device: DEVICE })),
        warm("private.sequenceOf", encoded(&abi::sequenceOfCall { stream, gateway: bench.caller })),
        warm("private.tombstoneOf", encoded(&abi::tombstoneOfCall { stream, index: 0 })),
        warm("private.privateTriggerOf", encoded(&abi::privateTriggerOfCall { triggerId: trigger })),
        warm("private.updateDefinition", encoded(&abi::updateDefinitionCall { stream, definitionHash: word(1) })),
        warm("private.setRetention", retention),
        case("private.completeErasure", &input, StorageLoop::Load).calls(1, vec![completion; 8]).reverts(),
        case("private.challenge+withdrawChallenge", &input, StorageLoop::Load)
            .calls(32, [challenge, withdrawal].into_iter().cycle().take(128)),
        case("private.erase", &input, StorageLoop::Load).calls(16, vec![erasure; 64]),
        case("private.setReader", &input, StorageLoop::Load).calls(16, narrowings),
    ])
}

/// Returns the cases that need time to pass. They follow [`cases`], and all others that depend on the clock.
pub(super) fn overdue_cases(bench: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    let limits = &Rules::LATEST.limits;
    let (count, seconds) = (limits.private_challenges_max, limits.challenge_seconds);
    let [held, stream] = [HELD_STREAM, HELD_STREAM + 1].map(|number| private::stream_name(bench.caller, word(number)));
    bench.call(THINGS_ADDRESS, &[encoded(&registration(bench, HELD_STREAM + 1))], 1)?;
    let triggers = vec![silence(stream); count];
    let (claimed, unclaimed, proposed) = (open(bench, &triggers)?, open(bench, &triggers)?, next_trigger(bench)?);
    let ids = |first: U256| (0..count).map(move |index| first + U256::from(index));
    let claim = |id| encoded(&abi::claimSilenceCall { triggerId: id, time: START + 1 });
    let mut setup: Vec<_> = triggers.into_iter().map(creation).chain(ids(claimed).map(claim)).collect();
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
    // From the third day on, only the open triggers keep the first one from expiring.
    let time = bench.chain.storage.head().header().timestamp.max(2 * 86_400);
    bench.chain.storage.commit(bench.chain.propose_at(time, Vec::new())?.executed)?;
    let approve = |id| encoded(&abi::approveTriggerCall { triggerId: id });
    let conclude = |id| encoded(&abi::concludeSilenceCall { triggerId: id, member: MEMBER });
    let dispute = |batch| encoded(&abi::declareDisputeCall { stream, member: MEMBER, batch });
    Ok(vec![
        case("private.approveTrigger", "with its notice", StorageLoop::Fill).calls(16, ids(proposed).map(approve)),
        case("private.claimSilence", "", StorageLoop::Fill).calls(16, ids(unclaimed).map(claim)),
        case("private.concludeSilence", "with its firing", StorageLoop::Fill).calls(16, ids(claimed).map(conclude)),
        case("private.declareDispute", "", StorageLoop::Overwrite).calls(16, (1..=count as u64).map(dispute)),
        case("private.expire", "most open triggers", StorageLoop::Load)
            .calls(1, vec![encoded(&abi::expireCall { stream: held }); 8])
            .reverts(),
    ])
}
