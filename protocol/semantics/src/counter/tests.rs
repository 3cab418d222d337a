use super::{Quality::*, *};
use alloy_primitives::{B256, I256};

const START: u64 = 36_000;
const METER: Counter = Counter { max_per_hour: 100, resolution: 0, modulus: 0 };
/// Stands for a missing reading.
const X: u64 = u64::MAX;

const fn hour(index: u64) -> u64 {
    START + 3_600 * index
}

fn hourly(values: &[u64]) -> Series {
    let readings = values.iter().zip(0..).map(|(value, index)| Reading { time: hour(index), value: *value });
    Series { readings: readings.filter(|reading| reading.value != X).collect(), ..Series::default() }
}

fn tariff(counter: Counter, weights: &[i64]) -> Tariff {
    let register = Register { counter, fallback_min: 0, fallback_max: counter.max_per_hour, weights: weights.into() };
    Tariff { boundaries: (0..=weights.len() as u64).map(hour).collect(), max_gap: 3_600, registers: vec![register] }
}

fn total(tariff: &Tariff, series: Series) -> (i128, Quality) {
    let total = tariff.total(&[series]);
    (total.amount, total.quality)
}

#[test]
fn queries_and_totals_apply_the_same_rules() {
    let wraps = Counter { modulus: 10_000, ..METER };
    let cases: [(&str, Counter, &[u64], u64, Quality); 27] = [
        ("spurious zero", METER, &[100, 101, 0, 102], 2, Measured),
        ("zero, no limit", Counter::UNLIMITED, &[100, 101, 0, 102], 2, Measured),
        ("many zeros", METER, &[100, 101, 0, 0, 0, 0, 0, 0, 102], 2, Measured),
        ("zero first", METER, &[0, 250, 251, 252, 253], 3, Doubtful),
        ("zero last", METER, &[100, 101, 0], 1, Doubtful),
        ("dip", METER, &[1_000, 999, 1_010], 10, Measured),
        ("three dips", METER, &[1_000, 7, 8, 9, 1_010], 10, Measured),
        ("four dips", METER, &[1_000, 6, 7, 8, 9, 1_010], 3, Doubtful),
        ("spike", METER, &[1_234, 40_001_234, 1_236], 2, Measured),
        ("spike, no limit", Counter::UNLIMITED, &[1_234, 40_001_234, 1_236], 2, Measured),
        ("plausible spike", METER, &[10, 90, 12, 13], 3, Measured),
        ("spikes at rest", METER, &[0, 4_096, 0, 4_096, 0, 4_096, 0, 4_096, 0], 0, Measured),
        ("spike last", METER, &[10, 11, 40_000], 1, Doubtful),
        ("at the limit", METER, &[1, 102], 101, Measured),
        ("past the limit", METER, &[1, 103], 0, Doubtful),
        ("coarse steps", Counter { resolution: 1_000, ..METER }, &[1_000, 1_000, 2_000], 1_000, Measured),
        ("rollover", wraps, &[9_980, 9_990, 5, 15], 35, Measured),
        ("rollover to zero", wraps, &[9_990, 0, 15], 25, Measured),
        ("zero before a rollover", wraps, &[9_990, 0, 9_995], 5, Measured),
        ("many zeros before a rollover", wraps, &[9_990, 0, 0, 0, 0, 9_995], 5, Measured),
        ("undeclared rollover", METER, &[9_980, 9_990, 5, 15], 20, Doubtful),
        ("dip is no rollover", wraps, &[5_000, 4_999, 5_001], 1, Measured),
        ("possible full turn", Counter { modulus: 200, ..METER }, &[10, X, 20], 0, Doubtful),
        ("reset", wraps, &[500, 510, 0, 10, 20], 30, Doubtful),
        ("jump", METER, &[10, 11, 12, 200, 201, 202], 4, Doubtful),
        ("jump, then rest", METER, &[10, 200, 200], 0, Doubtful),
        ("gap", METER, &[10, X, X, 250], 240, Measured),
    ];
    for (name, counter, values, quantity, quality) in cases {
        let (mut series, tariff) = (hourly(values), tariff(counter, &vec![1; values.len() - 1]));
        series.readings.reverse();
        series.readings.extend_from_within(..);
        let consumption = counter.curve(&series).consumption(tariff.period(), 3_600);
        assert_eq!(consumption, Consumption { quantity: quantity.into(), quality }, "{name}");
        assert_eq!(total(&tariff, series), (quantity.into(), quality), "{name}");
    }
}

