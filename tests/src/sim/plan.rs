//! Derives the cluster configuration and the enabled faults from a seed.
use super::{
    byzantine::AdversaryKind,
    keys::{SUCCESSOR, Scheme, VALIDATORS_MAX},
    random::Random,
    schedule::{MILLISECOND, Micros, SECOND},
};

/// The minimum number of heights that every honest node decides in a run.
pub const HEIGHTS_MIN: u64 = 30;
/// On average, one in this many seeds signs with secp256k1.
const SECP256K1_ONE_IN: u64 = 100;
/// The number of extra nodes that may become validators in runs that change the set.
const NEWCOMERS: usize = 2;
/// On average, one in this many seeds has seven validators.
const SEVEN_NODES_ONE_IN: u64 = 4;
/// On average, one in this many seeds has a height with slow blocks.
const SLOW_BLOCKS_ONE_IN: u64 = 16;
/// The probability, per mille, that an honest node has a remote signer, in seeds that enable them.
const SIGNERS_PER_MILLE: u64 = 600;

/// A deliberate bug that the oracle is expected to detect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutant {
    /// Syncs have no effect.
    NoSync,
    /// Every signature is accepted.
    SignaturesUnchecked,
    /// There is one more Byzantine validator than consensus tolerates.
    OneTooMany,
}

impl Mutant {
    /// All mutants.
    pub const ALL: [Self; 3] = [Self::NoSync, Self::SignaturesUnchecked, Self::OneTooMany];

    /// Returns the name used on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::NoSync => "no-sync",
            Self::SignaturesUnchecked => "signatures-unchecked",
            Self::OneTooMany => "f-plus-one",
        }
    }
}

/// The configuration of one run. Each seed enables only some faults, because certain paths are only reached when other
/// faults are absent.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The number of genesis validators, either 4 or 7. They have the lowest node IDs.
    pub validators: usize,
    /// The number of node IDs, some of which may be unused. See [`Plan::uses`].
    pub nodes: usize,
    /// The adversary of each node, or `None` if the node is honest.
    pub adversaries: Vec<Option<AdversaryKind>>,
    /// The IDs of the honest nodes that use a remote signer.
    pub signers: Vec<usize>,
    /// The signature scheme.
    pub scheme: Scheme,
    /// Whether links drop, duplicate and delay messages.
    pub link_faults: bool,
    /// Whether the network is partitioned.
    pub partitions: bool,
    /// Whether nodes crash.
    pub crashes: bool,
    /// Whether clocks are skewed.
    pub clocks: bool,
    /// Whether the validator set changes.
    pub changes: bool,
    /// The height at which building or executing a block takes ten times the initial propose timeout.
    pub slow_height: Option<u64>,
    /// The mean time between faults during a fault phase.
    pub fault_period: Micros,
    /// The mean time between transactions.
    pub client_period: Micros,
    /// The number of recent blocks whose state is retained.
    pub history_blocks: u64,
    /// The deliberate bug, if any.
    pub mutant: Option<Mutant>,
}

impl Plan {
    /// Draws a random plan.
    pub fn new(random: &mut Random, mutant: Option<Mutant>) -> Self {
        let validators = if random.below(SEVEN_NODES_ONE_IN) == 0 { 7 } else { 4 };
        let faulty_max = (validators - 1) / 3;
        let count = match mutant {
            Some(Mutant::OneTooMany) => faulty_max + 1,
            Some(Mutant::SignaturesUnchecked) => faulty_max,
            // More than a third of the seeds have no adversary, which leaves a fault budget for wipes and large clock
            // skew.
            _ => random.index(2 * faulty_max + 1).saturating_sub(faulty_max - 1).min(faulty_max),
        };
        let flags = random.number();
        let changes = flags & 64 != 0 && mutant.is_none();
        let nodes = if changes { VALIDATORS_MAX } else { validators };
        let mut adversaries = vec![None; nodes];
        let mut node_ids: Vec<_> = (0..validators).collect();
        random.shuffle(&mut node_ids);
        for node_id in node_ids.into_iter().take(count) {
            adversaries[node_id] = Some(match mutant {
                Some(Mutant::SignaturesUnchecked) => AdversaryKind::BadSignatures,
                Some(Mutant::OneTooMany) => AdversaryKind::Colluder,
                _ => *random.pick(&AdversaryKind::ALL),
            });
        }
        let has_signer = |node_id: &usize| {
            flags & 128 != 0 && adversaries[*node_id].is_none() && random.per_mille(SIGNERS_PER_MILLE)
        };
        let signers = (0..nodes).filter(has_signer).collect();
        let has_slow_blocks = (flags >> 8).is_multiple_of(SLOW_BLOCKS_ONE_IN) && mutant.is_none();
        let no_sync = mutant == Some(Mutant::NoSync);
        Self {
            validators,
            nodes,
            adversaries,
            signers,
            scheme: if random.below(SECP256K1_ONE_IN) == 0 { Scheme::Secp256k1 } else { Scheme::KeyedHash },
            link_faults: flags & 3 != 0,
            partitions: flags & 4 != 0,
            crashes: flags & 24 != 0 || no_sync,
            clocks: flags & 32 != 0,
            changes,
            slow_height: has_slow_blocks.then_some(1 + (flags >> 32) % HEIGHTS_MIN),
            fault_period: random.between(100, 1_500) * MILLISECOND,
            client_period: random.between(30, 600) * MILLISECOND,
            history_blocks: *random.pick(&[1, 4, 10_000]),
            mutant,
        }
    }

    /// Returns whether a node ID is in use by a genesis validator, a newcomer or [`SUCCESSOR`].
    pub fn uses(&self, node_id: usize) -> bool {
        node_id < self.validators || (self.changes && (node_id < self.validators + NEWCOMERS || node_id == SUCCESSOR))
    }

    /// Returns the number of honest genesis validators that can fail at once without stopping consensus.
    pub fn fault_budget(&self) -> usize {
        ((self.validators - 1) / 3).saturating_sub(self.adversaries.iter().flatten().count())
    }

    /// Returns the IDs of the Byzantine nodes.
    pub fn byzantine(&self) -> Vec<usize> {
        self.node_ids(Option::is_some)
    }

    /// Returns the IDs of the colluding nodes.
    pub fn colluders(&self) -> Vec<usize> {
        self.node_ids(|kind| *kind == Some(AdversaryKind::Colluder))
    }

    fn node_ids(&self, predicate: impl Fn(&Option<AdversaryKind>) -> bool) -> Vec<usize> {
        self.adversaries.iter().enumerate().filter(|(_, kind)| predicate(kind)).map(|(node_id, _)| node_id).collect()
    }

    /// Returns the IDs of the honest nodes.
    pub fn honest(&self) -> impl Iterator<Item = usize> + '_ {
        self.adversaries.iter().enumerate().filter(|(_, kind)| kind.is_none()).map(|(node_id, _)| node_id)
    }

    /// Draws the duration of a fault phase.
    pub fn fault_phase_length(random: &mut Random) -> Micros {
        random.between(1, 6) * SECOND
    }
}
