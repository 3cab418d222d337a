//! Real clauses and ordinary faults, from messages to amounts. Each expected amount is calculated by hand or in the test.
use crate::support::{Agreement, DAY, HOUR, START, approaching, device, message, regular, total, trip};
use pervade_billing::Carry;
use pervade_readings::series::{Exchange, Message, Segment, text};
use rand::{Rng, SeedableRng, rngs::StdRng};
use serde_json::{Value, json};
use std::ops::Range;

const FREIGHT: i128 = 200_000;

/// Returns the messages without those of some seconds after the start.
fn without(sources: &[Vec<Message>], lost: Range<u64>) -> Vec<Vec<Message>> {
    let is_kept = |it: &&Message| !(START + lost.start..START + lost.end).contains(&(it.time_ms / 1_000));
    sources.iter().map(|messages| messages.iter().filter(is_kept).cloned().collect()).collect()
}

fn day_and_night() -> Value {
    json!([{"from": "06:00", "value": "0.34"}, {"from": "22:00", "value": "0.21"}])
}

/// Returns the register of a meter that draws 3.6 kW.
fn steady(time: u64) -> i128 {
    (time + DAY - START).into()
}

#[test]
fn long_an_imperfect_logger_earns_the_freight_only_for_a_cold_load() {
    // Each fault turns the number and the time of a message into those that arrive.
    let faults: [(&str, fn(u64, u64) -> Option<(u64, u64)>); 8] = [
        ("none", |n, time| Some((n, time))),
        ("numbers from the clock", |_, time| Some((time * 1_000, time))),
        ("one lost message", |n, time| (n != 100).then_some((n, time))),
        ("1% lost", |n, time| (n % 100 != 0).then_some((n, time))),
        ("3% lost, with two in a row", |n, time| (n % 40 != 10 && n != 51).then_some((n, time))),
        ("jitter", |n, time| Some((n, time + n * 5 % 7 - 3))),
        ("a reboot that skips numbers", |n, time| Some((n + ((n / 150) << 32), time))),
        ("a reboot that restarts them", |n, time| Some((n % 150, time))),
    ];
    let agreement = Agreement::example("cold-chain", |_| ());
    for (name, fault) in faults {
        let spoil = |it: &Message| {
            fault(it.sequence?, it.time_ms / 1_000).map(|(n, time)| message(n, time, it.samples[0].value.unwrap()))
        };
        for (temperature, due) in [(500, FREIGHT), (2_500, 0), (-2_000, 0)] {
            let sources = Vec::from_iter(trip(|_| temperature).iter().map(|it| it.iter().filter_map(spoil).collect()));
            assert_eq!(agreement.pay(&sources), (due, 0), "{name} at {temperature}");
        }
    }

    // Two bursts of three leave 40 minutes open. Ten of them are beyond the allowance, and the mean costs 500.00.
    let bursts = without(&without(&trip(|_| 500), 50 * 300..53 * 300), 150 * 300..153 * 300);
    assert_eq!(agreement.pay(&bursts), (FREIGHT - 51_667, 51_667));
}

/// The shipments of the README and the book have stricter penalties than the default terms.
#[test]
fn long_the_shipments_in_the_book_hold_nothing_in_the_median_at_one_percent_loss() {
    let rng = &mut StdRng::seed_from_u64(0);
    for (allowed, step) in [("10m", 300), ("0s", 60)] {
        let agreement = Agreement::example("cold-chain", |file| {
            file["parameters"]["allowedSeconds"] = json!(allowed);
            file["parameters"]["penaltyPerHour"] = json!("600.00");
        });
        let track = regular(START..=START + DAY, step, |time| approaching((START + 20 * HOUR).saturating_sub(time)));
        let paid = (0..5).filter(|_| {
            let mut sources = [track.clone(), regular(START..=START + DAY, step, |_| 600)];
            for messages in &mut sources {
                messages.retain(|_| !rng.random_ratio(1, 100));
            }
            agreement.pay(&sources) == (FREIGHT, 0)
        });
        assert!(paid.count() >= 3, "{allowed}");
    }
}

#[test]
fn an_outage_holds_the_freight_until_the_backlog_arrives() {
    let agreement = Agreement::example("cold-chain", |_| ());
    let mut sources = trip(|_| 500);
    assert_eq!(agreement.pay(&without(&sources, 2 * HOUR..2 * DAY)), (0, FREIGHT));
    sources.iter_mut().for_each(|messages| messages.extend_from_within(..));
    assert_eq!(agreement.pay(&sources), (FREIGHT, 0));
}

