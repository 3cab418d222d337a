//! The functions that protocol version 4 adds to the precompiles.
use crate::{Functions, v3};

pub(crate) const THINGS: Functions = Functions {
    added: &[
        (0x2a85_5da1, "invalidateReadings(bytes32,bytes32,bytes32,uint64,uint64,string)"),
        (0x7dfc_2e09, "acceptCorrection(uint64)"),
        (0xbdf5_9848, "withdrawCorrection(uint64)"),
    ],
    ..v3::THINGS
};

pub(crate) const DATABASE: Functions = Functions { added: &[], ..v3::DATABASE };

pub(crate) const SEMANTICS: Functions = Functions { added: &[], ..v3::SEMANTICS };
