//! Tests of tables that gain columns and indexes.
use super::*;
use pervade_contracts::{Column, Rules};
use proptest::prelude::*;
use std::collections::BTreeMap;

/// The declarations that the random table goes through. Its first one is from protocol version 3.
const STAGES: [&str; 4] = [
    "uint8 indexed a, uint8 b, string s",
    "uint8 indexed a, uint8 indexed b, string s, uint8 sorted c",
    "uint8 indexed a, uint8 indexed b, string s, uint8 sorted c, string t, uint8 unique d",
    "uint8 sorted a, uint8 indexed b, string s, uint8 sorted c, string t, uint8 unique d, uint8 indexed e",
];
/// The number of columns at each stage.
const WIDTHS: [usize; 4] = [3, 4, 6, 7];
/// The columns that hold numbers, with the offsets of their fields. An empty string has two bytes.
const NUMBERS: [(usize, usize); 5] = [(0, 0), (1, 1), (3, 0x8004), (5, 0x8007), (6, 0x8008)];
/// The column of each index, in the order in which the table gains them.
const INDEXED: [usize; 6] = [0, 1, 3, 5, 0, 6];
/// The column whose values are unique, except for zero.
const UNIQUE: usize = 5;
/// The number of different values in a column.
const VALUES: u8 = 4;

/// The value of each column. For a string, it selects the length.
type Values = [u8; 7];

fn encode(values: &Values, width: usize) -> Bytes {
    let column = |(column, value): (usize, &u8)| match column {
        2 | 4 => [vec![0, value * 13], vec![*value; usize::from(value * 13)]].concat(),
        _ => vec![*value],
    };
    values[..width].iter().enumerate().flat_map(column).collect()
}

fn grow(database: B256, columns: &str) -> abi::growCall {
    abi::growCall { database, table: TABLE, columns: columns.into() }
}

fn declare(database: B256, columns: &str, indexes: Vec<abi::Index>) -> abi::declareCall {
    abi::declareCall { database, table: TABLE, columns: columns.into(), indexes }
}

fn add(database: B256, value: impl Into<Bytes>) -> abi::addCall {
    abi::addCall { database, table: TABLE, value: value.into() }
}

fn fill(database: B256, limit: u64) -> abi::fillIndexesCall {
    abi::fillIndexesCall { database, table: TABLE, limit: U256::from(limit) }
}

fn field(database: B256, n: u64, offset: usize) -> abi::fieldCall {
    abi::fieldCall { database, table: TABLE, key: key(n), offset: U256::from(offset), length: U256::ONE }
}

fn set_field(database: B256, n: u64, offset: usize, value: u8) -> abi::setFieldCall {
    let offset = U256::from(offset);
    abi::setFieldCall { database, table: TABLE, key: key(n), offset, length: U256::ONE, value: U256::from(value) }
}

fn find(harness: &mut Harness, database: B256, index: u8, value: u8) -> Result<Vec<B256>, Failure> {
    let from = U256::from(value);
    let cursor = U256::ZERO;
    let call =
        abi::findCall { database, table: TABLE, index, from, to: from, cursor, limit: cursor, newestFirst: false };
    send(harness, BOB, &call).map(|page| page.keys)
}

fn columns(harness: &mut Harness, database: B256) -> abi::columnsOfReturn {
    send(harness, BOB, &abi::columnsOfCall { database, table: TABLE }).unwrap()
}

#[derive(Debug, Clone)]
enum Step {
    /// Writes a row as a contract does that knows the columns of this stage, or else of the current one.
    Put(u64, Values, usize),
    Set(u64, usize, u8),
    Remove(u64),
    Grow,
    Fill(u64),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (1..9u64, prop::array::uniform7(0..VALUES), 0..6usize).prop_map(|(n, row, stage)| Step::Put(n, row, stage)),
        4 => (1..9u64, 0..NUMBERS.len(), 0..VALUES).prop_map(|(n, column, value)| Step::Set(n, column, value)),
        1 => (1..9u64).prop_map(Step::Remove),
        1 => Just(Step::Grow),
        2 => (1..4u64).prop_map(Step::Fill),
    ]
}

/// A table on chain, and the same one as plain values.
struct Tables {
    harness: Harness,
    database: B256,
    stage: usize,
    rows: BTreeMap<u64, Values>,
}

impl Tables {
    fn is_taken(&self, n: u64, value: u8) -> bool {
        value != 0 && self.rows.iter().any(|(other, row)| *other != n && row[UNIQUE] == value)
    }

