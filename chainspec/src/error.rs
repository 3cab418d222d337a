//! Errors that occur while reading a chain specification.

/// An invalid or unreadable genesis file. Every variant names the file, and field errors include the JSON path.
#[derive(Debug, thiserror::Error)]
pub enum ChainSpecError {
    /// The file cannot be read.
    #[error("cannot read {file}: {source}")]
    Read {
        /// The path of the genesis file.
        file: String,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The file is not valid JSON, or a field is missing, malformed, out of range or inconsistent with another field.
    #[error("{file}: {field}: {reason}")]
    Field {
        /// The path of the genesis file, or another label for the source of the JSON.
        file: String,
        /// The JSON path of the field, such as `config.pervade.validators[2].publicKey`.
        field: String,
        /// A description of the problem and how to fix it.
        reason: String,
    },
}

/// An invalid field. [`Self::in_file`] adds the file name to make it a [`ChainSpecError`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FieldError {
    pub(crate) field: String,
    pub(crate) reason: String,
}

impl FieldError {
    pub(crate) fn new(field: impl Into<String>, reason: impl Into<String>) -> Self {
        Self { field: field.into(), reason: reason.into() }
    }

    pub(crate) fn in_file(self, file: &str) -> ChainSpecError {
        ChainSpecError::Field { file: file.to_owned(), field: self.field, reason: self.reason }
    }
}
