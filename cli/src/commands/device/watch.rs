//! `pervade device watch`: prints each verified log on one line, with its block and transaction.
use super::{DeviceArgs, abi};
use crate::{CliError, commands::address::address};
use alloy_json_abi::Event;
use alloy_primitives::Address;
use clap::Args;
use pervade_client::{ClientError, LogWatch};
use pervade_contracts::ISemantics::{Observation, Observed};
use pervade_semantics::{TimeSource, ValueKind, json, write_rfc3339};
use serde_json::{Value, json};
use std::{io::Write, num::NonZeroU64, thread::sleep, time::Duration};

const POLL: Duration = Duration::from_millis(250);
/// The delay before retrying after a connection error.
const RETRY: Duration = Duration::from_secs(2);

/// Arguments of `pervade device watch`.
#[derive(Debug, Args)]
pub struct WatchArgs {
    /// The device file and the node.
    #[command(flatten)]
    pub device: DeviceArgs,
    /// Address of the contract
    #[arg(value_parser = address)]
    pub address: Address,
    /// Event signature, such as 'Opened(address indexed by, uint256 door)'. If omitted, all logs are printed: readings as values, and others in hex
    #[arg(value_parser = abi::event)]
    pub event: Option<Event>,
    /// First block to read [default: the next block]
    #[arg(long, value_name = "NUMBER")]
    pub from_block: Option<u64>,
    /// Exit after this many events
    #[arg(long, value_name = "N")]
    pub count: Option<NonZeroU64>,
}

pub(super) fn run(args: &WatchArgs) -> Result<(), CliError> {
    let (_, mut chain) = args.device.open()?;
    let mut watch = LogWatch {
        address: args.address,
        topics: args.event.iter().filter(|event| !event.anonymous).map(|event| Some(event.selector())).collect(),
        next_block: args.from_block.unwrap_or(chain.light().header().number.saturating_add(1)),
    };
    eprintln!("watching from block {}", watch.next_block);
    let mut remaining = args.count.map_or(u64::MAX, NonZeroU64::get);
    loop {
        let logs = match chain.logs(&mut watch) {
            Err(error @ ClientError::Transport { .. }) => {
                eprintln!("{}: {error}; retrying", args.device.remote.rpc);
                sleep(RETRY);
                continue;
            }
            logs => logs?,
        };
        for found in logs {
            let event = match Observed::from_log(&found.log).filter(|_| args.event.is_none()) {
                Some(observed) => readings(&observed).to_string(),
                None => abi::log(args.event.as_ref(), &found.log),
            };
            let is_closed = writeln!(std::io::stdout(), "{} {} {event}", found.block, found.transaction).is_err();
            remaining -= 1;
            if is_closed || remaining == 0 {
                return Ok(());
            }
        }
        if watch.next_block > chain.light().header().number {
            sleep(POLL);
        }
    }
}

/// Describes an `Observed` log as a JSON object.
fn readings(observed: &Observed) -> Value {
    let describe = |found: Observation| {
        let observation = pervade_semantics::Observation {
            subject: found.subject,
            property: found.property,
            kind: ValueKind::ALL.get(usize::from(found.kind as u8)).copied().unwrap_or(ValueKind::Bytes),
            number: found.number,
            exponent: found.exponent,
            data: found.data.into(),
            unit: found.unit,
            time_ms: found.timeMs,
            time_source: TimeSource::Message,
        };
        // The value is a string, so that a number keeps all its digits.
        let value = observation
            .to_value("")
            .get("value")
            .map(|value| value.as_text().map_or_else(|| json::write(value), str::to_owned));
        json!({ "property": observation.property, "value": value, "unit": observation.unit })
    };
    json!({
        "source": observed.source,
        "subject": observed.subject,
        "time": write_rfc3339(observed.timeMs),
        "trustLevel": format!("{:?}", observed.trustLevel).to_lowercase(),
        "possibleDuplicate": observed.possibleDuplicate,
        "values": observed.observations().into_iter().map(describe).collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::{B256, I256};
    use pervade_contracts::ISemantics as abi;

    #[test]
    fn describes_readings_with_unit_and_trust_level() {
        let property = B256::repeat_byte(3);
        let unit = B256::right_padding_from(b"Cel");
        let number = I256::try_from(-325).unwrap();
        let described = readings(&Observed {
            source: B256::ZERO,
            subject: B256::ZERO,
            mappingId: B256::ZERO,
            timeMs: 0,
            timeSource: abi::TimeSource::Message,
            trustLevel: abi::TrustLevel::Quorum,
            possibleDuplicate: false,
            values: vec![abi::Value { property, kind: abi::ValueKind::Number, number, exponent: -2, unit }],
            data: Vec::new(),
        });
        assert_eq!(described["values"], json!([{ "property": property, "value": "-3.25", "unit": "Cel" }]));
        assert_eq!(described["trustLevel"], "quorum");
    }
}
