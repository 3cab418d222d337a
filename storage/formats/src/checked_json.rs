//! JSON with a checksum, for what cannot be a row of a database: the cursor files of sinks, large records, and the files
//! that release 0.4.0 must still read.
//!
//! ```text
//! {"version":1,"next":12,"crc32c":"…"}
//! ```
//!
//! The last member is the CRC-32C of the object without it, in eight hexadecimal digits. The file is thus still JSON,
//! which an older release can read if it ignores unknown members. A file without that member is accepted, because an
//! older release has written it, or an operator has edited it on purpose.
use serde::{Serialize, de::DeserializeOwned};
use std::{
    borrow::Cow,
    fs,
    io::{self, ErrorKind},
    path::Path,
};

const LABEL: &str = r#","crc32c":""#;
const DIGITS: usize = 8;
const END: &str = r#""}"#;
static CRC: crc::Crc<u32, crc::Table<16>> = crc::Crc::<u32, crc::Table<16>>::new(&crc::CRC_32_ISCSI);

/// Adds the checksum to a JSON object that has at least one member.
pub fn with_checksum(json: &[u8]) -> Vec<u8> {
    let members = json.strip_suffix(b"}").unwrap_or(json);
    [members, LABEL.as_bytes(), digits_of(json).as_bytes(), END.as_bytes()].concat()
}

/// Verifies the checksum of a file's contents, if they have one, and returns them without it.
///
/// # Errors
/// Returns an error of the kind [`ErrorKind::InvalidData`] if the checksum does not match.
pub fn verify(bytes: &[u8]) -> io::Result<Cow<'_, [u8]>> {
    let bytes = bytes.trim_ascii_end();
    let Some(length) = bytes.len().checked_sub(LABEL.len() + DIGITS + END.len()) else { return Ok(bytes.into()) };
    let (members, member) = bytes.split_at(length);
    let (label, rest) = member.split_at(LABEL.len());
    let json = [members, b"}"].concat();

    // Either part shows that there is a checksum, so damage to the label cannot switch the check off.
    let has_label = label == LABEL.as_bytes();
    let has_digits = rest.starts_with(digits_of(&json).as_bytes());
    match (has_label, has_digits) {
        (false, false) => Ok(bytes.into()),
        (true, true) if rest.ends_with(END.as_bytes()) => Ok(json.into()),
        _ => Err(io::Error::new(ErrorKind::InvalidData, "the checksum does not match")),
    }
}

/// Returns the contents of a file for a value, which must become an object with at least one member.
///
/// # Errors
/// Returns an error if the value has no JSON form.
pub fn encode(value: &impl Serialize) -> io::Result<Vec<u8>> {
    Ok(with_checksum(&serde_json::to_vec(value)?))
}

/// Reverses [`encode`].
///
/// # Errors
/// Returns an error of the kind [`ErrorKind::InvalidData`] if the contents are damaged.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    // The conversion of serde_json would give a truncated file another kind.
    serde_json::from_slice(&verify(bytes)?).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
}

/// Reads a file, if it exists.
///
/// # Errors
/// Returns an error of the kind [`ErrorKind::InvalidData`] if the file is damaged, or another if it cannot be read.
pub fn read<T: DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        bytes => decode(&bytes?).map(Some),
    }
}

fn digits_of(json: &[u8]) -> String {
    format!("{:08x}", CRC.checksum(json))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    const PLAIN: &str = r#"{"name":"a name that is longer than the checksum","next":12}"#;

    #[test]
    fn matches_golden_bytes() {
        // This is the check value of CRC-32C in the catalog of CRC algorithms.
        assert_eq!(digits_of(b"123456789"), "e3069283");
        assert_eq!(encode(&json!({"next": 12})).unwrap(), br#"{"next":12,"crc32c":"80f76f9d"}"#);
    }

    #[test]
    fn every_flipped_bit_and_every_cut_is_noticed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("cursor");
        let unnoticed = |intact: &[u8]| {
            let flip = |bit: usize| {
                let mut bytes = intact.to_vec();
                bytes[bit / 8] ^= 1 << (bit % 8);
                bytes
            };
            let cuts = (0..intact.len()).map(|length| intact[..length].to_vec());
            let passes = |bytes: &Vec<u8>| {
                fs::write(&path, bytes).unwrap();
                !read::<Value>(&path).is_err_and(|error| error.kind() == ErrorKind::InvalidData)
            };
            (0..intact.len() * 8).map(flip).chain(cuts).filter(passes).count()
        };
        assert_eq!(unnoticed(&with_checksum(PLAIN.as_bytes())), 0);
        assert!(unnoticed(PLAIN.as_bytes()) > 0, "the control has no checksum");
    }
}
