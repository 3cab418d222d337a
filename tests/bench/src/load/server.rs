//! Starts a development node of Pervade, anvil or reth for one run.
use super::{LoadError, NodeClient};
use pervade_testkit::Process;
use pervade_tests::harness::free_port_range;
use serde_json::json;
use std::{
    fs,
    path::Path,
    process::Command,
    thread,
    time::{Duration, Instant},
};
use tempfile::TempDir;

/// The maximum time that a server may take to start.
const START_MAX: Duration = Duration::from_secs(20);

/// The account that `run::MNEMONIC` derives first, which funds the senders.
const FUNDER: &str = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266";
/// The number of transactions, and of megabytes, that each part of reth's pool may hold. No run reaches either.
const RETH_POOL_MAX: &str = "2000000";

/// The settings of a node.
pub struct ServerOptions<'a> {
    /// The block gas limit.
    pub gas_limit: u64,
    /// The block period, or `0` for Pervade to build blocks on demand. Anvil builds a block every second.
    pub period: &'a str,
}

/// A node that was started for one run. Dropping it kills the process and deletes its data.
pub struct ServerUnderTest {
    process: Process,
    url: String,
    _directory: TempDir,
}

/// One of the compared programs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Program {
    /// Pervade, with its data on disk.
    Pervade,
    /// Foundry's anvil, with its data in memory.
    Anvil,
    /// Reth, with its data on disk.
    Reth,
}

impl ServerUnderTest {
    /// Starts the binary at `path`, and waits until it serves requests.
    ///
    /// # Errors
    ///
    /// Returns [`LoadError::Server`] if the process exits or does not respond in time.
    pub fn start(program: Program, path: &Path, options: &ServerOptions<'_>) -> Result<Self, LoadError> {
        let fail = |reason: String| LoadError::Server { program: path.display().to_string(), reason };
        let directory = TempDir::new().map_err(|error| fail(error.to_string()))?;
        let port = free_port_range(1).map_err(|error| fail(error.to_string()))?.to_string();
        let gas_limit = options.gas_limit.to_string();
        let mut command = Command::new(path);
        match program {
            Program::Pervade => {
                command.args(["node", "--dev", "--log.quiet=true", "--ws=false", "--dev.period", options.period]);
                command.args(["--dev.gaslimit", &gas_limit, "--http.port", &port]);
                command.arg("--datadir").arg(directory.path().join("data"));
            }
            Program::Anvil => {
                command.args(["--silent", "--block-time", "1", "--order", "fifo"]);
                command.args(["--gas-limit", &gas_limit, "--port", &port]);
            }
            Program::Reth => {
                // The development chain that reth bundles has a small gas limit, which can only grow slowly.
                let genesis = directory.path().join("genesis.json");
                fs::write(&genesis, reth_genesis(options.gas_limit)).map_err(|error| fail(error.to_string()))?;
                command.args(["node", "--dev", "--dev.block-time", options.period, "--builder.gaslimit", &gas_limit]);
                command.args(["--engine.sender-recovery-cache", "--engine.disable-prewarming"]);
                command.args(["--http.port", &port, "--ipcdisable", "--disable-auth-server"]);
                command.args(["--addr", "127.0.0.1", "--port", "0", "--log.file.max-files", "0"]);
                for limit in ["pending-max-count", "pending-max-size", "queued-max-count", "queued-max-size"] {
                    command.arg(format!("--txpool.{limit}")).arg(RETH_POOL_MAX);
                }
                for limit in ["basefee-max-count", "basefee-max-size", "max-account-slots"] {
                    command.arg(format!("--txpool.{limit}")).arg(RETH_POOL_MAX);
                }
                command.arg("--chain").arg(genesis).arg("--datadir").arg(directory.path().join("data"));
            }
        }
        let process = Process::logged(&mut command, directory.path().join("log"));
        let process = process.map_err(|error| fail(error.to_string()))?;
        let url = format!("http://127.0.0.1:{port}");
        let mut server = Self { process, url, _directory: directory };
        server.wait_until_ready(&fail)?;
        Ok(server)
    }

    /// Returns the URL of the JSON-RPC endpoint.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the process ID.
    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    fn wait_until_ready(&mut self, fail: &dyn Fn(String) -> LoadError) -> Result<(), LoadError> {
        let start = Instant::now();
        while NodeClient::open(&self.url).and_then(|mut chain| chain.block_number()).is_err() {
            self.process.check().map_err(|error| fail(error.to_string()))?;
            if start.elapsed() > START_MAX {
                return Err(fail("did not respond in time".into()));
            }
            thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    }
}

/// Returns the genesis file of a chain that starts at Cancun, the last fork that needs no system contract.
fn reth_genesis(gas_limit: u64) -> String {
    let mut config = json!({"chainId": 1337, "terminalTotalDifficulty": 0, "shanghaiTime": 0, "cancunTime": 0});
    let forks = ["homestead", "eip150", "eip155", "eip158", "byzantium", "constantinople", "petersburg", "istanbul"];
    for fork in forks.into_iter().chain(["berlin", "london", "mergeNetsplit"]) {
        config[format!("{fork}Block")] = json!(0);
    }
    let alloc = json!({FUNDER: {"balance": format!("{:#x}", 10_u128.pow(24))}});
    json!({"config": config, "gasLimit": format!("{gas_limit:#x}"), "difficulty": "0x0", "alloc": alloc}).to_string()
}
