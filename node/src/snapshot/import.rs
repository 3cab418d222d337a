//! Beginning a data directory with a snapshot.
use super::{
    ContentRecord, NextRecord, Progress, RecordKind, SnapshotReader, SnapshotSummary,
    proof::{BlockRecord, ChangeRecord, HeadWalk},
};
use crate::{
    NodeError,
    datadir::DataDir,
    ledger::{Importer, Ledger, Trust},
    shutdown::Shutdown,
};
use alloy_primitives::B256;
use alloy_rlp::Decodable;
use pervade_chainspec::ChainSpec;
use pervade_consensus::{Secp256k1Verifier, Verifier};
use pervade_storage::{
    KeptContent, Restore, SnapshotHead, StateItem, StatePart, Storage, StorageError, StorageOptions,
};
use std::{io::Read, path::Path, sync::Arc};

/// Where a snapshot is put.
#[derive(Debug, Clone, Copy)]
pub struct Destination<'a> {
    /// The data directory: empty, or with what an earlier import of the same snapshot has left.
    pub datadir: &'a DataDir,
    /// The genesis file; `None`: the one that the directory remembers.
    pub chain: Option<&'a Path>,
    /// How its database is kept.
    pub options: &'a StorageOptions,
}

/// What an import writes to: a [`Destination`], or the disk of a simulated node.
pub trait ImportTarget {
    /// Begins or resumes the state after a block.
    ///
    /// # Errors
    /// As [`Restore::open`].
    fn restore(&self, block_hash: B256, state_root: B256) -> Result<Restore, NodeError>;

    /// Opens the chain, once its state is whole.
    ///
    /// # Errors
    /// As [`Storage::open`].
    fn open(&self) -> Result<(Arc<ChainSpec>, Storage), NodeError>;

    /// Checks the signatures of certificates.
    fn verifier(&self) -> Arc<dyn Verifier>;
}

impl ImportTarget for Destination<'_> {
    fn restore(&self, block_hash: B256, state_root: B256) -> Result<Restore, NodeError> {
        self.datadir.restore(self.options, block_hash, state_root)
    }

    fn open(&self) -> Result<(Arc<ChainSpec>, Storage), NodeError> {
        self.datadir.open_chain(self.chain, self.options.clone())
    }

    fn verifier(&self) -> Arc<dyn Verifier> {
        Arc::new(Secp256k1Verifier::default())
    }
}

/// Whether a directory can have begun with a block: `first` is its first whole block, `found` the hash that it has for this one. With
/// `--history.chain`, the blocks that came after it have let it go.
fn may_have_begun((number, hash): (u64, B256), first: u64, found: Option<B256>) -> bool {
    match found {
        Some(found) => found == hash && first >= number,
        None => first > number,
    }
}

/// Fills an empty data directory from a snapshot, or goes on with the same one. `None`: the shutdown began before the end.
///
/// # Errors
/// The snapshot is of another chain, damaged, cut, or not proved, with the record at fault; the directory is not empty, or
/// cannot be written.
pub fn import(
    spec: &ChainSpec,
    destination: impl ImportTarget,
    mut reader: SnapshotReader<impl Read>,
    shutdown: &Shutdown,
) -> Result<Option<SnapshotSummary>, NodeError> {
    let head = walk_to_head(HeadWalk::begin(spec)?.with_verifier(destination.verifier()), &mut reader)?;
    let block = &head.block.block;
    let mut summary = SnapshotSummary::begin(block.number(), block.hash);
    let mut progress = Progress::begin("importing");
    let (restore, begun) = match destination.restore(block.hash, block.header().state_root) {
        Err(not_empty @ NodeError::Storage(StorageError::NotEmpty { .. })) => {
            let (spec, storage) = destination.open()?;
            let found = storage.block_hash(block.number())?;
            if !may_have_begun((block.number(), block.hash), storage.first_block(), found) {
                return Err(not_empty);
            }
            (None, Some((spec, storage)))
        }
        restore => (Some(restore?), None),
    };

    let mut record = reader.read()?;
    while record.0.is_of_state() {
        if shutdown.has_begun() {
            return Ok(None);
        }
        let item = decode(&record).map_err(|error| reader.refuse(error))?;
        if let Some(restore) = &restore {
            put(restore, &item).map_err(|error| reader.refuse(error))?;
        }
        if let StateItem::Part(part) = &item {
            summary.count(part);
        }
        progress.is_at(&summary);
        record = reader.read()?;
    }
    if let Some(restore) = restore {
        restore.finish(spec, &head).map_err(|error| reader.refuse(error))?;
    }
    // As a node opens it, which also remembers the genesis file.
    let (spec, storage) = begun.map_or_else(|| destination.open(), Ok)?;
    let ledger = Ledger::open(spec, storage)?;
    let added = add_blocks(&ledger, destination.verifier(), record, &mut reader, shutdown, |block_number, hash| {
        (summary.head, summary.head_hash) = (block_number, hash);
        progress.is_at(&summary);
    });
    // Whatever ended it, the blocks that were added stay.
    let synced = ledger.sync();
    let is_whole = added?;
    synced?;
    Ok(is_whole.then_some(summary))
}

