//! Real trackers and loggers on a trip to Berlin, with a reading every five minutes. Amounts are in cents.
//!
//! The freight is 2,000.00 for 2 to 8 °C within six hours. Ten minutes are free, and a further hour costs 600.00.
use crate::support::{Agreement, START, message, paid_by_default, total};
use pervade_billing::Terms;
use pervade_readings::series::{Message, position, text};
use pervade_terms::Delivery;
use serde_json::{Value, json};
use std::ops::RangeInclusive;

const FREIGHT: i128 = 200_000;
const PAID: (i128, i128) = (FREIGHT, 0);
/// Two warm hours cost 110 minutes, and 500.00 for the mean temperature.
const SPOILED: (i128, i128) = (40_000, 0);
/// The readings of six hours, and four more.
const READINGS: RangeInclusive<i64> = 0..=76;

fn agreement(parameters: Value) -> Agreement {
    Agreement::example("cold-chain", |file| {
        file["period"] = json!("6h");
        file["parameters"]["allowedSeconds"] = json!("10m");
        file["parameters"]["penaltyPerHour"] = json!("600.00");
        file["parameters"].as_object_mut().unwrap().extend(parameters.as_object().unwrap().clone());
    })
}

/// Returns the position some steps of 0.06 degrees east of the destination. A step is 4 km, or five minutes at 49 km/h.
fn east(steps: i64) -> Option<i128> {
    Some(position(525_200_000, 134_050_000 + 600_000 * steps))
}

/// Returns the positions of a truck that arrives with a reading, and stays.
fn arriving(arrival: i64) -> impl Fn(i64) -> Option<i128> {
    move |n| east((n - arrival).min(0))
}

fn cold(_: i64) -> Option<i128> {
    Some(500)
}

/// Returns 5 °C, but other degrees in some readings.
fn spell(readings: RangeInclusive<i64>, degrees: i128) -> impl Fn(i64) -> Option<i128> {
    move |n| Some(if readings.contains(&n) { 100 * degrees } else { 500 })
}

fn messages(value: impl Fn(i64) -> Option<i128>) -> Vec<Message> {
    READINGS.filter_map(|n| Some(message(n as u64, START + 300 * n as u64, value(n)?))).collect()
}

fn pay(track: impl Fn(i64) -> Option<i128>, probe: impl Fn(i64) -> Option<i128>) -> (i128, i128) {
    agreement(json!({})).pay(&[messages(track), messages(probe)])
}

/// Returns the pay if the messages with some numbers are lost.
fn pay_without(
    agreement: &Agreement,
    is_lost: impl Fn(i64) -> bool,
    track: impl Fn(i64) -> Option<i128>,
    probe: impl Fn(i64) -> Option<i128>,
) -> (i128, i128) {
    agreement.pay(&[messages(|n| track(n).filter(|_| !is_lost(n))), messages(|n| probe(n).filter(|_| !is_lost(n)))])
}

/// Returns the range of the bill, and what is paid if nobody rules.
fn outcome(agreement: &Agreement, sources: &[Vec<Message>]) -> (RangeInclusive<i128>, i128) {
    let bills = agreement.bills(sources);
    (bills[0].bill.amount.least..=bills[0].bill.amount.most, paid_by_default(&bills))
}

/// Returns the messages of a device that sends nothing, and so skips no number, where it has no value.
fn asleep(value: impl Fn(i64) -> Option<i128>) -> Vec<Message> {
    messages(value).into_iter().zip(0..).map(|(it, number)| Message { sequence: Some(number), ..it }).collect()
}

fn except(readings: RangeInclusive<i64>, value: impl Fn(i64) -> Option<i128>) -> impl Fn(i64) -> Option<i128> {
    move |n| value(n).filter(|_| !readings.contains(&n))
}

/// Returns the parameters of an offer that takes a silence for a stop.
fn sleeping() -> Value {
    json!({"sleepMeters": "7500"})
}

/// Returns the same positions with the noise of a tracker that has a new fix for each reading, which is up to 2 m.
fn fresh(track: impl Fn(i64) -> Option<i128>) -> impl Fn(i64) -> Option<i128> {
    move |n| track(n).map(|it| it + 100 * i128::from(n % 4))
}

/// Returns an agreement whose origin is 30 steps west of the destination.
fn from_origin(mut parameters: Value) -> Agreement {
    parameters["origin"] = json!({"latitude": "52.52", "longitude": "11.605"});
    agreement(parameters)
}

