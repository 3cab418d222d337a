//! What the honest party, the arbiter and the referee do in a block that is not censored.
use super::*;

impl Game<'_> {
    /// Returns the statement for the committed readings. Within the tolerance, it is the worst one for the honest party.
    pub(super) fn evaluate(&self, period: u16) -> Statement {
        let round = &self.rounds[usize::from(period)];
        let amount = |payee| {
            let (least, most) = round.range(payee, &self.deal.offer.money);
            let estimate = if self.honest == SUPPLIER { least } else { most };
            if most - least <= TOLERANCE { (estimate, 0) } else { (least, i128::abs_diff(most, least)) }
        };
        let bill = self.deal.bill(period, &(0..round.readings.len()).map(amount).collect::<Vec<_>>());
        Statement {
            billedUntil: bill.billedUntil - round.deferred,
            isComplete: round.is_complete,
            customerReserve: 5 * u128::from(round.deferred),
            ..bill
        }
    }

    /// Returns the shares that pay each payee the truth.
    pub(super) fn fair_shares(&self, period: u16, statement: &Statement) -> Vec<u16> {
        let round = &self.rounds[usize::from(period)];
        let money = round.money.as_ref().unwrap_or(&self.deal.offer.money);
        let share = |(payee, amount): (usize, &Amount)| {
            let missing = round.truth(payee, money).abs_diff(amount.due).min(amount.held);
            u16::try_from((missing * 10_000).div_ceil(amount.held.max(1))).unwrap()
        };
        statement.amounts.iter().enumerate().map(share).collect()
    }

    pub(super) fn follow_protocol(&mut self) {
        for period in 0..self.periods {
            let index = usize::from(period);
            let now = self.deal.now();
            let end = self.deal.end(period);
            let round = &mut self.rounds[index];
            if period >= self.periods || now < end || round.settled.is_some() {
                continue;
            }
            if !self.is_source_hostile
                && round.stage() == Stage::Open
                && round.decided.is_none()
                && now >= end + round.outage
            {
                for [small, large] in &mut round.readings {
                    small.is_committed = true;
                    large.is_committed |= !round.has_gap;
                }
            }
            if self.first_undecided() == index {
                self.state(period);
            }
            let round = &self.rounds[index];
            let is_due = round.deadline.is_none_or(|(_, time)| now >= time);
            match round.decided.clone() {
                _ if round.settled.is_some() => {}
                Some(statement) => self.divide(period, &statement, is_due),
                None if round.stage() == Stage::Disputed && self.random.random() => self.arbitrate(period, is_due),
                None if is_due => drop(self.call(|deal| deal.proceed(period))),
                None => {}
            }
        }
        if self.random.random_ratio(1, 4) {
            self.review();
        }
    }

    /// States once per version before the closing, if the bill holds nothing, and once after it.
    fn state(&mut self, period: u16) {
        let statement = self.evaluate(period);
        let party = self.honest;
        let round = &mut self.rounds[usize::from(period)];
        let stage = if round.stage() == Stage::Open { Stage::Open } else { Stage::Closed };
        let is_new = round.stated.last().is_none_or(|(version, then, _)| (*version, *then) != (self.version, stage));
        if is_new && (stage == Stage::Closed || !statement.isHeld) {
            round.stated.push((self.version, stage, statement.clone()));
            // An agent with several agreements states in multicalls, in which other steps can fail.
            let offer = self.deal.offer.clone();
            let call = abi::stateCall { offer, period, party, stage, statement, basis: Bytes::new() };
            let gas_limit = u32::try_from(self.deal.offer.step_gas_limit(self.deal.validators.len())).unwrap();
            let steps = [1_000, gas_limit].map(|gas| abi::Step { gasLimit: gas, input: call.abi_encode().into() });
            let both = abi::multicallCall { steps: steps.into() };
            self.call(|deal| deal.pay(AGENT, U256::ZERO, &both).map(|done| assert_eq!(done, [false, true]))).unwrap();
        }
    }

    fn arbitrate(&mut self, period: u16, is_due: bool) {
        let offer = &self.deal.offer;
        if self.is_arbiter_absent && offer.arbiter == ARBITER {
            if offer.is_public() || offer.referee == REFEREE {
                if is_due {
                    self.replace_arbiter();
                }
                return;
            }
            if self.deal.now() < offer.boundary(0) + ABSENCE {
                return;
            }
        }
        let validator = self.deal.validators[self.random.random_range(1..4)];
        let arbiter = if offer.arbiter.is_zero() { validator } else { offer.arbiter };
        let statement = self.evaluate(period);
        self.call(|deal| deal.rule(arbiter, arbiter, period, &statement)).unwrap();
    }

    fn divide(&mut self, period: u16, statement: &Statement, is_due: bool) {
        let shares = self.fair_shares(period, statement);
        let party = self.honest;
        let round = &self.rounds[usize::from(period)];
        let likes_estimate = |(payee, amount): (usize, &Amount)| {
            let estimate = amount.settled(Decider::Estimate, None);
            self.loss(round.truth(payee, round.money.as_ref().unwrap()), estimate) <= 0
        };
        if statement.amounts.iter().enumerate().all(likes_estimate) && !is_due {
            self.call(|deal| deal.accept_estimate(party, period, statement)).unwrap();
        }
        if self.rounds[usize::from(period)].settled.is_some() {
            return;
        }
        if self.deal.offer.referee == REFEREE {
            self.call(|deal| deal.share(REFEREE, period, statement, &shares)).unwrap();
        } else if is_due {
            self.call(|deal| deal.settle_by_default(period, statement)).ok();
        } else if self.random.random() {
            self.call(|deal| deal.share(party, period, statement, &shares)).unwrap();
        }
    }
}
