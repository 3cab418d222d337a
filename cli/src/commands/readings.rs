//! `pervade readings`: writes readings to files, as a table or with their proofs, and corrects them.
use super::{
    corrections::{self, CorrectionArgs, DecodeArgs, InvalidateArgs, ListArgs},
    names, print_field,
    sink::{PAGE_TIMEOUT, sink_error},
    time::{check_range, parse_time},
    write_new,
};
use crate::{
    CliError,
    account::{Account, AccountArgs},
    commands::address::address,
    remote::{Remote, RemoteArgs},
};
use alloy_primitives::{Address, B256, U64, keccak256};
use clap::{Args, Subcommand};
use indicatif::{ProgressBar, ProgressStyle};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings::countReadingsCall;
use pervade_node::checkpoint::Checkpoint;
use pervade_rpc_types::{
    BundlePage, BundleRequest, COUNTED_BUNDLE_VERSION, CertifiedHeader, EventFilter, GapReason, HistoryGap,
    ObservationPage, PrivateStatus, ProofBundle, ReadingView, SinkProblem, ThingName,
};
use pervade_sinks::{
    Batch, Body, Event, EventId, ExportFormat, Feed, NodeClient, ReadingFilter, ReadingWriter, SinkError,
    clamped_rfc3339,
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, Write},
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

/// The maximum time for which an export or a proof waits for a private batch that the node is fetching.
const BATCH_WAIT_MAX: Duration = Duration::from_secs(30);
/// The time between two requests while it waits.
const BATCH_POLL_PERIOD: Duration = Duration::from_millis(200);
/// The maximum number of things in a bundle whose owners are looked up.
const OWNER_LOOKUPS_MAX: usize = 1_024;

/// The subcommands of `pervade readings`.
#[derive(Debug, Subcommand)]
pub enum ReadingsCommand {
    /// Write the readings of a time range as CSV or JSON Lines, in chain order
    Export(ExportReadingsArgs),
    /// Write a proof bundle for a thing or an asset, which `pervade verify` checks offline
    Prove(ProveArgs),
    /// Have the chain count the readings of a public thing or fleet from now on, so that its proof bundles show that
    /// none is missing. This adds gas to each message, and cannot be undone
    Count(CountArgs),
    /// Mark a range of the readings of your thing or fleet as invalid, so that queries and exports leave them out. Bills
    /// and contracts do not change
    Invalidate(InvalidateArgs),
    /// Decode the stored messages of your thing or fleet again with a corrected mapping, so that queries and exports show
    /// the new values. Bills and contracts do not change
    Decode(DecodeArgs),
    /// List the corrections of readings, and whether the node applies them
    Corrections(ListArgs),
    /// Have your member's nodes apply a correction that another member has made
    Accept(CorrectionArgs),
    /// End a correction, so that the original readings count again
    Withdraw(CorrectionArgs),
}

/// Arguments of `pervade readings count`.
#[derive(Debug, Args)]
pub struct CountArgs {
    /// URI of the thing or fleet, or its 0x-prefixed on-chain ID
    #[arg(value_name = "THING")]
    pub thing: String,
    /// The thing's owner.
    #[command(flatten)]
    pub account: AccountArgs,
}

/// The period and the node.
#[derive(Debug, Args)]
pub struct PeriodArgs {
    /// Start of the range of event times: a UTC date, an RFC 3339 time, or a duration before now such as 24h
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub from: Option<u64>,
    /// End of the range, which is not included
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub to: Option<u64>,
    /// Use whatever history the node retains, instead of failing if it has pruned some
    #[arg(long)]
    pub retained: bool,
    /// The node to read from.
    #[command(flatten)]
    pub remote: RemoteArgs,
}

/// Arguments of `pervade readings export`.
#[derive(Debug, Args)]
pub struct ExportReadingsArgs {
    /// Output file, which must not exist yet; - for standard output
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Format [default: jsonl if the file name ends in .jsonl or .ndjson, otherwise csv]
    #[arg(long)]
    pub format: Option<ExportFormat>,
    /// Include the private readings that the node holds, which needs an API key with the role private [default: only if
    /// --thing is private]
    #[arg(long)]
    pub private: bool,
    /// Include repeats, and name the corrections instead of applying them
    #[arg(long)]
    pub original: bool,
    /// The things, assets and properties.
    #[command(flatten)]
    pub filter: ReadingFilter,
    /// The period and the node.
    #[command(flatten)]
    pub period: PeriodArgs,
}

