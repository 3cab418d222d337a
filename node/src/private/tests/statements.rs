//! Tests the statements of the parties' and the arbiter's nodes. The trip has three slots, of which the second is warm.
use super::{
    agent::Party,
    network::{AUDITOR, Calls, Network, OUTSIDER, OWNER, PROPERTY, READER, START, key, node_id, settings},
};
use crate::{
    config::PrivateSettings,
    private::{risks::Risks, wire::Request},
};
use alloy_primitives::{I256, U256, keccak256};
use alloy_sol_types::{SolCall, SolValue};
use pervade_chainspec::{NodeId, params::THINGS_ADDRESS};
use pervade_contracts::{
    IMeasurements::{self as abi, MeasurementTerms, Outcome, Progress, Stage},
    IPrivateStreams, ITotals,
};
use pervade_evm_ext::private::Risk;
use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

const SLOT: u64 = 60;
const RESPONSE: u64 = 40;
const TRUTH: Outcome = Outcome { exposedSeconds: SLOT, gapSeconds: 0, arrivalTime: 0 };
const STATES: [&str; 1] = ["submitStatement"];

/// Returns the supplier, the customer and the arbiter once the grace period of `count` measurements has ended.
fn trip(network: &Network, count: u64) -> [Party; 3] {
    trip_with(network, count, |_| {})
}

/// Like [`trip`], and lets `agree` add further measurements with the same terms.
fn trip_with(network: &Network, count: u64, agree: impl FnOnce(MeasurementTerms)) -> [Party; 3] {
    let parties = [network.owner(), network.node(READER, 0), network.node(AUDITOR, 0)].map(Party::new);
    // The nodes have already seen the stream, which did not concern them.
    parties.iter().for_each(|party| network.sync(&party.node, &[]));
    let terms = MeasurementTerms {
        supplier: key(OWNER).address(),
        customer: key(READER).address(),
        arbiter: key(AUDITOR).address(),
        thing: network.stream,
        device: network.tag("a"),
        mappingId: network.mapping,
        startTime: START,
        endTime: START + 3 * SLOT,
        interval: SLOT as u32,
        graceSeconds: 5,
        responseSeconds: RESPONSE as u32,
        ..MeasurementTerms::at_most(keccak256(PROPERTY), I256::unchecked_from(8))
    };
    for measurement in 1..=count {
        network.send(READER, &abi::createMeasurementCall { terms: terms.clone() });
        start(network, READER, measurement);
    }
    agree(terms);
    for value in [4, 12, 5] {
        network.commit(&parties[0].node, &[("a", value), ("b", 99)]);
        run(network, SLOT);
    }
    network.wait(5);
    assert_eq!(progress(&parties[0], 1).stage, Stage::Stating);
    parties
}

/// Approves and confirms a measurement.
fn start(network: &Network, customer: u32, measurement: u64) {
    network.send(OWNER, &abi::approveMeasurementCall { measurement });
    let confirm = abi::confirmMeasurementCall { measurement };
    network.transact(customer, THINGS_ADDRESS, U256::from(u64::MAX), confirm.abi_encode());
}

/// Returns the measurements of the statements that are ready, in the order in which they are sent.
fn planned(party: &Party) -> Vec<u64> {
    let actions = party.statements.actions();
    actions.iter().map(|action| abi::submitStatementCall::abi_decode(&action.input).unwrap().measurement).collect()
}

/// Lets time pass without a halt.
fn run(network: &Network, seconds: u64) {
    (0..seconds / 10).for_each(|_| network.wait(10));
}

fn progress(party: &Party, measurement: u64) -> Progress {
    party.node.service.head().unwrap().state.progress(measurement).unwrap().unwrap()
}

fn ruling(party: &Party, measurement: u64) -> Option<Outcome> {
    let Progress { stage, arbiter, .. } = progress(party, measurement);
    assert_eq!(stage, Stage::Final);
    arbiter.hasStated.then_some(arbiter.statement)
}

