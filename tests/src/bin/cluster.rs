//! What real networks of four validators do, in tables.
//!
//! ```text
//! cluster kill     [--seconds 600] [--every 5] [--rate 50]   kill -9 of one every few seconds under load
//! cluster latency  [--seconds 30] [--rate 100]               request on one node to receipt on another
//! cluster one-dead [--blocks 50]                             block time with one of four dead
//! cluster rejoin   [--blocks 10000]                          a validator that lost everything
//! cluster catch-up [--blocks 30000] [--old FILE]             empty blocks a second that a new node executes
//! cluster snapshot [--accounts 1000000] [--blocks 200000]    a new node by a snapshot, and one by executing all blocks
//! cluster partition [--seconds 20]                           two from two, then one from three; needs root
//! cluster lossy    [--devices 20]                            devices behind links that lose half of all packets; needs root
//! cluster twins    [--rounds 1000] [--rate 50]               two nodes with one key behind one signer; needs root
//! cluster recovery                                           half of the disks lost, brought back by hand
//! cluster members  [--rate 50]                               a follower and a validator come, another goes, by vote
//! cluster upgrade  --old FILE [--rate 50]                another version, one validator after the other, and back
//! cluster content                                            values of the Contract Database that disks lost
//! cluster flips    [--rounds 300] [--seed N]                 one bit of one file turned, again and again
//! cluster hostile  [--seconds 20] [--seed N]                 peers that mean harm
//! cluster abuse    [--seconds 5] [--only TEXT]               clients that mean harm
//! ```
use clap::{Parser, Subcommand};
use eyre::{bail, ensure};
use pervade_tests::cluster::{
    AbuseBounds, StepsReport, abuse, catch_up, flips, hostile, kill_under_load, latency, lossy, lost_content, members,
    one_dead, partition, recovery, rejoin, snapshot, twins, upgrade,
};
use std::{path::PathBuf, time::Duration};

/// What real networks of four validators do, in tables
#[derive(Debug, Parser)]
struct Args {
    #[command(subcommand)]
    scenario: Scenario,
}

#[derive(Debug, Subcommand)]
enum Scenario {
    /// kill -9 of one validator after the other, under load
    Kill {
        /// For so long
        #[arg(long, default_value_t = 600)]
        seconds: u64,
        /// Seconds between a return and the next kill
        #[arg(long, default_value_t = 5)]
        every: u64,
        /// Transfers a second
        #[arg(long, default_value_t = 50)]
        rate: u32,
    },
    /// Time from eth_sendRawTransaction on one node to the receipt on another
    Latency {
        /// For so long
        #[arg(long, default_value_t = 30)]
        seconds: u64,
        /// Transfers a second
        #[arg(long, default_value_t = 100)]
        rate: u32,
    },
    /// Median block time, healthy and with one of four dead
    OneDead {
        /// Blocks of each measurement
        #[arg(long, default_value_t = 50)]
        blocks: u64,
    },
    /// Two of four cut from the others, then one, then whoever leads, in network namespaces (needs root)
    Partition {
        /// For so long each
        #[arg(long, default_value_t = 20)]
        seconds: u64,
    },
    /// Devices that trust nobody ask for a value over links that lose half of all packets (needs root and nft)
    Lossy {
        /// So many at a time
        #[arg(long, default_value_t = 20)]
        devices: usize,
    },
    /// Two nodes with one key behind one signer, cut from each other, under load (needs root)
    Twins {
        /// Rounds of consensus in which both ask for a signature
        #[arg(long, default_value_t = 1_000)]
        rounds: usize,
        /// Transfers a second
        #[arg(long, default_value_t = 50)]
        rate: u32,
    },
    /// Half of the validators lose their disks, and are brought back as the operator's guide says
    Recovery,
    /// A follower is added, a validator is added and another removed by vote, under load
    Members {
        /// Transfers a second
        #[arg(long, default_value_t = 50)]
        rate: u32,
    },
    /// Validators of another version get this one, one after the other, and then the other again, under load
    Upgrade {
        /// Binary of the other version
        #[arg(long)]
        old: PathBuf,
        /// Transfers a second
        #[arg(long, default_value_t = 50)]
        rate: u32,
    },
    /// Disks lost values of the Contract Database, and a peer forges them
    Content,
    /// One bit of one file of a stopped validator is turned, and the validator started
    Flips {
        /// How often
        #[arg(long, default_value_t = 300)]
        rounds: usize,
        /// Decides the bits
        #[arg(long)]
        seed: Option<u64>,
    },
    /// Peers that mean harm: memory and pace under each attack
    Hostile {
        /// Each attack for so long, and as long a look before it
        #[arg(long, default_value_t = 20)]
        seconds: u64,
        /// Decides what they send
        #[arg(long)]
        seed: Option<u64>,
    },
    /// Clients that mean harm: what honest ones see meanwhile. Fails beyond the bounds
    Abuse {
        /// Each kind for so long
        #[arg(long, default_value_t = 5)]
        seconds: u64,
        /// Only kinds whose name has this in it
        #[arg(long, default_value = "")]
        only: String,
        /// Time between blocks, in multiples of quiet times
        #[arg(long, default_value_t = 1.1)]
        pace: f64,
        /// Memory of a node, MiB
        #[arg(long, default_value_t = 400.0)]
        memory: f64,
        /// Milliseconds within which 99 of 100 honest questions are answered
        #[arg(long, default_value_t = 1_000)]
        p99: u64,
    },
    /// How long a new node takes that begins with a snapshot from its peers, next to one that executes all blocks
    Snapshot {
        /// Accounts of the state
        #[arg(long, default_value_t = 1_000_000)]
        accounts: u64,
        /// Blocks of the chain
        #[arg(long, default_value_t = 200_000)]
        blocks: u64,
        /// Binary of an older version, whose catch-up is the baseline [default: 800 blocks a second]
        #[arg(long)]
        old: Option<PathBuf>,
        /// Fails unless a snapshot that peers have ready is so many times as quick as the baseline
        #[arg(long, default_value_t = 20.0)]
        speedup: f64,
        /// Fails unless every node that begins with a snapshot stays below this memory, MiB
        #[arg(long, default_value_t = 400.0)]
        memory: f64,
    },
    /// How many empty blocks a second a new node fetches and executes
    CatchUp {
        /// Blocks of the chain
        #[arg(long, default_value_t = 30_000)]
        blocks: u64,
        /// Binary of an older version, whose catch-up is the baseline [default: 800 blocks a second]
        #[arg(long)]
        old: Option<PathBuf>,
        /// Fails unless it is so many times as quick as the baseline
        #[arg(long, default_value_t = 3.0)]
        speedup: f64,
    },
    /// A validator that lost its data directory comes back
    Rejoin {
        /// Blocks that it has to fetch
        #[arg(long, default_value_t = 10_000)]
        blocks: u64,
    },
}

