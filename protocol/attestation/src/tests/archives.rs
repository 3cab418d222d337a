//! Tests for reading CAR archives.
use super::encode;
use crate::{
    AttestationError, CarReader, CarVersion, Codec, ContentId, CountingMeter, HashFunction,
    limits::{CAR_HEADER_BYTES_MAX, CAR_SECTION_BYTES_MAX},
};
use coset::cbor::Value;
use proptest::prelude::*;

fn section(bytes: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut length = bytes.len();
    while length > 0x7f {
        out.push(length as u8 | 0x80);
        length >>= 7;
    }
    out.push(length as u8);
    [out, bytes.to_vec()].concat()
}

fn header(roots: &[ContentId], version: u64) -> Vec<u8> {
    let root = |id: &ContentId| Value::Tag(42, Box::new(Value::Bytes([vec![0], id.to_bytes()].concat())));
    let entries = vec![
        (Value::from("roots"), Value::Array(roots.iter().map(root).collect())),
        (Value::from("version"), Value::from(version)),
    ];
    section(&encode(&Value::Map(entries)))
}

fn id_of(block: &[u8]) -> ContentId {
    ContentId::for_block(Codec::Raw, HashFunction::Sha2_256, block, &mut CountingMeter::default()).unwrap()
}

fn archive(blocks: &[&[u8]]) -> Vec<u8> {
    let mut bytes = header(&[id_of(blocks[0])], 1);
    for block in blocks {
        bytes.extend(section(&[id_of(block).to_bytes(), block.to_vec()].concat()));
    }
    bytes
}

/// Returns the roots and the verified blocks of an archive.
fn read(archive: &[u8]) -> Result<(Vec<Vec<u8>>, Vec<Vec<u8>>), AttestationError> {
    let mut reader = CarReader::new(archive, &mut CountingMeter::default())?;
    let mut blocks = Vec::new();
    while let Some(block) = reader.next_block()? {
        block.check(&mut CountingMeter::default())?;
        blocks.push(block.bytes.to_vec());
    }
    Ok((reader.roots().to_vec(), blocks))
}

#[test]
fn returns_blocks_in_order() {
    let bytes = archive(&[b"one", b"two", b""]);
    let (roots, blocks) = read(&bytes).unwrap();
    assert_eq!(roots, [id_of(b"one").to_bytes()]);
    assert_eq!(blocks, [b"one".to_vec(), b"two".to_vec(), b"".to_vec()]);
}

#[test]
fn version_two_wraps_version_one() {
    let inner = archive(&[b"one"]);
    let wrap = |offset: u64, size: u64| {
        let fields = [offset, size, 0].map(u64::to_le_bytes).concat();
        [b"\x0a\xa1gversion\x02".to_vec(), vec![0; 16], fields, inner.clone(), b"index".to_vec()].concat()
    };
    let size = inner.len() as u64;
    assert_eq!(read(&wrap(51, size)), read(&inner));
    assert_eq!(CarReader::new(&wrap(51, size), &mut CountingMeter::default()).unwrap().version(), CarVersion::Two);
    assert_eq!(
        read(&wrap(50, size)),
        Err(AttestationError::Car { reason: "data offset points into the CARv2 header" })
    );
    for (offset, size) in [(51, size + 6), (u64::MAX, 1), (51, u64::MAX), (51, size - 1)] {
        assert!(read(&wrap(offset, size)).is_err(), "{offset} {size}");
    }
}

#[test]
fn detects_bit_flips_after_header() {
    let bytes = archive(&[b"one", b"another block"]);
    let header_bytes = header(&[id_of(b"one")], 1).len();
    let expected = read(&bytes).unwrap();
    for (bit, flipped) in super::flips(&bytes).enumerate() {
        match read(&flipped) {
            Err(_) => {}
            // A flip in the header yields a different root. A flip in a block's codec goes undetected, because the
            // codec is part of the CID and is not hashed.
            Ok((roots, blocks)) if bit / 8 < header_bytes => {
                assert_ne!(roots, expected.0);
                assert_eq!(blocks, expected.1);
            }
            Ok(_) => assert_ne!(bytes[bit / 8], flipped[bit / 8], "only the codec may differ"),
        }
    }
}

#[test]
fn rejects_malformed_archives() {
    let id_one = id_of(b"one");
    let assert_rejected = |bytes: &[u8]| assert!(read(bytes).is_err(), "{bytes:?}");
    assert_rejected(b"");
    assert_rejected(&header(&[id_one], 42));
    assert_rejected(&header(&[id_one], 2));
    assert_rejected(&[header(&[id_one], 1), vec![0]].concat());
    assert_rejected(&[header(&[id_one], 1), section(b"no identifier")].concat());
    assert_rejected(&[header(&[id_one], 1), vec![0x80, 0x00]].concat());
    let bytes = archive(&[b"one"]);
    for length in 0..bytes.len() {
        assert!(read(&bytes[..length]).is_err() || read(&bytes[..length]).unwrap().1.is_empty());
    }
}

#[test]
fn enforces_header_and_section_limits() {
    let with_block = |block_bytes: usize| {
        let block = vec![1; block_bytes];
        [header(&[], 1), section(&[id_of(&block).to_bytes(), block].concat())].concat()
    };
    assert!(read(&with_block(CAR_SECTION_BYTES_MAX - 36)).is_ok());
    assert!(matches!(read(&with_block(CAR_SECTION_BYTES_MAX - 35)), Err(AttestationError::Limit { .. })));
    let roots = |count: usize| header(&vec![id_of(b"one"); count], 1);
    let max_roots = CAR_HEADER_BYTES_MAX / 41 - 1;
    assert!(read(&roots(max_roots)).is_ok());
    assert!(matches!(read(&roots(max_roots + 2)), Err(AttestationError::Limit { .. })));
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..100)) {
        let _ = read(&bytes);
        let _ = read(&[header(&[], 1), bytes].concat());
    }
}
