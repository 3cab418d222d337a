//! Tests of the annex, its hashes, and what follows from an offer.
use super::*;
use crate::IThings::{KeyType, TrustLevel};
use alloc::{format, vec, vec::Vec};
use alloy_primitives::Address;
use miniz_oxide::deflate::compress_to_vec;

fn meter(number: usize) -> Item {
    let thing = keccak256(number.to_be_bytes());
    let source = Source {
        thing,
        device: B256::ZERO,
        mappingId: keccak256("mapping"),
        subject: B256::ZERO,
        property: keccak256("energy"),
        minTrustLevel: TrustLevel::Device,
        keyType: KeyType::Ed25519,
        key: keccak256(thing).to_vec().into(),
    };
    let name = format!("meter {number}");
    let parameters = keccak256("tariff").repeat(32).into();
    Item {
        name,
        payee: 0,
        lowest: -3,
        highest: 10,
        tolerance: 1,
        gapCap: 0,
        from: 0,
        until: 0,
        parameters,
        sources: vec![source],
        utcOffsets: Vec::new(),
        parameterChanges: Vec::new(),
        sourceChanges: Vec::new(),
    }
}

fn annex(items: usize) -> Annex {
    Annex { salt: B256::ZERO, details: "{}".into(), items: (0..items).map(meter).collect() }
}

fn with_records(records: &[Vec<u8>]) -> Vec<u8> {
    let mut plain = vec![1; 33];
    for record in records {
        plain.extend(u32::try_from(record.len()).unwrap().to_be_bytes());
        plain.extend_from_slice(record);
    }
    compress_to_vec(&plain, 1)
}

#[test]
fn the_root_follows_the_specification() {
    let annex = Annex { salt: B256::repeat_byte(7), ..annex(2) };
    let leaf = |index: u8, content: &[u8]| {
        let index = B256::with_last_byte(index).0;
        keccak256([keccak256([[7; 32], index].concat()).0, index, keccak256(content).0].concat())
    };
    let pair = |a: B256, b: B256| keccak256(if a < b { [a.0, b.0] } else { [b.0, a.0] }.concat());
    let items = pair(leaf(0, &meter(0).abi_encode()), leaf(1, &meter(1).abi_encode()));
    assert_eq!(annex.root(), pair(items, leaf(2, b"{}")));
}

#[test]
fn a_proof_holds_only_for_its_leaf() {
    for count in 1..10u8 {
        let leaves: Vec<_> = (0..count).map(|index| keccak256([index])).collect();
        for index in 0..leaves.len() {
            let proof = merkle_proof(&leaves, index);
            let proved = leaves.iter().filter(|leaf| root_from_proof(**leaf, &proof) == merkle_root(&leaves));
            assert_eq!(proved.collect::<Vec<_>>(), [&leaves[index]]);
        }
    }
}

#[test]
fn the_largest_fleet_of_signing_meters_fits_into_twenty_transactions() {
    let mut annex = annex(ITEMS_MAX);
    let encoded = annex.encode().unwrap();
    assert!(encoded.len() <= 20 * ANNEX_PART_BYTES, "{}", encoded.len());
    assert!(Annex::decode(&encoded).unwrap() == annex);
    annex.items.push(meter(0));
    assert!(annex.encode().unwrap_err().contains("16385 items"));
}

#[test]
fn decoding_rejects_padded_items_and_anything_beyond_a_limit() {
    let details = vec![b' '; ITEM_BYTES_MAX];
    let item = meter(0).abi_encode();
    assert_eq!(Annex::decode(&with_records(&[details.clone(), item.clone()])).unwrap().items, [meter(0)]);
    let large = Item { parameters: vec![0; 60 << 10].into(), ..meter(0) }.abi_encode();
    let bomb = [vec![Vec::new()], vec![large.clone(); ANNEX_PLAIN_BYTES_MAX / large.len() + 1]].concat();
    for records in [vec![], vec![vec![b' '; ITEM_BYTES_MAX + 1]], vec![details, [item, vec![0; 32]].concat()], bomb] {
        assert!(Annex::decode(&with_records(&records)).is_err());
    }
}

