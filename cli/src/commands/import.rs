//! `pervade import`: verifies, executes and stores the blocks of an RLP file.
//!
//! ```text
//!   reader thread: read, decode, recover senders ──(bounded)──► this thread: certificate, validate, execute, commit
//! ```
//!
//! The reader thread may still be blocked on input after the import has ended, so it must not hold the storage.
use super::DataDirArgs;
use crate::{
    CliError,
    rlp_chain::{ChainReader, ChainRecord},
};
use alloy_primitives::{B256, Bytes};
use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use pervade_node::{
    ledger::{Importer, Ledger, Trust},
    shutdown::Shutdown,
};
use pervade_storage::{RecoveredBlock, Storage};
use rayon::prelude::*;
use std::{
    fs::File,
    io::{self, BufRead, BufReader, IsTerminal},
    path::{Path, PathBuf},
    sync::{
        Arc,
        mpsc::{RecvTimeoutError, SyncSender, sync_channel},
    },
    thread,
    time::{Duration, Instant},
};

/// The number of input bytes that are decoded and recovered as one batch.
const BATCH_BYTES: u64 = 1 << 20;
/// The maximum number of blocks in a batch, which matters when the blocks are small.
const BATCH_BLOCKS: usize = 512;
/// The maximum number of batches that wait for execution.
const BATCHES_WAITING: usize = 4;
/// The interval between progress log lines when there is no terminal.
const LOG_PERIOD: Duration = Duration::from_secs(5);
/// The interval at which an import that waits for input checks for shutdown.
const SHUTDOWN_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The size of the read buffer in bytes.
const READ_BUFFER_BYTES: usize = 1 << 20;

/// Arguments of `pervade import`.
#[derive(Debug, Args)]
pub struct ImportArgs {
    /// The data directory.
    #[command(flatten)]
    pub data: DataDirArgs,
    /// File of concatenated RLP blocks, or - to read them from standard input. With --snapshot, a snapshot file
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Accept blocks without commit certificates. Their finality is then not verified, and the node cannot prove it to
    /// others
    #[arg(long)]
    pub trust_file: bool,
    /// Initialize an empty data directory from a snapshot, which is verified against the genesis file
    #[arg(long, conflicts_with = "trust_file")]
    pub snapshot: bool,
}

/// The counts of an import.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Imported {
    /// The number of blocks executed and stored.
    pub blocks: u64,
    /// The number of blocks that were already stored.
    pub skipped: u64,
    /// The number of blocks that precede the oldest stored block. An import cannot add them.
    pub too_old: u64,
}

/// Runs `pervade import`.
///
/// # Errors
/// Returns an error if the directory cannot be opened, the file is malformed, or a block is invalid. The blocks before
/// the error are kept.
pub fn run(args: &ImportArgs) -> Result<(), CliError> {
    if args.snapshot {
        return super::snapshot::import(&args.data, &args.file);
    }
    let datadir = args.data.datadir_to_write()?;
    let name = args.file.display().to_string();
    let (input, bytes): (Box<dyn BufRead + Send>, Option<u64>) = if args.file == Path::new("-") {
        (Box::new(BufReader::with_capacity(READ_BUFFER_BYTES, io::stdin())), None)
    } else {
        let file = File::open(&args.file).map_err(CliError::file("read", &args.file))?;
        let bytes = file.metadata().ok().map(|metadata| metadata.len());
        (Box::new(BufReader::with_capacity(READ_BUFFER_BYTES, file)), bytes)
    };
    let (spec, storage) = datadir.open_chain(args.data.chain.chain.as_deref(), args.data.storage_options()?)?;
    let ledger = Ledger::open(spec, storage)?;

    let shutdown = Shutdown::default();
    let signals = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let signals = signals.map_err(|e| CliError::Stopped { part: "signal handling", reason: e.to_string() })?;
    let _guard = signals.enter();
    shutdown.on_signals(crate::exit::force_exit)?;

    let trust = if args.trust_file { Trust::File } else { Trust::Validators };
    let (imported, result) = import(&ledger, input, &name, bytes, trust, &shutdown);
    let head = ledger.head();
    let verb = if result.is_ok() { "imported" } else { "imported, before the error," };
    println!(
        "{verb} {} blocks ({} already present): head is block {} ({})",
        imported.blocks,
        imported.skipped,
        head.number(),
        head.hash
    );
    if imported.too_old > 0 {
        println!(
            "ignored {} blocks, because this data directory starts at block {}; to keep them, import the whole chain \
             into an empty one",
            imported.too_old,
            ledger.storage().first_block()
        );
    }
    result
}

/// Imports blocks from `input`. `name` identifies it in errors, and `bytes` is its length, if known. All counted blocks
/// are durable when this returns, even after an error.
pub fn import(
    ledger: &Ledger,
    input: impl BufRead + Send + 'static,
    name: &str,
    bytes: Option<u64>,
    trust: Trust,
    shutdown: &Shutdown,
) -> (Imported, Result<(), CliError>) {
    let mut progress = ImportProgress::new(bytes);
    let mut imported = Imported::default();
    let result = import_all(ledger, input, name, trust, shutdown, &mut imported, &mut progress);
    progress.finish();
    let synced = ledger.sync().map_err(CliError::from);
    (imported, result.and(synced))
}

