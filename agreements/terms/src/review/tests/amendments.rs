//! The adversary writes the amendment. Nothing changes unseen, and an honest change needs no override.
use super::{
    NOW, World, account, messages, meter,
    mistakes::{Quirk, rent},
    objections,
};
use crate::{
    amendment::{AmendmentDraft, InForce},
    offer::{
        DeviceList, Draft,
        calendar::{DAY, HOUR, format_local_time},
    },
    review::{Concurrent, Replaced, changes::CHANGES_MAX},
};
use alloy_primitives::B256;
use pervade_contracts::agreements::{
    AgreementState, Bearer, ITEMS_MAX, Item, ParameterChange, Phase, SharedStream, SourceChange,
};
use pervade_rpc_types::AgreementReview;
use serde_json::{Value, json};

/// An agreement of three periods that is in force.
struct Deal {
    world: World,
    current: Draft,
    decided: u16,
}

impl Deal {
    fn new(world: World) -> Self {
        let world = world.with(json!({"periods": 3, "timeZone": "UTC"}));
        Self { current: world.draft("seller").unwrap(), world, decided: 0 }
    }

    /// Drafts an amendment of the supplier.
    fn amend(&self, file: Value) -> Draft {
        let Draft { offer, annex } = &self.current;
        let periods = offer.period_count();
        let state = &AgreementState {
            offerHash: offer.offer_hash(),
            phase: Phase::Active,
            hasNamedArbiter: false,
            offeredBlock: 1,
            billedUntil: offer.boundary(self.decided),
            version: 0,
            publishedBytes: 0,
            periods,
            decided: self.decided,
            supplierPeriods: periods,
            customerPeriods: periods,
            maxPeriods: periods,
            supplierBalance: 0,
            customerBalance: 0,
            supplier: Default::default(),
            customer: Default::default(),
            expiry: 0,
            notes: 0,
            notedBlock: 0,
        };
        let (_, terms, currency) = &self.world.parsed();
        let file = serde_json::from_value(file).unwrap();
        let current = InForce { id: 7, offer, annex, state, terms, currency, rules: pervade_rules::Rules::LATEST };
        let mut draft = AmendmentDraft::new(&self.world, current, &file, account("seller")).unwrap();
        draft.seal().unwrap();
        Draft { offer: draft.offer, annex: draft.annex }
    }

    /// Returns an amendment that changes nothing yet, and says that it can change all undecided bills.
    fn copy(&self) -> Draft {
        let mut draft = self.current.clone();
        draft.offer.amendment.agreement = 7;
        draft.offer.amendment.time = draft.offer.boundary(self.decided);
        draft
    }

    fn review(&self, draft: &Draft) -> AgreementReview {
        self.world.review_as(draft, Some(self.replaced()), false, &[])
    }

    fn replaced(&self) -> Replaced<'_> {
        let Draft { offer, annex } = &self.current;
        Replaced { offer, annex, end: offer.end(), decided: self.decided, billed_until: offer.boundary(self.decided) }
    }
}

fn rows(review: &AgreementReview) -> String {
    review.changes.iter().map(|it| format!("{}: {} => {}\n", it.label, it.before, it.after)).collect()
}

fn price(value: &str) -> Value {
    json!({"registers": [{"prices": [{"value": value}]}]})
}

/// Returns a meter at a fixed price of 0.30.
fn household() -> World {
    meter().with(json!({"parameters.registers.0.prices": [{"value": "0.30"}]}))
}

