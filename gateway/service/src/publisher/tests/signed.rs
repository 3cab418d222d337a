//! Drives the batches of signed messages step by step.
use super::store::MemoryStore;
use crate::{
    limits::{UNVERIFIED_MAX, UNVERIFIED_TIMEOUT},
    publisher::{
        Input, Publisher, Refusal, Screening, SignedMember, SignedOutcome, Start, Submission,
        gas::{BATCH_GAS, ENTRY_BYTES, HEADER_BYTES},
        limits::*,
    },
};
use alloy_primitives::{Address, B256, Bytes, FixedBytes, keccak256};
use alloy_sol_types::SolValue;
use pervade_bindings::Tenant;
use pervade_contracts::{IThings, Rules, batch::Batch, limits::TRANSACTION_GAS_MAX};
use pervade_journal::{EntryKind, JournaledMessage};
use rand::prelude::*;
use std::collections::VecDeque;

const NONE: [u64; 0] = [];
const FULL: usize = Rules::LATEST.limits.batch_messages_max;
/// The payload size of a message whose signature does not match.
const FORGED: usize = 7;

struct Site {
    store: MemoryStore,
    publisher: Publisher,
    input: Input,
    pool: VecDeque<Submission>,
    /// The sequence numbers on chain, in order.
    chain: Vec<u64>,
    /// The hash of the last batch on chain.
    head: B256,
    dropped: usize,
}

fn open(store: &mut MemoryStore, now_ms: u64) -> Publisher {
    Publisher::open(store, &[Address::ZERO], Box::new(|_| FixedBytes::ZERO), Start { block: 0, time_ms: 0 }, now_ms)
        .unwrap()
}

impl Site {
    fn with(sequences: impl IntoIterator<Item = u64>) -> Self {
        let mut store = MemoryStore::default();
        let mut input = Input { now_ms: 1, latest_ms: Some(0), ..Input::default() };
        input.capacity.transactions = 1;
        input.capacity.gas_max = TRANSACTION_GAS_MAX;
        let publisher = open(&mut store, 1);
        let pool = VecDeque::new();
        let mut site = Self { store, publisher, input, pool, chain: Vec::new(), head: B256::ZERO, dropped: 0 };
        sequences.into_iter().for_each(|sequence| site.put(0, sequence, 1));
        site
    }

    fn put(&mut self, source: u8, sequence: u64, bytes: usize) {
        self.put_at(1, source, sequence, bytes);
    }

    fn put_at(&mut self, time_ms: u64, source: u8, sequence: u64, bytes: usize) {
        let payload = vec![0; bytes].into();
        let signature = vec![0; 64].into();
        let source = B256::repeat_byte(source);
        let message =
            IThings::Message { thing: source, sequence, observedAtMs: time_ms, mappingId: source, payload, signature };
        let kind = EntryKind::Signed;
        let payload = message.abi_encode().into();
        let arrived_at_ms = self.input.now_ms;
        self.store.push(JournaledMessage { kind, source, payload, arrived_at_ms, ..JournaledMessage::default() });
        let known = self.input.signed.entry(Tenant::Anyone).or_default().entry(source).or_default();
        known.last_number = self.store.last_number;
        known.count += 1;
    }

    /// Runs a step, and returns the sequence numbers of its batch, which is sent unless it is refused.
    fn step(&mut self, refusal: Option<Refusal>) -> Vec<u64> {
        let mut output = self.publisher.step(&mut self.store, &self.input).unwrap();
        (self.input.outcomes, self.input.finished) = Default::default();
        self.dropped += output.dropped.len();
        let Some(mut batch) = output.submissions.pop() else { return Vec::new() };
        let screen = |member: &SignedMember| match member.message.payload.len() {
            _ if self.chain.contains(&member.message.sequence) => Screening::Published,
            FORGED => Screening::Mismatch,
            _ => Screening::Passed,
        };
        let results: Vec<_> = batch.signed.iter().map(screen).collect();
        self.publisher.screen(&mut batch, &results);
        match refusal {
            _ if batch.entries == 0 => {}
            Some(refusal) => self.publisher.on_refused(&batch, &refusal),
            None => {
                self.publisher.on_sent(&batch);
                self.pool.push_back(batch.clone());
            }
        }
        batch.signed.iter().map(|member| member.message.sequence).collect()
    }

    fn send_after(&mut self, ms: u64) -> Vec<u64> {
        self.input.now_ms += ms;
        self.step(None)
    }

