//! Who of the validators signs: from the certificates of the newest blocks.
use crate::{RpcError, api::Api, cluster::ClusterStatus};
use alloy_primitives::{Address, FixedBytes};
use pervade_chainspec::{ValidatorConfig, consensus_address};
use pervade_light::CommitCertificate;
use serde::Serialize;
use std::collections::BTreeMap;

/// Newest blocks whose certificates are looked at. A certificate closes with more than two thirds: who is missing in one may only
/// have been the slowest, who is missing in all is not there.
pub(crate) const SIGNED_BLOCKS_MAX: u64 = 32;

/// A validator that decides the next block, and what is known of its part.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MemberStatus {
    account: Address,
    /// Its consensus address: that of the key that signs.
    address: Address,
    power: u64,
    /// Blocks of the last ones that it signed,
    signed_blocks: u64,
    /// and how many these are: since the set changed last, 32 at most.
    last_blocks: u64,
    /// The newest of them that it signed or proposed; 0: none.
    last_seen_block: u64,
    /// Turns without a proposal that this node noticed since it started.
    missed_turns: u64,
}

/// The members of the set that decides the block after the head.
///
/// # Errors
/// The storage cannot be read.
pub(crate) fn members(
    api: &Api,
    head: u64,
    validators: &[ValidatorConfig],
    cluster: Option<&ClusterStatus>,
) -> Result<Vec<MemberStatus>, RpcError> {
    let changed = api.storage().last_validator_change(head)?.map_or(0, |change| change.number);
    let first = changed.saturating_add(1).max(head.saturating_add(1).saturating_sub(SIGNED_BLOCKS_MAX));
    let (mut signed, mut last_blocks) = (BTreeMap::<Address, u64>::new(), 0u64);
    // By consensus address, and by account.
    let (mut signed_at, mut proposed_at) = (BTreeMap::new(), BTreeMap::new());
    for number in first..=head {
        let certificate = api.storage().certificate(number)?;
        // Blocks of a development node, and imported ones, have none.
        let Some(Ok(certificate)) = certificate.map(|bytes| CommitCertificate::decode_exact(&bytes)) else { continue };
        last_blocks += 1;
        for signature in certificate.signatures {
            *signed.entry(signature.address).or_default() += 1;
            signed_at.insert(signature.address, number);
        }
        proposed_at.extend(api.storage().header(number)?.map(|header| (header.beneficiary, number)));
    }
    let missed = |address: Address| -> u64 {
        let proposers = cluster.iter().flat_map(|cluster| &cluster.proposers);
        proposers.filter(|proposer| proposer.address == address).map(|proposer| proposer.missed_turns).sum()
    };
    let member = |validator: &ValidatorConfig| {
        let key = FixedBytes::<33>::try_from(&validator.public_key[..]).ok();
        let address = key.and_then(|key| consensus_address(&key)).unwrap_or(validator.account);
        MemberStatus {
            account: validator.account,
            address,
            power: validator.power,
            signed_blocks: signed.get(&address).copied().unwrap_or_default(),
            last_blocks,
            last_seen_block: signed_at
                .get(&address)
                .max(proposed_at.get(&validator.account))
                .copied()
                .unwrap_or_default(),
            missed_turns: missed(address),
        }
    };
    Ok(validators.iter().map(member).collect())
}
