//! Finds a [join](super::joins) under protocol version 3, whose state does not record it.
//!
//! The gateway reads the stream's assignments from the logs. If its node has pruned some of them, no one can tell. A
//! discarded backlog is lost for good, whereas readings can be erased again. So the gateway then assumes a join only if
//! it would otherwise commit other gateways' readings a second time, after an erasure.
use crate::{GatewayError, chain::Chain};
use alloy_primitives::{Address, B256, Bytes, U64, U256};
use alloy_sol_types::SolEvent;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrivateStreams::{Committed, PrivateStream, PrivateStreamRegistered, batchOfCall, sequenceOfCall},
    IThings::GatewaysAssigned,
};
use pervade_journal::{JournalError, Table, Transaction};
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeSet;

/// The [`Tally`] of the gateway's last lookup as one of the stream's gateways, by stream.
const TALLIES: Table = Table("private tallies");

/// A log in JSON-RPC.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Log {
    block_number: U64,
    topics: Vec<B256>,
    data: Bytes,
}

/// A page of `pervade_getLogs`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct LogPage {
    logs: Vec<Log>,
    next: Option<U256>,
    pruned_before: Option<U64>,
}

/// What the node's blocks show of a gateway's commitments to a stream, which include its heartbeats.
#[derive(Clone, Copy)]
enum LastCommitment {
    In { block: u64 },
    NoneSince { block: u64 },
}

/// A list of gateways that a stream has got.
struct Assignment {
    block: u64,
    is_registration: bool,
    names_gateway: bool,
}

impl Assignment {
    fn decode(log: &Log, accounts: &[Address]) -> Option<Self> {
        let is_registration = log.topics.first() == Some(&PrivateStreamRegistered::SIGNATURE_HASH);
        let gateways = if is_registration {
            PrivateStreamRegistered::decode_raw_log(&log.topics, &log.data).ok()?.gateways
        } else {
            GatewaysAssigned::decode_raw_log(&log.topics, &log.data).ok()?.gateways
        };
        let names_gateway = gateways.iter().any(|gateway| accounts.contains(gateway));
        Some(Self { block: log.block_number.to(), is_registration, names_gateway })
    }
}

/// The counts in a stream's state that show a gateway what has happened without it. They only grow, and are never pruned.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Tally {
    /// The batches of other gateways.
    foreign_batches: u64,
    tombstones: u64,
}

impl Tally {
    /// Reads the tally of the gateway with these `accounts`. A commitment since `on_chain` can only make it too low.
    pub(super) async fn read(
        chain: &Chain,
        stream: B256,
        accounts: &[Address],
        on_chain: &PrivateStream,
    ) -> Result<Self, GatewayError> {
        let mut foreign_batches = on_chain.batches;
        for gateway in BTreeSet::from_iter(accounts.iter().copied()) {
            foreign_batches = foreign_batches.saturating_sub(chain.view(&sequenceOfCall { stream, gateway }).await?);
        }
        Ok(Self { foreign_batches, tombstones: on_chain.tombstones })
    }

    /// Returns the last recorded tally of a stream, or zeros.
    pub(super) fn recorded(transaction: &Transaction<'_>, stream: B256) -> Result<Self, JournalError> {
        let bytes = transaction.get(TALLIES, stream.as_slice())?.unwrap_or_default();
        let (&[batches, tombstones], _) = bytes.as_chunks::<8>() else { return Ok(Self::default()) };
        Ok(Self { foreign_batches: u64::from_be_bytes(batches), tombstones: u64::from_be_bytes(tombstones) })
    }

    /// Raises the recorded tally to this one. Any join that it has shown must be recorded first.
    pub(super) fn record(self, transaction: &mut Transaction<'_>, stream: B256) -> Result<(), JournalError> {
        let seen = Self::recorded(transaction, stream)?;
        if self.since(seen) == Self::default() {
            return Ok(());
        }
        let counts = [self.foreign_batches.max(seen.foreign_batches), self.tombstones.max(seen.tombstones)];
        transaction.put(TALLIES, stream.as_slice(), counts.map(u64::to_be_bytes).as_flattened())
    }

