//! The tables of agreements and of bills, which a node answers from memory.
//!
//! ```text
//!  new logs ───────┐
//!  stored records ─┴─► stale IDs ─► Agreement ─► Row ─► filter, sort, sum ─► page
//! ```
//!
//! Logs only say which rows are stale. A row is always read like any other agreement, so the tables cannot disagree with
//! its details. Nothing that a node states depends on a row. A review uses the rows to skip the agreements on other devices.
//!
//! A node calls [`update_table`] all the time, so that a list finds few stale rows. It also saves the rows, and answers
//! from those after a start, until it has read each one again.
mod agreements;
mod bills;
mod coverage;
mod footprints;
mod groups;
mod page;
mod row;
mod saved;
mod selection;
mod waits;

pub(crate) use coverage::Coverage;
pub(crate) use footprints::{Candidates, Hint, Wanted};
pub(crate) use row::{Row, Sums};
pub(crate) use waits::Wait;
pub use {
    agreements::list_agreements,
    bills::list_bills,
    saved::{restore_table, save_table},
};

use crate::{
    Agreement, AgreementError, Agreements, SharedRecord,
    error::{Deadline, Result},
    logs::{PAGE_BLOCKS, header, receipts},
    record::{Head, contract},
};
use alloy_primitives::{Address, B256, Log, U256};
use alloy_sol_types::SolEvent;
use footprints::Footprint;
use groups::Summaries;
use parking_lot::{Mutex, MutexGuard};
use pervade_contracts::{
    addresses::GOVERNANCE_ADDRESS,
    agreements::{
        AGREEMENTS_ADDRESS,
        IAgreements::{self, AgentSet, CreditWithdrawn, MandateSet, PolicySet, Stated, TrustSet},
    },
};
use pervade_storage::{LogFilter, Storage};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    sync::Arc,
    time::{Duration, Instant},
};

/// The size of all rows. It is enough for about 100,000 shipments.
const ROWS_BYTES_MAX: usize = 256 << 20;
/// The IDs of all rows.
const ALL_IDS: RangeInclusive<u64> = 0..=u64::MAX;
/// The time for which one call reads rows, unless the node's limit for calls is less than twice that.
const LOADING_TIME_MAX: Duration = Duration::from_secs(2);
/// The time for which [`update_table`] keeps the lists waiting, unless one row takes longer.
const UPDATE_TIME_MAX: Duration = Duration::from_millis(20);
/// The number of restored rows that become stale at once.
const RECHECKED_ROWS_MAX: usize = 4;
/// The time after which a row is read again if that has failed or timed out. It keeps one such row from slowing all calls.
const RETRY_DELAY: Duration = Duration::from_secs(600);
/// The contract's events that change no row. A statement does so only through the events that follow it.
const IRRELEVANT: [B256; 5] = [
    AgentSet::SIGNATURE_HASH,
    MandateSet::SIGNATURE_HASH,
    TrustSet::SIGNATURE_HASH,
    CreditWithdrawn::SIGNATURE_HASH,
    Stated::SIGNATURE_HASH,
];

/// The rows of all agreements.
#[derive(Default)]
pub(crate) struct Table {
    state: Mutex<TableState>,
    /// The agreements with a new record. It has its own lock, so that the agent never waits for a client.
    recorded: Mutex<BTreeSet<u64>>,
}

/// The rows that a query searches.
struct Rows<'a> {
    rows: &'a BoundedRows,
    /// The number of agreements without a row, or whose row is incomplete because reading it has timed out.
    omitted: u64,
    /// About the time of the next block, in Unix seconds.
    now: u64,
}

/// Reads some stale rows, and returns whether all rows are now up to date.
pub fn update_table(engine: &Agreements) -> Result<bool> {
    // Otherwise a long time without readers would make the node forget the mentions.
    engine.cache.mentions.lock().follow(engine.storage());

    let mut state = engine.cache.table.state.lock();
    // A backfill can move on all the time, and must not restart a round.
    if state.stale.is_empty() {
        state.note_backfill(engine.storage());
        for _ in 0..RECHECKED_ROWS_MAX {
            let id = state.restored.pop_last();
            state.stale.extend(id);
        }
    }
    let result = match state.refresh(engine, Instant::now() + UPDATE_TIME_MAX) {
        Err(AgreementError::Loading { .. }) => Ok(false),
        result => result.map(|()| state.restored.is_empty()),
    };
    MutexGuard::unlock_fair(state);
    result
}

impl Table {
    /// Notes that the node has stored a record of an agreement, with which its row may say more.
    pub(crate) fn invalidate(&self, id: u64) {
        self.recorded.lock().insert(id);
    }

