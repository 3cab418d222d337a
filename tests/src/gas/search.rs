//! Searches the arguments of every precompile function for those that take the most time per unit of gas.
//!
//! The functions come from the ABI, so a new one is searched without further work. The search starts from the valid
//! calls of the benchmark's cases, on the state that those calls expect. For a function without a case, it combines
//! values from the other calls. A candidate is called several times in one transaction, whether or not it reverts,
//! because warm slots and early reverts are what hide underpriced work.
use super::bench_chain::GasBench;
use alloy_dyn_abi::{DynSolType, DynSolValue};
use alloy_primitives::{Address, B256, I256, Selector, U256, hex, keccak256};
use eyre::OptionExt;
use pervade_chainspec::params::{
    CONTRACT_DATABASE_ADDRESS, GOVERNANCE_ADDRESS, SEMANTICS_ADDRESS, THINGS_ADDRESS, TRANSACTION_GAS_MAX,
};
use pervade_contracts::{
    IContractDatabase, IFleetCommands, IGovernance, IPrivateStreams, ISemantics, ISettlement, IThings,
};
use pervade_evm_ext::{AccountOverride, BlockOverrides, CallEnvironment, CallOutcome, CallRequest, call};
use rand::{
    Rng, SeedableRng,
    rngs::StdRng,
    seq::{IndexedMutRandom, IndexedRandom},
};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// The number of calls per transaction.
const CALLS: usize = 8;
/// The number of runs per candidate. The fastest run counts, because it has the least noise.
const RUNS: usize = 3;
/// The number of runs that must confirm a new worst case.
const CONFIRMING_RUNS: usize = 15;
/// The maximum size of a candidate's calldata in bytes.
const INPUT_BYTES_MAX: usize = 128 * 1024;
/// The maximum number of remembered values of each type.
const KNOWN_VALUES_MAX: usize = 64;

/// A function of a precompile.
struct Function {
    to: Address,
    signature: &'static str,
    selector: Selector,
    parameters: DynSolType,
}

/// The worst input that was found for a function.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct WorstInput {
    pub(super) ns_per_gas: f64,
    /// The gas of one call.
    pub(super) gas: u64,
    /// The size of the calldata.
    pub(super) bytes: usize,
}

/// The state of the search across all functions.
pub(super) struct ArgumentSearch {
    functions: Vec<Function>,
    mutator: Mutator,
    time_per_function: Duration,
    /// The results by function signature.
    worst: BTreeMap<&'static str, WorstInput>,
}

impl ArgumentSearch {
    /// Prepares a search that spends an equal part of `time` on each function and each further case.
    pub(super) fn new(seed: u64, time: Duration) -> eyre::Result<Self> {
        let interfaces = [
            (THINGS_ADDRESS, IThings::IThingsCalls::SIGNATURES),
            (THINGS_ADDRESS, IPrivateStreams::IPrivateStreamsCalls::SIGNATURES),
            (THINGS_ADDRESS, ISettlement::ISettlementCalls::SIGNATURES),
            (THINGS_ADDRESS, IFleetCommands::IFleetCommandsCalls::SIGNATURES),
            (CONTRACT_DATABASE_ADDRESS, IContractDatabase::IContractDatabaseCalls::SIGNATURES),
            (SEMANTICS_ADDRESS, ISemantics::ISemanticsCalls::SIGNATURES),
            (GOVERNANCE_ADDRESS, IGovernance::IGovernanceCalls::SIGNATURES),
        ];
        let mut functions = Vec::new();
        for (to, signatures) in interfaces {
            for &signature in signatures {
                let parameters = match &signature[signature.find('(').ok_or_eyre("malformed signature")?..] {
                    "()" => DynSolType::Tuple(Vec::new()),
                    parameters => parameters.parse()?,
                };
                let selector = Selector::from_slice(&keccak256(signature)[..4]);
                functions.push(Function { to, signature, selector, parameters });
            }
        }
        let mutator = Mutator { random: StdRng::seed_from_u64(seed), known: BTreeMap::new() };
        let time_per_function = time / u32::try_from(functions.len())?;
        Ok(Self { functions, mutator, time_per_function, worst: BTreeMap::new() })
    }

    /// Searches around one call, on the current state.
    pub(super) fn explore(&mut self, bench: &GasBench, caller: Address, to: Address, input: &[u8]) -> eyre::Result<()> {
        let is_called = |function: &Function| function.to == to && input.starts_with(&function.selector[..]);
        let index = self.functions.iter().position(is_called).ok_or_eyre("the call is not part of the ABI")?;
        let arguments = self.functions[index].parameters.abi_decode_params(&input[4..])?;
        self.mutator.remember(&arguments);
        self.climb(bench, caller, index, arguments)
    }