    /// Includes the oldest transaction, all of whose messages get a code. Without one, the transaction fails.
    fn mine(&mut self, code: Option<u16>) {
        let Some(batch) = self.pool.pop_front() else { return };
        self.input.finished.push(batch.id);
        let Some(code) = code else { return };
        let Batch { parent, entries, .. } = Batch::decode(&batch.encoded).unwrap();
        if !parent.is_zero() && parent != self.head {
            return;
        }
        self.head = keccak256(&batch.encoded);
        for (entry, index) in entries.into_iter().zip(0..) {
            let thing = entry.device.thing();
            let sequence = entry.signed.unwrap().sequence;
            let rejection = Some(IThings::MessageRejected { thing, sequence, index, code, reason: Bytes::new() });
            match code {
                0 => self.chain.push(sequence),
                _ => self.input.outcomes.push(SignedOutcome { batch: batch.id, rejection }),
            }
        }
        self.input.outcomes.extend((code == 0).then_some(SignedOutcome { batch: batch.id, rejection: None }));
    }
}

#[test]
fn publishes_once_and_in_order_despite_copies_forgeries_refusals_failures_lost_logs_and_crashes() {
    for seed in super::seeds() {
        let mut site = Site::with([]);
        let mut random = StdRng::seed_from_u64(seed);
        let mut sent = 0;
        for step in 0..1_200 {
            match if step < 1_000 { random.random_range(0..40) } else { 39 } {
                0..=9 => (0..random.random_range(1..8)).for_each(|_| {
                    sent += 1;
                    site.put((sent % 3) as u8, sent, 1);
                }),
                10 | 11 if sent > 0 => site.put((sent % 3) as u8, sent, 1),
                12 | 13 => site.put(((sent + 1) % 3) as u8, sent + 1, FORGED),
                14..=16 => drop(site.step(Some(Refusal::TooExpensive(None)))),
                17 => (0..PIPELINE_MAX).for_each(|_| site.mine(None)),
                18 => site.input.outcomes.clear(),
                19 => site.mine(None),
                20 => {
                    (0..PIPELINE_MAX).for_each(|index| site.mine((index > 0 || random.random()).then_some(0)));
                    site.publisher = open(&mut site.store, site.input.now_ms);
                }
                _ => {
                    site.input.latest_ms = Some(site.input.now_ms);
                    site.send_after(500);
                    (0..random.random_range(0..3)).for_each(|_| site.mine(Some(0)));
                }
            }
        }
        for source in 0..3 {
            let of_source = |sequence: &u64| sequence % 3 == source;
            assert!(site.chain.iter().copied().filter(of_source).eq((1..=sent).filter(of_source)), "seed {seed}");
        }
        assert!(site.store.entries.is_empty(), "seed {seed}");
    }
}

#[test]
fn later_messages_do_not_overtake_those_of_a_failed_transaction() {
    let mut site = Site::with([9, 3]);
    assert_eq!(site.send_after(0), [9, 3]);
    site.mine(None);
    site.put(0, 4, 1);
    assert_eq!([site.send_after(0), site.send_after(TAKEOVER_MS)], [vec![], vec![9, 3, 4]]);
}

#[test]
fn pending_batch_does_not_overtake_one_that_is_canceled() {
    let mut site = Site::with([1]);
    site.send_after(0);
    site.put(0, 2, 1);
    assert_eq!(site.send_after(0), [2]);
    site.mine(None);
    site.mine(Some(0));
    assert_eq!([site.send_after(0), site.send_after(TAKEOVER_MS)], [vec![], vec![1, 2]]);
    site.mine(Some(0));
    assert_eq!(site.chain, [1, 2]);
}

#[test]
fn fallback_gateway_waits_for_its_turn() {
    let mut site = Site::with([1]);
    site.input.signed.values_mut().flatten().for_each(|(_, source)| source.rank = 2);
    assert_eq!([0, 2 * TAKEOVER_MS - 1, 1].map(|ms| site.send_after(ms)), [vec![], vec![], vec![1]]);
}

#[test]
fn batch_is_cut_at_its_limits_or_after_the_delay_and_sources_take_turns() {
    let mut site = Site::with([0]);
    site.input.delay_ms = 10;
    assert_eq!(site.send_after(0), [0]);
    let fifth = (Rules::LATEST.limits.batch_bytes_max - HEADER_BYTES) / 5;
    (1..=6).for_each(|sequence| site.put(0, sequence, fifth - ENTRY_BYTES - 64));
    assert_eq!([9, 1, 0].map(|ms| site.send_after(ms)), [vec![], vec![1, 2, 3, 4, 5], vec![6]]);
    (10..1_000).for_each(|sequence| site.put(0, sequence, 0));
    site.put(1, 7, 0);
    let batch = site.send_after(0);
    assert_eq!((batch.len(), batch.last()), (FULL, Some(&7)));
}

