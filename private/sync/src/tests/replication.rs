//! Tests the follower, the fetcher and the server.
use super::network::{AUDITOR, Network, OUTSIDER, OWNER, READER, START, TestNode, key, node_id, settings};
use crate::{
    AcceptedOwners, SyncSettings,
    follower::JOBS_PER_OWNER_MAX,
    server::RESPONSE_BYTES_TARGET,
    wire::{REQUEST_BATCHES_MAX, Request, append_item, decode_response},
};
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::SolCall;
use parking_lot::Mutex;
use pervade_chainspec::{NodeId, params::GOVERNANCE_ADDRESS};
use pervade_client::rpc_types::{PrivateDefinition, PrivateSubmission};
use pervade_contracts::{IGovernance, IPrivateStreams as abi, private::day_of};
use pervade_private_access::PrivateStreams;
use pervade_private_store::{Access, Scope};
use std::{os::unix::fs::PermissionsExt, path::Path};

const ALWAYS: u64 = u64::MAX;
const NONE: [i64; 0] = [];

/// Returns whether `server` gives a node of `member` a part of a batch.
fn is_served(network: &Network, server: &TestNode, member: u32, devices: &[&str], batch: u64) -> bool {
    let tags = devices.iter().map(|device| network.tag(device)).collect();
    let scope = if devices.is_empty() { Scope::Whole } else { Scope::Devices(tags) };
    let response =
        server.respond(node_id(member, 1), &Request::Batches { stream: network.stream, scope, batches: vec![batch] });
    decode_response(&response.into(), 1).unwrap()[0].is_some()
}

pub(super) fn files_contain(directory: &Path, text: &str) -> bool {
    std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).any(|path| match path.is_dir() {
        true => files_contain(&path, text),
        false => std::fs::read(path).unwrap().windows(text.len()).any(|window| window == text.as_bytes()),
    })
}

#[test]
fn each_member_gets_exactly_its_scope() {
    let network = Network::new();
    let owner = network.owner();
    let [reader, auditor, outsider] = [READER, AUDITOR, OUTSIDER].map(|id| network.node(id, 0));
    network.grant(READER, None, 0, ALWAYS);
    network.grant(AUDITOR, Some("a"), START + 100, START + 200);
    for value in 1..=3 {
        network.commit(&owner, &[("a", value), ("b", -value)]);
        network.wait(100);
    }
    network.sync(&reader, &[&owner]);
    network.sync(&auditor, &[&owner]);
    network.sync_over(&outsider, &|_, _| panic!("a node that is no reader sends no request"));

    let a = network.tag("a");
    let b = network.tag("b");
    assert_eq!((reader.values(a), reader.values(b)), (vec![1, 2, 3], vec![-1, -2, -3]));
    assert_eq!((auditor.values(a), auditor.values(b)), (vec![2], vec![]));
    assert!(outsider.service.store.streams().is_empty() && outsider.service.status().unwrap().streams.is_empty());
    for (node, held) in [(&reader, 3), (&auditor, 1)] {
        let status = node.status();
        assert_eq!((status.held, status.missing, status.complete_block.to()), (held, 0, network.head()));
        assert_eq!(node.service.tag(network.stream, "a"), Ok(Some(a)));
        assert!(node.follower.lock().partners().contains(&owner.id));
    }
    assert_eq!(auditor.service.tag(network.stream, "b"), Ok(None));
    assert_eq!(std::fs::metadata(&reader.directory).unwrap().permissions().mode() & 0o777, 0o700);

    for server in [&owner, &reader] {
        let served = |member, devices: &[&str], batch| is_served(&network, server, member, devices, batch);
        assert!(served(AUDITOR, &["a"], 2) && served(READER, &[], 1) && served(OWNER, &[], 3));
        assert!(!served(AUDITOR, &["a"], 1) && !served(AUDITOR, &["a"], 3), "outside its time span");
        assert!(!served(AUDITOR, &["b"], 2) && !served(AUDITOR, &["a", "b"], 2) && !served(AUDITOR, &[], 2));
        assert!(!served(OUTSIDER, &[], 1) && !served(OUTSIDER, &["a"], 2));
        assert!(!served(9, &[], 1), "a node that no member lists");
    }
}

