//! The defaults of an offer file, and the way back from encoded parameters to those of a file.
use super::{NOW, World, account, messages, meter};
use crate::offer::{
    Draft, Drafter,
    calendar::{DAY, MINUTE},
    gap_bearer,
};
use pervade_contracts::agreements::ITEMS_MAX;
use pervade_rpc_types::GapBearer;
use serde_json::{Value, json};

#[test]
fn the_party_that_has_a_device_bears_its_gaps_by_default() {
    let bearer = |template: &str, owner: &str, gateway: &str| {
        let mut world = World::brief(template);
        world.device.owner = account(owner);
        world.device.gateways = vec![account(gateway)];
        world.draft("seller").map(|it| gap_bearer(it.offer.money.gapBearer)).map_err(|it| it.to_string())
    };
    for (template, owner, gateway, expected) in [
        ("availability", "seller", "seller.2", GapBearer::Supplier),
        ("availability", "buyer.2", "vendor", GapBearer::Customer),
        ("availability", "vendor", "buyer.2", GapBearer::Customer),
        ("availability", "vendor", "vendor.2", GapBearer::Neither),
        ("cold-chain", "buyer", "buyer", GapBearer::Supplier),
        ("metered", "seller", "buyer", GapBearer::Neither),
        ("index-insurance", "seller", "seller", GapBearer::Neither),
    ] {
        assert_eq!(bearer(template, owner, gateway), Ok(expected), "{template} {owner} {gateway}");
    }
    assert!(bearer("availability", "seller", "buyer.2").unwrap_err().starts_with("gapsBorneBy: each party has"));
}

#[test]
fn an_offer_expires_at_its_start_and_can_bind_for_a_term() {
    let draft = |changes: Value| World::brief("metered").with(json!({"periods": 3})).with(changes).draft("seller");
    for (start, expected) in [("-1h", 15 * MINUTE), ("+14m", 14 * MINUTE), ("+2d", 2 * DAY), ("+31d", 30 * DAY)] {
        assert_eq!(draft(json!({"start": start})).unwrap().offer.timing.expiry, NOW + expected, "{start}");
    }
    for (start, is_told) in [("now", true), ("+1m", false)] {
        let world = World::brief("metered").with(json!({"start": start}));
        let review = world.review_for(&world.draft("seller").unwrap(), None, false, account("seller"), &[]);
        assert_eq!(messages(&review, "late-expiry").contains("A later start"), is_told, "{start}");
    }
    for (start, is_told) in [("+599s", true), ("+10m", false)] {
        let world = World::brief("metered").with(json!({"start": start}));
        let review = world.review_for(&world.draft("seller").unwrap(), None, false, account("seller"), &[]);
        assert_eq!(messages(&review, "unusual-timing").contains("can sign only until"), is_told, "{start}");
    }

    let timing = |changes| {
        draft(changes).map(|it| it.offer.timing).map(|it| (it.minimumEnd, it.noticeSeconds, it.correctionSeconds))
    };
    assert_eq!(timing(json!({})).unwrap(), (0, 0, 365 * 86_400));
    let bound = json!({"minimumTerm": "72h", "notice": "12h", "correctionTime": "0s"});
    assert_eq!(timing(bound).unwrap(), (NOW + 3 * DAY, 43_200, 0));
    for (field, value) in [("minimumTerm", "72h 1s"), ("notice", "367d"), ("gapCap", "0"), ("gapCap", "100")] {
        assert!(draft(json!({field: value})).unwrap_err().to_string().starts_with(field), "{field}");
    }
    assert_eq!(draft(json!({"gapCap": "100", "gapsBorneBy": "customer"})).unwrap().annex.items[0].gapCap, 10_000);
}

/// Returns the parameters of a draft as a file would have them, after checking that they encode to the same bytes.
fn written(world: &World) -> Value {
    let Draft { offer, annex } = world.draft("seller").unwrap();
    let (file, terms, currency) = world.parsed();
    let drafter = Drafter::new(world, &file, &terms, &currency, offer.timing.boundaries).unwrap();
    let item = &annex.items[0];
    let written = drafter.written(&item.parameters, &item.sources).unwrap();
    assert_eq!(drafter.terms(&written, &item.sources).unwrap().parameters, item.parameters, "{written:?}");
    written.into()
}

#[test]
fn meters_are_assumed_to_go_on_as_they_have() {
    let assumed = |world: World| written(&world)["registers"][0]["assumedPerDay"].clone();
    assert_eq!(assumed(meter()), "24");
    assert_eq!(assumed(meter().with(json!({"parameters.registers.0.assumedPerDay": "0"}))), "0");
    assert_eq!(assumed(World::brief("metered")), "0");
    // Half of the rating is the most that a party without the readings accepts.
    assert_eq!(assumed(meter().with(json!({"parameters.registers.0.counter.maxPerHour": "1.5"}))), "18");
    let fleet = json!({"sources.0.device": null, "items": [{"device": "a"}, {"device": "b"}]});
    assert_eq!(assumed(meter().with(fleet.clone())), "24");
    // The first item states a zero, and the others keep sharing their terms.
    let mut registers = meter().file["parameters"]["registers"].clone();
    registers[0]["assumedPerDay"] = "0".into();
    let items = json!([{"device": "a", "parameters": {"registers": registers}}, {"device": "b"}, {"device": "c"}]);
    let mixed = meter().with(fleet).with(json!({"items": items}));
    let items = mixed.draft("seller").unwrap().annex.items;
    assert!(items[0].parameters != items[1].parameters && items[1].parameters == items[2].parameters);
    assert_eq!(assumed(mixed), "0");
}

