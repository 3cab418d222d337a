//! What missing readings cost, as the unmodified terms compute it.
use super::{NOW, World, account, case, messages, meter, objections};
use crate::offer::rehearsal::schedule::READINGS_MAX;
use pervade_readings::series::Reading;
use pervade_rpc_types::AgreementReview;
use serde_json::json;

/// Returns the amount that a case pays if no one decides.
fn paid<'a>(review: &'a AgreementReview, name: &str) -> &'a str {
    &case(review, name).amounts.as_ref().unwrap().by_default
}

#[test]
fn a_carrier_sees_what_lost_messages_and_an_outage_cost() {
    let review = World::new("cold-chain").offered_by("buyer");
    // Each of the two sources has 289 readings, and the tracker four more after the end. Three gaps are forgiven.
    assert!(case(&review, "lossy").description.contains("6 of the 582 readings are lost"));
    assert_eq!(["lossy", "outage", "silent"].map(|it| paid(&review, it)), ["2000.00", "0.00", "0.00"]);
    // A load at 5 °C can freeze in two hours.
    assert!(review.summary.join(" ").contains("An outage costs the supplier 2000.00 EUR, unless the device resends"));
    // The briefest rehearsed spell has 45 minutes, which fit no forgiven gap.
    assert_eq!(review.largest_gain.as_deref(), Some("0.00"), "{review:#?}");
}

#[test]
fn a_cap_moves_the_cost_of_gaps_to_the_other_party() {
    let machine = || World::brief("availability").with(json!({"gapsBorneBy": "supplier"}));
    let item = machine().draft("seller").unwrap().annex.items.remove(0);
    let cap = (item.highest - item.lowest) / 100 - 100;
    let expected = "the customer up to 100.00 EUR";
    assert!(!machine().offered_by("seller").summary.join(" ").contains(expected));
    // The customer can pay all but the cap for a machine that was down.
    let capped = machine().with(json!({"gapCap": cap.to_string()})).offered_by("seller").summary.join(" ");
    assert!(capped.contains(&format!("up to {cap}.00 EUR beyond the estimate")), "{capped}");
    assert!(capped.contains(expected), "{capped}");
}

#[test]
fn a_counter_needs_no_warning_of_an_outage() {
    let review = meter().offered_by("seller");
    assert_eq!(["perfect", "lossy", "outage", "silent"].map(|it| paid(&review, it)), ["16.62"; 4]);
    assert!(!review.summary.join(" ").contains("outage"));
    assert!(review.summary.join(" ").contains("Without any reading, 16.62 EUR is paid"));
}

#[test]
fn a_party_that_can_withhold_must_bear_the_gaps() {
    for (template, gateway, expected) in [
        ("cold-chain", "vendor", ""),
        ("cold-chain", "buyer.2", "withholding-gain"),
        ("index-insurance", "buyer.2", ""),
    ] {
        let mut world = World::brief(template);
        world.device.gateways.push(account(gateway));
        assert_eq!(objections(&world.offered_by("buyer")), expected, "{template} {gateway}");
    }

    let mut world = World::brief("availability");
    world.device.owner = account(".2");
    assert_eq!(objections(&world.offered_by("seller")), "withholding-gain");
    // Only a referee can rule against the estimate for a meter that never returns.
    assert_eq!(objections(&meter().with(json!({"referee": null})).offered_by("seller")), "no-referee");
}

#[test]
fn a_customer_does_not_pay_for_a_fuse_unawares() {
    // A usual day costs 16.62, and one at the rating 360.38.
    for (changes, expected) in [
        (json!({"gapsBorneBy": "customer"}), "costly-silence"),
        (json!({"gapsBorneBy": "customer", "gapCap": "33.65"}), ""),
        (json!({"gapsBorneBy": "customer", "gapCap": "33.66"}), "costly-silence"),
        (json!({"parameters.registers.0.assumedPerDay": "130"}), ""),
        (json!({"parameters.registers.0.assumedPerDay": "140"}), "costly-silence"),
        (json!({"parameters.registers.0.counter.maxPerHour": "1000", "tolerance": "0"}), ""),
        (json!({"parameters.registers.0.counter.maxPerHour": "1001", "tolerance": "0"}), "high-rating"),
    ] {
        assert_eq!(objections(&meter().with(changes.clone()).offered_by("seller")), expected, "{changes}");
    }

    // Without recent readings, the rating is the only measure.
    for (changes, expected) in [
        (json!({"parameters.registers.0.assumedPerDay": "516"}), ""),
        (json!({"parameters.registers.0.assumedPerDay": "700"}), "costly-silence"),
        (json!({"parameters.registers.0.counter.maxPerHour": "43000", "tolerance": "0"}), "high-rating"),
    ] {
        assert_eq!(
            objections(&World::brief("metered").with(changes.clone()).offered_by("seller")),
            expected,
            "{changes}"
        );
    }
}

#[test]
fn a_private_agreement_without_a_referee_has_a_warning() {
    for (changes, expected) in [(json!({}), false), (json!({"referee": null}), true)] {
        let world =
            World::brief("availability").with(json!({"arbiter": "auditor", "confidential": true})).with(changes);
        assert_eq!(messages(&world.offered_by("seller"), "no-referee").contains("arbiter is absent"), expected);
    }
}

#[test]
fn the_cases_have_the_real_interval_of_the_device() {
    let reading = |it: u64| Reading { time: NOW - 6_000 + it * 600, value: (it * 100).into(), flags: 0 };
    let world = World { readings: (0..10).map(reading).collect(), ..World::brief("metered") };
    for (world, expected) in [(world, "every 10m."), (World::brief("metered"), "every 15m.")] {
        assert!(case(&world.offered_by("seller"), "perfect").description.ends_with(expected));
    }
}

#[test]
fn long_a_period_with_too_many_readings_is_cut_and_says_so() {
    // The machine may report every 90 seconds, which makes 3,000 steps in 75 hours.
    for (steps, expected) in [(READINGS_MAX, false), (READINGS_MAX + 1, true)] {
        let review =
            World::new("availability").with(json!({"period": format!("{}s", steps * 90)})).offered_by("seller");
        assert_eq!(objections(&review), "");
        assert_eq!(messages(&review, "partial-review").contains("only the first 3d of"), expected);
        assert_eq!(case(&review, "perfect").description.contains("only the first 3d"), expected);
        assert_eq!(review.summary.join(" ").contains("only the first 3d"), expected);
    }
}

#[test]
fn long_a_node_with_the_time_that_the_review_names_rehearses_the_whole_period() {
    // A week has 6,720 steps of 90 seconds.
    let review = |call_seconds| {
        World { call_seconds, ..World::new("availability") }.with(json!({"period": "7d"})).offered_by("seller")
    };
    assert!(messages(&review(11), "partial-review").contains("--rpc.evmtimeout 12s"));
    let whole = review(12);
    assert_eq!(messages(&whole, "partial-review"), "");
    assert_eq!(["perfect", "bad", "lossy"].map(|it| paid(&whole, it)), ["5000.00", "3750.00", "5000.00"]);
}
