//! The defaults and findings that depend on the kind of meter and on its load.
use super::{NOW, World, bundled, document, messages, objections};
use crate::offer::Report;
use alloy_primitives::{B256, keccak256};
use pervade_readings::series::Reading;
use serde_json::json;

/// Returns a meter that has drawn a steady power, for 30 days at a mean price of 0.30.
fn meter(watts: u64, flags: u8) -> World {
    let prices = json!([{"from": "06:00", "value": "0.36"}, {"from": "18:00", "value": "0.24"}]);
    let changes = json!({"period": "30d", "parameters.standingCharge": "0", "parameters.registers.0.prices": prices});
    let reading = |n: u64| Reading { time: NOW - 9_000 + 900 * n, value: (watts * n / 4).into(), flags };
    World { readings: (0..10).map(reading).collect(), ..World::brief("metered").with(changes) }
}

/// Returns the same meter with a period that is quick to review.
fn brief(flags: u8) -> World {
    meter(500, flags).with(json!({"period": "24h"}))
}

fn notes(world: &World, code: &str) -> bool {
    world.offered_by("seller").findings.iter().any(|it| it.code == code)
}

#[test]
fn long_the_default_tolerance_fits_the_load_and_needs_no_override() {
    // Two lost readings can misplace 10.75 kWh, or 1.29. The other amounts are 2.5% of 8.64, and 0.5% of 2,160.00.
    let new = World { readings: Vec::new(), ..meter(0, 0) };
    for (world, cents) in [(new, 129), (meter(40, 0), 21), (meter(500, 0), 129), (meter(10_000, 0), 1_080)] {
        assert_eq!(world.draft("seller").unwrap().annex.items[0].tolerance, cents);
        assert_eq!(objections(&world.offered_by("seller")), "");
    }
}

#[test]
fn an_offer_shows_nothing_of_what_a_private_meter_has_counted() {
    let item = |watts, is_private| {
        let mut world = meter(watts, 0).with(json!({"arbiter": "auditor"}));
        world.device.is_private = is_private;
        let item = world.draft("seller").unwrap().annex.items.remove(0);
        (item.parameters, item.tolerance, item.lowest, item.highest)
    };
    assert_eq!(item(40, true), item(10_000, true));

    let [idle, busy] = [40, 10_000].map(|watts| item(watts, false));
    assert!(idle.0 != busy.0 && idle.1 != busy.1, "a public meter's defaults follow its readings");
}

#[test]
fn a_clock_that_cannot_date_a_bill_is_pointed_out() {
    assert_eq!([0, Reading::GATEWAY_TIME].map(|flags| notes(&brief(flags), "arrival-time")), [false, true]);
    let mut world = World::brief("metered");
    let property = world.mapping.properties[0].id;
    for (delay_seconds, expected) in [(86_400, ""), (86_401, "silent-source")] {
        world.reports = vec![Report { mapping: B256::ZERO, subject: B256::ZERO, property, delay_seconds }];
        assert_eq!(objections(&world.offered_by("seller")), expected);
    }
}

#[test]
fn a_plug_bills_its_first_channel_and_can_lose_its_total() {
    let mapping = document(&bundled("energy-meter/shelly-switch.mapping"), &bundled("energy-meter/model"));
    for (world, is_plug) in [(World { mapping, ..World::brief("metered") }, true), (World::brief("metered"), false)] {
        let source = world.draft("seller").unwrap().annex.items[0].sources[0].clone();
        assert_eq!((source.subject == source.thing, notes(&world, "volatile-counter")), (is_plug, is_plug));
    }
}

#[test]
fn a_varying_price_needs_the_meters_own_time() {
    assert_eq!(objections(&brief(Reading::GATEWAY_TIME).offered_by("seller")), "arrival-time");
    for (name, is_refused) in [("mbus", true), ("dsmr", false)] {
        let mapping = document(&bundled(&format!("smart-meter/{name}.mapping")), &bundled("smart-meter/model"));
        let unread = World { mapping, ..World::brief("metered") }.with(json!({"sources.0.trust": "gateway"}));
        assert_eq!(objections(&unread.offered_by("seller")).contains("arrival-time"), is_refused);
        let fixed = unread.with(json!({"parameters.registers.0.prices": [{"value": "0.30"}]}));
        assert!(!objections(&fixed.offered_by("seller")).contains("arrival-time"));
    }
}

#[test]
fn a_meter_without_a_clock_has_its_warnings_at_a_fixed_price_too() {
    for (name, is_warned) in [("mbus", true), ("dsmr", false)] {
        let mapping = document(&bundled(&format!("smart-meter/{name}.mapping")), &bundled("smart-meter/model"));
        let changes = json!({"sources.0.trust": "gateway", "parameters.registers.0.prices": [{"value": "0.30"}]});
        let world = World { mapping, ..World::brief("metered") }.with(changes);
        assert_eq!(["arrival-time", "volatile-counter"].map(|code| notes(&world, code)), [is_warned; 2]);
    }
}

#[test]
fn the_supplier_must_accept_a_counter_that_has_fallen() {
    for (lowered, is_refused) in [(6..10, true), (6..7, false)] {
        let mut world = brief(0);
        world.readings[lowered].iter_mut().for_each(|it| it.value -= 600);
        assert_eq!(objections(&world.offered_by("buyer")).contains("volatile-counter"), is_refused);
    }
}

