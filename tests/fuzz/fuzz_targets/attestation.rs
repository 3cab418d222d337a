//! Fuzzes the parsers of signed tokens, keys, policies, content identifiers and CAR archives.
#![no_main]
use libfuzzer_sys::fuzz_target;
use pervade_attestation::{
    CarReader, Claims, ContentId, CountingMeter, DagPbNode, Policy, PublicKey, Sign, Sign1, read_file,
};

fuzz_target!(|bytes: &[u8]| {
    let mut meter = CountingMeter::default();
    if let Ok(message) = Sign1::parse(bytes, &mut meter) {
        let _ = Claims::parse(message.payload(), &mut meter);
    }
    let _ = Sign::parse(bytes, &mut meter);
    let _ = Claims::parse(bytes, &mut meter);
    let _ = Policy::parse(bytes, &mut meter);
    let _ = PublicKey::from_cose(bytes);
    let _ = DagPbNode::parse(bytes, &mut meter);
    if let Ok(id) = ContentId::parse(bytes) {
        assert_eq!(ContentId::parse(&id.to_bytes()), Ok(id));
    }
    archive(bytes);
});

/// Verifies every block of a CAR archive and reads its first root as a file.
fn archive(bytes: &[u8]) {
    let mut meter = CountingMeter::default();
    let Ok(mut archive) = CarReader::new(bytes, &mut meter) else { return };
    let mut blocks = Vec::new();
    while let Ok(Some(block)) = archive.next_block() {
        if let Ok(id) = block.check(&mut meter) {
            blocks.push((id, block.bytes));
        }
    }
    let Some(root) = archive.roots().first().and_then(|root| ContentId::parse(root).ok()) else { return };
    let mut source = |id: &ContentId| blocks.iter().find(|(known, _)| known == id).map(|(_, bytes)| *bytes);
    let _ = read_file(&root, 0, 0, &mut source, &mut meter);
}
