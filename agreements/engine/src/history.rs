//! Tells an agreement's history from its logs. It has only what every member can see on chain.
use crate::{
    Agreement, Agreements,
    error::Result,
    logs::decode,
    names::{currency_of, named, say_name},
};
use alloy_primitives::{Address, B256, Log};
use pervade_contracts::agreements::{
    Decider,
    IAgreements::{
        ActedFor, Amended, AmendmentProposed, AmendmentSigned, Consented, Decided, Declined, EstimateAccepted,
        NoticeGiven, Offered, PaymentRecorded, PeriodsFunded, PhaseChanged, Settled, SharesProposed, StageStarted,
    },
    Phase, Stage,
};
use pervade_rpc_types::{AgreementStep, NamedAccount, Phrase, Sentence, sentence};
use pervade_terms::{
    money::{Currency, format_percent},
    say,
};
use std::collections::{BTreeMap, BTreeSet, btree_map::Entry};

/// The most steps that are shown. A party can repeat some without limit, so older ones make room, except the offer.
const STEPS_MAX: usize = 1_000;

/// Returns the steps of an agreement, oldest first.
pub(crate) fn history(engine: &Agreements, agreement: &Agreement) -> Result<Vec<AgreementStep>> {
    let mut teller = Teller {
        agreement,
        currency: currency_of(engine, &agreement.offer)?,
        version: 0,
        accepted: BTreeSet::new(),
        proposers: BTreeMap::new(),
    };
    let mut names = BTreeMap::<Address, NamedAccount>::new();
    let mut steps = Vec::new();
    for logs in agreement.logs(engine)?.chunk_by(|log, next| log.transaction == next.transaction) {
        let mut acted_for = None;
        for dated in logs {
            if let Some(acted) = decode::<ActedFor>(&dated.log) {
                acted_for = Some(acted);
                continue;
            }
            let Some(Told { account, has_subject, text }) = teller.tell(&dated.log) else { continue };
            // One ActedFor covers one step. It names the payee or the supplier for which a payment is recorded.
            let acted = acted_for.take();
            let account = acted.as_ref().map(|it| it.party).or(account);
            let account = match account.map(|account| names.entry(account)) {
                Some(Entry::Occupied(known)) => Some(known.get().clone()),
                Some(Entry::Vacant(entry)) => {
                    let name = named(engine, *entry.key())?;
                    Some(entry.insert(name).clone())
                }
                None => None,
            };
            let subject = account.as_ref().map_or_else(|| sentence!("The payee"), say_name);
            let text = if has_subject { sentence!("{} {}", subject, text) } else { text };
            steps.push(AgreementStep {
                time: dated.time,
                text: text.to_string(),
                text_parts: text,
                account,
                by: acted.map(|it| it.colleague),
                transaction: Some(dated.transaction),
            });
        }
    }
    Ok(shortened(steps))
}

/// Replaces the steps after the first one with a note, as far as there are too many.
fn shortened(mut steps: Vec<AgreementStep>) -> Vec<AgreementStep> {
    if steps.len() > STEPS_MAX {
        let count = steps.len() - STEPS_MAX + 1;
        let text = sentence!("{} steps are not shown. The contract's logs have all of them.", say::count(count));
        let note =
            AgreementStep { time: steps[1].time, text: text.to_string(), text_parts: text, ..AgreementStep::default() };
        steps.splice(1..=count, [note]);
    }
    steps
}

/// A sentence about one log.
struct Told {
    account: Option<Address>,
    /// Whether the text follows the name of an account.
    has_subject: bool,
    text: Sentence,
}

impl Told {
    fn step(account: Address, predicate: impl Phrase) -> Self {
        Self { account: Some(account), has_subject: true, text: sentence!("{}.", predicate) }
    }

    fn result(text: impl Phrase) -> Self {
        Self { account: None, has_subject: false, text: sentence!("{}.", text) }
    }
}

/// What the earlier logs have shown.
struct Teller<'a> {
    agreement: &'a Agreement,
    currency: Currency,
    version: u16,
    /// The parties that have made or accepted the first offer.
    accepted: BTreeSet<Address>,
    /// The proposers of the first offer and of the amendments, by the offer's hash.
    proposers: BTreeMap<B256, Address>,
}

