//! Whole agreements, from the messages of their devices to the statement of each period.
use super::{
    devices::{Delivered, Signal, messages},
    random::Random,
};
use crate::support::read;
use alloy_primitives::{Address, B256, Bytes, FixedBytes, Keccak256};
use alloy_sol_types::SolValue;
use pervade_billing::{
    Carry, ItemPeriod, Period, PeriodBills, Terms,
    sources::{Budget, DeviceEdge, Neighbors, Streams, device_of, sources_of},
};
use pervade_contracts::{
    IThings::{KeyType, TrustLevel},
    agreements::{Annex, Bearer, Item, Offer, ParameterChange, SharedStream, Source, SourceChange, UtcOffset},
};
use pervade_rules::Rules;
use serde::Deserialize;
use std::{collections::BTreeMap, ops::Range};

const ITEMS: u8 = 2;
/// The time after a period at which it is billed.
const WAITING_SECONDS: u64 = 4 * 3_600;

/// The terms of an item. Each run offers two such items, with other limits, times and devices.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Case {
    seed: u64,
    runs: usize,
    /// The name of a file in `corpus/terms`.
    terms: String,
    parameters: Bytes,
    /// The parameters to which some items change.
    later_parameters: Bytes,
    utc_offsets: Vec<(u64, i32)>,
    boundaries: Vec<u64>,
    margin: u32,
    lowest: i64,
    highest: i64,
    tolerance: u64,
    /// About the cost of a period, around which some items have a minimum or a cap.
    price: i64,
    signals: Vec<Signal>,
}

pub fn run(case: &Case, rules: &'static Rules, digest: &mut Keccak256) {
    let terms = Terms::new(read(&format!("corpus/terms/{}.hex", case.terms)).trim().parse().unwrap(), rules);
    let mut random = Random(case.seed);
    for _ in 0..case.runs {
        let items = Vec::from_iter((0..ITEMS).map(|index| case.item(index, &mut random)));
        let offer = case.offer(&items, &mut random);
        let mut sent = BTreeMap::new();
        for item in &items {
            // Only the first source is ever replaced.
            let signals = case.signals.iter().chain(case.signals.first());
            for (source, signal) in sources_of(item).zip(signals) {
                sent.insert(device_of(source), messages(source, signal, &case.times(), &mut random));
            }
        }
        settle(&terms, &offer, &Annex { items, ..Annex::default() }, &sent, digest);
    }
}

/// Returns the time of the nearest value at or beyond an edge, among those that arrive in time for a period's bill.
fn neighbor(at: DeviceEdge, sent: &BTreeMap<B256, Vec<Delivered>>, period: Period) -> Option<u64> {
    let messages = &sent[if at.device.is_zero() { &at.stream } else { &at.device }];
    let arrived = messages.iter().filter(|it| it.arrival <= period.end + WAITING_SECONDS);
    let mut times = Vec::new();
    for message in arrived.map(|it| &it.message) {
        for (channel, sample) in &message.values {
            let passes = at.filter.is_none_or(|filter| {
                filter.mapping == message.provenance.mapping
                    && filter.has_channel(channel.subject, channel.property)
                    && filter.can_use(sample, message.uses_arrival)
            });
            if passes {
                times.push(sample.time_ms / 1_000);
            }
        }
    }
    times.into_iter().filter(|time| at.edge.seconds(None).contains(time)).min_by_key(|time| time.abs_diff(at.edge.time))
}

/// Bills each period with the messages that have arrived, and hashes all that nodes state, store and exchange.
fn settle(terms: &Terms, offer: &Offer, annex: &Annex, sent: &BTreeMap<B256, Vec<Delivered>>, digest: &mut Keccak256) {
    let mut carries = vec![Carry::default(); annex.items.len()];
    for index in 0..offer.period_count() {
        let period = Period::of(offer, index, index + 1 == offer.period_count());
        let items = annex.items.iter().zip(carries).map(|(item, carry)| ItemPeriod::new(offer, item, period, carry));
        let edges = items.clone().flat_map(|item| item.edges(terms.rules()));
        let neighbors = Neighbors::from_iter(edges.filter_map(|it| Some((it, neighbor(it, sent, period)?))));
        let items = Vec::from_iter(items.map(|item| item.with_neighbors(&neighbors)));

        let mut streams = Streams::new();
        items.iter().for_each(|item| item.request(&mut streams, terms.rules()));
        let budget = Budget::default();
        for (name, device) in streams.values_mut().flatten() {
            let arrived = sent[name].iter().filter(|it| it.arrival <= period.end + WAITING_SECONDS);
            arrived.for_each(|it| device.add(&it.message, &budget));
        }

        let mut bills = PeriodBills { end: period.end, items: Vec::new() };
        for ((prepared, hash), item) in items.into_iter().zip(annex.leaves()).zip(&annex.items) {
            let mut evidence = prepared.bill(terms, hash, Some(&streams)).evidence;
            // No leaf binds the wording of a failure, which a release may improve.
            evidence.failure.iter_mut().for_each(String::clear);
            digest.update(serde_json::to_vec(&evidence).unwrap());
            bills.items.push(evidence.item_bill(item.payee.into()));
        }
        let statement = bills.statement(offer).unwrap();
        digest.update(statement.abi_encode());
        digest.update(bills.to_bytes());
        if statement.isComplete {
            return;
        }
        carries = bills.items.into_iter().map(|it| it.next).collect();
    }
}