#[test]
fn hiding_any_part_of_an_hour_at_25_degrees_releases_no_more_than_reporting_it() {
    let agreement = Agreement::example("cold-chain", |_| ());
    let sources = trip(|second| if second / HOUR == 5 { 2_500 } else { 500 });
    // Half an hour beyond the allowance costs 50.00, and a mean kinetic temperature of 8.2 °C costs 500.00.
    let reported = FREIGHT - 5_000 - 50_000;
    assert_eq!(agreement.pay(&sources), (reported, 0));
    for (from, to) in [(0, 60), (0, 25), (5, 55), (35, 60), (0, 5), (0, 900)] {
        let (due, held) = agreement.pay(&without(&sources, 5 * HOUR + from * 60..5 * HOUR + to * 60));
        let tolerance = agreement.limits.tolerance;
        assert!(due <= reported + tolerance && reported <= due + held + tolerance, "{from} to {to}: {due} {held}");
    }
}

#[test]
fn the_worse_of_two_probes_counts_until_the_handover() {
    let agreement = Agreement::example("cold-chain", |file| {
        file["parameters"]["handover"] = json!("shipment 7");
        file["sources"] = json!([{"device": "urn:scanner"}, {"device": "urn:front"}, {"device": "urn:rear"}]);
    });
    for (hours, due, mean) in [(10, FREIGHT, "600"), (12, FREIGHT - 15_000, "658")] {
        let scans =
            vec![message(0, START + HOUR, text("shipment 6")), message(1, START + hours * HOUR, text("shipment 7"))];
        let rear = trip(|second| if second < 10 * HOUR { 600 } else { 900 }).remove(1);
        let bills = agreement.bills(&[scans, trip(|_| 400).remove(1), rear]);
        assert_eq!(total(&bills), (due, 0));
        assert_eq!(bills[0].bill.lines[2].quantity.to_string(), format!("{mean}{:016}", 0));
    }
}

#[test]
fn faults_in_a_month_count_to_the_second() {
    let agreement = Agreement::example("availability", |file| {
        file["period"] = json!("720h");
        file["parameters"]["maxStepSeconds"] = json!("90m");
    });
    // Forty faults make 0.46%, exactly 2%, and a little more.
    for (length, due) in [(300, 500_000), (1_296, 500_000), (1_297, 450_000)] {
        let mut times =
            Vec::from_iter((0..=720).map(|hour| hour * HOUR).chain((0..40).map(|n| n * 18 * HOUR + length)));
        times.sort_unstable();
        let state = |time: u64| text(if time % (18 * HOUR) < length { "fault" } else { "running" });
        let messages = times.into_iter().zip(0..).map(|(time, n)| message(n, START + time, state(time))).collect();
        assert_eq!(agreement.pay(&[messages]), (due, 0), "{length}");
    }
}

#[test]
fn two_machines_under_one_subject_leave_their_downtime_open() {
    let agreement = Agreement::example("availability", |file| file["period"] = json!("24h"));
    // One machine is down for 40 minutes, which is 2.8% of the day and costs 500.00.
    let pay = |turn: u64| {
        let is_down = |minute: u64| (100..140).contains(&minute) && minute.is_multiple_of(turn);
        let state = |time: u64| text(if is_down((time - START) / 60) { "fault" } else { "running" });
        agreement.pay(&[regular(START..=START + DAY, 60, state)])
    };
    assert_eq!([1, 2].map(pay), [(450_000, 0), (450_000, 50_000)]);
}

#[test]
fn a_few_readings_of_a_second_counter_are_no_spikes() {
    let agreement = Agreement::metered(json!([{"value": "0.50"}]), 1, |_| ());
    // The first connector is idle. The second one reports at some hours, and delivers 30 kWh.
    let pay = |second: &[(u64, i128)]| {
        let mut messages = regular(START..=START + DAY + HOUR, 900, |_| 120_000);
        messages.extend(second.iter().map(|(hour, wh)| message(0, START + hour * HOUR + 20, *wh)));
        messages.iter_mut().for_each(|it| it.sequence = None);
        agreement.pay(&[messages])
    };
    for first in [300_000, 10_000] {
        for second in [&[(2, first), (5, first + 30_000)][..], &[(2, first), (3, first + 15_000), (4, first + 30_000)]]
        {
            assert!(matches!(pay(second), (0, 1_500..)), "{second:?}: {:?}", pay(second));
        }
    }
    // These values do not count up as a counter can.
    for spikes in [[(2, 300_000), (5, 300_000)], [(2, 330_000), (5, 300_000)], [(2, 300_000), (5, 900_000)]] {
        assert_eq!(pay(&spikes), (0, 0), "{spikes:?}");
    }
}

