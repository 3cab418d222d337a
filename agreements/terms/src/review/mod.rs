//! Reviews an offer for one account. `docs/reference/review.md` lists the findings.
//!
//! The review assumes that the other party has written every byte of the offer, its mappings and its description. It
//! reads the offer as nodes will execute it, and never the file from which it came. An offer that could pay the other
//! party more than the shown tolerance and forgiven gaps beyond the shown terms has a finding that needs an override.
//!
//! An amendment is reviewed like an offer, as far as it changes anything. A finding that the version in force has too
//! is only a note, unless the amendment makes it worse.
mod amendment;
mod assumptions;
mod changes;
mod claims;
mod coverage;
mod disclosure;
mod exchanges;
mod facts;
mod findings;
mod intervals;
mod items;
mod losses;
mod meters;
mod payments;
mod procedure;
mod sources;
mod summary;
#[cfg(test)]
pub(crate) mod tests;
mod topics;
mod trips;

pub use claims::claims;
pub use facts::{chart_limits, known_texts, sections};
pub use payments::{identities, paid_sources};
pub use topics::topics;

use crate::{
    money::Currency,
    offer::{
        Chain, Description, OfferError,
        gaps::Custody,
        rehearsal::variants::{VARIANTS_MAX, has_same_terms},
    },
    parameters::Schema,
    say,
    view::visible,
};
use alloy_primitives::{Address, B256};
use findings::{Findings, Risk};
use jiff::tz::TimeZone;
use pervade_billing::Terms;
use pervade_contracts::agreements::{Annex, Item, Offer};
use pervade_rpc_types::{AgreementReview, FindingSeverity, Sentence, sentence};
use std::{collections::BTreeSet, sync::Arc};
use summary::Figures;

/// An offer that the contract accepts, with an annex that has passed `Annex::check`, and the circumstances.
#[derive(Clone, Copy)]
pub struct Proposal<'a> {
    /// The first offer or the amendment.
    pub offer: &'a Offer,
    /// The items.
    pub annex: &'a Annex,
    /// The Unix second at which the agreement would end, which is before the offer's end if a notice stays valid.
    pub end: u64,
    /// The version that an amendment replaces.
    pub replaced: Option<Replaced<'a>>,
    /// Whether the referee would sign in place of the party for which the review is made.
    pub is_stand_in: bool,
    /// The code with the offer's hash.
    pub terms: &'a Terms,
    /// The currency.
    pub currency: &'a Currency,
    /// The Unix second at which the offer was made.
    pub offered_at: u64,
    /// The base fee in wei.
    pub base_fee: u128,
    /// The account and the voting power of each validator.
    pub validators: &'a [(Address, u64)],
    /// The other agreements of the customer or the supplier that can bill the same devices.
    pub concurrent: &'a [Concurrent],
    /// Whether the node has found all of the customer's.
    pub is_search_complete: bool,
    /// Whether the node has found all of the supplier's on the same devices.
    pub is_supplier_search_complete: bool,
    /// The seconds that the node allows a call. With more, the review rehearses periods with more readings in full.
    pub call_seconds: u64,
    /// Whether the chain is for development, where devices, loads and companies are invented.
    pub is_development: bool,
}

impl Proposal<'_> {
    /// Returns what each payee gets once. Those in an annex that an amendment keeps belong to an earlier one.
    pub fn lump_sums(&self) -> Vec<i128> {
        if self.keeps_annex() {
            return self.offer.amendment.lumpSums.clone();
        }
        Description::parse(self.annex.details.as_bytes()).lump_sums_of(self.offer)
    }

    fn keeps_annex(&self) -> bool {
        self.replaced.is_some_and(|it| it.offer.annexRoot == self.offer.annexRoot)
    }
}

/// The version of an agreement that is in force.
#[derive(Clone, Copy)]
pub struct Replaced<'a> {
    /// The offer.
    pub offer: &'a Offer,
    /// The items.
    pub annex: &'a Annex,
    /// The Unix second at which the agreement ends, by its offer or by a notice.
    pub end: u64,
    /// The number of decided periods.
    pub decided: u16,
    /// The Unix second up to which all items are billed.
    pub billed_until: u64,
}

impl Replaced<'_> {
    /// Returns the start of the first period that an amendment can still change.
    fn undecided_start(&self) -> u64 {
        self.offer.boundary(self.decided)
    }
}

/// Another agreement that its customer has signed.
#[derive(Debug, Clone)]
pub struct Concurrent {
    /// The ID.
    pub id: u64,
    /// The offer in force, or a pending amendment that the customer has signed.
    pub offer: Arc<Offer>,
    /// Whether the offer is such an amendment, which can come into force without the customer.
    pub is_pending: bool,
    /// The items, if the client may read them.
    pub annex: Option<Arc<Annex>>,
    /// The Unix second at which it ends, by its offer, a notice or a delivery.
    pub end: u64,
}