    fn apply(&mut self, step: &Step) {
        let database = self.database;
        match *step {
            Step::Put(n, mut row, stage) => {
                let width = WIDTHS[stage.min(self.stage)];
                row[width..].fill(0);
                if !self.is_taken(n, row[UNIQUE]) {
                    send(&mut self.harness, ALICE, &put(database, n, &encode(&row, width))).unwrap();
                    self.rows.insert(n, row);
                }
            }
            Step::Set(n, number, value) => {
                let (column, offset) = NUMBERS[number];
                if column != UNIQUE || !self.is_taken(n, value) {
                    let result = send(&mut self.harness, ALICE, &set_field(database, n, offset, value));
                    let row = self.rows.get_mut(&n).filter(|_| column < WIDTHS[self.stage]);
                    assert_eq!(result.is_ok(), row.is_some(), "{step:?}");
                    row.into_iter().for_each(|row| row[column] = value);
                }
            }
            Step::Remove(n) => {
                let result = send(&mut self.harness, ALICE, &abi::removeCall { database, table: TABLE, key: key(n) });
                assert_eq!(result.is_ok(), self.rows.remove(&n).is_some());
            }
            Step::Grow => {
                self.stage = (self.stage + 1).min(STAGES.len() - 1);
                send(&mut self.harness, ALICE, &grow(database, STAGES[self.stage])).unwrap();
            }
            Step::Fill(limit) => drop(send(&mut self.harness, BOB, &fill(database, limit)).unwrap()),
        }
    }