    /// Calls `query` with the current rows of all agreements, or with that of `only` one, which needs no table.
    fn read<T>(
        engine: &Agreements,
        only: Option<u64>,
        has_private_role: bool,
        query: impl FnOnce(Rows<'_>) -> Result<T>,
    ) -> Result<T> {
        if let Some(id) = only {
            let agreement = Agreement::load(engine, id)?;
            let mut rows = BoundedRows::default();
            rows.insert(Arc::new(Row::read(engine, &agreement, has_private_role)?), usize::MAX);
            return query(Rows { rows: &rows, omitted: 0, now: agreement.now() });
        }

        let time_max = engine.stores.call_time_max;
        let end = Instant::now() + LOADING_TIME_MAX.min(time_max / 2);
        let mut state =
            engine.cache.table.state.try_lock_for(time_max).ok_or(AgreementError::Loading { left: None })?;
        state.note_backfill(engine.storage());
        state.refresh(engine, end)?;
        // Any filter can depend on what is damaged, and so can the totals.
        if let Some((record, problem)) = state.damaged.values().next().filter(|_| has_private_role).cloned() {
            return Err(AgreementError::Damaged { record, problem });
        }

        let partial = state
            .retries
            .keys()
            .filter(|id| state.rows.all.contains_key(id) && !state.damaged.contains_key(id))
            .count();
        let omitted = state.count.saturating_sub((state.rows.all.len() - partial) as u64);
        let time = header(engine.storage(), engine.storage().latest_view().number())?.timestamp;
        let now = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().max(time);
        query(Rows { rows: &state.rows, omitted, now })
    }
}

#[derive(Default)]
struct TableState {
    rows: BoundedRows,
    /// The agreements whose rows must be read before the next answer.
    stale: BTreeSet<u64>,
    /// The rows from before the node's start that it has not read again. Its records or its release can have changed.
    restored: BTreeSet<u64>,
    /// The agreements whose rows are to be read again at a time.
    retries: BTreeMap<u64, Instant>,
    /// Those of them whose rows have only the public view, each with its damaged record and the message about it.
    damaged: BTreeMap<u64, (SharedRecord, String)>,
    /// The `billedUntil` of each agreement that both parties have signed and that has not ended, even if it has no row.
    in_force: BTreeMap<u64, u64>,
    /// The highest ID so far.
    count: u64,
    /// The last block whose logs have been seen.
    followed: u64,
    /// The blocks on which the rows rest. A development node can replace them.
    anchors: Vec<(u64, B256)>,
    first_block: u64,
}

impl TableState {
    /// Brings all rows up to date, or as many as it can before `end`. It always makes some progress.
    fn refresh(&mut self, engine: &Agreements, end: Instant) -> Result<()> {
        self.mark_stale(engine, end)?;
        let result = self.load(engine, end);
        self.anchor(engine.storage())?;
        result
    }

    /// Marks all rows that have changed, unless that takes until `end`.
    fn mark_stale(&mut self, engine: &Agreements, end: Instant) -> Result<()> {
        let storage = engine.storage();
        let latest = storage.latest_view().number();
        if !self.can_continue(storage)? {
            let count = contract(engine, &IAgreements::agreementCountCall {})?;
            *self = Self { stale: (1..=count).collect(), count, followed: latest, ..Self::default() };
        }
        self.first_block = self.first_block.max(storage.first_block());
        self.stale.extend(std::mem::take(&mut *engine.cache.table.recorded.lock()));
        let now = Instant::now();
        self.stale.extend(self.retries.iter().filter(|(_, time)| **time <= now).map(|(id, _)| *id));

        let mut accounts = BTreeSet::new();
        let followed = self.follow(storage, latest, end, &mut accounts);
        if !accounts.is_empty() {
            self.stale.extend(self.rows.all.values().filter(|row| row.depends_on(&accounts)).map(|row| row.id));
        }
        self.anchor(storage)?;
        followed
    }

    /// Notes the blocks on which the rows now rest.
    fn anchor(&mut self, storage: &Storage) -> Result<()> {
        self.anchors.clear();
        for number in [self.followed, storage.latest_view().number()] {
            self.anchors.push((number, storage.block_hash(number)?.unwrap_or_default()));
        }
        Ok(())
    }

    /// Marks the missing rows if a backfill has brought older blocks.
    fn note_backfill(&mut self, storage: &Storage) {
        let first_block = storage.first_block();
        if first_block < self.first_block {
            self.first_block = first_block;
            self.stale.extend((1..=self.count).filter(|id| !self.rows.all.contains_key(id)));
        }
    }

    /// Returns whether the chain still has the blocks that the rows rest on, and all later ones.
    fn can_continue(&self, storage: &Storage) -> Result<bool> {
        let mut is_intact = !self.anchors.is_empty() && storage.first_block() <= self.followed + 1;
        for (number, hash) in &self.anchors {
            is_intact = is_intact && storage.block_hash(*number)? == Some(*hash);
        }
        Ok(is_intact)
    }

