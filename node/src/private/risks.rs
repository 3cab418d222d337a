//! Alerts the operator when the member can lose money in an agreement. It needs neither an agent nor the readings.
use super::{Result, chain::Head};
use metrics::gauge;
use pervade_evm_ext::private::{Risk, Roster};
use std::collections::{BTreeMap, VecDeque};

/// The maximum number of new measurements that one step reads from each roster.
const STEP_NEW_MAX: usize = 4_096;
/// The maximum number of known measurements that one step examines.
const STEP_MEASUREMENTS_MAX: usize = 256;
/// The time between two checks of a measurement, in seconds of chain time.
const CHECK_SECONDS: u64 = 10;
/// The label of each risk in the metric, and the remedy.
const REASONS: [(Risk, &str, &str); 3] = [
    (Risk::Readings, "readings", "submit the missing readings before the grace period ends; check the gateway"),
    (Risk::Statement, "statement", "check `pervade private status`, --private.key and --private.owners"),
    (Risk::Arbiter, "arbiter", "ask the arbiter to check its node, and keep this one connected"),
];

/// The measurements that concern one member.
#[derive(Default)]
pub(super) struct Risks {
    member: u32,
    /// The number of measurements of each roster that have been examined at least once.
    seen: [u64; 2],
    queue: VecDeque<Watched>,
    /// The risks that two checks in a row have found. Most others pass within seconds.
    pub(super) lasting: BTreeMap<u64, Risk>,
}

#[derive(Clone, Copy)]
struct Watched {
    id: u64,
    risk: Risk,
    checked_at: u64,
}

impl Risks {
    /// Examines the new measurements and those whose check is due.
    pub(super) fn step(&mut self, head: &mut Head<'_>, member: u32) -> Result<()> {
        if member != self.member {
            *self = Self { member, ..Self::default() };
        }
        for (index, roster) in [Roster::Private, Roster::Public].into_iter().enumerate() {
            for _ in 0..STEP_NEW_MAX {
                let Some(id) = head.state.listed_measurement(roster, self.seen[index])? else { break };
                self.check(head, id, Risk::Calm)?;
                self.seen[index] += 1;
            }
        }
        for _ in 0..STEP_MEASUREMENTS_MAX {
            let Some(&due) = self.queue.front().filter(|next| next.checked_at + CHECK_SECONDS <= head.time) else {
                break;
            };
            self.check(head, due.id, due.risk)?;
            self.queue.pop_front();
        }
        for (risk, reason, _) in REASONS {
            let count = self.lasting.values().filter(|lasting| **lasting == risk).count();
            gauge!("pervade_agreements_at_risk", "reason" => reason).set(count as f64);
        }
        Ok(())
    }

    fn check(&mut self, head: &mut Head<'_>, id: u64, before: Risk) -> Result<()> {
        let risk = head.state.risk(id, self.member)?.unwrap_or(Risk::Unconcerned);
        if let Some((_, reason, remedy)) = REASONS.into_iter().find(|(listed, ..)| [risk, before] == [*listed; 2]) {
            if self.lasting.insert(id, risk).is_none() {
                let agreement = head.state.progress(id)?.map(|progress| progress.creator).unwrap_or_default();
                tracing::warn!(%agreement, measurement = id, reason, remedy, "funds in an agreement are at risk");
            }
        } else {
            self.lasting.remove(&id);
        }
        self.queue.extend((risk != Risk::Unconcerned).then_some(Watched { id, risk, checked_at: head.time }));
        Ok(())
    }
}
