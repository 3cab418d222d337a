//! The functions that protocol version 4 adds to the precompiles.
use crate::{Functions, v3};

pub(crate) const THINGS: Functions = Functions { added: &[], ..v3::THINGS };

pub(crate) const DATABASE: Functions = Functions {
    added: &[
        (0x0dde_06e3, "growOnAccept(bytes32,bytes32,string)"),
        (0x2480_bdb7, "fillIndexes(bytes32,bytes32,uint256)"),
        (0xab5b_c403, "grow(bytes32,bytes32,string)"),
        (0xcd31_23ba, "proveSegment(bytes32,bytes)"),
        (0xfc38_3af8, "provenFrom(bytes32)"),
    ],
    ..v3::DATABASE
};

pub(crate) const SEMANTICS: Functions = Functions {
    added: &[
        (0x5edb_e7f5, "extendModel(bytes32,(bytes32,string,uint8,string,int8,int256,int256)[])"),
        (0xb610_65a0, "revisionsOf(bytes32)"),
    ],
    ..v3::SEMANTICS
};
