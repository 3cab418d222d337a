//! Runs the go-car test archives. Valid archives must be read completely and corrupt ones rejected. Fuzzer inputs only
//! need to be handled without a panic.
use super::{Verdict, expect};
use pervade_attestation::{AttestationError, CarReader, CountingMeter};
use std::path::Path;

const INDEX: &str = "archive index";
const HASH: &str = "archive blocks with an unsupported hash function";

pub(super) fn run(file: &Path, content: &[u8]) -> Option<Vec<(String, Result<(), Verdict>)>> {
    let name = file.file_name()?.to_str()?;
    if let Some(input) = fuzz_input(content) {
        let _ = read(&input);
        return Some(vec![(String::new(), Ok(()))]);
    }
    if name.ends_with(".carindex") {
        return Some(vec![(String::new(), Err(Verdict::Skipped(INDEX)))]);
    }
    if !name.ends_with(".car") {
        return None;
    }
    // Only the file name indicates that an archive is invalid.
    let invalid = ["corrupt", "zero-len", "v42"].iter().any(|mark| name.contains(mark));
    let read = read(content);
    let unsupported = matches!(read, Ok(Blocks { unsupported: 1.., .. }));
    let mut results = vec![("structure".to_owned(), expect(!invalid, read))];
    if unsupported && !invalid {
        results.push(("blocks".to_owned(), Err(Verdict::Skipped(HASH))));
    }
    Some(results)
}

struct Blocks {
    unsupported: usize,
}

fn read(archive: &[u8]) -> Result<Blocks, AttestationError> {
    let mut meter = CountingMeter::default();
    let mut reader = CarReader::new(archive, &mut meter)?;
    let mut blocks = Blocks { unsupported: 0 };
    while let Some(block) = reader.next_block()? {
        match block.check(&mut meter) {
            Ok(_) => {}
            Err(AttestationError::UnsupportedHash { .. }) => blocks.unsupported += 1,
            Err(error) => return Err(error),
        }
    }
    Ok(blocks)
}

/// Extracts the input bytes from a Go fuzzer corpus file.
fn fuzz_input(content: &[u8]) -> Option<Vec<u8>> {
    let text = std::str::from_utf8(content).ok()?;
    let quoted = text.strip_prefix("go test fuzz v1\n")?.trim().strip_prefix("[]byte(\"")?.strip_suffix("\")")?;
    let mut bytes = Vec::new();
    let mut characters = quoted.chars();
    while let Some(character) = characters.next() {
        if character != '\\' {
            bytes.extend(character.to_string().bytes());
            continue;
        }
        match characters.next()? {
            'x' => {
                let digits: String = characters.by_ref().take(2).collect();
                bytes.push(u8::from_str_radix(&digits, 16).ok()?);
            }
            'u' => {
                let digits: String = characters.by_ref().take(4).collect();
                bytes.extend(char::from_u32(u32::from_str_radix(&digits, 16).ok()?)?.to_string().bytes());
            }
            'n' => bytes.push(b'\n'),
            'r' => bytes.push(b'\r'),
            't' => bytes.push(b'\t'),
            'a' => bytes.push(7),
            'b' => bytes.push(8),
            'f' => bytes.push(12),
            'v' => bytes.push(11),
            other => bytes.extend(other.to_string().bytes()),
        }
    }
    Some(bytes)
}
