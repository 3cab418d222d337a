//! Messages of things: held as they arrive, published in batches.
use super::{Purpose, Session, Work, signatures::Signed};
use crate::{
    Delivery, GatewayError,
    service::{
        chain::{BUSY, Compared, Log, Voucher},
        clock::host_seconds,
        envelope,
        followers::Arrived,
        funds::Funds,
        last_heard::Heard,
        limits::{
            DOUBTFUL_AFTER_START, FUTURE_MAX, PUBLISH_TIME, QUORUM_MESSAGE_GAS, UNACKNOWLEDGED_BLOCKS,
            VOUCHED_BLOCKS_MAX,
        },
        link::Since,
        mailbox::{Batch, Doubt, Key, place_to_vouch},
        status::count_messages,
        transactions::{GAS_MAX, gas_limit},
    },
};
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use alloy_sol_types::{SolCall, SolEvent};
use pervade_chainspec::params::{BATCH_MESSAGES_MAX, PAYLOAD_BYTES_MAX, THINGS_ADDRESS};
use pervade_contracts::{IThings, OFFLINE_MAPPING};
use std::time::{Duration, Instant};

/// Why a message is not even brought to the chain.
const FAR_AHEAD: &str = "it was observed more than ten minutes in the future: the thing's clock is wrong";

impl Session {
    /// Takes messages that have come since the last look.
    pub(super) async fn receive(&mut self, work: &mut Work, arrived: Vec<Arrived>) {
        for arrived in arrived {
            let feed = arrived.feed.clone();
            if let Some(reason) = arrived.loss {
                count_messages("after-loss", 1);
                work.refusals.count(feed.source, reason, &self.status, Instant::now());
            }
            match &feed.fleet {
                Some(fleet) => self.receive_of_fleet(work, fleet, arrived),
                None => self.read(work, arrived),
            }
            // Reading long messages takes a while: others have their turn.
            tokio::task::consume_budget().await;
        }
        self.check_signatures(work).await;
    }

    pub(super) fn read(&mut self, work: &mut Work, arrived: Arrived) {
        let (thing, now) = (arrived.feed.source, Instant::now());
        let heard = Heard {
            body: arrived.body.clone(),
            at_ms: self.clock.milliseconds(now),
            is_retained: arrived.delivery == Delivery::Retained,
            feed: arrived.feed.answers.filter(|_| arrived.mapping != OFFLINE_MAPPING),
        };
        let heard_at_ms = work.last_heard.put((arrived.thing, arrived.feed.affordance.clone()), heard);
        match envelope::read(&arrived.body, arrived.thing) {
            Ok(message) => {
                // Whichever clock is ahead: that of the chain may be far behind while the node catches up.
                let came_at = self.clock.seconds(now).max(host_seconds());
                if is_far_ahead(message.observedAtMs, came_at) {
                    self.refuse(work, thing, FAR_AHEAD, arrived.receipt, now);
                    return;
                }
                let is_doubtful = self.is_new(now) || arrived.missed.is_some();
                let receipt = arrived.receipt;
                work.signed.push_back(Signed { heard_of: thing, message, receipt, is_doubtful, came: now, came_at });
            }
            Err(_) if work.followers.voucher(thing).is_gateways() => {
                if arrived.body.len() > PAYLOAD_BYTES_MAX {
                    let reason = format!("it has more than the {PAYLOAD_BYTES_MAX} bytes that the chain takes");
                    return self.refuse(work, thing, &reason, arrived.receipt, now);
                }
                count_messages("arrived", 1);
                self.vouch(work, arrived, (now, heard_at_ms));
            }
            Err(reason) => {
                count_messages("malformed", 1);
                let advice = "it must be signed, or the thing's owner lets gateways vouch (setVoucher)";
                work.refusals.count(thing, &format!("{advice}: {reason}"), &self.status, now);
                arrived.receipt.accept();
            }
        }
    }

