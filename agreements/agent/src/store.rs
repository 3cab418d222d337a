//! Keeps the records of agreements and their leases. Readers check the contents against the hashes on chain.
use crate::{
    bookmark::Bookmark,
    context::Context,
    damage::{DamagedRecords, RecordKey},
    format::{BOOKMARK, FORMAT, INVOICE_BLOCKS, is_migrated, lease_name, name_of, secrecy},
    leases::{self, Fate, Lease, Purpose, RULING_SECONDS},
    note::read_note,
    problems::{LISTED_MAX, Problems},
};
use alloy_primitives::{Address, B256, keccak256};
use parking_lot::Mutex;
use pervade_agreements::{Agreement, AgreementHost, AgreementRecord, SharedRecord};
use pervade_billing::Evidence;
use pervade_contracts::{agreements::Phase, private::day_of};
use pervade_formats::checked_json;
use pervade_records::{PACK_FILE, Records, Secrecy};
use pervade_storage::Storage;
use serde::Serialize;
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::{OnceLock, Weak},
    time::Instant,
};

/// The most bytes of drafts that have not been offered, which is enough for 40,000 shipments.
const DRAFTS_BYTES_MAX: u64 = 512 << 20;
/// The disk space of a draft besides its items: a directory, a lease and the rest of a block.
const DRAFT_OVERHEAD_BYTES: u64 = 12 << 10;
/// The number of whole UTC days after an agreement's end for which a party's node keeps its blocks.
pub(crate) const INVOICE_DAYS: u32 = 30;
/// The most expired leases that are handled at once.
const EXPIRED_LEASES_MAX: usize = 256;

/// For each recent UTC day, the oldest block of the agreements that ended then.
pub(crate) type InvoiceBlocks = BTreeMap<u32, u64>;

/// The records of a node's agreements.
pub struct RecordStore {
    pub(crate) records: Records,
    /// Whether the store still has the format that release 0.4.0 reads.
    pub(crate) has_first_format: bool,
    agent: Option<Address>,
    claims_secret: Option<B256>,
    retained_blocks: Option<u64>,
    /// A copy of the stored leases.
    leases: Mutex<BTreeMap<B256, Lease>>,
    /// A copy of the stored blocks.
    invoice_blocks: Mutex<InvoiceBlocks>,
    /// A copy of the stored bookmark.
    bookmark: Mutex<Option<Bookmark>>,
    /// The records that have failed a check.
    pub(crate) damaged: Mutex<DamagedRecords>,
    /// What the agent has last reported for clients.
    pub(crate) problems: Mutex<Problems>,
    /// The way to the peers, once the node runs.
    pub(crate) context: OnceLock<Weak<Context>>,
    /// It is dropped after `records`.
    _chain: Option<Storage>,
}

impl RecordStore {
    /// Opens the directory for one writer, and repairs what it can. `agent` and `retained_blocks` are what
    /// [`AgreementHost`] reports of the node.
    pub fn open(directory: PathBuf, agent: Option<Address>, retained_blocks: Option<u64>) -> io::Result<Self> {
        let has_first_format = !is_migrated(&directory)?;
        let records = if has_first_format { Records::in_files(&directory)? } else { Records::open(&directory)? };

        // Without its lease, an offer keeps its records. Without the bookmark, the agent examines all agreements.
        let discard = |name: &str| {
            tracing::warn!(file = name, "discarding a damaged file of agreements");
            records.remove(name, Secrecy::Public)
        };
        let mut leases = BTreeMap::new();
        for (offer, lease) in leases::read_all(&records)? {
            match lease {
                Some(lease) => _ = leases.insert(offer, lease),
                None => discard(&lease_name(offer))?,
            }
        }
        let bookmark = read_note::<Bookmark>(&records, BOOKMARK)?;
        if bookmark.is_damaged() {
            discard(BOOKMARK)?;
        }

        Ok(Self {
            has_first_format,
            agent,
            retained_blocks,
            leases: Mutex::new(leases),
            invoice_blocks: Mutex::new(read_note(&records, INVOICE_BLOCKS)?.intact().unwrap_or_default()),
            bookmark: Mutex::new(bookmark.intact()),
            ..Self::of(records)
        })
    }

