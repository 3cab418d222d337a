//! Builds the two blocks of a recovery. The same reports always give the same blocks.
//!
//! A node that accepts a plan checks it against its own blocks and votes, and keeps it in the data directory.
use super::{FORMAT, Report, check_origin, next_sets, read, rejected, verify_lock};
use crate::{
    NodeError,
    checkpoint::Checkpoint,
    datadir::{DataDir, write_atomically},
    ledger::{Ledger, body_matches_header, decode_block},
};
use alloy_primitives::{B256, Bytes};
use pervade_chainspec::{ChainSpec, Recovery, RecoveryBlock, ValidatorConfig, check_validator_set, validator_set_hash};
use pervade_consensus::{ValidatorSet, wal::LockedBlock};
use pervade_evm_ext::{
    ProposalAttributes, ProposalTransaction, TransactionSource, governance::validator_set, propose_block, upgrades,
};
use pervade_storage::{ExecutedBlock, StagedBlocks};
use serde::{Deserialize, Serialize};
use std::{fs, io, path::Path, sync::Arc, time::Duration};

/// The file on which the operators agree. The hash of its last block commits to both blocks and to the validators.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Plan {
    /// The version of the file.
    pub format: u32,
    /// The hash of the genesis block.
    pub genesis: B256,
    /// The new validators, sorted by account.
    pub validators: Vec<ValidatorConfig>,
    /// The prevotes of a quorum for the first block, if it is a locked one.
    pub polka: Option<Bytes>,
    /// The RLP-encoded blocks, oldest first.
    pub blocks: [Bytes; 2],
}

/// The policy for reports that cannot rule out a later certified block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LostBlocks {
    /// Make no plan.
    Reject,
    /// Abandon such a block if it exists.
    Allow,
}

impl Plan {
    /// Plans a recovery from the head of `ledger`. The validators that have reported keep their power, and `added` join
    /// them or replace those with the same account. Nothing is written.
    ///
    /// # Errors
    /// Returns an error if a report is invalid or has another head than this node's or an ancestor of it, if there are
    /// too few reports, or if the new set is invalid.
    pub fn new(
        ledger: &Ledger,
        reports: &[Report],
        added: &[ValidatorConfig],
        lost_blocks: LostBlocks,
    ) -> Result<Self, NodeError> {
        let lock = latest_lock(ledger, reports)?;
        let [first, second] = next_sets(ledger)?;
        // Without a lock, the first block was not decided, so the validators of the second one have not voted.
        let is_covered = meets_every_quorum(&first.voters, reports)
            && (lock.is_none() || meets_every_quorum(&second.voters, reports));
        if !is_covered && lost_blocks == LostBlocks::Reject {
            return Err(rejected(
                "the validators that have reported all their votes have less than a third of the power, so the others \
                 may have decided more blocks; add reports, or give up such blocks with --allow-lost-blocks",
            ));
        }
        let mut validators = added.to_vec();
        for (member, key) in second.signers().chain(first.signers()) {
            let has_reported = reports.iter().any(|report| report.validator == Some(key));
            if has_reported && validators.iter().all(|listed| listed.account != member.account) {
                validators.push(member.clone());
            }
        }
        if validators.is_empty() {
            return Err(rejected("no validator has reported; name the new ones with --validator"));
        }
        validators.sort_by_key(|validator| validator.account);
        check_validator_set(&validators).map_err(rejected)?;
        Self::build(ledger, lock.as_ref(), validators)
    }

    /// Executes the two blocks on top of the head.
    fn build(ledger: &Ledger, lock: Option<&LockedBlock>, validators: Vec<ValidatorConfig>) -> Result<Self, NodeError> {
        let number = ledger.head().number() + 2;
        let recovery = Recovery { number, validators: validators.clone(), ..Recovery::default() };
        let spec = ChainSpec::clone(ledger.spec()).with_recovery(recovery).map_err(rejected)?;
        let mut staged = StagedBlocks::new(ledger.storage());
        let first = match lock {
            Some(lock) => {
                let block = Ledger::recover(decode_block(&lock.body).map_err(rejected)?, &|_| None)?;
                if block.hash != lock.vote.block_hash {
                    return Err(rejected("a locked block does not match its prevotes; its file was altered"));
                }
                ledger.validate(Arc::new(block))?
            }
            None => empty_block(&spec, &staged)?,
        };
        let encoded = Bytes::from(alloy_rlp::encode(&first.block.block));
        staged.push(first, Bytes::new())?;
        let blocks = [encoded, alloy_rlp::encode(&empty_block(&spec, &staged)?.block.block).into()];
        let polka = lock.map(|lock| lock.polka.clone().into());
        Ok(Self { format: FORMAT, genesis: spec.genesis_hash(), validators, polka, blocks })
    }

