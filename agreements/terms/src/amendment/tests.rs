//! Amends the example offers. The electricity costs 9.50 per period, and 0.34 by day and 0.21 by night per kWh.
use super::*;
use crate::{
    offer::{Draft, Drafter, calendar::HOUR},
    review::tests::world::{NOW, World, account},
    templates,
};
use pervade_billing::{Carry, Input, PARTS_MAX, Period};
use pervade_contracts::agreements::{ParameterChange, STREAMS_MAX};
use pervade_rpc_types::{OfferFile, TermsChoice};

/// An agreement that starts now, with three periods of 24 hours.
struct Deal {
    world: World,
    offer: Offer,
    annex: Annex,
    state: AgreementState,
    rules: &'static Rules,
}

impl Deal {
    fn new(template: &str, changes: Value) -> Self {
        Self::of(World::new(template).with(json!({"period": "24h", "periods": 3})).with(changes))
    }

    fn of(world: World) -> Self {
        let Draft { offer, annex, .. } = world.draft("seller").unwrap();
        let periods = offer.period_count();
        let state = AgreementState {
            offerHash: offer.offer_hash(),
            phase: Phase::Active,
            hasNamedArbiter: !offer.arbiter.is_zero(),
            offeredBlock: 1,
            billedUntil: offer.boundary(0),
            version: 0,
            publishedBytes: offer.annexBytes,
            periods,
            decided: 0,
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
        Self { world, offer, annex, state, rules: Rules::LATEST }
    }

    fn private(changes: Value) -> Self {
        let mut world = World::new("metered").with(json!({"period": "24h", "periods": 3, "arbiter": "auditor"}));
        world.device.is_private = true;
        Self::of(world.with(changes))
    }

    fn decide(&mut self, periods: u16) {
        self.state.decided = periods;
        self.state.billedUntil = self.offer.boundary(periods);
    }

    fn terms(&self) -> &'static Terms {
        &templates::all().iter().find(|it| it.terms.code_hash() == self.offer.termsHash).unwrap().terms
    }

    fn draft(&self, file: Value) -> Result<(Offer, Annex, Vec<u8>), OfferError> {
        let file: AmendmentFile = serde_json::from_value(file).unwrap();
        let Self { offer, annex, state, .. } = self;
        let currency = &Currency::iso("EUR").unwrap();
        let current = InForce { id: 7, offer, annex, state, terms: self.terms(), currency, rules: self.rules };
        let mut draft = AmendmentDraft::new(&self.world, current, &file, account("buyer"))?;
        let encoded = draft.seal()?;
        Ok((draft.offer, draft.annex, encoded))
    }

    #[track_caller]
    fn amend(&mut self, file: Value) {
        (self.offer, self.annex, _) = self.draft(file).unwrap();
        self.state.version += 1;
    }

    #[track_caller]
    fn refuses(&self, file: Value, expected: &str) {
        let error = self.draft(file).map(drop).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }

    /// Returns the standing charge and the price by day that an item has some hours from now.
    fn prices(&self, item: usize, hours: u64) -> [String; 2] {
        let file = OfferFile { terms: TermsChoice::default(), ..OfferFile::default() };
        let currency = Currency::iso("EUR").unwrap();
        let drafter = Drafter::new(&self.world, &file, self.terms(), &currency, self.offer.timing.boundaries.clone());
        let item = &self.annex.items[item];
        let written =
            drafter.unwrap().written(items::parameters_after(item, NOW + hours * HOUR), &item.sources).unwrap();
        let number = |value: &Value| value.as_str().unwrap().parse::<f64>().unwrap().to_string();
        [&written["standingCharge"], &written["registers"][0]["prices"][0]["value"]].map(number)
    }
}

fn day_price(value: &str) -> Value {
    json!({"registers": {"0": {"prices": [{"from": "06:00", "value": value}, {"from": "22:00", "value": "0.21"}]}}})
}

fn exchange(from: &str, device: &str) -> Value {
    json!({"from": from, "replace": [{"to": {"device": device}, "lastValue": "900", "firstValue": "5"}]})
}

