//! Gathers the circumstances of an offer or an amendment for the review.
use crate::{
    Agreement, Agreements, Viewer,
    amendments::{backdates_vat, check_stand_in, rebilled_time},
    consent, corrections,
    details::{devices, if_known},
    edges,
    error::{AgreementError, Deadline, Result, invalid},
    invoicing::Invoicing,
    involved::visit_involving,
    mandates::Signer,
    names::{currency_of, named},
    proposals,
    record::{Head, overlapping_ids, terms},
    registry::Registry,
    retention,
    signing::{accepting, awaited_by_draft, consenting, needed_consents, reviewed},
    stake::Stake,
    table::{Candidates, Hint, Wanted},
    takeovers,
};
use alloy_primitives::{Address, B256};
use alloy_sol_types::SolValue;
use pervade_billing::Terms;
use pervade_contracts::{
    IGovernance,
    addresses::GOVERNANCE_ADDRESS,
    agreements::{Annex, Offer, Phase, Reviewed},
};
use pervade_history::HistoryError;
use pervade_rpc_types::{
    AgreementReview, AgreementStatus, ChartLimit, FindingSeverity, Phrase, ReviewFinding, ReviewRequest, ReviewSection,
    Sentence,
};
use pervade_terms::{
    offer::Chain,
    review::{self, Concurrent, Proposal, Replaced},
    templates,
};
use std::{collections::BTreeSet, time::Instant};

/// The most bytes of the items of other agreements that a review compares.
const CONCURRENT_BYTES_MAX: usize = 128 << 20;
/// The most agreements with a stale row that a review reads in turn. With more, the logs narrow them down.
const STALE_READ_MAX: usize = 64;
/// The most agreements on the same fleet that the supplier's search of the logs covers for a shipment. A truck can carry
/// several loads, so only the customer's search must be complete.
const SHIPMENTS_SEARCHED_MAX: usize = 64;

pub(crate) fn sections(
    engine: &Agreements,
    has_role: bool,
    offer: &Offer,
    annex: Option<&Annex>,
) -> Result<Vec<ReviewSection>> {
    Ok(review::sections(&Registry::new(engine, has_role), offer, annex, &currency_of(engine, offer)?)?)
}

pub(crate) fn chart_limits(
    engine: &Agreements,
    offer: &Offer,
    annex: &Annex,
    item: usize,
    source: usize,
) -> Vec<ChartLimit> {
    review::chart_limits(&Registry::new(engine, false), offer, annex, item, source).unwrap_or_default()
}

pub(crate) fn base_fee(engine: &Agreements) -> u128 {
    engine.storage().head().header().base_fee_per_gas.unwrap_or(0).into()
}

/// Returns the account and the power of each validator.
pub(crate) fn validators(engine: &Agreements) -> Result<Vec<(Address, u64)>> {
    let all = Head::new(engine)?.call(GOVERNANCE_ADDRESS, &IGovernance::validatorsCall {})?;
    Ok(all.iter().map(|it| (it.account, it.power)).collect())
}

