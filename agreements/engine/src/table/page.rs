//! Sorts the rows that match a filter, cuts out one page, and sums all pages.
use super::{Row, row::Sums};
use crate::{
    error::{Result, invalid},
    receivables::{Outstanding, Receivable},
};
use alloy_primitives::Address;
use pervade_rpc_types::{AgreementFilter, AgreementOrder, CurrencyTotals};
use pervade_terms::money::Currency;
use std::{cmp::Ordering, collections::BTreeMap};

const PAGE_ROWS_DEFAULT: u32 = 100;
/// The most rows on a page.
const PAGE_ROWS_MAX: u32 = 1_000;

/// The place of a row in a table.
#[derive(Debug, Clone, Copy)]
pub(super) struct Position<'a> {
    /// The text and the number in the sorted column, if the row has a value there.
    pub(super) value: Option<(&'a str, i128)>,
    /// What identifies the row. A page continues after a row, so new rows and payments do not shift it.
    pub(super) cursor: u64,
}

/// The order and the size of the pages that a filter asks for.
pub(super) struct Paging {
    is_descending: bool,
    limit: usize,
}

impl Paging {
    pub(super) fn of(filter: &AgreementFilter) -> Self {
        Self {
            is_descending: filter.descending.unwrap_or(filter.sort == AgreementOrder::Newest),
            limit: filter.limit.unwrap_or(PAGE_ROWS_DEFAULT).clamp(1, PAGE_ROWS_MAX) as usize,
        }
    }

    pub(super) fn compare(&self, a: &Position<'_>, b: &Position<'_>) -> Ordering {
        let order = a.value.cmp(&b.value).then(a.cursor.cmp(&b.cursor));
        a.value.is_none().cmp(&b.value.is_none()).then(if self.is_descending { order.reverse() } else { order })
    }

    /// Keeps the rows of the page that follows a position, and the one beyond it. Returns the position of that one.
    pub(super) fn shortlist<'a, T>(
        &self,
        rows: &mut Vec<(Position<'a>, T)>,
        after: Option<Position<'_>>,
    ) -> Option<Position<'a>> {
        if let Some(after) = after {
            rows.retain(|(position, _)| self.compare(position, &after).is_gt());
        }
        if rows.len() > self.limit {
            rows.select_nth_unstable_by(self.limit, |a, b| self.compare(&a.0, &b.0));
            rows.truncate(self.limit + 1);
        }
        rows.get(self.limit).map(|(position, _)| *position)
    }

    /// Returns the page that follows a position, and the cursor of the next one.
    pub(super) fn page<T>(
        &self,
        mut rows: Vec<(Position<'_>, T)>,
        after: Option<Position<'_>>,
    ) -> (Vec<T>, Option<u64>) {
        let has_more = self.shortlist(&mut rows, after).is_some();
        rows.truncate(self.limit);
        rows.sort_unstable_by(|a, b| self.compare(&a.0, &b.0));
        let next = rows.last().filter(|_| has_more).map(|(position, _)| position.cursor);
        (rows.into_iter().map(|(_, row)| row).collect(), next)
    }
}

/// Returns the position of a filter's cursor, if it has one.
pub(super) fn position_after<'a>(
    filter: &AgreementFilter,
    find: impl FnOnce(u64) -> Option<Position<'a>>,
) -> Result<Option<Position<'a>>> {
    let gone = || invalid("cursor: the table has no such row; start again without a cursor");
    filter.cursor.map(|cursor| find(cursor).ok_or_else(gone)).transpose()
}

/// The code, the decimal places and the token of a currency.
type CurrencyKey = (String, u8, Address);

/// Sums by currency.
#[derive(Clone, Default)]
pub(super) struct Totals {
    by_currency: BTreeMap<CurrencyKey, (Sums, Outstanding)>,
    /// The number of rows whose amounts the client may not see.
    pub(super) hidden: u64,
    /// The number of rows whose VAT the node must read again.
    pub(super) loading: u64,
}

impl Totals {
    /// Adds one row of a table, which has the `sums` of some bills of an agreement.
    pub(super) fn add(&mut self, row: &Row, sums: Option<Sums>, bills: &[Receivable], now: u64) {
        let Some(sums) = sums else {
            self.hidden += 1;
            return;
        };
        let open = Outstanding::of(bills, now);
        self.loading += u64::from(open.is_none());
        let mut open = open.unwrap_or_default();
        open.without_invoice *= u64::from(row.is_sale());

        self.add_to((row.currency.code.clone(), row.currency.decimals, row.token), sums, open);
    }

    /// Adds the totals of other rows.
    pub(super) fn merge(&mut self, other: &Self) {
        self.hidden += other.hidden;
        self.loading += other.loading;
        for (key, (sums, open)) in &other.by_currency {
            self.add_to(key.clone(), *sums, *open);
        }
    }

    fn add_to(&mut self, key: CurrencyKey, sums: Sums, open: Outstanding) {
        let (total, outstanding) = self.by_currency.entry(key).or_default();
        *total = total.plus(sums);
        *outstanding = outstanding.plus(open);
    }

    pub(super) fn list(&self) -> Vec<CurrencyTotals> {
        let mut all = Vec::new();
        for ((code, decimals, _), (sums, open)) in &self.by_currency {
            let currency = Currency { code: code.clone(), decimals: *decimals };
            all.push(CurrencyTotals {
                currency: code.clone(),
                due: currency.format(sums.due),
                held: currency.format(sums.held),
                unpaid: currency.format(sums.unpaid),
                payable: currency.format(open.payable),
                overdue: currency.format(open.overdue),
                without_invoice: open.without_invoice,
            });
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_have_each_row_once_with_missing_values_last() {
        let values = [Some(5), None, Some(3), Some(5), None];
        let position = |cursor: u64| Position { value: values[cursor as usize].map(|value| ("", value)), cursor };
        for (is_descending, expected) in [(false, [2, 0, 3, 1, 4]), (true, [3, 0, 2, 4, 1])] {
            let paging = Paging { is_descending, limit: 2 };
            let mut all = Vec::new();
            let mut after = None;
            loop {
                let (page, next) = paging.page((0..5).map(|cursor| (position(cursor), cursor)).collect(), after);
                all.extend(page);
                let Some(next) = next else { break };
                after = Some(position(next));
            }
            assert_eq!(all, expected);
        }
    }

    #[test]
    fn a_page_has_at_most_the_limit() {
        let limit = |limit| Paging::of(&AgreementFilter { limit: Some(limit), ..Default::default() }).limit;
        assert_eq!([PAGE_ROWS_MAX, PAGE_ROWS_MAX + 1].map(limit), [1_000; 2]);
    }
}