/// Returns an offer without what the referee may change, as `_bargain` in `Amendments.sol` sees it.
fn bargain(offer: &Offer) -> Offer {
    let Offer { payees, referee, itemCount, maxReadings, mut timing, money, .. } = offer.clone();
    timing.expiry = 0;
    Offer { payees, referee, itemCount, maxReadings, timing, money, ..Offer::default() }
}

#[test]
fn a_new_price_applies_from_its_time_and_the_limits_cover_both() {
    let mut deal = Deal::new("metered", json!({}));
    let before = deal.annex.items[0].clone();
    let replaced = deal.offer.offer_hash();
    deal.amend(json!({"from": "+30h", "parameters": day_price("0.17")}));
    assert_eq!([deal.prices(0, 29), deal.prices(0, 30)], [["9.5", "0.34"], ["9.5", "0.17"]]);
    let Amendment { agreement, replaces, time, .. } = deal.offer.amendment;
    assert_eq!((agreement, replaces, time, deal.offer.proposer), (7, replaced, NOW + 30 * HOUR, account("buyer")));
    assert_eq!(deal.annex.items[0].highest, before.highest);

    // A day at 43 kW has 1,032 kWh, which now cost up to 0.68 each.
    deal.amend(json!({"from": "+40h", "parameters": day_price("0.68")}));
    assert!(deal.annex.items[0].highest > before.highest * 3 / 2);
    assert_eq!(deal.offer.money.maxCharge, deal.annex.max_charge());
}

#[test]
fn a_weekly_tariff_changes_only_as_a_whole_list() {
    let office = |value: &str| json!([{"from": "Mon-Fri 08:00", "value": value}, {"from": "18:00", "value": "0.10"}]);
    let offered = |value: &str| Deal::new("metered", json!({"parameters.registers.0.prices": office(value)}));
    let change = |prices: Value| json!({"parameters": {"registers": [{"prices": prices}]}});
    let mut deal = offered("0.30");
    deal.refuses(change(json!({"0": {"value": "0.36"}})), "give the whole list");
    deal.refuses(change(json!([{"value": "0.36"}, {"value": "0.10"}])), "give the whole list");
    deal.amend(change(office("0.36")));
    assert_eq!(deal.annex.items[0].parameters, offered("0.36").annex.items[0].parameters);
}

#[test]
fn only_a_fixed_price_changes_by_its_position() {
    let offered = |prices: Value| Deal::new("metered", json!({"parameters.registers.0.prices": prices}));
    let change = |prices: Value| json!({"parameters": {"registers": [{"prices": prices}]}});
    let night = json!({"from": "22:00", "value": "0.2"});
    let daily = offered(json!([{"value": "0.2"}, {"from": "07:00", "value": "0.3"}, night]));
    daily.refuses(change(json!({"1": {"value": "0.36"}})), "give the whole list");
    daily.refuses(change(json!([{"value": "0.36"}, night])), "give the whole list");

    let mut fixed = offered(json!([{"value": "0.3"}]));
    fixed.amend(change(json!({"0": {"value": "0.36"}})));
    assert_eq!(fixed.prices(0, 0), ["9.5", "0.36"]);
}

#[test]
fn a_cap_survives_a_higher_price() {
    let mut deal = Deal::new("metered", json!({"highest": "50.00"}));
    deal.amend(json!({"parameters": day_price("0.68")}));
    assert_eq!(deal.annex.items[0].highest, 5_000);
    deal.amend(json!({"highest": "80.00"}));
    assert_eq!((deal.offer.money.maxCharge, deal.offer.amendment.time), (8_000, NOW));
}

#[test]
fn a_change_with_a_future_date_survives_later_amendments() {
    let mut deal = Deal::new("metered", json!({}));
    deal.amend(json!({"from": "+50h", "parameters": day_price("0.5")}));
    let mut both = day_price("0.4");
    both["standingCharge"] = "11".into();
    deal.amend(json!({"from": "+10h", "parameters": both}));
    deal.amend(json!({"arbiter": "auditor"}));
    assert_eq!([9, 10, 50].map(|hours| deal.prices(0, hours)), [["9.5", "0.34"], ["11", "0.4"], ["11", "0.5"]]);

    // Naming its time replaces it. The change before the decided time has become the base.
    deal.decide(1);
    deal.amend(json!({"from": "+50h", "parameters": day_price("0.45")}));
    assert_eq!([24, 50].map(|hours| deal.prices(0, hours)), [["11", "0.4"], ["11", "0.45"]]);
    assert_eq!(deal.annex.items[0].parameterChanges.len(), 1);
}

