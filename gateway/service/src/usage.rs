//! Tracks each tenant's use of its gas budget and of its share of the attempts.
//!
//! A pending transaction reserves its gas limit, and an included one is charged the gas that it used. A tenant may
//! send while it has any budget left, so its last transaction can exceed the budget. The excess counts toward the
//! following periods. Gas that the tenant refunds on chain does not count. The journal keeps what each tenant has
//! spent, so that a restart or a reload does not renew its budget.
use super::status::TenantStatus;
use crate::config::{ServiceSettings, TenantLimits};
use alloy_primitives::{Address, B256};
use alloy_sol_types::SolValue;
use pervade_bindings::Tenant;
use pervade_journal::{Journal, JournalError, Table, Transaction};
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The key is a tenant as text, and the value `abi.encode(uint64 periodStartMs, uint64 spent)`.
const BUDGETS: Table = Table("budgets");

/// The gas that is set aside for a pending transaction.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reservation {
    pub(crate) tenant: Tenant,
    pub(crate) gas: u64,
}

/// A slot for one attempt, which is freed on drop.
#[derive(Debug)]
pub(crate) struct AttemptPermit {
    _attempt: OwnedSemaphorePermit,
    _retry: Option<OwnedSemaphorePermit>,
}

#[derive(Debug)]
struct TenantUsage {
    limits: TenantLimits,
    period_start: Instant,
    spent: u64,
    /// Whether gas has been charged to a budget since the journal was last written.
    is_unsaved: bool,
    reserved: u64,
    /// Whether the tenant must pay for its messages but has no funded allowance.
    is_unpaid: bool,
    attempts: Arc<Semaphore>,
    /// The slots for retries. They are half of those for attempts, so that unresponsive devices cannot starve new requests.
    retries: Arc<Semaphore>,
}

impl TenantUsage {
    fn has_budget(&self) -> bool {
        self.limits.gas.is_none_or(|gas| self.spent.saturating_add(self.reserved) < gas)
    }

    /// Returns the reason why the tenant is held back until a later period, if it is.
    fn problem(&self, tenant: Tenant) -> Option<String> {
        let gas = self.limits.gas.filter(|gas| self.spent >= *gas)?;
        Some(format!(
            "tenant {tenant} has used its budget of {gas} gas per {} s, so its requests and messages wait; the \
             operator can raise gas in its [[tenant]] section, or the tenant can pay for its messages with `pervade \
             gateway allowance`",
            self.limits.period.as_secs()
        ))
    }

    /// Returns the reason why the tenant's messages wait for payment, if they do.
    fn payment_problem(&self, tenant: Tenant) -> Option<String> {
        self.is_unpaid.then(|| {
            format!(
                "tenant {tenant} must pay for its messages but has no funded allowance, so they wait; it can grant one \
                 with `pervade gateway allowance`"
            )
        })
    }
}

/// The usage of all tenants. An unknown tenant has no budget and no slots.
#[derive(Debug)]
pub(crate) struct Usage {
    tenants: BTreeMap<Tenant, TenantUsage>,
    /// The reservations by transaction hash.
    pending: BTreeMap<B256, Reservation>,
}

impl Usage {
    pub(crate) fn new(settings: &ServiceSettings, now: Instant) -> Self {
        let usage = |limits: TenantLimits| TenantUsage {
            limits,
            period_start: now,
            spent: 0,
            is_unsaved: false,
            reserved: 0,
            is_unpaid: limits.must_pay,
            attempts: Arc::new(Semaphore::new(limits.attempts)),
            retries: Arc::new(Semaphore::new(limits.attempts.div_ceil(2))),
        };
        let tenants = settings.tenants.iter().map(|(tenant, limits)| (*tenant, usage(*limits))).collect();
        Self { tenants, pending: BTreeMap::new() }
    }

