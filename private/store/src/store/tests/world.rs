//! Drives a store with random operations, next to a model of what it must hold.
use super::{faults::Fault, *};
use pervade_contracts::private as hashes;
use rand::{Rng, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use std::collections::{BTreeMap, BTreeSet};

const DEVICES: usize = 7;
const DAYS: u64 = 3;

#[derive(Debug, Clone, Copy)]
pub enum Operation {
    /// Another node stages a batch, and it is committed.
    CommitElsewhere,
    /// The store stages a batch and a rival, and the batch is committed.
    CommitHere,
    ImportWhole,
    ImportDevices,
    EraseDevice,
    EraseStream,
    Reopen,
}

#[derive(Clone, Default)]
struct Model {
    /// Every committed message. Its payload is unique.
    messages: Vec<StoredMessage>,
    commitments: Vec<Commitment>,
    whole: BTreeSet<u64>,
    scoped: BTreeMap<u64, BTreeSet<B256>>,
    tombstones: Vec<Tombstone>,
}

impl Model {
    /// Returns whether a tombstone covers a device, or with `None` the whole stream.
    fn is_erased(&self, batch: u64, device: Option<B256>) -> bool {
        let day = (self.commitments[batch as usize - 1].header.last_ms / DAY_MS) as u32;
        self.tombstones.iter().any(|tombstone| {
            batch < tombstone.before_batch
                && (tombstone.first_day..=tombstone.last_day).contains(&day)
                && (tombstone.device.is_none() || tombstone.device == device)
        })
    }

    fn has_any(&self, batch: u64) -> bool {
        self.whole.contains(&batch) || self.scoped.contains_key(&batch)
    }

    fn has_whole(&self, batch: u64) -> bool {
        self.whole.contains(&batch) || (self.has_any(batch) && self.is_erased(batch, None))
    }

    fn has(&self, batch: u64, device: B256) -> bool {
        self.has_whole(batch) || self.scoped.get(&batch).is_some_and(|devices| devices.contains(&device))
    }

    fn is_visible(&self, Position { batch, device, .. }: Position) -> bool {
        self.has(batch, device) && !self.is_erased(batch, Some(device))
    }

    fn visible(&self) -> Vec<StoredMessage> {
        let mut visible: Vec<_> = self.messages.iter().filter(|m| self.is_visible(m.position)).cloned().collect();
        visible.sort_by_key(|message| message.position);
        visible
    }
}

pub struct World {
    rng: StdRng,
    stream: B256,
    devices: Vec<Device>,
    model: Model,
    /// A node that has every batch and applies no tombstone.
    peer: Store,
    store: Option<Store>,
    pub fault: Option<Fault>,
    pub failures: usize,
    directory: TempDir,
}

impl World {
    pub fn new(seed: u64) -> Self {
        let directory = directory();
        Self {
            rng: StdRng::seed_from_u64(seed),
            stream: fleet().stream(),
            devices: (0..DEVICES).map(|number| fleet().device(&device_id(number))).collect(),
            model: Model::default(),
            peer: Store::open(&directory.path().join("peer")).unwrap(),
            store: Some(Store::open_with(&directory.path().join("store"), TINY).unwrap()),
            fault: None,
            failures: 0,
            directory,
        }
    }

    fn store(&self) -> &Store {
        self.store.as_ref().unwrap()
    }

    /// Opens the store again, and again if a fault hits the recovery.
    fn reopen(&mut self) {
        self.store = None;
        let path = self.directory.path().join("store");
        let opened = faults::with(&mut self.fault, || Store::open_with(&path, TINY));
        self.store = Some(opened.unwrap_or_else(|error| {
            assert!(matches!(error, Error::Io { .. }), "{error}");
            self.fault = None;
            self.failures += 1;
            Store::open_with(&path, TINY).unwrap()
        }));
    }

    /// Changes the store and the model. After a fault, the change must have happened entirely or not at all.
    fn change<T>(&mut self, update: impl FnOnce(&mut Model), action: impl Fn(&Store) -> Result<T, Error>) -> T {
        let before = self.model.visible();
        update(&mut self.model);
        let store = self.store.as_ref().unwrap();
        faults::with(&mut self.fault, || action(store)).unwrap_or_else(|error| {
            assert!(matches!(error, Error::Io { .. }), "{error}");
            self.failures += 1;
            if self.fault.take().is_some() {
                self.reopen();
            }
            let found = self.store().messages(self.stream, 0..=u64::MAX, None, usize::MAX).unwrap().messages;
            assert!(found == before || found == self.model.visible(), "a fault left a partial change");
            action(self.store()).unwrap()
        })
    }

    fn random_device(&mut self) -> Device {
        self.devices.choose(&mut self.rng).unwrap().clone()
    }

    fn random_messages(&mut self, prefix: &str) -> Vec<DeviceMessage> {
        // The times are few, so that batches overlap and messages tie.
        let start_ms = NOON_MS + self.rng.random_range(0..DAYS) * DAY_MS;
        let count = self.rng.random_range(1..8);
        let random_message = |_| {
            let payload = format!("{prefix}-{:016x}", self.rng.random::<u64>());
            let mut new = message(self.rng.random_range(0..DEVICES), start_ms + self.rng.random_range(0..6), &payload);
            new.message.possible_duplicate = self.rng.random();
            new.message.is_backlog = new.message.time_ms.is_multiple_of(3);
            new.message.mapping = B256::repeat_byte(self.rng.random_range(0..2));
            new.message.signature = vec![7; self.rng.random_range(0..2)].into();
            new
        };
        (0..count).map(random_message).collect()
    }

    fn record(&mut self, header: Header, messages: Vec<DeviceMessage>) -> Commitment {
        let commitment = commitment(self.model.commitments.len() as u64 + 1, header);
        self.model.commitments.push(commitment);
        for (index, DeviceMessage { device_id, message }) in messages.iter().enumerate() {
            let index = messages[..index].iter().filter(|earlier| earlier.device_id == *device_id).count() as u8;
            self.model.messages.push(StoredMessage {
                is_verified: false,
                position: Position { batch: commitment.number, device: fleet().device(device_id).tag, index },
                block_number: commitment.block_number,
                block_time: commitment.block_time,
                gateway: GATEWAY,
                device_id: device_id.as_str().into(),
                key: None,
                span: date(message),
                message: message.clone(),
            });
        }
        commitment
    }

    pub fn apply(&mut self, operation: Operation) {
        let stream = self.stream;
        let next = self.model.commitments.len() as u64 + 1;
        match operation {
            Operation::CommitElsewhere => {
                let messages = self.random_messages("marker");
                let header = commit(&self.peer, next, messages.clone()).header;
                self.record(header, messages);
            }
            Operation::CommitHere => {
                let messages = self.random_messages("marker");
                let rival = self.random_messages("rival");
                let header = self.change(|_| {}, |store| store.stage(&fleet(), GATEWAY, next, messages.clone(), date));
                self.change(|_| {}, |store| store.stage(&fleet(), GATEWAY, next, rival.clone(), date));
                let commitment = self.record(header, messages);
                assert!(self.change(|model| _ = model.whole.insert(next), |store| store.promote(stream, &commitment)));
                let bytes = self.store().export(stream, next, &Scope::Whole, &Access::all()).unwrap().unwrap();
                self.peer.import(stream, &commitment, &Scope::Whole, &Access::all(), &bytes).unwrap();
            }
            Operation::ImportWhole => self.import(Scope::Whole),
            Operation::ImportDevices => {
                let scope = Scope::Devices([self.random_device().tag, self.random_device().tag].into());
                self.import(scope);
            }
            Operation::EraseDevice | Operation::EraseStream => {
                let device = matches!(operation, Operation::EraseDevice).then(|| self.random_device().tag);
                let first_day = (NOON_MS / DAY_MS + self.rng.random_range(0..DAYS)) as u32;
                let last_day = first_day + self.rng.random_range(0..2);
                let tombstone = Tombstone { device, first_day, last_day, before_batch: next, ..Tombstone::default() };
                let index = self.model.tombstones.len() as u64;
                let erase = |store: &Store| store.apply_tombstone(stream, index, &tombstone);
                self.change(|model| model.tombstones.push(tombstone.clone()), erase);
            }
            Operation::Reopen => self.reopen(),
        }
    }

    fn import(&mut self, scope: Scope) {
        let Some(&commitment) = self.model.commitments.choose(&mut self.rng) else { return };
        let stream = self.stream;
        let batch = commitment.number;
        let bytes = self.peer.export(stream, batch, &scope, &Access::all()).unwrap().unwrap();
        let before = self.model.visible().len();
        let failures = self.failures;
        let update = |model: &mut Model| match &scope {
            Scope::Whole => _ = model.whole.insert(batch),
            Scope::Devices(devices) => model.scoped.entry(batch).or_default().extend(devices),
        };
        let added = self.change(update, |store| store.import(stream, &commitment, &scope, &Access::all(), &bytes));
        assert!(added == self.model.visible().len() - before || self.failures > failures);
    }

    /// Compares every kind of query with the model.
    pub fn check_queries(&mut self) {
        let store = self.store().clone();
        let stream = self.stream;
        let visible = self.model.visible();
        let count = self.model.commitments.len() as u64;
        let batches = self.rng.random_range(0..=count / 2)..=self.rng.random_range(count / 2..=count + 1);
        let from_ms = NOON_MS + self.rng.random_range(0..DAYS) * DAY_MS + self.rng.random_range(0..6);
        let times_ms = from_ms..=from_ms + self.rng.random_range(0..DAYS) * DAY_MS + self.rng.random_range(0..3);
        let limit = self.rng.random_range(1..6);
        let device = self.random_device();
        let model = &self.model;

        assert_eq!(store.messages(stream, 0..=u64::MAX, None, usize::MAX).unwrap().messages, visible);
        let paged = all_pages(limit, |last| store.messages(stream, batches.clone(), last.map(|m| m.position), limit));
        assert!(paged.iter().eq(visible.iter().filter(|m| batches.contains(&m.position.batch))));

        let tags = Vec::from_iter(self.devices.iter().step_by(limit).map(|it| it.tag));
        let mut scanned = Vec::new();
        if let Some(scan) = store.scan(stream, &tags, &batches, times_ms.clone()).unwrap() {
            let mut visitors = Vec::from_iter(tags.chunks(3).map(|own| (own, scan.visitor(own).unwrap())));
            while !scan.is_finished() {
                for batch in scan.load(1_000 * limit).unwrap() {
                    for (own, visitor) in &mut visitors {
                        let keep = |index: usize, stored: &StoredMessage| {
                            assert_eq!(own[index], stored.position.device);
                            scanned.push(stored.clone());
                            Ok::<_, Error>(std::ops::ControlFlow::Continue(()))
                        };
                        assert!(visitor.visit(&batch, keep).unwrap().is_continue());
                    }
                }
            }
        }
        // The order of the devices within a batch is open, but that of one device's messages is not.
        scanned.sort_by_key(|m| (m.position.batch, m.position.device));
        let expected =
            paged.iter().filter(|m| tags.contains(&m.position.device) && times_ms.contains(&m.message.time_ms));
        assert!(scanned.iter().eq(expected));

        let mut history: Vec<_> = visible.iter().filter(|m| m.position.device == device.tag).cloned().collect();
        history.sort_by_key(|m| (m.message.time_ms, m.position));
        let known = (!history.is_empty()).then(|| device.clone());
        assert_eq!(store.device_by_id(stream, &device.id).unwrap(), known);
        assert_eq!(store.device(stream, device.tag).unwrap(), known);
        assert_eq!(store.stream_of(device.tag), known.map(|_| stream));
        history.retain(|m| batches.contains(&m.position.batch));
        let mut numbers = Vec::from_iter(history.iter().map(|m| m.position.batch).collect::<BTreeSet<_>>());
        for order in [Order::OldestFirst, Order::NewestFirst] {
            let times_ms = times_ms.clone();
            let batches = batches.clone();
            let query = DeviceQuery { times_ms, batches, order, limit, ..DeviceQuery::new(device.tag) };
            let paged = all_pages(limit, |last| {
                store.device_messages(stream, &DeviceQuery { after: last.map(|m| m.cursor()), ..query.clone() })
            });
            assert!(paged.iter().eq(history.iter().filter(|m| query.times_ms.contains(&m.message.time_ms))));
            let found = store.device_batches(stream, device.tag, query.batches, order, limit).unwrap();
            assert!(found.iter().eq(numbers.iter().take(limit)));
            history.reverse();
            numbers.reverse();
        }

        let held = store.held(stream);
        assert!(held.any.windows(2).all(|pair| pair[0].end() + 1 < *pair[1].start()));
        assert!(held.any.into_iter().flatten().eq((1..=count).filter(|batch| model.has_any(*batch))));
        assert!(held.whole.into_iter().flatten().eq((1..=count).filter(|batch| model.has_whole(*batch))));
        let overlapping = model.commitments.iter().filter(|Commitment { number, header, .. }| {
            let overlaps = header.first_ms <= *times_ms.end() && header.last_ms >= *times_ms.start();
            overlaps && batches.contains(number) && model.has_any(*number)
        });
        let found = store.commitments(stream, batches.clone(), times_ms.clone(), limit).unwrap();
        assert!(found.iter().eq(overlapping.take(limit)));

        let tags = Vec::from_iter(visible.iter().map(|m| m.position.device).collect::<BTreeSet<_>>());
        let listed = store.devices(stream, Some(device.tag), limit).unwrap();
        assert!(listed.iter().map(|found| &found.tag).eq(tags.iter().filter(|tag| **tag > device.tag).take(limit)));
        let Statistics { messages, devices, staged, tombstones, .. } = store.statistics(stream);
        let expected = [visible.len(), tags.len(), 0, model.tombstones.len()];
        assert_eq!([messages, devices, staged, tombstones], expected.map(|count| count as u64));
        model.commitments.iter().for_each(|commitment| self.check_proof(commitment, device.tag));
    }

    /// Verifies the proof for a device as the chain would, and that the store can serve what it holds.
    fn check_proof(&self, commitment: &Commitment, device: B256) {
        let store = self.store();
        let model = &self.model;
        let batch = commitment.number;
        let header = commitment.header;
        let scope = Scope::Devices([device].into());
        assert_eq!(store.commitment(self.stream, batch).unwrap(), model.has_any(batch).then_some(*commitment));
        // The proofs of other devices can show that this one is absent.
        let has = store.missing(self.stream, batch, &scope, &Access::all()).unwrap().is_none();
        let is_absent = model.messages.iter().all(|m| (m.position.batch, m.position.device) != (batch, device));
        assert!(has == model.has(batch, device) || (has && is_absent && model.has_any(batch)));
        assert_eq!(store.first_unchecked(self.stream, batch..=batch, &[device].into()).is_none(), has);
        for (scope, is_held) in [(scope, has), (Scope::Whole, model.has_whole(batch))] {
            let bytes = store.export(self.stream, batch, &scope, &Access::all()).unwrap();
            assert_eq!(bytes.is_some(), is_held && !model.is_erased(batch, None));
            if let Some(bytes) = bytes {
                batch::Contents::decode(self.stream, &bytes).unwrap().verify(&header, &scope).unwrap();
            }
        }
        let proof = store.prove(self.stream, batch, device).unwrap();
        assert_eq!(proof.is_some(), has && !model.is_erased(batch, None));
        let Some(proof) = proof else { return };
        let proven = hashes::verify(header.root, hashes::trie_key(device, GATEWAY, batch), &proof.nodes).unwrap();
        let committed = model.messages.iter().filter(|m| (m.position.batch, m.position.device) == (batch, device));
        assert_eq!(proven.is_some(), committed.clone().count() > 0);
        match proof.presence {
            Presence::Absent => assert_eq!(proven, None),
            Presence::Erased { value } => assert!(proven == Some(value) && model.is_erased(batch, Some(device))),
            Presence::Present { messages, .. } => {
                assert!(!model.is_erased(batch, Some(device)));
                let leaves = messages.values().zip(committed).map(|(m, c)| Leaf {
                    index: c.position.index,
                    span: c.span,
                    hash: hashes::leaf(m.salt, (&c.message).into()),
                });
                assert_eq!(proven, Some(hashes::device_value(&trie_leaves(&leaves.collect::<Vec<_>>()))));
            }
        }
    }

    /// Checks that the files contain exactly the payloads, seeds, IDs and salts of the visible messages.
    pub fn check_files(&self) {
        let remains = Remains::of(&self.directory.path().join("store"));
        let visible = self.model.visible();
        assert!(!remains.contain("rival-"));
        for StoredMessage { position, message, .. } in &self.model.messages {
            let entries = self.peer.load(self.stream, position.batch).unwrap().unwrap().contents.entries;
            let seed = entries.iter().find(|entry| entry.device.tag == position.device).unwrap().messages.seed.unwrap();
            let expected = self.model.is_visible(*position);
            assert_eq!([remains.contain(&message.payload), remains.contain(seed)], [expected; 2], "{position:?}");
        }
        for device in &self.devices {
            let expected = visible.iter().any(|message| message.position.device == device.tag);
            assert_eq!([remains.contain(&device.id), remains.contain(device.salt)], [expected; 2], "{device:?}");
        }
    }
}

fn all_pages(limit: usize, page: impl Fn(Option<&StoredMessage>) -> Result<Page, Error>) -> Vec<StoredMessage> {
    let mut all = Vec::new();
    loop {
        let Page { messages, has_more } = page(all.last()).unwrap();
        assert!(if has_more { messages.len() == limit } else { messages.len() <= limit });
        assert!(!messages.is_empty() || all.is_empty(), "the previous page promised more");
        all.extend(messages);
        if !has_more {
            return all;
        }
    }
}