/// Arguments of `pervade readings prove`.
#[derive(Debug, Args)]
pub struct ProveArgs {
    /// Output file, which must not exist yet
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// ID or on-chain identifier of the thing that reported the readings
    #[arg(long, value_name = "ID", required_unless_present = "subject")]
    pub thing: Option<String>,
    /// Owner of the thing, in case other accounts use the same ID
    #[arg(long, value_name = "ADDRESS", requires = "thing", value_parser = address)]
    pub owner: Option<Address>,
    /// On-chain identifier of the private fleet, in case the node has no message of the device that --thing identifies
    #[arg(long, value_name = "STREAM", requires = "thing")]
    pub fleet: Option<B256>,
    /// ID or 32-byte subject of the asset that the readings describe
    #[arg(long, value_name = "ASSET")]
    pub subject: Option<String>,
    /// Block that the verifier trusts, as printed by `pervade checkpoint`. A development node needs one after the readings
    #[arg(long, value_name = "NUMBER:HASH")]
    pub checkpoint: Option<Checkpoint>,
    /// Do not ask before writing a bundle that also shows the readings of other owners' things
    #[arg(long, short)]
    pub yes: bool,
    /// The period and the node.
    #[command(flatten)]
    pub period: PeriodArgs,
}

/// Runs a subcommand of `pervade readings`.
///
/// # Errors
/// Returns an error if the node does not have the whole range, or the file cannot be written.
pub fn run(command: &ReadingsCommand) -> Result<(), CliError> {
    match command {
        ReadingsCommand::Count(args) => super::block_on(start_counting(args))?,
        ReadingsCommand::Invalidate(args) => super::block_on(corrections::invalidate(args))?,
        ReadingsCommand::Decode(args) => super::block_on(corrections::decode(args))?,
        ReadingsCommand::Corrections(args) => super::block_on(corrections::list(args))?,
        ReadingsCommand::Accept(args) => super::block_on(corrections::accept(args))?,
        ReadingsCommand::Withdraw(args) => super::block_on(corrections::withdraw(args))?,
        ReadingsCommand::Export(args) if args.file == Path::new("-") => {
            match super::block_on(export(args, io::stdout().lock()))? {
                // A reader such as `head` closes the output early.
                Err(CliError::File { source, .. }) if source.kind() == io::ErrorKind::BrokenPipe => Ok(()),
                exported => exported.map(drop),
            }
        }
        ReadingsCommand::Export(args) => {
            let count = write_synced(&args.file, |file| super::block_on(export(args, file))?)?;
            print_field("exported", &format!("{count} readings to {}", args.file.display()));
            Ok(())
        }
        ReadingsCommand::Prove(args) => {
            let covered = write_synced(&args.file, |file| super::block_on(prove(args, file))?)?;
            print_field("proved", &format!("the readings of {covered} in {}", args.file.display()));
            let anchor = args.checkpoint.map(|checkpoint| format!(" --checkpoint {checkpoint}")).unwrap_or_default();
            print_field(
                "verify",
                &format!("pervade verify {} --from-genesis genesis.json{anchor}", args.file.display()),
            );
            Ok(())
        }
    }
}

async fn start_counting(args: &CountArgs) -> Result<(), CliError> {
    let account = Account::open(&args.account).await?;
    let thing = names::find(&account.node, &args.thing, Some(account.address())).await?;
    account.send(THINGS_ADDRESS, &countReadingsCall { thing }).await?;
    print_field("counting", &format!("the readings of {thing}"));
    Ok(())
}

pub(super) fn write_synced<T>(path: &Path, write: impl FnOnce(&File) -> Result<T, CliError>) -> Result<T, CliError> {
    write_new(path, |unfinished| {
        let file = File::create(unfinished).map_err(CliError::file("write", path))?;
        let written = write(&file)?;
        file.sync_all().map(|()| written).map_err(CliError::file("write", path))
    })
}

/// Returns a progress bar over the blocks from `first` to `last`. It is hidden unless the error output is a terminal.
fn progress_bar(first: u64, last: u64) -> ProgressBar {
    let style = ProgressStyle::with_template("{wide_bar} {percent:>3}%  {msg}  {eta} left");
    ProgressBar::new(last.saturating_sub(first)).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}