#[test]
fn a_period_has_at_most_32_parts() {
    let mut deal = Deal::new("metered", json!({"periods": 1}));
    let change = |minute: usize| json!({"from": format!("+{minute}m"), "parameters": {"standingCharge": minute}});
    // Two prices take turns, because each further one would cost a run of the terms.
    deal.amend(change(1));
    let item = &mut deal.annex.items[0];
    let prices = [item.parameters.clone(), item.parameterChanges[0].parameters.clone()];
    let turn =
        |minute: usize| ParameterChange { time: NOW + 60 * minute as u64, parameters: prices[minute % 2].clone() };
    item.parameterChanges = (1..PARTS_MAX - 1).map(turn).collect();
    deal.amend(change(PARTS_MAX - 1));
    let input = Input::new(&deal.annex.items[0], Period::of(&deal.offer, 0, true), Carry::default());
    assert!(deal.terms().evaluate(&Input { series: vec![Vec::new()], ..input }).is_ok());
    deal.refuses(change(PARTS_MAX), "more than 32 parts");
}

#[test]
fn a_trip_changes_as_a_whole() {
    let mut deal = Deal::new("cold-chain", json!({"periods": 1, "start": "-5h"}));
    deal.refuses(json!({"from": "now", "parameters": {"price": "1800"}}), "bill a period as a whole");
    deal.amend(json!({"parameters": {"price": "1800"}}));
    let item = &deal.annex.items[0];
    assert_eq!((item.parameterChanges.len(), item.highest, deal.offer.amendment.time), (0, 180_000, NOW - 5 * HOUR));
}

#[test]
fn decided_time_cannot_change() {
    let mut deal = Deal::new("metered", json!({}));
    deal.decide(1);
    let price = |from: &str| json!({"from": from, "parameters": day_price("0.4")});
    deal.refuses(price("+86399s"), "correct them instead");
    deal.refuses(price("+72h"), "the agreement ends at");
    deal.refuses(json!({"end": "+86399s"}), "correct them instead");
    deal.refuses(json!({"end": "+24h"}), "a final bill must follow");
    deal.refuses(json!({"cancel": true}), "already decided");
    assert!(deal.draft(price("+24h")).is_ok() && deal.draft(json!({"end": "+86401s"})).is_ok());

    // The first bill has left its last four hours to the next one.
    deal.refuses(exchange("+21h", "urn:new"), "are decided");
    deal.state.billedUntil -= 4 * HOUR;
    assert_eq!(deal.draft(exchange("+21h", "urn:new")).unwrap().0.amendment.time, NOW + 24 * HOUR);

    deal.decide(3);
    deal.state.phase = Phase::Ended;
    deal.refuses(json!({"title": "Gas"}), "it has ended");
    deal.refuses(json!({"corrects": 0, "amount": "1", "parameters": day_price("0.4")}), "all periods are decided");
}

#[test]
fn an_end_or_a_cancellation_keeps_the_annex() {
    let deal = Deal::new("metered", json!({}));
    for (file, end, periods) in [
        (json!({"end": "+30h"}), NOW + 30 * HOUR, 2),
        (json!({"periods": 1}), NOW + 24 * HOUR, 1),
        (json!({"cancel": true, "amount": "25.00"}), NOW, 0),
    ] {
        let (offer, _, encoded) = deal.draft(file).unwrap();
        assert_eq!((offer.end(), offer.period_count(), offer.amendment.time), (end, periods, end));
        assert_eq!((offer.annexRoot, offer.annexBytes, encoded.len()), (deal.offer.annexRoot, 0, 0));
        assert_eq!(offer.amendment.lumpSums, if periods == 0 { vec![2_500] } else { Vec::new() });
    }
    deal.refuses(json!({"end": "now"}), "cancel it instead");
    deal.refuses(json!({"parameters": day_price("0.34"), "reason": "None"}), "changes nothing");
}

