//! Answers a list from the summaries of groups of rows, so that a page reads only the groups that it shows.
//!
//! A group has the rows of [`GROUP_IDS`] consecutive IDs. Its summary for some criteria has the count, the totals, and the
//! first and the last position of its matches. A summary ends with any change to a row of its group, and at the next
//! time at which such a row expires or becomes overdue. Old agreements rarely change, so their groups are read once.
use super::{
    BoundedRows, Row,
    page::{Paging, Position, Totals},
};
use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use pervade_rpc_types::AgreementFilter;
use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
    sync::Arc,
};

/// The number of IDs in a group.
const GROUP_IDS: u64 = 128;
/// The number of summaries of one group. The oldest makes room.
const GROUP_SUMMARIES_MAX: usize = 16;
/// The number of rows from which a summary is kept. The lists of small accounts would otherwise displace the large ones.
const SUMMARIZED_ROWS_MIN: usize = 8;

/// What a table has an entry for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Listing {
    Agreements,
    Bills,
}

/// All that decides, apart from a row and the time, which entries that row has in a list, and where.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Criteria {
    pub(super) listing: Listing,
    /// The filter, without its cursor and its limit.
    pub(super) filter: AgreementFilter,
    pub(super) has_private_role: bool,
    pub(super) is_confined: bool,
    /// The filter's account, if any, and its company. Every admitted row names one of them.
    pub(super) accounts: Vec<Address>,
    /// The names under which an offer can list the filter's device.
    pub(super) names: Vec<B256>,
}

impl Criteria {
    /// Returns whether summaries are kept. Waits depend on mandates, and a search can be long and is rarely repeated.
    const fn is_lasting(&self) -> bool {
        !self.filter.waiting && self.filter.search.is_none()
    }
}

/// The entries of some rows in a list.
pub(super) struct Matches<'a, T> {
    pub(super) entries: Vec<(Position<'a>, T)>,
    pub(super) totals: Totals,
}

/// One page of a list, with the count and the totals of all pages.
pub(super) struct Listed<T> {
    pub(super) shown: Vec<T>,
    pub(super) next: Option<u64>,
    pub(super) count: u64,
    pub(super) totals: Totals,
}

/// A [`Position`] that borrows from no row.
struct Bound {
    value: Option<(String, i128)>,
    cursor: u64,
}

impl Bound {
    fn of(Position { value, cursor }: Position<'_>) -> Self {
        Self { value: value.map(|(text, number)| (text.to_owned(), number)), cursor }
    }

    fn position(&self) -> Position<'_> {
        Position { value: self.value.as_ref().map(|(text, number)| (text.as_str(), *number)), cursor: self.cursor }
    }
}

/// The matches of one group.
struct Summary {
    criteria: Criteria,
    /// The Unix seconds in which it holds.
    times: Range<u64>,
    count: u64,
    totals: Totals,
    /// The first and the last position, if there are any matches.
    bounds: Option<(Bound, Bound)>,
}

impl Summary {
    fn of<T>(criteria: &Criteria, paging: &Paging, rows: &[&Row], matches: &Matches<'_, T>, now: u64) -> Self {
        let positions = || matches.entries.iter().map(|(position, _)| *position);
        let first = positions().min_by(|a, b| paging.compare(a, b));
        let last = positions().max_by(|a, b| paging.compare(a, b));
        let end = rows.iter().filter_map(|row| row.next_change(criteria.has_private_role, now)).min();
        Self {
            criteria: criteria.clone(),
            times: now..end.unwrap_or(u64::MAX),
            count: matches.entries.len() as u64,
            totals: matches.totals.clone(),
            bounds: first.map(Bound::of).zip(last.map(Bound::of)),
        }
    }
}

/// The summaries by the number of their group.
#[derive(Default)]
pub(super) struct Summaries(Mutex<BTreeMap<u64, VecDeque<Arc<Summary>>>>);

impl Summaries {
    /// Notes that the row with an ID has been added or removed.
    pub(super) fn invalidate(&mut self, id: u64) {
        self.0.get_mut().remove(&(id / GROUP_IDS));
    }

    fn get(&self, group: u64, criteria: &Criteria, now: u64) -> Option<Arc<Summary>> {
        let all = self.0.lock();
        all.get(&group)?.iter().find(|it| it.times.contains(&now) && it.criteria == *criteria).cloned()
    }