/// Reviews an offer or an amendment for an account, and prepares the account's acceptance or consent if it is awaited
/// and the review approves.
pub fn review_offer(engine: &Agreements, viewer: &Viewer, request: ReviewRequest) -> Result<AgreementReview> {
    let ReviewRequest { agreement, offer_hash, account, overrides } = request;
    let registry = Registry::new(engine, viewer.has_private_role);
    let agreement = Agreement::without_history(&Head::new(engine)?, agreement)?;
    let signer = Signer::in_offer(engine, &agreement.offer, account)?;
    let principal = signer.as_ref().map_or(account, |it| it.party);
    let hash = offer_hash.map_or_else(|| default_offer(engine, &agreement, principal), Ok)?;
    let offer = &**agreement.offer_with(hash).ok_or_else(|| agreement.unknown_offer(hash))?;
    let annex = agreement.annex_of(engine, hash, registry.has_private_role);
    let only_consents = signer.is_none() && !stands_in(engine, &agreement, offer, account)?;
    let mut review = match annex {
        // No node gives the unpublished items to such an account, whose consent does not depend on them.
        Err(AgreementError::NoAnnex { .. } | AgreementError::History(HistoryError::PrivateRoleRequired))
            if only_consents && !offer.is_public() && consent::has_role(engine, offer, account)? =>
        {
            let mut accounts = BTreeSet::from_iter(awaited(engine, &agreement, offer)?);
            accounts.remove(&account);
            let awaited = accounts.into_iter().map(|it| named(engine, it)).collect::<Result<_>>()?;
            let mut review = AgreementReview { awaited, ..consent::review(&registry, &agreement, offer, account)? };
            if engine.owners(offer)?.contains(&account)
                && let Some(message) = takeovers::problem_of_shares(&registry, &agreement, offer)?
            {
                add_finding(&mut review, takeovers::CODE, message, &overrides);
            }
            review
        }
        annex => {
            examine(&registry, offer, &*annex?, &terms(engine, &agreement)?, Some(&agreement), account, &overrides)?
        }
    };

    let is_asked =
        awaited(engine, &agreement, offer)?.contains(&principal) || stands_in(engine, &agreement, offer, account)?;
    // An accountant can read what awaits its company.
    if !(review.is_approved && is_asked && signer.as_ref().is_none_or(Signer::can_sign)) {
        return Ok(review);
    }
    review.transactions = match signer {
        Some(signer) => {
            signer.check(engine, Stake::within(&agreement, offer))?;
            let current = offer.is_amendment().then_some(&*agreement.offer);
            let annex = agreement.annex_of(engine, hash, registry.has_private_role)?;
            accepting(&registry, offer, current, &signer, &annex, agreement.block)?
        }
        None => {
            check_stand_in(engine, &agreement, offer, account, registry.has_private_role)?;
            let reviewed = if only_consents {
                Reviewed::default()
            } else {
                // Without this override, a customer could keep the referee from signing by one new claim after another.
                let block = if overrides.iter().any(|it| it == "already-paid") { u64::MAX } else { agreement.block };
                let annex = agreement.annex_of(engine, hash, registry.has_private_role)?;
                reviewed(&registry, offer, &annex, Some(&*agreement.offer), acceptor(offer), block)
            };
            consenting(engine, offer, account, reviewed)?
        }
    };
    Ok(review)
}

/// Returns the pending amendment that waits for an account, or else the only pending one, or else the offer in force.
fn default_offer(engine: &Agreements, agreement: &Agreement, account: Address) -> Result<B256> {
    let mut open = Vec::new();
    let mut asking = Vec::new();
    for pending in &agreement.pending {
        let accounts = awaited(engine, agreement, &pending.offer)?;
        open.extend((!accounts.is_empty()).then_some(pending.hash));
        if accounts.contains(&account) || stands_in(engine, agreement, &pending.offer, account)? {
            asking.push(pending.hash);
        }
    }
    match if asking.is_empty() { &open[..] } else { &asking[..] } {
        [] => Ok(agreement.latest_version().hash),
        [hash] => Ok(*hash),
        [first, second, ..] => Err(invalid(format!("offerHash: two amendments are pending; name {first} or {second}"))),
    }
}

/// Returns the accounts for which a first offer or an amendment waits, as long as it can still be signed.
fn awaited(engine: &Agreements, agreement: &Agreement, offer: &Offer) -> Result<Vec<Address>> {
    let is_open = if offer.is_amendment() {
        let hash = offer.offer_hash();
        agreement.pending.iter().any(|it| it.hash == hash && !it.has_expired(agreement.now()))
    } else {
        agreement.status() == AgreementStatus::Offered
    };
    if is_open { agreement.awaited_by(engine, offer) } else { Ok(Vec::new()) }
}

/// Returns the party that has not made an offer.
pub(crate) fn acceptor(offer: &Offer) -> Address {
    if offer.proposer == offer.supplier { offer.customer } else { offer.supplier }
}

/// Returns whether an account is the referee, and can sign an amendment in place of the party that has not.
fn stands_in(engine: &Agreements, agreement: &Agreement, offer: &Offer, account: Address) -> Result<bool> {
    let hash = offer.offer_hash();
    let can_sign =
        account == offer.referee && agreement.pending.iter().any(|it| it.hash == hash && it.referee_can_sign);
    let corrected_end = offer.boundary(offer.amendment.period.saturating_add(1));
    let is_late =
        offer.amendment.isCorrection && agreement.now() > corrected_end + u64::from(offer.timing.correctionSeconds);
    Ok(can_sign && !is_late && awaited(engine, agreement, offer)?.contains(&acceptor(offer)))
}