    /// Opens the directory only for reading the records of offers. The node may be running.
    pub fn read_only(directory: &Path) -> io::Result<Self> {
        FORMAT.check(directory).map_err(io::Error::other)?;
        Records::read_only(directory).map(Self::of)
    }

    fn of(records: Records) -> Self {
        Self {
            records,
            has_first_format: false,
            agent: None,
            claims_secret: None,
            retained_blocks: None,
            leases: Mutex::default(),
            invoice_blocks: Mutex::default(),
            bookmark: Mutex::default(),
            damaged: Mutex::default(),
            problems: Mutex::default(),
            context: OnceLock::new(),
            _chain: None,
        }
    }

    /// Returns the records, in which the node keeps some of its own, unless release 0.4.0 can still read this store.
    pub fn database(&self) -> Option<&Records> {
        (!self.has_first_format).then_some(&self.records)
    }

    /// Keeps the chain's database open until this store is closed. A node that stops waits only for that database.
    #[must_use]
    pub fn closing_before(mut self, chain: &Storage) -> Self {
        self._chain = Some(chain.clone());
        self
    }

    /// Derives [`AgreementHost::claims_secret`] from the agent's private key, which is not kept.
    #[must_use]
    pub fn with_agent_key(mut self, key: Option<B256>) -> Self {
        self.claims_secret = key.map(|key| keccak256([b"pervade.claims".as_slice(), key.as_slice()].concat()));
        self
    }

    /// Replaces a damaged list of the blocks for invoices. Any agreement may just have ended at the Unix second `time`, so
    /// the new list keeps everything from the node's `first_block` on.
    ///
    /// # Errors
    /// Returns an error if the list cannot be read or written.
    pub fn repair_invoice_blocks(&self, first_block: u64, time: u64) -> io::Result<()> {
        if read_note::<InvoiceBlocks>(&self.records, INVOICE_BLOCKS)?.is_damaged() {
            tracing::warn!(
                file = INVOICE_BLOCKS,
                days = INVOICE_DAYS,
                "replacing a damaged file of agreements; pruning pauses"
            );
            self.keep_for_invoices(first_block, time)?;
        }
        Ok(())
    }

    /// Returns the length of a record, if it is stored and not known to be damaged.
    pub(crate) fn size(&self, offer: B256, record: AgreementRecord) -> Option<u64> {
        self.records.length(&name_of((offer, record))).ok()?.filter(|_| !self.is_damaged(offer, record))
    }

    pub(crate) fn is_damaged(&self, offer: B256, record: AgreementRecord) -> bool {
        self.damaged.lock().contains((offer, record))
    }

    /// Describes the files that are known to be damaged, each with its remedy: those of one agreement, or else all.
    pub fn damage(&self, agreement: Option<u64>) -> Vec<String> {
        let keys = self.damaged.lock().list(agreement);
        let is_removed = |key: RecordKey| matches!(self.records.length(&name_of(key)), Ok(None));
        keys.into_iter().filter(|key| !is_removed(*key)).map(describe_damage).collect()
    }

    /// Returns up to `length` bytes from `offset` on, if the record can be read.
    pub(crate) fn read(&self, offer: B256, record: AgreementRecord, offset: u64, length: u64) -> Option<Vec<u8>> {
        self.records.read(&name_of((offer, record)), offset, length).ok()?
    }

    /// Returns the names of an offer's items and bills. Its logs are public, and no lease covers them.
    fn leasable_names(&self, offer: B256) -> io::Result<Vec<String>> {
        let names = self.records.list(&format!("{offer:x}"))?.into_iter();
        // This also leaves out an unfinished copy of the logs.
        Ok(names.filter(|name| !name.contains("logs")).map(|name| format!("{offer:x}/{name}")).collect())
    }

    /// Removes the records of an offer, except for its logs.
    pub(crate) fn remove(&self, offer: B256) {
        if let Err(error) = self.try_remove(offer) {
            tracing::warn!(%offer, %error, "failed to remove the records of an offer");
        }
    }

    fn try_remove(&self, offer: B256) -> io::Result<()> {
        self.leasable_names(offer)?.iter().try_for_each(|name| self.records.remove(name, Secrecy::Private))?;
        self.records.remove_directory(&format!("{offer:x}"));
        Ok(())
    }

