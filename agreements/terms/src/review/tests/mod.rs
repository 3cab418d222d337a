//! The adversary writes the offer. Each trick changes an example that passes without an override.
mod amendments;
mod drafts;
mod gaps;
mod meters;
mod mistakes;
mod payments;
mod production;
mod subjects;
mod trips;
pub(crate) mod world;

use super::findings::FINDINGS_PER_CODE_MAX;
use crate::{
    offer::{Draft, FIRST_STREAMS_MAX, TITLE_CHARS_MAX, rehearsal::variants::VARIANTS_MAX},
    templates,
};
use alloy_primitives::{B256, hex, keccak256};
use pervade_contracts::agreements::{PAYEES_MAX, PERIODS_MAX, SharedStream};
use pervade_readings::series::Reading;
use pervade_rpc_types::{AgreementReview, FindingSeverity, Rehearsal};
use serde_json::{Value, json};
use world::{NOW, World, account, bundled, document};

/// Returns the codes that keep the review from approving.
fn objections(review: &AgreementReview) -> String {
    let blocking = review.findings.iter().filter(|it| it.severity != FindingSeverity::Note && !it.is_overridden);
    let mut codes: Vec<_> = blocking.map(|it| it.code.as_str()).collect();
    codes.dedup();
    assert_eq!(review.is_approved, codes.is_empty());
    codes.join(" ")
}

impl World {
    fn offered_by(&self, proposer: &str) -> AgreementReview {
        self.review(&self.draft(proposer).unwrap(), &[])
    }
}

fn case<'a>(review: &'a AgreementReview, name: &str) -> &'a Rehearsal {
    review.rehearsals.iter().find(|it| it.name == name).unwrap()
}

/// Returns the amounts due and held with recent readings, and in the perfect, the bad and the silent case.
fn amounts(review: &AgreementReview) -> Vec<String> {
    let amounts = review.rehearsals.iter().take(4).filter_map(|it| it.amounts.as_ref());
    amounts.map(|it| format!("{} + {}", it.due, it.held)).collect()
}

/// Returns the messages of the findings with a code.
fn messages(review: &AgreementReview, code: &str) -> String {
    review.findings.iter().filter(|it| it.code == code).map(|it| it.message.as_str()).collect()
}

/// Expects the objections to each offer, which is given as its author and its changes to the example.
fn expect(template: &str, tricks: &[(&str, Value, &str)]) {
    let wrong = tricks.iter().filter_map(|(proposer, changes, expected)| {
        let found = objections(&World::brief(template).with(changes.clone()).offered_by(proposer));
        (found != *expected).then(|| format!("{changes} has {found:?} instead of {expected:?}"))
    });
    assert_eq!(wrong.collect::<Vec<_>>(), [""; 0]);
}

/// Returns a meter that has used 1 kWh per hour for a day.
fn meter() -> World {
    let reading = |it: u64| Reading { time: NOW - 86_400 + it * 900, value: (it * 250).into(), flags: 0 };
    World { readings: (0..=96).map(reading).collect(), ..World::brief("metered") }
}

#[test]
fn long_the_examples_pass_and_rehearse_exact_amounts() {
    // The bad trip loses 2.5 hours at 100.00, and 500.00 for its mean.
    // The machine's month is cut to 3 of its 30 days, but not in the silent case.
    // The meter has 16 kWh at 0.34 and 8 at 0.21. It starts at 16:13, so 27 more kWh in its bad 3 hours are all at
    // night. Its silent day can have 1,032.013 kWh. Its price varies, so its tolerance is 2.5% of so small a bill.
    for (world, tolerance, expected) in [
        (World::new("cold-chain"), "10.00", &["2000.00 + 0.00", "1250.00 + 0.00", "0.00 + 2000.00"][..]),
        (World::new("availability"), "25.00", &["500.00 + 0.00", "375.00 + 0.00", "3750.00 + 1250.00"]),
        (World::new("index-insurance"), "50.00", &["0.00 + 0.00", "10000.00 + 0.00", "0.00 + 10000.00"]),
        (meter(), "0.41", &["16.62 + 0.00", "16.62 + 0.00", "22.29 + 0.00", "9.50 + 350.88"]),
    ] {
        // A supplier must confirm a meter's rating that its customer has written.
        let authors = if world.file["terms"] == "metered" { 1 } else { 2 };
        for review in ["seller", "buyer"].iter().take(authors).map(|it| world.offered_by(it)) {
            assert_eq!((objections(&review).as_str(), review.tolerance.as_str()), ("", tolerance), "{review:#?}");
            assert_eq!(amounts(&review), expected, "{review:#?}");
            assert!(review.mappings[0].name.is_some() && review.largest_gain.is_some());
        }
    }
}

