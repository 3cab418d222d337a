//! Responds to the peers' requests for private data.
use crate::{
    Result,
    chain::{Head, access, registered_definition, scope},
    neighbors::zone,
    questions::answer,
    service::PrivateService,
    settle::{record_tombstones, settle_staged},
    wire::{LENGTH_BYTES, Request, append_item, encode_answers, names_many},
};
use alloy_primitives::B256;
use pervade_chainspec::NodeId;
use pervade_contracts::private::{BatchHeader, PrivateStream, Side};
use pervade_evm_ext::private::Reader;
use pervade_p2p::limits::{PRIVATE_RESPONSE_BYTES_MAX, REQUESTS_IN_MAX};
use pervade_private_access::NeighborSearch;
use pervade_private_store::{Access, BATCH_MESSAGES_MAX, Commitment, Scope, Store};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::mpsc::{self, TrySendError},
    thread,
};

/// The size at which a response gets no further batches. Larger ones would delay votes on the same connection.
pub(crate) const RESPONSE_BYTES_TARGET: usize = 1 << 20;
/// The number of committed messages at which a response gets no further batches. It bounds the work per request.
pub(crate) const RESPONSE_MESSAGES_TARGET: u64 = BATCH_MESSAGES_MAX as u64;

/// Handles requests with a thread and a queue for each set of members that list a requesting node, so that a customer
/// cannot keep the evidence from an arbiter with expensive requests. A request that finds its queue full is dropped.
pub(crate) fn dispatch<R: Send>(requests: impl Iterator<Item = (Vec<u32>, R)>, handle: &(dyn Fn(R) + Sync)) {
    thread::scope(|scope| {
        let mut queues = BTreeMap::new();
        for (members, request) in requests {
            let queue = queues.entry(members).or_insert_with(|| {
                let (queue, waiting) = mpsc::sync_channel::<R>(REQUESTS_IN_MAX);
                scope.spawn(move || waiting.into_iter().for_each(handle));
                queue
            });
            // The end of the scope passes on the thread's panic.
            if matches!(queue.try_send(request), Err(TrySendError::Disconnected(_))) {
                break;
            }
        }
    });
}

/// Returns the response to a request of the node with the authenticated key `peer`. `is_current` says whether this
/// node has caught up with the chain.
///
/// Returns `None` if the node cannot tell yet. An owner would take "unavailable" to mean that the node lacks the data.
pub(crate) fn respond(
    service: &PrivateService,
    is_current: bool,
    peer: NodeId,
    request: &Request,
) -> Result<Option<Vec<u8>>> {
    if !is_current {
        return Ok(None);
    }

    let (Request::Definition { stream: id }
    | Request::KeyPage { stream: id, .. }
    | Request::Batches { stream: id, .. }
    | Request::Neighbors { stream: id, .. }) = *request;
    let mut head = service.head()?;
    let head = &mut head;
    let store = &service.store;
    let member = service.progress.borrow().member;
    let members = head.members()?.listing(peer);
    let stream = head.state.stream(id)?;

    let own = stream.as_ref().filter(|stream| Some(stream.member) == member);
    // A member that reads the stream may have to show its evidence to an arbiter.
    let may_serve = own.is_some() || (member.is_some() && store.statistics(id).batches > 0);
    if may_serve && !record_tombstones(head, store, id)? {
        return Ok(None);
    }

    // A store that lacks tombstones could still hold erased data, so it serves nothing of the stream.
    let stream = stream.filter(|stream| store.recorded_tombstones(id) >= stream.tombstones);
    match (request, stream) {
        (Request::Definition { .. }, Some(stream)) if members.contains(&stream.member) => {
            let definition = registered_definition(store, id, &stream)?;
            let mut response = Vec::new();
            append_item(&mut response, definition.map(|definition| definition.encode()).as_deref());
            Ok(Some(response))
        }
        (Request::KeyPage { hash, .. }, Some(stream)) if members.contains(&stream.member) => {
            let mut response = Vec::new();
            append_item(&mut response, store.key_page(id, *hash)?.as_deref());
            Ok(Some(response))
        }
        (Request::Batches { scope, batches, .. }, Some(stream)) if !members.is_empty() => {
            export(head, service, (id, &stream), (member, &members), scope, batches).map(Some)
        }
        (Request::Neighbors { last_batch, questions, .. }, Some(stream)) if !members.is_empty() => {
            settle_for_search(head, store, (id, &stream), member);
            let answers = answer(head, store, (id, &stream), (member, &members), *last_batch, questions)?;
            Ok(Some(encode_answers(&answers)))
        }
        _ => Ok(Some(unavailable())),
    }
}

