//! Ownership, tables, indexes and time series in the Contract Database.
use super::*;
use pervade_contracts::IContractDatabase::*;

pub(super) fn record(chain: &mut Recorder) {
    let database = chain.get(OWNER, openCall { salt: word(1) });
    chain.send(OWNER, openCall { salt: word(1) }).gives("AlreadyOpen");
    table_limits(chain, database);
    series_limits(chain, database);
    for events in [Events::Values, Events::Keys, Events::None] {
        chain.send(OWNER, setEventsCall { database, events });
        random_rows(chain, database, events);
        random_entries(chain, database, word(10 + events as usize));
    }
    chain.send(OWNER, setEventsCall { database, events: Events::Values });
    ownership(chain);
}

fn index(kind: IndexKind, offset: u16, length: u8) -> Index {
    Index { kind, offset, length }
}

fn table_limits(chain: &mut Recorder, database: B256) {
    let table = word(1);
    let key = word(1);
    let declare = |columns, indexes| declareCall { database, table, columns, indexes };
    let indexes = vec![index(IndexKind::Unique, 0, 1), index(IndexKind::Equal, 1, 1)];
    chain.send(OWNER, declare("uint8 a, uint8 b".into(), indexes.clone()));
    chain.limit(OWNER, "Limit.ColumnsBytes", 1_024, |length| declare(filler(length), Vec::new()));
    chain.limit(OWNER, "Limit.Indexes", 8, |count| declare(String::new(), vec![indexes[1].clone(); count]));
    for (kind, name, max) in [(IndexKind::Sorted, "Limit.SortedIndexBytes", 8), (IndexKind::Equal, "InvalidField", 32)]
    {
        chain.limit(OWNER, name, max, |length| declare(String::new(), vec![index(kind, 0, length as u8)]));
    }
    chain.send(OWNER, declare("uint8 a, uint8 b".into(), indexes));
    chain.send(OTHER, columnsOfCall { database, table });
    let add = |value: &str| addCall { database, table, value: bytes(value) };
    chain.send(OWNER, add("abc"));
    chain.send(OWNER, add("acd")).gives("NotUnique");
    chain.send(OWNER, add("b")).gives("InvalidField");
    chain.send(OWNER, addCall { database: word(1), ..add("bb") }).gives("UnknownDatabase");
    chain.send(OWNER, declare(String::new(), Vec::new())).gives("TableInUse");
    chain.send(OWNER, putCall { database, table, key: word(2), value: bytes("bb") }).gives("KeyModeMismatch");
    chain.send(OWNER, putCall { database, table, key, value: bytes("abcd") });
    chain.send(OWNER, setFieldCall { database, table, key, offset: uint(1), length: uint(2), value: uint(0x010203) });
    chain.send(OTHER, fieldCall { database, table, key, offset: uint(1), length: uint(2) });
    chain.limit(OTHER, "InvalidField", 2, |offset| fieldCall {
        database,
        table,
        key,
        offset: uint(offset),
        length: uint(2),
    });
    chain.send(OTHER, getCall { database, table, key });
    chain.send(OTHER, getCall { database, table, key: word(2) }).gives("NoValue");
    chain.send(OTHER, getManyCall { database, table, keys: vec![key, word(2)] });
    chain.limit(OTHER, "Limit.BatchItems", 256, |count| getManyCall { database, table, keys: vec![key; count] });
    let cursor = U256::ZERO;
    let limit = uint(2);
    let find =
        |index, to| findCall { database, table, index, from: uint(2), to: uint(to), cursor, limit, newestFirst: false };
    chain.limit(OTHER, "UnknownIndex", 1, |index| find(index as u8, 2));
    chain.send(OTHER, find(1, 3)).gives("IndexNotSorted");
    chain.send(OTHER, columnCall { database, table, offset: uint(1), length: uint(2), cursor, limit });
    chain.send(OTHER, existsCall { database, table, key });
    for key in [word((1 << 32) - 1), word(1 << 32)] {
        chain.send(OTHER, existsCall { database, table, key });
    }
    chain.send(OWNER, add("z9"));
    chain.send(OWNER, removeCall { database, table, key: word(2) });

    // The large table has more rows than a page, and than one word of its set of rows.
    let table = word(2);
    let put_many = |first: usize, count| putManyCall {
        database,
        table,
        keys: (first..first + count).map(word).collect(),
        values: vec![bytes("v"); count],
    };
    chain.send(OWNER, put_many(0, 2));
    chain.send(OWNER, putManyCall { values: Vec::new(), ..put_many(0, 1) }).gives("LengthMismatch");
    chain.limit(OWNER, "Limit.BatchItems", 128, |count| put_many(2, count));
    chain.send(OWNER, put_many(130, 128));
    chain.limit(OWNER, "Limit.ValueBytes", 24 << 10, |length| putCall {
        database,
        table,
        key,
        value: bytes(filler(length)),
    });
    chain.send(OWNER, removeCall { database, table, key: word(255) });
    for (cursor, limit) in [(254, 3), (0, 0), (0, 257), (0, 255)] {
        chain.send(OTHER, scanCall { database, table, cursor: uint(cursor), limit: uint(limit) });
    }
    chain.send(OTHER, rowsCall { database, table, cursor: uint(257), limit: uint(3), newestFirst: true });
    chain.send(OTHER, countCall { database, table });
    chain.block();
}

