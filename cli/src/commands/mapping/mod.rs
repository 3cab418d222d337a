//! `pervade mapping`: checks and runs mappings offline, and defines them on chain.
mod args;
mod bind;
mod bundled;
pub(super) mod definitions;
pub(super) mod files;
mod init;
pub(super) mod meter_key;
mod run;

pub(super) use args::MIXED_TIMES_WARNING;
pub use args::{MappingArgs, RunArgs};
pub use bind::BindArgs;
pub use init::InitArgs;

use crate::{
    CliError,
    account::{Account, AccountArgs},
};
use alloy_primitives::keccak256;
use bundled::Bundled;
use clap::{Args, Subcommand};
use definitions::NamedMapping;
pub(super) use files::load;
use pervade_things::mapping::MappingDefinition;
use std::path::PathBuf;

/// The subcommands of `pervade mapping`.
#[derive(Debug, Subcommand)]
pub enum MappingCommand {
    /// List the bundled models, mappings and envelopes, whose names every command accepts in place of a file
    List,
    /// Print a bundled model, mapping or envelope, to read it or to start your own from it
    Show(ShowArgs),
    /// Validate a mapping against its model
    Check(MappingArgs),
    /// Decode a payload with a mapping and print the observations
    Run(Box<RunArgs>),
    /// Generate a draft mapping from example JSON or SenML payloads
    Init(InitArgs),
    /// Print the subject ID and the canonical form of an identifier
    Subject(SubjectArgs),
    /// Wrap a mapping in the envelope that a network server or message queue puts around payloads
    Wrap(WrapArgs),
    /// Define a mapping and its model on chain if they do not exist yet, and print their IDs
    Define(Box<DefineArgs>),
    /// Bind a mapping to an event or a function of your contract, so that the nodes index its values
    Bind(Box<BindArgs>),
}

/// Arguments of `pervade mapping show`.
#[derive(Debug, Args)]
pub struct ShowArgs {
    /// Name from `pervade mapping list`, such as climate/json-sensor
    #[arg(value_name = "NAME")]
    pub name: String,
}

/// Arguments of `pervade mapping define`.
#[derive(Debug, Args)]
pub struct DefineArgs {
    /// The mapping and its model.
    #[command(flatten)]
    pub mapping: MappingArgs,
    /// The account that pays for the transactions.
    #[command(flatten)]
    pub account: AccountArgs,
}

/// Arguments of `pervade mapping subject`.
#[derive(Debug, Args)]
pub struct SubjectArgs {
    /// Identifier, such as an EPC URN, a GS1 Digital Link, a device URN, a MAC address or any string
    #[arg(value_name = "TEXT")]
    pub text: String,
}

/// Arguments of `pervade mapping wrap`.
#[derive(Debug, Args)]
pub struct WrapArgs {
    /// Envelope: a mapping document whose "content" has no "mapping" yet, or a bundled one such as chirpstack
    #[arg(value_name = "ENVELOPE")]
    pub envelope: PathBuf,
    /// Mapping of the device: a file, or a bundled name
    #[arg(value_name = "MAPPING")]
    pub mapping: PathBuf,
}

/// Runs `pervade mapping`.
///
/// # Errors
/// Returns an error if a file cannot be read, or if the model, mapping or payload is invalid.
pub fn run(command: MappingCommand) -> Result<(), CliError> {
    match command {
        MappingCommand::List => {
            bundled::list();
            Ok(())
        }
        MappingCommand::Show(ShowArgs { name }) => bundled::show(&name),
        MappingCommand::Check(args) => {
            let MappingDefinition { mapping, program } = load(&args.file, args.model.as_deref())?;
            println!("{}: {} payloads into {}", args.file.display(), mapping.format().name(), mapping.model().iri());
            println!("document: {} bytes, keccak256 {}", program.len(), keccak256(&program));
            if let Some(signature) = mapping.signature() {
                println!("signature: {} ({})", signature.canonical(), signature.hash());
            }
            Ok(())
        }
        MappingCommand::Run(args) => run::run(&args),
        MappingCommand::Init(args) => init::run(&args),
        MappingCommand::Subject(SubjectArgs { text }) => {
            println!("{} {}", pervade_semantics::subject(&text), pervade_semantics::canonical(&text));
            Ok(())
        }
        MappingCommand::Wrap(args) => wrap(&args),
        MappingCommand::Bind(args) => super::block_on(bind::run(&args))?,
        MappingCommand::Define(args) => super::block_on(async {
            let account = Account::open(&args.account).await?;
            NamedMapping::load(&args.mapping.file, args.mapping.model.as_deref())?.define(&account).await.map(drop)
        })?,
    }
}