#[test]
fn the_supplier_must_accept_that_a_silent_charger_is_idle() {
    for is_idle in [false, true] {
        let mapping = document(&bundled("smart-meter/ocmf.mapping"), &bundled("smart-meter/model"));
        let changes = json!({"parameters.registers.0.isIdleWhenSilent": is_idle});
        let world = World { mapping, ..World::brief("metered") }.with(changes);
        // The customer gains by cutting the link before the end, which only the search shows.
        assert_eq!(objections(&world.offered_by("buyer")).contains("withholding-gain"), is_idle);
    }
}

#[test]
fn an_estimate_without_a_basis_is_pointed_out() {
    let note = |world: World| messages(&world.offered_by("seller"), "costly-silence");
    assert_eq!(note(brief(0)), "");
    assert!(note(World::brief("metered")).contains("estimated at zero"));
    let mapping = document(&bundled("smart-meter/ocmf.mapping"), &bundled("smart-meter/model"));
    let charger = World { mapping, ..brief(0) };
    // Its recent session is not assumed to go on, so a silent day costs nothing.
    let review = charger.offered_by("seller");
    assert!(messages(&review, "costly-silence").contains("is a charger"));
    assert_eq!(super::case(&review, "silent").amounts.as_ref().unwrap().by_default, "0.00");
}

#[test]
fn a_period_with_more_readings_than_a_bill_can_have_is_refused_before_it_is_signed() {
    let sources = ["ActiveEnergy", "ExportedEnergy"].map(|it| json!({"device": "meter", "property": it}));
    let register = json!({"counter": {"maxPerHour": "43", "maxStepSeconds": "15s"}, "prices": [{"value": "0.30"}]});
    let draft = |seconds: usize| {
        let registers = [&register; 2];
        let changes = json!({"sources": sources, "parameters.registers": registers, "period": format!("{seconds}s")});
        World::brief("metered").with(changes).draft("seller")
    };
    // Each register has a reading at the start, and one every ten seconds.
    let too_long = pervade_rules::Rules::LATEST.terms.readings_max / 2 * 10;
    assert!(draft(too_long - 1).is_ok());
    let error = draft(too_long).unwrap_err().to_string();
    assert!(error.starts_with("period: ") && error.contains("use periods of at most 18d"), "{error}");

    // The offer expects a reading every 15 minutes, but the meter sends one every five seconds.
    let reading = |n: u64| Reading { time: NOW - 5_000 + 5 * n, value: n.into(), flags: 0 };
    let world = World { readings: (0..1_000).map(reading).collect(), ..meter(0, 0) };
    let review = world.offered_by("seller");
    assert!(objections(&review).contains("failing-terms"));
    assert!(messages(&review, "failing-terms").contains("Use periods of at most 18d"), "{review:#?}");
}

#[test]
fn long_a_month_of_ten_second_readings_is_reviewed_without_an_override() {
    let reading = |n: u64| Reading { time: NOW - 10_000 + 10 * n, value: (2 * n).into(), flags: 0 };
    let changes = json!({"period": "31d", "parameters.registers.0.counter.maxStepSeconds": "15s"});
    let world = World { readings: (0..1_000).map(reading).collect(), ..meter(0, 0).with(changes) };
    let review = world.offered_by("seller");
    assert_eq!(objections(&review), "");
    assert!(messages(&review, "partial-review").contains("of 31d. To rehearse the whole period"), "{review:#?}");
}

#[test]
fn an_import_and_an_export_in_the_wrong_order_need_an_override() {
    let register =
        |is_credit: bool| json!({"counter": {"maxPerHour": 43}, "prices": [{"value": 1}], "isCredit": is_credit});
    for (properties, is_reversed) in
        [(["ActiveEnergy", "ExportedEnergy"], false), (["ExportedEnergy", "ActiveEnergy"], true)]
    {
        let sources = properties.map(|it| json!({"device": "meter", "property": it}));
        let changes = json!({"sources": sources, "parameters.registers": [register(false), register(true)]});
        let review = World::brief("metered").with(changes).offered_by("seller");
        assert_eq!(objections(&review).contains("false-assumption"), is_reversed, "{properties:?}");
    }
}

#[test]
fn an_export_that_is_charged_like_the_import_is_pointed_out() {
    let sources = ["ActiveEnergy", "ExportedEnergy"].map(|it| json!({"device": "meter", "property": it}));
    let register = |price: i8, is_credit: bool| json!({"counter": {"maxPerHour": 43}, "prices": [{"value": price}], "isCredit": is_credit});
    for (export, is_noted) in [(register(1, false), true), (register(1, true), false), (register(-1, false), false)] {
        let changes = json!({"sources": sources, "parameters.registers": [register(1, false), export]});
        let review = World::brief("metered").with(changes).offered_by("seller");
        assert_eq!(messages(&review, "false-assumption").contains("set isCredit"), is_noted, "{review:#?}");
    }
}

#[test]
fn the_finding_on_unsigned_meters_covers_all_of_them() {
    for (count, rest) in [(1, ""), (4, ""), (20, " and 16 more")] {
        let ids = Vec::from_iter((0..count).map(|index| format!("m{index}")));
        let items = Vec::from_iter(ids.iter().map(|id| json!({"device": id})));
        let changes = json!({"sources": [{"property": "ActiveEnergy", "trust": "gateway"}], "items": items});
        let world = World::brief("metered").with(changes);
        // This registry names a device by the hash of its ID.
        let named = Vec::from_iter(ids.iter().take(4).map(|id| keccak256(id).to_string())).join(", ");
        let found = messages(&world.offered_by("seller"), "unsigned-source");
        assert!(found.contains(&format!("can invent the readings of {named}{rest}.")), "{found}");
    }
}
