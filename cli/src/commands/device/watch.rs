//! `pervade device watch`: prints each verified log on one line, with its block and transaction.
use super::{DeviceArgs, abi};
use alloy_json_abi::Event;
use alloy_primitives::Address;
use clap::Args;
use pervade_client::{ClientError, LogWatch};
use pervade_node::NodeError;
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
    pub address: Address,
    /// Event signature, such as 'Opened(address indexed by, uint256 door)'. If omitted, all logs are printed in hex
    #[arg(value_parser = abi::event)]
    pub event: Option<Event>,
    /// First block to read [default: the next block]
    #[arg(long, value_name = "NUMBER")]
    pub from_block: Option<u64>,
    /// Exit after this many events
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
    let mut remaining = args.count.map_or(u64::MAX, NonZeroU64::get);
    loop {
        let logs = match chain.logs(&mut watch) {
            Err(error @ ClientError::Transport { .. }) => {
                eprintln!("{}: {error}; retrying", args.device.rpc);
                sleep(RETRY);
                continue;
            }
            logs => logs?,
        };
        for found in logs {
            let event = abi::log(args.event.as_ref(), &found.log);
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