/// The truck stops at the origin from reading 10 to 20, and delivers with reading 50.
fn loading(n: i64) -> Option<i128> {
    east((n - 10).min(0) - 30 + (n - 20).clamp(0, 30))
}

/// The truck stops at the destination from reading 36 to 48, and drives on.
fn unloading(n: i64) -> Option<i128> {
    east((n - 36).min(0) + (n - 48).max(0))
}

#[test]
fn a_load_that_has_not_arrived_by_the_end_is_held_and_a_late_one_is_paid() {
    let trip = |arrival| [messages(arriving(arrival)), messages(cold)];
    let default = agreement(json!({}));
    assert_eq!(outcome(&default, &trip(72)), (FREIGHT..=FREIGHT, FREIGHT));
    // A load that arrives after the end is owed 1,800.00, and a lost one nothing.
    for arrival in [73, 500] {
        assert_eq!(outcome(&default, &trip(arrival)), (0..=180_000, 0));
        assert_eq!(default.bills(&trip(arrival))[0].bill.amount.estimate, 0);
    }
    // The load is due with reading 48.
    let lenient = agreement(json!({"lateSeconds": "2h"}));
    assert_eq!([48, 49, 72, 73].map(|it| lenient.pay(&trip(it))), [PAID, (180_000, 0), (180_000, 0), (0, 180_000)]);
    // The last fix outside is 3,860 m away, which takes 111 seconds. The phase of the reports makes no one late.
    let pay = |seconds: u64| agreement(json!({"lateSeconds": format!("{}s", 7_200 - seconds)})).pay(&trip(49));
    assert_eq!([111, 110].map(pay), [PAID, (180_000, 0)]);
}

#[test]
fn a_tracker_that_sleeps_as_soon_as_it_parks_proves_the_delivery_if_the_offer_allows() {
    let lenient = agreement(sleeping());
    let emptied = || spell(38..=76, 18);
    let track = || except(37..=48, unloading);
    let zeros = messages(|n| track()(n).or(Some(position(0, 0))));
    for sources in [
        [messages(unloading), messages(emptied())],
        [asleep(track()), messages(emptied())],
        [asleep(track()), asleep(except(37..=48, emptied()))],
        [zeros, messages(emptied())],
    ] {
        assert_eq!(lenient.pay(&sources), PAID);
    }
    let is_assumed = |track| {
        let bill = lenient.bills(&[track, messages(cold)]).remove(0).bill;
        (bill.lines.iter().any(|it| it.label == "Delivery assumed from a silence"), bill.completed_at.is_some())
    };
    assert_eq!([asleep(track()), messages(fresh(unloading))].map(is_assumed), [(true, false), (false, true)]);

    // The truck may only have driven past if messages are lost, or if it wakes far away or never.
    let default = agreement(json!({}));
    for (agreement, track) in [
        (&lenient, messages(track())),
        (&lenient, asleep(except(37..=49, unloading))),
        (&lenient, asleep(except(37..=76, unloading))),
        (&default, asleep(track())),
    ] {
        assert_eq!(outcome(agreement, &[track, messages(emptied())]), (0..=FREIGHT, 0));
    }
}

#[test]
fn driving_through_as_an_outage_begins_is_no_delivery() {
    // The truck passes with reading 12, and stops 4 km further on. It delivers with reading 60, or never.
    let track = |delivery: i64| move |n: i64| east(if n < delivery { (n - 12).min(1) } else { 0 });
    let outages = |delivery| {
        let zeros = messages(|n| except(13..=20, track(delivery))(n).or(Some(position(0, 0))));
        [asleep(except(13..=20, track(delivery))), zeros]
    };
    let warm = || messages(spell(24..=47, 12));
    let default = agreement(json!({}));
    assert_eq!(default.pay(&[messages(track(60)), warm()]), SPOILED);
    for track in outages(60) {
        for agreement in [&default, &agreement(sleeping())] {
            assert_eq!(outcome(agreement, &[track.clone(), warm()]), (SPOILED.0..=FREIGHT, SPOILED.0));
        }
    }
    for track in outages(500) {
        assert_eq!(outcome(&default, &[track, warm()]), (0..=FREIGHT, 0));
    }
    // The review shows that an offer which takes a silence for a stop can lose all of it.
    assert_eq!(agreement(sleeping()).most_hidden, FREIGHT);
}

#[test]
fn a_silence_must_outlast_a_stay_by_one_step() {
    let pay = |last: i64| {
        let track = asleep(except(37..=last, move |n| east((n - 36).min(0) + (n - last).max(0))));
        agreement(sleeping()).pay(&[track, messages(cold)])
    };
    assert_eq!([38, 39].map(pay), [(0, FREIGHT), PAID]);
}