#[test]
fn honest_parties_agree_and_the_arbiter_sees_nothing() {
    let network = Network::new();
    let [mut supplier, mut customer, mut arbiter] = trip(&network, 1);
    assert_eq!([supplier.act(&network, &[]), supplier.act(&network, &[])], [STATES.to_vec(), vec![]]);
    assert!(arbiter.act(&network, &[&supplier.node]).is_empty());
    assert_eq!(customer.act(&network, &[&supplier.node]), STATES);
    assert_eq!((ruling(&customer, 1), progress(&customer, 1).customer.statement), (None, TRUTH));
    assert!(arbiter.node.values(network.tag("a")).is_empty() && customer.node.values(network.tag("b")).is_empty());
}

#[test]
fn the_arbiter_gets_the_readings_that_the_supplier_denies_from_the_customer() {
    let network = Network::new();
    let [supplier, mut customer, mut arbiter] = trip(&network, 1);
    assert_eq!(customer.act(&network, &[&supplier.node]), STATES);
    network.send(OWNER, &abi::submitStatementCall { measurement: 1, statement: Outcome::default() });
    assert_eq!(arbiter.act(&network, &[&customer.node]), STATES);
    assert_eq!(ruling(&arbiter, 1), Some(TRUTH));
}

#[test]
fn erasures_do_not_keep_the_customers_evidence_from_the_arbiter() {
    let network = Network::new();
    let [supplier, mut customer, mut arbiter] = trip(&network, 1);
    assert_eq!(customer.act(&network, &[&supplier.node]), STATES);
    // No follower gets to apply this.
    let (stream, device, day) = (network.stream, network.tag("b"), pervade_contracts::private::day_of(START));
    network.send(OWNER, &IPrivateStreams::eraseCall { stream, device, firstDay: day, lastDay: day });
    network.send(OWNER, &abi::submitStatementCall { measurement: 1, statement: Outcome::default() });
    run(&network, 2 * RESPONSE);
    assert_eq!(progress(&arbiter, 1).stage, Stage::Ruling);
    assert_eq!(arbiter.assess(&network, &[&customer.node]), 1);
    assert_eq!(abi::submitStatementCall::abi_decode(&arbiter.statements.actions()[0].input).unwrap().statement, TRUTH);
    let store = &customer.node.service.store;
    assert_eq!((store.recorded_tombstones(stream), store.tombstone_count(stream)), (1, 0));
}

#[test]
fn a_stalling_customer_has_limited_time_and_uses_none_of_the_suppliers() {
    const STALL: u64 = 30;
    let network = Network::new();
    let [supplier, _, mut arbiter] = trip(&network, 1);
    network.send(READER, &abi::submitStatementCall { measurement: 1, statement: Outcome::default() });
    network.send(OWNER, &abi::submitStatementCall { measurement: 1, statement: TRUTH });
    let Party { node, statements, .. } = &mut arbiter;
    let mut stalls = 0;
    for _ in 0..60 {
        // Only the tasks take time.
        statements.pause();
        network.wait(STALL);
        for task in statements.step(network.instant()).unwrap() {
            let is_asked = AtomicBool::new(false);
            let respond = |peer: NodeId, _: &Request| {
                is_asked.fetch_or(peer == node_id(READER, 0), Ordering::Relaxed);
                None
            };
            let task = task.run(&node.service, &node.fetcher, &Calls(&respond));
            let stalled = u64::from(is_asked.load(Ordering::Relaxed));
            stalls += stalled;
            statements.on_finished(task, Duration::from_secs(stalled * STALL), network.instant());
        }
    }
    assert_eq!(stalls, (10 * RESPONSE).div_ceil(STALL));
    network.wait(2 * STALL);
    assert_eq!(arbiter.assess(&network, &[&supplier.node]), 1);
    assert_eq!(abi::submitStatementCall::abi_decode(&arbiter.statements.actions()[0].input).unwrap().statement, TRUTH);
}

