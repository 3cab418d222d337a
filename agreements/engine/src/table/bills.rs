//! The table of bills.
use super::{
    Row, Rows, Table,
    groups::{self, Listed, Listing},
    page::{Paging, Position, position_after},
    row::Sums,
    selection::Selection,
};
use crate::{
    Agreements, Viewer,
    documents::Charged,
    error::{AgreementError, Result},
    receivables::Receivable,
};
use pervade_contracts::agreements::{AMENDMENTS_MAX, PAYEES_MAX, PERIODS_MAX};
use pervade_rpc_types::{AgreementFilter, AgreementOrder, BillPage, BillSummary, NamedAccount};
use std::slice;

/// The number of cursors of one agreement: one for each payee in each period and each amendment.
const CURSORS_PER_AGREEMENT: u64 = ((PERIODS_MAX + AMENDMENTS_MAX + 1) * PAYEES_MAX) as u64;

/// Returns a page of the bills that match a filter: one for each payee of a decided period, a correction or a fee.
pub fn list_bills(engine: &Agreements, viewer: &Viewer, filter: &AgreementFilter) -> Result<BillPage> {
    // A row sums the items of all customers.
    if viewer.customer.is_some() {
        return Err(AgreementError::NotOwnDevice);
    }
    let selection = Selection::new(engine, viewer, filter)?;
    Table::read(engine, filter.agreement, viewer.has_private_role, |rows| page(engine, &selection, rows))
}

fn page(engine: &Agreements, selection: &Selection<'_>, Rows { rows, omitted, now }: Rows<'_>) -> Result<BillPage> {
    let filter = selection.filter;
    let after = position_after(filter, |cursor| {
        let row = rows.all.get(&(cursor / CURSORS_PER_AGREEMENT))?.as_ref();
        let mut entries = row.view(selection.has_private_role).bills.iter().map(|bill| Entry { row, bill });
        entries.find(|entry| entry.cursor() == cursor).map(|entry| entry.position(selection))
    })?;
    let criteria = selection.criteria(Listing::Bills);
    let listed = groups::list(rows, &criteria, &Paging::of(filter), after, now, |row, matches| {
        let view = row.view(selection.has_private_role);
        if view.bills.is_empty() || !selection.admits(row, view, now) {
            return;
        }
        for bill in &view.bills {
            let entry = Entry { row, bill };
            let is_held = bill.settled_at.is_none() && (bill.held != 0 || bill.amount.is_none());
            if (is_held || !filter.is_held)
                && selection.has_payment(bill, now)
                && selection.concerns(row, entry.payee())
                && selection.finds(row, view, slice::from_ref(entry.payee()), slice::from_ref(bill))
            {
                matches.totals.add(row, Sums::of([bill]), slice::from_ref(bill), now);
                matches.entries.push((entry.position(selection), entry));
            }
        }
    });

    let Listed { shown, next, count, totals } = listed;
    let bills = shown.into_iter().map(|entry| entry.summary(engine, selection.has_private_role, now)).collect();
    Ok(BillPage { bills, next, count, totals: totals.list(), omitted, hidden: totals.hidden, loading: totals.loading })
}

/// One bill with its agreement.
#[derive(Clone, Copy)]
struct Entry<'a> {
    row: &'a Row,
    bill: &'a Receivable,
}

impl<'a> Entry<'a> {
    fn payee(self) -> &'a NamedAccount {
        self.row.payees.get(usize::from(self.bill.id.payee)).unwrap_or(&self.row.supplier)
    }

    fn cursor(self) -> u64 {
        let index = match self.bill.id.charged {
            Charged::Period(period) => usize::from(period),
            Charged::LumpSum(version) => PERIODS_MAX + usize::from(version),
        };
        self.row.id * CURSORS_PER_AGREEMENT + (index * PAYEES_MAX + usize::from(self.bill.id.payee)) as u64
    }

    fn position(self, selection: &Selection<'_>) -> Position<'a> {
        let Self { row, bill } = self;
        let value = match selection.filter.sort {
            AgreementOrder::Newest => Some(("", i128::from(bill.decided_at))),
            AgreementOrder::Start => Some(("", i128::from(row.start(bill.period)))),
            AgreementOrder::Title | AgreementOrder::Party => {
                selection.text_column(row, row.view(selection.has_private_role), self.payee()).map(|text| (text, 0))
            }
            AgreementOrder::Amount => bill.amount.map(|amount| (row.currency.code.as_str(), amount)),
            AgreementOrder::DueDate => bill.due.map(|due| ("", i128::from(due.end))),
        };
        Position { value, cursor: self.cursor() }
    }

    fn summary(self, engine: &Agreements, has_private_role: bool, now: u64) -> BillSummary {
        let Self { row, bill } = self;
        let view = row.view(has_private_role);
        let mut earlier_numbers = Vec::from_iter(bill.documents.iter().map(|it| it.number(engine, row.id)));
        let invoice_number = earlier_numbers.pop();
        let debt = bill.debt.filter(|_| bill.amount.is_some());
        let gross = bill.amount.zip(debt.and_then(|it| it.vat)).map(|(amount, vat)| amount.saturating_add(vat));
        BillSummary {
            agreement: row.id,
            title: view.title.clone(),
            order_reference: view.order_reference.clone(),
            period: bill.period.map(u32::from),
            version: match bill.id.charged {
                Charged::Period(_) => None,
                Charged::LumpSum(version) => Some(version.into()),
            },
            start: row.start(bill.period),
            end: row.end(bill.period),
            time_zone: view.time_zone.clone(),
            payee: bill.id.payee.into(),
            supplier: self.payee().clone(),
            customer: row.customer.clone(),
            currency: row.currency.code.clone(),
            amount: bill.amount.map(|amount| row.currency.format(amount)),
            held: bill.amount.map(|_| row.currency.format(bill.held)),
            gross: gross.map(|amount| row.currency.format(amount)),
            payable: debt.map(|it| row.currency.format(it.payable())),
            set_off: debt.map(|it| row.currency.format(it.set_off)),
            invoice_number,
            earlier_numbers,
            settled_at: bill.settled_at,
            due_date: bill.due.map(|due| due.day.to_string()),
            payment: bill.payment(now),
        }
    }
}