    /// Holds a message that its thing did not sign: what came is its payload, said when it came.
    fn vouch(&mut self, work: &mut Work, arrived: Arrived, (now, observed_at_ms): (Instant, u64)) {
        let Arrived { feed, thing, body, delivery, missed, mapping, receipt, .. } = arrived;
        let now_us = self.clock.milliseconds(now).saturating_mul(1_000);
        work.last_number = work.last_number.saturating_add(1).max(now_us);
        let message = IThings::Message {
            thing,
            sequence: work.last_number,
            observedAtMs: observed_at_ms,
            mappingId: mapping,
            payload: body,
            signature: Bytes::new(),
        };
        let gateways = work.followers.gateways(feed.source);
        let needs_quorum = work.followers.voucher(feed.source) == Voucher::Gateways && gateways.len() > 1;
        let place = (!needs_quorum).then(|| place_to_vouch(thing, gateways, work.own));
        let doubt = match delivery {
            Delivery::First => self.was_away(work, feed.source, missed).map(Doubt::Away),
            Delivery::Again => Some(Doubt::Again(missed)),
            Delivery::Retained => Some(Doubt::Retained),
        };
        work.mailbox.vouch(message, receipt, (feed.source, place), (now, doubt));
    }

    /// Sends the messages that are due, in as many transactions as it takes; after a while the rest waits for the next look.
    pub(super) async fn publish(&mut self, work: &mut Work, linger: Duration) -> Result<(), GatewayError> {
        let begun = Instant::now();
        while begun.elapsed() < PUBLISH_TIME
            && self.transactions.has_room()
            && work.mailbox.has_batch(Instant::now(), self.message_gas.messages_max(), linger)
            && self.publish_batch(work).await?
        {}
        Ok(())
    }

    /// Sends messages that are due, in one transaction; `false` if there are none, or it was not sent. What the messages of a large batch
    /// cost is asked of the node now and then, and when one has failed: an estimate executes it several times.
    async fn publish_batch(&mut self, work: &mut Work) -> Result<bool, GatewayError> {
        let now = Instant::now();
        self.look_for_doubtful(work, now).await?;
        let Batch { messages, is_retried, of_quorum } = work.mailbox.batch(now, self.message_gas.messages_max());
        if messages.is_empty() {
            return Ok(false);
        }
        let keys: Vec<Key> = messages.iter().map(|message| (message.thing, message.sequence)).collect();
        let input: Bytes = IThings::publishBatchCall { messages }.abi_encode().into();
        let what = ("messages", U256::from(keys.len()));
        let known = if is_retried { None } else { self.message_gas.limit(keys.len()) };
        let gas = match known {
            Some(gas) => gas,
            None => match self.chain.estimate_gas(work.own, THINGS_ADDRESS, &input).await {
                Ok(estimate) if estimate <= GAS_MAX => {
                    self.message_gas.learn(keys.len(), estimate);
                    gas_limit(estimate)
                }
                Ok(_) => return self.batch_refused(work, &keys, too_dear()).map(|()| false),
                Err(error) => return self.batch_refused(work, &keys, error).map(|()| false),
            },
        };
        let gas = gas.saturating_add(QUORUM_MESSAGE_GAS.saturating_mul(of_quorum as u64));
        let is_sent = self.transact(work, (input, Some(gas)), Purpose::Publish(keys.clone()), what).await?;
        if is_sent {
            work.mailbox.set_sent(&keys);
        }
        Ok(is_sent)
    }

    /// The node refuses a batch: the next one is smaller. A message that is refused by itself makes way for the others.
    fn batch_refused(&mut self, work: &mut Work, keys: &[Key], error: GatewayError) -> Result<(), GatewayError> {
        if let GatewayError::Refused { code, message, .. } = &error
            && !Funds::are_missing(message)
            && let [key] = keys
        {
            let now = Instant::now();
            if work.mailbox.refused(*key, *code == BUSY, now) {
                count_messages("refused", 1);
                work.refusals.count(key.0, &format!("the node refuses it: {message}"), &self.status, now);
            }
        }
        self.message_gas.refused(keys.len());
        self.not_sent(work, error, ("messages", U256::from(keys.len())))
    }

    /// Asks the chain, in one question, for those of the next batch that somebody may have published.
    async fn look_for_doubtful(&mut self, work: &mut Work, now: Instant) -> Result<(), GatewayError> {
        let doubtful = work.mailbox.doubtful(now);
        if doubtful.is_empty() {
            return Ok(());
        }
        let is_signed = |key: &Key| work.mailbox.message(*key).is_some_and(|message| !message.signature.is_empty());
        let (signed, vouched): (Vec<_>, Vec<_>) = doubtful.into_iter().partition(|(key, _)| is_signed(key));
        let signed: Vec<Key> = signed.into_iter().map(|(key, _)| key).collect();
        let mut known = self.chain.are_published(&signed).await?;
        for (key, doubt) in &vouched {
            known.push(self.is_vouched_for(work, *key, *doubt).await?);
        }
        for (key, is_known) in signed.into_iter().chain(vouched.into_iter().map(|(key, _)| key)).zip(known) {
            if is_known {
                work.mailbox.published(key);
                count_messages("known", 1);
            } else {
                work.mailbox.is_new(key);
            }
        }
        Ok(())
    }

