//! `pervade device watch`: one line for each proved log, with its block and transaction.
use super::{DeviceArgs, abi};
use crate::NodeError;
use alloy_json_abi::Event;
use alloy_primitives::Address;
use clap::Args;
use pervade_client::{ClientError, LogWatch};
use std::{io::Write, num::NonZeroU64, thread::sleep, time::Duration};

const POLL: Duration = Duration::from_millis(250);
/// Pause after the node did not answer.
const RETRY: Duration = Duration::from_secs(2);

/// What to watch.
#[derive(Debug, Args)]
pub struct WatchArgs {
    /// Device and node.
    #[command(flatten)]
    pub device: DeviceArgs,
    /// Address of the contract
    pub address: Address,
    /// Event, such as 'Opened(address indexed by, uint256 door)'; without it all logs are printed in hex
    #[arg(value_parser = abi::event)]
    pub event: Option<Event>,
    /// First block to read [default: the next one]
    #[arg(long, value_name = "NUMBER")]
    pub from_block: Option<u64>,
    /// Exits after this many events
    #[arg(long, value_name = "N")]
    pub count: Option<NonZeroU64>,
}

pub(super) fn run(args: &WatchArgs) -> Result<(), NodeError> {
    let (_, mut chain) = args.device.open()?;
    let mut watch = LogWatch {
        address: args.address,
        topics: args.event.iter().filter(|event| !event.anonymous).map(|event| Some(event.selector())).collect(),
        next_block: args.from_block.unwrap_or(chain.light().header().number.saturating_add(1)),
    };
    eprintln!("watching from block {}", watch.next_block);
    let mut left = args.count.map_or(u64::MAX, NonZeroU64::get);
    loop {
        let logs = match chain.logs(&mut watch) {
            Err(error @ ClientError::Node { .. }) => {
                eprintln!("{}: {error}; retrying", args.device.rpc);
                sleep(RETRY);
                continue;
            }
            logs => logs?,
        };
        for found in logs {
            let event = abi::log(args.event.as_ref(), &found.log);
            let is_closed = writeln!(std::io::stdout(), "{} {} {event}", found.block, found.transaction).is_err();
            left -= 1;
            if is_closed || left == 0 {
                return Ok(());
            }
        }
        if watch.next_block > chain.light().header().number {
            sleep(POLL);
        }
    }
}