#[test]
fn node_follows_only_the_owners_and_the_member_that_its_operator_has_chosen() {
    let network = Network::new();
    let owner = network.owner();
    network.grant(READER, None, 0, ALWAYS);
    network.commit(&owner, &[("a", 1)]);
    let claim = IGovernance::addNodeCall { node: node_id(READER, 0).0 };
    network.transact(OWNER, GOVERNANCE_ADDRESS, U256::ZERO, claim.abi_encode());
    for (owners, member, expected) in [
        (&["3", "4"][..], None, (Some(READER), 0)),
        (&[], None, (Some(READER), 0)),
        (&["*"], Some(AUDITOR), (None, 0)),
        (&["3", "1"], None, (Some(READER), 1)),
    ] {
        let reader = network.node_with(
            READER,
            0,
            SyncSettings { owners: AcceptedOwners::from_names(owners), member, ..settings() },
        );
        network.sync(&reader, &[&owner]);
        assert_eq!((reader.service.status().unwrap().member, reader.values(network.tag("a")).len()), expected);
    }
}

#[test]
fn revoking_a_grant_or_a_node_stops_delivery_at_once() {
    let network = Network::new();
    let owner = network.owner();
    [READER, AUDITOR].into_iter().for_each(|member| network.grant(member, None, 0, ALWAYS));
    network.commit(&owner, &[("a", 1)]);
    assert!(is_served(&network, &owner, READER, &[], 1) && is_served(&network, &owner, AUDITOR, &[], 1));
    network.grant(READER, None, 0, 0);
    let remove = IGovernance::removeNodeCall { node: node_id(AUDITOR, 1).0 };
    network.transact(AUDITOR, GOVERNANCE_ADDRESS, U256::ZERO, remove.abi_encode());
    assert!(!is_served(&network, &owner, READER, &[], 1) && !is_served(&network, &owner, AUDITOR, &[], 1));
}

#[test]
fn late_grant_is_fetched_from_another_reader_in_pipelined_requests() {
    let network = Network::new();
    let owner = network.owner();
    let reader = network.node(READER, 0);
    let auditor = network.node(AUDITOR, 0);
    network.grant(READER, None, 0, ALWAYS);
    let count = JOBS_PER_OWNER_MAX * REQUEST_BATCHES_MAX + 1;
    (0..count).for_each(|value| network.commit_unseen(&owner, &[("a", value as i32), ("b", 0)]));
    network.sync(&owner, &[]);
    let jobs = reader.follower.lock().step(true, network.instant());
    assert_eq!(jobs.len(), JOBS_PER_OWNER_MAX);
    drop(reader);
    let reader = network.node(READER, 0);
    network.sync(&reader, &[&owner]);
    network.sync(&auditor, &[]);

    network.grant(AUDITOR, Some("a"), 0, ALWAYS);
    let sizes = Mutex::new(Vec::new());
    network.sync_over(&auditor, &|peer, request| {
        let Request::Batches { batches, .. } = request else { unreachable!() };
        (peer == reader.id).then(|| sizes.lock().push(batches.len())).map(|()| reader.respond(auditor.id, request))
    });
    assert_eq!(auditor.values(network.tag("a")), (0..count as i64).collect::<Vec<_>>());
    assert_eq!(sizes.into_inner(), [REQUEST_BATCHES_MAX, REQUEST_BATCHES_MAX, 1]);

    network.grant(AUDITOR, None, 0, ALWAYS);
    network.sync(&auditor, &[&reader]);
    assert_eq!(auditor.values(network.tag("b")).len(), count, "a wider grant completes the stored batches");
}

#[test]
fn response_ends_at_its_target_size_and_the_rest_is_requested_again() {
    let network = Network::new();
    let owner = network.owner();
    let reader = network.node(READER, 0);
    network.grant(READER, None, 0, ALWAYS);
    // A device's ID and salt take more than 200 bytes, so one batch exceeds the target.
    let ids: Vec<_> = (0..RESPONSE_BYTES_TARGET / 200).map(|number| format!("{number:0200}")).collect();
    network.commit(&owner, &[("a", 1)]);
    network.commit(&owner, &ids.iter().map(|id| (id.as_str(), 0)).collect::<Vec<_>>());
    network.commit(&owner, &[("a", 2)]);
    let requests = Mutex::new(Vec::new());
    network.sync_over(&reader, &|_, request| {
        let Request::Batches { batches, .. } = request else { unreachable!() };
        requests.lock().push(batches.clone());
        Some(owner.respond(reader.id, request))
    });
    assert_eq!(requests.into_inner(), [vec![1, 2, 3], vec![3]]);
    assert_eq!((reader.values(network.tag("a")), reader.status().missing), (vec![1, 2], 0));
}