fn read_error(error: SinkError) -> CliError {
    match error.problem {
        SinkProblem::Pruned => {
            let hint = "--retained uses what this node still has, and `pervade-archiver export` reads an archive";
            CliError::Call { reason: format!("{}. Hint: {hint}", error.detail) }
        }
        _ => sink_error(error),
    }
}

/// Resolves the names of a filter, and warns of the readings that a reused ID leaves out.
async fn resolve(node: &dyn NodeClient, names: &ReadingFilter) -> Result<EventFilter, CliError> {
    let resolved = names.resolve(node).await.map_err(sink_error)?;
    for warning in names.retired_thing_warnings(node, &resolved).await {
        eprintln!("warning: {warning}");
    }
    Ok(resolved)
}

async fn export(args: &ExportReadingsArgs, output: impl Write) -> Result<usize, CliError> {
    check_range(args.period.from, args.period.to)?;
    args.filter.check_owner().map_err(sink_error)?;
    let node: Arc<dyn NodeClient> = Arc::new(Remote::new(&args.period.remote.rpc).client(PAGE_TIMEOUT)?);
    let extent = Feed::current_extent(&*node).await.map_err(sink_error)?;
    let named = resolve(&*node, &args.filter).await?;
    let filter = EventFilter {
        private: args.private || named.private,
        view: Some(if args.original { ReadingView::Original } else { ReadingView::Corrected }),
        to_block: Some(extent.head),
        from_time_ms: args.period.from.map(U64::from),
        to_time_ms: args.period.to.map(U64::from),
        ..named
    };
    if filter.private || has_private_stream(&args.period, &filter.source).await {
        warn_of_gaps(&args.period, &filter).await?;
    }

    let format = args.format.unwrap_or(ExportFormat::of_file(&args.file));
    let start = if args.original { ReadingWriter::for_originals } else { ReadingWriter::new };
    let mut writer = start(output, format).map_err(CliError::file("write", &args.file))?;
    let earliest = extent.from_block.to::<u64>();
    let head = extent.head.to::<u64>();
    let is_pruned = filter.private && earliest > 1;
    if is_pruned && !args.period.retained {
        check_public_history(node.clone(), &args.filter, &filter).await?;
    }

    // The private store outlasts the blocks, so the private readings of pruned blocks are a part of their own.
    let mut parts = Vec::new();
    if is_pruned {
        parts
            .push((1, EventFilter { without_blocks: true, to_block: Some(U64::from(earliest - 1)), ..filter.clone() }));
    }
    parts.push((if args.period.retained || is_pruned { earliest } else { 1 }, filter.clone()));

    let mut unseen = BTreeSet::from_iter(filter.subject.iter().chain(&filter.property).copied());
    let mut unknown_things = args.filter.unknown_things(&*node, filter.private).await;
    let mut count = 0;
    let start = if is_pruned { 1 } else { earliest };
    let progress = progress_bar(start, head);
    for (first, part) in &parts {
        let last: u64 = part.to_block.unwrap_or_default().to();
        let mut next = EventId::start_of(*first);
        let mut feed = Feed::new(node.clone(), part.clone());
        let mut advanced = Instant::now();
        loop {
            let batch = feed.read(next).await.map_err(read_error)?;
            if batch.next > next {
                advanced = Instant::now();
            } else if advanced.elapsed() > BATCH_WAIT_MAX {
                let reason = format!("the node still lacks a private batch of block {}; retry later", next.block);
                return Err(CliError::Call { reason });
            } else if next.block <= last {
                tokio::time::sleep(BATCH_POLL_PERIOD).await;
            }

            progress.suspend(|| warn_of_omissions(&batch));
            for event in &batch.events {
                if let Body::Reading(reading) = &event.body {
                    unseen.remove(&reading.subject);
                    unseen.remove(&reading.field.property);
                    if let Some(source) = &event.source {
                        unknown_things.remove(&source.thing);
                    }
                    count += 1;
                }
            }

            writer.write(&batch.events).map_err(CliError::file("write", &args.file))?;
            next = batch.next;
            progress.set_message(format!("{count} readings"));
            progress.set_position(next.block.saturating_sub(start));
            if next.block > last {
                break;
            }
        }
    }
    progress.finish_and_clear();

    // Any text is a valid name, so only the readings outside the export can tell a mistake from a quiet period.
    let all = EventFilter {
        subject: Vec::new(),
        property: Vec::new(),
        from_time_ms: None,
        to_time_ms: None,
        view: Some(ReadingView::Original),
        ..filter.clone()
    };
    let subjects = args.filter.subject.iter().zip(&filter.subject).filter(|(_, hash)| unseen.contains(*hash));
    let subjects = subjects.map(|(name, hash)| ("subject", name, EventFilter { subject: vec![*hash], ..all.clone() }));
    let properties = args.filter.property.iter().zip(&filter.property).filter(|(_, hash)| unseen.contains(*hash));
    let properties =
        properties.map(|(iri, hash)| ("property", iri, EventFilter { property: vec![*hash], ..all.clone() }));
    for (setting, name, only) in subjects.chain(properties) {
        if has_no_readings(&node, &only, &parts).await? {
            let reason = format!("the selected things have no reading with {name} in any period; check the full name");
            return Err(CliError::Setting { setting, reason });
        }
    }
    for thing in unknown_things {
        eprintln!(
            "warning: the node does not know --thing {thing}, and the export has no reading of it; check the identifier, or add --private for a private device"
        );
    }
    if count == 0 {
        eprintln!("warning: the node has no matching readings in this range");
    }
    Ok(count)
}

