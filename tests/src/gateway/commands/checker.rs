//! Compares what one device has received with what the contract was told. It uses no code of the gateway.
use crate::gateway::now_ms;
use eyre::ensure;
use std::collections::BTreeMap;

/// The time by which a receipt may follow the start of the deadline's second. Brokers count in whole seconds too.
const ROUNDING_MS: u64 = 2_000;

/// The enum `CommandOutcome` of `ThingClient.sol`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ContractOutcome {
    /// The device may or may not have executed the command.
    Unknown,
    /// The device has executed it.
    Confirmed,
    /// The device has refused it.
    Refused,
    /// A newer write has replaced it.
    Replaced,
    /// It was not sent.
    NotSent,
    /// A broker has taken it.
    HandedOver,
}

impl ContractOutcome {
    pub(super) const ALL: [Self; 6] =
        [Self::Unknown, Self::Confirmed, Self::Refused, Self::Replaced, Self::NotSent, Self::HandedOver];
}

/// A command that the contract has issued. The values of a device's commands increase.
#[derive(Debug, Clone, Copy)]
pub(super) struct Issued {
    pub(super) device: usize,
    pub(super) value: u64,
    /// Whether it is a write, which is idempotent.
    pub(super) is_write: bool,
    /// The deadline in Unix seconds.
    pub(super) deadline: u64,
    /// The Unix times in milliseconds between which the command was open.
    pub(super) open_ms: [u64; 2],
    pub(super) outcome: Option<ContractOutcome>,
}

impl Issued {
    /// Notes an outcome on chain, which must never change.
    pub(super) fn end(&mut self, outcome: ContractOutcome) -> eyre::Result<()> {
        ensure!(*self.outcome.get_or_insert(outcome) == outcome, "false outcome: {outcome:?} after {self:?}");
        self.open_ms[1] = self.open_ms[1].min(now_ms());
        Ok(())
    }
}

/// A command that a device has received.
#[derive(Debug, Clone, Copy)]
pub(super) struct Receipt {
    pub(super) value: u64,
    pub(super) at_ms: u64,
}

pub(super) fn check(issued: &[Issued], receipts: &[Receipt]) -> eyre::Result<()> {
    for pair in receipts.windows(2) {
        ensure!(pair[0].value <= pair[1].value, "out of order: {pair:?}");
    }
    let mut times = BTreeMap::<u64, Vec<u64>>::new();
    receipts.iter().for_each(|receipt| times.entry(receipt.value).or_default().push(receipt.at_ms));
    for (index, command) in issued.iter().enumerate() {
        let times = times.remove(&command.value).unwrap_or_default();
        ensure!(times.len() <= 1 || command.is_write, "repeated: {command:?} at {times:?}");
        ensure!(times.iter().all(|at| *at < command.deadline * 1_000 + ROUNDING_MS), "late: {command:?} at {times:?}");
        let is_true = match command.outcome {
            Some(ContractOutcome::Confirmed) => !times.is_empty() && command.value % 10 != 7,
            Some(ContractOutcome::Refused) => !times.is_empty() && command.value % 10 == 7,
            Some(ContractOutcome::Replaced) => {
                times.is_empty() && command.is_write && issued[index + 1..].iter().any(|newer| newer.is_write)
            }
            Some(ContractOutcome::NotSent) => times.is_empty(),
            Some(ContractOutcome::Unknown | ContractOutcome::HandedOver) => true,
            None => false,
        };
        ensure!(is_true, "false outcome: {command:?}, received at {times:?}");
    }
    ensure!(times.is_empty(), "commands that nobody issued: {times:?}");
    Ok(())
}