/// Reviews a draft, or an offer that an agreement has. An amendment always comes with its `agreement`.
///
/// The review protects the company of a colleague, and the party in whose place a referee would sign.
pub(crate) fn examine(
    registry: &Registry<'_>,
    offer: &Offer,
    annex: &Annex,
    terms: &Terms,
    agreement: Option<&Agreement>,
    account: Address,
    overrides: &[String],
) -> Result<AgreementReview> {
    let engine = registry.engine;
    let principal = Signer::in_offer(engine, offer, account)?.map_or(account, |it| it.party);
    let is_stand_in = agreement.map(|it| stands_in(engine, it, offer, account)).transpose()?.unwrap_or(false);
    let protected = if is_stand_in { acceptor(offer) } else { principal };
    let proposed_block = agreement.and_then(|it| proposed_block(it, offer.offer_hash()));
    let proposed_at = agreement.zip(proposed_block).map(|(it, block)| it.time_of(engine, block)).transpose()?;
    let offered_at = proposed_at.unwrap_or_else(|| registry.now());

    let amended = agreement.filter(|_| offer.is_amendment());
    let replaces = offer.amendment.replaces;
    let old_annex = amended.map(|it| it.annex_of(engine, replaces, registry.has_private_role)).transpose()?;
    let replaced =
        amended.zip(old_annex.as_deref()).and_then(|(agreement, annex)| replaced(agreement, replaces, annex));
    let keeps_notice = |old: &&Replaced<'_>| {
        old.offer.timing.boundaries == offer.timing.boundaries && old.offer.timing.earlyEnd == offer.timing.earlyEnd
    };
    let end = replaced.as_ref().filter(keeps_notice).map_or(offer.end(), |it| it.end);

    registry.learn_devices(offer, annex);
    let mut search = Search::new(registry, offer, agreement);
    let is_party = [offer.supplier, offer.customer].contains(&protected);
    let has_indexed = is_party && search.add_indexed(annex, protected)?;
    let is_search_complete = protected != offer.customer || (has_indexed && search.add_customers()?);
    let is_supplier_search_complete = !is_party || (has_indexed && search.add_suppliers()?);
    let proposal = Proposal {
        offer,
        annex,
        end,
        replaced,
        is_stand_in,
        terms,
        currency: &currency_of(engine, offer)?,
        offered_at,
        base_fee: base_fee(engine),
        validators: &validators(engine)?,
        concurrent: &search.found,
        is_search_complete,
        is_supplier_search_complete,
        call_seconds: engine.stores.call_time_max.as_secs(),
        is_development: engine.spec().is_development(),
    };
    let mut review = registry
        .deadline
        .run(terms, |terms| review::review(registry, Proposal { terms, ..proposal }, protected, overrides))??;
    add_own_findings(engine, proposal, &mut review, overrides)?;
    if (is_party || engine.owners(offer)?.contains(&account))
        && let Some(message) = takeovers::problem_of_items(registry, proposal, agreement.map(|it| it.id))?
    {
        add_finding(&mut review, takeovers::CODE, message, overrides);
    }
    if let Some(agreement) = amended {
        corrections::check(engine, agreement, proposal, registry.has_private_role, &mut review, overrides)?;
        proposals::check_loss(
            engine,
            agreement,
            proposal,
            principal,
            registry.has_private_role,
            &mut review,
            overrides,
        )?;
    }
    if backdates_vat(engine, proposal, registry.has_private_role)? {
        let message = "The period's invoice would be replaced by one with today's VAT, which changes its total. To keep \
                       its VAT, state that in the correction's `invoice`, and restore today's in a further amendment.";
        add_finding(&mut review, "wrong-invoice", message, overrides);
    }
    match rebilled_time(engine, proposal, registry.has_private_role)? {
        Some((severity @ FindingSeverity::Error, message)) => {
            review.findings.insert(0, ReviewFinding::new("wrong-time", severity, message));
            review.is_approved = false;
        }
        Some((_, message)) => add_finding(&mut review, "wrong-time", message, overrides),
        None => {}
    }

    let mut accounts = match agreement.filter(|_| proposed_block.is_some()) {
        Some(agreement) => awaited(engine, agreement, offer)?,
        None => awaited_by_draft(registry, offer, annex, replaced.map(|it| it.offer))?,
    };
    accounts.retain(|it| *it != principal && *it != protected);
    if is_stand_in {
        // The referee cannot consent for the private streams that a party owns.
        let needed = needed_consents(registry, offer, annex, replaced.map(|it| it.offer))?;
        accounts.extend(needed.into_iter().filter(|it| *it == protected));
    }
    let mut listed = BTreeSet::new();
    accounts.retain(|it| listed.insert(*it));
    review.awaited = accounts.into_iter().map(|it| named(engine, it)).collect::<Result<_>>()?;
    Ok(review)
}