#[test]
fn hostile_server_cannot_plant_data_or_block_an_honest_one() {
    let network = Network::new();
    let owner = network.owner();
    let reader = network.node(READER, 0);
    network.grant(READER, None, 0, ALWAYS);
    network.commit(&owner, &[("a", 1), ("b", 1)]);
    let block = network.head();
    network.commit(&owner, &[("a", 2)]);
    let export =
        |batch, scope| owner.service.store.export(network.stream, batch, &scope, &Access::all()).unwrap().unwrap();
    let item = |bytes: &[u8]| {
        let mut response = Vec::new();
        append_item(&mut response, Some(bytes));
        response
    };
    let whole = export(1, Scope::Whole);
    let mut flipped = whole.clone();
    flipped[whole.len() / 2] ^= 1;
    let partial = export(1, Scope::Devices([network.tag("a")].into()));
    let swapped = [item(&export(2, Scope::Whole)), item(&whole)].concat();
    for lie in [item(&flipped), item(&partial), item(&whole[1..]), item(&[]), swapped, vec![0xff; 3], Vec::new()] {
        network.wait(60);
        let requests = Mutex::new(0);
        network.sync_over(&reader, &|_, _| {
            *requests.lock() += 1;
            Some(lie.clone())
        });
        let status = reader.status();
        assert!(requests.into_inner() > 0);
        assert_eq!((status.held, status.missing, status.complete_block.to()), (0, 2, block - 1));
    }
    network.wait(60);
    let honest = node_id(OWNER, 1);
    network.sync_over(&reader, &|peer: NodeId, request| {
        Some(if peer == honest { owner.respond(reader.id, request) } else { item(&flipped) })
    });
    assert_eq!((reader.values(network.tag("a")), reader.status().missing), (vec![1, 2], 0));
}

#[test]
fn node_that_was_offline_through_an_erasure_serves_and_keeps_nothing_of_it() {
    const ERASED: &str = "urn:truck:to-be-forgotten";
    let network = Network::new();
    let owner = network.owner();
    let reader = network.node(READER, 0);
    [READER, AUDITOR].into_iter().for_each(|member| network.grant(member, None, 0, ALWAYS));
    network.commit(&owner, &[(ERASED, 1), ("b", 2)]);
    network.sync(&reader, &[&owner]);
    assert_eq!(reader.service.tag(network.stream, ERASED), Ok(Some(network.tag(ERASED))));
    let stale =
        reader.respond(owner.id, &Request::Batches { stream: network.stream, scope: Scope::Whole, batches: vec![1] });
    drop(reader);

    // The owner's node has not even promoted this batch when the erasure takes effect.
    network.commit_unseen(&owner, &[(ERASED, 3)]);
    assert!(files_contain(&owner.directory, ERASED));
    let device = network.tag(ERASED);
    let day = day_of(START);
    network.send(OWNER, &abi::eraseCall { stream: network.stream, device, firstDay: day, lastDay: day });
    network.grant(READER, None, 0, 0);

    let reader = network.node(READER, 0);
    assert!(!is_served(&network, &reader, AUDITOR, &[], 1), "the tombstone has not been applied");
    assert!(reader.follower.lock().step(false, network.instant()).is_empty());
    assert!(!reader.service.is_synced() && reader.service.tag(network.stream, "b").is_err());
    network.sync(&reader, &[]);
    network.sync(&owner, &[]);
    assert!(reader.service.is_synced() && is_served(&network, &reader, AUDITOR, &[], 1));

    // A dishonest holder offers the batch as it was before.
    let auditor = network.node(AUDITOR, 0);
    network.sync_over(&auditor, &|_, _| Some(stale.clone()));
    for node in [&owner, &reader, &auditor] {
        assert_eq!((node.values(device), node.values(network.tag("b"))), (vec![], vec![2]));
        assert_eq!(node.service.store.device_by_id(network.stream, ERASED).unwrap().map(|device| device.tag), None);
        assert_eq!(node.status().erased, 1);
        assert!(!files_contain(&node.directory, ERASED));
    }
}

