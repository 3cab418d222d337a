//! The steps on a first offer, and on a pending amendment.
use super::{Actor, action, name_agent, unprepared};
use crate::{
    Pending, amendments::is_open_to_referee, consent::sharing, error::Result, proposals::has_objection,
    registry::Registry,
};
use alloy_primitives::Address;
use pervade_contracts::agreements::{IAgreements, Offer};
use pervade_rpc_types::{ActionKind, AgreementAction, AgreementStatus, Phrase, Sentence, sentence};

pub(super) fn on_offer(actor: &Actor<'_>) -> Result<Vec<AgreementAction>> {
    let agreement = actor.agreement;
    let offer = &*agreement.offer;
    let party = actor.party();
    let mut all = Vec::new();
    if agreement.status() == AgreementStatus::Offered {
        all.extend(signature(actor, offer, &agreement.awaited(actor.engine)?, &"the offer".into())?);
        let label = if party == Some(offer.proposer) { "Withdraw the offer" } else { "Decline the offer" };
        all.extend(party.map(|_| decline(offer, label)));
    } else if party.is_some() {
        all.push(decline(offer, "Cancel the expired offer, and free its deposits"));
    }
    Ok(all.into_iter().map(|step| AgreementAction { offer_hash: Some(agreement.hash), ..step }).collect())
}

pub(super) fn on_amendment(actor: &Actor<'_>, pending: &Pending) -> Result<Vec<AgreementAction>> {
    let agreement = actor.agreement;
    let offer = &*pending.offer;
    let party = actor.party_for(offer);
    let kind = if offer.amendment.isCorrection { "correction" } else { "change" };
    let name = sentence!("the {} that {} has proposed", kind, actor.name(offer.proposer)?);
    let is_open = agreement.takes(offer) && !pending.has_expired(agreement.now()) && pending.applies_to(agreement);

    let mut all = Vec::new();
    if is_open && pending.is_published {
        let Some(awaited) = agreement.still_awaited_by(actor.engine, offer)? else { return Ok(Vec::new()) };
        let absent = actor.other_party(offer.proposer);
        let is_asked = actor.account == offer.referee && awaited.contains(&absent);
        if is_asked && is_open_to_referee(actor.engine, agreement, pending, actor.has_private_role)? {
            let label = sentence!("Review {}, and sign it in place of {}", name, actor.name(absent)?);
            let waits_for = actor.names(awaited.into_iter().filter(|it| ![absent, actor.account].contains(it)))?;
            all.push(AgreementAction { waits_for, ..unprepared(ActionKind::Consent, label) });
        } else if party.is_some() || !(is_asked && pending.referee_can_sign) {
            // Otherwise the contract would count the referee's consent to another role as the absent party's signature.
            all.extend(signature(actor, offer, &awaited, &name)?);
        }
    }
    let label = match party {
        None => None,
        Some(_) if !is_open => Some(sentence!("Clear the lapsed {}, and free what was paid for it", kind)),
        Some(party) if party == offer.proposer => Some(sentence!("Withdraw the proposed {}", kind)),
        Some(party)
            if has_objection(actor.engine, agreement, pending)?
                && agreement.still_awaited_by(actor.engine, offer)?.is_none_or(|it| it.contains(&party)) =>
        {
            None
        }
        Some(_) if is_open_to_referee(actor.engine, agreement, pending, actor.has_private_role)? => {
            Some(sentence!("Object to {}. The referee can still sign it", name))
        }
        Some(_) => Some(sentence!("Decline {}", name)),
    };
    all.extend(label.map(|label| decline(offer, label)));
    Ok(all.into_iter().map(|step| AgreementAction { offer_hash: Some(pending.hash), ..step }).collect())
}

fn decline(offer: &Offer, label: impl Phrase) -> AgreementAction {
    action(ActionKind::Decline, label, &IAgreements::declineCall { offer: offer.clone() })
}

/// Returns the account's signature if an offer needs it, or else the step that puts a fully signed one in force.
fn signature(
    actor: &Actor<'_>,
    offer: &Offer,
    awaited: &[Address],
    name: &Sentence,
) -> Result<Option<AgreementAction>> {
    let party = actor.party_for(offer);
    let signer = party.unwrap_or(actor.account);
    if awaited.is_empty() {
        let label =
            if offer.is_amendment() { sentence!("Put {} in force", name) } else { "Start the agreement".into() };
        let call = IAgreements::proceedCall { offer: offer.clone(), period: 0 };
        return Ok(Some(action(ActionKind::Proceed, label, &call)));
    }
    if !awaited.contains(&signer) {
        return Ok(None);
    }
    let step = match party {
        Some(_) => unprepared(ActionKind::Accept, sentence!("Review and accept {}", name)),
        None => consent(actor, offer, name)?,
    };
    let waits_for = actor.names(awaited.iter().copied().filter(|account| *account != signer))?;
    Ok(Some(AgreementAction { waits_for, ..step }))
}

/// Returns the consent to all of the account's roles. The label names them and what is shared.
fn consent(actor: &Actor<'_>, offer: &Offer, name: &Sentence) -> Result<AgreementAction> {
    let account = actor.account;
    let shared = sharing(&Registry::new(actor.engine, actor.has_private_role), offer, account)?;
    let roles = [
        (account == offer.arbiter).then_some("be the arbiter"),
        (account == offer.referee).then_some("be the referee"),
        shared.is_some().then_some("share private readings with the parties"),
    ];
    let mut label = sentence!("Consent to {}", Sentence::join(roles.into_iter().flatten(), " and to "));
    if offer.is_amendment() {
        label = sentence!("{} until {}, under {}", label, actor.time(offer.end()), name);
    }
    if let Some(shared) = shared {
        label = sentence!("{}. {}", label, shared);
    }
    let agent = if account == offer.arbiter { name_agent(actor.engine, account)? } else { None };
    let mut consent = action(
        ActionKind::Consent,
        label,
        &IAgreements::consentCall { offer: offer.clone(), reviewed: Default::default() },
    );
    consent.transactions.splice(..0, agent);
    Ok(consent)
}
