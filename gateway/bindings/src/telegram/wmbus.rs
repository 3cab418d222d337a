//! Decrypts M-Bus telegrams that use security mode 5 or 7 (EN 13757-7; OMS profiles A and B) or an encrypted extended
//! link layer (EN 13757-4).
//!
//! ```text
//!  in:   L C address  [extended link layer]  [authentication layer]  transport header  ciphertext  [plain records]
//!  out:  L 44 meter address  7a access status 00 00  records
//! ```
//!
//! The output does not depend on the receiver, repeater or adapter that relayed the telegram, so all gateways produce
//! identical bytes.
use super::{
    Decrypted, Decryptor, TelegramCounter, TelegramError, aes,
    frame::{self, field, take},
    keys::MeterKeys,
};

/// The values of the control information (CI) field.
const LONG_HEADER: u8 = 0x72;
const SHORT_HEADER: u8 = 0x7a;
const AUTHENTICATION: u8 = 0x90;
/// The bytes with which correctly decrypted records start.
const VERIFICATION: [u8; 2] = [0x2f, 0x2f];
/// The bits of the communication control field that repeaters set: hop counter and repeated access.
const REPEATED: u8 = 0x12;

/// An M-Bus address: manufacturer (2 bytes), number (4), version (1) and medium (1).
#[derive(Clone, Copy, PartialEq, Eq)]
struct MeterAddress([u8; 8]);

impl MeterAddress {
    fn number(self) -> [u8; 4] {
        let [_, _, number @ .., _, _] = self.0;
        number
    }

    /// Returns the manufacturer code and number, such as `KAM76348799`.
    fn name(self) -> String {
        let [low, high, ..] = self.0;
        let letter = |shift: u32| char::from(b'@' | (u16::from_le_bytes([low, high]) >> shift & 0x1f) as u8);
        format!("{}{:08X}", String::from_iter([10, 5, 0].map(letter)), u32::from_le_bytes(self.number()))
    }

    fn keys(self, decryptor: &Decryptor) -> Result<&MeterKeys, TelegramError> {
        let name = self.name();
        decryptor.keys(&name).or_else(|| decryptor.keys(name.get(3..)?)).ok_or(TelegramError::NoKey(name))
    }
}

/// Decrypts a wired or wireless frame and returns the plaintext telegram.
pub(super) fn decrypt(mut telegram: &[u8], decryptor: &Decryptor) -> Result<Decrypted, TelegramError> {
    if frame::is_wired(telegram) {
        return transport(frame::wired(&mut telegram)?, None, false, decryptor);
    }
    if !frame::has_valid_length(telegram) {
        return wireless(&frame::format_a(telegram)?, decryptor);
    }
    match frame::format_b(telegram) {
        // One in 65,536 frames without CRCs happens to pass the CRC check, so try both interpretations.
        Some(bare) => wireless(&bare, decryptor).or_else(|error| wireless(telegram, decryptor).map_err(|_| error)),
        None => wireless(telegram, decryptor),
    }
}

/// Decrypts a wireless frame whose CRCs have been removed.
fn wireless(mut frame: &[u8], decryptor: &Decryptor) -> Result<Decrypted, TelegramError> {
    let rest = &mut frame;
    let [_length, _kind, sender @ ..] = field::<10>(rest)?;
    let sender = MeterAddress(sender);
    if !matches!(rest.first(), Some(0x8c..=0x8f)) {
        return transport(rest, Some(sender), false, decryptor);
    }
    let [layer, control, _access] = field(rest)?;
    if matches!(layer, 0x8e | 0x8f) {
        // Skip the receiver's address.
        take(rest, 8)?;
    }
    if matches!(layer, 0x8c | 0x8e) {
        return transport(rest, Some(sender), false, decryptor);
    }
    let session = field(rest)?;
    match u32::from_le_bytes(session) >> 29 {
        0 => transport(rest.get(2..).ok_or(TelegramError::Truncated)?, Some(sender), false, decryptor),
        1 => {
            let key = &sender.keys(decryptor)?.key;
            // Repeaters change two control bits after encryption, but some meters set these bits themselves. Try both
            // values.
            for control in [control & !REPEATED, control] {
                let plain = aes::ctr(key, &[&sender.0[..], &[control], &session, &[0; 3]].concat(), rest)?;
                let (crc, payload) = plain.split_first_chunk().ok_or(TelegramError::Truncated)?;
                if frame::MBUS_CRC.checksum(payload).to_le_bytes() == *crc {
                    return transport(payload, Some(sender), true, decryptor);
                }
            }
            Err(TelegramError::WrongKey(sender.name()))
        }
        _ => Err(TelegramError::Format("extended link layer uses a cipher other than AES-CTR")),
    }
}