#[test]
fn a_restart_leaves_a_pending_erasure_to_the_follower() {
    const ERASED: &str = "urn:truck:to-be-forgotten";
    let network = Network::new();
    let owner = network.owner();
    network.grant(READER, None, 0, ALWAYS);
    network.commit(&owner, &[(ERASED, 1), ("b", 2)]);
    let stream = network.stream;
    let device = network.tag(ERASED);
    let day = day_of(START);
    network.send(OWNER, &abi::eraseCall { stream, device, firstDay: day, lastDay: day });
    assert!(is_served(&network, &owner, READER, &[], 1));
    drop(owner);

    let owner = network.node(OWNER, 0);
    let store = &owner.service.store;
    assert_eq!((store.recorded_tombstones(stream), store.tombstone_count(stream)), (1, 0));
    assert!(is_served(&network, &owner, READER, &[], 1));
    assert_eq!((owner.values(device), owner.values(network.tag("b"))), (vec![], vec![2]));
    network.sync(&owner, &[]);
    assert_eq!((store.tombstone_count(stream), files_contain(&owner.directory, ERASED)), (1, false));
}

#[test]
fn committed_batches_do_not_block_a_gateway_while_the_follower_is_busy() {
    let network = Network::new();
    let owner = network.owner();
    network.commit_unseen(&owner, &[("a", 0)]);
    let submit = |value: usize| owner.service.submit(&network.submission(&owner, &[("a", value.try_into().unwrap())]));
    assert!((0..pervade_private_store::STAGED_BATCHES_MAX).all(|value| submit(value).is_ok()));
    assert!(submit(1_000).is_err_and(|error| error.contains("uncommitted batches")));
    assert_eq!(owner.values(network.tag("a")), [0]);
}

#[test]
fn stuck_erasures_delay_only_their_streams() {
    use crate::erasures::ERASURES_PER_OWNER_MAX;
    let network = Network::new();
    let day = day_of(START);
    let owner = network.owner();
    let erase =
        |stream| drop(network.send(OWNER, &abi::eraseCall { stream, device: B256::ZERO, firstDay: day, lastDay: day }));
    let mut streams = Vec::from_iter((1..).take(ERASURES_PER_OWNER_MAX + 1).map(|index: u8| {
        let id = B256::repeat_byte(index);
        let gateways = vec![Address::repeat_byte(1)];
        let register = abi::registerPrivateCall { blindedId: id, isFleet: true, definitionHash: id, gateways };
        network.send(OWNER, &register).last().unwrap().topics()[1]
    }));
    streams.sort_unstable();
    streams.iter().copied().for_each(erase);
    network.sync(&owner, &[]);
    // A backup holds these locks. The last stream has none, but waits for a thread.
    let locks = Vec::from_iter(streams[..ERASURES_PER_OWNER_MAX].iter().map(|stream| {
        let lock = std::fs::File::open(owner.directory.join(format!("streams/{stream:x}"))).unwrap();
        lock.lock_shared().unwrap();
        lock
    }));
    streams.iter().copied().for_each(erase);
    let have_applied = |count| streams.iter().all(|stream| owner.service.store.tombstone_count(*stream) == count);
    for value in 1..=2 {
        network.commit_unseen(&owner, &[("a", value)]);
        owner.follower.lock().step(true, network.instant());
        assert_eq!(owner.service.progress().borrow().streams[&network.stream], network.head());
    }
    assert_eq!((owner.values(network.tag("a")), have_applied(1)), (vec![1, 2], true));
    drop(locks);
    network.sync(&owner, &[]);
    assert!(have_applied(2));
}

#[test]
fn erasing_a_missing_batch_completes_the_stream() {
    let network = Network::new();
    let owner = network.owner();
    let reader = network.node(READER, 0);
    network.grant(READER, None, 0, ALWAYS);
    network.commit(&owner, &[("a", 1)]);
    network.sync(&reader, &[]);
    assert_eq!(reader.service.progress().borrow().missing[&network.stream], [1..=1]);
    let day = day_of(START);
    network.send(OWNER, &abi::eraseCall { stream: network.stream, device: B256::ZERO, firstDay: day, lastDay: day });
    network.sync(&reader, &[]);
    assert_eq!((reader.status().missing, reader.status().complete_block.to()), (0, network.head()));
    assert_eq!(reader.values(network.tag("a")), NONE);
}

#[test]
fn batch_that_is_erased_entirely_is_not_missing_while_the_erasure_runs() {
    let network = Network::new();
    let owner = network.owner();
    let mut reader = network.node(READER, 0);
    network.grant(READER, None, 0, ALWAYS);
    network.commit(&owner, &[("a", 1)]);
    network.sync(&reader, &[&owner]);
    reader.start_backup();
    network.commit(&owner, &[("a", 2)]);
    let day = day_of(START);
    network.send(OWNER, &abi::eraseCall { stream: network.stream, device: B256::ZERO, firstDay: day, lastDay: day });
    network.sync(&reader, &[]);
    assert_eq!((reader.status().missing, reader.status().complete_block.to()), (0, network.head()));
    assert_eq!((reader.values(network.tag("a")), reader.service.store.tombstone_count(network.stream)), (vec![], 0));
}