#[test]
fn a_later_end_extends_the_last_period() {
    let mut trip = Deal::new("cold-chain", json!({"periods": 1}));
    for hours in [26, 72] {
        let (offer, annex, _) = trip.draft(json!({"end": format!("+{hours}h")})).unwrap();
        assert_eq!((offer.timing.boundaries, offer.timing.earlyEnd), (vec![NOW, NOW + hours * HOUR], 0));
        assert_eq!((offer.amendment.time, annex.items), (NOW + 24 * HOUR, trip.annex.items.clone()));
        assert!(offer.maxReadings > trip.offer.maxReadings);
    }
    trip.rules = Rules::V3;
    trip.refuses(json!({"end": "+26h"}), "only protocol version 4 can extend it");

    // A supply gets further periods instead of one that is twice as long. An extension also replaces an early end.
    let mut supply = Deal::new("metered", json!({}));
    supply.refuses(json!({"end": "+96h"}), "raise `periods` first");
    let highest = supply.annex.items[0].highest;
    supply.amend(json!({"end": "+60h"}));
    supply.amend(json!({"end": "+95h"}));
    assert_eq!(supply.offer.timing.boundaries, [0, 24, 48, 95].map(|hours| NOW + hours * HOUR));
    assert_eq!(supply.offer.end(), NOW + 95 * HOUR);
    // The meter can use almost twice as much in 47 hours.
    assert!(supply.annex.items[0].highest > highest * 9 / 5);
    assert_eq!(supply.offer.money.maxCharge, supply.annex.max_charge());
    supply.refuses(json!({"periods": 4}), "do not follow the offer's calendar");
    supply.decide(3);
    supply.refuses(json!({"end": "+96h"}), "all periods are decided");
}

#[test]
fn no_schedule_undoes_a_notice() {
    let mut deal = Deal::new("metered", json!({}));
    assert!(deal.draft(json!({"end": "+49h"})).is_ok());
    deal.state.maxPeriods = 2;
    deal.refuses(json!({"end": "+49h"}), "has given notice");
    deal.refuses(json!({"periods": 4}), "has given notice");
    deal.refuses(json!({"end": "+73h"}), "has given notice");
    assert!(deal.draft(json!({"end": "+48h"})).is_ok());
}

#[test]
fn an_extension_equals_a_longer_offer() {
    // The four months cross the end of daylight saving time, and the counter restarts in each.
    let offer = |periods: u32| {
        let file = json!({"period": "1 month", "periods": periods, "parameters.registers.0.restarts": "month"});
        Deal::new("metered", file)
    };
    let mut deal = offer(1);
    let longer = offer(4);
    assert_ne!(deal.annex.items[0].utcOffsets, longer.annex.items[0].utcOffsets);
    deal.amend(json!({"periods": 4}));
    assert_eq!(deal.offer.timing.boundaries, longer.offer.timing.boundaries);
    let tolerance = longer.annex.items[0].tolerance;
    assert_eq!(Item { tolerance, ..deal.annex.items[0].clone() }, longer.annex.items[0]);
    assert_eq!(
        (deal.offer.maxReadings, deal.offer.amendment.time),
        (longer.offer.maxReadings, longer.offer.boundary(1))
    );
}

#[test]
fn the_referee_can_sign_a_replacement_a_correction_and_a_new_arbiter() {
    let mut deal = Deal::new("metered", json!({}));
    deal.amend(json!({"from": "+1h", "parameters": day_price("0.4"), "reason": "Tariff"}));
    deal.decide(1);
    let correction = json!({"corrects": 0, "amount": "-2.50", "orderReference": "4711", "reason": "Misread"});
    for file in [exchange("+30h", "urn:new"), correction, json!({"arbiter": "bank"})] {
        let (offer, annex, _) = deal.draft(file).unwrap();
        assert_eq!(bargain(&offer), bargain(&deal.offer));
        assert!(changes_only_sources(&deal.annex, &annex, offer.amendment.isCorrection));
    }
    // These keep the offer's sums too, so only the referee's node can refuse them.
    for file in [json!({"parameters": day_price("0.39"), "from": "+30h"}), json!({"orderReference": "4711"})] {
        let (offer, annex, _) = deal.draft(file).unwrap();
        assert_eq!(bargain(&offer), bargain(&deal.offer));
        assert!(!changes_only_sources(&deal.annex, &annex, false));
    }
}

