//! The budgets and shares of the tenants, and the `[[tenant]]` section that overrides them.
use super::invalid_field;
use crate::limits::{
    ATTEMPTS_RUNNING_MAX, BUDGET_GAS, BUDGET_GAS_ANYONE, BUDGET_PERIOD, BUDGET_PERIOD_MAX, SUBSCRIPTIONS_MAX,
    TENANTS_MAX,
};
use pervade_bindings::{ConfigError, Tenant};
use serde::Deserialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// A `[[tenant]]` section, which overrides the defaults for one tenant.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RawTenant {
    account: Tenant,
    gas: Option<u64>,
    period_seconds: Option<u64>,
    #[serde(default)]
    must_pay: bool,
    subscriptions: Option<usize>,
}

/// A tenant's budget and its shares of the gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TenantLimits {
    /// The gas that the gateway spends for the tenant in each period, or `None` for no limit.
    pub(crate) gas: Option<u64>,
    pub(crate) period: Duration,
    /// Whether the tenant's messages are only published while it has an allowance for this gateway.
    pub(crate) must_pay: bool,
    pub(crate) subscriptions: usize,
    /// The number of concurrent attempts.
    pub(crate) attempts: usize,
}

/// Divides the gateway's capacity among the `named` tenants.
///
/// # Errors
/// Returns [`ConfigError::Field`] if a `[[tenant]]` section is invalid or the shares exceed the capacity.
pub(super) fn divide_capacity(
    named: &BTreeSet<Tenant>,
    overrides: &[RawTenant],
    has_default_budget: bool,
) -> Result<BTreeMap<Tenant, TenantLimits>, ConfigError> {
    if named.len() > TENANTS_MAX {
        return Err(invalid_field("tenants".to_owned(), named.len(), "at most 256 tenants are allowed"));
    }

    let mut sections = BTreeMap::new();
    for (index, section) in overrides.iter().enumerate() {
        let field = |part: &str| format!("tenant[{index}].{part}");
        if !named.contains(&section.account) {
            let problem = "no rule serves this account; list it in the tenants of an [[allow]] section";
            return Err(invalid_field(field("account"), section.account, problem));
        }
        if sections.insert(section.account, section).is_some() {
            return Err(invalid_field(field("account"), section.account, "this account already has a section"));
        }
        if section.must_pay && section.account == Tenant::Anyone {
            return Err(invalid_field(field("must_pay"), true, "only an account can be required to pay; name it"));
        }
        if section.gas == Some(0) {
            return Err(invalid_field(field("gas"), 0, "must be at least 1"));
        }
        if let Some(seconds) = section.period_seconds
            && !(1..=BUDGET_PERIOD_MAX.as_secs()).contains(&seconds)
        {
            return Err(invalid_field(field("period_seconds"), seconds, "must be between 1 and 86,400"));
        }
    }

    // The tenants without an explicit share divide the rest equally, and each of them must get at least one.
    let shares: Vec<usize> = sections.values().filter_map(|section| section.subscriptions).collect();
    let taken = shares.iter().fold(0, |sum: usize, share| sum.saturating_add(*share));
    let others = named.len().saturating_sub(shares.len());
    let Some(rest) = SUBSCRIPTIONS_MAX.checked_sub(taken).filter(|rest| *rest >= others) else {
        let problem = "the shares exceed the gateway's capacity or leave nothing for another tenant; lower them";
        return Err(invalid_field(
            "tenant.subscriptions".to_owned(),
            format!("{taken} of {SUBSCRIPTIONS_MAX}"),
            problem,
        ));
    };
    let subscriptions = rest.checked_div(others).unwrap_or_default();
    let attempts = ATTEMPTS_RUNNING_MAX.checked_div(named.len()).unwrap_or_default();

    let limits = named.iter().map(|tenant| {
        let section = sections.get(tenant);
        let default_gas = if *tenant == Tenant::Anyone { BUDGET_GAS_ANYONE } else { BUDGET_GAS };
        let limits = TenantLimits {
            gas: section.and_then(|section| section.gas).or(has_default_budget.then_some(default_gas)),
            period: section.and_then(|section| section.period_seconds).map_or(BUDGET_PERIOD, Duration::from_secs),
            must_pay: section.is_some_and(|section| section.must_pay),
            subscriptions: section.and_then(|section| section.subscriptions).unwrap_or(subscriptions),
            attempts,
        };
        (*tenant, limits)
    });
    Ok(limits.collect())
}