#[test]
fn a_month_of_day_ahead_prices_has_a_25_hour_day() {
    let agreement = Agreement::metered(json!([{"value": "0"}]), 1, |file| {
        file["period"] = json!("1 month");
        file["parameters"]["registers"][0]["spotFactor"] = json!("1");
        file["sources"] = json!([{"device": "urn:meter"}, {"device": "urn:prices", "unit": "/(MW.h)", "decimals": 2}]);
    });
    let end = START + 31 * DAY + HOUR;
    let cents_per_mwh = |time: u64| i128::from(time / 900 * 7_919 % 20_011) - 3_000;
    let sources = [regular(START..=end, 900, steady), regular(START..=end, 900, cents_per_mwh)];
    let expected =
        ((START..end).step_by(900).map(|time| 900 * cents_per_mwh(time)).sum::<i128>() + 500_000) / 1_000_000;
    assert_eq!(agreement.pay(&sources), (expected, 0));
    let (due, held) = agreement.pay(&[sources[0].clone(), without(&sources, 24 * DAY..40 * DAY).remove(1)]);
    assert!(due < expected && expected < due + held, "prices that are not yet published are open");
}

#[test]
fn a_feed_that_loses_one_percent_of_its_daily_lists_holds_nothing_in_the_median_week() {
    let agreement = Agreement::metered(json!([{"value": "0.15"}]), 1, |file| {
        file["period"] = json!("7 days");
        file["parameters"]["registers"][0]["spotFactor"] = json!("1");
        file["sources"] = json!([{"device": "urn:meter"}, {"device": "urn:prices", "unit": "/(MW.h)", "decimals": 2}]);
    });
    let end = START + 7 * DAY;
    let held = |is_lost: &dyn Fn(u64) -> bool| {
        let mut prices = regular(START..=end, 900, |_| 10_000);
        prices.retain(|it| !is_lost(it.time_ms / 1_000 - START));
        agreement.pay(&[regular(START..=end, 900, steady), prices]).1
    };
    let rng = &mut StdRng::seed_from_u64(0);
    let weeks = (0..11).map(|_| [(); 8].map(|()| rng.random_ratio(1, 100)));
    let holding = weeks.filter(|is_lost| held(&|second| is_lost[(second / DAY) as usize]) > 0);
    assert!(2 * holding.count() < 11);
    // No reading bounds a price that is never published. Its slot has 0.9 kWh, at -0.50 to 4.00.
    assert_eq!(held(&|second| second == DAY), 405);
}

#[test]
fn rain_insurance_takes_the_median_of_nine_gauges() {
    let agreement = Agreement::example("index-insurance", |file| {
        file["period"] = json!("720h");
        file["sources"] = (0..9).map(|n| json!({"device": format!("urn:g{n}"), "unit": "mm", "decimals": 1})).collect();
    });
    let gauge = |per_day: u64| regular(START..=START + 30 * DAY, DAY, |time| ((time - START) / DAY * per_day).into());
    // 57 mm are a third of the way from the strike of 80 mm to the exit of 11 mm.
    let mut gauges = [0, 5, 18, 19, 19, 19, 25, 30, 900].map(gauge);
    assert_eq!(agreement.pay(&gauges), (333_333, 0));
    gauges[0].clear();
    assert_eq!(agreement.pay(&gauges), (333_333, 0));
    gauges[..5].fill(Vec::new());
    assert_eq!(agreement.pay(&gauges), (0, 1_000_000));
}

#[test]
fn a_meter_that_reports_at_seven_past_earns_as_much_as_a_punctual_one() {
    let agreement = Agreement::metered(day_and_night(), 2, |_| ());
    for minute in [0, 7] {
        let meter = regular(START - HOUR + 60 * minute..=START + 49 * HOUR, 900, steady);
        // Each day costs 3.6 * (16 * 0.34 + 8 * 0.21).
        assert_eq!(agreement.pay(&[meter]), (5_126, 0), "{minute}");
    }
}

#[test]
fn sixty_hours_away_across_the_start_of_a_period_lose_nothing() {
    let meter = [regular(START..=START + 4 * DAY, 900, steady)];
    let away = without(&meter, 18 * HOUR + 1..78 * HOUR);
    let fixed = Agreement::metered(json!([{"value": "0.50"}]), 4, |_| ());
    // The meter counts 3.6 kW for 96 hours, at 50 cents per kWh.
    assert_eq!([fixed.pay(&meter), fixed.pay(&away)], [(17_280, 0); 2]);
    // Only the price of the 216 kWh in the gap is open.
    assert_eq!(Agreement::metered(day_and_night(), 4, |_| ()).pay(&away).1, 216 * (34 - 21));
}