impl Case {
    fn times(&self) -> Range<u64> {
        self.boundaries[0]..self.boundaries[self.boundaries.len() - 1]
    }

    /// Returns a time within the agreement with some chance, or else zero.
    fn time(&self, percent: u64, random: &mut Random) -> u64 {
        let time = random.between(self.times().start + 1, self.times().end - 1);
        if random.chance(percent) { time } else { 0 }
    }

    fn item(&self, index: u8, random: &mut Random) -> Item {
        let price = i128::from(self.price);
        let minimum = random.amount(price / 3, price * 3 / 2);
        let cap = random.amount(price / 2, price * 2);
        let lowest = random.choose(&[self.lowest.into(), minimum]);
        let from = self.time(10, random);
        let mut item = Item {
            payee: random.between(0, 1) as u16,
            lowest,
            highest: random.choose(&[self.highest.into(), cap]).max(lowest),
            tolerance: random.choose(&[self.tolerance.into(), 0]),
            gapCap: random.choose(&[0, price.unsigned_abs() / 10]),
            from,
            until: Some(self.time(15, random)).filter(|until| *until > from).unwrap_or(0),
            parameters: self.parameters.clone(),
            sources: (0..self.signals.len() as u8).map(|number| source([index, number, 0], random)).collect(),
            utcOffsets: self.utc_offsets.iter().map(|&(from, offset)| UtcOffset { from, offset }).collect(),
            ..Item::default()
        };
        if let time @ 1.. = self.time(30, random) {
            item.parameterChanges.push(ParameterChange { time, parameters: self.later_parameters.clone() });
        }
        if let time @ 1.. = self.time(25, random) {
            item.sourceChanges.push(SourceChange {
                source: 0,
                time,
                next: source([index, 0, 1], random),
                isCounter: self.signals[0].is_counter(),
                lastValue: random.amount(1_000, 50_000),
                firstValue: random.amount(0, 1_000),
            });
        }
        item
    }

    fn offer(&self, items: &[Item], random: &mut Random) -> Offer {
        let mut offer = Offer { payees: vec![Address::ZERO; 2], isConfidential: random.chance(20), ..Offer::default() };
        offer.timing.boundaries = self.boundaries.clone();
        offer.timing.marginSeconds = self.margin;
        if random.chance(15) {
            offer.timing.earlyEnd = random.between(self.boundaries[self.boundaries.len() - 2] + 1, self.times().end);
        }
        offer.money.gapBearer = random.choose(&[Bearer::Neither, Bearer::Supplier, Bearer::Customer]);
        offer.money.currency = FixedBytes(random.choose(&[*b"EUR", [0; 3]]));
        for source in items.iter().flat_map(sources_of).filter(|it| !it.device.is_zero()) {
            for device in [source.device, B256::ZERO].into_iter().take(random.between(1, 2) as usize) {
                let from = self.time(15, random);
                offer.streams.push(SharedStream { stream: source.thing, device, from, until: self.time(15, random) });
            }
        }
        offer
    }
}

/// Returns a source whose device is public or private, and signs or does not.
fn source(name: [u8; 3], random: &mut Random) -> Source {
    let named = |kind: u8| B256::right_padding_from(&[&[kind][..], &name].concat());
    let signs = random.chance(60);
    Source {
        thing: named(1),
        device: random.choose(&[B256::ZERO, named(2)]),
        mappingId: B256::repeat_byte(3),
        subject: random.choose(&[B256::ZERO, B256::repeat_byte(5)]),
        property: B256::repeat_byte(4),
        minTrustLevel: if signs { TrustLevel::Device } else { TrustLevel::Gateway },
        keyType: if signs { KeyType::Secp256k1 } else { KeyType::None },
        key: if signs { named(6).into() } else { Bytes::new() },
    }
}