fn series_limits(chain: &mut Recorder, database: B256) {
    let series = word(3);
    let append =
        |time_ms: usize, length| appendCall { database, series, timeMs: time_ms as u64, value: bytes(filler(length)) };
    let append_many = |count: usize| appendManyCall {
        database,
        series: word(4),
        timesMs: (0..count as u64).map(|index| index * 700).collect(),
        values: vec![bytes("v"); count],
    };
    chain.send(OTHER, latestEntryCall { database, series }).gives("NoValue");
    chain.send(OWNER, append(1, 4));
    chain.send(OWNER, append(2, 4));
    chain.send(OWNER, correctCall { database, series, timeMs: 1, position: U256::ZERO, value: bytes("y") });
    chain.limit(OWNER, "NoValue", 0, |position| removeEntryCall {
        database,
        series,
        timeMs: 2,
        position: uint(position),
    });
    chain.limit(OWNER, "Limit.ValueBytes", 24 << 10, |length| append(9, length));
    // Entries between two chunks of the same time unit cannot start a new chunk.
    for length in [24 << 10, 50, 40, 8, 1, 0] {
        chain.send(OWNER, append(5, length)).any();
    }
    chain.limit(OWNER, "Limit.EntryTimeMs", (1 << 48) - 1, |time_ms| append(time_ms, 1));
    chain.send(OTHER, latestEntryCall { database, series });
    // The only chunk of a series lives in its head up to a certain size.
    for length in 148..=156 {
        chain.send(OWNER, appendCall { series: word(length), ..append(1, length) });
    }
    chain.send(OWNER, append_many(2));
    chain.limit(OWNER, "Limit.BatchItems", 128, append_many);
    let series = word(4);
    let cursor = U256::ZERO;
    let limit = uint(3);
    chain.send(OTHER, rangeCall { database, series, fromMs: 700, toMs: 2_100, cursor, limit, newestFirst: false });
    chain.send(OWNER, trimCall { database, series, beforeMs: 2_100, limit: uint(9) });
    chain.block();
}

/// Applies pseudorandom changes to a table whose rows are around the size of a slot, and reads it in pages.
fn random_rows(chain: &mut Recorder, database: B256, events: Events) {
    let table = word(10 + events as usize);
    let is_numbered = events == Events::Keys;
    let indexes = vec![
        index(IndexKind::Sorted, 0, 2),
        index(IndexKind::Equal, if is_numbered { 30 } else { 26 }, 2),
        index(IndexKind::Unique, 2, 1),
    ];
    if events != Events::None {
        chain.send(OWNER, declareCall { database, table, columns: String::new(), indexes });
    }
    for step in 0..70 {
        let random = &mut chain.random;
        let key = word(1 + random.below(12) + if is_numbered { 0 } else { random.pick(&[0, 1 << 40]) });
        let mut value = vec![random.pick(&[0, 1, 255]); random.pick(&[27, 28, 31, 32, 33, 70])];
        value[1] = random.below(3) as u8;
        value[2] = random.below(60) as u8;
        let offset = uint(random.pick(&[0, 1, 25, 26, 29, 30, 69]));
        let length = uint(1 + random.below(2));
        let value = value.into();
        match random.below(6) {
            0 => chain.send(OWNER, removeCall { database, table, key }),
            1 => chain.send(OWNER, setFieldCall { database, table, key, offset, length, value: uint(step) }),
            2 | 3 if is_numbered => chain.send(OWNER, addCall { database, table, value }),
            _ => chain.send(OWNER, putCall { database, table, key, value }),
        }
        .any();
    }
    let limit = uint(4);
    for newest_first in [false, true] {
        pages(|cursor| chain.get(OTHER, rowsCall { database, table, cursor, limit, newestFirst: newest_first }).next);
        for (index, from, to) in
            [(0, 1, 0xff01), (1, 0x101, 0x101), (2, 7, 7)].into_iter().filter(|_| events != Events::None)
        {
            let from = uint(from);
            let to = uint(to);
            pages(|cursor| {
                chain
                    .get(OTHER, findCall { database, table, index, from, to, cursor, limit, newestFirst: newest_first })
                    .next
            });
        }
    }
}