    /// Removes the items and bills of all of an agreement's offers, and their bytes from the database's file.
    ///
    /// # Errors
    /// Returns an error if the store cannot be written.
    pub fn delete(&self, agreement: &Agreement) -> io::Result<()> {
        let versions = agreement.versions.iter().map(|it| it.hash);
        versions.chain(agreement.pending.iter().map(|it| it.hash)).try_for_each(|offer| self.try_remove(offer))?;
        self.records.rewrite().map(drop)
    }

    fn set_lease(&self, leases: &mut BTreeMap<B256, Lease>, offer: B256, lease: Option<Lease>) -> io::Result<()> {
        match lease {
            _ if leases.get(&offer) == lease.as_ref() => {}
            Some(lease) => {
                self.records.put(&lease_name(offer), &checked_json::encode(&lease)?, Secrecy::Public)?;
                leases.insert(offer, lease);
            }
            None => {
                self.records.remove(&lease_name(offer), Secrecy::Public)?;
                leases.remove(&offer);
            }
        }
        Ok(())
    }

    /// Starts or renews a lease before records are stored. It never affects those that have another purpose.
    pub(crate) fn lease(&self, offer: B256, lease: Lease) -> io::Result<()> {
        let leases = &mut *self.leases.lock();
        let applies = match leases.get(&offer) {
            Some(known) => known.purpose == lease.purpose,
            None => self.leasable_names(offer)?.is_empty(),
        };
        if applies { self.set_lease(leases, offer, Some(lease)) } else { Ok(()) }
    }

    /// Keeps the records of an offer without a time limit.
    pub(crate) fn keep(&self, offer: B256) -> io::Result<()> {
        self.set_lease(&mut self.leases.lock(), offer, None)
    }

    /// Removes what the node has fetched of an agreement's amendments that are neither in force nor pending. Otherwise a
    /// party could fill the disk with proposals.
    pub(crate) fn drop_proposals(&self, agreement: u64, is_current: impl Fn(B256) -> bool) -> io::Result<()> {
        let leases = &mut *self.leases.lock();
        let fetched = leases.iter().filter(|(_, lease)| lease.amends == Some(agreement) && lease.draft_bytes() == 0);
        for offer in Vec::from_iter(fetched.map(|(offer, _)| *offer).filter(|offer| !is_current(*offer))) {
            self.remove(offer);
            self.set_lease(leases, offer, None)?;
        }
        Ok(())
    }

    /// Acts on the leases that have expired by the block time `time`.
    pub(crate) fn expire(&self, time: u64, phase_of: impl Fn(B256, Lease) -> io::Result<Phase>) -> io::Result<()> {
        let leases = &mut *self.leases.lock();
        let expired = leases.iter().filter(|(_, lease)| lease.expiry < time).map(|(offer, lease)| (*offer, *lease));
        let expired: Vec<_> = expired.take(EXPIRED_LEASES_MAX).collect();
        for (offer, lease) in expired {
            let next = match lease.fate(phase_of(offer, lease)?) {
                Fate::Keep => None,
                Fate::Renew => Some(Lease { expiry: time + RULING_SECONDS, ..lease }),
                Fate::Remove => {
                    self.remove(offer);
                    None
                }
            };
            self.set_lease(leases, offer, next)?;
        }
        Ok(())
    }

    /// Notes that an agreement whose evidence starts in `block` has ended by the Unix second `time`.
    pub(crate) fn keep_for_invoices(&self, block: u64, time: u64) -> io::Result<()> {
        let mut known = self.invoice_blocks.lock();
        let today = day_of(time);
        if known.get(&today).is_none_or(|oldest| block < *oldest) {
            let mut blocks = known.clone().split_off(&today.saturating_sub(INVOICE_DAYS));
            blocks.insert(today, block);
            self.write_note(INVOICE_BLOCKS, &blocks)?;
            *known = blocks;
        }
        Ok(())
    }

    /// Returns the oldest block that ended agreements still need at the Unix second `time`.
    pub(crate) fn invoice_block(&self, time: u64) -> Option<u64> {
        self.invoice_blocks.lock().range(day_of(time).saturating_sub(INVOICE_DAYS)..).map(|(_, block)| *block).min()
    }

