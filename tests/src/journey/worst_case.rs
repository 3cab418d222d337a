//! Searches for the inputs on which the Semantics precompile takes the most time per unit of gas.
//!
//! ```text
//!   seeds ──► measure ns/gas ──► keep the slowest of each function ──► mutate at random ──┐
//!                   ▲                                                                     │
//!                   └─────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! The search calls the semantics library in the same way as the precompile. One unit of metered work is one unit of
//! gas, and the precompile's other charges (for the mapping document, the units and the call) are added. Storage access
//! is excluded from both time and gas.
use super::samples::samples;
use crate::components::stage::cpu_ns;
use alloy_primitives::{B256, Bytes};
use pervade_contracts::Rules;
use pervade_semantics::{
    Error, Format, Mapping, Meter, SemanticModel, WorkCounter, extract,
    number::{Decimal, Rounding},
    ucum,
};
use rand::{Rng, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use std::{
    fmt,
    time::{Duration, Instant},
};

/// The gas that the precompile charges for every call.
const CALL_GAS: u64 = 300;
/// The number of slowest inputs per function that are kept for mutation.
const POOL_SIZE: usize = 12;
/// The number of runs per input. The fastest run counts, because it has the least noise.
const RUNS: usize = 3;
/// The CPU time over which a final measurement is averaged, in nanoseconds.
const SAMPLE_NS: f64 = 3e7;

/// An input to one function of the precompile.
#[derive(Debug, Clone)]
pub enum SemanticsInput {
    /// A `normalize` call with a format, a program and a payload.
    Normalize(Format, String, Vec<u8>),
    /// A `translate` call that decodes a payload and encodes it again with the same program.
    Translate(Format, String, Vec<u8>),
    /// A `convert` call with a number, a source unit, a target unit and an exponent.
    Convert(String, String, String, i32),
    /// An `extract` call with a format, a document and a path.
    Extract(Format, Vec<u8>, String),
}

/// A measured input.
#[derive(Debug, Clone)]
pub struct MeasuredInput {
    /// The name of the precompile function.
    pub function: &'static str,
    /// The gas that is charged for the input.
    pub gas: u64,
    /// The execution time.
    pub time: Duration,
    /// The input.
    pub input: SemanticsInput,
}

impl MeasuredInput {
    /// Returns the execution time per unit of gas, in nanoseconds.
    pub fn ns_per_gas(&self) -> f64 {
        self.time.as_nanos() as f64 / self.gas.max(1) as f64
    }
}

impl fmt::Display for MeasuredInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (function, gas, time) = (self.function, self.gas, self.time);
        write!(f, "{function:<10} {:>7.2} ns/gas  {gas:>9} gas  {time:>10.1?}  {}", self.ns_per_gas(), self.input)
    }
}

impl fmt::Display for SemanticsInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let preview = |bytes: &[u8]| {
            let head = String::from_utf8_lossy(bytes.get(..bytes.len().min(60)).unwrap_or_default()).into_owned();
            format!("{} bytes {head:?}", bytes.len())
        };
        match self {
            Self::Normalize(format, program, payload) | Self::Translate(format, program, payload) => {
                write!(f, "{} {program} {}", format.name(), preview(payload))
            }
            Self::Convert(number, from, to, exponent) => write!(f, "{number} {from} -> {to} e{exponent}"),
            Self::Extract(format, document, path) => write!(f, "{} {path} {}", format.name(), preview(document)),
        }
    }
}