#[test]
fn a_silent_stop_at_the_origin_proves_the_pickup_if_the_offer_allows() {
    let lenient = from_origin(sleeping());
    let empty = || spell(0..=18, 20);
    let zeros = messages(|n| except(10..=20, loading)(n).or(Some(position(0, 0))));
    // The tracker sleeps after its first fix there, or has none. The last truck waits under the roof from the start.
    for track in
        [asleep(except(11..=20, loading)), asleep(except(10..=20, loading)), zeros, asleep(except(0..=20, loading))]
    {
        assert_eq!(lenient.pay(&[track.clone(), messages(empty())]), PAID);
        assert_eq!(lenient.pay(&[track.clone(), asleep(except(11..=20, empty()))]), PAID);
        assert_eq!(lenient.pay(&[track.clone(), messages(spell(22..=27, 12))]), (FREIGHT - 20_000, 0));
        assert_eq!(from_origin(json!({})).pay(&[track, messages(cold)]), (0, FREIGHT));
    }
    // A silence that begins 8 km away proves nothing.
    assert_eq!(lenient.pay(&[asleep(except(9..=20, loading)), messages(cold)]), (0, FREIGHT));
}

#[test]
fn one_fix_at_the_origin_and_time_for_a_stop_leave_the_pickup_open() {
    // Under the roof, the tracker repeats its first fix. It has the next one 20 km down the road.
    let stuck = messages(|n| loading(if (10..=24).contains(&n) { 10 } else { n }));
    let default = from_origin(json!({}));
    assert_eq!(outcome(&default, &[stuck, messages(cold)]), (0..=FREIGHT, 0));
    // This truck drives through the origin, and loses its fixes elsewhere.
    assert_eq!(default.pay(&[messages(except(30..=35, arriving(50))), messages(cold)]).0, 0);
    // This one is first seen 200 km from the origin, after 50 minutes.
    let beyond = except(0..=9, |n| east((30 - n).max(0)));
    assert_eq!(outcome(&default, &[messages(beyond), messages(cold)]).1, 0);
}

#[test]
fn a_truck_that_stands_at_a_destination_near_the_origin_has_picked_up_nothing() {
    let local = agreement(json!({"origin": {"latitude": "52.52", "longitude": "13.345"}, "sleepMeters": "7500"}));
    // The tracker sleeps at first, or is switched on late.
    for last_silent in [20, 0] {
        let standing = asleep(except(0..=last_silent, |_| east(0)));
        assert_eq!(outcome(&local, &[standing, messages(cold)]), (0..=FREIGHT, 0));
    }
    let driving = asleep(except(1..=20, |n| east(if n <= 21 { -1 } else { 0 })));
    assert_eq!(local.pay(&[driving, messages(cold)]), PAID);
}

#[test]
fn a_position_that_sticks_just_outside_can_hide_a_stop() {
    // The tracker repeats its last fix before the dock, and has the next one behind it.
    let before_origin = |n| loading(if (10..=20).contains(&n) { 9 } else { n });
    let before_destination = |n| unloading(if (36..=48).contains(&n) { 35 } else { n });
    let open = (0..=FREIGHT, 0);
    assert_eq!(outcome(&from_origin(json!({})), &[messages(before_origin), messages(cold)]), open);
    assert_eq!(outcome(&agreement(json!({})), &[messages(before_destination), messages(spell(38..=76, 18))]), open);
    // This truck drives past without a halt.
    assert_eq!(pay(|n| east(n - 36), spell(38..=76, 18)), (0, 0));
}

#[test]
fn a_rest_near_the_origin_does_not_postpone_the_pickup() {
    // The loaded truck sleeps 4 km away from reading 21 to 33, and its load freezes there.
    let resting = |n: i64| loading(if n <= 21 { n } else { (n - 12).max(21) });
    let trip = |track| from_origin(sleeping()).pay(&[track, messages(spell(24..=30, -5))]);
    assert_eq!(trip(messages(resting)), (0, 0));
    assert_eq!(trip(asleep(except(22..=32, resting))), (0, FREIGHT));
}