    /// Searches the functions that no case has called. Returns the result for every function, worst first.
    pub(super) fn finish(mut self, bench: &GasBench) -> eyre::Result<Vec<(&'static str, WorstInput)>> {
        for index in 0..self.functions.len() {
            if !self.worst.contains_key(self.functions[index].signature) {
                let arguments = self.mutator.generate(&self.functions[index].parameters);
                self.climb(bench, bench.caller, index, arguments)?;
            }
        }
        let mut found: Vec<_> = self.worst.into_iter().collect();
        found.sort_by(|(_, a), (_, b)| b.ns_per_gas.total_cmp(&a.ns_per_gas));
        Ok(found)
    }

    /// Mutates the arguments repeatedly, and continues from each mutation that is slower per unit of gas.
    fn climb(&mut self, bench: &GasBench, caller: Address, index: usize, start: DynSolValue) -> eyre::Result<()> {
        let (function, started) = (&self.functions[index], Instant::now());
        let measure = |arguments: &DynSolValue, runs| measure(bench, caller, function, arguments, runs);
        let (mut worst, mut arguments) = (measure(&start, CONFIRMING_RUNS)?, start);
        while started.elapsed() < self.time_per_function {
            let mut candidate = arguments.clone();
            for _ in 0..self.mutator.random.random_range(1..4) {
                self.mutator.mutate(&mut candidate, &function.parameters);
            }
            if measure(&candidate, RUNS)?.ns_per_gas > worst.ns_per_gas
                && let confirmed = measure(&candidate, CONFIRMING_RUNS)?
                && confirmed.ns_per_gas > worst.ns_per_gas
            {
                (worst, arguments) = (confirmed, candidate);
            }
        }
        let known = self.worst.entry(function.signature).or_default();
        if worst.ns_per_gas >= known.ns_per_gas {
            *known = worst;
        }
        Ok(())
    }
}

/// Measures a call, less the time to set up its transaction. An oversized or unaffordable call counts as free.
fn measure(
    bench: &GasBench,
    caller: Address,
    function: &Function,
    arguments: &DynSolValue,
    runs: usize,
) -> eyre::Result<WorstInput> {
    let input = [&function.selector[..], &arguments.abi_encode_params()].concat();
    if input.len() > INPUT_BYTES_MAX {
        return Ok(WorstInput::default());
    }
    let request = CallRequest {
        to: Some(caller),
        input: [&function.to.into_word()[..], &input].concat().into(),
        ..CallRequest::default()
    };
    let (view, head) = (bench.chain.storage.latest_view(), bench.chain.storage.head());
    let fastest = |calls: usize| -> eyre::Result<(Duration, u64)> {
        let code = AccountOverride { code: Some(calling_code(calls).into()), ..AccountOverride::default() };
        let environment = CallEnvironment {
            spec: &bench.chain.spec,
            view: &view,
            header: head.header(),
            block_overrides: BlockOverrides::default(),
            state_overrides: [(caller, code)].into(),
            gas_max: TRANSACTION_GAS_MAX,
            time_max: Duration::from_secs(60),
        };
        let (mut time, mut gas) = (Duration::MAX, 0);
        for _ in 0..runs {
            let started = Instant::now();
            let outcome = call(&environment, &request)?.outcome;
            time = time.min(started.elapsed());
            gas = match outcome {
                CallOutcome::Success { output } => U256::from_be_slice(&output).saturating_to(),
                _ => TRANSACTION_GAS_MAX,
            };
        }
        Ok((time, gas))
    };
    let ((setup, _), (time, gas)) = (fastest(0)?, fastest(CALLS)?);
    let ns_per_gas = time.saturating_sub(setup).as_nanos() as f64 / gas as f64;
    Ok(WorstInput { ns_per_gas, gas: gas / CALLS as u64, bytes: input.len() })
}

/// Returns bytecode that takes the calldata `target 32, input`, calls the target `calls` times, and returns the gas
/// that the calls used.
fn calling_code(calls: usize) -> Vec<u8> {
    let one_call = hex!("5f5f835f5f5f355af150");
    [&hex!("602036038060205f375a")[..], &one_call.repeat(calls), &hex!("5a90035f5260205ff3")].concat()
}

/// Generates and changes ABI values.
struct Mutator {
    random: StdRng,
    /// Values from valid calls by the name of their type, such as the IDs of things and databases that exist.
    known: BTreeMap<String, Vec<DynSolValue>>,
}

impl Mutator {
    fn remember(&mut self, value: &DynSolValue) {
        if let Some(members) = value.as_fixed_seq().or_else(|| value.as_array()) {
            members.iter().take(KNOWN_VALUES_MAX).for_each(|member| self.remember(member));
        }
        let Some(name) = value.sol_type_name() else { return };
        let values = self.known.entry(name.into_owned()).or_default();
        if !values.contains(value) {
            if values.len() == KNOWN_VALUES_MAX {
                values.swap_remove(self.random.random_range(0..KNOWN_VALUES_MAX));
            }
            values.push(value.clone());
        }
    }

