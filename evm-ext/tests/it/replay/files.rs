//! The stored chains, and the list of their released files.
use crate::replay::recorder::Recorder;
use alloy_primitives::keccak256;
use alloy_rlp::Decodable;
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use pervade_storage::Block;
use std::{
    collections::BTreeMap,
    fs,
    io::{Read, Write},
    path::{Path, PathBuf},
};

const RELEASES: &str = "released.txt";

/// A chain that consists of a genesis file and segments.
pub(crate) struct Network {
    pub(crate) name: &'static str,
    /// Returns the content of a new genesis file.
    pub(crate) genesis: fn() -> String,
    pub(crate) segments: &'static [Segment],
}

/// Consecutive blocks that one script records.
pub(crate) struct Segment {
    pub(crate) name: &'static str,
    pub(crate) script: fn(&mut Recorder),
}

/// The content of a segment.
#[derive(Default)]
pub(crate) struct Recording {
    pub(crate) blocks: Vec<Block>,
    /// One line for each transaction, as [`crate::replay::effects::Effects`] displays it.
    pub(crate) effects: Vec<String>,
}

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/replay/chains").join(name)
}

fn read(name: &str) -> Vec<u8> {
    fs::read(path(name)).unwrap_or_else(|error| panic!("{name}: {error}; `make replay-record` records new segments"))
}

fn read_text(name: &str) -> String {
    String::from_utf8(read(name)).unwrap()
}

impl Network {
    fn genesis_file(&self) -> String {
        format!("{}/genesis.json", self.name)
    }

    /// Returns the names of the file with the blocks and of the file with the effects.
    fn files(&self, segment: &Segment) -> [String; 2] {
        ["rlp.gz", "txt"].map(|extension| format!("{}/{}.{extension}", self.name, segment.name))
    }

    pub(crate) fn read_genesis(&self) -> String {
        read_text(&self.genesis_file())
    }

    pub(crate) fn write_genesis(&self) {
        fs::create_dir_all(path(self.name)).unwrap();
        fs::write(path(&self.genesis_file()), (self.genesis)() + "\n").unwrap();
    }

    pub(crate) fn read_effects(&self, segment: &Segment) -> Vec<String> {
        read_text(&self.files(segment)[1]).lines().skip(1).map(str::to_owned).collect()
    }

    pub(crate) fn read(&self, segment: &Segment) -> Recording {
        let mut encoded = Vec::new();
        GzDecoder::new(&read(&self.files(segment)[0])[..]).read_to_end(&mut encoded).unwrap();
        let (mut rest, mut blocks) = (&encoded[..], Vec::new());
        while !rest.is_empty() {
            blocks.push(Block::decode(&mut rest).unwrap());
        }
        Recording { blocks, effects: self.read_effects(segment) }
    }

    pub(crate) fn write(&self, segment: &Segment, recording: &Recording) {
        let [blocks, effects] = self.files(segment).map(|name| path(&name));
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        recording.blocks.iter().for_each(|block| encoder.write_all(&alloy_rlp::encode(block)).unwrap());
        fs::write(blocks, encoder.finish().unwrap()).unwrap();
        let heading = crate::replay::effects::COLUMNS.join(" ");
        fs::write(effects, format!("# {heading}\n{}\n", recording.effects.join("\n"))).unwrap();
    }
}

/// The Keccak-256 hash of each released file, by name.
pub(crate) struct Releases(BTreeMap<String, String>);

impl Releases {
    pub(crate) fn read() -> Self {
        let text = read_text(RELEASES);
        let entries = text.lines().filter(|line| !line.starts_with('#')).map(|line| line.split_once(' ').unwrap());
        Self(entries.map(|(hash, name)| (name.to_owned(), hash.to_owned())).collect())
    }

    /// Asserts that every released file is unchanged and still part of its network.
    pub(crate) fn check(&self) {
        let replayed: Vec<_> = crate::replay::script::NETWORKS.into_iter().flat_map(all_files).collect();
        for (name, hash) in &self.0 {
            assert!(replayed.contains(name), "{name} is released, so its segment must stay in script/mod.rs");
            assert_eq!(keccak256(read(name)).to_string(), *hash, "{name} is released and must never change");
        }
    }

    pub(crate) fn contains(&self, network: &Network, segment: &Segment) -> bool {
        network.files(segment).iter().any(|name| self.0.contains_key(name))
    }

    pub(crate) fn add(&mut self, network: &Network) {
        for name in all_files(network) {
            self.0.insert(name.clone(), keccak256(read(&name)).to_string());
        }
    }

    pub(crate) fn write(&self) {
        let lines: String = self.0.iter().map(|(name, hash)| format!("{hash} {name}\n")).collect();
        let heading = "# The released files and their hashes. `make replay-release` adds lines. Never change one.";
        fs::write(path(RELEASES), format!("{heading}\n{lines}")).unwrap();
    }
}

fn all_files(network: &Network) -> Vec<String> {
    network.segments.iter().flat_map(|segment| network.files(segment)).chain([network.genesis_file()]).collect()
}
