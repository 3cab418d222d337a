//! Tests that a party's node gets the nearest reading of a bill's counter, and none of the messages in between.
use super::{
    agreements::{agree_for, dispute},
    neighbors::{HOUR, MARGIN, wait_until},
    network::{AUDITOR, Network, OUTSIDER, OWNER, PROPERTY, READER, START, TestNode, node_id},
};
use crate::{
    PrivateError,
    wire::{Request, decode_answers, decode_response},
};
use alloy_primitives::{B256, I256, U256, keccak256};
use alloy_sol_types::SolCall;
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::{
    ISemantics::{self, ValueKind},
    agreements::Offer,
    private::{Edge, NEIGHBOR_COPIES_MAX, Side},
};
use pervade_private_access::{
    ANSWER_BATCHES_MAX, NeighborAnswer, NeighborAnswers, NeighborQuestion, NeighborSearch, PrivateStreams,
};
use pervade_private_store::{DeviceMessage, Message, encode_messages};
use pervade_readings::series::SourceFilter;
use std::cell::Cell;

const MOVE_IN: u64 = START + 30 * HOUR;
const MOVE_OUT: u64 = START + 40 * HOUR;
/// The number of batches of a [`Home`].
const BATCHES: u64 = 8;
/// The values of the messages that are nearest to the tenancy, and of those between them and the billed readings.
const NEAREST: i64 = -1;
const BETWEEN: i64 = -2;

/// A meter with a tenant, whose billed counter shows the hours 1, 2, 43 and 44. It sends hundreds of others in between.
struct Home {
    owner: TestNode,
    status_mapping: B256,
    offer: Offer,
    network: Network,
}

