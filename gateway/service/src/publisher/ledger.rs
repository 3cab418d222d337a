//! Settles the journal against the chain.
//!
//! An entry of either side can be *doubtful*: it may be a second copy of a message. Doubt is passed on, never resolved
//! by guessing, so that it ends as a flag instead of a lost or an unmarked duplicate message.
//!
//! | journal entry | chain entry | result                                             |
//! |---------------|-------------|----------------------------------------------------|
//! | certain       | certain     | They are paired.                                   |
//! | doubtful      | certain     | They are paired. The chain entry becomes doubtful. |
//! | certain       | doubtful    | The journal entry becomes doubtful.                |
//! | doubtful      | doubtful    | Nothing changes.                                   |
//!
//! A paired journal entry is settled if its content identifies it, or if it was waiting before the block came and its
//! partner is not much newer. Otherwise it stays as a copy, on which [`super::inquiries`] decides. Times never pair
//! entries or keep them apart. They only decide how far a doubt reaches.
//!
//! # Admitted and indexed entries
//! Admitting an entry only counts it. Indexing it writes its [`Pending`] row, by which a chain entry finds it. A gateway
//! that shares no stream settles its batches by their numbers, so it indexes nothing until a batch of another journal comes.
//!
//! ```text
//!  numbers   1 ……… indexed ……… admitted ……… last
//!            counted, with a row │ counted │ unknown
//! ```
//!
//! Release 0.4.0 has no such difference. The stored fields that it knows describe only the indexed entries, so it admits
//! the others again.
use super::{
    lanes::{Lane, Lanes},
    limits::{
        ABSENT_AFTER_MS, BACKLOG_MS, CURSOR_SAVE_BLOCKS, PAGE_ROWS, REMEMBERED_MAX, REMEMBERED_MS, REMEMBERED_PAUSE,
        SOURCES_MAX, TAKEOVER_MS, TOLERANCE_MS, UNSUBSCRIBED_KEPT_MS,
    },
    matching::{ChainEntry, Content, Pending, REMEMBERED, Standing},
    reception::Reception,
    store::{Result, Store, decode, next_of_source, read, write},
};
use alloy_primitives::{Address, B256};
use pervade_journal::{EntryKind, JournalError, JournaledMessage, Page, Table};
use prost::Message;
use std::collections::{BTreeMap, BTreeSet};

/// One row with the [`Position`].
const POSITION: Table = Table("stream_position");
/// The [`SourceState`] of each thing or fleet.
const SOURCES: Table = Table("stream_sources");

/// A block after which the gateway starts to read the chain, without having read the blocks before it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Start {
    pub(crate) block: u64,
    /// The time from which on all published messages are in later blocks.
    pub(crate) time_ms: u64,
}

/// How far the journal and the chain have been compared.
#[derive(Clone, Copy, Message)]
pub(super) struct Position {
    /// The last block whose batches have been settled.
    #[prost(uint64, tag = "1")]
    pub(super) block: u64,
    /// The last journal entry that has been indexed or settled.
    #[prost(uint64, tag = "2")]
    pub(super) indexed: u64,
    /// The time before which messages may have been published without this gateway having a record of it.
    #[prost(uint64, tag = "3")]
    horizon_ms: u64,
    /// The last entry that may be in blocks that were pruned before the gateway could read them.
    #[prost(uint64, tag = "4")]
    unverifiable_until: u64,
    /// The last serial number of a remembered chain entry.
    #[prost(uint64, tag = "5")]
    serial: u64,
    /// The number of times that the gateway's key has been replaced.
    #[prost(uint64, tag = "6")]
    pub(super) key_changes: u64,
    /// The time at which the journal was created or found to be restored. The gateway may have lost earlier messages.
    #[prost(uint64, tag = "7")]
    pub(super) intact_since_ms: u64,
    /// The last journal entry that has been counted. It is 0 in a row that release 0.4.0 has written.
    #[prost(uint64, tag = "8")]
    pub(super) admitted: u64,
}

