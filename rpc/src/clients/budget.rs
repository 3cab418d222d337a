//! Tracks each client's use of shared resources. A [`Reservation`] holds part of a budget and releases it when dropped.
use super::{ClientId, ClientRegistry, Clients, may_take, scheduler::ScheduledTask};
use crate::{RpcError, RpcLimits};
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

/// A shared resource, other than sockets and CPU time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Budget {
    /// The bytes of requests that are being read or handled.
    Requests,
    /// The bytes of responses that clients have not read yet.
    Responses,
    /// The calls that are waiting for a block.
    Waits,
    /// The receipt requests that are waiting for a block.
    Receipts,
    /// The installed polling filters.
    Filters,
    /// The memory that polling filters use, in bytes.
    FilterBytes,
    /// The active subscriptions.
    Subscriptions,
}

/// All budgets, in declaration order.
const BUDGETS: [Budget; 7] = [
    Budget::Requests,
    Budget::Responses,
    Budget::Waits,
    Budget::Receipts,
    Budget::Filters,
    Budget::FilterBytes,
    Budget::Subscriptions,
];

impl Budget {
    /// Returns the total capacity for all clients.
    const fn max(self, limits: &RpcLimits) -> usize {
        match self {
            Self::Requests => limits.requests_bytes_max,
            Self::Responses => limits.unread_responses_bytes_max,
            Self::Waits => limits.waits_max,
            Self::Receipts => limits.receipts_waiting_max,
            Self::Filters => limits.filters_max,
            Self::FilterBytes => limits.filters_bytes_max,
            Self::Subscriptions => limits.subscriptions_max,
        }
    }

    /// Returns the name to use in error messages.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Requests => "request memory",
            Self::Responses => "response memory",
            Self::Waits => "waiting calls",
            Self::Receipts => "waiting receipt requests",
            Self::Filters => "filters",
            Self::FilterBytes => "filter memory",
            Self::Subscriptions => "subscriptions",
        }
    }
}

/// The total capacity of each budget.
#[derive(Debug)]
pub(super) struct Budgets([usize; BUDGETS.len()]);

/// The amount of each budget that is in use.
#[derive(Debug, Default)]
pub(super) struct BudgetUsage([AtomicUsize; BUDGETS.len()]);

impl Budgets {
    pub(super) fn new(limits: &RpcLimits) -> Self {
        Self(BUDGETS.map(|budget| budget.max(limits)))
    }

    fn free(&self, budget: Budget, held: usize) -> usize {
        self.0[budget as usize].saturating_sub(held)
    }
}

impl BudgetUsage {
    fn counter(&self, budget: Budget) -> &AtomicUsize {
        &self.0[budget as usize]
    }
}

/// A handle to one client's resource usage. Clones refer to the same client.
#[derive(Debug, Clone)]
pub(crate) struct Client {
    id: ClientId,
    held: Arc<BudgetUsage>,
    clients: Clients,
}

impl Client {
    pub(super) fn new(id: ClientId, held: Arc<BudgetUsage>, clients: Clients) -> Self {
        Self { id, held, clients }
    }

    pub(super) fn id(&self) -> ClientId {
        self.id
    }

    /// Wraps a task so that each poll is scheduled fairly among clients. Scheduled tasks must not be nested, or they
    /// would deadlock.
    pub(crate) fn schedule<F: Future>(&self, task: F) -> ScheduledTask<F> {
        self.clients.0.scheduler.task(self.id, task)
    }

    /// Reserves one unit of a budget.
    ///
    /// # Errors
    /// Returns [`RpcError::ClientLimitReached`] if the client already holds at least as much as is free.
    pub(crate) fn take(&self, budget: Budget) -> Result<Reservation, RpcError> {
        self.take_amount(budget, 1)
    }

    /// Reserves `amount` units of a budget.
    ///
    /// # Errors
    /// Returns [`RpcError::ClientLimitReached`] if the client already holds at least as much as is free.
    pub(crate) fn take_amount(&self, budget: Budget, amount: usize) -> Result<Reservation, RpcError> {
        let mut reservation = self.hold(budget);
        if reservation.grow(amount) {
            Ok(reservation)
        } else {
            Err(RpcError::ClientLimitReached { what: budget.name() })
        }
    }

    /// Returns an empty reservation.
    pub(super) fn hold(&self, budget: Budget) -> Reservation {
        Reservation { client: self.clone(), budget, amount: 0 }
    }

    /// Returns whether the client has memory left for another response. If not, records that a call is blocked until
    /// responses are read.
    pub(crate) fn has_capacity(&self) -> bool {
        let has_capacity = self.may_take(Budget::Responses);
        if !has_capacity {
            self.clients.0.is_blocked.store(true, Ordering::Relaxed);
        }
        has_capacity
    }

    /// Returns whether the client's unread responses fill its budget while a call is blocked.
    pub(super) fn is_blocked_by_unread_responses(&self) -> bool {
        self.clients.0.is_blocked.load(Ordering::Relaxed) && !self.may_take(Budget::Responses)
    }

    /// Returns whether the client may reserve more of a budget.
    fn may_take(&self, budget: Budget) -> bool {
        let ClientRegistry { held, budgets, .. } = &*self.clients.0;
        let all = held.counter(budget).load(Ordering::Relaxed);
        may_take(self.held.counter(budget).load(Ordering::Relaxed), budgets.free(budget, all))
    }
}

/// A part of a budget that a client holds until this value is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    client: Client,
    budget: Budget,
    amount: usize,
}

impl Reservation {
    pub(super) fn amount(&self) -> usize {
        self.amount
    }

    pub(super) fn client(&self) -> &Client {
        &self.client
    }

    /// Increases the reservation, and returns whether the client was within its limit. The amount is counted either
    /// way, because the memory is already in use.
    pub(super) fn grow(&mut self, amount: usize) -> bool {
        self.amount = self.amount.saturating_add(amount);
        let ClientRegistry { held, budgets, .. } = &*self.client.clients.0;
        let own = self.client.held.counter(self.budget).fetch_add(amount, Ordering::Relaxed);
        let all = held.counter(self.budget).fetch_add(amount, Ordering::Relaxed);
        may_take(own, budgets.free(self.budget, all))
    }

    /// Releases up to `amount` units.
    pub(super) fn shrink(&mut self, amount: usize) {
        let amount = amount.min(self.amount);
        self.amount -= amount;
        self.client.held.counter(self.budget).fetch_sub(amount, Ordering::Relaxed);
        self.client.clients.0.held.counter(self.budget).fetch_sub(amount, Ordering::Relaxed);
        if self.budget == Budget::Responses && amount > 0 {
            self.client.clients.on_responses_read();
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.shrink(self.amount);
    }
}