/// Fails if the node has pruned public readings that an export with private ones would have too.
async fn check_public_history(
    node: Arc<dyn NodeClient>,
    names: &ReadingFilter,
    filter: &EventFilter,
) -> Result<(), CliError> {
    let mut public = EventFilter { private: false, limit: Some(U64::from(1)), ..filter.clone() };
    public.source.clear();
    public.fleet.clear();
    for name in &names.thing {
        let one = ReadingFilter { thing: vec![name.clone()], ..names.clone() };
        let resolved = one.resolve(&*node).await.map_err(sink_error)?;
        if !resolved.private {
            public.source.extend(resolved.source);
            public.fleet.extend(resolved.fleet);
        }
    }
    if names.thing.is_empty() || !public.source.is_empty() || !public.fleet.is_empty() {
        Feed::new(node, public).read(EventId::start_of(1)).await.map_err(read_error)?;
    }
    Ok(())
}

/// Returns whether no reading matches in the parts of an export, each of which follows its first block. A missing
/// private batch counts as a match.
async fn has_no_readings(
    node: &Arc<dyn NodeClient>,
    filter: &EventFilter,
    parts: &[(u64, EventFilter)],
) -> Result<bool, CliError> {
    for (first, part) in parts {
        let last: u64 = part.to_block.unwrap_or_default().to();
        let within = EventFilter { without_blocks: part.without_blocks, to_block: part.to_block, ..filter.clone() };
        let mut feed = Feed::new(node.clone(), within);
        let mut next = EventId::start_of(*first);
        while next.block <= last {
            let batch = feed.read(next).await.map_err(read_error)?;
            if batch.next == next || batch.events.iter().any(Event::is_reading) {
                return Ok(false);
            }
            next = batch.next;
        }
    }
    Ok(true)
}

/// Returns whether a source is a private stream. The identifier of a retired one does not make a filter private.
async fn has_private_stream(period: &PeriodArgs, sources: &[B256]) -> bool {
    let remote = Remote::new(&period.remote.rpc);
    for source in sources {
        // Not every client may call contracts.
        if matches!(super::private::stream_on_chain(&remote, *source).await, Ok(Some(_))) {
            return true;
        }
    }
    false
}

