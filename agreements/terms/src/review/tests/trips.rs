//! What the review says about a shipment.
use super::{
    amounts, objections,
    world::{NOW, World},
};
use crate::offer::Report;
use alloy_primitives::{B256, keccak256};
use pervade_readings::series::{Reading, position};
use serde_json::{Value, json};

/// Returns the messages of the findings with a code.
fn notes(world: &World, code: &str) -> String {
    world.offered_by("seller").findings.into_iter().filter(|it| it.code == code).map(|it| it.message).collect()
}

fn shipment(changes: Value) -> World {
    World::brief("cold-chain").with(changes)
}

#[test]
fn the_review_shows_the_most_that_forgiven_gaps_can_hide() {
    // Ten minutes, 2% of four hours and two steps of 7m 30s cost 100.00 per hour. The mean temperature costs 500.00.
    for (changes, expected) in [
        (json!({}), "549.67"),
        (json!({"parameters.forgivenSeconds": "0s", "parameters.meanPenalty": "0"}), "25.00"),
        (json!({"parameters.penaltyPerHour": "6000"}), "2000.00"),
    ] {
        let summary = shipment(changes).offered_by("seller").summary.join(" ");
        assert!(summary.contains(&format!("Forgiven gaps hide at most {expected} EUR unless")), "{summary}");
    }
}

#[test]
fn an_unseen_frost_puts_the_whole_freight_at_stake() {
    for rate in ["12", "30"] {
        let summary =
            shipment(json!({"parameters.probe.maxChangePerHour": rate})).offered_by("seller").summary.join(" ");
        assert!(summary.contains("the customer up to 2000.00 EUR, because a gap can hide a frost."), "{summary}");
        assert!(summary.contains(&format!("unless the load freezes or thaws faster than {rate} °C per")), "{summary}");
    }
    assert!(!World::brief("metered").offered_by("seller").summary.join(" ").contains("frost"));
}

#[test]
fn the_review_says_that_a_stuck_tracker_can_earn_the_freight() {
    let found = ["cold-chain", "metered"].map(|it| notes(&World::brief(it), "false-delivery"));
    assert_eq!(found.map(|it| it.contains("looks like a parked one and earns the freight")), [true, false]);
}

#[test]
fn a_subject_that_the_mapping_never_gives_is_silent_before_any_report() {
    for (subject, is_silent, perfect) in
        [("probe", true, "0.00 + 2000.00"), ("urn:example:truck-7", false, "2000.00 + 0.00")]
    {
        let sources = json!([
            {"device": "urn:example:truck-7", "property": "geo"},
            {"device": "urn:example:truck-7", "property": "Temperature", "subject": subject},
        ]);
        let review = shipment(json!({"sources": sources})).offered_by("seller");
        assert_eq!(objections(&review).contains("silent-source"), is_silent, "{subject}");
        assert_eq!(amounts(&review)[0], perfect);
    }
}

#[test]
fn a_tracker_that_may_sleep_puts_the_whole_freight_at_stake() {
    for (meters, expected) in
        [("6000", "short gaps are forgiven and a silent tracker"), ("0", "a gap can hide a frost")]
    {
        let changes = json!({"parameters.sleepMeters": meters});
        let summary = shipment(changes).offered_by("seller").summary.join(" ");
        assert!(summary.contains(&format!("the customer up to 2000.00 EUR, because {expected}")), "{summary}");
    }
}

#[test]
fn a_carrier_whose_tracker_sleeps_must_accept_terms_that_assume_otherwise() {
    for (meters, flags, is_refused) in [("0", 0, true), ("0", Reading::AFTER_GAP, false), ("6000", 0, false)] {
        let readings = [3_600, 0].map(|age| Reading { time: NOW - age, value: position(520_000_000, 0), flags }).into();
        let world = World { readings, ..shipment(json!({"parameters.sleepMeters": meters})) };
        assert_eq!(objections(&world.offered_by("buyer")).contains("false-delivery"), is_refused, "{meters} {flags}");
    }
}

#[test]
fn a_trip_with_time_for_a_late_delivery_is_rehearsed_as_punctual() {
    let review = shipment(json!({"period": "12h", "parameters.lateSeconds": "481m"})).offered_by("buyer");
    assert_eq!((objections(&review).as_str(), amounts(&review)[0].as_str()), ("", "2000.00 + 0.00"));
    assert!(review.summary.join(" ").contains("Without a delivery in the period, the freight is held."));
}

#[test]
fn the_summary_names_the_places_and_only_a_late_penalty_that_can_apply() {
    let summary = |changes| shipment(changes).offered_by("seller").summary.join(" ");
    let places = summary(json!({
        "parameters.origin": {"latitude": "-33.45", "longitude": "-70.66"},
        "parameters.destination": {"latitude": "-33.04", "longitude": "-71.6"},
    }));
    assert!(places.contains("a load from 33.45° S 70.66° W to 33.04° S 71.6° W at 2"), "{places}");
    assert!(!places.contains("late") && !places.contains("200.00 EUR for"), "{places}");

    // The default penalty is 10% of the freight.
    let late = summary(json!({"parameters.lateSeconds": "1h"}));
    assert!(late.contains("a load to 52.52° N 13.405° E at"), "{late}");
    assert!(late.contains(", 200.00 EUR for a delivery in the last 1h, and everything"), "{late}");
}

