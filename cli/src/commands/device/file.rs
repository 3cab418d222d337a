//! The device file, which stores a device's key and the block that it trusts.
use crate::{CliError, commands::address::address};
use alloy_primitives::{Address, B256, Bytes};
use clap::{Args, ValueEnum};
use pervade_chainspec::ChainSpec;
use pervade_client::{
    ChainIdentity, Device, Ed25519Key, Key, KeyError, P256Key, Secp256k1Key, SigningDomain, contracts::IThings::KeyType,
};
use pervade_files::{FileKind, read_text};
use pervade_node::keys::random_bytes;
use serde::{Deserialize, Serialize};
use std::{
    fs::OpenOptions,
    io::Write,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

/// Arguments of `pervade device new`.
#[derive(Debug, Args)]
pub struct NewArgs {
    /// Device file to create. It contains the unencrypted key, so keep it private
    #[arg(value_name = "DEVICE")]
    pub device: PathBuf,
    /// ID of the device, as a URI
    #[arg(long, value_name = "URI")]
    pub id: String,
    /// Account that will register and own the device. Without one, the device can verify but not sign
    #[arg(long, value_name = "ADDRESS", value_parser = address)]
    pub owner: Option<Address>,
    /// On-chain ID, if the device is a transferred thing or an instance of a fleet [default: derived from --owner and
    /// --id]
    #[arg(long, value_name = "HASH", requires = "owner")]
    pub thing: Option<B256>,
    /// Genesis file of the chain, which the device uses as its root of trust. `pervade node --dev` writes it into its
    /// --datadir
    #[arg(long, value_name = "FILE")]
    pub from_genesis: PathBuf,
    /// Hash of a later block to trust instead of genesis, so that the keys of former validators cannot deceive the
    /// device. Nodes must still have that block
    #[arg(long, value_name = "HASH")]
    pub checkpoint: Option<B256>,
    /// Key type
    #[arg(long, value_enum, default_value_t = KeyKind::Ed25519)]
    pub key: KeyKind,
}

/// The type of a device's key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum KeyKind {
    /// ECDSA on the curve that Ethereum accounts use
    Secp256k1,
    /// ECDSA on the curve that most secure elements support
    P256,
    /// EdDSA, the smallest and fastest option
    Ed25519,
}

/// The contents of a device file.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct DeviceFile {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    owner: Option<Address>,
    pub(super) id: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    thing: Option<B256>,
    key_type: KeyKind,
    key: B256,
    chain_id: u64,
    genesis_hash: B256,
    /// The hash of the trusted block: genesis or a checkpoint.
    pub(super) trusted: B256,
}

impl DeviceFile {
    pub(super) fn read(file: &Path) -> Result<Self, CliError> {
        let json = read_text(file, FileKind::DOCUMENT).map_err(CliError::file("read", file))?.into_bytes();
        serde_json::from_slice(&json).map_err(|error| CliError::Key {
            file: file.to_owned(),
            field: "device".into(),
            reason: error.to_string(),
        })
    }

    pub(super) fn chain(&self) -> ChainIdentity {
        ChainIdentity { chain_id: self.chain_id, genesis_hash: self.genesis_hash }
    }

    /// Returns a [`Device`] that signs with this file's key.
    pub(super) fn device(&self) -> Result<Device<MemoryKey>, CliError> {
        let domain = SigningDomain { chain_id: self.chain_id, genesis_hash: self.genesis_hash };
        let owner = self.owner.ok_or_else(|| CliError::Argument {
            name: "DEVICE",
            reason: "the device has no owner; create it with `pervade device new --owner ADDRESS`".into(),
        })?;
        let device = Device::new(owner, &self.id, MemoryKey::new(self.key_type, &self.key)?, domain);
        Ok(match self.thing {
            Some(thing) => device.with_thing(thing),
            None => device,
        })
    }
}

