//! Reads the latest state.
use crate::{
    Agreement, Agreements,
    error::{Deadline, Result, internal, invalid},
    logs::{PAGE_BLOCKS, decode, receipts},
    pauses::Pauses,
};
use alloy_consensus::Header;
use alloy_primitives::{Address, U256, keccak256};
use alloy_sol_types::{SolCall, SolEvent};
use pervade_billing::Terms;
use pervade_chainspec::{ChainSpec, Rules, params::ENACTMENT_DELAY_BLOCKS};
use pervade_contracts::{
    IGovernance,
    addresses::GOVERNANCE_ADDRESS,
    agreements::{
        AGREEMENTS_ADDRESS,
        IAgreements::{Offered, agreementOfCall},
        Offer, Phase,
    },
};
use pervade_evm_ext::{BlockOverrides, CallEnvironment, CallOutcome, CallRequest, StateOverrides, upgrades};
use pervade_history::HistoryError;
use pervade_storage::{LogFilter, StateReader, StateView};
use std::time::Duration;

/// The gas of a view of the chain's own contracts, which does not depend on the operator's limits for clients.
const VIEW_GAS_MAX: u64 = 16_000_000;
const VIEW_TIME_MAX: Duration = Duration::from_secs(60);

/// The latest block and its state.
pub(crate) struct Head<'a> {
    pub(super) engine: &'a Agreements,
    pub(super) header: Header,
    view: StateView,
}

impl<'a> Head<'a> {
    pub(crate) fn new(engine: &'a Agreements) -> Result<Self> {
        let view = engine.storage().latest_view();
        // Use the view's block number, because the head may have advanced in the meantime.
        let header =
            engine.storage().header(view.number()).map_err(HistoryError::from)?.ok_or(HistoryError::HeaderNotFound)?;
        Ok(Self { engine, header, view })
    }

    pub(crate) fn pauses(&self) -> Pauses<'_> {
        Pauses { spec: self.engine.spec(), state: &self.view, block_time: self.header.timestamp }
    }

    /// Returns the rules of a block up to the latest one.
    pub(crate) fn rules_at(&self, number: u64) -> Result<&'static Rules> {
        rules_in(self.engine.spec(), &self.view, number)
    }

    /// Returns the result of a call, or `None` if it fails.
    pub(crate) fn try_call<C: SolCall>(&self, to: Address, call: &C, gas_max: u64) -> Result<Option<C::Return>> {
        Ok(match self.outcome(to, call, gas_max)? {
            CallOutcome::Success { output } => C::abi_decode_returns(&output).ok(),
            _ => None,
        })
    }

    /// Runs a call without keeping its effects.
    pub(crate) fn outcome<C: SolCall>(&self, to: Address, call: &C, gas_max: u64) -> Result<CallOutcome> {
        self.outcome_in(BlockOverrides::default(), to, call, gas_max)
    }

    fn outcome_in<C: SolCall>(
        &self,
        block_overrides: BlockOverrides,
        to: Address,
        call: &C,
        gas_max: u64,
    ) -> Result<CallOutcome> {
        let environment = CallEnvironment {
            spec: self.engine.spec(),
            view: &self.view,
            header: &self.header,
            block_overrides,
            state_overrides: StateOverrides::default(),
            gas_max,
            time_max: VIEW_TIME_MAX,
        };
        let request = CallRequest { to: Some(to), input: call.abi_encode().into(), ..CallRequest::default() };
        Ok(pervade_evm_ext::call(&environment, &request).map_err(HistoryError::from)?.outcome)
    }

    /// Returns whether a call from no account would succeed.
    pub(crate) fn would_succeed<C: SolCall>(&self, to: Address, call: &C) -> Result<bool> {
        Ok(self.try_call(to, call, VIEW_GAS_MAX)?.is_some())
    }

    /// Calls a view of one of the chain's own contracts.
    pub(crate) fn call<C: SolCall>(&self, to: Address, call: &C) -> Result<C::Return> {
        let failed = || invalid(format!("{} has failed at {to}", C::SIGNATURE));
        let block = [self.header.number, self.header.timestamp].map(u64::to_be_bytes).concat();
        let key = keccak256([self.view.state_root().as_slice(), &block, to.as_slice(), &call.abi_encode()].concat());
        let cache = &self.engine.cache.views;
        let known = cache.lock().get(&key).cloned();
        let output = match known {
            Some(output) => output,
            None => {
                let CallOutcome::Success { output } = self.outcome(to, call, VIEW_GAS_MAX)? else {
                    return Err(failed());
                };
                cache.lock().insert(key, output.clone(), output.len());
                output
            }
        };
        C::abi_decode_returns(&output).map_err(|_| failed())
    }

    /// Returns an agreement's `billedUntil`, which is its start at first, if both parties have signed and it has not ended.
    /// It needs no blocks.
    pub(crate) fn billed_until_if_in_force(&self, id: u64) -> Result<Option<u64>> {
        let state = self.call(AGREEMENTS_ADDRESS, &agreementOfCall { id })?;
        let is_signed = state.supplierPeriods > 0 && state.customerPeriods > 0;
        let awaits_consent = state.phase == Phase::Offered && is_signed && self.header.timestamp <= state.expiry;
        Ok((state.phase == Phase::Active || awaits_consent).then_some(state.billedUntil))
    }

    /// Returns a member. Its name and its accounts lead to its ID as soon as the vote has passed, so this also finds one
    /// whose admission has yet to take effect.
    pub(crate) fn member(&self, id: u32) -> Result<IGovernance::Member> {
        let call = IGovernance::memberCall { memberId: id };
        self.call(GOVERNANCE_ADDRESS, &call).or_else(|error| {
            let number = Some(U256::from(self.header.number + ENACTMENT_DELAY_BLOCKS));
            let settled = BlockOverrides { number, ..BlockOverrides::default() };
            match self.outcome_in(settled, GOVERNANCE_ADDRESS, &call, VIEW_GAS_MAX)? {
                CallOutcome::Success { output } => {
                    IGovernance::memberCall::abi_decode_returns(&output).map_err(internal)
                }
                _ => Err(error),
            }
        })
    }
}

