//! The search for high costs, which runs inside libFuzzer's search for coverage.
//!
//! Its directory has the `chains`, the `seeds`, libFuzzer's `corpus`, and the `worst` input for each cost.
use crate::{
    chain::{CHAINS, Chain},
    cost::{Key, Kind},
    input::{Input, Step},
    mutate::{ByteMutator, Mutator, methods},
    run::{ecrecover_time, measure, run},
    seeds,
};
use cpu_time::ProcessTime;
use rand::{Rng, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use serde_json::json;
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

/// The factor by which a cost must exceed the worst one so far.
const GAIN_MIN: f64 = 1.05;
/// The share of mutations that start from one of the worst inputs, instead of libFuzzer's choice.
const CLIMBING_SHARE: f64 = 0.5;

/// Imports the replay chains into a directory, and writes the seeds. It keeps the inputs of earlier searches.
///
/// # Errors
/// Returns an error if a chain cannot be executed or a file cannot be written.
pub fn prepare(directory: &Path) -> eyre::Result<()> {
    for stale in ["chains", "seeds"].map(|name| directory.join(name)).iter().filter(|path| path.exists()) {
        fs::remove_dir_all(stale)?;
    }
    ["chains", "seeds", "corpus", "worst"].iter().try_for_each(|name| fs::create_dir_all(directory.join(name)))?;
    for name in CHAINS {
        let chain = Chain::import(&directory.join("chains"), name)?;
        let mut inputs = seeds::recorded(&chain)?;
        let mut mutator = Mutator::new(inputs.clone(), |_, size, _| size);
        let block = chain.block(inputs.last().map_or(0, |input| input.block) + 1);
        let transaction = json!(block.block.body.transactions.first().map(|it| it.tx_hash()));
        for method in methods() {
            let step = Step::Rpc { method: method.into(), params: mutator.parameters(method, &transaction) };
            inputs.push(Input { chain: name.into(), block: 0, steps: vec![step] });
        }
        if name == CHAINS[0] {
            inputs.extend(seeds::written(&chain)?);
        }
        for (index, input) in inputs.iter().enumerate() {
            fs::write(directory.join(format!("seeds/{name}-{index}.json")), input.encode())?;
        }
        println!("{name}: {} blocks, {} seeds", chain.storage.head().number(), inputs.len());
    }
    Ok(())
}

pub(crate) fn open_chains(directory: &Path) -> eyre::Result<BTreeMap<&'static str, Chain>> {
    CHAINS.into_iter().map(|name| Ok((name, Chain::open(&directory.join("chains"), name)?))).collect()
}

pub(crate) fn worst_file(directory: &Path, (kind, subject): &Key) -> PathBuf {
    directory.join(format!("worst/{kind:?}-{}.json", subject.replace(' ', "-")))
}

/// Mutates the worst inputs, or at first the seeds, for some CPU time. It needs no instrumentation, so it sees the true
/// costs, but no coverage.
///
/// # Errors
/// Returns an error if the directory cannot be read.
pub fn climb(directory: &Path, time: Duration) -> eyre::Result<()> {
    let mut search = Search::open(directory, |bytes, size, _| {
        bytes[rand::random_range(0..size.max(1))] = rand::random();
        size
    })?;
    if search.worst.is_empty() {
        Input::read_all(&directory.join("seeds"))?.iter().for_each(|seed| search.run(&seed.encode()));
    }
    let (started, mut runs) = (ProcessTime::now(), 0);
    while started.elapsed() < time {
        if let Some(input) = search.mutate(&[], rand::random()) {
            // This file has the cause if the run panics.
            fs::write(directory.join("last.json"), &input)?;
            search.run(&input);
            runs += 1;
        }
    }
    println!("ran {runs} mutations of the worst inputs");
    Ok(())
}

struct Worst {
    /// The cost as a share of its limit.
    share: f64,
    /// The CPU time of the whole input.
    seconds: f64,
    input: Input,
}

/// The state of a search.
pub struct Search {
    directory: PathBuf,
    chains: BTreeMap<&'static str, Chain>,
    mutator: Mutator,
    ecrecover: f64,
    worst: BTreeMap<Key, Worst>,
}

impl Search {
    /// Continues the search in a directory that [`prepare`] has filled.
    ///
    /// # Errors
    /// Returns an error if the directory cannot be read.
    pub fn open(directory: &Path, mutate_bytes: ByteMutator) -> eyre::Result<Self> {
        let chains = open_chains(directory)?;
        let mutator = Mutator::new(Input::read_all(&directory.join("seeds"))?, mutate_bytes);
        let ecrecover = ecrecover_time(&chains[CHAINS[0]]);
        let mut search = Self { directory: directory.into(), chains, mutator, ecrecover, worst: BTreeMap::new() };
        Input::read_all(&directory.join("worst"))?.iter().for_each(|input| search.run(&input.encode()));
        Ok(search)
    }

    /// Runs an encoded input, and saves it if it is the worst for one of its costs.
    ///
    /// # Panics
    /// Panics if the node's code does, or if a block cannot be completed.
    pub fn run(&mut self, bytes: &[u8]) {
        let Some(input) = Input::decode(bytes) else { return };
        let (chain, started) = (&self.chains[&*input.chain], ProcessTime::now());
        let (mut costs, seconds) = (run(chain, &input).costs, started.elapsed().as_secs_f64());
        let share = |key: &Key, value: f64| value / key.0.limit(self.ecrecover);
        for _ in 0..2 {
            let known = |key: &Key| self.worst.get(key).map_or(0.0, |worst| worst.share);
            costs.0.retain(|key, value| share(key, *value) > GAIN_MIN * known(key));
            if costs.0.is_empty() {
                return;
            }
            costs.keep_least(&measure(chain, &input, 1));
        }
        for (key, value) in costs.0 {
            let share = share(&key, value);
            if self.worst.get(&key).is_none_or(|worst| share > worst.share) {
                if share > 1.0 {
                    eprintln!("{}: {share:.1} times the limit of {}", key.1, key.0.unit());
                }
                fs::write(worst_file(&self.directory, &key), bytes).expect("the directory is writable");
                self.worst.insert(key, Worst { share, seconds, input: input.clone() });
            }
        }
    }

    /// Returns a mutation of an encoded input, or of one of the worst inputs.
    pub fn mutate(&mut self, bytes: &[u8], seed: u32) -> Option<Vec<u8>> {
        self.mutator.random = StdRng::seed_from_u64(seed.into());
        let climbs = self.mutator.random.random_bool(CLIMBING_SHARE);
        let mut input = if climbs { self.choose_worst() } else { Input::decode(bytes) }?;
        self.mutator.mutate(&mut input);
        Some(input.encode())
    }

    /// Chooses a kind of cost, and then prefers the inputs that are close to its limit and quick to run.
    fn choose_worst(&mut self) -> Option<Input> {
        use Kind::*;
        let kinds =
            [(Time, 24), (Memory, 8), (IndexTime, 4), (State, 1), (UnpaidRuns, 1), (RpcTime, 1), (RpcMemory, 1)];
        let (kind, _) = kinds.choose_weighted(&mut self.mutator.random, |it| it.1).ok()?;
        let candidates = Vec::from_iter(self.worst.iter().filter(|(key, _)| key.0 == *kind).map(|it| it.1));
        let weight = |worst: &&Worst| worst.share.min(1.0) / worst.seconds.max(0.01);
        Some(candidates.choose_weighted(&mut self.mutator.random, weight).ok()?.input.clone())
    }
}