    /// Marks the rows that the blocks up to `latest` have changed, and collects the accounts whose settings have.
    fn follow(&mut self, storage: &Storage, latest: u64, end: Instant, accounts: &mut BTreeSet<Address>) -> Result<()> {
        let filter = LogFilter { addresses: vec![AGREEMENTS_ADDRESS, GOVERNANCE_ADDRESS], topics: Vec::new() };
        while self.followed < latest {
            let found = storage.blocks_with_logs(&filter, self.followed + 1, latest, PAGE_BLOCKS)?;
            let searched = found.get(PAGE_BLOCKS - 1).copied().unwrap_or(latest);
            for number in found {
                self.note(receipts(storage, number)?.iter().flat_map(|receipt| &receipt.logs), accounts);
                self.followed = number;
                if number < latest && Instant::now() >= end {
                    return Err(AgreementError::Loading { left: None });
                }
            }
            self.followed = searched;
        }
        Ok(())
    }

    fn note<'a>(&mut self, logs: impl Iterator<Item = &'a Log>, accounts: &mut BTreeSet<Address>) {
        for log in logs.filter(|log| [AGREEMENTS_ADDRESS, GOVERNANCE_ADDRESS].contains(&log.address)) {
            let [signature, topics @ ..] = log.topics() else { continue };
            if log.address == GOVERNANCE_ADDRESS || *signature == PolicySet::SIGNATURE_HASH {
                accounts.extend(topics.iter().map(|topic| Address::from_word(*topic)));
            } else if let Some(topic) = topics.first().filter(|_| !IRRELEVANT.contains(signature)) {
                let id = U256::from_be_bytes(topic.0).saturating_to();
                self.count = self.count.max(id);
                self.stale.insert(id);
            }
        }
    }

    /// Reads the stale rows, newest first.
    fn load(&mut self, engine: &Agreements, end: Instant) -> Result<()> {
        if self.stale.is_empty() {
            return Ok(());
        }
        let head = Head::new(engine)?;
        while let Some(id) = self.stale.last().copied() {
            match head.billed_until_if_in_force(id)? {
                Some(time) => self.in_force.insert(id, time),
                None => self.in_force.remove(&id),
            };
            self.stale.remove(&id);
            // Even a panic must not leave an outdated row that counts as current.
            self.rows.remove(id);
            let deadline = Deadline::of_call(engine);
            let agreement = Agreement::without_history(&head, id).and_then(|it| it.with_history(&head, deadline));
            self.damaged.remove(&id);
            let row = agreement.and_then(|agreement| -> Result<Row> {
                let mut row = match Row::read(engine, &agreement, true) {
                    Err(AgreementError::Damaged { record, problem }) => {
                        self.damaged.insert(id, (record, problem));
                        Row::read(engine, &agreement, false)?
                    }
                    row => row?,
                };
                row.footprint = Footprint::of(engine, &agreement, true)?;
                Ok(row)
            });
            let is_final =
                matches!(row, Ok(_) | Err(AgreementError::NoHistory { .. } | AgreementError::Unknown { .. }));
            self.restored.remove(&id);
            self.retries.remove(&id);
            // A row that has timed out in part lacks amounts.
            if !is_final || deadline.check().is_err() || self.damaged.contains_key(&id) {
                self.retries.insert(id, Instant::now() + RETRY_DELAY);
            }
            if let Ok(row) = row {
                self.rows.insert(Arc::new(row), ROWS_BYTES_MAX);
            }
            if !self.stale.is_empty() && Instant::now() >= end {
                return Err(AgreementError::Loading { left: Some(self.stale.len() as u64) });
            }
        }
        Ok(())
    }
}

/// Rows within a size. Those that matter least to an office make room first, and among them the oldest.
#[derive(Default)]
struct BoundedRows {
    all: BTreeMap<u64, Arc<Row>>,
    ranks: BTreeSet<(row::Rank, u64)>,
    /// The IDs of the rows that name each account.
    by_account: BTreeSet<(Address, u64)>,
    /// The IDs of the rows that list or read each thing, fleet or stream.
    by_thing: BTreeSet<(B256, u64)>,
    /// The IDs of the rows with each key of a [`Footprint`].
    by_footprint: BTreeSet<(u64, u64)>,
    summaries: Summaries,
    bytes: usize,
}

impl BoundedRows {
    /// Adds a row whose ID is not among the rows.
    fn insert(&mut self, row: Arc<Row>, bytes_max: usize) {
        self.bytes += row.bytes();
        self.summaries.invalidate(row.id);
        self.ranks.insert((row.rank, row.id));
        self.by_account.extend(row.named_accounts().map(|account| (account, row.id)));
        self.by_thing.extend(row.named_things().map(|thing| (thing, row.id)));
        self.by_footprint.extend(row.footprint.keys.iter().map(|key| (*key, row.id)));
        self.all.insert(row.id, row);
        while self.bytes > bytes_max
            && let Some((_, id)) = self.ranks.first().copied()
        {
            self.remove(id);
        }
    }