#[test]
fn a_silent_customer_affects_only_its_own_measurement() {
    let network = Network::new();
    let [mut supplier, _, mut arbiter] = trip(&network, 2);
    assert_eq!(supplier.act(&network, &[]).len(), 2);
    network.send(READER, &abi::submitStatementCall { measurement: 2, statement: TRUTH });
    // Both the response time and the slot after the period end.
    run(&network, SLOT);
    network.commit(&supplier.node, &[("a", 7)]);
    assert_eq!(arbiter.act(&network, &[&supplier.node]), STATES);
    assert_eq!([1, 2].map(|id| ruling(&arbiter, id)), [Some(TRUTH), None]);
    assert_eq!(["a", "b"].map(|device| arbiter.node.values(network.tag(device))), [vec![4, 12, 5], vec![]]);
}

#[test]
fn withheld_batches_are_gaps_only_after_the_arbiter_itself_has_tried_for_the_response_time() {
    let network = Network::new();
    let [mut supplier, mut customer, mut arbiter] = trip(&network, 1);
    supplier.act(&network, &[]);
    run(&network, 2 * RESPONSE);
    assert_eq!(progress(&arbiter, 1).stage, Stage::Ruling);
    for _ in 0..RESPONSE / 4 {
        assert!(customer.act(&network, &[]).is_empty() && arbiter.act(&network, &[]).is_empty());
        network.wait(4);
    }
    assert_eq!((customer.act(&network, &[]), arbiter.act(&network, &[])), (vec![], STATES.to_vec()));
    assert_eq!(ruling(&arbiter, 1), Some(Outcome { gapSeconds: 3 * SLOT, ..Outcome::default() }));
}

#[test]
fn the_arbiter_asks_once_more_before_it_rules_without_the_readings() {
    let network = Network::new();
    let [supplier, _, mut arbiter] = trip(&network, 1);
    run(&network, 2 * RESPONSE);
    network.sync(&arbiter.node, &[]);
    for _ in 0..RESPONSE / 4 {
        assert_eq!(arbiter.assess(&network, &[]), 0);
        network.wait(4);
    }
    assert_eq!(arbiter.assess(&network, &[&supplier.node]), 1);
    assert_eq!(abi::submitStatementCall::abi_decode(&arbiter.statements.actions()[0].input).unwrap().statement, TRUTH);
}

#[test]
fn a_node_at_its_quota_states_the_outcome_at_once_and_stores_nothing() {
    let network = Network::new();
    let [supplier, ..] = trip(&network, 1);
    network.send(OWNER, &abi::submitStatementCall { measurement: 1, statement: Outcome::default() });
    for member in [READER, AUDITOR] {
        let mut party = Party::new(network.node_with(member, 1, PrivateSettings { owner_quota: 0, ..settings() }));
        assert_eq!(party.act(&network, &[&supplier.node]), STATES);
        assert!(party.node.service.store.streams().is_empty());
    }
    assert_eq!((ruling(&supplier, 1), progress(&supplier, 1).customer.statement), (Some(TRUTH), TRUTH));
}

#[test]
fn a_customer_that_stalls_the_followers_fetches_does_not_affect_the_ruling() {
    let network = Network::new();
    let [supplier, _, mut arbiter] = trip(&network, 1);
    run(&network, 2 * RESPONSE);
    let never_finished = arbiter.node.follower.lock().step(true, network.instant());
    assert!(!never_finished.is_empty());
    assert_eq!(arbiter.act(&network, &[&supplier.node]), STATES);
    assert_eq!(ruling(&arbiter, 1), Some(TRUTH));
}

#[test]
fn a_statement_and_a_ruling_need_no_step_of_a_follower() {
    for is_ruling in [false, true] {
        let network = Network::new();
        let [mut supplier, _, mut arbiter] = trip_with(&network, 1, |terms| {
            network.send(READER, &abi::createMeasurementCall { terms: MeasurementTerms { graceSeconds: 20, ..terms } });
            start(&network, READER, 2);
        });
        network.send(READER, &abi::cancelMeasurementCall { measurement: 1 });
        // From here on, another member keeps the followers busy. A stored reading makes the last slot warm too.
        network.ages.set(vec![SLOT / 2]);
        network.commit_unseen(&supplier.node, &[("a", 12)]);
        let (stream, device) = (network.stream, network.tag("b"));
        network.send(OWNER, &IPrivateStreams::eraseCall { stream, device, firstDay: 1, lastDay: 1 });
        run(&network, 2 * RESPONSE);
        let (party, online) = if is_ruling { (&mut arbiter, vec![&supplier.node]) } else { (&mut supplier, vec![]) };
        assert_eq!(party.assess(&network, &online), 1);
        let call = abi::submitStatementCall::abi_decode(&party.statements.actions()[0].input).unwrap();
        assert_eq!(call.statement, Outcome { exposedSeconds: 2 * SLOT, ..TRUTH });
    }
}

