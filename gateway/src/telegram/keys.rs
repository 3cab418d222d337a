//! `[[keys]]` of the configuration: a file of meters' keys, and whom it serves.
//!
//! ```text
//!  # meter           key                               authentication key (DLMS, optional)
//!  KAM76348799       28F64A24988064A079AA2C807D6102AE
//!  4D4D4D0000BC614E  000102030405060708090A0B0C0D0E0F  D0D1D2D3D4D5D6D7D8D9DADBDCDDDEDF
//! ```
use super::Cipher;
use crate::{
    GatewayError, Origin, Thing,
    limits::KEY_FILE_BYTES_MAX,
    target::{Target, path_matches},
};
use alloy_primitives::{Address, hex, keccak256};
use alloy_sol_types::SolValue;
use serde::Deserialize;
use std::{
    collections::BTreeMap,
    fmt, fs, io,
    path::{Path, PathBuf},
};

/// The keys of one file.
pub(crate) struct KeyFile {
    cipher: Cipher,
    /// Its path is a pattern.
    source: Target,
    registered_by: Vec<Address>,
    /// By names in upper case.
    meters: BTreeMap<String, MeterKeys>,
}

/// Has no `Debug`, so that no log shows it.
pub(super) struct MeterKeys {
    pub(super) key: [u8; 16],
    pub(super) authentication_key: Option<[u8; 16]>,
    /// A telegram without a MAC or tag is refused.
    pub(super) must_authenticate: bool,
}

impl KeyFile {
    /// The name of a thing shows who registered it. Its owner shows nothing: things can be given to anybody unasked.
    pub(super) fn serves(&self, cipher: Cipher, thing: &Thing) -> bool {
        let name_by = |account: &Address| keccak256((*account, thing.id().to_owned()).abi_encode_params());
        self.cipher == cipher
            && thing.origin.is_some_and(|origin| match origin {
                Origin::Chain(name) => self.registered_by.iter().any(|account| name_by(account) == name),
                Origin::Operator => true,
            })
    }

    pub(super) fn has_source(&self, target: &Target) -> bool {
        let source = &self.source;
        (source.scheme, &source.host, source.port) == (target.scheme, &target.host, target.port)
            && path_matches(&source.path, &target.path)
    }

    pub(super) fn of(&self, meter: &str) -> Option<&MeterKeys> {
        self.meters.get(meter)
    }
}

impl fmt::Debug for KeyFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeyFile({} meters at {})", self.meters.len(), self.source)
    }
}

/// `[[keys]]` as it is written.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct KeysText {
    cipher: Cipher,
    file: PathBuf,
    source: String,
    registered_by: Vec<Address>,
    #[serde(default)]
    authenticated: bool,
}

impl KeysText {
    /// Reads the file. Errors name a line and never quote it.
    pub(crate) fn check(self, index: usize, folder: &Path) -> Result<KeyFile, GatewayError> {
        let wrong =
            |part: &str, value, problem| GatewayError::Field { field: format!("keys[{index}].{part}"), value, problem };
        let is_pattern = |source: &Target| {
            let head = source.path.strip_suffix("**").unwrap_or(&source.path);
            source.query.is_none() && !head.contains("**") && !head.contains('+')
        };
        let source =
            Target::parse(&self.source.replace(' ', "%20"), None).ok().filter(is_pattern).ok_or_else(|| {
                wrong(
                    "source",
                    self.source.clone(),
                    "an address with * or a final ** in its path: mqtt://broker/meters/**",
                )
            })?;
        if self.registered_by.is_empty() {
            return Err(wrong("registered_by", "[]".to_owned(), "name the accounts whose things may use these keys"));
        }
        let file = folder.join(&self.file);
        let text =
            read(&file).map_err(|error| GatewayError::File { field: format!("keys[{index}].file: "), file, error })?;
        let mut meters = BTreeMap::new();
        for (line, number) in text.trim_start_matches('\u{feff}').lines().zip(1u32..) {
            let wrong = |problem| wrong("file", format!("{}, line {number}", self.file.display()), problem);
            if let Some((meter, keys)) = self.line(line).map_err(wrong)?
                && meters.insert(meter, keys).is_some()
            {
                return Err(wrong("this meter is listed twice"));
            }
        }
        Ok(KeyFile { cipher: self.cipher, source, registered_by: self.registered_by, meters })
    }

    fn line(&self, line: &str) -> Result<Option<(String, MeterKeys)>, &'static str> {
        let line = line.split('#').next().unwrap_or_default();
        let words: Vec<_> = line.split([' ', '\t', ',', ';']).filter(|word| !word.is_empty()).collect();
        let key = |word: &str| hex::decode_to_array(word).map_err(|_| "a key has 32 hexadecimal digits");
        let (meter, key, authentication_key) = match (self.cipher, words.as_slice()) {
            (_, []) => return Ok(None),
            (Cipher::Dlms, [_, _]) if self.authenticated => {
                return Err("authenticated = true needs an authentication key");
            }
            (_, [meter, first]) => (meter, key(first)?, None),
            (Cipher::Dlms, [meter, first, second]) => (meter, key(first)?, Some(key(second)?)),
            _ => return Err("a line has a meter and its key; for dlms an authentication key may follow"),
        };
        let is_digits = |digits: &[u8], count| digits.len() == count && digits.iter().all(u8::is_ascii_hexdigit);
        match (self.cipher, meter.as_bytes()) {
            (Cipher::Wmbus, number) if is_digits(number, 8) => {}
            (Cipher::Wmbus, [a, b, c, number @ ..])
                if is_digits(number, 8) && [a, b, c].into_iter().all(u8::is_ascii_alphabetic) => {}
            (Cipher::Wmbus, _) => return Err("a meter is 8 digits, which its manufacturer may precede: KAM76348799"),
            (Cipher::Dlms, title) if is_digits(title, 16) => {}
            (Cipher::Dlms, _) => return Err("a meter is its system title: 16 hexadecimal digits"),
        }
        let must_authenticate = self.authenticated || authentication_key.is_some();
        Ok(Some((meter.to_ascii_uppercase(), MeterKeys { key, authentication_key, must_authenticate })))
    }
}

fn read(file: &Path) -> io::Result<String> {
    if fs::metadata(file)?.len() > KEY_FILE_BYTES_MAX {
        return Err(io::Error::other("longer than 16 MiB: split it over several [[keys]]"));
    }
    fs::read_to_string(file)
}
