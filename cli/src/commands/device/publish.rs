//! `pervade device publish`: sends messages through an outbox, so that none is lost while the device is offline.
use super::{
    DeviceArgs, DeviceFile, PayerArgs,
    broker::{Broker, IN_FLIGHT},
    readings::{self, TimedPayload},
};
use crate::{
    CliError,
    commands::{block_on, mapping},
    remote::Remote,
};
use alloy_primitives::B256;
use clap::Args;
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_client::{
    MessageNumber, SignatureFormat,
    blocking::open_outbox,
    contracts::{IThings::Message, sequence},
    message_json,
    outbox::{Delivery, DeliveryOutcome, Outbox, Progress},
    rpc::redact_url,
};
use pervade_contracts::ISemantics;
use pervade_files::{FileKind, read_text};
use pervade_semantics::Mapping;
use std::{
    io::Write,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

/// The maximum time to wait for one transaction. Undelivered messages stay in the outbox.
const DELIVERY_TIME_MAX: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(250);
/// The maximum time to wait for another process to release the outbox. It may hold the outbox for as long as a request
/// to an unresponsive node takes.
const FILE_TIME_MAX: Duration = Duration::from_secs(120);

/// Arguments of `pervade device publish`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("destination").args(["account", "mqtt", "print"]).required(true))]
pub struct PublishArgs {
    /// The device file and the node.
    #[command(flatten)]
    pub device: DeviceArgs,
    /// Payload as text, or - for one payload per line of the standard input. If omitted, only the messages already in
    /// the outbox are delivered
    #[arg(value_name = "PAYLOAD", allow_negative_numbers = true)]
    pub payload: Option<String>,
    /// CSV file with one message per row. The column `time` is signed as the time, and the others become a JSON object
    #[arg(long, value_name = "FILE", conflicts_with = "payload")]
    pub csv: Option<PathBuf>,
    /// Time of the reading, such as 2026-03-01T08:00:00Z or -90m. Relative times in a CSV file count from it
    #[arg(long, value_name = "TIME", default_value = "now", allow_hyphen_values = true)]
    pub at: String,
    /// ID or file of the mapping that decodes the payload. It must be defined on chain
    #[arg(long, value_name = "MAPPING")]
    pub mapping: Option<String>,
    /// Tag of a private device, as `pervade private tag` prints it [default: the on-chain ID in the device file]
    #[arg(long, value_name = "HASH")]
    pub thing: Option<B256>,
    /// Generation of the thing, which grows each time that it is registered or transferred
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    pub generation: u64,
    /// Sign with COSE_Sign1 (RFC 9052) instead of a raw signature
    #[arg(long)]
    pub cose: bool,
    /// Send the messages in transactions, for which the account in this keystore pays
    #[arg(long, value_name = "KEYSTORE")]
    pub account: Option<PathBuf>,
    /// File whose first line is the keystore password. If unset, prompt for it
    #[arg(long, env = "PERVADE_PASSWORD", value_name = "FILE")]
    pub password: Option<PathBuf>,
    /// Send the messages to an MQTT topic that a gateway subscribes to, such as mqtt://localhost/trucks/7
    #[arg(long, value_name = "URL")]
    pub mqtt: Option<String>,
    /// Print each message as a line of JSON, for another program to send
    #[arg(long)]
    pub print: bool,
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

impl PublishArgs {
    fn payloads(&self, now_ms: u64) -> Result<Vec<TimedPayload>, CliError> {
        let time_ms =
            readings::time_ms(&self.at, now_ms).map_err(|reason| CliError::Argument { name: "--at", reason })?;
        match (&self.csv, self.payload.as_deref()) {
            (Some(file), _) => {
                let text = read_text(file, FileKind::TABLE).map_err(CliError::file("read", file))?;
                readings::rows(&text, time_ms, self.mapping_for_rows()?.as_deref())
                    .map_err(|error| CliError::Argument { name: "--csv", reason: error.to_string() })
            }
            (None, Some("-")) => readings::lines(std::io::stdin().lock(), time_ms)
                .map_err(|error| CliError::Argument { name: "PAYLOAD", reason: error.to_string() }),
            (None, payload) => Ok(Vec::from_iter(payload.map(|text| TimedPayload { time_ms, payload: text.into() }))),
        }
    }

    /// Returns the mapping against which the rows of a table are checked.
    fn mapping_for_rows(&self) -> Result<Option<Arc<Mapping>>, CliError> {
        let Some(text) = &self.mapping else { return Ok(None) };
        let Ok(id) = text.parse::<B256>() else { return Ok(Some(mapping::load(Path::new(text), None)?.mapping)) };
        if id.is_zero() {
            return Ok(None);
        }

        let node = Remote::new(&self.device.remote.rpc);
        match block_on(defined_mapping(&node, id))? {
            Ok(Some(found)) => Ok(Some(Arc::new(found))),
            Ok(None) => Err(node.error(format!(
                "the mapping {id} is not defined; correct the ID or --rpc, or run `pervade mapping define` first"
            ))),
            // A device must be able to sign and queue its readings while it is offline.
            Err(error) => {
                eprintln!("warning: the rows are not checked; to check them offline, pass the mapping's file: {error}");
                Ok(None)
            }
        }
    }

    fn mapping_id(&self) -> Result<B256, CliError> {
        let Some(text) = &self.mapping else { return Ok(B256::ZERO) };
        match text.parse() {
            Ok(id) => Ok(id),
            Err(_) => mapping::definitions::id_of_file(Path::new(text)),
        }
    }
}

/// Returns a mapping from the chain, or `None` if the node answers that it is not defined.
async fn defined_mapping(node: &Remote, id: B256) -> Result<Option<Mapping>, CliError> {
    if node.view_unless_reverted(SEMANTICS_ADDRESS, &ISemantics::mappingOfCall { mappingId: id }).await?.is_none() {
        return Ok(None);
    }
    mapping::definitions::fetch(node, id).await.map(Some)
}

pub(super) fn run(args: &PublishArgs) -> Result<(), CliError> {
    let file = DeviceFile::read(&args.device.device)?;
    let path = outbox_file(&args.device.device);
    let broker = args.mqtt.as_deref().map(Broker::parse).transpose()?;
    queue(args, &file, &path)?;
    if args.account.is_none() {
        return block_on(forward(&path, broker.as_ref()))?;
    }
    deliver(args, &file, &path, &PayerArgs { account: args.account.clone(), password: args.password.clone() })
}

/// Signs and stores the new messages. The outbox numbers them consecutively across runs. A new outbox is a new boot,
/// which starts by the clock, so deleting the file never reuses a number.
fn queue(args: &PublishArgs, file: &DeviceFile, path: &Path) -> Result<(), CliError> {
    let now_ms = readings::now_ms();
    let payloads = args.payloads(now_ms)?;
    let mapping = args.mapping_id()?;
    if payloads.is_empty() {
        return Ok(());
    }
    let device = file.device()?.with_format(if args.cose { SignatureFormat::Cose } else { SignatureFormat::Raw });
    let thing = args.thing.unwrap_or(device.thing());
    let device = device.with_thing(thing);
    let sign = |sequence, reading: &TimedPayload| {
        let number = MessageNumber { generation: args.generation, sequence };
        device.message(number, reading.time_ms, mapping, reading.payload.as_bytes())
    };
    let numbers = open_outbox(path, FILE_TIME_MAX)?.put_numbered(sequence::first_at(now_ms), &payloads, sign)?;
    match payloads.len() {
        _ if args.print => {}
        1 => println!("queued    message {}", numbers.start),
        count => println!("queued    {count} messages from number {}", numbers.start),
    }
    Ok(())
}

/// Hands the queued messages to a broker, or else to the standard output.
async fn forward(path: &Path, broker: Option<&Broker>) -> Result<(), CliError> {
    let mut link = match broker {
        Some(broker) => Some((broker, broker.connect(&format!("pervade-{:08x}", rand::random::<u32>())).await?)),
        None => None,
    };
    let mut sent = 0;
    let waiting = loop {
        let send = async |messages: Vec<Message>| match &mut link {
            Some((broker, connection)) => broker.send(connection, &messages).await,
            None => messages
                .iter()
                .try_for_each(|message| writeln!(std::io::stdout(), "{}", message_json(message)))
                .map_err(|error| CliError::Argument { name: "--print", reason: error.to_string() }),
        };
        let mut outbox = Outbox::open_within(path, FILE_TIME_MAX).await?;
        match outbox.forward(IN_FLIGHT.into(), send).await? {
            0 => break outbox.len()?,
            count => sent += count,
        }
    };
    if broker.is_some() {
        println!("sent      {sent} to the broker");
    }
    if waiting > 0 {
        eprintln!("{waiting} messages that the chain has rejected remain in the outbox; retry them with --account");
    }
    Ok(())
}

/// Sends the queued messages in transactions.
fn deliver(args: &PublishArgs, file: &DeviceFile, path: &Path, payer: &PayerArgs) -> Result<(), CliError> {
    let payer = payer.open(file.chain().chain_id)?;
    let (_, mut chain) = args.device.open()?;
    let failed = |reason: String| Err(CliError::Remote { url: redact_url(&args.device.remote.rpc), reason });
    let mut started = Instant::now();
    let mut lost = 0_usize;
    loop {
        // Open the outbox for one step at a time, so that other processes can queue messages.
        let mut outbox = open_outbox(path, FILE_TIME_MAX)?;
        let progress = chain.deliver(&mut outbox, &payer)?;
        let waiting = outbox.len()?;
        drop(outbox);
        match progress {
            Progress::Delivered(all) => {
                started = Instant::now();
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