    /// Continues the periods of an earlier process, with the gas that the tenants have spent in them.
    pub(crate) async fn load(&mut self, journal: &Journal) -> Result<(), JournalError> {
        let rows = journal.transact(|transaction| transaction.rows(BUDGETS, &[], None, usize::MAX)).await?;
        let now = Instant::now();
        for (tenant, usage) in &mut self.tenants {
            let row = rows.iter().find(|row| row.key == tenant.to_string().as_bytes());
            let (Some(row), Some(gas)) = (row, usage.limits.gas) else { continue };
            let (start_ms, spent) =
                <(u64, u64)>::abi_decode_params(&row.value).map_err(|_| JournalError::Corrupt("budget"))?;
            let age_ms = journal.now_ms().saturating_sub(start_ms);
            let period_ms = (usage.limits.period.as_millis() as u64).max(1);
            usage.spent = spent.saturating_sub(gas.saturating_mul(age_ms / period_ms));
            usage.period_start = now.checked_sub(Duration::from_millis(age_ms % period_ms)).unwrap_or(now);
        }
        Ok(())
    }

    /// Writes what the tenants have spent since the last call. It becomes durable with the journal's next sync.
    pub(crate) async fn save(&mut self, journal: &Journal) -> Result<(), JournalError> {
        let unsaved = self.tenants.iter().filter(|(_, usage)| usage.is_unsaved);
        let rows = Vec::from_iter(unsaved.map(|(tenant, usage)| {
            let start_ms = journal.now_ms().saturating_sub(usage.period_start.elapsed().as_millis() as u64);
            (tenant.to_string(), (start_ms, usage.spent).abi_encode_params())
        }));
        if rows.is_empty() {
            return Ok(());
        }
        let write = move |transaction: &mut Transaction<'_>| {
            transaction.defer();
            rows.iter().try_for_each(|(tenant, value)| transaction.put(BUDGETS, tenant.as_bytes(), value))
        };
        journal.transact(write).await?;
        self.tenants.values_mut().for_each(|usage| usage.is_unsaved = false);
        Ok(())
    }

    /// Credits each tenant with the budgets of the periods that have started. Unused gas does not accumulate.
    pub(crate) fn renew(&mut self, now: Instant) {
        for usage in self.tenants.values_mut() {
            while let Some(end) = usage.period_start.checked_add(usage.limits.period).filter(|end| *end <= now) {
                usage.period_start = end;
                usage.spent = usage.spent.saturating_sub(usage.limits.gas.unwrap_or(u64::MAX));
            }
        }
    }

    /// Returns whether the gateway may send a transaction for a tenant.
    pub(crate) fn has_budget(&self, tenant: Tenant) -> bool {
        self.tenants.get(&tenant).is_some_and(TenantUsage::has_budget)
    }

    /// Returns whether the gateway may send a batch of a tenant's messages.
    pub(crate) fn may_publish(&self, tenant: Tenant) -> bool {
        self.tenants.get(&tenant).is_some_and(|usage| usage.has_budget() && !usage.is_unpaid)
    }

    /// Records the tenants that must pay but have no funded allowance.
    pub(crate) fn set_unpaid(&mut self, accounts: &[Address]) {
        for (tenant, usage) in &mut self.tenants {
            if let Tenant::Account(account) = tenant {
                usage.is_unpaid = accounts.contains(account);
            }
        }
    }

    /// Returns the reason why a tenant is held back until a later period, if it is.
    pub(crate) fn problem(&self, tenant: Tenant) -> Option<String> {
        self.tenants.get(&tenant)?.problem(tenant)
    }

    /// Returns whether a tenant may start the attempt with this number. It needs a budget, because the result could
    /// not be reported otherwise.
    pub(crate) fn may_attempt(&self, tenant: Tenant, attempt: u32) -> bool {
        self.tenants.get(&tenant).is_some_and(|usage| {
            let has_retry_slot = attempt <= 1 || usage.retries.available_permits() > 0;
            usage.has_budget() && usage.attempts.available_permits() > 0 && has_retry_slot
        })
    }

    /// Takes a slot for the attempt with this number, if one is free.
    pub(crate) fn start_attempt(&self, tenant: Tenant, attempt: u32) -> Option<AttemptPermit> {
        let usage = self.tenants.get(&tenant)?;
        let retry = (attempt > 1).then(|| usage.retries.clone().try_acquire_owned()).transpose().ok()?;
        Some(AttemptPermit { _attempt: usage.attempts.clone().try_acquire_owned().ok()?, _retry: retry })
    }

    /// Reserves the gas limit of a transaction that was sent.
    pub(crate) fn reserve(&mut self, hash: B256, reservation: Reservation) {
        if let Some(usage) = self.tenants.get_mut(&reservation.tenant)
            && self.pending.insert(hash, reservation).is_none()
        {
            usage.reserved = usage.reserved.saturating_add(reservation.gas);
        }
    }

    /// Moves a reservation to the transaction that has replaced its own.
    pub(crate) fn replace(&mut self, replaced: B256, replacement: B256) {
        if let Some(reservation) = self.pending.remove(&replaced) {
            self.pending.insert(replacement, reservation);
        }
    }

    /// Returns the tenants whose messages must wait, each with the reason. That is `None` while it is only because
    /// pending transactions have reserved the rest of the budget.
    pub(crate) fn held_back(&self) -> impl Iterator<Item = (Tenant, Option<String>)> {
        let held = self.tenants.iter().filter(|(tenant, _)| !self.may_publish(**tenant));
        held.map(|(tenant, usage)| (*tenant, usage.problem(*tenant).or_else(|| usage.payment_problem(*tenant))))
    }

    /// Returns the hashes of the transactions that have a reservation.
    pub(crate) fn pending(&self) -> Vec<B256> {
        self.pending.keys().copied().collect()
    }

    /// Replaces a reservation with the gas that was used. If that is unknown, the whole gas limit is charged.
    pub(crate) fn settle(&mut self, hash: B256, gas_used: Option<u64>) {
        let Some(Reservation { tenant, gas }) = self.pending.remove(&hash) else { return };
        let Some(usage) = self.tenants.get_mut(&tenant) else { return };
        let was_exhausted = usage.problem(tenant).is_some();
        usage.reserved = usage.reserved.saturating_sub(gas);
        usage.spent = usage.spent.saturating_add(gas_used.unwrap_or(gas));
        usage.is_unsaved = usage.limits.gas.is_some();
        if !was_exhausted && usage.problem(tenant).is_some() {
            tracing::warn!(%tenant, gas = usage.spent, "tenant has used its gas budget; holding back its work");
        }
    }

    /// Returns the status of each tenant, without its subscriptions and messages.
    pub(crate) fn statuses(&self) -> impl Iterator<Item = (Tenant, TenantStatus)> {
        self.tenants.iter().map(|(tenant, usage)| {
            let status = TenantStatus {
                account: match tenant {
                    Tenant::Account(account) => Some(*account),
                    Tenant::Anyone => None,
                },
                gas_used: usage.spent,
                gas_budget: usage.limits.gas,
                period_seconds: usage.limits.period.as_secs(),
                attempts: usage.limits.attempts.saturating_sub(usage.attempts.available_permits()),
                attempts_max: usage.limits.attempts,
                subscriptions_max: usage.limits.subscriptions,
                problem: usage.problem(*tenant).or_else(|| usage.payment_problem(*tenant)).unwrap_or_default(),
                ..TenantStatus::default()
            };
            (*tenant, status)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{GatewayConfig, limits::BUDGET_PERIOD};
    use alloy_primitives::Address;

    const LIMITED: Tenant = Tenant::Account(Address::repeat_byte(1));

    fn usage(now: Instant) -> Usage {
        let mut config = GatewayConfig::from_text(&format!("[[tenant]]\naccount = '{LIMITED}'\ngas = 100"));
        config.bindings.allow_url("mqtt://localhost", &[LIMITED, Tenant::Anyone]).unwrap();
        Usage::new(&config.into_setup().settings, now)
    }

    #[test]
    fn reserves_gas_limit_and_charges_gas_used() {
        let mut usage = usage(Instant::now());
        let [first, second] = [1, 2].map(B256::repeat_byte);
        usage.reserve(first, Reservation { tenant: LIMITED, gas: 100 });
        assert_eq!((usage.has_budget(LIMITED), usage.problem(LIMITED)), (false, None));
        usage.settle(first, Some(99));
        assert!(usage.has_budget(LIMITED));
        usage.reserve(second, Reservation { tenant: LIMITED, gas: 1 });
        usage.settle(second, None);
        assert!(!usage.has_budget(LIMITED) && !usage.may_attempt(LIMITED, 1));
        assert!(usage.problem(LIMITED).unwrap().contains(&LIMITED.to_string()));
        assert!(usage.may_attempt(Tenant::Anyone, 1) && !usage.has_budget(Tenant::Account(Address::ZERO)));
    }

    #[test]
    fn tenant_that_must_pay_publishes_only_with_an_allowance() {
        let mut config = GatewayConfig::from_text(&format!("[[tenant]]\naccount = '{LIMITED}'\nmust_pay = true"));
        config.bindings.allow_url("mqtt://localhost", &[LIMITED, Tenant::Anyone]).unwrap();
        let now = Instant::now();
        let account = Address::repeat_byte(1);
        let mut usage = Usage::new(&config.into_setup().settings, now);
        assert!(!usage.may_publish(LIMITED) && usage.may_attempt(LIMITED, 1) && usage.may_publish(Tenant::Anyone));
        for available in [1, 0] {
            usage.set_unpaid((available == 0).then_some(account).as_slice());
            assert_eq!(usage.may_publish(LIMITED), available > 0);
            assert_eq!(usage.statuses().all(|(_, status)| status.problem.is_empty()), available > 0);
        }
    }

    #[test]
    fn carries_excess_but_not_savings_into_later_periods() {
        let start = Instant::now();
        let mut usage = usage(start);
        usage.renew(start + 10 * BUDGET_PERIOD);
        usage.reserve(B256::ZERO, Reservation { tenant: LIMITED, gas: 250 });
        usage.settle(B256::ZERO, None);
        usage.renew(start + 12 * BUDGET_PERIOD - Duration::from_nanos(1));
        assert!(!usage.has_budget(LIMITED));
        usage.renew(start + 12 * BUDGET_PERIOD);
        assert!(usage.has_budget(LIMITED));
    }

    #[tokio::test]
    async fn restart_renews_only_the_periods_that_have_passed() {
        // The tenant has spent two and a half budgets in a period that began a period and a half ago.
        let journal = Journal::in_memory();
        let mut before = usage(Instant::now().checked_sub(BUDGET_PERIOD * 3 / 2).unwrap());
        before.reserve(B256::ZERO, Reservation { tenant: LIMITED, gas: 250 });
        before.settle(B256::ZERO, None);
        before.save(&journal).await.unwrap();

        let mut after = usage(Instant::now());
        after.load(&journal).await.unwrap();
        assert_eq!((after.tenants[&LIMITED].spent, after.has_budget(LIMITED)), (150, false));
        after.renew(Instant::now() + BUDGET_PERIOD * 2 / 3);
        assert_eq!(after.tenants[&LIMITED].spent, 50);
    }

    #[test]
    fn limits_attempts_and_retries_per_tenant() {
        // Each of the two tenants has half of the attempts, and may use half of those for retries.
        let share = crate::limits::ATTEMPTS_RUNNING_MAX / 2;
        let usage = usage(Instant::now());
        let mut permits: Vec<_> = std::iter::from_fn(|| usage.start_attempt(LIMITED, 2)).collect();
        assert_eq!(
            (permits.len(), usage.may_attempt(LIMITED, 2), usage.may_attempt(LIMITED, 1)),
            (share / 2, false, true)
        );
        permits.extend(std::iter::from_fn(|| usage.start_attempt(LIMITED, 1)));
        assert_eq!((permits.len(), usage.may_attempt(LIMITED, 1)), (share, false));
        assert!(usage.may_attempt(Tenant::Anyone, 2));
        permits.pop();
        assert!(usage.may_attempt(LIMITED, 1));
    }
}