#[test]
fn long_an_unfair_procedure_needs_an_override() {
    let tricks = [
        ("seller", json!({"arbiter": "auditor", "waitingTime": "3d", "start": "-15m", "tolerance": "5%"}), ""),
        ("seller", json!({"arbiter": "seller.2"}), "related-arbiter"),
        ("seller", json!({"arbiter": "bank", "items": [{"payee": "bank.2"}]}), "related-arbiter"),
        ("seller", json!({"referee": ".2"}), "related-referee"),
        // The supplier has the machine, and so bears its gaps.
        ("seller", json!({"referee": null}), ""),
        ("buyer", json!({"referee": null}), "no-referee"),
        ("buyer", json!({"arbiter": "auditor.gateway"}), "related-arbiter"),
        ("seller", json!({"referee": "auditor.gateway"}), "related-referee"),
        ("seller", json!({"currency": "ether", "start": "+9599h"}), ""),
        ("seller", json!({"currency": "ether", "start": "+9600h"}), "unusual-timing"),
        ("buyer", json!({"parameters.downStates": vec!["off"; 32]}), ""),
        ("buyer", json!({"parameters.downStates": vec!["off"; 33]}), "failing-terms"),
        (".2", json!({"supplier": ".2", "arbiter": "seller"}), "unknown-party"),
        ("buyer", json!({"items": [{"payee": "buyer.2"}]}), "other-payee"),
        ("seller", json!({"sources.0.trust": "gateway"}), "unsigned-source"),
        ("seller", json!({"gapsBorneBy": "neither"}), "withholding-gain"),
        ("seller", json!({"gapsBorneBy": "customer"}), "withholding-gain"),
        ("buyer", json!({"waitingTime": "71h"}), "unusual-timing"),
        ("seller", json!({"rulingTime": "1s"}), "unusual-timing"),
        ("buyer", json!({"responseTime": "300d"}), "unusual-timing"),
        ("seller", json!({"start": "-901s"}), "past-start"),
        ("seller", json!({"expiry": "+40d"}), "late-expiry"),
        ("buyer", json!({"margin": "1s"}), "unusual-timing"),
        ("buyer", json!({"currency": account("token")}), "unknown-token"),
        ("seller", json!({"tolerance": "250.01"}), "high-tolerance"),
        ("seller", json!({"lowest": "3750.01"}), "wrong-range"),
        ("buyer", json!({"highest": "4999.99"}), "wrong-range"),
        ("seller", json!({"highest": "5000.01"}), "wrong-range"),
        ("buyer", json!({"lowest": "-0.01"}), "wrong-range"),
        ("seller", json!({"items": [{}, {}]}), "already-paid"),
    ];
    expect("availability", &tricks);

    let mut world = World::brief("availability");
    world.validators.push((account("seller.2"), 1));
    assert_eq!(["seller", "buyer"].map(|it| objections(&world.offered_by(it))), ["related-arbiter", ""]);

    let mut world = World::brief("availability").with(json!({"sources.0.trust": "gateway"}));
    world.device.owner = account("vendor.gateway");
    assert_eq!(objections(&world.offered_by("seller")), "unsigned-source");
    world.device.owner = account("vendor");
    assert_eq!(objections(&world.offered_by("seller")), "");
    world.device.gateways.push(account("seller.2"));
    assert_eq!(objections(&world.offered_by("seller")), "unsigned-source");
}