#[test]
fn a_gap_can_hide_a_second_stop_at_the_origin() {
    // The warm truck leaves after reading 5, returns from reading 13 to 20 or waits 8 km away, and then delivers.
    let track = |waits_at: i64| {
        move |n: i64| match n {
            6..=10 => east(-29),
            11..=22 => east(waits_at),
            _ => loading(n.max(10)),
        }
    };
    let returning = |n| if (13..=20).contains(&n) { east(-30) } else { track(-29)(n) };
    let warm = || messages(spell(6..=9, 9));
    let default = from_origin(json!({}));
    // Ten minutes are beyond the allowance.
    let open = (FREIGHT - 10_000..=FREIGHT, FREIGHT - 10_000);
    assert_eq!(outcome(&default, &[messages(returning), warm()]), open);
    let hidden = [messages(except(13..=20, returning)), warm()];
    assert_eq!(outcome(&default, &hidden), open);
    assert_eq!(default.bills(&hidden)[0].bill.amount.estimate, FREIGHT - 10_000, "a gap is no proof");
    assert_eq!(default.pay(&[messages(track(-29)), warm()]), (FREIGHT - 10_000, 0));
}

#[test]
fn a_gap_between_two_fixes_at_the_origin_can_hide_a_drive() {
    let parked = |n: i64| loading(n.max(10));
    let round = |n| if (6..=15).contains(&n) { east(-29) } else { parked(n) };
    let frozen = || messages(spell(7..=12, -5));
    let lenient = from_origin(sleeping());
    assert_eq!(outcome(&lenient, &[messages(round), frozen()]), (0..=FREIGHT, 0));
    assert_eq!(outcome(&lenient, &[messages(except(6..=15, round)), frozen()]), (0..=FREIGHT, 0));
    // The trailer is only too cold before its pickup, and the tracker reports, sleeps or loses one fix.
    for track in [messages(parked), asleep(except(6..=15, parked)), messages(except(6..=6, parked))] {
        assert_eq!(lenient.pay(&[track, frozen()]), PAID);
    }
}

#[test]
fn terms_declare_every_value_that_can_complete_their_bill() {
    let of = |it: &Agreement| Delivery::of(&it.terms, &it.item.parameters);
    let default = agreement(json!({}));
    let area = of(&default).unwrap();
    // The fence has a radius of 200 m, which is 0.00180 degrees to the north and 0.00296 to the east.
    let outcomes = [(17_900, 0), (18_500, 0), (0, 29_000), (0, 30_500)].map(|(north, east)| {
        let parked = position(525_200_000 + north, 134_050_000 + east);
        let track = messages(|n| if n <= 37 { unloading(n) } else { (n == 38).then_some(parked) });
        (default.bills(&[track, messages(cold)])[0].bill.completed_at.is_some(), area.may_be(parked))
    });
    assert_eq!(outcomes, [(true, true), (false, false), (true, true), (false, false)]);

    let date_line = agreement(json!({"destination": {"latitude": "80", "longitude": "180"}}));
    assert!(of(&date_line).unwrap().may_be(position(800_000_000, -1_799_950_000)));
    assert_eq!(of(&agreement(json!({"handover": "load 7"}))), Some(Delivery::Value(text("load 7"))));
    assert_eq!(of(&Agreement::example("availability", |_| ())), None);

    // The code need not be a template.
    let custom = Terms::new([&default.terms.code()[..], &[0]].concat().into(), default.terms.rules());
    assert_eq!(Delivery::of(&custom, &default.item.parameters), Some(area));
}

/// See <https://github.com/traccar/traccar/issues/3609>.
#[test]
fn one_false_fix_does_not_end_the_trip() {
    for stray in [20, -1] {
        let waiting = |n| east(if n == stray || n >= 60 { 0 } else { 5 });
        assert_eq!(pay(waiting, spell(24..=47, 12)), SPOILED);
    }
    // The neighbors are 600 km away, and the load freezes later.
    let far = |n: i64| east(if n == 20 { 0 } else { n - 168 });
    assert_eq!(pay(far, spell(30..=40, -5)), (0, 0));
    // A real stop at that time delivers the load before it freezes.
    assert_eq!(pay(arriving(20), spell(30..=40, -5)), PAID);
}

#[test]
fn a_position_from_yesterday_is_no_stay() {
    let stale = |n| if (10..=20).contains(&n) { east(0) } else { arriving(60)(n) };
    assert_eq!(pay(stale, spell(24..=47, 12)), SPOILED);
    // Nor does it complete the bill before the tracker has a fix again.
    let so_far = [messages(|n| stale(n).filter(|_| n <= 20)), messages(|n| cold(n).filter(|_| n <= 20))];
    assert_eq!(agreement(json!({})).bills(&so_far)[0].bill.completed_at, None);
}

