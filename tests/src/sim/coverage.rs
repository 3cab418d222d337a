//! Counts how often each fault and each recovery path was exercised.
use std::fmt;

macro_rules! coverage_points {
    ($($name:ident: $description:literal,)+) => {
        /// A fault or recovery path that a sufficiently long run must exercise.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum CoveragePoint {
            $(#[doc = $description] $name,)+
        }

        impl CoveragePoint {
            /// All coverage points.
            pub const ALL: &'static [Self] = &[$(Self::$name),+];

            /// Returns a short description.
            pub const fn description(self) -> &'static str {
                match self { $(Self::$name => $description),+ }
            }
        }
    };
}

coverage_points! {
    MessageLost: "message lost",
    MessageDuplicated: "message duplicated",
    MessageOvertaken: "message reordered",
    MessageDelayed: "message severely delayed",
    MessageCutOff: "message dropped by a partition",
    Partition: "partition",
    Heal: "partition healed",
    ClockSkew: "clock skewed",
    ClockJump: "clock jumped",
    KilledProcess: "process killed",
    PowerLost: "power lost between operations",
    PowerLostInConsensusFiles: "power lost during an operation on the consensus files",
    PowerLostInStorage: "power lost during a storage operation",
    PowerLostInRecovery: "power lost again during startup",
    PowerLostInPool: "power lost before the pool journal was synced",
    StorageWriteLost: "restart that lost an unsynced storage write",
    WalTorn: "restart with a torn WAL",
    StateReplayed: "restart that re-executed blocks to rebuild the state",
    JournalRestored: "restart that restored pooled transactions",
    WalRestored: "restart that resumed a height from the WAL",
    NodeWiped: "validator restarted on empty disks",
    ChainImported: "chain imported from another node's export",
    SnapshotImported: "snapshot imported from another node",
    SnapshotAfterChange: "snapshot verified across a validator set change",
    PowerLostInSnapshot: "power lost during a snapshot import",
    SignerSigned: "signature from a remote signer",
    SignerRejected: "request rejected by a remote signer",
    SignerDown: "remote signer down",
    PowerLostInSigner: "power lost while a remote signer wrote its sign state",
    SignerResponseLost: "response of a remote signer lost",
    SignerReconnected: "remote signer reconnected",
    SigningDisabled: "signing disabled at a height",
    Syncing: "node fell behind and started block sync",
    RoundAfterFirst: "block decided after the first round",
    SlowBlockDecided: "block decided that takes ten times the timeout to execute",
    MissedProposal: "proposer slot missed",
    TimeoutPropose: "timeout while waiting for a proposal",
    TimeoutPrevote: "timeout while waiting for prevotes",
    TimeoutPrecommit: "timeout while waiting for precommits",
    CaughtUp: "block received through block sync",
    CaughtUpTogether: "several synced blocks in one commit",
    SyncServed: "blocks served to another node",
    SyncRequestFailed: "block request failed",
    ReproposedBlock: "block proposed again in a later round",
    InvalidProposalRejected: "invalid block rejected",
    MismatchedBodyRejected: "mismatched block body rejected",
    ClockSkewRejected: "proposal rejected for its timestamp",
    EvidenceStored: "equivocation evidence stored",
    PeerReported: "peer reported",
    TransactionAcknowledged: "transaction acknowledged",
    Height: "height decided by the cluster",
    ValidatorAdded: "validator added by vote",
    ValidatorRemoved: "validator removed by vote",
    PowerChanged: "voting power changed by vote",
    KeyChanged: "validator key replaced by vote",
    ChangeVotedDown: "set change voted down",
    ChangeQueued: "set change queued behind another",
    SmallSetChanged: "set of fewer than four changed by more than a third at once",
    NodeJoined: "new node synced to the head",
    NewcomerSigned: "block signed by an added validator",
    NewKeySigned: "block signed with a replacement key",
    RemovedFollowed: "block followed by a removed validator",
    LightClientFollowed: "light client followed a set change",
    SetChangedDuringFaults: "set changed during a fault phase",
    WrongBeneficiaryRejected: "block rejected for its beneficiary",
    EquivocatingProposer: "adversary: two proposals in one round",
    EquivocatingVoter: "adversary: two votes in one step",
    InvalidStateRoot: "adversary: invalid block",
    WithheldParts: "adversary: block parts withheld",
    BadSignatures: "adversary: signature corrupted or forged",
    Amnesia: "adversary: WAL and sign state discarded",
    FutureRounds: "adversary: votes for future rounds and heights",
    Garbage: "adversary: garbage sent",
    FalseBeneficiary: "adversary: block that pays another validator",
    Colluder: "adversary: coordinated equivocation",
}

/// The hit count of each [`CoveragePoint`].
#[derive(Debug, Clone)]
pub struct Coverage {
    counts: Vec<u64>,
}

impl Default for Coverage {
    fn default() -> Self {
        Self { counts: vec![0; CoveragePoint::ALL.len()] }
    }
}

impl Coverage {
    /// Increments the count of a coverage point.
    pub fn hit(&mut self, point: CoveragePoint) {
        self.counts[point as usize] += 1;
    }

    /// Returns the count of a coverage point.
    pub fn count(&self, point: CoveragePoint) -> u64 {
        self.counts[point as usize]
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        for (count, more) in self.counts.iter_mut().zip(&other.counts) {
            *count += more;
        }
    }

    /// Returns the coverage points that were never hit.
    pub fn missing(&self) -> Vec<CoveragePoint> {
        CoveragePoint::ALL.iter().copied().filter(|point| self.count(*point) == 0).collect()
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for point in CoveragePoint::ALL {
            writeln!(f, "{:>12}  {}", self.count(*point), point.description())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_points_that_were_never_hit() {
        let mut coverage = Coverage::default();
        let mut other = Coverage::default();
        for point in &CoveragePoint::ALL[1..] {
            other.hit(*point);
        }
        coverage.add(&other);
        assert_eq!(coverage.missing(), [CoveragePoint::ALL[0]]);
        assert!(coverage.to_string().contains("message lost"));
    }
}
