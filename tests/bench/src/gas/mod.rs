//! Checks that gas prices match actual costs.
//!
//! The benchmark measures the time and disk space that every function of the four precompiles uses, with small and
//! worst-case inputs. It compares them with loops of cold SLOADs and SSTOREs on the same state.
//!
//! ```text
//! state of N accounts ──► reference loops ───────────► ns/gas: the baseline
//!                    └──► cases of each precompile ──► ns/gas ──► ratio
//! ```
mod attestation;
mod bench_chain;
mod commands;
mod database;
mod deliveries;
mod fleets;
mod freight;
mod governance;
mod ingest;
mod private;
mod protobuf;
mod readings;
mod revisions;
mod samples;
mod semantics;
mod settlement;
mod size;
mod solidity;
mod things;
mod triggers;

use crate::load::table;
use alloy_primitives::{Address, Bytes};
use bench_chain::{GasBench, Measurement, REPEATS_MIN, StorageLoop};
use std::path::PathBuf;

/// The maximum ratio of a function's time per gas to that of the reference loop.
const RATIO_MAX: f64 = 3.0;
/// The number of transactions in each reference loop.
const LOOP_TRANSACTIONS: u64 = 12;

/// The options of the gas benchmark.
#[derive(Debug, Clone, clap::Args)]
pub struct GasOptions {
    /// Number of accounts in the state, and of slots that the reference loops access
    #[arg(long, default_value_t = 1_000_000)]
    pub accounts: u64,
    /// Number of rows in the large table and of entries in the large series
    #[arg(long, default_value_t = 1_000_000)]
    pub rows: u64,
    /// Measure only the functions whose name contains one of these comma-separated strings, or `triggers` for the gas
    /// of evaluating them
    #[arg(long, default_value = "")]
    pub only: String,
    /// Fail if a function takes more than three times as long per gas as the reference loops
    #[arg(long)]
    pub strict: bool,
    /// Directory for the databases (default: the system's temporary directory)
    #[arg(long)]
    pub directory: Option<PathBuf>,
}

/// A set of calls to one function that are measured together.
struct GasCase {
    /// The name of the precompile and the function.
    function: &'static str,
    /// A description of the input.
    input: String,
    /// The reference loop to compare with.
    against: StorageLoop,
    to: Address,
    /// Setup calls, which are not measured.
    before: Vec<Bytes>,
    calls: Vec<Bytes>,
    /// The number of calls that fit into a transaction.
    per_transaction: usize,
    /// Whether the voter contract makes the calls instead of the caller contract.
    by_voter: bool,
    /// The contract that makes the calls, if it is neither the caller nor the voter.
    sender: Option<Address>,
    /// Whether the calls revert. A revert can skip the storage costs that would otherwise hide underpriced work.
    reverts: bool,
    /// Whether each call is a transaction of its own, which is measured as a whole.
    is_direct: bool,
}

impl GasCase {
    fn new(function: &'static str, input: impl Into<String>, against: StorageLoop, to: Address) -> Self {
        Self {
            function,
            input: input.into(),
            against,
            to,
            before: Vec::new(),
            calls: Vec::new(),
            per_transaction: 1,
            by_voter: false,
            sender: None,
            reverts: false,
            is_direct: false,
        }
    }

    fn before(mut self, calls: impl IntoIterator<Item = Bytes>) -> Self {
        self.before.extend(calls);
        self
    }

    fn calls(mut self, per_transaction: usize, calls: impl IntoIterator<Item = Bytes>) -> Self {
        self.per_transaction = per_transaction;
        self.calls.extend(calls);
        self
    }

    fn reverts(mut self) -> Self {
        self.reverts = true;
        self
    }

    fn direct(mut self) -> Self {
        self.is_direct = true;
        self
    }

    fn by_voter(mut self) -> Self {
        self.by_voter = true;
        self
    }
}

/// A measured case.
struct CaseResult {
    case: GasCase,
    measured: Measurement,
    ratio: f64,
}

impl CaseResult {
    fn name(&self) -> String {
        format!("{} ({}): {:.1}", self.case.function, self.case.input, self.ratio)
    }
}

/// The measurements of the reference loops.
struct ReferenceLoops {
    load: Measurement,
    overwrite: Measurement,
    fill: Measurement,
}

impl ReferenceLoops {
    fn measure(bench: &mut GasBench) -> eyre::Result<Self> {
        let mut load = bench.run_loop(StorageLoop::Load, LOOP_TRANSACTIONS)?;
        for _ in 1..REPEATS_MIN {
            let next = bench.run_loop(StorageLoop::Load, LOOP_TRANSACTIONS)?;
            load = std::cmp::min_by(load, next, |a, b| a.ns_per_gas().total_cmp(&b.ns_per_gas()));
        }
        Ok(Self {
            load,
            overwrite: bench.run_loop(StorageLoop::Overwrite, LOOP_TRANSACTIONS)?,
            fill: bench.run_loop(StorageLoop::Fill, LOOP_TRANSACTIONS)?,
        })
    }

    fn get(&self, kind: StorageLoop) -> Measurement {
        match kind {
            StorageLoop::Load => self.load,
            StorageLoop::Overwrite => self.overwrite,
            StorageLoop::Fill => self.fill,
        }
    }
}