#[test]
fn a_stale_position_within_reach_is_reopened_by_the_real_stop() {
    let default = agreement(json!({}));
    let warm = || messages(spell(24..=47, 12));
    // The truck waits 8 km away, and delivers with reading 60. Yesterday it stood 20 m from today's place.
    let waiting = |n| east(if n < 60 { 2 } else { 0 });
    let yesterday = Some(position(525_201_800, 134_050_000));
    assert_eq!(default.pay(&[messages(waiting), warm()]), SPOILED);
    let stale_times: [fn(i64) -> bool; 4] =
        [|n| (10..=14).contains(&n), |n| (10..60).contains(&n), |n| n < 20 && n % 10 > 4, |n| n < 20 && n % 2 == 1];
    for (index, is_stale) in stale_times.into_iter().enumerate() {
        let track = move |n| if is_stale(n) { yesterday } else { waiting(n) };
        assert_eq!(outcome(&default, &[messages(track), warm()]), (SPOILED.0..=FREIGHT, SPOILED.0), "{index}");
        assert_eq!(default.pay(&[messages(track), messages(cold)]), PAID, "{index}");
        let so_far = [messages(except(23..=76, track)), messages(except(23..=76, cold))];
        assert_eq!(default.bills(&so_far)[0].bill.completed_at, None, "{index}");
    }
    // New fixes at those times are a delivery, which completes the bill.
    let stopping = fresh(|n| if (10..=14).contains(&n) { yesterday } else { waiting(n) });
    let bills = default.bills(&[messages(stopping), warm()]);
    assert_eq!((total(&bills), bills[0].bill.completed_at), (PAID, Some(START + 12 * 300)));
}

#[test]
fn two_probes_under_one_subject_leave_their_excursion_open() {
    let default = agreement(json!({}));
    let load = || spell(24..=47, 14);
    assert_eq!(pay(arriving(60), load()), SPOILED);
    // The probe in the load sends every second, third or fourth reading, and others are at 5 °C.
    for turn in [2, 3, 4] {
        let mixed = messages(|n| if n % turn == 0 { load()(n) } else { cold(n) });
        let (range, paid) = outcome(&default, &[messages(arriving(60)), mixed]);
        assert!(paid <= SPOILED.0 + 10_000 && *range.end() == FREIGHT, "{turn}: {range:?}");
    }
    // The second probe reports 20 seconds before the first.
    let both = (0..=153u64).map(|k| {
        let value = if k % 2 == 0 { load()((k / 2).cast_signed()) } else { Some(500) };
        message(k, START + k / 2 * 300 + k % 2 * 20, value.unwrap())
    });
    let (range, _) = outcome(&default, &[messages(arriving(60)), both.collect()]);
    assert!(range.contains(&SPOILED.0), "{range:?}");

    // Nothing is open if both are within the band, or if doors open for ten minutes in every half hour.
    assert_eq!(pay(arriving(60), |n| Some(if n % 2 == 0 { 300 } else { 700 })), PAID);
    assert_eq!(pay(arriving(60), |n| Some(if n % 6 < 2 && n < 24 { 900 } else { 500 })), (FREIGHT - 30_000, 0));
}

#[test]
fn one_error_code_counts_as_a_lost_reading() {
    for (reading, degrees) in [(20, 85), (0, 85), (20, -127)] {
        assert_eq!(pay(arriving(60), spell(reading..=reading, degrees)), PAID, "{reading} {degrees}");
    }
    // A probe that keeps failing proves nothing, and one reading of 50 °C costs the mean.
    assert_eq!(pay(arriving(60), spell(20..=23, 85)), (0, FREIGHT));
    assert_eq!(pay(arriving(60), spell(20..=20, 50)), (FREIGHT - 50_000, 0));
}

#[test]
fn a_position_that_sticks_while_the_truck_drives_on_proves_nothing() {
    // The fix of reading 12 is at the destination. The tracker repeats it for half an hour, and then jumps.
    let round = |n: i64| east(if n <= 36 { n - 12 } else { (60 - n).max(0) });
    let stuck = |n| round(if (12..=18).contains(&n) { 12 } else { n });
    assert_eq!(pay(stuck, spell(24..=47, 12)), (SPOILED.0, FREIGHT - SPOILED.0));
    // A parked truck repeats its position too, but leaves at a possible speed.
    assert_eq!(pay(|n| east(if n < 12 { n - 12 } else { (n - 18).max(0) }), spell(24..=47, 12)), PAID);
}

