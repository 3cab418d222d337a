//! Sets a correction against what its period or the cancellation has cost so far, which the list of an amendment's changes cannot show.
use crate::{Agreement, Agreements, Version, details::if_known, error::Result, review::add_finding};
use pervade_rpc_types::{AgreementReview, Sentence, sentence};
use pervade_terms::review::Proposal;

/// Adds the period's amount to the summary of a correction, and objects if the period is already corrected.
///
/// A command that is repeated, or a claim that is taken to the referee again, would otherwise be paid twice.
pub(crate) fn check(
    engine: &Agreements,
    agreement: &Agreement,
    proposal: Proposal<'_>,
    has_private_role: bool,
    review: &mut AgreementReview,
    overrides: &[String],
) -> Result<()> {
    let Proposal { offer, currency, .. } = proposal;
    let sums = proposal.lump_sums();
    let hash = offer.offer_hash();
    let cancellation = agreement.cancellation().filter(|it| it.hash != hash && offer.period_count() == 0);
    if is_nothing(&sums) {
        return Ok(());
    }
    if !offer.amendment.isCorrection && cancellation.is_none() {
        return check_fee(engine, agreement, proposal, has_private_role, review, overrides);
    }
    let period = offer.amendment.period;
    let number = period.saturating_add(1);
    let corrects_same = |version: &&Version| match cancellation {
        Some(cancellation) => version.number > cancellation.number,
        None => version.offer.amendment.isCorrection && version.offer.amendment.period == period,
    };

    // A referee's node need not have the confidential amounts.
    let settled = match cancellation {
        Some(it) => agreement.lump_sums(engine, it.number, has_private_role).map(Some),
        None => Agreement::load(engine, agreement.id).and_then(|it| it.final_amounts(engine, period, has_private_role)),
    };
    let mut so_far = if_known(settled)?.flatten().as_deref().map(total);
    let corrected = if cancellation.is_some() { sentence!("the fee") } else { sentence!("period {}", number) };
    let mut objection = None;
    let earlier = agreement.versions.iter().take_while(|it| it.hash != hash);
    for version in earlier.filter(corrects_same) {
        let known = if_known(agreement.lump_sums(engine, version.number, has_private_role))?;
        if known.as_deref().is_some_and(is_nothing) {
            continue;
        }
        let amount = known.as_deref().map(total);
        so_far = so_far.zip(amount).map(|(sum, amount)| sum.saturating_add(amount));
        let by = amount.map(|it| sentence!(" by {}", currency.say(it))).unwrap_or_default();
        objection = Some(sentence!(
            "Amendment {} has already corrected {}{}. This correction {}is paid in addition.",
            version.number,
            corrected,
            by,
            (amount == Some(total(&sums))).then_some("has the same amount, so it may be a repeat, and ")
        ));
    }

    if let Some(before) = so_far {
        let after = currency.say(before.saturating_add(total(&sums)));
        let subject =
            if cancellation.is_some() { sentence!("The cancellation") } else { sentence!("Period {}", number) };
        review.add_summary(sentence!("{} then costs {} instead of {}.", subject, after, currency.say(before)));
        if let Some(comparison) = excess(before, total(&sums)) {
            let amount = currency.say(total(&sums));
            let message = sentence!(
                "The correction of {} is {} {}, which is {} so far. Check the amount, and who pays it.",
                amount,
                comparison,
                corrected,
                currency.say(before)
            );
            add_finding(review, "large-correction", message, overrides);
        }
    }
    if let Some(message) = objection {
        add_finding(review, "already-paid", message, overrides);
    }
    Ok(())
}

/// Compares a correction with what it corrects, if it is so large that it is probably a slip.
fn excess(before: i128, correction: i128) -> Option<&'static str> {
    if before == 0 {
        None
    } else if before.signum() == correction.signum() {
        (correction.unsigned_abs() / 10 >= before.unsigned_abs()).then_some("at least ten times the bill for")
    } else {
        (correction.unsigned_abs() > before.unsigned_abs()).then_some("larger than the whole bill for")
    }
}

/// Adds the sum of all fees to the summary of a further fee, and objects if the same party has already paid one.
///
/// An end that is moved with its fee would otherwise cost that fee twice.
fn check_fee(
    engine: &Agreements,
    agreement: &Agreement,
    proposal: Proposal<'_>,
    has_private_role: bool,
    review: &mut AgreementReview,
    overrides: &[String],
) -> Result<()> {
    let Proposal { offer, currency, .. } = proposal;
    let fee = total(&proposal.lump_sums());
    let hash = offer.offer_hash();

    let mut earlier_fees = Vec::new();
    let mut objection = None;
    let earlier = agreement.versions.iter().take_while(|it| it.hash != hash);
    for version in earlier.filter(|it| it.number > 0 && !it.offer.amendment.isCorrection) {
        let sums = if_known(agreement.lump_sums(engine, version.number, has_private_role))?.unwrap_or_default();
        let amount = total(&sums);
        if amount == 0 {
            continue;
        }
        earlier_fees.push(amount);
        if amount.signum() == fee.signum() {
            objection = Some(sentence!(
                "Amendment {} already has a fee of {}. This fee is paid in addition.",
                version.number,
                currency.say(amount)
            ));
        }
    }

    if !earlier_fees.is_empty() {
        let before = total(&earlier_fees);
        let after = currency.say(before.saturating_add(fee));
        review.add_summary(sentence!("All fees then come to {} instead of {}.", after, currency.say(before)));
    }
    if let Some(message) = objection {
        add_finding(review, "already-paid", message, overrides);
    }
    Ok(())
}

/// Returns a note for each correction that has changed what a period costs, or whose amount the caller cannot see.
pub(crate) fn notes(
    engine: &Agreements,
    agreement: &Agreement,
    period: u16,
    has_private_role: bool,
) -> Result<Vec<Sentence>> {
    let corrects = |it: &&Version| it.offer.amendment.isCorrection && it.offer.amendment.period == period;
    let mut notes = Vec::new();
    for version in agreement.versions.iter().filter(corrects) {
        let number = version.number;
        let sums = if_known(agreement.lump_sums(engine, number, has_private_role))?;
        if !sums.as_deref().is_some_and(is_nothing) {
            notes.push(sentence!(
                "Amendment {} corrects this period. This bill does not include that correction.",
                number
            ));
        }
    }
    Ok(notes)
}

fn is_nothing(amounts: &[i128]) -> bool {
    amounts.iter().all(|amount| *amount == 0)
}

fn total(amounts: &[i128]) -> i128 {
    amounts.iter().copied().fold(0, i128::saturating_add)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_correction_is_large_beyond_the_whole_bill_or_from_ten_times_as_much() {
        let is_large = |before, correction| excess(before, correction).is_some();
        assert_eq!([-100, -101, 999, 1_000].map(|it| is_large(100, it)), [false, true, false, true]);
        assert!(is_large(-100, 101) && !is_large(0, 5_000));
    }
}
