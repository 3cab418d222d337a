//! Tests of the series builder. Each reading is written as `(time, value, flags)`.
#![allow(clippy::arithmetic_side_effects)]
use super::*;
use alloy_primitives::{I256, U256, uint};
use pervade_semantics::ValueKind;

const GAP: u8 = Reading::AFTER_GAP;
const SIGNED: Provenance = Provenance { mapping: B256::repeat_byte(1), trust: 3, key: Some(B256::repeat_byte(2)) };
const WINDOW: Window = Window { start: 100, end: 200, margin: 50 };

fn message(sequence: u64, time: u64, value: i128) -> Message {
    let time_ms = time * 1_000;
    let samples = [Sample { time_ms, time_source: TimeSource::Message, value: Some(value) }].into();
    Message { provenance: SIGNED, sequence: Some(sequence), time_ms, uses_arrival: false, samples }
}

fn device(messages: impl IntoIterator<Item = Message>) -> Segment {
    Segment { required: SIGNED, messages: messages.into_iter().collect(), ..Segment::default() }
}

fn rows(segments: &[Segment]) -> Vec<(u64, i128, u8)> {
    build(segments, WINDOW, Rules::V3).readings.iter().map(|it| (it.time, it.value, it.flags)).collect()
}

fn reasons(segments: &[Segment]) -> Vec<(u64, Reason)> {
    build(segments, WINDOW, Rules::V3).left_out.iter().map(|it| (it.time_ms / 1_000, it.reason)).collect()
}

fn flags(sequences: &[u64]) -> Vec<u8> {
    let messages = sequences.iter().zip(101..).map(|(sequence, time)| message(*sequence, time, 5));
    rows(&[device(messages)]).into_iter().map(|(_, _, flags)| flags).collect()
}

#[test]
fn words_have_the_specified_layout() {
    let word = Reading { time: 0x12_3456_789a, value: -2, flags: 9 }.word();
    assert_eq!(word, uint!(0xfffffffffffffffffffffffffffffffe_00000000000000000000_123456789a_09_U256));
    assert_eq!(text("").cast_unsigned(), 0xc5d2_4601_86f7_233c_927e_7db2_dcc7_03c0);
    let north_west = I256::from_raw(U256::from_limbs([u64::MAX, u64::MAX, 3, 0]));
    assert_eq!(value_of(ValueKind::Position, north_west, &[]), Some(0x3_ffff_ffff_ffff_ffff));
    let greatest = I256::unchecked_from(i128::MAX);
    assert_eq!(value_of(ValueKind::Number, greatest, &[]), Some(i128::MAX));
    assert_eq!(value_of(ValueKind::Number, greatest + I256::ONE, &[]), None);
}

#[test]
fn a_missing_number_or_a_reboot_is_a_gap() {
    assert_eq!(flags(&[0, 1, 3, 4]), [0, 0, GAP, 0]);
    assert_eq!(flags(&[1, 2]), [GAP, 0]);
    assert_eq!(flags(&[(1 << 32) - 1, 1 << 32, (1 << 32) + 1]), [GAP, GAP, 0]);
}

#[test]
fn numbers_from_before_a_restart_fill_no_gap_after_it() {
    assert_eq!(flags(&[0, 1, 2, 0, 2, 3]), [0, 0, 0, GAP, GAP, 0]);
}

#[test]
fn a_message_about_something_else_is_no_gap_unless_another_key_signed_it() {
    let other = |sequence, time, key| Message {
        provenance: Provenance { mapping: B256::ZERO, key, ..SIGNED },
        samples: Samples::new(),
        ..message(sequence, time, 0)
    };
    for (key, flags) in [(SIGNED.key, 0), (Some(B256::ZERO), GAP)] {
        let messages = [other(6, 90, key), message(7, 110, 1), other(8, 120, key), message(9, 130, 2)];
        assert_eq!(rows(&[device(messages)]), [(110, 1, flags), (130, 2, flags)]);
    }
}