    /// Returns the last block. Operators compare it, and light clients start from it.
    ///
    /// # Errors
    /// Returns an error if the block is malformed.
    pub fn checkpoint(&self) -> Result<Checkpoint, NodeError> {
        let header = decode_block(&self.blocks[1]).map_err(rejected)?.header;
        Ok(Checkpoint { number: header.number, hash: header.hash_slow() })
    }

    /// Stores the plan, so that the node follows it from its next start. `ledger` is `None` if it has no blocks yet.
    ///
    /// # Errors
    /// Returns an error if the plan is not the `agreed` one, or contradicts a block, lock or plan of this node.
    pub fn accept(
        &self,
        agreed: Checkpoint,
        spec: &ChainSpec,
        datadir: &DataDir,
        ledger: Option<&Ledger>,
    ) -> Result<(), NodeError> {
        let recovery = self.recovery(spec)?;
        if self.checkpoint()? != agreed {
            let reason =
                format!("{agreed} is not the last block of this plan; compare the file with the other members");
            return Err(NodeError::Setting { setting: "checkpoint", reason });
        }
        if spec.recoveries().contains(&recovery) {
            return Ok(());
        }
        spec.clone().with_recovery(recovery.clone()).map_err(rejected)?;
        if let Some(ledger) = ledger {
            self.check_node(&recovery, ledger, datadir)?;
        }
        let directory = datadir.recoveries();
        let created = fs::create_dir_all(&directory).and_then(|()| pervade_host::fs::sync_parent(&directory));
        created.map_err(NodeError::file("create", &directory))?;
        let json = serde_json::to_vec(self).map_err(|error| rejected(error.to_string()))?;
        // The hash serves as the checksum. It is in the name, because release 0.4.0 refuses another member in the file.
        write_atomically(&directory.join(format!("{}-{}.json", agreed.number, agreed.hash)), &json)
    }

    /// Checks that the plan drops no block or lock of this node, which may have run again since its report.
    fn check_node(&self, recovery: &Recovery, ledger: &Ledger, datadir: &DataDir) -> Result<(), NodeError> {
        let head = ledger.head().number();
        let first = recovery.first();
        let dropped = |what: &str, number: u64| {
            rejected(format!(
                "the plan drops this node's {what} block {number}; plan again with a new report of this node"
            ))
        };
        let last = head.min(recovery.number);
        if let Some(block) = recovery.block(last)
            && ledger.storage().block_hash(last)? != Some(block.hash)
        {
            return Err(dropped("certified", last));
        }
        if head >= recovery.number {
            return Ok(());
        }
        let own = Report::new(ledger, datadir, None)?;
        let mut kept = None;
        if head + 1 == first {
            kept = self.polka.as_ref().map(|polka| verify_lock(ledger, polka, &self.blocks[0])).transpose()?;
            if Self::build(ledger, kept.as_ref(), self.validators.clone())? != *self {
                return Err(rejected(format!(
                    "the plan's blocks are not those that follow from this node's block {head}"
                )));
            }
        }
        if let (Some(polka), Some(planned)) = (&own.polka, recovery.block(head + 1)) {
            let locked = verify_lock(ledger, polka, &own.locked_block)?.vote;
            if locked.block_hash != planned.hash && kept.is_none_or(|kept| kept.vote.round <= locked.round) {
                return Err(dropped("locked", head + 1));
            }
        }
        Ok(())
    }

    /// Checks that the hash of the last block commits to the blocks and the validators, and returns them.
    fn recovery(&self, spec: &ChainSpec) -> Result<Recovery, NodeError> {
        check_origin(spec, self.format, self.genesis)?;
        check_validator_set(&self.validators).map_err(rejected)?;
        let [first, last] = self.blocks.clone();
        let parent = decode_block(&first).map_err(rejected)?.header;
        let header = decode_block(&last).map_err(rejected)?.header;
        let is_consistent = header.parent_hash == parent.hash_slow()
            && parent.number.checked_add(1) == Some(header.number)
            && header.extra_data[..] == validator_set_hash(&self.validators)[..]
            && self.validators.is_sorted_by_key(|validator| validator.account)
            && self.blocks.iter().all(|block| body_matches_header(block));
        if !is_consistent {
            return Err(rejected("the plan's blocks and validators do not match its checkpoint; its file was altered"));
        }
        let blocks = [
            RecoveryBlock { hash: header.parent_hash, bytes: first },
            RecoveryBlock { hash: header.hash_slow(), bytes: last },
        ];
        Ok(Recovery { number: header.number, validators: self.validators.clone(), blocks })
    }
}