    /// Calls [`Bookmark::is_unfinished`], or returns `None` if there is no bookmark yet.
    pub(crate) fn is_unfinished(
        &self,
        id: u64,
        proposed_block: u64,
        member: Option<u32>,
        clients: &[Address],
    ) -> Option<bool> {
        self.bookmark.lock().as_ref()?.is_unfinished(id, proposed_block, member, clients)
    }

    /// Calls [`Bookmark::block_of_lost_member`], or returns `None` if there is no bookmark yet.
    pub(crate) fn block_of_lost_member(&self, member: Option<u32>) -> Option<u64> {
        self.bookmark.lock().as_ref()?.block_of_lost_member(member)
    }

    pub(crate) fn set_bookmark(&self, bookmark: Bookmark) -> io::Result<()> {
        let mut known = self.bookmark.lock();
        if known.as_ref() != Some(&bookmark) {
            self.write_note(BOOKMARK, &bookmark)?;
            *known = Some(bookmark);
        }
        Ok(())
    }

    /// Replaces the bookmark or the blocks for invoices. Either can be a file, but release 0.4.0 refuses their checksum.
    fn write_note(&self, name: &str, note: &impl Serialize) -> io::Result<()> {
        let bytes = if self.has_first_format { serde_json::to_vec(note)? } else { checked_json::encode(note)? };
        self.records.put(name, &bytes, Secrecy::Public)
    }
}

fn describe_damage(key: RecordKey) -> String {
    format!(
        "agreements/{} is damaged; a party's running node replaces it from the chain or from the other party's node. \
         If that fails, stop the node, and delete the file. Then copy it from a backup, or else agreements/{PACK_FILE}",
        name_of(key)
    )
}

impl AgreementHost for RecordStore {
    fn agent(&self) -> Option<Address> {
        self.agent
    }

    fn claims_secret(&self) -> Option<B256> {
        self.claims_secret
    }

    fn retained_blocks(&self) -> Option<u64> {
        self.retained_blocks
    }

    fn problems(&self, agreement: Option<u64>) -> Vec<String> {
        let mut problems = self.damage(agreement);
        problems.truncate(LISTED_MAX);
        problems.extend(self.problems.lock().list(agreement));
        problems
    }

    fn put_draft(&self, offer: B256, amends: Option<u64>, expiry: u64, items: &[u8]) -> Result<(), String> {
        let mut leases = self.leases.lock();
        let bytes = items.len() as u64 + DRAFT_OVERHEAD_BYTES;
        if leases.values().map(Lease::draft_bytes).sum::<u64>() + bytes > DRAFTS_BYTES_MAX {
            let most = DRAFTS_BYTES_MAX >> 20;
            return Err(format!("this node keeps at most {most} MiB of drafts; offer some, or wait until they expire"));
        }
        let lease = Some(Lease { purpose: Purpose::Draft(bytes), expiry, amends });
        self.set_lease(&mut leases, offer, lease).map_err(|error| format!("failed to store a draft: {error}"))?;
        drop(leases);
        self.put(offer, AgreementRecord::Items, items)
    }

    fn put(&self, offer: B256, record: AgreementRecord, bytes: &[u8]) -> Result<(), String> {
        let stored = self.records.put(&name_of((offer, record)), bytes, secrecy(record));
        stored.map_err(|error| format!("failed to store {record:?}: {error}"))?;
        if self.damaged.lock().remove((offer, record)) {
            tracing::info!(file = %name_of((offer, record)), "replaced a damaged file of agreements");
        }
        Ok(())
    }

    fn report_damage(&self, agreement: u64, offer: B256, record: AgreementRecord) -> String {
        let key = (offer, record);
        if self.damaged.lock().insert(agreement, key, Instant::now()) {
            metrics::counter!("pervade_corrupt_reads_total", "store" => "agreements").increment(1);
            tracing::warn!(agreement, file = %name_of(key), "a file of agreements is damaged");
        }
        describe_damage(key)
    }

    fn get(&self, offer: B256, record: AgreementRecord) -> Result<Option<Vec<u8>>, String> {
        self.records.get(&name_of((offer, record))).map_err(|error| format!("failed to read {record:?}: {error}"))
    }

