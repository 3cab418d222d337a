//! Finds the agreements that cover the range of a correction.
use super::{ALL_IDS, BoundedRows, Row, Table};
use crate::{
    AgreementError, AgreementHost, Agreements, Membership,
    error::{Result, internal},
    record::{AgreementCache, contract},
};
use alloy_primitives::{Address, B256};
use pervade_contracts::{agreements::IAgreements, corrections::CorrectionRecord};
use pervade_evm_ext::things;
use pervade_history::{HistoryError, HistoryStores, corrections::CoveringAgreements};
use pervade_rpc_types::AgreementStatus;
use std::{
    ops::Range,
    sync::{Arc, Weak},
};

/// The most agreements that a correction lists.
const LISTED_MAX: usize = 16;

/// An engine that its own stores can hold.
pub(crate) struct Coverage {
    stores: Weak<HistoryStores>,
    host: Option<Arc<dyn AgreementHost>>,
    cache: Arc<AgreementCache>,
}

impl Coverage {
    pub(crate) fn of(engine: &Agreements) -> Self {
        Self { stores: Arc::downgrade(&engine.stores), host: engine.host.clone(), cache: engine.cache.clone() }
    }

    fn engine(&self) -> Result<Agreements> {
        let stores = self.stores.upgrade().ok_or_else(|| internal("the node is stopping"))?;
        Ok(Agreements { stores, host: self.host.clone(), cache: self.cache.clone() })
    }
}

impl CoveringAgreements for Coverage {
    fn has_party(&self, correction: &CorrectionRecord, member: u32) -> Result<bool, HistoryError> {
        let engine = &self.engine()?;
        let is_member = |account: Address| Membership::of(engine, account).map(|it| it.member == Some(member));
        let view = engine.storage().latest_view();
        let range = &correction.range;
        let thing = things::thing(engine.spec(), &view, view.number(), range.thing)?;
        let is_public_fleet = range.device.is_zero() && thing.is_some_and(|it| it.is_fleet);
        // An agreement can read a device of a public fleet without naming that fleet.
        let things = if is_public_fleet { Vec::new() } else { vec![range.thing, range.device] };
        for row in during(engine, &range.times_ms, &things)? {
            let is_named = names(&row, correction, true);
            // An offer that was open at the time counts even if it is declined later.
            let had_lapsed = !has_started(&row) && row.expiry < range.times_ms.end / 1_000;
            if !had_lapsed
                && (is_named || is_public_fleet)
                && (is_member(row.supplier.address)? || is_member(row.customer.address)?)
                && (is_named || reads_instance(engine, &row, range.thing)?)
                && contract(engine, &IAgreements::agreementOfCall { id: row.id })?.offeredBlock <= correction.block
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn ids(&self, correction: &CorrectionRecord, has_private_role: bool) -> Result<Vec<u64>, HistoryError> {
        let range = &correction.range;
        let rows = during(&self.engine()?, &range.times_ms, &[range.thing, range.device])?;
        let covering = rows.iter().filter(|row| has_started(row) && names(row, correction, has_private_role));
        Ok(covering.take(LISTED_MAX).map(|row| row.id).collect())
    }
}

const fn has_started(row: &Row) -> bool {
    matches!(row.last_status, AgreementStatus::Active | AgreementStatus::Ended)
}

/// Returns the rows that overlap a time and name one of `things`. An empty list admits all.
fn during(engine: &Agreements, times_ms: &Range<u64>, things: &[B256]) -> Result<Vec<Arc<Row>>> {
    // A damaged record hides only the items of its row, so it must not fail the queries of readings.
    match Table::read(engine, None, false, |table| Ok(overlapping(table.rows, times_ms, things))) {
        // The readers of corrections try again after this kind of error.
        Err(error @ (AgreementError::Loading { .. } | AgreementError::Timeout)) => Err(internal(error)),
        rows => rows,
    }
}

fn overlapping(rows: &BoundedRows, times_ms: &Range<u64>, things: &[B256]) -> Vec<Arc<Row>> {
    let overlaps = |row: &&Row| row.start(None) <= times_ms.end / 1_000 && times_ms.start / 1_000 <= row.end(None);
    rows.naming(&[], things, ALL_IDS)
        .into_iter()
        .filter(overlaps)
        .filter_map(|row| rows.all.get(&row.id))
        .cloned()
        .collect()
}

/// Returns whether an agreement names a thing that a correction covers, or may do so because its items are unknown.
fn names(row: &Row, correction: &CorrectionRecord, has_private_role: bool) -> bool {
    let range = &correction.range;
    let devices = &row.view(has_private_role).devices;
    let is_listed = row.things.contains(&range.thing);
    if range.device.is_zero() {
        is_listed || devices.binary_search(&range.thing).is_ok()
    } else {
        devices.binary_search(&range.device).is_ok() || (is_listed && devices.is_empty())
    }
}

/// Returns whether an agreement reads a device of a public fleet. A draft lists that fleet, but a proposer need not.
fn reads_instance(engine: &Agreements, row: &Row, fleet: B256) -> Result<bool> {
    let view = engine.storage().latest_view();
    for device in &row.view(true).devices {
        if things::fleet_of(engine.spec(), &view, view.number(), *device)? == Some(fleet) {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::row::Rank;

    #[test]
    fn a_correction_reads_only_the_rows_that_list_or_read_its_things() {
        let [device, fleet, other] = [1, 2, 3].map(B256::repeat_byte);
        let mut rows = BoundedRows::default();
        for (id, listed, read) in [(1, fleet, other), (2, other, other), (3, other, device)] {
            let mut row = Row::blank(id, Rank::Open).reading_privately(read);
            row.things = vec![listed];
            rows.insert(Arc::new(row), usize::MAX);
        }
        let ids = |things: &[B256]| Vec::from_iter(overlapping(&rows, &(0..1), things).iter().map(|row| row.id));
        assert_eq!(ids(&[fleet, device]), [1, 3]);
        assert_eq!(ids(&[]), [1, 2, 3]);

        (1..=3).for_each(|id| rows.remove(id));
        assert!(rows.by_thing.is_empty());
    }
}