#[test]
fn batches_shrink_to_the_gas_limit_after_an_estimate() {
    let mut site = Site::with(1..=6);
    site.input.capacity.gas_max = BATCH_GAS + 3 * 500_000;
    assert_eq!(site.send_after(0), [1, 2, 3, 4, 5, 6]);
    // The prediction adds a quarter, so exactly three empty messages fit.
    site.publisher.on_estimate(&site.pool[0], BATCH_GAS + 6 * 400_000);
    (7..=12).for_each(|sequence| site.put(0, sequence, 0));
    assert_eq!(site.send_after(0), [7, 8, 9]);
    site.input.capacity.gas_max -= 1;
    assert_eq!([site.send_after(0), site.send_after(0)], [vec![10, 11], vec![12]]);
}

#[test]
fn urgent_message_ends_the_delay() {
    let mut site = Site::with([0]);
    site.input.delay_ms = 60_000;
    site.input.urgent = [B256::repeat_byte(1)].into();
    assert_eq!(site.send_after(0), [0]);
    site.put(0, 1, 0);
    assert_eq!(site.send_after(1_000), NONE);
    site.put(1, 2, 0);
    assert_eq!(site.send_after(0), [1, 2]);
}

#[test]
fn postpones_and_eventually_drops_message_rejected_by_node() {
    let mut site = Site::with([1, 2]);
    let refusal = || Some(Refusal::Unexecutable(String::new()));
    assert_eq!(site.step(refusal()), [1, 2]);
    for tries in 1..=UNEXECUTABLE_TRIES_MAX {
        assert_eq!((site.step(refusal()), site.dropped), (vec![1], 0));
        assert_eq!(site.send_after(UNEXECUTABLE_RETRY_MS - 1), Vec::from_iter((tries == 1).then_some(2)));
        site.input.now_ms += 1;
    }
    assert_eq!((site.send_after(0), site.dropped), (vec![], 1));
}

#[test]
fn resends_future_message_with_backoff_and_eventually_drops_it() {
    let mut site = Site::with([1]);
    for tries in 0..EARLY_TRIES_MAX {
        assert_eq!((site.send_after(1), site.dropped), (vec![1], 0));
        site.mine(Some(3));
        assert_eq!([0, (EARLY_RETRY_MS << tries) - 1].map(|ms| site.send_after(ms)), [NONE; 2]);
    }
    assert_eq!((site.dropped, site.store.entries.len()), (1, 0));
}

#[test]
fn long_future_messages_let_others_pass_up_to_a_limit() {
    let mut site = Site::with(0..=POSTPONED_MAX as u64);
    let mut sent = 0;
    while let count @ 1.. = site.send_after(0).len() {
        sent += count;
        site.mine(Some(3));
    }
    assert_eq!(sent, POSTPONED_MAX);
}

#[test]
fn unverified_message_is_sent_after_a_timeout_and_makes_way_for_the_genuine_one() {
    let mut site = Site::with([]);
    site.put(0, 1, FORGED);
    let waits = [0, UNVERIFIED_TIMEOUT.as_secs() * 1_000 - 1, 1];
    assert_eq!(waits.map(|ms| site.send_after(ms)), [vec![], vec![], vec![1]]);
    site.put(0, 1, 1);
    assert_eq!(site.send_after(0), NONE);
    site.mine(Some(4));
    assert_eq!((site.send_after(COPY_RETRY_MS), site.dropped), (vec![1], 1));
}

#[test]
fn unverified_message_is_sent_if_too_many_are_waiting() {
    let mut site = Site::with([]);
    (0..=UNVERIFIED_MAX as u64).for_each(|sequence| site.put(0, sequence, FORGED));
    assert!((0..=UNVERIFIED_MAX / FULL).flat_map(|_| site.send_after(0)).eq([UNVERIFIED_MAX as u64]));
}

#[test]
fn last_log_settles_only_the_messages_that_were_not_rejected() {
    let mut site = Site::with([1, 2, 3]);
    site.send_after(0);
    site.mine(Some(3));
    site.input.outcomes[1].rejection.as_mut().unwrap().code = 5;
    site.input.outcomes[2].rejection = None;
    assert_eq!([0, EARLY_RETRY_MS].map(|ms| site.send_after(ms)), [vec![], vec![1]]);
    assert_eq!((site.dropped, site.store.entries.len()), (1, 1));
}

#[test]
fn backlog_of_a_restarted_device_keeps_its_order_and_its_outcomes() {
    let mut site = Site::with([]);
    for (time_ms, sequence) in (1..).zip([0, 1, 0, 1, 2]) {
        site.put_at(time_ms, 0, sequence, 1);
    }
    assert_eq!(site.send_after(0), [0, 1, 0, 1, 2]);

    // The chain finds only the second message with the number 0 too early.
    site.mine(Some(3));
    site.input.outcomes.drain(..2);
    site.input.outcomes.truncate(2);
    site.input.outcomes[1].rejection = None;
    assert_eq!(site.send_after(0), NONE);
    assert_eq!(site.store.entries.keys().collect::<Vec<_>>(), [&3]);
}
