//! Recovers the readable parts of a flawed payload.
//!
//! A flaw never turns into a guess. A value that cannot be read becomes [`DocumentValue::Invalid`], which rejects the
//! rules that select it and no others. If decoding stops early, each open array and object ends in a marker for its
//! lost rest. A lookup that finds nothing in such a container selects the marker, so a unit, status or time that may
//! have been lost is never mistaken for one that the device did not send. Formats with records get the same protection
//! from [`Recovery::check_none_lost`].
use crate::{error::Error, json::DocumentValue, meter::Work};
use std::collections::{BTreeMap, btree_map::Entry};

/// The name of the marker in an incomplete object. It is a Unicode noncharacter.
const REST: &str = "\u{ffff}";

/// The reason why a part of a payload cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Flaw {
    offset: usize,
    reason: &'static str,
    /// Whether the flaw stands for the lost rest of a container instead of one value.
    is_rest: bool,
}

impl Flaw {
    /// Creates the flaw of one value at a byte offset.
    pub(crate) fn new(offset: usize, reason: &'static str) -> Self {
        Self { offset, reason, is_rest: false }
    }

    fn of(error: &Error, at: usize) -> Self {
        match error {
            Error::MalformedPayload { offset, reason } => Self::new(*offset, reason),
            _ => Self::new(at, "the value is nested too deeply or has too many digits"),
        }
    }
}

impl From<Flaw> for Error {
    fn from(flaw: Flaw) -> Self {
        Self::payload(flaw.offset, flaw.reason)
    }
}

/// Returns the marker for the lost rest of an array or object, if it is incomplete.
pub(crate) fn lost_rest(container: &DocumentValue) -> Option<&DocumentValue> {
    let last = match container {
        DocumentValue::Array(elements) => elements.last(),
        other => other.get(REST),
    };
    last.filter(|last| matches!(last, DocumentValue::Invalid(flaw) if flaw.is_rest))
}

/// The flaws that the decoders found in one payload.
#[derive(Debug, Default)]
pub(crate) struct Recovery {
    /// Whether flaws are tolerated. Otherwise the first one is returned as an error.
    is_enabled: bool,
    /// The first flaw.
    pub(crate) first: Option<Error>,
    /// The first flaw that caused data to be skipped without a trace in the decoded value.
    pub(crate) loss: Option<Error>,
    /// The flaw at which decoding stopped.
    stop: Option<Flaw>,
    /// How the name of each lost record ends. An empty ending stands for any records.
    lost_endings: Vec<String>,
}

