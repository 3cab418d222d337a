//! Applies the batches on chain to the journal.
//!
//! Before this gateway sends a batch, it saves the numbers of its entries. Its own batches are therefore settled
//! exactly, even if an earlier process sent them.
use super::{
    Context, DropCause, Dropped, Exception, Ingested,
    lanes::Mark,
    limits::SUBMITTED_MAX,
    matching::{ChainEntry, source_of},
    outbound::Outbound,
    store::{Result, Store, decode, read, write},
};
use alloy_primitives::{Address, B256};
use pervade_journal::Table;
use prost::Message;
use std::collections::BTreeMap;

/// The [`Submitted`] batches that can still reach the chain, by stream and hash.
const SUBMITTED: Table = Table("stream_submitted");
/// The submitter of the last batch of each stream that has several gateways.
const LEADERS: Table = Table("stream_leaders");

#[derive(Message)]
struct Submitted {
    #[prost(bytes = "vec", tag = "1")]
    parent: Vec<u8>,
    #[prost(uint64, repeated, tag = "2")]
    numbers: Vec<u64>,
}

fn key(stream: B256, hash: B256) -> Vec<u8> {
    [stream.0, hash.0].concat()
}

/// Saves the numbers of a batch that is about to be sent.
pub(super) fn record(store: &mut dyn Store, stream: B256, outbound: &Outbound) -> Result<()> {
    let numbers = outbound.members.iter().map(|member| member.number).collect();
    let submitted = Submitted { parent: outbound.batch.parent.to_vec(), numbers };
    write(store, SUBMITTED, &key(stream, outbound.hash), &submitted)
}

/// Makes room for a record by deleting those of failed batches, if there are too many.
pub(super) fn limit_records(store: &mut dyn Store, stream: B256, is_in_flight: impl Fn(B256) -> bool) -> Result<()> {
    let rows = store.rows(SUBMITTED, stream.as_slice(), None, SUBMITTED_MAX)?;
    if rows.len() < SUBMITTED_MAX {
        return Ok(());
    }
    let is_failed = |key: &[u8]| key.last_chunk::<32>().is_none_or(|hash| !is_in_flight(hash.into()));
    rows.iter().filter(|row| is_failed(&row.key)).try_for_each(|row| store.delete(SUBMITTED, &row.key))
}

/// Deletes the records of the batches that do not descend from `head`.
fn prune_records(store: &mut dyn Store, stream: B256, head: B256) -> Result<()> {
    let mut parents = BTreeMap::new();
    for row in store.rows(SUBMITTED, stream.as_slice(), None, usize::MAX)? {
        let parent = decode::<Submitted>(SUBMITTED, &row.value)?.parent;
        parents.insert(row.key, [stream.as_slice(), &parent].concat());
    }
    let head = key(stream, head);
    for (key, parent) in &parents {
        if !std::iter::successors(Some(parent), |key| parents.get(*key)).any(|ancestor| *ancestor == head) {
            store.delete(SUBMITTED, key)?;
        }
    }
    Ok(())
}

/// Deletes the records of all streams, and returns the highest number in them.
pub(super) fn abandon_records(store: &mut dyn Store) -> Result<u64> {
    let mut highest = 0;
    for row in store.rows(SUBMITTED, &[], None, usize::MAX)? {
        highest = decode::<Submitted>(SUBMITTED, &row.value)?.numbers.into_iter().fold(highest, u64::max);
        store.delete(SUBMITTED, &row.key)?;
    }
    Ok(highest)
}

pub(super) fn stored_leader(store: &dyn Store, stream: B256) -> Result<Option<Address>> {
    Ok(store.get(LEADERS, stream.as_slice())?.and_then(|bytes| Address::try_from(bytes.as_slice()).ok()))
}

/// Settles the entries of a batch in the stream with the ID `stream`.
pub(super) fn apply(cx: &mut Context<'_>, stream: B256, ingested: &Ingested) -> Result<()> {
    let Ingested { batch, hash, submitter, exceptions } = ingested;
    let numbers =
        read::<Submitted>(cx.store, SUBMITTED, &key(stream, *hash))?.map(|own| own.numbers).unwrap_or_default();
    let has_peers = batch.stream.gateways.len() > 1;
    if *submitter == cx.own && numbers.is_empty() {
        cx.output.is_restored = true;
        cx.ledger.position.intact_since_ms = cx.input.now_ms;
    }

    // Only a batch that this journal has submitted has numbers. The entries of any other one are reconciled.
    if numbers.is_empty() {
        cx.ledger.index(cx.store)?;
    }
    for (index, entry) in batch.entries.iter().enumerate() {
        match (numbers.get(index).copied(), exceptions.get(&index)) {
            (Some(number), None) => {
                cx.ledger.settle(cx.store, number, has_peers.then_some(entry.time_ms))?;
            }
            (Some(number), Some(Exception::Rejected { code, error })) => {
                let cause = DropCause::Chain { code: *code, error: error.clone() };
                cx.output.dropped.extend(cx.ledger.remove(cx.store, number)?.map(|entry| Dropped { entry, cause }));
            }
            (Some(_), Some(Exception::WrongStream)) => {
                cx.stale_routes.insert(source_of(entry));
            }
            (Some(_), Some(Exception::TooEarly)) => {
                if let Some(time_ms) = cx.input.latest_ms.filter(|latest_ms| *latest_ms < entry.time_ms) {
                    *cx.ceiling = Mark { number: cx.input.vetted_until, time_ms };
                    cx.output.clock_ms = Some(time_ms);
                }
            }
            (None, None | Some(Exception::Rejected { .. })) => {
                let mut published = ChainEntry::new(entry, batch.stream.is_quorum);
                // The batch is from a state of the journal that was lost. Its messages may or may not come again.
                if *submitter == cx.own && !published.is_quorum {
                    published.is_doubtful = true;
                    published.is_restored = true;
                    cx.ledger.doubt(published.source, published.time_ms);
                }
                cx.ledger.reconcile(cx.store, published)?;
            }
            _ => {}
        }
    }

    prune_records(cx.store, stream, *hash)?;
    if has_peers && stored_leader(cx.store, stream)? != Some(*submitter) {
        cx.store.put(LEADERS, stream.as_slice(), submitter.as_slice())?;
    }
    Ok(())
}