/// Promotes all committed batches if the member `own` is the owner, because any of them can have the nearest reading.
///
/// The follower may not have reached them yet. It reports a failure, and the stored batches are served despite it.
fn settle_for_search(head: &mut Head<'_>, store: &Store, (id, stream): (B256, &PrivateStream), own: Option<u32>) {
    if own == Some(stream.member) {
        let _ = settle_staged(head, store, id, stream);
    }
}

/// Returns a response without data.
pub(crate) fn unavailable() -> Vec<u8> {
    let mut response = Vec::new();
    append_item(&mut response, None);
    response
}

/// Returns the batches that a node of `members` may read, from the store of the member `own`.
fn export(
    head: &mut Head<'_>,
    service: &PrivateService,
    (id, stream): (B256, &PrivateStream),
    (own, members): (Option<u32>, &[u32]),
    requested: &Scope,
    batches: &[u64],
) -> Result<Vec<u8>> {
    let store = &service.store;
    let granted = head.readers(id)?;
    let zones = zones(head, store, (id, stream), (own, members), &granted, requested, batches)?;
    let own_access = access(stream, &granted, members);
    let readers = [&granted[..], &zones].concat();
    let access = access(stream, &readers, members);
    let covers_any = |readers: &[Reader], members: &[u32], batch: &BatchHeader| {
        let mut scopes = members.iter().filter_map(|member| scope(stream, readers, *member, batch));
        scopes.any(|allowed| covers(&allowed, requested))
    };
    let may_read = |members: &[u32], batch: &BatchHeader| covers_any(&readers, members, batch);
    // Only version 4 has margins, and the nodes of earlier releases take nothing but what they have asked for.
    let is_inexact = names_many(requested) && granted.iter().any(|it| it.margin > 0 && members.contains(&it.member));

    let staged = store.staged(id);
    let mut response = Vec::new();
    let mut messages = 0u64;
    for number in batches {
        let header = head.state.batch(id, *number)?;
        // A promotion verifies each signature, so a reader waits only for the batches of its response. The follower
        // promotes the others, and reports a failure.
        if let Some(commitment) = header.as_ref().map(Commitment::from).filter(|it| staged.contains(&it.header)) {
            let _ = store.promote(id, &commitment);
        }

        let mut item = None;
        if let Some(batch) = header.as_ref().filter(|_| is_inexact) {
            let scopes = members.iter().filter_map(|member| scope(stream, &readers, *member, batch));
            item = export_for_many(store, id, *number, requested, scopes, &access)?;
        }
        if let Some(batch) = header.as_ref().filter(|batch| item.is_none() && may_read(members, batch)) {
            item = store.export(id, *number, requested, &access)?;
            // A party that lacks a neighbor must still be able to show the arbiter the readings of the shared time.
            if item.is_none() && !zones.is_empty() && covers_any(&granted, members, batch) {
                item = store.export(id, *number, requested, &own_access)?;
            }
            // An owner that has lost a batch takes any part. It asks a reader of single devices for those separately.
            if item.is_none() && members.contains(&stream.member) && may_read(own.as_slice(), batch) {
                item = store.export_held(id, *number, requested)?;
            }
        }
        messages += header.filter(|_| item.is_some()).map_or(0, |batch| u64::from(batch.count));
        if response.len() + LENGTH_BYTES + item.as_ref().map_or(0, Vec::len) > PRIVATE_RESPONSE_BYTES_MAX {
            break;
        }
        append_item(&mut response, item.as_deref());
        if response.len() >= RESPONSE_BYTES_TARGET || messages >= RESPONSE_MESSAGES_TARGET {
            break;
        }
    }
    Ok(response)
}

