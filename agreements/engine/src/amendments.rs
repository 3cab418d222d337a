//! Drafts amendments, and checks those that a referee is to sign in place of a party.
use crate::{
    Agreement, AgreementError, Agreements, Pending, Viewer, corrected, decided,
    details::if_known,
    documents::Documents,
    draft::deposit,
    error::{Result, refused},
    invoicing::{self, Invoicing},
    mandates::Signer,
    names::currency_of,
    record::{rules_of_draft, terms},
    registry::Registry,
    review::examine,
    signing::proposing,
    stake::Stake,
};
use alloy_primitives::Address;
use pervade_contracts::agreements::{Offer, Phase};
use pervade_rpc_types::{AgreementReview, AmendmentRequest, FindingSeverity, PeriodStage, Sentence, sentence};
use pervade_terms::{
    amendment::{AmendmentDraft, InForce, changes_only_sources, earliest_replacement},
    offer::Description,
    review::Proposal,
    say,
};

/// Turns an amendment file into the next version of an agreement, reviews it, and prepares its transactions if the
/// review approves it.
pub fn draft_amendment(engine: &Agreements, viewer: &Viewer, request: AmendmentRequest) -> Result<AgreementReview> {
    let AmendmentRequest { agreement: id, account, amendment: mut file, overrides } = request;
    let registry = Registry::new(engine, viewer.has_private_role);
    let agreement = Agreement::load(engine, id)?;
    let current = &*agreement.offer;
    if !matches!(agreement.state.phase, Phase::Active | Phase::Ended) {
        return Err(refused("agreement", sentence!("{} is not in force; decline the offer, and make a new one", id)));
    }
    let stranger =
        || refused("account", sentence!("{} is no party of agreement {}, and has no mandate of one", account, id));
    let signer = Signer::in_offer(engine, current, account)?.ok_or_else(stranger)?;
    // A small mandate must not give away a large agreement.
    signer.check(engine, Stake::of(current))?;
    let further = corrected::complete(engine, &registry, &agreement, &mut file, registry.has_private_role)?;
    if let Some(period) = file.corrects {
        check_settled(&agreement, period)?;
    }
    if let Some(settings) = &mut file.invoice {
        invoicing::complete_settings(engine, current.money.token, settings)?;
    }

    let annex = agreement.annex(engine, registry.has_private_role)?;
    let terms = terms(engine, &agreement)?;
    let currency = currency_of(engine, current)?;
    let state = &agreement.state;
    let rules = rules_of_draft(engine)?;
    let in_force = InForce { id, offer: current, annex: &annex, state, terms: &terms, currency: &currency, rules };
    let mut draft = AmendmentDraft::new(&registry, in_force, &file, signer.party)?;
    draft.disclose(registry.prove_devices(&draft.offer)?);
    let encoded = draft.seal()?;
    let AmendmentDraft { mut offer, annex, .. } = draft;
    if file.invoice.is_some() {
        Invoicing::of(&offer, &annex).check_draft()?;
    }
    // The contract checks the deposit again only if the amendment asks more of an arbiter.
    if offer.arbiter != current.arbiter
        || offer.maxReadings > current.maxReadings
        || offer.payees.len() > current.payees.len()
    {
        offer.money.arbitrationDeposit = deposit(engine, &offer)?.max(current.money.arbitrationDeposit);
    }
    signer.check(engine, Stake::within(&agreement, &offer))?;

    let mut review = examine(&registry, &offer, &annex, &terms, Some(&agreement), account, &overrides)?;
    further.into_iter().for_each(|sentence| review.add_summary(sentence));
    if review.is_approved {
        review.transactions = proposing(&registry, &offer, Some(current), account, &annex, &encoded, agreement.block)?;
    }
    Ok(review)
}

