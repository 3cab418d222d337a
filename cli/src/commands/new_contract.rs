//! `pervade contract new`: creates a working contract project from a template.
use crate::CliError;
use clap::{Args, ValueEnum};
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

/// The interfaces, base contracts and test support of a project with a contract.
const CONTRACT_LIBRARY: Files = library![
    "DatabaseClient.sol",
    "FileClient.sol",
    "FleetClient.sol",
    "IAgreements.sol",
    "IContractDatabase.sol",
    "IFleetCommands.sol",
    "IGovernance.sol",
    "ISettlement.sol",
    "IPrecompile.sol",
    "IPrivateStreams.sol",
    "ISemantics.sol",
    "IThings.sol",
    "MessageClient.sol",
    "NumberedClient.sol",
    "PervasiveContract.sol",
    "SemanticClient.sol",
    "Service.sol",
    "Services.sol",
    "ThingClient.sol",
    "TriggerClient.sol",
    "test/Bridge.sol",
    "test/Cheats.sol",
    "test/Devices.sol",
    "test/ISteps.sol",
    "test/PervadeTest.sol",
];

/// The files that all templates share.
const COMMON: Files = embed![".gitignore" = "templates/gitignore", "solc.js" = "templates/solc.js",];

const SENSOR: Files = embed![
    "README.md" = "templates/sensor/README.md",
    "package.json" = "templates/sensor/package.json",
    "foundry.toml" = "templates/sensor/foundry.toml",
    "solidity.js" = "templates/sensor/solidity.js",
    "chain.js" = "templates/sensor/chain.js",
    "thing.js" = "templates/sensor/thing.js",
    "script/Deploy.s.sol" = "templates/sensor/script/Deploy.s.sol",
    "src/NAME.sol" = "templates/sensor/src/NAME.sol",
    "test/foundry.test.js" = "templates/sensor/test/foundry.test.js",
    "test/NAME.test.js" = "templates/sensor/test/NAME.test.js",
    "test/NAME.t.sol" = "templates/sensor/test/NAME.t.sol",
];

/// The library for the terms of agreements.
const TERMS_LIBRARY: Files = library![
    "terms/Arrivals.sol",
    "terms/Bills.sol",
    "terms/Calendar.sol",
    "terms/Counters.sol",
    "terms/Events.sol",
    "terms/Histories.sol",
    "terms/ITerms.sol",
    "terms/Polygons.sol",
    "terms/Ranges.sol",
    "terms/Readings.sol",
    "terms/Restarts.sol",
    "terms/Signals.sol",
    "terms/Tariffs.sol",
    "terms/TermsTest.sol",
    "terms/Trips.sol",
    "terms/Usages.sol",
];

const TERMS: Files = embed![
    "README.md" = "templates/terms/README.md",
    "foundry.toml" = "templates/terms/foundry.toml",
    "package.json" = "templates/terms/package.json",
    "offer.json" = "templates/terms/offer.json",
    "readings.csv" = "templates/terms/readings.csv",
    "src/NAME.sol" = "templates/terms/src/NAME.sol",
    "test/NAME.t.sol" = "templates/terms/test/NAME.t.sol",
];

/// A kind of project.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub enum Template {
    /// A contract that reads a sensor and raises an alarm above a limit
    #[default]
    Sensor,
    /// Custom terms for an agreement, which turn readings into a bill
    Terms,
}

/// Arguments of `pervade contract new`.
#[derive(Debug, Args)]
pub struct NewContractArgs {
    /// Name of the Solidity contract and of the new project directory [default: Sensor or Terms]
    #[arg(value_name = "NAME", value_parser = contract_name)]
    pub name: Option<String>,
    /// Kind of project
    #[arg(long, value_enum, default_value_t)]
    pub template: Template,
    /// Parent directory of the new project
    #[arg(long, value_name = "DIR", default_value = ".")]
    pub dir: PathBuf,
}

/// Runs `pervade contract new`.
///
/// # Errors
/// Returns an error if the project directory already exists or a file cannot be written.
pub fn run(args: &NewContractArgs) -> Result<(), CliError> {
    let (library, files, default_name) = match args.template {
        Template::Sensor => (CONTRACT_LIBRARY, SENSOR, "Sensor"),
        Template::Terms => (TERMS_LIBRARY, TERMS, "Terms"),
    };
    let name = args.name.as_deref().unwrap_or(default_name);
    let project = args.dir.join(name);
    let created = fs::create_dir_all(&args.dir).and_then(|()| fs::create_dir(&project));
    created.map_err(CliError::file("create", &project))?;
    for (path, text) in library.iter().chain(COMMON) {
        write(&project.join(path), text)?;
    }
    for (path, text) in files {
        write(&project.join(path.replace("NAME", name)), &text.replace("NAME", name))?;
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

fn write(path: &Path, text: &str) -> Result<(), CliError> {
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent).map_err(CliError::file("create", parent))?;
    }
    let mode = if text.starts_with("#!") { 0o777 } else { 0o666 };
    let file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes())).map_err(CliError::file("write", path))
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
    fn projects_have_every_file_that_they_import() {
        for (template, files) in
            [(Template::Sensor, [CONTRACT_LIBRARY, SENSOR]), (Template::Terms, [TERMS_LIBRARY, TERMS])]
        {
            let temp = tempfile::tempdir().unwrap();
            run(&NewContractArgs { name: Some("NAME".into()), template, dir: temp.path().to_owned() }).unwrap();
            for (path, text) in files.concat() {
                let file = temp.path().join("NAME").join(path);
                for import in text.split('"').filter(|text| text.starts_with('.') && text.ends_with(".sol")) {
                    assert!(file.parent().unwrap().join(import).exists(), "{path} imports {import}");
                }
            }
        }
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
