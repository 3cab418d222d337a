//! Keeps each record of an agreement in a file. Readers check the contents against the hashes on chain.
use crate::{
    bookmark::{BOOKMARK_FILE, Bookmark},
    context::Context,
    damage::{DamagedRecords, RecordKey},
    format::{CHECKSUMS, FORMAT},
    leases::{self, Fate, Lease, Purpose, RULING_SECONDS},
    problems::{LISTED_MAX, Problems},
};
use alloy_primitives::{Address, B256, keccak256};
use parking_lot::Mutex;
use pervade_agreements::{Agreement, AgreementHost, AgreementRecord, SharedRecord};
use pervade_billing::Evidence;
use pervade_contracts::{agreements::Phase, private::day_of};
use pervade_formats::checked_json;
use serde::Serialize;
use std::{
    collections::BTreeMap,
    fs::{self, DirBuilder, File},
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    io::{self, ErrorKind, Read, Seek, SeekFrom},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    sync::{OnceLock, Weak},
    time::Instant,
};

/// The directory with the leases.
pub(crate) const LEASES: &str = "leases";
/// The most bytes of drafts that have not been offered, which is enough for 40,000 shipments.
const DRAFTS_BYTES_MAX: u64 = 512 << 20;
/// The disk space of a draft besides its items: a directory, a lease and the rest of a block.
const DRAFT_OVERHEAD_BYTES: u64 = 12 << 10;
/// The file with the blocks that the invoices of ended agreements need.
pub(crate) const INVOICE_BLOCKS: &str = "invoice-blocks";
/// The number of whole UTC days after an agreement's end for which a party's node keeps its blocks.
pub(crate) const INVOICE_DAYS: u32 = 30;
/// The most expired leases that are handled at once.
const EXPIRED_LEASES_MAX: usize = 256;
/// The number of locks for writing. A write waits for the disk twice, and those of other agreements rarely wait for it.
const WRITERS: usize = 32;

/// The directory with the records, which is created with the first one.
pub struct RecordStore {
    directory: PathBuf,
    /// The version of the directory's format.
    version: u32,
    agent: Option<Address>,
    claims_secret: Option<B256>,
    retained_blocks: Option<u64>,
    /// Held while `directory` is created, so that no one writes into it before it is durable.
    creator: Mutex<()>,
    /// Each directory has one of these locks, because a file can have only one writer at a time.
    writers: [Mutex<()>; WRITERS],
    /// A copy of the stored leases. Lock it before `writers`.
    leases: Mutex<BTreeMap<B256, Lease>>,
    /// For each recent UTC day, the oldest block of the agreements that ended then. Lock it before `writers`.
    invoice_blocks: Mutex<BTreeMap<u32, u64>>,
    /// A copy of the stored bookmark. Lock it before `writers`.
    bookmark: Mutex<Option<Bookmark>>,
    /// The records that have failed a check. Lock it after `writers`.
    pub(crate) damaged: Mutex<DamagedRecords>,
    /// What the agent has last reported for clients.
    pub(crate) problems: Mutex<Problems>,
    /// The way to the peers, once the node runs.
    pub(crate) context: OnceLock<Weak<Context>>,
}