    /// Whether the session has just begun: what comes now may have waited for it.
    fn is_new(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.started) < DOUBTFUL_AFTER_START
    }

    /// Since when other gateways may have brought what a thing said while this one, its node, or its link (`missed`) was away.
    fn was_away(&self, work: &Work, thing: B256, missed: Option<Since>) -> Option<Since> {
        let is_shared = work.followers.voucher(thing) == Voucher::Gateway && work.followers.gateways(thing).len() > 1;
        let since = if self.is_new(Instant::now()) { Some(Since::LastWord) } else { missed };
        since.filter(|_| is_shared)
    }

    /// What was vouched for in these blocks: in the last of them if the node refuses to look through so many, and nothing if it refuses to
    /// look at all.
    async fn vouched(
        &self,
        (mut from, to): (u64, u64),
        what: (B256, Option<B256>),
        by: Option<Address>,
    ) -> Result<Vec<Log>, GatewayError> {
        loop {
            match self.chain.vouched((from, to), what, by).await {
                Err(GatewayError::Refused { message, .. }) => {
                    tracing::debug!(thing = %what.0, from, reason = message, "the node does not say what was vouched for");
                    let Some(later) = fewer_blocks(from, to) else { return Ok(Vec::new()) };
                    from = later;
                }
                answer => return answer,
            }
        }
    }

    /// Whether a block has a message that no thing signed. Where the node does not tell, it is taken for new.
    async fn is_vouched_for(&mut self, work: &Work, key: Key, doubt: Doubt) -> Result<bool, GatewayError> {
        let Some(message) = work.mailbox.message(key) else { return Ok(false) };
        let said = (key.0, keccak256(&message.payload));
        if doubt == Doubt::Retained {
            match self.chain.compare(message.mappingId, key.0, &message.payload).await? {
                Compared::Unreadable => {}
                Compared::Same { .. } => return Ok(true),
                // Later messages that were not retained have left it behind. A payload that came several times is a state that comes
                // and goes, as that of a door.
                Compared::New => {
                    let range = (first_to_look_at(self.looked_at), self.looked_at);
                    let logs = self.vouched(range, (said.0, Some(said.1)), None).await?;
                    return Ok(logs.iter().filter(|log| has_counted(log)).count() == 1);
                }
            }
        }
        let by_others = match doubt {
            Doubt::Away(since) => Some(since),
            // All gateways' words are looked through.
            Doubt::Retained => None,
            Doubt::Sent => self.was_away(work, work.mailbox.source(key), None),
            Doubt::Again(missed) => self.was_away(work, work.mailbox.source(key), missed),
        };
        if !matches!(doubt, Doubt::Away(_)) && self.is_said(work.own, said, (key.1, doubt)).await? {
            return Ok(true);
        }
        match by_others {
            Some(since) => self.is_said_by_others(work.own, said, since).await,
            None => Ok(false),
        }
    }

    /// Whether this gateway has vouched for a message before; for one that the broker has kept, whether any has.
    async fn is_said(
        &self,
        own: Address,
        (thing, payload): (B256, B256),
        (sequence, doubt): (u64, Doubt),
    ) -> Result<bool, GatewayError> {
        let by = (doubt != Doubt::Retained).then_some(own);
        let range = (first_to_look_at(self.looked_at), self.looked_at);
        let logs = self.vouched(range, (thing, Some(payload)), by).await?;
        let Some(last) = logs.last() else { return Ok(false) };
        match doubt {
            // Another gateway's word that did not count may be waiting for this one's.
            Doubt::Retained | Doubt::Away(_) => {
                Ok(logs.iter().any(|log| has_counted(log) || log.topics.get(3) == Some(&own.into_word())))
            }
            Doubt::Sent => Ok(logs
                .iter()
                .any(|log| IThings::Vouched::abi_decode_data(&log.data).is_ok_and(|(_, number)| number == sequence))),
            // What was not acknowledged is among the last that this gateway said of the thing; an older message that was the same is another
            // one.
            Doubt::Again(missed) => {
                // While the link was lost nothing was acknowledged, however long.
                let heard_at = match missed {
                    Some(Since::Block(block)) => block,
                    _ => self.looked_at,
                };
                let last: u64 = last.block_number.to();
                let since = last.saturating_add(UNACKNOWLEDGED_BLOCKS);
                if since > heard_at {
                    return Ok(true);
                }
                match self.chain.vouched((since, self.looked_at), (thing, None), Some(own)).await {
                    Ok(later) => Ok(later.is_empty()),
                    Err(GatewayError::Refused { .. }) => Ok(false),
                    Err(error) => Err(error),
                }
            }
        }
    }

    /// Whether another gateway has vouched for the same since this one was away: since it last spoke for the thing, if no block is known. If
    /// the thing has just said it once more, that gateway has heard it too, and brings it when this one does not.
    async fn is_said_by_others(
        &mut self,
        own: Address,
        (thing, payload): (B256, B256),
        since: Since,
    ) -> Result<bool, GatewayError> {
        let known = self.left_at.get(&thing).copied();
        let left_at = match (since, known) {
            // The last message that was heard is in one of these blocks, whoever brought it.
            (Since::Block(block), _) => block.saturating_add(UNACKNOWLEDGED_BLOCKS),
            (Since::LastWord, Some(block)) => block,
            (Since::LastWord, None) => {
                let first = first_to_look_at(self.opened_at);
                let words = self.vouched((first, self.opened_at), (thing, None), Some(own)).await?;
                let last = words.last().map_or(first, |log| log.block_number.to());
                self.left_at.insert(thing, last);
                last
            }
        };
        if left_at > self.looked_at {
            return Ok(false);
        }
        let range = (left_at.max(first_to_look_at(self.looked_at)), self.looked_at);
        let words = self.vouched(range, (thing, Some(payload)), None).await?;
        Ok(words.iter().filter_map(|log| log.topics.get(3)).any(|gateway| Address::from_word(*gateway) != own))
    }
}