/// Answers a request for many devices by a reader with some `scopes`, if there is a better answer than the exact one.
///
/// A whole batch needs no proof for each device that it lacks. And a reader learns where the zones of its devices end
/// only from the batches, so a refusal would let it advance by one batch per request.
fn export_for_many(
    store: &Store,
    id: B256,
    batch: u64,
    requested: &Scope,
    scopes: impl Iterator<Item = Scope>,
    access: &Access,
) -> Result<Option<Vec<u8>>> {
    let Scope::Devices(requested) = requested else { return Ok(None) };
    let mut allowed = BTreeSet::new();
    for scope in scopes {
        let Scope::Devices(mut tags) = scope else { return Ok(None) };
        allowed.append(&mut tags);
    }
    let part = requested & &allowed;
    if part.is_empty() {
        return Ok(None);
    }
    match store.export_whole(id, batch, &allowed, access)? {
        None if part.len() < requested.len() => Ok(store.export(id, batch, &Scope::Devices(part), access)?),
        whole => Ok(whole),
    }
}

/// Returns the [zones](crate::neighbors) of `members` that can be in the requested part of some batches. The `readers`
/// must be sorted by device.
fn zones(
    head: &mut Head<'_>,
    store: &Store,
    (id, stream): (B256, &PrivateStream),
    (own, members): (Option<u32>, &[u32]),
    readers: &[Reader],
    requested: &Scope,
    batches: &[u64],
) -> Result<Vec<Reader>> {
    let is_requested = |reader: &&Reader| match requested {
        Scope::Devices(tags) => reader.device.is_zero() || tags.contains(&reader.device),
        Scope::Whole => reader.device.is_zero(),
    };
    let narrow = Vec::from_iter(readers.iter().filter(|reader| reader.margin > 0).filter(is_requested));
    if narrow.is_empty() {
        return Ok(Vec::new());
    }
    let mut headers = Vec::new();
    for number in batches {
        headers.extend(head.state.batch(id, *number)?);
    }

    let mut search = NeighborSearch::new(store, id, head.spec.signing_domain(), head.time);
    let mut zones = Vec::new();
    for reader in narrow.iter().filter(|reader| members.contains(&reader.member)) {
        // The nearest reading that another tenant's node has is not the nearest one.
        let includes_reader =
            |it: &&Reader| Some(it.member) == own && it.from_time <= reader.from_time && reader.to_time <= it.to_time;
        let first = narrow.partition_point(|it| it.device < reader.device);
        let mut of_device = narrow[first..].iter().take_while(|it| it.device == reader.device);
        if own != Some(stream.member) && !of_device.any(includes_reader) {
            continue;
        }
        for edge in [Side::Before, Side::After].into_iter().filter_map(|side| reader.edge(side)) {
            let (first, last) = edge.seconds(None).into_inner();
            if headers.iter().any(|batch| batch.overlaps(first, last + 1)) {
                if zones.is_empty() {
                    settle_for_search(head, store, (id, stream), own);
                }
                zones.push(zone(head, &mut search, reader, edge)?);
            }
        }
    }
    Ok(zones)
}

fn covers(allowed: &Scope, requested: &Scope) -> bool {
    match (allowed, requested) {
        (Scope::Whole, _) => true,
        (Scope::Devices(allowed), Scope::Devices(requested)) => requested.is_subset(allowed),
        (Scope::Devices(_), Scope::Whole) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::{REQUESTS_IN_MAX, dispatch};
    use parking_lot::Mutex;
    use std::sync::Barrier;

    #[test]
    fn a_member_that_fills_its_queue_does_not_delay_another() {
        let started = Barrier::new(2);
        let released = Barrier::new(2);
        let handled = Mutex::new(Vec::new());
        let dropped = REQUESTS_IN_MAX + 1;
        let honest = REQUESTS_IN_MAX + 2;
        let requests = (0..=honest).map(|number| {
            if number == 1 {
                started.wait();
            }
            (if number == honest { vec![2, 3] } else { vec![2] }, number)
        });
        dispatch(requests, &|number: usize| {
            handled.lock().push(number);
            if number == 0 {
                started.wait();
            }
            if number == 0 || number == honest {
                released.wait();
            }
        });
        assert_eq!(handled.into_inner(), [0, honest].into_iter().chain(1..dropped).collect::<Vec<_>>());
    }
}
