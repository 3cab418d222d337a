//! The functions that protocol version 4 adds to the precompiles.
use crate::{Functions, v3};

pub(crate) const THINGS: Functions =
    Functions { added: &[(0x8c7e_3d3e, "arePublished(bytes32[],uint64[],uint64[],bytes32[])")], ..v3::THINGS };

pub(crate) const DATABASE: Functions = Functions { added: &[], ..v3::DATABASE };

pub(crate) const SEMANTICS: Functions = Functions { added: &[], ..v3::SEMANTICS };