/// Decrypts the layers above the link layer. `is_decrypted` indicates that the link layer was decrypted with the
/// sender's key.
fn transport(
    mut rest: &[u8],
    sender: Option<MeterAddress>,
    is_decrypted: bool,
    decryptor: &Decryptor,
) -> Result<Decrypted, TelegramError> {
    let mac = Mac::take(&mut rest)?;
    let message = rest;
    let [header] = field(&mut rest)?;
    let meter = if header == LONG_HEADER {
        let [a, b, c, d, low, high, version, medium] = field(&mut rest)?;
        MeterAddress([low, high, a, b, c, d, version, medium])
    } else {
        sender.ok_or(TelegramError::Format("no meter address; a wired frame needs the long header (72)"))?
    };
    let has_header = matches!(header, LONG_HEADER | SHORT_HEADER);
    let [access, status, low, high] = if has_header { field(&mut rest)? } else { [0; 4] };
    let mode = high & 0x1f;
    let encrypted_bytes = usize::from(low >> 4) * aes::BLOCK_BYTES;
    let keys = meter.keys(decryptor)?;
    let verified = |plain: Vec<u8>| {
        if plain.starts_with(&VERIFICATION) { Ok(plain) } else { Err(TelegramError::WrongKey(meter.name())) }
    };
    let mut counter = None;
    let records = match mode {
        // One meter's key must not authenticate data of another meter.
        0 if !is_decrypted || sender != Some(meter) => return Err(TelegramError::NotEncrypted),
        5 | 7 if encrypted_bytes == 0 => return Err(TelegramError::NotEncrypted),
        0 | 5 if keys.must_authenticate => return Err(TelegramError::Unauthenticated),
        0 => return Ok((framed(meter, message)?, None)),
        // Drop plaintext records after the encrypted ones, because anyone could have appended them.
        5 => verified(aes::cbc(&keys.key, &[meter.0, [access; 8]].concat(), take(&mut rest, encrypted_bytes)?)?)?,
        7 => {
            let [extension] = field(&mut rest)?;
            if extension >> 4 & 7 != 1 {
                return Err(TelegramError::Format("security mode 7 is supported with key derivation A only"));
            }
            let mac = mac.ok_or(TelegramError::Unauthenticated)?;
            let key = mac.check(keys, meter, message)?;
            let plain = verified(aes::cbc(key.as_ref(), &[0; aes::BLOCK_BYTES], take(&mut rest, encrypted_bytes)?)?)?;
            let records = [&plain, rest].concat();
            // The MAC covers the meter's number, but not the rest of the link layer's address.
            let number = u32::from_le_bytes(meter.number()).to_string();
            let value = mac.counter.first_chunk().copied().map(u32::from_le_bytes);
            counter = value.map(|value| TelegramCounter::new(&number, keys, value, &records));
            records
        }
        _ => return Err(TelegramError::Format("only security modes 5 and 7 are supported")),
    };
    Ok((framed(meter, &[&[SHORT_HEADER, access, status, 0, 0][..], &records].concat())?, counter))
}

fn framed(meter: MeterAddress, message: &[u8]) -> Result<Vec<u8>, TelegramError> {
    let body = [&[0x44][..], &meter.0, message].concat();
    let length = u8::try_from(body.len()).map_err(|_| TelegramError::Format("telegram is too long for one frame"))?;
    Ok([&[length][..], &body].concat())
}

/// The MAC from an authentication and fragmentation layer (EN 13757-7, section 6).
struct Mac<'a> {
    /// The layer's fields that the MAC covers.
    covered: Vec<u8>,
    counter: &'a [u8],
    tag: &'a [u8],
}

impl<'a> Mac<'a> {
    /// Consumes the layer if it is present.
    fn take(rest: &mut &'a [u8]) -> Result<Option<Self>, TelegramError> {
        if rest.first() != Some(&AUTHENTICATION) {
            return Ok(None);
        }
        let [_, length] = field(rest)?;
        let mut layer = take(rest, length.into())?;
        let [fragment, flags] = field(&mut layer)?;
        if flags & 0x40 != 0 || fragment > 1 {
            return Err(TelegramError::Format("fragmented messages are not supported"));
        }
        let mut optional = |flag: u8, bytes: usize| take(&mut layer, if flags & flag == 0 { 0 } else { bytes });
        let control = optional(0x20, 1)?;
        let key_information = optional(0x02, 2)?;
        let counter = optional(0x08, 4)?;
        // MACs shorter than 8 bytes are not accepted because they could be guessed.
        let tag_bytes = match control.first().map(|control| control & 0x0f) {
            Some(5) => 8,
            Some(6) => 12,
            Some(7) => 16,
            _ => return Ok(None),
        };
        let tag = optional(0x04, tag_bytes)?;
        let message_length = optional(0x10, 2)?;
        let covered = [control, key_information, counter, message_length].concat();
        Ok((!tag.is_empty() && !counter.is_empty()).then_some(Self { covered, counter, tag }))
    }

    /// Verifies the MAC of a message and returns the derived decryption key.
    fn check(
        &self,
        keys: &MeterKeys,
        meter: MeterAddress,
        message: &[u8],
    ) -> Result<aws_lc_rs::cmac::Tag, TelegramError> {
        // In key derivation A, 0 selects the encryption key and 1 the MAC key.
        let derived =
            |purpose: u8| aes::cmac(&keys.key, &[&[purpose], self.counter, &meter.number(), &[7; 7]].concat());
        let expected = aes::cmac(derived(1)?.as_ref(), &[&self.covered, message].concat())?;
        if !aes::begins_with(expected.as_ref(), self.tag) {
            return Err(TelegramError::WrongKey(meter.name()));
        }
        Ok(derived(0)?)
    }
}