#[test]
fn a_charging_session_across_the_end_of_a_period_is_billed_once() {
    let records = |rows: &[(u64, i128)]| {
        [Vec::from_iter(rows.iter().zip(7..).map(|((hour, wh), n)| message(n, START + hour * HOUR, *wh)))]
    };
    let lifetime = records(&[(0, 500), (9, 500), (10, 10_500), (23, 10_500), (26, 30_500), (50, 30_500)]);
    let sessions = records(&[(0, 4_000), (10, 10_000), (26, 20_000), (50, 7_000)]);
    for (is_sessions, sources) in [(false, lifetime), (true, sessions)] {
        let agreement = Agreement::metered(json!([{"value": "0.50"}]), 2, |file| {
            file["parameters"]["registers"][0]["isSessions"] = json!(is_sessions);
        });
        // The session of 10 kWh ends on the first day and that of 20 kWh on the second, at 50 cents per kWh.
        // A register shows that the second one has started, so its first hour of three is estimated on the first day.
        let estimate = if is_sessions { 0 } else { 333 };
        let bills = Vec::from_iter(agreement.bills(&sources).chunks(1).map(total));
        assert_eq!(bills, [(500 + estimate, 0), (1_000 - estimate, 0)]);
        let (due, held) = agreement.pay(&without(&sources, HOUR..11 * HOUR));
        assert_eq!((due, held >= 500), if is_sessions { (1_000, true) } else { (1_500, false) }, "a lost record");
    }
}

#[test]
fn a_declared_change_of_the_key_or_the_meter_loses_nothing() {
    let agreement = Agreement::metered(json!([{"value": "0.50"}]), 1, |_| ());
    let from = START + 10 * HOUR + 100;
    let pay = |offset: i128, exchange| {
        let mut source = device(regular(START..=from, 900, steady));
        let messages = regular(from + 800..=START + DAY, 900, |time| steady(time) - offset);
        source.push(Segment { from, exchange, messages, ..Segment::default() });
        total(&[agreement.bill(0, &Carry::default(), &[source])])
    };
    // The meter counts 3.6 kW for 24 hours, at 50 cents per kWh.
    assert_eq!(pay(0, None), (4_320, 0));
    assert_eq!(pay(steady(from), Some(Exchange { last: steady(from), first: 0 })), (4_320, 0));
    assert_eq!(pay(steady(from), None).0, 4_320 - 45, "without the values, a quarter of an hour is unproved");
}

/// Returns daily bills at spot prices that each apply for a `slot`, such as `15m`.
fn at_spot_prices(slot: &str, days: u32) -> Agreement {
    Agreement::metered(json!([{"value": "0"}]), days, |file| {
        file["parameters"]["spotSeconds"] = json!(slot);
        file["parameters"]["registers"][0]["spotFactor"] = json!("1");
        file["sources"] = json!([{"device": "urn:meter"}, {"device": "urn:prices", "unit": "/(MW.h)", "decimals": 2}]);
    })
}

#[test]
fn a_lost_spot_price_is_estimated_at_the_mean_of_the_others() {
    let amount = |prices| {
        at_spot_prices("15m", 1).bills(&[regular(START..=START + DAY, 900, steady), prices]).remove(0).bill.amount
    };
    let mut prices = regular(START..=START + DAY - 1, 900, |time| if time % 1_800 == 0 { 5_000 } else { 15_000 });
    prices.drain(40..80);
    // The day has 86.4 kWh, at 0.10 on average. The lost 36 kWh can have cost -0.50 to 4.00.
    let lost = amount(prices);
    assert_eq!([lost.least, lost.estimate, lost.most], [504 - 1_800, 864, 504 + 14_400]);
    assert_eq!(amount(Vec::new()).estimate, 0);
}

#[test]
fn a_market_can_change_its_slot() {
    let meter = regular(START..=START + 3 * DAY, 900, steady);
    for [(old, old_step), (new, new_step)] in [[("1h", 3_600), ("15m", 900)], [("15m", 900), ("1h", 3_600)]] {
        for change in [START + DAY, START + 30 * HOUR] {
            let mut prices = regular(START..=START + 3 * DAY, 900, |_| 10_000);
            prices.retain(|it| {
                let time = it.time_ms / 1_000;
                time % if time < change { old_step } else { new_step } == 0
            });
            let mut agreement = at_spot_prices(old, 3);
            agreement.change_at(change, &at_spot_prices(new, 3));
            for evidence in agreement.bills(&[meter.clone(), prices]) {
                let amount = evidence.bill.amount;
                assert_eq!([amount.least, amount.most], [864, 864], "{old} {change}");
            }
        }
    }
}
