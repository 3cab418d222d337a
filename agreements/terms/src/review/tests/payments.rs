//! No unit is paid for twice: not in two agreements, not after a move, and not under another name.
use super::{NOW, World, account, messages, objections};
use crate::{
    offer::{Draft, calendar::HOUR},
    review::Concurrent,
};
use alloy_primitives::B256;
use pervade_contracts::agreements::SourceChange;
use serde_json::json;

fn in_force(Draft { offer, annex }: Draft) -> Concurrent {
    Concurrent { id: 1, end: offer.end(), offer: offer.into(), is_pending: false, annex: Some(annex.into()) }
}

fn beside(other: Concurrent, world: World) -> World {
    World { concurrent: vec![other], ..world }
}

#[test]
fn neither_a_subject_nor_a_replacement_hides_a_second_payment() {
    let on = |device: &str, subject: &str, key: u8| {
        let mut world =
            World::brief("availability").with(json!({"sources.0.device": device, "sources.0.subject": subject}));
        world.device.key = B256::repeat_byte(key).into();
        world
    };
    let mut draft = on("press", "left", 1).draft("seller").unwrap();
    let next = on("new", "left", 2).draft("seller").unwrap().annex.items.remove(0).sources.remove(0);
    let change = SourceChange { source: 0, time: NOW + 1_800, next, isCounter: false, lastValue: 0, firstValue: 0 };
    draft.annex.items[0].sourceChanges.push(change);
    let paid = in_force(draft);
    for (world, expected) in [
        (on("press", "right", 1), ""),
        (on("twin", "twin", 1), "already-paid"),
        (on("new", "left", 2), "already-paid"),
        (on("other", "left", 3), ""),
        // The replaced machine is free after half an hour.
        (on("press", "left", 1).with(json!({"start": "+1799s"})), "already-paid"),
        (on("press", "left", 1).with(json!({"start": "+1800s"})), ""),
    ] {
        assert_eq!(objections(&beside(paid.clone(), world).offered_by("seller")), expected);
    }
}

#[test]
fn the_next_tenant_does_not_pay_for_the_days_of_the_last() {
    let tenancy = || World::brief("metered").with(json!({"customer": "tenant"})).draft("seller").unwrap();
    let mut removed = tenancy();
    removed.annex.items[0].until = NOW + 10 * HOUR;
    let ended = Concurrent { end: NOW + 10 * HOUR, ..in_force(tenancy()) };
    for other in [ended, in_force(removed)] {
        for (start, expected) in [("+35999s", true), ("+10h", false)] {
            let world = beside(other.clone(), World::brief("metered").with(json!({"start": start})));
            for proposer in ["seller", "buyer"] {
                assert_eq!(objections(&world.offered_by(proposer)).contains("already-paid"), expected, "{start}");
            }
        }
    }

    // A grid operator bills the same meter for another charge, and a truck has the loads of two shippers.
    let grid = World::brief("metered").with(json!({"supplier": "grid", "customer": "tenant"})).draft("grid").unwrap();
    assert_eq!(objections(&beside(in_force(grid), World::brief("metered")).offered_by("seller")), "");
    let load = World::brief("cold-chain").with(json!({"customer": "shipper"})).draft("seller").unwrap();
    assert_eq!(objections(&beside(in_force(load), World::brief("cold-chain")).offered_by("seller")), "");
}

#[test]
fn an_unfinished_search_for_other_customers_needs_an_override_for_a_meter() {
    for (template, is_complete, expected) in
        [("metered", false, "partial-review"), ("metered", true, ""), ("cold-chain", false, "")]
    {
        let world = World { is_supplier_search_complete: is_complete, ..World::brief(template) };
        assert_eq!(objections(&world.offered_by("seller")), expected, "{template}");
    }
}

#[test]
fn a_private_meter_is_free_once_the_last_tenant_no_longer_reads_it() {
    let tenancy = |customer: &str| {
        let mut world = World::brief("metered").with(json!({"customer": customer, "arbiter": "auditor"}));
        world.device.is_private = true;
        world
    };
    for (until, expected) in [(NOW + 1, "already-paid"), (NOW, "")] {
        let mut draft = tenancy("tenant").draft("seller").unwrap();
        draft.offer.streams[0].until = until;
        let unreadable = Concurrent { annex: None, ..in_force(draft) };
        assert_eq!(objections(&beside(unreadable, tenancy("buyer")).offered_by("seller")), expected);
    }
}

#[test]
fn other_payees_do_not_insure_one_risk_twice() {
    let cover = |farmer: &str, payee: &str| {
        let mut world = World::brief("index-insurance").with(json!({"supplier": farmer, "items": [{"payee": payee}]}));
        world.device.owner = account("weather");
        world
    };
    let first = in_force(cover("seller", "cousin").draft("seller").unwrap());
    for (farmer, payee, expected) in [
        ("seller", "uncle", "already-paid"),
        ("seller.2", "uncle", "already-paid"),
        ("neighbor", "cousin", "already-paid"),
        ("neighbor", "neighbor", ""),
    ] {
        let review = beside(first.clone(), cover(farmer, payee)).offered_by(farmer);
        assert_eq!(objections(&review), expected, "{farmer} {payee}");
        assert!(messages(&review, "already-paid").contains("agreement 1"));
    }
    let twice = cover("seller", "cousin").with(json!({"items": [{"payee": "cousin"}, {"payee": "uncle"}]}));
    assert_eq!(objections(&twice.offered_by("seller")), "already-paid");
}