#[test]
fn a_statement_and_a_ruling_do_not_wait_for_erasures() {
    let network = Network::new();
    let [mut supplier, _, mut arbiter] = trip(&network, 1);
    let (stream, day) = (network.stream, pervade_contracts::private::day_of(START));
    let erase = |device| {
        let device = network.tag(device);
        network.send(OWNER, &IPrivateStreams::eraseCall { stream, device, firstDay: day, lastDay: day });
    };
    erase("c");
    assert_eq!(supplier.assess(&network, &[]), 1);
    run(&network, 2 * RESPONSE);
    assert_eq!(arbiter.assess(&network, &[]), 0);
    // This one comes after the arbiter's duty has arisen.
    erase("b");
    run(&network, 20);
    assert_eq!(arbiter.assess(&network, &[&supplier.node]), 1);
    for Party { node, statements, .. } in [&supplier, &arbiter] {
        assert_eq!(abi::submitStatementCall::abi_decode(&statements.actions()[0].input).unwrap().statement, TRUTH);
        assert_eq!(
            (node.service.store.recorded_tombstones(stream), node.service.store.tombstone_count(stream)),
            (2, 0)
        );
        assert!(node.values(network.tag("b")).is_empty());
    }
    network.sync(&supplier.node, &[]);
    assert_eq!(supplier.node.service.store.tombstone_count(stream), 2);
}

#[test]
fn new_erasures_and_outages_of_the_arbiter_do_not_restart_its_time() {
    let network = Network::new();
    let [_, _, mut arbiter] = trip(&network, 1);
    run(&network, 2 * RESPONSE);
    network.sync(&arbiter.node, &[]);
    for day in 1..=10 {
        assert_eq!(arbiter.assess(&network, &[]), 0);
        // The follower never gets to apply these.
        let erase = IPrivateStreams::eraseCall {
            stream: network.stream,
            device: network.tag("b"),
            firstDay: day,
            lastDay: day,
        };
        network.send(OWNER, &erase);
        network.wait(RESPONSE / 10);
        assert_eq!(arbiter.assess(&network, &[]), usize::from(day == 10));
        arbiter.statements.pause();
        network.wait(RESPONSE);
    }
}

#[test]
fn a_node_reports_the_risks_that_last() {
    let network = Network::new();
    let mut parties = trip(&network, 1);
    let risks_after = |parties: &[Party; 3], seconds| {
        run(&network, seconds);
        parties.each_ref().map(|party| {
            network.sync(&party.node, &[]);
            party.node.follower.lock().risks.lasting.get(&1).copied()
        })
    };
    assert_eq!(risks_after(&parties, 0), [None; 3]);
    parties[0].act(&network, &[]);
    assert_eq!(risks_after(&parties, 10), [None, Some(Risk::Statement), None]);
    risks_after(&parties, RESPONSE);
    assert_eq!(risks_after(&parties, 10), [Risk::Arbiter, Risk::Statement, Risk::Statement].map(Some));
    let [supplier, _, arbiter] = &mut parties;
    run(&network, 10);
    assert_eq!(arbiter.act(&network, &[&supplier.node]), STATES);
    assert_eq!(risks_after(&parties, 10), [None; 3]);
}

#[test]
fn proposals_do_not_delay_an_alert() {
    // As many proposals precede it as one step can check.
    const LAST: u64 = 258;
    let network = Network::new();
    let [supplier, ..] = trip_with(&network, 1, |terms| {
        let junk = MeasurementTerms { endTime: START + 100 * SLOT, ..terms.clone() };
        for _ in 2..LAST {
            network.send(READER, &abi::createMeasurementCall { terms: junk.clone() });
        }
        network.send(READER, &abi::createMeasurementCall { terms });
        start(&network, READER, LAST);
    });
    let mut risks = Risks::default();
    for _ in 0..2 {
        risks.step(&mut supplier.node.service.head().unwrap(), OWNER).unwrap();
        network.wait(10);
    }
    assert_eq!(risks.lasting.get(&LAST), Some(&Risk::Statement));
}