/// The admitted entries of a thing or fleet.
#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct SourceState {
    /// The number of entries. In a stored row, it excludes the `unindexed` ones.
    #[prost(uint64, tag = "1")]
    pub(super) pending: u64,
    /// The number of pending entries up to `tried_until`.
    #[prost(uint64, tag = "2")]
    pub(super) unconfirmed: u64,
    /// The number up to which all pending entries were proposed without finding a quorum.
    #[prost(uint64, tag = "3")]
    pub(super) tried_until: u64,
    /// The stream in which they were proposed.
    #[prost(bytes = "vec", tag = "4")]
    tried_in: Vec<u8>,
    /// Like [`Position::horizon_ms`], for the chain entries of this source that were forgotten.
    #[prost(uint64, tag = "5")]
    horizon_ms: u64,
    /// The arrival time up to which entries may be on chain without this journal having a record of it.
    #[prost(uint64, tag = "6")]
    doubtful_until_ms: u64,
    /// The gateway that the source has had instead of this one, or the zero address for several.
    #[prost(bytes = "vec", optional, tag = "7")]
    stand_in: Option<Vec<u8>>,
    /// The time at which that last changed.
    #[prost(uint64, tag = "8")]
    reassigned_at_ms: u64,
    /// The number of pending entries that are [`Standing::Paired`].
    #[prost(uint64, tag = "9")]
    copies: u64,
    /// The number of pending entries after [`Position::indexed`].
    #[prost(uint64, tag = "10")]
    unindexed: u64,
}

/// The durable state of the comparison. [`Ledger::save`] must end each transaction that changes it.
#[derive(Debug)]
pub(super) struct Ledger {
    pub(super) position: Position,
    pub(super) lanes: Lanes,
    pub(super) now_ms: u64,
    /// The time at which a message that had waited at its source was last admitted.
    pub(super) backlog_at_ms: u64,
    /// The number of journal entries that were found on chain since this was last reset.
    pub(super) settled: usize,
    /// The last entry that was admitted while the gateway had read the latest block.
    pub(super) current_until: u64,
    pub(super) reception: Reception,
    /// Whether one of the gateway's streams has other gateways.
    pub(super) has_peers: bool,
    sources: BTreeMap<B256, SourceState>,
    changed: BTreeSet<B256>,
    started_at_ms: u64,
    saved_block: u64,
    is_changed: bool,
    remembered: u64,
    /// The time at which a remembered chain entry was last matched.
    recalled_at_ms: u64,
    /// The key after which the search for expired chain entries continues.
    expired_until: Option<Vec<u8>>,
}

impl Ledger {
    /// Loads the ledger, or creates one that begins at `start`.
    pub(super) fn open(store: &mut dyn Store, start: Start, now_ms: u64) -> Result<Self> {
        let stored = read(store, POSITION, &[])?;
        let mut position = stored.unwrap_or(Position {
            block: start.block,
            horizon_ms: start.time_ms,
            intact_since_ms: now_ms,
            ..Position::default()
        });
        let mut sources = BTreeMap::new();
        let mut changed = BTreeSet::new();
        for row in store.rows(SOURCES, &[], None, usize::MAX)? {
            let source = B256::try_from(row.key.as_slice()).map_err(|_| JournalError::Corrupt(SOURCES.0))?;
            let mut state: SourceState = decode(SOURCES, &row.value)?;
            // Release 0.4.0 has run since this row was written, and has not kept the count.
            if position.admitted == 0 && state.unindexed > 0 {
                state.unindexed = 0;
                changed.insert(source);
            }
            state.pending += state.unindexed;
            sources.insert(source, state);
        }
        position.admitted = position.admitted.max(position.indexed);

        let mut ledger = Self {
            position,
            lanes: Lanes::default(),
            now_ms,
            backlog_at_ms: now_ms,
            settled: 0,
            current_until: position.admitted,
            reception: Reception::default(),
            has_peers: false,
            sources,
            changed,
            started_at_ms: now_ms,
            saved_block: position.block,
            is_changed: stored.is_none(),
            remembered: 0,
            recalled_at_ms: now_ms,
            expired_until: None,
        };
        ledger.save(store)?;
        Ok(ledger)
    }

