//! Tells the operator when a party that the node serves can lose money.
use metrics::{describe_counter, describe_gauge, gauge};
use pervade_contracts::agreements::{Offer, Statement};
use std::collections::BTreeMap;

/// The reason why an agreement needs a person, from the least to the most urgent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Risk {
    Silence,
    Amendment,
    Funding,
    Held,
    Readings,
    Arbiter,
    Statement,
}

/// The label of each risk in the metric, and the remedy.
const REASONS: [(&str, &str); 7] = [
    ("silence", "repair the silent meter, or run `pervade agreement replace`; see `pervade explain --agreement`"),
    ("amendment", "read it with `pervade agreement review`, and then accept, consent or decline"),
    ("funding", "run `pervade agreement fund`, or the agreement ends with its last funded period"),
    (
        "held",
        "accept the estimate or agree on shares with `pervade agreement settle`, or ask the referee, before the ruling time ends",
    ),
    ("readings", "deliver the missing readings before the waiting time ends; see `pervade explain --agreement`"),
    ("arbiter", "ask the arbiter to check its node, or name another with `pervade agreement amend --arbiter`"),
    ("statement", "remove the cause that `pervade status` names"),
];

/// What is at risk in one agreement.
#[derive(Debug, Clone, Default)]
pub(crate) struct Exposure {
    pub(crate) risk: Option<Risk>,
    /// The reason for [`Risk::Statement`], with its remedy.
    pub(crate) problem: Option<String>,
    /// The held amount in the currency's smallest unit. It is zero if the agreement is confidential.
    held: u128,
    currency: String,
}

impl Exposure {
    pub(crate) fn raise(&mut self, risk: Risk) {
        self.risk = self.risk.max(Some(risk));
    }

    /// Notes that the node cannot do its part.
    pub(crate) fn fail(&mut self, problem: String) {
        self.raise(Risk::Statement);
        self.problem.get_or_insert(problem);
    }

    /// Adds the amount that a statement holds.
    pub(crate) fn hold(&mut self, risk: Risk, offer: &Offer, statement: &Statement) {
        self.raise(risk);
        self.held = statement.amounts.iter().map(|amount| amount.held).fold(self.held, u128::saturating_add);
        self.currency = match offer.money.token {
            _ if offer.is_on_account() => offer.money.currency.escape_ascii().to_string(),
            token if token.is_zero() => "ether".into(),
            token => token.to_string(),
        };
    }

    /// Logs the risk if it is new.
    pub(crate) fn announce(&self, agreement: u64, before: &Self) {
        if let Some(risk) = self.risk.filter(|_| self.risk != before.risk) {
            let (reason, remedy) = REASONS[risk as usize];
            let problem = self.problem.as_deref();
            tracing::warn!(agreement, reason, problem, remedy, "an amount in an agreement is at risk");
        }
    }
}

/// The held amounts by currency. A currency stays listed, because the recorder cannot remove a metric.
#[derive(Default)]
pub(crate) struct RiskGauges(BTreeMap<String, f64>);

impl RiskGauges {
    pub(crate) fn record<'a>(&mut self, exposures: impl Iterator<Item = &'a Exposure>) {
        let mut counts = [0_u32; REASONS.len()];
        self.0.values_mut().for_each(|sum| *sum = 0.0);
        for exposure in exposures {
            let Some(risk) = exposure.risk else { continue };
            counts[risk as usize] += 1;
            if exposure.held > 0 {
                *self.0.entry(exposure.currency.clone()).or_default() += exposure.held as f64;
            }
        }
        for ((reason, _), count) in REASONS.into_iter().zip(counts) {
            gauge!("pervade_agreements_at_risk", "reason" => reason).set(count);
        }
        for (currency, sum) in &self.0 {
            gauge!("pervade_agreements_held_amount", "currency" => currency.clone()).set(*sum);
        }
    }
}

/// Registers the descriptions of the metrics of agreements.
pub fn describe_metrics() {
    describe_gauge!("pervade_agreements_open", "Offers and agreements in which the node has a part");
    describe_gauge!("pervade_agreements_at_risk", "Agreements that need a person, by reason");
    describe_gauge!("pervade_agreements_held_amount", "Held amounts in the smallest unit, except confidential ones");
    describe_gauge!("pervade_agreements_failing", "Whether the agent cannot read the chain, send transactions or rule");
    describe_gauge!("pervade_consensus_key_replaced", "Whether the node's validator has another consensus key");
    describe_counter!("pervade_agreements_evaluations_total", "Attempts of the agent to bill a period");
}
