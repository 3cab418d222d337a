//! Tests the log index against a linear search of all logs.
use crate::chain::{Chain, block, log};
use alloy_primitives::{Address, B256, Log, U256};
use pervade_storage::{HistoryMode, LogFilter, StateChanges};
use proptest::prelude::*;

/// The number of distinct addresses and topics. It is small so that filters often match.
const VALUES: u8 = 5;

fn logs() -> impl Strategy<Value = Vec<Log>> {
    let log = (0..VALUES, prop::collection::vec(0..VALUES, 0..=4)).prop_map(|(address, topics)| log(address, &topics));
    prop::collection::vec(log, 0..4)
}

fn filter() -> impl Strategy<Value = LogFilter> {
    let addresses = prop::collection::vec((0..VALUES).prop_map(Address::with_last_byte), 0..3);
    let topics = prop::collection::vec((0..VALUES).prop_map(B256::with_last_byte), 0..3);
    (addresses, prop::collection::vec(topics, 0..=4)).prop_map(|(addresses, topics)| LogFilter { addresses, topics })
}

/// Returns whether each criterion matches at least one of the logs.
fn can_match(filter: &LogFilter, logs: &[Log]) -> bool {
    let by_address = |log: &Log| filter.addresses.contains(&log.address);
    !logs.is_empty()
        && (filter.addresses.is_empty() || logs.iter().any(by_address))
        && filter.topics.iter().enumerate().all(|(position, topics)| {
            let by_topic = |log: &Log| log.data.topics().get(position).is_some_and(|topic| topics.contains(topic));
            topics.is_empty() || logs.iter().any(by_topic)
        })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 16, ..ProptestConfig::default() })]

    #[test]
    fn long_index_matches_a_linear_search(
        blocks in prop::collection::vec(logs(), 1..40),
        queries in prop::collection::vec((filter(), 0..45u64, 0..45u64, 1..50usize), 40),
    ) {
        let chain = Chain::new(HistoryMode::Archive);
        for logs in &blocks {
            let executed = block(chain.storage(), &StateChanges::default(), vec![logs.clone(), Vec::new()]);
            chain.storage().commit(executed).unwrap();
        }
        for (filter, first, last, limit) in queries {
            let expected: Vec<_> = (1u64..)
                .zip(&blocks)
                .filter(|(number, logs)| (first..=last).contains(number) && can_match(&filter, logs))
                .map(|(number, _)| number)
                .collect();
            let storage = chain.storage();
            let oldest: Vec<_> = expected.iter().copied().take(limit).collect();
            prop_assert_eq!(storage.blocks_with_logs(&filter, first, last, limit).unwrap(), oldest);
            let newest: Vec<_> = expected.iter().rev().copied().take(limit).collect();
            prop_assert_eq!(storage.newest_blocks_with_logs(&filter, first, last, limit).unwrap(), (newest, None));
        }
    }
}

#[test]
fn expensive_search_stops_early_and_can_be_resumed() {
    let chain = Chain::new(HistoryMode::Archive);
    for number in 1..=300u64 {
        // Only block 7 has both the address and the topics.
        let logs = match number {
            7 => vec![log(1, &[2, 2, 2, 2])],
            _ if number % 2 == 0 => vec![log(1, &[])],
            _ => vec![log(3, &[2, 2, 2, 2])],
        };
        chain.storage().commit(block(chain.storage(), &StateChanges::default(), vec![logs])).unwrap();
    }
    let words = |first: u8| (0..1_000u64).map(move |word| U256::from(word * 256) + U256::from(first));
    let addresses = words(1).map(|word| Address::from_word(word.into())).collect();
    let filter = LogFilter { addresses, topics: vec![words(2).map(B256::from).collect(); 4] };
    let mut found = Vec::new();
    let mut last = Some(300);
    let mut searches = 0;
    while let Some(from) = last {
        let (blocks, rest) = chain.storage().newest_blocks_with_logs(&filter, 0, from, 9).unwrap();
        found.extend(blocks);
        last = rest;
        searches += 1;
    }
    assert_eq!((found, searches > 1), (vec![7], true), "{searches} searches");
}

#[test]
fn search_reads_only_the_index() {
    let chain = Chain::new(HistoryMode::Archive);
    for number in 1..=300u64 {
        let logs = vec![log(1, &[1]), log(if number % 100 == 0 { 2 } else { 3 }, &[])];
        chain.storage().commit(block(chain.storage(), &StateChanges::default(), vec![logs])).unwrap();
    }
    let rare = LogFilter { addresses: vec![Address::with_last_byte(2)], topics: vec![vec![B256::with_last_byte(1)]] };
    chain.storage().sync().unwrap();
    let (before, _) = chain.storage().io_counts();
    assert_eq!(chain.storage().blocks_with_logs(&rare, 0, u64::MAX, 10).unwrap(), [100, 200, 300]);
    let (after, _) = chain.storage().io_counts();
    assert_eq!(after - before, 2, "each criterion must open one iterator");

    let absent = LogFilter { topics: vec![vec![B256::with_last_byte(7)]], ..rare };
    assert!(chain.storage().blocks_with_logs(&absent, 0, u64::MAX, 10).unwrap().is_empty());
    assert_eq!(chain.storage().io_counts().0 - after, 1, "an absent topic must end the search");
}