fn wrap(args: &WrapArgs) -> Result<(), CliError> {
    let read = |kind: Bundled, file: &PathBuf| {
        let text = files::read_document(kind, file)?;
        serde_json::from_str::<serde_json::Value>(&text).map_err(|error| files::file_error(file, error.to_string()))
    };
    let mut envelope = read(Bundled::Envelope, &args.envelope)?;
    let mut mapping = read(Bundled::Mapping, &args.mapping)?;
    let content = envelope.get_mut("content").and_then(serde_json::Value::as_object_mut);
    let content = content
        .ok_or_else(|| files::file_error(&args.envelope, "/content: must specify where the payload is".into()))?;
    // Only the outermost document may contain its model.
    let model = mapping.get_mut("model").filter(|model| model.is_object());
    let model = model.map(|model| {
        let iri = model["iri"].clone();
        std::mem::replace(model, iri)
    });
    content.insert("mapping".to_owned(), mapping);
    if let Some(model) = model {
        envelope["model"] = model;
    }
    println!("{envelope:#}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    fn example(name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../contracts/models").join(name)
    }

    #[test]
    fn checks_runs_and_translates_examples() {
        let file = example("climate/decentlab-dl-blg.mapping.json");
        run(MappingCommand::Check(MappingArgs { file: file.clone(), model: None })).unwrap();
        let args = |payload: String| {
            Box::new(RunArgs {
                mapping: MappingArgs { file: file.clone(), model: None },
                payload,
                port: None,
                meter_key: None,
                subject: "thing".into(),
                explain: true,
                to: Some(example("climate/tasmota-bme280.mapping.json")),
            })
        };
        run(MappingCommand::Run(args(example("climate/decentlab-dl-blg.payload.hex").display().to_string()))).unwrap();
        run(MappingCommand::Run(args("0x0230c50003a40c00810c60".into()))).unwrap();
        let error = run(MappingCommand::Run(args("0x0230c5".into()))).unwrap_err();
        assert!(error.to_string().contains("byte 3"), "{error}");
    }

    #[test]
    fn finds_the_bundled_model_of_a_wrapped_mapping() {
        let read = |name: &str| -> serde_json::Value {
            serde_json::from_slice(&std::fs::read(example(name)).unwrap()).unwrap()
        };
        let mut wrapped = read("../envelopes/chirpstack.json");
        wrapped["content"]["mapping"] = read("climate/dragino-lht65.mapping.json");
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("wrapped.json");
        std::fs::write(&file, wrapped.to_string()).unwrap();
        run(MappingCommand::Check(MappingArgs { file, model: None })).unwrap();
    }

    #[test]
    fn errors_name_file_and_location() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("m.json");
        std::fs::write(&file, r#"{"format":"Json","observations":[{"property":"urn:x","value":"$.a"}]}"#).unwrap();
        let model = Some(example("climate/model.json"));
        let error = run(MappingCommand::Check(MappingArgs { file: file.clone(), model })).unwrap_err();
        assert!(error.to_string().contains("m.json: invalid mapping: /observations/0/property"), "{error}");
        assert!(run(MappingCommand::Check(MappingArgs { file, model: None })).is_err());
    }
}
