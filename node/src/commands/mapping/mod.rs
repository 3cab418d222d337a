//! `pervade mapping`: checks mappings and runs them over payloads, without a chain; defines them on one.
mod files;
mod init;
mod run;

use crate::{
    NodeError,
    account::{Account, AccountArgs},
};
use alloy_primitives::keccak256;
use clap::{Args, Subcommand};
pub(super) use files::load;
use pervade_semantics::limits::PROGRAM_BYTES_MAX;
use std::path::PathBuf;

/// What to do with mappings.
#[derive(Debug, Subcommand)]
pub enum MappingCommand {
    /// Checks a mapping against its model
    Check(MappingArgs),
    /// Reads a payload through a mapping and prints its observations
    Run(RunArgs),
    /// Proposes a mapping from an example payload in JSON, SenML included
    Init(InitArgs),
    /// Prints the one form of an identifier, and the subject that it names
    Subject(SubjectArgs),
    /// Puts a mapping into an envelope: what a server or a queue makes of a device's payloads
    Wrap(WrapArgs),
    /// Defines a mapping and its model on a chain, unless they are there, and prints their identifiers
    Define(Box<DefineArgs>),
}

/// A mapping for a chain.
#[derive(Debug, Args)]
pub struct DefineArgs {
    /// Mapping and model.
    #[command(flatten)]
    pub mapping: MappingArgs,
    /// Who pays.
    #[command(flatten)]
    pub account: AccountArgs,
}

/// An example, and the model that it is to be read into.
#[derive(Debug, Args)]
pub struct InitArgs {
    /// Example payload (JSON, or SenML in JSON)
    #[arg(long, value_name = "FILE")]
    pub from: PathBuf,
    /// Model (JSON; without it: the one of those that come with Pervade of which most is in the example)
    #[arg(long, value_name = "FILE")]
    pub model: Option<PathBuf>,
}

/// An identifier.
#[derive(Debug, Args)]
pub struct SubjectArgs {
    /// An EPC URN, a Digital Link, a device's URN, a MAC address, or any text
    #[arg(value_name = "TEXT")]
    pub text: String,
}

/// An envelope and a mapping.
#[derive(Debug, Args)]
pub struct WrapArgs {
    /// Mapping document whose "content" lacks its "mapping", such as those in contracts/envelopes
    #[arg(value_name = "ENVELOPE")]
    pub envelope: PathBuf,
    /// Mapping document of the device
    #[arg(value_name = "MAPPING")]
    pub mapping: PathBuf,
}

/// A mapping and its model.
#[derive(Debug, Args)]
pub struct MappingArgs {
    /// Mapping document (JSON); its member "format" says what it reads
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Model (JSON; without it: model.json beside the mapping)
    #[arg(long, value_name = "FILE")]
    pub model: Option<PathBuf>,
}

/// A mapping and a payload for it.
#[derive(Debug, Args)]
pub struct RunArgs {
    /// Mapping and model.
    #[command(flatten)]
    pub mapping: MappingArgs,
    /// File with the payload, its bytes as 0x and hexadecimal digits, or - for standard input; a file that ends in .hex
    /// holds digits
    #[arg(value_name = "PAYLOAD", allow_hyphen_values = true)]
    pub payload: String,
    /// LoRaWAN port on which the payload came, for mappings that have "port": true
    #[arg(long, value_name = "PORT")]
    pub port: Option<u8>,
    /// What observations are about: 0x and 64 digits, or an identifier
    #[arg(long, value_name = "SUBJECT", default_value = "")]
    pub subject: String,
    /// Show each rule: what it found, and what became of it
    #[arg(long)]
    pub explain: bool,
    /// Mapping of the same model to write the observations with; prints the payload instead
    #[arg(long, value_name = "FILE")]
    pub to: Option<PathBuf>,
}

/// Runs `pervade mapping ...`.
///
/// # Errors
/// A file cannot be read; the model, the mapping or the payload is wrong: where, and why.
pub fn run(command: MappingCommand) -> Result<(), NodeError> {
    match command {
        MappingCommand::Check(args) => {
            let (mapping, program) = load(&args.file, args.model.as_deref())?;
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
        MappingCommand::Define(args) => super::block_on(async {
            let account = Account::open(&args.account).await?;
            super::thing::define(&account, &args.mapping.file, args.mapping.model.as_deref()).await.map(drop)
        })?,
    }
}

fn wrap(args: &WrapArgs) -> Result<(), NodeError> {
    let read = |file: &PathBuf| {
        let bytes = files::read(file, PROGRAM_BYTES_MAX)?;
        serde_json::from_slice::<serde_json::Value>(&bytes).map_err(|error| files::refuse(file, error.to_string()))
    };
    let (mut envelope, mapping) = (read(&args.envelope)?, read(&args.mapping)?);
    let content = envelope.get_mut("content").and_then(serde_json::Value::as_object_mut);
    let content =
        content.ok_or_else(|| files::refuse(&args.envelope, "/content: must say where the payload is".into()))?;
    content.insert("mapping".to_owned(), mapping);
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
    fn examples_are_checked_run_and_translated() {
        let file = example("climate/decentlab-dl-blg.mapping.json");
        run(MappingCommand::Check(MappingArgs { file: file.clone(), model: None })).unwrap();
        let args = |payload: String| RunArgs {
            mapping: MappingArgs { file: file.clone(), model: None },
            payload,
            port: None,
            subject: "thing".into(),
            explain: true,
            to: Some(example("climate/tasmota-bme280.mapping.json")),
        };
        run(MappingCommand::Run(args(example("climate/decentlab-dl-blg.payload.hex").display().to_string()))).unwrap();
        run(MappingCommand::Run(args("0x0230c50003a40c00810c60".into()))).unwrap();
        let error = run(MappingCommand::Run(args("0x0230c5".into()))).unwrap_err();
        assert!(error.to_string().contains("byte 3"), "{error}");
    }

    #[test]
    fn mistakes_are_told_with_file_and_place() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("m.json");
        std::fs::write(&file, r#"{"format":"Json","observations":[{"property":"urn:x","value":"$.a"}]}"#).unwrap();
        let model = Some(example("climate/model.json"));
        let error = run(MappingCommand::Check(MappingArgs { file: file.clone(), model })).unwrap_err();
        assert!(error.to_string().contains("m.json: invalid mapping: /observations/0/property"), "{error}");
        assert!(run(MappingCommand::Check(MappingArgs { file, model: None })).is_err());
    }
}
