//! `pervade new-contract`: creates a working contract project from a template.
use clap::Args;
use pervade_node::NodeError;
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The maximum length of a contract name.
const NAME_CHARS_MAX: usize = 64;
/// The placeholder for the contract name in paths and file contents.
const PLACEHOLDER: &str = "NAME";

/// The project's files, embedded from the `contracts` directory.
const FILES: [(&str, &str); 18] = [
    (".gitignore", include_str!("../../../contracts/template/gitignore")),
    ("README.md", include_str!("../../../contracts/template/README.md")),
    ("chain.js", include_str!("../../../contracts/template/chain.js")),
    ("foundry.toml", include_str!("../../../contracts/template/foundry.toml")),
    ("package.json", include_str!("../../../contracts/template/package.json")),
    ("thing.js", include_str!("../../../contracts/template/thing.js")),
    ("src/NAME.sol", include_str!("../../../contracts/template/src/NAME.sol")),
    ("test/NAME.test.js", include_str!("../../../contracts/template/test/NAME.test.js")),
    ("src/pervade/DatabaseClient.sol", include_str!("../../../contracts/DatabaseClient.sol")),
    ("src/pervade/IContractDatabase.sol", include_str!("../../../contracts/IContractDatabase.sol")),
    ("src/pervade/IPrecompile.sol", include_str!("../../../contracts/IPrecompile.sol")),
    ("src/pervade/ISemantics.sol", include_str!("../../../contracts/ISemantics.sol")),
    ("src/pervade/IThings.sol", include_str!("../../../contracts/IThings.sol")),
    ("src/pervade/PervasiveContract.sol", include_str!("../../../contracts/PervasiveContract.sol")),
    ("src/pervade/SemanticClient.sol", include_str!("../../../contracts/SemanticClient.sol")),
    ("src/pervade/Services.sol", include_str!("../../../contracts/Services.sol")),
    ("src/pervade/ThingClient.sol", include_str!("../../../contracts/ThingClient.sol")),
    ("src/pervade/TriggerClient.sol", include_str!("../../../contracts/TriggerClient.sol")),
];

/// Arguments of `pervade new-contract`.
#[derive(Debug, Args)]
pub struct NewContractArgs {
    /// Name of the Solidity contract and of the new project directory
    #[arg(value_name = "NAME", value_parser = contract_name)]
    pub name: String,
    /// Parent directory of the new project
    #[arg(long, value_name = "DIR", default_value = ".")]
    pub dir: PathBuf,
}

/// Runs `pervade new-contract`.
///
/// # Errors
/// Returns an error if the project directory already exists or a file cannot be written.
pub fn run(args: &NewContractArgs) -> Result<(), NodeError> {
    let NewContractArgs { name, dir } = args;
    let project = dir.join(name);
    fs::create_dir_all(dir).and_then(|()| fs::create_dir(&project)).map_err(NodeError::file("create", &project))?;
    for (path, text) in FILES {
        write(&project.join(path.replace(PLACEHOLDER, name)), &text.replace(PLACEHOLDER, name))?;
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
    fs::write(path, text).map_err(NodeError::file("write", path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn substitutes_name_and_does_not_overwrite_project() {
        let temp = tempfile::tempdir().unwrap();
        let args = NewContractArgs { name: "Cellar".into(), dir: temp.path().to_owned() };
        run(&args).unwrap();
        let contract = fs::read_to_string(temp.path().join("Cellar/src/Cellar.sol")).unwrap();
        assert!(contract.contains("contract Cellar is PervasiveContract"), "{contract}");
        let imports = contract.matches("from \"./").count();
        assert!(imports > 0 && !contract.contains(PLACEHOLDER), "{contract}");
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