/// Returns the block in which an offer was proposed, unless it is only a draft.
fn proposed_block(agreement: &Agreement, hash: B256) -> Option<u64> {
    let version = agreement.versions.iter().find(|it| it.hash == hash).map(|it| it.proposed_block);
    version.or(agreement.pending.iter().find(|it| it.hash == hash).map(|it| it.proposed_block))
}

/// Returns a version that an amendment replaces. Of one that is already replaced, all periods are compared.
fn replaced<'a>(agreement: &'a Agreement, hash: B256, annex: &'a Annex) -> Option<Replaced<'a>> {
    let offer = &**agreement.offer_with(hash)?;
    let state = &agreement.state;
    Some(if hash == agreement.latest_version().hash {
        let end = offer.boundary(state.maxPeriods);
        Replaced { offer, annex, end, decided: state.decided, billed_until: state.billedUntil }
    } else {
        Replaced { offer, annex, end: offer.end(), decided: 0, billed_until: offer.boundary(0) }
    })
}

/// Adds the findings that depend on this node or on invoices. An amendment has those that it causes.
fn add_own_findings(
    engine: &Agreements,
    proposal: Proposal<'_>,
    review: &mut AgreementReview,
    overrides: &[String],
) -> Result<()> {
    let Proposal { offer, annex, terms, replaced, offered_at, .. } = proposal;
    let invoicing = Invoicing::of(offer, annex);
    review.findings.extend(invoicing.finding());
    review.findings.extend(invoicing.vat_finding());
    let in_force = replaced.map(|it| Invoicing::of(it.offer, it.annex).false_decimals(engine)).transpose()?.flatten();
    if let Some(message) = invoicing.false_decimals(engine)?.filter(|it| Some(it) != in_force.as_ref()) {
        add_finding(review, "wrong-invoice", message, overrides);
    }

    let is_longer = replaced.is_none_or(|it| offer.end() > it.offer.end());
    let mut pruned = if replaced.is_none() { retention::pruned_problem(engine, offer)? } else { None };
    if pruned.is_none() {
        pruned = edges::pruned_problem(engine, offer, annex, terms, replaced.map_or(0, |it| it.annex.items.len()))?;
    }
    if let Some(message) = pruned {
        // No override can bring the readings back, whereas the operator can still raise the limit of the next check.
        review.findings.insert(0, ReviewFinding::new("short-retention", FindingSeverity::Error, message.into()));
        review.is_approved = false;
    } else if let Some(warning) = retention::warning(engine, &offer.timing, offered_at).filter(|_| is_longer) {
        add_finding(review, "short-retention", warning, overrides);
    }
    Ok(())
}

/// Adds a finding that needs an override to a review.
pub(crate) fn add_finding(review: &mut AgreementReview, code: &str, message: impl Phrase, overrides: &[String]) {
    let is_overridden = overrides.iter().any(|it| it == code);
    let index = review.findings.partition_point(|it| it.severity == FindingSeverity::Error);
    let finding = ReviewFinding::new(code, FindingSeverity::Override, Sentence::from(&message));
    review.findings.insert(index, ReviewFinding { is_overridden, ..finding });
    review.is_approved &= is_overridden;
}

/// Returns whether a search has had the time and the blocks that it needs.
fn has_finished(search: Result<()>) -> Result<bool> {
    match search {
        Err(AgreementError::Timeout | AgreementError::NoHistory { .. }) => Ok(false),
        other => other.map(|()| true),
    }
}

/// Removes the last of a block's agreements that fit into `room`, and reduces it by their number.
fn take_newest(ids: &mut Vec<u64>, room: &mut usize) -> Vec<u64> {
    let newest = ids.split_off(ids.len().saturating_sub(*room));
    *room -= newest.len();
    newest
}

