//! Finds the bills that have decided a period: in memory, in the node's store, or by computing them again.
use crate::{
    Agreement, AgreementRecord, Agreements, SharedRecord,
    erasure::ErasedLeaves,
    error::{AgreementError, Result},
    evaluator::{Billed, Evaluator},
    logs::Lookup,
    record::{Annexes, KnownAnnex, terms},
};
use alloy_primitives::{B256, keccak256};
use pervade_billing::{Carry, Evidence, ItemBill, Period, PeriodBills, basis::Basis};
use pervade_contracts::agreements::Offer;
use std::{collections::BTreeSet, sync::Arc};

/// Returns the bills that have decided a period.
pub(crate) fn bills(
    engine: &Agreements,
    agreement: &Agreement,
    period: u16,
    has_private_role: bool,
) -> Result<Arc<PeriodBills>> {
    let annex = agreement.annex_for(engine, period, has_private_role)?;
    let terms = terms(engine, agreement)?;
    History { agreement, evaluator: Evaluator::of(engine, agreement, period, &annex, &terms)? }.bills(period)
}

/// The periods of an agreement, each of which takes its carries from the previous one.
///
/// The evaluator must have the version of the period that a method is called with. Only [`Self::bills`] takes any.
pub(crate) struct History<'a> {
    pub(crate) agreement: &'a Agreement,
    pub(crate) evaluator: Evaluator<'a>,
}

