//! The `pervade-archiver` binary.
use alloy_primitives::B256;
use clap::{Args, Parser, Subcommand};
use pervade_archiver::{Archive, Archiver, BillId, ReadingQuery, TrustedBlock, export, prove_bill, prove_readings};
use pervade_client::HttpRpcClient;
use pervade_sinks::{ExportFormat, clamped_rfc3339};
use std::{
    error::Error,
    fs::{self, File},
    io::{IsTerminal, stderr},
    num::{NonZeroU16, NonZeroU64, NonZeroUsize},
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
    time::Duration,
};
use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::EnvFilter;

/// The timeout for one page from the node.
const PAGE_TIMEOUT: Duration = Duration::from_secs(120);

type Result<T, E = Box<dyn Error>> = std::result::Result<T, E>;

#[derive(Parser)]
#[command(name = "pervade-archiver", about = "Archive the blocks, readings and bills of a Pervade chain")]
#[command(version = pervade_host::version_text(env!("CARGO_PKG_VERSION")))]
struct Cli {
    /// Directory, or s3://BUCKET/PREFIX with AWS_REGION, AWS_ENDPOINT_URL, and an IAM role or AWS_ACCESS_KEY_ID and
    /// AWS_SECRET_ACCESS_KEY
    #[arg(long, global = true, env = "PERVADE_ARCHIVE", value_name = "LOCATION", default_value = "archive")]
    archive: String,
    /// PEM file with additional certificate authorities for S3
    #[arg(long, global = true, env = "AWS_CA_BUNDLE", value_name = "FILE")]
    ca: Option<PathBuf>,
    /// Digest from an earlier `verify`. The command fails if the archive up to there has been rewritten
    #[arg(long, global = true, value_name = "HASH")]
    digest: Option<B256>,
    /// Log level, or filters
    #[arg(long, global = true, env = "RUST_LOG", value_name = "FILTER", default_value = "warn,pervade=info")]
    log: String,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Copy a node's history to the archive, and tell the node what it may prune
    Run(RunArgs),
    /// Read every file, and report those that are missing, changed or unlisted
    Verify,
    /// Write readings as CSV or JSON Lines
    Export {
        /// Output file, which must not exist yet. A name that ends in .jsonl or .ndjson selects JSON Lines
        file: PathBuf,
        #[command(flatten)]
        query: ReadingQuery,
        /// Include private readings
        #[arg(long)]
        private: bool,
        /// Name the corrections instead of applying them
        #[arg(long)]
        original: bool,
    },
    /// Write a proof bundle for a public thing or asset, which `pervade verify` checks
    Prove {
        #[command(flatten)]
        proof: ProofArgs,
        #[command(flatten)]
        query: ReadingQuery,
        /// Write the bundle even if it also shows the readings of other things
        #[arg(long, short)]
        yes: bool,
    },
    /// Write the proof of a bill, which `pervade verify` checks
    ProveBill {
        /// Number of the agreement
        agreement: u64,
        #[command(flatten)]
        proof: ProofArgs,
        /// Number of the agreement's period
        #[arg(long, value_name = "NUMBER")]
        period: NonZeroU16,
        /// Number of the agreement's item
        #[arg(long, value_name = "NUMBER", default_value = "1")]
        item: NonZeroUsize,
    },
}

#[derive(Args)]
struct RunArgs {
    /// JSON-RPC URL of the node. Append /KEY to pass an API key with the roles read and archive
    #[arg(
        long,
        env = "PERVADE_RPC",
        hide_env_values = true,
        value_name = "URL",
        default_value = "http://127.0.0.1:8545"
    )]
    rpc: String,
    /// Also archive the private readings and bills that the node holds. The API key needs the role private
    #[arg(long, env = "PERVADE_ARCHIVE_PRIVATE")]
    private: bool,
    /// Time between two updates. A longer one gives fewer and denser files, but delays erasures
    #[arg(long, env = "PERVADE_ARCHIVE_INTERVAL", value_name = "SECONDS", default_value = "3600")]
    interval: NonZeroU64,
    /// Begin a new archive although the node lacks early blocks
    #[arg(long)]
    start_late: bool,
    /// Exit after the blocks up to the current head, or at the first error
    #[arg(long)]
    once: bool,
}

#[derive(Args)]
struct ProofArgs {
    /// Output file, which must not exist yet
    file: PathBuf,
    /// Archived block that the verifier trusts, as printed by `pervade checkpoint`
    #[arg(long, value_name = "NUMBER:HASH")]
    checkpoint: Option<TrustedBlock>,
}