#[test]
fn only_the_owners_nodes_get_the_definition_and_accept_batches() {
    let network = Network::new();
    let owner = network.owner();
    let second = network.node(OWNER, 1);
    let reader = network.node(READER, 0);
    network.grant(READER, None, 0, ALWAYS);
    network.commit(&owner, &[("a", 1)]);
    let submission = network.submission(&second, &[("a", 2)]);
    assert!(second.service.submit(&submission).unwrap_err().contains("definition"));
    network.sync(&second, &[&owner]);
    assert_eq!(second.service.definition(network.stream), owner.service.definition(network.stream));
    assert_eq!((second.status().has_definition, second.values(network.tag("a"))), (true, vec![1]));

    let response = owner.respond(reader.id, &Request::Definition { stream: network.stream });
    assert_eq!(decode_response(&response.into(), 1), Some(vec![None]));
    assert!(reader.service.submit(&submission).unwrap_err().contains("belongs to member 1"));
    assert!(reader.service.definition(network.stream).is_err());
    let foreign = PrivateSubmission { gateway: Address::repeat_byte(1), ..submission.clone() };
    assert!(owner.service.submit(&foreign).unwrap_err().contains("not a gateway"));

    // The gateway fails over, so the first node's copy is never committed.
    owner.service.submit(&submission).unwrap();
    network.commit(&second, &[("a", 3)]);
    network.sync(&owner, &[&second]);
    assert_eq!((owner.values(network.tag("a")), owner.service.store.staged(network.stream)), (vec![1, 3], vec![]));
}

#[test]
fn member_cannot_obtain_a_definition_by_registering_its_hash() {
    let network = Network::new();
    let owner = network.owner();
    let gateways = vec![key(OUTSIDER).address()];
    let blinded = network.definition.blinded_id();
    let hash = network.definition.hash();
    let copy = abi::registerPrivateCall { blindedId: blinded, isFleet: true, definitionHash: hash, gateways };
    let stream = network.send(OUTSIDER, &copy)[0].topics()[1];
    let response = owner.respond(node_id(OUTSIDER, 0), &Request::Definition { stream });
    assert_eq!(decode_response(&response.into(), 1), Some(vec![None]));
}

#[test]
fn reader_gets_the_part_of_a_late_backlog_that_lies_in_its_span() {
    let network = Network::new();
    let owner = network.owner();
    let reader = network.node(READER, 0);
    network.grant(READER, None, START + 100, START + 200);
    network.wait(10_000);
    network.ages.set([99, 100, 199, 200].map(|time| 10_000 - time).into());
    network.commit(&owner, &[("a", 99), ("a", 100), ("a", 199), ("a", 200), ("urn:live", 1)]);
    network.sync(&reader, &[&owner]);
    assert_eq!((reader.values(network.tag("a")), reader.status().missing), (vec![100, 199], 0));
    assert!(!files_contain(&reader.directory, "urn:live"));
    network.grant(READER, None, 0, START + 200);
    network.sync(&reader, &[&owner]);
    assert_eq!((reader.values(network.tag("a")), reader.status().missing), (vec![99, 100, 199], 0));
}

#[test]
fn only_a_device_without_messages_can_get_a_key() {
    let network = Network::new();
    let key = "secp256k1:0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798";
    let owner = network.owner();
    network.commit(&owner, &[("a", 1)]);
    let accepted = ["a", "b"].map(|device| {
        let mut definition = network.definition.clone();
        definition.set_keys(&[(device.into(), pervade_private_store::DeviceKey::parse(key).unwrap())].into()).unwrap();
        owner
            .service
            .put_definition(&PrivateDefinition { stream: network.stream, definition: definition.encode().into() })
            .is_ok()
    });
    assert_eq!(accepted, [false, true]);
}

#[test]
fn an_owner_serves_a_committed_batch_without_promoting_the_rest_of_its_backlog() {
    let network = Network::new();
    let owner = network.owner();
    network.grant(READER, None, 0, ALWAYS);
    network.sync(&owner, &[]);
    for value in 1..=3 {
        network.commit_unseen(&owner, &[("a", value)]);
    }
    assert!(is_served(&network, &owner, READER, &[], 2));
    assert_eq!(owner.values(network.tag("a")), [2]);
}
