//! Judges a game by the physical truth, the calls that were made, and the accounts' real balances. It uses none of the
//! contract's accounting.
use super::*;

const ACCOUNTS: [Address; 4] = [SUPPLIER, CUSTOMER, PAYEE, AGREEMENTS_ADDRESS];
/// Stands for all accounts that can be paid as an arbiter.
const ARBITERS: (Address, Address) = (ARBITER, Address::ZERO);

/// An amount for each pair of an account and a currency.
type Balances = BTreeMap<(Address, Address), i128>;

impl Game<'_> {
    pub(super) fn balances(&mut self) -> Balances {
        let token = self.deal.offer.money.token;
        let keys = ACCOUNTS.into_iter().flat_map(|account| [(account, Address::ZERO), (account, token)]);
        let mut balances: Balances = keys.map(|key| (key, self.deal.balance(key.0, key.1))).collect();
        let arbiters = [&[ARBITER, OPERATOR][..], &self.deal.validators, &self.deal.retired].concat();
        balances.insert(ARBITERS, arbiters.into_iter().map(|account| self.deal.balance(account, Address::ZERO)).sum());
        balances
    }

    /// Returns what the honest party loses if `paid` is paid instead of `owed`.
    pub(super) fn loss(&self, owed: i128, paid: i128) -> i128 {
        if self.honest == SUPPLIER { owed - paid } else { paid - owed }
    }

    /// Returns the number of periods to which the adversary is bound now.
    pub(super) fn bound_periods(&self) -> u16 {
        let offer = &self.deal.offer;
        let notice_end = self.deal.now() + u64::from(offer.timing.noticeSeconds.max(1));
        let end = notice_end.max(offer.timing.minimumEnd).min(offer.end());
        offer.timing.boundaries.iter().filter(|start| **start < end).count().try_into().unwrap()
    }

    /// Checks that the honest party has signed what has just come into force, or that the rules let others decide it.
    pub(super) fn check_amendment(&mut self, replaced: &Offer) {
        let offer = self.deal.offer.clone();
        let offer_hash = offer.offer_hash();
        let has_signed = |account| self.signatures.contains(&(offer_hash, account));
        let now = self.deal.now();
        assert!(offer.amendment.replaces == replaced.offer_hash() && now <= offer.timing.expiry);
        let undecided = replaced.boundary(self.first_undecided().try_into().unwrap());
        assert!(offer.amendment.time == 0 || offer.amendment.time >= undecided, "it applies only in part");

        let deadline = self.rounds.get(self.first_undecided()).and_then(|round| round.deadline);
        let is_overdue = deadline.is_some_and(|(stage, time)| stage == Stage::Disputed && now >= time);
        let is_same_deal = (offer.annexRoot, offer.referee, &offer.money)
            == (replaced.annexRoot, replaced.referee, &replaced.money)
            && (offer.end(), offer.amendment.lumpSums.len()) == (replaced.end(), 0);
        let is_appeal = is_overdue && is_same_deal && offer.arbiter.is_zero() && !replaced.arbiter.is_zero();
        let kind = match PARTIES.map(has_signed) {
            [true, true] if offer.period_count() == 0 => "Cancellation",
            [true, true] if offer.end() != replaced.end() => "New end",
            [true, true] if offer.amendment.isCorrection => "Correction",
            [true, true] => "Other amendment",
            _ if has_signed(REFEREE) && offer.amendment.isCorrection => "Correction by the referee",
            _ if has_signed(REFEREE) => "New arbiter by the referee",
            _ if is_appeal => "Appeal",
            _ => panic!("no one has allowed {offer:?}"),
        };
        // An escrow pays a lump sum only if its debtor has signed, and thereby sent the money.
        let is_paid = |(_, amount): &(usize, i128)| has_signed(if *amount < 0 { SUPPLIER } else { CUSTOMER });
        let paid: Vec<_> = offer.amendment.lumpSums.iter().copied().enumerate().filter(is_paid).collect();
        self.lump_sums.extend(paid);
        self.count(kind.into());
    }

    /// Returns the most that the honest party's review has said it can lose of a payee's amount.
    fn shown_loss(&self, round: &Round, payee: usize) -> i128 {
        let money = round.money.as_ref().unwrap();
        let is_missing = (self.is_source_hostile || round.has_gap) && !round.readings[payee][1].is_committed;
        let (least, most) = round.range(payee, money);
        let truth = round.truth(payee, money);
        let at_estimate = self.loss(truth, least + (most - least) / 4);
        let own = if self.honest == SUPPLIER { Bearer::Supplier } else { Bearer::Customer };
        let has_referee = self.deal.offer.referee == REFEREE;
        let borne = match money.gapBearer {
            _ if !is_missing => 0,
            // The other party can accept the estimate before the referee rules.
            bearer if bearer == own && has_referee => at_estimate,
            bearer if bearer == own => self.loss(truth, least).max(self.loss(truth, most)),
            Bearer::Neither if !has_referee => at_estimate,
            _ => 0,
        };
        borne.max(TOLERANCE)
    }

    /// Checks the guarantee for each amount, that exactly these amounts were paid, and that nothing stays locked.
    pub(super) fn check(&mut self, before: &Balances) {
        let offer = self.deal.offer.clone();
        let mut payments = self.lump_sums.clone();
        for (period, round) in self.rounds.iter().enumerate() {
            assert_eq!(round.settled.is_some(), period < usize::from(self.periods), "{round:?}");
            for (payee, &amount) in round.settled.iter().flatten().enumerate() {
                let loss = self.loss(round.truth(payee, round.money.as_ref().unwrap()), amount);
                assert!(loss <= self.shown_loss(round, payee), "{} loses {loss} in {round:?}", self.honest);
                payments.push((payee, amount));
            }
        }
        let is_complete = self.rounds.iter().any(|round| round.is_complete && round.settled.is_some());
        let minimum_end = offer.timing.minimumEnd.min(offer.end());
        assert!(is_complete || offer.boundary(self.periods) >= minimum_end, "it has ended before the minimum term");

        let mut expected = before.clone();
        let mut add = |account, amount: i128| *expected.get_mut(&(account, offer.money.token)).unwrap() += amount;
        for (payee, amount) in payments.into_iter().filter(|_| !offer.is_on_account()) {
            add(CUSTOMER, -amount);
            add(if amount < 0 { SUPPLIER } else { offer.payees[payee] }, amount);
        }
        for party in PARTIES {
            if let Some(last) = self.proposals.iter().rfind(|proposal| proposal.proposer == party) {
                self.deal.refuse(party, last).ok();
            }
        }
        for &(account, token) in before.keys().filter(|(account, _)| *account != AGREEMENTS_ADDRESS) {
            self.deal.withdraw(account, token).ok();
        }

        // Each call of an arbiter costs a party at most one deposit. Only one that it has not signed can cost less.
        let found = self.balances();
        assert!(self.disputes <= i128::from(self.periods) + i128::from(self.version));
        for party in PARTIES {
            let key = (party, Address::ZERO);
            let costs = expected[&key] - found[&key];
            let most = self.disputes * DEPOSIT.cast_signed();
            assert!(costs == most || (self.version > 0 && (0..most).contains(&costs)), "{costs} {:?}", self.rounds);
            expected.insert(key, found[&key]);
            *expected.get_mut(&ARBITERS).unwrap() += costs;
        }
        assert_eq!(found, expected, "{:?}", self.rounds);
    }
}