/// The first of the blocks up to this one that are looked through for what gateways have vouched for.
fn first_to_look_at(last: u64) -> u64 {
    last.saturating_sub(VOUCHED_BLOCKS_MAX.saturating_sub(1))
}

/// Whether something was observed too far in the future to wait for it; `now` in Unix seconds.
fn is_far_ahead(observed_at_ms: u64, now: u64) -> bool {
    observed_at_ms / 1_000 > now.saturating_add(FUTURE_MAX.as_secs())
}

/// Whether a gateway's word made its message count.
fn has_counted(vouched: &Log) -> bool {
    IThings::Vouched::abi_decode_data(&vouched.data).is_ok_and(|(by, _)| by != IThings::Voucher::None)
}

/// Where to begin instead if so many blocks are too many: with the last tenth of them. `None`: it was one.
fn fewer_blocks(from: u64, to: u64) -> Option<u64> {
    let blocks = to.saturating_sub(from);
    (blocks > 0).then(|| to.saturating_sub(blocks / 10))
}

fn too_dear() -> GatewayError {
    let message = "it takes more gas than a transaction may have".to_owned();
    GatewayError::Refused { method: "eth_estimateGas", code: -32_000, message }
}

/// Batches whose gas follows from an earlier one's, until one is estimated again: what messages cost changes.
const ESTIMATE_PERIOD: u32 = 128;
/// Smaller batches are always estimated. Single messages may cost many times what others do, by the triggers that they wake, and
/// with so few there is no hurry.
const KNOWN_MESSAGES_MIN: usize = 64;

/// What messages cost, as far as batches have shown.
#[derive(Debug)]
pub(super) struct MessageGas {
    /// Gas of one message of the batch in which they cost most; 0: not known.
    most: u64,
    /// Messages of a batch while that is not known.
    untried_max: usize,
    /// Batches since the last estimate.
    since: u32,
}

impl Default for MessageGas {
    fn default() -> Self {
        Self { most: 0, untried_max: BATCH_MESSAGES_MAX, since: 0 }
    }
}

impl MessageGas {
    /// Messages of the next batch, at most: as many as fit a transaction's gas.
    fn messages_max(&self) -> usize {
        let all = (GAS_MAX.saturating_sub(gas_limit(0)) / 5).saturating_mul(4);
        match all.checked_div(self.most) {
            Some(count) => usize::try_from(count).unwrap_or(usize::MAX).clamp(1, BATCH_MESSAGES_MAX),
            None => self.untried_max,
        }
    }