fn import_all(
    ledger: &Ledger,
    input: impl BufRead + Send + 'static,
    name: &str,
    trust: Trust,
    shutdown: &Shutdown,
    imported: &mut Imported,
    progress: &mut ImportProgress,
) -> Result<(), CliError> {
    let (sender, batches) = sync_channel(BATCHES_WAITING);
    let reader = ChainReader::new(input, name);
    let head = ledger.head().number();
    thread::Builder::new()
        .name("import-reader".into())
        .spawn(move || read_batches(reader, head, &sender))
        .map_err(|e| CliError::Stopped { part: "the import reader", reason: e.to_string() })?;

    let mut importer = Importer::new(ledger.clone(), trust);
    while !shutdown.is_triggered() {
        let batch = match batches.recv_timeout(SHUTDOWN_POLL_INTERVAL) {
            Ok(batch) => batch?,
            // The writer of a pipe may be slow.
            Err(RecvTimeoutError::Timeout) => continue,
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        };
        for entry in batch.entries {
            if shutdown.is_triggered() {
                break;
            }
            match entry? {
                ImportEntry::Old { number, hash } => {
                    check_same(number, hash, ledger.storage())?;
                    if (1..ledger.storage().first_block()).contains(&number) {
                        imported.too_old += 1;
                    } else {
                        imported.skipped += 1;
                    }
                }
                ImportEntry::New { block, certificate } => {
                    importer.import(block.clone(), certificate.as_ref())?;
                    imported.blocks += 1;
                    progress.executed(&block);
                }
            }
        }
        progress.read(batch.end);
    }

    tracing::warn!("import interrupted; run it again to resume");
    Ok(())
}

/// A block from the file.
enum ImportEntry {
    /// A block at or below the head, which only needs to be compared.
    Old { number: u64, hash: B256 },
    /// A block that needs to be executed.
    New { block: Arc<RecoveredBlock>, certificate: Option<Bytes> },
}

/// A batch of consecutive blocks from the file.
struct ImportBatch {
    /// The blocks in order. Processing stops at the first error.
    entries: Vec<Result<ImportEntry, CliError>>,
    /// The byte offset after the batch.
    end: u64,
}

/// Sends batches until the end of the input or an error, or until the receiver is dropped.
fn read_batches(mut reader: ChainReader<impl BufRead>, head: u64, sender: &SyncSender<Result<ImportBatch, CliError>>) {
    loop {
        let (batch, error) = read_batch(&mut reader, head);
        let last = batch.is_none();
        if let Some(batch) = batch
            && sender.send(Ok(batch)).is_err()
        {
            return;
        }
        if let Some(error) = error {
            // Sending only fails if the import has already ended with another error.
            let _ = sender.send(Err(error));
            return;
        }
        if last {
            return;
        }
    }
}

fn read_batch(reader: &mut ChainReader<impl BufRead>, head: u64) -> (Option<ImportBatch>, Option<CliError>) {
    let mut records = Vec::new();
    let mut bytes = 0;
    let mut end = 0;
    let mut error = None;
    while error.is_none() && bytes < BATCH_BYTES && records.len() < BATCH_BLOCKS {
        match reader.next() {
            Some(Ok(record)) => {
                bytes += record.bytes;
                end = record.offset + record.bytes;
                records.push(record);
            }
            Some(Err(e)) => error = Some(e),
            None => break,
        }
    }
    let entry = |ChainRecord { block, certificate, .. }| {
        if block.header.number <= head {
            return Ok(ImportEntry::Old { number: block.header.number, hash: block.header.hash_slow() });
        }
        Ok(ImportEntry::New { block: Arc::new(Ledger::recover(block, &|_| None)?), certificate })
    };
    let entries = records.into_par_iter().map(entry).collect();
    ((end > 0).then_some(ImportBatch { entries, end }), error)
}

/// Checks that a block at or below the head matches the stored one.
fn check_same(number: u64, hash: B256, storage: &Storage) -> Result<(), CliError> {
    let stored = storage.block_hash(number)?;
    if stored == Some(hash) {
        return Ok(());
    }
    let reason = match stored {
        // The directory was initialized from a snapshot of a later block.
        None if number < storage.first_block() => return Ok(()),
        Some(stored) => format!(
            "block {number} in the file is {hash}, but this data directory has {stored}: the file is from \
             another chain or branch"
        ),
        None => format!("block {number} is missing from this data directory"),
    };
    Err(CliError::Chain { reason })
}

/// Shows a progress bar on a terminal, and logs progress otherwise.
struct ImportProgress {
    bar: Option<ProgressBar>,
    logged: Instant,
    transactions: u64,
}

impl ImportProgress {
    fn new(bytes: Option<u64>) -> Self {
        let bar = io::stderr().is_terminal().then(|| {
            let (bar, template) = match bytes {
                Some(bytes) => (ProgressBar::new(bytes), "{bar:40} {binary_bytes}/{binary_total_bytes} {eta} {msg}"),
                None => (ProgressBar::new_spinner(), "{spinner} {binary_bytes} {elapsed} {msg}"),
            };
            // The template is a valid constant, and the default style is an acceptable fallback.
            bar.with_style(ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar()))
        });
        Self { bar, logged: Instant::now(), transactions: 0 }
    }

    fn executed(&mut self, block: &RecoveredBlock) {
        self.transactions += block.senders.len() as u64;
        if let Some(bar) = &self.bar {
            bar.set_message(format!("block {}", block.number()));
        } else if self.logged.elapsed() >= LOG_PERIOD {
            self.logged = Instant::now();
            tracing::info!(height = block.number(), transactions = self.transactions, "importing");
        }
    }

    fn read(&self, end: u64) {
        if let Some(bar) = &self.bar {
            bar.set_position(end);
        }
    }

    fn finish(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}