#[test]
fn the_curve_of_a_tariff_adds_up_to_its_total_whatever_the_readings() {
    let tariff = Tariff { boundaries: vec![hour(0) + 700, hour(8), hour(9)], ..tariff(METER, &[1; 2]) };
    let mut differences = 0;
    for case in 0..3u64.pow(9) {
        // Each reading is true, or part of a small reset, or part of a jump.
        let value = |index: u32| [1_000, 900, 1_150][(case / 3u64.pow(index) % 3) as usize] + 31 * u64::from(index);
        let series = Series { is_pinned: case % 2 == 1, ..hourly(&Vec::from_iter((0..10).map(value))) };
        let (curve, total) =
            (tariff.curve(&tariff.registers[0], &series, &series.readings), total(&tariff, series.clone()));
        let hours = (0..9).map(|index| curve.consumption(hour(index).max(hour(0) + 700)..hour(index + 1), 3_600));
        let (sum, quality) = hours.fold((0, Measured), |sum, it| (sum.0 + it.quantity, sum.1.max(it.quality)));
        assert_eq!((sum.cast_signed(), quality == Doubtful), (total.0, total.1 == Doubtful), "{series:?}");
        assert!(case != 0 || (quality == Measured && curve.rejected().is_empty()));
        differences += usize::from(METER.curve(&series).consumption(tariff.period(), 3_600).quantity != sum);
    }
    assert!(differences > 0, "judging all readings must give another result at times");
}

#[test]
fn lists_the_rejected_readings() {
    let cases: [(&str, Counter, &[u64], &[u64]); 4] = [
        ("zero, spike and dip", METER, &[100, 101, 0, 102, 9_000, 105, 104, 106], &[0, 9_000, 104]),
        ("one spike rather than two dips", METER, &[10, 90, 12, 13, 95], &[90]),
        ("spike last", METER, &[10, 20, 5_000], &[5_000]),
        ("rollover to zero", Counter { modulus: 10_000, ..METER }, &[9_990, 0, 15], &[]),
    ];
    for (name, counter, values, rejected) in cases {
        let curve = counter.curve(&hourly(values));
        assert_eq!(curve.rejected().iter().map(|reading| reading.value).collect::<Vec<_>>(), rejected, "{name}");
    }
}

#[test]
fn an_exchange_joins_two_meters() {
    for (time, last, expected) in
        [(hour(1) + 600, 514, (27, Measured)), (hour(2), 514, (27, Measured)), (hour(2), 9_000, (23, Doubtful))]
    {
        let exchanges = vec![Exchange { time, last, first: 67, is_pinned: false }];
        let series = Series { exchanges, ..hourly(&[500, 510, 70, 80]) };
        assert_eq!(total(&tariff(METER, &[1; 3]), series), expected);
    }
}

#[test]
fn estimates_are_marked_and_add_up() {
    let curve = METER.curve(&hourly(&[0, X, X, 100, 110]));
    let parts = [0, 1, 2, 3, 4].map(|index| curve.consumption(hour(index)..hour(index + 1), 3_600));
    let expected = [(33, Estimated), (33, Estimated), (34, Estimated), (10, Measured), (0, Doubtful)];
    assert_eq!(parts.map(|part| (part.quantity, part.quality)), expected);
}

#[test]
fn a_gap_fills_the_cheapest_windows_first() {
    assert_eq!(total(&tariff(METER, &[30, -5, 10]), hourly(&[0, X, X, 130])), (-5 * 100 + 10 * 30, Estimated));
}

#[test]
fn unknown_time_takes_the_fallback() {
    let mut tariff = tariff(METER, &[30, -5, 10]);
    (tariff.registers[0].fallback_min, tariff.registers[0].fallback_max) = (2, 40);
    assert_eq!(total(&tariff, hourly(&[0, 7])), (30 * 7 - 5 * 40 + 10 * 2, Doubtful));
}

#[test]
fn consecutive_periods_share_a_span_unless_it_is_a_gap() {
    for (max_gap, expected) in [(3_600, [(13, Measured), (18, Measured)]), (3_599, [(10, Doubtful); 2])] {
        let periods = [[hour(0), hour(1) + 1_000], [hour(1) + 1_000, hour(3)]];
        let tariffs = periods.map(|period| Tariff { boundaries: period.into(), max_gap, ..tariff(METER, &[1]) });
        assert_eq!(tariffs.map(|tariff| total(&tariff, hourly(&[0, 10, 21, 31]))), expected);
    }
}

#[test]
fn withholding_any_readings_never_raises_the_total() {
    let increases = [50, 0, 13, 50, 50, 1, 0, 0, 37, 20];
    for weights in [[30, 10, 30, 10, 20], [-8, 3, -8, 0, 5], [-1, -9, -2, -7, -3]] {
        let tariff = tariff(Counter { modulus: 300, ..METER }, &weights);
        let truth: i64 = increases.iter().enumerate().map(|(index, it)| *it as i64 * weights[index / 2]).sum();
        let value = |index: u64| (200 + increases[..index as usize].iter().sum::<u64>()) % 300;
        for withheld in 0..1 << 11 {
            let kept = (0..11).filter(|index| withheld >> index & 1 == 0);
            let readings = kept.map(|index| Reading { time: START + index * 1_800, value: value(index) }).collect();
            let (amount, _) = total(&tariff, Series { readings, ..Series::default() });
            assert!(
                amount == i128::from(truth) || (withheld != 0 && amount < i128::from(truth)),
                "{weights:?} {withheld:b}"
            );
        }
    }
}