    /// Writes the changed state.
    pub(super) fn save(&mut self, store: &mut dyn Store) -> Result<()> {
        self.is_changed |= !self.changed.is_empty() || self.position.block >= self.saved_block + CURSOR_SAVE_BLOCKS;
        for source in std::mem::take(&mut self.changed) {
            match self
                .sources
                .get(&source)
                .filter(|state| state.pending > 0 || state.horizon_ms.max(state.doubtful_until_ms) > 0)
            {
                Some(state) => {
                    let pending = state.pending.saturating_sub(state.unindexed);
                    write(store, SOURCES, source.as_slice(), &SourceState { pending, ..state.clone() })?;
                }
                None => {
                    self.sources.remove(&source);
                    store.delete(SOURCES, source.as_slice())?;
                }
            }
        }
        if std::mem::take(&mut self.is_changed) {
            write(store, POSITION, &[], &self.position)?;
            self.saved_block = self.position.block;
        }
        self.remembered = store.count(REMEMBERED)?;
        Ok(())
    }

    /// Returns the state of a source that has pending entries.
    pub(super) fn source(&self, source: B256) -> Option<&SourceState> {
        self.sources.get(&source).filter(|state| state.pending > 0)
    }

    pub(super) fn has_copies(&self, source: B256) -> bool {
        self.source(source).is_some_and(|state| state.copies > 0)
    }

    pub(super) fn tried_until(&self, source: B256) -> u64 {
        self.source(source).map_or(0, |state| state.tried_until)
    }

    /// Returns the sources that are subscribed or have pending entries.
    pub(super) fn active_sources(&self) -> BTreeSet<B256> {
        let pending = self.sources.iter().filter(|(_, state)| state.pending > 0).map(|(source, _)| source);
        pending.chain(self.reception.sources()).copied().collect()
    }

    fn source_mut(&mut self, source: B256) -> &mut SourceState {
        self.changed.insert(source);
        self.sources.entry(source).or_default()
    }

    /// Returns whether more blocks should be read. A gateway that has been away reads them at the pace at which its
    /// sources deliver their backlog, so that it has to remember few entries.
    pub(super) fn wants_blocks(&self) -> bool {
        self.remembered < REMEMBERED_PAUSE || self.now_ms.saturating_sub(self.recalled_at_ms) >= ABSENT_AFTER_MS
    }

    /// Moves the cursor. If the blocks had batches, it must be saved, because they cannot be settled twice.
    pub(super) fn advance_to(&mut self, block: u64, has_batches: bool) {
        self.position.block = block;
        self.is_changed |= has_batches;
    }

    /// Continues after blocks that the node has pruned.
    pub(super) fn skip_to(&mut self, start: Start) {
        self.position.block = start.block;
        self.position.horizon_ms = self.position.horizon_ms.max(start.time_ms);
        self.position.unverifiable_until = self.position.admitted;
        self.is_changed = true;
    }

    /// Continues with a new key. The blocks that it reads lack the batches of the previous account's streams, which may
    /// have entries up to the number `submitted`, and any that other gateways have published.
    pub(super) fn change_key(&mut self, key_changes: u64, submitted: u64) {
        self.position.unverifiable_until = self.position.unverifiable_until.max(submitted);
        self.position.key_changes = key_changes;
        self.position.horizon_ms = self.now_ms;
        self.is_changed = true;
    }