/// See <https://github.com/traccar/traccar/issues/6019>.
#[test]
fn driving_past_the_destination_is_no_delivery() {
    let round = |stop: i64| {
        move |n: i64| east(if n <= 36 { (n - 12).min(0) + (n - 12 - stop).max(0) } else { (60 - stop - n).max(0) })
    };
    assert_eq!(pay(round(0), spell(24..=47, 12)), SPOILED);
    // Two fixes inside can be a stop of five or of eleven minutes. Three prove ten.
    assert_eq!(pay(round(1), spell(24..=47, 12)), (SPOILED.0, FREIGHT - SPOILED.0));
    assert_eq!(pay(fresh(round(2)), spell(24..=47, 12)), PAID);
}

/// See <https://github.com/traccar/traccar/issues/1396>.
#[test]
fn zeros_at_a_covered_dock_hold_the_freight() {
    let unloaded = || spell(40..=76, 18);
    let covered = |fix: Option<i128>| move |n| if n < 36 { east(n - 36) } else { fix };
    assert_eq!(pay(covered(east(0)), unloaded()), PAID);
    for fix in [Some(position(0, 0)), None] {
        assert_eq!(outcome(&agreement(json!({})), &[messages(covered(fix)), messages(unloaded())]), (0..=FREIGHT, 0));
    }
}

#[test]
fn a_stray_or_lost_fix_at_the_dock_does_not_postpone_the_delivery() {
    let outside = Some(position(525_240_000, 134_050_000));
    for fix in [outside, east(100), Some(position(0, 0)), None] {
        assert_eq!(pay(|n| if n == 37 { fix } else { arriving(36)(n) }, spell(36..=76, 18)), PAID);
    }
    // If the truck only arrives after that reading, three warm readings count.
    assert_eq!(pay(arriving(39), spell(36..=76, 18)), (FREIGHT - 5_000, 0));
}

#[test]
fn an_inaccurate_position_proves_no_stay() {
    let agreement = Agreement::example("cold-chain", |file| {
        file["period"] = json!("6h");
        file["sources"].as_array_mut().unwrap().push(json!({"device": "urn:example:truck-7", "property": "accuracy"}));
    });
    // The truck waits 4 km away, but a cell tower puts it at the destination for a while. The load then freezes.
    let track = || fresh(|n| east(if (10..=14).contains(&n) || n >= 60 { 0 } else { 1 }));
    let pay = |meters: i128| {
        let accuracy = messages(|n| Some(if (10..=14).contains(&n) { meters } else { 10 }));
        agreement.pay(&[messages(track()), messages(spell(30..=40, -5)), accuracy])
    };
    assert_eq!([pay(200), pay(201)], [PAID, (0, FREIGHT)]);
}

#[test]
fn a_truck_that_starts_at_the_destination_has_delivered_nothing() {
    assert_eq!(pay(|_| east(0), cold), (0, 0));
    // Nor does a stray fix make a trip.
    assert_eq!(pay(|n| east(i64::from(n == 5)), cold), (0, 0));
    let there_and_back = |n: i64| east((24 - (n - 30).abs()).max(0));
    assert_eq!(pay(there_and_back, spell(35..=45, -5)), (0, 0));
    assert_eq!(pay(there_and_back, cold), PAID);
}

#[test]
fn temperatures_count_from_the_pickup() {
    let agreement = from_origin(json!({}));
    let none = |_| false;
    // The empty truck is warm.
    let track = loading;
    let empty = || spell(0..=18, 20);
    assert_eq!(pay_without(&agreement, none, track, empty()), PAID);
    assert_eq!(pay_without(&agreement, none, track, spell(20..=25, 12)), (FREIGHT - 20_000, 0));
    assert_eq!(pay(track, empty()), (FREIGHT - 85_000 - 50_000, 0));

    // A truck that drives past the origin, or never comes near it, has no load.
    assert_eq!(pay_without(&agreement, none, arriving(50), cold), (0, 0));
    assert_eq!(pay_without(&agreement, none, arriving(20), cold), (0, 0));
    // If a gap hides the stop, the pickup is open. If it hides the departure, so are the warm readings before it.
    assert_eq!(pay_without(&agreement, |n| (10..=20).contains(&n), track, cold), (0, FREIGHT));
    let unseen = [messages(|n| track(n).filter(|_| !(14..=20).contains(&n))), messages(spell(0..=16, 9))];
    assert_eq!(agreement.pay(&unseen), (FREIGHT - 10_000, 10_000));
    // The period starts as the truck leaves, and its tracker is switched on 15 or 20 minutes later.
    let late = |fixes: i64| agreement.pay(&[messages(except(-1..=fixes - 1, arriving(30))), messages(cold)]);
    assert_eq!([0, 3, 4].map(late), [PAID, PAID, (0, FREIGHT)]);
}