#[test]
fn the_referee_can_correct_an_invoice_but_not_what_later_ones_ask() {
    let annex = |details: Value| Annex { details: details.to_string(), ..Annex::default() };
    let before = annex(json!({"timeZone": "Europe/Berlin", "invoice": {"vatPercent": "19", "includesVat": true}}));
    for (invoice, reason, is_allowed) in [
        (json!({"vatPercent": "19", "includesVat": true, "buyerReference": "7"}), json!("Wrong reference"), true),
        (json!({"vatPercent": "7", "includesVat": true}), json!("Wrong rate"), false),
        (json!({"vatPercent": "19", "includesVat": true, "reverseCharge": true}), json!("Wrong rate"), false),
        (json!({"vatPercent": "19"}), json!("Wrong rate"), false),
        (json!({"vatPercent": "19", "includesVat": true, "paymentDays": 1}), json!("Wrong rate"), false),
        (json!({"vatPercent": "19", "includesVat": true}), json!(["malformed"]), false),
    ] {
        let after = annex(json!({"timeZone": "Europe/Berlin", "invoice": invoice, "reason": reason}));
        assert_eq!(changes_only_sources(&before, &after, true), is_allowed, "{}", after.details);
    }
}

#[test]
fn the_referee_can_correct_an_address_but_no_bank_account() {
    let annex = |city: &str, own: &str, other: &str| {
        let invoice = json!({"seller": {"city": city, "iban": own}, "payees": {"grid": {"city": city, "iban": other}}});
        Annex { details: json!({"invoice": invoice}).to_string(), ..Annex::default() }
    };
    let before = annex("Bonn", "DE01", "DE02");
    let changed = [annex("Kiel", "DE01", "DE02"), annex("Bonn", "DE03", "DE02"), annex("Bonn", "DE01", "DE03")];
    assert_eq!(changed.map(|after| changes_only_sources(&before, &after, true)), [true, false, false]);
}

#[test]
fn an_appeal_to_the_validators_keeps_the_annex() {
    let mut deal = Deal::new("metered", json!({"arbiter": "bank"}));
    deal.amend(json!({"title": "Power", "reason": "A typo"}));
    let (offer, ..) = deal.draft(json!({"arbiter": "validators"})).unwrap();
    assert_eq!((offer.arbiter, offer.annexRoot, offer.annexBytes), (Address::ZERO, deal.offer.annexRoot, 0));
    deal.refuses(json!({"arbiter": "validators", "reason": "Absent"}), "leave it out");
    deal.refuses(json!({"referee": "seller"}), "no party");
    Deal::private(json!({})).refuses(json!({"arbiter": "validators"}), "needs a member");
}

#[test]
fn the_exchange_of_a_meter_needs_its_values_and_can_be_corrected() {
    let mut deal = Deal::new("metered", json!({}));
    deal.refuses(json!({"replace": [{"to": {"device": "urn:new"}}]}), "both lastValue and firstValue");
    deal.refuses(json!({"replace": [{"source": 1, "to": {}}]}), "only 1 sources");
    deal.amend(exchange("+5h", "urn:wrong"));
    deal.amend(exchange("+5h", "urn:new"));
    let [change] = &deal.annex.items[0].sourceChanges[..] else { panic!("the first change has stayed") };
    let thing = alloy_primitives::keccak256("urn:new");
    assert_eq!((change.time, change.next.thing, change.lastValue, change.firstValue), (NOW + 5 * HOUR, thing, 900, 5));
    assert!(deal.offer.things.contains(&thing));

    deal.world.device.is_private = true;
    deal.refuses(exchange("+6h", "urn:private"), "cannot read a private device");
}

#[test]
fn only_a_replacement_that_differs_dates_an_amendment() {
    let mut deal = Deal::new("metered", json!({}));
    deal.amend(exchange("+5h", "urn:second"));
    let before = deal.annex.items[0].clone();
    deal.amend(exchange("+9h", "urn:third"));
    let after = &deal.annex.items[0];
    assert_eq!([earliest_replacement(&before, after), earliest_replacement(after, &before)], [Some(NOW + 9 * HOUR); 2]);
    assert_eq!(earliest_replacement(after, after), None);
}