impl RecordStore {
    /// Opens the directory. `agent` and `retained_blocks` are what [`AgreementHost`] reports of the node.
    pub fn open(directory: PathBuf, agent: Option<Address>, retained_blocks: Option<u64>) -> io::Result<Self> {
        let version = FORMAT.check(&directory).map_err(io::Error::other)?;
        let leases = leases::read_all(&directory.join(LEASES))?.into();
        let invoice_blocks = read_invoice_blocks(&directory)?.unwrap_or_default().into();
        let bookmark = Mutex::new(Bookmark::read(&directory)?);
        // A write trusts the directories that exist, although a crash can have come between creating and syncing one.
        if directory.is_dir() {
            pervade_host::fs::sync_parent(&directory)?;
            File::open(&directory)?.sync_all()?;
        }
        Ok(Self {
            directory,
            version,
            agent,
            claims_secret: None,
            retained_blocks,
            creator: Mutex::default(),
            writers: Default::default(),
            leases,
            invoice_blocks,
            bookmark,
            damaged: Mutex::default(),
            problems: Mutex::default(),
            context: OnceLock::new(),
        })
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
        if read_invoice_blocks(&self.directory)?.is_none() {
            tracing::warn!(
                file = INVOICE_BLOCKS,
                days = INVOICE_DAYS,
                "replacing a damaged file of agreements; pruning pauses"
            );
            self.keep_for_invoices(first_block, time)?;
        }
        Ok(())
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    fn path(&self, offer: B256, record: AgreementRecord) -> PathBuf {
        self.directory.join(name_of((offer, record)))
    }

    /// Returns the length of a record, if it is stored and not known to be damaged.
    pub(crate) fn size(&self, offer: B256, record: AgreementRecord) -> Option<u64> {
        let metadata = fs::metadata(self.path(offer, record)).ok();
        metadata.filter(|_| !self.is_damaged(offer, record)).map(|metadata| metadata.len())
    }

    pub(crate) fn is_damaged(&self, offer: B256, record: AgreementRecord) -> bool {
        self.damaged.lock().contains((offer, record))
    }

    /// Describes the files that are known to be damaged, each with its remedy: those of one agreement, or else all.
    pub fn damage(&self, agreement: Option<u64>) -> Vec<String> {
        let keys = self.damaged.lock().list(agreement);
        keys.into_iter().filter(|key| self.directory.join(name_of(*key)).exists()).map(describe_damage).collect()
    }

    /// Returns up to `length` bytes from `offset` on.
    pub(crate) fn read(&self, offer: B256, record: AgreementRecord, offset: u64, length: u64) -> io::Result<Vec<u8>> {
        let mut file = File::open(self.path(offer, record))?;
        let mut bytes = Vec::new();
        file.seek(SeekFrom::Start(offset))?;
        file.take(length).read_to_end(&mut bytes).map(|_| bytes)
    }

    /// Returns the files with an offer's items and bills. Its logs are public, and no lease covers them.
    fn leasable_files(&self, offer: B256) -> io::Result<Vec<PathBuf>> {
        let logs = self.path(offer, AgreementRecord::Logs);
        let entries = match fs::read_dir(pervade_host::fs::parent(&logs)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let mut paths = entries.map(|entry| entry.map(|it| it.path())).collect::<io::Result<Vec<_>>>()?;
        // This also leaves out an unfinished copy of the logs.
        paths.retain(|path| !path.file_name().is_some_and(|name| name.to_string_lossy().contains("logs")));
        Ok(paths)
    }

    /// Removes the records of an offer, except for its logs.
    pub(crate) fn remove(&self, offer: B256) {
        let directory = self.directory.join(format!("{offer:x}"));
        let _writer = self.writer_of(&directory).lock();
        let removed = self.leasable_files(offer).and_then(|paths| paths.iter().try_for_each(fs::remove_file));
        let removed = removed.and_then(|()| fs::remove_dir(&directory));
        let is_expected =
            |error: &io::Error| matches!(error.kind(), ErrorKind::NotFound | ErrorKind::DirectoryNotEmpty);
        if let Some(error) = removed.err().filter(|error| !is_expected(error)) {
            tracing::warn!(%offer, %error, "failed to remove the records of an offer");
        }
    }

    fn set_lease(&self, leases: &mut BTreeMap<B256, Lease>, offer: B256, lease: Option<Lease>) -> io::Result<()> {
        let path = self.directory.join(LEASES).join(format!("{offer:x}"));
        match lease {
            _ if leases.get(&offer) == lease.as_ref() => {}
            Some(lease) => {
                self.write(&path, &checked_json::encode(&lease)?)?;
                leases.insert(offer, lease);
            }
            None => {
                leases.remove(&offer);
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }

    /// Starts or renews a lease before records are stored. It never affects those that have another purpose.
    pub(crate) fn lease(&self, offer: B256, lease: Lease) -> io::Result<()> {
        let leases = &mut *self.leases.lock();
        let applies = match leases.get(&offer) {
            Some(known) => known.purpose == lease.purpose,
            None => self.leasable_files(offer)?.is_empty(),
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
            self.write_note(BOOKMARK_FILE, &bookmark)?;
            *known = Some(bookmark);
        }
        Ok(())
    }

    /// Replaces the bookmark or the blocks for invoices, with a checksum if the format has one.
    fn write_note(&self, name: &str, note: &impl Serialize) -> io::Result<()> {
        let has_checksum = self.version >= CHECKSUMS.version;
        let bytes = if has_checksum { checked_json::encode(note)? } else { serde_json::to_vec(note)? };
        self.write(&self.directory.join(name), &bytes)
    }

    fn writer_of(&self, directory: &Path) -> &Mutex<()> {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(directory);
        &self.writers[hash as usize % WRITERS]
    }

    fn write(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let creator = self.creator.lock();
        create_directory(&self.directory)?;
        drop(creator);

        let directory = pervade_host::fs::parent(path);
        let _writer = self.writer_of(directory).lock();
        create_directory(directory)?;
        pervade_host::fs::replace_with_mode(path, bytes, 0o600)
    }
}

/// Returns the path of a record within the store.
fn name_of((offer, record): RecordKey) -> String {
    match record {
        AgreementRecord::Items => format!("{offer:x}/items"),
        AgreementRecord::Bills(root) => format!("{offer:x}/{root:x}.bills"),
        AgreementRecord::Inputs(root) => format!("{offer:x}/{root:x}.inputs"),
        AgreementRecord::Logs => format!("{offer:x}/logs"),
    }
}

fn describe_damage(key: RecordKey) -> String {
    format!(
        "agreements/{} is damaged; a party's running node replaces it from the chain or from the other party's node. \
         If that fails, stop the node, and copy the file from a backup, or else delete it",
        name_of(key)
    )
}

/// Reads the blocks for invoices, or returns `None` if their file is damaged.
pub(crate) fn read_invoice_blocks(directory: &Path) -> io::Result<Option<BTreeMap<u32, u64>>> {
    match checked_json::read(&directory.join(INVOICE_BLOCKS)) {
        Err(error) if error.kind() == ErrorKind::InvalidData => Ok(None),
        blocks => Ok(Some(blocks?.unwrap_or_default())),
    }
}

/// Creates a directory durably, unless it exists.
fn create_directory(directory: &Path) -> io::Result<()> {
    if directory.is_dir() {
        return Ok(());
    }
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    pervade_host::fs::sync_parent(directory).inspect_err(|_| drop(fs::remove_dir(directory)))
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
        self.write(&self.path(offer, record), bytes).map_err(|error| format!("failed to store {record:?}: {error}"))?;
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
        match fs::read(self.path(offer, record)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            read => read.map(Some).map_err(|error| format!("failed to read {record:?}: {error}")),
        }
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
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_draft_is_removed_only_if_it_is_known_to_have_expired_without_an_offer() {
        let directory = tempfile::tempdir().unwrap();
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
        assert_eq!(fs::read_dir(directory.path().join(LEASES)).unwrap().count(), 1);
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
        let directory = tempfile::tempdir().unwrap();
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
        assert!(crate::check_notes(directory.path()).unwrap().concat().contains("invoice-blocks is damaged"));
        open().repair_invoice_blocks(5, 101 * DAY).unwrap();
        assert_eq!([131 * DAY, 132 * DAY].map(|time| open().invoice_block(time)), [Some(5), None]);
        assert!(crate::check_notes(directory.path()).unwrap().is_empty());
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