/// Defines a model with one property, and returns a mapping for it.
fn define(network: &Network, iri: &str, kind: ValueKind) -> B256 {
    let send = |input: Vec<u8>| network.transact(OWNER, SEMANTICS_ADDRESS, U256::ZERO, input)[0].topics()[1];
    let property = ISemantics::Property {
        property: keccak256(iri),
        iri: iri.into(),
        kind,
        unit: "Cel".into(),
        exponent: 0,
        minimum: I256::MIN,
        maximum: I256::MAX,
    };
    let define_model = ISemantics::defineModelCall { iri: format!("{iri}:model"), properties: vec![property] };
    let model = send(define_model.abi_encode());
    let program = format!(r#"{{"observations":[{{"property":"{iri}","value":"$.t","unit":"Cel"}}]}}"#);
    let format = ISemantics::Format::Json;
    send(ISemantics::defineMappingCall { model, format, program: program.into_bytes().into() }.abi_encode())
}

impl Home {
    fn new() -> Self {
        let network = Network::new();
        let owner = network.owner();
        let status = define(&network, "urn:status", ValueKind::Number);
        let water = define(&network, "urn:water", ValueKind::Counter);
        let offer = agree_for(&network, network.tag("a"), [MOVE_IN, MOVE_OUT], MARGIN);

        // Without an age, a reading of the billed mapping has a substitute time.
        let billed = network.mapping;
        let undated = |mapping: B256, value: i64| (mapping, format!(r#"{{"t":{value}}}"#));
        let reading = |hour: u64| (billed, format!(r#"{{"t":{hour},"age":0}}"#));
        let noise =
            Vec::from_iter([status, water, billed].into_iter().cycle().take(240).map(|it| undated(it, BETWEEN)));
        let batches = [
            (1, vec![reading(1)]),
            (2, [vec![reading(2)], noise.clone()].concat()),
            (3, noise.clone()),
            (4, vec![undated(status, NEAREST)]),
            (41, vec![undated(billed, NEAREST)]),
            (42, vec![undated(billed, BETWEEN); 200]),
            (43, [noise, vec![reading(43)]].concat()),
            (44, vec![reading(44)]),
        ];
        for (hour, sent) in batches {
            wait_until(&network, hour);
            let time_ms = network.time.get() * 1_000;
            let message = |(mapping, payload): (B256, String)| DeviceMessage {
                device_id: "a".into(),
                message: Message { time_ms, mapping, payload: payload.into_bytes().into(), ..Message::default() },
            };
            let mut submission = network.submission(&owner, &[]);
            submission.messages = encode_messages(&Vec::from_iter(sent.into_iter().map(message))).into();
            network.commit_submission(&owner, &submission);
            network.sync(&owner, &[]);
        }
        Self { owner, status_mapping: status, offer, network }
    }

    /// Returns the questions of a bill at both ends of the tenancy.
    fn questions(&self) -> [NeighborQuestion; 2] {
        let mapping = self.network.mapping;
        let filter =
            SourceFilter { mapping, subject: B256::ZERO, property: keccak256(PROPERTY), needs_signed_time: false };
        [(Side::Before, MOVE_IN), (Side::After, MOVE_OUT)].map(|(side, time)| NeighborQuestion {
            device: self.network.tag("a"),
            edge: Edge { side, time, margin: MARGIN },
            filter,
        })
    }

    /// Lets a node ask the questions of a bill that counts some batches.
    fn ask(&self, node: &TestNode, last_batch: u64, online: &[&TestNode]) {
        node.service.ask_for_neighbors(self.network.stream, last_batch, self.questions().to_vec());
        self.network.sync(node, online);
    }

    /// Returns the last batches for which a node has the owner's word that the neighbors are in some seconds.
    fn answered(&self, node: &TestNode, seconds: [u64; 2]) -> [u64; 2] {
        let questions = self.questions();
        [0, 1].map(|side: usize| {
            questions[side].answered_through(&node.service.store, self.network.stream, Some(seconds[side]))
        })
    }

    /// Returns a node's response to a member's question.
    fn response(&self, node: &TestNode, member: u32, last_batch: u64, question: NeighborQuestion) -> NeighborAnswers {
        let request = Request::Neighbors { stream: self.network.stream, last_batch, questions: vec![question] };
        let response = node.respond(node_id(member, 0), &request);
        decode_answers(&decode_response(&response.into(), 1 + ANSWER_BATCHES_MAX).unwrap(), 1).unwrap()
    }
}

/// The seconds of the billed readings that are nearest to the tenancy.
const NEIGHBORS: [u64; 2] = [START + 2 * HOUR, START + 43 * HOUR];

#[test]
fn a_tenant_gets_the_neighbors_of_its_counter_and_no_message_in_between() {
    let home = Home::new();
    let tag = home.network.tag("a");
    let tenant = home.network.node(READER, 0);
    home.network.sync(&tenant, &[&home.owner]);
    assert_eq!(tenant.values(tag), [NEAREST, NEAREST]);
    assert_eq!(home.answered(&tenant, NEIGHBORS), [0, 0]);

    home.ask(&tenant, BATCHES, &[&home.owner]);
    assert_eq!(tenant.values(tag), [2, NEAREST, NEAREST, 43]);

    // The answers outlast a restart, and say nothing to a bill that finds more distant readings.
    drop(tenant);
    let tenant = home.network.node(READER, 0);
    assert_eq!(home.answered(&tenant, NEIGHBORS), [BATCHES; 2]);
    assert_eq!(home.answered(&tenant, [START + HOUR, START + 44 * HOUR]), [0, 0]);
}

#[test]
fn an_arbiter_gets_the_neighbors_from_the_customer_but_takes_only_the_owners_word() {
    let home = Home::new();
    let [tenant, arbiter] = [READER, AUDITOR].map(|member| home.network.node(member, 0));
    home.ask(&tenant, BATCHES, &[&home.owner]);

    home.ask(&arbiter, BATCHES, &[&tenant, &home.owner]);
    assert_eq!(arbiter.values(home.network.tag("a")), [0; 0], "an arbiter gets nothing before a dispute");

    dispute(&home.network, &home.offer);
    home.network.sync(&tenant, &[]);
    home.ask(&arbiter, BATCHES, &[&tenant]);
    let held = arbiter.values(home.network.tag("a"));
    assert!(held.contains(&2) && held.contains(&43), "{held:?}");
    assert_eq!(home.answered(&arbiter, NEIGHBORS), [0, 0]);

    home.ask(&arbiter, BATCHES, &[&home.owner]);
    assert_eq!(home.answered(&arbiter, NEIGHBORS), [BATCHES; 2]);
}

#[test]
fn a_late_reading_is_the_neighbor_only_for_the_bills_that_count_its_batch() {
    let home = Home::new();
    home.network.ages.set(vec![2 * HOUR]);
    home.network.commit(&home.owner, &[("a", 42)]);
    let [_, after] = home.questions();
    let second = |last_batch| home.response(&home.owner, READER, last_batch, after).answers[0].second;
    // The first six batches end with hour 42.
    assert_eq!([6, BATCHES, BATCHES + 1].map(second), [None, Some(START + 43 * HOUR), Some(START + 42 * HOUR)]);
}

#[test]
fn a_tenant_gets_an_answer_however_often_the_meter_repeats_its_neighbor() {
    let home = Home::new();
    let network = &home.network;
    let copies = ANSWER_BATCHES_MAX as u64;
    for _ in 0..copies {
        network.ages.set(vec![network.time.get() - NEIGHBORS[1]]);
        network.commit(&home.owner, &[("a", 43)]);
    }

    let tenant = network.node(READER, 0);
    home.ask(&tenant, BATCHES + copies, &[&home.owner]);
    assert_eq!(home.answered(&tenant, NEIGHBORS), [BATCHES + copies; 2]);
    let held = tenant.values(network.tag("a"));
    assert_eq!(held.into_iter().filter(|value| *value == 43).count(), NEIGHBOR_COPIES_MAX);
}

#[test]
fn the_owner_answers_only_a_party_about_a_counter_at_an_edge_of_its_time() {
    let home = Home::new();
    let [before, after] = home.questions();
    let control = home.response(&home.owner, READER, BATCHES, before);
    assert_eq!(control.answers, [NeighborAnswer { second: Some(NEIGHBORS[0]), through: BATCHES }]);
    assert_eq!(Vec::from_iter(control.batches.into_keys()), [2]);

    let at =
        |question: NeighborQuestion, time: u64| NeighborQuestion { edge: Edge { time, ..question.edge }, ..question };
    let status = SourceFilter { mapping: home.status_mapping, property: keccak256("urn:status"), ..before.filter };
    for (case, member, last_batch, question) in [
        ("another member", OUTSIDER, BATCHES, before),
        ("an earlier edge", READER, BATCHES, at(before, MOVE_IN - 1)),
        ("a later edge", READER, BATCHES, at(after, MOVE_OUT + 1)),
        (
            "a longer reach",
            READER,
            BATCHES,
            NeighborQuestion { edge: Edge { margin: u32::MAX, ..before.edge }, ..before },
        ),
        ("no counter", READER, BATCHES, NeighborQuestion { filter: status, ..before }),
        ("batches from before the edge left out", READER, 1, before),
        ("an unknown batch", READER, BATCHES + 1, before),
    ] {
        let NeighborAnswers { answers, batches } = home.response(&home.owner, member, last_batch, question);
        assert_eq!((answers, batches.len()), (vec![NeighborAnswer::default()], 0), "{case}");
    }
}

#[test]
fn a_search_that_runs_out_of_time_gives_at_least_one_answer_and_no_wrong_one() {
    let home = Home::new();
    let service = &home.owner.service;
    let mut head = service.head().unwrap();
    let mut search = NeighborSearch::new(&service.store, home.network.stream, head.spec.signing_domain(), head.time);
    search.batches = 0..=BATCHES;
    let [before, after] = NEIGHBORS.map(|second| NeighborAnswer { second: Some(second), through: BATCHES });

    // The time ends at each check in turn, until the search has enough.
    let mut outcomes = Vec::new();
    for checks in 0_u32.. {
        let count = Cell::new(0);
        let has_time = || count.replace(count.get() + 1) < checks;
        outcomes.push(search.answer::<PrivateError>(&mut head.state, &home.questions(), &has_time).unwrap().answers);
        if count.get() <= checks {
            break;
        }
    }
    let partial = [before, NeighborAnswer::default()];
    assert_eq!(outcomes[0], partial);
    assert_eq!(outcomes[outcomes.len() - 1], [before, after]);
    assert!(outcomes.iter().all(|it| *it == partial || *it == [before, after]), "{outcomes:?}");
}

#[test]
fn an_owners_node_gives_no_word_for_the_batches_that_it_lacks() {
    let home = Home::new();
    let empty = home.network.node(OWNER, 1);
    home.network.sync(&empty, &[]);
    // The fifth batch is the first one after the tenancy.
    let answers = home.questions().map(|question| home.response(&empty, READER, BATCHES, question).answers[0]);
    assert_eq!(answers, [0, 4].map(|through| NeighborAnswer { second: None, through }));
}
