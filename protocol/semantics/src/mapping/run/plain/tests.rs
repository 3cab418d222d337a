//! Compares the shortcut with the general run, on random mappings and payloads.
use super::*;
use crate::{Meter, SemanticModel, WorkCounter};
use pervade_rules::Rules;

const NOW_MS: u64 = 1_800_000_000_000;
const MODEL: &str = r#"{"iri":"u:m","properties":[
    {"iri":"u:t","unit":"Cel","exponent":-2,"minimum":-100,"maximum":200000}, {"iri":"u:big","unit":"K","exponent":2},
    {"iri":"u:c","kind":"Counter","unit":"K","minimum":0}, {"iri":"u:fine","unit":"K","exponent":-12},
    {"iri":"u:b","kind":"Bool"}, {"iri":"u:s","kind":"Text"}, {"iri":"u:x","kind":"Bytes"},
    {"iri":"u:p","kind":"Position","unit":"deg"}]}"#;

/// The generator SplitMix64.
struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) as usize % end
    }

    /// Returns one of the texts that `|` separates.
    fn choose(&mut self, all: &'static str) -> &'static str {
        all.split('|').nth(self.below(all.split('|').count())).unwrap()
    }

    /// Returns one of the texts once in `times`, and otherwise nothing.
    fn rarely(&mut self, times: usize, all: &'static str) -> &'static str {
        if self.below(times) == 0 { self.choose(all) } else { "" }
    }

    fn digits(&mut self, count_max: usize) -> String {
        (0..=self.below(count_max)).map(|_| self.choose("0|0|1|2|5|5|7|9")).collect()
    }

    fn rule(&mut self) -> String {
        let has_each = self.below(3) == 0;
        let each = if has_each { self.choose(r#","each":"$.log"|,"each":"$.log"|,"each":"$.o""#) } else { "" };
        let path = self.choose(if has_each { "@[1]|@[2]|@|$.a" } else { "$.a|$.b|$.o.a|$.log[1][2]|$.none|$.é" });
        let time = match self.below(4) {
            0 => {
                let path = if has_each { "@[0]" } else { "$.ts" };
                let format = self.choose("unix-s|unix-s|unix-s|unix-ms|unix-ns|s-ago");
                let more =
                    r#","shift":-7|,"optional":true|,"fallback":true|,"fallback":false|,"scale":1000|,"zone":"+01:00""#;
                format!(r#","time":{{"path":"{path}","format":"{format}"{}}}"#, self.rarely(2, more))
            }
            _ => self.rarely(8, r#","time":"now""#).to_owned(),
        };
        let value = match self.below(10) {
            0 => r#""u:b","value":"$.on""#.to_owned(),
            1 => format!(r#""{}","value":"$.s""#, self.choose("u:s|u:s|u:x|u:t")),
            2 => {
                let unit = self.rarely(3, r#","unit":"deg"|,"unit":"gon""#);
                format!(r#""u:p","position":{{"latitude":"{path}","longitude":{{"value":"$.b","add":100}}}}{unit}"#)
            }
            _ => {
                let property = self.choose("u:t|u:big|u:c|u:fine");
                let scale = self.rarely(3, r#","scale":0.1|,"scale":"1/3"|,"scale":-8|,"scale":1e17|,"scale":1e90"#);
                let add = self.rarely(4, r#","add":0.5|,"add":-40|,"add":0"#);
                let unit = self.rarely(3, r#","unit":"Cel"|,"unit":"[degF]"|,"unit":"mK""#);
                format!(r#""{property}","value":"{path}"{scale}{add}{unit}"#)
            }
        };
        let more =
            r#","required":true|,"required":true|,"exact":true|,"subject":"given"|,"subject":"$.s"|,"when":"a > 5""#;
        let unusual = self.rarely(20, r#","default":1|,"absent":[0]|,"missing":"no"|,"enum":{"0":1}|,"match":"{}5""#);
        let unusual = if value.contains("position") { "" } else { unusual };
        format!(r#"{{"property":{value}{each}{time}{}{unusual}}}"#, self.rarely(4, more))
    }

    fn number(&mut self) -> String {
        let odd =
            r#"null|true|"21"|"21 K"|[]|{}|1e2|-0|-0.0|01|1.|9223372036854775807|-9223372036854775808|90|80.00000005"#;
        if let odd @ [_, ..] = self.rarely(15, odd).as_bytes() {
            return String::from_utf8(odd.to_vec()).unwrap();
        }
        let size = [2, 2, 2, 5, 10, 21][self.below(6)];
        let whole: u128 = self.digits(size).parse().unwrap();
        let fraction = if self.below(2) == 0 { format!(".{}", self.digits(size)) } else { String::new() };
        format!("{}{whole}{fraction}", self.rarely(8, "-"))
    }

    fn time(&mut self) -> String {
        match self.below(10) {
            0 => self.number(),
            _ => format!(
                "{}{}",
                NOW_MS as usize / 1_000 - self.below(900),
                self.rarely(4, "000|.0005|.0015|000000500000")
            ),
        }
    }

    fn payload(&mut self) -> Vec<u8> {
        let rows = if self.below(60) == 0 { [130, 260, 2_100][self.below(3)] } else { self.below(4) };
        let row = format!("[{},{},{}]", self.time(), self.number(), self.number());
        let log = Vec::from_iter((0..rows).map(|_| match rows {
            ..4 => format!("[{},{},{}]", self.time(), self.number(), self.number()),
            4..1_000 => row.clone(),
            _ => "[]".to_owned(),
        }));
        let text = match self.below(40) {
            0 => "x".repeat(TEXT_BYTES_MAX + self.below(2)),
            _ => self.choose(r"on||é|21|21|a\n").to_owned(),
        };
        let depth = 14 + self.below(3);
        let extra = match self.below(30) {
            0 => format!(r#","deep":{}{}"#, "[".repeat(depth), "]".repeat(depth)),
            1 => (0..23 + self.below(4)).map(|index| format!(r#","m{index}":0"#)).collect(),
            2 => format!(r#","long":{}"#, "7".repeat(1_023 + self.below(3))),
            _ => self.rarely(20, r#","a":1|,"\u0061":1|,"":1|,"#).to_owned(),
        };
        let [a, b, inner, accented] = [(); 4].map(|()| self.number());
        let (time, flag, log) = (self.time(), self.choose("true|false|true|false|1|null"), log.join(","));
        let mut payload = format!(
            r#"{{"a":{a}, "b" : {b},"ts":{time},"on":{flag},"s":"{text}","o":{{"a":{inner}}},"é":{accented},"log":[{log}]{extra}}}"#
        )
        .into_bytes();
        if self.below(5) == 0 {
            let at = self.below(payload.len() + 1);
            let bytes = b" \t\n\x0c\0\xff\"\\,:[]{}-.0e";
            let inserted = (self.below(3) > 0).then(|| bytes[self.below(bytes.len())]);
            let end = payload.len().min(at + self.below(2));
            payload.splice(at..end, inserted);
        }
        payload
    }
}

/// A meter that records each charge, including the one that it refuses.
struct Recorder {
    rules: &'static Rules,
    left: u64,
    charges: Vec<u64>,
}

impl Meter for Recorder {
    fn spend(&mut self, work: u64) -> Result<(), Error> {
        self.charges.extend((work > 0).then_some(work));
        self.left = self.left.checked_sub(work).ok_or(Error::OutOfWork)?;
        Ok(())
    }

    fn rules(&self) -> &'static Rules {
        self.rules
    }
}

#[test]
fn the_shortcut_has_the_results_and_the_charges_of_the_general_run() {
    let model = SemanticModel::parse(MODEL.as_bytes()).unwrap();
    let subject = B256::repeat_byte(7);
    let mut shortcuts = 0;
    for seed in 0..1_000 {
        let mut random = Random(seed);
        let rules = Rules::SUPPORTED[random.below(Rules::SUPPORTED.len())];
        let list = Vec::from_iter((0..=random.below(3)).map(|_| random.rule()));
        let document = format!(r#"{{"observations":[{}]}}"#, list.join(","));
        // A few members exclude each other.
        let Ok(mapping) = Mapping::compile_with(&model, Format::Json, document.as_bytes(), rules) else { continue };
        let general = Mapping { is_plain: false, ..mapping.clone() };

        for _ in 0..20 {
            let payload = random.payload();
            let clock = Clock { now: EventTime::message(NOW_MS), enforces_tolerance: random.below(4) > 0 };
            let left = if random.below(4) == 0 { random.below(6_000) as u64 } else { u64::MAX };
            let outcome = |mapping| {
                let mut meter = Recorder { rules, left, charges: Vec::new() };
                (crate::mapping::run::run(mapping, subject, &payload, clock, &mut meter, None), meter.charges)
            };
            assert_eq!(outcome(&mapping), outcome(&general), "seed {seed}: {document} {}", payload.escape_ascii());

            let mut meter = WorkCounter::default();
            let is_short =
                mapping.is_plain && run(&mapping, subject, &payload, clock, &mut Work::new(&mut meter)).is_ok();
            shortcuts += usize::from(is_short);
        }
    }
    assert!(shortcuts > 2_000, "only {shortcuts} payloads have taken the shortcut");
}
