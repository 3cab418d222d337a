//! The subset of `sparkplug_b.proto` that mappings read. Nested messages that the gateway does not inspect are declared
//! as bytes, which have the same wire format. So are strings, because one byte that is not UTF-8 must not fail a message.
use flate2::read::{GzDecoder, ZlibDecoder};
use prost::Message;
use std::io::{self, Read};

/// The `uuid` that marks a payload whose `body` is a compressed payload, as produced by Eclipse Tahu.
const COMPRESSED: &str = "SPBV1.0_COMPRESSED";

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Payload {
    #[prost(uint64, optional, tag = "1")]
    pub(crate) timestamp: Option<u64>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) metrics: Vec<Metric>,
    #[prost(uint64, optional, tag = "3")]
    pub(crate) seq: Option<u64>,
}

/// The fields of a payload that are used for compression.
#[derive(Clone, PartialEq, prost::Message)]
struct CompressionFields {
    #[prost(string, tag = "4")]
    uuid: String,
    #[prost(bytes = "vec", tag = "5")]
    body: Vec<u8>,
}

impl Payload {
    /// Decodes a payload. A compressed payload may expand to at most `bytes_max` bytes.
    pub(super) fn read(bytes: &[u8], bytes_max: usize) -> io::Result<Self> {
        let CompressionFields { uuid, body } = CompressionFields::decode(bytes)?;
        if uuid != COMPRESSED {
            return Ok(Self::decode(bytes)?);
        }
        let (mut plain, read_limit) = (Vec::new(), bytes_max as u64 + 1);
        let length = match body.starts_with(&[0x1f, 0x8b]) {
            true => GzDecoder::new(body.as_slice()).take(read_limit).read_to_end(&mut plain)?,
            false => ZlibDecoder::new(body.as_slice()).take(read_limit).read_to_end(&mut plain)?,
        };
        if length > bytes_max {
            return Err(io::Error::other(format!("decompressed payload exceeds {bytes_max} bytes")));
        }
        Ok(Self::decode(plain.as_slice())?)
    }

    /// Returns the `bdSeq` number, which a birth shares with its death certificate.
    pub(super) fn session(&self) -> Option<u64> {
        let metric = self.metrics.iter().find(|metric| metric.name.as_deref() == Some(b"bdSeq".as_slice()))?;
        metric.long_value.or(metric.int_value.map(u64::from))
    }
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Metric {
    #[prost(bytes = "vec", optional, tag = "1")]
    pub(crate) name: Option<Vec<u8>>,
    #[prost(uint64, optional, tag = "2")]
    pub(crate) alias: Option<u64>,
    #[prost(uint64, optional, tag = "3")]
    pub(crate) timestamp: Option<u64>,
    #[prost(uint32, optional, tag = "4")]
    pub(crate) datatype: Option<u32>,
    #[prost(bool, optional, tag = "5")]
    pub(crate) is_historical: Option<bool>,
    #[prost(bool, optional, tag = "6")]
    pub(crate) is_transient: Option<bool>,
    #[prost(bool, optional, tag = "7")]
    pub(crate) is_null: Option<bool>,
    #[prost(bytes = "vec", optional, tag = "8")]
    pub(crate) metadata: Option<Vec<u8>>,
    #[prost(bytes = "vec", optional, tag = "9")]
    pub(crate) properties: Option<Vec<u8>>,
    #[prost(uint32, optional, tag = "10")]
    pub(crate) int_value: Option<u32>,
    #[prost(uint64, optional, tag = "11")]
    pub(crate) long_value: Option<u64>,
    #[prost(float, optional, tag = "12")]
    pub(crate) float_value: Option<f32>,
    #[prost(double, optional, tag = "13")]
    pub(crate) double_value: Option<f64>,
    #[prost(bool, optional, tag = "14")]
    pub(crate) boolean_value: Option<bool>,
    #[prost(bytes = "vec", optional, tag = "15")]
    pub(crate) string_value: Option<Vec<u8>>,
    #[prost(bytes = "vec", optional, tag = "16")]
    pub(crate) bytes_value: Option<Vec<u8>>,
    #[prost(bytes = "vec", optional, tag = "17")]
    pub(crate) dataset_value: Option<Vec<u8>>,
    #[prost(bytes = "vec", optional, tag = "18")]
    pub(crate) template_value: Option<Vec<u8>>,
}
