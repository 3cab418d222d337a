//! Whole networks of real processes on this machine, and what is done to them.
//!
//! ```text
//!   network   validators and followers: start, ask, kill
//!   load      transfers at a pace, with the time to the receipt on another node
//!   scenario  killing under load, a wiped validator, one of four dead: tables of what was seen
//!   snapshot  new nodes that begin with a snapshot, next to those that execute all blocks
//!   members   followers and validators that come and go by vote
//!   upgrade   another version comes, one validator after the other, and goes again
//!   partition the same in network namespaces, cut and joined
//!   twins     two nodes with one key behind one signer
//!   lossy     devices behind links that lose half of all packets
//!   content   values that disks lost, fetched again, and not from one that forges
//!   flips     one bit turned in every kind of file
//!   hostile   peers that mean harm
//!   abuse     clients that mean harm
//!   progress  how far a scenario is
//!   throughput how much it takes, next to a single node
//! ```
mod abuse;
mod content;
mod flips;
mod hostile;
mod load;
mod lossy;
mod members;
mod namespaces;
mod network;
mod partition;
mod progress;
mod scenario;
mod snapshot;
mod steps;
mod throughput;
mod twins;
mod upgrade;

pub use abuse::{AbuseBounds, AbuseReport, AbuseRow, abuse};
pub use content::{LostContentReport, lost_content};
pub use flips::{FlipReport, Outcome, flips};
pub use hostile::{AttackReport, HostileReport, hostile, sign_twice};
pub use load::{Latencies, Load, LoadReport};
pub use lossy::{LossyReport, lossy};
pub use members::members;
pub use namespaces::Namespaces;
pub use network::LocalCluster;
pub use partition::{LeaderReport, PartitionReport, partition};
pub use scenario::{KillReport, PaceReport, RejoinReport, kill_under_load, latency, one_dead, recovery, rejoin};
pub use snapshot::{CatchUpReport, NewNode, SnapshotReport, catch_up, snapshot};
pub use steps::StepsReport;
pub use throughput::{ThroughputOptions, ThroughputReport, throughput};
pub use twins::{TwinsReport, twins};
pub use upgrade::upgrade;
