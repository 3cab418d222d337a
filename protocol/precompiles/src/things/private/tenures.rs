//! The tenures of a stream's gateways, which tell a gateway that was down whether the stream has left it and returned.
//!
//! The assignments of a stream are numbered from 1. Number 0 is the list of its registration, or the list that it had
//! when version 4 began. An account in the latter list has a word of zeros, which reads as such a tenure.
use super::{StreamRecord, abi};
use crate::{
    Frame,
    error::check_limit,
    slots::offset,
    things::{
        Result,
        entry::{GATEWAYS, read_accounts},
    },
};
use alloy_primitives::{Address, B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrecompile::Limit,
    private::layout::{pack, unpack},
};
use std::cmp::Reverse;

const ASSIGNMENTS: u64 = 27;
const TENURES: u64 = 28;
const TENURE_BITS: [usize; 5] = [48, 48, 48, 48, 1];

/// The consecutive assignments that name an account.
#[derive(Debug, Clone, Copy, Default)]
struct Tenure {
    /// The number and the block of the assignment that added the account.
    added: u64,
    added_block: u64,
    /// The number of the assignment that removed it, or zero.
    removed: u64,
    /// The number of the account's earlier tenures.
    earlier: u64,
    /// Whether the account has committed in this tenure, or the tenure began with the registration.
    is_settled: bool,
}

impl Tenure {
    fn load(frame: &mut Frame<'_>, slot: U256) -> Result<Self> {
        let [added, added_block, removed, earlier, is_settled] = unpack(TENURE_BITS, frame.load(THINGS_ADDRESS, slot)?);
        Ok(Self { added, added_block, removed, earlier, is_settled: is_settled != 0 })
    }

    fn store(self, frame: &mut Frame<'_>, slot: U256) -> Result<()> {
        let fields = [self.added, self.added_block, self.removed, self.earlier, self.is_settled.into()];
        frame.store(THINGS_ADDRESS, slot, pack(TENURE_BITS, fields))
    }

    /// Returns the number of the first assignment after the tenure, or `u64::MAX` if it has not ended.
    fn end(self) -> u64 {
        if self.removed == 0 { u64::MAX } else { self.removed }
    }
}

/// Returns the slot of an account's latest tenure. The earlier ones are the elements of an array at that slot.
fn latest_slot(frame: &mut Frame<'_>, stream: &StreamRecord, account: Address) -> Result<U256> {
    frame.mapping_of_account(stream.slot(TENURES), account)
}

fn listed(frame: &mut Frame<'_>, stream: &StreamRecord) -> Result<Vec<Address>> {
    read_accounts(frame, offset(stream.entry.slot, GATEWAYS))
}

/// Records that one of the stream's gateways has committed, or that the stream is being registered with it.
pub(super) fn settle(frame: &mut Frame<'_>, stream: &StreamRecord, gateway: Address) -> Result<()> {
    if !frame.rules().features.gateway_tenures {
        return Ok(());
    }
    let slot = latest_slot(frame, stream, gateway)?;
    let tenure = Tenure::load(frame, slot)?;
    if tenure.is_settled { Ok(()) } else { Tenure { is_settled: true, ..tenure }.store(frame, slot) }
}

/// Records an assignment of a stream that still has its previous gateways.
pub(in crate::things) fn record_assignment(frame: &mut Frame<'_>, name: B256, gateways: &[Address]) -> Result<()> {
    if !frame.rules().features.gateway_tenures {
        return Ok(());
    }
    let stream = StreamRecord::load(frame, name)?;
    let previous = listed(frame, &stream)?;
    let count: u64 = frame.load(THINGS_ADDRESS, stream.slot(ASSIGNMENTS))?.saturating_to();
    let number = count.saturating_add(1);
    frame.store(THINGS_ADDRESS, stream.slot(ASSIGNMENTS), U256::from(number))?;

    for &account in previous.iter().filter(|account| !gateways.contains(account)) {
        let slot = latest_slot(frame, &stream, account)?;
        let tenure = Tenure::load(frame, slot)?;
        Tenure { removed: number, ..tenure }.store(frame, slot)?;
    }

    let added_block = frame.call().block_number;
    for &account in gateways.iter().filter(|account| !previous.contains(account)) {
        let slot = latest_slot(frame, &stream, account)?;
        let ended = Tenure::load(frame, slot)?;
        let mut earlier = 0;
        if ended.removed != 0 {
            let first = frame.elements(slot)?;
            ended.store(frame, offset(first, ended.earlier))?;
            earlier = ended.earlier.saturating_add(1);
        }
        Tenure { added: number, added_block, earlier, ..Tenure::default() }.store(frame, slot)?;
    }
    Ok(())
}

/// Returns the tenures of some accounts, each back to its latest settled one. No earlier one can affect [`join_of`].
fn recent_tenures(frame: &mut Frame<'_>, stream: &StreamRecord, accounts: &[Address]) -> Result<Vec<Tenure>> {
    let gateways = listed(frame, stream)?;
    let mut tenures = Vec::new();
    for &account in accounts {
        let slot = latest_slot(frame, stream, account)?;
        let mut tenure = Tenure::load(frame, slot)?;
        if tenure.removed == 0 && !gateways.contains(&account) {
            continue;
        }
        tenures.push(tenure);
        while !tenure.is_settled && tenure.earlier > 0 {
            let first = frame.elements(slot)?;
            tenure = Tenure::load(frame, offset(first, tenure.earlier.saturating_sub(1)))?;
            tenures.push(tenure);
        }
    }
    Ok(tenures)
}

/// Executes `joinOf`.
pub(super) fn join_of(frame: &mut Frame<'_>, call: abi::joinOfCall) -> Result<abi::joinOfReturn> {
    let stream = StreamRecord::load(frame, call.stream)?;
    check_limit(Limit::Gateways, call.accounts.len(), frame.rules().limits.request_gateways_max)?;
    let mut tenures = recent_tenures(frame, &stream, &call.accounts)?;
    tenures.sort_by_key(|tenure| Reverse(tenure.end()));

    // Go back from the present for as long as each assignment names one of the accounts.
    let mut since = u64::MAX;
    let mut block = 0;
    for tenure in tenures {
        if tenure.end() < since {
            break;
        }
        if tenure.is_settled {
            return Ok(abi::joinOfReturn { isKnown: true, blockNumber: 0 });
        }
        if tenure.added < since {
            since = tenure.added;
            block = tenure.added_block;
        }
    }
    Ok(abi::joinOfReturn { isKnown: since != 0, blockNumber: block })
}