    /// Returns what has been added since an earlier tally.
    pub(super) fn since(self, seen: Self) -> Self {
        Self {
            foreign_batches: self.foreign_batches.saturating_sub(seen.foreign_batches),
            tombstones: self.tombstones.saturating_sub(seen.tombstones),
        }
    }
}

/// What a gateway finds in the state of a stream that names it.
#[derive(Clone, Copy)]
pub(super) struct Findings {
    /// What has been added since its last lookup.
    pub(super) unseen: Tally,
    /// The number of the stream's last batch.
    pub(super) last_batch: u64,
    /// Whether the stream names no other gateway.
    pub(super) is_sole: bool,
}

/// Returns the block in which a gateway was added to a stream, unless it has committed since. For a join that it only
/// assumes, it returns the last pruned block. `accounts` has the gateway's current and former ones.
pub(super) async fn unanswered(
    chain: &Chain,
    stream: B256,
    accounts: &[Address],
    findings: Findings,
) -> Result<Option<u64>, GatewayError> {
    let last = last_commitment(chain, stream, accounts).await?;
    let (LastCommitment::In { block } | LastCommitment::NoneSince { block }) = last;
    let events = [PrivateStreamRegistered::SIGNATURE_HASH, GatewaysAssigned::SIGNATURE_HASH];
    let filter = json!({ "address": THINGS_ADDRESS, "topics": [events, stream], "fromBlock": U64::from(block) });
    let logs: Vec<Log> = chain.rpc("eth_getLogs", json!([filter])).await?;
    let assignments = Vec::from_iter(logs.iter().filter_map(|log| Assignment::decode(log, accounts)));
    if let Some(block) = join_after(last, &assignments) {
        return Ok(Some(block));
    }
    let Some(block) = pruned_join(last, &assignments, findings) else { return Ok(None) };

    // A new journal has seen nothing, so the other gateways' batches may be older than this gateway's.
    let last_batch = chain.view(&batchOfCall { stream, batch: findings.last_batch }).await?;
    Ok((!accounts.contains(&last_batch.gateway)).then_some(block))
}

async fn last_commitment(chain: &Chain, stream: B256, accounts: &[Address]) -> Result<LastCommitment, GatewayError> {
    let gateways = Vec::from_iter(accounts.iter().map(Address::into_word));
    let topics = json!([Committed::SIGNATURE_HASH, stream, gateways]);
    let mut cursor = None;
    loop {
        let filter = json!({ "address": THINGS_ADDRESS, "topics": topics, "limit": "0x1", "cursor": cursor });
        let page: LogPage = chain.rpc("pervade_getLogs", json!([filter])).await?;
        if let Some(log) = page.logs.first() {
            return Ok(LastCommitment::In { block: log.block_number.to() });
        }
        if page.next.is_none() {
            return Ok(LastCommitment::NoneSince { block: page.pruned_before.map_or(1, |first| first.to()) });
        }
        cursor = page.next;
    }
}

/// Returns the block of the gateway's last join after a commitment, given the assignments from there on, oldest first.
fn join_after(last: LastCommitment, assignments: &[Assignment]) -> Option<u64> {
    let absence = assignments.iter().rposition(|it| !it.names_gateway)?;
    let joined_in = assignments.get(absence + 1)?.block;
    match last {
        LastCommitment::In { block } => (joined_in > block).then_some(joined_in),
        LastCommitment::NoneSince { .. } => Some(joined_in),
    }
}