    /// Checks all fields and the complete indexes. Returns the number of those.
    fn check(&mut self) -> usize {
        let Self { harness, database, stage, rows } = self;
        for (n, row) in &*rows {
            for (column, offset) in NUMBERS.into_iter().filter(|(column, _)| *column < WIDTHS[*stage]) {
                assert_eq!(send(harness, BOB, &field(*database, *n, offset)).unwrap(), U256::from(row[column]));
            }
            let declared = Column::parse_all(STAGES[*stage]).unwrap();
            let expected = Column::read_all(&declared, &encode(row, WIDTHS[*stage])).unwrap();
            assert_eq!(Column::read_all(&declared, &get(harness, *database, *n).unwrap()).unwrap(), expected);
        }

        let mut complete = 0;
        for (index, column) in (0..).zip(INDEXED) {
            if find(harness, *database, index, 0).is_err() {
                continue;
            }
            complete += 1;
            for value in 0..VALUES {
                let mut found = find(harness, *database, index, value).unwrap();
                found.sort();
                let matching = rows.iter().filter(|(_, row)| row[column] == value && (column, value) != (UNIQUE, 0));
                assert_eq!(found, matching.map(|(n, _)| key(*n)).collect::<Vec<_>>(), "index {index}, value {value}");
            }
        }
        complete
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 24,
        rng_seed: proptest::test_runner::RngSeed::Fixed(113),
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_growing_table_agrees_with_plain_values(
        first in prop::collection::vec(prop::array::uniform7(0..VALUES), 0..8),
        steps in prop::collection::vec(step(), 30),
    ) {
        let (mut harness, database) = opened_in_version_3();
        let index = abi::Index { kind: abi::IndexKind::Equal, offset: 0, length: 1 };
        send(&mut harness, ALICE, &declare(database, STAGES[0], vec![index])).unwrap();
        let mut tables = Tables { harness, database, stage: 0, rows: BTreeMap::new() };
        for (n, row) in (1..).zip(first) {
            tables.apply(&Step::Put(n, row, 0));
        }
        prop_assert!(send(&mut tables.harness, ALICE, &grow(database, STAGES[1])).is_err());

        tables.harness = upgraded(tables.harness);
        for step in steps.iter().chain(&[Step::Grow, Step::Grow, Step::Grow]) {
            tables.apply(step);
            tables.check();
        }
        while !send(&mut tables.harness, BOB, &fill(database, 3)).unwrap().is_zero() {}
        prop_assert_eq!(tables.check(), INDEXED.len());
        prop_assert_eq!(columns(&mut tables.harness, database).columns, STAGES[3]);
    }
}

/// Returns the gas with which a table of version 3 with this many rows gains a column and an index.
fn gas_of_growing(rows: u64) -> u64 {
    let (mut harness, database) = opened_in_version_3();
    send(&mut harness, ALICE, &declare(database, "uint8 status", Vec::new())).unwrap();
    let keys: Vec<_> = (1..=rows).map(key).collect();
    for keys in keys.chunks(Rules::V3.limits.database_writes_max) {
        let values = vec![Bytes::from([7]); keys.len()];
        send(&mut harness, ALICE, &abi::putManyCall { database, table: TABLE, keys: keys.to_vec(), values }).unwrap();
    }
    let mut harness = upgraded(harness);
    assert!(send(&mut harness, BOB, &field(database, rows, 1)).is_err());
    send(&mut harness, ALICE, &grow(database, "uint8 indexed status, uint8 priority")).unwrap();
    let gas = harness.gas_used;
    assert_eq!(send(&mut harness, BOB, &field(database, rows, 1)).unwrap(), U256::ZERO);

    // One step fills a page, whatever the caller asks for.
    let remaining = rows - Rules::LATEST.limits.page_entries_max as u64;
    assert_eq!(send(&mut harness, BOB, &fill(database, u64::MAX)).unwrap(), U256::from(remaining));
    let unfilled = abi::IndexNotFilled { index: 0, remaining: U256::from(remaining) };
    assert!(find(&mut harness, database, 0, 7).unwrap_err().is(&unfilled));
    gas
}

#[test]
fn long_a_table_of_100_000_rows_grows_for_the_gas_of_a_small_one() {
    assert_eq!(gas_of_growing(100_000), gas_of_growing(257));
}

#[test]
fn only_the_owner_grows_a_table_and_only_at_its_end() {
    let (mut harness, database) = opened();
    send(&mut harness, ALICE, &declare(database, "uint8 a, uint8 b", Vec::new())).unwrap();
    let refused = send(&mut harness, BOB, &grow(database, "uint8 a, uint8 b, uint8 c")).err().unwrap();
    assert!(refused.is(&IPrecompile::NotAuthorized { caller: BOB }));
    for (wrong, fault) in [
        ("uint8 a, uint8 c, uint8 b", abi::GrowthFault::ChangedColumn),
        ("uint8 a, uint16 b", abi::GrowthFault::ChangedColumn),
        ("uint8 a, uint8 b, float c", abi::GrowthFault::Unreadable),
    ] {
        assert!(send(&mut harness, ALICE, &grow(database, wrong)).err().unwrap().is(&abi::InvalidGrowth { fault }));
    }
    send(&mut harness, ALICE, &grow(database, "uint8 a")).unwrap();
    assert_eq!(columns(&mut harness, database).columns, "uint8 a, uint8 b");

    let indexed = |count: usize| (b'a'..).take(count).map(|name| format!("uint8 indexed {}", name as char));
    let with_indexes = |count| grow(database, &indexed(count).collect::<Vec<_>>().join(","));
    send(&mut harness, ALICE, &with_indexes(8)).unwrap();
    let limit = IPrecompile::LimitExceeded { limit: IPrecompile::Limit::Indexes, maximum: U256::from(8) };
    assert!(send(&mut harness, ALICE, &with_indexes(9)).err().unwrap().is(&limit));
}

#[test]
fn a_unique_index_names_an_older_duplicate_and_refuses_new_ones() {
    let (mut harness, database) = opened();
    for code in [0, 5, 5] {
        send(&mut harness, ALICE, &add(database, [code])).unwrap();
    }
    // The table has had no declaration.
    send(&mut harness, ALICE, &grow(database, "uint8 unique code")).unwrap();
    send(&mut harness, ALICE, &add(database, [6])).unwrap();
    assert!(send(&mut harness, ALICE, &add(database, [6])).unwrap_err().is(&abi::NotUnique { index: 0 }));
    assert!(send(&mut harness, BOB, &fill(database, 0)).unwrap_err().is(&abi::DuplicateRow { index: 0, key: key(2) }));

    send(&mut harness, ALICE, &set_field(database, 2, 0, 4)).unwrap();
    assert_eq!(send(&mut harness, BOB, &fill(database, 0)).unwrap(), U256::ZERO);
    for (n, code) in (1..).zip([0, 4, 5, 6]) {
        assert_eq!(find(&mut harness, database, 0, code).unwrap(), [key(n)]);
    }
}

#[test]
fn writing_a_new_column_of_an_older_row_logs_the_whole_row() {
    let (mut harness, database) = opened();
    send(&mut harness, ALICE, &abi::setEventsCall { database, events: abi::Events::Values }).unwrap();
    send(&mut harness, ALICE, &declare(database, "uint8 a", Vec::new())).unwrap();
    send(&mut harness, ALICE, &add(database, [1])).unwrap();
    send(&mut harness, ALICE, &grow(database, "uint8 a, uint8 b, uint8 c, uint8 d")).unwrap();
    assert!(send(&mut harness, ALICE, &set_field(database, 1, 4, 9)).is_err(), "beyond the columns");
    send(&mut harness, ALICE, &set_field(database, 1, 2, 9)).unwrap();
    let written = abi::Written::decode_log(harness.logs.last().unwrap()).unwrap();
    assert_eq!(written.value, Bytes::from([1, 0, 9, 0]));
}

#[test]
fn planned_growth_waits_for_its_author_to_accept_the_database() {
    let (mut harness, database) = opened();
    send(&mut harness, ALICE, &declare(database, "uint8 a", Vec::new())).unwrap();
    let plan = |columns: &str| abi::growOnAcceptCall { database, table: TABLE, columns: columns.into() };
    assert!(send(&mut harness, BOB, &plan("uint16 a")).is_err());
    for _ in 0..Rules::LATEST.limits.database_writes_max {
        send(&mut harness, BOB, &plan("uint8 a, uint8 b")).unwrap();
    }
    assert!(send(&mut harness, BOB, &plan("uint8 a, uint8 b")).is_err(), "one past the limit");

    for (to, expected) in [(ALICE, "uint8 a"), (BOB, "uint8 a, uint8 b")] {
        send(&mut harness, ALICE, &abi::offerCall { database, to }).unwrap();
        send(&mut harness, to, &abi::acceptCall { database }).unwrap();
        assert_eq!(columns(&mut harness, database).columns, expected);
    }
    send(&mut harness, BOB, &plan("uint8 a, uint8 b, uint8 c")).unwrap();
}
