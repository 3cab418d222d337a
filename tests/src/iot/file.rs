//! Runs the IPFS gateway conformance fixtures. Every block must hash to its identifier, every file must be readable in
//! full and by range, and a flipped bit must be detected.
use super::Verdict;
use pervade_attestation::{
    AttestationError, CarReader, Codec, ContentId, CountingMeter, DagPbNode, UnixFsKind, read_file, verify_file,
};
use pervade_contracts::Rules;
use serde_json::Value;
use std::{collections::BTreeMap, fs, path::Path};

const IPNS: &str = "IPNS record";
const LARGE: &str = "block larger than 2 MiB";
const HASH: &str = "block with an unsupported hash function";
const PARTIAL: &str = "file with blocks missing from the archive";

type BlockStore = BTreeMap<ContentId, Vec<u8>>;

pub(super) fn run(file: &Path, content: &[u8]) -> Option<Vec<(String, Result<(), Verdict>)>> {
    match file.extension()?.to_str()? {
        "ipns-record" => Some(vec![(String::new(), Err(Verdict::Skipped(IPNS)))]),
        "car" => Some(match read(content) {
            Ok((store, unsupported)) => {
                let mut results = vec![("blocks".to_owned(), Ok(()))];
                results.extend(unsupported.into_iter().map(|id| (id, Err(Verdict::Skipped(HASH)))));
                results.extend(store.keys().filter_map(|id| check(id, &store)));
                results.extend(check_links(file, &store));
                results
            }
            Err(error) => vec![("blocks".to_owned(), Err(error.into()))],
        }),
        _ => None,
    }
}

/// Returns the verified blocks of an archive, and the identifiers of blocks with an unsupported hash function.
fn read(archive: &[u8]) -> Result<(BlockStore, Vec<String>), AttestationError> {
    let mut meter = CountingMeter::default();
    let mut reader = CarReader::new(archive, &mut meter)?;
    let mut store = BlockStore::new();
    let mut unsupported = Vec::new();
    while let Some(block) = reader.next_block()? {
        match block.check(&mut meter) {
            Ok(id) => drop(store.insert(id, block.bytes.to_vec())),
            Err(AttestationError::UnsupportedHash { .. }) => unsupported.push(hex::encode(block.id)),
            Err(error) => return Err(error),
        }
    }
    Ok((store, unsupported))
}

/// Checks a block that is the root of a file or of part of one. Returns `None` for other blocks.
fn check(id: &ContentId, store: &BlockStore) -> Option<(String, Result<(), Verdict>)> {
    let block = store.get(id)?;
    let is_file = match id.codec() {
        Codec::Raw => true,
        Codec::DagPb => match DagPbNode::parse(block, &mut CountingMeter::default()) {
            Ok(node) => matches!(node.kind, UnixFsKind::File | UnixFsKind::Raw),
            Err(error) => return Some((id.to_string(), Err(error.into()))),
        },
        Codec::Other(_) => false,
    };
    is_file.then(|| (id.to_string(), check_file(id, store)))
}

fn check_file(id: &ContentId, store: &BlockStore) -> Result<(), Verdict> {
    let (whole, blocks) = match read_with_blocks(id, 0, 0, store) {
        Err(AttestationError::Limit { max, .. }) if max == Rules::LATEST.attestation.block_bytes_max => {
            return Err(Verdict::Skipped(LARGE));
        }
        Err(AttestationError::UnsupportedHash { .. }) => return Err(Verdict::Skipped(HASH)),
        Err(AttestationError::BlockMissing) => return Err(Verdict::Skipped(PARTIAL)),
        read => read?,
    };
    let size = whole.len();
    for (from, to) in
        [(0, size), (0, size / 2), (size / 3, size), (size / 2, size / 2 + 1), (size.saturating_sub(1), size)]
    {
        if from >= to || to > size {
            continue;
        }
        let offset = from as u64;
        let length = (to - from) as u64;
        let (read, blocks) = read_with_blocks(id, offset, length, store)?;
        let blocks: Vec<_> = blocks.iter().map(Vec::as_slice).collect();
        let verified = verify_file(id, offset, length, &blocks, &mut CountingMeter::default())?;
        if read != whole[from..to] || verified != read {
            return Err(Verdict::Failed(format!("bytes {from} to {to} differ from those of the whole file")));
        }
    }
    for (index, block) in blocks.iter().enumerate() {
        for bit in [0, block.len() * 4, (block.len() * 8).saturating_sub(1)] {
            let mut flipped = blocks.clone();
            let Some(byte) = flipped[index].get_mut(bit / 8) else { continue };
            *byte ^= 1 << (bit % 8);
            let flipped: Vec<_> = flipped.iter().map(Vec::as_slice).collect();
            if verify_file(id, 0, 0, &flipped, &mut CountingMeter::default()).is_ok() {
                return Err(Verdict::Failed(format!("flipping bit {bit} of block {index} was not detected")));
            }
        }
    }
    Ok(())
}

/// Reads a range of a file and returns it with the blocks that prove it.
fn read_with_blocks(
    id: &ContentId,
    offset: u64,
    length: u64,
    store: &BlockStore,
) -> Result<(Vec<u8>, Vec<Vec<u8>>), AttestationError> {
    let mut blocks = Vec::new();
    let mut source = |id: &ContentId| {
        let block = store.get(id)?;
        blocks.push(block.clone());
        Some(block.as_slice())
    };
    let read = read_file(id, offset, length, &mut source, &mut CountingMeter::default())?;
    Ok((read, blocks))
}

/// Checks that the archive has a node with the links in the accompanying DAG-JSON file, if there is one.
fn check_links(file: &Path, store: &BlockStore) -> Option<(String, Result<(), Verdict>)> {
    let text = fs::read(file.with_extension("json")).ok()?;
    let document: Value = serde_json::from_slice(&text).ok()?;
    let expected: Vec<_> = document["Links"]
        .as_array()?
        .iter()
        .map(|link| {
            let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
            (text(&link["Hash"]["/"]), text(&link["Name"]), link["Tsize"].as_u64())
        })
        .collect();
    let links = |id: &ContentId| {
        let node = DagPbNode::parse(store.get(id)?, &mut CountingMeter::default()).ok()?;
        let link = |link: &pervade_attestation::DagPbLink<'_>| {
            let name = String::from_utf8_lossy(link.name).into_owned();
            Some((link.content_id().ok()?.to_string(), name, link.tree_bytes))
        };
        node.links.iter().map(link).collect::<Option<Vec<_>>>()
    };
    let found = store.keys().filter(|id| id.codec() == Codec::DagPb).any(|id| links(id).as_ref() == Some(&expected));
    let result = if found { Ok(()) } else { Err(Verdict::Failed("no node has the expected links".into())) };
    Some(("description".to_owned(), result))
}