/// Each period is at most its truth, so showing different readings to consecutive periods cannot bill anything twice.
#[test]
fn withholding_readings_of_a_pinned_meter_around_the_period_never_raises_the_total() {
    // Two half hours precede the period, and two follow it.
    for (counter, increases) in [
        (METER, [50, 50, 0, 0, 13, 0, 50, 50]),
        (METER, [0, 0, 50, 50, 37, 50, 0, 0]),
        (METER, [7, 50, 50, 1, 0, 20, 50, 3]),
        (Counter { resolution: 200, ..METER }, [0, 200, 0, 0, 0, 0, 200, 0]),
    ] {
        for weights in [[30, 10], [-8, 3], [5, -1], [-1, -9], [0, 4]] {
            let tariff = Tariff { max_gap: 4 * 3_600, ..tariff(counter, &weights) };
            let truth = i128::from((0..4).map(|index| increases[index + 2] * weights[index / 2]).sum::<i64>());
            let value = |index: u64| 900 + increases[..index as usize].iter().sum::<i64>().cast_unsigned();
            for withheld in 0..1 << 9 {
                let kept = (0..9).filter(|index| withheld >> index & 1 == 0);
                let readings = kept.map(|index| Reading { time: START - 3_600 + index * 1_800, value: value(index) });
                let series = Series { readings: readings.collect(), exchanges: Vec::new(), is_pinned: true };
                let (amount, _) = total(&tariff, series);
                assert!(amount == truth || (withheld != 0 && amount < truth), "{increases:?} {weights:?} {withheld:b}");
            }
        }
    }
}

#[test]
fn a_pinned_meter_that_reports_near_the_ends_loses_only_what_could_lie_outside() {
    let readings = vec![Reading { time: hour(0) - 71, value: 10 }, Reading { time: hour(1) + 35, value: 70 }];
    let series = Series { readings, exchanges: Vec::new(), is_pinned: true };
    let tariffs = [1, -1].map(|weight| Tariff { max_gap: 7_200, ..tariff(METER, &[weight]) });
    assert_eq!(tariffs.map(|tariff| total(&tariff, series.clone())), [(60 - 2 - 1, Estimated), (-60, Estimated)]);
}

#[test]
fn consecutive_periods_of_a_pinned_meter_count_each_unit_once_or_are_both_estimated() {
    for (end, values, weight, amounts, quality) in [
        (hour(1), [0, 10, 21, 31], 1, [10, 21], Measured),
        (hour(1) + 1_000, [0, 10, 10, 31], 1, [10, 21], Measured),
        (hour(1) + 1_000, [0, 10, 21, 31], 1, [10, 10], Estimated),
        (hour(1) + 1_000, [0, 10, 21, 31], -1, [-21, -21], Estimated),
    ] {
        let series = Series { is_pinned: true, ..hourly(&values) };
        for (period, amount) in [[hour(0), end], [end, hour(3)]].into_iter().zip(amounts) {
            let tariff = Tariff { boundaries: period.into(), ..tariff(METER, &[weight]) };
            assert_eq!(total(&tariff, series.clone()), (amount, quality), "{values:?} {period:?}");
            let curve = tariff.curve(&tariff.registers[0], &series, &series.readings);
            let expected = Consumption { quantity: i128::unsigned_abs(amount), quality };
            assert_eq!(curve.consumption(tariff.period(), 3_600), expected, "{values:?} {period:?}");
        }
    }
}

#[test]
fn each_end_of_the_period_follows_the_meter_that_serves_there() {
    let tariff = Tariff { boundaries: vec![hour(0) + 1_800, hour(2) + 1_800], ..tariff(METER, &[1]) };
    for (old, new, expected) in [
        (false, false, (5 + 10 + 15, Measured)),
        (false, true, (5 + 10, Estimated)),
        (true, false, (10 + 15, Estimated)),
        (true, true, (10, Estimated)),
    ] {
        // The exchange ends the span across the start, or starts the one across the end.
        for (time, value) in [(hour(1), 10), (hour(2), 20)] {
            let exchanges = vec![Exchange { time, last: value, first: value, is_pinned: new }];
            let series = Series { exchanges, is_pinned: old, ..hourly(&[0, 10, 20, 50]) };
            assert_eq!(total(&tariff, series), expected, "{old} {new} {time}");
        }
    }
}

