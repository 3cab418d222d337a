//! Fetches and verifies content from IPFS, following the Trustless Gateway specification.
//!
//! ```text
//!  CID ──► /ipfs/CID?format=car   one archive with the needed blocks ──┐
//!   │                                                                  ├─► verify hashes ──► read file ──► proof
//!   └────► /ipfs/CID?format=raw   one block per request ───────────────┘
//! ```
//!
//! An IPFS gateway may omit blocks, add unrelated ones or truncate the archive. Missing blocks are requested
//! individually. If a block does not match its hash, the next gateway is tried. A gateway that lacks a file searches
//! for it for minutes, so the next one is also asked after a share of the attempt's time.
use crate::{
    context::BindingContext,
    error::{Failure, FailureCode},
    exchange::Exchange,
    limits,
    protocols::http,
    target::Target,
    thing::{Form, Operation, Security},
};
use bytes::Bytes;
use futures_util::{StreamExt, stream::FuturesUnordered};
use pervade_attestation::{AttestationError, CarReader, ContentId, CountingMeter, read_file};
use std::collections::BTreeMap;
use tokio::time::timeout;

/// A byte range of a file on IPFS.
pub(crate) struct ContentRequest {
    id: ContentId,
    offset: u64,
    /// The number of bytes, or 0 to read to the end of the file.
    length: u64,
}

impl ContentRequest {
    /// Creates a range from a CID in binary or text form.
    ///
    /// # Errors
    /// Returns a `Malformed` failure if the CID is invalid.
    pub(crate) fn parse(id: &[u8], offset: u64, length: u64) -> Result<Self, Failure> {
        let id = ContentId::parse(id).map_err(|error| Failure::malformed(error.to_string()))?;
        Ok(Self { id, offset, length })
    }

    /// Returns the query string that requests the range as a CAR archive (IPIP-402).
    fn archive_query(&self) -> String {
        let end = match self.length {
            0 => "*".to_owned(),
            length => self.offset.saturating_add(length).saturating_sub(1).to_string(),
        };
        format!("format=car&dag-scope=entity&entity-bytes={}:{end}", self.offset)
    }
}

/// Fetches the blocks that prove a range from the first IPFS gateway that serves them. The caller limits the time.
///
/// # Errors
/// Returns the [`Failure`] of the last gateway, or a `NotAllowed` failure if none is configured.
pub(crate) async fn fetch(context: &BindingContext, range: &ContentRequest) -> Result<Vec<Bytes>, Failure> {
    let mut last = Failure::not_allowed("no IPFS gateway is configured; add an [[ipfs]] section");
    let config = context.policy.config();
    // Even the last gateway gets more than half of the attempt's time.
    let shares = u32::try_from(config.ipfs.len()).unwrap_or(u32::MAX).saturating_mul(2);
    let head_start = config.attempt_timeout.checked_div(shares).unwrap_or(config.attempt_timeout);
    let mut waiting = config.ipfs.iter();
    let mut running = FuturesUnordered::new();
    loop {
        if let Some(gateway) = waiting.next() {
            running.push(fetch_from(context, gateway, range));
        }
        let Ok(ended) = timeout(head_start, running.next()).await else { continue };
        let Some(result) = ended else { return Err(last) };
        match result {
            Ok(proof) => return Ok(proof),
            Err(failure) if failure.code == FailureCode::TooLarge => {
                let hint = "a proof has whole chunks; request a range within one chunk, as FileClient.sol does, and \
                            add the file with chunks of at most 1 MiB";
                last = Failure { reason: format!("{}; {hint}", failure.reason), ..failure };
            }
            // One gateway's limit must not delay the retry at the others.
            Err(failure) if config.ipfs.len() > 1 => last = Failure { retry_after: None, ..failure },
            Err(failure) => last = failure,
        }
    }
}

async fn fetch_from(context: &BindingContext, gateway: &Target, range: &ContentRequest) -> Result<Vec<Bytes>, Failure> {
    let mut blocks = VerifiedBlocks::default();
    match get(context, gateway, &range.id, &range.archive_query()).await {
        Ok(archive) => blocks.add_archive(&archive)?,
        // The gateway may not support archives, or the archive may be too large. Fall back to single blocks.
        Err(failure) if matches!(failure.code, FailureCode::RejectedByThing | FailureCode::TooLarge) => {}
        Err(failure) => return Err(failure),
    }
    loop {
        match blocks.read(range)? {
            ReadProgress::Done(proof) => return Ok(proof),
            ReadProgress::Missing(id) => {
                let block = get(context, gateway, &id, "format=raw").await?;
                blocks.add(id, block)?;
            }
        }
    }
}