#[test]
fn a_gap_of_ten_minutes_is_forgiven_and_a_longer_one_is_held() {
    let strict = agreement(json!({"forgivenSeconds": "0s"}));
    let default = agreement(json!({}));
    for hundredths in [300, 500, 800] {
        assert_eq!(pay_without(&default, |n| (20..=21).contains(&n), arriving(60), |_| Some(hundredths)), PAID);
    }
    for (agreement, lost) in [(&default, 20..=22), (&strict, 20..=21)] {
        let (due, held) = pay_without(agreement, |n| lost.contains(&n), arriving(60), cold);
        assert!(due > 0 && held > 0 && due + held == FREIGHT, "{lost:?}: {due} {held}");
    }

    // The reading after the gap is 20 seconds late.
    let time = |n: u64| START + 300 * n + if n == 22 { 20 } else { 0 };
    let jittering = (0..=76).filter(|n| !(20..=21).contains(n)).map(|n| message(n, time(n), 500));
    assert_eq!(default.pay(&[messages(arriving(60)), jittering.collect()]), PAID);
}

#[test]
fn forty_five_missing_minutes_hide_neither_a_frozen_start_nor_a_warm_spell() {
    let default = Agreement::example("cold-chain", |_| ());
    // Nine readings at 30 °C cost 15 minutes at 100.00 per hour, and 500.00 for the mean.
    for (readings, degrees, owed) in [(0..=8, -4, 0), (20..=28, 30, 147_500)] {
        let probe = || spell(readings.clone(), degrees);
        let withheld = [messages(arriving(60)), messages(except(readings.clone(), probe()))];
        assert_eq!(default.pay(&[messages(arriving(60)), messages(probe())]), (owed, 0));
        let (range, paid) = outcome(&default, &withheld);
        assert!(range.contains(&owed) && paid <= owed, "{range:?}");
        assert_eq!(Agreement::released_shipment().pay(&withheld), PAID);
    }
}

#[test]
fn nothing_before_a_late_first_reading_is_forgiven() {
    let pay = |late: i64| agreement(json!({})).pay(&[messages(arriving(60)), messages(except(-1..=late - 1, cold))]);
    // One step is a regular wait. Ten minutes fit the allowance but can decide the mean, and twenty can be a frost.
    assert_eq!([1, 2, 4].map(pay), [PAID, (FREIGHT - 50_000, 50_000), (0, FREIGHT)]);
}

#[test]
fn a_late_tracker_that_soon_stops_at_the_origin_has_missed_no_pickup() {
    // The truck waits 4 km from the origin with a warm trailer, and then loads for 50 minutes. Two fixes are lost.
    let pay = |arrival: i64| {
        let track = move |n: i64| if n < arrival { east(-31) } else { loading(n - arrival + 10) };
        pay_without(&from_origin(json!({})), |n| n < 2, track, spell(0..=arrival + 8, 9))
    };
    assert_eq!(pay(3), PAID);
    // After more than the forgiven time and a step, the truck can have been loaded before.
    assert!(matches!(pay(4), (due, held @ 1..) if due + held == FREIGHT));
}

#[test]
fn a_door_that_opens_next_to_a_tunnel_says_nothing_about_frost() {
    let tunnel = |n| (20..=25).contains(&n);
    let default = agreement(json!({"allowedSeconds": "1h", "meanPenalty": "0"}));
    for door in [19, 26] {
        assert_eq!(pay_without(&default, tunnel, arriving(60), spell(door..=door, 17)), PAID);
        let near_freezing = |n| Some(if n == door { 1_700 } else { 200 });
        assert_eq!(pay_without(&default, tunnel, arriving(60), near_freezing), (0, FREIGHT));
    }
}

#[test]
fn single_losses_are_forgiven_up_to_their_share_and_then_use_the_budget() {
    let losing = |parameters: Value, count: i64| {
        pay_without(&agreement(parameters), |n| n % 4 == 1 && n < 4 * count, arriving(60), cold)
    };
    // Of 60 readings, 2% are one and 5% are three. Ten minutes are two more. The next leaves ten minutes open.
    for (mut parameters, forgiven) in [
        (json!({}), 3),
        (json!({"forgivenLossPercent": "5"}), 5),
        (json!({"forgivenLossPercent": "0"}), 2),
        (json!({"forgivenSeconds": "0s", "forgivenLossPercent": "5"}), 3),
        (json!({"forgivenSeconds": "0s"}), 0),
    ] {
        parameters["allowedSeconds"] = json!("0s");
        let pay = [forgiven, forgiven + 1].map(|count| losing(parameters.clone(), count));
        assert_eq!(pay, [PAID, (FREIGHT - 10_000, 10_000)], "{parameters}");
    }
    // A longer gap gets nothing of that share.
    let generous = agreement(json!({"forgivenLossPercent": "5"}));
    assert_ne!(pay_without(&generous, |n| (20..=22).contains(&n), arriving(60), cold), PAID);
}