#[test]
fn long_parameters_that_void_the_tolerance_need_an_override() {
    let weak = |changes| ("seller", changes, "weak-assumption");
    let tricks = [
        weak(json!({"parameters.probe.maxChangePerHour": "11.99"})),
        weak(json!({"parameters.probe.maxStepSeconds": "2h"})),
        weak(json!({"parameters.probe.shortGapSeconds": "61m"})),
        weak(json!({"parameters.forgivenSeconds": "61m"})),
        weak(json!({"parameters.forgivenLossPercent": "6"})),
        weak(json!({"parameters.maxWarmingPerHour": "119.99"})),
        ("seller", json!({"parameters.forgivenSeconds": "1h", "parameters.maxWarmingPerHour": "120"}), ""),
        weak(json!({"parameters.probe.highest": "49.99"})),
        weak(json!({"parameters.probe.lowest": "-29.99"})),
        ("buyer", json!({"parameters.maxMetersPerSecond": "1"}), "weak-assumption"),
        ("buyer", json!({"parameters.meanLimit": "2.01"}), "cannot-pay"),
        ("seller", json!({"parameters.allowedSeconds": "30h", "parameters.meanPenalty": "0"}), "no-penalty"),
    ];
    expect("cold-chain", &tricks);
    let tricks = [
        weak(json!({"parameters.shortestStateSeconds": "1d"})),
        ("seller", json!({"parameters.downStates": ["f\u{430}ult"]}), "silent-source"),
        ("seller", json!({"parameters.tiers": [{"target": "0.98", "credit": "500"}]}), "no-penalty"),
    ];
    expect("availability", &tricks);
    let tricks = [
        weak(json!({"parameters.gauge.maxPerHour": "1"})),
        ("buyer", json!({"sources.1.device": "urn:example:gauge-1"}), "already-paid"),
    ];
    expect("index-insurance", &tricks);
    for (state, expected) in [("aborted", ""), ("Aborted", "silent-source")] {
        let mut world = World::brief("availability").with(json!({"parameters.downStates": [state]}));
        world.mapping = document(&bundled("machine-state/opcua-pubsub.mapping"), &bundled("machine-state/model"));
        assert_eq!(objections(&world.offered_by("seller")), expected);
    }
    let tricks = [
        ("buyer", json!({}), "unverified-assumption"),
        ("seller", json!({"parameters.registers.0.counter.maxPerHour": "100"}), ""),
        ("seller", json!({"parameters.registers.0.counter.maxPerHour": "100.001"}), "high-rating"),
        weak(json!({"parameters.registers.0.counter.maxStepSeconds": "1d"})),
    ];
    expect("metered", &tricks);
    let world = World::brief("metered");
    let mut shifted = world.draft("seller").unwrap();
    shifted.annex.items[0].utcOffsets[0].offset = 43_200;
    assert_eq!(objections(&world.review(&shifted, &[])), "wrong-time");
    for (name, value, expected) in [
        ("maxPerHour", "0.9", "false-assumption"),
        ("maxStepSeconds", "14m", "false-assumption"),
        ("modulus", "20", "false-assumption"),
        // A tolerance in percent grows with the rating, but the price follows the real consumption.
        ("maxPerHour", "43000", "high-rating high-tolerance"),
    ] {
        let world = meter().with(json!({format!("parameters.registers.0.counter.{name}"): value, "tolerance": "0.5%"}));
        assert_eq!(objections(&world.offered_by("seller")), expected, "{name}");
    }
}