/// Returns the end of one in some parts of a call's time. The rehearsal needs the rest.
fn part_of_call(engine: &Agreements, parts: u32) -> Deadline {
    Deadline(Instant::now().checked_add(engine.stores.call_time_max / parts))
}

/// A search for the other agreements that can bill the same devices as an offer.
///
/// The table of agreements names them. Only those without a current row are searched for in the logs.
struct Search<'a> {
    registry: &'a Registry<'a>,
    offer: &'a Offer,
    /// The agreements that are already examined, and the offer's own.
    seen: BTreeSet<u64>,
    found: Vec<Concurrent>,
    /// The agreements that the table can neither name nor rule out.
    unindexed: BTreeSet<u64>,
    /// The end of the time for the table's agreements and the customer's.
    deadline: Deadline,
    /// The size of the items of all that are found.
    bytes: usize,
}

impl<'a> Search<'a> {
    fn new(registry: &'a Registry<'a>, offer: &'a Offer, own: Option<&Agreement>) -> Self {
        let seen = own.map(|it| it.id).into_iter().collect();
        let deadline = part_of_call(registry.engine, 2);
        Self { registry, offer, seen, found: Vec::new(), unindexed: BTreeSet::new(), deadline, bytes: 0 }
    }

    /// Finds the agreements that the table names, for the review of one party. Returns false if some may be missing.
    fn add_indexed(&mut self, annex: &Annex, party: Address) -> Result<bool> {
        let engine = self.registry.engine;
        let offer = self.offer;
        let deadline = self.deadline;
        let mut wanted = Wanted::new(self.registry.has_private_role, offer.boundary(0)..=offer.end());
        wanted.limit_to(offer.supplier, offer.customer);
        for (source, _) in review::paid_sources(offer, annex, offer.end()) {
            review::identities(source).for_each(|it| wanted.add_device(it));
        }
        // Items that the client cannot read can bill any device, whichever ones their offer names.
        if party == offer.customer {
            wanted.add_hint(Hint::Customer(party));
        } else {
            devices(offer).into_iter().for_each(|it| wanted.add_hint(Hint::CustomerOn(offer.customer, it)));
        }

        let mut candidates = Candidates::find(engine, &wanted)?;
        if candidates.stale.len() <= STALE_READ_MAX && !has_finished(candidates.read_stale(engine, &wanted, deadline))?
        {
            return Ok(false);
        }
        let Candidates { matching, stale, missing, .. } = candidates;
        self.unindexed = stale.into_iter().chain(missing).collect();
        has_finished(self.add_all(&Head::new(engine)?, matching.into_iter().rev().collect(), deadline))
    }

    /// Finds the unindexed agreements of the customer. Returns false if some may be missing.
    fn add_customers(&mut self) -> Result<bool> {
        if self.unindexed.is_empty() {
            return Ok(true);
        }
        let head = Head::new(self.registry.engine)?;
        let deadline = self.deadline;
        let ids = overlapping_ids(&head, self.offer, deadline);
        has_finished(ids.and_then(|ids| self.add_unindexed(&head, ids, deadline)))
    }

    /// Finds the unindexed agreements of the supplier on the same fleets, newest first. Returns false if some may be missing.
    fn add_suppliers(&mut self) -> Result<bool> {
        let engine = self.registry.engine;
        let offer = self.offer;
        let names = Vec::from_iter(devices(offer));
        if names.is_empty() || self.unindexed.is_empty() {
            return Ok(true);
        }
        let head = Head::new(engine)?;
        let deadline = part_of_call(engine, 4);
        let is_shipment = templates::by_code_hash(offer.termsHash).is_some_and(|it| it.name == "cold-chain");
        let mut room = if is_shipment { SHIPMENTS_SEARCHED_MAX } else { usize::MAX };
        has_finished(visit_involving(engine, &names, usize::MAX, deadline, &mut |mut ids| {
            let newest = take_newest(&mut ids, &mut room);
            self.add_unindexed(&head, newest, deadline)?;
            if ids.is_empty() { Ok(()) } else { Err(AgreementError::Timeout) }
        }))
    }

    fn add_unindexed(&mut self, head: &Head<'_>, mut ids: Vec<u64>, deadline: Deadline) -> Result<()> {
        ids.retain(|id| self.unindexed.contains(id));
        self.add_all(head, ids, deadline)
    }