#[test]
fn a_private_device_is_shared_only_while_an_item_reads_it() {
    let mut deal = Deal::private(json!({}));
    let salt = deal.annex.salt;
    deal.amend(exchange("+5h", "urn:new"));
    deal.amend(json!({"from": "+9h", "add": [{"device": "urn:flat-2"}], "remove": [0]}));
    let spans = Vec::from_iter(deal.offer.streams.iter().map(|it| [it.from, it.until]));
    assert_eq!(spans, [[0, NOW + 5 * HOUR], [NOW + 5 * HOUR, NOW + 9 * HOUR], [NOW + 9 * HOUR, 0]]);
    assert_eq!((deal.annex.salt, deal.offer.annexBytes), (salt, 0));

    let add =
        |count: usize| json!({"add": Vec::from_iter((0..count).map(|it| json!({"device": format!("urn:{it}")})))});
    assert_eq!(deal.draft(add(STREAMS_MAX - 3)).unwrap().0.streams.len(), STREAMS_MAX);
    deal.refuses(add(STREAMS_MAX - 2), "at most 32");
}

#[test]
fn a_new_item_follows_the_last_one_and_only_it_is_published() {
    let mut deal = Deal::new("metered", json!({}));
    deal.refuses(json!({"remove": [0]}), "end the agreement instead");
    deal.amend(json!({"from": "+50h", "parameters": day_price("0.5")}));
    let add = json!({"from": "+9h", "add": [{"device": "urn:flat-2", "parameters": {"standingCharge": "4"}}]});
    let (_, annex, encoded) = deal.draft(add.clone()).unwrap();
    assert_eq!(Annex::decode_changes(&deal.annex, &encoded).as_ref(), Ok(&annex));
    assert!(Annex::decode(&encoded).is_err());

    deal.amend(add);
    assert_eq!([9, 50].map(|hours| deal.prices(1, hours)), [["4", "0.34"], ["4", "0.5"]]);
    deal.amend(json!({"from": "+20h", "items": ["urn:flat-2"], "parameters": {"standingCharge": "5"}}));
    assert_eq!([deal.prices(0, 20), deal.prices(1, 20)], [["9.5", "0.34"], ["5", "0.34"]]);
    deal.amend(json!({"from": "+30h", "remove": ["urn:flat-2"]}));
    assert_eq!([deal.annex.items[1].from, deal.annex.items[1].until], [NOW + 9 * HOUR, NOW + 30 * HOUR]);
    deal.refuses(json!({"remove": ["urn:flat-3"]}), "no single item");
}

#[test]
fn a_confidential_lump_sum_is_due_once() {
    let mut deal = Deal::new("metered", json!({"confidential": true, "arbiter": "auditor"}));
    deal.decide(1);
    let sums = |deal: &Deal| Description::parse(deal.annex.details.as_bytes()).lump_sums_of(&deal.offer);
    let mut roots = Vec::new();
    for _ in 0..2 {
        deal.amend(json!({"corrects": 0, "amount": "-2.50"}));
        assert_eq!((sums(&deal), deal.offer.amendment.lumpSums.len()), (vec![-250], 0));
        roots.push(deal.offer.annexRoot);
    }
    assert_ne!(roots[0], roots[1]);
    deal.amend(json!({"title": "Power"}));
    assert!(sums(&deal).is_empty());
}

#[test]
fn the_number_of_amendments_and_the_reason_have_limits() {
    let mut deal = Deal::new("metered", json!({}));
    let file = |chars: usize| json!({"end": "+1h", "reason": "é".repeat(chars)});
    deal.state.version = AMENDMENTS_MAX as u16 - 1;
    deal.refuses(file(REASON_CHARS_MAX + 1), "reason: use at most");
    deal.amend(file(REASON_CHARS_MAX));
    deal.refuses(json!({"title": "Power"}), "already has 1000 amendments");
}