#[tokio::main]
async fn main() -> eyre::Result<()> {
    let folder = tempfile::Builder::new().prefix("pervade-cluster-").tempdir()?;
    let seconds = Duration::from_secs;
    match Args::parse().scenario {
        Scenario::Kill { seconds: time, every, rate } => {
            let report = kill_under_load(folder.path(), seconds(time), seconds(every), rate).await?;
            println!("{report}");
            if report.lost > 0 {
                bail!("{} acknowledged transactions are lost", report.lost);
            }
        }
        Scenario::Latency { seconds: time, rate } => {
            let report = latency(folder.path(), seconds(time), rate).await?;
            let (sent, seen) = (report.acknowledged.len(), report.seen);
            println!("{rate} a second: {sent} acknowledged, {seen} receipts on another node, {}", report.latencies);
        }
        Scenario::OneDead { blocks } => {
            let report = one_dead(folder.path(), blocks).await?;
            let ratio = report.one_dead.as_secs_f64() / report.healthy.as_secs_f64();
            println!(
                "median block time: healthy {:?}, one dead {:?}, {ratio:.2} times",
                report.healthy, report.one_dead
            );
        }
        Scenario::Partition { seconds: time } => println!("{}", partition(folder.path(), seconds(time)).await?),
        Scenario::Lossy { devices } => println!("{}", lossy(folder.path(), devices).await?),
        Scenario::Twins { rounds, rate } => println!("{}", twins(folder.path(), rounds, rate).await?),
        Scenario::Recovery => {
            let report = recovery(folder.path()).await?;
            println!(
                "decides again after block {}, {:.1} s after the loss",
                report.blocks,
                report.elapsed.as_secs_f64()
            );
        }
        Scenario::Snapshot { accounts, blocks, old, speedup, memory } => {
            let report = snapshot(folder.path(), accounts, blocks, old.as_deref()).await?;
            println!("{report}");
            for node in [report.first, report.snap, report.hindered] {
                ensure!(node.memory_mib < memory, "--memory {memory}: a new node took {:.0} MiB", node.memory_mib);
            }
            ensure!(report.speedup(&report.snap) >= speedup, "--speedup {speedup} is not reached");
        }
        Scenario::CatchUp { blocks, old, speedup } => {
            let report = catch_up(folder.path(), blocks, old.as_deref()).await?;
            println!("{report}");
            ensure!(report.speedup() >= speedup, "--speedup {speedup} is not reached");
        }
        Scenario::Rejoin { blocks } => println!("{}", rejoin(folder.path(), blocks).await?),
        Scenario::Members { rate } => tell(&members(folder.path(), rate).await?)?,
        Scenario::Upgrade { old, rate } => tell(&upgrade(folder.path(), &old, rate).await?)?,
        Scenario::Content => println!("{}", lost_content(folder.path()).await?),
        Scenario::Flips { rounds, seed } => {
            let report = flips(folder.path(), rounds, chosen(seed)).await?;
            println!("{report}");
            if !report.failures.is_empty() {
                bail!("{} of {rounds} flipped bits did harm", report.failures.len());
            }
        }
        Scenario::Abuse { seconds: time, only, pace, memory, p99 } => {
            let bounds =
                AbuseBounds { pace_ratio_max: pace, memory_mib_max: memory, p99_max: Duration::from_millis(p99) };
            let report = abuse(folder.path(), seconds(time), &only, bounds).await?;
            println!("{report}");
            let broken: Vec<_> = report.broken().map(|row| row.name.as_str()).collect();
            if !broken.is_empty() {
                bail!("beyond the bounds: {}", broken.join(", "));
            }
        }
        Scenario::Hostile { seconds: time, seed } => {
            println!("{}", hostile(folder.path(), seconds(time), chosen(seed)).await?);
        }
    }
    Ok(())
}

fn tell(report: &StepsReport) -> eyre::Result<()> {
    println!("{report}");
    ensure!(report.lost == 0, "{} acknowledged transactions are lost", report.lost);
    Ok(())
}

/// The seed that was given, or any; told, so that the run can be had again.
fn chosen(seed: Option<u64>) -> u64 {
    let seed = seed.unwrap_or_else(rand::random);
    println!("seed {seed}");
    seed
}