impl History<'_> {
    pub(crate) fn bills(&self, period: u16) -> Result<Arc<PeriodBills>> {
        let agreement = self.agreement;
        let engine = self.evaluator.engine;
        let root = agreement.bills_root(period)?;
        let key = keccak256([agreement.hash, root].concat());
        let cache = &engine.cache.bills;
        if let Some(known) = cache.lock().get(&key).cloned() {
            return Ok(known);
        }

        let version = agreement.version_of(period);
        let known = Annexes { engine, agreement, deadline: self.evaluator.deadline }.known(version.hash)?;
        let own = History {
            agreement,
            evaluator: Evaluator { offer: &version.offer, annex: &known.annex, ..self.evaluator },
        };
        let stored = agreement.stored(engine, AgreementRecord::Bills(root))?;
        let bills = match stored.as_ref().and_then(|bytes| read_bills(bytes, &version.offer, &known, root)) {
            Some((bills, _)) => bills,
            None => {
                let damage =
                    stored.map(|_| engine.report_damage(agreement.id, agreement.hash, AgreementRecord::Bills(root)));
                match (own.recompute(period, root), damage) {
                    (Ok(Some(bills)), _) => bills,
                    (_, Some(problem)) => {
                        return Err(AgreementError::Damaged { record: SharedRecord::Bills(root), problem });
                    }
                    (Err(error @ (AgreementError::Timeout | AgreementError::History(_))), None) => return Err(error),
                    // These bills are enough, whatever an earlier period lacks.
                    (Ok(None) | Err(_), None) => return Err(AgreementError::NoBills { period, root }),
                }
            }
        };
        let bytes = bills.to_bytes().len() + bills.items.len() * size_of::<ItemBill>();
        let bills = Arc::new(bills);
        cache.lock().insert(key, bills.clone(), bytes);
        Ok(bills)
    }

    fn recompute(&self, period: u16, root: B256) -> Result<Option<PeriodBills>> {
        let carries = self.carries(period)?;
        self.reproduce(period, |evaluator, times| {
            let keep = |index: usize, it: Billed| it.evidence.item_bill(evaluator.annex.items[index].payee.into());
            let bills = PeriodBills { end: times.end, items: evaluator.items(times, &carries, keep)? };
            Ok((bills.root() == root).then_some(bills))
        })
    }

    /// Returns each item's carry at the start of a period. The previous period must be decided.
    pub(crate) fn carries(&self, period: u16) -> Result<Vec<Carry>> {
        let mut carries = match period.checked_sub(1) {
            None => Vec::new(),
            Some(previous) => Vec::from_iter(self.bills(previous)?.items.iter().map(|item| item.next.clone())),
        };
        // An amendment can have appended items since.
        carries.resize(self.evaluator.annex.items.len(), Carry::default());
        Ok(carries)
    }

    /// Calls `attempt` with each basis that the deciding statement may have, until it returns a value.
    pub(crate) fn reproduce<T>(
        &self,
        period: u16,
        attempt: impl Fn(&Evaluator<'_>, Period) -> Result<Option<T>>,
    ) -> Result<Option<T>> {
        let record = self.agreement.record(period)?;
        let times = self.agreement.period(period);
        let Some(decided) = &record.decided else { return Ok(None) };
        // Each false basis costs an evaluation, so a party gets only one.
        let latest =
            |party| record.stated.iter().rfind(|it| it.account == party && it.statement == decided.event.statement);
        let parties = [self.agreement.offer.supplier, self.agreement.offer.customer];
        let equal = parties.into_iter().filter_map(latest).map(|it| &it.basis);
        let claimed = equal.chain(&record.ruling_basis).filter_map(|bytes| Basis::from_bytes(bytes));
        let claimed = BTreeSet::from_iter(claimed.filter(|basis| basis.block <= decided.block));
        let block = self.agreement.readings_block(period)?.min(decided.block);
        let plain = Basis { block, is_last: times.is_last, omitted: Vec::new() };
        for lookup in [Lookup::Indexed, Lookup::Verified] {
            for basis in claimed.iter().chain((!claimed.contains(&plain)).then_some(&plain)) {
                let evaluator = Evaluator { lookup, ..self.evaluator.on(basis) };
                match attempt(&evaluator, Period { is_last: basis.is_last, ..times }) {
                    Ok(None) | Err(AgreementError::NoBatches { .. } | AgreementError::NoHistory { .. }) => {}
                    found => return found,
                }
            }
        }
        Ok(None)
    }

    /// Returns a decided bill with its readings, unless the node no longer has them. The item must exist.
    pub(crate) fn decided(&self, period: u16, item: usize) -> Result<Option<Billed>> {
        let leaf = self.bills(period)?.items[item].leaf;
        let found = match self.carries(period) {
            Ok(carries) => self.reproduce(period, |evaluator, times| {
                let billed = evaluator.item(item, times, carries[item].clone())?;
                Ok((billed.evidence.leaf() == leaf).then_some(billed))
            })?,
            Err(AgreementError::NoBills { .. } | AgreementError::NoAnnex { .. } | AgreementError::Damaged { .. }) => {
                None
            }
            Err(error) => return Err(error),
        };
        if found.is_some() {
            return Ok(found);
        }
        let record = AgreementRecord::Inputs(self.agreement.bills_root(period)?);
        let stored = self.agreement.stored(self.evaluator.engine, record)?.unwrap_or_default();
        let line = stored.split(|byte| *byte == b'\n').nth(item).unwrap_or_default();
        Ok(serde_json::from_slice::<Evidence>(line).ok().filter(|it| it.leaf() == leaf).map(Billed::from))
    }

    /// Bills an item for an undecided period, as if the earlier periods were decided with today's readings.
    pub(crate) fn preview(&self, period: u16, times: Period, item: usize) -> Result<Billed> {
        let first = self.agreement.state.decided.min(period);
        let mut carry = self.carries(first)?.swap_remove(item);
        let bill = |period: u16, times: Period, carry: Carry| -> Result<Billed> {
            Evaluator { block: self.agreement.readings_block(period)?, ..self.evaluator }.item(item, times, carry)
        };
        for earlier in first..period {
            carry = bill(earlier, Period { is_last: false, ..self.agreement.period(earlier) }, carry)?.evidence.next();
        }
        bill(period, times, carry)
    }
}

/// Decodes untrusted bills, if they have this root.
pub(crate) fn parse_bills(bytes: &[u8], offer: &Offer, known: &KnownAnnex, root: B256) -> Option<PeriodBills> {
    PeriodBills::with_item_hashes(bytes, offer, &known.annex, known.leaves()).filter(|bills| bills.root() == root)
}

/// Like [`parse_bills`], for a record of the node's own store, which an erasure can have changed.
pub(crate) fn read_bills(
    record: &[u8],
    offer: &Offer,
    known: &KnownAnnex,
    root: B256,
) -> Option<(PeriodBills, ErasedLeaves)> {
    let (erased, encoded) = ErasedLeaves::split(record)?;
    let mut bills = PeriodBills::with_item_hashes(encoded, offer, &known.annex, known.leaves())?;
    bills.items.iter_mut().enumerate().for_each(|(index, bill)| bill.leaf = erased.original(index, bill.leaf));
    (bills.root() == root).then_some((bills, erased))
}
