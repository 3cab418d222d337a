//! Amendments: what the adversary tries, and what the honest party and the referee sign.
use super::{adversary::assert_declared, *};

/// The honest party stops accepting after this many versions, so that each game ends.
const VERSIONS_MAX: u16 = 3;

impl Game<'_> {
    /// Makes one move of the adversary. It also tries amendments that are long void.
    pub(super) fn negotiate(&mut self) {
        let party = self.hostile;
        let periods = self.pick(&[0, 2, ALL]);
        let recent = self.proposals[self.proposals.len().saturating_sub(3)..].to_vec();
        let (offer, step) = match self.random.random_range(0..10) {
            step if step < 4 || recent.is_empty() => (self.draft(party), 0),
            step => (self.pick(&recent), step),
        };
        let result = match step {
            0 | 4 if offer.proposer == party => self.propose(&offer, periods),
            4..7 => self.sign(party, &offer, |deal| deal.sign_as(party, &offer, periods)),
            7 => self.refuse(party, &offer),
            8 => self.sign(GATEWAY, &offer, |deal| deal.approve(GATEWAY, &offer)),
            _ => self.call(|deal| deal.enact(&offer)),
        };
        assert_declared(&result);
    }

    /// Returns a random amendment. Only the adversary asks for one of its own keys as the arbiter or the referee.
    fn draft(&mut self, proposer: Address) -> Offer {
        let mut offer = self.deal.draft(proposer, |_| {});
        let payees = offer.payees.len();
        let start = offer.boundary(0);
        let undecided = offer.boundary(self.first_undecided().try_into().unwrap());
        let mut lump_sums = vec![0; payees];
        lump_sums[self.random.random_range(0..payees)] = self.random.random_range(-60..=60);
        offer.timing.expiry = self.deal.now() + self.pick(&[10, 100]);
        match self.random.random_range(0..if proposer == self.hostile { 12 } else { 8 }) {
            0 | 1 => {
                new_items(&mut offer, undecided);
                let price: u128 = self.pick(&[0, 6, 12]);
                offer.money.maxCharge = (price + READINGS_MAX.unsigned_abs()) * payees as u128;
            }
            2 => offer.money.gapBearer = self.pick(&BEARERS),
            3 => {
                offer.timing.earlyEnd = self.random.random_range(start..=offer.end());
                offer.amendment.lumpSums = lump_sums;
            }
            4 => (offer.timing.earlyEnd, offer.amendment.lumpSums) = (start, lump_sums),
            5 if offer.timing.boundaries.len() <= ROUNDS => {
                one_more_period(&mut offer);
                offer.timing.earlyEnd = 0;
            }
            5 | 6 => correction(&mut offer, 0, &lump_sums),
            7 => offer.arbiter = OPERATOR,
            8 => offer.arbiter = Address::ZERO,
            9 => offer.arbiter = GATEWAY,
            10 => offer.referee = GATEWAY,
            _ => {
                offer.arbiter = Address::ZERO;
                new_items(&mut offer, 0);
            }
        }
        offer
    }

    /// Makes a call that signs an amendment.
    fn sign(&mut self, account: Address, offer: &Offer, call: impl FnOnce(&mut Deal) -> Sent) -> Sent {
        let signature = (offer.offer_hash(), account);
        let is_new = self.signatures.insert(signature);
        let result = self.call(call);
        if result.is_err() && is_new {
            self.signatures.remove(&signature);
        }
        result
    }

    fn propose(&mut self, offer: &Offer, periods: u16) -> Sent {
        self.sign(offer.proposer, offer, |deal| deal.amend_as(offer.proposer, offer, periods))?;
        if let Some(replaced) = self.proposals.iter().rfind(|earlier| earlier.proposer == offer.proposer) {
            let replaced = replaced.offer_hash();
            self.signatures.retain(|(hash, _)| *hash != replaced);
        }
        self.proposals.push(offer.clone());
        Ok(())
    }

    fn refuse(&mut self, party: Address, offer: &Offer) -> Sent {
        self.deal.refuse(party, offer)?;
        let refused = offer.offer_hash();
        self.signatures.retain(|(hash, account)| *hash != refused || (*account != party && party != offer.proposer));
        Ok(())
    }

    /// Lets the honest party propose something, take back a signature, or accept what keeps the neutrals honest.
    pub(super) fn review(&mut self) {
        let party = self.honest;
        let latest = self.proposals.last().cloned();
        let result = match (self.random.random_range(0..6), latest) {
            _ if self.version >= VERSIONS_MAX => Ok(()),
            (0, _) => {
                let offer = self.draft(party);
                self.propose(&offer, ALL)
            }
            (1, Some(offer)) => self.refuse(party, &offer),
            (_, Some(offer)) if offer.proposer != party && offer.arbiter != GATEWAY && offer.referee != GATEWAY => {
                self.sign(party, &offer, |deal| deal.sign(&offer))
            }
            _ => Ok(()),
        };
        assert_declared(&result);
    }

    /// Hands a dispute to the validators, or with the referee's signature to another member.
    pub(super) fn replace_arbiter(&mut self) {
        let is_public = self.deal.offer.is_public();
        let arbiter = if is_public { Address::ZERO } else { OPERATOR };
        let offer = self.deal.draft(self.honest, |offer| offer.arbiter = arbiter);
        self.propose(&offer, ALL).unwrap();
        if !is_public {
            self.ask_referee(&offer);
        }
    }

    /// Asks the referee to correct the first period to the truth, if the honest party has lost by it.
    pub(super) fn correct(&mut self) {
        let round = &self.rounds[0];
        let (Some(settled), Some(money)) = (&round.settled, &round.money) else { return };
        let lump_sums: Vec<_> =
            settled.iter().enumerate().map(|(payee, paid)| round.truth(payee, money) - paid).collect();
        let has_lost = self.loss(lump_sums.iter().sum(), 0) > 0;
        let is_unchanged = *money == self.deal.offer.money && !round.is_corrected;
        let is_in_time = self.deal.now() <= self.deal.end(0) + u64::from(CORRECTION);
        if has_lost && is_unchanged && is_in_time && self.deal.offer.referee == REFEREE {
            let offer = self.deal.draft(self.honest, |offer| correction(offer, 0, &lump_sums));
            self.propose(&offer, ALL).unwrap();
            self.ask_referee(&offer);
        }
    }

    /// Lets either party propose another fee after a cancellation, which only the other party can put in force.
    pub(super) fn correct_fee(&mut self) {
        if self.deal.offer.period_count() > 0 {
            return;
        }
        let proposer = self.pick(&PARTIES);
        let fee = self.random.random_range(-60..=60);
        let offer = self.deal.draft(proposer, |offer| offer.amendment.lumpSums = vec![fee; offer.payees.len()]);
        self.propose(&offer, ALL).unwrap();
        for account in [REFEREE, GATEWAY] {
            assert_declared(&self.call(|deal| deal.approve(account, &offer)));
        }
        assert_ne!(self.deal.offer, offer);
        if self.random.random() {
            self.sign(other(proposer), &offer, |deal| deal.sign(&offer)).unwrap();
        }
    }

    /// Lets the referee sign in place of the adversary, whose refusal must not prevent that.
    fn ask_referee(&mut self, offer: &Offer) {
        if self.random.random() {
            self.refuse(self.hostile, offer).unwrap();
        }
        self.sign(REFEREE, offer, |deal| deal.approve(REFEREE, offer)).unwrap();
        assert_eq!(self.deal.offer, *offer);
    }

    /// Updates what the players know after an amendment has come into force.
    pub(super) fn follow_amendment(&mut self) {
        self.version += 1;
        self.signatures.clear();
        self.rounds[0].is_corrected |= self.deal.offer.amendment.isCorrection;
        for period in self.first_undecided()..ROUNDS {
            if !self.deal.period(period.try_into().unwrap()).hasDeadline {
                self.rounds[period].deadline = None;
            }
        }
        let periods = self.deal.agreement().periods;
        let is_bound = periods >= self.periods.min(self.bound_periods());
        assert!(is_bound && periods <= self.deal.offer.period_count(), "a signature has evaded the notice");
        self.periods = periods;
    }
}
