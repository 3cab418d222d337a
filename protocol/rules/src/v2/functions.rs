//! The functions that protocol version 2 adds.
use crate::{Functions, v1::THINGS};

/// The functions of `IPrivateStreams`, `IMeasurements` and `IFleetCommands`, and the options of a thing.
pub(crate) const ADDED_TO_THINGS: Functions = Functions {
    added: &[
        (0x010e_20df, "exchangesOf(uint64)"),
        (0x0157_7833, "approveMeasurement(uint64)"),
        (
            0x01a9_cd2c,
            "disclose(uint256,(uint64,(uint64,bytes32,bool,bytes,bytes),bytes32,bytes32[],bytes[],uint6\
            4,(bytes32,uint8,bytes))[])",
        ),
        (0x105f_0d13, "endorse(uint256,(uint64,bool)[])"),
        (0x16ca_832d, "erase(bytes32,bytes32,uint32,uint32)"),
        (0x20af_65b4, "openCorrections(uint64,uint32)"),
        (0x2212_3beb, "countReadings(bytes32)"),
        (0x33ed_b720, "claimSilence(uint256,uint64)"),
        (0x495c_e037, "updateDefinition(bytes32,bytes32)"),
        (0x4c10_8217, "totalsOf(uint64,uint32,uint32)"),
        (0x60b7_46d7, "declareExchange(uint64,(uint32,uint64,(bytes32,uint8,bytes),uint64[],uint64[]))"),
        (0x6976_3ea6, "statedTotalsOf(uint64,uint8)"),
        (0x6a4c_3189, "declareDispute(bytes32,uint32,uint64)"),
        (0x6c45_5dbf, "refuteSilence(uint256,uint64,bytes[])"),
        (0x6f74_911f, "batchOf(bytes32,uint64)"),
        (0x7132_541f, "registerPrivate(bytes32,bool,bytes32,address[])"),
        (0x7566_cdf4, "privateTriggerOf(uint256)"),
        (
            0x75f3_5931,
            "commandFleet((bytes32,uint8,string,bytes,bytes32,uint8,uint8,uint64,uint8,uint32,bytes4,\
            bytes4,uint32,uint128),bytes32[])",
        ),
        (0x7cd2_561d, "metersOf(bytes32)"),
        (0x8376_8c0c, "cancelMeasurement(uint64)"),
        (0x8f9c_af9f, "outcomeOf(uint64)"),
        (0x9112_d131, "devicesOf(uint256)"),
        (0x940d_332d, "setRetention(bytes32,uint32)"),
        (0x944e_ef7f, "submitTotals(uint64,(int128,uint8)[])"),
        (0x95ec_5543, "commit(bytes32,uint64,bytes32,uint32,uint64,uint64)"),
        (
            0x9c4b_09ba,
            "createMeasurement((address,address,address,bytes32,bytes32,uint8,bytes,bytes32,bytes32,byt\
            es32,uint8,int256,int8,int256[],uint32,uint64,uint64,uint32,uint32,uint32))",
        ),
        (0x9ee4_7b07, "confirmMeasurement(uint64)"),
        (0xa06c_5cca, "summaryOf(uint256)"),
        (0xa28a_2369, "challenge(bytes32,uint64,bytes32)"),
        (
            0xa439_1c87,
            "createPrivateTrigger((uint8,bytes32,bytes32,bytes32,bytes32,bytes32,bytes32,uint8,uint64,u\
            int64,uint8,int256,int8,uint256,uint32,uint64,uint64,uint32,int256[],uint32,uint32,bytes4,\
            uint32,uint128),(bytes32,uint32,uint64,uint32))",
        ),
        (0xa717_c76e, "readerOf(bytes32,uint32,bytes32)"),
        (0xa73c_ff7b, "totalTermsOf(uint64)"),
        (0xab34_21b7, "setOptions(bytes32,uint8)"),
        (0xab46_e588, "updateDevices(uint256,(uint16,uint8)[])"),
        (0xae0c_9a0f, "optionsOf(bytes32)"),
        (0xb4db_3112, "tariffOf(bytes32)"),
        (0xbd76_c724, "setReader(bytes32,uint32,bytes32,uint64,uint64)"),
        (0xc5c1_9066, "progressOf(uint64)"),
        (0xc644_1798, "expire(bytes32)"),
        (0xc9c4_c06f, "sequenceOf(bytes32,address)"),
        (0xcbe4_2672, "tombstoneOf(bytes32,uint64)"),
        (0xce17_fb49, "createTotal((address,address,address,bytes32,bytes32,bytes32,bytes32,uint32,uint32))"),
        (0xce77_d636, "defineTariff((uint64[],uint32,(bytes32,uint64,uint64,uint64,uint64,uint64,int64[])[]))"),
        (0xd631_8710, "privateStreamOf(bytes32)"),
        (0xd81c_f67e, "completeErasure(bytes32,uint64)"),
        (0xe1b0_882c, "withdrawChallenge(bytes32,uint64)"),
        (0xe8da_4188, "approveTrigger(uint256)"),
        (0xea97_7cdd, "defineMeters((bytes32,uint8,bytes)[])"),
        (0xeb96_a572, "reportTotals(uint64,uint32,uint32)"),
        (0xf2c6_afdb, "submitStatement(uint64,(uint64,uint64,uint64))"),
        (0xf81f_737c, "concludeSilence(uint256,uint32)"),
        (0xf8ba_3f3e, "termsOf(uint64)"),
    ],
    ..THINGS
};
