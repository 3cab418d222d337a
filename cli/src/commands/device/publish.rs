//! `pervade device publish`: sends messages through an outbox, so that none is lost while the device is offline.
use super::{DeviceArgs, PayerArgs};
use alloy_primitives::B256;
use clap::Args;
use pervade_client::{
    MessageNumber, SignatureFormat,
    blocking::open_outbox,
    outbox::{Delivery, DeliveryOutcome, Progress},
};
use pervade_node::NodeError;
use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

/// The maximum time to wait for delivery. Undelivered messages stay in the outbox.
const DELIVERY_TIME_MAX: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(250);
/// The maximum time to wait for another process to release the outbox. It may hold the outbox for as long as a request
/// to an unresponsive node takes.
const FILE_TIME_MAX: Duration = Duration::from_secs(120);

/// Arguments of `pervade device publish`.
#[derive(Debug, Args)]
pub struct PublishArgs {
    /// The device file and the node.
    #[command(flatten)]
    pub device: DeviceArgs,
    /// Payload as text. If omitted, only the messages already in the outbox are delivered
    #[arg(value_name = "PAYLOAD", allow_negative_numbers = true)]
    pub payload: Option<String>,
    /// ID of the mapping that decodes the payload
    #[arg(long, value_name = "ID", default_value_t = B256::ZERO)]
    pub mapping: B256,
    /// Generation of the thing, which grows each time that it is registered or transferred
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    pub generation: u64,
    /// Sign with COSE_Sign1 (RFC 9052) instead of a raw signature
    #[arg(long)]
    pub cose: bool,
    /// The account that pays for the transactions.
    #[command(flatten)]
    pub payer: PayerArgs,
}

fn outbox_file(device: &Path) -> PathBuf {
    device.with_extension("outbox")
}

/// Prints the outcome of a message, and returns whether it was published.
fn report(delivery: &Delivery) -> bool {
    let outcome = match delivery.outcome {
        DeliveryOutcome::Succeeded => "published".to_owned(),
        DeliveryOutcome::Reverted => "reverted".to_owned(),
        DeliveryOutcome::Rejected(code) => format!("rejected (code {code} of IThings.publishBatch)"),
        DeliveryOutcome::Canceled => "canceled".to_owned(),
        DeliveryOutcome::Unknown => "sent, with an unknown result,".to_owned(),
    };
    println!("{outcome} by {}", delivery.transaction);
    delivery.outcome == DeliveryOutcome::Succeeded
}

/// Returns an unused sequence number. The time keeps it unique even if the outbox is new, and the entry count keeps it
/// unique within a millisecond.
fn sequence(now_ms: u64, entries: u64) -> u64 {
    now_ms << 8 | entries & 0xff
}

pub(super) fn run(args: &PublishArgs) -> Result<(), NodeError> {
    let file = super::DeviceFile::read(&args.device.device)?;
    let path = outbox_file(&args.device.device);
    if let Some(payload) = &args.payload {
        let outbox = open_outbox(&path, FILE_TIME_MAX)?;
        let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis());
        let now_ms = u64::try_from(now_ms).unwrap_or(u64::MAX);
        let sequence = sequence(now_ms, outbox.count()?);
        let format = if args.cose { SignatureFormat::Cose } else { SignatureFormat::Raw };
        let device = file.device()?.with_format(format);
        outbox.put_message(&device.message(
            MessageNumber { generation: args.generation, sequence },
            now_ms,
            args.mapping,
            payload.as_bytes(),
        )?)?;
        println!("queued    message {sequence}");
    }
    let payer = args.payer.open(file.chain().chain_id)?;
    let (_, mut chain) = args.device.open()?;
    let failed = |reason: String| Err(NodeError::Remote { url: args.device.rpc.clone(), reason });
    let (started, mut lost) = (Instant::now(), 0_usize);
    loop {
        // Open the outbox for one step at a time, so that other processes can queue messages.
        let mut outbox = open_outbox(&path, FILE_TIME_MAX)?;
        let progress = chain.deliver(&mut outbox, &payer)?;
        let waiting = outbox.len()?;
        drop(outbox);
        match progress {
            Progress::Delivered(all) => {
                lost = lost.saturating_add(all.iter().filter(|delivery| !report(delivery)).count());
            }
            Progress::Empty if lost > 0 => return failed(format!("{lost} messages were not published")),
            Progress::Empty if waiting == 0 => return Ok(()),
            Progress::Empty => {
                return failed(format!(
                    "{waiting} messages were rejected because the device is not registered or its clock is ahead: \
                     they remain in the outbox; run this again later"
                ));
            }
            Progress::Waiting if started.elapsed() > DELIVERY_TIME_MAX => {
                return failed(format!("{waiting} messages remain in the outbox; run this again later"));
            }
            Progress::Waiting => std::thread::sleep(POLL),
        }
    }
}