#[test]
fn parameters_merge_by_name_and_by_position() {
    let old = json!({"a": "1", "list": [{"x": "1", "y": "2"}, {"x": "3"}]});
    let patch =
        |changes: Value| merge::patched(old.as_object().unwrap(), changes.as_object().unwrap()).map(Value::from);
    assert_eq!(patch(json!({"a": null, "list": [{"x": "5"}]})), Ok(json!({"list": [{"x": "5", "y": "2"}]})));
    assert_eq!(patch(json!({"list": {"1": {"x": "5"}}})).unwrap()["list"], json!([{"x": "1", "y": "2"}, {"x": "5"}]));
    assert!(patch(json!({"list": {"2": {}}})).unwrap_err().starts_with("list.2 is no index"));
}

#[test]
fn an_earlier_end_expires_when_it_would_take_effect() {
    let deal = Deal::new("metered", json!({"start": "+2h"}));
    for (file, seconds) in [
        (json!({"end": "+30h"}), 30 * HOUR),
        (json!({"cancel": true}), 2 * HOUR),
        (json!({"end": "+30h", "expiry": "+40h"}), 40 * HOUR),
        (json!({"periods": 4}), OPEN_SECONDS),
    ] {
        assert_eq!(deal.draft(file.clone()).unwrap().0.timing.expiry, NOW + seconds, "{file}");
    }
    let running = Deal::new("metered", json!({"start": "-2h"}));
    let expiry = |end: &str| running.draft(json!({"end": end})).unwrap().0.timing.expiry - NOW;
    assert_eq!(["+1m", "-1h"].map(expiry), [60, offer::SIGNING_SECONDS]);
}

#[test]
fn an_end_that_is_over_leaves_only_the_time_to_sign() {
    let deal = Deal::new("metered", json!({"start": "-2h"}));
    for (file, seconds) in [
        (json!({"end": "now"}), offer::SIGNING_SECONDS),
        (json!({"cancel": true}), offer::SIGNING_SECONDS),
        (json!({"cancel": true, "expiry": "+40h"}), 40 * HOUR),
    ] {
        assert_eq!(deal.draft(file.clone()).unwrap().0.timing.expiry, NOW + seconds, "{file}");
    }
}

#[test]
fn a_new_item_does_not_get_the_outdated_price_of_a_removed_one() {
    let mut deal = Deal::new("metered", json!({}));
    deal.amend(json!({"add": [{"device": "urn:flat-2"}]}));
    deal.amend(json!({"from": "+5h", "remove": [1]}));
    deal.amend(json!({"from": "+10h", "parameters": day_price("0.5")}));
    deal.amend(json!({"from": "+20h", "add": [{"device": "urn:flat-3"}]}));
    assert_eq!(deal.prices(2, 20), ["9.5", "0.5"]);
}

#[test]
fn a_future_price_does_not_move_to_the_hours_of_an_earlier_tariff() {
    let mut deal = Deal::new("metered", json!({}));
    deal.amend(json!({"from": "+50h", "parameters": day_price("0.5")}));
    let agreed = deal.annex.items[0].parameterChanges[0].clone();
    let prices = json!([{"from": "01:00", "value": "0.1"}, {"from": "06:00", "value": "0.34"}]);
    deal.amend(json!({"from": "+10h", "parameters": {"registers": [{"prices": prices}]}}));
    assert_eq!(deal.annex.items[0].parameterChanges.last(), Some(&agreed));
}

#[test]
fn the_default_limit_of_the_mean_follows_the_highest_temperature() {
    for mean in [None, Some("7")] {
        let offered = |high: &str| {
            let mut changes = json!({"periods": 1, "parameters.high": high});
            if let Some(mean) = mean {
                changes["parameters.meanLimit"] = mean.into();
            }
            Deal::new("cold-chain", changes)
        };
        let mut deal = offered("8");
        deal.amend(json!({"parameters": {"high": "12"}}));
        assert_eq!(deal.annex.items[0].parameters, offered("12").annex.items[0].parameters, "{mean:?}");
    }
}