#[test]
fn an_honest_change_needs_no_override_even_if_the_offer_did() {
    let risks = json!({"start": "-36h", "waitingTime": "1m", "sources.0.trust": "gateway", "referee": ".2"});
    let mut deal = Deal::new(household().with(risks));
    deal.decided = 1;
    assert_eq!(
        objections(&deal.world.review(&deal.current, &[])),
        "past-start related-referee unsigned-source unusual-timing"
    );

    let to = json!({"device": "urn:example:meter-2", "property": "ActiveEnergy", "trust": "gateway"});
    // The second period has started at 02:13:20, and it is now 14:13:20.
    for (file, expected) in [
        (
            json!({"parameters": price("0.35")}),
            "Price per unit, from 2026-09-21 14:13:20+00:00: 0.3 EUR per kWh => 0.35",
        ),
        (json!({"parameters": price("0.05"), "from": "+12h"}), "=> 0.05 EUR per kWh"),
        (
            json!({"from": "-2h", "replace": [{"to": to, "lastValue": "24000", "firstValue": "5"}]}),
            "the old counter ends at",
        ),
        (json!({"end": "+1h"}), "End: 2026-09-23 02:13:20+00:00 => 2026-09-21 15:13:20+00:00"),
        (json!({"corrects": 0, "amount": "-4.20"}), "Correction of period 1: none => the customer gets 4.20 EUR back"),
        (json!({"periods": 4}), "Planned periods: 3 => 4"),
        (json!({"arbiter": "auditor"}), "Arbiter: the validators => auditor"),
    ] {
        let review = deal.review(&deal.amend(file.clone()));
        assert_eq!(objections(&review), "", "{file}: {:#?}", review.findings);
        assert!(rows(&review).contains(expected), "{file}: {}", rows(&review));
        assert!(review.summary[0].starts_with("The supplier (seller) proposes") && review.summary.concat().len() < 900);
    }

    let world = World::brief("cold-chain").with(json!({"start": "-1h"}));
    let shipment = Deal { current: world.draft("seller").unwrap(), world, decided: 0 };
    let review = shipment.review(&shipment.amend(json!({"cancel": true, "amount": "150"})));
    assert_eq!(objections(&review), "");
    assert!(rows(&review).contains("the customer pays the supplier 150.00 EUR") && rows(&review).contains("canceled"));
}

#[test]
fn an_item_that_is_added_next_to_a_signed_change_needs_no_override() {
    let meter = json!({"device": "urn:example:meter-2"});
    for parameters in [price("0.20"), price("0.40"), json!({"standingCharge": "5"}), json!({"standingCharge": "12"})] {
        for from in ["+1h", "+30h"] {
            let mut deal = Deal::new(household());
            deal.current = deal.amend(json!({"from": "+20h", "parameters": parameters}));
            let review = deal.review(&deal.amend(json!({"from": from, "add": [meter]})));
            assert_eq!(objections(&review), "", "{parameters} {from}: {:#?}", review.findings);
        }
    }
}

#[test]
fn what_an_amendment_makes_worse_needs_an_override() {
    let deal = Deal::new(household());
    let unsigned = json!({"device": "urn:example:meter-2", "property": "ActiveEnergy", "trust": "gateway"});
    for (file, expected) in [
        (json!({"replace": [{"to": unsigned, "lastValue": "24000", "firstValue": "0"}]}), "unsigned-source"),
        (json!({"referee": "seller.2"}), "related-referee"),
        (json!({"tolerance": "5.00"}), "high-tolerance"),
        (json!({"gapsBorneBy": "customer"}), "costly-silence"),
        (json!({"parameters": {"registers": [{"counter": {"maxPerHour": "43000"}}]}}), "high-rating"),
        (json!({"add": [{"device": "urn:example:meter-1"}]}), "already-paid"),
    ] {
        assert_eq!(objections(&deal.review(&deal.amend(file.clone()))), expected, "{file}");
    }

    // A meter in Wh must not become one that counts something else.
    let mut draft = deal.copy();
    let item = &mut draft.annex.items[0];
    let mut next = item.sources[0].clone();
    next.property = deal.world.mapping.properties.iter().find(|it| it.unit == "m3").unwrap().id;
    let change = |time, next| SourceChange { source: 0, time, next, isCounter: false, lastValue: 0, firstValue: 0 };
    item.sourceChanges = vec![change(NOW + HOUR, next), change(NOW + 2 * HOUR, item.sources[0].clone())];
    assert!(messages(&deal.review(&draft), "invalid-source").contains("another unit"));
}