    /// The gas limit for a batch; `None`: it is to be estimated. Twice what is expected, where a transaction may have so much: what is
    /// left over is not paid for.
    fn limit(&mut self, messages: usize) -> Option<u64> {
        let all = self.most.checked_mul(u64::try_from(messages).ok()?)?;
        if self.most == 0 || messages < KNOWN_MESSAGES_MIN || gas_limit(all) > GAS_MAX {
            return None;
        }
        self.since = self.since.saturating_add(1);
        let limit = gas_limit(all).max(all.saturating_mul(2).min(GAS_MAX));
        (self.since < ESTIMATE_PERIOD).then_some(limit)
    }

    /// A batch of so many would take so much gas now. One that was far dearer is forgotten in time.
    fn learn(&mut self, messages: usize, gas: u64) {
        let messages = u64::try_from(messages).unwrap_or(u64::MAX).max(1);
        self.most = gas.div_ceil(messages).max(self.most / 2);
        self.since = 0;
    }

    /// A batch of so many would not succeed now, perhaps because it costs more than a transaction may: smaller ones.
    fn refused(&mut self, messages: usize) {
        *self = Self { untried_max: (messages / 2).max(1), ..Self::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_one_estimate_batches_are_as_large_as_fits_a_transaction() {
        let mut gas = MessageGas::default();
        assert_eq!((gas.messages_max(), gas.limit(BATCH_MESSAGES_MAX)), (BATCH_MESSAGES_MAX, None));
        gas.refused(BATCH_MESSAGES_MAX);
        assert_eq!((gas.messages_max(), gas.limit(1)), (BATCH_MESSAGES_MAX / 2, None));
        gas.learn(100, 8_000_000);
        let most = gas.messages_max();
        assert!(most < BATCH_MESSAGES_MAX);
        assert_eq!(gas.limit(most), Some(GAS_MAX), "twice as much would be more than a transaction may have");
        assert_eq!(gas.limit(80), Some(2 * 80 * 80_000));
        assert_eq!(gas.limit(KNOWN_MESSAGES_MIN - 1), None, "few are estimated");
        assert_eq!(gas.limit(most + 1), None, "above what a transaction may have");
        gas.learn(100, 100_000);
        gas.learn(100, 100_000);
        assert_eq!(gas.messages_max(), BATCH_MESSAGES_MAX);
    }

    #[test]
    fn what_is_minutes_ahead_is_waited_for_and_what_is_years_ahead_is_not() {
        let latest_ms = (1_000 + FUTURE_MAX.as_secs()) * 1_000 + 999;
        assert!(!is_far_ahead(0, 1_000) && !is_far_ahead(latest_ms, 1_000));
        assert!(is_far_ahead(latest_ms + 1, 1_000) && is_far_ahead(u64::MAX, 1_000));
    }

    #[test]
    fn a_refused_query_is_asked_of_fewer_blocks_until_it_is_one() {
        let asked: Vec<u64> = std::iter::successors(Some(1), |from| fewer_blocks(*from, 100_000)).collect();
        assert_eq!(asked, [1, 90_001, 99_001, 99_901, 99_991, 100_000]);
        assert_eq!(fewer_blocks(7, 5), None, "the node has no logs of so long ago");
    }

    #[test]
    fn a_dear_message_is_forgotten_when_cheap_ones_follow() {
        let mut gas = MessageGas::default();
        gas.learn(1, 14_000_000);
        assert_eq!((gas.messages_max(), gas.limit(1)), (1, None));
        for _ in 0..10 {
            let messages = gas.messages_max();
            gas.learn(messages, messages as u64 * 50_000);
        }
        assert_eq!((gas.messages_max(), gas.most), (BATCH_MESSAGES_MAX, 50_000));
    }

    #[test]
    fn every_so_many_batches_one_is_estimated() {
        let mut gas = MessageGas::default();
        gas.learn(1, 50_000);
        let known = (0..).take_while(|_| gas.limit(100).is_some()).count();
        assert_eq!(known, ESTIMATE_PERIOD as usize - 1);
        assert_eq!(gas.limit(100), None, "until it is");
        gas.learn(1, 50_000);
        assert!(gas.limit(100).is_some());
    }
}
