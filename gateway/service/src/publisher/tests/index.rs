//! Tests the counts of admitted and indexed entries, as this release and release 0.4.0 read them.
use super::{seeds, store::MemoryStore};
use crate::publisher::{
    Start,
    ledger::{Ledger, Position},
    store::{Store, read, write},
};
use alloy_primitives::B256;
use pervade_journal::{EntryKind, JournaledMessage, Table};
use prost::Message;
use rand::prelude::*;

const POSITION: Table = Table("stream_position");

/// The fields of release 0.4.0 that its admission depends on.
#[derive(Message)]
struct ReleasedPosition {
    #[prost(uint64, tag = "2")]
    admitted: u64,
}

#[derive(Message)]
struct ReleasedSource {
    #[prost(uint64, tag = "1")]
    pending: u64,
}

fn open(store: &mut MemoryStore) -> Ledger {
    Ledger::open(store, Start { block: 0, time_ms: 0 }, 0).unwrap()
}

/// Returns the number of a source's unsigned entries up to the number `until`.
fn count(store: &MemoryStore, source: B256, until: u64) -> u64 {
    let entries = store.entries.range(..=until).map(|(_, entry)| entry);
    entries.filter(|entry| entry.source == source && entry.kind == EntryKind::Unsigned).count() as u64
}

#[test]
fn counts_and_rows_match_the_entries_across_restarts_and_downgrades() {
    for seed in seeds() {
        println!("seed {seed}");
        let mut random = StdRng::seed_from_u64(seed);
        let mut store = MemoryStore::default();
        let mut ledger = open(&mut store);
        for _ in 0..300 {
            match random.random_range(0..10) {
                0..=2 => {
                    for _ in 0..5 {
                        let source = B256::with_last_byte(random.random_range(0..3));
                        let kind = if random.random_bool(0.2) { EntryKind::Signed } else { EntryKind::Unsigned };
                        store.push(JournaledMessage { kind, source, ..JournaledMessage::default() });
                    }
                }
                3..=5 => {
                    let until = store.last_number.saturating_sub(random.random_range(0..3));
                    ledger.admit(&mut store, until).unwrap();
                }
                6 => ledger.index(&mut store).unwrap(),
                7 => {
                    for (number, entry) in store.entries.clone().range(..=ledger.position.admitted) {
                        if entry.kind == EntryKind::Unsigned && random.random_bool(0.5) {
                            ledger.remove(&mut store, *number).unwrap();
                        }
                    }
                }
                8 => ledger = open(&mut store),
                _ => {
                    // Release 0.4.0 writes the position without the field that it does not know.
                    let mut position: Position = read(&store, POSITION, &[]).unwrap().unwrap();
                    position.admitted = 0;
                    write(&mut store, POSITION, &[], &position).unwrap();
                    ledger = open(&mut store);
                }
            }
            ledger.save(&mut store).unwrap();

            let released: ReleasedPosition = read(&store, POSITION, &[]).unwrap().unwrap();
            let mut rows = 0;
            for source in [0, 1, 2].map(B256::with_last_byte) {
                let pending = ledger.source(source).map_or(0, |state| state.pending);
                assert_eq!(pending, count(&store, source, ledger.position.admitted));
                let stored: Option<ReleasedSource> = read(&store, Table("stream_sources"), source.as_slice()).unwrap();
                let indexed = count(&store, source, released.admitted);
                assert_eq!(stored.map_or(0, |state| state.pending), indexed);
                rows += indexed;
            }
            assert_eq!(store.count(Table("stream_pending")), Ok(rows));
        }
    }
}
