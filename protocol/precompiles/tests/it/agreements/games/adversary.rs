//! The adversary's moves. The contract refuses many of them.
use super::*;

impl Game<'_> {
    /// Returns the truth, the greediest lie, a truth that ends the agreement, or an old statement of the honest party.
    fn claim(&mut self, period: u16) -> Statement {
        let truth = self.evaluate(period);
        let greed = if self.hostile == SUPPLIER { READINGS_MAX } else { -10 };
        match (self.random.random_range(0..6), self.rounds[usize::from(period)].stated.first()) {
            (0, Some((.., old))) => old.clone(),
            (1, _) => Statement { isComplete: true, ..truth },
            (2 | 3, _) => truth,
            _ => self.deal.bill(period, &vec![(greed, 0); truth.amounts.len()]),
        }
    }

    pub(super) fn attack(&mut self) {
        if self.random.random_ratio(1, 6) {
            return self.negotiate();
        }
        let any = self.random.random_range(0..self.deal.offer.period_count().max(1));
        let current =
            (0..self.periods).find(|period| self.rounds[usize::from(*period)].settled.is_none()).unwrap_or(any);
        let period = self.pick(&[any, current]);
        let party = self.hostile;
        let validator = self.deal.validators[0];
        let retired = self.deal.retired.last().copied().unwrap_or(GATEWAY);
        let key = self.pick(&[party, GATEWAY, validator, retired]);
        let account = self.pick(&[key, key, self.honest, ARBITER, self.deal.validators[1]]);
        let claim = self.claim(period);
        let round = &self.rounds[usize::from(period)];
        let stage = round.stage();
        let decided = round.decided.clone().unwrap_or_else(|| claim.clone());
        let result = match (self.random.random_range(0..20), stage) {
            (0..6, Stage::Open) => return self.commit(period),
            (0, Stage::Disputed) if self.deal.retired.len() < 20 => return self.replace_validator(period),
            (0..6, Stage::Disputed) | (6, _) => self.call(|deal| deal.rule(key, account, period, &claim)),
            (0..10, Stage::Held) | (7, _) => {
                let greed = vec![if party == SUPPLIER { FULL_SHARE } else { 0 }; decided.amounts.len()];
                let shares = self.pick(&[greed, self.fair_shares(period, &decided)]);
                let from = self.pick(&[party, key]);
                let statement = self.pick(&[&decided, &decided, &claim]);
                self.call(|deal| deal.share(from, period, statement, &shares))
            }
            (10..13, Stage::Held) => self.call(|deal| deal.settle_by_default(period, &decided)),
            (13..15, Stage::Held) => self.call(|deal| deal.accept_estimate(party, period, &decided)),
            (0..12, _) => self.call(|deal| deal.state_as(party, party, period, stage, &claim)),
            (12, _) => self.call(|deal| deal.state_as(key, account, period, stage, &claim)),
            (13..17, _) => self.call(|deal| deal.proceed(period)),
            _ => self.administer(key),
        };
        assert_declared(&result);
    }

    fn commit(&mut self, period: u16) {
        let round = &mut self.rounds[usize::from(period)];
        let payee = self.random.random_range(0..round.readings.len());
        round.readings[payee][self.random.random_range(0..2)].is_committed |= round.decided.is_none();
    }

    /// Lies with a validator, and again with its successor.
    fn replace_validator(&mut self, period: u16) {
        let claim = self.claim(period);
        let old = self.deal.validators[0];
        self.call(|deal| deal.rule(old, old, period, &claim)).ok();
        self.deal.replace_validator(0);
        self.call(|deal| deal.rule(deal.validators[0], deal.validators[0], period, &claim)).ok();
        self.count("Replaced validator".into());
    }

    fn administer(&mut self, key: Address) -> Sent {
        let party = self.hostile;
        let now = self.deal.now();
        match self.random.random_range(0..7) {
            0 => {
                self.deal.give_notice(key)?;
                assert_eq!(key, party);
                self.periods = self.periods.min(self.bound_periods());
            }
            1 | 2 => {
                self.deal.fund(party, self.periods + 1)?;
                let notice = u64::from(self.deal.offer.timing.noticeSeconds);
                assert!(now + notice < self.deal.end(self.periods - 1), "the last period has changed too late");
                self.periods += 1;
            }
            3 => self.deal.set_agent(party, key),
            4 => self.deal.withdraw(key, self.deal.offer.money.token)?,
            5 => assert!(self.deal.decline(key).is_err()),
            _ => assert!(self.deal.accept(party, 1).is_err() && self.deal.consent(key).is_err()),
        }
        Ok(())
    }
}

/// Asserts that the contract has not panicked or run out of gas.
pub(super) fn assert_declared(result: &Sent) {
    assert!(result.as_ref().err().is_none_or(|failure| failure.reason().contains(": ")), "undeclared {result:?}");
}