#[test]
fn a_total_that_does_not_fit_is_doubtful() {
    assert_eq!(total(&tariff(Counter::UNLIMITED, &[i64::MIN; 3]), Series::default()), (i128::MIN, Doubtful));
}

#[test]
fn only_a_number_is_a_reading() {
    let observation = |kind| Observation {
        subject: B256::ZERO,
        property: B256::ZERO,
        kind,
        number: I256::ONE,
        exponent: 0,
        data: Vec::new(),
        unit: String::new(),
        time_ms: 7_999,
        time_source: TimeSource::Payload,
    };
    let readings = [ValueKind::Number, ValueKind::Bool].map(|kind| Reading::of(&observation(kind)));
    assert_eq!(readings, [Some(Reading { time: 7, value: 1 }), None]);
}

#[test]
fn limits_and_values_are_below_the_modulus() {
    assert_eq!([102, 101].map(|modulus| Counter { modulus, ..METER }.limit(3_600)), [Some(101), None]);
    let counter = Counter { modulus: 200, ..METER };
    for (from, to, distance) in [(190, 199, Some(9)), (190, 200, None), (199, 5, Some(6)), (200, 5, None)] {
        assert_eq!(counter.distance(from, to), distance, "{from} {to}");
    }
}

#[test]
fn a_window_owns_the_readings_at_its_end() {
    let windows = [hour(0), hour(0) + 1, hour(1), hour(1) + 1].map(|time| tariff(METER, &[1]).window_of(time));
    assert_eq!(windows, [0, 1, 1, 2].map(Some));
}

#[test]
fn a_period_owns_an_increase_within_its_last_second_but_not_the_gap_after_it() {
    let mut series = hourly(&[0, 10, X, 20]);
    series.readings.push(Reading { time: hour(1), value: 11 });
    let parts = [hour(0)..hour(1), hour(1)..hour(3)].map(|period| METER.curve(&series).consumption(period, 3_600));
    assert_eq!(parts.map(|part| (part.quantity, part.quality)), [(11, Measured), (9, Measured)]);
}

#[test]
fn a_span_across_a_boundary_is_an_estimate_only_if_it_is_a_gap_with_an_increase() {
    for (max_gap, last, amount, quality) in
        [(7_200, 55, 500, Measured), (7_199, 55, 500, Estimated), (7_199, 5, 0, Measured)]
    {
        let series = hourly(&[5, X, last]);
        assert_eq!(METER.curve(&series).consumption(hour(0)..hour(1), max_gap).quality, quality, "{max_gap} {last}");
        assert_eq!(total(&Tariff { max_gap, ..tariff(METER, &[30, 10]) }, series), (amount, quality));
    }
}

#[test]
fn a_step_beyond_the_rate_stays_in_its_window() {
    assert_eq!(total(&tariff(METER, &[1, 30, 1]), hourly(&[1, 1, 102, 102])), (30 * 101, Measured));
}

#[test]
fn an_exchange_replaces_the_reading_at_its_time() {
    let exchanges = vec![Exchange { time: hour(2), last: 514, first: 67, is_pinned: false }];
    assert!(METER.curve(&Series { exchanges, ..hourly(&[500, 510, 9_000, 80]) }).rejected().is_empty());
}

#[test]
fn only_readings_between_the_ends_of_a_billed_span_divide_it() {
    let tariff = Tariff { boundaries: vec![hour(0), hour(2)], ..tariff(METER, &[1]) };
    let at_ends = [Reading { time: hour(0), value: 101 }, Reading { time: hour(2), value: 149 }];
    let mut readings = hourly(&[100, 110, 150]).readings;
    readings.extend(at_ends);
    let curve = tariff.curve(&tariff.registers[0], &hourly(&[100, X, 150]), &readings);
    assert_eq!([0, 1].map(|index| curve.consumption(hour(index)..hour(index + 1), 3_600).quantity), [10, 40]);
    assert_eq!(curve.rejected(), at_ends);
}

#[test]
fn a_span_of_a_pinned_meter_that_starts_at_the_end_of_the_period_is_not_cut() {
    let series = Series { is_pinned: true, ..hourly(&[0, 10, 21]) };
    assert_eq!(total(&Tariff { max_gap: 7_200, ..tariff(METER, &[1]) }, series), (10, Measured));
}

#[test]
fn only_negative_weights_raise_the_share_of_a_span_that_is_cut() {
    for (weights, share) in [([0, 0], 150 - 101), ([0, -1], 100), ([-1, -1], 150)] {
        let tariff = tariff(METER, &weights);
        assert_eq!(tariff.least_share(&tariff.registers[0], &(hour(0)..hour(3)), 150), share, "{weights:?}");
    }
}