    fn generate(&mut self, kind: &DynSolType) -> DynSolValue {
        let known = self.known.get(kind.sol_type_name().as_ref()).and_then(|values| values.choose(&mut self.random));
        if let Some(value) = known.filter(|_| self.random.random_bool(0.7)) {
            return value.clone();
        }
        match kind {
            DynSolType::Tuple(kinds) => DynSolValue::Tuple(kinds.iter().map(|kind| self.generate(kind)).collect()),
            DynSolType::Array(kind) => DynSolValue::Array(vec![self.generate(kind)]),
            DynSolType::FixedArray(kind, length) => DynSolValue::FixedArray(vec![self.generate(kind); *length]),
            DynSolType::Uint(bits) => DynSolValue::Uint(self.number(*bits), *bits),
            DynSolType::Int(bits) => {
                let number = I256::from_raw(self.number(bits - 1));
                DynSolValue::Int(if self.random.random() { -number } else { number }, *bits)
            }
            DynSolType::FixedBytes(length) => DynSolValue::FixedBytes(B256::ZERO, *length),
            DynSolType::Address => DynSolValue::Address(Address::with_last_byte(self.random.random())),
            DynSolType::String => DynSolValue::String("a".into()),
            DynSolType::Bytes => DynSolValue::Bytes(vec![self.random.random()]),
            _ => DynSolValue::Bool(self.random.random()),
        }
    }

    /// Returns a small number, or the largest one of a random width.
    fn number(&mut self, bits: usize) -> U256 {
        match self.random.random() {
            true => U256::from(self.random.random_range(0..8u8)),
            false => U256::MAX >> (256 - self.random.random_range(1..=bits)),
        }
    }

    fn mutate(&mut self, value: &mut DynSolValue, kind: &DynSolType) {
        let replaces = self.random.random_bool(0.1);
        match (value, kind) {
            (DynSolValue::Tuple(members), DynSolType::Tuple(kinds)) if !kinds.is_empty() => {
                let index = self.random.random_range(0..kinds.len());
                self.mutate(&mut members[index], &kinds[index]);
            }
            (DynSolValue::Array(items), DynSolType::Array(kind)) if !replaces && !items.is_empty() => {
                match items.choose_mut(&mut self.random).filter(|_| self.random.random()) {
                    Some(item) => self.mutate(item, kind),
                    None => self.splice(items, 1_024),
                }
            }
            (DynSolValue::Bytes(bytes), _) if !replaces && !bytes.is_empty() => match self.random.random() {
                true => self.splice(bytes, INPUT_BYTES_MAX / 4),
                false => {
                    let index = self.random.random_range(0..bytes.len());
                    bytes[index] = self.random.random();
                }
            },
            (DynSolValue::String(text), _) if !replaces && !text.is_empty() => {
                let mut characters: Vec<char> = text.chars().collect();
                self.splice(&mut characters, INPUT_BYTES_MAX / 4);
                *text = characters.into_iter().collect();
            }
            (value, kind) => *value = self.generate(kind),
        }
    }

    /// Repeats or removes a short range of a list that is not empty. A repeated range often keeps a document valid.
    fn splice<T: Clone>(&mut self, items: &mut Vec<T>, length_max: usize) {
        let start = self.random.random_range(0..items.len());
        let end = self.random.random_range(start + 1..=items.len().min(start + 32));
        let copies = [0, 2, 4, 16, 256, 4_096].choose(&mut self.random).copied().unwrap_or_default();
        let length = (end - start) * copies.min(length_max.saturating_sub(items.len()) / (end - start) + 1);
        let repeated: Vec<T> = items[start..end].iter().cycle().take(length).cloned().collect();
        items.splice(start..end, repeated);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pervade_contracts::Rules;

    #[test]
    fn measures_every_function_of_the_abi() {
        let bench = GasBench::new(None, 10).unwrap();
        let search = ArgumentSearch::new(1, Duration::from_secs(1)).unwrap();
        let count = search.functions.len();
        let found = search.finish(&bench).unwrap();
        assert_eq!(found.len(), count);
        for (signature, worst) in found {
            assert!(worst.gas > Rules::LATEST.gas.call, "{signature}: {worst:?}");
        }
    }

    #[test]
    fn mutations_keep_the_types_of_the_arguments() {
        let ArgumentSearch { functions, mut mutator, .. } = ArgumentSearch::new(1, Duration::ZERO).unwrap();
        for Function { signature, parameters, .. } in functions {
            let mut arguments = mutator.generate(&parameters);
            for _ in 0..5 {
                mutator.mutate(&mut arguments, &parameters);
                assert!(parameters.matches(&arguments), "{signature}");
            }
        }
    }
}
