//! Data directories that begin with a snapshot from peers, over the loopback interface, and peers that lie.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
mod network;

use network::{
    files::{Record, assert_whole, forge_certificate, records, snapshot_of, written},
    voted::{CHANGES, Voted, certificate, genesis_json, nobody, propose, vote_for_key, voted, walk, with_calldata},
};
use parking_lot::Mutex;
use pervade_chainspec::ChainSpec;
use pervade_node::{
    datadir::DataDir,
    ledger::Ledger,
    shutdown::Shutdown,
    snapshot::{Backfill, Destination, JoinStatus, RecordKind, SnapshotJoin, SnapshotReader, SnapshotStore, import},
};
use pervade_p2p::{ChainIdentity, Head, Multiaddr, NetworkConfig, NetworkEvent, NetworkEvents, Protocol};
use pervade_storage::{Begun, ExecutedBlock, LogFilter, Restore, StorageError, StorageOptions};
use std::{
    fs,
    net::Ipv4Addr,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tempfile::TempDir;
use tokio::sync::watch;

/// The last round block of the chain, whose head is block 21.
const OFFERED: u64 = 16;
/// Nothing here takes that long unless it never happens; the machine may be busy with other things.
const PATIENCE: Duration = Duration::from_secs(60);
/// What a request for a piece begins with.
const PIECE: u8 = 3;

/// What a peer answers instead of an answer; `None`: nothing.
type Change = Box<dyn Fn(&[u8], Vec<u8>) -> Option<Vec<u8>> + Send + Sync>;

fn settings(folder: &Path, peers: Vec<Multiaddr>) -> NetworkConfig {
    NetworkConfig {
        addr: Ipv4Addr::LOCALHOST.into(),
        port: 0,
        discovery: false,
        quic: false,
        trusted_peers: peers,
        ..NetworkConfig::new(folder.join("nodekey"))
    }
}

/// A peer that gives snapshots of a chain.
struct Giver {
    address: Multiaddr,
    /// Requests for pieces that were answered, and whether somebody has left.
    asked: Arc<Mutex<Vec<Vec<u8>>>>,
    left: watch::Receiver<bool>,
    shutdown: Shutdown,
    _folder: TempDir,
}

impl Giver {
    /// It offers `file`, or makes its own.
    async fn start(voted: &Voted, file: Option<&[u8]>, change: Change) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let (snapshots, shutdown) = (folder.path().join("snapshots"), Shutdown::default());
        fs::create_dir(&snapshots).unwrap();
        if let Some(file) = file {
            fs::write(snapshots.join("a.snapshot"), file).unwrap();
        }
        let (spec, storage) = (voted.spec.clone(), voted.storage().clone());
        // Each record is a piece.
        let store = SnapshotStore::new(spec, storage, snapshots, 1);
        let head = Head { number: voted.storage().head().number(), ..Head::default() };
        let started = pervade_p2p::start(settings(folder.path(), Vec::new()), ChainIdentity::new(&voted.spec), head);
        let (network, events) = started.unwrap();
        let address = loop {
            match network.listen_addresses().first() {
                Some(address) => break address.clone(),
                None => tokio::task::yield_now().await,
            }
        };
        let asked = Arc::default();
        let (leave, left) = watch::channel(false);
        let (ended, seen) = (shutdown.clone(), Arc::clone(&asked));
        tokio::spawn(async move {
            tokio::select! {
                () = ended.begun() => {}
                () = give(events, store, change, seen, leave) => {}
            }
            network.shutdown().await;
        });
        Self { address, asked, left, shutdown, _folder: folder }
    }

    async fn until_left(&mut self) {
        tokio::time::timeout(PATIENCE, self.left.wait_for(|left| *left)).await.unwrap().unwrap();
    }

    /// Numbers of the pieces that it was asked for.
    fn pieces(&self) -> Vec<u64> {
        self.asked.lock().iter().map(|request| u64::from_be_bytes(request[9..].try_into().unwrap())).collect()
    }
}

