//! Link layer frames around telegrams, with their checksums.
use super::Unopened;
use crc::{CRC_16_EN_13757, CRC_16_IBM_SDLC, Crc};

pub(super) const MBUS_CRC: Crc<u16> = Crc::<u16>::new(&CRC_16_EN_13757);
const HDLC_CRC: Crc<u16> = Crc::<u16>::new(&CRC_16_IBM_SDLC);
pub(super) const HDLC_FLAG: u8 = 0x7e;
const DAMAGED: Unopened = Unopened::Form("the length or the checksum of its frame is wrong");

/// Takes the next bytes.
pub(super) fn take<'a>(rest: &mut &'a [u8], count: usize) -> Result<&'a [u8], Unopened> {
    rest.split_off(..count).ok_or(Unopened::Short)
}

/// Takes a field of a fixed size.
pub(super) fn field<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N], Unopened> {
    take(rest, N)?.try_into().map_err(|_| Unopened::Short)
}

/// Whether the bytes begin as a long frame of wired M-Bus.
pub(super) fn is_wired(bytes: &[u8]) -> bool {
    matches!(bytes, [0x68, length, again, 0x68, ..] if length == again)
}

/// Takes a long frame (EN 13757-2), `68 L L 68 C A data checksum 16`; its data.
pub(super) fn wired<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], Unopened> {
    let has_start = is_wired(rest);
    let [_, length, _, _] = field(rest)?;
    let body = take(rest, length.into())?;
    let sum = body.iter().copied().fold(0, u8::wrapping_add);
    if !has_start || field(rest)? != [sum, 0x16] {
        return Err(DAMAGED);
    }
    body.get(2..).ok_or(Unopened::Short)
}

/// A wireless frame of format A (EN 13757-4) without its CRCs: one follows the first 10 bytes, then one every 16.
pub(super) fn format_a(mut frame: &[u8]) -> Result<Vec<u8>, Unopened> {
    let first = take(&mut frame, 12)?;
    without_crcs(std::iter::once(first).chain(frame.chunks(18))).filter(|bare| has_its_length(bare)).ok_or(DAMAGED)
}

/// A wireless frame of format B without its CRCs: one follows the first 126 bytes, one the rest.
pub(super) fn format_b(frame: &[u8]) -> Option<Vec<u8>> {
    without_crcs(frame.chunks(128))
}

/// Whether the first byte counts the others.
pub(super) fn has_its_length(frame: &[u8]) -> bool {
    frame.split_first().is_some_and(|(length, rest)| usize::from(*length) == rest.len())
}

fn without_crcs<'a>(blocks: impl Iterator<Item = &'a [u8]>) -> Option<Vec<u8>> {
    let mut bare = Vec::new();
    for block in blocks {
        let (data, _) =
            block.split_last_chunk().filter(|(data, crc)| MBUS_CRC.checksum(data).to_be_bytes() == **crc)?;
        bare.extend(data);
    }
    Some(bare)
}

/// The information fields of HDLC frames (IEC 62056-46), joined: `7e format destination source control HCS information FCS 7e`.
pub(super) fn hdlc(mut rest: &[u8]) -> Result<Vec<u8>, Unopened> {
    let mut information = Vec::new();
    loop {
        while let [HDLC_FLAG, after @ ..] = rest {
            rest = after;
        }
        let Some(format) = rest.first_chunk() else { return Ok(information) };
        let frame = take(&mut rest, usize::from(u16::from_be_bytes(*format) & 0x7ff))?;
        let (mut body, check) = frame.split_last_chunk().ok_or(DAMAGED)?;
        if HDLC_CRC.checksum(body).to_le_bytes() != *check {
            return Err(DAMAGED);
        }
        take(&mut body, 2)?;
        // Each of the two addresses ends with an odd byte.
        for _ in 0..2 {
            while u8::from_be_bytes(field(&mut body)?) & 1 == 0 {}
        }
        information.extend(body.get(3..).ok_or(Unopened::Short)?);
    }
}