    fn insert(&self, group: u64, summary: Summary) {
        let mut all = self.0.lock();
        let kept = all.entry(group).or_default();
        kept.retain(|it| it.criteria != summary.criteria);
        kept.push_front(Arc::new(summary));
        kept.truncate(GROUP_SUMMARIES_MAX);
    }
}

/// Returns the page that follows a position. `add` adds the entries that one row has at the Unix second `now`.
pub(super) fn list<'a, T>(
    rows: &'a BoundedRows,
    criteria: &Criteria,
    paging: &Paging,
    after: Option<Position<'_>>,
    now: u64,
    mut add: impl FnMut(&'a Row, &mut Matches<'a, T>),
) -> Listed<T> {
    let mut read = |group: u64| {
        let first = group * GROUP_IDS;
        // The index has a row under each device that it reads, so the rows of the device's fleet need no look.
        let named = rows.naming(&criteria.accounts, criteria.filter.device.as_slice(), first..=first + (GROUP_IDS - 1));
        let mut matches = Matches { entries: Vec::new(), totals: Totals::default() };
        for &row in &named {
            add(row, &mut matches);
        }
        (named, matches)
    };

    // Sum all groups, and read those without a summary.
    let mut found = Vec::new();
    let mut count = 0;
    let mut totals = Totals::default();
    let mut unread = Vec::new();
    let group_from = |id: u64| rows.all.range(id..).next().map(|(id, _)| id / GROUP_IDS);
    for group in std::iter::successors(group_from(0), |group| group_from((*group + 1).checked_mul(GROUP_IDS)?)) {
        if let Some(summary) = rows.summaries.get(group, criteria, now) {
            count += summary.count;
            totals.merge(&summary.totals);
            unread.push((group, summary));
            continue;
        }
        let (named, matches) = read(group);
        if criteria.is_lasting() && named.len() >= SUMMARIZED_ROWS_MIN {
            rows.summaries.insert(group, Summary::of(criteria, paging, &named, &matches, now));
        }
        count += matches.entries.len() as u64;
        totals.merge(&matches.totals);
        found.extend(matches.entries);
    }

    // Read the other groups in the order of their first entries, until none can have one for the page.
    let mut candidates = Vec::new();
    for (group, summary) in &unread {
        if let Some((first, last)) = &summary.bounds
            && after.is_none_or(|after| paging.compare(&last.position(), &after).is_gt())
        {
            candidates.push((first.position(), *group));
        }
    }
    candidates.sort_unstable_by(|a, b| paging.compare(&a.0, &b.0));
    for (first, group) in candidates {
        if paging.shortlist(&mut found, after).is_some_and(|beyond| paging.compare(&beyond, &first).is_lt()) {
            break;
        }
        let (_, matches) = read(group);
        found.extend(matches.entries);
    }

    let (shown, next) = paging.page(found, after);
    Listed { shown, next, count, totals }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        documents::{BillId, Charged},
        receivables::{DueDate, Receivable},
        set_off::Debt,
        table::row::{Rank, Sums},
    };
    use jiff::civil::Date;
    use pervade_rpc_types::AgreementStatus;
    use rand::{Rng, SeedableRng, rngs::StdRng};

    const ACCOUNT: Address = Address::repeat_byte(1);
    const IDS: Range<u64> = 1..5 * GROUP_IDS;
    const TIMES: Range<u64> = 0..2_000;

    /// Returns an offer or an agreement with an unpaid bill. Either changes at some time.
    fn random_row(random: &mut StdRng, id: u64) -> Arc<Row> {
        let amount: i128 = random.random_range(1..1_000);
        let bill = Receivable {
            settled_at: Some(0),
            due: Some(DueDate { day: Date::ZERO, end: random.random_range(0..20 * TIMES.end) }),
            debt: Some(Debt { vat: None, owed: amount, is_open: true, set_off: 0 }),
            ..Receivable::new(BillId { charged: Charged::Period(0), payee: 0 }, Some(0), Some(amount), 0)
        };
        let mut row = Row::blank(id, Rank::Open).with_bill(bill);
        row.last_status = if random.random() { AgreementStatus::Offered } else { AgreementStatus::Active };
        row.expiry = random.random_range(0..20 * TIMES.end);
        row.accounts.extend(random.random::<bool>().then_some(ACCOUNT));
        Arc::new(row)
    }

    fn criteria(is_descending: bool, account: Option<Address>) -> Criteria {
        Criteria {
            listing: Listing::Agreements,
            filter: AgreementFilter { descending: Some(is_descending), account, ..Default::default() },
            has_private_role: false,
            is_confined: false,
            accounts: Vec::from_iter(account),
            names: Vec::new(),
        }
    }

    /// Sorts roughly by ID, so that neighboring groups overlap.
    fn position(id: u64) -> Position<'static> {
        Position { value: Some(("", i128::from(id + id * 37 % 100))), cursor: id }
    }

    fn add(row: &Row, matches: &mut Matches<'_, u64>, now: u64) {
        if row.status(now) != AgreementStatus::Declined {
            let bills = &row.view(false).bills;
            matches.totals.add(row, Sums::of(bills), bills, now);
            matches.entries.push((position(row.id), row.id));
        }
    }

    #[test]
    fn pages_and_totals_equal_those_of_a_scan_while_rows_and_the_time_change() {
        let seed = std::env::var("SEED").map_or_else(|_| rand::random(), |seed| seed.parse().unwrap());
        println!("seed {seed}");
        let random = &mut StdRng::seed_from_u64(seed);
        let mut rows = BoundedRows::default();
        for id in IDS {
            rows.insert(random_row(random, id), usize::MAX);
        }

        let mut now = 0;
        for _ in 0..400 {
            let id = random.random_range(IDS);
            match random.random_range(0..12) {
                0 => rows.remove(id),
                1 => {
                    rows.remove(id);
                    rows.insert(random_row(random, id), usize::MAX);
                }
                2 => now = random.random_range(TIMES),
                _ => {}
            }
            let is_descending: bool = random.random();
            let criteria = criteria(is_descending, random.random::<bool>().then_some(ACCOUNT));
            let limit = random.random_range(1..200_u32);
            let paging = Paging::of(&AgreementFilter { limit: Some(limit), ..criteria.filter.clone() });
            let after = random.random::<bool>().then(|| position(id));
            let listed = list(&rows, &criteria, &paging, after, now, |row, matches| add(row, matches, now));

            let mut all = Matches { entries: Vec::new(), totals: Totals::default() };
            for row in rows.all.values().filter(|row| criteria.accounts.iter().all(|it| row.accounts.contains(it))) {
                add(row, &mut all, now);
            }
            let sign: i128 = if is_descending { -1 } else { 1 };
            let key = |id: u64| (sign * position(id).value.unwrap().1, sign * i128::from(id));
            let mut rest = Vec::from_iter(all.entries.iter().map(|(_, id)| *id));
            rest.retain(|id| after.is_none_or(|after| key(*id) > key(after.cursor)));
            rest.sort_by_key(|id| key(*id));
            let has_more = rest.len() > limit as usize;
            rest.truncate(limit as usize);

            assert_eq!(listed.shown, rest);
            assert_eq!(listed.next, rest.last().copied().filter(|_| has_more));
            assert_eq!(listed.count, all.entries.len() as u64);
            assert_eq!(listed.totals.list(), all.totals.list());
        }
    }

    #[test]
    fn a_page_reads_only_its_own_group_and_those_that_have_changed() {
        let mut rows = BoundedRows::default();
        for id in IDS {
            rows.insert(Arc::new(Row::blank(id, Rank::Closed)), usize::MAX);
        }
        let criteria = criteria(true, None);
        let paging = Paging::of(&AgreementFilter { limit: Some(10), ..Default::default() });
        let rows_read = |rows: &BoundedRows| {
            let mut read = 0;
            list(rows, &criteria, &paging, None, 0, |row, matches| {
                read += 1;
                add(row, matches, 0);
            });
            read
        };
        assert_eq!(rows_read(&rows), IDS.end - IDS.start);
        assert_eq!(rows_read(&rows), GROUP_IDS);
        rows.remove(GROUP_IDS);
        assert_eq!(rows_read(&rows), 2 * GROUP_IDS - 1);
    }
}