/// Sends one request to an IPFS gateway, subject to the same policy as any other request.
async fn get(context: &BindingContext, gateway: &Target, id: &ContentId, query: &str) -> Result<Bytes, Failure> {
    let mut target = gateway.clone();
    target.path = format!("{}/ipfs/{id}", gateway.path.trim_end_matches('/'));
    target.query = Some(query.to_owned());
    // Kubo redirects requests for the name `localhost` to a subdomain, but serves those for its address.
    let admitted = context.policy.admit(target).await?.without_localhost();
    let form = Form { security: vec![Security::NoSec], ..Form::default() };
    let exchange = Exchange {
        operation: Operation::ReadProperty,
        form,
        body: None,
        data: None,
        key: [0; 32],
        handover: Default::default(),
    };
    Ok(http::perform(context, &admitted, &exchange, limits::CONTENT_BYTES_MAX).await?.body)
}

/// The blocks that have been verified against their CIDs.
#[derive(Default)]
struct VerifiedBlocks {
    known: BTreeMap<ContentId, Bytes>,
    fetched_bytes: usize,
}

/// The result of trying to read a file from the available blocks.
enum ReadProgress {
    /// The blocks that prove the range, in the order of their traversal.
    Done(Vec<Bytes>),
    Missing(ContentId),
}

impl VerifiedBlocks {
    /// Adds the blocks of a CAR archive, skipping blocks of unsupported types.
    fn add_archive(&mut self, archive: &Bytes) -> Result<(), Failure> {
        let malformed =
            |error: AttestationError| Failure::malformed(format!("invalid archive from IPFS gateway: {error}"));
        let mut meter = CountingMeter::default();
        // Some gateways respond to every request with their own web page.
        let Ok(mut reader) = CarReader::new(archive, &mut meter) else { return Ok(()) };
        // If the archive is truncated, the remaining blocks are requested individually.
        while let Ok(Some(block)) = reader.next_block() {
            match block.check(&mut meter) {
                Ok(id) => {
                    self.known.insert(id, archive.slice_ref(block.bytes));
                }
                Err(error @ AttestationError::BlockMismatch) => return Err(malformed(error)),
                Err(_) => {}
            }
        }
        Ok(())
    }

    fn add(&mut self, id: ContentId, block: Bytes) -> Result<(), Failure> {
        self.fetched_bytes = self.fetched_bytes.saturating_add(block.len());
        if self.fetched_bytes > limits::CONTENT_BYTES_MAX {
            return Err(Failure::too_large_for(limits::CONTENT_BYTES_MAX));
        }
        let malformed =
            |error: AttestationError| Failure::malformed(format!("invalid block {id} from IPFS gateway: {error}"));
        id.check(&block, &mut CountingMeter::default()).map_err(malformed)?;
        self.known.insert(id, block);
        Ok(())
    }

    /// Returns the proof of the range, or the CID of the first missing block.
    fn read(&self, range: &ContentRequest) -> Result<ReadProgress, Failure> {
        let mut traversed = Vec::new();
        let mut missing = None;
        let mut source = |id: &ContentId| match self.known.get(id) {
            Some(block) => {
                traversed.push(block.clone());
                Some(&block[..])
            }
            None => {
                missing = Some(*id);
                None
            }
        };
        let read = read_file(&range.id, range.offset, range.length, &mut source, &mut CountingMeter::default());
        match (read, missing) {
            (Err(AttestationError::BlockMissing), Some(id)) => Ok(ReadProgress::Missing(id)),
            (Err(AttestationError::Limit { .. }), _) => Err(Failure::too_large_for(limits::CONTENT_BYTES_MAX)),
            (Err(error), _) => Err(Failure::malformed(format!("{}: {error}", range.id))),
            (Ok(_), _) => {
                let bytes: usize = traversed.iter().map(Bytes::len).sum();
                if bytes > limits::CONTENT_BYTES_MAX {
                    return Err(Failure::too_large_for(limits::CONTENT_BYTES_MAX));
                }
                Ok(ReadProgress::Done(traversed))
            }
        }
    }
}
