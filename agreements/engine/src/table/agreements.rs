//! The table of agreements.
use super::{
    Row, Rows, Table,
    groups::{self, Listed, Listing},
    page::{Paging, Position, position_after},
    row::View,
    selection::Selection,
};
use crate::{Agreements, Viewer, error::Result};
use pervade_rpc_types::{AgreementFilter, AgreementOrder, AgreementPage, AgreementSummary, PaymentStatus};

/// Returns a page of the agreements that match a filter.
pub fn list_agreements(engine: &Agreements, viewer: &Viewer, filter: &AgreementFilter) -> Result<AgreementPage> {
    let selection = Selection::new(engine, viewer, filter)?;
    Table::read(engine, filter.agreement, viewer.has_private_role, |rows| page(&selection, rows))
}

fn page(selection: &Selection<'_>, Rows { rows, omitted, now }: Rows<'_>) -> Result<AgreementPage> {
    let filter = selection.filter;
    let after = position_after(filter, |id| rows.all.get(&id).map(|row| position(selection, row)))?;
    let criteria = selection.criteria(Listing::Agreements);
    let listed = groups::list(rows, &criteria, &Paging::of(filter), after, now, |row, matches| {
        let view = row.view(selection.has_private_role);
        if selection.admits(row, view, now)
            && (view.is_held || !filter.is_held)
            && has_payment(selection, view, now)
            && selection.finds(row, view, &row.payees, &view.bills)
        {
            matches.totals.add(row, view.sums, &view.bills, now);
            matches.entries.push((position(selection, row), row));
        }
    });

    let Listed { shown, next, count, totals } = listed;
    let summary = |row: &Row| row.summary(row.view(selection.has_private_role), selection.waits(row, now), now);
    let agreements = shown.into_iter().map(summary);
    Ok(match selection.is_confined {
        true => AgreementPage { agreements: agreements.map(confined).collect(), next, count, ..Default::default() },
        false => AgreementPage {
            agreements: agreements.collect(),
            next,
            count,
            totals: totals.list(),
            omitted,
            hidden: totals.hidden,
            loading: totals.loading,
        },
    })
}

/// Removes what a customer may not see. The sums include the bills of other customers.
fn confined(summary: AgreementSummary) -> AgreementSummary {
    let unknown = AgreementSummary { price: None, due: None, held: None, unpaid: None, ..summary };
    AgreementSummary { order_reference: None, payable: None, overdue: None, is_overdue: false, ..unknown }
}

fn has_payment(selection: &Selection<'_>, view: &View, now: u64) -> bool {
    let mut matches = view.bills.iter().map(|bill| selection.has_payment(bill, now));
    match selection.filter.payment {
        None => true,
        Some(PaymentStatus::Paid) => !view.bills.is_empty() && matches.all(|is_match| is_match),
        Some(_) => matches.any(|is_match| is_match),
    }
}

fn position<'a>(selection: &Selection<'_>, row: &'a Row) -> Position<'a> {
    let view = row.view(selection.has_private_role);
    let value = match selection.filter.sort {
        AgreementOrder::Newest => Some(("", 0)),
        AgreementOrder::Start => Some(("", i128::from(row.start(None)))),
        AgreementOrder::Title | AgreementOrder::Party => {
            selection.text_column(row, view, &row.supplier).map(|text| (text, 0))
        }
        AgreementOrder::Amount => {
            let amount = if view.bills.is_empty() { view.price } else { view.sums.map(|sums| sums.due) };
            amount.map(|amount| (row.currency.code.as_str(), amount))
        }
        AgreementOrder::DueDate => {
            let open = view.bills.iter().filter(|bill| !bill.is_paid).filter_map(|bill| bill.due);
            open.map(|due| ("", i128::from(due.end))).min()
        }
    };
    Position { value, cursor: row.id }
}