impl Teller<'_> {
    fn tell(&mut self, log: &Log) -> Option<Told> {
        self.offer(log).or_else(|| self.amendment(log)).or_else(|| self.period(log))
    }

    fn offer(&mut self, log: &Log) -> Option<Told> {
        let first = &self.agreement.versions.first()?.offer;
        if decode::<Offered>(log).is_some() {
            self.proposers.insert(self.agreement.hash, first.proposer);
            return Some(Told::step(first.proposer, "made the offer"));
        }
        if let Some(PeriodsFunded { party, periods, .. }) = decode(log) {
            if !self.accepted.insert(party) {
                return Some(Told::step(party, sentence!("funded the agreement through period {}", periods)));
            }
            return (party != first.proposer).then(|| Told::step(party, "accepted the offer"));
        }
        if let Some(Consented { account, .. }) = decode(log) {
            return Some(Told::step(account, "consented to the offer"));
        }
        if let Some(NoticeGiven { party, periods, .. }) = decode(log) {
            return Some(Told::step(party, sentence!("gave notice, so the agreement ends with period {}", periods)));
        }
        match decode::<PhaseChanged>(log)?.phase {
            Phase::Active => Some(Told::result("The agreement came into force")),
            Phase::Ended => Some(Told::result("The agreement ended")),
            _ => None,
        }
    }

    fn amendment(&mut self, log: &Log) -> Option<Told> {
        if let Some(AmendmentProposed { offerHash: hash, offer, .. }) = decode(log) {
            self.proposers.insert(hash, offer.proposer);
            let predicate = match offer.amendment.isCorrection {
                true => sentence!("proposed a correction of period {}", u32::from(offer.amendment.period) + 1),
                false => "proposed an amendment".into(),
            };
            return Some(Told::step(offer.proposer, predicate));
        }
        if let Some(AmendmentSigned { account, .. }) = decode(log) {
            return Some(Told::step(account, "signed an amendment"));
        }
        if let Some(Amended { version, .. }) = decode(log) {
            self.version = version;
            return Some(Told::result(sentence!("Amendment {} came into force", version)));
        }
        let Declined { offerHash: hash, account, .. } = decode(log)?;
        let offer = &self.agreement.offer;
        let verb = match self.proposers.get(&hash) {
            Some(proposer) if *proposer == account => "withdrew",
            _ if [offer.supplier, offer.customer].contains(&account) => "declined",
            _ => "cleared",
        };
        let object = if hash == self.agreement.hash { "the offer" } else { "an amendment" };
        Some(Told::step(account, sentence!("{} {}", verb, object)))
    }

    fn period(&self, log: &Log) -> Option<Told> {
        let number = |period: u16| u32::from(period) + 1;
        if let Some(StageStarted { period, stage: Stage::Disputed, .. }) = decode(log) {
            return Some(Told::result(sentence!("Period {} went to the arbiter", number(period))));
        }
        if let Some(Decided { period, statement, .. }) = decode(log) {
            let held = statement.amounts.iter().map(|it| 0_i128.saturating_add_unsigned(it.held));
            let held = held.reduce(i128::saturating_add).map_or_else(|| "an amount".into(), |it| self.currency.say(it));
            let text = sentence!("Period {} was billed, and {} was held for missing readings", number(period), held);
            return statement.isHeld.then(|| Told::result(text));
        }
        if let Some(SharesProposed { period, party, shares, .. }) = decode(log) {
            let number = number(period);
            return Some(Told::step(
                party,
                match shares[..] {
                    [] => sentence!("withdrew its proposal for the held amount of period {}", number),
                    [share] => {
                        sentence!(
                            "proposed that {} of the held amount of period {} be paid",
                            say::percent(&format_percent(share)),
                            number
                        )
                    }
                    _ => sentence!("proposed shares of the held amount of period {}", number),
                },
            ));
        }
        if let Some(EstimateAccepted { period, party, .. }) = decode(log) {
            return Some(Told::step(party, sentence!("accepted the estimate for period {}", number(period))));
        }
        if let Some(settled) = decode(log) {
            return Some(self.settlement(settled));
        }
        let PaymentRecorded { period, version, isRefund: is_refund, note, .. } = decode(log)?;
        let bill =
            if version == 0 { sentence!("period {}", number(period)) } else { sentence!("amendment {}", version) };
        let note = (!note.is_empty()).then(|| sentence!(", with the note \"{}\"", say::text(&note)));
        let offer = &self.agreement.offer;
        if is_refund {
            return Some(Told::step(offer.customer, sentence!("recorded the refund of {}{}", bill, note)));
        }
        // The log does not say whether the payee or the supplier has recorded it.
        let told = Told::step(offer.supplier, sentence!("recorded the payment of {}{}", bill, note));
        Some(Told { account: told.account.filter(|_| offer.payees == [offer.supplier]), ..told })
    }

    fn settlement(&self, settled: Settled) -> Told {
        let amount = settled.amounts.into_iter().reduce(i128::saturating_add);
        let amount = amount.map(|amount| sentence!(" at {}", self.currency.say(amount))).unwrap_or_default();
        let period = u32::from(settled.period) + 1;
        let offer =
            self.agreement.versions.get(usize::from(self.version)).map_or(&self.agreement.offer, |it| &it.offer);
        let cause = match settled.decider {
            Decider::Referee => {
                return Told::step(offer.referee, sentence!("settled period {}{} as the referee", period, amount));
            }
            Decider::Arbiter => "as the arbiter decided",
            Decider::Timeout => "because no one decided on the held amount in time",
            Decider::Estimate => "which is the estimate",
            _ => "as both parties stated",
        };
        Told::result(sentence!("Period {} was settled{}, {}", period, amount, cause))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_history_keeps_its_start_and_says_what_it_leaves_out() {
        let steps = |count: usize| (0..count as u64).map(|time| AgreementStep { time, ..Default::default() }).collect();
        assert_eq!(shortened(steps(STEPS_MAX)), steps(STEPS_MAX));
        let cut = shortened(steps(STEPS_MAX + 1));
        assert_eq!((cut.len(), cut[0].time, cut[2].time), (STEPS_MAX, 0, 3));
        assert!(cut[1].text.starts_with("2 steps"));
    }
}
