//! `pervade device publish`: through an outbox, so that nothing is lost while there is no link.
use super::{DeviceArgs, PayerArgs};
use crate::NodeError;
use alloy_primitives::B256;
use clap::Args;
use pervade_client::{
    SignatureFormat,
    blocking::open_outbox,
    outbox::{Delivery, Outcome, Progress},
};
use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

/// Longest wait for what is on its way; it stays in the outbox after that.
const DELIVERY_TIME_MAX: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(250);
/// Longest wait for another call that has the outbox open: as long as it may ask a node that does not answer.
const FILE_TIME_MAX: Duration = Duration::from_secs(120);

/// What to publish.
#[derive(Debug, Args)]
pub struct PublishArgs {
    /// Device and node.
    #[command(flatten)]
    pub device: DeviceArgs,
    /// The payload's text; without it only what waits in the outbox is brought
    #[arg(value_name = "PAYLOAD", allow_negative_numbers = true)]
    pub payload: Option<String>,
    /// Mapping that reads it
    #[arg(long, value_name = "ID", default_value_t = B256::ZERO)]
    pub mapping: B256,
    /// How often the device has been registered
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    pub generation: u64,
    /// Signs with COSE_Sign1 (RFC 9052) instead of a raw signature
    #[arg(long)]
    pub cose: bool,
    /// Who pays.
    #[command(flatten)]
    pub payer: PayerArgs,
}

fn outbox_file(device: &Path) -> PathBuf {
    device.with_extension("outbox")
}

/// Says what came of a message. Whether it is on the chain.
fn tell(delivery: &Delivery) -> bool {
    let outcome = match delivery.outcome {
        Outcome::Succeeded => "published".to_owned(),
        Outcome::Reverted => "reverted".to_owned(),
        Outcome::Refused(code) => format!("refused (code {code} of IThings.publishBatch)"),
        Outcome::Cancelled => "cancelled".to_owned(),
        Outcome::Unknown => "sent, and perhaps executed,".to_owned(),
    };
    println!("{outcome} by {}", delivery.transaction);
    delivery.outcome == Outcome::Succeeded
}

/// A number that no message of this device has had: by the time if the outbox is a new one, by its count of entries within a millisecond.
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
            (args.generation, sequence),
            now_ms,
            args.mapping,
            payload.as_bytes(),
        )?)?;
        println!("kept      message {sequence}");
    }
    let payer = args.payer.open(file.chain().chain_id)?;
    let (_, mut chain) = args.device.open()?;
    let failed = |reason: String| Err(NodeError::Remote { url: args.device.rpc.clone(), reason });
    let (begun, mut lost) = (Instant::now(), 0_usize);
    loop {
        // Open for one step at a time, so that other calls can keep what they have.
        let mut outbox = open_outbox(&path, FILE_TIME_MAX)?;
        let progress = chain.deliver(&mut outbox, &payer)?;
        let waiting = outbox.len()?;
        drop(outbox);
        match progress {
            Progress::Delivered(all) => {
                lost = lost.saturating_add(all.iter().filter(|delivery| !tell(delivery)).count());
            }
            Progress::Empty if lost > 0 => return failed(format!("{lost} messages did not come onto the chain")),
            Progress::Empty if waiting == 0 => return Ok(()),
            Progress::Empty => {
                return failed(format!(
                    "{waiting} messages are refused for now, since the device is not registered or its clock is ahead: \
                     they wait in the outbox; run this again later"
                ));
            }
            Progress::Waiting if begun.elapsed() > DELIVERY_TIME_MAX => {
                return failed(format!("{waiting} messages wait in the outbox; run this again later"));
            }
            Progress::Waiting => std::thread::sleep(POLL),
        }
    }
}