/// An in-memory key of any supported type.
pub(super) enum MemoryKey {
    Secp256k1(Secp256k1Key),
    P256(P256Key),
    Ed25519(Ed25519Key),
}

impl MemoryKey {
    fn new(kind: KeyKind, secret: &B256) -> Result<Self, KeyError> {
        Ok(match kind {
            KeyKind::Secp256k1 => Self::Secp256k1(Secp256k1Key::new(secret)?),
            KeyKind::P256 => Self::P256(P256Key::new(secret)?),
            KeyKind::Ed25519 => Self::Ed25519(Ed25519Key::new(secret)),
        })
    }

    fn key(&self) -> &dyn Key {
        match self {
            Self::Secp256k1(key) => key,
            Self::P256(key) => key,
            Self::Ed25519(key) => key,
        }
    }
}

impl Key for MemoryKey {
    fn key_type(&self) -> KeyType {
        self.key().key_type()
    }

    fn public_key(&self) -> Bytes {
        self.key().public_key()
    }

    fn sign(&self, digest: &B256) -> Result<[u8; 64], KeyError> {
        self.key().sign(digest)
    }

    fn sign_message(&self, message: &[u8]) -> Result<[u8; 64], KeyError> {
        self.key().sign_message(message)
    }

    fn sign_recoverable(&self, digest: &B256) -> Result<[u8; 65], KeyError> {
        self.key().sign_recoverable(digest)
    }
}

pub(super) fn new(args: &NewArgs) -> Result<(), CliError> {
    let spec = ChainSpec::read(&args.from_genesis)?;
    // Retry in the very unlikely case that the random bytes are not a valid key.
    let secret = loop {
        let secret = B256::from(random_bytes());
        if MemoryKey::new(args.key, &secret).is_ok() {
            break secret;
        }
    };
    let file = DeviceFile {
        owner: args.owner,
        id: args.id.clone(),
        thing: args.thing,
        key_type: args.key,
        key: secret,
        chain_id: spec.chain_id(),
        genesis_hash: spec.genesis_hash(),
        trusted: args.checkpoint.unwrap_or(spec.genesis_hash()),
    };
    let json = serde_json::to_string_pretty(&file).unwrap_or_default();
    // Never overwrite another device's key.
    let mut written = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&args.device)
        .map_err(CliError::file("create", &args.device))?;
    written.write_all(json.as_bytes()).map_err(CliError::file("write", &args.device))?;
    written.sync_all().map_err(CliError::file("write", &args.device))?;
    println!("device     {}", file.id);
    if file.owner.is_some() {
        println!("thing      {}", file.device()?.thing());
    }
    println!("public key {}", MemoryKey::new(args.key, &secret)?.public_key());
    println!("file       {}", args.device.display());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use pervade_attestation::{CountingMeter, PublicKey, Sign1};
    use pervade_client::SignatureFormat;

    #[test]
    fn chain_accepts_cose_signatures_for_every_key_type() {
        for kind in KeyKind::value_variants() {
            let key = MemoryKey::new(*kind, &B256::repeat_byte(7)).unwrap();
            let key_type = pervade_attestation::KeyType::from_index(key.key_type() as u8).unwrap();
            let public_key = PublicKey::from_raw(key_type, &key.public_key()).unwrap();
            let meter = &mut CountingMeter::default();
            let [raw, cose] = [SignatureFormat::Raw, SignatureFormat::Cose].map(|format| {
                let device =
                    Device::new(Address::ZERO, "urn:example:7", &key, SigningDomain::default()).with_format(format);
                device
                    .message(pervade_client::MessageNumber { generation: 1, sequence: 5 }, 0, B256::ZERO, b"21.5")
                    .unwrap()
                    .signature
            });
            // The COSE payload is the digest that the raw signature covers.
            let digest = Sign1::parse(&cose, meter).unwrap().payload().try_into().unwrap();
            public_key.verify_digest(&digest, &raw, meter).unwrap();
            public_key.verify_device(&digest, &cose, meter).unwrap();
        }
    }
}