/// One review in progress.
struct Review<'a> {
    chain: &'a dyn Chain,
    proposal: Proposal<'a>,
    zone: &'a TimeZone,
    custody: Custody<'a>,
    /// The members of the payees, who are on the supplier's side.
    paid_members: BTreeSet<Option<String>>,
    findings: Findings,
    /// The Unix second from which parameters matter. Earlier ones neither cause a finding nor excuse one.
    undecided_start: u64,
    /// Whether anyone sees more of the review than its findings.
    is_shown: bool,
    figures: Option<Figures>,
    /// Whether some items have more different terms than a review runs.
    has_skipped_items: bool,
    result: AgreementReview,
}

/// The indexes of the items that a review checks: all of a first offer, and those that an amendment affects.
struct Scope {
    /// The items whose terms are run.
    terms: Vec<usize>,
    /// The items whose sources are checked.
    sources: Vec<usize>,
}

impl Scope {
    fn of(proposal: Proposal<'_>) -> Self {
        let Proposal { offer, annex, replaced, .. } = proposal;
        let all = || Vec::from_iter(0..annex.items.len());
        let Some(replaced) = replaced else { return Self { terms: all(), sources: all() } };
        let old = replaced.offer;
        let changed = |is_same: &dyn Fn(&Item, &Item) -> bool| {
            let is_kept =
                |index: usize| replaced.annex.items.get(index).is_some_and(|it| is_same(it, &annex.items[index]));
            Vec::from_iter((0..annex.items.len()).filter(|index| !is_kept(*index)))
        };

        let has_same_bearer = old.money.gapBearer == offer.money.gapBearer;
        let has_same_times =
            old.timing.boundaries == offer.timing.boundaries && old.timing.marginSeconds == offer.timing.marginSeconds;
        let has_same_people = old.referee == offer.referee && old.payees == offer.payees;
        Self {
            terms: if has_same_bearer && has_same_times { changed(&has_same_terms) } else { all() },
            sources: if has_same_bearer && has_same_people { changed(&|a, b| a == b) } else { all() },
        }
    }
}

/// A party, with the account that would lose if it cheated.
struct Side {
    role: &'static str,
    account: Address,
    other: Risk,
}

impl<'a> Review<'a> {
    fn new(
        chain: &'a dyn Chain,
        proposal: Proposal<'a>,
        zone: &'a TimeZone,
        account: Address,
    ) -> Result<Self, OfferError> {
        let offer = proposal.offer;
        Ok(Self {
            chain,
            proposal,
            zone,
            custody: Custody::of(chain, offer)?,
            paid_members: offer.payees.iter().map(|it| chain.member(*it)).collect::<Result<_, _>>()?,
            findings: Findings::new(offer, account),
            undecided_start: proposal.replaced.map_or(0, |it| it.undecided_start()),
            is_shown: true,
            figures: None,
            has_skipped_items: false,
            result: AgreementReview::default(),
        })
    }

    /// Makes the checks that first offers and amendments share.
    fn check(&mut self, scope: &Scope, description: &Description) -> Result<(), OfferError> {
        procedure::check(self)?;
        let schema = Schema::of_code(self.proposal.offer.termsHash, description.terms.as_ref());
        let checked = schema.and_then(|schema| {
            items::check(self, &schema, &scope.terms)?;
            // The version in force has none of the devices that an amendment brings in, so it excuses nothing here.
            if self.is_shown { intervals::check(self, &schema, &scope.sources) } else { Ok(()) }
        });
        match checked {
            Err(OfferError::Invalid { field, reason }) => {
                self.findings.add("invalid-terms", Risk::Fatal, say::fault(&field, &reason))
            }
            other => other?,
        }
        sources::check(self, &scope.sources)?;
        coverage::check(self);
        disclosure::check(self, description);
        payments::check(self)
    }

    /// Objects to something that anyone could have made, unless the account has said that it trusts it.
    fn require_trust(
        &mut self,
        code: &'static str,
        risk: Risk,
        subject: B256,
        shown: &str,
        doubt: &Sentence,
    ) -> Result<(), OfferError> {
        if !self.chain.trusts(self.findings.account, subject)? {
            self.findings.add_doubt(code, risk, shown, doubt);
        }
        Ok(())
    }

    /// Returns a risk that only real devices, loads and companies run. On a development chain, its finding is a note.
    const fn in_production(&self, risk: Risk) -> Risk {
        if self.proposal.is_development { Risk::Nobody } else { risk }
    }

