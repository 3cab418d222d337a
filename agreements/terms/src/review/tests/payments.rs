//! No unit is paid for twice: not in two agreements, not after a move, and not under another name.
use super::{NOW, World, account, messages, objections};
use crate::{
    offer::{Draft, calendar::HOUR},
    review::{
        Concurrent,
        claims::{CLAIMS_MAX, claims},
    },
};
use alloy_primitives::B256;
use pervade_contracts::agreements::{Claim, Offer, SharedStream, SourceChange};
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

/// Returns an offer for one machine. Without a subject, it pays for all readings of the device.
fn machine(device: &str, subject: Option<&str>, key: u8) -> Draft {
    let changes = json!({"sources.0.device": device, "sources.0.subject": subject.unwrap_or("any")});
    let mut world = World::brief("availability").with(changes);
    world.device.key = B256::repeat_byte(key).into();
    let mut draft = world.draft("seller").unwrap();
    if subject.is_none() {
        draft.annex.items[0].sources[0].subject = B256::ZERO;
    }
    draft
}

const SECRET: Option<B256> = Some(B256::repeat_byte(0x5e));
const OTHER_SECRET: Option<B256> = Some(B256::repeat_byte(0x5f));

/// Returns an offer for one private machine, which it lists by its tag.
fn private_machine(tag: u8, subject: &str, key: u8) -> Draft {
    let mut draft = machine("press", Some(subject), key);
    let source = &mut draft.annex.items[0].sources[0];
    source.device = B256::repeat_byte(tag);
    draft.offer.streams = vec![SharedStream { stream: source.thing, device: source.device, from: 0, until: 0 }];
    draft
}

fn claimed(draft: &Draft, secret: Option<B256>) -> Vec<Claim> {
    claims(&draft.offer, &draft.annex, None, secret)
}

/// Applies the contract's rule to the claims of two offers for the same time.
fn collide(own: &[Claim], others: &[Claim]) -> bool {
    own.iter().any(|own| others.iter().any(|it| it.topic == own.topic && (it.group == 0 || it.group != own.group)))
}

/// Returns whether two offers conflict if the same node has reviewed them.
fn conflict(one: &Draft, other: &Draft) -> bool {
    collide(&claimed(one, SECRET), &claimed(other, SECRET))
}

#[test]
fn the_claims_of_two_offers_conflict_only_if_they_pay_for_the_same_readings() {
    let paid = machine("press", Some("left"), 1);
    for (other, expected) in [
        (machine("press", Some("left"), 1), true),
        (machine("press", None, 1), true),
        (machine("twin", Some("right"), 1), true),
        (machine("press", Some("right"), 1), false),
        (machine("other", Some("left"), 2), false),
    ] {
        assert_eq!([conflict(&paid, &other), conflict(&other, &paid)], [expected; 2]);
        assert_eq!(collide(&claimed(&paid, None), &claimed(&other, None)), expected);
    }

    // An amendment claims its devices again, unless it changes neither the items nor the time.
    let Draft { offer, annex } = &paid;
    assert!(claims(offer, annex, Some(offer), SECRET).is_empty());
    let mut shorter = offer.clone();
    shorter.timing.earlyEnd = offer.end() - 1;
    for current in [shorter, Offer { annexRoot: B256::ZERO, ..offer.clone() }] {
        assert!(claims(offer, annex, Some(&current), SECRET) == claimed(&paid, SECRET));
    }
}

#[test]
fn an_offer_with_too_many_devices_claims_all() {
    let unrelated = machine("other", None, 2);
    // One claim is for all devices, and one for the key that these things share.
    for (count, expected) in [(CLAIMS_MAX - 2, false), (CLAIMS_MAX - 1, true)] {
        let mut fleet = machine("press", None, 1);
        fleet.annex.items = vec![fleet.annex.items[0].clone(); count];
        for (item, number) in fleet.annex.items.iter_mut().zip(1..=u8::MAX) {
            item.sources[0].thing = B256::with_last_byte(number);
        }
        assert_eq!(conflict(&fleet, &unrelated), expected);
    }
}

#[test]
fn the_claims_of_one_key_under_two_ids_conflict_whichever_nodes_review_them() {
    let paid = private_machine(7, "left", 1);
    for twin in [private_machine(8, "left", 1), machine("twin", None, 1)] {
        for secret in [SECRET, OTHER_SECRET, None] {
            for twins_secret in [SECRET, None] {
                assert!(collide(&claimed(&paid, secret), &claimed(&twin, twins_secret)), "{secret:?} {twins_secret:?}");
            }
        }
    }

    // One node can prepare any number of other devices at once, whether they are private or public.
    for other in [private_machine(8, "left", 2), machine("other", None, 2)] {
        assert!(!conflict(&paid, &other));
    }
}

#[test]
fn the_claims_of_a_private_device_reveal_neither_its_key_nor_its_subject() {
    let draft = private_machine(7, "left", 1);
    assert!(claimed(&draft, SECRET) == claimed(&private_machine(7, "right", 1), SECRET));

    // Whoever knows the key but not the secret can derive only the topics for all devices and for the listed tag.
    let published = claimed(&draft, SECRET);
    let guessed = [claimed(&draft, OTHER_SECRET), claimed(&machine("press", None, 1), None)].concat();
    let known = published.iter().filter(|own| guessed.iter().any(|it| it.topic == own.topic));
    assert_eq!((known.count(), published.len()), (2, 3));
    assert!(matches!(claimed(&draft, None)[..], [Claim { group: 0, .. }]));

    let mut unlisted = draft;
    unlisted.offer.streams[0].device = B256::ZERO;
    assert!(matches!(claimed(&unlisted, SECRET)[..], [Claim { group: 0, .. }]));
}

#[test]
fn unreadable_items_of_another_supplier_may_have_the_same_key() {
    let mut draft = private_machine(7, "left", 2);
    draft.offer.supplier = account("grid");
    draft.offer.things.clear();
    let readable = in_force(draft);
    let unreadable = Concurrent { annex: None, ..readable.clone() };
    for (other, expected) in [(readable, ""), (unreadable, "already-paid")] {
        let mut world =
            World::brief("availability").with(json!({"sources.0.device": "twin", "sources.0.subject": "left"}));
        world.device.key = B256::repeat_byte(1).into();
        assert_eq!(objections(&beside(other, world).offered_by("seller")), expected);
    }
}