    /// Records the gateways of a source with pending entries. If it returns after a gateway with another journal has
    /// served it, that one may have published them.
    pub(super) fn set_gateways(&mut self, source: B256, gateways: &[Address], accounts: &[Address]) {
        let Some(known) = self.source(source).map(|state| state.stand_in.clone()) else { return };
        let stand_in = match gateways {
            _ if accounts.last().is_some_and(|own| gateways.contains(own)) => None,
            [only] if accounts.contains(only) => known.clone(),
            [only] if known.as_ref().is_none_or(|known| known == only.as_slice()) => Some(only.to_vec()),
            _ => Some(Address::ZERO.to_vec()),
        };
        if stand_in != known {
            if stand_in.is_none() && !accounts.iter().any(|own| known.as_deref() == Some(own.as_slice())) {
                self.doubt(source, self.now_ms);
            }
            let now_ms = self.now_ms;
            let state = self.source_mut(source);
            state.stand_in = stand_in;
            state.reassigned_at_ms = now_ms;
        }
    }

    /// Returns the time for which a source has named other gateways than those with this journal.
    pub(super) fn reassigned_for_ms(&self, source: B256) -> u64 {
        let state = self.source(source).filter(|state| state.stand_in.is_some());
        state.map_or(0, |state| self.now_ms.saturating_sub(state.reassigned_at_ms))
    }

    /// Has the messages of a source flagged that arrived up to a time.
    pub(super) fn doubt(&mut self, source: B256, until_ms: u64) {
        let state = self.source_mut(source);
        state.doubtful_until_ms = state.doubtful_until_ms.max(until_ms);
    }

    /// Returns what is known about an admitted entry.
    pub(super) fn pending(&self, store: &dyn Store, entry: &JournaledMessage) -> Result<Pending> {
        if entry.number <= self.position.indexed { Pending::load(store, entry) } else { Ok(self.initial_state(entry)) }
    }

    /// Returns the state of an entry that has not been compared with any chain entry.
    fn initial_state(&self, entry: &JournaledMessage) -> Pending {
        let source_horizon_ms = self.sources.get(&entry.source).map_or(0, |state| state.horizon_ms);
        Pending {
            standing: if entry.is_possible_duplicate { Standing::Doubtful } else { Standing::Certain },
            is_uncovered: entry.earliest_ms < self.position.horizon_ms.max(source_horizon_ms),
            overtaken_at_ms: None,
        }
    }

    /// Returns the last entry that has been compared with all chain entries that can be its partner.
    pub(super) fn compared(&self) -> u64 {
        if self.has_peers || self.remembered > 0 { self.position.indexed } else { self.position.admitted }
    }

    /// Returns whether admitted entries must be indexed before they can be published.
    pub(super) fn is_index_behind(&self) -> bool {
        self.compared() < self.position.admitted
    }

    /// Returns whether a message must be published as a possible duplicate.
    pub(super) fn needs_flag(&self, entry: &JournaledMessage, pending: &Pending, has_peers: bool) -> bool {
        let source = self.sources.get(&entry.source);
        let until_ms = |state: &SourceState| if state.stand_in.is_some() { u64::MAX } else { state.doubtful_until_ms };
        let doubtful_until_ms = source.map_or(0, until_ms);
        let is_doubtful = pending.standing != Standing::Certain
            || entry.number <= self.position.unverifiable_until
            || entry.arrived_at_ms <= doubtful_until_ms;
        let is_uncovered = pending.is_uncovered || entry.earliest_ms < self.position.horizon_ms;
        // Without other gateways, only the batches from before a restore are remembered, and can be forgotten.
        let is_forgotten = doubtful_until_ms > 0 && source.is_some_and(|state| entry.earliest_ms < state.horizon_ms);
        is_doubtful || (is_uncovered && (has_peers || is_forgotten))
    }

