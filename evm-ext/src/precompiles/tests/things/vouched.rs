//! Things that sign nothing: who may have their names, and whose word counts for what they say.
use super::{CONTRACT, Device, OTHER, OWNER, RELAYER, harness, mapped::define, refusal, send, trigger, triggers::due};
use crate::precompiles::harness::{Harness, START};
use alloy_primitives::{Address, B256, Bytes, I256, U256, keccak256};
use alloy_sol_types::{SolEvent, SolValue};
use pervade_chainspec::params::{SAME_MESSAGE_SECONDS, SEMANTICS_ADDRESS};
use pervade_contracts::{
    ISemantics,
    IThings::{self, KeyType, TriggerKind, Voucher},
    OFFLINE_MAPPING,
};

const NOW_MS: u64 = START * 1_000;
pub(super) const GATEWAYS: [Address; 4] =
    [RELAYER, Address::repeat_byte(0xd2), Address::repeat_byte(0xd3), Address::repeat_byte(0xd4)];

fn without_key(id: &str) -> IThings::registerCall {
    let device = Device { id: id.to_owned(), signer: Device::new(1).signer };
    IThings::registerCall {
        keyType: KeyType::None,
        key: Bytes::new(),
        possession: Bytes::new(),
        ..device.registration(OWNER)
    }
}

/// A sensor without a key, that these gateways serve.
fn sensor(harness: &mut Harness, gateways: &[Address], least: Voucher) -> B256 {
    let thing = send(harness, OWNER, &without_key("urn:example:cellar")).unwrap();
    send(harness, OWNER, &IThings::assignGatewaysCall { thing, gateways: gateways.to_vec() }).unwrap();
    send(harness, OWNER, &IThings::setVoucherCall { thing, least }).unwrap();
    thing
}

pub(super) fn message(thing: B256, mapping: B256, payload: &str) -> IThings::Message {
    IThings::Message {
        thing,
        sequence: 9,
        observedAtMs: NOW_MS - 1_000,
        mappingId: mapping,
        payload: payload.as_bytes().to_vec().into(),
        signature: Bytes::new(),
    }
}

/// What `publishBatch` says of a message that a gateway vouches for, and who has vouched for it if it counts.
pub(super) fn vouch(harness: &mut Harness, gateway: Address, message: &IThings::Message) -> (u16, Option<Voucher>) {
    let codes = send(harness, gateway, &IThings::publishBatchCall { messages: vec![message.clone()] }).unwrap();
    let events = harness.logs.iter().filter_map(|log| IThings::Vouched::decode_log(log).ok());
    let counted = events.map(|event| event.voucher).find(|voucher| *voucher != Voucher::None);
    (codes[0], counted)
}

fn latest(harness: &mut Harness, thing: B256, model: B256) -> Option<(i64, u64, u8)> {
    let property = keccak256("urn:temperature");
    let call = ISemantics::latestCall { source: thing, subject: thing, model, property };
    let latest = harness.send(OWNER, SEMANTICS_ADDRESS, U256::ZERO, &call).ok()?;
    let call = ISemantics::voucherOfCall { source: thing, subject: thing, model, property };
    let voucher = harness.send(OWNER, SEMANTICS_ADDRESS, U256::ZERO, &call).unwrap();
    Some((latest.number.as_i64(), latest.timeMs, voucher as u8))
}

const PROGRAM: &str = r#"{"observations": [{"property": "urn:temperature", "value": "$.t", "unit": "Cel"}]}"#;

