//! Drafts the amendment for a correction of readings, which changes no bill by itself.
//!
//! The node bills the settled periods again with the corrected readings, and proposes the difference as a correction of
//! the bill. Missing readings count with their estimate, because both parties sign.
mod readings;

pub(crate) use readings::AppliedCorrection;

use crate::{
    Agreement, Agreements,
    decided::History,
    error::{Result, refused},
    evaluator::{Billed, Evaluator},
    names::currency_of,
    record::terms,
};
use alloy_primitives::Address;
use pervade_billing::{Carry, ItemBill, PeriodBills};
use pervade_contracts::agreements::Amount;
use pervade_history::{corrections::applied_before, private::latest_state};
use pervade_rpc_types::{AmendmentFile, PeriodStage, Sentence, sentence};
use pervade_terms::{amendment::REASON_CHARS_MAX, offer::Chain};
use std::collections::BTreeMap;

/// The most further bills that a draft names.
const LISTED_MAX: usize = 8;

/// What a correction of readings changes in the bills, by period and payee.
type Differences = BTreeMap<(u16, Address), i128>;

/// Fills in the period, the payee, the amount and the reason for the file's `readings`. Returns what to tell the party
/// about the bills that need amendments of their own.
pub(crate) fn complete(
    engine: &Agreements,
    chain: &dyn Chain,
    agreement: &Agreement,
    file: &mut AmendmentFile,
    has_private_role: bool,
) -> Result<Vec<Sentence>> {
    let Some(id) = file.readings else { return Ok(Vec::new()) };
    if file.amount.is_some() {
        return Err(refused("amount", "leave it out, because the node works it out from the corrected readings"));
    }
    let mut state = latest_state(&engine.stores);
    let record = state.correction(id)?.filter(|record| !record.is_withdrawn);
    let unknown = || refused("readings", sentence!("correction {} does not exist, or has been withdrawn", id));
    let record = record.ok_or_else(unknown)?;
    let reason = format!("Correction {id} of the readings: {}", record.reason);

    // Earlier corrections have had their own amendments, so this one adds only its own effect.
    let mut corrections = Vec::new();
    for id in applied_before(&engine.stores, id, record.range.thing)? {
        corrections.extend(state.correction(id)?.map(|record| AppliedCorrection { id, record }));
    }
    corrections.push(AppliedCorrection { id, record });
    let (mut differences, unsettled) = differences(engine, agreement, &corrections, has_private_role)?;
    differences.retain(|_, amount| *amount != 0);

    let payee = file.payee.as_deref().map(|name| chain.account(name)).transpose()?;
    let is_wanted = |(period, account): &(u16, Address)| {
        file.corrects.is_none_or(|it| it == u32::from(*period)) && payee.is_none_or(|it| it == Some(*account))
    };
    let waiting = unsettled.map(|period| {
        sentence!("period {} is billed with the original readings; draft its amendment once it is settled", period + 1)
    });
    let chosen = differences.keys().copied().find(is_wanted);
    let Some(((period, payee), amount)) = chosen.and_then(|key| differences.remove_entry(&key)) else {
        let unchanged = || sentence!("correction {} changes no such bill of agreement {}", id, agreement.id);
        return Err(refused("readings", waiting.unwrap_or_else(unchanged)));
    };

    let currency = currency_of(engine, &agreement.offer)?;
    file.corrects = Some(period.into());
    file.payee = Some(payee.to_string());
    file.amount = Some(currency.format(amount));
    file.reason.get_or_insert_with(|| reason.chars().take(REASON_CHARS_MAX).collect());
    let others = differences.into_iter().take(LISTED_MAX).map(|((period, payee), amount)| {
        sentence!(
            "The corrected readings also change the bill of {} for period {} by {}, which needs its own amendment.",
            payee,
            period + 1,
            currency.say(amount)
        )
    });
    Ok(others.chain(waiting.map(|it| sentence!("In addition, {}.", it))).collect())
}

/// Returns the effect of the last correction on the settled periods, and the first other period that it can change.
fn differences(
    engine: &Agreements,
    agreement: &Agreement,
    corrections: &[AppliedCorrection],
    has_private_role: bool,
) -> Result<(Differences, Option<u16>)> {
    let mut differences = Differences::new();
    let Some((last, earlier)) = corrections.split_last() else { return Ok((differences, None)) };
    let times_ms = &last.record.range.times_ms;
    let terms = terms(engine, agreement)?;
    // The carries without and with the last correction, while they differ.
    let mut carries: Option<[Vec<Carry>; 2]> = None;

    for period in 0..agreement.state.periods {
        let times = agreement.period(period);
        let offer = agreement.offer_of(period);
        let margin = u64::from(offer.timing.marginSeconds);
        let is_near = times_ms.start / 1_000 <= times.end + margin && times.start <= times_ms.end / 1_000 + margin;
        if !is_near && carries.is_none() {
            continue;
        }
        if agreement.stage(period) != PeriodStage::Settled {
            return Ok((differences, Some(period)));
        }

        let annex = agreement.annex_for(engine, period, has_private_role)?;
        let history = History { agreement, evaluator: Evaluator::of(engine, agreement, period, &annex, &terms)? };
        let decided = history.bills(period)?;
        let original = history.carries(period)?;
        let mut starts = carries.take().unwrap_or_else(|| [original.clone(), original.clone()]);
        starts.iter_mut().for_each(|it| it.resize(annex.items.len(), Carry::default()));

        // Readings that have come too late for the statement must not pass for an effect of the correction.
        let billed = history.reproduce(period, |evaluator, times| {
            let bill = |corrections: &[AppliedCorrection], carries: &[Carry]| -> Result<Vec<ItemBill>> {
                let keep = |index: usize, it: Billed| it.evidence.item_bill(annex.items[index].payee.into());
                Evaluator { corrections, ..*evaluator }.items(times, carries, keep)
            };
            if (PeriodBills { end: times.end, items: bill(&[], &original)? }).root() != decided.root() {
                return Ok(None);
            }
            Ok(Some([bill(earlier, &starts[0])?, bill(corrections, &starts[1])?]))
        })?;
        let lacking =
            || refused("readings", sentence!("this node no longer has the readings of period {}", period + 1));
        let [before, after] = billed.ok_or_else(lacking)?;

        let settled = agreement.record(period)?.settled.as_ref().map(|it| &it.event);
        for ((decided, before), after) in decided.items.iter().zip(&before).zip(&after) {
            let Some(payee) = offer.payees.get(decided.payee).filter(|_| before.bill.amount != after.bill.amount)
            else {
                continue;
            };
            let paid = match settled.filter(|_| decided.split.held > 0) {
                _ if before.bill.amount != decided.bill.amount => before.bill.amount.estimate,
                Some(it) => Amount::from(decided.split).settled(it.decider, it.shares.get(decided.payee).copied()),
                None => decided.split.due,
            };
            let sum = differences.entry((period, *payee)).or_default();
            *sum = sum.saturating_add(after.bill.amount.estimate.saturating_sub(paid));
        }
        let next = [before, after].map(|bills| Vec::from_iter(bills.into_iter().map(|bill| bill.next)));
        carries = (next[0] != next[1]).then_some(next);
    }
    Ok((differences, None))
}