#[test]
fn an_offer_must_sum_up_its_annex() {
    let annex = annex(2);
    let money = Money { maxCharge: 20, maxCredit: 6, ..Money::default() };
    let offer = Offer { payees: vec![Address::ZERO], annexRoot: annex.root(), itemCount: 2, money, ..Offer::default() };
    assert_eq!(annex.check(&offer), Ok(()));
    let changes: [fn(&mut Offer); 6] = [
        |offer| offer.annexRoot = B256::ZERO,
        |offer| offer.itemCount = 1,
        |offer| offer.payees.clear(),
        |offer| offer.money.maxCharge = 19,
        |offer| offer.money.maxCredit = 5,
        |offer| offer.isConfidential = true,
    ];
    for change in changes {
        let mut offer = offer.clone();
        change(&mut offer);
        assert!(annex.check(&offer).is_err(), "{offer:?}");
    }
}

#[test]
fn an_amendment_publishes_only_the_items_that_it_changes() {
    let base = annex(500);
    let mut amended = Annex { details: r#"{"title":"new"}"#.into(), ..annex(501) };
    amended.items[7].until = 99;
    let changes = amended.encode_changes(&base).unwrap();
    // Each meter has 64 random bytes, and two of them are published.
    assert!(changes.len() < 1_000 && amended.encode().unwrap().len() > 500 * 64, "{}", changes.len());
    assert!(Annex::decode_changes(&base, &changes).unwrap() == amended);
    assert!(Annex::decode_changes(&annex(499), &changes).is_err());
    assert!(Annex::decode(&changes).is_err());
}

#[test]
fn amendments_cannot_grow_an_annex_beyond_its_limit() {
    let large = Item { parameters: vec![0; 60 << 10].into(), ..meter(0) };
    let record_bytes = 4 + large.abi_encode().len();
    // The version and the salt take 33 bytes, and the length of the details 4.
    let count = (ANNEX_PLAIN_BYTES_MAX - 37) / record_bytes;
    let room = ANNEX_PLAIN_BYTES_MAX - 37 - count * record_bytes;
    let base = Annex { items: vec![large; count], ..Annex::default() };
    let with_details = |bytes: usize| with_records(&[vec![vec![b' '; bytes]], vec![Vec::new(); count]].concat());
    let mut full = Annex::decode_changes(&base, &with_details(room)).unwrap();
    assert!(Annex::decode_changes(&base, &with_details(room + 1)).is_err());
    assert!(full.encode_changes(&base).is_ok());
    full.details.push(' ');
    assert!(full.encode_changes(&base).is_err());
}

#[test]
fn the_changes_of_an_item_must_ascend_and_name_its_sources() {
    let is_valid = |prices: &[u64], replacements: &[(u16, u64)]| {
        let mut annex = annex(1);
        let item = &mut annex.items[0];
        let next = item.sources[0].clone();
        item.sources.push(next.clone());
        item.parameterChanges = prices.iter().map(|&time| ParameterChange { time, ..Default::default() }).collect();
        for &(source, time) in replacements {
            let next = next.clone();
            item.sourceChanges.push(SourceChange { source, time, next, isCounter: false, lastValue: 0, firstValue: 0 });
        }
        let money = Money { maxCharge: 10, maxCredit: 3, ..Money::default() };
        let payees = vec![Address::ZERO];
        annex.check(&Offer { payees, annexRoot: annex.root(), itemCount: 1, money, ..Offer::default() }).is_ok()
    };
    assert!(is_valid(&[5, 6], &[(1, 5), (0, 5), (1, 6)]));
    assert!(!is_valid(&[5, 5], &[]));
    assert!(!is_valid(&[], &[(0, 6), (1, 5)]));
    assert!(!is_valid(&[], &[(0, 5), (1, 5), (0, 5)]));
    assert!(!is_valid(&[], &[(2, 5)]));
}

#[test]
fn an_early_end_cuts_a_period_and_drops_the_later_ones() {
    for (early_end, count, end) in [(0, 3, 400), (400, 3, 400), (301, 3, 301), (300, 2, 300), (100, 0, 100)] {
        let timing = Timing { boundaries: vec![100, 200, 300, 400], earlyEnd: early_end, ..Timing::default() };
        let offer = Offer { timing, ..Offer::default() };
        assert_eq!((offer.period_count(), offer.end(), offer.boundary(count)), (count, end, end));
        assert_eq!(offer.boundary(0), 100);
    }
}

#[test]
fn a_held_amount_is_settled_by_shares_or_else_as_stated() {
    let amount = Amount { due: -10, held: 99, byDefault: 99, byEstimate: 30 };
    // Half of 99 is rounded down to 49.
    assert_eq!(amount.settled(Decider::Referee, Some(5_000)), 39);
    assert_eq!(amount.settled(Decider::Estimate, None), 20);
    assert_eq!(amount.settled(Decider::Timeout, None), 89);
}