    /// Keeps those of some agreements that share a party and some time with the offer, and that their customer has signed.
    fn add_all(&mut self, head: &Head<'_>, ids: Vec<u64>, deadline: Deadline) -> Result<()> {
        let engine = self.registry.engine;
        let offer = self.offer;
        for id in ids {
            deadline.check()?;
            if !self.seen.insert(id) {
                continue;
            }
            let mut other = match Agreement::without_history(head, id) {
                // The search of the logs can find an offer in a block after `head`.
                Err(AgreementError::Unknown { .. }) => continue,
                other => other?,
            };
            // Any stranger can make the supplier an offer for the same meter, which means nothing until it is accepted.
            let is_suppliers = other.offer.supplier == offer.supplier && other.state.supplierPeriods > 0;
            let is_related = other.offer.customer == offer.customer || is_suppliers;
            let is_signed = other.state.customerPeriods > 0 && other.status() != AgreementStatus::Declined;
            // An escrow also ends with the last period that is funded in time.
            let is_open = other.state.phase == Phase::Offered || other.is_running();
            let periods = if is_open { other.state.maxPeriods } else { other.state.periods };
            let mut end = other.offer.boundary(periods);
            let start = offer.boundary(0).max(other.offer.boundary(0));
            if other.offer.customer == offer.customer && other.state.phase == Phase::Active {
                self.add_signed_amendments(&other, end)?;
            }
            if !is_related || !is_signed || end <= start {
                continue;
            }

            if other.state.phase == Phase::Ended {
                // After an early arrival, the truck is free for its next load.
                other = other.with_history(head, deadline)?;
                let decided = other.record(periods.saturating_sub(1))?.decided.as_ref().map(|it| it.block);
                end = decided.map(|block| other.time_of(engine, block)).transpose()?.map_or(end, |time| time.min(end));
            }
            let annex = other.annex_by(engine, self.registry.has_private_role, deadline).ok();
            self.keep(Concurrent { id, offer: other.offer, is_pending: false, annex, end })?;
        }
        Ok(())
    }

    /// Keeps the pending amendments with which the customer has consented to more time or other items, in an agreement
    /// that now ends at `end`. The supplier can still accept one after the customer has signed a new offer.
    fn add_signed_amendments(&mut self, other: &Agreement, end: u64) -> Result<()> {
        let engine = self.registry.engine;
        for pending in other.pending.iter().filter(|it| !it.has_expired(other.now()) && it.applies_to(other)) {
            let offer = pending.offer.clone();
            let new_end = if offer.end() == other.offer.end() { end } else { offer.end() };
            if new_end <= end && offer.annexRoot == other.offer.annexRoot {
                continue;
            }
            let awaited = if_known(other.awaited_by(engine, &offer))?.unwrap_or_default();
            if !awaited.contains(&offer.customer) {
                let annex = other.annex_of(engine, pending.hash, self.registry.has_private_role).ok();
                self.keep(Concurrent { id: other.id, offer, is_pending: true, annex, end: new_end })?;
            }
        }
        Ok(())
    }

    fn keep(&mut self, concurrent: Concurrent) -> Result<()> {
        self.bytes += concurrent.annex.as_ref().map_or(0, |it| it.items.abi_encoded_size());
        if self.bytes > CONCURRENT_BYTES_MAX {
            return Err(AgreementError::Timeout);
        }
        self.found.push(concurrent);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_search_for_a_shipment_reads_only_the_newest_64_agreements() {
        for (count, left) in [(4, vec![]), (5, vec![1])] {
            let mut room = SHIPMENTS_SEARCHED_MAX;
            assert_eq!(take_newest(&mut Vec::from_iter(101..=160), &mut room).len(), 60);
            let mut earlier = Vec::from_iter(1..=count);
            assert_eq!(take_newest(&mut earlier, &mut room).len(), 4);
            assert_eq!(earlier, left);
        }
    }

    #[test]
    fn a_finding_of_the_node_needs_its_override() {
        for (code, is_approved) in [("past-start", false), ("short-retention", true)] {
            let mut review = AgreementReview { is_approved: true, ..AgreementReview::default() };
            add_finding(&mut review, "short-retention", String::new(), &[code.into()]);
            assert_eq!((review.is_approved, review.findings.len()), (is_approved, 1));
        }
    }
}