/// The block that the validators decided, followed from the genesis.
pub(super) fn read_head(spec: &ChainSpec, reader: &mut SnapshotReader<impl Read>) -> Result<SnapshotHead, NodeError> {
    walk_to_head(HeadWalk::begin(spec)?, reader)
}

fn walk_to_head(mut walk: HeadWalk<'_>, reader: &mut SnapshotReader<impl Read>) -> Result<SnapshotHead, NodeError> {
    loop {
        let (kind, content) = reader.read()?;
        match kind {
            RecordKind::Change => walk.change(reader.decode::<ChangeRecord>(&content)?)?,
            RecordKind::Block => {
                let head = walk.finish(reader.decode::<BlockRecord>(&content)?)?;
                if head.block.block.number() != reader.file.number {
                    return Err(reader.malformed("it is another block than the header of the file names"));
                }
                return Ok(head);
            }
            _ => return Err(reader.malformed("the block of the snapshot is missing")),
        }
    }
}

/// Reads a record of the state; nothing is proved yet.
pub(super) fn decode((kind, content): &(RecordKind, Vec<u8>)) -> Result<StateItem, StorageError> {
    let malformed = |error: alloy_rlp::Error| StorageError::Unproved { reason: format!("RLP: {error}") };
    match kind {
        RecordKind::Part => Ok(StateItem::Part(StatePart::decode(content)?)),
        RecordKind::Code => Ok(StateItem::Code(Vec::decode(&mut &content[..]).map_err(malformed)?)),
        _ => {
            let records = Vec::<ContentRecord>::decode(&mut &content[..]).map_err(malformed)?;
            Ok(StateItem::Content(records.into_iter().map(KeptContent::from).collect()))
        }
    }
}

/// Adds what a record has; answers whether something of it was missing.
pub(super) fn put(restore: &Restore, item: &StateItem) -> Result<bool, StorageError> {
    match item {
        StateItem::Part(part) => restore.put(part),
        StateItem::Code(codes) => restore.put_code(codes).map(|()| true),
        StateItem::Content(contents) => restore.put_content(contents),
    }
}

/// Executes the blocks after the state that are not there yet, from `record` on. `false`: the shutdown began.
fn add_blocks(
    ledger: &Ledger,
    verifier: Arc<dyn Verifier>,
    mut record: (RecordKind, Vec<u8>),
    reader: &mut SnapshotReader<impl Read>,
    shutdown: &Shutdown,
    mut each: impl FnMut(u64, B256),
) -> Result<bool, NodeError> {
    let mut importer = Importer::new(ledger.clone(), Trust::Validators).with_verifier(verifier);
    loop {
        match record.0 {
            RecordKind::End => return Ok(true),
            _ if shutdown.has_begun() => return Ok(false),
            RecordKind::Next => {}
            _ => return Err(reader.malformed("it does not belong behind the state")),
        }
        let NextRecord { certificate, block } = reader.decode(&record.1)?;
        let block = Arc::new(Ledger::recover(block, &|_| None)?);
        if block.number() > ledger.head().number() {
            importer.take(block.clone(), Some(&certificate))?;
        }
        each(block.number(), block.hash);
        record = reader.read()?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_import_goes_on_in_a_directory_that_has_let_its_first_block_go() {
        let (hash, other) = (B256::repeat_byte(1), B256::repeat_byte(2));
        let is_taken = |first, found| may_have_begun((300, hash), first, found);
        assert!(is_taken(300, Some(hash)));
        assert!(is_taken(301, Some(hash)), "its header stays if it changed the validators");
        assert!(is_taken(301, None));
        assert!(!is_taken(300, Some(other)), "another chain");
        assert!(!is_taken(299, Some(hash)), "it began with another block");
        assert!(!is_taken(0, Some(hash)), "it began with the genesis");
        assert!(!is_taken(0, None), "it has not come so far");
    }
}