    fn remove(&mut self, id: u64) {
        if let Some(row) = self.all.remove(&id) {
            self.bytes -= row.bytes();
            self.summaries.invalidate(id);
            self.ranks.remove(&(row.rank, id));
            for account in row.named_accounts() {
                self.by_account.remove(&(account, id));
            }
            for thing in row.named_things() {
                self.by_thing.remove(&(thing, id));
            }
            for key in &row.footprint.keys {
                self.by_footprint.remove(&(*key, id));
            }
        }
    }

    /// Returns the rows with an ID `within` a range that name one of `accounts` and one of `things`, by ascending ID. An
    /// empty list admits all.
    fn naming(&self, accounts: &[Address], things: &[B256], within: RangeInclusive<u64>) -> Vec<&Row> {
        let ids = match (things, accounts) {
            ([], []) => return self.all.range(within).map(|(_, row)| row.as_ref()).collect(),
            ([], _) => ids_under(&self.by_account, accounts, within),
            // An account can have all agreements, so the things lead.
            _ => ids_under(&self.by_thing, things, within),
        };
        let is_named =
            |id: &u64| accounts.is_empty() || accounts.iter().any(|it| self.by_account.contains(&(*it, *id)));
        ids.into_iter().filter(is_named).filter_map(|id| self.all.get(&id)).map(Arc::as_ref).collect()
    }
}

/// Returns the IDs `within` a range that an index has under any of some keys.
fn ids_under<K: Copy + Ord>(index: &BTreeSet<(K, u64)>, keys: &[K], within: RangeInclusive<u64>) -> BTreeSet<u64> {
    let (first, last) = within.into_inner();
    keys.iter().flat_map(|key| index.range((*key, first)..=(*key, last))).map(|(_, id)| *id).collect()
}

#[cfg(test)]
mod tests {
    use super::{row::Rank, *};

    #[test]
    fn a_full_table_drops_closed_agreements_and_offers_before_open_ones() {
        let ranks = [Rank::Open, Rank::Offered, Rank::Closed, Rank::Closed];
        let kept = |bytes_max: usize| {
            let mut rows = BoundedRows::default();
            for (rank, id) in ranks.into_iter().zip(1..) {
                rows.insert(Arc::new(Row::blank(id, rank)), bytes_max);
            }
            Vec::from_iter(rows.all.into_keys())
        };
        let size = Row::blank(1, Rank::Open).bytes();
        assert_eq!(kept(4 * size), [1, 2, 3, 4]);
        assert_eq!(kept(4 * size - 1), [1, 2, 4]);
        assert_eq!(kept(size), [1]);
    }

    #[test]
    fn a_list_for_an_account_reads_only_its_rows() {
        let [first, second, third] = [1, 2, 3].map(Address::repeat_byte);
        let mut rows = BoundedRows::default();
        for (accounts, id) in [vec![first], vec![first, second], vec![third]].into_iter().zip(1..) {
            let mut row = Row::blank(id, Rank::Open);
            row.accounts = accounts;
            rows.insert(Arc::new(row), usize::MAX);
        }
        let ids = |accounts: &[Address]| Vec::from_iter(rows.naming(accounts, &[], ALL_IDS).iter().map(|row| row.id));
        assert_eq!(ids(&[second, first]), [1, 2]);
        assert_eq!(ids(&[]), [1, 2, 3]);

        (1..=3).for_each(|id| rows.remove(id));
        assert!(rows.by_account.is_empty());
    }

    #[test]
    fn a_list_for_a_device_reads_only_the_rows_of_the_device_and_its_fleet() {
        let [device, fleet, other] = [1, 2, 3].map(B256::repeat_byte);
        let mut rows = BoundedRows::default();
        for (things, id) in [vec![device, fleet], vec![other], vec![fleet]].into_iter().zip(1_u8..) {
            let mut row = Row::blank(id.into(), Rank::Open);
            row.things = things;
            row.accounts = vec![Address::repeat_byte(id)];
            rows.insert(Arc::new(row), usize::MAX);
        }
        let ids = |accounts: &[Address]| {
            Vec::from_iter(rows.naming(accounts, &[device, fleet], ALL_IDS).iter().map(|row| row.id))
        };
        assert_eq!(ids(&[]), [1, 3]);
        assert_eq!(ids(&[2, 3].map(Address::repeat_byte)), [3]);

        (1..=3).for_each(|id| rows.remove(id));
        assert!(rows.by_thing.is_empty());
    }
}