#[tokio::main(worker_threads = 1)]
async fn main() -> ExitCode {
    let Err(error) = Box::pin(execute(Cli::parse())).await else { return ExitCode::SUCCESS };
    eprintln!("pervade-archiver: {error}");
    ExitCode::FAILURE
}

async fn execute(cli: Cli) -> Result<()> {
    let filter = EnvFilter::try_new(&cli.log).map_err(|error| format!("--log: {error}"))?;
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_writer(stderr);
    log.log_internal_errors(false).with_ansi(stderr().is_terminal()).with_target(false).init();

    let mut archive = Archive::at(&cli.archive, cli.ca.as_deref())?;
    if cli.digest.is_some() || !matches!(cli.command, Command::Run(_)) {
        archive.refresh().await?;
    }
    if cli.digest.is_some_and(|digest| archive.manifests().iter().all(|manifest| manifest.digest != digest)) {
        return Err("--digest: the archive has been rewritten or shortened; restore it from a backup".into());
    }

    match cli.command {
        Command::Run(args) => return Box::pin(run(args, archive)).await,
        Command::Verify => {
            let digest = archive.last()?.digest;
            let problems = archive.verify().await?;
            if !problems.is_empty() {
                return Err(format!("the archive is damaged:\n{}", problems.join("\n")).into());
            }
            println!("verified   every file\ndigest     {digest}");
        }
        Command::Export { file, query, private, original } => {
            let query = ReadingQuery { private, original, ..query };
            let format = ExportFormat::of_file(&file);
            let count = write_new(&file, async |output| export(&archive, &query, format, output).await).await?;
            println!("exported   {count} readings to {}", file.display());
        }
        Command::Prove { proof: ProofArgs { file, checkpoint }, query, yes } => {
            let prove = async |output: &mut File| -> Result<usize> {
                let written = prove_readings(&archive, &query, checkpoint, output).await?;
                if !yes && !written.bystanders.is_empty() {
                    let reason = "the bundle would also show the readings of other things in the same transactions, \
                                  which may belong to other members; pass --yes to write it";
                    return Err(reason.into());
                }
                Ok(written.blocks)
            };
            let count = write_new(&file, prove).await?;
            println!("proved     the readings of {count} blocks in {}", file.display());
        }
        Command::ProveBill { agreement, proof: ProofArgs { file, checkpoint }, period, item } => {
            let bill = BillId { agreement, period: period.get() - 1, item: item.get() - 1 };
            write_new(&file, async |output| prove_bill(&archive, bill, checkpoint, output).await).await?;
            println!("proved     the bill in {}", file.display());
        }
    }

    let last = archive.last()?;
    let [from, to] = [last.first_time, last.last_time].map(|time| clamped_rfc3339(time.saturating_mul(1_000)));
    println!("archive    blocks {} to {}, from {from} to {to}", last.first_block, last.next_block.saturating_sub(1));
    Ok(())
}

async fn run(args: RunArgs, archive: Archive) -> Result<()> {
    let node = HttpRpcClient::new(&args.rpc).map_err(|_| "--rpc: use the form http://127.0.0.1:8545")?;
    let archiver = Archiver::new(Arc::new(node.with_timeout(PAGE_TIMEOUT)), archive);
    let mut archiver = archiver.with_private(args.private).with_late_start(args.start_late);
    if args.once {
        return Ok(archiver.catch_up_or_retry(Duration::ZERO).await?);
    }
    pervade_host::warn_if_development_build();
    // The first process of a container ignores the signals that it does not handle.
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        () = archiver.run(Duration::from_secs(args.interval.get())) => {}
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    Ok(())
}

/// Creates a file that appears only when it is complete.
async fn write_new<T, E>(path: &Path, write: impl AsyncFnOnce(&mut File) -> Result<T, E>) -> Result<T>
where
    Box<dyn Error>: From<E>,
{
    if path.exists() {
        return Err(format!("{} already exists; delete it or choose another name", path.display()).into());
    }
    let unfinished = path.with_added_extension("part");
    let mut file = File::create(&unfinished).map_err(|error| format!("{}: {error}", path.display()))?;
    let written = write(&mut file).await.inspect_err(|_| drop(fs::remove_file(&unfinished)))?;
    file.sync_all()?;
    pervade_host::fs::persist(&unfinished, path)?;
    Ok(written)
}