    /// Admits a page of the journal's entries up to the number `until`. Returns whether more are left.
    pub(super) fn admit(&mut self, store: &mut dyn Store, until: u64) -> Result<bool> {
        if self.position.admitted >= until {
            return Ok(false);
        }
        let page = store.entries(Page { after: self.position.admitted, limit: PAGE_ROWS })?;
        self.position.admitted = page.last().map_or(until, |last| last.number.min(until));
        for entry in page.iter().filter(|entry| entry.number <= until && entry.kind == EntryKind::Unsigned) {
            self.reception.on_delivery(entry.source);
            if entry.arrived_at_ms.saturating_sub(entry.earliest_ms) >= BACKLOG_MS {
                self.backlog_at_ms = self.now_ms;
            }
            let source = self.source_mut(entry.source);
            source.pending += 1;
            source.unindexed += 1;
        }
        Ok(self.position.admitted < until)
    }

    /// Indexes a page of the admitted entries, and pairs them with remembered chain entries.
    pub(super) fn index(&mut self, store: &mut dyn Store) -> Result<()> {
        let until = self.position.admitted;
        if self.position.indexed >= until {
            return Ok(());
        }
        let page = store.entries(Page { after: self.position.indexed, limit: PAGE_ROWS })?;
        self.position.indexed = page.last().map_or(until, |last| last.number.min(until));
        for entry in page.iter().filter(|entry| entry.number <= until && entry.kind == EntryKind::Unsigned) {
            self.index_entry(store, entry)?;
        }
        Ok(())
    }

    fn index_entry(&mut self, store: &mut dyn Store, entry: &JournaledMessage) -> Result<()> {
        self.lanes.admit(store, entry)?;
        let source = self.source_mut(entry.source);
        source.unindexed = source.unindexed.saturating_sub(1);
        let pending = self.initial_state(entry);
        pending.save(store, entry)?;

        // This saves a second hash of the message.
        if self.remembered == 0 {
            return Ok(());
        }
        let Some(published) = ChainEntry::recall(store, entry)? else { return Ok(()) };
        let is_flagged = entry.is_possible_duplicate || pending.is_uncovered;
        if !published.pairs_with(entry) {
            if !is_flagged {
                published.delete(store)?;
                pending.move_to(store, entry, Standing::Doubtful)?;
            }
            return Ok(());
        }
        self.recalled_at_ms = self.now_ms;
        published.delete(store)?;
        if is_flagged && !published.is_quorum {
            ChainEntry { is_doubtful: true, ..published }.save(store)?;
        }
        // The entry may have arrived after the block, so only its content can settle it.
        self.pair(store, entry, pending, &published, 0)
    }

    /// Returns the journal entry after the number `after` that is the partner of a chain entry with a content.
    pub(super) fn find(
        &self,
        store: &dyn Store,
        content: &Content,
        after: u64,
    ) -> Result<Option<(JournaledMessage, Pending)>> {
        let first = |after| Pending::first(store, &[Standing::Certain, Standing::Doubtful], content, after);
        let Some((entry, pending)) = first(after)? else { return Ok(None) };
        if pending.overtaken_at_ms.is_none() {
            return Ok(Some((entry, pending)));
        }
        // The other gateway has missed this message. Taking it would shift all further pairs by one.
        let in_order = first(self.lanes.mark(store, Lane::of(&entry))?.number.max(entry.number))?;
        Ok(in_order.or(Some((entry, pending))))
    }

    /// Pairs an entry of another gateway's batch with one of the journal, or remembers it.
    pub(super) fn reconcile(&mut self, store: &mut dyn Store, published: ChainEntry) -> Result<()> {
        let Some((entry, pending)) = self.find(store, &published.content, 0)? else {
            return self.remember(store, published);
        };
        if !published.pairs_with(&entry) {
            return self.cast_doubt(store, published);
        }
        let is_flagged = self.needs_flag(&entry, &pending, true);
        self.pair(store, &entry, pending, &published, self.current_until)?;
        if is_flagged && !published.is_quorum && !published.is_doubtful {
            return self.reconcile(store, ChainEntry { is_doubtful: true, ..published });
        }
        Ok(())
    }