/// Searches for `time_max` and returns the slowest input for each function and each sample, slowest first.
pub fn search(seed: u64, time_max: Duration) -> Vec<MeasuredInput> {
    let mut random = StdRng::seed_from_u64(seed);
    let started = Instant::now();
    let mut pools: Vec<Vec<MeasuredInput>> = Vec::new();
    for input in seeds() {
        let Some(worst) = measure(input) else { continue };
        match pools.iter_mut().find(|pool| pool.first().is_some_and(|first| first.function == worst.function)) {
            Some(pool) => pool.push(worst),
            None => pools.push(vec![worst]),
        }
    }
    // Each sample gets its own pool, so that the slowest format does not crowd out the others.
    for sample in samples() {
        let is_tree = matches!(sample.format, Format::Xml | Format::MessagePack);
        let extract = is_tree.then(|| SemanticsInput::Extract(sample.format, sample.payload.clone(), "$[0]".into()));
        let normalize = SemanticsInput::Normalize(sample.format, sample.program.to_owned(), sample.payload);
        pools.extend(extract.into_iter().chain([normalize]).filter_map(measure).map(|worst| vec![worst]));
    }
    while started.elapsed() < time_max {
        for pool in &mut pools {
            let Some(parent) = pool.choose(&mut random) else { continue };
            if let Some(worst) = measure(mutate(&parent.input, &mut random)) {
                pool.push(worst);
            }
            pool.sort_by(|a, b| b.ns_per_gas().total_cmp(&a.ns_per_gas()));
            pool.truncate(POOL_SIZE);
        }
    }
    // A single slow run may be noise, so the candidates are measured again in CPU time.
    let remeasure = |pool: &Vec<MeasuredInput>| {
        let measured =
            pool.iter().filter_map(|worst| Some(MeasuredInput { time: cpu_time(&worst.input)?, ..worst.clone() }));
        measured.max_by(|a, b| a.ns_per_gas().total_cmp(&b.ns_per_gas()))
    };
    let mut found: Vec<MeasuredInput> = pools.iter().filter_map(remeasure).collect();
    found.sort_by(|a, b| b.ns_per_gas().total_cmp(&a.ns_per_gas()));
    found
}

/// A prepared call that can be run repeatedly.
type Run = Box<dyn Fn(&mut WorkCounter) -> Result<(), Error>>;

/// Measures an input. Returns `None` if its mapping does not compile.
fn measure(input: SemanticsInput) -> Option<MeasuredInput> {
    let (function, extra, run) = prepare(&input)?;
    let mut best = Duration::MAX;
    let mut work = 0;
    for _ in 0..RUNS {
        let mut counter = WorkCounter::default();
        counter.spend(CALL_GAS + extra).ok()?;
        let start = Instant::now();
        // A failed call costs the gas that was charged before the error.
        let _ = run(&mut counter);
        best = best.min(start.elapsed());
        work = counter.work;
    }
    Some(MeasuredInput { function, gas: work, time: best, input })
}

/// Returns the average CPU time of one run, which does not depend on other load on the machine.
fn cpu_time(input: &SemanticsInput) -> Option<Duration> {
    let (_, _, run) = prepare(input)?;
    let started = cpu_ns().ok()?;
    let mut runs = 0.0;
    loop {
        for _ in 0..RUNS {
            let _ = run(&mut WorkCounter::default());
            runs += 1.0;
        }
        let taken_ns = cpu_ns().ok()? - started;
        if taken_ns > SAMPLE_NS {
            return Some(Duration::from_nanos((taken_ns / runs) as u64));
        }
    }
}

/// Returns the function's name, the gas that is charged besides the metered work, and the call. Returns `None` if the
/// mapping does not compile.
fn prepare(input: &SemanticsInput) -> Option<(&'static str, u64, Run)> {
    Some(match input.clone() {
        SemanticsInput::Normalize(format, program, payload) => {
            let mapping = Mapping::compile(&model(), format, program.as_bytes()).ok()?;
            let loading = Rules::LATEST.work.compile_byte * program.len() as u64;
            let run = move |counter: &mut WorkCounter| mapping.normalize(B256::ZERO, &payload, 0, counter).map(drop);
            ("normalize", loading, Box::new(run))
        }
        SemanticsInput::Translate(format, program, payload) => {
            let mapping = Mapping::compile(&model(), format, program.as_bytes()).ok()?;
            let loading = 2 * Rules::LATEST.work.compile_byte * program.len() as u64;
            let run = move |counter: &mut WorkCounter| {
                let found = mapping.normalize(B256::ZERO, &payload, 0, counter)?;
                mapping.write(&found, counter).map(drop)
            };
            ("translate", loading, Box::new(run))
        }
        SemanticsInput::Convert(number, from, to, exponent) => {
            let gas = Rules::LATEST.gas.convert + Rules::LATEST.work.unit_byte * (from.len() + to.len()) as u64;
            let run = move |_: &mut WorkCounter| {
                ucum::convert(&Decimal::parse(&number)?, &from, &to, exponent, Rounding::HalfEven).map(drop)
            };
            ("convert", gas, Box::new(run))
        }
        SemanticsInput::Extract(format, document, path) => {
            let document = Bytes::from(document);
            let run = move |counter: &mut WorkCounter| extract(format, &document, &path, counter).map(drop);
            ("extract", 0, Box::new(run))
        }
    })
}