#[test]
fn a_late_truck_is_paid_once_its_period_is_extended() {
    // The truck arrives an hour after the end.
    let track = (0..=100).map(|n| message(n as u64, START + 300 * n as u64, arriving(84)(n).unwrap()));
    let probe = (0..=100).map(|n| message(n, START + 300 * n, 500));
    let trip = [track.collect(), probe.collect()];
    let mut extended = agreement(json!({}));
    assert_eq!(outcome(&extended, &trip), (0..=180_000, 0));
    extended.boundaries[1] += 7_200;
    assert_eq!(extended.pay(&trip), PAID);
}

#[test]
fn dropping_the_readings_of_open_doors_in_every_hour_gains_nothing() {
    // A day has a stop of 25 minutes at 14 °C in each of 20 hours. By the default penalties, that costs 470 minutes at
    // 100.00 per hour, and 500.00 for the mean.
    let agreement = Agreement::example("cold-chain", |_| ());
    let is_open = |n: u64| n < 240 && (3..8).contains(&(n % 12));
    let trip = |drops: bool| {
        let series = |value: &dyn Fn(u64) -> i128| {
            (0..=292).filter(|n| !(drops && is_open(*n))).map(|n| message(n, START + 300 * n, value(n))).collect()
        };
        let track = series(&|n| arriving(250)(n as i64).unwrap());
        [track, series(&|n| if is_open(n) { 1_400 } else { 500 })]
    };
    assert_eq!(agreement.pay(&trip(false)), (71_667, 0));
    // Each stop leaves half an hour open. If nobody rules, the carrier bears them.
    assert_eq!(outcome(&agreement, &trip(true)), (55_000..=FREIGHT, 55_000));
}

#[test]
fn a_forgiven_gap_hides_no_freezing_and_no_more_than_the_review_shows() {
    let agreement = agreement(json!({"forgivenSeconds": "45m", "forgivenLossPercent": "0"}));
    let tunnel = |n| (20..=28).contains(&n);
    // The load could not get from 5 °C to a quarter of an hour of frost and back, but from 2 °C it could.
    assert_eq!(pay_without(&agreement, tunnel, arriving(60), cold), PAID);
    assert_eq!(pay_without(&agreement, tunnel, arriving(60), |_| Some(200)), (0, FREIGHT));

    // The carrier hides 45 minutes at 25 °C, which cost 35 minutes and the mean.
    let (owed, _) = pay(arriving(60), spell(20..=28, 25));
    assert_eq!((owed, agreement.most_hidden), (FREIGHT - 85_000, 110_000));
    assert_eq!(pay_without(&agreement, tunnel, arriving(60), spell(20..=28, 25)), PAID);
}

#[test]
fn a_load_that_has_cooled_faster_than_assumed_can_freeze_in_a_tunnel() {
    let agreement = agreement(json!({"forgivenSeconds": "30m"}));
    let tunnel = |n| (20..=25).contains(&n);
    // One reading is 4 °C off, which is four times the assumed change. Only a fall below the band says anything about frost.
    assert_eq!(pay_without(&agreement, tunnel, arriving(60), spell(40..=40, 9)), PAID);
    assert_eq!(pay_without(&agreement, tunnel, arriving(60), spell(40..=40, 1)), (0, FREIGHT));
    assert_eq!(pay(arriving(60), spell(40..=40, 1)), PAID);
}

#[test]
fn a_forgiven_gap_of_several_readings_waits_for_them_until_the_period_ends() {
    let outcome = |lost: RangeInclusive<i64>| {
        let probe = messages(|n| cold(n).filter(|_| !lost.contains(&n)));
        let bill = agreement(json!({})).bills(&[messages(fresh(arriving(60))), probe]).remove(0);
        (bill.split().due, bill.bill.completed_at.is_some())
    };
    assert_eq!([20..=20, 20..=21].map(outcome), [(FREIGHT, true), (FREIGHT, false)]);
    // The probe stops before the delivery.
    assert_eq!([60..=76, 58..=76, 41..=76].map(outcome), [(FREIGHT, true), (FREIGHT, false), (0, true)]);
}