/// Adds the plans in a data directory to the specification of its chain.
pub(crate) fn with_accepted(mut spec: ChainSpec, datadir: &DataDir) -> Result<ChainSpec, NodeError> {
    let directory = datadir.recoveries();
    let entries = match fs::read_dir(&directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(spec),
        entries => entries.map_err(NodeError::file("read", &directory))?,
    };
    for entry in entries {
        let path = entry.map_err(NodeError::file("read", &directory))?.path();
        if path.extension().is_some_and(|extension| extension == "json") {
            let recovery = read_accepted(&path, &spec)?;
            spec = spec.with_recovery(recovery).map_err(rejected)?;
        }
    }
    Ok(spec)
}

/// Reads an accepted plan, and compares it with the hash in its name, which release 0.4.0 has not put there.
fn read_accepted(path: &Path, spec: &ChainSpec) -> Result<Recovery, NodeError> {
    let unusable = |reason: String| {
        rejected(format!("{} is unusable ({reason}); take the file from a backup or another node", path.display()))
    };
    let plan: Plan = read(path)?;
    let recovery = plan.recovery(spec).map_err(|error| unusable(error.to_string()))?;
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    let agreed = name.split_once('-').and_then(|(_, hash)| hash.parse::<B256>().ok());
    if agreed.is_some_and(|hash| hash != recovery.blocks[1].hash) {
        return Err(unusable("its last block is not the accepted one".to_owned()));
    }
    Ok(recovery)
}

/// Checks that no report has a block that `ledger` lacks, and returns the lock of the latest round after its head.
///
/// Once a block is decided, no other one gets a polka in a later round. An earlier lock can therefore be dropped.
fn latest_lock(ledger: &Ledger, reports: &[Report]) -> Result<Option<LockedBlock>, NodeError> {
    let head = ledger.head().number();
    let mut locks = Vec::new();
    for Report { format, genesis, head: reported, polka, locked_block, .. } in reports {
        check_origin(ledger.spec(), *format, *genesis)?;
        if reported.number > head {
            return Err(rejected(format!(
                "a report has block {reported}, but this node has only {head}; plan on that node"
            )));
        }
        if ledger.storage().block_hash(reported.number)? != Some(reported.hash) {
            return Err(rejected(format!("a report has block {reported}, which is not among this node's blocks")));
        }
        if let Some(polka) = polka.as_ref().filter(|_| reported.number == head) {
            locks.push(verify_lock(ledger, polka, locked_block)?);
        }
    }
    locks.sort_by_key(|lock| lock.vote.round);
    if locks.windows(2).any(|pair| pair[0].vote.round == pair[1].vote.round && pair[0].vote != pair[1].vote) {
        return Err(rejected("two blocks have a quorum in one round, so a third of the validators have signed twice"));
    }
    Ok(locks.pop())
}

/// Returns whether every quorum of `set` has a validator that has reported all its votes.
fn meets_every_quorum(set: &ValidatorSet, reports: &[Report]) -> bool {
    let is_known = |key| reports.iter().any(|report| report.has_all_votes && report.validator == Some(key));
    let unknown = set.members().iter().filter(|member| !is_known(member.public_key));
    !set.is_quorum(unknown.map(|member| member.power).sum())
}

/// Builds a block without user transactions or an announcement, at the time of its parent.
fn empty_block(spec: &ChainSpec, staged: &StagedBlocks) -> Result<ExecutedBlock, NodeError> {
    let parent = staged.head();
    let view = staged.view();
    let number = parent.number() + 1;
    let proposer = validator_set(spec, &view, number)?.first().map(|validator| validator.account).unwrap_or_default();
    let attributes = ProposalAttributes {
        timestamp: parent.header().timestamp,
        proposer,
        supported_version: upgrades::announced(spec, &view, proposer)?,
        time_max: Duration::ZERO,
    };
    propose_block(spec, parent.header(), parent.hash, &view, &attributes, &mut NoTransactions)
        .map(|proposal| proposal.executed)
        .map_err(|error| NodeError::Propose { number, source: Box::new(error) })
}

struct NoTransactions;

impl TransactionSource for NoTransactions {
    fn next(&mut self) -> Option<ProposalTransaction> {
        None
    }

    fn skip_sender(&mut self) {}
}
