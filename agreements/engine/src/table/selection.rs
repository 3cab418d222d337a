//! The conditions of a filter that apply to a whole agreement.
use super::{
    Row,
    groups::{Criteria, Listing},
    row::View,
};
use crate::{
    Agreements, Viewer,
    actions::name_agent,
    documents::number_prefix,
    error::{Result, invalid},
    involved::names_of,
    mandates::{Signer, company_of, mandate_of},
    receivables::Receivable,
};
use alloy_primitives::{Address, B256};
use pervade_rpc_types::{
    ActionKind, AgreementFilter, AgreementOrder, AgreementSide, AgreementStatus, NamedAccount, PaymentStatus,
};

/// The most words of a search.
const SEARCH_WORDS_MAX: usize = 16;

/// An account, and the company for which it acts.
struct Member {
    signer: Signer,
    /// Whether it has no agent, and this node could be that.
    lacks_agent: bool,
}

impl Member {
    fn of(engine: &Agreements, account: Address) -> Result<Self> {
        let party = company_of(engine, account)?;
        let mandate = if party == account { None } else { mandate_of(engine, party, account)? };
        Ok(Self { signer: Signer { account, party, mandate }, lacks_agent: name_agent(engine, account)?.is_some() })
    }

    fn is(&self, account: Address) -> bool {
        account == self.signer.account || account == self.signer.party
    }

    /// Returns the steps that an agreement needs from the account at the Unix second `now`.
    fn waits(&self, row: &Row, view: &View, now: u64) -> Vec<ActionKind> {
        let own = view.waits.iter().filter(|wait| wait.times.contains(&now) && wait.is_for(&self.signer));
        let mut kinds = Vec::new();
        for wait in own {
            if !kinds.contains(&wait.kind) {
                kinds.push(wait.kind);
            }
        }
        let states = [row.supplier.address, row.customer.address, row.arbiter].contains(&self.signer.account);
        let is_active = row.last_status == AgreementStatus::Active;
        kinds.extend((self.lacks_agent && states && is_active).then_some(ActionKind::SetAgent));
        kinds
    }
}

/// One word of a search.
struct Word {
    /// The word in lowercase.
    text: String,
    account: Option<Address>,
    agreement: Option<u64>,
    /// The agreement whose documents have numbers that can start with the word.
    documents_of: Option<u64>,
}

impl Word {
    fn new(text: &str, number_prefix: &str) -> Self {
        let upper = text.to_ascii_uppercase();
        Self {
            text: text.to_lowercase(),
            account: text.parse().ok(),
            agreement: text.trim_start_matches('#').parse().ok(),
            documents_of: upper.strip_prefix(number_prefix).and_then(|rest| rest.split('-').next()?.parse().ok()),
        }
    }

    fn names(&self, account: &NamedAccount) -> bool {
        self.account == Some(account.address) || account.member.as_ref().is_some_and(|name| name.contains(&self.text))
    }
}

/// A filter, with what it needs from the chain.
pub(super) struct Selection<'a> {
    engine: &'a Agreements,
    pub(super) filter: &'a AgreementFilter,
    pub(super) has_private_role: bool,
    /// Whether the client has a customer's credential.
    pub(super) is_confined: bool,
    member: Option<Member>,
    /// The filter's device, and the fleet or the stream under which an offer can list it.
    names: Vec<B256>,
    words: Vec<Word>,
}

impl<'a> Selection<'a> {
    pub(super) fn new(engine: &'a Agreements, viewer: &Viewer, filter: &'a AgreementFilter) -> Result<Self> {
        if (filter.waiting || filter.role.is_some()) && filter.account.is_none() {
            return Err(invalid("account: waiting and role need the account to which they refer"));
        }
        if let Some(customer) = &viewer.customer {
            // The other conditions would reveal the bills of other customers, one comparison at a time.
            let AgreementFilter { device, status, descending, cursor, limit, .. } = *filter;
            let allowed = AgreementFilter { device, status, descending, cursor, limit, ..Default::default() };
            if *filter != allowed || !device.is_some_and(|device| customer.devices.contains(&device)) {
                return Err(invalid("filter: a customer's credential can list only by its own device and by status"));
            }
        }

        let prefix = number_prefix(engine);
        let words = filter.search.as_deref().unwrap_or_default().split_whitespace().take(SEARCH_WORDS_MAX + 1);
        let words = Vec::from_iter(words.map(|word| Word::new(word, &prefix)));
        if words.len() > SEARCH_WORDS_MAX {
            return Err(invalid(format!("search: use at most {SEARCH_WORDS_MAX} words")));
        }
        let has_private_role = viewer.has_private_role;
        Ok(Self {
            engine,
            filter,
            has_private_role,
            is_confined: viewer.customer.is_some(),
            member: filter.account.map(|account| Member::of(engine, account)).transpose()?,
            names: filter.device.map(|it| names_of(engine, has_private_role, it)).transpose()?.unwrap_or_default(),
            words,
        })
    }