/// Prints the periods for which the node cannot serve the private things of an export.
async fn warn_of_gaps(period: &PeriodArgs, filter: &EventFilter) -> Result<(), CliError> {
    let remote = Remote::new(&period.remote.rpc);
    let mut sources = filter.source.clone();
    if sources.is_empty() && filter.fleet.is_empty() {
        let status: PrivateStatus = remote.call_within("pervade_privateStatus", json!([]), PAGE_TIMEOUT).await?;
        if !status.is_synced {
            return Err(remote.error("the private store is catching up; retry later".into()));
        }
        if status.streams.is_empty() {
            eprintln!("warning: the node reads no private stream; see `pervade private status`");
        }
        // As a source, a stream stands for all of its devices.
        sources.extend(status.streams.iter().map(|held| held.stream));
    }

    let named = filter.fleet.iter().map(|fleet| ("fleet", fleet)).chain(sources.iter().map(|tag| ("source", tag)));
    for (field, name) in named {
        let query = json!([{
            field: name, "fromBlock": "earliest", "fromTimeMs": filter.from_time_ms, "toTimeMs": filter.to_time_ms,
            "limit": "0x1",
        }]);
        let page: ObservationPage = request_page(&remote, "pervade_getObservations", query).await?;
        // The feed waits for the batches that are on their way, and reports the rejected messages itself.
        let is_lacking =
            |gap: &&HistoryGap| matches!(gap.reason, GapReason::Disputed | GapReason::NotReader | GapReason::Erased);
        for gap in page.gaps.iter().flatten().filter(is_lacking) {
            warn_of(&HistoryGap { device: gap.device.or(Some(*name)), ..*gap });
        }
    }
    Ok(())
}

fn warn_of(gap: &HistoryGap) {
    let [from, to] = [gap.from_time_ms, gap.to_time_ms].map(|time| clamped_rfc3339(time.to()));
    let device = gap.device.map_or("private devices".to_owned(), |device| device.to_string());
    eprintln!("warning: readings of {device} from {from} to {to} are {}", gap.reason.describe());
}

/// Prints what a page of an export lacks.
fn warn_of_omissions(batch: &Batch) {
    batch.rejected.iter().for_each(warn_of);
    let (skipped, private): (Vec<_>, Vec<_>) =
        batch.events.iter().filter(|event| !event.is_reading()).partition(|event| event.is_public_gap());
    if let Some((first, last)) = skipped.first().zip(skipped.last()) {
        let [from, to] = [first.time_ms, last.time_ms].map(clamped_rfc3339);
        eprintln!(
            "warning: readings of contract events from {from} to {to} are missing, because they used too little gas"
        );
    }
    if !private.is_empty() {
        eprintln!(
            "warning: private batches are missing in {} places; they are disputed, or the access has ended",
            private.len()
        );
    }
}

/// Writes the bundles, and returns what they cover, if anything.
async fn prove(args: &ProveArgs, file: &File) -> Result<String, CliError> {
    check_range(args.period.from, args.period.to)?;
    let remote = Remote::new(&args.period.remote.rpc);
    let client = remote.client(PAGE_TIMEOUT)?;
    let extent = Feed::current_extent(&client).await.map_err(sink_error)?;
    let thing = args.thing.iter().cloned().collect();
    let subject = args.subject.iter().cloned().collect();
    let filter = ReadingFilter { thing, subject, owner: args.owner, property: Vec::new() };
    let filter = resolve(&client, &filter).await?;
    if !filter.fleet.is_empty() {
        return Err(CliError::Setting { setting: "thing", reason: "is a fleet; name one of its devices".into() });
    }
    let request = BundleRequest {
        source: filter.source.first().copied(),
        subject: filter.subject.first().copied(),
        from_time_ms: args.period.from.map(U64::from),
        to_time_ms: args.period.to.map(U64::from),
        from_block: args.period.retained.then_some(extent.from_block),
        to_block: Some(extent.head),
        checkpoint: args.checkpoint.map(|checkpoint| U64::from(checkpoint.number)),
        fleet: args.fleet,
        from_batch: None,
        complete: args.subject.is_none() && !args.period.retained,
    };
    let asset = args.subject.as_deref().map(|asset| pervade_semantics::canonical(asset).into_owned());
    let asset = asset.filter(|asset| Some(keccak256(asset)) == request.subject);
    let covered = write_bundles(&remote, request, asset, args, file).await?;
    covered.ok_or_else(|| remote.error("this thing or asset has no provable readings in this period".into()))
}