#[test]
fn each_reading_that_is_left_out_has_a_reason_and_leaves_a_gap() {
    let faults: [(fn(&mut Message), Reason); 6] = [
        (|it| it.provenance.mapping = B256::ZERO, Reason::OtherMapping),
        (|it| it.provenance.key = None, Reason::OtherKey),
        (|it| it.provenance.trust = 2, Reason::LowTrust),
        (|it| it.samples[0].time_source = TimeSource::Fallback, Reason::SubstituteTime),
        (|it| it.uses_arrival = true, Reason::UnsignedTime),
        (|it| it.samples[0].value = None, Reason::ValueTooLarge),
    ];
    for (spoil, reason) in faults {
        let mut source = [device([message(0, 110, 1), message(1, 120, 2), message(2, 130, 3)])];
        spoil(&mut source[0].messages[1]);
        assert_eq!(rows(&source), [(110, 1, 0), (130, 3, GAP)], "{reason}");
        assert_eq!(reasons(&source), [(120, reason)]);
    }
}

#[test]
fn replays_count_once_and_conflicts_are_marked_in_any_order() {
    let mut source = [device([message(0, 110, 1), message(0, 110, 1), message(1, 120, 9), message(2, 120, 2)])];
    for _ in 0..4 {
        assert_eq!(rows(&source), [(110, 1, 0), (120, 2, Reading::CONFLICT), (120, 9, Reading::CONFLICT)]);
        assert_eq!(reasons(&source), [(110, Reason::Duplicate)]);
        source[0].messages.rotate_left(1);
    }
}

#[test]
fn unsigned_responses_and_prices_that_are_published_later_count_at_their_own_times() {
    let response = Message { sequence: None, ..message(0, 110, 1) };
    let price = |time_ms| Sample { time_ms, time_source: TimeSource::Payload, value: Some(7) };
    let prices = Message { time_ms: 900_000, samples: vec![price(150_000), price(251_000)].into(), ..response.clone() };
    let source = Segment { required: Provenance { key: None, trust: 1, ..SIGNED }, ..device([prices, response]) };
    assert_eq!(rows(&[source]), [(110, 1, Reading::GATEWAY_TIME), (150, 7, 0)]);
}

#[test]
fn four_neighbors_within_the_margin_count() {
    let source = [device((1..40).map(|index| message(index, index * 10, 0)))];
    for (margin, first, last, after) in [(90, 70, 240, 4), (20, 80, 220, 2), (19, 90, 210, 1), (0, 100, 200, 0)] {
        let series = build(&source, Window { margin, ..WINDOW }, Rules::V3);
        assert!(series.readings.iter().map(|it| it.time).eq((first..=last).step_by(10)), "{margin}");
        assert_eq!(series.neighbors_after, after);
    }
}

#[test]
fn a_new_key_counts_only_if_it_is_declared() {
    let new = Provenance { key: Some(B256::ZERO), ..SIGNED };
    let old = device([message(0, 110, 1), Message { provenance: new, ..message(0, 160, 2) }, message(1, 170, 3)]);
    let source = [old.clone(), Segment { from: 150, required: new, ..old }];
    assert_eq!(reasons(&source[..1]), [(160, Reason::OtherKey)]);
    assert_eq!(rows(&source), [(110, 1, 0), (160, 2, GAP)]);
    assert_eq!(reasons(&source), [(170, Reason::OtherKey)]);
}

#[test]
fn an_exchange_inserts_the_values_of_both_meters() {
    let exchange = Some(Exchange { last: 514, first: 3 });
    let new = Segment { from: 150, exchange, ..device([message(0, 160, 9)]) };
    let source = [device([message(0, 140, 510), message(1, 150, 513)]), new];
    assert_eq!(rows(&source), [(140, 510, 0), (150, 514, GAP), (150, 3, Reading::NEW_DEVICE), (160, 9, 0)]);
    assert_eq!(reasons(&source), [(150, Reason::OutOfService)]);
}
