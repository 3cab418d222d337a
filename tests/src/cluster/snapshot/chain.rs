//! Starts a network on a long chain that is built and certified offline with the validators' keys.
use super::accounts::account_creation_transactions;
use crate::cluster::{LocalCluster, progress::Progress, steps::WAIT};
use eyre::ensure;
use pervade_chainspec::ProtocolVersion;
use pervade_consensus::{
    ChainIdentity, CommitCertificate, CommitSignature, Secp256k1Signer, Signer, VoteKind, signing::digest,
};
use pervade_evm_ext::{ProposalAttributes, ProposalTransaction, TransactionSource};
use pervade_node::{datadir::DataDir, ledger::Ledger};
use pervade_storage::StorageOptions;
use std::{path::Path, process::Command, time::Duration};

const VALIDATORS: usize = 4;
/// The number of signatures per commit certificate. Validators decide as soon as they have a quorum.
const QUORUM: usize = 3;
/// The number of account-creating transactions per block. They use less than half of the gas limit, so the base fee
/// does not rise.
const TRANSACTIONS_MAX: usize = 6;
/// The number of blocks between progress lines.
const PROGRESS_BLOCKS: u64 = 20_000;

struct Candidates<I>(I);

impl<I: Iterator<Item = ProposalTransaction>> TransactionSource for Candidates<I> {
    fn next(&mut self) -> Option<ProposalTransaction> {
        self.0.next()
    }

    fn skip_sender(&mut self) {}
}

/// Starts validators on a chain of `blocks` blocks. The first blocks create the accounts, and the rest are empty.
pub(super) async fn start(dir: &Path, accounts: u64, blocks: u64, progress: &Progress) -> eyre::Result<LocalCluster> {
    let mut cluster = LocalCluster::create(dir, VALIDATORS, 0)?;
    build(&cluster, accounts, blocks, progress)?;
    for index in 1..VALIDATORS {
        let from = DataDir::new(cluster.datadir(0)).database();
        let to = cluster.datadir(index);
        std::fs::create_dir_all(&to)?;
        ensure!(Command::new("cp").arg("-R").arg(&from).arg(to).status()?.success(), "cannot copy {}", from.display());
    }
    cluster.start_with(&Vec::from_iter(0..VALIDATORS), &["--validator.unsigned"]).await?;
    cluster.node(0).wait_for_height(blocks + 1, WAIT).await?;
    progress.print("the validators are extending the chain");
    Ok(cluster)
}

/// Writes the chain into the first validator's data directory.
fn build(cluster: &LocalCluster, accounts: u64, blocks: u64, progress: &Progress) -> eyre::Result<()> {
    let (spec, storage) =
        DataDir::new(cluster.datadir(0)).open_chain(Some(cluster.genesis()), StorageOptions::default())?;
    let chain = ChainIdentity { chain_id: spec.chain_id(), genesis_hash: spec.genesis_hash() };
    let timestamp = spec.genesis_header().timestamp;
    let ledger = Ledger::open(spec, storage)?;
    let mut signers = Vec::new();
    for index in 0..QUORUM {
        let key = cluster.signer(index)?;
        signers.push((key.address(), Secp256k1Signer::new(&key.to_bytes())?));
    }
    signers.sort_by_key(|(address, _)| *address);
    let proposers = (0..QUORUM).map(|index| Ok(cluster.voter(index)?.address())).collect::<eyre::Result<Vec<_>>>()?;
    let mut transactions = account_creation_transactions(accounts)?.into_iter();
    let needed = transactions.len().div_ceil(TRANSACTIONS_MAX) as u64;
    ensure!(blocks >= needed, "--blocks must be at least {needed} to create {accounts} accounts");
    for height in 1..=blocks {
        let attributes = ProposalAttributes {
            timestamp,
            proposer: proposers[height as usize % QUORUM],
            supported_version: ProtocolVersion::LATEST,
            time_max: Duration::MAX,
        };
        let count = transactions.len().min(TRANSACTIONS_MAX);
        let executed = ledger.propose(&attributes, &mut Candidates(transactions.by_ref().take(count)))?.executed;
        let succeeded = executed.receipts.iter().filter(|receipt| receipt.status.coerce_status()).count();
        ensure!(succeeded == count, "block {height}: {succeeded} of {count} transactions succeeded");
        let block_hash = executed.block.hash;
        let vote = digest(&chain.vote_bytes(VoteKind::Precommit, height, 0, block_hash));
        let signatures = signers
            .iter()
            .map(|(address, key)| CommitSignature { address: *address, signature: key.sign(vote) })
            .collect();
        let certificate = CommitCertificate { height, round: 0, block_hash, signatures };
        ledger.commit_unsynced(executed, Some(&certificate.encoded().into()))?;
        if height % PROGRESS_BLOCKS == 0 {
            progress.print(format_args!("built {height} of {blocks} blocks"));
        }
    }
    ledger.sync()?;
    // Compact now, so that the four validators do not compact their copies during the measurement.
    Ok(ledger.storage().flush_and_compact()?)
}