#[test]
fn a_name_without_a_key_stands_below_the_account_that_registers_it() {
    let mut harness = harness();
    let call = without_key("urn:example:cellar");
    let thing = send(&mut harness, OWNER, &call).unwrap();
    assert_eq!(thing, keccak256((OWNER, "urn:example:cellar".to_owned()).abi_encode_params()));
    let others = send(&mut harness, OTHER, &call).unwrap();
    assert_ne!(others, thing);
    let found = send(&mut harness, OTHER, &IThings::thingOfCall { thing }).unwrap();
    assert_eq!((found.id.as_str(), found.owner, found.keyType), ("urn:example:cellar", OWNER, KeyType::None));
    // Nobody but the last owner has it again.
    send(&mut harness, OWNER, &IThings::transferThingCall { thing, owner: OTHER }).unwrap();
    send(&mut harness, OTHER, &IThings::retireCall { thing }).unwrap();
    assert!(refusal(&mut harness, OWNER, &call).is(&IThings::NotAuthorized { caller: OWNER }));
    for wrong in [
        IThings::registerCall { key: Device::new(1).key(), ..without_key("urn:x:1") },
        IThings::registerCall { possession: vec![1; 65].into(), ..without_key("urn:x:1") },
    ] {
        assert!(refusal(&mut harness, OWNER, &wrong).is(&IThings::InvalidProof {}));
    }
}

#[test]
fn a_retired_thing_without_a_key_comes_back_to_its_last_owner_by_its_name() {
    let mut harness = harness();
    let thing = send(&mut harness, OWNER, &without_key("urn:example:cellar")).unwrap();
    let named = |id: &str, name: B256| IThings::registerCall { possession: name.into(), ..without_key(id) };
    let again = named("urn:example:cellar", thing);
    send(&mut harness, OWNER, &IThings::transferThingCall { thing, owner: OTHER }).unwrap();
    assert!(refusal(&mut harness, OTHER, &again).is(&IThings::NotAuthorized { caller: OTHER }), "not retired");
    send(&mut harness, OTHER, &IThings::retireCall { thing }).unwrap();
    for stranger in [OWNER, RELAYER] {
        assert!(refusal(&mut harness, stranger, &again).is(&IThings::NotAuthorized { caller: stranger }));
    }
    // Neither another id under this name, nor a name that nobody had yet, as the one of an id with a key.
    for wrong in [named("urn:example:attic", thing), named("urn:example:attic", keccak256("urn:example:attic"))] {
        assert!(refusal(&mut harness, OTHER, &wrong).is(&IThings::InvalidProof {}));
    }
    assert_eq!(send(&mut harness, OTHER, &again).unwrap(), thing);
    let found = send(&mut harness, OWNER, &IThings::thingOfCall { thing }).unwrap();
    assert_eq!((found.id.as_str(), found.owner, found.generation), ("urn:example:cellar", OTHER, 2));
}

#[test]
fn nobody_speaks_for_a_thing_that_did_not_name_them() {
    let mut harness = harness();
    let thing = sensor(&mut harness, &[RELAYER], Voucher::None);
    let said = message(thing, B256::ZERO, "21.5");
    assert_eq!(vouch(&mut harness, RELAYER, &said), (4, None), "the owner lets nobody vouch");
    send(&mut harness, OWNER, &IThings::setVoucherCall { thing, least: Voucher::Thing }).unwrap();
    assert_eq!(vouch(&mut harness, RELAYER, &said), (4, None));
    send(&mut harness, OWNER, &IThings::setVoucherCall { thing, least: Voucher::Gateway }).unwrap();
    assert_eq!(vouch(&mut harness, OWNER, &said), (4, None), "no gateway of it");
    assert_eq!(vouch(&mut harness, RELAYER, &said), (0, Some(Voucher::Gateway)));
    let signed = IThings::Message { signature: vec![1; 65].into(), ..said };
    assert_eq!(vouch(&mut harness, RELAYER, &signed), (4, None), "it has no key");
    let call = IThings::setVoucherCall { thing, least: Voucher::None };
    assert!(refusal(&mut harness, RELAYER, &call).is(&IThings::NotAuthorized { caller: RELAYER }));
}