#[test]
fn the_default_freezing_temperature_follows_the_band() {
    let offered = |[low, high]: [&str; 2], freezing: Option<&str>| {
        let changes =
            json!({"periods": 1, "parameters.low": low, "parameters.high": high, "parameters.freezing": freezing});
        Deal::new("cold-chain", changes)
    };
    let frozen = ["-25", "-18"];
    let chilled = ["2", "8"];
    for (old, new, freezing) in [(frozen, chilled, None), (chilled, frozen, None), (frozen, chilled, Some("-30"))] {
        let mut deal = offered(old, freezing);
        deal.amend(json!({"parameters": {"low": new[0], "high": new[1]}}));
        let expected = offered(new, freezing);
        assert_eq!(deal.annex.items[0].parameters, expected.annex.items[0].parameters, "{new:?} {freezing:?}");
    }
}

#[test]
fn a_future_price_stays_for_an_item_that_starts_after_it() {
    let mut deal = Deal::new("metered", json!({}));
    deal.amend(json!({"from": "+20h", "parameters": day_price("0.5")}));
    deal.amend(json!({"from": "+30h", "add": [{"device": "urn:flat-2"}]}));
    let mut both = day_price("0.4");
    both["standingCharge"] = "11".into();
    deal.amend(json!({"from": "+10h", "parameters": both}));
    assert_eq!([deal.prices(0, 30), deal.prices(1, 30)], [["11", "0.5"], ["11", "0.5"]]);

    deal.amend(json!({"from": "+10h", "items": [1], "parameters": day_price("0.45")}));
    assert_eq!([deal.prices(0, 30), deal.prices(1, 30)], [["11", "0.5"], ["11", "0.45"]]);
}

#[test]
fn a_new_price_feed_has_the_unit_of_its_model() {
    let deal = Deal::of(World::spot());
    let feed = |unit: &str| json!({"device": "urn:market-2", "property": "Price", "unit": unit});
    let replace = |unit: &str| json!({"replace": [{"source": 1, "to": feed(unit)}]});
    let add = |unit: &str| json!({"add": [{"sources": [{"device": "urn:flat-2", "property": "Energy"}, feed(unit)]}]});
    deal.draft(replace("1/(MW.h)")).unwrap();
    deal.draft(add("1/(MW.h)")).unwrap();
    deal.refuses(replace("1/(kW.h)"), "replace[0].to.unit");
    deal.refuses(add("1/(kW.h)"), "add[0].sources[1].unit");
}

#[test]
fn a_new_price_feed_serves_the_slot_that_starts_at_its_time() {
    let mut deal = Deal::of(World::spot());
    deal.amend(json!({"from": "+2h", "replace": [{"source": 1, "to": {"device": "urn:market-2"}}]}));
    deal.amend(exchange("+2h", "urn:meter-2"));
    let times = Vec::from_iter(deal.annex.items[0].sourceChanges.iter().map(|it| (it.source, it.time)));
    assert_eq!(times, [(1, NOW + 2 * HOUR - 1), (0, NOW + 2 * HOUR)]);
}

#[test]
fn a_running_meter_keeps_its_unit_and_direction() {
    let mut deal = Deal::new("metered", json!({}));
    deal.decide(1);
    deal.refuses(json!({"parameters": {"unit": "MWh"}}), "`unit` and `isCredit` cannot change");
    deal.refuses(json!({"parameters": {"registers": [{"isCredit": true}]}}), "`unit` and `isCredit` cannot change");
}

#[test]
fn a_later_weekly_tariff_keeps_the_new_price_of_another_register() {
    let register = |value: &str| json!({"counter": {"maxPerHour": "43"}, "prices": [{"value": value}]});
    let deal = || {
        let source = World::new("metered").file["sources"][0].clone();
        let registers = [register("0.30"), register("0.10")];
        Deal::new("metered", json!({"sources": [source, source], "parameters.registers": registers}))
    };
    let office = json!([{"from": "Mon-Fri 08:00", "value": "0.40"}, {"from": "18:00", "value": "0.20"}]);
    let change = |hours: u64, index: &str, prices: &Value| json!({"from": format!("+{hours}h"), "parameters": {"registers": {index: {"prices": prices}}}});
    let [earlier, later] = [change(24, "1", &json!([{"value": "0.02"}])), change(48, "0", &office)];
    let signed = |files: [&Value; 2]| {
        let mut deal = deal();
        files.into_iter().for_each(|file| deal.amend(file.clone()));
        deal.annex.items[0].parameterChanges.clone()
    };
    assert_eq!(signed([&later, &earlier]), signed([&earlier, &later]));
}