/// Calls a view of the Agreements contract.
pub(crate) fn contract<C: SolCall>(engine: &Agreements, call: &C) -> Result<C::Return> {
    Head::new(engine)?.call(AGREEMENTS_ADDRESS, call)
}

/// Returns the rules of a block, given the state after its parent or a later one.
///
/// The state has the first block of every version, so a node that lacks the block's header knows its rules too.
pub(crate) fn rules_in(spec: &ChainSpec, state: &StateView, number: u64) -> Result<&'static Rules> {
    let version = upgrades::version(spec, state, number)?;
    let unknown = || internal(format!("block {number} has protocol version {version}; install a newer release"));
    Rules::for_version(version).ok_or_else(unknown)
}

/// Returns the rules that an agreement gets if it is offered in the next block.
pub(crate) fn rules_of_draft(engine: &Agreements) -> Result<&'static Rules> {
    let view = engine.storage().latest_view();
    rules_in(engine.spec(), &view, view.number() + 1)
}

/// Returns the code of an agreement's terms under the agreement's rules. No amendment changes either.
pub(crate) fn terms(engine: &Agreements, agreement: &Agreement) -> Result<Terms> {
    let offer = &agreement.offer;
    let view = engine.storage().latest_view();
    if view.account(&offer.terms)?.is_none_or(|account| account.code_hash != offer.termsHash) {
        return Err(invalid(format!("{} no longer has the code of the terms", offer.terms)));
    }
    if let Some(known) = engine.cache.terms.lock().get(&offer.termsHash) {
        return Ok(known.under(agreement.rules));
    }
    let terms = Terms::new(view.code(&offer.termsHash)?, agreement.rules);
    engine.cache.terms.lock().insert(offer.termsHash, terms.clone(), terms.code().len());
    Ok(terms)
}

/// Returns the retained offers that have the same customer as one, and can have some of its time, newest first.
pub(crate) fn overlapping_ids(head: &Head<'_>, offer: &Offer, deadline: Deadline) -> Result<Vec<u64>> {
    let storage = head.engine.storage();
    let customer = offer.customer.into_word();
    let mut ids = Vec::new();
    let topics = vec![vec![Offered::SIGNATURE_HASH], Vec::new(), Vec::new(), vec![customer]];
    let filter = LogFilter { addresses: vec![AGREEMENTS_ADDRESS], topics };
    // Unlike a forward search, this one is not disturbed by pruning.
    let mut next = Some(head.header.number);
    while let Some(last) = next {
        deadline.check()?;
        let (blocks, rest) = storage.newest_blocks_with_logs(&filter, 0, last, PAGE_BLOCKS)?;
        next = rest.or_else(|| blocks.get(PAGE_BLOCKS - 1)?.checked_sub(1));
        for number in blocks {
            deadline.check()?;
            let all = receipts(storage, number)?;
            let logs = all.iter().flat_map(|it| &it.logs).filter(|log| log.topics().get(3) == Some(&customer));
            for Offered { id, offer: other, .. } in logs.rev().filter_map(decode::<Offered>) {
                // An amendment can move the end, but not the start.
                let is_amended = || head.call(AGREEMENTS_ADDRESS, &agreementOfCall { id }).map(|it| it.version > 0);
                if other.boundary(0) < offer.end() && (offer.boundary(0) < other.end() || is_amended()?) {
                    ids.push(id);
                }
            }
        }
    }
    Ok(ids)
}
