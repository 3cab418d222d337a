//! Compares Pervade with anvil by running the same load against each in turn.
use super::{
    LoadError, LoadOptions, Program, RunReport, ServerOptions, ServerUnderTest, Usage, Workload, print_reports,
    process::usage_of, report::table, run,
};
use std::{path::PathBuf, thread, time::Duration};

/// The time that a new server is left idle before its memory use is read.
const IDLE: Duration = Duration::from_secs(2);

/// The options of a comparison.
#[derive(Debug, Clone, clap::Args)]
pub struct CompareOptions {
    /// Path of the pervade binary
    #[arg(long, default_value = "target/release/pervade")]
    pub pervade: PathBuf,
    /// Path of the anvil binary
    #[arg(long)]
    pub anvil: PathBuf,
    /// Number of runs per program and workload
    #[arg(long, default_value_t = 5)]
    pub runs: usize,
    /// Workloads to compare
    #[arg(long, value_enum, value_delimiter = ',', default_value = "transfers,erc20")]
    pub workloads: Vec<Workload>,
    /// Number of transactions per run
    #[arg(long, default_value_t = 50_000)]
    pub count: u64,
    /// Number of senders
    #[arg(long, default_value_t = 400)]
    pub senders: u32,
    /// Number of calls per JSON-RPC batch
    #[arg(long, default_value_t = 50)]
    pub batch: usize,
    /// Number of connections
    #[arg(long, default_value_t = 4)]
    pub connections: usize,
    /// Block gas limit of both nodes
    #[arg(long, default_value_t = 1_000_000_000)]
    pub gas_limit: u64,
    /// Block period of Pervade, or 0 to build blocks on demand (anvil uses one second)
    #[arg(long, default_value = "250ms")]
    pub period: String,
}

/// The median results of one program under one workload.
struct Medians {
    rate: f64,
    cpu_per_10k: f64,
    peak_mib: f64,
    idle_mib: f64,
}

/// Runs the comparison and prints the results. A failed run is reported and excluded from the medians.
///
/// # Errors
///
/// Returns [`LoadError::Runs`] if any run failed.
pub fn compare(options: &CompareOptions) -> Result<(), LoadError> {
    println!(
        "pervade: on disk, {}; anvil: in memory, --block-time 1 --order fifo; gas limit {} for both; {} runs each, alternating\n",
        if options.period == "0" { "blocks on demand".into() } else { format!("a block every {}", options.period) },
        options.gas_limit,
        options.runs
    );
    let (mut rows, mut failed) = (Vec::new(), 0);
    for workload in &options.workloads {
        let mut results: [Vec<(RunReport, Usage)>; 2] = [Vec::new(), Vec::new()];
        for _ in 0..options.runs {
            for (results, program) in results.iter_mut().zip([Program::Pervade, Program::Anvil]) {
                match run_once(options, program, *workload) {
                    Ok(result) => {
                        print_reports(std::slice::from_ref(&result.0));
                        results.push(result);
                    }
                    Err(error) => {
                        println!("{program:?}, {}: no result: {error}", workload.name());
                        failed += 1;
                    }
                }
            }
        }
        let [ours, theirs] = results.map(|results| medians(&results));
        rows.push(row(workload.name(), "pervade", &ours));
        rows.push(row(workload.name(), "anvil", &theirs));
        rows.push(vec![
            workload.name().into(),
            "ratio".into(),
            format!("{:.2}", ours.rate / theirs.rate),
            format!("{:.3}", ours.cpu_per_10k / theirs.cpu_per_10k),
            format!("{:.2}", ours.peak_mib / theirs.peak_mib),
            format!("{:.2}", ours.idle_mib / theirs.idle_mib),
        ]);
    }
    let head = ["workload", "medians", "included/s", "CPU s/10,000", "peak MiB", "idle MiB"];
    println!("\n{}", table(&head, &rows));
    match failed {
        0 => Ok(()),
        failed => Err(LoadError::Runs { failed, runs: options.workloads.len() * options.runs * 2 }),
    }
}

fn row(workload: &str, name: &str, medians: &Medians) -> Vec<String> {
    vec![
        workload.into(),
        name.into(),
        format!("{:.0}", medians.rate),
        format!("{:.3}", medians.cpu_per_10k),
        format!("{:.0}", medians.peak_mib),
        format!("{:.0}", medians.idle_mib),
    ]
}

fn run_once(options: &CompareOptions, program: Program, workload: Workload) -> Result<(RunReport, Usage), LoadError> {
    let path = match program {
        Program::Pervade => &options.pervade,
        Program::Anvil => &options.anvil,
    };
    let settings = ServerOptions { gas_limit: options.gas_limit, period: &options.period };
    let server = ServerUnderTest::start(program, path, &settings)?;
    thread::sleep(IDLE);
    let idle = usage_of(server.pid())?;
    let load = LoadOptions {
        url: server.url().into(),
        workload,
        senders: options.senders,
        count: options.count,
        batch: options.batch,
        connections: options.connections,
        pid: Some(server.pid()),
        ..LoadOptions::default()
    };
    Ok((run(&load)?, idle))
}

fn medians(results: &[(RunReport, Usage)]) -> Medians {
    let median = |value: &dyn Fn(&(RunReport, Usage)) -> f64| {
        let mut values: Vec<f64> = results.iter().map(value).collect();
        values.sort_by(f64::total_cmp);
        values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
    };
    Medians {
        rate: median(&|(report, _)| report.rate()),
        cpu_per_10k: median(&|(report, _)| report.cpu_per_10k().unwrap_or(f64::NAN)),
        peak_mib: median(&|(report, _)| report.peak_mib.unwrap_or(f64::NAN)),
        idle_mib: median(&|(_, idle)| idle.resident_mib),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_run_does_not_abort_comparison() {
        let options = CompareOptions {
            pervade: "/bin/false".into(),
            anvil: "/bin/false".into(),
            runs: 2,
            workloads: vec![Workload::Transfers, Workload::Erc20],
            count: 1,
            senders: 1,
            batch: 1,
            connections: 1,
            gas_limit: 30_000_000,
            period: "0".into(),
        };
        assert!(matches!(compare(&options), Err(LoadError::Runs { failed: 8, runs: 8 })));
    }
}
