//! M-Bus telegrams in security modes 5 and 7 (EN 13757-7; OMS profiles A and B), or with an enciphered extended link layer (EN 13757-4).
//!
//! ```text
//!  in:   L C address  [extended link layer]  [authentication layer]  transport header  enciphered records  [plain records]
//!  out:  L 44 address of the meter  7a access status 00 00  records
//! ```
//!
//! The result is the same whichever receiver, repeater or adapter brought the telegram, so gateways agree on it.
use super::{
    Opener, Unopened, aes,
    frame::{self, field, take},
    keys::MeterKeys,
};

/// Values of the CI field.
const LONG_HEADER: u8 = 0x72;
const SHORT_HEADER: u8 = 0x7a;
const AUTHENTICATION: u8 = 0x90;
/// What deciphered records begin with.
const VERIFICATION: [u8; 2] = [0x2f, 0x2f];
/// Bits of the communication control field that repeaters set: hop counter and repeated access.
const REPEATED: u8 = 0x12;

/// Manufacturer (2), number (4), version, medium.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Address([u8; 8]);

impl Address {
    fn number(self) -> [u8; 4] {
        let [_, _, number @ .., _, _] = self.0;
        number
    }

    /// Manufacturer and number: `KAM76348799`.
    fn name(self) -> String {
        let [low, high, ..] = self.0;
        let letter = |shift: u32| char::from(b'@' | (u16::from_le_bytes([low, high]) >> shift & 0x1f) as u8);
        format!("{}{:08X}", String::from_iter([10, 5, 0].map(letter)), u32::from_le_bytes(self.number()))
    }

    fn keys(self, opener: &Opener) -> Result<&MeterKeys, Unopened> {
        let name = self.name();
        opener.keys(&name).or_else(|| opener.keys(name.get(3..)?)).ok_or(Unopened::NoKey(name))
    }
}

/// The plain telegram.
pub(super) fn open(mut telegram: &[u8], opener: &Opener) -> Result<Vec<u8>, Unopened> {
    if frame::is_wired(telegram) {
        return transport(frame::wired(&mut telegram)?, None, false, opener);
    }
    if !frame::has_its_length(telegram) {
        return wireless(&frame::format_a(telegram)?, opener);
    }
    match frame::format_b(telegram) {
        // One frame without CRCs in 65,536 looks as if it had them.
        Some(bare) => wireless(&bare, opener).or_else(|why| wireless(telegram, opener).map_err(|_| why)),
        None => wireless(telegram, opener),
    }
}

/// Opens a frame without CRCs.
fn wireless(mut frame: &[u8], opener: &Opener) -> Result<Vec<u8>, Unopened> {
    let rest = &mut frame;
    let [_length, _kind, sender @ ..] = field::<10>(rest)?;
    let sender = Address(sender);
    if !matches!(rest.first(), Some(0x8c..=0x8f)) {
        return transport(rest, Some(sender), false, opener);
    }
    let [layer, control, _access] = field(rest)?;
    if matches!(layer, 0x8e | 0x8f) {
        // The receiver's address.
        take(rest, 8)?;
    }
    if matches!(layer, 0x8c | 0x8e) {
        return transport(rest, Some(sender), false, opener);
    }
    let session = field(rest)?;
    match u32::from_le_bytes(session) >> 29 {
        0 => transport(rest.get(2..).ok_or(Unopened::Short)?, Some(sender), false, opener),
        1 => {
            let key = &sender.keys(opener)?.key;
            // Repeaters change two bits after the meter has enciphered; some meters set them themselves.
            for control in [control & !REPEATED, control] {
                let plain = aes::ctr(key, &[&sender.0[..], &[control], &session, &[0; 3]].concat(), rest)?;
                let (crc, payload) = plain.split_first_chunk().ok_or(Unopened::Short)?;
                if frame::MBUS_CRC.checksum(payload).to_le_bytes() == *crc {
                    return transport(payload, Some(sender), true, opener);
                }
            }
            Err(Unopened::WrongKey(sender.name()))
        }
        _ => Err(Unopened::Form("its extended link layer has another cipher than AES-CTR")),
    }
}