#[test]
fn an_offer_that_no_file_can_express_is_refused() {
    const HUMIDITY: &str = "http://qudt.org/vocab/quantitykind/RelativeHumidity";
    let tricks: [(fn(&mut Draft), &str); 9] = [
        (|it| it.annex.details = r#"{"title": "a\nb\u202e", "terms": {"units": {"price": "money 3"}}}"#.into(), ""),
        (|it| it.annex.items[0].sources[1].property = keccak256(HUMIDITY), "invalid-terms"),
        (|it| it.annex.items[0].sources.truncate(1), "invalid-terms false-delivery"),
        (
            |it| it.annex.items[0].parameters = [&it.annex.items[0].parameters[..], &[0]].concat().into(),
            "invalid-terms",
        ),
        (|it| it.annex.items[0].sources[1].key = B256::ZERO.into(), "silent-source"),
        (|it| it.offer.timing.boundaries.push(NOW + 14_460), "double-charge partial-review"),
        (|it| it.offer.money.currency = b"EUX".into(), "invalid-terms"),
        (|it| (it.offer.maxReadings, it.offer.money.arbitrationDeposit) = (u64::MAX, 1 << 64), "wrong-deposit"),
        (
            |it| it.offer.streams.push(SharedStream { stream: B256::ZERO, device: B256::ZERO, from: 0, until: 0 }),
            "wide-access",
        ),
    ];
    let world = World::brief("cold-chain");
    let honest = world.draft("seller").unwrap();
    for (trick, expected) in tricks {
        let mut draft = honest.clone();
        trick(&mut draft);
        let review = world.review(&draft, &["invalid-terms".into()]);
        assert_eq!(objections(&review), expected);
        if expected.is_empty() {
            assert_eq!(review.title, r"a\nb\u{202e}");
            assert!(review.sections[4].facts.iter().any(|it| it.label == "Freight" && it.value == "2000.00 EUR"));
        }
    }
    let error = meter().with(json!({"parameters.countsPerUnit": 100})).draft("seller").unwrap_err();
    assert!(error.to_string().contains("countsPerUnit steps make one billed unit"), "{error}");
}

#[test]
fn a_bundled_mapping_on_another_model_is_shown_in_full() {
    let program = bundled("cold-chain/json-tracker.mapping");
    let mut world = World::brief("cold-chain");
    let mut model: Value = serde_json::from_str(&bundled("cold-chain/model")).unwrap();
    world.mapping = document(&program.replace('\n', ""), &model.to_string());
    assert_eq!(world.offered_by("seller").mappings[0].name.as_deref(), Some("cold-chain/json-tracker"));

    model["properties"][0]["maximum"] = 8.into();
    world.mapping = document(&program, &model.to_string());
    let review = world.offered_by("seller");
    assert_eq!(
        (objections(&review).as_str(), review.mappings[0].document.as_deref()),
        ("unknown-mapping", Some(program.trim()))
    );
    assert!(review.mappings[0].model.as_ref().unwrap().contains(r#""maximum":"8""#));
    assert!(world.review(&world.draft("seller").unwrap(), &["unknown-mapping".into()]).is_approved);
}

/// Returns an offer of runtime code as custom terms, with the ABI of the availability template.
fn custom(code: &[u8], shortest_state: &str) -> World {
    let bytecode = format!("0x61{:04x}80600a5f395ff3{}", code.len(), hex::encode(code));
    let abi: Value = templates::builds().iter().rfind(|it| it.name == "availability").unwrap().abi.clone().into();
    let units = json!({"fee": "money", "tiers.credit": "money", "tiers.target": "4 %"});
    World::brief("availability").with(json!({
        "terms": {"abi": abi, "bytecode": bytecode, "units": units}, "period": "48m",
        "parameters.maxStepSeconds": "90s", "parameters.shortestStateSeconds": shortest_state,
    }))
}

#[test]
fn confidential_custom_terms_say_that_their_code_is_public() {
    let code = [&templates::by_name("availability").unwrap().terms.code()[..], &[0]].concat();
    let review = custom(&code, "3m").with(json!({"confidential": true, "arbiter": "auditor"})).offered_by("seller");
    assert!(review.sections.iter().flat_map(|it| &it.facts).any(|it| it.value.contains("with any prices in it")));
}

#[test]
fn a_private_shipment_that_is_not_confidential_says_that_its_freight_is_public() {
    let mut world = World::brief("cold-chain").with(json!({"arbiter": "auditor", "confidential": false}));
    world.device.is_private = true;
    assert_eq!(world.draft("seller").unwrap().offer.money.maxCharge.to_string(), "200000");
    let review = world.offered_by("seller");
    assert!(review.sections.iter().flat_map(|it| &it.facts).any(|it| it.value.contains("reveals a fixed price")));
}

#[test]
fn custom_terms_show_the_gain_from_withholding() {
    // A fault of 90 seconds costs the first credit. The terms assume that none is so short, which is no fault of theirs.
    let code = [&templates::by_name("availability").unwrap().terms.code()[..], &[0]].concat();
    for (shortest, gain, expected) in
        [("3m", "500.00", "unknown-terms"), ("1h", "1250.00", "unknown-terms withholding-gain")]
    {
        let review = custom(&code, shortest).offered_by("seller");
        assert_eq!((review.largest_gain.as_deref(), objections(&review).as_str()), (Some(gain), expected));
        assert_eq!(amounts(&review), ["5000.00 + 0.00", "3750.00 + 0.00", "3750.00 + 1250.00"]);
    }

    let world = custom(&code, "3m");
    let mut draft = world.draft("seller").unwrap();
    for (code, reason) in [
        ("5f5ffd", "revert"),
        ("5b6104005f20505f56", "endless loop"),
        ("60205ff3", "invalid bill"),
        ("42", "TIMESTAMP"),
    ] {
        let finding = custom(&hex::decode(code).unwrap(), "3m").review(&draft, &[]).findings.remove(0);
        assert!(finding.severity == FindingSeverity::Error && finding.message.contains(reason), "{finding:?}");
    }
    draft.annex.details = draft.annex.details.replace("int256", "uint256");
    assert_eq!(objections(&world.review(&draft, &[])), "invalid-terms unknown-terms");
}

#[test]
fn no_item_of_a_fleet_escapes_the_review() {
    let fleet = |count: usize, parameters: &dyn Fn(usize) -> Value| {
        let items: Value =
            (0..count).map(|it| json!({"device": it.to_string(), "parameters": parameters(it)})).collect();
        World::brief("availability")
            .with(json!({"sources": [{"subject": "Press"}], "period": "8s", "items": items}))
            .offered_by("seller")
    };
    let review = fleet(300, &|it| if it == 280 { json!({"shortestStateSeconds": "1d"}) } else { json!({}) });
    assert_eq!((objections(&review).as_str(), review.tolerance.as_str()), ("weak-assumption", "7500.00"));
    assert!(review.sections.iter().any(|it| it.title == "Terms of item 281"));
    let roster = &review.sections.last().unwrap().facts;
    assert!(
        (0..300).all(|it: u32| roster[usize::from(it == 280)].value.contains(&keccak256(it.to_string()).to_string()))
    );
    assert_eq!(objections(&fleet(VARIANTS_MAX, &|it| json!({"fee": 5_000 + it}))), "");
    let review = fleet(VARIANTS_MAX + 1, &|it| json!({"shortestStateSeconds": 5_000 + it}));
    assert_eq!(objections(&review), "partial-review weak-assumption");
    assert_eq!(review.findings.iter().filter(|it| it.code == "weak-assumption").count(), FINDINGS_PER_CODE_MAX + 1);
}

#[test]
fn a_draft_names_the_limit_that_it_exceeds() {
    let items = |member: &str, count| (0..count).map(|it: usize| json!({member: it.to_string()})).collect::<Value>();
    let limits: [(&str, usize, &dyn Fn(usize) -> Value); 4] = [
        ("periods", PERIODS_MAX, &|it| json!({"periods": it})),
        ("title", TITLE_CHARS_MAX, &|it| json!({"title": "ä".repeat(it)})),
        ("items[128].payee", PAYEES_MAX, &|it| json!({"items": items("payee", it)})),
        ("sources", FIRST_STREAMS_MAX, &|it| json!({"sources": [{"subject": "Press"}], "items": items("device", it)})),
    ];
    for (field, limit, changes) in limits {
        let [within, beyond] = [limit, limit + 1].map(|count| {
            let mut world = World::brief("availability").with(json!({"arbiter": "auditor"})).with(changes(count));
            world.device.is_private = true;
            world.draft("seller")
        });
        assert!(within.is_ok_and(|it| it.offer.annexBytes == 0 && !it.annex.salt.is_zero()), "{field}");
        assert!(beyond.unwrap_err().to_string().starts_with(field), "{field}");
    }
}

#[test]
fn a_payer_cannot_cap_a_meter_by_its_rating_or_bill_sessions_as_a_counter() {
    let idle = meter().with(json!({"parameters.registers.0.counter.maxPerHour": "1.1"}));
    assert_eq!(objections(&idle.offered_by("buyer")), "unverified-assumption");

    let ocmf = document(&bundled("smart-meter/ocmf.mapping"), &bundled("smart-meter/model"));
    let charger = |changes| World { mapping: ocmf.clone(), ..meter() }.with(changes).offered_by("seller");
    assert_eq!(objections(&charger(json!({"sources.0.property": "SessionEnergy"}))), "false-assumption");
    let sources = ["ActiveEnergy", "ExportedEnergy"].map(|it| json!({"device": "meter", "property": it}));
    let register = |most: u8, is_credit: bool| json!({"counter": {"maxPerHour": most}, "prices": [{"value": 1}], "isCredit": is_credit});
    for (export, expected) in [(43, ""), (42, "unverified-assumption")] {
        let registers = [register(43, false), register(export, true)];
        assert_eq!(objections(&charger(json!({"sources": sources, "parameters.registers": registers}))), expected);
    }
}

#[test]
fn a_credit_with_a_negative_price_needs_the_customers_override() {
    let credit = |price: &str| json!({"parameters.registers.0.isCredit": true, "parameters.registers.0.prices": [{"value": price}]});
    let found = ["0.08", "-0.08"].map(|it| objections(&meter().with(credit(it)).offered_by("seller")));
    assert_eq!(found, ["unverified-assumption", "cannot-pay unverified-assumption"]);

    let prices = json!([{"from": "00:00", "value": "0.08"}, {"from": "00:01", "value": "-0.08"}]);
    let mixed = meter().with(credit("0.08")).with(json!({"parameters.registers.0.prices": prices}));
    assert!(messages(&mixed.offered_by("seller"), "cannot-pay").contains("a credit with a negative price"));
}

#[test]
fn no_party_chooses_the_time_of_a_delivery() {
    let tricks = [
        ("seller", json!({"sources.0.device": "urn:example:parked"}), "false-delivery"),
        ("buyer", json!({"parameters.destination.radiusMeters": 24}), "false-delivery"),
        ("buyer", json!({"parameters.destination.radiusMeters": 25}), ""),
        ("seller", json!({"parameters.staySeconds": "179s"}), "false-delivery"),
        ("seller", json!({"parameters.staySeconds": "3m"}), ""),
        ("buyer", json!({"parameters.staySeconds": "1801s"}), "false-delivery"),
        ("buyer", json!({"parameters.staySeconds": "30m"}), ""),
    ];
    expect("cold-chain", &tricks);
}

#[test]
fn a_party_trusts_a_token_a_code_or_a_mapping_once() {
    let code = [&templates::by_name("availability").unwrap().terms.code()[..], &[0]].concat();
    let mut world = custom(&code, "3m").with(json!({"currency": account("token")}));
    let program = bundled("machine-state/sparkplug-machine.mapping").replacen('{', r#"{"note": 1,"#, 1);
    world.mapping = document(&program, &bundled("machine-state/model"));
    let review = world.offered_by("seller");
    assert_eq!(objections(&review), "unknown-mapping unknown-terms unknown-token");
    assert!(messages(&review, "unknown-token").contains(&format!("pervade agreement trust {}", account("token"))));
    assert_eq!(review.findings[1].trust, Some(keccak256(&code).to_string()));

    let subjects = [B256::ZERO, keccak256(&code), account("token").into_word()];
    for (party, expected) in [("seller", "unknown-mapping unknown-terms unknown-token"), ("buyer", "")] {
        world.trusted = subjects.map(|it| (account(party), it)).into();
        assert_eq!(objections(&world.offered_by("seller")), expected);
    }
}

#[test]
fn the_summary_fits_a_phone_and_nothing_shown_has_an_internal_name() {
    let code = [&templates::by_name("availability").unwrap().terms.code()[..], &[0]].concat();
    let bound = json!({"periods": 3, "minimumTerm": "2 days", "notice": "12h"});
    let worlds = ["cold-chain", "availability", "index-insurance"].map(World::brief);
    for world in worlds.into_iter().chain([meter().with(bound), custom(&code, "3m")]) {
        let review = world.offered_by("seller");
        // A phone shows about 20 lines of 45 characters.
        let summary = review.summary.join(" ");
        assert!(
            summary.starts_with("The customer (buyer) pays the supplier (seller)") && summary.len() < 900,
            "{summary}"
        );
        assert!(summary.contains("issing readings") && summary.contains("the supplier up to"), "{summary}");

        let facts = review.sections.iter().flat_map(|it| &it.facts).map(|it| &it.label);
        for text in facts.chain(&review.summary).chain(review.rehearsals.iter().map(|it| &it.description)) {
            let is_camel_case = |word: &str| {
                word.as_bytes()
                    .windows(4)
                    .any(|it| it[..3].iter().all(u8::is_ascii_lowercase) && it[3].is_ascii_uppercase())
            };
            assert!(!text.split(' ').any(is_camel_case), "{text}");
        }
    }
}