impl Drop for Giver {
    fn drop(&mut self) {
        self.shutdown.begin();
    }
}

async fn give(
    mut events: NetworkEvents,
    store: SnapshotStore,
    change: Change,
    asked: Arc<Mutex<Vec<Vec<u8>>>>,
    leave: watch::Sender<bool>,
) {
    while let Some(event) = events.recv().await {
        match event {
            NetworkEvent::PeerDisconnected { .. } => _ = leave.send_replace(true),
            NetworkEvent::Request(request) if request.protocol == Protocol::Snapshot => {
                let answer = store.answer(&request.data).and_then(|answer| change(&request.data, answer));
                if let Some(answer) = answer {
                    if request.data[0] == PIECE {
                        asked.lock().push(request.data.to_vec());
                    }
                    request.responder.respond(answer.into()).unwrap();
                }
            }
            _ => {}
        }
    }
}

fn honestly() -> Change {
    Box::new(|_, answer| Some(answer))
}

/// An empty place for a chain, and what comes of joining.
struct Newcomer {
    dir: TempDir,
    datadir: DataDir,
}

impl Newcomer {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("genesis.json"), genesis_json()).unwrap();
        let datadir = DataDir::new(dir.path().join("data"));
        fs::create_dir(datadir.root()).unwrap();
        Self { datadir, dir }
    }

    fn begun(&self) -> Begun {
        Restore::begun(&self.datadir.database(), &StorageOptions::default()).unwrap()
    }

    fn join(&self, spec: &Arc<ChainSpec>, givers: &[&Giver], shutdown: &Shutdown) -> SnapshotJoin {
        let peers = givers.iter().map(|giver| giver.address.clone()).collect();
        let (spec, options) = (spec.clone(), StorageOptions::default());
        let network = settings(self.datadir.root(), peers);
        SnapshotJoin::start(spec, self.datadir.clone(), options, self.begun(), network, shutdown.clone()).unwrap()
    }

    /// To the end: the block that the chain begins with.
    async fn take(&self, voted: &Voted, givers: &[&Giver]) -> Ledger {
        let mut join = self.join(&voted.spec, givers, &Shutdown::default());
        let taken = tokio::time::timeout(PATIENCE, join.run(1, None)).await.unwrap().unwrap();
        assert_eq!(taken, Some(OFFERED));
        join.end().await;
        let ledger = self.open();
        let hash = voted.storage().block_hash(OFFERED).unwrap().unwrap();
        assert_eq!(
            (ledger.head().number(), ledger.head().hash, ledger.storage().first_block()),
            (OFFERED, hash, OFFERED)
        );
        assert_whole(&ledger);
        ledger
    }

    /// Until it has block `oldest`, or the shutdown begins.
    async fn backfill(&self, ledger: &Ledger, givers: &[&Multiaddr], oldest: u64, shutdown: &Shutdown) {
        let settings = settings(self.datadir.root(), givers.iter().copied().cloned().collect());
        let (network, _events) =
            pervade_p2p::start(settings, ChainIdentity::new(ledger.spec()), Head::default()).unwrap();
        let backfill = Backfill::new(ledger.clone(), network.clone(), oldest);
        tokio::time::timeout(PATIENCE, backfill.run(shutdown.clone())).await.unwrap();
        network.shutdown().await;
    }

    /// Begins with the newest state of a chain, from a file.
    fn import(&self, voted: &Voted) -> Ledger {
        self.import_file(voted, &snapshot_of(voted, 1))
    }

    fn import_file(&self, voted: &Voted, file: &[u8]) -> Ledger {
        let genesis = self.dir.path().join("genesis.json");
        let reader = SnapshotReader::begin(file, "file", &voted.spec.genesis_hash()).unwrap();
        let destination =
            Destination { datadir: &self.datadir, chain: Some(&genesis), options: &StorageOptions::default() };
        import(&voted.spec, destination, reader, &Shutdown::default()).unwrap();
        self.open()
    }

    fn open(&self) -> Ledger {
        let genesis = self.dir.path().join("genesis.json");
        let (spec, storage) = self.datadir.open_chain(Some(&genesis), StorageOptions::default()).unwrap();
        Ledger::open(spec, storage).unwrap()
    }
}