fn model() -> SemanticModel {
    let properties =
        r#"{"iri":"urn:t","unit":"Cel","exponent":-2},{"iri":"urn:s","kind":"Text"},{"iri":"urn:b","kind":"Bytes"}"#;
    SemanticModel::parse(format!(r#"{{"iri":"urn:m","properties":[{properties}]}}"#).as_bytes()).expect("a model")
}

fn rule(value: &str) -> String {
    format!(r#"{{"observations":[{{"property":"urn:t",{value}}}]}}"#)
}

fn filled(unit: &[u8], open: &[u8], close: &[u8]) -> Vec<u8> {
    let count = (Rules::LATEST.mapping.payload_bytes_max - open.len() - close.len()) / unit.len();
    let mut all = [open, &unit.repeat(count)].concat();
    if all.last() == Some(&b',') {
        all.pop();
    }
    all.extend(close);
    all
}

/// Returns inputs that are designed to be slow: deep nesting, long numbers, extreme exponents, huge declared lengths
/// and many small items.
fn seeds() -> Vec<SemanticsInput> {
    let list = |unit: &str| filled(unit.as_bytes(), b"[", b"]");
    let each = || rule(r#""each":"$","value":"@","scale":"1/3","unit":"[degF]""#);
    let digits = "7".repeat(1_000);
    let long = "9".repeat(10_000);
    let cbor = |unit: &[u8]| filled(unit, &[0x9f], &[0xff]);
    let program =
        |layout: &str, rest: &str| format!(r#"{{"layout":[{layout}],"observations":[{{"property":"urn:t",{rest}}}]}}"#);
    let mut seeds = Vec::new();
    let documents = [
        (Format::Json, list("[],")),
        (Format::Json, list("1,")),
        (Format::Json, list("1e4096,")),
        (Format::Json, list("{\"a\":1},")),
        (Format::Json, list(&format!("{digits},"))),
        (Format::Json, long.into_bytes()),
        (Format::Json, list("\"\\u00e9\",")),
        (Format::Json, list("{\"a\":{}},")),
        (Format::Json, [b"[".repeat(16), b"]".repeat(16)].concat()),
        (Format::Json, b"[".repeat(Rules::LATEST.mapping.payload_bytes_max)),
        (Format::Cbor, cbor(&[0x80])),
        (Format::Cbor, cbor(&[0xa0])),
        (Format::Cbor, cbor(&[0xf9, 0, 1])),
        (Format::Cbor, cbor(&[0xfb, 0, 0xf, 1, 2, 3, 4, 5, 6])),
        (Format::Cbor, cbor(&[0xc5, 0x82, 0x39, 0x04, 0x4b, 0x03])),
        (Format::Cbor, cbor(&[0xc4, 0x82, 0x39, 0x0f, 0xff, 0x03])),
        (Format::Cbor, cbor(&[0x5f, 0x41, 0, 0xff])),
        (Format::Cbor, vec![0x9b, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff]),
        (Format::Cbor, vec![0x5b, 0, 0, 0, 1, 0, 0, 0, 0]),
    ];
    for (format, document) in documents {
        seeds.push(SemanticsInput::Extract(format, document.clone(), "$[0]".into()));
        seeds.push(SemanticsInput::Normalize(format, each(), document.clone()));
        seeds.push(SemanticsInput::Translate(format, rule(r#""value":"$[0]","decimals":9"#), document));
    }
    let pack = list("{\"n\":\"b\",\"v\":1e900,\"bv\":1e-99,\"t\":1e-99},");
    seeds.push(SemanticsInput::Normalize(Format::SenmlJson, rule(r#""value":"a""#), pack.clone()));
    seeds.push(SemanticsInput::Normalize(Format::SenmlJson, rule(r#""value":"*b""#), pack));
    let registers = r#"{"content":{"each":"$.n","value":"$.r","encoding":"registers",
        "mapping":{"format":"Binary","observations":[{"property":"urn:t","value":{"offset":0,"bits":8}}]}}}"#;
    let far = format!(r#"{{"r":[1e4096],"n":[{}1]}}"#, "1,".repeat(1_000));
    seeds.push(SemanticsInput::Normalize(Format::Json, registers.into(), far.into_bytes()));
    let power = r#"{"name":"a","bits":256},{"repeat":"60000","layout":[{"name":"b","compute":"(a^8) % 7 + a^8 / 3"}]}"#;
    seeds.push(SemanticsInput::Normalize(Format::Binary, program(power, r#""value":"b""#), vec![0xff; 32]));
    let spin = r#"{"repeat":"60000","layout":[{"when":"1","then":[]}]}"#;
    seeds.push(SemanticsInput::Normalize(Format::Binary, program(spin, r#""constant":1"#), vec![0; 8]));
    let bits = r#"{"repeat":"rest","layout":[{"name":"a","bits":1}]}"#;
    seeds.push(SemanticsInput::Normalize(Format::Binary, program(bits, r#""value":"a""#), vec![0xaa; 400]));
    seeds.push(SemanticsInput::Translate(
        Format::Binary,
        program(r#"{"name":"a","bits":16}"#, r#""value":"a""#),
        vec![1; 2],
    ));
    for (number, from, to, exponent) in [
        ("1", "[m_e]9.[h]9.[e]9.[k]9.[G]9", "[m_e]9.[h]9.[e]9.[k]9.[G]9.1", -100),
        ("1e128", "Ym", "ym", -128),
        ("1", "YZEPTGMkhdadcmunpfazyKiMiGiTi", "m", 0),
        ("1", "[degF]", "K", -18),
        ("7", "((((m))))", "[ft_i]", 5),
        ("93800858364050135332434576110663581146e-127", "Ym", "ym", 48),
        ("7", "m{a}", "[pi].[in_i]2/m", -77),
    ] {
        seeds.push(SemanticsInput::Convert(number.into(), from.into(), to.into(), exponent));
    }
    seeds
}

/// Returns a randomly mutated copy of an input.
fn mutate(input: &SemanticsInput, random: &mut StdRng) -> SemanticsInput {
    let mut input = input.clone();
    match &mut input {
        SemanticsInput::Normalize(_, program, payload) | SemanticsInput::Translate(_, program, payload) => {
            if random.random_ratio(1, 4) {
                *program = mutate_program(program, random);
            } else {
                mutate_bytes(payload, random);
            }
        }
        SemanticsInput::Extract(_, document, path) => {
            if random.random_ratio(1, 8) {
                *path = mutate_program(path, random);
            } else {
                mutate_bytes(document, random);
            }
        }
        SemanticsInput::Convert(number, from, to, exponent) => match random.random_range(0..4) {
            0 => *exponent = random.random_range(-128..128),
            1 => *number = format!("{}e{}", random.random::<u128>(), random.random_range(-128..128)),
            2 => *from = mutate_unit(from, random),
            _ => *to = mutate_unit(to, random),
        },
    }
    input
}

/// Repeats, removes, copies or replaces a part of `bytes`.
fn mutate_bytes(bytes: &mut Vec<u8>, random: &mut StdRng) {
    if bytes.is_empty() {
        bytes.push(random.random());
        return;
    }
    let start = random.random_range(0..bytes.len());
    let end = (start + random.random_range(1..=64)).min(bytes.len());
    let piece = bytes[start..end].to_vec();
    match random.random_range(0..7) {
        // Replace all occurrences, because a change to one of many equal elements would be lost in the noise.
        5 | 6 => {
            let old = bytes[start];
            let new = if old.is_ascii_digit() { random.random_range(b'0'..=b'9') } else { random.random() };
            bytes.iter_mut().filter(|byte| **byte == old).for_each(|byte| *byte = new);
        }
        0 => bytes[start] = random.random(),
        1 => {
            bytes[start] =
                *b"0123456789eE.-+[]{},:\"\\ \x80\x9f\xa0\xbf\xc2\xc4\xc5\xf9\xfb\xff".choose(random).unwrap_or(&b'0')
        }
        2 => drop(bytes.drain(start..end)),
        3 => {
            let count = random.random_range(1..=32);
            bytes.splice(start..start, piece.repeat(count));
        }
        _ => {
            let at = random.random_range(0..bytes.len());
            bytes.splice(at..at, piece);
        }
    }
    bytes.truncate(Rules::LATEST.mapping.payload_bytes_max);
}

fn mutate_program(text: &str, random: &mut StdRng) -> String {
    let pieces = [
        ("1/3", "1/7919"),
        ("1/3", "1"),
        ("[degF]", "K"),
        ("60000", "4000"),
        ("a^8", "a"),
        ("256", "64"),
        ("\"b\"", "\"a\""),
        ("\"when\":\"1\"", "\"when\":\"1 + 1 + 1\""),
        ("$[0]", "$[-1]"),
        ("$[0]", "$[1][0]['a']"),
        ("(x)", "(x^7)"),
        ("(x)", "(1 / x)"),
        ("(x)", "(x * 1e300)"),
        ("10^s", "f^s"),
        ("3603.7", "3603.7777777777777777777777777777777"),
        ("% 7", "% 3"),
        ("/ 3", "/ a"),
        ("\"bits\":1}", "\"bits\":12}"),
        ("\"@\"", "\"@[0]\""),
        ("\"decimals\":9", "\"decimals\":0"),
    ];
    let Some((from, to)) = pieces.choose(random) else { return text.to_owned() };
    if random.random() { text.replacen(from, to, 1) } else { text.replacen(to, from, 1) }
}

fn mutate_unit(unit: &str, random: &mut StdRng) -> String {
    const ATOMS: [&str; 16] = [
        "m", "s", "g", "[degF]", "Cel", "[m_e]9", "[h]9", "[k]9", "[G]9", "[pi]", "[ft_i]2", "Ym-9", "10*9", "(m.s)3",
        "/[c]9", "[e]8",
    ];
    let atom = ATOMS.choose(random).unwrap_or(&"m");
    match random.random_range(0..4) {
        0 => (*atom).to_owned(),
        1 => format!("{unit}.{atom}"),
        2 => format!("({unit})/{atom}"),
        _ => unit.chars().take(random.random_range(1..=unit.chars().count().max(1))).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_cover_every_format_and_decode_without_rejected_values() {
        for sample in samples() {
            let mapping = Mapping::compile(&model(), sample.format, sample.program.as_bytes()).expect(sample.name);
            let decoded = mapping.read(B256::ZERO, &sample.payload, 0, &mut WorkCounter::default()).expect(sample.name);
            assert!(
                decoded.rejected.is_empty() && !decoded.observations.is_empty(),
                "{}: {:?}",
                sample.name,
                decoded.rejected
            );
        }
        for format in Format::ALL {
            assert!(samples().any(|sample| sample.format == format), "{format:?}");
        }
    }

    #[test]
    fn short_search_covers_every_function_and_finds_no_slow_input() {
        let found = search(1, Duration::from_secs(2));
        for worst in &found {
            println!("{worst}");
            assert!(worst.time < Duration::from_secs(1), "{worst}");
        }
        let mut functions: Vec<_> = found.iter().map(|worst| worst.function).collect();
        functions.sort_unstable();
        functions.dedup();
        assert_eq!(functions, ["convert", "extract", "normalize", "translate"]);
    }
}
