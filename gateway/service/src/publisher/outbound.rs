//! One of this gateway's batches, from its creation until it is on chain, and the verdicts of the other gateways on it.
use super::limits::{RENEGES_MAX, RESEND_MS, RESEND_MS_MAX, SIGNING_TOLERANCE_MS};
use alloy_primitives::{Address, B256, Bytes, FixedBytes};
use pervade_contracts::batch::{self, Batch};
use std::{cmp::Reverse, collections::BTreeMap};

/// Returns the earliest time at which the device can have sent a batch entry. Signers may not date it before that.
fn earliest_ms(entry: &batch::Entry) -> u64 {
    entry.time_ms.saturating_sub(u64::from(entry.delay_seconds) * 1_000)
}

/// Returns the delay with which a batch entry states that time.
pub(super) fn delay_seconds(earliest_ms: u64, time_ms: u64) -> u32 {
    time_ms.saturating_sub(earliest_ms).div_ceil(1_000).try_into().unwrap_or(u32::MAX)
}

/// The journal entry behind an entry of a batch.
#[derive(Debug, Clone, Copy)]
pub(super) struct Member {
    pub(super) number: u64,
    pub(super) source: B256,
    /// Whether it is old enough to be dropped if the other gateways deny it.
    pub(super) is_expired: bool,
}

#[derive(Debug)]
pub(super) enum SignerReply {
    Confirmed(FixedBytes<65>),
    /// For each entry, the time with which the gateway would confirm it, or 0.
    Objected(Vec<u64>),
}

impl SignerReply {
    fn supports(&self, index: usize) -> bool {
        match self {
            Self::Confirmed(_) => true,
            Self::Objected(times_ms) => times_ms.get(index).is_some_and(|time_ms| *time_ms != 0),
        }
    }
}

#[derive(Debug)]
pub(super) struct Outbound {
    pub(super) batch: Batch,
    pub(super) encoded: Bytes,
    pub(super) hash: B256,
    pub(super) members: Vec<Member>,
    /// For each source, the last entry that was left out for lack of a quorum. It is set aside when the batch is on
    /// chain, because the entries before it must keep their place until then.
    pub(super) skipped: BTreeMap<B256, u64>,
    /// Whether the entries had been set aside.
    pub(super) is_retry: bool,
    pub(super) is_submitted: bool,
    pub(super) created_at_ms: u64,
    /// The time at which enough gateways for a quorum had given a verdict of either kind.
    pub(super) answered_at_ms: Option<u64>,
    /// The last member of each source.
    reach: BTreeMap<B256, u64>,
    verdicts: BTreeMap<Address, SignerReply>,
    propose_at_ms: u64,
    /// For each gateway, the number of revisions of this batch that counted on it and were not confirmed by it.
    reneges: BTreeMap<Address, u32>,
}

/// The part of a batch that can get a quorum.
#[derive(Debug, Default)]
pub(super) struct Revision {
    /// The indexes of the entries to propose again.
    pub(super) kept: Vec<usize>,
    /// The indexes of the entries without a quorum. Entries in neither list are left to the next batch.
    pub(super) skipped: Vec<usize>,
    /// The gateways that are expected to confirm the kept entries.
    pub(super) signers: Vec<Address>,
}

impl Outbound {
    pub(super) fn new(batch: Batch, members: Vec<Member>, is_retry: bool, now_ms: u64) -> Self {
        let encoded = Bytes::from(batch.encode());
        Self {
            batch,
            hash: batch::hash(&encoded),
            encoded,
            reach: members.iter().map(|member| (member.source, member.number)).collect(),
            members,
            skipped: BTreeMap::new(),
            is_retry,
            is_submitted: false,
            created_at_ms: now_ms,
            answered_at_ms: None,
            verdicts: BTreeMap::new(),
            propose_at_ms: 0,
            reneges: BTreeMap::new(),
        }
    }

    /// Returns the last entry of a source that the batch contains or skips.
    pub(super) fn reach(&self, source: B256) -> Option<u64> {
        self.reach.get(&source).max(self.skipped.get(&source)).copied()
    }

    /// Returns the number of other gateways that must confirm the batch.
    fn needed(&self) -> usize {
        self.batch.stream.threshold() - 1
    }

    /// Returns the signatures with which the batch can be submitted, if there are enough.
    pub(super) fn confirmations(&self) -> Option<Vec<FixedBytes<65>>> {
        let signature = |verdict: &SignerReply| match verdict {
            SignerReply::Confirmed(signature) => Some(*signature),
            SignerReply::Objected(_) => None,
        };
        let signatures: Vec<_> = self.verdicts.values().filter_map(signature).take(self.needed()).collect();
        (signatures.len() == self.needed()).then_some(signatures)
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.confirmations().is_some()
    }

    pub(super) fn has_verdict(&self, gateway: Address) -> bool {
        self.verdicts.contains_key(&gateway)
    }