    /// Settles the partner of a chain entry, or keeps it as a copy if it may be a later message. The entries up to the
    /// number `waiting_until` were waiting before the block came.
    fn pair(
        &mut self,
        store: &mut dyn Store,
        entry: &JournaledMessage,
        pending: Pending,
        published: &ChainEntry,
        waiting_until: u64,
    ) -> Result<()> {
        // A much newer partner may be the next equal message, if the other gateway has lost this one.
        let is_concurrent =
            entry.number <= waiting_until && published.time_ms <= entry.arrived_at_ms.saturating_add(TAKEOVER_MS);
        if is_concurrent || published.identifies(entry) {
            return self.settle(store, entry.number, Some(published.time_ms)).map(drop);
        }
        pending.move_to(store, entry, Standing::Paired)?;
        self.source_mut(entry.source).copies += 1;
        self.lanes.advance(store, entry, published.time_ms.max(entry.earliest_ms))
    }

    /// Flags one more journal entry that a chain entry may be a copy of, or remembers the chain entry.
    fn cast_doubt(&mut self, store: &mut dyn Store, published: ChainEntry) -> Result<()> {
        let until_ms = if published.is_doubtful { published.time_ms.saturating_add(TOLERANCE_MS) } else { u64::MAX };
        for _ in 0..PAGE_ROWS {
            let first = Pending::first(store, &[Standing::Certain], &published.content, 0)?;
            let Some((entry, pending)) = first.filter(|(entry, _)| entry.earliest_ms <= until_ms) else {
                return self.remember(store, published);
            };
            pending.move_to(store, &entry, Standing::Doubtful)?;
            // After a restore, the entries that are flagged anyway are the ones that were published.
            if published.is_restored || !self.needs_flag(&entry, &pending, true) {
                return Ok(());
            }
        }
        self.doubt(published.source, self.now_ms);
        self.remember(store, published)
    }

    /// Deletes a page of a source's copies up to the number `until`, but keeps and flags those that may have been sent
    /// before `since_ms`. Returns whether more may be left.
    pub(super) fn resolve_copies(
        &mut self,
        store: &mut dyn Store,
        source: B256,
        until: u64,
        since_ms: u64,
    ) -> Result<bool> {
        for _ in 0..PAGE_ROWS {
            let first = Pending::first_number(store, Standing::Paired, source.as_slice(), 0)?;
            let Some(number) = first.filter(|number| *number <= until) else { return Ok(false) };
            match store.entry(number)?.filter(|entry| entry.earliest_ms < since_ms) {
                Some(entry) => {
                    Pending::load(store, &entry)?.move_to(store, &entry, Standing::Doubtful)?;
                    let state = self.source_mut(source);
                    state.copies = state.copies.saturating_sub(1);
                }
                None => {
                    self.settle(store, number, None)?;
                }
            }
        }
        Ok(true)
    }

    fn remember(&mut self, store: &mut dyn Store, entry: ChainEntry) -> Result<()> {
        if self.remembered >= REMEMBERED_MAX {
            self.forget(&entry);
            return Ok(());
        }
        self.remembered += 1;
        self.position.serial += 1;
        ChainEntry { serial: self.position.serial, ..entry }.save(store)
    }

    /// Ensures that a message is flagged if it arrives although its chain entry is no longer remembered.
    fn forget(&mut self, entry: &ChainEntry) {
        let until_ms = entry.time_ms.saturating_add(TOLERANCE_MS).min(self.now_ms);
        let horizon_ms = match self.sources.len() < SOURCES_MAX || self.sources.contains_key(&entry.source) {
            true => &mut self.source_mut(entry.source).horizon_ms,
            false => &mut self.position.horizon_ms,
        };
        *horizon_ms = until_ms.max(*horizon_ms);
        self.is_changed = true;
    }

