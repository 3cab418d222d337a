//! `pervade new-contract`: creates a working contract project from a template.
use clap::{Args, ValueEnum};
use pervade_node::NodeError;
use std::{
    fs::{self, OpenOptions},
    io::Write,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

/// The maximum length of a contract name.
const NAME_CHARS_MAX: usize = 64;

/// Embeds files from the `contracts` directory, as pairs of their path in the project and their text.
macro_rules! embed {
    ($($path:literal = $source:literal),* $(,)?) => {
        &[$(($path, include_str!(concat!("../../../contracts/", $source)))),*]
    };
}

/// Embeds files from the `contracts` directory under `src/pervade`.
macro_rules! library {
    ($($source:literal),* $(,)?) => {
        &[$((concat!("src/pervade/", $source), include_str!(concat!("../../../contracts/", $source)))),*]
    };
}

type Files = &'static [(&'static str, &'static str)];

/// The interfaces, base contracts and Foundry mocks that every project gets.
const LIBRARY: Files = library![
    "Agreement.sol",
    "DatabaseClient.sol",
    "FleetClient.sol",
    "IContractDatabase.sol",
    "IFleetCommands.sol",
    "IMeasurements.sol",
    "IPrecompile.sol",
    "IPrivateStreams.sol",
    "ISemantics.sol",
    "IThings.sol",
    "ITotals.sol",
    "PervasiveContract.sol",
    "SemanticClient.sol",
    "Services.sol",
    "ThingClient.sol",
    "TriggerClient.sol",
    "openzeppelin/LICENSE",
    "openzeppelin/interfaces/IERC1363.sol",
    "openzeppelin/interfaces/IERC165.sol",
    "openzeppelin/interfaces/IERC20.sol",
    "openzeppelin/token/ERC20/IERC20.sol",
    "openzeppelin/token/ERC20/utils/SafeERC20.sol",
    "openzeppelin/utils/introspection/IERC165.sol",
    "test/MockDatabase.sol",
    "test/MockGeodesy.sol",
    "test/MockMeasurements.sol",
    "test/MockPrivateStreams.sol",
    "test/MockSemantics.sol",
    "test/MockStorage.sol",
    "test/MockThings.sol",
    "test/MockTotals.sol",
    "test/MockTriggerQueues.sol",
    "test/MockTriggerRules.sol",
    "test/MockTriggers.sol",
    "test/PervadeTest.sol",
];

/// The files that all templates share.
const COMMON: Files = embed![
    ".gitignore" = "templates/gitignore",
    "foundry.toml" = "templates/foundry.toml",
    "solc.js" = "templates/solc.js",
    "solidity.js" = "templates/solidity.js",
];

const SENSOR: Files = embed![
    "README.md" = "templates/sensor/README.md",
    "package.json" = "templates/sensor/package.json",
    "chain.js" = "templates/sensor/chain.js",
    "thing.js" = "templates/sensor/thing.js",
    "src/NAME.sol" = "templates/sensor/src/NAME.sol",
    "test/NAME.test.js" = "templates/sensor/test/NAME.test.js",
    "test/NAME.t.sol" = "templates/sensor/test/NAME.t.sol",
];

const COLD_CHAIN: Files = embed![
    "README.md" = "templates/cold-chain/README.md",
    "package.json" = "templates/cold-chain/package.json",
    "terms.json" = "templates/cold-chain/terms.json",
    "trip.json" = "templates/cold-chain/trip.json",
    "scripts/agree.js" = "templates/cold-chain/scripts/agree.js",
    "scripts/cooler.js" = "templates/cold-chain/scripts/cooler.js",
    "scripts/drive.js" = "templates/cold-chain/scripts/drive.js",
    "scripts/parties.js" = "templates/parties.js",
    "scripts/settle.js" = "templates/cold-chain/scripts/settle.js",
    "scripts/shipment.js" = "templates/cold-chain/scripts/shipment.js",
    "mappings/truck.json" = "models/cold-chain/json-tracker.mapping.json",
    "mappings/logger.json" = "models/climate/milesight-em300.mapping.json",
    "src/ColdChain.sol" = "examples/ColdChain.sol",
    "test/ColdChain.t.sol" = "../tests/clients/forge/test/ColdChain.t.sol",
];

const METERED: Files = embed![
    "README.md" = "templates/metered/README.md",
    "mappings/meter.json" = "templates/metered/mappings/meter.json",
    "mappings/model.json" = "templates/metered/mappings/model.json",
    "mappings/smart-meter/dsmr.json" = "models/smart-meter/dsmr.mapping.json",
    "mappings/smart-meter/model.json" = "models/smart-meter/model.json",
    "mappings/smart-meter/ocmf.json" = "models/smart-meter/ocmf.mapping.json",
    "package.json" = "templates/metered/package.json",
    "scripts/agree.js" = "templates/metered/scripts/agree.js",
    "scripts/bill.js" = "templates/metered/scripts/bill.js",
    "scripts/billing.js" = "templates/metered/scripts/billing.js",
    "scripts/correct.js" = "templates/metered/scripts/correct.js",
    "scripts/devices.js" = "templates/metered/scripts/devices.js",
    "scripts/exchange.js" = "templates/metered/scripts/exchange.js",
    "scripts/households.js" = "templates/metered/scripts/households.js",
    "scripts/prepay.js" = "templates/metered/scripts/prepay.js",
    "scripts/simulate.js" = "templates/metered/scripts/simulate.js",
    "scripts/tariff.js" = "templates/metered/scripts/tariff.js",
    "terms.json" = "templates/metered/terms.json",
    "test/tariff.test.js" = "templates/metered/test/tariff.test.js",
    "scripts/parties.js" = "templates/parties.js",
    "src/Households.sol" = "examples/Households.sol",
    "src/Metered.sol" = "examples/Metered.sol",
    "src/Token.sol" = "../tests/contracts/Token.sol",
];

/// The imports of the repository's examples, and what they become in a project.
const IMPORTS: [(&str, &str); 3] = [
    ("\"../Agreement.sol", "\"./pervade/Agreement.sol"),
    ("\"pervade/examples/", "\"../src/"),
    ("\"pervade/", "\"../src/pervade/"),
];

/// A kind of project.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub enum Template {
    /// A contract that reads a sensor and raises an alarm above a limit
    #[default]
    Sensor,
    /// An escrow that pays a carrier, less a penalty for a warm shipment
    ColdChain,
    /// Recurring bills for the consumption of meters, under a tariff in local time
    Metered,
}

