//! The functions that protocol version 4 adds to the precompiles.
use crate::{Functions, v3};

pub(crate) const THINGS: Functions = Functions { added: &[], ..v3::THINGS };

pub(crate) const DATABASE: Functions = Functions { added: &[], ..v3::DATABASE };

pub(crate) const SEMANTICS: Functions = Functions { added: &[], ..v3::SEMANTICS };