#[test]
fn encoded_parameters_return_to_the_notation_of_a_file() {
    assert_eq!(written(&World::brief("cold-chain"))["destination"]["longitude"], "13.405");
    assert_eq!(written(&World::brief("availability"))["tiers"][1], json!({"target": "95", "credit": "1250"}));
    let by_day = written(&World::brief("metered"));
    assert_eq!(by_day["registers"][0]["prices"][0], json!({"from": "06:00:00", "value": "0.34"}));
    let office = json!([{"from": "Mon-Fri 08:00", "value": "1"}, {"from": "18:00", "value": "0.10"}]);
    let weekly = written(&World::brief("metered").with(json!({"parameters.registers.0.prices": office})));
    assert_eq!(weekly["registers"][0]["prices"][0]["from"], "Mon 08:00:00");
    for word in ["never", "session", "day", "month", "year"] {
        assert_eq!(
            written(&World::brief("index-insurance").with(json!({"parameters.restarts": word})))["restarts"],
            word
        );
    }
}

#[test]
fn an_item_cannot_name_a_device_that_no_source_reads() {
    let draft = |device: &str| World::brief("metered").with(json!({"items": [{"device": device}]})).draft("seller");
    assert!(draft("urn:example:meter-1").is_ok());
    assert!(draft("urn:example:meter-2").map(drop).unwrap_err().to_string().contains("no source would read"));
}

#[test]
fn the_name_of_an_item_cannot_be_a_position() {
    let draft = |name: String| World::brief("metered").with(json!({"items": [{"name": name}]})).draft("seller");
    assert!(draft(ITEMS_MAX.to_string()).map(drop).unwrap_err().to_string().contains("add a word"));
    assert!(draft((ITEMS_MAX + 1).to_string()).is_ok());
}

#[test]
fn registers_without_labels_get_different_ones() {
    let sources = ["ActiveEnergy", "ExportedEnergy"].map(|it| json!({"device": "meter", "property": it}));
    let registers =
        [false, true].map(|it| json!({"counter": {"maxPerHour": 43}, "prices": [{"value": 1}], "isCredit": it}));
    let parameters =
        written(&World::brief("metered").with(json!({"sources": sources, "parameters.registers": registers})));
    assert_eq!(parameters["registers"][0]["label"], "Consumption");
    assert_eq!(parameters["registers"][1]["label"], "Register 2");
}

#[test]
fn minutes_cannot_pass_for_months() {
    let draft = |period: &str, field: &str, time: &str| {
        World::brief("metered").with(json!({"period": period, field: time})).draft("seller").map(drop)
    };
    for field in ["minimumTerm", "notice", "correctionTime"] {
        let error = draft("1 month", field, "3m").unwrap_err().to_string();
        assert!(error.starts_with(field) && error.contains("3m means minutes"), "{error}");
    }
    assert!(draft("1 month", "notice", "3min").is_ok() && draft("24h", "notice", "3m").is_ok());
}

/// Returns the example shipment with an arbiter, and with some changes.
fn shipment(is_private: bool, changes: Value) -> World {
    let mut world = World::brief("cold-chain").with(json!({"arbiter": "auditor"})).with(changes);
    world.device.is_private = is_private;
    world
}

#[test]
fn the_arbiter_of_a_private_agreement_must_belong_to_a_member() {
    // The account ".2" belongs to no member.
    let refusal = |is_private| shipment(is_private, json!({"arbiter": ".2"})).draft("seller").err();
    assert!(refusal(true).unwrap().to_string().contains("name a third member"));
    assert!(refusal(false).is_none());
}

#[test]
fn an_offer_is_confidential_by_default_if_a_source_is_private() {
    // The chain shows the highest amount, which is the freight of 2,000.00, unless the offer is confidential.
    for (is_private, changes, expected) in [
        (true, json!({}), (true, 0)),
        (true, json!({"confidential": false}), (false, 200_000)),
        (false, json!({}), (false, 200_000)),
        (false, json!({"confidential": true}), (true, 0)),
    ] {
        let offer = shipment(is_private, changes.clone()).draft("seller").unwrap().offer;
        assert_eq!((offer.isConfidential, offer.money.maxCharge), expected, "{is_private} {changes}");
    }
}

#[test]
fn an_escrow_publishes_the_amounts_of_a_private_source_only_by_choice() {
    let escrow = shipment(true, json!({"currency": "ether"}));
    let error = escrow.draft("seller").unwrap_err().to_string();
    assert!(error.starts_with("confidential: ") && error.contains(r#""confidential": false"#), "{error}");

    // A trial seals nothing.
    let (file, terms, currency) = escrow.parsed();
    assert!(Draft::new(&escrow, &file, &terms, &currency).is_ok());
    assert!(escrow.with(json!({"confidential": false})).draft("seller").is_ok());
    assert!(shipment(false, json!({"currency": "ether"})).draft("seller").is_ok());
}