/// Returns the last pruned block if the gateway must assume a join in the pruned blocks.
fn pruned_join(last: LastCommitment, assignments: &[Assignment], findings: Findings) -> Option<u64> {
    let LastCommitment::NoneSince { block: first_kept @ 2.. } = last else { return None };
    if assignments.first().is_some_and(|first| first.is_registration) {
        return None;
    }
    // A sole gateway would commit all its copies. One of several cannot tell the batches from its peers' usual work.
    let Tally { foreign_batches, tombstones } = findings.unseen;
    (findings.is_sole && foreign_batches > 0 && tombstones > 0).then_some(first_kept - 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use pervade_journal::Journal;

    const STREAM: B256 = B256::repeat_byte(5);
    const OWN: Address = Address::repeat_byte(1);
    const FORMER: Address = Address::repeat_byte(2);
    const OTHER: Address = Address::repeat_byte(3);

    /// Returns the join after some assignments, each with its block and its only gateway. Block 1 registers the stream.
    fn join(last: LastCommitment, assignments: &[(u64, Address)]) -> Option<u64> {
        let decode = |&(block, gateway): &(u64, Address)| {
            let gateways = vec![gateway];
            let event = if block == 1 {
                PrivateStreamRegistered {
                    stream: STREAM,
                    owner: OTHER,
                    isFleet: true,
                    definitionHash: B256::ZERO,
                    gateways,
                }
                .encode_log_data()
            } else {
                GatewaysAssigned { thing: STREAM, gateways }.encode_log_data()
            };
            let log = Log { block_number: U64::from(block), topics: event.topics().to_vec(), data: event.data };
            Assignment::decode(&log, &[OWN, FORMER]).unwrap()
        };
        join_after(last, &Vec::from_iter(assignments.iter().map(decode)))
    }

    #[test]
    fn gateway_joins_if_an_assignment_since_its_last_commitment_lacks_it() {
        let committed = LastCommitment::In { block: 5 };
        assert_eq!(join(committed, &[(6, OTHER), (7, OWN), (8, OWN)]), Some(7));
        assert_eq!(join(committed, &[(6, OTHER), (7, OWN), (8, OTHER), (9, OWN)]), Some(9));
        assert_eq!(join(committed, &[]), None);
        assert_eq!(join(committed, &[(6, FORMER), (7, OWN)]), None, "a new key is no other gateway");

        let never = LastCommitment::NoneSince { block: 0 };
        assert_eq!([OTHER, OWN].map(|first| join(never, &[(1, first), (7, OWN)])), [Some(7), None]);
    }

    #[test]
    fn pruned_join_is_assumed_only_by_a_sole_gateway_after_foreign_batches_and_an_erasure() {
        let pruned = LastCommitment::NoneSince { block: 5 };
        let found = |foreign_batches, tombstones, is_sole| Findings {
            unseen: Tally { foreign_batches, tombstones },
            last_batch: 1,
            is_sole,
        };
        let kept = |is_registration| [Assignment { block: 7, is_registration, names_gateway: true }];
        for assignments in [&[][..], &kept(false)[..]] {
            assert_eq!(pruned_join(pruned, assignments, found(1, 1, true)), Some(4));
            for control in [found(0, 1, true), found(1, 0, true), found(1, 1, false)] {
                assert_eq!(pruned_join(pruned, assignments, control), None);
            }
        }
        assert_eq!(pruned_join(pruned, &kept(true), found(1, 1, true)), None, "the logs are complete");
        for complete in [LastCommitment::In { block: 5 }, LastCommitment::NoneSince { block: 1 }] {
            assert_eq!(pruned_join(complete, &[], found(1, 1, true)), None);
        }
    }

    #[tokio::test]
    async fn node_that_is_behind_does_not_lower_the_tally() {
        let journal = Journal::in_memory();
        let recorded = journal.transact(|transaction| {
            Tally { foreign_batches: 5, tombstones: 1 }.record(transaction, STREAM)?;
            Tally { foreign_batches: 3, tombstones: 2 }.record(transaction, STREAM)?;
            Tally::recorded(transaction, STREAM)
        });
        assert_eq!(recorded.await.unwrap(), Tally { foreign_batches: 5, tombstones: 2 });
    }
}