#[test]
fn the_review_says_if_a_late_load_needs_a_decision() {
    let found = ["0s", "1h"].map(|it| notes(&shipment(json!({"parameters.lateSeconds": it})), "false-delivery"));
    assert_eq!(found.map(|it| it.contains("set lateSeconds")), [true, false]);
}

#[test]
fn recent_readings_that_contradict_an_assumption_are_shown() {
    let found = |values: [i128; 2]| {
        let reading = |(value, age): (i128, u64)| Reading { time: NOW - age, value, flags: 0 };
        let readings = values.into_iter().zip([300, 0]).map(reading).collect();
        notes(&World { readings, ..shipment(json!({})) }, "false-assumption")
    };
    // Five minutes allow 20 °C with open doors, 1 °C below the band, and 10.6 km.
    assert_eq!(found([500, 2_500]), "");
    assert!(found([500, 2_501]).contains("by 240.12 °C per hour, but the offer assumes 240 °C with open"));
    assert_eq!(found([250, 150]), "");
    assert!(found([250, 149]).contains("by 12.12 °C per hour, but the offer assumes 12 °C with closed"));
    assert_eq!(found([position(520_000_000, 0), position(520_950_000, 0)]), "");
    assert!(found([position(520_000_000, 0), position(520_960_000, 0)]).contains("1 of the recent positions"));
}

#[test]
fn recent_readings_of_two_probes_in_turn_are_shown() {
    let is_shown = |values: [i128; 5]| {
        let reading = |(value, n): (i128, u64)| Reading { time: NOW - 1_200 + 300 * n, value, flags: 0 };
        let readings = values.into_iter().zip(0..).map(reading).collect();
        notes(&World { readings, ..shipment(json!({})) }, "false-assumption").contains("two probes")
    };
    let series = [[500, 1_400, 500, 1_400, 500], [500, 1_400, 1_400, 1_400, 500], [300, 700, 300, 700, 300]];
    assert_eq!(series.map(is_shown), [true, false, false]);
}

#[test]
fn an_absent_probe_has_no_perfect_trip() {
    let review = |properties: &[&str]| {
        let report = |iri: &&str| Report {
            mapping: B256::ZERO,
            subject: B256::ZERO,
            property: keccak256(iri),
            delay_seconds: 0,
        };
        World { reports: properties.iter().map(report).collect(), ..shipment(json!({})) }.offered_by("seller")
    };
    let place = "https://gs1.org/voc/geo";
    assert_eq!(amounts(&review(&[place, "http://qudt.org/vocab/quantitykind/Temperature"]))[0], "2000.00 + 0.00");
    let absent = review(&[place]);
    assert_eq!(amounts(&absent)[0], "0.00 + 2000.00");
    let mut due = absent.rehearsals.iter().filter_map(|it| it.amounts.as_ref()).map(|it| it.due.as_str());
    assert!(due.all(|it| it == "0.00"), "a case pays without the probe");
}

#[test]
fn a_trip_from_an_origin_is_rehearsed_from_there() {
    let from = |latitude: &str| shipment(json!({"parameters.origin": {"latitude": latitude, "longitude": "9.99"}}));
    let hamburg = from("53.55");
    assert_eq!(amounts(&hamburg.offered_by("seller"))[0], "2000.00 + 0.00");
    assert_eq!(
        [&hamburg, &shipment(json!({}))].map(|it| notes(it, "false-delivery").contains("no origin")),
        [false, true]
    );
    assert!(notes(&hamburg, "false-delivery").contains("can hide a missing pickup"));
    // From the equator, four hours are too short at the highest speed.
    assert_eq!([hamburg, from("0")].map(|it| objections(&it.offered_by("buyer"))), ["", "cannot-pay"]);
}

#[test]
fn the_accuracy_must_come_from_the_tracker_and_is_no_probe() {
    let truck = "urn:example:truck-7";
    let with = |probe: &str, accuracy: &str| {
        shipment(json!({"sources": [
            {"device": truck, "property": "geo"},
            {"device": probe, "property": "Temperature"},
            {"device": accuracy, "property": "accuracy"},
        ]}))
    };
    assert_eq!(
        [with(truck, truck), shipment(json!({}))].map(|it| notes(&it, "false-delivery").contains("accuracy")),
        [false, true]
    );
    for (probe, accuracy, expected) in
        [(truck, truck, ""), (truck, "urn:other", "false-delivery"), ("urn:other", truck, "false-delivery")]
    {
        assert_eq!(objections(&with(probe, accuracy).offered_by("seller")), expected, "{probe} {accuracy}");
    }
}