    /// Returns the item that an amendment replaces with the one at an index.
    fn replaced_item(&self, index: usize) -> Option<&'a Item> {
        self.proposal.replaced?.annex.items.get(index)
    }

    /// Returns whether an amendment adds the item at an index, or replaces one that `differs` from it.
    fn alters(&self, index: usize, differs: impl FnOnce(&Item) -> bool) -> bool {
        self.proposal.replaced.is_some() && self.replaced_item(index).is_none_or(differs)
    }

    /// Objects to a trusted account that is not its member's admin. A stolen gateway key has the member's name too.
    fn require_admin(&mut self, code: &'static str, office: &Sentence, account: Address) -> Result<(), OfferError> {
        let is_party = self.sides().iter().any(|side| side.account == account);
        let Some(member) = self.chain.member(account)?.filter(|_| !is_party) else { return Ok(()) };
        if self.chain.account(&member)? != Some(account) {
            let message = sentence!(
                "The {} is {}, which is not the admin of {} and could be the key of a gateway. Use the admin's \
                 account, or ask {} who holds this key.",
                office,
                account,
                say::text(&member),
                say::text(&member)
            );
            self.findings.add(code, self.acceptor(), message);
        }
        Ok(())
    }

    fn sides(&self) -> [Side; 2] {
        let Offer { supplier, customer, .. } = *self.proposal.offer;
        let side = |role, account, other| Side { role, account, other: Risk::Account(other) };
        [side("supplier", supplier, customer), side("customer", customer, supplier)]
    }

    /// Returns the risk of the party that has not written the offer.
    fn acceptor(&self) -> Risk {
        let Offer { proposer, supplier, customer, .. } = *self.proposal.offer;
        Risk::Account(if proposer == supplier { customer } else { supplier })
    }

    /// Returns whether a party may control an account. Anyone can create an account that has no member.
    fn may_control(&self, side: &Side, account: Address) -> Result<bool, OfferError> {
        let member = self.chain.member(account)?;
        let is_paid = side.account == self.proposal.offer.supplier && self.paid_members.contains(&member);
        let is_related = is_paid || member.is_none() || member == self.chain.member(side.account)?;
        Ok(is_related && side.other != Risk::Account(account))
    }
}

/// Reviews an offer or an amendment for an account, which accepts the findings whose codes are in `overrides`.
///
/// # Errors
/// Returns an error if the chain cannot be read in time. Faults of the offer are findings.
pub fn review(
    chain: &dyn Chain,
    proposal: Proposal<'_>,
    account: Address,
    overrides: &[String],
) -> Result<AgreementReview, OfferError> {
    let Proposal { offer, annex, currency, .. } = proposal;
    let description = Description::parse(annex.details.as_bytes());
    let schema = Schema::of_code(offer.termsHash, description.terms.as_ref()).ok();
    let result = AgreementReview {
        title: description.title.clone().or(schema.as_ref().map(|it| it.title().into())).unwrap_or_default(),
        offer_hash: offer.offer_hash(),
        currency: currency.code.clone(),
        sections: sections(chain, offer, Some(annex), currency)?,
        tolerance: currency.format(facts::tolerance(annex)),
        ..AgreementReview::default()
    };
    let zone = description.zone();
    let scope = Scope::of(proposal);
    let mut review = Review { result, ..Review::new(chain, proposal, &zone, account)? };
    review.check(&scope, &description)?;

    let summary = if let Some(replaced) = proposal.replaced {
        if review.findings.objects() {
            review.findings.excuse(&findings_in_force(chain, proposal, replaced, &scope, account)?);
        }
        amendment::check(&mut review, replaced, schema.as_ref())?;
        exchanges::check(&mut review, replaced)?;
        review.result.changes = changes::list(&mut review, replaced, schema.as_ref())?;
        summary::of_amendment(&review, replaced)?
    } else {
        summary::of_offer(&review)?
    };
    summary.into_iter().for_each(|it| review.result.add_summary(it.escaped(visible)));
    // The items that no one has reviewed are other ones than in the version in force, so that excuses nothing.
    if review.has_skipped_items {
        let message =
            sentence!("The items have more than {} different terms, and the others are not reviewed.", VARIANTS_MAX);
        review.findings.add("partial-review", review.acceptor(), message);
    }

    let findings = review.findings.finish(overrides);
    let is_approved = findings.iter().all(|it| it.is_overridden || it.severity == FindingSeverity::Note);
    Ok(AgreementReview { findings, is_approved, ..review.result })
}

/// Returns what the same review finds in the version in force, if the amendment's proposer had offered that.
fn findings_in_force(
    chain: &dyn Chain,
    proposal: Proposal<'_>,
    replaced: Replaced<'_>,
    scope: &Scope,
    account: Address,
) -> Result<Findings, OfferError> {
    let offer = Offer { proposer: proposal.offer.proposer, ..replaced.offer.clone() };
    let annex = replaced.annex;
    let kept = |all: &[usize]| Vec::from_iter(all.iter().copied().filter(|index| *index < annex.items.len()));
    let scope = Scope { terms: kept(&scope.terms), sources: kept(&scope.sources) };
    let description = Description::parse(annex.details.as_bytes());
    let zone = description.zone();

    let proposal = Proposal { offer: &offer, annex, end: replaced.end, replaced: None, ..proposal };
    let undecided_start = replaced.undecided_start();
    let mut review = Review { is_shown: false, undecided_start, ..Review::new(chain, proposal, &zone, account)? };
    review.check(&scope, &description)?;
    Ok(review.findings)
}