/// Appends all pages of a request to a file, with the ID of its asset. Returns what they cover.
async fn write_bundles(
    remote: &Remote,
    mut request: BundleRequest,
    asset: Option<String>,
    args: &ProveArgs,
    mut file: &File,
) -> Result<Option<String>, CliError> {
    let [first, last] = [request.from_block, request.to_block].map(Option::unwrap_or_default);
    let mut blocks = 0;
    let mut batches = None;
    let mut sources = BTreeSet::new();
    let mut bystanders = BTreeSet::new();
    let progress = progress_bar(first.to(), last.to());
    loop {
        let BundlePage { mut bundle, next, next_batch } =
            request_page(remote, "pervade_getProofBundle", json!([request])).await?;
        check_anchor(&bundle, args.checkpoint)?;
        bystanders.extend(pervade_proofs::bystanders(&bundle));
        sources.extend(bundle.things.iter().map(ThingName::identifier));
        request.complete = bundle.version == COUNTED_BUNDLE_VERSION;

        if let Some(proof) = &bundle.private {
            *batches.get_or_insert(0) += proof.batches.len();
        } else {
            blocks += bundle.blocks.len();
            bundle.labels.extend(asset.clone());
        }
        if bundle.private.is_some() || bundle.counts.is_some() || !bundle.blocks.is_empty() {
            let line = serde_json::to_string(&bundle).unwrap_or_default() + "\n";
            file.write_all(line.as_bytes()).map_err(CliError::file("write", &args.file))?;
        }

        // A page continues with further private batches, or else with further blocks.
        if next_batch.is_some() {
            request.from_batch = next_batch;
            progress.set_message(format!("{} private batches", batches.unwrap_or(0)));
            continue;
        }
        let Some(next) = next else { break };
        request.from_block = Some(next);
        progress.set_message(format!("{blocks} blocks with readings"));
        progress.set_position(next.saturating_sub(first).to());
    }
    progress.finish_and_clear();

    if !bystanders.is_empty() {
        let count = bystanders.len();
        print_field("reveals", &format!("the readings of other things in the same transactions; things: {count}"));
        if !args.yes && !have_one_owner(remote, &(&sources | &bystanders)).await? {
            print_field("warning", "some may belong to other members, who have not shared them outside the network");
            super::private::confirm("Write the bundle?", false)?;
        }
    }

    Ok(match (batches, blocks) {
        (Some(batches), _) => Some(format!("{batches} private batches")),
        (None, 0) if !request.complete => None,
        (None, _) => Some(format!("{blocks} blocks")),
    })
}

/// Returns whether the sources are known to be things of a single account.
async fn have_one_owner(remote: &Remote, sources: &BTreeSet<B256>) -> Result<bool, CliError> {
    if sources.len() > OWNER_LOOKUPS_MAX {
        return Ok(false);
    }
    let mut owners = BTreeSet::new();
    for source in sources {
        let Some(thing) = names::get(remote, *source).await? else { return Ok(false) };
        owners.insert(thing.owner);
    }
    Ok(owners.len() == 1)
}

/// Requests a page, and waits for the private batches that the node is fetching or erasing.
async fn request_page<T: DeserializeOwned>(node: &Remote, method: &'static str, params: Value) -> Result<T, CliError> {
    let started = Instant::now();
    let is_early = |reason: &str| reason.ends_with(GapReason::Fetching.describe()) || reason.ends_with("retry later");
    loop {
        match node.call_within(method, params.clone(), PAGE_TIMEOUT).await {
            Err(CliError::Remote { reason, .. }) if is_early(&reason) && started.elapsed() < BATCH_WAIT_MAX => {
                tokio::time::sleep(BATCH_POLL_PERIOD).await;
            }
            page => return page,
        }
    }
}

/// Checks that a verifier will be able to link the blocks of a bundle to what it trusts.
fn check_anchor(bundle: &ProofBundle, checkpoint: Option<Checkpoint>) -> Result<(), CliError> {
    let headers = bundle.checkpoint.as_ref().map(|link| &link.headers[..]).unwrap_or_default();
    let is_linked = |block: &CertifiedHeader| block.certificate.is_some() || headers.contains(&block.header);
    let reason = if headers.first().map(keccak256) != checkpoint.map(|checkpoint| checkpoint.hash) {
        "the node has another block with this number"
    } else if !bundle
        .blocks
        .iter()
        .map(|block| &block.block)
        .chain(bundle.private.as_ref().map(|it| &it.block))
        .chain(bundle.counts.as_ref().map(|it| &it.block))
        .all(is_linked)
    {
        "a development node has no commit certificates, so name a block after the readings: --checkpoint $(pervade checkpoint)"
    } else {
        return Ok(());
    };
    Err(CliError::Setting { setting: "checkpoint", reason: reason.into() })
}