/// Arguments of `pervade new-contract`.
#[derive(Debug, Args)]
pub struct NewContractArgs {
    /// Name of the Solidity contract and of the new project directory [default: Sensor, ColdChain or Metered]
    #[arg(value_name = "NAME", value_parser = contract_name)]
    pub name: Option<String>,
    /// Kind of project
    #[arg(long, value_enum, default_value_t)]
    pub template: Template,
    /// Parent directory of the new project
    #[arg(long, value_name = "DIR", default_value = ".")]
    pub dir: PathBuf,
}

/// Runs `pervade new-contract`.
///
/// # Errors
/// Returns an error if the project directory already exists or a file cannot be written.
pub fn run(args: &NewContractArgs) -> Result<(), NodeError> {
    let (files, placeholder, default_name) = match args.template {
        Template::Sensor => (SENSOR, "NAME", "Sensor"),
        Template::ColdChain => (COLD_CHAIN, "ColdChain", "ColdChain"),
        Template::Metered => (METERED, "Metered", "Metered"),
    };
    let name = args.name.as_deref().unwrap_or(default_name);
    let project = args.dir.join(name);
    let created = fs::create_dir_all(&args.dir).and_then(|()| fs::create_dir(&project));
    created.map_err(NodeError::file("create", &project))?;
    for (path, text) in LIBRARY.iter().chain(COMMON) {
        write(&project.join(path), text)?;
    }
    for (path, text) in files {
        let text = IMPORTS.iter().fold(text.replace(placeholder, name), |text, (old, new)| text.replace(old, new));
        write(&project.join(path.replace(placeholder, name)), &text)?;
    }
    println!("{} is ready: cd {} && npm install && npm test", project.display(), project.display());
    Ok(())
}

pub(super) fn contract_name(name: &str) -> Result<String, String> {
    let is_name = name.len() <= NAME_CHARS_MAX
        && name.starts_with(|first: char| first.is_ascii_uppercase())
        && name.chars().all(|character| character.is_ascii_alphanumeric());
    if is_name {
        return Ok(name.to_owned());
    }
    Err(format!(
        "a contract name must start with a capital letter and have at most {NAME_CHARS_MAX} letters and digits"
    ))
}

fn write(path: &Path, text: &str) -> Result<(), NodeError> {
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent).map_err(NodeError::file("create", parent))?;
    }
    let mode = if text.starts_with("#!") { 0o777 } else { 0o666 };
    let file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes())).map_err(NodeError::file("write", path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn substitutes_name_and_does_not_overwrite_project() {
        let temp = tempfile::tempdir().unwrap();
        let args =
            NewContractArgs { name: Some("Cellar".into()), template: Template::Sensor, dir: temp.path().to_owned() };
        run(&args).unwrap();
        let contract = fs::read_to_string(temp.path().join("Cellar/src/Cellar.sol")).unwrap();
        assert!(contract.contains("contract Cellar is PervasiveContract"), "{contract}");
        let imports = contract.matches("from \"./").count();
        assert!(imports > 0 && !contract.contains("NAME"), "{contract}");
        assert!(run(&args).is_err(), "an existing project must not be overwritten");
    }

    #[test]
    fn rejects_invalid_contract_names() {
        for name in ["A", "Thermometer2", &"A".repeat(NAME_CHARS_MAX)] {
            contract_name(name).unwrap();
        }
        for name in ["", "thermometer", "2Fast", "A-B", "../A", &"A".repeat(NAME_CHARS_MAX + 1)] {
            assert!(contract_name(name).is_err(), "{name}");
        }
    }
}
