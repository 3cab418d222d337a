//! Finds the bills that an escrow could not pay in full.
use crate::{
    Agreement, Agreements,
    documents::{BillId, Charged},
    error::Result,
    logs::decode,
};
use alloy_primitives::{Address, Log};
use pervade_contracts::agreements::{
    IAgreements::{Amended, Settled, Shortfall, StageStarted},
    Stage,
};
use std::collections::BTreeMap;

/// The part of each bill that an escrow could not pay, with the sign of the bill.
#[derive(Debug, Default)]
pub(crate) struct Shortfalls(BTreeMap<BillId, i128>);

impl Shortfalls {
    pub(crate) fn read(engine: &Agreements, agreement: &Agreement) -> Result<Self> {
        let mut found = Self::default();
        if agreement.offer.is_on_account() || agreement.recent::<Shortfall>(engine, None)?.is_empty() {
            return Ok(found);
        }

        // A Shortfall names no bill. The contract pays a bill just before it announces it.
        let mut unpaid = BTreeMap::<Charged, Vec<Shortfall>>::new();
        let mut unassigned = Vec::new();
        for dated in agreement.logs(engine)? {
            unassigned.extend(decode::<Shortfall>(&dated.log));
            if let Some(charged) = announced_by(&dated.log) {
                unpaid.entry(charged).or_default().append(&mut unassigned);
            }
        }

        for (charged, shortfalls) in unpaid.into_iter().filter(|(_, shortfalls)| !shortfalls.is_empty()) {
            let amounts = match charged {
                Charged::Period(period) => {
                    let amounts = agreement.amounts(engine, period, false)?.unwrap_or_default();
                    amounts.iter().map(|it| it.due).collect()
                }
                Charged::LumpSum(version) => agreement.lump_sums(engine, version, false)?,
            };
            for Shortfall { creditor, amount, .. } in shortfalls {
                found.divide(agreement, charged, &amounts, creditor, amount.saturating_to());
            }
        }
        Ok(found)
    }

    /// Adds what one creditor lacks to its bills. The payees are paid in order, so the last ones go short first.
    fn divide(&mut self, agreement: &Agreement, charged: Charged, amounts: &[i128], creditor: Address, lacking: i128) {
        let offer = &agreement.offer;
        let mut rest = lacking;
        for (payee, (amount, account)) in amounts.iter().zip(&offer.payees).enumerate().rev() {
            let recipient = if *amount < 0 { offer.customer } else { *account };
            if recipient == creditor {
                let unpaid = self.0.entry(BillId { charged, payee: payee as u16 }).or_default();
                let part = rest.min(amount.saturating_abs() - unpaid.abs());
                *unpaid += part * amount.signum();
                rest -= part;
            }
        }
    }

    pub(crate) fn of(&self, bill: BillId) -> i128 {
        self.0.get(&bill).copied().unwrap_or(0)
    }
}

/// Returns the bill that a log announces: a period that is settled or held, or the lump sum of an amendment.
fn announced_by(log: &Log) -> Option<Charged> {
    if let Some(Settled { period, .. }) = decode(log) {
        return Some(Charged::Period(period));
    }
    if let Some(StageStarted { period, stage: Stage::Held, .. }) = decode(log) {
        return Some(Charged::Period(period));
    }
    decode::<Amended>(log).map(|it| Charged::LumpSum(it.version))
}
