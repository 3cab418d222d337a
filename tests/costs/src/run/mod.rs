//! Runs an input, and measures what it costs.
mod block;
mod off_chain;
mod rpc;
mod state;

pub(crate) use rpc::{SIMULATIONS, Server};
pub(crate) use state::{Bindings, StateCache};

use crate::{
    chain::{Chain, KEYS, OWNER},
    cost::{Costs, Kind, Usage},
    input::{Call, Input, Step},
};
use alloy_consensus::{Header, crypto::secp256k1::sign_message};
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::{SolCall, SolValue};
use parking_lot::Mutex;
use pervade_contracts::ISemantics::defineMappingCall;
use pervade_evm_ext::things::next_due_time;
use pervade_precompiles::semantics::clear_mapping_cache;
use pervade_storage::RecoveredBlock;
use state::Fork;
use std::collections::{BTreeMap, BTreeSet};

/// The gas after which a run sends no more transactions and waits no longer.
const RUN_GAS_MAX: u64 = 20_000_000;
/// The longest wait for a scheduled call, which is about 30 years.
const WAIT_SECONDS_MAX: u64 = 1 << 30;
/// The work that a block may take without any transaction, in gas.
const BLOCK_GAS: u64 = 100_000;
/// The subject of a call that is in no ABI.
const OTHER_CALL: &str = "other call";

#[derive(Default)]
pub(crate) struct Outcome {
    pub(crate) costs: Costs,
    /// The functions, RPC methods and kinds of work off chain that have succeeded.
    pub(crate) succeeded: BTreeSet<String>,
    /// The blocks, without their roots.
    pub(crate) blocks: Vec<RecoveredBlock>,
}

struct Run<'a> {
    chain: &'a Chain,
    state: Fork<'a>,
    /// The header of the next block.
    header: Header,
    /// The format of the input's mapping. Each format has its own worst input, so that none crowds out the others.
    format: String,
    /// The accounts that delegate to the looper.
    looping: BTreeSet<Address>,
    gas: u64,
    growth: i64,
    /// The work of all blocks outside of their transactions.
    phases: Usage,
    /// The slots of Things that the calls have created, each with the number of unpaid blocks that changed it later.
    unpaid: BTreeMap<U256, u32>,
    outcome: Outcome,
}

/// Runs an input, with no compiled mapping in the cache. Panics if a block cannot be completed, which halts a chain.
pub(crate) fn run(chain: &Chain, input: &Input) -> Outcome {
    try_run(chain, input).expect("no input makes a block fail")
}

/// Runs an input several times, and returns its least costs.
pub(crate) fn measure(chain: &Chain, input: &Input, runs: usize) -> Costs {
    let mut costs = run(chain, input).costs;
    (1..runs).for_each(|_| costs.keep_least(&run(chain, input).costs));
    costs
}

/// Returns the nanoseconds per gas of `ecrecover`, measured like any other call.
pub(crate) fn ecrecover_time(chain: &Chain) -> f64 {
    let digest = B256::repeat_byte(0x5a);
    let signature = sign_message(KEYS[&*OWNER], digest).expect("a valid key");
    let data = (digest, 27 + u64::from(signature.v()), signature.r(), signature.s()).abi_encode();
    let steps = vec![Step::Call(Call::new(*OWNER, Address::with_last_byte(1), data).looped(300_000))];
    measure(chain, &Input { chain: chain.name.into(), block: 0, steps }, 5).0[&(Kind::Time, OTHER_CALL.into())]
}

fn try_run(chain: &Chain, input: &Input) -> eyre::Result<Outcome> {
    clear_mapping_cache();
    let (parent, reads) = (chain.block(input.block), Mutex::default());
    let (base, number) = (chain.storage.view_at(parent.number())?, parent.number() + 1);
    let mapping = input.calls().find_map(|call| defineMappingCall::abi_decode(&call.data).ok());
    let mut run = Run {
        chain,
        state: Fork { base, cache: &chain.cache, changes: Default::default(), reads: &reads },
        header: Header { number, parent_hash: parent.hash, ..chain.block(number).header().clone() },
        format: mapping.map(|it| format!(" {:?}", it.format)).unwrap_or_default(),
        looping: BTreeSet::new(),
        gas: 0,
        growth: 0,
        phases: Usage::default(),
        unpaid: BTreeMap::new(),
        outcome: Outcome::default(),
    };
    let (mut calls, mut sent, mut steps) = (Vec::new(), 0, input.steps.iter().peekable());
    while let Some(step) = steps.next() {
        match step {
            Step::Call(call) => {
                calls.push(call);
                if !matches!(steps.peek(), Some(Step::Call(_))) {
                    run.block(&calls[std::mem::replace(&mut sent, calls.len())..])?;
                }
            }
            Step::Wait { seconds, blocks } => run.wait(*seconds, *blocks)?,
            Step::Private { mapping, payload, trigger } => run.read_private(*mapping, payload, *trigger)?,
            Step::Terms { code, parameters, start, end, series } => run.bill(code, parameters, *start..*end, series),
            Step::Rpc { method, params } => run.request(method, &params.clone().into())?,
            Step::Simulate { method, overrides } => run.simulate(method, &calls, overrides)?,
        }
    }
    Ok(run.finish())
}

impl Run<'_> {
    fn wait(&mut self, seconds: u64, blocks: u64) -> eyre::Result<()> {
        self.header.timestamp += seconds;
        self.block(&[])?;
        for _ in 0..blocks {
            let (base_fee, now) = (self.header.base_fee_per_gas.unwrap_or_default(), self.header.timestamp);
            let due = next_due_time(&self.chain.spec, &self.state, self.header.number - 1, base_fee)?;
            let Some(due) = due.filter(|due| *due < now + WAIT_SECONDS_MAX && self.gas < RUN_GAS_MAX) else { break };
            self.header.timestamp = due.max(now);
            self.block(&[])?;
        }
        Ok(())
    }

    /// Adds the costs for which any transaction of the run may have paid.
    fn finish(mut self) -> Outcome {
        let (gas, costs) = (self.gas + BLOCK_GAS * self.outcome.blocks.len() as u64, &mut self.outcome.costs);
        if gas > 0 {
            costs.add_usage(Kind::Time, "start and end of blocks", self.phases, gas);
            costs.add(Kind::State, self.chain.name, self.growth as f64 / gas as f64);
            costs.add(Kind::UnpaidBlocks, self.chain.name, self.unpaid.into_values().max().unwrap_or_default().into());
        }
        self.outcome
    }
}