impl Recovery {
    pub(crate) fn enabled() -> Self {
        Self { is_enabled: true, ..Self::default() }
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    fn note(&mut self, error: Error) -> Result<(), Error> {
        if !self.is_enabled || !error.affects_one_value() {
            return Err(error);
        }
        self.first.get_or_insert(error);
        Ok(())
    }

    /// Returns the placeholder for the unreadable value at the byte offset `at`.
    pub(crate) fn invalid(&mut self, error: Error, at: usize) -> Result<DocumentValue, Error> {
        let flaw = Flaw::of(&error, at);
        self.note(error).map(|()| DocumentValue::Invalid(flaw))
    }

    /// Records that a part of the payload is skipped.
    pub(crate) fn skip(&mut self, error: Error) -> Result<(), Error> {
        self.note(error.clone())?;
        self.loss.get_or_insert(error);
        Ok(())
    }

    /// Records that a record is skipped, whose name ends with `ending`.
    pub(crate) fn skip_record(&mut self, error: Error, ending: &str) -> Result<(), Error> {
        self.lost_endings.push(ending.to_owned());
        self.skip(error)
    }

    /// Records that whatever has been skipped may have included any records.
    pub(crate) fn lose_any_records(&mut self) {
        if self.loss.is_some() {
            self.lost_endings.push(String::new());
        }
    }

    /// Returns the flaw as an error if the name of a lost record may end with `ending`.
    pub(crate) fn check_none_lost(&self, ending: &str, work: &mut Work<'_>) -> Result<(), Error> {
        let Some(loss) = &self.loss else { return Ok(()) };
        work.spend(work.prices.scan_entry, self.lost_endings.len())?;
        let is_lost = self.lost_endings.iter().any(|lost| lost.ends_with(ending) || ending.ends_with(lost.as_str()));
        if is_lost { Err(loss.clone()) } else { Ok(()) }
    }

    /// Adds a member to an object. A key that occurs again with a different value is ambiguous and becomes invalid.
    pub(crate) fn insert(
        &mut self,
        members: &mut BTreeMap<String, DocumentValue>,
        name: String,
        value: DocumentValue,
        at: usize,
    ) -> Result<(), Error> {
        match members.entry(name) {
            Entry::Vacant(entry) => drop(entry.insert(value)),
            Entry::Occupied(entry) if self.is_enabled && *entry.get() == value => {}
            Entry::Occupied(mut entry) => drop(entry.insert(self.invalid(Error::payload(at, "duplicate key"), at)?)),
        }
        Ok(())
    }

    /// Returns an error if decoding stopped inside the last value, so that its container must stop too.
    pub(crate) fn proceed(&self) -> Result<(), Error> {
        self.stop.map_or(Ok(()), |flaw| Err(flaw.into()))
    }

    /// Completes an array or object. If `outcome` is an error, decoding stops at the byte offset `at`, and the
    /// container keeps its contents so far.
    pub(crate) fn close(
        &mut self,
        mut container: DocumentValue,
        outcome: Result<(), Error>,
        at: usize,
    ) -> Result<DocumentValue, Error> {
        let Err(error) = outcome else { return Ok(container) };
        let rest = DocumentValue::Invalid(*self.stop.get_or_insert(Flaw { is_rest: true, ..Flaw::of(&error, at) }));
        self.skip(error)?;
        match &mut container {
            DocumentValue::Array(elements) => elements.push(rest),
            DocumentValue::Object(members) => drop(members.insert(REST.to_owned(), rest)),
            _ => {}
        }
        Ok(container)
    }

    /// Completes a binary document whose root ends at the byte offset `at`. Zero bytes after it are padding.
    pub(crate) fn finish(&mut self, root: DocumentValue, bytes: &[u8], at: usize) -> Result<DocumentValue, Error> {
        let rest = bytes.get(at..).unwrap_or_default();
        let trailing = Error::payload(at, "trailing bytes after the value");
        match root {
            DocumentValue::Invalid(flaw) => return Err(flaw.into()),
            _ if rest.is_empty() || self.stop.is_some() => {}
            DocumentValue::Array(_) | DocumentValue::Object(_) if self.is_enabled => {
                if rest.iter().any(|byte| *byte != 0) {
                    self.skip(trailing)?;
                }
            }
            // Almost any byte is a valid scalar, so the payload is probably in another format.
            _ => return Err(trailing),
        }
        Ok(root)
    }
}

/// Replaces the error of a payload that could not be parsed if the payload starts like compressed data.
pub(crate) fn name_compression(payload: &[u8], error: Error) -> Error {
    let reason = match payload {
        _ if !matches!(error, Error::MalformedPayload { .. }) => return error,
        [0x1f, 0x8b, 8, ..] => "the payload is gzip data, which a gateway unpacks only if it is intact and unsigned",
        [0x78, 0x01 | 0x5e | 0x9c | 0xda, ..] => {
            "the payload is zlib data, which a gateway unpacks only if it is intact and unsigned"
        }
        [0x28, 0xb5, 0x2f, 0xfd, ..] => "the payload is Zstandard data; only gzip and zlib are supported",
        [0x04, 0x22, 0x4d, 0x18, ..] => "the payload is LZ4 data; only gzip and zlib are supported",
        [0xfd, b'7', b'z', b'X', b'Z', ..] => "the payload is xz data; only gzip and zlib are supported",
        [b'B', b'Z', b'h', b'1'..=b'9', ..] => "the payload is bzip2 data; only gzip and zlib are supported",
        [b'P', b'K', 3, 4, ..] => "the payload is a ZIP archive; only gzip and zlib are supported",
        _ => return error,
    };
    Error::payload(0, reason)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{limits::DEPTH_MAX, message_pack};

    #[test]
    fn running_out_of_work_is_not_a_flaw() {
        assert_eq!(Recovery::enabled().skip(Error::payload(0, "flaw")), Ok(()));
        assert_eq!(Recovery::enabled().skip(Error::OutOfWork), Err(Error::OutOfWork));
    }

    #[test]
    fn a_stop_inside_a_value_also_ends_its_container() {
        // [[a reserved byte], 1]
        let root = message_pack::parse(&[0x92, 0x91, 0xc1, 0x01], DEPTH_MAX, &mut Recovery::enabled()).unwrap();
        assert!(matches!(lost_rest(&root), Some(DocumentValue::Invalid(Flaw { offset: 2, .. }))));
    }
}
