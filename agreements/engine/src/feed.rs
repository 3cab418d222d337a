//! Turns the contract's logs into events for sinks. They contain only what every member can see on chain.
use crate::{
    Agreement, Agreements,
    details::{devices, if_known},
    error::{Deadline, Result},
    logs::decode,
    names::currency_of,
    record::{Head, Journal},
};
use alloy_primitives::{B256, Log};
use alloy_sol_types::SolEvent;
use pervade_contracts::agreements::{
    IAgreements::{Amended, AmendmentProposed, Decided, Offered, PaymentRecorded, PhaseChanged, Settled, StageStarted},
    Offer, Phase, Stage, Statement,
};
use pervade_history::{HistoryError, events::AgreementFeed};
use pervade_rpc_types::{AgreementEvent, EventFilter};

/// The logs that can become events.
const FEED_SIGNATURES: [B256; 8] = [
    Offered::SIGNATURE_HASH,
    PhaseChanged::SIGNATURE_HASH,
    StageStarted::SIGNATURE_HASH,
    AmendmentProposed::SIGNATURE_HASH,
    Amended::SIGNATURE_HASH,
    Decided::SIGNATURE_HASH,
    Settled::SIGNATURE_HASH,
    PaymentRecorded::SIGNATURE_HASH,
];

/// What a log says without its offer.
#[derive(Default)]
struct Step {
    id: u64,
    kind: &'static str,
    period: Option<u16>,
    /// The amendment that has come into force.
    version: Option<u16>,
    deadline: Option<u64>,
    /// The last second in which a proposal can be signed.
    expiry: Option<u64>,
    due: Option<i128>,
    held: Option<i128>,
}

impl Step {
    fn new(id: u64, kind: &'static str, period: Option<u16>) -> Self {
        Self { id, kind, period, ..Self::default() }
    }

    fn of_amendment(id: u64, kind: &'static str, offer: &Offer) -> Self {
        let amendment = &offer.amendment;
        let due = amendment.lumpSums.iter().copied().reduce(i128::saturating_add);
        Self { due, ..Self::new(id, kind, amendment.isCorrection.then_some(amendment.period)) }
    }

    fn with(self, statement: &Statement) -> Self {
        let due = statement.amounts.iter().map(|it| it.due).fold(0, i128::saturating_add);
        let held = statement.amounts.iter().map(|it| it.held).fold(0, i128::saturating_add_unsigned);
        Self { due: Some(due), held: Some(held), ..self }
    }

    fn of(log: &Log) -> Option<Self> {
        if let Some(PhaseChanged { id, phase }) = decode(log) {
            let kinds = [(Phase::Active, "started"), (Phase::Ended, "ended"), (Phase::Canceled, "canceled")];
            return Some(Self::new(id, kinds.into_iter().find(|(of, _)| *of == phase)?.1, None));
        }
        if let Some(StageStarted { id, period, stage, earliestEnd: end }) = decode(log) {
            let kinds = [(Stage::Open, "waiting"), (Stage::Closed, "closed"), (Stage::Disputed, "disputed")];
            let kind = kinds.into_iter().find(|(of, _)| *of == stage)?.1;
            return Some(Self { deadline: Some(end), ..Self::new(id, kind, Some(period)) });
        }
        if let Some(AmendmentProposed { id, offer, .. }) = decode(log) {
            return Some(Self { expiry: Some(offer.timing.expiry), ..Self::of_amendment(id, "proposed", &offer) });
        }
        if let Some(Amended { id, version, .. }) = decode(log) {
            return Some(Self { version: Some(version), ..Self::new(id, "amended", None) });
        }
        if let Some(Decided { id, period, statement, .. }) = decode(log) {
            return statement.isHeld.then(|| Self::new(id, "held", Some(period)).with(&statement));
        }
        if let Some(Settled { id, period, amounts, .. }) = decode(log) {
            let due = amounts.into_iter().reduce(i128::saturating_add);
            return Some(Self { due, ..Self::new(id, "settled", Some(period)) });
        }
        if let Some(PaymentRecorded { id, period, version, .. }) = decode(log) {
            return Some(Self::new(id, "noted", (version == 0).then_some(period)));
        }
        decode::<Offered>(log).map(|it| Self::new(it.id, "offered", None))
    }
}

/// Returns the amount that a note is about. Only its sign reaches the feed, and the creditor's note shows that anyway.
fn amount_of(engine: &Agreements, note: &PaymentRecorded) -> Result<Option<i128>> {
    let agreement = Agreement::load_by(engine, note.id, Deadline(None))?;
    let amounts = match note.version {
        0 => agreement.final_amounts(engine, note.period, true)?.unwrap_or_default(),
        version => agreement.lump_sums(engine, version, true)?,
    };
    Ok(amounts.get(usize::from(note.payee)).copied())
}

/// Returns the event for a log, if there is one and the filter selects a thing or fleet of its agreement.
fn feed_event(engine: &Agreements, log: &Log, filter: &EventFilter) -> Result<Option<AgreementEvent>> {
    let Some(mut step) = Step::of(log) else { return Ok(None) };
    if let Some(note) = decode::<PaymentRecorded>(log) {
        match if_known(amount_of(engine, &note))?.flatten() {
            // A debtor's word on its own debt is no payment.
            Some(amount) if note.isRefund != (amount < 0) => return Ok(None),
            Some(_) => step.kind = if note.isRefund { "refunded" } else { "paid" },
            None => {}
        }
    }
    let head = Head::new(engine)?;
    if let Some(version) = step.version
        && let Some(offer) = if_known(Journal::offer_at(&head, step.id, Some(version)))?
    {
        step = Step::of_amendment(step.id, if offer.amendment.isCorrection { "corrected" } else { "amended" }, &offer);
    }

    let Step { id, kind, period, deadline, expiry, due, held, .. } = step;
    let period = period.map(u32::from);
    let event = AgreementEvent {
        agreement: id,
        kind: kind.into(),
        period,
        deadline: deadline.or(expiry),
        ..Default::default()
    };
    // The node may have pruned the offer, which must not stop the feed.
    let Some(offer) = if_known(Journal::offer_at(&head, id, None))? else { return Ok(Some(event)) };
    let named = devices(&offer);
    if [&filter.source, &filter.fleet].iter().any(|any| !any.is_empty() && !any.iter().any(|it| named.contains(it))) {
        return Ok(None);
    }
    let currency = currency_of(engine, &offer)?;
    let range = offer.money.maxCharge.saturating_add(offer.money.maxCredit);
    // While a deadline runs, no amount in the offer's range is certain.
    let at_risk = held.or(deadline.map(|_| 0_i128.saturating_add_unsigned(range)));
    let [due, at_risk] = [due, at_risk].map(|it| it.filter(|_| !offer.isConfidential).map(|it| currency.format(it)));
    let supplier = Some(offer.supplier);
    let customer = Some(offer.customer);
    Ok(Some(AgreementEvent { supplier, customer, currency: Some(currency.code), due, at_risk, ..event }))
}

impl AgreementFeed for Agreements {
    fn signatures(&self) -> &[B256] {
        &FEED_SIGNATURES
    }

    fn event(&self, log: &Log, filter: &EventFilter) -> Result<Option<AgreementEvent>, HistoryError> {
        Ok(feed_event(self, log, filter)?)
    }
}
