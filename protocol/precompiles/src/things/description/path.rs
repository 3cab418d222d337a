//! The location of a member in a description, for error messages.
use std::fmt;

/// The maximum number of characters of a member name that an error shows.
const NAME_CHARACTERS_SHOWN: usize = 32;

/// A path such as `properties.state.forms[0]`. It is formatted only for an error, so valid members cost no allocation.
#[derive(Debug, Clone, Copy)]
pub(super) enum Path<'a> {
    /// The document itself.
    Root,
    /// A member of an object.
    Member { parent: &'a Self, name: &'a str },
    /// An element of an array.
    Element { parent: &'a Self, index: usize },
}

impl<'a> Path<'a> {
    pub(super) const fn member(&'a self, name: &'a str) -> Self {
        Self::Member { parent: self, name }
    }

    pub(super) const fn element(&'a self, index: usize) -> Self {
        Self::Element { parent: self, index }
    }
}

impl fmt::Display for Path<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Root => f.write_str("the document"),
            Self::Member { parent: Self::Root, name } => write!(f, "{name:.NAME_CHARACTERS_SHOWN$}"),
            Self::Member { parent, name } => write!(f, "{parent}.{name:.NAME_CHARACTERS_SHOWN$}"),
            Self::Element { parent, index } => write!(f, "{parent}[{index}]"),
        }
    }
}