    /// Removes an entry that is on chain. Returns whether it was in the journal. `time_ms` is its time on chain, which
    /// only matters if the stream has several gateways.
    pub(super) fn settle(&mut self, store: &mut dyn Store, number: u64, time_ms: Option<u64>) -> Result<bool> {
        let Some(entry) = self.remove(store, number)? else { return Ok(false) };
        self.settled += 1;
        if let Some(time_ms) = time_ms {
            self.lanes.advance(store, &entry, time_ms)?;
        }
        Ok(true)
    }

    /// Removes an admitted entry from the journal.
    pub(super) fn remove(&mut self, store: &mut dyn Store, number: u64) -> Result<Option<JournaledMessage>> {
        let Some(entry) = store.remove(number)? else { return Ok(None) };
        let is_indexed = number <= self.position.indexed;
        let is_copy = is_indexed && Pending::delete(store, &entry)? == Some(Standing::Paired);
        self.reception.on_space(entry.source);
        let source = self.source_mut(entry.source);
        source.pending = source.pending.saturating_sub(1);
        source.unindexed = source.unindexed.saturating_sub((!is_indexed).into());
        source.copies = source.copies.saturating_sub(is_copy.into());
        if source.pending == 0 {
            source.stand_in = None;
        }
        source.unconfirmed = source.unconfirmed.saturating_sub((number <= source.tried_until).into());
        Ok(Some(entry))
    }

    /// Marks a source's pending entries up to the number `until` as unconfirmed, so that later ones can pass them.
    pub(super) fn set_aside(&mut self, store: &dyn Store, source: B256, until: u64) -> Result<()> {
        while let Some(entry) =
            next_of_source(store, source, self.tried_until(source))?.filter(|one| one.number <= until)
        {
            let state = self.source_mut(source);
            state.tried_until = entry.number;
            state.unconfirmed += 1;
        }
        Ok(())
    }

    /// Records the stream of a source. In a new stream, its unconfirmed entries get a new chance.
    pub(super) fn set_stream(&mut self, source: B256, stream: B256) {
        if self.source(source).is_some_and(|state| state.tried_in != stream.as_slice()) {
            let state = self.source_mut(source);
            state.tried_in = stream.to_vec();
            state.tried_until = 0;
            state.unconfirmed = 0;
        }
    }

    /// Deletes some of the remembered chain entries that can no longer arrive. Returns whether there were many.
    pub(super) fn clean_up(&mut self, store: &mut dyn Store) -> Result<bool> {
        self.lanes.clean_up(self.now_ms, |source| self.reception.complete_until_ms(source));
        let rows = store.rows(REMEMBERED, &[], self.expired_until.as_deref(), PAGE_ROWS)?;
        self.expired_until = rows.get(PAGE_ROWS - 1).map(|row| row.key.clone());
        // A subscription may still be starting, or be restored by its owner.
        let unsubscribed_ms = self.now_ms.checked_sub(UNSUBSCRIBED_KEPT_MS).filter(|time| *time >= self.started_at_ms);
        let mut expired = 0;
        for row in &rows {
            let remembered = ChainEntry::decode(row)?;
            let complete_until_ms = self.reception.complete_until_ms(remembered.source);
            // Only the other entries could end as a second copy without any flag.
            let kept_ms = if remembered.is_doubtful || remembered.is_quorum { ABSENT_AFTER_MS } else { REMEMBERED_MS };
            let end_ms = remembered.time_ms.saturating_add(TOLERANCE_MS + kept_ms);
            if complete_until_ms.or(unsubscribed_ms).is_some_and(|time_ms| time_ms > end_ms) {
                remembered.delete(store)?;
                self.forget(&remembered);
                expired += 1;
            }
        }
        Ok(expired > PAGE_ROWS / 2)
    }
}