#[test]
fn a_supplier_that_keeps_the_arbiter_busy_delays_the_ruling_by_ten_response_times_and_the_time_for_its_batches() {
    let network = Network::new();
    let [_, _, mut arbiter] = trip_with(&network, 0, |terms| {
        network.send(READER, &abi::createMeasurementCall { terms: MeasurementTerms { responseSeconds: 3, ..terms } });
        start(&network, READER, 1);
    });
    run(&network, 2 * RESPONSE);
    let Party { node, statements, .. } = &mut arbiter;
    // The day for which the arbiter's own node hangs counts as 30 seconds.
    for took_ms in [86_400_000, 749, 1] {
        statements.pause();
        network.wait(1);
        let task = statements.step(network.instant()).unwrap().pop().unwrap();
        let task = task.run(&node.service, &node.fetcher, &Calls(&|_: NodeId, _: &Request| None));
        statements.on_finished(task, Duration::from_millis(took_ms), network.instant());
    }
    assert!(statements.step(network.instant()).unwrap().is_empty());
    assert_eq!(planned(&arbiter), [1]);
}

#[test]
fn a_customer_gains_nothing_by_making_the_arbiter_queue_many_disputes() {
    let network = Network::new();
    let [supplier, _, mut arbiter] = trip(&network, 2);
    run(&network, 2 * RESPONSE);
    let mut slow = arbiter.statements.step(network.instant()).unwrap();
    assert_eq!(slow.len(), 1);
    for _ in 0..2 * RESPONSE {
        network.wait(10);
        assert_eq!(arbiter.assess(&network, &[&supplier.node]), 0);
    }
    arbiter.statements.on_finished(slow.remove(0), Duration::ZERO, network.instant());
    assert_eq!(arbiter.act(&network, &[&supplier.node]).len(), 2);
    assert_eq!([1, 2].map(|id| ruling(&arbiter, id)), [Some(TRUTH), Some(TRUTH)]);
}

/// The games of the precompiles' tests model the nodes. These run the real ones, for each way to lie and to withhold.
#[test]
fn honest_nodes_reach_an_outcome_that_never_favors_the_hostile_party() {
    let of_supplier = [[true, true], [true, false], [false, true], [false, false]].map(|serves| (OWNER, serves));
    for (hostile, [serves_party, serves_arbiter]) in of_supplier.into_iter().chain([(READER, [false; 2])]) {
        for lies_at in [Some(0), Some(RESPONSE - 10), None] {
            let network = Network::new();
            let [supplier, customer, mut arbiter] = trip(&network, 1);
            let (other, mut honest, lie) =
                if hostile == OWNER { (supplier, customer, 0) } else { (customer, supplier, 3 * SLOT) };
            for second in (0..4 * RESPONSE).step_by(10) {
                if lies_at == Some(second) {
                    network.send(
                        hostile,
                        &abi::submitStatementCall {
                            measurement: 1,
                            statement: Outcome { exposedSeconds: lie, ..TRUTH },
                        },
                    );
                }
                honest.act(&network, &[&arbiter.node, &other.node][..=usize::from(serves_party)]);
                arbiter.act(&network, &[&honest.node, &other.node][..=usize::from(serves_arbiter)]);
                network.wait(10);
            }
            let is_withheld = hostile == OWNER && !serves_party && !serves_arbiter;
            let expected = if is_withheld { Outcome { gapSeconds: 3 * SLOT, ..Outcome::default() } } else { TRUTH };
            assert_eq!(ruling(&arbiter, 1), Some(expected), "{hostile} {serves_party} {serves_arbiter} {lies_at:?}");
        }
    }
}