/// Opens what follows the link layers. `is_deciphered`: the sender's key has opened these.
fn transport(
    mut rest: &[u8],
    sender: Option<Address>,
    is_deciphered: bool,
    opener: &Opener,
) -> Result<Vec<u8>, Unopened> {
    let mac = Mac::take(&mut rest)?;
    let message = rest;
    let [header] = field(&mut rest)?;
    let meter = if header == LONG_HEADER {
        let [a, b, c, d, low, high, version, medium] = field(&mut rest)?;
        Address([low, high, a, b, c, d, version, medium])
    } else {
        sender.ok_or(Unopened::Form("it names no meter: a wired frame needs the long header (72)"))?
    };
    let has_header = matches!(header, LONG_HEADER | SHORT_HEADER);
    let [access, status, low, high] = if has_header { field(&mut rest)? } else { [0; 4] };
    let (mode, enciphered_bytes) = (high & 0x1f, usize::from(low >> 4) * aes::BLOCK_BYTES);
    let keys = meter.keys(opener)?;
    let verified = |plain: Vec<u8>| {
        if plain.starts_with(&VERIFICATION) { Ok(plain) } else { Err(Unopened::WrongKey(meter.name())) }
    };
    let records = match mode {
        // The key of one meter does not speak for another.
        0 if !is_deciphered || sender != Some(meter) => return Err(Unopened::Plain),
        5 | 7 if enciphered_bytes == 0 => return Err(Unopened::Plain),
        0 | 5 if keys.must_authenticate => return Err(Unopened::Unauthenticated),
        0 => return framed(meter, message),
        // Plain records behind the enciphered ones are dropped: anybody can append some.
        5 => verified(aes::cbc(&keys.key, &[meter.0, [access; 8]].concat(), take(&mut rest, enciphered_bytes)?)?)?,
        7 => {
            let [extension] = field(&mut rest)?;
            if extension >> 4 & 7 != 1 {
                return Err(Unopened::Form("security mode 7 is supported with key derivation A only"));
            }
            let key = mac.ok_or(Unopened::Unauthenticated)?.check(keys, meter, message)?;
            let plain = verified(aes::cbc(key.as_ref(), &[0; aes::BLOCK_BYTES], take(&mut rest, enciphered_bytes)?)?)?;
            [&plain, rest].concat()
        }
        _ => return Err(Unopened::Form("only security modes 5 and 7 are supported")),
    };
    framed(meter, &[&[SHORT_HEADER, access, status, 0, 0][..], &records].concat())
}

fn framed(meter: Address, message: &[u8]) -> Result<Vec<u8>, Unopened> {
    let body = [&[0x44][..], &meter.0, message].concat();
    let length = u8::try_from(body.len()).map_err(|_| Unopened::Form("it is longer than a frame"))?;
    Ok([&[length][..], &body].concat())
}

/// The MAC of an authentication and fragmentation layer (EN 13757-7, section 6).
struct Mac<'a> {
    /// Fields of the layer that it covers.
    covered: Vec<u8>,
    counter: &'a [u8],
    tag: &'a [u8],
}

impl<'a> Mac<'a> {
    /// Takes the layer, if it is there.
    fn take(rest: &mut &'a [u8]) -> Result<Option<Self>, Unopened> {
        if rest.first() != Some(&AUTHENTICATION) {
            return Ok(None);
        }
        let [_, length] = field(rest)?;
        let mut layer = take(rest, length.into())?;
        let [fragment, flags] = field(&mut layer)?;
        if flags & 0x40 != 0 || fragment > 1 {
            return Err(Unopened::Form("messages in several fragments are not supported"));
        }
        let mut optional = |flag: u8, bytes: usize| take(&mut layer, if flags & flag == 0 { 0 } else { bytes });
        let (control, key_information, counter) = (optional(0x20, 1)?, optional(0x02, 2)?, optional(0x08, 4)?);
        // Shorter ones could be guessed.
        let tag_bytes = match control.first().map(|control| control & 0x0f) {
            Some(5) => 8,
            Some(6) => 12,
            Some(7) => 16,
            _ => return Ok(None),
        };
        let (tag, message_length) = (optional(0x04, tag_bytes)?, optional(0x10, 2)?);
        let covered = [control, key_information, counter, message_length].concat();
        Ok((!tag.is_empty() && !counter.is_empty()).then_some(Self { covered, counter, tag }))
    }

    /// Checks a message; the key that deciphers it.
    fn check(&self, keys: &MeterKeys, meter: Address, message: &[u8]) -> Result<aws_lc_rs::cmac::Tag, Unopened> {
        // Key derivation A: 0 for the cipher, 1 for the MAC.
        let derived =
            |purpose: u8| aes::cmac(&keys.key, &[&[purpose], self.counter, &meter.number(), &[7; 7]].concat());
        let expected = aes::cmac(derived(1)?.as_ref(), &[&self.covered, message].concat())?;
        if !aes::begins_with(expected.as_ref(), self.tag) {
            return Err(Unopened::WrongKey(meter.name()));
        }
        Ok(derived(0)?)
    }
}