/// Runs all measurements and prints the result tables.
///
/// # Errors
/// Returns an error if storage or execution fails. With `strict`, also returns an error if a function is underpriced.
pub fn measure(options: &GasOptions) -> eyre::Result<()> {
    if options.only.is_empty() || options.only == "triggers" {
        println!("trigger evaluation, averaged over a day of one-minute readings\n{}\n", triggers::report()?);
    }
    if options.only == "triggers" {
        return Ok(());
    }
    let mut bench = GasBench::new(options.directory.as_deref(), options.accounts)?;
    let reference = ReferenceLoops::measure(&mut bench)?;
    println!(
        "reference loops over {} slots in a state with {} accounts (CPU time)",
        options.accounts, options.accounts
    );
    println!("{}\n", print_loops(&reference));
    let mut rows = Vec::new();
    let mut failures = 0;
    for cases in [
        database::cases,
        semantics::cases,
        things::cases,
        deliveries::cases,
        revisions::cases,
        commands::cases,
        ingest::cases,
        private::cases,
        settlement::cases,
        private::overdue_cases,
        governance::cases,
    ] {
        for case in cases(&mut bench)? {
            if options.only.split(',').any(|part| case.function.contains(part)) {
                match run(&mut bench, &reference, case) {
                    Ok(row) => rows.push(row),
                    Err(error) => {
                        println!("not measured: {error:#}");
                        failures += 1;
                    }
                }
            }
        }
    }
    println!("precompile functions, excluding transaction and call overhead\n{}\n", print(&rows));
    if options.only.is_empty() {
        println!("freight contract, whole transactions\n{}\n", freight::measure(&mut bench)?);
        println!("Contract Database compared with contract storage\n{}\n", solidity::measure(&mut bench)?);
        println!("10 rows compared with {} rows\n{}\n", options.rows, size::measure(&mut bench, options.rows)?);
    }
    let underpriced: Vec<_> = rows.iter().filter(|row| row.ratio > RATIO_MAX).map(CaseResult::name).collect();
    for name in &underpriced {
        println!("underpriced: {name} times the reference time per gas");
    }
    eyre::ensure!(failures == 0, "{failures} functions could not be measured");
    eyre::ensure!(!options.strict || underpriced.is_empty(), "{} functions are underpriced", underpriced.len());
    Ok(())
}

fn run(bench: &mut GasBench, reference: &ReferenceLoops, mut case: GasCase) -> eyre::Result<CaseResult> {
    eprint!("\r\x1b[K{} ({})", case.function, case.input);
    let before = std::mem::take(&mut case.before);
    if !before.is_empty() {
        bench.call(case.to, &before, case.per_transaction)?;
    }
    let sender = case.sender.unwrap_or(if case.by_voter { bench.voter } else { bench.caller });
    let caller = if case.reverts { bench.deploy_tolerant_caller()? } else { sender };
    let measured = match case.is_direct {
        true => bench.transactions(case.to, case.calls.clone()),
        false => bench.measure_by(caller, case.to, &case.calls, case.per_transaction),
    };
    let measured = measured.map_err(|error| error.wrap_err(format!("{} ({})", case.function, case.input)))?;
    let measured = if case.against == StorageLoop::Load { measured.read_only() } else { measured };
    let ratio = measured.ns_per_gas() / reference.get(case.against).ns_per_gas();
    Ok(CaseResult { case, measured, ratio })
}

fn print_loops(reference: &ReferenceLoops) -> String {
    let rows = [
        ("cold SLOAD", &reference.load),
        ("cold SSTORE, non-zero to non-zero", &reference.overwrite),
        ("cold SSTORE, zero to non-zero", &reference.fill),
    ];
    let cells = rows.map(|(name, measured)| {
        vec![
            name.to_owned(),
            measured.gas.to_string(),
            format!("{:.2}", measured.ns_per_gas()),
            format!("{:.4}", measured.disk_bytes.max(0.0) / measured.gas as f64),
        ]
    });
    table(&["loop", "gas", "ns/gas", "disk bytes/gas"], &cells)
}

fn print(rows: &[CaseResult]) -> String {
    let cells: Vec<_> = rows
        .iter()
        .map(|CaseResult { case, measured, ratio }| {
            let calls = case.calls.len() as f64;
            vec![
                case.function.to_owned(),
                case.input.clone(),
                format!("{:.0}", measured.gas as f64 / calls),
                format!("{:.1}", measured.ns() / calls / 1e3),
                format!("{:.2}", measured.ns_per_gas()),
                format!("{ratio:.2}"),
                match case.against {
                    StorageLoop::Load => "SLOAD".to_owned(),
                    StorageLoop::Overwrite | StorageLoop::Fill => "SSTORE".to_owned(),
                },
                match case.against {
                    StorageLoop::Load => "-".to_owned(),
                    _ => format!("{:.4}", measured.disk_bytes.max(0.0) / measured.gas as f64),
                },
            ]
        })
        .collect();
    let head = ["function", "input", "gas", "us", "ns/gas", "ratio", "reference", "disk bytes/gas"];
    table(&head, &cells)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A call that reverts fails its case, for example the retry of a firing that has not failed.
    #[test]
    fn long_cases_of_deliveries_revisions_and_segments_succeed() {
        let mut bench = GasBench::new(None, 10).unwrap();
        for cases in [deliveries::cases, revisions::cases, |_: &mut GasBench| database::segments()] {
            for case in cases(&mut bench).unwrap() {
                let mut call = |calls| bench.call(case.to, calls, case.per_transaction).expect(case.function);
                if !case.before.is_empty() {
                    call(&case.before);
                }
                assert!(call(&case.calls).gas > 0, "{}", case.function);
            }
        }
    }
}