#[test]
fn nodes_state_the_totals_of_a_fleet_and_the_arbiter_corrects_a_false_one() {
    let network = Network::new();
    let mut parties = [network.owner(), network.node(READER, 0), network.node(AUDITOR, 0)].map(Party::new);
    let register = ITotals::Register {
        property: keccak256(PROPERTY),
        maxPerHour: 3_600,
        weights: vec![3, -1],
        ..Default::default()
    };
    let boundaries = vec![START, START + SLOT, START + 2 * SLOT];
    let tariff = ITotals::Tariff { boundaries, maxGapSeconds: SLOT as u32, registers: vec![register] };
    let meters = ["b", "a"].map(|device| ITotals::Meter::unsigned(network.tag(device))).to_vec();
    let terms = ITotals::TotalTerms {
        supplier: key(OWNER).address(),
        customer: key(READER).address(),
        arbiter: key(AUDITOR).address(),
        thing: network.stream,
        mappingId: network.mapping,
        tariff: keccak256(tariff.abi_encode()),
        meters: keccak256(meters.abi_encode()),
        graceSeconds: SLOT as u32,
        responseSeconds: RESPONSE as u32,
    };
    network.grant(READER, None, 0, u64::MAX);
    network.send(READER, &ITotals::defineTariffCall { tariff });
    network.send(READER, &ITotals::defineMetersCall { meters });
    for measurement in [1, 2] {
        network.send(READER, &ITotals::createTotalCall { terms: terms.clone() });
        start(&network, READER, measurement);
    }
    let [supplier, customer, arbiter] = &mut parties;
    for [a, b] in [[10, 500], [30, 501], [35, 540]] {
        network.commit(&supplier.node, &[("a", a), ("b", b), ("c", 7)]);
        run(&network, SLOT);
    }
    network.wait(5);
    for (measurement, amounts) in [(1, [3 - 39, 60 - 5]), (2, [3 - 39, 60])] {
        let totals = amounts.map(|amount| ITotals::Total { amount, quality: ITotals::Quality::Measured }).to_vec();
        network.send(OWNER, &ITotals::submitTotalsCall { measurement, totals });
    }
    assert!(customer.act(&network, &[]).is_empty(), "it lacks the readings");
    run(&network, 20);
    assert_eq!(customer.act(&network, &[&supplier.node]), ["submitTotals"; 2]);
    assert_eq!([1, 2].map(|id| progress(customer, id).stage), [Stage::Final, Stage::Collecting]);
    assert_eq!(arbiter.act(&network, &[&customer.node]), ["submitTotals"]);
    assert_eq!(progress(arbiter, 2).stage, Stage::Final);
}

#[test]
fn decoys_cause_no_work_unless_a_customer_confirms_them_and_then_take_turns() {
    let network = Network::new();
    let [supplier, mut customer, mut arbiter] = trip_with(&network, 0, |terms| {
        for (measurement, member) in (1..).zip([OUTSIDER, OUTSIDER, OUTSIDER, READER]) {
            let terms = MeasurementTerms { customer: key(member).address(), ..terms.clone() };
            network.send(OWNER, &abi::createMeasurementCall { terms });
            start(&network, member, measurement);
        }
        network.send(OWNER, &abi::createMeasurementCall { terms });
        network.send(OWNER, &abi::approveMeasurementCall { measurement: 5 });
    });
    run(&network, RESPONSE);
    let tasks = arbiter.statements.step(network.instant()).unwrap();
    assert_eq!(tasks.len(), 2, "a stalled decoy must not block the other customer");
    for task in tasks {
        arbiter.statements.on_finished(task, Duration::ZERO, network.instant());
    }
    for party in [&mut customer, &mut arbiter] {
        party.assess(&network, &[&supplier.node]);
    }
    assert_eq!((planned(&customer), planned(&arbiter)), (vec![4], vec![1, 4, 2, 3]));
    assert!(arbiter.statements.actions().iter().all(|action| action.refund > 0));

    network.send(OWNER, &abi::cancelMeasurementCall { measurement: 1 });
    assert_eq!([(); 2].map(|()| arbiter.act(&network, &[]).len()), [4, 0]);
    assert_eq!([1, 4].map(|id| progress(&arbiter, id).rulingDeposit), [0; 2]);
}