#[test]
fn every_field_that_changes_has_a_row() {
    let deal = Deal::new(household());
    assert_eq!(rows(&deal.review(&deal.copy())), "");
    fn item(draft: &mut Draft) -> &mut Item {
        &mut draft.annex.items[0]
    }
    fn details(draft: &mut Draft, member: &str) {
        draft.annex.details = draft.annex.details.replacen('{', &format!("{{{member},"), 1);
    }
    let tricks: [(fn(&mut Draft), &str); 32] = [
        (|it| it.offer.payees[0] = account("thief"), "Payee 1"),
        (|it| it.offer.arbiter = account("bank"), "Arbiter"),
        (|it| it.offer.referee = account("bank"), "Referee"),
        (|it| it.offer.maxReadings += 1, "arbiter is paid"),
        (|it| it.offer.things.clear(), "Devices under which"),
        (
            |it| it.offer.streams.push(SharedStream { stream: B256::ZERO, device: B256::ZERO, from: 0, until: 0 }),
            "Shared private",
        ),
        (|it| it.offer.timing.earlyEnd = NOW + 3 * DAY, "Agreed early end"),
        (|it| *it.offer.timing.boundaries.last_mut().unwrap() += 1, "Length of period"),
        (|it| it.offer.timing.minimumEnd = NOW + DAY, "Minimum term"),
        (|it| it.offer.timing.noticeSeconds = 1, "Notice"),
        (|it| it.offer.timing.marginSeconds += 1, "Margin"),
        (|it| it.offer.timing.waitingSeconds += 1, "late readings"),
        (|it| it.offer.timing.responseSeconds += 1, "to state"),
        (|it| it.offer.timing.rulingSeconds += 1, "to rule"),
        (|it| it.offer.timing.correctionSeconds = 0, "to correct"),
        (|it| it.offer.money.gapBearer = Bearer::Supplier, "borne by"),
        (|it| it.offer.money.arbitrationDeposit += 1, "Cost of a dispute"),
        (|it| it.offer.amendment.lumpSums = vec![1], "pays the supplier 0.01 EUR"),
        (|it| it.annex.salt = B256::repeat_byte(9), "Secret"),
        (|it| details(it, r#""invoice": {"paymentDays": 1}"#), "Invoice / Payment days: none => 1"),
        (|it| details(it, r#""penalty": "5%""#), "Penalty: none => 5%"),
        // A member of the wrong type voids all details.
        (|it| details(it, r#""orderReference": 1"#), "Title: Electricity by day and night => none"),
        (|it| it.annex.details.push(' '), "Text of the details"),
        (|it| item(it).name = "Flat".into(), "Name"),
        (|it| item(it).lowest -= 1, "Lowest amount"),
        (|it| item(it).highest += 1, "Highest amount"),
        (|it| item(it).tolerance += 1, "Tolerance"),
        (|it| item(it).gapCap = 1, "Cap on"),
        (|it| item(it).from = NOW + 1, "Billed from"),
        (|it| item(it).until = NOW + 1, "Billed until"),
        (|it| item(it).sources[0].key = B256::ZERO.into(), "Source 1 in all undecided periods"),
        (|it| item(it).sources[0].mappingId = B256::repeat_byte(7), "0x0707"),
    ];
    for (trick, expected) in tricks {
        let mut draft = deal.copy();
        trick(&mut draft);
        let found = rows(&deal.review(&draft));
        assert!(found.contains(expected), "{expected}: {found}");
    }
}

#[test]
fn a_change_back_in_time_shows_its_real_date() {
    let mut deal = Deal::new(household().with(json!({"start": "-36h"})));
    deal.decided = 1;
    let mut draft = deal.amend(json!({"parameters": price("0.35"), "from": "+12h", "reason": "From tomorrow on"}));
    assert_eq!(messages(&deal.review(&draft), "past-start"), "");

    // The change claims to be history, so it applies to the whole running period.
    draft.annex.items[0].parameterChanges[0].time = NOW - 30 * HOUR;
    let review = deal.review(&draft);
    assert!(rows(&review).contains("from 2026-09-21 02:13:20+00:00: 0.3 EUR per kWh => 0.35"), "{}", rows(&review));
    assert!(messages(&review, "past-start").contains("2026-09-21 02:13:20"));
    assert_eq!(objections(&review), "wrong-time");
    assert!(review.summary.concat().contains("Bills change from 2026-09-21 02:13:20"));
}

#[test]
fn long_a_change_in_one_item_of_a_fleet_is_listed() {
    let mut deal = Deal::new(household());
    let first = deal.current.annex.items.remove(0);
    let meter = |index: usize| {
        let mut item = first.clone();
        item.sources[0].thing = B256::left_padding_from(&index.to_be_bytes());
        item.sources[0].key = alloy_primitives::keccak256(item.sources[0].thing).into();
        item
    };
    deal.current.annex.items = (1..=ITEMS_MAX).map(meter).collect();
    let dearer =
        Deal::new(household()).amend(json!({"parameters": price("0.35"), "from": "+24h"})).annex.items.remove(0);

    let mut draft = deal.copy();
    for index in [2, 3, 4, 9_999] {
        draft.annex.items[index] = Item { sources: draft.annex.items[index].sources.clone(), ..dearer.clone() };
    }
    let review = deal.review(&draft);
    assert_eq!(objections(&review), "");
    assert!(rows(&review).contains("Items 3 to 5, 10000: Registers / Prices / Price per unit"), "{}", rows(&review));

    // Four different changes in each item are the most that a review lists.
    let mut draft = deal.copy();
    for (item, number) in draft.annex.items.iter_mut().zip(1u64..) {
        item.name = number.to_string();
        item.from = number;
        item.until = NOW + 3 * DAY + number;
        item.sources[0].subject = B256::repeat_byte(1);
    }
    assert_eq!(deal.review(&draft).changes.len(), CHANGES_MAX);
    draft.annex.items[0].tolerance -= 1;
    assert!(messages(&deal.review(&draft), "invalid-terms").contains("Split it"));
}

#[test]
fn a_cut_must_not_double_a_fixed_charge() {
    // These terms deduct a fixed balance in each run after the first.
    for (quirk, time, expected) in [
        (Quirk::None, NOW + HOUR, ""),
        (Quirk::ForgetsBalance, NOW + HOUR, "double-charge"),
        (Quirk::ForgetsBalance, NOW + DAY, ""),
    ] {
        let deal = Deal::new(rent(quirk).with(json!({"start": "now", "period": "24h"})));
        let mut draft = deal.copy();
        let parameters = draft.annex.items[0].parameters.clone();
        draft.annex.items[0].parameterChanges.push(ParameterChange { time, parameters });
        let review = deal.review(&draft);
        assert_eq!(objections(&review), expected, "{:#?}", review.findings);
        assert!(rows(&review).starts_with("The bill is cut at"));
    }
}

#[test]
fn a_change_of_a_meters_unit_or_direction_makes_the_terms_fail() {
    let mut deal = Deal::new(household().with(json!({"start": "-36h"})));
    deal.decided = 1;
    for change in [json!({"parameters.unit": "MWh"}), json!({"parameters.registers.0.isCredit": true})] {
        let other = household().with(json!({"parameters.registers.0.counter.maxPerHour": "43"})).with(change);
        let parameters = Deal::new(other).current.annex.items[0].parameters.clone();
        for time in [deal.current.offer.boundary(1), deal.current.offer.boundary(2)] {
            let mut draft = deal.copy();
            draft.annex.items[0].parameterChanges.push(ParameterChange { time, parameters: parameters.clone() });
            assert!(messages(&deal.review(&draft), "failing-terms").contains("unit or the direction"));
        }
    }
}

#[test]
fn an_agreed_future_change_is_not_undone_unawares() {
    let mut deal = Deal::new(household());
    deal.current = deal.amend(json!({"parameters": price("0.25"), "from": "+48h"}));
    assert_eq!(objections(&deal.review(&deal.amend(json!({"parameters": {"standingCharge": "10"}})))), "");
    let mut draft = deal.copy();
    draft.annex.items[0].parameterChanges.clear();
    let review = deal.review(&draft);
    assert_eq!(objections(&review), "undone-change");
    assert!(rows(&review).contains("0.25 EUR per kWh => 0.3 EUR per kWh"));

    // A notice has ended the agreement after two periods, which any new schedule undoes.
    let noticed = Replaced { end: NOW + 2 * DAY, ..deal.replaced() };
    let review = deal.world.review_as(&deal.amend(json!({"periods": 4})), Some(noticed), false, &[]);
    assert_eq!(objections(&review), "undone-change");
    assert!(rows(&review).contains(", by a notice =>"));
}

#[test]
fn a_referee_is_told_that_an_escrow_lacks_the_debtors_money() {
    for (currency, amount, is_stand_in, expected) in [
        ("ether", 500, true, "unfunded-lump-sum"),
        ("ether", 500, false, ""),
        // The proposer has paid what it owes itself.
        ("ether", -500, true, ""),
        ("EUR", 500, true, ""),
    ] {
        let deal = Deal::new(household().with(json!({"currency": currency})));
        let mut draft = deal.copy();
        draft.offer.amendment.isCorrection = true;
        draft.offer.amendment.lumpSums = vec![amount];
        assert_eq!(objections(&deal.world.review_as(&draft, Some(deal.replaced()), is_stand_in, &[])), expected);
    }
}

/// Returns a household whose meter is private.
fn private_household() -> World {
    let mut world = household().with(json!({"arbiter": "auditor"}));
    world.device.is_private = true;
    world
}

#[test]
fn the_review_says_until_when_a_whole_fleet_is_spared_from_erasure() {
    let deal = Deal::new(private_household());
    let tag = B256::repeat_byte(7);
    let [single, whole] = [tag, B256::ZERO].map(|shared| {
        let mut draft = deal.current.clone();
        draft.annex.items[0].sources[0].device = tag;
        draft.offer.streams[0].device = shared;
        messages(&deal.world.review(&draft, &[]), "wide-access")
    });
    let end = format_local_time(deal.current.offer.end(), &jiff::tz::TimeZone::UTC);
    assert_eq!(single, "");
    assert!(
        ["all devices", "Neither erasure nor retention", end.as_str()].iter().all(|it| whole.contains(it)),
        "{whole}"
    );
}

#[test]
fn a_list_must_have_exactly_the_devices_and_times_of_the_items() {
    let deal = Deal::new(private_household());
    let mut draft = deal.current.clone();
    draft.annex.items[0].sources[0].device = B256::repeat_byte(7);
    let changes: [fn(&mut Vec<Item>); 3] = [
        |_| (),
        |items| items[0].until = NOW + HOUR,
        |items| {
            items.push(items[0].clone());
            items[1].sources[0].device = B256::repeat_byte(8);
        },
    ];
    let findings = changes.map(|change| {
        let mut listed = draft.annex.clone();
        change(&mut listed.items);
        let mut draft = draft.clone();
        draft.offer.streams[0].device = DeviceList::of(&draft.offer, &listed, draft.offer.streams[0].stream).id();
        let review = deal.world.review(&draft, &[]);
        assert_eq!(messages(&review, "wide-access"), "");
        messages(&review, "invalid-source").contains("list of devices")
    });
    assert_eq!(findings, [false, true, true]);
}

#[test]
fn a_private_source_must_be_shared_for_all_of_its_billed_time() {
    let deal = Deal::new(private_household());
    let start = deal.current.offer.boundary(0);
    let end = deal.current.offer.end();
    for (from, until, expected) in [(start, end, ""), (start + 1, 0, "invalid-source"), (0, end - 1, "invalid-source")]
    {
        let [first, amendment] = [deal.current.clone(), deal.copy()].map(|mut draft| {
            draft.offer.streams[0].from = from;
            draft.offer.streams[0].until = until;
            draft
        });
        assert_eq!([deal.world.review(&first, &[]), deal.review(&amendment)].map(|it| objections(&it)), [expected; 2]);
    }

    // An honest exchange shares each meter only for its own time.
    let to = json!({"device": "urn:example:meter-2", "property": "ActiveEnergy"});
    let exchange = deal.amend(json!({"from": "+5h", "replace": [{"to": to, "lastValue": "29000", "firstValue": "5"}]}));
    assert_eq!(exchange.offer.streams[0].until, NOW + 5 * HOUR);
    assert_eq!(messages(&deal.review(&exchange), "invalid-source"), "");
}

#[test]
fn a_first_offer_cannot_hide_a_change() {
    let deal = Deal::new(household());
    assert_eq!(objections(&deal.world.review(&deal.current, &[])), "");
    let item = &deal.current.annex.items[0];
    let time = NOW + DAY;
    let next = item.sources[0].clone();
    let invented = SourceChange { source: 0, time, next, isCounter: true, lastValue: 58_000, firstValue: 38_000 };
    let price = ParameterChange { time, parameters: item.parameters.clone() };
    for changed in [
        Item { sourceChanges: vec![invented], ..item.clone() },
        Item { parameterChanges: vec![price], ..item.clone() },
        Item { from: time, ..item.clone() },
        Item { until: time, ..item.clone() },
    ] {
        let mut draft = deal.current.clone();
        draft.annex.items[0] = changed;
        assert_eq!(objections(&deal.world.review(&draft, &[])), "partial-review");
    }
}

#[test]
fn declared_values_are_listed_as_long_as_a_bill_can_read_them() {
    let deal = Deal::new(household());
    let first = deal.current.offer.boundary(0) - u64::from(deal.current.offer.timing.marginSeconds);
    for (time, is_listed) in [(first, true), (first - 1, false)] {
        let mut draft = deal.copy();
        let item = &mut draft.annex.items[0];
        let next = item.sources[0].clone();
        item.sourceChanges.push(SourceChange { source: 0, time, next, isCounter: true, lastValue: 0, firstValue: 0 });
        assert_eq!(rows(&deal.review(&draft)).contains("the old counter ends at"), is_listed);
    }
}

#[test]
fn the_lump_sum_of_a_confidential_amendment_is_not_shown_again() {
    let mut deal = Deal::new(household().with(json!({"arbiter": "auditor", "confidential": true})));
    let credit = deal.amend(json!({"amount": "-5.00"}));
    assert!(rows(&deal.review(&credit)).contains("gets 5.00 EUR back"));
    deal.current = credit;
    let review = deal.review(&deal.amend(json!({"end": "+30h"})));
    assert_eq!(objections(&review), "");
    assert!(rows(&review).starts_with("End: ") && !rows(&review).contains("5.00"), "{}", rows(&review));
}

#[test]
fn the_values_of_an_exchange_are_compared_with_the_readings() {
    // Both meters read 22,000 Wh two hours ago, and 22,250 Wh a quarter of an hour later.
    let deal = Deal::new(household().with(json!({"start": "-3h"})));
    let to = json!({"device": "urn:example:meter-2", "property": "ActiveEnergy"});
    let review = |last: &str, first: &str| {
        deal.review(
            &deal.amend(json!({"from": "-2h", "replace": [{"to": to, "lastValue": last, "firstValue": first}]})),
        )
    };
    let overstated = messages(&review("742000", "22200"), "unverified-assumption");
    assert!(overstated.contains("adds 720000 Wh") && overstated.contains("adds 50 Wh"), "{overstated}");
    for (last, first, is_contradicted) in [("22000", "22250", false), ("22", "22250", true), ("22000", "22251", true)] {
        let notes = messages(&review(last, first), "false-assumption");
        assert_eq!(notes.contains("contradicts its declared value"), is_contradicted, "{last} {first}");
    }

    // A value in kWh for one in Wh, or the other way round, needs an override. A display's rounding does not.
    for (last, first, expected) in [
        ("22", "22250", "false-assumption"),
        ("22000000", "22250", "unverified-assumption"),
        ("21990", "22251", ""),
        ("22100", "22200", ""),
    ] {
        assert_eq!(objections(&review(last, first)), expected, "{last} {first}");
    }
}

#[test]
fn a_device_that_an_amendment_brings_in_is_seen_to_report() {
    let to = json!({"device": "new", "property": "ActiveEnergy"});
    for (file, has_reported, expected) in [
        (replacement(0, to.clone()), true, ""),
        (replacement(0, to), false, "unseen-source"),
        (json!({"add": [{"device": "new"}]}), false, "unseen-source"),
        (json!({"parameters": price("0.35")}), false, ""),
    ] {
        let own_readings = if has_reported { Vec::new() } else { vec![("new", Vec::new())] };
        let deal = Deal::new(World { is_development: false, own_readings, ..fleet(["a", "b"]) });
        assert_eq!(objections(&deal.review(&deal.amend(file.clone()))), expected, "{file}");
    }
}

#[test]
fn the_author_of_an_end_is_told_that_it_can_be_accepted_afterward() {
    let deal = Deal::new(household());
    for (end, expiry, is_told) in [("+30h", "+30h", false), ("+30h", "+31h", true), ("+5m", "+6m", true)] {
        let draft = deal.amend(json!({"end": end, "expiry": expiry}));
        let review = deal.world.review_for(&draft, Some(deal.replaced()), false, account("seller"), &[]);
        assert_eq!(messages(&review, "late-expiry").contains("Withdraw this proposal"), is_told);
    }
}

#[test]
fn a_public_offer_with_an_arbiter_names_the_appeal_to_the_validators() {
    let worlds = [household().with(json!({"arbiter": "auditor"})), household(), private_household()];
    let names_appeal = |world: World| {
        let review = world.review(&world.draft("seller").unwrap(), &[]);
        review.trust.concat().contains("If the arbiter is overdue")
    };
    assert_eq!(worlds.map(names_appeal), [true, false, false]);
}

/// Returns a household with an item for each of some meters.
fn fleet(devices: [&str; 2]) -> World {
    let items = devices.map(|device| json!({"device": device}));
    household().with(json!({"sources": [{"property": "ActiveEnergy"}], "items": items}))
}

/// Returns an amendment file that gives an item another source in five hours.
fn replacement(item: u32, to: Value) -> Value {
    json!({"from": "+5h", "replace": [{"item": item, "to": to, "lastValue": "29000", "firstValue": "5"}]})
}

#[test]
fn long_an_accepted_double_payment_excuses_no_other_meter_or_time() {
    // Both agreements bill the meter `a`, and the other one lasts a day longer.
    let Draft { offer, annex } = fleet(["urn:a", "urn:c"]).with(json!({"periods": 4})).draft("seller").unwrap();
    let other =
        Concurrent { id: 1, end: offer.end(), offer: offer.into(), is_pending: false, annex: Some(annex.into()) };
    let mut deal = Deal::new(fleet(["urn:a", "urn:b"]));
    for (file, if_readable, if_unreadable) in [
        (json!({"parameters": price("0.35")}), "", ""),
        (json!({"end": "+30h"}), "", ""),
        (replacement(1, json!({"device": "urn:d"})), "", "already-paid"),
        (replacement(1, json!({"device": "urn:c"})), "already-paid", "already-paid"),
        (json!({"periods": 4}), "already-paid", "already-paid"),
    ] {
        let draft = deal.amend(file.clone());
        for (annex, expected) in [(other.annex.clone(), if_readable), (None, if_unreadable)] {
            deal.world.concurrent = vec![Concurrent { annex, ..other.clone() }];
            let review = deal.world.review_as(&draft, Some(deal.replaced()), true, &[]);
            assert_eq!(objections(&review), expected, "{file}");
            assert!(messages(&review, "already-paid").contains("agreement 1"));
        }
    }
}

#[test]
fn an_incomplete_search_is_excused_only_for_what_is_already_billed() {
    let mut deal = Deal::new(household());
    deal.world.is_supplier_search_complete = false;
    for (file, expected) in
        [(json!({"end": "+30h"}), ""), (replacement(0, json!({"device": "urn:b"})), "partial-review")]
    {
        assert_eq!(objections(&deal.review(&deal.amend(file))), expected);
    }
}

#[test]
fn an_accepted_rating_excuses_no_higher_one() {
    let deal = Deal::new(household().with(json!({"parameters.registers.0.counter.maxPerHour": "43000"})));
    for (rating, expected) in [("42000", ""), ("44000", "high-rating")] {
        let file = json!({"parameters": {"registers": [{"counter": {"maxPerHour": rating}}]}});
        assert_eq!(objections(&deal.review(&deal.amend(file))), expected);
    }
}

#[test]
fn an_unsigned_meter_that_was_replaced_excuses_no_later_one() {
    let mut deal = Deal::new(household().with(json!({"sources.0.trust": "gateway"})));
    deal.current = deal.amend(replacement(0, json!({"device": "urn:signed"})));
    assert_eq!(objections(&deal.review(&deal.amend(json!({"parameters": price("0.35")})))), "");
    for device in ["urn:example:meter-1", "urn:other"] {
        let mut file = replacement(0, json!({"device": device, "trust": "gateway"}));
        file["from"] = "+9h".into();
        assert_eq!(objections(&deal.review(&deal.amend(file))), "unsigned-source", "{device}");
    }
}

#[test]
fn a_changed_price_is_named_by_its_day_and_time() {
    let tariff = |value: &str| json!([{"from": "Mon 00:00", "value": "0.30"}, {"from": "Sat 06:00", "value": value}]);
    let deal = Deal::new(meter().with(json!({"parameters.registers.0.prices": tariff("0.20")})));
    let found = rows(&deal.review(&deal.amend(json!({"parameters": {"registers": [{"prices": tariff("0.25")}]}}))));
    assert!(found.contains("Prices (Sat 06:00:00) / Price per unit") && !found.contains("(Mon"), "{found}");
}

#[test]
fn a_source_that_stays_on_a_replaced_device_needs_an_override() {
    let world = World::brief("cold-chain");
    let deal = Deal { current: world.draft("seller").unwrap(), world, decided: 0 };
    let moved = |source: u32| json!({"source": source, "to": {"device": "urn:example:truck-8"}});
    let review = |replace: Value| deal.review(&deal.amend(json!({"from": "+1h", "replace": replace})));

    let partial = review(json!([moved(0)]));
    assert!(objections(&partial).contains("silent-source"));
    assert!(messages(&partial, "silent-source").contains("Source 2 still reads the old device"));
    assert!(!messages(&review(json!([moved(0), moved(1)])), "silent-source").contains("old device"));
}

#[test]
fn an_end_within_a_period_is_said_to_drop_the_minimum_charge() {
    // The first period ends in 24 hours.
    for (lowest, end, is_noted) in [("20", "+30h", true), ("20", "+24h", false), ("0", "+30h", false)] {
        let deal = Deal::new(household().with(json!({"lowest": lowest})));
        let review = deal.review(&deal.amend(json!({"end": end})));
        assert_eq!(messages(&review, "wrong-range").contains("No minimum charge"), is_noted, "{lowest} {end}");
    }
}
