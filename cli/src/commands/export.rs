//! `pervade export`: writes stored blocks and their certificates to a file for `pervade import`. For Ethereum chains,
//! geth can read the file too.
use super::{DataDirArgs, write_new};
use crate::CliError;
use alloy_rlp::Encodable;
use clap::Args;
use pervade_node::{files, ledger::Certificates};
use pervade_storage::{Storage, StorageError, StorageOptions};
use std::{
    fs::File,
    io::{self, BufWriter, Write},
    path::{Path, PathBuf},
};

/// Arguments of `pervade export`.
#[derive(Debug, Args)]
pub struct ExportArgs {
    /// The data directory.
    #[command(flatten)]
    pub data: DataDirArgs,
    /// Output file, which must not exist yet; - for standard output
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// First block [default: 1, or the oldest stored block]
    #[arg(value_name = "FIRST", requires = "last")]
    pub first: Option<u64>,
    /// Last block [default: the head]
    #[arg(value_name = "LAST")]
    pub last: Option<u64>,
    /// Write a verifiable state and the blocks after it, from which a new node can start. --history.blocks sets how
    /// many recent blocks the snapshot covers
    #[arg(long, conflicts_with = "first")]
    pub snapshot: bool,
}

/// Runs `pervade export`.
///
/// # Errors
/// Returns an error if the directory cannot be opened, a block is missing, or the file cannot be written.
pub fn run(args: &ExportArgs) -> Result<(), CliError> {
    if args.snapshot {
        return super::snapshot::export(&args.data, &args.file);
    }
    // Keep all database files open, because a running node may delete files that have not been read yet.
    let _ = files::raise_limit(0);
    let options = StorageOptions { read_only: true, open_files_max: -1, ..args.data.storage_options()? };
    let (spec, storage) = args.data.datadir()?.open_chain(args.data.chain.chain.as_deref(), options)?;
    let first = args.first.unwrap_or_else(|| storage.first_block().max(1));
    let last = args.last.unwrap_or_else(|| storage.head().number());
    if last > storage.head().number() || first > last.saturating_add(1) {
        let reason = format!("blocks {first} to {last} do not exist: the head is block {}", storage.head().number());
        return Err(CliError::Chain { reason });
    }
    if args.file == Path::new("-") {
        let mut output = export(&storage, first, last, BufWriter::new(io::stdout().lock()))?;
        output.flush().map_err(CliError::file("write", &args.file))?;
    } else {
        write_new(&args.file, |path| {
            let file = File::create(path).map_err(CliError::file("write", path))?;
            let written = export(&storage, first, last, BufWriter::new(file))?;
            let file = written.into_inner().map_err(|error| CliError::file("write", path)(error.into_error()))?;
            file.sync_all().map_err(CliError::file("write", path))
        })?;
    }
    eprintln!("exported blocks {first} to {last}");

    // The genesis block needs no certificate.
    let first = first.max(1);
    if Certificates::are_meaningful(&spec) && first <= last && storage.certificate(first)?.is_none() {
        eprintln!(
            "block {first} has no certificate in this data directory, so importing the file requires --trust-file"
        );
    }
    Ok(())
}

/// Writes the blocks `first..=last` to `output`, each preceded by its certificate if it has one. Returns the writer.
///
/// # Errors
/// Returns an error if a block is missing or writing fails.
pub fn export<W: Write>(storage: &Storage, first: u64, last: u64, mut output: W) -> Result<W, CliError> {
    let mut encoded = Vec::new();
    for number in first..=last {
        let block = storage.block(number)?.ok_or(StorageError::UnknownBlock { number })?;
        encoded.clear();
        encoded.extend(storage.certificate(number)?.unwrap_or_default());
        block.block.encode(&mut encoded);
        output.write_all(&encoded).map_err(CliError::file("write", "output"))?;
    }
    Ok(output)
}
