//! Compares Pervade with anvil by running the same load against each in turn.
use super::{
    LoadError, LoadOptions, NodeClient, RunReport, Usage, Workload, print_reports, process::usage_of, report::table,
    run,
};
use std::{
    fs::File,
    net::TcpListener,
    path::PathBuf,
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};
use tempfile::TempDir;

/// The maximum time that a server may take to start.
const START_MAX: Duration = Duration::from_secs(20);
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

/// A node that was started for one run. Dropping it kills the process and deletes its data.
pub struct ServerUnderTest {
    child: Child,
    url: String,
    idle: Usage,
    _directory: TempDir,
}

/// One of the compared programs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Program {
    Pervade,
    Anvil,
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
    println!(
        "\ntargets relative to anvil: rate at least 2.50, CPU at most 0.333, peak memory at most 1.00; idle below \
         100 MiB"
    );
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
    let server = ServerUnderTest::start(options, program)?;
    let load = LoadOptions {
        url: server.url.clone(),
        workload,
        senders: options.senders,
        count: options.count,
        batch: options.batch,
        connections: options.connections,
        pid: Some(server.child.id()),
        ..LoadOptions::default()
    };
    Ok((run(&load)?, server.idle))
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

impl ServerUnderTest {
    fn start(options: &CompareOptions, program: Program) -> Result<Self, LoadError> {
        let path = match program {
            Program::Pervade => &options.pervade,
            Program::Anvil => &options.anvil,
        };
        let fail = |reason: String| LoadError::Server { program: path.display().to_string(), reason };
        let directory = TempDir::new().map_err(|error| fail(error.to_string()))?;
        let log = File::create(directory.path().join("log")).map_err(|error| fail(error.to_string()))?;
        let port = free_port().map_err(|error| fail(error.to_string()))?.to_string();
        let gas_limit = options.gas_limit.to_string();
        let mut command = Command::new(path);
        match program {
            Program::Pervade => {
                command.args(["node", "--dev", "--log.quiet=true", "--ws=false", "--dev.period", &options.period]);
                command.args(["--dev.gaslimit", &gas_limit, "--http.port", &port]);
                command.arg("--datadir").arg(directory.path().join("data"));
            }
            Program::Anvil => {
                command.args(["--silent", "--block-time", "1", "--order", "fifo"]);
                command.args(["--gas-limit", &gas_limit, "--port", &port]);
            }
        }
        let errors = log.try_clone().map_err(|error| fail(error.to_string()))?;
        let child = command.stdin(Stdio::null()).stdout(log).stderr(errors).spawn();
        let child = child.map_err(|error| fail(error.to_string()))?;
        let url = format!("http://127.0.0.1:{port}");
        let mut server = Self { child, url, idle: Usage::default(), _directory: directory };
        server.wait_until_ready(&fail)?;
        thread::sleep(IDLE);
        server.idle = usage_of(server.child.id())?;
        Ok(server)
    }

    fn wait_until_ready(&mut self, fail: &dyn Fn(String) -> LoadError) -> Result<(), LoadError> {
        let start = Instant::now();
        while NodeClient::open(&self.url).and_then(|mut chain| chain.block_number()).is_err() {
            if let Ok(Some(status)) = self.child.try_wait() {
                let log = std::fs::read_to_string(self._directory.path().join("log")).unwrap_or_default();
                return Err(fail(format!("exited with {status}: {log}")));
            }
            if start.elapsed() > START_MAX {
                return Err(fail("did not respond in time".into()));
            }
            thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    }
}

impl Drop for ServerUnderTest {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns a port that is currently free.
fn free_port() -> std::io::Result<u16> {
    TcpListener::bind(("127.0.0.1", 0))?.local_addr().map(|address| address.port())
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
