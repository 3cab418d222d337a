//! Decrypts DLMS/COSEM push messages that use general-glo-ciphering with AES-GCM-128 (IEC 62056-5-3).
//!
//! ```text
//!  db  08 system title  length  security control  invocation counter (4)  ciphertext  [tag (12)]
//! ```
use super::{
    Decrypted, Decryptor, TelegramCounter, TelegramError, aes,
    frame::{self, field, take},
};
use alloy_primitives::hex;

const GENERAL_GLO_CIPHERING: u8 = 0xdb;
const DATA_NOTIFICATION: u8 = 0x0f;
const TAG_BYTES: usize = 12;
/// The bit masks of the security control byte.
const SUITE: u8 = 0x0f;
const AUTHENTICATED: u8 = 0x10;
const ENCRYPTED: u8 = 0x20;
const COMPRESSED: u8 = 0x80;

/// Decrypts a telegram and returns the plaintext APDU.
pub(super) fn decrypt(telegram: &[u8], decryptor: &Decryptor) -> Result<Decrypted, TelegramError> {
    let apdu = unframed(telegram)?;
    let rest = &mut apdu.as_slice();
    match field(rest)? {
        [GENERAL_GLO_CIPHERING, 8] => {}
        [DATA_NOTIFICATION | b'/', _] => return Err(TelegramError::NotEncrypted),
        _ => return Err(TelegramError::Format("expected general-glo-ciphering (db 08)")),
    }
    let title = take(rest, 8)?;
    if length(rest)? != rest.len() {
        return Err(TelegramError::Format("wrong length; a message must contain all frames of one push"));
    }
    let [control] = field(rest)?;
    // Suites 0 and 1 use the same cipher.
    if control & SUITE > 1 || control & COMPRESSED != 0 {
        return Err(TelegramError::Format("only security suites 0 and 1 without compression are supported"));
    }
    let invocation: [u8; 4] = field(rest)?;
    let nonce = [title, invocation.as_slice()].concat();
    let is_encrypted = control & ENCRYPTED != 0;
    let has_tag = control & AUTHENTICATED != 0;
    let text_bytes = rest.len().checked_sub(if has_tag { TAG_BYTES } else { 0 }).ok_or(TelegramError::Truncated)?;
    let text = take(rest, text_bytes)?;
    let tag = *rest;

    let meter = hex::encode_upper(title);
    let keys = decryptor.keys(&meter).ok_or_else(|| TelegramError::NoKey(meter.clone()))?;
    // GCM encrypts in counter mode, starting at block 2 (NIST SP 800-38D, section 7.1).
    let counter = [&nonce[..], &2u32.to_be_bytes()].concat();
    let plain = if is_encrypted { aes::ctr(&keys.key, &counter, text)? } else { text.to_vec() };
    let is_valid = match &keys.authentication_key {
        Some(authentication_key) if has_tag => {
            let (secret, public): (&[u8], &[u8]) = if is_encrypted { (&plain, &[]) } else { (&[], &plain) };
            aes::has_gcm_tag(&keys.key, &nonce, &[&[control][..], authentication_key, public].concat(), secret, tag)?
        }
        _ if !is_encrypted => return Err(TelegramError::NotEncrypted),
        _ if keys.must_authenticate => return Err(TelegramError::Unauthenticated),
        _ => is_push(&plain),
    };
    if !is_valid {
        return Err(TelegramError::WrongKey(meter));
    }
    let counter = TelegramCounter::new(&meter, keys, u32::from_be_bytes(invocation), &plain);
    Ok((plain, Some(counter)))
}

/// Returns whether a plaintext looks like a push: a data-notification with an array or structure, or a P1 telegram.
/// Without a tag, this is the only way to detect a wrong key.
fn is_push(plain: &[u8]) -> bool {
    match plain {
        [DATA_NOTIFICATION, _, _, _, _, rest @ ..] => match rest {
            [0, 1 | 2, ..] => true,
            // Some meters encode the timestamp with an octet-string tag.
            [12, time @ ..] | [9, 12, time @ ..] => matches!(time.get(12), Some(1 | 2)),
            _ => false,
        },
        [b'/', ..] => plain.is_ascii() && plain.windows(2).any(|pair| pair == b"\n!"),
        _ => false,
    }
}

/// Extracts the APDU from HDLC frames, wired M-Bus frames or the TCP/UDP wrapper. A bare APDU is returned unchanged.
fn unframed(mut telegram: &[u8]) -> Result<Vec<u8>, TelegramError> {
    match telegram {
        [frame::HDLC_FLAG, ..] => match frame::hdlc(telegram)?.as_slice() {
            // The LLC header is optional.
            [0xe6, 0xe6 | 0xe7, 0, apdu @ ..] | apdu => Ok(apdu.to_vec()),
        },
        [0, 1, _, _, _, _, _, _, apdu @ ..] => Ok(apdu.to_vec()),
        _ if frame::is_wired(telegram) => {
            let mut apdu = Vec::new();
            while !telegram.is_empty() {
                // Skip the segment number and the two service access points.
                apdu.extend(frame::wired(&mut telegram)?.get(3..).ok_or(TelegramError::Truncated)?);
            }
            Ok(apdu)
        }
        _ => Ok(telegram.to_vec()),
    }
}

/// Reads an A-XDR length.
fn length(rest: &mut &[u8]) -> Result<usize, TelegramError> {
    match field(rest)? {
        [short @ 0..=0x7f] => Ok(short.into()),
        [0x81] => Ok(u8::from_be_bytes(field(rest)?).into()),
        [0x82] => Ok(u16::from_be_bytes(field(rest)?).into()),
        _ => Err(TelegramError::Format("length field must have one or two bytes")),
    }
}
