//! `pervade verify`: follows a chain's validators from its genesis, or from a trusted block, to the head that a node
//! shows, and believes nothing that is not proved.
//!
//! ```text
//! genesis ── set 0 ──► block a (certificate of set 0, names set 1) ──► block b (set 1, names set 2) ──► ... ──► head
//! ```
//! Between two changes of the set no block is needed. A node can hide new blocks; it cannot make any up, unless more than
//! a third of a set that once decided blocks signs what it likes.
use crate::{NodeError, remote::Remote};
use alloy_consensus::Header;
use alloy_primitives::{B256, U64, keccak256};
use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use pervade_chainspec::ChainSpec;
use pervade_client::{CertifiedHeader, ChainIdentity, LightClient, ProofError, ValidatorChange};
use serde_json::json;
use std::{path::PathBuf, str::FromStr};

/// Pages of validator changes that one walk reads: some hundred thousand changes, more than any network makes.
const PAGES_MAX: usize = 1_024;

/// Arguments of `pervade verify`.
#[derive(Debug, Args)]
pub struct VerifyArgs {
    /// JSON-RPC of the node to ask
    #[arg(long, env = "PERVADE_RPC", value_name = "URL", default_value = "http://127.0.0.1:8545")]
    pub rpc: String,
    /// Genesis file of the chain: what is trusted
    #[arg(long, value_name = "FILE")]
    pub from_genesis: PathBuf,
    /// Block to begin with instead of the genesis, known to be of this chain: what is trusted then
    #[arg(long, value_name = "NUMBER:HASH")]
    pub checkpoint: Option<Checkpoint>,
}

/// A block that somebody trusts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Checkpoint {
    /// Its number.
    pub number: u64,
    /// Its hash.
    pub hash: B256,
}

impl FromStr for Checkpoint {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (number, hash) = text.split_once(':').ok_or("write NUMBER:HASH")?;
        Ok(Self {
            number: number.parse().map_err(|_| format!("`{number}` is not a block number"))?,
            hash: hash.parse().map_err(|_| format!("`{hash}` is not a block hash"))?,
        })
    }
}

/// A header that was proved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifiedHead {
    /// The header.
    pub header: Header,
    /// Its hash.
    pub hash: B256,
    /// Changes of the validator set on the way.
    pub changes: usize,
}

/// Runs `pervade verify ...`.
///
/// # Errors
/// The node does not answer, or shows what does not hold.
pub fn run(args: &VerifyArgs) -> Result<(), NodeError> {
    let spec = ChainSpec::read(&args.from_genesis)?;
    let head = super::block_on(verify(&Remote::new(&args.rpc), &spec, args.checkpoint))??;
    println!("verified   block {} ({})", head.header.number, head.hash);
    println!("state root {}", head.header.state_root);
    println!("time       {} (Unix seconds)", head.header.timestamp);
    println!("on the way {} changes of the validator set", head.changes);
    Ok(())
}

/// Walks to the head that `remote` shows.
///
/// # Errors
/// As [`run`].
pub async fn verify(
    remote: &Remote,
    spec: &ChainSpec,
    checkpoint: Option<Checkpoint>,
) -> Result<VerifiedHead, NodeError> {
    let progress = ProgressBar::new_spinner();
    progress.set_style(
        ProgressStyle::with_template("{spinner} {msg}").unwrap_or_else(|_| ProgressStyle::default_spinner()),
    );
    let (mut light, mut changes) = (begin(remote, spec, checkpoint).await?, 0_usize);
    for _ in 0..PAGES_MAX {
        let believed = light.header().number;
        progress.set_message(format!("block {believed}: {changes} changes of the validator set"));
        progress.tick();
        let head: CertifiedHeader = remote.call("pervade_getCommitCertificate", json!(["latest"])).await?;
        let number = number_of(&head)?;
        let page = if number > believed { changes_in(remote, believed + 1, number).await? } else { Vec::new() };
        // A head that came with a change is in the next page.
        if page.is_empty() && light.finish(&head).map_err(unproved)? {
            progress.finish_and_clear();
            return Ok(VerifiedHead { header: light.header().clone(), hash: light.hash(), changes });
        }
        page.iter().try_for_each(|change| light.follow(change)).map_err(unproved)?;
        changes += page.len();
    }
    Err(refuse("the node shows changes of the validator set without end"))
}

/// At the genesis, or at a trusted block with the set that its header names.
async fn begin(remote: &Remote, spec: &ChainSpec, checkpoint: Option<Checkpoint>) -> Result<LightClient, NodeError> {
    let chain = ChainIdentity { chain_id: spec.chain_id(), genesis_hash: spec.genesis_hash() };
    let first = spec.pervade().map(|pervade| pervade.validators.as_slice()).unwrap_or_default();
    let Some(Checkpoint { number, hash }) = checkpoint else {
        let header = alloy_rlp::encode(spec.genesis_header());
        return LightClient::new(chain, chain.genesis_hash, &header, first).map_err(unproved);
    };
    let shown: CertifiedHeader = remote.call("pervade_getCommitCertificate", json!([U64::from(number)])).await?;
    if keccak256(&shown.header) != hash {
        return Err(refuse(format!("block {number} of the node is not {hash}")));
    }
    // Which of the sets is in force is proved by its hash alone.
    let with = |validators: &[_]| LightClient::new(chain, hash, &shown.header, validators).ok();
    let (mut light, mut from) = (with(first), 0);
    for _ in 0..PAGES_MAX {
        if let Some(light) = light {
            return Ok(light);
        }
        let page = changes_in(remote, from, number).await?;
        let Some(last) = page.last() else { break };
        from = number_of(&last.block)?.saturating_add(1);
        light = page.iter().rev().find_map(|change| with(&change.next_validators));
    }
    Err(refuse(format!("the node does not show the validators that block {number} names")))
}

async fn changes_in(remote: &Remote, from: u64, to: u64) -> Result<Vec<ValidatorChange>, NodeError> {
    remote.call("pervade_getValidatorChanges", json!([U64::from(from), U64::from(to)])).await
}

fn number_of(block: &CertifiedHeader) -> Result<u64, NodeError> {
    let header = alloy_rlp::decode_exact::<Header>(&block.header);
    header.map(|header| header.number).map_err(|_| refuse("a header of the node is not one"))
}

fn unproved(error: ProofError) -> NodeError {
    refuse(error.to_string())
}

fn refuse(reason: impl Into<String>) -> NodeError {
    NodeError::Chain { reason: reason.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkpoint_is_a_number_and_a_hash() {
        let hash = B256::repeat_byte(7);
        assert_eq!(format!("12:{hash}").parse(), Ok(Checkpoint { number: 12, hash }));
        for wrong in ["12", "x:0x00", &format!("x:{hash}"), "12:0x12"] {
            assert!(wrong.parse::<Checkpoint>().is_err(), "{wrong}");
        }
    }
}