    /// Returns what tells the entries of this selection apart from those of another.
    pub(super) fn criteria(&self, listing: Listing) -> Criteria {
        Criteria {
            listing,
            filter: AgreementFilter { cursor: None, limit: None, ..self.filter.clone() },
            has_private_role: self.has_private_role,
            is_confined: self.is_confined,
            accounts: self.member.iter().flat_map(|member| [member.signer.account, member.signer.party]).collect(),
            names: self.names.clone(),
        }
    }

    /// Returns whether an agreement meets the conditions other than the search, the payment and the held amount.
    pub(super) fn admits(&self, row: &Row, view: &View, now: u64) -> bool {
        let filter = self.filter;
        // Anyone can make an offer that names a device, and it must not pass for that device's bill.
        let is_billed =
            matches!(row.last_status, AgreementStatus::Active | AgreementStatus::Ended) && !row.is_confidential;
        (is_billed || !self.is_confined)
            && filter.status.is_none_or(|status| status == row.status(now))
            && self.member.as_ref().is_none_or(|member| self.has_role(member, row))
            && (!filter.waiting || !self.waits(row, now).is_empty())
            && filter.device.is_none_or(|device| self.reads(row, view, device))
    }

    fn has_role(&self, member: &Member, row: &Row) -> bool {
        match self.filter.role {
            None => row.accounts.iter().any(|account| member.is(*account)),
            Some(AgreementSide::Customer) => member.is(row.customer.address),
            Some(AgreementSide::Supplier) => self.is_paid_in(row),
        }
    }

    fn reads(&self, row: &Row, view: &View, device: B256) -> bool {
        let is_listed = !self.is_confined && row.things.contains(&device);
        is_listed
            || (self.names.iter().any(|it| row.things.contains(it)) && view.devices.binary_search(&device).is_ok())
    }

    fn is_paid_in(&self, row: &Row) -> bool {
        let is_paid = |member: &Member| row.payees.iter().chain([&row.supplier]).any(|it| member.is(it.address));
        self.member.as_ref().is_some_and(is_paid)
    }

    /// Returns whether a payee's bills concern the account. One of several payees has nothing to do with the others'.
    pub(super) fn concerns(&self, row: &Row, payee: &NamedAccount) -> bool {
        let Some(member) = &self.member else { return true };
        let is_customer = member.is(row.customer.address) && self.filter.role != Some(AgreementSide::Supplier);
        member.is(payee.address) || member.is(row.supplier.address) || is_customer || !self.is_paid_in(row)
    }

    pub(super) fn waits(&self, row: &Row, now: u64) -> Vec<ActionKind> {
        self.member.as_ref().map(|member| member.waits(row, row.view(self.has_private_role), now)).unwrap_or_default()
    }

    /// Returns whether each word of the search is in an agreement, in one of some payees, or in one of some bills.
    pub(super) fn finds(&self, row: &Row, view: &View, payees: &[NamedAccount], bills: &[Receivable]) -> bool {
        self.words.iter().all(|word| {
            let is_party = word.account.is_some_and(|it| it == row.supplier.address || it == row.customer.address);
            let has_number = || {
                let mut numbers =
                    bills.iter().flat_map(|bill| &bill.documents).map(|it| it.number(self.engine, row.id));
                numbers.any(|number| number.to_ascii_lowercase().starts_with(&word.text))
            };
            is_party
                || word.agreement == Some(row.id)
                || view.text.contains(&word.text)
                || payees.iter().any(|payee| word.names(payee))
                || (word.documents_of == Some(row.id) && has_number())
        })
    }

    /// Returns whether a bill has the filter's payment.
    pub(super) fn has_payment(&self, bill: &Receivable, now: u64) -> bool {
        let actual = bill.payment(now);
        let is_match = |wanted| wanted == actual || (wanted, actual) == (PaymentStatus::Unpaid, PaymentStatus::Overdue);
        self.filter.payment.is_none_or(is_match)
    }

    /// Returns the value of a row in the sorted column, if that column is the same for agreements and bills.
    pub(super) fn text_column<'r>(&self, row: &'r Row, view: &'r View, payee: &'r NamedAccount) -> Option<&'r str> {
        match self.filter.sort {
            AgreementOrder::Party if self.is_paid_in(row) => row.customer.member.as_deref(),
            AgreementOrder::Party => payee.member.as_deref(),
            _ => view.text.lines().next(),
        }
    }
}
