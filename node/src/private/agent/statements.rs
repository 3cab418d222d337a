//! States the outcomes of the measurements in which the member is a party or the arbiter.
//!
//! A party states only what follows from all batches. The arbiter does the same if it can. Otherwise it leaves out the
//! batches that no one has delivered in time, which with a pinned key can only cost the supplier.
use super::{Round, budget::Priority, policy::Subject, scan::DeviceScan};
use crate::private::{Result, stream::StreamReport};
use alloy_primitives::B256;
use pervade_contracts::{
    IMeasurements::{Participant, Progress, Stage, submitStatementCall},
    ITotals::submitTotalsCall,
    private::PrivateStream,
};
use pervade_evm_ext::private::Assessor;
use std::{collections::BTreeMap, time::Instant};

/// The number of response times after which the arbiter rules even if it has not yet requested every batch. A supplier
/// could otherwise delay the ruling at will, with many commitments, slow responses or erasures.
const RESPONSE_TIMES_MAX: u64 = 10;

/// The measurements of one stream that await an outcome.
#[derive(Default)]
pub(super) struct Statements {
    duties: BTreeMap<u64, Duty>,
}

struct Duty {
    assessor: Assessor,
    scan: DeviceScan,
    /// The time at which this node learned of the duty.
    since: Instant,
    /// The number of the stream's tombstones at that time. Later ones cannot cover the evidence.
    tombstones: u64,
}

fn is_in_arbitration(progress: &Progress) -> bool {
    matches!(progress.stage, Stage::Collecting | Stage::Ruling)
}

/// Returns the part of a member, if it may state the outcome at this stage.
fn part_of(progress: &Progress, member: u32) -> Option<&Participant> {
    let parties = [&progress.supplier, &progress.customer].into_iter();
    let mut all = parties.chain(is_in_arbitration(progress).then_some(&progress.arbiter));
    all.find(|part| part.member == member && (progress.stage == Stage::Stating || is_in_arbitration(progress)))
}

impl Statements {
    /// Lists the duties again. Each change of a stage changes the stream's revision.
    pub(super) fn refresh(&mut self, round: &mut Round<'_>, stream: B256) -> Result<()> {
        let open = round.head.state.open_measurements(stream)?;
        self.duties.retain(|id, _| open.contains(id));
        for id in open {
            let progress = round.head.state.progress(id)?;
            let Some(progress) = progress.filter(|progress| part_of(progress, round.member).is_some()) else {
                continue;
            };
            if !self.duties.contains_key(&id)
                && let Some(assessor) = round.head.state.assessor(id)?
            {
                let (devices, times) = (assessor.devices().collect(), assessor.times());
                let scan = DeviceScan::new(&mut round.head, stream, devices, times, progress.lastBatch)?;
                let tombstones = round.head.state.stream(stream)?.map_or(0, |stream| stream.tombstones);
                self.duties.insert(id, Duty { assessor, scan, since: round.instant, tombstones });
            }
        }
        Ok(())
    }

    /// Adds the statements that are due. Returns whether there are batches left to examine.
    pub(super) fn act(
        &mut self,
        round: &mut Round<'_>,
        stream: &PrivateStream,
        report: &StreamReport,
        is_healthy: bool,
    ) -> Result<bool> {
        // A node does not fetch the batches of an owner that it does not accept, so they would look withheld.
        let settings = &round.service.settings;
        if !settings.endorse || !(stream.member == round.member || settings.accepts_owner(stream.member)) {
            return Ok(false);
        }
        let mut is_behind = false;
        for (id, Duty { assessor, scan, since, tombstones }) in &mut self.duties {
            let (store, Some(progress)) = (&round.service.store, round.head.state.progress(*id)?) else { continue };
            // A node that has yet to apply an erasure would count readings that the others no longer have.
            if part_of(&progress, round.member).is_none_or(|part| part.hasStated)
                || store.tombstone_count(assessor.terms().thing) < *tombstones
            {
                continue;
            }
            scan.advance_within_period(
                &mut round.head,
                store,
                progress.lastBatch,
                round.revision,
                &mut |device, batch, message| {
                    assessor.add(device, batch, message);
                },
            )?;
            if !scan.has_examined(progress.lastBatch) {
                is_behind = true;
                continue;
            }
            // The arbiter's own outage must not count against the supplier.
            let tried = round.instant.saturating_duration_since(report.since.max(*since));
            let has_tried_all = scan.gaps.iter().all(|batch| report.failed.contains(batch));
            let times = if has_tried_all { 1 } else { RESPONSE_TIMES_MAX };
            let gives_up = (progress.stage, progress.arbiter.member) == (Stage::Ruling, round.member)
                && is_healthy
                && tried.as_secs() >= times * u64::from(assessor.terms().responseSeconds);
            if scan.gaps.is_empty() || gives_up {
                round.party = if stream.member == round.member { progress.customer.member } else { stream.member };
                let (measurement, subject) = (*id, Subject::Statement { measurement: *id });
                if let Some(totals) = assessor.totals() {
                    round.act(subject, Priority::Outcome, &submitTotalsCall { measurement, totals });
                } else {
                    let statement = assessor.statement();
                    round.act(subject, Priority::Outcome, &submitStatementCall { measurement, statement });
                }
            }
        }
        Ok(is_behind)
    }
}
