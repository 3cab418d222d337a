//! A bill follows the rules that its terms carry, whichever rules are the newest.
use crate::support::{PERIOD, exact, returning};
use alloy_primitives::B256;
use pervade_billing::{Bill, Failure, Input, Terms};
use pervade_readings::series::{self, Message, Reading, Sample, Segment, Window};
use pervade_rules::{Rules, TermsLimits};
use pervade_semantics::TimeSource;
use std::{fs, path::Path};

/// Version 3 with other limits, as a later version could have them.
static NARROW: Rules = Rules {
    terms: TermsLimits {
        sources_max: 1,
        readings_max: 2,
        neighbors_max: 1,
        gas_base: 5_000,
        gas_per_reading: 7,
        parameters_bytes_max: 1,
        carry_bytes_max: 1,
        result_bytes_max: 1_000,
    },
    ..*Rules::V3
};
const READING: Reading = Reading { time: 150, value: 0, flags: 0 };

#[test]
fn each_limit_of_a_call_is_that_of_the_rules() {
    let cases: [(&str, fn(&mut Input, &mut Bill)); 5] = [
        ("sources", |input, _| input.series = vec![Vec::new(); 2]),
        ("readings", |input, _| input.series = vec![vec![READING; 3]]),
        ("bytes of parameters", |input, _| input.parameters = B256::ZERO.into()),
        ("bytes in its carry", |_, bill| bill.carry = B256::ZERO.into()),
        ("bytes in its result", |_, bill| bill.lines = vec![bill.lines[0].clone(); 5]),
    ];
    for (limit, grow) in cases {
        let mut input = Input { period: PERIOD, ..Input::default() };
        let mut bill = exact(0);
        grow(&mut input, &mut bill);
        let terms = returning(&bill.encode());
        assert_eq!(terms.under(Rules::V3).evaluate(&input), Ok(bill));
        let failure = terms.under(&NARROW).evaluate(&input);
        assert!(matches!(failure, Err(Failure::TooLarge { what, .. }) if what == limit), "{limit}: {failure:?}");
    }

    let endless = Terms::new([0x5b, 0x5f, 0x56].into(), &NARROW);
    let input = Input { period: PERIOD, series: vec![vec![READING; 2]], ..Input::default() };
    assert_eq!(endless.evaluate(&input), Err(Failure::OutOfGas(5_000 + 2 * 7)));
}

#[test]
fn a_series_has_the_neighbors_of_the_rules() {
    let message = |second: u64| {
        let sample = Sample { time_ms: second * 1_000, time_source: TimeSource::Payload, value: Some(0) };
        Message { time_ms: sample.time_ms, samples: [sample].into(), ..Message::default() }
    };
    let source = [Segment { messages: (1..30).map(message).collect(), ..Segment::default() }];
    let count = |rules| series::build(&source, Window { start: 10, end: 20, margin: 9 }, rules).readings.len();
    assert_eq!([Rules::V3, &NARROW].map(count), [10 + 2 * 4, 10 + 2]);
}

#[test]
fn no_source_file_of_the_arithmetic_uses_the_newest_rules() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut pending = ["src", "../readings/src/series", "../../agreements/engine/src"].map(|it| root.join(it)).to_vec();
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else {
            let text = fs::read_to_string(&path).unwrap();
            let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
            assert!(!code.contains("::LATEST"), "{path:?} must use the rules of the agreement");
        }
    }
}
