//! The functions that protocol version 4 adds to the precompiles.
use crate::{Functions, v3};

pub(crate) const THINGS: Functions = Functions {
    added: &[
        (0x2a85_5da1, "invalidateReadings(bytes32,bytes32,bytes32,uint64,uint64,string)"),
        (0x2fc0_de9c, "deliveryOf(uint256)"),
        (0x3f7e_b1e0, "claimOperator(address,uint64)"),
        (0x68dd_5949, "decodeAgain(bytes32,bytes32,bytes32,uint64,uint64,string)"),
        (0x7dfc_2e09, "acceptCorrection(uint64)"),
        (0x8c7e_3d3e, "arePublished(bytes32[],uint64[],uint64[],bytes32[])"),
        (0xa22d_8f78, "coversDevices(bytes32,bytes32,bytes32)"),
        (0xa6e6_186c, "joinOf(bytes32,address[])"),
        (
            0xa8e3_3e62,
            "createMessageTrigger((uint8,bytes32,bytes32,bytes32,bytes32,bytes32,bytes32,uint8,uint64,uin\
            t64,uint8,int256,int8,uint256,uint32,uint64,uint64,uint32,int256[],uint32,uint32,bytes4,\
            uint32,uint128))",
        ),
        (0xb3ab_15fb, "setOperator(address)"),
        (0xbdf5_9848, "withdrawCorrection(uint64)"),
        (0xc10c_f3be, "retryFiring(uint256,uint64)"),
        (0xd957_2706, "skipFiring(uint256,uint64)"),
        (0xdf46_aaf3, "hasFailed(uint256,uint64)"),
        (0xe181_fce9, "defineDeviceList(bytes32,(bytes32,uint64,uint64)[][],bytes32[])"),
    ],
    ..v3::THINGS
};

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