    /// Records a verdict. A confirmation is final, but an objection can be withdrawn.
    pub(super) fn record(&mut self, gateway: Address, mut verdict: SignerReply, now_ms: u64) {
        if let SignerReply::Objected(times_ms) = &mut verdict {
            for (time_ms, entry) in times_ms.iter_mut().zip(&self.batch.entries) {
                let is_possible =
                    (earliest_ms(entry).saturating_sub(SIGNING_TOLERANCE_MS)..=entry.time_ms).contains(time_ms);
                *time_ms = if is_possible { *time_ms } else { 0 };
            }
            // An objection to nothing would have the same batch proposed forever.
            let proposed = self.batch.entries.iter().map(|entry| entry.time_ms);
            let is_unreliable = self.reneges.get(&gateway).is_some_and(|reneges| *reneges > RENEGES_MAX);
            if is_unreliable || times_ms.len() != self.members.len() || times_ms.iter().copied().eq(proposed) {
                times_ms.clear();
            }
        }
        if !matches!(self.verdicts.get(&gateway), Some(SignerReply::Confirmed(_))) {
            self.verdicts.insert(gateway, verdict);
        }
        if self.verdicts.len() >= self.needed() {
            self.answered_at_ms.get_or_insert(now_ms);
        }
    }

    /// Returns whether to send the proposal now. The interval grows with the age of the batch.
    ///
    /// It is not repeated behind an unconfirmed batch, where it may only be queued. Copies of a whole pipeline would
    /// congest a slow link until no proposal arrives in time.
    pub(super) fn take_proposal(&mut self, now_ms: u64, is_behind: bool) -> bool {
        if is_behind && self.propose_at_ms != 0 {
            self.propose_at_ms = now_ms + RESEND_MS;
        }
        let is_due = now_ms >= self.propose_at_ms && !self.is_confirmed();
        if is_due {
            self.propose_at_ms =
                now_ms + (now_ms.saturating_sub(self.created_at_ms) / 4).clamp(RESEND_MS, RESEND_MS_MAX);
        }
        is_due
    }

    fn supporters(&self, index: usize) -> usize {
        self.verdicts.values().filter(|verdict| verdict.supports(index)).count()
    }

    /// Returns whether so many gateways have objected to an entry that it cannot get a quorum.
    pub(super) fn is_denied(&self, index: usize) -> bool {
        let objectors = self.verdicts.len() - self.supporters(index);
        self.batch.stream.gateways.len() - objectors < self.batch.stream.threshold()
    }

    /// Returns whether the missing verdicts could change neither which entries have a quorum nor their times.
    pub(super) fn is_decided(&self) -> bool {
        let (denied, open): (Vec<_>, Vec<_>) = (0..self.members.len()).partition(|index| self.is_denied(*index));
        let is_unchanged = |index: usize| {
            let proposed_ms = self.batch.entries.get(index).map(|entry| entry.time_ms);
            self.verdicts.keys().filter(|gateway| self.time_of(gateway, index) == proposed_ms).count() >= self.needed()
        };
        !denied.is_empty() && open.into_iter().all(is_unchanged)
    }

    /// Returns the time with which a gateway would confirm an entry.
    fn time_of(&self, gateway: &Address, index: usize) -> Option<u64> {
        match self.verdicts.get(gateway)? {
            SignerReply::Confirmed(_) => self.batch.entries.get(index).map(|entry| entry.time_ms),
            SignerReply::Objected(times_ms) => times_ms.get(index).copied(),
        }
    }

    /// Returns the batch of a revision's kept entries, with times that all of its signers accept. If this gateway
    /// received a message late, they know its time better.
    pub(super) fn revised(&self, revision: &Revision, now_ms: u64) -> Self {
        let entry = |index: &usize| {
            let entry = self.batch.entries.get(*index)?;
            let time_ms = revision.signers.iter().filter_map(|signer| self.time_of(signer, *index)).min()?;
            Some(batch::Entry { time_ms, delay_seconds: delay_seconds(earliest_ms(entry), time_ms), ..entry.clone() })
        };
        let entries = revision.kept.iter().filter_map(entry).collect();
        let members = revision.kept.iter().filter_map(|index| self.members.get(*index).copied()).collect();
        let batch = Batch { stream: self.batch.stream.clone(), parent: self.batch.parent, entries };
        // The count only matters if the signer objects again.
        let mut reneges = self.reneges.clone();
        revision.signers.iter().for_each(|signer| *reneges.entry(*signer).or_default() += 1);
        Self { reneges, ..Self::new(batch, members, self.is_retry, now_ms) }
    }