/// Reads pages until there is no next cursor.
fn pages(mut read: impl FnMut(U256) -> U256) {
    let mut cursor = read(U256::ZERO);
    while !cursor.is_zero() {
        cursor = read(cursor);
    }
}

/// Applies pseudorandom changes to a series whose times repeat and arrive out of order, and reads it in pages.
fn random_entries(chain: &mut Recorder, database: B256, series: B256) {
    // Earlier entries than the first one are kept in a set of their own.
    chain.send(OWNER, appendCall { database, series, timeMs: 1 << 20, value: bytes(filler(200)) });
    for step in 0..100u8 {
        let random = &mut chain.random;
        let time_ms = random.pick(&[0, 1, 4_095, 4_096, 4_097, 1 << 20, 1 << 40]) + random.pick(&[0, 0, 9_000]);
        let position = uint(random.below(2));
        let value = bytes(vec![step; random.pick(&[0, 9, 24, 25, 60, 150])]);
        let from = time_ms + random.pick(&[0, 5_000]);
        let to = time_ms + random.pick(&[0, 1 << 21]);
        let cursor = U256::ZERO;
        let range =
            rangeCall { database, series, fromMs: from, toMs: to, cursor, limit: uint(3), newestFirst: step % 2 == 0 };
        match random.below(13) {
            10.. => chain.send(OTHER, range),
            0 => chain.send(OWNER, correctCall { database, series, timeMs: time_ms, position, value }),
            1 | 2 => chain.send(OWNER, removeEntryCall { database, series, timeMs: time_ms, position }),
            3 => chain.send(OWNER, trimCall { database, series, beforeMs: time_ms, limit: position + uint(1) }),
            _ => chain.send(OWNER, appendCall { database, series, timeMs: time_ms, value }),
        }
        .any();
    }
    for newest_first in [false, true] {
        let range = |cursor| rangeCall {
            database,
            series,
            fromMs: 4_096,
            toMs: 1 << 40,
            cursor,
            limit: uint(7),
            newestFirst: newest_first,
        };
        pages(|cursor| chain.get(OTHER, range(cursor)).next);
    }
    chain.send(OWNER, trimCall { database, series, beforeMs: u64::MAX, limit: U256::MAX });
}

fn ownership(chain: &mut Recorder) {
    let database = chain.get(OWNER, openCall { salt: word(2) });
    let table = word(1);
    let writer = |actor: Actor, allowed| setWriterCall { database, table, account: actor.address(), allowed };
    let add = |table| addCall { database, table, value: bytes("v") };
    for actor in [OTHER, OUTSIDER, ADMIN, OTHER] {
        chain.send(OWNER, writer(actor, true));
    }
    chain.send(OTHER, add(table));
    chain.send(OTHER, add(word(2))).gives("NotAuthorized");
    chain.send(OTHER, writer(ADMIN, false)).gives("NotAuthorized");
    chain.send(OWNER, writer(OTHER, false));
    for (cursor, limit) in [(0, 1), (1, 1), (0, 0)] {
        chain.send(OTHER, writersCall { database, cursor: uint(cursor), limit: uint(limit) });
    }
    chain.send(OTHER, acceptCall { database }).gives("NotAuthorized");
    chain.send(OWNER, offerCall { database, to: OTHER.address() });
    chain.send(OTHER, acceptCall { database });
    chain.send(OTHER, ownerOfCall { database });
}
