//! Keeps the readers of streams up to date. Agreements can add tens of thousands, and change some in every block.
use crate::decode_log;
use alloy_primitives::{B256, Bloom, BloomInput};
use alloy_sol_types::SolEvent;
use parking_lot::Mutex;
use pervade_contracts::{
    IPrivateStreams::ReaderSet,
    ISettlement::{HoldReleased, HoldSet},
    private::is_device_list,
};
use pervade_evm_ext::private::{PrivateState, Reader};
use pervade_semantics::MappingCache;
use pervade_storage::{StateView, Storage, StorageError};
use std::{
    collections::BTreeSet,
    ops::RangeInclusive,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

/// The size of the cache, which is enough for a million readers.
const CACHE_BYTES_MAX: usize = 64 << 20;

#[derive(Debug)]
struct Known {
    revision: u64,
    /// The latest block that is known to have this revision.
    block: AtomicU64,
    readers: Arc<[Reader]>,
}

/// The readers of streams. They are public. After a revision, only the devices that its events name are read again.
#[derive(Debug, Default)]
pub struct ReaderCache(Mutex<MappingCache<Arc<Known>, CACHE_BYTES_MAX>>);

impl ReaderCache {
    /// Returns the readers of a stream in a state, sorted by device. The state can be older than that of the last call.
    ///
    /// # Errors
    /// Returns an error if the state or a block cannot be read.
    pub fn get(
        &self,
        storage: &Storage,
        state: &mut PrivateState<'_, StateView>,
        stream: B256,
    ) -> Result<Arc<[Reader]>, StorageError> {
        let Some(revision) = state.stream(stream)?.map(|it| it.revision) else { return Ok(Arc::default()) };
        let block = state.block();
        let mut changed = None;
        let known = self.0.lock().get(&stream).cloned();
        if let Some(known) = &known {
            if known.revision == revision {
                known.block.fetch_max(block, Ordering::Relaxed);
                return Ok(known.readers.clone());
            }
            // Reading a header takes about as long as reading a hold.
            let other = known.block.load(Ordering::Relaxed);
            if block.abs_diff(other) <= known.readers.len() as u64 {
                changed = changed_devices(storage, stream, block.min(other) + 1..=block.max(other))?;
            }
        }
        let mut readers = match known.zip(changed) {
            Some((known, devices)) => {
                let unchanged = known.readers.iter().filter(|reader| !devices.contains(&reader.device));
                unchanged.copied().chain(state.readers_of(stream, &devices)?).collect()
            }
            None => state.readers(stream)?,
        };
        readers.sort_by_key(|reader| reader.device);
        let readers = Arc::<[Reader]>::from(readers);
        let known = Known { revision, block: block.into(), readers: readers.clone() };
        self.0.lock().insert(stream, Arc::new(known), size_of_val(&*readers));
        Ok(readers)
    }
}

/// Returns the devices whose readers these blocks may have changed. It returns `None` if the node lacks one of the
/// blocks, or if they have changed a hold on a list.
fn changed_devices(
    storage: &Storage,
    stream: B256,
    blocks: RangeInclusive<u64>,
) -> Result<Option<BTreeSet<B256>>, StorageError> {
    let events = [ReaderSet::SIGNATURE_HASH, HoldSet::SIGNATURE_HASH, HoldReleased::SIGNATURE_HASH];
    let bits = |topic: B256| Bloom::from(BloomInput::Raw(topic.as_slice()));
    let events = events.map(|event| bits(event) | bits(stream));
    let mut devices = BTreeSet::new();
    if *blocks.start() < storage.first_block() {
        return Ok(None);
    }
    for number in blocks {
        let Some(header) = storage.header(number)? else { return Ok(None) };
        if events.iter().any(|event| header.logs_bloom.contains(event)) {
            let Some(receipts) = storage.receipts(number)? else { return Ok(None) };
            for log in receipts.iter().flat_map(|it| &it.logs).filter(|log| log.topics().get(1) == Some(&stream)) {
                devices.extend(decode_log::<ReaderSet>(log).map(|event| event.device));
                devices.extend(decode_log::<HoldSet>(log).map(|event| event.device));
                devices.extend(decode_log::<HoldReleased>(log).map(|event| event.device));
            }
        }
    }
    Ok(Some(devices).filter(|all| !all.iter().copied().any(is_device_list)))
}