    /// Leaves out the entries without a quorum, and ends the batch where one set of signers no longer suffices.
    pub(super) fn revise(&self) -> Revision {
        let mut signers: Vec<(&Address, &SignerReply)> = self.verdicts.iter().collect();
        let mut revision = Revision::default();
        for index in 0..self.members.len() {
            if self.supporters(index) < self.needed() {
                revision.skipped.push(index);
                continue;
            }
            if signers.iter().filter(|(_, verdict)| verdict.supports(index)).count() < self.needed() {
                break;
            }
            signers.retain(|(_, verdict)| verdict.supports(index));
            revision.kept.push(index);
        }
        // Prefer the gateways that have kept their word, and then those that change the times least.
        signers.sort_by_cached_key(|(gateway, verdict)| {
            let reneges = self.reneges.get(*gateway).copied().filter(|_| matches!(verdict, SignerReply::Objected(_)));
            let times_ms = revision.kept.iter().filter_map(|index| self.time_of(gateway, *index));
            (reneges, Reverse(times_ms.map(u128::from).sum::<u128>()))
        });
        revision.signers = signers.into_iter().take(self.needed()).map(|(gateway, _)| *gateway).collect();
        revision
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pervade_contracts::batch::{Device, Entry, Stream};

    const TIME_MS: u64 = 100_000;

    /// Returns a batch of four entries of the first of four gateways, with objections of the next ones.
    fn objected(bitmaps: &[u8]) -> Outbound {
        let gateways: Vec<_> = (0..4).map(Address::repeat_byte).collect();
        let entry = Entry {
            device: Device::Thing(B256::ZERO),
            mapping: B256::ZERO,
            time_ms: TIME_MS,
            delay_seconds: 60,
            possible_duplicate: false,
            signed: None,
            payload: Bytes::new(),
        };
        let stream = Stream { owner: Address::ZERO, gateways: gateways.clone(), is_quorum: true };
        let members = (1..=4).map(|number| Member { number, source: B256::ZERO, is_expired: false }).collect();
        let mut outbound =
            Outbound::new(Batch { stream, parent: B256::ZERO, entries: vec![entry; 4] }, members, false, 0);
        for (gateway, bitmap) in gateways[1..].iter().zip(bitmaps) {
            let times_ms = (0..4).map(|index| u64::from(bitmap >> index & 1) * TIME_MS).collect();
            outbound.record(*gateway, SignerReply::Objected(times_ms), 0);
        }
        outbound
    }

    #[test]
    fn skips_entries_without_quorum_and_ends_where_signers_differ() {
        let outbound = objected(&[0b1101, 0b0101, 0b1000]);
        assert_eq!((outbound.revise().kept, outbound.revise().skipped), (vec![0, 2], vec![1]));
    }

    #[test]
    fn waits_for_verdict_that_could_save_an_entry() {
        assert!(!objected(&[0b1101, 0b0111]).is_decided());
        assert!(objected(&[0b1101, 0b1101]).is_decided());
    }

    #[test]
    fn adopts_latest_time_that_has_a_quorum_and_is_in_its_own_window() {
        let mut outbound = objected(&[]);
        let first_ms = TIME_MS - 60_000 - SIGNING_TOLERANCE_MS;
        for (gateway, times_ms) in
            [[first_ms, first_ms - 1, 1, 1], [70_000, 70_000, 1, 1], [50_000, 0, 1, 1]].iter().enumerate()
        {
            outbound.record(outbound.batch.stream.gateways[gateway + 1], SignerReply::Objected(times_ms.to_vec()), 0);
        }
        assert_eq!((outbound.revise().kept, outbound.revise().skipped), (vec![0], vec![1, 2, 3]));
        let revised = outbound.revised(&outbound.revise(), 0).batch.entries.remove(0);
        assert_eq!((revised.time_ms, revised.delay_seconds), (50_000, 10));
    }

    /// Has a gateway ask for an earlier time for one entry.
    fn object_to_time(outbound: &mut Outbound, gateway: u8, index: usize, time_ms: u64) {
        let mut times_ms: Vec<_> = outbound.batch.entries.iter().map(|entry| entry.time_ms).collect();
        times_ms[index] = time_ms;
        outbound.record(Address::repeat_byte(gateway), SignerReply::Objected(times_ms), 0);
    }

    #[test]
    fn suits_one_set_of_signers_if_each_objects_to_another_time() {
        let mut outbound = objected(&[]);
        (1..=3).for_each(|gateway| object_to_time(&mut outbound, gateway, gateway.into(), 90_000 + u64::from(gateway)));
        let revised = outbound.revised(&outbound.revise(), 0);
        assert!(revised.batch.entries.iter().map(|entry| entry.time_ms).eq([TIME_MS, TIME_MS, 90_002, 90_003]));
    }

    #[test]
    fn stops_counting_on_a_gateway_that_keeps_objecting() {
        let mut outbound = objected(&[]);
        for round in 0..=RENEGES_MAX + 1 {
            outbound.record(Address::repeat_byte(1), SignerReply::Confirmed(FixedBytes::ZERO), 0);
            object_to_time(&mut outbound, 2, 3, TIME_MS - 1 - u64::from(round));
            let revision = outbound.revise();
            assert_eq!(revision.kept.is_empty(), round > RENEGES_MAX);
            outbound = outbound.revised(&revision, 0);
        }
    }

    #[test]
    fn objection_to_nothing_supports_nothing() {
        assert_eq!(objected(&[0b1111, 0b1111]).revise().skipped, [0, 1, 2, 3]);
    }
}