/// The file that an honest peer makes, without what other files have behind the state.
fn honest_records(voted: &Voted) -> Vec<Record> {
    let blocks = voted.storage().head().number() - OFFERED + 1;
    let records = records(voted, &snapshot_of(voted, blocks));
    records.into_iter().filter(|(kind, _)| *kind != RecordKind::Next).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peers_that_lie_are_banned_and_what_they_gave_does_no_harm() {
    let voted = voted();
    let good = honest_records(&voted);
    let at = |wanted: RecordKind| good.iter().position(|(kind, _)| *kind == wanted).unwrap();
    let forged = |change: &dyn Fn(&mut Vec<Record>)| {
        let mut records = good.clone();
        change(&mut records);
        written(&voted, OFFERED, &records)
    };
    // No two have the same state, so that nobody makes good what another one forges.
    let change = |records: &mut Vec<Record>, bits: u8| *records[at(RecordKind::Part)].1.last_mut().unwrap() ^= bits;
    let files = [
        forged(&|records| change(records, 1)),
        forged(&|records| _ = records.remove(at(RecordKind::Part) + 1)),
        forged(&|records| {
            change(records, 2);
            records.remove(0);
        }),
        forged(&|records| {
            change(records, 4);
            forge_certificate(&voted, OFFERED, &mut records[at(RecordKind::Block)].1);
        }),
    ];
    let mut liars = Vec::new();
    for file in &files {
        liars.push(Giver::start(&voted, Some(file), honestly()).await);
    }
    // The last one has the right file, and turns a bit of each piece.
    let turned = |request: &[u8], mut answer: Vec<u8>| {
        if request[0] == PIECE {
            answer[0] ^= 1;
        }
        Some(answer)
    };
    liars.push(Giver::start(&voted, None, Box::new(turned)).await);

    let (newcomer, shutdown) = (Newcomer::new(), Shutdown::default());
    let mut join = newcomer.join(&voted.spec, &liars.iter().collect::<Vec<_>>(), &shutdown);
    let all_left = async {
        for liar in &mut liars {
            liar.until_left().await;
        }
        shutdown.begin();
    };
    let (taken, ()) = tokio::join!(join.run(1, None), all_left);
    assert_eq!(taken.unwrap(), None);
    join.end().await;
    assert!(matches!(newcomer.begun(), Begun::Snapshot(_)), "{:?}", newcomer.begun());

    let honest = Giver::start(&voted, None, honestly()).await;
    let givers: Vec<_> = liars.iter().chain([&honest]).collect();
    let ledger = newcomer.take(&voted, &givers).await;
    assert!(walk(&voted.spec, ledger.storage()) < usize::from(CHANGES), "some changes came later");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_was_interrupted_goes_on_behind_the_last_piece() {
    /// Pieces that are given at first.
    const GIVEN: u64 = 2;
    let voted = voted();
    voted.storage().sync().unwrap();
    let some = |request: &[u8], answer: Vec<u8>| {
        let is_late = request[0] == PIECE && u64::from_be_bytes(request[9..].try_into().unwrap()) >= GIVEN;
        (!is_late).then_some(answer)
    };
    let (newcomer, shutdown) = (Newcomer::new(), Shutdown::default());
    let first = Giver::start(&voted, None, Box::new(some)).await;
    let mut join = newcomer.join(&voted.spec, &[&first], &shutdown);
    let status = join.status();
    let until_given = async {
        let given = |status: JoinStatus| status.done as u64 == GIVEN;
        while !given(*status.lock()) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        shutdown.begin();
    };
    let (taken, ()) = tokio::join!(join.run(1, None), until_given);
    assert_eq!(taken.unwrap(), None);
    join.end().await;

    let second = Giver::start(&voted, None, honestly()).await;
    newcomer.take(&voted, &[&second]).await;
    let asked = second.pieces();
    assert_eq!(asked.iter().min(), Some(&GIVEN), "{asked:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_value_that_most_peers_leave_out_is_taken_from_the_one_that_has_it() {
    let voted = voted();
    let mut records = honest_records(&voted);
    let all = records.len();
    records.retain(|(kind, _)| *kind != RecordKind::Content);
    assert!(records.len() < all, "the description of a thing is a long value");
    let file = written(&voted, OFFERED, &records);
    // The one that has it is heard before the others have given all.
    let is_heard = Arc::new(AtomicBool::new(false));
    let hear = is_heard.clone();
    let with = Giver::start(
        &voted,
        None,
        Box::new(move |_, answer| {
            hear.fetch_or(answer.len() > 1, Ordering::SeqCst);
            Some(answer)
        }),
    );
    let with = with.await;
    let waiting = || -> Change {
        let is_heard = is_heard.clone();
        Box::new(move |request, answer| (request[0] != PIECE || is_heard.load(Ordering::SeqCst)).then_some(answer))
    };
    let without =
        [Giver::start(&voted, Some(&file), waiting()).await, Giver::start(&voted, Some(&file), waiting()).await];
    let ledger = Newcomer::new().take(&voted, &[&without[0], &without[1], &with]).await;
    let content = |storage: &pervade_storage::Storage| storage.check_content().unwrap().records;
    assert!(content(ledger.storage()) > 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peers_of_another_chain_offer_nothing() {
    let voted = voted();
    let giver = Giver::start(&voted, None, honestly()).await;
    let json = String::from_utf8(genesis_json()).unwrap().replace("\"chainId\":7", "\"chainId\":8");
    let other = Arc::new(ChainSpec::from_json("other", json.as_bytes()).unwrap());
    assert_ne!(other.chain_id(), voted.spec.chain_id());
    let newcomer = Newcomer::new();
    let join = newcomer.join(&other, &[&giver], &Shutdown::default());
    assert!(!join.is_behind(1, Some(Duration::from_millis(500))).await.unwrap());
    join.end().await;
    assert!(giver.pieces().is_empty() && newcomer.begun() == Begun::Nothing);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backfill_resumes_and_brings_blocks_receipts_certificates_and_indices() {
    let mut voted = voted();
    // A block that is larger than one answer, and the snapshot's.
    for (number, transactions) in [(22, (1..=10).map(with_calldata).collect()), (23, Vec::new())] {
        let block = propose(&mut voted.cluster, transactions);
        assert_eq!(block.bytes.len() > 1 << 20, number == 22);
        let proof = certificate(&voted.spec, number, block.hash, CHANGES);
        voted.cluster.decide(block.hash, &block.bytes, proof, &nobody).unwrap();
    }
    let (newcomer, giver) = (Newcomer::new(), Giver::start(&voted, None, honestly()).await);
    newcomer.backfill(&newcomer.import(&voted), &[&giver.address], 9, &Shutdown::default()).await;
    let ledger = newcomer.open();
    let (own, theirs) = (ledger.storage(), voted.storage());
    assert!(matches!(own.block(8), Err(StorageError::BlockNotKept { first: 9, .. })));
    let (block, receipts) = (theirs.block(7).unwrap().unwrap(), theirs.receipts(7).unwrap().unwrap());
    let after_gap = ExecutedBlock {
        block,
        receipts,
        state: Arc::default(),
        total_difficulty: Default::default(),
        next_validators: None,
    };
    assert!(matches!(own.backfill(&[(after_gap, Default::default())]), Err(StorageError::Inconsistent { .. })));

    let giver = Giver::start(&voted, None, honestly()).await;
    newcomer.backfill(&ledger, &[&giver.address], 0, &Shutdown::default()).await;
    for number in 0..=23 {
        let block = own.block(number).unwrap().unwrap();
        assert_eq!(block, theirs.block(number).unwrap().unwrap());
        assert_eq!(own.receipts(number).unwrap(), theirs.receipts(number).unwrap());
        assert_eq!(own.certificate(number).unwrap(), theirs.certificate(number).unwrap());
        for transaction in &block.block.body.transactions {
            assert_eq!(own.transaction_location(transaction.tx_hash()).unwrap().unwrap().block_number, number);
        }
    }
    let [found, expected] =
        [own, theirs].map(|storage| storage.blocks_with_logs(&LogFilter::default(), 0, 23, 99).unwrap());
    assert!(found == expected && found.contains(&2), "{found:?}");
    assert_eq!(ledger.reindex_validators().unwrap(), usize::from(CHANGES));
    assert_whole(&ledger);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backfill_takes_no_forged_header_transaction_receipt_or_certificate() {
    let (voted, newcomer) = (voted(), Newcomer::new());
    let ledger = newcomer.import(&voted);
    let (storage, first) = (voted.storage(), ledger.storage().first_block());
    let block = storage.block(2).unwrap().unwrap();
    let topic = storage.receipts(2).unwrap().unwrap()[0].logs[0].topics()[0];
    let signature = block.block.body.transactions[0].signature().s().to_be_bytes_trimmed_vec();
    let flipping = |bytes: Vec<u8>| -> Change {
        Box::new(move |_, mut answer| {
            let at = answer.windows(bytes.len()).position(|found| found == bytes).unwrap();
            answer[at + bytes.len() - 2] ^= 1;
            Some(answer)
        })
    };
    for bytes in [block.header().state_root.to_vec(), signature, topic.to_vec()] {
        let (mut liar, shutdown) = (Giver::start(&voted, None, flipping(bytes)).await, Shutdown::default());
        let givers = [&liar.address.clone()];
        tokio::join!(newcomer.backfill(&ledger, &givers, 0, &shutdown), async {
            liar.until_left().await;
            shutdown.begin();
        });
        assert_eq!(ledger.storage().first_block(), first);
    }

    // The honest peer answers only after the one with a forged certificate has.
    let good = storage.certificate(2).unwrap().unwrap();
    let (forge, has_lied) = (flipping(good.to_vec()), Arc::new(AtomicBool::new(false)));
    let lies = has_lied.clone();
    let lying = move |request: &[u8], answer| forge(request, answer).inspect(|_| lies.store(true, Ordering::SeqCst));
    let liar = Giver::start(&voted, None, Box::new(lying)).await;
    let honest =
        Giver::start(&voted, None, Box::new(move |_, answer| has_lied.load(Ordering::SeqCst).then_some(answer))).await;
    newcomer.backfill(&ledger, &[&liar.address, &honest.address], 0, &Shutdown::default()).await;
    assert_eq!(ledger.storage().block(2).unwrap(), Some(block));
    assert_eq!(ledger.storage().certificate(2).unwrap(), Some(good));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backfill_brings_the_changes_of_the_validators_that_a_snapshot_has_left_out() {
    let mut voted = voted();
    // The key before the last decides blocks 24 and 25, then the last one is back.
    for number in 22..=27 {
        let votes = match number {
            22 => vote_for_key(CHANGES, CHANGES - 1, 1),
            24 => vote_for_key(CHANGES + 1, CHANGES, 1),
            _ => Vec::new(),
        };
        let block = propose(&mut voted.cluster, votes);
        let proof = certificate(&voted.spec, number, block.hash, CHANGES - u8::from(matches!(number, 24 | 25)));
        voted.cluster.decide(block.hash, &block.bytes, proof, &nobody).unwrap();
    }
    let (mut records, changes) = (records(&voted, &snapshot_of(&voted, 1)), usize::from(CHANGES));
    assert!(records.drain(changes..changes + 2).all(|(kind, _)| kind == RecordKind::Change));
    let (newcomer, giver) = (Newcomer::new(), Giver::start(&voted, None, honestly()).await);
    let ledger = newcomer.import_file(&voted, &written(&voted, 27, &records));
    newcomer.backfill(&ledger, &[&giver.address], 0, &Shutdown::default()).await;
    assert_eq!(walk(&voted.spec, ledger.storage()), changes + 2);
    assert_whole(&ledger);
}