    fn fetch_evidence(
        &self,
        agreement: &Agreement,
        record: SharedRecord,
        check: &dyn Fn(&[u8]) -> Option<Evidence>,
    ) -> Option<Evidence> {
        self.context.get()?.upgrade()?.fetch_evidence(agreement, record, check)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, os::unix::fs::PermissionsExt};

    /// Returns an empty store with the newest format.
    fn migrated() -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        FORMAT.migrate(directory.path(), u16::MAX).unwrap();
        directory
    }

    #[test]
    fn a_draft_is_removed_only_if_it_is_known_to_have_expired_without_an_offer() {
        let directory = migrated();
        let store = RecordStore::open(directory.path().into(), None, None).unwrap();
        let offers = [1, 2, 3].map(B256::repeat_byte);
        for (offer, expiry) in offers.into_iter().zip([99, 99, 100]) {
            store.put_draft(offer, None, expiry, b"items").unwrap();
        }
        let stored = || offers.map(|offer| store.size(offer, AgreementRecord::Items).is_some());
        store.expire(100, |_, _| Err(io::Error::other("no state"))).unwrap_err();
        assert_eq!(stored(), [true; 3]);
        store.expire(100, |offer, _| Ok(if offer == offers[0] { Phase::Offered } else { Phase::None })).unwrap();
        assert_eq!(stored(), [true, false, true]);
        assert_eq!(leases::read_all(&store.records).unwrap().len(), 1);
    }

    #[test]
    fn a_replaced_proposal_loses_its_fetched_items_at_once() {
        let directory = tempfile::tempdir().unwrap();
        let open = || RecordStore::open(directory.path().into(), None, None).unwrap();
        let offers = [1, 2, 3, 4].map(B256::repeat_byte);
        let [replaced, pending, of_another_agreement, draft] = offers;
        for (offer, agreement) in [(replaced, 7), (pending, 7), (of_another_agreement, 8)] {
            open().lease(offer, Lease { purpose: Purpose::Review, expiry: 9, amends: Some(agreement) }).unwrap();
            open().put(offer, AgreementRecord::Items, b"items").unwrap();
        }
        open().put_draft(draft, Some(7), 9, b"items").unwrap();
        open().drop_proposals(7, |offer| offer == pending).unwrap();
        assert_eq!(offers.map(|offer| open().size(offer, AgreementRecord::Items).is_some()), [false, true, true, true]);
        assert_eq!(open().leases.lock().len(), 3);
    }

    #[test]
    fn a_referee_keeps_the_logs_but_not_the_items_that_it_has_fetched_later() {
        let directory = migrated();
        let store = RecordStore::open(directory.path().into(), None, None).unwrap();
        let offer = B256::ZERO;
        store.put(offer, AgreementRecord::Logs, b"logs").unwrap();
        store.lease(offer, Lease { purpose: Purpose::Ruling, expiry: 9, amends: None }).unwrap();
        store.put(offer, AgreementRecord::Items, b"items").unwrap();
        store.expire(10, |_, _| Ok(Phase::Ended)).unwrap();
        assert_eq!([AgreementRecord::Logs, AgreementRecord::Items].map(|it| store.size(offer, it)), [Some(4), None]);
    }

    #[test]
    fn an_ended_agreement_keeps_its_blocks_for_30_days_across_restarts() {
        const DAY: u64 = 86_400;
        let directory = tempfile::tempdir().unwrap();
        let open = || RecordStore::open(directory.path().to_owned(), None, None).unwrap();
        assert_eq!(open().invoice_block(0), None);
        for (block, day) in [(8, 100), (7, 100), (9, 100), (20, 130)] {
            open().keep_for_invoices(block, day * DAY).unwrap();
        }
        let blocks = [131 * DAY - 1, 131 * DAY, 161 * DAY].map(|time| open().invoice_block(time));
        assert_eq!(blocks, [Some(7), Some(20), None]);
    }

    #[test]
    fn a_damaged_list_of_blocks_for_invoices_is_replaced_by_one_that_keeps_all_blocks() {
        const DAY: u64 = 86_400;
        let directory = tempfile::tempdir().unwrap();
        let open = || RecordStore::open(directory.path().to_owned(), None, None).unwrap();
        open().keep_for_invoices(8, 100 * DAY).unwrap();
        open().repair_invoice_blocks(5, 101 * DAY).unwrap();
        assert_eq!(open().invoice_block(101 * DAY), Some(8));

        fs::write(directory.path().join(INVOICE_BLOCKS), "{").unwrap();
        assert!(crate::check_without_chain(directory.path()).unwrap().concat().contains("invoice-blocks is damaged"));
        open().repair_invoice_blocks(5, 101 * DAY).unwrap();
        assert_eq!([131 * DAY, 132 * DAY].map(|time| open().invoice_block(time)), [Some(5), None]);
        assert!(crate::check_without_chain(directory.path()).unwrap().is_empty());
    }

    #[test]
    fn records_belong_to_one_offer_and_only_the_nodes_user_can_read_them() {
        let directory = tempfile::tempdir().unwrap();
        let open = || RecordStore::open(directory.path().join("agreements"), None, None).unwrap();
        let offer = B256::repeat_byte(0xaa);
        let root = B256::repeat_byte(0xbb);
        let bills = AgreementRecord::Bills(root);
        open().put(offer, bills, b"bills").unwrap();
        let path = directory.path().join(format!("agreements/{}/{}.bills", "aa".repeat(32), "bb".repeat(32)));
        assert_eq!(fs::metadata(path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(open().get(offer, bills).unwrap().unwrap(), b"bills");
        assert_eq!(open().read(offer, bills, 1, 3).unwrap(), b"ill");
        assert_eq!([open().get(root, bills), open().get(offer, AgreementRecord::Inputs(root))], [Ok(None), Ok(None)]);
        open().remove(offer);
        assert_eq!(open().size(offer, bills), None);
    }

    #[test]
    fn writers_of_the_same_record_take_turns() {
        let directory = tempfile::tempdir().unwrap();
        let store = &RecordStore::open(directory.path().join("agreements"), None, None).unwrap();
        let offers = [1, 2].map(B256::repeat_byte);
        std::thread::scope(|scope| {
            for offer in offers.repeat(4) {
                scope.spawn(move || store.put(offer, AgreementRecord::Logs, b"logs").unwrap());
            }
        });
        assert_eq!(offers.map(|offer| store.size(offer, AgreementRecord::Logs)), [Some(4); 2]);
    }

    #[test]
    fn drafts_share_a_limit_across_restarts_until_they_are_offered() {
        let directory = tempfile::tempdir().unwrap();
        let [large, small, next] = [1, 2, 3].map(B256::repeat_byte);
        let open = || RecordStore::open(directory.path().into(), None, None).unwrap();
        let purpose = Purpose::Draft(DRAFTS_BYTES_MAX - DRAFT_OVERHEAD_BYTES - 5);
        open().lease(large, Lease { purpose, expiry: 9, amends: None }).unwrap();
        assert!(open().put_draft(small, None, 9, b"123456").unwrap_err().contains("512 MiB"));
        open().put_draft(small, None, 9, b"12345").unwrap();
        open().put_draft(next, None, 9, b"").unwrap_err();
        open().keep(small).unwrap();
        open().put_draft(next, None, 9, b"12345").unwrap();
    }

    #[test]
    fn records_of_other_members_go_even_if_the_node_has_missed_the_end() {
        use {
            Phase::{Active, Canceled, Ended},
            Purpose::{Review, Ruling},
        };
        for (purpose, was_stored, phases, sizes) in [
            (Review, false, [Canceled, Canceled], [0, 0]),
            (Review, false, [Active, Ended], [5, 5]),
            (Ruling, false, [Active, Ended], [5, 0]),
            (Ruling, true, [Ended, Ended], [5, 5]),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let offer = B256::ZERO;
            let mut time = 0;
            let open = || RecordStore::open(directory.path().into(), None, None).unwrap();
            let put = || open().put(offer, AgreementRecord::Items, b"items").unwrap();
            was_stored.then(put);
            open().lease(offer, Lease { purpose, expiry: RULING_SECONDS, amends: None }).unwrap();
            put();
            let found = phases.map(|phase| {
                time += RULING_SECONDS + 1;
                open().expire(time, |_, _| Ok(phase)).unwrap();
                open().size(offer, AgreementRecord::Items).unwrap_or_default()
            });
            assert_eq!((found, open().leases.lock().len()), (sizes, 0), "{purpose:?}");
        }
    }
}