#[test]
fn one_gateways_word_becomes_the_things_latest_and_says_whose_it_is() {
    let mut harness = harness();
    let (model, mapping) = define(&mut harness, PROGRAM);
    let thing = sensor(&mut harness, &[RELAYER], Voucher::Gateway);
    assert_eq!(vouch(&mut harness, RELAYER, &message(thing, mapping, r#"{"t": 21.5}"#)), (0, Some(Voucher::Gateway)));
    assert_eq!(latest(&mut harness, thing, model), Some((215, NOW_MS - 1_000, Voucher::Gateway as u8)));
    assert_eq!(
        vouch(&mut harness, RELAYER, &message(thing, mapping, r#"{"t": 2"#)),
        (5, None),
        "not what the mapping reads"
    );
    // The same value once more is a new message.
    let later = IThings::Message { observedAtMs: NOW_MS, ..message(thing, mapping, r#"{"t": 21.5}"#) };
    assert_eq!(vouch(&mut harness, RELAYER, &later), (0, Some(Voucher::Gateway)));
    assert_eq!(latest(&mut harness, thing, model), Some((215, NOW_MS, Voucher::Gateway as u8)));
}

#[test]
fn where_two_thirds_are_asked_for_a_lying_gateway_of_four_changes_nothing() {
    let mut harness = harness();
    let (model, mapping) = define(&mut harness, PROGRAM);
    let thing = sensor(&mut harness, &GATEWAYS, Voucher::Gateways);
    let lie = message(thing, mapping, r#"{"t": 99}"#);
    assert_eq!(vouch(&mut harness, GATEWAYS[3], &lie), (0, None));
    assert_eq!(vouch(&mut harness, GATEWAYS[3], &lie), (0, None));
    assert_eq!(vouch(&mut harness, GATEWAYS[3], &lie), (0, None));
    assert_eq!(latest(&mut harness, thing, model), None);
    // Nor does its time count.
    let truth = message(thing, mapping, r#"{"t": 20}"#);
    let ahead = IThings::Message { observedAtMs: NOW_MS + 30_000, ..truth.clone() };
    assert_eq!(vouch(&mut harness, GATEWAYS[3], &ahead), (0, None));
    assert_eq!(vouch(&mut harness, GATEWAYS[0], &truth), (0, None));
    assert_eq!(vouch(&mut harness, GATEWAYS[1], &truth), (0, Some(Voucher::Gateways)));
    assert_eq!(vouch(&mut harness, GATEWAYS[2], &truth), (0, None), "late");
    assert_eq!(latest(&mut harness, thing, model), Some((200, NOW_MS, Voucher::Gateways as u8)));
}

#[test]
fn what_two_gateways_bring_counts_once_and_after_a_while_anew() {
    let mut harness = harness();
    let thing = sensor(&mut harness, &GATEWAYS, Voucher::Gateway);
    let said = message(thing, B256::ZERO, "open");
    assert_eq!(vouch(&mut harness, GATEWAYS[0], &said), (0, Some(Voucher::Gateway)));
    assert_eq!(vouch(&mut harness, GATEWAYS[1], &said), (0, None));
    harness.next_block(SAME_MESSAGE_SECONDS + 1);
    assert_eq!(vouch(&mut harness, GATEWAYS[1], &said), (0, Some(Voucher::Gateway)));
}

#[test]
fn a_trigger_that_wants_a_stronger_word_sleeps_through_weaker_ones() {
    let (mut harness, device) = (harness(), Device::new(7));
    device.register(&mut harness);
    let thing = device.thing();
    let grant = IThings::grantCall { thing, consumer: CONTRACT, operations: 8, expiry: u64::MAX };
    send(&mut harness, OWNER, &grant).unwrap();
    send(&mut harness, OWNER, &IThings::assignGatewaysCall { thing, gateways: vec![RELAYER] }).unwrap();
    send(&mut harness, OWNER, &IThings::setVoucherCall { thing, least: Voucher::Gateway }).unwrap();
    let on_message = IThings::Trigger { thing, property: B256::ZERO, ..trigger(TriggerKind::Published) };
    let any = send(&mut harness, CONTRACT, &IThings::watchCall { trigger: on_message.clone() }).unwrap();
    let call = IThings::watchVouchedCall { trigger: on_message, least: Voucher::Thing };
    let strict = send(&mut harness, CONTRACT, &call).unwrap();
    let least = send(&mut harness, OTHER, &IThings::leastVoucherOfCall { triggerId: strict }).unwrap();
    assert_eq!(least, Voucher::Thing);
    vouch(&mut harness, RELAYER, &message(thing, B256::ZERO, "open"));
    assert_eq!(due(&mut harness), [any.to::<u64>()]);
    let signed = device.message(1, 1, NOW_MS, b"open");
    send(&mut harness, RELAYER, &IThings::publishCall { message: signed }).unwrap();
    assert_eq!(due(&mut harness), [any.to::<u64>(), strict.to::<u64>()]);
}

#[test]
fn a_reading_from_a_threshold_on_is_an_alarm_without_any_signature() {
    let mut harness = harness();
    let (model, mapping) = define(&mut harness, PROGRAM);
    let thing = sensor(&mut harness, &[RELAYER], Voucher::Gateway);
    let grant = IThings::grantCall { thing, consumer: CONTRACT, operations: 8, expiry: u64::MAX };
    send(&mut harness, OWNER, &grant).unwrap();
    let above = IThings::Trigger {
        thing,
        model,
        property: keccak256("urn:temperature"),
        threshold: I256::try_from(30).unwrap(),
        ..trigger(TriggerKind::Threshold)
    };
    send(&mut harness, CONTRACT, &IThings::watchCall { trigger: above }).unwrap();
    vouch(&mut harness, RELAYER, &message(thing, mapping, r#"{"t": 29}"#));
    assert_eq!(due(&mut harness), Vec::<u64>::new());
    vouch(&mut harness, RELAYER, &message(thing, mapping, r#"{"t": 31}"#));
    assert_eq!(due(&mut harness), [1]);
    // One time above the limit is one alarm, in whichever order its values come.
    for (degrees, after_ms, alarms) in [(20, -1, 0), (32, 1, 0), (20, 3, 0), (33, 2, 0), (20, 5, 0), (34, 4, 1)] {
        let mut said = message(thing, mapping, &format!(r#"{{"t": {degrees}}}"#));
        said.observedAtMs = said.observedAtMs.strict_add_signed(after_ms);
        vouch(&mut harness, RELAYER, &said);
        assert_eq!(due(&mut harness).len(), alarms, "{degrees} after {after_ms} ms");
    }
}

#[test]
fn each_message_counts_once_and_the_last_is_the_latest_whatever_a_liar_says_and_whoever_is_late() {
    for seed in 0..40u64 {
        let mut harness = harness();
        let (model, mapping) = define(&mut harness, PROGRAM);
        let thing = sensor(&mut harness, &GATEWAYS, Voucher::Gateways);
        let mut random = (0u64..).map(|step| usize::from(keccak256((seed, step).abi_encode())[0]));
        let mut below = |limit: usize| random.next().unwrap() % limit;
        // Several bursts, so that the floor rises and old entries are freed.
        for _ in 0..4 {
            let mut said: Vec<usize> = (0..8).map(|_| below(3)).collect();
            let (mut next, mut counted) = ([0; 3], Vec::new());
            while next != [said.len(); 3] {
                let gateway = below(4);
                let degrees = match next.get_mut(gateway) {
                    Some(place) if *place == said.len() => continue,
                    Some(place) => said[std::mem::replace(place, *place + 1)],
                    None => below(4),
                };
                let message = message(thing, mapping, &format!(r#"{{"t": {degrees}}}"#));
                counted.extend(vouch(&mut harness, GATEWAYS[gateway], &message).1.map(|_| degrees));
                harness.next_block(below(2) as u64);
            }
            assert_eq!(latest(&mut harness, thing, model).unwrap().0, said[7] as i64 * 10, "seed {seed}");
            said.sort_unstable();
            counted.sort_unstable();
            assert_eq!(counted, said, "seed {seed}");
            harness.next_block(below(90) as u64);
        }
    }
}

#[test]
fn a_liar_who_completes_later_messages_first_brings_no_old_value_and_no_death_back() {
    let mut harness = harness();
    let (model, mapping) = define(&mut harness, PROGRAM);
    let thing = sensor(&mut harness, &GATEWAYS, Voucher::Gateways);
    let said = [(mapping, r#"{"t": 11}"#), (OFFLINE_MAPPING, ""), (mapping, r#"{"t": 22}"#), (B256::ZERO, "open")];
    for (place, first) in [(0, 0), (1, 0), (3, 2), (2, 0)] {
        for (mapping, payload) in &said[first..] {
            vouch(&mut harness, GATEWAYS[place], &message(thing, *mapping, payload));
            harness.next_block(2);
        }
    }
    assert_eq!(latest(&mut harness, thing, model).unwrap().0, 220);
    assert!(!send(&mut harness, OTHER, &IThings::isOfflineCall { thing }).unwrap());
}

#[test]
fn votes_that_did_not_suffice_end_after_a_minute() {
    for (pause, counts) in [(SAME_MESSAGE_SECONDS, true), (SAME_MESSAGE_SECONDS + 1, false)] {
        let mut harness = harness();
        let open = message(sensor(&mut harness, &GATEWAYS, Voucher::Gateways), B256::ZERO, "open");
        vouch(&mut harness, GATEWAYS[0], &open);
        vouch(&mut harness, GATEWAYS[1], &open);
        harness.next_block(pause);
        assert_eq!(vouch(&mut harness, GATEWAYS[3], &open).1.is_some(), counts);
    }
}

#[test]
fn a_gateway_that_has_missed_messages_counts_again_after_a_minute() {
    for (pause, counts) in [(SAME_MESSAGE_SECONDS, false), (SAME_MESSAGE_SECONDS + 1, true)] {
        let mut harness = harness();
        let open = message(sensor(&mut harness, &GATEWAYS, Voucher::Gateways), B256::ZERO, "open");
        for place in [0, 1, 2, 0, 1, 2] {
            vouch(&mut harness, GATEWAYS[place], &open);
        }
        harness.next_block(pause);
        let counted = [0, 1, 3].map(|place| vouch(&mut harness, GATEWAYS[place], &open).1.is_some());
        assert_eq!(counted, [false, false, counts]);
    }
}

#[test]
fn a_thing_is_offline_from_its_death_until_its_next_message() {
    let mut harness = harness();
    let thing = sensor(&mut harness, &[RELAYER], Voucher::Gateway);
    for (gateway, mapping, is_offline) in
        [(OTHER, OFFLINE_MAPPING, false), (RELAYER, OFFLINE_MAPPING, true), (RELAYER, B256::ZERO, false)]
    {
        vouch(&mut harness, gateway, &message(thing, mapping, ""));
        assert_eq!(send(&mut harness, OTHER, &IThings::isOfflineCall { thing }).unwrap(), is_offline);
    }
}

#[test]
fn a_value_from_the_future_is_left_out_and_the_others_count() {
    let mut harness = harness();
    let program = r#"{"observations": [{"property": "urn:temperature", "value": "$.t", "unit": "Cel"},
        {"property": "urn:temperature", "value": "$.next", "unit": "Cel", "time": {"path": "$.at", "format": "iso8601"}}]}"#;
    let (model, mapping) = define(&mut harness, program);
    let thing = sensor(&mut harness, &[RELAYER], Voucher::Gateway);
    vouch(&mut harness, RELAYER, &message(thing, mapping, r#"{"t": 20, "next": 30, "at": "2099-01-01T00:00:00Z"}"#));
    assert_eq!(harness.logs.iter().filter(|log| ISemantics::LeftOut::decode_log(log).is_ok()).count(), 1);
    assert_eq!(latest(&mut harness, thing, model).unwrap().0, 200);
}
