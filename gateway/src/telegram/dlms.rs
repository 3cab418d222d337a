//! DLMS/COSEM pushes in general-glo-ciphering with AES-GCM-128 (IEC 62056-5-3).
//!
//! ```text
//!  db  08 system title  length  security control  invocation counter (4)  text  [tag (12)]
//! ```
use super::{
    Opener, Unopened, aes,
    frame::{self, field, take},
};
use alloy_primitives::hex;

const GENERAL_GLO_CIPHERING: u8 = 0xdb;
const DATA_NOTIFICATION: u8 = 0x0f;
const TAG_BYTES: usize = 12;
/// Bits of the security control byte.
const SUITE: u8 = 0x0f;
const AUTHENTICATED: u8 = 0x10;
const ENCIPHERED: u8 = 0x20;
const COMPRESSED: u8 = 0x80;

/// The plain APDU.
pub(super) fn open(telegram: &[u8], opener: &Opener) -> Result<Vec<u8>, Unopened> {
    let apdu = unframed(telegram)?;
    let rest = &mut apdu.as_slice();
    match field(rest)? {
        [GENERAL_GLO_CIPHERING, 8] => {}
        [DATA_NOTIFICATION | b'/', _] => return Err(Unopened::Plain),
        _ => return Err(Unopened::Form("it is not general-glo-ciphering (db 08)")),
    }
    let title = take(rest, 8)?;
    if length(rest)? != rest.len() {
        return Err(Unopened::Form("its length is wrong: a message must hold all frames of one push"));
    }
    let [control] = field(rest)?;
    // Suites 0 and 1 encipher alike.
    if control & SUITE > 1 || control & COMPRESSED != 0 {
        return Err(Unopened::Form("only security suites 0 and 1 without compression are supported"));
    }
    let nonce = [title, take(rest, 4)?].concat();
    let (is_enciphered, has_tag) = (control & ENCIPHERED != 0, control & AUTHENTICATED != 0);
    let text_bytes = rest.len().checked_sub(if has_tag { TAG_BYTES } else { 0 }).ok_or(Unopened::Short)?;
    let (text, tag) = (take(rest, text_bytes)?, *rest);

    let meter = hex::encode_upper(title);
    let keys = opener.keys(&meter).ok_or_else(|| Unopened::NoKey(meter.clone()))?;
    // GCM enciphers in counter mode, from block 2 on (NIST SP 800-38D, section 7.1).
    let counter = [&nonce[..], &2u32.to_be_bytes()].concat();
    let plain = if is_enciphered { aes::ctr(&keys.key, &counter, text)? } else { text.to_vec() };
    let fits = match &keys.authentication_key {
        Some(authentication_key) if has_tag => {
            let (secret, public): (&[u8], &[u8]) = if is_enciphered { (&plain, &[]) } else { (&[], &plain) };
            aes::has_gcm_tag(&keys.key, &nonce, &[&[control][..], authentication_key, public].concat(), secret, tag)?
        }
        _ if !is_enciphered => return Err(Unopened::Plain),
        _ if keys.must_authenticate => return Err(Unopened::Unauthenticated),
        _ => is_push(&plain),
    };
    if fits { Ok(plain) } else { Err(Unopened::WrongKey(meter)) }
}

/// Without a tag only its form shows that the key was right: a data-notification of an array or a structure, or a P1 text.
fn is_push(plain: &[u8]) -> bool {
    match plain {
        [DATA_NOTIFICATION, _, _, _, _, rest @ ..] => match rest {
            [0, 1 | 2, ..] => true,
            // Some meters write the time with the tag of an octet string.
            [12, time @ ..] | [9, 12, time @ ..] => matches!(time.get(12), Some(1 | 2)),
            _ => false,
        },
        [b'/', ..] => plain.is_ascii() && plain.windows(2).any(|pair| pair == b"\n!"),
        _ => false,
    }
}

/// The APDU in frames of HDLC or wired M-Bus, behind the wrapper of TCP and UDP, or alone.
fn unframed(mut telegram: &[u8]) -> Result<Vec<u8>, Unopened> {
    match telegram {
        [frame::HDLC_FLAG, ..] => match frame::hdlc(telegram)?.as_slice() {
            // With the LLC header, or without.
            [0xe6, 0xe6 | 0xe7, 0, apdu @ ..] | apdu => Ok(apdu.to_vec()),
        },
        [0, 1, _, _, _, _, _, _, apdu @ ..] => Ok(apdu.to_vec()),
        _ if frame::is_wired(telegram) => {
            let mut apdu = Vec::new();
            while !telegram.is_empty() {
                // After the segment's number and the two access points.
                apdu.extend(frame::wired(&mut telegram)?.get(3..).ok_or(Unopened::Short)?);
            }
            Ok(apdu)
        }
        _ => Ok(telegram.to_vec()),
    }
}

/// A length of A-XDR.
fn length(rest: &mut &[u8]) -> Result<usize, Unopened> {
    match field(rest)? {
        [short @ 0..=0x7f] => Ok(short.into()),
        [0x81] => Ok(u8::from_be_bytes(field(rest)?).into()),
        [0x82] => Ok(u16::from_be_bytes(field(rest)?).into()),
        _ => Err(Unopened::Form("its length must have one or two bytes")),
    }
}