fn check_settled(agreement: &Agreement, period: u32) -> Result<()> {
    let count = agreement.periods.len();
    let number = u64::from(period) + 1;
    let index = u16::try_from(period).ok().filter(|index| usize::from(*index) < count);
    match index.map(|index| agreement.stage(index)) {
        Some(PeriodStage::Settled) => Ok(()),
        Some(PeriodStage::Held) => {
            Err(refused("corrects", sentence!("settle the held amount of period {} first", number)))
        }
        None if count == 0 => {
            Err(refused("corrects", "the agreement is canceled; to correct its fee, name no period, or pass --fee"))
        }
        None | Some(PeriodStage::Canceled) => {
            Err(refused("corrects", sentence!("the agreement has no period {}", number)))
        }
        Some(_) => Err(refused(
            "corrects",
            sentence!("period {} is not settled yet; change its parameters or its sources instead", number),
        )),
    }
}

/// Returns whether a correction would reissue an invoice with the VAT that an earlier amendment has agreed on for later
/// periods. The list of changes cannot show that, because the version in force has the same VAT.
pub(crate) fn backdates_vat(engine: &Agreements, proposal: Proposal<'_>, has_private_role: bool) -> Result<bool> {
    let Proposal { offer, annex, replaced, .. } = proposal;
    let amendment = &offer.amendment;
    let reissues = amendment.isCorrection && proposal.lump_sums().iter().all(|sum| *sum == 0);
    let Some(replaced) = replaced.filter(|it| reissues && it.offer.is_amendment()) else { return Ok(false) };

    let agreement = Agreement::load(engine, amendment.agreement)?;
    let documents = Documents::new(engine, &agreement, has_private_role);
    let in_force = Invoicing::of(replaced.offer, replaced.annex);
    let proposed = Invoicing::of(offer, annex);
    for (account, payee) in offer.payees.iter().zip(0..) {
        let (Ok(before), Ok(after)) = (in_force.details(*account), proposed.details(*account)) else { continue };
        // A referee's node need not have the details of an earlier version.
        let valid = if_known(documents.valid_issue(amendment.period, payee, agreement.state.version))?;
        if valid.is_none() && proposal.is_stand_in {
            return Err(refusal("this node lacks the earlier invoice, and cannot tell whether its VAT would change"));
        }
        if before.has_same_vat(&after) && valid.flatten().is_some_and(|it| !it.heading.details.has_same_vat(&after)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns an objection to a replacement in time that its item is already billed for, or may be.
///
/// The chain has only the time up to which all items are billed, which one silent meter holds back for a whole fleet.
pub(crate) fn rebilled_time(
    engine: &Agreements,
    proposal: Proposal<'_>,
    has_private_role: bool,
) -> Result<Option<(FindingSeverity, Sentence)>> {
    let Proposal { offer, annex, replaced, .. } = proposal;
    let Some(replaced) = replaced.filter(|it| it.decided > 0) else { return Ok(None) };
    let decided_until = replaced.offer.boundary(replaced.decided);
    let pairs = replaced.annex.items.iter().zip(&annex.items).enumerate();
    let times = pairs.filter_map(|(index, (before, after))| Some((index, earliest_replacement(before, after)?)));
    let early = Vec::from_iter(times.filter(|(_, time)| *time < decided_until));
    if early.is_empty() {
        return Ok(None);
    }

    let is_fleet = replaced.annex.items.len() > 1;
    let bills = if is_fleet {
        let agreement = Agreement::load(engine, offer.amendment.agreement)?;
        if_known(decided::bills(engine, &agreement, replaced.decided - 1, has_private_role))?
    } else {
        None
    };
    let billed_until = |index: usize| {
        let bill = bills.as_ref().and_then(|bills| bills.items.get(index));
        bill.map_or(replaced.billed_until, |it| decided_until.saturating_sub(it.bill.deferred_seconds))
    };
    if let Some(&(index, _)) = early.iter().find(|(index, time)| *time < billed_until(*index)) {
        let zone = Description::parse(annex.details.as_bytes()).zone();
        let until = say::time(billed_until(index), &zone);
        let message = sentence!(
            "Item {} is billed up to {}, so its sources cannot change before that. Use a later time, and correct the \
             bill instead.",
            index + 1,
            until
        );
        return Ok(Some((FindingSeverity::Error, message)));
    }
    let doubt = "A source changes within a decided period, and this node lacks the bills that say whether its item is \
                 already billed for that time. Ask a party for the item's last bill.";
    Ok((is_fleet && bills.is_none()).then(|| (FindingSeverity::Override, doubt.into())))
}

fn refusal(cause: &str) -> AgreementError {
    refused("account", sentence!("the referee cannot sign for a party, because {}; both parties must sign", cause))
}

/// Fails if an account is the referee, and would sign for a party what only that party can agree to.
pub(crate) fn check_stand_in(
    engine: &Agreements,
    agreement: &Agreement,
    offer: &Offer,
    account: Address,
    has_private_role: bool,
) -> Result<()> {
    let hash = offer.offer_hash();
    let stands_in =
        account == offer.referee && agreement.pending.iter().any(|it| it.hash == hash && it.referee_can_sign);
    // Once both parties have signed, the referee only consents to a role of its own.
    let is_party = |it: &Address| [offer.supplier, offer.customer].contains(it);
    if !stands_in || !agreement.awaited_by(engine, offer)?.iter().any(is_party) {
        return Ok(());
    }
    stand_in_obstacle(engine, agreement, offer, has_private_role)?.map_or(Ok(()), |cause| Err(refusal(cause)))
}

/// Returns whether the contract lets the referee sign an amendment in place of a party, and the items that the client
/// can read show no reason for the referee's node to refuse.
pub(crate) fn is_open_to_referee(
    engine: &Agreements,
    agreement: &Agreement,
    pending: &Pending,
    has_private_role: bool,
) -> Result<bool> {
    if !pending.referee_can_sign {
        return Ok(false);
    }
    let obstacle = if_known(stand_in_obstacle(engine, agreement, &pending.offer, has_private_role))?;
    Ok(obstacle.flatten().is_none())
}

/// Returns why only a party itself can agree to a pending amendment, although the contract lets the referee sign it.
///
/// The contract lets the referee sign any change of the annex, because it knows only the annex's root.
fn stand_in_obstacle(
    engine: &Agreements,
    agreement: &Agreement,
    offer: &Offer,
    has_private_role: bool,
) -> Result<Option<&'static str>> {
    if offer.annexRoot == agreement.offer.annexRoot {
        return Ok(None);
    }
    let hash = offer.offer_hash();
    let before = agreement.annex(engine, has_private_role)?;
    let after = agreement.annex_of(engine, hash, has_private_role)?;
    let amendment = &offer.amendment;
    if !changes_only_sources(&before, &after, amendment.isCorrection) {
        return Ok(Some("the amendment changes more than sources or a corrected invoice's names and references"));
    }

    // The contract applies these limits to the lump sums that it can see.
    let sums = agreement.lump_sums_of(engine, hash, has_private_role)?;
    if !offer.isConfidential || sums.iter().all(|sum| *sum == 0) {
        return Ok(None);
    }
    if !amendment.isCorrection {
        return Ok(Some("the amendment has a fee"));
    }
    let total = |amounts: &[i128]| amounts.iter().copied().fold(0, i128::saturating_add);
    let with_history = Agreement::load(engine, agreement.id)?;
    let mut settled =
        total(&with_history.final_amounts(engine, amendment.period, has_private_role)?.unwrap_or_default());
    for version in &agreement.versions {
        let earlier = &version.offer.amendment;
        if earlier.isCorrection && earlier.period == amendment.period {
            settled = settled.saturating_add(total(&agreement.lump_sums(engine, version.number, has_private_role)?));
        }
    }
    let lowest = settled.min(-before.max_credit().cast_signed());
    let highest = settled.max(before.max_charge().cast_signed());
    let moved = sums.iter().map(|sum| sum.unsigned_abs()).fold(0, u128::saturating_add);
    if moved / 2 > highest.abs_diff(lowest) || !(lowest..=highest).contains(&settled.saturating_add(total(&sums))) {
        return Ok(Some("the corrected bill would be outside the limits of the agreement"));
    }
    Ok(None)
}
