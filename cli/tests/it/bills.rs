//! Bills an energy community in Berlin in October 2024 from CSV files, against what each household really used.
use pervade_rpc_types::OfferFile;
use pervade_terms::offer::bill_csv;
use rand::{Rng, SeedableRng, rngs::StdRng};
use serde_json::json;
use std::ops::Range;

const HOUR: i64 = 3_600;
const QUARTER: i64 = 900;
/// The end of summer time.
const CHANGE: i64 = 1_729_990_800;
/// 11:00 on that day, when the prices change.
const ELEVEN: i64 = CHANGE + 9 * HOUR;
const MODULUS: i64 = 100_000_000;

/// Returns the prices of import and export in 0.01 cent per kWh, from a clock on the wall.
const fn prices(time: i64) -> [i64; 2] {
    match (time / HOUR + if time < CHANGE { 2 } else { 1 }) % 24 {
        7..=10 => [3_449, -811],
        11..=14 => [-215, 190],
        15..=21 => [3_873, -1_207],
        _ => [2_137, -811],
    }
}

fn offer(start: &str, period: &str) -> OfferFile {
    let register = |label: &str, values: [&str; 4]| {
        let times = ["07:00", "11:00", "15:00", "22:00"];
        let prices: Vec<_> =
            times.iter().zip(values).map(|(from, value)| json!({"from": from, "value": value})).collect();
        let counter = json!({"maxPerHour": "43", "modulus": "100000"});
        json!({"label": label, "counter": counter, "prices": prices, "isCredit": label == "Export"})
    };
    let registers = [
        register("Import", ["0.3449", "-0.0215", "0.3873", "0.2137"]),
        register("Export", ["0.0811", "-0.019", "0.1207", "0.0811"]),
    ];
    let source = json!({"unit": "W.h", "decimals": 0});
    let offer = json!({
        "terms": "metered", "currency": "EUR", "timeZone": "Europe/Berlin", "start": start, "period": period,
        "tolerance": "0.00", "sources": [source, source], "parameters": {"registers": registers},
    });
    serde_json::from_value(offer).unwrap()
}

fn bill_200_households(offer: &OfferFile, period: Range<i64>) {
    let mut random = StdRng::seed_from_u64(54);
    let mut credits = 0;
    for household in 0..200 {
        let import = if household == 0 { MODULUS - 3_000 } else { random.random_range(1_000_000..9_000_000) };
        let mut values = [import, 500_000];
        let mut cost = 0;
        let mut csv = "time,import,export\n".to_owned();
        let mut undecided = 0;
        for time in (period.start..=period.end).step_by(QUARTER as usize) {
            let [import, export] = match (household, (time - ELEVEN).abs() / QUARTER) {
                (1, 1) | (2, 0) | (3, 2..=9) => [0; 2],
                (4, 1) => values.map(|value| value + 40_000_000),
                (5, 1) if time < ELEVEN => values.map(|value| value + 40_000_000),
                _ => values,
            };
            csv += &format!("{time},{import},{export}\n");
            let used =
                [random.random_range(1..300), if household % 3 == 0 { random.random_range(0..1_500) } else { 0 }];
            for (register, used) in used.into_iter().enumerate().filter(|_| time < period.end) {
                values[register] = (values[register] + used) % MODULUS;
                cost += used * prices(time)[register];
                if (ELEVEN - QUARTER..=ELEVEN).contains(&time) {
                    undecided += used * (prices(ELEVEN)[register] - prices(ELEVEN - QUARTER)[register]).abs();
                }
            }
        }
        let bill = bill_csv(offer, &csv).unwrap().remove(0);
        assert_eq!([bill.start as i64, bill.end as i64], [period.start, period.end]);
        let [due, held] = [&bill.amounts.due, &bill.amounts.held].map(|it| it.replace('.', "").parse::<i64>().unwrap());
        let owed = (cost as f64 / 100_000.0).round() as i64;
        if household == 2 {
            // Without the reading at 11:00, the half hour around it could have had either price.
            assert!((due..=due + held).contains(&owed), "{owed}: {:?}", bill.amounts);
            assert!((held * 100_000 - undecided).abs() < 100_000, "{undecided}: {:?}", bill.amounts);
        } else if household == 4 {
            // Unlike the single spike of household 5, two that count up could be the readings of a second counter.
            assert!(held > 0 && (due..=due + held).contains(&owed), "{owed}: {:?}", bill.amounts);
        } else {
            assert_eq!((due, held), (owed, 0), "household {household}");
        }
        credits += usize::from(owed < 0);
    }
    assert!(credits > 0);
}

#[test]
fn long_bills_of_the_day_of_a_clock_change_are_right_to_the_cent() {
    bill_200_households(&offer("2024-10-27", "1 day"), CHANGE - 3 * HOUR..CHANGE + 22 * HOUR);
}

#[test]
fn slow_bills_of_a_month_are_right_to_the_cent() {
    bill_200_households(&offer("2024-10-01", "1 month"), 1_727_733_600..1_730_415_600);
}
